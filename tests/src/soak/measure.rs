//! Measures a server's resource usage through `/proc`, its data directory and the `mntr` command.

use std::fs;
use std::path::Path;
use std::time::SystemTime;

use super::growth::SoakMetric;
use super::samples::MetricReading;
use crate::four_letter;
use crate::server::TestServer;

const MIB: f64 = 1_048_576.0;

/// The data directory size at which a run is aborted to avoid filling the disk. A million znodes
/// need less than a tenth of this.
const DISK_MIB_MAX: f64 = 10_240.0;

/// The number of attempts to get a reply to `mntr`.
const MNTR_ATTEMPTS: usize = 5;

/// Resident memory. The tolerance covers the allocator's cached pages, which vary with the data
/// sizes, plus 8 MiB for client and snapshot buffers.
pub static MEMORY: SoakMetric =
    SoakMetric { name: "memory", unit: "MiB", relative_tolerance: 0.02, absolute_tolerance: 8.0 };
/// The number of open files. It fluctuates as clients move between servers, and as a snapshot and
/// up to two log segments are opened and closed.
pub static FILES: SoakMetric =
    SoakMetric { name: "files", unit: "", relative_tolerance: 0.0, absolute_tolerance: 24.0 };
/// The number of threads. A temporary thread may be running when a sample is taken.
pub static THREADS: SoakMetric =
    SoakMetric { name: "threads", unit: "", relative_tolerance: 0.0, absolute_tolerance: 2.0 };
/// The size of the data directory. The log grows and shrinks in segments of 64 MiB, and a new
/// snapshot temporarily adds up to a fifth to the retained ones.
pub static DISK: SoakMetric =
    SoakMetric { name: "disk", unit: "MiB", relative_tolerance: 0.2, absolute_tolerance: 96.0 };
/// The time since the last snapshot completed. It depends on the machine's speed, because the
/// transaction count triggers snapshots. A busy disk can add a few seconds.
pub static SNAPSHOT_AGE: SoakMetric = SoakMetric {
    name: "snapshot",
    unit: "s old",
    relative_tolerance: 0.5,
    absolute_tolerance: 10.0,
};
/// The number of transactions since the last snapshot. It barely depends on the machine's speed,
/// but the snapshot interval deliberately varies by a factor of two.
pub static SNAPSHOT_TXNS: SoakMetric = SoakMetric {
    name: "txns since",
    unit: "",
    relative_tolerance: 0.5,
    absolute_tolerance: 10_000.0,
};
/// The number of znodes. It fluctuates slightly for each client, and includes the ephemerals of
/// abandoned sessions, which may expire late on a slow machine.
pub static ZNODES: SoakMetric =
    SoakMetric { name: "znodes", unit: "", relative_tolerance: 0.0, absolute_tolerance: 1000.0 };
/// The number of sessions. An abandoned session expires up to one tick after its timeout.
pub static SESSIONS: SoakMetric =
    SoakMetric { name: "sessions", unit: "", relative_tolerance: 0.25, absolute_tolerance: 24.0 };
/// The number of watches. The clients have about 400 in total, which may all be on one server.
pub static WATCHES: SoakMetric =
    SoakMetric { name: "watches", unit: "", relative_tolerance: 0.5, absolute_tolerance: 1000.0 };
/// The CPU time per reply. Other programs affect it less than they affect latency, although sharing
/// a core or its caches can add 50%.
pub static CPU_PER_REPLY: SoakMetric =
    SoakMetric { name: "processor", unit: "µs", relative_tolerance: 0.5, absolute_tolerance: 5.0 };

/// The tick rate of the times in `/proc/PID/stat` on all supported platforms.
const TICKS_PER_S: f64 = 100.0;

/// A server's resource usage at one point in time.
#[derive(Debug)]
pub struct ResourceSample {
    pub readings: Vec<MetricReading>,
    /// The zxid of the newest snapshot, or 0 if there is none.
    pub snapshot: i64,
}

