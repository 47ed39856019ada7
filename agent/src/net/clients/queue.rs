//! Provides a client's output queue and a pool of reusable buffers.

use std::io::{self, ErrorKind, Write};

use crate::net::stream::{SocketReadiness, SocketStream};
use crate::sys::heap;

/// The pool's limits on the number of buffers, the size of each buffer and their total size.
const BUFFERS_MAX: usize = 1024;
const BUFFER_BYTES_MAX: usize = 64 << 10;
const POOL_BYTES_MAX: usize = 4 << 20;
/// The sent part of a queue is returned to the kernel in steps of this size. Smaller steps would
/// slow down ordinary large replies with page faults, so they apply only if memory is scarce.
pub const DISCARD_STEP_BYTES: usize = 4 << 20;
const SCARCE_DISCARD_STEP_BYTES: usize = 64 << 10;

/// The frames waiting to be written to a socket. The first one may have been partially written.
#[derive(Debug, Default)]
pub struct OutputQueue {
    bytes: Vec<u8>,
    start: usize,
    /// The offset up to which the sent bytes have been returned to the kernel.
    discarded: usize,
}

/// The result of an attempt to send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SendOutcome {
    /// All output has been written to the socket.
    All,
    /// The send buffer is full. A writable event will follow.
    Blocked,
    /// The connection is broken.
    Broken,
}

impl OutputQueue {
    /// Returns the number of unsent bytes.
    pub fn len(&self) -> usize {
        self.bytes.len() - self.start
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the number of sent bytes that are still in memory.
    pub fn retained_bytes(&self) -> usize {
        self.start - self.discarded
    }

    /// Returns the unsent bytes.
    pub fn unsent(&self) -> &[u8] {
        &self.bytes[self.start..]
    }

    pub fn push(&mut self, bytes: &[u8]) {
        // Compact only after half of the buffer has been sent, which amortizes the cost of copying.
        if self.start > self.bytes.len() / 2 {
            self.bytes.drain(..self.start);
            self.start = 0;
            self.discarded = 0;
        }
        self.bytes.extend_from_slice(bytes);
    }

    /// Takes a buffer from the pool if the queue does not have one.
    pub fn borrow_buffer(&mut self, pool: &mut BufferPool) {
        if self.bytes.capacity() == 0 {
            self.bytes = pool.take();
        }
    }

    /// Empties the queue, and returns its buffer.
    pub fn clear(&mut self) -> Vec<u8> {
        std::mem::take(self).bytes
    }

    /// Writes `bytes` immediately and queues whatever the socket cannot accept. The queue must be
    /// empty.
    #[inline]
    pub fn send_now(
        &mut self,
        bytes: &[u8],
        stream: &mut SocketStream,
        io: &mut SocketReadiness,
    ) -> SendOutcome {
        debug_assert!(self.is_empty());
        let mut start = 0;
        let sent = write(bytes, &mut start, stream, io);
        if sent == SendOutcome::Blocked {
            self.push(&bytes[start..]);
        }
        sent
    }

    /// Writes as much queued output as the socket accepts.
    pub fn flush(&mut self, stream: &mut SocketStream, io: &mut SocketReadiness) -> SendOutcome {
        let sent = write(&self.bytes, &mut self.start, stream, io);
        if sent == SendOutcome::Blocked {
            self.discard_sent();
        }
        sent
    }

    /// Frees the memory of the sent bytes, which would otherwise stay until the queue is empty.
    fn discard_sent(&mut self) {
        let step =
            if heap::is_releasing() { SCARCE_DISCARD_STEP_BYTES } else { DISCARD_STEP_BYTES };
        if self.retained_bytes() >= step {
            // Overlap the previous step, which has kept the page in which it ended.
            let from = self.discarded.saturating_sub(SCARCE_DISCARD_STEP_BYTES);
            heap::discard(&mut self.bytes[from..self.start]);
            self.discarded = self.start;
        }
    }
}

/// Writes `bytes[*start..]` and then flushes the TLS layer. Advances `start` by the amount written.
#[inline]
fn write(
    bytes: &[u8],
    start: &mut usize,
    stream: &mut SocketStream,
    io: &mut SocketReadiness,
) -> SendOutcome {
    let mut write_all = || -> io::Result<()> {
        while *start < bytes.len() {
            *start += stream.write_frames(&bytes[*start..])?;
        }
        stream.flush()
    };
    match write_all() {
        Ok(()) => SendOutcome::All,
        Err(error) if error.kind() == ErrorKind::WouldBlock => {
            io.blocked = true;
            SendOutcome::Blocked
        }
        Err(_) => SendOutcome::Broken,
    }
}

/// A pool of empty buffers, which lets busy connections avoid allocations without idle connections
/// having to keep a buffer.
#[derive(Debug, Default)]
pub struct BufferPool {
    buffers: Vec<Vec<u8>>,
    /// The total capacity of the buffers.
    bytes: usize,
}

impl BufferPool {
    /// Returns an empty buffer, from the pool if possible.
    #[inline]
    pub fn take(&mut self) -> Vec<u8> {
        let buffer = self.buffers.pop().unwrap_or_default();
        self.bytes -= buffer.capacity();
        buffer
    }

