//! SASL between two servers over loopback, as the loop drives it. The tests play the core.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::Instant;

use zk_core::{Members, PeerId, Port};
use zk_secure::sasl::digest::Users;

use super::tests::{Seen, Side, until};
use crate::settings::QuorumSasl;
use crate::settings::quorum_sasl::{Logins, Others, Own};
use crate::sys::clock;
use crate::testing::PATIENCE;

const ACCEPTED: PeerId = PeerId(PeerId::ACCEPTED);
const DIALED: PeerId = PeerId(2);
/// The initial message of server 2.
const OPENING: &[u8] = b"\xff\xff\xff\xff\xff\xff\0\0\0\0\0\0\0\0\0\x02\0\0\0\x08zk1:3888";
const MAGIC: &[u8] = b"\x5f\x24\x35\x01\x35\x01\xed\xcc";

/// A server that authenticates with this password, and accepts the password `secret`.
fn side(dials: bool, insists: bool, password: &str) -> Side {
    let mut users = Users::default();
    users.add_lines("zk:secret").unwrap();
    let own = Own::DigestMd5("zk".to_owned(), password.to_owned());
    let logins = Some(Logins { own, others: Others::DigestMd5(Arc::new(users)) });
    let members = (Members::default(), None);
    Side::with(Some(QuorumSasl { dials, insists, logins, members }))
}

/// The first side dials the second. On the port for votes it sends its initial message and a vote.
fn dial(here: &mut Side, there: &Side, port: Port) {
    let place = there.port(port);
    here.dial(DIALED.0, &[place], port);
    if port == Port::Election {
        here.until("connecting", |side| side.saw(&Seen::Connected(DIALED)));
        here.peers.send(DIALED, OPENING);
        here.peers.send(DIALED, b"vote");
    }
}

#[test]
fn who_knows_the_password_is_let_in_on_both_ports() {
    for port in [Port::Election, Port::Quorum] {
        let (mut here, mut there) = (side(true, true, "secret"), side(true, true, "secret"));
        dial(&mut here, &there, port);
        until(&mut here, &mut there, |here, there| {
            here.saw(&Seen::Connected(DIALED)) && there.saw(&Seen::Accepted(ACCEPTED, port))
        });
        let mut came = Vec::new();
        if port == Port::Election {
            came = [OPENING, b"vote"].concat();
        }
        here.peers.send(DIALED, b"more");
        there.peers.send(ACCEPTED, b"answer");
        came.extend_from_slice(b"more");
        until(&mut here, &mut there, |here, there| {
            here.bytes == b"answer" && there.bytes.len() >= came.len()
        });
        assert_eq!(there.bytes, came);
        assert_eq!(there.seen[0], Seen::Accepted(ACCEPTED, port));
    }
}

#[test]
fn a_wrong_password_is_refused_and_the_core_of_the_other_hears_nothing() {
    for insists in [true, false] {
        for port in [Port::Election, Port::Quorum] {
            let (mut here, mut there) = (side(true, true, "wrong"), side(true, insists, "secret"));
            dial(&mut here, &there, port);
            until(&mut here, &mut there, |here, _| here.saw(&Seen::Closed(DIALED)));
            let place = there.port(port);
            let why = here.peers.why_unreachable(&place).expect("it is remembered").to_string();
            assert!(why.contains("it refuses the password") && !why.contains("wrong"), "{why}");
            assert_eq!(there.seen, [], "insists={insists} port={port:?}");
        }
    }
}

/// Goal: while SASL is introduced, a server without it is let in, also one that has nothing to say after its
/// initial message; and the core's answer goes out.
#[test]
fn where_nobody_insists_others_come_in_without() {
    let (mut here, mut there) = (side(false, false, ""), side(false, false, ""));
    let place = there.port(Port::Election);
    here.dial(DIALED.0, &[place], Port::Election);
    here.until("connecting", |side| side.saw(&Seen::Connected(DIALED)));
    here.peers.send(DIALED, OPENING);
    until(&mut here, &mut there, |_, there| there.bytes == OPENING);
    there.peers.send(ACCEPTED, b"answer");
    // The answer is held back while an exchange may still begin.
    there.now_ms = clock::now().mono_ms + super::authenticate::QUIET_MS;
    until(&mut here, &mut there, |here, _| here.bytes == b"answer");
    let (mut here, mut there) = (side(false, false, ""), side(false, false, ""));
    dial(&mut here, &there, Port::Quorum);
    here.until("connecting", |side| side.saw(&Seen::Connected(DIALED)));
    here.peers.send(DIALED, b"packet");
    until(&mut here, &mut there, |_, there| there.bytes == b"packet");
}

/// Goal: a server that is to be dialled back sends its initial message and no more; it is heard although its
/// core has closed the connection before the exchange is over.
#[test]
fn a_knock_is_heard() {
    for insists in [true, false] {
        let (mut here, mut there) = (side(true, true, "secret"), side(true, insists, "secret"));
        let place = there.port(Port::Election);
        here.dial(DIALED.0, &[place], Port::Election);
        here.until("connecting", |side| side.saw(&Seen::Connected(DIALED)));
        here.peers.send(DIALED, OPENING);
        let now_ms = here.now_ms;
        here.peers.close(DIALED, now_ms);
        until(&mut here, &mut there, |here, there| {
            here.saw(&Seen::Closed(DIALED)) && there.saw(&Seen::Closed(ACCEPTED))
        });
        assert_eq!(there.bytes, OPENING);
        assert_eq!(here.peers.why_unreachable(&there.port(Port::Election)), None);
    }
}

/// What a port answers to these bytes before it ends the connection.
fn answer(there: &mut Side, port: Port, bytes: &[u8]) -> Vec<u8> {
    let place = there.port(port);
    let mut outsider = TcpStream::connect((place.0.as_str(), place.1)).unwrap();
    outsider.write_all(bytes).unwrap();
    outsider.set_nonblocking(true).unwrap();
    let (mut answer, deadline) = (Vec::new(), Instant::now() + PATIENCE);
    loop {
        assert!(Instant::now() < deadline, "the connection stays");
        there.turn();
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
fn outsiders_are_closed_and_hold_nobody_up() {
    let mut there = side(true, true, "secret");
    let silent = there.port(Port::Quorum);
    let _silent = TcpStream::connect((silent.0.as_str(), silent.1)).unwrap();
    let refused = [MAGIC, b"\xff\xff\xff\xff\0\0\0\0"].concat();
    let too_long = [MAGIC, b"\0\0\0\0\x7f\xff\xff\xff"].concat();
    for (port, bytes, expected) in [
        (Port::Quorum, b"\0\0\0\x0b packet".to_vec(), Vec::new()),
        (Port::Election, [OPENING, b"\0\0\0\x04vote"].concat(), Vec::new()),
        (Port::Quorum, b"\x16\x03\x01".to_vec(), Vec::new()),
        (Port::Quorum, too_long.clone(), refused.clone()),
        (Port::Election, [OPENING, &too_long].concat(), refused),
    ] {
        assert_eq!(answer(&mut there, port, &bytes), expected, "{bytes:?}");
    }
    assert_eq!(there.seen, []);
    let later_ms = clock::now().mono_ms + super::SILENCE_MS + 1;
    there.peers.begin_turn(later_ms);
    assert_eq!(there.peers.count(), 0, "the silent one is closed");
}
