//! Tests peer connections over loopback, using a minimal event loop.
//!
//! Each test server's clock advances only when the test changes it, so timeouts never fire
//! unexpectedly.

use std::io::{ErrorKind, Read, Write};
use std::net::{TcpListener, TcpStream as BlockingStream};
use std::time::{Duration, Instant};

use mio::{Events, Poll};

use super::*;
use crate::net::socket_activation::PassedSockets;
use crate::settings::QuorumSasl;
use crate::sys::clock;
use crate::testing::{TEST_TIMEOUT, UNKNOWN_HOST, reserve_port};

/// An event that a test server has observed. For received data, only the length is recorded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ObservedEvent {
    Accepted(PeerId, PeerPort),
    Connected(PeerId),
    Bytes(PeerId, usize),
    Drained(PeerId),
    Closed(PeerId),
}

pub(super) struct TestPeer {
    poll: Poll,
    pub peers: PeerConnections,
    pub seen: Vec<ObservedEvent>,
    pub bytes: Vec<u8>,
    pub now_ms: i64,
    is_paused: bool,
}

const ELECTION: PeerPort = PeerPort::Election;
/// The connection timeout. It must outlast the test, because the kernel enforces it in real time.
const CONNECT_MS: i64 = 120_000;

impl TestPeer {
    fn new() -> TestPeer {
        TestPeer::with(None)
    }

    pub fn with(sasl: Option<QuorumSasl>) -> TestPeer {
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
        let wake = crate::worker::wake_fn(mio::Waker::new(poll.registry(), Token(2)).unwrap());
        let listeners = bind(&mut settings.clone(), &mut PassedSockets::default()).unwrap();
        let peers = PeerConnections::new(&settings, listeners, poll.registry(), &wake).unwrap();
        let now_ms = clock::now().mono_ms;
        TestPeer { poll, peers, seen: Vec::new(), bytes: Vec::new(), now_ms, is_paused: false }
    }

    pub fn port(&self, port: PeerPort) -> (String, u16) {
        let address = self.peers.addresses().find(|(other, _)| *other == port).unwrap().1;
        (address.ip().to_string(), address.port())
    }

    /// Runs one turn of the event loop.
    pub fn turn(&mut self) {
        let mut events = Events::with_capacity(64);
        let busy = self.peers.has_work(self.now_ms, self.is_paused);
        let wait_ms = (self.peers.deadline_ms() - self.now_ms).clamp(0, if busy { 0 } else { 5 });
        self.poll.poll(&mut events, Some(Duration::from_millis(wait_ms as u64))).unwrap();
        for event in events.iter().filter(|event| event.token().0 >= FIRST_PEER_TOKEN) {
            self.peers.on_event(event.token().0, event);
        }
        self.peers.begin_turn(self.now_ms);
        while let Some(event) = self.peers.next(self.is_paused) {
            let seen = match event {
                PeerEvent::Certified(..) => panic!("these settings have no TLS"),
                PeerEvent::Accepted(peer, port) => ObservedEvent::Accepted(peer, port),
                PeerEvent::Connected(peer) => ObservedEvent::Connected(peer),
                PeerEvent::Closed(peer) => ObservedEvent::Closed(peer),
                PeerEvent::Bytes(peer, bytes) => {
                    assert!(bytes.len() <= BUFFER_BYTES && !bytes.is_empty());
                    self.bytes.extend_from_slice(bytes);
                    ObservedEvent::Bytes(peer, bytes.len())
                }
            };
            self.seen.push(seen);
        }
        self.peers.flush();
        while let Some(peer) = self.peers.pop_drained() {
            self.seen.push(ObservedEvent::Drained(peer));
        }
    }

    pub fn until(&mut self, what: &str, done: impl Fn(&TestPeer) -> bool) {
        let deadline = Instant::now() + TEST_TIMEOUT;
        while !done(self) {
            assert!(Instant::now() < deadline, "{what} did not happen: {:?}", self.seen);
            self.turn();
        }
    }

