//! Manages the connections of the election port, as a state machine without I/O.
//!
//! Two servers keep the connection that was opened by the server with the larger ID. The other
//! server connects only to announce itself, and ZooKeeper closes that connection. zk-agent servers
//! use it until the regular connection is established, because DNS may still return the old address
//! of a server that has moved.

use std::collections::{BTreeMap, BTreeSet};

use zk_wire::Writer;
use zk_wire::ensemble::is_wildcard;
use zk_wire::jute::Reader;

use super::{Sid, notification};
use crate::ids::PeerId;

/// The protocol version of an initial message that contains one address.
const VERSION_ONE: i64 = -65536;
/// The protocol version of an initial message that contains several addresses.
const VERSION_SEVERAL: i64 = -65535;
/// The maximum length of the addresses in an initial message.
const ADDRESS_BYTES_MAX: i32 = 2048;
/// The maximum length of a notification. A longer one causes the connection to be closed.
const FRAME_BYTES_MAX: i32 = 512 << 10;
/// The placeholder that an observer sends if it has no server ID.
const ANONYMOUS: Sid = i64::MAX;
/// The maximum number of servers remembered as down. All of them are forgotten when the limit is
/// reached.
const DOWN_MAX: usize = 256;

/// An action for the caller to carry out, or an event for it to handle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ElectionLinkAction {
    /// Connect to a server, using the addresses that it has advertised if there are any.
    Dial(PeerId, Sid, Vec<(String, u16)>),
    /// Send bytes on a connection.
    Send(PeerId, Vec<u8>),
    /// Close a connection once everything is sent.
    Close(PeerId),
    /// A server has sent this notification.
    Received(Sid, Vec<u8>),
    /// The server at the address of this member has answered a probe with this notification.
    Probed(Sid, Vec<u8>),
    /// A connection is being closed because of a protocol error.
    Fault(PeerId, String),
}

#[derive(Debug, Default)]
struct ElectionLink {
    /// The server that is being dialed.
    dialed: Option<Sid>,
    /// The server at the other end, once it is known.
    sid: Option<Sid>,
    /// The member whose address is being probed. A probe connection has neither `dialed` nor `sid`.
    probed: Option<Sid>,
    bytes: Vec<u8>,
}

/// All connections of the election port.
#[derive(Debug)]
pub struct ElectionLinks {
    me: Sid,
    address: String,
    links: BTreeMap<PeerId, ElectionLink>,
    active: BTreeMap<Sid, PeerId>,
    /// The connections opened by the server with the smaller ID, which are used until there is an
    /// active one.
    interim: BTreeMap<Sid, PeerId>,
    /// The latest notification for each server, which is resent on every new connection.
    last_frames: BTreeMap<Sid, Vec<u8>>,
    /// The servers whose latest connection was closed or could not be established.
    down: BTreeSet<Sid>,
    last_peer_id: u64,
    last_anonymous_sid: Sid,
}

impl ElectionLinks {
    /// Creates an empty set of connections. `address` is this server's election address as
    /// `host:port`.
    pub fn new(me: Sid, address: String) -> ElectionLinks {
        ElectionLinks {
            me,
            address,
            links: BTreeMap::new(),
            active: BTreeMap::new(),
            interim: BTreeMap::new(),
            last_frames: BTreeMap::new(),
            down: BTreeSet::new(),
            last_peer_id: 0,
            last_anonymous_sid: 0,
        }
    }

    /// Changes this server's election address.
    pub fn set_address(&mut self, address: String) {
        self.address = address;
    }

    /// Returns the servers that are connected or have been sent a notification.
    pub fn known(&self) -> BTreeSet<Sid> {
        self.active
            .keys()
            .chain(self.interim.keys())
            .chain(self.last_frames.keys())
            .copied()
            .collect()
    }

    /// Closes the connections of a server that was removed or has moved.
    pub fn forget(&mut self, sid: Sid, out: &mut Vec<ElectionLinkAction>) {
        self.last_frames.remove(&sid);
        self.active.remove(&sid);
        self.interim.remove(&sid);

        let belongs_to_server =
            |link: &ElectionLink| link.sid == Some(sid) || link.dialed == Some(sid);
        let peers: Vec<PeerId> = self
            .links
            .iter()
            .filter(|(_, link)| belongs_to_server(link))
            .map(|(peer, _)| *peer)
            .collect();
        for peer in peers {
            self.links.remove(&peer);
            out.push(ElectionLinkAction::Close(peer));
        }
    }

