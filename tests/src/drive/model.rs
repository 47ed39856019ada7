//! A reference model of the znode tree, written to be easy to verify rather than fast.
//!
//! The model supports all variants of `create`, as well as `delete`, `setData`, `check`, `multi`
//! and closing a session. It ignores ACLs and quotas.

use std::collections::{BTreeMap, BTreeSet};

use zk_core::tree::digest::{crc_of, is_digested, node_digest};
use zk_wire::request::encode_create;
use zk_wire::{Acl, Code, Op, Stat, StatPersisted};

use crate::keeper::{self, EncodedOperation};
use crate::record;

const CONTAINER: i64 = i64::MIN;
const TTL_MARK: i64 = 0xff << 56;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ModelZnode {
    pub data: Option<Vec<u8>>,
    /// The stat in its stored form, which differs from the form that clients see.
    pub stat: StatPersisted,
}

/// A request that changes the tree.
#[derive(Clone, Debug)]
pub enum TreeChange {
    /// A variant of `create`, with its path or path prefix, data, flags and TTL in milliseconds.
    Create(Op, String, Option<Vec<u8>>, i32, i64),
    /// A `delete` with its path and expected version.
    Delete(String, i32),
    /// A `setData` with its path, data and expected version.
    SetData(String, Option<Vec<u8>>, i32),
    /// A version check within a multi.
    Check(String, i32),
    /// Keeper's check that a znode does not exist with this version.
    CheckNotExists(String, i32),
    /// Keeper's conditional create with its path, data and flags.
    CreateIfNotExists(String, Vec<u8>, i32),
    /// Keeper's check of a version and a stat.
    CheckStat(String, i32, Stat),
}

impl TreeChange {
    /// Returns the opcode and record that request the change.
    pub fn encode(&self) -> EncodedOperation {
        match self {
            TreeChange::Create(op, path, data, flags, ttl_ms) => {
                let mut out = Vec::new();
                let ttl_ms = (*op == Op::CREATE_TTL).then_some(*ttl_ms);
                encode_create(&mut out, path, data.as_deref(), &Acl::open(), *flags, ttl_ms);
                (*op, out)
            }
            TreeChange::Delete(path, version) => (Op::DELETE, record::path_int(path, *version)),
            TreeChange::SetData(path, data, version) => {
                (Op::SET_DATA, record::set_data(path, data.as_deref(), *version))
            }
            TreeChange::Check(path, version) => (Op::CHECK, record::path_int(path, *version)),
            TreeChange::CheckNotExists(path, version) => keeper::check_not_exists(path, *version),
            TreeChange::CreateIfNotExists(path, data, flags) => {
                keeper::create_if_not_exists(path, data, *flags)
            }
            TreeChange::CheckStat(path, version, stat) => keeper::check_stat(path, *version, stat),
        }
    }

    /// Returns whether the change creates an ephemeral znode.
    pub fn is_ephemeral(&self) -> bool {
        matches!(self, TreeChange::Create(_, _, _, 1 | 3, _))
    }
}

/// The result of a successful change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChangeResult {
    /// The path of the new znode. All variants except plain `create` also return its stat.
    Created(String, Option<Stat>),
    /// A success without a return value.
    Done,
    /// The stat after the change.
    Changed(Stat),
}

/// A znode tree that is represented as a flat map.
#[derive(Clone, Debug)]
pub struct TreeModel {
    /// All znodes by path. The root has the empty path.
    pub nodes: BTreeMap<String, ModelZnode>,
}

fn parent_of(path: &str) -> &str {
    &path[..path.rfind('/').expect("every path except the root contains a slash")]
}

fn check_version<T: PartialEq + From<i8>>(actual: T, expected: T) -> Result<(), Code> {
    if expected == T::from(-1) || expected == actual { Ok(()) } else { Err(Code::BAD_VERSION) }
}

