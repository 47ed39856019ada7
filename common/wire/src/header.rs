//! Encodes and decodes the headers of requests and replies.

use crate::code::Code;
use crate::jute::{Reader, Result, Writer};
use crate::op::Op;
use crate::zxid::Zxid;

/// The request IDs (xids) that are reserved for special messages.
pub mod xid {
    /// The xid of a watch event sent by the server.
    pub const NOTIFICATION: i32 = -1;
    /// The xid of a ping. The reply always uses this xid, even if the request did not.
    pub const PING: i32 = -2;
    /// The xid of an authentication request.
    pub const AUTH: i32 = -4;
    /// The xid of a `setWatches` or `setWatches2` request.
    pub const SET_WATCHES: i32 = -8;
}

/// The header that precedes the body of each request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestHeader {
    /// The request ID, which the client chooses and the server repeats in its reply.
    pub xid: i32,
    pub op: Op,
}

impl RequestHeader {
    #[inline]
    pub fn decode(reader: &mut Reader<'_>) -> Result<RequestHeader> {
        Ok(RequestHeader {
            xid: reader.int("RequestHeader.xid")?,
            op: Op(reader.int("RequestHeader.type")?),
        })
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        out.put_int(self.xid);
        out.put_int(self.op.0);
    }
}

/// The header that precedes the body of each reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplyHeader {
    /// The ID of the request that this reply answers.
    pub xid: i32,
    /// The last zxid that the server had applied when it replied.
    pub zxid: Zxid,
    /// The result of the request. Normally, a body follows only if this is [`Code::OK`].
    pub code: Code,
}

impl ReplyHeader {
    /// The size of an encoded header.
    pub const BYTES: usize = 16;

    /// Decodes a header from its wire format.
    pub fn decode(reader: &mut Reader<'_>) -> Result<ReplyHeader> {
        Ok(ReplyHeader {
            xid: reader.int("ReplyHeader.xid")?,
            zxid: Zxid(reader.long("ReplyHeader.zxid")?),
            code: Code(reader.int("ReplyHeader.err")?),
        })
    }

    /// Appends the header to `out` in its wire format.
    #[inline]
    pub fn encode(&self, out: &mut Vec<u8>) {
        let mut bytes = [0u8; ReplyHeader::BYTES];
        bytes[0..4].copy_from_slice(&self.xid.to_be_bytes());
        bytes[4..12].copy_from_slice(&self.zxid.0.to_be_bytes());
        bytes[12..16].copy_from_slice(&self.code.0.to_be_bytes());
        out.extend_from_slice(&bytes);
    }
}
