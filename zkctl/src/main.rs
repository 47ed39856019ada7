//! The command line for ZooKeeper-compatible servers.
//!
//! Prints a table for people, or plain lines or JSON for programs, and ends with an exit code. Uses
//! the client library for sessions, and four-letter words for a server's state. Writes only where
//! it is asked to, and deletes large subtrees only after confirmation.
#![forbid(unsafe_code)]

mod reasons;
mod failure;
mod duration;
mod interrupt;
mod interruptible;
mod host;
mod zoo_cfg;
mod quoting;
mod suggest;
mod lines;
mod style;
mod output;
mod encoding;
mod acl_text;
mod progress;
mod secure;
mod fourletter;
mod no_session;
mod diagnosis;
mod conn;
mod context;
mod contexts;
mod walk;
mod node;
mod get;
mod edit;
mod acl;
mod quota;
mod list;
mod follow;
mod batch;
mod counters;
mod subtree;
mod tree_writer;
mod copy;
mod import;
mod client_addresses;
mod survey;
mod cluster;
mod health;
mod quorum;
mod admin;
mod safe;
mod sessions;
mod demo;
mod tls;
mod migrate;
mod status;
mod setup;
mod screen;
mod top;
mod ui;
mod job;
mod recipes;
mod bench;
mod args;
mod help;
mod words;
mod manual;
mod run;
mod prompt;
mod shell;
mod zkcli;

use std::ffi::OsString;
use std::io::{IsTerminal, Write};
use std::process::ExitCode;

use args::{Cli, Command, limit};
use context::Context;
use failure::{Failure, Result};
use output::{Output, Printer};
use words::Parsed;

fn main() -> ExitCode {
    let Ok(words) =
        std::env::args_os().map(OsString::into_string).collect::<std::result::Result<Vec<_>, _>>()
    else {
        output::complain("an argument is not UTF-8; give other data with --file or --base64");
        return ExitCode::from(failure::exit::USAGE);
    };
    let (words, zkcli_words) = match args::split_zkcli(&words) {
        Some((globals, words)) => (globals, Some(words)),
        None => (words, None),
    };
    let mut out = std::io::BufWriter::with_capacity(64 << 10, std::io::stdout());
    let done = words::of_process(words).and_then(|parsed| match (parsed, zkcli_words) {
        (Parsed::Text(text), _) => Ok(out.write_all(text.as_bytes())?),
        (Parsed::Run(cli), None) => call(&cli, &mut out),
        (Parsed::Run(mut cli), Some(args::OfZkcli { words, by_name, configuration })) => {
            if by_name {
                cli.globals.secure.of_java = zkcli::security(configuration.as_deref())?;
            }
            zkcli::run(zkcli::Call { target: cli.globals.target()?, words }, &mut out)
        }
    });
    let done = done.and(out.flush().map_err(Failure::from));
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            output::report(&failure);
            ExitCode::from(failure.exit)
        }
    }
}

fn call(cli: &Cli, out: &mut dyn Write) -> Result<()> {
    let command = match &cli.command {
        Some(command) => command.clone(),
        None => run::default_command()?,
    };
    if let Some(second) = run::listens(&command) {
        interrupt::listen(second)?;
    }
    let usual = if std::io::stdout().is_terminal() { Output::Table } else { Output::Plain };
    let printer = Printer::of_stdout(cli.globals.output.unwrap_or(usual), out);
    let limit = limit(cli.globals.timeout)?;
    // The files that a new context names need not exist yet.
    let target = match command {
        Command::Context(_) => cli.globals.anonymous_target(),
        _ => cli.globals.target()?,
    };
    let mut ctx = Context::new(target, limit, printer, interrupt::flag());
    ctx.admin = cli.globals.admin.clone();
    ctx.usual_admin = cli.globals.usual_admin.clone();
    let done = match command {
        Command::Shell => shell::shell(&mut ctx, cli.globals.context.clone()),
        command => run::run(&mut ctx, &command),
    };
    // The command's error takes precedence over an error in closing the session.
    let closed = ctx.close();
    done.and(closed)
}
