//! Turns what the members' client ports have reported into the facts for a diagnosis.

use std::time::Duration;

use zk_status::diagnosis::{EnsembleFacts, MemberFacts, MemberState, QuorumRule};
use zk_wire::ensemble::Ensemble;

use crate::ensemble::admin::AdminClient;
use crate::ensemble::member_probe::{ObservedMember, ServerFault, ServingState};
use crate::session::context::CommandContext;
use crate::session::server_condition::unreachable_state;

/// How long to wait for the admin port, which a firewall may block.
const ADMIN_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the facts about one server, which findings will call `name`.
pub fn member_facts(name: String, member: &ObservedMember) -> MemberFacts {
    let mut facts = MemberFacts { name, id: Some(member.id), ..MemberFacts::default() };
    if let Some(report) = &member.info {
        facts.add_report(report.clone());
    }
    facts.state = match &member.status {
        ServingState::Serving { mode, reported, .. } => {
            if let Some(status) = reported {
                facts.add_status(status);
            }
            MemberState::Serving(*mode)
        }
        ServingState::Faulty(ServerFault::Unhealthy(reason)) => {
            facts.add_failure(reason);
            MemberState::NotServing
        }
        ServingState::Faulty(
            ServerFault::NotServing | ServerFault::InMode(_) | ServerFault::NotSynced,
        ) => MemberState::NotServing,
        ServingState::Faulty(fault @ (ServerFault::SrvrForbidden | ServerFault::NoMode)) => {
            MemberState::Unidentified(fault.to_string())
        }
        ServingState::Unreachable(cause) => unreachable_state(cause),
    };
    facts
}

/// Adds the private warnings of the server at a client address, if it has any and the caller may
/// read them.
pub fn add_private_warnings(ctx: &CommandContext, server: &str, facts: &mut MemberFacts) {
    let diagnostics = facts.report.as_ref().and_then(|report| report.diagnostics.as_ref());
    if diagnostics.is_some_and(|own| own.has_private_warnings)
        && let Some(client) = AdminClient::local_at(ctx, server)
            .or_else(|| AdminClient::discover(&ctx.target, server))
    {
        facts.warnings.extend(client.with_limit(ADMIN_TIMEOUT).private_warnings());
    }
}

/// Combines the facts about servers. Without a membership, they may be only some of the members,
/// and each is identified by its own report.
pub fn ensemble_facts(
    mut members: Vec<MemberFacts>,
    membership: Option<&Ensemble>,
) -> EnsembleFacts {
    let Some(membership) = membership.filter(|membership| !membership.servers.is_empty()) else {
        for member in &mut members {
            member.id = member.report.as_ref().filter(|own| !own.is_standalone()).map(|own| own.id);
        }
        return EnsembleFacts { members, ..EnsembleFacts::default() };
    };
    for member in &mut members {
        if let Some(line) = member.id.and_then(|id| membership.servers.get(&id)) {
            member.is_observer = line.observer;
            member.peer_ports =
                Some([line.addresses[0].quorum_port, line.addresses[0].election_port]);
        }
    }
    let quorum_rule = QuorumRule::known(membership.hierarchical);
    EnsembleFacts { members, quorum_rule, ..EnsembleFacts::default() }
}