    /// Returns a buffer to the pool, or frees it if that would exceed a limit.
    #[inline]
    pub fn recycle(&mut self, mut buffer: Vec<u8>) {
        let bytes = buffer.capacity();
        let has_capacity = self.buffers.len() < BUFFERS_MAX && self.bytes + bytes <= POOL_BYTES_MAX;
        if has_capacity && (1..=BUFFER_BYTES_MAX).contains(&bytes) {
            buffer.clear();
            self.bytes += bytes;
            self.buffers.push(buffer);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_queue_forgets_what_was_sent() {
        let mut queue = OutputQueue::default();
        queue.push(&[1; 100]);
        queue.start = 90;
        queue.push(&[2; 5]);
        assert_eq!(queue.len(), 15);
        assert_eq!(queue.bytes.len(), 15, "the sent bytes should have been removed");
    }

    #[test]
    fn spare_buffers_are_bounded() {
        let mut pool = BufferPool::default();
        pool.recycle(vec![1; BUFFER_BYTES_MAX + 1]);
        assert_eq!(pool.take().capacity(), 0);
        for _ in 0..100 {
            pool.recycle(vec![1; BUFFER_BYTES_MAX]);
        }
        assert_eq!((pool.buffers.len(), pool.bytes), (64, POOL_BYTES_MAX));
        assert!(pool.take().is_empty());
    }

    #[test]
    fn the_sent_part_of_a_large_reply_is_freed() {
        let mut queue = OutputQueue::default();
        queue.push(&vec![1; 16 << 20]);
        while queue.len() > 1 << 20 {
            queue.start += 100_000;
            queue.discard_sent();
        }
        let kept_bytes = queue.bytes[..queue.start].iter().filter(|byte| **byte == 1).count();
        assert!(kept_bytes <= queue.retained_bytes() + (64 << 10), "{kept_bytes}");
        assert!(queue.unsent().iter().all(|byte| *byte == 1));
    }

    #[test]
    fn sent_bytes_count_as_retained_until_they_are_discarded_or_compacted() {
        let mut queue = OutputQueue::default();
        queue.push(&vec![1; DISCARD_STEP_BYTES + 10]);
        for (start, retained) in [(100, 100), (DISCARD_STEP_BYTES, 0), (DISCARD_STEP_BYTES + 4, 4)]
        {
            queue.start = start;
            queue.discard_sent();
            assert_eq!(queue.retained_bytes(), retained);
        }
        queue.push(&[2]);
        assert_eq!((queue.retained_bytes(), queue.unsent()), (0, &[1, 1, 1, 1, 1, 1, 2][..]));
    }
}
