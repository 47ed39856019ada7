//! Real servers keep their clients through elections and restarts. The simulator has the exact schedules.

use std::fs::File;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use zk_agent::disk::directory::layout::{list_segments, list_snapshots};
use zk_agent::handover::state::HandoverState;
use zk_agent::sys::file::drop_cache;
use zk_tests::crowd::{ClientCrowd, CrowdStats};
use zk_tests::ensemble::{TestEnsemble, TestMember};
use zk_tests::fixture::RawSession;
use zk_tests::program::run;
use zk_tests::raw::{framed, new_session, request};
use zk_tests::server::{ServerKind, TestServer, TestServerOptions};
use zk_tests::service_manager::StoredHandover;
use zk_tests::{record, wait};
use zk_wire::header::xid;
use zk_wire::watch::event;
use zk_wire::{Acl, Code, Op};

/// A busy machine may need longer for startup than the default allows.
const PATIENT: &str = "agent.holdMs=60000";
const LARGE_BYTES: usize = 1_000_000;

fn three(lines: &[&str]) -> (TestEnsemble, ClientCrowd) {
    let members = TestMember::all(&[(ServerKind::Ours, "participant"); 3]);
    let mut ensemble = TestEnsemble::start_with(&members, |_, it| it.managed().lines(lines));
    ensemble.wait_serving(3);
    let addresses = [0, 1, 2].map(|at| ensemble.address(at));
    let crowd = ClientCrowd::start(&addresses, 60, Duration::from_millis(50));
    crowd.take();
    (ensemble, crowd)
}

fn alone(lines: &[&str]) -> (TestServer, RawSession) {
    let server = TestServer::start(
        TestServerOptions::new(ServerKind::Ours).managed().line(PATIENT).lines(lines),
    );
    let conn =
        RawSession::with_handshake(server.address(), &new_session(40_000)).expect("a session");
    (server, conn)
}

#[track_caller]
fn assert_unnoticed(noticed: &[CrowdStats], ensemble: &TestEnsemble) {
    let sum = CrowdStats::sum(noticed);
    assert!(sum.closed == 0 && sum.errors.is_empty(), "{sum}\n{}", ensemble.output());
}

#[test]
fn only_the_clients_of_a_killed_leader_are_disconnected() {
    let (mut ensemble, crowd) = three(&[PATIENT]);
    for _ in 0..3 {
        let leader = ensemble.wait_serving(3);
        ensemble.respawn(leader);
        ensemble.wait_serving(3);
        let mut noticed = crowd.take();
        assert_eq!(noticed.remove(leader).closed, 20);
        assert_unnoticed(&noticed, &ensemble);
    }
    assert!(ensemble.output().contains("clients: released count=20 closed=0"));
}

#[test]
fn with_a_hold_of_zero_an_election_disconnects_all() {
    let (mut ensemble, crowd) = three(&["agent.holdMs=0"]);
    let leader = ensemble.wait_serving(3);
    ensemble.restart_keeping_config(leader);
    ensemble.wait_serving(3);
    let noticed = CrowdStats::sum(&crowd.take());
    assert!(noticed.closed >= 60 && noticed.errors.is_empty(), "{noticed}");
    assert!(!ensemble.output().contains("clients: held"));
}

#[test]
fn a_rolling_restart_disconnects_nobody() {
    for threads in ["ioThreads=1", "ioThreads=2"] {
        let (mut ensemble, crowd) = three(&[PATIENT, threads]);
        for at in [2, 1, 0] {
            ensemble.restart_keeping_config(at);
            ensemble.wait_serving(3);
            assert_unnoticed(&crowd.take(), &ensemble);
            ensemble.servers[at].wait_line("start: adopted connections=20 closed=0");
        }
    }
}

#[test]
fn too_many_held_reads_close_only_their_connections() {
    exceed_the_held_request_limit(Op::GET_DATA, |_| record::path_watch("/large", false));
}

/// Followers elect a new leader if theirs is silent for 1.5 s. An unoptimized leader that shares its
/// cores with many other tests can need longer than that for 33 MB of simultaneous writes.
#[test]
#[ignore = "needs an optimized server"]
fn too_many_held_writes_close_only_their_connections() {
    let data = vec![7; LARGE_BYTES];
    exceed_the_held_request_limit(Op::CREATE, |index| {
        record::create(&format!("/{index}"), &data, 0)
    });
}

