//! The API endpoints that read the tree. They require the same permissions as client requests.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use zk_core::session::auth::user_name;
use zk_core::tree::znode::ROOT;
use zk_core::tree::{DataTree, ZnodeKind};
use zk_wire::{Acl, path, perms};

use super::access::AdminCaller;
use super::lists::{ITEMS_PER_BATCH, SLOTS_PER_BATCH};
use super::rights::AccessRights;
use super::shared::{AdminState, HandlerResult};
use super::status::visible_paths;
use super::text_filter::TextFilter;
use crate::admin::collect;
use crate::admin::http::{HttpRequest, HttpResponse};
use crate::admin::queries::take_batch;
use crate::admin::view::ServerView;
use crate::json::{Json, object};

/// The maximum number of entries in one response.
const LIMIT_MAX: usize = 1000;
/// The remedy for a denied operation, whether or not the caller has already logged in.
pub const OTHER_LOGIN: &str = "log in as a user who has that permission";

/// Parses and validates the `limit` query parameter.
pub fn limit_param(request: &HttpRequest) -> HandlerResult<usize> {
    match request.numeric_param("limit", 200) {
        Ok(limit @ 1..=LIMIT_MAX) => Ok(limit),
        _ => Err(HttpResponse::error(
            400,
            format!("the `limit` parameter must be a number from 1 to {LIMIT_MAX}"),
        )),
    }
}

/// Returns the validated `path` query parameter.
pub fn path_param(request: &HttpRequest) -> HandlerResult<String> {
    let argument = request.query_param("path").unwrap_or("");
    path::check(argument)
        .map_err(|error| HttpResponse::error(400, format!("path={argument:?}: {error}")))?;
    Ok(argument.to_owned())
}

/// Returns the tree, or an error while this member is replacing it.
pub fn loaded_tree<'a>(view: &'a ServerView<'_>) -> HandlerResult<&'a DataTree> {
    if !view.core.has_tree() {
        return Err(HttpResponse::error(
            503,
            "this server is catching up and has no data in memory; ask another member",
        ));
    }
    Ok(view.core.tree())
}

/// Fails if a list that was just collected may be incomplete because the tree is missing.
pub fn check_loaded(shared: &AdminState) -> HandlerResult<()> {
    shared.queries.ask(|view| loaded_tree(view).map(|_| ()))?
}

/// Looks up the znode at `path`, and checks that the caller may see and read it.
pub fn find_readable(tree: &DataTree, rights: &AccessRights, path: &str) -> HandlerResult<u32> {
    if !rights.may_see(tree, path) {
        return Err(HttpResponse::error(
            403,
            format!("no permission to list an ancestor of {path}; {OTHER_LOGIN}"),
        ));
    }
    match tree.find(path) {
        None => Err(HttpResponse::error(404, format!("there is no znode {path}"))),
        Some(number) if rights.permits(tree, number, perms::READ) => Ok(number),
        Some(_) => Err(HttpResponse::error(
            403,
            format!("the ACL of {path} does not let you read it; {OTHER_LOGIN}"),
        )),
    }
}

pub fn znode(
    shared: &AdminState,
    caller: &AdminCaller,
    request: &HttpRequest,
) -> HandlerResult<Json> {
    let path = path_param(request)?;
    let rights = caller.rights.clone();
    let (path, kind, stat, data, acl) = shared.queries.ask(move |view| {
        let tree = loaded_tree(view)?;
        let number = find_readable(tree, &rights, &path)?;
        let data = tree.data(number).map(<[u8]>::to_vec);
        let acl = tree.acls.list(tree.node(number).acl).to_vec();
        HandlerResult::Ok((path, tree.kind(number), tree.stat(number), data, acl))
    })??;

    Ok(object! {
        "path": path,
        "kind": match kind {
            ZnodeKind::Persistent => "persistent",
            ZnodeKind::Ephemeral(_) => "ephemeral",
            ZnodeKind::Container => "container",
            ZnodeKind::Ttl(_) => "ttl",
        },
        "ttl_ms": if let ZnodeKind::Ttl(ms) = kind { Some(ms) } else { None },
        "stat": object! {
            "czxid": Json::hex(stat.czxid),
            "mzxid": Json::hex(stat.mzxid),
            "pzxid": Json::hex(stat.pzxid),
            "ctime_ms": stat.ctime_ms,
            "mtime_ms": stat.mtime_ms,
            "version": stat.version,
            "cversion": stat.cversion,
            "aversion": stat.aversion,
            "ephemeral_owner": Json::hex(stat.ephemeral_owner),
            "data_bytes": stat.data_length,
            "children": stat.num_children,
        },
        "data_base64": data.map(|data| STANDARD.encode(data)),
        "acl": Json::list(acl.iter().map(acl_entry)),
    })
}

/// Converts an ACL entry to JSON, with any password hash masked.
fn acl_entry(acl: &Acl) -> Json {
    let id = if acl.id.scheme() == "digest" {
        format!("{}:x", user_name(&acl.id))
    } else {
        acl.id.id().to_owned()
    };
    object! { "scheme": acl.id.scheme(), "id": id, "perms": perms::letters(acl.perms) }
}

pub fn search(
    shared: &AdminState,
    caller: &AdminCaller,
    request: &HttpRequest,
) -> HandlerResult<Json> {
    let text = request.query_param("text").unwrap_or("");
    let limit = limit_param(request)?;
    if text.is_empty() {
        return Err(HttpResponse::error(
            400,
            "the `text` parameter is missing; specify part of a znode name",
        ));
    }

    let filter = Arc::new(TextFilter::new(text));
    let rights = caller.rights.clone();
    let next_batch = move |(first, wanted): (u32, usize), view: &mut ServerView<'_>| {
        let tree = view.core.tree();
        let (numbers, next) = tree.in_slots(first, SLOTS_PER_BATCH);
        let mut numbers =
            numbers.filter(|number| *number != ROOT && filter.matches(tree.name(*number)));
        let shown = numbers.by_ref().filter_map(|number| rights.visible_znode_path(tree, number));
        let batch = take_batch(shown, wanted.min(ITEMS_PER_BATCH), String::len);
        let remaining = wanted - batch.len();
        if remaining == 0 {
            return (batch, None);
        }
        (batch, numbers.next().or(next).map(|next| (next, remaining)))
    };

    let mut paths = Vec::new();
    shared.queries.ask_in_batches((0, limit + 1), next_batch, |batch| paths.extend(batch))?;
    check_loaded(shared)?;
    let complete = paths.len() <= limit;
    paths.truncate(limit);
    paths.sort();
    Ok(object! { "paths": Json::list(paths), "complete": complete })
}

pub fn quotas(shared: &AdminState, caller: &AdminCaller) -> HandlerResult<Json> {
    let quotas = collect::quotas(&shared.queries)?;
    check_loaded(shared)?;
    let paths = quotas.iter().map(|quota| quota.0.clone()).collect();
    let paths = visible_paths(shared, &caller.rights, paths, true)?;
    let rows = quotas.iter().zip(paths).filter_map(|((_, limits, usage), path)| {
        let limit = |key: &str| Some(limits.get(key)).filter(|limit| *limit >= 0);
        Some(object! {
            "path": path?,
            "count": usage.get("count"),
            "bytes": usage.get("bytes"),
            "count_limit": limit("count"),
            "bytes_limit": limit("bytes"),
            "count_hard_limit": limit("countHardLimit"),
            "bytes_hard_limit": limit("byteHardLimit"),
        })
    });
    Ok(object! { "quotas": Json::list(rows) })
}
