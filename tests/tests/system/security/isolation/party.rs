//! A client of the ensemble with its credentials and its session.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::path::Path;

use zk_secure::sasl::ClientStep;
use zk_secure::sasl::digest::{CLIENTS, DigestClient};
use zk_secure::tls::{HostnameVerification, TlsConfig};
use zk_tests::fixture::RawSession;
use zk_tests::raw::{RawReply, new_session};
use zk_tests::tunnel::{self, TlsTunnel};
use zk_wire::connect::ConnectRequest;
use zk_wire::{Code, Op, Writer};

/// The session timeout. It exceeds every wait, so a session that ends was ended by somebody.
pub const SESSION_MS: i32 = 600_000;

pub struct Party {
    pub name: &'static str,
    /// The SASL password, if the party logs in with one.
    pub password: Option<String>,
    /// The current or most recent session. Only applications have one.
    pub session: Option<RawSession>,
    tls: TlsConfig,
    /// The local end of the TLS tunnel to each port.
    tunnels: HashMap<SocketAddr, SocketAddr>,
}

impl Party {
    pub fn new(name: &'static str, ca: &Path, certificate: Option<&Path>) -> Party {
        let tls = TlsConfig {
            hostname_verification: HostnameVerification::Unchecked,
            ..tunnel::settings(ca, certificate)
        };
        Party { name, password: None, session: None, tls, tunnels: HashMap::new() }
    }

    /// Returns an address that leads to `port` over TLS, with this party's certificate.
    pub fn over_tls(&mut self, port: SocketAddr) -> SocketAddr {
        *self.tunnels.entry(port).or_insert_with(|| TlsTunnel::new(port, &self.tls).address())
    }

    /// Opens a session and logs in. Returns `None` if the server refuses either step.
    pub fn open(&self, address: SocketAddr, timeout_ms: i32) -> Option<RawSession> {
        self.connect(address, &new_session(timeout_ms))
    }

    /// Resumes this party's session on a new connection, and returns whether that succeeded.
    pub fn resume(&mut self, address: SocketAddr) -> bool {
        let old = self.session.as_ref().expect("the party has a session").session.clone();
        let request = ConnectRequest {
            session_id: old.session_id,
            password: Some(&old.password),
            ..new_session(SESSION_MS)
        };
        let Some(resumed) = self.connect(address, &request) else { return false };
        self.session = Some(resumed);
        true
    }

    fn connect(&self, address: SocketAddr, request: &ConnectRequest<'_>) -> Option<RawSession> {
        let mut conn = RawSession::with_handshake(address, request)?;
        if conn.session.session_id == 0 {
            return None;
        }
        let Some(password) = &self.password else { return Some(conn) };

        let mut client = DigestClient::new(self.name, password, [1; 30], CLIENTS);
        let mut step = client.step(&[]);
        while let ClientStep::Continue(token) = step {
            let mut record = Vec::new();
            record.put_buffer(Some(&token));
            let reply = try_call(&mut conn, Op::SASL, &record);
            step = client.step(&reply.filter(|reply| reply.header.code == Code::OK)?.record[4..]);
        }
        (step == ClientStep::Done).then_some(conn)
    }
}

/// Sends a request and returns its reply, or `None` if the server closes the connection.
pub fn try_call(conn: &mut RawSession, op: Op, record: &[u8]) -> Option<RawReply> {
    conn.send(op, record);
    conn.receive_or_end()
}
