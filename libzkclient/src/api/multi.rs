//! Combines several operations into one request.
//!
//! A `multi` applies its writes atomically. A `multi_read` returns a separate result for each read.

use zk_wire::acl::Acl;
use zk_wire::multi::{encode_end, encode_header};
use zk_wire::request::{encode_create, encode_path_int, encode_path_watch, encode_set_data};
use zk_wire::{Code, Op, Reader, Stat};

use crate::api::call::{Call, Encode, join, strip};
use crate::api::calls::{Mode, decode_names};
use crate::api::client::Client;
use crate::error::{Error, Result};

/// An operation in a `multi` transaction.
#[derive(Clone, Debug)]
pub enum Write<'a> {
    /// Creates a znode.
    Create {
        /// The path of the new znode.
        path: &'a str,
        /// The initial data, or `None` for null data.
        data: Option<&'a [u8]>,
        /// The ACL of the new znode, such as [`Client::default_acl`].
        acl: &'a [Acl],
        /// The type of the new znode.
        mode: Mode,
    },
    /// Deletes a znode if it has the given version. A version of -1 always matches.
    Delete(&'a str, i32),
    /// Sets the data of a znode if it has the given version. A version of -1 always matches.
    Set(&'a str, Option<&'a [u8]>, i32),
    /// Checks that a znode exists and has the given version. A version of -1 always matches.
    Check(&'a str, i32),
}

/// An operation in a `multi_read` request.
#[derive(Clone, Debug)]
pub enum Read<'a> {
    /// Reads the data and stat of a znode.
    Get(&'a str),
    /// Lists the children of a znode.
    Children(&'a str),
}

/// The result of one operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The znode was created at this path. The stat is `None` if the server did not send one.
    Created(String, Option<Stat>),
    /// The znode was deleted.
    Deleted,
    /// The data was set, and the znode now has this stat.
    Set(Stat),
    /// The check passed.
    Checked,
    /// The data and stat of the znode.
    Data(Option<Vec<u8>>, Stat),
    /// The names of the znode's children, in no particular order.
    Children(Vec<String>),
    /// The operation was not applied.
    ///
    /// In a failed transaction, the operation that caused the failure has the actual error code.
    /// Earlier operations have `OK`, and later ones have `RUNTIME_INCONSISTENCY`.
    Failed(Code),
}

/// The reason why [`Client::commit`] failed. The `?` operator converts it to an [`Error`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}{error}", .index.map(describe_index).unwrap_or_default())]
#[non_exhaustive]
pub struct CommitError {
    /// The error of the rejected operation, or of the request as a whole.
    pub error: Error,
    /// The index of the operation that the server rejected. If this is `None`, the request itself
    /// failed, so check [`Error::maybe_executed`].
    pub index: Option<usize>,
}

fn describe_index(index: usize) -> String {
    format!("the operation at index {index} of the transaction failed: ")
}

impl From<CommitError> for Error {
    fn from(failure: CommitError) -> Error {
        failure.error
    }
}

/// Converts the result of a `multi` so that a rejected transaction is an error.
pub(crate) fn check_committed(
    result: Result<Vec<Outcome>>,
) -> std::result::Result<Vec<Outcome>, CommitError> {
    let outcomes = result.map_err(|error| CommitError { error, index: None })?;
    for (index, outcome) in outcomes.iter().enumerate() {
        if let Outcome::Failed(code) = *outcome
            && code != Code::OK
        {
            return Err(CommitError { error: Error::Server(code), index: Some(index) });
        }
    }
    if outcomes.contains(&Outcome::Failed(Code::OK)) {
        let error = Error::Protocol("a transaction was rejected without a reason".to_owned());
        return Err(CommitError { error, index: None });
    }
    Ok(outcomes)
}

impl Write<'_> {
    /// Returns the path, and whether the server will append a sequence number to it.
    fn path(&self) -> (&str, bool) {
        match self {
            Write::Create { path, mode, .. } => (path, mode.is_sequential()),
            Write::Delete(path, _) | Write::Set(path, _, _) | Write::Check(path, _) => {
                (path, false)
            }
        }
    }

    fn encode(&self, out: &mut Vec<u8>, chroot: &str) {
        match self {
            Write::Create { path, data, acl, mode } => {
                let (op, flags, ttl_ms) = mode.parts();
                encode_header(out, op.0, false, -1);
                encode_create(out, &join(chroot, path), *data, acl, flags, ttl_ms);
            }
            Write::Delete(path, version) => {
                encode_header(out, Op::DELETE.0, false, -1);
                encode_path_int(out, &join(chroot, path), *version);
            }
            Write::Set(path, data, version) => {
                encode_header(out, Op::SET_DATA.0, false, -1);
                encode_set_data(out, &join(chroot, path), *data, *version);
            }
            Write::Check(path, version) => {
                encode_header(out, Op::CHECK.0, false, -1);
                encode_path_int(out, &join(chroot, path), *version);
            }
        }
    }
}

impl Read<'_> {
    fn path(&self) -> &str {
        match self {
            Read::Get(path) | Read::Children(path) => path,
        }
    }
}

/// Builds a multi-operation call whose decoder strips the chroot from the created paths.
fn batch_call<'a, E: Encode>(op: Op, encode: E) -> Call<'a, Vec<Outcome>, E> {
    Call::new(op, None, encode, |body, chroot| {
        let mut results = outcomes(body)?;
        for outcome in &mut results {
            if let Outcome::Created(path, _) = outcome {
                *path = strip(chroot, std::mem::take(path));
            }
        }
        Ok(results)
    })
}

