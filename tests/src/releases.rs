//! Lists the commits of our earlier releases, which `tests/releases.txt` names.

/// Returns all releases, oldest first.
pub fn all() -> Vec<&'static str> {
    include_str!("../releases.txt").lines().collect()
}

pub fn latest() -> &'static str {
    all().pop().expect("the list is not empty")
}