    pub fn dial(&mut self, number: u64, endpoints: &[(String, u16)], port: PeerPort) -> PeerId {
        let peer = PeerId(number);
        self.peers.dial(peer, endpoints.to_vec(), port, self.now_ms);
        peer
    }

    fn assert_closes_after(&mut self, peer: PeerId, timeout_ms: i64) {
        self.now_ms += timeout_ms - 1;
        self.turn();
        assert!(!self.saw(&ObservedEvent::Closed(peer)), "closed before the timeout");
        self.now_ms += 1;
        self.until("the end", |server| server.saw(&ObservedEvent::Closed(peer)));
    }

    pub fn saw(&self, expected: &ObservedEvent) -> bool {
        self.seen.contains(expected)
    }
}

/// Runs both servers until `done` returns true.
pub(super) fn until(
    local: &mut TestPeer,
    remote: &mut TestPeer,
    done: impl Fn(&TestPeer, &TestPeer) -> bool,
) {
    let deadline = Instant::now() + TEST_TIMEOUT;
    while !done(local, remote) {
        assert!(
            Instant::now() < deadline,
            "timed out: local {:?}, remote {:?}",
            local.seen,
            remote.seen
        );
        local.turn();
        remote.turn();
    }
}

/// Connects two servers. Returns both servers and the connection's ID on each of them.
fn pair() -> (TestPeer, TestPeer, PeerId, PeerId) {
    let mut local = TestPeer::new();
    let mut remote = TestPeer::new();
    let endpoint = remote.port(ELECTION);
    let peer = local.dial(2, &[endpoint], ELECTION);
    local.until("connecting", |server| server.saw(&ObservedEvent::Connected(peer)));
    remote.until("accepting", |server| !server.seen.is_empty());
    let accepted = PeerId(PeerId::ACCEPTED);
    assert_eq!(remote.seen, [ObservedEvent::Accepted(accepted, ELECTION)]);
    (local, remote, peer, accepted)
}

#[test]
fn tokens_and_numbers_are_one_to_one() {
    for number in [0, 1, 2, 77, PeerId::ACCEPTED, PeerId::ACCEPTED + 9] {
        let index = token_of(PeerId(number)).0 - FIRST_PEER_TOKEN - LISTENERS_MAX;
        assert_eq!((index as u64).rotate_right(1), number);
        assert!(index < 1 << 20);
    }
}

/// Goal: all data arrives in order even if it is read slowly, and the queue is reported as drained
/// exactly once.
#[test]
fn large_output_arrives_in_order_and_is_reported_as_drained_once() {
    let (mut local, mut remote, peer, accepted) = pair();
    let sent: Vec<u8> = (0..9_000_000u32).map(|index| (index >> 3) as u8).collect();
    for piece in sent.chunks(70_001) {
        local.peers.send(peer, piece);
    }
    for _ in 0..3 {
        local.turn();
    }
    assert!(
        !local.saw(&ObservedEvent::Drained(peer)),
        "the data should not fit in the socket buffers"
    );
    until(&mut local, &mut remote, |local, remote| {
        remote.bytes.len() >= sent.len() && local.saw(&ObservedEvent::Drained(peer))
    });
    assert!(remote.bytes == sent, "the received data differs from the sent data");
    assert_eq!(local.seen, [ObservedEvent::Connected(peer), ObservedEvent::Drained(peer)]);
    remote.peers.send(accepted, b"thanks");
    remote.turn();
    local.until("the answer", |server| server.bytes == b"thanks");
}

#[test]
fn a_turn_reads_more_after_input_was_left_unread() {
    let (mut local, mut remote, peer, _) = pair();
    remote.peers.buffer.truncate(10);
    local.peers.send(peer, &[0; 1000]);
    until(&mut local, &mut remote, |_, remote| !remote.bytes.is_empty());
    assert_eq!(remote.bytes.len(), 10 * READS_PER_TURN);
    remote.turn();
    assert_eq!(remote.bytes.len(), 10 * (READS_PER_TURN + READS_PER_TURN_BEHIND));
}

