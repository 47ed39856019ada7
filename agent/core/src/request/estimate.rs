//! Estimates the size of a read's reply before the read is executed.
//!
//! All reads queued behind a write are answered in a single step, because they must not see the
//! next write. To bound memory use, their estimated replies count toward the connection's limit
//! while they wait.

use zk_wire::jute::Reader;
use zk_wire::keeper::{self, KeeperRead};
use zk_wire::multi::{HEADER_BYTES, SubRequest, SubRequests};
use zk_wire::request::decode_path;
use zk_wire::{Op, Stat};

use super::keeper_read::{VISITED_CHILDREN_MAX, child_bytes};
use crate::tree::DataTree;

/// The assumed length of an ephemeral znode's path.
const PATH_BYTES: usize = 128;
/// The assumed total size of a client's identities.
const IDS_BYTES: usize = 16 << 10;
/// The fixed size of a Keeper result: a header, a stat and up to three lengths.
const KEEPER_RESULT_BYTES: usize = HEADER_BYTES + Stat::BYTES + 3 * 4;

/// The state from which reply sizes are estimated.
#[derive(Clone, Copy, Debug)]
pub struct ReplySizeEstimator<'a> {
    pub tree: &'a DataTree,
    /// The caller's session.
    pub session: i64,
    /// The size of the largest write that will be applied before the read. Any znode could grow to
    /// this size.
    pub write_bytes: usize,
    /// Whether the connection is a Keeper connection.
    pub is_keeper: bool,
    /// An estimate may stop once it exceeds this size.
    pub bytes_max: usize,
}

impl ReplySizeEstimator<'_> {
    /// Returns whether the reply size of an operation depends on the server's state.
    #[inline]
    pub fn has_variable_size(op: Op) -> bool {
        let reads_znode =
            matches!(op, Op::GET_DATA | Op::GET_CHILDREN | Op::GET_CHILDREN2 | Op::GET_ACL);
        reads_znode
            || matches!(op, Op::MULTI_READ | Op::GET_EPHEMERALS | Op::WHO_AM_I)
            || keeper::is_list(op)
    }

    /// Estimates the size of the variable-length part of a reply.
    pub fn reply_bytes(&self, op: Op, mut body: Reader<'_>) -> usize {
        match op {
            Op::MULTI_READ if self.is_keeper => self.keeper_multi_bytes(body),
            Op::MULTI_READ => {
                let mut subs = SubRequests::new(body.clone());
                let mut bytes = 0;
                while let Some(sub) = subs.read_next().transpose() {
                    // A read of the feature flags may be waiting ahead of this request.
                    let Ok(sub) = sub else { return self.keeper_multi_bytes(body) };
                    bytes += match sub {
                        SubRequest::GetChildren(_) => {
                            self.znode_reply_bytes(Op::GET_CHILDREN, sub.path())
                        }
                        _ => self.znode_reply_bytes(Op::GET_DATA, sub.path()),
                    };
                }
                bytes
            }
            Op::GET_EPHEMERALS => {
                self.tree.owned_by(self.session).0 * PATH_BYTES + self.write_bytes
            }
            Op::WHO_AM_I => IDS_BYTES,
            _ if keeper::is_list(op) => self.keeper_bytes(KeeperRead::decode(op, &mut body).ok()),
            _ => self.znode_reply_bytes(op, decode_path(&mut body).ok().flatten().as_deref()),
        }
    }

    fn keeper_multi_bytes(&self, body: Reader<'_>) -> usize {
        let mut parts = SubRequests::new(body).with_keeper(true);
        self.keeper_bytes(std::iter::from_fn(|| match parts.read_next() {
            Ok(Some(SubRequest::KeeperRead(read))) => Some(read),
            _ => None,
        }))
    }

    /// Estimates the results of Keeper's reads. Filters are ignored, so that the estimate also
    /// limits the time that the waiting reads will take.
    fn keeper_bytes<'r>(&self, reads: impl IntoIterator<Item = KeeperRead<'r>>) -> usize {
        // ClickHouse reads thousands of different znodes at once. One write cannot make each of
        // them as large as itself, so it is counted only once.
        let mut bytes = self.write_bytes;
        let current = ReplySizeEstimator { write_bytes: 0, ..*self };
        let mut visits_left = VISITED_CHILDREN_MAX;
        for read in reads {
            if bytes > self.bytes_max {
                break;
            }
            let path = read.target.path.as_deref();
            bytes += KEEPER_RESULT_BYTES;
            if read.inspects_children() {
                let Some(parent) = path.and_then(|path| self.tree.find(path)) else { continue };
                for child in self.tree.children(parent).take(visits_left) {
                    visits_left -= 1;
                    bytes += child_bytes(self.tree, &read, child);
                    if bytes > self.bytes_max {
                        return bytes;
                    }
                }
            } else if read.op != Op::EXISTS {
                bytes += current.znode_reply_bytes(read.op, path);
            }
        }
        bytes
    }

    fn znode_reply_bytes(&self, op: Op, path: Option<&str>) -> usize {
        let tree = self.tree;
        let current_bytes = path.and_then(|path| tree.find(path)).map_or(0, |number| match op {
            Op::GET_DATA => tree.node(number).data_bytes(),
            Op::GET_ACL => tree.acls.bytes(tree.node(number).acl).len(),
            _ => {
                let name_bytes =
                    tree.children(number).next().map_or(0, |child| tree.name_bytes(child).len());
                tree.node(number).children as usize * (4 + name_bytes)
            }
        });
        current_bytes.max(self.write_bytes)
    }
}
