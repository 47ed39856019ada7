//! Statistics of one end of TLS: its handshakes, its reloads, and when certificates expire.
//!
//! Counting takes no lock and allocates nothing. Only the list of other servers' certificates has a
//! lock.

use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use rustls::ProtocolVersion;

use super::outcome::Outcome;

/// No date is known.
const UNKNOWN_TIME: i64 = i64::MAX;
/// `none` means that the handshake ended before a version was agreed.
const VERSIONS: [&str; 3] = ["TLSv1.3", "TLSv1.2", "none"];
/// The upper bounds of the buckets of durations, in ms.
const BOUNDS_MS: [u64; 12] = [1, 2, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 10_000];
/// Certificates of other servers that are remembered. The oldest makes room.
const PEERS_MAX: usize = 256;

/// Counts the handshakes of one or more ends since it was made.
#[derive(Debug, Default)]
pub struct Stats {
    handshakes: [[AtomicU64; VERSIONS.len()]; Outcome::ALL.len()],
    /// Successful handshakes by duration. The last bucket has no bound.
    durations: [AtomicU64; BOUNDS_MS.len() + 1],
    durations_us: AtomicU64,
    expires_s: Date,
    authorities_expire_s: [Date; 2],
    revoked_until_s: Date,
    trust_checksum: AtomicU64,
    reloads_accepted: AtomicU64,
    reloads_refused: AtomicU64,
    files_refused: AtomicBool,
    peers: Mutex<Vec<(Vec<String>, i64)>>,
}

impl Stats {
    /// Successful handshakes.
    pub fn done(&self) -> u64 {
        self.handshakes(Outcome::Ok).map(|(_, count)| count).sum()
    }

    /// Handshakes that began and failed, whichever side refused the other.
    pub fn failed(&self) -> u64 {
        let failures = Outcome::ALL.into_iter().filter(|(outcome, _)| *outcome != Outcome::Ok);
        failures.flat_map(|(outcome, _)| self.handshakes(outcome)).map(|(_, count)| count).sum()
    }

    /// The handshakes with this outcome, for each version of TLS.
    pub fn handshakes(&self, outcome: Outcome) -> impl Iterator<Item = (&'static str, u64)> {
        let counts = self.handshakes[outcome as usize].iter().map(|count| count.load(Relaxed));
        VERSIONS.into_iter().zip(counts)
    }

    /// Counts a connection that the caller has refused by its first byte.
    pub fn count_plain_text(&self) {
        self.count(Outcome::PlainText, None);
    }

    /// The durations of successful handshakes: each bound in seconds with the count up to it, the
    /// count of all, and their sum in seconds.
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

    /// When the current certificate expires, in seconds since 1970, if that is known.
    pub fn expires_s(&self) -> Option<i64> {
        self.expires_s.get()
    }

    /// Records the expiry of a newly loaded certificate.
    pub fn set_expires_s(&self, expires_s: Option<i64>) {
        self.expires_s.set(expires_s);
    }

    /// When the first issuer in the key store expires, and the first certificate in the trust store.
    pub fn authorities_expire_s(&self) -> [Option<i64>; 2] {
        self.authorities_expire_s.each_ref().map(Date::get)
    }

    /// Records these two dates of newly loaded stores.
    pub fn set_authorities_expire_s(&self, expire_s: [Option<i64>; 2]) {
        for (date, unix_s) in self.authorities_expire_s.iter().zip(expire_s) {
            date.set(unix_s);
        }
    }

    /// When the first list of revoked certificates is out of date, in seconds since 1970, if one names a time.
    pub fn revoked_until_s(&self) -> Option<i64> {
        self.revoked_until_s.get()
    }

    /// Records the date of newly loaded revocation lists.
    pub fn set_revoked_until_s(&self, until_s: Option<i64>) {
        self.revoked_until_s.set(until_s);
    }

