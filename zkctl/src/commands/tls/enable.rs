//! Implements `tls enable`, which switches a running ensemble to TLS without downtime.
//!
//! Every server completes a step before any server starts the next, so the servers can always
//! communicate. They are restarted one at a time, and only while the others have a quorum. All
//! progress is stored in each server's `zoo.cfg`, so the command can be interrupted and run again.

use std::path::PathBuf;

use serde_json::json;
use zk_wire::ensemble::Ensemble;
use zk_wire::properties::PropertiesDocument;

use super::args::TlsEnableArgs;
use super::check;
use super::members::{RolloutMember, at_host, members};
use super::steps::{
    QuorumTlsStep, TlsConfigState, advance_config, changes, may_have_plaintext_port,
    without_restart_marker,
};
use crate::base::failure::{CommandFailure, Result, exit};
use crate::base::host::ask_confirmation;
use crate::commands::safe_to_stop::{is_member_safe, up_to_date_members};
use crate::ensemble::member_probe::MemberProber;
use crate::ensemble::remote_config::RemoteConfig;
use crate::ensemble::rollout::{RolloutWait, restart_rank};
use crate::output::printer::{OutputFormat, print_notice};
use crate::output::table_labels::StatusLabel;
use crate::session::context::CommandContext;
use crate::session::four_letter::host;

/// The event that is reported once a restarted server has caught up.
const IN_SYNC_EVENT: &str = "serves, and has what the others have";

/// The state of the running command.
struct TlsRollout<'a, 'b> {
    ctx: &'a mut CommandContext<'b>,
    args: &'a TlsEnableArgs,
    members: Vec<RolloutMember>,
    /// The membership, or `None` for a standalone server.
    ensemble: Option<Ensemble>,
    prober: MemberProber,
}

pub fn run(ctx: &mut CommandContext<'_>, args: &TlsEnableArgs) -> Result<()> {
    let targets = members(ctx, args)?;
    let prober = MemberProber::new(ctx)?;
    let mut rollout =
        TlsRollout { ctx, args, members: targets.servers, ensemble: targets.ensemble, prober };
    if rollout.ensemble.is_some() {
        for step in QuorumTlsStep::STEPS {
            for index in rollout.restart_order() {
                rollout.advance(index, Some(step))?;
            }
        }
    } else {
        let address = &rollout.members[0].address;
        let question = format!(
            "{address} is standalone, so its clients will have to wait while it restarts. \
             Continue?"
        );
        if !args.dry_run && !args.yes && !ask_confirmation(&question)? {
            let message = format!(
                "tls enable: {address} is standalone, so its clients will have to wait while it \
                 restarts; add --yes to confirm"
            );
            return Err(CommandFailure::new(exit::UNCONFIRMED, message));
        }
        rollout.advance(0, None)?;
    }
    if args.dry_run { Ok(()) } else { rollout.finish() }
}

impl TlsRollout<'_, '_> {
    /// Returns the indexes of the members in restart order.
    fn restart_order(&self) -> Vec<usize> {
        let mut order = Vec::new();
        for (index, member) in self.members.iter().enumerate() {
            let is_leader = self.prober.probe(&member.address).status.is_leader();
            let needs_restart = TlsConfigState::from_config(&member.conf.document).needs_restart;
            order.push((restart_rank(needs_restart, is_leader), index));
        }
        order.sort_unstable();
        order.into_iter().map(|(.., index)| index).collect()
    }

    /// Returns the address of the member at index `first`, followed by the others in ID order.
    fn addresses(&self, first: usize) -> Vec<String> {
        let mut addresses: Vec<String> =
            self.members.iter().map(|member| member.address.clone()).collect();
        addresses[..=first].rotate_right(1);
        addresses
    }

