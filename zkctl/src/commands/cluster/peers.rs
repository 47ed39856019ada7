//! Probes the servers on the other hosts, which may have a different membership or no quorum.

use zk_status::MemberStatus;
use zk_wire::Zxid;
use zk_wire::ensemble::{Ensemble, MemberSpec};

use super::local_server::LocalServerConfig;
use crate::base::failure::Result;
use crate::base::parallel::in_parallel;
use crate::ensemble::client_addresses::join_host_port;
use crate::ensemble::member_probe::ServingState;
use crate::session::context::CommandContext;
use crate::session::four_letter::{FourLetterError, connect};

/// How far `cluster recover` raises the epoch.
pub const RECOVERY_EPOCH_INCREASE: i64 = 1000;

/// A server on another host that is running as a member, or standalone on an ensemble's data.
pub struct RunningPeer {
    pub host: String,
    /// The address of the peer's election port.
    pub election_address: String,
    pub is_serving: bool,
    /// Whether the peer failed to answer on its expected client port.
    pub is_silent: bool,
    /// The peer's status. It is `None` for ZooKeeper, for an older zk-agent, and if the client port
    /// is unreachable from this host.
    pub status: Option<MemberStatus>,
    /// The status of the server at the peer's address, if it is standalone or has an unexpected ID.
    pub foreign_status: Option<MemberStatus>,
}

impl RunningPeer {
    /// Returns the status of the server at the peer's address, regardless of its ID.
    pub fn any_status(&self) -> Option<&MemberStatus> {
        self.status.as_ref().or(self.foreign_status.as_ref())
    }

    /// Returns whether the peer is running standalone on data from an ensemble or a recovery.
    pub fn is_standalone_with_ensemble_data(&self) -> bool {
        self.any_status().is_some_and(|info| info.is_standalone() && info.zxid.epoch() > 0)
    }
}

/// Returns whether data that ends at `last_txn` was recovered and has had no writes since.
pub fn is_just_recovered(last_txn: Zxid) -> bool {
    last_txn.epoch() >= RECOVERY_EPOCH_INCREASE && last_txn.counter() == 0
}

/// Returns the servers in `membership` that are running, excluding `local_id`.
pub fn find_running(
    ctx: &CommandContext,
    local: &LocalServerConfig<'_>,
    membership: &Ensemble,
    local_id: Option<i64>,
    is_from_command_line: bool,
) -> Result<Vec<RunningPeer>> {
    let prober = local.prober(ctx, membership)?;
    let mut observed = prober.members(membership);
    observed.retain(|member| Some(member.id) != local_id);
    for member in &observed {
        let ServingState::Unreachable(FourLetterError::UnknownHost(host)) = &member.status else {
            continue;
        };
        let hint = if is_from_command_line {
            "; if the name is misspelled, correct it and run the command again"
        } else {
            ", so it is assumed to be down"
        };
        ctx.print_progress(&format!("cannot resolve {host}{hint}"));
    }

    let own_address =
        local_id.and_then(|id| membership.servers.get(&id)).map(|server| prober.address_of(server));
    let peers = in_parallel(&observed, |member| {
        let server = &membership.servers[&member.id];
        let address = &server.addresses[0];
        let client = prober.address_of(server);
        let is_foreign = member.address.is_none() && own_address.as_ref() != Some(&client);
        let peer = RunningPeer {
            host: address.host.clone(),
            election_address: join_host_port(&address.host, address.election_port),
            is_serving: member.status.mode().is_some(),
            is_silent: member.address.is_some()
                && matches!(member.status, ServingState::Unreachable(_)),
            status: member.info.clone(),
            foreign_status: if is_foreign { prober.probe(&client).info } else { None },
        };
        // Fall back to the election port, on which every running member listens.
        let answers =
            peer.is_serving || peer.status.is_some() || peer.is_standalone_with_ensemble_data();
        (answers || connect(&peer.election_address, prober.limit()).is_ok()).then_some(peer)
    });
    Ok(peers.into_iter().flatten().collect())
}

/// Returns the ID of the entry in `membership` that has the same addresses as `server`.
pub fn find_member_id(membership: &Ensemble, server: &MemberSpec) -> Option<i64> {
    let (id, _) =
        membership.servers.iter().find(|(_, known)| known.addresses == server.addresses)?;
    Some(*id)
}

/// Returns whether two memberships have a server in common, ignoring `local_id` in `own`.
pub fn share_a_member(own: &Ensemble, local_id: Option<i64>, remote: &Ensemble) -> bool {
    let mut others = own.servers.iter().filter(|(id, _)| Some(**id) != local_id);
    others.any(|(_, server)| find_member_id(remote, server).is_some())
}
