//! Takes over sockets from the service manager, which come from socket units or from the previous
//! server process.
//!
//! | Name | Source | Purpose |
//! |---|---|---|
//! | `client`, `secure` | Socket units | The plaintext and TLS client ports |
//! | `quorum`, `election` | Socket units | The ports for other servers |
//! | `kept-client`, `kept-quorum`, `kept-election` | Previous process | Its listening sockets |
//! | `connection`, `state` | Previous process | Its client connections (see `handover`) |
//!
//! A socket unit overrides the configured address. A kept socket is reused only if its address is
//! still configured, and is closed otherwise.

use std::net::SocketAddr;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};

use nix::sys::socket::{Shutdown, getsockopt, shutdown, sockopt};
use zk_core::PeerPort;

use crate::log_events::SOCKET_DIFFERS;
use crate::net::listen::{PortListener, has_ipv6};
use crate::sys;

/// The name under which a socket unit passes the client port.
pub const CLIENT: &str = "client";
/// The name under which a socket unit passes the TLS client port.
pub const SECURE: &str = "secure";
/// The name prefix for listening sockets that the service manager keeps across a restart.
pub const KEPT: &str = "kept-";
/// The name under which the service manager keeps client connections.
pub const CONNECTION: &str = "connection";
/// The name under which the service manager keeps the state of the client connections.
pub const STATE: &str = "state";

/// Returns the name of a peer port, as used in socket units and log messages.
pub fn port_name(port: PeerPort) -> &'static str {
    match port {
        PeerPort::Election => "election",
        PeerPort::Quorum => "quorum",
    }
}

/// The sockets from the service manager that have not been claimed yet.
#[derive(Debug, Default)]
pub struct PassedSockets {
    sockets: Vec<(String, OwnedFd)>,
    /// The names of all descriptors kept from the previous process, including claimed ones.
    inherited_names: Vec<String>,
    /// The descriptors named [`CONNECTION`] and [`STATE`].
    pub handed_over: Vec<(String, OwnedFd)>,
}

impl PassedSockets {
    /// Takes ownership of the descriptors that were passed to this process.
    ///
    /// # Errors
    /// Returns a message with a suggested fix if a descriptor is invalid.
    pub fn take() -> Result<PassedSockets, String> {
        let descriptors = sys::listen_fds::take().map_err(|error| {
            format!("LISTEN_FDS: {error}; only the service manager should set this variable")
        })?;
        PassedSockets::new(descriptors)
    }

    fn new(descriptors: Vec<(String, OwnedFd)>) -> Result<PassedSockets, String> {
        let mut passed = PassedSockets::default();
        for (name, fd) in descriptors {
            let kept = name.strip_prefix(KEPT);
            let base = kept.unwrap_or(&name);
            if [CONNECTION, STATE].contains(&base) {
                passed.inherited_names.push(name.clone());
                passed.handed_over.push((name, fd));
                continue;
            }

            if ![CLIENT, SECURE, "quorum", "election"].contains(&base) {
                return Err(format!(
                    "the service manager passed a socket with the unknown name {name:?}; set \
                     FileDescriptorName= in its unit to client, secure, quorum or election"
                ));
            }

            if kept.is_some() {
                passed.inherited_names.push(name.clone());
            }
            if !is_listening(&fd) {
                if kept.is_some() {
                    // An earlier process shut this socket down, and then failed before it could
                    // remove the socket from the service manager.
                    continue;
                }
                return Err(format!(
                    "the socket {name:?} from the service manager is not listening on a TCP port; \
                     use ListenStream= with a port, and Accept=no"
                ));
            }
            if name == CLIENT && passed.sockets.iter().any(|(other_name, _)| *other_name == name) {
                return Err(
                    "the service manager passed more than one socket named \"client\"; keep only \
                     one ListenStream= in its unit"
                        .to_owned(),
                );
            }
            passed.sockets.push((name, fd));
        }
        Ok(passed)
    }

    /// Opens the port whose socket has this name. This prefers a socket unit, then a kept socket
    /// with the same address, and otherwise binds a new socket.
    ///
    /// # Errors
    /// Fails if the socket cannot be bound or configured.
    pub fn open(
        &mut self,
        name: &str,
        wanted: SocketAddr,
        backlog: Option<i32>,
    ) -> std::io::Result<PortListener> {
        // The sockets of both client ports are kept under one name.
        let kept_name = if name == SECURE { CLIENT } else { name };
        match self.from_unit(name, wanted)? {
            Some(listener) => Ok(listener),
            None => self.reuse_or_bind(kept_name, wanted, backlog),
        }
    }

