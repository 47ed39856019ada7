//! Provides read-only memory-mapped files and the SIGBUS handler that they need.
//!
//! Reads return copies rather than references. The log writer or another process may change the
//! file at any time, so a checksum is valid only for a copy. Pages are removed from the resident
//! set after each read.
//!
//! Pages are first faulted in with `MADV_POPULATE_READ`, which returns an error if the disk fails
//! or the file was truncated. Before Linux 5.14, or in a race, the copy raises SIGBUS instead. The
//! handler then prints the file name and exits with [`EXIT_IO`].

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

use memmap2::{Advice, MmapOptions, MmapRaw, UncheckedAdvice};
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction};

/// The exit code after a SIGBUS in a mapped file (`EX_IOERR`).
pub const EXIT_IO: i32 = 74;
/// The maximum number of simultaneous mappings. Attempts to create more fail.
const MAPS_MAX: usize = 256;
/// The amount of data that is faulted in and copied at a time.
const CHUNK_BYTES: usize = 1 << 20;
/// A page fault also maps neighboring cached pages, up to one huge page away.
const FAULT_AROUND_BYTES: usize = 2 << 20;

/// An entry in the SIGBUS handler's table of mappings. `start` is 0 while the entry is free. `end`
/// is set last and cleared first.
struct SigbusMappingSlot {
    start: AtomicUsize,
    end: AtomicUsize,
    /// The address and length of the error message.
    line: [AtomicUsize; 2],
}

static SLOTS: [SigbusMappingSlot; MAPS_MAX] = [const {
    let line = [AtomicUsize::new(0), AtomicUsize::new(0)];
    SigbusMappingSlot { start: AtomicUsize::new(0), end: AtomicUsize::new(0), line }
}; MAPS_MAX];

/// A read-only memory mapping of an entire file.
pub struct FileMapping {
    raw: MmapRaw,
    slot: &'static SigbusMappingSlot,
    /// The error message, which must stay alive while the slot points to it.
    _line: String,
}

impl FileMapping {
    /// Maps the file at its current length. `path` is used only in the SIGBUS error message.
    ///
    /// # Errors
    /// Fails if the file cannot be mapped or there are too many mappings.
    pub fn new(file: &File, path: &Path) -> io::Result<FileMapping> {
        install_handler()?;
        let raw = MmapOptions::new().map_raw_read_only(file)?;
        // This is only a readahead hint, so errors are ignored.
        let _ = raw.advise(Advice::Sequential);

        let start = raw.as_ptr() as usize;
        let claim = |slot: &&SigbusMappingSlot| {
            slot.start.compare_exchange(0, start, SeqCst, SeqCst).is_ok()
        };
        let slot = SLOTS.iter().find(claim).ok_or(io::ErrorKind::OutOfMemory)?;

        let path = path.display();
        let line =
            format!("zk-agent: cannot read {path}: the disk failed or the file was shortened\n");
        slot.line[0].store(line.as_ptr() as usize, SeqCst);
        slot.line[1].store(line.len(), SeqCst);
        slot.end.store(start + raw.len(), SeqCst);
        Ok(FileMapping { raw, slot, _line: line })
    }

    /// Fills `buffer` with the bytes starting at `offset`.
    ///
    /// # Errors
    /// Fails if the range is outside the mapping or its pages cannot be read.
    pub fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let is_in_bounds = |start: &usize| self.raw.len().checked_sub(*start) >= Some(buffer.len());
        let start = usize::try_from(offset)
            .ok()
            .filter(is_in_bounds)
            .ok_or(io::ErrorKind::UnexpectedEof)?;
        for (start, chunk) in (start..).step_by(CHUNK_BYTES).zip(buffer.chunks_mut(CHUNK_BYTES)) {
            match self.raw.advise_range(Advice::PopulateRead, start, chunk.len()) {
                // EINVAL only means that the kernel does not support this advice.
                Err(error) if error.raw_os_error() != Some(libc::EINVAL) => return Err(error),
                _ => self.copy(start, chunk),
            }
        }
        Ok(())
    }

    fn copy(&self, start: usize, buffer: &mut [u8]) {
        let end = start + buffer.len();
        let len = self.raw.len();
        assert!(end <= len, "range {start}..{end} exceeds the mapping of {len} bytes");
        // SAFETY: the range is inside the mapping, which `buffer` cannot overlap. No reference to
        // the mapping exists, and any bytes are valid. An unreadable page terminates the process.
        unsafe {
            self.raw.as_ptr().add(start).copy_to_nonoverlapping(buffer.as_mut_ptr(), buffer.len())
        };

        let from = start.saturating_sub(FAULT_AROUND_BYTES);
        let bytes = (end + FAULT_AROUND_BYTES).min(len) - from;
        // SAFETY: the range is inside the mapping. The pages of a shared file mapping stay in the
        // page cache, so no data is lost. A failure only leaves them resident.
        let _ = unsafe { self.raw.unchecked_advise_range(UncheckedAdvice::DontNeed, from, bytes) };
    }
}

