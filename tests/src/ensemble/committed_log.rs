//! Reconstructs an ensemble's committed transactions from the logs of its members.
//!
//! This module reads both zk-agent and ZooKeeper files, and never modifies them.

use std::collections::BTreeMap;
use std::path::Path;

use zk_agent::disk::DiskError;
use zk_agent::disk::apache::file_names::ZooKeeperFiles;
use zk_agent::disk::apache::log::{NextRecord, ZooKeeperLogReader};
use zk_agent::disk::directory::layout::{list_segments, list_snapshots};
use zk_agent::disk::log::segment_set::{ListedSegment, LogItem, SegmentSet};
use zk_agent::disk::source::MappedFile;
use zk_core::txn::{Txn, TxnBody, TxnHeader};
use zk_wire::{Code, Op, Reader};

use crate::history::{CommittedKind, CommittedTxn};

/// Encoded transactions, indexed by zxid.
pub type TxnMap = BTreeMap<i64, Vec<u8>>;

/// The transaction log that was read from a member's data directory.
#[derive(Clone, Debug)]
pub struct MemberLog {
    /// The transactions that are still on disk.
    pub log: TxnMap,
    /// The zxid of the newest zk-agent snapshot that precedes the entire log, such as one received
    /// from the leader. The log continues directly after this snapshot. The base is 0 if the log
    /// starts from the empty database.
    pub base: Option<i64>,
    /// Whether any of the log files were written by ZooKeeper. ZooKeeper keeps its old log when it
    /// receives a snapshot, so the log may contain gaps and uncommitted transactions.
    pub has_zookeeper_files: bool,
}

impl MemberLog {
    /// Reads the zk-agent and ZooKeeper logs in the data directory of a stopped server.
    pub fn read(data_dir: &Path) -> MemberLog {
        MemberLog::read_separate(data_dir, data_dir)
    }

    /// Like [`MemberLog::read`], for a server that may have a separate `dataLogDir`.
    pub fn read_separate(data_dir: &Path, log_dir: &Path) -> MemberLog {
        let mut log = TxnMap::new();
        let files =
            ZooKeeperFiles::list(&log_dir.join("version-2")).expect("cannot list the directory");
        for (_, path) in &files.logs {
            read_zookeeper_log(path, &mut log);
        }
        let agent_dir = data_dir.join("zk-agent");
        let segment_dir = log_dir.join("zk-agent");
        read_agent_log(&segment_dir, 0, &mut log).expect("cannot read the zk-agent log");
        MemberLog {
            base: base(&agent_dir, &segment_dir, &log),
            log,
            has_zookeeper_files: !files.logs.is_empty(),
        }
    }

    /// Reads the log of a zk-agent server that may be modifying its files concurrently.
    ///
    /// Returns `None` if the log cannot be read consistently right now. If the log still contains
    /// the zxid `seen`, earlier transactions are omitted.
    pub fn read_running(data_dir: &Path, log_dir: &Path, seen: i64) -> Option<MemberLog> {
        let agent_dir = data_dir.join("zk-agent");
        let segment_dir = log_dir.join("zk-agent");
        let before = list_segments(&segment_dir).ok()?;
        let mut log = TxnMap::new();
        read_agent_log(&segment_dir, seen, &mut log).ok()?;
        if seen > 0 && !log.contains_key(&seen) {
            return MemberLog::read_running(data_dir, log_dir, 0);
        }

        let base = if seen > 0 { None } else { base(&agent_dir, &segment_dir, &log) };
        // If the directory changed during the read, the result could mix old and new files.
        let is_unchanged =
            list_segments(&segment_dir).ok()? == before && !agent_dir.join("rewrite").exists();
        is_unchanged.then_some(MemberLog { base, log, has_zookeeper_files: false })
    }

    /// Returns the zxid of the last transaction, or 0 if the log is empty.
    pub fn last_zxid(&self) -> i64 {
        self.log.last_key_value().map_or(0, |(zxid, _)| *zxid)
    }
}

