//! Ensemble status and metrics, as reported to operators.

use std::collections::BTreeMap;
use std::fmt::Write;

use zk_core::metrics::SizeStats;
use zk_core::replica::{Replica, ServerRole, ZabPhase};
use zk_core::{Config, EnsembleConfig, EnsembleMembership, PeerPort};

use crate::metrics::table::Metric;
use crate::net::PeerConnections;
use crate::net::peers::DialFailure;
use crate::net::resolver::LookupTarget;
use crate::settings::PeerSettings;

pub use zk_status::NOT_SERVING;

/// The heading that precedes the member list in the output of `conf`.
const MEMBERSHIP: &str = "membership: \n";

/// The details about an ensemble member that the core does not provide.
#[derive(Clone, Debug)]
pub struct EnsembleInfo {
    /// This server's ID.
    pub my_id: i64,
    /// The current epoch as stored on disk, or 0 before the first election.
    pub epoch: i64,
    /// The number of voters in the ensemble.
    pub voters: usize,
    /// The ensemble settings in the output of `conf` that do not depend on the membership.
    limits: String,
    conf: String,
    /// Size statistics for the proposals since the server started serving.
    pub proposals: SizeStats,
    /// The monotonic time at which the server last started or stopped serving.
    pub since_ms: i64,
    /// The number of repairs that this process has completed.
    pub repairs: i64,
}

impl EnsembleInfo {
    /// Builds the ensemble details from the settings. Returns `None` for a standalone server.
    pub fn new(
        core: &Config,
        peers: Option<&PeerSettings>,
        epoch: i64,
        now_ms: i64,
    ) -> Option<EnsembleInfo> {
        let ensemble = core.ensemble.as_ref()?;
        let peers = peers?;

        let EnsembleConfig { init_ticks, sync_ticks, .. } = ensemble;
        let limits = format!("initLimit={init_ticks}\nsyncLimit={sync_ticks}\nelectionAlg=3\n");

        let mut info = EnsembleInfo {
            my_id: ensemble.me,
            epoch,
            voters: 0,
            limits,
            conf: String::new(),
            proposals: SizeStats::default(),
            since_ms: now_ms,
            repairs: 0,
        };
        info.update_membership(&ensemble.members, &peers.election, &peers.quorum);
        Some(info)
    }

    /// Updates the details after a membership change.
    pub fn set_members(&mut self, members: &EnsembleMembership) {
        match members.servers.get(&self.my_id) {
            Some(own) => self.update_membership(members, &own.election, &own.quorum),
            None => self.update_membership(members, &[], &[]),
        }
    }

    fn update_membership(
        &mut self,
        members: &EnsembleMembership,
        election: &[LookupTarget],
        quorum: &[LookupTarget],
    ) {
        let ports = |addresses: &[LookupTarget]| {
            let ports: Vec<String> = addresses.iter().map(|(_, port)| port.to_string()).collect();
            ports.join("|")
        };

        self.voters = members.voters().count();

        let conf = &mut self.conf;
        conf.clone_from(&self.limits);
        let _ = writeln!(conf, "electionPort={}", ports(election));
        let _ = writeln!(conf, "quorumPort={}", ports(quorum));
        let is_observer = !members.is_voter(self.my_id);
        let _ = writeln!(conf, "peerType={}", i32::from(is_observer));
        conf.push_str(MEMBERSHIP);
        conf.push_str(&members.text);
    }

    /// Returns the ensemble section of the `conf` output, without a trailing newline.
    pub fn conf(&self) -> &str {
        &self.conf
    }

    /// Returns the ensemble section of `conf` for a read-only server, which omits the members.
    pub fn conf_read_only(&self) -> &str {
        self.conf.split_once(MEMBERSHIP).map_or(&self.conf, |(before, _)| before)
    }
}

/// Returns the leader from which this server is receiving the data that it has missed.
pub fn catching_up_with(core: &Replica) -> Option<i64> {
    let overview =
        core.overview().filter(|overview| overview.phase == ZabPhase::Synchronization)?;
    overview.leader.filter(|leader| *leader != overview.me)
}

/// Returns the members to which a recent connection attempt has failed, with the port and cause.
pub fn dial_failures<'a>(
    core: &Replica,
    peers: &'a PeerConnections,
    now_ms: i64,
) -> BTreeMap<i64, (PeerPort, &'a DialFailure)> {
    let Some(overview) = core.overview() else { return BTreeMap::new() };
    let mut failures = BTreeMap::new();
    for (id, member) in &overview.members.servers {
        // A port is not dialed again once the server has the link that it needs, so the last
        // failure would then be stale.
        let (port, addresses) = if !overview.linked.contains(id) {
            (PeerPort::Election, &member.election)
        } else if matches!(overview.phase, ZabPhase::Election | ZabPhase::Discovery) {
            (PeerPort::Quorum, &member.quorum)
        } else {
            continue;
        };
        let cause = addresses.iter().find_map(|address| peers.recent_dial_failure(address, now_ms));
        failures.extend(cause.map(|cause| (*id, (port, cause))));
    }
    failures
}

