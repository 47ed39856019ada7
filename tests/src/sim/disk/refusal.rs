//! Operations that a simulated disk refuses, for lack of free space or with an I/O error.
//!
//! The shell's reaction is simulated here too: it reports a snapshot that it cannot write and a log
//! that it cannot read for a learner, and ends the process on any other error.

use super::{Disk, Done, Work};
use crate::rng::Rng;

/// An operation that a disk may refuse.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Errand {
    /// Save the epochs.
    Epochs,
    /// Write a snapshot.
    Snapshot,
    /// Write a received database, or replace the existing data with it.
    Database,
    /// Read the log for a learner.
    Log,
    /// Cut the log, or reload the state.
    Reload,
}

impl Errand {
    /// Every one.
    pub const ALL: [Errand; 5] =
        [Errand::Epochs, Errand::Snapshot, Errand::Database, Errand::Log, Errand::Reload];

    fn of(work: &Work) -> Option<Errand> {
        match work {
            Work::Sync(..) | Work::Refuse(..) => None,
            Work::Epochs(_) => Some(Errand::Epochs),
            Work::Publish(_, false) => Some(Errand::Snapshot),
            Work::Publish(_, true) => Some(Errand::Database),
            Work::Read(..) => Some(Errand::Log),
            Work::Reload(_) => Some(Errand::Reload),
        }
    }
}

/// A fault that refuses some operations. Its time begins with the first refusal.
#[derive(Clone, Debug)]
pub struct Refusal {
    /// The name of the fault.
    pub name: &'static str,
    /// What is refused.
    pub errands: Vec<Errand>,
    /// For how long, in ms; 0 for one time.
    pub for_ms: i64,
    /// Until when; `None` before the first time.
    until_ms: Option<i64>,
}

impl Refusal {
    /// Refuses these.
    pub fn new(name: &'static str, errands: &[Errand], for_ms: i64) -> Refusal {
        Refusal { name, errands: errands.to_vec(), for_ms, until_ms: None }
    }
}

/// The consequence of a refused job.
#[derive(Debug)]
pub enum Refused {
    /// The shell reports it.
    Told(Done),
    /// The shell ends the process.
    Ends,
}

impl Disk {
    /// Refuses something from now on.
    pub fn refuse(&mut self, refusal: Refusal) {
        self.refusals.retain(|other| other.name != refusal.name);
        self.refusals.push(refusal);
    }

    /// Whether anything is refused, now or later.
    pub fn may_refuse(&self) -> bool {
        !self.refusals.is_empty()
    }

    /// Refuses nothing any more.
    pub fn obey(&mut self) {
        self.refusals.clear();
    }

    /// `Some` if this is refused now; it holds the name of the fault on the first refusal.
    fn refuses(&mut self, errand: Errand, now_ms: i64) -> Option<Option<&'static str>> {
        self.refusals.retain(|refusal| refusal.until_ms.is_none_or(|until_ms| now_ms < until_ms));
        let refusal = self.refusals.iter_mut().find(|r| r.errands.contains(&errand))?;
        let first = refusal.until_ms.is_none().then_some(refusal.name);
        refusal.until_ms.get_or_insert(now_ms + refusal.for_ms);
        Some(first)
    }

    /// Refuses the snapshot that has just begun, before any of it is written. Returns the name of
    /// the fault on its first refusal.
    pub fn refuse_begun(&mut self, now_ms: i64, done_ms: i64) -> Option<&'static str> {
        let (saved, replaces) = self.writing.as_ref()?;
        let (log_from, replaces) = (saved.log_from, *replaces);
        let errand = if replaces { Errand::Database } else { Errand::Snapshot };
        let first = self.refuses(errand, now_ms)?;
        self.writing = None;
        self.push(done_ms, Work::Refuse(log_from, replaces));
        first
    }

    /// Refuses the due job if a fault covers it; also returns the name of the fault on its first
    /// refusal.
    pub fn refuse_due(
        &mut self,
        now_ms: i64,
        rng: &mut Rng,
    ) -> Option<(Refused, Option<&'static str>)> {
        let errand = Errand::of(&self.work.front()?.1)?;
        let first = self.refuses(errand, now_ms)?;
        let ends = match errand {
            Errand::Epochs | Errand::Reload => true,
            // It was written, but cannot replace the existing data.
            Errand::Database => rng.one_in(4),
            Errand::Snapshot | Errand::Log => false,
        };
        if ends {
            return Some((Refused::Ends, first));
        }
        let done = match self.work.pop_front()?.1 {
            Work::Read(peer, after, _) => Done::Read(peer, after, None),
            Work::Publish(_, replaces) => Done::Refused(replaces),
            other => unreachable!("{other:?} ends the process"),
        };
        Some((Refused::Told(done), first))
    }
}
