//! Verifies every checksum in a data directory, and that the files form one history.

use std::path::{Path, PathBuf};

use zk_wire::Zxid;

use super::dump::Progress;
use crate::disk::apache::import;
use crate::disk::apache::log::{LogReader, Next};
use crate::disk::apache::snapshot::read_snapshot;
use crate::disk::directory::folders::Folders;
use crate::disk::directory::identity::{Identity, load_epochs};
use crate::disk::directory::layout::{list_segments, list_snapshots};
use crate::disk::directory::whole::{check_end, check_folders, stored_zxid};
use crate::disk::error::{Context, DiskError, Result};
use crate::disk::log::scan::{
    Outcome, Part, SegmentFile, continues, first_watermark, first_zxid, part_above, scan_log,
};
use crate::disk::log::segment::UNKNOWN_FORMAT;
use crate::disk::replay::Replay;
use crate::disk::snapshots::snapshot::SnapshotReader;
use crate::disk::source::MappedFile;

/// What a finding means for the data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The file is intact.
    Good,
    /// It is damaged, and a start skips it: other files hold the same data.
    PassedOver,
    /// It is damaged and needed.
    Bad,
}

/// The result of one check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// Its severity.
    pub verdict: Verdict,
    /// One line about it, with the file.
    pub line: String,
}

/// Checks everything in a data directory, ours and Apache's; true when nothing is bad.
///
/// - `data_dir`, `log_dir`: as in zoo.cfg.
/// - `tell`: gets each finding as it is made.
///
/// Reads only, and takes no lock: a server that runs may make the newest segment look unfinished.
///
/// # Errors
/// When a directory or file cannot be read at all.
pub fn verify(
    data_dir: &Path,
    log_dir: Option<&Path>,
    tell: &mut dyn FnMut(Finding),
    progress: &mut Progress<'_>,
) -> Result<bool> {
    let mut check =
        Check { tell, progress, total: 0, done: 0, good: true, is_member: false, last: None };
    let dirs = Folders::named(data_dir, log_dir);
    let needs_apaches = check.ours(&dirs)?;
    check.apaches(&dirs, needs_apaches)?;
    (check.progress)(check.total, check.total);
    Ok(check.good)
}

struct Check<'c> {
    tell: &'c mut dyn FnMut(Finding),
    progress: &'c mut Progress<'c>,
    total: u64,
    done: u64,
    good: bool,
    /// A member must not be advised to cut its log.
    is_member: bool,
    /// The newest txn of our log, once it was read to its end.
    last: Option<Zxid>,
}

