//! Warns about znodes whose child list is approaching the size at which clients fail.
//!
//! The server does not limit reply sizes, but most clients disconnect if a reply exceeds their own
//! `jute.maxbuffer`. The size is estimated from the first few names, so a check takes constant
//! time.

use zk_core::config::ZOOKEEPER_REQUEST_BYTES_MAX;
use zk_core::metrics::{MULTI_PATHS_MAX, truncate_path};
use zk_core::tree::DataTree;
use zk_core::trouble::TroubleExample;
use zk_wire::header::RequestHeader;
use zk_wire::keeper::{self, KeeperWrite};
use zk_wire::multi::{SubRequest, SubRequests};
use zk_wire::{Op, Reader, path};

use super::traffic::read_request_path;
use crate::log_events::LONG_LIST;

/// The warning threshold, which is three quarters of the default `jute.maxbuffer`. Clients keep
/// that default even if the server's limit is raised.
const WARNING_BYTES: usize = ZOOKEEPER_REQUEST_BYTES_MAX / 4 * 3;
/// Znodes with fewer children are skipped, because their names would have to average 8 KB.
const CHILDREN_MIN: usize = 100;
/// The number of names used to estimate the average name length.
const SAMPLED_NAMES: usize = 16;
/// The minimum time between two warnings about the same znode.
const WARNING_INTERVAL_MS: i64 = 600_000;
/// The maximum number of znodes to warn about within one interval.
const WARNINGS_MAX: usize = 32;

/// The state for counting and rate-limiting warnings about long child lists.
#[derive(Debug, Default)]
pub struct LongChildListMonitor {
    /// The znode number and time of each recent warning.
    recent_warnings: Vec<(u32, i64)>,
    pub warnings: u64,
}

impl LongChildListMonitor {
    /// Checks the size of the child list that a request reads or adds to, and describes the list if
    /// it is too long.
    pub fn check_request(
        &mut self,
        frame: &[u8],
        tree: &DataTree,
        now_ms: i64,
    ) -> Option<TroubleExample> {
        let mut body = Reader::new(frame);
        let RequestHeader { op, .. } = RequestHeader::decode(&mut body).ok()?;
        let create;
        let parent = match op {
            Op::GET_CHILDREN | Op::GET_CHILDREN2 => read_request_path(op, &mut body),
            Op::CREATE | Op::CREATE2 | Op::CREATE_CONTAINER | Op::CREATE_TTL => {
                read_request_path(op, &mut body).and_then(path::parent)
            }
            Op::MULTI => {
                let mut requests = SubRequests::new(body).with_keeper(true);
                let mut parts =
                    std::iter::from_fn(|| requests.read_next().ok()?).take(MULTI_PATHS_MAX);
                create = parts.find(|part| {
                    matches!(
                        part,
                        SubRequest::Create(..)
                            | SubRequest::KeeperWrite(KeeperWrite::CreateIfNotExists(_))
                    )
                });
                create.as_ref().and_then(|create| path::parent(create.path()?))
            }
            _ if keeper::is_list(op) => read_request_path(op, &mut body),
            _ => None,
        };
        let path = parent.map(|path| if path.is_empty() { "/" } else { path })?;

        let number = tree.find(path)?;
        let children = tree.stat(number).num_children as usize;
        if children < CHILDREN_MIN {
            return None;
        }

        let sampled = tree.children(number).take(SAMPLED_NAMES);
        let bytes = sampled.map(|child| 4 + tree.name_bytes(child).len()).sum::<usize>() * children
            / SAMPLED_NAMES;
        if bytes < WARNING_BYTES {
            return None;
        }
        if self.should_warn(number, now_ms) {
            self.warnings += 1;
            log::warn!(
                "{LONG_LIST} path={:?} children={children} bytes={bytes} (most clients \
                 cannot list more than 1 MB; delete children, or raise jute.maxbuffer on the \
                 clients)",
                truncate_path(path)
            );
        }
        let detail = format!("{children} children, about {bytes} bytes");
        Some(TroubleExample::of_request(Some(path), &[]).with_detail(detail))
    }

    fn should_warn(&mut self, number: u32, now_ms: i64) -> bool {
        self.recent_warnings.retain(|(_, warned_ms)| now_ms - warned_ms < WARNING_INTERVAL_MS);
        if self.recent_warnings.len() >= WARNINGS_MAX
            || self.recent_warnings.iter().any(|(warned, _)| *warned == number)
        {
            return false;
        }
        self.recent_warnings.push((number, now_ms));
        true
    }
}

#[cfg(test)]
mod tests {
    use zk_core::Config;
    use zk_wire::request::encode_create;
    use zk_wire::{Acl, Writer};

    use super::*;
    use crate::testing::{logged, state_with};

    /// Returns a tree in which `/a` has `count` children, which take `bytes` each in a listing.
    fn tree_with_children(count: usize, bytes: usize) -> DataTree {
        let children = (0..count).map(|number| format!("/a/{number:0width$}", width = bytes - 4));
        let paths = Vec::from_iter(["/a".to_owned()].into_iter().chain(children));
        state_with(&Config::default(), &Vec::from_iter(paths.iter().map(String::as_str))).tree
    }

    /// Encodes a request. The monitor reads no further than the path, except within a multi.
    fn request(op: Op, path: &str) -> Vec<u8> {
        let mut frame = Vec::new();
        RequestHeader { xid: 1, op }.encode(&mut frame);
        if op == Op::MULTI {
            frame.put_int(Op::CREATE.0);
            frame.push(0);
            frame.put_int(-1);
        }
        encode_create(&mut frame, path, None, &Acl::open(), 0, None);
        frame
    }

    #[test]
    fn a_long_list_is_reported_for_each_request_that_reads_or_extends_it() {
        let bytes = WARNING_BYTES.div_ceil(CHILDREN_MIN);
        let tree = tree_with_children(CHILDREN_MIN, bytes);
        let mut monitor = LongChildListMonitor::default();
        let lines = logged(|| {
            for (op, path, is_reported) in [
                (Op::GET_CHILDREN, "/a", true),
                (Op::GET_CHILDREN2, "/a", true),
                (Op::CREATE, "/a/b", true),
                (Op::MULTI, "/a/b", true),
                (Op::CREATE, "/a", false),
                (Op::GET_DATA, "/a", false),
            ] {
                let example = monitor.check_request(&request(op, path), &tree, 0);
                let reported_path = example.and_then(|example| example.path);
                assert_eq!(reported_path.as_deref(), is_reported.then_some("/a"), "{op:?} {path}");
            }
        });
        assert_eq!((lines.len(), monitor.warnings), (1, 1));

        for (count, bytes) in [(CHILDREN_MIN, bytes - 1), (CHILDREN_MIN - 1, 2 * bytes)] {
            let tree = tree_with_children(count, bytes);
            assert!(monitor.check_request(&request(Op::GET_CHILDREN, "/a"), &tree, 0).is_none());
        }
    }

    #[test]
    fn warnings_are_limited_for_each_znode_and_in_total() {
        let mut monitor = LongChildListMonitor::default();
        assert_eq!((0..100).filter(|number| monitor.should_warn(*number, 0)).count(), WARNINGS_MAX);
        assert!(!monitor.should_warn(0, WARNING_INTERVAL_MS - 1));
        assert!(monitor.should_warn(0, WARNING_INTERVAL_MS));
    }
}
