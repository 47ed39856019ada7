//! The command line of `zk-agent`: one parser for all commands.

use std::ffi::OsString;
use std::path::PathBuf;

use lexopt::{Arg, Error, Parser, ValueExt};
use zk_wire::Zxid;

use super::history::{self, Output};
use super::offline::Job;
use super::recover;
use super::tools::run::{Arguments, Tool};
use crate::admin::four_letter::version;
use crate::history::Moment;
use crate::service::reload_result;
use crate::settings::keys::{self, distance};
use crate::settings::values::Scope;
use crate::settings::{self, Source, own_id};
use crate::sys::clock;

/// What `--help` prints.
pub const HELP: &str = "\
zk-agent, a ZooKeeper-compatible coordination server

usage: zk-agent [--config FILE] [--port PORT] [-Dname=value ...]
       zk-agent check-config [--here | --elsewhere] FILE [-Dname=value ...]
       zk-agent container [await-list [LEAVING-HOST]]
       zk-agent container health
       zk-agent reload --config FILE PID
       zk-agent backup --config FILE --to DIR|- [--keep N | --before MOMENT]
       zk-agent history [--config FILE | --data-dir DIR] PATH [-R] [--since MOMENT]
                        [--before MOMENT] [--session ID] [-n COUNT] [--json | --data | --export]
       zk-agent recover --config FILE [--from BACKUP|-] [--epoch N] [--if-empty] [--dry-run]
                        [--json]
       zk-agent set-aside --config FILE
       zk-agent move-data --config FILE [--from OLD_DATADIR] [--from-log OLD_DATALOGDIR]
       zk-agent export DIR
       zk-agent log|snapshot|verify [ARGUMENTS]

Without --config, the server listens on 127.0.0.1:2181 and stores its data in $STATE_DIRECTORY,
$XDG_STATE_HOME/zk-agent or ~/.local/state/zk-agent.

options:
  --config FILE    Read the configuration from FILE, in ZooKeeper's zoo.cfg format.
  -Dname=value     Supply a setting that FILE does not contain, such as -DclientPort=2182.
  --port PORT      Set the client port. This is the same as -DclientPort=PORT.
  --version        Print the version.
  --help           Print this help.

commands:
  container        Run the server with settings from the ZOO_* environment variables.
                   With await-list, only wait until the voters match $ZOO_SERVERS.
                   With health, check the server that runs in this container.
  check-config     Validate FILE as the server would at startup, then print its settings and
                   any lines that have no effect. With --elsewhere, missing files and addresses
                   are only warnings. With --here, they are errors even if dataDir does not
                   exist yet, and unreadable files are errors too.
  reload           Validate FILE, then tell the server with process ID PID to reload it. If
                   $RUNTIME_DIRECTORY is the server's runtime directory, wait for the result.
  backup           Back up a running or stopped server, and verify the backup.
  history          List the changes to a znode, or print its earlier contents. The options and
                   exit codes are the same as for zkctl history.
  recover          Start a new transaction history from a backup or a stopped server's data.
  set-aside        Move a stopped server's data aside, so that the server starts empty.
  move-data        Move a stopped server's files to the dataDir and dataLogDir set in FILE.
  export           Write the data to DIR in ZooKeeper's format, to roll back a migration.
  log              Print the transaction log.
  snapshot         Print a snapshot.
  verify           Check all files in a data directory or a backup.

A MOMENT is a zxid (0x70000a1b2), an age (10m) or a time (2026-03-02T09:14:07Z).

exit codes:
  0    success, or a normal shutdown
  1    unexpected error
  3    the data directory is not accessible
  4    the server cannot listen on the admin port
  14   the server cannot listen on the quorum or election port
  74   disk failure
  78   the configuration or the data was rejected
";

/// A parsed command line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Serve.
    Run {
        config: Option<PathBuf>,
        /// `-D`.
        overrides: Vec<(String, String)>,
    },
    /// Check a settings file: the file, the faults that count, and the options `-D`.
    CheckConfig(PathBuf, Option<Scope>, Vec<(String, String)>),
    /// Have a server read its settings again: the file, and the server's process id.
    Reload(PathBuf, i32),
    /// Serve with settings from the environment.
    Container,
    /// Check the health of the server in this container.
    ContainerHealth,
    /// Wait for the list of a container; with a host, only until that may be removed.
    AwaitList(Option<String>),
    /// One of the offline tools, with its arguments.
    Tool(Tool, Arguments),
    /// A command on the directories of these settings.
    Offline(Option<PathBuf>, Job),
    /// `history`, or the mistake in its arguments, which has an exit code of its own.
    History(Result<history::Options, String>),
    Help,
    Version,
}

