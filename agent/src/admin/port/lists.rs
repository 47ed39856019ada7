//! Fetches lists of connections, sessions, watches and ephemeral znodes from the event loop.
//!
//! The lists can be arbitrarily long, so they are copied in batches. The server keeps running
//! between batches, so a list is not a consistent snapshot.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use zk_core::ConnId;
use zk_core::conn::ConnStats;
use zk_core::replica::{ServerRole, SessionStatus};
use zk_core::tree::watch_table::mark;
use zk_core::tree::{DataTree, ZnodeKind};

use super::rights::AccessRights;
use super::shared::AdminState;
use crate::admin::format::{interest_ops, minimum};
use crate::admin::queries::{BATCH_TEXT_BYTES, QueryError, take_batch};
use crate::admin::view::ServerView;
use crate::json::{Json, object};

/// The maximum number of entries that one query copies.
pub const ITEMS_PER_BATCH: usize = 256;
/// The maximum number of tree slots that one query scans.
pub const SLOTS_PER_BATCH: u32 = 2048;
/// The number of connection slots that one query considers for closing. It is small because each
/// close needs a system call.
const SHED_SLOTS_PER_BATCH: u32 = 16;
/// The number of JSON fields per connection.
const CONNECTION_FIELDS: usize = 16;
/// The approximate size of a connection's JSON text.
const CONNECTION_BYTES: usize = 512;
/// The approximate length of a session ID in a JSON list.
const SESSION_ID_BYTES: usize = 21;

struct ConnectionRow {
    peer: SocketAddr,
    is_secure: bool,
    interest: u8,
    received: u64,
    established_ms: i64,
    session: i64,
    timeout_ms: i32,
    outstanding: u32,
    stats: ConnStats,
}

impl ConnectionRow {
    fn capture(slot: u32, view: &ServerView<'_>) -> Option<ConnectionRow> {
        let conn = view.clients.get(slot)?;
        let status = view.core.conn_status(ConnId(slot));
        let status = status.as_ref();
        Some(ConnectionRow {
            peer: conn.peer,
            is_secure: conn.owner.tls_version().is_some(),
            interest: interest_ops(conn),
            received: conn.frames_received,
            established_ms: conn.accepted_wall_ms,
            session: status.map_or(0, |status| status.session),
            timeout_ms: status.map_or(0, |status| status.timeout_ms),
            outstanding: status.map_or(0, |status| status.outstanding),
            stats: status.map(|status| status.stats.clone()).unwrap_or_default(),
        })
    }

    fn json(&self, is_full: bool) -> Json {
        let stats = &self.stats;
        let brief = object! {
            "remote_socket_address": self.peer.to_string(),
            "interest_ops": i32::from(self.interest),
            "outstanding_requests": self.outstanding,
            "packets_received": self.received,
            "packets_sent": stats.sent,
        };
        if !is_full {
            return brief;
        }
        brief.and(object! {
            "session_id": self.session,
            "last_operation": stats.last_op,
            "established": self.established_ms,
            "session_timeout": self.timeout_ms,
            "last_cxid": stats.last_cxid,
            "last_zxid": stats.last_zxid,
            "last_response_time": stats.last_response_ms,
            "last_latency": stats.last_latency_ms,
            "min_latency": minimum(stats.min_latency_ms, stats.count),
            "avg_latency": (stats.total_latency_ms as u64).checked_div(stats.count).unwrap_or(0),
            "max_latency": stats.max_latency_ms,
        })
    }
}

/// Returns the connection slots of the batch that starts at `first`, and the start of the next
/// batch.
pub fn slots(first: u32, view: &ServerView<'_>) -> (std::ops::Range<u32>, Option<u32>) {
    let end = first + ITEMS_PER_BATCH as u32;
    (first..end, (end < view.clients.slots()).then_some(end))
}

