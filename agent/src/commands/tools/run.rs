//! Runs a tool with its parsed options and prints the result.

use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use zk_core::Config;
use zk_wire::Zxid;
use zk_wire::tool_output::{EXPORTED_ZXID, VERIFIED_GOOD};

use super::cut::cut;
use super::describe::Data;
use super::dump::{DumpOptions, Filter, dump};
use super::lines::write_subtree;
use super::state::{Exported, Show, Source, Ttls, export, load_snapshot, show};
use super::stored;
use super::verify::{Verdict, verify};
use crate::disk::directory::folders::Folders;
use crate::disk::error::DiskError;
use crate::history::HistoryError;

/// What `--help` of a tool prints.
pub const HELP: &str = "\
usage: zk-agent log [--json] [--data] [--from ZXID] [--to ZXID]
                    [--path ZNODE] [--since MOMENT] [--before MOMENT] [PATH]
       zk-agent log --cut OFFSET FILE
       zk-agent snapshot [--tree | --json] [--data] [PATH]
       zk-agent snapshot --export [--path ZNODE] [PATH]
       zk-agent verify [--strict] [--log-dir DIR] [DATADIR | BACKUP | -]
       zk-agent export [--data-dir DIR] [--log-dir DIR] [--extended-types] DIR

PATH is a zk-agent or ZooKeeper data file, a data directory, or a version-2 directory. If you omit
it, the command uses the directories set in --config FILE. Without that option, it tries the
server's default data directory, and then the directories set in /etc/zk-agent/zoo.cfg.

A MOMENT is a zxid (0x70000a1b2), an age (10m) or a time (2026-03-02T09:14:07Z).

options:
  --data            Show znode data, which is hidden by default.
  --path ZNODE      Show only this znode and its descendants.
  --export          Print all data in the format that `zkctl import` reads.
  --strict          Make verify also fail for damage that a start would skip, such as a damaged
                    snapshot that the log can replace.
  --extended-types  Confirm that ZooKeeper will run with -Dzookeeper.extendedTypesEnabled=true.
                    Without that setting, ZooKeeper deletes TTL znodes at startup. If the data
                    contains TTL znodes and you omit this option, export fails, or only prints a
                    warning if --data-dir is given.
";

/// Time between two progress lines.
const PROGRESS_EVERY: Duration = Duration::from_secs(2);

/// Why a tool ended without success.
#[derive(Debug)]
pub enum Failure {
    /// The arguments are invalid, for this reason.
    Usage(String),
    /// The files cannot be used.
    Disk(DiskError),
    /// `verify` found damage and has printed it.
    Found,
    /// A search of the history has no answer.
    History(HistoryError),
    /// The znode that was asked for does not exist, as this line explains.
    NoZnode(String),
}

impl Failure {
    /// The exit code of the process.
    pub fn exit_code(&self) -> i32 {
        match self {
            // The server ends with 1 there, so that systemd tries again.
            Failure::Usage(_) | Failure::Disk(DiskError::Locked { .. }) => {
                crate::disk::EXIT_REFUSED
            }
            Failure::Disk(error) => error.exit_code(),
            Failure::History(error) if error.is_denied() => 6,
            Failure::Found | Failure::History(_) => 1,
            Failure::NoZnode(_) => 3,
        }
    }
}

impl std::fmt::Display for Failure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Failure::Usage(line) => write!(f, "{line}; see --help"),
            Failure::Disk(error) => write!(f, "{error}"),
            Failure::Found => write!(f, "damage was found"),
            Failure::History(error) => write!(f, "{error}"),
            Failure::NoZnode(line) => f.write_str(line),
        }
    }
}

impl From<DiskError> for Failure {
    fn from(error: DiskError) -> Failure {
        Failure::Disk(error)
    }
}

impl From<HistoryError> for Failure {
    fn from(error: HistoryError) -> Failure {
        Failure::History(error)
    }
}

/// The tools that work on a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tool {
    /// Writes an Apache snapshot.
    Export,
    /// Prints txns.
    Log,
    /// Prints a snapshot.
    Snapshot,
    /// Checks files.
    Verify,
}

