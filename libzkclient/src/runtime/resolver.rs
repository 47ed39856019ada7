//! Resolves server host names outside the reactor's thread.
//!
//! Names are resolved on a short-lived thread, because the system resolver may block for a long
//! time. If a lookup fails, the host keeps its previous addresses, because a DNS outage does not
//! mean that the servers are down.

use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::Arc;

use crate::runtime::sync::Mutex;
use crate::runtime::threads;
use crate::session::hosts::HostPort;

// Earlier releases used this name.
#[doc(hidden)]
pub use ResolvedServer as Server;

/// A server from the connection string, with its resolved addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolvedServer {
    /// The host and port as written in the connection string.
    pub host: HostPort,
    /// The result of the last successful lookup, or an empty list if there was none.
    pub addresses: Vec<SocketAddr>,
}

impl ResolvedServer {
    /// Creates an entry that is unresolved, unless the host is a literal IP address.
    pub fn new(host: HostPort) -> ResolvedServer {
        let addresses = host.address().into_iter().collect();
        ResolvedServer { host, addresses }
    }

    /// Resolves the host name. On failure, this logs a warning and keeps the known addresses.
    pub(crate) fn look_up(&mut self) -> io::Result<()> {
        let ResolvedServer { host, addresses } = self;
        let resolved = (host.host.as_str(), host.port).to_socket_addrs().inspect_err(|error| {
            let count = addresses.len();
            log::warn!("servers: {host} was not found, keeping {count} known addresses: {error}");
        })?;
        *addresses = resolved.collect();
        Ok(())
    }
}

/// Returns the addresses of all servers, in list order.
pub fn addresses(servers: &[ResolvedServer]) -> Vec<SocketAddr> {
    servers.iter().flat_map(|server| server.addresses.iter().copied()).collect()
}

/// Returns the hosts' addresses, or `None` if any host is a name that needs a lookup.
pub fn without_look_up(hosts: &[HostPort]) -> Option<Vec<SocketAddr>> {
    hosts.iter().map(HostPort::address).collect()
}

/// Returns whether any server is specified by name rather than by IP address.
pub fn has_names(servers: &[ResolvedServer]) -> bool {
    servers.iter().any(|server| server.host.address().is_none())
}

/// Resolves all host names in turn. If a lookup fails, the error is logged and the host keeps its
/// addresses.
pub fn look_up(servers: &mut [ResolvedServer]) {
    for server in servers {
        // The error has been logged.
        let _ = server.look_up();
    }
}

/// Resolves the host names on a new thread and passes the servers to `then`.
pub fn look_up_aside(
    mut servers: Vec<ResolvedServer>,
    then: impl FnOnce(Vec<ResolvedServer>) + Send + 'static,
) {
    let unchanged = servers.clone();
    // A failed spawn drops its closure, so `then` is shared with the error path.
    let then = Arc::new(Mutex::new(Some(then)));
    let shared_then = then.clone();
    let spawned = threads::spawn("zkc-names", move || {
        look_up(&mut servers);
        let then = shared_then.lock().ok().and_then(|mut slot| slot.take());
        if let Some(then) = then {
            then(servers);
        }
    });
    if let Err(error) = spawned {
        log::error!("servers: cannot start a thread for DNS, trying again: {error}");
        if let Some(then) = then.lock().ok().and_then(|mut slot| slot.take()) {
            then(unchanged);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Host names cannot contain spaces, so this name fails without a DNS query.
    const INVALID_NAME: &str = "no such name.";

    fn server(host: &str) -> ResolvedServer {
        ResolvedServer::new(HostPort { host: host.to_owned(), port: 7 })
    }

    #[test]
    fn addresses_need_no_look_up_and_bad_names_hold_up_nobody() {
        let literals = [server("127.0.0.1"), server("::1")];
        assert!(!has_names(&literals));
        assert_eq!(
            addresses(&literals),
            ["127.0.0.1:7".parse().unwrap(), "[::1]:7".parse().unwrap()]
        );
        assert!(has_names(&[server("127.0.0.1"), server("localhost")]));
        let (sender, receiver) = std::sync::mpsc::channel();
        let servers = vec![server(INVALID_NAME), server("127.0.0.1")];
        look_up_aside(servers, move |servers| sender.send(servers).unwrap());
        assert_eq!(addresses(&receiver.recv().unwrap()), ["127.0.0.1:7".parse().unwrap()]);
    }

    #[test]
    fn a_name_that_fails_keeps_its_addresses() {
        let last: SocketAddr = "127.0.0.9:7".parse().unwrap();
        let mut servers = [server(INVALID_NAME), server("localhost")];
        for server in &mut servers {
            server.addresses = vec![last];
        }
        look_up(&mut servers);
        assert_eq!(servers[0].addresses, [last]);
        assert!(!servers[1].addresses.is_empty() && !servers[1].addresses.contains(&last));
    }
}
