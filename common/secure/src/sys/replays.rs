//! Where the Kerberos library notes the tickets that it has accepted, so that none is accepted twice.
//!
//! It knows only files, and by default one in `/var/tmp`, which a read-only root lacks. So it gets a
//! file in memory. As with Java's cache, its content ends with the process.

use std::fs::File;
use std::os::fd::{AsRawFd, FromRawFd};
use std::sync::OnceLock;

/// The library's name for the cache. `None` if the system has no such files, or no `/proc`.
pub fn cache() -> Option<&'static str> {
    static CACHE: OnceLock<(File, String)> = OnceLock::new();
    if CACHE.get().is_none() {
        // SAFETY: the name ends with a zero byte.
        let descriptor = unsafe { libc::memfd_create(c"replays".as_ptr(), libc::MFD_CLOEXEC) };
        if descriptor < 0 {
            return None;
        }
        // SAFETY: the descriptor was just opened, and nothing else owns it.
        let file = unsafe { File::from_raw_fd(descriptor) };
        let path = format!("/proc/self/fd/{}", file.as_raw_fd());
        File::options().write(true).open(&path).ok()?;
        CACHE.get_or_init(|| (file, format!("file2:{path}")));
    }
    CACHE.get().map(|(_, name)| name.as_str())
}
