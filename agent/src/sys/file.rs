//! Files beyond `std`: allocation, locks, directory sync, write-back and cache hints, random bytes.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Once;

use nix::errno::Errno;
use nix::fcntl::{FallocateFlags, FcntlArg, Flock, FlockArg, OFlag, PosixFadviseAdvice, fcntl};

/// An exclusive lock on a file; given back when dropped or when the process ends.
#[derive(Debug)]
pub struct FileLock {
    lock: Flock<File>,
}

impl FileLock {
    /// Whether the locked file still has a name. Without one it excludes nobody.
    pub fn is_linked(&self) -> bool {
        !self.lock.metadata().is_ok_and(|metadata| metadata.nlink() == 0)
    }
}

/// Whether an open directory certainly has no file of this name.
///
/// This is cheap enough for every write. It avoids `stat`, after which newer kernels must update the
/// file's timestamps with the next write.
pub fn lacks_entry(dir: &File, name: &std::ffi::OsStr) -> bool {
    let flags = nix::fcntl::AtFlags::empty();
    nix::unistd::faccessat(dir, name, nix::unistd::AccessFlags::F_OK, flags) == Err(Errno::ENOENT)
}

/// Takes the exclusive lock on a file, which is made when missing; `None` when another process holds it.
///
/// # Errors
/// An error of `open` and `flock`.
pub fn try_lock(path: &Path) -> io::Result<Option<FileLock>> {
    let file = File::options().create(true).truncate(false).write(true).open(path)?;
    match Flock::lock(file, FlockArg::LockExclusiveNonblock) {
        Ok(lock) => Ok(Some(FileLock { lock })),
        Err((_, Errno::EWOULDBLOCK)) => Ok(None),
        Err((_, errno)) => Err(errno.into()),
    }
}

/// Whether a process holds the lock on a file. False if the file cannot be read.
pub fn is_locked(path: &Path) -> bool {
    let attempt = File::open(path).map(|file| Flock::lock(file, FlockArg::LockSharedNonblock));
    matches!(attempt, Ok(Err((_, Errno::EWOULDBLOCK))))
}

/// Allocates the blocks of the first `bytes` bytes and sets the length. On a filesystem that
/// cannot allocate ahead it does nothing: the caller writes zeros over all of it anyway.
///
/// # Errors
/// An error of `fallocate`; `StorageFull` above all.
pub fn allocate(file: &File, bytes: u64) -> io::Result<()> {
    let bytes = i64::try_from(bytes).map_err(|_| io::Error::from(Errno::EFBIG))?;
    match nix::fcntl::fallocate(file, FallocateFlags::empty(), 0, bytes) {
        Ok(()) | Err(Errno::EOPNOTSUPP) => Ok(()),
        Err(errno) => Err(errno.into()),
    }
}

/// The offset of the first block that was never written and is not in the page cache, or else the length.
/// It moves the file's position.
///
/// # Errors
/// An error of `lseek`.
pub fn first_hole(file: &File) -> io::Result<u64> {
    Ok(nix::unistd::lseek(file, 0, nix::unistd::Whence::SeekHole)? as u64)
}

/// Asks a filesystem that copies on write (btrfs) to write this file in place, so that a write into
/// allocated blocks needs no free space. The file must be empty. Other filesystems ignore or refuse
/// it, so errors do not matter.
pub fn write_in_place(file: &File) {
    const FS_NOCOW_FL: libc::c_int = 0x0080_0000;
    // The kernel expects an int, but some filesystems a long, as the ioctl's number declares.
    let mut flags = [0 as libc::c_int; 2];
    // SAFETY: the descriptor is open for the length of the call, and the buffer has the size of a long.
    let code = unsafe { libc::ioctl(file.as_raw_fd(), libc::FS_IOC_GETFLAGS, flags.as_mut_ptr()) };
    if code == 0 {
        flags[0] |= FS_NOCOW_FL;
        // SAFETY: as above.
        let _ = unsafe { libc::ioctl(file.as_raw_fd(), libc::FS_IOC_SETFLAGS, flags.as_ptr()) };
    }
}

/// Whether the error means that there is no free space: on the disk, or for this user.
pub fn is_full(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::ENOSPC | libc::EDQUOT))
}

/// The flags that a file is open with, as `open` takes them.
///
/// # Errors
/// An error of `fcntl`.
pub fn flags(file: &File) -> io::Result<libc::c_int> {
    Ok(fcntl(file, FcntlArg::F_GETFL)?)
}

/// Lets a file that was opened with `O_DIRECT` go through the page cache from now on. All other
/// flags stay.
///
/// # Errors
/// An error of `fcntl`.
pub fn leave_direct(file: &File) -> io::Result<()> {
    let flags = OFlag::from_bits_retain(flags(file)?) - OFlag::O_DIRECT;
    fcntl(file, FcntlArg::F_SETFL(flags))?;
    Ok(())
}

/// Makes the names in a directory durable. Some shared folders cannot (those of VirtualBox answer
/// `EINVAL`): that is logged once, and otherwise ignored.
///
/// # Errors
/// An error of `open` and `fsync`.
pub fn sync_dir(path: &Path) -> io::Result<()> {
    static LOGGED: Once = Once::new();
    match File::open(path)?.sync_all() {
        Err(error) if matches!(error.raw_os_error(), Some(libc::EINVAL | libc::EOPNOTSUPP)) => {
            LOGGED.call_once(|| {
                log::warn!(
                    "disk: directory_not_synced dir={} error=\"{error}\" (a power cut may lose \
                     files from there that were just made; use a local disk for data that must \
                     last)",
                    path.display()
                );
            });
            Ok(())
        }
        other => other,
    }
}

