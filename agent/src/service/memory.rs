//! Reads the cgroup's memory limit and derives the server's internal limits from it.
//!
//! The tree gets the largest share, and each queue gets a small one. The limit is read at startup,
//! on every reload and every ten seconds, because it can be set or changed at any time.

use std::fs;
use std::path::{Path, PathBuf};

use zk_core::{Config, Replica};
use zk_status::Warning;

use super::write_burst::WriteBurst;
use crate::log_events::{MEMORY_LIMITED, MEMORY_SCARCE};
use crate::net::clients::{INPUT_TOTAL_BYTES, OUTPUT_TOTAL_BYTES, SocketMemoryLimits};
use crate::sys::heap;

/// The mount point of the cgroup file system.
const CGROUP_ROOT: &str = "/sys/fs/cgroup";
/// In cgroup v1, a value above this threshold means that there is no limit.
const NO_LIMIT: u64 = 1 << 60;
/// An error is logged when usage reaches this many tenths of a limit.
const WARNING_TENTHS: u64 = 9;
/// The smallest limit for the client queues. A single client may have 16 MiB queued.
const QUEUE_BYTES_MIN: usize = 32 << 20;
/// The memory that a server needs regardless of its data. At most half of the limit is reserved for
/// this.
const BASE_BYTES: u64 = 32 << 20;
/// The smallest receive buffer of a client's socket. It equals the kernel's default initial size.
const RECEIVE_BUFFER_BYTES_MIN: usize = 128 << 10;
/// If the memory limit allows receive buffers of this size, the kernel sizes them automatically.
const RECEIVE_BUFFER_BYTES_MAX: usize = 4 << 20;

/// A cgroup memory limit and the file that sets it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemoryLimit {
    pub bytes: u64,
    pub file: PathBuf,
}

/// The limits on the data that is buffered for all clients together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientBufferLimits {
    /// The limit for replies that clients have not read yet.
    pub output_bytes: usize,
    /// The limit for partially received requests.
    pub input_bytes: usize,
}

impl ClientBufferLimits {
    /// Allows a quarter of the memory limit for replies and a sixteenth for requests. The rest is
    /// left for the tree and the storage layer.
    pub fn of(limit: Option<&MemoryLimit>) -> ClientBufferLimits {
        let bytes = limit.map_or(u64::MAX, |limit| limit.bytes);
        let share = |divisor: u64, max: usize| {
            usize::try_from(bytes / divisor)
                .unwrap_or(usize::MAX)
                .clamp(QUEUE_BYTES_MIN.min(max), max)
        };
        ClientBufferLimits {
            output_bytes: share(4, OUTPUT_TOTAL_BYTES),
            input_bytes: share(16, INPUT_TOTAL_BYTES),
        }
    }
}

fn socket_bounds_for(limit: &MemoryLimit) -> SocketMemoryLimits {
    let limit_bytes = usize::try_from(limit.bytes).unwrap_or(usize::MAX);
    let receive = (limit_bytes / 1024).max(RECEIVE_BUFFER_BYTES_MIN);
    SocketMemoryLimits {
        limit_bytes,
        unread_bytes: limit_bytes / 4,
        receive_buffer_bytes: (receive < RECEIVE_BUFFER_BYTES_MAX).then_some(receive),
    }
}

/// Returns a warning for operators if the tree is close to its memory limit.
pub fn tree_warning(core: &Replica) -> Option<Warning> {
    if !is_near_limit(core) {
        return None;
    }
    let percent = core.tree().weight() * 100 / core.config().tree_bytes_max.max(1);
    let cause = format!(
        "the tree uses {percent} % of its memory budget, and writes that would exceed the budget \
         are refused"
    );
    Some(Warning::new("tree_near_budget", cause, "delete znodes, or raise the memory limit"))
}

fn is_near_limit(core: &Replica) -> bool {
    core.tree().weight() >= core.config().tree_bytes_max / 10 * WARNING_TENTHS
}

