//! Tracks and checks quotas, which are stored as text in znodes under `/zookeeper/quota`.
//!
//! The limits for `/a` are in `/zookeeper/quota/a/zookeeper_limits`, and its usage is in the
//! sibling `zookeeper_stats`. Each server tracks usage locally, so updating it does not change any
//! stat. Malformed text is treated as unset, whereas ZooKeeper fails on it.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};

use zk_wire::path;

use super::data_tree::DataTree;

const QUOTA_ROOT: &str = "/zookeeper/quota";
const LIMITS: &str = "zookeeper_limits";
const STATS: &str = "zookeeper_stats";

/// The values in a quota's limits or stats znode. A value of -1 means unset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuotaValues {
    values: BTreeMap<String, i64>,
}

impl QuotaValues {
    /// Parses text such as `count=5,bytes=-1=;byteHardLimit=100`. Any key may be omitted.
    pub fn parse(text: &[u8]) -> QuotaValues {
        let text = String::from_utf8_lossy(text);
        let mut values = BTreeMap::new();
        for part in text.split([',', ';']).filter(|part| !part.is_empty()) {
            let mut pieces = part.split('=');
            let key = pieces.next().unwrap_or("");
            let value = pieces.next().unwrap_or("").parse().unwrap_or(-1);
            values.insert(key.to_owned(), value);
        }
        QuotaValues { values }
    }

    /// Creates the contents of a stats znode.
    pub fn usage(count: i64, bytes: i64) -> QuotaValues {
        QuotaValues { values: [("count".to_owned(), count), ("bytes".to_owned(), bytes)].into() }
    }

    /// Returns the value for `key`, or -1 if it is unset.
    pub fn get(&self, key: &str) -> i64 {
        self.values.get(key).copied().unwrap_or(-1)
    }

    fn add(&mut self, key: &str, delta: i64) {
        let value = self.get(key).wrapping_add(delta);
        self.values.insert(key.to_owned(), value);
    }

    /// Formats the values exactly as ZooKeeper does.
    pub fn text(&self) -> String {
        let mut text = format!("count={},bytes={}", self.get("count"), self.get("bytes"));
        let more = self.values.iter().filter(|(key, _)| *key != "count" && *key != "bytes");
        for (number, (key, value)) in more.enumerate() {
            text.push_str(if number == 0 { "=;" } else { ";" });
            text.push_str(&format!("{key}={value}"));
        }
        text
    }
}

/// Returns whether this znode would crash a ZooKeeper server.
///
/// A limits znode directly under the quota root causes a crash immediately and at every startup.
/// Malformed text causes a crash on the next write to the quota's subtree.
pub fn crashes_zookeeper(path: &str, data: Option<&[u8]>) -> bool {
    let Some(rest) = path.strip_prefix(QUOTA_ROOT) else { return false };
    match split_quota_path(path) {
        Some((_, LIMITS | STATS)) => !data.is_some_and(zookeeper_can_parse),
        _ => rest.strip_prefix('/') == Some(LIMITS),
    }
}

fn zookeeper_can_parse(text: &[u8]) -> bool {
    let Ok(text) = std::str::from_utf8(text) else { return false };
    let parse_value = |part: &str| {
        let (_, value) = part.split_once('=')?;
        value.split('=').next()?.parse::<i64>().ok()
    };
    let text = text.trim_end_matches([',', ';']);
    text.is_empty() || text.split([',', ';']).all(|part| parse_value(part).is_some())
}

/// The result of a quota check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuotaVerdict {
    /// The change is within all limits.
    Within,
    /// The change exceeds a soft limit, so it is allowed with a warning.
    Soft,
    /// The change exceeds a hard limit and must be rejected.
    Hard,
}

impl DataTree {
    fn find_quota_znode(&self, prefix: &str, kind: &str) -> Option<(String, u32)> {
        let path = format!("{QUOTA_ROOT}{prefix}/{kind}");
        let number = self.find(&path)?;
        Some((path, number))
    }

    /// Iterates over the path, limits and usage of each quota whose path sorts after `after`.
    pub fn quotas_after(
        &self,
        after: &str,
    ) -> impl Iterator<Item = (&str, QuotaValues, QuotaValues)> {
        let later = self.quotas.prefixes.range::<str, _>((Excluded(after), Unbounded));
        later.map(|prefix| {
            let [limits, usage] = [LIMITS, STATS].map(|kind| {
                let data =
                    self.find_quota_znode(prefix, kind).and_then(|(_, number)| self.data(number));
                QuotaValues::parse(data.unwrap_or(&[]))
            });
            (prefix.as_str(), limits, usage)
        })
    }

    /// Adjusts the usage of the quota that covers `path` by `count` znodes and `bytes` bytes.
    pub(super) fn adjust_quota_usage(&mut self, path: &str, count: i64, bytes: i64) {
        let Some(prefix) = self.quotas.prefix(path) else { return };
        let Some((stats, number)) = self.find_quota_znode(prefix, STATS) else { return };
        let mut usage = QuotaValues::parse(self.data(number).unwrap_or(&[]));
        usage.add("count", count);
        usage.add("bytes", bytes);
        let text = usage.text();
        self.replace_data(number, &stats, Some(text.as_bytes()), |_| {});
    }

    /// Enables a quota if the new znode is a limits znode, or recounts it for a stats znode.
    pub(super) fn quota_created(&mut self, path: &str) {
        let Some((subtree, name)) = split_quota_path(path) else { return };
        match name {
            LIMITS => {
                self.quotas.prefixes.insert(subtree.to_owned());
            }
            STATS => self.recount(subtree),
            _ => {}
        }
    }

