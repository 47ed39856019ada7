//! The checks that the jobs share, before and after their changes.
//!
//! A check refuses only what cannot work. Rules about settings and members stay in `check-config`
//! and `cluster status`, whose findings this module passes on.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use zk_status::markers::UNREACHABLE_FROM_PEER;
use zk_wire::properties::PropertiesDocument;

use super::job::EnsembleJob;
use super::members::{self, ManagedMember, command_line, query, zkctl};
use crate::base::ansible_role;
use crate::base::error_messages::describe_connect_error;
use crate::base::failure::{Result, refuse};
use crate::ensemble::client_addresses::join_host_port;
use crate::ensemble::remote::RemoteHost;
use crate::ensemble::remote_config::RemoteConfig;
use crate::output::printer::print_notice;
use crate::session::four_letter::connect;

/// How long a connection attempt may go unanswered before its route counts as blocked.
const ROUTE_TIMEOUT_S: u64 = 5;
/// The state of a listening socket in `/proc/net/tcp`.
const TCP_LISTEN: &str = "0A";

/// Prints a warning about a host, a directory or a certificate.
pub fn warn(target: &str, warning: &str) {
    print_notice(&format!("warning: {target}: {warning}"));
}

/// Fails unless a host can resolve every name. Returns the first address of each.
pub fn resolve_names(remote: &RemoteHost, names: &[&str]) -> Result<Vec<IpAddr>> {
    let script = format!(
        "for h in {}; do getent ahosts \"$h\" | head -n 1 | grep . || echo; done",
        command_line(names)
    );
    let output = remote.output(&script)?;
    let mut addresses = Vec::new();
    for (name, line) in names.iter().zip(output.lines()) {
        let resolved = line.split([' ', '%']).next().unwrap_or_default();
        let Ok(address) = name.parse().or_else(|_| resolved.parse()) else {
            return refuse(format!(
                "{} cannot resolve {name}; use the names from DNS or /etc/hosts by which the \
                 servers reach each other, not aliases that only ssh knows",
                remote.name
            ));
        };
        addresses.push(address);
    }
    Ok(addresses)
}

/// Fails if this host has no route to a server's port. The port may still be closed.
pub fn check_route_from_here(host: &str, port: u16) -> Result<()> {
    let address = join_host_port(host, port);
    match connect(&address, Duration::from_secs(ROUTE_TIMEOUT_S)) {
        Err(error) if error.kind() != ErrorKind::ConnectionRefused => refuse(format!(
            "{}; this job needs a direct route to port {port} as well as SSH, so open the port in \
             the firewall, or run the job on a host that can reach it",
            describe_connect_error(&address, &error)
        )),
        _ => Ok(()),
    }
}

/// Fails if a host has no route to one of the ports on its peers. The ports may still be closed.
pub fn check_routes(remote: &RemoteHost, peers: &[&str], ports: &[u16]) -> Result<()> {
    let ports: Vec<_> = ports.iter().map(u16::to_string).collect();
    // Behind NAT, a host may be unable to reach its own public address.
    let peers: Vec<&str> =
        peers.iter().copied().filter(|peer| !members::is_same_host(peer, &remote.name)).collect();
    if peers.is_empty() {
        return Ok(());
    }
    // Each address is tried separately, because bash reports only the last error for a name.
    let script = format!(
        "command -v bash > /dev/null || exit 0; for h in {}; do \
         all=$(getent ahosts \"$h\" | cut -d ' ' -f 1 | uniq); for p in {}; do \
         for a in ${{all:-$h}}; do \
         e=$(LC_ALL=C timeout {ROUTE_TIMEOUT_S} bash -c \": < /dev/tcp/$a/$p\" 2>&1); \
         case \"$? $e\" in 124*|*'No route'*|*unreachable*) ;; *) continue 2;; esac; \
         done; echo \"port $p of $h\"; exit 0; done; done",
        command_line(&peers),
        ports.join(" ")
    );
    let blocked = remote.output(&script)?;
    if blocked.is_empty() {
        return Ok(());
    }
    refuse(format!(
        "{} cannot reach {}; check the address, and open the port in the firewall",
        remote.name,
        blocked.trim()
    ))
}

/// Returns the TCP ports on which a program listens, and whether it does so on all addresses.
pub fn listening_ports(remote: &RemoteHost) -> Result<BTreeMap<u16, bool>> {
    let script = format!("grep -hs ' {TCP_LISTEN} ' /proc/net/tcp /proc/net/tcp6 || true");
    let mut ports = BTreeMap::new();
    for line in remote.output(&script)?.lines() {
        if let Some((address, port)) =
            line.split_whitespace().nth(1).and_then(|own| own.split_once(':'))
            && let Ok(port) = u16::from_str_radix(port, 16)
        {
            *ports.entry(port).or_default() |= address.bytes().all(|digit| digit == b'0');
        }
    }
    Ok(ports)
}

