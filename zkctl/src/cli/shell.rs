//! The interactive shell, which runs commands in one session and keeps a working znode.
//!
//! If standard input is not a terminal, the shell reads it line by line, without a prompt or
//! history file. It then exits with the code of the first command that failed.

use std::io::BufRead;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use clap::CommandFactory;
use rustyline::ExternalPrinter;

use crate::base::failure::{CommandFailure, Result, exit, fail_with, misuse};
use crate::base::input_lines::for_each_line;
use crate::base::quoting::split;
use crate::base::{error_messages, interrupt};
use crate::cli::args::{CliCommand, ShellLine, limit};
use crate::cli::parse::{ParseOutcome, parse_shell_line};
use crate::cli::prompt::{LineEditor, is_interactive};
use crate::commands::watch::{event_line, print_event};
use crate::output::printer::{OutputFormat, print_error, print_failure, printable_multiline};
use crate::session::context::CommandContext;
use crate::tree::znode::read_file;

/// The shortest request timeout that a line's `--timeout` can set. It gives a command such as
/// `wait --timeout 0` enough time to query the server once.
const LINE_CALL_TIMEOUT_MIN: Duration = Duration::from_secs(1);

/// The state that the shell keeps between commands.
struct ShellState {
    /// The name of the saved context in use. It is cleared when `connect` selects other servers.
    context: Option<String>,
    history: Vec<String>,
    print_watches: bool,
    output: OutputFormat,
    call_timeout_ms: u64,
    first_failure: Option<CommandFailure>,
}

pub fn shell(ctx: &mut CommandContext, context: Option<String>) -> Result<()> {
    ctx.cwd = Some("/".to_owned());
    let mut shell = ShellState {
        context,
        history: Vec::new(),
        print_watches: true,
        output: ctx.printer.output,
        call_timeout_ms: ctx.target.call_timeout_ms,
        first_failure: None,
    };

    // Report unreachable servers now, not at the first command.
    interrupt::set_waits_cancelable(true);
    ctx.conn()?;
    if is_interactive() {
        return interactive(ctx, &mut shell);
    }

    for line in std::io::stdin().lock().lines() {
        let line =
            line.map_err(|error| CommandFailure::usage(format!("standard input: {error}")))?;
        if !shell.run_line(ctx, line.trim_start_matches('\u{feff}'))? {
            break;
        }
    }
    shell.first_failure.map_or(Ok(()), |failure| fail_with(failure.exit_code, ""))
}

/// Returns the names of all commands and their subcommands, for completion.
fn commands() -> Vec<(String, Vec<String>)> {
    let name = |command: &clap::Command| command.get_name().to_owned();
    let root = ShellLine::command();
    let commands = root
        .get_subcommands()
        .map(|command| (name(command), command.get_subcommands().map(name).collect()));
    commands.chain(["help", "exit"].map(|name| (name.to_owned(), Vec::new()))).collect()
}

fn interactive(ctx: &mut CommandContext, shell: &mut ShellState) -> Result<()> {
    let mut prompt = LineEditor::open(commands())?;
    // If the terminal cannot print above the prompt, events are queued until a line is entered.
    let printer = prompt.external_printer().map(|printer| Arc::new(Mutex::new(printer)));
    let servers = &ctx.target.servers;
    eprintln!(
        "Connected to {servers}. Type help to list the commands, press Tab to complete, and \
         type exit to leave."
    );

    loop {
        shell.install_event_handler(ctx, printer.as_ref())?;
        shell.print_events(ctx)?;
        let cwd = ctx.cwd.clone().unwrap_or_default();
        let conn = if ctx.is_connected() { Some(ctx.conn()?) } else { None };
        let label = match &conn {
            Some(conn) => shell.context.as_deref().unwrap_or(conn.servers()),
            None => "closed",
        };
        let client = conn.as_ref().map(|conn| conn.client().clone());
        let read = prompt.read(&format!("{label} {cwd}> "), client, &cwd);
        if let Some(conn) = conn {
            conn.set_event_handler(None);
        }
        match read? {
            Some(line) if shell.run_line(ctx, &line)? => {}
            _ => return Ok(()),
        }
    }
}

