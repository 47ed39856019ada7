//! Checks the protocol's invariants after every step.
//!
//! The monitor observes each server's disk writes, network traffic and visible state instead of
//! trusting its reports. Each check is named after its invariant's number in `../README.md`.
//! Some are implemented elsewhere, such as 26 (the client history), 27 (recovery after the faults)
//! and 29 (liveness after recovery).

mod logs;
mod replay;
mod served;
mod votes;
mod wire;
mod log_messages;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use zk_core::{Config, EnsembleMembership, LoadedState, PeerPort, Replica, StoredEpochs};
use zk_wire::Zxid;

use super::disk::{DiskCompletion, SimDisk};
use super::net::SimEndpoint;
use wire::PeerTraffic;

/// A violation of an invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvariantViolation {
    pub name: &'static str,
    /// A description of the observed behavior.
    pub text: String,
}

/// Creates the report of a broken invariant.
pub fn broken(name: &'static str, text: String) -> InvariantViolation {
    InvariantViolation { name, text }
}

/// The result of checking an invariant.
pub type InvariantResult<T = ()> = Result<T, InvariantViolation>;

/// The monitor's observations of one server.
#[derive(Clone, Debug, Default)]
struct ObservedServer {
    epochs: StoredEpochs,
    /// The newest acknowledged zxid. It is reset when the log is truncated or replaced.
    acked: Zxid,
    /// The zxid of the last snapshot received from a leader. A truncation can lower it.
    received: Zxid,
    /// The zxid of the tree that the current process last served.
    served: Option<Zxid>,
    /// The epoch that the server was leading after its last step.
    led: Option<i64>,
    /// After a disk wipe, transactions up to this zxid count as durable until the server catches
    /// up.
    excused: Zxid,
    /// The version of the active membership.
    version: i64,
    /// Whether the server's disk has ever been wiped.
    wiped: bool,
    /// The number of times that the log was truncated or replaced.
    rewrites: u64,
    /// The leader that the current process most recently followed.
    leader: Option<i64>,
    /// The leader whose snapshot the current process last failed to write, and the time of the
    /// failure.
    refused: Option<(i64, i64)>,
}

impl ObservedServer {
    /// Forgets the server's acknowledgments if its log was truncated or replaced since the last
    /// call.
    fn observe_rewrites(&mut self, disk: &SimDisk) {
        if self.rewrites != disk.rewrites() {
            self.rewrites = disk.rewrites();
            self.acked = Zxid::ZERO;
        }
    }
}

/// A transaction that was proposed.
#[derive(Clone, Debug)]
pub struct ProposedTxn {
    pub txn: Rc<[u8]>,
    /// The simulated time of the proposal.
    pub at_ms: i64,
    /// The preceding zxid in the leader's log.
    pred: Zxid,
    /// The version of the membership whose quorum must commit the transaction.
    config: i64,
    /// The previous membership version. A reconfig needs a quorum of that membership too.
    before: i64,
}

/// The observer that records the servers' behavior and checks it against the invariants.
#[derive(Debug)]
pub struct InvariantMonitor {
    /// Every membership that was proposed or activated, by version.
    configs: BTreeMap<i64, EnsembleMembership>,
    /// The newest membership version that any server has activated.
    active_version: i64,
    /// The epochs in which a quorum has synchronized with the leader.
    established: BTreeSet<i64>,
    servers: Vec<ObservedServer>,
    /// Every transaction ever logged.
    pub proposed: BTreeMap<Zxid, ProposedTxn>,
    /// The newest counter proposed in each epoch.
    counters: BTreeMap<i64, u32>,
    /// The transactions that were ever served, in order.
    pub served_zxids: Vec<Zxid>,
    /// Digest of every state that was ever served, by the zxid of the tree.
    pub digests: BTreeMap<Zxid, u64>,
    /// The established leader of each epoch.
    leaders: BTreeMap<i64, usize>,
    /// The server that sent NEWLEADER for each epoch.
    choosers: BTreeMap<i64, usize>,
    /// The zxid at which each closed session ended.
    ended: BTreeMap<i64, Zxid>,
    wire: PeerTraffic,
    /// Whether zxid-based checks are disabled because a zxid can identify two states in this run.
    is_disabled: bool,
    /// Whether two connections of a session may use the same xid.
    xids_repeat: bool,
}

impl InvariantMonitor {
    /// Creates a monitor for `count` servers with the given initial membership.
    pub fn new(
        members: EnsembleMembership,
        count: usize,
        is_disabled: bool,
        xids_repeat: bool,
    ) -> InvariantMonitor {
        InvariantMonitor {
            configs: BTreeMap::from([(0, members)]),
            active_version: 0,
            established: BTreeSet::new(),
            servers: vec![ObservedServer::default(); count],
            proposed: BTreeMap::new(),
            counters: BTreeMap::new(),
            served_zxids: Vec::new(),
            digests: BTreeMap::new(),
            leaders: BTreeMap::new(),
            choosers: BTreeMap::new(),
            ended: BTreeMap::new(),
            wire: PeerTraffic::default(),
            is_disabled,
            xids_repeat,
        }
    }

