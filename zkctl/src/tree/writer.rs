//! Writes a stream of znodes, parents first, in batches: the target of import, cp, mv and undelete.
//!
//! A batch is one multi. If that fails, or would be too large, its znodes are written one by one,
//! which also finds the znode that an error is about. A multi cannot hold a counter or a version: such
//! znodes get a request each, which are pipelined where existing znodes are no error.
//!
//! No step gives another client access to data that the final ACL denies it; see [`interim_acl`].

use zk_wire::{Acl, Code, perms};
use zkclient::calls::Mode;
use zkclient::multi::{Outcome, Write};

use crate::base::failure::{Failure, Result, exit};
use crate::output::printer::remark;
use crate::session::conn::Conn;
use crate::tree::counters::{self, Counters};
use crate::tree::interim_acl::{
    self, AWAITS_CHILDREN, AWAITS_DATA, is_interim, lets_all, reveals_more,
};
use crate::tree::subtree::Node;

/// Znodes that are written in one transaction.
const BATCH_ZNODES_MAX: usize = 200;

/// A batch ends at this many bytes: servers refuse requests of 1 MB.
const BATCH_BYTES_MAX: usize = 200 << 10;

/// A connection that is lost during a smaller create was not closed because of the request's size.
const LARGE_BYTES_MIN: usize = 16 << 10;

/// What happens to znodes that are there already.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Existing {
    /// It is an error.
    Refuse,
    /// Their data and ACL are set.
    Overwrite,
    /// They stay as they are.
    Skip,
}

/// How many znodes a copy has handled.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counts {
    /// Znodes that were created or set.
    pub written: u64,
    /// Znodes that were left as they are.
    pub skipped: u64,
    /// Whether a counter is so low that a sequential create can fail.
    pub has_low_counter: bool,
}

/// A znode that waits in the batch, with the version and the counter that it is created with.
struct BatchEntry {
    path: String,
    node: Node,
    /// Children follow it, and its ACL may forbid this session to create them.
    blocks_children: bool,
}

impl BatchEntry {
    fn is_plain(&self) -> bool {
        (self.node.version == 0 && self.node.counter == 0) || !self.can_be_restored()
    }

    fn can_be_restored(&self) -> bool {
        self.node.mode != Mode::Ephemeral && !self.node.mode.is_sequential()
    }
}

/// How the ACL of an existing znode compares with its final ACL.
#[derive(Clone, Copy, PartialEq, Eq)]
enum AclChange {
    Unchanged,
    /// The data can be written before the ACL is set.
    AfterData,
    /// The current ACL could reveal the new data.
    BeforeData,
}

/// Writes znodes to a session.
pub struct Writer<'a> {
    /// The caller's session.
    caller: &'a Conn,
    /// The session that writes. It becomes one with a login when an interim ACL needs that.
    conn: &'a Conn,
    existing: Existing,
    with_acl: bool,
    with_versions: bool,
    counters: Counters,
    /// Whether the server knows restoreZnode; `None` until that has been tried.
    can_restore: Option<bool>,
    batch: Vec<BatchEntry>,
    bytes: usize,
    /// Whether `conn` has a login; `None` until one is needed.
    has_login: Option<bool>,
    /// The znodes whose versions have overflowed, which no server can restore.
    overflowed: Vec<String>,
    /// The znodes that get their final ACL at the end.
    deferred_acls: Vec<(String, Vec<Acl>)>,
    counts: Counts,
}