impl ShellState {
    /// Installs a handler that prints watch events above the prompt while the user is typing.
    fn install_event_handler<P: ExternalPrinter + Send + 'static>(
        &self,
        ctx: &mut CommandContext,
        printer: Option<&Arc<Mutex<P>>>,
    ) -> Result<()> {
        let printer = match printer {
            Some(printer) if ctx.is_connected() => Arc::clone(printer),
            _ => return Ok(()),
        };
        let print_watches = self.print_watches;
        let json = self.output == OutputFormat::Json;
        ctx.conn()?.set_event_handler(Some(Box::new(move |event| {
            if print_watches && let Ok(mut printer) = printer.lock() {
                // If the terminal has been closed, the next read ends the shell.
                let _ = printer
                    .print(format!("{}\n", printable_multiline(&event_line(json, event, None))));
            }
        })));
        Ok(())
    }

    /// Prints the watch events that have arrived.
    fn print_events(&mut self, ctx: &mut CommandContext) -> Result<()> {
        if !ctx.is_connected() {
            return Ok(());
        }
        let conn = ctx.conn()?;
        loop {
            match conn.next_event(Duration::ZERO) {
                Ok(Some(event)) if self.print_watches => print_event(ctx, &event, None)?,
                Ok(Some(_)) => {}
                Ok(None) => return Ok(()),
                Err(error) => {
                    drop(conn);
                    return self
                        .on_session_lost(ctx, &error_messages::describe_client_error(&error));
                }
            }
        }
    }

    fn on_session_lost(&mut self, ctx: &mut CommandContext, reason: &str) -> Result<()> {
        ctx.drop_conn();
        print_error(&format!("{reason}; the next command opens a new session"));
        Ok(())
    }

    /// Runs a line. Returns false after `quit`.
    fn run_line(&mut self, ctx: &mut CommandContext, line: &str) -> Result<bool> {
        if line.trim().is_empty() || line.trim_start().starts_with('#') {
            return Ok(true);
        }
        self.history.push(line.to_owned());
        interrupt::clear();
        let line = match line.trim_start().strip_prefix('?') {
            Some(topic) => format!("help {topic}"),
            None => line.to_owned(),
        };

        // These checks apply only to interactive use, because a script may pass such words as data.
        if is_interactive() {
            if line.trim() == "clear" {
                return ctx.printer.clear().map(|()| true);
            }
            if !line.contains(['"', '\''])
                && line.split(' ').any(|word| [">", ">>", "<", "|"].contains(&word))
            {
                self.record_failure(&CommandFailure::usage(
                    "the shell has no pipes or redirections; run zkctl from bash, or quote the \
                     symbol to use it literally",
                ));
                return Ok(true);
            }
        }

        let line = match split(&line).and_then(parse_shell_line) {
            Ok(ParseOutcome::Run(line)) => line,
            Ok(ParseOutcome::Text(text)) => {
                ctx.printer.text(&text)?;
                return ctx.printer.flush().map(|()| true);
            }
            Err(failure) => {
                self.record_failure(&failure);
                return Ok(true);
            }
        };
        if matches!(line.command, CliCommand::Quit) {
            return Ok(false);
        }

        interrupt::set_waits_cancelable(true);
        ctx.started = Instant::now();
        ctx.printer.output = line.output.unwrap_or(self.output);
        let line_limit = limit(line.timeout).unwrap_or_else(|failure| {
            print_error(&format!("{failure}; ignoring the option"));
            None
        });
        self.set_time_limit(ctx, line_limit);
        let previous_admin = ctx.admin.clone();
        ctx.admin = line.admin.or_else(|| previous_admin.clone());
        let result = self.run_command(ctx, &line.command);
        ctx.admin = previous_admin;
        ctx.printer.flush()?;
        ctx.printer.output = self.output;
        ctx.set_call_timeout_ms(self.call_timeout_ms);

        match result {
            Ok(()) => self.print_events(ctx)?,
            Err(failure) if failure.exit_code == exit::PIPE => return Err(failure),
            Err(failure) => {
                self.record_failure(&failure);
                if failure.exit_code == exit::UNREACHABLE && ctx.is_connected() {
                    self.on_session_lost(ctx, &failure.message)?;
                }
            }
        }
        Ok(true)
    }

    /// Applies a line's `--timeout` to its command and to each of the command's requests.
    fn set_time_limit(&self, ctx: &mut CommandContext, limit: Option<Duration>) {
        ctx.limit = limit;
        ctx.set_call_timeout_ms(match limit {
            Some(limit) => limit.max(LINE_CALL_TIMEOUT_MIN).as_millis() as u64,
            None => self.call_timeout_ms,
        });
    }

    fn record_failure(&mut self, failure: &CommandFailure) {
        print_failure(failure);
        self.first_failure.get_or_insert_with(|| failure.clone());
    }

    fn run_command(&mut self, ctx: &mut CommandContext, command: &CliCommand) -> Result<()> {
        match command {
            CliCommand::Connect(args) => {
                // Closing fails if the old session has already been lost.
                let _ = ctx.close();
                if let Some(servers) = &args.servers {
                    ctx.target.servers = servers.clone();
                    // The context's admin port belongs to the old servers.
                    if self.context.take().is_some() {
                        ctx.default_admin = None;
                    }
                }
                ctx.conn().map(|_| ())
            }
            CliCommand::Cd(args) => {
                let path = ctx.path(&args.path)?;
                ctx.conn()?.stat(&path)?;
                ctx.cwd = Some(path);
                Ok(())
            }
            CliCommand::Pwd => {
                let cwd = ctx.cwd.clone().unwrap_or_default();
                ctx.printer.list(vec![serde_json::json!(cwd)])
            }
            CliCommand::History(args) if args.path.is_none() => {
                let first = self.history.len().saturating_sub(11);
                for (number, line) in self.history.iter().enumerate().skip(first) {
                    ctx.printer.line(&format!("{number} - {line}"))?;
                }
                Ok(())
            }
            CliCommand::Source(args) => self.source(ctx, &args.file),
            CliCommand::Redo(args) => self.redo(ctx, args.number),
            CliCommand::Printwatches(args) => {
                match args.to.as_deref() {
                    Some(setting) => self.print_watches = setting == "on",
                    None => {
                        let setting = if self.print_watches { "on" } else { "off" };
                        ctx.printer.line(&format!("printwatches is {setting}"))?;
                    }
                }
                Ok(())
            }
            command => crate::cli::dispatch::run(ctx, command),
        }
    }

    /// Runs the commands in a file. The whole file is parsed first, so that nothing runs if it has
    /// a syntax error.
    fn source(&mut self, ctx: &mut CommandContext, file: &str) -> Result<()> {
        let mut lines = Vec::new();
        let parsed =
            for_each_line(&read_file(file)?[..], |text| match parse_shell_line(split(text)?)? {
                ParseOutcome::Run(ShellLine {
                    command: CliCommand::Source(_) | CliCommand::Redo(_),
                    ..
                })
                | ParseOutcome::Text(_) => misuse(
                    "the commands `source`, `redo` and `help` cannot be used in a script file",
                ),
                ParseOutcome::Run(line) => {
                    lines.push((limit(line.timeout)?, line));
                    Ok(())
                }
            });
        parsed.map_err(|failure| failure.with_context(format_args!("{file}: nothing was run")))?;

        let default_output = ctx.printer.output;
        let default_limit = ctx.limit;
        let default_admin = ctx.admin.clone();
        for (limit, line) in lines {
            if matches!(line.command, CliCommand::Quit) {
                break;
            }
            ctx.check_interrupt()?;
            ctx.started = Instant::now();
            self.set_time_limit(ctx, limit.or(default_limit));
            ctx.printer.output = line.output.unwrap_or(default_output);
            ctx.admin = line.admin.or_else(|| default_admin.clone());
            self.run_command(ctx, &line.command).map_err(|failure| failure.with_context(file))?;
        }
        Ok(())
    }

    fn redo(&mut self, ctx: &mut CommandContext, number: usize) -> Result<()> {
        // The last history entry is the `redo` command itself.
        let last = self.history.len() - 1;
        let Some(line) = self.history[..last].get(number).cloned() else {
            let message =
                format!("redo {number}: no such line; run `history` to list the line numbers");
            return misuse(message);
        };
        match split(&line).and_then(parse_shell_line)? {
            ParseOutcome::Run(line)
                if matches!(line.command, CliCommand::Redo(_) | CliCommand::Quit) =>
            {
                misuse(format!("redo {number}: the commands `redo` and `quit` cannot be repeated"))
            }
            ParseOutcome::Run(parsed) => {
                self.history[last] = line;
                self.run_command(ctx, &parsed.command)
            }
            ParseOutcome::Text(text) => ctx.printer.text(&text),
        }
    }
}
