//! What the core counts for metrics. No decision depends on it.

use std::collections::BTreeMap;

use zk_wire::{Op, Zxid};

use crate::hash::Rng;
use crate::histogram::Histogram;
use crate::ids::ConnId;
use crate::members::Sid;

/// Namespaces that are counted by name. Clients choose the names; all further ones are "other".
pub const NAMESPACES_MAX: usize = 100;
/// Operations of a sampled multi that are counted.
pub const MULTI_PATHS_MAX: usize = 16;
/// Learners whose acknowledgements and queues are measured; one more empties the table.
const LEARNERS_MAX: usize = 64;
/// Bytes of a path that are kept for operators.
const PATH_BYTES_MAX: usize = 512;

/// Counters since the start.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counts {
    /// Writes of this server's clients.
    pub writes: u64,
    /// Connect requests.
    pub connects: u64,
    /// Those that return to a session.
    pub resumes: u64,
    /// Those that came while the server did not serve.
    pub connects_unserved: u64,
    /// Sessions that learners have asked this leader about.
    pub revalidations: u64,
    /// Learners that were brought up by txns.
    pub diffs: u64,
    /// Learners that were sent the database.
    pub databases: u64,
    /// Txns after which the tree was not the leader's.
    pub mismatches: u64,
    /// Auth packets of the scheme `ensemble` with the right name.
    pub ensemble_right: u64,
    /// Those with a wrong one.
    pub ensemble_wrong: u64,
    /// Requests that have waited in the throttle.
    pub throttled: u64,
    /// Those that were refused because they had waited too long.
    pub throttled_refused: u64,
    /// Those that were dropped because they had waited longer than their session's timeout.
    pub throttled_dropped: u64,
    /// Held connections that were served again.
    pub held_released: u64,
    /// Those that were closed.
    pub held_closed: u64,
    /// Writes of held connections that went to the next leader.
    pub writes_sent_again: u64,
    /// Bytes of watch events.
    pub watch_bytes: u64,
    /// TTL znodes that were created.
    pub ttl_created: u64,
    /// TTL znodes that this server has deleted because they had expired.
    pub ttl_deleted: u64,
}

/// The last, the smallest and the largest of some sizes in bytes; -1 before the first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sizes {
    /// The newest size.
    pub last: i64,
    /// The smallest size.
    pub min: i64,
    /// The largest size.
    pub max: i64,
}

impl Default for Sizes {
    fn default() -> Sizes {
        Sizes { last: -1, min: -1, max: -1 }
    }
}

impl Sizes {
    /// Counts a size.
    #[inline]
    pub fn add(&mut self, bytes: usize) {
        if self.last != bytes as i64 {
            self.last = bytes as i64;
            // As an unsigned number -1 is the largest.
            self.min = (self.min as u64).min(bytes as u64) as i64;
            self.max = self.max.max(self.last);
        }
    }
}

/// A write that was answered late.
#[derive(Clone, Copy, Debug)]
pub struct SlowWrite {
    /// Its client.
    pub conn: ConnId,
    /// Its operation.
    pub op: Op,
    /// Its txn.
    pub zxid: Zxid,
    /// When it arrived, on the monotonic clock.
    pub arrived_ms: i64,
}

/// The proposals, commits and pings for a learner that the network has not taken yet.
#[derive(Clone, Copy, Debug, Default)]
pub struct Queued {
    packets: u64,
    /// When the first of them was queued, on the monotonic clock.
    since_ms: i64,
}

impl Queued {
    /// Counts packets that are queued now.
    #[inline]
    pub fn add(&mut self, packets: u64, now_ms: i64) {
        if self.packets == 0 {
            self.since_ms = now_ms;
        }
        self.packets += packets;
    }
}

/// A learner's queue, measured each time that the network has emptied it.
#[derive(Debug, Default)]
pub struct Queue {
    /// The packets that it held.
    pub packets: Histogram,
    /// How long the first of them waited, in ms.
    pub wait_ms: Histogram,
}

/// Samples of the writes of this server's clients that have changed the tree.
#[derive(Debug)]
pub struct Written {
    /// The mean distance of samples, in txns; 0 takes none.
    interval: u64,
    /// Txns until the next sample.
    countdown: u64,
    rng: Rng,
    /// Each has a path, the bytes of path and data, and the writes that it stands for. Whoever sets
    /// a distance takes them after each turn.
    pub samples: Vec<(String, usize, u64)>,
}

impl Default for Written {
    fn default() -> Written {
        Written { interval: 0, countdown: 0, rng: Rng::new(1), samples: Vec::new() }
    }
}

impl Written {
    /// Sets the mean distance of samples, at least 1.
    #[inline]
    pub fn set_distance(&mut self, interval: u64) {
        if interval != self.interval {
            self.interval = interval;
            self.restart_countdown();
        }
    }

