//! Translates between the 64-bit xids of ClickHouse's `use_xid_64` and the core's 32-bit xids.
//!
//! ```text
//! handshake  int 11 | boolean compression | the remaining fields of a ConnectRequest
//! response   int 11 | the remaining fields of a ConnectResponse
//! request    long xid | int opcode | record
//! reply      long xid | long zxid | int code | record
//! ```
//!
//! ClickHouse's ZooKeeper client defines these formats. Each request gets a positive 32-bit *alias*
//! until it is answered, so the core, the log and the other servers never see a wide xid. The
//! special xids need no alias, because they have the same values in both widths.

use std::borrow::Cow;
use std::collections::VecDeque;

use zk_wire::frame;
use zk_wire::header::xid;
use zk_wire::jute::{DecodeError, Reader};
use zk_wire::keeper::WIDE_XID_VERSION;
use zk_wire::{Op, Writer};

use super::framing::{ClientInput, XidWidth};

/// A connection with more unanswered requests is closed. The core pauses a client much earlier,
/// unless it ignores the client's requests because the session is closing.
const UNANSWERED_MAX: usize = 1 << 15;
/// The capacity for aliases that a connection keeps while it has no unanswered requests.
const ALIASES_KEPT: usize = 64;
const SPECIAL_XIDS: [i32; 4] = [xid::NOTIFICATION, xid::PING, xid::AUTH, xid::SET_WATCHES];

/// The error for a connection that has too many unanswered requests.
#[derive(Debug, PartialEq, Eq)]
pub struct TooManyRequests;

/// The translation state of all connections that have wide xids.
#[derive(Debug, Default)]
pub struct WideConnections {
    /// The state of each slot, up to the highest slot that has had such a connection.
    slots: Vec<Option<Box<XidAliases>>>,
}

impl WideConnections {
    /// Returns a connection's state, or `None` if it has ordinary xids.
    #[inline]
    pub fn get_mut(&mut self, slot: u32) -> Option<&mut XidAliases> {
        self.slots.get_mut(slot as usize)?.as_deref_mut()
    }

    /// Converts complete frames from the core to the format of the client in `slot`.
    #[inline]
    pub fn for_client<'a>(&mut self, slot: u32, frames: &'a [u8]) -> Cow<'a, [u8]> {
        match self.get_mut(slot) {
            None => Cow::Borrowed(frames),
            Some(aliases) => Cow::Owned(aliases.widen(frames)),
        }
    }

    pub fn insert(&mut self, slot: u32, aliases: XidAliases) {
        let index = slot as usize;
        if self.slots.len() <= index {
            self.slots.resize_with(index + 1, || None);
        }
        self.slots[index] = Some(Box::new(aliases));
    }

    pub fn remove(&mut self, slot: u32) -> Option<XidAliases> {
        self.slots.get_mut(slot as usize)?.take().map(|aliases| *aliases)
    }

    /// Converts a wide connection's input to the ordinary format, using `buffer` for the result.
    /// `is_first` is whether the input is the handshake.
    #[inline(never)]
    pub fn narrow<'a>(
        &mut self,
        slot: u32,
        input: ClientInput<'a>,
        is_first: bool,
        buffer: &'a mut Vec<u8>,
    ) -> Result<ClientInput<'a>, TooManyRequests> {
        let (ClientInput::Frame(frame) | ClientInput::Oversized(frame, _)) = input else {
            return Ok(input);
        };

        buffer.clear();
        if is_first {
            self.insert(slot, XidAliases::default());
            narrow_handshake(frame, buffer);
        } else {
            let aliases = self.get_mut(slot).expect("the handshake has created the state");
            aliases.narrow_request(frame, buffer)?;
        }
        Ok(match input {
            ClientInput::Oversized(_, length) => ClientInput::Oversized(buffer, length),
            _ => ClientInput::Frame(buffer),
        })
    }
}

/// Converts a handshake, unless it asks for compression. The core then refuses it with that reason.
fn narrow_handshake(frame: &[u8], out: &mut Vec<u8>) {
    if let [_, _, _, _, 0, fields @ ..] = frame {
        out.put_int(0);
        out.extend_from_slice(fields);
    } else {
        out.extend_from_slice(frame);
    }
}

/// The aliases of one connection's unanswered requests.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct XidAliases {
    /// Whether the response to the handshake has been converted. It is the first output.
    has_responded: bool,
    /// The most recent alias, or 0. The alias after `i32::MAX` is 1.
    last_alias: i32,
    /// The alias and the client's xid of each unanswered request, oldest first.
    unanswered: VecDeque<(i32, i64)>,
}

impl XidAliases {
    /// Converts a request. One without a complete header becomes empty, so the core refuses it.
    fn narrow_request(&mut self, frame: &[u8], out: &mut Vec<u8>) -> Result<(), TooManyRequests> {
        let mut reader = Reader::new(frame);
        let (Ok(wide_xid), Ok(op)) = (reader.long("xid"), reader.int("type")) else {
            return Ok(());
        };
        out.put_int(self.add_alias(wide_xid, Op(op))?);
        out.put_int(op);
        out.extend_from_slice(reader.rest());
        Ok(())
    }

