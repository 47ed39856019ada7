//! Lists the connections of a server that have a session, for `sessions` and `ui`.

use serde_json::{Value, json};
use zk_wire::wording::{NEEDS_SUPERUSER, is_refusal, printable};

use super::admin::AdminClient;
use crate::base::failure::{CommandFailure, Result, exit};
use crate::output::printer::hex;
use crate::session::client_session::ConnectOptions;
use crate::session::four_letter::{FourLetterResponse, ask, connections};

/// The columns that describe a connection, with their field names in `cons` and in the admin API.
pub const FIELDS: [(&str, &str, &str); 6] = [
    ("timeout_ms", "to", "session_timeout"),
    ("queued", "queued", "outstanding_requests"),
    ("received", "recved", "packets_received"),
    ("sent", "sent", "packets_sent"),
    ("last_op", "lop", "last_operation"),
    ("latency_max_ms", "maxlat", "max_latency"),
];

/// The abbreviations that `cons` uses for operations, with their full names.
const OPERATIONS: &[(&str, &str)] = &[
    ("ADDW", "addWatch"),
    ("CHEC", "check"),
    ("CHKW", "checkWatches"),
    ("CLOS", "closeSession"),
    ("CREA", "create"),
    ("DELE", "delete"),
    ("EXIS", "exists"),
    ("GETA", "getACL"),
    ("GETACN", "getAllChildrenNumber"),
    ("GETC", "getChildren"),
    ("GETD", "getData"),
    ("GETE", "getEphemerals"),
    ("HOMI", "whoAmI"),
    ("MLTR", "multiRead"),
    ("MULT", "multi"),
    ("PING", "ping"),
    ("RECO", "reconfig"),
    ("REMW", "removeWatches"),
    ("SESS", "createSession"),
    ("SETA", "setACL"),
    ("SETD", "setData"),
    ("SETW", "setWatches"),
    ("STW2", "setWatches2"),
    ("SYNC", "sync"),
];

/// A connection that has a session.
pub struct SessionConnection {
    pub session_id: i64,
    /// The client's address.
    client: Value,
    /// The values of [`FIELDS`].
    pub statistics: [Value; 6],
}

impl SessionConnection {
    /// Replaces the abbreviation of the last operation with its name, if it is a known one.
    fn new(session_id: i64, client: Value, mut statistics: [Value; 6]) -> SessionConnection {
        let [.., last_operation, _] = &mut statistics;
        if let Some((_, name)) = OPERATIONS.iter().find(|(known, _)| last_operation == known) {
            *last_operation = json!(name);
        }
        SessionConnection { session_id, client, statistics }
    }

    /// Returns the session, the client and the server, with which each row begins.
    pub fn first_cells(&self, server: &str) -> [Value; 3] {
        [json!(hex(self.session_id)), self.client.clone(), json!(server)]
    }
}

fn failure(server: &str, exit_code: u8, reason: &str) -> CommandFailure {
    CommandFailure::new(exit_code, format!("sessions {server}: {}", printable(reason)))
}

/// Lists the connections with the four-letter word `cons`. Returns `None` if that is forbidden.
pub fn from_client_port(
    target: &ConnectOptions,
    server: &str,
) -> Result<Option<Vec<SessionConnection>>> {
    let text = match ask(&target.endpoint(server), "cons") {
        FourLetterResponse::Text(text) if text.trim_end().ends_with(NEEDS_SUPERUSER) => {
            return Ok(None);
        }
        FourLetterResponse::Text(text) if is_refusal(&text) => {
            return Err(failure(server, exit::FAILED, text.trim_end()));
        }
        FourLetterResponse::Text(text) => text,
        FourLetterResponse::Forbidden => return Ok(None),
        FourLetterResponse::NotServing => {
            return Err(failure(server, exit::UNREACHABLE, "the server is not serving requests"));
        }
        FourLetterResponse::Unreachable(reason) => {
            let reason = format!("cannot reach the server: {reason}; choose another with -s");
            return Err(failure(server, exit::UNREACHABLE, &reason));
        }
    };
    let listed = connections(&text).into_iter().filter_map(|connection| {
        // Connections without a session, such as this one, are not listed.
        let id = u64::from_str_radix(connection.fields.get("sid")?.strip_prefix("0x")?, 16).ok()?;
        let statistics = FIELDS.map(|(_, name, _)| match connection.fields.get(name) {
            Some(text) => text.parse::<i64>().map_or_else(|_| json!(text), |number| json!(number)),
            None => Value::Null,
        });
        Some(SessionConnection::new(id as i64, json!(connection.client), statistics))
    });
    Ok(Some(listed.collect()))
}

/// Lists the connections through the server's admin port.
pub fn from_admin_port(client: &AdminClient, server: &str) -> Result<Vec<SessionConnection>> {
    let listed = client.json("GET", "/commands/connections")?;
    if let Some(reason) = listed["error"].as_str() {
        return Err(failure(server, exit::UNREACHABLE, reason));
    }

    let lists = ["connections", "secure_connections"].map(|name| listed[name].as_array());
    let connections = lists.into_iter().flatten().flatten().filter_map(|connection| {
        Some(SessionConnection::new(
            connection["session_id"].as_i64().filter(|id| *id != 0)?,
            connection["remote_socket_address"].clone(),
            FIELDS.map(|(.., name)| connection[name].clone()),
        ))
    });
    Ok(connections.collect())
}
