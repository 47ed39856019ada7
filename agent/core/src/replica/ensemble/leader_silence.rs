//! Decides how long a learner tolerates silence from a zk-agent leader.
//!
//! The limit is normally short, for a fast failover. However, every election restarts all session
//! timeouts, so a network that keeps failing briefly would keep dead clients' sessions alive. The
//! limit is therefore raised for a while after a *false alarm*, in which the abandoned leader
//! returned within `syncLimit`. Leases do not depend on this limit.

use crate::zab::extension::HUNG_MS;

/// A leader that this server has left because it was silent.
#[derive(Clone, Copy, Debug)]
pub struct SilentLeader {
    pub process_id: u64,
    pub epoch: i64,
    pub silent_since_ms: i64,
    /// The longest timeout of any session when this server left.
    pub session_timeout_ms: i64,
}

#[derive(Clone, Copy, Debug)]
struct RaisedLimit {
    limit_ms: i64,
    /// The limit applies only to later epochs. If this one continues, only this server was
    /// partitioned, and no timeout has been restarted.
    after_epoch: i64,
    until_ms: i64,
}

#[derive(Debug)]
pub struct LeaderSilenceLimit {
    sync_ms: i64,
    suspect: Option<SilentLeader>,
    raised: Option<RaisedLimit>,
}

impl LeaderSilenceLimit {
    pub fn new(sync_ms: i64) -> LeaderSilenceLimit {
        LeaderSilenceLimit { sync_ms, suspect: None, raised: None }
    }

    /// Returns how long the leader of `epoch` may be silent.
    pub fn limit_ms(&self, epoch: i64, now_ms: i64) -> i64 {
        let raised =
            self.raised.filter(|raised| epoch > raised.after_epoch && now_ms < raised.until_ms);
        self.sync_ms.min(raised.map_or(HUNG_MS, |raised| raised.limit_ms))
    }

    pub fn on_timeout(&mut self, leader: SilentLeader) {
        self.suspect = Some(leader);
    }

    /// Records that a process is running. Returns whether this reveals a false alarm.
    pub fn on_heard(&mut self, process_id: u64, now_ms: i64) -> bool {
        let Some(leader) = self.suspect.take_if(|leader| leader.process_id == process_id) else {
            return false;
        };
        let silence_ms = now_ms - leader.silent_since_ms;
        if silence_ms > self.sync_ms {
            return false;
        }
        // Both values need a margin: TCP doubles its retransmission delay, and the leader adds the
        // length of each later interruption to every session.
        self.raised = Some(RaisedLimit {
            limit_ms: 2 * silence_ms.max(HUNG_MS),
            after_epoch: leader.epoch,
            until_ms: now_ms + 3 * leader.session_timeout_ms.max(self.sync_ms),
        });
        true
    }
}