/// Returns the lowest memory limit of this process's cgroup and its ancestors, if there is one.
pub fn limit() -> Option<MemoryLimit> {
    let groups = fs::read_to_string("/proc/self/cgroup").ok()?;
    limit_in(Path::new(CGROUP_ROOT), &groups)
}

fn limit_in(root: &Path, groups: &str) -> Option<MemoryLimit> {
    let mut lowest: Option<MemoryLimit> = None;
    for line in groups.lines() {
        let mut parts = line.splitn(3, ':').skip(1);
        let (Some(controllers), Some(path)) = (parts.next(), parts.next()) else { continue };
        let (base, files): (PathBuf, &[&str]) = match controllers {
            "" => (root.to_owned(), &["memory.max", "memory.high"]),
            list if list.split(',').any(|controller| controller == "memory") => {
                // Ignore the cgroup v1 soft limit, which has no effect while the host has free
                // memory.
                (root.join("memory"), &["memory.limit_in_bytes"])
            }
            _ => continue,
        };

        // In a container, the process's own cgroup may be mounted as the root.
        let cgroup = base.join(path.trim_start_matches('/'));
        let cgroup = if cgroup.is_dir() { cgroup } else { base.clone() };
        for dir in cgroup.ancestors().take_while(|dir| dir.starts_with(&base)) {
            for file in files {
                let file = dir.join(file);
                let Some(bytes) = read_number(&file) else { continue };
                if bytes < NO_LIMIT && lowest.as_ref().is_none_or(|lowest| bytes < lowest.bytes) {
                    lowest = Some(MemoryLimit { bytes, file });
                }
            }
        }
    }
    lowest
}

fn read_number(file: &Path) -> Option<u64> {
    fs::read_to_string(file).ok()?.trim().parse().ok()
}

/// Returns the bytes of process memory that the kernel cannot reclaim without swapping, or 0 if
/// `/proc` is unreadable.
pub fn used() -> u64 {
    heap::resident_bytes().unwrap_or(0)
}

/// Detects when many clients have disconnected, so that their memory can be released.
#[derive(Debug, Default)]
pub struct ConnectionPeak {
    /// The highest connection count since memory was last released.
    peak: usize,
    /// The monotonic time of the next release, and whether it is the final one.
    due: Option<(i64, bool)>,
}

impl ConnectionPeak {
    /// Below this peak, there is too little memory to be worth releasing.
    const CONNECTIONS_MIN: usize = 1000;
    /// The delay between the loss of half the connections and the first release.
    const FIRST_DELAY_MS: i64 = 2000;
    /// The further delay until the second release. By then, sessions with default timeouts have
    /// expired.
    const SECOND_DELAY_MS: i64 = 45_000;

    /// Records the connection count, and returns whether memory should be released now.
    #[inline]
    pub fn should_release_memory(&mut self, connections: usize, now_ms: i64) -> bool {
        self.peak = self.peak.max(connections);
        let is_halved =
            self.peak >= ConnectionPeak::CONNECTIONS_MIN && connections <= self.peak / 2;
        match self.due {
            None | Some((_, true)) if is_halved => {
                self.due = Some((now_ms + ConnectionPeak::FIRST_DELAY_MS, false));
                false
            }
            Some((due_ms, is_last)) if now_ms >= due_ms => {
                // Clients that reconnected after an election still need their memory.
                let has_left = is_last || is_halved;
                self.due = is_halved.then_some((now_ms + ConnectionPeak::SECOND_DELAY_MS, true));
                self.peak = connections;
                has_left
            }
            _ => false,
        }
    }
}

/// Periodically compares memory usage with the cgroup's limit.
#[derive(Debug, Default)]
pub struct MemoryMonitor {
    limit: Option<MemoryLimit>,
    /// The tree's share of the memory limit, or 0 if the tree is unlimited.
    pub tree_percent: u64,
    /// The earliest monotonic time at which the tree size warning may be repeated.
    next_tree_warning_ms: i64,
    /// The percentage of the limit in use, if memory is running low.
    high_usage_percent: Option<u64>,
    /// The monotonic time of the next check.
    next_check_ms: i64,
    /// The earliest monotonic time of the next compaction step.
    next_compaction_ms: i64,
    /// Whether the last compaction step may have left work.
    is_compacting: bool,
    /// The tree's weight when a compaction step was last due.
    tree_weight: u64,
    pub peak: ConnectionPeak,
    pub burst: WriteBurst,
}

