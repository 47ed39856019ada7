//! Emulates ZooKeeper 3.9's zkCli.sh for scripts that depend on its output (`--format zkcli`).
//!
//! This mode parses lines and options like zkCli, and prints the same bytes to standard output and
//! standard error. Watch events are printed between commands. On a terminal, it shows zkCli's
//! prompt but uses zkctl's line editor.
//!
//! Unlike zkCli.sh, it mentions zkctl in `version`, prints an error instead of crashing with a
//! stack trace, and closes the session at the end of the input.

mod options;
mod java_format;
mod admin;
mod data;
mod java_properties;

use std::collections::BTreeSet;
use std::io::{BufRead, IsTerminal, Write};
use std::sync::mpsc::{RecvTimeoutError, channel, sync_channel};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rustyline::ExternalPrinter;
use zk_wire::Code;
use zk_wire::watch::event;
use zkclient::State;

use crate::base::failure::{CommandFailure, Result, exit, fail_with, misuse};
use crate::base::interrupt::{self, OnSecondInterrupt};
use crate::cli::prompt::{LineEditor, is_interactive};
use crate::output::printer::{EscapingWriter, printable_multiline};
use crate::session::client_session::{ClientSession, ConnectOptions};
use crate::session::event_feed::ZnodeEvent;
pub use java_properties::security;
use options::{OptionSpec, ParsedOptions};

/// How long to wait for events after the reply to a command, and for input between such waits.
const EVENT_WAIT: Duration = Duration::from_millis(30);

/// The name, usage line and options of each command.
const COMMANDS: &[(&str, &str, OptionSpec)] = &[
    (
        "addWatch",
        "[-m mode] path # optional mode is one of [PERSISTENT, PERSISTENT_RECURSIVE] - default is \
         PERSISTENT_RECURSIVE",
        &[("m", true)],
    ),
    ("addauth", "scheme auth", &[]),
    ("close", "", &[]),
    ("config", "[-c] [-w] [-s]", &[("s", false), ("w", false), ("c", false)]),
    ("connect", "host:port", &[]),
    (
        "create",
        "[-s] [-e] [-c] [-t ttl] path [data] [acl]",
        &[("e", false), ("s", false), ("c", false), ("t", true)],
    ),
    ("delete", "[-v version] path", &[("v", true)]),
    ("deleteall", "path [-b batch size]", &[("b", true)]),
    ("delquota", "[-n|-b|-N|-B] path", &[("n", false), ("b", false), ("N", false), ("B", false)]),
    ("exit", "", &[]),
    ("get", "[-s] [-w] [-b] [-x] path", &[("s", false), ("w", false), ("b", false), ("x", false)]),
    ("getAcl", "[-s] path", &[("s", false)]),
    ("getAllChildrenNumber", "path", &[]),
    ("getEphemerals", "path", &[]),
    ("history", "", &[]),
    ("listquota", "path", &[]),
    ("ls", "[-s] [-w] [-R] path", &[("?", false), ("s", false), ("w", false), ("R", false)]),
    ("printwatches", "on|off", &[]),
    ("quit", "", &[]),
    (
        "reconfig",
        "[-s] [-v version] [[-file path] | [-members serverID=host:port1:port2;port3[,...]*]] | \
         [-add serverId=host:port1:port2;port3[,...]]* [-remove serverId[,...]*]",
        &[
            ("s", false),
            ("v", true),
            ("file", true),
            ("members", true),
            ("add", true),
            ("remove", true),
        ],
    ),
    ("redo", "cmdno", &[]),
    (
        "removewatches",
        "path [-c|-d|-a] [-l]",
        &[("c", false), ("d", false), ("p", false), ("r", false), ("a", false), ("l", false)],
    ),
    ("set", "path data [-s] [-v version] [-b]", &[("s", false), ("v", true), ("b", false)]),
    ("setAcl", "[-s] [-v version] [-R] path acl", &[("s", false), ("v", true), ("R", false)]),
    ("setquota", "-n|-b|-N|-B val path", &[("n", true), ("b", true), ("N", true), ("B", true)]),
    ("stat", "[-w] path", &[("w", false)]),
    ("sync", "path", &[]),
    ("version", "", &[]),
    ("whoami", "", &[]),
];

