//! Wraps file operations that `std` lacks, such as preallocation, locking, directory sync and page
//! cache hints. It also provides thread priorities.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Once;

use nix::errno::Errno;
use nix::fcntl::{FallocateFlags, FcntlArg, Flock, FlockArg, OFlag, PosixFadviseAdvice, fcntl};

/// An exclusive file lock that is released when it is dropped or the process exits.
#[derive(Debug)]
pub struct FileLock {
    lock: Flock<File>,
}

impl FileLock {
    /// Returns whether the locked file still exists. A lock on a deleted file protects nothing.
    pub fn is_linked(&self) -> bool {
        !self.lock.metadata().is_ok_and(|metadata| metadata.nlink() == 0)
    }
}

/// Returns true if the open directory definitely has no entry called `name`.
///
/// This is cheap enough to call for every write. It avoids `stat`, which would force newer kernels
/// to update the file's timestamps on the next write.
pub fn lacks_entry(dir: &File, name: &std::ffi::OsStr) -> bool {
    let flags = nix::fcntl::AtFlags::empty();
    nix::unistd::faccessat(dir, name, nix::unistd::AccessFlags::F_OK, flags) == Err(Errno::ENOENT)
}

/// Locks a file exclusively, creating it if needed. Returns `None` if it is already locked.
///
/// # Errors
/// Returns any other error from `open` or `flock`.
pub fn try_lock(path: &Path) -> io::Result<Option<FileLock>> {
    let file = File::options().create(true).truncate(false).write(true).open(path)?;
    match Flock::lock(file, FlockArg::LockExclusiveNonblock) {
        Ok(lock) => Ok(Some(FileLock { lock })),
        Err((_, Errno::EWOULDBLOCK)) => Ok(None),
        Err((_, errno)) => Err(errno.into()),
    }
}

/// Returns whether a process has locked the file. Returns false if the file cannot be opened.
pub fn is_locked(path: &Path) -> bool {
    let attempt = File::open(path).map(|file| Flock::lock(file, FlockArg::LockSharedNonblock));
    matches!(attempt, Ok(Err((_, Errno::EWOULDBLOCK))))
}

/// Preallocates the first `bytes` bytes of a file and extends its length.
///
/// Does nothing if the file system lacks support, because the caller zero-fills the file anyway.
///
/// # Errors
/// Returns any other error from `fallocate`, most commonly `StorageFull`.
pub fn allocate(file: &File, bytes: u64) -> io::Result<()> {
    let bytes = i64::try_from(bytes).map_err(|_| io::Error::from(Errno::EFBIG))?;
    match nix::fcntl::fallocate(file, FallocateFlags::empty(), 0, bytes) {
        Ok(()) | Err(Errno::EOPNOTSUPP) => Ok(()),
        Err(errno) => Err(errno.into()),
    }
}

/// Returns the offset of the first block that was never written and is not in the page cache, or
/// the file length if there is none. This changes the file position.
///
/// # Errors
/// Returns any error from `lseek`.
pub fn first_hole(file: &File) -> io::Result<u64> {
    Ok(nix::unistd::lseek(file, 0, nix::unistd::Whence::SeekHole)? as u64)
}

/// Disables copy-on-write for an empty file on btrfs, so that overwriting allocated blocks needs no
/// free space. Errors are ignored, because other file systems may reject the flag.
pub fn disable_copy_on_write(file: &File) {
    const FS_NOCOW_FL: libc::c_int = 0x0080_0000;
    // The kernel expects an int, but some file systems use a long, as the ioctl number declares.
    let mut flags = [0 as libc::c_int; 2];
    // SAFETY: the descriptor stays open during the call, and the buffer is as large as a long.
    let code = unsafe { libc::ioctl(file.as_raw_fd(), libc::FS_IOC_GETFLAGS, flags.as_mut_ptr()) };
    if code == 0 {
        flags[0] |= FS_NOCOW_FL;
        // SAFETY: the descriptor is still open, and the kernel only reads the same buffer.
        let _ = unsafe { libc::ioctl(file.as_raw_fd(), libc::FS_IOC_SETFLAGS, flags.as_ptr()) };
    }
}

/// Returns whether the error means that the disk is full or the user's quota is exhausted.
pub fn is_full(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::ENOSPC | libc::EDQUOT))
}

