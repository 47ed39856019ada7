//! Names and orders the ephemeral sequential znodes that contend for a lock.
//!
//! Names follow Curator's format, `_c_<id>-<label>-<number>`, so that both libraries can share an
//! exclusive lock. The ID is chosen before the znode is created. If the reply is lost, the client
//! uses the ID to find out whether the znode exists.

use crate::error::{Error, Result};

/// The number of digits that the server appends to the name of a sequential znode.
const SEQUENCE_DIGITS: usize = 10;

/// The label of kazoo's `ReadLock`.
const KAZOO_READER: &str = "__rlock__";

/// The kind of access that a contender asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LockKind {
    /// An exclusive lock, or the leadership of an election.
    Exclusive,
    /// Shared access to a read-write lock.
    Read,
    /// Exclusive access to a read-write lock.
    Write,
    /// One permit of a semaphore. All contenders must specify the same total number of permits.
    Semaphore(usize),
}

/// The contenders that prevent a client from acquiring the lock.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum LockBlocker<'a> {
    /// No contender is in the way, so the lock is acquired.
    Nothing,
    /// The client must wait for the contender with this name to leave.
    One(&'a str),
    /// The client must wait for any earlier contender to leave.
    AnyEarlier,
}

impl LockKind {
    pub(crate) fn check(self) -> Result<()> {
        if self == LockKind::Semaphore(0) {
            return Err(Error::argument("permits", "must be at least 1, not 0"));
        }
        Ok(())
    }

    fn label(self) -> &'static str {
        match self {
            LockKind::Exclusive => "lock",
            LockKind::Read => "__READ__",
            LockKind::Write => "__WRIT__",
            LockKind::Semaphore(_) => "lease",
        }
    }

    /// Returns the name of a contender's znode without the sequence number.
    pub(super) fn name_prefix(self, id: u128) -> String {
        format!("_c_{}-{}-", format_id(id), self.label())
    }

    /// Returns which of the lock's `children` the contender named `own` has to wait for.
    pub(super) fn blocker<'a>(
        self,
        own: &str,
        children: impl Iterator<Item = &'a str>,
    ) -> LockBlocker<'a> {
        let own_position = position(own);
        let earlier = children.filter_map(position).filter(|other| Some(*other) < own_position);
        // A contender of another kind or of an unknown library is treated as exclusive.
        let may_share = |name: &str| match self {
            LockKind::Exclusive | LockKind::Write => false,
            LockKind::Read => has_label(name, self.label()) || has_label(name, KAZOO_READER),
            LockKind::Semaphore(_) => has_label(name, self.label()),
        };
        let mut earlier_count = 0;
        let earlier = earlier.inspect(|_| earlier_count += 1);
        match (earlier.filter(|(_, name)| !may_share(name)).max(), self) {
            (Some((_, name)), _) => LockBlocker::One(name),
            (None, LockKind::Semaphore(permits)) if earlier_count >= permits => {
                LockBlocker::AnyEarlier
            }
            (None, _) => LockBlocker::Nothing,
        }
    }
}

/// Formats an ID like a UUID.
pub(crate) fn format_id(id: u128) -> String {
    let hex = format!("{id:032x}");
    format!("{}-{}-{}-{}-{}", &hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..])
}

/// Returns the contenders among a lock's children in order of arrival.
pub(crate) fn sorted_contenders(mut children: Vec<String>) -> Vec<String> {
    children.retain(|name| position(name).is_some());
    children.sort_by(|first, second| position(first).cmp(&position(second)));
    children
}

/// Returns the sort key of a contender, or `None` if the name has no complete sequence number.
fn position(name: &str) -> Option<(u64, &str)> {
    let digits = name.get(name.len().checked_sub(SEQUENCE_DIGITS)?..)?;
    Some((digits.parse().ok()?, name))
}

fn has_label(name: &str, label: &str) -> bool {
    let stem = &name[..name.len() - SEQUENCE_DIGITS];
    // Curator's read-write locks and kazoo omit the dash before the number.
    stem.trim_end_matches('-').ends_with(label)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_with_a_complete_sequence_number_contend() {
        let names = ["a-lock-0000000010", "shard0", "b7-0000000002", "é123456789", "c90000000001"];
        let sorted = sorted_contenders(names.map(str::to_owned).into());
        assert_eq!(sorted, ["c90000000001", "b7-0000000002", "a-lock-0000000010"]);
        let blocker = |own| LockKind::Exclusive.blocker(own, names.into_iter());
        assert_eq!(blocker("c90000000001"), LockBlocker::Nothing);
        assert_eq!(blocker("a-lock-0000000010"), LockBlocker::One("b7-0000000002"));
    }

    #[test]
    fn only_readers_share_with_readers_and_permits_with_permits() {
        let readers = ["_c_a-__READ__-", "_c_a-__READ__", "a__rlock__"];
        let writers = ["_c_a-__WRIT__-", "_c_a-__WRIT__", "_c_a-lock-", "_c_a-latch-", "a__lock__"];
        let permit = "_c_a-lease-";
        for prefix in readers.into_iter().chain(writers).chain([permit]) {
            let earlier = format!("{prefix}0000000001");
            let is_granted = |kind: LockKind| {
                kind.blocker("own-0000000002", [&*earlier].into_iter()) == LockBlocker::Nothing
            };
            assert_eq!(is_granted(LockKind::Read), readers.contains(&prefix), "{prefix}");
            assert_eq!(is_granted(LockKind::Semaphore(2)), prefix == permit, "{prefix}");
            assert!(!is_granted(LockKind::Semaphore(1)), "{prefix}");
            assert!(!is_granted(LockKind::Write), "{prefix}");
        }
    }

    #[test]
    fn names_follow_the_format_of_curator() {
        let prefix = LockKind::Exclusive.name_prefix(0x0123_4567_89ab_cdef_0011_2233_4455_6677);
        assert_eq!(prefix, "_c_01234567-89ab-cdef-0011-223344556677-lock-");
    }
}
