//! The sessions page and the ensemble page. Both use four-letter words, so they need neither a
//! session nor a quorum. If `cons` is forbidden, the sessions page uses the admin port.

use std::time::Duration;

use serde_json::{Value, json};
use zk_wire::wording::{is_refusal, printable};

use crate::base::failure::Result;
use crate::commands::health::short_version;
use crate::commands::sessions::{SessionConnection, query_connections};
use crate::commands::top::{self, ServerSample};
use crate::ensemble::admin::AdminClient;
use crate::ensemble::admin::client::escape_strings;
use crate::ensemble::member_probe::MemberProber;
use crate::ensemble::servers::parse_config;
use crate::output::printer::{cell, hex};
use crate::output::screen::{ColumnSpec, PollResult, ServerTable, SortableTable};
use crate::output::table_labels::operation_name;
use crate::session::client_session::{ClientSession, ConnectOptions};
use crate::session::four_letter::{
    FourLetterResponse, ListedConnection, ask, connections, forbidden_message,
};

/// The sessions page refreshes less often, because the output of `cons` is large on a busy server.
const ENSEMBLE_REFRESH_INTERVAL: Duration = Duration::from_secs(1);
const SESSIONS_REFRESH_INTERVAL: Duration = Duration::from_secs(2);

/// The statistics columns of the sessions page, each with its field name in `cons`.
const FIELDS: [(ColumnSpec, &str); 6] = [
    (("timeout_ms", 5), "to"),
    (("queued", 4), "queued"),
    (("received", 2), "recved"),
    (("sent", 8), "sent"),
    (("last_op", 6), "lop"),
    (("max_ms", 7), "maxlat"),
];

/// The columns that the ensemble page shows in addition to `top`'s columns.
const MEMBER_COLUMNS: [ColumnSpec; 4] = [("id", 1), ("voter", 9), ("zxid", 2), ("version", 5)];

/// A server that the pages poll.
pub struct MonitoredMember {
    address: String,
    /// The server's ID and whether it votes, or `None` if the membership is unknown.
    id_and_voter: Option<(i64, &'static str)>,
}

/// Returns the ensemble's members, or the `named` servers from `-s` if the membership is unknown.
pub fn members(
    conn: Option<&ClientSession>,
    prober: &MemberProber,
    named: &[String],
) -> Vec<MonitoredMember> {
    // Ignore errors, because the pages are useful even without the membership.
    let client = conn.map(|conn| conn.client().clone());
    let data =
        crate::base::interrupt::run_blocking(|| client?.get_config(false).ok()?.0).ok().flatten();
    let config = data.and_then(|data| parse_config(&data).ok().flatten()).unwrap_or_default();
    let known = prober.members(&config).into_iter().filter_map(|member| {
        let voter = if config.servers[&member.id].observer { "no" } else { "yes" };
        Some(MonitoredMember { address: member.address?, id_and_voter: Some((member.id, voter)) })
    });
    let known: Vec<MonitoredMember> = known.collect();
    if !known.is_empty() {
        return known;
    }
    named
        .iter()
        .map(|address| MonitoredMember { address: address.clone(), id_and_voter: None })
        .collect()
}

/// Builds the ensemble page.
pub fn ensemble(members: &[MonitoredMember], target: &ConnectOptions) -> Result<ServerTable> {
    let columns = [&top::SCREEN_COLUMNS[..], &MEMBER_COLUMNS].concat();
    let mut server_table =
        ServerTable::new(SortableTable::new(&columns, 0), ENSEMBLE_REFRESH_INTERVAL);
    for member in members {
        let (id, voter) = member.id_and_voter.unzip();
        let extra_cells = move |sample: Option<&ServerSample>| {
            let zxid = sample.and_then(|sample| sample.status.zxid).map(|zxid| zxid.to_string());
            let version =
                sample.and_then(|sample| sample.status.version.as_deref()).map(short_version);
            vec![json!(id), json!(voter), json!(zxid), json!(version)]
        };
        top::add_server_row(&mut server_table, target.endpoint(&member.address), extra_cells)?;
    }
    Ok(server_table)
}

/// Builds the sessions page.
pub fn sessions(
    members: &[MonitoredMember],
    target: &ConnectOptions,
    local_socket: Option<&AdminClient>,
) -> Result<ServerTable> {
    let first: [ColumnSpec; 3] = [("session", 0), ("client", 1), ("server", 3)];
    let columns = [&first[..], &FIELDS.map(|(column, _)| column)].concat();
    let mut server_table =
        ServerTable::new(SortableTable::new(&columns, 0), SESSIONS_REFRESH_INTERVAL);
    for member in members {
        let mut source = SessionSource {
            server: member.address.clone(),
            target: target.clone(),
            local_socket: local_socket.cloned(),
            admin: None,
        };
        server_table.add(&member.address, Vec::new(), move || source.poll())?;
    }
    Ok(server_table)
}

/// Polls one server for the sessions page.
struct SessionSource {
    server: String,
    target: ConnectOptions,
    /// The admin socket on this host, which may belong to another server.
    local_socket: Option<AdminClient>,
    /// The admin port that answered the previous poll, if `cons` is forbidden.
    admin: Option<AdminClient>,
}

impl SessionSource {
    fn poll(&mut self) -> PollResult {
        if let Some(admin) = self.admin.take()
            && let Ok(result) = self.poll_admin_port(admin)
        {
            return result;
        }
        let response = ask(&self.target.endpoint(&self.server), "cons");
        if matches!(response, FourLetterResponse::Forbidden)
            && let Some(admin) = self.find_admin_port()
        {
            return self.poll_admin_port(admin).unwrap_or_else(|failure| PollResult {
                remark: Some(failure.message),
                ..PollResult::default()
            });
        }
        sessions_from_cons(&self.server, response)
    }

