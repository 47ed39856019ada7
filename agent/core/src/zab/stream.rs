//! The database on the wire, as a SNAP carries it: sessions, ACLs, znodes with parents first, a
//! mark.
//!
//! It is read as it comes, in pieces cut anywhere; no more than one record is kept.

use std::fmt;

use zk_wire::StatPersisted;
use zk_wire::jute::{DecodeError, Reader};
use zk_wire::request::AclList;

use crate::load::{Loader, Recovered};
use crate::tree::sending::SIGNATURE;

/// A record above this is refused, in bytes. The largest znode an Apache server can send holds
/// `jute.maxbuffer` and its surplus; servers with larger settings send larger ones.
const RECORD_BYTES_MAX: usize = 64 << 20;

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

/// A database that is being received.
#[derive(Debug)]
pub struct Receiver {
    section: StreamSection,
    loader: Loader,
    partial_record: Vec<u8>,
}

/// The result of taking bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// All of them belong to it, and more must come.
    More,
    /// It is complete, and this many of them belong to it.
    Complete(usize),
}

impl Receiver {
    /// Receives into an empty loader.
    pub fn new(loader: Loader) -> Receiver {
        Receiver { section: StreamSection::SessionCount, loader, partial_record: Vec::new() }
    }

    /// Takes the next bytes.
    ///
    /// # Errors
    /// If the database is malformed; one line that names the place.
    pub fn take(&mut self, bytes: &[u8]) -> Result<Progress, SnapshotStreamError> {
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
                    return Ok(Progress::More);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(Progress::Complete(used - buffered))
    }

    /// The database, once it is complete.
    pub fn finish(self) -> Recovered {
        assert!(self.section == StreamSection::Done, "the database is not complete");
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
                self.loader.session(session, timeout_ms);
                StreamSection::Sessions(remaining - 1)
            }
            StreamSection::AclCount => StreamSection::Acls(reader.int("snapshot.acls")?),
            StreamSection::Acls(remaining) if remaining <= 0 => StreamSection::Znodes,
            StreamSection::Acls(remaining) => {
                let number = reader.long("snapshot.acl")?;
                let list = AclList::scan(reader)?;
                self.loader.acl(number, list.bytes()).map_err(SnapshotStreamError::Load)?;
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
        self.loader.znode(&path, data, acl, &stat).map_err(SnapshotStreamError::Load)?;
        Ok(StreamSection::Znodes)
    }
}

/// The reason why a received snapshot was rejected.
#[derive(Debug)]
pub enum SnapshotStreamError {
    Decode(DecodeError),
    Load(String),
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
