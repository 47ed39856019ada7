//! Replaces one server with the other, in the order that [`super::guard`] describes.
//!
//! Every kind of migration and rollback runs these steps, so that at most one server can start at
//! any moment, and only with the newest data.

use std::process::Command;
use std::time::Duration;

use zk_status::ServerMode;
use zk_wire::Zxid;

use super::access_check::AccessBaseline;
use super::guard::{self, DataGuard, GuardState};
use super::installation::{ServerInstallation, ServingStatus};
use super::newest_data::{MigrationDataDirs, ServerProgram};
use super::service::ServerService;
use super::steps::print_progress;
use super::undo::UndoStack;
use crate::base::failure::{CommandFailure, Result, exit, fail, fail_with, refuse};
use crate::base::host::{self, wait_for};
use crate::session::context::CommandContext;
use crate::session::four_letter::connect;

/// How long to wait by default for the old server to stop, and for the new one to start serving.
const STEP_TIMEOUT: Duration = Duration::from_secs(120);

/// The state in which a switch has left the new server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SwitchOutcome {
    Serving,
    /// The server is one of the first members of a stopped ensemble.
    AwaitsQuorum,
}

/// A switch from the server `old` to the server `new` on this host.
pub struct ServerSwitch<'a> {
    pub old: ServerService,
    pub new: ServerService,
    pub data_dirs: MigrationDataDirs,
    /// The installation whose client address both servers use.
    pub server: &'a ServerInstallation,
    pub step_timeout: Duration,
    /// Whether the operator has allowed for a stopped ensemble, with `--force`.
    pub is_forced: bool,
}

