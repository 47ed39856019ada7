//! Changes of history: cutting the log, or replacing all data by a database from the leader.
//!
//! Each takes several steps on disk. The intent is first saved durably in the file `rewrite`; a
//! start that finds the file repeats the steps and removes it. So a crash leaves the old history or
//! the new one, never a mixture. Nothing is removed before its replacement was found on this disk.

use std::fs;
use std::path::{Path, PathBuf};

use zk_wire::Zxid;

use crate::disk::directory::extent::Extent;
use crate::disk::directory::folders::{
    EPOCHS, IDENTITY, LOG_PREFIX, RECEIVED, REWRITE, SNAPSHOT_PREFIX, dated,
};
use crate::disk::directory::identity::{Fields, read, replace, seal};
use crate::disk::directory::layout::{
    DataDir, list_segments, list_snapshots, list_spares, snapshot_path, spare_path,
};
use crate::disk::directory::past::{keep_as_past, list_past, remove_past};
use crate::disk::directory::provenance::{MEMBERS, PROVENANCE};
use crate::disk::error::{Context, DiskError, Result};
use crate::disk::files::{copy, exists, make_dir, move_all, remove};
use crate::disk::log::allocator::SegmentDir;
use crate::disk::log::segment_set::SegmentSet;
use crate::disk::log::writer::LogPosition;
use crate::disk::snapshots::budget::KEEP_MIN;
use crate::disk::snapshots::snapshot::looks_complete;
use crate::sys::file::sync_dir;

const DAMAGED_PREFIX: &str = "damaged-";
const TITLE: &str = "zk-agent rewrite";
const REMEDY: &str = "restore the file from a copy, or remove it to start from the data as it is";

/// An intended change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rewrite {
    /// All txns above this one are removed.
    Cut(Zxid),
    /// The snapshot in [`received_path`], at this zxid, replaces all data.
    Replace(Zxid),
    /// As `Replace`, but the old files move into the folder `damaged-TIME` of this time in ms.
    Repair(Zxid, i64),
}

fn path(dir: &DataDir) -> PathBuf {
    dir.data().join(REWRITE)
}

/// Where a database that is received is written.
pub fn received_path(dir: &Path) -> PathBuf {
    dir.join(RECEIVED)
}

impl Rewrite {
    /// Reads the unfinished change; `None` when there is none.
    ///
    /// # Errors
    /// When the file cannot be read or is damaged.
    pub fn load(dir: &DataDir) -> Result<Option<Rewrite>> {
        Rewrite::load_in(dir.data())
    }

    /// As [`Rewrite::load`], from a data folder that need not be locked.
    pub(super) fn load_in(data: &Path) -> Result<Option<Rewrite>> {
        let path = data.join(REWRITE);
        let Some(text) = read(&path)? else { return Ok(None) };
        let fields = Fields::parse(&path, &text, TITLE, REMEDY)?;
        let zxid = Zxid(fields.number("zxid", 16)?);
        match fields.get("kind") {
            Some("cut") => Ok(Some(Rewrite::Cut(zxid))),
            Some("replace") => Ok(Some(Rewrite::Replace(zxid))),
            Some("repair") => Ok(Some(Rewrite::Repair(zxid, fields.number("time_ms", 10)?))),
            other => Err(fields.damaged(&format!("kind={other:?} is not known"))),
        }
    }

    /// Whether the log can be cut there: there must be a state of ours at or below it.
    ///
    /// # Errors
    /// An error of the operating system.
    pub fn can_cut(dir: &DataDir, zxid: Zxid) -> Result<bool> {
        if list_snapshots(dir.data())?.iter().any(|(snapshot, _)| *snapshot <= zxid) {
            return Ok(true);
        }
        if dir.identity().imported_zxid.is_some_and(|imported| imported > zxid) {
            return Ok(false);
        }
        let base = dir.identity().imported_zxid.unwrap_or(Zxid::ZERO);
        Ok(SegmentSet::list(dir.logs())?.began().is_some_and(|began| began <= base))
    }

