//! What a server needs, seen from outside: `/proc`, its data folder and the word `mntr`.

use std::fs;
use std::path::Path;
use std::time::SystemTime;

use super::growth::Figure;
use super::record::Reading;
use crate::four_letter;
use crate::server::Server;

const MIB: f64 = 1_048_576.0;

/// A data folder of this size ends the run, before it fills the disk of the machine. A million znodes
/// need less than a tenth of it.
const DISK_MIB_MAX: f64 = 10_240.0;

/// How often `mntr` is asked before its answer counts as missing.
const MNTR_ATTEMPTS: usize = 5;

/// Resident memory. The allocator keeps a few pages of each size, and what it keeps wanders with the
/// sizes of the data: a fiftieth, and 8 MiB for the buffers of clients and of a snapshot.
pub static MEMORY: Figure = Figure { name: "memory", unit: "MiB", share: 0.02, slack: 8.0 };
/// Open files. All clients may be connected to the same server at one moment and to others at the
/// next, and a snapshot and two segments of the log may be open or not.
pub static FILES: Figure = Figure { name: "files", unit: "", share: 0.0, slack: 24.0 };
/// Threads. One more may work for a moment when a sample is taken.
pub static THREADS: Figure = Figure { name: "threads", unit: "", share: 0.0, slack: 2.0 };
/// The data folder. Its log goes and comes in segments of 64 MiB; a snapshot may be there beside those
/// that are kept, which is a fifth of them at most.
pub static DISK: Figure = Figure { name: "disk", unit: "MiB", share: 0.2, slack: 96.0 };
/// Time since the last snapshot was complete. Snapshots come by the number of txns, so this follows
/// the speed of the machine; a disk that others write to may need some seconds more for one.
pub static SNAPSHOT_AGE: Figure =
    Figure { name: "snapshot", unit: "s old", share: 0.5, slack: 10.0 };
/// Txns since the zxid of the last snapshot. The speed of the machine hardly matters here; the
/// distance between two snapshots varies by a factor of two, by design.
pub static SNAPSHOT_TXNS: Figure =
    Figure { name: "txns since", unit: "", share: 0.5, slack: 10_000.0 };
/// Znodes. Each client has a few more or less; the ephemerals of sessions that were left alone stay
/// until these expire, and a slow machine may be late with that.
pub static ZNODES: Figure = Figure { name: "znodes", unit: "", share: 0.0, slack: 1000.0 };
/// Sessions. Those that were left alone expire after their timeout and up to one tick more.
pub static SESSIONS: Figure = Figure { name: "sessions", unit: "", share: 0.25, slack: 24.0 };
/// Watches. The clients have some four hundred in all, and may all be at the same server.
pub static WATCHES: Figure = Figure { name: "watches", unit: "", share: 0.5, slack: 1000.0 };
/// Time of the processor for each answer that clients got. Unlike a latency it hardly knows what else
/// the machine does: two programs that share a core or its caches slow each other down by a half.
pub static PROCESSOR: Figure = Figure { name: "processor", unit: "µs", share: 0.5, slack: 5.0 };

/// The unit of the times in `/proc/PID/stat`, on all machines that we support.
const TICKS_PER_S: f64 = 100.0;

/// What was found at one moment.
#[derive(Debug)]
pub struct Sample {
    /// The figures.
    pub readings: Vec<Reading>,
    /// The zxid of the newest snapshot; 0 without one.
    pub snapshot: i64,
}

/// What a server needs now. `zxid` is the newest that a client has seen.
///
/// # Errors
/// When the server has ended, does not answer or needs too much of the disk, with the reason.
pub fn measure(server: &Server, zxid: i64) -> Result<Sample, String> {
    let process = Path::new("/proc").join(server.pid().to_string());
    let status = fs::read_to_string(process.join("status")).map_err(|error| error.to_string())?;
    let status_field = |label: &str| {
        let value = four_letter::field(&status, label).and_then(|text| text.split(' ').next());
        parse_number(value).ok_or_else(|| format!("/proc shows no {label}: the process has ended"))
    };
    let files = fs::read_dir(process.join("fd")).map_err(|error| error.to_string())?.count();

    let data = server.home().join("data");
    let disk_mib = disk_usage_bytes(&data) as f64 / MIB;
    if disk_mib > DISK_MIB_MAX {
        return Err(format!("its data folder has grown to {disk_mib:.0} MiB"));
    }
    let (age_s, snapshot) = newest_snapshot(&data.join("zk-agent"));

    let text = (0..MNTR_ATTEMPTS).find_map(|_| {
        four_letter::ask_within(server.address(), "mntr", std::time::Duration::from_secs(2))
    });
    let text = text.ok_or("mntr is not answered")?;
    let mntr_field = |label: &str| {
        parse_number(four_letter::field(&text, label)).ok_or(format!("mntr holds no {label}"))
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
    Ok(Sample { readings, snapshot })
}

/// The processor's time that a server has taken since its start; 0 when it has ended.
pub fn processor_s(server: &Server) -> f64 {
    let stat = fs::read_to_string(format!("/proc/{}/stat", server.pid())).unwrap_or_default();
    // The program's name is in brackets and may contain spaces. After it, utime and stime are
    // the 12th and 13th field.
    let fields = stat.rsplit_once(") ").map_or("", |(_, fields)| fields);
    let ticks = fields.split(' ').skip(11).take(2).filter_map(|text| parse_number(Some(text)));
    ticks.sum::<f64>() / TICKS_PER_S
}

fn parse_number(text: Option<&str>) -> Option<f64> {
    text?.parse().ok()
}

/// The disk space of all files below a folder. A file that is deleted meanwhile counts as 0.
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

/// How many seconds ago the newest snapshot was complete, and its zxid; zeros when there is none.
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

/// Txns from one zxid to another; those of the last epoch only, when it is another one.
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
        let scratch = crate::scratch::Scratch::new("snapshots");
        for name in ["snapshot-000000000000000f", "snapshot-0000000000000010", "tmp-snapshot-20"] {
            fs::write(scratch.path().join(name), b"").unwrap();
        }
        let (age_s, zxid) = newest_snapshot(scratch.path());
        assert_eq!(zxid, 0x10);
        assert!((0.0..60.0).contains(&age_s), "{age_s}");
    }
}
