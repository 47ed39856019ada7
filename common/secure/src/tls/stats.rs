//! Tracks the handshakes, reloads and certificate expiry times of a TLS endpoint.
//!
//! Updating a counter neither locks nor allocates. Only the list of peer certificates uses a mutex.

use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use rustls::ProtocolVersion;

use super::outcome::Outcome;

/// The sentinel for a timestamp that has not been set.
const UNKNOWN_TIME: i64 = i64::MAX;
/// The metric labels for TLS versions. `none` is for handshakes that ended before a version was
/// negotiated.
const VERSIONS: [&str; 3] = ["TLSv1.3", "TLSv1.2", "none"];
/// The upper bounds of the buckets in the handshake duration histogram.
const BOUNDS_MS: [u64; 12] = [1, 2, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 10_000];
/// The maximum number of peer certificates to track. When it is reached, the oldest is evicted.
const PEERS_MAX: usize = 256;

/// Cumulative statistics for one or more TLS endpoints. Timestamps are in seconds since the Unix
/// epoch.
#[derive(Debug, Default)]
pub struct TlsStats {
    handshakes: [[AtomicU64; VERSIONS.len()]; Outcome::ALL.len()],
    /// A histogram of the durations of successful handshakes. The last bucket is unbounded.
    durations: [AtomicU64; BOUNDS_MS.len() + 1],
    durations_us: AtomicU64,
    /// The expiry time of the current certificate, if it is known.
    pub expires_s: AtomicTimestamp,
    authorities_expire_s: [AtomicTimestamp; 2],
    /// The earliest `nextUpdate` time of the revocation lists, if any list has one.
    pub revoked_until_s: AtomicTimestamp,
    trust_checksum: AtomicU64,
    reloads_accepted: AtomicU64,
    reloads_refused: AtomicU64,
    files_refused: AtomicBool,
    peers: Mutex<Vec<(Vec<String>, i64)>>,
}

impl TlsStats {
    /// Returns the number of successful handshakes.
    pub fn succeeded(&self) -> u64 {
        self.handshakes(Outcome::Ok).map(|(_, count)| count).sum()
    }

    /// Returns the number of failed handshakes, regardless of which side rejected the other.
    pub fn failed(&self) -> u64 {
        let failures = Outcome::ALL.into_iter().filter(|(outcome, _)| *outcome != Outcome::Ok);
        failures.flat_map(|(outcome, _)| self.handshakes(outcome)).map(|(_, count)| count).sum()
    }

    /// Returns the number of handshakes with this outcome for each TLS version.
    pub fn handshakes(&self, outcome: Outcome) -> impl Iterator<Item = (&'static str, u64)> {
        let counts = self.handshakes[outcome as usize].iter().map(|count| count.load(Relaxed));
        VERSIONS.into_iter().zip(counts)
    }

    /// Counts a connection that the caller rejected because its first byte was not TLS.
    pub fn count_plain_text(&self) {
        self.count(Outcome::PlainText, None);
    }

    /// Returns the duration histogram of successful handshakes as `(buckets, count, sum)`. Each
    /// bucket has an upper bound and a cumulative count. Times are in seconds.
    pub fn durations(&self) -> (Vec<(f64, u64)>, u64, f64) {
        let mut buckets = Vec::new();
        let mut count = 0;
        for (index, bucket) in self.durations.iter().enumerate() {
            count += bucket.load(Relaxed);
            if let Some(bound_ms) = BOUNDS_MS.get(index) {
                buckets.push((*bound_ms as f64 / 1e3, count));
            }
        }
        (buckets, count, self.durations_us.load(Relaxed) as f64 / 1e6)
    }

    /// Returns the earliest expiry time among the key store's issuers, followed by the earliest in
    /// the trust store.
    pub fn authorities_expire_s(&self) -> [Option<i64>; 2] {
        self.authorities_expire_s.each_ref().map(AtomicTimestamp::get)
    }

    /// Records the earliest CA expiry times of a newly loaded key store and trust store.
    pub fn set_authorities_expire_s(&self, expire_s: [Option<i64>; 2]) {
        for (date, unix_s) in self.authorities_expire_s.iter().zip(expire_s) {
            date.set(unix_s);
        }
    }

    /// Returns a checksum of the trusted certificates, for comparing the trust stores of different
    /// servers.
    pub fn trust_checksum(&self) -> u64 {
        self.trust_checksum.load(Relaxed)
    }

    /// Records the checksum of a newly loaded trust store.
    pub fn set_trust_checksum(&self, checksum: u64) {
        self.trust_checksum.store(checksum, Relaxed);
    }

    /// Returns whether the last reload was refused, which means that older certificates are still
    /// in use.
    pub fn files_refused(&self) -> bool {
        self.files_refused.load(Relaxed)
    }

