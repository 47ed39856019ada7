//! Defines the global options and the commands.
//!
//! The help, completion scripts, man page and shell commands are all generated from these
//! definitions.

use clap::{Parser, Subcommand};
use zk_config::password::{PasswordFile, PasswordFilePart};

use crate::base::duration;
use crate::base::failure::{EXIT_CODES, Result, misuse};
use crate::cli::notes;
use crate::commands::{
    acl, backup, bench, cluster, config, context, create, debug, demo, diff, digest, du, edit,
    elect, ensemble, ephemerals, export, find, get, health, history, import, lock, log_level, ls,
    migrate, multi, quota, reconfig, restore, rm, safe_to_stop, sessions, set, stat, tls, top,
    tree, ui, undelete, user, wait, watch, word,
};
use crate::output::printer::OutputFormat;
use crate::session::client_session::{ConnectOptions, DEFAULT_SERVERS};
use crate::session::secure::{ConnectionSecurity, SecurityOptions};
use crate::tree::{copy, znode};

/// Command-line client for zk-agent and ZooKeeper.
#[derive(Clone, Debug, Parser)]
#[command(name = "zkctl", version, about, after_help = EXIT_CODES, max_term_width = 100)]
pub struct Cli {
    #[command(flatten)]
    pub globals: GlobalOptions,
    #[command(subcommand)]
    pub command: Option<CliCommand>,
}

/// The shell runs these commands in one session. Paths may be relative.
#[derive(Clone, Debug, Parser)]
#[command(name = "", no_binary_name = true, disable_version_flag = true, max_term_width = 100)]
pub struct ShellLine {
    /// Output format: table, plain or json
    #[arg(short = 'o', long, value_enum, global = true, hide_possible_values = true)]
    pub output: Option<OutputFormat>,
    /// Time limit for the command
    #[arg(long, value_name = "DURATION", global = true, value_parser = duration::seconds)]
    pub timeout: Option<f64>,
    /// The admin port address, for commands that use the admin API
    #[arg(long, value_name = "ADDRESS", global = true)]
    pub admin: Option<String>,
    #[command(subcommand)]
    pub command: CliCommand,
}

/// The program whose command syntax and output to use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum CliDialect {
    /// zkctl's own commands and output.
    Zkctl,
    /// The commands and output of ZooKeeper's zkCli.sh, byte for byte.
    Zkcli,
}

/// The global options.
#[derive(Clone, Debug, clap::Args)]
pub struct GlobalOptions {
    /// The servers to connect to, as host:port,... (use the long form after the command name)
    #[arg(
        short = 's',
        long = "servers",
        alias = "server",
        env = "ZKCTL_SERVERS",
        default_value = DEFAULT_SERVERS,
        value_name = "SERVERS"
    )]
    pub servers: String,
    /// Use the servers and credentials saved in this context (see zkctl help context)
    #[arg(long, value_name = "NAME", env = "ZKCTL_CONTEXT")]
    pub context: Option<String>,
    /// Whether neither an option, a variable nor a context has selected the servers.
    #[arg(skip)]
    pub has_default_servers: bool,
    /// The default admin address, from the saved context or from `ZKCTL_ADMIN`.
    #[arg(skip)]
    pub default_admin: Option<String>,
    /// Output format: table (default on a terminal), plain (default otherwise) or json
    #[arg(short = 'o', long, value_enum, global = true, hide_possible_values = true)]
    pub output: Option<OutputFormat>,
    /// Time limit for the command, such as 5 (seconds), 500ms or 2m. For commands that process a
    /// subtree, it applies to each request. For lock and elect, it limits the wait for the lock or
    /// leadership. By default, lock, elect, watch and wait have no limit
    #[arg(long, value_name = "DURATION", global = true, value_parser = duration::seconds)]
    pub timeout: Option<f64>,
    /// The admin port address, for commands that use the admin API: host:port, a URL or a socket
    /// path
    // clap does not read `ZKCTL_ADMIN`, because the `health` command must ignore it.
    #[arg(long, value_name = "ADDRESS", global = true)]
    pub admin: Option<String>,
    /// The session timeout to request; a bare number means milliseconds
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = session_timeout)]
    pub session_timeout: i32,
    /// Authenticate with these credentials, such as digest:user:password. To keep the password out
    /// of the process list, use digest:@FILE, which reads user:password from a file
    #[arg(long, value_name = "SCHEME:AUTH", env = "ZKCTL_AUTH", hide_env_values = true)]
    pub auth: Vec<String>,
    #[command(flatten)]
    pub secure: SecurityOptions,
    /// Set this to zkcli to use the commands and output of ZooKeeper's zkCli.sh
    #[arg(
        long,
        value_enum,
        default_value = "zkctl",
        value_name = "PROGRAM",
        hide_possible_values = true
    )]
    pub format: CliDialect,
}

