//! Iterates over the frames that one read from a client has returned.

use zk_wire::Op;
use zk_wire::frame::{FrameStatus, peek};
use zk_wire::header::RequestHeader;
use zk_wire::jute::Reader;

use crate::net::clients::framing::{ClientInput, FrameDecoder, XidWidth};

/// The cost of a batch's system calls, in the units of [`zk_core::request::cost`].
pub const VISIT_COST: usize = 8 << 10;
/// The cost of a batch whose system calls a network thread makes.
pub const HANDED_OFF_VISIT_COST: usize = 1 << 10;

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
    /// Whether the client has closed its side, although more bytes may remain to be read.
    pub has_hung_up: bool,
    /// Whether the first request has already waited as long as it may.
    pub is_overdue: bool,
    /// The cost of reading the bytes and handling the requests so far.
    pub cost: usize,
    /// The cost of the connection's recent batches.
    pub expected_cost: usize,
}

impl ReadBatch {
    /// Returns the unparsed bytes if they start with a request of an established session, and are
    /// in the format that the core understands.
    #[inline]
    pub fn requests(&self) -> Option<&[u8]> {
        if self.framing.xid_width() == XidWidth::Narrow { self.frames_ahead() } else { None }
    }

    #[inline]
    fn frames_ahead(&self) -> Option<&[u8]> {
        self.framing.is_at_frame().then(|| &self.bytes[self.position..self.end])
    }

    /// Allows the handshake to choose wide xids.
    pub fn offer_wide_xids(&mut self) {
        self.framing.offer_wide_xids();
    }

    /// Returns the operation and frame of the next complete request, without consuming it. A wide
    /// xid is truncated to its low 32 bits.
    #[inline]
    pub fn peek_request(&self, length_max: usize) -> Option<(Op, &[u8])> {
        let bytes = self.frames_ahead()?;
        let extra_bytes = self.framing.xid_width().extra_bytes();
        let FrameStatus::Frame { length } = peek(bytes, length_max + extra_bytes) else {
            return None;
        };
        let frame = bytes.get(4 + extra_bytes..4 + length)?;
        Some((RequestHeader::decode(&mut Reader::new(frame)).ok()?.op, frame))
    }

    /// Returns whether waiting could cost the client its requests or its connection.
    pub fn is_urgent(&self) -> bool {
        self.has_hung_up || self.is_overdue
    }

    /// Returns the number of bytes that have not been parsed yet.
    pub fn unparsed_bytes(&self) -> usize {
        self.end - self.position
    }

    /// Parses the next item, and returns it with the connection's xid width. A frame longer than
    /// `length_max` is treated as oversized.
    #[inline]
    pub fn next(&mut self, length_max: usize) -> (ClientInput<'_>, XidWidth) {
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
        (item, self.framing.xid_width())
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
