//! The interactive shell, which runs commands in one session and keeps a working znode.
//!
//! If standard input is not a terminal, the shell reads it line by line, without a prompt or
//! history file. It then exits with the code of the first command that failed.

use std::io::BufRead;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use clap::CommandFactory;
use rustyline::ExternalPrinter;

use crate::base::failure::{Failure, Result, exit};
use crate::base::input_lines::each_line;
use crate::base::quoting::split;
use crate::base::{error_messages, interrupt};
use crate::cli::args::{Command, Line, limit};
use crate::cli::parse::{Parsed, of_shell};
use crate::cli::prompt::{Prompt, is_interactive};
use crate::commands::watch::{event_line, print_event};
use crate::output::printer::{Output, complain, harmless, report};
use crate::session::context::Context;
use crate::tree::znode::read_file;

/// The shortest request timeout that a line's `--timeout` can set. It gives a command such as
/// `wait --timeout 0` enough time to query the server once.
const LINE_CALL_TIMEOUT_MIN: Duration = Duration::from_secs(1);

/// The state that the shell keeps between commands.
struct Shell {
    /// The name of the saved context in use. It is cleared when `connect` selects other servers.
    context: Option<String>,
    history: Vec<String>,
    print_watches: bool,
    output: Output,
    call_timeout_ms: u64,
    first_failure: Option<Failure>,
}

pub fn shell(ctx: &mut Context<'_>, context: Option<String>) -> Result<()> {
    ctx.cwd = Some("/".to_owned());
    let mut shell = Shell {
        context,
        history: Vec::new(),
        print_watches: true,
        output: ctx.printer.output,
        call_timeout_ms: ctx.target.call_timeout_ms,
        first_failure: None,
    };

    // Report unreachable servers now, not at the first command.
    interrupt::cut_waits(true);
    ctx.conn()?;
    if is_interactive() {
        return interactive(ctx, &mut shell);
    }

    for line in std::io::stdin().lock().lines() {
        if !shell.line(ctx, &line?)? {
            break;
        }
    }
    match shell.first_failure {
        Some(failure) => Err(Failure::new(failure.exit, "")),
        None => Ok(()),
    }
}

/// Returns the names of all commands and their subcommands, for completion.
fn commands() -> Vec<(String, Vec<String>)> {
    let name = |command: &clap::Command| command.get_name().to_owned();
    let root = Line::command();
    let commands = root
        .get_subcommands()
        .map(|command| (name(command), command.get_subcommands().map(name).collect()));
    commands.chain(["help", "exit"].map(|name| (name.to_owned(), Vec::new()))).collect()
}

fn interactive(ctx: &mut Context<'_>, shell: &mut Shell) -> Result<()> {
    let mut prompt = Prompt::open(commands())?;
    // If the terminal cannot print above the prompt, events are queued until a line is entered.
    let printer = prompt.above().map(|printer| Arc::new(Mutex::new(printer)));
    let servers = &ctx.target.servers;
    eprintln!(
        "Connected to {servers}. Type help to list the commands, press Tab to complete, and \
         type exit to leave."
    );

    loop {
        shell.tap(ctx, printer.as_ref())?;
        shell.print_events(ctx)?;
        let cwd = ctx.cwd.clone().unwrap_or_default();
        let conn = if ctx.connected() { Some(ctx.conn()?) } else { None };
        let label = match &conn {
            Some(conn) => shell.context.as_deref().unwrap_or(conn.servers()),
            None => "closed",
        };
        let client = conn.as_ref().map(|conn| conn.client().clone());
        let read = prompt.read(&format!("{label} {cwd}> "), client, &cwd);
        if let Some(conn) = conn {
            conn.tap(None);
        }
        match read? {
            Some(line) if shell.line(ctx, &line)? => {}
            _ => return Ok(()),
        }
    }
}

