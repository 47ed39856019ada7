//! The invariants, checked after every step: one function for each, named by its number.
//!
//! The monitor sees what a server hands to its disk and to the network, what is durable, and what
//! the replica shows; it trusts no server. Numbers follow the list of the protocol's invariants
//! (`tests/README.md`). 26 is the certificate at the end of a run, 27 the part of a run in
//! which everything must recover, 29 what must hold from then on.

mod history;
mod replay;
mod served;
mod wire;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use zk_core::{Config, Epochs, Members, Port, Recovered, Replica};
use zk_wire::Zxid;

use super::disk::{Disk, Done};
use super::net::End;
use wire::Wire;

/// An invariant that does not hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broken {
    pub name: &'static str,
    /// What was seen.
    pub text: String,
}

/// Creates the report of a broken invariant.
pub fn broken(name: &'static str, text: String) -> Broken {
    Broken { name, text }
}

/// Whether it holds.
pub type Held<T = ()> = Result<T, Broken>;

/// What is known of a server.
#[derive(Clone, Debug, Default)]
struct Known {
    epochs: Epochs,
    /// The newest txn that it acknowledged, unless its log was cut or replaced since.
    acked: Zxid,
    /// The zxid of the last database that it received, unless its log was cut since.
    received: Zxid,
    /// What it served last, on this boot; the zxid of the tree.
    served: Option<Zxid>,
    /// The epoch that it led after its last step.
    led: Option<i64>,
    /// Its disk was wiped: txns up to this zxid count as present until it has them again.
    excused: Zxid,
    /// The version of the configuration in force.
    version: i64,
    /// Its disk was lost once.
    wiped: bool,
    /// How often its log was cut or replaced.
    rewrites: u64,
    /// The leader that it follows, or followed last; on this boot.
    leader: Option<i64>,
    /// The leader whose database its disk last refused, and when; on this boot.
    refused: Option<(i64, i64)>,
}

impl Known {
    /// Voids its acknowledgements if its log was cut or replaced since.
    fn look_at(&mut self, disk: &Disk) {
        if self.rewrites != disk.rewrites() {
            (self.rewrites, self.acked) = (disk.rewrites(), Zxid::ZERO);
        }
    }
}

/// A txn that was proposed.
#[derive(Clone, Debug)]
pub struct Proposed {
    pub txn: Rc<[u8]>,
    /// When it was made.
    pub at_ms: i64,
    /// The txn before it in its leader's log.
    pred: Zxid,
    /// The version of the configuration whose quorum commits it.
    config: i64,
    /// For a reconfig, the version of the other configuration whose quorum is needed.
    before: i64,
}

/// What was seen so far.
#[derive(Debug)]
pub struct Monitor {
    /// Every configuration that was proposed or came into force, by version.
    configs: BTreeMap<i64, Members>,
    /// The newest one that came into force somewhere.
    in_force: i64,
    /// Epochs whose leader was seen to have the history on a quorum.
    established: BTreeSet<i64>,
    servers: Vec<Known>,
    /// Every txn ever logged.
    pub proposed: BTreeMap<Zxid, Proposed>,
    /// The newest counter proposed in each epoch.
    counters: BTreeMap<i64, u32>,
    /// The txns that were ever served, in order.
    pub chain: Vec<Zxid>,
    /// Digest of every state that was ever served, by the zxid of the tree.
    pub digests: BTreeMap<Zxid, u64>,
    /// The established leader of each epoch.
    leaders: BTreeMap<i64, usize>,
    /// The server that offered each epoch, and so chose it with a quorum.
    choosers: BTreeMap<i64, usize>,
    /// Sessions that ended, with the zxid.
    ended: BTreeMap<i64, Zxid>,
    wire: Wire,
    /// A zxid may name two states in this run, so nothing is checked that relies on zxids.
    is_off: bool,
    /// Two connections of a session may use the same xid.
    xids_repeat: bool,
}

