//! Exchanges zk-agent's extension messages with the leader, and detects the end of a repair.

use zk_wire::Zxid;

use super::Learner;
use crate::bugs::{self, PlantedBug};
use crate::leader_command::LeaderCommand;
use crate::replica::clients::KeySource;
use crate::replica::ensemble::context::{
    PacketResult, RoleContext, leave, leave_routinely, refuse,
};
use crate::zab::message::ExtensionMessage;

/// The progress of a repaired server in catching up with its leader.
#[derive(Debug, Default)]
pub(super) struct RepairProgress {
    /// The transaction that must be on disk for the repair to end. The first ping sets it.
    target: Option<Zxid>,
}

impl Learner {
    /// Sends a message to the leader, unless this server is not serving yet or the leader runs
    /// ZooKeeper.
    fn send_message(&self, replica: &mut RoleContext, message: &ExtensionMessage) {
        if self.serves() && self.leader_runs_agent() {
            replica.cx.send_message(self.peer, message);
        }
    }

    /// Forwards an operator's command, or answers it here if the leader would not understand it.
    pub fn forward_command(&self, replica: &mut RoleContext, number: i64, command: &LeaderCommand) {
        let reason = if !self.leader_runs_agent() {
            "the leader runs ZooKeeper; migrate it first"
        } else if matches!(command, LeaderCommand::ChangeSessionKey(_))
            && replica.clients.passwords.source != KeySource::Following
        {
            "the leader needs an upgrade, or the members do not all authenticate each other"
        } else {
            self.send_message(replica, &ExtensionMessage::Command(number, command.clone()));
            return;
        };
        replica.peers.store_command_result(number, Err(reason.to_owned()));
    }

    /// Sends the membership from the configuration file to the leader. The first such message also
    /// tells the leader that this server is not repairing itself.
    pub fn send_file(&self, replica: &mut RoleContext) {
        if replica.peers.provenance.repair().is_none() {
            let text = replica.peers.members.file().text.clone();
            let status = replica.peers.members.list_status();
            self.send_message(replica, &ExtensionMessage::ConfiguredMembership(text, status));
        }
    }

    pub(super) fn send_comparison(&self, replica: &mut RoleContext) {
        let may_repair = replica.peers.provenance.may_repair(&replica.cx);
        self.send_message(
            replica,
            &ExtensionMessage::Compared(replica.pipeline.comparison(), may_repair),
        );
    }

    pub(super) fn on_message(
        &mut self,
        replica: &mut RoleContext,
        message: ExtensionMessage,
    ) -> PacketResult {
        match message {
            ExtensionMessage::CommandResult(number, answer) => {
                replica.peers.store_command_result(number, answer)
            }
            ExtensionMessage::Moved(session) => {
                replica.clients.on_session_moved(&mut replica.cx, replica.pipeline, session);
            }
            ExtensionMessage::Confirmed(at_ms) => self.on_confirmed(replica, at_ms),
            ExtensionMessage::SessionKeys(keys, is_confirmed) => {
                if replica.clients.passwords.source != KeySource::Following {
                    return refuse("the leader sent session keys that it has not announced");
                }
                replica.clients.passwords.set(&mut replica.cx, keys, is_confirmed);
            }
            ExtensionMessage::Compare => self.send_comparison(replica),
            ExtensionMessage::Repair if replica.peers.provenance.may_repair(&replica.cx) => {
                replica.peers.provenance.repair_tree(&mut replica.cx);
                leave("this server is repairing its tree")?;
            }
            ExtensionMessage::Repair => {}
            ExtensionMessage::HandOver(next, has_correct_tree) => {
                if has_correct_tree {
                    replica.pipeline.set_digest_difference(0);
                }
                replica.peers.voting.designated = Some(next);
                leave_routinely("the leader has handed over leadership")?;
            }
            ExtensionMessage::ConfiguredMembership(..)
            | ExtensionMessage::Command(..)
            | ExtensionMessage::Compared(..)
            | ExtensionMessage::KeyProgress(..)
            | ExtensionMessage::Active(..) => {
                return refuse("the leader sent a message that only a learner may send");
            }
        }
        Ok(())
    }

    /// Ends a repair once this server has everything on disk that the leader had proposed at the
    /// time of its first ping.
    ///
    /// The repair cannot end earlier, because a ZooKeeper leader still counts the acknowledgments
    /// that this server sent before the repair.
    pub(super) fn end_repair_if_caught_up(&mut self, replica: &mut RoleContext, proposed: Zxid) {
        if replica.peers.provenance.repair().is_some() {
            let target = *self.repair.target.get_or_insert(proposed);
            let is_caught_up = target.counter() == 0 || target <= replica.pipeline.durable();
            if is_caught_up || bugs::on(PlantedBug::RepairEndsEarly) {
                replica.peers.provenance.end_repair(&mut replica.cx);
                self.send_file(replica);
            }
        }
    }
}
