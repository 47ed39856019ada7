//! Runs the steps of a job, shows its progress, and reports how far a failed job got.
//!
//! Every change must be made in [`EnsembleJob::step`], which a dry run skips.

use std::fmt::Display;
use std::time::{Duration, Instant};

use serde_json::json;

use super::args::JobArgs;
use crate::base::failure::{CommandFailure, Result, exit, fail, fail_with};
use crate::base::host::ask_confirmation;
use crate::ensemble::remote_config::RemoteConfig;
use crate::output::printer::print_notice;
use crate::session::context::CommandContext;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A running `zkctl ensemble` command.
pub struct EnsembleJob<'a> {
    pub ctx: &'a mut CommandContext,
    pub args: &'a JobArgs,
    /// The hosts, directories and znodes on which a step has been completed.
    changed: Vec<String>,
    /// The target of the step that has started but not completed.
    unfinished: Option<String>,
    /// The work that the job had to leave undone, which makes it fail when it finishes.
    left: Vec<String>,
    /// The configuration of each member that the job has reached.
    pub reached: Vec<RemoteConfig>,
}

impl<'a> EnsembleJob<'a> {
    pub fn new(ctx: &'a mut CommandContext, args: &'a JobArgs) -> Self {
        EnsembleJob {
            ctx,
            args,
            changed: Vec::new(),
            unfinished: None,
            left: Vec::new(),
            reached: Vec::new(),
        }
    }

    /// Runs a job. If it fails, the error also lists what was changed.
    pub fn run(
        ctx: &'a mut CommandContext,
        args: &'a JobArgs,
        work: impl FnOnce(&mut Self) -> Result<()>,
    ) -> Result<()> {
        let mut job = EnsembleJob::new(ctx, args);
        work(&mut job).map_err(|failure| {
            // Ctrl-C also ends ssh, whose error would be misleading.
            let failure = job.ctx.check_interrupt().err().unwrap_or(failure);
            // A closed pipe ends the command silently.
            if failure.message.is_empty() {
                return failure;
            }
            let period = if failure.message.ends_with('?') { "" } else { "." };
            let message = format!("{failure}{period} {}", job.describe_changes());
            CommandFailure { message, ..failure }
        })
    }

    fn describe_changes(&self) -> String {
        let changed = self.changed.join(", ");
        let progress = match &self.unfinished {
            None if changed.is_empty() => return "Nothing was changed".to_owned(),
            None => format!("The job changed {changed}"),
            Some(target) if changed.is_empty() => {
                format!("The job stopped at {target}, and changed nothing else")
            }
            Some(target) => format!("The job changed {changed}, and stopped at {target}"),
        };
        format!("{progress}; it is safe to run again")
    }

    /// Announces a change to `target`, and makes it unless this is a dry run.
    pub fn step(
        &mut self,
        target: impl Display,
        description: &str,
        change: impl FnOnce(&mut Self) -> Result<()>,
    ) -> Result<()> {
        let target = target.to_string();
        self.ctx.check_interrupt()?;
        self.report(&target, description)?;
        if self.args.dry_run {
            return Ok(());
        }
        self.unfinished = Some(target.clone());
        change(self)?;
        self.unfinished = None;
        if !self.changed.contains(&target) {
            self.changed.push(target);
        }
        Ok(())
    }

    /// Like [`Self::step`], but lets the job continue if the change fails. `consequence` describes
    /// the effect of that failure.
    pub fn step_or_leave(
        &mut self,
        target: &str,
        description: &str,
        consequence: &str,
        change: impl FnOnce(&mut Self) -> Result<()>,
    ) -> Result<()> {
        match self.step(target, description, change) {
            // Without an unfinished step, the job was interrupted or cannot print.
            Err(failure) if self.unfinished.take().is_some() => {
                print_notice(&format!("warning: {failure}"));
                self.leave(format!("{target} {consequence}"));
                Ok(())
            }
            result => result,
        }
    }

    /// Records work that remains to be done.
    pub fn leave(&mut self, work: String) {
        self.left.push(work);
    }

    /// Prints a line of progress.
    pub fn report(&mut self, target: &str, event: &str) -> Result<()> {
        if self.ctx.printer.is_json() {
            return self.ctx.printer.value(&json!({ "target": target, "event": event }));
        }
        self.ctx.printer.line(&format!("{target}: {event}"))
    }

    /// Fails if any work is left.
    pub fn check_complete(&self) -> Result<()> {
        if self.left.is_empty() {
            return Ok(());
        }
        fail(format!("the job is incomplete: {}", self.left.join("; ")))
    }

    /// Prints the result of the job. Fails if any work is left.
    pub fn finish(&mut self, summary: &str) -> Result<()> {
        self.check_complete()?;
        let dry_run = self.args.dry_run;
        let summary = if dry_run { "This was a dry run, so nothing was changed." } else { summary };
        if self.ctx.printer.is_json() {
            let event = json!({ "event": "done", "dry_run": dry_run, "summary": summary });
            return self.ctx.printer.value(&event);
        }
        self.ctx.printer.line(summary)
    }

    /// Fails unless the operator accepts a consequence of the job.
    pub fn confirm(&self, consequence: &str) -> Result<()> {
        if self.args.yes || self.args.dry_run {
            print_notice(&format!("warning: {consequence}"));
            return Ok(());
        }
        if ask_confirmation(&format!("Warning: {consequence}. Continue?"))? {
            return Ok(());
        }
        fail_with(exit::UNCONFIRMED, format!("{consequence}; add --yes to confirm"))
    }

    /// Repeats `attempt` until it succeeds. Returns its last error once `--wait` has passed.
    pub fn retry<T>(
        &mut self,
        target: &str,
        mut attempt: impl FnMut(&Self) -> Result<T>,
    ) -> Result<T> {
        let deadline = Instant::now() + Duration::from_secs(self.args.wait.into());
        let mut reported = String::new();
        loop {
            let failure = match attempt(self) {
                Ok(value) => return Ok(value),
                Err(failure) => failure,
            };
            self.ctx.check_interrupt()?;
            if Instant::now() >= deadline {
                return Err(failure);
            }
            if failure.message != reported {
                self.report(target, &format!("waiting ({failure})"))?;
                reported = failure.message;
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}