/// An archive of every transaction seen in any member's log, including logs that were later purged
/// or replaced.
#[derive(Debug, Default)]
pub struct LogArchive {
    log: TxnMap,
    /// The last committed zxid of each finished epoch. Its counter is 0 if the epoch committed
    /// nothing.
    epoch_ends: BTreeMap<i64, i64>,
}

impl LogArchive {
    /// Records that `zxid` is the last committed transaction of its epoch.
    pub fn set_epoch_end(&mut self, zxid: i64) {
        self.epoch_ends.insert(epoch(zxid), zxid);
    }

    /// Adds a member's current log, whose last transactions may still be truncated later.
    ///
    /// # Panics
    /// Panics if a different transaction has already been recorded for one of its zxids.
    pub fn add(&mut self, member: &MemberLog) {
        if !member.has_zookeeper_files {
            let zxids = || member.base.iter().chain(member.log.keys());
            for (previous, current) in zxids().zip(zxids().skip(1)) {
                // An epoch's first transaction follows the last committed one of an earlier epoch.
                if epoch(*previous) < epoch(*current) && *current as u32 == 1 {
                    let end = self.epoch_ends.entry(epoch(*previous)).or_insert(*previous);
                    *end = (*end).min(*previous);
                    // Any epochs in between committed nothing, even if they logged transactions.
                    for skipped in epoch(*previous) + 1..epoch(*current) {
                        self.epoch_ends.insert(skipped, skipped << 32);
                    }
                }
            }
        }

        for (zxid, txn) in &member.log {
            let known = self.log.entry(*zxid).or_insert_with(|| txn.clone());
            assert!(
                is_same_txn(known, txn),
                "the logs disagree about {zxid:#x}: {txn:x?} and {known:x?}"
            );
        }
    }

    /// Returns all committed transactions, given the members' logs at the end of the test.
    ///
    /// # Panics
    /// Panics if the logs conflict, if a zk-agent server has kept an uncommitted transaction, or if
    /// a committed transaction is missing from all logs.
    pub fn finish(mut self, final_logs: &[MemberLog]) -> TxnMap {
        for member in final_logs {
            self.add(member);
        }
        // If a snapshot has replaced every zk-agent log that showed the end of an epoch, only
        // ZooKeeper's logs show it. They may have gaps, so the longest one counts.
        let mut zookeeper_ends = BTreeMap::new();
        for member in final_logs.iter().filter(|member| member.has_zookeeper_files) {
            for (previous, current) in member.log.keys().zip(member.log.keys().skip(1)) {
                if epoch(*previous) < epoch(*current) && *current as u32 == 1 {
                    let end = zookeeper_ends.entry(epoch(*previous)).or_insert(*previous);
                    *end = (*end).max(*previous);
                }
            }
        }
        for (epoch, end) in zookeeper_ends {
            self.epoch_ends.entry(epoch).or_insert(end);
        }
        let ends = &self.epoch_ends;
        let is_uncommitted = |zxid: &i64| ends.get(&epoch(*zxid)).is_some_and(|end| zxid > end);
        for member in final_logs.iter().filter(|member| !member.has_zookeeper_files) {
            let kept = member.log.keys().find(|zxid| is_uncommitted(zxid));
            assert_eq!(kept, None, "a member kept the uncommitted transaction {kept:x?}");
        }

        self.log.retain(|zxid, _| !is_uncommitted(zxid));
        for (previous, current) in self.log.keys().zip(self.log.keys().skip(1)) {
            let expected = if epoch(*previous) == epoch(*current) {
                previous + 1
            } else {
                epoch(*current) << 32 | 1
            };
            assert_eq!(*current, expected, "transaction {expected:#x} is missing from all logs");
        }
        self.log
    }
}

fn read_zookeeper_log(path: &Path, log: &mut TxnMap) {
    let file = MappedFile::open(path).expect("cannot open the log file");
    // The header may be incomplete if the server was killed just after creating the file.
    let Ok(mut reader) = ZooKeeperLogReader::new(&file).expect("cannot read the ZooKeeper log")
    else {
        return;
    };
    while let NextRecord::Record(record) =
        reader.next_record().expect("cannot read the ZooKeeper log")
    {
        log.insert(record.zxid.0, record.txn.to_vec());
    }
}

