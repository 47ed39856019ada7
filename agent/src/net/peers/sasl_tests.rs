//! Tests SASL between two servers over loopback. The tests take the role of the core.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::Instant;

use zk_core::{EnsembleMembership, PeerId, PeerPort};
use zk_secure::sasl::digest::DigestUsers;

use super::tests::{ObservedEvent, TestPeer, until};
use crate::settings::QuorumSasl;
use crate::settings::quorum_sasl::{OutgoingCredentials, QuorumCredentials, QuorumSaslVerifier};
use crate::sys::clock;
use crate::testing::TEST_TIMEOUT;

const ACCEPTED: PeerId = PeerId(PeerId::ACCEPTED);
const DIALED: PeerId = PeerId(2);
/// The initial message of server 2.
const OPENING: &[u8] = b"\xff\xff\xff\xff\xff\xff\0\0\0\0\0\0\0\0\0\x02\0\0\0\x08zk1:3888";
const MAGIC: &[u8] = b"\x5f\x24\x35\x01\x35\x01\xed\xcc";

/// Creates a server that authenticates with `password` and accepts the password `secret`.
fn server(authenticates_outgoing: bool, requires_incoming: bool, password: &str) -> TestPeer {
    let mut users = DigestUsers::default();
    users.add_lines("zk:secret").unwrap();
    let outgoing = OutgoingCredentials::DigestMd5("zk".to_owned(), password.to_owned());
    let logins = Some(QuorumCredentials {
        outgoing,
        incoming: QuorumSaslVerifier::DigestMd5(Arc::new(users)),
    });
    let members = (EnsembleMembership::default(), None);
    TestPeer::with(Some(QuorumSasl { authenticates_outgoing, requires_incoming, logins, members }))
}

/// Connects `local` to `remote`. On the election port, also sends an initial message and a vote.
fn dial(local: &mut TestPeer, remote: &TestPeer, port: PeerPort) {
    let endpoint = remote.port(port);
    local.dial(DIALED.0, &[endpoint], port);
    if port == PeerPort::Election {
        local.until("connecting", |server| server.saw(&ObservedEvent::Connected(DIALED)));
        local.peers.send(DIALED, OPENING);
        local.peers.send(DIALED, b"vote");
    }
}

#[test]
fn a_peer_with_the_correct_password_is_accepted_on_both_ports() {
    for port in [PeerPort::Election, PeerPort::Quorum] {
        let mut local = server(true, true, "secret");
        let mut remote = server(true, true, "secret");
        dial(&mut local, &remote, port);
        until(&mut local, &mut remote, |local, remote| {
            local.saw(&ObservedEvent::Connected(DIALED))
                && remote.saw(&ObservedEvent::Accepted(ACCEPTED, port))
        });
        let mut expected = Vec::new();
        if port == PeerPort::Election {
            expected = [OPENING, b"vote"].concat();
        }
        local.peers.send(DIALED, b"more");
        remote.peers.send(ACCEPTED, b"answer");
        expected.extend_from_slice(b"more");
        until(&mut local, &mut remote, |local, remote| {
            local.bytes == b"answer" && remote.bytes.len() >= expected.len()
        });
        assert_eq!(remote.bytes, expected);
        assert_eq!(remote.seen[0], ObservedEvent::Accepted(ACCEPTED, port));
    }
}

#[test]
fn a_wrong_password_is_refused_before_the_remote_core_is_notified() {
    for insists in [true, false] {
        for port in [PeerPort::Election, PeerPort::Quorum] {
            let mut local = server(true, true, "wrong");
            let mut remote = server(true, insists, "secret");
            dial(&mut local, &remote, port);
            until(&mut local, &mut remote, |local, _| local.saw(&ObservedEvent::Closed(DIALED)));
            let endpoint = remote.port(port);
            let reason = local
                .peers
                .last_dial_failure(&endpoint)
                .expect("the failure is recorded")
                .to_string();
            assert!(
                reason.contains("rejected this server's password") && !reason.contains("wrong"),
                "{reason}"
            );
            assert_eq!(remote.seen, [], "insists={insists} port={port:?}");
        }
    }
}