const CHECK_INTERVAL_MS: i64 = 10_000;
/// The work of a compaction step, and the pause between steps. A step takes about half a
/// millisecond.
const COMPACTION_STEP_BYTES: usize = 1 << 20;
const COMPACTION_INTERVAL_MS: i64 = 10;
/// Compaction pauses after the tree has shrunk by this much, because it would move znodes that are
/// about to be deleted too.
const DELETED_BYTES_MIN: u64 = 4 << 10;
const DELETION_PAUSE_MS: i64 = 200;
/// The minimum interval between warnings that the tree is close to its limit.
const TREE_WARNING_INTERVAL_MS: i64 = 600_000;

impl MemoryMonitor {
    /// Reads the memory limit, and lowers the limits in the core's configuration to fit within it.
    pub fn new(tree_percent: u64, core: &mut Config) -> MemoryMonitor {
        let mut monitor = MemoryMonitor { tree_percent, ..MemoryMonitor::default() };
        monitor.refresh_limit();
        let queue = monitor.queue_bytes();
        core.tree_bytes_max = monitor.tree_bytes();
        core.pending_bytes_max = queue;
        for bytes in [&mut core.cache_bytes_max, &mut core.cache_few_bytes_max] {
            *bytes = queue.saturating_mul(2).min(*bytes);
        }
        core.cache_pinned_bytes_max = queue.saturating_mul(4).min(core.cache_pinned_bytes_max);
        monitor
    }

    /// Returns the maximum memory that the tree may use.
    pub fn tree_bytes(&self) -> u64 {
        match &self.limit {
            Some(MemoryLimit { bytes, .. }) if self.tree_percent > 0 => {
                (bytes - BASE_BYTES.min(bytes / 2)) / 100 * self.tree_percent
            }
            _ => u64::MAX,
        }
    }

    /// Returns the size limit for each queue of transactions that are waiting to be committed,
    /// logged or sent to the leader.
    pub fn queue_bytes(&self) -> usize {
        self.limit.as_ref().map_or(usize::MAX, |limit| (limit.bytes / 64) as usize)
    }

    /// Returns the bounds for client sockets, or `None` without a memory limit.
    pub fn socket_bounds(&self) -> Option<SocketMemoryLimits> {
        self.limit.as_ref().map(socket_bounds_for)
    }

    /// Logs a rate-limited error if the tree is close to its limit.
    #[inline]
    pub fn check_tree_size(&mut self, core: &Replica, now_ms: i64) {
        if now_ms >= self.next_tree_warning_ms && is_near_limit(core) {
            self.next_tree_warning_ms = now_ms + TREE_WARNING_INTERVAL_MS;
            log::error!(
                "memory: tree_near_limit bytes={} bytes_max={} (writes that grow the tree beyond \
                 the limit are refused; delete znodes, or raise the memory limit)",
                core.tree().weight(),
                core.config().tree_bytes_max
            );
        }
    }

    /// Returns some of the memory of deleted znodes to the kernel, if a step is due.
    #[inline]
    pub fn compact(&mut self, core: &mut Replica, now_ms: i64) {
        if now_ms < self.next_compaction_ms {
            return;
        }
        let weight = core.tree().weight();
        let previous_weight = std::mem::replace(&mut self.tree_weight, weight);
        if weight + DELETED_BYTES_MIN < previous_weight {
            self.next_compaction_ms = now_ms + DELETION_PAUSE_MS;
            self.is_compacting = true;
        } else {
            self.next_compaction_ms = now_ms + COMPACTION_INTERVAL_MS;
            self.is_compacting = heap::with_release(|| core.compact(COMPACTION_STEP_BYTES));
        }
    }

