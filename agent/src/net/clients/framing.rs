//! Splits a client's byte stream into frames and four-letter words, without performing I/O.
//!
//! Each frame starts with a four-byte length. A client may send a four-letter word instead of its
//! first frame. Everything after the word is ignored, except for the mask of `stmk` or `self`,
//! which must arrive in the same read.

use zk_wire::frame::{FrameStatus, peek};
use zk_wire::jute::Reader;
use zk_wire::keeper::WIDE_XID_VERSION;

use crate::settings::four_letter::{Word, four_letter};

/// The largest oversized frame that is skipped and answered with an error. A larger frame closes
/// the connection.
pub const OVERSIZED_BYTES_MAX: usize = 64 << 20;
/// The minimum prefix of an oversized frame that the core receives. It covers the xid and opcode.
pub const OVERSIZED_HEAD_BYTES: usize = 8;
/// The maximum prefix of an oversized frame that the core receives.
const OVERSIZED_HEAD_BYTES_MAX: usize = 4096;
/// The lengths that a handshake for wide xids announces, without and with the read-only flag.
const WIDE_HANDSHAKE_LENGTHS: [i32; 2] = [44, 45];

/// The size of the xids on a connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum XidWidth {
    /// ZooKeeper's 32 bits.
    #[default]
    Narrow,
    /// The 64 bits of ClickHouse's `use_xid_64`.
    Wide,
}

impl XidWidth {
    /// Returns how much longer a header is than in ZooKeeper's protocol. The limit on requests does
    /// not count these bytes.
    #[inline]
    pub fn extra_bytes(self) -> usize {
        match self {
            XidWidth::Narrow => 0,
            XidWidth::Wide => 4,
        }
    }
}

/// The state of one connection's frame decoder.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FrameDecoder {
    /// Whether the connect request has been received.
    has_connected: bool,
    /// The number of bytes of an oversized frame that remain to be discarded.
    skip: u32,
    /// Whether the handshake may choose wide xids.
    offers_wide_xids: bool,
    width: XidWidth,
}

impl FrameDecoder {
    /// Returns the state between two frames of an established session.
    pub fn connected(width: XidWidth) -> FrameDecoder {
        FrameDecoder { has_connected: true, width, ..FrameDecoder::default() }
    }

    /// Allows the handshake to choose wide xids, if it has not been received yet.
    pub fn offer_wide_xids(&mut self) {
        self.offers_wide_xids = true;
    }

    #[inline]
    pub fn xid_width(&self) -> XidWidth {
        self.width
    }

    /// Returns whether the next byte starts a frame of an established session.
    #[inline]
    pub fn is_at_frame(&self) -> bool {
        self.has_connected && self.skip == 0
    }
}

