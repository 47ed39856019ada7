//! Rebuilds a replica's state from a snapshot and the transactions that follow it.
//!
//! ZooKeeper's snapshots are fuzzy: they may already include the effects of later transactions.
//! Replay therefore tolerates changes that have already been applied.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use zk_wire::jute::{DecodeError, Reader};
use zk_wire::request::AclList;
use zk_wire::{Acl, Code, StatPersisted, Zxid};

use crate::config::Config;
use crate::ids::StoredEpochs;
use crate::tree::preallocation::PreallocatedChunks;
use crate::tree::snapshot_assembly::{SnapshotAssembler, SnapshotAssemblyError};
use crate::tree::{DataTree, acl_table};
use crate::txn::{Txn, TxnBody, TxnHeader};
use crate::txn_cache::TxnCache;

/// Replays a transaction, ignoring errors about znodes that are missing or already exist.
pub(crate) fn replay(tree: &mut DataTree, header: &TxnHeader, body: &TxnBody<'_>) {
    let zxid = header.zxid;
    match body {
        TxnBody::CloseSession(paths) => {
            for path in paths.as_deref().unwrap_or(&[]) {
                let _missing = tree.delete(path, zxid);
            }
            for path in tree.ephemerals_of(header.session) {
                let _missing = tree.delete(&path, zxid);
            }
        }
        TxnBody::Create(txn) => {
            let _exists = tree.create(txn, header.session, zxid, header.time_ms);
        }
        TxnBody::Delete(path) => {
            let _missing = tree.delete(path, zxid);
        }
        TxnBody::SetData(path, data, version) => {
            let _missing = tree.set_data(path, *data, *version, zxid, header.time_ms);
        }
        TxnBody::SetAcl(path, acl, version) => {
            let _missing = tree.set_acl(path, acl.bytes(), *version);
        }
        TxnBody::Multi(list) => {
            if !list.iter().any(|(_, body)| matches!(body, TxnBody::Error(_))) {
                for (_, body) in list {
                    replay(tree, header, body);
                }
            }
        }
        TxnBody::CreateSession(_) | TxnBody::Error(_) | TxnBody::Check(_) => {}
    }
}

/// Returns an encoded ACL that grants no permissions. An empty ACL would allow everything.
fn deny_all_acl() -> Vec<u8> {
    let mut list = Vec::new();
    Acl::encode_list(&[Acl::new(0, "world", "anyone")], &mut list);
    list
}

/// The loaded state from which a replica starts.
#[derive(Debug)]
pub struct LoadedState {
    pub tree: DataTree,
    /// The timeout of each session in milliseconds, by session ID.
    pub sessions: BTreeMap<i64, i32>,
    /// The stored epochs, which only ensemble members use.
    pub epochs: StoredEpochs,
    /// The most recently replayed transactions. This is empty on a standalone server.
    pub txn_cache: TxnCache,
    /// The number of transactions that were replayed on top of the snapshot.
    pub txns_replayed: u64,
    /// The zxid of the first tree digest mismatch during replay, and the number of mismatches.
    pub mismatches: Option<(Zxid, u64)>,
    /// Whether this state is empty because a reload has rejected the member's files. The member
    /// must then repair itself, because it cannot log anything until the files are replaced.
    pub needs_repair: bool,
}

/// Builds a tree from a zk-agent or ZooKeeper snapshot, then replays transactions on it.
#[derive(Debug)]
pub struct StateLoader {
    seed: u64,
    emulate_353: bool,
    tree: DataTree,
    sessions: BTreeMap<i64, i32>,
    assembly: Option<SnapshotAssembler>,
    acls: BTreeMap<i64, u32>,
    /// The paths of znodes that refer to an ACL which is missing from the snapshot.
    without_acl: BTreeSet<String>,
    begun: bool,
    replayed: u64,
    compare_from: Zxid,
    digest_enabled: bool,
    /// The most recently replayed transactions, which only ensemble members keep.
    recent: TxnCache,
    in_ensemble: bool,
    mismatches: Option<(Zxid, u64)>,
}

impl StateLoader {
    pub fn new(config: &Config) -> StateLoader {
        StateLoader {
            seed: config.seed,
            emulate_353: config.emulate_353_ttl,
            tree: DataTree::empty(config.seed, config.emulate_353_ttl),
            sessions: BTreeMap::new(),
            assembly: None,
            acls: BTreeMap::new(),
            without_acl: BTreeSet::new(),
            begun: false,
            replayed: 0,
            compare_from: Zxid::ZERO,
            digest_enabled: config.digest_enabled,
            in_ensemble: config.ensemble.is_some(),
            recent: TxnCache::new(config, Zxid::ZERO),
            mismatches: None,
        }
    }

