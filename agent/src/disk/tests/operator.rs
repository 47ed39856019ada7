//! Tests random sequences of operator actions and mistakes on real data directories.
//!
//! Goal: startup either recovers exactly the acknowledged transactions, or fails without changing
//! anything. Supported operations always work.
//!
//! Method: each seed writes, takes snapshots, replaces data, and moves and copies the directories.
//! Odd seeds begin with ZooKeeper's files. After each round, the test tries to start from copies of
//! wrongly combined current, outdated, empty and damaged directories.

use std::fs;
use std::os::unix::fs::{MetadataExt, chown};
use std::path::{Path, PathBuf};

use zk_wire::Zxid;

use crate::disk::apache::import_tests::{log_of, typed};
use crate::disk::directory::layout::{list_segments, list_snapshots, snapshot_path};
use crate::disk::directory::log_extent::{EXTENT, GENERATION};
use crate::disk::directory::paths::{DataPaths, LOCK};
use crate::disk::directory::relocation::move_data;
use crate::disk::files::file_names;
use crate::disk::recover;
use crate::disk::recovery::rewrite::{RewriteIntent, received_path, replace_data};
use crate::disk::snapshots::snapshot::SnapshotFile;
use crate::disk::testing::{RecordingReplayTarget, TestLog};
use crate::disk::{DataDir, DiskError, RecoveredLogState, RecoveryOutcome};
use crate::search_size::search_size;

struct OperatorScenario {
    top: tempfile::TempDir,
    random: u64,
    paths: DataPaths,
    /// One byte per acknowledged transaction, so the length equals the last zxid.
    acknowledged: Vec<u8>,
    copies: Vec<DataPaths>,
    /// Enables a planted bug in which replaced data is still marked as imported from ZooKeeper.
    keeps_import: bool,
}

fn start(paths: &DataPaths) -> Result<(DataDir, RecoveryOutcome, Vec<u8>), DiskError> {
    let mut dir = DataDir::open(&paths.data_dir, Some(&paths.log_dir), 0, 0)?;
    let mut state = RecordingReplayTarget::default();
    let recovery = recover(&mut dir, &mut state)?;
    let txns = state.txns.into_iter().map(|(_, txn)| txn[txn.len() - 1]);
    Ok((dir, recovery, state.pieces.into_iter().flatten().chain(txns).collect()))
}

/// Writes a ZooKeeper log with one createSession transaction for each byte in `txns`. Each
/// transaction ends with its byte.
fn write_apache_log(paths: &DataPaths, txns: &[u8]) {
    let txns = (1..).zip(txns).map(|(zxid, last)| typed(zxid, -10, (*last).into()));
    let log = log_of(&txns.collect::<Vec<_>>());
    fs::create_dir_all(&paths.zookeeper_logs).unwrap();
    fs::write(paths.zookeeper_logs.join("log.1"), log).unwrap();
}

fn remove_all(dir: &Path, prefix: &str) {
    for name in file_names(dir).unwrap().iter().filter(|name| name.starts_with(prefix)) {
        fs::remove_file(dir.join(name)).unwrap();
    }
}

fn listing(paths: &DataPaths) -> Vec<String> {
    let all = [&paths.data, &paths.logs].into_iter().flat_map(|dir| file_names(dir).unwrap());
    all.filter(|name| name != "lock").collect()
}

