//! Reads the Java options of a stopped ZooKeeper from its systemd unit and its start scripts.
//!
//! ZooKeeper's `bin/zkEnv.sh` sources `zookeeper-env.sh` and `java.env` at startup, and Debian's
//! init script sources `environment`. This module never runs those scripts. Whatever it cannot
//! read is reported, so that no option is silently lost.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use zk_config::keys::split_arguments;
use zk_config::shell::{SCRIPTS, ShellVariables, UNKNOWN};
use zk_config::text;

use super::systemd_units::{COMMAND_VARIABLE, SCRIPT_DIR_VARIABLE, SystemdUnit, select_script_dir};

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
    /// Reads the unit, and then the scripts that `zkEnv.sh` would run. Without a unit, the `stop` command may show where those are.
    pub fn read(conf_dir: &Path, unit: Option<&SystemdUnit>, stop: &str) -> StartScripts {
        // `JVMFLAGS="$JVMFLAGS ..."` is common even when the variable is unset.
        let empty = OPTION_VARIABLES.map(|name| (name.to_owned(), String::new()));
        let known =
            empty.into_iter().chain([(SCRIPT_DIR_VARIABLE.into(), conf_dir.display().to_string())]);
        let mut variables = ShellVariables::new(known.collect(), UNKNOWN);
        let mut problems = Vec::new();
        match unit.map(|unit| unit.apply_to(&mut variables)) {
            Some(Err(problem)) => {
                problems.push(format!("{problem}, so the unit's options are unknown; {REMEDY}"))
            }
            Some(Ok(())) => {}
            None => select_script_dir(&split_arguments(stop, false), "--stop", &mut variables),
        }

        let debian = conf_dir.starts_with("/etc/zookeeper").then(|| PathBuf::from(DEBIAN_DEFAULTS));
        for file in [conf_dir.join("environment")].into_iter().chain(debian) {
            problems.extend(read_script(&file, &mut variables));
        }
        let working_dir = unit.map(|unit| unit.working_dir().unwrap_or_else(|| "/".into()));
        for name in SCRIPTS {
            // Each script may change the directory in which the next one is found.
            let dir =
                working_dir.clone().unwrap_or_default().join(variables.get(SCRIPT_DIR_VARIABLE));
            problems.extend(read_script(&dir.join(name), &mut variables));
            let beside = conf_dir.join(name);
            if beside.exists() && beside.canonicalize().ok() != dir.join(name).canonicalize().ok() {
                problems.push(format!(
                    "{}: ZooKeeper seems to take its scripts from another directory, so it is \
                     unknown whether this one applies; {REMEDY}",
                    beside.display()
                ));
            }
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

/// Applies a script, if it exists. Returns the problem at which reading stopped.
fn read_script(file: &Path, variables: &mut ShellVariables) -> Option<String> {
    let name = file.display().to_string().replace(UNKNOWN, "?");
    let problem = match text::read_lossy(file) {
        Ok(text) => variables.read(&name, &text).err()?.to_string(),
        Err(error) if error.kind() == ErrorKind::NotFound => return None,
        Err(error) => format!("{name}: {error}"),
    };
    Some(format!("{problem}; the options in the rest of this file are unknown, so {REMEDY}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the options of a unit with these lines, and the number of problems. `@` stands for a
    /// directory that has `java.env` files in `own`, `zk/conf` and `other`.
    fn options(lines: &str) -> (String, usize) {
        let top = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(top.path().join("zk/bin")).unwrap();
        for dir in ["own", "zk/conf", "other"] {
            std::fs::create_dir(top.path().join(dir)).unwrap();
            std::fs::write(top.path().join(dir).join("java.env"), format!("JVMFLAGS=-Dfrom={dir}"))
                .unwrap();
        }
        let unit = SystemdUnit::with_service(&lines.replace('@', top.path().to_str().unwrap()));
        let scripts = StartScripts::read(&top.path().join("own"), Some(&unit), "");
        (scripts.options().join(" "), scripts.problems.len())
    }

    #[test]
    fn the_scripts_come_from_the_directory_that_zk_server_uses() {
        for (lines, dir) in [
            ("ExecStart=@/zk/bin/zkServer.sh start @/own/zoo.cfg", "zk/conf"),
            ("ExecStart=-/bin/bash @/zk/bin/zkServer.sh start @/own/zoo.cfg", "zk/conf"),
            ("ExecStart=@/zk/bin/zkServer.sh --config @/other start", "other"),
            ("Environment=ZOOCFGDIR=@/other\nExecStart=@/zk/bin/zkServer.sh start", "other"),
            ("WorkingDirectory=@\nExecStart=@/zk/bin/zkServer.sh --config other start", "other"),
            ("Environment=ZK=@/zk\nExecStart=/bin/bash ${ZK}/bin/zkServer.sh start", "zk/conf"),
            ("ExecStart=@/missing/bin/zkServer.sh start", "own"),
        ] {
            // The script next to zoo.cfg is reported if it is not the one that runs.
            let problems = usize::from(dir != "own");
            assert_eq!(options(lines), (format!("-Dfrom={dir}"), problems), "{lines}");
        }
    }

    #[test]
    fn an_unknown_environment_keeps_the_options_of_the_command() {
        let lines = "ExecStart=/bin/java -Da=1 Main\nUnsetEnvironment=A";
        assert_eq!(options(lines), ("-Dfrom=own -Da=1".to_owned(), 1));
    }
}