impl<'a> ServerSwitch<'a> {
    pub fn new(
        mut old: ServerService,
        mut new: ServerService,
        data_dirs: MigrationDataDirs,
        server: &'a ServerInstallation,
    ) -> ServerSwitch<'a> {
        // If one unit runs both programs in turn, only the operator's commands may change it.
        if old.unit == new.unit {
            (old.unit, new.unit) = (None, None);
        }
        ServerSwitch { old, new, data_dirs, server, step_timeout: STEP_TIMEOUT, is_forced: false }
    }

    fn guard(&self, service: &ServerService) -> DataGuard {
        DataGuard::of(&self.data_dirs, service.program)
    }

    /// Returns whether the new server already has the newest data, so that [`Self::resume`] is all
    /// that remains to do.
    pub fn is_decided(&self) -> Result<bool> {
        Ok(guard::current_program(&self.data_dirs)? == Some(self.new.program))
    }

    /// Returns whether an earlier run of this switch has already stopped the old server.
    pub fn is_interrupted(&self) -> bool {
        self.guard(&self.old).state() == GuardState::Paused
    }

    /// Returns whether neither server has a guard, so that only their files show who wrote last.
    pub fn is_unguarded(&self) -> Result<bool> {
        Ok(guard::current_program(&self.data_dirs)?.is_none())
    }

    /// Checks that the new server's own files are not newer than the old server's.
    pub fn check_is_behind(&self, ctx: &CommandContext) -> Result<()> {
        if !self.is_unguarded()? {
            return Ok(());
        }
        let serving = self.server.srvr(ctx).map(|status| status.program);
        self.data_dirs.check_is_behind(self.new.program, serving)
    }

    /// Checks that the old server can be replaced, and prints the units that this affects.
    pub fn check_units(&self) -> Result<()> {
        if self.is_port_open() {
            self.old.check_is_known("--stop")?;
        }
        self.new.check_is_known("--start")?;
        self.old.check_no_conflict(&self.new)?;
        if let Some(unit) = &self.old.unit {
            let name = self.old.program.name();
            eprintln!("zkctl: {name} runs as {unit}, which will not start again");
        }
        for remark in self.old.check_dependents()? {
            eprintln!("zkctl: {remark}");
        }
        Ok(())
    }

    /// Runs the switch, and reverts it if it fails before the new server has written anything.
    ///
    /// `configure` runs while the old server still serves, and `transfer` after it has stopped.
    /// `transfer` returns the newest zxid of the data that it has prepared.
    pub fn run(
        &self,
        ctx: &CommandContext,
        configure: impl FnOnce(&mut UndoStack) -> Result<()>,
        transfer: impl FnOnce(&mut UndoStack) -> Result<Option<Zxid>>,
        baseline: impl FnOnce() -> AccessBaseline,
    ) -> Result<SwitchOutcome> {
        let before = self.server.srvr(ctx);
        let mut undo = UndoStack::default();
        let prepared = self
            .hold_new(&mut undo)
            .and_then(|()| configure(&mut undo))
            .and_then(|()| self.stop_old(ctx, &mut undo))
            .and_then(|()| transfer(&mut undo))
            .and_then(|zxid| self.hand_over(&mut undo).map(|()| zxid));
        let zxid = match prepared {
            Ok(zxid) => zxid,
            Err(failure) => return Err(undo.revert_after(failure, self.old.program)),
        };
        match self.start_new(ctx, Some(&baseline()), before.is_some()) {
            Ok(after) => {
                self.guard(&self.old).set(GuardState::Outdated)?;
                let Some(after) = after else { return Ok(SwitchOutcome::AwaitsQuorum) };
                check_no_data_lost(before.as_ref(), zxid, &after)?;
                Ok(SwitchOutcome::Serving)
            }
            Err(failure) => Err(self.after_failed_start(ctx, failure, undo)),
        }
    }

    /// Finishes a switch that was interrupted after the new server got the newest data. If a switch
    /// in the other direction was interrupted before that point, this reverts it.
    ///
    /// `baseline` is used only if the new server has not passed its first check yet.
    pub fn resume(
        &self,
        ctx: &CommandContext,
        baseline: impl FnOnce() -> Result<AccessBaseline>,
    ) -> Result<SwitchOutcome> {
        let old_guard = self.guard(&self.old);
        let baseline = (old_guard.state() == GuardState::Paused).then(baseline).transpose()?;
        if old_guard.state() == GuardState::Open {
            // The old server has not run yet, but it may be starting at this moment.
            old_guard.set(GuardState::Outdated)?;
            self.old.stop_unit()?;
            self.wait_closed()?;
            if self.data_dirs.has_files(self.old.program) {
                old_guard.set(GuardState::Open)?;
                let name = self.old.program.name();
                return refuse(format!("migrate: {name} has just started; repeat this command"));
            }
        }
        self.hand_over(&mut UndoStack::default())?;
        let mut status = self.server.srvr(ctx).filter(|status| status.program == self.new.program);
        if status.is_some() {
            print_progress(ctx, &format!("{} is already serving", self.new.program.name()));
            self.check_access(baseline.as_ref())?;
        } else {
            self.new.check_is_known("--start")?;
            status = self.start_new(ctx, baseline.as_ref(), false)?;
        }
        old_guard.set(GuardState::Outdated)?;
        Ok(if status.is_some() { SwitchOutcome::Serving } else { SwitchOutcome::AwaitsQuorum })
    }

    /// Guards the old server on a host where the new one has taken over without a guard.
    pub fn add_guard(&self) -> Result<()> {
        self.guard(&self.old).set(GuardState::Outdated)?;
        self.hand_over(&mut UndoStack::default())?;
        self.old.stop_unit()
    }

    /// Keeps the new server from starting until its data is complete.
    fn hold_new(&self, undo: &mut UndoStack) -> Result<()> {
        self.set_guard(&self.new, GuardState::Outdated, undo)?;
        // A package may have started the new server without any data.
        self.new.stop_unit()
    }

    fn stop_old(&self, ctx: &CommandContext, undo: &mut UndoStack) -> Result<()> {
        let name = self.old.program.name();
        print_progress(ctx, &format!("stopping {name} at {}", self.server.address));
        let old = self.old.clone();
        let guard = self.guard(&self.old);
        let should_run = self.is_port_open() || self.is_interrupted();
        undo.push(move || {
            guard.set(GuardState::Open)?;
            old.stop_skipping()?;
            if should_run { old.start_unit() } else { Ok(()) }
        });
        self.old.stop()?;
        undo.stays_stopped = self.old.unit.is_none() || !should_run;
        self.wait_closed()?;

        let guard = self.guard(&self.old);
        guard.set(GuardState::Paused)?;
        self.old.skip_while_guarded(&guard.path())?;
        // Both servers bind their port before they read their files. If something has started the
        // old server again before it was guarded, its port is therefore open now.
        self.wait_closed()
    }

    /// Makes the new server the one that may start, now and at boot.
    fn hand_over(&self, undo: &mut UndoStack) -> Result<()> {
        self.new.set_enabled(true, undo)?;
        self.new.precede_dependents_of(&self.old)?;
        self.set_guard(&self.new, GuardState::Open, undo)?;
        self.old.skip_while_guarded(&self.guard(&self.old).path())?;
        self.old.disable_companions(undo)?;
        self.old.set_enabled(false, undo)?;

        self.new.stop_skipping()?;
        let (new, guard) = (self.new.clone(), self.guard(&self.new).path());
        undo.push(move || new.skip_while_guarded(&guard));
        Ok(())
    }

    fn set_guard(
        &self,
        service: &ServerService,
        state: GuardState,
        undo: &mut UndoStack,
    ) -> Result<()> {
        let guard = self.guard(service);
        let previous = guard.state();
        guard.set(state)?;
        undo.push(move || guard.set(previous));
        Ok(())
    }

    /// Starts the new server, waits until it is serving, and checks its access rules.
    ///
    /// The first members of a stopped ensemble cannot serve. In a forced switch, a member that was
    /// not serving and still has no quorum at the timeout therefore passes, without a status.
    fn start_new(
        &self,
        ctx: &CommandContext,
        baseline: Option<&AccessBaseline>,
        was_serving: bool,
    ) -> Result<Option<ServingStatus>> {
        let (address, target) = (&self.server.address, self.new.program);
        print_progress(ctx, &format!("starting {}", target.name()));
        let started_at = jiff::Timestamp::now();
        let with_log = |mut failure: CommandFailure| {
            if let Some(error) = self.last_logged_error(started_at) {
                failure.message += &format!("; the server's log ends with: {error}");
            }
            failure
        };
        self.new.start().map_err(with_log)?;

        let mut status = None;
        wait_for(self.step_timeout, || {
            status = self.server.srvr(ctx);
            status.is_some()
        });
        let Some(status) = status else {
            let may_be_first = !was_serving && self.server.awaits_quorum(ctx);
            if may_be_first && self.is_forced {
                self.check_access(baseline)?;
                let text = format!(
                    "{address} is running, but has no quorum; if the other members are stopped, \
                     switch the next one"
                );
                print_progress(ctx, &text);
                return Ok(None);
            }
            let seconds = self.step_timeout.as_secs();
            let hint =
                if may_be_first { "; if the other members are stopped, add --force" } else { "" };
            let message = format!("{address} did not start serving within {seconds} s{hint}");
            return Err(with_log(CommandFailure::new(exit::TIMEOUT, message)));
        };
        if status.program != target {
            return fail(format!(
                "{} is serving at {address}, not {}; check --stop and --start",
                status.program.name(),
                target.name()
            ));
        }
        self.check_access(baseline)?;
        let znodes = status.znodes.map(|count| format!(", {count} znodes")).unwrap_or_default();
        print_progress(ctx, &format!("{address} is serving ({}{znodes})", status.mode));
        Ok(Some(status))
    }

    /// Checks the new server's access rules. A server that fails must not return at the next boot.
    fn check_access(&self, baseline: Option<&AccessBaseline>) -> Result<()> {
        let checked = baseline.map_or(Ok(()), |baseline| baseline.check(self.new.program));
        checked.or_else(|failure| {
            let disabled = self.new.set_enabled(false, &mut UndoStack::default());
            disabled.map_err(|other| other.with_context(&failure))?;
            Err(failure)
        })
    }

    /// Reverts the switch, but only if the new server has written nothing and is no longer running.
    fn after_failed_start(
        &self,
        ctx: &CommandContext,
        failure: CommandFailure,
        undo: UndoStack,
    ) -> CommandFailure {
        if self.new.command.is_none()
            && let Err(cleanup_failure) = self.new.stop_unit()
        {
            print_progress(ctx, &cleanup_failure.message);
        }
        let may_be_running = match self.server.srvr(ctx) {
            Some(status) => status.program == self.new.program,
            None => self.is_port_open(),
        };
        match self.data_dirs.warning(self.new.program, may_be_running) {
            Some(warning) => {
                CommandFailure::new(failure.exit_code, format!("migrate: {failure}; {warning}"))
            }
            None => {
                // A unit that the operator's command has started may still be retrying.
                let _ = self.new.stop_unit();
                undo.revert_after(failure, self.old.program)
            }
        }
    }

    fn is_port_open(&self) -> bool {
        connect(&self.server.address, Duration::from_secs(1)).is_ok()
    }

    fn wait_closed(&self) -> Result<()> {
        if wait_for(self.step_timeout, || !self.is_port_open()) {
            return Ok(());
        }
        fail_with(exit::TIMEOUT, format!("{} did not stop", self.server.address))
    }

    /// Returns the last error that the new server's unit has logged since a given time.
    fn last_logged_error(&self, since: jiff::Timestamp) -> Option<String> {
        let unit = format!("_SYSTEMD_UNIT={}", self.new.unit.as_ref()?);
        let since = format!("--since=@{}", since.as_second());
        // ZooKeeper's lines have no priority in the journal.
        let filter = match self.new.program {
            ServerProgram::ZkAgent => "--priority=3",
            ServerProgram::ZooKeeper => "--grep=ERROR|Exception",
        };
        let args = [&unit, &since, filter, "-q", "-n1", "-ocat"];
        let output = host::run(Command::new("journalctl").args(args)).ok()?;
        Some(output.stdout.trim().to_owned()).filter(|line| !line.is_empty())
    }
}

