//! Defines [`Reply`], the future that an asynchronous call returns.
//!
//! Waking a waker, or dropping a waker or a result, can run user code. None of these may happen
//! while the slot is locked.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use crate::error::Result;
use crate::runtime::sync::{Mutex, locked};
use crate::runtime::tasks::wake_task;

/// A future that resolves to the result of a call.
///
/// The request is sent when the call is made, not when this future is first polled. Dropping the
/// future discards the result but does not cancel the request, so a write is still executed.
#[must_use = "the request is sent anyway, but its error is lost unless the future is awaited"]
pub struct Reply<T>(Arc<Mutex<ReplySlot<T>>>);

struct ReplySlot<T> {
    result: Option<Result<T>>,
    waker: Option<Waker>,
}

/// The sending side of a [`Reply`].
pub(super) struct ReplyPromise<T>(Arc<Mutex<ReplySlot<T>>>);

impl<T> Reply<T> {
    /// Starts an operation. `start` must either fail or ensure that the promise is fulfilled.
    pub(super) fn start<S>(start: impl FnOnce(ReplyPromise<T>) -> Result<S>) -> Reply<T> {
        let slot = Arc::new(Mutex::new(ReplySlot { result: None, waker: None }));
        if let Err(error) = start(ReplyPromise(slot.clone())) {
            ReplyPromise(slot.clone()).fulfill(Err(error));
        }
        Reply(slot)
    }
}

impl<T> ReplyPromise<T> {
    pub(super) fn fulfill(self, result: Result<T>) {
        let mut slot = locked(&self.0);
        slot.result = Some(result);
        let waker = slot.waker.take();
        drop(slot);
        if let Some(waker) = waker {
            wake_task(waker);
        }
    }
}

impl<T> Future for Reply<T> {
    type Output = Result<T>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<T>> {
        let mut waker = Some(context.waker().clone());
        let mut slot = locked(&self.0);
        if let Some(result) = slot.result.take() {
            return Poll::Ready(result);
        }
        std::mem::swap(&mut slot.waker, &mut waker);
        Poll::Pending
    }
}

impl<T> Drop for Reply<T> {
    /// Releases the task's waker immediately, because the reply may take a long time to arrive.
    fn drop(&mut self) {
        let waker = locked(&self.0).waker.take();
        drop(waker);
    }
}

impl<T> std::fmt::Debug for Reply<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Reply")
    }
}