    /// Discards everything that has been loaded, so that another snapshot can be tried.
    pub fn reset(&mut self) {
        let mut config = Config { seed: self.seed, ..Config::default() };
        config.emulate_353_ttl = self.emulate_353;
        config.digest_enabled = self.digest_enabled;
        let recent = self.recent.emptied(Zxid::ZERO);
        let in_ensemble = self.in_ensemble;
        *self = StateLoader { recent, in_ensemble, ..StateLoader::new(&config) };
    }

    /// Loads the next piece of a zk-agent snapshot.
    pub fn load_piece(&mut self, bytes: &[u8]) -> Result<(), LoadError> {
        self.begun = true;
        let assembly = self.assembly.get_or_insert_default();
        assembly.add_piece(&mut self.tree, bytes).map_err(LoadError::Assembly)
    }

    /// Loads several pieces into preallocated memory. Fill `chunks` again before the next call.
    pub fn load_pieces<'a>(
        &mut self,
        mut pieces: impl Iterator<Item = &'a [u8]>,
        chunks: &mut PreallocatedChunks,
    ) -> Result<(), LoadError> {
        self.begun = true;
        let assembly = self.assembly.get_or_insert_default();
        self.tree
            .with_preallocated(chunks, |tree| {
                pieces.try_for_each(|bytes| assembly.add_piece(tree, bytes))
            })
            .map_err(LoadError::Assembly)
    }

    /// Loads a session from a ZooKeeper snapshot.
    pub fn load_session(&mut self, session: i64, timeout_ms: i32) {
        self.begun = true;
        self.sessions.insert(session, timeout_ms);
    }

    /// Loads a jute-encoded ACL from a ZooKeeper snapshot.
    pub fn load_acl(&mut self, number: i64, list: &[u8]) -> Result<(), LoadError> {
        self.begun = true;
        let list = AclList::scan(&mut Reader::new(list))
            .map_err(|source| LoadError::InvalidAcl { number, source })?;
        self.acls.insert(number, self.tree.acls.intern(list.bytes()));
        Ok(())
    }

    /// Loads a znode from a ZooKeeper snapshot. Its parent must already be loaded. An `acl` of -1
    /// means the open ACL.
    ///
    /// ZooKeeper writes its ACL table before the znodes and keeps accepting writes in between, so a
    /// znode can refer to an ACL that the table lacks. Such a znode denies all access until
    /// replaying the log supplies its ACL.
    pub fn load_znode(
        &mut self,
        path: &str,
        data: Option<&[u8]>,
        acl: i64,
        stat: &StatPersisted,
    ) -> Result<(), LoadError> {
        self.begun = true;
        let acl = match acl {
            -1 => acl_table::OPEN,
            number => match self.acls.get(&number) {
                Some(number) => *number,
                None => {
                    self.without_acl.insert(path.to_owned());
                    self.tree.acls.intern(&deny_all_acl())
                }
            },
        };
        self.tree
            .load(path, data, acl, stat)
            .map_err(|code| LoadError::InvalidZnode { path: path.to_owned(), code })?;
        Ok(())
    }

    /// Finishes loading a snapshot, and verifies that it is complete and was taken at `zxid`.
    pub fn snapshot_end(&mut self, zxid: Zxid) -> Result<(), LoadError> {
        if let Some(assembly) = self.assembly.take() {
            if !assembly.is_complete() {
                return Err(LoadError::MissingEndMarker);
            }
            let actual = assembly.head().expect("a complete snapshot has a header").zxid;
            if actual != zxid {
                return Err(LoadError::WrongSnapshotZxid { actual, expected: zxid });
            }
            self.sessions.extend(assembly.sessions);
        }
        if self.tree.is_empty() {
            return Err(LoadError::MissingRoot);
        }
        self.tree.reclassify_ephemerals(&self.sessions);
        self.tree.mark_applied(zxid);
        if self.in_ensemble {
            self.recent.reset(zxid);
        }
        Ok(())
    }

    /// Returns the paths of znodes whose ACL is in neither the snapshot nor the log replayed so
    /// far. ZooKeeper fails every request for such a znode, but we let the superuser set a new ACL.
    pub fn without_acl(&self) -> Vec<&str> {
        let deny_all = deny_all_acl();
        let denies_all = |path: &&str| {
            self.tree.find(path).is_some_and(|number| {
                self.tree.acls.bytes(self.tree.node(number).acl) == deny_all.as_slice()
            })
        };
        self.without_acl.iter().map(String::as_str).filter(denies_all).collect()
    }

    /// Returns the partially loaded tree.
    pub fn tree(&self) -> &DataTree {
        &self.tree
    }

    /// Skips digest checks before `zxid`, because a ZooKeeper snapshot is fuzzy up to that point.
    pub fn compare_from(&mut self, zxid: Zxid) {
        self.compare_from = zxid;
    }

    /// Replays a transaction that follows the snapshot.
    pub fn replay_txn(&mut self, zxid: Zxid, bytes: &[u8]) -> Result<(), LoadError> {
        let txn = Txn::decode(bytes).map_err(|source| LoadError::InvalidTxn { zxid, source })?;
        if txn.header.zxid != zxid {
            return Err(LoadError::WrongTxnZxid { actual: txn.header.zxid, expected: zxid });
        }

        self.begin();
        self.tree.replaying = true;
        self.replay(&txn.header, &txn.body);
        self.tree.mark_applied(zxid);
        self.replayed += 1;
        if self.in_ensemble {
            self.recent.push_replayed(zxid, bytes);
        }

        if let Some(digest) = txn.digest {
            let differs = self.digest_enabled && digest != self.tree.digest();
            if differs && zxid >= self.compare_from {
                let (first, count) = self.mismatches.unwrap_or((zxid, 0));
                self.mismatches = Some((first, count + 1));
            }
        }
        Ok(())
    }

    /// Prepares the tree for replay, starting from a new database if no snapshot was loaded.
    fn begin(&mut self) {
        if !self.begun {
            self.begun = true;
            self.tree = DataTree::fresh(self.seed, self.emulate_353);
        }
        self.tree.order_children();
    }

    fn replay(&mut self, header: &TxnHeader, body: &TxnBody<'_>) {
        match body {
            TxnBody::CreateSession(timeout_ms) => {
                self.sessions.insert(header.session, *timeout_ms);
            }
            TxnBody::CloseSession(_) => {
                self.sessions.remove(&header.session);
            }
            _ => {}
        }
        replay(&mut self.tree, header, body);
    }

    /// Returns the loaded state, which is a new database if nothing was loaded.
    pub fn finish(mut self) -> LoadedState {
        self.begin();
        self.tree.replaying = false;
        for path in ["/zookeeper", "/zookeeper/quota", "/zookeeper/config"] {
            if self.tree.find(path).is_none() {
                self.add_reserved(path);
            }
        }
        self.tree.restore_quotas();
        // This is repeated here because a database from the leader does not use `snapshot_end`.
        self.tree.reclassify_ephemerals(&self.sessions);

        // For a database received from the leader, the caller sets the zxid.
        let last = self.tree.last_zxid();
        let is_cache_current = self.in_ensemble && self.recent.last() == last;
        LoadedState {
            needs_repair: false,
            txn_cache: if is_cache_current { self.recent } else { self.recent.emptied(last) },
            tree: self.tree,
            sessions: self.sessions,
            epochs: StoredEpochs::default(),
            txns_replayed: self.replayed,
            mismatches: self.mismatches,
        }
    }

    /// Adds a missing reserved znode. For example, ZooKeeper 3.4 has no `/zookeeper/config`.
    fn add_reserved(&mut self, path: &str) {
        let mut acl = acl_table::OPEN;
        let mut stat = StatPersisted::default();
        if path == "/zookeeper/config" {
            let mut list = Vec::new();
            let read = Acl::new(zk_wire::perms::READ, "world", "anyone");
            Acl::encode_list(&[read], &mut list);
            acl = self.tree.acls.intern(&list);
            stat.aversion = -1;
        }
        self.tree.load(path, Some(b""), acl, &stat).expect("parents are inserted first");
    }
}

