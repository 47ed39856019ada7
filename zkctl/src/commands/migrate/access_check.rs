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
use zk_config::keys::Decides::{Access, Data};
use zk_config::keys::{self, Key};
use zk_wire::properties::is_secret;

use super::discovered_settings::{Found, InForce, names_a_file};
use super::newest_data::Program;
use super::process::Running;
use crate::base::failure::{Failure, Result, exit};
use crate::base::host;
use crate::base::zoo_cfg::{self, DYNAMIC};
use crate::ensemble::servers::CONFIG;
use crate::session::client_session::{Conn, Target};
use crate::session::four_letter::connect;

/// The key that enables the admin port. If it is unset, zk-agent enables the port when any other
/// `admin.*` key is set.
const ADMIN_ENABLED_KEY: &str = "admin.enableServer";

/// A short timeout for the probe's session, which the server may not let it close without a login.
const PROBE_SESSION_TIMEOUT_MS: i32 = 6000;

/// How long a server may take to close its port after SIGTERM.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns whether a key controls which clients have access, or which data they see. An unknown key
/// does so if it belongs to a family of such keys.
pub fn decides(name: &str) -> bool {
    // The other membership keys are excluded, because the server rewrites most of them itself.
    let is_relevant =
        |key: Key| matches!(key.decides, Some(Access | Data)) || name == "reconfigEnabled";
    let is_relevant_family = |key: Key| key.family_contains(name) && is_relevant(key);
    keys::find(name).map_or_else(|| keys::all().any(is_relevant_family), is_relevant)
}

/// Formats a setting for a message, hiding secret values.
pub fn line(key: &str, value: Option<&String>) -> String {
    match value {
        None => format!("no {key}"),
        Some(_) if is_secret(key) => format!("{key}=..."),
        Some(value) => format!("{key}={value}"),
    }
}

/// The settings that the new server must have.
#[derive(Clone, Debug, Default)]
pub struct Wanted {
    pub settings: InForce,
    /// The keys that are left out of the comparison, usually because zk-agent ignores them.
    pub idle: BTreeSet<String>,
}

impl Wanted {
    /// Returns each key whose `actual` value differs, and whether the key affects access.
    ///
    /// ZooKeeper may need more keys than zk-agent for the same behavior, so its extra keys are
    /// reported only if they grant privileges.
    pub fn differences(&self, program: Program, actual: &InForce) -> Vec<(String, bool)> {
        let grants_privilege =
            |key: &str| key.contains("super") || key == "skipACL" && actual[key] == "yes";
        let extra_keys = actual
            .keys()
            .filter(|key| decides(key) && (program == Program::ZkAgent || grants_privilege(key)));
        let keys: BTreeSet<&String> = self.settings.keys().chain(extra_keys).collect();
        let has_admin = match actual.get(ADMIN_ENABLED_KEY) {
            Some(value) => value.eq_ignore_ascii_case("true"),
            None => actual.keys().any(|key| key.starts_with("admin.")),
        };

        let differs = |key: &String| match self.settings.get(key) {
            Some(value) if key == ADMIN_ENABLED_KEY => {
                value.eq_ignore_ascii_case("true") != has_admin
            }
            Some(path)
                if actual.get(key).is_some_and(|other| have_same_contents(key, path, other)) =>
            {
                false
            }
            Some(value)
                if program == Program::ZkAgent
                    && !actual.contains_key(key)
                    && is_off_by_default(key, value) =>
            {
                false
            }
            value => value != actual.get(key) && !self.idle.contains(key),
        };
        let opens =
            |key: &str| key == ADMIN_ENABLED_KEY && has_admin && program == Program::ZkAgent;
        let keys = keys.into_iter().filter(|key| differs(key));
        keys.map(|key| (key.clone(), decides(key) || opens(key))).collect()
    }