/// Goal: while SASL is optional, a server without SASL is accepted and receives the core's reply,
/// even if it sends only its initial message.
#[test]
fn a_peer_without_sasl_is_accepted_while_sasl_is_optional() {
    let mut local = server(false, false, "");
    let mut remote = server(false, false, "");
    let endpoint = remote.port(PeerPort::Election);
    local.dial(DIALED.0, &[endpoint], PeerPort::Election);
    local.until("connecting", |server| server.saw(&ObservedEvent::Connected(DIALED)));
    local.peers.send(DIALED, OPENING);
    until(&mut local, &mut remote, |_, remote| remote.bytes == OPENING);
    remote.peers.send(ACCEPTED, b"answer");
    // The reply is buffered for as long as the peer might still start an exchange.
    remote.now_ms = clock::now().mono_ms + super::authenticate::QUIET_MS;
    until(&mut local, &mut remote, |local, _| local.bytes == b"answer");

    let mut local = server(false, false, "");
    let mut remote = server(false, false, "");
    dial(&mut local, &remote, PeerPort::Quorum);
    local.until("connecting", |server| server.saw(&ObservedEvent::Connected(DIALED)));
    local.peers.send(DIALED, b"packet");
    until(&mut local, &mut remote, |_, remote| remote.bytes == b"packet");
}

/// Goal: the initial message is delivered even if the sender's core closes the connection during
/// the exchange. A server does this when it wants the peer to connect back.
#[test]
fn the_initial_message_is_delivered_if_the_sender_closes_during_the_exchange() {
    for insists in [true, false] {
        let mut local = server(true, true, "secret");
        let mut remote = server(true, insists, "secret");
        let endpoint = remote.port(PeerPort::Election);
        local.dial(DIALED.0, &[endpoint], PeerPort::Election);
        local.until("connecting", |server| server.saw(&ObservedEvent::Connected(DIALED)));
        local.peers.send(DIALED, OPENING);
        let now_ms = local.now_ms;
        local.peers.close(DIALED, now_ms);
        until(&mut local, &mut remote, |local, remote| {
            local.saw(&ObservedEvent::Closed(DIALED))
                && remote.saw(&ObservedEvent::Closed(ACCEPTED))
        });
        assert_eq!(remote.bytes, OPENING);
        assert_eq!(local.peers.last_dial_failure(&remote.port(PeerPort::Election)), None);
    }
}

/// Sends `bytes` to a port, and returns everything received until the connection is closed.
fn answer(remote: &mut TestPeer, port: PeerPort, bytes: &[u8]) -> Vec<u8> {
    let endpoint = remote.port(port);
    let mut outsider = TcpStream::connect((endpoint.0.as_str(), endpoint.1)).unwrap();
    outsider.write_all(bytes).unwrap();
    outsider.set_nonblocking(true).unwrap();
    let mut answer = Vec::new();
    let deadline = Instant::now() + TEST_TIMEOUT;
    loop {
        assert!(Instant::now() < deadline, "the connection was not closed");
        remote.turn();
        let mut chunk = [0; 256];
        match outsider.read(&mut chunk) {
            Ok(0) => return answer,
            Ok(count) => answer.extend_from_slice(&chunk[..count]),
            Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => {}
            Err(_) => return answer,
        }
    }
}

#[test]
fn unauthenticated_connections_are_closed_without_blocking_peers() {
    let mut remote = server(true, true, "secret");
    let silent = remote.port(PeerPort::Quorum);
    let _silent = TcpStream::connect((silent.0.as_str(), silent.1)).unwrap();
    let refused = [MAGIC, b"\xff\xff\xff\xff\0\0\0\0"].concat();
    let too_long = [MAGIC, b"\0\0\0\0\x7f\xff\xff\xff"].concat();
    for (port, bytes, expected) in [
        (PeerPort::Quorum, b"\0\0\0\x0b packet".to_vec(), Vec::new()),
        (PeerPort::Election, [OPENING, b"\0\0\0\x04vote"].concat(), Vec::new()),
        (PeerPort::Quorum, b"\x16\x03\x01".to_vec(), Vec::new()),
        (PeerPort::Quorum, too_long.clone(), refused.clone()),
        (PeerPort::Election, [OPENING, &too_long].concat(), refused),
    ] {
        assert_eq!(answer(&mut remote, port, &bytes), expected, "{bytes:?}");
    }
    assert_eq!(remote.seen, []);
    let later_ms = clock::now().mono_ms + super::SILENCE_MS + 1;
    remote.peers.begin_turn(later_ms);
    assert_eq!(remote.peers.count(), 0, "the idle connection should have been closed");
}