/// Returns the `connections` and `secure_connections` fields of a response.
pub fn connections(rights: &AccessRights, is_full: bool) -> Result<Json, QueryError> {
    let mut plain = Vec::new();
    let mut secure = Vec::new();
    let next_batch = |first, view: &mut ServerView<'_>| {
        let (slots, next) = slots(first, view);
        (slots.filter_map(|slot| ConnectionRow::capture(slot, view)).collect::<Vec<_>>(), next)
    };
    rights.shared().queries.ask_in_batches(0, next_batch, |batch| {
        for conn in batch {
            if !rights.reserve(CONNECTION_FIELDS, CONNECTION_BYTES) {
                break;
            }
            let list = if conn.is_secure { &mut secure } else { &mut plain };
            list.push(conn.json(is_full));
        }
    })?;
    Ok(object! { "connections": Json::List(plain), "secure_connections": Json::List(secure) })
}

/// Closes roughly the given percentage of client connections, and returns how many were closed.
pub fn shed(shared: &AdminState, percent: u64) -> Result<usize, QueryError> {
    let mut closed = 0;
    let next_batch = move |first: u32, view: &mut ServerView<'_>| {
        let mut rng = zk_core::hash::SeededRng::new(
            view.meters.turn_started_us as u64 ^ u64::from(first) << 40,
        );
        let end = first + SHED_SLOTS_PER_BATCH;
        let mut count = 0usize;
        for slot in first..end {
            if view.clients.get(slot).is_some() && rng.below(100) < percent {
                view.clients.drop_now(slot);
                count += 1;
            }
        }
        (count, (end < view.clients.slots()).then_some(end))
    };
    shared.queries.ask_in_batches(0, next_batch, |count| closed += count)?;
    Ok(closed)
}

/// Converts each session with `row` on the event loop, and passes the result to `visit`.
///
/// Global sessions are visited before local sessions.
pub fn for_each_session<T: Send + 'static>(
    shared: &AdminState,
    row: fn(SessionStatus, &ServerView<'_>) -> T,
    mut visit: impl FnMut(T),
) -> Result<(), QueryError> {
    for is_local in [false, true] {
        let next_batch = move |first, view: &mut ServerView<'_>| {
            let mut remaining = view.core.sessions_from(is_local, first);
            let rows = remaining.by_ref().take(ITEMS_PER_BATCH).map(|session| row(session, view));
            (rows.collect::<Vec<T>>(), remaining.next().map(|session| session.id))
        };
        shared.queries.ask_in_batches(i64::MIN, next_batch, |rows| {
            for session in rows {
                visit(session);
            }
        })?;
    }
    Ok(())
}

/// Builds the response to the `dump` command.
pub fn dump(rights: &AccessRights) -> Result<Json, QueryError> {
    let shared = rights.shared();
    let mut by_expiry = BTreeMap::<i64, Vec<i64>>::new();
    let role = shared.queries.ask(|view| view.core.role())?;
    if matches!(role, ServerRole::Standalone | ServerRole::Leading(_)) {
        let row = |session: SessionStatus, view: &ServerView<'_>| {
            (view.last_step_ms + session.expires_in_ms, session.id)
        };
        for_each_session(shared, row, |(expiry_ms, id)| {
            let ids = by_expiry.entry(expiry_ms).or_default();
            if rights.reserve(1, SESSION_ID_BYTES) {
                ids.push(id);
            }
        })?;
    }

    let rights = rights.clone();
    let next_batch = move |first, view: &mut ServerView<'_>| {
        let tree = view.core.tree();
        let (mut numbers, next) = tree.in_slots(first, SLOTS_PER_BATCH);
        let ephemerals = numbers.by_ref().filter_map(|number| {
            let ZnodeKind::Ephemeral(owner) = tree.kind(number) else { return None };
            Some((owner, rights.visible_znode_path(tree, number)?))
        });
        let batch = take_batch(ephemerals, ITEMS_PER_BATCH, |(_, path)| path.len());
        let is_done = tree.ephemeral_count() == 0 || rights.is_too_large();
        (batch, if is_done { None } else { numbers.next().or(next) })
    };
    let mut by_owner = BTreeMap::new();
    shared.queries.ask_in_batches(0, next_batch, |batch| {
        for (owner, path) in batch {
            by_owner.entry(owner).or_insert_with(Vec::new).push(path);
        }
    })?;

    Ok(object! {
        "expiry_time_to_session_ids": map_of_lists(by_expiry),
        "session_id_to_ephemeral_paths": map_of_lists(by_owner),
    })
}

