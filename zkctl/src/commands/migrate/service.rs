//! Starts and stops one of the two servers, and keeps the services that depend on it running.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use super::newest_data::ServerProgram;
use super::running_units::{self, DependentUnit, LoadedUnit, drop_in_path, set_drop_in, systemctl};
use super::systemd_units::SystemdUnit;
use super::undo::UndoStack;
use crate::base::failure::{Result, fail, refuse};
use crate::base::host::{self, run_checked};

pub const AGENT_UNIT: &str = "zk-agent.service";
pub const BACKUP_TIMER: &str = "zk-agent-backup.timer";
const AGENT_SOCKET: &str = "zk-agent.socket";
const QUORUM_TARGET: &str = "zk-agent-quorum.target";
/// The units that would take the client port, or back up outdated data, after a rollback.
const AGENT_COMPANIONS: [&str; 3] = [AGENT_SOCKET, BACKUP_TIMER, "zk-agent-verify.timer"];
/// The name of ZooKeeper's unit in most packages.
const USUAL_ZOOKEEPER_UNIT: &str = "zookeeper.service";

/// The drop-in that makes systemd skip ZooKeeper's unit, so that units which require it can start.
const SKIP_DROP_IN: &str = "zkctl-replaced.conf";
/// The drop-in that orders zk-agent before the units that depended on ZooKeeper.
const ORDER_DROP_IN: &str = "zkctl-dependents.conf";

/// The way in which one server is started and stopped.
#[derive(Clone)]
pub struct ServerService {
    pub program: ServerProgram,
    /// The server's systemd unit, if it has one.
    pub unit: Option<String>,
    /// The operator's command for the one thing that the switch does: starting the new server, or
    /// stopping the old one.
    pub command: Option<String>,
    /// The shell that runs `command`.
    pub shell: &'static str,
}

impl ServerService {
    /// Describes zk-agent, which is the packaged service unless there is a `command`.
    pub fn agent(command: Option<&str>, pid: Option<u32>) -> ServerService {
        let unit = match command {
            None => Some(AGENT_UNIT.to_owned()),
            Some(command) => pid
                .and_then(LoadedUnit::of_process)
                .or_else(|| named_in(command))
                .map(|unit| unit.name),
        };
        ServerService::new(ServerProgram::ZkAgent, unit, command)
    }

    /// Describes ZooKeeper, whose configuration is `conf`. The unit of a running server is taken
    /// from its process, and `recorded` is the unit that an earlier switch has found.
    pub fn zookeeper(
        command: Option<&str>,
        pid: Option<u32>,
        conf: &Path,
        recorded: Option<String>,
    ) -> ServerService {
        let of_stopped_server = || {
            let usual = command.is_none().then(|| USUAL_ZOOKEEPER_UNIT.to_owned());
            let starting = || SystemdUnit::find(conf, "").map(|unit| unit.name);
            // A unit that is running something else is not this server's.
            LoadedUnit::query(&recorded.or_else(starting).or(usual)?)
                .filter(|unit| !unit.has_main_process())
        };
        let unit = match pid {
            Some(pid) => LoadedUnit::of_process(pid)
                .or_else(|| named_in(command?))
                .filter(|unit| !unit.runs_other_java(pid)),
            None => command.and_then(named_in).or_else(of_stopped_server),
        };
        ServerService::new(ServerProgram::ZooKeeper, unit.map(|unit| unit.name), command)
    }

    fn new(program: ServerProgram, unit: Option<String>, command: Option<&str>) -> ServerService {
        ServerService { program, unit, command: command.map(str::to_owned), shell: "/bin/sh" }
    }

    /// Fails if there is neither a unit nor a command. `option` is `--start` or `--stop`.
    pub fn check_is_known(&self, option: &str) -> Result<()> {
        if self.unit.is_some() || self.command.is_some() {
            return Ok(());
        }
        refuse(format!(
            "no systemd unit was found that runs only {}; specify a command with {option}, as in {option} \
             'systemctl {} NAME'",
            self.program.name(),
            option.trim_start_matches('-')
        ))
    }

    /// Returns other software's units that depend on this server.
    pub fn dependents(&self) -> Vec<DependentUnit> {
        let quorum = (self.unit.as_deref() == Some(AGENT_UNIT)).then_some(QUORUM_TARGET);
        let units = self.unit.as_deref().into_iter().chain(quorum).filter_map(LoadedUnit::query);
        let mut dependents: Vec<_> = units.flat_map(|unit| unit.dependents()).collect();
        dependents.retain(|dependent| !dependent.name.starts_with("zk-agent"));
        dependents
    }

    /// Fails if an attempt to start one of the two servers would stop the other.
    pub fn check_no_conflict(&self, other: &ServerService) -> Result<()> {
        let [Some(one), Some(other)] =
            [self, other].map(|service| LoadedUnit::query(service.unit.as_ref()?))
        else {
            return Ok(());
        };
        for (unit, named) in [(&one, &other), (&other, &one)] {
            if unit.conflicts_with(named) {
                return refuse(format!(
                    "an attempt to start the replaced server would stop the current one; remove \
                     Conflicts={} from {} or its drop-in, and run systemctl daemon-reload",
                    named.name,
                    unit.file()
                ));
            }
        }
        Ok(())
    }

