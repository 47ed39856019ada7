//! Reads the Java options of a stopped server from its systemd unit.
//!
//! The unit files are parsed directly, because systemd does not list a unit that is both disabled
//! and stopped.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use zk_config::keys::{option_file, split_arguments};
use zk_config::shell::{ShellVariables, UNKNOWN};
use zk_config::text;
use zk_config::unit_syntax::{UnitAssignment, environment_file, service_settings, split_words};

use super::process::{agent_options, parse_agent_args};

/// The name under which the Java options on a unit's command line are stored as a variable.
pub const COMMAND_VARIABLE: &str = "ExecStart";

/// The variable for the directory whose scripts `zkEnv.sh` runs.
pub const SCRIPT_DIR_VARIABLE: &str = "ZOOCFGDIR";

/// The directories that contain units, in order of decreasing precedence. Any directories in
/// `SYSTEMD_UNIT_PATH` are searched first.
const UNIT_DIRS: [&str; 5] = [
    "/etc/systemd/system",
    "/run/systemd/system",
    "/usr/local/lib/systemd/system",
    "/usr/lib/systemd/system",
    "/lib/systemd/system",
];

/// A systemd unit with its drop-ins. Its errors name a file, and never quote a value.
pub struct SystemdUnit {
    pub name: String,
    /// The assignments in the `[Service]` sections, in order.
    settings: Vec<UnitAssignment>,
    /// The error for a file of the unit that cannot be read.
    read_error: Option<String>,
}

impl SystemdUnit {
    /// Finds the first unit to which `command` applies one of the systemctl `verbs`.
    pub fn named(command: &str, verbs: &[&str]) -> Option<SystemdUnit> {
        let unit_dirs = unit_dirs();
        let files = files_by_name(unit_dirs.iter().cloned(), ".service");
        SystemdUnit::names_in(command, verbs)
            .iter()
            .map(|name| SystemdUnit::read(&unit_dirs, &files, name))
            .find(|unit| !unit.settings.is_empty() || unit.read_error.is_some())
    }

    /// Returns the names of the services to which `command` may apply one of the `verbs`.
    pub fn names_in(command: &str, verbs: &[&str]) -> Vec<String> {
        let mut words = split_arguments(&command.replace(';', " "), false);
        words.retain(|word| !word.starts_with('-'));
        let names = words.windows(2).filter(|pair| verbs.contains(&pair[0].as_str()));
        names.map(|pair| format!("{}.service", pair[1].trim_end_matches(".service"))).collect()
    }

    /// Finds the unit named in the `stop` command, or else a unit that starts ZooKeeper with
    /// `conf`.
    pub fn find(conf: &Path, stop: &str) -> Option<SystemdUnit> {
        let conf = std::path::absolute(conf).ok()?.display().to_string();
        let starts = |unit: &SystemdUnit| {
            unit.values("ExecStart").any(|setting| {
                let command = unit.expand_specifiers(&setting.value);
                command.contains(&conf) && !command.contains("zk-agent")
            })
        };
        SystemdUnit::named(stop, &["stop", "disable"]).or_else(|| {
            let unit_dirs = unit_dirs();
            let files = files_by_name(unit_dirs.iter().cloned(), ".service");
            files.keys().map(|name| SystemdUnit::read(&unit_dirs, &files, name)).find(starts)
        })
    }

    /// Returns a unit whose `[Service]` section has these lines.
    #[cfg(test)]
    pub fn with_service(lines: &str) -> SystemdUnit {
        let settings = service_settings("unit", &format!("[Service]\n{lines}"));
        SystemdUnit { name: "zookeeper.service".to_owned(), settings, read_error: None }
    }

