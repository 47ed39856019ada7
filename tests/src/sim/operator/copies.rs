//! Runs an extra server on a copy of a member's disk, alongside the original ensemble.
//!
//! The copy can connect to the members, but they cannot connect to it. No faults are injected into
//! its disk or connections.

use std::collections::{BTreeMap, VecDeque};

use zk_core::zab::packet::kind;
use zk_core::{
    Config, Effect, Effects, EnsembleId, EnsembleMembership, Event, PeerId, PeerPort, Replica,
};

use super::addresses::with_hosts;
use crate::sim::disk::SimDisk;
use crate::sim::invariants::broken;
use crate::sim::net::SimEndpoint;
use crate::sim::{SimWorld, server_line};

/// The interval between ticks of the copied server.
const STEP_MS: i64 = 10;

/// The ways in which a copied server can be configured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CopyKind {
    /// The copy lists only itself, on a different host.
    Alone,
    /// The copy lists only itself, with the original's `server.N` line.
    SameLine,
    /// The copy lists all members on different hosts, as when a whole ensemble is cloned.
    WholeEnsemble,
    /// The copy went through disaster recovery but still lists the original members.
    Recovered,
    /// The copy uses the original's configuration file. Members can distinguish it from a moved
    /// member only while the original is also running.
    SameFile,
}

impl CopyKind {
    /// The kinds that must be harmless whether or not the original is running.
    pub const ALL: [CopyKind; 4] =
        [CopyKind::Alone, CopyKind::SameLine, CopyKind::WholeEnsemble, CopyKind::Recovered];
}

/// The connections between the copy and the members.
#[derive(Default)]
pub(super) struct CopyLinks {
    /// The copy's peer ID and the port, keyed by the member's endpoint.
    ends: BTreeMap<SimEndpoint, (PeerId, PeerPort)>,
    /// The bytes that members have sent to the copy. `None` means that the connection was closed.
    inbox: VecDeque<(PeerId, Option<Vec<u8>>)>,
    count: u64,
    /// The server id of the copy.
    sid: i64,
}

struct CopiedServer {
    original: usize,
    kind: CopyKind,
    config: Config,
    disk: SimDisk,
    replica: Replica,
}

impl SimWorld {
    /// Runs a copy of a random kind. In half of the cases, the original is stopped first.
    pub(super) fn copy_server(&mut self, server: usize) -> bool {
        let is_ready = (0..self.servers.len()).all(|member| self.is_healthy(member))
            && self.agreed_membership().is_some_and(|list| list.is_voter(server as i64 + 1));
        if is_ready {
            if self.rng.one_in(2) {
                self.shut_down(server);
                self.start_within(server, 4_000);
            }
            let kind = *self.rng.pick(&CopyKind::ALL);
            self.run_copy(server, kind, 3_000);
        }
        is_ready
    }

    /// Runs a server on a copy of a member's disk for `ms`.
    ///
    /// # Panics
    /// Panics if the copy affects the ensemble.
    pub fn run_copy(&mut self, original: usize, kind: CopyKind, ms: i64) {
        self.note(|| format!("a copy of S{} starts, {kind:?}", original + 1));
        let mut copy = self.boot_copy(original, kind);
        self.drive_copy(&mut copy, ms);
        self.close_links_of_copy();
    }

    /// Starts an exact copy of a member and keeps it running while the member restarts.
    pub fn exact_copy_outlasts_its_original() {
        for original in 0..5 {
            let mut world = SimWorld::scripted(5, 0, 1);
            world.run_for(2_000);
            let mut copy = world.boot_copy(original, CopyKind::SameFile);
            // The longer the copy has been rejected, the longer it pauses between its attempts.
            world.drive_copy(&mut copy, 1_000 + 7_000 * original as i64);
            world.shut_down(original);
            world.drive_copy(&mut copy, 19_000);
            world.restart(original);
            world.drive_copy(&mut copy, 12_000);
            assert!(
                (0..5).all(|member| world.serves(member)),
                "the copy prevents a member from joining"
            );
        }
    }