    /// Returns whether `peer` is a connection on the election port.
    pub fn contains(&self, peer: PeerId) -> bool {
        self.links.contains_key(&peer)
    }

    /// Returns the server that an outgoing connection is trying to reach.
    pub fn dialed(&self, peer: PeerId) -> Option<Sid> {
        self.links.get(&peer).and_then(|link| link.dialed.or(link.probed))
    }

    /// Returns whether there is an active connection to a server.
    pub fn is_up(&self, sid: Sid) -> bool {
        self.active.contains_key(&sid)
    }

    /// Returns whether the latest connection to a server was closed or could not be established.
    pub fn is_down(&self, sid: Sid) -> bool {
        self.down.contains(&sid) && !self.interim.contains_key(&sid)
    }

    /// Sends a notification, replacing any earlier one that is still waiting for a connection.
    pub fn send(&mut self, sid: Sid, payload: &[u8], out: &mut Vec<ElectionLinkAction>) {
        let mut frame = Vec::with_capacity(4 + payload.len());
        frame.put_buffer(Some(payload));
        if let Some(peer) = self.active.get(&sid).or(self.interim.get(&sid)) {
            out.push(ElectionLinkAction::Send(*peer, frame.clone()));
        }
        // Announcing this server again would replace the connection on which the answer will
        // arrive.
        if sid < self.me || !self.interim.contains_key(&sid) {
            self.dial(sid, Vec::new(), out);
        }
        self.last_frames.insert(sid, frame);
    }

    /// Stops resending the latest vote on new connections after the election has ended. A server
    /// that has lost its disk must not mistake that vote for a current one.
    pub fn forget_votes(&mut self) {
        self.last_frames.clear();
    }

    /// Dials a server unless it is connected or being dialed.
    pub fn dial(
        &mut self,
        sid: Sid,
        addresses: Vec<(String, u16)>,
        out: &mut Vec<ElectionLinkAction>,
    ) {
        let dialing = self.links.values().any(|link| link.dialed == Some(sid));
        if sid < 0 || sid == self.me || self.active.contains_key(&sid) || dialing {
            return;
        }
        let peer = self.add(ElectionLink { dialed: Some(sid), ..ElectionLink::default() });
        out.push(ElectionLinkAction::Dial(peer, sid, addresses));
    }

    fn add(&mut self, link: ElectionLink) -> PeerId {
        // The election port uses even IDs, and the quorum port uses odd ones.
        self.last_peer_id += 2;
        self.links.insert(PeerId(self.last_peer_id), link);
        PeerId(self.last_peer_id)
    }

    /// Returns the connection of the unanswered probe to a member, if there is one.
    pub fn pending_probe(&self, sid: Sid) -> Option<PeerId> {
        self.links.iter().find(|(_, link)| link.probed == Some(sid)).map(|(peer, _)| *peer)
    }

    /// Asks the server at a member's address for one notification. The probe introduces itself as
    /// an observer without an ID, so it does not replace a connection or affect an election.
    pub fn probe(&mut self, sid: Sid, out: &mut Vec<ElectionLinkAction>) {
        if let Some(old) = self.pending_probe(sid) {
            self.links.remove(&old);
            out.push(ElectionLinkAction::Close(old));
        }
        let peer = self.add(ElectionLink { probed: Some(sid), ..ElectionLink::default() });
        out.push(ElectionLinkAction::Dial(peer, sid, Vec::new()));
    }

    /// Sends the initial message on a newly established outgoing connection.
    pub fn on_connected(&mut self, peer: PeerId, out: &mut Vec<ElectionLinkAction>) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        if link.probed.is_some() {
            let mut bytes = ANONYMOUS.to_be_bytes().to_vec();
            bytes.put_buffer(Some(&notification::probe_request()));
            out.push(ElectionLinkAction::Send(peer, bytes));
            return;
        }