fn check_stat(actual: &Stat, expected: &Stat) -> Result<(), Code> {
    check_version(actual.czxid, expected.czxid)?;
    check_version(actual.mzxid, expected.mzxid)?;
    check_version(actual.ctime_ms, expected.ctime_ms)?;
    check_version(actual.mtime_ms, expected.mtime_ms)?;
    check_version(actual.version, expected.version)?;
    check_version(actual.cversion, expected.cversion)?;
    check_version(actual.aversion, expected.aversion)?;
    check_version(actual.ephemeral_owner, expected.ephemeral_owner)?;
    check_version(actual.data_length, expected.data_length)?;
    check_version(actual.num_children, expected.num_children)?;
    check_version(actual.pzxid, expected.pzxid)
}

impl TreeModel {
    /// Returns the model of a new database, which contains only the system znodes.
    pub fn fresh() -> TreeModel {
        let mut nodes = BTreeMap::new();
        for path in ["", "/zookeeper", "/zookeeper/quota", "/zookeeper/config"] {
            let mut stat = StatPersisted::default();
            if path == "/zookeeper/config" {
                stat.aversion = -1;
            }
            nodes.insert(path.to_owned(), ModelZnode { data: Some(Vec::new()), stat });
        }
        TreeModel { nodes }
    }

    /// Returns the names of a znode's children.
    pub fn children(&self, path: &str) -> BTreeSet<String> {
        let prefix = format!("{path}/");
        let descendants = self.nodes.range(prefix.clone()..).map(|(path, _)| path);
        let descendants = descendants.take_while(|path| path.starts_with(&prefix));
        let names = descendants.map(|path| &path[prefix.len()..]);
        names.filter(|name| !name.contains('/')).map(str::to_owned).collect()
    }

    /// Returns the stat of a znode as a client would see it.
    pub fn stat(&self, path: &str) -> Option<Stat> {
        let node = self.nodes.get(path)?;
        let stat = &node.stat;
        let children = self.children(path).len() as i32;
        Some(Stat {
            czxid: stat.czxid,
            mzxid: stat.mzxid,
            ctime_ms: stat.ctime_ms,
            mtime_ms: stat.mtime_ms,
            version: stat.version,
            cversion: stat.cversion * 2 - children,
            aversion: stat.aversion,
            ephemeral_owner: if stat.ephemeral_owner > 0 { stat.ephemeral_owner } else { 0 },
            data_length: node.data.as_ref().map_or(0, |data| data.len() as i32),
            num_children: children,
            pzxid: stat.pzxid,
        })
    }

    /// Applies a change, or returns an error and changes nothing.
    pub fn change(
        &mut self,
        change: &TreeChange,
        session: i64,
        zxid: i64,
        time_ms: i64,
    ) -> Result<ChangeResult, Code> {
        match change {
            TreeChange::Create(op, path, data, flags, ttl_ms) => {
                let owner = match *flags {
                    1 | 3 => session,
                    4 => CONTAINER,
                    5 | 6 => TTL_MARK | ttl_ms,
                    _ => 0,
                };
                let is_sequential = matches!(*flags, 2 | 3 | 6);
                let path = self.create(path, data.clone(), owner, is_sequential, zxid, time_ms)?;
                let stat = if *op == Op::CREATE { None } else { self.stat(&path) };
                Ok(ChangeResult::Created(path, stat))
            }
            TreeChange::Delete(path, version) => {
                let node = self.nodes.get(path).ok_or(Code::NO_NODE)?;
                check_version(node.stat.version, *version)?;
                if !self.children(path).is_empty() {
                    return Err(Code::NOT_EMPTY);
                }
                self.remove(path, zxid);
                Ok(ChangeResult::Done)
            }
            TreeChange::SetData(path, data, version) => {
                let node = self.nodes.get_mut(path).ok_or(Code::NO_NODE)?;
                check_version(node.stat.version, *version)?;
                node.data.clone_from(data);
                node.stat.version += 1;
                node.stat.mzxid = zxid;
                node.stat.mtime_ms = time_ms;
                Ok(ChangeResult::Changed(self.stat(path).expect("the znode should exist")))
            }
            TreeChange::CheckNotExists(path, version) => match self.stat(path) {
                Some(stat) if [-1, stat.version].contains(version) => Err(Code::NODE_EXISTS),
                _ => Ok(ChangeResult::Done),
            },
            TreeChange::CreateIfNotExists(path, data, flags) => {
                if !self.nodes.contains_key(path) {
                    let owner = if *flags == 1 { session } else { 0 };
                    self.create(path, Some(data.clone()), owner, false, zxid, time_ms)?;
                }
                Ok(ChangeResult::Created(path.clone(), None))
            }
            TreeChange::CheckStat(path, version, expected) => {
                let actual = self.stat(path).ok_or(Code::NO_NODE)?;
                check_version(actual.version, *version)?;
                check_stat(&actual, expected)?;
                Ok(ChangeResult::Done)
            }
            TreeChange::Check(path, version) => {
                let node = self.nodes.get(path).ok_or(Code::NO_NODE)?;
                check_version(node.stat.version, *version)?;
                Ok(ChangeResult::Done)
            }
        }
    }

