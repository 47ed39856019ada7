//! Tracks sessions and decides when they expire.
//!
//! As in ZooKeeper, sessions are grouped into buckets that are one tick wide, so a session expires
//! up to one tick after its timeout. Touching a session only updates its deadline. It moves to a
//! new bucket when the old one is due. Large buckets are processed in batches, which can delay
//! expiry further.
//!
//! The table has its own clock, so that a stall of this process does not expire sessions. Each
//! update advances the clock by less than a tick, and by at most `STALL_MAX_MS`. The clock must
//! therefore be updated more often than that. See [`SessionTable::clock_update_due_ms`].

use std::collections::{BTreeMap, BTreeSet};

use crate::bugs::{self, PlantedBug};
use crate::ids::{ConnId, PeerId};
use crate::slots::SlotTable;
use crate::time::Now;

/// The maximum amount by which one update advances the table's clock.
const STALL_MAX_MS: i64 = 1500;
/// The maximum number of expired sessions awaiting removal. Further expirations are postponed so
/// that client writes do not queue up behind a flood of closeSession transactions.
pub const EXPIRING_MAX: usize = 512;
/// The maximum number of sessions that one call to [`SessionTable::take_expired`] examines. The
/// rest remain due for the next call.
const EXAMINED_MAX: usize = 2048;
/// The timeout that marks a session as ending, which means that it is being closed over several
/// transactions. Clients can never negotiate this value.
pub const ENDING_TIMEOUT_MS: i32 = 0;

/// A run of connections that ended without a login. The times are on the monotonic clock.
#[derive(Clone, Debug)]
pub struct MissedLogins {
    pub count: u32,
    pub first_ms: i64,
    pub last_ms: i64,
}

/// The server's state for one session.
#[derive(Clone, Debug)]
pub struct SessionEntry {
    pub id: i64,
    /// The timeout of the latest connection that this server knows about.
    pub timeout_ms: i32,
    /// The timeout in the session's latest createSession. Any later leader allows at least this
    /// much, so no client may be granted more.
    pub logged_timeout_ms: i32,
    /// The expiry time on the table's clock, rounded up to a bucket boundary.
    pub deadline_ms: i64,
    /// The connection that most recently opened or resumed the session.
    pub owner: Option<ConnId>,
    /// The learner that the session's client is connected to, if any.
    pub learner: Option<PeerId>,
    /// Whether the session has been connected to this server. If so, it can move to a learner only
    /// through a REVALIDATE.
    pub was_connected_here: bool,
    /// Whether the session is ending or has a pending closeSession.
    pub closing: bool,
    /// The learners that sent a REVALIDATE while the session was closing. They are answered only
    /// after the close commits, because a deposed leader would never commit it.
    pub waiting_learners: Vec<PeerId>,
    /// The latest run of connections to this server that have ended without a required login.
    pub missed_logins: Option<Box<MissedLogins>>,
    /// Whether the session's createSession has yet to be applied here. It may never be.
    is_provisional: bool,
    /// The session's bucket in `queue`, or `i64::MAX` if it is not queued.
    queued_ms: i64,
    touched: bool,
    /// Whether the session is counted in `expiring`.
    expired: bool,
}

impl SessionEntry {
    /// Returns whether the leader has yet to learn which server the session's client uses.
    pub fn is_unclaimed(&self) -> bool {
        self.learner.is_none() && self.owner.is_none() && !self.was_connected_here
    }

    /// Returns the longest timeout that the client may be relying on. It may have reconnected to
    /// another server since `timeout_ms` was set.
    fn longest_timeout_ms(&self) -> i32 {
        self.timeout_ms.max(self.logged_timeout_ms)
    }
}