/// A failed command's error message and exit code, as zkCli would report them.
#[derive(Debug)]
pub struct ZkcliError {
    message: String,
    code: u8,
}

/// The result of a command.
pub type ZkcliResult = std::result::Result<(), ZkcliError>;

fn fail<T>(message: impl Into<String>) -> std::result::Result<T, ZkcliError> {
    Err(ZkcliError { message: message.into(), code: 1 })
}

impl From<std::io::Error> for ZkcliError {
    fn from(error: std::io::Error) -> ZkcliError {
        ZkcliError { message: error.to_string(), code: exit::PIPE }
    }
}

/// The watched paths, grouped in the same way as in the Java client.
#[derive(Default)]
struct WatchedPaths {
    data: BTreeSet<String>,
    children: BTreeSet<String>,
    persistent: BTreeSet<String>,
    recursive: BTreeSet<String>,
}

impl WatchedPaths {
    fn is_empty(&self) -> bool {
        let all = [&self.data, &self.children, &self.persistent, &self.recursive];
        all.iter().all(|it| it.is_empty())
    }

    /// Removes the one-shot watches that an event has triggered.
    fn remove_triggered(&mut self, event: &ZnodeEvent) {
        if matches!(event.kind, event::CREATED | event::DATA_CHANGED | event::DELETED) {
            self.data.remove(&event.path);
        }
        if matches!(event.kind, event::CHILDREN_CHANGED | event::DELETED) {
            self.children.remove(&event.path);
        }
    }
}

/// The state of the zkCli emulation.
pub struct ZkcliShell<'a> {
    target: ConnectOptions,
    conn: Option<ClientSession>,
    watches: WatchedPaths,
    history: Vec<String>,
    print_watches: bool,
    code: u8,
    out: &'a mut dyn Write,
}

/// Runs zkCli mode. If the last command fails, the returned failure carries its exit code.
///
/// `words` holds the command and its arguments. If it is empty, commands are read from standard
/// input.
pub fn run(target: ConnectOptions, words: &[String], out: &mut dyn Write) -> Result<()> {
    let is_terminal = std::io::stdout().is_terminal();
    let mut filtered = EscapingWriter(out);
    let out: &mut dyn Write = if is_terminal { &mut filtered } else { filtered.0 };
    let mut cli = ZkcliShell {
        target,
        conn: None,
        watches: WatchedPaths::default(),
        history: Vec::new(),
        print_watches: true,
        code: 0,
        out,
    };

    writeln!(cli.out, "Connecting to {}", cli.target.servers)?;
    if words.is_empty() && is_terminal && is_interactive() {
        cli.run_interactive()?;
    } else if words.is_empty() {
        writeln!(cli.out, "Welcome to ZooKeeper!\nJLine support is disabled")?;
        cli.connect()?;
        cli.run_script()?;
    } else {
        cli.connect()?;
        cli.process(words)?;
    }

    if let Some(conn) = cli.conn.take() {
        // If closing fails, the session expires on its own.
        let _ = conn.close();
    }
    match cli.code {
        0 => Ok(()),
        code => fail_with(code, ""),
    }
}

