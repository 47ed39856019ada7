//! Encodes and decodes `multi` and `multiRead`, in which each operation has its own header.
//!
//! ```text
//! { MultiHeader(type, done = false, err = -1), record }*  MultiHeader(-1, true, -1)
//! ```

use crate::code::Code;
use crate::jute::{DecodeError, Reader, Result, Writer};
use crate::keeper::{KeeperRead, KeeperWrite};
use crate::op::Op;
use crate::request::{CreateRequest, PathVersionRequest, PathWatchRequest, SetDataRequest, flags};

/// The size of an encoded `MultiHeader`.
pub const HEADER_BYTES: usize = 9;

/// Writes the `MultiHeader` that precedes an operation or its result.
#[inline]
pub fn encode_header(out: &mut Vec<u8>, op: i32, done: bool, code: i32) {
    out.put_int(op);
    out.put_boolean(done);
    out.put_int(code);
}

/// Writes the header that terminates a multi request or reply.
pub fn encode_end(out: &mut Vec<u8>) {
    encode_header(out, -1, true, -1);
}

/// Writes the result of an operation that failed or was not executed.
pub fn encode_error(out: &mut Vec<u8>, code: Code) {
    encode_header(out, -1, false, code.0);
    out.put_int(code.0);
}

/// One operation in a `multi` or `multiRead` request.
#[derive(Clone, Debug)]
pub enum SubRequest<'a> {
    /// Any kind of create operation. The opcode is derived from the flags, as in ZooKeeper.
    Create(Op, CreateRequest<'a>),
    Delete(PathVersionRequest<'a>),
    SetData(SetDataRequest<'a>),
    Check(PathVersionRequest<'a>),
    /// A `getData` operation, which is valid only in `multiRead`.
    GetData(PathWatchRequest<'a>),
    /// A `getChildren` operation, which is valid only in `multiRead`.
    GetChildren(PathWatchRequest<'a>),
    /// A write that ClickHouse Keeper adds. See [`SubRequests::with_keeper`].
    KeeperWrite(KeeperWrite<'a>),
    /// Any read, if Keeper's operations are enabled.
    KeeperRead(KeeperRead<'a>),
}

impl SubRequest<'_> {
    /// Returns the operation's path, or `None` if it is null.
    pub fn path(&self) -> Option<&str> {
        match self {
            SubRequest::Create(_, request) => request.path.as_deref(),
            SubRequest::Delete(request) | SubRequest::Check(request) => request.path.as_deref(),
            SubRequest::SetData(request) => request.path.as_deref(),
            SubRequest::GetData(request) | SubRequest::GetChildren(request) => {
                request.path.as_deref()
            }
            SubRequest::KeeperWrite(write) => write.path(),
            SubRequest::KeeperRead(read) => read.target.path.as_deref(),
        }
    }

    /// Returns whether the operation is a read, and therefore belongs in a `multiRead`.
    pub fn is_read(&self) -> bool {
        matches!(
            self,
            SubRequest::GetData(_) | SubRequest::GetChildren(_) | SubRequest::KeeperRead(_)
        )
    }
}

/// A decoder that yields the operations of a multi one at a time.
#[derive(Clone, Debug)]
pub struct SubRequests<'a> {
    reader: Reader<'a>,
    /// Whether the operations are reads, or `None` until the first one has been decoded.
    reads: Option<bool>,
    done: bool,
    is_keeper: bool,
}

impl<'a> SubRequests<'a> {
    /// Creates a decoder from a reader that is positioned at the first header.
    ///
    /// Decoding fails if reads and writes are mixed. The caller must still check that the
    /// operations are of the kind that it expects.
    pub fn new(reader: Reader<'a>) -> SubRequests<'a> {
        SubRequests { reader, reads: None, done: false, is_keeper: false }
    }

    /// Sets whether ClickHouse Keeper's operations are accepted. By default, they are malformed.
    pub fn with_keeper(self, is_keeper: bool) -> SubRequests<'a> {
        SubRequests { is_keeper, ..self }
    }

    /// Returns the number of bytes that have not been decoded yet.
    pub fn unread_bytes(&self) -> usize {
        self.reader.rest().len()
    }

    /// Decodes the next operation, or returns `None` at the end of the multi.
    pub fn read_next(&mut self) -> Result<Option<SubRequest<'a>>> {
        if self.done {
            return Ok(None);
        }
        let reader = &mut self.reader;
        let op = Op(reader.int("MultiHeader.type")?);
        self.done = reader.boolean("MultiHeader.done")?;
        reader.int("MultiHeader.err")?;
        if self.done {
            return Ok(None);
        }

        let sub = match op {
            Op::CREATE | Op::CREATE2 | Op::CREATE_CONTAINER => {
                let request = CreateRequest::decode(reader)?;
                SubRequest::Create(normalize_create_op(op, &request)?, request)
            }
            Op::CREATE_TTL => {
                let mut request = CreateRequest::decode_ttl(reader)?;
                let op = normalize_create_op(op, &request)?;
                if op != Op::CREATE_TTL {
                    request.ttl_ms = -1;
                }
                SubRequest::Create(op, request)
            }
            Op::DELETE => SubRequest::Delete(PathVersionRequest::decode(reader)?),
            Op::SET_DATA => SubRequest::SetData(SetDataRequest::decode(reader)?),
            Op::CHECK => SubRequest::Check(PathVersionRequest::decode(reader)?),
            _ if self.is_keeper => decode_keeper_operation(op, reader)?,
            Op::GET_DATA => SubRequest::GetData(PathWatchRequest::decode(reader)?),
            Op::GET_CHILDREN => SubRequest::GetChildren(PathWatchRequest::decode(reader)?),
            _ => return Err(unexpected_operation(op)),
        };
        if *self.reads.get_or_insert(sub.is_read()) != sub.is_read() {
            return Err(unexpected_operation(op));
        }
        Ok(Some(sub))
    }
}

#[inline(never)]
fn decode_keeper_operation<'a>(op: Op, reader: &mut Reader<'a>) -> Result<SubRequest<'a>> {
    if KeeperRead::supports(op) {
        return KeeperRead::decode(op, reader).map(SubRequest::KeeperRead);
    }
    KeeperWrite::decode(op, reader)?.map(SubRequest::KeeperWrite).ok_or(unexpected_operation(op))
}

fn unexpected_operation(op: Op) -> DecodeError {
    DecodeError::Value { field: "MultiHeader.type", value: op.0.into() }
}

/// Returns the opcode implied by the flags of a create inside a multi. Fails on invalid flags.
fn normalize_create_op(op: Op, request: &CreateRequest<'_>) -> Result<Op> {
    let invalid_flags =
        DecodeError::Value { field: "CreateRequest.flags", value: request.flags.into() };
    if op == Op::CREATE_TTL {
        // Without a TTL flag, this becomes an ordinary create, whose flags are validated later.
        return Ok(match request.flags {
            flags::PERSISTENT_TTL | flags::PERSISTENT_SEQUENTIAL_TTL => Op::CREATE_TTL,
            flags::CONTAINER => Op::CREATE_CONTAINER,
            _ => Op::CREATE,
        });
    }
    let op = match request.flags {
        flags::CONTAINER => Op::CREATE_CONTAINER,
        flags::PERSISTENT..=flags::EPHEMERAL_SEQUENTIAL => op,
        // Errors are reported in this order: unknown flags, a null ACL, then a missing TTL.
        flags::PERSISTENT_TTL | flags::PERSISTENT_SEQUENTIAL_TTL if request.acl.is_null() => op,
        _ => return Err(invalid_flags),
    };
    if request.acl.is_null() {
        return Err(DecodeError::Null { field: "CreateRequest.acl" });
    }
    Ok(op)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kinds_do_not_mix() {
        let mut out = Vec::new();
        encode_header(&mut out, Op::DELETE.0, false, -1);
        out.put_string("/a");
        out.put_int(-1);
        encode_end(&mut out);
        let mut subs = SubRequests::new(Reader::new(&out));
        assert!(matches!(subs.read_next(), Ok(Some(SubRequest::Delete(_)))));
        assert!(matches!(subs.read_next(), Ok(None)));
        assert!(matches!(subs.read_next(), Ok(None)));
        out.truncate(out.len() - HEADER_BYTES);
        encode_header(&mut out, Op::GET_DATA.0, false, -1);
        out.put_string("/a");
        out.put_boolean(false);
        let mut subs = SubRequests::new(Reader::new(&out));
        assert!(matches!(subs.read_next(), Ok(Some(SubRequest::Delete(_)))));
        assert!(subs.read_next().is_err());
    }
}
