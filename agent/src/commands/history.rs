//! Implements `zk-agent history`, which prints a znode's changes or its earlier state.
//!
//! zkctl runs this command as a subprocess, so it uses zkctl's exit codes.

use std::cell::Cell;
use std::io::{self, BufWriter, IsTerminal, Write, stderr, stdout};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use zk_config::private_output::close_stdout_to_others;
use zk_core::tree::DataTree;
use zk_wire::Zxid;
use zk_wire::wording::{printable, printable_multiline};

use super::server_query::committed_log;
use super::tools::json_lines::ExportedSubtree;
use super::tools::run::ToolError;
use super::tools::stored_state::StoredState;
use crate::disk::directory::identity::DirectoryIdentity;
use crate::disk::directory::paths::{DataPaths, LOCK};
use crate::disk::error::IoErrorContext;
use crate::history::deletions::{DeletionRun, newest_run};
use crate::history::list::{ChangeList, HistoryQuery};
use crate::history::{HistoryError, HistoryMoment, HistoryReader, HistorySearch, state};
use crate::json::{Json, object};
use crate::service::logging::print_message;
use crate::settings::offline::OfflineToolSettings;
use crate::sys::clock;
use crate::sys::file::{is_locked, lower_thread_priority};

/// The niceness of a search, which keeps it from taking CPU time away from the server.
const NICE: i32 = 10;
/// How long an undelete waits for a lagging member to catch up.
const LAG_MAX: Duration = Duration::from_secs(3);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HistoryOptions {
    pub config: Option<PathBuf>,
    /// The data directory to read instead of the configured directories.
    pub data_dir: Option<PathBuf>,
    pub query: HistoryQuery,
    pub output: HistoryOutputFormat,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum HistoryOutputFormat {
    #[default]
    Table,
    Json,
    Data,
    Export,
    /// The input for `zkctl undelete`: a header line that describes the point in time, the path's
    /// ancestors, and then the exported subtree.
    ///
    /// In this mode, the query's session is one that has just made a write. The command fails if
    /// the files do not contain that write.
    Undelete,
}

/// Prints the changes or the earlier state that `options` selects.
pub fn run(options: &HistoryOptions, settings: &OfflineToolSettings) -> Result<(), ToolError> {
    let query = &options.query;
    for moment in [query.since, query.before].into_iter().flatten() {
        warn_if_in_future(moment);
    }

    let out = &mut BufWriter::new(stdout().lock());
    if matches!(options.output, HistoryOutputFormat::Table | HistoryOutputFormat::Json) {
        print_changes(options, settings, out)
    } else {
        print_state(options, settings, out)
    }
}

fn print_changes(
    options: &HistoryOptions,
    settings: &OfflineToolSettings,
    out: &mut dyn Write,
) -> Result<(), ToolError> {
    let (mut list, lag_warning) =
        search(settings, |search| ChangeList::search(search, &options.query))?;
    let mut unprinted_warnings = list.warnings.clone();
    let error = list.error.as_ref().map(ToString::to_string);
    unprinted_warnings.retain(|warning| Some(warning) != error.as_ref());
    list.warnings.extend(lag_warning);
    let written = match options.output {
        HistoryOutputFormat::Json => writeln!(out, "{}", printable(&list.to_json().compact())),
        _ => write_table(&list, out),
    };
    flush_output(written, out)?;

    warn(&unprinted_warnings);
    if let Some(error) = list.error {
        print_message("the list of changes is incomplete");
        return Err(error.into());
    }
    Ok(())
}

fn print_state(
    options: &HistoryOptions,
    settings: &OfflineToolSettings,
    out: &mut dyn Write,
) -> Result<(), ToolError> {
    let query = &options.query;
    if let (HistoryOutputFormat::Undelete, Some(session)) = (options.output, query.session) {
        wait_for_txn(settings, session)?;
    }

    let path = &query.path;
    let (past, _) =
        search(settings, |search| search.run(|history| load_past_tree(history, query, settings)))?;
    let (header, tree) = past?;
    let root = tree.find(path).ok_or_else(|| {
        ToolError::NoZnode(format!(
            "{path} did not exist at that moment; its history shows when it existed"
        ))
    })?;

    close_stdout_to_others().map_err(|error| ToolError::Usage(error.to_string()))?;
    let data = tree.data(root).unwrap_or_default();
    let has_private_subtrees = settings.core.private_subtrees;
    let export = |with_ancestors| ExportedSubtree {
        tree: &tree,
        root,
        with_ancestors,
        has_private_subtrees,
    };
    let written = match options.output {
        HistoryOutputFormat::Data if stdout().is_terminal() => {
            writeln!(out, "{}", printable_multiline(&String::from_utf8_lossy(data)))
        }
        HistoryOutputFormat::Data => out.write_all(data),
        HistoryOutputFormat::Undelete => {
            writeln!(out, "{}", printable(&header.compact())).and_then(|()| export(true).write(out))
        }
        _ => export(false).write(out),
    };
    flush_output(written, out)
}

/// Loads the entire state as it was before `moment`, for use in a backup.
pub fn state_before(
    settings: &OfflineToolSettings,
    moment: HistoryMoment,
) -> Result<StoredState, HistoryError> {
    warn_if_in_future(moment);
    let read = |history: &HistoryReader<'_>| {
        state::load_before(history, find_state(history, moment)?, &settings.core)
    };
    let ((recovered, last_txn), _) = search(settings, |search| search.run(read))?;
    Ok(StoredState { recovered, last_txn, startup_error: None })
}