/// The request timeout that applies if `--timeout` is not set.
const DEFAULT_TIMEOUT_SECONDS: f64 = 10.0;

/// The maximum value of `--timeout`, which is one year.
const TIMEOUT_SECONDS_MAX: f64 = 31_536_000.0;

/// Validates the value of `--timeout` and converts it to a duration.
pub fn limit(seconds: Option<f64>) -> Result<Option<std::time::Duration>> {
    match seconds {
        Some(seconds) if !(0.0..=TIMEOUT_SECONDS_MAX).contains(&seconds) => misuse(format!(
            "--timeout {seconds}: the value must be between 0 and {TIMEOUT_SECONDS_MAX} seconds"
        )),
        seconds => Ok(seconds.map(std::time::Duration::from_secs_f64)),
    }
}

fn session_timeout(text: &str) -> std::result::Result<i32, String> {
    let ms = i32::try_from(duration::millis(text)?).ok().filter(|ms| *ms > 0);
    ms.ok_or_else(|| "expected a duration from 1ms to 24d".to_owned())
}

impl GlobalOptions {
    /// Builds the settings for opening sessions, reading any credential files.
    pub fn target(&self) -> Result<ConnectOptions> {
        let (security, sasl) = self.secure.open()?;
        let mut auth: Vec<_> =
            self.auth.iter().map(|text| identity(text)).collect::<Result<_>>()?;
        auth.extend(self.secure.login().map(|login| ("digest".to_owned(), login.into())));
        Ok(ConnectOptions { auth, security, sasl, ..self.anonymous_target() })
    }

    /// Builds the session settings without credentials, so that no files need to be read.
    pub fn anonymous_target(&self) -> ConnectOptions {
        let seconds =
            self.timeout.unwrap_or(DEFAULT_TIMEOUT_SECONDS).clamp(0.001, TIMEOUT_SECONDS_MAX);
        ConnectOptions {
            // An empty environment variable is treated as unset.
            servers: match self.servers.trim() {
                "" => DEFAULT_SERVERS.to_owned(),
                servers => servers.to_owned(),
            },
            session_timeout_ms: self.session_timeout,
            call_timeout_ms: (seconds * 1000.0) as u64,
            auth: Vec::new(),
            security: ConnectionSecurity::default(),
            sasl: None,
            default_acl: zk_wire::Acl::open(),
        }
    }
}

/// Parses `scheme:auth` or `scheme:@FILE`. Errors never quote the credentials, which may contain a
/// password.
fn identity(text: &str) -> Result<(String, Vec<u8>)> {
    let Some((scheme, credential)) = text.split_once(':') else {
        return misuse("--auth: expected scheme:auth, such as digest:user:password");
    };
    let credential = match credential.strip_prefix('@') {
        None => credential.as_bytes().to_vec(),
        Some(file) => {
            // Keep any byte order mark, because existing ACLs may contain the digest of these exact
            // bytes.
            let extent = PasswordFilePart::AllLinesWithMark;
            let contents = PasswordFile::new(znode::read_file(file)?);
            if let ("digest", Some(warning)) = (scheme, contents.warning(extent)) {
                crate::output::printer::print_notice(&format!("--auth digest:@{file}: {warning}"));
            }
            contents.bytes(extent)
        }
    };
    Ok((scheme.to_owned(), credential))
}

