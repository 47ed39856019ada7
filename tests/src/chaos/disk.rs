//! Gives each server its own disk, an ext4 image that is mounted through a loop device.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::tool::{path_arg, run};

/// The minimum filesystem size, which is enough for a few log segments and snapshots.
const BYTES_MIN: u64 = 640 << 20;
/// The servers keep every segment and snapshot for the final check, so a long run needs more space.
const BYTES_PER_SECOND: u64 = 4 << 20;

/// A script that shuts down a filesystem without flushing its journal, so unsynced data is lost as
/// in a power failure. It uses Python because an ioctl would need unsafe code in Rust.
const SHUTDOWN: &str = "import fcntl, os, struct, sys
fcntl.ioctl(os.open(sys.argv[1], os.O_RDONLY), 0x8004587D, struct.pack('I', 2))";

/// A filesystem image that stays mounted until this value is dropped.
#[derive(Debug)]
pub struct LoopDisk {
    image: PathBuf,
    place: PathBuf,
}

impl LoopDisk {
    /// Creates a disk under `home` that is large enough for a run of the given duration.
    pub fn new(home: &Path, duration: Duration) -> LoopDisk {
        let image = home.join("image");
        let place = home.join("disk");
        std::fs::create_dir_all(&place).expect("the scratch directory is writable");
        let file = std::fs::File::create(&image).expect("the scratch file is writable");
        let bytes = BYTES_MIN.max(BYTES_PER_SECOND * duration.as_secs());
        file.set_len(bytes).expect("a sparse file needs no disk space");
        run("mkfs.ext4", &["-q", "-F", path_arg(&image)]);
        let disk = LoopDisk { image, place };
        disk.mount();
        disk
    }

    pub fn place(&self) -> &Path {
        &self.place
    }

    fn mount(&self) {
        // The loop device is released automatically on unmount.
        run("mount", &["-o", "loop", path_arg(&self.image), path_arg(&self.place)]);
    }

    /// Flushes all previous writes to the disk image.
    pub fn sync(&self) {
        run("sync", &["-f", path_arg(&self.place)]);
    }

    /// Simulates a power cut.
    pub fn cut_power(&self) {
        run("python3", &["-S", "-c", SHUTDOWN, path_arg(&self.place)]);
    }

    /// Remounts the disk after a power cut. No process may be using it.
    pub fn power_on(&self) {
        run("umount", &[path_arg(&self.place)]);
        self.mount();
    }

    /// Returns the file from which `tests/faults/chaos/slow_disk.c` reads the latency.
    pub fn latency_file(&self) -> PathBuf {
        self.image.with_file_name("latency")
    }

    /// Delays each sync of a server that has preloaded `slow_disk.c`.
    pub fn set_latency_ms(&self, latency_ms: u64) {
        std::fs::write(self.latency_file(), latency_ms.to_string())
            .expect("the scratch file is writable");
    }

    /// Fills the disk completely.
    pub fn fill(&self) {
        let free = run("df", &["--output=avail", "-B1", path_arg(&self.place)]);
        let bytes: u64 = free
            .lines()
            .last()
            .and_then(|line| line.trim().parse().ok())
            .expect("the value is a number");
        let filler = self.place.join("filler");

        // Metadata uses some of the free space, so allocate the rest in ever smaller pieces.
        let mut size = bytes;
        let mut offset = 0u64;
        while size >= 4096 {
            let output = std::process::Command::new("fallocate")
                .args(["-o", &offset.to_string(), "-l", &size.to_string(), path_arg(&filler)])
                .output();
            if output.expect("fallocate is installed").status.success() {
                offset += size;
            } else {
                size /= 2;
            }
        }
    }

    /// Frees the space that [`Self::fill`] allocated.
    pub fn free_space(&self) {
        let _ = std::fs::remove_file(self.place.join("filler"));
    }
}

impl Drop for LoopDisk {
    fn drop(&mut self) {
        let _ = std::process::Command::new("umount").arg(&self.place).output();
    }
}