#[test]
fn pausing_stops_reads_without_losing_data() {
    let (mut local, mut remote, peer, accepted) = pair();
    remote.is_paused = true;
    local.peers.send(peer, b"later");
    local.until("sending", |server| server.saw(&ObservedEvent::Drained(peer)));
    for _ in 0..5 {
        remote.turn();
    }
    assert_eq!(remote.bytes, b"");
    assert!(!remote.peers.has_work(remote.now_ms, true), "the loop would spin");
    remote.is_paused = false;
    remote.until("reading", |server| server.bytes == b"later");
    assert!(remote.saw(&ObservedEvent::Bytes(accepted, 5)));
}

#[test]
fn a_dial_that_fails_is_closed_once() {
    let mut local = TestPeer::new();
    let (_reserved, refusing) = reserve_port();
    let peer = local.dial(2, &[("127.0.0.1".to_owned(), refusing.port())], PeerPort::Quorum);
    local.until("the end", |server| server.saw(&ObservedEvent::Closed(peer)));
    let nameless = local.dial(4, &[(UNKNOWN_HOST.to_owned(), 1)], PeerPort::Quorum);
    local.until("the end", |server| server.saw(&ObservedEvent::Closed(nameless)));
    for _ in 0..5 {
        local.turn();
    }
    assert_eq!(local.seen, [ObservedEvent::Closed(peer), ObservedEvent::Closed(nameless)]);
    assert_eq!(local.peers.count(), 0);
}

#[test]
fn the_next_address_is_tried_and_names_are_looked_up() {
    let mut local = TestPeer::new();
    let remote = TestPeer::new();
    let (_reserved, refusing) = reserve_port();
    let endpoints = [
        ("127.0.0.1".to_owned(), refusing.port()),
        ("localhost".to_owned(), remote.port(ELECTION).1),
    ];
    let peer = local.dial(2, &endpoints, ELECTION);
    local.until("connecting", |server| server.saw(&ObservedEvent::Connected(peer)));
}

/// Creates a listener that never answers. Its accept queue is full, so new connections are dropped.
fn unresponsive_listener() -> (PortListener, Vec<BlockingStream>) {
    let silent = PortListener::bind("127.0.0.1:0".parse().unwrap(), Some(1)).unwrap();
    // Linux queues one connection more than the backlog.
    let filling = (0..2).map(|_| BlockingStream::connect(silent.address()).unwrap()).collect();
    (silent, filling)
}

/// Goal: unresponsive addresses and unknown host names do not delay connecting to a server that
/// also has a working address.
#[test]
fn a_dial_uses_the_first_address_that_answers() {
    let mut local = TestPeer::new();
    let mut remote = TestPeer::new();
    let (silent, _filling) = unresponsive_listener();
    let (_reserved, refusing) = reserve_port();
    let mut endpoints =
        vec![(UNKNOWN_HOST.to_owned(), 1), ("127.0.0.1".to_owned(), refusing.port())];
    endpoints.extend([("127.0.0.1".to_owned(), silent.address().port()), remote.port(ELECTION)]);
    let peer = local.dial(2, &endpoints, ELECTION);
    local.until("connecting", |server| server.saw(&ObservedEvent::Connected(peer)));
    let accepted = PeerId(PeerId::ACCEPTED);
    remote.until("accepting", |server| server.saw(&ObservedEvent::Accepted(accepted, ELECTION)));
    local.peers.send(peer, b"over the last one");
    until(&mut local, &mut remote, |_, remote| remote.bytes == b"over the last one");
    assert_eq!(local.peers.count(), 1, "only one connection should remain");
}

