//! Implements `tls enable`, which switches a running ensemble to TLS without downtime.
//!
//! Every server completes a step before any server starts the next, so the servers can always
//! communicate. They are restarted one at a time, and only while the others have a quorum. All
//! progress is stored in each server's `zoo.cfg`, so the command can be interrupted and run again.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use serde_json::json;
use zk_wire::ensemble::Ensemble;
use zk_wire::properties::Document;

use super::args::Enable;
use super::check;
use super::members::{Member, at_host, members};
use super::remote_config::Conf;
use super::steps::{State, Step, changes, in_force, towards};
use crate::base::failure::{Failure, Result, exit};
use crate::base::host::confirmed;
use crate::commands::safe_to_stop::{of_id, staying};
use crate::ensemble::member_probe::Survey;
use crate::output::printer::{Output, remark};
use crate::session::context::Context;
use crate::session::four_letter::host;

/// The event that is reported once a restarted server has caught up.
const IN_SYNC_EVENT: &str = "serves, and has what the others have";

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The state of the running command.
struct TlsRollout<'a, 'b> {
    ctx: &'a mut Context<'b>,
    args: &'a Enable,
    members: Vec<Member>,
    /// The membership, or `None` for a standalone server.
    ensemble: Option<Ensemble>,
    survey: Survey,
}

pub fn run(ctx: &mut Context<'_>, args: &Enable) -> Result<()> {
    let targets = members(ctx, args)?;
    let survey = Survey::new(ctx)?;
    let mut rollout =
        TlsRollout { ctx, args, members: targets.list, ensemble: targets.ensemble, survey };
    if rollout.ensemble.is_some() {
        for step in Step::STEPS {
            for index in rollout.order() {
                rollout.advance(index, Some(step))?;
            }
        }
    } else {
        let address = &rollout.members[0].address;
        let question =
            format!("{address} is standalone: its clients wait while it restarts. Continue?");
        if !args.dry_run && !args.yes && !confirmed(&question)? {
            let message = format!(
                "tls enable: {address} is standalone, and its clients wait while it restarts; add \
                 --yes"
            );
            return Err(Failure::new(exit::UNCONFIRMED, message));
        }
        rollout.advance(0, None)?;
    }
    if args.dry_run { Ok(()) } else { rollout.finish() }
}

