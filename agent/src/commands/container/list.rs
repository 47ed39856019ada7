//! `ZOO_SERVERS=@FILE`: a list of servers that changes while the server runs, as in a ConfigMap.
//!
//! A thread does what an operator would do: it copies a new list into the settings, and reloads them.
//! The ensemble then changes its members when that is safe. A list without this server is never
//! copied, because the server must run, and restart, until the others have removed it.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use nix::sys::signal::{SigSet, SigmaskHow, Signal, kill};
use nix::unistd::Pid;

use super::{HEADING, Host, member, read, refused, servers, write_settings};
use crate::disk::directory::provenance::MEMBERS;
use crate::settings::load::load_bytes;

/// Keeps the last member of an ensemble a member, so that others can join it again.
const ENSEMBLE_MODE: &str = "standaloneEnabled=false";
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The thread has stopped a standalone server, which is to start again as a member.
static RESTART_REQUESTED: AtomicBool = AtomicBool::new(false);

/// The file that a value of `ZOO_SERVERS` names.
pub(super) fn file(value: &str) -> Option<&Path> {
    value.trim().strip_prefix('@').map(Path::new)
}

fn lines_of_file(file: &Path) -> Result<Vec<String>, String> {
    let refuse = |reason: &str, remedy| {
        refused("ZOO_SERVERS", &format!("@{}", file.display()), reason, remedy)
    };
    let text =
        read(file).ok_or_else(|| refuse("it is no readable text", "mount the list there"))?;
    servers::lines(&text).map_err(|error| refuse(&error.to_string(), servers::FORMAT_HINT))
}

fn lines_of_settings(settings: &str) -> Vec<String> {
    settings.lines().filter(|line| member(line).is_some()).map(str::to_owned).collect()
}

/// Whether these settings are those of a member of an ensemble.
pub(super) fn is_member(settings: &str) -> bool {
    lines_of_settings(settings).len() > 1 || settings.lines().any(|line| line == ENSEMBLE_MODE)
}

/// Whether a list has this server: by its id if that is known, otherwise by its host.
fn includes_server(list: &[String], id: Option<i64>, host: &Host) -> bool {
    let mut members = list.iter().filter_map(|line| member(line));
    members.any(|member| match id {
        Some(id) => id == member.id,
        None => host.is(&member.host),
    })
}

/// The id on the volume that holds these settings.
fn stored_id(config: &Path) -> Option<i64> {
    zk_config::membership::stored_id(config.parent()?.parent()?)
}

/// The list to start with: that of the file, or else the last one that had this server.
pub(super) fn at_start(
    file: &Path,
    config: &Path,
    id: Option<i64>,
    host: &Host,
) -> Result<Vec<String>, String> {
    let lists = [lines_of_file(file)?, lines_of_settings(&read(config).unwrap_or_default())];
    let id = id.or_else(|| stored_id(config));
    lists.into_iter().find(|list| includes_server(list, id, host)).ok_or_else(|| {
        let reason = format!("no server in {} is {}", file.display(), host.name);
        let remedy = "add it there; with the chart, set replicas by helm upgrade";
        refused("ZOO_SERVERS", "", &reason, remedy)
    })
}

/// Takes one step towards the list of the file. Returns the signal that the server needs for it.
fn update_config(file: &Path, config: &Path) -> Result<Option<Signal>, String> {
    let previous =
        fs::read_to_string(config).map_err(|error| format!("{}: {error}", config.display()))?;
    let old = lines_of_settings(&previous);
    let new = lines_of_file(file)?;
    // Without lines there is a dynamic file, and reconfigs decide.
    if old.is_empty() || old == new || !includes_server(&new, stored_id(config), &Host::default()) {
        return Ok(None);
    }
    // Until an ensemble of one has stored its list, it would take the new one as in force, and wait.
    let stored = config.with_file_name("../zk-agent").join(MEMBERS);
    if old.len() == 1 && is_member(&previous) && !stored.exists() {
        return Ok(None);
    }

    let config_with = |list: &[String]| -> String {
        let is_kept =
            |line: &&str| member(line).is_none() && !line.starts_with("standaloneEnabled=");
        let lines = previous.lines().filter(is_kept).chain([ENSEMBLE_MODE]);
        lines.chain(list.iter().map(String::as_str)).flat_map(|line| [line, "\n"]).collect()
    };
    load_bytes(config, config_with(&new).as_bytes()).map_err(|refusal| refusal.to_string())?;

    // A standalone server first becomes an ensemble of one, which serves while the others start.
    let (list, signal) =
        if is_member(&previous) { (new, Signal::SIGHUP) } else { (old, Signal::SIGTERM) };
    write_settings(config, &config_with(&list))?;
    Ok(Some(signal))
}

fn watch_file(file: &Path, config: &Path) {
    let mut last_error = String::new();
    while !restarts() {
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

/// Starts the thread, if `ZOO_SERVERS` names a file and `config` was made from the variables.
///
/// # Errors
/// If the system refuses a thread.
pub fn follow_list(config: PathBuf) -> io::Result<()> {
    let value = std::env::var("ZOO_SERVERS").unwrap_or_default();
    let Some(file) = file(&value).map(Path::to_owned) else { return Ok(()) };
    let is_generated = read(&config).is_some_and(|text| text.starts_with(HEADING));
    if !is_generated {
        return Ok(());
    }

    // The thread must take no signal, and its own must wait until the server reads them.
    let mut mask = SigSet::all().thread_swap_mask(SigmaskHow::SIG_BLOCK)?;
    std::thread::Builder::new().name("list".into()).spawn(move || watch_file(&file, &config))?;
    mask.extend([Signal::SIGHUP, Signal::SIGTERM]);
    Ok(mask.thread_set_mask()?)
}

/// Whether the server was stopped only to start again.
pub fn restarts() -> bool {
    RESTART_REQUESTED.load(Ordering::SeqCst)
}
