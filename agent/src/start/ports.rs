//! Binds the server's ports at startup, or reuses the sockets that the service manager passes.

use std::io::{Error, ErrorKind};
use std::net::SocketAddr;

use mio::Poll;

use super::{ServerError, system_error};
use crate::admin::port::{self, AdminListener};
use crate::handover::InheritedConnections;
use crate::log_events::SOCKET_UNUSED;
use crate::net::certificates::{CertificateWatcher, LoadedCertificates};
use crate::net::clients::ClientHandshakes;
use crate::net::socket_activation::{CLIENT, SECURE};
use crate::net::{ClientListeners, ClientTable, PassedSockets, PeerConnections, peers};
use crate::service::network_restrictions::NetworkRestrictions;
use crate::service::systemd::SystemdNotifier;
use crate::settings::own_id::own_addresses;
use crate::settings::{PeerSettings, PortTlsMode, ServerSettings};
use crate::worker::WakeFn;

/// Closes the previous process's sockets if the unit's network restrictions have changed.
pub(super) fn apply_restrictions(
    passed: &mut PassedSockets,
    inherited: &mut Option<InheritedConnections>,
) {
    let Some(restrictions) = NetworkRestrictions::from_environment() else { return };
    if !restrictions.have_changed() {
        return;
    }
    let reason =
        "the unit's network restrictions have changed or cannot be applied to inherited sockets";
    if let Some(connections) = inherited.take() {
        connections.discard(reason);
    }
    let listeners = passed.close_inherited();
    if listeners > 0 {
        log::info!("sockets: reopening listeners={listeners} reason={reason:?}");
    }
    restrictions.record();
}

/// Opens the plaintext and TLS client ports that are configured.
pub(super) fn open_ports(
    settings: &ServerSettings,
    passed: &mut PassedSockets,
) -> Result<ClientListeners, ServerError> {
    let address = settings.client_address;
    let is_secure = settings.client_kind == PortTlsMode::Secure;
    let key = if is_secure { "secureClientPort" } else { "clientPort" };
    let main = passed.open(CLIENT, address, settings.backlog);
    let main = main.map_err(|error| ServerError::Port(key, address, error))?;
    let mut ports = ClientListeners { main, kind: settings.client_kind, secure: None };
    if let Some(address) = settings.secure.as_ref().and_then(|secure| secure.address) {
        let secure = passed.open(SECURE, address, settings.backlog);
        ports.secure =
            Some(secure.map_err(|error| ServerError::Port("secureClientPort", address, error))?);
    }
    Ok(ports)
}

/// Describes why the port configured by `key` cannot be bound, and how to fix it.
pub(super) fn explain_bind_error(key: &str, address: SocketAddr, error: &Error) -> String {
    match error.kind() {
        ErrorKind::AddrInUse => format!(
            "the port is in use (ss -ltnp shows which program is using it); stop that program, or \
             set another {key}"
        ),
        ErrorKind::PermissionDenied if address.port() < 1024 => {
            format!("ports below 1024 need root or a socket unit; set a higher {key}")
        }
        ErrorKind::AddrNotAvailable => {
            let own: Vec<String> = own_addresses().iter().map(ToString::to_string).collect();
            format!("this host has no such address; its addresses are {}", own.join(", "))
        }
        _ => format!("{error}; check {key}"),
    }
}

/// Opens the admin port. Call this before recovery, so that probes are answered while data loads.
pub(super) fn open_admin(
    settings: &ServerSettings,
    wake: &WakeFn,
) -> Result<Option<AdminListener>, ServerError> {
    port::start(settings, wake).map_err(|(key, address, error)| {
        let reason = explain_bind_error(key, address, &error);
        ServerError::Admin(format!("cannot listen on {address} for HTTP: {reason}"))
    })
}

/// Enables TLS handshakes, if a port accepts TLS.
pub(super) fn enable_tls(
    settings: &ServerSettings,
    clients: &mut ClientTable,
    wake: &WakeFn,
) -> Option<CertificateWatcher> {
    let secure = settings.secure.as_ref()?;
    let in_use = LoadedCertificates::for_clients(secure)?;
    clients.enable_tls(ClientHandshakes::new(secure, in_use.server.clone(), wake));
    // A member of an ensemble serves only after the core's `Effect::Serve`.
    clients.set_serving(settings.peers.is_none());
    Some(CertificateWatcher::new(in_use, wake))
}

/// Closes stored sockets that are no longer needed, and warns about unused socket units.
pub(super) fn release_unused_sockets(passed: &PassedSockets, systemd: &SystemdNotifier) {
    for (name, address) in passed.unused() {
        let address = address.map_or(String::new(), |address| address.to_string());
        log::warn!(
            "{SOCKET_UNUSED} name={name} address={address} (this port is not configured, so its \
             connections are never accepted; disable the socket unit)"
        );
    }
    for name in passed.inherited_names() {
        systemd.remove_fds(name);
    }
}

pub(super) fn listen_to_peers(
    settings: &PeerSettings,
    passed: &mut PassedSockets,
    poll: &Poll,
    wake: &WakeFn,
) -> Result<Box<PeerConnections>, ServerError> {
    let mut bound = settings.clone();
    let listeners = peers::bind(&mut bound, passed).map_err(ServerError::Peers)?;
    let peers = PeerConnections::new(&bound, listeners, poll.registry(), wake);
    let mut peers = peers.map_err(system_error("register with the poll"))?;
    // Addresses that are not available yet are retried while the server runs.
    peers.listen_at(&settings.election, &settings.quorum);
    for (port, address) in peers.addresses() {
        log::info!("start: listening port={port:?} address={address}");
    }
    Ok(Box::new(peers))
}
