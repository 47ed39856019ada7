//! The `sessions` command, which lists the connected sessions or ends a session.
//!
//! It uses the local admin socket if possible, and otherwise the four-letter words `cons` and
//! `dump`.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};
use zk_wire::wording::is_refusal;

use crate::base::failure::{CommandFailure, Result, exit};
use crate::commands::ephemerals::parse_session_id;
use crate::ensemble::admin::AdminClient;
use crate::ensemble::servers::servers;
use crate::output::printer::{OutputFormat, cell, hex, print_error, print_notice, printable};
use crate::session::context::CommandContext;
use crate::session::four_letter::{
    FourLetterResponse, ask, connections, ephemerals, forbidden_message,
};

/// The default timeout for `--end`. The server may take up to 20 seconds to respond.
const END_TIMEOUT: Duration = Duration::from_secs(25);

/// The columns that describe a connection, with their field names in `cons` and in the admin API.
const FIELDS: [(&str, &str, &str); 6] = [
    ("timeout_ms", "to", "session_timeout"),
    ("queued", "queued", "outstanding_requests"),
    ("received", "recved", "packets_received"),
    ("sent", "sent", "packets_sent"),
    ("last_op", "lop", "last_operation"),
    ("latency_max_ms", "maxlat", "max_latency"),
];

/// Lists the sessions that are connected to the servers given by -s.
#[derive(Clone, Debug, clap::Args)]
pub struct SessionsArgs {
    /// List the sessions on all members of the ensemble
    #[arg(short = 'a', long)]
    pub all: bool,
    /// End this session, which deletes its ephemeral znodes and releases its locks. This works
    /// through the admin port of any member
    #[arg(long, value_name = "SESSION", conflicts_with = "all")]
    pub end: Option<String>,
}

/// Arranges a row's cells, or the column names, in display order.
fn row<T>(first: [T; 3], ephemerals: T, fields: [T; 6]) -> Vec<T> {
    let [timeout, rest @ ..] = fields;
    first.into_iter().chain([timeout, ephemerals]).chain(rest).collect()
}

fn query_client_port(ctx: &CommandContext<'_>, server: &str) -> Result<Vec<Vec<Value>>> {
    let failed =
        |code, reason: &str| Err(CommandFailure::new(code, format!("sessions {server}: {reason}")));
    let text = match ask(&ctx.target.endpoint(server), "cons") {
        FourLetterResponse::Text(text) if is_refusal(&text) => {
            return failed(exit::FAILED, &printable(text.trim_end()));
        }
        FourLetterResponse::Text(text) => text,
        FourLetterResponse::Forbidden => {
            return failed(
                exit::FAILED,
                &(forbidden_message("cons") + ", or run this as root on the server's host"),
            );
        }
        FourLetterResponse::NotServing => {
            return failed(exit::UNREACHABLE, "the server is not serving requests");
        }
        FourLetterResponse::Unreachable(reason) => {
            return failed(
                exit::UNREACHABLE,
                &format!("cannot reach the server: {reason}; choose another with -s"),
            );
        }
    };

    let owned = match ask(&ctx.target.endpoint(server), "dump") {
        FourLetterResponse::Text(text) if is_refusal(&text) => {
            print_notice(&format!(
                "{server}: cannot count the ephemeral znodes, because the list is too large"
            ));
            Default::default()
        }
        FourLetterResponse::Text(text) => ephemerals(&text),
        _ => Default::default(),
    };

    let rows = connections(&text).into_iter().filter_map(|connection| {
        // Connections without a session, such as this one, are not listed.
        let id = connection.fields.get("sid")?;
        let fields = FIELDS.map(|(_, name, _)| match connection.fields.get(name) {
            Some(text) => text.parse::<i64>().map_or_else(|_| json!(text), |number| json!(number)),
            None => Value::Null,
        });
        let first = [json!(id), json!(connection.client), json!(server)];
        Some(row(first, json!(owned.get(id).unwrap_or(&0)), fields))
    });
    Ok(rows.collect())
}

