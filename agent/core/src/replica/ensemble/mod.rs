//! Runs a server as a member of an ensemble, in which it elects a leader and then leads or follows.
//!
//! [`PeerState`] contains the state that outlives a role. A leader or a learner owns the state of
//! its role and borrows everything else through a [`RoleContext`]. It ends its role by returning a
//! [`host::RoleExit`]. See `agent/core/README.md` for the design.

mod report;
mod apache;
mod certificates;
mod probes;
mod voting;
mod membership;
mod custody;
pub mod peers;
mod host;
mod copies;
mod leader;
mod learner;
mod role;

use crate::bugs::{self, Bug};
use crate::config::{Config, EnsembleConfig};
use crate::event::Event;
use crate::history::History;
use crate::ids::Epochs;
use crate::members::Known;
use crate::order::Answer;
use crate::provenance::Repair;
use crate::replica::clients::{Clients, Upstream};
use crate::replica::cx::Cx;
use crate::replica::pipeline::{Duty, Pipeline};
use crate::time::Now;

use host::Host;
use leader::Leading;
pub use leader::LeadingStatus;
use learner::Following;
use peers::Peers;
pub use report::{LearnerStatus, Overview, PeerPorts, Trouble, ZabPhase};
use role::Role;

/// A server's role as it is shown to operators.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ServerRole {
    /// The server is not a member of an ensemble.
    #[default]
    Standalone,
    /// The server is not serving clients, because it is in an election or is still synchronizing.
    Looking,
    /// The server is serving read-only clients while it looks for a leader.
    ReadOnly,
    /// The server is serving as the leader.
    Leading(LeadingStatus),
    /// The server is serving as a follower.
    Following,
    /// The server is serving as an observer.
    Observing,
}

/// The component of a replica that takes part in the quorum protocol.
#[derive(Debug)]
pub struct Ensemble {
    role: Role,
    peers: Peers,
}

impl Ensemble {
    pub fn new(
        config: &Config,
        member: &EnsembleConfig,
        epochs: Epochs,
        history: History,
        pipeline: &mut Pipeline,
        now: Now,
    ) -> Ensemble {
        let mut peers = Peers::new(config, member, epochs, history);
        peers.members.on_loaded(pipeline, now);
        Ensemble { role: Role::Flushing, peers }
    }

    /// Handles an event from a peer, the disk or the clock. The result of writing a snapshot only
    /// arrives here if the snapshot was received from a leader.
    pub fn step(
        &mut self,
        cx: &mut Cx,
        pipeline: &mut Pipeline,
        clients: &mut Clients,
        event: Event<'_>,
    ) {
        let host = &mut Host { cx: cx.reborrow(), peers: &mut self.peers, pipeline, clients };
        let has_stopped = matches!(event, Event::Stopped | Event::HandingOver);
        host.peers.members.save_if_changed(&mut host.cx);
        let result = self.role.on_event(host, event);

        if host.clients.are_served() {
            // A commit floor beyond the durable log would look like data loss after a power
            // failure.
            let mut served = host.peers.history.last();
            if !bugs::on(Bug::FloorAheadOfLog) {
                served = served.min(host.pipeline.durable());
            }
            host.peers.custody.on_served(served);
        }

        role::warn_if_change_lasts(host);
        self.role.leave_if_asked(host, result);
        host.peers.custody.save_floor_if_due(&mut host.cx, has_stopped);
        if matches!(self.role, Role::Looking) {
            role::hasten_election(host);
        }
    }

    /// Calls `action` with a handle to the current role, for use by the client layer or the
    /// pipeline.
    pub fn with_role<T>(&mut self, action: impl FnOnce(&mut dyn Upstream) -> T) -> T {
        let peers = &mut self.peers;
        match &mut self.role {
            Role::Leading(leader) => action(&mut Leading { leader, peers }),
            Role::Learning(learner) => action(&mut Following { learner, peers }),
            Role::Flushing | Role::Looking => action(&mut Duty::Looks),
        }
    }

    pub fn deadline_ms(&self, pipeline: &Pipeline) -> i64 {
        let role_ms = match &self.role {
            Role::Flushing if self.peers.stopping => return i64::MAX,
            Role::Flushing if role::is_flushed(&self.peers, pipeline) => return 0,
            Role::Flushing | Role::Looking => i64::MAX,
            Role::Leading(leader) => leader.deadline_ms(),
            Role::Learning(learner) => learner.deadline_ms(),
        };
        role_ms.min(self.peers.voting.election.deadline_ms())
    }

    pub fn is_idle(&self, pipeline: &Pipeline) -> bool {
        match &self.role {
            Role::Leading(leader) => leader.is_idle(pipeline),
            Role::Learning(learner) => learner.is_idle(),
            Role::Flushing | Role::Looking => true,
        }
    }