    /// Returns when compaction continues, if it is unfinished.
    pub fn deadline_ms(&self) -> i64 {
        if self.is_compacting { self.next_compaction_ms } else { i64::MAX }
    }

    /// Returns whether it is time to read the memory limit again.
    pub fn is_due(&self, now_ms: i64) -> bool {
        now_ms >= self.next_check_ms
    }

    /// Rereads the memory limit, logs any change, and returns the resulting client buffer limits.
    pub fn refresh_limit(&mut self) -> ClientBufferLimits {
        // Keep the previous limit if its file is unreadable, for example because the server has run
        // out of file descriptors.
        let limit =
            limit().or_else(|| self.limit.clone().filter(|old| fs::read(&old.file).is_err()));
        let bounds = ClientBufferLimits::of(limit.as_ref());
        if limit != self.limit
            && let Some(MemoryLimit { bytes, file }) = &limit
        {
            log::info!(
                "{MEMORY_LIMITED} bytes={bytes} file={} output_bytes={} input_bytes={}",
                file.display(),
                bounds.output_bytes,
                bounds.input_bytes
            );
        }
        heap::set_limit(limit.as_ref().map(|limit| limit.bytes));
        self.limit = limit;
        bounds
    }

    /// Checks memory usage if a check is due, and logs an error when it crosses the threshold.
    pub fn check_usage(&mut self, now_ms: i64) {
        if now_ms < self.next_check_ms {
            return;
        }
        self.next_check_ms = now_ms + CHECK_INTERVAL_MS;
        let Some(limit) = &self.limit else {
            self.high_usage_percent = None;
            return;
        };

        let used = used();
        let is_high = used >= limit.bytes / 10 * WARNING_TENTHS;
        if is_high && self.high_usage_percent.is_none() {
            let bytes = limit.bytes;
            let file = limit.file.display();
            log::error!("{MEMORY_SCARCE} used_bytes={used} limit_bytes={bytes} file={file}");
        }
        self.high_usage_percent = is_high.then(|| used.saturating_mul(100) / limit.bytes.max(1));
    }