    /// Checks the state that a server loaded at startup. `config` contains the server's last active
    /// membership, unless that membership excluded the server.
    pub fn on_start(
        &mut self,
        server: usize,
        config: &Config,
        recovered: &LoadedState,
        disk: &SimDisk,
    ) -> InvariantResult {
        let stored = disk.stored.membership.as_ref().map_or(0, |list| list.committed.version);
        let version = config.ensemble.as_ref().map_or(0, |own| own.members.version).max(stored);
        self.servers[server].version = version;
        if self.is_disabled || disk.is_damaged {
            return Ok(());
        }
        self.i01_epochs_never_decrease(server, disk)?;
        self.i20_a_received_database_stays(server, recovered.tree.last_zxid())?;
        self.i21_restart_equivalence(server, recovered)?;
        self.i22_versions_never_decrease(server, disk, config)
    }

    /// Records that a server's process has exited.
    pub fn on_stop(&mut self, server: usize, disk: &SimDisk) -> InvariantResult {
        if self.is_disabled {
            return Ok(());
        }
        let known = &mut self.servers[server];
        known.served = None;
        known.leader = None;
        known.refused = None;
        // A more recently received snapshot may be durable but unreported, and its zxid can be
        // lower.
        if known.rewrites != disk.rewrites() {
            known.received = known.received.min(disk.snapshot().unwrap_or(Zxid::ZERO));
        }
        // The power may fail after a truncation but before it is reported.
        self.servers[server].observe_rewrites(disk);
        self.i01_epochs_never_decrease(server, disk)
    }

    /// Records that a server has lost its disk, including its promises and acknowledgments.
    pub fn on_wipe(&mut self, server: usize, disk: &SimDisk) {
        let excused = disk.durable_last().max(self.servers[server].excused);
        // The membership survives in the configuration file.
        let version = self.servers[server].version;
        self.servers[server] =
            ObservedServer { excused, version, wiped: true, ..ObservedServer::default() };
    }

    /// Updates the served transactions before a leader's first proposal, because the leader may
    /// have started serving in the same step.
    pub fn on_proposing(&mut self, server: usize, leader: &Replica, zxid: Zxid) -> InvariantResult {
        if zxid.counter() == 1 && !self.is_disabled {
            self.i09_total_order(server, leader)?;
        }
        Ok(())
    }

    /// Checks a transaction that a server appends to its log, and returns a shared copy of its
    /// bytes.
    pub fn on_append(
        &mut self,
        server: usize,
        leads: Option<i64>,
        zxid: Zxid,
        txn: &[u8],
        disk: &SimDisk,
        now_ms: i64,
    ) -> InvariantResult<Rc<[u8]>> {
        if self.is_disabled {
            return Ok(txn.into());
        }

        self.i06_the_log_ascends(server, zxid, disk)?;
        let shared = self.i03_one_content(server, zxid, txn, now_ms)?;
        if let Some(fresh) = shared.fresh {
            self.i04_counters_have_no_gap(zxid)?;
            // A leader may propose and step down in one step.
            self.i08_integrity(server, leads.or(self.servers[server].led), fresh, txn)?;
        }
        self.i05_log_matching(server, zxid, disk)?;
        Ok(shared.txn)
    }

    /// Checks a completed disk operation. Returns true if it may have removed durable data.
    pub fn on_disk(
        &mut self,
        server: usize,
        done: &DiskCompletion,
        disk: &SimDisk,
        now_ms: i64,
    ) -> InvariantResult<bool> {
        if self.is_disabled {
            return Ok(false);
        }
        let last = disk.durable_last();
        match done {
            DiskCompletion::Durable(_) => {
                let known = &mut self.servers[server];
                if disk.has(known.excused) {
                    known.excused = Zxid::ZERO;
                }
                Ok(false)
            }
            DiskCompletion::Epochs(_) => {
                self.i01_epochs_never_decrease(server, disk).map(|()| false)
            }
            DiskCompletion::Taken(_, false)
            | DiskCompletion::Refused(false)
            | DiskCompletion::Read(..) => Ok(false),
            DiskCompletion::Refused(true) => {
                let known = &mut self.servers[server];
                known.refused = known.leader.map(|leader| (leader, now_ms));
                Ok(false)
            }
            DiskCompletion::Taken(zxid, true) => {
                let known = &mut self.servers[server];
                known.received = *zxid;
                known.observe_rewrites(disk);
                if last >= known.excused {
                    known.excused = Zxid::ZERO;
                }
                Ok(true)
            }
            DiskCompletion::Reloaded(recovered, cut) => {
                let known = &mut self.servers[server];
                known.observe_rewrites(disk);
                known.received = known.received.min(recovered.tree.last_zxid());
                if let Some(cut) = cut {
                    self.i19_nothing_is_left_above_a_cut(server, *cut, recovered, disk)?;
                }
                self.i21_restart_equivalence(server, recovered)?;
                Ok(true)
            }
        }
    }

