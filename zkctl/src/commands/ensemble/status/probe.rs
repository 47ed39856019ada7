//! Examines a member's host with one script, and turns its output into facts.
//!
//! The script prints `TAG TEXT` lines, and never fails. It must work with the packages of every
//! release, and on a host that has none.

use serde_json::Value;
use zk_config::names::{DATA_DIR, DATA_LOG_DIR};
use zk_config::packaged_unit::SERVICE_SOCKET;
use zk_status::diagnosis::{
    HostFacts, MemberFacts, MemberState, TimerState, UnitState, VolumeFacts,
};
use zk_status::markers::{ERROR_PREFIX, FILES_REMOVED};
use zk_status::{MemberStatus, ServerMode};

use crate::base::quoting::sh_quoted;
use crate::base::zoo_cfg::SERVICE_CONFIG;
use crate::commands::cluster::DEFAULT_DATA_DIR;
use crate::commands::ensemble::members::{ListedMember, command_line, zkctl};
use crate::commands::ensemble::restore::PROGRESS_FILE;
use crate::commands::ensemble::zookeeper_host;
use crate::ensemble::remote_config::{CHECK_SCRIPT, RemoteConfig};

/// How long a server may take to answer before it counts as hung. Its admin thread reports a
/// stalled event loop after 3 seconds.
const ANSWER_TIMEOUT_S: u32 = 8;
/// The exit code of `timeout` for a command that it has ended.
const TIMED_OUT: &str = "124";
/// The exit code with which the server rejects its configuration or its data.
const REJECTED: &str = "78";
/// How long a crash and a log line are worth reporting.
const RECENT_S: f64 = 600.0;
/// The unit of the start time in `/proc/PID/stat`.
const TICKS_PER_S: f64 = 100.0;
/// The line that systemd logs after each failure. The result follows, and then another quote.
const FAILED_WITH: &str = "Failed with result '";
/// What systemd logs if it does not start a unit because another unit has failed.
const DEPENDENCY_FAILED: &str = "Dependency failed for ";
/// The C library's description of `EROFS`.
const READ_ONLY_ERROR: &str = "Read-only file system";

/// Prints the state of the unit, its process and its log. Between two attempts, a failing server
/// passes through states that look like a start or a stop, so the script waits for those to end.
/// With `--since`, `journalctl -n` would select the oldest lines.
const UNIT_SCRIPT: &str = "\
    for n in 1 2 3 4 5; do \
    u=$(systemctl show -p \
    LoadState,ActiveState,SubState,Result,ExecMainStatus,NRestarts,StatusText,UnitFileState zk-agent); \
    case $u in *SubState=start*) ;; *NRestarts=0*) break;; \
    *SubState=dead*|*SubState=stop*|*SubState=final*) ;; \
    *) break;; esac; sleep 0.3; done; printf %s \"$u\" | tag unit; \
    p=$(systemctl show --value -p MainPID zk-agent); \
    tag process < \"/proc/$p/stat\"; tag uptime < /proc/uptime; \
    range='--since -10min'; [ \"${p:-0}\" != 0 ] || range='-n 12'; \
    journalctl -q -o cat -p warning $range -u zk-agent | tail -n 12 | tag log";
/// Prints the state of the backup timer, and the time of the newest backup in the directory that
/// the backup service writes to.
const BACKUP_SCRIPT: &str = "\
    systemctl show -p ActiveState,LastTriggerUSec zk-agent-backup.timer | tag timer; \
    d=$(systemctl show --value -p ExecStart zk-agent-backup | grep -o -e '--to[ =][^ ;]*' | \
    cut -c 6-); \
    timeout 3 stat -c %Y \"${d:-/var/lib/zk-agent-backup}\"/zk-* | sort -n | tail -n 1 | \
    tag backup";
/// Prints the free space and inodes of the directory `$d`, whether it is writable, and its volume.
const VOLUME_SCRIPT: &str = "\
    v=$(timeout 3 stat -f -c '%a %S %d %c' -- \"$d\") && { [ -w \"$d\" ] && w=rw || w=ro; \
    echo \"volume $v $w $(stat -c %m -- \"$d/.\")\"; }";

