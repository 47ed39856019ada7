//! Parses the process arguments or a shell line into a command.
//!
//! This module moves global options in front of the command, adds the options of a saved context,
//! and rewrites clap's errors in zkctl's style.
//!
//! In order of precedence, the servers come from `--context`, `-s`, environment variables, the
//! current context or the default. If both `--context` and `-s` are used, `-s` overrides only the
//! context's servers.

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::parser::ValueSource;
use clap::{ArgMatches, CommandFactory, FromArgMatches};

use crate::base::failure::{Result, misuse};
use crate::base::suggest::nearest;
use crate::cli::args::{Cli, CliCommand, ShellLine, find_option, normalize_reconfig_options};
use crate::cli::help;
use crate::commands::context::{self, ContextCommand, ContextOptions};
use crate::commands::history::source::HistorySource;

/// The result of parsing valid arguments.
pub enum ParseOutcome<T> {
    /// A command to run.
    Run(T),
    /// Help or version text to print to standard output.
    Text(String),
}

/// Parses the arguments of the process, the first of which is the program's name.
pub fn parse_process_args(words: Vec<String>) -> Result<ParseOutcome<Cli>> {
    let mut root = help::grouped(Cli::command(), "zkctl [OPTIONS] [COMMAND]");
    let mut words = normalize_reconfig_options(words);
    let program: Vec<String> = words.drain(..words.len().min(1)).collect();
    let (words, path) = hoist_global_options(&root, words);
    let mut parse = |added: Vec<String>, added_to_command: Vec<String>| {
        let (head, tail) = words.split_at(words.iter().take_while(|word| *word != "--").count());
        let all = [&program[..], &added, head, &added_to_command, tail].concat();
        let matches = root.try_get_matches_from_mut(all);
        let parsed = matches.and_then(|matches| Ok((Cli::from_arg_matches(&matches)?, matches)));
        parsed.map_err(|error| explain_error(&root, &words, &path, &error))
    };
    let (mut cli, matches) = match parse(Vec::new(), Vec::new()) {
        Ok(parsed) => parsed,
        Err(text) => return text.map(ParseOutcome::Text),
    };

    let explicit = explicit_options(&matches);
    if let Some(CliCommand::Context(ContextCommand::Set(set))) = &mut cli.command {
        let for_jobs = context::job_options(set.ssh.as_deref(), set.sudo, set.dir.as_deref());
        set.options = [explicit.clone(), for_jobs].concat();
    }
    let Some((name, mut options)) = select_context(&cli, &matches)? else {
        cli.globals.context = None;
        cli.globals.has_default_servers =
            matches.value_source("servers") == Some(ValueSource::DefaultValue);
        cli.globals.default_admin = std::env::var("ZKCTL_ADMIN").ok();
        return Ok(ParseOutcome::Run(cli));
    };

    // Keep the context's admin address separate, because passing it as `--admin` would change what
    // the `health` command checks.
    let admin =
        options.iter().position(|(key, _)| key == "admin").map(|index| options.remove(index).1);
    options.retain(|(key, _)| !explicit.iter().any(|(explicit_key, _)| explicit_key == key));
    let (for_jobs, options): (ContextOptions, ContextOptions) =
        options.into_iter().partition(|(key, _)| context::is_job_key(key));
    let added = options.iter().filter_map(|(key, value)| context::to_argument(key, value));
    let lacks_ssh = history_source(&mut cli).is_some_and(|source| source.remote.ssh.is_none());
    let mut cli = match parse(added.collect(), job_arguments(&for_jobs, &path, &matches)) {
        Ok((cli, _)) => cli,
        Err(Ok(text)) => return Ok(ParseOutcome::Text(text)),
        Err(Err(failure)) => {
            return misuse(format!("context {name}: {failure}"));
        }
    };
    if let Some(source) = history_source(&mut cli) {
        source.is_ssh_from_context = lacks_ssh;
    }
    if let Some(CliCommand::Sessions(args)) = &mut cli.command {
        args.has_job_context = !for_jobs.is_empty();
    }
    cli.globals.context = Some(name);
    cli.globals.default_admin = admin;
    Ok(ParseOutcome::Run(cli))
}

/// Returns the options that select a server's history, if the command reads one.
fn history_source(cli: &mut Cli) -> Option<&mut HistorySource> {
    match &mut cli.command {
        Some(CliCommand::History(args)) => Some(&mut args.source),
        Some(CliCommand::Undelete(args)) => Some(&mut args.source),
        _ => None,
    }
}

