//! Implements `ensemble status`, which diagnoses all members and changes nothing.
//!
//! The client ports are asked first, and the hosts are examined if SSH reaches any of them.
//! This module only collects facts and prints findings. The rules are in [`zk_status::diagnosis`]. A
//! problem makes the command fail. A warning does not, because it may describe a deliberate setup.

mod probe;
mod access;
mod hosts;
#[cfg(test)]
mod tests;

use serde_json::{Value, json};
use zk_status::diagnosis::{
    EnsembleFacts, Finding, FindingKind, MemberFacts, MemberState, QuorumRule,
};
use zk_status::{Platform, ServerMode};

use super::args::{EnsembleStatusArgs, JobArgs};
use super::job::EnsembleJob;
use crate::base::failure::{Result, refuse};
use crate::ensemble::member_facts::add_private_warnings;
use crate::ensemble::member_probe::ServingState;
use crate::ensemble::survey::{EnsembleSurvey, diagnose_with};
use crate::output::printer::{date_as, objects, print_notice, printable};
use crate::session::client_session::DEFAULT_SERVERS;
use crate::session::context::CommandContext;

/// How long the command waits for an election or a session before it reports what it has.
const SURVEY_TIMEOUT_MS: u64 = 5000;
const COLUMNS: [&str; 6] = ["id", "host", "voter", "mode", "version", "last_backup"];

/// Prints the status, and fails if there is any problem.
pub fn status(ctx: &mut CommandContext, args: &EnsembleStatusArgs) -> Result<()> {
    let named = EnsembleSurvey::of_named(ctx)?;
    let options = JobArgs { remote: args.remote.clone(), wait: 0, dry_run: true, yes: false };
    let has_hosts = args.remote.ssh.is_some() || args.remote.sudo || may_run_as_service(&named);
    let examined = has_hosts.then(|| hosts::examine(&mut EnsembleJob::new(ctx, &options), &named));
    ctx.check_interrupt()?;
    let (facts, host_names, reading_files) = match examined.transpose() {
        Ok(Some((facts, reading_files))) => {
            let names = facts.members.iter().map(|member| member.name.clone()).collect();
            (facts, names, reading_files)
        }
        unexamined => {
            let (mut facts, names) = ask_client_ports(ctx, &named);
            facts.ssh_failure = unexamined.err().map(|failure| failure.message);
            (facts, names, Ok(()))
        }
    };
    ctx.check_interrupt()?;

    let findings = diagnose_with(&facts, &named);
    print(ctx, &facts, &host_names, &findings)?;
    reading_files?;
    let is_unselected = ctx.target.servers == DEFAULT_SERVERS && ctx.context_name.is_none();
    if is_unselected && facts.ssh_failure.is_some() && facts.members[0].report.is_none() {
        print_notice("if this host is not a member, select the ensemble with --context or -s");
    }
    if findings.iter().any(|finding| finding.kind == FindingKind::NoQuorum) {
        return refuse("the ensemble needs attention, and has no quorum");
    }
    if findings.iter().any(|finding| finding.is_problem) {
        return refuse("the ensemble needs attention");
    }
    Ok(())
}

/// Returns false if all servers that answer run outside systemd, as in a container or the demo.
fn may_run_as_service(named: &EnsembleSurvey) -> bool {
    let answering = named.members.iter();
    let answering =
        answering.filter(|member| !matches!(member.status, ServingState::Unreachable(_)));
    let mut reports = answering.map(|member| member.info.as_ref()?.diagnostics.as_ref()).peekable();
    reports.peek().is_none()
        || reports.any(|own| own.is_none_or(|own| own.platform == Some(Platform::Systemd)))
}

/// Returns what the members report without SSH, and their hosts. If the membership cannot be read,
/// the `named` servers take its place.
fn ask_client_ports(
    ctx: &mut CommandContext,
    named: &EnsembleSurvey,
) -> (EnsembleFacts, Vec<String>) {
    ctx.target.call_timeout_ms = ctx.target.call_timeout_ms.min(SURVEY_TIMEOUT_MS);
    let taken = EnsembleSurvey::take(ctx);
    let survey = taken.as_ref().unwrap_or_else(|failure| {
        if named.members.iter().any(|server| server.status.mode().is_some()) {
            print_notice(&format!("only the selected servers are shown: {failure}"));
        }
        named
    });
    let mut facts = survey.facts();
    for (member, known) in survey.members.iter().zip(&mut facts.members) {
        if let Some(address) = &member.address {
            add_private_warnings(ctx, address, known);
        }
    }
    (facts, survey.members.iter().map(|member| survey.host_of(member).to_owned()).collect())
}

fn row(facts: &EnsembleFacts, member: &MemberFacts, host_name: &str) -> Vec<Value> {
    let mode = match member.state {
        MemberState::Serving(ServerMode::Standalone)
            if facts.quorum_rule != QuorumRule::Unknown =>
        {
            "not serving"
        }
        MemberState::Serving(mode) => mode.name(),
        _ => "not serving",
    };
    let running = member.host_facts().filter(|host| host.runs_installed_version == Some(true));
    let installed = running.and_then(|host| host.installed_version.as_deref());
    let version = installed
        .or(member.running_version.as_deref())
        .or(member.runs_zookeeper.then_some("ZooKeeper"));
    vec![
        json!(member.id),
        json!(host_name),
        json!(!member.is_observer),
        json!(mode),
        json!(version),
        json!(member.last_backup_s().map(|at_s| date_as(at_s * 1000, "%Y-%m-%dT%H:%M:%S%:z"))),
    ]
}

fn print(
    ctx: &mut CommandContext,
    facts: &EnsembleFacts,
    host_names: &[String],
    findings: &[Finding],
) -> Result<()> {
    let rows = facts.members.iter().zip(host_names).map(|(member, host)| row(facts, member, host));
    let next_expiry = facts.certificates.iter().find(|certificate| certificate.own_file.is_none());
    if ctx.printer.is_json() {
        let texts = |is_problem: bool| {
            let selected = findings.iter().filter(|finding| finding.is_problem == is_problem);
            Vec::from_iter(selected.map(Finding::to_string))
        };
        let next_expiry =
            next_expiry.map(|next| json!({ "holder": next.holder, "expires": next.not_after_s }));
        return ctx.printer.value(&json!({
            "members": objects(&COLUMNS, rows.collect()),
            "next_expiry": next_expiry,
            "problems": texts(true),
            "warnings": texts(false),
        }));
    }
    ctx.printer.rows(&COLUMNS, rows.collect())?;
    for finding in findings {
        ctx.printer.line(&printable(&format!("{}: {finding}", finding.severity())))?;
    }
    if let Some(certificate) = next_expiry
        && findings.iter().all(|finding| finding.kind != FindingKind::Certificate)
    {
        ctx.printer.line(&format!(
            "The next certificate to expire is that of {}, on {}.",
            certificate.holder, certificate.expiry_date
        ))?;
    }
    Ok(())
}
