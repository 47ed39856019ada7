//! Plans how to convert a ZooKeeper configuration for zk-agent, without changing any files.
//!
//! Keys keep their values unless they refer to paths, and Java properties become keys. Each warning
//! from `check-config` is added to the row for its key.

use std::collections::BTreeSet;
use std::path::PathBuf;

use zk_config::keys::option_file;
use zk_config::names::ADMIN_SWITCH;
use zk_config::shell::UNKNOWN;
use zk_config::warning_kind::{WarningKind, WarningText};
use zk_secure::store::NO_TRUST_ATTRIBUTE_WARNING;
use zk_wire::properties::{PropertiesDocument, is_secret};

use self::SettingDisposition::{Changed, Ignored, Kept, Renamed, Unknown, Unreadable, Unsupported};
use super::access_check::{RequiredSettings, controls_access};
use super::behavior_changes;
use super::discovered_settings::{DiscoveredSettings, is_ignored_in_file, key_of_option};
use super::newest_data::ServerProgram;
use super::request_limit::REQUEST_LIMIT;
use crate::base::failure::Result;
use crate::base::zoo_cfg::DYNAMIC_CONFIG_FILE;

/// The prefixes of properties that make Java itself reject clients. zk-agent has no equivalent
/// keys.
const JAVA_SECURITY_PREFIXES: &[&str] = &[
    "java.security.properties",
    "jdk.tls.server.protocols",
    "jdk.tls.server.cipherSuites",
    "com.sun.net.ssl.checkRevocation",
];

const JVM_ONLY_REMARK: &str = "applies only to the Java virtual machine";

/// The prefixes of the logging properties that ZooKeeper's start script sets.
const LOGGING_PREFIXES: &[&str] =
    &["log.", "root.logger", "console.", "tracelog.", "jmx.", "logback."];

/// The outcome of the migration for one setting. `Unreadable` and all later variants block it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SettingDisposition {
    /// The setting is copied unchanged.
    Kept,
    /// The setting gets a new value, or is converted from a Java property.
    Renamed,
    /// The setting has a different meaning or default in zk-agent.
    Changed,
    /// The setting has no effect in zk-agent.
    Ignored,
    /// The server would be unable to read the file that the setting refers to.
    Unreadable,
    /// The setting cannot be migrated.
    Unsupported,
    /// A Java option cannot be read or converted. `--options-taken` overrides this.
    Unknown,
}

impl SettingDisposition {
    /// Returns the label that is shown in the plan.
    pub fn name(self) -> &'static str {
        match self {
            Kept => "kept",
            Renamed => "renamed",
            Changed => "changed",
            Ignored => "ignored",
            Unreadable => "unreadable",
            Unsupported | Unknown => "unsupported",
        }
    }
}

/// One setting in the migration plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlanRow {
    /// The original key or Java option.
    pub key: String,
    /// The original value.
    pub value: String,
    pub disposition: SettingDisposition,
    /// The new value, or an explanation of the disposition.
    pub remark: String,
}

impl PlanRow {
    pub fn new(
        key: &str,
        value: &str,
        disposition: SettingDisposition,
        remark: impl Into<String>,
    ) -> PlanRow {
        PlanRow { key: key.to_owned(), value: value.to_owned(), disposition, remark: remark.into() }
    }

    /// Returns the corresponding key in zk-agent's configuration file, if there is one.
    pub fn new_key(&self) -> Option<&str> {
        if self.disposition == Ignored {
            return None;
        }
        match self.key.strip_prefix("-D") {
            Some(property) => key_of_option(property),
            None => Some(self.key.as_str()),
        }
    }

    /// Returns whether this setting blocks the migration.
    pub fn blocks_migration(&self) -> bool {
        self.disposition >= Unreadable
    }
}

/// The result of `check-config`.
pub enum ConfigCheckResult {
    /// The file was rejected. Contains the line number (0 for the whole file) and the message.
    Rejected(usize, String),
    /// The file was accepted. Contains the key and text of each warning.
    Accepted(Vec<(String, WarningText)>),
}

/// The new configuration, together with the outcome for each original setting.
#[derive(Clone, Debug, Default)]
pub struct MigrationPlan {
    /// The new configuration file. Ignored keys are kept, to make a manual rollback easier.
    pub file: PropertiesDocument,
    pub rows: Vec<PlanRow>,
    /// The keys in `file` that have no effect in zk-agent.
    pub ignored_keys: BTreeSet<String>,
}

