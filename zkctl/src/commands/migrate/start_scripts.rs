//! Reads the Java options of a stopped ZooKeeper from its systemd unit and its start scripts.
//!
//! ZooKeeper's `bin/zkEnv.sh` sources `zookeeper-env.sh` and `java.env` at startup, and Debian's
//! init script sources `environment`. This module never runs those scripts. Whatever it cannot
//! read is reported, so that no option is silently lost.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use zk_config::shell::{SCRIPTS, ShellVariables, UNKNOWN};
use zk_config::text;

use super::systemd_units::{COMMAND_VARIABLE, SystemdUnit};

/// The variables that contain JVM options, in order of increasing precedence.
///
/// `zkServer.sh` puts `SERVER_JVMFLAGS` before `JVMFLAGS`. The other variables are read by the JVM
/// itself, or by Debian's and Kafka's wrappers.
const OPTION_VARIABLES: [&str; 9] = [
    "JAVA_TOOL_OPTIONS",
    "JDK_JAVA_OPTIONS",
    "JAVA_OPTS",
    "SERVER_JVMFLAGS",
    "JVMFLAGS",
    "KAFKA_OPTS",
    "EXTRA_ARGS",
    COMMAND_VARIABLE,
    "_JAVA_OPTIONS",
];

/// A file outside the configuration directory that Debian's init script also reads.
const DEBIAN_DEFAULTS: &str = "/etc/default/zookeeper";

/// The remedy for Java options that the files do not show.
const REMEDY: &str = "migrate while the server is running, or write the Java options into zoo.cfg \
                      and add --options-taken";

/// The variables that the unit and the start scripts give to ZooKeeper.
#[derive(Clone, Debug, Default)]
pub struct StartScripts {
    pub variables: ShellVariables,
    /// A message for each place at which reading stopped.
    pub problems: Vec<String>,
}

impl StartScripts {
    /// Reads the unit, and then the scripts that belong to the configuration directory.
    pub fn read(conf_dir: &Path, unit: Option<&SystemdUnit>) -> StartScripts {
        // `JVMFLAGS="$JVMFLAGS ..."` is common even when the variable is unset.
        let empty = OPTION_VARIABLES.map(|name| (name.to_owned(), String::new()));
        let known = empty.into_iter().chain([("ZOOCFGDIR".into(), conf_dir.display().to_string())]);
        let mut variables = ShellVariables::new(known.collect(), UNKNOWN);
        let mut problems = Vec::new();
        if let Some(Err(problem)) = unit.map(|unit| unit.apply_to(&mut variables)) {
            problems.push(format!("{problem}, so the unit's options are unknown; {REMEDY}"));
        }

        let debian = conf_dir.starts_with("/etc/zookeeper").then(|| PathBuf::from(DEBIAN_DEFAULTS));
        let scripts = SCRIPTS.map(|name| conf_dir.join(name));
        for file in [conf_dir.join("environment")].into_iter().chain(debian).chain(scripts) {
            let name = file.display().to_string();
            let problem = match text::read_lossy(&file) {
                Ok(text) => variables.read(&name, &text).err().map(|error| error.to_string()),
                Err(error) if error.kind() == ErrorKind::NotFound => None,
                Err(error) => Some(format!("{name}: {error}")),
            };
            problems.extend(problem.map(|problem| {
                format!("{problem}; the options in the rest of this file are unknown, so {REMEDY}")
            }));
        }
        if let Err(error) = variables.check_java_options(&OPTION_VARIABLES) {
            problems.push(format!("{error}; move it to SERVER_JVMFLAGS, {REMEDY}"));
        }
        StartScripts { variables, problems }
    }

    /// Returns the JVM options in order of increasing precedence. They may contain [`UNKNOWN`].
    pub fn options(&self) -> Vec<String> {
        self.variables.java_options(&OPTION_VARIABLES).into_iter().map(str::to_owned).collect()
    }

    /// Explains that the effect of `option` is unknown, without showing it.
    pub fn describe_unknown(&self, option: &str) -> String {
        let location = self.variables.location_of(option).unwrap_or_default();
        format!(
            "{location}: this option depends on an option file, or on a variable, specifier or \
             escape that zkctl cannot resolve; {REMEDY}"
        )
    }
}
