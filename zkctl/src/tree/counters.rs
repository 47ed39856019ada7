//! Keeps the sequence counters of copied parents, so that a copied queue goes on with its next number.
//!
//! Each child that is created raises its parent's counter. So restoreZnode creates a parent with its
//! counter less the children that will follow. A counter is still too low in the end if the server lacks
//! that operation, the parent existed, or children left the source meanwhile. Where numbered children
//! are in its way, it is then raised by creating and deleting a child.

use std::collections::BTreeMap;

use zk_wire::{Acl, Code, Stat};
use zkclient::calls::Mode;
use zkclient::multi::{Outcome, Write};

use crate::base::failure::Result;
use crate::base::reasons::parent;
use crate::output::printer::remark;
use crate::session::conn::Conn;
use crate::session::context::child;

/// Stats that are asked for at once.
const STAT_BATCH_SIZE: usize = 200;
/// A counter is raised by at most this much more than its parent has children.
const RAISED_MAX: i32 = 100_000;
/// Bytes of the paths in one multi that raises a counter.
const RAISE_BATCH_BYTES: usize = 20 << 10;
/// Parents that a remark names.
const LISTED_MAX: usize = 10;

/// The sequence number of a znode's next child.
pub fn counter_of(stat: &Stat) -> i32 {
    // The cversion of a stat counts creations and deletions.
    (stat.cversion.wrapping_add(stat.num_children) as u32 / 2) as i32
}

#[derive(Debug, Default)]
struct ParentCounter {
    /// The children that it will get.
    children: i32,
    /// The highest sequence number in their names.
    highest_sequence: Option<i32>,
    /// Its counter in the source, once it is written; 0 if the input has none.
    source_counter: Option<i32>,
    /// Its counter is raised even without numbered children.
    is_required: bool,
}

impl ParentCounter {
    fn needs_counter(&self) -> bool {
        self.is_required || self.highest_sequence.is_some()
    }
}

/// The parents of one copy, by their paths in the target.
#[derive(Debug, Default)]
pub struct Counters(BTreeMap<String, ParentCounter>);

impl Counters {
    /// Notes a znode that will be created. All are noted before the first is written.
    pub fn expect(&mut self, path: &str) {
        if path != "/" {
            let digits = path.get(path.len().saturating_sub(10)..);
            let number = digits.filter(|digits| digits.bytes().all(|byte| byte.is_ascii_digit()));
            let parent = self.0.entry(parent(path).to_owned()).or_default();
            parent.children += 1;
            parent.highest_sequence =
                parent.highest_sequence.max(number.and_then(|digits| digits.parse().ok()));
        }
    }

    /// Notes an existing znode whose counter must be raised, whatever children it gets.
    pub fn require(&mut self, path: &str) {
        self.0.entry(path.to_owned()).or_default().is_required = true;
    }

    /// Notes the counter of a znode that may exist already, in case that it gets children.
    pub fn keep(&mut self, path: &str, counter: i32) {
        if let Some(parent) = self.0.get_mut(path) {
            parent.source_counter = Some(counter);
        }
    }

    /// The counter that a znode must be created with, to have `counter` in the end.
    pub fn first(&mut self, path: &str, counter: i32) -> i32 {
        if counter == 0 && !self.0.contains_key(path) {
            return 0;
        }
        let parent = self.0.entry(path.to_owned()).or_default();
        parent.source_counter = Some(counter);
        (counter - parent.children).max(0)
    }

    /// After the copy: raises the counters that are too low, and warns of those that stay so. Returns
    /// whether a sequential create can fail in the copy although it cannot in the source.
    pub fn settle(&self, conn: &Conn) -> Result<bool> {
        // A parent whose children have no numbers is not one of sequential znodes.
        let is_relevant = |parent: &ParentCounter| {
            parent.source_counter.is_some() && (parent.needs_counter() || parent.children == 0)
        };
        let parents: Vec<_> = self.0.iter().filter(|(_, parent)| is_relevant(parent)).collect();

        let mut raised = Vec::new();
        let mut low = Vec::new();
        let mut unknown = Vec::new();
        let mut may_fail = false;
        for batch in parents.chunks(STAT_BATCH_SIZE) {
            let replies =
                batch.iter().map(|(path, _)| conn.start_stat(path)).collect::<Result<Vec<_>>>()?;
            for (reply, (path, parent)) in replies.into_iter().zip(batch) {
                let actual = match reply.wait() {
                    // A copy that this session may not read, or that is deleted again, cannot be checked.
                    Err(failure) if matches!(failure.code, Some(Code::NO_AUTH | Code::NO_NODE)) => {
                        continue;
                    }
                    stat => counter_of(&stat?),
                };
                let source_counter = parent.source_counter.unwrap_or(0);
                let may_collide = parent.highest_sequence >= Some(actual);
                let may_raise = parent.needs_counter()
                    && source_counter - actual - parent.children <= RAISED_MAX;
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
        }

        name(raised, "sequence counters were raised by creating and deleting a child", "");
        let message = "sequence counters are lower than in the source, so a sequential create may repeat \
                    a number or fail";
        name(low, message, "; copy to a new path on zk-agent, whose leader has this version too");
        let message =
            "the input has numbered children but no counter, so a sequential create may fail below";
        name(unknown, message, "; export again with this version, or add the field counter");
        Ok(may_fail)
    }
}

/// Raises a counter by this much. Returns false if the server refuses, as for a lack of permissions.
fn raise(conn: &Conn, parent: &str, amount: i32) -> Result<bool> {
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

/// Prints a remark that names the first of these znodes, if there are any.
pub fn name(mut paths: Vec<String>, message: &str, remedy: &str) {
    if let Some(more @ 1..) = paths.len().checked_sub(LISTED_MAX) {
        paths.splice(LISTED_MAX.., [format!("and {more} more")]);
    }
    if !paths.is_empty() {
        remark(&format!("{message}: {}{remedy}", paths.join(", ")));
    }
}
