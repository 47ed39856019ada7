//! The memory limit of this process's control group, and the bounds derived from it.
//!
//! The tree gets most of it, and queues get small shares. The limit is read at the start and at each
//! reload, and a limited server reads it every ten seconds, because it can be raised meanwhile.

use std::fs;
use std::path::{Path, PathBuf};

use zk_core::{Config, Replica};

use crate::log_events::{MEMORY_LIMITED, MEMORY_SCARCE};
use crate::net::clients::{INPUT_TOTAL_BYTES, OUTPUT_TOTAL_BYTES};
use crate::sys::process::page_bytes;

/// Where control groups are.
const CGROUP_ROOT: &str = "/sys/fs/cgroup";
/// Control groups v1 express "no limit" as a number above this.
const NO_LIMIT: u64 = 1 << 60;
/// Use of this many tenths of the limit is logged.
const WARNING_TENTHS: u64 = 9;
/// Queues are never bounded below this, in bytes: a single client may have 16 MiB queued.
const QUEUE_BYTES_MIN: usize = 32 << 20;
/// Bytes that a server needs whatever its data; at most half of the limit is set aside for them.
const BASE_BYTES: u64 = 32 << 20;
/// Under a memory limit, a socket accepts no more output while this many bytes await transmission.
pub const SOCKET_UNSENT_BYTES_MAX: u32 = 128 << 10;
/// The smallest receive buffer of a client's socket. It equals the kernel's default initial size.
const RECEIVE_BUFFER_BYTES_MIN: usize = 128 << 10;
/// If the memory limit allows receive buffers of this size, the kernel sizes them automatically.
const RECEIVE_BUFFER_BYTES_MAX: usize = 4 << 20;

/// A limit and the file that sets it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limit {
    pub bytes: u64,
    /// Which file.
    pub file: PathBuf,
}

/// What clients may make the server hold, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// Replies that clients have not read.
    pub output_bytes: usize,
    /// Incomplete requests.
    pub input_bytes: usize,
}

impl Bounds {
    /// A quarter of the limit for replies and a sixteenth for requests; the rest is for the tree
    /// and the disk.
    pub fn of(limit: Option<&Limit>) -> Bounds {
        let bytes = limit.map_or(u64::MAX, |limit| limit.bytes);
        let share = |divisor: u64, max: usize| {
            usize::try_from(bytes / divisor)
                .unwrap_or(usize::MAX)
                .clamp(QUEUE_BYTES_MIN.min(max), max)
        };
        Bounds {
            output_bytes: share(4, OUTPUT_TOTAL_BYTES),
            input_bytes: share(16, INPUT_TOTAL_BYTES),
        }
    }
}

/// The bounds that include kernel socket buffers, which cgroup v2 charges to the memory limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SocketBounds {
    /// The unread replies of all clients, in the server's queues and in the kernel together.
    pub unread_bytes: usize,
    /// The receive buffer of each client, or `None` to let the kernel size it.
    pub receive_buffer_bytes: Option<usize>,
}

impl SocketBounds {
    fn of(limit: &Limit) -> SocketBounds {
        let bytes = usize::try_from(limit.bytes).unwrap_or(usize::MAX);
        let receive = (bytes / 1024).max(RECEIVE_BUFFER_BYTES_MIN);
        SocketBounds {
            unread_bytes: bytes / 4,
            receive_buffer_bytes: (receive < RECEIVE_BUFFER_BYTES_MAX).then_some(receive),
        }
    }
}

/// A warning for operators while the tree is near its limit.
pub fn tree_warning(core: &Replica) -> Option<String> {
    if !is_near_limit(core) {
        return None;
    }
    let percent = core.tree().weight() * 100 / core.config().tree_bytes_max.max(1);
    Some(format!(
        "the tree takes {percent} % of its share of the memory, and writes that grow it beyond \
         that share are refused; delete znodes, or raise the memory limit"
    ))
}

fn is_near_limit(core: &Replica) -> bool {
    core.tree().weight() >= core.config().tree_bytes_max / 10 * WARNING_TENTHS
}

/// The least limit of this process's control group and those above it; `None` without one.
pub fn limit() -> Option<Limit> {
    let groups = fs::read_to_string("/proc/self/cgroup").ok()?;
    limit_in(Path::new(CGROUP_ROOT), &groups)
}

