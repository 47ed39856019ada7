//! Local sessions: what they may do, how they end, and an upgrade whose leader fails.

use zk_wire::connect::{ConnectRequest, ConnectResponse};
use zk_wire::header::ReplyHeader;
use zk_wire::request::encode_create;
use zk_wire::{Acl, Code, Op, Zxid};

use super::testbed::{NEW_SESSION, TestEnsemble};
use crate::config::LocalSessionMode;
use crate::event::Event;
use crate::hash::SeededRng;
use crate::ids::ConnId;
use crate::members::Sid;

const ANN: ConnId = ConnId(1);
const BEN: ConnId = ConnId(2);
const TIMEOUT_MS: i32 = 6_000;

/// Three servers under server 3.
fn three(sessions: LocalSessionMode) -> TestEnsemble {
    let mut bed = TestEnsemble::with(&[1, 2, 3], move |config| config.local_sessions = sessions);
    assert_eq!(bed.leader(), Some(3), "{}", bed.logs());
    let xid = bed.create(2, "/first");
    assert_eq!(bed.answer(2, xid), Some(Code::OK), "{}", bed.logs());
    bed
}

fn hello(session: Option<&ConnectResponse>) -> ConnectRequest<'_> {
    ConnectRequest {
        timeout_ms: TIMEOUT_MS,
        session_id: session.map_or(0, |session| session.session_id),
        password: session.map(|session| &session.password[..]),
        ..NEW_SESSION
    }
}

fn create(path: &str, flags: i32) -> Vec<u8> {
    let mut body = Vec::new();
    encode_create(&mut body, path, Some(b"x"), &Acl::open(), flags, None);
    body
}

fn session_of(bed: &TestEnsemble, sid: Sid, conn: ConnId) -> ConnectResponse {
    let guest = &bed.nodes[&sid].extra_clients[&conn];
    guest.connect_response.clone().unwrap_or_else(|| panic!("no answer: {}", bed.logs()))
}

/// A new session on a server.
fn open(bed: &mut TestEnsemble, sid: Sid, conn: ConnId) -> ConnectResponse {
    bed.connect_client(sid, conn, &hello(None));
    session_of(bed, sid, conn)
}

/// A client comes back to its session on some server; whether that was granted.
fn reattach(bed: &mut TestEnsemble, sid: Sid, conn: ConnId, old: &ConnectResponse) -> bool {
    bed.connect_client(sid, conn, &hello(Some(old)));
    bed.deliver();
    session_of(bed, sid, conn).session_id == old.session_id
}

fn replies(bed: &TestEnsemble, sid: Sid, conn: ConnId) -> &[ReplyHeader] {
    &bed.nodes[&sid].extra_clients[&conn].replies
}

fn codes(bed: &TestEnsemble, sid: Sid, conn: ConnId) -> Vec<(i32, Code)> {
    replies(bed, sid, conn).iter().map(|reply| (reply.xid, reply.code)).collect()
}

fn zxid(bed: &TestEnsemble, sid: Sid) -> Zxid {
    bed.nodes[&sid].replica.as_ref().unwrap().tree().last_zxid()
}

fn knows(bed: &TestEnsemble, sid: Sid, session: &ConnectResponse) -> bool {
    bed.nodes[&sid].replica.as_ref().unwrap().knows_session(session.session_id)
}

fn locals(bed: &TestEnsemble, sid: Sid) -> usize {
    bed.nodes[&sid].replica.as_ref().unwrap().status().local_sessions
}

/// Every ephemeral belongs to an existing session.
fn assert_owned(bed: &TestEnsemble) {
    for node in bed.nodes.values() {
        let Some(replica) = &node.replica else { continue };
        for (session, paths) in replica.ephemerals() {
            assert!(replica.knows_session(session), "{paths:?} of {session:#x}: {}", bed.logs());
        }
    }
}

