//! Connections over loopback, as the loop drives them.
//!
//! The clock of a side stands still unless the test moves it, so no timeout fires by itself.

use std::io::{ErrorKind, Read, Write};
use std::net::{TcpListener, TcpStream as Plain};
use std::time::{Duration, Instant};

use mio::{Events, Poll};

use super::*;
use crate::net::socket_activation::PassedSockets;
use crate::settings::QuorumSasl;
use crate::sys::clock;
use crate::testing::{PATIENCE, UNKNOWN_HOST, reserve_port};

/// Everything that happened to a connection, in order; bytes as their number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Seen {
    Accepted(PeerId, Port),
    Connected(PeerId),
    Bytes(PeerId, usize),
    Drained(PeerId),
    Closed(PeerId),
}

pub(super) struct Side {
    poll: Poll,
    pub peers: Peers,
    pub seen: Vec<Seen>,
    pub bytes: Vec<u8>,
    pub now_ms: i64,
    held: bool,
}

const ELECTION: Port = Port::Election;
/// Longer than a test waits, because the kernel applies it too.
const CONNECT_MS: i64 = 120_000;

impl Side {
    fn new() -> Side {
        Side::with(None)
    }

    pub fn with(sasl: Option<QuorumSasl>) -> Side {
        let settings = PeerSettings {
            election: vec![("127.0.0.1".to_owned(), 0)],
            quorum: vec![("localhost".to_owned(), 0)],
            listen_on_all: false,
            bind_attempts: Some(1),
            connect_timeout_ms: CONNECT_MS,
            tcp_keepalive: true,
            tls: None,
            sasl,
        };
        let poll = Poll::new().unwrap();
        let wake = crate::worker::wake_of(mio::Waker::new(poll.registry(), Token(2)).unwrap());
        let listeners = bind(&mut settings.clone(), &mut PassedSockets::default()).unwrap();
        let peers = Peers::new(&settings, listeners, poll.registry(), &wake).unwrap();
        let now_ms = clock::now().mono_ms;
        Side { poll, peers, seen: Vec::new(), bytes: Vec::new(), now_ms, held: false }
    }

    pub fn port(&self, port: Port) -> (String, u16) {
        let address = self.peers.addresses().find(|(other, _)| *other == port).unwrap().1;
        (address.ip().to_string(), address.port())
    }

    /// A turn as the loop has it.
    pub fn turn(&mut self) {
        let mut events = Events::with_capacity(64);
        let busy = self.peers.has_work(self.now_ms, self.held);
        let wait_ms = (self.peers.deadline_ms() - self.now_ms).clamp(0, if busy { 0 } else { 5 });
        self.poll.poll(&mut events, Some(Duration::from_millis(wait_ms as u64))).unwrap();
        for event in events.iter().filter(|event| event.token().0 >= TOKENS) {
            self.peers.on_event(event.token().0, event);
        }
        self.peers.begin_turn(self.now_ms);
        while let Some(event) = self.peers.next(self.held) {
            let seen = match event {
                PeerEvent::Certified(..) => panic!("these settings have no TLS"),
                PeerEvent::Accepted(peer, port) => Seen::Accepted(peer, port),
                PeerEvent::Connected(peer) => Seen::Connected(peer),
                PeerEvent::Closed(peer) => Seen::Closed(peer),
                PeerEvent::Bytes(peer, bytes) => {
                    assert!(bytes.len() <= BUFFER_BYTES && !bytes.is_empty());
                    self.bytes.extend_from_slice(bytes);
                    Seen::Bytes(peer, bytes.len())
                }
            };
            self.seen.push(seen);
        }
        self.peers.flush();
        while let Some(peer) = self.peers.pop_drained() {
            self.seen.push(Seen::Drained(peer));
        }
    }

    pub fn until(&mut self, what: &str, done: impl Fn(&Side) -> bool) {
        let deadline = Instant::now() + PATIENCE;
        while !done(self) {
            assert!(Instant::now() < deadline, "{what} did not happen: {:?}", self.seen);
            self.turn();
        }
    }

    pub fn dial(&mut self, number: u64, places: &[(String, u16)], port: Port) -> PeerId {
        let (peer, now_ms) = (PeerId(number), self.now_ms);
        self.peers.dial(peer, places.to_vec(), port, now_ms);
        peer
    }

    fn assert_closes_after(&mut self, peer: PeerId, timeout_ms: i64) {
        self.now_ms += timeout_ms - 1;
        self.turn();
        assert!(!self.saw(&Seen::Closed(peer)), "closed before the timeout");
        self.now_ms += 1;
        self.until("the end", |side| side.saw(&Seen::Closed(peer)));
    }

