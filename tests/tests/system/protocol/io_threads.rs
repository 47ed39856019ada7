//! Group Q: network threads. `tests/faults/threads/run.sh` runs the other groups with them too.

use std::time::Duration;

use zk_tests::credentials::TestCredentials;
use zk_tests::fixture::RawSession;
use zk_tests::raw::new_session;
use zk_tests::server::{NO_SYNC, ServerKind, TestServer, TestServerOptions};
use zk_tests::tunnel::{TlsTunnel, settings};
use zk_tests::{four_letter, record, wait};
use zk_wire::{Code, Op};

/// Our server with three network threads.
fn threaded(change: impl FnOnce(TestServerOptions) -> TestServerOptions) -> TestServer {
    TestServer::start(change(TestServerOptions::new(ServerKind::Ours).line("ioThreads=3")))
}

/// Pipelines writes and reads of many sizes, and checks that each read shows the write before it.
fn write_and_read(conn: &mut RawSession, path: &str) {
    conn.create(path, 0);
    for round in 0..6u8 {
        let values = [1, 100, 5000, 70_000, 300_000].map(|bytes| vec![round; bytes]);
        let xids = values.each_ref().map(|value| {
            conn.send(Op::SET_DATA, &record::set_data(path, Some(value), -1));
            conn.send(Op::GET_DATA, &record::path_watch(path, false))
        });
        for (xid, value) in xids.into_iter().zip(&values) {
            assert_eq!(conn.receive().header.code, Code::OK);
            let reply = conn.receive();
            assert_eq!(reply.header.xid, xid);
            assert_eq!(reply.record[..4], (value.len() as i32).to_be_bytes());
            assert!(reply.record[4..].starts_with(value));
        }
    }
}

#[test]
fn clients_with_and_without_tls_keep_their_order_on_all_threads() {
    let files = TestCredentials::new();
    let mut secure = None;
    let server = threaded(|options| {
        let (options, address) = files.enable_tls(options);
        secure = Some(address);
        options
    });
    let tunnel = TlsTunnel::new(secure.unwrap(), &settings(&files.ca, Some(&files.client)));
    let addresses = [server.address(), tunnel.address()];
    let mut conns: Vec<RawSession> = (0..8).map(|at| RawSession::open(addresses[at % 2])).collect();
    std::thread::scope(|scope| {
        for (at, conn) in conns.iter_mut().enumerate() {
            scope.spawn(move || write_and_read(conn, &format!("/{at}")));
        }
    });
    let cons = four_letter::ask(server.address(), "cons");
    let secured = cons.lines().filter(|line| line.contains(" tls=TLSv1.3 subject=CN=alice"));
    assert_eq!(secured.count(), 4, "{cons}");
    for conn in &mut conns {
        conn.ok(Op::CLOSE_SESSION, &[]);
        conn.raw.assert_closed();
    }
}

/// Goal: replies that the threads hold at SIGTERM are all sent before the server ends.
/// Method: the client asks for more than the kernel buffers, and reads only after the signal.
#[test]
fn a_stopping_server_waits_for_the_output_of_its_threads() {
    let mut server = threaded(|options| options.line("jute.maxbuffer=20000000"));
    let mut conn = RawSession::open(server.address());
    let value = vec![7; 12_000_000];
    conn.ok(Op::CREATE, &record::create("/a", &value, 0));
    conn.send(Op::GET_DATA, &record::path_watch("/a", false));
    // `[4]` means that output waits and the client is not read.
    wait::until("the reply is queued", || {
        four_letter::ask(server.address(), "cons").contains("[4]")
    });
    let reader = std::thread::spawn(move || {
        std::thread::sleep(Duration::from_millis(200));
        conn.receive().record
    });
    assert!(server.terminate().success());
    assert!(reader.join().unwrap()[4..].starts_with(&value));
}

/// Goal: a stall of the process expires no session whose client has sent something meanwhile.
#[test]
fn the_threads_read_their_sockets_after_a_stall() {
    let server = threaded(|options| options.line("tickTime=500").line(NO_SYNC));
    let open = |_| RawSession::with_handshake(server.address(), &new_session(4000)).unwrap();
    let mut conns: Vec<RawSession> = (0..6).map(open).collect();
    server.signal("STOP");
    std::thread::sleep(Duration::from_secs(5));
    conns.iter_mut().for_each(|conn| _ = conn.send(Op::PING, &[]));
    server.signal("CONT");
    assert!(conns.iter_mut().all(|conn| conn.receive_or_end().is_some()));
    server.wait_line("server: stalled");
    assert!(conns[0].receive_or_end().is_none(), "ticks go on, and end a silent session");
}
