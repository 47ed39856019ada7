//! Simulates operator actions, interleaved with the other faults.
//!
//! Membership changes and file damage preserve a single history, so all invariants apply. Restores
//! and standalone servers can reuse zxids, so `witness` verifies those runs by comparing znodes.

mod witness;
mod wrong_leader;
mod boot;
mod membership;
mod file_rules;
mod damage;
mod restores;
mod addresses;
mod copies;
mod schedules;

use std::collections::{BTreeSet, VecDeque};

use zk_core::replica::DataProblem;
use zk_core::{EnsembleMembership, Event};

use super::SimWorld;
use super::disk::CrashKind;
use super::plan::SimFault;
pub use copies::CopyKind;

/// The state of the simulated operator.
#[derive(Default)]
pub(super) struct SimOperator {
    witness: witness::TreeWitness,
    /// The pending configuration file edits. The next one is due at `edits_at_ms`.
    edits: VecDeque<(usize, EnsembleMembership)>,
    edits_at_ms: i64,
    orders: i64,
    /// The servers to which the operator has given the list of another ensemble.
    must_refuse: BTreeSet<usize>,
    names: addresses::HostNames,
    copy_links: copies::CopyLinks,
    image: Option<restores::EnsembleImage>,
    /// Whether the disks may contain diverged histories, in which case a member may refuse to join.
    has_forked: bool,
}

impl SimWorld {
    /// Performs an operator action if the ensemble's state allows it.
    pub(super) fn operate(&mut self, fault: SimFault, server: usize) {
        let is_done = match fault {
            SimFault::EditList => self.edit_list(),
            SimFault::Order => self.give_order(server),
            SimFault::EditInOrder => self.edit_in_order(server),
            SimFault::Damage => self.damage_files(server),
            SimFault::LostLog => self.lose_log(server),
            SimFault::WrongTree => self.corrupt_tree(server),
            SimFault::Standalone => self.run_standalone(server),
            SimFault::Restore => self.restore(server),
            SimFault::Recover => self.recover(server),
            SimFault::MoveHost => self.move_hosts(server),
            SimFault::CopyDisk => self.copy_server(server),
            other => unreachable!("{other:?} is not an operator action"),
        };
        if is_done {
            self.counts.count(fault.name());
        }
    }

    /// Stops a server as `systemctl stop` does. It stays down.
    fn shut_down(&mut self, server: usize) {
        self.servers[server].effects_until_crash = None;
        self.promise_served(server);
        self.step(server, Event::Stopping);
        self.step(server, Event::Stopped);
        self.stop(server, CrashKind::Process);
    }

    pub(super) fn start_within(&mut self, server: usize, ms: usize) {
        self.servers[server].restart_at_ms = Some(self.now_ms + 1 + self.rng.below(ms) as i64);
    }

    /// Returns whether a server is in a quorum and reports no problem with its data. It may still
    /// refuse clients because of its configuration file.
    pub(super) fn is_healthy(&self, server: usize) -> bool {
        let state = &self.servers[server];
        state.serving
            && state.replica.as_ref().is_some_and(|replica| {
                matches!(replica.data_problem(), None | Some((DataProblem::ForeignList, _)))
            })
    }

    /// Returns the committed membership if all servers agree on it and no change is pending.
    fn agreed_membership(&self) -> Option<EnsembleMembership> {
        let mut lists = self.servers.iter().map(|state| {
            let list =
                state.disk.stored.membership.as_ref().filter(|list| list.proposed.is_none())?;
            Some(&list.committed)
        });
        let first = lists.next()??;
        lists.all(|list| list == Some(first)).then(|| first.clone())
    }

    /// Stops a server for a while. Returns true if the other servers form a healthy quorum that has
    /// all of its data.
    fn take_out(&mut self, server: usize) -> bool {
        self.shut_down(server);
        self.run_for(1_500);
        self.start_within(server, 500);

        let own = &self.servers[server].disk;
        let has_more = |other: usize| {
            let disk = &self.servers[other].disk;
            let is_ahead = disk.durable_last() >= own.durable_last();
            self.is_healthy(other) && is_ahead && disk.epochs().current >= own.epochs().accepted
        };
        let others = (0..self.servers.len()).filter(|other| *other != server);
        let sids = others.clone().map(|other| other as i64 + 1).collect();
        others.clone().all(has_more)
            && self.agreed_membership().is_some_and(|list| list.is_quorum(&sids))
    }

    /// Returns all server indexes in random order.
    fn shuffled_servers(&mut self) -> Vec<usize> {
        let mut all = Vec::new();
        for server in 0..self.servers.len() {
            all.insert(self.rng.below(server + 1), server);
        }
        all
    }
}
