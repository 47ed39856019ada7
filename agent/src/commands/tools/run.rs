//! Runs the `log`, `snapshot`, `verify` and `export` commands and prints their results.

use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use zk_core::Config;
use zk_wire::Zxid;

use super::dump_log::{DumpOptions, TxnFilter, dump};
use super::json_lines::ExportedSubtree;
use super::state_export::{
    ExportSource, ExportSummary, SnapshotOutputFormat, export, load_snapshot, print_state,
};
use super::stored_state;
use super::truncate_log::truncate_segment;
use super::txn_format::DataDisplayFormat;
use super::verify::{FileVerdict, FindingSubject, VerifyFinding, verify};
use crate::disk::directory::paths::DataPaths;
use crate::disk::error::DiskError;
use crate::history::HistoryError;
use crate::json::{Json, object};

/// The help text that all file tools share.
pub const HELP: &str = "\
usage: zk-agent log [--json] [--data] [--from ZXID] [--to ZXID]
                    [--path ZNODE] [--since MOMENT] [--before MOMENT] [PATH]
       zk-agent log --cut OFFSET FILE
       zk-agent snapshot [--tree | --json] [--data] [PATH]
       zk-agent snapshot --export [--path ZNODE] [PATH]
       zk-agent verify [--json] [--strict] [--log-dir DIR] [DATADIR | BACKUP | -]
       zk-agent export [--json] [--data-dir DIR] [--log-dir DIR] [--extended-types] DIR

PATH is a zk-agent or ZooKeeper data file, a data directory, or a version-2 directory. If you omit
it, the command uses the directories set in --config FILE. Without that option, it tries the
server's default data directory, and then the directories set in /etc/zk-agent/zoo.cfg.

A MOMENT is a zxid (0x70000a1b2), an age (10m) or a time (2026-03-02T09:14:07Z).

options:
  --data            Show znode data, which is hidden by default.
  --path ZNODE      Show only this znode and its descendants.
  --export          Print the snapshot in the format that `zkctl import` reads.
  --strict          Make verify also fail for damage that the server would skip at startup, such
                    as a damaged snapshot that the log can replace.
  --extended-types  Confirm that ZooKeeper will run with -Dzookeeper.extendedTypesEnabled=true.
                    Without that setting, ZooKeeper deletes TTL znodes at startup. If the data
                    contains TTL znodes and you omit this option, export fails, or only prints a
                    warning if --data-dir is given.
";

const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// An error that ends a command.
#[derive(Debug, thiserror::Error)]
pub enum ToolError {
    /// The arguments are invalid.
    #[error("{0}; see --help")]
    Usage(String),
    /// A data file cannot be read, written or used.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// `verify` found damage and has printed it.
    #[error("damage was found")]
    DamageFound,
    /// A history search failed.
    #[error(transparent)]
    History(#[from] HistoryError),
    /// The requested znode does not exist.
    #[error("{0}")]
    NoZnode(String),
}

impl ToolError {
    pub fn exit_code(&self) -> i32 {
        match self {
            // The server exits with code 1 if the directory is locked, so that systemd restarts it.
            // A tool does not need that.
            ToolError::Usage(_) | ToolError::Disk(DiskError::Locked { .. }) => {
                crate::disk::EXIT_REFUSED
            }
            ToolError::Disk(error) => error.exit_code(),
            ToolError::History(error) if error.is_denied() => 6,
            ToolError::DamageFound | ToolError::History(_) => 1,
            ToolError::NoZnode(_) => 3,
        }
    }
}

/// A command that works directly on data files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileTool {
    /// Writes the data in ZooKeeper's format.
    Export,
    /// Prints the transaction log.
    Log,
    /// Prints a snapshot.
    Snapshot,
    /// Checks the integrity of the files.
    Verify,
}

/// The command-line options of a file tool. See [`HELP`] for their meaning.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ToolArguments {
    pub config: Option<PathBuf>,
    pub json: bool,
    pub tree: bool,
    pub export: bool,
    pub filter: TxnFilter,
    pub data: bool,
    pub extended_types: bool,
    pub strict: bool,
    pub help: bool,
    pub from: Option<Zxid>,
    pub to: Option<Zxid>,
    pub cut: Option<u64>,
    pub data_dir: Option<PathBuf>,
    pub log_dir: Option<PathBuf>,
    pub path: Option<PathBuf>,
    /// Whether the configuration file turns on `agent.privateSubtrees`.
    pub has_private_subtrees: bool,
}

