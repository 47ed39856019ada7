//! The entry point of `zk-agent`, which dispatches the command and sets the exit code.

use std::ffi::OsString;
use std::fs::File;
use std::io::{ErrorKind, Write};
use std::path::PathBuf;
use std::process::ExitCode;

use nix::sys::stat::{Mode, umask};
use zk_agent::commands::args::{self, AgentCommand};
use zk_agent::commands::config_source::{default_config_file, load_offline, settings_source};
use zk_agent::commands::offline::{self, DataDirCommand};
use zk_agent::commands::tools::json_lines::mark_incomplete;
use zk_agent::commands::tools::run::{self, FileTool, ToolArguments, ToolError};
use zk_agent::commands::{check, container, history, reload};
use zk_agent::disk::directory::paths::is_same_dir;
use zk_agent::disk::directory::set_aside::log_dir_of;
use zk_agent::service::logging;
use zk_agent::settings::offline::OfflineToolSettings;
use zk_agent::start;
use zk_agent::sys::heap;

#[global_allocator]
static ALLOCATOR: heap::Allocator = heap::Allocator;

// The simulator's planted bugs must never be compiled into a server.
const _: () = assert!(!zk_core::bugs::COMPILED, "build zk-agent without zk-core's `bugs` feature");

fn main() -> ExitCode {
    let command = match args::parse(std::env::args_os().skip(1)) {
        Ok(command) => command,
        Err(error) => return report_error(error.exit_code(), &error.to_string()),
    };
    let is_export = match &command {
        AgentCommand::Tool(FileTool::Snapshot, arguments) => arguments.export,
        AgentCommand::History(options) => options.output == history::HistoryOutputFormat::Export,
        _ => false,
    };
    let code = dispatch(command);
    if is_export && code != ExitCode::SUCCESS {
        mark_incomplete();
    }
    code
}

fn dispatch(command: AgentCommand) -> ExitCode {
    match command {
        AgentCommand::Help => print(&args::help()),
        AgentCommand::Version => print(&args::version_line()),
        AgentCommand::CheckConfig { file, scope, json, overrides } => {
            print_or_refuse(check::run(&settings_source(Some(file), overrides), scope, json))
        }
        AgentCommand::Reload { file, pid } => print_or_refuse(reload::run(file, pid)),
        AgentCommand::Container => run_in_container(),
        AgentCommand::ContainerHealth => {
            let error = container::execute_health_check(&environment());
            report_error(1, &format!("cannot run zkctl: {error}"))
        }
        AgentCommand::AwaitMembership(leaving) => {
            let list = std::env::var("ZOO_SERVERS").unwrap_or_default();
            let awaited =
                container::await_membership(&list, leaving.as_deref(), logging::print_message);
            awaited.map_or_else(|message| refuse(&message), |()| ExitCode::SUCCESS)
        }
        AgentCommand::Run { config, overrides } => run(config, overrides),
        AgentCommand::Tool(tool, arguments) => run_tool(tool, arguments),
        AgentCommand::Offline { config, overrides, job } => run_job(config, overrides, &job),
        AgentCommand::History(options) => run_history(&options),
    }
}

fn run_job(
    config: Option<PathBuf>,
    overrides: Vec<(String, String)>,
    job: &DataDirCommand,
) -> ExitCode {
    match load_offline(config, overrides, matches!(job, DataDirCommand::Backup { .. })) {
        Ok(settings) => match offline::run(job, &settings) {
            Ok(text) => print(&text),
            Err(failure) => fail(&failure),
        },
        Err(refusal) => refuse(&refusal.to_string()),
    }
}

fn run(config: Option<PathBuf>, overrides: Vec<(String, String)>) -> ExitCode {
    let mut source = settings_source(config.clone(), overrides);
    match config.clone().map_or(Ok(false), container::watch_membership_file) {
        Ok(is_watched) => source.is_list_shared = is_watched,
        Err(error) => {
            let message = format!("cannot keep the membership in sync with $ZOO_SERVERS: {error}");
            return report_error(1, &message);
        }
    }
    match start::run(&source) {
        Ok(())
            if let Some(config) = config
                && container::is_restart_requested() =>
        {
            report_error(1, &format!("cannot restart: {}", container::execute_again(&config)))
        }
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            logging::log_failure(&failure.to_string(), failure.exit_code());
            ExitCode::from(failure.exit_code() as u8)
        }
    }
}

fn environment() -> container::EnvVariables {
    // Variables that are not UTF-8 are ignored.
    let to_utf8 = |(name, value): (OsString, OsString)| {
        Some((name.into_string().ok()?, value.into_string().ok()?))
    };
    std::env::vars_os().filter_map(to_utf8).collect()
}