impl Drop for FileMapping {
    fn drop(&mut self) {
        self.slot.end.store(0, SeqCst);
        self.slot.start.store(0, SeqCst);
    }
}

fn install_handler() -> nix::Result<()> {
    static INSTALLED: OnceLock<nix::Result<()>> = OnceLock::new();
    *INSTALLED.get_or_init(|| {
        let handler = SigHandler::SigAction(on_sigbus);
        let action = SigAction::new(handler, SaFlags::SA_ONSTACK, SigSet::empty());
        // SAFETY: the handler uses only atomics and async-signal-safe calls.
        unsafe { sigaction(Signal::SIGBUS, &action) }.map(drop)
    })
}

extern "C" fn on_sigbus(_: libc::c_int, info: *mut libc::siginfo_t, _: *mut libc::c_void) {
    // SAFETY: the kernel passes a valid `siginfo_t`, which has an address if a fault occurred.
    let address = unsafe { if (*info).si_code > 0 { (*info).si_addr() as usize } else { 0 } };
    for slot in &SLOTS {
        let start = slot.start.load(SeqCst);
        let end = slot.end.load(SeqCst);
        // Another thread may have reused the slot between the two loads.
        if start != 0 && (start..end).contains(&address) && slot.start.load(SeqCst) == start {
            let line = slot.line[0].load(SeqCst);
            let bytes = slot.line[1].load(SeqCst);
            let mut stderr = libc::pollfd { fd: 2, events: libc::POLLOUT, revents: 0 };
            // SAFETY: this thread faulted in the mapping, so it is borrowing the message's owner.
            // The poll keeps a full stderr from blocking the exit for more than a second.
            unsafe {
                if libc::poll(&mut stderr, 1, 1000) != 0 {
                    libc::write(2, line as *const libc::c_void, bytes);
                }
                libc::_exit(EXIT_IO);
            }
        }
    }
    // SAFETY: no pointers are passed. The default action runs when the handler returns.
    unsafe {
        libc::signal(libc::SIGBUS, libc::SIG_DFL);
        libc::raise(libc::SIGBUS);
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;

    use super::*;

    /// Goal: a fault in a mapping prints a message and exits with code 74, while any other SIGBUS
    /// kills the process as usual.
    /// Method: the test runs itself as a child, which truncates a mapped file and reads from it.
    #[test]
    fn sigbus_in_a_map_is_a_disk_error() {
        if let Some(path) = std::env::var_os("ZK_TEST_MAP") {
            nix::sys::resource::setrlimit(nix::sys::resource::Resource::RLIMIT_CORE, 0, 0).unwrap();
            let file = File::options().read(true).write(true).open(&path).unwrap();
            let map = FileMapping::new(&file, path.as_ref()).unwrap();
            file.set_len(0).unwrap();
            if std::env::var("ZK_TEST_MAP_KNOWN").unwrap() == "false" {
                map.slot.end.store(0, SeqCst);
            }
            map.copy(0, &mut [0; 8192]);
            return;
        }
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("mapped");
        let [known, unknown] = ["true", "false"].map(|known| {
            std::fs::write(&path, [1; 8192]).unwrap();
            let mut child = std::process::Command::new(std::env::current_exe().unwrap());
            child.arg("sigbus_in_a_map").env("ZK_TEST_MAP", &path).env("ZK_TEST_MAP_KNOWN", known);
            child.output().unwrap()
        });
        let line = format!("zk-agent: cannot read {}: the disk failed", path.display());
        assert!(known.stderr.starts_with(line.as_bytes()), "{known:?}");
        assert_eq!((known.status.code(), unknown.status.signal()), (Some(74), Some(libc::SIGBUS)));
    }

    #[test]
    fn bytes_are_copied_and_their_pages_do_not_stay_resident() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("mapped");
        let bytes: Vec<u8> = (0..251).collect::<Vec<u8>>().repeat(30_000);
        std::fs::write(&path, &bytes).unwrap();
        let map = FileMapping::new(&File::open(&path).unwrap(), &path).unwrap();
        let mut copy = vec![0; bytes.len() - 77];
        map.read_at(77, &mut copy).unwrap();
        assert!(copy == bytes[77..] && map.read_at(78, &mut copy).is_err());
        let maps = std::fs::read_to_string("/proc/self/smaps").unwrap();
        let ours = maps.split_once(path.to_str().unwrap()).unwrap().1;
        assert!(ours.lines().find(|line| line.starts_with("Rss:")).unwrap().ends_with(" 0 kB"));
    }
}