fn limit_in(root: &Path, groups: &str) -> Option<Limit> {
    let mut lowest: Option<Limit> = None;
    for line in groups.lines() {
        let mut parts = line.splitn(3, ':').skip(1);
        let (Some(controllers), Some(path)) = (parts.next(), parts.next()) else { continue };
        let (base, files): (PathBuf, &[&str]) = match controllers {
            "" => (root.to_owned(), &["memory.max", "memory.high"]),
            list if list.split(',').any(|controller| controller == "memory") => {
                // The soft limit of version 1 does not limit a group while the host has free memory.
                (root.join("memory"), &["memory.limit_in_bytes"])
            }
            _ => continue,
        };

        // In a container the process's own group may be mounted as the root.
        let cgroup = base.join(path.trim_start_matches('/'));
        let cgroup = if cgroup.is_dir() { cgroup } else { base.clone() };
        for dir in cgroup.ancestors().take_while(|dir| dir.starts_with(&base)) {
            for file in files {
                let file = dir.join(file);
                let Some(bytes) = read_number(&file) else { continue };
                if bytes < NO_LIMIT && lowest.as_ref().is_none_or(|lowest| bytes < lowest.bytes) {
                    lowest = Some(Limit { bytes, file });
                }
            }
        }
    }
    lowest
}

fn read_number(file: &Path) -> Option<u64> {
    fs::read_to_string(file).ok()?.trim().parse().ok()
}

/// Bytes of memory of this process that the kernel cannot take back without swapping; 0 when
/// `/proc` is unreadable.
pub fn used() -> u64 {
    let Ok(text) = fs::read_to_string("/proc/self/statm") else { return 0 };
    let mut pages = text.split(' ').skip(1).map_while(|number| number.parse::<u64>().ok());
    let resident = pages.next().unwrap_or(0);
    let shared = pages.next().unwrap_or(0);
    resident.saturating_sub(shared) * page_bytes()
}

/// Notices when many clients have left, so that their memory can be returned to the kernel.
#[derive(Debug, Default)]
pub struct Peak {
    /// The most connections since memory was last returned.
    peak: usize,
    /// When memory is returned next, `Now::mono_ms`, and whether that is the last time.
    due: Option<(i64, bool)>,
}

impl Peak {
    /// Fewer connections leave too little memory to be worth the time.
    const CONNECTIONS_MIN: usize = 1000;
    /// Memory is returned this long after half of the connections have ended, in ms.
    const FIRST_DELAY_MS: i64 = 2000;
    /// And again this much later, when their sessions have expired with the default timeouts.
    const SECOND_DELAY_MS: i64 = 45_000;

    /// Takes the number of connections; true when memory should be returned now.
    #[inline]
    pub fn has_left(&mut self, connections: usize, now_ms: i64) -> bool {
        self.peak = self.peak.max(connections);
        let is_halved = self.peak >= Peak::CONNECTIONS_MIN && connections <= self.peak / 2;
        match self.due {
            None | Some((_, true)) if is_halved => {
                self.due = Some((now_ms + Peak::FIRST_DELAY_MS, false));
                false
            }
            Some((due_ms, is_last)) if now_ms >= due_ms => {
                // Clients that are back after an election need their memory again.
                let has_left = is_last || is_halved;
                self.due = is_halved.then_some((now_ms + Peak::SECOND_DELAY_MS, true));
                self.peak = connections;
                has_left
            }
            _ => false,
        }
    }
}

/// Checks periodically how much of the limit is used.
#[derive(Debug, Default)]
pub struct Watch {
    limit: Option<Limit>,
    /// The tree's share of the limit; 0 for no bound.
    pub tree_percent: u64,
    /// When a tree near its limit may be logged again, `Now::mono_ms`.
    tree_line_ms: i64,
    /// The used share of the limit in percent, while memory is scarce.
    scarce: Option<u64>,
    /// The time of the next check, `Now::mono_ms`.
    look_ms: i64,
    /// Whether many clients have left.
    pub peak: Peak,
}

/// Time between two checks, in ms.
const CHECK_INTERVAL_MS: i64 = 10_000;
/// Time between two lines about a tree near its limit, in ms.
const TREE_WARNING_INTERVAL_MS: i64 = 600_000;