/// Parses the arguments after the program's name. The error is one line for the user.
pub fn parse(arguments: impl IntoIterator<Item = OsString>) -> Result<Command, String> {
    let arguments: Vec<OsString> = arguments.into_iter().collect();
    // The offline tools have a help of their own.
    let is_tool = arguments.first().is_some_and(|name| TOOLS.iter().any(|(it, _)| name == it));
    if !is_tool && arguments.iter().any(|word| word == "--help" || word == "-h") {
        return Ok(Command::Help);
    }
    server(&mut Parser::from_args(arguments)).map_err(|error| {
        let near = match &error {
            Error::UnexpectedOption(option) => nearest(option, OPTIONS),
            _ => None,
        };
        match near {
            Some(near) => format!("{error}; did you mean {near}?"),
            None => format!("{error}; see --help"),
        }
    })
}

/// The offline tools by name.
const TOOLS: [(&str, Tool); 4] = [
    ("export", Tool::Export),
    ("log", Tool::Log),
    ("snapshot", Tool::Snapshot),
    ("verify", Tool::Verify),
];

/// The names that are suggested for a misspelt option or command, beside those of the tools.
const OPTIONS: [&str; 4] = ["--config", "--port", "--version", "--help"];
const COMMANDS: [&str; 8] = [
    "check-config",
    "container",
    "reload",
    "backup",
    "history",
    "recover",
    "set-aside",
    "move-data",
];

/// A name of three letters may differ by one edit, a longer one by two.
fn nearest(word: &str, known: impl IntoIterator<Item = &'static str>) -> Option<&'static str> {
    known.into_iter().find(|known| (1..=(known.len() / 2).min(2)).contains(&distance(word, known)))
}

fn nearest_command(word: &str) -> Option<&'static str> {
    nearest(word, COMMANDS.into_iter().chain(TOOLS.map(|(name, _)| name)))
}

fn server(parser: &mut Parser) -> Result<Command, Error> {
    let (mut config, mut overrides) = (None, Vec::new());
    while let Some(argument) = parser.next()? {
        match argument {
            Arg::Long("config") | Arg::Short('c') => config = Some(parser.value()?.into()),
            Arg::Short('D') => overrides.push(defined(parser)?),
            Arg::Long("port") => overrides.push(("clientPort".into(), parser.value()?.string()?)),
            Arg::Long("version") | Arg::Short('V') => return Ok(Command::Version),
            Arg::Value(name) if config.is_none() && overrides.is_empty() => {
                if name == "history" {
                    return Ok(Command::History(
                        history_options(parser).map_err(|it| it.to_string()),
                    ));
                }
                let command = command(&name.to_string_lossy(), parser)?;
                return parser.next()?.map_or(Ok(command), |extra| Err(extra.unexpected()));
            }
            other => return Err(other.unexpected()),
        }
    }
    Ok(Command::Run { config, overrides })
}

/// The name and the value after `-D`.
fn defined(parser: &mut Parser) -> Result<(String, String), Error> {
    // The text is not shown: it may be a password.
    let text = parser.value()?.into_string().map_err(|_| "-D needs UTF-8")?;
    let (name, value) = text.split_once('=').ok_or("-D needs name=value")?;
    Ok((name.trim().to_owned(), value.to_owned()))
}

fn container_command(parser: &mut Parser) -> Result<Command, Error> {
    let mut next_word = || -> Result<Option<String>, Error> {
        match parser.next()? {
            None => Ok(None),
            Some(Arg::Value(word)) => Ok(Some(word.string()?)),
            Some(other) => Err(other.unexpected()),
        }
    };
    let Some(program) = next_word()? else { return Ok(Command::Container) };
    let remedy = "the image starts the server by itself; remove the container's command";
    match program.rsplit('/').next().unwrap_or_default() {
        "await-list" => Ok(Command::AwaitList(next_word()?)),
        "health" => Ok(Command::ContainerHealth),
        "zkctl" => Err("the image starts the server; for zkctl give --entrypoint zkctl".into()),
        "zkServer.sh" => match (next_word()?.as_deref(), next_word()?) {
            (Some("start-foreground"), None) => Ok(Command::Container),
            _ => Err(remedy.into()),
        },
        _ => Err(format!("unexpected argument {program:?}: {remedy}").into()),
    }
}

