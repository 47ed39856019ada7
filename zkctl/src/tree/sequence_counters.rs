//! Preserves sequence counters during a copy, so that a copied queue continues with its next
//! number.
//!
//! Creating a child increments its parent's counter. A parent is therefore created through
//! `restoreZnode` with its final counter minus the number of children that will be copied.
//!
//! The counter can still end up too low if the server does not support that operation, the parent
//! already existed, or children were deleted from the source during the copy. If the parent has
//! sequential children, its counter is then raised by repeatedly creating and deleting a child.

use std::collections::BTreeMap;

use zk_wire::path::child;
use zk_wire::{Acl, Code, Stat};
use zkclient::calls::Mode;
use zkclient::multi::{Outcome, Write};

use crate::base::error_messages::parent;
use crate::base::failure::Result;
use crate::output::printer::print_notice;
use crate::session::client_session::ClientSession;
use crate::tree::pipeline::pipelined;

/// The maximum amount by which a counter is raised, in addition to the parent's child count.
const RAISED_MAX: i32 = 100_000;
/// The total size of the paths that one multi creates to raise a counter.
const RAISE_BATCH_BYTES: usize = 20 << 10;
/// The maximum number of znodes to list in a warning.
const LISTED_MAX: usize = 10;

/// Returns the sequence number that a znode's next child will get.
pub fn counter_of(stat: &Stat) -> i32 {
    // A stat's `cversion` counts both creations and deletions of children.
    (stat.cversion.wrapping_add(stat.num_children) as u32 / 2) as i32
}

#[derive(Debug, Default)]
struct ParentSequenceCounter {
    /// The number of children that will be copied.
    children: i32,
    /// The highest sequence number in the children's names.
    highest_sequence: Option<i32>,
    /// The counter in the source, or 0 if the input has none. It is set when the znode is written.
    source_counter: Option<i32>,
    /// Whether to raise the counter even if there are no sequential children.
    is_required: bool,
}

impl ParentSequenceCounter {
    fn needs_counter(&self) -> bool {
        self.is_required || self.highest_sequence.is_some()
    }
}

/// The sequence counters of a copy's parent znodes, keyed by destination path.
#[derive(Debug, Default)]
pub struct SequenceCounters(BTreeMap<String, ParentSequenceCounter>);

impl SequenceCounters {
    /// Registers a znode that will be created. All znodes must be registered before the first is
    /// written.
    pub fn register(&mut self, path: &str) {
        if path != "/" {
            let digits = path.get(path.len().saturating_sub(10)..);
            let number = digits.filter(|digits| digits.bytes().all(|byte| byte.is_ascii_digit()));
            let parent = self.0.entry(parent(path).to_owned()).or_default();
            parent.children += 1;
            parent.highest_sequence =
                parent.highest_sequence.max(number.and_then(|digits| digits.parse().ok()));
        }
    }

    /// Marks an existing znode's counter to be raised even if it gets no sequential children.
    pub fn require(&mut self, path: &str) {
        self.0.entry(path.to_owned()).or_default().is_required = true;
    }

    /// Records the source counter of a znode that may already exist, if it will get children.
    pub fn record_source_counter(&mut self, path: &str, counter: i32) {
        if let Some(parent) = self.0.get_mut(path) {
            parent.source_counter = Some(counter);
        }
    }

    /// Returns the initial counter that makes a znode reach `counter` once its children are
    /// created.
    pub fn initial_counter(&mut self, path: &str, counter: i32) -> i32 {
        if counter == 0 && !self.0.contains_key(path) {
            return 0;
        }
        let parent = self.0.entry(path.to_owned()).or_default();
        parent.source_counter = Some(counter);
        (counter - parent.children).max(0)
    }

    /// Raises counters that are too low after the copy, and warns about any that cannot be raised.
    ///
    /// Returns whether a sequential create could fail in the copy although it would succeed in the
    /// source.
    pub fn raise_low_counters(&self, conn: &ClientSession) -> Result<bool> {
        // Skip parents that have only unnumbered children, because they do not use their counter.
        let is_relevant = |parent: &ParentSequenceCounter| {
            parent.source_counter.is_some() && (parent.needs_counter() || parent.children == 0)
        };
        let parents = self.0.iter().filter(|(_, parent)| is_relevant(parent)).map(Ok);

        let mut raised = Vec::new();
        let mut low = Vec::new();
        let mut unknown = Vec::new();
        let mut may_fail = false;
        for started in pipelined(parents, |_| 0, |(path, _)| conn.start_stat(path)) {
            let ((path, parent), reply) = started?;
            let actual = match reply.wait() {
                // The counter cannot be checked if the znode is unreadable or has been deleted.
                Err(failure) if matches!(failure.code, Some(Code::NO_AUTH | Code::NO_NODE)) => {
                    continue;
                }
                stat => counter_of(&stat?),
            };
            let source_counter = parent.source_counter.unwrap_or(0);
            let may_collide = parent.highest_sequence >= Some(actual);
            let may_raise =
                parent.needs_counter() && source_counter - actual - parent.children <= RAISED_MAX;
            if source_counter == 0 && may_collide {
                unknown.push(path.to_string());
            } else if actual < source_counter
                && may_raise
                && raise(conn, path, source_counter - actual)?
            {
                raised.push(path.to_string());
            } else if actual < source_counter {
                low.push(format!("{path} ({actual}, not {source_counter})"));
                may_fail |= may_collide;
            }
        }

        let message = "sequence counters were raised by creating and deleting a child";
        warn_about_paths(raised, message, "");
        let message = "sequence counters are lower than in the source, so a sequential create may \
                       repeat a number or fail";
        let remedy = "; to preserve them, copy to a new path on an ensemble whose servers all \
                      run this version of zk-agent";
        warn_about_paths(low, message, remedy);
        let message = "the input has numbered children but no sequence counter, so a sequential \
                       create may fail under these znodes";
        let remedy = "; export again with this version of zkctl, or add a `counter` field";
        warn_about_paths(unknown, message, remedy);
        Ok(may_fail)
    }
}

/// Raises a counter by `amount`. Returns false if the server rejects the writes, for example
/// because of the parent's ACL.
fn raise(conn: &ClientSession, parent: &str, amount: i32) -> Result<bool> {
    let path = child(parent, &format!("zkctl-counter-{}", std::process::id()));
    let acl = Acl::open();
    let mut remaining = amount as usize;
    while remaining > 0 {
        let count = remaining.min(RAISE_BATCH_BYTES.div_ceil(path.len()));
        let create =
            || Write::Create { path: &path, data: None, acl: &acl, mode: Mode::Persistent };
        let writes: Vec<_> =
            (0..count).flat_map(|_| [create(), Write::Delete(&path, -1)]).collect();
        if conn.multi(&writes)?.last() != Some(&Outcome::Deleted) {
            return Ok(false);
        }
        remaining -= count;
    }
    Ok(true)
}

/// Prints a warning that lists the first few `paths`. Does nothing if `paths` is empty.
pub fn warn_about_paths(mut paths: Vec<String>, message: &str, remedy: &str) {
    if let Some(more @ 1..) = paths.len().checked_sub(LISTED_MAX) {
        paths.splice(LISTED_MAX.., [format!("and {more} more")]);
    }
    if !paths.is_empty() {
        print_notice(&format!("{message}: {}{remedy}", paths.join(", ")));
    }
}