    /// Returns the percentage of the limit in use, if memory was running low at the last check.
    pub fn high_usage_percent(&self) -> Option<u64> {
        self.high_usage_percent
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{lock_compaction, logged, state_with};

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
            let mut peak = ConnectionPeak::default();
            (0..200)
                .filter(|second| peak.should_release_memory(connections(*second), second * 1000))
                .collect::<Vec<_>>()
        };
        assert_eq!(seconds(|second| if second < 10 { 5000 } else { 3 }), [12, 57]);
        assert_eq!(seconds(|second| if second < 10 { 900 } else { 3 }), [0; 0], "too few");
        assert_eq!(
            seconds(|second| if second == 10 { 0 } else { 5000 }),
            [0; 0],
            "the clients reconnected"
        );
    }

    #[test]
    fn queues_are_a_share_of_the_limit() {
        let of = |bytes| ClientBufferLimits::of(Some(&MemoryLimit { bytes, file: PathBuf::new() }));
        let all =
            ClientBufferLimits { output_bytes: OUTPUT_TOTAL_BYTES, input_bytes: INPUT_TOTAL_BYTES };
        assert_eq!(ClientBufferLimits::of(None), all);
        assert_eq!(of(64 << 30), all);
        let small = of(1 << 30);
        assert_eq!((small.output_bytes, small.input_bytes), (256 << 20, 64 << 20));
        assert_eq!(of(1 << 20).output_bytes, QUEUE_BYTES_MIN);
    }

    #[test]
    fn the_tree_has_a_share_of_what_the_server_leaves() {
        let mib = |bytes, tree_percent| {
            let limit = Some(MemoryLimit { bytes, file: PathBuf::new() });
            MemoryMonitor { limit, tree_percent, ..MemoryMonitor::default() }.tree_bytes() >> 20
        };
        assert_eq!([32 << 20, 128 << 20, 1 << 30].map(|bytes| mib(bytes, 40)), [6, 38, 396]);
        assert_eq!(mib(1 << 30, 0), u64::MAX >> 20);
    }

    #[test]
    fn a_process_uses_memory() {
        assert!(used() > 0);
        let limit = |bytes| Some(MemoryLimit { bytes, file: PathBuf::new() });
        let mut monitor = MemoryMonitor { limit: limit(1), ..MemoryMonitor::default() };
        monitor.check_usage(0);
        assert!(monitor.high_usage_percent().is_some_and(|percent| percent > 100));
        monitor.limit = limit(u64::MAX);
        monitor.check_usage(CHECK_INTERVAL_MS - 1);
        assert!(monitor.high_usage_percent().is_some(), "the next check is not due yet");
        monitor.check_usage(CHECK_INTERVAL_MS);
        assert_eq!(monitor.high_usage_percent(), None);
    }

    #[test]
    fn a_server_without_a_limit_looks_for_one_periodically() {
        let mut monitor = MemoryMonitor::default();
        monitor.check_usage(0);
        assert!(!monitor.is_due(CHECK_INTERVAL_MS - 1));
        assert!(monitor.is_due(CHECK_INTERVAL_MS));
    }

    /// Returns a replica with `count` top-level znodes.
    fn replica(count: usize, tree_bytes_max: u64) -> Replica {
        let paths = Vec::from_iter((0..count).map(|number| format!("/{number}")));
        let config = Config { tree_bytes_max, ..Config::default() };
        let state = state_with(&config, &Vec::from_iter(paths.iter().map(String::as_str)));
        Replica::new(config, state, zk_core::Now::default())
    }

    #[test]
    fn a_tree_at_nine_tenths_of_its_budget_is_reported_once_per_interval() {
        let weight = replica(100, u64::MAX).tree().weight();
        for (budget, is_near) in [(weight / 9 * 10, true), (weight / 9 * 10 + 10, false)] {
            let core = replica(100, budget);
            let cause = tree_warning(&core).map(|warning| warning.cause);
            assert_eq!(cause.is_some_and(|cause| cause.contains("uses 90 %")), is_near);
            let mut monitor = MemoryMonitor::default();
            let counts = [0, TREE_WARNING_INTERVAL_MS - 1, TREE_WARNING_INTERVAL_MS]
                .map(|now_ms| logged(|| monitor.check_tree_size(&core, now_ms)).len());
            assert_eq!(counts, [is_near, false, is_near].map(usize::from));
        }
    }

    #[test]
    fn scarce_memory_is_logged_when_it_begins_and_forgotten_with_the_limit() {
        let mut monitor = MemoryMonitor::default();
        for (check, bytes, count) in
            [(0, Some(1), 1), (1, Some(1), 0), (2, None, 0), (3, Some(1), 1)]
        {
            monitor.limit = bytes.map(|bytes| MemoryLimit { bytes, file: PathBuf::new() });
            assert_eq!(logged(|| monitor.check_usage(check * CHECK_INTERVAL_MS)).len(), count);
            assert_eq!(monitor.high_usage_percent().is_some(), bytes.is_some());
        }
    }

    #[test]
    fn compaction_waits_until_a_mass_deletion_has_paused() {
        let _compaction = lock_compaction();
        let mut monitor = MemoryMonitor::default();
        monitor.compact(&mut replica(300, u64::MAX), 0);
        assert_eq!(monitor.deadline_ms(), i64::MAX, "an idle server must not wake up");

        let mut shrunk = replica(1, u64::MAX);
        monitor.compact(&mut shrunk, COMPACTION_INTERVAL_MS - 1);
        assert_eq!(monitor.deadline_ms(), i64::MAX, "no step is due");
        monitor.compact(&mut shrunk, COMPACTION_INTERVAL_MS);
        let resumes_ms = COMPACTION_INTERVAL_MS + DELETION_PAUSE_MS;
        assert_eq!(monitor.deadline_ms(), resumes_ms);
        monitor.compact(&mut shrunk, resumes_ms);
        assert_eq!(monitor.deadline_ms(), i64::MAX);
    }
}
