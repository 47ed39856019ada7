//! A member of an ensemble before it runs: its id, its role and its ports.

use std::net::SocketAddr;

use crate::ports::free_address;
use crate::server::{Kind, Options, Server};

/// One line of a list of servers, and the program behind it.
#[derive(Clone, Copy, Debug)]
pub struct Member {
    pub id: usize,
    pub kind: Kind,
    /// `participant` or `observer`.
    pub role: &'static str,
    pub client: SocketAddr,
    pub quorum: SocketAddr,
    pub election: SocketAddr,
    /// Whether the line names the address for clients.
    pub lists_client: bool,
}

impl Member {
    /// A voter with ports of its own on 127.0.0.1.
    pub fn new(id: usize, kind: Kind) -> Member {
        Member {
            id,
            kind,
            role: "participant",
            client: free_address(),
            quorum: free_address(),
            election: free_address(),
            lists_client: false,
        }
    }

    /// Members with the ids from 1 on.
    pub fn all(kinds: &[(Kind, &'static str)]) -> Vec<Member> {
        (1..)
            .zip(kinds)
            .map(|(id, &(kind, role))| Member { role, ..Member::new(id, kind) })
            .collect()
    }

    /// The other members reach it at 127.0.0.ID.
    pub fn on_own_host(mut self) -> Member {
        self.quorum.set_ip([127, 0, 0, self.id as u8].into());
        self.election.set_ip(self.quorum.ip());
        self
    }

    /// Its line names the address for clients too.
    pub fn listing_client(self) -> Member {
        Member { lists_client: true, ..self }
    }

    /// Its line, as zoo.cfg and a reconfig have it.
    pub fn line(&self) -> String {
        let Member { id, quorum, election, role, client, .. } = self;
        let line = format!("server.{id}={quorum}:{}:{role}", election.port());
        if self.lists_client { format!("{line};{client}") } else { line }
    }

    /// Starts it with a list of servers and the options that `with` adds, and waits for nothing.
    pub fn spawn(
        &self,
        membership: &[Member],
        configure: impl FnOnce(Options) -> Options,
    ) -> Server {
        let mut options = Options::new(self.kind).lines(&["initLimit=10", "syncLimit=5"]);
        options.config.extend(membership.iter().map(Member::line));
        options.heap_mb = 256;
        let options = options.file("myid", format!("{}\n", self.id).into_bytes());
        Server::spawn(configure(options), self.client)
    }
}
