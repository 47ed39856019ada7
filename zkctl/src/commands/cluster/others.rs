//! The servers on the other hosts of a list, which may have another list, or no quorum.

use zk_wire::Zxid;
use zk_wire::ensemble::{Ensemble, Server};
use zk_wire::status::MemberStatus;

use super::change::tell;
use super::local::Local;
use crate::base::failure::Result;
use crate::ensemble::client_addresses::joined;
use crate::ensemble::survey::{Status, in_parallel};
use crate::session::context::Context;
use crate::session::four_letter::{NoAnswer, connect};

/// How far `cluster recover` raises the epoch.
pub const EPOCH_LEAP: i64 = 1000;

/// A server that runs as a member of some ensemble, or alone on the data of one.
pub struct Other {
    pub host: String,
    /// The address of its election port.
    pub election: String,
    pub serves: bool,
    /// Whether nothing answers at the client port that it is expected to have.
    pub is_silent: bool,
    /// `None` for Apache's server, an older zk-agent, or a client port that is closed to this host.
    pub info: Option<MemberStatus>,
    /// What the server at its address reports, if that one is standalone or has another id.
    pub foreign: Option<MemberStatus>,
}

impl Other {
    /// What the server at its address reports, whatever its id is.
    pub fn found(&self) -> Option<&MemberStatus> {
        self.info.as_ref().or(self.foreign.as_ref())
    }

    /// Whether it serves the data of an ensemble or of a recovery as a standalone server.
    pub fn serves_alone(&self) -> bool {
        self.found().is_some_and(|info| info.is_standalone() && info.zxid.epoch() > 0)
    }
}

/// Whether a history that ends with this txn was recovered, and not written to since.
pub fn is_just_recovered(last_txn: Zxid) -> bool {
    last_txn.epoch() >= EPOCH_LEAP && last_txn.counter() == 0
}

/// Those of a list that run, without the server `me`. `is_typed` if the list is from the command line.
pub fn running(
    ctx: &Context<'_>,
    local: &Local<'_>,
    list: &Ensemble,
    local_id: Option<i64>,
    is_from_command_line: bool,
) -> Result<Vec<Other>> {
    let survey = local.survey(ctx, list)?;
    let mut seen = survey.members(list);
    seen.retain(|seen| Some(seen.id) != local_id);
    for member in &seen {
        let Status::Silent(NoAnswer::UnknownHost(host)) = &member.status else { continue };
        let hint = if is_from_command_line {
            "; if that is a typing error, repeat the command"
        } else {
            ", and counts as off"
        };
        tell(ctx, &format!("{host} has no address here{hint}"));
    }

    let own_address =
        local_id.and_then(|id| list.servers.get(&id)).map(|server| survey.address_of(server));
    let peers = in_parallel(&seen, |seen| {
        let server = &list.servers[&seen.id];
        let address = &server.addresses[0];
        let client = survey.address_of(server);
        let is_foreign = seen.address.is_none() && own_address.as_ref() != Some(&client);
        let other = Other {
            host: address.host.clone(),
            election: joined(&address.host, &address.election_port.to_string()),
            serves: seen.status.mode().is_some(),
            is_silent: seen.address.is_some() && matches!(seen.status, Status::Silent(_)),
            info: seen.info.clone(),
            foreign: if is_foreign { survey.ask(&client).info } else { None },
        };
        // Every member listens for votes.
        let answers = other.serves || other.info.is_some() || other.serves_alone();
        (answers || connect(&other.election, survey.limit()).is_ok()).then_some(other)
    });
    Ok(peers.into_iter().flatten().collect())
}

/// The id under which a list has the server with these addresses.
pub fn id_in(list: &Ensemble, server: &Server) -> Option<i64> {
    list.servers.iter().find(|(_, known)| known.addresses == server.addresses).map(|(id, _)| *id)
}

/// Whether two lists share a server other than `me` of the first.
pub fn overlap(own: &Ensemble, local_id: Option<i64>, other: &Ensemble) -> bool {
    own.servers.iter().any(|(id, server)| Some(*id) != local_id && id_in(other, server).is_some())
}
