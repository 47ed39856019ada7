//! tls enable: switches a running ensemble from plain text to TLS without downtime.
//!
//! All servers get one step of settings before any gets the next, so that they can always talk to
//! each other. One server is restarted at a time, and only while the others keep the quorum. The
//! only state is each server's `zoo.cfg`, so the command can be interrupted and run again.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use serde_json::json;
use zk_wire::ensemble::Ensemble;
use zk_wire::properties::Document;

use super::args::Enable;
use super::check;
use super::files::Conf;
use super::members::{Member, at_host, members};
use super::steps::{State, Step, changes, in_force, towards};
use crate::base::failure::{Failure, Result, exit};
use crate::base::host::confirmed;
use crate::commands::safe_to_stop::{of_id, staying};
use crate::ensemble::survey::Survey;
use crate::output::printer::{Output, remark};
use crate::session::context::Context;
use crate::session::four_letter::host;

/// The event of a server that has been restarted.
const BACK: &str = "serves, and has what the others have";

/// Pause between two polls.
const PAUSE: Duration = Duration::from_millis(200);

/// The state of the running command.
struct Enabling<'a, 'b> {
    ctx: &'a mut Context<'b>,
    args: &'a Enable,
    members: Vec<Member>,
    /// `None` for a standalone server.
    ensemble: Option<Ensemble>,
    survey: Survey,
}

pub fn run(ctx: &mut Context<'_>, args: &Enable) -> Result<()> {
    let found = members(ctx, args)?;
    let survey = Survey::new(ctx)?;
    let mut call = Enabling { ctx, args, members: found.list, ensemble: found.ensemble, survey };
    if call.ensemble.is_some() {
        for step in Step::STEPS {
            for at in call.order() {
                call.advance(at, Some(step))?;
            }
        }
    } else {
        let address = &call.members[0].address;
        let question =
            format!("{address} is standalone: its clients wait while it restarts. Continue?");
        if !args.dry_run && !args.yes && !confirmed(&question)? {
            let what = format!(
                "tls enable: {address} is standalone, and its clients wait while it restarts; add --yes"
            );
            return Err(Failure::new(exit::UNCONFIRMED, what));
        }
        call.advance(0, None)?;
    }
    if args.dry_run { Ok(()) } else { call.finish() }
}

impl Enabling<'_, '_> {
    /// The order of restarts. A server whose file is changed but not yet in effect comes first: it
    /// may be down, and then no other can be spared. The leader comes last, so that each step costs
    /// one election.
    fn order(&self) -> Vec<usize> {
        let mut order = Vec::new();
        for (at, member) in self.members.iter().enumerate() {
            let leads = self.survey.ask(&member.address).status.is_leader();
            order.push((!State::of(&member.conf.text).marked, leads, at));
        }
        order.sort_unstable();
        order.into_iter().map(|(.., at)| at).collect()
    }

    /// The addresses of all servers by id, except that `first` comes first.
    fn addresses(&self, first: usize) -> Vec<String> {
        let others = (0..self.members.len()).filter(|at| *at != first);
        [first].into_iter().chain(others).map(|at| self.members[at].address.clone()).collect()
    }

