//! Checks that the faults of a run leave no trace once the ensemble has recovered and is idle.
//!
//! The checks cover what an operator is shown, and the resources that a server must release.

use std::collections::BTreeSet;

use zk_core::replica::{ConnStatus, EnsembleOverview, ZabPhase};
use zk_core::request::prepare::CONFIG_PATH;
use zk_core::{ConnId, Replica};

use super::SimWorld;
use super::invariants::{InvariantResult, broken};

/// How long an idle ensemble may take to finish its remaining work, such as expiring sessions.
const SETTLE_MS: i64 = 30_000;

impl SimWorld {
    /// Invariant 57: an idle ensemble reaches a state in which all members report the same
    /// ensemble, and no member has leftover work or connections.
    pub(super) fn i57_the_ensemble_comes_to_rest(&mut self) -> InvariantResult {
        self.run_until(SETTLE_MS, |world| world.check_rest().is_ok());
        self.check_rest().map_err(|text| broken("i57_the_ensemble_comes_to_rest", text))
    }

    fn check_rest(&self) -> Result<(), String> {
        let leader = self.newest_leader().and_then(|server| self.servers[server].replica.as_ref());
        let leader = leader.and_then(Replica::overview).ok_or("there is no leader")?;
        let serving = leader.learners.iter().filter(|learner| learner.serves).count();
        if serving != self.servers.len() - 1 || serving != leader.learners.len() {
            return Err(format!("the leader reports the learners {:?}", leader.learners));
        }

        for (server, state) in self.servers.iter().enumerate() {
            let name = |text: String| format!("S{}: {text}", server + 1);
            let replica = state.replica.as_ref().ok_or_else(|| name("it is down".to_owned()))?;
            check_overview(replica, &leader).map_err(name)?;
            check_leftovers(replica, state.conns.keys().copied()).map_err(name)?;
            self.check_peer_links(server).map_err(name)?;
        }
        Ok(())
    }

    /// Checks that a server has at most one connection to each peer on each port.
    fn check_peer_links(&self, server: usize) -> Result<(), String> {
        let mut seen = BTreeSet::new();
        for (end, other) in self.net.links_of(server, self.servers[server].boots) {
            // A server cannot notice that an idle connection has lost its other end.
            let is_complete = self.net.links.contains_key(&other);
            // An unanswered probe stays open until the next probe of that member replaces it.
            let is_probe = self.probed_ends.contains(&end) || self.probed_ends.contains(&other);
            let port = self.net.ports[&end];
            if is_complete && !is_probe && !seen.insert((other.server, port)) {
                return Err(format!("it has two {port:?} connections to S{}", other.server + 1));
            }
        }
        Ok(())
    }
}

fn check_overview(replica: &Replica, leader: &EnsembleOverview) -> Result<(), String> {
    let own = replica.overview().ok_or("it is standalone")?;
    let is_consistent = own.phase == ZabPhase::Broadcast
        && own.leader == Some(leader.me)
        && own.id == leader.id
        && own.accepted_epoch == leader.accepted_epoch
        && own.last_txn == leader.last_txn
        && own.members.version == leader.members.version
        && own.proposed.is_none();
    if !is_consistent {
        return Err(format!("it reports {own:?}, but the leader reports {leader:?}"));
    }

    let tree = replica.tree();
    let published = tree.find(CONFIG_PATH).and_then(|znode| tree.data(znode)).unwrap_or_default();
    if published != own.members.text.as_bytes() {
        let published = String::from_utf8_lossy(published);
        return Err(format!("{CONFIG_PATH} is {published:?} instead of {:?}", own.members.text));
    }
    match replica.data_problem() {
        Some((_, problem)) => Err(problem),
        None => Ok(()),
    }
}

/// Checks for unfinished work. `conns` are the client connections that the shell has.
fn check_leftovers(replica: &Replica, conns: impl Iterator<Item = u32>) -> Result<(), String> {
    let conns = Vec::from_iter(conns.filter_map(|conn| replica.conn_status(ConnId(conn))));
    let status = replica.status();
    // A closed connection stays in the table until its client notices, which may never happen.
    let is_busy = |conn: &ConnStatus<'_>| conn.is_open && (conn.paused || conn.outstanding > 0);
    let is_gone = |conn: ConnId| replica.conn_status(conn).is_none();
    let mut watchers = replica.watches().iter().flat_map(|(_, watchers)| watchers);
    let sessions = [false, true].map(|is_local| replica.sessions_from(is_local, i64::MIN));
    let mut owners = sessions.into_iter().flatten().filter_map(|session| session.conn);
    let leftovers = [
        ("a request in progress", !replica.is_idle()),
        ("a transaction in progress", !replica.is_settled()),
        ("a pinned transaction cache", replica.is_txn_cache_pinned()),
        ("a snapshot in progress", replica.is_writing_snapshot()),
        ("a snapshot transfer", replica.tree().is_snapshot_running()),
        ("a full disk", !status.has_disk_space),
        ("an unknown connection", status.connections != conns.len()),
        ("a watch of a closed connection", watchers.any(|(conn, _)| is_gone(conn))),
        ("a session on a closed connection", owners.any(is_gone)),
        ("a busy connection", conns.iter().any(is_busy)),
    ];
    match leftovers.iter().find(|(_, exists)| *exists) {
        Some((leftover, _)) => Err(format!("it still has {leftover}: {status:?}, {conns:?}")),
        None => Ok(()),
    }
}
