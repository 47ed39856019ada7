//! Serves the clients of this server.
//!
//! This component owns the connections, watches, request throttle and local sessions. It also
//! implements read-only mode, and holds the clients while there is no leader.
//!
//! Each connection receives its replies in request order. A read is answered immediately unless an
//! earlier write or sync on the same connection is still waiting, or reads are linearizable.

mod table;
mod upstream;
mod pause;
mod write_window;
pub mod forwarded;
mod passwords;
mod required_login;
mod connect;
mod auth;
mod request;
mod keeper;
mod admission;
mod listings;
mod watches;
mod write;
mod commit;
mod deferred_create;
mod linearizable_reads;
mod local_sessions;
mod throttle;
mod lease;
mod delayed_output;
mod server_stall;
mod hold;
mod handover;
mod saved_identities;

use std::collections::VecDeque;
use std::net::IpAddr;

use zk_wire::Zxid;

use super::context::StepContext;
use super::pipeline::{CommitPipeline, TreePresence};
use crate::config::Config;
use crate::conn::{ClientConn, ConnPhase};
use crate::effect::{Effect, LogLevel};
use crate::ids::{ClientHandle, ConnId};
use crate::log_events::READ_ONLY;
use crate::request::listing::IncrementalListing;
use crate::request::read::ChildrenCache;
use crate::session::LocalSessionTable;
use crate::session::auth::certificate_identities;
use crate::session::ids::SessionIdGenerator;
use crate::time::Now;
use crate::tree::WatchTable;

pub use hold::LeaderContact;
pub use passwords::{KeySource, PasswordState};
pub use request::is_write;
pub use saved_identities::saved_identities;
use table::ConnTable;
pub use table::{ConnStatus, ServerStats};
pub use upstream::{ClientEventContext, UpstreamRole};

/// The server's mode of service, which determines the clients that it accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ServiceMode {
    /// No clients are accepted. Read-only mode begins at `read_only_at_ms` unless a leader is found
    /// first.
    Off {
        read_only_at_ms: Option<i64>,
    },
    /// Only clients that allow a read-only server are accepted. They get local sessions, which end
    /// when the election does.
    ReadOnly,
    Full,
}

const OFF: ServiceMode = ServiceMode::Off { read_only_at_ms: None };

/// The client connections of this server and all state that belongs to them.
#[derive(Debug)]
pub struct ClientManager {
    service: ServiceMode,
    /// Whether all clients are refused in every mode, because they expect another ensemble.
    is_refusing: bool,
    /// The current hold. It exists only while the service is off.
    hold: Option<Box<hold::ClientHold>>,
    lease: lease::QuorumLease,
    delayed: delayed_output::DelayedConnections,
    stall: server_stall::ServerStallDetector,
    keeper: keeper::KeeperAvailability,
    conns: ConnTable,
    watches: WatchTable,
    /// The local sessions. There are none while the service is off.
    locals: LocalSessionTable,
    session_ids: SessionIdGenerator,
    pub passwords: PasswordState,
    /// The requests that are waiting in the throttle. The queue is empty whenever no transaction is
    /// pending.
    throttled: throttle::ThrottleQueue,
    write_window: write_window::WriteWindow,
    /// The connections that have recently queued a large read. Entries are removed lazily.
    large_readers: Vec<ConnId>,
    /// Confirmed syncs and handshakes of reconnecting clients. Each is answered once its zxid has
    /// been applied.
    confirmed_syncs: VecDeque<(Zxid, ClientHandle)>,
    /// The cost of the linearizable reads that have been answered since the last tick.
    answer_cost: usize,
    /// Whether the shell has memory for the replies to postponed reads.
    has_reply_room: bool,
    /// The cache of encoded child lists. It must be cleared when the tree is replaced.
    cache: ChildrenCache,
    /// The pending reads of long lists, oldest first. Only the first is being encoded.
    listings: VecDeque<(ClientHandle, IncrementalListing)>,
    stats: ServerStats,
    /// A reusable buffer for the reply body of the write that is being applied.
    scratch: Vec<u8>,
}

