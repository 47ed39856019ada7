//! The daemon's entry: reads the command line and gives the exit code.

use std::ffi::OsString;
use std::fs::File;
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use zk_agent::commands::line::{self, Command};
use zk_agent::commands::offline::{self, Job};
use zk_agent::commands::tools::lines::mark_incomplete;
use zk_agent::commands::tools::run::{self, Arguments, Failure, Tool};
use zk_agent::commands::{check, container, history};
use zk_agent::disk::directory::aside::log_dir_of;
use zk_agent::disk::directory::folders::is_same;
use zk_agent::service::logging;
use zk_agent::settings::offline::Offline;
use zk_agent::{settings, start};

// The simulator's planted bugs must never be compiled into a server.
const _: () = assert!(!zk_core::bugs::COMPILED, "build zk-agent without zk-core's feature bugs");

/// The settings of the package's service, for a tool whose user has no server of their own.
const PACKAGED: &str = "/etc/zk-agent/zoo.cfg";

fn main() -> ExitCode {
    let command = match line::parse(std::env::args_os().skip(1)) {
        Ok(command) => command,
        Err(mistake) => return refuse(&mistake),
    };
    let is_export = match &command {
        Command::Tool(Tool::Snapshot, arguments) => arguments.export,
        Command::History(Ok(options)) => options.output == history::Output::Export,
        _ => false,
    };
    let code = dispatch(command);
    if is_export && code != ExitCode::SUCCESS {
        mark_incomplete();
    }
    code
}

fn dispatch(command: Command) -> ExitCode {
    match command {
        Command::Help => print(line::HELP),
        Command::Version => print(&line::version_line()),
        Command::CheckConfig(file, scope, overrides) => {
            let checked = check::run(&line::source(Some(file), overrides), scope);
            checked.map_or_else(|why| refuse(&why), |text| print(&text))
        }
        Command::Reload(file, pid) => match line::reload(file, pid) {
            Ok(text) => print(&text),
            Err(refusal) => refuse(&refusal),
        },
        Command::Container => run_contained(),
        Command::ContainerHealth => {
            let error = container::execute_health_check(&environment());
            logging::say(&format!("cannot run zkctl: {error}"));
            ExitCode::FAILURE
        }
        Command::AwaitList(leaving) => {
            let list = std::env::var("ZOO_SERVERS").unwrap_or_default();
            let done = container::await_list(&list, leaving.as_deref(), logging::say);
            done.map_or_else(|why| refuse(&why), |()| ExitCode::SUCCESS)
        }
        Command::Run { config, overrides } => run(config, overrides),
        Command::Tool(tool, arguments) => run_tool(tool, arguments),
        Command::Offline(config, job) => run_job(config, &job),
        Command::History(Ok(options)) => run_history(&options),
        Command::History(Err(mistake)) => end(2, &mistake),
    }
}

fn run_job(config: Option<PathBuf>, job: &Job) -> ExitCode {
    match settings::offline::load(&line::source(config, Vec::new()), matches!(job, Job::Backup(..)))
    {
        Ok(settings) => match offline::run(job, &settings, &mut logging::say) {
            Ok(text) => print(&text),
            Err(failure) => fail(&failure),
        },
        Err(refusal) => refuse(&refusal.to_string()),
    }
}

fn run(config: Option<PathBuf>, overrides: Vec<(String, String)>) -> ExitCode {
    if let Some(Err(error)) = config.clone().map(container::follow_list) {
        logging::say(&format!("cannot follow the list of $ZOO_SERVERS: {error}"));
        return ExitCode::FAILURE;
    }
    match start::run(&line::source(config.clone(), overrides)) {
        Ok(()) => config.filter(|_| container::restarts()).map_or(ExitCode::SUCCESS, |config| {
            let error = container::execute_again(&config);
            logging::say(&format!("cannot start again: {error}"));
            ExitCode::FAILURE
        }),
        Err(failure) => {
            logging::log_failure(&failure.to_string(), failure.exit_code());
            ExitCode::from(failure.exit_code() as u8)
        }
    }
}

