//! Encodes and decodes transactions in ZooKeeper's binary format.
//!
//! A transaction consists of a header, a body and the tree digest after it has been applied. It is
//! encoded once, and the same bytes are used in the log, in proposals and in exported files.
//!
//! ```text
//! header: clientId i64, cxid i32, zxid i64, time i64, type i32     32 bytes
//! body:   by type, see `TxnBody`
//! digest: version i32 (2), treeDigest i64                          12 bytes, may be missing
//! author: "zkby", length u16, UTF-8                                zk-agent only, after a digest
//! ```

use std::borrow::Cow;

use zk_wire::jute::{DecodeError, Reader, Result};
use zk_wire::request::AclList;
use zk_wire::{Code, Op, Writer, Zxid};

/// The xid of the error transaction that a leader logs when a client resumes its session. It cannot
/// collide with a client's xid, because the negative xids that clients use are close to 0.
pub const RESUME_XID: i32 = -1000;

/// The tree digest version that we write and verify.
pub const DIGEST_VERSION: i32 = 2;

/// The magic bytes that precede a transaction's author.
pub const AUTHOR_MARK: [u8; 4] = *b"zkby";

/// The fixed-size header of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TxnHeader {
    /// The session ID, or 0 if the server initiated the transaction.
    pub session: i64,
    /// The client's xid, or 0 for session transactions and server-initiated transactions.
    pub cxid: i32,
    pub zxid: Zxid,
    /// The Unix time on the server that prepared the transaction.
    pub time_ms: i64,
    /// The transaction type, which determines the format of the body.
    pub op: Op,
}

impl TxnHeader {
    /// The size of an encoded header.
    pub const BYTES: usize = 32;

    pub fn encode(&self, out: &mut Vec<u8>) {
        out.put_long(self.session);
        out.put_int(self.cxid);
        out.put_long(self.zxid.0);
        out.put_long(self.time_ms);
        out.put_int(self.op.0);
    }

    /// Overwrites the type in the header at the end of `out`, before the body is appended.
    pub fn set_op(out: &mut [u8], op: Op) {
        *out.last_chunk_mut().expect("a header was written") = op.0.to_be_bytes();
    }

    /// Returns the type of an encoded transaction, or `None` if its header is incomplete.
    pub fn op_of(txn: &[u8]) -> Option<Op> {
        let bytes = txn.get(TxnHeader::BYTES - 4..)?.first_chunk()?;
        Some(Op(i32::from_be_bytes(*bytes)))
    }

    #[inline(always)]
    pub fn decode(reader: &mut Reader<'_>) -> Result<TxnHeader> {
        Ok(TxnHeader {
            session: reader.long("TxnHeader.clientId")?,
            cxid: reader.int("TxnHeader.cxid")?,
            zxid: Zxid(reader.long("TxnHeader.zxid")?),
            time_ms: reader.long("TxnHeader.time")?,
            op: Op(reader.int("TxnHeader.type")?),
        })
    }
}

/// A suffix that marks a create inside a multi as a create2, so that the reply includes the stat.
///
/// ZooKeeper up to 3.7.1 and 3.8.1 drops a multi that contains a real create2, whereas all versions
/// ignore this suffix.
pub const WAS_CREATE2: [u8; 4] = Op::CREATE2.0.to_be_bytes();

/// The body of a transaction that creates a znode of any kind.
#[derive(Clone, Debug)]
pub struct CreateTxn<'a> {
    /// The operation: create, create2, createContainer or createTTL.
    pub op: Op,
    /// The path, including any sequence number.
    pub path: Cow<'a, str>,
    pub data: Option<&'a [u8]>,
    /// The ACL, with any `auth` entries expanded.
    pub acl: AclList<'a>,
    /// Whether the znode is owned by the session in the transaction header.
    pub ephemeral: bool,
    /// The parent's new cversion, or -1 to increment the current value.
    pub parent_cversion: i32,
    /// The TTL for createTTL, or 0 for other operations.
    pub ttl_ms: i64,
}