impl OperatorScenario {
    fn draw(&mut self, below: usize) -> usize {
        self.random = self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.random >> 33) as usize % below
    }

    fn empty_dir(&self) -> PathBuf {
        tempfile::tempdir_in(&self.top).unwrap().keep()
    }

    fn copy(&self, from: &DataPaths) -> DataPaths {
        let to = DataPaths::new(
            &self.empty_dir(),
            from.has_separate_log().then(|| self.empty_dir()).as_deref(),
        );
        let ours = [(&from.data, &to.data), (&from.logs, &to.logs)];
        let apache = [
            (&from.zookeeper_data, &to.zookeeper_data),
            (&from.zookeeper_logs, &to.zookeeper_logs),
        ];
        let existing = apache.into_iter().filter(|(source, _)| source.exists());
        for (from, to) in ours.into_iter().chain(existing) {
            if fs::create_dir(to).is_ok() {
                for name in
                    file_names(from).unwrap().iter().filter(|name| !name.starts_with("spare-"))
                {
                    fs::copy(from.join(name), to.join(name)).unwrap();
                }
            }
        }
        to
    }

    fn snapshot(&self, dir: &DataDir, path: PathBuf) {
        let mut file =
            SnapshotFile::create_as(path, self.last(), dir.identity().directory_id).unwrap();
        file.write_piece(&self.acknowledged).unwrap();
        file.finish().unwrap();
    }

    fn last(&self) -> Zxid {
        Zxid(self.acknowledged.len() as i64)
    }

    fn serve(&mut self) {
        let (mut dir, recovery, recovered) = start(&self.paths).unwrap();
        assert_eq!(recovered, self.acknowledged);
        if recovery.wants_snapshot {
            self.snapshot(&dir, snapshot_path(dir.data(), self.last()));
        }

        let mut position = recovery.log;
        let before = Zxid(self.last().0 - 1);
        match self.draw(6) {
            0 => {
                // Replacement data is hardest to distinguish from ZooKeeper's files when both end
                // at the same zxid.
                let imported = dir.identity().imported_zxid;
                let last = imported.map_or(1 + self.draw(6), |zxid| zxid.0 as usize + self.draw(2));
                self.acknowledged = (0..last).map(|_| self.draw(256) as u8).collect();
                self.snapshot(&dir, received_path(dir.data()));
                position = replace_data(&mut dir, self.last(), None).unwrap();
                if self.keeps_import
                    && let Some(zxid) = imported
                {
                    dir.save_imported(zxid).unwrap();
                }
            }
            1 if before.0 > 0 && RewriteIntent::can_truncate(&dir, before).unwrap() => {
                self.acknowledged.pop();
                RewriteIntent::Truncate(before).save(&dir).unwrap();
                position = recover(&mut dir, &mut RecordingReplayTarget::default()).unwrap().log;
            }
            2 | 3 => position = RecoveredLogState { current: None, ..position },
            _ => {}
        }

        let mut log = TestLog::start_at(position);
        for _ in 0..self.draw(4) {
            let txn = self.draw(256) as u8;
            self.acknowledged.push(txn);
            log.writer.append(self.last(), &[txn]);
            if self.draw(4) == 0 {
                self.snapshot(&dir, snapshot_path(dir.data(), self.last()));
            }
        }
        log.writer.close().unwrap();
    }

    /// Moves the directories manually or with `move-data`, possibly back to an earlier location.
    fn relocate(&mut self) {
        let old = self.paths.clone();
        let places =
            [old.data_dir.clone(), old.log_dir.clone(), self.empty_dir(), self.empty_dir()];
        if self.draw(4) == 0 {
            self.paths = self.copy(&old);
            return;
        }
        self.paths = DataPaths::new(&places[self.draw(4)], Some(&places[self.draw(4)]));
        if self.draw(3) == 0 && self.fail_to_move(&old) {
            move_data(&old, None, None).unwrap();
            self.verify(&self.copy(&self.paths), "the settings of a move that was taken back");
            self.paths = old;
            return;
        }
        move_data(&self.paths, Some(&old.data_dir), None).unwrap();
        assert!(move_data(&self.paths, Some(&old.data_dir), None).unwrap().is_none());
        self.verify(&self.copy(&old), "the settings from before a move");
    }

    /// Interrupts a move by creating a directory at one file's destination. Returns false if there
    /// is no file to block.
    fn fail_to_move(&mut self, old: &DataPaths) -> bool {
        let new = self.paths.clone();
        let (from, to, prefix) = match self.draw(2) {
            0 => (&old.logs, &new.logs, "log-"),
            _ => (&old.data, &new.data, "snapshot-"),
        };
        let files = Vec::from_iter(
            file_names(from).unwrap().into_iter().filter(|name| name.starts_with(prefix)),
        );
        if from == to || files.is_empty() {
            return false;
        }
        let obstacle = to.join(&files[self.draw(files.len())]);
        fs::create_dir_all(&obstacle).unwrap();
        move_data(&new, Some(&old.data_dir), None).unwrap_err();
        fs::remove_dir(obstacle).unwrap();
        assert!(start(old).is_err() && start(&new).is_err(), "started during an unfinished move");
        true
    }

    fn make_mistake(&mut self) {
        let earlier = self.draw(self.copies.len());
        let kind = self.draw(9);
        let current = &self.paths;
        let old = &self.copies[earlier];
        let (data, logs, mistake) = match kind {
            0 => (&current.data_dir, &self.empty_dir(), "an empty dataLogDir"),
            1 => (&current.data_dir, &current.data_dir, "no dataLogDir"),
            2 => (&current.log_dir, &current.data_dir, "swapped"),
            3 => (&self.empty_dir(), &current.log_dir, "an empty dataDir"),
            4 => (&current.log_dir, &current.log_dir, "the log as dataDir"),
            5 => (&current.data_dir, &old.log_dir, "an old log"),
            6 => (&old.data_dir, &current.log_dir, "an old dataDir"),
            _ => (&current.data_dir, &current.log_dir, "files gone"),
        };

        let wrong = self.copy(&DataPaths::new(data, Some(logs)));
        match kind {
            // Remove the metadata files that older releases do not write.
            0..=3 if self.draw(2) == 0 => {
                for dir in [&wrong.data, &wrong.logs] {
                    remove_all(dir, EXTENT);
                    remove_all(dir, GENERATION);
                }
            }
            7 => remove_all(&wrong.data, "snapshot-"),
            8 => {
                for (_, path) in
                    list_segments(&wrong.logs).unwrap().iter().rev().take(1 + self.draw(3))
                {
                    fs::remove_file(path).unwrap();
                }
            }
            _ => {}
        }
        self.verify(&wrong, mistake);
    }

    /// Damages the newest snapshot. The server may fall back to an older snapshot or to ZooKeeper's
    /// files only if the log continues from there.
    fn damage_snapshot(&self) {
        let wrong = self.copy(&self.paths);
        let Some((_, newest)) = list_snapshots(&wrong.data).unwrap().into_iter().max() else {
            return;
        };
        fs::write(newest, "damaged").unwrap();
        match start(&wrong) {
            Ok((.., recovered)) => assert_eq!(recovered, self.acknowledged, "a damaged snapshot"),
            Err(error) => assert_eq!(error.exit_code(), crate::disk::EXIT_REFUSED, "{error}"),
        }
    }

    fn verify(&self, paths: &DataPaths, mistake: &str) {
        let before = listing(paths);
        match start(paths) {
            Ok((.., recovered)) => assert_eq!(recovered, self.acknowledged, "{mistake}"),
            Err(error) => {
                assert_eq!(error.exit_code(), crate::disk::EXIT_REFUSED, "{mistake}: {error}");
                assert!(!error.is_damage(), "{mistake}: {error}");
                assert_eq!(listing(paths), before, "{mistake}");
            }
        }
        remove_all(&paths.data, "");
        remove_all(&paths.logs, "");
    }
}

