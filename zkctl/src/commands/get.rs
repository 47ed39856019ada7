//! The `get` command, which prints znode data once or after every change.

use std::io::IsTerminal;

use serde_json::{Value, json};
use zk_wire::Stat;
use zkclient::calls::AddWatchMode;

use crate::base::failure::{CommandFailure, Result, exit, misuse};
use crate::base::interrupt::POLL_INTERVAL;
use crate::output::encoding::{DataFormat, hex_dump, put_data, to_base64};
use crate::output::printer::{FailureCollector, OutputFormat, object, print_notice, stat_fields};
use crate::session::client_session::ClientSession;
use crate::session::context::CommandContext;
use crate::session::event_feed::EventFeed;
use crate::tree::znode::print_stat;

/// Prints the data of znodes. For a single znode, redirected output contains the exact bytes.
#[derive(Clone, Debug, clap::Args)]
pub struct GetArgs {
    /// The znodes
    #[arg(required = true, value_name = "PATH")]
    pub paths: Vec<String>,
    /// How to show the data
    #[arg(long = "as", value_enum, default_value_t, value_name = "FORM")]
    pub show: DataFormat,
    /// Also print the metadata (stat)
    #[arg(short = 's', long)]
    pub stat: bool,
    /// Print the data again after each change, until Ctrl-C or --timeout
    #[arg(short = 'w', long)]
    pub watch: bool,
}

pub fn get(ctx: &mut CommandContext, args: &GetArgs) -> Result<()> {
    let paths = args.paths.iter().map(|path| ctx.path(path)).collect::<Result<Vec<_>>>()?;
    let conn = ctx.conn()?;
    if args.watch {
        let [path] = &paths[..] else {
            return misuse("get --watch accepts only one znode; use zkctl watch for a subtree");
        };
        let feed = conn.subscribe(path, AddWatchMode::Persistent)?;
        let result = follow(ctx, &conn, &feed, path, args);
        // Remove the watch, because the shell's session outlives this command. A failure is
        // harmless.
        let _ = conn.unsubscribe(path, AddWatchMode::Persistent, &feed);
        return result;
    }

    let mut failures = FailureCollector::default();
    for path in &paths {
        ctx.check_interrupt()?;
        match conn.get(path, false) {
            Ok((data, stat)) => print(ctx, args, path, data, &stat)?,
            Err(failure) => failures.record(failure)?,
        }
    }
    failures.finish()
}

fn follow(
    ctx: &mut CommandContext,
    conn: &ClientSession,
    feed: &EventFeed,
    path: &str,
    args: &GetArgs,
) -> Result<()> {
    let mut printed_zxid = None;
    loop {
        match conn.get(path, false) {
            // The watch also fires when only the children have changed.
            Ok((_, stat)) if printed_zxid == Some(stat.mzxid) => {}
            Ok((data, stat)) => {
                printed_zxid = Some(stat.mzxid);
                print(ctx, args, path, data, &stat)?;
                ctx.printer.flush()?;
            }
            Err(failure) if failure.is_no_node() => print_notice(&format!("{path} does not exist")),
            Err(failure) if failure.exit_code == exit::UNREACHABLE && printed_zxid.is_some() => {}
            Err(failure) => return Err(failure),
        }

        // Read again after a reconnect, because changes made while disconnected trigger no event.
        let connections = conn.connect_count();
        while conn.next_event_on(feed, POLL_INTERVAL)?.is_none()
            && conn.connect_count() == connections
        {
            ctx.check_interrupt()?;
            if ctx.time_left().is_some_and(|left| left.is_zero()) {
                return Ok(());
            }
        }
    }
}

fn print(
    ctx: &mut CommandContext,
    args: &GetArgs,
    path: &str,
    data: Option<Vec<u8>>,
    stat: &Stat,
) -> Result<()> {
    if ctx.printer.is_json() {
        let mut object = object([("path", json!(path))]);
        put_data(&mut object, data.as_deref());
        object.insert("stat".to_owned(), Value::Object(stat_fields(stat)));
        return ctx.printer.value(&Value::Object(object));
    }

    let is_interactive =
        ctx.printer.output == OutputFormat::Table || std::io::stdout().is_terminal();
    let is_only_output = args.paths.len() == 1 && !args.stat && !args.watch && ctx.cwd.is_none();
    if is_interactive && args.paths.len() > 1 {
        ctx.printer.line(&format!("# {path}"))?;
    }

    let data = data.unwrap_or_default();
    match (args.show, std::str::from_utf8(&data).ok()) {
        (DataFormat::Auto, _) if is_only_output && !is_interactive => ctx.printer.bytes(&data)?,
        (DataFormat::Raw, _) => ctx.printer.bytes(&data)?,
        (DataFormat::Auto, Some(text)) => ctx.printer.line(text)?,
        (DataFormat::Text, _) => ctx.printer.line(&String::from_utf8_lossy(&data))?,
        (DataFormat::Auto, None) | (DataFormat::Hex, _) => ctx.printer.text(&hex_dump(&data))?,
        (DataFormat::Base64, _) => ctx.printer.line(&to_base64(&data))?,
        (DataFormat::Json, _) => {
            let value: Value = serde_json::from_slice(&data).map_err(|error| {
                let message =
                    format!("get {path}: the data is not valid JSON: {error}; omit --as json");
                CommandFailure::failed(message)
            })?;
            ctx.printer.line(&format!("{value:#}"))?;
        }
    }
    if args.stat { print_stat(ctx, stat) } else { Ok(()) }
}
