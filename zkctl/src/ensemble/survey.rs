//! Finds the members of an ensemble, and asks each one through its client port.
//!
//! The membership comes from the local admin socket, or else from a client session. A session needs
//! a quorum, so without one the survey falls back to the local configuration file, and finally to
//! the servers given by `-s`.

use std::path::Path;

use zk_status::ServerMode;
use zk_status::diagnosis::{
    EnsembleFacts, Finding, FindingKind, MemberFacts, MemberState, diagnose,
};
use zk_wire::ensemble::Ensemble;

use crate::base::failure::Result;
use crate::base::parallel::in_parallel;
use crate::base::{host, zoo_cfg};
use crate::ensemble::admin::{EnsembleReport, local_report};
use crate::ensemble::client_addresses::ClientAddressResolver;
use crate::ensemble::member_facts::{ensemble_facts, member_facts};
use crate::ensemble::member_probe::{MemberProber, ObservedMember, ProbeReply};
use crate::ensemble::member_states::{member_prober, states};
use crate::ensemble::servers::{configuration, request_timeout};
use crate::session::client_session::addresses;
use crate::session::connect_diagnosis::quorum_is_lost;
use crate::session::context::CommandContext;

/// What the servers have answered.
#[derive(Default)]
pub struct EnsembleSurvey {
    /// The members in the order of their IDs or, without a membership, the servers given by `-s`.
    pub members: Vec<ObservedMember>,
    pub membership: Option<Ensemble>,
    /// The local server's report, if the command is meant for that server.
    pub report: Option<EnsembleReport>,
    pub is_quorum_lost: bool,
    pub is_standalone: bool,
}

impl EnsembleSurvey {
    /// Finds and asks all members.
    pub fn take(ctx: &mut CommandContext) -> Result<EnsembleSurvey> {
        let named = addresses(&ctx.target.servers)?;
        let own = local_report(ctx)?;
        let prober = member_prober(ctx, own.as_ref())?;
        let mut report = own.map(|(_, report)| report);
        // Give an election that is in progress time to finish.
        let is_quorum_lost = match &mut report {
            Some(report) if report.is_serving || report.data_problem.is_some() => {
                !report.is_serving
            }
            Some(report) => !host::wait_for(prober.limit(), || {
                if let Ok(Some((_, newer))) = local_report(ctx) {
                    *report = newer;
                }
                report.is_serving
            }),
            None => quorum_is_lost(&ctx.target.endpoints(&named), request_timeout(ctx)),
        };

        let tls = ctx.target.tls().is_some();
        let membership = match &report {
            Some(report) => report.membership.clone(),
            None if !is_quorum_lost => configuration(ctx)?,
            None => configured_membership(Path::new(zoo_cfg::SERVICE_CONFIG), &named, tls)
                .unwrap_or_else(|failure| {
                    eprintln!("zkctl: only the servers given by -s are shown: {failure}");
                    None
                }),
        };
        let is_standalone = membership.is_none() && (report.is_some() || !is_quorum_lost);
        let members = match &membership {
            Some(membership) => states(&prober, membership, report.as_ref()),
            None => probe_named(&prober, &named),
        };
        ctx.check_interrupt()?;
        Ok(EnsembleSurvey { members, membership, report, is_quorum_lost, is_standalone })
    }

    /// Asks only the servers given by `-s`, which needs neither a quorum nor a login.
    pub fn of_named(ctx: &CommandContext) -> Result<EnsembleSurvey> {
        let members = probe_named(&MemberProber::new(ctx)?, &addresses(&ctx.target.servers)?);
        Ok(EnsembleSurvey { members, ..EnsembleSurvey::default() })
    }

    /// Asks the servers given by `-s` whose addresses are not among those of `members`.
    pub fn of_unlisted(ctx: &CommandContext, members: &[ObservedMember]) -> Result<EnsembleSurvey> {
        let mut named = addresses(&ctx.target.servers)?;
        // A single server is the source of the membership, so it cannot be from another ensemble.
        if named.len() == 1 || members.is_empty() {
            return Ok(EnsembleSurvey::default());
        }
        named.retain(|address| {
            members.iter().all(|member| member.address.as_ref() != Some(address))
        });
        let members = probe_named(&MemberProber::new(ctx)?, &named);
        Ok(EnsembleSurvey { members, ..EnsembleSurvey::default() })
    }

