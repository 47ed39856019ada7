//! Defines the state of one connection to another server.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, Write};
use std::net::{Shutdown, SocketAddr};

use mio::net::TcpStream;
use mio::{Interest, Registry, Token};
use nix::sys::socket::{setsockopt, sockopt};
use zk_core::PeerPort;

use crate::net::peers::output::PeerOutput;
use crate::net::peers::sasl_exchange::PeerSaslExchange;
use crate::net::stream::{SocketReadiness, SocketStream};

/// The lifecycle phase of a peer connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LinkPhase {
    /// The peer's addresses are being resolved and tried.
    Dialing,
    /// An incoming connection is waiting for its first byte, which shows whether it uses TLS. It
    /// has not been reported to the core yet.
    Detecting,
    /// The TLS handshake is waiting for the peer.
    Handshaking,
    /// A worker thread is running a step of the TLS handshake.
    Computing,
    /// The SASL exchange is in progress.
    Authenticating,
    /// The connection is established and carries the core's data.
    Open,
    /// The core has closed the connection. Pending output is still sent, but input is discarded.
    Closing,
}

/// The attempts to establish a connection.
#[derive(Debug, Default)]
pub struct DialState {
    /// The host names that are still being resolved.
    pub lookups: Vec<(String, u16)>,
    /// The time at which to fall back to the last known addresses of the unresolved hosts.
    pub fallback_ms: Option<i64>,
    pub attempts: Vec<(SocketAddr, TcpStream)>,
    pub untried: VecDeque<SocketAddr>,
    pub seen: Vec<SocketAddr>,
    /// The endpoints being dialed. With TLS they are kept until the first data arrives, because the
    /// peer can still reject this server's certificate before then.
    pub names: Vec<(String, u16)>,
    /// The error from the most recent failed attempt.
    pub failed: Option<ErrorKind>,
}

/// The identity in the certificate that a peer presented.
#[derive(Debug, PartialEq, Eq)]
pub struct PeerCertificate {
    /// The certificate's subject, followed by the peer's address.
    pub subject: String,
    /// The host names and addresses in the certificate.
    pub names: Vec<String>,
}

/// The state of a connection during SASL authentication.
#[derive(Debug, Default)]
pub(super) struct LinkAuthentication {
    /// The exchange, or `None` if it has not started or is on a worker thread.
    pub exchange: Option<PeerSaslExchange>,
    pub is_on_worker: bool,
    /// The connecting server's initial message, or `None` until it is complete.
    pub initial_message: Option<Vec<u8>>,
    /// Input that has not been parsed yet.
    pub input: Vec<u8>,
    /// An outgoing packet that must be sent after this server's initial message.
    pub packet: Vec<u8>,
    /// The core's output, which is buffered until authentication succeeds.
    pub buffered_output: PeerOutput,
    /// The peer's certificate, if it has not been reported to the core yet.
    pub certificate: Option<PeerCertificate>,
    /// Whether the core has asked to close the connection after its output has been sent.
    pub close_requested: bool,
}

/// A connection to another server.
#[derive(Debug)]
pub struct PeerLink {
    /// The socket, which is registered for edge-triggered events. It is `None` while dialing.
    pub stream: Option<SocketStream>,
    /// The peer's address, for log messages.
    pub address: Option<SocketAddr>,
    pub port: PeerPort,
    /// Whether the peer initiated the connection.
    pub accepted: bool,
    pub phase: LinkPhase,
    /// The authentication state, while a SASL exchange is in progress.
    pub(super) auth: Option<Box<LinkAuthentication>>,
    /// A hash of the user and password with which the peer has logged in to this server.
    pub login: Option<u64>,
    /// Whether the connection has been reported to the core even though it is not open yet.
    pub is_known: bool,
    /// Input for the core that arrived before the connection was open.
    pub early_input: Vec<u8>,
    pub dialing: DialState,
    pub output: PeerOutput,
    /// The monotonic time at which the current phase times out.
    pub due_ms: i64,
    pub io: SocketReadiness,
    /// Whether a write has failed. The remaining input is read before the connection is closed.
    pub broken: bool,
    /// Whether the socket is registered for writable events. They are enabled only while the send
    /// buffer is full, because they would otherwise cause unnecessary turns.
    pub awaits_writable: bool,
    /// Whether the sending side of the socket has been shut down.
    pub is_shut_down: bool,
    /// Whether output has been queued since the connection was last reported as drained.
    pub needs_drained_event: bool,
    /// The number of times that the core has queued output, for status reports.
    pub sends: u64,
}