/// Sends one large request on each of 40 held connections, and checks that the 33 within the limit
/// are served after the hold.
fn exceed_the_held_request_limit(op: Op, make_request: impl Fn(usize) -> Vec<u8>) {
    let members = TestMember::all(&[(ServerKind::Ours, "participant"); 3]);
    // A hold also ends after a third of the session timeout.
    let lines = [PATIENT, "maxSessionTimeout=180000"];
    let mut ensemble = TestEnsemble::start_with(&members, |_, it| it.lines(&lines));
    let leader = ensemble.wait_serving(3);
    let follower = (leader + 1) % 3;
    let other = (leader + 2) % 3;
    let open = |_| {
        RawSession::with_handshake(ensemble.address(follower), &new_session(180_000))
            .expect("a session")
    };
    let mut conns = Vec::from_iter((0..40).map(open));
    conns[0].ok(Op::CREATE, &record::create("/large", &vec![7; LARGE_BYTES], 0));
    [other, leader].into_iter().for_each(|at| ensemble.servers[at].kill());
    ensemble.servers[follower].wait_line("clients: held count=40");
    for (index, conn) in conns.iter_mut().enumerate() {
        conn.send(op, &make_request(index));
    }
    // The server reads them in any order, so any of them may be the first that is too much.
    let is_closed =
        |conn: &mut RawSession| matches!(conn.receive_within(Duration::from_millis(1)), Ok(None));
    let closed = wait::value("a connection is closed", || conns.iter_mut().position(is_closed));
    conns.remove(closed);
    ensemble.respawn(other);
    let replies = Vec::from_iter(conns.iter_mut().filter_map(RawSession::receive_or_end));
    assert!(replies.iter().all(|reply| reply.header.code == Code::OK));
    assert!((33..40).contains(&replies.len()), "{}", ensemble.output());
    ensemble.servers[follower].wait_line("too many requests are waiting");
}

/// Goal: a connection keeps its identities, its watches of each kind, and a frame that has half arrived.
#[test]
fn a_standalone_server_hands_over_all_that_a_connection_has() {
    for threads in ["ioThreads=1", "ioThreads=2"] {
        let (mut server, mut conn) = alone(&[threads]);
        conn.raw.send_request(xid::AUTH, Op::AUTH, &record::auth("digest", b"ann:secret"));
        assert_eq!(conn.receive().header.code, Code::OK);
        conn.ok(
            Op::CREATE,
            &record::create_acl("/ann", Some(b"x"), &[Acl::new(31, "auth", "")], 1),
        );
        conn.ok(Op::GET_CHILDREN, &record::path_watch("/", true));
        conn.ok(Op::ADD_WATCH, &record::path_int("/new", 1));
        let read = framed(&request(77, Op::GET_DATA, &record::path_watch("/ann", false)));
        conn.raw.send(&[&framed(&request(xid::PING, Op::PING, &[]))[..], &read[..9]].concat());
        assert_eq!(conn.receive().header.xid, xid::PING);
        server.terminate();
        conn.raw.send(&read[9..]);
        server.restart();
        let reply = conn.receive().header;
        assert_eq!((reply.xid, reply.code), (77, Code::OK));
        let mut other = RawSession::open(server.address());
        assert_eq!(other.code(Op::GET_DATA, &record::path_watch("/ann", false)), Code::NO_AUTH);
        other.create("/new", 0);
        other.create("/new/below", 0);
        let events = [(event::CREATED, "/new"), (event::CHILDREN_CHANGED, "/")];
        let events = events.into_iter().chain([(event::CREATED, "/new/below")]);
        assert_eq!(
            conn.event_kinds_and_paths(),
            Vec::from_iter(events.map(|(kind, path)| (kind, path.into())))
        );
    }
}

/// Goal: replies that the kernel had not taken are sent by the next process, from the middle of a frame.
#[test]
fn unsent_replies_are_not_lost() {
    for threads in ["ioThreads=1", "ioThreads=2"] {
        let (mut server, mut conn) = alone(&[threads]);
        conn.ok(Op::CREATE, &record::create("/large", &[7; 100_000], 0));
        let mut count = 0;
        let mut is_unsent = false;
        // Until the kernel's buffers are full.
        while !is_unsent {
            for _ in 0..3 {
                conn.send(Op::GET_DATA, &record::path_watch("/large", false));
                count += 1;
            }
            zk_tests::four_letter::mode(server.address());
            server.terminate();
            let mut kept = server.take_handover();
            edit(&mut kept, |state| is_unsent = !state.conns[0].output.is_empty());
            server.restart_with(kept);
        }
        for _ in 0..count {
            assert_eq!(conn.receive().record[4..100_004], [7; 100_000]);
        }
    }
}