impl MigrationPlan {
    /// Returns whether any setting blocks the migration.
    pub fn is_blocked(&self) -> bool {
        self.rows.iter().any(PlanRow::blocks_migration)
    }

    /// Returns the settings that zk-agent must run with. Paths are resolved, so call this only
    /// after the files that the plan refers to exist.
    pub fn required_settings(&self) -> RequiredSettings {
        let discovered = DiscoveredSettings::from_file(self.file.clone());
        RequiredSettings {
            settings: discovered.effective_settings(ServerProgram::ZkAgent),
            ignored_keys: self.ignored_keys.clone(),
        }
    }

    /// Updates the row for a key of the new file, or adds a row. A row that already blocks the
    /// migration is never overwritten.
    pub fn mark(&mut self, key: &str, disposition: SettingDisposition, remark: &str) {
        match self.rows.iter_mut().find(|row| row.new_key() == Some(key)) {
            Some(row) if !row.blocks_migration() => {
                row.disposition = disposition;
                row.remark = remark.to_owned();
            }
            Some(row) if row.remark == remark || disposition < Unreadable => {}
            _ => self.rows.push(PlanRow::new(key, "", disposition, remark)),
        }
    }

    fn add_keys(
        &mut self,
        discovered: &DiscoveredSettings,
        destination: Option<&DestinationPaths>,
    ) {
        for (key, value) in discovered.keys() {
            let resolved = discovered.resolve_path(key, &value);
            let (disposition, new, remark) = match (key, destination) {
                (DYNAMIC_CONFIG_FILE, _) if discovered.dynamic.is_none() => {
                    // Without a membership, the server would start standalone and accept writes on
                    // its own.
                    let reason = "no such file next to zoo.cfg or in its parent directory; use an \
                                  absolute path in zoo.cfg";
                    (Unsupported, None, reason.to_owned())
                }
                (DYNAMIC_CONFIG_FILE, Some(DestinationPaths { dynamic: Some(path), .. }))
                | ("dataLogDir", Some(DestinationPaths { log: Some(path), .. }))
                | ("dataDir", Some(DestinationPaths { data: path, .. })) => {
                    (Renamed, Some(path.display().to_string()), path.display().to_string())
                }
                ("dataLogDir", Some(DestinationPaths { data, .. })) => (
                    Renamed,
                    None,
                    format!("{}: logs are stored with the snapshots", data.display()),
                ),
                _ if is_ignored_in_file(key) && discovered.property(key).is_some() => {
                    (Ignored, None, format!("ZooKeeper reads -D{key} instead"))
                }
                _ if is_ignored_in_file(key)
                    && controls_access(key)
                    && discovered.is_running
                    && !value.is_empty() =>
                {
                    let reason = "ZooKeeper ignores this key, but zk-agent would apply it, which \
                                  changes which clients have access; remove the key, and add it \
                                  again after the migration";
                    (Unsupported, None, reason.to_owned())
                }
                _ if is_ignored_in_file(key) => {
                    let message = "zk-agent applies this key, but ZooKeeper ignores it in zoo.cfg";
                    (Changed, Some(resolved), message.to_owned())
                }
                _ if resolved != value => (Renamed, Some(resolved.clone()), resolved),
                _ => (Kept, Some(resolved), String::new()),
            };

            let is_repeated =
                discovered.file.entries().filter(|(existing, _)| *existing == key).count() > 1;
            match new {
                Some(new) if new != value || is_repeated => self.file.set(key, &new),
                Some(_) => {}
                None => self.file.remove(|existing| existing == key),
            }
            self.rows.push(PlanRow::new(key, &value, disposition, remark));
        }
    }

