//! Closes the applications' paths, and names the znodes and logins that lose access.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use zk_config::applications::{ApplicationPaths, closed_acl, is_writable_by_anyone, parse_path};
use zk_wire::{Acl, Stat};
use zkclient::calls::Mode;

use crate::base::failure::Result;
use crate::commands::ensemble::application::APPS_DIR;
use crate::commands::ensemble::credentials::ADMINISTRATOR;
use crate::commands::ensemble::issued_record::IssuedRecord;
use crate::commands::ensemble::job::EnsembleJob;
use crate::commands::ensemble::members::ManagedMember;
use crate::commands::ensemble::{checks, users};
use crate::output::acl_text;
use crate::output::printer::printable;
use crate::session::client_session::ClientSession;
use crate::tree::private_subtrees::{RestrictedZnodes, identity, top_level_paths};

/// The number of identities that are named as keeping access to a subtree. The others are counted.
const IDENTITIES_MAX: usize = 20;

/// The ACL and stat of each top-level znode.
pub struct TopLevelZnodes(BTreeMap<String, (Vec<Acl>, Stat)>);

impl TopLevelZnodes {
    pub fn read(session: &ClientSession) -> Result<TopLevelZnodes> {
        session.sync("/")?;
        let mut znodes = BTreeMap::new();
        for path in top_level_paths(session)? {
            match session.get_acl(&path) {
                Err(failure) if failure.is_no_node() => {}
                result => _ = znodes.insert(path, result?),
            }
        }
        Ok(TopLevelZnodes(znodes))
    }

    /// Records the applications in the CA's directory `dir` that an earlier release has added. The
    /// subtree of such an application has its name. One that is open may be shared on purpose, so it
    /// is only named, and left for `add-app`.
    pub fn adopt_applications(&self, dir: &Path, record: &mut ApplicationPaths) {
        for entry in fs::read_dir(dir.join(APPS_DIR)).into_iter().flatten().flatten() {
            if let Some(name) = entry.file_name().to_str()
                && record.paths_of(name).is_none()
                && let Ok(path) = parse_path(&format!("/{name}"))
                && let Some((acl, _)) = self.0.get(&path)
            {
                if acl.iter().any(Acl::is_for_anyone) {
                    let warning = format!(
                        "stays open to every login, because its ACL names world:anyone; to close \
                         it, run zkctl ensemble add-app {name} {path}, and repeat this job"
                    );
                    checks::warn(&printable(&path), &printable(&warning));
                } else {
                    record.set(name, &[path]);
                }
            }
        }
    }

