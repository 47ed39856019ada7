//! Converts between the consistency checker's requests and replies and their wire format.

use std::collections::BTreeSet;

use zk_wire::{Code, Op, Reader, Stat};

use crate::drive::model::{ChangeResult, TreeChange};
use crate::history::{RecordedReply, RecordedRequest};
use crate::{raw, record};

/// The codes of operations that were rolled back or skipped because another part of a multi failed.
const NOT_TRIED: [Code; 2] = [Code::OK, Code::RUNTIME_INCONSISTENCY];
const SIMULATOR_ONLY: &str = "only simulated clients record Keeper's operations";

/// Returns the opcode and encoded record of a request.
pub fn encode(request: &RecordedRequest) -> (Op, Vec<u8>) {
    match request {
        RecordedRequest::Change(change) => encode_change(change),
        RecordedRequest::Multi(changes) => {
            let parts: Vec<(Op, Vec<u8>)> = changes.iter().map(encode_change).collect();
            (Op::MULTI, record::multi(&parts))
        }
        RecordedRequest::GetData(path, watch) => (Op::GET_DATA, record::path_watch(path, *watch)),
        RecordedRequest::Exists(path, watch) => (Op::EXISTS, record::path_watch(path, *watch)),
        RecordedRequest::Children(path, watch) => {
            (Op::GET_CHILDREN2, record::path_watch(path, *watch))
        }
        RecordedRequest::Reconfig(joining, leaving) => {
            (Op::RECONFIG, record::reconfigure(Some(joining), Some(leaving), None, -1))
        }
        RecordedRequest::KeeperList(list) => list.encode(),
        RecordedRequest::MultiRead(reads) => {
            (Op::MULTI_READ, record::multi(&Vec::from_iter(reads.iter().map(encode))))
        }
        RecordedRequest::Sync => (Op::SYNC, record::path("/")),
        RecordedRequest::Close => (Op::CLOSE_SESSION, Vec::new()),
    }
}

fn encode_change(change: &TreeChange) -> (Op, Vec<u8>) {
    match change {
        TreeChange::Create(op, path, data, flags, _) => {
            (*op, record::create(path, data.as_deref().unwrap_or_default(), *flags))
        }
        _ => change.encode(),
    }
}

/// Decodes the reply to `request`.
pub fn decode(request: &RecordedRequest, reply: &raw::RawReply) -> RecordedReply {
    let mut reader = Reader::new(&reply.record);
    let reader = &mut reader;
    match request {
        RecordedRequest::Multi(changes) if !reader.is_empty() => decode_multi(changes, reader),
        _ if reply.header.code != Code::OK => RecordedReply::Failed(reply.header.code),
        RecordedRequest::Change(change) => RecordedReply::Changed(decode_answer(change, reader)),
        RecordedRequest::Multi(_) => panic!("the reply to a multi is empty"),
        RecordedRequest::GetData(..) | RecordedRequest::Reconfig(..) => {
            let data = reader.buffer("data").expect("cannot decode the data").map(<[u8]>::to_vec);
            RecordedReply::Data(data, stat(reader))
        }
        RecordedRequest::Exists(..) => RecordedReply::Stat(stat(reader)),
        RecordedRequest::KeeperList(_) | RecordedRequest::MultiRead(_) => {
            unreachable!("{SIMULATOR_ONLY}")
        }
        RecordedRequest::Children(..) => {
            let names = reader
                .strings("children")
                .expect("cannot decode the child list")
                .unwrap_or_default();
            let names: BTreeSet<String> = names.iter().map(|name| name.to_string()).collect();
            RecordedReply::Children(names, stat(reader))
        }
        RecordedRequest::Sync | RecordedRequest::Close => RecordedReply::Done,
    }
}

fn stat(reader: &mut Reader<'_>) -> Stat {
    Stat::decode(reader).expect("cannot decode the stat")
}

fn decode_answer(change: &TreeChange, reader: &mut Reader<'_>) -> ChangeResult {
    match change {
        TreeChange::Create(op, ..) => {
            let path = reader.string("path").expect("cannot decode the path").into_owned();
            ChangeResult::Created(path, (*op != Op::CREATE).then(|| stat(reader)))
        }
        TreeChange::SetData(..) => ChangeResult::Changed(stat(reader)),
        TreeChange::CreateIfNotExists(..) => unreachable!("{SIMULATOR_ONLY}"),
        TreeChange::Delete(..)
        | TreeChange::Check(..)
        | TreeChange::CheckNotExists(..)
        | TreeChange::CheckStat(..) => ChangeResult::Done,
    }
}

fn decode_multi(changes: &[TreeChange], reader: &mut Reader<'_>) -> RecordedReply {
    let mut answers = Vec::new();
    let mut failed = None;
    for (index, change) in changes.iter().enumerate() {
        let op = Op(reader.int("type").expect("truncated multi header"));
        assert!(
            !reader.boolean("done").expect("truncated multi header"),
            "the multi reply has too few results"
        );
        reader.int("err").expect("truncated multi header");
        if op == Op::ERROR {
            let code = Code(reader.int("err").expect("missing error code"));
            if !NOT_TRIED.contains(&code) {
                failed = failed.or(Some((index, code)));
            }
        } else {
            answers.push(decode_answer(change, reader));
        }
    }
    match failed {
        Some((index, code)) => RecordedReply::MultiFailed(index, code),
        None => RecordedReply::Multi(answers),
    }
}