    /// Returns a member's host or, without a membership, its client address.
    pub fn host_of<'a>(&'a self, member: &'a ObservedMember) -> &'a str {
        match &self.membership {
            Some(membership) => &membership.servers[&member.id].addresses[0].host,
            None => member.address.as_deref().unwrap_or_default(),
        }
    }

    /// Returns the facts for a diagnosis, in the order of [`Self::members`].
    pub fn facts(&self) -> EnsembleFacts {
        let members = self.members.iter().map(|member| {
            let name = match self.membership {
                Some(_) => format!("server {} ({})", member.id, self.host_of(member)),
                None => self.host_of(member).to_owned(),
            };
            let own = self.report.as_ref().filter(|own| own.id == member.id);
            let info = own.map(|own| own.own_status.clone()).or_else(|| member.info.clone());
            member_facts(name, &ObservedMember { info, ..member.clone() })
        });
        ensemble_facts(members.collect(), self.membership.as_ref())
    }
}

/// Returns a finding if a server given by `-s` leads beside the leader among `known`. The membership
/// would not show that server, because it belongs to another ensemble.
fn second_leader(known: &[MemberFacts], named: &EnsembleSurvey) -> Option<Finding> {
    let mut leaders = named.facts().members;
    // A member may have lost the leadership between the two surveys.
    let directory = |member: &MemberFacts| member.report.as_ref()?.directory.clone();
    let directories = Vec::from_iter(known.iter().filter_map(directory));
    leaders.retain(|server| directory(server).is_none_or(|own| !directories.contains(&own)));
    leaders.extend_from_slice(known);
    leaders.retain(|member| member.state == MemberState::Serving(ServerMode::Leader));
    let findings = diagnose(&ensemble_facts(leaders, None));
    findings.into_iter().find(|finding| finding.kind == FindingKind::SeveralLeaders)
}

/// Diagnoses the members, and also looks for a second leader among the `named` servers.
pub fn diagnose_with(facts: &EnsembleFacts, named: &EnsembleSurvey) -> Vec<Finding> {
    let mut findings = diagnose(facts);
    if findings.iter().all(|finding| finding.kind != FindingKind::SeveralLeaders) {
        findings.splice(..0, second_leader(&facts.members, named));
    }
    findings
}

fn probe_named(prober: &MemberProber, named: &[String]) -> Vec<ObservedMember> {
    in_parallel(named, |address| {
        let ProbeReply { status, info, .. } = prober.probe(address);
        ObservedMember { id: 0, address: Some(address.clone()), status, info }
    })
}

/// Returns whether two `host:port` addresses refer to the same server.
fn is_same_server(one: &str, other: &str) -> bool {
    let Some((host, port)) = one.rsplit_once(':') else { return false };
    let Some((other_host, other_port)) = other.rsplit_once(':') else { return false };
    let is_local = |name: &str| name == "localhost" || host::is_local_host(name);
    port == other_port && (host == other_host || (is_local(host) && is_local(other_host)))
}

/// Returns the membership in `conf`, if it includes any of the `named` servers.
fn configured_membership(conf: &Path, named: &[String], tls: bool) -> Result<Option<Ensemble>> {
    if !conf.exists() {
        return Ok(None);
    }
    Ok(zoo_cfg::members(conf)?.filter(|ensemble| {
        let client_addresses = ClientAddressResolver::new(named, tls);
        ensemble.servers.values().any(|server| {
            named.iter().any(|named| is_same_server(named, &client_addresses.resolve(server)))
        })
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_settings_of_another_ensemble_are_passed_over() {
        let directory = tempfile::tempdir().unwrap();
        let conf = directory.path().join("zoo.cfg");
        host::write(&conf, "dataDir=/d\nserver.1=a:1:2;2181\nserver.2=b:1:2;2181\n").unwrap();
        let membership_for =
            |named: &str| configured_membership(&conf, &[named.to_owned()], false).unwrap();
        assert_eq!(membership_for("b:2181").map(|ensemble| ensemble.servers.len()), Some(2));
        assert_eq!(membership_for("c:2181"), None);
        directory.close().unwrap();
        assert_eq!(membership_for("b:2181"), None, "a host without a server");
    }

    #[test]
    fn addresses_of_this_host_are_one() {
        assert!(is_same_server("localhost:1", "127.0.0.1:1") && is_same_server("zk1:1", "zk1:1"));
        assert!(!is_same_server("localhost:1", "127.0.0.1:2") && !is_same_server("zk1:1", "zk2:1"));
    }
}