#[test]
fn a_local_session_is_in_no_txn_and_writes_all_the_same() {
    for sid in [1, 3] {
        let mut bed = three(LocalSessionMode::On);
        let before = zxid(&bed, sid);
        let ann = open(&mut bed, sid, ANN);
        assert_eq!(ann.session_id >> 56, sid);
        bed.advance_time(500);
        assert_eq!((zxid(&bed, sid), locals(&bed, sid)), (before, 1));
        assert!(!knows(&bed, sid, &ann));
        bed.send(sid, ANN, 1, Op::CREATE, &create("/a", 0));
        bed.send(sid, ANN, 2, Op::CREATE, &create("/a/b", 2));
        // It ends at once and is answered in order; later requests are ignored.
        bed.send(sid, ANN, 3, Op::CLOSE_SESSION, &[]);
        assert_eq!(locals(&bed, sid), 0);
        bed.send(sid, ANN, 4, Op::CREATE, &create("/late", 1));
        bed.deliver();
        let expected = [1, 2, 3].map(|xid| (xid, Code::OK));
        assert_eq!(codes(&bed, sid, ANN), expected, "{}", bed.logs());
        assert!(bed.nodes[&sid].extra_clients[&ANN].closed);
        // There were only two transactions.
        assert_eq!(replies(&bed, sid, ANN)[2].zxid, Zxid(before.0 + 2));
        for sid in 1..=3 {
            assert!(bed.has(sid, "/a/b0000000000") && !bed.has(sid, "/late"));
        }
    }
}

#[test]
fn a_local_session_lives_and_ends_with_its_server() {
    let mut bed = three(LocalSessionMode::On);
    let (ann, ben) = (open(&mut bed, 1, ANN), open(&mut bed, 1, BEN));
    // Ann is heard of, from two connections one after the other; Ben is not.
    for _ in 0..8 {
        bed.advance_time(1_000);
        bed.send(1, ANN, -2, Op::PING, &[]);
    }
    assert!(bed.nodes[&1].extra_clients[&BEN].closed, "{}", bed.logs());
    assert!(!bed.nodes[&1].extra_clients[&ANN].closed, "{}", bed.logs());
    assert!(!reattach(&mut bed, 1, BEN, &ben), "it has expired");
    assert!(reattach(&mut bed, 1, BEN, &ann));
    assert!(bed.nodes[&1].extra_clients[&ANN].closed, "one connection at a time");
    for elsewhere in [2, 3] {
        assert!(!reattach(&mut bed, elsewhere, ANN, &ann), "only server 1 knows it");
    }
    let mut forged = ann.clone();
    forged.password[0] ^= 1;
    bed.step(1, Event::ClientClosed { conn: ANN });
    assert!(!reattach(&mut bed, 1, ANN, &forged));
    let at_leader = open(&mut bed, 3, ConnId(5));
    assert!(!reattach(&mut bed, 2, ConnId(5), &at_leader), "the leader's own is local, too");
    // Another leader: local sessions do not outlive the role of their server.
    bed.crash(3);
    bed.advance_time(5_000);
    assert!(bed.leader().is_some(), "{}", bed.logs());
    assert_eq!(locals(&bed, 1), 0);
    assert!(!reattach(&mut bed, 1, ConnId(6), &ann));
}

/// Goal: without session upgrades, creating an ephemeral znode fails with ZooKeeper's error, and
/// uses a zxid like any failed write.
#[test]
fn an_ephemeral_is_refused_without_upgrading() {
    for sid in [1, 3] {
        let mut bed = three(LocalSessionMode::On);
        open(&mut bed, sid, ANN);
        let before = zxid(&bed, sid);
        bed.send(sid, ANN, 1, Op::CREATE, &create("/a", 0));
        bed.send(sid, ANN, 2, Op::CREATE, &create("/e", 1));
        bed.send(sid, ANN, 3, Op::CREATE2, &create("/e", 3));
        bed.send(sid, ANN, 4, Op::CREATE, &create("/a", 7));
        bed.send(sid, ANN, 5, Op::CREATE_CONTAINER, &create("/c", 1));
        bed.send(sid, ANN, 6, Op::CREATE, &create("/b", 0));
        bed.deliver();
        let local = Code::EPHEMERAL_ON_LOCAL_SESSION;
        let expected =
            [Code::OK, local, local, Code::BAD_ARGUMENTS, Code::SESSION_EXPIRED, Code::OK];
        let found: Vec<Code> = replies(&bed, sid, ANN).iter().map(|reply| reply.code).collect();
        assert_eq!(found, expected, "{}", bed.logs());
        assert_eq!(zxid(&bed, sid).0, before.0 + 6);
    }
}

