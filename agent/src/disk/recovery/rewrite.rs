//! Truncates the log or replaces all data with a received snapshot, in a crash-safe way.
//!
//! Both operations take several steps, so the intent is first saved in the `rewrite` file. If
//! recovery finds that file, it repeats the steps and then removes the file. A crash therefore
//! leaves either the old data or the new data, never a mixture. Nothing is removed until its
//! replacement is on disk.

use std::fs;
use std::path::{Path, PathBuf};

use zk_wire::Zxid;

use crate::disk::directory::identity::{
    MetadataFields, append_checksum, read_metadata_file, replace_file,
};
use crate::disk::directory::layout::{
    DataDir, list_segments, list_snapshots, snapshot_path, spare_path,
};
use crate::disk::directory::log_extent::LogExtentRecord;
use crate::disk::directory::past_files::{keep_as_past, list_past, remove_past};
use crate::disk::directory::paths::{
    EPOCHS, IDENTITY, LOG_PREFIX, RECEIVED, REWRITE, SNAPSHOT_PREFIX, timestamped_name,
};
use crate::disk::directory::provenance::{MEMBERS, PROVENANCE};
use crate::disk::error::{DiskError, IoErrorContext, Result};
use crate::disk::files::{copy, exists, make_dir, move_all, remove};
use crate::disk::log::segment_set::SegmentSet;
use crate::disk::log::writer::RecoveredLogState;
use crate::disk::snapshots::budget::KEEP_MIN;
use crate::disk::snapshots::snapshot::looks_complete;
use crate::sys::file::sync_dir;

const DAMAGED_PREFIX: &str = "damaged-";
const TITLE: &str = "zk-agent rewrite";
const REMEDY: &str = "restore the file from a copy, or remove it to start with the existing data";

/// A pending change to the stored data, as recorded in the `rewrite` file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RewriteIntent {
    /// Removes all transactions after this zxid.
    Truncate(Zxid),
    /// Replaces all data with the snapshot at [`received_path`], which has this zxid.
    Replace(Zxid),
    /// Like `Replace`, but moves the old files to a `damaged-TIME` directory. The second field is
    /// that time in milliseconds.
    Repair(Zxid, i64),
}

fn path(dir: &DataDir) -> PathBuf {
    dir.data().join(REWRITE)
}

/// Returns the path at which a received snapshot is stored until it is installed.
pub fn received_path(dir: &Path) -> PathBuf {
    dir.join(RECEIVED)
}

impl RewriteIntent {
    /// Reads the saved intent, or returns `None` if no change is pending.
    ///
    /// # Errors
    /// Fails if the file cannot be read or is damaged.
    pub fn load(data: &Path) -> Result<Option<RewriteIntent>> {
        let path = data.join(REWRITE);
        let Some(text) = read_metadata_file(&path)? else { return Ok(None) };
        let fields = MetadataFields::parse(&path, &text, TITLE, REMEDY)?;
        let zxid = Zxid(fields.number("zxid", 16)?);
        match fields.get("kind") {
            Some("cut") => Ok(Some(RewriteIntent::Truncate(zxid))),
            Some("replace") => Ok(Some(RewriteIntent::Replace(zxid))),
            Some("repair") => Ok(Some(RewriteIntent::Repair(zxid, fields.number("time_ms", 10)?))),
            other => Err(fields.damaged(&format!("kind={other:?} is not a known kind of rewrite"))),
        }
    }

    /// Returns whether the log can be truncated to `zxid`, which requires a base state at or before
    /// that zxid.
    pub fn can_truncate(dir: &DataDir, zxid: Zxid) -> Result<bool> {
        if list_snapshots(dir.data())?.iter().any(|(snapshot, _)| *snapshot <= zxid) {
            return Ok(true);
        }
        if dir.identity().imported_zxid.is_some_and(|imported| imported > zxid) {
            return Ok(false);
        }
        let base = dir.identity().imported_zxid.unwrap_or(Zxid::ZERO);
        Ok(SegmentSet::list(dir.logs())?.base_zxid().is_some_and(|began| began <= base))
    }

