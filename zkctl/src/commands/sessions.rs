//! The `sessions` command, which lists the connected sessions or ends a session.
//!
//! It uses the local admin socket if possible, and otherwise the four-letter words `cons` and
//! `dump`. The server's HTTPS admin port replaces forbidden words, and adds the [`DETAILS`].

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};
use zk_wire::wording::is_refusal;

use crate::base::failure::{CommandFailure, Result, exit};
use crate::commands::ephemerals::parse_session_id;
use crate::ensemble::admin::AdminClient;
use crate::ensemble::admin::client::escape_strings;
use crate::ensemble::connections::{FIELDS, from_admin_port, from_client_port};
use crate::ensemble::diagnostics;
use crate::ensemble::servers::servers;
use crate::output::printer::{OutputFormat, cell, date, hex, print_error, print_notice};
use crate::session::context::CommandContext;
use crate::session::four_letter::{FourLetterResponse, ask, ephemerals, forbidden_message};

/// The default timeout for `--end`. The server may take up to 20 seconds to respond.
const END_TIMEOUT: Duration = Duration::from_secs(25);

/// The columns that only an administrator can see. They match the fields of [`DETAILS_PATH`].
///
/// The `server` column is the address at which zkctl has asked, so it may have another port than
/// `server_port`.
const DETAILS: [&str; 6] = ["server_port", "tls", "bytes_in", "bytes_out", "login", "certificate"];
const DETAILS_PATH: &str = "/api/clients";
/// How long to wait for the details if the sessions are already known.
const DETAILS_TIMEOUT: Duration = Duration::from_secs(3);

const NEEDS_ADMIN_PORT: &str = "run this as root on the server's host, or connect with TLS to a \
    current zk-agent that has an HTTPS admin port (see docs/guides/set-up-monitoring.md)";

/// The sessions of one server.
struct SessionList {
    rows: Vec<Vec<Value>>,
    /// The reason why the [`DETAILS`] columns are empty, if they are.
    missing_details: Option<String>,
}

impl SessionList {
    /// Appends the details of each session to its row.
    fn new(mut rows: Vec<Vec<Value>>, details: Result<Value>) -> SessionList {
        let clients = details.iter().filter_map(|details| details["clients"].as_array()).flatten();
        let by_session: BTreeMap<String, &Value> =
            clients.map(|client| (cell(&client["session"]), client)).collect();
        for row in &mut rows {
            let client = by_session.get(&cell(&row[0]));
            row.extend(DETAILS.map(|name| {
                client.map_or(Value::Null, |client| escape_strings(client[name].clone()))
            }));
        }
        SessionList { rows, missing_details: details.err().map(|failure| failure.message) }
    }
}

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
    /// List the addresses whose connections without TLS have ended since the server started. A
    /// server keeps this list only if it offers TLS
    #[arg(long, conflicts_with_all = ["all", "end"])]
    pub plaintext: bool,
}

/// Arranges a row's cells, or the column names, in display order.
fn row<T>(first: [T; 3], ephemerals: T, fields: [T; 6]) -> Vec<T> {
    let [timeout, rest @ ..] = fields;
    first.into_iter().chain([timeout, ephemerals]).chain(rest).collect()
}

/// Lists the sessions with four-letter words. Returns `None` if `cons` is forbidden.
fn query_client_port(ctx: &CommandContext<'_>, server: &str) -> Result<Option<Vec<Vec<Value>>>> {
    let Some(connections) = from_client_port(&ctx.target, server)? else { return Ok(None) };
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

    let rows = connections.into_iter().map(|connection| {
        let count = *owned.get(&hex(connection.session_id)).unwrap_or(&0);
        row(connection.first_cells(server), json!(count), connection.statistics)
    });
    Ok(Some(rows.collect()))
}

fn query_admin_port(client: &AdminClient, server: &str) -> Result<Vec<Vec<Value>>> {
    let connections = from_admin_port(client, server)?;
    let dump = client.json("GET", "/commands/dump")?;
    let rows = connections.into_iter().map(|connection| {
        let id = connection.session_id;
        let owned = dump["session_id_to_ephemeral_paths"][id.to_string()].as_array();
        row(connection.first_cells(server), json!(owned.map_or(0, Vec::len)), connection.statistics)
    });
    Ok(rows.collect())
}

fn query_details(client: &AdminClient) -> Result<Value> {
    let response = client.get(DETAILS_PATH)?;
    match response.status {
        200 => serde_json::from_str(&response.body)
            .map_err(|_| client.unexpected_response(DETAILS_PATH)),
        401 | 403 => Err(CommandFailure::new(exit::NO_AUTH, "log in as an administrator")),
        404 => Err(CommandFailure::new(exit::FAILED, diagnostics::UNSUPPORTED)),
        _ => Err(client.status_failure(DETAILS_PATH, &response)),
    }
}

