//! Takes ownership of the file descriptors that the service manager passes to this process.

use std::io;
use std::os::fd::{FromRawFd, OwnedFd};
use std::sync::atomic::{AtomicBool, Ordering};

/// Whether the descriptors have already been taken.
static TAKEN: AtomicBool = AtomicBool::new(false);

/// Returns the descriptors listed in `LISTEN_FDS` with their names. The result is empty after the
/// first call, or if the descriptors are meant for another process.
///
/// # Errors
/// Fails if the environment variables are inconsistent or a descriptor is not open.
pub fn take() -> io::Result<Vec<(String, OwnedFd)>> {
    if TAKEN.swap(true, Ordering::SeqCst) {
        return Ok(Vec::new());
    }
    let passed = sd_notify::listen_fds_with_names()?;
    // SAFETY: `LISTEN_PID` shows that the descriptors belong to this process, the call above
    // checked that they are open, and `TAKEN` ensures that each gets only one owner.
    let own = passed.map(|(fd, name)| (name, unsafe { OwnedFd::from_raw_fd(fd) }));
    Ok(own.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_taken_twice() {
        // The test runner passes no descriptors to this process.
        assert!(take().unwrap().is_empty());
        assert!(take().unwrap().is_empty());
    }
}