#[test]
fn an_ephemeral_makes_a_session_the_ensembles() {
    for sid in [1, 3] {
        let mut bed = three(LocalSessionMode::Upgraded);
        let ann = open(&mut bed, sid, ANN);
        let before = zxid(&bed, sid);
        bed.send(sid, ANN, 1, Op::CREATE, &create("/a", 0));
        bed.send(sid, ANN, 2, Op::CREATE, &create("/e", 1));
        bed.send(sid, ANN, 3, Op::EXISTS, b"\0\0\0\x02/e\0");
        bed.send(sid, ANN, 4, Op::CREATE2, &create("/f", 1));
        bed.deliver();
        let expected = [1, 2, 3, 4].map(|xid| (xid, Code::OK));
        assert_eq!(codes(&bed, sid, ANN), expected, "{}", bed.logs());
        // The session has a transaction of its own between the two.
        let zxids: Vec<i64> = replies(&bed, sid, ANN).iter().map(|r| r.zxid.0).collect();
        let at = before.0;
        assert_eq!(zxids, [at + 1, at + 3, zxids[2], at + 4]);
        assert_eq!(locals(&bed, sid), 0);
        assert_owned(&bed);
        assert!((1..=3).all(|sid| knows(&bed, sid, &ann)));
        // It moves like any other, and its old connection ends with its next write.
        let elsewhere = if sid == 1 { 2 } else { 1 };
        assert!(reattach(&mut bed, elsewhere, BEN, &ann), "{}", bed.logs());
        bed.send(sid, ANN, 5, Op::CREATE, &create("/g", 0));
        bed.deliver();
        assert!(bed.nodes[&sid].extra_clients[&ANN].closed && !bed.has(1, "/g"));
        bed.send(elsewhere, BEN, 1, Op::CLOSE_SESSION, &[]);
        bed.deliver();
        assert!((1..=3).all(|sid| !bed.has(sid, "/e") && !knows(&bed, sid, &ann)));
        assert!(bed.has(1, "/a"));
    }
}

/// Goal: all requests after a client's first ephemeral belong to one session, up to its close.
#[test]
fn a_session_that_is_upgraded_and_closed_at_once_leaves_nothing() {
    for sid in [1, 3] {
        let mut bed = three(LocalSessionMode::Upgraded);
        let ann = open(&mut bed, sid, ANN);
        bed.delayed.extend([2]);
        for (xid, path) in [(1, "/e"), (2, "/f")] {
            bed.send(sid, ANN, xid, Op::CREATE, &create(path, 1));
        }
        bed.send(sid, ANN, 3, Op::CLOSE_SESSION, &[]);
        bed.send(sid, ANN, 4, Op::CREATE, &create("/g", 1));
        bed.deliver();
        bed.release(2);
        bed.advance_time(100);
        let codes = codes(&bed, sid, ANN);
        assert_eq!(codes, [1, 2, 3].map(|xid| (xid, Code::OK)), "{}", bed.logs());
        assert_owned(&bed);
        for other in 1..=3 {
            assert!(!knows(&bed, other, &ann));
            assert!(["/e", "/f", "/g"].iter().all(|path| !bed.has(other, path)));
        }
    }
}

