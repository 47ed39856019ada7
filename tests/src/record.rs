//! Encodes request records for tests that use the protocol directly.

use zk_wire::acl::Acl;
use zk_wire::multi::{encode_end, encode_header};
use zk_wire::request as wire;
use zk_wire::{Op, Writer};

fn encode_with(write: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut out = Vec::new();
    write(&mut out);
    out
}

/// Encodes a record for `create` or one of its variants, with the open ACL.
pub fn create(path: &str, data: &[u8], flags: i32) -> Vec<u8> {
    create_acl(path, Some(data), &Acl::open(), flags)
}

/// Encodes a record for `create` or one of its variants, with the given ACL.
pub fn create_acl(path: &str, data: Option<&[u8]>, acl: &[Acl], flags: i32) -> Vec<u8> {
    encode_with(|out| wire::encode_create(out, path, data, acl, flags, None))
}

/// Encodes a `create` record with a null ACL vector.
pub fn create_null_acl(path: &str, flags: i32) -> Vec<u8> {
    encode_with(|out| {
        out.put_string(path);
        out.put_buffer(Some(b""));
        out.put_int(-1);
        out.put_int(flags);
    })
}

/// Encodes a `createTTL` record with the open ACL.
pub fn create_ttl(path: &str, flags: i32, ttl_ms: i64) -> Vec<u8> {
    encode_with(|out| wire::encode_create(out, path, Some(b""), &Acl::open(), flags, Some(ttl_ms)))
}

/// Encodes a `restoreZnode` record without a TTL.
pub fn restore(path: &str, data: &[u8], flags: i32, version: i32, counter: i32) -> Vec<u8> {
    let mut out = create(path, data, flags);
    out.put_long(-1);
    out.put_int(version);
    out.put_int(counter);
    out
}

/// Encodes a record for `sync`, `getACL`, `getEphemerals`, `getAllChildrenNumber` or
/// `deleteContainer`.
pub fn path(path: &str) -> Vec<u8> {
    encode_with(|out| wire::encode_path(out, path))
}

/// Encodes a record for `delete`, `check`, `addWatch`, `checkWatches` or `removeWatches`.
pub fn path_int(path: &str, number: i32) -> Vec<u8> {
    encode_with(|out| wire::encode_path_int(out, path, number))
}

/// Encodes a record for `exists`, `getData`, `getChildren` or `getChildren2`.
pub fn path_watch(path: &str, watch: bool) -> Vec<u8> {
    encode_with(|out| wire::encode_path_watch(out, path, watch))
}

pub fn set_data(path: &str, data: Option<&[u8]>, version: i32) -> Vec<u8> {
    encode_with(|out| wire::encode_set_data(out, path, data, version))
}

pub fn set_acl(path: &str, acl: &[Acl], version: i32) -> Vec<u8> {
    encode_with(|out| wire::encode_set_acl(out, path, acl, version))
}

pub fn auth(scheme: &str, auth: &[u8]) -> Vec<u8> {
    encode_with(|out| wire::encode_auth(out, scheme, auth))
}

/// Encodes a `reconfig` record that only adds servers.
pub fn reconfig(joining: Option<&str>) -> Vec<u8> {
    reconfigure(joining, None, None, -1)
}

/// Encodes a `reconfig` record. `joining` and `leaving` describe an incremental change, while
/// `members` replaces the membership. `config_id` is the expected version, or -1 for any.
pub fn reconfigure(
    joining: Option<&str>,
    leaving: Option<&str>,
    members: Option<&str>,
    config_id: i64,
) -> Vec<u8> {
    encode_with(|out| {
        wire::ReconfigRequest {
            joining: joining.map(|text| text.into()),
            leaving: leaving.map(|text| text.into()),
            members: members.map(|text| text.into()),
            config_id,
        }
        .encode(out)
    })
}

/// Encodes a `multi` or `multiRead` record from operations that are already encoded.
pub fn multi(operations: &[(Op, Vec<u8>)]) -> Vec<u8> {
    encode_with(|out| {
        for (op, record) in operations {
            encode_header(out, op.0, false, -1);
            out.extend_from_slice(record);
        }
        encode_end(out);
    })
}

/// Encodes a record for `setWatches`, which takes three path lists, or `setWatches2`, which takes
/// five.
pub fn set_watches(relative_zxid: i64, lists: &[&[&str]]) -> Vec<u8> {
    encode_with(|out| {
        out.put_long(relative_zxid);
        for list in lists {
            out.put_strings(list);
        }
    })
}