    fn find_admin_port(&self) -> Option<AdminClient> {
        match &self.local_socket {
            Some(socket) if socket.belongs_to(&self.server) => Some(socket.clone()),
            _ => AdminClient::discover(&self.target, &self.server),
        }
    }

    fn poll_admin_port(&mut self, admin: AdminClient) -> Result<PollResult> {
        let connections = query_connections(&admin, &self.server)?;
        self.admin = Some(admin);
        let rows = connections.into_iter().map(|connection| admin_row(&self.server, connection));
        Ok(PollResult { rows: rows.collect(), ..PollResult::default() })
    }
}

fn admin_row(server: &str, connection: SessionConnection) -> Vec<Value> {
    let SessionConnection { session_id, client, mut statistics } = connection;
    let [.., last_operation, _] = &mut statistics;
    *last_operation = json!(operation_name(&cell(last_operation)));
    let first = [json!(hex(session_id)), client, json!(server)];
    first.into_iter().chain(statistics).map(escape_strings).collect()
}

fn sessions_from_cons(server: &str, response: FourLetterResponse) -> PollResult {
    let (reason, is_unreachable) = match response {
        FourLetterResponse::Text(text) if is_refusal(&text) => (printable(text.trim_end()), false),
        FourLetterResponse::Text(text) => {
            let rows = connections(&text)
                .iter()
                .filter_map(|connection| row(server, connection))
                .collect();
            return PollResult { rows, ..PollResult::default() };
        }
        FourLetterResponse::Forbidden => (forbidden_message("cons"), false),
        FourLetterResponse::NotServing => ("running, but has no quorum".to_owned(), false),
        FourLetterResponse::Unreachable(reason) => (format!("unreachable: {reason}"), true),
    };
    PollResult { rows: Vec::new(), remark: Some(format!("{server}: {reason}")), is_unreachable }
}

/// Returns the row for a connection, or `None` if the connection has no session.
fn row(server: &str, connection: &ListedConnection) -> Option<Vec<Value>> {
    let field = |name: &str| match connection.fields.get(name) {
        Some(text) if name == "lop" => json!(operation_name(text)),
        Some(text) => text.parse::<i64>().map_or_else(|_| json!(text), |number| json!(number)),
        None => Value::Null,
    };
    let first = [json!(connection.fields.get("sid")?), json!(connection.client), json!(server)];
    Some(first.into_iter().chain(FIELDS.map(|(_, name)| field(name))).collect())
}
