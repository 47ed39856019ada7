//! Transactions as bytes: a header, a body, and the digest of the tree after the txn.
//!
//! The bytes are Apache's. They are the same in the log, in a proposal and in an exported file, and
//! are never encoded again.
//!
//! ```text
//! header: clientId i64, cxid i32, zxid i64, time i64, type i32     32 bytes
//! body:   by type, see `Body`
//! digest: version i32 (2), treeDigest i64                          12 bytes, may be missing
//! author: "zkby", length u16, UTF-8                                zk-agent only, after a digest
//! ```

use std::borrow::Cow;

use zk_wire::jute::{DecodeError, Reader, Result};
use zk_wire::request::AclList;
use zk_wire::{Code, Op, Writer, Zxid};

/// The xid of the error txn by which a leader logs that a client has returned to its session. Clients use
/// only small negative xids.
pub const RESUME_XID: i32 = -1000;

/// Version of the digest that we write and compare.
pub const DIGEST_VERSION: i32 = 2;

/// What the author of a txn begins with.
pub const AUTHOR_MARK: [u8; 4] = *b"zkby";

/// The header of a txn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TxnHeader {
    /// The session; 0 for what the server does by itself.
    pub session: i64,
    /// The client's xid; 0 for sessions and for what the server does by itself.
    pub cxid: i32,
    /// The zxid.
    pub zxid: Zxid,
    /// Wall clock of the server that prepared it, in ms since 1970.
    pub time_ms: i64,
    /// Which body follows.
    pub op: Op,
}

impl TxnHeader {
    /// Bytes of a header.
    pub const BYTES: usize = 32;

    /// Writes the 32 bytes.
    pub fn encode(&self, out: &mut Vec<u8>) {
        out.put_long(self.session);
        out.put_int(self.cxid);
        out.put_long(self.zxid.0);
        out.put_long(self.time_ms);
        out.put_int(self.op.0);
    }

    /// Changes the type in the header that was written last, before its body.
    pub fn set_op(out: &mut [u8], op: Op) {
        *out.last_chunk_mut().expect("a header was written") = op.0.to_be_bytes();
    }

    /// The type of an encoded txn; `None` if it is shorter than a header.
    pub fn op_of(txn: &[u8]) -> Option<Op> {
        let bytes = txn.get(TxnHeader::BYTES - 4..)?.first_chunk()?;
        Some(Op(i32::from_be_bytes(*bytes)))
    }

    /// Reads the 32 bytes.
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

/// Ends a create in a multi that was a create2, so that the client's server adds the stat to its reply.
/// Apache's servers up to 3.7.1 and 3.8.1 drop a multi with a create2; all ignore these bytes.
pub const WAS_CREATE2: [u8; 4] = Op::CREATE2.0.to_be_bytes();

/// A create of any kind.
#[derive(Clone, Debug)]
pub struct CreateTxn<'a> {
    /// create, create2, createContainer or createTTL.
    pub op: Op,
    /// The final path.
    pub path: Cow<'a, str>,
    /// The data.
    pub data: Option<&'a [u8]>,
    /// The ACL after expansion.
    pub acl: AclList<'a>,
    /// Whether the session of the header owns it.
    pub ephemeral: bool,
    /// The parent's count of creations after this one; -1 means "one more".
    pub parent_cversion: i32,
    /// TTL in ms for createTTL, else 0.
    pub ttl_ms: i64,
}