fn warn(warnings: &[String]) {
    for warning in warnings {
        print_message(&format!("warning: {warning}"));
    }
}

fn find_state(history: &HistoryReader<'_>, moment: HistoryMoment) -> Result<Zxid, HistoryError> {
    let zxid = history.find_state(moment)?;
    warn(&history.warnings(&(zxid..zxid)));
    Ok(zxid)
}

/// Warns about a time in the future, which usually means that the time zone is wrong.
fn warn_if_in_future(moment: HistoryMoment) {
    let now_ms = clock::now().wall_ms;
    if matches!(moment, HistoryMoment::Time(ms) if ms > now_ms) {
        print_message(&format!(
            "warning: {moment} is in the future; it is {} now",
            HistoryMoment::Time(now_ms)
        ));
    }
}

fn paths(settings: &OfflineToolSettings) -> DataPaths {
    DataPaths::for_reading(&settings.data_dir, Some(&settings.log_dir))
}

/// Waits until the server has applied a transaction from `session`. This proves that its files
/// belong to the same ensemble as the session, and contain all earlier transactions.
fn wait_for_txn(settings: &OfflineToolSettings, session: i64) -> Result<(), HistoryError> {
    let paths = &paths(settings);
    let started = Instant::now();
    loop {
        let is_last_attempt = started.elapsed() > LAG_MAX;
        let is_running = is_locked(&paths.data.join(LOCK));
        let committed = if is_running { committed_log(settings) } else { None };
        let through = committed.map(|log| log.through);
        let search = HistorySearch { paths, through, should_continue: &|_| true };
        if search.run(|history| history.has_recent_txn_of(session))? {
            return Ok(());
        }
        if !is_running || is_last_attempt {
            return Err(HistoryError::NotCurrent(settings.data_dir.clone()));
        }
        std::thread::sleep(LAG_MAX / 10);
    }
}