    /// Turns Java properties into keys.
    fn add_options(&mut self, discovered: &DiscoveredSettings) {
        for (name, value) in &discovered.properties {
            let is_logging =
                |key: &&str| LOGGING_PREFIXES.iter().any(|start| key.starts_with(start));
            let affects_access =
                JAVA_SECURITY_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
                    && value != "false";
            let (disposition, remark) = match (key_of_option(name), value.contains(UNKNOWN)) {
                (None, _) if affects_access => {
                    let reason = "Java uses this option for access control, and zk-agent has no \
                                  equivalent key; configure the same restriction in zoo.cfg or \
                                  krb5.conf, then add --options-taken";
                    (Unknown, reason.to_owned())
                }
                (None, _) if name.starts_with("zookeeper.") => {
                    (Ignored, "ZooKeeper does not read this option".to_owned())
                }
                (None, _) => (Ignored, JVM_ONLY_REMARK.to_owned()),
                (Some(key), _) if is_logging(&key) => (Ignored, JVM_ONLY_REMARK.to_owned()),
                (Some(key), _) if self.file.entries().any(|(existing, _)| existing == key) => {
                    (Ignored, format!("zoo.cfg sets {key}"))
                }
                (Some(_), true) => {
                    let option = format!("-D{name}={value}");
                    (Unknown, discovered.scripts.describe_unknown(&option))
                }
                (Some(key), false) => {
                    self.file.set(key, &discovered.resolve_path(key, value));
                    (Renamed, format!("{key} in zoo.cfg"))
                }
            };
            // Hide the values of unknown properties, because a JAAS file may use them as passwords.
            let is_known = key_of_option(name).is_some() || disposition != Ignored;
            let shown = if is_known { value.replace(UNKNOWN, "?") } else { String::new() };
            self.rows.push(PlanRow::new(&format!("-D{name}"), &shown, disposition, remark));
        }

        for option in &discovered.options {
            let shown = option.replace(UNKNOWN, "?");
            let key = if is_secret(&shown) {
                shown.split('=').next().unwrap_or_default()
            } else {
                &shown
            };
            // An unknown word may expand to any option, and an unknown -D to any property.
            let may_set = !option.starts_with('-') || option.starts_with("-D");
            if may_set && option.contains(UNKNOWN) || option_file(option).is_some() {
                let remark = discovered.scripts.describe_unknown(option);
                self.rows.push(PlanRow::new(key, "", Unknown, remark));
            } else {
                self.rows.push(PlanRow::new(key, "", Ignored, JVM_ONLY_REMARK));
            }
        }
    }

    /// Runs `check` repeatedly, marking and omitting each rejected key until the rest of the file
    /// is accepted. Returns the warnings from the last run.
    fn drop_refused(
        &mut self,
        check: &mut ConfigChecker<'_>,
    ) -> Result<Vec<(String, WarningText)>> {
        let mut file = self.file.clone();
        loop {
            let (line_number, reason) = match check(&file)? {
                ConfigCheckResult::Accepted(warnings) => return Ok(warnings),
                ConfigCheckResult::Rejected(line_number, reason) => (line_number, reason),
            };
            let entries = zk_wire::properties::parse_bytes(&file.bytes()).unwrap_or_default();
            let Some(entry) = entries.into_iter().find(|entry| entry.line == line_number) else {
                self.rows.push(PlanRow::new("zoo.cfg", "", Unsupported, reason));
                return Ok(Vec::new());
            };

            let is_option =
                |row: &PlanRow| row.key.starts_with("-D") && row.new_key() == Some(&entry.key);
            if self.rows.iter().any(is_option) && !controls_access(&entry.key) {
                self.mark(
                    &entry.key,
                    Unknown,
                    &format!("{reason}, or add --options-taken to drop it"),
                );
                self.file.remove(|key| key == entry.key);
            } else {
                self.mark(&entry.key, Unsupported, &reason);
            }
            file.remove(|key| key == entry.key);
        }
    }

    fn add_warning(&mut self, key: &str, kind: WarningKind, text: &str) {
        if text.ends_with(NO_TRUST_ATTRIBUTE_WARNING) {
            // Warnings about the trust store are reported under the key store's key.
            self.mark(&key.replace("keyStore", "trustStore"), Unsupported, text);
        } else if kind == WarningKind::FailsOnHost
            || kind == WarningKind::NotImplemented && controls_access(key)
        {
            self.mark(key, Unsupported, text);
        } else if matches!(kind, WarningKind::Unused | WarningKind::NotImplemented) {
            self.mark(key, Ignored, text);
            // Java's security keys are always compared, because their files determine client
            // identities.
            if !key.starts_with("java.security.") {
                self.ignored_keys.insert(key.to_owned());
            }
        } else if key.ends_with("ciphersuites")
            || key.ends_with("enabledProtocols")
            || key == REQUEST_LIMIT
        {
            self.mark(key, Changed, text);
        } else if let Some(row) = self.rows.iter().find(|row| row.new_key() == Some(key)) {
            self.mark(key, row.disposition, text);
        }
    }
}

