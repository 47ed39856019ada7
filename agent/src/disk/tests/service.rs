//! Tests the storage layer through the interface that the event loop uses.
//!
//! Goal: each request reaches the disk, and each result or failure is reported.
//!
//! Method: run a `DiskService` on a real directory, and inspect its reports and files.

use std::fs;
use std::path::Path;

use zk_core::provenance::Provenance;
use zk_core::{Config, EnsembleId, StateLoader, StoredEpochs};
use zk_wire::Zxid;

use crate::disk::directory::layout::{list_snapshots, snapshot_path};
use crate::disk::directory::paths::{EPOCHS, IDENTITY};
use crate::disk::directory::provenance::{self, PROVENANCE};
use crate::disk::files::{TEMPORARY_PREFIX, file_names, remove};
use crate::disk::recovery::load::load;
use crate::disk::recovery::restore::write_received;
use crate::disk::snapshots::snapshot::SnapshotFile;
use crate::disk::testing::{assert_txns, no_wake, recover_all, txn, wait_for, wait_until};
use crate::disk::{DataDir, DiskService, DiskServiceEvent, LogWriterEvent, RecoveredLogState};
use crate::settings::load::load_bytes;

const EPOCHS_SAVED: StoredEpochs = StoredEpochs { accepted: 3, current: 2 };

/// Starts a standalone service that keeps no history.
fn start_at(dir: DataDir, position: Option<RecoveredLogState>) -> DiskService {
    let home = &dir.paths().data_dir;
    let text = format!("dataDir={}\nclientPort=2181\nagent.historyHours=0\n", home.display());
    let settings = load_bytes(&home.join("zoo.cfg"), text.as_bytes()).unwrap();
    DiskService::start(dir, position, &settings, settings.core.clone(), &no_wake()).unwrap()
}

fn start(home: &Path) -> DiskService {
    let (dir, recovery, _) = recover_all(home).unwrap();
    start_at(dir, Some(recovery.log))
}

/// Runs turns of the event loop until `select` accepts a report.
fn wait_for_report<T>(disk: &mut DiskService, select: impl Fn(DiskServiceEvent) -> Option<T>) -> T {
    wait_for(|| {
        disk.submit();
        disk.next_report().and_then(&select)
    })
}

/// Takes a snapshot. Any purge that started earlier has finished when this returns.
fn take_snapshot(disk: &mut DiskService, zxid: i64) {
    disk.snapshots.begin(Zxid(zxid), false);
    disk.snapshots.piece(b"state", true);
    wait_for_report(disk, |report| {
        matches!(report, DiskServiceEvent::SnapshotTaken(taken) if taken.0 == zxid).then_some(())
    });
}

/// Replaces the data with an empty tree at `zxid` that has one session.
fn restore(disk: &mut DiskService, zxid: Zxid) {
    let mut state = StateLoader::new(&Config::default()).finish();
    state.tree.mark_applied(zxid);
    state.sessions.insert(7, 4000);
    write_received(&mut state, disk.dir().data(), disk.dir().identity().directory_id).unwrap();
    assert!(disk.restore(zxid));
}

fn snapshot_zxids(disk: &DiskService) -> Vec<i64> {
    list_snapshots(disk.dir().data()).unwrap().iter().map(|(zxid, _)| zxid.0).collect()
}

#[test]
fn appended_transactions_become_durable_and_count_toward_the_next_snapshot() {
    let home = tempfile::tempdir().unwrap();
    let mut disk = start(home.path());
    for zxid in 1..=2 {
        disk.append(Zxid(zxid), &txn(zxid, 50_000));
    }
    assert!(disk.queued_bytes() >= 100_000);
    assert_eq!(disk.schedule.next_slice_bytes(), disk.queued_bytes());
    wait_for_report(&mut disk, |report| {
        matches!(report, DiskServiceEvent::Log(LogWriterEvent::Durable(Zxid(2)))).then_some(())
    });
    drop(disk);
    assert_txns(&recover_all(home.path()).unwrap().2, 1..=2, 50_000);
}

#[test]
fn the_provenance_is_written_without_another_turn_of_the_event_loop() {
    let home = tempfile::tempdir().unwrap();
    let mut disk = start(home.path());
    let saved = Provenance { floor: Zxid(5), ..Provenance::default() };
    disk.save_provenance(&saved, false);
    assert_eq!(wait_for(|| provenance::load(disk.dir().data()).unwrap().provenance), saved);
}

#[test]
fn deferred_transactions_are_written_only_if_writing_resumes() {
    for (resumes, last) in [(false, 1), (true, 2)] {
        let home = tempfile::tempdir().unwrap();
        let mut disk = start(home.path());
        disk.append(Zxid(1), &txn(1, 100));
        disk.defer_writes(true);
        disk.append(Zxid(2), &txn(2, 100));
        disk.defer_writes(!resumes);
        drop(disk);
        assert_txns(&recover_all(home.path()).unwrap().2, 1..=last, 100);
    }
}

