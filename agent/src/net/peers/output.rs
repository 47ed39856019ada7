//! Queues a peer's output in chunks, so that a long queue never has to be copied.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, IoSlice, Write};

/// The default chunk size. A larger write gets a chunk of its own.
const CHUNK_BYTES: usize = 64 << 10;
/// The largest chunk that an empty queue keeps for reuse. Allocating new memory for every large
/// transaction would cause page faults.
const KEPT_BYTES_MAX: usize = 2 << 20;
/// The maximum number of chunks in one vectored write.
const SLICES_MAX: usize = 32;

/// The bytes waiting to be written to a peer's socket.
#[derive(Debug, Default)]
pub struct PeerOutput {
    chunks: VecDeque<Vec<u8>>,
    /// The number of bytes in the first chunk that have already been sent.
    start: usize,
    len: usize,
}

impl PeerOutput {
    /// Returns the number of unsent bytes.
    pub fn len(&self) -> usize {
        self.len
    }

    pub fn push(&mut self, bytes: &[u8]) {
        self.len += bytes.len();
        if let Some(last) = self.chunks.back_mut()
            && last.capacity() - last.len() >= bytes.len()
        {
            last.extend_from_slice(bytes);
            return;
        }
        let mut chunk = Vec::with_capacity(bytes.len().max(CHUNK_BYTES));
        chunk.extend_from_slice(bytes);
        self.chunks.push_back(chunk);
    }

    /// Writes a large packet without copying it if nothing is queued, and queues the remainder.
    pub fn write_or_push(&mut self, mut bytes: &[u8], socket: &mut impl Write) {
        // After an error, the remainder is queued, so the next flush fails and reports it.
        while self.len == 0
            && bytes.len() >= CHUNK_BYTES
            && let Ok(written @ 1..) = socket.write(bytes)
        {
            bytes = &bytes[written..];
        }
        self.push(bytes);
    }

    /// Appends another queue, which must not have been partially sent.
    pub fn append(&mut self, mut other: PeerOutput) {
        assert!(other.start == 0, "{} bytes of the appended queue were already sent", other.start);
        if self.len == 0 {
            *self = other;
        } else {
            self.len += other.len;
            self.chunks.append(&mut other.chunks);
        }
    }

    /// Discards all queued output.
    pub fn clear(&mut self) {
        *self = PeerOutput::default();
    }

    /// Writes as much as the socket accepts, and returns whether the queue is now empty.
    ///
    /// # Errors
    /// Fails if the connection is broken.
    pub fn flush(&mut self, socket: &mut impl Write) -> io::Result<bool> {
        while self.len > 0 {
            let mut slices = [IoSlice::new(&[]); SLICES_MAX];
            let mut count = 0;
            for (slice, chunk) in slices.iter_mut().zip(&self.chunks) {
                let start = if count == 0 { self.start } else { 0 };
                *slice = IoSlice::new(&chunk[start..]);
                count += 1;
            }
            match socket.write_vectored(&slices[..count]) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(written) => self.advance(written),
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(false),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(true)
    }

    fn advance(&mut self, mut written: usize) {
        self.len -= written;
        loop {
            let count = self.chunks.len();
            let Some(first) = self.chunks.front_mut() else { return };
            let rest = first.len() - self.start;
            if written < rest {
                self.start += written;
                return;
            }
            written -= rest;
            self.start = 0;
            // Keep the last chunk for reuse unless it is very large.
            if count == 1 && first.capacity() <= KEPT_BYTES_MAX {
                first.clear();
                return;
            }
            self.chunks.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A writer that accepts `capacity` more bytes and then returns `WouldBlock`.
    struct LimitedWriter {
        written: Vec<u8>,
        capacity: usize,
    }

    impl Write for LimitedWriter {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            let count = bytes.len().min(self.capacity);
            if count == 0 {
                return Err(ErrorKind::WouldBlock.into());
            }
            self.capacity -= count;
            self.written.extend_from_slice(&bytes[..count]);
            Ok(count)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn whatever_the_kernel_takes_the_order_stays() {
        let mut output = PeerOutput::default();
        let mut sent = Vec::new();
        let mut socket = LimitedWriter { written: Vec::new(), capacity: 0 };
        for round in 0..400usize {
            let piece = vec![round as u8; (round * 37) % 5000];
            output.push(&piece);
            sent.extend_from_slice(&piece);
            socket.capacity = (round * 53) % 4000;
            let done = output.flush(&mut socket).unwrap();
            assert_eq!(done, output.len() == 0);
            assert_eq!(output.len(), sent.len() - socket.written.len());
        }
        socket.capacity = usize::MAX;
        assert!(output.flush(&mut socket).unwrap());
        assert_eq!(socket.written, sent);
    }

    #[test]
    fn a_large_packet_skips_only_an_empty_queue() {
        let packets = [1, 2].map(|byte| vec![byte; 2 * CHUNK_BYTES]);
        let mut output = PeerOutput::default();
        let mut socket = LimitedWriter { written: Vec::new(), capacity: 100 };
        output.write_or_push(&packets[0], &mut socket);
        socket.capacity = usize::MAX;
        output.write_or_push(&packets[1], &mut socket);
        assert_eq!(socket.written.len(), 100);
        assert!(output.flush(&mut socket).unwrap());
        assert_eq!(socket.written, packets.concat());
    }

    #[test]
    fn queues_are_joined_in_order() {
        let mut first = PeerOutput::default();
        let mut second = PeerOutput::default();
        first.push(b"ab");
        second.push(b"cd");
        first.append(second);
        first.append(PeerOutput::default());
        first.push(b"e");
        let mut socket = LimitedWriter { written: Vec::new(), capacity: usize::MAX };
        assert!(first.flush(&mut socket).unwrap());
        assert_eq!((socket.written, first.len()), (b"abcde".to_vec(), 0));
    }

    #[test]
    fn an_emptied_queue_keeps_one_chunk_unless_it_is_huge() {
        let mut output = PeerOutput::default();
        output.push(&[1; 10]);
        output.push(&vec![2; KEPT_BYTES_MAX + 1]);
        let mut socket = LimitedWriter { written: Vec::new(), capacity: usize::MAX };
        assert!(output.flush(&mut socket).unwrap());
        assert_eq!(output.chunks.len(), 0);
        output.push(&vec![3; KEPT_BYTES_MAX]);
        assert!(output.flush(&mut socket).unwrap());
        assert_eq!((output.chunks.len(), output.start), (1, 0));
        assert_eq!(output.chunks[0].len(), 0);
    }
}
