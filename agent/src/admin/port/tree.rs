//! The API that reads the tree, with the permissions that a client needs for the same.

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

/// Entries of one answer at most.
const LIMIT_MAX: usize = 1000;
/// Up to this many children are copied by one query. More are found by their slots, which keep their order
/// while children come and go.
const CHAINED_MAX: u32 = 512;
/// Longer names of children are booked. A piece and a page of shorter ones need little memory.
const NAME_BYTES_FREE: usize = 256;

/// The argument `limit`.
pub fn limit(request: &Request) -> Outcome<usize> {
    match request.number("limit", 200) {
        Ok(limit @ 1..=LIMIT_MAX) => Ok(limit),
        _ => Err(Response::error(400, format!("limit: give a number from 1 to {LIMIT_MAX}"))),
    }
}

/// The argument `path`.
pub fn path_of(request: &Request) -> Outcome<String> {
    let given = request.argument("path").unwrap_or("");
    path::check(given).map_err(|error| Response::error(400, format!("path={given:?}: {error}")))?;
    Ok(given.to_owned())
}

/// The znode at a path, if the caller may see and read it.
fn readable(tree: &DataTree, rights: &Rights, path: &str) -> Outcome<u32> {
    match tree.find(path) {
        _ if !rights.see(tree, path) => {
            Err(Response::error(403, format!("you may not list a znode above {path}; log in")))
        }
        None => Err(Response::error(404, format!("there is no znode {path}"))),
        Some(number) if rights.permit(tree, number, perms::READ) => Ok(number),
        Some(_) => {
            Err(Response::error(403, format!("the ACL of {path} does not let you read it; log in")))
        }
    }
}

pub fn znode(shared: &Shared, caller: &Caller, request: &Request) -> Outcome<Json> {
    let (path, rights) = (path_of(request)?, caller.rights.clone());
    let (path, kind, stat, data, acl) = shared.queries.ask(move |view| {
        let tree = view.core.tree();
        let number = readable(tree, &rights, &path)?;
        let (data, acl) =
            (tree.data(number).map(<[u8]>::to_vec), tree.acls.list(tree.node(number).acl).to_vec());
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

/// An entry without the hash of its password.
fn acl_entry(acl: &Acl) -> Json {
    let id = if acl.id.scheme() == "digest" {
        format!("{}:x", user_of(&acl.id))
    } else {
        acl.id.id().to_owned()
    };
    object! { "scheme": acl.id.scheme(), "id": id, "perms": perms::letters(acl.perms) }
}

/// Whether a name holds a text, in any case of its ASCII letters.
fn holds(name: &str, text: &str) -> bool {
    let mut parts = name.as_bytes().windows(text.len().max(1));
    text.is_empty() || parts.any(|part| part.eq_ignore_ascii_case(text.as_bytes()))
}

/// A child's name. If the caller may read the child, also the number of its children, the bytes of its data,
/// and whether it is an ephemeral.
type Child = (String, Option<(u32, usize, bool)>);

pub fn children(shared: &Shared, caller: &Caller, request: &Request) -> Outcome<Json> {
    let (path, rights, limit) =
        (Arc::<str>::from(path_of(request)?), caller.rights.clone(), limit(request)?);
    let piece =
        move |first: u32, view: &mut View<'_>| match readable(view.core.tree(), &rights, &path) {
            Ok(parent) => {
                let (found, next) = children_from(view.core.tree(), &rights, parent, first);
                (Ok(found), next)
            }
            Err(refusal) => (Err(refusal), None),
        };
    let [after, filter] = ["after", "filter"].map(|name| request.argument(name).unwrap_or(""));
    let (mut total, mut matched, mut page, mut refused) = (0usize, 0usize, BTreeMap::new(), None);
    shared.queries.in_pieces(0, piece, |found| {
        let found = found.map_err(|refusal| refused = Some(refusal)).unwrap_or_default();
        total += found.len();
        for (name, info) in found.into_iter().filter(|(name, _)| holds(name, filter)) {
            matched += 1;
            if name.as_str() > after && page.insert(name, info).is_none() && page.len() > limit + 1
            {
                page.pop_last();
            }
        }
    })?;
    refused.map_or(Ok(()), Err)?;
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

/// Some children of a znode from a slot on, and the next slot.
fn children_from(
    tree: &DataTree,
    rights: &Rights,
    parent: u32,
    first: u32,
) -> (Vec<Child>, Option<u32>) {
    let child = |number: u32| {
        let (node, is_ephemeral) =
            (tree.node(number), matches!(tree.kind(number), Kind::Ephemeral(_)));
        let (name, info) = (tree.name(number), (node.children, node.data_bytes(), is_ephemeral));
        let fits = name.len() <= NAME_BYTES_FREE || rights.book(1, name.len());
        fits.then(|| (name.to_owned(), rights.permit(tree, number, perms::READ).then_some(info)))
    };
    if first == 0 && tree.node(parent).children <= CHAINED_MAX {
        return (tree.children(parent).filter_map(child).collect(), None);
    }
    let (numbers, next) = tree.in_slots(first, SLOTS_PER_PIECE);
    let mut numbers =
        numbers.filter(|number| *number != ROOT && tree.node(*number).parent == parent);
    let found = numbers.by_ref().take(CHAINED_MAX as usize).filter_map(child).collect();
    (found, numbers.next().or(next))
}

pub fn search(shared: &Shared, caller: &Caller, request: &Request) -> Outcome<Json> {
    let (text, limit) = (Arc::<str>::from(request.argument("text").unwrap_or("")), limit(request)?);
    if text.is_empty() {
        return Err(Response::error(400, "text is missing; give a part of a znode's name"));
    }
    let rights = caller.rights.clone();
    let piece = move |(first, wanted): (u32, usize), view: &mut View<'_>| {
        let tree = view.core.tree();
        let (numbers, next) = tree.in_slots(first, SLOTS_PER_PIECE);
        let mut numbers = numbers.filter(|it| *it != ROOT && holds(tree.name(*it), &text));
        let shown = numbers.by_ref().filter_map(|it| rights.show_znode(tree, it));
        let found: Vec<String> = shown.take(wanted.min(ITEMS_PER_PIECE)).collect();
        let left = wanted - found.len();
        (found, numbers.next().or(next).filter(|_| left > 0).map(|next| (next, left)))
    };
    let mut paths = Vec::new();
    shared.queries.in_pieces((0, limit + 1), piece, |found| paths.extend(found))?;
    let complete = paths.len() <= limit;
    paths.truncate(limit);
    paths.sort();
    Ok(object! { "paths": Json::list(paths), "complete": complete })
}

pub fn quotas(shared: &Shared, caller: &Caller) -> Outcome<Json> {
    let all = collect::quotas(&shared.queries)?;
    let paths = visible(shared, &caller.rights, all.iter().map(|quota| quota.0.clone()).collect())?;
    let rows = all.iter().zip(paths).filter_map(|((_, limits, usage), path)| {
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