impl ClientManager {
    pub fn new(config: &Config, is_refusing: bool, now: Now) -> ClientManager {
        ClientManager {
            service: if config.ensemble.is_none() { ServiceMode::Full } else { OFF },
            is_refusing,
            hold: None,
            lease: lease::QuorumLease::new(false, now.mono_ms),
            delayed: delayed_output::DelayedConnections::default(),
            stall: server_stall::ServerStallDetector::default(),
            keeper: keeper::KeeperAvailability::default(),
            conns: ConnTable::default(),
            watches: WatchTable::new(config.seed.rotate_left(32)),
            locals: LocalSessionTable::new(config.tick_ms),
            session_ids: SessionIdGenerator::new(config, now),
            passwords: PasswordState::new(config),
            throttled: throttle::ThrottleQueue::default(),
            write_window: write_window::WriteWindow::new(),
            large_readers: Vec::new(),
            confirmed_syncs: VecDeque::new(),
            answer_cost: 0,
            has_reply_room: true,
            cache: ChildrenCache::default(),
            listings: VecDeque::new(),
            stats: ServerStats::new(now.mono_ms),
            scratch: Vec::new(),
        }
    }

    /// Asserts the invariants that must hold between steps.
    pub fn check(&self, pipeline: &CommitPipeline) {
        let idle = pipeline.pending().is_empty();
        assert!(
            !idle || self.throttled.is_empty(),
            "requests are throttled although no transaction is pending"
        );
        assert!(
            !self.is_off() || self.locals.table.is_empty(),
            "local sessions exist although the server is not serving"
        );
    }

    fn is_off(&self) -> bool {
        matches!(self.service, ServiceMode::Off { .. })
    }

    /// Returns whether the server accepts both reads and writes.
    pub fn are_served(&self) -> bool {
        self.service == ServiceMode::Full
    }

    pub fn are_read_only(&self) -> bool {
        self.service == ServiceMode::ReadOnly
    }

    fn begin_read_only(&mut self, cx: &mut StepContext, _: TreePresence<'_>) {
        self.close_held(cx, "this server is entering read-only mode");
        self.service = ServiceMode::ReadOnly;
    }

    fn begin_serving(&mut self, cx: &mut StepContext, _: TreePresence<'_>) {
        assert!(self.is_off(), "the server is already serving clients");
        self.service = ServiceMode::Full;
        self.write_window = write_window::WriteWindow::new();
        cx.push(Effect::SetServing { on: true });
    }

    /// Closes all connections. Pending writes may still be committed, but get no reply.
    pub fn stop_serving(&mut self, cx: &mut StepContext, pipeline: &mut CommitPipeline) {
        if std::mem::replace(&mut self.service, OFF) == ServiceMode::Full {
            cx.push(Effect::SetServing { on: false });
        }
        self.close_held(cx, "this server is stopping");
        for id in self.conns.ids() {
            self.close(cx, id);
        }
        self.locals.clear();
        self.confirmed_syncs.clear();
        self.listings.clear();
        pipeline.forget_clients();
    }

    /// Starts or stops refusing all clients. When the refusal starts, all connections are closed.
    pub fn set_refusing(&mut self, cx: &mut StepContext, is_refusing: bool) {
        self.is_refusing = is_refusing;
        if is_refusing {
            for id in self.conns.ids() {
                self.close(cx, id);
            }
        }
    }

    /// Starts the countdown to read-only mode, if that mode is enabled.
    pub fn on_election_begun(&mut self, cx: &StepContext) {
        if let ServiceMode::Off { read_only_at_ms } = &mut self.service {
            *read_only_at_ms = cx.config.read_only_after_ms.map(|ms| cx.now.mono_ms + ms);
        }
    }

    /// Leaves read-only mode, or cancels the countdown to it.
    pub fn on_election_ended(&mut self, cx: &mut StepContext, pipeline: &mut CommitPipeline) {
        if self.are_read_only() {
            cx.log(LogLevel::Info, "ensemble: read-only mode has ended");
            self.stop_serving(cx, pipeline);
        }
        self.service = OFF;
    }

    pub fn on_tree_replaced(&mut self, cx: &mut StepContext) {
        self.close_held(cx, "this server's data was replaced");
        self.cache = ChildrenCache::default();
    }

    pub fn advance(&mut self, now: Now) {
        self.locals.table.advance(now);
    }

