//! What people do to an ensemble, between its other faults.
//!
//! In most runs the operator keeps one history, and every invariant holds (`lists`, `damage`). Restores and
//! standalone servers use zxids twice (`restores`), so those runs are verified by their znodes (`witness`).

mod witness;
mod wrong_leader;
mod boot;
mod lists;
mod damage;
mod restores;
mod addresses;
mod copies;
mod schedules;

use std::collections::VecDeque;

use zk_core::{Event, Members};

use super::World;
use super::disk::Loss;
use super::plan::Fault;
pub use copies::CopyKind;

/// What the operator remembers.
#[derive(Default)]
pub(super) struct Operator {
    witness: witness::Witness,
    /// Servers whose files are still to be edited, and when the next one is.
    edits: VecDeque<(usize, Members)>,
    edits_at_ms: i64,
    orders: i64,
    names: addresses::HostNames,
    copy_links: copies::CopyLinks,
    image: Option<restores::Image>,
    /// Disks may hold different histories, so a member may rightly refuse to join.
    has_forked: bool,
}

impl World {
    /// Does one of an operator's jobs, if the ensemble's state allows it.
    pub(super) fn operate(&mut self, fault: Fault, server: usize) {
        let is_done = match fault {
            Fault::EditList => self.edit_list(),
            Fault::Order => self.give_order(server),
            Fault::EditInOrder => self.edit_in_order(server),
            Fault::Damage => self.damage_files(server),
            Fault::LostLog => self.lose_log(server),
            Fault::WrongTree => self.falsify_tree(server),
            Fault::Standalone => self.run_alone(server),
            Fault::Restore => self.restore(server),
            Fault::Recover => self.recover(server),
            Fault::MoveHost => self.move_hosts(server),
            Fault::CopyDisk => self.copy_server(server),
            other => unreachable!("{other:?} is no operator's"),
        };
        if is_done {
            self.counts.count(fault.name());
        }
    }

    /// Stops a server as `systemctl stop` does. It stays down.
    fn shut_down(&mut self, server: usize) {
        self.servers[server].dies_behind = None;
        self.promise_served(server);
        self.step(server, Event::Stopping);
        self.step(server, Event::Stopped);
        self.stop(server, Loss::Process);
    }

    pub(super) fn start_within(&mut self, server: usize, ms: usize) {
        self.servers[server].restart_at_ms = Some(self.now_ms + 1 + self.rng.below(ms) as i64);
    }

    /// Whether a server serves, and knows of no trouble with its data.
    pub(super) fn is_healthy(&self, server: usize) -> bool {
        let state = &self.servers[server];
        state.serving && state.replica.as_ref().is_some_and(|replica| replica.trouble().is_none())
    }

    /// The list, if all servers have stored the same one, and none that is proposed.
    fn settled_list(&self) -> Option<Members> {
        let mut lists = self.servers.iter().map(|state| {
            let list = state.disk.stored.list.as_ref().filter(|list| list.proposed.is_none())?;
            Some(&list.committed)
        });
        let first = lists.next()??;
        lists.all(|list| list == Some(first)).then(|| first.clone())
    }

    /// Stops a server. Returns true if the others are a quorum that has gone on without it for a while.
    fn take_out(&mut self, server: usize) -> bool {
        self.shut_down(server);
        self.pass(1_500);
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
            && self.settled_list().is_some_and(|list| list.is_quorum(&sids))
    }

    /// All servers, in a random order.
    fn shuffled(&mut self) -> Vec<usize> {
        let mut all = Vec::new();
        for server in 0..self.servers.len() {
            all.insert(self.rng.below(server + 1), server);
        }
        all
    }
}
