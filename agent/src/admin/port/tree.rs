//! The API endpoints that read the tree. They require the same permissions as client requests.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use zk_core::session::auth::user_of;
use zk_core::tree::znode::ROOT;
use zk_core::tree::{DataTree, Kind};
use zk_wire::{Acl, path, perms};

use super::access::Caller;
use super::lists::{ITEMS_PER_PIECE, SLOTS_PER_PIECE};
use super::rights::Rights;
use super::shared::{Outcome, Shared};
use super::status::visible;
use crate::admin::collect;
use crate::admin::http::{Request, Response};
use crate::admin::view::View;
use crate::json::{Json, object};

/// The maximum number of entries in one response.
const LIMIT_MAX: usize = 1000;
/// The maximum number of children that one query copies.
///
/// Longer child lists are collected by scanning the tree's slots, whose order stays stable while
/// children are added and removed.
const CHILDREN_PER_BATCH: u32 = 512;
/// The longest child name that needs no memory reservation. A batch or page of such names is small.
const UNRESERVED_NAME_BYTES_MAX: usize = 256;

/// Parses and validates the `limit` query parameter.
pub fn limit(request: &Request) -> Outcome<usize> {
    match request.number("limit", 200) {
        Ok(limit @ 1..=LIMIT_MAX) => Ok(limit),
        _ => Err(Response::error(400, format!("limit must be a number from 1 to {LIMIT_MAX}"))),
    }
}

/// Returns the validated `path` query parameter.
pub fn path_of(request: &Request) -> Outcome<String> {
    let argument = request.argument("path").unwrap_or("");
    path::check(argument)
        .map_err(|error| Response::error(400, format!("path={argument:?}: {error}")))?;
    Ok(argument.to_owned())
}

/// Looks up the znode at `path`, and checks that the caller may see and read it.
fn find_readable(tree: &DataTree, rights: &Rights, path: &str) -> Outcome<u32> {
    if !rights.see(tree, path) {
        return Err(Response::error(
            403,
            format!("no permission to list an ancestor of {path}; log in"),
        ));
    }
    match tree.find(path) {
        None => Err(Response::error(404, format!("there is no znode {path}"))),
        Some(number) if rights.permit(tree, number, perms::READ) => Ok(number),
        Some(_) => {
            Err(Response::error(403, format!("the ACL of {path} does not let you read it; log in")))
        }
    }
}

pub fn znode(shared: &Shared, caller: &Caller, request: &Request) -> Outcome<Json> {
    let path = path_of(request)?;
    let rights = caller.rights.clone();
    let (path, kind, stat, data, acl) = shared.queries.ask(move |view| {
        let tree = view.core.tree();
        let number = find_readable(tree, &rights, &path)?;
        let data = tree.data(number).map(<[u8]>::to_vec);
        let acl = tree.acls.list(tree.node(number).acl).to_vec();
        Outcome::Ok((path, tree.kind(number), tree.stat(number), data, acl))
    })??;

    Ok(object! {
        "path": path,
        "kind": match kind {
            Kind::Persistent => "persistent",
            Kind::Ephemeral(_) => "ephemeral",
            Kind::Container => "container",
            Kind::Ttl(_) => "ttl",
        },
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
        format!("{}:x", user_of(&acl.id))
    } else {
        acl.id.id().to_owned()
    };
    object! { "scheme": acl.id.scheme(), "id": id, "perms": perms::letters(acl.perms) }
}

/// Returns whether `name` contains `text`, ignoring ASCII case.
fn contains_ignore_case(name: &str, text: &str) -> bool {
    let mut parts = name.as_bytes().windows(text.len().max(1));
    text.is_empty() || parts.any(|part| part.eq_ignore_ascii_case(text.as_bytes()))
}

/// A child's name and, if the caller may read the child, its child count, data size and ephemeral
/// flag.
type ChildEntry = (String, Option<(u32, usize, bool)>);

pub fn children(shared: &Shared, caller: &Caller, request: &Request) -> Outcome<Json> {
    let path = Arc::<str>::from(path_of(request)?);
    let rights = caller.rights.clone();
    let limit = limit(request)?;
    let next_batch = move |first: u32, view: &mut View<'_>| {
        let tree = view.core.tree();
        match find_readable(tree, &rights, &path) {
            Ok(parent) => {
                let (batch, next) = children_from(tree, &rights, parent, first);
                (Ok(batch), next)
            }
            Err(refusal) => (Err(refusal), None),
        }
    };

    let [after, filter] = ["after", "filter"].map(|name| request.argument(name).unwrap_or(""));
    let mut total = 0usize;
    let mut matched = 0usize;
    let mut page = BTreeMap::new();
    let mut refused = None;
    shared.queries.in_pieces(0, next_batch, |result| {
        let batch = match result {
            Ok(batch) => batch,
            Err(refusal) => {
                refused = Some(refusal);
                return;
            }
        };
        total += batch.len();
        for (name, info) in batch.into_iter().filter(|(name, _)| contains_ignore_case(name, filter))
        {
            matched += 1;
            if name.as_str() > after {
                page.insert(name, info);
            }
            // Keep one extra entry to detect whether another page follows.
            if page.len() > limit + 1 {
                page.pop_last();
            }
        }
    })?;
    if let Some(refusal) = refused {
        return Err(refusal);
    }

    let more = page.len() > limit;
    let rows = page.into_iter().take(limit).map(|(name, info)| {
        object! {
            "name": name,
            "children": info.map(|(children, ..)| children),
            "data_bytes": info.map(|(_, bytes, _)| bytes),
            "ephemeral": info.map(|(.., is_ephemeral)| is_ephemeral),
        }
    });
    Ok(object! { "total": total, "matched": matched, "more": more, "children": Json::list(rows) })
}