    pub fn saw(&self, wanted: &Seen) -> bool {
        self.seen.contains(wanted)
    }
}

/// Lets both sides turn until this holds.
pub(super) fn until(here: &mut Side, there: &mut Side, done: impl Fn(&Side, &Side) -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !done(here, there) {
        assert!(Instant::now() < deadline, "here {:?}, there {:?}", here.seen, there.seen);
        here.turn();
        there.turn();
    }
}

/// Two sides, a connection from the first to the second, and its number at the second.
fn pair() -> (Side, Side, PeerId, PeerId) {
    let (mut here, mut there) = (Side::new(), Side::new());
    let place = there.port(ELECTION);
    let peer = here.dial(2, &[place], ELECTION);
    here.until("connecting", |side| side.saw(&Seen::Connected(peer)));
    there.until("accepting", |side| !side.seen.is_empty());
    let accepted = PeerId(PeerId::ACCEPTED);
    assert_eq!(there.seen, [Seen::Accepted(accepted, ELECTION)]);
    (here, there, peer, accepted)
}

#[test]
fn tokens_and_numbers_are_one_to_one() {
    for number in [0, 1, 2, 77, PeerId::ACCEPTED, PeerId::ACCEPTED + 9] {
        let at = token_of(PeerId(number)).0 - TOKENS - LISTENERS_MAX;
        assert_eq!((at as u64).rotate_right(1), number);
        assert!(at < 1 << 20);
    }
}

/// Goal: bytes arrive whole and in order however slowly they are taken, and the drained queue is
/// reported once.
#[test]
fn many_bytes_leave_in_parts_and_are_drained_once() {
    let (mut here, mut there, peer, accepted) = pair();
    let sent: Vec<u8> = (0..9_000_000u32).map(|at| (at >> 3) as u8).collect();
    for piece in sent.chunks(70_001) {
        here.peers.send(peer, piece);
    }
    for _ in 0..3 {
        here.turn();
    }
    assert!(!here.saw(&Seen::Drained(peer)), "the kernel cannot have taken all of it");
    until(&mut here, &mut there, |here, there| {
        there.bytes.len() >= sent.len() && here.saw(&Seen::Drained(peer))
    });
    assert!(there.bytes == sent, "the bytes that came are others");
    assert_eq!(here.seen, [Seen::Connected(peer), Seen::Drained(peer)]);
    there.peers.send(accepted, b"thanks");
    there.turn();
    here.until("the answer", |side| side.bytes == b"thanks");
}

#[test]
fn while_held_nobody_is_read_and_nothing_is_lost() {
    let (mut here, mut there, peer, accepted) = pair();
    there.held = true;
    here.peers.send(peer, b"later");
    here.until("sending", |side| side.saw(&Seen::Drained(peer)));
    for _ in 0..5 {
        there.turn();
    }
    assert_eq!(there.bytes, b"");
    assert!(!there.peers.has_work(there.now_ms, true), "the loop would spin");
    there.held = false;
    there.until("reading", |side| side.bytes == b"later");
    assert!(there.saw(&Seen::Bytes(accepted, 5)));
}

#[test]
fn a_dial_that_fails_is_closed_once() {
    let mut here = Side::new();
    let (_reserved, refusing) = reserve_port();
    let peer = here.dial(2, &[("127.0.0.1".to_owned(), refusing.port())], Port::Quorum);
    here.until("the end", |side| side.saw(&Seen::Closed(peer)));
    let nameless = here.dial(4, &[(UNKNOWN_HOST.to_owned(), 1)], Port::Quorum);
    here.until("the end", |side| side.saw(&Seen::Closed(nameless)));
    for _ in 0..5 {
        here.turn();
    }
    assert_eq!(here.seen, [Seen::Closed(peer), Seen::Closed(nameless)]);
    assert_eq!(here.peers.count(), 0);
}

#[test]
fn the_next_address_is_tried_and_names_are_looked_up() {
    let (mut here, there) = (Side::new(), Side::new());
    let (_reserved, refusing) = reserve_port();
    let places = [
        ("127.0.0.1".to_owned(), refusing.port()),
        ("localhost".to_owned(), there.port(ELECTION).1),
    ];
    let peer = here.dial(2, &places, ELECTION);
    here.until("connecting", |side| side.saw(&Seen::Connected(peer)));
}

/// A port that never answers: its accept queue is full, so new connections are dropped.
fn void() -> (Listener, Vec<Plain>) {
    let silent = Listener::bind("127.0.0.1:0".parse().unwrap(), Some(1)).unwrap();
    // Linux queues one connection more than the backlog.
    let filling = (0..2).map(|_| Plain::connect(silent.address()).unwrap()).collect();
    (silent, filling)
}

