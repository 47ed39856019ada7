//! Parses the snapshot that follows a SNAP packet.
//!
//! The stream contains the sessions, the ACLs, the znodes (parents first) and a signature. It is
//! parsed incrementally from chunks of any size, and at most one incomplete record is buffered.

use std::fmt;

use zk_wire::StatPersisted;
use zk_wire::jute::{DecodeError, Reader};
use zk_wire::request::AclList;

use crate::load::{LoadError, LoadedState, StateLoader};
use crate::tree::transfer::SIGNATURE;

/// The maximum size of one record, beyond which the snapshot is rejected. ZooKeeper can send znodes
/// slightly larger than `jute.maxbuffer`, and the sender may have raised that setting.
const RECORD_BYTES_MAX: usize = 64 << 20;

/// The section of the stream that is expected next, with its number of remaining records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StreamSection {
    SessionCount,
    Sessions(i32),
    AclCount,
    Acls(i32),
    Znodes,
    Signature,
    Done,
}

/// An incremental parser for a snapshot that is being received from the leader.
#[derive(Debug)]
pub struct SnapshotReceiver {
    section: StreamSection,
    loader: StateLoader,
    partial_record: Vec<u8>,
}

/// The state of the transfer after a chunk has been parsed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransferProgress {
    /// The entire chunk was consumed, and more bytes are needed.
    More,
    /// The snapshot ended after this many bytes of the chunk.
    Complete(usize),
}

impl SnapshotReceiver {
    /// Creates a receiver that fills `loader`, which must be empty.
    pub fn new(loader: StateLoader) -> SnapshotReceiver {
        SnapshotReceiver {
            section: StreamSection::SessionCount,
            loader,
            partial_record: Vec::new(),
        }
    }

    /// Parses the next chunk of the stream.
    ///
    /// # Errors
    /// Returns an error if the snapshot is malformed.
    pub fn feed(&mut self, bytes: &[u8]) -> Result<TransferProgress, SnapshotStreamError> {
        let buffered = self.partial_record.len();
        let mut joined = std::mem::take(&mut self.partial_record);
        let input = if buffered == 0 {
            bytes
        } else {
            joined.extend_from_slice(bytes);
            &joined[..]
        };

        let mut used = 0;
        while self.section != StreamSection::Done {
            let mut reader = Reader::new(&input[used..]);
            match self.read_record(&mut reader) {
                Ok(()) => used += reader.position(),
                Err(SnapshotStreamError::Decode(DecodeError::End { .. })) => {
                    if input.len() - used > RECORD_BYTES_MAX {
                        return Err(SnapshotStreamError::RecordTooLarge);
                    }
                    self.partial_record = input[used..].to_vec();
                    return Ok(TransferProgress::More);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(TransferProgress::Complete(used - buffered))
    }

    /// Returns the loaded state. The snapshot must be complete.
    pub fn finish(self) -> LoadedState {
        assert!(self.section == StreamSection::Done, "the snapshot is not complete");
        self.loader.finish()
    }

    fn read_record(&mut self, reader: &mut Reader<'_>) -> Result<(), SnapshotStreamError> {
        self.section = match self.section {
            StreamSection::SessionCount => {
                StreamSection::Sessions(reader.int("snapshot.sessions")?)
            }
            StreamSection::Sessions(remaining) if remaining <= 0 => StreamSection::AclCount,
            StreamSection::Sessions(remaining) => {
                let session = reader.long("snapshot.session")?;
                let timeout_ms = reader.int("snapshot.timeout")?;
                self.loader.load_session(session, timeout_ms);
                StreamSection::Sessions(remaining - 1)
            }
            StreamSection::AclCount => StreamSection::Acls(reader.int("snapshot.acls")?),
            StreamSection::Acls(remaining) if remaining <= 0 => StreamSection::Znodes,
            StreamSection::Acls(remaining) => {
                let number = reader.long("snapshot.acl")?;
                let list = AclList::scan(reader)?;
                self.loader.load_acl(number, list.bytes()).map_err(SnapshotStreamError::Load)?;
                StreamSection::Acls(remaining - 1)
            }
            StreamSection::Znodes => self.znode(reader)?,
            StreamSection::Signature => {
                if reader.buffer("snapshot.signature")? != Some(SIGNATURE) {
                    return Err(SnapshotStreamError::BadSignature);
                }
                StreamSection::Done
            }
            StreamSection::Done => unreachable!("nothing is read after the end"),
        };
        Ok(())
    }

    fn znode(&mut self, reader: &mut Reader<'_>) -> Result<StreamSection, SnapshotStreamError> {
        let path = reader.string("snapshot.path")?;
        if path == "/" {
            return Ok(StreamSection::Signature);
        }
        let data = reader.buffer("snapshot.data")?;
        let acl = reader.long("snapshot.acl")?;
        let stat = StatPersisted::decode(reader)?;
        self.loader.load_znode(&path, data, acl, &stat).map_err(SnapshotStreamError::Load)?;
        Ok(StreamSection::Znodes)
    }
}

/// The reason why a received snapshot was rejected.
#[derive(Debug)]
pub enum SnapshotStreamError {
    Decode(DecodeError),
    Load(LoadError),
    RecordTooLarge,
    BadSignature,
}

impl fmt::Display for SnapshotStreamError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Decode(error) => write!(f, "{error}"),
            Self::Load(error) => write!(f, "{error}"),
            Self::RecordTooLarge => {
                write!(f, "a snapshot record is larger than {RECORD_BYTES_MAX} bytes")
            }
            Self::BadSignature => f.write_str("the snapshot ends with an invalid signature"),
        }
    }
}

impl std::error::Error for SnapshotStreamError {}

impl From<DecodeError> for SnapshotStreamError {
    fn from(error: DecodeError) -> SnapshotStreamError {
        SnapshotStreamError::Decode(error)
    }
}
