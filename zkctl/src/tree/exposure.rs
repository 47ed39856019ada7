//! Refuses a copy that would take znodes out of the protection of `agent.privateSubtrees`.
//!
//! Such znodes usually have the open ACL, and only their ancestors keep other applications out. A
//! copy with the same ACLs is therefore open wherever it lacks such an ancestor.

use zk_config::names::PRIVATE_SUBTREES;
use zk_status::{MemberStatus, ServerStatus};
use zk_wire::{Acl, perms};

use crate::base::failure::{Result, exit, refuse};
use crate::session::client_session::ClientSession;
use crate::session::context::join;
use crate::session::four_letter::{FourLetterResponse, ask};
use crate::tree::private_subtrees::RestrictedZnodes;

/// Fails if `target` would pass on more permissions to its open descendants than `source`, whose
/// ACL is `acl`. A missing ancestor of the source may have been private.
pub fn check_target(
    (from, source): (&ClientSession, &str),
    (to, target): (&ClientSession, &str),
    acl: &[Acl],
    skips_existing: bool,
) -> Result<()> {
    let before = open_permissions(from, source, acl, 0)?;
    if before == perms::ALL {
        return Ok(());
    }
    let kept_acl = if skips_existing { to.get_acl(target).ok() } else { None };
    let target_acl = kept_acl.as_ref().map_or(acl, |(kept, _)| kept);
    if open_permissions(to, target, target_acl, perms::ALL)? & !before == 0
        || !has_private_subtrees(from)?
    {
        return Ok(());
    }
    refuse(format!(
        "{source} belongs to a private subtree, but {target} would be open to other applications; \
         create a parent with a private ACL and write below it, or add --no-acl to open the copy"
    ))
}

/// Fails if the subtree depends on private subtrees, and the servers of `to` lack them.
pub fn check_other_servers(
    (from, source): (&ClientSession, &str),
    to: &ClientSession,
    acl: &[Acl],
) -> Result<()> {
    if !has_private_subtrees(from)? || has_private_subtrees(to)? {
        return Ok(());
    }
    let withheld = Acl::granted_to_anyone(acl) & !open_permissions(from, source, acl, 0)?;
    if withheld == 0 && RestrictedZnodes::find(from, source, None)?.count == 0 {
        return Ok(());
    }
    refuse(format!(
        "{source} relies on {PRIVATE_SUBTREES}, which {} lacks, so the copy would be open to other \
         applications; first give its znodes a private ACL with zkctl acl set -R, or add --no-acl \
         to open the copy",
        to.servers()
    ))
}

/// Returns the permissions that anyone has on an open child of `path`, if that has the ACL `acl`.
/// An ancestor that does not exist grants `if_missing`. The real root restricts nothing.
fn open_permissions(conn: &ClientSession, path: &str, acl: &[Acl], if_missing: i32) -> Result<i32> {
    if let Some(options) = conn.options_without_chroot() {
        let session = ClientSession::open(&options)?;
        let full_path = join("/", &format!("{}{path}", conn.chroot()));
        let granted = open_permissions(&session, &full_path, acl, if_missing)?;
        session.close()?;
        return Ok(granted);
    }

    let mut granted = if path == "/" { perms::ALL } else { Acl::granted_to_anyone(acl) };
    for (end, _) in path.match_indices('/').skip(1) {
        match conn.get_acl(&path[..end]) {
            Ok((acl, _)) => granted &= Acl::granted_to_anyone(&acl),
            Err(failure) if failure.is_no_node() => return Ok(granted & if_missing),
            Err(failure) if failure.exit_code == exit::NO_AUTH => return Ok(0),
            Err(failure) => return Err(failure),
        }
    }
    Ok(granted)
}

/// Asks the first server that answers. zk-agent allows both words, whatever its whitelist.
fn has_private_subtrees(conn: &ClientSession) -> Result<bool> {
    for endpoint in conn.endpoints()? {
        // ZooKeeper logs a warning for a word that it does not know.
        match ask(&endpoint, "srvr") {
            FourLetterResponse::Text(text) if ServerStatus::parse(&text).is_zk_agent() => {}
            FourLetterResponse::Text(_) | FourLetterResponse::Forbidden => return Ok(false),
            FourLetterResponse::NotServing | FourLetterResponse::Unreachable(_) => continue,
        }
        if let FourLetterResponse::Text(text) = ask(&endpoint, "self") {
            let diagnostics = MemberStatus::parse(&text).and_then(|status| status.diagnostics);
            let settings = diagnostics.map(|diagnostics| diagnostics.settings).unwrap_or_default();
            return Ok(settings.get(PRIVATE_SUBTREES).is_some_and(|value| value == "true"));
        }
    }
    refuse(format!(
        "{} does not answer the word srvr, so it is unknown whether the copy would stay private",
        conn.servers()
    ))
}