    /// A checksum of the set of trusted certificates, for comparing servers.
    pub fn trust_checksum(&self) -> u64 {
        self.trust_checksum.load(Relaxed)
    }

    /// Records the checksum of a newly loaded trust store.
    pub fn set_trust_checksum(&self, checksum: u64) {
        self.trust_checksum.store(checksum, Relaxed);
    }

    /// Whether the files were refused when they last changed, so that older certificates are in use.
    pub fn files_refused(&self) -> bool {
        self.files_refused.load(Relaxed)
    }

    /// Records whether the last reload of the files was refused.
    pub fn set_files_refused(&self, refused: bool) {
        self.files_refused.store(refused, Relaxed);
    }

    /// The reloads that were taken, and those that were refused.
    pub fn reloads(&self) -> [u64; 2] {
        [self.reloads_accepted.load(Relaxed), self.reloads_refused.load(Relaxed)]
    }

    /// Counts a reload of the files, and records whether it was refused.
    pub fn count_reload(&self, is_accepted: bool) {
        let counter = if is_accepted { &self.reloads_accepted } else { &self.reloads_refused };
        counter.fetch_add(1, Relaxed);
        self.set_files_refused(!is_accepted);
    }

    /// The hosts and the expiry of the certificates that other servers have shown, the latest last.
    pub fn peers(&self) -> Vec<(Vec<String>, i64)> {
        self.peers.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Remembers a certificate of another server, in the place of one for the same hosts.
    pub fn note_peer(&self, hosts: Vec<String>, expires_s: i64) {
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

/// Seconds since 1970, or [`NEVER`].
#[derive(Debug)]
struct Date(AtomicI64);

impl Default for Date {
    fn default() -> Date {
        Date(AtomicI64::new(UNKNOWN_TIME))
    }
}

impl Date {
    fn get(&self) -> Option<i64> {
        match self.0.load(Relaxed) {
            UNKNOWN_TIME => None,
            unix_s => Some(unix_s),
        }
    }

    fn set(&self, unix_s: Option<i64>) {
        self.0.store(unix_s.unwrap_or(UNKNOWN_TIME), Relaxed);
    }
}

/// One handshake. It is counted once: when it ends, or as failed when it is dropped before.
pub(super) struct Handshake {
    stats: Option<Arc<Stats>>,
    started: Instant,
    /// Bytes that the other side has sent for it.
    pub bytes: usize,
    pub version: Option<ProtocolVersion>,
    /// The other side has ended the connection.
    pub is_cut: bool,
    /// The caller decides whether it has succeeded.
    pub is_on_probation: bool,
    is_client: bool,
}

impl Handshake {
    /// `is_client`: this side begins it.
    pub fn new(stats: &Arc<Stats>, is_client: bool) -> Handshake {
        Handshake {
            stats: Some(Arc::clone(stats)),
            started: Instant::now(),
            bytes: 0,
            version: None,
            is_cut: false,
            is_on_probation: false,
            is_client,
        }
    }

    /// Counts the handshake, unless it is counted already.
    pub fn end(&mut self, outcome: Outcome) {
        let Some(stats) = self.stats.take() else { return };
        stats.count(outcome, self.version);
        if outcome == Outcome::Ok {
            stats.count_duration(self.started.elapsed().as_micros() as u64);
        }
    }
}

impl Drop for Handshake {
    fn drop(&mut self) {
        // Health probes connect and send nothing; they do not count as failures.
        if self.is_client || self.bytes > 0 {
            self.end(if self.is_cut { Outcome::Protocol } else { Outcome::Timeout });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bucket_holds_its_bound_and_all_below() {
        let stats = Stats::default();
        for duration_us in [1000, 1001, 10_997_999] {
            stats.count_duration(duration_us);
        }
        let (buckets, count, sum_s) = stats.durations();
        assert_eq!((&buckets[..2], buckets[11]), (&[(0.001, 1), (0.002, 2)][..], (10.0, 2)));
        assert_eq!((count, sum_s), (3, 11.0));
    }
}
