//! Copies lists of any length from the loop in pieces: connections, sessions, watches and ephemerals.
//!
//! The server goes on between two pieces, so a list is not of one instant.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use zk_core::ConnId;
use zk_core::conn::ConnStats;
use zk_core::replica::{ServerRole, SessionStatus};
use zk_core::tree::watch_table::mark;
use zk_core::tree::{DataTree, Kind};

use super::rights::Rights;
use super::shared::Shared;
use crate::admin::format::{interest, minimum};
use crate::admin::queries::Unanswered;
use crate::admin::view::View;
use crate::json::{Json, object};

/// Entries that one piece copies.
pub const ITEMS_PER_PIECE: usize = 256;
/// Slots of the tree that one piece looks at.
pub const SLOTS_PER_PIECE: u32 = 2048;
/// The fields of a connection, and about the bytes of their text.
const CONNECTION_SIZE: (usize, usize) = (16, 512);
/// About the text of a session's id in a list.
const ID_BYTES: usize = 21;

struct Connection {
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

impl Connection {
    fn of(slot: u32, view: &View<'_>) -> Option<Connection> {
        let (conn, status) = (view.clients.get(slot)?, view.core.conn_status(ConnId(slot)));
        let status = status.as_ref();
        Some(Connection {
            peer: conn.peer,
            is_secure: conn.place.tls().is_some(),
            interest: interest(conn),
            received: conn.received,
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

/// The slots of one piece, and the first one of the next.
fn slots(first: u32, view: &View<'_>) -> (std::ops::Range<u32>, Option<u32>) {
    let end = first + ITEMS_PER_PIECE as u32;
    (first..end, Some(end).filter(|end| *end < view.clients.slots()))
}

/// The fields `connections` and `secure_connections`.
pub fn connections(rights: &Rights, is_full: bool) -> Result<Json, Unanswered> {
    let (mut plain, mut secure) = (Vec::new(), Vec::new());
    let piece = |first, view: &mut View<'_>| {
        let (slots, next) = slots(first, view);
        (slots.filter_map(|slot| Connection::of(slot, view)).collect::<Vec<_>>(), next)
    };
    rights.shared().queries.in_pieces(0, piece, |found| {
        for conn in found.iter().filter(|_| rights.book(CONNECTION_SIZE.0, CONNECTION_SIZE.1)) {
            (if conn.is_secure { &mut secure } else { &mut plain }).push(conn.json(is_full));
        }
    })?;
    Ok(object! { "connections": Json::List(plain), "secure_connections": Json::List(secure) })
}

/// Closes about `percent` of the connections, and returns their number.
pub fn shed(shared: &Shared, percent: u64) -> Result<usize, Unanswered> {
    let mut closed = 0;
    let piece = move |slot: u32, view: &mut View<'_>| {
        let mut rng = zk_core::hash::Rng::new(view.meters.began_us as u64 ^ u64::from(slot) << 40);
        // Closing costs a system call each.
        let slots = (slot..slot + 16).filter(|slot| view.clients.get(*slot).is_some());
        let chosen: Vec<u32> = slots.filter(|_| rng.below(100) < percent).collect();
        chosen.iter().for_each(|slot| view.clients.drop_now(*slot));
        (chosen.len(), Some(slot + 16).filter(|next| *next < view.clients.slots()))
    };
    shared.queries.in_pieces(0, piece, |count| closed += count)?;
    Ok(closed)
}

/// Gives each session, as `row` copies it, to `take`: first the global ones, then the local ones.
pub fn sessions<T: Send + 'static>(
    shared: &Shared,
    row: fn(SessionStatus, &View<'_>) -> T,
    mut take: impl FnMut(T),
) -> Result<(), Unanswered> {
    for is_local in [false, true] {
        let piece = move |first, view: &mut View<'_>| {
            let mut all = view.core.sessions_from(is_local, first);
            let rows = all.by_ref().take(ITEMS_PER_PIECE).map(|session| row(session, view));
            (rows.collect::<Vec<T>>(), all.next().map(|session| session.id))
        };
        shared.queries.in_pieces(i64::MIN, piece, |rows| rows.into_iter().for_each(&mut take))?;
    }
    Ok(())
}

/// The fields of the command `dump`.
pub fn dump(rights: &Rights) -> Result<Json, Unanswered> {
    let shared = rights.shared();
    let (mut by_expiry, mut by_owner) = (BTreeMap::<i64, Vec<i64>>::new(), BTreeMap::new());
    if shared
        .queries
        .ask(|view| matches!(view.core.role(), ServerRole::Standalone | ServerRole::Leading(_)))?
    {
        let row = |session: SessionStatus, view: &View<'_>| {
            (view.stepped_ms + session.expires_in_ms, session.id)
        };
        sessions(shared, row, |(at_ms, id)| {
            by_expiry.entry(at_ms).or_default().extend(rights.book(1, ID_BYTES).then_some(id))
        })?;
    }
    let rights = rights.clone();
    let piece = move |first, view: &mut View<'_>| {
        let (tree, mut found) = (view.core.tree(), Vec::new());
        let (numbers, next) = tree.in_slots(first, SLOTS_PER_PIECE);
        for number in numbers {
            match tree.kind(number) {
                _ if found.len() == ITEMS_PER_PIECE => return (found, Some(number)),
                Kind::Ephemeral(owner) => {
                    found.extend(rights.show_znode(tree, number).map(|it| (owner, it)))
                }
                _ => {}
            }
        }
        (found, next.filter(|_| tree.ephemeral_count() > 0 && !rights.is_too_large()))
    };
    shared.queries.in_pieces(0, piece, |found| {
        for (owner, path) in found {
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

/// Gives each path with watches on its data to `take`, as `copy` has it, with the sessions that watch it.
fn watched<T: Send + 'static>(
    shared: &Shared,
    copy: impl Fn(&DataTree, &str) -> Option<T> + Clone + Send + 'static,
    mut take: impl FnMut(T, Vec<i64>),
) -> Result<(), Unanswered> {
    let piece = move |mut entry: usize, view: &mut View<'_>| {
        let (table, mut found, mut work) = (view.core.watches(), Vec::new(), 0);
        while entry < table.entries() && work < 4 * ITEMS_PER_PIECE {
            let (path, watchers) = table.entry(entry);
            let on_data = watchers.filter(|(_, marks)| marks & !mark::CHILD != 0);
            let sessions: Vec<i64> = on_data
                .filter_map(|(conn, _)| Some(view.core.conn_status(conn)?.session))
                .collect();
            (entry, work) = (entry + 1, work + 2 + sessions.len());
            if !sessions.is_empty() {
                found.extend(copy(view.core.tree(), path).map(|path| (path, sessions)));
            }
        }
        (found, Some(entry).filter(|next| *next < table.entries()))
    };
    shared
        .queries
        .in_pieces(0, piece, |found| found.into_iter().for_each(|(path, ids)| take(path, ids)))
}

/// The same for the paths that the caller may see.
fn shown(rights: &Rights, take: impl FnMut(String, Vec<i64>)) -> Result<(), Unanswered> {
    let own = rights.clone();
    watched(rights.shared(), move |tree, path| own.show(tree, path), take)
}

/// The fields of the command `watches`.
pub fn watches(rights: &Rights) -> Result<Json, Unanswered> {
    let mut paths = BTreeMap::<i64, Vec<String>>::new();
    shown(rights, |path, ids| {
        if rights.book(ids.len(), ids.len() * path.len()) {
            ids.iter().for_each(|id| paths.entry(*id).or_default().push(path.clone()));
        }
    })?;
    Ok(object! { "session_id_to_watched_paths": map_of_lists(paths) })
}

/// The fields of the command `watches_by_path`.
pub fn watches_by_path(rights: &Rights) -> Result<Json, Unanswered> {
    let mut sessions = BTreeMap::new();
    shown(rights, |path, ids| {
        if rights.book(ids.len(), ids.len() * ID_BYTES) {
            sessions.insert(path, ids);
        }
    })?;
    Ok(object! { "path_to_session_ids": map_of_lists(sessions) })
}

/// The fields of the command `watch_summary`.
pub fn watch_summary(shared: &Shared) -> Result<Json, Unanswered> {
    let (mut sessions, mut paths) = (BTreeSet::new(), 0usize);
    let count = |(), ids| {
        sessions.extend(ids);
        paths += 1;
    };
    watched(shared, |_, _| Some(()), count)?;
    let watches = shared.queries.ask(|view| view.core.watches().counts().data)?;
    Ok(
        object! { "num_connections": sessions.len(), "num_paths": paths, "num_total_watches": watches },
    )
}
