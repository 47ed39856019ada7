//! Multiplexes the I/O and timers of any number of handles over a single poller.
//!
//! A reactor is driven either by a dedicated thread ([`crate::runtime::worker`]) or by the caller's
//! event loop, which polls [`Reactor::fd`] and calls [`Reactor::turn`]. It sees handles only as
//! [`ReactorTask`]s, and blocks only while polling.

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
use crate::runtime::security::SaslExchange;
use crate::runtime::sync::{Mutex, MutexGuard};

/// The size of the read buffer that all handles share.
const READ_BYTES: usize = 256 << 10;

/// The maximum number of events returned by one poll.
const EVENTS_MAX: usize = 1024;

/// The waker's token. Tokens for handles start at 1.
const WAKER: Token = Token(0);

/// The reason for running a task.
#[derive(Debug)]
pub enum WakeReason {
    /// The task was just added to the reactor.
    Start,
    /// The task's connection may be readable or writable.
    Ready {
        /// Whether the connection is readable or has reached the end of the stream.
        readable: bool,
        /// Whether the connection has reached the end of the stream or has an error.
        closed: bool,
    },
    /// The connection for the task's `isro` probe is ready.
    Probe,
    /// Another thread has queued work for the task.
    Dirty,
    /// The task's deadline has been reached.
    Timer,
    /// A SASL step has finished on a background thread.
    Token(Box<SaslStepResult>),
}

/// The result of one step of a SASL exchange.
#[derive(Debug)]
pub struct SaslStepResult {
    /// The ID of the connection that the step belongs to.
    pub connection: u64,
    /// The state of the exchange, which is needed for the next step.
    pub exchange: SaslExchange,
    /// Whether the server's token for this step was null.
    pub was_null: bool,
    /// The client's next action.
    pub step: ClientStep,
}

/// The resources that a task may use while it runs.
pub struct TaskContext<'a> {
    /// The registry for the task's sockets.
    pub registry: &'a Registry,
    /// The token for the task's connection. Its probe uses the following token.
    pub token: Token,
    /// The shared read buffer, whose contents are only valid during this turn.
    pub buffer: &'a mut [u8],
    /// The current monotonic time in milliseconds.
    pub now_ms: u64,
}

/// The interface through which the reactor drives a handle.
pub trait ReactorTask: Send + Sync {
    /// Records the task's slot in the reactor.
    fn placed(&self, slot: usize);
    /// Does the pending work. Returns the time of the next turn in ms, or `None` when the task has
    /// finished.
    fn turn(&self, turn: &mut TaskContext<'_>, wake_reason: WakeReason) -> Option<u64>;
}

/// Messages from other threads to a reactor.
#[derive(Default)]
struct ReactorInbox {
    new: Vec<Arc<dyn ReactorTask>>,
    dirty: Vec<usize>,
    /// Results from background threads, each with the slot and task that it belongs to.
    answers: Vec<(usize, Arc<dyn ReactorTask>, WakeReason)>,
    stop: bool,
    /// Whether the reactor was dropped, so that the inbox is no longer read.
    is_closed: bool,
}

/// The part of a reactor that other threads use to send it work.
pub struct ReactorHandle {
    waker: Waker,
    /// Whether a wakeup is already pending, which makes another one unnecessary.
    woken: AtomicBool,
    inbox: Mutex<ReactorInbox>,
}

impl ReactorHandle {
    fn inbox(&self) -> MutexGuard<'_, ReactorInbox> {
        self.inbox.lock().expect("the inbox lock should not be poisoned")
    }

    /// Wakes the reactor, unless a wakeup is already pending.
    pub fn wake(&self) {
        if !self.woken.swap(true, Ordering::AcqRel) {
            // Writing to an eventfd fails only if it is full, and then the reactor wakes anyway.
            let _ = self.waker.wake();
        }
    }

    /// Adds a task to the reactor and schedules its first turn.
    pub fn add(&self, task: Arc<dyn ReactorTask>) {
        self.inbox().new.push(task);
        self.wake();
    }

    /// Schedules a turn for the task at `slot`. If `wake` is false, the turn is deferred until the
    /// reactor next wakes up.
    pub fn dirty(&self, slot: usize, wake: bool) {
        self.inbox().dirty.push(slot);
        if wake {
            self.wake();
        }
    }

    /// Passes a background thread's result to the task at `slot`.
    ///
    /// If the reactor no longer exists, the task is dropped instead. The task holds a reference to
    /// this inbox, so storing it would create a cycle.
    pub fn answer(&self, slot: usize, task: Arc<dyn ReactorTask>, result: WakeReason) {
        let mut inbox = self.inbox();
        if !inbox.is_closed {
            inbox.answers.push((slot, task, result));
            drop(inbox);
            self.wake();
        }
    }

    /// Asks the reactor's thread to exit.
    pub fn stop(&self) {
        self.inbox().stop = true;
        self.wake();
    }
}

struct TaskSlot {
    task: Arc<dyn ReactorTask>,
    due_ms: u64,
}

