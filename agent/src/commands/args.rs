//! Parses the command line of `zk-agent`.
//!
//! The `SUBCOMMANDS` table drives parsing, the help text and the suggestions for misspelled
//! commands. A test checks the shell completions against it.

use std::ffi::OsString;
use std::path::PathBuf;

use lexopt::{Arg, Error, Parser, ValueExt};
use zk_wire::Zxid;

use super::history::{self, HistoryOutputFormat};
use super::offline::DataDirCommand;
use super::recover;
use super::tools::run::{FileTool, ToolArguments};
use crate::admin::four_letter::version;
use crate::history::HistoryMoment;
use crate::settings::keys::edit_distance;
use crate::settings::values::ErrorScope;
use crate::sys::clock;

/// An entry in the table of subcommands.
struct Subcommand {
    name: &'static str,
    /// The arguments of each form of the command, as shown in the help.
    usage: &'static [&'static str],
    /// The lines that describe the command in the help.
    about: &'static [&'static str],
    style: UsageStyle,
    /// The parser for the arguments that follow the name.
    parse: fn(&mut Parser) -> Result<AgentCommand, Error>,
}

/// The way in which a subcommand handles `--help` and invalid arguments.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum UsageStyle {
    Standard,
    /// The command has its own help text.
    OwnHelp,
    /// zkctl runs the command, so invalid arguments produce zkctl's exit code, and no hints about
    /// the options of `zk-agent`.
    Zkctl,
}

const SUBCOMMANDS: &[Subcommand] = &[
    Subcommand {
        name: "check-config",
        usage: &["[--here | --elsewhere] [--json] FILE [-Dname=value ...]"],
        about: &[
            "Validate FILE as the server would at startup, then print its settings and",
            "any lines that have no effect. With --elsewhere, missing files and addresses",
            "are only warnings. With --here, they are errors even if dataDir does not",
            "exist yet, and unreadable files are errors too.",
        ],
        style: UsageStyle::Standard,
        parse: check_command,
    },
    Subcommand {
        name: "container",
        usage: &["[await-list [LEAVING-HOST]]", "health"],
        about: &[
            "Run the server with settings from the ZOO_* environment variables.",
            "With await-list, only wait until the voters match $ZOO_SERVERS.",
            "With health, check the server that runs in this container.",
        ],
        style: UsageStyle::Standard,
        parse: container_command,
    },
    Subcommand {
        name: "reload",
        usage: &["--config FILE PID"],
        about: &[
            "Validate FILE, then tell the server with process ID PID to reload it. If",
            "$RUNTIME_DIRECTORY is the server's runtime directory, wait for the result.",
        ],
        style: UsageStyle::Standard,
        parse: reload_command,
    },
    Subcommand {
        name: "backup",
        usage: &["--config FILE --to DIR|- [--keep N | --before MOMENT]\n[--upload REMOTE]"],
        about: &["Back up a running or stopped server, and verify the backup."],
        style: UsageStyle::Standard,
        parse: backup_command,
    },
    Subcommand {
        name: "history",
        usage: &["[--config FILE | --data-dir DIR] PATH [-R] [--since MOMENT]\n\
                  [--before MOMENT] [--session ID] [-n COUNT] [--json | --data | --export]"],
        about: &[
            "List the changes to a znode, or print its earlier contents. The options and",
            "exit codes are the same as for zkctl history.",
        ],
        style: UsageStyle::Zkctl,
        parse: history_command,
    },
    Subcommand {
        name: "recover",
        usage: &["--config FILE [--from BACKUP|-] [--epoch N] [--if-empty] [--dry-run]\n[--json]"],
        about: &["Start a new transaction history from a backup or a stopped server's data."],
        style: UsageStyle::Standard,
        parse: |parser| job_command("recover", DataDirCommand::Recover(Default::default()), parser),
    },
    Subcommand {
        name: "set-aside",
        usage: &["--config FILE [--json]"],
        about: &["Move a stopped server's data aside, so that the server starts empty."],
        style: UsageStyle::Standard,
        parse: |parser| job_command("set-aside", DataDirCommand::SetAside { json: false }, parser),
    },
    Subcommand {
        name: "move-data",
        usage: &["--config FILE [--from OLD_DATADIR] [--from-log OLD_DATALOGDIR]"],
        about: &["Move a stopped server's files to the dataDir and dataLogDir set in FILE."],
        style: UsageStyle::Standard,
        parse: |parser| {
            job_command(
                "move-data",
                DataDirCommand::MoveData { from: None, from_log: None },
                parser,
            )
        },
    },
    Subcommand {
        name: "export",
        usage: &["DIR"],
        about: &["Write the data to DIR in ZooKeeper's format, to roll back a migration."],
        style: UsageStyle::OwnHelp,
        parse: |parser| tool_command(FileTool::Export, parser),
    },
    Subcommand {
        name: "log",
        usage: &["[ARGUMENTS]"],
        about: &["Print the transaction log."],
        style: UsageStyle::OwnHelp,
        parse: |parser| tool_command(FileTool::Log, parser),
    },
    Subcommand {
        name: "snapshot",
        usage: &["[ARGUMENTS]"],
        about: &["Print a snapshot."],
        style: UsageStyle::OwnHelp,
        parse: |parser| tool_command(FileTool::Snapshot, parser),
    },
    Subcommand {
        name: "verify",
        usage: &["[ARGUMENTS]"],
        about: &["Check all files in a data directory or a backup."],
        style: UsageStyle::OwnHelp,
        parse: |parser| tool_command(FileTool::Verify, parser),
    },
];