    /// Describes the differences that affect client access, if there are any.
    pub fn other_admission(&self, program: Program, actual: &InForce) -> Option<String> {
        let keys = self.differences(program, actual).into_iter().filter(|(_, decides)| *decides);
        let pair = |(key, _): (String, bool)| {
            format!(
                "{} instead of {}",
                line(&key, actual.get(&key)),
                line(&key, self.settings.get(&key))
            )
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
fn have_same_contents(key: &str, one: &str, other: &str) -> bool {
    let read = |path: &str| std::fs::read(path).ok();
    names_a_file(key) && read(one).is_some_and(|bytes| Some(bytes) == read(other))
}

/// The permissions of an unauthenticated client. A field is `None` if the probe was inconclusive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Anonymous {
    is_served: Option<bool>,
    writes_root: Option<bool>,
    /// Whether the client can write to `/zookeeper/config`, whose ACL allows no writes.
    skips_acls: Option<bool>,
}

impl Anonymous {
    /// Probes the servers of `target`, using its TLS settings but not its logins.
    pub fn of(target: &Target) -> Anonymous {
        let target = Target {
            auth: Vec::new(),
            sasl: None,
            session_timeout_ms: PROBE_SESSION_TIMEOUT_MS,
            ..target.clone()
        };
        // A leader with `leaderServes=no` accepts no sessions, so a failure here is inconclusive.
        let Ok(conn) = Conn::open(&target) else { return Anonymous::default() };
        let is_allowed = |result: Result<()>| match result.map_err(|failure| failure.exit) {
            Ok(()) | Err(exit::VERSION) => Some(true),
            Err(exit::NO_AUTH) => Some(false),
            Err(_) => None,
        };
        let is_served = is_allowed(conn.sync("/"));
        let [writes_root, skips_acls] = ["/", CONFIG].map(|path| {
            if is_served != Some(true) {
                return None;
            }
            is_allowed(conn.set(path, None, i32::MAX).map(drop))
        });
        // If closing fails, the session expires on its own.
        let _ = conn.close();
        Anonymous { is_served, writes_root, skips_acls }
    }

    /// Fails if `settings` are more permissive than the running server. This can happen if
    /// `zoo.cfg` was edited after the server read it.
    pub fn check_settings(&self, settings: &InForce) -> std::result::Result<(), String> {
        let has_value =
            |key, wanted| settings.get(key).is_some_and(|value| value.eq_ignore_ascii_case(wanted));
        let requires_login = has_value("sessionRequireClientSASLAuth", "true")
            || has_value("enforce.auth.enabled", "true");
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
        Err(format!(
            "the running server {cause}; correct zoo.cfg, or restart the server with it first"
        ))
    }

    fn difference(&self, before: &Anonymous) -> Option<String> {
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
pub struct Admission {
    /// The connection options for the client port.
    pub target: Target,
    pub anonymous: Anonymous,
    /// The zoo.cfg that the new server should read.
    pub conf: PathBuf,
    /// The required settings, or `None` if the operator has taken responsibility for them.
    pub wanted: Option<Wanted>,
}

impl Admission {
    /// Checks the new server once it is serving, and terminates it if its access rules differ from
    /// those of the old server.
    pub fn check(&self, program: Program) -> Result<()> {
        let address = &self.target.servers;
        let running = Running::find(&self.conf, address);
        let running = running.map(|found| found.filter(|process| process.program == program));
        let settings_difference = self.wanted.as_ref().and_then(|wanted| match &running {
            Ok(Some(running)) => {
                self.difference(wanted, running).unwrap_or_else(|failure| Some(failure.what))
            }
            Ok(None) => Some("its process was not found, so its settings are unknown".to_owned()),
            Err(failure) => Some(format!("its settings are unknown: {failure}")),
        });
        let probe_difference = || Anonymous::of(&self.target).difference(&self.anonymous);
        let Some(cause) = settings_difference.or_else(probe_difference) else { return Ok(()) };

        let pid = running.ok().flatten().map(|running| Pid::from_raw(running.pid.cast_signed()));
        let is_stopped = pid.is_some_and(|pid| kill(pid, Signal::SIGTERM).is_ok())
            && host::wait_for(STOP_TIMEOUT, || connect(address, Duration::from_secs(1)).is_err());
        let state = if is_stopped { "it was stopped" } else { "STOP IT NOW" };
        let new = program.name();
        let old = program.other().name();
        let remedy = "correct its settings or its start command";
        let message =
            format!("{new} does not admit the same clients as {old}: {cause}; {state}; {remedy}");
        Err(Failure::new(exit::FAILED, message))
    }

    fn difference(&self, wanted: &Wanted, running: &Running) -> Result<Option<String>> {
        let other = running.other_conf(&self.conf);
        let conf: &Path = other.as_ref().unwrap_or(&self.conf);
        let found = Found::of_process(zoo_cfg::read(conf)?, &running.options, &running.folder);
        let mut actual = found.in_force(running.program);
        let is_member =
            |all: &InForce| all.keys().any(|key| key == DYNAMIC || key.starts_with("server."));
        if is_member(&wanted.settings) && !is_member(&actual) {
            return Ok(Some(format!("with {} it has no members", conf.display())));
        }
        if other.is_none() && actual.contains_key(DYNAMIC) {
            // A server with reconfigEnabled may have moved the client port to its dynamic file.
            let moved = wanted.settings.iter().filter(|(key, _)| key.starts_with("clientPort"));
            for (key, value) in moved {
                actual.entry(key.clone()).or_insert_with(|| value.clone());
            }
        }
        let pairs = wanted.other_admission(running.program, &actual);
        Ok(pairs.map(|pairs| format!("with {} it has {pairs}", conf.display())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::migrate::discovered_settings::tests::found;

    #[test]
    fn the_table_of_keys_says_what_decides() {
        let deciding =
            "skipACL clientPort superUser.1 ssl.crlFile dataDir reconfigEnabled ssl.ofAFork";
        for key in deciding.split(' ') {
            assert!(decides(key), "{key}");
        }
        for key in "snapCount server.1 ssl.sslProvider java.io.tmpdir ofAFork".split(' ') {
            assert!(!decides(key), "{key}");
        }
    }

    #[test]
    fn lost_and_gained_keys_are_differences() {
        let old = "-Dzookeeper.admin.enableServer=false -Dzookeeper.superUser=a -Djute.maxbuffer=5 \
                   -Dzookeeper.ssl.sslProvider=JDK";
        let settings = found("", old).in_force(Program::Apache);
        let wanted = Wanted { settings, idle: ["ssl.sslProvider".to_owned()].into() };
        let differences = |file| {
            let all =
                wanted.differences(Program::ZkAgent, &found(file, "").in_force(Program::ZkAgent));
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
