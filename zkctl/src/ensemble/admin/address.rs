//! Parses admin port addresses, and chooses the default addresses for a command.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::base::failure::{CommandFailure, Result, misuse};
use crate::base::parallel::in_parallel;
use crate::ensemble::client_addresses::join_host_port;
use crate::ensemble::diagnostics;
use crate::session::four_letter::{Endpoint, connect, host};

/// The default value of `admin.serverPort`.
const DEFAULT_PORT: &str = "8080";

/// How long a discovered admin port may take to accept a connection.
const PROBE_TIMEOUT: Duration = Duration::from_millis(1500);

/// The default client port of `zk-agent.service`, as an address suffix.
const SERVICE_CLIENT_PORT: &str = ":2181";

/// The address of a server's admin API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AdminAddress {
    /// A Unix socket.
    Socket(PathBuf),
    /// A TCP port.
    Port {
        /// The address as `host:port`.
        server: String,
        /// Whether the connection uses TLS.
        tls: bool,
        /// The path prefix that a reverse proxy requires, without a trailing slash. It may be
        /// empty.
        prefix: String,
    },
}

impl AdminAddress {
    /// Parses a comma-separated list of addresses. `tls` applies to addresses without a scheme.
    pub fn parse_list(text: &str, tls: bool) -> Result<Vec<AdminAddress>> {
        text.split(',').map(|item| AdminAddress::parse(item.trim(), tls)).collect()
    }

    fn parse(text: &str, has_tls: bool) -> Result<AdminAddress> {
        let invalid = |reason: &str| {
            CommandFailure::usage(format!(
                "admin port {text:?}: {reason}; expected host:port, http(s)://host:port, or the \
                 path of the socket"
            ))
        };
        let (rest, tls, default_port) = match text.split_once("://") {
            Some(("http", rest)) => (rest, false, "80"),
            Some(("https", rest)) => (rest, true, "443"),
            Some(_) => return Err(invalid("unknown scheme")),
            None if text.contains('/') || text.ends_with(".sock") => {
                return Ok(AdminAddress::Socket(text.into()));
            }
            None => (text, has_tls, DEFAULT_PORT),
        };

        if rest.contains('@') {
            // Leave the address out of the message, because it may contain a password.
            return misuse("admin port: pass credentials with --auth, not in the address");
        }
        if !rest.bytes().all(|byte| byte.is_ascii_graphic() && !b"?#".contains(&byte)) {
            return Err(invalid("the address contains an invalid character"));
        }
        if tls && !has_tls {
            return misuse(format!("admin port {text}: https needs --ca or --tls"));
        }

        let (server, prefix) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let (name, port) = match server.rsplit_once(':') {
            Some((name, port)) if !server.ends_with(']') => (name, port),
            _ => (server, default_port),
        };
        if name.is_empty() || name.contains(':') && !name.starts_with('[') {
            return Err(invalid("the host is missing, or is an IPv6 address without brackets"));
        }
        if !port.parse::<u16>().is_ok_and(|port| port > 0) {
            return Err(invalid("the port is not a number from 1 to 65535"));
        }
        let prefix = prefix.trim_end_matches('/').to_owned();
        Ok(AdminAddress::Port { server: format!("{name}:{port}"), tls, prefix })
    }

    /// Asks the server at a TLS client port for its HTTPS admin port, and checks that it is open.
    ///
    /// The server chooses only the port number, so it cannot direct a password to another host.
    pub fn discover(client_port: &Endpoint) -> Option<AdminAddress> {
        if !client_port.security.has_tls() {
            return None;
        }
        let port = diagnostics::query(client_port)?.admin_https_port?;
        let server = join_host_port(host(&client_port.address), port);
        // A container or proxy may publish the port under another number.
        connect(&server, PROBE_TIMEOUT).ok()?;
        Some(AdminAddress::Port { server, tls: true, prefix: String::new() })
    }

    /// Returns the default admin addresses for the given client addresses.
    ///
    /// The local service's socket is used only if `servers` refers to that service. A command meant
    /// for another server must never reach the local one. The default port is used for each server
    /// for which `discover` finds no address.
    pub fn defaults(
        servers: &[String],
        socket: &Path,
        tls: bool,
        discover: impl Fn(&String) -> Option<AdminAddress> + Sync,
    ) -> Vec<AdminAddress> {
        if let [only] = servers
            && only.ends_with(SERVICE_CLIENT_PORT)
            && socket.exists()
            && (host(only) == "localhost" || crate::base::host::is_local_host(host(only)))
        {
            return vec![AdminAddress::Socket(socket.to_owned())];
        }

        let mut addresses = Vec::new();
        for (server, discovered) in servers.iter().zip(in_parallel(servers, discover)) {
            let server = join_host_port(host(server), DEFAULT_PORT);
            let address =
                discovered.unwrap_or(AdminAddress::Port { server, tls, prefix: String::new() });
            if !addresses.contains(&address) {
                addresses.push(address);
            }
        }
        addresses
    }
}

impl std::fmt::Display for AdminAddress {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            AdminAddress::Socket(path) => path.display().fmt(f),
            AdminAddress::Port { server, prefix, .. } => write!(f, "{server}{prefix}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn port(server: &str, tls: bool, prefix: &str) -> AdminAddress {
        AdminAddress::Port { server: server.to_owned(), tls, prefix: prefix.to_owned() }
    }

    #[test]
    fn each_form_is_understood() {
        for (text, expected) in [
            ("a:1", port("a:1", true, "")),
            ("a", port("a:8080", true, "")),
            ("[::1]", port("[::1]:8080", true, "")),
            ("http://[::1]:2/", port("[::1]:2", false, "")),
            ("https://a/zk/1/", port("a:443", true, "/zk/1")),
            ("./x", AdminAddress::Socket("./x".into())),
            ("admin.sock", AdminAddress::Socket("admin.sock".into())),
        ] {
            assert_eq!(AdminAddress::parse_list(text, true), Ok(vec![expected]), "{text}");
        }
        let two = vec![port("a:1", false, ""), port("b:2", false, "")];
        assert_eq!(AdminAddress::parse_list("a:1, b:2", false), Ok(two));
    }

    #[test]
    fn wrong_addresses_are_refused() {
        for text in ["", "a:", "a:0", ":1", "::1", "a:1,", "ftp://a", "http://a/\r\nb", "https://a"]
        {
            assert!(AdminAddress::parse_list(text, false).is_err(), "{text}");
        }
        assert!(
            !AdminAddress::parse_list("http://a:secret@b", false)
                .unwrap_err()
                .message
                .contains("secret")
        );
    }

    #[test]
    fn the_socket_is_the_default_only_for_its_own_server() {
        let existing = std::env::temp_dir();
        let usual = |servers: &[&str], socket: &Path| {
            let servers: Vec<String> = servers.iter().map(|text| (*text).to_owned()).collect();
            AdminAddress::defaults(&servers, socket, false, |_| None)
        };
        let local = [port("localhost:8080", false, "")];
        assert_eq!(usual(&["localhost:2181"], &existing), [AdminAddress::Socket(existing.clone())]);
        assert_eq!(usual(&["localhost:2181"], &existing.join("no/such.sock")), local);
        assert_eq!(usual(&["localhost:2182"], &existing), local);
        assert_eq!(usual(&["localhost:2181", "localhost:2182"], &existing), local);
        assert_eq!(usual(&["192.0.2.1:2181"], &existing), [port("192.0.2.1:8080", false, "")]);
    }
}
