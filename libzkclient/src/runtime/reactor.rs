//! The I/O of any number of handles: one poll, one set of timers.
//!
//! A reactor is driven by a thread of its own ([`crate::runtime::worker`]) or by the caller's event loop
//! ([`Reactor::turn`] with the pollable descriptor [`Reactor::fd`]). It knows handles only as
//! [`Task`]s and blocks only in its poll.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::io;
use std::os::fd::{AsRawFd, RawFd};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use mio::{Events, Poll, Registry, Token, Waker};
use zk_secure::sasl::ClientStep;

use crate::runtime::clock::now_ms;
use crate::runtime::resolver::Server;
use crate::runtime::security::Exchange;
use crate::runtime::sync::{Mutex, MutexGuard};

/// Bytes of the buffer that all handles read into, one after the other.
const READ_BYTES: usize = 256 << 10;

/// Most events per poll.
const EVENTS_MAX: usize = 1024;

/// Token of the waker; those of handles begin above it.
const WAKER: Token = Token(0);

/// Why a task is run.
#[derive(Debug)]
pub enum Why {
    /// It is new.
    Start,
    /// Its connection may be readable or writable.
    Ready {
        /// Readable, or at end of stream.
        readable: bool,
        /// End of stream, or an error.
        closed: bool,
    },
    /// Its `isro` probe of another server has an event.
    Probe,
    /// Another thread has given it work.
    Dirty,
    /// Its deadline has come.
    Timer,
    /// Names were looked up: the number of the look-up, and its result.
    Servers(u64, Vec<Server>),
    /// A slow step of SASL was done.
    Token(Box<Stepped>),
}

/// A step of SASL that another thread has done.
#[derive(Debug)]
pub struct Stepped {
    /// The number of the connection that it is for.
    pub connection: u64,
    /// The exchange, for the next step.
    pub exchange: Exchange,
    /// Whether the step answered a null token of the server.
    pub was_null: bool,
    /// What the client does next.
    pub step: ClientStep,
}

/// The resources that a task may use while it runs.
pub struct Turn<'a> {
    /// For the connections of the task.
    pub registry: &'a Registry,
    /// The token of its connection; the next one is that of its probe.
    pub token: Token,
    /// Where bytes are read into; nothing in it outlives the turn.
    pub buffer: &'a mut [u8],
    /// The time.
    pub now_ms: u64,
}

/// A handle, as the reactor sees it.
pub trait Task: Send + Sync {
    /// Records the task's slot in the reactor.
    fn placed(&self, slot: usize);
    /// Does the pending work. Returns the time of the next turn in ms, or `None` when the task has
    /// finished.
    fn turn(&self, turn: &mut Turn<'_>, why: Why) -> Option<u64>;
}

/// Messages from other threads to a reactor.
#[derive(Default)]
struct ReactorInbox {
    new: Vec<Arc<dyn Task>>,
    dirty: Vec<usize>,
    /// Results of helper threads, for tasks.
    answers: Vec<(usize, Arc<dyn Task>, Why)>,
    stop: bool,
    /// The reactor was dropped; the inbox is no longer read.
    is_over: bool,
}

/// The interface of a reactor for other threads.
pub struct Shared {
    waker: Waker,
    /// Whether a wake is under way, so that another would be wasted.
    woken: AtomicBool,
    inbox: Mutex<ReactorInbox>,
}

impl Shared {
    fn inbox(&self) -> MutexGuard<'_, ReactorInbox> {
        self.inbox.lock().expect("nothing panics while it holds the inbox")
    }

    /// Wakes the reactor, unless a wake is already pending.
    pub fn wake(&self) {
        if !self.woken.swap(true, Ordering::AcqRel) {
            // An eventfd refuses a write only when it is full, and then it is awake.
            let _ = self.waker.wake();
        }
    }

    /// Adds a task.
    pub fn add(&self, task: Arc<dyn Task>) {
        self.inbox().new.push(task);
        self.wake();
    }

    /// Gives the task at `slot` a turn, soon: with `wake` at once, else with the next turn of the
    /// reactor.
    pub fn dirty(&self, slot: usize, wake: bool) {
        self.inbox().dirty.push(slot);
        if wake {
            self.wake();
        }
    }

    /// Passes a helper thread's result to the task at `slot`. If the reactor was dropped, the task
    /// is dropped here: it holds this inbox, so storing it would make a reference cycle.
    pub fn answer(&self, slot: usize, task: Arc<dyn Task>, result: Why) {
        let mut inbox = self.inbox();
        if !inbox.is_over {
            inbox.answers.push((slot, task, result));
            drop(inbox);
            self.wake();
        }
    }

    /// Ends the reactor's thread.
    pub fn stop(&self) {
        self.inbox().stop = true;
        self.wake();
    }
}

struct TaskSlot {
    task: Arc<dyn Task>,
    due_ms: u64,
}

/// Handles, their connections and their timers.
pub struct Reactor {
    poll: Poll,
    events: Events,
    shared: Arc<Shared>,
    slots: Vec<Option<TaskSlot>>,
    free: Vec<usize>,
    timers: BinaryHeap<Reverse<(u64, usize)>>,
    buffer: Vec<u8>,
}

impl Drop for Reactor {
    fn drop(&mut self) {
        let closed = ReactorInbox { is_over: true, ..ReactorInbox::default() };
        let unread = std::mem::replace(&mut *self.shared.inbox(), closed);
        // Dropping a task may lock the inbox, so this comes after the lock is released.
        drop(unread);
    }
}