fn command(name: &str, parser: &mut Parser) -> Result<Command, Error> {
    match name {
        "check-config" => check_command(parser),
        "container" => container_command(parser),
        "reload" => reload_command(parser),
        "backup" => backup_command(parser),
        "recover" => job_command(name, Job::Recover(recover::Options::default()), parser),
        "set-aside" => job_command(name, Job::SetAside, parser),
        "move-data" => job_command(name, Job::Move(None, None), parser),
        "help" => Ok(Command::Help),
        _ => match (TOOLS.iter().find(|(it, _)| *it == name), nearest_command(name)) {
            (Some((_, tool)), _) => tool_command(*tool, parser),
            (None, Some(near)) => Err(format!("no command {name:?}, but there is {near}").into()),
            _ => Err(format!("no command {name:?}; pass a settings file with --config").into()),
        },
    }
}

fn check_command(parser: &mut Parser) -> Result<Command, Error> {
    let (mut file, mut scope, mut overrides) = (None, None, Vec::new());
    while let Some(argument) = parser.next()? {
        match argument {
            Arg::Short('D') => overrides.push(defined(parser)?),
            Arg::Long("here") => scope = Some(Scope::Process),
            Arg::Long("elsewhere") => scope = Some(Scope::Anywhere),
            Arg::Value(path) if file.is_none() => file = Some(path.into()),
            other => return Err(other.unexpected()),
        }
    }
    Ok(Command::CheckConfig(file.ok_or("check-config needs a file")?, scope, overrides))
}

fn reload_command(parser: &mut Parser) -> Result<Command, Error> {
    let (mut file, mut pid) = (None, None);
    while let Some(argument) = parser.next()? {
        match argument {
            Arg::Long("config") => file = Some(parser.value()?.into()),
            Arg::Value(text) if pid.is_none() => pid = Some(text.parse::<i32>()?),
            other => return Err(other.unexpected()),
        }
    }
    let given = file.zip(pid.filter(|pid| *pid > 0));
    let (file, pid) = given.ok_or("reload needs --config FILE and the server's process id")?;
    Ok(Command::Reload(file, pid))
}

fn backup_command(parser: &mut Parser) -> Result<Command, Error> {
    let (mut config, mut to, mut keep, mut before) = (None, None, None, None);
    while let Some(argument) = parser.next()? {
        match argument {
            Arg::Long("config") => config = Some(parser.value()?.into()),
            Arg::Long("to") => to = Some(parser.value()?.into()),
            Arg::Long("before") => before = Some(moment("--before", parser)?),
            Arg::Long("keep") => keep = Some(parser.value()?.parse()?),
            other => return Err(other.unexpected()),
        }
    }
    let to = to.filter(|_| keep != Some(0));
    let to = to.ok_or("backup needs --config FILE --to DIR [--keep N], with N at least 1")?;
    if keep.is_some() && before.is_some() {
        return Err("--keep does not count backups with --before; leave it out".into());
    }
    Ok(Command::Offline(config, Job::Backup(to, keep, before)))
}

fn history_options(parser: &mut Parser) -> Result<history::Options, Error> {
    let mut options = history::Options::default();
    let history::Options { config, data_dir, query, output } = &mut options;
    query.limit = 50;
    while let Some(argument) = parser.next()? {
        match argument {
            Arg::Long("config") if data_dir.is_none() => *config = Some(parser.value()?.into()),
            Arg::Long("data-dir") if config.is_none() => *data_dir = Some(parser.value()?.into()),
            Arg::Long("recursive") | Arg::Short('R' | 'r') => query.is_recursive = true,
            Arg::Long("since") => query.since = Some(moment("--since", parser)?),
            Arg::Long("before") => query.before = Some(moment("--before", parser)?),
            Arg::Long("session") => query.session = Some(parser.value()?.parse_with(session)?),
            Arg::Long("limit") | Arg::Short('n') => query.limit = parser.value()?.parse()?,
            Arg::Long("json") if *output == Output::Table => *output = Output::Json,
            Arg::Long("data") if *output == Output::Table => *output = Output::Data,
            Arg::Long("export") if *output == Output::Table => *output = Output::Export,
            Arg::Long("for-undelete") => *output = Output::Undelete,
            Arg::Value(path) if query.path.is_empty() => query.path = path.parse_with(znode)?,
            other => return Err(other.unexpected()),
        }
    }
    let is_reversed = match query.since.zip(query.before) {
        Some((Moment::Zxid(since), Moment::Zxid(before))) => since > before,
        Some((Moment::Time(since), Moment::Time(before))) => since > before,
        _ => false,
    };
    match output {
        _ if is_reversed => Err("--since is later than --before; swap them".into()),
        _ if query.path.is_empty() => Err("history needs the path of a znode".into()),
        _ if query.limit == 0 => Err("-n 0: give 1 or more".into()),
        Output::Data | Output::Export if query.before.is_none() => {
            Err("--data and --export need --before MOMENT".into())
        }
        _ => Ok(options),
    }
}