/// Runs a search up to the server's last applied transaction, and shows its progress if standard
/// error is a terminal.
///
/// If the log lacks committed transactions, this prints a warning and also returns it.
fn search<T>(
    settings: &OfflineToolSettings,
    work: impl FnOnce(HistorySearch<'_>) -> Result<T, HistoryError>,
) -> Result<(T, Option<String>), HistoryError> {
    lower_thread_priority(NICE);
    let paths = &paths(settings);
    let dir = settings.data_dir.display();
    let is_running = is_locked(&paths.data.join(LOCK));
    let committed = if is_running { committed_log(settings) } else { None };
    let through = committed.map(|log| log.through);
    let lag_warning = committed.and_then(|log| log.warning());
    warn(lag_warning.as_slice());
    match DirectoryIdentity::load(&paths.identity_path())? {
        Some(identity) if through.is_none() && identity.ensemble.is_some() => {
            print_message(&format!(
                "warning: the member that uses {dir} is not serving or cannot be reached, so it \
                 may be missing transactions, and its latest transactions may not be committed"
            ))
        }
        Some(_) if !is_running => print_message(&format!("warning: no server is running on {dir}")),
        _ => {}
    }

    let is_terminal = stderr().is_terminal();
    let show_progress = |text: &str| {
        if is_terminal {
            // A failure to show progress must not end the search.
            let _ = write!(stderr(), "\r{text:40}\r");
        }
    };
    let read_bytes = Cell::new(0u64);
    let on_segment = |segment_bytes: u64| {
        show_progress(&format!("reading the log: {} MiB", read_bytes.get() >> 20));
        read_bytes.set(read_bytes.get() + segment_bytes);
        true
    };

    let result = work(HistorySearch { paths, through, should_continue: &on_segment });
    show_progress("");
    Ok((result?, lag_warning))
}

/// Loads the tree as it was before `query.before`, or by default before the latest run of
/// deletions. Also returns a JSON header that describes that point in time.
fn load_past_tree(
    history: &HistoryReader<'_>,
    query: &HistoryQuery,
    settings: &OfflineToolSettings,
) -> Result<Result<(Json, DataTree), ToolError>, HistoryError> {
    let chosen = query.before.map(|moment| history.find_state(moment)).transpose()?;
    // In a search for deletions, any gap may hide some of them.
    let warnings = history.warnings(&chosen.map_or(history.txns.clone(), |zxid| zxid..zxid));
    warn(&warnings);

    let (zxid, run) = match chosen {
        Some(zxid) => (zxid, None),
        None => match newest_run(history, &query.path)? {
            Some(run) => (run.first.zxid, Some(run)),
            None => {
                let path = &query.path;
                let begins = HistoryMoment::Time(history.begins_ms);
                return Ok(Err(ToolError::NoZnode(format!(
                    "no client has deleted a persistent znode at or below {path} since {begins}, \
                     when the history begins; use --before to choose a point in time"
                ))));
            }
        },
    };

    let describe = |run: DeletionRun| {
        object! {
            "first": HistoryMoment::Time(run.first.time_ms).to_string(),
            "last": HistoryMoment::Time(run.last_ms).to_string(),
            "may_be_older": run.may_predate(history),
            "writes_between": run.writes_between,
            "earlier_time": run.earlier.map(|txn| HistoryMoment::Time(txn.time_ms).to_string()),
            "earlier_zxid": run.earlier.map(|txn| Json::hex(txn.zxid.0)),
            "by": run.author,
        }
    };
    let header = object! {
        "before": Json::hex(zxid.0),
        "deletions": run.map(describe),
        "warnings": Json::list(warnings),
    };
    Ok(Ok((header, state::load_before(history, zxid, &settings.core)?.0.tree)))
}

fn write_table(list: &ChangeList, out: &mut dyn Write) -> io::Result<()> {
    let mut row = |[time, zxid, change, version, bytes, by, path]: [&str; 7]| {
        let by = printable(by);
        let path = printable(path);
        writeln!(out, "{time:20}  {zxid:12}  {change:7}  {version:7}  {bytes:7}  {by:24}  {path}")
    };
    row(["TIME", "ZXID", "CHANGE", "VERSION", "BYTES", "BY", "PATH"])?;
    for (entry, path, change) in list.changes() {
        let time = HistoryMoment::Time(entry.header.time_ms).to_string();
        let zxid = entry.header.zxid.to_string();
        let data = change.data.map(|(version, bytes)| [version.to_string(), bytes.to_string()]);
        let [version, bytes] = data.unwrap_or(["-".into(), "-".into()]);
        row([&time, &zxid, change.kind.name(), &version, &bytes, &entry.author, path])?;
    }

    if let Some(zxid) = list.more_before {
        writeln!(out, "--before {zxid} shows older changes")?;
    }
    if list.unlisted_sessions > 0 {
        writeln!(
            out,
            "the log does not list the ephemeral znodes of {} closed sessions",
            list.unlisted_sessions
        )?;
    }
    writeln!(out, "history begins {}", HistoryMoment::Time(list.begins_ms))
}

/// Flushes the output and reports any write error. A broken pipe is ignored, because it only means
/// that the reader has exited.
fn flush_output(written: io::Result<()>, out: &mut dyn Write) -> Result<(), ToolError> {
    match written.and_then(|()| out.flush()) {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        other => Ok(other
            .context("write to", Path::new("standard output"))
            .map_err(HistoryError::Disk)?),
    }
}

/// Parses the path argument, which may end with a slash.
pub(super) fn parse_znode_path(text: &str) -> Result<String, String> {
    let path = text.strip_suffix('/').filter(|path| path.len() > 1).unwrap_or(text);
    zk_wire::path::check(path).map_err(|error| format!("{error}; a path looks like /a/b"))?;
    Ok(path.to_owned())
}

/// Parses the hexadecimal value of `--session`.
pub(super) fn parse_session_id(text: &str) -> Result<i64, &'static str> {
    let id = u64::from_str_radix(text.strip_prefix("0x").unwrap_or(text), 16);
    id.map(|id| id as i64).map_err(|_| "expected a session ID such as 0x100000000000001")
}