impl ZkcliShell<'_> {
    /// Reads commands from a pipe or a file, and prints the events that arrive in between.
    fn run_script(&mut self) -> Result<()> {
        let (sender, lines) = sync_channel(1);
        std::thread::Builder::new().spawn(move || {
            (1..).zip(std::io::stdin().lock().lines()).try_for_each(|line| sender.send(line).ok())
        })?;
        loop {
            match lines.recv_timeout(EVENT_WAIT) {
                Ok((_, Ok(line))) if line.trim().is_empty() || self.run_line(&line)? => {}
                Ok((_, Ok(_))) | Err(RecvTimeoutError::Disconnected) => return Ok(()),
                Ok((number, Err(error))) => {
                    return misuse(format!(
                        "standard input, line {number}: {error}; save the script as UTF-8, and \
                         run the commands from this line on"
                    ));
                }
                Err(RecvTimeoutError::Timeout) if self.watches.is_empty() => {}
                Err(RecvTimeoutError::Timeout) => self.print_events()?,
            }
        }
    }

    /// Reads commands from a terminal.
    fn run_interactive(&mut self) -> Result<()> {
        writeln!(self.out, "Welcome to ZooKeeper!\nJLine support is enabled")?;
        self.out.flush()?;
        self.connect()?;
        interrupt::install_handlers(OnSecondInterrupt::Ignore)?;
        interrupt::set_waits_cancelable(true);
        let names = COMMANDS.iter().map(|(name, ..)| ((*name).to_owned(), Vec::new()));
        let mut prompt = LineEditor::open(names.collect())?;
        let printer = prompt.external_printer().map(|printer| Arc::new(Mutex::new(printer)));
        loop {
            let (sender, printed) = channel();
            if let (Some(conn), Some(printer), true) =
                (&self.conn, printer.clone(), self.print_watches)
            {
                conn.set_event_handler(Some(Box::new(move |event| {
                    let text = printable_multiline(&watcher_output(&format_event(event)));
                    // If the terminal has been closed, the next read ends the shell.
                    let _ = printer.lock().map(|mut printer| printer.print(text));
                    let _ = sender.send(event.clone());
                })));
            }
            let client = self.conn.as_ref().map(|conn| conn.client().clone());
            let state = match client.as_ref().map(zkclient::Client::state) {
                Some(State::Connected) => "CONNECTED",
                Some(State::ReadOnly) => "CONNECTEDREADONLY",
                Some(State::AuthFailed) => "AUTH_FAILED",
                None | Some(State::Closed | State::Expired) => "CLOSED",
                Some(_) => "CONNECTING",
            };
            let text = format!("[zk: {}({state}) {}] ", self.target.servers, self.history.len());
            let line = prompt.read(&text, client, "/");
            if let Some(conn) = &self.conn {
                conn.set_event_handler(None);
            }
            for event in printed.try_iter() {
                self.watches.remove_triggered(&event);
            }
            let Some(line) = line? else { return Ok(()) };
            interrupt::clear();
            if line.trim().is_empty() {
                self.print_events()?;
            } else if !self.run_line(&line)? {
                return Ok(());
            }
        }
    }

    fn connect(&mut self) -> Result<()> {
        self.watches = WatchedPaths::default();
        self.conn = Some(ClientSession::open(&self.target)?);
        self.print_event(&java_format::watched_event("SyncConnected", "None", None, -1))
    }

    /// Prints an event in the format of zkCli's watcher.
    fn print_event(&mut self, event: &str) -> Result<()> {
        if self.print_watches {
            write!(self.out, "{}", watcher_output(event))?;
        }
        Ok(self.out.flush()?)
    }

    fn close(&mut self) -> Result<()> {
        if let Some(conn) = self.conn.take() {
            // If closing fails, the session expires on its own.
            let _ = conn.close();
            self.print_event(&java_format::watched_event("Closed", "None", None, -1))?;
        }
        Ok(())
    }

    /// Prints the events that have arrived.
    fn print_events(&mut self) -> Result<()> {
        loop {
            let Some(conn) = &self.conn else { return Ok(()) };
            let Ok(Some(event)) = conn.next_event(EVENT_WAIT) else { return Ok(()) };
            self.watches.remove_triggered(&event);
            self.print_event(&format_event(&event))?;
        }
    }

    /// Runs a line of standard input. Returns false after `quit` or `exit`.
    fn run_line(&mut self, line: &str) -> Result<bool> {
        let words = options::split(line);
        self.history.push(line.to_owned());
        self.process(&words)
    }

    /// Runs a command. Returns false after `quit` or `exit`.
    fn process(&mut self, words: &[String]) -> Result<bool> {
        let had_watches = !self.watches.is_empty();
        let result = match words.first().map(String::as_str) {
            Some("quit" | "exit") => {
                self.close()?;
                return Ok(false);
            }
            Some("redo") if words.len() >= 2 => self.redo(&words[1]),
            _ => self.command(words),
        };
        self.code = match result {
            Ok(()) => 0,
            Err(error) if error.code == exit::PIPE => {
                return fail_with(exit::PIPE, "");
            }
            Err(error) => {
                self.out.flush()?;
                eprintln!("{}", error.message);
                error.code
            }
        };
        self.out.flush()?;
        if had_watches || !self.watches.is_empty() {
            self.print_events()?;
        }
        Ok(true)
    }

    fn redo(&mut self, number: &str) -> ZkcliResult {
        // The last history entry is the `redo` command itself.
        let last = self.history.len().saturating_sub(1);
        let parsed = number.parse::<usize>().ok().filter(|number| *number < last);
        let Some(number) = parsed else { return fail("Command index out of range") };
        let line = self.history[number].clone();
        let words = options::split(&line);
        if words.first().is_some_and(|word| word == "redo") {
            return fail("No redoing redos");
        }
        self.history[last] = line;
        self.command(&words)
    }

    fn command(&mut self, words: &[String]) -> ZkcliResult {
        let name = words.first().map_or("", String::as_str);
        let Some((_, usage, spec)) = COMMANDS.iter().find(|(known, ..)| *known == name) else {
            self.out.flush()?;
            eprintln!("ZooKeeper -server host:port -client-configuration properties-file cmd args");
            for (name, usage, _) in COMMANDS {
                eprintln!("\t{name} {usage}");
            }
            let message = format!("Command not found: Command not found {name}");
            return Err(ZkcliError { message, code: 127 });
        };

        match name {
            "history" => {
                let first = self.history.len().saturating_sub(11);
                for (number, line) in self.history.iter().enumerate().skip(first) {
                    writeln!(self.out, "{number} - {line}")?;
                }
            }
            "printwatches" => match words.get(1) {
                None => {
                    let setting = if self.print_watches { "on" } else { "off" };
                    writeln!(self.out, "printwatches is {setting}")?;
                }
                Some(word) => self.print_watches = word == "on",
            },
            "connect" => {
                if let Some(servers) = words.get(1) {
                    self.target.servers = servers.clone();
                }
                let reconnected = self.close().and_then(|()| self.connect());
                return reconnected.or_else(|failure| fail(failure.message));
            }
            _ => {}
        }

        if self.conn.is_none() {
            writeln!(self.out, "Not connected")?;
            return Ok(());
        }
        let usage = match name {
            "get" => format!(
                "get {usage}\n -b   Output data in base64 format\n -s   Print znode stats \
                 additionally\n -w   Watch for changes on the znode\n -x   Output data in hexdump \
                 format\n"
            ),
            "set" => format!(
                "set {usage}\n -b         Supply data in base64 format\n -s         Print znode \
                 stats additionally\n -v <arg>   Set with an expected version\n"
            ),
            name => format!("{name} {usage}"),
        };
        let usage = usage.as_str();

        match name {
            // These commands take no options.
            "close" => self.close().or_else(|failure| fail(failure.message)),
            "whoami" => self.who_am_i(),
            "history" | "printwatches" | "redo" => Ok(()),
            name => match options::parse(spec, words) {
                Ok(options) => self.dispatch(name, usage, spec, words, options),
                Err(error) => fail(error.to_string()),
            },
        }
    }

    fn dispatch(
        &mut self,
        name: &str,
        usage: &str,
        spec: OptionSpec,
        words: &[String],
        options: ParsedOptions,
    ) -> ZkcliResult {
        let words_min = match name {
            "set" | "setAcl" => 3,
            "config" | "version" | "getEphemerals" => 1,
            "addauth" => 2,
            "reconfig" => 0,
            _ => 2,
        };
        let options = match name {
            "ls" | "get" | "stat" => self.parse_legacy_watch(name, spec, words, options)?,
            _ => options,
        };
        // zkCli checks for a missing `setquota` option before it counts the arguments.
        if name == "setquota" && !["n", "b", "N", "B"].iter().any(|name| options.has(name)) {
            return fail(
                "org.apache.commons.cli.MissingOptionException: Missing required option: [-n num \
                 soft quota, -b bytes soft quota, -N num hard quota, -B bytes hard quota]",
            );
        }
        if options.words.len() < words_min {
            return fail(usage);
        }

        match name {
            "create" => self.create(&options),
            "delete" => self.delete(&options),
            "deleteall" => self.delete_all(&options),
            "set" => self.set(&options),
            "get" => self.get(&options),
            "ls" => self.ls(&options),
            "stat" => self.stat(&options),
            "getAcl" => self.get_acl(&options),
            "setAcl" => self.set_acl(&options),
            "sync" => self.sync(&options),
            "addWatch" => self.add_watch(&options, usage),
            "removewatches" => self.remove_watches(&options),
            "getEphemerals" => self.get_ephemerals(&options),
            "getAllChildrenNumber" => self.get_all_children_number(&options),
            "addauth" => self.add_auth(&options),
            "setquota" => self.set_quota(&options),
            "listquota" => self.list_quota(&options),
            "delquota" => self.del_quota(&options),
            "config" => self.config(&options),
            "reconfig" => self.reconfig(&options, usage),
            "version" if options.words.len() > 1 => fail(usage),
            "version" => {
                let version = env!("CARGO_PKG_VERSION");
                Ok(writeln!(self.out, "ZooKeeper CLI version: 3.9.5-zkctl-{version}")?)
            }
            other => unreachable!("{other} is listed in COMMANDS but has no handler"),
        }
    }

    /// Handles the deprecated syntax in which an extra argument after the path sets a watch.
    fn parse_legacy_watch(
        &mut self,
        name: &str,
        spec: OptionSpec,
        words: &[String],
        options: ParsedOptions,
    ) -> std::result::Result<ParsedOptions, ZkcliError> {
        if name == "ls" && options.has("?") {
            write!(
                self.out,
                "usage: ls [options] path\n -?   help\n -R   recurse\n -s   stat\n -w   watch\n"
            )?;
        }
        if options.words.len() <= 2 {
            return Ok(options);
        }

        let replacement = match name {
            "ls" => "ls [-w] path",
            "get" => "get [-s] [-w] path",
            _ => "stat [-w] path",
        };
        self.out.flush()?;
        eprintln!("'{name} path [watch]' has been deprecated. Please use '{replacement}' instead.");
        let mut words = words.to_vec();
        words[2] = "-w".to_owned();
        options::parse(spec, &words).or_else(|error| fail(error.to_string()))
    }

    /// Returns the session. Commands are dispatched only while a session is open.
    fn conn(&self) -> &ClientSession {
        self.conn.as_ref().expect("commands are dispatched only while connected")
    }
}

