//! Estimates the size of a read's reply before the read is executed.
//!
//! All reads queued behind a write are answered in a single step, because they must not see the
//! next write. To bound memory use, their estimated replies count toward the connection's limit
//! while they wait.

use zk_wire::Op;
use zk_wire::jute::Reader;
use zk_wire::multi::{SubRequest, SubRequests};
use zk_wire::request::decode_path;

use crate::tree::DataTree;

/// The assumed length of an ephemeral znode's path.
const PATH_BYTES: usize = 128;
/// The assumed total size of a client's identities.
const IDS_BYTES: usize = 16 << 10;

/// The state from which reply sizes are estimated.
#[derive(Clone, Copy, Debug)]
pub struct ReplySizeEstimator<'a> {
    pub tree: &'a DataTree,
    /// The caller's session.
    pub session: i64,
    /// The size of the largest write that will be applied before the read. Any znode could grow to
    /// this size.
    pub write_bytes: usize,
}

impl ReplySizeEstimator<'_> {
    /// Returns whether the reply size of an operation depends on the server's state.
    #[inline]
    pub fn has_variable_size(op: Op) -> bool {
        let reads_znode =
            matches!(op, Op::GET_DATA | Op::GET_CHILDREN | Op::GET_CHILDREN2 | Op::GET_ACL);
        reads_znode || matches!(op, Op::MULTI_READ | Op::GET_EPHEMERALS | Op::WHO_AM_I)
    }

    /// Estimates the size of the variable-length part of a reply.
    pub fn reply_bytes(&self, op: Op, mut body: Reader<'_>) -> usize {
        match op {
            Op::MULTI_READ => {
                let mut subs = SubRequests::new(body);
                let mut bytes = 0;
                while let Ok(Some(sub)) = subs.read_next() {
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
            _ => self.znode_reply_bytes(op, decode_path(&mut body).ok().flatten().as_deref()),
        }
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
