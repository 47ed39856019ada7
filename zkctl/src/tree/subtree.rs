//! Reads a subtree as a stream of znodes, and converts znodes to and from JSON lines.
//!
//! Servers do not tell clients which znodes are containers or have a TTL, so these are copied as
//! persistent znodes. An import file can still specify those modes explicitly.

use std::rc::Rc;

use serde_json::{Value, json};
use zk_wire::Acl;
use zk_wire::path::child;
use zkclient::calls::Mode;

use crate::base::error_messages::is_reserved_path;
use crate::base::failure::{CommandFailure, Result, misuse};
use crate::base::input_lines;
use crate::output::acl_text;
use crate::output::encoding::{data_from_json, put_data};
use crate::output::printer::object;
use crate::session::client_session::ClientSession;
use crate::tree::create_mode::mode_from_json;
use crate::tree::pipeline::pipelined;
use crate::tree::sequence_counters::counter_of;
use crate::tree::walk::{SubtreeWalk, Znode};

/// The last line of a failed export.
pub const INCOMPLETE_LINE: &str = r#"{"error":"this export is incomplete"}"#;

/// The information needed to recreate a znode.
#[derive(Clone, Debug, PartialEq)]
pub struct ZnodeRecord {
    /// The path relative to the subtree's root, which is empty for the root itself.
    pub relative: String,
    pub data: Option<Vec<u8>>,
    pub acl: Vec<Acl>,
    /// The permissions that anyone really has, if a private subtree withholds some that `acl` grants.
    pub anyone: Option<i32>,
    /// The create mode. Sequential znodes are copied with their full names.
    pub mode: Mode,
    /// The data version, which is negative if it has overflowed.
    pub version: i32,
    /// The sequence number of the znode's next child.
    pub counter: i32,
}

/// Joins a root and a relative path.
pub fn absolute_path(root: &str, relative: &str) -> String {
    match relative {
        "" => root.to_owned(),
        _ => child(root, relative),
    }
}

/// Reads a subtree, visiting parents before their children.
///
/// Ephemeral znodes are skipped unless requested, because their copies would belong to another
/// session. When reading from the root, the reserved `/zookeeper` subtree is skipped too.
pub fn read(
    conn: &ClientSession,
    root: &str,
    with_acl: bool,
    with_ephemerals: bool,
) -> impl Iterator<Item = Result<ZnodeRecord>> {
    let is_wanted = move |znode: &Rc<Znode>| with_ephemerals || znode.stat.ephemeral_owner == 0;
    let znodes = list(conn, root).filter(move |znode| znode.as_ref().map_or(true, is_wanted));
    let start = move |znode: &Rc<Znode>| {
        let data = conn.start_get(&znode.path)?;
        Ok((data, with_acl.then(|| conn.start_get_acl(&znode.path)).transpose()?))
    };
    pipelined(znodes, |znode| znode.data_bytes(), start).filter_map(move |started| {
        let record = started.and_then(|(znode, (data, acl))| {
            let acl = acl.map_or_else(|| Ok(Acl::open()), |acl| acl.wait().map(|(acl, _)| acl));
            let is_ephemeral = znode.stat.ephemeral_owner != 0;
            match data.wait().and_then(|contents| Ok((contents, acl?))) {
                Ok(((data, stat), acl)) => Ok(Some(ZnodeRecord {
                    relative: relative(root, &znode.path).to_owned(),
                    data,
                    acl,
                    anyone: None,
                    mode: if is_ephemeral { Mode::Ephemeral } else { Mode::Persistent },
                    version: stat.version,
                    counter: counter_of(&stat),
                })),
                // The znode was deleted after it was listed.
                Err(failure) if failure.is_no_node() && znode.depth > 0 => Ok(None),
                Err(failure) => Err(failure),
            }
        });
        record.transpose()
    })
}

/// Returns the znodes that [`read`] considers, including ephemeral znodes.
pub fn list(conn: &ClientSession, root: &str) -> impl Iterator<Item = Result<Rc<Znode>>> {
    let skips_reserved = root == "/" && conn.chroot().is_empty();
    SubtreeWalk::new(conn, root).require_readable().filter(move |znode| {
        !(skips_reserved && znode.as_ref().is_ok_and(|znode| is_reserved_path(&znode.path)))
    })
}