impl<'a> Writer<'a> {
    /// Without `with_acl`, new znodes are open to everyone and existing ones keep their ACLs.
    pub fn new(
        conn: &'a Conn,
        existing: Existing,
        with_acl: bool,
        with_versions: bool,
        counters: Counters,
    ) -> Writer<'a> {
        Writer {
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
            counts: Counts::default(),
        }
    }

    /// Adds a znode, with its full path.
    pub fn put(&mut self, path: String, mut node: Node) -> Result<()> {
        if let Some(last) = self.batch.last_mut() {
            let is_parent = last.path == crate::base::reasons::parent(&path);
            last.blocks_children = is_parent && !lets_all(&last.node.acl, perms::CREATE);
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
                return Err(Failure::usage(format!(
                    "the ACL of {path} has the scheme auth, which needs a login; give --auth or --user"
                )));
            }
        }

        node.counter = self.counters.first(&path, node.counter);
        if path == "/" && self.put_root(&node)? {
            return Ok(());
        }
        self.bytes += bytes;
        self.batch.push(BatchEntry { path, node, blocks_children: false });
        Ok(())
    }

    /// Finishes a znode that an earlier writer has left with an interim ACL.
    pub fn put_unfinished(&mut self, path: String, node: Node) -> Result<()> {
        let (acl, stat) = self.conn.get_acl(&path)?;
        if stat.data_length == 0 && is_interim(&acl, &node.acl, AWAITS_DATA) {
            self.conn.set(&path, node.data.as_deref(), stat.version)?;
        }
        self.deferred_acls.push((path, node.acl));
        Ok(())
    }

    /// Writes what is left, unless `read` has failed, and sets the final ACLs in either case.
    pub fn finish(mut self, read_result: Result<()>) -> Result<Counts> {
        let written = read_result.and_then(|()| self.flush()).and_then(|()| self.settle_counters());
        let deferred = std::mem::take(&mut self.deferred_acls);
        let acls_set = deferred.chunks(BATCH_ZNODES_MAX).try_for_each(|acls| {
            self.set_acls(acls.iter().map(|(path, acl)| (path.as_str(), acl.as_slice())))
        });

        match (written.and(acls_set), self.counts.written) {
            (Ok(()), _) if std::ptr::eq(self.conn, self.caller) => Ok(self.counts),
            // The two sessions may be connected to different servers.
            (Ok(()), _) => self.caller.sync("/").map(|()| self.counts),
            (Err(failure), 0) => Err(failure),
            (Err(failure), count) => {
                Err(Failure { what: format!("{failure} ({count} znodes were written)"), ..failure })
            }
        }
    }

    fn settle_counters(&mut self) -> Result<()> {
        if self.with_versions && self.can_restore == Some(false) {
            remark("versions are not kept; that needs zk-agent, with a leader of this version");
        }
        let message = "versions that have overflowed cannot be restored, and start again at 0";
        counters::name(std::mem::take(&mut self.overflowed), message, "");
        self.counts.has_low_counter = self.counters.settle(self.conn)?;
        Ok(())
    }

    /// The root always exists, so it counts as new while it is empty and open. Its ACL is set last.
    /// Returns false for a chroot that is missing, which is created like any other znode.
    fn put_root(&mut self, node: &Node) -> Result<bool> {
        if self.conn.exists("/", false)?.is_none() {
            return Ok(false);
        }

        let (data, _) = self.conn.get("/", false)?;
        let (acl, _) = self.conn.get_acl("/")?;
        let has_other_data = data != node.data && data.as_ref().is_some_and(|old| !old.is_empty());
        let has_other_acl = self.with_acl && acl != node.acl && acl != Acl::open();
        match self.existing {
            Existing::Refuse if has_other_data || has_other_acl => return Err(already_exists("/")),
            Existing::Skip => self.counts.skipped += 1,
            _ => {
                if self.overwrite("/", node)? {
                    self.deferred_acls.push(("/".to_owned(), node.acl.clone()));
                }
                self.counts.written += 1;
            }
        }
        Ok(true)
    }

    /// Writes the znodes that wait.
    pub fn flush(&mut self) -> Result<()> {
        let batch = std::mem::take(&mut self.batch);
        self.bytes = 0;
        if self.can_restore == Some(true)
            && batch.len() > 1
            && self.existing != Existing::Refuse
            && batch.iter().all(BatchEntry::can_be_restored)
            && !batch.iter().all(BatchEntry::is_plain)
        {
            return self.restore_all(&batch);
        }

        let can_restore = self.can_restore != Some(false);
        for run in batch.chunk_by(|a, b| !can_restore || a.is_plain() && b.is_plain()) {
            if run.len() == 1 || !self.write_as_multi(run)? {
                for entry in run {
                    self.write_one(entry)?;
                }
            }
        }
        Ok(())
    }

    /// Sends a restoreZnode for each entry at once, and then repeats the refused ones one by one.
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
        self.counts.written += 1;
    }

    /// For each znode that exists, how its ACL changes. Asks nothing if none may exist.
    fn probe_existing(&self, batch: &[BatchEntry]) -> Result<Vec<Option<AclChange>>> {
        if self.existing == Existing::Refuse {
            return Ok(vec![None; batch.len()]);
        }
        let requests = batch.iter().map(|entry| self.conn.start_get_acl(&entry.path));
        let replies = requests.collect::<Result<Vec<_>>>()?.into_iter().zip(batch);
        let changes = replies.map(|(reply, entry)| match reply.wait() {
            Ok((acl, _)) => Ok(Some(self.acl_change(Some(&acl), &entry.node))),
            Err(failure) if failure.is_no_node() => Ok(None),
            Err(failure) if failure.exit == exit::NO_AUTH => {
                Ok(Some(self.acl_change(None, &entry.node)))
            }
            Err(failure) => Err(failure),
        });
        changes.collect()
    }

    /// `current` is `None` if this session may not read the ACL.
    fn acl_change(&self, current: Option<&[Acl]>, node: &Node) -> AclChange {
        if !self.with_acl || current == Some(&node.acl) {
            AclChange::Unchanged
        } else if reveals_more(current.unwrap_or(&Acl::open()), &node.acl) {
            AclChange::BeforeData
        } else {
            AclChange::AfterData
        }
    }

    /// Writes the batch in one multi. Returns whether that succeeded.
    fn write_as_multi(&mut self, batch: &[BatchEntry]) -> Result<bool> {
        let initial_acls = batch.iter().map(|entry| self.initial_acl(entry));
        let initial_acls = initial_acls.collect::<Result<Vec<_>>>()?;
        let overwrites = self.existing == Existing::Overwrite;
        let changes = self.probe_existing(batch)?;
        if overwrites && changes.contains(&Some(AclChange::BeforeData)) {
            return Ok(false);
        }

        let mut writes: Vec<Write<'_>> = Vec::new();
        for (index, BatchEntry { path, node, .. }) in batch.iter().enumerate() {
            let data = node.data.as_deref();
            if changes[index].is_none() {
                let acl = initial_acls[index].as_ref().unwrap_or(&node.acl);
                writes.push(Write::Create { path, data, acl, mode: node.mode });
            } else if overwrites {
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
        self.counts.written += writes.len() as u64;
        self.counts.skipped += (batch.len() - writes.len()) as u64;

        let mut immediate_acls = Vec::new();
        for (entry, change) in batch.iter().zip(changes) {
            let needs_acl = match change {
                Some(change) => change != AclChange::Unchanged && overwrites,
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
            // The server checks the parent's ACL before it looks for the znode.
            Err(failure) if !failure.is_exists() && !self.may_exist_despite(path, &failure) => {
                return Err(failure);
            }
            Err(_) if self.existing == Existing::Refuse => return Err(already_exists(path)),
            Err(_) if self.existing == Existing::Skip => {
                self.counts.skipped += 1;
                return Ok(());
            }
            Err(_) => self.overwrite(path, node)?,
        };
        self.on_written(entry, needs_acl);
        Ok(())
    }

    /// Creates a znode with its version and counter, or plainly where the server cannot do that.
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
            // Apache's server closes the connection now, and a request that is sent meanwhile is lost.
            self.conn.exists("/", false).or_else(|_| self.conn.exists("/", false)).ok();
        }
        self.conn.create(path, data, acl, node.mode)?;
        Ok(())
    }

    fn was_too_large(&self, entry: &BatchEntry, failure: &Failure) -> bool {
        // ZooKeeper closes the connection instead of answering, and may lose the next request too.
        let is_large = entry.node.data.as_ref().is_some_and(|data| data.len() >= LARGE_BYTES_MIN);
        let reconnects = || self.conn.sync("/").or_else(|_| self.conn.sync("/")).is_ok();
        // A create that succeeded after all must not be mistaken for an older znode.
        let may_retry = || {
            self.existing == Existing::Overwrite || self.conn.exists(&entry.path, false) == Ok(None)
        };
        !entry.node.mode.is_sequential()
            && (is_too_large(failure)
                || is_large && failure.exit == exit::NOT_REACHED && reconnects() && may_retry())
    }

    /// Creates a znode whose data fits only into a set request, which is shorter than a create request.
    /// Returns whether the znode still needs its final ACL.
    fn create_then_set(&mut self, entry: &BatchEntry) -> Result<bool> {
        let BatchEntry { path, node, .. } = entry;
        let acl = self.with_own_entry(node.acl.clone(), AWAITS_DATA)?;
        let empty = Node { data: None, version: (node.version - 1).max(0), ..node.clone() };
        self.create(&BatchEntry { path: path.clone(), node: empty, blocks_children: false }, &acl)?;
        self.conn.set(path, node.data.as_deref(), -1).inspect_err(|_| {
            // An empty znode must not pass for the copy. The first error is the one to report.
            let _ = self.conn.delete(path, -1).or_else(|_| self.conn.delete(path, -1));
        })?;
        Ok(acl != node.acl)
    }

    fn may_exist_despite(&self, path: &str, failure: &Failure) -> bool {
        failure.exit == exit::NO_AUTH && !matches!(self.conn.exists(path, false), Ok(None))
    }

    /// Sets the data if it differs, so that an equal read-only znode is no error. Returns whether
    /// the znode still needs its final ACL.
    fn overwrite(&mut self, path: &str, node: &Node) -> Result<bool> {
        let current = self.conn.get_acl(path).ok().map(|(acl, _)| acl);
        let change = self.acl_change(current.as_deref(), node);
        if change == AclChange::BeforeData {
            self.restrict_and_set(path, node, current)?;
        } else if !self.has_data(path, node) {
            self.conn.set(path, node.data.as_deref(), -1)?;
        }
        Ok(change != AclChange::Unchanged)
    }

    fn has_data(&self, path: &str, node: &Node) -> bool {
        self.conn.get(path, false).is_ok_and(|(data, _)| data == node.data)
    }

    /// Sets the data of a znode whose `current` ACL would reveal it to too many clients.
    fn restrict_and_set(
        &mut self,
        path: &str,
        node: &Node,
        current: Option<Vec<Acl>>,
    ) -> Result<()> {
        let restricted =
            interim_acl::for_overwrite(current.as_deref().unwrap_or_default(), &node.acl);
        let restricted = self.with_own_entry(restricted, perms::ALL)?;
        if self.has_login == Some(false) {
            let message = format!(
                "{path} must be closed before it is overwritten; log in with --user or --cert"
            );
            return Err(Failure::new(exit::NO_AUTH, message));
        }

        self.conn.set_acl(path, &restricted, -1)?;
        if !self.has_data(path, node)
            && let Err(failure) = self.conn.set(path, node.data.as_deref(), -1)
        {
            // Without an answer from the server, the new data may be there.
            let is_refused = failure.code.is_some();
            let is_restored =
                is_refused && current.is_some_and(|acl| self.conn.set_acl(path, &acl, -1).is_ok());
            if !is_restored {
                remark(&format!("{path} keeps a temporary ACL until you repeat the command"));
            }
            return Err(failure);
        }

        let reopened = self.with_own_entry(node.acl.clone(), perms::ALL)?;
        if reopened != restricted {
            self.conn.set_acl(path, &reopened, -1)?;
        }
        Ok(())
    }

    /// The ACL that a znode has until its children exist, if its own would not do.
    fn initial_acl(&mut self, entry: &BatchEntry) -> Result<Option<Vec<Acl>>> {
        if !entry.blocks_children || entry.node.mode == Mode::Ephemeral || !self.log_in()? {
            return Ok(None);
        }
        self.with_own_entry(entry.node.acl.clone(), AWAITS_CHILDREN).map(Some)
    }

    fn has_initial_acl(&self, entry: &BatchEntry) -> bool {
        entry.blocks_children && self.has_login == Some(true)
    }

    /// Adds an entry for this session's login. An address would also admit the host's other users.
    fn with_own_entry(&mut self, mut acl: Vec<Acl>, own_perms: i32) -> Result<Vec<Acl>> {
        // After an interrupt the final ACLs must still be set, so no answer may be abandoned.
        crate::base::interrupt::cut_waits(false);
        if self.log_in()? {
            acl.push(Acl::new(own_perms, "auth", ""));
        }
        Ok(acl)
    }

    /// Switches to a session with a login, and returns whether there is one.
    fn log_in(&mut self) -> Result<bool> {
        if self.has_login.is_none() {
            let session = self.caller.logged_in()?;
            self.has_login = Some(session.is_some());
            self.conn = session.unwrap_or(self.caller);
            self.conn.sync("/")?;
        }
        Ok(self.has_login == Some(true))
    }

    /// Sets ACLs by pipelined requests: a multi cannot hold them.
    fn set_acls<'b>(&self, acls: impl Iterator<Item = (&'b str, &'b [Acl])>) -> Result<()> {
        let replies = acls
            .map(|(path, acl)| self.conn.start_set_acl(path, acl))
            .collect::<Result<Vec<_>>>()?;
        for reply in replies {
            reply.wait()?;
        }
        Ok(())
    }
}

/// zk-agent answers an oversized request with this code.
fn is_too_large(failure: &Failure) -> bool {
    failure.code == Some(Code::CONNECTION_LOSS)
}

fn already_exists(path: &str) -> Failure {
    let message =
        format!("{path} exists already; --skip keeps such znodes, --overwrite replaces them");
    Failure::new(exit::EXISTS, message)
}
