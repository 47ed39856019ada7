//! Asks systemd about a unit and the units that depend on it, and changes its drop-ins.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

use super::undo::UndoStack;
use crate::base::failure::Result;
use crate::base::host::{self, run_checked};

/// The programs that may be the main process of a unit whose script starts the server.
const SHELLS: [&str; 3] = ["sh", "bash", "dash"];

/// The properties that list the units which depend on a unit, each with the setting that they use.
const DEPENDENCIES: [(&str, &str); 7] = [
    ("RequiredBy", "Requires"),
    ("WantedBy", "Wants"),
    ("ConsistsOf", "PartOf"),
    ("RequisiteOf", "Requisite"),
    ("BoundBy", "BindsTo"),
    ("UpheldBy", "Upholds"),
    ("Before", "After"),
];

/// A unit that systemd has loaded, with its properties at the time of the query.
#[derive(Clone, Debug)]
pub struct LoadedUnit {
    pub name: String,
    properties: BTreeMap<String, String>,
}

/// A unit that names another one in its `[Unit]` section.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DependentUnit {
    pub name: String,
    /// The setting, such as `Requires`.
    pub setting: &'static str,
    /// The unit that it depends on.
    pub on: String,
}

/// Runs systemctl, which must succeed.
pub fn systemctl(arguments: &[&str]) -> Result<()> {
    run_checked(Command::new("systemctl").args(arguments)).map(drop)
}

impl LoadedUnit {
    /// Returns the unit, or `None` if systemd is not running or has no permanent unit of that name.
    pub fn query(name: &str) -> Option<LoadedUnit> {
        let output = run_checked(Command::new("systemctl").args(["show", "--", name])).ok()?;
        let unit = LoadedUnit::parse(&output);
        (unit.property("LoadState") == "loaded" && unit.property("Transient") != "yes")
            .then_some(unit)
    }

    /// Parses the output of `systemctl show`.
    pub fn parse(output: &str) -> LoadedUnit {
        let pairs = output.lines().filter_map(|line| line.split_once('='));
        let properties: BTreeMap<_, _> =
            pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        LoadedUnit { name: properties.get("Id").cloned().unwrap_or_default(), properties }
    }

    /// Returns the unit that exists to run the process `pid`. A supervisor's or a container
    /// engine's unit does not count, because stopping it would stop other programs too.
    pub fn of_process(pid: u32) -> Option<LoadedUnit> {
        let cgroups = std::fs::read_to_string(format!("/proc/{pid}/cgroup")).ok()?;
        let unit = LoadedUnit::query(service_in(&cgroups)?)?;
        let main_pid = unit.property("MainPID");
        let main_program = std::fs::read_link(format!("/proc/{main_pid}/exe")).unwrap_or_default();
        // A unit for an init script has no main process.
        let is_own = main_pid == pid.to_string()
            || SHELLS.iter().any(|shell| main_program.ends_with(shell))
            || unit.property("SourcePath").contains("/init.d/")
            || unit.name.contains("zookeeper");
        is_own.then_some(unit)
    }

    /// Returns whether the unit runs a JVM other than `pid`, such as a Kafka broker.
    pub fn runs_other_java(&self, pid: u32) -> bool {
        let processes = std::fs::read_dir("/proc").into_iter().flatten().flatten();
        let ids = processes.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
        ids.filter(|id| *id != pid).any(|id| {
            let read = |name| std::fs::read_to_string(format!("/proc/{id}/{name}"));
            read("comm").is_ok_and(|name| name == "java\n")
                && read("cgroup").is_ok_and(|cgroups| service_in(&cgroups) == Some(&self.name))
        })
    }

    /// Returns whether the unit is running a main process.
    pub fn has_main_process(&self) -> bool {
        self.is_active() && self.property("MainPID") != "0"
    }

    /// Returns whether this unit names `other` in `Conflicts=`.
    pub fn conflicts_with(&self, other: &LoadedUnit) -> bool {
        let mut names = other.property("Names").split_whitespace();
        names.any(|name| self.property("Conflicts").split_whitespace().any(|it| it == name))
    }

