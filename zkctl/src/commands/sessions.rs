//! The `sessions` command, which lists the connected sessions or ends a session.
//!
//! It uses the local admin socket if possible, and otherwise the four-letter words `cons` and
//! `dump`. The server's HTTPS admin port replaces forbidden words, and adds the [`DETAILS`]. Without
//! such a port, as in the middle of `ensemble secure`, the command runs itself on the host with SSH.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};
use zk_wire::wording::is_refusal;

use crate::base::failure::{CommandFailure, Result, exit, fail, fail_with};
use crate::base::quoting::sh_quoted;
use crate::commands::ephemerals::parse_session_id;
use crate::ensemble::admin::AdminClient;
use crate::ensemble::admin::client::escape_strings;
use crate::ensemble::connections::{FIELDS, from_admin_port, from_client_port};
use crate::ensemble::diagnostics;
use crate::ensemble::remote::SshArgs;
use crate::ensemble::servers::servers;
use crate::output::printer::{OutputFormat, cell, date, hex, print_error, print_notice};
use crate::session::context::CommandContext;
use crate::session::four_letter::{FourLetterResponse, ask, ephemerals, forbidden_message, host};

/// The default timeout for `--end`. The server may take up to 20 seconds to respond.
const END_TIMEOUT: Duration = Duration::from_secs(25);

/// The columns that only an administrator can see. They match the fields of [`DETAILS_PATH`].
///
/// The `server` column is the address at which zkctl has asked, so it may have another port than
/// `server_port`.
const DETAILS: [&str; 7] =
    ["watches", "server_port", "tls", "bytes_in", "bytes_out", "login", "certificate"];
/// The index of the column `ephemerals`, which is null unless `dump` or the details provide it.
const EPHEMERALS: usize = 4;
const DETAILS_PATH: &str = "/api/clients";
/// How long to wait for the details if the sessions are already known.
const DETAILS_TIMEOUT: Duration = Duration::from_secs(3);

const NEEDS_ADMIN_PORT: &str = "run this as root on the server's host, add --ssh ssh to reach that host, \
    or connect with TLS to a zk-agent that has an HTTPS admin port (see \
    docs/guides/set-up-monitoring.md)";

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
            if let Some(client) = client.filter(|client| client["ephemerals"].is_u64()) {
                row[EPHEMERALS] = client["ephemerals"].clone();
            }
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
    #[command(flatten)]
    pub remote: SshArgs,
    /// Whether the context has options for the `ensemble` jobs, which need SSH access.
    #[arg(skip)]
    pub has_job_context: bool,
}

impl SessionsArgs {
    fn may_use_ssh(&self) -> bool {
        self.has_job_context || self.remote.ssh.is_some() || self.remote.sudo
    }
}

/// Returns the names of all columns.
fn columns() -> Vec<&'static str> {
    let first = row(["session", "client", "server"], "ephemerals", FIELDS.map(|(name, ..)| name));
    [&first[..], &DETAILS].concat()
}

/// Arranges a row's cells, or the column names, in display order.
fn row<T>(first: [T; 3], ephemerals: T, fields: [T; 6]) -> Vec<T> {
    let [timeout, rest @ ..] = fields;
    first.into_iter().chain([timeout, ephemerals]).chain(rest).collect()
}

