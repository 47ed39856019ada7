//! The systemd unit of a stopped server, for the Java options in it.
//!
//! The files are read, because systemd does not list a unit that is disabled and stopped.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::running::{agent_line, agent_options, split};
use super::scripts::Scripts;
use crate::base::failure::Result;
use crate::base::host::of_file;

/// Where units are; the first one wins. systemd's own variable `SYSTEMD_UNIT_PATH` comes before these.
const FOLDERS: [&str; 5] = [
    "/etc/systemd/system",
    "/run/systemd/system",
    "/usr/local/lib/systemd/system",
    "/usr/lib/systemd/system",
    "/lib/systemd/system",
];

/// The file, the key and the value of each line of a unit and of its drop-ins, in order.
pub struct Unit(Vec<(String, String, String)>);

impl Unit {
    /// The first unit to which a command applies one of the `verbs` of systemctl.
    pub fn named(command: &str, verbs: &[&str]) -> Option<Unit> {
        let folders = folders();
        let files = by_name(folders.iter().cloned(), ".service");
        let mut words = split(&command.replace(';', " "), false);
        words.retain(|word| !word.starts_with('-'));
        let names = words.windows(2).filter(|pair| verbs.contains(&pair[0].as_str()));
        let names = names.map(|pair| format!("{}.service", pair[1].trim_end_matches(".service")));
        names.map(|name| Unit::read(&folders, &files, &name)).find(|unit| !unit.0.is_empty())
    }

    /// The unit that the command `stop` names, or else one that starts Apache's server with `conf`.
    pub fn find(conf: &Path, stop: &str) -> Option<Unit> {
        let conf = std::path::absolute(conf).ok()?.display().to_string();
        let starts = |unit: &Unit| {
            unit.values("ExecStart").any(|(_, it)| it.contains(&conf) && !it.contains("zk-agent"))
        };
        Unit::named(stop, &["stop", "disable"]).or_else(|| {
            let folders = folders();
            let files = by_name(folders.iter().cloned(), ".service");
            files.keys().map(|name| Unit::read(&folders, &files, name)).find(starts)
        })
    }

    fn read(folders: &[PathBuf], files: &BTreeMap<String, PathBuf>, name: &str) -> Unit {
        let template = name.split_once('@').map(|(stem, _)| format!("{stem}@.service"));
        let names: Vec<&str> = [name].into_iter().chain(template.as_deref()).collect();
        let places =
            names.iter().flat_map(|it| folders.iter().map(move |at| at.join(format!("{it}.d"))));
        let drop_ins = by_name(places, ".conf");
        let mut lines = Vec::new();
        for file in names.iter().find_map(|it| files.get(*it)).into_iter().chain(drop_ins.values())
        {
            // A masked unit, or a link that leads nowhere, sets nothing.
            lines.extend(assignments(file, &std::fs::read(file).unwrap_or_default()));
        }
        Unit(lines)
    }

    /// Place and value of a key's lines. An empty one undoes those before it.
    fn values(&self, key: &str) -> impl Iterator<Item = (&str, &str)> {
        let all = self.0.iter().filter(|(_, own, _)| own == key);
        let all: Vec<_> = all.map(|(place, _, value)| (place.as_str(), value.as_str())).collect();
        let first = all.iter().rposition(|(_, value)| value.is_empty()).map_or(0, |at| at + 1);
        all.into_iter().skip(first)
    }

    /// The server's working directory.
    pub fn folder(&self) -> Option<PathBuf> {
        let (_, folder) = self.values("WorkingDirectory").last()?;
        Some(PathBuf::from(folder.trim_start_matches('-'))).filter(|it| it.is_absolute())
    }

    /// Place, name and value of each variable. Of two with one name the later one counts.
    fn variables(&self) -> Result<Vec<(String, String, String)>> {
        let mut all = Vec::new();
        for (place, line) in self.values("Environment") {
            for (name, value) in split(line, false).iter().filter_map(|it| it.split_once('=')) {
                all.push((place.to_owned(), name.to_owned(), value.to_owned()));
            }
        }
        for (_, path) in self.values("EnvironmentFile") {
            let file = Path::new(path.trim_start_matches('-'));
            let bytes = match std::fs::read(file) {
                Err(_) if path.starts_with('-') && !file.exists() => continue,
                read => read.map_err(|error| of_file(file, &error))?,
            };
            for (place, name, value) in assignments(file, &bytes) {
                all.push((place, name, split(&value, false).join(" ")));
            }
        }
        Ok(all)
    }

    /// Sets the variables that the start script inherits, and the options on the command line.
    pub fn give(&self, scripts: &mut Scripts) -> Result<()> {
        for (place, name, value) in self.variables()? {
            scripts.set(&place, &name, &value);
        }
        for (place, line) in self.values("ExecStart") {
            scripts.set_command(place, &split(line, false));
        }
        Ok(())
    }

    /// The options that zk-agent gets from this unit.
    pub fn agent_options(&self) -> Result<Vec<String>> {
        let variables = self.variables()?;
        let value = |name: &str| {
            variables.iter().rfind(|it| it.1 == name).map(|it| it.2.clone()).unwrap_or_default()
        };
        let words = self.values("ExecStart").flat_map(|(_, line)| split(line, false));
        let words = words.flat_map(|word| match word.strip_prefix('$') {
            Some(name) if name.starts_with('{') => vec![value(name.trim_matches(['{', '}']))],
            Some(name) => split(&value(name), false),
            None => vec![word],
        });
        let (options, _) = agent_line(&words.collect::<Vec<_>>());
        Ok([agent_options(value), options].concat())
    }
}

fn folders() -> Vec<PathBuf> {
    let own = std::env::var_os("SYSTEMD_UNIT_PATH").unwrap_or_default();
    let own = std::env::split_paths(&own).filter(|folder| folder.is_absolute());
    own.chain(FOLDERS.map(PathBuf::from)).collect()
}

/// The files with this ending, each name from the first folder that has it.
fn by_name(folders: impl Iterator<Item = PathBuf>, ending: &str) -> BTreeMap<String, PathBuf> {
    let mut files = BTreeMap::new();
    for entry in folders.flat_map(std::fs::read_dir).flatten().flatten() {
        if let Some(name) = entry.file_name().to_str().filter(|name| name.ends_with(ending)) {
            files.entry(name.to_owned()).or_insert_with(|| entry.path());
        }
    }
    files
}

/// `FILE:LINE`, key and value of each line that is no comment. A backslash continues a line.
fn assignments(file: &Path, bytes: &[u8]) -> Vec<(String, String, String)> {
    let text = String::from_utf8_lossy(bytes);
    let lines = text.lines().map(str::trim).zip(1..);
    let mut lines = lines.filter(|(line, _)| !line.starts_with(['#', ';']));
    let mut all = Vec::new();
    while let Some((first, number)) = lines.next() {
        let mut line = first.to_owned();
        while let Some(begun) = line.strip_suffix('\\') {
            line = format!("{begun} {}", lines.next().map_or("", |(more, _)| more));
        }
        if let Some((key, value)) = line.split_once('=') {
            let place = format!("{}:{number}", file.display());
            all.push((place, key.trim().to_owned(), value.trim().to_owned()));
        }
    }
    all
}