    /// Returns the numbers of accepted and refused reloads, in that order.
    pub fn reloads(&self) -> [u64; 2] {
        [self.reloads_accepted.load(Relaxed), self.reloads_refused.load(Relaxed)]
    }

    /// Counts a reload of the files, and records whether it was refused.
    pub fn count_reload(&self, is_accepted: bool) {
        let counter = if is_accepted { &self.reloads_accepted } else { &self.reloads_refused };
        counter.fetch_add(1, Relaxed);
        self.files_refused.store(!is_accepted, Relaxed);
    }

    /// Returns the hosts and expiry time of each certificate that another server has presented,
    /// from oldest to newest.
    pub fn peers(&self) -> Vec<(Vec<String>, i64)> {
        self.peers.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Records another server's certificate, replacing any entry for the same hosts.
    pub fn record_peer(&self, hosts: Vec<String>, expires_s: i64) {
        let mut peers = self.peers.lock().unwrap_or_else(PoisonError::into_inner);
        peers.retain(|(known, _)| *known != hosts);
        if peers.len() == PEERS_MAX {
            peers.remove(0);
        }
        peers.push((hosts, expires_s));
    }

    fn count(&self, outcome: Outcome, version: Option<ProtocolVersion>) {
        let version = match version {
            Some(ProtocolVersion::TLSv1_3) => 0,
            Some(ProtocolVersion::TLSv1_2) => 1,
            _ => 2,
        };
        self.handshakes[outcome as usize][version].fetch_add(1, Relaxed);
    }

    fn count_duration(&self, duration_us: u64) {
        let bucket = BOUNDS_MS.partition_point(|bound_ms| bound_ms * 1000 < duration_us);
        self.durations[bucket].fetch_add(1, Relaxed);
        self.durations_us.fetch_add(duration_us, Relaxed);
    }
}

/// An optional Unix timestamp that can be updated atomically.
#[derive(Debug)]
pub struct AtomicTimestamp(AtomicI64);

impl Default for AtomicTimestamp {
    fn default() -> AtomicTimestamp {
        AtomicTimestamp(AtomicI64::new(UNKNOWN_TIME))
    }
}

impl AtomicTimestamp {
    /// Returns the timestamp, if there is one.
    pub fn get(&self) -> Option<i64> {
        match self.0.load(Relaxed) {
            UNKNOWN_TIME => None,
            unix_s => Some(unix_s),
        }
    }

    /// Replaces the timestamp.
    pub fn set(&self, unix_s: Option<i64>) {
        self.0.store(unix_s.unwrap_or(UNKNOWN_TIME), Relaxed);
    }
}

/// A guard that counts a handshake exactly once. Dropping it early records a failure.
pub(super) struct HandshakeTracker {
    stats: Option<Arc<TlsStats>>,
    started: Instant,
    /// The number of handshake bytes received from the peer.
    pub bytes: usize,
    pub version: Option<ProtocolVersion>,
    /// Whether the peer closed the connection.
    pub peer_closed: bool,
    /// Whether the caller reports the outcome itself, after running further checks.
    pub is_outcome_deferred: bool,
    is_client: bool,
}

impl HandshakeTracker {
    /// Starts timing a handshake. `is_client` is true if this side initiates it.
    pub fn new(stats: &Arc<TlsStats>, is_client: bool) -> HandshakeTracker {
        let mut tracker = HandshakeTracker::finished();
        tracker.stats = Some(Arc::clone(stats));
        tracker.is_client = is_client;
        tracker
    }

    /// Returns a tracker that counts nothing, for a handshake that another process has counted.
    pub fn finished() -> HandshakeTracker {
        HandshakeTracker {
            stats: None,
            started: Instant::now(),
            bytes: 0,
            version: None,
            peer_closed: false,
            is_outcome_deferred: false,
            is_client: false,
        }
    }

    /// Records the outcome, unless one has already been recorded.
    pub fn end(&mut self, outcome: Outcome) {
        let Some(stats) = self.stats.take() else { return };
        stats.count(outcome, self.version);
        if outcome == Outcome::Ok {
            stats.count_duration(self.started.elapsed().as_micros() as u64);
        }
    }
}

impl Drop for HandshakeTracker {
    fn drop(&mut self) {
        // Health probes connect and send nothing; they do not count as failures.
        if self.is_client || self.bytes > 0 {
            self.end(if self.peer_closed { Outcome::Protocol } else { Outcome::Timeout });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bucket_holds_its_bound_and_all_below() {
        let stats = TlsStats::default();
        for duration_us in [1000, 1001, 10_997_999] {
            stats.count_duration(duration_us);
        }
        let (buckets, count, sum_s) = stats.durations();
        assert_eq!((&buckets[..2], buckets[11]), (&[(0.001, 1), (0.002, 2)][..], (10.0, 2)));
        assert_eq!((count, sum_s), (3, 11.0));
    }
}
