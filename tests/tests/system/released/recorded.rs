//! What a released server answered, and the checks that today's answers the same.

use zk_tests::fixture::{RawSession, sorted_strings};
use zk_tests::raw::new_session;
use zk_tests::record;
use zk_wire::Op;
use zk_wire::connect::ConnectRequest;

use super::unpacked::Running;
use super::znodes::{Znodes, as_super, assert_same, served_by};

#[derive(Default)]
pub struct Recorded {
    /// The zxid of the newest transaction.
    pub zxid: i64,
    /// Id and password of each open session.
    pub alive: Vec<(i64, Vec<u8>)>,
    pub closed: Vec<(i64, Vec<u8>)>,
    /// Parents, and the next sequence number of each.
    pub next: Vec<(String, i64)>,
    pub znodes: Znodes,
}

impl Recorded {
    /// The server has all znodes, also after a restart.
    pub fn check_znodes(&self, server: &mut Running) {
        assert_same(&self.znodes, &served_by(server));
        server.restart();
        assert_same(&self.znodes, &served_by(server));
    }

    /// Open sessions resume with their ephemerals, and closed ones stay closed.
    pub fn check_sessions(&self, server: &Running) {
        let resume = |session_id, password: &[u8]| {
            let request =
                ConnectRequest { session_id, password: Some(password), ..new_session(86_400_000) };
            RawSession::with_handshake(server.address, &request).expect("an answer")
        };
        assert!(!self.alive.is_empty());
        for (id, password) in &self.alive {
            let mut conn = resume(*id, password);
            assert_eq!(conn.session.session_id, *id, "the session resumes");
            let owner = format!("{id:#018x}");
            let owned = self.znodes.iter().filter(|(_, znode)| znode["ephemeral_owner"] == owner);
            let owned: Vec<&str> = owned.map(|(path, _)| path.as_str()).collect();
            assert_eq!(sorted_strings(&conn.ok(Op::GET_EPHEMERALS, &record::path("/"))), owned);
        }
        for (id, password) in &self.closed {
            assert_eq!(resume(*id, password).session.session_id, 0, "it was closed");
        }
    }

    /// Sequence numbers and zxids continue after the stored ones.
    pub fn check_writes(&self, server: &Running) {
        let mut conn = as_super(server);
        assert!(!self.next.is_empty());
        for (parent, number) in &self.next {
            let prefix = format!("{}/next-", parent.trim_end_matches('/'));
            let path = conn.create(&prefix, 2);
            assert_eq!(path, format!("{prefix}{number:010}"));
            assert!(conn.stat(&path).czxid > self.zxid, "{path}");
            conn.ok(Op::DELETE, &record::path_int(&path, -1));
        }
    }
}
