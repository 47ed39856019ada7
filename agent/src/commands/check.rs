//! `zk-agent check-config`: prints the settings of a file, or fails as the start would.
//!
//! Changes nothing and listens nowhere. A file may be checked on another host than its server's, or by a
//! user who cannot read all that the server can; what cannot be decided then is a warning.

use std::io::ErrorKind;
use std::net::{SocketAddr, UdpSocket};
use std::path::Path;

use zk_wire::tool_output::CONFIG_WARNING;

use crate::settings::ensemble::UNKNOWN_ID;
use crate::settings::values::Scope;
use crate::settings::{self, PortKind, Settings, Source, own_id};

/// Returns the settings and then the warnings. `scope`: the faults that count; by default those of
/// this host, if it has the data directory and is in the list.
///
/// # Errors
/// Why the start would fail.
pub fn run(source: &Source, scope: Option<Scope>) -> Result<String, String> {
    let load = |scope| {
        let checked = settings::load(&Source { only_checks: Some(scope), ..source.clone() });
        checked.map(|settings| (settings, scope)).map_err(|refusal| refusal.to_string())
    };
    let (mut settings, mut checked_scope) = load(scope.unwrap_or(Scope::Anywhere))?;
    let is_member =
        settings.core.ensemble.as_ref().is_none_or(|ensemble| ensemble.me != UNKNOWN_ID);
    if scope.is_none() && is_member && settings.data_dir.exists() {
        (settings, checked_scope) = load(Scope::Host)?;
    }

    let ports = required_ports(&settings);
    check_distinct(&ports)?;
    if checked_scope >= Scope::Host {
        for (key, address) in &ports {
            check_local_address(key, *address)?;
        }
        check_directory("dataDir", &settings.data_dir, &settings)?;
        check_directory("dataLogDir", &settings.log_dir, &settings)?;
    }

    let warnings = settings.warnings.iter().map(|warning| format!("{CONFIG_WARNING}{warning}\n"));
    Ok(format!("{settings}{}", warnings.collect::<String>()))
}

/// The ports for clients and HTTP without which the server does not start, by their keys.
fn required_ports(settings: &Settings) -> Vec<(&'static str, SocketAddr)> {
    const SECURE: &str = "secureClientPort";
    let main = if settings.client_kind == PortKind::Secure { SECURE } else { "clientPort" };
    let secure = settings.secure.as_ref().and_then(|secure| secure.address);
    let mut ports = vec![(main, settings.client_address)];
    ports.extend(secure.map(|address| (SECURE, address)));
    // An ensemble member can start without its admin port, and keeps trying to bind it.
    if settings.peers.is_none()
        && let Some(admin) = &settings.admin.port
    {
        ports.push(("admin.serverPort", admin.address));
    }
    ports
}

fn check_distinct(ports: &[(&str, SocketAddr)]) -> Result<(), String> {
    for (index, (key, address)) in
        ports.iter().enumerate().filter(|(_, (_, address))| address.port() != 0)
    {
        let overlaps = |other: &SocketAddr| {
            let has_wildcard = address.ip().is_unspecified() || other.ip().is_unspecified();
            address.port() == other.port() && (has_wildcard || address.ip() == other.ip())
        };
        if let Some((other, _)) = ports[..index].iter().find(|(_, other)| overlaps(other)) {
            return Err(format!(
                "{key}={}: it is also {other}; give another number",
                address.port()
            ));
        }
    }
    Ok(())
}

/// The port itself may be held by the running server, so only the address is tried.
fn check_local_address(key: &str, mut address: SocketAddr) -> Result<(), String> {
    let configured = address;
    address.set_port(0);
    let is_foreign =
        || UdpSocket::bind(address).is_err_and(|error| error.kind() == ErrorKind::AddrNotAvailable);
    if address.ip().is_unspecified() || !is_foreign() {
        return Ok(());
    }
    let own: Vec<String> = own_id::own_addresses().iter().map(ToString::to_string).collect();
    Err(format!(
        "{key} on {configured}: this host has no such address; give one of {}",
        own.join(", ")
    ))
}

fn check_directory(key: &str, dir: &Path, settings: &Settings) -> Result<(), String> {
    let problem = match dir.ancestors().find(|path| path.exists()) {
        Some(path) if !path.is_dir() => format!("{} is a file, not a directory", path.display()),
        _ if !settings.disk.create_directories && dir.try_exists().is_ok_and(|exists| !exists) => {
            "it does not exist, and datadir.autocreate is false".to_owned()
        }
        _ => return Ok(()),
    };
    Err(format!("{key}={}: {problem}; create the directory, or correct the key", dir.display()))
}