/// The result of decoding the next part of a client's input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientInput<'a> {
    /// The body of a complete frame.
    Frame(&'a [u8]),
    /// The first bytes and the length of an oversized frame. The rest is discarded as it arrives.
    Oversized(&'a [u8], i32),
    /// A four-letter word and its mask, if it has one.
    Word(Word, Option<i64>),
    /// The input is incomplete, and at least this many more bytes are needed.
    Incomplete(usize),
    /// The stream is invalid, and must be closed.
    Refused(InvalidFrameLength),
}

/// An invalid frame length.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.describe())]
pub struct InvalidFrameLength {
    pub length: i32,
}

impl InvalidFrameLength {
    /// Returns whether the length is actually the start of a TLS handshake.
    pub fn is_tls(self) -> bool {
        self.length >> 16 == 0x1603
    }

    fn describe(self) -> String {
        if self.is_tls() {
            return "the client is using TLS on a plaintext port; use secureClientPort".to_owned();
        }
        format!(
            "invalid frame length {}; the client uses another protocol, or its request is far \
             larger than jute.maxbuffer",
            self.length
        )
    }
}

/// The TLS `protocol_version` alert, which is sent to a client that attempts TLS on a plaintext
/// port. It lets the client report a more useful error than a closed connection.
pub const NO_TLS_ALERT: [u8; 7] = [0x15, 3, 1, 0, 2, 2, 70];

impl FrameDecoder {
    /// Returns whether the first frame has been received.
    pub fn has_connected(&self) -> bool {
        self.has_connected
    }

    /// Decodes the item at the start of `bytes`, and returns it with the number of bytes consumed.
    #[inline]
    pub fn next<'a>(&mut self, bytes: &'a [u8], length_max: usize) -> (ClientInput<'a>, usize) {
        if self.skip > 0 {
            return self.skip_rest(bytes, length_max);
        }
        if !self.has_connected
            && bytes.len() >= 4
            && let Some(word) = four_letter(&bytes[..4])
        {
            let mask = bytes[4..].first_chunk().map(|mask| i64::from_be_bytes(*mask));
            let mask = if matches!(word, Word::Stmk | Word::Itself) { mask } else { None };
            return (ClientInput::Word(word, mask), bytes.len());
        }
        if !self.has_connected
            && self.offers_wide_xids
            && let Some(handshake) = self.wide_handshake(bytes)
        {
            return handshake;
        }
        match peek(bytes, length_max + self.width.extra_bytes()) {
            FrameStatus::Frame { length } => {
                self.has_connected = true;
                (ClientInput::Frame(&bytes[4..4 + length]), 4 + length)
            }
            FrameStatus::Wait { missing } => (ClientInput::Incomplete(missing), 0),
            FrameStatus::TooLong { length } => self.too_long(bytes, length),
        }
    }

    /// Decodes a handshake that asks for wide xids. Returns `None` for any other input.
    #[cold]
    fn wide_handshake<'a>(&mut self, bytes: &'a [u8]) -> Option<(ClientInput<'a>, usize)> {
        let mut reader = Reader::new(bytes);
        let length = reader.int("length").ok()?;
        if !WIDE_HANDSHAKE_LENGTHS.contains(&length)
            || reader.int("version") != Ok(WIDE_XID_VERSION)
        {
            return None;
        }
        // The length does not count the compression flag.
        let end = 4 + length as usize + 1;
        if bytes.len() < end {
            return Some((ClientInput::Incomplete(end - bytes.len()), 0));
        }
        *self = FrameDecoder::connected(XidWidth::Wide);
        Some((ClientInput::Frame(&bytes[4..end]), end))
    }

    #[cold]
    fn skip_rest<'a>(&mut self, bytes: &'a [u8], length_max: usize) -> (ClientInput<'a>, usize) {
        let skipped = bytes.len().min(self.skip as usize);
        self.skip -= skipped as u32;
        if self.skip > 0 {
            return (ClientInput::Incomplete(1), skipped);
        }
        let (item, consumed) = self.next(&bytes[skipped..], length_max);
        (item, skipped + consumed)
    }

    #[cold]
    fn too_long<'a>(&mut self, bytes: &'a [u8], length: i32) -> (ClientInput<'a>, usize) {
        let fits = usize::try_from(length).is_ok_and(|count| count <= OVERSIZED_BYTES_MAX);
        if !fits || !self.has_connected {
            return (ClientInput::Refused(InvalidFrameLength { length }), bytes.len());
        }
        let end = bytes.len().min(4 + length as usize);
        let head_end = 4 + OVERSIZED_HEAD_BYTES + self.width.extra_bytes();
        if end < head_end {
            return (ClientInput::Incomplete(head_end - end), 0);
        }
        self.skip = length as u32 - (end - 4) as u32;
        (ClientInput::Oversized(&bytes[4..end.min(4 + OVERSIZED_HEAD_BYTES_MAX)], length), end)
    }
}