/// Samples a server's resource usage. `zxid` is the highest zxid that any client has seen.
///
/// # Errors
/// Fails if the server has exited, does not respond, or uses too much disk space.
pub fn measure(server: &TestServer, zxid: i64) -> Result<ResourceSample, String> {
    let process = Path::new("/proc").join(server.pid().to_string());
    let status = fs::read_to_string(process.join("status")).map_err(|error| error.to_string())?;
    let status_field = |label: &str| {
        let value = four_letter::field(&status, label).and_then(|text| text.split(' ').next());
        parse_number(value)
            .ok_or_else(|| format!("/proc reports no {label}: the process has exited"))
    };
    let files = fs::read_dir(process.join("fd")).map_err(|error| error.to_string())?.count();

    let data = server.home().join("data");
    let disk_mib = disk_usage_bytes(&data) as f64 / MIB;
    if disk_mib > DISK_MIB_MAX {
        return Err(format!("the data directory has grown to {disk_mib:.0} MiB"));
    }
    let (age_s, snapshot) = newest_snapshot(&data.join("zk-agent"));

    let text = (0..MNTR_ATTEMPTS).find_map(|_| {
        four_letter::ask_within(server.address(), "mntr", std::time::Duration::from_secs(2))
    });
    let text = text.ok_or("the server did not respond to mntr")?;
    let mntr_field = |label: &str| {
        parse_number(four_letter::field(&text, label))
            .ok_or(format!("the mntr output has no {label}"))
    };

    let readings = vec![
        (&MEMORY, status_field("VmRSS")? * 1024.0 / MIB),
        (&FILES, files as f64),
        (&THREADS, status_field("Threads")?),
        (&DISK, disk_mib),
        (&SNAPSHOT_AGE, age_s),
        (&SNAPSHOT_TXNS, txns_between(snapshot, zxid) as f64),
        (&ZNODES, mntr_field("zk_znode_count")?),
        (&SESSIONS, mntr_field("zk_global_sessions")?),
        (&WATCHES, mntr_field("zk_watch_count")?),
    ];
    Ok(ResourceSample { readings, snapshot })
}

/// Returns the CPU time in seconds that a server has used since startup, or 0 if it has exited.
pub fn cpu_time_s(server: &TestServer) -> f64 {
    let stat = fs::read_to_string(format!("/proc/{}/stat", server.pid())).unwrap_or_default();
    // The program name is in parentheses and may contain spaces. utime and stime are the 12th and
    // 13th fields after it.
    let fields = stat.rsplit_once(") ").map_or("", |(_, fields)| fields);
    let ticks = fields.split(' ').skip(11).take(2).filter_map(|text| parse_number(Some(text)));
    ticks.sum::<f64>() / TICKS_PER_S
}

fn parse_number(text: Option<&str>) -> Option<f64> {
    text?.parse().ok()
}

/// Returns the disk usage of all files under a directory, ignoring concurrently deleted files.
fn disk_usage_bytes(directory: &Path) -> u64 {
    use std::os::unix::fs::MetadataExt;
    let Ok(entries) = fs::read_dir(directory) else { return 0 };
    let size = |entry: fs::DirEntry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => disk_usage_bytes(&entry.path()),
        Ok(metadata) => metadata.blocks() * 512,
        Err(_) => 0,
    };
    entries.flatten().map(size).sum()
}

/// Returns the age in seconds and the zxid of the newest snapshot, or zeros if there is none.
fn newest_snapshot(directory: &Path) -> (f64, i64) {
    let Ok(entries) = fs::read_dir(directory) else { return (0.0, 0) };
    let snapshot = |entry: fs::DirEntry| {
        let name = entry.file_name().into_string().ok()?;
        let zxid = i64::from_str_radix(name.strip_prefix("snapshot-")?, 16).ok()?;
        Some((zxid, entry.metadata().ok()?.modified().ok()?))
    };
    let Some((zxid, modified)) = entries.flatten().filter_map(snapshot).max() else {
        return (0.0, 0);
    };
    let age = SystemTime::now().duration_since(modified).unwrap_or_default();
    (age.as_secs_f64(), zxid)
}

/// Returns the number of transactions between two zxids. If their epochs differ, only the epoch of
/// `to` is counted.
fn txns_between(from: i64, to: i64) -> i64 {
    let counter = |zxid: i64| zxid & 0xffff_ffff;
    if from >> 32 == to >> 32 { (to - from).max(0) } else { counter(to) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_counter_of_an_epoch_begins_anew() {
        assert_eq!(txns_between(0x1_0000_0010, 0x1_0000_0030), 0x20);
        assert_eq!(txns_between(0x1_0000_0010, 0x2_0000_0005), 5);
        // The snapshot may be newer than what clients have seen.
        assert_eq!(txns_between(0x1_0000_0010, 0x1_0000_000f), 0);
    }

    #[test]
    fn the_newest_complete_snapshot_counts() {
        let scratch = crate::scratch::ScratchDir::new("snapshots");
        for name in ["snapshot-000000000000000f", "snapshot-0000000000000010", "tmp-snapshot-20"] {
            fs::write(scratch.path().join(name), b"").unwrap();
        }
        let (age_s, zxid) = newest_snapshot(scratch.path());
        assert_eq!(zxid, 0x10);
        assert!((0.0..60.0).contains(&age_s), "{age_s}");
    }
}
