//! Counts requests by operation, and samples them for the hottest paths and clients and for namespaces.
//!
//! Up to 2,000 operations a second each request is a sample. A busier server takes about 500 samples a
//! second at random distances, and each counts for the mean distance.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use zk_core::hash::{Rng, hash};
use zk_core::histogram::Histogram;
use zk_core::measures::{MULTI_PATHS_MAX, Written, by_namespace, shortened};
use zk_core::replica::is_write;
use zk_core::tree::DataTree;
use zk_wire::header::RequestHeader;
use zk_wire::multi::{SubRequest, SubRequests};
use zk_wire::{Op, Reader, path};

use super::hot::Hot;

/// Up to this many operations a second, all are samples.
const EXACT_OPS_MAX: u64 = 2000;
/// Sampled operations in a second of a busier server, about. One costs as much as several reads.
const BUSY_SAMPLES: u64 = 500;
/// In a second that has had `EXACT_MAX` samples, the distance doubles after this many further ones.
const SAMPLES_PER_DOUBLING: u64 = 100;
/// The length of a period of the hot tables, in ms.
const PERIOD_MS: i64 = 10_000;
/// Subtrees are counted down to this depth.
const SUBTREE_DEPTH_MAX: usize = 3;
/// What Apache's server adds to the bytes of a read for its stat.
const STAT_BYTES: usize = 68;

/// A client: its session and its address.
pub type Client = (i64, Option<SocketAddr>);

/// The requests of this server's clients.
#[derive(Debug)]
pub struct Traffic {
    /// By the lowest byte of the operation's number.
    ops: [u64; 256],
    /// Requests until the next sample.
    countdown: i64,
    /// The mean distance of samples.
    sample_interval: u64,
    /// The number of operations sampled in the current second.
    sampled_ops: u64,
    /// The total number of operations in the current second, as estimated from the samples.
    estimated_ops: u64,
    /// The time at which the current second ends, or 0 before the first turn.
    second_end_ms: i64,
    previous_period_start_ms: i64,
    period_start_ms: i64,
    rng: Rng,
    /// The hottest paths.
    pub paths: Hot<String>,
    /// The hottest clients.
    pub clients: Hot<Client>,
    /// The hottest subtrees; a request counts for the ancestors of its znode.
    pub subtrees: Hot<String>,
    /// The hottest hosts of clients.
    pub hosts: Hot<Option<IpAddr>>,
    /// Bytes of each read, by namespace.
    pub read_bytes: BTreeMap<String, Histogram>,
    /// Bytes of each write that has succeeded, by namespace.
    pub write_bytes: BTreeMap<String, Histogram>,
}

impl Default for Traffic {
    fn default() -> Traffic {
        Traffic {
            ops: [0; 256],
            countdown: 1,
            sample_interval: 1,
            sampled_ops: 0,
            estimated_ops: 0,
            second_end_ms: 0,
            previous_period_start_ms: 0,
            period_start_ms: 0,
            rng: Rng::new(1),
            paths: Hot::default(),
            clients: Hot::default(),
            subtrees: Hot::default(),
            hosts: Hot::default(),
            read_bytes: BTreeMap::new(),
            write_bytes: BTreeMap::new(),
        }
    }
}

impl Traffic {
    /// Counts a request. Returns true if it is due as a sample, or may have walked the whole tree.
    #[inline]
    pub fn count(&mut self, frame: &[u8]) -> bool {
        let op = frame.get(7).copied().unwrap_or(0);
        let count = &mut self.ops[usize::from(op)];
        *count = count.wrapping_add(1);
        self.countdown = self.countdown.wrapping_sub(1);
        self.countdown <= 0 || op == Op::GET_ALL_CHILDREN_NUMBER.0 as u8
    }

    /// The requests of an operation.
    pub fn of(&self, op: Op) -> u64 {
        self.ops[usize::from(op.0 as u8)]
    }

    /// The time that the hot tables cover, in ms.
    pub fn window_ms(&self, now_ms: i64) -> i64 {
        (now_ms - self.previous_period_start_ms).max(1000)
    }

