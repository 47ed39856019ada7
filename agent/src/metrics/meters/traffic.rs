//! Counts requests by operation, and samples them for per-path, per-client and namespace
//! statistics.
//!
//! At up to 2,000 operations per second, every request is sampled. A busier server takes about 500
//! samples per second at random intervals, and weights each sample by the mean interval.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use zk_core::hash::{SeededRng, hash};
use zk_core::histogram::Histogram;
use zk_core::metrics::{MULTI_PATHS_MAX, WriteSampler, by_namespace, truncate_path};
use zk_core::replica::is_write;
use zk_core::tree::DataTree;
use zk_wire::header::RequestHeader;
use zk_wire::keeper::{self, KeeperWrite};
use zk_wire::multi::{SubRequest, SubRequests};
use zk_wire::{Op, Reader, path};

use super::hot_keys::HotKeys;

/// The highest number of operations per second at which every operation is sampled.
const EXACT_OPS_MAX: u64 = 2000;
/// The target number of samples per second on a busy server. A sample costs as much as several
/// reads.
const BUSY_SAMPLES: u64 = 500;
/// Once there have been `EXACT_OPS_MAX` samples within a second, the sampling interval doubles each
/// time this many more are taken.
const SAMPLES_PER_DOUBLING: u64 = 100;
/// How often the tables of the busiest paths and clients are rotated.
const PERIOD_MS: i64 = 10_000;
/// The maximum depth of the subtrees that are tracked.
const SUBTREE_DEPTH_MAX: usize = 3;
/// The size of a stat, which ZooKeeper includes in the size of each read.
const STAT_BYTES: usize = 68;

/// A client's session ID and address.
pub type ClientKey = (i64, Option<SocketAddr>);

/// Statistics for the requests from this server's clients.
#[derive(Debug)]
pub struct TrafficMeter {
    /// The request counts, indexed by the low byte of the opcode.
    ops: [u64; 256],
    /// The number of requests until the next sample.
    countdown: i64,
    /// The mean number of requests from one sample to the next.
    sample_interval: u64,
    /// The number of operations sampled in the current second.
    sampled_ops: u64,
    /// The total number of operations in the current second, as estimated from the samples.
    estimated_ops: u64,
    /// The time at which the current second ends, or 0 before the first turn.
    second_end_ms: i64,
    previous_period_start_ms: i64,
    period_start_ms: i64,
    rng: SeededRng,
    pub paths: HotKeys<String>,
    pub clients: HotKeys<ClientKey>,
    /// The busiest subtrees. A request counts toward the ancestors of its znode.
    pub subtrees: HotKeys<String>,
    /// The busiest client hosts.
    pub hosts: HotKeys<Option<IpAddr>>,
    /// The sizes of reads, by namespace.
    pub read_bytes: BTreeMap<String, Histogram>,
    /// The sizes of successful writes, by namespace.
    pub write_bytes: BTreeMap<String, Histogram>,
}

impl Default for TrafficMeter {
    fn default() -> TrafficMeter {
        TrafficMeter {
            ops: [0; 256],
            countdown: 1,
            sample_interval: 1,
            sampled_ops: 0,
            estimated_ops: 0,
            second_end_ms: 0,
            previous_period_start_ms: 0,
            period_start_ms: 0,
            rng: SeededRng::new(1),
            paths: HotKeys::default(),
            clients: HotKeys::default(),
            subtrees: HotKeys::default(),
            hosts: HotKeys::default(),
            read_bytes: BTreeMap::new(),
            write_bytes: BTreeMap::new(),
        }
    }
}

impl TrafficMeter {
    /// Counts a request. Returns true if it should be sampled or may have traversed the entire
    /// tree.
    #[inline]
    pub fn count(&mut self, frame: &[u8]) -> bool {
        let op = frame.get(7).copied().unwrap_or(0);
        let count = &mut self.ops[usize::from(op)];
        *count = count.wrapping_add(1);
        self.countdown = self.countdown.wrapping_sub(1);
        self.countdown <= 0 || op == Op::GET_ALL_CHILDREN_NUMBER.0 as u8
    }

    /// Returns the number of requests received for `op`.
    pub fn request_count(&self, op: Op) -> u64 {
        self.ops[usize::from(op.0 as u8)]
    }

