//! Extracts settings from the Java options in environment variables.
//!
//! Java interprets the quotes in the variables that it reads itself. The start scripts only split
//! the other variables at whitespace, so a quote in them is an ordinary character.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use super::essential::{is_essential, tunes_disabled_feature};
use super::java_arguments::{expand_option_files, option_file, split_jvm_options};
use super::key::SettingRiskArea;

const QUOTES: [char; 2] = ['"', '\''];

/// The variables that hold Java options, in the order in which they reach Java under `zkServer.sh`.
///
/// The flag is true for variables that the JVM reads itself. These are called shared, because they
/// are often set for every program on a host.
pub const OPTION_VARIABLES: [(&str, bool); 5] = [
    ("JAVA_TOOL_OPTIONS", true),
    ("JDK_JAVA_OPTIONS", true),
    ("SERVER_JVMFLAGS", false),
    ("JVMFLAGS", false),
    ("_JAVA_OPTIONS", true),
];

/// The prefixes of the Java properties that a ZooKeeper server reads.
pub const SERVER_PROPERTY_PREFIXES: [&str; 6] = [
    "zookeeper.",
    "java.security.auth.",
    "java.security.krb5.",
    "jute.",
    "znode.",
    "readonlymode.",
];

/// Properties of ZooKeeper's client whose names look like `server.N` lines.
const CLIENT_PROPERTIES: [&str; 2] = ["zookeeper.server.principal", "zookeeper.server.realm"];

/// The options with which a ZooKeeper server exports its metrics through the JVM.
const MONITORING_OPTIONS: [&str; 2] = ["-javaagent", "-Dcom.sun.management.jmxremote.port"];

/// The reason why monitoring through the JVM has no effect.
pub const NO_JMX: &str = "zk-agent has no JMX and loads no Java agents";
/// The replacement for monitoring through the JVM.
pub const NO_JMX_REMEDY: &str = "for Prometheus metrics, set \
    metricsProvider.className=PrometheusMetricsProvider and metricsProvider.httpPort";

/// Returns the name of an option that loads a Java agent or opens a JMX port. Its value is left
/// out, because it may contain a password.
pub fn monitoring_option(arguments: &[String]) -> Option<&'static str> {
    MONITORING_OPTIONS.into_iter().find(|name| {
        arguments.iter().any(|argument| argument.trim_start_matches(QUOTES).starts_with(name))
    })
}

/// Returns the key that a Java option sets.
pub fn key_from_option(option: &str) -> &str {
    option.strip_prefix("zookeeper.").unwrap_or(option)
}

/// Returns the name and value of a `-Dname=value` option.
pub fn defined_property(option: &str) -> Option<(&str, &str)> {
    option.strip_prefix("-D")?.split_once('=')
}

/// Where a Java option was given, ordered from the most to the least specific to this server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum OptionOrigin {
    CommandLine,
    ServerVariable,
    SharedVariable,
    OptionFile,
}

/// A `-Dname=value` option.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JavaOption {
    pub name: String,
    pub value: String,
    /// The most specific of the places that give this name the same value.
    pub origin: OptionOrigin,
}

impl JavaOption {
    /// Returns the key that the option sets.
    pub fn key(&self) -> &str {
        key_from_option(&self.name)
    }

    /// Returns whether the option may be meant for another program.
    pub fn is_shared(&self) -> bool {
        match self.origin {
            OptionOrigin::CommandLine => false,
            OptionOrigin::ServerVariable => self.is_connection_string(),
            OptionOrigin::SharedVariable | OptionOrigin::OptionFile => true,
        }
    }

    /// Returns whether the option is an application's list of `host:port` pairs. A list of ensemble
    /// members would have two ports for each host.
    fn is_connection_string(&self) -> bool {
        self.name == "zookeeper.servers"
            && self.value.split(',').all(|server| server.matches(':').count() == 1)
    }
}