/// Goal: silent addresses and unknown names do not delay a server that has a working address; that
/// connection carries bytes both ways.
#[test]
fn the_first_address_that_answers_is_the_connection() {
    let (mut here, mut there) = (Side::new(), Side::new());
    let (silent, _filling) = void();
    let (_reserved, refusing) = reserve_port();
    let mut places = vec![(UNKNOWN_HOST.to_owned(), 1), ("127.0.0.1".to_owned(), refusing.port())];
    places.extend([("127.0.0.1".to_owned(), silent.address().port()), there.port(ELECTION)]);
    let peer = here.dial(2, &places, ELECTION);
    here.until("connecting", |side| side.saw(&Seen::Connected(peer)));
    let accepted = PeerId(PeerId::ACCEPTED);
    there.until("accepting", |side| side.saw(&Seen::Accepted(accepted, ELECTION)));
    here.peers.send(peer, b"over the last one");
    until(&mut here, &mut there, |_, there| there.bytes == b"over the last one");
    assert_eq!(here.peers.count(), 1, "the other attempts are over");
}

#[test]
fn a_dial_tries_the_last_known_address_if_its_lookup_is_slow() {
    let (mut here, there) = (Side::new(), Side::new());
    here.peers.on_resolved(UNKNOWN_HOST, &["127.0.0.1:0".parse().unwrap()]);
    here.peers.dialed_hosts.get_mut(UNKNOWN_HOST).unwrap().is_resolving = true;
    let peer = here.dial(2, &[(UNKNOWN_HOST.to_owned(), there.port(ELECTION).1)], ELECTION);
    here.turn();
    assert!(here.seen.is_empty() && here.peers.links[&peer].dialing.tries.is_empty());
    here.now_ms += dial::SLOW_LOOKUP_MS;
    here.until("connecting", |side| side.saw(&Seen::Connected(peer)));
}

/// Goal: a dial that gets no answer ends after the connect timeout.
#[test]
fn a_dial_into_the_void_ends_in_time() {
    let mut here = Side::new();
    let (silent, _filling) = void();
    let address = silent.address();
    let peer = here.dial(2, &[("127.0.0.1".to_owned(), address.port())], ELECTION);
    here.assert_closes_after(peer, CONNECT_MS);
}

#[test]
fn a_close_flushes_what_was_sent_before_and_nothing_after() {
    let (mut here, mut there, peer, accepted) = pair();
    // What is unread must not turn the close into a reset, which takes the last bytes away.
    there.peers.send(accepted, b"unread");
    there.turn();
    here.peers.send(peer, &vec![7; 3_000_000]);
    let now_ms = here.now_ms;
    here.peers.close(peer, now_ms);
    here.peers.send(peer, b"too late");
    until(&mut here, &mut there, |here, there| {
        there.saw(&Seen::Closed(accepted)) && here.saw(&Seen::Closed(peer))
    });
    assert_eq!(there.bytes.len(), 3_000_000);
    assert_eq!(here.seen, [Seen::Connected(peer), Seen::Closed(peer)]);
}

#[test]
fn a_close_does_not_wait_for_ever() {
    let (mut here, _there, peer, _) = pair();
    here.peers.send(peer, &vec![7; 20_000_000]);
    let now_ms = here.now_ms;
    here.peers.close(peer, now_ms);
    here.assert_closes_after(peer, FLUSH_MS);
    assert_eq!(here.peers.count(), 0);
}

#[test]
fn the_other_sides_end_is_told_behind_its_last_bytes() {
    let mut here = Side::new();
    let place = here.port(Port::Quorum);
    let mut outsider = Plain::connect((place.0.as_str(), place.1)).unwrap();
    outsider.write_all(b"last words").unwrap();
    drop(outsider);
    let peer = PeerId(PeerId::ACCEPTED);
    here.until("the end", |side| side.saw(&Seen::Closed(peer)));
    let accepted = Seen::Accepted(peer, Port::Quorum);
    assert_eq!(here.seen, [accepted, Seen::Bytes(peer, 10), Seen::Closed(peer)]);
    assert_eq!(here.bytes, b"last words");
}

