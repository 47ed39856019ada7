//! The sessions and when they expire.
//!
//! As in Apache's server, sessions expire in buckets of a tick: between their timeout and one tick
//! later. A touch only writes the new deadline; the session moves when its old bucket is due. A large
//! bucket is worked off in batches, so a session in it may expire later still.
//!
//! The table has its own clock. A gap between two readings counts as less than a tick and at most
//! `STALL_MAX_MS`, so that a stall of this process expires no session. The clock must therefore be
//! read more often than that ([`SessionTable::reading_due_ms`]).

use std::collections::{BTreeMap, BTreeSet};

use crate::bugs::{self, Bug};
use crate::ids::{ConnId, PeerId};
use crate::slots::Slots;
use crate::time::Now;

/// A gap between two readings counts for no more than this, in ms.
const STALL_MAX_MS: i64 = 1500;
/// Sessions that have expired and are not removed yet. Further ones wait, so that other clients' writes
/// do not queue up after all of their txns.
pub const EXPIRING_MAX: usize = 512;
/// Sessions that one call of [`SessionTable::expired`] looks at. The others are due at once.
const EXAMINED_MAX: usize = 2048;
/// The timeout of a session that is ending in several txns. No client is granted it.
pub const ENDING_TIMEOUT_MS: i32 = 0;

/// A session.
#[derive(Clone, Debug)]
pub struct Session {
    /// Its id.
    pub id: i64,
    /// Its timeout in ms.
    pub timeout_ms: i32,
    /// When its bucket falls due, on the table's clock.
    pub deadline_ms: i64,
    /// The connection that established it last.
    pub owner: Option<ConnId>,
    /// The learner that has its connection.
    pub learner: Option<PeerId>,
    /// It has had a connection to this server, so a learner gets it only by a REVALIDATE.
    pub was_here: bool,
    /// Its closeSession is pending, or it is ending.
    pub closing: bool,
    /// Learners whose REVALIDATE came while the session was closing. They are answered when the
    /// close commits, which a deposed leader cannot achieve.
    pub asked: Vec<PeerId>,
    /// Its createSession is not applied here yet, and may never be.
    early: bool,
    /// Its bucket in `queue`; `i64::MAX` while it is in none.
    queued_ms: i64,
    touched: bool,
    /// It counts in `expiring`.
    expired: bool,
}

/// All sessions.
#[derive(Debug)]
pub struct SessionTable {
    /// Boxed, so that growth moves 8 bytes for each session.
    slots: Slots<Box<Session>>,
    by_id: BTreeMap<i64, u32>,
    /// Buckets and slots. Each session is in it at most once, and not after its deadline.
    queue: BTreeSet<(i64, u32)>,
    /// Sessions that have expired and are not removed yet.
    expiring: usize,
    /// The sessions with [`ENDING_TIMEOUT_MS`].
    ending: BTreeSet<i64>,
    tick_ms: i64,
    stall_max_ms: i64,
    clock_ms: i64,
    last_mono_ms: Option<i64>,
    next_id: i64,
    /// On a learner: the slots touched since the last report to the leader.
    touches: Option<Vec<u32>>,
}

impl SessionTable {
    /// An empty table. Ids start from the tag and the wall clock, and skip those of live sessions.
    pub fn new(tick_ms: i32, tag: u8, now: Now) -> SessionTable {
        let stamp = ((now.wall_ms as u64) << 24) >> 8;
        let next_id = (stamp | (u64::from(tag) << 56)) as i64;
        SessionTable {
            slots: Slots::default(),
            by_id: BTreeMap::new(),
            queue: BTreeSet::new(),
            expiring: 0,
            ending: BTreeSet::new(),
            tick_ms: i64::from(tick_ms.max(1)),
            stall_max_ms: (i64::from(tick_ms) * 3 / 4).clamp(3, STALL_MAX_MS),
            clock_ms: 0,
            last_mono_ms: None,
            next_id: if next_id == i64::MIN { next_id + 1 } else { next_id },
            touches: None,
        }
    }

