//! Keeps the servers in the applications' generated settings in step with the membership.

use std::collections::BTreeSet;
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use zk_wire::ensemble::HostPort;

use super::application::{APPS_DIR, SETTINGS_FILES};
use super::checks;
use super::client_settings::{EDITED_SERVERS_WARNING, with_servers};
use super::job::EnsembleJob;
use super::members::ManagedMember;
use crate::base::failure::Result;
use crate::base::host;
use crate::base::quoting::sh_path;
use crate::commands::tls::serials;

/// Makes the settings of each application in the CA's directory `dir` list exactly `hosts`.
///
/// A host that is not among the reached `members` presumably uses the same port as they do.
pub fn follow_membership(
    job: &mut EnsembleJob<'_, '_>,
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

/// Returns the addresses that a generated list can contain, including those of former members.
fn known_servers(dir: &Path, servers: &[HostPort], members: &[ManagedMember]) -> Vec<HostPort> {
    let mut hosts = BTreeSet::from_iter(servers.iter().map(|server| server.host.clone()));
    let configured = members.iter().flat_map(|member| &member.configured);
    hosts.extend(configured.map(|member| member.host.clone()));
    // Without this record, a list with a former member only causes a warning.
    hosts.extend(serials::all(dir).unwrap_or_default().into_iter().map(|(_, name)| name));
    let ports = BTreeSet::from_iter(servers.iter().map(|server| server.port));
    let with_ports =
        |host: String| ports.iter().map(move |&port| HostPort { host: host.clone(), port });
    hosts.into_iter().flat_map(with_ports).collect()
}

/// Returns whether the list of servers in `text` is in the generated form, and has only `known`
/// servers. Any other list has an operator's edits, such as a load balancer or other DNS names.
fn has_generated_list(text: &str, known: &[HostPort]) -> bool {
    // An editor may have changed the indentation or the line endings.
    let compact = |text: &str| text.split_whitespace().collect::<String>();
    let compact_text = compact(text);
    let position = |server: &HostPort| {
        let address = server.to_string();
        let (host, port) = address.rsplit_once(':')?;
        let node = compact_text.find(&format!("<host>{host}</host><port>{port}</port>"));
        node.or_else(|| words(text).position(|word| word == address))
    };
    let mut listed =
        Vec::from_iter(known.iter().filter(|server| position(server).is_some()).cloned());
    listed.sort_by_key(position);
    with_servers(text, &listed).is_some_and(|generated| compact(&generated) == compact_text)
}

/// Updates the files of one application, and warns about any that stay outdated.
fn update(
    job: &mut EnsembleJob<'_, '_>,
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
    job.step(&settings_dir.display().to_string(), "update the servers in the settings", |_| {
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

/// Splits a text so that each address in a connection string is a word.
fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split([' ', '"', ',', '/'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_list_of_known_servers_in_the_generated_form_counts_as_generated() {
        let known = ["zk1", "zk2", "fd77::3"].map(|host| HostPort { host: host.into(), port: 1 });
        let node =
            |host| format!("<node><host>{host}</host><port>1</port><secure>1</secure></node>");
        let nodes = [node("zk2"), node("[fd77::3]")].join("\r\n\t");
        let clickhouse = format!("<clickhouse><zookeeper>{nodes}</zookeeper></clickhouse>");
        for text in [&clickhouse, "hosts=\"zk2:1,[fd77::3]:1,zk1:1/a\"", "hosts=\"zk1:1/a\""] {
            assert!(has_generated_list(text, &known), "{text}");
        }
        for text in [
            &clickhouse.replace("zk2", "zk2.example"),
            &clickhouse.replace("</secure>", "</secure><availability_zone>a</availability_zone>"),
            "hosts=\"balancer:443/a\"",
            "hosts=\"zk1:1,zk2:2/a\"",
        ] {
            assert!(!has_generated_list(text, &known), "{text}");
        }
    }
}