#[test]
fn a_long_log_is_not_left_to_the_next_process() {
    let (mut server, mut conn) = alone(&[]);
    for (prefix, count, snapshots) in [("/short", 1, 0), ("/long", 10, 1)] {
        for at in 0..count {
            conn.ok(Op::CREATE, &record::create(&format!("{prefix}{at}"), &vec![7; 500_000], 0));
        }
        server.terminate();
        assert_eq!(server.output().matches("snapshot: taken").count(), snapshots);
        server.restart();
        conn.ok(Op::EXISTS, &record::path_watch("/short0", false));
    }
    server.wait_line(" txns=0 znodes=15 ");
}

/// Goal: the next start finds its snapshot and its segments in memory, whether the stop writes a snapshot
/// or not. No older segment is read.
#[test]
#[ignore = "needs fincore"]
fn a_stop_leaves_the_files_of_the_next_start_in_the_page_cache() {
    let (mut server, mut conn) = alone(&[]);
    let data = server.home().join("data/zk-agent");
    // In whole percent; the last writes drop their pages again.
    let cached = |path: &Path| {
        let bytes = run(Command::new("fincore").args(["-bno", "RES"]).arg(path));
        bytes.trim().parse::<u64>().unwrap() * 100 / path.metadata().unwrap().len()
    };
    for (round, count) in [10, 1].into_iter().enumerate() {
        for at in 0..count {
            conn.ok(Op::CREATE, &record::create(&format!("/{round}-{at}"), &vec![7; 500_000], 0));
        }
        for entry in std::fs::read_dir(&data).unwrap() {
            File::open(entry.unwrap().path()).iter().for_each(|file| drop_cache(file, 0, 0));
        }
        let segments = list_segments(&data).unwrap();
        // On tmpfs a file is always in memory.
        let oldest = cached(&segments[0].1);
        server.terminate();
        assert!(cached(&segments[0].1) <= oldest + 10);
        // The fourth segment has the last transaction, and the fifth was preallocated.
        assert!(segments[3..].iter().all(|(_, path)| cached(path) >= 50), "round {round}");
        assert!(cached(&list_snapshots(&data).unwrap()[0].1) >= 99, "round {round}");
        server.restart();
    }
}

fn edit(kept: &mut StoredHandover, change: impl FnOnce(&mut HandoverState)) {
    let mut state =
        HandoverState::decode(kept.state.as_ref().expect("a state")).expect("it is whole");
    change(&mut state);
    kept.state = Some(state.encode());
}

/// Goal: whatever is wrong with a handover, the connection is closed with one line, and its session lives.
#[test]
fn a_bad_state_closes_the_connections() {
    type Spoil = fn(&mut TestServer, &mut StoredHandover);
    let cases: [(&str, Spoil); 9] = [
        ("state has an invalid checksum", |_, kept| kept.state.as_mut().unwrap()[40] ^= 1),
        ("an unknown format", |_, kept| kept.state.as_mut().unwrap()[7] = b'9'),
        ("passed no state", |_, kept| kept.state = None),
        ("the handover file lists 1 connections", |_, kept| kept.connection = None),
        ("another data directory", |_, kept| edit(kept, |state| state.directory ^= 1)),
        ("startup took longer than", |_, kept| edit(kept, |it| it.conns[0].due_ms = 0)),
        ("skipACL has changed", |server, _| server.configure("skipACL=yes")),
        ("superDigest has changed", |server, _| {
            server.configure("DigestAuthenticationProvider.superDigest=super:AAAA");
        }),
        ("differs from the data served before the restart", |server, _| {
            server.restart();
            RawSession::open(server.address()).create("/meanwhile", 0);
        }),
    ];
    for (reason, spoil) in cases {
        let (mut server, mut conn) = alone(&[]);
        conn.create("/ephemeral", 1);
        server.terminate();
        let mut kept = server.take_handover();
        spoil(&mut server, &mut kept);
        server.restart_with(kept);
        assert_eq!(conn.receive_or_end(), None, "{reason}");
        let line = server.wait_line("start: not_adopted");
        assert!(line.contains(reason), "{line}");
        assert_eq!(server.output().matches("not_adopted").count(), 1, "{reason}");
        let mut again =
            RawSession::reattach(server.address(), &conn.session, 40_000).expect(reason);
        assert_eq!(again.stat("/ephemeral").ephemeral_owner, conn.session.session_id);
    }
}