    /// The number of sessions.
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    /// True when there is none.
    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Ids and timeouts in ms of the sessions whose createSession is applied, ascending.
    pub fn iter(&self) -> impl Iterator<Item = (i64, i32)> + '_ {
        let all = self.by_id.iter().map(|(id, slot)| (*id, &*self.slots[*slot]));
        all.filter(|(_, session)| !session.early).map(|(id, session)| (id, session.timeout_ms))
    }

    /// Moves the clock on.
    pub fn advance(&mut self, now: Now) {
        let last = self.last_mono_ms.replace(now.mono_ms).unwrap_or(now.mono_ms);
        self.clock_ms += (now.mono_ms - last).clamp(0, self.stall_max_ms);
    }

    /// When the clock must be read again, as `Now::mono_ms`; `None` without sessions.
    pub fn reading_due_ms(&self) -> Option<i64> {
        if self.is_empty() {
            return None;
        }
        let last = self.last_mono_ms?;
        Some(last + self.stall_max_ms * 2 / 3)
    }

    /// An id for a new session.
    pub fn fresh_id(&mut self) -> i64 {
        loop {
            let id = self.next_id;
            self.next_id = self.next_id.wrapping_add(1);
            if id != 0 && !self.by_id.contains_key(&id) {
                return id;
            }
        }
    }

    fn due(&self, timeout_ms: i32) -> i64 {
        let expiry_ms = self.clock_ms + i64::from(timeout_ms.max(0));
        (expiry_ms.div_euclid(self.tick_ms) + 1) * self.tick_ms
    }

    /// Adds a session, or changes its timeout. The full timeout begins now.
    pub fn add(&mut self, id: i64, timeout_ms: i32) -> u32 {
        let deadline_ms = self.due(timeout_ms);
        let is_ending = timeout_ms == ENDING_TIMEOUT_MS;
        let has_changed = if is_ending { self.ending.insert(id) } else { self.ending.remove(&id) };

        if let Some(slot) = self.by_id.get(&id).copied() {
            if has_changed {
                self.slots[slot].closing = is_ending;
            }
            self.slots[slot].timeout_ms = timeout_ms;
            self.slots[slot].early = false;
            self.set_deadline(slot, deadline_ms);
            return slot;
        }

        let session = Session {
            id,
            timeout_ms,
            deadline_ms,
            owner: None,
            learner: None,
            was_here: false,
            touched: false,
            closing: is_ending,
            asked: Vec::new(),
            early: false,
            queued_ms: deadline_ms,
            expired: false,
        };
        let slot = self.slots.insert(Box::new(session));
        self.by_id.insert(id, slot);
        self.queue.insert((deadline_ms, slot));
        slot
    }

    /// A client returns to a session. Until its createSession is applied the session is in no
    /// snapshot, and is forgotten when the server's role ends.
    pub fn renew(&mut self, id: i64, timeout_ms: i32) -> u32 {
        let early = self.find(id).is_none_or(|session| session.early);
        let slot = self.add(id, timeout_ms.max(ENDING_TIMEOUT_MS + 1));
        self.slots[slot].early = early;
        slot
    }

    /// Takes a session out.
    pub fn remove(&mut self, id: i64) -> Option<Session> {
        let slot = self.by_id.remove(&id)?;
        let session = self.slots.remove(slot);
        self.queue.remove(&(session.queued_ms, slot));
        self.expiring -= usize::from(session.expired);
        self.ending.remove(&id);
        Some(*session)
    }

    /// The session that is ending; of several, the one with the lowest id.
    pub fn first_ending(&self) -> Option<i64> {
        self.ending.first().copied()
    }

    /// Finds a session.
    pub fn find(&self, id: i64) -> Option<&Session> {
        self.by_id.get(&id).map(|slot| &*self.slots[*slot])
    }

    /// Finds a session to change it.
    pub fn find_mut(&mut self, id: i64) -> Option<&mut Session> {
        self.by_id.get(&id).map(|slot| &mut *self.slots[*slot])
    }

    /// The slot of a session, by which `touch` finds it without a search.
    pub fn slot(&self, id: i64) -> Option<u32> {
        self.by_id.get(&id).copied()
    }

    /// Restarts a session's timeout. Returns false if it is unknown or closing, because a client
    /// that gets a reply relies on its session for a whole timeout.
    #[inline]
    pub fn touch(&mut self, slot: u32, id: i64, timeout_ms: i32) -> bool {
        let deadline_ms = self.due(timeout_ms);
        let session = self.slots.get_mut(slot);
        let Some(session) = session.filter(|session| session.id == id && !session.closing) else {
            return false;
        };
        session.deadline_ms = deadline_ms;
        let is_unreported = self.touches.is_some() && !session.touched;
        if deadline_ms < session.queued_ms {
            self.requeue(slot);
        }
        if is_unreported {
            self.note_touch(slot);
        }
        true
    }

    /// Touches the sessions that a learner has reported, each with its timeout in ms.
    pub fn touch_reported(&mut self, mut reported: Vec<(i64, i32)>) {
        // In the order of ids, one search finds in the cache what the last one has loaded.
        reported.sort_by_key(|(id, _)| *id);
        for (id, timeout_ms) in reported {
            if let Some(slot) = self.slot(id) {
                self.touch(slot, id, timeout_ms);
            }
        }
    }

    #[cold]
    fn note_touch(&mut self, slot: u32) {
        self.slots[slot].touched = true;
        if let Some(touches) = &mut self.touches {
            touches.push(slot);
        }
    }

    /// From now on touches are collected for a leader.
    pub fn collect_touches(&mut self) {
        self.take_touches();
        self.touches = Some(Vec::new());
    }

    /// Sessions touched since the last time, with their timeouts in ms.
    pub fn take_touches(&mut self) -> Vec<(i64, i32)> {
        let mut slots = self.touches.as_mut().map(std::mem::take).unwrap_or_default();
        // Neighbouring slots mostly have neighbouring memory.
        slots.sort_unstable();
        let mut touched = Vec::with_capacity(slots.len());
        for slot in slots {
            // The slot may be free by now, or belong to another session.
            if let Some(session) = self.slots.get_mut(slot).filter(|session| session.touched) {
                session.touched = false;
                touched.push((session.id, session.timeout_ms));
            }
        }
        touched
    }

    /// The server's role has ended: no session has a connection or a learner, and only those that are
    /// ending are closing.
    pub fn disown(&mut self) {
        self.touches = None;
        self.expiring = 0;
        if bugs::on(Bug::EndingForgotten) {
            self.ending.clear();
        }

        for slot in 0..self.slots.end() as u32 {
            let Some(session) = self.slots.get_mut(slot) else { continue };
            session.owner = None;
            session.learner = None;
            session.asked = Vec::new();
            session.was_here = false;
            session.expired = false;
            session.touched = false;
            session.closing = self.ending.contains(&session.id);
            if session.early {
                let id = session.id;
                self.remove(id);
            }
        }
    }

    /// Every session gets its full time from now.
    pub fn restart(&mut self) {
        for slot in 0..self.slots.end() as u32 {
            if let Some(session) = self.slots.get(slot).filter(|session| !session.early) {
                self.set_deadline(slot, self.due(session.timeout_ms));
            }
        }
    }

    /// Replaces all sessions.
    pub fn replace(&mut self, sessions: BTreeMap<i64, i32>) {
        let existing: Vec<i64> = self.by_id.keys().copied().collect();
        for id in existing.into_iter().filter(|id| !sessions.contains_key(id)) {
            self.remove(id);
        }
        for (id, timeout_ms) in sessions {
            self.add(id, timeout_ms);
        }
    }

    fn set_deadline(&mut self, slot: u32, deadline_ms: i64) {
        let session = &mut self.slots[slot];
        session.deadline_ms = deadline_ms;
        // A later deadline is found when the bucket falls due; an earlier one needs its own.
        if deadline_ms < session.queued_ms {
            self.requeue(slot);
        }
    }

    /// Moves a session to the bucket of its deadline.
    #[cold]
    fn requeue(&mut self, slot: u32) {
        let session = &mut self.slots[slot];
        self.queue.remove(&(session.queued_ms, slot));
        session.queued_ms = session.deadline_ms;
        self.queue.insert((session.queued_ms, slot));
    }

    /// The next batch of the sessions that are due by now, each once. The caller has them removed.
    pub fn expired(&mut self) -> Vec<i64> {
        self.expired_until(|_| false)
    }

    /// The same, but the batch ends with the first session for which `is_last` returns true.
    pub fn expired_until(&mut self, mut is_last: impl FnMut(i64) -> bool) -> Vec<i64> {
        let mut expired = Vec::new();
        for _ in 0..EXAMINED_MAX {
            if self.next_due_ms() != Some(0) {
                break;
            }
            let (_, slot) = self.queue.pop_first().expect("a bucket is due");
            let session = &mut self.slots[slot];
            session.queued_ms = i64::MAX;
            if session.deadline_ms > self.clock_ms {
                self.requeue(slot);
            } else if !session.closing && !std::mem::replace(&mut session.expired, true) {
                self.expiring += 1;
                expired.push(session.id);
                if is_last(session.id) {
                    break;
                }
            }
        }
        expired
    }

    /// Returns the time in ms until the next bucket is due; `None` when no session is queued, or
    /// while [`EXPIRING_MAX`] sessions wait for their removal.
    pub fn next_due_ms(&self) -> Option<i64> {
        if self.expiring >= EXPIRING_MAX {
            return None;
        }
        let (due_ms, _) = self.queue.first()?;
        Some((due_ms - self.clock_ms).max(0))
    }

    /// The sessions from an id on, ascending, each with the time in ms until it would expire.
    pub fn from_id(&self, first: i64) -> impl Iterator<Item = (&Session, i64)> {
        let all = self.by_id.range(first..).map(|(_, slot)| &*self.slots[*slot]);
        all.map(|session| (session, session.deadline_ms - self.clock_ms))
    }

    /// For `dump`: the sessions by the time in ms from now at which they would expire.
    pub fn by_expiry(&self) -> BTreeMap<i64, Vec<i64>> {
        let mut map: BTreeMap<i64, Vec<i64>> = BTreeMap::new();
        for slot in self.by_id.values() {
            let session = &*self.slots[*slot];
            map.entry(session.deadline_ms - self.clock_ms).or_default().push(session.id);
        }
        map
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(mono_ms: i64) -> Now {
        Now { mono_ms, wall_ms: 1 }
    }

    fn run_clock(table: &mut SessionTable, from_ms: i64, to_ms: i64) {
        for ms in (from_ms..=to_ms).step_by(10) {
            table.advance(at(ms));
        }
    }

    #[test]
    fn expiry_comes_within_a_tick_and_a_touch_defers_it() {
        let mut table = SessionTable::new(100, 1, at(0));
        let slot = table.add(7, 250);
        run_clock(&mut table, 0, 240);
        assert!(table.touch(slot, 7, 250));
        for ms in (240..=490).step_by(10) {
            table.advance(at(ms));
            assert!(table.expired().is_empty());
        }
        table.advance(at(500));
        assert_eq!(table.expired(), [7]);
        assert!(table.expired().is_empty());
        table.remove(7);
        assert!(!table.touch(slot, 7, 250));
    }

    #[test]
    fn a_session_whose_timeout_changed_expires_once() {
        let mut table = SessionTable::new(100, 1, at(0));
        for timeout_ms in [450, 150, 450] {
            table.add(7, timeout_ms);
        }
        run_clock(&mut table, 0, 500);
        assert_eq!(table.expired(), [7]);
    }

    #[test]
    fn a_stall_of_our_own_expires_nobody() {
        let mut table = SessionTable::new(100, 1, at(0));
        table.advance(at(0));
        table.add(7, 100);
        table.advance(at(20));
        table.advance(at(1_000_000));
        assert!(table.expired().is_empty());
    }

    #[test]
    fn a_session_counts_once_its_txn_is_applied() {
        let mut table = SessionTable::new(100, 1, at(0));
        table.renew(7, 250);
        table.renew(7, 250);
        assert!(table.find(7).is_some() && table.iter().next().is_none());
        table.disown();
        assert!(table.find(7).is_none(), "nobody has made it");
        table.renew(7, 250);
        table.add(7, 250);
        table.renew(7, 300);
        table.disown();
        assert_eq!(table.iter().collect::<Vec<_>>(), [(7, 300)]);
    }

    #[test]
    fn ids_carry_the_tag_and_are_not_used_twice() {
        let mut table = SessionTable::new(100, 3, at(0));
        let first = table.fresh_id();
        assert_eq!(first >> 56, 3);
        table.add(first + 1, 10);
        assert_eq!(table.fresh_id(), first + 2);
    }

    /// A table whose `count` sessions fall due at 200 ms, at that time. Their slots are their ids.
    fn many(count: i64, at_150_ms: impl FnOnce(&mut SessionTable)) -> SessionTable {
        let mut table = SessionTable::new(100, 1, at(0));
        for id in 0..count {
            assert_eq!(table.add(id, 150), id as u32);
        }
        run_clock(&mut table, 0, 150);
        at_150_ms(&mut table);
        table.advance(at(200));
        table
    }

    #[test]
    fn the_next_batch_expires_when_the_last_one_is_removed() {
        let mut table = many(3 * EXPIRING_MAX as i64, |_| {});
        for _ in 0..3 {
            assert_eq!(table.next_due_ms(), Some(0));
            let batch = table.expired();
            assert_eq!(batch.len(), EXPIRING_MAX);
            assert_eq!((table.next_due_ms(), table.expired()), (None, Vec::new()));
            for id in batch {
                table.remove(id);
            }
        }
        assert!(table.is_empty());
    }

    #[test]
    fn live_sessions_change_their_bucket_in_batches() {
        let mut table = many(3 * EXAMINED_MAX as i64, SessionTable::restart);
        for due_ms in [0, 0, 200] {
            assert!(table.expired().is_empty());
            assert_eq!(table.next_due_ms(), Some(due_ms));
        }
    }

    /// Goal: a session whose closeSession was lost with its leader expires under the next leader.
    #[test]
    fn a_session_that_was_closing_in_vain_expires_later() {
        let mut table = many(2, |table| table.find_mut(0).unwrap().closing = true);
        assert_eq!(table.expired(), [1]);
        table.disown();
        table.restart();
        run_clock(&mut table, 200, 400);
        assert_eq!(table.expired(), [0, 1]);
    }

    /// Goal: nothing remains of a removed session on a learner, which never asks for expired ones.
    #[test]
    fn a_learner_keeps_nothing_of_a_removed_session() {
        let mut table = many(1000, SessionTable::collect_touches);
        for id in 0..1000 {
            assert!(table.touch(id as u32, id, 10));
            table.remove(id);
        }
        table.add(5000, 150);
        assert_eq!(table.take_touches(), [], "the new session was not touched");
        assert_eq!((table.queue.len(), table.slots.end()), (1, 1));
    }

    #[test]
    fn a_report_touches_the_sessions_that_it_lists() {
        let mut table = many(3, |table| table.touch_reported(vec![(2, 150), (9, 150), (0, 150)]));
        assert_eq!(table.expired(), [1]);
    }
}