impl Watch {
    /// Reads the limit, and lowers the core's bounds to their shares of it.
    pub fn new(tree_percent: u64, core: &mut Config) -> Watch {
        let mut monitor = Watch { tree_percent, ..Watch::default() };
        monitor.read();
        let queue = monitor.queue_bytes();
        core.tree_bytes_max = monitor.tree_bytes();
        core.pending_bytes_max = queue;
        for bytes in [&mut core.history_bytes_max, &mut core.history_few_bytes_max] {
            *bytes = queue.saturating_mul(2).min(*bytes);
        }
        core.history_pinned_bytes_max = queue.saturating_mul(4).min(core.history_pinned_bytes_max);
        monitor
    }

    /// The greatest weight of the tree.
    pub fn tree_bytes(&self) -> u64 {
        match &self.limit {
            Some(Limit { bytes, .. }) if self.tree_percent > 0 => {
                (bytes - BASE_BYTES.min(bytes / 2)) / 100 * self.tree_percent
            }
            _ => u64::MAX,
        }
    }

    /// Bytes of txns that may wait in one place: to be committed, logged or sent to the leader.
    pub fn queue_bytes(&self) -> usize {
        self.limit.as_ref().map_or(usize::MAX, |limit| (limit.bytes / 64) as usize)
    }

    /// Returns the bounds for client sockets, or `None` without a memory limit.
    pub fn socket_bounds(&self) -> Option<SocketBounds> {
        self.limit.as_ref().map(SocketBounds::of)
    }

    /// Logs a tree that is near its limit.
    #[inline]
    pub fn look_at_tree(&mut self, core: &Replica, now_ms: i64) {
        if now_ms >= self.tree_line_ms && is_near_limit(core) {
            self.tree_line_ms = now_ms + TREE_WARNING_INTERVAL_MS;
            log::error!(
                "memory: tree_near_limit bytes={} bytes_max={} (writes that grow it beyond that \
                 are refused; delete znodes, or raise the memory limit)",
                core.tree().weight(),
                core.config().tree_bytes_max
            );
        }
    }

    /// Whether there is a limit, and its next check is due.
    pub fn is_due(&self, now_ms: i64) -> bool {
        self.limit.is_some() && now_ms >= self.look_ms
    }

    /// Reads the limit again, logs it if it has changed, and returns the bounds.
    pub fn read(&mut self) -> Bounds {
        // A server without a free descriptor cannot read the files, and still has its limit.
        let limit =
            limit().or_else(|| self.limit.clone().filter(|old| fs::read(&old.file).is_err()));
        let bounds = Bounds::of(limit.as_ref());
        if limit != self.limit
            && let Some(Limit { bytes, file }) = &limit
        {
            log::info!(
                "{MEMORY_LIMITED} bytes={bytes} file={} output_bytes={} input_bytes={}",
                file.display(),
                bounds.output_bytes,
                bounds.input_bytes
            );
        }
        self.limit = limit;
        bounds
    }

    /// Checks the use of memory when that is due. Logs once each time that memory becomes scarce.
    pub fn look(&mut self, now_ms: i64) {
        let Some(limit) = &self.limit else { return };
        if now_ms < self.look_ms {
            return;
        }
        self.look_ms = now_ms + CHECK_INTERVAL_MS;

        let used = used();
        let scarce = used >= limit.bytes / 10 * WARNING_TENTHS;
        if scarce && self.scarce.is_none() {
            let bytes = limit.bytes;
            let file = limit.file.display();
            log::error!("{MEMORY_SCARCE} used_bytes={used} limit_bytes={bytes} file={file}");
        }
        self.scarce = scarce.then(|| used.saturating_mul(100) / limit.bytes.max(1));
    }

