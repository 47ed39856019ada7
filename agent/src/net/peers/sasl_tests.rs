//! Tests SASL between two servers over loopback. The tests take the role of the core.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::time::Instant;

use zk_core::{EnsembleMembership, PeerId, PeerPort};
use zk_secure::sasl::digest::DigestUsers;

use super::authenticate::{QUIET_MS, SILENCE_MS};
use super::tests::{ObservedEvent, TestPeer, until};
use crate::settings::QuorumSasl;
use crate::settings::quorum_sasl::{OutgoingCredentials, QuorumCredentials, QuorumSaslVerifier};
use crate::sys::clock;
use crate::testing::{TEST_TIMEOUT, logged};

const ACCEPTED: PeerId = PeerId(PeerId::ACCEPTED);
const DIALED: PeerId = PeerId(2);
/// The initial message of server 2.
const OPENING: &[u8] = b"\xff\xff\xff\xff\xff\xff\0\0\0\0\0\0\0\0\0\x02\0\0\0\x08zk1:3888";
const MAGIC: &[u8] = b"\x5f\x24\x35\x01\x35\x01\xed\xcc";

/// Creates a server that authenticates with `password` and accepts the password `secret`.
fn server(authenticates_outgoing: bool, requires_incoming: bool, password: &str) -> TestPeer {
    let logins = sasl_settings(password, "zk:secret");
    TestPeer::with(Some(QuorumSasl { authenticates_outgoing, requires_incoming, ..logins }))
}

/// Returns settings that require SASL, with this server's password and the users that it accepts.
fn sasl_settings(password: &str, user_lines: &str) -> QuorumSasl {
    let mut users = DigestUsers::default();
    users.add_lines(user_lines).unwrap();
    let outgoing = OutgoingCredentials::DigestMd5("zk".to_owned(), password.to_owned());
    let logins = Some(QuorumCredentials {
        outgoing,
        incoming: QuorumSaslVerifier::DigestMd5(Arc::new(users)),
    });
    let members = (EnsembleMembership::default(), None);
    QuorumSasl { authenticates_outgoing: true, requires_incoming: true, logins, members }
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
    remote.now_ms = clock::now().mono_ms + QUIET_MS;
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
    let later_ms = clock::now().mono_ms + SILENCE_MS + 1;
    remote.peers.begin_turn(later_ms);
    assert_eq!(remote.peers.count(), 0, "the idle connection should have been closed");
}

/// The packet with which a connecting server starts a DIGEST-MD5 exchange.
const FIRST_PACKET: &[u8] = b"\x5f\x24\x35\x01\x35\x01\xed\xcc\0\0\0\0\0\0\0\0";

/// Sends bytes to a server, and runs its turns until it has read them.
fn deliver(server: &mut TestPeer, peer: PeerId, sender: &mut TcpStream, bytes: &[u8]) {
    let has_input = |server: &mut TestPeer| {
        let stream = server.peers.links.get_mut(&peer).and_then(|link| link.stream.as_mut());
        stream.is_some_and(|stream| stream.socket().peek(&mut [0]).is_ok())
    };
    sender.write_all(bytes).unwrap();
    let deadline = Instant::now() + TEST_TIMEOUT;
    while !has_input(server) {
        assert!(Instant::now() < deadline, "the bytes did not arrive");
        std::thread::yield_now();
    }
    while has_input(server) {
        assert!(Instant::now() < deadline, "the bytes were not read");
        server.turn();
    }
}

/// Checks that `action` leaves a connection with a timeout that began during the action.
fn assert_starts_timeout(
    server: &mut TestPeer,
    peer: PeerId,
    timeout_ms: i64,
    action: impl FnOnce(&mut TestPeer),
) {
    let began_ms = clock::now().mono_ms;
    action(server);
    let due_ms = server.peers.links[&peer].due_ms;
    let expected = began_ms + timeout_ms..=clock::now().mono_ms + timeout_ms;
    assert!(expected.contains(&due_ms), "{due_ms} is not in {expected:?}");
    assert!(server.peers.deadline_ms() <= due_ms, "the event loop would sleep too long");
}

/// Ends a stalled exchange by letting it time out, or by closing the other end. Returns the log.
fn end_exchange(
    server: &mut TestPeer,
    peer: PeerId,
    other_end: &TcpStream,
    closes: bool,
) -> String {
    let lines = logged(|| {
        if closes {
            other_end.shutdown(Shutdown::Write).unwrap();
            server.until("the close", |server| server.peers.count() == 0);
        } else {
            server.now_ms = server.peers.links[&peer].due_ms;
        }
        server.turn();
    });
    lines.join("\n")
}