    /// Prints a progress event for a server.
    fn print_event(
        &mut self,
        index: usize,
        step: Option<QuorumTlsStep>,
        event: &str,
    ) -> Result<()> {
        let member = &self.members[index];
        let id = member.id;
        let name = &member.conf.remote.name;
        let step = step.map(|step| step as u8);
        if self.ctx.printer.is_json() {
            let line = json!({ "row": step, "server": id, "host": name, "event": event });
            return self.ctx.printer.value(&line);
        }
        let line = match step {
            Some(step) if self.ctx.printer.output == OutputFormat::Table => {
                format!("step {} of 3, {name}: {event}", step - 1)
            }
            Some(step) => format!("row {step} of 4, server {id} ({name}): {event}"),
            None => format!("{name}: {event}"),
        };
        self.ctx.printer.line(&line)
    }

    /// Advances one server to `step`, unless it has already completed that step.
    fn advance(&mut self, index: usize, step: Option<QuorumTlsStep>) -> Result<()> {
        self.ctx.check_interrupt()?;
        let member = &self.members[index];
        let remote = member.conf.remote.clone();
        // Read the file again, because the server rewrites it after a reconfig.
        let mut conf = if self.args.dry_run {
            member.conf.clone()
        } else {
            RemoteConfig::read(&remote, &self.args.conf)?
        };
        let next = advance_config(&conf.document, step, &member.target);
        let state = TlsConfigState::from_config(&next);
        if !state.needs_restart {
            return Ok(());
        }

        let step = step.map(|step| step.max(state.step));
        let mut event = changes(&conf.document, &next).join(" ");
        event.push_str(if event.is_empty() { "restart" } else { ", restart" });
        self.print_event(index, step, &event)?;
        if self.args.dry_run {
            self.members[index].conf.document = without_restart_marker(&next);
            return Ok(());
        }

        let result = self.change(index, step, &mut conf, &next);
        result.map_err(|failure| match self.ctx.check_interrupt() {
            Err(interrupted) => interrupted,
            Ok(()) => CommandFailure {
                message: format!(
                    "tls enable: {}; the remaining servers are unchanged. Fix this server, then \
                     run the same command again",
                    failure.message
                ),
                ..failure
            },
        })
    }

    fn change(
        &mut self,
        index: usize,
        step: Option<QuorumTlsStep>,
        conf: &mut RemoteConfig,
        next: &PropertiesDocument,
    ) -> Result<()> {
        self.copy_files(index, conf)?;
        self.wait_until_safe(index, step)?;
        conf.write(next)?;
        conf.remote.run(&self.args.restart, b"")?;
        self.wait_until_back(index, step)?;

        let mut conf = RemoteConfig::read(&conf.remote, &self.args.conf)?;
        let text = without_restart_marker(&conf.document);
        conf.write(&text)?;
        self.members[index].conf = conf;
        let is_table_step = step.is_some() && self.ctx.printer.output == OutputFormat::Table;
        self.print_event(index, step, if is_table_step { "back in sync" } else { IN_SYNC_EVENT })
    }

    /// Copies the server's certificate and the CA certificate to its configuration directory, if
    /// the server needs them.
    fn copy_files(&mut self, index: usize, conf: &RemoteConfig) -> Result<()> {
        let member = &mut self.members[index];
        let Some(file) = &member.certificate_to_copy else { return Ok(()) };
        let read = |path: &PathBuf| {
            std::fs::read(path).map_err(|error| crate::base::host::file_failure(path, &error))
        };
        let data = TlsConfigState::from_config(&conf.document).data_dir.unwrap_or_default();
        conf.write_ca(&member.target.ca, &read(&self.args.dir.join("ca.pem"))?)?;
        conf.write_key(&member.target.key_store, &data, &read(file)?)?;
        member.certificate_to_copy = None;
        Ok(())
    }