/// Returns the script for a host. `conf` is its configuration, if that could be read.
pub fn script(conf: Option<&RemoteConfig>, listed: &[ListedMember]) -> String {
    let path = |key: &str| conf?.document.path(key);
    let socket = path("agent.adminSocket")
        .map_or(format!("${{ZKCTL_ADMIN:-{SERVICE_SOCKET}}}"), |path| sh_quoted(&path));
    let data_dir = path(DATA_DIR).unwrap_or_else(|| DEFAULT_DATA_DIR.to_owned());
    let log_dir = path(DATA_LOG_DIR).unwrap_or_else(|| data_dir.clone());
    let ask =
        |words: &[&str]| format!("timeout {ANSWER_TIMEOUT_S} {} --admin \"$s\"", zkctl(words));

    let mut steps = vec![
        "exec 2> /dev/null; tag() { sed \"s/^/$1 /\"; echo; }".to_owned(),
        "zk-agent --version | tag version".to_owned(),
        UNIT_SCRIPT.to_owned(),
        format!(
            "s={socket}; h=$({} 2>&1); e=$?; echo \"health_exit $e\"; printf %s \"$h\" | \
             tag health; \
             [ $e = {TIMED_OUT} ] || {} | tag self",
            ask(&["--timeout=60", "health"]),
            ask(&["debug", "self"]),
        ),
        format!(
            "n={SERVICE_CONFIG}; r=$({CHECK_SCRIPT} 2>&1 > /dev/null); \
             [ $? != {REJECTED} ] || printf %s \"$r\" | tag config"
        ),
        format!("for d in {}; do {VOLUME_SCRIPT}; done", command_line(&[&data_dir, &log_dir])),
        BACKUP_SCRIPT.to_owned(),
        zookeeper_host::script(conf.map(|conf| &conf.document)),
        // A cleanup job usually runs once a day.
        format!(
            "timeout 3 journalctl -q -o cat -p err --since -1day -u zk-agent | \
             grep -q '{FILES_REMOVED}' && echo files removed"
        ),
    ];
    if let Some(conf) = conf {
        let file = sh_quoted(&conf.sibling_path(PROGRESS_FILE));
        steps.push(format!("[ ! -e {file} ] || echo restore unfinished"));
    }
    for ListedMember { id, host, .. } in listed {
        steps.push(format!(
            "command -v getent > /dev/null && echo resolved {id} \
             $(timeout 3 getent ahosts {} | cut -d ' ' -f 1)",
            sh_quoted(host)
        ));
    }
    steps.push("echo \"clock $(date +%s)\"".to_owned());
    steps.join("; ")
}

/// The output of [`script`].
pub struct ProbeOutput<'a>(pub &'a str);

impl<'a> ProbeOutput<'a> {
    fn lines(&self, tag: &'a str) -> impl Iterator<Item = &'a str> + use<'a> {
        self.0.lines().filter_map(move |line| line.strip_prefix(tag)?.strip_prefix(' '))
    }

