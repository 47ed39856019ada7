//! Keeps `cp`, `mv`, `import` and `undelete` from opening what `agent.privateSubtrees` protects.
//!
//! Such znodes usually have the open ACL, and only their ancestors keep other applications out. A
//! copy with the same ACLs is therefore open wherever it lacks such an ancestor, and overwriting
//! the ACL of such an ancestor opens its whole subtree.

use zk_config::names::PRIVATE_SUBTREES;
use zk_config::open_access::OpenAccess;
use zk_status::{MemberStatus, ServerStatus};
use zk_wire::path::is_inside;
use zk_wire::{Acl, perms};

use crate::base::failure::{Result, exit, refuse};
use crate::session::client_session::ClientSession;
use crate::session::four_letter::{FourLetterResponse, ask};
use crate::tree::listing::acls;
use crate::tree::pipeline::pipelined;
use crate::tree::subtree::{ZnodeRecord, absolute_path, relative};
use crate::tree::writer::OnExistingZnode;

/// What anyone may do with the znodes of a session's subtree, which are visited depth first.
#[derive(Clone)]
pub struct SubtreeAccess {
    chroot: String,
    access: OpenAccess,
}

impl SubtreeAccess {
    /// Prepares to read the subtree at `top`. Servers that do not tell their setting are taken to
    /// have private subtrees.
    pub fn of_source(conn: &ClientSession, top: &str) -> Result<SubtreeAccess> {
        SubtreeAccess::new(conn, top, has_private_subtrees(conn)? != Some(false))
    }

    fn new(conn: &ClientSession, top: &str, is_private: bool) -> Result<SubtreeAccess> {
        let chroot = conn.chroot().to_owned();
        let mut access = OpenAccess::new(is_private);
        if is_private && let Some(options) = conn.options_without_chroot() {
            let session = ClientSession::open(&options)?;
            for (ancestor, granted) in ancestor_grants(&session, &chroot, None)? {
                access.visit(ancestor, granted);
            }
            session.close()?;
        }
        let mut subtree = SubtreeAccess { chroot, access };
        if is_private {
            for (ancestor, granted) in ancestor_grants(conn, top, None)? {
                subtree.visit(ancestor, granted);
            }
        }
        Ok(subtree)
    }

    /// Returns the permissions that anyone has on the next znode, whose ACL grants them `granted`.
    fn visit(&mut self, path: &str, granted: i32) -> i32 {
        self.visit_restricted(path, granted).unwrap_or(granted)
    }

    /// Visits the next znode, as [`OpenAccess::visit_restricted`] does.
    pub fn visit_restricted(&mut self, path: &str, granted: i32) -> Option<i32> {
        match (self.chroot.as_str(), path) {
            ("", full) | (full, "/") => self.access.visit_restricted(full, granted),
            (chroot, _) => self.access.visit_restricted(&format!("{chroot}{path}"), granted),
        }
    }
}

/// Returns what each ancestor of `path` grants to anyone, unless it also contains the znode
/// `visited`. A missing ancestor will be created with the open ACL.
fn ancestor_grants<'p>(
    conn: &ClientSession,
    path: &'p str,
    visited: Option<&str>,
) -> Result<Vec<(&'p str, i32)>> {
    let ancestors = path.match_indices('/').map(|(end, _)| &path[..end.max(1)]);
    let is_new = |ancestor: &&str| visited.is_none_or(|visited| !is_inside(ancestor, visited));
    let grants = ancestors.filter(|ancestor| *ancestor != path).filter(is_new).map(|ancestor| {
        let granted = current_grant(conn.get_acl(ancestor).map(|(acl, _)| acl))?;
        Ok((ancestor, granted.unwrap_or(perms::ALL)))
    });
    grants.collect()
}

/// Returns the permissions that a znode's ACL grants to anyone, or `None` if it does not exist.
/// An ACL that cannot be read grants none.
fn current_grant(acl: Result<Vec<Acl>>) -> Result<Option<i32>> {
    match acl {
        Ok(acl) => Ok(Some(Acl::granted_to_anyone(&acl))),
        Err(failure) if failure.is_no_node() => Ok(None),
        Err(failure) if failure.exit_code == exit::NO_AUTH => Ok(Some(0)),
        Err(failure) => Err(failure),
    }
}

/// A znode that a command is about to write.
pub struct PlannedZnode {
    path: String,
    /// The permissions that the new ACL grants to anyone.
    granted: i32,
    /// The effective `world:anyone` permissions of the source znode.
    effective: i32,
    existing: OnExistingZnode,
}

impl PlannedZnode {
    pub fn new(path: String, node: &ZnodeRecord, existing: OnExistingZnode) -> PlannedZnode {
        let granted = Acl::granted_to_anyone(&node.acl);
        PlannedZnode { path, granted, effective: node.anyone.unwrap_or(granted), existing }
    }
}

/// How a command can avoid each kind of exposure.
pub struct Remedies {
    pub for_open_copy: &'static str,
    pub for_opened_znode: &'static str,
}

