//! The `get` command, which prints znode data once or after every change.

use std::io::IsTerminal;

use serde_json::{Map, Value, json};
use zk_wire::Stat;
use zkclient::calls::AddWatchMode;

use crate::base::failure::{Failure, Result, exit};
use crate::base::interrupt::SLICE;
use crate::output::encoding::{Show, hex_dump, put_data, to_base64};
use crate::output::printer::{Failures, Output, remark, stat_fields};
use crate::session::client_session::Conn;
use crate::session::context::Context;
use crate::session::event_feed::Feed;
use crate::tree::znode::print_stat;

/// Prints the data of znodes. For a single znode, redirected output contains the exact bytes.
#[derive(Clone, Debug, clap::Args)]
pub struct Get {
    /// The znodes
    #[arg(required = true, value_name = "PATH")]
    pub paths: Vec<String>,
    /// How to show the data
    #[arg(long = "as", value_enum, default_value_t, value_name = "FORM")]
    pub show: Show,
    /// Also print the metadata (stat)
    #[arg(short = 's', long)]
    pub stat: bool,
    /// Print the data again after each change, until Ctrl-C or --timeout
    #[arg(short = 'w', long)]
    pub watch: bool,
}

pub fn get(ctx: &mut Context<'_>, args: &Get) -> Result<()> {
    let paths = args.paths.iter().map(|path| ctx.path(path)).collect::<Result<Vec<_>>>()?;
    let conn = ctx.conn()?;
    if args.watch {
        let [path] = &paths[..] else {
            return Err(Failure::usage(
                "get --watch accepts only one znode; use zkctl watch for a subtree",
            ));
        };
        let feed = conn.follow(path, AddWatchMode::Persistent)?;
        let result = follow(ctx, &conn, &feed, path, args);
        // Remove the watch, because the shell's session outlives this command. A failure is
        // harmless.
        let _ = conn.unfollow(path, AddWatchMode::Persistent, &feed);
        return result;
    }

    let mut failures = Failures::default();
    for path in &paths {
        ctx.go_on()?;
        match conn.get(path, false) {
            Ok((data, stat)) => print(ctx, args, path, data, &stat)?,
            Err(failure) => failures.note(failure)?,
        }
    }
    failures.end()
}

fn follow(ctx: &mut Context<'_>, conn: &Conn, feed: &Feed, path: &str, args: &Get) -> Result<()> {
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
            Err(failure) if failure.is_no_node() => remark(&format!("{path} does not exist")),
            Err(failure) if failure.exit == exit::NOT_REACHED && printed_zxid.is_some() => {}
            Err(failure) => return Err(failure),
        }

        // Read again after a reconnect, because changes made while disconnected trigger no event.
        let connections = conn.connections();
        while conn.next_of(feed, SLICE)?.is_none() && conn.connections() == connections {
            ctx.go_on()?;
            if ctx.left().is_some_and(|left| left.is_zero()) {
                return Ok(());
            }
        }
    }
}

fn print(
    ctx: &mut Context<'_>,
    args: &Get,
    path: &str,
    data: Option<Vec<u8>>,
    stat: &Stat,
) -> Result<()> {
    if ctx.printer.json() {
        let mut object = Map::new();
        object.insert("path".to_owned(), json!(path));
        put_data(&mut object, data.as_deref());
        object.insert("stat".to_owned(), Value::Object(stat_fields(stat)));
        return ctx.printer.value(&Value::Object(object));
    }

    let is_interactive = ctx.printer.output == Output::Table || std::io::stdout().is_terminal();
    let is_only_output = args.paths.len() == 1 && !args.stat && !args.watch && ctx.cwd.is_none();
    if is_interactive && args.paths.len() > 1 {
        ctx.printer.line(&format!("# {path}"))?;
    }

    let data = data.unwrap_or_default();
    match (args.show, std::str::from_utf8(&data).ok()) {
        (Show::Auto, _) if is_only_output && !is_interactive => ctx.printer.bytes(&data)?,
        (Show::Raw, _) => ctx.printer.bytes(&data)?,
        (Show::Auto, Some(text)) => ctx.printer.line(text)?,
        (Show::Text, _) => ctx.printer.line(&String::from_utf8_lossy(&data))?,
        (Show::Auto, None) | (Show::Hex, _) => ctx.printer.text(&hex_dump(&data))?,
        (Show::Base64, _) => ctx.printer.line(&to_base64(&data))?,
        (Show::Json, _) => {
            let value: Value = serde_json::from_slice(&data).map_err(|error| {
                let message =
                    format!("get {path}: the data is not valid JSON: {error}; omit --as json");
                Failure::new(exit::FAILED, message)
            })?;
            ctx.printer.line(&format!("{value:#}"))?;
        }
    }
    if args.stat { print_stat(ctx, stat) } else { Ok(()) }
}
