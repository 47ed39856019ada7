//! Describes where a connection comes from, and decides whether its address can be trusted.
//!
//! A local proxy makes every caller appear to be on this host, and may not add a forwarding header.
//! A local address is therefore trusted only if the connection belongs to a user who can already
//! read the server's files, or who is listed in `admin.trustedUsers`.

use std::net::SocketAddr;

use crate::settings::admin::AdminSettings;
use crate::sys::socket_owner::{is_distinct, owner};

/// The information about a caller that is known from its connection alone.
#[derive(Clone, Debug)]
pub struct CallerOrigin {
    /// The peer address, or 127.0.0.1 for a Unix socket.
    pub address: SocketAddr,
    /// Whether the caller uses the admin socket, which only root and the server's user can access.
    pub is_socket: bool,
    /// The reason why a local connection could not be attributed to a trusted user, if any.
    pub distrust_reason: Option<String>,
    /// Whether the TCP connection belongs to the user that runs the server.
    pub is_server_user: bool,
    pub has_tls: bool,
    /// The `x509` ID of the caller's certificate.
    pub certificate: Option<String>,
}

/// Returns whether the loopback connection from `peer` to `local` belongs to the server's user.
pub fn is_server_user(local: SocketAddr, peer: SocketAddr) -> bool {
    let local = SocketAddr::new(local.ip().to_canonical(), local.port());
    let user = nix::unistd::geteuid().as_raw();
    peer.ip().is_loopback() && owner(local, peer).is_ok_and(|uid| uid == Some(user))
}

/// The user IDs of root, the server's user and the users in `admin.trustedUsers`.
#[derive(Debug)]
pub struct TrustedUsers(Vec<u32>);

impl TrustedUsers {
    /// Collects the trusted users, and warns about any that the server's user namespace hides.
    pub fn new(settings: &AdminSettings) -> TrustedUsers {
        let configured = &settings.trusted_users;
        for (name, _) in configured.iter().filter(|(_, id)| !is_distinct(*id)) {
            log::warn!(
                "admin: user_not_trusted user={name:?} (the user is listed in admin.trustedUsers \
                 but is not visible in the server's user namespace; set PrivateUsers=no with \
                 `systemctl edit zk-agent`)"
            );
        }

        let mut ids = vec![0, nix::unistd::geteuid().as_raw()];
        ids.extend(configured.iter().map(|(_, id)| *id));
        ids.retain(|id| is_distinct(*id));
        TrustedUsers(ids)
    }

    /// Returns the reason to distrust the address of the TCP connection from `peer` to `local`.
    ///
    /// Returns `None` if the connection comes from another host or belongs to a trusted user.
    pub fn distrust_reason(&self, local: SocketAddr, peer: SocketAddr) -> Option<String> {
        let local = SocketAddr::new(local.ip().to_canonical(), local.port());
        if !peer.ip().is_loopback() && peer.ip() != local.ip() {
            return None;
        }
        Some(match owner(local, peer) {
            Ok(Some(user)) if self.0.contains(&user) => return None,
            Ok(Some(user)) if is_distinct(user) => {
                format!("the connection belongs to user {user}, who is not in admin.trustedUsers")
            }
            Ok(Some(_)) => {
                "the connection does not belong to root or to the server's user (to trust other \
                 users, list them in admin.trustedUsers and set PrivateUsers=no in the unit)"
                    .to_owned()
            }
            Ok(None) => "the kernel reports no owner for the connection".to_owned(),
            Err(error) => format!("cannot determine the owner of the connection ({error})"),
        })
    }
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn a_local_address_is_trusted_only_if_a_trusted_user_owns_the_connection() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let local = listener.local_addr().unwrap();
        let _client = TcpStream::connect(local).unwrap();
        let (_accepted, peer) = listener.accept().unwrap();
        let user = nix::unistd::geteuid().as_raw();

        assert!(is_server_user(local, peer));
        assert_eq!(TrustedUsers(vec![user]).distrust_reason(local, peer), None);
        let reason = TrustedUsers(vec![user + 1]).distrust_reason(local, peer).unwrap();
        assert_eq!(
            reason.contains(&format!("belongs to user {user},")),
            is_distinct(user),
            "{reason}"
        );
    }

    /// Method: no connection has these addresses, so the kernel reports no owner.
    #[test]
    fn only_a_caller_on_another_host_needs_no_known_owner() {
        let users = TrustedUsers(vec![nix::unistd::geteuid().as_raw()]);
        for (local, peer, is_distrusted) in [
            ("192.0.2.1:1", "192.0.2.2:2", false),
            ("192.0.2.1:1", "192.0.2.1:2", true),
            ("[::ffff:192.0.2.1]:1", "192.0.2.1:2", true),
            ("127.0.0.1:1", "127.0.0.2:2", true),
        ] {
            let [local, peer] = [local, peer].map(|address| address.parse().unwrap());
            assert_eq!(users.distrust_reason(local, peer).is_some(), is_distrusted, "{peer}");
            assert!(!is_server_user(local, peer));
        }
    }
}