    fn read_only_at_ms(&self) -> i64 {
        match self.service {
            ServiceMode::Off { read_only_at_ms: Some(at_ms) } => at_ms,
            _ => i64::MAX,
        }
    }

    pub fn deadline_ms(&self, now: Now) -> i64 {
        if !self.listings.is_empty() || self.are_reads_postponed() && self.has_reply_room {
            return now.mono_ms;
        }
        let locals = &self.locals.table;
        let expiry_ms = locals.next_due_ms().map_or(i64::MAX, |ms| now.mono_ms + ms);
        let hold_ms = self.hold.as_ref().map_or(i64::MAX, |hold| hold.deadline_ms());
        self.read_only_at_ms()
            .min(expiry_ms)
            .min(hold_ms)
            .min(self.password_deadline_ms())
            .min(self.delayed.deadline_ms())
            .min(locals.clock_update_due_ms().unwrap_or(i64::MAX))
    }

    pub fn on_tick(&mut self, cx: &mut StepContext, pipeline: &CommitPipeline) {
        if cx.now.mono_ms >= self.read_only_at_ms() {
            if let Some(tree) = pipeline.tree_presence()
                && pipeline.is_consistent()
            {
                self.begin_read_only(cx, tree);
                cx.log(LogLevel::Warn, format!("{READ_ONLY}={}", pipeline.applied()));
            } else {
                self.service = OFF;
                let reason = "synchronization with the last leader did not finish";
                cx.log(LogLevel::Warn, format!("ensemble: not read-only reason={reason:?}"));
            }
        }
        self.expire_locals(cx);
    }

    pub fn on_opened(
        &mut self,
        cx: &StepContext,
        id: ConnId,
        peer: IpAddr,
        certificate: Option<&str>,
    ) {
        let conn = self.conns.open(id, |client| ClientConn::new(client, peer, cx.now.wall_ms));
        conn.has_certificate = certificate.is_some();
        if let Some(subject) = certificate {
            conn.ids.splice(..0, certificate_identities(cx.config, subject));
        }
    }

    pub fn on_closed(&mut self, server: &mut ClientEventContext, id: ConnId) {
        let Some(conn) = self.conns.remove(id) else { return };
        self.watches.drop_conn(id);
        self.delayed.take_frames(id);
        if let Some(hold) = &mut self.hold {
            hold.forget(id);
        }

        if let Some(session) = server.pipeline.sessions_mut().find_mut(conn.session) {
            session.was_connected_here |= session.owner.take_if(|owner| *owner == id).is_some();
        }
        self.locals.detach(conn.session, id);
        required_login::on_closed(server.cx, server.pipeline, &conn);

        // A throttled closeSession must take effect even though its client has disconnected.
        if conn.throttled > 0 && self.throttled.drop_conn(id) {
            self.end_session(server, conn.session);
        }
    }

    /// Closes a connection and drops its waiting requests. Replies that were already sent are still
    /// delivered.
    pub fn close(&mut self, cx: &mut StepContext, id: ConnId) {
        if self.conns.get(id).is_some_and(|conn| conn.phase != ConnPhase::Closing) {
            self.drop_requests(id, ConnPhase::Closing);
            if let Some(hold) = &mut self.hold {
                hold.forget(id);
            }
            cx.push(Effect::Close { conn: id });
        }
    }

    fn drop_requests(&mut self, id: ConnId, phase: ConnPhase) {
        let conn = &mut self.conns[id];
        conn.phase = phase;
        conn.waiting_bytes = 0;
        conn.waiting.clear();
        conn.deferred_create = None;
        if std::mem::take(&mut conn.throttled) > 0 {
            self.throttled.drop_conn(id);
        }
    }

    pub fn count(&self) -> usize {
        self.conns.len()
    }

    pub fn status_of(&self, id: ConnId) -> Option<ConnStatus<'_>> {
        self.conns.status(id)
    }

    pub fn watches(&self) -> &WatchTable {
        &self.watches
    }

    pub fn stats(&self) -> &ServerStats {
        &self.stats
    }

    pub fn count_expired(&mut self, sessions: usize) {
        self.stats.sessions_expired += sessions as u64;
    }

    pub fn reset_stats(&mut self) {
        self.stats.reset();
    }

    pub fn reset_conn_stats(&mut self) {
        self.conns.reset_stats();
    }
}
