//! Identifies ZooKeeper's files in a `version-2` directory by their names.
//!
//! The valid names are `log.<hex zxid>` and `snapshot.<hex zxid>[.gz|.snappy]`. ZooKeeper also
//! accepts other names, because it ignores everything after a second dot. zk-agent reports such
//! files but never reads them.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use zk_config::stored_data::ZOOKEEPER_GUARD;
use zk_wire::Zxid;

/// The compression format of a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SnapshotCompression {
    Plain,
    Gzip,
    /// The stream format of snappy-java.
    Snappy,
}

/// The ZooKeeper files in one directory. Logs and snapshots are sorted by ascending zxid.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ZooKeeperFiles {
    /// The transaction logs, each with the zxid of its first record.
    pub logs: Vec<(Zxid, PathBuf)>,
    /// The snapshots, each with the zxid at which it was started.
    pub snapshots: Vec<(Zxid, PathBuf, SnapshotCompression)>,
    /// Files with nonstandard names, which ZooKeeper would read but zk-agent ignores.
    pub nonstandard: Vec<PathBuf>,
}

/// The type of a file, as indicated by its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ParsedFileName {
    Log(Zxid),
    Snapshot(Zxid, SnapshotCompression),
    Nonstandard,
    Other,
}

impl ZooKeeperFiles {
    /// Lists the ZooKeeper files in `dir`. A missing directory is treated as empty.
    pub fn list(dir: &Path) -> io::Result<ZooKeeperFiles> {
        let mut files = ZooKeeperFiles::default();
        let entries = match fs::read_dir(dir) {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(files),
            Err(error) => return Err(error),
        };
        for entry in entries {
            let entry = entry?;
            let path = entry.path();
            match parse(&entry.file_name().to_string_lossy()) {
                ParsedFileName::Log(zxid) => files.logs.push((zxid, path)),
                ParsedFileName::Snapshot(zxid, compression) => {
                    files.snapshots.push((zxid, path, compression))
                }
                ParsedFileName::Nonstandard => files.nonstandard.push(path),
                ParsedFileName::Other => {}
            }
        }
        files.logs.sort();
        files.snapshots.sort();
        files.nonstandard.sort();
        Ok(files)
    }

    /// Returns whether there are no logs and no snapshots.
    pub fn is_empty(&self) -> bool {
        self.logs.is_empty() && self.snapshots.is_empty()
    }

    /// Returns the highest zxid in any file name.
    pub fn highest_zxid(&self) -> Option<Zxid> {
        let log = self.logs.last().map(|log| log.0);
        log.max(self.snapshots.last().map(|snapshot| snapshot.0))
    }
}

fn parse(name: &str) -> ParsedFileName {
    let mut parts = name.split('.');
    let kind = parts.next().unwrap_or_default();
    if (kind != "log" && kind != "snapshot") || name == ZOOKEEPER_GUARD {
        return ParsedFileName::Other;
    }
    let Some(zxid) = parts.next().and_then(|digits| u64::from_str_radix(digits, 16).ok()) else {
        return ParsedFileName::Other;
    };
    let digits = &name[kind.len() + 1..];
    let is_lowercase_hex = |hex: &str| hex.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f'));
    let zxid = Zxid(zxid as i64);
    match (kind, parts.next(), parts.next()) {
        ("log", None, _) if is_lowercase_hex(digits) => ParsedFileName::Log(zxid),
        ("snapshot", None, _) if is_lowercase_hex(digits) => {
            ParsedFileName::Snapshot(zxid, SnapshotCompression::Plain)
        }
        ("snapshot", Some("gz"), None) => ParsedFileName::Snapshot(zxid, SnapshotCompression::Gzip),
        ("snapshot", Some("snappy"), None) => {
            ParsedFileName::Snapshot(zxid, SnapshotCompression::Snappy)
        }
        _ => ParsedFileName::Nonstandard,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_taken_strictly() {
        let zxid = Zxid(0x1_0000_0002);
        for (name, expected) in [
            ("log.100000002", ParsedFileName::Log(zxid)),
            ("snapshot.100000002", ParsedFileName::Snapshot(zxid, SnapshotCompression::Plain)),
            ("snapshot.100000002.gz", ParsedFileName::Snapshot(zxid, SnapshotCompression::Gzip)),
            (
                "snapshot.100000002.snappy",
                ParsedFileName::Snapshot(zxid, SnapshotCompression::Snappy),
            ),
            ("log.100000002.bak", ParsedFileName::Nonstandard),
            ("snapshot.100000002.tmp", ParsedFileName::Nonstandard),
            ("log.1A", ParsedFileName::Nonstandard),
            (ZOOKEEPER_GUARD, ParsedFileName::Other),
            ("log.xyz", ParsedFileName::Other),
            ("log", ParsedFileName::Other),
            ("acceptedEpoch", ParsedFileName::Other),
            ("snapshot.100000002.gz.old", ParsedFileName::Nonstandard),
        ] {
            assert_eq!(parse(name), expected, "{name}");
        }
    }
}