        let Some(sid) = link.dialed.take() else { return };
        let mut hello = Vec::new();
        hello.put_long(VERSION_ONE);
        hello.put_long(self.me);
        hello.put_string(&self.address);
        out.push(ElectionLinkAction::Send(peer, hello));
        if self.me < sid {
            // The other server has the larger ID, so it will open the regular connection.
            self.use_as_interim(peer, sid, out);
        } else {
            self.use_as_active(peer, sid, out);
        }
    }

    /// Registers an incoming connection.
    pub fn on_accepted(&mut self, peer: PeerId) {
        self.links.insert(peer, ElectionLink::default());
    }

    /// Removes a closed connection, and marks its server as down unless another connection has
    /// replaced it.
    pub fn on_closed(&mut self, peer: PeerId) {
        let Some(link) = self.links.remove(&peer) else { return };
        let Some(sid) = link.sid.or(link.dialed) else { return };
        if self.interim.get(&sid) == Some(&peer) {
            self.interim.remove(&sid);
        } else if self.active.get(&sid).is_none_or(|active| *active == peer) {
            self.active.remove(&sid);
            if sid < 0 {
                // An observer without an ID is assigned a new number when it reconnects.
                self.last_frames.remove(&sid);
                return;
            }
            if self.down.len() >= DOWN_MAX {
                self.down.clear();
            }
            self.down.insert(sid);
        }
    }

    fn use_as_active(&mut self, peer: PeerId, sid: Sid, out: &mut Vec<ElectionLinkAction>) {
        self.down.remove(&sid);
        let old = [self.active.insert(sid, peer), self.interim.remove(&sid)];
        self.replace(&old, peer, sid, out);
    }

    fn use_as_interim(&mut self, peer: PeerId, sid: Sid, out: &mut Vec<ElectionLinkAction>) {
        let old = self.interim.insert(sid, peer);
        self.replace(&[old], peer, sid, out);
    }

    /// Closes a server's `old` connections, and resends the latest notification on its new one.
    fn replace(
        &mut self,
        old: &[Option<PeerId>],
        peer: PeerId,
        sid: Sid,
        out: &mut Vec<ElectionLinkAction>,
    ) {
        if let Some(link) = self.links.get_mut(&peer) {
            link.sid = Some(sid);
        }
        for old in old.iter().flatten() {
            self.links.remove(old);
            out.push(ElectionLinkAction::Close(*old));
        }
        if let Some(frame) = self.last_frames.get(&sid) {
            out.push(ElectionLinkAction::Send(peer, frame.clone()));
        }
    }

    fn close_with_error(
        &mut self,
        peer: PeerId,
        reason: String,
        out: &mut Vec<ElectionLinkAction>,
    ) {
        self.on_closed(peer);
        out.push(ElectionLinkAction::Fault(peer, reason));
        out.push(ElectionLinkAction::Close(peer));
    }

    /// Handles bytes that have arrived on a connection.
    pub fn on_bytes(&mut self, peer: PeerId, bytes: &[u8], out: &mut Vec<ElectionLinkAction>) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        link.bytes.extend_from_slice(bytes);
        if link.sid.or(link.probed).is_none() {
            let mut reader = Reader::new(&link.bytes);
            match decode_initial_message(&mut reader) {
                Ok(Some((sid, addresses))) => {
                    let used = reader.position();
                    link.bytes.drain(..used);
                    self.on_hello(peer, sid, addresses, out);
                }
                Ok(None) => return,
                Err(reason) => {
                    self.close_with_error(peer, reason, out);
                    return;
                }
            }
        }
        self.process_frames(peer, out);
    }

    fn on_hello(
        &mut self,
        peer: PeerId,
        sid: Sid,
        addresses: Vec<(String, u16)>,
        out: &mut Vec<ElectionLinkAction>,
    ) {
        if sid == self.me {
            let reason =
                format!("the peer uses this server's id {sid}: two servers have the same id");
            self.close_with_error(peer, reason, out);
        } else if sid == ANONYMOUS {
            self.last_anonymous_sid -= 1;
            self.use_as_active(peer, self.last_anonymous_sid, out);
        } else if sid > self.me {
            self.use_as_active(peer, sid, out);
        } else {
            if let Some(old) = self.active.remove(&sid) {
                self.links.remove(&old);
                out.push(ElectionLinkAction::Close(old));
            }
            self.use_as_interim(peer, sid, out);
            self.down.remove(&sid);
            self.dial(sid, addresses, out);
        }
    }

    fn process_frames(&mut self, peer: PeerId, out: &mut Vec<ElectionLinkAction>) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        let Some(sid) = link.sid.or(link.probed) else { return };

        let mut used = 0;
        while let Some(head) = link.bytes[used..].first_chunk::<4>() {
            let length = i32::from_be_bytes(*head);
            if !(1..=FRAME_BYTES_MAX).contains(&length) {
                let reason =
                    format!("server {sid} sent a notification with invalid length {length}");
                self.close_with_error(peer, reason, out);
                return;
            }
            let Some(payload) = link.bytes.get(used + 4..used + 4 + length as usize) else { break };
            if link.probed.is_some() {
                out.extend([
                    ElectionLinkAction::Probed(sid, payload.to_vec()),
                    ElectionLinkAction::Close(peer),
                ]);
                self.on_closed(peer);
                return;
            }
            out.push(ElectionLinkAction::Received(sid, payload.to_vec()));
            used += 4 + length as usize;
        }
        link.bytes.drain(..used);
    }
}

