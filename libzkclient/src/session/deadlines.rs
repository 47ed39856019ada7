//! Orders the timeouts of outstanding requests.
//!
//! Most requests have the same timeout and are answered in order, so a queue handles them in
//! constant time. Only the exceptions go into a tree.

use std::collections::{BTreeSet, VecDeque};

/// The time at which a request times out, and its ticket number.
type Deadline = (u64, u64);

/// A sorted set of deadlines.
#[derive(Debug, Default)]
pub(super) struct DeadlineSet {
    /// The deadlines that were inserted in ascending order.
    ascending: VecDeque<Deadline>,
    others: BTreeSet<Deadline>,
}

impl DeadlineSet {
    pub(super) fn insert(&mut self, deadline: Deadline) {
        if self.ascending.back().is_none_or(|last| *last < deadline) {
            self.ascending.push_back(deadline);
        } else {
            self.others.insert(deadline);
        }
    }

    pub(super) fn remove(&mut self, deadline: Deadline) {
        // Earlier deadlines move to the tree, which happens to each at most once. Removing from the
        // middle of the queue would make a series of cancellations quadratic.
        while let Some(first) = self.ascending.front().copied()
            && first <= deadline
        {
            self.ascending.pop_front();
            if first == deadline {
                return;
            }
            self.others.insert(first);
        }
        self.others.remove(&deadline);
    }

    pub(super) fn first(&self) -> Option<Deadline> {
        self.ascending.front().into_iter().chain(self.others.first()).min().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::session::hosts::SeededRng;

    impl DeadlineSet {
        pub(in crate::session) fn to_set(&self) -> BTreeSet<Deadline> {
            self.ascending.iter().chain(&self.others).copied().collect()
        }
    }

    #[test]
    fn it_behaves_like_a_sorted_set() {
        let mut rng = SeededRng::new(1);
        let mut deadlines = DeadlineSet::default();
        let mut expected = BTreeSet::new();
        for ticket in 0..2000 {
            let deadline = (ticket + rng.draw() % 4, ticket);
            deadlines.insert(deadline);
            expected.insert(deadline);
            if let Some(removed) = expected.iter().nth(rng.below(10)).copied() {
                deadlines.remove(removed);
                expected.remove(&removed);
            }
            assert_eq!(deadlines.first(), expected.first().copied());
            assert_eq!(deadlines.to_set(), expected);
        }
    }
}