/// Reads zk-agent's log into `log`, starting at the zxid `first`. Fails if the log has a gap.
fn read_agent_log(dir: &Path, first: i64, log: &mut TxnMap) -> Result<(), DiskError> {
    if !dir.is_dir() {
        return Ok(());
    }
    SegmentSet::list(dir)?.read(zk_wire::Zxid(first.saturating_sub(1)), &mut |item| {
        match item {
            LogItem::Txn(head, txn) if head.zxid.0 >= first => {
                log.insert(head.zxid.0, txn.to_vec());
            }
            LogItem::Gap(gap) => return Err(gap.into()),
            _ => {}
        }
        Ok(std::ops::ControlFlow::Continue(()))
    })
}

fn base(snapshot_dir: &Path, segment_dir: &Path, log: &TxnMap) -> Option<i64> {
    let first = *log.first_key_value()?.0;
    let snapshots = list_snapshots(snapshot_dir).ok()?.into_iter().map(|(zxid, _)| zxid.0);
    if let Some(snapshot) = snapshots.filter(|zxid| *zxid < first).max() {
        return Some(snapshot);
    }

    let (serial, path) = list_segments(segment_dir).ok()?.into_iter().next()?;
    let oldest = ListedSegment::read(&path, Some(serial)).ok()?;
    (oldest.after()? == zk_wire::Zxid::ZERO).then_some(0)
}

fn epoch(zxid: i64) -> i64 {
    zxid >> 32
}

/// Returns the session ID of an encoded transaction.
pub fn session(txn: &[u8]) -> i64 {
    TxnHeader::decode(&mut Reader::new(txn)).expect("invalid transaction header").session
}

/// Converts a log to the format that the consistency checker uses.
pub fn committed(log: &TxnMap) -> Vec<CommittedTxn> {
    log.values().map(|bytes| decode_committed(bytes)).collect()
}

fn decode_committed(bytes: &[u8]) -> CommittedTxn {
    let txn = Txn::decode(bytes).expect("invalid transaction");
    let header = txn.header;
    let kind = match &txn.body {
        TxnBody::CreateSession(_) => CommittedKind::Begin,
        TxnBody::CloseSession(_) => CommittedKind::End,
        TxnBody::Error(_) if txn.is_resume() => CommittedKind::Resume,
        TxnBody::Error(code) => CommittedKind::Refused(*code),
        TxnBody::Delete(path) if header.op == Op::DELETE_CONTAINER => {
            CommittedKind::Reaped(path.to_string())
        }
        _ => multi_error(bytes).map_or(CommittedKind::Write, CommittedKind::Refused),
    };
    CommittedTxn {
        zxid: header.zxid.0,
        session: header.session,
        cxid: header.cxid,
        time_ms: header.time_ms,
        kind,
    }
}

/// Returns the error code if the transaction is a failed multi.
fn multi_error(bytes: &[u8]) -> Option<Code> {
    let mut reader = Reader::new(bytes);
    let header = TxnHeader::decode(&mut reader).expect("invalid transaction header");
    if header.op != Op::MULTI {
        return None;
    }
    for _ in 0..reader.int("count").expect("truncated multi transaction") {
        let op = Op(reader.int("type").expect("truncated multi operation"));
        let part = reader.buffer("data").expect("truncated multi operation").unwrap_or_default();
        // A real error record has four bytes. See `is_same_txn` for why other records may be marked
        // as errors.
        if let (Op::ERROR, Ok(code)) = (op, <[u8; 4]>::try_from(part)) {
            let code = Code(i32::from_be_bytes(code));
            if code != Code::OK && code != Code::RUNTIME_INCONSISTENCY {
                return Some(code);
            }
        }
    }
    None
}

/// Returns whether two encoded transactions are equivalent.
///
/// Their bytes must be identical unless they are a failed multi. A ZooKeeper leader broadcasts the
/// operations of a failed multi unchanged, but marks them as errors for learners that catch up.
fn is_same_txn(a: &[u8], b: &[u8]) -> bool {
    let header_len = TxnHeader::BYTES;
    a == b || (a.len() == b.len() && a[..header_len] == b[..header_len] && multi_error(a).is_some())
}