/// The sender's ID and addresses from an initial message, or `None` if the message is incomplete.
pub type InitialMessageResult = Result<Option<(Sid, Vec<(String, u16)>)>, String>;

/// Decodes the initial message of an election connection.
///
/// # Errors
/// Returns an error if the message is malformed.
pub fn decode_initial_message(reader: &mut Reader<'_>) -> InitialMessageResult {
    let Ok(first) = reader.long("version") else { return Ok(None) };
    if first >= 0 {
        return Ok(Some((first, Vec::new())));
    }
    if first != VERSION_ONE && first != VERSION_SEVERAL {
        return Err(format!("the initial message has unsupported version {first}"));
    }

    let Ok(sid) = reader.long("sid") else { return Ok(None) };
    let Some(head) = reader.rest().first_chunk::<4>() else { return Ok(None) };
    let length = i32::from_be_bytes(*head);
    if !(1..=ADDRESS_BYTES_MAX).contains(&length) {
        return Err(format!("the initial message has invalid address length {length}"));
    }

    let Ok(text) = reader.string("address") else { return Ok(None) };
    let addresses: Result<Vec<_>, String> = text.split('|').map(parse_address).collect();
    let usable = addresses?.into_iter().filter(|(host, _)| !is_wildcard(host));
    Ok(Some((sid, usable.collect())))
}