/// The options of a tool; [`HELP`] describes them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs, reason = "each field is the option of its name")]
pub struct Arguments {
    pub config: Option<PathBuf>,
    pub json: bool,
    pub tree: bool,
    pub export: bool,
    pub filter: Filter,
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
}

/// Runs one of `log`, `snapshot`, `verify` and `export`.
///
/// - `default_dir`: the data directory when none is named.
/// - `out`: gets the result.
/// - `say`: gets progress lines and warnings.
///
/// # Errors
/// See [`Failure`]; its line is for the operator.
pub fn run(
    tool: Tool,
    given: Arguments,
    default_dir: Option<PathBuf>,
    out: &mut dyn Write,
    say: &mut dyn FnMut(&str),
) -> Result<(), Failure> {
    if given.help {
        return put(out, HELP);
    }
    let usage = |line: &str| Failure::Usage(line.to_owned());
    let data = if given.data { Data::Hex } else { Data::Length };
    let path = given.path.clone().or(default_dir.clone());
    let place = path.ok_or_else(|| usage("no data directory is named"));
    let config = Config::default();
    match tool {
        Tool::Log => match given.cut {
            Some(offset) => {
                let file = given.path.ok_or_else(|| usage("--cut needs the file"))?;
                let aside = cut(&file, offset)?;
                aside.iter().for_each(|path| say(&format!("set aside as {}", path.display())));
                put(out, &format!("{} ends at offset {offset} now\n", file.display()))
            }
            None => {
                let (from, to) = (given.from.unwrap_or(Zxid(i64::MIN)), given.to);
                let to = to.unwrap_or(Zxid(i64::MAX));
                let options =
                    DumpOptions { json: given.json, data, from, to, filter: given.filter };
                dump(&place?, &options, &mut BufWriter::new(out), &mut progress(say))?;
                Ok(())
            }
        },
        Tool::Snapshot if given.export => {
            let place = stored::newest_backup(&place?);
            let tree = load_snapshot(&place, &config)?.tree;
            if Folders::named(&place, None).identity_path().exists() {
                let remedy = "zk-agent history PATH --before 0s --export prints the newest state";
                say(&format!("warning: this snapshot ends at {}; {remedy}", tree.last_zxid()));
            }
            let path = given.filter.path.as_deref().unwrap_or("/");
            let missing = || Failure::NoZnode(format!("{path} is not in this snapshot"));
            let root = tree.find(path).ok_or_else(missing)?;
            write_subtree(&tree, root, &mut BufWriter::new(out)).map_err(|e| cannot_write(&e))
        }
        Tool::Snapshot => {
            let what = match (given.json, given.tree) {
                (true, _) => Show::Json,
                (_, true) => Show::Tree,
                _ => Show::Summary,
            };
            let place = place?;
            let state = load_snapshot(&place, &config)?;
            show(&state, what, data, &mut BufWriter::new(out)).map_err(|e| cannot_write(&e))
        }
        Tool::Verify if given.path.as_deref().is_some_and(is_file) => {
            verify_file(&place?, &config, out)
        }
        Tool::Verify => run_verify(&stored::newest_backup(&place?), &given, out, say),
        Tool::Export => run_export(given, default_dir, &config, out, say),
    }
}

fn run_export(
    given: Arguments,
    default_dir: Option<PathBuf>,
    config: &Config,
    out: &mut dyn Write,
    say: &mut dyn FnMut(&str),
) -> Result<(), Failure> {
    let usage = |line: &str| Failure::Usage(line.to_owned());
    let target = given.path.ok_or_else(|| usage("export needs a directory to write to"))?;
    // An export by a server's settings is a rollback, which must lose no znode. One by `--data-dir`
    // may be for inspection only.
    let ttls = match (given.extended_types, &given.data_dir) {
        (true, _) => Ttls::Known,
        (false, Some(_)) => Ttls::Named,
        (false, None) => Ttls::Refused,
    };
    let from = given.data_dir.or(default_dir);
    let from = from.ok_or_else(|| usage("no data directory is named"))?;
    let source = Source { data_dir: &from, log_dir: given.log_dir.as_deref(), ttls };
    let Exported { zxid, znodes, sessions, member, ttls } = export(source, config, &target)?;
    if let Some(ttls) = ttls {
        say(&format!("warning: {ttls}; start it with -Dzookeeper.extendedTypesEnabled=true"));
    }
    if let Some(member) = member {
        say(&uncommitted(member, zxid));
    }
    let target = target.display();
    put(out, &format!("{EXPORTED_ZXID}{zxid} znodes={znodes} sessions={sessions} to {target}\n"))
}