    fn read(unit_dirs: &[PathBuf], files: &BTreeMap<String, PathBuf>, name: &str) -> SystemdUnit {
        let template = name.split_once('@').map(|(stem, _)| format!("{stem}@.service"));
        let mut names: Vec<String> = [name.to_owned()].into_iter().chain(template).collect();
        let unit_file = names.iter().find_map(|name| files.get(name));
        // Drop-ins may also belong to the target of an alias, to a name prefix, or to all services.
        let target = unit_file.and_then(|file| file.read_link().ok());
        names.extend(target.and_then(|target| Some(target.file_name()?.to_str()?.to_owned())));
        names.extend(name.rmatch_indices('-').map(|(end, _)| format!("{}-.service", &name[..end])));
        names.extend(unit_file.map(|_| "service".to_owned()));
        let drop_in_dirs = names
            .iter()
            .flat_map(|name| unit_dirs.iter().map(move |dir| dir.join(format!("{name}.d"))));
        let drop_ins = files_by_name(drop_in_dirs, ".conf");

        let mut unit = SystemdUnit { name: name.to_owned(), settings: vec![], read_error: None };
        for file in unit_file.into_iter().chain(drop_ins.values()) {
            let path = file.display().to_string();
            match text::read_lossy(file) {
                Ok(text) => unit.settings.extend(service_settings(&path, &text)),
                // systemd ignores a dangling link.
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => unit.read_error = Some(format!("{path}: {error}")),
            }
        }
        unit
    }

    /// Returns the assignments to `key`. As in systemd, an empty value cancels all earlier ones.
    fn values(&self, key: &str) -> impl Iterator<Item = &UnitAssignment> {
        let is_reset = |setting: &UnitAssignment| setting.key == key && setting.value.is_empty();
        let first = self.settings.iter().rposition(is_reset).map_or(0, |index| index + 1);
        self.settings[first..].iter().filter(move |setting| setting.key == key)
    }

    /// Replaces the specifiers that derive from the unit's name. Any other becomes [`UNKNOWN`].
    fn expand_specifiers(&self, value: &str) -> String {
        let stem = self.name.trim_end_matches(".service");
        let mut expanded = String::new();
        let mut characters = value.chars();
        while let Some(character) = characters.next() {
            if character != '%' {
                expanded.push(character);
                continue;
            }
            expanded += match characters.next() {
                None | Some('%') => "%",
                Some('n') => &self.name,
                Some('N') => stem,
                Some('i') => stem.split_once('@').map_or("", |(_, instance)| instance),
                Some(_) => UNKNOWN,
            };
        }
        expanded
    }

    fn words(&self, setting: &UnitAssignment) -> Result<Vec<String>, String> {
        split_words(&self.expand_specifiers(&setting.value))
            .map_err(|problem| format!("{}: {problem}", setting.location))
    }

    /// Returns the unit's working directory, if it is a known absolute path.
    pub fn working_dir(&self) -> Option<PathBuf> {
        let dir = self.expand_specifiers(&self.values("WorkingDirectory").last()?.value);
        let dir = dir.trim_start_matches('-');
        (dir.starts_with('/') && !dir.contains(UNKNOWN)).then(|| dir.into())
    }

    /// Adds the unit's environment to `variables`. Environment files override `Environment=`.
    fn read_environment(&self, variables: &mut ShellVariables) -> Result<(), String> {
        for setting in self.values("Environment") {
            for word in self.words(setting)? {
                // systemd ignores a word without a name, but the word may be a forgotten option.
                let (name, value) = word.split_once('=').unwrap_or((&word, ""));
                let value = if name.starts_with('-') { &word } else { value };
                variables.set(&setting.location, name, value);
            }
        }
        for UnitAssignment { location, value, .. } in self.values("EnvironmentFile") {
            let path = self.expand_specifiers(value.trim_start_matches('-'));
            if path.contains(UNKNOWN) || path.contains(['*', '?', '[']) {
                return Err(format!("{location}: the path has a wildcard or a specifier"));
            }
            let text = match text::read_lossy(Path::new(&path)) {
                Err(error) if value.starts_with('-') && error.kind() == ErrorKind::NotFound => {
                    continue;
                }
                read => read.map_err(|error| format!("{path}: {error}"))?,
            };
            for variable in environment_file(&path, &text).map_err(|error| error.to_string())? {
                variables.set(&variable.location, &variable.key, &variable.value);
            }
        }
        if let Some(UnitAssignment { location, key, .. }) =
            self.values("PassEnvironment").chain(self.values("UnsetEnvironment")).next()
        {
            return Err(format!("{location}: zkctl does not evaluate {key}"));
        }
        self.read_error.clone().map_or(Ok(()), Err)
    }