    /// Returns the epoch if this server is an established leader.
    pub fn leads(&self) -> Option<i64> {
        match &self.role {
            Role::Leading(leader) => leader.established(),
            _ => None,
        }
    }

    /// Returns whether this server is receiving the transactions that it has missed.
    pub fn is_catching_up(&self) -> bool {
        matches!(&self.role, Role::Learning(learner) if learner.is_catching_up())
    }

    /// Returns the latest epoch that this server has entered.
    pub fn current_epoch(&self) -> i64 {
        self.peers.epochs.saved.current
    }

    pub fn role(&self, clients: &Clients) -> ServerRole {
        match &self.role {
            _ if clients.are_read_only() => ServerRole::ReadOnly,
            _ if !clients.are_served() => ServerRole::Looking,
            Role::Leading(leader) => ServerRole::Leading(leader.status(&self.peers)),
            Role::Learning(learner) if learner.is_observer() => ServerRole::Observing,
            Role::Learning(_) => ServerRole::Following,
            Role::Flushing | Role::Looking => ServerRole::Looking,
        }
    }

    #[inline]
    pub fn phase(&self) -> ZabPhase {
        match &self.role {
            Role::Flushing | Role::Looking => ZabPhase::Election,
            Role::Leading(leader) => leader.zab_phase(),
            Role::Learning(learner) => learner.zab_phase(),
        }
    }

    pub fn overview(&self, pipeline: &Pipeline) -> Overview {
        let me = self.peers.me;
        let accepted_epoch = self.peers.epochs.saved.accepted;
        let Known { committed: members, proposed, edited, .. } = self.peers.known().clone();
        let (leader, learners) = match &self.role {
            Role::Flushing | Role::Looking => (None, Vec::new()),
            Role::Leading(leader) => (Some(me), leader.learner_statuses()),
            Role::Learning(learner) => (Some(learner.leader()), Vec::new()),
        };
        let sids = members.servers.keys().copied();
        let linked = sids.filter(|sid| self.peers.voting.links.is_up(*sid)).collect();
        let phase = self.phase();
        let last_txn = self.peers.custody.lineage().txn_through(pipeline.logged());
        Overview {
            me,
            id: self.peers.id,
            members,
            proposed,
            edited,
            accepted_epoch,
            last_txn,
            phase,
            leader,
            linked,
            peer_ports: self.peers.peer_ports(),
            learners,
        }
    }

    /// Returns the problem with this server's data, if there is one, and an explanation for
    /// operators.
    pub fn trouble(&self, pipeline: &Pipeline) -> Option<(Trouble, String)> {
        let custody = &self.peers.custody;
        let comparison = pipeline.comparison();
        let (trouble, text) = match (custody.diverged(), custody.repair()) {
            (Some(reason), _) => (Trouble::Diverged, reason),
            (_, Some(Repair::Waiting | Repair::Fetching)) => (
                Trouble::Repairing,
                "this server's data is damaged, and it waits for the database of a leader that a \
                 quorum of the others follows; if there can be none, for example because all \
                 members were restored from copies of running servers, see `zkctl cluster \
                 recover`, whose option --from DATADIR continues from the last complete state",
            ),
            (_, Some(Repair::CatchingUp)) => (
                Trouble::Repairing,
                "this server has repaired its data, and catches up; until then it does not vote, \
                 so if the other members cannot elect a leader, see `zkctl cluster recover`",
            ),
            _ if comparison.difference != 0 => (
                Trouble::WrongTree,
                "digest mismatch: this server's tree is not the leader's; unless it repairs \
                 itself, find out which is right, and run `zkctl cluster replace` on the other",
            ),
            _ => return None,
        };
        Some((trouble, text.to_owned()))
    }

    pub fn warnings(&self, now: Now) -> Vec<String> {
        self.peers.custody.warnings(now).chain(self.peers.members.warning()).collect()
    }

    pub fn answer(&self, number: i64) -> Option<&Answer> {
        self.peers.answers.get(&number)
    }

    pub fn reset_observer_counts(&mut self) {
        if let Role::Leading(leader) = &mut self.role {
            leader.reset_observer_counts();
        }
    }

    pub fn history(&self) -> &History {
        &self.peers.history
    }

    /// Returns whether the clients would be held if the role ended now.
    pub fn would_hold(&self, now: Now) -> bool {
        self.role.contact(&self.peers, now.mono_ms).is_some()
    }
}

#[cfg(test)]
impl Ensemble {
    pub fn peers(&self) -> &Peers {
        &self.peers
    }

    pub fn peers_mut(&mut self) -> &mut Peers {
        &mut self.peers
    }
}
