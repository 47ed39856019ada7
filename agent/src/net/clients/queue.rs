//! Output for a client that the kernel has not taken yet, and empty buffers for it.

use std::io::{self, ErrorKind, Write};

use crate::net::stream::{Readiness, Stream};

/// Empty buffers that are kept for reuse: their number, the size of one and the size of all.
const BUFFERS_MAX: usize = 1024;
const BUFFER_BYTES_MAX: usize = 64 << 10;
const POOL_BYTES_MAX: usize = 4 << 20;

/// Output that the kernel didn't take yet: whole frames, of which the first may be begun.
#[derive(Debug, Default)]
pub struct Queue {
    bytes: Vec<u8>,
    start: usize,
}

/// The result of an attempt to send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sent {
    /// Everything is with the kernel.
    All,
    /// The kernel's buffer is full; a writable event will follow.
    Blocked,
    /// The connection is broken.
    Broken,
}

impl Queue {
    /// Bytes to be sent.
    pub fn len(&self) -> usize {
        self.bytes.len() - self.start
    }

    /// Whether nothing is to be sent.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The bytes to be sent.
    pub fn rest(&self) -> &[u8] {
        &self.bytes[self.start..]
    }

    /// Adds bytes at the end.
    pub fn push(&mut self, bytes: &[u8]) {
        // Each byte is moved once at most, because half of the buffer is free then.
        if self.start > self.bytes.len() / 2 {
            self.bytes.drain(..self.start);
            self.start = 0;
        }
        self.bytes.extend_from_slice(bytes);
    }

    /// Takes one of the spare buffers, if the queue has none.
    pub fn borrow_buffer(&mut self, pool: &mut Spares) {
        if self.bytes.capacity() == 0 {
            self.bytes = pool.take();
        }
    }

    /// Empties the queue, and returns its buffer.
    pub fn clear(&mut self) -> Vec<u8> {
        std::mem::take(self).bytes
    }

    /// Sends `bytes` at once; what the kernel doesn't take is queued. Only when nothing is queued.
    #[inline]
    pub fn send_now(&mut self, bytes: &[u8], stream: &mut Stream, io: &mut Readiness) -> Sent {
        debug_assert!(self.is_empty());
        let mut start = 0;
        let sent = write(bytes, &mut start, stream, io);
        if sent == Sent::Blocked {
            self.push(&bytes[start..]);
        }
        sent
    }

    /// Sends what is queued.
    pub fn flush(&mut self, stream: &mut Stream, io: &mut Readiness) -> Sent {
        write(&self.bytes, &mut self.start, stream, io)
    }
}

/// Writes `bytes` from `start` on, then what TLS has buffered. Advances `start`.
#[inline]
fn write(bytes: &[u8], start: &mut usize, stream: &mut Stream, io: &mut Readiness) -> Sent {
    let mut write_all = || -> io::Result<()> {
        while *start < bytes.len() {
            *start += stream.write_frames(&bytes[*start..])?;
        }
        stream.flush()
    };
    match write_all() {
        Ok(()) => Sent::All,
        Err(error) if error.kind() == ErrorKind::WouldBlock => {
            io.blocked = true;
            Sent::Blocked
        }
        Err(_) => Sent::Broken,
    }
}

/// Empty buffers, so that a busy connection needs no allocation and an idle one keeps no buffer.
#[derive(Debug, Default)]
pub struct Spares {
    buffers: Vec<Vec<u8>>,
    /// The sum of their capacities.
    bytes: usize,
}

impl Spares {
    /// An empty buffer.
    #[inline]
    pub fn take(&mut self) -> Vec<u8> {
        let buffer = self.buffers.pop().unwrap_or_default();
        self.bytes -= buffer.capacity();
        buffer
    }

    /// Keeps a buffer, or frees it at the bounds.
    #[inline]
    pub fn keep(&mut self, mut buffer: Vec<u8>) {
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
        let mut queue = Queue::default();
        queue.push(&[1; 100]);
        queue.start = 90;
        queue.push(&[2; 5]);
        assert_eq!(queue.len(), 15);
        assert_eq!(queue.bytes.len(), 15, "the sent bytes are gone");
    }

    #[test]
    fn spare_buffers_are_bounded() {
        let mut pool = Spares::default();
        pool.keep(vec![1; BUFFER_BYTES_MAX + 1]);
        assert_eq!(pool.take().capacity(), 0);
        for _ in 0..100 {
            pool.keep(vec![1; BUFFER_BYTES_MAX]);
        }
        assert_eq!((pool.buffers.len(), pool.bytes), (64, POOL_BYTES_MAX));
        assert!(pool.take().is_empty());
    }
}