    /// Checks a membership that a server activates. Returns true if it is new and changes more than
    /// the version.
    pub fn on_members(
        &mut self,
        server: usize,
        members: &EnsembleMembership,
    ) -> InvariantResult<bool> {
        if self.is_disabled {
            return Ok(false);
        }
        let before = self.newest_members().clone();
        let newer = self.active_version < members.version;
        self.i18_configurations_go_forward(server, members)?;
        Ok(newer && !before.same_servers(members))
    }

    /// Returns the newest membership that any server has activated. It can no longer be rolled
    /// back.
    pub fn newest_members(&self) -> &EnsembleMembership {
        &self.configs[&self.active_version]
    }

    /// Returns whether a server is the only voter in a proposed or active membership.
    pub fn may_vote_alone(&self, server: usize) -> bool {
        self.configs
            .range(self.active_version..)
            .any(|(_, list)| list.voters().eq([server as i64 + 1]))
    }

    /// Checks a replica after a step. Returns true if it serves a transaction that no server served
    /// before.
    pub fn on_step(
        &mut self,
        server: usize,
        replica: &Replica,
        serving: bool,
    ) -> InvariantResult<bool> {
        if self.is_disabled {
            return Ok(false);
        }
        self.i02_one_leader(server, replica.leading_epoch())?;
        self.servers[server].led = replica.leading_epoch();
        if !serving {
            self.servers[server].served = None;
            return Ok(false);
        }

        let zxid = replica.tree().last_zxid();
        let before = self.servers[server].served.replace(zxid);
        if before == Some(zxid) {
            return Ok(false);
        }
        self.i10_primary_order(server, before, zxid)?;
        let grew = self.i09_total_order(server, replica)?;
        self.i07_equal_trees(server, replica)?;
        self.i11_primary_integrity(server, replica, before.is_none())?;
        self.i23_committed_log_is_the_tail(server, replica)?;
        self.i25_sessions_own_ephemerals(server, replica)?;
        Ok(grew)
    }

    /// Returns the newest epoch that had a leader.
    pub fn newest_epoch(&self) -> i64 {
        self.leaders.last_key_value().map_or(0, |(epoch, _)| *epoch)
    }

    /// Records a new connection between two servers.
    pub fn on_dial(&mut self, from: SimEndpoint, to: SimEndpoint, port: PeerPort) {
        if port == PeerPort::Quorum {
            self.wire.dialed(from, to);
        }
    }

    /// Checks the bytes that a server sends to a peer.
    pub fn on_sent(
        &mut self,
        from: SimEndpoint,
        to: SimEndpoint,
        port: PeerPort,
        bytes: &[u8],
        disk: &SimDisk,
    ) -> InvariantResult {
        if self.is_disabled {
            return Ok(());
        }
        match port {
            PeerPort::Quorum => self.on_packets(from, to, bytes, disk),
            PeerPort::Election => self.on_votes(from, bytes, disk),
        }
    }

    /// Checks that every transaction ever served is durable on a quorum.
    pub fn durability<'d>(&self, disks: impl Iterator<Item = &'d SimDisk>) -> InvariantResult {
        self.i12_durability(disks)
    }

    /// Checks a message that a server logs.
    pub fn on_log(&mut self, server: usize, line: &str, now_ms: i64) -> InvariantResult {
        self.i30_who_has_no_room_pauses(server, line, now_ms)?;
        self.i28_nothing_is_out_of_phase(server, line)
    }

    /// Returns whether the given servers form a quorum of a membership version. This deliberately
    /// reimplements the rule, because the servers' quorum logic is under test.
    fn is_quorum(&self, version: i64, servers: impl Iterator<Item = usize>) -> bool {
        let members = &self.configs[&version];
        let sids: BTreeSet<i64> = servers.map(|server| server as i64 + 1).collect();
        let mut groups: BTreeMap<i64, (usize, usize)> = BTreeMap::new();
        for sid in members.voters() {
            assert!(members.ensemble().weights.get(&sid).is_none_or(|weight| *weight == 1));
            let group = members.ensemble().groups.get(&sid).copied().unwrap_or(0);
            let (present, total) = groups.entry(group).or_default();
            *total += 1;
            *present += usize::from(sids.contains(&sid));
        }
        let won = groups.values().filter(|(present, total)| *present * 2 > *total).count();
        won * 2 > groups.len()
    }
}

/// Returns the name used for a server in messages.
fn server_name(server: usize) -> String {
    format!("S{}", server + 1)
}
