//! Generates random client requests, and converts requests and replies between the wire format and
//! the recorded history.

use std::collections::{BTreeMap, BTreeSet};

use zk_wire::header::{ReplyHeader, RequestHeader};
use zk_wire::jute::{Reader, Result};
use zk_wire::{Code, DecodeError, Op, Stat, Writer};

use crate::drive::model::{ChangeResult, TreeChange};
use crate::ensemble::call;
use crate::history::record::KeeperList;
use crate::history::{RecordedReply, RecordedRequest};
use crate::record;
use crate::rng::Rng;

/// Znodes that all clients use.
const PATHS: [&str; 6] = ["/a", "/b", "/a/x", "/a/y", "/b/x", "/c"];

/// Returns a random request. The call number makes its data unique.
pub fn random_request(rng: &mut Rng, call: u64, seen: &[(String, i32)]) -> RecordedRequest {
    match rng.below(24) {
        0..=8 => RecordedRequest::Change(random_change(rng, call, seen)),
        9..=10 => {
            let mut changes: Vec<TreeChange> =
                (0..=rng.below(3)).map(|_| random_change(rng, call, seen)).collect();
            if rng.one_in(2) {
                changes.insert(0, TreeChange::Check(random_path(rng, seen), -1));
            }
            RecordedRequest::Multi(changes)
        }
        _ => random_read(rng, seen),
    }
}

/// Returns a request that creates a znode containing the call number.
pub fn numbered_create(call: u64) -> RecordedRequest {
    RecordedRequest::Change(TreeChange::Create(
        Op::CREATE,
        format!("/w{call}"),
        Some(call.to_be_bytes().to_vec()),
        0,
        -1,
    ))
}

/// Returns a random read or sync request.
pub fn random_read(rng: &mut Rng, seen: &[(String, i32)]) -> RecordedRequest {
    let watch = rng.one_in(2);
    match rng.below(13) {
        0..=3 => RecordedRequest::GetData(random_path(rng, seen), watch),
        4..=5 => RecordedRequest::Exists(random_path(rng, seen), watch),
        6..=7 if rng.one_in(4) => RecordedRequest::Children("/".to_owned(), watch),
        6..=8 => RecordedRequest::Children(random_path(rng, seen), watch),
        _ => RecordedRequest::Sync,
    }
}

pub fn random_path(rng: &mut Rng, seen: &[(String, i32)]) -> String {
    match rng.below(4) {
        0 if !seen.is_empty() => rng.pick(seen).0.clone(),
        _ => (*rng.pick(&PATHS)).to_owned(),
    }
}

pub fn random_change(rng: &mut Rng, call: u64, seen: &[(String, i32)]) -> TreeChange {
    let path = random_path(rng, seen);
    let data = Some(format!("{call}").into_bytes());
    let current = seen.iter().find(|(known, _)| *known == path).map_or(0, |(_, version)| *version);
    let version = *rng.weighted(&[(4, -1), (3, current), (1, current + 1)]);
    match rng.below(19) {
        0..=2 => TreeChange::Create(Op::CREATE, path, data, 0, -1),
        3..=4 => TreeChange::Create(Op::CREATE2, path, data, 1, -1),
        5..=6 => TreeChange::Create(Op::CREATE, format!("{path}/n-"), data, 2, -1),
        7 => TreeChange::Create(Op::CREATE2, format!("{path}/e-"), data, 3, -1),
        8 => TreeChange::Create(Op::CREATE_CONTAINER, path, data, 4, -1),
        18 => {
            let ttl_ms = *rng.pick(&[200, 2_000, 20_000]);
            if rng.one_in(2) {
                TreeChange::Create(Op::CREATE_TTL, path, data, 5, ttl_ms)
            } else {
                TreeChange::Create(Op::CREATE_TTL, format!("{path}/t-"), data, 6, ttl_ms)
            }
        }
        9..=12 => TreeChange::Delete(path, version),
        _ => TreeChange::SetData(path, data, version),
    }
}

/// Encodes a request without the frame's length prefix.
pub fn encode(xid: i32, request: &RecordedRequest, out: &mut Vec<u8>) {
    let (op, record) = match request {
        RecordedRequest::Change(change) => change.encode(),
        RecordedRequest::Multi(changes) => {
            (Op::MULTI, record::multi(&Vec::from_iter(changes.iter().map(TreeChange::encode))))
        }
        _ => call::encode(request),
    };
    RequestHeader { xid, op }.encode(out);
    out.extend(record);
}