fn moment(option: &str, parser: &mut Parser) -> Result<Moment, Error> {
    let text = parser.value()?.string()?;
    let moment = Moment::parse(&text, clock::now().wall_ms);
    moment.map_err(|remedy| format!("{option} {text:?}: {remedy}").into())
}

fn znode(text: &str) -> Result<String, String> {
    let path = text.strip_suffix('/').filter(|path| path.len() > 1).unwrap_or(text);
    zk_wire::path::check(path).map_err(|error| format!("{error}; a path looks like /a/b"))?;
    Ok(path.to_owned())
}

fn session(text: &str) -> Result<i64, &'static str> {
    let id = u64::from_str_radix(text.strip_prefix("0x").unwrap_or(text), 16);
    id.map(|id| id as i64).map_err(|_| "a session id looks like 0x100000000000001")
}

/// The commands that change a directory. It must be named.
fn job_command(name: &str, mut job: Job, parser: &mut Parser) -> Result<Command, Error> {
    let mut config = None;
    while let Some(argument) = parser.next()? {
        match (argument, &mut job) {
            (Arg::Long("config"), _) => config = Some(parser.value()?.into()),
            (
                Arg::Long("from"),
                Job::Recover(recover::Options { from, .. }) | Job::Move(from, _),
            )
            | (Arg::Long("from-log"), Job::Move(_, from)) => *from = Some(parser.value()?.into()),
            (Arg::Long("epoch"), Job::Recover(it)) => it.epoch = Some(parser.value()?.parse()?),
            (Arg::Long("if-empty"), Job::Recover(it)) => it.if_empty = true,
            (Arg::Long("dry-run"), Job::Recover(it)) => it.dry_run = true,
            (Arg::Long("json"), Job::Recover(it)) => it.json = true,
            (other, _) => return Err(other.unexpected()),
        }
    }
    Ok(Command::Offline(Some(config.ok_or(format!("{name} needs --config FILE"))?), job))
}

fn tool_command(tool: Tool, parser: &mut Parser) -> Result<Command, Error> {
    let mut given = Arguments::default();
    while let Some(argument) = parser.next()? {
        match argument {
            Arg::Long("config") => given.config = Some(parser.value()?.into()),
            Arg::Long("json") => given.json = true,
            Arg::Long("tree") => given.tree = true,
            Arg::Long("export") if tool == Tool::Snapshot => given.export = true,
            Arg::Long("path") => given.filter.path = Some(parser.value()?.parse_with(znode)?),
            Arg::Long("since") if tool == Tool::Log => {
                given.filter.since = Some(moment("--since", parser)?)
            }
            Arg::Long("before") if tool == Tool::Log => {
                given.filter.before = Some(moment("--before", parser)?)
            }
            Arg::Long("data") => given.data = true,
            Arg::Long("strict") if tool == Tool::Verify => given.strict = true,
            Arg::Long("extended-types") => given.extended_types = true,
            Arg::Long("help") | Arg::Short('h') => given.help = true,
            Arg::Long("from") => given.from = Some(parser.value()?.parse_with(zxid)?),
            Arg::Long("to") => given.to = Some(parser.value()?.parse_with(zxid)?),
            Arg::Long("cut") => given.cut = Some(parser.value()?.parse()?),
            Arg::Long("data-dir") => given.data_dir = Some(parser.value()?.into()),
            Arg::Long("log-dir") => given.log_dir = Some(parser.value()?.into()),
            Arg::Value(path) if given.path.is_none() => given.path = Some(path.into()),
            other => return Err(other.unexpected()),
        }
    }
    if given.filter.path.is_some() && tool != Tool::Log && !given.export {
        return Err("--path is for log, and for snapshot --export".into());
    }
    Ok(Command::Tool(tool, given))
}

/// A zxid in hex, with or without `0x`.
fn zxid(text: &str) -> Result<Zxid, &'static str> {
    let number = i64::from_str_radix(text.strip_prefix("0x").unwrap_or(text), 16);
    number.map(Zxid).map_err(|_| "a zxid looks like 0x700000003")
}

/// Everything that settings come from: the file, `-D`, and Java's flags in the environment.
pub fn source(config: Option<PathBuf>, given: Vec<(String, String)>) -> Source {
    let variable = |name: &str| std::env::var(name).unwrap_or_default();
    let mut shared_options = keys::shared_options(variable);
    shared_options.retain(|option| !given.contains(option));
    let mut overrides = keys::options(variable);
    overrides.extend(given);
    let credentials = std::env::var_os("CREDENTIALS_DIRECTORY").map(PathBuf::from);
    let own_addresses = Some(own_id::own_addresses as fn() -> _);
    let state_dir = state_dir();
    Source {
        file: config,
        overrides,
        shared_options,
        state_dir,
        credentials,
        own_addresses,
        only_checks: None,
    }
}

