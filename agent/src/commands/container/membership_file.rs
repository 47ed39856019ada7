//! Watches the membership file named by `ZOO_SERVERS=@FILE`, such as a mounted ConfigMap.
//!
//! When the file changes, a background thread copies the new list into the configuration file and
//! triggers a reload. The ensemble then changes its membership once that is safe. A list that omits
//! this server is never copied, because the server must be able to run and restart until the other
//! members have removed it.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use nix::sys::signal::{SigSet, SigmaskHow, Signal, kill};
use nix::unistd::Pid;
use zk_config::text;

use super::{ContainerHost, HEADING, parse_member, servers, variable_error, write_settings};
use crate::commands::config_source::settings_source;
use crate::disk::directory::provenance::MEMBERS;
use crate::settings::load::load_contents;

/// The setting that keeps a lone member in ensemble mode, so that other servers can join it.
const ENSEMBLE_MODE: &str = "standaloneEnabled=false";
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Whether the watcher has stopped a standalone server in order to restart it as a member.
static RESTART_REQUESTED: AtomicBool = AtomicBool::new(false);

/// Returns the path if a `ZOO_SERVERS` value has the form `@FILE`.
pub(super) fn file(value: &str) -> Option<&Path> {
    value.trim().strip_prefix('@').map(Path::new)
}

fn lines_of_file(file: &Path) -> Result<Vec<String>, String> {
    let refuse = |reason: &str, remedy| {
        variable_error(&format!("ZOO_SERVERS=@{}", file.display()), reason, remedy)
    };
    let text = text::read(file)
        .map_err(|error| refuse(&error.to_string(), "mount the server list at this path"))?;
    servers::lines(&text).map_err(|error| refuse(&error.to_string(), servers::FORMAT_HINT))
}

fn lines_of_settings(settings: &str) -> Vec<String> {
    settings.lines().filter(|line| parse_member(line).is_some()).map(str::to_owned).collect()
}

/// Returns whether the text of a configuration file describes an ensemble member.
pub(super) fn is_member(settings: &str) -> bool {
    lines_of_settings(settings).len() > 1 || settings.lines().any(|line| line == ENSEMBLE_MODE)
}

/// Returns whether `list` includes this server, matching by ID if known and otherwise by host.
fn includes_server(list: &[String], id: Option<i64>, host: &ContainerHost) -> bool {
    let mut members = list.iter().filter_map(|line| parse_member(line));
    members.any(|member| match id {
        Some(id) => id == member.id,
        None => host.matches(&member.host),
    })
}

/// Returns the server ID stored in the data directory that contains `config`.
fn stored_id(config: &Path) -> Option<i64> {
    zk_config::membership::stored_id(config.parent()?.parent()?)
}

/// Returns the server list to use at startup. If `file` omits this server, falls back to the list
/// in the previously generated configuration.
pub(super) fn initial_servers(
    file: &Path,
    config: &Path,
    id: Option<i64>,
    host: &ContainerHost,
) -> Result<Vec<String>, String> {
    let lists = [lines_of_file(file)?, lines_of_settings(&text::read(config).unwrap_or_default())];
    let id = id.or_else(|| stored_id(config));
    lists.into_iter().find(|list| includes_server(list, id, host)).ok_or_else(|| {
        let reason = format!("no server in {} matches host {}", file.display(), host.name);
        let remedy =
            "add this host to the file; with the Helm chart, change replicas using helm upgrade";
        variable_error("ZOO_SERVERS", &reason, remedy)
    })
}

/// Moves the configuration one step toward the list in `file`. Returns the signal that makes the
/// server apply the change, if there is one.
fn update_config(file: &Path, config: &Path) -> Result<Option<Signal>, String> {
    let previous =
        fs::read_to_string(config).map_err(|error| format!("{}: {error}", config.display()))?;
    let old = lines_of_settings(&previous);
    let new = lines_of_file(file)?;
    // A configuration without server lines uses a dynamic file, which only a reconfig changes.
    if old.is_empty()
        || old == new
        || !includes_server(&new, stored_id(config), &ContainerHost::default())
    {
        return Ok(None);
    }
    // A single-member ensemble must store its membership first. Otherwise it would treat the new
    // list as active and wait for a quorum.
    let stored = config.with_file_name("../zk-agent").join(MEMBERS);
    if old.len() == 1 && is_member(&previous) && !stored.exists() {
        return Ok(None);
    }

    let config_with = |list: &[String]| -> String {
        let is_kept =
            |line: &&str| parse_member(line).is_none() && !line.starts_with("standaloneEnabled=");
        let lines = previous.lines().filter(is_kept).chain([ENSEMBLE_MODE]);
        lines.chain(list.iter().map(String::as_str)).flat_map(|line| [line, "\n"]).collect()
    };
    let mut source = settings_source(Some(config.to_owned()), Vec::new());
    source.own_addresses = None;
    load_contents(&source, config_with(&new).as_bytes()).map_err(|refusal| refusal.to_string())?;

    // A standalone server first becomes a single-member ensemble, so that it can serve clients
    // while the other servers start.
    let (list, signal) =
        if is_member(&previous) { (new, Signal::SIGHUP) } else { (old, Signal::SIGTERM) };
    write_settings(config, &config_with(&list))?;
    Ok(Some(signal))
}

fn watch_file(file: &Path, config: &Path) {
    let mut last_error = String::new();
    while !is_restart_requested() {
        std::thread::sleep(POLL_INTERVAL);
        match update_config(file, config) {
            Ok(None) => last_error.clear(),
            Ok(Some(signal)) => {
                let restart = signal == Signal::SIGTERM;
                log::info!("container: new_list file={} restart={restart}", file.display());
                RESTART_REQUESTED.store(restart, Ordering::SeqCst);
                kill(Pid::this(), signal).expect("a process may signal itself");
            }
            Err(reason) if reason == last_error => {}
            Err(reason) => {
                log::error!("container: list_refused reason=\"{reason}\"");
                last_error = reason;
            }
        }
    }
}

/// Starts the watcher thread if `ZOO_SERVERS` names a file and `config` is a generated file.
/// Returns whether it has.
///
/// # Errors
/// Fails if the thread cannot be started.
pub fn watch_membership_file(config: PathBuf) -> io::Result<bool> {
    let value = std::env::var("ZOO_SERVERS").unwrap_or_default();
    let Some(file) = file(&value).map(Path::to_owned) else { return Ok(false) };
    let is_generated = text::read(&config).is_ok_and(|text| text.starts_with(HEADING));
    if !is_generated {
        return Ok(false);
    }

    // The new thread must not receive any signals. The signals that it sends must stay pending
    // until the server reads them.
    let mut mask = SigSet::all().thread_swap_mask(SigmaskHow::SIG_BLOCK)?;
    std::thread::Builder::new().name("list".into()).spawn(move || watch_file(&file, &config))?;
    mask.extend([Signal::SIGHUP, Signal::SIGTERM]);
    mask.thread_set_mask()?;
    Ok(true)
}

/// Returns whether the server was stopped in order to be restarted.
pub fn is_restart_requested() -> bool {
    RESTART_REQUESTED.load(Ordering::SeqCst)
}