    /// Describes what replacing this server means for each dependent unit. Fails if one of them
    /// could not run afterward.
    pub fn check_dependents(&self) -> Result<Vec<String>> {
        describe_dependents(self.program, &self.dependents(), |name| {
            LoadedUnit::query(name).map(|unit| unit.file().to_owned())
        })
    }

    /// Stops the old server. Units that require it keep running, or are started again.
    pub fn stop(&self) -> Result<()> {
        let running = active_dependents(self.dependents());
        if self.unit.as_deref() == Some(AGENT_UNIT) && LoadedUnit::query(AGENT_SOCKET).is_some() {
            systemctl(&["stop", AGENT_SOCKET])?;
        }
        match &self.command {
            Some(command) if !self.is_plain_stop(command) => self.run(command, "stop")?,
            _ => self.stop_unit()?,
        }
        if running.is_empty() {
            return Ok(());
        }
        // An operator's command may have stopped these units too.
        let mut start = Command::new("systemctl");
        start.args(["start", "--no-block", "--job-mode=ignore-requirements", "--"]);
        run_checked(start.args(running)).map(drop)
    }

    /// Returns whether `command` only stops this server's unit.
    fn is_plain_stop(&self, command: &str) -> bool {
        matches!(Vec::from_iter(command.split_whitespace())[..], ["systemctl", "stop", _])
            && named_in(command).is_some_and(|unit| self.unit == Some(unit.name))
    }

    /// Stops the unit, if there is one, without stopping the units that require ZooKeeper.
    pub fn stop_unit(&self) -> Result<()> {
        match (self.unit.as_deref(), self.program) {
            (None, _) => Ok(()),
            (Some(unit), ServerProgram::ZooKeeper) => {
                systemctl(&["stop", "--job-mode=ignore-requirements", unit])
            }
            (Some(unit), ServerProgram::ZkAgent) => systemctl(&["stop", unit]),
        }
    }

    /// Starts the new server.
    pub fn start(&self) -> Result<()> {
        match &self.command {
            Some(command) => self.run(command, "start"),
            None => self.start_unit(),
        }
    }

    /// Starts the unit, if there is one.
    pub fn start_unit(&self) -> Result<()> {
        self.unit.as_deref().map_or(Ok(()), |unit| systemctl(&["start", unit]))
    }

    /// Sets whether the server starts at boot. A unit stays enabled if disabling it would remove a
    /// name that other units use, because its guard keeps it from starting anyway.
    pub fn set_enabled(&self, is_enabled: bool, undo: &mut UndoStack) -> Result<()> {
        let Some(unit) = self.unit.clone() else { return Ok(()) };
        let must_stay = LoadedUnit::query(&unit).is_some_and(|unit| unit.is_named_by_link());
        let was_enabled = running_units::is_enabled(&unit);
        let set = move |is_enabled| match (is_enabled, must_stay) {
            (true, _) => systemctl(&["enable", "--quiet", &unit]),
            (false, false) => systemctl(&["disable", "--quiet", &unit]),
            (false, true) => Ok(()),
        };
        set(is_enabled)?;
        undo.push(move || set(was_enabled));
        Ok(())
    }

    /// Stops and disables the packaged service's socket and timers.
    pub fn disable_companions(&self, undo: &mut UndoStack) -> Result<()> {
        if self.unit.as_deref() != Some(AGENT_UNIT) {
            return Ok(());
        }
        for unit in AGENT_COMPANIONS {
            let was_enabled = running_units::is_enabled(unit);
            if was_enabled || LoadedUnit::query(unit).is_some_and(|unit| unit.is_active()) {
                systemctl(&["disable", "--now", "--quiet", unit])?;
            }
            if was_enabled {
                // The socket cannot start beside the running service, but does so at the next boot.
                let when = if unit.ends_with(".timer") { "--now" } else { "--no-reload" };
                undo.push(move || systemctl(&["enable", when, "--quiet", unit]));
            }
        }
        Ok(())
    }

    /// Makes systemd skip ZooKeeper's unit while `guard` exists, or there is no snapshot. A
    /// skipped unit does not fail the units that require it, and is not restarted.
    pub fn skip_while_guarded(&self, guard: &Path) -> Result<()> {
        let (ServerProgram::ZooKeeper, Some(unit)) = (self.program, &self.unit) else {
            return Ok(());
        };
        let guard =
            std::path::absolute(guard).map_err(|error| host::file_failure(guard, &error))?;
        let escaped = |path: &Path| path.display().to_string().replace('%', "%%");
        let text = format!(
            "# zk-agent has replaced this server. A rollback with zkctl migrate removes this \
             file.\n[Unit]\nConditionPathExistsGlob={}/snapshot.*\nConditionPathExists=!{}\n",
            escaped(host::parent(&guard)),
            escaped(&guard)
        );
        set_drop_in(&drop_in_path(unit, SKIP_DROP_IN), Some(&text))
    }

