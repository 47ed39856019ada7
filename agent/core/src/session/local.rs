//! Stores local sessions. They never appear in transactions or snapshots, and they end when their
//! server stops serving.
//!
//! A session that is being upgraded is in neither the local nor the global table. It is tracked in
//! `upgrading` instead.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::ids::{ClientHandle, ConnId};
use crate::session::SessionTable;

/// The number of ended sessions to remember. Late requests from such a session can arrive only
/// while the leader stays the same.
const ENDED_MAX: usize = 4096;

/// The local sessions of a server.
#[derive(Debug)]
pub struct LocalSessionTable {
    pub table: SessionTable,
    /// The sessions whose createSession is pending, with their clients.
    upgrading: BTreeMap<i64, ClientHandle>,
    /// The global sessions that ended recently.
    ended: BTreeSet<i64>,
    /// The entries of `ended`, oldest first.
    ended_order: VecDeque<i64>,
}

impl LocalSessionTable {
    /// Creates an empty table whose expiry buckets are `tick_ms` wide.
    pub fn new(tick_ms: i32) -> LocalSessionTable {
        let table = SessionTable::new(tick_ms);
        LocalSessionTable {
            table,
            upgrading: BTreeMap::new(),
            ended: BTreeSet::new(),
            ended_order: VecDeque::new(),
        }
    }

    /// Returns whether a session is local or being upgraded.
    pub fn contains(&self, session: i64) -> bool {
        self.table.find(session).is_some() || self.upgrading.contains_key(&session)
    }

    /// Iterates over the sessions that are local or being upgraded.
    pub fn ids(&self) -> impl Iterator<Item = i64> {
        self.table.iter().map(|(id, _)| id).chain(self.upgrading.keys().copied())
    }

    /// Returns the connection that most recently opened or resumed a session.
    pub fn owner(&self, session: i64) -> Option<ConnId> {
        let upgrading = self.upgrading.get(&session).map(|client| client.conn);
        self.table.find(session).map_or(upgrading, |session| session.owner)
    }

    /// Detaches a closed connection from its session.
    pub fn detach(&mut self, session: i64, conn: ConnId) {
        if let Some(session) = self.table.find_mut(session)
            && session.owner == Some(conn)
        {
            session.owner = None;
        }
    }

    /// Marks a local session as being upgraded until its createSession is applied.
    pub fn begin_upgrade(&mut self, session: i64, client: ClientHandle) {
        let local = self.table.remove(session);
        assert!(local.is_some(), "cannot upgrade session {session:#x} because it is not local");
        self.upgrading.insert(session, client);
    }

    /// Finishes an upgrade. Returns the client if this server was upgrading the session.
    pub fn end_upgrade(&mut self, session: i64) -> Option<ClientHandle> {
        self.upgrading.remove(&session)
    }

    /// Remembers that a global session has ended, so that its late writes are not mistaken for
    /// writes from a local session.
    pub fn record_ended(&mut self, session: i64) {
        if self.ended.insert(session) {
            self.ended_order.push_back(session);
        }
        if self.ended_order.len() > ENDED_MAX
            && let Some(oldest) = self.ended_order.pop_front()
        {
            self.ended.remove(&oldest);
        }
    }

    /// Returns whether a global session ended recently.
    pub fn has_ended(&self, session: i64) -> bool {
        self.ended.contains(&session)
    }

    /// Removes all local sessions, including any that are being upgraded.
    pub fn clear(&mut self) {
        self.table.replace(BTreeMap::new());
        self.upgrading.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_ends_are_kept_in_mind() {
        let mut locals = LocalSessionTable::new(100);
        for session in (0..ENDED_MAX as i64 + 2).chain([7]) {
            locals.record_ended(session);
        }
        assert_eq!([0, 1, 2, 7].map(|id| locals.has_ended(id)), [false, false, true, true]);
    }

    #[test]
    fn a_session_on_its_way_up_is_known_until_it_has_arrived() {
        let mut locals = LocalSessionTable::new(100);
        locals.table.add(7, 1000);
        locals.table.find_mut(7).unwrap().owner = Some(ConnId(3));
        assert_eq!((locals.contains(7), locals.owner(7)), (true, Some(ConnId(3))));
        locals.begin_upgrade(7, ClientHandle { conn: ConnId(3), serial: 1 });
        assert!(locals.table.is_empty() && locals.contains(7));
        assert_eq!(locals.owner(7), Some(ConnId(3)));
        assert_eq!(locals.end_upgrade(7), Some(ClientHandle { conn: ConnId(3), serial: 1 }));
        assert_eq!((locals.contains(7), locals.end_upgrade(7)), (false, None));
    }

    #[test]
    fn an_upgrade_ends_with_the_other_local_sessions() {
        let mut locals = LocalSessionTable::new(100);
        locals.table.add(7, 1000);
        locals.begin_upgrade(7, ClientHandle { conn: ConnId(3), serial: 1 });
        locals.clear();
        assert_eq!((locals.contains(7), locals.end_upgrade(7)), (false, None));
    }
}
