//! Determines the plaintext and TLS ports on which the server accepts clients.
//!
//! The ports come from `clientPort`, `secureClientPort` and the corresponding address settings, or
//! from this server's `server.N` line.
//!
//! A plaintext port is opened only if the configuration asks for one.

use std::net::{Ipv6Addr, SocketAddr};

use zk_wire::ensemble::HostPort;

use crate::servers::{ConfiguredMembership, ServerLine};
use crate::source::SettingsSource;
use crate::values::{ErrorScope, SettingError, SettingValues};
use crate::{hosts, names, tls_stores};

/// The client port of a server that is started without a configuration file.
pub const DEFAULT_PORT: u16 = 2181;
const PLAIN: PortSettingKeys =
    PortSettingKeys { port: names::CLIENT_PORT, address: names::CLIENT_PORT_ADDRESS };
const SECURE: PortSettingKeys =
    PortSettingKeys { port: names::SECURE_CLIENT_PORT, address: names::SECURE_CLIENT_PORT_ADDRESS };

/// The kinds of connections that a port accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PortTlsMode {
    /// The port accepts only plaintext connections.
    Plain,
    /// The port accepts only TLS connections.
    Secure,
    /// The port accepts both plaintext and TLS connections.
    Either,
}

/// The names of the settings that configure one port.
#[derive(Clone, Copy, Debug)]
struct PortSettingKeys {
    port: &'static str,
    address: &'static str,
}

/// The client ports, with their host names resolved.
#[derive(Clone, Debug)]
pub struct ClientPorts {
    /// The address of the main port, which is the plaintext port if there is one. This is the
    /// wildcard address if the host name does not resolve.
    pub address: SocketAddr,
    /// Whether the main port uses TLS.
    pub kind: PortTlsMode,
    /// The address of an additional port that accepts only TLS.
    pub secure: Option<SocketAddr>,
}

/// The configured client ports, before any name lookup. The host `::` means all addresses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientEndpoints {
    /// The port that accepts plaintext. With `client.portUnification` it accepts TLS too.
    pub plain: Option<HostPort>,
    /// The port that accepts only TLS.
    pub secure: Option<HostPort>,
}

impl ClientEndpoints {
    /// Returns the TLS port if there is no plaintext port.
    pub fn tls_only(&self) -> Option<&HostPort> {
        if self.plain.is_some() { None } else { self.secure.as_ref() }
    }

    /// Returns both ports, the plaintext port first.
    pub fn iter(&self) -> impl Iterator<Item = &HostPort> {
        self.plain.iter().chain(&self.secure)
    }
}

/// Combines the port settings with `own_line`, which is this server's `server.N` line if it belongs
/// to an ensemble.
pub(crate) fn endpoints(
    values: &SettingValues,
    source: &SettingsSource,
    list: &ConfiguredMembership,
    own_line: Option<&ServerLine>,
) -> Result<ClientEndpoints, SettingError> {
    let has_file = source.file.is_some();
    let endpoint = |keys: PortSettingKeys, listed_host: Option<&str>, default_port: Option<u16>| {
        if !values.has(keys.port) && default_port.is_none() {
            return Ok(None);
        }
        let port = values.int_or(keys.port, default_port.unwrap_or(0).into())? as u16;
        let host = values.text(keys.address).or(listed_host).filter(|host| !host.is_empty());
        let host = host.unwrap_or(if has_file { "::" } else { "127.0.0.1" });
        Ok::<_, SettingError>(Some(HostPort { host: hosts::strip_brackets(host).to_owned(), port }))
    };

    let listed = own_line.and_then(|line| line.member.secure_client.as_ref());
    let (host, port) = listed.map(|endpoint| (endpoint.host.as_str(), endpoint.port)).unzip();
    let secure = endpoint(SECURE, host, port)?.filter(|endpoint| endpoint.port != 0);

    let listed = plain_line(list, own_line).and_then(|line| line.client.as_ref());
    let (host, port) = listed.map(|(host, port)| (host.as_str(), *port)).unzip();
    let mut plain = endpoint(PLAIN, host, if has_file { port } else { Some(DEFAULT_PORT) })?;
    // Port 0 means any free port, unless there is a TLS port.
    if secure.is_some() && values.number(PLAIN.port) == Some(0) {
        plain = None;
    }
    Ok(ClientEndpoints { plain, secure })
}

