//! Builds audit log entries, which record who requested each change and whether it succeeded.
//!
//! The shell formats and writes the entries. Text supplied by clients is truncated here, so that
//! the final fields of a log line are never cut off.

use std::collections::BTreeMap;
use std::net::IpAddr;

use zk_wire::keeper::KeeperWrite;
use zk_wire::multi::{SubRequest, SubRequests};
use zk_wire::request::{CreateRequest, PathVersionRequest, SetAclRequest, SetDataRequest, flags};
use zk_wire::{Acl, Id, Op, Reader, perms};

use crate::txn::TxnBody;

/// Paths in audit entries are truncated to this length.
pub const PATH_BYTES_MAX: usize = 2048;
/// ACLs in audit entries are truncated to this length.
pub const ACL_BYTES_MAX: usize = 1024;
/// The list of a client's user names is truncated to this length.
pub const USERS_BYTES_MAX: usize = 512;

/// The author of a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AuditAuthor {
    /// A client, with its comma-separated user names (if any) and its address.
    Client(String, IpAddr),
    /// This server itself.
    Server,
}

/// One line of the audit log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditEntry {
    /// The session that the change belongs to.
    pub session: i64,
    pub by: AuditAuthor,
    /// The name that ZooKeeper uses for the operation.
    pub operation: &'static str,
    /// The path of the affected znode, or the requested path if the change failed.
    pub path: Option<String>,
    /// The kind of znode that was created.
    pub kind: Option<&'static str>,
    /// The ACL that was set.
    pub acl: Option<String>,
    /// Whether the change was made.
    pub success: bool,
}

/// The audited fields of a request, which are kept until the request's result is known.
#[derive(Clone, Debug)]
pub struct AuditedRequest {
    users: String,
    address: IpAddr,
    op: Op,
    path: Option<String>,
    kind: Option<&'static str>,
    acl: Option<String>,
    /// The kinds of the znodes that a multi creates, by requested path.
    kinds: BTreeMap<String, &'static str>,
}

impl AuditedRequest {
    /// Extracts the audited fields from a request. Returns `None` if the operation is not audited.
    pub fn from_request(
        op: Op,
        record: Reader<'_>,
        ids: &[Id],
        address: IpAddr,
    ) -> Option<Box<AuditedRequest>> {
        operation(op)?;
        let mut request = AuditedRequest {
            users: users(ids),
            address,
            op,
            path: None,
            // ZooKeeper logs this kind even if the request is malformed.
            kind: is_create(op).then_some("persistent"),
            acl: None,
            kinds: BTreeMap::new(),
        };
        request.read(record);
        Some(Box::new(request))
    }

    fn read(&mut self, mut record: Reader<'_>) {
        let reader = &mut record;
        let create = match self.op {
            Op::CREATE_TTL | Op::RESTORE_ZNODE => CreateRequest::decode_ttl(reader),
            op if is_create(op) => CreateRequest::decode(reader),
            Op::DELETE => {
                let request = PathVersionRequest::decode(reader).ok();
                self.path = request.and_then(|request| request.path).as_deref().map(truncate_path);
                return;
            }
            Op::SET_DATA => {
                let request = SetDataRequest::decode(reader).ok();
                self.path = request.and_then(|request| request.path).as_deref().map(truncate_path);
                return;
            }
            Op::SET_ACL => {
                if let Ok(request) = SetAclRequest::decode(reader) {
                    self.path = Some(truncate_path(&request.path));
                    self.acl = acl_text(request.acl.bytes());
                }
                return;
            }
            Op::MULTI => {
                self.read_multi(record);
                return;
            }
            _ => return,
        };
        if let Ok(request) = create {
            self.path = request.path.as_deref().map(truncate_path);
            self.kind = kind(request.flags);
        }
    }

    fn read_multi(&mut self, record: Reader<'_>) {
        let mut requests = SubRequests::new(record).with_keeper(true);
        while let Ok(Some(request)) = requests.read_next() {
            let create = match request {
                SubRequest::Create(op, create) if op != Op::CREATE_TTL => create,
                SubRequest::KeeperWrite(KeeperWrite::CreateIfNotExists(create)) => create,
                _ => continue,
            };
            if let (Some(path), Some(kind)) = (create.path.as_deref(), kind(create.flags)) {
                self.kinds.insert(truncate_path(path), kind);
            }
        }
    }

    /// Returns the audit entries for this request. `body` is the applied transaction, or `None` if
    /// the request was rejected before it became a transaction.
    pub fn entries(&self, session: i64, body: Option<&TxnBody<'_>>) -> Vec<AuditEntry> {
        let line = |operation: &'static str, path, kind, acl, success| AuditEntry {
            session,
            by: AuditAuthor::Client(self.users.clone(), self.address),
            operation,
            path,
            kind,
            acl,
            success,
        };
        let request_line = |path: Option<String>, success| {
            let operation = operation(self.op).expect("only audited operations are recorded");
            line(operation, path, self.kind, self.acl.clone(), success)
        };
        match body {
            None | Some(TxnBody::Error(_)) => vec![request_line(self.path.clone(), false)],
            Some(_) if self.op == Op::RESTORE_ZNODE => vec![request_line(self.path.clone(), true)],
            Some(TxnBody::Multi(list)) => {
                if list.iter().any(|(_, body)| matches!(body, TxnBody::Error(_))) {
                    return vec![request_line(None, false)];
                }
                let lines = list.iter().filter_map(|(op, body)| match body {
                    TxnBody::SetAcl(..) | TxnBody::Check(_) => None,
                    body => {
                        let path = changed_path(body).map(truncate_path);
                        let kind = match &path {
                            Some(path) if is_create(*op) => self.kinds.get(path).copied(),
                            _ => None,
                        };
                        Some(line(operation(*op)?, path, kind, None, true))
                    }
                });
                lines.collect()
            }
            Some(body) => vec![request_line(changed_path(body).map(truncate_path), true)],
        }
    }
}