/// Runs one of `log`, `snapshot`, `verify` and `export`.
///
/// `default_dir` is the data directory to use if the options do not specify one. The result is
/// written to `out`, while progress and warnings are passed to `print_notice`.
pub fn run(
    tool: FileTool,
    arguments: ToolArguments,
    default_dir: Option<PathBuf>,
    out: &mut dyn Write,
    print_notice: &mut dyn FnMut(&str),
) -> Result<(), ToolError> {
    if arguments.help {
        return write_output(out, HELP);
    }

    let usage = |line: &str| ToolError::Usage(line.to_owned());
    let data = if arguments.data { DataDisplayFormat::Hex } else { DataDisplayFormat::Length };
    let path = arguments.path.clone().or(default_dir.clone());
    let input = path.ok_or_else(|| usage("no data directory was specified"));
    let config = Config::default();
    match tool {
        FileTool::Log if let Some(offset) = arguments.cut => {
            let file =
                arguments.path.ok_or_else(|| usage("--cut needs the path of a log segment"))?;
            let aside = truncate_segment(&file, offset)?;
            for path in aside {
                print_notice(&format!("set aside as {}", path.display()));
            }
            write_output(out, &format!("{} ends at offset {offset} now\n", file.display()))
        }
        FileTool::Log => {
            let from = arguments.from.unwrap_or(Zxid(i64::MIN));
            let to = arguments.to.unwrap_or(Zxid(i64::MAX));
            let options =
                DumpOptions { json: arguments.json, data, from, to, filter: arguments.filter };
            let out = &mut BufWriter::new(out);
            let summary = dump(&input?, &options, out, &mut progress_reporter(print_notice))?;
            for warning in summary.warnings {
                print_notice(&format!("warning: {warning}"));
            }
            Ok(())
        }
        FileTool::Snapshot if arguments.export => {
            let input = stored_state::newest_backup(&input?);
            let tree = load_snapshot(&input, &config)?.tree;
            if DataPaths::for_reading(&input, None).identity_path().exists() {
                let remedy =
                    "to export the newest state, run `zk-agent history PATH --before 0s --export`";
                print_notice(&format!(
                    "warning: this snapshot ends at {}; {remedy}",
                    tree.last_zxid()
                ));
            }
            let path = arguments.filter.path.as_deref().unwrap_or("/");
            let missing = || ToolError::NoZnode(format!("{path} is not in this snapshot"));
            let root = tree.find(path).ok_or_else(missing)?;
            let has_private_subtrees = arguments.has_private_subtrees;
            ExportedSubtree { tree: &tree, root, with_ancestors: false, has_private_subtrees }
                .write(&mut BufWriter::new(out))
                .map_err(write_error)
        }
        FileTool::Snapshot => {
            let view = if arguments.json {
                SnapshotOutputFormat::Json
            } else if arguments.tree {
                SnapshotOutputFormat::Tree
            } else {
                SnapshotOutputFormat::Summary
            };
            let state = load_snapshot(&input?, &config)?;
            print_state(&state, view, data, &mut BufWriter::new(out)).map_err(write_error)
        }
        FileTool::Verify if arguments.path.as_deref().is_some_and(is_file) => {
            verify_file(&input?, &config, arguments.json, out)
        }
        FileTool::Verify => {
            run_verify(&stored_state::newest_backup(&input?), &arguments, out, print_notice)
        }
        FileTool::Export => run_export(arguments, default_dir, &config, out, print_notice),
    }
}

fn run_export(
    arguments: ToolArguments,
    default_dir: Option<PathBuf>,
    config: &Config,
    out: &mut dyn Write,
    print_notice: &mut dyn FnMut(&str),
) -> Result<(), ToolError> {
    let usage = |line: &str| ToolError::Usage(line.to_owned());
    let target = arguments.path.ok_or_else(|| usage("export needs a directory to write to"))?;
    let from = arguments.data_dir.or(default_dir);
    let from = from.ok_or_else(|| usage("no data directory was specified"))?;
    let source = ExportSource {
        data_dir: &from,
        log_dir: arguments.log_dir.as_deref(),
        keeps_ttls: arguments.extended_types,
    };
    let ExportSummary { zxid, znodes, sessions, has_secret_passwords, member_id } =
        export(source, config, &target)?;

    if sessions > 0 && has_secret_passwords {
        print_notice(
            "warning: ZooKeeper does not accept the passwords of the exported sessions, so they \
             will expire. To keep them, start zk-agent, run `zkctl cluster passwords formula`, \
             stop it, and export again",
        );
    }
    if let Some(member) = member_id {
        print_notice(&uncommitted_warning(member, zxid));
    }
    if arguments.json {
        let report = object! { "zxid": Json::hex(zxid.0), "znodes": znodes, "sessions": sessions };
        return write_output(out, &(report.compact() + "\n"));
    }
    let target = target.display();
    write_output(
        out,
        &format!("exported zxid={zxid} znodes={znodes} sessions={sessions} to {target}\n"),
    )
}

