//! Compares the znodes to be written with those that exist, and overwrites them.

use zk_wire::{Acl, perms};

use super::{BatchEntry, OnExistingZnode, SubtreeWriter, already_exists};
use crate::base::failure::{Result, exit, fail_with};
use crate::output::printer::print_notice;
use crate::tree::interim_acl::{self, reveals_more};
use crate::tree::subtree::ZnodeRecord;

/// The point at which an existing znode's ACL must be changed, relative to writing its data.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum AclUpdateOrder {
    Unchanged,
    /// The data can be written before the ACL is set.
    AfterData,
    /// The ACL must be restricted first, because the current ACL could reveal the new data.
    BeforeData,
}

/// How an existing znode differs from the one to be written.
#[derive(Clone, Copy)]
pub(super) struct ExistingZnode {
    pub acl_change: AclUpdateOrder,
    pub has_same_data: bool,
}

impl SubtreeWriter<'_> {
    /// Compares each znode in `batch` with the destination, where it may not exist. Data is read only
    /// to overwrite it, and only if it has the same length, so it fits the batch's size limit.
    pub(super) fn probe_existing(
        &self,
        batch: &[BatchEntry],
    ) -> Result<Vec<Option<ExistingZnode>>> {
        let requests = batch.iter().map(|entry| self.conn.start_get_acl(&entry.path));
        let replies = requests.collect::<Result<Vec<_>>>()?.into_iter().zip(batch);
        let mut probes = Vec::new();
        for (reply, BatchEntry { path, node, .. }) in replies {
            probes.push(match reply.wait() {
                Ok((acl, stat)) => {
                    let may_be_same = self.existing == OnExistingZnode::Overwrite
                        && stat.data_length as usize == node.data.as_ref().map_or(0, Vec::len);
                    let data = may_be_same.then(|| self.conn.start_get(path)).transpose()?;
                    Some((self.acl_change(Some(&acl), node), data))
                }
                Err(failure) if failure.is_no_node() => None,
                Err(failure) if failure.exit_code == exit::NO_AUTH => {
                    Some((self.acl_change(None, node), None))
                }
                Err(failure) => return Err(failure),
            });
        }
        let existing = probes.into_iter().zip(batch).map(|(probe, entry)| {
            let (acl_change, data) = probe?;
            let data = data.and_then(|reply| reply.wait().ok());
            let has_same_data = data.is_some_and(|(data, _)| data == entry.node.data);
            Some(ExistingZnode { acl_change, has_same_data })
        });
        Ok(existing.collect())
    }

    /// Determines when an existing znode's ACL must change. `current` is `None` if the session may
    /// not read the ACL.
    fn acl_change(&self, current: Option<&[Acl]>, node: &ZnodeRecord) -> AclUpdateOrder {
        if !self.with_acl || current == Some(&node.acl) {
            AclUpdateOrder::Unchanged
        } else if reveals_more(current.unwrap_or(&Acl::open()), &node.acl) {
            AclUpdateOrder::BeforeData
        } else {
            AclUpdateOrder::AfterData
        }
    }

    /// Adds the writes that `batch` needs to the plan of a dry run.
    pub(super) fn extend_plan(&mut self, batch: Vec<BatchEntry>) -> Result<()> {
        for (existing, BatchEntry { path, .. }) in
            self.probe_existing(&batch)?.into_iter().zip(batch)
        {
            let is_same = |znode: ExistingZnode| {
                znode.acl_change == AclUpdateOrder::Unchanged && znode.has_same_data
            };
            let action = match (existing, self.existing) {
                (None, _) => "create",
                (Some(_), OnExistingZnode::Refuse) => return Err(already_exists(&path)),
                (Some(znode), OnExistingZnode::Overwrite) if !is_same(znode) => "overwrite",
                (Some(_), _) => continue,
            };
            self.summary.plan.get_or_insert_default().push((action, path));
        }
        Ok(())
    }

    /// Overwrites an existing znode, and returns whether it still needs its final ACL. Identical
    /// data is not rewritten, so that an unchanged read-only znode does not cause an error.
    pub(super) fn overwrite(&mut self, path: &str, node: &ZnodeRecord) -> Result<bool> {
        let current = self.conn.get_acl(path).ok().map(|(acl, _)| acl);
        let change = self.acl_change(current.as_deref(), node);
        if change == AclUpdateOrder::BeforeData {
            self.restrict_and_set(path, node, current)?;
        } else if !self.has_data(path, node) {
            self.conn.set(path, node.data.as_deref(), -1)?;
        }
        Ok(change != AclUpdateOrder::Unchanged)
    }

    fn has_data(&self, path: &str, node: &ZnodeRecord) -> bool {
        self.conn.get(path, false).is_ok_and(|(data, _)| data == node.data)
    }

    /// Restricts a znode's ACL and then sets its data, which the `current` ACL would expose.
    fn restrict_and_set(
        &mut self,
        path: &str,
        node: &ZnodeRecord,
        current: Option<Vec<Acl>>,
    ) -> Result<()> {
        let restricted =
            interim_acl::for_overwrite(current.as_deref().unwrap_or_default(), &node.acl);
        let restricted = self.with_own_entry(restricted, perms::ALL)?;
        if self.has_login == Some(false) {
            let message = format!(
                "the ACL of {path} must be restricted before its data is overwritten, which \
                 requires authentication; log in with --user or --cert"
            );
            return fail_with(exit::NO_AUTH, message);
        }

        self.conn.set_acl(path, &restricted, -1)?;
        if !self.has_data(path, node)
            && let Err(failure) = self.conn.set(path, node.data.as_deref(), -1)
        {
            // Restore the old ACL only if the server rejected the write. Without a reply, the new
            // data may have been stored.
            let is_refused = failure.code.is_some();
            let is_restored =
                is_refused && current.is_some_and(|acl| self.conn.set_acl(path, &acl, -1).is_ok());
            if !is_restored {
                print_notice(&format!("{path} keeps a temporary ACL until you repeat the command"));
            }
            return Err(failure);
        }

        let reopened = self.with_own_entry(node.acl.clone(), perms::ALL)?;
        if reopened != restricted {
            self.conn.set_acl(path, &reopened, -1)?;
        }
        Ok(())
    }
}
