//! Defines the context in which a role runs, and the errors that end a role or a connection.

use zk_wire::{DecodeError, Zxid};

use super::peers::Peers;
use crate::load::Recovered;
use crate::members::{Members, Sid};
use crate::replica::clients::Clients;
use crate::replica::context::Cx;
use crate::replica::pipeline::Pipeline;
use crate::zab::epoch::first_zxid;

/// The rest of the replica, borrowed by the role for one step.
pub struct Host<'a> {
    pub cx: Cx<'a>,
    pub peers: &'a mut Peers,
    pub pipeline: &'a mut Pipeline,
    pub clients: &'a mut Clients,
}

impl Host<'_> {
    pub fn now_ms(&self) -> i64 {
        self.cx.now.mono_ms
    }

    /// Returns the zxid at which this server's history ends. If the current epoch has no
    /// transactions yet, this is the epoch's first zxid.
    pub fn history_end(&self) -> Zxid {
        self.pipeline.logged().max(first_zxid(self.peers.epochs.saved.current))
    }

    pub fn save_epochs(&mut self, accepted: i64, current: i64) {
        self.peers.epochs.save(&mut self.cx, accepted, current);
    }

    /// Activates a membership, and returns whether this server's role or its leader changes.
    pub fn activate(&mut self, members: Members, leader: Option<Sid>) -> bool {
        self.peers.members.activate(&mut self.cx, &mut self.peers.voting, members, leader)
    }

    /// Stores the membership with the data, which a server must do when it takes part in an epoch.
    pub fn store_list(&mut self) {
        if self.peers.members.store(&mut self.cx, &mut self.peers.voting) {
            self.show_members();
        }
    }

    /// Updates the provenance after a leader's snapshot has replaced the data on disk.
    pub fn on_database_written(&mut self) {
        let Peers { attempts, custody, .. } = self.peers;
        attempts.sender = None;
        if std::mem::take(&mut attempts.sets_aside) {
            custody.on_set_aside(&mut self.cx);
        }
        if let Some(lineage) = attempts.lineage.take() {
            custody.set_lineage(&mut self.cx, lineage);
        }
        custody.on_database_written(&mut self.cx);
    }

    /// Writes the active membership to the `/zookeeper/config` znode.
    pub fn show_members(&mut self) {
        self.pipeline.show_members(&self.peers.known().committed, self.cx.now);
    }

    /// Replaces the in-memory state with state that was loaded from disk or received from a leader.
    pub fn install(&mut self, Recovered { tree, sessions, history, .. }: Recovered) {
        let last = tree.last_zxid();
        self.peers.history = if history.last() == last { history } else { history.emptied(last) };
        self.pipeline.install(tree, sessions);
        self.clients.on_tree_replaced(&mut self.cx);
        self.peers.members.on_loaded(self.pipeline, self.cx.now);
    }
}

/// A request to end the current role and look for a new leader.
#[derive(Debug)]
pub struct Leave {
    pub reason: String,
    /// Whether the cause also occurs in a healthy ensemble, in which case no warning is logged.
    pub is_routine: bool,
}

/// The result of an operation that may end the role.
pub type RoleResult = Result<(), Leave>;

pub fn leave(reason: impl Into<String>) -> RoleResult {
    Err(Leave { reason: reason.into(), is_routine: false })
}

/// Ends the role without a warning, for expected causes such as startup, a planned shutdown or an
/// operator's command.
pub fn leave_routinely(reason: &str) -> RoleResult {
    Err(Leave { reason: reason.to_owned(), is_routine: true })
}

/// The reason to stop handling the packets of a connection.
#[derive(Debug)]
pub enum Stop {
    /// The peer is at fault, and its connection is closed.
    Close(String),
    Leave(Leave),
}

pub type PacketResult = Result<(), Stop>;

pub fn refuse(reason: impl Into<String>) -> PacketResult {
    Err(Stop::Close(reason.into()))
}

impl From<Leave> for Stop {
    fn from(leave: Leave) -> Stop {
        Stop::Leave(leave)
    }
}

impl From<String> for Stop {
    fn from(reason: String) -> Stop {
        Stop::Close(reason)
    }
}

impl From<&str> for Stop {
    fn from(reason: &str) -> Stop {
        Stop::Close(reason.to_owned())
    }
}

impl From<DecodeError> for Stop {
    fn from(error: DecodeError) -> Stop {
        Stop::Close(error.to_string())
    }
}

/// Returns the message that both the leader and the learner log when two servers share an ID.
pub fn duplicate_id(sid: Sid) -> String {
    format!(
        "two servers have the id {sid}: give the new server a unique ID in its myid file and add \
         a server.N line for it on every member, or stop it"
    )
}