/// Lists the sessions with four-letter words. Returns `None` if `cons` is forbidden.
fn query_client_port(ctx: &CommandContext, server: &str) -> Result<Option<Vec<Vec<Value>>>> {
    let Some(connections) = from_client_port(&ctx.target, server)? else { return Ok(None) };
    let owned = match ask(&ctx.target.endpoint(server), "dump") {
        FourLetterResponse::Text(text) if !is_refusal(&text) => Some(ephemerals(&text)),
        _ => None,
    };

    let rows = connections.into_iter().map(|connection| {
        let id = hex(connection.session_id);
        let count = owned.as_ref().map(|owned| *owned.get(&id).unwrap_or(&0));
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
        401 | 403 => fail_with(exit::NO_AUTH, "log in as an administrator"),
        404 => fail(diagnostics::UNSUPPORTED),
        _ => Err(client.status_failure(DETAILS_PATH, &response)),
    }
}

fn query_with_details(client: &AdminClient, server: &str) -> Result<SessionList> {
    let mut rows = query_admin_port(client, server)?;
    let details = query_details(client);
    // Only an administrator sees all ephemeral znodes, so any other caller's count may be too low.
    if details.as_ref().is_err_and(|failure| failure.exit_code == exit::NO_AUTH) {
        for row in &mut rows {
            row[EPHEMERALS] = Value::Null;
        }
    }
    Ok(SessionList::new(rows, details))
}

fn query_server(ctx: &CommandContext, server: &str, shows_details: bool) -> Result<SessionList> {
    if let Some(client) = AdminClient::local_at(ctx, server) {
        return query_with_details(&client, server);
    }

    let discover = || {
        AdminClient::discover(&ctx.target, server)
            .ok_or_else(|| CommandFailure::failed(NEEDS_ADMIN_PORT))
    };
    if let Some(rows) = query_client_port(ctx, server)? {
        let details = if shows_details || rows.iter().any(|row| row[EPHEMERALS].is_null()) {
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
        CommandFailure::failed(message)
    })
}

/// Runs this command on the server's host, where it can use the admin socket.
fn query_through_ssh(ssh: &SshArgs, server: &str) -> Result<SessionList> {
    let script = format!("zkctl -s {} -o json sessions", sh_quoted(server));
    let output = ssh.host(host(server))?.run(&script, b"")?;
    let sessions: Vec<Value> = serde_json::from_slice(&output).map_err(|error| {
        CommandFailure::failed(format!("unexpected output from {script}: {error}"))
    })?;
    let columns = columns();
    let cells = |session: &Value| {
        Vec::from_iter(columns.iter().map(|name| escape_strings(session[name].clone())))
    };
    Ok(SessionList { rows: sessions.iter().map(cells).collect(), missing_details: None })
}

/// Lists a server's sessions, and falls back on SSH if the list or its details are not available.
fn query_with_fallback(
    ctx: &CommandContext,
    args: &SessionsArgs,
    server: &str,
) -> Result<SessionList> {
    let shows_details = ctx.printer.output != OutputFormat::Plain;
    let direct = query_server(ctx, server, shows_details);
    let is_incomplete = match &direct {
        Ok(list) => shows_details && list.missing_details.is_some(),
        Err(failure) => failure.exit_code == exit::FAILED,
    };
    if !is_incomplete || !args.may_use_ssh() {
        return direct;
    }
    query_through_ssh(&args.remote, server).or_else(|failure| {
        print_notice(&format!("cannot list the sessions through SSH: {failure}"));
        direct
    })
}

/// Returns a map from session ID to client address. It covers only the sessions that the local
/// admin socket or a reachable member reports.
pub fn addresses_by_session(ctx: &mut CommandContext) -> BTreeMap<String, Value> {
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

fn end_session(ctx: &mut CommandContext, id: i64) -> Result<()> {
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

fn list_plaintext_use(ctx: &mut CommandContext) -> Result<()> {
    let client = match AdminClient::local(ctx)? {
        Some(client) => client,
        None => AdminClient::for_command(ctx, false)?.swap_remove(0),
    };
    let details = query_details(&client)?;
    let Some(addresses) = details["plaintext"].as_array() else {
        return fail(diagnostics::UNSUPPORTED);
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

pub fn sessions(ctx: &mut CommandContext, args: &SessionsArgs) -> Result<()> {
    if args.plaintext {
        return list_plaintext_use(ctx);
    }
    if let Some(id) = &args.end {
        return end_session(ctx, parse_session_id(id)?);
    }

    let servers = servers(ctx, args.all)?;
    let local = if servers.len() == 1 { AdminClient::local(ctx)? } else { None };
    let answers = match local {
        Some(client) => vec![query_with_details(&client, &servers[0])],
        None => servers.iter().map(|server| query_with_fallback(ctx, args, server)).collect(),
    };
    if ctx.printer.output == OutputFormat::Table {
        if servers.len() == 1 && !args.all {
            print_notice("showing only one server's clients; add --all for the whole ensemble");
        }
        for (server, answer) in servers.iter().zip(&answers) {
            if let Ok(SessionList { missing_details: Some(reason), .. }) = answer {
                print_notice(&format!(
                    "{server}: watches, ports, logins and bytes are not shown: {reason}"
                ));
            }
        }
    }

    let mut failures: Vec<CommandFailure> =
        answers.iter().filter_map(|answer| answer.as_ref().err()).cloned().collect();
    let has_answer = failures.len() < answers.len();
    if has_answer {
        let mut columns = columns();
        match ctx.printer.output {
            // Scripts depend on the number of fields in plain output.
            OutputFormat::Plain => columns.retain(|name| !DETAILS.contains(name)),
            // The certificate is an object, which does not fit in a table.
            OutputFormat::Table => columns.retain(|name| *name != "certificate"),
            OutputFormat::Json => {}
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