    /// Returns the length of time covered by the tables of the busiest paths and clients.
    pub fn window_ms(&self, now_ms: i64) -> i64 {
        (now_ms - self.previous_period_start_ms).max(1000)
    }

    /// Samples the most recently counted request, if a sample is due.
    pub fn sample(&mut self, frame: &[u8], client: ClientKey, tree: &DataTree) {
        if self.countdown > 0 {
            return;
        }

        let weight = self.sample_interval;
        let paths = self.add_request(frame, client, weight, tree).max(1);
        self.sampled_ops += paths;
        self.estimated_ops += weight * paths;
        if self.sampled_ops > EXACT_OPS_MAX {
            self.sampled_ops = EXACT_OPS_MAX - SAMPLES_PER_DOUBLING;
            self.sample_interval = weight * 2;
        }
        self.schedule_sample();
    }

    /// Adds a sampled request to the tables, and returns how many of its operations were counted.
    fn add_request(
        &mut self,
        frame: &[u8],
        client: ClientKey,
        weight: u64,
        tree: &DataTree,
    ) -> u64 {
        let mut body = Reader::new(frame);
        let Ok(RequestHeader { op, .. }) = RequestHeader::decode(&mut body) else { return 0 };
        if op == Op::PING || client.0 == 0 {
            return 0;
        }

        self.clients.add(client.0 as u64, is_write(op), weight, |key| *key = client);
        let host = client.1.map(|address| address.ip().to_canonical());
        let host_hash = match host {
            Some(IpAddr::V4(ip)) => ip.to_bits().into(),
            Some(IpAddr::V6(ip)) => hash(0, &ip.octets()),
            None => 0,
        };
        self.hosts.add(host_hash, is_write(op), weight, |key| *key = host);

        let mut add = |path: Option<&str>| {
            if let Some(path) = path.filter(|path| path::check(truncate_path(path)).is_ok()) {
                self.add_path(path, is_write(op), weight, tree);
            }
        };
        if !matches!(op, Op::MULTI | Op::MULTI_READ) {
            add(read_request_path(op, &mut body));
            return 1;
        }

        let mut requests = SubRequests::new(body).with_keeper(true);
        let mut count = 0;
        for request in std::iter::from_fn(|| requests.read_next().ok()?).take(MULTI_PATHS_MAX) {
            let is_check = match &request {
                SubRequest::KeeperWrite(write) => {
                    !matches!(write, KeeperWrite::CreateIfNotExists(_))
                }
                other => matches!(other, SubRequest::Check(_)),
            };
            if !is_check {
                add(request.path());
                count += 1;
            }
        }
        count
    }

    fn add_path(&mut self, path: &str, is_write: bool, weight: u64, tree: &DataTree) {
        let short_path = truncate_path(path);
        let store = |key: &mut String| short_path.clone_into(key);
        self.paths.add(hash(0, short_path.as_bytes()), is_write, weight, store);
        let slashes = short_path.bytes().enumerate().skip(1).filter(|(_, byte)| *byte == b'/');
        for subtree in slashes.take(SUBTREE_DEPTH_MAX).map(|(index, _)| &short_path[..index]) {
            self.subtrees
                .add(hash(0, subtree.as_bytes()), is_write, weight, |key| subtree.clone_into(key));
        }

        if !is_write
            && let Some(number) = tree.find(path)
            && let Some(sizes) = by_namespace(&mut self.read_bytes, path)
        {
            let bytes = path.len() + tree.node(number).data_bytes() + STAT_BYTES;
            sizes.add_times(bytes as i64, weight);
        }
    }

    /// Drains the core's write samples and updates its sampling interval.
    ///
    /// The core samples writes because only it knows whether they succeed. A failed write must not
    /// take up one of the limited namespace entries.
    #[inline]
    pub fn drain_write_samples(&mut self, written: &mut WriteSampler) {
        written.set_interval(self.sample_interval);
        while let Some((path, bytes, weight)) = written.samples.pop() {
            if let Some(sizes) = by_namespace(&mut self.write_bytes, &path) {
                sizes.add_times(bytes as i64, weight);
            }
        }
    }

    /// Adjusts the sampling interval once per second, and rotates the tables once per period.
    /// Returns whether a new period has begun.
    #[inline]
    pub fn advance_time(&mut self, now_ms: i64) -> bool {
        now_ms >= self.second_end_ms && self.begin_second(now_ms)
    }