fn map_of_lists<K: ToString, T: Into<Json>>(map: BTreeMap<K, Vec<T>>) -> Json {
    Json::map(map.into_iter().map(|(key, list)| (key, Json::list(list))))
}

/// Calls `visit` for each path that has data watches, with the IDs of the watching sessions.
///
/// `copy` converts the path on the event loop, and can return `None` to skip it.
fn for_each_watched_path<T: Send + 'static>(
    shared: &AdminState,
    copy: impl Fn(&DataTree, &str) -> Option<T> + Clone + Send + 'static,
    mut visit: impl FnMut(T, Vec<i64>),
) -> Result<(), QueryError> {
    let next_batch = move |mut entry: usize, view: &mut ServerView<'_>| {
        let table = view.core.watches();
        let mut batch = Vec::new();
        let mut work = 0;
        let mut text_bytes = 0;
        while entry < table.entries() && work < 4 * ITEMS_PER_BATCH && text_bytes < BATCH_TEXT_BYTES
        {
            let (path, watchers) = table.entry(entry);
            let on_data = watchers.filter(|(_, marks)| marks & !mark::CHILD != 0);
            let sessions: Vec<i64> = on_data
                .filter_map(|(conn, _)| Some(view.core.conn_status(conn)?.session))
                .collect();
            entry += 1;
            work += 2 + sessions.len();
            if !sessions.is_empty() {
                text_bytes += path.len();
                batch.extend(copy(view.core.tree(), path).map(|path| (path, sessions)));
            }
        }
        (batch, (entry < table.entries()).then_some(entry))
    };
    shared.queries.ask_in_batches(0, next_batch, |batch| {
        for (path, ids) in batch {
            visit(path, ids);
        }
    })
}

/// Calls `visit` for each path that has data watches and is visible to the caller.
fn for_each_visible_watch(
    rights: &AccessRights,
    visit: impl FnMut(String, Vec<i64>),
) -> Result<(), QueryError> {
    let query_rights = rights.clone();
    for_each_watched_path(
        rights.shared(),
        move |tree, path| query_rights.visible_path(tree, path),
        visit,
    )
}

/// Builds the response to the `watches` command.
pub fn watches(rights: &AccessRights) -> Result<Json, QueryError> {
    let mut paths = BTreeMap::<i64, Vec<String>>::new();
    for_each_visible_watch(rights, |path, ids| {
        if rights.reserve(ids.len(), ids.len() * path.len()) {
            for id in ids {
                paths.entry(id).or_default().push(path.clone());
            }
        }
    })?;
    Ok(object! { "session_id_to_watched_paths": map_of_lists(paths) })
}

/// Builds the response to the `watches_by_path` command.
pub fn watches_by_path(rights: &AccessRights) -> Result<Json, QueryError> {
    let mut sessions = BTreeMap::new();
    for_each_visible_watch(rights, |path, ids| {
        if rights.reserve(ids.len(), ids.len() * SESSION_ID_BYTES) {
            sessions.insert(path, ids);
        }
    })?;
    Ok(object! { "path_to_session_ids": map_of_lists(sessions) })
}

/// Builds the response to the `watch_summary` command.
pub fn watch_summary(shared: &AdminState) -> Result<Json, QueryError> {
    let mut sessions = BTreeSet::new();
    let mut paths = 0usize;
    let count = |(), ids| {
        sessions.extend(ids);
        paths += 1;
    };
    for_each_watched_path(shared, |_, _| Some(()), count)?;
    let watches = shared.queries.ask(|view| view.core.watches().counts().data)?;
    Ok(object! {
        "num_connections": sessions.len(),
        "num_paths": paths,
        "num_total_watches": watches,
    })
}