/// All commands. The zkCli.sh commands keep their names and options, even if zkctl has an
/// equivalent.
#[derive(Clone, Debug, Subcommand)]
pub enum CliCommand {
    /// List the children of a znode
    Ls(ls::LsArgs),
    /// Show a subtree
    Tree(tree::TreeArgs),
    /// Find znodes by name, data, kind or size
    Find(find::FindArgs),
    /// Print the data of a znode
    #[command(alias = "cat", after_help = notes::GET)]
    Get(get::GetArgs),
    /// Set the data of a znode
    #[command(alias = "put")]
    Set(set::SetArgs),
    /// Create a znode
    #[command(alias = "touch")]
    Create(create::CreateArgs),
    /// Like create, but -p accepts an existing znode
    Mkdir(create::CreateArgs),
    /// Edit the data of a znode in $VISUAL or $EDITOR
    #[command(after_help = notes::EDIT)]
    Edit(edit::EditArgs),
    /// Delete znodes, or entire subtrees with -R
    #[command(alias = "del", after_help = notes::RM)]
    Rm(rm::RmArgs),
    /// Print the metadata (stat) of a znode
    #[command(alias = "exists")]
    Stat(stat::StatArgs),
    /// Show and set ACLs
    #[command(subcommand)]
    Acl(acl::AclCommand),
    /// Show and set quotas
    #[command(subcommand)]
    Quota(quota::QuotaCommand),
    /// Print changes to a znode and its descendants as they happen
    #[command(after_help = notes::WATCH)]
    Watch(watch::WatchArgs),
    /// Wait for a znode to exist, be deleted or contain given data, or wait for a quorum
    Wait(wait::WaitArgs),
    /// Run the operations in a file as one transaction
    Multi(multi::MultiArgs),
    /// Export a subtree as JSON lines
    #[command(after_help = notes::EXPORT)]
    Export(export::ExportArgs),
    /// Create znodes from an export file
    #[command(after_help = notes::IMPORT)]
    Import(import::ImportArgs),
    /// Show who changed a znode, or print its earlier contents
    History(history::HistoryArgs),
    /// Restore deleted znodes
    Undelete(undelete::UndeleteArgs),
    /// Copy a subtree within an ensemble or to another ensemble
    #[command(after_help = notes::COPY)]
    Cp(copy::CopyArgs),
    /// Move a subtree within an ensemble or to another ensemble
    #[command(after_help = notes::COPY)]
    Mv(copy::CopyArgs),
    /// Compare two subtrees, which may be in different ensembles
    Diff(diff::DiffArgs),
    /// Show the znode count and data size of each subtree
    Du(du::DuArgs),
    /// List the connected sessions, or end a session
    #[command(after_help = notes::SESSIONS)]
    Sessions(sessions::SessionsArgs),
    /// List ephemeral znodes and the sessions that own them
    Ephemerals(ephemerals::EphemeralsArgs),
    /// Run a command while holding a lock, or show who holds it
    Lock(lock::LockArgs),
    /// Join a leader election, and run a command once elected
    Elect(elect::ElectArgs),
    /// Check the health of each server
    #[command(aliases = ["ping", "status"], after_help = notes::HEALTH)]
    Health(health::HealthArgs),
    /// Check whether a server can be stopped without losing the quorum
    #[command(after_help = notes::SAFE_TO_STOP)]
    SafeToStop(safe_to_stop::SafeToStopArgs),
    /// Create and manage a secured ensemble on all of its hosts, through SSH
    #[command(subcommand)]
    Ensemble(ensemble::EnsembleCommand),
    /// Set up, change and recover an ensemble
    #[command(subcommand, after_help = notes::CLUSTER)]
    Cluster(cluster::ClusterCommand),
    /// Run a demo ensemble on this host
    #[command(subcommand)]
    Demo(demo::DemoCommand),
    /// Migrate this host's server from ZooKeeper, or roll the migration back
    #[command(subcommand, after_help = notes::MIGRATE)]
    Migrate(migrate::MigrateCommand),
    /// Create and check TLS certificates, and enable TLS
    #[command(subcommand)]
    Tls(tls::TlsCommand),
    /// Manage the users and administrators of this host's server
    #[command(subcommand)]
    User(user::UserCommand),
    /// Print the digest identity for a user and password, for ACLs and superDigest
    Digest(digest::DigestArgs),
    /// List the members of the ensemble
    Members,
    /// Change the membership with ZooKeeper's reconfig operation
    Reconfig(reconfig::ReconfigArgs),
    /// Print the ensemble's dynamic configuration
    Config(config::ConfigArgs),
    /// Show server load, slow requests, or the busiest paths, subtrees, clients or hosts
    #[command(after_help = notes::TOP)]
    Top(top::TopArgs),
    /// Browse znodes, sessions and servers in a full-screen terminal interface
    #[command(after_help = notes::UI)]
    Ui(ui::UiArgs),
    /// Show or change the log level of running servers
    LogLevel(log_level::LogLevelArgs),
    /// Collect diagnostics for a bug report
    #[command(subcommand)]
    Debug(debug::DebugCommand),
    /// Back up a running server or ensemble to a file
    #[command(after_help = notes::BACKUP)]
    Backup(backup::BackupArgs),
    /// Replace all data on a standalone server with a backup
    #[command(after_help = notes::RESTORE)]
    Restore(restore::RestoreArgs),
    /// Measure throughput and latency
    #[command(after_help = notes::BENCH)]
    Bench(bench::BenchArgs),
    /// Send a four-letter word, such as mntr, to the servers
    Word(word::FourLetterArgs),
    /// Print server statistics, using the four-letter word srvr
    #[command(alias = "info")]
    Srvr,
    /// Wait until the server has caught up with the leader
    Sync(stat::StatArgs),
    /// Print the identities of the session
    Whoami,
    /// Manage contexts, which are named sets of servers and credentials
    #[command(subcommand)]
    Context(context::ContextCommand),
    /// Print the version
    Version,
    /// Print a shell completion script
    Completions(CompletionsArgs),
    /// Print the man page
    Man,
    /// Start the interactive shell
    Shell,
    /// Delete a znode that has no children
    Delete(rm::DeleteArgs),
    /// Delete a znode and its descendants, without confirmation
    Deleteall(stat::StatArgs),
    /// Print the ACL of a znode (same as acl get)
    #[command(name = "getAcl")]
    GetAcl(acl::GetAclArgs),
    /// Set the ACL of a znode (same as acl set)
    #[command(name = "setAcl")]
    SetAcl(acl::SetAclArgs),
    /// Set a quota on a subtree (same as quota set)
    Setquota(quota::SetQuotaArgs),
    /// Print quotas and current usage (same as quota list)
    Listquota(quota::ListQuotaArgs),
    /// Remove quota limits from a subtree (same as quota del)
    Delquota(quota::DeleteQuotaArgs),
    /// List this session's ephemeral znodes
    #[command(name = "getEphemerals")]
    GetEphemerals(OptionalPath),
    /// Print the number of descendants of a znode
    #[command(name = "getAllChildrenNumber")]
    GetAllChildrenNumber(stat::StatArgs),
    /// Add an identity to the session
    Addauth(acl::AddAuthArgs),
    /// Set a persistent watch; the shell prints its events
    #[command(name = "addWatch")]
    AddWatch(watch::AddWatchArgs),
    /// Remove this session's watches from a znode
    Removewatches(watch::RemoveWatchesArgs),
    /// Close the session; the next shell command opens a new one
    Close,
    /// Connect to other servers (shell only)
    Connect(ConnectArgs),
    /// Change the working znode, which is the base for relative paths (shell only)
    Cd(OptionalPath),
    /// Print the working znode (shell only)
    Pwd,
    /// Run the commands in a file, stopping at the first failure (shell only)
    #[command(alias = "run")]
    Source(ScriptArgs),
    /// Repeat a command from the history (shell only)
    Redo(RedoArgs),
    /// Turn the printing of watch events on or off (shell only)
    Printwatches(PrintWatchesArgs),
    /// Leave the shell
    #[command(alias = "exit")]
    Quit,
}

