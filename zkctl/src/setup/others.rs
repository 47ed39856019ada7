//! The servers on the other hosts of a list, which may have another list, or no quorum.

use zk_wire::ensemble::{Ensemble, Server};

use super::local::Local;
use crate::client_addresses::joined;
use crate::context::Context;
use crate::failure::Result;
use crate::fourletter::connect;
use crate::survey::{Facts, in_parallel};

/// How far `cluster recover` raises the epoch.
pub const EPOCH_LEAP: i64 = 1000;

/// A server that runs as a member of some ensemble.
pub struct Other {
    /// In the list that was asked.
    pub id: i64,
    pub host: String,
    pub serves: bool,
    /// `None` for Apache's server, an older zk-agent, or a client port that is closed to this host.
    pub facts: Option<Facts>,
}

/// Those of a list that run, without the server `me`.
pub fn running(
    ctx: &Context<'_>,
    local: &Local<'_>,
    list: &Ensemble,
    me: Option<i64>,
) -> Result<Vec<Other>> {
    let survey = local.survey(ctx, list)?;
    let mut seen = survey.members(list);
    seen.retain(|seen| Some(seen.id) != me);
    let found = in_parallel(&seen, |seen| {
        let address = &list.servers[&seen.id].addresses[0];
        let (serves, facts) = (seen.status.mode().is_some(), seen.facts.clone());
        // Every member listens for votes.
        let election = joined(&address.host, &address.election_port.to_string());
        let runs = serves || facts.is_some() || connect(&election, survey.limit()).is_ok();
        runs.then(|| Other { id: seen.id, host: address.host.clone(), serves, facts })
    });
    Ok(found.into_iter().flatten().collect())
}

/// The id under which a list has the server with these addresses.
pub fn id_in(list: &Ensemble, server: &Server) -> Option<i64> {
    list.servers.iter().find(|(_, known)| known.addresses == server.addresses).map(|(id, _)| *id)
}

/// Whether two lists share a server other than `me` of the first.
pub fn overlap(own: &Ensemble, me: Option<i64>, other: &Ensemble) -> bool {
    own.servers.iter().any(|(id, server)| Some(*id) != me && id_in(other, server).is_some())
}