impl AuditEntry {
    /// Creates the entry for a reconfig requested through the configuration files or local socket.
    pub fn reconfig() -> AuditEntry {
        AuditEntry { operation: "reconfig", ..AuditEntry::ephemeral(0, "/zookeeper/config") }
    }

    /// Creates the entry for an admin port request to end `session`. `ids` identifies the caller.
    pub fn end_session(session: i64, ids: &[Id], address: IpAddr, success: bool) -> AuditEntry {
        let by = AuditAuthor::Client(users(ids), address);
        AuditEntry {
            session,
            by,
            operation: "endSession",
            path: None,
            kind: None,
            acl: None,
            success,
        }
    }

    /// Creates the entry for an ephemeral znode that is deleted because its session ended.
    pub fn ephemeral(session: i64, path: &str) -> AuditEntry {
        AuditEntry {
            session,
            by: AuditAuthor::Server,
            operation: "ephemeralZNodeDeletionOnSessionCloseOrExpire",
            path: Some(truncate_path(path)),
            kind: None,
            acl: None,
            success: true,
        }
    }
}

fn is_create(op: Op) -> bool {
    matches!(
        op,
        Op::CREATE | Op::CREATE2 | Op::CREATE_CONTAINER | Op::CREATE_TTL | Op::RESTORE_ZNODE
    )
}

fn operation(op: Op) -> Option<&'static str> {
    match op {
        op if is_create(op) => Some("create"),
        Op::DELETE => Some("delete"),
        Op::SET_DATA => Some("setData"),
        Op::SET_ACL => Some("setAcl"),
        Op::MULTI => Some("multiOperation"),
        Op::RECONFIG => Some("reconfig"),
        _ => None,
    }
}

fn changed_path<'a>(body: &'a TxnBody<'_>) -> Option<&'a str> {
    match body {
        TxnBody::Create(txn) => Some(&txn.path),
        TxnBody::Delete(path) | TxnBody::SetData(path, ..) | TxnBody::SetAcl(path, ..) => {
            Some(path)
        }
        _ => None,
    }
}

fn kind(create_flags: i32) -> Option<&'static str> {
    match create_flags {
        flags::PERSISTENT => Some("persistent"),
        flags::EPHEMERAL => Some("ephemeral"),
        flags::PERSISTENT_SEQUENTIAL => Some("persistent_sequential"),
        flags::EPHEMERAL_SEQUENTIAL => Some("ephemeral_sequential"),
        flags::CONTAINER => Some("container"),
        flags::PERSISTENT_TTL => Some("persistent_with_ttl"),
        flags::PERSISTENT_SEQUENTIAL_TTL => Some("persistent_sequential_with_ttl"),
        _ => None,
    }
}

/// Joins the user names of `ids`. As in ZooKeeper, `super` and `world` identities have no name.
fn users(ids: &[Id]) -> String {
    let names = ids.iter().filter_map(|id| match id.scheme() {
        "ip" | "x509" | "sasl" => Some(id.id()),
        "digest" => id.id().split(':').next(),
        _ => None,
    });
    let names: Vec<&str> = names.filter(|name| !name.trim().is_empty()).collect();
    truncate(&names.join(","), USERS_BYTES_MAX)
}

fn acl_text(list: &[u8]) -> Option<String> {
    let list = Acl::decode_list(&mut Reader::new(list)).ok()??;
    let mut text = String::new();
    for acl in list {
        // The text is truncated below, so there is no need to format the rest of a huge ACL.
        if text.len() > ACL_BYTES_MAX {
            break;
        }
        text.push_str(&format!("{}:{}:", acl.id.scheme(), acl.id.id()));
        text.push_str(&perms::letters(acl.perms));
    }
    Some(truncate(&text, ACL_BYTES_MAX))
}

fn truncate_path(path: &str) -> String {
    truncate(path, PATH_BYTES_MAX)
}

fn truncate(text: &str, bytes_max: usize) -> String {
    let mut end = text.len().min(bytes_max);
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    text[..end].to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_cut() {
        assert_eq!(truncate("abc", 2), "ab");
        assert_eq!(truncate("aé", 2), "a");
        let long = Acl::new(perms::ALL, "digest", &"x".repeat(5000));
        let mut bytes = Vec::new();
        Acl::encode_list(&[long.clone(), long], &mut bytes);
        assert_eq!(acl_text(&bytes).unwrap().len(), ACL_BYTES_MAX);
        let ids = vec![Id::new("digest", &format!("{}:h", "u".repeat(5000))); 3];
        assert_eq!(users(&ids).len(), USERS_BYTES_MAX);
    }

    #[test]
    fn names_are_those_of_the_providers() {
        let ids = [
            Id::new("ip", "10.0.0.1"),
            Id::new("super", ""),
            Id::new("digest", "ann:hash"),
            Id::new("digest", ":hash"),
            Id::new("x509", "CN=bob"),
            Id::new("sasl", "carol"),
        ];
        assert_eq!(users(&ids), "10.0.0.1,ann,CN=bob,carol");
    }
}