    /// Takes the request that was counted last as a sample, if one is due.
    pub fn sample(&mut self, frame: &[u8], client: Client, tree: &DataTree) {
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

    /// Returns the number of its operations that were counted.
    fn add_request(&mut self, frame: &[u8], client: Client, weight: u64, tree: &DataTree) -> u64 {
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
            if let Some(path) = path.filter(|path| path::check(shortened(path)).is_ok()) {
                self.add_path(path, is_write(op), weight, tree);
            }
        };
        if !matches!(op, Op::MULTI | Op::MULTI_READ) {
            add(path_of(op, &mut body));
            return 1;
        }

        let mut requests = SubRequests::new(body);
        let mut count = 0;
        for request in std::iter::from_fn(|| requests.read_next().ok()?).take(MULTI_PATHS_MAX) {
            if !matches!(request, SubRequest::Check(_)) {
                add(request.path());
                count += 1;
            }
        }
        count
    }

    fn add_path(&mut self, path: &str, is_write: bool, weight: u64, tree: &DataTree) {
        let short_path = shortened(path);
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

    /// Takes the core's samples of writes, and sets the distance of the next ones. A request does
    /// not show whether it will succeed, and one that fails must not use up a namespace.
    #[inline]
    pub fn take_written(&mut self, written: &mut Written) {
        written.set_distance(self.sample_interval);
        while let Some((path, bytes, weight)) = written.samples.pop() {
            if let Some(sizes) = by_namespace(&mut self.write_bytes, &path) {
                sizes.add_times(bytes as i64, weight);
            }
        }
    }

    /// Adapts the distance of samples once a second, and rotates the hot tables.
    #[inline]
    pub fn pass_time(&mut self, now_ms: i64) {
        if now_ms >= self.second_end_ms {
            self.begin_second(now_ms);
        }
    }

    fn begin_second(&mut self, now_ms: i64) {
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

        if now_ms >= self.period_start_ms + PERIOD_MS {
            self.previous_period_start_ms = self.period_start_ms;
            self.period_start_ms = now_ms;
            self.paths.rotate();
            self.clients.rotate();
            self.subtrees.rotate();
            self.hosts.rotate();
        }
    }

    /// A fixed distance could always meet the same request of a client's cycle.
    fn schedule_sample(&mut self) {
        self.countdown = 1 + self.rng.below(2 * self.sample_interval - 1) as i64;
    }
}

/// The path that the record of such a request begins with.
pub fn path_of<'a>(op: Op, body: &mut Reader<'a>) -> Option<&'a str> {
    // create through sync, getChildren2, create2, checkWatches through createTTL.
    let has_path = matches!(op.0, 1..=9 | 12 | 15 | 17..=21)
        || matches!(op, Op::GET_ALL_CHILDREN_NUMBER | Op::ADD_WATCH | Op::RESTORE_ZNODE);
    let bytes = body.buffer("path").ok()??;
    if has_path { std::str::from_utf8(bytes).ok() } else { None }
}

#[cfg(test)]
mod tests {
    use super::super::hot::hottest;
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
        let mut traffic = Traffic::default();
        let mut samples = 0;
        for number in 0..2_000_000 {
            traffic.pass_time(1 + number as i64 / 400);
            let frame = &frames[number % 4];
            if traffic.count(frame) {
                traffic.sample(frame, (7, None), &tree);
                samples += 1;
            }
        }
        assert_eq!(traffic.of(Op::GET_DATA), 2_000_000);
        assert!(samples < 5_500, "{samples} samples in five seconds");
        let hot = hottest(traffic.paths.copy(), 9);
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
        let mut traffic = Traffic::default();
        let mut before = 0;
        let mut second = 0;
        let mut written = Written::default();
        let counted = [2000, 100_000, 100_000, 1000, 2000].map(|requests| {
            second += 1;
            traffic.pass_time(second * 1000);
            traffic.take_written(&mut written);
            for _ in 0..requests {
                if traffic.count(&frame) {
                    traffic.sample(&frame, (7, None), &tree);
                }
                if written.is_due() {
                    written.add("/a", 0);
                }
                traffic.take_written(&mut written);
            }
            let count = traffic.write_bytes["a"].distribution().count;
            count - std::mem::replace(&mut before, count)
        });
        assert_eq!((counted[0], counted[4]), (2000, 2000));
        assert!(counted[1..3].iter().all(|count| count.abs_diff(100_000) < 10_000), "{counted:?}");
    }
}