/// Returns a batch of children starting at slot `first`, and the slot at which to continue.
fn children_from(
    tree: &DataTree,
    rights: &Rights,
    parent: u32,
    first: u32,
) -> (Vec<ChildEntry>, Option<u32>) {
    let child = |number: u32| {
        let node = tree.node(number);
        let is_ephemeral = matches!(tree.kind(number), Kind::Ephemeral(_));
        let name = tree.name(number);
        let info = (node.children, node.data_bytes(), is_ephemeral);
        let fits = name.len() <= UNRESERVED_NAME_BYTES_MAX || rights.book(1, name.len());
        fits.then(|| (name.to_owned(), rights.permit(tree, number, perms::READ).then_some(info)))
    };
    if first == 0 && tree.node(parent).children <= CHILDREN_PER_BATCH {
        return (tree.children(parent).filter_map(child).collect(), None);
    }

    let (numbers, next) = tree.in_slots(first, SLOTS_PER_PIECE);
    let mut numbers =
        numbers.filter(|number| *number != ROOT && tree.node(*number).parent == parent);
    let batch = numbers.by_ref().take(CHILDREN_PER_BATCH as usize).filter_map(child).collect();
    (batch, numbers.next().or(next))
}

pub fn search(shared: &Shared, caller: &Caller, request: &Request) -> Outcome<Json> {
    let text = Arc::<str>::from(request.argument("text").unwrap_or(""));
    let limit = limit(request)?;
    if text.is_empty() {
        return Err(Response::error(
            400,
            "the text parameter is missing; specify part of a znode name",
        ));
    }

    let rights = caller.rights.clone();
    let next_batch = move |(first, wanted): (u32, usize), view: &mut View<'_>| {
        let tree = view.core.tree();
        let (numbers, next) = tree.in_slots(first, SLOTS_PER_PIECE);
        let mut numbers = numbers
            .filter(|number| *number != ROOT && contains_ignore_case(tree.name(*number), &text));
        let shown = numbers.by_ref().filter_map(|number| rights.show_znode(tree, number));
        let batch: Vec<String> = shown.take(wanted.min(ITEMS_PER_PIECE)).collect();
        let remaining = wanted - batch.len();
        if remaining == 0 {
            return (batch, None);
        }
        (batch, numbers.next().or(next).map(|next| (next, remaining)))
    };

    let mut paths = Vec::new();
    shared.queries.in_pieces((0, limit + 1), next_batch, |batch| paths.extend(batch))?;
    let complete = paths.len() <= limit;
    paths.truncate(limit);
    paths.sort();
    Ok(object! { "paths": Json::list(paths), "complete": complete })
}

pub fn quotas(shared: &Shared, caller: &Caller) -> Outcome<Json> {
    let quotas = collect::quotas(&shared.queries)?;
    let paths =
        visible(shared, &caller.rights, quotas.iter().map(|quota| quota.0.clone()).collect())?;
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