    /// Saves the intent durably.
    pub fn save(self, dir: &DataDir) -> Result<()> {
        let fields = match self {
            RewriteIntent::Truncate(zxid) => format!("kind=cut\nzxid={zxid}"),
            RewriteIntent::Replace(zxid) => format!("kind=replace\nzxid={zxid}"),
            RewriteIntent::Repair(zxid, ms) => format!("kind=repair\nzxid={zxid}\ntime_ms={ms}"),
        };
        replace_file(&path(dir), &append_checksum(format!("{TITLE}\n{fields}\n")))
    }

    /// Returns the last zxid to keep, if this is a truncation.
    pub fn truncation_zxid(self) -> Option<Zxid> {
        match self {
            RewriteIntent::Truncate(zxid) => Some(zxid),
            RewriteIntent::Replace(_) | RewriteIntent::Repair(..) => None,
        }
    }

    /// Moves a received snapshot into place before the state is loaded, and keeps the history up to
    /// the transaction `committed`, if one is given.
    ///
    /// Does nothing for a truncation, because recovery wipes the log only after it has verified the
    /// remaining transactions.
    ///
    /// # Errors
    /// Returns [`DiskError::Inconsistent`] if the received snapshot is missing or incomplete.
    pub fn perform(self, dir: &mut DataDir, committed: Option<Zxid>) -> Result<()> {
        let (RewriteIntent::Replace(zxid) | RewriteIntent::Repair(zxid, _)) = self else {
            return Ok(());
        };
        let received = received_path(dir.data());
        let destination = snapshot_path(dir.data(), zxid);
        // An interrupted attempt may already have renamed the file.
        let replacement = if exists(&received)? { &received } else { &destination };
        if !looks_complete(replacement) {
            return Err(DiskError::Inconsistent {
                detail: format!(
                    "the snapshot {}, which should replace this server's data, is missing or not \
                     complete",
                    replacement.display()
                ),
                remedy: format!(
                    "restore it from a copy, or remove {} to start with the previous data",
                    path(dir).display()
                ),
            });
        }

        LogExtentRecord::start_generation(dir.paths(), zxid, false)?;
        if *replacement == received {
            if let Some(committed) = committed {
                self.keep_history(dir, committed.min(zxid))?;
            }
            // Do this before the rename, because an old snapshot may have the same name as the new
            // one.
            if let RewriteIntent::Repair(_, time_ms) = self {
                keep_damaged(dir, &timestamped_name(DAMAGED_PREFIX, time_ms))?;
            }
            fs::rename(&received, &destination).context("rename", &received)?;
            sync_dir(dir.data()).context("sync", dir.data())?;
        }

        dir.end_import()?;
        remove_snapshots(dir, |other| other != zxid)?;
        for (serial, path) in list_segments(dir.logs())? {
            let spare = spare_path(dir.logs(), serial);
            fs::rename(&path, &spare).context("rename", &path)?;
        }
        sync_dir(dir.logs()).context("sync", dir.logs())
    }

    /// Renames old snapshots and segments to past files, so that the history can still read them. A
    /// repair skips the files needed for recovery, which are set aside for the operator instead.
    fn keep_history(self, dir: &DataDir, mut through: Zxid) -> Result<()> {
        let set = SegmentSet::list(dir.logs())?;
        let snapshots = list_snapshots(dir.data())?;
        if let RewriteIntent::Repair(..) = self {
            let Some((needed, _)) = snapshots.iter().nth_back(KEEP_MIN - 1) else { return Ok(()) };
            let before_needed = set.above(*needed).first().and_then(|segment| segment.after());
            through = through.min(before_needed.unwrap_or(Zxid::ZERO));
        }
        if list_past(dir.paths())?.last().is_some_and(|newest| newest.through >= through) {
            return Ok(());
        }

        let mut segments = set.segments.iter();
        let newest =
            segments.rposition(|segment| segment.after().is_some_and(|after| after < through));
        let Some(newest) = newest else { return Ok(()) };
        let snapshots = snapshots.iter().filter(|(zxid, _)| *zxid < through).map(|(_, path)| path);
        let segments = set.segments[..=newest].iter().map(|segment| &segment.path);
        // Rename the newest segment first, so that an interruption leaves no gap.
        snapshots.chain(segments).rev().try_for_each(|path| keep_as_past(path, through))
    }

