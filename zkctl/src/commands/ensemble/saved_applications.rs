//! Keeps the servers in the applications' generated settings in step with the membership.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use zk_wire::ensemble::HostPort;

use super::application::{APPS_DIR, SETTINGS_FILES};
use super::checks;
use super::client_settings::{EDITED_SERVERS_WARNING, with_servers};
use super::job::EnsembleJob;
use super::members::ManagedMember;
use super::server_lists::{has_generated_list, known_servers, words};
use crate::base::failure::Result;
use crate::base::host;
use crate::base::quoting::sh_path;

/// Makes the settings of each application in the CA's directory `dir` list exactly `hosts`.
///
/// A host that is not among the reached `members` presumably uses the same port as they do.
pub fn follow_membership(
    job: &mut EnsembleJob<'_>,
    dir: &Path,
    hosts: &[&str],
    members: &[ManagedMember],
) -> Result<()> {
    let tls_port = |member: &ManagedMember| Some(member.endpoints.secure.as_ref()?.port);
    let Some(usual_port) = members.iter().find_map(tls_port) else { return Ok(()) };
    let mut servers = Vec::new();
    for &name in hosts {
        let port = members.iter().find(|member| member.name() == name).and_then(tls_port);
        servers.push(HostPort { host: name.to_owned(), port: port.unwrap_or(usual_port) });
    }

    let entries = fs::read_dir(dir.join(APPS_DIR)).into_iter().flatten().flatten();
    let mut names: Vec<String> =
        entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
    names.sort();
    let known = known_servers(dir, &servers, members);
    for name in &names {
        update(job, dir, name, &servers, &known)?;
    }
    Ok(())
}

/// Updates the files of one application, and warns about any that stay outdated.
fn update(
    job: &mut EnsembleJob<'_>,
    dir: &Path,
    name: &str,
    servers: &[HostPort],
    known: &[HostPort],
) -> Result<()> {
    let settings_dir = dir.join(APPS_DIR).join(name);
    let mut files = Vec::new();
    for file in SETTINGS_FILES {
        let path = settings_dir.join(file);
        match fs::read_to_string(&path) {
            Ok(existing) => files.push((path, existing)),
            Err(error)
                if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {}
            Err(error) => checks::warn(
                &path.display().to_string(),
                &format!("cannot be read, so update its list of servers yourself: {error}"),
            ),
        }
    }
    // The directory may belong to another ensemble, or the application may use a load balancer.
    if !files.iter().any(|(_, existing)| names_any_server(existing, servers)) {
        return Ok(());
    }

    let mut updates = Vec::new();
    for (path, existing) in files {
        match with_servers(&existing, servers) {
            Some(updated) if updated == existing => {}
            Some(updated) if has_generated_list(&existing, known) => updates.push((path, updated)),
            _ => checks::warn(&path.display().to_string(), EDITED_SERVERS_WARNING),
        }
    }
    if updates.is_empty() {
        return Ok(());
    }
    let remedy = format!("to update it, run zkctl ensemble add-app {name} --dir {}", sh_path(dir));
    job.step(settings_dir.display(), "update the servers in the settings", |_| {
        for (path, updated) in &updates {
            // The membership has already changed, and the file may be managed by someone else.
            if let Err(failure) = host::write(path, updated) {
                checks::warn(&failure.message, &remedy);
            }
        }
        Ok(())
    })
}

/// Returns whether a connection string in `text` contains one of the servers.
fn names_any_server(text: &str, servers: &[HostPort]) -> bool {
    let addresses: Vec<String> = servers.iter().map(ToString::to_string).collect();
    words(text).any(|word| addresses.iter().any(|address| address == word))
}