impl Monitor {
    /// Nothing was seen yet.
    pub fn new(members: Members, count: usize, is_off: bool, xids_repeat: bool) -> Monitor {
        Monitor {
            configs: BTreeMap::from([(0, members)]),
            in_force: 0,
            established: BTreeSet::new(),
            servers: vec![Known::default(); count],
            proposed: BTreeMap::new(),
            counters: BTreeMap::new(),
            chain: Vec::new(),
            digests: BTreeMap::new(),
            leaders: BTreeMap::new(),
            choosers: BTreeMap::new(),
            ended: BTreeMap::new(),
            wire: Wire::default(),
            is_off,
            xids_repeat,
        }
    }

    /// A server has read its disk. The configuration of its settings is the one that was in force
    /// there, unless it had no place in that.
    pub fn on_start(
        &mut self,
        server: usize,
        config: &Config,
        recovered: &Recovered,
        disk: &Disk,
    ) -> Held {
        let stored = disk.stored.list.as_ref().map_or(0, |list| list.committed.version);
        let version = config.ensemble.as_ref().map_or(0, |own| own.members.version).max(stored);
        self.servers[server].version = version;
        if self.is_off || disk.is_damaged {
            return Ok(());
        }
        self.i01_epochs_never_decrease(server, disk)?;
        self.i20_a_received_database_stays(server, recovered.tree.last_zxid())?;
        self.i21_restart_equivalence(server, recovered)?;
        self.i22_versions_never_decrease(server, disk, config)
    }

    /// A server's process has ended.
    pub fn on_stop(&mut self, server: usize, disk: &Disk) -> Held {
        if self.is_off {
            return Ok(());
        }
        let known = &mut self.servers[server];
        (known.served, known.leader, known.refused) = (None, None, None);
        // A later database may be complete and not reported yet. Its zxid can be a lower one.
        if known.rewrites != disk.rewrites() {
            known.received = known.received.min(disk.snapshot().unwrap_or(Zxid::ZERO));
        }
        // The power may fail between the cut and its report.
        self.servers[server].look_at(disk);
        self.i01_epochs_never_decrease(server, disk)
    }

    /// A server lost its disk, and everything that it promised.
    pub fn on_wipe(&mut self, server: usize, disk: &Disk) {
        let excused = disk.durable_last().max(self.servers[server].excused);
        // The configuration is stored with the settings, not with the data.
        let version = self.servers[server].version;
        self.servers[server] = Known { excused, version, wiped: true, ..Known::default() };
    }

    /// A leader is about to log a txn. It may have begun to serve its history in the same step.
    pub fn on_proposing(&mut self, server: usize, leader: &Replica, zxid: Zxid) -> Held {
        if zxid.counter() == 1 && !self.is_off {
            self.i09_total_order(server, leader)?;
        }
        Ok(())
    }

