//! Verifies that a migration does not change authentication or access control.
//!
//! The check compares the settings of the old and new processes, and probes what an unauthenticated
//! client can do on each. The probe changes nothing, because its writes specify a version that no
//! znode has.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use zk_config::keys::SettingRiskArea::{Access, Data};
use zk_config::keys::{self, SettingKey};
use zk_config::names::ADMIN_SWITCH;
use zk_wire::properties::is_secret;

use super::discovered_settings::{DiscoveredSettings, ResolvedSettings, is_on, names_a_file};
use super::newest_data::ServerProgram;
use super::process::ServerProcess;
use crate::base::failure::{Result, exit, fail};
use crate::base::host;
use crate::base::zoo_cfg::{self, DYNAMIC_CONFIG_FILE};
use crate::ensemble::servers::CONFIG_ZNODE;
use crate::session::client_session::{ClientSession, ConnectOptions};
use crate::session::four_letter::connect;

/// A short timeout for the probe's session, which the server may not let it close without a login.
const PROBE_SESSION_TIMEOUT_MS: i32 = 6000;

/// How long a server may take to close its port after SIGTERM.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns whether a key controls which clients have access, or which data they see. An unknown key
/// does so if it belongs to a family of such keys.
pub fn controls_access(name: &str) -> bool {
    // The other membership keys are excluded, because the server rewrites most of them itself.
    let is_relevant =
        |key: SettingKey| matches!(key.decides, Some(Access | Data)) || name == "reconfigEnabled";
    let is_relevant_family = |key: SettingKey| key.family_contains(name) && is_relevant(key);
    keys::find(name).map_or_else(|| keys::all().any(is_relevant_family), is_relevant)
}

/// Formats a setting for a message, hiding secret values.
pub fn format_setting(key: &str, value: Option<&String>) -> String {
    match value {
        None => format!("no {key}"),
        Some(_) if is_secret(key) => format!("{key}=..."),
        Some(value) => format!("{key}={value}"),
    }
}

/// The settings that the new server must have.
#[derive(Clone, Debug, Default)]
pub struct RequiredSettings {
    pub settings: ResolvedSettings,
    /// The keys that are left out of the comparison, usually because zk-agent ignores them.
    pub ignored_keys: BTreeSet<String>,
}

impl RequiredSettings {
    /// Returns each key whose `actual` value differs, and whether the key affects access.
    ///
    /// ZooKeeper may need more keys than zk-agent for the same behavior, so its extra keys are
    /// reported only if they grant privileges.
    pub fn differences(
        &self,
        program: ServerProgram,
        actual: &ResolvedSettings,
    ) -> Vec<(String, bool)> {
        let is_agent = program == ServerProgram::ZkAgent;
        let grants_privilege =
            |key: &str| key.contains("super") || key == "skipACL" && actual[key] == "yes";
        let extra_keys =
            actual.keys().filter(|key| controls_access(key) && (is_agent || grants_privilege(key)));
        let keys: BTreeSet<&String> = self.settings.keys().chain(extra_keys).collect();
        let has_admin = match actual.get(ADMIN_SWITCH) {
            Some(value) => value.eq_ignore_ascii_case("true"),
            None => actual.keys().any(|key| key.starts_with("admin.")),
        };

        let differs = |key: &String| match (self.settings.get(key), actual.get(key)) {
            (Some(value), _) if key == ADMIN_SWITCH => {
                value.eq_ignore_ascii_case("true") != has_admin
            }
            (Some(path), Some(other)) if have_same_contents(key, path, other) => false,
            (Some(value), None) if is_agent && is_off_by_default(key, value) => false,
            (required, actual) => required != actual && !self.ignored_keys.contains(key),
        };
        let opens = |key: &str| key == ADMIN_SWITCH && has_admin && is_agent;
        let keys = keys.into_iter().filter(|key| differs(key));
        keys.map(|key| (key.clone(), controls_access(key) || opens(key))).collect()
    }

    /// Describes the differences that affect client access, if there are any.
    pub fn describe_access_differences(
        &self,
        program: ServerProgram,
        actual: &ResolvedSettings,
    ) -> Option<String> {
        let keys = self.differences(program, actual).into_iter();
        let keys = keys.filter(|(_, affects_access)| *affects_access);
        let pair = |(key, _): (String, bool)| {
            let required = format_setting(&key, self.settings.get(&key));
            format!("{} instead of {required}", format_setting(&key, actual.get(&key)))
        };
        let pairs: Vec<String> = keys.map(pair).collect();
        if pairs.is_empty() { None } else { Some(pairs.join(", ")) }
    }
}

