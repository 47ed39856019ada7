//! What the admin port can see of the server, and ask it to do, between two turns of the loop.

use std::net::SocketAddr;

use mio::net::TcpStream;
use zk_core::replica::ServerRole;
use zk_core::{Now, Recovered, Replica};

use crate::admin::info::Info;
use crate::disk::Disk;
use crate::metrics::meters::Meters;
use crate::net::{Clients, Peers};
use crate::settings::SaslSettings;

/// Something that only the loop can do. It does so right after the query that gave the order.
#[derive(Debug)]
pub enum Order {
    /// Takes a snapshot, unless one runs.
    Snapshot,
    /// End the session with this id.
    EndSession(i64),
    /// Replaces the state of a standalone server. The same state is in the file `received`.
    Restore(Box<Recovered>),
    /// Passes an order with this number to the leader.
    Leader(i64, zk_core::order::Order),
    /// Serves a socket as the connection of a client with this identity.
    Admit(TcpStream, CallerIdentity),
}

/// What the admin port has verified about a caller for whom it opens a session.
#[derive(Debug)]
pub struct CallerIdentity {
    pub address: SocketAddr,
    /// The `x509` ID of the caller's certificate.
    pub certificate: Option<String>,
    /// The `sasl` ID of the user whose password the caller has given.
    pub sasl_user: Option<String>,
    /// Whether the caller is on the admin socket, and therefore the superuser.
    pub is_socket: bool,
}

/// The server, as one query sees it.
pub struct View<'a> {
    /// The core. Only statistics and exports may be changed through it.
    pub core: &'a mut Replica,
    /// The connections of clients.
    pub clients: &'a mut Clients,
    /// Information from the settings.
    pub info: &'a mut Info,
    /// The loop's measurements.
    pub meters: &'a mut Meters,
    pub disk: &'a Disk,
    /// The connections of other servers.
    pub peers: Option<&'a Peers>,
    /// The settings as they were last read, as text.
    pub settings: &'a str,
    /// The SASL settings that the client port uses, including reloaded users.
    pub sasl: Option<&'a SaslSettings>,
    /// The current time.
    pub now: Now,
    /// The time of the core's last step, `Now::mono_ms`.
    pub stepped_ms: i64,
    /// Whether the server is stopping.
    pub is_stopping: bool,
    /// The query's order.
    pub order: Option<Order>,
}

impl View<'_> {
    /// What an operator should know, although no check fails for it.
    pub fn warnings(&self) -> Vec<String> {
        let mut warnings = self.core.warnings(self.now);
        warnings.extend(crate::service::memory::tree_warning(self.core));
        warnings.extend(self.disk.snapshots.kept().obstacles.clone());
        warnings
    }

    /// Whether clients are served, perhaps only readers.
    pub fn serves(&self) -> bool {
        self.core.role() != ServerRole::Looking
    }
}
