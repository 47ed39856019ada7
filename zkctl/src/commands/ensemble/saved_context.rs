//! Keeps the servers of the administrator's context in step with the membership.

use super::checks;
use super::job::EnsembleJob;
use super::members::is_same_host;
use crate::base::failure::Result;
use crate::commands::context;
use crate::ensemble::remote::is_this_host;
use crate::session::client_session::addresses;
use crate::session::four_letter::host;

/// Adds the client address `added` to the job's context, and removes the hosts `removed`.
///
/// `fallback` is the address of a member, for a context that would otherwise have no server.
pub fn follow_membership(
    job: &mut EnsembleJob<'_>,
    added: Option<&str>,
    removed: &[String],
    fallback: &str,
) -> Result<()> {
    let Some(name) = job.ctx.context_name.clone() else { return Ok(()) };
    let servers = job.ctx.target.servers.clone();
    // With `-s`, the job may have run on another ensemble.
    if context::conflicts(&name, &vec![("servers".to_owned(), servers.clone())])? {
        return Ok(());
    }
    let previous = addresses(&servers)?;
    let mut next = previous.clone();
    next.retain(|address| !removed.iter().any(|gone| is_same_host(gone, host(address))));
    // On a member, commands use the admin socket only if the context names just the local server.
    let is_local = matches!(&next[..], [only] if is_this_host(host(only))) && previous.len() == 1;
    if let Some(added) = added
        && !is_local
        && !next.iter().any(|address| is_same_host(host(address), host(added)))
    {
        next.push(added.to_owned());
    }
    if next.is_empty() {
        next.push(fallback.to_owned());
    }
    if next == previous {
        return Ok(());
    }
    let chroot = servers.find('/').map_or("", |index| &servers[index..]);
    job.step("contexts", &format!("update the servers of the context {name:?}"), |_| {
        let servers = next.join(",") + chroot;
        // The membership has already changed, and the file may be managed by someone else.
        if let Err(failure) = context::set_servers(&name, &servers) {
            checks::warn("contexts", &format!("{failure}; set the servers of {name} to {servers}"));
        }
        Ok(())
    })
}