    /// Claims the socket with this name from a socket unit, if there is one. Logs a warning if its
    /// address differs from the configured address.
    ///
    /// # Errors
    /// Fails if the socket cannot be configured.
    pub fn from_unit(
        &mut self,
        name: &str,
        wanted: SocketAddr,
    ) -> std::io::Result<Option<PortListener>> {
        // Prefer the socket with the configured address, and fall back to the first one.
        let is_wanted = |fd| address_of(fd).is_some_and(|address| is_same_address(address, wanted));
        let exact = self.sockets.iter().position(|(other, fd)| other == name && is_wanted(fd));
        let Some(index) =
            exact.or_else(|| self.sockets.iter().position(|(other, _)| other == name))
        else {
            return Ok(None);
        };
        let listener = PortListener::from_inherited(self.sockets.remove(index).1, None)?;
        let address = listener.address();
        if wanted.port() != 0 && !is_same_address(address, wanted) {
            log::warn!(
                "{SOCKET_DIFFERS} name={name} address={address} settings={wanted} (using the \
                 service manager's socket; correct ListenStream= in its unit, or the configuration \
                 file)"
            );
        }
        Ok(Some(listener))
    }

    /// Reuses a socket kept from the previous process, or binds a new one.
    ///
    /// # Errors
    /// Fails if the socket cannot be bound or configured.
    pub fn reuse_or_bind(
        &mut self,
        name: &str,
        wanted: SocketAddr,
        backlog: Option<i32>,
    ) -> std::io::Result<PortListener> {
        let is_match = |(other_name, fd): &(String, OwnedFd)| {
            other_name.strip_prefix(KEPT) == Some(name)
                && address_of(fd).is_some_and(|address| can_reuse(address, wanted))
        };
        if let Some(index) = self.sockets.iter().position(is_match) {
            return PortListener::from_inherited(self.sockets.remove(index).1, Some(backlog));
        }

        // A kept socket that is no longer needed could prevent binding the new address.
        self.sockets.retain(|(other_name, fd)| {
            let conflicts = other_name.starts_with(KEPT)
                && (other_name.strip_prefix(KEPT) == Some(name)
                    || address_of(fd).is_some_and(|address| address.port() == wanted.port()));
            if conflicts {
                stop_listening(fd);
            }
            !conflicts
        });
        PortListener::bind(wanted, backlog)
    }

    /// Closes all kept listeners so that their ports can be bound again. Returns how many were
    /// closed.
    pub fn close_inherited(&mut self) -> usize {
        let mut count = 0;
        for (_, fd) in self.sockets.extract_if(.., |(name, _)| name.starts_with(KEPT)) {
            stop_listening(&fd);
            count += 1;
        }
        count
    }

    /// Returns the names of the kept descriptors. The service manager can drop them once the
    /// sockets that are still in use have been stored again.
    pub fn inherited_names(&self) -> &[String] {
        &self.inherited_names
    }

    /// Returns the name and address of each unclaimed socket from a socket unit.
    pub fn unused(&self) -> impl Iterator<Item = (&str, Option<SocketAddr>)> {
        let units = self.sockets.iter().filter(|(name, _)| !name.starts_with(KEPT));
        units.map(|(name, fd)| (name.as_str(), address_of(fd)))
    }
}

/// Frees a listener's address. Closing the socket is not enough, because the service manager also
/// has it open.
fn stop_listening(fd: &OwnedFd) {
    // The socket may already have been shut down.
    let _ = shutdown(fd.as_raw_fd(), Shutdown::Both);
}

fn is_listening(fd: &OwnedFd) -> bool {
    getsockopt(&fd.as_fd(), sockopt::AcceptConn).is_ok_and(|is_listening| is_listening)
        && address_of(fd).is_some()
}

fn address_of(fd: &OwnedFd) -> Option<SocketAddr> {
    use nix::sys::socket::{SockaddrStorage, getsockname};
    let address: SockaddrStorage = getsockname(fd.as_raw_fd()).ok()?;
    if let Some(ipv4) = address.as_sockaddr_in() {
        return Some(SocketAddr::V4((*ipv4).into()));
    }
    address.as_sockaddr_in6().map(|ipv6| SocketAddr::V6((*ipv6).into()))
}

/// Returns whether a kept socket accepts the same clients as a new socket for `wanted` would.
fn can_reuse(kept: SocketAddr, wanted: SocketAddr) -> bool {
    let changes_family = wanted.ip().is_unspecified() && kept.is_ipv6() != wanted.is_ipv6();
    is_same_address(kept, wanted) && !(changes_family && has_ipv6())
}

