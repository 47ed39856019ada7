//! The sessions page and the ensemble page. Both use four-letter words, so they need neither a
//! session nor a quorum. If `cons` is forbidden, the sessions page uses the admin port.

use std::time::Duration;

use serde_json::json;

use crate::base::failure::{CommandFailure, Result, exit};
use crate::commands::health::short_version;
use crate::commands::top::{self, ServerSample};
use crate::ensemble::admin::AdminClient;
use crate::ensemble::admin::client::escape_strings;
use crate::ensemble::connections::{SessionConnection, from_admin_port, from_client_port};
use crate::ensemble::member_probe::MemberProber;
use crate::ensemble::servers::parse_config;
use crate::output::screen::{ColumnSpec, PollResult, ServerTable, SortableTable};
use crate::session::client_session::{ClientSession, ConnectOptions};
use crate::session::four_letter::forbidden_message;

/// The sessions page refreshes less often, because the output of `cons` is large on a busy server.
const ENSEMBLE_REFRESH_INTERVAL: Duration = Duration::from_secs(1);
const SESSIONS_REFRESH_INTERVAL: Duration = Duration::from_secs(2);

/// The columns of the sessions page.
const SESSION_COLUMNS: [ColumnSpec; 9] = [
    ("session", 0),
    ("client", 1),
    ("server", 3),
    ("timeout_ms", 5),
    ("queued", 4),
    ("received", 2),
    ("sent", 8),
    ("last_op", 6),
    ("max_ms", 7),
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
    let mut server_table =
        ServerTable::new(SortableTable::new(&SESSION_COLUMNS, 0), SESSIONS_REFRESH_INTERVAL);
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
        match self.list() {
            Ok(connections) => {
                let rows = connections.into_iter().map(|connection| {
                    let first = connection.first_cells(&self.server);
                    first.into_iter().chain(connection.statistics).map(escape_strings).collect()
                });
                PollResult { rows: rows.collect(), ..PollResult::default() }
            }
            Err(failure) => PollResult {
                rows: Vec::new(),
                is_unreachable: failure.exit_code == exit::UNREACHABLE,
                remark: Some(failure.message),
            },
        }
    }

    fn list(&mut self) -> Result<Vec<SessionConnection>> {
        if let Some(admin) = self.admin.take()
            && let Ok(connections) = self.list_through(admin)
        {
            return Ok(connections);
        }
        if let Some(connections) = from_client_port(&self.target, &self.server)? {
            return Ok(connections);
        }
        let admin = self.find_admin_port().ok_or_else(|| {
            CommandFailure::failed(format!("{}: {}", self.server, forbidden_message("cons")))
        })?;
        self.list_through(admin)
    }

    fn find_admin_port(&self) -> Option<AdminClient> {
        match &self.local_socket {
            Some(socket) if socket.belongs_to(&self.server) => Some(socket.clone()),
            _ => AdminClient::discover(&self.target, &self.server),
        }
    }

    fn list_through(&mut self, admin: AdminClient) -> Result<Vec<SessionConnection>> {
        let connections = from_admin_port(&admin, &self.server)?;
        self.admin = Some(admin);
        Ok(connections)
    }
}
