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

use base::failure::{CommandFailure, Result};
use cli::args::{Cli, CliCommand, limit};
use cli::parse::ParseOutcome;
use output::printer::{OutputFormat, OutputPrinter};
use session::context::CommandContext;

fn main() -> ExitCode {
    let Ok(words) =
        std::env::args_os().map(OsString::into_string).collect::<std::result::Result<Vec<_>, _>>()
    else {
        output::printer::print_error(
            "an argument is not UTF-8; pass binary data with --file or --base64",
        );
        return ExitCode::from(base::failure::exit::USAGE);
    };
    if words.first().is_some_and(|name| name == base::supervisor::PROGRAM_NAME) {
        return base::supervisor::run(&words[1..]).unwrap_or_else(|failure| report(&failure));
    }

    run(words).map_or_else(|failure| report(&failure), |()| ExitCode::SUCCESS)
}

fn run(words: Vec<String>) -> Result<()> {
    let mut out = std::io::BufWriter::with_capacity(64 << 10, std::io::stdout());
    let (globals, zkcli_args) = cli::args::split_zkcli(&words).unzip();
    let mut cli = match cli::parse::parse_process_args(globals.unwrap_or(words))? {
        ParseOutcome::Text(text) => return Ok(out.write_all(text.as_bytes()).and(out.flush())?),
        ParseOutcome::Run(cli) => cli,
    };
    let Some(args) = zkcli_args else { return run_command(&cli, out) };
    if args.invoked_as_zkcli {
        cli.globals.secure.java_settings = zkcli::security(args.configuration.as_deref())?;
    }
    let result = zkcli::run(cli.globals.target()?, &args.words, &mut out);
    result.and(out.flush().map_err(CommandFailure::from))
}

fn report(failure: &CommandFailure) -> ExitCode {
    output::printer::print_failure(failure);
    ExitCode::from(failure.exit_code)
}

fn run_command(cli: &Cli, out: impl Write + 'static) -> Result<()> {
    let command = match &cli.command {
        Some(command) => command.clone(),
        None => cli::dispatch::default_command()?,
    };
    if let Some(on_second_interrupt) = cli::dispatch::interrupt_policy(&command) {
        base::interrupt::install_handlers(on_second_interrupt)?;
    }

    let default_output =
        if std::io::stdout().is_terminal() { OutputFormat::Table } else { OutputFormat::Plain };
    let mut printer = OutputPrinter::for_stdout(cli.globals.output.unwrap_or(default_output), out);
    let limit = limit(cli.globals.timeout)?;
    // These commands need no credentials, so the credential files do not have to exist.
    let target = match command {
        CliCommand::Context(_)
        | CliCommand::Demo(_)
        | CliCommand::User(_)
        | CliCommand::Digest(_) => cli.globals.anonymous_target(),
        // This command must also work if the credentials are the problem.
        CliCommand::Ensemble(commands::ensemble::EnsembleCommand::Status(_)) => {
            cli.globals.target().unwrap_or_else(|_| cli.globals.anonymous_target())
        }
        CliCommand::Ensemble(ref job) if !job.needs_credentials() => cli.globals.anonymous_target(),
        _ => cli
            .globals
            .target()
            .inspect_err(|_| cli::dispatch::on_failure(&command, &mut printer))?,
    };
    let mut ctx = CommandContext::new(target, limit, printer, base::interrupt::flag());
    ctx.admin = cli.globals.admin.clone();
    ctx.default_admin = cli.globals.default_admin.clone();
    ctx.has_default_servers = cli.globals.has_default_servers;
    ctx.context_name = cli.globals.context.clone();
    ctx.certificate = cli.globals.secure.cert.clone();

    let result = match command {
        CliCommand::Shell => cli::shell::shell(&mut ctx, cli.globals.context.clone()),
        command => cli::dispatch::run(&mut ctx, &command),
    };
    if result.as_ref().is_err_and(|failure| failure.exit_code == base::failure::exit::UNREACHABLE)
        && let Some(port) = ensemble::admin::AdminClient::only_tls_port(&ctx)
    {
        output::printer::print_notice(&format!(
            "this host's server accepts only TLS connections; use -s HOST:{port}, --ca and --cert"
        ));
    }

    // The command's error takes precedence over an error in closing the session.
    let closed = ctx.close();
    result.and(closed).and(ctx.printer.flush())
}