#[test]
fn more_connections_than_open_files_are_closed() {
    let (mut server, _) = alone(&[]);
    let open =
        |_| RawSession::with_handshake(server.address(), &new_session(40_000)).expect("a session");
    let mut conns = Vec::from_iter((0..300).map(open));
    server.terminate();
    server.wrap(&["prlimit", "--nofile=256"]);
    server.restart();
    assert!(conns.iter_mut().all(|conn| conn.receive_or_end().is_none()));
    assert!(server.wait_line("start: not_adopted").contains("the open file limit"));
    let mut again =
        RawSession::reattach(server.address(), &conns[0].session, 40_000).expect("a session");
    again.stat("/");
}

/// The system calls by which a process takes, serves, stores and releases connections.
const STEPS: [&str; 12] = [
    "recvmsg",
    "sendmsg",
    "sendto",
    "recvfrom",
    "socketpair",
    "memfd_create",
    "fcntl",
    "pread64",
    "write",
    "fdatasync",
    "close",
    "exit_group",
];

/// Goal: after a crash at any step, a connection either continues with its watch, or is closed. Its
/// session lives, an acknowledged write is there, and no write is executed twice.
/// Method: strace kills a process when its main thread makes the n-th call of one kind, for every
/// n. That process adopts a connection, executes a write, and hands over to a third.
#[test]
#[ignore = "needs strace"]
fn a_crash_at_any_step_keeps_or_closes_a_connection() {
    let (mut server, mut conn) = alone(&[]);
    conn.create("/ephemeral", 1);
    let mut kept = 0;
    let mut closed = 0;
    for call in STEPS {
        for nth in 1.. {
            let version = conn.stat("/ephemeral").version;
            conn.code(Op::EXISTS, &record::path_watch("/ephemeral", true));
            server.terminate();
            let xid = conn.send(Op::SET_DATA, &record::set_data("/ephemeral", Some(b"x"), -1));
            let has_crashed = run_until(&mut server, call, nth);
            server.restart();
            let reply = conn.receive_or_end().map(|reply| (reply.header.xid, reply.header.code));
            assert!(reply.is_none_or(|it| it == (xid, Code::OK)), "{call} {nth}: {reply:?}");
            assert_eq!(
                conn.take_queued_events().len(),
                usize::from(reply.is_some()),
                "{call} {nth}"
            );
            conn.send(Op::EXISTS, &record::path_watch("/", false));
            if conn.receive_or_end().is_some() {
                kept += usize::from(has_crashed);
            } else {
                assert!(has_crashed, "{call} {nth}");
                closed += 1;
                conn = RawSession::reattach(server.address(), &conn.session, 40_000)
                    .expect("a session");
            }
            let writes = conn.stat("/ephemeral").version - version;
            assert!((i32::from(reply.is_some())..=1).contains(&writes), "{call} {nth}: {writes}");
            if !has_crashed {
                assert!(nth > 1, "the server never calls {call}");
                break;
            }
        }
    }
    println!("after a crash {kept} connections were kept, and {closed} closed");
    assert!(kept > 0 && closed > 0);
}

/// Starts and stops a server. Returns whether it was killed at the `nth` call of this kind.
fn run_until(server: &mut TestServer, call: &str, nth: usize) -> bool {
    let trace = format!("trace={call}");
    let inject = format!("inject={call}:signal=KILL:when={nth}");
    // With -D the server keeps the process id that the manager has announced.
    server.wrap(&["strace", "-D", "-o", "/dev/null", "-e", &trace, "-e", &inject]);
    server.respawn();
    server.wrap(&[]);
    let address = server.address();
    wait::until("a start", || {
        !server.is_running() || zk_tests::four_letter::mode(address).is_some()
    });
    !(server.is_running() && server.terminate().success())
}
