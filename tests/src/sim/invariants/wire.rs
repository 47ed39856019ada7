//! Parses the traffic between servers and checks the invariants of the quorum protocol.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use zk_core::PeerId;
use zk_core::txn::TxnHeader;
use zk_core::zab::packet::{QuorumPacket, kind};
use zk_wire::jute::Reader;
use zk_wire::{Op, Zxid};

use super::votes::ElectionStream;
use super::{InvariantMonitor, InvariantResult, ProposedTxn, broken, server_name};
use crate::sim::disk::SimDisk;
use crate::sim::net::SimEndpoint;

/// The marker that ends a snapshot transfer.
const DATABASE_END: &[u8] = b"\0\0\0\x0aBenWasHere";

/// The observed protocol state of a connection between a learner and its leader.
#[derive(Debug, Default)]
pub(super) struct QuorumLink {
    learner: usize,
    leader: usize,
    from_learner: Vec<u8>,
    from_leader: Vec<u8>,
    in_database: bool,
    by_database: bool,
    epoch: i64,
    observer: bool,
    sent_newleader: bool,
    acked_newleader: bool,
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
    forwarded_count: usize,
    /// The zxids of the writes that were answered.
    answered: Vec<Zxid>,
    /// For each pending sync, the number of writes that were forwarded before it.
    syncs: VecDeque<usize>,
}

/// All connections between servers.
#[derive(Debug, Default)]
pub(super) struct PeerTraffic {
    quorum_links: BTreeMap<SimEndpoint, QuorumLink>,
    pub votes: BTreeMap<SimEndpoint, ElectionStream>,
    /// The servers that promised to follow a leader in an epoch.
    promised: BTreeMap<(i64, usize), BTreeSet<usize>>,
    /// The zxid that each server has acknowledged as durable, by epoch.
    acks: BTreeMap<i64, BTreeMap<usize, Zxid>>,
    /// The number of snapshots sent to each server.
    databases: BTreeMap<usize, usize>,
    /// The boot count and election round of each server's latest vote for itself.
    pub rounds: BTreeMap<usize, (u64, i64)>,
}

impl PeerTraffic {
    pub fn dialed(&mut self, from: SimEndpoint, to: SimEndpoint) {
        // A learner has only one leader, so its older connections no longer matter.
        self.quorum_links.retain(|_, link| link.learner != from.server);
        let link = QuorumLink { learner: from.server, leader: to.server, ..QuorumLink::default() };
        self.quorum_links.insert(from, link);
    }

    /// Returns the servers that acknowledged NEWLEADER in an epoch.
    pub fn followers_of(&self, epoch: i64) -> Vec<usize> {
        self.acks.get(&epoch).map(|acks| acks.keys().copied().collect()).unwrap_or_default()
    }
}

impl InvariantMonitor {
    pub(super) fn on_packets(
        &mut self,
        from: SimEndpoint,
        to: SimEndpoint,
        bytes: &[u8],
        disk: &SimDisk,
    ) -> InvariantResult {
        let from_learner = from.peer.0 < PeerId::ACCEPTED;
        let key = if from_learner { from } else { to };
        let Some(mut link) = self.wire.quorum_links.remove(&key) else { return Ok(()) };
        let mut buffer = std::mem::take(if from_learner {
            &mut link.from_learner
        } else {
            &mut link.from_leader
        });
        buffer.extend_from_slice(bytes);

        let mut used = 0;
        let mut result = Ok(());
        while result.is_ok() {
            let rest = &buffer[used..];
            if !from_learner && link.in_database {
                let end =
                    rest.windows(DATABASE_END.len()).position(|window| window == DATABASE_END);
                let Some(end) = end else {
                    // The end marker may be split across two sends.
                    used += rest.len().saturating_sub(DATABASE_END.len());
                    break;
                };
                link.in_database = false;
                used += end + DATABASE_END.len();
                continue;
            }

            let (packet, length) = match QuorumPacket::decode_prefix(rest) {
                Ok(Some(decoded)) => decoded,
                Ok(None) => break,
                Err(error) => {
                    let text =
                        format!("{} sent an invalid packet: {error}", server_name(from.server));
                    result = Err(broken("i28_nothing_is_out_of_phase", text));
                    break;
                }
            };
            used += length;
            result = if from_learner {
                self.on_learner_packet(&mut link, &packet, disk)
            } else {
                self.on_leader_packet(&mut link, &packet, disk)
            };
        }

        buffer.drain(..used);
        if from_learner {
            link.from_learner = buffer;
        } else {
            link.from_leader = buffer;
        }
        self.wire.quorum_links.insert(key, link);
        result
    }