fn search(seed: u64, keeps_import: bool) {
    println!("seed {seed}");
    let top = tempfile::tempdir().unwrap();
    let paths = DataPaths::new(&top.path().join("data"), None);
    let mut scenario = OperatorScenario {
        top,
        random: seed,
        paths,
        acknowledged: Vec::new(),
        copies: Vec::new(),
        keeps_import,
    };
    if seed % 2 == 1 {
        scenario.acknowledged = (0..=scenario.draw(4)).map(|_| scenario.draw(256) as u8).collect();
        write_apache_log(&scenario.paths, &scenario.acknowledged);
    }
    for _ in 0..6 {
        scenario.serve();
        scenario.damage_snapshot();
        scenario.copies.push(scenario.copy(&scenario.paths));
        for _ in 0..8 {
            scenario.make_mistake();
        }
        scenario.relocate();
    }
}

#[test]
fn a_start_has_all_acknowledged_txns_or_is_refused() {
    let count =
        std::env::var("ZK_DISK_SEEDS").map_or(search_size(1, 6), |count| count.parse().unwrap());
    for seed in 0..count {
        search(seed, false);
    }
}

#[test]
#[should_panic(expected = "left == right` failed: a damaged snapshot")]
fn the_search_finds_a_restore_that_is_undone() {
    for seed in (1..200).step_by(2) {
        search(seed, true);
    }
}

