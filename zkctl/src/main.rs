//! A command-line client for ZooKeeper-compatible servers.
//!
//! zkctl prints tables for human readers, and plain text or JSON for scripts. It uses the client
//! library for sessions, and four-letter words to query a server's state. It writes only where it
//! is told to, and asks for confirmation before it deletes a large subtree.
#![forbid(unsafe_code)]

mod base;
mod output;
mod session;
mod tree;
mod ensemble;
mod commands;
mod cli;
mod zkcli;

use std::ffi::OsString;
use std::io::{IsTerminal, Write};
use std::process::ExitCode;

use base::failure::{Failure, Result};
use cli::args::{Cli, Command, limit};
use cli::parse::Parsed;
use output::printer::{Output, Printer};
use session::context::Context;

fn main() -> ExitCode {
    let Ok(words) =
        std::env::args_os().map(OsString::into_string).collect::<std::result::Result<Vec<_>, _>>()
    else {
        output::printer::complain(
            "an argument is not UTF-8; pass binary data with --file or --base64",
        );
        return ExitCode::from(base::failure::exit::USAGE);
    };
    let (words, zkcli_words) = match cli::args::split_zkcli(&words) {
        Some((globals, words)) => (globals, Some(words)),
        None => (words, None),
    };

    let mut out = std::io::BufWriter::with_capacity(64 << 10, std::io::stdout());
    let result = cli::parse::of_process(words).and_then(|parsed| match (parsed, zkcli_words) {
        (Parsed::Text(text), _) => Ok(out.write_all(text.as_bytes())?),
        (Parsed::Run(cli), None) => run_command(&cli, &mut out),
        (Parsed::Run(mut cli), Some(cli::args::OfZkcli { words, by_name, configuration })) => {
            if by_name {
                cli.globals.secure.of_java = zkcli::security(configuration.as_deref())?;
            }
            zkcli::run(zkcli::Call { target: cli.globals.target()?, words }, &mut out)
        }
    });
    let result = result.and(out.flush().map_err(Failure::from));
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            output::printer::report(&failure);
            ExitCode::from(failure.exit)
        }
    }
}

fn run_command(cli: &Cli, out: &mut dyn Write) -> Result<()> {
    let command = match &cli.command {
        Some(command) => command.clone(),
        None => cli::dispatch::default_command()?,
    };
    if let Some(on_second_interrupt) = cli::dispatch::listens(&command) {
        base::interrupt::listen(on_second_interrupt)?;
    }

    let default_output =
        if std::io::stdout().is_terminal() { Output::Table } else { Output::Plain };
    let mut printer = Printer::of_stdout(cli.globals.output.unwrap_or(default_output), out);
    let limit = limit(cli.globals.timeout)?;
    // These commands need no credentials, so the credential files do not have to exist.
    let target = match command {
        Command::Context(_) | Command::Demo(_) | Command::User(_) | Command::Digest(_) => {
            cli.globals.anonymous_target()
        }
        _ => cli
            .globals
            .target()
            .inspect_err(|_| cli::dispatch::on_failure(&command, &mut printer))?,
    };
    let mut ctx = Context::new(target, limit, printer, base::interrupt::flag());
    ctx.admin = cli.globals.admin.clone();
    ctx.usual_admin = cli.globals.usual_admin.clone();

    let result = match command {
        Command::Shell => cli::shell::shell(&mut ctx, cli.globals.context.clone()),
        command => cli::dispatch::run(&mut ctx, &command),
    };
    if result.as_ref().is_err_and(|failure| failure.exit == base::failure::exit::NOT_REACHED)
        && let Some(port) = ensemble::admin::Client::only_tls_port(&ctx)
    {
        output::printer::remark(&format!(
            "this host's server accepts only TLS connections; use -s HOST:{port}, --ca and --cert"
        ));
    }

    // The command's error takes precedence over an error in closing the session.
    let closed = ctx.close();
    result.and(closed)
}
