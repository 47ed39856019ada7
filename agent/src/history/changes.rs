//! Extracts the znode changes from a transaction.

use zk_core::txn::{Body, Txn};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Create {
        is_ephemeral: bool,
    },
    Set,
    Acl,
    Delete,
    /// An ephemeral znode was deleted because its client closed the session.
    Closed,
    /// An ephemeral znode was deleted because its session expired.
    Expired,
}

impl Kind {
    pub fn name(self) -> &'static str {
        match self {
            Kind::Create { .. } => "create",
            Kind::Set => "set",
            Kind::Acl => "acl",
            Kind::Delete => "delete",
            Kind::Closed => "closed",
            Kind::Expired => "expired",
        }
    }
}

/// A change to a single znode.
#[derive(Clone, Copy, Debug)]
pub struct Change {
    pub kind: Kind,
    /// The version and length of the new data, if the change wrote any.
    pub data: Option<(i32, usize)>,
}

/// Calls `visit` for each change in `txn`, in order. A failed transaction has no changes.
pub fn each<'t>(txn: &'t Txn<'_>, mut visit: impl FnMut(&'t str, Change)) {
    // Transactions that a server generates have xid 0. A few clients also start counting at 0, so
    // check the author as well.
    let by_server = || txn.header.cxid == 0 && txn.author().is_none();
    match &txn.body {
        Body::Multi(list) if list.iter().any(|(_, body)| matches!(body, Body::Error(_))) => {}
        Body::Multi(list) => {
            // When a session with many ephemeral znodes expires, the server deletes them in multis.
            let is_expiry =
                by_server() && list.iter().all(|(_, body)| matches!(body, Body::Delete(_)));
            for (path, change) in list.iter().filter_map(|(_, body)| single_change(body)) {
                visit(
                    path,
                    if is_expiry { Change { kind: Kind::Expired, ..change } } else { change },
                );
            }
        }
        Body::CloseSession(paths) => {
            let kind = if by_server() { Kind::Expired } else { Kind::Closed };
            for path in paths.iter().flatten() {
                visit(path, Change { kind, data: None });
            }
        }
        body => {
            if let Some((path, change)) = single_change(body) {
                visit(path, change);
            }
        }
    }
}

fn single_change<'t>(body: &'t Body<'_>) -> Option<(&'t str, Change)> {
    let length = |data: Option<&[u8]>| data.map_or(0, <[u8]>::len);
    let (path, kind, data) = match body {
        Body::Create(create) => (
            &create.path,
            Kind::Create { is_ephemeral: create.ephemeral },
            Some((0, length(create.data))),
        ),
        Body::SetData(path, data, version) => (path, Kind::Set, Some((*version, length(*data)))),
        Body::SetAcl(path, ..) => (path, Kind::Acl, None),
        Body::Delete(path) => (path, Kind::Delete, None),
        _ => return None,
    };
    Some((path, Change { kind, data }))
}

/// Returns a readable description of who made a transaction: the client's identities and address if
/// they were recorded, or otherwise its session ID.
pub fn author(txn: &Txn<'_>) -> String {
    match (txn.author().filter(|author| !author.is_empty()), txn.header.session) {
        (Some(author), _) => author.to_owned(),
        (None, 0) => "the server".to_owned(),
        (None, session) => format!("session {session:#x}"),
    }
}