/// Returns the arguments for a context's job options, where the command accepts them and the
/// command line does not set them.
fn job_arguments(options: &ContextOptions, path: &[String], matches: &ArgMatches) -> Vec<String> {
    // A new ensemble must not get the CA of the context's ensemble.
    if options.is_empty() || path == ["ensemble", "create"] {
        return Vec::new();
    }
    let command = path.iter().fold(Cli::command(), |parent, name| {
        parent.find_subcommand(name).cloned().unwrap_or(parent)
    });
    let matches =
        path.iter().fold(matches, |parent, name| parent.subcommand_matches(name).unwrap_or(parent));
    let mut arguments = Vec::new();
    for (key, value) in options {
        let is_open = find_option(&command, &format!("--{key}")).is_some_and(|arg| {
            matches.value_source(arg.get_id().as_str()) != Some(ValueSource::CommandLine)
        });
        if is_open && key != "dir" {
            arguments.extend(context::to_argument(key, value));
        } else if is_open && path.first().is_some_and(|name| name == "ensemble") {
            arguments.extend(context::to_argument(key, context::job_directory(value)));
        }
    }
    arguments
}

/// Parses a line entered in the shell.
pub fn parse_shell_line(words: Vec<String>) -> Result<ParseOutcome<ShellLine>> {
    let mut root = help::grouped(ShellLine::command(), "COMMAND [OPTIONS]");
    let (words, path) = hoist_global_options(&root, normalize_reconfig_options(words));
    let matches = root.try_get_matches_from_mut(&words);
    match matches.and_then(|matches| ShellLine::from_arg_matches(&matches)) {
        Ok(line) => Ok(ParseOutcome::Run(line)),
        Err(error) => explain_error(&root, &words, &path, &error).map(ParseOutcome::Text),
    }
}

/// Returns the options that were set on the command line and can be saved in a context.
fn explicit_options(matches: &ArgMatches) -> ContextOptions {
    let mut options = ContextOptions::new();
    for (key, _) in context::KEYS {
        let id = key.replace('-', "_");
        if matches.value_source(&id) == Some(ValueSource::CommandLine) {
            let values = matches.get_raw(&id).into_iter().flatten();
            options.extend(values.map(|value| (key.into(), value.to_string_lossy().into())));
        }
    }
    options
}

/// Returns the name and options of the saved context that applies to the command, if any.
fn select_context(cli: &Cli, matches: &ArgMatches) -> Result<Option<(String, ContextOptions)>> {
    use CliCommand::{Completions, Context, Demo, Digest, Man, User, Version};
    use ValueSource::{CommandLine, EnvVariable};
    if matches!(
        cli.command,
        Some(Completions(_) | Context(_) | Demo(_) | Digest(_) | User(_) | Man | Version)
    ) {
        return Ok(None);
    }

    let name = cli.globals.context.as_deref();
    // An empty environment variable is treated as unset.
    let source = |id: &str, value: &str| {
        matches.value_source(id).filter(|source| *source == CommandLine || !value.trim().is_empty())
    };
    match (source("context", name.unwrap_or_default()), source("servers", &cli.globals.servers)) {
        (Some(CommandLine), _) => context::load_context(name),
        (_, Some(CommandLine)) => Ok(None),
        (Some(EnvVariable), Some(EnvVariable)) => misuse(
            "both ZKCTL_CONTEXT and ZKCTL_SERVERS are set; unset one, or use --context or -s",
        ),
        (Some(EnvVariable), _) => context::load_context(name),
        (_, Some(EnvVariable)) => Ok(None),
        _ => context::load_context(None),
    }
}

/// Moves long global options in front of the command, unless the command has an option of the same
/// name. Returns the reordered words, and the names of the command and its subcommands.
///
/// clap's global options cannot be used for this, because `-s` means something else after `get` and
/// `create`.
fn hoist_global_options(root: &clap::Command, words: Vec<String>) -> (Vec<String>, Vec<String>) {
    let mut front = Vec::new();
    let mut rest = Vec::new();
    let mut path = Vec::new();
    let mut command = root;
    let mut words = words.into_iter().peekable();
    while let Some(word) = words.next_if(|word| word != "--") {
        let word = if word == "-server" { "--servers".to_owned() } else { word };
        if !word.starts_with('-') {
            let subcommand = command.find_subcommand(&word);
            rest.push(word);
            match subcommand {
                Some(subcommand) => command = subcommand,
                None if command.has_subcommands() => break,
                None => continue,
            }
            path.push(command.get_name().to_owned());
            continue;
        }

        let name = word.split('=').next().unwrap_or(&word);
        let own = find_option(command, name);
        let global = find_option(root, name);
        let moves = own.is_none()
            && name.starts_with("--")
            && global.is_some_and(|arg| !arg.is_global_set());
        let needs_value =
            name == word && own.or(global).is_some_and(|arg| arg.get_action().takes_values());
        let value = words.next_if(|next| needs_value && (next == "-" || !next.starts_with('-')));
        if moves && needs_value && value.is_none() {
            // If it were moved, the option would consume the command as its value. Return it alone
            // so that clap reports the missing value.
            return (vec![word], Vec::new());
        }
        let destination = if moves { &mut front } else { &mut rest };
        destination.push(word);
        destination.extend(value);
    }

    front.extend(rest);
    front.extend(words);
    (front, path)
}

