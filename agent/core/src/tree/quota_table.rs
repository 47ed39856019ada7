//! Finds the quota that applies to a path.

use std::collections::BTreeSet;
use std::ops::Bound;

/// Which subtrees have limits.
#[derive(Debug, Default)]
pub struct Quotas {
    pub(super) prefixes: BTreeSet<String>,
}

impl Quotas {
    /// The deepest subtree with limits that this path is in. "/" never counts.
    pub(super) fn prefix<'a>(&self, path: &'a str) -> Option<&'a str> {
        if self.prefixes.is_empty() {
            return None;
        }
        let mut ancestor = path;
        while ancestor.len() > 1 {
            let predecessor = self
                .prefixes
                .range::<str, _>((Bound::Unbounded, Bound::Included(ancestor)))
                .next_back()?;
            if predecessor == ancestor {
                return Some(ancestor);
            }
            // An ancestor with limits sorts no later than `before`, so that begins with it too.
            let common_bytes =
                predecessor.bytes().zip(ancestor.bytes()).take_while(|(a, b)| a == b).count();
            let slash = ancestor.bytes().take(common_bytes + 1).rposition(|byte| byte == b'/')?;
            ancestor = &ancestor[..slash];
        }
        None
    }

    /// The subtrees with limits.
    pub fn prefixes(&self) -> impl Iterator<Item = &str> {
        self.prefixes.iter().map(String::as_str)
    }
}

#[cfg(test)]
mod tests {
    use zk_wire::path;

    use super::*;

    #[test]
    fn the_deepest_ancestor_with_limits_is_found() {
        let mut rng = crate::hash::Rng::new(1);
        let mut path = || -> String {
            (0..=rng.below(4))
                .map(|_| ["/a", "/a-", "/ab", "/\u{e4}", "/\u{f6}"][rng.below(5) as usize])
                .collect()
        };
        for _ in 0..300 {
            let quotas = Quotas { prefixes: (0..30).map(|_| path()).collect() };
            let path = path();
            let mut above = std::iter::successors(Some(&*path), |at| path::parent(at));
            assert_eq!(quotas.prefix(&path), above.find(|at| quotas.prefixes.contains(*at)));
        }
    }
}
