//! Writes a stream of znodes in batches, for `import`, `cp`, `mv` and `undelete`.
//!
//! Parents must come before their children. Each batch is sent as one multi. If the multi fails or
//! is too large, its znodes are written individually, which also identifies the znode at fault.
//!
//! A multi cannot set a sequence counter or a version, so znodes that need one get a separate
//! request. These requests are pipelined unless an existing znode among them must stop the copy.
//!
//! No step exposes data to a client that the final ACL excludes. See [`crate::tree::interim_acl`].

mod existing;

use zk_wire::{Acl, Code, perms};
use zkclient::calls::Mode;
use zkclient::multi::{Outcome, Write};

use self::existing::{AclUpdateOrder, ExistingZnode};
use crate::base::failure::{CommandFailure, Result, exit, misuse};
use crate::output::printer::print_notice;
use crate::session::client_session::ClientSession;
use crate::tree::interim_acl::{AWAITS_CHILDREN, AWAITS_DATA, grants_everyone, is_interim};
use crate::tree::pipeline::pipelined;
use crate::tree::restricted_parents::check_without_login;
use crate::tree::sequence_counters::{self, SequenceCounters};
use crate::tree::subtree::ZnodeRecord;

/// The maximum number of znodes to write in one transaction.
pub const BATCH_ZNODES_MAX: usize = 200;

/// The size limit of a batch, which stays well below the server's default request limit of 1 MB.
pub const BATCH_BYTES_MAX: usize = 200 << 10;

/// The smallest data size for which a lost connection is attributed to an oversized request.
const LARGE_BYTES_MIN: usize = 16 << 10;

/// The action to take for a znode that already exists at the destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnExistingZnode {
    /// Fail with an error.
    Refuse,
    /// Replace the znode's data and ACL.
    Overwrite,
    /// Leave the znode unchanged.
    Skip,
}

/// The outcome of writing a subtree.
#[derive(Debug, Default)]
pub struct WriteSummary {
    /// The number of znodes that were created or overwritten.
    pub written: u64,
    /// The number of existing znodes that were left unchanged.
    pub skipped: u64,
    /// Whether a counter is so low that a sequential create can fail.
    pub has_low_counter: bool,
    /// In a dry run, the action and the path of each write that was left out.
    pub plan: Option<Vec<(&'static str, String)>>,
}

/// A znode queued for writing, with the initial version and counter to create it with.
struct BatchEntry {
    path: String,
    node: ZnodeRecord,
    /// Whether the znode has children to be written, and its ACL may prevent creating them.
    blocks_children: bool,
}

impl BatchEntry {
    /// Returns whether the znode is written with an ordinary create rather than `restoreZnode`.
    fn is_plain(&self) -> bool {
        (self.node.version == 0 && self.node.counter == 0) || !self.can_be_restored()
    }

    fn can_be_restored(&self) -> bool {
        self.node.mode != Mode::Ephemeral && !self.node.mode.is_sequential()
    }
}

/// A batching writer that recreates znodes through a session.
pub struct SubtreeWriter<'a> {
    /// The caller's session.
    caller: &'a ClientSession,
    /// The session used for writes. It is switched to an authenticated session when an interim ACL
    /// requires one.
    conn: &'a ClientSession,
    existing: OnExistingZnode,
    with_acl: bool,
    with_versions: bool,
    counters: SequenceCounters,
    /// Whether the server supports `restoreZnode`, or `None` before the first attempt.
    can_restore: Option<bool>,
    batch: Vec<BatchEntry>,
    bytes: usize,
    /// Whether `conn` is authenticated, or `None` if no login has been needed yet.
    has_login: Option<bool>,
    /// The znodes whose versions have overflowed, which no server can restore.
    overflowed: Vec<String>,
    /// The znodes that get their final ACL at the end.
    deferred_acls: Vec<(String, Vec<Acl>)>,
    summary: WriteSummary,
}