    /// Completes the change by removing any snapshots after the truncation point, and then the
    /// `rewrite` file.
    pub fn finish(self, dir: &DataDir) -> Result<()> {
        if let Some(cut) = self.truncation_zxid() {
            remove_snapshots(dir, |zxid| zxid > cut)?;
        }
        let path = path(dir);
        fs::remove_file(&path).context("remove", &path)?;
        sync_dir(dir.data()).context("sync", dir.data())
    }

    /// Removes a received snapshot that was never installed.
    pub fn remove_received(dir: &DataDir) -> Result<()> {
        remove(&received_path(dir.data()))
    }
}

/// Moves all snapshots and segments into the subdirectory `name`, and copies the metadata files
/// there.
fn keep_damaged(dir: &DataDir, name: &str) -> Result<()> {
    for (from, prefix) in [(dir.data(), SNAPSHOT_PREFIX), (dir.logs(), LOG_PREFIX)] {
        let to = from.join(name);
        make_dir(&to)?;
        for file in [IDENTITY, EPOCHS, PROVENANCE, MEMBERS] {
            if !exists(&to.join(file))? {
                copy(&from.join(file), &to.join(file))?;
            }
        }
        move_all(from, &to, |file| file.starts_with(prefix))?;
    }
    Ok(())
}

fn remove_snapshots(dir: &DataDir, should_remove: impl Fn(Zxid) -> bool) -> Result<()> {
    for (_, path) in
        list_snapshots(dir.data())?.into_iter().filter(|(zxid, _)| should_remove(*zxid))
    {
        fs::remove_file(&path).context("remove", &path)?;
    }
    sync_dir(dir.data()).context("sync", dir.data())
}

/// Replaces all data with the received snapshot, and returns the position at which the log resumes.
///
/// If `committed` is set, the snapshot descends from that transaction, so the history up to it is
/// kept.
///
/// # Errors
/// After an I/O error, the next startup resumes the operation.
pub fn replace_data(
    dir: &mut DataDir,
    zxid: Zxid,
    committed: Option<Zxid>,
) -> Result<RecoveredLogState> {
    install(dir, RewriteIntent::Replace(zxid), zxid, committed)
}

/// Like [`replace_data`], but sets the old files aside and also returns their directory. Segments
/// in a separate `dataLogDir` move to a subdirectory with the same name there.
///
/// # Errors
/// After an I/O error, another call or the next startup resumes the operation.
pub fn replace_and_set_aside(
    dir: &mut DataDir,
    zxid: Zxid,
    committed: Option<Zxid>,
) -> Result<(RecoveredLogState, PathBuf)> {
    let time_ms = match RewriteIntent::load(dir.data())? {
        Some(RewriteIntent::Repair(begun, time_ms)) if begun == zxid => time_ms,
        _ => dir.paths().unused_timestamp(DAMAGED_PREFIX, crate::sys::clock::now().wall_ms),
    };
    let position = install(dir, RewriteIntent::Repair(zxid, time_ms), zxid, committed)?;
    Ok((position, dir.data().join(timestamped_name(DAMAGED_PREFIX, time_ms))))
}