impl Check<'_> {
    fn say(&mut self, good: bool, line: String) {
        self.good &= good;
        let verdict = if good { Verdict::Good } else { Verdict::Bad };
        (self.tell)(Finding { verdict, line });
    }

    /// Reports damaged files, once it is known whether the history needs them.
    fn say_damaged(&mut self, needed: bool, lines: Vec<String>) {
        for line in lines {
            if needed {
                self.say(false, line);
            } else {
                let line = format!("{line}; not needed, a start skips it");
                (self.tell)(Finding { verdict: Verdict::PassedOver, line });
            }
        }
    }

    fn add<'p>(&mut self, paths: impl Iterator<Item = &'p PathBuf>) -> Result<()> {
        for path in paths {
            self.total += path.metadata().context("read", path)?.len();
        }
        Ok(())
    }

    fn file_done(&mut self, path: &Path) {
        self.done += path.metadata().map_or(0, |meta| meta.len());
        (self.progress)(self.done, self.total);
    }

    /// True when a start would read Apache's files too.
    fn ours(&mut self, dirs: &Folders) -> Result<bool> {
        let stored = stored_zxid(dirs)?;
        let snapshots = list_snapshots(&dirs.data)?;
        let segments = list_segments(&dirs.logs)?;
        self.add(snapshots.iter().map(|(_, path)| path))?;
        self.add(segments.iter().map(|(_, path)| path))?;
        if !dirs.data.is_dir() && segments.is_empty() {
            return Ok(true);
        }
        let identity = Identity::load(&dirs.data.join("identity"));
        self.is_member = matches!(&identity, Ok(Some(found)) if found.server_id > 0);
        let imported = identity.as_ref().ok().and_then(|found| found.as_ref()?.imported_zxid);
        for (name, loaded) in [
            ("identity", identity.map(|_| ())),
            ("epochs", load_epochs(&dirs.data.join("epochs")).map(|_| ())),
        ] {
            match loaded {
                Ok(()) => self.say(true, format!("{}: good", dirs.data.join(name).display())),
                Err(error) => self.say(false, error.to_string()),
            }
        }
        if let Err(error) = crate::disk::directory::provenance::load(&dirs.data) {
            self.say(false, error.to_string());
        }
        let (mut newest, mut damaged) = (None, Vec::new());
        for (zxid, path) in &snapshots {
            match self.snapshot(path) {
                Ok(pieces) => {
                    newest = Some(*zxid);
                    self.say(true, format!("{}: good, {pieces} pieces", path.display()));
                }
                Err(detail) => damaged.push(format!("{}: {detail}", path.display())),
            }
            self.file_done(path);
        }
        let began = self.segments(&segments, newest)?;
        // As a start does: without a snapshot the log must begin with the first txn, or where Apache's
        // files end.
        let needed = newest.is_none() && began.or(imported) != Some(imported.unwrap_or(Zxid::ZERO));
        if needed && began.is_some() && damaged.is_empty() {
            damaged.push(format!(
                "{} holds no snapshot for the log to go on from",
                dirs.data.display()
            ));
        }
        self.say_damaged(needed, damaged);
        let last = self.last.map_or(stored, |last| last.max(newest.or(imported).unwrap_or(last)));
        match check_folders(dirs).and_then(|()| check_end(dirs, last, stored, false)) {
            Err(error @ DiskError::Io { .. }) => return Err(error),
            Err(error) if self.good => self.say(false, error.to_string()),
            _ => {}
        }
        Ok(newest.is_none() && (imported.is_some() || (snapshots.is_empty() && began.is_none())))
    }

    fn snapshot(&mut self, path: &Path) -> std::result::Result<u64, String> {
        let file = MappedFile::open(path).map_err(|error| error.to_string())?;
        let mut reader = SnapshotReader::new(&file).map_err(|error| error.to_string())?;
        let mut pieces = 0;
        while reader.next_piece().map_err(|error| error.to_string())?.is_some() {
            pieces += 1;
            (self.progress)(self.done + reader.progress().0, self.total);
        }
        Ok(pieces)
    }

    /// Checks the log, and that it continues the newest good snapshot. Returns the zxid before it.
    fn segments(
        &mut self,
        listed: &[(u64, PathBuf)],
        snapshot: Option<Zxid>,
    ) -> Result<Option<Zxid>> {
        let (mut opened, mut gaps) = (Vec::<SegmentFile>::new(), Vec::new());
        for (serial, path) in listed {
            if let Some(before) = opened.last().filter(|it| it.header.serial + 1 != *serial) {
                let (before, after) = (before.source.path.display(), path.display());
                gaps.push(format!("{before} and {after}: segments between are missing"));
                opened.clear();
            }
            match SegmentFile::open(path)? {
                Ok(segment) if segment.header.serial == *serial => opened.push(segment),
                Ok(_) => self.say(false, format!("{}: belongs elsewhere", path.display())),
                Err(detail) if detail.ends_with(UNKNOWN_FORMAT) => {
                    self.say(false, format!("{}: {detail}", path.display()));
                }
                Err(detail) => {
                    gaps.push(format!("{}: {detail}", path.display()));
                    opened.clear();
                }
            }
        }
        let parts: Vec<Part<'_>> = opened.iter().map(SegmentFile::part).collect();
        let firsts = parts.iter().map(first_zxid).collect::<Result<Vec<_>>>()?;
        let is_whole = snapshot.is_some_and(|base| firsts.iter().any(|it| continues(*it, base)));
        self.say_damaged(!is_whole, gaps);
        let began = parts.first().map_or(Ok(None), first_watermark)?;
        let (done, total) = (self.done, self.total);
        let progress = &mut self.progress;
        let scanned = scan_log(&parts, None, &mut |_, offset, _, _| {
            progress(done + offset, total);
            Ok(())
        });
        match scanned {
            Ok(outcome) => self.verify(&outcome, &parts, began, snapshot),
            Err(error @ DiskError::Corrupt { .. }) => {
                // A start reads the log from the snapshot on.
                let from = snapshot.map_or(0, |base| part_above(&firsts, base));
                match scan_log(&parts[from..], snapshot, &mut |_, _, _, _| Ok(())) {
                    Ok(_) => self.say_damaged(false, vec![error.cause()]),
                    Err(needed) if self.is_member => {
                        let remedy = "a member gets its data from the others, never by a cut";
                        self.say(false, format!("{}; {remedy}", needed.cause()));
                    }
                    Err(needed) => self.say(false, needed.to_string()),
                }
            }
            Err(error) => return Err(error),
        }
        listed.iter().for_each(|(_, path)| self.file_done(path));
        Ok(began)
    }

    fn verify(
        &mut self,
        outcome: &Outcome,
        parts: &[Part<'_>],
        began: Option<Zxid>,
        snapshot: Option<Zxid>,
    ) {
        self.last = Some(outcome.last.unwrap_or(Zxid::ZERO));
        for (part, first) in parts.iter().zip(&outcome.firsts) {
            let holds = first.map_or("no txns".into(), |first| format!("txns from {first} on"));
            self.say(true, format!("{}: good, {holds}", part.path.display()));
        }
        if let Some(end) = outcome.end.filter(|end| end.dirty) {
            let path = parts[end.index].path.display();
            let line = "an unfinished batch, which the next start wipes";
            self.say(true, format!("{path}: offset {}: {line}", end.offset));
        }
        let Some(base) = snapshot else { return };
        match (outcome.firsts.iter().flatten().min(), outcome.last) {
            (Some(first), _) if began > Some(base) => {
                self.say(false, format!("the log begins at {first}, the snapshot ends at {base}"));
            }
            (_, Some(last)) if last < base => {
                self.say(false, format!("the log ends at {last}, below the snapshot at {base}"));
            }
            _ => self.say(true, format!("the log goes on from the snapshot at {base}")),
        }
    }

    fn apaches(&mut self, dirs: &Folders, needed: bool) -> Result<()> {
        let files = import::list(&dirs.apache_data, &dirs.apache_logs)?;
        if files.is_empty() {
            return Ok(());
        }
        self.add(files.snapshots.iter().map(|(_, path, _)| path))?;
        self.add(files.logs.iter().map(|(_, path)| path))?;
        let mut damaged = Vec::new();
        for (_, path, packing) in &files.snapshots {
            match read_snapshot(path, *packing, &mut Discard) {
                Ok(summary) => {
                    self.say(true, format!("{}: good, {} znodes", path.display(), summary.znodes));
                }
                Err(detail) => damaged.push(format!("{}: {detail}", path.display())),
            }
            self.file_done(path);
        }
        for (_, path) in &files.logs {
            let (good, line) = self.apache_log(path)?;
            let line = format!("{}: {line}", path.display());
            if good {
                self.say(true, line)
            } else {
                damaged.push(line)
            }
            self.file_done(path);
        }
        match import::import(&dirs.apache_data, &dirs.apache_logs, &mut Discard) {
            Ok(imported) => {
                self.say_damaged(false, damaged);
                let Some(imported) = imported else { return Ok(()) };
                imported.notes.into_iter().for_each(|note| self.say(true, note));
                self.say(true, format!("version-2 makes one history up to {}", imported.last));
            }
            Err(error @ DiskError::Io { .. }) => return Err(error),
            Err(error) => {
                damaged.push(error.to_string());
                self.say_damaged(needed, damaged);
            }
        }
        Ok(())
    }

    fn apache_log(&mut self, path: &Path) -> Result<(bool, String)> {
        let file = MappedFile::open(path).context("open", path)?;
        let mut reader = match LogReader::new(&file).context("read", path)? {
            Ok(reader) => reader,
            Err(detail) => return Ok((false, detail.to_owned())),
        };
        let mut txns = 0u64;
        loop {
            let at = reader.progress().0;
            (self.progress)(self.done + at, self.total);
            match reader.next_record().context("read", path)? {
                Next::Record(_) => txns += 1,
                Next::End => return Ok((true, format!("good, {txns} txns"))),
                Next::Bad(detail) => return Ok((false, format!("offset {at}: {detail}"))),
            }
        }
    }
}

/// Decodes txns and keeps nothing.
struct Discard;

impl Replay for Discard {
    fn txn(&mut self, _: Zxid, bytes: &[u8]) -> std::result::Result<(), String> {
        zk_core::txn::Txn::decode(bytes).map(|_| ()).map_err(|error| error.to_string())
    }
}
