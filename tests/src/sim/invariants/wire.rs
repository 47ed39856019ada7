//! Parses the traffic between servers and checks the invariants of the quorum protocol.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use zk_core::PeerId;
use zk_core::txn::TxnHeader;
use zk_core::zab::packet::{Packet, kind};
use zk_wire::jute::Reader;
use zk_wire::{Op, Zxid};

use super::{Held, Monitor, Proposed, broken, name};
use crate::sim::disk::Disk;
use crate::sim::net::End;

/// The marker that ends a snapshot transfer.
const DATABASE_END: &[u8] = b"\0\0\0\x0aBenWasHere";

/// The observed protocol state of a connection between a learner and its leader.
#[derive(Debug, Default)]
pub(super) struct Talk {
    learner: usize,
    leader: usize,
    up: Vec<u8>,
    down: Vec<u8>,
    in_database: bool,
    by_database: bool,
    epoch: i64,
    observer: bool,
    offered: bool,
    took_offer: bool,
    serving: bool,
    /// The end of the history that was sent before NEWLEADER.
    history_end: Zxid,
    /// The zxid of the latest proposal, TRUNC or SNAP.
    proposed: Zxid,
    uncommitted: VecDeque<Zxid>,
    committed: Zxid,
    acked: Zxid,
    /// Writes that the learner forwarded and that have no proposal yet.
    requests: VecDeque<(i64, i32)>,
    handed: usize,
    /// The zxids of the writes that were answered.
    answered: Vec<Zxid>,
    /// For each pending sync, the number of writes that were forwarded before it.
    syncs: VecDeque<usize>,
}

/// One direction of a connection on the election port.
#[derive(Debug, Default)]
struct Votes {
    bytes: Vec<u8>,
    greeted: bool,
}

/// All connections between servers.
#[derive(Debug, Default)]
pub(super) struct Wire {
    talks: BTreeMap<End, Talk>,
    votes: BTreeMap<End, Votes>,
    /// The servers that promised to follow a leader in an epoch.
    promised: BTreeMap<(i64, usize), BTreeSet<usize>>,
    /// The zxid that each server has acknowledged as durable, by epoch.
    acks: BTreeMap<i64, BTreeMap<usize, Zxid>>,
    /// The number of snapshots sent to each server.
    databases: BTreeMap<usize, usize>,
    /// The boot count and election round of each server's latest vote for itself.
    rounds: BTreeMap<usize, (u64, i64)>,
}

impl Wire {
    pub fn dialed(&mut self, from: End, to: End) {
        // A learner has only one leader, so its older connections no longer matter.
        self.talks.retain(|_, talk| talk.learner != from.server);
        let talk = Talk { learner: from.server, leader: to.server, ..Talk::default() };
        self.talks.insert(from, talk);
    }

    /// Returns the servers that acknowledged NEWLEADER in an epoch.
    pub fn followers_of(&self, epoch: i64) -> Vec<usize> {
        self.acks.get(&epoch).map(|acks| acks.keys().copied().collect()).unwrap_or_default()
    }
}

impl Monitor {
    pub(super) fn on_packets(&mut self, from: End, to: End, bytes: &[u8], disk: &Disk) -> Held {
        let up = from.peer.0 < PeerId::ACCEPTED;
        let key = if up { from } else { to };
        let Some(mut talk) = self.wire.talks.remove(&key) else { return Ok(()) };
        let mut buffer = std::mem::take(if up { &mut talk.up } else { &mut talk.down });
        buffer.extend_from_slice(bytes);
        let mut used = 0;
        let mut held = Ok(());
        while held.is_ok() {
            let rest = &buffer[used..];
            if !up && talk.in_database {
                let end = rest.windows(DATABASE_END.len()).position(|at| at == DATABASE_END);
                let Some(end) = end else {
                    // The end marker may be split across two sends.
                    used += rest.len().saturating_sub(DATABASE_END.len());
                    break;
                };
                talk.in_database = false;
                used += end + DATABASE_END.len();
                continue;
            }
            let (packet, length) = match Packet::cut(rest) {
                Ok(Some(found)) => found,
                Ok(None) => break,
                Err(error) => {
                    let text = format!("{} sends what is no packet: {error}", name(from.server));
                    held = Err(broken("i28_nothing_is_out_of_phase", text));
                    break;
                }
            };
            used += length;
            held = match up {
                true => self.on_up(&mut talk, &packet, disk),
                false => self.on_down(&mut talk, &packet, disk),
            };
        }
        buffer.drain(..used);
        *(if up { &mut talk.up } else { &mut talk.down }) = buffer;
        self.wire.talks.insert(key, talk);
        held
    }