    /// Restarts a follower that cannot reach its leader, so that an exact copy of the other
    /// follower contacts it first. The restarted follower and the copy must not form a second
    /// quorum.
    pub fn members_restart_beside_an_exact_copy() {
        for (first, delay_ms) in [(0, 0), (1, 0), (0, 50), (1, 50), (0, 700), (1, 700)] {
            let mut world = SimWorld::scripted(3, 0, 1);
            world.run_for(2_000);
            let leader = world.leader();
            let original = world.followers()[first];
            let other = world.followers()[1 - first];
            let mut copy = world.boot_copy(original, CopyKind::SameFile);
            world.attach(0, other);
            world.fill(0, "newer", 2);
            world.shut_down(other);
            world.block_link(leader, other);
            world.block_link(other, leader);
            world.restart(other);
            world.run_for(delay_ms);
            world.drive_copy(&mut copy, 5_000);
            world.heal_partitions();
            world.drive_copy(&mut copy, 20_000);
            assert!(
                (0..3).all(|member| world.serves(member)),
                "the copy prevents a member from joining"
            );
        }
    }

    fn drive_copy(&mut self, copy: &mut CopiedServer, ms: i64) {
        for _ in 0..ms / STEP_MS {
            while let Some((peer, bytes)) = self.operator.copy_links.inbox.pop_front() {
                let event = match &bytes {
                    Some(bytes) => Event::PeerBytes { peer, bytes },
                    None => Event::PeerClosed { peer },
                };
                self.step_copy(copy, event);
            }
            self.step_copy(copy, Event::Tick);
            self.run_for(STEP_MS);
        }
    }

    fn close_links_of_copy(&mut self) {
        self.operator.copy_links.inbox.clear();
        for end in std::mem::take(&mut self.operator.copy_links.ends).into_keys() {
            self.step_member(end, Event::PeerClosed { peer: end.peer });
        }
    }

    fn boot_copy(&self, original: usize, kind: CopyKind) -> CopiedServer {
        let state = &self.servers[original];
        let mut config = state.config.clone();
        let mut disk = state.disk.image();
        let member = config.ensemble.as_mut().expect("the server is in an ensemble");
        member.startup_nonce = u128::MAX - self.now_ms as u128;
        member.proposed = None;

        let alone = EnsembleMembership::parse(&server_line(original, false))
            .expect("the server line is valid");
        let elsewhere = |server| format!("copy{server}");
        member.members = match kind {
            CopyKind::Alone => with_hosts(&alone, elsewhere),
            CopyKind::SameLine => alone.with_addresses(&member.members, |_| true),
            CopyKind::WholeEnsemble => with_hosts(&member.members, elsewhere),
            CopyKind::SameFile => member.members.clone(),
            CopyKind::Recovered => {
                disk = disk.recovered(&state.config, disk.epochs().accepted + 1_000);
                member.ensemble_id = EnsembleId { id: member.startup_nonce, agreed: true };
                member.members.with_version(0)
            }
        };

        disk.stored.configure(&mut config);
        let loaded = disk.load(&config).expect("the original is healthy");
        let replica = Replica::new(config.clone(), loaded, self.now_of(original));
        CopiedServer { original, kind, config, disk, replica }
    }

    fn step_copy(&mut self, copy: &mut CopiedServer, event: Event<'_>) {
        let mut effects = Effects::new();
        copy.replica.step(self.now_of(copy.original), event, &mut effects);
        for effect in &effects.list {
            let end_of = |peer: &PeerId| {
                let mut ends = self.operator.copy_links.ends.iter();
                ends.find(|(_, (own, _))| own == peer).map(|(end, _)| *end)
            };
            match effect {
                Effect::Dial { peer, addresses, port } => {
                    let to = self.resolve(copy.original, addresses);
                    self.connect_copy(copy, *peer, to, *port);
                }
                Effect::SendPeer { peer, bytes } => {
                    let Some(end) = end_of(peer) else { continue };
                    let bytes = &effects.bytes[bytes.clone()];
                    self.step_member(end, Event::PeerBytes { peer: end.peer, bytes });
                }
                Effect::ClosePeer { peer } => {
                    let Some(end) = end_of(peer) else { continue };
                    self.operator.copy_links.ends.remove(&end);
                    self.step_member(end, Event::PeerClosed { peer: end.peer });
                }
                other => {
                    copy.disk.carry_out_at_once(other, &effects.bytes);
                }
            }
        }

        while let Some(done) = copy.disk.finish(&copy.config) {
            done.deliver(|event| self.step_copy(copy, event));
        }
    }