    fn first(&self, tag: &'a str) -> Option<&'a str> {
        self.lines(tag).next()
    }

    /// Returns a property that `systemctl show` has printed, or an empty string.
    fn property(&self, tag: &'a str, name: &str) -> &'a str {
        self.lines(tag).find_map(|line| line.strip_prefix(name)?.strip_prefix('=')).unwrap_or("")
    }

    fn json_rows(&self, tag: &'a str) -> Vec<Value> {
        self.lines(tag).find_map(|line| serde_json::from_str(line).ok()).unwrap_or_default()
    }

    /// Adds the facts about the server and its host. `member` has the state that the other members
    /// see, and `now_s` is the time at which the script ended.
    pub fn add_to(&self, member: &mut MemberFacts, now_s: i64) {
        let checks = self.json_rows("health");
        for row in &checks {
            if let Some((check, reason)) = row["check"].as_str().zip(row["remark"].as_str()) {
                member.failed_checks.insert(check.to_owned(), reason.to_owned());
            }
        }
        if let Some(report) = MemberStatus::parse(&Vec::from_iter(self.lines("self")).join("\n")) {
            member.add_report(report);
        }

        let is_listed_as_serving = matches!(member.state, MemberState::Serving(_));
        let is_sick = !member.failed_checks.is_empty();
        member.state = match member.report.as_ref().map(|report| report.mode) {
            _ if self.first("health_exit") == Some(TIMED_OUT) => MemberState::Silent,
            // Without its admin socket, only the other members can tell what the server does.
            _ if checks.is_empty() => member.state.clone(),
            Some(ServerMode::Looking | ServerMode::ReadOnly) => MemberState::NotServing,
            _ if member.failed_checks.contains_key("quorum") => MemberState::NotServing,
            Some(mode) if is_listed_as_serving || !is_sick => MemberState::Serving(mode),
            _ if is_listed_as_serving => member.state.clone(),
            _ => MemberState::NotServing,
        };
        member.host = Some(Ok(self.host_facts(now_s)));
    }

    fn host_facts(&self, now_s: i64) -> HostFacts {
        // The process's name is in parentheses, and may contain spaces.
        let process = self.first("process").and_then(|line| line.rsplit_once(") "));
        let process = Vec::from_iter(process.iter().flat_map(|(_, fields)| fields.split(' ')));
        let number = |text: Option<&str>| text?.split(' ').next()?.parse::<f64>().ok();
        let started_s = number(process.get(19).copied()).map(|ticks| ticks / TICKS_PER_S);
        let is_young = number(self.first("uptime"))
            .zip(started_s)
            .is_some_and(|(now_s, started_s)| now_s - started_s < RECENT_S);
        let resolved = self.lines("resolved").filter_map(|line| {
            let mut words = line.split(' ');
            let id = words.next()?.parse().ok()?;
            Some((id, words.filter_map(|word| word.parse().ok()).collect()))
        });
        let config_error =
            self.lines("config").last().map(|line| line.trim_start_matches(ERROR_PREFIX));

        let version = self.first("version").and_then(|line| line.split(' ').nth(1));
        let time_s = |tag| self.first(tag)?.parse::<u32>().ok().map(i64::from);
        let timer = ["ActiveState", "LastTriggerUSec"].map(|name| self.property("timer", name));
        let file_state = self.property("unit", "UnitFileState");
        HostFacts {
            installed_version: version.map(str::to_owned),
            unit: self.unit_state(),
            is_disabled: matches!(file_state, "disabled" | "enabled-runtime"),
            zookeeper: zookeeper_host::facts(self.0),
            has_crashed_recently: is_young && self.has_restarted(),
            process_state: process.first().and_then(|state| state.chars().next()),
            log: self.lines("log").map(str::to_owned).collect(),
            has_lost_files: self.first("files").is_some(),
            config_error: config_error.map(str::to_owned),
            resolved: resolved.collect(),
            volumes: self.volumes(),
            clock_offset_s: time_s("clock").map_or(0, |clock_s| clock_s - now_s),
            has_unfinished_restore: self.first("restore").is_some(),
            last_backup_s: time_s("backup"),
            backup_timer: match timer {
                ["active", "" | "n/a"] => TimerState::AwaitsFirstRun,
                ["active", _] => TimerState::HasRun,
                _ => TimerState::Off,
            },
            ..HostFacts::default()
        }
    }

    /// Returns the volumes. After an error, ext4 refuses writes although its mount stays writable,
    /// so the server's own failure counts too.
    fn volumes(&self) -> Vec<VolumeFacts> {
        let mut volumes = Vec::from_iter(self.lines("volume").filter_map(parse_volume));
        let failure = self.property("unit", "StatusText");
        if failure.contains(READ_ONLY_ERROR) && !volumes.iter().any(|volume| volume.is_read_only) {
            let named = volumes.iter_mut().filter(|volume| failure.contains(&volume.mount_point));
            if let Some(volume) = named.max_by_key(|volume| volume.mount_point.len()) {
                volume.is_read_only = true;
            }
        }
        volumes
    }

    fn has_restarted(&self) -> bool {
        !matches!(self.property("unit", "NRestarts"), "" | "0")
    }

    fn unit_state(&self) -> UnitState {
        let property = |name| self.property("unit", name);
        let message = property("StatusText").strip_prefix("Failed: ").map(str::to_owned);
        let has_refused = message.is_some() || property("ExecMainStatus") == REJECTED;
        let results =
            self.lines("log").filter_map(|line| line.split_once(FAILED_WITH)?.1.split('\'').next());
        let results = Vec::from_iter(results);
        let last_line = self.lines("log").last().unwrap_or_default();
        let failed = |result: &str| UnitState::Failed {
            message: message.clone(),
            result: result.to_owned(),
        };
        match (property("ActiveState"), property("SubState"), &results[..]) {
            ("active" | "reloading", ..) => UnitState::Running,
            _ if property("LoadState") == "masked" => UnitState::Masked,
            ("failed", ..) if has_refused => failed(property("Result")),
            ("inactive", ..) if last_line.contains(DEPENDENCY_FAILED) => {
                UnitState::DependencyFailed
            }
            // A unit also counts as failed if its server had to be killed at a stop.
            ("inactive" | "failed", ..) => UnitState::Stopped,
            ("deactivating", ..) => UnitState::Stopping,
            (_, "auto-restart" | "auto-restart-queued", _)
                if has_refused || self.has_restarted() =>
            {
                failed(property("Result"))
            }
            ("activating", _, [.., _, last]) if self.has_restarted() => failed(last),
            ("activating", ..) => UnitState::Starting,
            _ => UnitState::Unknown,
        }
    }
}

fn parse_volume(line: &str) -> Option<VolumeFacts> {
    let mut fields = line.splitn(6, ' ');
    let mut number = || fields.next()?.parse::<u64>().ok();
    let [free_blocks, block_bytes, free_inodes, inodes] =
        [number()?, number()?, number()?, number()?];
    Some(VolumeFacts {
        is_read_only: fields.next()? == "ro",
        mount_point: fields.next()?.to_owned(),
        free_bytes: free_blocks.saturating_mul(block_bytes),
        free_inodes: (inodes > 0).then_some(free_inodes),
    })
}

/// Returns the facts about a member that are in the list of members.
pub fn listed_facts(listed: &ListedMember) -> MemberFacts {
    let state = match listed {
        ListedMember { is_leader: true, .. } => MemberState::Serving(ServerMode::Leader),
        ListedMember { is_serving: false, .. } => MemberState::Unknown,
        ListedMember { is_voter: true, .. } => MemberState::Serving(ServerMode::Follower),
        _ => MemberState::Serving(ServerMode::Observer),
    };
    MemberFacts {
        id: Some(listed.id),
        name: listed.host.clone(),
        is_observer: !listed.is_voter,
        peer_ports: Some(listed.peer_ports),
        state,
        ..MemberFacts::default()
    }
}
