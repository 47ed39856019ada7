//! The interactive shell: the same commands in one session, with a working znode, completion of
//! commands and paths, and a history.
//!
//! If standard input is not a terminal, it is read line by line, without prompt or history file.
//! The exit code is then that of the first line that failed.

use std::io::BufRead;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use clap::CommandFactory;
use rustyline::ExternalPrinter;

use crate::base::failure::{Failure, Result, exit};
use crate::base::lines::each_line;
use crate::base::quoting::split;
use crate::base::{interrupt, reasons};
use crate::cli::args::{Command, Line, limit};
use crate::cli::parse::{Parsed, of_shell};
use crate::cli::prompt::{Prompt, is_interactive};
use crate::commands::watch::{event_line, print_event};
use crate::output::printer::{Output, complain, harmless, report};
use crate::session::context::Context;
use crate::tree::znode::read_file;

/// The state between lines.
struct Shell {
    /// The name of the context, until `connect` names other servers.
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
    match is_interactive() {
        true => interactive(ctx, &mut shell),
        false => {
            for line in std::io::stdin().lock().lines() {
                if !shell.line(ctx, &line?)? {
                    break;
                }
            }
            shell.first_failure.map_or(Ok(()), |failure| Err(Failure::new(failure.exit, "")))
        }
    }
}

/// Each command with its subcommands.
fn commands() -> Vec<(String, Vec<String>)> {
    let name = |command: &clap::Command| command.get_name().to_owned();
    let table = Line::command();
    let all =
        table.get_subcommands().map(|it| (name(it), it.get_subcommands().map(name).collect()));
    all.chain(["help", "exit"].map(|name| (name.to_owned(), Vec::new()))).collect()
}

fn interactive(ctx: &mut Context<'_>, shell: &mut Shell) -> Result<()> {
    let mut prompt = Prompt::open(commands())?;
    // If the terminal cannot print above the line, events wait until the line is entered.
    let above = prompt.above().map(|printer| Arc::new(Mutex::new(printer)));
    let servers = &ctx.target.servers;
    eprintln!("Connected to {servers}. help lists the commands, Tab completes, exit leaves.");
    loop {
        shell.tap(ctx, above.as_ref())?;
        shell.print_events(ctx)?;
        let cwd = ctx.cwd.clone().unwrap_or_default();
        let conn = if ctx.connected() { Some(ctx.conn()?) } else { None };
        let place = conn
            .as_ref()
            .map_or("closed", |conn| shell.context.as_deref().unwrap_or(conn.servers()));
        let client = conn.as_ref().map(|conn| conn.client().clone());
        let read = prompt.read(&format!("{place} {cwd}> "), client, &cwd);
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
    /// Prints events that arrive during typing above the line.
    fn tap<P: ExternalPrinter + Send + 'static>(
        &self,
        ctx: &mut Context<'_>,
        above: Option<&Arc<Mutex<P>>>,
    ) -> Result<()> {
        let Some(above) = above.filter(|_| ctx.connected()).map(Arc::clone) else { return Ok(()) };
        let (print, json) = (self.print_watches, self.output == Output::Json);
        ctx.conn()?.tap(Some(Box::new(move |event| {
            if let (true, Ok(mut above)) = (print, above.lock()) {
                // If the terminal is gone, the next read ends the shell.
                let _ = above.print(format!("{}\n", harmless(&event_line(json, event, None))));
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
                    return self.lost(ctx, &reasons::of_client_error(&error));
                }
            }
        }
    }

    fn lost(&mut self, ctx: &mut Context<'_>, why: &str) -> Result<()> {
        ctx.drop_conn();
        complain(&format!("{why}; the next command opens a new session"));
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
        // A script may have such a word as data.
        if is_interactive() {
            if line.trim() == "clear" {
                return ctx.printer.clear().map(|()| true);
            }
            if !line.contains(['"', '\''])
                && line.split(' ').any(|word| [">", ">>", "<", "|"].contains(&word))
            {
                self.failed(&Failure::usage("the shell has no pipes or redirections; run zkctl from bash, or quote the word"));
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
                self.failed(&failure);
                return Ok(true);
            }
        };
        if matches!(line.command, Command::Quit) {
            return Ok(false);
        }
        interrupt::cut_waits(true);
        ctx.started = Instant::now();
        ctx.printer.output = line.output.unwrap_or(self.output);
        ctx.limit = limit(line.timeout).unwrap_or_default();
        let usual_admin = ctx.admin.clone();
        ctx.admin = line.admin.or_else(|| usual_admin.clone());
        let ran = self.command(ctx, &line.command);
        ctx.admin = usual_admin;
        ctx.printer.flush()?;
        ctx.printer.output = self.output;
        ctx.target.call_timeout_ms = self.call_timeout_ms;
        match ran {
            Ok(()) => self.print_events(ctx)?,
            Err(failure) if failure.exit == exit::PIPE => return Err(failure),
            Err(failure) => {
                self.failed(&failure);
                if failure.exit == exit::NOT_REACHED && ctx.connected() {
                    self.lost(ctx, &failure.what)?;
                }
            }
        }
        Ok(true)
    }

    fn failed(&mut self, failure: &Failure) {
        report(failure);
        self.first_failure.get_or_insert_with(|| failure.clone());
    }

    fn command(&mut self, ctx: &mut Context<'_>, command: &Command) -> Result<()> {
        match command {
            Command::Connect(args) => {
                // The old session may be lost already.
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
                let from = self.history.len().saturating_sub(11);
                let lines = self.history.iter().enumerate().skip(from);
                lines
                    .into_iter()
                    .try_for_each(|(at, line)| ctx.printer.line(&format!("{at} - {line}")))
            }
            Command::Source(args) => self.source(ctx, &args.file),
            Command::Redo(args) => self.redo(ctx, args.number),
            Command::Printwatches(args) => {
                match args.to.as_deref() {
                    Some(to) => self.print_watches = to == "on",
                    None => {
                        let is = if self.print_watches { "on" } else { "off" };
                        ctx.printer.line(&format!("printwatches is {is}"))?;
                    }
                }
                Ok(())
            }
            command => crate::cli::dispatch::run(ctx, command),
        }
    }

    /// Parses all lines of a file, and then runs them.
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
        let (output, usual_limit, admin) = (ctx.printer.output, ctx.limit, ctx.admin.clone());
        let mut lines =
            lines.into_iter().take_while(|(_, it)| !matches!(it.command, Command::Quit));
        lines.try_for_each(|(limit, line)| {
            ctx.go_on()?;
            (ctx.started, ctx.limit) = (Instant::now(), limit.or(usual_limit));
            ctx.printer.output = line.output.unwrap_or(output);
            ctx.admin = line.admin.or_else(|| admin.clone());
            self.command(ctx, &line.command).map_err(|failure| failure.within(file))
        })
    }

    fn redo(&mut self, ctx: &mut Context<'_>, number: usize) -> Result<()> {
        // The last entry is this redo.
        let last = self.history.len() - 1;
        let Some(line) = self.history[..last].get(number).cloned() else {
            let what = format!("redo {number}: no such line; see history");
            return Err(Failure::usage(what));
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