/// The reason why a snapshot or a transaction cannot be loaded.
#[derive(Debug)]
pub enum LoadError {
    Assembly(SnapshotAssemblyError),
    /// A record is malformed. The caller adds the record's location to the message.
    Decode(DecodeError),
    InvalidAcl {
        number: i64,
        source: DecodeError,
    },
    InvalidZnode {
        path: String,
        code: Code,
    },
    InvalidTxn {
        zxid: Zxid,
        source: DecodeError,
    },
    MissingEndMarker,
    MissingRoot,
    WrongSnapshotZxid {
        actual: Zxid,
        expected: Zxid,
    },
    WrongTxnZxid {
        actual: Zxid,
        expected: Zxid,
    },
}

impl fmt::Display for LoadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Assembly(error) => write!(f, "{error}"),
            Self::Decode(error) => write!(f, "{error}"),
            Self::InvalidAcl { number, source } => {
                write!(f, "cannot decode ACL {number}: {source}")
            }
            Self::InvalidZnode { path, code } => write!(f, "cannot load znode {path:?}: {code}"),
            Self::InvalidTxn { zxid, source } => {
                write!(f, "cannot decode transaction {zxid}: {source}")
            }
            Self::MissingEndMarker => f.write_str("the snapshot has no end marker"),
            Self::MissingRoot => f.write_str("the snapshot has no root znode"),
            Self::WrongSnapshotZxid { actual, expected } => {
                write!(f, "the snapshot was taken at zxid {actual}, but is named {expected}")
            }
            Self::WrongTxnZxid { actual, expected } => {
                write!(f, "log record {expected} contains transaction {actual}")
            }
        }
    }
}

