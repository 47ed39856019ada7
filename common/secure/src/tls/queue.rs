//! A byte queue that holds no memory while it is empty.

/// A vector whose front is taken in steps, without moving the rest each time.
#[derive(Default)]
pub(super) struct Queue {
    bytes: Vec<u8>,
    consumed: usize,
}

impl Queue {
    pub fn len(&self) -> usize {
        self.bytes.len() - self.consumed
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn rest(&self) -> &[u8] {
        &self.bytes[self.consumed..]
    }

    pub fn rest_mut(&mut self) -> &mut [u8] {
        &mut self.bytes[self.consumed..]
    }

    pub fn push(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    /// Appends up to `length` bytes, which `fill` writes; `fill` returns how many it wrote.
    pub fn push_with(&mut self, length: usize, fill: impl FnOnce(&mut [u8]) -> usize) {
        let end = self.bytes.len();
        self.bytes.resize(end + length, 0);
        let written = fill(&mut self.bytes[end..]);
        self.bytes.truncate(end + written);
    }

    /// Replaces the content, without spare capacity.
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
        assert!(count <= self.len(), "{count} bytes taken of {}", self.len());
        self.consumed += count;
        if self.is_empty() {
            self.replace(&[]);
        }
    }

    /// Moves as much as fits to `to` and returns how much that was.
    pub fn take(&mut self, buffer: &mut [u8]) -> usize {
        let count = self.len().min(buffer.len());
        buffer[..count].copy_from_slice(&self.rest()[..count]);
        self.advance(count);
        count
    }
}
