//! Writes a stream of znodes, parents first, in batches: the target of import, cp, mv and undelete.
//!
//! A batch is one multi. If that fails, or would be too large, its znodes are written one by one,
//! which also finds the znode that an error is about. A multi cannot hold a counter or a version: such
//! znodes get a request each, which are pipelined where existing znodes are no error.

use zk_wire::{Acl, Code, perms};
use zkclient::calls::Mode;
use zkclient::multi::{Outcome, Write};

use crate::base::failure::{Failure, Result, exit};
use crate::output::printer::remark;
use crate::session::conn::Conn;
use crate::tree::counters::Counters;
use crate::tree::subtree::Node;

/// Znodes that are written in one transaction.
const BATCH: usize = 200;

/// A batch ends at this many bytes: servers refuse requests of 1 MB.
const BATCH_BYTES: usize = 200 << 10;

/// What the writing session may do on a closed parent, until its children exist.
const BUILDER_PERMS: i32 = perms::CREATE | perms::ADMIN;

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
struct Entry {
    path: String,
    node: Node,
    /// Children follow it, and its ACL may forbid this session to create them.
    blocks_children: bool,
}

impl Entry {
    fn is_plain(&self) -> bool {
        (self.node.version, self.node.counter) == (0, 0) || !self.can_be_restored()
    }

    fn can_be_restored(&self) -> bool {
        self.node.mode != Mode::Ephemeral && !self.node.mode.is_sequential()
    }
}

/// Writes znodes to a session.
pub struct Writer<'a> {
    conn: &'a Conn,
    existing: Existing,
    with_acl: bool,
    with_versions: bool,
    counters: Counters,
    /// Whether the server knows restoreZnode; `None` until that has been tried.
    can_restore: Option<bool>,
    batch: Vec<Entry>,
    bytes: usize,
    /// The ACL entry that lets this session create children and then set the final ACL.
    own_entry: Option<Acl>,
    /// The znodes that get their final ACL at the end.
    acls_due: Vec<(String, Vec<Acl>)>,
    counts: Counts,
}

fn lets_all_create(acl: &[Acl]) -> bool {
    acl.iter().any(|entry| entry.id.scheme() == "world" && entry.perms & perms::CREATE != 0)
}