/// Returns whether a `ConnectRequest` frame asks to resume an existing session.
pub fn resumes_session(frame: &[u8]) -> bool {
    frame.get(16..24).is_some_and(|session_id| session_id != [0; 8])
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAX: usize = 100;

    fn greeted() -> FrameDecoder {
        FrameDecoder::connected(XidWidth::Narrow)
    }

    fn frame(length: i32, body: &[u8]) -> Vec<u8> {
        [&length.to_be_bytes()[..], body].concat()
    }

    #[test]
    fn words_come_before_the_handshake_only() {
        let mut framing = FrameDecoder::default();
        assert_eq!(framing.next(b"ruo", MAX), (ClientInput::Incomplete(1), 0));
        assert_eq!(framing.next(b"ruok\r\n", MAX), (ClientInput::Word(Word::Ruok, None), 6));
        assert!(!framing.has_connected());
        let refused =
            ClientInput::Refused(InvalidFrameLength { length: i32::from_be_bytes(*b"ruok") });
        assert_eq!(greeted().next(b"ruok", MAX), (refused, 4));
    }

    #[test]
    fn stmk_takes_its_mask_from_the_same_read() {
        let mut framing = FrameDecoder::default();
        let bytes = [&b"stmk"[..], &258i64.to_be_bytes()].concat();
        assert_eq!(framing.next(&bytes, MAX), (ClientInput::Word(Word::Stmk, Some(258)), 12));
        assert_eq!(framing.next(&bytes[..11], MAX), (ClientInput::Word(Word::Stmk, None), 11));
        let gtmk = [&b"gtmk"[..], &[0; 8]].concat();
        assert_eq!(framing.next(&gtmk, MAX), (ClientInput::Word(Word::Gtmk, None), 12));
    }

    #[test]
    fn frames_follow_each_other() {
        let mut framing = FrameDecoder::default();
        let bytes = [frame(3, b"abc"), frame(0, b""), frame(2, b"d")].concat();
        assert_eq!(framing.next(&bytes, MAX), (ClientInput::Frame(b"abc"), 7));
        assert!(framing.has_connected());
        assert_eq!(framing.next(&bytes[7..], MAX), (ClientInput::Frame(b""), 4));
        assert_eq!(framing.next(&bytes[11..], MAX), (ClientInput::Incomplete(1), 0));
    }

    #[test]
    fn impossible_lengths_end_the_stream() {
        for length in [-1, i32::MIN, i32::MAX, OVERSIZED_BYTES_MAX as i32 + 1] {
            let refused = ClientInput::Refused(InvalidFrameLength { length });
            assert_eq!(greeted().next(&frame(length, b"1234"), MAX), (refused, 8));
        }
        let refused = ClientInput::Refused(InvalidFrameLength { length: 101 });
        assert_eq!(FrameDecoder::default().next(&frame(101, b""), MAX), (refused, 4));
    }

    #[test]
    fn an_oversized_frame_is_shown_and_skipped() {
        let mut framing = greeted();
        let start = frame(200, b"1234567");
        assert_eq!(framing.next(&start, MAX), (ClientInput::Incomplete(1), 0));
        let start = frame(200, b"123456789");
        assert_eq!(framing.next(&start, MAX), (ClientInput::Oversized(b"123456789", 200), 13));
        assert_eq!(framing.next(&[7; 190], MAX), (ClientInput::Incomplete(1), 190));
        let rest = [&[7][..], &frame(1, b"x")].concat();
        assert_eq!(framing.next(&rest, MAX), (ClientInput::Frame(b"x"), 6));
    }

    #[test]
    fn an_oversized_frame_may_come_whole() {
        let mut framing = greeted();
        let bytes = [frame(101, &[9; 101]), frame(1, b"x")].concat();
        assert_eq!(framing.next(&bytes, MAX), (ClientInput::Oversized(&[9; 101], 101), 105));
        assert_eq!(framing.next(&bytes[105..], MAX), (ClientInput::Frame(b"x"), 5));
    }

    /// Goal: the decoded items do not depend on how the stream is split into reads.
    /// Method: decode random streams all at once and byte by byte, and compare the results.
    #[test]
    fn cutting_the_stream_elsewhere_changes_nothing() {
        let mut state = 7u64;
        let mut random = move || {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (state >> 33) as usize
        };
        for _ in 0..500 {
            let mut stream = Vec::new();
            for _ in 0..6 {
                let length = [0, 1, 5, 99, 100, 101, 150][random() % 7];
                stream.extend(frame(length as i32, &vec![random() as u8; length]));
            }
            let whole = frames(&stream, stream.len());
            let pieces = frames(&stream, 1);
            assert_eq!(whole, pieces);
            assert!(!whole.is_empty());
        }
    }

    /// Decodes `stream` in reads of `step` bytes. Returns the frame bodies, with oversized ones
    /// truncated to 8 bytes.
    fn frames(stream: &[u8], step: usize) -> Vec<Vec<u8>> {
        let mut framing = greeted();
        let mut bodies = Vec::new();
        let mut start = 0;
        let mut end = 0;
        while end < stream.len() {
            end = (end + step).min(stream.len());
            loop {
                let (item, consumed) = framing.next(&stream[start..end], MAX);
                start += consumed;
                match item {
                    ClientInput::Frame(body) => bodies.push(body.to_vec()),
                    ClientInput::Oversized(head, _) => {
                        bodies.push(head[..OVERSIZED_HEAD_BYTES].to_vec())
                    }
                    ClientInput::Incomplete(missing) => {
                        assert!(missing > 0);
                        break;
                    }
                    other => panic!("{other:?}"),
                }
            }
        }
        bodies
    }

    #[test]
    fn a_renewal_is_told_by_its_session_id() {
        let mut request = vec![0; 45];
        assert!(!resumes_session(&request));
        request[23] = 1;
        assert!(resumes_session(&request));
        assert!(!resumes_session(&request[..20]));
    }
}
