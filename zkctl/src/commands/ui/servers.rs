//! The sessions page and the ensemble page. Both use four-letter words, so they need neither a
//! session nor a quorum.

use std::time::Duration;

use serde_json::{Value, json};
use zk_wire::wording::{is_refusal, printable};

use crate::base::failure::Result;
use crate::commands::health::short_version;
use crate::commands::top::{self, Sample};
use crate::ensemble::member_probe::Survey;
use crate::ensemble::servers::parse_config;
use crate::output::screen::{Board, Column, Found, Grid};
use crate::output::table_labels::operation;
use crate::session::client_session::Conn;
use crate::session::four_letter::{Answer, Connection, ask, connections, remedy};

/// The sessions page refreshes less often, because the output of `cons` is large on a busy server.
const ENSEMBLE_REFRESH_INTERVAL: Duration = Duration::from_secs(1);
const SESSIONS_REFRESH_INTERVAL: Duration = Duration::from_secs(2);

/// The statistics columns of the sessions page, each with its field name in `cons`.
const FIELDS: [(Column, &str); 6] = [
    (("timeout_ms", 5), "to"),
    (("queued", 4), "queued"),
    (("received", 2), "recved"),
    (("sent", 8), "sent"),
    (("last_op", 6), "lop"),
    (("max_ms", 7), "maxlat"),
];

/// The columns that the ensemble page shows in addition to `top`'s columns.
const MEMBER_COLUMNS: [Column; 4] = [("id", 1), ("voter", 9), ("zxid", 2), ("version", 5)];

/// A server that the pages poll.
pub struct Member {
    address: String,
    /// The server's ID and whether it votes, or `None` if the membership is unknown.
    id_and_voter: Option<(i64, &'static str)>,
}

/// Returns the ensemble's members, or the `named` servers from `-s` if the membership is unknown.
pub fn members(conn: Option<&Conn>, survey: &Survey, named: &[String]) -> Vec<Member> {
    // Ignore errors, because the pages are useful even without the membership.
    let client = conn.map(|conn| conn.client().clone());
    let data = crate::base::interrupt::aside(|| client?.get_config(false).ok()?.0).ok().flatten();
    let config = data.and_then(|data| parse_config(&data).ok().flatten()).unwrap_or_default();
    let known = survey.members(&config).into_iter().filter_map(|member| {
        let voter = if config.servers[&member.id].observer { "no" } else { "yes" };
        Some(Member { address: member.address?, id_and_voter: Some((member.id, voter)) })
    });
    let known: Vec<Member> = known.collect();
    if !known.is_empty() {
        return known;
    }
    named.iter().map(|address| Member { address: address.clone(), id_and_voter: None }).collect()
}

/// Builds the ensemble page. `timeout` applies to each request.
pub fn ensemble(members: &[Member], timeout: Duration) -> Result<Board> {
    let columns = [&top::ON_SCREEN[..], &MEMBER_COLUMNS].concat();
    let mut board = Board::new(Grid::new(&columns, 0), ENSEMBLE_REFRESH_INTERVAL);
    for member in members {
        let (id, voter) = member.id_and_voter.unzip();
        let extra_cells = move |sample: Option<&Sample>| {
            let zxid = sample.and_then(|sample| sample.status.zxid).map(|zxid| zxid.to_string());
            let version =
                sample.and_then(|sample| sample.status.version.as_deref()).map(short_version);
            vec![json!(id), json!(voter), json!(zxid), json!(version)]
        };
        top::follow(&mut board, &member.address, timeout, extra_cells)?;
    }
    Ok(board)
}

/// Builds the sessions page. `timeout` applies to each request.
pub fn sessions(members: &[Member], timeout: Duration) -> Result<Board> {
    let first: [Column; 3] = [("session", 0), ("client", 1), ("server", 3)];
    let columns = [&first[..], &FIELDS.map(|(column, _)| column)].concat();
    let mut board = Board::new(Grid::new(&columns, 0), SESSIONS_REFRESH_INTERVAL);
    for member in members {
        let server = member.address.clone();
        board.add(&member.address, Vec::new(), move || sessions_of(&server, timeout))?;
    }
    Ok(board)
}

fn sessions_of(server: &str, timeout: Duration) -> Found {
    let (reason, is_unreached) = match ask(server, "cons", timeout) {
        Answer::Text(text) if is_refusal(&text) => (printable(text.trim_end()), false),
        Answer::Text(text) => {
            let rows = connections(&text)
                .iter()
                .filter_map(|connection| row(server, connection))
                .collect();
            return Found { rows, ..Found::default() };
        }
        Answer::Forbidden => (remedy("cons"), false),
        Answer::NotServing => ("running, but has no quorum".to_owned(), false),
        Answer::Unreached(reason) => (format!("not reached: {reason}"), true),
    };
    Found { rows: Vec::new(), remark: Some(format!("{server}: {reason}")), is_unreached }
}

/// Returns the row for a connection, or `None` if the connection has no session.
fn row(server: &str, connection: &Connection) -> Option<Vec<Value>> {
    let field = |name: &str| match connection.fields.get(name) {
        Some(text) if name == "lop" => json!(operation(text)),
        Some(text) => text.parse::<i64>().map_or_else(|_| json!(text), |number| json!(number)),
        None => Value::Null,
    };
    let first = [json!(connection.fields.get("sid")?), json!(connection.client), json!(server)];
    Some(first.into_iter().chain(FIELDS.map(|(_, name)| field(name))).collect())
}
