//! Simulates server certificates in runs that use quorum TLS.
//!
//! Each server normally presents a certificate for its own host. A fault makes it temporarily
//! present another member's or a client's certificate. Its peers must then send it nothing.

use zk_core::Event;

use super::SimWorld;
use super::disk::CrashKind;
use super::invariants::broken;
use super::net::SimEndpoint;
use super::plan::SimFault;

/// The longest time for which a server presents a wrong certificate.
const WRONG_MS_MAX: usize = 10_000;

impl SimWorld {
    /// Restarts a server with another member's or a client's certificate.
    pub(super) fn give_wrong_certificate(&mut self, server: usize) {
        let server_count = self.servers.len();
        if !self.plan.uses_quorum_tls || self.servers[server].replica.is_none() || server_count < 2
        {
            return;
        }

        let other = (server + 1 + self.rng.below(server_count - 1)) % server_count;
        let name = if self.rng.one_in(2) { "client".to_owned() } else { host(other) };
        let until_ms = self.now_ms + self.rng.below(WRONG_MS_MAX) as i64;
        self.note(|| format!("S{} has the certificate of {name} until {until_ms}", server + 1));
        self.servers[server].wrong_certificate = Some((name, until_ms));
        self.counts.count(SimFault::WrongCertificate.name());
        self.crash_and_restart(server, CrashKind::Process, 200);
    }

    /// Passes the peer's certificate to a server. Must be called before the connection is
    /// announced.
    pub(super) fn present_certificate(&mut self, to: SimEndpoint, from: usize) {
        if !self.plan.uses_quorum_tls {
            return;
        }
        let name = match &self.servers[from].wrong_certificate {
            Some((name, until_ms)) if *until_ms > self.now_ms => name.clone(),
            _ => host(from),
        };
        if name != host(from) {
            self.untrusted_peers.insert(to, name.clone());
        }
        let names = ["other".to_owned(), name];
        self.step(
            to.server,
            Event::PeerCertified { peer: to.peer, subject: "CN=test", names: &names },
        );
    }

    /// Invariant 31: a server sends nothing to a peer that presented a certificate for the wrong
    /// host. A probe does not claim a server ID, so it may use any server's certificate.
    pub(super) fn i31_strangers_hear_nothing(
        &mut self,
        from: SimEndpoint,
        to: SimEndpoint,
        bytes: &[u8],
    ) {
        if bytes.starts_with(&i64::MAX.to_be_bytes()) {
            self.probed_ends.insert(to);
        }
        let is_of_server =
            |name: &String| (0..self.servers.len()).any(|server| *name == host(server));
        let is_refused = |name| !(self.probed_ends.contains(&from) && is_of_server(name));
        if self.untrusted_peers.get(&from).is_some_and(is_refused) {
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
