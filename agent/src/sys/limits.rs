//! How many files this process may have open, and how many it has.

use std::os::fd::AsFd;

use nix::fcntl::{FcntlArg, fcntl};
use nix::sys::resource::{Resource, getrlimit, setrlimit};

/// Descriptors for which the kernel's table is made at the start, at 8 bytes each.
const TABLE_MAX: u64 = 32_768;

/// Raises the soft limit of open files to the hard one and returns the resulting limit.
///
/// A server needs a descriptor for each client; the soft limit exists for programs that use
/// `select`, which this one doesn't.
pub fn raise_open_files() -> u64 {
    match getrlimit(Resource::RLIMIT_NOFILE) {
        Ok((soft, hard)) if soft < hard => match setrlimit(Resource::RLIMIT_NOFILE, hard, hard) {
            Ok(()) => hard,
            Err(_) => soft,
        },
        Ok((soft, _)) => soft,
        Err(_) => 1024,
    }
}

/// Grows the kernel's descriptor table now, by duplicating `open` to a high number. With threads, each
/// later doubling would block `accept`, and so all clients, for 10 to 20 ms. A failure costs only that.
pub fn grow_descriptor_table(open: impl AsFd) {
    let highest = open_files_max().min(TABLE_MAX).saturating_sub(1);
    if let Ok(copy) = fcntl(open, FcntlArg::F_DUPFD_CLOEXEC(highest as i32)) {
        let _ = nix::unistd::close(copy);
    }
}

/// The soft limit of open files.
pub fn open_files_max() -> u64 {
    getrlimit(Resource::RLIMIT_NOFILE).map_or(1024, |(soft, _)| soft)
}

/// How many files are open now; 0 when `/proc` is unreadable.
pub fn open_files() -> u64 {
    const FD_DIRECTORY: &str = "/proc/self/fd";
    // Since Linux 6.2 the folder's size is that number. Listing 10,000 entries takes several ms.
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
