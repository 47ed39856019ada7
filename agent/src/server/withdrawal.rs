//! Closes the client connections whose identities have been withdrawn, and ends their sessions.
//!
//! A connection is closed in the turn that loads the new credentials, and its waiting requests are
//! discarded. Ending a session needs a leader, so that request is repeated until it has succeeded.

use std::collections::BTreeMap;

use zk_core::{ConnId, Event};

use super::RunningServer;
use super::clients::ClientFrontend;
use super::credentials::{AcceptedCredentials, WithdrawalCheck};
use crate::log_events::CLIENT_REVOKED;

/// How often to repeat the request to end a session, which is lost if the leader changes.
const END_RETRY_INTERVAL_MS: i64 = 1000;

/// The progress of applying changed credentials to the connected clients.
pub struct WithdrawalState {
    /// The credentials under which all open connections are valid.
    pub checked: AcceptedCredentials,
    /// The sessions that must end. There is at most one entry for each closed connection.
    ending_sessions: Vec<i64>,
    retry_ms: i64,
}

impl WithdrawalState {
    pub fn new(clients: &ClientFrontend) -> WithdrawalState {
        let checked = AcceptedCredentials::of(clients);
        WithdrawalState { checked, ending_sessions: Vec::new(), retry_ms: 0 }
    }
}

impl RunningServer {
    /// Closes every connection whose certificate or login the current credentials reject.
    pub(super) fn close_withdrawn_clients(&mut self) {
        let current = AcceptedCredentials::of(&self.clients);
        let mut check = WithdrawalCheck::new(&self.withdrawals.checked, &current);
        let mut withdrawn: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (slot, conn) in self.clients.table.iter() {
            let status = self.core.replica.conn_status(ConnId(slot));
            let (session, ids) = status.map_or((0, &[][..]), |status| (status.session, status.ids));
            let logins = self.clients.sasl.logins(slot);
            if let Some(withdrawal) = check.find(conn.certificate.as_deref(), &logins, ids) {
                withdrawn.entry(withdrawal).or_default().push((slot, session));
            }
        }
        self.withdrawals.checked = current;

        let mut sessions = Vec::new();
        for (withdrawal, conns) in withdrawn {
            log::warn!(
                "{CLIENT_REVOKED} connections={} ends_sessions={} reason={:?}",
                conns.len(),
                withdrawal.ends_session,
                withdrawal.reason
            );
            for (slot, session) in conns {
                self.clients.table.drop_now(slot);
                if withdrawal.ends_session && session != 0 {
                    sessions.push(session);
                }
            }
        }
        // The core must forget the waiting requests before any other event can release them.
        self.release_closed_clients();
        self.begin_ending_sessions(sessions);
    }

    /// Ends sessions as soon as this server can.
    pub(super) fn begin_ending_sessions(&mut self, sessions: Vec<i64>) {
        for session in sessions {
            self.step(Event::EndSession { session });
            self.withdrawals.ending_sessions.push(session);
            self.withdrawals.retry_ms = self.now.mono_ms + END_RETRY_INTERVAL_MS;
        }
    }

    /// Repeats the request for each withdrawn session that still exists. The loop never sleeps for
    /// longer than the interval, so this needs no deadline.
    #[inline]
    pub(super) fn end_withdrawn_sessions(&mut self) {
        if self.withdrawals.ending_sessions.is_empty()
            || self.now.mono_ms < self.withdrawals.retry_ms
            || !self.view().is_serving()
        {
            return;
        }
        let mut sessions = std::mem::take(&mut self.withdrawals.ending_sessions);
        sessions.retain(|session| self.core.replica.knows_session(*session));
        self.begin_ending_sessions(sessions);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_server::TestServer;

    /// Method: add a session to the list without a request, as if a leader had lost the request.
    #[test]
    fn a_lost_request_to_end_a_session_is_repeated_once_per_interval_until_it_has_ended() {
        let mut test = TestServer::standalone("");
        let (_client, session) = test.open_session();
        let server = &mut test.server;
        server.withdrawals.ending_sessions.push(session);
        server.withdrawals.retry_ms = server.now.mono_ms + 1;
        server.end_withdrawn_sessions();
        assert!(!server.appended, "the request was repeated too early");

        server.now.mono_ms += 1;
        server.end_withdrawn_sessions();
        assert!(server.appended, "the request was not repeated");
        assert_eq!(server.withdrawals.ending_sessions, [session]);
        assert_eq!(server.withdrawals.retry_ms, server.now.mono_ms + END_RETRY_INTERVAL_MS);

        test.until("the session's end", |server| !server.core.replica.knows_session(session));
        test.server.withdrawals.retry_ms = 0;
        test.until("an empty list", |server| server.withdrawals.ending_sessions.is_empty());
    }

    /// Goal: a member that is behind does not take a session that it lacks for one that has ended.
    #[test]
    fn a_member_without_a_leader_keeps_the_sessions_that_must_end() {
        let mut test = TestServer::member("");
        let server = &mut test.server;
        server.begin_ending_sessions(vec![7]);
        server.now.mono_ms += END_RETRY_INTERVAL_MS;
        server.end_withdrawn_sessions();
        assert_eq!(server.withdrawals.ending_sessions, [7]);
    }
}