/// Converts a clap error into the requested help text or a usage error. `path` contains the names
/// of the command and its subcommands.
fn explain_error(
    root: &clap::Command,
    words: &[String],
    path: &[String],
    error: &clap::Error,
) -> Result<String> {
    let text = error.to_string();
    if !error.use_stderr() {
        return Ok(text);
    }

    let command =
        path.iter().fold(root, |parent, name| parent.find_subcommand(name).unwrap_or(parent));
    let error_context = |kind| match error.get(kind) {
        Some(ContextValue::String(word)) => word.as_str(),
        _ => "",
    };
    let is_shell = root.get_name().is_empty();
    let help = [if is_shell { "help" } else { "zkctl help" }.to_owned()];
    let help = [&help[..], path].concat().join(" ");

    let word = error_context(ContextKind::InvalidArg);
    let is_unknown = error.kind() == ErrorKind::UnknownArgument;
    // In `ls / -s HOST`, `-s` is a flag of `ls` itself, so clap reports the host as unexpected.
    let own = words.iter().skip_while(|word| root.find_subcommand(word).is_none());
    let is_host = own.clone().zip(own.skip(1)).any(|(flag, next)| flag == "-s" && next == word)
        && !is_shell
        && !word.starts_with(['-', '/']);

    misuse(match error.kind() {
        ErrorKind::InvalidSubcommand => {
            let typed = error_context(ContextKind::InvalidSubcommand);
            let names = command.get_subcommands().map(clap::Command::get_name);
            let aliases = command.get_subcommands().flat_map(clap::Command::get_all_aliases);
            let suggestion =
                nearest(typed, names.chain(aliases)).and_then(|name| command.find_subcommand(name));
            match suggestion {
                Some(suggestion) => {
                    format!("unknown command '{typed}'; did you mean {}?", suggestion.get_name())
                }
                None => format!("unknown command '{typed}'; see {help}"),
            }
        }
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            format!("{}: a command is missing\n\n{}", path.join(" "), text.trim_end())
        }
        _ if is_unknown && is_shell && find_option(&Cli::command(), word).is_some() => {
            format!(
                "{word} can only be set when the shell starts; inside the shell, use connect \
                 or addauth"
            )
        }
        _ if is_unknown && (word == "-s" || is_host) => {
            "after the command name, use --servers instead of -s".to_owned()
        }
        // Drop clap's tip, which suggests passing the misspelled option as a value.
        _ if is_unknown && word.trim_start_matches('-').starts_with(char::is_alphabetic) => {
            let lines = text.lines().filter(|line| !line.contains("tip: to pass"));
            let text = lines.collect::<Vec<_>>().join("\n").replace("\n\n\n", "\n\n");
            reword_clap_error(&text, command, &help)
        }
        _ => reword_clap_error(&text, command, &help),
    })
}

/// Rewrites clap's error message, keeping the usage line and only the tips that apply.
fn reword_clap_error(text: &str, command: &clap::Command, help: &str) -> String {
    let text = text.strip_prefix("error: ").unwrap_or(text);
    let text = text.replace("invalid digit found in string", "expected a whole number");
    // The tip about `--` is useful only for znode data and child commands, which may start with a
    // dash.
    let has_data = command.get_positionals().any(|arg| arg.get_id() == "data" || arg.is_last_set());
    let applies = |line: &&str| {
        !line.is_empty() && !line.starts_with("For more") && (has_data || !line.contains("'-- "))
    };
    let lines: Vec<&str> = text.lines().filter(applies).collect();
    format!("{}\nSee {help}", lines.join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<String> {
        line.split(' ').map(str::to_owned).collect()
    }

    #[test]
    fn global_options_move_before_the_command() {
        for (line, moved) in [
            ("get -s /a --servers h --tls", "--servers h --tls get -s /a"),
            ("-server h ls", "--servers h ls"),
            (
                "-o json acl get --auth=a:b /a -server h",
                "--auth=a:b --servers h -o json acl get /a",
            ),
            ("-s ls put /a x --context c", "--context c -s ls put /a x"),
            ("ls --servers", "--servers"),
        ] {
            assert_eq!(
                hoist_global_options(&Cli::command(), words(line)).0,
                words(moved),
                "{line}"
            );
        }
        for line in ["demo up --servers 5", "tls check f --ca c", "lock /a -- x --user u -server"] {
            assert_eq!(hoist_global_options(&Cli::command(), words(line)).0, words(line));
        }
    }

    #[test]
    fn each_key_of_a_context_is_a_global_option() {
        let root = Cli::command();
        for (key, _) in context::KEYS {
            let arg = find_option(&root, &format!("--{key}")).expect(key);
            assert_eq!(*arg.get_id(), key.replace('-', "_"));
        }
    }
}