impl std::error::Error for LoadError {}

#[cfg(test)]
mod tests {
    use zk_wire::{Op, Writer};

    use super::*;
    use crate::txn::encode_create;

    fn list(perms: i32, id: &str) -> Vec<u8> {
        let mut list = Vec::new();
        Acl::encode_list(&[Acl::new(perms, "digest", id)], &mut list);
        list
    }

    fn txn(zxid: i64, op: Op, body: impl FnOnce(&mut Vec<u8>)) -> (Zxid, Vec<u8>) {
        let mut bytes = Vec::new();
        TxnHeader { session: 1, cxid: 1, zxid: Zxid(zxid), time_ms: 1, op }.encode(&mut bytes);
        body(&mut bytes);
        (Zxid(zxid), bytes)
    }

    /// Goal: an ACL that is missing from the snapshot comes from the log. If the log lacks it too,
    /// only the superuser can access the znode.
    /// Method: load four znodes with missing ACLs. The log creates the first, sets the ACL of the
    /// second, deletes the third and does not mention the fourth.
    #[test]
    fn an_acl_that_the_snapshot_lacks_comes_from_the_log_or_permits_nothing() {
        let mut loader = StateLoader::new(&Config::default());
        let stat = StatPersisted::default();
        loader.load_acl(1, &list(31, "old")).unwrap();
        let znodes = [("", -1), ("/old", 1), ("/made", 2), ("/set", 3), ("/gone", 4), ("/lost", 5)];
        for (path, acl) in znodes {
            loader.load_znode(path, Some(b"x"), acl, &stat).unwrap();
        }
        loader.snapshot_end(Zxid(5)).unwrap();
        assert_eq!(loader.without_acl(), ["/gone", "/lost", "/made", "/set"]);
        let txns = [
            txn(6, Op::CREATE, |out| {
                encode_create(out, Op::CREATE, "/made", None, &list(1, "ann"), false, 1, 0);
            }),
            txn(7, Op::SET_ACL, |out| {
                out.put_string("/set");
                out.extend_from_slice(&list(3, "bob"));
                out.put_int(1);
            }),
            txn(8, Op::DELETE, |out| out.put_string("/gone")),
        ];
        for (zxid, bytes) in &txns {
            loader.replay_txn(*zxid, bytes).unwrap();
        }
        assert_eq!(loader.without_acl(), ["/lost"]);
        let tree = loader.finish().tree;
        let acl = |path| tree.acls.list(tree.node(tree.find(path).unwrap()).acl).to_vec();
        assert_eq!(acl("/old"), [Acl::new(31, "digest", "old")]);
        assert_eq!(acl("/made"), [Acl::new(1, "digest", "ann")]);
        assert_eq!(acl("/set"), [Acl::new(3, "digest", "bob")]);
        assert_eq!(acl("/lost"), [Acl::new(0, "world", "anyone")]);
    }

    /// Goal: ephemeral znodes from ZooKeeper server 255 are deleted with their session, while real
    /// TTL znodes are unaffected.
    #[test]
    fn an_owner_that_looks_like_a_ttl_may_be_a_session() {
        let session = crate::tree::ZnodeKind::ttl_owner(0x1e_9c51_0000);
        let mut loader = StateLoader::new(&Config::default());
        loader.load_session(session, 1000);
        for (path, ephemeral_owner) in [("", 0), ("/saved", session), ("/ttl", session + 1)] {
            loader
                .load_znode(
                    path,
                    None,
                    -1,
                    &StatPersisted { ephemeral_owner, ..Default::default() },
                )
                .unwrap();
        }
        loader.snapshot_end(Zxid(1)).unwrap();
        let op = zk_wire::Op::CREATE;
        let mut txn = Vec::new();
        let header = TxnHeader { session, cxid: 0, zxid: Zxid(2), time_ms: 0, op };
        header.encode(&mut txn);
        crate::txn::encode_create(&mut txn, op, "/logged", None, &deny_all_acl(), true, 1, 0);
        loader.replay_txn(Zxid(2), &txn).unwrap();
        assert_eq!(loader.tree.stat(loader.tree.find("/saved").unwrap()).ephemeral_owner, session);
        loader.replay(&header, &TxnBody::CloseSession(None));
        let tree = &loader.tree;
        assert_eq!((tree.len(), tree.ephemeral_count(), tree.reapable().count()), (2, 0, 1));
    }
}
