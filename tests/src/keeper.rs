//! Encodes ClickHouse Keeper's requests, and opens connections that may send them.
//!
//! The opcodes and flags are literals, so that the tests also check the server's constants.

use std::net::SocketAddr;

use zk_wire::{Code, Op, Stat, Writer};

use crate::fixture::{RawSession, multi_results};
use crate::record;

/// An opcode and its encoded record.
pub type EncodedOperation = (Op, Vec<u8>);

/// The configuration line that enables the operations.
pub const ENABLED: &str = "agent.keeperFeatures=true";
pub const FLAGS_PATH: &str = "/keeper/feature_flags";
/// An expected stat that matches every znode.
pub const ANY_STAT: Stat = Stat {
    czxid: -1,
    mzxid: -1,
    ctime_ms: -1,
    mtime_ms: -1,
    version: -1,
    cversion: -1,
    aversion: -1,
    ephemeral_owner: -1,
    data_length: -1,
    num_children: -1,
    pzxid: -1,
};

/// Opens a session and reads the feature flags, which the server must offer.
pub fn open(address: SocketAddr) -> RawSession {
    let mut session = RawSession::open(address);
    let stat = Stat { data_length: 4, ..Stat::default() };
    assert_eq!(session.data(FLAGS_PATH), (Some(vec![0xf2, 0x20, 0, 0]), stat));
    session
}

/// Returns the bytes that ClickHouse sends first with `use_xid_64`. The length omits the
/// compression flag.
pub fn wide_handshake(timeout_ms: i32, is_compressed: bool) -> Vec<u8> {
    let mut out = Vec::new();
    out.put_int(45);
    out.put_int(11);
    out.put_boolean(is_compressed);
    out.put_long(0);
    out.put_int(timeout_ms);
    out.put_long(0);
    out.put_buffer(Some(&[0; 16]));
    out.put_boolean(true);
    out
}

/// Returns the record of the getData request that reads the feature flags.
pub fn flags_record() -> Vec<u8> {
    record::path_watch(FLAGS_PATH, false)
}

pub fn filtered_list(path: &str, watch: bool, filter: u8) -> EncodedOperation {
    (Op(500), [record::path_watch(path, watch), vec![filter]].concat())
}

/// Encodes a list that can include the children's stats and data.
pub fn detailed_list(
    path: &str,
    watch: bool,
    filter: u8,
    [with_stat, with_data]: [bool; 2],
) -> EncodedOperation {
    let options = vec![filter, with_stat.into(), with_data.into()];
    (Op(506), [record::path_watch(path, watch), options].concat())
}

pub fn check_not_exists(path: &str, version: i32) -> EncodedOperation {
    (Op(501), record::path_int(path, version))
}

pub fn create_if_not_exists(path: &str, data: &[u8], flags: i32) -> EncodedOperation {
    (Op(502), record::create(path, data, flags))
}

pub fn check_stat(path: &str, version: i32, stat: &Stat) -> EncodedOperation {
    let mut record = record::path_int(path, version);
    stat.encode(&mut record);
    (Op(504), record)
}

/// Returns a successful multi with every kind of write. It creates `top` and an ephemeral child.
pub fn all_writes(top: &str) -> Vec<EncodedOperation> {
    vec![
        check_not_exists(top, -1),
        create_if_not_exists(top, b"first", 0),
        create_if_not_exists(top, b"ignored", 0),
        create_if_not_exists(&format!("{top}/owned"), b"", 1),
        check_stat(top, 0, &Stat { num_children: 1, data_length: 5, ..ANY_STAT }),
    ]
}

/// Sends [`all_writes`] twice, and asserts that the multi first succeeds and then fails.
pub fn write_all(session: &mut RawSession, top: &str) {
    let results = multi_results(&session.ok(Op::MULTI, &record::multi(&all_writes(top))));
    assert_eq!(results, [(13, 0), (1, 0), (1, 0), (1, 0), (13, 0)]);
    assert_eq!(multi_code(session, &all_writes(top)), Code::NODE_EXISTS);
}

/// Sends a multi, and returns the error of the request or of the operation that failed.
pub fn multi_code(session: &mut RawSession, parts: &[EncodedOperation]) -> Code {
    let reply = session.call(Op::MULTI, &record::multi(parts));
    if reply.header.code != Code::OK {
        return reply.header.code;
    }
    let mut codes = multi_results(&reply.record).into_iter().map(|(_, code)| Code(code));
    codes.find(|code| *code != Code::OK).unwrap_or(Code::OK)
}