/// The change that a transaction makes. All versions are the values after the change.
#[derive(Clone, Debug)]
pub enum TxnBody<'a> {
    /// Creates a session with this timeout in milliseconds.
    CreateSession(i32),
    /// Closes a session, optionally listing the paths of its ephemeral znodes.
    CloseSession(Option<Vec<Cow<'a, str>>>),
    /// Records a failed request, which only advances the zxid.
    Error(Code),
    /// Creates a znode.
    Create(CreateTxn<'a>),
    /// Deletes a znode, for both delete and deleteContainer.
    Delete(Cow<'a, str>),
    /// Sets a znode's data and version, for both setData and reconfig.
    SetData(Cow<'a, str>, Option<&'a [u8]>, i32),
    /// Sets a znode's ACL and ACL version.
    SetAcl(Cow<'a, str>, AclList<'a>, i32),
    /// Records a version check. This occurs only inside a multi.
    Check(Cow<'a, str>),
    /// Applies several operations atomically. Failed operations appear as `Error`.
    Multi(Vec<(Op, TxnBody<'a>)>),
}

/// A decoded transaction that borrows from its encoding.
#[derive(Clone, Debug)]
pub struct Txn<'a> {
    pub header: TxnHeader,
    pub body: TxnBody<'a>,
    /// The tree digest after this transaction, if it is present and has a supported version.
    pub digest: Option<u64>,
    /// The bytes after the digest.
    rest: &'a [u8],
}

impl<'a> Txn<'a> {
    /// Returns whether this transaction only records that a client resumed its session.
    pub fn is_resume(&self) -> bool {
        self.header.cxid == RESUME_XID && matches!(self.body, TxnBody::Error(Code::SESSION_MOVED))
    }

    /// Returns the user names and address of the requesting client, if the leader recorded them.
    pub fn author(&self) -> Option<&'a str> {
        let (length, text) = self.rest.strip_prefix(&AUTHOR_MARK)?.split_first_chunk()?;
        str::from_utf8(text.get(..u16::from_be_bytes(*length).into())?).ok()
    }

    /// Decodes a transaction. Like ZooKeeper, this ignores unrecognized bytes after the body.
    pub fn decode(bytes: &'a [u8]) -> Result<Txn<'a>> {
        let mut reader = Reader::new(bytes);
        let header = TxnHeader::decode(&mut reader)?;
        let body = decode_body(header.op, &mut reader, true)?;
        let mut digest = None;
        if reader.rest().len() >= 12 && reader.int("TxnDigest.version")? == DIGEST_VERSION {
            digest = Some(reader.long("TxnDigest.treeDigest")? as u64);
        }
        Ok(Txn { header, body, digest, rest: reader.rest() })
    }
}

fn decode_body<'a>(op: Op, reader: &mut Reader<'a>, is_top_level: bool) -> Result<TxnBody<'a>> {
    Ok(match op {
        Op::CREATE_SESSION if is_top_level => {
            TxnBody::CreateSession(reader.int("CreateSessionTxn.timeOut")?)
        }
        Op::CLOSE_SESSION if is_top_level => TxnBody::CloseSession(decode_close(reader)),
        Op::ERROR => TxnBody::Error(Code(reader.int("ErrorTxn.err")?)),
        Op::CREATE | Op::CREATE2 | Op::CREATE_CONTAINER | Op::CREATE_TTL => {
            TxnBody::Create(decode_create(op, reader)?)
        }
        Op::DELETE | Op::DELETE_CONTAINER => TxnBody::Delete(reader.string("DeleteTxn.path")?),
        Op::SET_DATA | Op::RECONFIG => TxnBody::SetData(
            reader.string("SetDataTxn.path")?,
            reader.buffer("SetDataTxn.data")?,
            reader.int("SetDataTxn.version")?,
        ),
        Op::SET_ACL => TxnBody::SetAcl(
            reader.string("SetACLTxn.path")?,
            AclList::scan(reader)?,
            reader.int("SetACLTxn.version")?,
        ),
        Op::CHECK if !is_top_level => {
            let path = reader.string("CheckVersionTxn.path")?;
            reader.int("CheckVersionTxn.version")?;
            TxnBody::Check(path)
        }
        Op::MULTI if is_top_level => {
            let count = reader.count("MultiTxn.txns")?.unwrap_or(0);
            let mut list = Vec::with_capacity(reader.capacity(count, 8));
            for _ in 0..count {
                let op = Op(reader.int("Txn.type")?);
                let field = "Txn.data";
                let data = reader.buffer(field)?.ok_or(DecodeError::Null { field })?;
                let mut part = Reader::new(data);
                list.push(match decode_body(op, &mut part, false)? {
                    TxnBody::Create(txn) if op == Op::CREATE && part.rest() == WAS_CREATE2 => {
                        (Op::CREATE2, TxnBody::Create(CreateTxn { op: Op::CREATE2, ..txn }))
                    }
                    body => (op, body),
                });
            }
            TxnBody::Multi(list)
        }
        _ => return Err(DecodeError::Value { field: "TxnHeader.type", value: op.0.into() }),
    })
}

/// Decodes the optional list of ephemeral paths in a closeSession transaction.
///
/// The list is absent before ZooKeeper 3.6. With `closeSessionTxn.enabled=false`, the digest
/// appears in its place, so a decoding failure also means that there is no list.
fn decode_close<'a>(reader: &mut Reader<'a>) -> Option<Vec<Cow<'a, str>>> {
    let mut attempt = reader.clone();
    let paths = attempt.strings("CloseSessionTxn.paths2Delete").ok().flatten()?;
    *reader = attempt;
    Some(paths)
}

fn decode_create<'a>(op: Op, reader: &mut Reader<'a>) -> Result<CreateTxn<'a>> {
    let mut txn = CreateTxn {
        op,
        path: reader.string("CreateTxn.path")?,
        data: reader.buffer("CreateTxn.data")?,
        acl: AclList::scan(reader)?,
        ephemeral: false,
        parent_cversion: -1,
        ttl_ms: 0,
    };
    if matches!(op, Op::CREATE | Op::CREATE2) {
        txn.ephemeral = reader.boolean("CreateTxn.ephemeral")?;
    }
    // Before ZooKeeper 3.4, the record ended here (`CreateTxnV0`).
    if op != Op::CREATE || !reader.is_empty() {
        txn.parent_cversion = reader.int("CreateTxn.parentCVersion")?;
    }
    if op == Op::CREATE_TTL {
        txn.ttl_ms = reader.long("CreateTTLTxn.ttl")?;
    }
    Ok(txn)
}

/// Encodes the body of a create transaction.
#[expect(clippy::too_many_arguments, reason = "each argument is a field of the record")]
pub fn encode_create(
    out: &mut Vec<u8>,
    op: Op,
    path: &str,
    data: Option<&[u8]>,
    acl: &[u8],
    ephemeral: bool,
    parent_cversion: i32,
    ttl_ms: i64,
) {
    out.put_string(path);
    out.put_buffer(data);
    out.extend_from_slice(acl);
    if matches!(op, Op::CREATE | Op::CREATE2) {
        out.put_boolean(ephemeral);
    }
    out.put_int(parent_cversion);
    if op == Op::CREATE_TTL {
        out.put_long(ttl_ms);
    }
}

/// Encodes the tree digest, which must directly follow the body.
pub fn encode_digest(out: &mut Vec<u8>, tree_digest: u64) {
    out.put_int(DIGEST_VERSION);
    out.put_long(tree_digest as i64);
}