/// A set of sessions, indexed by ID and by expiry time.
#[derive(Debug)]
pub struct SessionTable {
    /// Sessions are boxed so that growing the table moves only 8 bytes per session.
    slots: SlotTable<Box<SessionEntry>>,
    by_id: BTreeMap<i64, u32>,
    /// The expiry queue of `(bucket, slot)` pairs. A session appears at most once, in a bucket no
    /// later than its deadline.
    queue: BTreeSet<(i64, u32)>,
    /// The number of expired sessions that have not been removed yet.
    expiring: usize,
    /// The sessions with [`ENDING_TIMEOUT_MS`].
    ending: BTreeSet<i64>,
    tick_ms: i64,
    stall_max_ms: i64,
    clock_ms: i64,
    last_mono_ms: Option<i64>,
    /// The slots touched since the last report to the leader. Only learners collect them.
    touches: Option<Vec<u32>>,
}

impl SessionTable {
    /// Creates an empty table.
    pub fn new(tick_ms: i32) -> SessionTable {
        SessionTable {
            slots: SlotTable::default(),
            by_id: BTreeMap::new(),
            queue: BTreeSet::new(),
            expiring: 0,
            ending: BTreeSet::new(),
            tick_ms: i64::from(tick_ms.max(1)),
            stall_max_ms: (i64::from(tick_ms) * 3 / 4).clamp(3, STALL_MAX_MS),
            clock_ms: 0,
            last_mono_ms: None,
            touches: None,
        }
    }

    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Returns the ID and logged timeout of each session whose createSession has been applied, in
    /// ID order.
    pub fn iter(&self) -> impl Iterator<Item = (i64, i32)> + '_ {
        let all = self.by_id.iter().map(|(id, slot)| (*id, &*self.slots[*slot]));
        all.filter(|(_, session)| !session.is_provisional)
            .map(|(id, session)| (id, session.logged_timeout_ms))
    }

    pub fn clock_ms(&self) -> i64 {
        self.clock_ms
    }

    /// Advances the table's clock, limiting the effect of a stall.
    pub fn advance(&mut self, now: Now) {
        let last = self.last_mono_ms.replace(now.mono_ms).unwrap_or(now.mono_ms);
        self.clock_ms += (now.mono_ms - last).clamp(0, self.stall_max_ms);
    }

    /// Returns the monotonic time by which `advance` must be called again, or `None` if the table
    /// is empty.
    pub fn clock_update_due_ms(&self) -> Option<i64> {
        if self.is_empty() {
            return None;
        }
        let last = self.last_mono_ms?;
        Some(last + self.stall_max_ms * 2 / 3)
    }

    fn expiry_bucket_ms(&self, timeout_ms: i32) -> i64 {
        let expiry_ms = self.clock_ms + i64::from(timeout_ms.max(0));
        (expiry_ms.div_euclid(self.tick_ms) + 1) * self.tick_ms
    }

    /// Adds or updates a session, restarts its timeout, and returns its slot.
    pub fn add(&mut self, id: i64, timeout_ms: i32) -> u32 {
        let deadline_ms = self.expiry_bucket_ms(timeout_ms);
        let is_ending = timeout_ms == ENDING_TIMEOUT_MS;
        let has_changed = if is_ending { self.ending.insert(id) } else { self.ending.remove(&id) };

        if let Some(slot) = self.by_id.get(&id).copied() {
            if has_changed {
                self.slots[slot].closing = is_ending;
            }
            self.slots[slot].timeout_ms = timeout_ms;
            self.slots[slot].logged_timeout_ms = timeout_ms;
            self.slots[slot].is_provisional = false;
            self.set_deadline(slot, deadline_ms);
            return slot;
        }

        let session = SessionEntry {
            id,
            timeout_ms,
            logged_timeout_ms: timeout_ms,
            deadline_ms,
            owner: None,
            learner: None,
            was_connected_here: false,
            touched: false,
            closing: is_ending,
            waiting_learners: Vec::new(),
            missed_logins: None,
            is_provisional: false,
            queued_ms: deadline_ms,
            expired: false,
        };
        let slot = self.slots.insert(Box::new(session));
        self.by_id.insert(id, slot);
        self.queue.insert((deadline_ms, slot));
        slot
    }

    /// Renews a session that a client has resumed, adding it provisionally if it is unknown.
    ///
    /// Until its createSession is applied, a provisional session is left out of snapshots and is
    /// dropped when the server's role ends.
    pub fn renew(&mut self, id: i64, timeout_ms: i32) -> u32 {
        let timeout_ms = timeout_ms.max(ENDING_TIMEOUT_MS + 1);
        let applied = self.find(id).filter(|session| !session.is_provisional);
        let logged_timeout_ms = applied.map(|session| session.logged_timeout_ms);
        let slot = self.add(id, timeout_ms);
        self.slots[slot].is_provisional = logged_timeout_ms.is_none();
        self.slots[slot].logged_timeout_ms = logged_timeout_ms.unwrap_or(timeout_ms);
        slot
    }

    pub fn remove(&mut self, id: i64) -> Option<SessionEntry> {
        let slot = self.by_id.remove(&id)?;
        let session = self.slots.remove(slot);
        self.queue.remove(&(session.queued_ms, slot));
        self.expiring -= usize::from(session.expired);
        self.ending.remove(&id);
        Some(*session)
    }

    /// Returns the lowest ID among the sessions that are ending.
    pub fn first_ending(&self) -> Option<i64> {
        self.ending.first().copied()
    }

    pub fn find(&self, id: i64) -> Option<&SessionEntry> {
        self.by_id.get(&id).map(|slot| &*self.slots[*slot])
    }

    pub fn find_mut(&mut self, id: i64) -> Option<&mut SessionEntry> {
        self.by_id.get(&id).map(|slot| &mut *self.slots[*slot])
    }

    /// Returns a session's slot, which lets `touch` find the session without a lookup.
    pub fn slot(&self, id: i64) -> Option<u32> {
        self.by_id.get(&id).copied()
    }

    /// Restarts a session's timeout. Returns false if it is unknown or closing, because a client
    /// that gets a reply relies on its session for a whole timeout.
    #[inline]
    pub fn touch(&mut self, slot: u32, id: i64, timeout_ms: i32) -> bool {
        let deadline_ms = self.expiry_bucket_ms(timeout_ms);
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
    ///
    /// A report never shortens a deadline, because it may come from an earlier connection that had
    /// a shorter timeout.
    pub fn touch_reported(&mut self, mut reported: Vec<(i64, i32)>) {
        // Sorting by ID improves the cache locality of the lookups.
        reported.sort_by_key(|(id, _)| *id);
        for (id, timeout_ms) in reported {
            if let Some(slot) = self.slot(id)
                && self.slots[slot].deadline_ms <= self.expiry_bucket_ms(timeout_ms)
            {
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

    /// Starts recording touched sessions so that they can be reported to the leader.
    pub fn collect_touches(&mut self) {
        self.take_touches();
        self.touches = Some(Vec::new());
    }

    /// Returns the ID and timeout of each session touched since the previous call.
    pub fn take_touches(&mut self) -> Vec<(i64, i32)> {
        let mut slots = self.touches.as_mut().map(std::mem::take).unwrap_or_default();
        // Sorting improves cache locality, since adjacent slots are usually adjacent in memory.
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

    /// Detaches all sessions from their connections and learners when the server's role ends.
    /// Pending closes are forgotten, except for sessions that are already marked as ending.
    pub fn detach_all(&mut self) {
        self.touches = None;
        self.expiring = 0;
        if bugs::on(PlantedBug::EndingForgotten) {
            self.ending.clear();
        }

        for slot in 0..self.slots.end() as u32 {
            let Some(session) = self.slots.get_mut(slot) else { continue };
            session.owner = None;
            session.learner = None;
            session.waiting_learners = Vec::new();
            session.was_connected_here = false;
            session.expired = false;
            session.touched = false;
            session.closing = self.ending.contains(&session.id);
            if session.is_provisional {
                let id = session.id;
                self.remove(id);
            }
        }
    }

    /// Restarts the timeout of every session.
    pub fn restart_timeouts(&mut self) {
        for slot in 0..self.slots.end() as u32 {
            if let Some(session) = self.slots.get(slot).filter(|session| !session.is_provisional) {
                self.set_deadline(slot, self.expiry_bucket_ms(session.longest_timeout_ms()));
            }
        }
    }

    /// Postpones the expiry of every session by `added_ms`, but at most to its full timeout. A
    /// later deadline is kept, because a learner's lease may depend on it.
    pub fn extend_timeouts(&mut self, added_ms: i64) {
        for slot in 0..self.slots.end() as u32 {
            if let Some(session) = self.slots.get(slot) {
                let renewed_ms = self.expiry_bucket_ms(session.longest_timeout_ms());
                let extended_ms = session.deadline_ms.saturating_add(added_ms).min(renewed_ms);
                let deadline_ms = session.deadline_ms.max(extended_ms);
                self.slots[slot].deadline_ms = deadline_ms;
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
        // A later deadline is noticed when the old bucket is due, but an earlier one requires
        // moving the session now.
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

    /// Returns the next batch of expired sessions. Each session is returned only once, and the
    /// caller is responsible for removing it.
    pub fn take_expired(&mut self) -> Vec<i64> {
        self.take_expired_until(|_| false)
    }

    /// Returns the next batch of expired sessions, stopping after the first one for which `is_last`
    /// returns true.
    pub fn take_expired_until(&mut self, mut is_last: impl FnMut(i64) -> bool) -> Vec<i64> {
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

    /// Returns the time until the next bucket is due. Returns `None` if the queue is empty or
    /// [`EXPIRING_MAX`] sessions are awaiting removal.
    pub fn next_due_ms(&self) -> Option<i64> {
        if self.expiring >= EXPIRING_MAX {
            return None;
        }
        let (due_ms, _) = self.queue.first()?;
        Some((due_ms - self.clock_ms).max(0))
    }

    /// Returns the sessions in ID order, starting at `first`, each with the milliseconds left until
    /// it expires.
    pub fn iter_from(&self, first: i64) -> impl Iterator<Item = (&SessionEntry, i64)> {
        let all = self.by_id.range(first..).map(|(_, slot)| &*self.slots[*slot]);
        all.map(|session| (session, session.deadline_ms - self.clock_ms))
    }

    /// Groups the sessions by the milliseconds left until they expire, for the `dump` command.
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
        let mut table = SessionTable::new(100);
        let slot = table.add(7, 250);
        run_clock(&mut table, 0, 240);
        assert!(table.touch(slot, 7, 250));
        for ms in (240..=490).step_by(10) {
            table.advance(at(ms));
            assert!(table.take_expired().is_empty());
        }
        table.advance(at(500));
        assert_eq!(table.take_expired(), [7]);
        assert!(table.take_expired().is_empty());
        table.remove(7);
        assert!(!table.touch(slot, 7, 250));
    }

    #[test]
    fn a_session_whose_timeout_changed_expires_once() {
        let mut table = SessionTable::new(100);
        for timeout_ms in [450, 150, 450] {
            table.add(7, timeout_ms);
        }
        run_clock(&mut table, 0, 500);
        assert_eq!(table.take_expired(), [7]);
    }

    #[test]
    fn a_stall_of_our_own_expires_nobody() {
        let mut table = SessionTable::new(100);
        table.advance(at(0));
        table.add(7, 100);
        table.advance(at(20));
        table.advance(at(1_000_000));
        assert!(table.take_expired().is_empty());
    }

    #[test]
    fn a_session_counts_once_its_txn_is_applied() {
        let mut table = SessionTable::new(100);
        table.renew(7, 250);
        table.renew(7, 250);
        assert!(table.find(7).is_some() && table.iter().next().is_none());
        table.detach_all();
        assert!(table.find(7).is_none(), "the session's createSession was never applied");
        table.renew(7, 250);
        table.add(7, 250);
        table.renew(7, 300);
        table.detach_all();
        assert_eq!(table.iter().collect::<Vec<_>>(), [(7, 250)]);
    }

    #[test]
    fn a_late_report_does_not_shorten_a_deadline() {
        let mut table = SessionTable::new(100);
        table.add(7, 950);
        table.touch_reported(vec![(7, 150)]);
        assert_eq!(table.find(7).unwrap().deadline_ms, 1_000);
    }

    /// Returns a table at 200 ms, when its `count` sessions are due. Each session's slot equals its
    /// ID.
    fn many(count: i64, at_150_ms: impl FnOnce(&mut SessionTable)) -> SessionTable {
        let mut table = SessionTable::new(100);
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
            let batch = table.take_expired();
            assert_eq!(batch.len(), EXPIRING_MAX);
            assert_eq!((table.next_due_ms(), table.take_expired()), (None, Vec::new()));
            for id in batch {
                table.remove(id);
            }
        }
        assert!(table.is_empty());
    }

    #[test]
    fn live_sessions_change_their_bucket_in_batches() {
        let mut table = many(3 * EXAMINED_MAX as i64, SessionTable::restart_timeouts);
        for due_ms in [0, 0, 200] {
            assert!(table.take_expired().is_empty());
            assert_eq!(table.next_due_ms(), Some(due_ms));
        }
    }

    /// Goal: a session whose closeSession was lost with its leader expires under the next leader.
    #[test]
    fn a_session_that_was_closing_in_vain_expires_later() {
        let mut table = many(2, |table| table.find_mut(0).unwrap().closing = true);
        assert_eq!(table.take_expired(), [1]);
        table.detach_all();
        table.restart_timeouts();
        run_clock(&mut table, 200, 400);
        assert_eq!(table.take_expired(), [0, 1]);
    }

    /// Goal: a learner, which never polls for expired sessions, retains no state for a removed
    /// session.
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
        assert_eq!(table.take_expired(), [1]);
    }

    #[test]
    fn a_touch_with_a_shorter_timeout_moves_the_expiry_forward() {
        let mut table = SessionTable::new(1_000);
        let slot = table.add(1, 20_000);
        table.touch(slot, 1, 2_000);
        assert_eq!(table.next_due_ms(), Some(3_000));
    }

    #[test]
    fn an_empty_table_needs_no_clock_updates() {
        let mut table = many(1, |_| {});
        assert!(table.clock_update_due_ms().is_some());
        table.remove(0);
        assert_eq!(table.clock_update_due_ms(), None);
    }

    #[test]
    fn a_session_cannot_be_touched_while_it_is_marked_as_ending() {
        let mut table = many(1, |_| {});
        for (timeout_ms, is_alive) in [(ENDING_TIMEOUT_MS, false), (150, true)] {
            table.add(0, timeout_ms);
            assert_eq!(table.touch(0, 0, 150), is_alive);
        }
    }

    #[test]
    fn adding_a_session_again_replaces_its_deadline() {
        let mut table = SessionTable::new(100);
        for (timeout_ms, due_ms) in [(450, 500), (150, 200)] {
            table.add(7, timeout_ms);
            assert_eq!(table.next_due_ms(), Some(due_ms));
        }
        table.remove(7);
        assert_eq!(table.next_due_ms(), None);
    }

    #[test]
    fn touches_are_collected_only_for_the_current_leader() {
        let mut table = many(2, SessionTable::collect_touches);
        table.touch(0, 0, 150);
        table.touch(1, 1, 150);
        table.collect_touches();
        table.touch(1, 1, 150);
        assert_eq!(table.take_touches(), [(1, 150)]);
        table.detach_all();
        table.touch(1, 1, 150);
        assert_eq!(table.take_touches(), []);
    }

    #[test]
    fn a_batch_that_was_lost_with_its_leader_does_not_block_later_expiry() {
        let mut table = many(EXPIRING_MAX as i64, |_| {});
        assert_eq!(table.take_expired().len(), EXPIRING_MAX);
        table.detach_all();
        table.restart_timeouts();
        run_clock(&mut table, 200, 400);
        assert_eq!(table.take_expired().len(), EXPIRING_MAX);
    }

    #[test]
    fn the_caller_can_end_a_batch_early() {
        let mut table = many(3, |_| {});
        assert_eq!(table.take_expired_until(|id| id == 1), [0, 1]);
        assert_eq!(table.take_expired(), [2]);
    }
}
