//! Shared utilities for the storage tests.

use std::path::Path;
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use zk_core::LoadError;
use zk_wire::{StatPersisted, Zxid};

use super::recovery::recover::{RecoveryOutcome, recover};
use super::replay::{ReplayTarget, SnapshotBatch};
use super::{DataDir, DiskError, LogWriter, LogWriterEvent, RecoveredLogState};
use crate::testing::TEST_TIMEOUT;

/// Returns a wake callback that does nothing.
pub fn no_wake() -> crate::worker::WakeFn {
    std::sync::Arc::new(|| ())
}

/// Calls `poll` until it returns a value.
pub fn wait_for<T>(mut poll: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + TEST_TIMEOUT;
    loop {
        if let Some(result) = poll() {
            return result;
        }
        assert!(Instant::now() < deadline, "the condition was not met in time");
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// Waits until `condition` is true.
pub fn wait_until(mut condition: impl FnMut() -> bool) {
    wait_for(|| condition().then_some(()));
}

/// A replay target that records everything it receives.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecordingReplayTarget {
    pub pieces: Vec<Vec<u8>>,
    pub sessions: Vec<(i64, i32)>,
    pub acls: Vec<(i64, Vec<u8>)>,
    pub znodes: Vec<(String, Option<Vec<u8>>, i64, StatPersisted)>,
    pub digest: Option<Zxid>,
    pub snapshot: Option<Zxid>,
    pub txns: Vec<(Zxid, Vec<u8>)>,
}

impl ReplayTarget for RecordingReplayTarget {
    fn pieces(&mut self, batch: &mut SnapshotBatch) -> Result<(), LoadError> {
        self.pieces.extend(batch.pieces.iter().map(|piece| batch.bytes[piece.clone()].to_vec()));
        Ok(())
    }

    fn session(&mut self, id: i64, timeout_ms: i32) {
        self.sessions.push((id, timeout_ms));
    }

    fn acl(&mut self, id: i64, list: &[u8]) -> Result<(), LoadError> {
        self.acls.push((id, list.to_vec()));
        Ok(())
    }

    fn znode(
        &mut self,
        path: &str,
        data: Option<&[u8]>,
        acl_id: i64,
        stat: &StatPersisted,
    ) -> Result<(), LoadError> {
        self.znodes.push((path.to_owned(), data.map(<[u8]>::to_vec), acl_id, *stat));
        Ok(())
    }

    fn compare_digests_from(&mut self, zxid: Zxid) {
        self.digest = Some(zxid);
    }

    fn snapshot_end(&mut self, zxid: Zxid) -> Result<(), LoadError> {
        self.snapshot = Some(zxid);
        Ok(())
    }

    fn reset(&mut self) {
        *self = RecordingReplayTarget::default();
    }

    fn txn(&mut self, zxid: Zxid, bytes: &[u8]) -> Result<(), LoadError> {
        self.txns.push((zxid, bytes.to_vec()));
        Ok(())
    }
}

/// Opens and recovers a data directory, and collects its contents.
pub fn recover_all(
    path: &Path,
) -> Result<(DataDir, RecoveryOutcome, RecordingReplayTarget), DiskError> {
    let mut dir = DataDir::open(path, None, 1, 0)?;
    let mut state = RecordingReplayTarget::default();
    let recovery = recover(&mut dir, &mut state)?;
    Ok((dir, recovery, state))
}

/// A log writer with methods that block until a report arrives.
pub struct TestLog {
    pub writer: LogWriter,
    wakes: Receiver<()>,
}

impl TestLog {
    pub fn start(recovery: RecoveryOutcome) -> TestLog {
        TestLog::start_at(recovery.log)
    }

    pub fn start_at(position: RecoveredLogState) -> TestLog {
        TestLog::start_with_sync(position, true)
    }

    pub fn start_with_sync(position: RecoveredLogState, force_sync: bool) -> TestLog {
        let (sender, wakes) = channel();
        let wake = std::sync::Arc::new(move || sender.send(()).unwrap_or(()));
        TestLog { writer: LogWriter::start(position, force_sync, wake).unwrap(), wakes }
    }

    /// Waits for a report that matches `predicate`.
    pub fn wait(&mut self, predicate: impl Fn(&LogWriterEvent) -> bool) -> LogWriterEvent {
        let deadline = Instant::now() + TEST_TIMEOUT;
        let mut reports = Vec::new();
        loop {
            self.writer.take_reports(&mut reports);
            if let Some(report) = reports.drain(..).find(|report| predicate(report)) {
                return report;
            }
            let left = deadline.saturating_duration_since(Instant::now());
            self.wakes.recv_timeout(left).expect("a report in time");
        }
    }

    /// Waits until the transaction `last` is durable, and collects all reports along the way.
    pub fn wait_durable_into(&mut self, last: i64, reports: &mut Vec<LogWriterEvent>) {
        let deadline = Instant::now() + TEST_TIMEOUT;
        let done = |report: &LogWriterEvent| matches!(report, LogWriterEvent::Durable(zxid) if zxid.0 >= last);
        loop {
            self.writer.take_reports(reports);
            if reports.iter().any(done) {
                return;
            }
            let left = deadline.saturating_duration_since(Instant::now());
            self.wakes.recv_timeout(left).expect("a report in time");
        }
    }

    /// Appends one batch of transactions and waits until they are durable.
    pub fn write(&mut self, zxids: std::ops::RangeInclusive<i64>, txn_bytes: usize) {
        let last = Zxid(*zxids.end());
        for zxid in zxids {
            self.writer.append(Zxid(zxid), &txn(zxid, txn_bytes));
        }
        self.writer.submit();
        self.wait_durable(last.0);
    }

    /// Waits until the transaction `last` is durable.
    pub fn wait_durable(&mut self, last: i64) {
        self.wait(|report| matches!(report, LogWriterEvent::Durable(zxid) if zxid.0 >= last));
    }
}

/// Decodes hex digits, ignoring whitespace.
pub fn unhex(text: &str) -> Vec<u8> {
    let digits: Vec<u32> = text.chars().filter_map(|c| c.to_digit(16)).collect();
    digits.chunks(2).map(|pair| (pair[0] * 16 + pair[1]) as u8).collect()
}

/// Returns deterministic test data for the transaction `zxid`.
pub fn txn(zxid: i64, bytes: usize) -> Vec<u8> {
    (0..bytes).map(|i| (zxid as usize * 31 + i) as u8).collect()
}

/// Asserts that `state` contains exactly the transactions in `zxids`.
pub fn assert_txns(
    state: &RecordingReplayTarget,
    zxids: std::ops::RangeInclusive<i64>,
    txn_bytes: usize,
) {
    let expected: Vec<(Zxid, Vec<u8>)> = zxids.map(|z| (Zxid(z), txn(z, txn_bytes))).collect();
    assert!(state.txns == expected, "{} txns instead of {}", state.txns.len(), expected.len());
}

/// Creates a temporary directory next to the test executable, for tests of direct I/O. The system's
/// temporary directory may be a tmpfs, which either rejects or accepts all direct writes, depending
/// on the kernel.
pub fn dir_on_disk() -> tempfile::TempDir {
    tempfile::tempdir_in(std::env::current_exe().unwrap().parent().unwrap()).unwrap()
}