/// The options to suggest when an option is misspelled.
const OPTIONS: [&str; 4] = ["--config", "--port", "--version", "--help"];

const HELP_HEADER: &str = "\
zk-agent, a ZooKeeper-compatible coordination server

usage: zk-agent [--config FILE] [--port PORT] [-Dname=value ...]
";

const HELP_OPTIONS: &str = "
Without --config, the server listens on 127.0.0.1:2181 and stores its data in $STATE_DIRECTORY,
$XDG_STATE_HOME/zk-agent or ~/.local/state/zk-agent.

options:
  --config FILE    Read the configuration from FILE, in ZooKeeper's zoo.cfg format.
  -Dname=value     Supply a setting that FILE does not contain, such as -DclientPort=2182.
  --port PORT      Set the client port. This is the same as -DclientPort=PORT.
  --version        Print the version.
  --help           Print this help.

commands:
";

const HELP_FOOTER: &str = "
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
pub enum AgentCommand {
    /// Run the server.
    Run {
        config: Option<PathBuf>,
        /// The settings from `-D` and `--port`.
        overrides: Vec<(String, String)>,
    },
    CheckConfig {
        file: PathBuf,
        scope: Option<ErrorScope>,
        json: bool,
        overrides: Vec<(String, String)>,
    },
    Reload {
        file: PathBuf,
        pid: i32,
    },
    /// Run the server with settings from environment variables.
    Container,
    /// Check the health of the server in this container.
    ContainerHealth,
    /// Wait until the voters match `$ZOO_SERVERS` or, if a host is given, until that host can be
    /// removed.
    AwaitMembership(Option<String>),
    /// Run a tool that accepts the path of any data file or directory.
    Tool(FileTool, ToolArguments),
    /// Run a job on the directories that the given configuration file specifies.
    Offline {
        config: Option<PathBuf>,
        /// The settings from `-D`.
        overrides: Vec<(String, String)>,
        job: DataDirCommand,
    },
    History(history::HistoryOptions),
    Help,
    Version,
}

/// An invalid command line.
#[derive(Debug, thiserror::Error)]
#[error("{cause}{}", self.hint())]
pub struct UsageError {
    cause: Error,
    style: UsageStyle,
}

impl UsageError {
    pub fn exit_code(&self) -> u8 {
        if self.style == UsageStyle::Zkctl { 2 } else { 78 }
    }

    fn hint(&self) -> String {
        if self.style == UsageStyle::Zkctl {
            String::new()
        } else if let Error::UnexpectedOption(option) = &self.cause
            && let Some(suggestion) = nearest(option, OPTIONS)
        {
            format!("; did you mean {suggestion}?")
        } else {
            "; see --help".to_owned()
        }
    }
}

impl From<Error> for UsageError {
    fn from(cause: Error) -> UsageError {
        UsageError { cause, style: UsageStyle::Standard }
    }
}

/// Returns the output of `--help`.
pub fn help() -> String {
    let mut text = HELP_HEADER.to_owned();
    for command in SUBCOMMANDS {
        let label = format!("       zk-agent {} ", command.name);
        for usage in command.usage {
            push_labeled_lines(&mut text, &label, usage);
        }
    }
    text.push_str(HELP_OPTIONS);
    for command in SUBCOMMANDS {
        let label = format!("  {:17}", command.name);
        push_labeled_lines(&mut text, &label, &command.about.join("\n"));
    }
    text.push_str(HELP_FOOTER);
    text
}

