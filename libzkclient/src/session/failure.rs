//! Records why connection attempts failed, and whether an oversized request may have caused a
//! disconnect.
//!
//! This information is only used in error messages. It never affects the session's behavior.

use std::hash::Hash;
use std::io::ErrorKind;
use std::net::SocketAddr;

use super::Session;
use crate::state::State;

/// The maximum number of addresses whose last failure is remembered. When the limit is reached, the
/// oldest entry is discarded.
const FAILED_ADDRESSES_MAX: usize = 16;

/// The largest plausible handshake response. A real response is 37 bytes long, so a larger length
/// prefix means that the peer speaks a different protocol.
pub(super) const RESPONSE_BYTES_MAX: usize = 1024;

/// The default value of `jute.maxbuffer`, in bytes. ZooKeeper closes the connection after a larger
/// request. The protocol provides no way to query a server's actual limit.
pub const REQUEST_BYTES_DEFAULT: u32 = 0xf_ffff;

/// How long an attempt may stay unanswered before that is worth reporting as a problem.
const NORMAL_ATTEMPT_MS_MAX: u64 = 250;

/// Another possible cause of [`ConnectFailure::Closed`] for a client that has seen a zxid.
const REBUILT_SERVER_HINT: &str =
    "a server that has lost its data also does this (see give_up_after_ms)";

/// The reason why a connection attempt failed or has not completed yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConnectFailure {
    /// The operating system reported an error.
    #[error("{}", describe_system_error(*.0))]
    Failed(ErrorKind),
    /// The TCP connection, or its TLS handshake, was neither accepted nor refused.
    #[error("no answer to the connection attempt (is the host down, or behind a firewall?)")]
    Unanswered,
    /// The server accepted the connection and did not answer the handshake.
    #[error(
        "the server accepts the connection but does not answer (is it stuck, or is this the port \
         of another program?)"
    )]
    Silent,
    /// The server closed the connection instead of granting a session.
    #[error(
        "the server closes the connection without a session (it may have no quorum or too many \
         connections, or the port may be wrong or need TLS)"
    )]
    Closed,
    /// The server sent something other than an answer to the handshake.
    #[error(
        "the answer is not ZooKeeper's protocol (is this the client port, and does it need TLS?)"
    )]
    Foreign,
}

fn describe_system_error(kind: ErrorKind) -> String {
    if kind == ErrorKind::ConnectionRefused {
        return "connection refused (is the server running, and is the port right?)".to_owned();
    }
    format!("cannot connect: {kind}")
}

/// The recent connection failures of a session.
#[derive(Default)]
pub(super) struct ConnectFailures {
    /// The last failure of each address, oldest first. Empty while the session is connected.
    by_address: Vec<(SocketAddr, ConnectFailure)>,
    /// Whether the current attempt has received data in a different protocol.
    pub(super) saw_other_protocol: bool,
    /// See [`Session::oversized_bytes`].
    pub(super) oversized_bytes: Option<u32>,
    /// Whether the server ended the session because the client had not authenticated.
    pub(super) lacks_login: bool,
}

impl ConnectFailures {
    pub(super) fn on_established(&mut self) {
        self.by_address = Vec::new();
    }

    /// Records that the client closed the connection itself, so no request caused the disconnect.
    pub(super) fn on_server_switch(&mut self) {
        self.oversized_bytes = None;
    }
}

impl<T, W: Clone + Eq + Hash> Session<T, W> {
    /// Records the end of the current connection. Call it while `address` and `pending` are intact.
    pub(super) fn record_failure(&mut self, failure: ConnectFailure) {
        let Some(address) = self.address else { return };
        if self.state.is_connected() {
            // The limit does not include the frame's four-byte length prefix.
            let largest = self.pending.iter().map(|pending| pending.bytes - 4).max();
            self.failures.oversized_bytes = largest.filter(|bytes| *bytes > REQUEST_BYTES_DEFAULT);
            return;
        }

        let failure =
            if self.failures.saw_other_protocol { ConnectFailure::Foreign } else { failure };
        if failure == ConnectFailure::Closed && self.identity.last_zxid.0 > 0 {
            self.log_failed_attempt(format_args!("{failure}; {REBUILT_SERVER_HINT}"));
        } else {
            self.log_failed_attempt(failure);
        }
        let failures = &mut self.failures.by_address;
        failures.retain(|(other, _)| *other != address);
        if failures.len() >= FAILED_ADDRESSES_MAX {
            failures.remove(0);
        }
        failures.push((address, failure));
    }

    /// Returns the reason why the current connection attempt has not completed.
    pub(super) fn stall_reason(&self) -> ConnectFailure {
        match self.state {
            State::Connecting => ConnectFailure::Unanswered,
            _ if self.failures.saw_other_protocol => ConnectFailure::Foreign,
            _ => ConnectFailure::Silent,
        }
    }

    /// Returns why the session is not connected to this address, or `None` if it was not tried.
    pub fn failure(&self, address: SocketAddr) -> Option<ConnectFailure> {
        // Prefer the result of a finished attempt, because the current one may have only just
        // started.
        let recorded = self.failures.by_address.iter().find(|(other, _)| *other == address);
        if let Some((_, failure)) = recorded {
            return Some(*failure);
        }
        let is_connecting = self.address == Some(address) && !self.state.is_connected();
        is_connecting.then(|| self.stall_reason())
    }

    /// Returns whether the first attempt to connect to this address has only just begun.
    pub(crate) fn has_just_dialed(&self, now_ms: u64, address: SocketAddr) -> bool {
        self.address == Some(address)
            && now_ms < self.attempt_started_ms + NORMAL_ATTEMPT_MS_MAX
            && self.failures.by_address.iter().all(|(other, _)| *other != address)
    }

    /// Returns whether the session ended because a login was missing, rather than rejected.
    pub(crate) fn lacks_login(&self) -> bool {
        self.failures.lacks_login
    }

    /// Returns the size of the last request that this connection's server rejected as too large.
    /// Otherwise, returns that of the largest request that was unanswered when the last connection
    /// ended, if it exceeds [`REQUEST_BYTES_DEFAULT`].
    pub fn oversized_bytes(&self) -> Option<u32> {
        self.failures.oversized_bytes
    }
}