    fn begin_second(&mut self, now_ms: i64) -> bool {
        if self.second_end_ms == 0 {
            self.previous_period_start_ms = now_ms;
            self.period_start_ms = now_ms;
        }

        let operations = self.estimated_ops;
        self.sample_interval =
            if operations <= EXACT_OPS_MAX { 1 } else { operations / BUSY_SAMPLES };
        self.sampled_ops = 0;
        self.estimated_ops = 0;
        self.second_end_ms = now_ms + 1000;
        self.schedule_sample();

        let is_new_period = now_ms >= self.period_start_ms + PERIOD_MS;
        if is_new_period {
            self.previous_period_start_ms = self.period_start_ms;
            self.period_start_ms = now_ms;
            self.paths.rotate();
            self.clients.rotate();
            self.subtrees.rotate();
            self.hosts.rotate();
        }
        is_new_period
    }

    /// Chooses the next sample at random. A fixed interval could keep hitting the same request in a
    /// client's repeating pattern.
    fn schedule_sample(&mut self) {
        self.countdown = 1 + self.rng.below(2 * self.sample_interval - 1) as i64;
    }
}

/// Reads the path at the start of a request body. Returns `None` if the operation has no path.
pub fn read_request_path<'a>(op: Op, body: &mut Reader<'a>) -> Option<&'a str> {
    // These opcodes are `create` to `sync`, `getChildren2`, `create2`, and `checkWatches` to
    // `createTTL`.
    let has_path = matches!(op.0, 1..=9 | 12 | 15 | 17..=21)
        || matches!(op, Op::GET_ALL_CHILDREN_NUMBER | Op::ADD_WATCH | Op::RESTORE_ZNODE)
        || keeper::is_list(op);
    let bytes = body.buffer("path").ok()??;
    if has_path { std::str::from_utf8(bytes).ok() } else { None }
}

#[cfg(test)]
mod tests {
    use super::super::hot_keys::hottest;
    use super::*;

    #[test]
    fn samples_stay_few_and_estimate_a_cycle_of_requests() {
        let tree = DataTree::fresh(1, false);
        let frames = ["/a", "/a", "/a", "/b"].map(|path| {
            let mut frame = Vec::new();
            RequestHeader { xid: 1, op: Op::GET_DATA }.encode(&mut frame);
            zk_wire::request::encode_path_watch(&mut frame, path, false);
            frame
        });
        let mut traffic = TrafficMeter::default();
        let mut samples = 0;
        for number in 0..2_000_000 {
            traffic.advance_time(1 + number as i64 / 400);
            let frame = &frames[number % 4];
            if traffic.count(frame) {
                traffic.sample(frame, (7, None), &tree);
                samples += 1;
            }
        }
        assert_eq!(traffic.request_count(Op::GET_DATA), 2_000_000);
        assert!(samples < 5_500, "{samples} samples in five seconds");
        let hot = hottest(traffic.paths.entries(), 9);
        let shares: Vec<_> =
            hot.iter().map(|hit| (&*hit.key, (hit.reads + 50_000) / 100_000)).collect();
        assert_eq!(shares, [("/a", 15), ("/b", 5)]);
    }

    #[test]
    fn counts_are_exact_again_after_a_busy_time() {
        let tree = DataTree::fresh(1, false);
        let mut frame = Vec::new();
        RequestHeader { xid: 1, op: Op::SET_DATA }.encode(&mut frame);
        zk_wire::request::encode_set_data(&mut frame, "/a", None, -1);
        let mut traffic = TrafficMeter::default();
        let mut before = 0;
        let mut second = 0;
        let mut written = WriteSampler::default();
        let counted = [2000, 100_000, 100_000, 1000, 2000].map(|requests| {
            second += 1;
            traffic.advance_time(second * 1000);
            traffic.drain_write_samples(&mut written);
            for _ in 0..requests {
                if traffic.count(&frame) {
                    traffic.sample(&frame, (7, None), &tree);
                }
                if written.is_due() {
                    written.add("/a", 0);
                }
                traffic.drain_write_samples(&mut written);
            }
            let count = traffic.write_bytes["a"].distribution().count;
            count - std::mem::replace(&mut before, count)
        });
        assert_eq!((counted[0], counted[4]), (2000, 2000));
        assert!(counted[1..3].iter().all(|count| count.abs_diff(100_000) < 10_000), "{counted:?}");
    }
}