/// Appends `label` followed by `lines`, and aligns the later lines with the first.
fn push_labeled_lines(text: &mut String, label: &str, lines: &str) {
    let line_break = format!("\n{}", " ".repeat(label.len()));
    text.push_str(label);
    text.push_str(&lines.replace('\n', &line_break));
    text.push('\n');
}

/// Parses the arguments that follow the program name.
pub fn parse(arguments: impl IntoIterator<Item = OsString>) -> Result<AgentCommand, UsageError> {
    let arguments: Vec<OsString> = arguments.into_iter().collect();
    let subcommand = arguments.first().and_then(|name| find_subcommand(name.to_str()?));
    let has_own_help = subcommand.is_some_and(|command| command.style == UsageStyle::OwnHelp);
    if !has_own_help && arguments.iter().any(|word| word == "--help" || word == "-h") {
        return Ok(AgentCommand::Help);
    }
    parse_top_level(&mut Parser::from_args(arguments))
}

fn find_subcommand(name: &str) -> Option<&'static Subcommand> {
    SUBCOMMANDS.iter().find(|command| command.name == name)
}

/// Returns a known name that is close to `word`. A three-letter name may differ by one edit, and a
/// longer name by two.
fn nearest(word: &str, known: impl IntoIterator<Item = &'static str>) -> Option<&'static str> {
    known
        .into_iter()
        .find(|known| (1..=(known.len() / 2).min(2)).contains(&edit_distance(word, known)))
}

fn nearest_command(word: &str) -> Option<&'static str> {
    nearest(word, SUBCOMMANDS.iter().map(|command| command.name))
}

fn parse_top_level(parser: &mut Parser) -> Result<AgentCommand, UsageError> {
    let mut config = None;
    let mut overrides = Vec::new();
    while let Some(argument) = parser.next()? {
        match argument {
            Arg::Long("config") | Arg::Short('c') => config = Some(parser.value()?.into()),
            Arg::Short('D') => overrides.push(parse_override(parser)?),
            Arg::Long("port") => overrides.push(("clientPort".into(), parser.value()?.string()?)),
            Arg::Long("version") | Arg::Short('V') => return Ok(AgentCommand::Version),
            Arg::Value(name) if config.is_none() && overrides.is_empty() => {
                let command = parse_subcommand(&name.to_string_lossy(), parser)?;
                if let Some(extra) = parser.next()? {
                    return Err(extra.unexpected().into());
                }
                return Ok(command);
            }
            other => return Err(other.unexpected().into()),
        }
    }
    Ok(AgentCommand::Run { config, overrides })
}

/// Parses the `name=value` argument of `-D`.
fn parse_override(parser: &mut Parser) -> Result<(String, String), Error> {
    // The errors omit the argument, because it may contain a password.
    let text =
        parser.value()?.into_string().map_err(|_| "the argument of -D must be valid UTF-8")?;
    let (name, value) =
        text.split_once('=').ok_or("-D needs an argument of the form name=value")?;
    Ok((name.trim().to_owned(), value.to_owned()))
}

fn container_command(parser: &mut Parser) -> Result<AgentCommand, Error> {
    let mut next_word = || -> Result<Option<String>, Error> {
        match parser.next()? {
            None => Ok(None),
            Some(Arg::Value(word)) => Ok(Some(word.string()?)),
            Some(other) => Err(other.unexpected()),
        }
    };
    let Some(program) = next_word()? else { return Ok(AgentCommand::Container) };
    let remedy = "the image starts the server by itself; remove the container's command";
    match program.rsplit('/').next().unwrap_or_default() {
        "await-list" => Ok(AgentCommand::AwaitMembership(next_word()?)),
        "health" => Ok(AgentCommand::ContainerHealth),
        "zkctl" => Err("the image starts the server; to run zkctl, use --entrypoint zkctl".into()),
        "zkServer.sh" => match (next_word()?.as_deref(), next_word()?) {
            (Some("start-foreground"), None) => Ok(AgentCommand::Container),
            _ => Err(remedy.into()),
        },
        _ => Err(format!("unexpected argument {program:?}: {remedy}").into()),
    }
}

fn parse_subcommand(name: &str, parser: &mut Parser) -> Result<AgentCommand, UsageError> {
    if name == "help" {
        return Ok(AgentCommand::Help);
    }
    let Some(command) = find_subcommand(name) else {
        let message = match nearest_command(name) {
            Some(similar) => format!("unknown command {name:?} (did you mean {similar}?)"),
            None => format!("unknown command {name:?}; pass a configuration file with --config"),
        };
        return Err(Error::from(message).into());
    };
    (command.parse)(parser).map_err(|cause| UsageError { cause, style: command.style })
}