fn run_in_container() -> ExitCode {
    let variables = environment();
    match container::prepare(&variables, &container::ContainerHost::current()) {
        Ok(prepared) => {
            for warning in &prepared.warnings {
                logging::print_message(warning);
            }
            if let Some(error) = container::adjust_environment(&variables, &prepared) {
                if prepared.server_flags.is_some() {
                    return refuse(&format!("cannot apply the options of java.env: {error}"));
                }
                logging::print_message(&format!(
                    "cannot change the environment, so any passwords in it stay visible: {error}"
                ));
            }
            run(Some(prepared.config), Vec::new())
        }
        Err(message) => refuse(&message),
    }
}

fn run_history(options: &history::HistoryOptions) -> ExitCode {
    let config = options.config.clone().or_else(default_config_file);
    let settings = match options.data_dir.clone() {
        Some(dir) => Ok(OfflineToolSettings {
            data_dir: dir.clone(),
            log_dir: log_dir_of(&dir).unwrap_or(dir),
            core: zk_core::Config {
                private_subtrees: has_private_subtrees(config.clone()),
                ..Default::default()
            },
            port: None,
            admin_socket: None,
            application_record: None,
        }),
        // The client port is optional here, and a user who cannot read `myid` cannot determine it.
        None => load_offline(config.clone(), Vec::new(), true)
            .or_else(|_| load_offline(config.clone(), Vec::new(), false)),
    };

    let is_denied = |file: &PathBuf| {
        File::open(file).is_err_and(|error| error.kind() == ErrorKind::PermissionDenied)
    };
    match settings {
        Ok(settings) => exit_with(history::run(options, &settings)),
        Err(error) if config.as_ref().is_some_and(is_denied) => {
            report_error(6, &format!("{error}, or use sudo"))
        }
        Err(error) if config.as_ref().is_some_and(|file| !file.exists()) => {
            report_error(2, &error.to_string())
        }
        Err(error) => report_error(1, &error.to_string()),
    }
}

/// Returns the setting of this host's server. A backup or a copy of a directory does not record it.
fn has_private_subtrees(config: Option<PathBuf>) -> bool {
    let settings = load_offline(config.or_else(default_config_file), Vec::new(), false);
    settings.is_ok_and(|settings| settings.core.private_subtrees)
}

/// Runs a file tool. If no path is given, the tool uses the configured data directories.
fn run_tool(tool: FileTool, mut arguments: ToolArguments) -> ExitCode {
    let mut config = arguments.config.take();
    if config.is_none() && arguments.path.is_none() && !arguments.help {
        config = default_config_file();
    }

    arguments.has_private_subtrees = arguments.export && has_private_subtrees(config.clone());

    // An export contains all data, regardless of ACLs.
    umask(umask(Mode::S_IRWXO) | Mode::S_IRWXO);

    let has_config = config.is_some();
    let default_dir = match load_offline(config, Vec::new(), false) {
        Ok(settings) => {
            let explicit_dir =
                if tool == FileTool::Export { &arguments.data_dir } else { &arguments.path };
            let is_configured_dir =
                explicit_dir.as_ref().is_none_or(|dir| is_same_dir(dir, &settings.data_dir));
            let has_separate_log = settings.log_dir != settings.data_dir;
            if has_separate_log
                && is_configured_dir
                && matches!(tool, FileTool::Export | FileTool::Verify)
            {
                arguments.log_dir = Some(settings.log_dir.clone());
            }
            Some(if tool == FileTool::Log { settings.log_dir } else { settings.data_dir })
        }
        Err(refusal) if has_config => return refuse(&refusal.to_string()),
        Err(_) => None,
    };
    if (arguments.export || arguments.data)
        && let Err(error) = zk_config::private_output::close_stdout_to_others()
    {
        return fail(&ToolError::Usage(error.to_string()));
    }
    exit_with(run::run(
        tool,
        arguments,
        default_dir,
        &mut std::io::stdout(),
        &mut logging::print_message,
    ))
}

fn exit_with(result: Result<(), ToolError>) -> ExitCode {
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => fail(&failure),
    }
}

fn fail(failure: &ToolError) -> ExitCode {
    report_error(failure.exit_code() as u8, &failure.to_string())
}

/// Prints `text` and returns success, even if standard output has been closed.
fn print(text: &str) -> ExitCode {
    let _ = std::io::stdout().write_all(text.as_bytes());
    ExitCode::SUCCESS
}

fn print_or_refuse(result: Result<String, String>) -> ExitCode {
    result.map_or_else(|message| refuse(&message), |text| print(&text))
}

fn refuse(message: &str) -> ExitCode {
    report_error(78, message)
}

fn report_error(code: u8, message: &str) -> ExitCode {
    logging::print_message(message);
    ExitCode::from(code)
}