/// Checks that a standalone server has all the transactions of its predecessor.
///
/// Znode counts cannot be compared, because clients keep writing before and after the switch. An
/// ensemble member needs no check, because it fetches missing transactions from the leader.
fn check_no_data_lost(
    before: Option<&ServingStatus>,
    copied: Option<Zxid>,
    after: &ServingStatus,
) -> Result<()> {
    let served =
        before.filter(|status| status.program != after.program).and_then(|status| status.zxid);
    let Some((old_zxid, new_zxid)) = served.max(copied).zip(after.zxid) else { return Ok(()) };
    if new_zxid >= old_zxid || after.mode != ServerMode::Standalone {
        return Ok(());
    }
    let new = after.program.name();
    let old = after.program.other().name();
    fail(format!(
        "migrate: {old} has the newest data, up to zxid {old_zxid}, but {new} has transactions \
         only up to {new_zxid}; stop {new} now, and check which dataDir it was started with"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_missing_txns_fail_a_migration() {
        let after = ServingStatus {
            connections: None,
            mode: ServerMode::Standalone,
            znodes: None,
            zxid: Some(Zxid(7)),
            program: ServerProgram::ZkAgent,
            release: String::new(),
        };
        for old_zxid in [None, Some(Zxid(6)), Some(Zxid(7))] {
            assert!(check_no_data_lost(None, old_zxid, &after).is_ok(), "{old_zxid:?}");
        }
        let failure = check_no_data_lost(None, Some(Zxid(8)), &after).unwrap_err();
        let expected = "ZooKeeper has the newest data, up to zxid 0x8";
        assert!(failure.message.contains(expected), "{failure}");
    }
}