    fn connect_copy(
        &mut self,
        copy: &mut CopiedServer,
        peer: PeerId,
        to: Option<usize>,
        port: PeerPort,
    ) {
        if to.is_some() && matches!(copy.kind, CopyKind::Alone | CopyKind::WholeEnsemble) {
            self.i45_a_copy_has_no_effect("a copy on other hosts dials the original");
        }

        let links = &mut self.operator.copy_links;
        let runs = |to: &usize| {
            self.servers[*to].replica.is_some() && self.servers[*to].paused_until_ms <= self.now_ms
        };
        let Some(server) = to.filter(runs) else {
            links.inbox.push_back((peer, None));
            return;
        };

        links.count += 1;
        links.sid = copy.original as i64 + 1;
        let end = SimEndpoint {
            server,
            boot: self.servers[server].boots,
            peer: PeerId(u64::MAX - links.count),
        };
        links.ends.insert(end, (peer, port));
        self.step_member(end, Event::PeerAccepted { peer: end.peer, port });
        self.step_copy(copy, Event::PeerConnected { peer });
    }

    fn step_member(&mut self, end: SimEndpoint, event: Event<'_>) {
        let trouble = |world: &SimWorld| world.servers[end.server].replica.as_ref()?.data_problem();
        if self.servers[end.server].boots == end.boot {
            let was_healthy = trouble(self).is_none();
            self.step(end.server, event);
            if was_healthy && let Some((_, reason)) = trouble(self) {
                self.i45_a_copy_has_no_effect(&reason);
            }
        }
    }

    /// Carries out a member's effect if it targets a connection to the copy. Returns whether it
    /// did.
    pub(in crate::sim) fn pass_to_copy(
        &mut self,
        server: usize,
        effect: &Effect,
        bytes: &[u8],
    ) -> bool {
        let (Effect::SendPeer { peer, .. } | Effect::ClosePeer { peer }) = effect else {
            return false;
        };
        let end = SimEndpoint { server, boot: self.servers[server].boots, peer: *peer };
        let links = &mut self.operator.copy_links;
        let Some(&(to, port)) = links.ends.get(&end) else { return false };
        // A reconfig may have removed the original. Any server may then follow without a vote.
        let list = self.servers[server].disk.stored.membership.as_ref();
        let is_member = list.is_none_or(|list| list.committed.servers.contains_key(&links.sid));
        match effect {
            // LEADERINFO does not imply admission, because a leader also uses it to reject a
            // learner.
            Effect::SendPeer { bytes: range, .. }
                if port == PeerPort::Quorum
                    && is_member
                    && !bytes[range.clone()].starts_with(&kind::LEADERINFO.to_be_bytes()) =>
            {
                self.i45_a_copy_has_no_effect("a leader admits the copy")
            }
            Effect::SendPeer { bytes: range, .. } => {
                links.inbox.push_back((to, Some(bytes[range.clone()].to_vec())))
            }
            _ => {
                links.ends.remove(&end);
                links.inbox.push_back((to, None));
            }
        }
        true
    }

    /// Invariant 45: a copy on different hosts never connects to a member, no leader admits a copy,
    /// and no member reports a problem because of a copy.
    fn i45_a_copy_has_no_effect(&self, violation: &str) -> ! {
        self.fail(broken("i45_a_copy_has_no_effect", violation.to_owned()))
    }
}