#[test]
fn a_metadata_file_that_cannot_be_written_is_fatal() {
    for name in [IDENTITY, EPOCHS, PROVENANCE] {
        let home = tempfile::tempdir().unwrap();
        let mut disk = start(home.path());
        // A file cannot be renamed over a directory.
        let path = disk.dir().data().join(name);
        remove(&path).unwrap();
        fs::create_dir(&path).unwrap();
        match name {
            IDENTITY => disk.save_ensemble_id(EnsembleId { id: 9, agreed: true }),
            EPOCHS => disk.save_epochs(EPOCHS_SAVED),
            _ => disk.save_provenance(&Provenance::default(), false),
        }
        let error = wait_for_report(&mut disk, |report| match report {
            DiskServiceEvent::Log(LogWriterEvent::Failed { error }) => Some(error),
            _ => None,
        });
        assert!(error.contains(name), "{error}");

        disk.append(Zxid(1), &txn(1, 100));
        assert_eq!(disk.queued_bytes(), 0, "{name}");
        assert!(disk.next_report().is_none(), "{name}");
    }
}

#[test]
fn removed_metadata_files_are_recreated() {
    let home = tempfile::tempdir().unwrap();
    let mut disk = start(home.path());
    disk.save_provenance(&Provenance::default(), false);
    disk.save_epochs(EPOCHS_SAVED);
    wait_for_report(&mut disk, |report| {
        matches!(report, DiskServiceEvent::EpochsSaved(EPOCHS_SAVED)).then_some(())
    });
    disk.purge_if_due(0, 0);
    take_snapshot(&mut disk, 1);

    let paths = [IDENTITY, EPOCHS, PROVENANCE].map(|name| disk.dir().data().join(name));
    let read_all = || paths.each_ref().map(|path| fs::read(path).ok());
    let contents = read_all();
    for path in &paths {
        fs::remove_file(path).unwrap();
    }
    disk.purge_if_due(0, 1000);
    take_snapshot(&mut disk, 2);
    disk.purge_if_due(0, 1001);
    assert!(disk.dir().paths().identity_path().exists());
    disk.submit();
    wait_until(|| read_all() == contents);
}

#[test]
fn a_purge_keeps_the_loaded_snapshot_if_newer_ones_did_not_load() {
    let home = tempfile::tempdir().unwrap();
    let mut disk = start(home.path());
    take_snapshot(&mut disk, 1);
    drop(disk);
    let (dir, recovery, _) = recover_all(home.path()).unwrap();
    // Snapshots that recovery has not seen stand in for snapshots that it has rejected.
    for zxid in 2..=5 {
        let file = SnapshotFile::create(dir.data(), Zxid(zxid), dir.identity().directory_id);
        file.unwrap().finish().unwrap();
    }
    let mut disk = start_at(dir, Some(recovery.log));
    disk.purge_if_due(0, 0);
    wait_until(|| {
        disk.next_report();
        disk.snapshots.last_purge().newest == Zxid(5)
    });
    assert_eq!(snapshot_zxids(&disk), [1, 2, 3, 4, 5]);
}

#[test]
fn a_request_for_space_removes_surplus_snapshots() {
    let home = tempfile::tempdir().unwrap();
    let mut disk = start(home.path());
    for zxid in 1..=3 {
        take_snapshot(&mut disk, zxid);
    }
    disk.request_space();
    disk.purge_if_due(0, 0);
    take_snapshot(&mut disk, 4);
    assert_eq!(snapshot_zxids(&disk), [3, 4]);
}

#[test]
fn a_shutdown_removes_an_unfinished_snapshot() {
    let home = tempfile::tempdir().unwrap();
    let mut disk = start(home.path());
    let data = disk.dir().data().to_owned();
    let prefix = format!("{TEMPORARY_PREFIX}snapshot");
    let has_partial_file =
        || file_names(&data).unwrap().iter().any(|name| name.starts_with(&prefix));
    disk.snapshots.begin(Zxid(1), false);
    disk.snapshots.piece(b"state", false);
    wait_until(has_partial_file);
    drop(disk);
    assert!(!has_partial_file());
    assert!(!snapshot_path(&data, Zxid(1)).exists());
}

#[test]
fn a_restore_replaces_the_data_and_its_provenance() {
    let home = tempfile::tempdir().unwrap();
    let mut disk = start(home.path());
    disk.save_provenance(&Provenance { floor: Zxid(1), ..Provenance::default() }, true);
    disk.append(Zxid(1), &txn(1, 100));
    restore(&mut disk, Zxid::new(3, 8));
    let expected = Provenance { standalone_after: Some(Zxid::new(3, 0)), ..Provenance::default() };
    assert_eq!(provenance::load(disk.dir().data()).unwrap().provenance, Some(expected));
    drop(disk);

    let mut dir = DataDir::open(home.path(), None, 1, 0).unwrap();
    let (state, ..) = load(&mut dir, &Config::default()).unwrap();
    assert_eq!(state.tree.last_zxid(), Zxid::new(3, 8));
    assert_eq!(Vec::from_iter(state.sessions), [(7, 4000)]);
}

#[test]
fn a_reload_returns_the_stored_state_unless_the_data_is_marked_as_damaged() {
    for (is_damaged, expected) in [(false, Zxid(8)), (true, Zxid::ZERO)] {
        let home = tempfile::tempdir().unwrap();
        restore(&mut start(home.path()), Zxid(8));
        let (dir, recovery, _) = recover_all(home.path()).unwrap();
        let mut disk = start_at(dir, (!is_damaged).then_some(recovery.log));
        disk.reload(None);
        let Some(DiskServiceEvent::Reloaded(state)) = disk.next_report() else {
            panic!("no state was reported, is_damaged={is_damaged}");
        };
        assert_eq!(state.tree.last_zxid(), expected);
        assert_eq!(snapshot_zxids(&disk), [8]);
    }
}