/// Builds a `multi` call. Paths are relative to the chroot, and must first be validated with
/// [`check_writes`].
///
/// The call yields each operation's outcome even if the server rejects the transaction.
/// [`Client::commit`] turns a rejection into an error.
pub fn multi<'a>(writes: &'a [Write<'a>]) -> Call<'a, Vec<Outcome>, impl Encode + 'a> {
    batch_call(Op::MULTI, move |out: &mut Vec<u8>, _: &str, chroot: &str| {
        for write in writes {
            write.encode(out, chroot);
        }
        encode_end(out);
    })
}

/// Builds a `multiRead` call. The paths must first be validated with [`check_reads`].
pub fn multi_read<'a>(reads: &'a [Read<'a>]) -> Call<'a, Vec<Outcome>, impl Encode + 'a> {
    batch_call(Op::MULTI_READ, move |out: &mut Vec<u8>, _: &str, chroot: &str| {
        for read in reads {
            let op = match read {
                Read::Get(_) => Op::GET_DATA,
                Read::Children(_) => Op::GET_CHILDREN,
            };
            encode_header(out, op.0, false, -1);
            encode_path_watch(out, &join(chroot, read.path()), false);
        }
        encode_end(out);
    })
}

/// Validates the paths in a `multi` request.
///
/// # Errors
///
/// Fails with [`Error::BadArgument`] if a path is invalid.
pub fn check_writes(client: &Client, writes: &[Write<'_>]) -> Result<()> {
    for write in writes {
        let (path, sequential) = write.path();
        client.server_path(path, sequential)?;
    }
    Ok(())
}

/// Validates the paths in a `multiRead` request.
///
/// # Errors
///
/// Fails with [`Error::BadArgument`] if a path is invalid.
pub fn check_reads(client: &Client, reads: &[Read<'_>]) -> Result<()> {
    for read in reads {
        client.server_path(read.path(), false)?;
    }
    Ok(())
}

impl Client {
    /// Applies several operations atomically, and fails if the server rejects any of them.
    ///
    /// ```
    /// # let (_doc, client) = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/doctest.rs"));
    /// use zkclient::multi::Write;
    /// use zkclient::{ANY_VERSION, Mode};
    ///
    /// client.create("/a", b"1", Mode::Persistent)?;
    /// let writes = [Write::Set("/a", Some(b"2"), ANY_VERSION), Write::Delete("/b", ANY_VERSION)];
    /// assert_eq!(client.commit(&writes).unwrap_err().index, Some(1));
    /// assert_eq!(client.read("/a")?, b"1");
    /// # Ok::<(), zkclient::Error>(())
    /// ```
    ///
    /// # Errors
    ///
    /// Fails with the error and the index of the rejected operation, in which case no operation has
    /// taken effect. The [common errors](Client#errors) also apply.
    pub fn commit(&self, writes: &[Write<'_>]) -> std::result::Result<Vec<Outcome>, CommitError> {
        check_committed(check_writes(self, writes).and_then(|()| self.run(multi(writes))))
    }

    /// Reads several znodes at a single point in time.
    ///
    /// # Errors
    ///
    /// Fails with one of the [common errors](Client#errors). The failure of an individual read is
    /// reported as [`Outcome::Failed`] instead.
    pub fn multi_read(&self, reads: &[Read<'_>]) -> Result<Vec<Outcome>> {
        check_reads(self, reads)?;
        self.run(multi_read(reads))
    }
}

/// Decodes the body of a `multi` or `multiRead` reply.
///
/// # Errors
///
/// Fails with [`Error::Decode`] if the body is malformed, or [`Error::Protocol`] if it contains an
/// unexpected operation.
pub fn outcomes(body: &[u8]) -> Result<Vec<Outcome>> {
    let mut reader = Reader::new(body);
    let mut results = Vec::new();
    loop {
        let op = Op(reader.int("MultiHeader.type")?);
        let done = reader.boolean("MultiHeader.done")?;
        reader.int("MultiHeader.err")?;
        if done {
            return Ok(results);
        }
        results.push(match op {
            Op::CREATE => {
                Outcome::Created(reader.string("CreateResponse.path")?.into_owned(), None)
            }
            Op::CREATE2 => {
                let path = reader.string("Create2Response.path")?.into_owned();
                Outcome::Created(path, Some(Stat::decode(&mut reader)?))
            }
            Op::DELETE => Outcome::Deleted,
            Op::SET_DATA => Outcome::Set(Stat::decode(&mut reader)?),
            Op::CHECK => Outcome::Checked,
            Op::GET_DATA => {
                let data = reader.buffer("GetDataResponse.data")?.map(<[u8]>::to_vec);
                Outcome::Data(data, Stat::decode(&mut reader)?)
            }
            Op::GET_CHILDREN => Outcome::Children(decode_names(&mut reader)?),
            Op::ERROR => Outcome::Failed(Code(reader.int("ErrorResponse.err")?)),
            other => {
                let reason = format!("{other:?} is not a valid result type in a multi");
                return Err(Error::Protocol(reason));
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zk_wire::Writer;
    use zk_wire::multi::encode_error;

    #[test]
    fn outcomes_of_each_kind() {
        let mut body = Vec::new();
        encode_header(&mut body, Op::CREATE.0, false, 0);
        body.put_string("/a");
        encode_header(&mut body, Op::DELETE.0, false, 0);
        encode_error(&mut body, Code::NO_NODE);
        encode_end(&mut body);
        let expected = [
            Outcome::Created("/a".to_owned(), None),
            Outcome::Deleted,
            Outcome::Failed(Code::NO_NODE),
        ];
        assert_eq!(outcomes(&body).unwrap(), expected);
        assert!(outcomes(&body[..body.len() - 1]).is_err(), "a truncated reply must fail");
    }
}