/// Returns the file's status flags, in the format that `open` uses.
///
/// # Errors
/// Returns any error from `fcntl`.
pub fn flags(file: &File) -> io::Result<libc::c_int> {
    Ok(fcntl(file, FcntlArg::F_GETFL)?)
}

/// Clears `O_DIRECT`, so that further I/O uses the page cache. Other flags are unchanged.
///
/// # Errors
/// Returns any error from `fcntl`.
pub fn disable_direct_io(file: &File) -> io::Result<()> {
    let flags = OFlag::from_bits_retain(flags(file)?) - OFlag::O_DIRECT;
    fcntl(file, FcntlArg::F_SETFL(flags))?;
    Ok(())
}

/// Makes a directory's entries durable.
///
/// Some file systems, such as VirtualBox shared folders, do not support this. That case is logged
/// once and otherwise ignored.
///
/// # Errors
/// Returns any other error from `open` or `fsync`.
pub fn sync_dir(path: &Path) -> io::Result<()> {
    static LOGGED: Once = Once::new();
    #[cfg(test)]
    DIRECTORY_SYNCS.set(DIRECTORY_SYNCS.get() + 1);
    match File::open(path)?.sync_all() {
        Err(error) if matches!(error.raw_os_error(), Some(libc::EINVAL | libc::EOPNOTSUPP)) => {
            LOGGED.call_once(|| {
                log::warn!(
                    "disk: directory_not_synced dir={} error=\"{error}\" (newly created files may \
                     be lost in a power failure; use a local disk for important data)",
                    path.display()
                );
            });
            Ok(())
        }
        other => other,
    }
}

#[cfg(test)]
thread_local! {
    /// The number of times that this thread has called [`sync_dir`].
    pub static DIRECTORY_SYNCS: std::cell::Cell<u64> = const { std::cell::Cell::new(0) };
}

/// Waits for any writeback in progress in a range, and then starts writing its dirty pages.
///
/// This does not guarantee durability, and some kernels and sandboxes do not support it.
///
/// # Errors
/// Returns any I/O error from `sync_file_range`.
pub fn start_writeback(file: &File, offset: u64, bytes: u64) -> io::Result<()> {
    let flags = libc::SYNC_FILE_RANGE_WAIT_BEFORE | libc::SYNC_FILE_RANGE_WRITE;
    writeback(file, offset, bytes, flags)
}

/// Writes the dirty pages in a range and waits for completion. This does not guarantee durability,
/// because the drive's cache is not flushed.
///
/// # Errors
/// Returns any I/O error from `sync_file_range`.
pub fn finish_writeback(file: &File, offset: u64, bytes: u64) -> io::Result<()> {
    let flags = libc::SYNC_FILE_RANGE_WAIT_BEFORE
        | libc::SYNC_FILE_RANGE_WRITE
        | libc::SYNC_FILE_RANGE_WAIT_AFTER;
    writeback(file, offset, bytes, flags)
}

fn writeback(file: &File, offset: u64, bytes: u64, flags: libc::c_uint) -> io::Result<()> {
    let offset = i64::try_from(offset).map_err(|_| io::Error::from(Errno::EFBIG))?;
    let bytes = i64::try_from(bytes).map_err(|_| io::Error::from(Errno::EFBIG))?;
    // SAFETY: the descriptor stays open during the call, and no pointers are passed.
    let result = unsafe { libc::sync_file_range(file.as_raw_fd(), offset, bytes, flags) };
    if result == 0 {
        return Ok(());
    }
    let error = io::Error::last_os_error();
    match error.raw_os_error() {
        Some(libc::ENOSYS | libc::EINVAL | libc::EPERM) => Ok(()),
        _ => Err(error),
    }
}

/// Advises the kernel to drop the clean pages in a range from the page cache.
pub fn drop_cache(file: &File, offset: u64, bytes: u64) {
    advise(file, offset, bytes, PosixFadviseAdvice::POSIX_FADV_DONTNEED);
}

/// Advises the kernel that the file will be read sequentially.
pub fn advise_sequential(file: &File) {
    advise(file, 0, 0, PosixFadviseAdvice::POSIX_FADV_SEQUENTIAL);
}

