//! The other side of a connection, and whether its address says who it is.
//!
//! A proxy on this host gives every caller this host's address, and need not add a header. So that
//! address counts only for connections of users who may read the server's files anyway, or whom the
//! settings name.

use std::net::SocketAddr;

use crate::settings::admin::AdminSettings;
use crate::sys::socket_owner::{is_distinct, owner};

/// The other side of a connection.
#[derive(Clone, Debug)]
pub struct Origin {
    /// On the unix socket it is 127.0.0.1.
    pub address: SocketAddr,
    /// It is on the unix socket, and so the server's own user or root.
    pub is_socket: bool,
    /// Why a connection from this host is not known to be a trusted user's.
    pub doubt: Option<String>,
    /// Whether the TCP connection belongs to the user that runs the server.
    pub is_server_user: bool,
    pub has_tls: bool,
    /// The x509 id of its certificate.
    pub certificate: Option<String>,
}

/// Returns whether the server's own user has opened the loopback connection from `theirs` to `ours`.
pub fn is_server_user(local: SocketAddr, peer: SocketAddr) -> bool {
    let local = SocketAddr::new(local.ip().to_canonical(), local.port());
    let user = nix::unistd::geteuid().as_raw();
    peer.ip().is_loopback() && owner(local, peer).is_ok_and(|uid| uid == Some(user))
}

/// The ids of root, the server's user and `admin.trustedUsers`.
#[derive(Debug)]
pub struct TrustedUsers(Vec<u32>);

impl TrustedUsers {
    /// Logs each named user that a sandbox hides.
    pub fn new(settings: &AdminSettings) -> TrustedUsers {
        let configured = &settings.trusted_users;
        for (name, _) in configured.iter().filter(|(_, id)| !is_distinct(*id)) {
            log::warn!(
                "admin: user_not_trusted user={name:?} (admin.trustedUsers names it, and the server's \
                 user namespace hides it; set PrivateUsers=no with `systemctl edit zk-agent`)"
            );
        }

        let mut ids = vec![0, nix::unistd::geteuid().as_raw()];
        ids.extend(configured.iter().map(|(_, id)| *id));
        ids.retain(|id| is_distinct(*id));
        TrustedUsers(ids)
    }

    /// [`Origin::doubt`] of the TCP connection from `theirs` to `ours`.
    pub fn doubt(&self, local: SocketAddr, peer: SocketAddr) -> Option<String> {
        let local = SocketAddr::new(local.ip().to_canonical(), local.port());
        if !peer.ip().is_loopback() && peer.ip() != local.ip() {
            return None;
        }
        Some(match owner(local, peer) {
            Ok(Some(user)) if self.0.contains(&user) => return None,
            Ok(Some(user)) if is_distinct(user) => {
                format!("the connection belongs to user {user}, who is not in admin.trustedUsers")
            }
            Ok(Some(_)) => "the connection belongs neither to root nor to the server's user \
                (admin.trustedUsers names more, and needs PrivateUsers=no in the unit)"
                .to_owned(),
            Ok(None) => "the kernel knows no user of the connection".to_owned(),
            Err(error) => format!("the kernel does not name the user of the connection ({error})"),
        })
    }
}
