//! Prepares the operations that ClickHouse Keeper adds to a multi.
//!
//! Each operation is logged as exactly one ordinary check or create, so that ZooKeeper and earlier
//! releases can apply the transaction.

use zk_wire::keeper::KeeperWrite;
use zk_wire::request::flags;
use zk_wire::{Code, Op, Stat, Writer, path, perms};

use super::prepare::{TxnPreparer, check_version};
use crate::tree::znode::client_stat;

impl TxnPreparer<'_> {
    /// Prepares one operation, and returns the opcode under which it is logged.
    #[inline(never)]
    pub(super) fn keeper_write(
        &mut self,
        write: &KeeperWrite<'_>,
        out: &mut Vec<u8>,
    ) -> Result<Op, Code> {
        let path = write.path().unwrap_or("");
        path::check(path).map_err(|_| Code::BAD_ARGUMENTS)?;
        let existing = self.view(path);
        match write {
            KeeperWrite::CheckNotExists(check) => {
                if let Some(view) = existing {
                    self.check_permission(path, &view, perms::READ)?;
                    if check_version(view.stat.version, check.version).is_ok() {
                        return Err(Code::NODE_EXISTS);
                    }
                }
                encode_existence_check("/", out);
            }
            KeeperWrite::CreateIfNotExists(create) => {
                if !matches!(create.flags, flags::PERSISTENT | flags::EPHEMERAL) {
                    return Err(Code::BAD_ARGUMENTS);
                }
                if existing.is_none() {
                    return self.create(Op::CREATE, create, out).map(|()| Op::CREATE);
                }
                // ClickHouse sends this for every ancestor, so it must work under a protected root.
                // The error code of `exists` reveals the znode to any client anyway.
                encode_existence_check(path, out);
            }
            KeeperWrite::CheckStat(check, expected) => {
                self.check(check, out)?;
                let view = existing.expect("the check has found the znode");
                let kind = self.kind(path, &view);
                let actual = client_stat(&view.stat, view.data_bytes, view.children, kind);
                let mut pairs = stat_fields(expected).into_iter().zip(stat_fields(&actual));
                if pairs.any(|(expected, actual)| expected != -1 && expected != actual) {
                    return Err(Code::BAD_VERSION);
                }
            }
        }
        Ok(Op::CHECK)
    }
}

/// Encodes a check that matches any version. A logged check has the expected version plus one.
/// ZooKeeper and zk-agent ignore it, but Keeper's converter evaluates it again.
fn encode_existence_check(path: &str, out: &mut Vec<u8>) {
    out.put_string(path);
    out.put_int(0);
}

fn stat_fields(stat: &Stat) -> [i64; 11] {
    [
        stat.czxid,
        stat.mzxid,
        stat.ctime_ms,
        stat.mtime_ms,
        stat.version.into(),
        stat.cversion.into(),
        stat.aversion.into(),
        stat.ephemeral_owner,
        stat.data_length.into(),
        stat.num_children.into(),
        stat.pzxid,
    ]
}