    fn on_up(&mut self, talk: &mut Talk, packet: &Packet<'_>, disk: &Disk) -> Held {
        match packet.kind {
            kind::OBSERVERINFO => talk.observer = true,
            kind::ACKEPOCH => {
                self.i13_the_epoch_is_promised_on_disk(talk, disk)?;
                // A value of -1 means that the epoch was already promised, possibly to another
                // leader.
                if packet.data != Some(&(-1i32).to_be_bytes()[..]) {
                    self.i02_a_promise_is_given_once(talk)?;
                }
            }
            // This ACK is sent once more after UPTODATE.
            kind::ACK if packet.zxid.counter() == 0 && packet.zxid.epoch() < talk.epoch => {}
            kind::ACK if packet.zxid.counter() == 0 && talk.took_offer => {}
            kind::ACK if packet.zxid.counter() == 0 => {
                self.i13_the_history_is_on_disk(talk, packet.zxid, disk)?;
                talk.took_offer = true;
                let acks = self.wire.acks.entry(talk.epoch).or_default();
                acks.insert(talk.learner, talk.history_end);
            }
            kind::ACK => {
                self.i15_the_offer_is_taken_first(talk, packet.zxid)?;
                self.i13_a_txn_is_on_disk_before_its_ack(talk, packet.zxid, disk)?;
                talk.acked = packet.zxid;
                let known = &mut self.servers[talk.learner];
                known.acked = known.acked.max(packet.zxid);
                let acks = self.wire.acks.entry(talk.epoch).or_default();
                let have = acks.entry(talk.learner).or_insert(packet.zxid);
                *have = packet.zxid.max(*have);
            }
            kind::REQUEST => {
                let mut reader = Reader::new(packet.data.unwrap_or_default());
                let session = reader.long("session").unwrap_or(0);
                let cxid = reader.int("cxid").unwrap_or(0);
                if Op(reader.int("op").unwrap_or(0)) == Op::SYNC {
                    talk.syncs.push_back(talk.handed);
                } else {
                    talk.requests.push_back((session, cxid));
                    talk.handed += 1;
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn on_down(&mut self, talk: &mut Talk, packet: &Packet<'_>, disk: &Disk) -> Held {
        let zxid = packet.zxid;
        match packet.kind {
            kind::LEADERINFO => {
                talk.epoch = zxid.epoch();
                if talk.serving {
                    // In an epoch rollover, the proposals sent so far become the new epoch's
                    // history.
                    (talk.offered, talk.took_offer) = (false, false);
                    talk.history_end = talk.history_end.max(talk.proposed);
                }
            }
            kind::DIFF => talk.history_end = zxid,
            kind::TRUNC => (talk.history_end, talk.proposed) = (zxid, zxid),
            kind::SNAP => {
                (talk.history_end, talk.proposed) = (zxid, zxid);
                talk.in_database = true;
                talk.by_database = true;
                *self.wire.databases.entry(talk.learner).or_default() += 1;
            }
            kind::PROPOSAL | kind::INFORM | kind::INFORMANDACTIVATE => {
                let mut txn = packet.data.unwrap_or_default();
                if packet.kind == kind::INFORMANDACTIVATE {
                    // Skip the id of the next leader, which precedes the transaction.
                    txn = txn.get(8..).unwrap_or_default();
                }
                self.i16_proposals_are_in_order(talk, zxid, txn)?;
                self.i24_writes_are_answered_in_order(talk, zxid, txn)?;
                talk.proposed = zxid;
                if !talk.offered {
                    talk.history_end = zxid;
                }
                if packet.kind == kind::PROPOSAL {
                    talk.uncommitted.push_back(zxid);
                } else {
                    self.i17_a_quorum_commits(talk, zxid, disk)?;
                    talk.committed = zxid;
                }
            }
            kind::COMMIT | kind::COMMITANDACTIVATE => {
                self.i16_commits_follow_proposals(talk, zxid)?;
                if talk.serving {
                    self.i17_a_quorum_commits(talk, zxid, disk)?;
                }
                talk.committed = zxid;
            }
            kind::NEWLEADER => {
                self.i02_a_quorum_has_promised(talk)?;
                talk.offered = true;
            }
            kind::UPTODATE => {
                self.i02_a_quorum_has_the_history(talk.leader, talk.epoch)?;
                talk.serving = true;
            }
            kind::SYNC => self.i24_syncs_are_answered_in_order(talk)?,
            _ => {}
        }
        Ok(())
    }

    /// Invariant 2: a server promises an epoch to one leader only.
    fn i02_a_promise_is_given_once(&mut self, talk: &Talk) -> Held {
        let to = (talk.epoch, talk.leader);
        let others = self.wire.promised.range((talk.epoch, 0)..=(talk.epoch, usize::MAX));
        let mut others = others.filter(|(key, who)| **key != to && who.contains(&talk.learner));
        // A server that lost its disk has forgotten its promises, so it is exempt.
        let wiped = self.servers[talk.learner].wiped;
        if let Some(((_, first), _)) = others.next().filter(|_| !wiped) {
            let (who, first, second) = (name(talk.learner), name(*first), name(talk.leader));
            let text = format!("{who}: promises {} to {first} and {second}", talk.epoch);
            return Err(broken("i02_one_leader", text));
        }
        self.wire.promised.entry(to).or_default().insert(talk.learner);
        Ok(())
    }

    /// Invariant 2: only one leader enters an epoch, and only after a quorum has promised that
    /// epoch.
    fn i02_a_quorum_has_promised(&mut self, talk: &Talk) -> Held {
        let promised = self.wire.promised.get(&(talk.epoch, talk.leader));
        let all: Vec<usize> = promised.into_iter().flatten().copied().collect();
        let version = self.servers[talk.leader].version;
        // Check the quorum only once, because the membership may change before later learners join.
        let entered = self.choosers.contains_key(&talk.epoch);
        if !entered && !self.is_quorum(version, all.iter().copied().chain([talk.leader])) {
            let who = name(talk.leader);
            let text = format!("{who}: epoch {} without a quorum: {all:?}", talk.epoch);
            return Err(broken("i02_one_leader", text));
        }
        let first = *self.choosers.entry(talk.epoch).or_insert(talk.leader);
        if first != talk.leader {
            let (first, second) = (name(first), name(talk.leader));
            let text = format!("{first} and {second} enter epoch {}", talk.epoch);
            return Err(broken("i02_one_leader", text));
        }
        Ok(())
    }

    /// Invariant 2: a leader is established when a quorum has its history.
    pub(super) fn i02_a_quorum_has_the_history(&mut self, leader: usize, epoch: i64) -> Held {
        if !self.established.insert(epoch) {
            return Ok(());
        }
        let have = self.wire.followers_of(epoch);
        let version = self.servers[leader].version;
        if !self.is_quorum(version, have.iter().copied().chain([leader])) {
            let text = format!("{}: established in {epoch} with {have:?}", name(leader));
            return Err(broken("i02_one_leader", text));
        }
        Ok(())
    }

    /// Invariant 13: the accepted epoch is durable before ACKEPOCH is sent.
    fn i13_the_epoch_is_promised_on_disk(&self, talk: &Talk, disk: &Disk) -> Held {
        if disk.epochs().accepted < talk.epoch {
            let (who, have) = (name(talk.learner), disk.epochs());
            let text = format!("{who}: promises {} with {have:?}", talk.epoch);
            return Err(broken("i13_promises_are_on_disk", text));
        }
        Ok(())
    }

    /// Invariant 13: the leader's history and the current epoch are durable before NEWLEADER is
    /// acknowledged.
    fn i13_the_history_is_on_disk(&self, talk: &Talk, zxid: Zxid, disk: &Disk) -> Held {
        let end = talk.history_end;
        let have = end.counter() == 0 || disk.has(end);
        let epoch = disk.epochs().current;
        if !talk.offered || zxid.epoch() != talk.epoch || !have || epoch < talk.epoch {
            let who = name(talk.learner);
            let last = disk.durable_last();
            let text =
                format!("{who}: takes {zxid} with {last} in {epoch}, the history ends at {end}");
            return Err(broken("i13_promises_are_on_disk", text));
        }
        Ok(())
    }

    /// Invariant 13: a transaction and its predecessors are durable before it is acknowledged.
    fn i13_a_txn_is_on_disk_before_its_ack(&self, talk: &Talk, zxid: Zxid, disk: &Disk) -> Held {
        if !disk.has(zxid) {
            let last = disk.durable_last();
            let text = format!("{}: acknowledges {zxid} with {last}", name(talk.learner));
            return Err(broken("i13_promises_are_on_disk", text));
        }
        Ok(())
    }

    /// Invariant 15: proposals are acknowledged once each, in order, and only after NEWLEADER.
    fn i15_the_offer_is_taken_first(&self, talk: &Talk, zxid: Zxid) -> Held {
        if !talk.took_offer || zxid <= talk.acked {
            let acked = talk.acked;
            let text = format!("{}: acknowledges {zxid} behind {acked}", name(talk.learner));
            return Err(broken("i15_newleader_is_acknowledged_first", text));
        }
        Ok(())
    }

    /// Invariants 3 and 16: the proposals on a connection match the logged transactions and are
    /// consecutive.
    fn i16_proposals_are_in_order(&self, talk: &Talk, zxid: Zxid, txn: &[u8]) -> Held {
        if self.proposed.get(&zxid).is_none_or(|known| *known.txn != *txn) {
            let text = format!("{}: {zxid} is sent with another content", name(talk.leader));
            return Err(broken("i03_one_content", text));
        }
        let last = talk.proposed;
        let first = last == Zxid::ZERO;
        let next = zxid.epoch() > last.epoch() && zxid.counter() == 1 || zxid.0 == last.0 + 1;
        if !first && !next {
            let text = format!("{}: {zxid} is proposed behind {last}", name(talk.leader));
            return Err(broken("i16_commits_follow_proposals", text));
        }
        Ok(())
    }

    /// Invariant 16: a commit is for the oldest open proposal of the connection.
    fn i16_commits_follow_proposals(&self, talk: &mut Talk, zxid: Zxid) -> Held {
        let oldest = talk.uncommitted.pop_front();
        if oldest != Some(zxid) {
            let text = format!("{}: COMMIT of {zxid}, due {oldest:?}", name(talk.leader));
            return Err(broken("i16_commits_follow_proposals", text));
        }
        Ok(())
    }

    /// Invariant 17: a transaction is committed only when a quorum has acknowledged it.
    fn i17_a_quorum_commits(&self, talk: &Talk, zxid: Zxid, disk: &Disk) -> Held {
        let acks = self.wire.acks.get(&talk.epoch);
        let acks = acks.into_iter().flatten().filter(|(_, acked)| **acked >= zxid);
        let mut have: Vec<usize> = acks.map(|(server, _)| *server).collect();
        // Transactions that an earlier leader committed are part of the history that a quorum has.
        if disk.has(zxid) {
            have.push(talk.leader);
        }
        let Proposed { config, before, .. } = &self.proposed[&zxid];
        let decide = BTreeSet::from([*config, *before]);
        let quorum = |version: &i64| self.is_quorum(*version, have.iter().copied());
        if zxid.epoch() == talk.epoch && !decide.iter().all(quorum) {
            let text = format!("{}: {zxid} is committed with {have:?}", name(talk.leader));
            return Err(broken("i17_a_quorum_commits", text));
        }
        Ok(())
    }

    /// Invariant 24: each write that a learner forwards becomes one transaction, in the order of
    /// forwarding.
    fn i24_writes_are_answered_in_order(&self, talk: &mut Talk, zxid: Zxid, txn: &[u8]) -> Held {
        let Ok(header) = TxnHeader::decode(&mut Reader::new(txn)) else { return Ok(()) };
        let key = (header.session, header.cxid);
        match talk.requests.iter().position(|request| *request == key) {
            None => Ok(()),
            Some(0) => {
                talk.requests.pop_front();
                talk.answered.push(zxid);
                Ok(())
            }
            // The transaction may belong to another connection that used the same xid.
            Some(_) if self.xids_repeat => Ok(()),
            Some(place) => {
                let text =
                    format!("{}: {zxid} is write {place} of those that wait", name(talk.leader));
                Err(broken("i24_requests_are_answered_in_order", text))
            }
        }
    }

    /// Invariant 24: a sync is answered after the commits of the writes that were forwarded before
    /// it.
    fn i24_syncs_are_answered_in_order(&self, talk: &mut Talk) -> Held {
        let done = talk.answered.len();
        let before = talk.syncs.pop_front();
        let newest =
            before.and_then(|before| before.checked_sub(1)).map(|at| talk.answered.get(at));
        let committed = newest.is_none_or(|zxid| zxid.is_some_and(|zxid| *zxid <= talk.committed));
        if before.is_none() || !committed {
            let text =
                format!("{}: a sync behind {before:?} writes, {done} done", name(talk.leader));
            return Err(broken("i24_requests_are_answered_in_order", text));
        }
        Ok(())
    }

    /// Returns whether a learner is still synchronizing from a leader's snapshot.
    pub fn sends_database(&self, to: &End) -> bool {
        self.wire.talks.get(to).is_some_and(|talk| talk.by_database && !talk.serving)
    }

    /// Returns the number of snapshots that were sent to a server.
    pub fn databases_sent_to(&self, server: usize) -> usize {
        self.wire.databases.get(&server).copied().unwrap_or(0)
    }

    /// Invariant 24: no forwarded request is pending once the ensemble is idle.
    pub fn i24_nothing_waits(&self, lives: impl Fn(&End) -> bool) -> Held {
        let talks = self.wire.talks.iter().filter(|(end, talk)| talk.serving && lives(end));
        for (_, talk) in talks {
            if !talk.requests.is_empty() || !talk.syncs.is_empty() {
                let (learner, waits) = (name(talk.learner), talk.requests.len());
                let text = format!("{learner}: {waits} writes, {} syncs wait", talk.syncs.len());
                return Err(broken("i24_requests_are_answered_in_order", text));
            }
        }
        Ok(())
    }

    pub(super) fn on_votes(&mut self, from: End, bytes: &[u8], disk: &Disk) -> Held {
        let votes = self.wire.votes.entry(from).or_default();
        votes.bytes.extend_from_slice(bytes);
        let dialed = from.peer.0 < PeerId::ACCEPTED;
        if dialed && !votes.greeted {
            let Some(head) = votes.bytes.get(16..20) else { return Ok(()) };
            let length = 20 + u32::from_be_bytes(head.try_into().expect("four bytes")) as usize;
            if votes.bytes.len() < length {
                return Ok(());
            }
            votes.bytes.drain(..length);
            votes.greeted = true;
        }
        let buffer = std::mem::take(&mut votes.bytes);
        let mut used = 0;
        while let Some(head) = buffer[used..].first_chunk::<4>() {
            let length = 4 + u32::from_be_bytes(*head) as usize;
            let Some(frame) = buffer.get(used + 4..used + length) else { break };
            used += length;
            self.i14_votes_are_true(from, frame, disk)?;
        }
        let votes = self.wire.votes.entry(from).or_default();
        votes.bytes = buffer[used..].to_vec();
        Ok(())
    }

    /// Invariant 14: when a server votes for itself, its zxid is no newer than its durable data and
    /// no older than its last acknowledgment.
    fn i14_votes_are_true(&mut self, from: End, frame: &[u8], disk: &Disk) -> Held {
        use zk_core::zab::election::State;
        let server = from.server;
        let me = server as i64 + 1;
        let Some(heard) = zk_core::zab::notification::decode(me, frame) else { return Ok(()) };
        let (vote, seen) = (heard.vote, self.wire.rounds.entry(server).or_insert((0, 0)));
        // The last vote is repeated on a new connection, and may be old.
        let abstains = vote.zxid == Zxid::NONE;
        let old = (from.boot, vote.round) <= *seen;
        if heard.state != State::Looking || vote.leader != me || old || abstains {
            return Ok(());
        }
        *seen = (from.boot, vote.round);
        let epochs = disk.epochs();
        let base = Zxid::new(epochs.current as i32, 0);
        let acked = self.servers[server].acked;
        let last = disk.durable_last().max(base);
        if vote.epoch > epochs.current || vote.zxid > last || vote.zxid < acked {
            let text = format!("{}: {vote:?} with {last}, {epochs:?}, acked {acked}", name(server));
            return Err(broken("i14_votes_are_true", text));
        }
        Ok(())
    }

    /// Invariant 28: a zk-agent server never receives an unexpected packet from another zk-agent
    /// server.
    pub(super) fn i28_nothing_is_out_of_phase(&self, server: usize, line: &str) -> Held {
        const CONTRADICTIONS: [&str; 12] = [
            "packet ",
            "COMMIT of",
            "is proposed again",
            "comes after",
            "contains transaction",
            "cannot be decoded",
            "TRUNC to",
            "NEWLEADER of",
            "a promise without",
            "a proposal without",
            "without a list",
            "a malformed notification",
        ];
        let closed = line.contains("closed peer") || line.starts_with("election:");
        if closed && CONTRADICTIONS.iter().any(|text| line.contains(text)) {
            let text = format!("{}: {line}", name(server));
            return Err(broken("i28_nothing_is_out_of_phase", text));
        }
        Ok(())
    }

    /// Invariant 30: a learner that failed to write a leader's snapshot backs off before it
    /// retries, because each attempt costs the leader a full transfer.
    pub(super) fn i30_who_has_no_room_pauses(
        &mut self,
        server: usize,
        line: &str,
        now_ms: i64,
    ) -> Held {
        const PAUSE_MS_MIN: i64 = 1_000;
        let known = &mut self.servers[server];
        if let Some(leader) = line.strip_prefix("ensemble: elected leader=") {
            known.leader = leader.parse().ok();
        }
        let asked = line.starts_with(&format!("ensemble: syncing kind={} ", kind::SNAP));
        match (known.refused, known.leader) {
            (Some((leader, at_ms)), Some(now)) if asked && leader == now => {
                if now_ms - at_ms >= PAUSE_MS_MIN {
                    return Ok(());
                }
                let ms = now_ms - at_ms;
                let text = format!("{} is sent a database again after {ms} ms", name(server));
                Err(broken("i30_who_has_no_room_pauses", text))
            }
            _ => Ok(()),
        }
    }
}
