//! The API endpoints that list sessions and report the caller's own identities.

use std::net::SocketAddr;

use zk_core::replica::SessionStatus;
use zk_core::session::auth::user_name;
use zk_core::tree::watch_table::mark;
use zk_status::markers::NO_SESSION;

use super::access::AdminCaller;
use super::clients::ConnectedClient;
use super::lists::{self, ITEMS_PER_BATCH};
use super::login::admits_sasl_user;
use super::shared::{AdminState, HandlerResult};
use super::text_filter::TextFilter;
use super::tree::{check_loaded, limit_param, loaded_tree};
use crate::admin::http::{HttpRequest, HttpResponse};
use crate::admin::queries::take_batch;
use crate::admin::view::ServerView;
use crate::json::{Json, object};

/// The maximum number of ephemeral znodes, and of watches, to list for one session.
const DETAILS_MAX: usize = 200;
const WATCH_KINDS: [(u32, &str); 4] = [
    (mark::DATA, "data"),
    (mark::CHILD, "child"),
    (mark::PERSISTENT, "persistent"),
    (mark::RECURSIVE, "recursive"),
];

struct SessionRow {
    session: SessionStatus,
    address: Option<SocketAddr>,
    client: Option<ConnectedClient>,
    ephemerals: usize,
    requests: u64,
    outstanding: u32,
    last_op: Option<&'static str>,
}

fn row(session: SessionStatus, view: &ServerView<'_>) -> SessionRow {
    let status = session.conn.and_then(|conn| view.core.conn_status(conn));
    SessionRow {
        session,
        address: session.conn.and_then(|conn| Some(view.clients.get(conn.0)?.peer)),
        client: session.conn.and_then(|conn| ConnectedClient::capture(conn.0, view)),
        ephemerals: view.core.tree().owned_by(session.id).0,
        requests: status.as_ref().map_or(0, |status| status.stats.received),
        outstanding: status.as_ref().map_or(0, |status| status.outstanding),
        last_op: status.and_then(|status| status.stats.last_op),
    }
}

pub fn sessions(
    shared: &AdminState,
    caller: &AdminCaller,
    request: &HttpRequest,
) -> HandlerResult<Json> {
    let offset: usize = request.numeric_param("offset", 0)?;
    let limit = limit_param(request)?;
    let filter = TextFilter::new(request.query_param("filter").unwrap_or(""));
    let shows_logins = caller.may_see_logins()?;

    let mut total = 0usize;
    let mut matched = 0usize;
    let mut rows = Vec::new();
    lists::for_each_session(shared, row, |row| {
        total += 1;
        let id = format!("{:#x}", row.session.id);
        let address = row.address.map(|address| address.to_string());
        let bytes = row.client.as_ref().map(|client| client.bytes);
        let watches = row.client.as_ref().map_or(0, |client| client.watches);
        let logins = if shows_logins { row.client.map(|client| client.logins) } else { None };
        let matches = |text: &String| filter.matches(text);
        if !matches(&id) && !address.iter().chain(logins.iter().flatten()).any(matches) {
            return;
        }

        matched += 1;
        if matched > offset && rows.len() < limit {
            rows.push(object! {
                "id": id,
                "timeout_ms": row.session.timeout_ms,
                "address": address,
                "ephemerals": row.ephemerals,
                "watches": watches,
                "requests": row.requests,
                "outstanding": row.outstanding,
                "last_op": row.last_op,
                "login": logins.map(Json::list),
                "bytes_in": bytes.map(|bytes| bytes.received),
                "bytes_out": bytes.map(|bytes| bytes.sent),
            });
        }
    })?;
    check_loaded(shared)?;
    Ok(object! { "total": total, "matched": matched, "sessions": Json::List(rows) })
}

/// Parses the session ID in the `id` query parameter.
pub fn session_id_param(request: &HttpRequest) -> HandlerResult<i64> {
    let argument = request.query_param("id").unwrap_or("");
    let id = argument.strip_prefix("0x").and_then(|digits| u64::from_str_radix(digits, 16).ok());
    let id = id.filter(|id| *id != 0).map(|id| id as i64);
    id.ok_or_else(|| {
        HttpResponse::error(
            400,
            format!("id={argument}: expected a hex session ID starting with 0x"),
        )
    })
}

