//! Builds the multi transactions that the server generates for session cleanup and restoreZnode.
//!
//! They are ordinary multis, so ZooKeeper members can apply them too.

use zk_wire::request::{RestoreRequest, flags};
use zk_wire::{Code, Op, StatPersisted, Writer};

use super::outstanding::PendingZnodeState;
use super::prepare::TxnPreparer;
use crate::txn;

/// No more deletes are added to a multi once it exceeds this size.
const DELETES_BYTES_MAX: usize = 256 << 10;
/// The name of the temporary child that restoreZnode uses to set a znode's sequence counter.
const COUNTER_CHILD: &str = "counter";

/// An encoder for the body of a multi transaction.
struct MultiEncoder<'o> {
    out: &'o mut Vec<u8>,
    start: usize,
    count: i32,
}

impl MultiEncoder<'_> {
    fn begin(out: &mut Vec<u8>) -> MultiEncoder<'_> {
        let start = out.len();
        out.put_int(0);
        MultiEncoder { out, start, count: 0 }
    }

    fn add<T>(&mut self, op: Op, body: impl FnOnce(&mut Vec<u8>) -> T) -> T {
        self.count += 1;
        self.out[self.start..][..4].copy_from_slice(&self.count.to_be_bytes());
        self.out.put_int(op.0);
        let frame_start = zk_wire::frame::begin(self.out);
        let result = body(self.out);
        zk_wire::frame::end(self.out, frame_start);
        result
    }
}

impl TxnPreparer<'_> {
    /// Deletes each of the given znodes that is an ephemeral of this session, and returns how many
    /// were deleted. Stops early if the multi reaches its size limit.
    pub fn delete_ephemerals(
        &mut self,
        znodes: impl Iterator<Item = u32>,
        out: &mut Vec<u8>,
    ) -> i32 {
        let mut multi = MultiEncoder::begin(out);
        for number in znodes {
            if !self.tree.is_ephemeral_of(number, self.session) {
                continue;
            }
            let path = self.tree.path(number);
            // A pending transaction may have deleted or replaced the znode.
            if let Some(view) =
                self.view(&path).filter(|view| view.stat.ephemeral_owner == self.session)
            {
                multi.add(Op::DELETE, |out| out.put_string(&path));
                self.put_delete(&path, &view);
            }
            if multi.out.len() - multi.start > DELETES_BYTES_MAX {
                break;
            }
        }
        multi.count
    }

    /// Prepares a restoreZnode, which requires only the permissions for a create.
    ///
    /// The multi creates the znode, restores its version with a setData, and restores its sequence
    /// counter by creating and deleting a child.
    pub fn restore(&mut self, request: &RestoreRequest<'_>, out: &mut Vec<u8>) -> Result<(), Code> {
        if request.version < 0 || request.counter < 0 {
            return Err(Code::BAD_ARGUMENTS);
        }
        let op = match request.create.flags {
            flags::PERSISTENT => Op::CREATE,
            flags::CONTAINER => Op::CREATE_CONTAINER,
            flags::PERSISTENT_TTL => Op::CREATE_TTL,
            _ => return Err(Code::BAD_ARGUMENTS),
        };

        let mut multi = MultiEncoder::begin(out);
        self.outstanding.set_savepoint();
        let result = multi.add(op, |out| self.create(op, &request.create, out)).and_then(|()| {
            let path = request.create.path.as_deref().expect("the create has validated the path");
            self.put_version(path, request, &mut multi);
            self.put_counter(path, request.counter, &mut multi);
            self.check_size(multi.out, 0)
        });
        match result {
            Ok(()) => self.outstanding.commit(),
            Err(_) => self.outstanding.rollback(),
        }
        result
    }

    fn put_version(
        &mut self,
        path: &str,
        request: &RestoreRequest<'_>,
        multi: &mut MultiEncoder<'_>,
    ) {
        if request.version <= 0 {
            return;
        }
        let Some(view) = self.view(path) else { return };

        multi.add(Op::SET_DATA, |out| {
            out.put_string(path);
            out.put_buffer(request.create.data);
            out.put_int(request.version);
        });
        let stat = StatPersisted { version: request.version, ..view.stat };
        self.put(path, Some(&view), PendingZnodeState { stat, ..view });
    }

    /// Restores the sequence counter. The temporary child gets its parent's ACL, so only clients
    /// that can read the parent see its watch events.
    fn put_counter(&mut self, path: &str, counter: i32, multi: &mut MultiEncoder<'_>) {
        if counter <= 0 {
            return;
        }
        let Some(view) = self.view(path) else { return };

        let child = format!("{path}/{COUNTER_CHILD}");
        let acl = self.tree.acls.bytes(view.acl);
        multi.add(Op::CREATE, |out| {
            txn::encode_create(out, Op::CREATE, &child, None, acl, false, counter, 0);
        });
        multi.add(Op::DELETE, |out| out.put_string(&child));
        let stat = StatPersisted { cversion: counter, ..view.stat };
        self.put(path, Some(&view), PendingZnodeState { stat, ..view });
    }
}