/// Returns the `server.N` line that may define the plaintext port. A standalone server can have
/// such a line too, but uses only its plaintext port.
fn plain_line<'a>(
    list: &'a ConfiguredMembership,
    own_line: Option<&'a ServerLine>,
) -> Option<&'a ServerLine> {
    own_line.or(list.servers.values().find(|line| line.client.is_some()))
}

/// Validates the client ports and resolves their addresses. `own_line` is this server's `server.N`
/// line if it belongs to an ensemble.
///
/// # Errors
/// Fails if no port is configured, or if a host name is invalid.
pub fn ports(
    values: &SettingValues,
    source: &SettingsSource,
    list: &ConfiguredMembership,
    own_line: Option<&ServerLine>,
) -> Result<ClientPorts, SettingError> {
    let ClientEndpoints { plain, secure } = endpoints(values, source, list, own_line)?;
    let unified = values.flag(names::CLIENT_PORT_UNIFICATION);
    let Some(plain) = plain else {
        let secure = secure.ok_or_else(|| missing_port_error(values, list))?;
        let (address, host) = look_up(values, SECURE, own_line, &secure)?;
        // Scripts find the main port's address under this key.
        values.set_effective(PLAIN.address, host);
        values.unset_effective(PLAIN.port);
        return Ok(ClientPorts { address, kind: PortTlsMode::Secure, secure: None });
    };

    let (address, _) = look_up(values, PLAIN, plain_line(list, own_line), &plain)?;
    let kind = if unified { PortTlsMode::Either } else { PortTlsMode::Plain };
    let mut ports = ClientPorts { address, kind, secure: None };
    if let Some(secure) = secure {
        if secure.port == plain.port {
            let reason = "this port is already used for plaintext clients";
            let remedy = "choose a different port, or remove this setting and set \
                          client.portUnification=true to accept both on one port";
            return Err(values.refuse(SECURE.port, reason, remedy));
        }
        ports.secure = Some(look_up(values, SECURE, own_line, &secure)?.0);
    } else if !unified {
        check_stores(values, plain.port)?;
    }
    Ok(ports)
}

fn missing_port_error(values: &SettingValues, list: &ConfiguredMembership) -> SettingError {
    list.empty_file_error().unwrap_or_else(|| {
        let remedy = "add clientPort=2181, or secureClientPort=2281 for TLS";
        values.refuse(
            PLAIN.port,
            "this setting is missing, and no other client port is configured",
            remedy,
        )
    })
}

/// Warns that the `ssl.*` settings have no effect because there is no TLS port.
///
/// With `clientPort=0` this is an error, since the operator must have intended a TLS-only server.
fn check_stores(values: &SettingValues, plain_port: u16) -> Result<(), SettingError> {
    for (key, _) in values.with_prefix("ssl.") {
        if key.starts_with("ssl.quorum.") || (plain_port != 0 && tls_stores::admin_uses_tls(values))
        {
            continue;
        }
        if plain_port == 0 {
            let remedy = "set secureClientPort=2281";
            return Err(values.refuse(key, "no client port accepts TLS", remedy));
        }
        values.warn_unused(
            key,
            "has no effect: no client port accepts TLS; set secureClientPort=2281",
        );
    }
    Ok(())
}

/// Resolves an endpoint, and returns its address together with the host to show in the output.
fn look_up(
    values: &SettingValues,
    keys: PortSettingKeys,
    line: Option<&ServerLine>,
    HostPort { host, port }: &HostPort,
) -> Result<(SocketAddr, String), SettingError> {
    let remedy = "use an address of this host, or omit the address to listen on all interfaces";
    if let Some(character) = hosts::invalid_character(host) {
        let reason = format!("not a host name or address: it contains {character:?}");
        return Err(values.refuse(keys.address, &reason, remedy));
    }

    let address = hosts::look_up(host, *port).first().copied();
    if address.is_none() {
        let reason = format!("the name {host} does not resolve");
        let refusal = match line {
            Some(line) if !values.has(keys.address) => line.refuse(&reason, remedy),
            _ => values.refuse(keys.address, &reason, remedy),
        };
        values.defer(ErrorScope::Host, refusal.transient(true));
    }

    let printed = address.map_or_else(|| host.clone(), |address| address.ip().to_string());
    values.set_effective(keys.address, &printed);
    values.set_effective(keys.port, port);
    Ok((address.unwrap_or((Ipv6Addr::UNSPECIFIED, *port).into()), printed))
}