/// Returns whether a setting disables a feature that is already off by default in zk-agent, such as
/// `fips-mode=false`.
fn is_off_by_default(key: &str, value: &str) -> bool {
    value.eq_ignore_ascii_case("false") && keys::find(key).is_some_and(|row| row.defaults_to(value))
}

/// Returns whether two values of `key` refer to files with identical contents.
pub fn have_same_contents(key: &str, one: &str, other: &str) -> bool {
    let read = |path: &str| std::fs::read(path).ok();
    names_a_file(key) && read(one).is_some_and(|bytes| Some(bytes) == read(other))
}

/// The permissions of an unauthenticated client. A field is `None` if the probe was inconclusive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AnonymousAccess {
    is_served: Option<bool>,
    writes_root: Option<bool>,
    /// Whether the client can write to `/zookeeper/config`, whose ACL allows no writes.
    skips_acls: Option<bool>,
}

impl AnonymousAccess {
    /// Probes the servers of `target`, using its TLS settings but not its logins.
    pub fn probe(target: &ConnectOptions) -> AnonymousAccess {
        let target = ConnectOptions {
            auth: Vec::new(),
            sasl: None,
            session_timeout_ms: PROBE_SESSION_TIMEOUT_MS,
            ..target.clone()
        };
        // A leader with `leaderServes=no` accepts no sessions, so a failure here is inconclusive.
        let Ok(conn) = ClientSession::open(&target) else { return AnonymousAccess::default() };
        let is_allowed = |result: Result<()>| match result.map_err(|failure| failure.exit_code) {
            Ok(()) | Err(exit::VERSION) => Some(true),
            Err(exit::NO_AUTH) => Some(false),
            Err(_) => None,
        };
        let is_served = is_allowed(conn.sync("/"));
        let [writes_root, skips_acls] = ["/", CONFIG_ZNODE].map(|path| {
            if is_served != Some(true) {
                return None;
            }
            is_allowed(conn.set(path, None, i32::MAX).map(drop))
        });
        // If closing fails, the session expires on its own.
        let _ = conn.close();
        AnonymousAccess { is_served, writes_root, skips_acls }
    }

    /// Fails if `settings` are more permissive than the running server. This can happen if
    /// `zoo.cfg` was edited after the server read it.
    pub fn check_settings(&self, settings: &ResolvedSettings) -> Result<()> {
        let requires_login = is_on(settings, "sessionRequireClientSASLAuth")
            || is_on(settings, "enforce.auth.enabled");
        let cause = match (self.is_served, self.skips_acls) {
            (Some(false), _) if !requires_login => {
                "requires a login, but neither sessionRequireClientSASLAuth nor \
                 enforce.auth.enabled is true in its settings"
            }
            (_, Some(false)) if settings.get("skipACL").is_some_and(|value| value == "yes") => {
                "checks ACLs, but its settings have skipACL=yes"
            }
            _ => return Ok(()),
        };
        fail(format!(
            "the running server {cause}; correct zoo.cfg, or restart the server with the current \
             zoo.cfg first"
        ))
    }

    fn difference(&self, before: &AnonymousAccess) -> Option<String> {
        let all = [
            ("use the server", before.is_served, self.is_served),
            ("write to /", before.writes_root, self.writes_root),
            ("bypass ACLs", before.skips_acls, self.skips_acls),
        ];
        all.into_iter().find_map(|(action, before, now)| match (before?, now?) {
            (false, true) => Some(format!("an unauthenticated client can now {action}")),
            (true, false) => Some(format!("an unauthenticated client can no longer {action}")),
            _ => None,
        })
    }
}

/// The access rules of the old server, which the new server must match.
pub struct AccessBaseline {
    /// The connection options for the client port.
    pub target: ConnectOptions,
    pub anonymous: AnonymousAccess,
    /// The zoo.cfg that the new server should read.
    pub conf: PathBuf,
    /// The required settings, or `None` if the operator has taken responsibility for them.
    pub required: Option<RequiredSettings>,
}

