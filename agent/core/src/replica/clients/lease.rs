//! Decides whether a member may answer a client now.
//!
//! A client library trusts its session for two thirds of the timeout after the last bytes from its
//! server. So a member answers only while it knows that no leader can expire the session sooner:
//!
//! - A later leader gives every session its full timeout, and did not exist yet when a quorum last
//!   confirmed the current leader.
//! - The current leader has renewed the session. A learner knows that once its report is confirmed.
//!
//! Confirmations arrive every 200 ms, so responses normally do not wait. See `delay.rs` for the rest.

use std::collections::VecDeque;

use zk_wire::Zxid;

use super::Clients;
use super::table::Conns;
use crate::bugs::{self, Bug};
use crate::conn::Conn;
use crate::ids::Client;
use crate::replica::cx::Cx;
use crate::replica::pipeline::Pipeline;
use crate::zab::extension::HUNG_MS;

/// A learner reports each timeout longer by this fraction of a tick. An idle client pings after a
/// third of its timeout, so without this margin each ping would wait for the leader. ZooKeeper's
/// learners extend sessions by more, because they report only twice in a tick.
const MARGINS_PER_TICK: i32 = 8;
/// Unconfirmed reports beyond this number are forgotten, which only makes leases shorter.
const REPORTS_MAX: usize = 4096;

/// The clients whose sessions a learner has reported as active.
#[derive(Clone, Debug)]
struct ActivityReport {
    sent_ms: i64,
    clients: Vec<Client>,
}

/// A report followed by a sync. It also shows that the sessions had not expired before the report.
#[derive(Debug)]
struct SyncedReport {
    report: ActivityReport,
    /// Set when the sync is answered: the report is confirmed once this zxid is applied.
    committed: Option<Zxid>,
}

/// What a member knows about its leader's authority. Times are on the monotonic clock.
#[derive(Debug)]
pub(super) struct ServerLease {
    /// False on a standalone server, and under a leader that sends no confirmations.
    pub is_required: bool,
    /// A quorum still followed the leader at this time.
    confirmed_ms: i64,
    /// When `confirmed_ms` last advanced, or the role began.
    pub advanced_ms: i64,
    /// A confirmation has arrived since the delayed responses were last checked.
    pub has_advanced: bool,
    /// Oldest first.
    unconfirmed: VecDeque<ActivityReport>,
    synced: Option<SyncedReport>,
}

/// How long a client trusts its session after a response, in ms.
pub(super) fn trust_ms(conn: &Conn) -> i64 {
    i64::from(conn.timeout_ms) * 2 / 3
}

fn margin_ms(cx: &Cx) -> i32 {
    cx.config.tick_ms / MARGINS_PER_TICK
}

impl ServerLease {
    pub fn new(is_required: bool, now_ms: i64) -> ServerLease {
        ServerLease {
            is_required: is_required && !bugs::on(Bug::AnswersWithoutLease),
            confirmed_ms: i64::MIN,
            advanced_ms: now_ms,
            has_advanced: false,
            unconfirmed: VecDeque::new(),
            synced: None,
        }
    }

    /// Whether a later leader cannot expire this connection's session while its client trusts it.
    ///
    /// Even a long session is not answered once the other servers may have replaced the leader,
    /// because its reads would be stale.
    #[inline]
    pub fn covers(&self, conn: &Conn, now_ms: i64) -> bool {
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

impl ActivityReport {
    /// Extends the leases that had not run out by `valid_at_ms`.
    fn renew_leases(&self, cx: &Cx, conns: &mut Conns, valid_at_ms: i64) {
        for client in &self.clients {
            if let Some(conn) = conns.of(*client)
                && conn.lease.expires_ms >= valid_at_ms
            {
                conn.lease.renew(self.sent_ms, conn.timeout_ms.saturating_add(margin_ms(cx)));
            }
        }
    }
}

impl Clients {
    /// This server begins to lead or to follow. Confirmations of its previous role no longer count.
    pub fn begin_lease(&mut self, cx: &Cx, is_required: bool) {
        self.lease = ServerLease::new(is_required, cx.now.mono_ms);
    }

    /// On a learner: returns the sessions that were active since the last report, with their timeouts.
    pub fn take_active_sessions(&mut self, cx: &Cx, pipeline: &mut Pipeline) -> Vec<(i64, i32)> {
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
        self.lease.unconfirmed.push_back(ActivityReport { sent_ms: cx.now.mono_ms, clients });
        active
    }

    /// As [`Clients::take_active_sessions`], for a report that the caller follows with a sync.
    pub fn begin_synced_report(&mut self, cx: &Cx, pipeline: &mut Pipeline) -> Vec<(i64, i32)> {
        let active = self.take_active_sessions(cx, pipeline);
        let report = match self.lease.unconfirmed.back() {
            Some(report) if !active.is_empty() => report.clone(),
            _ => ActivityReport { sent_ms: cx.now.mono_ms, clients: Vec::new() },
        };
        self.lease.synced = Some(SyncedReport { report, committed: None });
        active
    }

    /// The leader has answered that sync.
    pub fn on_report_synced(&mut self, committed: Zxid) {
        if let Some(synced) = &mut self.lease.synced {
            synced.committed = Some(committed);
        }
    }

    /// Confirms the synced report once any earlier expiry has been applied, and has closed its
    /// connection.
    pub(super) fn finish_synced_report(&mut self, cx: &Cx, pipeline: &Pipeline) {
        let is_applied = |synced: &mut SyncedReport| {
            synced.committed.is_some_and(|committed| committed <= pipeline.applied())
        };
        if let Some(SyncedReport { report, .. }) = self.lease.synced.take_if(is_applied) {
            report.renew_leases(cx, &mut self.conns, i64::MIN);
            self.lease.has_advanced = true;
            self.on_leader_confirmed(cx, report.sent_ms);
        }
    }

    /// At `confirmed_ms` the leader had a quorum. It has received all reports sent before that time.
    pub fn on_leader_confirmed(&mut self, cx: &Cx, confirmed_ms: i64) {
        self.lease.advance(confirmed_ms, cx.now.mono_ms);
        let reports = &mut self.lease.unconfirmed;
        let count = reports.partition_point(|report| report.sent_ms < confirmed_ms);
        for report in reports.drain(..count) {
            // If a lease has run out, the leader may have expired the session before the report came.
            report.renew_leases(cx, &mut self.conns, cx.now.mono_ms);
        }
    }
}