fn query_with_details(client: &AdminClient, server: &str) -> Result<SessionList> {
    Ok(SessionList::new(query_admin_port(client, server)?, query_details(client)))
}

fn query_server(
    ctx: &CommandContext<'_>,
    server: &str,
    shows_details: bool,
) -> Result<SessionList> {
    if let Some(client) = AdminClient::local_at(ctx, server) {
        return query_with_details(&client, server);
    }

    let discover = || {
        AdminClient::discover(&ctx.target, server)
            .ok_or_else(|| CommandFailure::new(exit::FAILED, NEEDS_ADMIN_PORT))
    };
    if let Some(rows) = query_client_port(ctx, server)? {
        let details = if shows_details {
            discover().and_then(|client| query_details(&client.with_limit(DETAILS_TIMEOUT)))
        } else {
            Ok(Value::Null)
        };
        return Ok(SessionList::new(rows, details));
    }
    // The details are required here, because only an administrator sees all ephemeral znodes.
    let through_admin_port = discover().and_then(|client| {
        let details = query_details(&client)?;
        Ok(SessionList::new(query_admin_port(&client, server)?, Ok(details)))
    });
    through_admin_port.map_err(|failure| {
        let message = format!("sessions {server}: {failure} ({})", forbidden_message("cons"));
        CommandFailure::new(exit::FAILED, message)
    })
}

/// Returns a map from session ID to client address. It covers only the sessions that the local
/// admin socket or a reachable member reports.
pub fn addresses_by_session(ctx: &mut CommandContext<'_>) -> BTreeMap<String, Value> {
    let mut lists = Vec::new();
    if let Ok(Some(client)) = AdminClient::local(ctx) {
        lists.push(query_admin_port(&client, ""));
    }
    let servers = servers(ctx, true).unwrap_or_default();
    lists.extend(
        servers.iter().map(|server| query_server(ctx, server, false).map(|list| list.rows)),
    );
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

fn list_plaintext_use(ctx: &mut CommandContext<'_>) -> Result<()> {
    let client = match AdminClient::local(ctx)? {
        Some(client) => client,
        None => AdminClient::for_command(ctx, false)?.swap_remove(0),
    };
    let details = query_details(&client)?;
    let Some(addresses) = details["plaintext"].as_array() else {
        return Err(CommandFailure::new(exit::FAILED, diagnostics::UNSUPPORTED));
    };
    let is_json = ctx.printer.is_json();
    let time = |ms: &Value| match ms.as_i64() {
        Some(ms) if !is_json => json!(date(ms)),
        _ => ms.clone(),
    };
    let rows = addresses.iter().map(|row| {
        let address = escape_strings(row["address"].clone());
        vec![address, time(&row["last_session_ms"]), time(&row["last_connection_ms"])]
    });
    ctx.printer.rows(&["address", "last_session", "last_connection"], rows.collect())
}

pub fn sessions(ctx: &mut CommandContext<'_>, args: &SessionsArgs) -> Result<()> {
    if args.plaintext {
        return list_plaintext_use(ctx);
    }
    if let Some(id) = &args.end {
        return end_session(ctx, parse_session_id(id)?);
    }

    let servers = servers(ctx, args.all)?;
    let local = if servers.len() == 1 { AdminClient::local(ctx)? } else { None };
    let shows_details = ctx.printer.output != OutputFormat::Plain;
    let answers = match local {
        Some(client) => vec![query_with_details(&client, &servers[0])],
        None => servers.iter().map(|server| query_server(ctx, server, shows_details)).collect(),
    };
    if ctx.printer.output == OutputFormat::Table {
        if servers.len() == 1 && !args.all {
            print_notice("showing only one server's clients; add --all for the whole ensemble");
        }
        for (server, answer) in servers.iter().zip(&answers) {
            if let Ok(SessionList { missing_details: Some(reason), .. }) = answer {
                print_notice(&format!("{server}: ports, logins and bytes are not shown: {reason}"));
            }
        }
    }

    let mut failures: Vec<CommandFailure> =
        answers.iter().filter_map(|answer| answer.as_ref().err()).cloned().collect();
    let has_answer = failures.len() < answers.len();
    if has_answer {
        let mut columns =
            row(["session", "client", "server"], "ephemerals", FIELDS.map(|(column, ..)| column));
        // Scripts depend on the number of fields in plain output.
        if ctx.printer.output != OutputFormat::Plain {
            columns.extend(DETAILS);
            // The certificate is an object, which does not fit in a table.
            columns.pop_if(|_| !ctx.printer.is_json());
        }
        let rows = answers.into_iter().flatten().flat_map(|list| list.rows);
        let rows = rows.map(|row| row.into_iter().take(columns.len()).collect()).collect();
        let optional = [
            "latency_max_ms",
            "sent",
            "queued",
            "received",
            "last_op",
            "timeout_ms",
            "bytes_in",
            "bytes_out",
        ];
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
