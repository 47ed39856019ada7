//! Records what the clients observe during an episode. All times are milliseconds since the episode
//! began, measured on one clock.

use std::ops::Range;

/// An acknowledged creation of a znode that is never deleted.
#[derive(Clone, Debug)]
pub struct LedgerWrite {
    pub worker: usize,
    pub name: String,
    pub acknowledged_ms: u64,
}

/// The result of an operation on the register, a znode that all workers share.
#[derive(Clone, Copy, Debug)]
pub enum RegisterResult {
    Read {
        value: i64,
        version: i32,
    },
    Written {
        value: i64,
        expected: i32,
        version: i32,
    },
    Rejected {
        expected: i32,
    },
    Created,
    Deleted,
    /// A read, write or delete failed with `NONODE`.
    Missing,
    /// A create failed with `NODEEXISTS`.
    Exists,
    /// A write without a response, which may or may not take effect.
    UnknownWrite {
        value: i64,
        expected: i32,
    },
    UnknownCreate,
    UnknownDelete,
}

/// A write or a read of the register.
#[derive(Clone, Debug)]
pub struct RegisterCall {
    pub span_ms: Range<u64>,
    pub result: RegisterResult,
}

/// A period throughout which a client library reported that it held a lock.
#[derive(Clone, Debug)]
pub struct LockTenure {
    pub lock: usize,
    pub client: String,
    pub span_ms: Range<u64>,
}

/// A read without a sync, and the version that had been acknowledged to another client before the
/// read began.
#[derive(Clone, Debug)]
pub struct PlainRead {
    pub rank: usize,
    pub started_ms: u64,
    pub acknowledged_version: i32,
    pub version: i32,
}

impl PlainRead {
    pub fn is_stale(&self) -> bool {
        self.version < self.acknowledged_version
    }
}

/// The observations from which an episode's measurements are computed.
#[derive(Clone, Debug, Default)]
pub struct EpisodeHistory {
    /// The period from the first fault until the clients have finished.
    pub span_ms: Range<u64>,
    /// The time at which each worker finished, or `None` if it was still waiting at the end.
    pub workers_finished_ms: Vec<Option<u64>>,
    pub ledger: Vec<LedgerWrite>,
    pub register: Vec<RegisterCall>,
    pub tenures: Vec<LockTenure>,
    pub plain_reads: Vec<PlainRead>,
    /// The clients that did not confirm after recovery that their original session survived.
    pub lost_sessions: Vec<String>,
    /// The time at which the hung client's ephemeral znode was first found missing.
    pub hung_session_ended_ms: Option<u64>,
    /// The longest time for which the harness itself was not scheduled.
    pub harness_pause_ms: u64,
}