#[test]
fn too_many_outsiders_are_reset_and_there_is_room_again() {
    let mut here = Side::new();
    let place = here.port(ELECTION);
    let connect = || Plain::connect((place.0.as_str(), place.1)).unwrap();
    let mut outsiders = Vec::new();
    for _ in 0..ACCEPTED_MAX {
        outsiders.push(connect());
        here.turn();
    }
    here.until("accepting", |side| side.peers.count() == ACCEPTED_MAX);
    let mut refused = connect();
    refused.set_read_timeout(Some(PATIENCE)).unwrap();
    here.turn();
    assert!(matches!(refused.read(&mut [0; 8]), Err(e) if e.kind() == ErrorKind::ConnectionReset));
    outsiders.pop();
    here.until("the end of one", |side| side.peers.count() < ACCEPTED_MAX);
    outsiders.push(connect());
    here.until("another one", |side| side.peers.count() == ACCEPTED_MAX);
}

#[test]
fn who_connects_and_is_silent_is_closed() {
    let (here, mut there, _, accepted) = pair();
    let later_ms = there.now_ms + FIRST_BYTE_MS + 1;
    there.peers.begin_turn(later_ms);
    assert_eq!(there.peers.next(false), Some(PeerEvent::Closed(accepted)));
    drop(here);
}

#[test]
fn an_endless_queue_is_cut() {
    let (mut here, _there, peer, _) = pair();
    let piece = vec![0; 32 << 20];
    for _ in 0..=OUTPUT_BYTES_MAX / piece.len() {
        here.peers.send(peer, &piece);
    }
    here.turn();
    assert_eq!(here.seen, [Seen::Connected(peer), Seen::Closed(peer)]);
}

#[test]
fn a_taken_port_stops_the_start_and_a_missing_address_need_not() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap();
    let settings = PeerSettings {
        election: vec![("127.0.0.1".to_owned(), address.port())],
        quorum: Vec::new(),
        listen_on_all: false,
        bind_attempts: Some(1),
        connect_timeout_ms: 1,
        tcp_keepalive: false,
        tls: None,
        sasl: None,
    };
    let error = bind(&mut settings.clone(), &mut PassedSockets::default()).unwrap_err();
    let wanted = format!("cannot listen on the election port 127.0.0.1:{}", address.port());
    assert!(error.starts_with(&wanted), "{error}");
    assert!(error.contains("after 1 attempts") && error.contains("in use"), "{error}");

    let (missing, free) = ((UNKNOWN_HOST.to_owned(), 1), ("127.0.0.1".to_owned(), 0));
    let bound = |election: Vec<_>| {
        let mut settings = PeerSettings { election, ..settings.clone() };
        bind(&mut settings, &mut PassedSockets::default()).ok().map(|_| settings.election)
    };
    assert_eq!(bound(vec![missing.clone(), free.clone()]), Some(vec![free.clone()]));
    assert_eq!(bound(vec![missing]), None, "a port needs one of its addresses");
    assert_eq!(bound(vec![free, settings.election[0].clone()]), None, "another server is there");
}

/// Goal: a port that moves to a name is bound after a lookup on a thread. An unknown name is
/// retried without blocking the loop, and a later move replaces it.
#[test]
fn a_port_that_moves_waits_for_its_name_alone() {
    let mut here = Side::new();
    let listens = |side: &Side, port: u16| side.peers.addresses().any(|(_, a)| a.port() == port);
    let reserved = [reserve_port(), reserve_port()];
    let [election, quorum] = reserved.each_ref().map(|(_, address)| address.port());
    let places = |host: &str, port| vec![(host.to_owned(), port)];
    here.peers.listen_at(&places(UNKNOWN_HOST, election), &places("localhost", quorum));
    here.turn();
    assert!(!listens(&here, quorum), "the turn waited for the resolver");
    here.until("listening at the name", |side| listens(side, quorum));
    here.peers.listen_at(&places("localhost", election), &places("127.0.0.1", quorum));
    here.until("listening at the other", |side| listens(side, election) && listens(side, quorum));
    let mut there = Side::new();
    let peer = there.dial(3, &places("127.0.0.1", quorum), Port::Quorum);
    there.until("reaching the place", |side| side.saw(&Seen::Connected(peer)));
}

/// Method: the test supplies the answers of the name server.
#[test]
fn a_listener_follows_its_name_to_a_new_address() {
    let mut here = Side::new();
    let name = ("localhost".to_owned(), 0);
    here.peers.listen_at(&[], std::slice::from_ref(&name));
    let mut listens_after = |found: &[SocketAddr]| {
        here.peers.on_place_found(Port::Quorum, name.clone(), found, here.now_ms);
        let open =
            here.peers.listeners.iter().filter(|it| it.0 == Port::Quorum && !it.1.is_closed());
        Vec::from_iter(open.map(|(_, listener)| listener.address().ip().to_string()))
    };
    assert_eq!(listens_after(&[]), ["127.0.0.1"]);
    assert_eq!(listens_after(&[([127, 0, 0, 2], 0).into()]), ["127.0.0.2"]);
}
