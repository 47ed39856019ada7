//! Trees in the form of `zk-agent snapshot --json --data`, and their comparison.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use zk_agent::commands::tools::txn_format::format_utc;
use zk_tests::fixture::RawSession;
use zk_tests::record;
use zk_wire::{Acl, Op, Reader, Stat};

use super::unpacked::Running;

pub const SUPER: &str = "super:released";
pub const CONFIG: &str = "/zookeeper/config";

/// JSON objects by path.
pub type Znodes = BTreeMap<String, Value>;

/// Parses one znode per line.
pub fn parse(text: &str) -> Znodes {
    let entry = |line| {
        let mut znode: Value = serde_json::from_str(line).expect("JSON");
        if znode.get("data_bytes") == Some(&Value::Null) {
            znode["data"] = Value::Null;
        }
        (znode["path"].as_str().expect("a path").to_owned(), znode)
    };
    text.lines().map(entry).collect()
}

/// One znode; `data` is hexadecimal.
pub fn znode(path: &str, data: Option<&str>, stat: &Stat, acl: &[Acl]) -> Value {
    assert_eq!(data.map_or(0, str::len), 2 * stat.data_length as usize, "{path:.80}");
    let entry = |it: &Acl| json!({"perms": it.perms, "scheme": it.id.scheme(), "id": it.id.id()});
    let owner = stat.ephemeral_owner;
    json!({
        "path": path,
        "data": data,
        "acl": acl.iter().map(entry).collect::<Value>(),
        "czxid": format!("{:#x}", stat.czxid),
        "mzxid": format!("{:#x}", stat.mzxid),
        "pzxid": format!("{:#x}", stat.pzxid),
        "ctime": format_utc(stat.ctime_ms),
        "mtime": format_utc(stat.mtime_ms),
        "version": stat.version,
        "cversion": stat.cversion,
        "aversion": stat.aversion,
        "children": stat.num_children,
        "ephemeral_owner": (owner != 0).then(|| format!("{owner:#018x}")),
    })
}

/// A session of the super user.
pub fn as_super(server: &Running) -> RawSession {
    let mut conn = RawSession::open(server.address);
    conn.ok(Op::AUTH, &record::auth("digest", SUPER.as_bytes()));
    conn
}

/// All znodes, as a client reads them.
pub fn served_by(server: &Running) -> Znodes {
    let mut conn = as_super(server);
    conn.ok(Op::SYNC, &record::path("/"));
    let mut found = Znodes::new();
    let mut paths = vec!["/".to_owned()];
    while let Some(path) = paths.pop() {
        let (data, stat) = conn.data(&path);
        let acl = conn.ok(Op::GET_ACL, &record::path(&path));
        let acl = Acl::decode_some(&mut Reader::new(&acl)).expect("a list");
        let parent = path.trim_end_matches('/');
        paths.extend(conn.children(&path).iter().map(|name| format!("{parent}/{name}")));
        let znode = znode(&path, data.as_deref().map(hex).as_deref(), &stat, &acl);
        found.insert(path, znode);
    }
    found
}

/// Both have the same paths, and each recorded field has its value. New fields may be there.
#[track_caller]
pub fn assert_same(recorded: &Znodes, found: &Znodes) {
    for (path, fields) in recorded {
        let Some(today) = found.get(path) else { panic!("{path:.80} is missing") };
        for (key, was) in fields.as_object().expect("an object") {
            let is = &today[key];
            assert!(
                is == was,
                "{path:.80}: {key} is {:.200}, was {:.200}",
                is.to_string(),
                was.to_string()
            );
        }
    }
    assert_eq!(found.keys().find(|path| !recorded.contains_key(*path)), None, "not recorded");
}

pub fn zxid(field: &Value) -> i64 {
    i64::from_str_radix(&field.as_str().expect("a zxid")[2..], 16).expect("a zxid")
}

pub fn hex(bytes: &[u8]) -> String {
    const DIGITS: &[u8] = b"0123456789abcdef";
    let mut text = String::new();
    for &byte in bytes {
        text.push(DIGITS[byte as usize >> 4] as char);
        text.push(DIGITS[byte as usize & 15] as char);
    }
    text
}

pub fn unhex(text: &str) -> Vec<u8> {
    let byte = |at: usize| u8::from_str_radix(&text[at..at + 2], 16).expect("two digits");
    (0..text.len()).step_by(2).map(byte).collect()
}
