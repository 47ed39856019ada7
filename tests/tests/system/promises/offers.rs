//! Reads, compares and records the lists of `tests/fixtures/offers`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use zk_tests::program::root;

const OFFERS: &str = "tests/fixtures/offers";

/// Each is `name` or `scope: name`.
pub type Names = BTreeSet<String>;

/// A file of the repository.
pub fn read(path: impl AsRef<Path>) -> String {
    let path = root().join(path);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn list(folder: impl AsRef<Path>) -> impl Iterator<Item = PathBuf> {
    fs::read_dir(root().join(folder)).unwrap().map(|entry| entry.unwrap().path())
}

/// Returns the source code below a directory, without its tests.
pub fn sources(folder: impl AsRef<Path>) -> String {
    let code = |path: PathBuf| {
        if path.is_dir() {
            sources(path)
        } else {
            read(path).split("\nmod tests {").next().unwrap().to_owned()
        }
    };
    list(folder).filter(|path| !path.to_string_lossy().ends_with("tests.rs")).map(code).collect()
}

/// Returns the text of one of the previous release's lists.
pub fn released(file: &str) -> String {
    read(Path::new(OFFERS).join(file))
}

/// Parses a list: each line is `name`, or `scope: name name ...`.
pub fn parse(text: &str) -> Names {
    let mut found = Names::new();
    for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        match line.split_once(": ") {
            Some((scope, names)) => {
                found.extend(names.split(' ').map(|name| format!("{scope}: {name}")))
            }
            None => found.extend([line.to_owned()]),
        }
    }
    found
}

/// Checks that every name in a list of the previous release is among today's.
pub fn check(file: &str, today: &Names) {
    record(file, today);
    check_contains(file, today, &parse(&released(file)));
}

/// Checks that the names from `file` are among today's.
pub fn check_contains(file: &str, today: &Names, offered: &Names) {
    assert!(!offered.is_empty(), "{file} lists nothing");
    let gone: Vec<&String> = offered.difference(today).collect();
    assert!(gone.is_empty(), "{file} lists what is gone: {gone:#?}");
}

/// Replaces a list with today's names if `ZK_RECORD_OFFERS` is set.
pub fn record(file: &str, today: &Names) {
    if std::env::var_os("ZK_RECORD_OFFERS").is_none() {
        return;
    }
    let mut lines = BTreeMap::new();
    for entry in today {
        let (scope, name) = entry.split_at(entry.find(": ").map_or(entry.len(), |at| at + 1));
        lines.entry(scope).or_insert_with(|| scope.trim_end().to_owned()).push_str(name);
    }
    let text: String = lines.into_values().map(|line| line + "\n").collect();
    fs::write(root().join(OFFERS).join(file), text).unwrap();
}
