//! What operators, tools and tests can read of a replica.

use std::collections::BTreeMap;

use zk_wire::Zxid;

use super::Replica;
use super::clients::{ConnStatus, ServerStats};
use super::ensemble::{Ensemble, Overview, ServerRole, Trouble, ZabPhase};
use crate::config::Config;
use crate::ids::ConnId;
use crate::measures::Measures;
use crate::order::Answer;
use crate::time::Now;
use crate::tree::watch_table::mark;
use crate::tree::{DataTree, WatchTable};

/// The figures of `srvr` and `mntr`.
#[derive(Clone, Debug)]
pub struct Status {
    /// Counters and latencies.
    pub stats: ServerStats,
    /// The last applied zxid.
    pub zxid: Zxid,
    /// The last logged zxid.
    pub logged: Zxid,
    /// Znodes as Apache counts them: the root twice.
    pub znodes: usize,
    /// Ephemeral znodes.
    pub ephemerals: usize,
    /// Bytes of paths and data.
    pub content_bytes: u64,
    /// Watches on data.
    pub data_watches: usize,
    /// Watches on children.
    pub child_watches: usize,
    /// Global sessions.
    pub sessions: usize,
    /// Local sessions.
    pub local_sessions: usize,
    /// Connections of clients.
    pub connections: usize,
    /// Pending txns.
    pub outstanding: usize,
    /// Whether writes are accepted.
    pub disk_has_room: bool,
}

/// A session, for operators.
#[derive(Clone, Copy, Debug)]
pub struct SessionStatus {
    /// Its id.
    pub id: i64,
    /// Its timeout in ms.
    pub timeout_ms: i32,
    /// When it would expire, in ms after the last step. A learner knows that only of local sessions.
    pub expires_in_ms: i64,
    /// Its connection, if that is on this server.
    pub conn: Option<ConnId>,
}

impl Replica {
    /// The global or the local sessions from an id on, ascending.
    pub fn sessions_from(&self, local: bool, first: i64) -> impl Iterator<Item = SessionStatus> {
        let table = if local { self.clients.local_sessions() } else { self.pipeline.sessions() };
        table.from_id(first).map(|(session, expires_in_ms)| SessionStatus {
            id: session.id,
            timeout_ms: session.timeout_ms,
            expires_in_ms,
            conn: session.owner,
        })
    }

    /// The settings.
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// The watches of this server's clients.
    pub fn watches(&self) -> &WatchTable {
        self.clients.watches()
    }

    /// What was counted for metrics. The caller may take from it, or reset it.
    #[inline]
    pub fn measures(&mut self) -> &mut Measures {
        &mut self.measures
    }

    /// The phase of a member; a standalone server always serves.
    #[inline]
    pub fn phase(&self) -> ZabPhase {
        self.ensemble.as_deref().map_or(ZabPhase::Broadcast, Ensemble::phase)
    }

    /// What a member knows of the others.
    pub fn overview(&self) -> Option<Overview> {
        self.ensemble.as_deref().map(|ensemble| ensemble.overview(&self.pipeline))
    }

    /// Why this member's data must not be served.
    pub fn trouble(&self) -> Option<(Trouble, String)> {
        self.ensemble.as_ref()?.trouble(&self.pipeline)
    }

    /// What an operator should know about this member's data and list.
    pub fn warnings(&self, now: Now) -> Vec<String> {
        self.ensemble.as_ref().map_or_else(Vec::new, |ensemble| ensemble.warnings(now))
    }

    /// The leader's answer to one of the last orders. None comes if there is no leader, or it is lost.
    pub fn answer(&self, number: i64) -> Option<&Answer> {
        self.ensemble.as_ref()?.answer(number)
    }

    /// Resets a leader's counts of its observers' packets.
    pub fn reset_observer_counts(&mut self) {
        if let Some(ensemble) = &mut self.ensemble {
            ensemble.reset_observer_counts();
        }
    }

    /// Bytes of memory for the txns that are kept for learners.
    pub fn history_bytes(&self) -> usize {
        self.ensemble.as_ref().map_or(0, |ensemble| ensemble.history().memory_bytes())
    }