/// What a txn does. Versions are the resulting ones.
#[derive(Clone, Debug)]
pub enum Body<'a> {
    /// A session begins, with its timeout in ms.
    CreateSession(i32),
    /// A session ends; the list names its ephemerals when the writer knew them.
    CloseSession(Option<Vec<Cow<'a, str>>>),
    /// A request failed; only the zxid advances.
    Error(Code),
    /// A znode is created.
    Create(CreateTxn<'a>),
    /// A znode is deleted; delete and deleteContainer.
    Delete(Cow<'a, str>),
    /// Data changes; setData and reconfig.
    SetData(Cow<'a, str>, Option<&'a [u8]>, i32),
    /// The ACL changes.
    SetAcl(Cow<'a, str>, AclList<'a>, i32),
    /// Inside a multi only: a version was checked.
    Check(Cow<'a, str>),
    /// Several at once; the failed ones are `Body::Error`.
    Multi(Vec<(Op, Body<'a>)>),
}

/// A decoded txn.
#[derive(Clone, Debug)]
pub struct Txn<'a> {
    /// Its header.
    pub header: TxnHeader,
    /// What it does.
    pub body: Body<'a>,
    /// The digest of the tree after it, if the writer gave one of a version that we know.
    pub digest: Option<u64>,
    /// The bytes after the digest.
    rest: &'a [u8],
}

impl<'a> Txn<'a> {
    /// Whether it records that a client has returned to its session. It changes nothing.
    pub fn is_resume(&self) -> bool {
        self.header.cxid == RESUME_XID && matches!(self.body, Body::Error(Code::SESSION_MOVED))
    }

    /// The names and the address of the client that asked for it, if the leader has added them.
    pub fn author(&self) -> Option<&'a str> {
        let (length, text) = self.rest.strip_prefix(&AUTHOR_MARK)?.split_first_chunk()?;
        str::from_utf8(text.get(..u16::from_be_bytes(*length).into())?).ok()
    }

    /// Reads a txn. Other bytes than a digest after the body are ignored, as by Apache's server.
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

fn decode_body<'a>(op: Op, reader: &mut Reader<'a>, is_top_level: bool) -> Result<Body<'a>> {
    Ok(match op {
        Op::CREATE_SESSION if is_top_level => {
            Body::CreateSession(reader.int("CreateSessionTxn.timeOut")?)
        }
        Op::CLOSE_SESSION if is_top_level => Body::CloseSession(decode_close(reader)),
        Op::ERROR => Body::Error(Code(reader.int("ErrorTxn.err")?)),
        Op::CREATE | Op::CREATE2 | Op::CREATE_CONTAINER | Op::CREATE_TTL => {
            Body::Create(decode_create(op, reader)?)
        }
        Op::DELETE | Op::DELETE_CONTAINER => Body::Delete(reader.string("DeleteTxn.path")?),
        Op::SET_DATA | Op::RECONFIG => Body::SetData(
            reader.string("SetDataTxn.path")?,
            reader.buffer("SetDataTxn.data")?,
            reader.int("SetDataTxn.version")?,
        ),
        Op::SET_ACL => Body::SetAcl(
            reader.string("SetACLTxn.path")?,
            AclList::scan(reader)?,
            reader.int("SetACLTxn.version")?,
        ),
        Op::CHECK if !is_top_level => {
            let path = reader.string("CheckVersionTxn.path")?;
            reader.int("CheckVersionTxn.version")?;
            Body::Check(path)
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
                    Body::Create(txn) if op == Op::CREATE && part.rest() == WAS_CREATE2 => {
                        (Op::CREATE2, Body::Create(CreateTxn { op: Op::CREATE2, ..txn }))
                    }
                    body => (op, body),
                });
            }
            Body::Multi(list)
        }
        _ => return Err(DecodeError::Value { field: "TxnHeader.type", value: op.0.into() }),
    })
}

/// The list may be missing (before 3.6). With `closeSessionTxn.enabled=false` the digest is in its
/// place, so bytes that do not decode as a list mean that there is no list.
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
    // Writers before 3.4 end here (CreateTxnV0).
    if op != Op::CREATE || !reader.is_empty() {
        txn.parent_cversion = reader.int("CreateTxn.parentCVersion")?;
    }
    if op == Op::CREATE_TTL {
        txn.ttl_ms = reader.long("CreateTTLTxn.ttl")?;
    }
    Ok(txn)
}

/// Writes the body of a create.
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

/// Writes the digest after a body.
pub fn encode_digest(out: &mut Vec<u8>, tree_digest: u64) {
    out.put_int(DIGEST_VERSION);
    out.put_long(tree_digest as i64);
}