impl TlsRollout<'_, '_> {
    /// Returns the indexes of the members in restart order.
    ///
    /// A server with a pending restart comes first, because it may be down, in which case no other
    /// server can be stopped. The leader comes last, so that each step causes only one election.
    fn order(&self) -> Vec<usize> {
        let mut order = Vec::new();
        for (index, member) in self.members.iter().enumerate() {
            let is_leader = self.survey.ask(&member.address).status.is_leader();
            order.push((!State::of(&member.conf.text).marked, is_leader, index));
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
    fn tell(&mut self, index: usize, step: Option<Step>, event: &str) -> Result<()> {
        let member = &self.members[index];
        let id = member.id;
        let name = &member.conf.remote.name;
        let step = step.map(|step| step as u8);
        if self.ctx.printer.json() {
            let line = json!({ "row": step, "server": id, "host": name, "event": event });
            return self.ctx.printer.value(&line);
        }
        let line = match step {
            Some(step) if self.ctx.printer.output == Output::Table => {
                format!("step {} of 3, {name}: {event}", step - 1)
            }
            Some(step) => format!("row {step} of 4, server {id} ({name}): {event}"),
            None => format!("{name}: {event}"),
        };
        self.ctx.printer.line(&line)
    }

    /// Advances one server to `step`, unless it has already completed that step.
    fn advance(&mut self, index: usize, step: Option<Step>) -> Result<()> {
        self.ctx.go_on()?;
        let member = &self.members[index];
        let remote = member.conf.remote.clone();
        // Read the file again, because the server rewrites it after a reconfig.
        let mut conf = if self.args.dry_run {
            member.conf.clone()
        } else {
            Conf::read(&remote, &self.args.conf)?
        };
        let next = towards(&conf.text, step, &member.wanted);
        let state = State::of(&next);
        if !state.marked {
            return Ok(());
        }

        let step = step.map(|step| step.max(state.step));
        let mut event = changes(&conf.text, &next).join(" ");
        event.push_str(if event.is_empty() { "restart" } else { ", restart" });
        self.tell(index, step, &event)?;
        if self.args.dry_run {
            self.members[index].conf.text = in_force(&next);
            return Ok(());
        }

        let result = self.change(index, step, &mut conf, &next);
        result.map_err(|failure| match self.ctx.go_on() {
            Err(interrupted) => interrupted,
            Ok(()) => Failure {
                what: format!(
                    "tls enable: {}; the remaining servers are unchanged. Fix this server, then \
                     run the same command again",
                    failure.what
                ),
                ..failure
            },
        })
    }

    fn change(
        &mut self,
        index: usize,
        step: Option<Step>,
        conf: &mut Conf,
        next: &Document,
    ) -> Result<()> {
        self.copy_files(index, conf)?;
        self.wait_until_safe(index, step)?;
        conf.write(next)?;
        conf.remote.run(&self.args.restart, b"")?;
        self.wait_until_back(index, step)?;

        let mut conf = Conf::read(&conf.remote, &self.args.conf)?;
        let text = in_force(&conf.text);
        conf.write(&text)?;
        self.members[index].conf = conf;
        let is_table_step = step.is_some() && self.ctx.printer.output == Output::Table;
        self.tell(index, step, if is_table_step { "back in sync" } else { IN_SYNC_EVENT })
    }

    /// Copies the server's certificate and the CA certificate to its configuration directory, if
    /// the server needs them.
    fn copy_files(&mut self, index: usize, conf: &Conf) -> Result<()> {
        let member = &mut self.members[index];
        let Some(file) = &member.copied else { return Ok(()) };
        let read = |path: &PathBuf| {
            std::fs::read(path).map_err(|error| crate::base::host::of_file(path, &error))
        };
        let data = State::of(&conf.text).data.unwrap_or_default();
        conf.write_ca(&member.wanted.ca, &read(&self.args.dir.join("ca.pem"))?)?;
        conf.write_key(&member.wanted.own, &data, &read(file)?)?;
        member.copied = None;
        Ok(())
    }

    /// Polls until `reason_to_wait` returns `None`, and prints the reason whenever it changes.
    fn wait(
        &mut self,
        index: usize,
        step: Option<Step>,
        timeout_message: &str,
        mut reason_to_wait: impl FnMut(&Self) -> Option<String>,
    ) -> Result<()> {
        let deadline = Instant::now() + Duration::from_secs(self.args.wait.into());
        let mut last_reason = String::new();
        while let Some(reason) = reason_to_wait(self) {
            self.ctx.go_on()?;
            if Instant::now() >= deadline {
                let failure = Failure::new(exit::NO, format!("{timeout_message}: {reason}"));
                return Err(at_host(&self.members[index].conf.remote, &failure));
            }
            if reason != last_reason {
                self.tell(index, step, &format!("waits: {reason}"))?;
                last_reason = reason;
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    fn wait_until_safe(&mut self, index: usize, step: Option<Step>) -> Result<()> {
        if step.is_none() {
            return Ok(());
        }
        let id = self.members[index].id;
        let servers = self.addresses(index);
        let timeout_message =
            "the server was not restarted, because the ensemble would lose its quorum";
        self.wait(index, step, timeout_message, |rollout| match of_id(rollout.ctx, id, &servers) {
            Ok((true, _)) => None,
            Ok((false, reason)) => Some(reason),
            Err(failure) => Some(failure.what),
        })
    }

    /// Waits until the server is serving and has caught up with the others.
    fn wait_until_back(&mut self, index: usize, step: Option<Step>) -> Result<()> {
        let id = self.members[index].id;
        let timeout_message = "the server did not come back after its restart (check its log)";
        self.wait(index, step, timeout_message, |rollout| {
            let Some(ensemble) = &rollout.ensemble else {
                let status = rollout.survey.ask(&rollout.members[index].address).status;
                return status.fault().map(|reason| format!("the server {reason}"));
            };
            let (in_sync, missing) = staying(&rollout.survey, ensemble);
            (!in_sync.contains(&id)).then(|| format!("server {}", missing.join("; server ")))
        })
    }

    /// Checks that clients can connect with TLS, and prints an example command.
    fn finish(&mut self) -> Result<()> {
        let file = |name: &str| self.args.dir.join(name);
        let mut reachable = Vec::new();
        let mut faults = Vec::new();
        for member in &self.members {
            let state = State::of(&Conf::read(&member.conf.remote, &self.args.conf)?.text);
            // A server that uses another CA cannot be checked with this directory's client
            // certificate.
            if state.shown.as_ref() != Some(&member.wanted.own) {
                continue;
            }
            let Some(port) = state.port else { continue };
            let name = &member.conf.remote.name;
            let name = if name.contains(':') { format!("[{name}]") } else { name.clone() };
            let address = format!("{name}:{port}");
            match check::server(file("ca.pem"), file("client.pem"), &address) {
                Ok(None) => reachable.push(address),
                Ok(Some(fault)) | Err(Failure { what: fault, .. }) => {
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
            return Err(Failure::new(exit::NO, message));
        }

        if self.ctx.printer.json() {
            return self.ctx.printer.value(&json!({ "event": "done", "clients": reachable }));
        }
        remark(
            "the plaintext client port is still open; once all clients use TLS, remove clientPort \
             and the ;PORT suffix of each server line from zoo.cfg, and restart one server at a \
             time",
        );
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