    /// The current figures.
    pub fn status(&self) -> Status {
        let Replica { pipeline, clients, .. } = self;
        let tree = pipeline.tree();
        let watches = clients.watches().counts();
        Status {
            stats: clients.stats().clone(),
            zxid: pipeline.applied(),
            logged: pipeline.logged(),
            znodes: tree.len() + 1,
            ephemerals: tree.ephemeral_count(),
            content_bytes: tree.content_bytes(),
            data_watches: watches.data,
            child_watches: watches.child,
            sessions: pipeline.sessions().len(),
            local_sessions: clients.local_sessions().len(),
            connections: clients.count(),
            outstanding: pipeline.pending().len(),
            disk_has_room: pipeline.disk_has_room(),
        }
    }

    /// A connection's figures; `None` for a number that is not in use.
    pub fn conn_status(&self, conn: ConnId) -> Option<ConnStatus<'_>> {
        self.clients.status_of(conn)
    }

    /// `srst`: resets the server's counters.
    pub fn reset_stats(&mut self) {
        self.clients.reset_stats();
    }

    /// `crst`: resets the counters of every connection.
    pub fn reset_conn_stats(&mut self) {
        self.clients.reset_conn_stats();
    }

    /// Global sessions, by the ms from now at which they would expire.
    pub fn sessions_by_expiry(&self) -> BTreeMap<i64, Vec<i64>> {
        self.pipeline.sessions().by_expiry()
    }

    /// The same for local sessions; `None` unless new sessions are local.
    pub fn local_sessions_by_expiry(&self) -> Option<BTreeMap<i64, Vec<i64>>> {
        self.clients.opens_locally(&self.config).then(|| self.clients.local_sessions().by_expiry())
    }

    /// The sessions that have ephemerals, with their paths.
    pub fn ephemerals(&self) -> Vec<(i64, Vec<String>)> {
        let tree = self.tree();
        tree.owners()
            .map(|(session, znodes)| (session, znodes.map(|znode| tree.path(znode)).collect()))
            .collect()
    }

    /// The tree's digest at every 128th zxid, oldest first.
    pub fn digests(&self) -> impl Iterator<Item = (Zxid, u64)> + '_ {
        self.pipeline.digests()
    }

    /// The paths that have watches on data, with the sessions that watch them.
    pub fn watched_paths(&self) -> Vec<(String, Vec<i64>)> {
        let mut paths = Vec::new();
        for (path, watchers) in self.clients.watches().iter() {
            let on_data = watchers.filter(|(_, marks)| marks & (mark::ALL & !mark::CHILD) != 0);
            let sessions: Vec<i64> =
                on_data.filter_map(|(conn, _)| Some(self.conn_status(conn)?.session)).collect();
            if !sessions.is_empty() {
                paths.push((path.to_owned(), sessions));
            }
        }
        paths.sort();
        paths
    }

    /// The applied tree.
    pub fn tree(&self) -> &DataTree {
        self.pipeline.tree()
    }

    /// Global sessions and their timeouts in ms.
    pub fn sessions(&self) -> impl Iterator<Item = (i64, i32)> + '_ {
        self.pipeline.sessions().iter()
    }

    /// Whether a global session is known.
    pub fn knows_session(&self, session: i64) -> bool {
        self.pipeline.sessions().find(session).is_some()
    }

    /// The epoch that this server leads, once it is established.
    pub fn leads(&self) -> Option<i64> {
        self.ensemble.as_ref()?.leads()
    }

    /// This server's role.
    pub fn role(&self) -> ServerRole {
        self.ensemble
            .as_ref()
            .map_or(ServerRole::Standalone, |ensemble| ensemble.role(&self.clients))
    }

    /// The last applied txn. Unlike the tree's zxid it is not moved by the beginning of an epoch.
    pub fn applied_txn(&self) -> Zxid {
        self.ensemble.as_ref().map_or(self.pipeline.applied(), |ensemble| ensemble.history().last())
    }

    /// The applied txns that are kept in memory for learners, oldest first.
    pub fn committed_log(&self) -> impl DoubleEndedIterator<Item = Zxid> + '_ {
        self.ensemble.iter().flat_map(|ensemble| ensemble.history().zxids())
    }

    /// Whether a snapshot for the disk has more slices.
    pub fn snapshot_runs(&self) -> bool {
        self.pipeline.has_snapshot_pieces()
    }
}