#[test]
fn a_move_to_a_disk_without_room_moves_nothing() {
    let top = tempfile::tempdir().unwrap();
    let small = tempfile::tempdir_in("/dev/shm").unwrap();
    let old = DataPaths::new(top.path(), None);
    let (dir, recovery, _) = start(&old).unwrap();
    TestLog::start(recovery).write(1..=1, 100);
    drop(dir);
    let sparse = old.logs.join("tail-0000000000000009");
    fs::File::create(&sparse).unwrap().set_len(1 << 42).unwrap();
    let error = move_data(&DataPaths::new(top.path(), Some(small.path())), None, None).unwrap_err();
    assert!(error.cause().contains("bytes free"), "{error}");
    assert_eq!(start(&old).unwrap().1.last, Zxid(1));
}

#[test]
fn a_move_within_a_filesystem_needs_no_free_space() {
    let top = tempfile::tempdir().unwrap();
    let old = DataPaths::new(top.path(), None);
    let (dir, recovery, _) = start(&old).unwrap();
    TestLog::start(recovery).write(1..=1, 100);
    drop(dir);
    let sparse = "tail-0000000000000009";
    fs::File::create(old.logs.join(sparse)).unwrap().set_len(1 << 42).unwrap();
    let new = DataPaths::new(top.path(), Some(&top.path().join("logs")));
    move_data(&new, None, None).unwrap();
    assert!(new.logs.join(sparse).exists());
    assert_eq!(start(&new).unwrap().1.last, Zxid(1));
}

/// Goal: a tool that runs as root creates no log directory that the server cannot write to.
#[test]
fn a_new_log_directory_gets_the_owner_of_the_data() {
    let top = tempfile::tempdir().unwrap();
    let paths = DataPaths::new(&top.path().join("data"), Some(&top.path().join("logs")));
    fs::create_dir_all(&paths.data).unwrap();
    // Only root can change the owner. For other users, all files have the same owner anyway.
    let _ = chown(&paths.data, Some(1234), Some(1234));
    let _locks = paths.lock().unwrap();
    let owner = |path: &Path| path.metadata().map(|file| (file.uid(), file.gid())).unwrap();
    for path in [paths.logs.clone(), paths.logs.join(LOCK), paths.data.join(LOCK)] {
        assert_eq!(owner(&path), owner(&paths.data), "{path:?}");
    }
}

/// Goal: after a crash, a flipped bit in the last batch is not mistaken for a torn write.
/// Method: repeatedly damage a copy of an open log until the idle mark makes the scan fail.
#[test]
fn an_idle_log_gets_a_mark() {
    use crate::disk::log::cursor::{SegmentFile, SegmentView};
    use crate::disk::log::scan::scan_log;
    let top = tempfile::tempdir().unwrap();
    let (dir, recovery, _) = start(&DataPaths::new(top.path(), None)).unwrap();
    let mut log = TestLog::start(recovery);
    log.write(1..=1, 100);
    let path = &list_segments(dir.logs()).unwrap()[0].1;
    let header = SegmentFile::open(path).unwrap().unwrap().header;
    let began = std::time::Instant::now();
    loop {
        let mut bytes = fs::read(path).unwrap();
        bytes[4096 + 50] ^= 1;
        let scanned = scan_log(
            &[SegmentView { path, header, source: &bytes }],
            None,
            None,
            &mut |_, _, _, _| Ok(()),
        );
        if scanned.is_err()
            && crate::disk::directory::completeness::stored_zxid(dir.paths()).unwrap() == Zxid(1)
        {
            return;
        }
        assert!(
            began.elapsed() < crate::testing::TEST_TIMEOUT,
            "the mark or extent was not written"
        );
        std::thread::sleep(crate::disk::log::writer::IDLE_MARK_DELAY);
    }
}