/// The `-Dname=value` options on the command line, in environment variables and in option files.
#[derive(Clone, Debug, Default)]
pub struct JavaOptions {
    /// The options in the order in which Java receives them.
    pub properties: Vec<JavaOption>,
    /// The words of the variables that look like options if quotes are disregarded. Release 36ea124
    /// applied all of them, so they can locate its data even if they are not among `properties`.
    pub literal: Vec<JavaOption>,
    pub ignored: Vec<IgnoredJavaOption>,
}

impl JavaOptions {
    /// Collects the server's options from all [`OPTION_VARIABLES`]. `variable` looks up an
    /// environment variable, and `resolve` maps the path of an option file to the path to open.
    pub fn of_server(
        variable: impl Fn(&str) -> String,
        resolve: impl Fn(&Path) -> PathBuf,
    ) -> JavaOptions {
        let mut options = JavaOptions::default();
        for (name, _) in OPTION_VARIABLES {
            options.add(name, &variable(name), &resolve);
        }
        options.properties.retain(|option| !CLIENT_PROPERTIES.contains(&option.name.as_str()));
        options
    }

    /// Reads the options in a single variable.
    pub fn of_variable(variable: &str, flags: &str) -> JavaOptions {
        let mut options = JavaOptions::default();
        options.add(variable, flags, &Path::to_path_buf);
        options
    }

    /// Appends an option. Repeated options all get the most specific of their origins.
    pub fn push(&mut self, mut option: JavaOption) {
        for earlier in &mut self.properties {
            if earlier.name == option.name && earlier.value == option.value {
                option.origin = option.origin.min(earlier.origin);
                earlier.origin = option.origin;
            }
        }
        self.properties.push(option);
    }

    fn add(&mut self, variable: &str, flags: &str, resolve: &impl Fn(&Path) -> PathBuf) {
        let is_shared = OPTION_VARIABLES.contains(&(variable, true));
        let origin =
            if is_shared { OptionOrigin::SharedVariable } else { OptionOrigin::ServerVariable };
        let property = |argument: &str| {
            let (name, value) = defined_property(argument)?;
            (!is_shared || has_server_prefix(name)).then(|| JavaOption {
                name: name.to_owned(),
                value: value.to_owned(),
                origin,
            })
        };
        let arguments =
            if is_shared { split_shared_flags(flags) } else { split_script_flags(flags) };
        self.literal.extend(flags.split_whitespace().filter_map(property));

        let (expanded, unreadable) = expand_option_files(&arguments, resolve);
        for argument in &expanded {
            let Some(mut option) = property(argument) else { continue };
            if !arguments.contains(argument) {
                option.origin = OptionOrigin::OptionFile;
            }
            self.push(option);
        }
        if let Some(name) = monitoring_option(&expanded) {
            self.ignored.push(IgnoredJavaOption {
                variable: variable.to_owned(),
                subject: name.to_owned(),
                reason: NO_JMX.to_owned(),
                remedy: NO_JMX_REMEDY,
                may_protect: false,
            });
        }
        for (path, error) in unreadable {
            let is_missing = matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory);
            self.ignored.push(IgnoredJavaOption {
                variable: variable.to_owned(),
                subject: path.display().to_string(),
                reason: format!(
                    "cannot read this option file, which may contain security settings: {error}"
                ),
                remedy: "make the file readable, or remove it from the variable",
                may_protect: !is_shared && !is_missing,
            });
        }

        let intended =
            flags.split_whitespace().filter_map(|word| property(word.trim_matches(QUOTES)));
        for JavaOption { name, value, .. } in intended {
            let key = key_from_option(&name);
            let Some(row) = super::find(key) else { continue };
            if self.properties.iter().all(|applied| applied.name != name) {
                self.ignored.push(IgnoredJavaOption {
                    variable: variable.to_owned(),
                    subject: key.to_owned(),
                    reason: "the quotes in this variable hide the option".to_owned(),
                    remedy: "remove the quotes, or move the setting to the configuration file",
                    may_protect: row.decides == Some(SettingRiskArea::Access)
                        && is_essential(key, &value),
                });
            }
        }
    }
}

