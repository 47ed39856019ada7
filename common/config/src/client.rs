//! Where clients connect, with TLS and without: `clientPort`, `secureClientPort` and their addresses, or this
//! server's line in the list.
//!
//! A port without encryption is opened only if the settings ask for one.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use crate::servers::{HostPort, ServerLine, ServerList};
use crate::source::Source;
use crate::values::{Refusal, Scope, Values};
use crate::{hosts, stores};

/// The port of a server that is started without a file.
const PORT: i64 = 2181;
const PLAIN: Keys = Keys { port: "clientPort", address: "clientPortAddress" };
const SECURE: Keys = Keys { port: "secureClientPort", address: "secureClientPortAddress" };

/// Whether a port uses TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PortKind {
    /// No TLS.
    Plain,
    /// TLS only.
    Secure,
    /// Each client chooses.
    Either,
}

/// The setting keys of one port.
#[derive(Clone, Copy, Debug)]
struct Keys {
    port: &'static str,
    address: &'static str,
}

#[derive(Clone, Debug)]
pub struct ClientPorts {
    /// The main port: the one without TLS, if there is one. The wildcard address if its host name
    /// does not resolve here.
    pub address: SocketAddr,
    /// Whether the main port uses TLS.
    pub kind: PortKind,
    /// An additional port for TLS only.
    pub secure: Option<SocketAddr>,
}

/// One port as given in a server's line in the list.
struct Listed<'a> {
    line: Option<&'a ServerLine>,
    place: Option<HostPort>,
}

/// Reads the client ports. `own` is this server's line in an ensemble's list.
///
/// # Errors
/// If no port is configured, or the host name is invalid.
pub fn ports(
    values: &Values,
    source: &Source,
    list: &ServerList,
    own: Option<&ServerLine>,
) -> Result<ClientPorts, Refusal> {
    let line = own.or(list.servers.values().find(|line| line.client.is_some()));
    let plain = Listed { line, place: line.and_then(|line| line.client.clone()) };
    let secure = Listed { line: own, place: secure_place(list, own) };
    let default = match (source.file.is_some(), &plain.place) {
        (false, _) => Some(PORT),
        (true, Some((_, port))) => Some(i64::from(*port)),
        (true, None) => None,
    };
    let secure_port = secure.place.as_ref().map_or(0, |(_, port)| i64::from(*port));
    let secure_port = values.int_or(SECURE.port, secure_port)? as u16;
    let wants_secure = secure_port != 0;
    let wants_plain = match values.has(PLAIN.port) {
        // Port 0 means any free port, unless there is a TLS port.
        true => values.int_or(PLAIN.port, 0)? != 0 || !wants_secure,
        false => default.is_some(),
    };
    if !wants_plain && !wants_secure {
        let remedy = "add clientPort=2181, or secureClientPort=2281 for TLS".to_owned();
        return Err(values.refuse(
            PLAIN.port,
            "missing, and there is no other port for clients",
            remedy,
        ));
    }
    let unified = values.flag("client.portUnification");
    if !wants_plain {
        let (address, host) = address(values, source, SECURE, &secure, secure_port)?;
        // Scripts find the main port's address under this key.
        values.settle(PLAIN.address, host);
        values.settle_as_unset(PLAIN.port);
        return Ok(ClientPorts { address, kind: PortKind::Secure, secure: None });
    }
    let port = values.int_or(PLAIN.port, default.unwrap_or(0))? as u16;
    let (main, _) = address(values, source, PLAIN, &plain, port)?;
    let mut place = ClientPorts { address: main, kind: PortKind::Plain, secure: None };
    if unified {
        place.kind = PortKind::Either;
    }
    if wants_secure {
        if secure_port == port {
            let reason = "it is the port for clients without TLS";
            let remedy = "give another number; or set client.portUnification=true for one port that \
                          takes both, and leave this out";
            return Err(values.refuse(SECURE.port, reason, remedy.to_owned()));
        }
        place.secure = Some(address(values, source, SECURE, &secure, secure_port)?.0);
    }
    if !wants_secure && !unified {
        check_stores(values, port)?;
    }
    Ok(place)
}

/// TLS stores have no effect without a TLS port. Together with `clientPort=0` they are refused: the
/// operator must have meant a server with TLS only.
fn check_stores(values: &Values, plain_port: u16) -> Result<(), Refusal> {
    for (key, _) in values.with_prefix("ssl.") {
        if key.starts_with("ssl.quorum.") || (plain_port != 0 && stores::serve_admin(values)) {
            continue;
        }
        if plain_port == 0 {
            let remedy = "give secureClientPort=2281".to_owned();
            return Err(values.refuse(key, "no port takes TLS", remedy));
        }
        values.warn(key, "has no effect: no port takes TLS; give secureClientPort=2281");
    }
    Ok(())
}

/// The address for TLS clients in this server's line.
fn secure_place(list: &ServerList, own: Option<&ServerLine>) -> Option<HostPort> {
    let id = list.servers.iter().find(|(_, line)| own.is_some_and(|own| own == *line))?.0;
    let place = list.ensemble.servers.get(id)?.secure_client.as_ref()?;
    Some((place.host.clone(), place.port))
}

/// Returns the address of a port, and its host as it is printed.
fn address(
    values: &Values,
    source: &Source,
    keys: Keys,
    listed: &Listed<'_>,
    port: u16,
) -> Result<(SocketAddr, String), Refusal> {
    let (address, unresolved) = resolve(values, source, keys, listed, port)?;
    let host = unresolved.unwrap_or_else(|| address.ip().to_string());
    values.settle(keys.address, &host);
    values.settle(keys.port, port);
    Ok((address, host))
}

/// Returns the address of a port, and the host name if it does not resolve here.
fn resolve(
    values: &Values,
    source: &Source,
    keys: Keys,
    listed: &Listed<'_>,
    port: u16,
) -> Result<(SocketAddr, Option<String>), Refusal> {
    let listed_host = listed.place.as_ref().map(|(host, _)| host.as_str());
    let host = values.text(keys.address).or(listed_host).filter(|host| !host.is_empty());
    let Some(host) = host else {
        let ip = match source.file {
            None => IpAddr::V4(Ipv4Addr::LOCALHOST),
            Some(_) => IpAddr::V6(Ipv6Addr::UNSPECIFIED),
        };
        return Ok((SocketAddr::new(ip, port), None));
    };
    let remedy = "give an address of this machine, or leave it out for all";
    if let Some(odd) = hosts::odd_character(host) {
        let reason = format!("not a host name or address: it contains {odd:?}");
        return Err(values.refuse(keys.address, &reason, remedy.to_owned()));
    }
    if let Some(address) = hosts::look_up(host, port).first() {
        return Ok((*address, None));
    }
    let reason = format!("the name {host} does not resolve");
    let refusal = match listed.line.filter(|_| !values.has(keys.address)) {
        Some(line) => line.refuse(&reason, remedy),
        None => values.refuse(keys.address, &reason, remedy.to_owned()),
    };
    values.defer(Scope::Host, Refusal { may_pass: true, ..refusal });
    let everywhere = SocketAddr::new(IpAddr::V6(Ipv6Addr::UNSPECIFIED), port);
    Ok((everywhere, Some(host.to_owned())))
}