impl AccessBaseline {
    /// Checks the new server once it is serving, and terminates it if its access rules differ from
    /// those of the old server.
    pub fn check(&self, program: ServerProgram) -> Result<()> {
        let address = &self.target.servers;
        let running = ServerProcess::find(&self.conf, address);
        let running =
            running.map(|discovered| discovered.filter(|process| process.program == program));
        let settings_difference = self.required.as_ref().and_then(|required| match &running {
            Ok(Some(running)) => {
                self.difference(required, running).unwrap_or_else(|failure| Some(failure.message))
            }
            Ok(None) => {
                Some("the server's process was not found, so its settings are unknown".to_owned())
            }
            Err(failure) => Some(format!("the server's settings are unknown: {failure}")),
        });
        let probe_difference = || AnonymousAccess::probe(&self.target).difference(&self.anonymous);
        let Some(cause) = settings_difference.or_else(probe_difference) else { return Ok(()) };

        let pid = running.ok().flatten().map(|running| Pid::from_raw(running.pid.cast_signed()));
        let is_stopped = pid.is_some_and(|pid| kill(pid, Signal::SIGTERM).is_ok())
            && host::wait_for(STOP_TIMEOUT, || connect(address, Duration::from_secs(1)).is_err());
        let state = if is_stopped { "it was stopped" } else { "STOP IT NOW" };
        let new = program.name();
        let old = program.other().name();
        let remedy = "correct its settings or its start command";
        fail(format!("{new} does not admit the same clients as {old}: {cause}; {state}; {remedy}"))
    }

    fn difference(
        &self,
        required: &RequiredSettings,
        running: &ServerProcess,
    ) -> Result<Option<String>> {
        let other = running.other_conf(&self.conf);
        let conf: &Path = other.as_ref().unwrap_or(&self.conf);
        let discovered = DiscoveredSettings::from_process(
            zoo_cfg::read(conf)?,
            &running.options,
            &running.working_dir,
        );
        let mut actual = discovered.effective_settings(running.program);
        let is_member = |all: &ResolvedSettings| {
            all.keys().any(|key| key == DYNAMIC_CONFIG_FILE || key.starts_with("server."))
        };
        if is_member(&required.settings) && !is_member(&actual) {
            return Ok(Some(format!("the server uses {}, which lists no members", conf.display())));
        }
        if other.is_none() && actual.contains_key(DYNAMIC_CONFIG_FILE) {
            // A server with reconfigEnabled may have moved the client port to its dynamic file.
            let moved = required.settings.iter().filter(|(key, _)| key.starts_with("clientPort"));
            for (key, value) in moved {
                actual.entry(key.clone()).or_insert_with(|| value.clone());
            }
        }
        let pairs = required.describe_access_differences(running.program, &actual);
        Ok(pairs.map(|pairs| format!("the server uses {} and has {pairs}", conf.display())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::migrate::discovered_settings::tests::discovered;

    #[test]
    fn the_table_of_keys_says_what_decides() {
        let deciding =
            "skipACL clientPort superUser.1 ssl.crlFile dataDir reconfigEnabled ssl.ofAFork";
        for key in deciding.split(' ') {
            assert!(controls_access(key), "{key}");
        }
        for key in "snapCount server.1 ssl.sslProvider java.io.tmpdir ofAFork".split(' ') {
            assert!(!controls_access(key), "{key}");
        }
    }

    #[test]
    fn lost_and_gained_keys_are_differences() {
        let old = "-Dzookeeper.admin.enableServer=false -Dzookeeper.superUser=a -Djute.maxbuffer=5 \
                   -Dzookeeper.ssl.sslProvider=JDK";
        let settings = discovered("", old).effective_settings(ServerProgram::ZooKeeper);
        let required =
            RequiredSettings { settings, ignored_keys: ["ssl.sslProvider".to_owned()].into() };
        let differences = |file| {
            let all = required.differences(
                ServerProgram::ZkAgent,
                &discovered(file, "").effective_settings(ServerProgram::ZkAgent),
            );
            all.iter()
                .map(|(key, decides)| format!("{key}:{decides}"))
                .collect::<Vec<_>>()
                .join(" ")
        };
        assert_eq!(differences("superUser=a\njute.maxbuffer=5\nsnapCount=7"), "");
        assert_eq!(differences("superUser=b"), "jute.maxbuffer:false superUser:true");
        let opened = differences("superUser=a\njute.maxbuffer=5\nskipACL=yes\nadmin.serverPort=1");
        assert_eq!(opened, "admin.enableServer:true skipACL:true");
    }
}
