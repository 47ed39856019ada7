//! Lets an administrative command on a server's host connect to an ensemble that accepts only TLS.
//!
//! The port and certificate come from the server's configuration, unless they are specified on the
//! command line. Login credentials are never taken from the server's files.

use std::io::{self, ErrorKind};
use std::path::Path;
use std::time::Duration;

use zk_config::ServerConfig;
use zk_config::hosts::is_wildcard;
use zk_wire::ensemble::HostPort;
use zk_wire::properties::PropertiesDocument;
use zkclient::Tls;

use crate::base::failure::Result;
use crate::base::zoo_cfg;
use crate::ensemble::admin::AdminClient;
use crate::ensemble::servers::request_timeout;
use crate::ensemble::tls_stores;
use crate::output::printer::print_notice;
use crate::session::client_session::{ConnectOptions, DEFAULT_SERVERS, addresses};
use crate::session::context::CommandContext;
use crate::session::four_letter::{connect, host};

/// How long the first attempt to connect to a port may take. It allows for one lost packet.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// The TLS addresses of one or more servers, and the certificates for connecting to them.
pub struct TlsConnectTarget {
    target: ConnectOptions,
}

impl TlsConnectTarget {
    /// Returns the TLS addresses and certificates for the servers given with `-s`, assuming that
    /// they use the TLS port in `conf`. Returns `None` if the command-line options apply unchanged.
    pub fn to_members(ctx: &CommandContext, conf: &Path) -> Option<TlsConnectTarget> {
        let config = zoo_cfg::load(conf).ok()?;
        let port = zoo_cfg::own_endpoints(&config).ok()?.0.secure?.port;
        let probe = |address: &str, limit| connect(address, limit).map(drop);
        let servers = on_tls_port(&ctx.target.servers, port, request_timeout(ctx), probe)?;
        let route = TlsConnectTarget::new(ctx, &config, servers, true)?;
        print_notice(&format!(
            "connecting to {} with TLS, as configured in {}",
            route.target.servers,
            conf.display()
        ));
        Some(route)
    }

    /// Returns a route to the local server, if the command targets it and it accepts only TLS.
    pub fn to_own_server(ctx: &mut CommandContext) -> Option<TlsConnectTarget> {
        let is_default = ctx.target.servers == DEFAULT_SERVERS;
        if !is_default && ctx.target.tls().is_some() {
            return None;
        }

        let packaged = Path::new(zoo_cfg::SERVICE_CONFIG);
        let running =
            AdminClient::local(ctx).ok().flatten().and_then(|client| client.settings().ok());
        let mut documents = Vec::from_iter(
            running.and_then(|text| PropertiesDocument::parse(text.as_bytes()).ok()),
        );
        // Also try the configuration file, because the server may be stopped, and it does not
        // report its key store passwords.
        if is_default
            && packaged.exists()
            && connect(DEFAULT_SERVERS, request_timeout(ctx)).is_err()
        {
            documents.extend(zoo_cfg::read(packaged).ok());
        }

        documents.iter().find_map(|document| {
            let config = ServerConfig::of_document(packaged, document);
            let (endpoints, member_host) = zoo_cfg::own_endpoints(&config).ok()?;
            let HostPort { host, port } = endpoints.tls_only()?;
            if !is_default {
                return TlsConnectTarget::new(ctx, &config, ctx.target.servers.clone(), true);
            }
            let named = member_host.iter().chain([host]).find(|host| !is_wildcard(host));
            let host = named.map_or("localhost", String::as_str).to_owned();
            let own = HostPort { host, port: *port };
            // Skip host name verification for a standalone server. Its public name is unknown, and
            // the connection stays on this host.
            TlsConnectTarget::new(ctx, &config, own.to_string(), member_host.is_some())
        })
    }

    fn new(
        ctx: &CommandContext,
        config: &ServerConfig,
        servers: String,
        checks_names: bool,
    ) -> Option<TlsConnectTarget> {
        let tls = match ctx.target.tls() {
            Some(tls) => tls.clone(),
            None => Tls { checks_names, ..tls_stores::client_tls(config).ok()?? },
        };
        let target = ConnectOptions { servers, ..ctx.target.clone() }.with_tls(tls).ok()?;
        Some(TlsConnectTarget { target })
    }
}

/// Runs `command` using `route`, if there is one. The previous connection settings are restored
/// afterward, so later shell commands are not affected.
pub fn with_route<T>(
    ctx: &mut CommandContext,
    route: Option<TlsConnectTarget>,
    command: impl FnOnce(&mut CommandContext) -> Result<T>,
) -> Result<T> {
    let route = match route {
        Some(route) if !ctx.is_connected() => route,
        _ => return command(ctx),
    };

    let previous_target = std::mem::replace(&mut ctx.target, route.target);
    let result = command(ctx);
    let closed = ctx.close();

    ctx.target = previous_target;
    result.and_then(|value| closed.map(|()| value))
}

/// Adds `port` to servers that were given without ports, if their default ports are all closed.
///
/// `probe` connects to an address within a time limit, which is at most `timeout`.
fn on_tls_port(
    servers: &str,
    port: u16,
    timeout: Duration,
    probe: impl Fn(&str, Duration) -> io::Result<()>,
) -> Option<String> {
    let has_port = |server: &str| server.contains(':') && !server.trim_end().ends_with(']');
    let with_port = |address: &str| HostPort { host: host(address).to_owned(), port }.to_string();
    let short_timeout = timeout.min(PROBE_TIMEOUT);
    let is_open = |address: &String| match probe(address, short_timeout) {
        // If the TLS port answers in the same time, a firewall drops the packets for the default
        // port. Otherwise, the link may just be slow.
        Err(error) if error.kind() == ErrorKind::TimedOut && short_timeout < timeout => {
            probe(&with_port(address), short_timeout).is_err() && probe(address, timeout).is_ok()
        }
        result => result.is_ok(),
    };
    let defaults = addresses(servers).ok()?;
    if servers.split(',').any(has_port) || defaults.iter().any(is_open) {
        return None;
    }
    Some(defaults.iter().map(|address| with_port(address)).collect::<Vec<_>>().join(","))
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(120);

    #[test]
    fn only_a_closed_default_port_is_replaced() {
        let probe = |address: &str, _| match address {
            "plain:2181" => Ok(()),
            _ => Err(ErrorKind::ConnectionRefused.into()),
        };
        let chosen = |servers| on_tls_port(servers, 2281, TIMEOUT, probe);
        assert_eq!(chosen("zk1").as_deref(), Some("zk1:2281"));
        assert_eq!(chosen("zk1,[::1]").as_deref(), Some("zk1:2281,[::1]:2281"));
        for servers in ["zk1:2181", "[::1]:2181", "zk1,zk2:5", "zk1,plain"] {
            assert_eq!(chosen(servers), None, "{servers}");
        }
    }

    #[test]
    fn a_firewall_is_told_from_a_slow_link_without_waiting_for_the_timeout() {
        let waited = Cell::new(Duration::ZERO);
        let probe = |address: &str, limit| match address {
            "filtered:2281" => Ok(()),
            "slow:2181" | "slow:2281" if limit == TIMEOUT => Ok(()),
            _ => {
                waited.set(waited.get() + limit);
                Err(ErrorKind::TimedOut.into())
            }
        };
        assert_eq!(on_tls_port("filtered", 2281, TIMEOUT, probe).as_deref(), Some("filtered:2281"));
        assert_eq!(waited.get(), PROBE_TIMEOUT);
        assert_eq!(on_tls_port("slow", 2281, TIMEOUT, probe), None);
    }
}
