//! Answers ClickHouse Keeper's lists and its form of multiRead.
//!
//! These reads are answered in one step, so each request has a limit on its reply size and on the
//! children that it visits. A filter or a failed part takes time without producing output, which is
//! why the first limit is not enough. A single list of all names is an ordinary getChildren2.

use zk_wire::jute::Reader;
use zk_wire::keeper::{self, KeeperRead, filter};
use zk_wire::multi::{SubRequest, SubRequests, encode_end, encode_header};
use zk_wire::{Code, Op, Stat, Writer};

use super::read::{
    ReadHandler, ReadRefusal, ReadResult, affordable_reply_bytes, check_multi_read_ops,
    multi_reply_bytes_max,
};
use crate::config::Config;
use crate::session::auth::PermissionCache;
use crate::tree::watch_table::mark;
use crate::tree::{DataTree, ZnodeKind};

/// The default reply size limit. A request that exceeds it fails with `BADARGUMENTS`.
const REPLY_BYTES_MAX: usize = 64 << 20;
/// The number of children that one request may visit before it fails with `BADARGUMENTS`. A child
/// counts twice if the request needs more than its name.
pub const VISITED_CHILDREN_MAX: usize = 1 << 20;

/// Returns the size limit for a reply that follows `step_bytes` of other output. It is never below
/// the limit of other clients.
fn reply_bytes_max(config: &Config, step_bytes: usize) -> usize {
    let affordable_bytes = REPLY_BYTES_MAX.min(affordable_reply_bytes(config));
    // One commit can release the reads of many connections in the same step.
    let left_in_step = (2 * affordable_bytes).saturating_sub(step_bytes);
    affordable_bytes.min(left_in_step).max(multi_reply_bytes_max(config))
}

/// Tracks one request's progress toward its limits.
struct ReadBudget {
    /// The output length beyond which the reply is too large.
    end_max: usize,
    visited_children: usize,
    is_exceeded: bool,
}

impl ReadBudget {
    /// Fails if the output may not grow to `end`, or if a limit was exceeded earlier.
    fn check(&mut self, end: usize) -> ReadResult {
        self.is_exceeded |= end > self.end_max || self.visited_children > VISITED_CHILDREN_MAX;
        if self.is_exceeded { Err(Code::BAD_ARGUMENTS.into()) } else { Ok(()) }
    }
}