pub const COPY_REMEDIES: Remedies = Remedies {
    for_open_copy: "write below a znode with a private ACL, or add --no-acl to open the copy",
    for_opened_znode: "add --no-acl to keep the current ACLs, or first open it with zkctl acl set",
};

/// Fails if writing the znodes of an export would open private data.
pub fn check_planned(
    to: &ClientSession,
    znodes: Vec<PlannedZnode>,
    remedies: &Remedies,
) -> Result<()> {
    let may_expose = |znode: &PlannedZnode| {
        znode.effective != znode.granted || znode.existing == OnExistingZnode::Overwrite
    };
    if !znodes.iter().any(may_expose) {
        return Ok(());
    }
    let top = znodes[0].path.clone();
    check(to, &top, has_private_subtrees(to)? == Some(true), znodes.into_iter().map(Ok), remedies)
}

/// Fails if copying the subtree `source` to `target` would open private data.
pub fn check_copy(
    (from, source): (&ClientSession, &str),
    (to, target): (&ClientSession, &str),
    existing: OnExistingZnode,
) -> Result<()> {
    let is_source_private = has_private_subtrees(from)? != Some(false);
    let is_target_private = if std::ptr::eq(from, to) {
        is_source_private
    } else {
        has_private_subtrees(to)? == Some(true)
    };
    if !(is_source_private || is_target_private && existing == OnExistingZnode::Overwrite) {
        return Ok(());
    }
    let mut access = SubtreeAccess::new(from, source, is_source_private)?;
    let znodes = acls(from, source).filter_map(|listed| {
        let planned = listed.map(|(znode, acl)| {
            let path = absolute_path(target, relative(source, &znode.path));
            let granted = Acl::granted_to_anyone(&acl);
            let effective = access.visit(&znode.path, granted);
            let is_copied = znode.stat.ephemeral_owner == 0;
            is_copied.then_some(PlannedZnode { path, granted, effective, existing })
        });
        planned.transpose()
    });
    check(to, target, is_target_private, znodes, &COPY_REMEDIES)
}

/// Compares what anyone could do with each znode afterward with what anyone can do now, both with
/// its original and at the destination.
fn check(
    to: &ClientSession,
    top: &str,
    is_private: bool,
    znodes: impl Iterator<Item = Result<PlannedZnode>>,
    remedies: &Remedies,
) -> Result<()> {
    let mut before = SubtreeAccess::new(to, top, is_private)?;
    let mut after = before.clone();
    let start = |znode: &PlannedZnode| {
        let may_exist = znode.existing != OnExistingZnode::Refuse;
        may_exist.then(|| to.start_get_acl(&znode.path)).transpose()
    };
    let mut previous = top.to_owned();
    for started in pipelined(znodes, |_| 0, start) {
        let (PlannedZnode { path, granted, effective, existing }, reply) = started?;
        let current = match reply {
            Some(reply) => current_grant(reply.wait().map(|(acl, _)| acl))?,
            None => None,
        };
        // Several exports may have been joined or filtered.
        if is_private {
            for (ancestor, granted) in ancestor_grants(to, &path, Some(&previous))? {
                before.visit(ancestor, granted);
                after.visit(ancestor, granted);
            }
        }
        previous.clone_from(&path);
        let kept = if existing == OnExistingZnode::Skip { current } else { None };
        let future = after.visit(&path, kept.unwrap_or(granted));
        let present = current.map_or(perms::ALL, |current| before.visit(&path, current));

        if is_private && future & !present != 0 {
            return refuse(format!(
                "overwriting the ACL of {path} would open it to other applications; {}",
                remedies.for_opened_znode
            ));
        }
        if kept.is_some() || future & !effective == 0 {
            continue;
        }
        return refuse(if is_private {
            format!(
                "{path} comes from a private subtree, and would be open to other applications; {}",
                remedies.for_open_copy
            )
        } else {
            format!(
                "{path} comes from a private subtree, and would be open to other applications \
                 because {} does not use {PRIVATE_SUBTREES}; first give the original znodes a \
                 private ACL with zkctl acl set -R, or add --no-acl to open the copy",
                to.servers()
            )
        });
    }
    Ok(())
}

/// Asks the first server that answers, if any. zk-agent allows both words, whatever its whitelist.
fn has_private_subtrees(conn: &ClientSession) -> Result<Option<bool>> {
    for endpoint in conn.endpoints()? {
        // ZooKeeper logs a warning for a word that it does not know.
        match ask(&endpoint, "srvr") {
            FourLetterResponse::Text(text) if ServerStatus::parse(&text).is_zk_agent() => {}
            FourLetterResponse::Text(_) | FourLetterResponse::Forbidden => return Ok(Some(false)),
            FourLetterResponse::NotServing | FourLetterResponse::Unreachable(_) => continue,
        }
        if let FourLetterResponse::Text(text) = ask(&endpoint, "self") {
            let diagnostics = MemberStatus::parse(&text).and_then(|status| status.diagnostics);
            let settings = diagnostics.map(|diagnostics| diagnostics.settings).unwrap_or_default();
            return Ok(Some(settings.get(PRIVATE_SUBTREES).is_some_and(|value| value == "true")));
        }
    }
    Ok(None)
}
