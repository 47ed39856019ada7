//! Tests that no client is refused silently, and that the log identifies each expired session.

use std::io::Write;
use std::net::TcpStream;

use zk_tests::fixture::RawSession;
use zk_tests::server::NO_SYNC;
use zk_tests::{record, wait};
use zk_wire::{Code, Op};

use crate::admin::http::standalone;

/// Goal: each kind of refusal gives one line with address and reason, however often it happens, and is
/// counted each time.
#[test]
fn each_refusal_is_logged_once_and_counted() {
    let (server, admin, mut conn) = standalone(&["nio.sessionlessCnxnTimeout=3000"]);
    let send = |bytes: &[u8]| {
        let mut socket = TcpStream::connect(server.address()).unwrap();
        socket.write_all(bytes).unwrap();
        socket
    };
    let mut sockets = Vec::new();
    for _ in 0..2 {
        let large = record::create("/a", &vec![0; 1_100_000], 0);
        assert_eq!(conn.code(Op::CREATE, &large), Code::CONNECTION_LOSS);
        RawSession::open(server.address()).call(Op::AUTH, &record::auth("unknown", b""));
        let mut ahead = zk_tests::raw::new_session(30_000);
        ahead.last_zxid_seen = 0x700;
        assert!(RawSession::with_handshake(server.address(), &ahead).is_none());
        sockets.extend([&b"GET / HTTP/1.0\r\n\r\n"[..], b"\x16\x03\x01\x02\x00", b""].map(send));
    }
    for (cause, words) in [
        ("too_large", "bytes, but jute.maxbuffer is 1048575"),
        ("auth", "unknown scheme"),
        ("ahead", "the client has seen zxid 0x700"),
        ("malformed", "another protocol"),
        ("tls", "use secureClientPort"),
        ("late", "nio.sessionlessCnxnTimeout"),
    ] {
        let sample = format!("zk_agent_client_refusals_total{{cause=\"{cause}\"}}");
        wait::until(&sample, || admin.metric(&sample) == Some(2.0));
        assert!(server.wait_line(words).contains("client_refused peer=127.0.0.1:"), "{cause}");
        assert_eq!(server.output().matches(words).count(), 1, "{cause}");
    }
}

#[test]
fn a_lost_session_is_logged_with_its_address_and_a_closed_one_is_not() {
    let (mut server, _, lost) =
        standalone(&["minSessionTimeout=3000", "maxSessionTimeout=3700", NO_SYNC]);
    let session = format!("session={:#x} timeout_ms=3700", lost.session.session_id);
    RawSession::open(server.address()).call(Op::CLOSE_SESSION, &[]);
    drop(lost);
    assert!(server.wait_line("net: client_lost peer=127.0.0.1:").ends_with(&session));
    server.wait_line(&format!("session: expired {session}"));
    let _connected = RawSession::open(server.address());
    assert!(server.terminate().success());
    assert_eq!(server.output().matches("client_lost").count(), 1, "{}", server.output());
}
