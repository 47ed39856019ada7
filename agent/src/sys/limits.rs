//! Manages the open file limit and counts open file descriptors.

use std::os::fd::AsFd;

use nix::fcntl::{FcntlArg, fcntl};
use nix::sys::resource::{Resource, getrlimit, setrlimit};

/// The maximum number of descriptor table entries to preallocate. Each entry takes 8 bytes.
const TABLE_MAX: u64 = 32_768;

/// Raises the soft limit on open files to the hard limit, and returns the resulting limit.
///
/// The server needs a descriptor for each client. The lower soft limit only protects programs that
/// use `select`, which this server does not.
pub fn raise_open_files() -> u64 {
    if let Ok((soft, hard)) = getrlimit(Resource::RLIMIT_NOFILE)
        && soft < hard
    {
        // If this fails, the old limit stays in effect.
        let _ = setrlimit(Resource::RLIMIT_NOFILE, hard, hard);
    }
    open_files_max()
}

/// Grows the kernel's descriptor table in advance by duplicating `open` to a high number.
///
/// Once the process has threads, each doubling of the table blocks `accept`, and therefore all
/// clients, for 10 to 20 ms. Errors are ignored, because the table can still grow on demand.
pub fn grow_descriptor_table(open: impl AsFd) {
    let highest = open_files_max().min(TABLE_MAX).saturating_sub(1);
    if let Ok(copy) = fcntl(open, FcntlArg::F_DUPFD_CLOEXEC(highest as i32)) {
        let _ = nix::unistd::close(copy);
    }
}

/// Returns the soft limit on open files.
pub fn open_files_max() -> u64 {
    getrlimit(Resource::RLIMIT_NOFILE).map_or(1024, |(soft, _)| soft)
}

/// Returns the number of open file descriptors, or 0 if `/proc` is unreadable.
pub fn open_files() -> u64 {
    const FD_DIRECTORY: &str = "/proc/self/fd";
    // Since Linux 6.2, the directory's size is the descriptor count. This avoids a listing, which
    // takes several milliseconds for 10,000 entries.
    match std::fs::metadata(FD_DIRECTORY) {
        Ok(metadata) if metadata.len() > 0 => metadata.len(),
        _ => std::fs::read_dir(FD_DIRECTORY).map_or(0, |entries| entries.count() as u64),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_soft_limit_reaches_the_hard_one() {
        let raised = raise_open_files();
        assert!(raised >= 64);
        assert_eq!(open_files_max(), raised);
        assert!(open_files() >= 3);
    }
}
