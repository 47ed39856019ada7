//! Describes the ID, role and addresses of an ensemble member.

use std::net::SocketAddr;

use crate::ports::free_address;
use crate::server::{ServerKind, TestServer, TestServerOptions};

/// A membership entry, together with the server implementation to run for it.
#[derive(Clone, Copy, Debug)]
pub struct TestMember {
    pub id: usize,
    pub kind: ServerKind,
    /// Either `participant` or `observer`.
    pub role: &'static str,
    pub client: SocketAddr,
    pub quorum: SocketAddr,
    pub election: SocketAddr,
    /// Whether the membership line includes the client address.
    pub lists_client: bool,
}

impl TestMember {
    /// Creates a voter with newly allocated ports on 127.0.0.1.
    pub fn new(id: usize, kind: ServerKind) -> TestMember {
        TestMember {
            id,
            kind,
            role: "participant",
            client: free_address(),
            quorum: free_address(),
            election: free_address(),
            lists_client: false,
        }
    }

    /// Creates one member for each pair of kind and role, with IDs starting at 1.
    pub fn all(kinds: &[(ServerKind, &'static str)]) -> Vec<TestMember> {
        (1..)
            .zip(kinds)
            .map(|(id, &(kind, role))| TestMember { role, ..TestMember::new(id, kind) })
            .collect()
    }

    /// Moves the quorum and election addresses to `127.0.0.ID`.
    pub fn on_own_host(mut self) -> TestMember {
        self.quorum.set_ip([127, 0, 0, self.id as u8].into());
        self.election.set_ip(self.quorum.ip());
        self
    }

    /// Includes the client address in the membership line.
    pub fn with_client_address(self) -> TestMember {
        TestMember { lists_client: true, ..self }
    }

    /// Returns the `server.N=...` line for zoo.cfg or a reconfig request.
    pub fn line(&self) -> String {
        let TestMember { id, quorum, election, role, client, .. } = self;
        let line = format!("server.{id}={quorum}:{}:{role}", election.port());
        if self.lists_client { format!("{line};{client}") } else { line }
    }

    /// Starts the server without waiting for it to become ready. `configure` can adjust its
    /// options.
    pub fn spawn(
        &self,
        membership: &[TestMember],
        configure: impl FnOnce(TestServerOptions) -> TestServerOptions,
    ) -> TestServer {
        let mut options = TestServerOptions::new(self.kind).lines(&["initLimit=10", "syncLimit=5"]);
        options.config.extend(membership.iter().map(TestMember::line));
        options.heap_mb = 256;
        let options = options.file("myid", format!("{}\n", self.id).into_bytes());
        TestServer::spawn(configure(options), self.client)
    }
}