/// Returns whether two addresses are equal, treating `0.0.0.0` and `::` as the same address.
fn is_same_address(a: SocketAddr, b: SocketAddr) -> bool {
    let wildcard = a.ip().is_unspecified() && b.ip().is_unspecified();
    a.port() == b.port() && (wildcard || a.ip().to_canonical() == b.ip().to_canonical())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::reserve_port;

    fn listening(name: &str) -> (String, OwnedFd, SocketAddr) {
        let socket = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = socket.local_addr().unwrap();
        (name.to_owned(), socket.into(), address)
    }

    fn kept_at(address: SocketAddr) -> (String, OwnedFd) {
        ("kept-client".to_owned(), std::net::TcpListener::bind(address).unwrap().into())
    }

    #[test]
    fn the_socket_of_a_unit_wins_over_the_settings() {
        let (name, fd, address) = listening("client");
        let mut passed = PassedSockets::new(vec![(name, fd)]).unwrap();
        let listener = passed.open(CLIENT, "127.0.0.1:2181".parse().unwrap(), None).unwrap();
        assert_eq!(listener.address(), address);
        assert_eq!(passed.unused().count(), 0);
    }

    /// The service manager still has the old socket open when the same port is bound on a new
    /// address.
    #[test]
    fn a_kept_socket_does_not_block_binding_another_address() {
        let (_reserved, address) = reserve_port();
        let (name, fd) = kept_at(address);
        let held = fd.try_clone().unwrap();
        let mut passed = PassedSockets::new(vec![(name, fd)]).unwrap();
        let wildcard = SocketAddr::new("0.0.0.0".parse().unwrap(), address.port());
        let mut listener = passed.open(CLIENT, wildcard, None).unwrap();
        assert_eq!(listener.address(), wildcard);
        let _client = std::net::TcpStream::connect(address).unwrap();
        assert!(listener.accept(0).unwrap().is_some(), "the new listener should get the client");
        drop(held);
    }

    #[test]
    fn closing_the_kept_sockets_spares_socket_units() {
        let sockets = ["kept-client", "kept-quorum", "kept-election", "secure"].map(listening);
        let copies = sockets.iter().map(|(name, fd, _)| (name.clone(), fd.try_clone().unwrap()));
        let mut passed = PassedSockets::new(copies.collect()).unwrap();
        assert_eq!(passed.close_inherited(), 3);
        assert_eq!(sockets.map(|(_, fd, _)| is_listening(&fd)), [false, false, false, true]);
    }

    #[test]
    fn a_restart_applies_a_change_between_the_wildcard_addresses() {
        for addresses in [["0.0.0.0", "::"], ["::", "0.0.0.0"]] {
            let (_reserved, free) = reserve_port();
            let [old, new] = addresses.map(|ip| SocketAddr::new(ip.parse().unwrap(), free.port()));
            let held = PortListener::bind(old, None).unwrap();
            let fd = held.own_fd().unwrap().try_clone_to_owned().unwrap();
            let mut passed = PassedSockets::new(vec![("kept-client".to_owned(), fd)]).unwrap();
            let listener = passed.open(CLIENT, new, None).unwrap();
            assert_eq!(listener.address().is_ipv6(), new.is_ipv6() && has_ipv6(), "{old} to {new}");
        }
    }

    #[test]
    fn a_kept_socket_is_reused_only_for_the_same_address() {
        let (_reserved, address) = reserve_port();
        let (name, fd) = kept_at(address);
        let mut passed = PassedSockets::new(vec![(name, fd)]).unwrap();
        // Binding a new socket would fail here, because the kept socket is still open.
        let listener = passed.open(CLIENT, address, Some(7)).unwrap();
        assert_eq!(listener.address(), address);
        drop(listener);
        let (_reserved, old) = reserve_port();
        let (name, fd) = kept_at(old);
        let mut passed = PassedSockets::new(vec![(name, fd)]).unwrap();
        let elsewhere = passed.open(CLIENT, "127.0.0.1:0".parse().unwrap(), None).unwrap();
        assert_ne!(elsewhere.address(), old);
        assert_eq!(
            passed.inherited_names(),
            ["kept-client"],
            "the unused socket must still be listed"
        );
        std::net::TcpListener::bind(old).expect("the old address should be free");
    }

    /// Goal: if startup fails to bind a new port, the next startup can try either the old or the
    /// new address.
    #[test]
    fn a_kept_socket_that_a_failed_start_has_shut_down_is_given_back() {
        let (_reserved, old) = reserve_port();
        let (name, held) = kept_at(old);
        let (_, _other_program, taken) = listening("");
        let start = || PassedSockets::new(vec![(name.clone(), held.try_clone().unwrap())]).unwrap();
        for _ in 0..2 {
            let error = start().open(CLIENT, taken, None).unwrap_err();
            assert_eq!(error.kind(), std::io::ErrorKind::AddrInUse);
        }
        let mut passed = start();
        assert_eq!(passed.open(CLIENT, old, None).unwrap().address(), old);
        assert_eq!(passed.inherited_names(), ["kept-client"]);
    }

    #[test]
    fn unusable_passed_sockets_are_refused_with_a_remedy() {
        let (_, fd, _) = listening("");
        let refusal = PassedSockets::new(vec![("zk-agent.socket".to_owned(), fd)]).unwrap_err();
        assert!(refusal.contains("FileDescriptorName="), "{refusal}");
        let (name, fd, _) = listening("client");
        let (second_name, second_fd, _) = listening("client");
        let refusal = PassedSockets::new(vec![(name, fd), (second_name, second_fd)]).unwrap_err();
        assert!(refusal.contains("more than one"), "{refusal}");
        let file: OwnedFd = std::fs::File::open("/dev/null").unwrap().into();
        let refusal = PassedSockets::new(vec![("client".to_owned(), file)]).unwrap_err();
        assert!(refusal.contains("TCP"), "{refusal}");
    }

    #[test]
    fn a_state_is_given_back_so_that_it_is_used_once() {
        let file: OwnedFd = std::fs::File::open("/dev/null").unwrap().into();
        let passed = PassedSockets::new(vec![("state".to_owned(), file)]).unwrap();
        assert_eq!(passed.inherited_names(), ["state"]);
    }
}
