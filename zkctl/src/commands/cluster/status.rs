//! Implements `cluster status`, which shows whether each member is serving and safe to stop.

use serde_json::{Value, json};
use zk_status::ServerMode;
use zk_status::diagnosis::{FindingKind, certificate_remark};
use zk_wire::ensemble::Ensemble;

use crate::base::failure::{Result, exit, fail_with, refuse};
use crate::ensemble::member_probe::{ObservedMember, ServingState, serving};
use crate::ensemble::member_states::{role, standalone_failure};
use crate::ensemble::reachability::PeerReachability;
use crate::ensemble::survey::{EnsembleSurvey, diagnose_with};
use crate::output::printer::{hex, print_notice};
use crate::session::context::CommandContext;

/// Prints a row for each member, and fails unless all members are serving and reachable.
pub fn status(ctx: &mut CommandContext) -> Result<()> {
    let survey = EnsembleSurvey::take(ctx)?;
    if survey.is_standalone {
        return Err(standalone_failure(ctx));
    }
    let mut facts = survey.facts();
    let EnsembleSurvey { members: all, membership, report, is_quorum_lost, .. } = survey;

    let reachability = PeerReachability::from_reports(&all, report.as_ref());
    // A member that is cut off would make the healthy ones look unreachable.
    let witnessed =
        PeerReachability::from_reports(&all, report.as_ref().filter(|own| own.is_serving));
    let columns = ["id", "role", "client", "mode", "zxid", "may_stop", "remark"];
    let row = |server| row(server, &all, membership.as_ref(), &reachability, &witnessed);
    ctx.printer.rows(&columns, all.iter().map(row).collect())?;
    ctx.printer.flush()?;
    // The local server's warnings are printed as they are, so the diagnosis leaves them out.
    let own_id = report.as_ref().map(|own| own.id);
    let own = facts.members.iter_mut().find(|member| own_id.is_some() && member.id == own_id);
    if let Some(own) = own {
        own.warnings.clear();
    }
    let diagnostics = report.iter().filter_map(|own| own.own_status.diagnostics.as_ref());
    for warning in diagnostics.flat_map(|own| &own.warnings) {
        print_notice(&warning.to_string());
    }
    let findings = diagnose_with(&facts, &EnsembleSurvey::of_unlisted(ctx, &all)?);
    for finding in &findings {
        print_notice(&format!("cluster: {}: {finding}", finding.severity()));
    }
    if findings.iter().any(|finding| finding.kind == FindingKind::SeveralLeaders) {
        return refuse("cluster: there is more than one leader");
    }

    let serving = all.iter().filter(|member| member.status.mode().is_some()).count();
    if serving == all.len() {
        for ObservedMember { id, .. } in &all {
            if let Some(fault) = reachability.fault(*id) {
                return refuse(format!("cluster: server {id} {fault}"));
            }
        }
        return Ok(());
    }
    if is_quorum_lost && (report.is_none() || serving == 0) {
        let is_silent =
            |member: &ObservedMember| matches!(member.status, ServingState::Unreachable(_));
        if report.is_some() && all.iter().any(is_silent) {
            print_notice(
                "members that are unreachable from here may still be serving; run this command on \
                 one of them, or use -s and --ca if they accept only TLS",
            );
        }
        let running = all.iter().filter(|member| !is_silent(member)).count();
        let count = describe_missing_quorum(running, all.len(), membership.as_ref());
        return fail_with(exit::NO_QUORUM, format!("cluster: there is no quorum: {count}"));
    }
    refuse(format!("cluster: {serving} of {} members are serving", all.len()))
}

fn describe_missing_quorum(running: usize, all: usize, membership: Option<&Ensemble>) -> String {
    match membership {
        None => {
            format!("{running} of the {all} servers given by -s are running, and none is serving")
        }
        Some(membership) if membership.hierarchical => {
            format!("{running} of {all} members are running")
        }
        Some(membership) => {
            let needed =
                membership.servers.values().filter(|server| !server.observer).count() / 2 + 1;
            format!("{running} of {all} members are running, and {needed} voters are needed")
        }
    }
}

fn row(
    member: &ObservedMember,
    all: &[ObservedMember],
    membership: Option<&Ensemble>,
    reachability: &PeerReachability,
    witnessed: &PeerReachability,
) -> Vec<Value> {
    let mut others = serving(all);
    others.remove(&member.id);
    if let Some(membership) = membership
        && member.status.is_leader()
    {
        let staying = Vec::from_iter(membership.voters().filter(|id| others.contains(id)));
        others.retain(|id| reachability.fault_after_stop(*id, &staying).is_none());
    }

    let (id, role, may_stop) = match membership {
        Some(membership) => {
            (json!(member.id), role(&membership.servers[&member.id]), membership.is_quorum(&others))
        }
        None => (Value::Null, Value::Null, false),
    };
    let (zxid, remark) = match &member.status {
        // The zxid is unknown if the member's status came only from the leader.
        ServingState::Serving { zxid, reported, .. } => {
            let certificate =
                reported.as_ref().and_then(|own| certificate_remark(&own.certificate_days));
            let remark = witnessed.fault(member.id).or(certificate);
            (json!(reported.is_some().then(|| hex(zxid.0))), json!(remark))
        }
        other => (Value::Null, json!(other.fault())),
    };
    let mode = member.status.mode().map(ServerMode::name);
    vec![id, role, json!(member.address), json!(mode), zxid, json!(may_stop), remark]
}