fn query_admin_port(client: &AdminClient, server: &str) -> Result<Vec<Vec<Value>>> {
    let listed = client.json("GET", "/commands/connections")?;
    if let Some(reason) = listed["error"].as_str() {
        let message = format!("sessions {server}: {}", printable(reason));
        return Err(CommandFailure::new(exit::UNREACHABLE, message));
    }

    let dump = client.json("GET", "/commands/dump")?;
    let lists = ["connections", "secure_connections"].map(|name| listed[name].as_array());
    let rows = lists.into_iter().flatten().flatten().filter_map(|connection| {
        let id = connection["session_id"].as_i64().filter(|id| *id != 0)?;
        let owned = dump["session_id_to_ephemeral_paths"][id.to_string()].as_array();
        let first = [json!(hex(id)), connection["remote_socket_address"].clone(), json!(server)];
        let fields = FIELDS.map(|(.., name)| connection[name].clone());
        Some(row(first, json!(owned.map_or(0, Vec::len)), fields))
    });
    Ok(rows.collect())
}

fn query_server(ctx: &CommandContext<'_>, server: &str) -> Result<Vec<Vec<Value>>> {
    match AdminClient::local_at(ctx, server) {
        Some(client) => query_admin_port(&client, server),
        None => query_client_port(ctx, server),
    }
}

/// Returns a map from session ID to client address. It covers only the sessions that the local
/// admin socket or a reachable member reports.
pub fn addresses_by_session(ctx: &mut CommandContext<'_>) -> BTreeMap<String, Value> {
    let mut lists = Vec::new();
    if let Ok(Some(client)) = AdminClient::local(ctx) {
        lists.push(query_admin_port(&client, ""));
    }
    let servers = servers(ctx, true).unwrap_or_default();
    lists.extend(servers.iter().map(|server| query_server(ctx, server)));
    let rows = lists.into_iter().flatten().flatten();
    rows.map(|row| (cell(&row[0]), row[1].clone())).collect()
}

fn end_session(ctx: &mut CommandContext<'_>, id: i64) -> Result<()> {
    let mut clients = match AdminClient::local(ctx)? {
        Some(client) => vec![client],
        None => AdminClient::for_command(ctx, false)?,
    };
    // Any member can end a session. Admin ports are disabled by default, so also try a local
    // socket.
    if ctx.admin.is_none() && clients.len() > 1 {
        clients.extend(
            servers(ctx, false)?.iter().find_map(|server| AdminClient::local_at(ctx, server)),
        );
    }

    let mut result = Ok(());
    for client in clients {
        let client = client.with_limit(ctx.limit.unwrap_or(END_TIMEOUT));
        result = client.json("POST", &format!("/api/session/end?id={}", hex(id))).map(drop);
        if !result.as_ref().is_err_and(|failure| failure.exit_code == exit::UNREACHABLE) {
            break;
        }
    }
    result
}

pub fn sessions(ctx: &mut CommandContext<'_>, args: &SessionsArgs) -> Result<()> {
    if let Some(id) = &args.end {
        return end_session(ctx, parse_session_id(id)?);
    }

    let servers = servers(ctx, args.all)?;
    let local = if servers.len() == 1 { AdminClient::local(ctx)? } else { None };
    let answers = match local {
        Some(client) => vec![query_admin_port(&client, &servers[0])],
        None => servers.iter().map(|server| query_server(ctx, server)).collect(),
    };
    if servers.len() == 1 && !args.all && ctx.printer.output == OutputFormat::Table {
        print_notice(
            "showing only one server's clients; run this on each member, or use --all if the \
             members allow the four-letter word `cons`",
        );
    }

    let mut failures: Vec<CommandFailure> =
        answers.iter().filter_map(|answer| answer.as_ref().err()).cloned().collect();
    let has_answer = failures.len() < answers.len();
    if has_answer {
        let columns =
            row(["session", "client", "server"], "ephemerals", FIELDS.map(|(column, ..)| column));
        let rows = answers.into_iter().flatten().flatten().collect();
        let optional = ["latency_max_ms", "sent", "queued", "received", "last_op", "timeout_ms"];
        ctx.printer.rows_to_fit(&columns, rows, &optional)?;
    }

    // A server that is down has no sessions, so the list is complete without it.
    failures.sort_by_key(|failure| failure.exit_code != exit::UNREACHABLE);
    let fatal = failures.pop_if(|failure| !has_answer || failure.exit_code != exit::UNREACHABLE);
    for failure in &failures {
        print_error(&failure.message);
    }
    fatal.map_or(Ok(()), Err)
}