impl<'a> SubtreeWriter<'a> {
    /// Creates a writer. If `with_acl` is false, new znodes are open to everyone and existing
    /// znodes keep their ACLs.
    pub fn new(
        conn: &'a ClientSession,
        existing: OnExistingZnode,
        with_acl: bool,
        with_versions: bool,
        counters: SequenceCounters,
    ) -> SubtreeWriter<'a> {
        SubtreeWriter {
            caller: conn,
            conn,
            existing,
            with_acl,
            with_versions,
            counters,
            can_restore: None,
            batch: Vec::new(),
            bytes: 0,
            has_login: None,
            overflowed: Vec::new(),
            deferred_acls: Vec::new(),
            summary: WriteSummary::default(),
        }
    }

    /// Makes the writer only record its plan in the summary, if `is_dry_run` is set.
    pub fn dry_run(mut self, is_dry_run: bool) -> SubtreeWriter<'a> {
        self.summary.plan = is_dry_run.then(Vec::new);
        self
    }

    /// Queues a znode to be written at the absolute `path`.
    pub fn put(&mut self, path: String, mut node: ZnodeRecord) -> Result<()> {
        if let Some(last) = self.batch.last_mut() {
            let is_parent = last.path == crate::base::error_messages::parent(&path);
            last.blocks_children = is_parent && !grants_everyone(&last.node.acl, perms::CREATE);
        }
        let acl_bytes: usize = node.acl.iter().map(|entry| entry.id.id().len() + 24).sum();
        let bytes = path.len() + node.data.as_ref().map_or(0, Vec::len) + acl_bytes;
        if self.batch.len() >= BATCH_ZNODES_MAX
            || self.bytes + bytes > BATCH_BYTES_MAX
            || path == "/"
        {
            self.flush()?;
        }

        if !self.with_acl {
            node.acl = Acl::open();
        }
        if !self.with_versions {
            node.version = 0;
        }
        if node.version < 0 {
            self.overflowed.push(format!("{path} ({})", node.version));
            node.version = 0;
        }
        if node.acl.iter().any(|entry| entry.id.scheme() == "auth") {
            self.log_in()?;
            if !std::ptr::eq(self.conn, self.caller) {
                return misuse(format!(
                    "the ACL of {path} uses the auth scheme, which needs a login; add --auth or \
                     --user"
                ));
            }
        }

        node.counter = self.counters.initial_counter(&path, node.counter);
        if path == "/" && self.put_root(&node)? {
            return Ok(());
        }
        self.bytes += bytes;
        self.batch.push(BatchEntry { path, node, blocks_children: false });
        Ok(())
    }

    /// Finishes a znode that an earlier writer has left with an interim ACL.
    pub fn put_unfinished(&mut self, path: String, node: ZnodeRecord) -> Result<()> {
        let (acl, stat) = self.conn.get_acl(&path)?;
        if stat.data_length == 0 && is_interim(&acl, &node.acl, AWAITS_DATA) {
            self.conn.set(&path, node.data.as_deref(), stat.version)?;
        }
        self.deferred_acls.push((path, node.acl));
        Ok(())
    }

    /// Writes the remaining znodes, unless `read_result` is an error. The final ACLs are set in
    /// either case.
    pub fn finish(mut self, read_result: Result<()>) -> Result<WriteSummary> {
        let written = read_result.and_then(|()| self.flush()).and_then(|()| self.settle_counters());
        let deferred = std::mem::take(&mut self.deferred_acls);
        let acls_set =
            self.set_acls(deferred.iter().map(|(path, acl)| (path.as_str(), acl.as_slice())));

        match (written.and(acls_set), self.summary.written) {
            (Ok(()), _) if std::ptr::eq(self.conn, self.caller) => Ok(self.summary),
            // Make the writes visible to the caller's session, which may use a different server.
            (Ok(()), _) => self.caller.sync("/").map(|()| self.summary),
            (Err(failure), 0) => Err(failure),
            (Err(failure), count) => Err(CommandFailure {
                message: format!("{failure} ({count} znodes were written)"),
                ..failure
            }),
        }
    }

    fn settle_counters(&mut self) -> Result<()> {
        if self.summary.plan.is_some() {
            return Ok(());
        }
        if self.with_versions && self.can_restore == Some(false) {
            print_notice(
                "versions are not preserved, because the server or its leader does not run a \
                 recent enough zk-agent",
            );
        }
        let message = "versions that have overflowed cannot be restored, and start again at 0";
        sequence_counters::warn_about_paths(std::mem::take(&mut self.overflowed), message, "");
        self.summary.has_low_counter = self.counters.raise_low_counters(self.conn)?;
        Ok(())
    }

    /// Writes the root znode, deferring its ACL until the end.
    ///
    /// The root always exists, so it is treated as new if it has no data and an open ACL. Returns
    /// false if the root is a missing chroot, which must be created like any other znode.
    fn put_root(&mut self, node: &ZnodeRecord) -> Result<bool> {
        if self.conn.exists("/", false)?.is_none() {
            return Ok(false);
        }

        let (data, _) = self.conn.get("/", false)?;
        let (acl, _) = self.conn.get_acl("/")?;
        let has_other_data = data != node.data && data.as_ref().is_some_and(|old| !old.is_empty());
        let has_other_acl = self.with_acl && acl != node.acl && acl != Acl::open();
        match self.existing {
            OnExistingZnode::Refuse if has_other_data || has_other_acl => {
                return Err(already_exists("/"));
            }
            OnExistingZnode::Skip => self.summary.skipped += 1,
            _ if let Some(plan) = &mut self.summary.plan => {
                let differs = data != node.data || self.with_acl && acl != node.acl;
                plan.extend(differs.then(|| ("overwrite", "/".to_owned())));
            }
            _ => {
                if self.overwrite("/", node)? {
                    self.deferred_acls.push(("/".to_owned(), node.acl.clone()));
                }
                self.summary.written += 1;
            }
        }
        Ok(true)
    }

    /// Writes the queued znodes.
    pub fn flush(&mut self) -> Result<()> {
        let batch = std::mem::take(&mut self.batch);
        self.bytes = 0;
        if self.summary.plan.is_some() {
            return self.extend_plan(batch);
        }
        let is_restored =
            !batch.iter().all(BatchEntry::is_plain) && self.can_restore != Some(false);
        let refuses = self.existing == OnExistingZnode::Refuse;
        let may_pipeline =
            self.can_restore == Some(true) && batch.iter().all(BatchEntry::can_be_restored);
        if is_restored && batch.len() > 1 && (may_pipeline || !refuses) {
            let existing = self.probe_existing(&batch)?;
            if !refuses && existing.iter().all(Option::is_some) {
                return self.write_run(&batch, existing);
            }
            if may_pipeline && (!refuses || existing.iter().all(Option::is_none)) {
                return self.restore_all(&batch);
            }
        }
        // A multi cannot contain a znode that must be restored.
        for run in batch.chunk_by(|a, b| !is_restored || a.is_plain() && b.is_plain()) {
            let existing = if refuses || run.len() == 1 {
                vec![None; run.len()]
            } else {
                self.probe_existing(run)?
            };
            self.write_run(run, existing)?;
        }
        Ok(())
    }

    /// Writes `run` in one multi if possible, and otherwise one znode at a time.
    fn write_run(
        &mut self,
        run: &[BatchEntry],
        existing: Vec<Option<ExistingZnode>>,
    ) -> Result<()> {
        if run.len() == 1 || !self.write_as_multi(run, existing)? {
            for entry in run {
                self.write_one(entry)?;
            }
        }
        Ok(())
    }

    /// Pipelines a `restoreZnode` request for each entry, and then retries rejected entries
    /// individually.
    fn restore_all(&mut self, batch: &[BatchEntry]) -> Result<()> {
        let mut replies = Vec::new();
        for entry @ BatchEntry { path, node, .. } in batch {
            let initial_acl = self.initial_acl(entry)?;
            let acl = initial_acl.as_ref().unwrap_or(&node.acl);
            let data = node.data.as_deref();
            let numbers = (node.version, node.counter);
            replies.push(self.conn.start_restore(path, data, acl, node.mode, numbers)?);
        }

        let mut refused = Vec::new();
        for (entry, reply) in batch.iter().zip(replies) {
            match reply.wait() {
                Ok(()) => self.on_written(entry, self.has_initial_acl(entry)),
                Err(failure) if failure.code.is_some() => refused.push(entry),
                Err(failure) => return Err(failure),
            }
        }
        for entry in refused {
            self.write_one(entry)?;
        }
        Ok(())
    }

    fn on_written(&mut self, entry: &BatchEntry, needs_acl: bool) {
        if needs_acl {
            self.deferred_acls.push((entry.path.clone(), entry.node.acl.clone()));
        }
        self.summary.written += 1;
    }

    /// Writes the batch in one multi. Returns whether that succeeded.
    fn write_as_multi(
        &mut self,
        batch: &[BatchEntry],
        changes: Vec<Option<ExistingZnode>>,
    ) -> Result<bool> {
        let initial_acls = batch.iter().map(|entry| self.initial_acl(entry));
        let initial_acls = initial_acls.collect::<Result<Vec<_>>>()?;
        let overwrites = self.existing == OnExistingZnode::Overwrite;
        let mut existing = changes.iter().flatten();
        if overwrites && existing.any(|znode| znode.acl_change == AclUpdateOrder::BeforeData) {
            return Ok(false);
        }

        let mut writes: Vec<Write<'_>> = Vec::new();
        for (index, BatchEntry { path, node, .. }) in batch.iter().enumerate() {
            let data = node.data.as_deref();
            if changes[index].is_none() {
                let acl = initial_acls[index].as_ref().unwrap_or(&node.acl);
                writes.push(Write::Create { path, data, acl, mode: node.mode });
            } else if overwrites && changes[index].is_some_and(|znode| !znode.has_same_data) {
                writes.push(Write::Set(path, data, -1));
            }
        }
        let is_done = |outcome: &Outcome| !matches!(outcome, Outcome::Failed(_));
        if !writes.is_empty() {
            match self.conn.multi(&writes) {
                Ok(outcomes) if outcomes.iter().all(is_done) => {}
                Err(failure) if !is_too_large(&failure) => return Err(failure),
                _ => return Ok(false),
            }
        }
        let skipped = if overwrites { 0 } else { batch.len() - writes.len() };
        self.summary.written += (batch.len() - skipped) as u64;
        self.summary.skipped += skipped as u64;

        let mut immediate_acls = Vec::new();
        for (entry, change) in batch.iter().zip(changes) {
            let needs_acl = match change {
                Some(znode) => znode.acl_change != AclUpdateOrder::Unchanged && overwrites,
                None => self.has_initial_acl(entry),
            };
            if needs_acl && entry.blocks_children {
                self.deferred_acls.push((entry.path.clone(), entry.node.acl.clone()));
            } else if needs_acl {
                immediate_acls.push((entry.path.as_str(), entry.node.acl.as_slice()));
            }
        }
        self.set_acls(immediate_acls.into_iter())?;
        Ok(true)
    }

    fn write_one(&mut self, entry: &BatchEntry) -> Result<()> {
        let BatchEntry { path, node, .. } = entry;
        let initial_acl = self.initial_acl(entry)?;
        let acl = initial_acl.as_ref().unwrap_or(&node.acl);
        let created = match self.create(entry, acl) {
            Err(failure) if self.was_too_large(entry, &failure) => self.create_then_set(entry),
            created => created.map(|()| initial_acl.is_some()),
        };

        let needs_acl = match created {
            Ok(needs_acl) => needs_acl,
            // The server checks the parent's ACL first, so a permission error can hide an existing
            // znode.
            Err(failure)
                if !failure.is_node_exists() && !self.may_exist_despite(path, &failure) =>
            {
                return Err(failure);
            }
            Err(_) if self.existing == OnExistingZnode::Refuse => return Err(already_exists(path)),
            Err(_) if self.existing == OnExistingZnode::Skip => {
                self.summary.skipped += 1;
                return Ok(());
            }
            Err(_) => self.overwrite(path, node)?,
        };
        self.on_written(entry, needs_acl);
        Ok(())
    }

    /// Creates a znode with its version and counter. Falls back to an ordinary create if the server
    /// does not support `restoreZnode`.
    fn create(&mut self, entry: &BatchEntry, acl: &[Acl]) -> Result<()> {
        let BatchEntry { path, node, .. } = entry;
        let data = node.data.as_deref();
        if self.can_restore != Some(false) && !entry.is_plain() {
            match self.conn.restore(path, data, acl, node.mode, (node.version, node.counter)) {
                Err(failure) if failure.code == Some(Code::UNIMPLEMENTED) => {
                    self.can_restore = Some(false)
                }
                Err(failure) => return Err(failure),
                Ok(()) => {
                    self.can_restore = Some(true);
                    return Ok(());
                }
            }
            // ZooKeeper closes the connection after an unknown operation, so the next request may
            // be lost. Use a harmless read to wait for the new connection.
            self.conn.exists("/", false).or_else(|_| self.conn.exists("/", false)).ok();
        }
        self.conn.create(path, data, acl, node.mode)?;
        Ok(())
    }

    fn was_too_large(&self, entry: &BatchEntry, failure: &CommandFailure) -> bool {
        // ZooKeeper closes the connection instead of replying, so the next request may be lost too.
        let is_large = entry.node.data.as_ref().is_some_and(|data| data.len() >= LARGE_BYTES_MIN);
        let reconnects = || self.conn.sync("/").or_else(|_| self.conn.sync("/")).is_ok();
        // If the create succeeded after all, a retry would mistake the znode for an existing one.
        let may_retry = || {
            self.existing == OnExistingZnode::Overwrite
                || self.conn.exists(&entry.path, false) == Ok(None)
        };
        !entry.node.mode.is_sequential()
            && (is_too_large(failure)
                || is_large
                    && failure.exit_code == exit::UNREACHABLE
                    && reconnects()
                    && may_retry())
    }

    /// Creates an empty znode and then sets its data, because a set request has less overhead than
    /// a create request. Returns whether the znode still needs its final ACL.
    fn create_then_set(&mut self, entry: &BatchEntry) -> Result<bool> {
        let BatchEntry { path, node, .. } = entry;
        let acl = self.with_own_entry(node.acl.clone(), AWAITS_DATA)?;
        let empty = ZnodeRecord { data: None, version: (node.version - 1).max(0), ..node.clone() };
        self.create(&BatchEntry { path: path.clone(), node: empty, blocks_children: false }, &acl)?;
        self.conn.set(path, node.data.as_deref(), -1).inspect_err(|_| {
            // Remove the empty znode so that it is not mistaken for a copy. Only the original error
            // is reported.
            let _ = self.conn.delete(path, -1).or_else(|_| self.conn.delete(path, -1));
        })?;
        Ok(acl != node.acl)
    }

    fn may_exist_despite(&self, path: &str, failure: &CommandFailure) -> bool {
        failure.exit_code == exit::NO_AUTH && !matches!(self.conn.exists(path, false), Ok(None))
    }

    /// Returns an interim ACL for a znode whose final ACL may prevent creating its children.
    fn initial_acl(&mut self, entry: &BatchEntry) -> Result<Option<Vec<Acl>>> {
        if !entry.blocks_children || entry.node.mode == Mode::Ephemeral {
            return Ok(None);
        }
        if !self.log_in()? {
            check_without_login(self.conn, &entry.path, &entry.node.acl)?;
            return Ok(None);
        }
        self.with_own_entry(entry.node.acl.clone(), AWAITS_CHILDREN).map(Some)
    }

    fn has_initial_acl(&self, entry: &BatchEntry) -> bool {
        entry.blocks_children && self.has_login == Some(true)
    }

    /// Adds an ACL entry for this session's login. An `ip` entry would be unsafe, because it would
    /// also match other users on the same host.
    fn with_own_entry(&mut self, mut acl: Vec<Acl>, own_perms: i32) -> Result<Vec<Acl>> {
        // The final ACLs must be set even after an interrupt, so waits must not be canceled.
        crate::base::interrupt::set_waits_cancelable(false);
        if self.log_in()? {
            acl.push(Acl::new(own_perms, "auth", ""));
        }
        Ok(acl)
    }

    /// Switches to an authenticated session if possible, and returns whether that succeeded.
    fn log_in(&mut self) -> Result<bool> {
        if self.has_login.is_none() {
            let session = self.caller.logged_in()?;
            self.has_login = Some(session.is_some());
            self.conn = session.unwrap_or(self.caller);
            self.conn.sync("/")?;
        }
        Ok(self.has_login == Some(true))
    }

    /// Sets ACLs with pipelined requests, because a multi cannot contain `setACL` operations.
    fn set_acls<'b>(&self, acls: impl Iterator<Item = (&'b str, &'b [Acl])>) -> Result<()> {
        let start = |&(path, acl): &(&str, &[Acl])| self.conn.start_set_acl(path, acl);
        pipelined(acls.map(Ok), |_| 0, start).try_for_each(|started| started?.1.wait().map(drop))
    }
}

/// Returns whether `failure` has the error code that zk-agent sends for an oversized request.
pub fn is_too_large(failure: &CommandFailure) -> bool {
    failure.code == Some(Code::CONNECTION_LOSS)
}

fn already_exists(path: &str) -> CommandFailure {
    let message = format!(
        "{path} already exists; use --skip to keep existing znodes, or --overwrite to \
         replace them"
    );
    CommandFailure::new(exit::EXISTS, message)
}