/// Goal: wherever an incoming peer stalls or disconnects, it is admitted only if SASL is optional
/// and it has not begun an exchange. The log names the cause, and only progress extends a timeout.
#[test]
fn an_incoming_peer_that_stops_is_refused_unless_it_may_do_without_sasl() {
    use PeerPort::{Election, Quorum};
    const NO_SASL: [&str; 2] = ["connects without SASL"; 2];
    const BEGUN: [&str; 2] = ["took too long", "the peer closed the connection during SASL"];
    const PLAIN: [&str; 2] = ["INFO peers: without_sasl"; 2];
    let at_once = [OPENING, FIRST_PACKET].concat();
    // Each chunk comes with the timeout that it starts.
    for (is_required, port, chunks, is_reported, reasons) in [
        (true, Quorum, vec![], false, [""; 2]),
        (false, Election, vec![], false, [""; 2]),
        (false, Quorum, vec![(&MAGIC[..4], None)], false, NO_SASL),
        (false, Election, vec![(&OPENING[..5], None)], false, NO_SASL),
        (true, Election, vec![(OPENING, None)], false, NO_SASL),
        (true, Quorum, vec![(FIRST_PACKET, Some(SILENCE_MS)), (MAGIC, None)], false, BEGUN),
        (false, Election, vec![(&at_once[..], Some(SILENCE_MS))], false, BEGUN),
        (false, Election, vec![(OPENING, Some(QUIET_MS))], true, PLAIN),
        (false, Election, vec![(OPENING, Some(QUIET_MS)), (MAGIC, None)], true, NO_SASL),
        (
            false,
            Election,
            vec![(OPENING, Some(QUIET_MS)), (FIRST_PACKET, Some(SILENCE_MS))],
            true,
            BEGUN,
        ),
    ] {
        for (closes, reason) in [false, true].into_iter().zip(reasons) {
            let case = format!("required={is_required} {port:?} {chunks:?} closes={closes}");
            let remote = &mut server(true, is_required, "secret");
            let mut caller = TcpStream::connect(remote.port(port)).unwrap();
            assert_starts_timeout(remote, ACCEPTED, SILENCE_MS, |remote| {
                remote.until("accepting", |remote| remote.peers.count() == 1);
            });
            for (bytes, timeout_ms) in &chunks {
                let link = remote.peers.links.get_mut(&ACCEPTED).unwrap();
                link.due_ms += 1_000_000;
                let previous_ms = link.due_ms;
                let mut send =
                    |remote: &mut TestPeer| deliver(remote, ACCEPTED, &mut caller, bytes);
                if let Some(timeout_ms) = timeout_ms {
                    assert_starts_timeout(remote, ACCEPTED, *timeout_ms, send);
                } else {
                    send(remote);
                    assert_eq!(remote.peers.links[&ACCEPTED].due_ms, previous_ms, "{case}");
                }
            }

            let log = end_exchange(remote, ACCEPTED, &caller, closes);
            assert!(log.contains(reason), "{case}: {log}");
            assert_eq!(log.lines().count(), usize::from(!reason.is_empty()), "{case}: {log}");
            let stays_open = reasons == PLAIN && !closes;
            let due_ms = remote.peers.links.get(&ACCEPTED).map(|link| link.due_ms);
            assert_eq!(due_ms, stays_open.then_some(i64::MAX), "{case}");

            let mut events = Vec::new();
            if is_reported {
                events.push(ObservedEvent::Accepted(ACCEPTED, port));
                events.push(ObservedEvent::Bytes(ACCEPTED, OPENING.len()));
                events.extend((!stays_open).then_some(ObservedEvent::Closed(ACCEPTED)));
            }
            assert_eq!(remote.seen, events, "{case}");
        }
    }
}

