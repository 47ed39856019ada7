//! Tracks requests that are waiting for a reply or for a connection.
//!
//! Each request's completion is returned exactly once.

use std::hash::Hash;

use zk_wire::frame;
use zk_wire::header::{RequestHeader, xid};
use zk_wire::{Code, Op};

use super::deadlines::DeadlineSet;
use super::watches::WatchKind;
use super::{RequestOptions, Session, SessionOutcome, Ticket, WatchWish};
use crate::error::Error;

/// Whether `pending_max` and `queued_bytes_max` apply to a request.
#[derive(Clone, Copy)]
pub(crate) enum QueueLimitPolicy {
    Enforced,
    /// The limits do not apply. Background requests need this, because no caller can retry them.
    Exempt,
}

/// A request that has not been answered yet.
pub(super) struct PendingRequest<T, W> {
    pub(super) xid: i32,
    pub(super) op: Op,
    /// The ticket number, or 0 for the session's internal requests.
    pub(super) seq: u64,
    /// Whether the request is included in the session's `exempt_count`.
    pub(super) is_exempt: bool,
    /// The offset of the frame in the connection's output stream. It is not meaningful while the
    /// request is waiting for a connection.
    pub(super) stream_offset: u64,
    /// The length of the frame, including its length prefix.
    pub(super) bytes: u32,
    pub(super) submitted_ms: u64,
    /// The time at which the request times out, or `u64::MAX` for no timeout.
    pub(super) deadline_ms: u64,
    /// The completion, or `None` if the request is internal, was canceled or timed out.
    pub(super) done: Option<T>,
    pub(super) watch: Option<Box<(WatchWish, String, W)>>,
}

/// Removes the deadline of a finished request.
pub(super) fn forget_deadline<T, W>(deadlines: &mut DeadlineSet, pending: &PendingRequest<T, W>) {
    if pending.deadline_ms != u64::MAX {
        deadlines.remove((pending.deadline_ms, pending.seq));
    }
}

/// Returns whether the request is `closeSession`, which is always the last request.
fn is_close<T, W>(pending: &PendingRequest<T, W>) -> bool {
    pending.op == Op::CLOSE_SESSION
}

/// Appends a frame and returns its length.
pub(super) fn append_frame(
    out: &mut Vec<u8>,
    xid: i32,
    op: Op,
    body: impl FnOnce(&mut Vec<u8>),
) -> usize {
    let start = frame::begin(out);
    RequestHeader { xid, op }.encode(out);
    body(out);
    frame::end(out, start);
    out.len() - start
}

impl<T, W: Clone + Eq + Hash> Session<T, W> {
    /// Queues a request whose body is written by `body`.
    ///
    /// The request is sent immediately if the session is connected, and otherwise on the next
    /// connection.
    ///
    /// # Errors
    ///
    /// Fails if the session has ended or a queue limit is reached. Nothing is queued in that case,
    /// and `done` is returned with the error.
    pub fn submit(
        &mut self,
        now_ms: u64,
        op: Op,
        body: impl FnOnce(&mut Vec<u8>),
        options: RequestOptions<W>,
        done: T,
    ) -> Result<Ticket, (Error, T)> {
        self.submit_with(now_ms, op, body, options, QueueLimitPolicy::Enforced, done)
    }

    /// Queues a request like [`Session::submit`], optionally ignoring the queue limits.
    pub(crate) fn submit_with(
        &mut self,
        now_ms: u64,
        op: Op,
        body: impl FnOnce(&mut Vec<u8>),
        options: RequestOptions<W>,
        limits: QueueLimitPolicy,
        done: T,
    ) -> Result<Ticket, (Error, T)> {
        let admitted = self.usable().and_then(|()| match limits {
            QueueLimitPolicy::Enforced => self.check_limits(),
            QueueLimitPolicy::Exempt => Ok(()),
        });
        if let Err(error) = admitted {
            return Err((error, done));
        }

        let connected = self.state.is_connected();
        let xid = self.take_xid();
        let buffer = if connected { &mut self.out } else { &mut self.queued };
        let bytes = append_frame(buffer, xid, op, body);
        let seq = self.next_seq;
        self.next_seq += 1;
        self.counters.requests += 1;
        let is_exempt = matches!(limits, QueueLimitPolicy::Exempt);
        self.exempt_count += usize::from(is_exempt);
        let pending = PendingRequest {
            xid,
            op,
            seq,
            is_exempt,
            stream_offset: self.stream_bytes,
            bytes: u32::try_from(bytes).expect("a frame is smaller than 2 GiB"),
            submitted_ms: now_ms,
            deadline_ms: options.deadline_ms,
            done: Some(done),
            watch: options.watch,
        };

        if options.deadline_ms != u64::MAX {
            self.deadlines.insert((options.deadline_ms, seq));
        }
        if connected {
            self.stream_bytes += bytes as u64;
            self.last_sent_ms = now_ms;
            self.pending.push_back(pending);
        } else {
            self.waiting.push_back(pending);
        }
        Ok(Ticket(seq))
    }