impl ReadHandler<'_> {
    /// Answers a read for which [`is_keeper_read`] is true.
    #[inline(never)]
    pub fn answer_keeper(
        &mut self,
        op: Op,
        reader: &mut Reader<'_>,
        out: &mut Vec<u8>,
    ) -> ReadResult {
        if keeper::reads_feature_flags(op, reader.rest()) {
            out.put_buffer(Some(&keeper::FEATURE_FLAGS));
            Stat { data_length: keeper::FEATURE_FLAGS.len() as i32, ..Stat::default() }.encode(out);
            return Ok(());
        }

        let end_max = out.len() + reply_bytes_max(self.config, out.len());
        let budget = &mut ReadBudget { end_max, visited_children: 0, is_exceeded: false };
        let permissions = Some(&mut PermissionCache::default());
        let mut in_one_step =
            ReadHandler { watches: self.watches, cache: self.cache, permissions, ..*self };
        if op == Op::MULTI_READ {
            return in_one_step.keeper_multi_read(reader, budget, out);
        }
        let list = KeeperRead::decode(op, reader)?;
        if list.inspects_children() {
            in_one_step.list_within_budget(&list, budget, out)
        } else {
            self.list_names(&list, out)
        }
    }

    fn keeper_multi_read(
        &mut self,
        reader: &Reader<'_>,
        budget: &mut ReadBudget,
        out: &mut Vec<u8>,
    ) -> ReadResult {
        // Any client can ask for Keeper's operations, so the configured limits apply here too.
        if let Some(bytes_max) = self.config.multi_read_bytes_max {
            budget.end_max = budget.end_max.min(out.len().saturating_add(bytes_max));
        }
        let mut ops = 0;
        let mut parts = SubRequests::new(reader.clone()).with_keeper(true);
        while let Some(part) = parts.read_next()? {
            ops += 1;
            check_multi_read_ops(self.config, ops)?;
            let SubRequest::KeeperRead(mut read) = part else {
                return Err(Code::MARSHALLING_ERROR.into());
            };
            read.target.watch = false;

            let start = out.len();
            encode_header(out, read.op.0, false, 0);
            let result = match read.op {
                Op::EXISTS => self.exists(&read.target, out),
                Op::GET_DATA => self.get_data(&read.target, out),
                _ => self.list_within_budget(&read, budget, out),
            };
            if let Err(ReadRefusal { code, .. }) = result {
                // ClickHouse cannot parse ZooKeeper's form of a failed read.
                out.truncate(start);
                encode_header(out, read.op.0, false, code.0);
            }
            budget.check(out.len())?;
        }
        encode_end(out);
        Ok(())
    }

    fn list_names(&mut self, list: &KeeperRead<'_>, out: &mut Vec<u8>) -> ReadResult {
        self.get_children(&list.target, list.op != Op::GET_CHILDREN, out)?;
        self.put_child_details(list, &[], out);
        Ok(())
    }

    fn list_within_budget(
        &mut self,
        list: &KeeperRead<'_>,
        budget: &mut ReadBudget,
        out: &mut Vec<u8>,
    ) -> ReadResult {
        if list.filter > filter::EPHEMERAL {
            return Err(Code::BAD_ARGUMENTS.into());
        }
        let tree = self.tree;
        let path = list.target.path.as_deref().ok_or(Code::MARSHALLING_ERROR)?;
        let parent = self.find_readable(path)?;
        let weight = if list.inspects_children() { 2 } else { 1 };
        budget.visited_children += weight * tree.node(parent).children as usize;
        budget.check(out.len())?;

        self.record_scan(weight * tree.node(parent).children as usize);
        let mut selected = Vec::new();
        let mut end = out.len();
        for child in tree.children(parent) {
            if list.inspects_children() {
                // Even leaving a child out reveals whether it is ephemeral.
                self.check_child_readable(child)?;
            }
            let is_ephemeral = || matches!(tree.kind(child), ZnodeKind::Ephemeral(_));
            if list.filter == filter::ALL || is_ephemeral() == (list.filter == filter::EPHEMERAL) {
                selected.push(child);
                end += child_bytes(tree, list, child);
            }
        }
        budget.check(end)?;

        out.put_int(selected.len() as i32);
        for child in &selected {
            out.put_buffer(Some(tree.name_bytes(*child)));
        }
        if list.op != Op::GET_CHILDREN {
            tree.stat(parent).encode(out);
        }
        self.put_child_details(list, &selected, out);
        if list.target.watch {
            self.watches.add(self.conn, path, mark::CHILD);
        }
        Ok(())
    }

    /// Writes the vectors of stats and data, if the list's result has them.
    fn put_child_details(&self, list: &KeeperRead<'_>, children: &[u32], out: &mut Vec<u8>) {
        if list.op != keeper::LIST_WITH_STAT_AND_DATA {
            return;
        }
        let with_stat = if list.with_stat { children } else { &[] };
        out.put_int(with_stat.len() as i32);
        for child in with_stat {
            self.tree.stat(*child).encode(out);
        }
        let with_data = if list.with_data { children } else { &[] };
        out.put_int(with_data.len() as i32);
        for child in with_data {
            out.put_buffer(self.tree.data(*child));
        }
    }
}

/// Returns whether a Keeper connection's read needs [`ReadHandler::answer_keeper`].
pub fn is_keeper_read(op: Op, body: &[u8]) -> bool {
    op == Op::MULTI_READ || keeper::is_list(op) || keeper::reads_feature_flags(op, body)
}

/// Returns the number of bytes that a child adds to a list's result.
pub(super) fn child_bytes(tree: &DataTree, list: &KeeperRead<'_>, child: u32) -> usize {
    let stat_bytes = if list.with_stat { Stat::BYTES } else { 0 };
    let data_bytes = if list.with_data { 4 + tree.node(child).data_bytes() } else { 0 };
    4 + tree.name_bytes(child).len() + stat_bytes + data_bytes
}
