//! Finds the quota that applies to a path.

use std::collections::BTreeSet;
use std::ops::Bound;

/// The root paths of all subtrees that have a quota.
#[derive(Debug, Default)]
pub struct QuotaTable {
    pub(super) prefixes: BTreeSet<String>,
}

impl QuotaTable {
    /// Returns the deepest subtree with a quota that contains `path`. A quota on `/` is ignored.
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
            // Any higher ancestor that has a quota sorts at or before `predecessor`, so it must be
            // a prefix of both paths.
            let common_bytes =
                predecessor.bytes().zip(ancestor.bytes()).take_while(|(a, b)| a == b).count();
            let slash = ancestor.bytes().take(common_bytes + 1).rposition(|byte| byte == b'/')?;
            ancestor = &ancestor[..slash];
        }
        None
    }

    /// Iterates over the paths that have a quota, in sorted order.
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
        let mut rng = crate::hash::SeededRng::new(1);
        let mut path = || -> String {
            (0..=rng.below(4))
                .map(|_| ["/a", "/a-", "/ab", "/\u{e4}", "/\u{f6}"][rng.below(5) as usize])
                .collect()
        };
        for _ in 0..300 {
            let quotas = QuotaTable { prefixes: (0..30).map(|_| path()).collect() };
            let path = path();
            let mut above = std::iter::successors(Some(&*path), |at| path::parent(at));
            assert_eq!(quotas.prefix(&path), above.find(|at| quotas.prefixes.contains(*at)));
        }
    }
}
