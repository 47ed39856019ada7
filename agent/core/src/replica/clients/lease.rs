//! Decides whether a member may answer a client now.
//!
//! A client library trusts its session for two thirds of the timeout after it last heard from its
//! server. A member therefore answers only while it knows that no leader can expire the session
//! sooner. This takes two guarantees:
//!
//! - A future leader gives every session its full timeout, starting no earlier than the time at
//!   which a quorum last confirmed the current leader.
//! - The current leader has renewed the session. A learner knows this once the leader has confirmed
//!   its activity report.
//!
//! Confirmations arrive every 200 ms, so responses rarely wait. See `delayed_output.rs`.

use std::collections::VecDeque;

use zk_wire::Zxid;

use super::ClientManager;
use super::table::ConnTable;
use crate::bugs::{self, PlantedBug};
use crate::conn::ClientConn;
use crate::ids::ClientHandle;
use crate::replica::context::StepContext;
use crate::replica::pipeline::CommitPipeline;
use crate::zab::extension::HUNG_MS;

/// A learner adds a margin of one tick divided by this number to each timeout that it reports.
///
/// An idle client pings after a third of its timeout, so without the margin every ping would wait
/// for the leader. ZooKeeper's learners extend sessions by more, because they report only twice per
/// tick.
const MARGINS_PER_TICK: i32 = 8;
/// The maximum number of unconfirmed reports. Dropping older ones is safe because it only shortens
/// leases.
const REPORTS_MAX: usize = 4096;

/// The clients whose sessions a learner has reported as active.
#[derive(Clone, Debug)]
struct SessionActivityReport {
    sent_ms: i64,
    clients: Vec<ClientHandle>,
}

/// An activity report followed by a sync, which proves that the sessions had not already expired
/// when the report arrived.
#[derive(Debug)]
struct SyncedActivityReport {
    report: SessionActivityReport,
    /// The commit point when the sync was answered. The report is confirmed once this zxid has been
    /// applied.
    committed: Option<Zxid>,
}

/// A member's evidence that its leader still has a quorum. All times are monotonic.
#[derive(Debug)]
pub(super) struct QuorumLease {
    /// Whether responses need a lease. They do not on a standalone server, or if the leader sends
    /// no confirmations.
    pub is_required: bool,
    /// The latest time at which the leader is known to have had a quorum.
    confirmed_ms: i64,
    /// When `confirmed_ms` last advanced, or the role began.
    pub advanced_ms: i64,
    /// Whether a confirmation has arrived since the delayed responses were last checked.
    pub has_advanced: bool,
    /// The reports that the leader has not confirmed yet, oldest first.
    unconfirmed: VecDeque<SessionActivityReport>,
    synced: Option<SyncedActivityReport>,
}

/// Returns how long a client trusts its session after receiving a response.
pub(super) fn trust_ms(conn: &ClientConn) -> i64 {
    i64::from(conn.timeout_ms) * 2 / 3
}

fn margin_ms(cx: &StepContext) -> i32 {
    cx.config.tick_ms / MARGINS_PER_TICK
}

impl QuorumLease {
    pub fn new(is_required: bool, now_ms: i64) -> QuorumLease {
        QuorumLease {
            is_required: is_required && !bugs::on(PlantedBug::AnswersWithoutLease),
            confirmed_ms: i64::MIN,
            advanced_ms: now_ms,
            has_advanced: false,
            unconfirmed: VecDeque::new(),
            synced: None,
        }
    }

    /// Returns whether the session is safe from expiry by a future leader for as long as the client
    /// would trust it.
    ///
    /// Regardless of the session timeout, this returns false once the other servers may have
    /// replaced the leader, because reads could then be stale.
    #[inline]
    pub fn covers(&self, conn: &ClientConn, now_ms: i64) -> bool {
        now_ms + trust_ms(conn) <= self.confirmed_ms + i64::from(conn.timeout_ms)
            && now_ms < self.advanced_ms + HUNG_MS
    }

    pub fn advance(&mut self, confirmed_ms: i64, now_ms: i64) {
        if confirmed_ms > self.confirmed_ms {
            self.confirmed_ms = confirmed_ms;
            self.advanced_ms = now_ms;
            self.has_advanced = true;
        }
    }

    pub fn awaits_sync(&self) -> bool {
        self.synced.is_some()
    }
}

impl SessionActivityReport {
    /// Extends the leases that had not run out by `valid_at_ms`.
    fn renew_leases(&self, cx: &StepContext, conns: &mut ConnTable, valid_at_ms: i64) {
        for client in &self.clients {
            if let Some(conn) = conns.find_client(*client)
                && conn.lease.expires_ms >= valid_at_ms
            {
                conn.lease.renew(self.sent_ms, conn.timeout_ms.saturating_add(margin_ms(cx)));
            }
        }
    }
}