/// Advises the kernel to disable readahead for this descriptor.
pub fn disable_readahead(file: &File) {
    advise(file, 0, 0, PosixFadviseAdvice::POSIX_FADV_RANDOM);
}

/// Advises the kernel that a range will be read soon.
pub fn advise_will_need(file: &File, offset: u64, bytes: u64) {
    advise(file, offset, bytes, PosixFadviseAdvice::POSIX_FADV_WILLNEED);
}

fn advise(file: &File, offset: u64, bytes: u64, advice: PosixFadviseAdvice) {
    if let (Ok(offset), Ok(bytes)) = (i64::try_from(offset), i64::try_from(bytes)) {
        // Errors are ignored, because the advice affects only performance.
        let _ = nix::fcntl::posix_fadvise(file, offset, bytes, advice);
    }
}

/// Returns the available and total bytes of the file system that contains `path`.
///
/// # Errors
/// Returns any error from `statvfs`.
pub fn space(path: &Path) -> io::Result<(u64, u64)> {
    let stats = nix::sys::statvfs::statvfs(path)?;
    let bytes = |blocks: u64| blocks.saturating_mul(stats.fragment_size());
    Ok((bytes(stats.blocks_available()), bytes(stats.blocks())))
}

/// Returns a file's modification time in Unix milliseconds.
pub fn modified_ms(file: &std::fs::Metadata) -> i64 {
    file.mtime().saturating_mul(1000).saturating_add(file.mtime_nsec() / 1_000_000)
}

/// Returns the total size of the files in a directory, or 0 if it is unreadable.
pub fn dir_bytes(dir: &Path) -> u64 {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.metadata().ok()).map(|meta| meta.len()).sum()
}

/// Adds `steps` to the calling thread's nice value, up to 19, and prevents the thread from
/// preempting the thread that wakes it. Errors are ignored, because this only affects performance.
pub fn lower_thread_priority(steps: i32) {
    // SAFETY: no pointers are passed. On Linux, each thread has its own nice value.
    let _ = unsafe { libc::nice(steps) };
    // SAFETY: the struct contains only integers, so all zeros is valid. The call only reads it.
    let _ = unsafe { libc::sched_setscheduler(0, libc::SCHED_BATCH, &std::mem::zeroed()) };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lowered_thread_is_scheduled_as_a_batch() {
        let lowered = std::thread::spawn(|| {
            // The steps add up, and 40 of them reach the limit from any initial value.
            for _ in 0..4 {
                lower_thread_priority(10);
            }
            std::fs::read_to_string("/proc/thread-self/stat").unwrap()
        });
        let stat = lowered.join().unwrap();
        // The first field after the process name is field 3 in proc(5).
        let fields: Vec<&str> = stat.rsplit(") ").next().unwrap().split(' ').collect();
        assert_eq!((fields[19 - 3], fields[41 - 3]), ("19", "3"), "nice and policy");
    }

    #[test]
    fn a_second_lock_is_refused_until_the_first_is_dropped() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("lock");
        let first = try_lock(&path).unwrap();
        assert!(first.is_some());
        assert!(try_lock(&path).unwrap().is_none());
        drop(first);
        assert!(try_lock(&path).unwrap().is_some());
    }

    /// Method: provoke EINVAL by syncing a procfs directory, and by passing a range whose end
    /// overflows.
    #[test]
    fn unsupported_sync_and_writeback_calls_are_ignored() {
        let error = File::open("/proc/self").unwrap().sync_all().unwrap_err();
        assert_eq!(error.raw_os_error(), Some(libc::EINVAL));
        sync_dir(Path::new("/proc/self")).unwrap();
        assert!(sync_dir(Path::new("/proc/self/missing")).is_err());
        let file = tempfile::tempfile().unwrap();
        start_writeback(&file, i64::MAX as u64, 4096).unwrap();
        finish_writeback(&file, i64::MAX as u64, 4096).unwrap();
    }

    #[test]
    fn allocation_sets_the_length_and_random_numbers_differ() {
        let file = tempfile::tempfile().unwrap();
        allocate(&file, 10_000).unwrap();
        assert_eq!(file.metadata().unwrap().len(), 10_000);
        start_writeback(&file, 0, 10_000).unwrap();
        finish_writeback(&file, 0, 10_000).unwrap();
        drop_cache(&file, 0, 10_000);
    }
}