    /// Returns whether an unanswered request will set this kind of watch on `path` if it succeeds.
    pub fn awaits_watch(&self, wish: WatchWish, path: &str) -> bool {
        let requests = self.pending.iter().chain(&self.waiting);
        let mut watches = requests.filter_map(|pending| pending.watch.as_deref());
        watches.any(|(other, other_path, _)| *other == wish && other_path == path)
    }

    /// Removes the watchers that `keep` rejects from a watch, and from the unanswered requests that
    /// would set it.
    pub(crate) fn retain_watchers(
        &mut self,
        kind: WatchKind,
        path: &str,
        mut keep: impl FnMut(&W) -> bool,
    ) {
        self.watches.retain(kind, path, &mut keep);
        for pending in self.pending.iter_mut().chain(&mut self.waiting) {
            pending.watch.take_if(|watch| {
                let (wish, other_path, watcher) = &**watch;
                let is_same_kind = Self::watch_kind_for(*wish, Code::OK) == Some(kind);
                is_same_kind && other_path == path && !keep(watcher)
            });
        }
    }

    fn check_limits(&self) -> Result<(), Error> {
        if self.outstanding() - self.exempt_count >= self.config.pending_max {
            return Err(Error::Busy { limit: "pending_max", max: self.config.pending_max });
        }
        let bytes = self.out.len() - self.out_offset + self.queued.len() - self.canceled_bytes;
        if bytes >= self.config.queued_bytes_max {
            let max = self.config.queued_bytes_max;
            return Err(Error::Busy { limit: "queued_bytes_max", max });
        }
        Ok(())
    }

    pub(super) fn take_xid(&mut self) -> i32 {
        let xid = self.next_xid;
        self.next_xid = if xid == i32::MAX { 1 } else { xid + 1 };
        xid
    }

    /// Sends one of the session's internal requests. This requires a connection.
    pub(super) fn send_internal(
        &mut self,
        now_ms: u64,
        xid: i32,
        op: Op,
        body: impl FnOnce(&mut Vec<u8>),
    ) {
        let stream_offset = self.stream_bytes;
        let bytes = append_frame(&mut self.out, xid, op, body);
        self.stream_bytes += bytes as u64;
        self.last_sent_ms = now_ms;
        // Pings are not tracked, because their replies are recognized by a reserved xid.
        if xid != xid::PING {
            let bytes = u32::try_from(bytes).expect("a frame is smaller than 2 GiB");
            self.pending.push_back(PendingRequest {
                xid,
                op,
                seq: 0,
                is_exempt: false,
                stream_offset,
                bytes,
                submitted_ms: now_ms,
                deadline_ms: u64::MAX,
                done: None,
                watch: None,
            });
        }
    }

    /// Removes canceled requests from `waiting`, and compacts the remaining frames.
    fn remove_canceled(&mut self) {
        let mut read_offset = 0;
        let mut write_offset = 0;
        self.waiting.retain(|pending| {
            let frame = read_offset..read_offset + pending.bytes as usize;
            read_offset = frame.end;
            if pending.done.is_some() {
                self.queued.copy_within(frame, write_offset);
                write_offset += pending.bytes as usize;
            }
            pending.done.is_some()
        });
        self.queued.truncate(write_offset);
        self.canceled_count = 0;
        self.canceled_bytes = 0;
    }

    /// Sends the requests that were waiting for a connection.
    pub(super) fn send_waiting(&mut self, now_ms: u64) {
        self.remove_canceled();
        if self.waiting.is_empty() {
            return;
        }
        self.out.extend_from_slice(&self.queued);
        self.queued = Vec::new();
        for mut pending in std::mem::take(&mut self.waiting) {
            pending.stream_offset = self.stream_bytes;
            self.stream_bytes += u64::from(pending.bytes);
            self.pending.push_back(pending);
        }
        self.last_sent_ms = now_ms;
    }

