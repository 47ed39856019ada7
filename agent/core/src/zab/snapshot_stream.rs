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
enum SnapshotStreamSection {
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
    section: SnapshotStreamSection,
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
            section: SnapshotStreamSection::SessionCount,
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
        while self.section != SnapshotStreamSection::Done {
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
        assert!(self.section == SnapshotStreamSection::Done, "the snapshot is not complete");
        self.loader.finish()
    }

    fn read_record(&mut self, reader: &mut Reader<'_>) -> Result<(), SnapshotStreamError> {
        self.section = match self.section {
            SnapshotStreamSection::SessionCount => {
                SnapshotStreamSection::Sessions(reader.int("snapshot.sessions")?)
            }
            SnapshotStreamSection::Sessions(remaining) if remaining <= 0 => {
                SnapshotStreamSection::AclCount
            }
            SnapshotStreamSection::Sessions(remaining) => {
                let session = reader.long("snapshot.session")?;
                let timeout_ms = reader.int("snapshot.timeout")?;
                self.loader.load_session(session, timeout_ms);
                SnapshotStreamSection::Sessions(remaining - 1)
            }
            SnapshotStreamSection::AclCount => {
                SnapshotStreamSection::Acls(reader.int("snapshot.acls")?)
            }
            SnapshotStreamSection::Acls(remaining) if remaining <= 0 => {
                SnapshotStreamSection::Znodes
            }
            SnapshotStreamSection::Acls(remaining) => {
                let number = reader.long("snapshot.acl")?;
                let list = AclList::scan(reader)?;
                self.loader.load_acl(number, list.bytes()).map_err(SnapshotStreamError::Load)?;
                SnapshotStreamSection::Acls(remaining - 1)
            }
            SnapshotStreamSection::Znodes => self.znode(reader)?,
            SnapshotStreamSection::Signature => {
                if reader.buffer("snapshot.signature")? != Some(SIGNATURE) {
                    return Err(SnapshotStreamError::BadSignature);
                }
                SnapshotStreamSection::Done
            }
            SnapshotStreamSection::Done => unreachable!("nothing is read after the end"),
        };
        Ok(())
    }

    fn znode(
        &mut self,
        reader: &mut Reader<'_>,
    ) -> Result<SnapshotStreamSection, SnapshotStreamError> {
        let path = reader.string("snapshot.path")?;
        if path == "/" {
            return Ok(SnapshotStreamSection::Signature);
        }
        let data = reader.buffer("snapshot.data")?;
        let acl = reader.long("snapshot.acl")?;
        let stat = StatPersisted::decode(reader)?;
        self.loader.load_znode(&path, data, acl, &stat).map_err(SnapshotStreamError::Load)?;
        Ok(SnapshotStreamSection::Znodes)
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

#[cfg(test)]
mod tests {
    use zk_wire::Writer;

    use super::*;
    use crate::config::Config;

    /// Returns a receiver that has read a snapshot without sessions and ACLs up to its first znode.
    fn before_znodes() -> SnapshotReceiver {
        let mut receiver = SnapshotReceiver::new(StateLoader::new(&Config::default()));
        assert_eq!(receiver.feed(&[0; 8]).unwrap(), TransferProgress::More);
        receiver
    }

    #[test]
    fn an_incomplete_record_is_not_buffered_beyond_the_limit() {
        let mut record = vec![0; RECORD_BYTES_MAX + 1];
        record[..4].copy_from_slice(&i32::MAX.to_be_bytes());
        let result = before_znodes().feed(&record);
        assert!(matches!(result, Err(SnapshotStreamError::RecordTooLarge)), "{result:?}");
    }

    #[test]
    fn a_snapshot_must_end_with_the_signature() {
        let mut end = Vec::new();
        end.put_string("/");
        end.put_string("another signature");
        let result = before_znodes().feed(&end);
        assert!(matches!(result, Err(SnapshotStreamError::BadSignature)), "{result:?}");
    }
}