#[test]
fn a_client_that_comes_back_while_it_is_upgraded_keeps_its_session() {
    for sid in [1, 3] {
        let mut bed = three(LocalSessionMode::Upgraded);
        let ann = open(&mut bed, sid, ANN);
        // No other server acknowledges for now.
        bed.delayed.extend((1..=3).filter(|other| *other != sid));
        bed.send(sid, ANN, 1, Op::CREATE, &create("/e", 1));
        bed.deliver();
        bed.connect_client(sid, BEN, &hello(Some(&ann)));
        bed.deliver();
        assert!(bed.nodes[&sid].extra_clients[&ANN].closed, "one connection at a time");
        for other in (1..=3).filter(|other| *other != sid) {
            bed.release(other);
        }
        bed.advance_time(200);
        let again = session_of(&bed, sid, BEN);
        assert_eq!(again.session_id, ann.session_id, "{}", bed.logs());
        bed.send(sid, BEN, 2, Op::CREATE, &create("/f", 1));
        bed.deliver();
        assert_eq!(codes(&bed, sid, BEN), [(2, Code::OK)], "{}", bed.logs());
        assert_owned(&bed);
        assert!(bed.has(1, "/e") && knows(&bed, 2, &ann) && locals(&bed, sid) == 0);
    }
}

/// Goal: if the leader fails during an upgrade, the upgrade happens completely or not at all: no
/// ephemeral is without its session, and a session that was not upgraded has expired.
/// Method: the leader fails before the request arrives, when only it has the transaction, and when
/// a follower has it too; with a client of a follower and of the leader.
#[test]
fn a_leader_that_goes_in_the_middle_of_an_upgrade_leaves_all_or_nothing() {
    for (at, held) in [(1, &[3][..]), (1, &[1, 2]), (1, &[1]), (3, &[1, 2]), (3, &[1])] {
        let mut bed = three(LocalSessionMode::Upgraded);
        let ann = open(&mut bed, at, ANN);
        bed.delayed.extend(held);
        bed.send(at, ANN, 1, Op::CREATE, &create("/e", 1));
        bed.deliver();
        bed.crash(3);
        bed.drop_delayed();
        bed.delayed.clear();
        bed.advance_time(5_000);
        let leader = bed.leader().unwrap_or_else(|| panic!("{}", bed.logs()));
        assert_owned(&bed);
        let happened = knows(&bed, leader, &ann);
        assert_eq!(happened, held.len() == 1 && held != [3], "{held:?} {}", bed.logs());
        assert_eq!(happened, bed.has(leader, "/e"), "{held:?} {}", bed.logs());
        assert_eq!(reattach(&mut bed, 1, BEN, &ann), happened, "{held:?} {}", bed.logs());
        bed.start(3);
        bed.advance_time(3_000);
        assert_owned(&bed);
        assert_eq!(bed.has(3, "/e"), happened, "{held:?} {}", bed.logs());
        // A session whose client does not return expires.
        bed.step(1, Event::ClientClosed { conn: BEN });
        bed.advance_time(i64::from(TIMEOUT_MS) + 3_000);
        assert!((1..=3).all(|sid| !bed.has(sid, "/e") && !knows(&bed, sid, &ann)));
    }
}

/// Goal: a closeSession in the throttle takes effect although its client is gone, for local and
/// global sessions, and only the leader makes its transaction.
#[test]
fn an_end_that_waits_in_the_throttle_is_carried_out() {
    for sessions in [LocalSessionMode::Off, LocalSessionMode::On] {
        let mut bed = TestEnsemble::with(&[1, 2, 3], move |config| {
            config.local_sessions = sessions;
            config.throttle_requests_max = 1;
        });
        for (sid, path) in [(1, "/at1"), (2, "/at2")] {
            let xid = bed.create(sid, path);
            assert_eq!(bed.answer(sid, xid), Some(Code::OK), "{}", bed.logs());
        }
        for (sid, conn) in [(1, ANN), (3, BEN)] {
            bed.connect_client(sid, conn, &hello(None));
            bed.deliver();
        }
        let ann = session_of(&bed, 1, ANN);
        // Server 1 has an uncommitted transaction while the leader receives nothing.
        bed.send(3, BEN, 1, Op::CREATE, &create("/b", 0));
        bed.delayed.insert(3);
        bed.deliver();
        assert_eq!(bed.replica(1).status().outstanding, 1, "the throttle is not reached");
        bed.send(1, ANN, 1, Op::CLOSE_SESSION, &[]);
        bed.step(1, Event::ClientClosed { conn: ANN });
        bed.deliver();
        bed.release(3);
        bed.advance_time(200);
        assert!(bed.has(1, "/b") && !knows(&bed, 1, &ann), "{}", bed.logs());
        assert!((1..=3).all(|sid| zxid(&bed, sid) == zxid(&bed, 1)), "{}", bed.logs());
        assert_eq!(locals(&bed, 1), usize::from(sessions == LocalSessionMode::On));
    }
}

