//! This server's own ports for its peers, as they are bound at the start.

use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};

use zk_core::Port;

use super::LISTENERS_MAX;
use crate::net::socket_activation::{self, PassedSockets};
use crate::net::{Listener, resolver};
use crate::settings::PeerSettings;

/// Time between two attempts to bind a port, in ms.
const PAUSE_MS: u64 = 1000;

/// Binds this server's ports for its peers, with the configured number of attempts.
///
/// # Errors
/// The error of the last attempt, with the address.
pub fn bind(
    settings: &PeerSettings,
    passed: &mut PassedSockets,
) -> Result<Vec<(Port, Listener)>, String> {
    let mut listeners = Vec::new();
    for (port, names) in [(Port::Election, &settings.election), (Port::Quorum, &settings.quorum)] {
        for name in places(names, settings.listen_on_all) {
            listeners.push((port, bind_one(port, name, settings, passed)?));
        }
    }
    Ok(listeners)
}

/// Where to listen: at each address, or at each port on all of them.
pub(super) fn places(
    names: &[(String, u16)],
    everywhere: bool,
) -> impl Iterator<Item = &(String, u16)> {
    let fresh =
        move |at: usize| !everywhere || !names[..at].iter().any(|name| name.1 == names[at].1);
    let fresh = names.iter().enumerate().filter(move |(at, _)| fresh(*at));
    fresh.map(|(_, name)| name).take(LISTENERS_MAX / 2)
}

fn bind_one(
    port: Port,
    name: &(String, u16),
    settings: &PeerSettings,
    passed: &mut PassedSockets,
) -> Result<Listener, String> {
    let mut attempt = 0;
    loop {
        let why = match address_of(name, settings.listen_on_all) {
            None => "no such host".to_owned(),
            Some(address) => match open(port, address, passed) {
                Ok(listener) => return Ok(listener),
                Err(e) => e.to_string(),
            },
        };
        attempt += 1;
        let port = socket_activation::name_of(port);
        let place = format!("{}:{}", name.0, name.1);
        if settings.bind_attempts.is_some_and(|most| attempt >= most) {
            return Err(format!(
                "cannot listen on the {port} port {place} after {attempt} attempts: {why}; check \
                 that myid has the number of this host's line in the list, and that the port is \
                 free; only behind NAT set quorumListenOnAllIPs=true"
            ));
        }
        log::warn!("peers: bind_failed port={port} address={place} error=\"{why}\"");
        std::thread::sleep(std::time::Duration::from_millis(PAUSE_MS));
    }
}

fn open(port: Port, address: SocketAddr, passed: &mut PassedSockets) -> io::Result<Listener> {
    let name = socket_activation::name_of(port);
    match passed.from_unit(name, address)? {
        Some(listener) => Ok(listener),
        None => passed.own(name, address, None),
    }
}

/// The address to bind. Blocks on the system's resolver, which is harmless at the start.
fn address_of(name: &(String, u16), everywhere: bool) -> Option<SocketAddr> {
    match everywhere {
        true => Some(all_addresses(name.1)),
        false => resolver::look_up(std::slice::from_ref(name)).first().copied(),
    }
}

pub(super) fn all_addresses(port: u16) -> SocketAddr {
    SocketAddr::new(IpAddr::V6(Ipv6Addr::UNSPECIFIED), port)
}