    /// Returns the new ACL of each recorded path that exists and is still open.
    pub fn to_close<'a>(&self, record: &'a ApplicationPaths) -> BTreeMap<&'a str, Vec<Acl>> {
        let recorded = record.private_acls().into_iter();
        let closed = recorded.filter_map(|(path, private)| {
            Some((path, closed_acl(&self.0.get(path)?.0, &private)?))
        });
        closed.collect()
    }

    /// Iterates over the ephemeral znodes, which their owners could not create again.
    pub fn ephemerals(&self) -> impl Iterator<Item = &str> {
        let ephemerals = self.0.iter().filter(|(_, (_, stat))| stat.ephemeral_owner != 0);
        ephemerals.map(|(path, _)| path.as_str())
    }

    /// Returns the subtrees that every client can write to, and that no application has.
    pub fn unclaimed(&self, record: &ApplicationPaths) -> Vec<&str> {
        let recorded = record.private_acls();
        let open = self.0.iter().filter(|(path, (acl, stat))| {
            stat.ephemeral_owner == 0
                && is_writable_by_anyone(acl)
                && !recorded.contains_key(path.as_str())
        });
        open.map(|(path, _)| path.as_str()).collect()
    }

    /// Warns about each subtree in which a client loses access. These are the subtrees that are
    /// closed, and any subtree if the job `enables_setting`. For these and for all recorded paths,
    /// also names the identities that keep their access, apart from the path's own applications.
    pub fn warn_of_access(
        &self,
        session: &ClientSession,
        record: &ApplicationPaths,
        logins: &BTreeSet<String>,
        enables_setting: bool,
    ) {
        let to_close = self.to_close(record);
        let private_acls = record.private_acls();
        for path in self.0.keys() {
            let new_acl = to_close.get(path.as_str()).map(Vec::as_slice);
            let owners = private_acls.get(path.as_str());
            if owners.is_none() && !enables_setting {
                continue;
            }
            let warn = |text: &str| checks::warn(&printable(path), &printable(text));
            let mut restricted = match RestrictedZnodes::find(session, path, new_acl) {
                Ok(restricted) => restricted,
                Err(failure) if failure.is_no_node() => continue,
                Err(failure) => {
                    warn(&format!("cannot find out who loses or keeps access: {failure}"));
                    continue;
                }
            };
            let has_loss = restricted.count > 0 && (new_acl.is_some() || enables_setting);
            let mut parts = Vec::from_iter(has_loss.then(|| describe_loss(&restricted, logins)));
            for owner in owners.into_iter().flatten() {
                restricted.named.remove(&identity(owner));
            }
            if !restricted.named.is_empty() && (has_loss || owners.is_some()) {
                parts.push(describe_remaining(path, &restricted.named));
            }
            if !parts.is_empty() {
                warn(&parts.join("; "));
            }
        }
    }

    /// Closes the recorded paths that are open, and creates those that are missing.
    pub fn close(
        &self,
        job: &mut EnsembleJob<'_>,
        session: &ClientSession,
        record: &ApplicationPaths,
    ) -> Result<()> {
        for (path, private) in record.private_acls() {
            let Some((current, stat)) = self.0.get(path) else {
                job.step(path, &format!("create with the ACL {}", describe_acl(&private)), |_| {
                    session.create(path, Some(b""), &private, Mode::Persistent).map(drop)
                })?;
                continue;
            };
            if let Some(acl) = closed_acl(current, &private) {
                job.step(path, &format!("set the ACL {}", describe_acl(&acl)), |_| {
                    session.set_acl(path, &acl, stat.aversion).map(drop)
                })?;
            } else if let Some(entry) = private.iter().find(|entry| !current.contains(entry)) {
                let entry = acl_text::entry(entry);
                checks::warn(path, &format!("keeps its own ACL, which lacks {entry}"));
            }
        }
        Ok(())
    }
}

/// Returns the identities with which clients can log in, except the administrators.
pub fn known_logins(dir: &Path, members: &[ManagedMember]) -> Result<BTreeSet<String>> {
    let issued = IssuedRecord::merged(dir, members)?;
    let clients = issued.newest_of_clients().filter(|client| client.name != ADMINISTRATOR);
    let mut logins = BTreeSet::from_iter(clients.map(|client| format!("x509:CN={}", client.name)));
    let users = users::list(members[0].remote())?.into_iter().filter(|(_, is_super)| !is_super);
    logins.extend(users.map(|(name, _)| format!("sasl:{name}")));
    Ok(logins)
}

fn describe_acl(acl: &[Acl]) -> String {
    let shown = |entry: &Acl| match entry.id.id().split_once(':') {
        // A hash could be used to guess the password.
        Some((user, _)) if entry.id.scheme() == "digest" => {
            acl_text::entry(&Acl::new(entry.perms, "digest", &format!("{user}:x")))
        }
        _ => acl_text::entry(entry),
    };
    printable(&Vec::from_iter(acl.iter().map(shown)).join(","))
}

fn describe_loss(restricted: &RestrictedZnodes, logins: &BTreeSet<String>) -> String {
    let mut znodes = restricted.examples.join(", ");
    let others = restricted.count - restricted.examples.len() as u64;
    if others > 0 {
        znodes += &format!(" and {others} more");
    }
    let losers = logins.difference(&restricted.unaffected).map(String::as_str);
    let losers = Vec::from_iter(losers.chain(["any future login"])).join(", ");
    format!("world:anyone will no longer open {znodes} to {losers}")
}

fn describe_remaining(path: &str, named: &BTreeSet<String>) -> String {
    let shown = named.iter().take(IDENTITIES_MAX).map(String::as_str);
    let mut identities = Vec::from_iter(shown).join(", ");
    if named.len() > IDENTITIES_MAX {
        identities += &format!(" and {} more", named.len() - IDENTITIES_MAX);
    }
    format!("the entries that name {identities} still apply (see zkctl acl get -R {path})")
}