    /// Saves the intent durably.
    ///
    /// # Errors
    /// An error of the operating system.
    pub fn save(self, dir: &DataDir) -> Result<()> {
        let fields = match self {
            Rewrite::Cut(zxid) => format!("kind=cut\nzxid={zxid}"),
            Rewrite::Replace(zxid) => format!("kind=replace\nzxid={zxid}"),
            Rewrite::Repair(zxid, ms) => format!("kind=repair\nzxid={zxid}\ntime_ms={ms}"),
        };
        replace(&path(dir), &seal(format!("{TITLE}\n{fields}\n")))
    }

    /// The txn after which the log is cut, if it is.
    pub fn cut(self) -> Option<Zxid> {
        match self {
            Rewrite::Cut(zxid) => Some(zxid),
            Rewrite::Replace(_) | Rewrite::Repair(..) => None,
        }
    }

    /// The step before the state is loaded: a received database is moved into place. A cut does
    /// nothing here: recovery wipes the log once it has found the remaining txns intact.
    ///
    /// # Errors
    /// [`DiskError::History`] when the received database is not there; or an error of the operating
    /// system.
    pub fn perform(self, dir: &mut DataDir) -> Result<()> {
        self.perform_keeping(dir, None)
    }

    /// As [`Rewrite::perform`], but keeps the history up to the transaction `committed`.
    fn perform_keeping(self, dir: &mut DataDir, committed: Option<Zxid>) -> Result<()> {
        let (Rewrite::Replace(zxid) | Rewrite::Repair(zxid, _)) = self else { return Ok(()) };
        let received = received_path(dir.data());
        let destination = snapshot_path(dir.data(), zxid);
        // When this step is repeated, the file has its new name already.
        let replacement = if exists(&received)? { &received } else { &destination };
        if !looks_complete(replacement) {
            return Err(DiskError::History {
                detail: format!(
                    "{} is to replace all data of this server and is missing or not complete",
                    replacement.display()
                ),
                remedy: format!(
                    "restore it from a copy, or remove {} to start from the data before",
                    path(dir).display()
                ),
            });
        }

        Extent::renew(dir.folders(), zxid, false)?;
        if *replacement == received {
            if let Some(committed) = committed {
                self.keep_history(dir, committed.min(zxid))?;
            }
            // Before the rename, because an old snapshot may have the name of the new one.
            if let Rewrite::Repair(_, time_ms) = self {
                keep_damaged(dir, &dated(DAMAGED_PREFIX, time_ms))?;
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

    /// Renames the files of the history. A repair leaves the files that a start needs, for the operator.
    fn keep_history(self, dir: &DataDir, mut through: Zxid) -> Result<()> {
        let set = SegmentSet::list(dir.logs())?;
        let snapshots = list_snapshots(dir.data())?;
        if let Rewrite::Repair(..) = self {
            let Some((needed, _)) = snapshots.iter().nth_back(KEEP_MIN - 1) else { return Ok(()) };
            let before_needed = set.above(*needed).first().and_then(|segment| segment.after());
            through = through.min(before_needed.unwrap_or(Zxid::ZERO));
        }
        if list_past(dir.folders())?.last().is_some_and(|newest| newest.through >= through) {
            return Ok(());
        }

        let mut segments = set.segments.iter();
        let newest =
            segments.rposition(|segment| segment.after().is_some_and(|after| after < through));
        let Some(newest) = newest else { return Ok(()) };
        let snapshots = snapshots.iter().filter(|(zxid, _)| *zxid < through).map(|(_, path)| path);
        let segments = set.segments[..=newest].iter().map(|segment| &segment.path);
        // The newest segment goes first, so that an interruption leaves no hole.
        snapshots.chain(segments).rev().try_for_each(|path| keep_as_past(path, through))
    }

    /// The last step: removes the snapshots above a cut, and then the file `rewrite`.
    ///
    /// # Errors
    /// An error of the operating system.
    pub fn finish(self, dir: &DataDir) -> Result<()> {
        if let Some(cut) = self.cut() {
            remove_snapshots(dir, |zxid| zxid > cut)?;
        }
        let path = path(dir);
        fs::remove_file(&path).context("remove", &path)?;
        sync_dir(dir.data()).context("sync", dir.data())
    }

    /// Removes a database that was not received to its end.
    ///
    /// # Errors
    /// An error of the operating system.
    pub fn forget_received(dir: &DataDir) -> Result<()> {
        remove(&received_path(dir.data()))
    }
}

/// Moves snapshots and segments into a folder beside them, with copies of the files that describe them.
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

/// Replaces all data by the received database. Returns where the log continues.
///
/// `committed`: the database descends from this transaction, so the history up to it is kept.
///
/// # Errors
/// An error of the operating system; a restart then goes on where this stopped.
pub fn replace_history(
    dir: &mut DataDir,
    zxid: Zxid,
    committed: Option<Zxid>,
) -> Result<LogPosition> {
    install(dir, Rewrite::Replace(zxid), zxid, committed)
}

/// As [`replace_history`], but keeps the old files, and also returns their folder. Segments in a
/// `dataLogDir` get a folder of the same name there.
///
/// # Errors
/// An error of the operating system; another call or a restart goes on where this stopped.
pub fn replace_and_set_aside(
    dir: &mut DataDir,
    zxid: Zxid,
    committed: Option<Zxid>,
) -> Result<(LogPosition, PathBuf)> {
    let time_ms = match Rewrite::load(dir)? {
        Some(Rewrite::Repair(begun, time_ms)) if begun == zxid => time_ms,
        _ => dir.folders().free_time(DAMAGED_PREFIX, crate::sys::clock::now().wall_ms),
    };
    let position = install(dir, Rewrite::Repair(zxid, time_ms), zxid, committed)?;
    Ok((position, dir.data().join(dated(DAMAGED_PREFIX, time_ms))))
}

fn install(
    dir: &mut DataDir,
    rewrite: Rewrite,
    zxid: Zxid,
    committed: Option<Zxid>,
) -> Result<LogPosition> {
    if committed.is_none() {
        remove_past(dir.folders())?;
    }
    rewrite.save(dir)?;
    rewrite.perform_keeping(dir, committed)?;
    rewrite.finish(dir)?;
    let cluster = dir.identity().cluster;
    let spares = list_spares(dir.logs())?;
    Ok(LogPosition {
        folders: Some(dir.folders().clone()),
        site: SegmentDir { dir: dir.logs().to_owned(), cluster, force_sync: true },
        base: zxid,
        last: zxid,
        current: None,
        segments: Vec::new(),
        spares,
    })
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::*;
    use crate::disk::log::cursor::SegmentFile;
    use crate::disk::log::scan::scan_log;
    use crate::disk::log::writer::IDLE;
    use crate::disk::snapshots::snapshot::SnapshotFile;
    use crate::disk::testing::{Collect, Log, assert_txns, recover_all};
    use crate::testing::PATIENCE;

    fn snapshot_zxids(dir: &DataDir) -> Vec<i64> {
        list_snapshots(dir.data()).unwrap().into_iter().map(|(zxid, _)| zxid.0).collect()
    }

    /// Goal: a cut log keeps the remaining txns and continues after them, whatever a crash left of
    /// the rest.
    /// Method: the cut is saved and the tail damaged at each of many places, as a crash while it is
    /// wiped would leave it; then two starts follow.
    #[test]
    fn a_cut_is_done_however_far_it_had_come() {
        for damaged in 0..12 {
            let test = tempfile::tempdir().unwrap();
            let (dir, recovery, _) = recover_all(test.path()).unwrap();
            let mut log = Log::start(recovery);
            log.write(1..=20, 5_000);
            drop(log);
            Rewrite::Cut(Zxid(8)).save(&dir).unwrap();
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
            assert_eq!(Rewrite::load(&dir).unwrap(), None);
            let mut log = Log::start(recovery);
            log.write(9..=30, 100);
            drop(log);
            drop(dir);
            let (_, recovery, _) = recover_all(test.path()).unwrap();
            assert_eq!(recovery.last, Zxid(30));
        }
    }

    /// Every file of ours with its bytes.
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
        scan_log(&[segment.part()], None, &mut |_, offset, zxid, _| {
            found = found.or((zxid == wanted).then_some(offset));
            Ok(())
        })
        .unwrap();
        found.unwrap()
    }

    /// Goal: damage below a cut is refused as in any other start, and nothing is removed.
    /// Method: damage in each record up to the cut; a snapshot above the cut holds those txns too.
    #[test]
    fn damage_below_a_cut_is_refused_and_nothing_is_removed() {
        for damaged in 1..8 {
            let test = tempfile::tempdir().unwrap();
            let (dir, recovery, _) = recover_all(test.path()).unwrap();
            let mut log = Log::start(recovery);
            log.write(1..=20, 5_000);
            drop(log);
            let cluster = dir.identity().cluster;
            SnapshotFile::create(dir.data(), Zxid(15), cluster).unwrap().finish().unwrap();
            let (_, path) = list_segments(dir.logs()).unwrap().remove(0);
            overwrite(&path, 4096 + damaged * 5_040 + 100, &[0xff; 3]);
            Rewrite::Cut(Zxid(8)).save(&dir).unwrap();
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

    /// Goal: a cut that is stopped anywhere is done by the next start, also when the log lacks the txn
    /// that the leader names.
    /// Method: 2 MiB of an epoch that is to go, in several segments. Its records are wiped in the order
    /// of recovery, which is stopped after each step and within it.
    #[test]
    fn a_cut_that_stops_half_way_is_ended_by_the_next_start() {
        let epoch = Zxid::new(2, 1).0;
        for step in 0..5 {
            let test = tempfile::tempdir().unwrap();
            let (dir, recovery, _) = recover_all(test.path()).unwrap();
            let mut log = Log::start(recovery);
            log.write(1..=8, 5_000);
            // An idle log gets a mark, which stays and moves the first record to be removed.
            std::thread::sleep(IDLE * 2 * (step as u32 % 2));
            for first in (0..400).step_by(100) {
                log.write(epoch + first..=epoch + first + 99, 5_000);
            }
            drop(log);
            let cut = Zxid::new(1, 3);
            Rewrite::Cut(cut).save(&dir).unwrap();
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
                // Pages after the first record to be removed, in any order.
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
                let saved = scan_log(&[tail.part()], None, &mut |_, _, _, _| Ok(()));
                assert_eq!(saved.unwrap().txns, 400);
            }
            assert_txns(&state, 1..=8, 5_000);
            assert_eq!(Rewrite::load(&dir).unwrap(), None);
            let (_, path) = list_segments(dir.logs()).unwrap().remove(0);
            assert!(fs::read(path).unwrap()[record as usize..].iter().all(|byte| *byte == 0));
        }
    }

    /// Goal: the data stays when the database that is to replace it is not there.
    #[test]
    fn nothing_goes_for_a_received_database_that_is_missing_or_cut_off() {
        for cut_off in [false, true] {
            let test = tempfile::tempdir().unwrap();
            let (dir, recovery, _) = recover_all(test.path()).unwrap();
            let mut log = Log::start(recovery);
            log.write(1..=20, 100);
            drop(log);
            let received = received_path(dir.data());
            if cut_off {
                let cluster = dir.identity().cluster;
                let file = SnapshotFile::create_as(received.clone(), Zxid(30), cluster);
                file.unwrap().finish().unwrap();
                let bytes = fs::read(&received).unwrap();
                fs::write(&received, &bytes[..bytes.len() - 8]).unwrap();
            }
            Rewrite::Replace(Zxid(30)).save(&dir).unwrap();
            let note = path(&dir);
            drop(dir);
            let error = recover_all(test.path()).unwrap_err().to_string();
            assert!(error.contains("not complete") && error.contains("rewrite"), "{error}");
            fs::remove_file(note).unwrap();
            let (_dir, recovery, _) = recover_all(test.path()).unwrap();
            assert_eq!(recovery.last, Zxid(20));
        }
    }

    /// Goal: a database that was received takes the place of everything, or of nothing.
    /// Method: the steps are stopped after each one, and a start follows.
    #[test]
    fn a_received_database_replaces_everything_or_nothing() {
        for step in 0..5 {
            let test = tempfile::tempdir().unwrap();
            let (mut dir, recovery, _) = recover_all(test.path()).unwrap();
            let cluster = dir.identity().cluster;
            SnapshotFile::create(dir.data(), Zxid(15), cluster).unwrap().finish().unwrap();
            let mut log = Log::start(recovery);
            log.write(1..=20, 100);
            drop(log);
            let zxid = Zxid::new(2, 0);
            let received = received_path(dir.data());
            let file = SnapshotFile::create_as(received, zxid, cluster).unwrap();
            file.finish().unwrap();
            let rewrite = Rewrite::Replace(zxid);
            match step {
                0 => {}
                1 => rewrite.save(&dir).unwrap(),
                2 => {
                    rewrite.save(&dir).unwrap();
                    fs::remove_file(snapshot_path(dir.data(), Zxid(15))).unwrap();
                }
                3 => {
                    rewrite.save(&dir).unwrap();
                    rewrite.perform(&mut dir).unwrap();
                }
                _ => {
                    let position = replace_history(&mut dir, zxid, Some(Zxid(18))).unwrap();
                    let mut log = Log::start_at(position);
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

    /// Goal: a repair keeps every old file, also a snapshot with the name of the new one.
    /// Method: the steps are stopped after each one, and a start follows.
    #[test]
    fn a_repair_keeps_the_old_files_wherever_it_stops() {
        for step in 0..4 {
            let test = tempfile::tempdir().unwrap();
            let (mut dir, recovery, _) = recover_all(test.path()).unwrap();
            let mut log = Log::start(recovery);
            log.write(1..=20, 100);
            // A thread prepares the next segment, unless the log stops first.
            let begun = Instant::now();
            while list_segments(dir.logs()).unwrap().len() < 2 {
                assert!(begun.elapsed() < PATIENCE, "no next segment");
                std::thread::sleep(Duration::from_millis(1));
            }
            drop(log);
            let zxid = Zxid(20);
            let name = dated(DAMAGED_PREFIX, 0);
            fs::write(snapshot_path(dir.data(), zxid), "damaged").unwrap();
            overwrite(&list_segments(dir.logs()).unwrap()[0].1, 4400, &[0xff; 3]);
            let before = files(dir.data());
            let error = crate::disk::recover(&mut dir, &mut Collect::default()).unwrap_err();
            assert!(error.is_damage() && !error.cause().contains("--cut"), "{error}");
            assert!(files(dir.data()) == before);
            let received = received_path(dir.data());
            let cluster = dir.identity().cluster;
            SnapshotFile::create_as(received, zxid, cluster).unwrap().finish().unwrap();
            Rewrite::Repair(zxid, 0).save(&dir).unwrap();
            match step {
                0 => {}
                1 => {
                    Extent::renew(dir.folders(), zxid, false).unwrap();
                    keep_damaged(&dir, &name).unwrap();
                }
                2 => Rewrite::Repair(zxid, 0).perform(&mut dir).unwrap(),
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