    /// Counts a txn, and returns whether it is a sample.
    #[inline]
    pub fn is_due(&mut self) -> bool {
        let is_due = self.countdown == 1;
        self.countdown = self.countdown.saturating_sub(1);
        if is_due {
            self.restart_countdown();
        }
        is_due
    }

    /// Keeps one change of a sample.
    pub fn add(&mut self, path: &str, data_bytes: usize) {
        self.samples.push((shortened(path).to_owned(), path.len() + data_bytes, self.interval));
    }

    /// A fixed distance could always meet the same write of a client's cycle.
    fn restart_countdown(&mut self) {
        self.countdown = 1 + self.rng.below(2 * self.interval - 1);
    }
}

/// Everything that the core counts.
#[derive(Debug, Default)]
pub struct Measures {
    /// Plain counters.
    pub counts: Counts,
    /// Sizes of replies, without their length.
    pub replies: Sizes,
    /// From the arrival of a write to its reply, in ms.
    pub write_ms: Histogram,
    /// From the time in a txn to its application here, in ms of the wall clocks.
    pub propagation_ms: Histogram,
    /// How long clients were held, in µs.
    pub hold_us: Histogram,
    /// From a proposal to its acknowledgement, by follower, in ms. One proposal at a time is timed.
    pub ack_ms: BTreeMap<Sid, Histogram>,
    /// On a leader: the queue of each learner.
    pub queues: BTreeMap<Sid, Queue>,
    /// Watchers of each event that had any: created, deleted, data changed, children changed.
    pub watchers: [Histogram; 4],
    /// Writes that a hard quota has refused, by namespace.
    pub quota_refusals: BTreeMap<String, u64>,
    /// For the bytes written by namespace.
    pub written: Written,
    /// The number of slow writes.
    pub slow_writes: u64,
    /// The slowest write since the shell has last taken it.
    pub slowest: Option<SlowWrite>,
    /// Its path; empty if its txn has none.
    pub slowest_path: String,
}

impl Measures {
    /// Times an acknowledgement.
    pub fn add_ack(&mut self, sid: Sid, took_ms: i64) {
        by_learner(&mut self.ack_ms, sid).add(took_ms);
    }

    /// The network has taken all that was queued for a learner.
    pub fn add_drained(&mut self, sid: Sid, queued: Queued, now_ms: i64) {
        if queued.packets > 0 {
            let queue = by_learner(&mut self.queues, sid);
            queue.packets.add(queued.packets as i64);
            queue.wait_ms.add(now_ms - queued.since_ms);
        }
    }

    /// Counts a slow write, and keeps it if it is the slowest.
    #[cold]
    pub fn add_slow(&mut self, write: SlowWrite, path: &str) {
        self.slow_writes += 1;
        if self.slowest.is_none_or(|slowest| write.arrived_ms < slowest.arrived_ms) {
            self.slowest = Some(write);
            shortened(path).clone_into(&mut self.slowest_path);
        }
    }
}

fn by_learner<T: Default>(map: &mut BTreeMap<Sid, T>, sid: Sid) -> &mut T {
    if map.len() >= LEARNERS_MAX && !map.contains_key(&sid) {
        map.clear();
    }
    map.entry(sid).or_default()
}

/// The beginning of a long path, or all of a usual one.
pub fn shortened(path: &str) -> &str {
    let end = (0..=path.len().min(PATH_BYTES_MAX)).rfind(|end| path.is_char_boundary(*end));
    &path[..end.unwrap_or(0)]
}

/// The entry of a path's namespace, which is its first component. The root has none.
pub fn by_namespace<'m, T: Default>(
    map: &'m mut BTreeMap<String, T>,
    path: &str,
) -> Option<&'m mut T> {
    let name = shortened(path).split('/').nth(1).filter(|name| !name.is_empty())?;
    let name = if map.len() < NAMESPACES_MAX || map.contains_key(name) { name } else { "other" };
    if !map.contains_key(name) {
        map.insert(name.to_owned(), T::default());
    }
    map.get_mut(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_measured_from_the_first_one_on() {
        let mut sizes = Sizes::default();
        assert_eq!((sizes.last, sizes.min, sizes.max), (-1, -1, -1));
        for bytes in [50, 20, 70, 30] {
            sizes.add(bytes);
        }
        assert_eq!((sizes.last, sizes.min, sizes.max), (30, 20, 70));
    }

    #[test]
    fn clients_cannot_make_more_namespaces_than_the_bound() {
        let mut map: BTreeMap<String, u64> = BTreeMap::new();
        assert!(by_namespace(&mut map, "/").is_none());
        for number in 0..300 {
            *by_namespace(&mut map, &format!("/n{}/x", number % 150)).unwrap() += 1;
        }
        assert_eq!((map.len(), map["n0"], map["other"]), (NAMESPACES_MAX + 1, 2, 100));
        assert_eq!(shortened(&format!("/{}", "é".repeat(400))).len(), 511);
    }
}
