//! The `history` command, which lists the changes to a znode or prints an earlier state of it.

pub mod local_time;
mod remote_source;
pub mod source;

use serde_json::{Map, Value, json};
use zk_config::private_output::close_stdout_to_others;

use crate::base::failure::{CommandFailure, Result};
use crate::base::input_lines::for_each_line;
use crate::commands::ephemerals::parse_session_id;
use crate::commands::export::finish_stdout;
use crate::output::encoding::put_data;
use crate::output::printer::{OutputFormat, cell, print_notice, printable};
use crate::session::context::CommandContext;
use local_time::moment_option;
use source::{HistorySource, chroot, unexpected_output_error, without_chroot};

/// Lists the most recent changes to a znode, oldest first.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = "\
A MOMENT is a zxid (0x70000a1b2), an age (10m) or a time (2026-03-02T09:14:07Z).
The history is read from a server's files. On a member, run this command with sudo. On any other
host, it reaches a member through SSH, like zkctl ensemble.")]
pub struct HistoryArgs {
    /// The znode. In the shell, omit it to list your recent commands
    pub path: Option<String>,
    /// Include all descendants
    #[arg(short = 'R', short_alias = 'r', long, requires = "path")]
    pub recursive: bool,
    /// Show only changes made at or after this moment
    #[arg(long, value_name = "MOMENT", requires = "path")]
    pub since: Option<String>,
    /// Show only changes made before this moment
    #[arg(long, value_name = "MOMENT", requires = "path")]
    pub before: Option<String>,
    /// Show only changes made by this session (0x...)
    #[arg(long, value_name = "ID", requires = "path")]
    pub session: Option<String>,
    /// Show the N most recent changes
    #[arg(short = 'n', long, value_name = "N", default_value_t = 50)]
    pub limit: usize,
    /// Print the data that the znode had just before the moment given by --before
    #[arg(long, requires = "before", conflicts_with_all = ["export", "since", "session"])]
    pub data: bool,
    /// Export the subtree as it was just before the moment given by --before, for zkctl import
    #[arg(long, requires = "before", conflicts_with_all = ["since", "session"])]
    pub export: bool,
    #[command(flatten)]
    pub source: HistorySource,
}

pub fn history(ctx: &mut CommandContext, args: &HistoryArgs) -> Result<()> {
    let needs_path = "history needs the path of a znode; the command history is available only in \
                      zkctl shell";
    let path = ctx.path(args.path.as_deref().ok_or_else(|| CommandFailure::usage(needs_path))?)?;
    if let Some(id) = &args.session {
        parse_session_id(id)?;
    }

    let output_flag = if args.data {
        "--data"
    } else if args.export {
        "--export"
    } else {
        "--json"
    };
    let mut options = vec![output_flag.to_owned(), format!("-n{}", args.limit)];
    if args.recursive {
        options.push("-R".to_owned());
    }
    for (name, moment) in [("since", &args.since), ("before", &args.before)] {
        if let Some(text) = moment {
            options.push(moment_option(name, text)?);
        }
    }
    if let Some(id) = &args.session {
        options.push(format!("--session={id}"));
    }

    let (stdout, result) = args.source.read(ctx, &path, &options)?;
    if !args.data && !args.export && !stdout.is_empty() {
        // Print the list even if a damaged file cut it short.
        return result.and(print_list(ctx, args, &stdout));
    }
    result?;
    close_stdout_to_others()?;
    if args.data {
        return print_data(ctx, &path, &stdout);
    }
    print_export(ctx, &stdout)?;
    finish_stdout(&mut ctx.printer)
}

fn strip_chroot(chroot: &str, object: &mut Value) {
    object["path"] = json!(object["path"].as_str().and_then(|path| without_chroot(chroot, path)));
}

fn print_list(ctx: &mut CommandContext, args: &HistoryArgs, stdout: &[u8]) -> Result<()> {
    let mut list: Value = serde_json::from_slice(stdout).map_err(|_| unexpected_output_error())?;
    let mut changes =
        std::mem::take(list["changes"].as_array_mut().ok_or_else(unexpected_output_error)?);
    // `zk-agent history` lists complete transactions, so it may return more changes than requested.
    let omitted = changes.drain(..changes.len().saturating_sub(args.limit)).count();
    let is_empty = changes.is_empty() && list["error"].is_null();
    let chroot = chroot(ctx);
    for change in &mut changes {
        strip_chroot(&chroot, change);
    }

    if ctx.printer.is_json() {
        ctx.printer.value(&Value::Array(changes))?;
    } else {
        let mut columns = vec!["time", "zxid", "change", "version", "bytes", "by"];
        if args.recursive {
            columns.push("path");
        }
        // Escape tabs and newlines, so that a name cannot pose as additional columns or rows.
        let row = |change: &Value| {
            columns.iter().map(|name| json!(printable(&cell(&change[name])))).collect()
        };
        ctx.printer.rows(&columns, changes.iter().map(row).collect())?;
    }
    if ctx.printer.output == OutputFormat::Table && list["error"].is_null() {
        ctx.printer.line(&format!("history begins {}", cell(&list["begins"])))?;
    }
    ctx.printer.flush()?;

    match list["more_before"].as_str() {
        _ if omitted > 0 => print_notice("there are older changes; increase -n to see them"),
        Some(zxid) => {
            print_notice(&format!("there are older changes; increase -n, or use --before {zxid}"))
        }
        None if is_empty => {
            let hint = if args.recursive { "" } else { "; use -R to include descendants" };
            print_notice(&format!(
                "no matching changes were found in the history since {}{hint}",
                cell(&list["begins"])
            ))
        }
        None => {}
    }
    if let Some(count @ 1..) = list["unlisted_sessions"].as_u64() {
        print_notice(&format!(
            "the transaction log does not list the ephemeral znodes of {count} closed sessions"
        ));
    }
    Ok(())
}

fn print_data(ctx: &mut CommandContext, path: &str, data: &[u8]) -> Result<()> {
    match ctx.printer.output {
        OutputFormat::Json => {
            let mut object = Map::from_iter([("path".to_owned(), json!(path))]);
            put_data(&mut object, Some(data));
            ctx.printer.value(&Value::Object(object))
        }
        OutputFormat::Table if !data.ends_with(b"\n") => ctx.printer.bytes(&[data, b"\n"].concat()),
        _ => ctx.printer.bytes(data),
    }
}

fn print_export(ctx: &mut CommandContext, lines: &[u8]) -> Result<()> {
    let chroot = chroot(ctx);
    if chroot.is_empty() {
        return ctx.printer.bytes(lines);
    }
    for_each_line(lines, |line| {
        let mut znode = serde_json::from_str(line).map_err(|_| unexpected_output_error())?;
        strip_chroot(&chroot, &mut znode);
        ctx.printer.text(&format!("{znode}\n"))
    })
}