/// An event loop that drives the connections and timers of its handles.
pub struct Reactor {
    poll: Poll,
    events: Events,
    shared: Arc<ReactorHandle>,
    slots: Vec<Option<TaskSlot>>,
    free: Vec<usize>,
    timers: BinaryHeap<Reverse<(u64, usize)>>,
    buffer: Vec<u8>,
}

impl Drop for Reactor {
    fn drop(&mut self) {
        let closed = ReactorInbox { is_closed: true, ..ReactorInbox::default() };
        let unread = std::mem::replace(&mut *self.shared.inbox(), closed);
        // Dropping a task may lock the inbox, so this comes after the lock is released.
        drop(unread);
    }
}

impl Reactor {
    /// Creates a reactor with no handles.
    ///
    /// # Errors
    ///
    /// Fails if the poller or its waker cannot be created.
    pub fn new() -> io::Result<Reactor> {
        let poll = Poll::new()?;
        let waker = Waker::new(poll.registry(), WAKER)?;
        let shared =
            ReactorHandle { waker, woken: AtomicBool::new(false), inbox: Mutex::default() };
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

    /// Returns the interface that other threads use to send work to this reactor.
    pub fn shared(&self) -> Arc<ReactorHandle> {
        self.shared.clone()
    }

    /// Returns a descriptor that is readable whenever `turn` has work to do. It never changes.
    pub fn fd(&self) -> RawFd {
        self.poll.as_raw_fd()
    }

    /// Returns the time at which the next timer is due, or `u64::MAX` if there is no timer.
    pub fn deadline_ms(&mut self) -> u64 {
        while let Some(Reverse((due_ms, slot))) = self.timers.peek() {
            if self.slots[*slot].as_ref().is_some_and(|entry| entry.due_ms == *due_ms) {
                return *due_ms;
            }
            self.timers.pop();
        }
        u64::MAX
    }

    /// Waits up to `wait_ms` for events, and runs every task that has work.
    ///
    /// A wait of `u64::MAX` means no limit. Returns false after [`ReactorHandle::stop`].
    ///
    /// # Errors
    ///
    /// Fails if polling fails.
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
            let ready = WakeReason::Ready { readable: event.is_readable() || closed, closed };
            self.run_task(slot, if is_probe { WakeReason::Probe } else { ready });
        }
        self.events = events;

        // Handle timers last. If this process was paused, data that arrived in the meantime then
        // prevents a false timeout.
        let keep_running = self.read_inbox();
        let now = now_ms();
        while self.deadline_ms() <= now {
            let Some(Reverse((_, slot))) = self.timers.pop() else { break };
            self.run_task(slot, WakeReason::Timer);
        }
        Ok(keep_running)
    }

    fn read_inbox(&mut self) -> bool {
        if !self.shared.woken.swap(false, Ordering::AcqRel) && !self.has_deferred_work() {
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
            self.run_task(slot, WakeReason::Start);
        }

        for (slot, task, result) in inbox.answers {
            // The handle may be gone, and its slot reused.
            if self.task_at(slot).is_some_and(|current| Arc::ptr_eq(&current, &task)) {
                self.run_task(slot, result);
            }
        }
        for slot in inbox.dirty {
            self.run_task(slot, WakeReason::Dirty);
        }
        !inbox.stop
    }

    /// Returns whether work was queued without waking the reactor.
    fn has_deferred_work(&self) -> bool {
        !self.shared.inbox().dirty.is_empty()
    }

    fn task_at(&self, slot: usize) -> Option<Arc<dyn ReactorTask>> {
        self.slots.get(slot)?.as_ref().map(|entry| entry.task.clone())
    }

    fn run_task(&mut self, slot: usize, wake_reason: WakeReason) {
        let Some(task) = self.task_at(slot) else { return };
        let mut turn = TaskContext {
            registry: self.poll.registry(),
            token: Token(1 + slot * 2),
            buffer: &mut self.buffer,
            now_ms: now_ms(),
        };
        match task.turn(&mut turn, wake_reason) {
            Some(due_ms) => {
                let entry = self.slots[slot].as_mut().expect("the slot was checked above");
                // If the deadline has moved later, keep the earlier timer and reschedule when it
                // fires. This costs one idle turn instead of a timer entry per request.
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

    /// A task that holds a reference to its reactor, as every handle does.
    struct ReactorHolder(
        #[allow(dead_code, reason = "only keeps the reactor alive")] Arc<ReactorHandle>,
    );

    impl ReactorTask for ReactorHolder {
        fn placed(&self, _: usize) {}

        fn turn(&self, _: &mut TaskContext<'_>, _: WakeReason) -> Option<u64> {
            None
        }
    }

    /// Goal: a result that arrives after the reactor is dropped, or just before, leaks no memory.
    #[test]
    fn late_answers_are_let_go() {
        let reactor = Reactor::new().unwrap();
        let shared = reactor.shared();
        let task = || Arc::new(ReactorHolder(shared.clone()));
        shared.answer(0, task(), WakeReason::Dirty);
        drop(reactor);
        shared.answer(0, task(), WakeReason::Dirty);
        assert_eq!(Arc::strong_count(&shared), 1);
    }
}
