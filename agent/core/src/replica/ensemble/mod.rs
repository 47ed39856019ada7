//! The ensemble: the election, leading and following. `agent/core/README.md` describes the
//! protocol.
//!
//! [`Peers`] holds what lasts from one role to the next. A leader or a learner owns the state of
//! its role, and borrows everything else as a [`Host`]. It ends its role by returning
//! [`host::Leave`].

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

/// A server's role, for operators.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ServerRole {
    /// It is not in an ensemble.
    #[default]
    Standalone,
    /// It serves no clients: it looks for a leader, or has not finished becoming a leader or a
    /// learner.
    Looking,
    /// It looks for a leader, and serves read-only clients meanwhile.
    ReadOnly,
    /// It leads and serves.
    Leading(LeadingStatus),
    /// It follows and serves.
    Following,
    /// It observes and serves.
    Observing,
}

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

    /// Takes an event of the peers, the disk or the clock. A snapshot's result arrives here only if
    /// the snapshot was a received database.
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
            // A floor above the log would look like lost data after a power loss.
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

    /// Passes the role to the clients or the pipeline.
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

    /// The epoch that this server leads, once it is established.
    pub fn leads(&self) -> Option<i64> {
        match &self.role {
            Role::Leading(leader) => leader.established(),
            _ => None,
        }
    }

    /// Whether this server is receiving the transactions that it has missed.
    pub fn is_catching_up(&self) -> bool {
        matches!(&self.role, Role::Learning(learner) if learner.is_catching_up())
    }

    /// The epoch whose history this server has.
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

    /// Whether the clients would be held if the role ended now.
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