impl Reactor {
    /// A reactor without handles.
    pub fn new() -> io::Result<Reactor> {
        let poll = Poll::new()?;
        let waker = Waker::new(poll.registry(), WAKER)?;
        let shared = Shared { waker, woken: AtomicBool::new(false), inbox: Mutex::default() };
        Ok(Reactor {
            poll,
            events: Events::with_capacity(EVENTS_MAX),
            shared: Arc::new(shared),
            slots: Vec::new(),
            free: Vec::new(),
            timers: BinaryHeap::new(),
            buffer: vec![0; READ_BYTES],
        })
    }

    /// The interface for other threads.
    pub fn shared(&self) -> Arc<Shared> {
        self.shared.clone()
    }

    /// A descriptor that is readable when `turn` has something to do; it stays the same.
    pub fn fd(&self) -> RawFd {
        self.poll.as_raw_fd()
    }

    /// When the next timer is due, in ms; `u64::MAX` for never.
    pub fn deadline_ms(&mut self) -> u64 {
        while let Some(Reverse((due_ms, slot))) = self.timers.peek() {
            if self.slots[*slot].as_ref().is_some_and(|entry| entry.due_ms == *due_ms) {
                return *due_ms;
            }
            self.timers.pop();
        }
        u64::MAX
    }

    /// Waits for up to `wait_ms` (`u64::MAX`: no limit), and runs every task that has work. Returns
    /// false after [`Shared::stop`].
    pub fn turn(&mut self, wait_ms: u64) -> io::Result<bool> {
        let due_ms = self.deadline_ms();
        let wait_ms = match due_ms {
            u64::MAX => wait_ms,
            due_ms => wait_ms.min(due_ms.saturating_sub(now_ms())),
        };
        let wait = (wait_ms != u64::MAX).then(|| Duration::from_millis(wait_ms));
        match self.poll.poll(&mut self.events, wait) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            result => result?,
        }

        let events = std::mem::replace(&mut self.events, Events::with_capacity(0));
        for event in events.iter().filter(|event| event.token() != WAKER) {
            let slot = (event.token().0 - 1) / 2;
            let is_probe = (event.token().0 - 1) % 2 == 1;
            let closed = event.is_read_closed() || event.is_error();
            let ready = Why::Ready { readable: event.is_readable() || closed, closed };
            self.give_turn(slot, if is_probe { Why::Probe } else { ready });
        }
        self.events = events;

        // Bytes first, timers last: after a pause of this process, bytes that have arrived prevent
        // a timeout.
        let keep_running = self.read_inbox();
        let now = now_ms();
        while self.deadline_ms() <= now {
            let Some(Reverse((_, slot))) = self.timers.pop() else { break };
            self.give_turn(slot, Why::Timer);
        }
        Ok(keep_running)
    }

    fn read_inbox(&mut self) -> bool {
        if !self.shared.woken.swap(false, Ordering::AcqRel) && !self.has_mail() {
            return true;
        }

        let inbox = std::mem::take(&mut *self.shared.inbox());
        for task in inbox.new {
            let slot = self.free.pop().unwrap_or(self.slots.len());
            if slot == self.slots.len() {
                self.slots.push(None);
            }
            task.placed(slot);
            self.slots[slot] = Some(TaskSlot { task, due_ms: u64::MAX });
            self.give_turn(slot, Why::Start);
        }

        for (slot, task, result) in inbox.answers {
            // The handle may be gone, and its slot reused.
            if self.at(slot).is_some_and(|current| Arc::ptr_eq(&current, &task)) {
                self.give_turn(slot, result);
            }
        }
        for slot in inbox.dirty {
            self.give_turn(slot, Why::Dirty);
        }
        !inbox.stop
    }

    /// Whether work was queued without a wake.
    fn has_mail(&self) -> bool {
        !self.shared.inbox().dirty.is_empty()
    }

    fn at(&self, slot: usize) -> Option<Arc<dyn Task>> {
        self.slots.get(slot)?.as_ref().map(|entry| entry.task.clone())
    }

    fn give_turn(&mut self, slot: usize, why: Why) {
        let Some(task) = self.at(slot) else { return };
        let mut turn = Turn {
            registry: self.poll.registry(),
            token: Token(1 + slot * 2),
            buffer: &mut self.buffer,
            now_ms: now_ms(),
        };
        match task.turn(&mut turn, why) {
            Some(due_ms) => {
                let entry = self.slots[slot].as_mut().expect("looked at above");
                // A later deadline is found when the earlier one fires. That costs one idle turn
                // instead of a timer entry per request.
                if due_ms < entry.due_ms || entry.due_ms <= turn.now_ms {
                    entry.due_ms = due_ms;
                    if due_ms != u64::MAX {
                        self.timers.push(Reverse((due_ms, slot)));
                    }
                }
            }
            None => {
                self.slots[slot] = None;
                self.free.push(slot);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A task that can reach its reactor, as each handle can.
    struct ReactorHolder(#[allow(dead_code, reason = "it only has to be held")] Arc<Shared>);

    impl Task for ReactorHolder {
        fn placed(&self, _: usize) {}

        fn turn(&self, _: &mut Turn<'_>, _: Why) -> Option<u64> {
            None
        }
    }

    /// Goal: a result that arrives after the reactor is dropped, or just before, leaks no memory.
    #[test]
    fn late_answers_are_let_go() {
        let reactor = Reactor::new().unwrap();
        let shared = reactor.shared();
        let task = || Arc::new(ReactorHolder(shared.clone()));
        shared.answer(0, task(), Why::Dirty);
        drop(reactor);
        shared.answer(0, task(), Why::Dirty);
        assert_eq!(Arc::strong_count(&shared), 1);
    }
}
