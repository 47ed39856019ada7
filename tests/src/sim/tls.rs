//! Simulates server certificates in runs that use quorum TLS.
//!
//! Each server normally presents a certificate for its own host. A fault makes it temporarily
//! present another member's or a client's certificate. Its peers must then send it nothing.

use zk_core::Event;

use super::World;
use super::disk::Loss;
use super::invariants::broken;
use super::net::End;
use super::plan::Fault;

/// The longest time for which a server presents a wrong certificate.
const WRONG_MS_MAX: usize = 10_000;

impl World {
    /// Restarts a server with another member's or a client's certificate.
    pub(super) fn give_wrong_certificate(&mut self, server: usize) {
        let server_count = self.servers.len();
        if !self.plan.certified || self.servers[server].replica.is_none() || server_count < 2 {
            return;
        }

        let other = (server + 1 + self.rng.below(server_count - 1)) % server_count;
        let name = if self.rng.one_in(2) { "client".to_owned() } else { host(other) };
        let until_ms = self.now_ms + self.rng.below(WRONG_MS_MAX) as i64;
        self.note(|| format!("S{} has the certificate of {name} until {until_ms}", server + 1));
        self.servers[server].wrong_certificate = Some((name, until_ms));
        self.counts.count(Fault::WrongCertificate.name());
        self.down(server, Loss::Process, 200);
    }

    /// Passes the peer's certificate to a server. Must be called before the connection is
    /// announced.
    pub(super) fn show_certificate(&mut self, to: End, from: usize) {
        if !self.plan.certified {
            return;
        }
        let name = match &self.servers[from].wrong_certificate {
            Some((name, until_ms)) if *until_ms > self.now_ms => name.clone(),
            _ => host(from),
        };
        if name != host(from) {
            self.strangers.insert(to, name.clone());
        }
        let names = ["other".to_owned(), name];
        self.step(
            to.server,
            Event::PeerCertified { peer: to.peer, subject: "CN=test", names: &names },
        );
    }

    /// Invariant 31: a server sends nothing to a peer that presented a certificate for the wrong
    /// host. A probe does not claim a server ID, so it may use any server's certificate.
    pub(super) fn i31_strangers_hear_nothing(&mut self, from: End, to: End, bytes: &[u8]) {
        if self.plan.certified && bytes.starts_with(&i64::MAX.to_be_bytes()) {
            self.probed_ends.insert(to);
        }
        let is_of_server =
            |name: &String| (0..self.servers.len()).any(|server| *name == host(server));
        let is_refused = |name| !(self.probed_ends.contains(&from) && is_of_server(name));
        if self.strangers.get(&from).is_some_and(is_refused) {
            let bytes = bytes.len();
            let text = format!("S{} sent {bytes} bytes to an untrusted peer", from.server + 1);
            self.fail(broken("i31_strangers_hear_nothing", text));
        }
    }
}

/// Returns the configured host name of a server.
fn host(server: usize) -> String {
    format!("host{}", server + 1)
}
