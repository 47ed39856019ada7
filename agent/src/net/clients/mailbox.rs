//! Passes batches of messages between two threads.
//!
//! The threads swap buffers, so a mailbox does not allocate in the steady state. Posting or taking
//! a batch acquires one lock, and needs a system call only if the receiver is asleep. Callers must
//! limit how much they post.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::sync::{Mutex, MutexGuard};

use crate::worker::WakeFn;

/// An empty batch frees its buffers if their capacity exceeds this size.
const KEPT_BYTES_MAX: usize = 256 << 10;

/// A sequence of messages, whose payloads are concatenated in `bytes`.
pub struct MessageBatch<T> {
    pub items: Vec<T>,
    pub bytes: Vec<u8>,
}

impl<T> Default for MessageBatch<T> {
    fn default() -> Self {
        MessageBatch { items: Vec::new(), bytes: Vec::new() }
    }
}

impl<T> MessageBatch<T> {
    /// Returns the size of the messages and their payloads in bytes.
    pub fn size(&self) -> usize {
        size_of_val(&self.items[..]) + self.bytes.len()
    }

    /// Empties the batch, and frees its buffers if they have grown large.
    pub fn clear(&mut self) {
        self.items.clear();
        self.bytes.clear();
        if self.bytes.capacity() + self.items.capacity() * size_of::<T>() > KEPT_BYTES_MAX {
            *self = MessageBatch::default();
        }
    }
}

/// The messages that have been posted but not yet received.
pub struct BatchMailbox<T> {
    batch: Mutex<MessageBatch<T>>,
    /// The size of `batch`, which can be read without taking the lock.
    size: AtomicUsize,
}

impl<T> Default for BatchMailbox<T> {
    fn default() -> Self {
        BatchMailbox { batch: Mutex::default(), size: AtomicUsize::new(0) }
    }
}

impl<T> BatchMailbox<T> {
    /// Returns the size of the pending messages in bytes, or 0 if the mailbox is empty.
    #[inline]
    pub fn size(&self) -> usize {
        self.size.load(SeqCst)
    }

    /// Moves the messages from `batch` to the end of the mailbox.
    pub fn post(&self, batch: &mut MessageBatch<T>) {
        let mut waiting = self.lock();
        if waiting.items.is_empty() {
            std::mem::swap(&mut *waiting, batch);
        } else {
            waiting.items.append(&mut batch.items);
            waiting.bytes.extend_from_slice(&batch.bytes);
        }
        self.size.store(waiting.size(), SeqCst);
        drop(waiting);
        batch.clear();
    }

    /// Moves all pending messages into `empty`.
    pub fn take(&self, empty: &mut MessageBatch<T>) {
        debug_assert!(empty.items.is_empty() && empty.bytes.is_empty());
        if self.size() > 0 {
            let mut waiting = self.lock();
            std::mem::swap(&mut *waiting, empty);
            self.size.store(0, SeqCst);
        }
    }

    fn lock(&self) -> MutexGuard<'_, MessageBatch<T>> {
        self.batch.lock().expect("no thread panics while it holds this lock")
    }
}

/// Wakes a thread only if it is blocked in its poll.
///
/// The receiver calls [`PollWakeup::set_asleep`] and then checks for work. The sender provides work
/// and then calls [`PollWakeup::notify`]. All of these accesses are sequentially consistent, so at
/// least one thread sees the other's update and no wakeup is lost.
pub struct PollWakeup {
    is_asleep: AtomicBool,
    wake: WakeFn,
}

impl PollWakeup {
    /// Creates a wakeup that calls `wake` to interrupt the thread's poll.
    pub fn new(wake: WakeFn) -> PollWakeup {
        PollWakeup { is_asleep: AtomicBool::new(false), wake }
    }

    /// Records that the thread is about to sleep, or has woken.
    #[inline]
    pub fn set_asleep(&self, is_asleep: bool) {
        self.is_asleep.store(is_asleep, SeqCst);
    }

    /// Wakes the thread if it is asleep and has not already been notified.
    pub fn notify(&self) {
        if self.is_asleep.swap(false, SeqCst) {
            (self.wake)();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn mail_keeps_its_order_across_posts() {
        let mailbox = BatchMailbox::default();
        let mut taken = MessageBatch::default();
        for number in [1u8, 2] {
            let mut batch = MessageBatch { items: vec![number], bytes: vec![number; 2] };
            mailbox.post(&mut batch);
            assert_eq!(batch.size(), 0);
        }
        assert_eq!(mailbox.size(), 6);
        mailbox.take(&mut taken);
        assert_eq!((taken.items, taken.bytes, mailbox.size()), (vec![1, 2], vec![1, 1, 2, 2], 0));
    }

    #[test]
    fn only_a_sleeper_is_woken_and_only_once() {
        let wake_count = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&wake_count);
        let wakeup = PollWakeup::new(Arc::new(move || _ = counted.fetch_add(1, SeqCst)));
        wakeup.notify();
        assert_eq!(wake_count.load(SeqCst), 0);
        wakeup.set_asleep(true);
        wakeup.notify();
        wakeup.notify();
        assert_eq!(wake_count.load(SeqCst), 1);
    }
}
