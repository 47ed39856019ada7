//! Makes a simulated client use ClickHouse Keeper's operations once it has received the flags.

use std::collections::BTreeMap;

use zk_wire::{Code, Op, Stat};

use super::requests::{random_change, random_path};
use crate::drive::model::TreeChange;
use crate::history::record::KeeperList;
use crate::history::{RecordedReply, RecordedRequest};
use crate::keeper::{ANY_STAT, flags_record};
use crate::raw;
use crate::rng::Rng;

/// The xid with which a client reads the flags. That read is not part of the history.
pub const FLAGS_XID: i32 = -100;

/// A client's use of Keeper's operations. By default, it never uses them.
#[derive(Debug, Default)]
pub struct KeeperClient {
    /// Whether the client reads the flags on each new connection.
    pub is_enabled: bool,
    /// Whether the ensemble has members from an earlier release.
    pub may_be_refused: bool,
    /// Whether the current connection has received the flags.
    pub has_flags: bool,
    /// The last stat that the client saw of each znode.
    stats: BTreeMap<String, Stat>,
}

impl KeeperClient {
    pub fn flags_request(&self) -> Option<Vec<u8>> {
        self.is_enabled.then(|| raw::request(FLAGS_XID, Op::GET_DATA, &flags_record()))
    }

    pub fn on_flags(&mut self, code: Code) -> Result<(), String> {
        self.has_flags = code == Code::OK;
        if !self.has_flags && !self.may_be_refused {
            return Err(format!("the feature flags were withheld with {code}"));
        }
        Ok(())
    }

    /// Remembers stats, and fails if a server has not understood a request. The history checker
    /// accepts such errors, because they do not depend on the tree.
    pub fn on_reply(
        &mut self,
        request: &RecordedRequest,
        reply: &RecordedReply,
    ) -> Result<(), String> {
        match reply {
            _ if !self.has_flags || matches!(request, RecordedRequest::Reconfig(..)) => {}
            RecordedReply::Failed(Code::MARSHALLING_ERROR | Code::UNIMPLEMENTED) => {
                return Err(format!("a Keeper connection got {reply:?} for {request:?}"));
            }
            RecordedReply::Data(_, stat) | RecordedReply::Stat(stat) => {
                self.stats.extend(request.read_path().map(|(path, _)| (path.to_owned(), *stat)));
            }
            _ => {}
        }
        Ok(())
    }

    /// Replaces about half of the requests with one of Keeper's. A read remains a read.
    pub fn vary(
        &self,
        request: RecordedRequest,
        rng: &mut Rng,
        call: u64,
        seen: &[(String, i32)],
    ) -> RecordedRequest {
        match request {
            RecordedRequest::Sync | RecordedRequest::Close => request,
            _ if !self.has_flags || rng.one_in(2) => request,
            _ if request.is_write() => RecordedRequest::Multi(
                (0..=rng.below(3)).map(|_| self.random_write(rng, call, seen)).collect(),
            ),
            _ if rng.one_in(2) => random_list(rng, seen),
            _ => RecordedRequest::MultiRead(
                (0..=rng.below(4)).map(|_| random_read(rng, seen)).collect(),
            ),
        }
    }

    fn random_write(&self, rng: &mut Rng, call: u64, seen: &[(String, i32)]) -> TreeChange {
        let path = random_path(rng, seen);
        match rng.below(6) {
            0 => TreeChange::CheckNotExists(path, *rng.pick(&[-1, 0, 1])),
            1 => {
                // The model has no timestamps.
                let known = *self.stats.get(&path).unwrap_or(&ANY_STAT);
                let stat = *rng.pick(&[
                    Stat { ctime_ms: -1, mtime_ms: -1, ..known },
                    Stat { czxid: known.czxid, ..ANY_STAT },
                    Stat { cversion: known.cversion, ..ANY_STAT },
                    Stat { ephemeral_owner: 0, ..ANY_STAT },
                ]);
                TreeChange::CheckStat(path, *rng.pick(&[-1, known.version]), stat)
            }
            2 => random_change(rng, call, seen),
            _ => {
                let flags = i32::from(rng.one_in(3));
                TreeChange::CreateIfNotExists(path, call.to_string().into_bytes(), flags)
            }
        }
    }
}

fn random_list(rng: &mut Rng, seen: &[(String, i32)]) -> RecordedRequest {
    RecordedRequest::KeeperList(KeeperList {
        path: if rng.one_in(4) { "/".to_owned() } else { random_path(rng, seen) },
        watch: rng.one_in(2),
        filter: rng.below(3) as u8,
        details: rng.one_in(2).then(|| [rng.one_in(2), rng.one_in(2)]),
    })
}

/// Returns a part of a multiRead. The server must ignore its watch flag.
fn random_read(rng: &mut Rng, seen: &[(String, i32)]) -> RecordedRequest {
    match rng.below(5) {
        0 => RecordedRequest::Exists(random_path(rng, seen), true),
        1 => RecordedRequest::GetData(random_path(rng, seen), true),
        2 => RecordedRequest::Children(random_path(rng, seen), true),
        _ => random_list(rng, seen),
    }
}