impl Shell {
    /// Installs a handler that prints watch events above the prompt while the user is typing.
    fn tap<P: ExternalPrinter + Send + 'static>(
        &self,
        ctx: &mut Context<'_>,
        printer: Option<&Arc<Mutex<P>>>,
    ) -> Result<()> {
        let printer = match printer {
            Some(printer) if ctx.connected() => Arc::clone(printer),
            _ => return Ok(()),
        };
        let print_watches = self.print_watches;
        let json = self.output == Output::Json;
        ctx.conn()?.tap(Some(Box::new(move |event| {
            if print_watches && let Ok(mut printer) = printer.lock() {
                // If the terminal has been closed, the next read ends the shell.
                let _ = printer.print(format!("{}\n", harmless(&event_line(json, event, None))));
            }
        })));
        Ok(())
    }

    /// Prints the watch events that have arrived.
    fn print_events(&mut self, ctx: &mut Context<'_>) -> Result<()> {
        if !ctx.connected() {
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
                    return self.on_session_lost(ctx, &error_messages::of_client_error(&error));
                }
            }
        }
    }

    fn on_session_lost(&mut self, ctx: &mut Context<'_>, reason: &str) -> Result<()> {
        ctx.drop_conn();
        complain(&format!("{reason}; the next command opens a new session"));
        Ok(())
    }

    /// Runs a line. Returns false after `quit`.
    fn line(&mut self, ctx: &mut Context<'_>, line: &str) -> Result<bool> {
        if line.trim().is_empty() || line.trim_start().starts_with('#') {
            return Ok(true);
        }
        self.history.push(line.to_owned());
        interrupt::forget();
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
                self.record_failure(&Failure::usage(
                    "the shell has no pipes or redirections; run zkctl from bash, or quote the \
                     word",
                ));
                return Ok(true);
            }
        }

        let line = match split(&line).and_then(of_shell) {
            Ok(Parsed::Run(line)) => line,
            Ok(Parsed::Text(text)) => {
                ctx.printer.text(&text)?;
                return ctx.printer.flush().map(|()| true);
            }
            Err(failure) => {
                self.record_failure(&failure);
                return Ok(true);
            }
        };
        if matches!(line.command, Command::Quit) {
            return Ok(false);
        }

        interrupt::cut_waits(true);
        ctx.started = Instant::now();
        ctx.printer.output = line.output.unwrap_or(self.output);
        let line_limit = limit(line.timeout).unwrap_or_else(|failure| {
            complain(&format!("{failure}; ignoring the option"));
            None
        });
        self.set_time_limit(ctx, line_limit);
        let previous_admin = ctx.admin.clone();
        ctx.admin = line.admin.or_else(|| previous_admin.clone());
        let result = self.command(ctx, &line.command);
        ctx.admin = previous_admin;
        ctx.printer.flush()?;
        ctx.printer.output = self.output;
        ctx.set_call_timeout_ms(self.call_timeout_ms);

        match result {
            Ok(()) => self.print_events(ctx)?,
            Err(failure) if failure.exit == exit::PIPE => return Err(failure),
            Err(failure) => {
                self.record_failure(&failure);
                if failure.exit == exit::NOT_REACHED && ctx.connected() {
                    self.on_session_lost(ctx, &failure.what)?;
                }
            }
        }
        Ok(true)
    }

    /// Applies a line's `--timeout` to its command and to each of the command's requests.
    fn set_time_limit(&self, ctx: &mut Context<'_>, limit: Option<Duration>) {
        ctx.limit = limit;
        ctx.set_call_timeout_ms(match limit {
            Some(limit) => limit.max(LINE_CALL_TIMEOUT_MIN).as_millis() as u64,
            None => self.call_timeout_ms,
        });
    }

    fn record_failure(&mut self, failure: &Failure) {
        report(failure);
        self.first_failure.get_or_insert_with(|| failure.clone());
    }

    fn command(&mut self, ctx: &mut Context<'_>, command: &Command) -> Result<()> {
        match command {
            Command::Connect(args) => {
                // Closing fails if the old session has already been lost.
                let _ = ctx.close();
                if let Some(servers) = &args.servers {
                    ctx.target.servers = servers.clone();
                    // The context's admin port belongs to the old servers.
                    if self.context.take().is_some() {
                        ctx.usual_admin = None;
                    }
                }
                ctx.conn().map(|_| ())
            }
            Command::Cd(args) => {
                let path = ctx.path(&args.path)?;
                ctx.conn()?.stat(&path)?;
                ctx.cwd = Some(path);
                Ok(())
            }
            Command::Pwd => {
                let cwd = ctx.cwd.clone().unwrap_or_default();
                ctx.printer.list(vec![serde_json::json!(cwd)])
            }
            Command::History(args) if args.path.is_none() => {
                let first = self.history.len().saturating_sub(11);
                for (number, line) in self.history.iter().enumerate().skip(first) {
                    ctx.printer.line(&format!("{number} - {line}"))?;
                }
                Ok(())
            }
            Command::Source(args) => self.source(ctx, &args.file),
            Command::Redo(args) => self.redo(ctx, args.number),
            Command::Printwatches(args) => {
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
    fn source(&mut self, ctx: &mut Context<'_>, file: &str) -> Result<()> {
        let mut lines = Vec::new();
        let parsed = each_line(&read_file(file)?[..], |text| match of_shell(split(text)?)? {
            Parsed::Run(Line { command: Command::Source(_) | Command::Redo(_), .. })
            | Parsed::Text(_) => Err(Failure::usage("source, redo and help do not work in a file")),
            Parsed::Run(line) => {
                lines.push((limit(line.timeout)?, line));
                Ok(())
            }
        });
        parsed.map_err(|failure| failure.within(format_args!("{file}: nothing was run")))?;

        let default_output = ctx.printer.output;
        let default_limit = ctx.limit;
        let default_admin = ctx.admin.clone();
        for (limit, line) in lines {
            if matches!(line.command, Command::Quit) {
                break;
            }
            ctx.go_on()?;
            ctx.started = Instant::now();
            self.set_time_limit(ctx, limit.or(default_limit));
            ctx.printer.output = line.output.unwrap_or(default_output);
            ctx.admin = line.admin.or_else(|| default_admin.clone());
            self.command(ctx, &line.command).map_err(|failure| failure.within(file))?;
        }
        Ok(())
    }

    fn redo(&mut self, ctx: &mut Context<'_>, number: usize) -> Result<()> {
        // The last history entry is the `redo` command itself.
        let last = self.history.len() - 1;
        let Some(line) = self.history[..last].get(number).cloned() else {
            let message = format!("redo {number}: no such line; see history");
            return Err(Failure::usage(message));
        };
        match split(&line).and_then(of_shell)? {
            Parsed::Run(line) if matches!(line.command, Command::Redo(_) | Command::Quit) => {
                Err(Failure::usage(format!("redo {number}: neither redo nor quit can be redone")))
            }
            Parsed::Run(parsed) => {
                self.history[last] = line;
                self.command(ctx, &parsed.command)
            }
            Parsed::Text(text) => ctx.printer.text(&text),
        }
    }
}