/// A leader takes a session that it does not know for another server's, but not one of its own.
#[test]
fn a_leader_knows_its_own() {
    let accepts = |sessions, session| {
        let mut bed = three(sessions);
        let leader = bed.replica(3);
        leader
            .clients
            .session_error(&leader.config, &mut leader.pipeline, Op::CREATE, session, None)
            .is_none()
    };
    assert!(
        accepts(LocalSessionMode::On, 1 << 56) && !accepts(LocalSessionMode::On, (3 << 56) + 7)
    );
    // As in a ZooKeeper leader, a server ID above 127 never matches.
    assert!(accepts(LocalSessionMode::On, i64::MIN) && !accepts(LocalSessionMode::On, 3 << 56));
    assert!(!accepts(LocalSessionMode::Off, 1 << 56));
}

/// Random actions of clients, and what the clients must find.
struct Workload {
    bed: TestEnsemble,
    rng: SeededRng,
    next_conn: u32,
    /// Server, connection and xids of creates of ephemerals, with their paths.
    asked: Vec<(Sid, ConnId, i32, String)>,
    sessions: Vec<ConnectResponse>,
    conns: Vec<(Sid, ConnId)>,
}

impl Workload {
    fn one<T: Clone>(&mut self, of: impl Fn(&Workload) -> &Vec<T>) -> Option<T> {
        let count = of(self).len() as u64;
        let at = self.rng.below(count) as usize;
        of(self).get(at).cloned()
    }

    fn greet(&mut self, sid: Sid, session: Option<&ConnectResponse>) {
        let conn = ConnId(self.next_conn);
        self.next_conn += 1;
        self.bed.connect_client(sid, conn, &hello(session));
        self.conns.push((sid, conn));
        if let Some(greeted) = &self.bed.nodes[&sid].extra_clients[&conn].connect_response
            && session.is_none()
        {
            self.sessions.push(greeted.clone());
        }
    }

    /// Some pipelined requests, perhaps followed by a close.
    fn ask(&mut self, number: i32) {
        let Some((sid, conn)) = self.one(|many| &many.conns) else { return };
        for xid in 1..=1 + self.rng.below(3) as i32 {
            let flags = self.rng.below(2) as i32;
            let path = format!("/n{number}-{xid}");
            let xid = number * 10 + xid;
            self.bed.send(sid, conn, xid, Op::CREATE, &create(&path, flags));
            if flags == 1 {
                self.asked.push((sid, conn, xid, path));
            }
        }
        if self.rng.below(8) == 0 {
            self.bed.send(sid, conn, number * 10, Op::CLOSE_SESSION, &[]);
        }
    }

    fn step(&mut self, number: i32) {
        let sid = 1 + self.rng.below(3) as Sid;
        let runs = self.bed.nodes[&sid].replica.is_some();
        match self.rng.below(20) {
            0..=2 if runs => self.greet(sid, None),
            3..=4 if runs => {
                let session = self.one(|many| &many.sessions);
                self.greet(sid, session.as_ref());
            }
            5..=10 => self.ask(number),
            11 => {
                if let Some((sid, conn)) = self.one(|many| &many.conns) {
                    self.bed.step(sid, Event::ClientClosed { conn });
                }
            }
            12 if runs => {
                self.bed.crash(sid);
                self.conns.retain(|(at, _)| *at != sid);
            }
            13..=14 if !runs => self.bed.start(sid),
            15 => drop(self.bed.delayed.insert(sid)),
            16 => self.bed.release(sid),
            17 => self.bed.advance_time(self.rng.below(3_000) as i64),
            _ => self.bed.deliver(),
        }
    }