    /// Polls until `reason_to_wait` returns `None`, and prints the reason whenever it changes.
    fn wait(
        &mut self,
        index: usize,
        step: Option<QuorumTlsStep>,
        timeout_message: &str,
        mut reason_to_wait: impl FnMut(&Self) -> Option<String>,
    ) -> Result<()> {
        let mut wait = RolloutWait::new(self.args.wait);
        while let Some(reason) = reason_to_wait(self) {
            self.ctx.check_interrupt()?;
            if wait.has_expired() {
                let failure =
                    CommandFailure::new(exit::CHECK_FAILED, format!("{timeout_message}: {reason}"));
                return Err(at_host(&self.members[index].conf.remote, &failure));
            }
            if wait.is_new_reason(&reason) {
                let event = match self.ctx.printer.output {
                    OutputFormat::Table => format!(
                        "waiting: {}",
                        reason.replace(StatusLabel::NotServing.script_text(), "is not serving")
                    ),
                    _ => format!("waits: {reason}"),
                };
                self.print_event(index, step, &event)?;
            }
            wait.pause();
        }
        Ok(())
    }

    fn wait_until_safe(&mut self, index: usize, step: Option<QuorumTlsStep>) -> Result<()> {
        if step.is_none() {
            return Ok(());
        }
        let id = self.members[index].id;
        let servers = self.addresses(index);
        let timeout_message =
            "the server was not restarted, because the ensemble would lose its quorum";
        self.wait(index, step, timeout_message, |rollout| {
            match is_member_safe(rollout.ctx, id, &servers) {
                Ok((true, _)) => None,
                Ok((false, reason)) => Some(reason),
                Err(failure) => Some(failure.message),
            }
        })
    }

    /// Waits until the server is serving and has caught up with the others.
    fn wait_until_back(&mut self, index: usize, step: Option<QuorumTlsStep>) -> Result<()> {
        let id = self.members[index].id;
        let timeout_message = "the server did not come back after its restart (check its log)";
        self.wait(index, step, timeout_message, |rollout| {
            let Some(ensemble) = &rollout.ensemble else {
                let status = rollout.prober.probe(&rollout.members[index].address).status;
                return status.fault().map(|reason| format!("the server {reason}"));
            };
            let (in_sync, missing) = up_to_date_members(&rollout.prober, ensemble);
            (!in_sync.contains(&id)).then(|| format!("server {}", missing.join("; server ")))
        })
    }

    /// Checks that clients can connect with TLS, and prints an example command.
    fn finish(&mut self) -> Result<()> {
        let file = |name: &str| self.args.dir.join(name);
        let mut reachable = Vec::new();
        let mut faults = Vec::new();
        for member in &self.members {
            let state = TlsConfigState::from_config(
                &RemoteConfig::read(&member.conf.remote, &self.args.conf)?.document,
            );
            // A server that uses another CA cannot be checked with this directory's client
            // certificate.
            if state.client_key_store.as_ref() != Some(&member.target.key_store) {
                continue;
            }
            let Some(port) = state.port else { continue };
            let name = &member.conf.remote.name;
            let name = if name.contains(':') { format!("[{name}]") } else { name.clone() };
            let address = format!("{name}:{port}");
            match check::server(file("ca.pem"), file("client.pem"), &address) {
                Ok(None) => reachable.push(address),
                Ok(Some(fault)) | Err(CommandFailure { message: fault, .. }) => {
                    faults.push(format!("{} over TLS on port {port}: {fault}", host(&address)));
                }
            }
        }

        if !faults.is_empty() {
            let message = format!(
                "tls enable: all servers are configured, but clients cannot reach {}; is the port \
                 open in the firewall?",
                faults.join("; ")
            );
            return Err(CommandFailure::new(exit::CHECK_FAILED, message));
        }

        if self.ctx.printer.is_json() {
            return self.ctx.printer.value(&json!({ "event": "done", "clients": reachable }));
        }
        if self
            .members
            .iter()
            .any(|member| may_have_plaintext_port(&member.conf.document, member.id))
        {
            print_notice(
                "the plaintext client port is still open; once all clients use TLS, remove \
                 clientPort and the ;PORT suffix of each server line from zoo.cfg, and restart one \
                 server at a time",
            );
        }
        if reachable.is_empty() {
            return self.ctx.printer.line("TLS is on.");
        }
        let dir = self.args.dir.display();
        self.ctx.printer.line(&format!(
            "TLS is on. Clients: zkctl -s {} --ca {dir}/ca.pem --cert {dir}/client.pem ls /",
            reachable.join(",")
        ))
    }
}