fn install(
    dir: &mut DataDir,
    rewrite: RewriteIntent,
    zxid: Zxid,
    committed: Option<Zxid>,
) -> Result<RecoveredLogState> {
    if committed.is_none() {
        remove_past(dir.paths())?;
    }
    rewrite.save(dir)?;
    rewrite.perform(dir, committed)?;
    rewrite.finish(dir)?;
    RecoveredLogState::empty(dir, zxid)
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::*;
    use crate::disk::log::cursor::SegmentFile;
    use crate::disk::log::scan::scan_log;
    use crate::disk::log::writer::IDLE_MARK_DELAY;
    use crate::disk::snapshots::snapshot::SnapshotFile;
    use crate::disk::testing::{RecordingReplayTarget, TestLog, assert_txns, recover_all};
    use crate::testing::TEST_TIMEOUT;

    fn snapshot_zxids(dir: &DataDir) -> Vec<i64> {
        list_snapshots(dir.data()).unwrap().into_iter().map(|(zxid, _)| zxid.0).collect()
    }

    /// Goal: a truncated log keeps the remaining transactions and continues after them, even if a
    /// crash interrupted the wipe.
    /// Method: save the intent, damage the tail at various offsets as a crash would, and recover
    /// twice.
    #[test]
    fn a_cut_is_done_however_far_it_had_come() {
        for damaged in 0..12 {
            let test = tempfile::tempdir().unwrap();
            let (dir, recovery, _) = recover_all(test.path()).unwrap();
            let mut log = TestLog::start(recovery);
            log.write(1..=20, 5_000);
            drop(log);
            RewriteIntent::Truncate(Zxid(8)).save(&dir).unwrap();
            let (_, path) = list_segments(dir.logs()).unwrap().remove(0);
            if damaged > 0 {
                let file = fs::File::options().write(true).open(&path).unwrap();
                let offset = (8 + damaged) as u64 * 5_048;
                std::os::unix::fs::FileExt::write_all_at(&file, &[0; 9_000], offset).unwrap();
            }
            drop(dir);
            let (dir, recovery, state) = recover_all(test.path()).unwrap();
            assert_eq!(recovery.last, Zxid(8), "damaged at {damaged}");
            assert_txns(&state, 1..=8, 5_000);
            assert_eq!(RewriteIntent::load(dir.data()).unwrap(), None);
            let mut log = TestLog::start(recovery);
            log.write(9..=30, 100);
            drop(log);
            drop(dir);
            let (_, recovery, _) = recover_all(test.path()).unwrap();
            assert_eq!(recovery.last, Zxid(30));
        }
    }

    /// Returns the path and contents of every file in `dir`.
    fn files(dir: &Path) -> Vec<(PathBuf, Vec<u8>)> {
        let entries = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
        let mut files: Vec<_> =
            entries.map(|path| (path.clone(), fs::read(path).unwrap())).collect();
        files.sort();
        files
    }

    fn overwrite(path: &Path, offset: u64, bytes: &[u8]) {
        let file = fs::File::options().write(true).open(path).unwrap();
        std::os::unix::fs::FileExt::write_all_at(&file, bytes, offset).unwrap();
    }

    fn offset_of(segment: &Path, wanted: Zxid) -> u64 {
        let segment = SegmentFile::open(segment).unwrap().unwrap();
        let mut found = None;
        scan_log(&[segment.view()], None, None, &mut |_, offset, zxid, _| {
            found = found.or((zxid == wanted).then_some(offset));
            Ok(())
        })
        .unwrap();
        found.unwrap()
    }

    /// Goal: damage before the truncation point fails recovery as usual, and no file is removed.
    /// Method: damage each of those records in turn, while a later snapshot also contains their
    /// transactions.
    #[test]
    fn damage_below_a_cut_is_refused_and_nothing_is_removed() {
        for damaged in 1..8 {
            let test = tempfile::tempdir().unwrap();
            let (dir, recovery, _) = recover_all(test.path()).unwrap();
            let mut log = TestLog::start(recovery);
            log.write(1..=20, 5_000);
            drop(log);
            let cluster = dir.identity().directory_id;
            SnapshotFile::create(dir.data(), Zxid(15), cluster).unwrap().finish().unwrap();
            let (_, path) = list_segments(dir.logs()).unwrap().remove(0);
            overwrite(&path, 4096 + damaged * 5_040 + 100, &[0xff; 3]);
            RewriteIntent::Truncate(Zxid(8)).save(&dir).unwrap();
            let before = files(dir.logs());
            drop(dir);
            for _ in 0..2 {
                let error = recover_all(test.path()).unwrap_err();
                let DiskError::Corrupt { last_good, .. } = error else { panic!("{error}") };
                assert_eq!(last_good, Zxid(damaged as i64));
                assert!(files(&test.path().join("zk-agent")) == before, "damaged at {damaged}");
            }
        }
    }

    /// Goal: recovery completes an interrupted truncation, even if the log lacks the transaction
    /// that the leader specified.
    /// Method: write 2 MiB of records to be discarded, across several segments. Wipe them in the
    /// same order as recovery, stopping during and after each step.
    #[test]
    fn a_cut_that_stops_half_way_is_ended_by_the_next_start() {
        let epoch = Zxid::new(2, 1).0;
        for step in 0..5 {
            let test = tempfile::tempdir().unwrap();
            let (dir, recovery, _) = recover_all(test.path()).unwrap();
            let mut log = TestLog::start(recovery);
            log.write(1..=8, 5_000);
            // An idle log gets a mark record, which shifts the first record to be removed.
            std::thread::sleep(IDLE_MARK_DELAY * 2 * (step as u32 % 2));
            for first in (0..400).step_by(100) {
                log.write(epoch + first..=epoch + first + 99, 5_000);
            }
            drop(log);
            let cut = Zxid::new(1, 3);
            RewriteIntent::Truncate(cut).save(&dir).unwrap();
            let mut segments = list_segments(dir.logs()).unwrap();
            assert!(segments.len() > 2, "{}", segments.len());
            let (_, first) = segments.remove(0);
            let record = offset_of(&first, Zxid(epoch));
            let gone = [0, 1, segments.len(), segments.len(), segments.len()][step];
            for (serial, path) in segments.iter().rev().take(gone) {
                fs::rename(path, spare_path(dir.logs(), *serial)).unwrap();
            }
            let end = fs::metadata(&first).unwrap().len();
            match step {
                // Pages after the first discarded record may be wiped in any order.
                3 => overwrite(&first, record + 3 * 5_040, &[0; 20_000]),
                4 => {
                    overwrite(&first, record + 5_040, &vec![0; (end - record - 5_040) as usize]);
                    overwrite(&first, record + 600, &[0; 512]);
                }
                _ => {}
            }
            drop(dir);
            let (dir, recovery, state) = recover_all(test.path()).unwrap();
            assert_eq!(recovery.last, Zxid(8), "step {step}");
            if step == 0 {
                let tail =
                    SegmentFile::open(&dir.logs().join("tail-0000000200000001")).unwrap().unwrap();
                let saved = scan_log(&[tail.view()], None, None, &mut |_, _, _, _| Ok(()));
                assert_eq!(saved.unwrap().txns, 400);
            }
            assert_txns(&state, 1..=8, 5_000);
            assert_eq!(RewriteIntent::load(dir.data()).unwrap(), None);
            let (_, path) = list_segments(dir.logs()).unwrap().remove(0);
            assert!(fs::read(path).unwrap()[record as usize..].iter().all(|byte| *byte == 0));
        }
    }

    /// Goal: the existing data is kept if its replacement is missing or incomplete.
    #[test]
    fn nothing_goes_for_a_received_database_that_is_missing_or_cut_off() {
        for cut_off in [false, true] {
            let test = tempfile::tempdir().unwrap();
            let (dir, recovery, _) = recover_all(test.path()).unwrap();
            let mut log = TestLog::start(recovery);
            log.write(1..=20, 100);
            drop(log);
            let received = received_path(dir.data());
            if cut_off {
                let cluster = dir.identity().directory_id;
                let file = SnapshotFile::create_as(received.clone(), Zxid(30), cluster);
                file.unwrap().finish().unwrap();
                let bytes = fs::read(&received).unwrap();
                fs::write(&received, &bytes[..bytes.len() - 8]).unwrap();
            }
            RewriteIntent::Replace(Zxid(30)).save(&dir).unwrap();
            let note = path(&dir);
            drop(dir);
            let error = recover_all(test.path()).unwrap_err().to_string();
            assert!(error.contains("not complete") && error.contains("rewrite"), "{error}");
            fs::remove_file(note).unwrap();
            let (_dir, recovery, _) = recover_all(test.path()).unwrap();
            assert_eq!(recovery.last, Zxid(20));
        }
    }

    /// Goal: a received snapshot replaces the data atomically.
    /// Method: stop after each step in turn, and then run recovery.
    #[test]
    fn a_received_database_replaces_everything_or_nothing() {
        for step in 0..5 {
            let test = tempfile::tempdir().unwrap();
            let (mut dir, recovery, _) = recover_all(test.path()).unwrap();
            let cluster = dir.identity().directory_id;
            SnapshotFile::create(dir.data(), Zxid(15), cluster).unwrap().finish().unwrap();
            let mut log = TestLog::start(recovery);
            log.write(1..=20, 100);
            drop(log);
            let zxid = Zxid::new(2, 0);
            let received = received_path(dir.data());
            let file = SnapshotFile::create_as(received, zxid, cluster).unwrap();
            file.finish().unwrap();
            let rewrite = RewriteIntent::Replace(zxid);
            match step {
                0 => {}
                1 => rewrite.save(&dir).unwrap(),
                2 => {
                    rewrite.save(&dir).unwrap();
                    fs::remove_file(snapshot_path(dir.data(), Zxid(15))).unwrap();
                }
                3 => {
                    rewrite.save(&dir).unwrap();
                    rewrite.perform(&mut dir, None).unwrap();
                }
                _ => {
                    let position = replace_data(&mut dir, zxid, Some(Zxid(18))).unwrap();
                    let mut log = TestLog::start_at(position);
                    log.write(zxid.0 + 1..=zxid.0 + 4, 100);
                }
            }
            drop(dir);
            let (dir, recovery, _) = recover_all(test.path()).unwrap();
            assert!(!received_path(dir.data()).exists(), "step {step}");
            match step {
                0 => assert_eq!((recovery.last, snapshot_zxids(&dir)), (Zxid(20), vec![15])),
                4 => assert_eq!(
                    (recovery.last, snapshot_zxids(&dir)),
                    (Zxid(zxid.0 + 4), vec![zxid.0])
                ),
                _ => assert_eq!(
                    (recovery.last, snapshot_zxids(&dir)),
                    (zxid, vec![zxid.0]),
                    "step {step}"
                ),
            }
        }
    }

    /// Goal: a repair keeps every old file, including a snapshot with the same name as the new one.
    /// Method: stop after each step in turn, and then run recovery.
    #[test]
    fn a_repair_keeps_the_old_files_wherever_it_stops() {
        for step in 0..4 {
            let test = tempfile::tempdir().unwrap();
            let (mut dir, recovery, _) = recover_all(test.path()).unwrap();
            let mut log = TestLog::start(recovery);
            log.write(1..=20, 100);
            // Wait for the next segment, which might not be created if the log closes first.
            let begun = Instant::now();
            while list_segments(dir.logs()).unwrap().len() < 2 {
                assert!(begun.elapsed() < TEST_TIMEOUT, "no next segment");
                std::thread::sleep(Duration::from_millis(1));
            }
            drop(log);
            let zxid = Zxid(20);
            let name = timestamped_name(DAMAGED_PREFIX, 0);
            fs::write(snapshot_path(dir.data(), zxid), "damaged").unwrap();
            overwrite(&list_segments(dir.logs()).unwrap()[0].1, 4400, &[0xff; 3]);
            let before = files(dir.data());
            let error =
                crate::disk::recover(&mut dir, &mut RecordingReplayTarget::default()).unwrap_err();
            assert!(error.is_damage() && !error.cause().contains("--cut"), "{error}");
            assert!(files(dir.data()) == before);
            let received = received_path(dir.data());
            let cluster = dir.identity().directory_id;
            SnapshotFile::create_as(received, zxid, cluster).unwrap().finish().unwrap();
            RewriteIntent::Repair(zxid, 0).save(&dir).unwrap();
            match step {
                0 => {}
                1 => {
                    LogExtentRecord::start_generation(dir.paths(), zxid, false).unwrap();
                    keep_damaged(&dir, &name).unwrap();
                }
                2 => RewriteIntent::Repair(zxid, 0).perform(&mut dir, None).unwrap(),
                _ => {
                    assert!(replace_and_set_aside(&mut dir, zxid, None).unwrap().1.ends_with(&name))
                }
            }
            drop(dir);
            let (dir, recovery, _) = recover_all(test.path()).unwrap();
            assert_eq!((recovery.snapshot, recovery.txns), (Some(zxid), 0));
            let kept = files(&dir.data().join(&name));
            assert_eq!(kept.len(), 4, "the identity, two segments and the snapshot");
            assert!(kept.iter().all(|(_, bytes)| before.iter().any(|(_, old)| old == bytes)));
        }
    }
}