/// The data directory of a server without a settings file.
fn state_dir() -> Option<PathBuf> {
    let variable = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty());
    if let Some(list) = variable("STATE_DIRECTORY") {
        return std::env::split_paths(&list).next();
    }
    if let Some(home) = variable("XDG_STATE_HOME") {
        return Some(PathBuf::from(home).join("zk-agent"));
    }
    variable("HOME").map(|home| PathBuf::from(home).join(".local/state/zk-agent"))
}

/// `reload`: returns what the server has changed, or why the settings are refused.
pub fn reload(file: PathBuf, pid: i32) -> Result<String, String> {
    let source = source(Some(file), Vec::new());
    // The server may have credentials that this process lacks, so its own verdict counts if it reports one.
    let checked = match reload_result::file() {
        Some(_) => settings::offline::load(&source, false).map(drop),
        None => settings::load(&source).map(drop),
    };
    checked.map_err(|refusal| refusal.to_string())?;
    super::reload::ask(pid)
}

/// What `--version` prints.
pub fn version_line() -> String {
    format!("zk-agent {} ({})\n", env!("CARGO_PKG_VERSION"), version())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(line: &str) -> Result<Command, String> {
        parse(line.split_whitespace().map(OsString::from))
    }

    #[test]
    fn commands_are_read() {
        let run = |config: Option<&str>, overrides: &[(&str, &str)]| Command::Run {
            config: config.map(PathBuf::from),
            overrides: overrides.iter().map(|&(k, v)| (k.into(), v.into())).collect(),
        };
        assert_eq!(parsed(""), Ok(run(None, &[])));
        assert_eq!(parsed("--config a"), Ok(run(Some("a"), &[])));
        assert_eq!(parsed("--config=a -Dx=1 -Dy=2=3"), {
            Ok(run(Some("a"), &[("x", "1"), ("y", "2=3")]))
        });
        assert_eq!(parsed("check-config a"), Ok(Command::CheckConfig("a".into(), None, vec![])));
        let with = Command::CheckConfig("a".into(), None, vec![("b".into(), "c".into())]);
        assert_eq!(parsed("check-config a -Db=c"), Ok(with));
        let backup = Command::Offline(None, Job::Backup("/b".into(), Some(3), None));
        assert_eq!(parsed("backup --keep 3 --to /b"), Ok(backup));
        let rest = Arguments { json: true, path: Some("dir".into()), ..Arguments::default() };
        assert_eq!(parsed("log --json dir"), Ok(Command::Tool(Tool::Log, rest)));
        assert_eq!(parsed("container"), Ok(Command::Container));
        assert_eq!(parsed("container bin/zkServer.sh start-foreground"), Ok(Command::Container));
        assert_eq!(parsed("container health"), Ok(Command::ContainerHealth));
        assert!(parsed("container sh -c x").unwrap_err().contains("remove"));
        assert_eq!(parsed("reload --config a 1"), Ok(Command::Reload("a".into(), 1)));
        assert_eq!(parsed("--port 2182"), Ok(run(None, &[("clientPort", "2182")])));
        for line in ["--help", "help", "container --help", "check-config -h", "backup --help"] {
            assert_eq!(parsed(line), Ok(Command::Help), "{line}");
        }
        assert_eq!(parsed("-V"), Ok(Command::Version));
    }

    #[test]
    fn mistakes_are_told() {
        assert_eq!(parsed("reload --config a 12"), Ok(Command::Reload("a".into(), 12)));
        for line in [
            "reload 12",
            "reload --config a",
            "reload --config a 0",
            "--confg a",
            "zoo.cfg",
            "check-config",
            "check-config a b",
            "container a",
            "backup --keep 3",
            "backup --to /b --keep 0",
            "backup --to /b --keep x",
            "backup /b",
            "set-aside",
            "set-aside --config a --dry-run",
            "recover --config a --epoch x",
            "-Dx",
            "--config",
        ] {
            assert!(parsed(line).is_err(), "{line}");
        }
        assert!(parsed("zoo.cfg").unwrap_err().contains("--config"));
        let near = ["bakcup", "verfy", "logs", "go"].map(nearest_command);
        assert_eq!(near, [Some("backup"), Some("verify"), Some("log"), None]);
    }
}