    /// Returns whether `systemctl disable` would remove a name of the unit, because that name is an
    /// alias or a link to a file elsewhere.
    pub fn is_named_by_link(&self) -> bool {
        self.property("Names").contains(' ')
            || !self.file().contains("/systemd/")
            || Path::new(self.file()).is_symlink()
    }

    fn property(&self, name: &str) -> &str {
        self.properties.get(name).map_or("", String::as_str)
    }

    pub fn is_active(&self) -> bool {
        self.property("ActiveState") == "active"
    }

    /// Returns the file that defines the unit.
    pub fn file(&self) -> &str {
        self.property("FragmentPath")
    }

    /// Returns the units that depend on this one, apart from the targets that start it at boot.
    pub fn dependents(&self) -> Vec<DependentUnit> {
        let mut dependents: Vec<DependentUnit> = Vec::new();
        for (property, setting) in DEPENDENCIES {
            for name in BTreeSet::from_iter(self.property(property).split_whitespace()) {
                let is_relevant = match setting {
                    "Wants" => !name.ends_with(".target"),
                    "After" => {
                        name.ends_with(".service") && dependents.iter().all(|it| it.name != name)
                    }
                    _ => true,
                };
                if is_relevant {
                    let (name, on) = (name.to_owned(), self.name.clone());
                    dependents.push(DependentUnit { name, setting, on });
                }
            }
        }
        dependents
    }

    /// Returns whether the unit or its slice restricts the addresses that can reach it.
    pub fn denies_addresses(&self) -> bool {
        let slice = Some(self.property("Slice")).filter(|name| !name.is_empty());
        !self.property("IPAddressDeny").is_empty()
            || slice.and_then(LoadedUnit::query).is_some_and(|slice| slice.denies_addresses())
    }
}

/// Returns whether a unit starts at boot.
pub fn is_enabled(unit: &str) -> bool {
    run_checked(Command::new("systemctl").args(["is-enabled", "--", unit]))
        .is_ok_and(|state| state.trim() == "enabled")
}

/// Returns the path of one of a unit's drop-ins.
pub fn drop_in_path(unit: &str, name: &str) -> PathBuf {
    Path::new("/etc/systemd/system").join(format!("{unit}.d")).join(name)
}

/// Writes a drop-in, or removes it if `text` is `None`, and has systemd apply the change.
pub fn set_drop_in(path: &Path, text: Option<&str>) -> Result<()> {
    match text {
        Some(text) => {
            host::create_dir(host::parent(path))?;
            host::write(path, text)?;
        }
        None if path.exists() => host::remove(path)?,
        None => return Ok(()),
    }
    systemctl(&["daemon-reload"])
}

/// Writes or removes a drop-in like [`set_drop_in`], and records how to undo that.
pub fn replace_drop_in(path: PathBuf, text: Option<&str>, undo: &mut UndoStack) -> Result<()> {
    let previous = host::read(&path).ok();
    set_drop_in(&path, text)?;
    undo.push(move || set_drop_in(&path, previous.as_deref()));
    Ok(())
}

/// Returns the system service in the contents of `/proc/PID/cgroup`.
fn service_in(cgroups: &str) -> Option<&str> {
    let is_systemds = |line: &&str| line.starts_with("0::") || line.contains(":name=systemd:");
    let paths = cgroups.lines().filter(is_systemds).filter(|line| !line.contains("/user@"));
    paths.filter_map(|line| line.rsplit('/').next()).find(|name| name.ends_with(".service"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_system_service_is_taken_from_the_cgroup() {
        for (cgroups, expected) in [
            ("0::/system.slice/confluent-zookeeper.service\n", Some("confluent-zookeeper.service")),
            ("2:cpu:/a.service\n1:name=systemd:/system.slice/b.service\n0::/\n", Some("b.service")),
            ("0::/user.slice/user-0.slice/session-3.scope\n", None),
            ("0::/user.slice/user-9.slice/user@9.service/app.slice/zookeeper.service\n", None),
            ("0::/system.slice/docker.service/payload\n", None),
        ] {
            assert_eq!(service_in(cgroups), expected, "{cgroups}");
        }
    }
}