/// An option file that cannot be read, a setting that misplaced quotes hide, or JMX monitoring.
#[derive(Clone, Debug, thiserror::Error)]
#[error("${variable}: {subject}: {reason}; {remedy}")]
pub struct IgnoredJavaOption {
    pub variable: String,
    /// The path of the file, the key of the setting, or the name of the option.
    pub subject: String,
    pub reason: String,
    pub remedy: &'static str,
    may_protect: bool,
}

impl IgnoredJavaOption {
    /// Returns whether the option loads a Java agent or opens a JMX port.
    pub fn is_for_monitoring(&self) -> bool {
        MONITORING_OPTIONS.contains(&self.subject.as_str())
    }

    /// Returns whether the server could lack a protection without this option. `value_of` returns
    /// the configured value of a key.
    pub fn may_drop_protection<'a>(&self, value_of: impl Fn(&str) -> Option<&'a str>) -> bool {
        self.may_protect
            && value_of(&self.subject).is_none()
            && !tunes_disabled_feature(&self.subject, value_of)
    }
}

/// Splits a variable as Java does, unless quotes would merge a setting with another option.
///
/// Release 36ea124 applied the settings between such quotes, which Docker's environment files and
/// Compose's lists pass on literally. However, text in the quoted value of another option may be
/// meant for another program, so it is dropped if it may relax access control.
fn split_shared_flags(flags: &str) -> Vec<String> {
    let is_setting =
        |word: &str| defined_property(word).is_some_and(|(name, _)| has_server_prefix(name));
    let arguments = split_jvm_options(flags);
    let merges_options = arguments.iter().any(|argument| {
        argument.split_whitespace().any(is_setting)
            && argument.split_whitespace().skip(1).any(is_option)
    });
    if !merges_options {
        return arguments;
    }

    let nested_grants: Vec<&str> = arguments
        .iter()
        .filter(|argument| !is_quoted_list(argument, flags))
        .flat_map(|argument| argument.split_whitespace().skip(1))
        .filter(|word| may_relax_access(word))
        .collect();
    let mut words = split_script_flags(flags);
    words.retain(|word| {
        arguments.contains(word) || !nested_grants.contains(&word.trim_end_matches(QUOTES))
    });
    words
}

/// Returns whether an argument of `flags` looks like several options in one pair of quotes, rather
/// than a single option whose value contains other options.
fn is_quoted_list(argument: &str, flags: &str) -> bool {
    let first = argument.split(char::is_whitespace).next().unwrap_or_default();
    let follows_quote = QUOTES.iter().any(|quote| flags.contains(&format!("{quote}{first}")));
    let has_option_value = defined_property(first).is_some_and(|(_, value)| is_option(value));
    follows_quote && !has_option_value
}

/// Returns whether an option grants access, resets a protection or names an option file.
fn may_relax_access(option: &str) -> bool {
    let Some((name, value)) = defined_property(option) else {
        return option_file(option).is_some();
    };
    super::find(key_from_option(name)).is_some_and(|key| {
        key.is_permissive
            || (key.decides == Some(SettingRiskArea::Access) && key.defaults_to(value))
    })
}

fn is_option(word: &str) -> bool {
    word.starts_with("-D") || word.starts_with("-X")
}

