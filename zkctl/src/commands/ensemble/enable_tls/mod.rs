//! Implements `tls enable`, which switches a running ensemble to TLS without downtime.
//!
//! It runs the same rounds as `ensemble secure start`, but does not need the packages or root. It
//! observes the servers through their client ports, and restarts them with the user's command.

mod settings;
mod members;

use serde_json::json;
use zk_config::names::DATA_DIR;
use zk_wire::ensemble::Ensemble;

use super::args::JobArgs;
use super::checks::confirm_edits;
use super::job::EnsembleJob;
use super::rolling_change::{RollingChange, members_to_advance};
use super::tls_rounds;
use crate::base::failure::{CommandFailure, Result, refuse};
use crate::base::host;
use crate::commands::safe_to_stop::{up_to_date_members, verdict_from_client_ports};
use crate::commands::tls::config_state::{CLIENT_PORT_KEY_STORE, QuorumTlsStep, secure_port};
use crate::commands::tls::{TlsEnableArgs, check};
use crate::ensemble::client_addresses::join_host_port;
use crate::ensemble::member_probe::MemberProber;
use crate::output::printer::print_notice;
use crate::session::context::CommandContext;
use members::{RolloutMember, RolloutMembers};
use settings::{changes, may_have_plaintext_port};

/// The state of the running command.
struct TlsRollout<'a> {
    args: &'a TlsEnableArgs,
    members: Vec<RolloutMember>,
    /// The membership, or `None` for a standalone server.
    ensemble: Option<Ensemble>,
    prober: MemberProber,
}

pub fn run(ctx: &mut CommandContext, args: &TlsEnableArgs) -> Result<()> {
    let RolloutMembers { ensemble, servers } = members::members(ctx, args)?;
    let rollout = TlsRollout { args, members: servers, ensemble, prober: MemberProber::new(ctx)? };
    let TlsEnableArgs { wait, dry_run, yes, .. } = *args;
    let options = JobArgs { remote: args.remote.clone(), wait, dry_run, yes };
    EnsembleJob::run(ctx, &options, |job| rollout.run(job))
}