    /// Prints what happens to a server.
    fn tell(&mut self, at: usize, step: Option<Step>, event: &str) -> Result<()> {
        let member = &self.members[at];
        let (id, name) = (member.id, &member.conf.remote.name);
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

    /// Brings one server to a step, unless it has it already.
    fn advance(&mut self, at: usize, step: Option<Step>) -> Result<()> {
        self.ctx.go_on()?;
        let member = &self.members[at];
        let remote = member.conf.remote.clone();
        // Read it again: after a reconfig the server rewrites the file.
        let mut conf = match self.args.dry_run {
            true => member.conf.clone(),
            false => Conf::read(&remote, &self.args.conf)?,
        };
        let next = towards(&conf.text, step, &member.wanted);
        let state = State::of(&next);
        if !state.marked {
            return Ok(());
        }
        let step = step.map(|step| step.max(state.step));
        let mut event = changes(&conf.text, &next).join(" ");
        event.push_str(if event.is_empty() { "restart" } else { ", restart" });
        self.tell(at, step, &event)?;
        if self.args.dry_run {
            self.members[at].conf.text = in_force(&next);
            return Ok(());
        }
        let done = self.change(at, step, &mut conf, &next);
        done.map_err(|failure| match self.ctx.go_on() {
            Err(interrupted) => interrupted,
            Ok(()) => Failure {
                what: format!(
                    "tls enable: {}; the remaining servers are unchanged: repair this one, then run the same command again",
                    failure.what
                ),
                ..failure
            },
        })
    }

    fn change(
        &mut self,
        at: usize,
        step: Option<Step>,
        conf: &mut Conf,
        next: &Document,
    ) -> Result<()> {
        self.copy_files(at, conf)?;
        self.wait_until_safe(at, step)?;
        conf.write(next)?;
        conf.remote.run(&self.args.restart, b"")?;
        self.wait_until_back(at, step)?;
        let mut conf = Conf::read(&conf.remote, &self.args.conf)?;
        let text = in_force(&conf.text);
        conf.write(&text)?;
        self.members[at].conf = conf;
        let is_table_step = step.is_some() && self.ctx.printer.output == Output::Table;
        self.tell(at, step, if is_table_step { "back in sync" } else { BACK })
    }

    /// Copies certificate and CA beside the settings, if these name none yet.
    fn copy_files(&mut self, at: usize, conf: &Conf) -> Result<()> {
        let member = &mut self.members[at];
        let Some(file) = &member.copied else { return Ok(()) };
        let read =
            |path: &PathBuf| std::fs::read(path).map_err(|e| crate::base::host::of_file(path, &e));
        let data = State::of(&conf.text).data.unwrap_or_default();
        conf.write_ca(&member.wanted.ca, &read(&self.args.dir.join("ca.pem"))?)?;
        conf.write_key(&member.wanted.own, &data, &read(file)?)?;
        member.copied = None;
        Ok(())
    }

    /// Polls until `ask` returns `None`, and prints each new reason to wait. `late` is the error
    /// text for a timeout.
    fn wait(
        &mut self,
        at: usize,
        step: Option<Step>,
        late: &str,
        mut ask: impl FnMut(&Self) -> Option<String>,
    ) -> Result<()> {
        let until = Instant::now() + Duration::from_secs(self.args.wait.into());
        let mut told = String::new();
        while let Some(why) = ask(self) {
            self.ctx.go_on()?;
            if Instant::now() >= until {
                let failure = Failure::new(exit::NO, format!("{late}: {why}"));
                return Err(at_host(&self.members[at].conf.remote, &failure));
            }
            if why != told {
                self.tell(at, step, &format!("waits: {why}"))?;
                told = why;
            }
            std::thread::sleep(PAUSE);
        }
        Ok(())
    }

    fn wait_until_safe(&mut self, at: usize, step: Option<Step>) -> Result<()> {
        if step.is_none() {
            return Ok(());
        }
        let id = self.members[at].id;
        let servers = self.addresses(at);
        let late = "it was not restarted, because the ensemble cannot do without it";
        self.wait(at, step, late, |call| match of_id(call.ctx, id, &servers) {
            Ok((true, _)) => None,
            Ok((false, why)) => Some(why),
            Err(failure) => Some(failure.what),
        })
    }

    /// Waits until the server serves and has caught up with the others.
    fn wait_until_back(&mut self, at: usize, step: Option<Step>) -> Result<()> {
        let id = self.members[at].id;
        let late = "it was restarted and does not come back; its log has the reason";
        self.wait(at, step, late, |call| {
            let Some(ensemble) = &call.ensemble else {
                let status = call.survey.ask(&call.members[at].address).status;
                return status.fault().map(|why| format!("the server {why}"));
            };
            let (stay, missing) = staying(&call.survey, ensemble);
            (!stay.contains(&id)).then(|| format!("server {}", missing.join("; server ")))
        })
    }

    /// Checks that clients can connect with TLS, and prints the command for it.
    fn finish(&mut self) -> Result<()> {
        let file = |name: &str| self.args.dir.join(name);
        let (mut open, mut faults) = (Vec::new(), Vec::new());
        for member in &self.members {
            let state = State::of(&Conf::read(&member.conf.remote, &self.args.conf)?.text);
            // With certificates of another CA clients have files of their own.
            let Some(port) =
                state.port.filter(|_| state.shown.as_ref() == Some(&member.wanted.own))
            else {
                continue;
            };
            let name = &member.conf.remote.name;
            let name = if name.contains(':') { format!("[{name}]") } else { name.clone() };
            let address = format!("{name}:{port}");
            match check::server(file("ca.pem"), file("client.pem"), &address) {
                Ok(None) => open.push(address),
                Ok(Some(fault)) | Err(Failure { what: fault, .. }) => {
                    faults.push(format!("{} by TLS at port {port}: {fault}", host(&address)));
                }
            }
        }
        if !faults.is_empty() {
            let what = format!(
                "tls enable: all servers have their settings, and clients do not reach {}; is the port open \
                 in the firewall?",
                faults.join("; ")
            );
            return Err(Failure::new(exit::NO, what));
        }
        if self.ctx.printer.json() {
            return self.ctx.printer.value(&json!({ "event": "done", "clients": open }));
        }
        remark(
            "the plain port for clients is still open; when they use TLS, remove clientPort and the ;PORT of \
             each server's line from zoo.cfg, and restart one server at a time",
        );
        let dir = self.args.dir.display();
        self.ctx.printer.line(&match open.is_empty() {
            true => "TLS is on.".to_owned(),
            false => format!(
                "TLS is on. Clients: zkctl -s {} --ca {dir}/ca.pem --cert {dir}/client.pem ls /",
                open.join(",")
            ),
        })
    }
}