    /// Fails the requests that were sent on a lost connection. Unsent requests are requeued, unless
    /// `fail_unsent` is set.
    pub(super) fn fail_sent(&mut self, error: impl Fn(bool) -> Error) {
        let unwritten = (self.out.len() - self.out_offset) as u64;
        let written = self.stream_bytes - unwritten;
        let mut unsent = Vec::new();
        let mut bytes = Vec::new();
        for mut pending in std::mem::take(&mut self.pending) {
            let sent = pending.stream_offset < written;
            // Internal requests are created again on the next connection.
            let keep = !sent && !self.config.fail_unsent && pending.seq != 0;
            if keep && pending.done.is_some() {
                let start = self.out_offset + (pending.stream_offset - written) as usize;
                bytes.extend_from_slice(&self.out[start..start + pending.bytes as usize]);
                unsent.push(pending);
            } else if let Some(done) = pending.done.take() {
                forget_deadline(&mut self.deadlines, &pending);
                self.outcomes.push(SessionOutcome::Failed { done, error: error(sent) });
            }
        }

        if self.config.fail_unsent {
            self.fail_waiting(&error);
        } else if !unsent.is_empty() {
            // Requeue at the front, because these requests are older than any that are already
            // waiting.
            bytes.extend_from_slice(&self.queued);
            self.queued = bytes;
            for pending in unsent.into_iter().rev() {
                self.waiting.push_front(pending);
            }
        }
        self.fail_auths(&error);
    }

    pub(super) fn fail_waiting(&mut self, error: &impl Fn(bool) -> Error) {
        self.queued = Vec::new();
        self.canceled_count = 0;
        self.canceled_bytes = 0;
        for pending in std::mem::take(&mut self.waiting) {
            self.exempt_count -= usize::from(pending.is_exempt);
            forget_deadline(&mut self.deadlines, &pending);
            if let Some(done) = pending.done {
                self.outcomes.push(SessionOutcome::Failed { done, error: error(false) });
            }
        }
    }

    /// Fails the auth requests that are in flight. Their credentials are kept for the next
    /// connection.
    pub(super) fn fail_auths(&mut self, error: &impl Fn(bool) -> Error) {
        let sent = std::mem::take(&mut self.auth_pending);
        for index in sent {
            if let Some(done) = self.auths[index].done.take() {
                self.outcomes.push(SessionOutcome::Failed { done, error: error(true) });
            }
        }
    }

    /// Fails all requests. Entries for sent requests are kept, so that late replies can still be
    /// matched.
    pub(super) fn fail_all(&mut self, error: impl Fn(bool) -> Error) {
        let written = self.stream_bytes - (self.out.len() - self.out_offset) as u64;
        for pending in &mut self.pending {
            if let Some(done) = pending.done.take() {
                forget_deadline(&mut self.deadlines, pending);
                let error = error(pending.stream_offset < written);
                self.outcomes.push(SessionOutcome::Failed { done, error });
            }
        }
        self.fail_waiting(&error);
        for auth in &mut self.auths {
            if let Some(done) = auth.done.take() {
                self.outcomes.push(SessionOutcome::Failed { done, error: error(true) });
            }
        }
    }

    /// Cancels a request, which then fails with `Error::Cancelled`.
    ///
    /// A request that is waiting for a connection is never sent. Returns false if the request has
    /// already completed.
    pub fn cancel(&mut self, ticket: Ticket) -> bool {
        self.abort_request(ticket.0, |maybe_executed, _| Error::Cancelled { maybe_executed })
    }

    pub(super) fn abort_request(&mut self, seq: u64, error: impl Fn(bool, u64) -> Error) -> bool {
        if let Ok(index) = self.waiting.binary_search_by_key(&seq, |pending| pending.seq) {
            let pending = &mut self.waiting[index];
            let Some(done) = pending.done.take() else { return false };
            pending.watch = None;
            self.canceled_count += 1;
            self.exempt_count -= usize::from(std::mem::take(&mut pending.is_exempt));
            self.canceled_bytes += pending.bytes as usize;
            forget_deadline(&mut self.deadlines, pending);
            let error = error(false, pending.submitted_ms);
            self.outcomes.push(SessionOutcome::Failed { done, error });
            // Compact only when more than half of the buffer is canceled, to amortize the copying.
            if 2 * self.canceled_bytes > self.queued.len() {
                self.remove_canceled();
            }
            return true;
        }

        // Internal requests have no ticket and come before all others, except for the close, which
        // comes last.
        let index = self.pending.partition_point(|pending| pending.seq < seq && !is_close(pending));
        let Some(pending) = self.pending.get_mut(index).filter(|pending| pending.seq == seq) else {
            return false;
        };
        let Some(done) = pending.done.take() else { return false };
        forget_deadline(&mut self.deadlines, pending);
        // A failed call registers no watch, even if its late reply is a success.
        pending.watch = None;
        let error = error(true, pending.submitted_ms);
        self.outcomes.push(SessionOutcome::Failed { done, error });
        true
    }
}