    /// Returns the arguments in an `ExecStart=` line, with its variables expanded.
    fn arguments(
        &self,
        command: &UnitAssignment,
        variables: &ShellVariables,
    ) -> Result<Vec<String>, String> {
        let mut arguments = Vec::new();
        for word in self.words(command)?.iter().skip(1) {
            if let Some(name) = word.strip_prefix('$').filter(|name| !name.starts_with(['{', '$']))
            {
                arguments.extend(split_arguments(variables.get(name), false));
                continue;
            }
            let expand = |text: &str| {
                let mut parts = text.split("${");
                let mut expanded = parts.next().unwrap_or_default().to_owned();
                for (name, rest) in parts.map(|part| part.split_once('}').unwrap_or(("", part))) {
                    expanded.extend([variables.get(name), rest]);
                }
                expanded
            };
            arguments.push(word.split("$$").map(expand).collect::<Vec<_>>().join("$"));
        }
        Ok(arguments)
    }

    /// Adds the unit's environment to `variables`, and its Java options as [`COMMAND_VARIABLE`].
    pub fn apply_to(&self, variables: &mut ShellVariables) -> Result<(), String> {
        // The command's own options are still needed if the operator accepts an unknown environment.
        let environment = self.read_environment(variables);
        let Some(command) = self.values("ExecStart").last() else { return environment };
        let mut arguments = self.arguments(command, variables)?;
        let program = self.words(command)?.into_iter().take(1);
        let command_line = Vec::from_iter(program.chain(arguments.clone()));
        select_script_dir(&command_line, &command.location, variables);
        let may_be_option = |word: &&str| {
            word.starts_with(UNKNOWN) || word.contains("-D") || option_file(word).is_some()
        };
        // The JVM's own options may contain spaces, as in `-XX:OnError="kill -9 %%p"`.
        arguments.retain(|word| !word.starts_with("-X") || may_be_option(&word.as_str()));
        let words = arguments.iter().flat_map(|argument| argument.split_whitespace());
        let options: Vec<&str> = words.filter(may_be_option).collect();
        variables.set(&command.location, COMMAND_VARIABLE, &options.join(" "));
        if arguments.iter().any(|argument| argument.contains(char::is_whitespace)) {
            let problem = "an argument contains spaces, and may be a shell command";
            return Err(format!("{}: {problem}", command.location));
        }
        environment
    }

    /// Returns the options that this unit passes to zk-agent.
    pub fn agent_options(&self) -> Result<Vec<String>, String> {
        let mut variables = ShellVariables::default();
        self.read_environment(&mut variables)?;
        let mut arguments = Vec::new();
        for command in self.values("ExecStart") {
            arguments.extend(self.arguments(command, &variables)?);
        }
        let (options, _) = parse_agent_args(&arguments);
        // By default, systemd starts a service in the root directory.
        let working_dir = self.working_dir().unwrap_or_else(|| PathBuf::from("/"));
        let value = |name: &str| variables.get(name).to_owned();
        let options = [agent_options(value, |path| working_dir.join(path)), options].concat();
        if options.iter().any(|option| option.contains(UNKNOWN)) {
            return Err(format!("{}: a Java option has a specifier or an escape", self.name));
        }
        Ok(options)
    }
}

/// Sets the directory from which `zkServer.sh` takes its scripts, if `words` run that program. A
/// configuration file among its arguments does not change this directory.
pub fn select_script_dir(words: &[String], location: &str, variables: &mut ShellVariables) {
    let Some(program) = words.iter().find(|word| word.ends_with("/zkServer.sh")) else { return };
    let default =
        Path::new(program.trim_start_matches(['-', '@', ':', '+', '!'])).with_file_name("../conf");
    if let Some(pair) = words.windows(2).find(|pair| pair[0] == "--config") {
        variables.set(location, SCRIPT_DIR_VARIABLE, &pair[1]);
    } else if !variables.is_assigned(SCRIPT_DIR_VARIABLE) && default.is_dir() {
        variables.set(location, SCRIPT_DIR_VARIABLE, &default.to_string_lossy());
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