/// Only the leader knows which txns are committed; no disk records it.
fn uncommitted(member: i64, zxid: Zxid) -> String {
    format!(
        "warning: server {member} was a member of an ensemble: its newest txns up to {zxid} may not \
         be committed, and no disk records that; start from this while the others serve, or, when all \
         are stopped, with the one of the newest zxid among the first"
    )
}

fn is_file(path: &Path) -> bool {
    path == Path::new("-") || (path.exists() && !path.is_dir())
}

/// A finding of `verify`. Scripts know the words that a pipe gets.
fn line_of(verdict: Verdict, text: &str, summary: Option<&str>) -> String {
    let (for_scripts, for_people) = match verdict {
        Verdict::Good => (VERIFIED_GOOD, "ok"),
        Verdict::PassedOver => ("skip", "skipped"),
        Verdict::Bad => ("BAD", "failed"),
    };
    if std::io::IsTerminal::is_terminal(&std::io::stdout()) && !cfg!(test) {
        format!("{for_people:7} {}\n", summary.unwrap_or(text))
    } else {
        format!("{for_scripts:4} {text}\n")
    }
}

fn verify_file(path: &Path, config: &Config, out: &mut dyn Write) -> Result<(), Failure> {
    match stored::of_file(path, config) {
        Ok(state) => {
            let (path, znodes, zxid) = (path.display(), state.tree.len(), state.tree.last_zxid());
            put(
                out,
                &line_of(Verdict::Good, &format!("{path}: {znodes} znodes up to {zxid}"), None),
            )
        }
        Err(error @ DiskError::Replay { .. }) => {
            put(out, &line_of(Verdict::Bad, &error.to_string(), None)).and(Err(Failure::Found))
        }
        Err(error) => Err(error.into()),
    }
}

fn run_verify(
    dir: &Path,
    given: &Arguments,
    out: &mut dyn Write,
    say: &mut dyn FnMut(&str),
) -> Result<(), Failure> {
    let mut lines = Vec::new();
    let mut has_damage = false;
    let mut tell = |finding: super::verify::Finding| {
        has_damage |= finding.verdict == Verdict::PassedOver;
        lines.push(line_of(finding.verdict, &finding.line, finding.summary.as_deref()));
    };
    let good = verify(dir, given.log_dir.as_deref(), &mut tell, &mut progress(say))?;
    if lines.is_empty() {
        let remedy = "name a dataDir, a backup, or the settings with --config";
        return Err(Failure::Usage(format!("{} holds nothing to verify; {remedy}", dir.display())));
    }
    put(out, &lines.concat())?;
    if good && !(given.strict && has_damage) { Ok(()) } else { Err(Failure::Found) }
}

/// Reports progress every few seconds.
fn progress<'s>(say: &'s mut dyn FnMut(&str)) -> impl FnMut(u64, u64) + 's {
    let mut last = Instant::now();
    move |done, total| {
        if last.elapsed() >= PROGRESS_EVERY {
            last = Instant::now();
            say(&format!("{} of {} MiB", done >> 20, total >> 20));
        }
    }
}

fn put(out: &mut dyn Write, text: &str) -> Result<(), Failure> {
    out.write_all(text.as_bytes()).and_then(|()| out.flush()).map_err(|e| cannot_write(&e))
}

fn cannot_write(error: &std::io::Error) -> Failure {
    Failure::Usage(format!("cannot write: {error}"))
}