/// Explains why this server has no quorum, as far as it can tell by itself.
pub fn describe_missing_quorum(core: &Replica, peers: &PeerConnections, now_ms: i64) -> String {
    if let Some(leader) = catching_up_with(core) {
        return format!("catching up with the leader, server {leader}");
    }
    let checked = peers.reachability.failures(core).into_iter();
    let mut causes = BTreeMap::from_iter(checked.map(|(id, cause)| (id, cause.to_string())));
    for (id, (port, failure)) in dial_failures(core, peers, now_ms) {
        let cause = match port {
            PeerPort::Election => failure.to_string(),
            PeerPort::Quorum => failure.describe_at(port).to_string(),
        };
        causes.insert(id, cause);
    }
    if causes.is_empty() {
        return "the others accept connections, so see the log".to_owned();
    }
    Vec::from_iter(causes.iter().map(|(id, cause)| format!("server {id} ({cause})"))).join(", ")
}

/// Returns the ensemble gauges that apply to the given role.
pub fn metrics(role: &ServerRole, info: &EnsembleInfo, now_ms: i64) -> Vec<(Metric, i64)> {
    let mut gauges = vec![(Metric::quorum_size, info.voters as i64)];
    if let ServerRole::Leading(leading) = role {
        gauges.extend([
            (Metric::learners, leading.learners as i64),
            (Metric::synced_followers, leading.synced_followers as i64),
            (Metric::synced_non_voting_followers, leading.synced_non_voting as i64),
            (Metric::synced_observers, leading.synced_observers as i64),
            (Metric::pending_syncs, leading.pending_syncs as i64),
            (Metric::leader_uptime, now_ms - info.since_ms),
            (Metric::last_proposal_size, info.proposals.last),
            (Metric::max_proposal_size, info.proposals.max),
            (Metric::min_proposal_size, info.proposals.min),
        ]);
    }
    gauges
}

/// Returns the `zk_peer_state` value for `mntr`, or `None` for a standalone or read-only server.
pub fn peer_state(role: &ServerRole) -> Option<&'static str> {
    match role {
        ServerRole::Standalone | ServerRole::ReadOnly => None,
        ServerRole::Looking => Some("looking"),
        ServerRole::Leading(_) => Some("leading - broadcast"),
        ServerRole::Following => Some("following - broadcast"),
        ServerRole::Observing => Some("observing - broadcast"),
    }
}

/// Describes the server's role for the service manager's status line.
pub fn role_line(role: &ServerRole, info: &EnsembleInfo, now_ms: i64) -> String {
    let epoch = info.epoch;
    let elapsed_s = (now_ms - info.since_ms) / 1000;
    match role {
        ServerRole::Standalone => "standalone".to_owned(),
        ServerRole::Looking => format!("NO QUORUM for {elapsed_s} s"),
        ServerRole::ReadOnly => format!("NO QUORUM for {elapsed_s} s, serving readers"),
        ServerRole::Leading(leading) => format!(
            "leading epoch {}, {}/{} followers synced",
            leading.epoch,
            leading.synced_followers,
            info.voters.saturating_sub(1)
        ),
        ServerRole::Following => format!("following, epoch {epoch}"),
        ServerRole::Observing => format!("observing, epoch {epoch}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zk_core::replica::LeadingStatus;

    #[test]
    fn a_leader_tells_more_than_a_follower() {
        let info = EnsembleInfo {
            my_id: 2,
            epoch: 7,
            voters: 3,
            limits: String::new(),
            conf: String::new(),
            proposals: SizeStats::default(),
            since_ms: 1000,
            repairs: 0,
        };
        let leading = LeadingStatus { epoch: 7, synced_followers: 2, ..LeadingStatus::default() };
        let leading = ServerRole::Leading(leading);
        assert_eq!(metrics(&ServerRole::Following, &info, 2000), [(Metric::quorum_size, 3)]);
        let gauges = metrics(&leading, &info, 2500);
        assert!(
            gauges.contains(&(Metric::synced_followers, 2))
                && gauges.contains(&(Metric::leader_uptime, 1500))
        );
        let line = |role, now_ms| role_line(role, &info, now_ms);
        assert_eq!(line(&leading, 0), "leading epoch 7, 2/2 followers synced");
        assert_eq!(line(&ServerRole::Looking, 5200), "NO QUORUM for 4 s");
        assert_eq!(line(&ServerRole::Following, 0), "following, epoch 7");
    }
}