fn has_server_prefix(name: &str) -> bool {
    SERVER_PROPERTY_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

/// Splits a variable as a start script does, but tolerates quotes around an option file.
fn split_script_flags(flags: &str) -> Vec<String> {
    let argument = |word: &str| {
        let unquoted = word.replace(QUOTES, "");
        if option_file(&unquoted).is_some() { unquoted } else { word.to_owned() }
    };
    flags.split_whitespace().map(argument).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(variable: impl Fn(&str) -> String) -> Vec<JavaOption> {
        JavaOptions::of_server(variable, Path::to_path_buf).properties
    }

    #[test]
    fn a_connection_string_is_shared_in_any_variable() {
        for (servers, is_shared) in [("a:2181,b:2181", true), ("a:2888:3888,b:2888:3888", false)] {
            let all = options(|_| format!("-Dzookeeper.servers={servers}"));
            let shared: Vec<_> = all.iter().map(JavaOption::is_shared).collect();
            assert_eq!(shared, [is_shared; OPTION_VARIABLES.len()], "{servers}");
        }
    }

    #[test]
    fn an_option_in_javas_own_variables_may_be_quoted() {
        let all = options(|name| match name {
            "JAVA_TOOL_OPTIONS" => "\"-Djute.a=1\" '-Djute.b=2'".to_owned(),
            "_JAVA_OPTIONS" => "-Djute.c=it's -Djute.d=4".to_owned(),
            _ => String::new(),
        });
        let values: Vec<_> = all.iter().map(|option| option.value.as_str()).collect();
        assert_eq!(values, ["1", "2", "it's", "4"]);
    }

    #[test]
    fn quotes_around_several_options_are_ordinary_characters() {
        for (flags, expected) in [
            ("'-Xms1g -Dzookeeper.dataDir=/a -Xmx1g'", vec!["/a"]),
            ("'-Dzookeeper.sslQuorum=false -Xmx1g'", vec![]),
            ("-XX:OnError='report -Dx=1' -Dzookeeper.superUser='a - b'", vec!["a - b"]),
            ("-Dzookeeper.superUser=a -Dchild='-Xmx1g -Dzookeeper.superUser=b'", vec!["a"]),
            ("-Dzookeeper.superUser=a -Dchild='-Xmx1g -Dzookeeper.superUser=a'", vec!["a"]),
            ("'-Dchild=-Xms1g -Dzookeeper.skipACL=yes -Xmx1g'", vec![]),
            ("'-Xms1g -Dname='a' -Dzookeeper.skipACL=yes -Xmx1g'", vec!["yes"]),
            ("-Dchild='-Xms1g -Dzookeeper.sessionRequireClientSASLAuth=false -Xmx1g'", vec![]),
        ] {
            let all = JavaOptions::of_variable("JAVA_TOOL_OPTIONS", flags).properties;
            let values: Vec<_> = all.iter().map(|option| option.value.as_str()).collect();
            assert_eq!(values, expected, "{flags}");
        }
    }

    #[test]
    fn the_value_of_another_option_grants_no_access_and_loses_no_protection() {
        let keys =
            crate::keys::all().filter(|key| key.decides.is_some() && !key.name.contains('*'));
        for key in keys {
            for quote in QUOTES {
                let inner = format!("{quote}-Xms1g -Dzookeeper.{}=1 -Xmx1g{quote}", key.name);
                let enclosed = JavaOptions::of_variable("JAVA_TOOL_OPTIONS", &inner);
                assert_eq!(enclosed.properties.len(), 1, "{inner}");

                let flags = format!("-Dchild.options={inner}");
                let nested = JavaOptions::of_variable("JAVA_TOOL_OPTIONS", &flags);
                assert_eq!(nested.properties.is_empty(), key.is_permissive, "{flags}");
                assert_eq!(nested.ignored.len(), usize::from(key.is_permissive), "{flags}");
            }
        }
    }

    #[test]
    fn an_option_file_in_the_value_of_another_option_is_not_read() {
        let words = split_shared_flags("@own -Dchild='-Xms1g -Djute.a=1 @nested'");
        assert_eq!(words, ["@own", "-Dchild='-Xms1g", "-Djute.a=1"]);
    }

    #[test]
    fn of_javas_own_variables_only_the_servers_options_count() {
        let all = options(|name| match name {
            "JAVA_TOOL_OPTIONS" => "-Xmx1g -DdataDir=/a -Dzookeeper.skipACL=yes".to_owned(),
            "JVMFLAGS" => "-DskipACL=no -Dzookeeper.server.principal=zk".to_owned(),
            _ => String::new(),
        });
        let all: Vec<_> =
            all.iter().map(|JavaOption { name, value, .. }| format!("{name}={value}")).collect();
        assert_eq!(all, ["zookeeper.skipACL=yes", "skipACL=no"]);
    }
}
