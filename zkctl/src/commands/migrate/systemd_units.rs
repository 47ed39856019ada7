//! Reads the Java options of a stopped server from its systemd unit.
//!
//! The unit files are parsed directly, because systemd does not list a unit that is both disabled
//! and stopped.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use zk_config::keys::split_arguments;

use super::process::{agent_options, parse_agent_args};
use super::start_scripts::ScriptEnvironment;
use crate::base::failure::Result;
use crate::base::host::file_failure;

/// The directories that contain units, in order of decreasing precedence. Any directories in
/// `SYSTEMD_UNIT_PATH` are searched first.
const UNIT_DIRS: [&str; 5] = [
    "/etc/systemd/system",
    "/run/systemd/system",
    "/usr/local/lib/systemd/system",
    "/usr/lib/systemd/system",
    "/lib/systemd/system",
];

/// A `key=value` line in a unit or an environment file.
struct UnitAssignment {
    /// The source location, as `FILE:LINE`.
    location: String,
    key: String,
    value: String,
}

/// The assignments in a systemd unit and its drop-ins, in order.
pub struct SystemdUnit(Vec<UnitAssignment>);

impl SystemdUnit {
    /// Finds the first unit to which `command` applies one of the systemctl `verbs`.
    pub fn named(command: &str, verbs: &[&str]) -> Option<SystemdUnit> {
        let unit_dirs = unit_dirs();
        let files = files_by_name(unit_dirs.iter().cloned(), ".service");
        let mut words = split_arguments(&command.replace(';', " "), false);
        words.retain(|word| !word.starts_with('-'));
        let names = words.windows(2).filter(|pair| verbs.contains(&pair[0].as_str()));
        let names = names.map(|pair| format!("{}.service", pair[1].trim_end_matches(".service")));
        names
            .map(|name| SystemdUnit::read(&unit_dirs, &files, &name))
            .find(|unit| !unit.0.is_empty())
    }

    /// Finds the unit named in the `stop` command, or else a unit that starts ZooKeeper with
    /// `conf`.
    pub fn find(conf: &Path, stop: &str) -> Option<SystemdUnit> {
        let conf = std::path::absolute(conf).ok()?.display().to_string();
        let starts = |unit: &SystemdUnit| {
            unit.values("ExecStart")
                .any(|(_, command)| command.contains(&conf) && !command.contains("zk-agent"))
        };
        SystemdUnit::named(stop, &["stop", "disable"]).or_else(|| {
            let unit_dirs = unit_dirs();
            let files = files_by_name(unit_dirs.iter().cloned(), ".service");
            files.keys().map(|name| SystemdUnit::read(&unit_dirs, &files, name)).find(starts)
        })
    }

    fn read(unit_dirs: &[PathBuf], files: &BTreeMap<String, PathBuf>, name: &str) -> SystemdUnit {
        let template = name.split_once('@').map(|(stem, _)| format!("{stem}@.service"));
        let mut names = vec![name];
        names.extend(template.as_deref());
        let drop_in_dirs = names
            .iter()
            .flat_map(|name| unit_dirs.iter().map(move |dir| dir.join(format!("{name}.d"))));
        let drop_ins = files_by_name(drop_in_dirs, ".conf");
        let mut lines = Vec::new();
        let unit_file = names.iter().find_map(|name| files.get(*name));
        for file in unit_file.into_iter().chain(drop_ins.values()) {
            // A masked unit or a dangling link contributes no assignments.
            lines.extend(assignments(file, &std::fs::read(file).unwrap_or_default()));
        }
        SystemdUnit(lines)
    }

    /// Returns the location and value of each assignment to `key`. As in systemd, an empty value
    /// cancels all earlier assignments.
    fn values(&self, key: &str) -> impl Iterator<Item = (&str, &str)> {
        let entries: Vec<_> = self
            .0
            .iter()
            .filter(|entry| entry.key == key)
            .map(|entry| (entry.location.as_str(), entry.value.as_str()))
            .collect();
        let first =
            entries.iter().rposition(|(_, value)| value.is_empty()).map_or(0, |index| index + 1);
        entries.into_iter().skip(first)
    }

    /// Returns the unit's working directory, if it is an absolute path.
    pub fn working_dir(&self) -> Option<PathBuf> {
        let (_, dir) = self.values("WorkingDirectory").last()?;
        Some(PathBuf::from(dir.trim_start_matches('-'))).filter(|path| path.is_absolute())
    }