    fn on_learner_packet(
        &mut self,
        link: &mut QuorumLink,
        packet: &QuorumPacket<'_>,
        disk: &SimDisk,
    ) -> InvariantResult {
        match packet.kind {
            kind::OBSERVERINFO => link.observer = true,
            kind::ACKEPOCH => {
                self.i13_the_epoch_is_promised_on_disk(link, disk)?;
                // A value of -1 means that the epoch was already promised, possibly to another
                // leader.
                if packet.data != Some(&(-1i32).to_be_bytes()[..]) {
                    self.i02_a_promise_is_given_once(link)?;
                }
            }
            // This ACK is sent once more after UPTODATE.
            kind::ACK if packet.zxid.counter() == 0 && packet.zxid.epoch() < link.epoch => {}
            kind::ACK if packet.zxid.counter() == 0 && link.acked_newleader => {}
            kind::ACK if packet.zxid.counter() == 0 => {
                self.i13_the_history_is_on_disk(link, packet.zxid, disk)?;
                link.acked_newleader = true;
                let acks = self.wire.acks.entry(link.epoch).or_default();
                acks.insert(link.learner, link.history_end);
            }
            kind::ACK => {
                self.i15_the_offer_is_taken_first(link, packet.zxid)?;
                self.i13_a_txn_is_on_disk_before_its_ack(link, packet.zxid, disk)?;
                link.acked = packet.zxid;
                let known = &mut self.servers[link.learner];
                known.acked = known.acked.max(packet.zxid);
                let acks = self.wire.acks.entry(link.epoch).or_default();
                let acked = acks.entry(link.learner).or_insert(packet.zxid);
                *acked = packet.zxid.max(*acked);
            }
            kind::REQUEST => {
                let mut reader = Reader::new(packet.data.unwrap_or_default());
                let session = reader.long("session").unwrap_or(0);
                let cxid = reader.int("cxid").unwrap_or(0);
                if Op(reader.int("op").unwrap_or(0)) == Op::SYNC {
                    link.syncs.push_back(link.forwarded_count);
                } else {
                    link.requests.push_back((session, cxid));
                    link.forwarded_count += 1;
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn on_leader_packet(
        &mut self,
        link: &mut QuorumLink,
        packet: &QuorumPacket<'_>,
        disk: &SimDisk,
    ) -> InvariantResult {
        let zxid = packet.zxid;
        match packet.kind {
            kind::LEADERINFO => {
                link.epoch = zxid.epoch();
                if link.serving {
                    // In an epoch rollover, the proposals sent so far become the new epoch's
                    // history.
                    link.sent_newleader = false;
                    link.acked_newleader = false;
                    link.history_end = link.history_end.max(link.proposed);
                }
            }
            kind::DIFF => link.history_end = zxid,
            kind::TRUNC => {
                link.history_end = zxid;
                link.proposed = zxid;
            }
            kind::SNAP => {
                link.history_end = zxid;
                link.proposed = zxid;
                link.in_database = true;
                link.by_database = true;
                *self.wire.databases.entry(link.learner).or_default() += 1;
            }
            kind::PROPOSAL | kind::INFORM | kind::INFORMANDACTIVATE => {
                let mut txn = packet.data.unwrap_or_default();
                if packet.kind == kind::INFORMANDACTIVATE {
                    // Skip the id of the next leader, which precedes the transaction.
                    txn = txn.get(8..).unwrap_or_default();
                }
                self.i16_proposals_are_in_order(link, zxid, txn)?;
                self.i24_writes_are_answered_in_order(link, zxid, txn)?;
                link.proposed = zxid;
                if !link.sent_newleader {
                    link.history_end = zxid;
                }
                if packet.kind == kind::PROPOSAL {
                    link.uncommitted.push_back(zxid);
                } else {
                    self.i17_a_quorum_commits(link, zxid, disk)?;
                    link.committed = zxid;
                }
            }
            kind::COMMIT | kind::COMMITANDACTIVATE => {
                self.i16_commits_follow_proposals(link, zxid)?;
                if link.serving {
                    self.i17_a_quorum_commits(link, zxid, disk)?;
                }
                link.committed = zxid;
            }
            kind::NEWLEADER => {
                self.i02_a_quorum_has_promised(link)?;
                link.sent_newleader = true;
            }
            kind::UPTODATE => {
                self.i02_a_quorum_has_the_history(link.leader, link.epoch)?;
                link.serving = true;
            }
            kind::SYNC => self.i24_syncs_are_answered_in_order(link)?,
            _ => {}
        }
        Ok(())
    }

    /// Invariant 2: a server promises an epoch to one leader only.
    fn i02_a_promise_is_given_once(&mut self, link: &QuorumLink) -> InvariantResult {
        let to = (link.epoch, link.leader);
        let others = self.wire.promised.range((link.epoch, 0)..=(link.epoch, usize::MAX));
        let mut others =
            others.filter(|(key, learners)| **key != to && learners.contains(&link.learner));
        // A server that lost its disk has forgotten its promises, so it is exempt.
        let wiped = self.servers[link.learner].wiped;
        if !wiped && let Some(((_, first), _)) = others.next() {
            let learner = server_name(link.learner);
            let first = server_name(*first);
            let second = server_name(link.leader);
            let text =
                format!("{learner}: promised epoch {} to both {first} and {second}", link.epoch);
            return Err(broken("i02_one_leader", text));
        }
        self.wire.promised.entry(to).or_default().insert(link.learner);
        Ok(())
    }

    /// Invariant 2: only one leader enters an epoch, and only after a quorum has promised that
    /// epoch.
    fn i02_a_quorum_has_promised(&mut self, link: &QuorumLink) -> InvariantResult {
        let promised = self.wire.promised.get(&(link.epoch, link.leader));
        let learners: Vec<usize> = promised.into_iter().flatten().copied().collect();
        let version = self.servers[link.leader].version;
        // Check the quorum only once, because the membership may change before later learners join.
        let entered = self.choosers.contains_key(&link.epoch);
        if !entered && !self.is_quorum(version, learners.iter().copied().chain([link.leader])) {
            let leader = server_name(link.leader);
            let text = format!(
                "{leader}: entered epoch {} with promises from only {learners:?}",
                link.epoch
            );
            return Err(broken("i02_one_leader", text));
        }

        let first = *self.choosers.entry(link.epoch).or_insert(link.leader);
        if first != link.leader {
            let first = server_name(first);
            let second = server_name(link.leader);
            let text = format!("{first} and {second} enter epoch {}", link.epoch);
            return Err(broken("i02_one_leader", text));
        }
        Ok(())
    }

    /// Invariant 2: a leader is established when a quorum has its history.
    pub(super) fn i02_a_quorum_has_the_history(
        &mut self,
        leader: usize,
        epoch: i64,
    ) -> InvariantResult {
        if !self.established.insert(epoch) {
            return Ok(());
        }
        let followers = self.wire.followers_of(epoch);
        let version = self.servers[leader].version;
        if !self.is_quorum(version, followers.iter().copied().chain([leader])) {
            let text = format!(
                "{}: established epoch {epoch} with only {followers:?}",
                server_name(leader)
            );
            return Err(broken("i02_one_leader", text));
        }
        Ok(())
    }

    /// Invariant 13: the accepted epoch is durable before ACKEPOCH is sent.
    fn i13_the_epoch_is_promised_on_disk(
        &self,
        link: &QuorumLink,
        disk: &SimDisk,
    ) -> InvariantResult {
        if disk.epochs().accepted < link.epoch {
            let learner = server_name(link.learner);
            let epochs = disk.epochs();
            let text =
                format!("{learner}: promised epoch {} with only {epochs:?} on disk", link.epoch);
            return Err(broken("i13_promises_are_on_disk", text));
        }
        Ok(())
    }

    /// Invariant 13: the leader's history and the current epoch are durable before NEWLEADER is
    /// acknowledged.
    fn i13_the_history_is_on_disk(
        &self,
        link: &QuorumLink,
        zxid: Zxid,
        disk: &SimDisk,
    ) -> InvariantResult {
        let end = link.history_end;
        let has_history = end.counter() == 0 || disk.has(end);
        let epoch = disk.epochs().current;
        if !link.sent_newleader || zxid.epoch() != link.epoch || !has_history || epoch < link.epoch
        {
            let learner = server_name(link.learner);
            let last = disk.durable_last();
            let text = format!(
                "{learner}: acknowledged NEWLEADER {zxid} at {last} in epoch {epoch}, needs {end}"
            );
            return Err(broken("i13_promises_are_on_disk", text));
        }
        Ok(())
    }

    /// Invariant 13: a transaction and its predecessors are durable before it is acknowledged.
    fn i13_a_txn_is_on_disk_before_its_ack(
        &self,
        link: &QuorumLink,
        zxid: Zxid,
        disk: &SimDisk,
    ) -> InvariantResult {
        if !disk.has(zxid) {
            let last = disk.durable_last();
            let text = format!(
                "{}: acknowledged {zxid}, but only {last} is durable",
                server_name(link.learner)
            );
            return Err(broken("i13_promises_are_on_disk", text));
        }
        Ok(())
    }

    /// Invariant 15: proposals are acknowledged once each, in order, and only after NEWLEADER.
    fn i15_the_offer_is_taken_first(&self, link: &QuorumLink, zxid: Zxid) -> InvariantResult {
        if !link.acked_newleader || zxid <= link.acked {
            let acked = link.acked;
            let text = format!(
                "{}: acknowledged {zxid} out of order (previous: {acked})",
                server_name(link.learner)
            );
            return Err(broken("i15_newleader_is_acknowledged_first", text));
        }
        Ok(())
    }

    /// Invariants 3 and 16: the proposals on a connection match the logged transactions and are
    /// consecutive.
    fn i16_proposals_are_in_order(
        &self,
        link: &QuorumLink,
        zxid: Zxid,
        txn: &[u8],
    ) -> InvariantResult {
        if self.proposed.get(&zxid).is_none_or(|known| *known.txn != *txn) {
            let text = format!(
                "{}: proposal {zxid} differs from the logged transaction",
                server_name(link.leader)
            );
            return Err(broken("i03_one_content", text));
        }

        let last = link.proposed;
        let first = last == Zxid::ZERO;
        let next = zxid.epoch() > last.epoch() && zxid.counter() == 1 || zxid.0 == last.0 + 1;
        if !first && !next {
            let text =
                format!("{}: {zxid} was proposed directly after {last}", server_name(link.leader));
            return Err(broken("i16_commits_follow_proposals", text));
        }
        Ok(())
    }

    /// Invariant 16: a commit is for the oldest open proposal of the connection.
    fn i16_commits_follow_proposals(&self, link: &mut QuorumLink, zxid: Zxid) -> InvariantResult {
        let oldest = link.uncommitted.pop_front();
        if oldest != Some(zxid) {
            let text = format!(
                "{}: sent COMMIT for {zxid}, expected {oldest:?}",
                server_name(link.leader)
            );
            return Err(broken("i16_commits_follow_proposals", text));
        }
        Ok(())
    }

    /// Invariant 17: a transaction is committed only when a quorum has acknowledged it.
    fn i17_a_quorum_commits(
        &self,
        link: &QuorumLink,
        zxid: Zxid,
        disk: &SimDisk,
    ) -> InvariantResult {
        let acks = self.wire.acks.get(&link.epoch);
        let acks = acks.into_iter().flatten().filter(|(_, acked)| **acked >= zxid);
        let mut acked_by: Vec<usize> = acks.map(|(server, _)| *server).collect();
        // Transactions that an earlier leader committed are part of the history that a quorum has.
        if disk.has(zxid) {
            acked_by.push(link.leader);
        }

        let ProposedTxn { config, before, .. } = &self.proposed[&zxid];
        let versions = BTreeSet::from([*config, *before]);
        let quorum = |version: &i64| self.is_quorum(*version, acked_by.iter().copied());
        if zxid.epoch() == link.epoch && !versions.iter().all(quorum) {
            let text = format!(
                "{}: committed {zxid} with acknowledgments from only {acked_by:?}",
                server_name(link.leader)
            );
            return Err(broken("i17_a_quorum_commits", text));
        }
        Ok(())
    }

    /// Invariant 24: each write that a learner forwards becomes one transaction, in the order of
    /// forwarding.
    fn i24_writes_are_answered_in_order(
        &self,
        link: &mut QuorumLink,
        zxid: Zxid,
        txn: &[u8],
    ) -> InvariantResult {
        let Ok(header) = TxnHeader::decode(&mut Reader::new(txn)) else { return Ok(()) };
        let key = (header.session, header.cxid);
        match link.requests.iter().position(|request| *request == key) {
            None => Ok(()),
            Some(0) => {
                link.requests.pop_front();
                link.answered.push(zxid);
                Ok(())
            }
            // The transaction may belong to another connection that used the same xid.
            Some(_) if self.xids_repeat => Ok(()),
            Some(position) => {
                let text = format!(
                    "{}: {zxid} overtook {position} earlier forwarded writes",
                    server_name(link.leader)
                );
                Err(broken("i24_requests_are_answered_in_order", text))
            }
        }
    }

    /// Invariant 24: a sync is answered after the commits of the writes that were forwarded before
    /// it.
    fn i24_syncs_are_answered_in_order(&self, link: &mut QuorumLink) -> InvariantResult {
        let done = link.answered.len();
        let before = link.syncs.pop_front();
        let newest =
            before.and_then(|before| before.checked_sub(1)).map(|index| link.answered.get(index));
        let committed = newest.is_none_or(|zxid| zxid.is_some_and(|zxid| *zxid <= link.committed));
        if before.is_none() || !committed {
            let text = format!(
                "{}: answered a sync too early ({before:?} earlier writes, {done} proposed)",
                server_name(link.leader)
            );
            return Err(broken("i24_requests_are_answered_in_order", text));
        }
        Ok(())
    }

    /// Returns whether a learner is still synchronizing from a leader's snapshot.
    pub fn sends_database(&self, to: &SimEndpoint) -> bool {
        self.wire.quorum_links.get(to).is_some_and(|link| link.by_database && !link.serving)
    }

    /// Returns the number of snapshots that were sent to a server.
    pub fn databases_sent_to(&self, server: usize) -> usize {
        self.wire.databases.get(&server).copied().unwrap_or(0)
    }

    /// Invariant 24: no forwarded request is pending once the ensemble is idle.
    pub fn i24_nothing_waits(&self, lives: impl Fn(&SimEndpoint) -> bool) -> InvariantResult {
        let talks = self.wire.quorum_links.iter().filter(|(end, link)| link.serving && lives(end));
        for (_, link) in talks {
            if !link.requests.is_empty() || !link.syncs.is_empty() {
                let learner = server_name(link.learner);
                let waits = link.requests.len();
                let text = format!(
                    "{learner}: {waits} writes and {} syncs are still pending",
                    link.syncs.len()
                );
                return Err(broken("i24_requests_are_answered_in_order", text));
            }
        }
        Ok(())
    }
}
