//! Extracts the znode changes from a transaction.

use zk_core::txn::{Txn, TxnBody};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeKind {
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

impl ChangeKind {
    pub fn name(self) -> &'static str {
        match self {
            ChangeKind::Create { .. } => "create",
            ChangeKind::Set => "set",
            ChangeKind::Acl => "acl",
            ChangeKind::Delete => "delete",
            ChangeKind::Closed => "closed",
            ChangeKind::Expired => "expired",
        }
    }
}

/// A change to a single znode.
#[derive(Clone, Copy, Debug)]
pub struct RecordedChange {
    pub kind: ChangeKind,
    /// The version and length of the new data, if the change wrote any.
    pub data: Option<(i32, usize)>,
}

/// Calls `visit` for each change in `txn`, in order. A failed transaction has no changes.
pub fn for_each_change<'t>(txn: &'t Txn<'_>, mut visit: impl FnMut(&'t str, RecordedChange)) {
    // Transactions that a server generates have xid 0. A few clients also start counting at 0, so
    // check the author as well.
    let by_server = || txn.header.cxid == 0 && txn.author().is_none();
    match &txn.body {
        TxnBody::Multi(list) if list.iter().any(|(_, body)| matches!(body, TxnBody::Error(_))) => {}
        TxnBody::Multi(list) => {
            // When a session with many ephemeral znodes expires, the server deletes them in multis.
            let is_expiry =
                by_server() && list.iter().all(|(_, body)| matches!(body, TxnBody::Delete(_)));
            for (path, change) in list.iter().filter_map(|(_, body)| single_change(body)) {
                let kind = if is_expiry { ChangeKind::Expired } else { change.kind };
                visit(path, RecordedChange { kind, ..change });
            }
        }
        TxnBody::CloseSession(paths) => {
            let kind = if by_server() { ChangeKind::Expired } else { ChangeKind::Closed };
            for path in paths.iter().flatten() {
                visit(path, RecordedChange { kind, data: None });
            }
        }
        body => {
            if let Some((path, change)) = single_change(body) {
                visit(path, change);
            }
        }
    }
}

fn single_change<'t>(body: &'t TxnBody<'_>) -> Option<(&'t str, RecordedChange)> {
    let length = |data: Option<&[u8]>| data.map_or(0, <[u8]>::len);
    let (path, kind, data) = match body {
        TxnBody::Create(create) => (
            &create.path,
            ChangeKind::Create { is_ephemeral: create.ephemeral },
            Some((0, length(create.data))),
        ),
        TxnBody::SetData(path, data, version) => {
            (path, ChangeKind::Set, Some((*version, length(*data))))
        }
        TxnBody::SetAcl(path, ..) => (path, ChangeKind::Acl, None),
        TxnBody::Delete(path) => (path, ChangeKind::Delete, None),
        _ => return None,
    };
    Some((path, RecordedChange { kind, data }))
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