/// Starts writing the dirty pages of a range and waits for those already on their way. Promises
/// nothing about durability: a hint, which some kernels and sandboxes do not take.
///
/// # Errors
/// A disk error from `sync_file_range`.
pub fn start_writeback(file: &File, offset: u64, bytes: u64) -> io::Result<()> {
    let flags = libc::SYNC_FILE_RANGE_WAIT_BEFORE | libc::SYNC_FILE_RANGE_WRITE;
    writeback(file, offset, bytes, flags)
}

/// Writes the dirty pages of a range and waits for them. A hint as well: the drive's cache is not
/// flushed.
///
/// # Errors
/// A disk error from `sync_file_range`.
pub fn finish_writeback(file: &File, offset: u64, bytes: u64) -> io::Result<()> {
    let flags = libc::SYNC_FILE_RANGE_WAIT_BEFORE
        | libc::SYNC_FILE_RANGE_WRITE
        | libc::SYNC_FILE_RANGE_WAIT_AFTER;
    writeback(file, offset, bytes, flags)
}

fn writeback(file: &File, offset: u64, bytes: u64, flags: libc::c_uint) -> io::Result<()> {
    let offset = i64::try_from(offset).map_err(|_| io::Error::from(Errno::EFBIG))?;
    let bytes = i64::try_from(bytes).map_err(|_| io::Error::from(Errno::EFBIG))?;
    // SAFETY: the descriptor is open for the length of the call; no memory is passed.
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

/// Drops clean pages of a range from the page cache: a hint, so errors do not matter.
pub fn drop_cache(file: &File, offset: u64, bytes: u64) {
    advise(file, offset, bytes, PosixFadviseAdvice::POSIX_FADV_DONTNEED);
}

/// Announces that the file will be read from front to end: a hint, so errors do not matter.
pub fn will_read_on(file: &File) {
    advise(file, 0, 0, PosixFadviseAdvice::POSIX_FADV_SEQUENTIAL);
}

/// Switches reading ahead off for this descriptor: a hint, so errors do not matter.
pub fn never_read_ahead(file: &File) {
    advise(file, 0, 0, PosixFadviseAdvice::POSIX_FADV_RANDOM);
}

/// Announces that a range will be read soon: a hint, so errors do not matter.
pub fn will_read(file: &File, offset: u64, bytes: u64) {
    advise(file, offset, bytes, PosixFadviseAdvice::POSIX_FADV_WILLNEED);
}

fn advise(file: &File, offset: u64, bytes: u64, advice: PosixFadviseAdvice) {
    if let (Ok(offset), Ok(bytes)) = (i64::try_from(offset), i64::try_from(bytes)) {
        // A filesystem that ignores the hint costs memory or time, never correctness.
        let _ = nix::fcntl::posix_fadvise(file, offset, bytes, advice);
    }
}

/// Eight random bytes from the kernel.
///
/// # Errors
/// An error of `getrandom`.
pub fn random_u64() -> io::Result<u64> {
    let mut bytes = [0u8; 8];
    // SAFETY: the buffer is ours and has the length that is passed.
    let length = unsafe { libc::getrandom(bytes.as_mut_ptr().cast(), bytes.len(), 0) };
    // getrandom(2) returns up to 256 bytes in one piece once the kernel's pool is ready.
    if length == 8 { Ok(u64::from_ne_bytes(bytes)) } else { Err(io::Error::last_os_error()) }
}

/// Random bytes from the kernel, as many as are asked for.
///
/// # Errors
/// An error of `getrandom`.
pub fn random_bytes<const COUNT: usize>() -> io::Result<[u8; COUNT]> {
    let mut bytes = [0; COUNT];
    for part in bytes.chunks_mut(size_of::<u64>()) {
        part.copy_from_slice(&random_u64()?.to_ne_bytes()[..part.len()]);
    }
    Ok(bytes)
}

/// The free space and the size of a path's filesystem, in bytes.
///
/// # Errors
/// An error of the operating system.
pub fn space(path: &Path) -> io::Result<(u64, u64)> {
    let stats = nix::sys::statvfs::statvfs(path)?;
    let bytes = |blocks: u64| blocks.saturating_mul(stats.fragment_size());
    Ok((bytes(stats.blocks_available()), bytes(stats.blocks())))
}

/// When a file was last written, in ms since 1970.
pub fn modified_ms(file: &std::fs::Metadata) -> i64 {
    file.mtime().saturating_mul(1000).saturating_add(file.mtime_nsec() / 1_000_000)
}

/// The sum of the sizes of a directory's files; 0 if it is unreadable.
pub fn dir_bytes(dir: &Path) -> u64 {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.metadata().ok()).map(|meta| meta.len()).sum()
}

/// Lowers the priority of the calling thread by adding `steps` to its nice value, which stops at 19,
/// and keeps it from preempting the thread that wakes it. Both are hints, so errors do not matter.
pub fn lower_thread_priority(steps: i32) {
    // SAFETY: no memory is passed. On Linux each thread has its own nice value.
    let _ = unsafe { libc::nice(steps) };
    // SAFETY: the struct holds only numbers, for which zero is valid; the call only reads it.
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
        // The fields after the name begin with the third of proc(5).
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

    /// Method: procfs has no fsync for directories, and no kernel takes a range that ends beyond all
    /// numbers: both answer EINVAL.
    #[test]
    fn what_a_filesystem_cannot_do_is_done_without() {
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
        assert_ne!(random_u64().unwrap(), random_u64().unwrap());
    }
}