/// Returns `path` relative to the subtree's `root`.
pub fn relative<'p>(root: &str, path: &'p str) -> &'p str {
    path[root.len()..].trim_start_matches('/')
}

/// Rejects an ACL with a masked digest, because no client could match a copy of that entry.
pub fn check_acl(path: &str, acl: &[Acl]) -> Result<()> {
    if acl_text::has_masked_digest(acl) {
        return misuse(format!(
            "the ACL of {path} has `x` in place of a digest, because it was read without admin \
             permission; read it with an identity that has that permission, or use --no-acl"
        ));
    }
    Ok(())
}

/// Converts a znode to the JSON object for one line of an export.
pub fn to_json(root: &str, node: &ZnodeRecord, with_acl: bool) -> Value {
    let mut object = object([("path", json!(absolute_path(root, &node.relative)))]);
    put_data(&mut object, node.data.as_deref());
    if node.mode == Mode::Ephemeral {
        object.insert("mode".to_owned(), json!("ephemeral"));
    }
    if with_acl {
        object.insert("acl".to_owned(), acl_text::to_json(&node.acl));
    }
    if let Some(anyone) = node.anyone {
        object.insert("anyone".to_owned(), json!(zk_wire::perms::letters(anyone)));
    }
    for (name, number) in [("version", node.version), ("counter", node.counter)] {
        if number != 0 {
            object.insert(name.to_owned(), json!(number));
        }
    }
    Value::Object(object)
}

/// Parses one line of an export into an absolute path and a znode whose relative path is empty.
pub fn from_json(line: &str) -> Result<(String, ZnodeRecord)> {
    if line == INCOMPLETE_LINE {
        return misuse("the export failed or was interrupted here; export again");
    }

    // `stat` is accepted but ignored, so that the output of `get -o json` can be imported.
    let fields =
        ["path", "data", "data64", "acl", "anyone", "mode", "ttl", "version", "counter", "stat"];
    let object = input_lines::parse_object(line, &fields)?;
    let path = input_lines::string_field(&object, "path")?;
    let path = path.ok_or_else(|| CommandFailure::usage("the field `path` is missing"))?;
    zk_wire::path::check(path).map_err(|error| CommandFailure::invalid_path(path, error))?;
    let mode = mode_from_json(&object)?;
    let acl = object.get("acl").map_or_else(|| Ok(Acl::open()), acl_text::from_json)?;
    let anyone = input_lines::string_field(&object, "anyone")?;
    let anyone = anyone.map(acl_text::parse_permissions).transpose()?;

    let integer_field = |name: &str, min: i32| -> Result<i32> {
        let number = input_lines::int_field(&object, name)?.unwrap_or(0);
        i32::try_from(number).ok().filter(|number| *number >= min).ok_or_else(|| {
            CommandFailure::usage(format!(
                "the field `{name}` is {number}; it must be between {min} and {}",
                i32::MAX
            ))
        })
    };
    let data = data_from_json(&object)?;
    let version = integer_field("version", i32::MIN)?;
    let counter = integer_field("counter", 0)?;
    let record = ZnodeRecord { relative: String::new(), data, acl, anyone, mode, version, counter };
    Ok((path.to_owned(), record))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_of_an_export_come_back() {
        for mode in [Mode::Persistent, Mode::Ephemeral] {
            let node = ZnodeRecord {
                relative: "x".to_owned(),
                data: Some(vec![1, 0xff]),
                acl: vec![Acl::new(1, "digest", "a:b")],
                anyone: Some(0),
                mode,
                version: 3,
                counter: i32::MAX,
            };
            let line = to_json("/r", &node, true).to_string();
            let (path, parsed) = from_json(&line).unwrap();
            assert_eq!(path, "/r/x");
            assert_eq!(parsed, ZnodeRecord { relative: String::new(), ..node });
        }
    }

    #[test]
    fn wrong_lines_are_refused() {
        for line in ["", "5", "{}", "{\"path\":\"a\"}", "{\"path\":\"/a\",\"mode\":\"x\"}"] {
            assert!(from_json(line).is_err(), "{line}");
        }
        for field in [r#""counter":-1"#, r#""version":2147483648"#, r#""counter":"5""#] {
            assert!(from_json(&format!(r#"{{"path":"/a",{field}}}"#)).is_err(), "{field}");
        }
    }
}
