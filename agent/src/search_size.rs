//! Chooses between the short and the long form of a test that searches many cases.
//!
//! The `zk-tests` crate includes this file too.

/// Returns `long` if `ZK_LONG_SEARCHES` is set, as it is in `.ci/run full`, and `short` otherwise.
pub fn search_size<T>(short: T, long: T) -> T {
    if std::env::var_os("ZK_LONG_SEARCHES").is_some() { long } else { short }
}
