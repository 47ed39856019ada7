//! The server state that admin queries can access, and the actions that they can request.

use std::net::SocketAddr;

use mio::net::TcpStream;
use zk_core::replica::ServerRole;
use zk_core::{Now, Recovered, Replica};

use crate::admin::info::Info;
use crate::disk::Disk;
use crate::metrics::meters::Meters;
use crate::net::{Clients, Peers};
use crate::settings::SaslSettings;

/// An action that the event loop performs immediately after the query that requested it.
#[derive(Debug)]
pub enum Order {
    /// Takes a snapshot, unless one is already in progress.
    Snapshot,
    /// Ends the session with this ID.
    EndSession(i64),
    /// Replaces the state of a standalone server. The new state must already be saved in the
    /// `received` file.
    Restore(Box<Recovered>),
    /// Forwards an operator's request to the leader. The number identifies the leader's reply.
    Leader(i64, zk_core::leader_command::Order),
    /// Adds the socket as a client connection with the given identity.
    Admit(TcpStream, CallerIdentity),
}

/// The verified identity of a caller on whose behalf the admin port opens a session.
#[derive(Debug)]
pub struct CallerIdentity {
    pub address: SocketAddr,
    /// The `x509` ID of the caller's certificate.
    pub certificate: Option<String>,
    /// The `sasl` ID of the user that the caller has logged in as.
    pub sasl_user: Option<String>,
    /// Whether the caller is on the admin socket, and therefore the superuser.
    pub is_socket: bool,
}

/// The server state that a query borrows between two turns of the event loop.
pub struct View<'a> {
    /// The core state machine. Queries may modify only its statistics and snapshot exports.
    pub core: &'a mut Replica,
    pub clients: &'a mut Clients,
    pub info: &'a mut Info,
    pub meters: &'a mut Meters,
    pub disk: &'a Disk,
    /// The connections to other members, or `None` for a standalone server.
    pub peers: Option<&'a Peers>,
    /// The most recently loaded settings, formatted as text.
    pub settings: &'a str,
    /// The SASL settings that the client port uses, including reloaded users.
    pub sasl: Option<&'a SaslSettings>,
    pub now: Now,
    /// The monotonic time of the core's last step.
    pub stepped_ms: i64,
    pub is_stopping: bool,
    /// The action to perform after the query returns. The query sets this field.
    pub order: Option<Order>,
}

impl View<'_> {
    /// Returns the problems that need an operator's attention but do not fail a health check.
    pub fn warnings(&self) -> Vec<String> {
        let mut warnings = self.core.warnings(self.now);
        warnings.extend(crate::service::memory::tree_warning(self.core));
        warnings.extend(self.disk.snapshots.kept().obstacles.clone());
        warnings
    }

    /// Returns whether the server is serving clients, including in read-only mode.
    pub fn serves(&self) -> bool {
        self.core.role() != ServerRole::Looking
    }
}
