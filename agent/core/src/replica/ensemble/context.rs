//! Defines the context in which a role runs, and the errors that end a role or a connection.

use zk_wire::{DecodeError, Zxid};

use super::peers::PeerState;
use crate::effect::{Effect, LogLevel};
use crate::load::LoadedState;
use crate::members::{EnsembleMembership, Sid};
use crate::replica::clients::ClientManager;
use crate::replica::context::StepContext;
use crate::replica::pipeline::CommitPipeline;
use crate::zab::epoch::first_zxid;

/// The rest of the replica, borrowed by the role for one step.
pub struct RoleContext<'a> {
    pub cx: StepContext<'a>,
    pub peers: &'a mut PeerState,
    pub pipeline: &'a mut CommitPipeline,
    pub clients: &'a mut ClientManager,
}

impl RoleContext<'_> {
    pub fn now_ms(&self) -> i64 {
        self.cx.now.mono_ms
    }

    /// Returns the zxid at which this server's history ends. If the current epoch has no
    /// transactions yet, this is the epoch's first zxid.
    pub fn log_end(&self) -> Zxid {
        self.pipeline.logged().max(first_zxid(self.peers.epochs.saved.current))
    }

    pub fn save_epochs(&mut self, accepted: i64, current: i64) {
        self.peers.epochs.save(&mut self.cx, accepted, current);
    }

    /// Activates a membership, and returns whether this server's role or its leader changes.
    pub fn activate(&mut self, members: EnsembleMembership, leader: Option<Sid>) -> bool {
        self.peers.members.activate(&mut self.cx, &mut self.peers.voting, members, leader)
    }

    /// Stores the membership with the data, which a server must do when it takes part in an epoch.
    pub fn store_membership(&mut self) {
        if self.peers.members.store(&mut self.cx, &mut self.peers.voting) {
            self.update_config_znode();
        }
    }

    /// Updates the provenance after a leader's snapshot has replaced the data on disk.
    pub fn on_snapshot_written(&mut self) {
        let PeerState { attempts, provenance, .. } = self.peers;
        attempts.snapshot_sender = None;
        if std::mem::take(&mut attempts.sets_aside) {
            provenance.on_set_aside(&mut self.cx);
        }
        if let Some(lineage) = attempts.lineage.take() {
            provenance.set_lineage(&mut self.cx, lineage);
        }
        provenance.on_snapshot_written(&mut self.cx);
    }

    /// Writes the active membership to the `/zookeeper/config` znode.
    pub fn update_config_znode(&mut self) {
        self.pipeline.update_config_znode(&self.peers.known().committed, self.cx.now);
    }

    /// Frees the tree and its caches, so that the next tree does not need additional memory.
    pub fn release_tree(&mut self) {
        let is_serving = self.clients.are_served() || self.clients.are_read_only();
        assert!(!is_serving, "the tree was released while clients were being served");
        self.clients.on_tree_replaced(&mut self.cx);
        self.peers.txn_cache = self.peers.txn_cache.emptied(self.peers.txn_cache.last());
        self.pipeline.release_tree(&mut self.cx);
    }

    /// Releases the tree and asks the shell to load it from disk, after truncating the log if `cut`
    /// is set.
    pub fn reload(&mut self, cut: Option<Zxid>) {
        self.release_tree();
        self.peers.reloading = true;
        self.cx.push(Effect::ReloadState { cut });
    }

    /// Reloads the tree from this server's files, which must still have every durable transaction.
    pub fn reload_own_tree(&mut self, reason: &str) {
        self.cx.log(LogLevel::Info, format!("ensemble: reloading reason={reason:?}"));
        // The first zxid of an epoch has no transaction, so it is not in the log.
        let last_txn = self.peers.provenance.lineage().txn_through(self.pipeline.durable());
        self.peers.attempts.released_txn = (last_txn.counter() != 0).then_some(last_txn);
        self.reload(None);
    }

    /// Installs the reloaded state, and starts a repair if the files were unusable or end before
    /// the released tree did. The server must not vote without what it has acknowledged.
    pub fn on_reloaded(&mut self, state: LoadedState) {
        let needs_repair = state.needs_repair;
        self.peers.reloading = false;
        self.install(state);

        let expected = self.peers.attempts.released_txn.take();
        if needs_repair {
            self.peers.provenance.repair_files(&mut self.cx);
        } else if expected.is_some_and(|zxid| self.pipeline.logged() < zxid) {
            let cause = "transactions have disappeared from this server's files";
            self.peers.provenance.begin_repair(&mut self.cx, cause);
        }
    }

    /// Replaces the in-memory state with state that was loaded from disk or received from a leader.
    pub fn install(&mut self, LoadedState { tree, sessions, txn_cache, .. }: LoadedState) {
        let last = tree.last_zxid();
        self.peers.txn_cache =
            if txn_cache.last() == last { txn_cache } else { txn_cache.emptied(last) };
        self.pipeline.install(tree, sessions);
        self.clients.on_tree_replaced(&mut self.cx);
        self.peers.members.on_loaded(self.pipeline, self.cx.now);
    }
}

/// A request to end the current role and look for a new leader.
#[derive(Debug)]
pub struct RoleExit {
    pub reason: String,
    /// Whether the cause also occurs in a healthy ensemble, in which case no warning is logged.
    pub is_routine: bool,
}

/// The result of an operation that may end the role.
pub type RoleResult = Result<(), RoleExit>;

pub fn leave(reason: impl Into<String>) -> RoleResult {
    Err(RoleExit { reason: reason.into(), is_routine: false })
}

/// Ends the role without a warning, for expected causes such as startup, a planned shutdown or an
/// operator's command.
pub fn leave_routinely(reason: &str) -> RoleResult {
    Err(RoleExit { reason: reason.to_owned(), is_routine: true })
}

/// The reason to stop handling the packets of a connection.
#[derive(Debug)]
pub enum PacketError {
    /// The peer is at fault, and its connection is closed.
    Close(String),
    Leave(RoleExit),
}

pub type PacketResult = Result<(), PacketError>;

pub fn refuse(reason: impl Into<String>) -> PacketResult {
    Err(PacketError::Close(reason.into()))
}

impl From<RoleExit> for PacketError {
    fn from(leave: RoleExit) -> PacketError {
        PacketError::Leave(leave)
    }
}

impl From<String> for PacketError {
    fn from(reason: String) -> PacketError {
        PacketError::Close(reason)
    }
}

impl From<&str> for PacketError {
    fn from(reason: &str) -> PacketError {
        PacketError::Close(reason.to_owned())
    }
}

impl From<DecodeError> for PacketError {
    fn from(error: DecodeError) -> PacketError {
        PacketError::Close(error.to_string())
    }
}

/// Returns the message that both the leader and the learner log when two servers share an ID.
pub fn duplicate_id_message(sid: Sid) -> String {
    format!(
        "two servers have the id {sid}: give the new server a unique ID in its myid file and add a \
         server.N line for it on every member. If that server was started by mistake, stop it"
    )
}

pub fn wrong_address_message(expected: Sid, actual: Sid) -> String {
    format!(
        "server {actual} answers at the address of server {expected}; if this persists, check DNS \
         and the server lines"
    )
}
