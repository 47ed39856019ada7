//! Decodes the operations that ClickHouse Keeper adds to ZooKeeper's protocol.
//!
//! The opcodes and formats are defined by ClickHouse's ZooKeeper client.
//!
//! ```text
//! 500  path | boolean watch | byte filter
//! 501  path | int version
//! 502  path | data | vector ACL | int flags
//! 504  path | int version | Stat
//! 506  path | boolean watch | byte filter | boolean withStat | boolean withData
//! ```

use crate::jute::{Reader, Result};
use crate::op::Op;
use crate::request::{CreateRequest, PathVersionRequest, PathWatchRequest};
use crate::stat::Stat;

pub const FILTERED_LIST: Op = Op(500);
pub const CHECK_NOT_EXISTS: Op = Op(501);
pub const CREATE_IF_NOT_EXISTS: Op = Op(502);
pub const CHECK_STAT: Op = Op(504);
pub const LIST_WITH_STAT_AND_DATA: Op = Op(506);

/// The path from which ClickHouse reads the server's feature flags.
pub const FEATURE_FLAGS_PATH: &str = "/keeper/feature_flags";
/// The flags 0, 1, 2, 3, 6 and 10, which announce the operations above and `multiRead`. Flag n is
/// the bit `0x80 >> (n % 8)` of byte `n / 8`.
pub const FEATURE_FLAGS: [u8; 4] = [0xf2, 0x20, 0, 0];

/// The protocol version with which a handshake asks for 64-bit xids. It is followed by a
/// compression flag, which the frame's length does not count.
pub const WIDE_XID_VERSION: i32 = 11;
/// The ClickHouse option that selects [`WIDE_XID_VERSION`].
pub const WIDE_XID_OPTION: &str = "use_xid_64";

/// The values of a list's filter.
pub mod filter {
    pub const ALL: u8 = 0;
    /// Selects the children that are not ephemeral.
    pub const PERSISTENT: u8 = 1;
    pub const EPHEMERAL: u8 = 2;
}

/// Returns whether `op` is one of Keeper's two list operations.
#[inline]
pub fn is_list(op: Op) -> bool {
    matches!(op, FILTERED_LIST | LIST_WITH_STAT_AND_DATA)
}

/// Returns the name of any operation that a client can request, including Keeper's lists.
pub fn request_name(op: Op) -> &'static str {
    match op {
        FILTERED_LIST => "filteredList",
        LIST_WITH_STAT_AND_DATA => "listWithStatAndData",
        _ => op.name().unwrap_or("unknown"),
    }
}

/// Returns whether a request reads the feature flags.
#[inline]
pub fn reads_feature_flags(op: Op, body: &[u8]) -> bool {
    const PATH: &[u8] = FEATURE_FLAGS_PATH.as_bytes();
    // The body consists of the path's length, the path and the watch flag.
    body.len() == 4 + PATH.len() + 1
        && op == Op::GET_DATA
        && Reader::new(body).buffer("path") == Ok(Some(PATH))
}

/// Returns the ClickHouse option that selects a handshake's protocol version, if there is one.
/// Compression takes precedence over 64-bit xids.
pub fn handshake_option(handshake: &[u8]) -> Option<&'static str> {
    let mut reader = Reader::new(handshake);
    match reader.int("ConnectRequest.protocolVersion").ok()? {
        10 => Some("use_compression"),
        WIDE_XID_VERSION if reader.boolean("compression") == Ok(true) => Some("use_compression"),
        WIDE_XID_VERSION => Some(WIDE_XID_OPTION),
        12 => Some("pass_opentelemetry_tracing_context"),
        _ => None,
    }
}

/// A write that only Keeper's `multi` can contain.
#[derive(Clone, Debug)]
pub enum KeeperWrite<'a> {
    CheckNotExists(PathVersionRequest<'a>),
    CreateIfNotExists(CreateRequest<'a>),
    /// A version check with the expected stat, in which -1 matches any value.
    CheckStat(PathVersionRequest<'a>, Box<Stat>),
}

impl<'a> KeeperWrite<'a> {
    /// Decodes the record of `op`. Returns `None` if `op` is not one of these writes.
    pub fn decode(op: Op, reader: &mut Reader<'a>) -> Result<Option<KeeperWrite<'a>>> {
        Ok(Some(match op {
            CHECK_NOT_EXISTS => KeeperWrite::CheckNotExists(PathVersionRequest::decode(reader)?),
            CREATE_IF_NOT_EXISTS => KeeperWrite::CreateIfNotExists(CreateRequest::decode(reader)?),
            CHECK_STAT => {
                let check = PathVersionRequest::decode(reader)?;
                KeeperWrite::CheckStat(check, Box::new(Stat::decode(reader)?))
            }
            _ => return Ok(None),
        }))
    }

    /// Returns the operation's path, or `None` if it is null.
    pub fn path(&self) -> Option<&str> {
        match self {
            KeeperWrite::CheckNotExists(check) | KeeperWrite::CheckStat(check, _) => {
                check.path.as_deref()
            }
            KeeperWrite::CreateIfNotExists(create) => create.path.as_deref(),
        }
    }
}

/// One of Keeper's lists, or any other read in Keeper's `multiRead`.
#[derive(Clone, Debug)]
pub struct KeeperRead<'a> {
    pub op: Op,
    pub target: PathWatchRequest<'a>,
    /// The children to list. The decoder does not check that this is a value from [`filter`].
    pub filter: u8,
    /// Whether the result includes each child's stat.
    pub with_stat: bool,
    /// Whether the result includes each child's data.
    pub with_data: bool,
}

impl<'a> KeeperRead<'a> {
    /// Returns whether Keeper's `multiRead` can contain `op`.
    pub fn supports(op: Op) -> bool {
        is_list(op)
            || matches!(op, Op::EXISTS | Op::GET_DATA | Op::GET_CHILDREN | Op::GET_CHILDREN2)
    }

    /// Decodes the record of a supported operation.
    pub fn decode(op: Op, reader: &mut Reader<'a>) -> Result<KeeperRead<'a>> {
        let has_details = op == LIST_WITH_STAT_AND_DATA;
        Ok(KeeperRead {
            op,
            target: PathWatchRequest::decode(reader)?,
            filter: if is_list(op) { reader.byte("ListRequest.filter")? } else { filter::ALL },
            with_stat: has_details && reader.boolean("ListRequest.withStat")?,
            with_data: has_details && reader.boolean("ListRequest.withData")?,
        })
    }

    /// Returns whether the result reveals more about the children than their names.
    pub fn inspects_children(&self) -> bool {
        self.filter != filter::ALL || self.with_stat || self.with_data
    }
}