pub fn session(
    shared: &AdminState,
    caller: &AdminCaller,
    request: &HttpRequest,
) -> HandlerResult<Json> {
    let id = session_id_param(request)?;
    let rights = caller.rights.clone();
    let details = shared.queries.ask(move |view| {
        let find = |is_local| {
            view.core.sessions_from(is_local, id).next().filter(|session| session.id == id)
        };
        let session = find(false).or_else(|| find(true))?;
        let tree = view.core.tree();
        let (ephemeral_count, numbers) = tree.owned_by(id);
        let visible =
            numbers.take(DETAILS_MAX).filter_map(|number| rights.visible_znode_path(tree, number));
        let ephemerals = take_batch(visible, DETAILS_MAX, String::len);
        let (watch_count, watches) = match session.conn {
            Some(conn) => {
                let (count, watches) = view.core.watches().of_conn(conn);
                let show = |(path, marks)| Some((rights.visible_path(tree, path)?, marks));
                let visible = watches.take(DETAILS_MAX).filter_map(show);
                (count, take_batch(visible, DETAILS_MAX, |(path, _)| path.len()))
            }
            None => (0, Vec::new()),
        };
        Some((ephemeral_count, ephemerals, watch_count, watches))
    })?;
    check_loaded(shared)?;
    let (ephemeral_count, mut ephemerals, watch_count, mut watches) = details.ok_or_else(|| {
        HttpResponse::error(404, format!("{NO_SESSION} {id:#x}; it may have ended"))
    })?;

    ephemerals.sort();
    watches.sort();
    let watches = watches.into_iter().map(|(path, marks)| {
        let kinds = WATCH_KINDS.iter().filter(|(mark, _)| marks & mark != 0).map(|(_, kind)| *kind);
        object! { "path": path, "kinds": Json::list(kinds) }
    });
    Ok(object! {
        "id": Json::hex(id),
        "ephemerals": Json::list(ephemerals),
        "ephemerals_total": ephemeral_count,
        "watches": Json::list(watches),
        "watches_total": watch_count,
    })
}

/// Returns the caller's identities, and whether its login is known to the server.
///
/// Every password yields a digest identity, so the only sign of a wrong password is that no ACL
/// mentions the identity. That cannot be checked while the server has no tree.
pub fn whoami(shared: &AdminState, caller: &AdminCaller) -> HandlerResult<Json> {
    let ids = caller.rights.ids();
    let login = ids.iter().find(|id| id.scheme() == "digest").cloned();
    let is_verified = caller.rights.is_super() || caller.sasl_user().is_some();
    let mut is_known = caller.login.as_ref().map(|_| is_verified);
    if let (Some(login), Some(false)) = (login, is_known) {
        let next_batch = move |first: usize, view: &mut ServerView<'_>| {
            let Ok(tree) = loaded_tree(view) else { return (None, None) };
            let acls = &tree.acls;
            let next = first + ITEMS_PER_BATCH;
            let is_named = (first..next)
                .map_while(|number| acls.in_use(number))
                .flatten()
                .any(|acl| acl.id == login);
            let has_more = !is_named && acls.in_use(next).is_some();
            (Some(is_named), has_more.then_some(next))
        };
        shared.queries.ask_in_batches(0, next_batch, |is_named| is_known = is_named)?;
    }

    let is_restricted = shared.config.sasl.is_some() && !admits_sasl_user(shared, ids);
    let hint = (is_restricted && is_known == Some(false)).then_some(
        "The password is wrong, or a password alone is not sufficient. On this server, a SASL \
         user must also present a client certificate or connect as a trusted local user, such as \
         root.",
    );

    let ids = ids.iter().filter(|id| id.scheme() != "super");
    let ids = ids.map(|id| object! { "scheme": id.scheme(), "name": user_name(id) });
    let is_super = caller.rights.is_super();
    Ok(object! { "ids": Json::list(ids), "super": is_super, "known": is_known, "hint": hint })
}
