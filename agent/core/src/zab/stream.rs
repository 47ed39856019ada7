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
enum Part {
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
    part: Part,
    loader: Loader,
    rest: Vec<u8>,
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
        Receiver { part: Part::SessionCount, loader, rest: Vec::new() }
    }

    /// Takes the next bytes.
    ///
    /// # Errors
    /// If the database is malformed; one line that names the place.
    pub fn take(&mut self, bytes: &[u8]) -> Result<Progress, Failure> {
        let held = self.rest.len();
        let mut joined = std::mem::take(&mut self.rest);
        let all = if held == 0 {
            bytes
        } else {
            joined.extend_from_slice(bytes);
            &joined[..]
        };
        let mut used = 0;
        while self.part != Part::Done {
            let mut reader = Reader::new(&all[used..]);
            match self.read(&mut reader) {
                Ok(()) => used += reader.position(),
                Err(Failure::Decode(DecodeError::End { .. })) => {
                    if all.len() - used > RECORD_BYTES_MAX {
                        return Err(Failure::RecordTooLarge);
                    }
                    self.rest = all[used..].to_vec();
                    return Ok(Progress::More);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(Progress::Complete(used - held))
    }

    /// The database, once it is complete.
    pub fn finish(self) -> Recovered {
        assert!(self.part == Part::Done, "the database is not complete");
        self.loader.finish()
    }

    fn read(&mut self, reader: &mut Reader<'_>) -> Result<(), Failure> {
        self.part = match self.part {
            Part::SessionCount => Part::Sessions(reader.int("snapshot.sessions")?),
            Part::Sessions(left) if left <= 0 => Part::AclCount,
            Part::Sessions(left) => {
                let session = reader.long("snapshot.session")?;
                let timeout_ms = reader.int("snapshot.timeout")?;
                self.loader.session(session, timeout_ms);
                Part::Sessions(left - 1)
            }
            Part::AclCount => Part::Acls(reader.int("snapshot.acls")?),
            Part::Acls(left) if left <= 0 => Part::Znodes,
            Part::Acls(left) => {
                let number = reader.long("snapshot.acl")?;
                let list = AclList::scan(reader)?;
                self.loader.acl(number, list.bytes()).map_err(Failure::Load)?;
                Part::Acls(left - 1)
            }
            Part::Znodes => self.znode(reader)?,
            Part::Signature => {
                if reader.buffer("snapshot.signature")? != Some(SIGNATURE) {
                    return Err(Failure::BadSignature);
                }
                Part::Done
            }
            Part::Done => unreachable!("nothing is read after the end"),
        };
        Ok(())
    }

    fn znode(&mut self, reader: &mut Reader<'_>) -> Result<Part, Failure> {
        let path = reader.string("snapshot.path")?;
        if path == "/" {
            return Ok(Part::Signature);
        }
        let data = reader.buffer("snapshot.data")?;
        let acl = reader.long("snapshot.acl")?;
        let stat = StatPersisted::decode(reader)?;
        self.loader.znode(&path, data, acl, &stat).map_err(Failure::Load)?;
        Ok(Part::Znodes)
    }
}

/// The reason why a received snapshot was rejected.
#[derive(Debug)]
pub enum Failure {
    Decode(DecodeError),
    Load(String),
    RecordTooLarge,
    BadSignature,
}

impl fmt::Display for Failure {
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

impl std::error::Error for Failure {}

impl From<DecodeError> for Failure {
    fn from(error: DecodeError) -> Failure {
        Failure::Decode(error)
    }
}