impl TlsRollout<'_> {
    fn run(&self, job: &mut EnsembleJob<'_>) -> Result<()> {
        let edit =
            |member: &RolloutMember, settings: &_, step| member.target.applied_to(settings, step);
        if self.ensemble.is_some() {
            self.prepare_hosts(job, QuorumTlsStep::TlsOnly)?;
            tls_rounds::run(job, self, &self.members, edit, |_| Ok(false))?;
        } else {
            job.confirm(&format!(
                "{} is standalone, so its clients will have to wait while it restarts",
                self.members[0].address
            ))?;
            self.prepare_hosts(job, QuorumTlsStep::Plain)?;
            let edit = |member: &_, settings: &_| edit(member, settings, QuorumTlsStep::Plain);
            let outdated = members_to_advance(&self.members, &edit)?;
            self.apply(job, outdated, "accept TLS from clients, restart", &edit)?;
        }
        if self.args.dry_run { job.finish("") } else { self.finish(job) }
    }

    /// Shows how each file will have changed at `last_step`, and copies the missing certificates.
    fn prepare_hosts(&self, job: &mut EnsembleJob<'_>, last_step: QuorumTlsStep) -> Result<()> {
        let edits = self.members.iter().map(|RolloutMember { conf, target, .. }| {
            (conf, target.applied_to(&conf.document, last_step))
        });
        confirm_edits(job, edits)?;
        for RolloutMember { conf, target, certificate_to_copy, .. } in &self.members {
            let changes = changes(&conf.document, &target.applied_to(&conf.document, last_step));
            if !changes.is_empty() {
                job.report(&conf.remote.name, &format!("will get {}", changes.join(" ")))?;
            }
            let Some(file) = certificate_to_copy else { continue };
            job.step(&conf.remote.name, "install the certificate", |_| {
                conf.write_ca(&target.ca, host::read(&self.args.dir.join("ca.pem"))?.as_bytes())?;
                let data_dir = conf.document.path(DATA_DIR).unwrap_or_default();
                conf.write_key(&target.key_store, &data_dir, host::read(file)?.as_bytes())
            })?;
        }
        Ok(())
    }

    /// Returns why a server is not serving or has not caught up with the others.
    fn reason_for_absence(&self, member: &RolloutMember) -> Option<String> {
        let Some(ensemble) = &self.ensemble else {
            let status = self.prober.probe(&member.address).status;
            return status.fault().map(|reason| format!("the server {reason}"));
        };
        let (in_sync, missing) = up_to_date_members(&self.prober, ensemble);
        (!in_sync.contains(&member.id)).then(|| format!("server {}", missing.join("; server ")))
    }

    /// Checks that clients can connect with TLS, and prints an example command.
    fn finish(&self, job: &mut EnsembleJob<'_>) -> Result<()> {
        let file = |name: &str| self.args.dir.join(name);
        let mut reachable = Vec::new();
        let mut faults = Vec::new();
        let mut has_plaintext_port = false;
        for member in &self.members {
            let settings = member.conf.read_again()?.document;
            has_plaintext_port |= may_have_plaintext_port(&settings, member.id);
            // A server that uses another CA cannot be checked with this directory's client
            // certificate.
            if settings.path(CLIENT_PORT_KEY_STORE).as_ref() != Some(&member.target.key_store) {
                continue;
            }
            let Some(port) = secure_port(&settings) else { continue };
            let name = &member.conf.remote.name;
            let address = join_host_port(name, port);
            match check::server(file("ca.pem"), file("client.pem"), &address) {
                Ok(None) => reachable.push(address),
                Ok(Some(fault)) | Err(CommandFailure { message: fault, .. }) => {
                    faults.push(format!("{name} over TLS on port {port}: {fault}"));
                }
            }
        }

        if !faults.is_empty() {
            return refuse(format!(
                "tls enable: all servers are configured, but clients cannot reach {}; is the port \
                 open in the firewall?",
                faults.join("; ")
            ));
        }
        if job.ctx.printer.is_json() {
            return job.ctx.printer.value(&json!({ "event": "done", "clients": reachable }));
        }
        if has_plaintext_port {
            print_notice(
                "the plaintext client port is still open; once all clients use TLS, remove \
                 clientPort and the ;PORT suffix of each server line from zoo.cfg, and restart one \
                 server at a time",
            );
        }
        if reachable.is_empty() {
            return job.finish("TLS is on.");
        }
        let dir = self.args.dir.display();
        job.finish(&format!(
            "TLS is on. Clients: zkctl -s {} --ca {dir}/ca.pem --cert {dir}/client.pem ls /",
            reachable.join(",")
        ))
    }
}

impl RollingChange for TlsRollout<'_> {
    type Member = RolloutMember;

    fn leader_id(&self, _: &mut EnsembleJob<'_>) -> Result<Option<i64>> {
        let is_leader =
            |member: &&RolloutMember| self.prober.probe(&member.address).status.is_leader();
        Ok(self.members.iter().find(is_leader).map(|member| member.id))
    }

    fn may_be_down(&self, member: &RolloutMember) -> bool {
        self.prober.probe(&member.address).status.fault().is_some()
    }

    fn wait_until_safe(&self, job: &mut EnsembleJob<'_>, member: &RolloutMember) -> Result<()> {
        if self.ensemble.is_none() {
            return Ok(());
        }
        let mut servers = Vec::from_iter(self.members.iter().map(|other| other.address.clone()));
        servers.sort_by_key(|address| *address != member.address);
        let name = &member.conf.remote.name;
        job.retry(name, |job| {
            let verdict = verdict_from_client_ports(job.ctx, Some(member.id), &servers)?;
            if verdict.safe { Ok(()) } else { refuse(verdict.reason()) }
        })
        .or_else(|failure| refuse(format!("restarting {name} could break the quorum: {failure}")))
    }

    fn restart_server(&self, job: &mut EnsembleJob<'_>, member: &RolloutMember) -> Result<()> {
        let remote = &member.conf.remote;
        remote.execute(&self.args.restart)?;
        job.retry(&remote.name, |_| self.reason_for_absence(member).map_or(Ok(()), refuse)).or_else(
            |failure| {
                refuse(format!(
                    "{} did not come back after its restart (check its log): {failure}",
                    remote.name
                ))
            },
        )
    }
}
