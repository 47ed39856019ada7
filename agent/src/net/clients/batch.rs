//! Iterates over the frames that one read from a client has returned.

use crate::net::clients::framing::{ClientInput, FrameDecoder};

/// The bytes from one read of a connection, and the current parsing position.
#[derive(Debug)]
pub struct ReadBatch {
    pub(super) bytes: Vec<u8>,
    pub(super) position: usize,
    pub(super) end: usize,
    /// Whether `bytes` belongs to the connection rather than to the pool of shared buffers.
    pub(super) owns_buffer: bool,
    pub(super) framing: FrameDecoder,
    pub(super) frames: usize,
    /// The minimum number of bytes needed to complete the next item, or 0 if parsing stopped before
    /// the end of the batch.
    pub(super) missing: usize,
    /// Whether the stream ends after these bytes.
    pub ended: bool,
    /// Whether a network thread read these bytes and will send the replies.
    pub is_handed_off: bool,
}

impl ReadBatch {
    /// Returns the unparsed bytes if they start with a request of an established session.
    #[inline]
    pub fn requests(&self) -> Option<&[u8]> {
        self.framing.is_at_frame().then(|| &self.bytes[self.position..self.end])
    }

    /// Parses the next item. A frame longer than `length_max` is treated as oversized.
    #[inline]
    pub fn next(&mut self, length_max: usize) -> ClientInput<'_> {
        let (item, used) = self.framing.next(&self.bytes[self.position..self.end], length_max);
        self.position += used;
        match item {
            ClientInput::Incomplete(missing) => self.missing = missing,
            ClientInput::Frame(_) => {
                self.frames += 1;
                self.missing = 0;
            }
            _ => self.missing = 0,
        }
        item
    }

    /// Returns the number of frames parsed so far.
    pub fn frames(&self) -> usize {
        self.frames
    }

    /// Returns whether the next frame is the connect request.
    pub fn is_first(&self) -> bool {
        !self.framing.has_connected()
    }
}