    /// A server logs a txn. Returns the bytes that all servers share.
    pub fn on_append(
        &mut self,
        server: usize,
        leads: Option<i64>,
        zxid: Zxid,
        txn: &[u8],
        disk: &Disk,
        now_ms: i64,
    ) -> Held<Rc<[u8]>> {
        if self.is_off {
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

    /// The disk has done something. True when less may be durable than before.
    pub fn on_disk(&mut self, server: usize, done: &Done, disk: &Disk, now_ms: i64) -> Held<bool> {
        if self.is_off {
            return Ok(false);
        }
        let last = disk.durable_last();
        match done {
            Done::Durable(_) => {
                let known = &mut self.servers[server];
                if disk.has(known.excused) {
                    known.excused = Zxid::ZERO;
                }
                Ok(false)
            }
            Done::Epochs(_) => self.i01_epochs_never_decrease(server, disk).map(|()| false),
            Done::Taken(_, false) | Done::Refused(false) | Done::Read(..) => Ok(false),
            Done::Refused(true) => {
                let known = &mut self.servers[server];
                known.refused = known.leader.map(|leader| (leader, now_ms));
                Ok(false)
            }
            Done::Taken(zxid, true) => {
                let known = &mut self.servers[server];
                known.received = *zxid;
                known.look_at(disk);
                if last >= known.excused {
                    known.excused = Zxid::ZERO;
                }
                Ok(true)
            }
            Done::Reloaded(recovered, cut) => {
                let known = &mut self.servers[server];
                known.look_at(disk);
                known.received = known.received.min(recovered.tree.last_zxid());
                if let Some(cut) = cut {
                    self.i19_nothing_is_left_above_a_cut(server, *cut, recovered, disk)?;
                }
                self.i21_restart_equivalence(server, recovered)?;
                Ok(true)
            }
        }
    }

    /// A configuration comes into force on a server. True when it is new and changes the servers,
    /// not only the version.
    pub fn on_members(&mut self, server: usize, members: &Members) -> Held<bool> {
        if self.is_off {
            return Ok(false);
        }
        let before = self.newest_members().clone();
        let newer = self.in_force < members.version;
        self.i18_configurations_go_forward(server, members)?;
        Ok(newer && !before.same_servers(members))
    }

    /// The newest configuration that came into force anywhere: it cannot be undone.
    pub fn newest_members(&self) -> &Members {
        &self.configs[&self.in_force]
    }

    /// Whether a server is the only voter of a list that is proposed or in force.
    pub fn may_vote_alone(&self, server: usize) -> bool {
        self.configs.range(self.in_force..).any(|(_, list)| list.voters().eq([server as i64 + 1]))
    }

    /// A replica was stepped. True when something is served that was not served before.
    pub fn on_step(&mut self, server: usize, replica: &Replica, serving: bool) -> Held<bool> {
        if self.is_off {
            return Ok(false);
        }
        self.i02_one_leader(server, replica.leads())?;
        self.servers[server].led = replica.leads();
        if !serving {
            self.servers[server].served = None;
            return Ok(false);
        }
        let at = replica.tree().last_zxid();
        let before = self.servers[server].served.replace(at);
        if before == Some(at) {
            return Ok(false);
        }
        self.i10_primary_order(server, before, at)?;
        let grew = self.i09_total_order(server, replica)?;
        self.i07_equal_trees(server, replica)?;
        self.i11_primary_integrity(server, replica, before.is_none())?;
        self.i23_committed_log_is_the_tail(server, replica)?;
        self.i25_sessions_own_ephemerals(server, replica)?;
        Ok(grew)
    }

    /// The newest epoch that had a leader.
    pub fn newest_epoch(&self) -> i64 {
        self.leaders.last_key_value().map_or(0, |(epoch, _)| *epoch)
    }

    /// A connection between servers is dialed.
    pub fn on_dial(&mut self, from: End, to: End, port: Port) {
        if port == Port::Quorum {
            self.wire.dialed(from, to);
        }
    }

    /// A server sends bytes to another one.
    pub fn on_sent(&mut self, from: End, to: End, port: Port, bytes: &[u8], disk: &Disk) -> Held {
        if self.is_off {
            return Ok(());
        }
        match port {
            Port::Quorum => self.on_packets(from, to, bytes, disk),
            Port::Election => self.on_votes(from, bytes, disk),
        }
    }

    /// Checks that every txn ever served is durable on a quorum.
    pub fn durability<'d>(&self, disks: impl Iterator<Item = &'d Disk>) -> Held {
        self.i12_durability(disks)
    }

    /// A server writes a log line.
    pub fn on_log(&mut self, server: usize, line: &str, now_ms: i64) -> Held {
        self.i30_who_has_no_room_pauses(server, line, now_ms)?;
        self.i28_nothing_is_out_of_phase(server, line)
    }

    /// Whether the voters among these servers (by number) are a quorum of that configuration.
    /// Counted here independently, because the servers' own quorum logic is under test.
    fn is_quorum(&self, version: i64, servers: impl Iterator<Item = usize>) -> bool {
        let members = &self.configs[&version];
        let sids: BTreeSet<i64> = servers.map(|server| server as i64 + 1).collect();
        let mut groups: BTreeMap<i64, (usize, usize)> = BTreeMap::new();
        for sid in members.voters() {
            assert!(members.ensemble().weights.get(&sid).is_none_or(|weight| *weight == 1));
            let group = members.ensemble().groups.get(&sid).copied().unwrap_or(0);
            let (have, all) = groups.entry(group).or_default();
            *all += 1;
            *have += usize::from(sids.contains(&sid));
        }
        let won = groups.values().filter(|(have, all)| *have * 2 > *all).count();
        won * 2 > groups.len()
    }
}

/// A server's name in messages.
fn name(server: usize) -> String {
    format!("S{}", server + 1)
}
