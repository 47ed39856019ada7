//! Statistics of one end of TLS: its handshakes, and when its certificate expires.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering::Relaxed};

/// No date is known.
const NEVER: i64 = i64::MAX;

/// Counts the handshakes of one or more ends since it was made.
#[derive(Debug)]
pub struct Tally {
    done: AtomicU64,
    failed: AtomicU64,
    expires_s: AtomicI64,
    revoked_until_s: AtomicI64,
    files_refused: AtomicBool,
}

impl Default for Tally {
    fn default() -> Tally {
        let (done, failed, files_refused) = Default::default();
        let [expires_s, revoked_until_s] = [NEVER; 2].map(AtomicI64::new);
        Tally { done, failed, expires_s, revoked_until_s, files_refused }
    }
}

impl Tally {
    /// Successful handshakes.
    pub fn done(&self) -> u64 {
        self.done.load(Relaxed)
    }

    /// Handshakes that began and failed, whichever side refused the other.
    pub fn failed(&self) -> u64 {
        self.failed.load(Relaxed)
    }

    /// When the current certificate expires, in seconds since 1970, if that is known.
    pub fn expires_s(&self) -> Option<i64> {
        Some(self.expires_s.load(Relaxed)).filter(|expires_s| *expires_s != NEVER)
    }

    /// When the first list of revoked certificates is out of date, in seconds since 1970, if one names a time.
    pub fn revoked_until_s(&self) -> Option<i64> {
        Some(self.revoked_until_s.load(Relaxed)).filter(|until_s| *until_s != NEVER)
    }

    /// Records the date of newly loaded revocation lists.
    pub fn set_revoked_until_s(&self, until_s: Option<i64>) {
        self.revoked_until_s.store(until_s.unwrap_or(NEVER), Relaxed);
    }

    /// Whether the files were refused when they last changed, so that older certificates are in use.
    pub fn files_refused(&self) -> bool {
        self.files_refused.load(Relaxed)
    }

    /// Records whether the last reload of the files was refused.
    pub fn set_files_refused(&self, refused: bool) {
        self.files_refused.store(refused, Relaxed);
    }

    /// Records the expiry of a newly loaded certificate.
    pub fn set_expires_s(&self, expires_s: Option<i64>) {
        self.expires_s.store(expires_s.unwrap_or(NEVER), Relaxed);
    }
}

/// One handshake. It is counted once: as done, or as failed when it is dropped before.
pub(super) struct Handshake {
    tally: Option<Arc<Tally>>,
    /// Bytes that the other side has sent for it.
    pub bytes: usize,
    is_client: bool,
}

impl Handshake {
    /// `is_client`: this side begins it.
    pub fn new(tally: &Arc<Tally>, is_client: bool) -> Handshake {
        Handshake { tally: Some(Arc::clone(tally)), bytes: 0, is_client }
    }

    /// Counts the handshake as successful.
    pub fn succeed(&mut self) {
        if let Some(tally) = self.tally.take() {
            tally.done.fetch_add(1, Relaxed);
        }
    }
}

impl Drop for Handshake {
    fn drop(&mut self) {
        // Health probes connect and send nothing; they do not count as failures.
        if let Some(tally) = self.tally.take().filter(|_| self.is_client || self.bytes > 0) {
            tally.failed.fetch_add(1, Relaxed);
        }
    }
}