/// Fails if a server would reject its changed configuration, and shows the warnings that the change
/// would cause.
pub fn check_settings(changes: &[(&RemoteConfig, PropertiesDocument)]) -> Result<()> {
    let mut hosts_by_warning: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for (conf, next) in changes {
        let mut warnings = conf.check(next)?;
        if !warnings.is_empty() {
            // The change may repair a configuration that the server rejects.
            let known = conf.check(&conf.document).unwrap_or_default();
            warnings.retain(|warning| !known.contains(warning));
        }
        for warning in warnings {
            hosts_by_warning.entry(warning).or_default().push(&conf.remote.name);
        }
    }
    for ((key, text), hosts) in hosts_by_warning {
        warn(&hosts.join(", "), &format!("{key}: {text}"));
    }
    Ok(())
}

/// Asks before a job makes a change that the Ansible role would overwrite. `changes` has each
/// host's configuration, and its settings at the end of the job.
pub fn confirm_edits<'a>(
    job: &EnsembleJob<'_>,
    changes: impl IntoIterator<Item = (&'a RemoteConfig, PropertiesDocument)>,
) -> Result<()> {
    let mut hosts_by_undo: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for (conf, next) in changes {
        if let Some(undo) = ansible_role::describe_undo(&conf.document, &next) {
            hosts_by_undo.entry(undo).or_default().push(&conf.remote.name);
        }
    }
    for (undo, hosts) in hosts_by_undo {
        job.confirm(&format!("on {}, {undo}", hosts.join(", ")))?;
    }
    Ok(())
}

/// Describes how to keep the certificates from `dir`, if the Ansible role would overwrite them.
pub fn describe_certificate_undo(members: &[ManagedMember], dir: &Path) -> Option<String> {
    members.iter().any(|member| ansible_role::manages(&member.conf.document)).then(|| {
        format!(
            "the Ansible role installs the certificates in zk_agent_tls_dir at each run, and \
             undoes this change unless that is {} or a new copy of it",
            dir.display()
        )
    })
}

/// Fails if the Ansible role manages the membership of one of these hosts.
pub fn check_membership_change<'a>(
    hosts: impl IntoIterator<Item = &'a RemoteConfig>,
) -> Result<()> {
    hosts.into_iter().try_for_each(|conf| {
        ansible_role::check_membership_change(&conf.remote.name, &conf.document)
    })
}

/// Returns the members that another member cannot connect to, with the causes, as seen by `remote`.
pub fn unreachable_members(remote: &RemoteHost) -> Result<BTreeMap<i64, String>> {
    // The command prints its table even if it then fails because of a member.
    query(remote, &format!("{} || true", zkctl(&["cluster", "status"])), |rows| {
        let faults = rows.as_array()?.iter().filter_map(|row| {
            let remark = row["remark"].as_str()?;
            let id = row["id"].as_i64()?;
            remark.starts_with(UNREACHABLE_FROM_PEER).then(|| (id, remark.to_owned()))
        });
        Some(faults.collect())
    })
}

/// Returns what `cluster status` warns about on a host.
fn server_warnings(remote: &RemoteHost) -> Result<BTreeSet<String>> {
    let script = format!("{} 2>&1 > /dev/null || true", zkctl(&["cluster", "status"]));
    let output = remote.output(&script)?;
    // The command's own verdict about the members is not one of the server's warnings.
    let lines = output.lines().filter_map(|line| line.strip_prefix("zkctl: "));
    Ok(lines.filter(|line| !line.starts_with("cluster: ")).map(str::to_owned).collect())
}

/// Confirms that the members that were serving at the start of the job are still in sync.
pub fn confirm_in_sync(job: &mut EnsembleJob<'_>, members: &[ManagedMember]) -> Result<()> {
    if job.args.dry_run {
        return Ok(());
    }
    for member in members.iter().filter(|member| member.listed.is_serving) {
        members::wait_until_synced(job, member.remote())?;
    }
    Ok(())
}

/// Confirms that the other members can connect to each of the new members `hosts`, and shows the
/// warnings of the new members' servers.
pub fn confirm_new_members(job: &mut EnsembleJob<'_>, hosts: &[&RemoteHost]) -> Result<()> {
    if job.args.dry_run {
        return Ok(());
    }
    for remote in hosts {
        let listed = members::list_from(job, std::slice::from_ref(&remote.name))?;
        let Some(own) = listed.iter().find(|member| member.is_on(&remote.name)) else {
            return refuse(format!("{} is not in the membership; see zkctl members", remote.name));
        };
        job.retry(&remote.name, |_| match unreachable_members(remote)?.get(&own.id) {
            Some(fault) if own.is_voter => refuse(format!("{} {fault}", remote.name)),
            Some(fault) => {
                warn(&remote.name, fault);
                Ok(())
            }
            None => Ok(()),
        })?;
        for warning in server_warnings(remote)? {
            warn(&remote.name, &warning);
        }
    }
    Ok(())
}