    fn add_alias(&mut self, wide_xid: i64, op: Op) -> Result<i32, TooManyRequests> {
        // The reply to a ping never repeats the request's xid, so it would not free an alias.
        if op == Op::PING {
            return Ok(xid::PING);
        }
        if let Some(special) = i32::try_from(wide_xid).ok().filter(|xid| SPECIAL_XIDS.contains(xid))
        {
            return Ok(special);
        }
        if self.unanswered.len() >= UNANSWERED_MAX {
            return Err(TooManyRequests);
        }
        self.last_alias = self.last_alias.checked_add(1).unwrap_or(1);
        self.unanswered.push_back((self.last_alias, wide_xid));
        Ok(self.last_alias)
    }

    /// Converts complete frames from the core to the client's format.
    #[inline(never)]
    pub fn widen(&mut self, frames: &[u8]) -> Vec<u8> {
        const FRAMED: &str = "the core sends complete frames";
        let mut out = Vec::with_capacity(frames.len() + XidWidth::Wide.extra_bytes());
        let mut reader = Reader::new(frames);
        while !reader.is_empty() {
            let body = reader.buffer("frame").ok().flatten().expect(FRAMED);
            let (first_field, rest) = body.split_first_chunk().expect(FRAMED);
            let start = frame::begin(&mut out);
            if std::mem::replace(&mut self.has_responded, true) {
                out.put_long(self.take_xid(i32::from_be_bytes(*first_field)));
            } else {
                out.put_int(WIDE_XID_VERSION);
            }
            out.extend_from_slice(rest);
            frame::end(&mut out, start);
        }
        out
    }

    /// Frees the alias in a reply, and returns the xid that the client expects.
    fn take_xid(&mut self, alias: i32) -> i64 {
        if SPECIAL_XIDS.contains(&alias) {
            return alias.into();
        }
        // The oldest request is usually answered first, but a login overtakes other requests.
        let position = self.unanswered.iter().position(|(candidate, _)| *candidate == alias);
        let (_, wide_xid) = position
            .and_then(|position| self.unanswered.remove(position))
            .expect("the core answers a request only once");
        if self.unanswered.is_empty() {
            self.unanswered.shrink_to(ALIASES_KEPT);
        }
        wide_xid
    }

    /// Returns the approximate size of the encoded state.
    pub fn size(&self) -> usize {
        self.unanswered.len() * size_of::<(i32, i64)>()
    }

    /// Encodes the state for the next process.
    pub fn encode(&self, out: &mut Vec<u8>) {
        out.put_boolean(self.has_responded);
        out.put_int(self.last_alias);
        out.put_int(self.unanswered.len() as i32);
        for (alias, wide_xid) in &self.unanswered {
            out.put_int(*alias);
            out.put_long(*wide_xid);
        }
    }

    /// Decodes the state of the previous process.
    pub fn decode(reader: &mut Reader<'_>) -> Result<XidAliases, DecodeError> {
        let has_responded = reader.boolean("Xids.responded")?;
        let last_alias = reader.int("Xids.lastAlias")?;
        if last_alias < 0 {
            return Err(DecodeError::Value { field: "Xids.lastAlias", value: last_alias.into() });
        }
        let mut unanswered = VecDeque::new();
        for _ in 0..reader.count("Xids.unanswered")?.unwrap_or(0) {
            unanswered.push_back((reader.int("Xids.alias")?, reader.long("Xids.xid")?));
        }
        Ok(XidAliases { has_responded, last_alias, unanswered })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn aliases_stay_positive_and_can_be_freed_in_any_order() {
        let mut aliases = XidAliases { last_alias: i32::MAX - 1, ..XidAliases::default() };
        let wide_xids = [0xffff_fffe, 0, i64::MAX];
        let added = wide_xids.map(|wide_xid| aliases.add_alias(wide_xid, Op::EXISTS).unwrap());
        assert_eq!(added, [i32::MAX, 1, 2]);
        for index in [1, 0, 2] {
            assert_eq!(aliases.take_xid(added[index]), wide_xids[index]);
        }
    }

    #[test]
    fn memory_is_bounded_and_released() {
        let mut aliases = XidAliases::default();
        for _ in 0..UNANSWERED_MAX {
            aliases.add_alias(7, Op::EXISTS).unwrap();
        }
        assert_eq!(aliases.add_alias(7, Op::EXISTS), Err(TooManyRequests));
        assert_eq!(aliases.add_alias(7, Op::PING), Ok(xid::PING));
        for alias in 1..=UNANSWERED_MAX as i32 {
            aliases.take_xid(alias);
        }
        assert!(aliases.unanswered.capacity() <= ALIASES_KEPT);
    }

    #[test]
    fn the_saved_state_has_a_fixed_format() {
        let mut aliases = XidAliases { has_responded: true, ..XidAliases::default() };
        aliases.add_alias(1 << 32, Op::EXISTS).unwrap();
        let mut bytes = Vec::new();
        aliases.encode(&mut bytes);
        assert_eq!(bytes, b"\x01\0\0\0\x01\0\0\0\x01\0\0\0\x01\0\0\0\x01\0\0\0\0");
        assert_eq!(XidAliases::decode(&mut Reader::new(&bytes)), Ok(aliases));
    }
}