impl PeerLink {
    /// Creates an outgoing connection that does not have a socket yet.
    pub fn dialed(port: PeerPort, due_ms: i64) -> PeerLink {
        PeerLink {
            stream: None,
            address: None,
            port,
            accepted: false,
            phase: LinkPhase::Dialing,
            auth: None,
            login: None,
            is_known: false,
            early_input: Vec::new(),
            dialing: DialState::default(),
            output: PeerOutput::default(),
            due_ms,
            io: SocketReadiness::default(),
            broken: false,
            awaits_writable: false,
            is_shut_down: false,
            needs_drained_event: false,
            sends: 0,
        }
    }

    /// Creates an incoming connection. The peer must send its first bytes by `due_ms`.
    pub fn accepted(
        stream: SocketStream,
        address: SocketAddr,
        port: PeerPort,
        due_ms: i64,
    ) -> PeerLink {
        PeerLink {
            stream: Some(stream),
            address: Some(address),
            accepted: true,
            phase: LinkPhase::Detecting,
            ..PeerLink::dialed(port, due_ms)
        }
    }

    /// Limits how long data may remain unacknowledged on an election connection. These connections
    /// are normally idle, so a dead peer would otherwise be detected only after minutes of
    /// retransmissions.
    pub fn set_timeout(&mut self, timeout_ms: i64) {
        if let (Some(stream), PeerPort::Election) = (&mut self.stream, self.port) {
            let _ = setsockopt(stream.socket(), sockopt::TcpUserTimeout, &(timeout_ms as u32));
        }
    }

    /// Performs one read. Returns `Some(0)` if no data is available, or `None` if the connection
    /// has ended.
    pub fn read(&mut self, buffer: &mut [u8]) -> Option<usize> {
        self.io.hung_up |= self.broken;
        match self.stream.as_mut()?.read(buffer, &mut self.io).ok()? {
            Some(0) => None,
            Some(count) => Some(count),
            None => {
                // The read would block, so the socket is open. Any hangup event was for an earlier
                // connection attempt with the same poll token.
                self.io.hung_up = false;
                if self.broken { None } else { Some(0) }
            }
        }
    }

    /// Writes as much output as the socket accepts, and requests a writable event if any remains.
    /// Returns whether all output has been sent.
    ///
    /// # Errors
    /// Fails if the connection is broken.
    pub fn send(&mut self, registry: &Registry, token: Token) -> io::Result<bool> {
        let Some(stream) = &mut self.stream else { return Ok(true) };
        let written = self.output.flush(stream)?;
        let is_drained = match stream.flush() {
            Err(error) if error.kind() == ErrorKind::WouldBlock => false,
            Err(error) => return Err(error),
            Ok(()) => written,
        };

        let socket = stream.socket();
        if self.awaits_writable == is_drained {
            let interests = if is_drained {
                Interest::READABLE
            } else {
                Interest::READABLE | Interest::WRITABLE
            };
            registry.reregister(socket, token, interests)?;
            self.awaits_writable = !is_drained;
        }
        Ok(is_drained)
    }

    /// Returns the amount of output that has not been written to the socket yet.
    pub fn queued_bytes(&self) -> usize {
        self.output.len() + self.auth.as_ref().map_or(0, |auth| auth.buffered_output.len())
    }

    /// Moves early input into `buffer`. Returns the number of bytes moved, or `None` if there are
    /// none.
    pub fn take_early(&mut self, buffer: &mut [u8]) -> Option<usize> {
        let count = self.early_input.len().min(buffer.len());
        buffer[..count].copy_from_slice(&self.early_input[..count]);
        self.early_input.drain(..count);
        (count > 0).then_some(count)
    }

    /// Returns the TLS error that ended the connection, if any. With TLS 1.3, the peer can reject
    /// this server's certificate after the handshake.
    pub fn tls_error(&mut self) -> Option<String> {
        let (socket, tls) = self.stream.as_mut()?.parts();
        let tls = tls?;
        // Send any pending alert.
        let _ = tls.flush(socket);
        tls.process_handshake().err().map(|error| error.to_string())
    }

    /// Shuts down the sending side of the connection.
    pub fn shut_down(&mut self) {
        if let Some(stream) = &mut self.stream {
            stream.send_close_notify();
            // The peer may already have disconnected.
            let _ = stream.socket().shutdown(Shutdown::Write);
        }
    }

    /// Returns whether the connection is still dialing, in its TLS handshake, or authenticating.
    pub fn is_connecting(&self) -> bool {
        !matches!(self.phase, LinkPhase::Open | LinkPhase::Closing)
    }

    /// Returns whether the connection has been reported to the core.
    pub fn is_known_to_core(&self) -> bool {
        self.is_open() || self.is_known
    }

    /// Returns whether the connection's input is passed to the core.
    pub fn is_open(&self) -> bool {
        self.phase == LinkPhase::Open
    }
}