fn decode_answer(op: Op, reader: &mut Reader<'_>) -> Result<ChangeResult> {
    Ok(match op {
        Op::CREATE => ChangeResult::Created(reader.string("path")?.into_owned(), None),
        Op::CREATE2 | Op::CREATE_CONTAINER | Op::CREATE_TTL => {
            let path = reader.string("path")?.into_owned();
            ChangeResult::Created(path, Some(Stat::decode(reader)?))
        }
        Op::SET_DATA => ChangeResult::Changed(Stat::decode(reader)?),
        _ => ChangeResult::Done,
    })
}

fn decode_multi(reader: &mut Reader<'_>) -> Result<RecordedReply> {
    let mut answers = Vec::new();
    let mut failed = None;
    for index in 0.. {
        let op = reader.int("MultiHeader.type")?;
        let done = reader.boolean("MultiHeader.done")?;
        reader.int("MultiHeader.err")?;
        if done {
            break;
        }
        if op == -1 {
            let code = Code(reader.int("ErrorResult.err")?);
            // Operations before the failed one report OK; later ones report "not tried".
            if code != Code::OK && failed.is_none() {
                failed = Some((index, code));
            }
        } else {
            answers.push(decode_answer(Op(op), reader)?);
        }
    }
    Ok(match failed {
        Some((index, code)) => RecordedReply::MultiFailed(index, code),
        None => RecordedReply::Multi(answers),
    })
}

fn decode_list(list: &KeeperList, reader: &mut Reader<'_>) -> Result<RecordedReply> {
    let names = reader.strings("children")?.unwrap_or_default();
    let sorted_names = names.iter().map(|name| name.to_string()).collect();
    let mut parts = vec![RecordedReply::Children(sorted_names, Stat::decode(reader)?)];
    if list.details.is_some() {
        let mut stats = BTreeMap::new();
        for index in 0..reader.count("stats")?.unwrap_or(0) {
            stats.insert(names.get(index), RecordedReply::Stat(Stat::decode(reader)?));
        }
        let mut values = BTreeMap::new();
        for index in 0..reader.count("values")?.unwrap_or(0) {
            let data = reader.buffer("data")?.map(<[u8]>::to_vec);
            values.insert(names.get(index), RecordedReply::Data(data, Stat::default()));
        }
        parts.extend(stats.into_values().chain(values.into_values()));
    }
    Ok(RecordedReply::Parts(parts))
}

/// Reads the reply to a request; the reader is positioned after the header.
pub fn decode(
    request: &RecordedRequest,
    header: &ReplyHeader,
    reader: &mut Reader<'_>,
) -> Result<RecordedReply> {
    if header.code != Code::OK && !matches!(request, RecordedRequest::Multi(_)) {
        return Ok(RecordedReply::Failed(header.code));
    }
    Ok(match request {
        RecordedRequest::Change(change) => {
            RecordedReply::Changed(decode_answer(change.encode().0, reader)?)
        }
        RecordedRequest::Multi(_) if reader.is_empty() => RecordedReply::Failed(header.code),
        RecordedRequest::Multi(_) => decode_multi(reader)?,
        RecordedRequest::GetData(..) | RecordedRequest::Reconfig(..) => {
            let data = reader.buffer("data")?.map(<[u8]>::to_vec);
            RecordedReply::Data(data, Stat::decode(reader)?)
        }
        RecordedRequest::Exists(..) => RecordedReply::Stat(Stat::decode(reader)?),
        RecordedRequest::Children(..) => {
            let names = reader.strings("children")?.unwrap_or_default();
            let names: BTreeSet<String> = names.into_iter().map(|name| name.into_owned()).collect();
            RecordedReply::Children(names, Stat::decode(reader)?)
        }
        RecordedRequest::KeeperList(list) => decode_list(list, reader)?,
        RecordedRequest::MultiRead(reads) => {
            let mut parts = Vec::new();
            for read in reads {
                let op = reader.int("MultiHeader.type")?;
                if Op(op) != call::encode(read).0 {
                    return Err(DecodeError::Value { field: "MultiHeader.type", value: op.into() });
                }
                reader.boolean("MultiHeader.done")?;
                let code = Code(reader.int("MultiHeader.err")?);
                parts.push(decode(read, &ReplyHeader { code, ..*header }, reader)?);
            }
            RecordedReply::Parts(parts)
        }
        RecordedRequest::Sync | RecordedRequest::Close => RecordedReply::Done,
    })
}

/// Encodes an `addWatch` request without the frame's length prefix.
pub fn encode_add_watch(xid: i32, path: &str, recursive: bool, out: &mut Vec<u8>) {
    RequestHeader { xid, op: Op::ADD_WATCH }.encode(out);
    out.put_string(path);
    out.put_int(i32::from(recursive));
}