fn check_command(parser: &mut Parser) -> Result<AgentCommand, Error> {
    let mut file = None;
    let mut scope = None;
    let mut json = false;
    let mut overrides = Vec::new();
    while let Some(argument) = parser.next()? {
        match argument {
            Arg::Short('D') => overrides.push(parse_override(parser)?),
            Arg::Long("json") => json = true,
            Arg::Long("here") => scope = Some(ErrorScope::Process),
            Arg::Long("elsewhere") => scope = Some(ErrorScope::Anywhere),
            Arg::Value(path) if file.is_none() => file = Some(path.into()),
            other => return Err(other.unexpected()),
        }
    }
    let file = file.ok_or("check-config needs a file")?;
    Ok(AgentCommand::CheckConfig { file, scope, json, overrides })
}

fn reload_command(parser: &mut Parser) -> Result<AgentCommand, Error> {
    let mut file = None;
    let mut pid = None;
    while let Some(argument) = parser.next()? {
        match argument {
            Arg::Long("config") => file = Some(parser.value()?.into()),
            Arg::Value(text) if pid.is_none() => pid = Some(text.parse::<i32>()?),
            other => return Err(other.unexpected()),
        }
    }
    match (file, pid) {
        (Some(file), Some(pid)) if pid > 0 => Ok(AgentCommand::Reload { file, pid }),
        _ => Err("reload needs --config FILE and the server's process ID".into()),
    }
}

fn backup_command(parser: &mut Parser) -> Result<AgentCommand, Error> {
    let mut config = None;
    let mut to = None;
    let mut keep = None;
    let mut before = None;
    let mut upload = None;
    while let Some(argument) = parser.next()? {
        match argument {
            Arg::Long("config") => config = Some(parser.value()?.into()),
            Arg::Long("to") => to = Some(parser.value()?.into()),
            Arg::Long("before") => before = Some(parse_moment("--before", parser)?),
            Arg::Long("keep") => keep = Some(parser.value()?.parse()?),
            // The parser's own error would repeat the value, which may contain credentials.
            Arg::Long("upload") => upload = Some(parser.value()?.to_string_lossy().parse()?),
            other => return Err(other.unexpected()),
        }
    }

    let usage = "backup needs --config FILE --to DIR [--keep N], with N at least 1";
    let to = to.ok_or(usage)?;
    if keep == Some(0) {
        return Err(usage.into());
    }
    if keep.is_some() && before.is_some() {
        return Err("--keep does not apply to backups made with --before; omit --keep".into());
    }
    let job = DataDirCommand::Backup { to, keep, before, upload };
    Ok(AgentCommand::Offline { config, overrides: Vec::new(), job })
}

fn history_command(parser: &mut Parser) -> Result<AgentCommand, Error> {
    use HistoryOutputFormat::{Data, Export, Json, Table, Undelete};
    let mut options = history::HistoryOptions::default();
    let history::HistoryOptions { config, data_dir, query, output } = &mut options;
    query.limit = 50;
    while let Some(argument) = parser.next()? {
        match argument {
            Arg::Long("config") if data_dir.is_none() => *config = Some(parser.value()?.into()),
            Arg::Long("data-dir") if config.is_none() => *data_dir = Some(parser.value()?.into()),
            Arg::Long("recursive") | Arg::Short('R' | 'r') => query.is_recursive = true,
            Arg::Long("since") => query.since = Some(parse_moment("--since", parser)?),
            Arg::Long("before") => query.before = Some(parse_moment("--before", parser)?),
            Arg::Long("session") => {
                query.session = Some(parser.value()?.parse_with(history::parse_session_id)?)
            }
            Arg::Long("limit") | Arg::Short('n') => query.limit = parser.value()?.parse()?,
            Arg::Long("json") if *output == Table => *output = Json,
            Arg::Long("data") if *output == Table => *output = Data,
            Arg::Long("export") if *output == Table => *output = Export,
            Arg::Long("for-undelete") => *output = Undelete,
            Arg::Value(path) if query.path.is_empty() => {
                query.path = path.parse_with(history::parse_znode_path)?
            }
            other => return Err(other.unexpected()),
        }
    }

    let is_reversed = match query.since.zip(query.before) {
        Some((HistoryMoment::Zxid(since), HistoryMoment::Zxid(before))) => since > before,
        Some((HistoryMoment::Time(since), HistoryMoment::Time(before))) => since > before,
        _ => false,
    };
    if is_reversed {
        return Err("--since is later than --before; swap them".into());
    }
    if query.path.is_empty() {
        return Err("history needs the path of a znode".into());
    }
    if query.limit == 0 {
        return Err("-n 0: the limit must be 1 or more".into());
    }
    if matches!(*output, Data | Export) && query.before.is_none() {
        return Err("--data and --export need --before MOMENT".into());
    }
    Ok(AgentCommand::History(options))
}