#[cfg(test)]
mod tests {
    use zk_wire::{Writer, Zxid};

    use super::*;
    use crate::history::{
        self, CheckedGuarantees, ClientHistory, ConsistencyRule, HistoryEntry, RecordedEvent,
        RecordedReply, RecordedRequest,
    };

    /// Builds a log from `(epoch, counter, session, opcode)` tuples.
    fn member_log(txns: &[(i32, u32, i64, Op)]) -> MemberLog {
        let encoded = |&(epoch, counter, session, op): &(i32, u32, i64, Op)| {
            let zxid = Zxid::new(epoch, counter);
            let mut bytes = Vec::new();
            TxnHeader { session, cxid: 0, zxid, time_ms: 0, op }.encode(&mut bytes);
            // The body is either the session timeout or an empty list of ephemeral znodes.
            bytes.put_int(if op == Op::CREATE_SESSION { 10_000 } else { 0 });
            (zxid.0, bytes)
        };
        MemberLog {
            log: txns.iter().map(encoded).collect(),
            base: None,
            has_zookeeper_files: false,
        }
    }

    /// Returns the committed log for a scenario in which the leader of epoch 3 logged the closing
    /// of session 7, but the leader of epoch 4 never received that transaction.
    fn without_epoch_three() -> TxnMap {
        let mut archive = LogArchive::default();
        let begin = (2, 1, 7, Op::CREATE_SESSION);
        archive.add(&member_log(&[begin, (3, 1, 7, Op::CLOSE_SESSION)]));
        archive.finish(&[member_log(&[begin, (4, 1, 8, Op::CREATE_SESSION)])])
    }

    #[test]
    fn an_epoch_that_later_logs_skip_has_committed_nothing() {
        let zxids: Vec<i64> = without_epoch_three().into_keys().collect();
        assert_eq!(zxids, [Zxid::new(2, 1).0, Zxid::new(4, 1).0]);
    }

    #[test]
    fn an_acknowledgement_from_a_skipped_epoch_is_a_loss() {
        let check = |last: RecordedEvent| {
            let attached = RecordedEvent::Attached { session: 7, timeout_ms: 10_000 };
            let close = RecordedEvent::Invoke {
                call: 1,
                session: 7,
                cxid: 0,
                request: RecordedRequest::Close,
            };
            let entries =
                [attached, close, last].map(|event| HistoryEntry { at_ms: 0, event }).into();
            let history = ClientHistory { entries, txns: committed(&without_epoch_three()) };
            history::check(
                &history,
                &CheckedGuarantees {
                    linearizable_sync: true,
                    linearizable_reads: false,
                    session_order: false,
                    expiry_slack_ms: None,
                },
            )
        };
        check(RecordedEvent::Detached { session: 7 }).unwrap();
        let answer =
            RecordedEvent::Return { call: 1, zxid: Zxid::new(3, 1).0, reply: RecordedReply::Done };
        let anomalies = check(answer).unwrap_err();
        assert!(
            anomalies.iter().any(|anomaly| anomaly.rule == ConsistencyRule::Durable),
            "{anomalies:?}"
        );
    }

    #[test]
    fn zookeepers_log_ends_an_epoch_whose_leader_later_received_a_snapshot() {
        let member = |zxids: &[i64], base, has_zookeeper_files| MemberLog {
            log: zxids.iter().map(|zxid| (*zxid, Vec::new())).collect(),
            base,
            has_zookeeper_files,
        };
        let committed = [0x1_0000_0001, 0x1_0000_0002, 0x2_0000_0001, 0x2_0000_0002];
        let mut archive = LogArchive::default();
        archive.add(&member(&[committed[0], committed[1], 0x1_0000_0003], Some(0), false));
        let log = archive.finish(&[
            member(&committed, None, true),
            member(&[committed[0], committed[2], committed[3]], None, true),
            member(&committed[3..], Some(committed[2]), false),
        ]);
        assert_eq!(Vec::from_iter(log.into_keys()), committed);
    }
}
