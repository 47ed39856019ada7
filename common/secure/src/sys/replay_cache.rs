//! Provides the replay cache, which prevents the Kerberos library from accepting a token twice.
//!
//! The library supports only file-based caches. Its default location, `/var/tmp`, is not writable
//! on a read-only root file system, so we give it an in-memory file instead. As in Java, the cache
//! is lost when the process exits.

use std::fs::File;
use std::os::fd::{AsRawFd, FromRawFd};
use std::sync::OnceLock;

/// Returns the cache name to pass to the library, or `None` if `memfd_create` or `/proc` is
/// unavailable.
pub fn cache() -> Option<&'static str> {
    static CACHE: OnceLock<(File, String)> = OnceLock::new();
    if CACHE.get().is_none() {
        // SAFETY: the name is null-terminated.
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
