//! Defines the requests that the state machines send, and decodes their replies.

use std::borrow::Cow;
use std::sync::Arc;

use zk_wire::request::{
    encode_create, encode_path, encode_path_int, encode_path_watch, encode_set_data, flags,
};
use zk_wire::{Acl, Code, Op, Reader, Stat};

use super::parents::PathCreation;
use crate::error::{Error, Result};

/// The type of a one-time watch. Each value is the type's code in a `removeWatches` request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum WatchType {
    Children = 1,
    Data = 2,
}

/// The path and type of a watch.
pub(super) type WatchKey = (Arc<str>, WatchType);

/// An operation on one znode.
#[derive(Debug)]
pub(super) struct RecipeRequest {
    pub(super) path: Arc<str>,
    pub(super) operation: Operation,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Operation {
    CreateEphemeral {
        data: Arc<[u8]>,
        is_sequential: bool,
    },
    CreateParent {
        is_container: bool,
    },
    /// Reads and watches a znode. Unlike `exists`, this leaves no watch if the znode is missing.
    GetAndWatch,
    List {
        watch: bool,
    },
    Set {
        data: Arc<[u8]>,
        is_repair: bool,
    },
    Delete,
    Sync,
    RemoveWatch(WatchType),
}

/// The decoded body of a successful reply.
#[derive(Debug)]
pub(super) enum RecipeReply<'a> {
    Created(Cow<'a, str>, Stat),
    Data(&'a [u8], Stat),
    Children(Vec<Cow<'a, str>>),
    Done,
}

impl Operation {
    pub(super) fn on(self, path: impl Into<Arc<str>>) -> RecipeRequest {
        RecipeRequest { path: path.into(), operation: self }
    }
}

impl RecipeRequest {
    pub(super) fn create_parent(parents: &PathCreation) -> RecipeRequest {
        Operation::CreateParent { is_container: parents.is_next_container() }
            .on(parents.next_path())
    }

    pub(super) fn op(&self) -> Op {
        match self.operation {
            Operation::CreateParent { is_container: true } => Op::CREATE_CONTAINER,
            Operation::CreateParent { .. } | Operation::CreateEphemeral { .. } => Op::CREATE2,
            Operation::GetAndWatch => Op::GET_DATA,
            Operation::List { .. } => Op::GET_CHILDREN,
            Operation::Set { .. } => Op::SET_DATA,
            Operation::Delete => Op::DELETE,
            Operation::Sync => Op::SYNC,
            Operation::RemoveWatch(_) => Op::REMOVE_WATCHES,
        }
    }

    /// Names the operation and the path of a request whose `error` has stopped a recipe.
    pub(super) fn describe_failure(&self, error: &Error) -> Arc<str> {
        let name = match self.operation {
            Operation::CreateEphemeral { .. } | Operation::CreateParent { .. } => "create",
            _ => self.op().name().unwrap_or("request"),
        };
        let hint = match error.of_server() {
            // Recipes create every other missing parent.
            Some(Code::NO_NODE) if name == "create" => " (the chroot does not exist)",
            Some(Code::INVALID_ACL) => " (check the client's default ACL)",
            _ => "",
        };
        format!("{name} {}{hint}", self.path).into()
    }

    /// Returns whether another client could make a recipe repeat this request without end.
    pub(super) fn needs_backoff(&self) -> bool {
        matches!(
            self.operation,
            Operation::CreateEphemeral { .. } | Operation::Set { is_repair: true, .. }
        )
    }

    /// Returns the watch that the request sets if it succeeds.
    pub(super) fn watch(&self) -> Option<WatchKey> {
        match self.operation {
            Operation::GetAndWatch => Some((self.path.clone(), WatchType::Data)),
            Operation::List { watch: true } => Some((self.path.clone(), WatchType::Children)),
            _ => None,
        }
    }

    /// Appends the request's body to `out`. A new znode gets `acl`.
    pub(super) fn encode(&self, out: &mut Vec<u8>, acl: &[Acl]) {
        let path = &self.path;
        match &self.operation {
            Operation::CreateEphemeral { data, is_sequential } => {
                let flags =
                    if *is_sequential { flags::EPHEMERAL_SEQUENTIAL } else { flags::EPHEMERAL };
                encode_create(out, path, Some(data), acl, flags, None);
            }
            Operation::CreateParent { is_container } => {
                let flags = if *is_container { flags::CONTAINER } else { flags::PERSISTENT };
                encode_create(out, path, Some(b""), acl, flags, None);
            }
            Operation::GetAndWatch => encode_path_watch(out, path, true),
            Operation::List { watch } => encode_path_watch(out, path, *watch),
            Operation::Set { data, .. } => encode_set_data(out, path, Some(data), -1),
            Operation::Delete => encode_path_int(out, path, -1),
            Operation::Sync => encode_path(out, path),
            Operation::RemoveWatch(watch_type) => encode_path_int(out, path, *watch_type as i32),
        }
    }

    pub(super) fn decode_reply<'a>(&self, body: &'a [u8]) -> Result<RecipeReply<'a>> {
        let mut reader = Reader::new(body);
        Ok(match self.operation {
            Operation::CreateEphemeral { .. } => {
                let path = reader.string("Create2Response.path")?;
                RecipeReply::Created(path, Stat::decode(&mut reader)?)
            }
            Operation::GetAndWatch => {
                let data = reader.buffer("GetDataResponse.data")?.unwrap_or_default();
                RecipeReply::Data(data, Stat::decode(&mut reader)?)
            }
            Operation::List { .. } => {
                RecipeReply::Children(reader.strings("children")?.unwrap_or_default())
            }
            _ => RecipeReply::Done,
        })
    }
}

/// Returns whether a reply's code describes the server or the connection rather than the request,
/// so that another attempt can succeed.
pub(super) fn is_temporary(code: Code) -> bool {
    matches!(
        code,
        Code::NOT_READ_ONLY
            | Code::SESSION_MOVED
            | Code::SESSION_EXPIRED
            | Code::THROTTLED_OP
            | Code::OPERATION_TIMEOUT
    )
}

/// Returns whether the error reports a missing znode or parent.
pub(super) fn is_missing(error: &Error) -> bool {
    error.of_server() == Some(Code::NO_NODE)
}