fn parse_moment(option: &str, parser: &mut Parser) -> Result<HistoryMoment, Error> {
    let text = parser.value()?.string()?;
    HistoryMoment::parse(&text, clock::now().wall_ms)
        .map_err(|remedy| format!("{option} {text:?}: {remedy}").into())
}

/// Parses a command that modifies the data directories. These commands require an explicit
/// `--config`.
fn job_command(
    name: &str,
    mut job: DataDirCommand,
    parser: &mut Parser,
) -> Result<AgentCommand, Error> {
    let mut config = None;
    let mut overrides = Vec::new();
    while let Some(argument) = parser.next()? {
        match (argument, &mut job) {
            // `zkctl cluster` passes its `--data-dir` this way if the file has no `dataDir`.
            (Arg::Short('D'), _) => overrides.push(parse_override(parser)?),
            (Arg::Long("config"), _) => config = Some(parser.value()?.into()),
            (
                Arg::Long("from"),
                DataDirCommand::Recover(recover::RecoverOptions { from, .. })
                | DataDirCommand::MoveData { from, .. },
            ) => *from = Some(parser.value()?.into()),
            (Arg::Long("from-log"), DataDirCommand::MoveData { from_log, .. }) => {
                *from_log = Some(parser.value()?.into());
            }
            (Arg::Long("epoch"), DataDirCommand::Recover(options)) => {
                options.epoch = Some(parser.value()?.parse()?)
            }
            (Arg::Long("if-empty"), DataDirCommand::Recover(options)) => options.if_empty = true,
            (Arg::Long("dry-run"), DataDirCommand::Recover(options)) => options.dry_run = true,
            (Arg::Long("json"), DataDirCommand::Recover(options)) => options.json = true,
            (Arg::Long("json"), DataDirCommand::SetAside { json }) => *json = true,
            (other, _) => return Err(other.unexpected()),
        }
    }
    let config = config.ok_or(format!("{name} needs --config FILE"))?;
    Ok(AgentCommand::Offline { config: Some(config), overrides, job })
}

fn tool_command(tool: FileTool, parser: &mut Parser) -> Result<AgentCommand, Error> {
    let mut options = ToolArguments::default();
    while let Some(argument) = parser.next()? {
        match argument {
            Arg::Long("config") => options.config = Some(parser.value()?.into()),
            Arg::Long("json") => options.json = true,
            Arg::Long("tree") => options.tree = true,
            Arg::Long("export") if tool == FileTool::Snapshot => options.export = true,
            Arg::Long("path") => {
                options.filter.path = Some(parser.value()?.parse_with(history::parse_znode_path)?)
            }
            Arg::Long("since") if tool == FileTool::Log => {
                options.filter.since = Some(parse_moment("--since", parser)?)
            }
            Arg::Long("before") if tool == FileTool::Log => {
                options.filter.before = Some(parse_moment("--before", parser)?)
            }
            Arg::Long("data") => options.data = true,
            Arg::Long("strict") if tool == FileTool::Verify => options.strict = true,
            Arg::Long("extended-types") => options.extended_types = true,
            Arg::Long("help") | Arg::Short('h') => options.help = true,
            Arg::Long("from") => options.from = Some(parser.value()?.parse_with(parse_zxid)?),
            Arg::Long("to") => options.to = Some(parser.value()?.parse_with(parse_zxid)?),
            Arg::Long("cut") => options.cut = Some(parser.value()?.parse()?),
            Arg::Long("data-dir") => options.data_dir = Some(parser.value()?.into()),
            Arg::Long("log-dir") => options.log_dir = Some(parser.value()?.into()),
            Arg::Value(path) if options.path.is_none() => options.path = Some(path.into()),
            other => return Err(other.unexpected()),
        }
    }
    if options.filter.path.is_some() && tool != FileTool::Log && !options.export {
        return Err("--path applies only to `log` and `snapshot --export`".into());
    }
    Ok(AgentCommand::Tool(tool, options))
}