fn format_event(event: &ZnodeEvent) -> String {
    let kind = java_format::event_type(event.kind);
    java_format::watched_event("SyncConnected", kind, Some(&event.path), event.zxid)
}

fn watcher_output(event: &str) -> String {
    format!("\nWATCHER::\n\n{event}\n")
}

/// Converts a failed request into the error that zkCli would report.
fn request_error(path: &str, failure: &CommandFailure) -> ZkcliError {
    if failure.exit_code == exit::INTERRUPTED {
        return ZkcliError { message: failure.message.clone(), code: exit::INTERRUPTED };
    }
    let code = failure.code.unwrap_or(match failure.exit_code {
        exit::TIMEOUT => Code::OPERATION_TIMEOUT,
        _ => Code::CONNECTION_LOSS,
    });
    ZkcliError { message: java_format::error_message(code, path), code: 1 }
}

/// Returns a function that converts the failure of a request for `path`.
fn error_at(path: &str) -> impl Fn(CommandFailure) -> ZkcliError {
    move |failure| request_error(path, &failure)
}

/// Validates a path, using the Java client's error messages.
fn validate_path(path: &str) -> std::result::Result<&str, ZkcliError> {
    match java_format::path_error(path) {
        None => Ok(path),
        Some(message) => fail(message),
    }
}