/// The arguments of `completions`.
#[derive(Clone, Debug, clap::Args)]
pub struct CompletionsArgs {
    /// The shell to generate completions for
    #[arg(value_enum)]
    pub shell: clap_complete::Shell,
}

/// A path argument that defaults to the root.
#[derive(Clone, Debug, clap::Args)]
pub struct OptionalPath {
    /// The znode
    #[arg(default_value = "/")]
    pub path: String,
}

/// The arguments of `connect`.
#[derive(Clone, Debug, clap::Args)]
pub struct ConnectArgs {
    /// The servers to connect to, as host:port,... (default: the current servers)
    pub servers: Option<String>,
}

/// The arguments of `source`.
#[derive(Clone, Debug, clap::Args)]
pub struct ScriptArgs {
    /// The file, with one command per line
    pub file: String,
}

/// The arguments of `redo`.
#[derive(Clone, Debug, clap::Args)]
pub struct RedoArgs {
    /// The number of the command in the history
    pub number: usize,
}

/// The arguments of `printwatches`.
#[derive(Clone, Debug, clap::Args)]
pub struct PrintWatchesArgs {
    /// The new setting; omit it to print the current one
    #[arg(value_parser = ["on", "off"])]
    pub to: Option<String>,
}

/// Rewrites zkCli.sh's single-dash `reconfig` options, such as `-add`, with two dashes.
pub fn normalize_reconfig_options(mut words: Vec<String>) -> Vec<String> {
    if words.iter().any(|word| word == "reconfig") {
        for word in &mut words {
            if matches!(word.as_str(), "-add" | "-remove" | "-members" | "-file") {
                word.insert(0, '-');
            }
        }
    }
    words
}