#[test]
fn a_dial_tries_the_last_known_address_if_its_lookup_is_slow() {
    let mut local = TestPeer::new();
    let remote = TestPeer::new();
    local.peers.on_resolved(UNKNOWN_HOST, &["127.0.0.1:0".parse().unwrap()]);
    local.peers.dialed_hosts.get_mut(UNKNOWN_HOST).unwrap().is_resolving = true;
    let peer = local.dial(2, &[(UNKNOWN_HOST.to_owned(), remote.port(ELECTION).1)], ELECTION);
    local.turn();
    assert!(local.seen.is_empty() && local.peers.links[&peer].dialing.attempts.is_empty());
    local.now_ms += dial::SLOW_LOOKUP_MS;
    local.until("connecting", |server| server.saw(&ObservedEvent::Connected(peer)));
}

/// Goal: a dial that gets no answer ends after the connect timeout.
#[test]
fn an_unanswered_dial_times_out() {
    let mut local = TestPeer::new();
    let (silent, _filling) = unresponsive_listener();
    let address = silent.address();
    let peer = local.dial(2, &[("127.0.0.1".to_owned(), address.port())], ELECTION);
    local.assert_closes_after(peer, CONNECT_MS);
}

#[test]
fn a_close_flushes_what_was_sent_before_and_nothing_after() {
    let (mut local, mut remote, peer, accepted) = pair();
    // Unread input must not cause a reset, which would discard the end of the output.
    remote.peers.send(accepted, b"unread");
    remote.turn();
    local.peers.send(peer, &vec![7; 3_000_000]);
    let now_ms = local.now_ms;
    local.peers.close(peer, now_ms);
    local.peers.send(peer, b"too late");
    until(&mut local, &mut remote, |local, remote| {
        remote.saw(&ObservedEvent::Closed(accepted)) && local.saw(&ObservedEvent::Closed(peer))
    });
    assert_eq!(remote.bytes.len(), 3_000_000);
    assert_eq!(local.seen, [ObservedEvent::Connected(peer), ObservedEvent::Closed(peer)]);
}

#[test]
fn a_close_does_not_wait_for_ever() {
    let (mut local, _there, peer, _) = pair();
    local.peers.send(peer, &vec![7; 20_000_000]);
    let now_ms = local.now_ms;
    local.peers.close(peer, now_ms);
    local.assert_closes_after(peer, FLUSH_MS);
    assert_eq!(local.peers.count(), 0);
}

#[test]
fn a_remote_close_is_reported_after_the_last_bytes() {
    let mut local = TestPeer::new();
    let endpoint = local.port(PeerPort::Quorum);
    let mut outsider = BlockingStream::connect((endpoint.0.as_str(), endpoint.1)).unwrap();
    outsider.write_all(b"last words").unwrap();
    drop(outsider);
    let peer = PeerId(PeerId::ACCEPTED);
    local.until("the end", |server| server.saw(&ObservedEvent::Closed(peer)));
    let accepted = ObservedEvent::Accepted(peer, PeerPort::Quorum);
    assert_eq!(local.seen, [accepted, ObservedEvent::Bytes(peer, 10), ObservedEvent::Closed(peer)]);
    assert_eq!(local.bytes, b"last words");
}

#[test]
fn connections_above_the_limit_are_reset_until_a_slot_is_free() {
    let mut local = TestPeer::new();
    let endpoint = local.port(ELECTION);
    let connect = || BlockingStream::connect((endpoint.0.as_str(), endpoint.1)).unwrap();
    let mut outsiders = Vec::new();
    for _ in 0..ACCEPTED_MAX {
        outsiders.push(connect());
        local.turn();
    }
    local.until("accepting", |server| server.peers.count() == ACCEPTED_MAX);
    let mut refused = connect();
    refused.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
    local.turn();
    assert_eq!(refused.read(&mut [0; 8]).unwrap_err().kind(), ErrorKind::ConnectionReset);
    outsiders.pop();
    local.until("the end of one", |server| server.peers.count() < ACCEPTED_MAX);
    outsiders.push(connect());
    local.until("another one", |server| server.peers.count() == ACCEPTED_MAX);
}