    /// Disables a quota if the deleted znode was its limits znode.
    pub(super) fn quota_deleted(&mut self, path: &str) {
        if let Some((subtree, LIMITS)) = split_quota_path(path) {
            self.quotas.prefixes.remove(subtree);
        }
    }

    /// Recomputes the usage of a subtree and writes it to the stats znode.
    fn recount(&mut self, subtree: &str) {
        let Some((stats, stats_number)) = self.find_quota_znode(subtree, STATS) else { return };
        let mut count = 0i64;
        let mut bytes = 0i64;
        let mut stack: Vec<u32> = self.find(subtree).into_iter().collect();
        while let Some(number) = stack.pop() {
            count += 1;
            bytes += self.node(number).data_bytes() as i64;
            stack.extend(self.children(number));
        }
        let text = QuotaValues::usage(count, bytes).text();
        self.replace_data(stats_number, &stats, Some(text.as_bytes()), |_| {});
    }

    /// Enables every quota and recomputes its usage after the tree has been loaded.
    pub fn restore_quotas(&mut self) {
        let Some(root) = self.find(QUOTA_ROOT) else { return };
        let mut stack = vec![root];
        let mut limits = Vec::new();
        while let Some(number) = stack.pop() {
            if self.name(number) == LIMITS && self.node(number).children == 0 {
                limits.push(self.path(number));
            }
            stack.extend(self.children(number));
        }

        for path in limits {
            let Some((subtree, LIMITS)) = split_quota_path(&path) else { continue };
            self.quotas.prefixes.insert(subtree.to_owned());
            self.recount(subtree);
        }
    }

    /// Returns the paths of the limits znodes that would crash a ZooKeeper server.
    pub fn limits_that_crash_zookeeper(&self) -> Vec<String> {
        let prefixes = std::iter::once("").chain(self.quotas.prefixes());
        let paths = prefixes.map(|prefix| format!("{QUOTA_ROOT}{prefix}/{LIMITS}"));
        let breaks = |path: &String| {
            self.find(path).is_some_and(|number| crashes_zookeeper(path, self.data(number)))
        };
        paths.filter(breaks).collect()
    }

    /// Checks whether a change would exceed a quota. Like ZooKeeper, this ignores pending changes.
    pub fn check_quota(&self, path: &str, count: i64, bytes: i64) -> QuotaVerdict {
        let Some(prefix) = self.quotas.prefix(path) else { return QuotaVerdict::Within };
        let Some((_, limits)) = self.find_quota_znode(prefix, LIMITS) else {
            return QuotaVerdict::Within;
        };
        let limits = QuotaValues::parse(self.data(limits).unwrap_or(&[]));
        // Without a stats znode the limits are not enforced.
        let Some((_, stats)) = self.find_quota_znode(prefix, STATS) else {
            return QuotaVerdict::Within;
        };
        let usage = QuotaValues::parse(self.data(stats).unwrap_or(&[]));

        let mut verdict = QuotaVerdict::Within;
        for (delta, used, soft, hard) in [
            (count, usage.get("count"), limits.get("count"), limits.get("countHardLimit")),
            (bytes, usage.get("bytes"), limits.get("bytes"), limits.get("byteHardLimit")),
        ] {
            let limit = if hard > -1 { hard } else { soft };
            if delta != 0 && limit > -1 && used.saturating_add(delta) > limit {
                if hard > -1 {
                    return QuotaVerdict::Hard;
                }
                verdict = QuotaVerdict::Soft;
            }
        }
        verdict
    }
}

/// Splits a path such as `/zookeeper/quota/a/b/zookeeper_limits` into the subtree (`/a/b`) and the
/// znode name.
fn split_quota_path(path: &str) -> Option<(&str, &str)> {
    let rest = path.strip_prefix(QUOTA_ROOT)?;
    let subtree = path::parent(rest)?;
    subtree.starts_with('/').then(|| (subtree, path::name(rest)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quota_values_and_paths_are_parsed_and_formatted() {
        for text in ["count=5,bytes=-1", "count=5,bytes=-1=;byteHardLimit=100;countHardLimit=10"] {
            assert_eq!(QuotaValues::parse(text.as_bytes()).text(), text);
        }
        assert_eq!(QuotaValues::parse(b"garbage").get("count"), -1);
        assert_eq!(QuotaValues::parse(b"count=,bytes=7").text(), "count=-1,bytes=7");
        assert_eq!(split_quota_path("/zookeeper/quota/a/zookeeper_limits"), Some(("/a", LIMITS)));
        assert_eq!(split_quota_path("/zookeeper/quota/zookeeper_limits"), None);
    }

    #[test]
    fn quota_znodes_that_crash_zookeeper_are_detected() {
        let limits = "/zookeeper/quota/a/zookeeper_limits";
        for text in ["", "count=5,bytes=-1", "count=5,bytes=-1=;byteHardLimit=100;", "x=1"] {
            assert!(!crashes_zookeeper(limits, Some(text.as_bytes())), "{text}");
        }
        for text in ["5", "count=", "count=5,bytes", "count=many,bytes=-1", ",count=5"] {
            assert!(crashes_zookeeper(limits, Some(text.as_bytes())), "{text}");
        }
        assert!(crashes_zookeeper(limits, None));
        assert!(crashes_zookeeper("/zookeeper/quota/zookeeper_limits", Some(b"count=5,bytes=-1")));
        for path in ["/a", "/zookeeper/quota", "/zookeeper/quota/a", "/zookeeper/quotas"] {
            assert!(!crashes_zookeeper(path, None), "{path}");
        }
    }
}