    /// Returns the unit's environment variables. A later assignment overrides an earlier one.
    fn variables(&self) -> Result<Vec<UnitAssignment>> {
        let mut entries = Vec::new();
        for (location, line) in self.values("Environment") {
            for (name, value) in
                split_arguments(line, false).iter().filter_map(|word| word.split_once('='))
            {
                entries.push(UnitAssignment {
                    location: location.to_owned(),
                    key: name.to_owned(),
                    value: value.to_owned(),
                });
            }
        }
        for (_, path) in self.values("EnvironmentFile") {
            let file = Path::new(path.trim_start_matches('-'));
            let bytes = match std::fs::read(file) {
                Err(_) if path.starts_with('-') && !file.exists() => continue,
                read => read.map_err(|error| file_failure(file, &error))?,
            };
            for mut entry in assignments(file, &bytes) {
                entry.value = split_arguments(&entry.value, false).join(" ");
                entries.push(entry);
            }
        }
        Ok(entries)
    }

    /// Adds the unit's environment variables and command-line options to `scripts`.
    pub fn apply_to(&self, scripts: &mut ScriptEnvironment) -> Result<()> {
        for variable in self.variables()? {
            scripts.set(&variable.location, &variable.key, &variable.value);
        }
        for (location, line) in self.values("ExecStart") {
            scripts.set_command(location, &split_arguments(line, false));
        }
        Ok(())
    }

    /// Returns the options that this unit passes to zk-agent.
    pub fn agent_options(&self) -> Result<Vec<String>> {
        let variables = self.variables()?;
        let value = |name: &str| {
            let last = variables.iter().rfind(|variable| variable.key == name);
            last.map(|variable| variable.value.clone()).unwrap_or_default()
        };
        let words = self.values("ExecStart").flat_map(|(_, line)| split_arguments(line, false));
        let words = words.flat_map(|word| match word.strip_prefix('$') {
            Some(name) if name.starts_with('{') => vec![value(name.trim_matches(['{', '}']))],
            Some(name) => split_arguments(&value(name), false),
            None => vec![word],
        });
        let (options, _) = parse_agent_args(&words.collect::<Vec<_>>());
        // By default, systemd starts a service in the root directory.
        let working_dir = self.working_dir().unwrap_or_else(|| PathBuf::from("/"));
        Ok([agent_options(value, |path| working_dir.join(path)), options].concat())
    }
}

fn unit_dirs() -> Vec<PathBuf> {
    let custom = std::env::var_os("SYSTEMD_UNIT_PATH").unwrap_or_default();
    let custom = std::env::split_paths(&custom).filter(|dir| dir.is_absolute());
    custom.chain(UNIT_DIRS.map(PathBuf::from)).collect()
}

/// Indexes the files that end with `suffix` by name. Earlier directories take precedence.
fn files_by_name(dirs: impl Iterator<Item = PathBuf>, suffix: &str) -> BTreeMap<String, PathBuf> {
    let mut files = BTreeMap::new();
    for entry in dirs.flat_map(std::fs::read_dir).flatten().flatten() {
        if let Some(name) = entry.file_name().to_str().filter(|name| name.ends_with(suffix)) {
            files.entry(name.to_owned()).or_insert_with(|| entry.path());
        }
    }
    files
}

/// Parses the assignments in a file, skipping comments and joining lines that end in a backslash.
fn assignments(file: &Path, bytes: &[u8]) -> Vec<UnitAssignment> {
    let text = String::from_utf8_lossy(bytes);
    let lines = text.lines().map(str::trim).zip(1..);
    let mut lines = lines.filter(|(line, _)| !line.starts_with(['#', ';']));
    let mut entries = Vec::new();
    while let Some((first, number)) = lines.next() {
        let mut line = first.to_owned();
        while let Some(continued) = line.strip_suffix('\\') {
            line = format!("{continued} {}", lines.next().map_or("", |(more, _)| more));
        }
        if let Some((key, value)) = line.split_once('=') {
            entries.push(UnitAssignment {
                location: format!("{}:{number}", file.display()),
                key: key.trim().to_owned(),
                value: value.trim().to_owned(),
            });
        }
    }
    entries
}