    /// An acknowledged ephemeral exists at the client's server, unless its session has ended.
    fn look(&mut self) {
        assert_owned(&self.bed);
        for (sid, conn, xid, path) in std::mem::take(&mut self.asked) {
            let node = &self.bed.nodes[&sid];
            let Some(guest) = node.extra_clients.get(&conn) else { continue };
            let Some(reply) = guest.replies.iter().find(|reply| reply.xid == xid) else {
                self.asked.push((sid, conn, xid, path));
                continue;
            };
            let session = guest.connect_response.as_ref().expect("it was answered").session_id;
            let replica = node.replica.as_ref().expect("its guests are there");
            let owned =
                replica.tree().find(&path).map(|at| replica.tree().stat(at).ephemeral_owner);
            assert!(
                reply.code != Code::OK || owned == Some(session) || !replica.knows_session(session),
                "{path} of {session:#x} belongs to {owned:?}: {}",
                self.bed.logs()
            );
        }
    }
}

#[test]
fn upgrades_by_chance_leave_no_ephemeral_without_a_session() {
    let mut upgraded = 0;
    for seed in 1..=100 {
        let bed = three(LocalSessionMode::Upgraded);
        let mut many = Workload {
            bed,
            rng: SeededRng::new(seed),
            next_conn: 1,
            asked: Vec::new(),
            sessions: Vec::new(),
            conns: Vec::new(),
        };
        // Printed when the test fails.
        many.bed.nodes.get_mut(&1).unwrap().lines.push(format!("seed {seed}"));
        for number in 1..=120 {
            many.step(number);
            many.look();
        }
        let Workload { mut bed, conns, .. } = many;
        for sid in 1..=3 {
            bed.release(sid);
            if bed.nodes[&sid].replica.is_none() {
                bed.start(sid);
            }
            let count = |line: &&String| line.contains("session: upgrading");
            upgraded += bed.nodes[&sid].lines.iter().filter(count).count();
        }
        // All clients leave; only persistent znodes remain.
        bed.advance_time(20_000);
        for (sid, conn) in conns {
            bed.step(sid, Event::ClientClosed { conn });
        }
        for node in bed.nodes.values() {
            assert!(node.serves, "{}", bed.logs());
        }
        bed.advance_time(25_000);
        let xid = bed.create(1, "/last");
        assert_eq!(bed.answer(1, xid), Some(Code::OK), "{}", bed.logs());
        for sid in 1..=3 {
            let replica = bed.nodes[&sid].replica.as_ref().unwrap();
            assert_eq!(replica.sessions().count(), 0, "{}", bed.logs());
            // The one that has just written, and is not upgraded for that.
            assert_eq!(locals(&bed, sid), usize::from(sid == 1), "{}", bed.logs());
            assert_eq!(replica.ephemerals(), [], "{}", bed.logs());
            assert_eq!(zxid(&bed, sid), zxid(&bed, 1), "{}", bed.logs());
        }
    }
    assert!(upgraded > 200, "{upgraded} were upgraded");
}

#[test]
fn a_late_write_of_an_ended_session_is_not_taken_for_a_local_one() {
    let mut bed = three(LocalSessionMode::Upgraded);
    let ann = open(&mut bed, 1, ANN);
    bed.send_create(1, ANN, "/e", 1);
    bed.delayed.insert(1);
    bed.step(3, Event::EndSession { session: ann.session_id });
    bed.deliver();
    bed.send_create(1, ANN, "/late", 0);
    bed.release(1);
    assert!(!bed.has(3, "/late"));
}

#[test]
fn an_expiring_local_session_does_not_close_the_next_user_of_its_connection_id() {
    let mut bed = three(LocalSessionMode::On);
    open(&mut bed, 1, ANN);
    bed.step(1, Event::ClientClosed { conn: ANN });
    bed.open_session(1, ANN, 20_000);
    bed.advance_time(i64::from(TIMEOUT_MS) + 1_500);
    assert_eq!((locals(&bed, 1), bed.client(1, ANN).closed), (1, false));
}