/// Returns the warning for an export of a member's data. Only the leader knows for certain which
/// transactions are committed.
fn uncommitted_warning(member: i64, zxid: Zxid) -> String {
    format!(
        "warning: server {member} was a member of an ensemble, so its latest transactions up to \
         {zxid} may not be committed. Start ZooKeeper from this export while the other servers \
         are running. If all servers are stopped, start the server with the newest zxid first"
    )
}

fn is_file(path: &Path) -> bool {
    path == Path::new("-") || (path.exists() && !path.is_dir())
}

/// Formats one result of `verify`. Scripts depend on the labels in piped output, so only a terminal
/// gets the more readable labels.
fn format_finding(VerifyFinding { verdict, line: text, summary, .. }: &VerifyFinding) -> String {
    let (for_scripts, for_people) = match verdict {
        FileVerdict::Good => ("good", "ok"),
        FileVerdict::Skipped => ("skip", "skipped"),
        FileVerdict::Bad => ("BAD", "failed"),
    };
    if std::io::IsTerminal::is_terminal(&std::io::stdout()) && !cfg!(test) {
        format!("{for_people:7} {}\n", summary.as_ref().unwrap_or(text))
    } else {
        format!("{for_scripts:4} {text}\n")
    }
}

fn write_findings(
    findings: &[VerifyFinding],
    json: bool,
    out: &mut dyn Write,
) -> Result<(), ToolError> {
    if !json {
        return write_output(out, &String::from_iter(findings.iter().map(format_finding)));
    }
    let history_end = findings.iter().find_map(|finding| match finding.subject {
        FindingSubject::History(zxid) => Some(Json::hex(zxid.0)),
        _ => None,
    });
    let rows = findings.iter().map(|finding| {
        let verdict = match (finding.verdict, finding.subject) {
            (FileVerdict::Skipped, _) | (_, FindingSubject::SkippedSnapshot) => "skipped",
            (FileVerdict::Good, _) => "good",
            (FileVerdict::Bad, _) => "bad",
        };
        object! { "verdict": verdict, "text": finding.line.as_str() }
    });
    let report = object! { "findings": Json::list(rows), "zookeeper_zxid": history_end };
    write_output(out, &(report.compact() + "\n"))
}

fn verify_file(
    path: &Path,
    config: &Config,
    json: bool,
    out: &mut dyn Write,
) -> Result<(), ToolError> {
    let (verdict, line) = match stored_state::load_file(path, config) {
        Ok(state) => {
            let znodes = state.tree.len();
            let zxid = state.tree.last_zxid();
            (FileVerdict::Good, format!("{}: {znodes} znodes up to {zxid}", path.display()))
        }
        Err(error @ DiskError::Replay { .. }) => (FileVerdict::Bad, error.to_string()),
        Err(error) => return Err(error.into()),
    };
    write_findings(&[VerifyFinding::new(verdict, line)], json, out)?;
    if verdict == FileVerdict::Good { Ok(()) } else { Err(ToolError::DamageFound) }
}

fn run_verify(
    dir: &Path,
    arguments: &ToolArguments,
    out: &mut dyn Write,
    print_notice: &mut dyn FnMut(&str),
) -> Result<(), ToolError> {
    let mut findings = Vec::new();
    let good = verify(
        dir,
        arguments.log_dir.as_deref(),
        &mut |finding| findings.push(finding),
        &mut progress_reporter(print_notice),
    )?;

    if findings.is_empty() {
        let remedy = "specify a dataDir or a backup, or use --config";
        return Err(ToolError::Usage(format!(
            "{} holds nothing to verify; {remedy}",
            dir.display()
        )));
    }
    write_findings(&findings, arguments.json, out)?;
    let has_damage = findings.iter().any(|finding| finding.verdict == FileVerdict::Skipped);
    if good && !(arguments.strict && has_damage) { Ok(()) } else { Err(ToolError::DamageFound) }
}

/// Returns a callback that prints the progress every few seconds.
fn progress_reporter<'s>(print_notice: &'s mut dyn FnMut(&str)) -> impl FnMut(u64, u64) + 's {
    let mut last = Instant::now();
    move |done, total| {
        if last.elapsed() >= PROGRESS_INTERVAL {
            last = Instant::now();
            print_notice(&format!("{} of {} MiB", done >> 20, total >> 20));
        }
    }
}

fn write_output(out: &mut dyn Write, text: &str) -> Result<(), ToolError> {
    out.write_all(text.as_bytes()).and_then(|()| out.flush()).map_err(write_error)
}

fn write_error(error: std::io::Error) -> ToolError {
    ToolError::Usage(format!("cannot write the output: {error}"))
}