/// A callback that runs `check-config` on a configuration.
pub type ConfigChecker<'a> = dyn FnMut(&PropertiesDocument) -> Result<ConfigCheckResult> + 'a;

/// The paths that zk-agent will use.
pub struct DestinationPaths {
    /// The data directory.
    pub data: PathBuf,
    /// The log directory, if it differs from the data directory.
    pub log: Option<PathBuf>,
    /// The dynamic configuration file, if there is one.
    pub dynamic: Option<PathBuf>,
}

/// Builds the migration plan. Without a `destination`, the data stays in its current directories.
pub fn plan(
    discovered: &DiscoveredSettings,
    destination: Option<&DestinationPaths>,
    check: &mut ConfigChecker<'_>,
) -> Result<MigrationPlan> {
    let mut plan = MigrationPlan { file: discovered.file.clone(), ..MigrationPlan::default() };
    plan.add_keys(discovered, destination);
    if let Some(DestinationPaths { log: Some(log), .. }) = destination
        && plan.file.value("dataLogDir").is_none()
    {
        let log = log.display().to_string();
        plan.file.set("dataLogDir", &log);
        plan.mark("dataLogDir", Renamed, &log);
    }
    plan.add_options(discovered);
    let mut old = discovered.effective_settings(ServerProgram::ZooKeeper);
    // A migration in place does not write the file, so it can only warn.
    if destination.is_some() && behavior_changes::would_open_admin_port(&old, &discovered.release) {
        old.insert(ADMIN_SWITCH.to_owned(), "false".to_owned());
        plan.file.set(ADMIN_SWITCH, "false");
        let remark = "false, because ZooKeeper's admin port is closed";
        plan.mark(ADMIN_SWITCH, Renamed, remark);
    }
    for (key, WarningText { kind, text }) in plan.drop_refused(check)? {
        plan.add_warning(&key, kind, &text);
    }
    for (key, message) in behavior_changes::for_settings(&old, &discovered.release) {
        // zk-agent's default does not apply if the file has a value that ZooKeeper has ignored.
        if !is_ignored_in_file(key) || plan.file.value(key).is_none() {
            plan.mark(key, Changed, message);
        }
    }
    Ok(plan)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::migrate::discovered_settings::tests::discovered;
    use crate::commands::migrate::start_scripts::StartScripts;

    const CONFIG: &str = "# c\ntickTime=2000\ndataDir=/tmp/zookeeper\ndataLogDir=/log\n\
        clientPort=2181\nforceSync = no\nbogus=1\nsslQuorum=true\nclientPort=2199\n";

    fn stopped(config: &str, text: &str) -> DiscoveredSettings {
        let conf_dir = tempfile::tempdir().unwrap();
        std::fs::write(conf_dir.path().join("java.env"), text).unwrap();
        let scripts = StartScripts::read(conf_dir.path(), None, "");
        DiscoveredSettings::from_scripts(
            PropertiesDocument::parse(config.as_bytes()).unwrap(),
            scripts,
        )
    }

    fn text(plan: &MigrationPlan) -> String {
        String::from_utf8(plan.file.bytes()).unwrap()
    }

    const ENVIRONMENT: &str = "JAVA=/usr/bin/java\nJAVA_OPTS=\"-Xmx1g -Dzookeeper.skipACL=yes \
        -Dfoo=1 -Dzookeeper.forceSync=yes -Djute.maxbuffer=0x200000\"\n";

    fn disposition<'a>(plan: &'a MigrationPlan, key: &str) -> &'a PlanRow {
        plan.rows.iter().find(|row| row.key == key).unwrap_or_else(|| panic!("{key}: {plan:?}"))
    }

    #[test]
    fn a_trust_store_in_which_java_trusts_nothing_stops_the_migration() {
        let discovered = discovered("ssl.trustStore.location=/t\n", "-Dbob.pw=hidden");
        let warning = (
            "ssl.keyStore.location".to_owned(),
            format!("/t: {NO_TRUST_ATTRIBUTE_WARNING}").into(),
        );
        let plan = plan(&discovered, None, &mut |_| {
            Ok(ConfigCheckResult::Accepted(vec![warning.clone()]))
        })
        .unwrap();
        assert!(disposition(&plan, "ssl.trustStore.location").blocks_migration());
        assert_eq!(
            disposition(&plan, "-Dbob.pw").value,
            "",
            "a JAAS file may take a password from it"
        );
    }

    #[test]
    fn each_key_gets_a_disposition() {
        let discovered = stopped(CONFIG, ENVIRONMENT);
        let destination = DestinationPaths { data: "/new".into(), log: None, dynamic: None };
        let mut check_count = 0;
        let plan = plan(&discovered, Some(&destination), &mut |file| {
            let text = String::from_utf8(file.bytes()).unwrap();
            check_count += 1;
            let index = text.lines().position(|line| line.starts_with("sslQuorum"));
            Ok(match index {
                Some(index) => {
                    ConfigCheckResult::Rejected(index + 1, "sslQuorum=true: later".to_owned())
                }
                None => ConfigCheckResult::Accepted(vec![(
                    "bogus".to_owned(),
                    WarningKind::Unused.with("has no effect"),
                )]),
            })
        })
        .unwrap();
        assert_eq!(check_count, 2);
        assert!(plan.is_blocked());
        let expected = [
            ("tickTime", SettingDisposition::Kept),
            ("dataDir", SettingDisposition::Renamed),
            ("dataLogDir", SettingDisposition::Renamed),
            ("bogus", SettingDisposition::Ignored),
            ("sslQuorum", SettingDisposition::Unsupported),
            ("-Xmx1g", SettingDisposition::Ignored),
            ("-Dfoo", SettingDisposition::Ignored),
            ("-Dzookeeper.forceSync", SettingDisposition::Ignored),
            ("-Dzookeeper.skipACL", SettingDisposition::Renamed),
            ("-Djute.maxbuffer", SettingDisposition::Renamed),
        ];
        for (key, wanted) in expected {
            assert_eq!(disposition(&plan, key).disposition, wanted, "{key}");
        }
        assert_eq!(
            text(&plan),
            "# c\ntickTime=2000\ndataDir=/new\nclientPort=2199\nforceSync = no\nbogus=1\n\
             sslQuorum=true\nskipACL=yes\njute.maxbuffer=0x200000\n"
        );
    }

    #[test]
    fn security_settings_are_not_dropped_silently() {
        let discovered = stopped(
            "dataDir=/d\nsecureClientPort=2281\nssl.quorum.keyStore.location=/q\n\
             authProvider.1=org.example.Own\nssl.sslProvider=JDK\n",
            "JVMFLAGS=\"-Dzookeeper.ssl.keyStore.location=/k -Djava.security.krb5.conf=/r \
                 -Djava.security.auth.login.config=/j\"",
        );
        let destination = DestinationPaths { data: "/new".into(), log: None, dynamic: None };
        let warnings = [
            ("ssl.quorum.keyStore.location", WarningKind::NotImplemented),
            ("authProvider.1", WarningKind::NotImplemented),
            ("ssl.sslProvider", WarningKind::Unused),
        ];
        let warnings = warnings.map(|(key, kind)| (key.to_owned(), kind.with("why"))).to_vec();
        let plan = plan(&discovered, Some(&destination), &mut |_| {
            Ok(ConfigCheckResult::Accepted(warnings.clone()))
        })
        .unwrap();
        for (key, wanted) in [
            ("ssl.quorum.keyStore.location", SettingDisposition::Unsupported),
            ("authProvider.1", SettingDisposition::Unsupported),
            ("ssl.sslProvider", SettingDisposition::Ignored),
            ("secureClientPort", SettingDisposition::Kept),
            ("-Dzookeeper.ssl.keyStore.location", SettingDisposition::Renamed),
            ("-Djava.security.auth.login.config", SettingDisposition::Renamed),
            ("-Djava.security.krb5.conf", SettingDisposition::Renamed),
        ] {
            assert_eq!(disposition(&plan, key).disposition, wanted, "{key}");
        }
        let text = text(&plan);
        assert!(text.contains("\nssl.keyStore.location=/k\n"), "{text}");
        assert!(
            text.ends_with("\njava.security.krb5.conf=/r\njava.security.auth.login.config=/j\n"),
            "{text}"
        );
    }

    #[test]
    fn unresolved_values_stop_the_migration() {
        let flags = "JVMFLAGS=\"-Xmx$HEAP -Djute.maxbuffer=$SIZE -Dfoo=$BAR $MORE @/options\"";
        let config = "dataDir=/d\ndynamicConfigFile=conf/members\n";
        let discovered = stopped(config, flags);
        let destination = DestinationPaths { data: "/new".into(), log: None, dynamic: None };
        let plan = plan(&discovered, Some(&destination), &mut |_| {
            Ok(ConfigCheckResult::Accepted(Vec::new()))
        })
        .unwrap();
        assert_eq!(disposition(&plan, "-Xmx?").disposition, SettingDisposition::Ignored);
        assert_eq!(disposition(&plan, "-Dfoo").disposition, SettingDisposition::Ignored);
        let size = disposition(&plan, "-Djute.maxbuffer");
        assert_eq!((size.disposition, size.value.as_str()), (SettingDisposition::Unknown, "?"));
        assert!(size.remark.contains("java.env:1: this option depends"), "{size:?}");
        for word in ["?", "@/options"] {
            assert_eq!(disposition(&plan, word).disposition, SettingDisposition::Unknown);
        }
        assert_eq!(
            disposition(&plan, "dynamicConfigFile").disposition,
            SettingDisposition::Unsupported
        );
        assert_eq!(text(&plan), "dataDir=/new\n");
    }

    #[test]
    fn a_closed_admin_port_is_not_opened_silently() {
        const ADDRESS: &str = "admin.serverAddress=0.0.0.0\n";
        let outcome_at = |destination, config: &str, release: &[u32]| {
            let old = DiscoveredSettings { release: release.to_vec(), ..discovered(config, "") };
            let accept = &mut |_: &_| Ok(ConfigCheckResult::Accepted(Vec::new()));
            let plan = plan(&old, destination, accept).unwrap();
            let row = plan.rows.iter().find(|row| row.key == ADMIN_SWITCH);
            (plan.file.path(ADMIN_SWITCH), row.map(|row| row.disposition))
        };
        let destination = DestinationPaths { data: "/new".into(), log: None, dynamic: None };
        let outcome = |config, release| outcome_at(Some(&destination), config, release);
        assert_eq!(
            outcome_at(None, ADDRESS, &[3, 10, 0]),
            (None, Some(SettingDisposition::Changed))
        );
        assert_eq!(
            outcome(ADDRESS, &[3, 10, 0]),
            (Some("false".to_owned()), Some(SettingDisposition::Renamed))
        );
        assert_eq!(
            outcome("admin.enableServer=true\n", &[3, 10, 0]),
            (Some("true".to_owned()), Some(SettingDisposition::Kept))
        );
        assert_eq!(outcome("", &[3, 10, 0]), (None, None));
        assert_eq!(outcome(ADDRESS, &[3, 9, 7]), (None, None));
        assert_eq!(outcome(ADDRESS, &[]), (None, Some(SettingDisposition::Changed)));
    }

    #[test]
    fn only_settings_that_zookeeper_reads_are_carried_over() {
        let options = "-Dzookeeper.portUnification=true -Dzookeeper.dataLogDir=/x \
                       -Djute.maxbuffer=99 -Dcom.sun.net.ssl.checkRevocation=true \
                       -Dznode.container.maxPerMinute=5";
        let discovered = discovered("dataDir=d\njute.maxbuffer=77\nsasl.users=/u\n", options);
        let plan =
            plan(&discovered, None, &mut |_| Ok(ConfigCheckResult::Accepted(Vec::new()))).unwrap();
        let wanted = "dataDir=/srv/d\njute.maxbuffer=99\nznode.container.maxPerMinute=5\n";
        assert_eq!(text(&plan), wanted);
        let stopping =
            plan.rows.iter().filter(|row| row.blocks_migration()).map(|row| row.key.as_str());
        assert_eq!(Vec::from_iter(stopping), ["sasl.users", "-Dcom.sun.net.ssl.checkRevocation"]);
    }
}