fn environment() -> container::Variables {
    // Variables that are not UTF-8 are ignored.
    let text = |(name, value): (OsString, OsString)| {
        Some((name.into_string().ok()?, value.into_string().ok()?))
    };
    std::env::vars_os().filter_map(text).collect()
}

fn run_contained() -> ExitCode {
    let variables = environment();
    match container::prepare(&variables, &container::Host::here()) {
        Ok(prepared) => {
            prepared.remarks.iter().for_each(|remark| logging::say(remark));
            if let Some(error) = container::adjust_environment(&variables, &prepared) {
                logging::say(&format!(
                    "cannot change the environment, so any passwords in it stay visible: {error}"
                ));
            }
            run(Some(prepared.config), Vec::new())
        }
        Err(mistake) => refuse(&mistake),
    }
}

/// The package's settings, unless this user has run a server without any.
fn packaged() -> Option<PathBuf> {
    let own = line::source(None, Vec::new()).state_dir;
    let has_own = own.is_some_and(|dir| dir.join("zk-agent").is_dir());
    (!has_own && Path::new(PACKAGED).is_file()).then(|| PACKAGED.into())
}

fn run_history(options: &history::Options) -> ExitCode {
    let source = line::source(options.config.clone().or_else(packaged), Vec::new());
    let settings = match options.data_dir.clone() {
        Some(dir) => Ok(Offline {
            data_dir: dir.clone(),
            log_dir: log_dir_of(&dir).unwrap_or(dir),
            core: Default::default(),
            port: None,
        }),
        // The port is not needed. Finding it fails above all for a user who cannot read `myid`.
        None => settings::offline::load(&source, true)
            .or_else(|_| settings::offline::load(&source, false)),
    };
    let is_denied =
        |file| File::open(file).is_err_and(|it| it.kind() == ErrorKind::PermissionDenied);
    match settings.map(|settings| history::run(options, &settings)) {
        Ok(done) => done.map_or_else(|failure| fail(&failure), |()| ExitCode::SUCCESS),
        Err(why) if source.file.clone().is_some_and(is_denied) => {
            end(6, &format!("{why}, or use sudo"))
        }
        Err(why) if source.file.is_some_and(|file| !file.exists()) => end(2, &why.to_string()),
        Err(why) => end(1, &why.to_string()),
    }
}

/// Without a path, a tool uses the directories of the settings.
fn run_tool(tool: Tool, mut arguments: Arguments) -> ExitCode {
    let is_open = arguments.path.is_none() && !arguments.help;
    let config = arguments.config.take().or_else(|| packaged().filter(|_| is_open));
    let source = line::source(config, Vec::new());
    let named = source.file.is_some();
    let place = match settings::offline::load(&source, false) {
        Ok(settings) => {
            let other = if tool == Tool::Export { &arguments.data_dir } else { &arguments.path };
            let is_own = other.as_ref().is_none_or(|dir| is_same(dir, &settings.data_dir));
            let split = settings.log_dir != settings.data_dir;
            if split && is_own && matches!(tool, Tool::Export | Tool::Verify) {
                arguments.log_dir = Some(settings.log_dir.clone());
            }
            Some(if tool == Tool::Log { settings.log_dir } else { settings.data_dir })
        }
        Err(refusal) if named => return refuse(&refusal.to_string()),
        Err(_) => None,
    };
    let done = run::run(tool, arguments, place, &mut std::io::stdout(), &mut logging::say);
    done.map_or_else(|failure| fail(&failure), |()| ExitCode::SUCCESS)
}

fn fail(failure: &Failure) -> ExitCode {
    end(failure.exit_code() as u8, &failure.to_string())
}

/// A closed stdout is not an error.
fn print(text: &str) -> ExitCode {
    let _ = std::io::stdout().write_all(text.as_bytes());
    ExitCode::SUCCESS
}

fn refuse(why: &str) -> ExitCode {
    end(78, why)
}

fn end(code: u8, why: &str) -> ExitCode {
    logging::say(why);
    ExitCode::from(code)
}