#[test]
fn an_accepted_connection_that_sends_nothing_is_closed() {
    let (local, mut remote, _, accepted) = pair();
    let later_ms = remote.now_ms + FIRST_BYTE_MS + 1;
    remote.peers.begin_turn(later_ms);
    assert_eq!(remote.peers.next(false), Some(PeerEvent::Closed(accepted)));
    drop(local);
}

#[test]
fn exceeding_the_output_limit_closes_the_connection() {
    let (mut local, _there, peer, _) = pair();
    let piece = vec![0; 32 << 20];
    for _ in 0..=OUTPUT_BYTES_MAX / piece.len() {
        local.peers.send(peer, &piece);
    }
    local.turn();
    assert_eq!(local.seen, [ObservedEvent::Connected(peer), ObservedEvent::Closed(peer)]);
}

#[test]
fn a_port_in_use_fails_startup_but_a_missing_address_need_not() {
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
    let expected = format!("cannot listen on the election port 127.0.0.1:{}", address.port());
    assert!(error.starts_with(&expected), "{error}");
    assert!(error.contains("after 1 attempts") && error.contains("in use"), "{error}");

    let missing = (UNKNOWN_HOST.to_owned(), 1);
    let free = ("127.0.0.1".to_owned(), 0);
    let bound = |election: Vec<_>| {
        let mut settings = PeerSettings { election, ..settings.clone() };
        bind(&mut settings, &mut PassedSockets::default()).ok().map(|_| settings.election)
    };
    assert_eq!(bound(vec![missing.clone(), free.clone()]), Some(vec![free.clone()]));
    assert_eq!(bound(vec![missing]), None, "a port needs one of its addresses");
    assert_eq!(
        bound(vec![free, settings.election[0].clone()]),
        None,
        "a port that is in use must cause an error"
    );
}

/// Goal: a new listening address is resolved on a worker thread and then bound. An unknown host
/// name is retried without blocking the event loop, until another address replaces it.
#[test]
fn a_new_listening_address_is_resolved_without_blocking_the_event_loop() {
    let mut local = TestPeer::new();
    let listens = |server: &TestPeer, port: u16| {
        server.peers.addresses().any(|(_, address)| address.port() == port)
    };
    let reserved = [reserve_port(), reserve_port()];
    let [election, quorum] = reserved.each_ref().map(|(_, address)| address.port());
    let endpoints = |host: &str, port| vec![(host.to_owned(), port)];
    local.peers.listen_at(&endpoints(UNKNOWN_HOST, election), &endpoints("localhost", quorum));
    local.turn();
    assert!(!listens(&local, quorum), "the turn waited for the resolver");
    local.until("listening at the name", |server| listens(server, quorum));
    local.peers.listen_at(&endpoints("localhost", election), &endpoints("127.0.0.1", quorum));
    local.until("listening at the other", |server| {
        listens(server, election) && listens(server, quorum)
    });
    let mut remote = TestPeer::new();
    let peer = remote.dial(3, &endpoints("127.0.0.1", quorum), PeerPort::Quorum);
    remote.until("reaching the place", |server| server.saw(&ObservedEvent::Connected(peer)));
}

/// Method: the test supplies the DNS results.
#[test]
fn a_listener_follows_its_name_to_a_new_address() {
    let mut local = TestPeer::new();
    let name = ("localhost".to_owned(), 0);
    local.peers.listen_at(&[], std::slice::from_ref(&name));
    let mut listens_after = |resolved: &[SocketAddr]| {
        local.peers.on_listen_address_resolved(
            PeerPort::Quorum,
            name.clone(),
            resolved,
            local.now_ms,
        );
        let open = local
            .peers
            .listeners
            .iter()
            .filter(|(port, listener)| *port == PeerPort::Quorum && !listener.is_closed());
        Vec::from_iter(open.map(|(_, listener)| listener.address().ip().to_string()))
    };
    assert_eq!(listens_after(&[]), ["127.0.0.1"]);
    assert_eq!(listens_after(&[([127, 0, 0, 2], 0).into()]), ["127.0.0.2"]);
}
