//! A byte queue that holds no memory while it is empty.

/// A byte buffer that can be consumed from the front without moving the remaining bytes.
#[derive(Default)]
pub(super) struct ByteQueue {
    bytes: Vec<u8>,
    consumed: usize,
}

impl ByteQueue {
    pub fn len(&self) -> usize {
        self.bytes.len() - self.consumed
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn as_slice(&self) -> &[u8] {
        &self.bytes[self.consumed..]
    }

    pub fn as_mut_slice(&mut self) -> &mut [u8] {
        &mut self.bytes[self.consumed..]
    }

    pub fn push(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    /// Lets `fill` append up to `length` bytes. It must return the number of bytes that it wrote.
    pub fn push_with(&mut self, length: usize, fill: impl FnOnce(&mut [u8]) -> usize) {
        let end = self.bytes.len();
        self.bytes.resize(end + length, 0);
        let written = fill(&mut self.bytes[end..]);
        self.bytes.truncate(end + written);
    }

    /// Replaces the content without allocating more memory than it needs.
    pub fn replace(&mut self, bytes: &[u8]) {
        self.consumed = 0;
        if bytes.is_empty() {
            self.bytes = Vec::new();
        } else {
            self.bytes.clear();
            self.bytes.reserve_exact(bytes.len());
            self.bytes.extend_from_slice(bytes);
        }
    }

    /// Removes bytes from the front. The memory is freed when the queue becomes empty.
    pub fn advance(&mut self, count: usize) {
        assert!(count <= self.len(), "cannot consume {count} of {} queued bytes", self.len());
        self.consumed += count;
        if self.is_empty() {
            self.replace(&[]);
        }
    }

    /// Moves as many bytes as fit into `buffer`, and returns their number.
    pub fn take(&mut self, buffer: &mut [u8]) -> usize {
        let count = self.len().min(buffer.len());
        buffer[..count].copy_from_slice(&self.as_slice()[..count]);
        self.advance(count);
        count
    }
}