    /// The used share of the limit at the last check, in percent, if memory was scarce.
    pub fn scarce(&self) -> Option<u64> {
        self.scarce
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct FakeCgroups(tempfile::TempDir);

    impl FakeCgroups {
        fn new(files: &[(&str, &str)]) -> FakeCgroups {
            let groups = FakeCgroups(tempfile::tempdir().unwrap());
            for (file, text) in files {
                let file = groups.0.path().join(file);
                fs::create_dir_all(file.parent().unwrap()).unwrap();
                fs::write(file, format!("{text}\n")).unwrap();
            }
            groups
        }

        fn limit(&self, groups: &str) -> Option<(u64, String)> {
            let limit = limit_in(self.0.path(), groups)?;
            let file = limit.file.strip_prefix(self.0.path()).unwrap().display().to_string();
            Some((limit.bytes, file))
        }
    }

    #[test]
    fn the_least_limit_on_the_way_up_counts() {
        let v2 = FakeCgroups::new(&[
            ("system.slice/zk.service/memory.max", "max"),
            ("system.slice/zk.service/memory.high", "3000000000"),
            ("system.slice/memory.max", "2000000000"),
            ("system.slice/memory.high", "max"),
        ]);
        let limit = v2.limit("0::/system.slice/zk.service\n");
        assert_eq!(limit, Some((2_000_000_000, "system.slice/memory.max".to_owned())));
        assert_eq!(v2.limit("0::/user.slice\n"), None);
    }

    #[test]
    fn version_one_and_containers_are_understood() {
        let v1 = FakeCgroups::new(&[
            ("memory/docker/x/memory.limit_in_bytes", "1073741824"),
            ("memory/memory.limit_in_bytes", "9223372036854771712"),
            ("memory/memory.soft_limit_in_bytes", "4194304"),
            ("memory/docker/x/memory.soft_limit_in_bytes", "4194304"),
        ]);
        let file = "memory/docker/x/memory.limit_in_bytes".to_owned();
        assert_eq!(v1.limit("5:cpu:/y\n4:memory:/docker/x\n"), Some((1 << 30, file)));
        let inside = FakeCgroups::new(&[("memory.max", "536870912")]);
        let own = inside.limit("0::/docker/not-seen-from-here\n");
        assert_eq!(own, Some((1 << 29, "memory.max".to_owned())));
    }

    #[test]
    fn memory_is_returned_twice_after_many_have_left() {
        let seconds = |connections: fn(i64) -> usize| {
            let mut peak = Peak::default();
            (0..200)
                .filter(|second| peak.has_left(connections(*second), second * 1000))
                .collect::<Vec<_>>()
        };
        assert_eq!(seconds(|second| if second < 10 { 5000 } else { 3 }), [12, 57]);
        assert_eq!(seconds(|second| if second < 10 { 900 } else { 3 }), [0; 0], "too few");
        assert_eq!(seconds(|second| if second == 10 { 0 } else { 5000 }), [0; 0], "they are back");
    }

    #[test]
    fn queues_are_a_share_of_the_limit() {
        let of = |bytes| Bounds::of(Some(&Limit { bytes, file: PathBuf::new() }));
        let all = Bounds { output_bytes: OUTPUT_TOTAL_BYTES, input_bytes: INPUT_TOTAL_BYTES };
        assert_eq!(Bounds::of(None), all);
        assert_eq!(of(64 << 30), all);
        let small = of(1 << 30);
        assert_eq!((small.output_bytes, small.input_bytes), (256 << 20, 64 << 20));
        assert_eq!(of(1 << 20).output_bytes, QUEUE_BYTES_MIN);
    }

    #[test]
    fn the_tree_has_a_share_of_what_the_server_leaves() {
        let mib = |bytes, tree_percent| {
            let limit = Some(Limit { bytes, file: PathBuf::new() });
            Watch { limit, tree_percent, ..Watch::default() }.tree_bytes() >> 20
        };
        assert_eq!([32 << 20, 128 << 20, 1 << 30].map(|bytes| mib(bytes, 40)), [6, 38, 396]);
        assert_eq!(mib(1 << 30, 0), u64::MAX >> 20);
    }

    #[test]
    fn a_process_uses_memory() {
        assert!(used() > 0);
        let limit = |bytes| Some(Limit { bytes, file: PathBuf::new() });
        let mut monitor = Watch { limit: limit(1), ..Watch::default() };
        monitor.look(0);
        assert!(monitor.scarce().is_some_and(|percent| percent > 100));
        monitor.limit = limit(u64::MAX);
        monitor.look(CHECK_INTERVAL_MS - 1);
        assert!(monitor.scarce().is_some(), "it is not looked at all the time");
        monitor.look(CHECK_INTERVAL_MS);
        assert_eq!(monitor.scarce(), None);
    }
}
