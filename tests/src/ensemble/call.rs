//! Converts between the consistency checker's requests and replies and their wire format.

use std::collections::BTreeSet;

use zk_wire::{Code, Op, Reader, Stat};

use crate::drive::model::{Answer, Change};
use crate::history::{Reply, Request};
use crate::{raw, record};

/// The codes of operations that were rolled back or skipped because another part of a multi failed.
const NOT_TRIED: [Code; 2] = [Code::OK, Code::RUNTIME_INCONSISTENCY];

/// Returns the opcode and encoded record of a request.
pub fn encode(request: &Request) -> (Op, Vec<u8>) {
    match request {
        Request::Change(change) => encode_change(change),
        Request::Multi(changes) => {
            let parts: Vec<(Op, Vec<u8>)> = changes.iter().map(encode_change).collect();
            (Op::MULTI, record::multi(&parts))
        }
        Request::GetData(path, watch) => (Op::GET_DATA, record::path_watch(path, *watch)),
        Request::Exists(path, watch) => (Op::EXISTS, record::path_watch(path, *watch)),
        Request::Children(path, watch) => (Op::GET_CHILDREN2, record::path_watch(path, *watch)),
        Request::Reconfig(joining, leaving) => {
            (Op::RECONFIG, record::reconfigure(Some(joining), Some(leaving), None, -1))
        }
        Request::Sync => (Op::SYNC, record::path("/")),
        Request::Close => (Op::CLOSE_SESSION, Vec::new()),
    }
}

fn encode_change(change: &Change) -> (Op, Vec<u8>) {
    match change {
        Change::Create(op, path, data, flags, _) => {
            (*op, record::create(path, data.as_deref().unwrap_or_default(), *flags))
        }
        Change::Delete(path, version) => (Op::DELETE, record::path_int(path, *version)),
        Change::SetData(path, data, version) => {
            (Op::SET_DATA, record::set_data(path, data.as_deref(), *version))
        }
        Change::Check(path, version) => (Op::CHECK, record::path_int(path, *version)),
    }
}

/// Decodes the reply to `request`.
pub fn decode(request: &Request, reply: &raw::Reply) -> Reply {
    let mut reader = Reader::new(&reply.record);
    let reader = &mut reader;
    match request {
        Request::Multi(changes) if !reader.is_empty() => decode_multi(changes, reader),
        _ if reply.header.code != Code::OK => Reply::Failed(reply.header.code),
        Request::Change(change) => Reply::Changed(decode_answer(change, reader)),
        Request::Multi(_) => panic!("the reply to a multi is empty"),
        Request::GetData(..) | Request::Reconfig(..) => {
            let data = reader.buffer("data").expect("cannot decode the data").map(<[u8]>::to_vec);
            Reply::Data(data, stat(reader))
        }
        Request::Exists(..) => Reply::Stat(stat(reader)),
        Request::Children(..) => {
            let names = reader
                .strings("children")
                .expect("cannot decode the child list")
                .unwrap_or_default();
            let names: BTreeSet<String> = names.iter().map(|name| name.to_string()).collect();
            Reply::Children(names, stat(reader))
        }
        Request::Sync | Request::Close => Reply::Done,
    }
}

fn stat(reader: &mut Reader<'_>) -> Stat {
    Stat::decode(reader).expect("cannot decode the stat")
}

fn decode_answer(change: &Change, reader: &mut Reader<'_>) -> Answer {
    match change {
        Change::Create(op, ..) => {
            let path = reader.string("path").expect("cannot decode the path").into_owned();
            Answer::Created(path, (*op != Op::CREATE).then(|| stat(reader)))
        }
        Change::SetData(..) => Answer::Changed(stat(reader)),
        Change::Delete(..) | Change::Check(..) => Answer::Done,
    }
}

fn decode_multi(changes: &[Change], reader: &mut Reader<'_>) -> Reply {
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
        Some((index, code)) => Reply::MultiFailed(index, code),
        None => Reply::Multi(answers),
    }
}