/// The arguments that zkCli mode handles itself, without clap.
pub struct ZkcliArgs {
    /// The command and its arguments.
    pub words: Vec<String>,
    /// Whether the program was invoked as `zkCli.sh`, in which case Java client properties apply.
    pub invoked_as_zkcli: bool,
    /// The file specified with `-client-configuration`.
    pub configuration: Option<std::path::PathBuf>,
}

/// Separates zkctl's options from the zkCli command, which clap must not parse. Returns `None`
/// unless zkCli mode is selected.
///
/// If the program was invoked as `zkCli.sh`, zkCli's connection options are accepted too.
pub fn split_zkcli(words: &[String]) -> Option<(Vec<String>, ZkcliArgs)> {
    let program = words.first()?;
    let invoked_as_zkcli = program.rsplit('/').next().is_some_and(|name| name.starts_with("zkCli"));
    let mut is_zkcli = invoked_as_zkcli;
    let mut configuration = None;
    let mut zkctl_args = vec![program.clone()];
    let mut words = words[1..].iter();

    let globals = <GlobalOptions as clap::Args>::augment_args(clap::Command::new("zkctl"));
    while let Some(word) = words.as_slice().first() {
        let (name, inline) = match word.split_once('=') {
            Some((name, value)) if name.starts_with("--") => (name, Some(value)),
            _ => (word.as_str(), None),
        };
        let name = match name {
            "-server" => "--servers",
            "-timeout" if invoked_as_zkcli => "--session-timeout",
            // These flags are ignored. zkctl always waits for the connection, and error messages
            // reveal a read-only server.
            "-r" | "-waitforconnection" if invoked_as_zkcli => {
                words.next();
                continue;
            }
            "-client-configuration" if invoked_as_zkcli => {
                // A missing value becomes an empty path, which fails to open later.
                configuration = Some(words.nth(1).cloned().unwrap_or_default().into());
                continue;
            }
            name => name,
        };
        if !name.starts_with('-') {
            break;
        }

        words.next();
        let has_value =
            find_option(&globals, name).is_some_and(|arg| arg.get_action().takes_values());
        zkctl_args.push(name.to_owned());
        let value = match inline {
            Some(value) => Some(value.to_owned()),
            None if has_value => words.next().cloned(),
            None => None,
        };
        is_zkcli |= name == "--format" && value.as_deref() == Some("zkcli");
        zkctl_args.extend(value);
    }

    if !is_zkcli {
        return None;
    }
    let words = words.cloned().collect();
    Some((zkctl_args, ZkcliArgs { words, invoked_as_zkcli, configuration }))
}