/// Parses a hexadecimal zxid, with or without the `0x` prefix.
fn parse_zxid(text: &str) -> Result<Zxid, &'static str> {
    let number = i64::from_str_radix(text.strip_prefix("0x").unwrap_or(text), 16);
    number.map(Zxid).map_err(|_| "expected a zxid such as 0x700000003")
}

/// Returns the output of `--version`.
pub fn version_line() -> String {
    format!("zk-agent {} ({})\n", env!("CARGO_PKG_VERSION"), version())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(line: &str) -> Result<AgentCommand, String> {
        parse(line.split_whitespace().map(OsString::from)).map_err(|error| error.to_string())
    }

    #[test]
    fn history_uses_zkctls_exit_code_for_invalid_arguments() {
        let exit_code = |name: &str| parse([OsString::from(name)]).unwrap_err().exit_code();
        assert_eq!(exit_code("history"), 2);
        assert_eq!(exit_code("backup"), 78);
    }

    #[test]
    fn completions_cover_every_command_and_documented_option() {
        fn words(text: &str) -> Vec<&str> {
            text.split(|c: char| !c.is_ascii_alphabetic() && c != '-').collect()
        }

        let help = help() + crate::commands::tools::run::HELP;
        let mut expected = words(&help);
        expected.retain(|word| word.starts_with("--"));
        expected.extend(SUBCOMMANDS.iter().map(|command| command.name));
        for file in ["zk-agent.bash", "zk-agent.fish", "_zk-agent"] {
            let path = format!("{}/../packaging/completions/{file}", env!("CARGO_MANIFEST_DIR"));
            // fish declares the option `--name` as `-l name`.
            let script = std::fs::read_to_string(path).unwrap().replace(" -l ", " --");
            let offered = words(&script);
            for word in &expected {
                assert!(offered.contains(word), "{file} does not complete {word}");
            }
        }
    }

    #[test]
    fn commands_are_read() {
        let run = |config: Option<&str>, overrides: &[(&str, &str)]| AgentCommand::Run {
            config: config.map(PathBuf::from),
            overrides: overrides.iter().map(|&(k, v)| (k.into(), v.into())).collect(),
        };
        assert_eq!(parsed(""), Ok(run(None, &[])));
        assert_eq!(parsed("--config a"), Ok(run(Some("a"), &[])));
        assert_eq!(parsed("--config=a -Dx=1 -Dy=2=3"), {
            Ok(run(Some("a"), &[("x", "1"), ("y", "2=3")]))
        });
        let check = |overrides| AgentCommand::CheckConfig {
            file: "a".into(),
            scope: None,
            json: false,
            overrides,
        };
        assert_eq!(parsed("check-config a"), Ok(check(vec![])));
        assert_eq!(parsed("check-config a -Db=c"), Ok(check(vec![("b".into(), "c".into())])));
        let backup = AgentCommand::Offline {
            config: None,
            overrides: Vec::new(),
            job: DataDirCommand::Backup {
                to: "/b".into(),
                keep: Some(3),
                before: None,
                upload: None,
            },
        };
        assert_eq!(parsed("backup --keep 3 --to /b"), Ok(backup));
        let rest =
            ToolArguments { json: true, path: Some("dir".into()), ..ToolArguments::default() };
        assert_eq!(parsed("log --json dir"), Ok(AgentCommand::Tool(FileTool::Log, rest)));
        assert_eq!(parsed("container"), Ok(AgentCommand::Container));
        assert_eq!(
            parsed("container bin/zkServer.sh start-foreground"),
            Ok(AgentCommand::Container)
        );
        assert_eq!(parsed("container health"), Ok(AgentCommand::ContainerHealth));
        assert!(parsed("container sh -c x").unwrap_err().contains("remove"));
        assert_eq!(
            parsed("reload --config a 1"),
            Ok(AgentCommand::Reload { file: "a".into(), pid: 1 })
        );
        assert_eq!(parsed("--port 2182"), Ok(run(None, &[("clientPort", "2182")])));
        for line in ["--help", "help", "container --help", "check-config -h", "backup --help"] {
            assert_eq!(parsed(line), Ok(AgentCommand::Help), "{line}");
        }
        assert_eq!(parsed("-V"), Ok(AgentCommand::Version));
    }

    #[test]
    fn mistakes_are_told() {
        assert_eq!(
            parsed("reload --config a 12"),
            Ok(AgentCommand::Reload { file: "a".into(), pid: 12 })
        );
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