    fn create(
        &mut self,
        path: &str,
        data: Option<Vec<u8>>,
        owner: i64,
        is_sequential: bool,
        zxid: i64,
        time_ms: i64,
    ) -> Result<String, Code> {
        let parent = self.nodes.get(parent_of(path)).ok_or(Code::NO_NODE)?;
        let path = if is_sequential {
            format!("{path}{:010}", parent.stat.cversion)
        } else {
            path.to_owned()
        };
        if self.nodes.contains_key(&path) {
            return Err(Code::NODE_EXISTS);
        }
        if parent.stat.ephemeral_owner > 0 {
            return Err(Code::NO_CHILDREN_FOR_EPHEMERALS);
        }

        let parent = self.nodes.get_mut(parent_of(&path)).expect("the parent was found above");
        parent.stat.cversion += 1;
        parent.stat.pzxid = zxid;
        let stat = StatPersisted {
            czxid: zxid,
            mzxid: zxid,
            pzxid: zxid,
            ctime_ms: time_ms,
            mtime_ms: time_ms,
            ephemeral_owner: owner,
            ..StatPersisted::default()
        };
        self.nodes.insert(path.clone(), ModelZnode { data, stat });
        Ok(path)
    }

    fn remove(&mut self, path: &str, zxid: i64) {
        self.nodes.remove(path).expect("the znode should exist");
        let parent = self.nodes.get_mut(parent_of(path)).expect("a znode has a parent");
        parent.stat.pzxid = zxid;
    }

    /// Applies `changes` atomically. On failure, returns the index and error code of the change
    /// that failed.
    pub fn multi(
        &mut self,
        changes: &[TreeChange],
        session: i64,
        zxid: i64,
        time_ms: i64,
    ) -> Result<Vec<ChangeResult>, (usize, Code)> {
        let before = self.nodes.clone();
        let mut answers = Vec::new();
        for (index, change) in changes.iter().enumerate() {
            match self.change(change, session, zxid, time_ms) {
                Ok(answer) => answers.push(answer),
                Err(code) => {
                    self.nodes = before;
                    return Err((index, code));
                }
            }
        }
        Ok(answers)
    }

    /// Deletes the ephemeral znodes of a session.
    pub fn close_session(&mut self, session: i64, zxid: i64) {
        let owned = self.nodes.iter().filter(|(_, node)| node.stat.ephemeral_owner == session);
        let owned: Vec<String> = owned.map(|(path, _)| path.clone()).collect();
        for path in owned {
            self.remove(&path, zxid);
        }
    }

    /// Computes the digest of the entire tree from scratch.
    pub fn digest(&self) -> u64 {
        let covered = self.nodes.iter().filter(|(path, _)| is_digested(path));
        covered
            .map(|(path, node)| node_digest(crc_of(path, node.data.as_deref()), &node.stat))
            .fold(0, u64::wrapping_add)
    }
}
