//! One connection to another server, from its dial to its end.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, Write};
use std::net::{Shutdown, SocketAddr};

use mio::net::TcpStream;
use mio::{Interest, Registry, Token};
use nix::sys::socket::{setsockopt, sockopt};
use zk_core::Port;

use crate::net::peers::exchange::Party;
use crate::net::peers::output::Output;
use crate::net::stream::{Readiness, Stream};

/// The stage of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Its addresses are looked up and tried.
    Dialing,
    /// It was accepted, and its first byte decides whether it has TLS. The core does not know it yet.
    Undecided,
    /// The TLS handshake waits for the other side.
    Shaking,
    /// A helper thread computes for the handshake.
    Computing,
    /// The two sides authenticate by SASL.
    Authenticating,
    /// It is established.
    Open,
    /// The core has closed it: pending output is still sent, and input is discarded.
    Closing,
}

/// The attempts to establish a connection.
#[derive(Debug, Default)]
pub struct Dialing {
    /// Names that are being looked up.
    pub lookups: Vec<(String, u16)>,
    /// When the last known addresses of those names are tried as well.
    pub fallback_ms: Option<i64>,
    pub tries: Vec<(SocketAddr, TcpStream)>,
    pub rest: VecDeque<SocketAddr>,
    pub seen: Vec<SocketAddr>,
    /// The dialed names. With TLS they are kept until the first bytes arrive, because the other
    /// side may refuse our certificate until then.
    pub names: Vec<(String, u16)>,
    /// Why the last attempt failed, if one did.
    pub failed: Option<ErrorKind>,
}

/// The certificate that the other side has presented.
#[derive(Debug, PartialEq, Eq)]
pub struct PeerCertificate {
    /// The subject of its certificate, and the address that it came from.
    pub subject: String,
    /// The hosts that it names.
    pub names: Vec<String>,
}

/// A running SASL exchange.
#[derive(Debug, Default)]
pub(super) struct Authentication {
    /// None before the other side has begun, and while a helper has it.
    pub party: Option<Party>,
    pub is_helped: bool,
    /// The initial message: the other side's, or ours on a dialed connection. `None` until it is complete.
    pub opening: Option<Vec<u8>>,
    /// Input that has not been parsed yet.
    pub input: Vec<u8>,
    /// A packet that waits for our initial message.
    pub packet: Vec<u8>,
    /// What the core sends meanwhile.
    pub held: Output,
    /// What the certificate of the other side names. The core does not know it yet.
    pub certificate: Option<PeerCertificate>,
    /// The core wants the connection closed once everything has left.
    pub closes: bool,
}

/// A connection to another server.
#[derive(Debug)]
pub struct Link {
    /// Registered edge-triggered.
    pub stream: Option<Stream>,
    /// The other side, for the log.
    pub address: Option<SocketAddr>,
    /// To which port of a server it goes.
    pub port: Port,
    /// It was accepted, not dialed.
    pub accepted: bool,
    /// Its stage.
    pub phase: Phase,
    /// The SASL exchange that is under way.
    pub(super) auth: Option<Box<Authentication>>,
    /// The core knows of it although it is not open yet.
    pub is_known: bool,
    /// Input for the core that arrived before it was open.
    pub early: Vec<u8>,
    /// What is tried while it is dialed.
    pub dialing: Dialing,
    /// Bytes to be sent.
    pub output: Output,
    /// The deadline of its current stage, `Now::mono_ms`.
    pub due_ms: i64,
    /// What the poll has reported.
    pub io: Readiness,
    /// A write has failed: the remaining input is read, then the connection ends.
    pub broken: bool,
    /// Registered for writable events too. That is so only while the kernel's buffer is full,
    /// because such events would otherwise cause extra turns.
    pub awaits_writable: bool,
    /// Our half is shut down.
    pub shut: bool,
    /// Bytes were queued since it was last reported as drained.
    pub owes_drained: bool,
    /// How often the core has queued packets, for operators.
    pub sends: u64,
}

impl Link {
    /// A connection without a socket, which is about to be dialed.
    pub fn dialed(port: Port, due_ms: i64) -> Link {
        Link {
            stream: None,
            address: None,
            port,
            accepted: false,
            phase: Phase::Dialing,
            auth: None,
            is_known: false,
            early: Vec::new(),
            dialing: Dialing::default(),
            output: Output::default(),
            due_ms,
            io: Readiness::default(),
            broken: false,
            awaits_writable: false,
            shut: false,
            owes_drained: false,
            sends: 0,
        }
    }

    /// An accepted connection, which must send its first bytes by `due_ms`.
    pub fn accepted(stream: Stream, address: SocketAddr, port: Port, due_ms: i64) -> Link {
        Link {
            stream: Some(stream),
            address: Some(address),
            accepted: true,
            phase: Phase::Undecided,
            ..Link::dialed(port, due_ms)
        }
    }

    /// Bounds how long sent bytes may stay unacknowledged on an election connection. It is idle while
    /// all is well, so a silent end of the other side would show only after minutes of resending.
    pub fn set_timeout(&mut self, timeout_ms: i64) {
        if let (Some(stream), Port::Election) = (&mut self.stream, self.port) {
            let _ = setsockopt(stream.socket(), sockopt::TcpUserTimeout, &(timeout_ms as u32));
        }
    }

    /// Reads once. Returns 0 when there is nothing to read, and `None` when the connection has ended.
    pub fn read(&mut self, buffer: &mut [u8]) -> Option<usize> {
        self.io.hung_up |= self.broken;
        match self.stream.as_mut()?.read(buffer, &mut self.io).ok()? {
            Some(0) => None,
            Some(count) => Some(count),
            None => {
                // The reported end was that of another address that was tried.
                self.io.hung_up = false;
                if self.broken { None } else { Some(0) }
            }
        }
    }

    /// Sends as much as the kernel takes, and registers for a writable event if bytes remain. True
    /// when everything is sent.
    ///
    /// # Errors
    /// When the connection is broken.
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

    /// Bytes that the core has sent and the kernel has not taken.
    pub fn queued_bytes(&self) -> usize {
        self.output.len() + self.auth.as_ref().map_or(0, |auth| auth.held.len())
    }

    /// Moves early input into a buffer; `None` when there is none.
    pub fn take_early(&mut self, buffer: &mut [u8]) -> Option<usize> {
        let count = self.early.len().min(buffer.len());
        buffer[..count].copy_from_slice(&self.early[..count]);
        self.early.drain(..count);
        (count > 0).then_some(count)
    }

    /// Why TLS has ended the connection, if it has. With TLS 1.3 the other side may refuse our certificate
    /// after the handshake.
    pub fn tls_fault(&mut self) -> Option<String> {
        let (socket, tls) = self.stream.as_mut()?.parts();
        let tls = tls?;
        // An alert may wait.
        let _ = tls.flush(socket);
        tls.shake().err().map(|error| error.to_string())
    }

    /// Shuts down our half.
    pub fn end(&mut self) {
        if let Some(stream) = &mut self.stream {
            stream.end();
            // The other side may have gone already.
            let _ = stream.socket().shutdown(Shutdown::Write);
        }
    }

    /// Whether it is still being dialed, or in its TLS handshake or SASL exchange.
    pub fn is_arriving(&self) -> bool {
        !matches!(self.phase, Phase::Open | Phase::Closing)
    }

    /// Whether the core knows of this connection.
    pub fn is_known_to_core(&self) -> bool {
        self.is_open() || self.is_known
    }

    /// Whether its bytes go to the core.
    pub fn is_open(&self) -> bool {
        self.phase == Phase::Open
    }
}