/// Whether `found` is what a writer gives a parent before its final ACL, `wanted`.
pub fn is_first_acl(found: &[Acl], wanted: &[Acl]) -> bool {
    let added = found.strip_prefix(wanted).unwrap_or_default();
    !added.is_empty() && added.iter().all(|entry| entry.perms == BUILDER_PERMS)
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
            conn,
            existing,
            with_acl,
            with_versions,
            counters,
            can_restore: None,
            batch: Vec::new(),
            bytes: 0,
            own_entry: None,
            acls_due: Vec::new(),
            counts: Counts::default(),
        }
    }

    /// Adds a znode, with its full path.
    pub fn put(&mut self, path: String, mut node: Node) -> Result<()> {
        if let Some(last) = self.batch.last_mut() {
            let is_parent = last.path == crate::base::reasons::parent(&path);
            last.blocks_children = is_parent && !lets_all_create(&last.node.acl);
        }
        let acl_bytes: usize = node.acl.iter().map(|entry| entry.id.id().len() + 24).sum();
        let bytes = path.len() + node.data.as_ref().map_or(0, Vec::len) + acl_bytes;
        if self.batch.len() >= BATCH || self.bytes + bytes > BATCH_BYTES || path == "/" {
            self.flush()?;
        }
        if !self.with_acl {
            node.acl = Acl::open();
        }
        node.version = if self.with_versions { node.version } else { 0 };
        node.counter = self.counters.first(&path, node.counter);
        if path == "/" && self.put_root(&node)? {
            return Ok(());
        }
        self.bytes += bytes;
        self.batch.push(Entry { path, node, blocks_children: false });
        Ok(())
    }

    /// Adds a parent that an earlier writer has left without its final ACL.
    pub fn put_unfinished(&mut self, path: String, acl: Vec<Acl>) {
        self.acls_due.push((path, acl));
    }

    /// Writes what is left, unless `read` has failed, and sets the final ACLs in either case.
    pub fn finish(mut self, read: Result<()>) -> Result<Counts> {
        let written = read.and_then(|()| self.flush()).and_then(|()| self.settle_counters());
        let due = std::mem::take(&mut self.acls_due);
        let closed = due.chunks(BATCH).try_for_each(|acls| {
            self.set_acls(acls.iter().map(|(path, acl)| (path.as_str(), acl.as_slice())))
        });
        match (written.and(closed), self.counts.written) {
            (Ok(()), _) => Ok(self.counts),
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
        self.counts.has_low_counter = self.counters.settle(self.conn)?;
        Ok(())
    }

    /// The root always exists, so it counts as new while it is empty and open. Its ACL is set last.
    /// Returns false for a chroot that is missing, which is created like any other znode.
    fn put_root(&mut self, node: &Node) -> Result<bool> {
        if self.conn.exists("/", false)?.is_none() {
            return Ok(false);
        }
        let (data, acl) = (self.conn.get("/", false)?.0, self.conn.get_acl("/")?.0);
        let has_other_data = data != node.data && data.as_ref().is_some_and(|old| !old.is_empty());
        let has_other_acl = self.with_acl && acl != node.acl && acl != Acl::open();
        match self.existing {
            Existing::Refuse if has_other_data || has_other_acl => return Err(exists("/")),
            Existing::Skip => self.counts.skipped += 1,
            _ => {
                if data != node.data {
                    self.conn.set("/", node.data.as_deref(), -1)?;
                }
                if self.with_acl && acl != node.acl {
                    self.acls_due.push(("/".to_owned(), node.acl.clone()));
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
            && self.existing != Existing::Refuse
            && batch.iter().all(Entry::can_be_restored)
            && !batch.iter().all(Entry::is_plain)
        {
            return self.restore_all(&batch);
        }
        let can_restore = self.can_restore != Some(false);
        for run in batch.chunk_by(|a, b| !can_restore || a.is_plain() && b.is_plain()) {
            if run.len() == 1 || !self.write_together(run)? {
                run.iter().try_for_each(|entry| self.write_one(entry))?;
            }
        }
        Ok(())
    }

    /// Sends a restoreZnode for each entry at once, and then repeats the refused ones one by one.
    fn restore_all(&mut self, batch: &[Entry]) -> Result<()> {
        let (mut asked, mut refused) = (Vec::new(), Vec::new());
        for entry @ Entry { path, node, .. } in batch {
            let (first_acl, numbers) = (self.first_acl(entry)?, (node.version, node.counter));
            let acl = first_acl.as_ref().unwrap_or(&node.acl);
            asked.push(self.conn.start_restore(
                path,
                node.data.as_deref(),
                acl,
                node.mode,
                numbers,
            )?);
        }
        for (entry, asked) in batch.iter().zip(asked) {
            match asked.wait() {
                Ok(()) => self.on_written(entry, entry.blocks_children),
                Err(failure) if failure.code.is_some() => refused.push(entry),
                Err(failure) => return Err(failure),
            }
        }
        refused.into_iter().try_for_each(|entry| self.write_one(entry))
    }

    fn on_written(&mut self, entry: &Entry, needs_acl: bool) {
        if needs_acl {
            self.acls_due.push((entry.path.clone(), entry.node.acl.clone()));
        }
        self.counts.written += 1;
    }

    /// For each znode that exists, whether its ACL must be set. Asks nothing if none may exist.
    fn probe(&self, batch: &[Entry]) -> Result<Vec<Option<bool>>> {
        if self.existing == Existing::Refuse {
            return Ok(vec![None; batch.len()]);
        }
        let asked = batch.iter().map(|entry| self.conn.start_get_acl(&entry.path));
        let answers = asked.collect::<Result<Vec<_>>>()?.into_iter().zip(batch);
        let found = answers.map(|(asked, entry)| match asked.wait() {
            Ok((acl, _)) => Ok(Some(self.with_acl && acl != entry.node.acl)),
            Err(failure) if failure.is_no_node() => Ok(None),
            Err(failure) if failure.exit == exit::NO_AUTH => Ok(Some(self.with_acl)),
            Err(failure) => Err(failure),
        });
        found.collect()
    }

    /// Writes the batch in one multi. Returns whether that succeeded.
    fn write_together(&mut self, batch: &[Entry]) -> Result<bool> {
        let found = self.probe(batch)?;
        let first_acls = batch.iter().map(|entry| self.first_acl(entry));
        let first_acls = first_acls.collect::<Result<Vec<_>>>()?;
        let overwrites = self.existing == Existing::Overwrite;
        let all = batch.iter().zip(&found).zip(&first_acls);
        let writes = all.filter_map(|((Entry { path, node, .. }, found), first_acl)| {
            let (data, acl) = (node.data.as_deref(), first_acl.as_ref().unwrap_or(&node.acl));
            match found {
                None => Some(Write::Create { path, data, acl, mode: node.mode }),
                Some(_) => overwrites.then_some(Write::Set(path, data, -1)),
            }
        });
        let writes: Vec<Write<'_>> = writes.collect();
        let is_done = |outcome: &Outcome| !matches!(outcome, Outcome::Failed(_));
        if !writes.is_empty() && !self.conn.multi(&writes)?.iter().all(is_done) {
            return Ok(false);
        }
        self.counts.written += writes.len() as u64;
        self.counts.skipped += (batch.len() - writes.len()) as u64;
        let mut now = Vec::new();
        for (entry, found) in batch.iter().zip(found) {
            let is_due = found.map_or(entry.blocks_children, |differs| differs && overwrites);
            match (is_due, entry.blocks_children) {
                (true, true) => self.acls_due.push((entry.path.clone(), entry.node.acl.clone())),
                (true, false) => now.push((entry.path.as_str(), entry.node.acl.as_slice())),
                (false, _) => {}
            }
        }
        self.set_acls(now.into_iter()).map(|()| true)
    }

    fn write_one(&mut self, entry: &Entry) -> Result<()> {
        let Entry { path, node, .. } = entry;
        let first_acl = self.first_acl(entry)?;
        let acl = first_acl.as_ref().unwrap_or(&node.acl);
        let needs_acl = match self.create(entry, acl) {
            Ok(()) => entry.blocks_children,
            // The server checks the parent's ACL before it looks for the znode.
            Err(failure) if !failure.is_exists() && !self.is_there(path, &failure) => {
                return Err(failure);
            }
            Err(_) if self.existing == Existing::Refuse => return Err(exists(path)),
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
    fn create(&mut self, entry: &Entry, acl: &[Acl]) -> Result<()> {
        let (Entry { path, node, .. }, data) = (entry, entry.node.data.as_deref());
        if self.can_restore != Some(false) && !entry.is_plain() {
            match self.conn.restore(path, data, acl, node.mode, (node.version, node.counter)) {
                Err(failure) if failure.code == Some(Code::UNIMPLEMENTED) => {
                    self.can_restore = Some(false)
                }
                done => return done.inspect(|()| self.can_restore = Some(true)),
            }
            // Apache's server closes the connection now, and a request that is sent meanwhile is lost.
            self.conn.exists("/", false).or_else(|_| self.conn.exists("/", false)).ok();
        }
        self.conn.create(path, data, acl, node.mode).map(drop)
    }

    fn is_there(&self, path: &str, failure: &Failure) -> bool {
        failure.exit == exit::NO_AUTH && !matches!(self.conn.exists(path, false), Ok(None))
    }

    /// Sets the data if it differs, so that an equal read-only znode is no error. Returns whether
    /// the ACL differs.
    fn overwrite(&self, path: &str, node: &Node) -> Result<bool> {
        if !self.conn.get(path, false).is_ok_and(|(data, _)| data == node.data) {
            self.conn.set(path, node.data.as_deref(), -1)?;
        }
        Ok(self.with_acl && !self.conn.get_acl(path).is_ok_and(|(acl, _)| acl == node.acl))
    }

    /// The ACL that a znode has until its children exist, if its own would not do.
    fn first_acl(&mut self, entry: &Entry) -> Result<Option<Vec<Acl>>> {
        if !entry.blocks_children || entry.node.mode == Mode::Ephemeral {
            return Ok(None);
        }
        // After an interrupt the final ACLs must still be set, so no answer may be abandoned.
        crate::base::interrupt::cut_waits(false);
        if self.own_entry.is_none() {
            let rights = BUILDER_PERMS;
            // Servers before 3.7 do not list identities.
            let ids = self.conn.who_am_i().unwrap_or_default();
            let has_user = self.conn.has_identity() || ids.iter().any(|(scheme, _)| scheme != "ip");
            self.own_entry = Some(match ids.first() {
                _ if has_user => Acl::new(rights, "auth", ""),
                // Servers before 3.10 match only IPv4 addresses.
                Some((_, address)) if !address.contains(':') => Acl::new(rights, "ip", address),
                _ => Acl::new(rights, "world", "anyone"),
            });
        }
        Ok(Some(entry.node.acl.iter().chain(&self.own_entry).cloned().collect()))
    }

    /// Sets ACLs by pipelined requests: a multi cannot hold them.
    fn set_acls<'b>(&self, acls: impl Iterator<Item = (&'b str, &'b [Acl])>) -> Result<()> {
        let asked = acls.map(|(path, acl)| self.conn.start_set_acl(path, acl));
        let answers: Vec<_> = asked.collect::<Result<Vec<_>>>()?;
        answers.into_iter().try_for_each(|answer| answer.wait().map(|_| ()))
    }
}

fn exists(path: &str) -> Failure {
    let what =
        format!("{path} exists already; --skip keeps such znodes, --overwrite replaces them");
    Failure::new(exit::EXISTS, what)
}