/// Looks up one of the command's options by a flag such as `--name` or `-n`.
pub fn find_option<'a>(command: &'a clap::Command, word: &str) -> Option<&'a clap::Arg> {
    command.get_arguments().find(|arg| match word.strip_prefix("--") {
        Some(name) => {
            arg.get_long() == Some(name)
                || arg.get_all_aliases().is_some_and(|aliases| aliases.contains(&name))
        }
        None => arg.get_short().is_some_and(|short| word == format!("-{short}")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    fn parse(words: &[&str]) -> std::result::Result<Cli, clap::Error> {
        Cli::try_parse_from([&["zkctl"], words].concat())
    }

    #[test]
    fn the_table_contradicts_itself_nowhere() {
        Cli::command().debug_assert();
        ShellLine::command().debug_assert();
    }

    #[test]
    fn calls_are_understood() {
        let cli = parse(&["-s", "h:1", "get", "/a", "-o", "json"]).unwrap();
        assert_eq!(
            (cli.globals.servers.as_str(), cli.globals.output),
            ("h:1", Some(OutputFormat::Json))
        );
        let Some(CliCommand::Set(set)) =
            parse(&["set", "/a", "-v", "3", "--", "-x"]).unwrap().command
        else {
            panic!("no set")
        };
        assert_eq!((set.version, set.data.data.as_deref()), (Some(3), Some("-x")));
        assert!(parse(&[]).unwrap().command.is_none());
        assert!(parse(&["lock", "/a", "--", "true", "-x"]).is_ok());
    }

    #[test]
    fn wrong_calls_are_refused() {
        for words in [
            &["get"][..],
            &["fly", "/a"],
            &["get", "/a", "--output", "xml"],
            &["create", "/a", "-e", "-c"],
            &["lock", "/a"],
            &["bench", "read", "--rate", "-1"],
        ] {
            assert!(parse(words).is_err(), "{words:?}");
        }
    }

    #[test]
    fn identities_are_not_repeated_in_errors() {
        assert_eq!(identity("digest:a:b").unwrap(), ("digest".to_owned(), b"a:b".to_vec()));
        assert!(!identity("secret").unwrap_err().message.contains("secret"));
    }

    #[test]
    fn commands_of_zkcli_are_left_alone() {
        let split = |line: &str| {
            let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
            split_zkcli(&words).map(|(zkctl_args, zkcli_args)| (zkctl_args, zkcli_args.words))
        };
        let (zkctl_args, zkcli_args) = split("zkctl -s h:1 --format zkcli get -s /a").unwrap();
        assert_eq!(zkctl_args, ["zkctl", "-s", "h:1", "--format", "zkcli"]);
        assert_eq!(zkcli_args, ["get", "-s", "/a"]);
        let (zkctl_args, zkcli_args) = split("/bin/zkCli.sh -server h:1 -r ls -R /").unwrap();
        assert_eq!(zkctl_args, ["/bin/zkCli.sh", "--servers", "h:1"]);
        assert_eq!(zkcli_args, ["ls", "-R", "/"]);
        assert!(split("zkctl --format=zkcli").is_some());
        assert!(split("zkctl -s h:1 get /a --format zkcli").is_none());
    }

    #[test]
    fn options_of_zkcli_are_taken() {
        let words = ["reconfig", "-add", "x"].map(str::to_owned).to_vec();
        assert_eq!(normalize_reconfig_options(words), ["reconfig", "--add", "x"]);
        let words = ["set", "/a", "-add"].map(str::to_owned).to_vec();
        assert_eq!(normalize_reconfig_options(words)[2], "-add");
    }
}