    /// Reverts [`Self::skip_while_guarded`].
    pub fn stop_skipping(&self) -> Result<()> {
        let Some(unit) = &self.unit else { return Ok(()) };
        set_drop_in(&drop_in_path(unit, SKIP_DROP_IN), None)
    }

    /// Makes zk-agent start before the services that depend on `old`, and stop after them.
    pub fn precede_dependents_of(&self, old: &ServerService) -> Result<()> {
        let (ServerProgram::ZkAgent, Some(unit)) = (self.program, &self.unit) else {
            return Ok(());
        };
        let mut names: Vec<_> = old.dependents().into_iter().map(|unit| unit.name).collect();
        names.retain(|name| name.ends_with(".service") && name != unit);
        if names.is_empty() {
            return Ok(());
        }
        let text = format!("[Unit]\nBefore={}\n", names.join(" "));
        set_drop_in(&drop_in_path(unit, ORDER_DROP_IN), Some(&text))
    }

    /// Runs an operator's command. Its output is not captured, because a server that it starts in
    /// the background would keep the pipe open forever.
    fn run(&self, command: &str, purpose: &str) -> Result<()> {
        let mut shell = Command::new(self.shell);
        let problem = match shell.args(["-c", command]).stdout(std::io::stderr()).status() {
            Ok(status) if status.success() => return Ok(()),
            Ok(status) => status.to_string(),
            Err(error) => error.to_string(),
        };
        fail(format!("the {purpose} command failed ({problem})"))
    }
}

/// Returns the running units among `dependents`, and those that depend on them in turn.
fn active_dependents(mut dependents: Vec<DependentUnit>) -> BTreeSet<String> {
    let mut active = BTreeSet::new();
    while let Some(DependentUnit { name, setting, .. }) = dependents.pop() {
        if setting != "After"
            && let Some(unit) = LoadedUnit::query(&name).filter(LoadedUnit::is_active)
            && active.insert(name)
        {
            dependents.extend(unit.dependents());
        }
    }
    active
}

/// Returns the unit that a systemctl command starts or stops.
fn named_in(command: &str) -> Option<LoadedUnit> {
    // `supervisorctl stop zookeeper` does not refer to a unit, even if one has that name.
    command.find("systemctl")?;
    let verbs = ["start", "restart", "enable", "stop", "disable"];
    SystemdUnit::names_in(command, &verbs).iter().find_map(|name| LoadedUnit::query(name))
}

/// Implements [`ServerService::check_dependents`]. `file_of` locates a unit's file.
fn describe_dependents(
    replaced: ServerProgram,
    dependents: &[DependentUnit],
    file_of: impl Fn(&str) -> Option<String>,
) -> Result<Vec<String>> {
    let mut remarks = Vec::new();
    let mut changes = Vec::new();
    for DependentUnit { name, setting, on } in dependents {
        let file = file_of(name).unwrap_or_else(|| name.clone());
        match (*setting, replaced) {
            // systemd skips ZooKeeper's unit, which satisfies these settings.
            ("Wants" | "After", _) | ("Requires" | "PartOf", ServerProgram::ZooKeeper) => {
                remarks.push(format!(
                    "{name} has {setting}={on}; it keeps running, and needs no change"
                ));
            }
            _ => changes
                .push(format!("replace {setting}={on} with Wants={on} in {file} or its drop-in")),
        }
    }
    if changes.is_empty() {
        return Ok(remarks);
    }
    refuse(format!(
        "other units would stop working without {}; {}, and run systemctl daemon-reload",
        replaced.name(),
        changes.join(", ")
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(replaced: ServerProgram, properties: &str) -> Result<Vec<String>> {
        let unit = LoadedUnit::parse(&format!("Id=old.service\n{properties}"));
        describe_dependents(replaced, &unit.dependents(), |name| Some(format!("/etc/{name}")))
    }

    #[test]
    fn each_dependent_is_named_and_those_that_would_fail_are_refused() {
        let both = "RequiredBy=kafka.service\nWantedBy=multi-user.target solr.service\nBefore=kafka.service shutdown.target";
        let remarks = check(ServerProgram::ZooKeeper, both).unwrap();
        assert_eq!(remarks.len(), 2, "{remarks:?}");
        assert!(remarks[0].starts_with("kafka.service has Requires=old.service"), "{remarks:?}");

        let change = "replace Requires=old.service with Wants=old.service in /etc/kafka.service";
        let refusal = check(ServerProgram::ZkAgent, both).unwrap_err().message;
        assert!(refusal.contains(change) && !refusal.contains("solr"), "{refusal}");
        let refusal = check(ServerProgram::ZooKeeper, "BoundBy=a.service").unwrap_err().message;
        assert!(refusal.contains("replace BindsTo=old.service"), "{refusal}");
    }
}