fn parse_address(text: &str) -> Result<(String, u16), String> {
    let parsed = text.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
    let (host, port) =
        parsed.ok_or_else(|| format!("the initial message has invalid address {text:?}"))?;
    let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    Ok((host.to_owned(), port))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::zab::packet::tests::hex;

    const ME: Sid = 2;

    fn links() -> ElectionLinks {
        ElectionLinks::new(ME, "me:3888".to_owned())
    }

    fn hello_of(sid: Sid) -> Vec<u8> {
        let mut hello = Vec::new();
        hello.put_long(VERSION_ONE);
        hello.put_long(sid);
        hello.put_string("zk1:3888");
        hello
    }

    fn accepted(number: u64) -> PeerId {
        PeerId(PeerId::ACCEPTED + number)
    }

    #[test]
    fn the_initial_message_matches_zookeeper_and_may_arrive_in_pieces() {
        let golden = hex("ffffffffffff0000 0000000000000001 00000008 7a6b313a33383838");
        assert_eq!(hello_of(1), golden);
        for cut in 0..golden.len() {
            let mut links = links();
            let mut out = Vec::new();
            links.on_accepted(accepted(1));
            links.on_bytes(accepted(1), &golden[..cut], &mut out);
            assert_eq!(out, []);
            links.on_bytes(accepted(1), &golden[cut..], &mut out);
            let named = vec![("zk1".to_owned(), 3888)];
            // The server with the smaller ID is called back at the address that it announced.
            assert_eq!(out, [ElectionLinkAction::Dial(PeerId(2), 1, named)]);
        }
    }

    #[test]
    fn the_connection_from_the_larger_id_is_kept_and_gets_the_latest_message() {
        let mut links = links();
        let mut out = Vec::new();
        links.send(3, b"first", &mut out);
        links.send(3, b"second", &mut out);
        assert_eq!(out, [ElectionLinkAction::Dial(PeerId(2), 3, Vec::new())]);
        out.clear();
        links.on_connected(PeerId(2), &mut out);
        assert!(
            matches!(
                &out[..],
                [ElectionLinkAction::Send(..), ElectionLinkAction::Send(PeerId(2), _)]
            ),
            "{out:?}"
        );
        out.clear();
        links.on_accepted(accepted(1));
        links.on_bytes(accepted(1), &hello_of(3), &mut out);
        let last = ElectionLinkAction::Send(accepted(1), b"\0\0\0\x06second".to_vec());
        assert_eq!(out, [ElectionLinkAction::Close(PeerId(2)), last]);
        out.clear();
        links.on_bytes(accepted(1), b"\0\0\0\x02hi\0\0", &mut out);
        assert_eq!(out, [ElectionLinkAction::Received(3, b"hi".to_vec())]);
        out.clear();
        // A newer connection replaces the old one.
        links.on_accepted(accepted(2));
        links.on_bytes(accepted(2), &hello_of(3), &mut out);
        assert_eq!(out[0], ElectionLinkAction::Close(accepted(1)));
        assert!(!links.contains(accepted(1)) && links.is_up(3));
        links.on_closed(accepted(2));
        assert!(!links.is_up(3));
    }

    #[test]
    fn a_smaller_id_that_cannot_be_dialed_is_heard_and_answered() {
        let mut links = links();
        let mut out = Vec::new();
        links.on_accepted(accepted(1));
        links.on_bytes(accepted(1), &[&hello_of(1), &b"\0\0\0\x02hi"[..]].concat(), &mut out);
        assert_eq!(out.pop(), Some(ElectionLinkAction::Received(1, b"hi".to_vec())));
        links.on_closed(PeerId(2));
        assert!(!links.is_down(1));
        links.send(1, b"ho", &mut out);
        assert!(out.contains(&ElectionLinkAction::Send(accepted(1), b"\0\0\0\x02ho".to_vec())));
        links.on_connected(PeerId(4), &mut out);
        assert!(links.is_up(1) && !links.contains(accepted(1)));
    }

    #[test]
    fn a_malformed_message_closes_the_connection() {
        let several = hex("ffffffffffff0001 0000000000000003 00000001 78");
        let unknown = hex("fffffffffffe0000 0000000000000003");
        let long = hex("ffffffffffff0000 0000000000000003 00000801");
        let mut empty_frame = hello_of(3);
        empty_frame.extend_from_slice(&[0; 4]);
        for bytes in [several, unknown, long, empty_frame, hello_of(ME)] {
            let mut links = links();
            let mut out = Vec::new();
            links.on_accepted(accepted(1));
            links.on_bytes(accepted(1), &bytes, &mut out);
            assert!(
                matches!(&out[..], [ElectionLinkAction::Fault(..), ElectionLinkAction::Close(_)]),
                "{bytes:?}: {out:?}"
            );
            assert!(!links.contains(accepted(1)));
        }
    }

    #[test]
    fn old_format_and_anonymous_initial_messages_are_accepted() {
        let mut links = links();
        let mut out = Vec::new();
        links.on_accepted(accepted(1));
        links.on_bytes(accepted(1), &7i64.to_be_bytes(), &mut out);
        assert!(links.is_up(7));
        links.on_accepted(accepted(2));
        links.on_bytes(accepted(2), &hello_of(ANONYMOUS), &mut out);
        assert!(links.is_up(-1));
    }

    #[test]
    fn a_server_is_down_from_the_end_of_its_connection_until_its_next_one() {
        let mut links = links();
        let mut out = Vec::new();
        for (sid, dialed) in [(3, PeerId(2)), (1, PeerId(4))] {
            links.dial(sid, Vec::new(), &mut out);
            assert!(!links.is_down(sid), "the dial may succeed");
            links.on_closed(dialed);
            assert!(links.is_down(sid));
            links.on_accepted(accepted(sid as u64));
            links.on_bytes(accepted(sid as u64), &hello_of(sid), &mut out);
            assert!(!links.is_down(sid));
        }
        links.on_closed(accepted(3));
        assert!(links.is_down(3));
    }

    #[test]
    fn the_servers_that_are_down_are_forgotten_at_the_limit() {
        let mut links = links();
        let first = ME + 1;
        for sid in first..=first + DOWN_MAX as Sid {
            assert_eq!(links.is_down(first), sid > first);
            let peer = accepted(sid as u64);
            links.on_accepted(peer);
            links.on_bytes(peer, &hello_of(sid), &mut Vec::new());
            links.on_closed(peer);
        }
        assert!(!links.is_down(first));
    }

    /// Accepts connection `number` from server `sid`, and returns the resulting actions.
    fn accept_from(links: &mut ElectionLinks, number: u64, sid: Sid) -> Vec<ElectionLinkAction> {
        let mut out = Vec::new();
        links.on_accepted(accepted(number));
        links.on_bytes(accepted(number), &hello_of(sid), &mut out);
        out
    }

    #[test]
    fn the_initial_message_has_the_current_address() {
        let mut links = links();
        let mut out = Vec::new();
        links.set_address("zk1:3888".to_owned());
        links.dial(1, Vec::new(), &mut Vec::new());
        links.on_connected(PeerId(2), &mut out);
        assert_eq!(out, [ElectionLinkAction::Send(PeerId(2), hello_of(ME))]);
    }

    #[test]
    fn a_forgotten_server_is_not_heard_and_is_dialed_anew() {
        for sid in [1, 3] {
            let mut links = links();
            accept_from(&mut links, 1, sid);
            links.send(sid, b"old", &mut Vec::new());
            let mut out = Vec::new();
            links.forget(sid, &mut out);
            assert!(out.contains(&ElectionLinkAction::Close(accepted(1))), "{out:?}");
            assert!(links.known().is_empty());

            out.clear();
            links.on_bytes(accepted(1), b"\0\0\0\x02hi", &mut out);
            links.send(sid, b"new", &mut out);
            assert!(matches!(out[..], [ElectionLinkAction::Dial(..)]), "{out:?}");
        }
    }

    #[test]
    fn a_vote_is_not_resent_after_the_election() {
        let mut links = links();
        links.send(3, b"vote", &mut Vec::new());
        links.forget_votes();
        assert_eq!(accept_from(&mut links, 1, 3), []);
    }

    #[test]
    fn a_new_probe_replaces_the_unanswered_one() {
        let mut links = links();
        let mut out = Vec::new();
        links.probe(3, &mut Vec::new());
        links.probe(3, &mut out);
        let dial = ElectionLinkAction::Dial(PeerId(4), 3, Vec::new());
        assert_eq!(out, [ElectionLinkAction::Close(PeerId(2)), dial]);
        assert_eq!(links.pending_probe(3), Some(PeerId(4)));
    }

    /// Goal: a larger ID is not considered down when it closes the announcement, as ZooKeeper does.
    #[test]
    fn a_closed_announcement_is_repeated_with_the_next_notification() {
        let mut links = links();
        links.dial(3, Vec::new(), &mut Vec::new());
        links.on_connected(PeerId(2), &mut Vec::new());
        assert!(!links.is_up(3));
        links.on_closed(PeerId(2));
        assert!(!links.is_down(3));

        let mut out = Vec::new();
        links.send(3, b"vote", &mut out);
        assert_eq!(out, [ElectionLinkAction::Dial(PeerId(4), 3, Vec::new())]);
    }

    #[test]
    fn an_announcement_ends_the_old_connection_and_shows_that_the_server_runs() {
        let mut links = links();
        links.dial(1, Vec::new(), &mut Vec::new());
        links.on_connected(PeerId(2), &mut Vec::new());
        assert_eq!(accept_from(&mut links, 1, 1)[0], ElectionLinkAction::Close(PeerId(2)));
        assert!(!links.contains(PeerId(2)));

        links.on_closed(PeerId(4));
        links.on_closed(accepted(1));
        assert!(links.is_down(1));
        accept_from(&mut links, 2, 1);
        links.on_closed(accepted(2));
        assert!(!links.is_down(1), "the call back may succeed");
    }

    #[test]
    fn an_anonymous_observer_leaves_nothing_behind() {
        let mut links = links();
        accept_from(&mut links, 1, ANONYMOUS);
        links.send(-1, b"answer", &mut Vec::new());
        links.on_closed(accepted(1));
        assert!(links.known().is_empty() && !links.is_down(-1));
    }
}