#[test]
fn an_upgrade_does_not_return_the_session_to_a_connection_that_is_closing() {
    let mut bed = three(LocalSessionMode::Upgraded);
    let ann = open(&mut bed, 3, ANN);
    bed.slow.extend([1, 2, 3]);
    bed.send_create(3, ANN, "/e", 1);
    bed.begin_closing(3, ANN);
    bed.resume_session(3, BEN, ann.session_id);
    (1..=3).for_each(|sid| bed.resume_disk(sid));
    let session = bed.replica(3).sessions_from(false, ann.session_id).next().unwrap();
    assert_eq!(session.conn, Some(BEN));
}

/// Method: the close is proposed before the upgrade is applied, and the write arrives in between.
#[test]
fn a_session_that_is_closed_during_its_upgrade_accepts_no_further_write() {
    let mut bed = TestEnsemble::with(&[1], |config| {
        config.local_sessions = LocalSessionMode::Upgraded;
    });
    open(&mut bed, 1, ANN);
    bed.slow.insert(1);
    bed.send_create(1, ANN, "/e", 1);
    bed.send(1, ANN, 2, Op::CLOSE_SESSION, &[]);
    bed.step(1, Event::Durable { zxid: bed.nodes[&1].log[0].0 });
    bed.send_create(1, ANN, "/late", 1);
    bed.resume_disk(1);
    assert!(bed.client(1, ANN).closed && !bed.has(1, "/late"));
}

/// Method: only the upgrade reaches the followers, and the leader rejoins without a restart.
#[test]
fn an_upgraded_session_survives_a_close_that_was_lost_with_its_leader() {
    let mut bed = three(LocalSessionMode::Upgraded);
    let ann = open(&mut bed, 3, ANN);
    bed.delayed.insert(3);
    bed.send_create(3, ANN, "/e", 1);
    bed.delayed.extend([1, 2]);
    bed.send(3, ANN, 2, Op::CLOSE_SESSION, &[]);
    bed.deliver();
    bed.drop_delayed();
    for sid in [1, 2] {
        let peer = bed.quorum_link(sid);
        bed.step(sid, Event::PeerClosed { peer });
        bed.delayed.remove(&sid);
    }
    bed.advance_time(3_500);
    bed.drop_delayed();
    bed.delayed.clear();
    bed.advance_time(1_500);
    assert_eq!((bed.leader(), bed.nodes[&3].serves), (Some(2), true), "{}", bed.logs());

    bed.resume_session(3, BEN, ann.session_id);
    bed.deliver();
    bed.send_create(3, BEN, "/f", 1);
    assert_eq!(codes(&bed, 3, BEN), [(1, Code::OK)], "{}", bed.logs());
}

#[test]
fn a_throttled_write_after_the_close_of_a_local_session_is_dropped() {
    let mut bed = TestEnsemble::with(&[1], |config| {
        config.local_sessions = LocalSessionMode::On;
        config.throttle_requests_max = 2;
    });
    open(&mut bed, 1, ANN);
    bed.slow.insert(1);
    bed.send_create(1, ANN, "/a", 0);
    bed.send_create(1, ANN, "/b", 0);
    bed.send(1, ANN, 2, Op::CLOSE_SESSION, &[]);
    bed.send_create(1, ANN, "/late", 0);
    bed.step(1, Event::Durable { zxid: bed.nodes[&1].log[0].0 });
    bed.resume_disk(1);
    assert_eq!(codes(&bed, 1, ANN), [1, 1, 2].map(|xid| (xid, Code::OK)));
    assert_eq!(bed.nodes[&1].log.len(), 2);
}

#[test]
fn a_session_that_is_resumed_elsewhere_during_its_upgrade_loses_its_old_connection() {
    let mut bed = three(LocalSessionMode::Upgraded);
    let ann = open(&mut bed, 3, ANN);
    bed.slow.extend([1, 2, 3]);
    bed.send(3, ANN, 1, Op::CREATE, &create("/e", 1));
    bed.connect_client(1, BEN, &hello(Some(&ann)));
    bed.deliver();
    (1..=3).for_each(|sid| bed.resume_disk(sid));
    assert_eq!(session_of(&bed, 1, BEN).session_id, ann.session_id);
    assert!(bed.client(3, ANN).closed);
    assert_eq!(codes(&bed, 3, ANN), []);
}