/// Goal: a dialed peer that does not authenticate gets none of the core's data except the initial
/// message, and the failure names the cause.
#[test]
fn a_dialed_peer_that_does_not_complete_the_exchange_gets_no_data() {
    for port in [PeerPort::Quorum, PeerPort::Election] {
        for reason in ["took too long", "enableSasl=true there", "not a SASL packet"] {
            let local = &mut server(true, false, "secret");
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let endpoint = ("127.0.0.1".to_owned(), listener.local_addr().unwrap().port());
            assert_starts_timeout(local, DIALED, 10_000, |local| {
                local.dial(DIALED.0, std::slice::from_ref(&endpoint), port);
                local.until("connecting", |local| local.peers.links[&DIALED].auth.is_some());
            });
            let (mut accepted, _) = listener.accept().unwrap();
            accepted.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
            let mut expected = FIRST_PACKET.to_vec();
            let mut events = vec![ObservedEvent::Closed(DIALED)];
            if port == PeerPort::Election {
                local.peers.send(DIALED, &[OPENING, b"vote"].concat());
                expected = [OPENING, FIRST_PACKET].concat();
                events.insert(0, ObservedEvent::Connected(DIALED));
            }

            if reason == "not a SASL packet" {
                deliver(local, DIALED, &mut accepted, b"vote");
            } else {
                end_exchange(local, DIALED, &accepted, reason != "took too long");
            }
            assert_eq!(local.seen, events, "{port:?} {reason}");
            let failure = local.peers.last_dial_failure(&endpoint).unwrap().to_string();
            assert!(failure.contains(reason), "{port:?} {reason}: {failure}");
            let mut received = Vec::new();
            accepted.read_to_end(&mut received).unwrap();
            assert_eq!(received, expected, "{port:?} {reason}");
        }
    }
}

#[test]
fn an_authenticated_peer_has_a_timeout_only_until_its_first_byte() {
    let mut local = server(true, true, "secret");
    let mut remote = server(true, true, "secret");
    dial(&mut local, &remote, PeerPort::Quorum);
    assert_starts_timeout(&mut remote, ACCEPTED, super::FIRST_BYTE_MS, |remote| {
        until(&mut local, remote, |local, _| local.saw(&ObservedEvent::Connected(DIALED)));
    });
    local.peers.send(DIALED, b"packet");
    until(&mut local, &mut remote, |_, remote| remote.bytes == b"packet");
    assert_eq!(local.peers.links[&DIALED].due_ms, i64::MAX);
    assert_eq!(remote.peers.links[&ACCEPTED].due_ms, i64::MAX);
}

#[test]
fn a_reload_withdraws_a_changed_login_during_and_after_its_exchange() {
    for (password, users, is_change, is_withdrawn) in [
        ("secret", "zk:secret", false, false),
        ("new", "zk:secret", true, false),
        ("secret", "zk:secret\nother:new", true, false),
        ("secret", "zk:new", true, true),
        ("secret", "other:secret", true, true),
    ] {
        for is_complete in [false, true] {
            let case = format!("{password} {users:?} complete={is_complete}");
            let mut local = server(true, true, "secret");
            let mut remote = server(true, true, "secret");
            dial(&mut local, &remote, PeerPort::Quorum);
            until(&mut local, &mut remote, |_, remote| {
                remote.peers.links.get(&ACCEPTED).is_some_and(|link| match &link.auth {
                    Some(auth) => auth.exchange.is_some() && !is_complete,
                    None => true,
                })
            });

            let lines = logged(|| {
                let change = remote.peers.reload_logins(Some(sasl_settings(password, users)));
                assert_eq!(change.is_some(), is_change, "{case}");
                until(&mut local, &mut remote, |local, _| !local.seen.is_empty());
                remote.turn();
            });
            let is_logged = lines.iter().any(|line| line.contains("was removed or has a differ"));
            assert_eq!(is_logged, is_withdrawn, "{case}: {lines:?}");
            assert_eq!(remote.peers.count(), usize::from(!is_withdrawn), "{case}");
            let accepted = ObservedEvent::Accepted(ACCEPTED, PeerPort::Quorum);
            let events = match (is_withdrawn, is_complete) {
                (false, _) => vec![accepted],
                (true, true) => vec![accepted, ObservedEvent::Closed(ACCEPTED)],
                (true, false) => Vec::new(),
            };
            assert_eq!(remote.seen, events, "{case}");
        }
    }
}

#[test]
fn output_after_a_close_during_the_exchange_is_discarded() {
    let mut local = server(true, true, "secret");
    let mut remote = server(true, true, "secret");
    dial(&mut local, &remote, PeerPort::Election);
    local.peers.close(DIALED, local.now_ms);
    local.peers.send(DIALED, b"late");
    until(&mut local, &mut remote, |_, remote| remote.saw(&ObservedEvent::Closed(ACCEPTED)));
    assert_eq!(remote.bytes, [OPENING, b"vote"].concat());
}

#[test]
fn a_peer_without_sasl_is_logged_once_however_often_it_connects() {
    let mut remote = server(true, false, "secret");
    let lines = logged(|| {
        for count in 1..=2 {
            let mut caller = TcpStream::connect(remote.port(PeerPort::Quorum)).unwrap();
            caller.write_all(b"x").unwrap();
            remote.until("the byte", |remote| remote.bytes.len() == count);
        }
    });
    assert!(matches!(&lines[..], [line] if line.contains("without_sasl")), "{lines:?}");
}