impl ClientManager {
    /// Resets the lease when this server starts to lead or follow. Confirmations from its previous
    /// role no longer apply.
    pub fn begin_lease(&mut self, cx: &StepContext, is_required: bool) {
        self.lease = QuorumLease::new(is_required, cx.now.mono_ms);
    }

    /// Returns the sessions that were active since this learner's last report, with their timeouts.
    pub fn take_active_sessions(
        &mut self,
        cx: &StepContext,
        pipeline: &mut CommitPipeline,
    ) -> Vec<(i64, i32)> {
        let mut active = pipeline.sessions_mut().take_touches();
        if active.is_empty() || !self.lease.is_required {
            return active;
        }

        let mut clients = Vec::with_capacity(active.len());
        for (session, timeout_ms) in &mut active {
            *timeout_ms = timeout_ms.saturating_add(margin_ms(cx));
            let owner = pipeline.sessions().find(*session).and_then(|session| session.owner);
            clients.extend(owner.and_then(|id| self.conns.get(id)).map(|conn| conn.client));
        }

        if self.lease.unconfirmed.len() == REPORTS_MAX {
            self.lease.unconfirmed.pop_front();
        }
        self.lease
            .unconfirmed
            .push_back(SessionActivityReport { sent_ms: cx.now.mono_ms, clients });
        active
    }

    /// Works like [`ClientManager::take_active_sessions`], but the caller must follow the report
    /// with a sync.
    pub fn begin_synced_report(
        &mut self,
        cx: &StepContext,
        pipeline: &mut CommitPipeline,
    ) -> Vec<(i64, i32)> {
        let active = self.take_active_sessions(cx, pipeline);
        let report = match self.lease.unconfirmed.back() {
            Some(report) if !active.is_empty() => report.clone(),
            _ => SessionActivityReport { sent_ms: cx.now.mono_ms, clients: Vec::new() },
        };
        self.lease.synced = Some(SyncedActivityReport { report, committed: None });
        active
    }

    /// Records the leader's answer to the sync that followed an activity report.
    pub fn on_report_synced(&mut self, committed: Zxid) {
        if let Some(synced) = &mut self.lease.synced {
            synced.committed = Some(committed);
        }
    }

    /// Confirms the synced report once its commit point has been applied. By then, any session that
    /// expired before the report has lost its connection.
    pub(super) fn finish_synced_report(&mut self, cx: &StepContext, pipeline: &CommitPipeline) {
        let is_applied = |synced: &mut SyncedActivityReport| {
            synced.committed.is_some_and(|committed| committed <= pipeline.applied())
        };
        if let Some(SyncedActivityReport { report, .. }) = self.lease.synced.take_if(is_applied) {
            report.renew_leases(cx, &mut self.conns, i64::MIN);
            self.lease.has_advanced = true;
            self.on_leader_confirmed(cx, report.sent_ms);
        }
    }

    /// Records that the leader had a quorum at `confirmed_ms` and has received all earlier reports.
    pub fn on_leader_confirmed(&mut self, cx: &StepContext, confirmed_ms: i64) {
        self.lease.advance(confirmed_ms, cx.now.mono_ms);
        let reports = &mut self.lease.unconfirmed;
        let count = reports.partition_point(|report| report.sent_ms < confirmed_ms);
        for report in reports.drain(..count) {
            // Do not renew a lease that has run out. The leader may have expired the session before
            // the report arrived.
            report.renew_leases(cx, &mut self.conns, cx.now.mono_ms);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;
    use crate::effect::Effects;
    use crate::load::StateLoader;
    use crate::time::Now;

    /// Goal: reports get a margin and wait for confirmation only if the leader sends confirmations,
    /// and then only up to the limit.
    #[test]
    fn a_learner_keeps_a_limited_number_of_reports_and_only_for_a_lease() {
        for (is_required, reported_ms, kept) in [(false, 6_000, 0), (true, 6_375, REPORTS_MAX)] {
            let (config, now) = (&Config::default(), Now::default());
            let loaded = StateLoader::new(config).finish();
            let mut pipeline = CommitPipeline::new(config, loaded.tree, loaded.sessions, 0, now);
            let (effects, metrics) = (&mut Effects::new(), &mut Default::default());
            let cx = &StepContext { now, config, effects, metrics };
            let mut clients = ClientManager::new(config, false, now);
            clients.begin_lease(cx, is_required);
            let slot = pipeline.sessions_mut().add(7, 6_000);
            pipeline.sessions_mut().collect_touches();

            for _ in 0..=REPORTS_MAX {
                pipeline.sessions_mut().touch(slot, 7, 6_000);
                assert_eq!(clients.take_active_sessions(cx, &mut pipeline), [(7, reported_ms)]);
            }
            assert_eq!(clients.lease.unconfirmed.len(), kept);
        }
    }
}
