//! One connection to another server, from its dial to its end.

use std::io::{self, ErrorKind, Write};
use std::net::{Shutdown, SocketAddr};

use mio::net::TcpStream;
use mio::{Interest, Registry, Token};
use nix::sys::socket::{setsockopt, sockopt};
use zk_core::Port;
use zk_secure::tls::Sealed;

use crate::net::peers::dial::Dialing;
use crate::net::peers::output::Output;
use crate::net::peers::prove::Proof;
use crate::net::stream::Stream;

/// How far a connection has come.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Its addresses are looked up and tried.
    Dialing,
    /// It came to us, and its first byte decides whether it has TLS. The core does not know it yet.
    Undecided,
    /// The handshake of TLS waits for the other side.
    Shaking,
    /// A helper thread computes for the handshake.
    Computing,
    /// Both sides prove who they are by SASL.
    Proving,
    /// It is there.
    Open,
    /// The core wants it closed: what was sent before leaves, what comes is thrown away.
    Closing,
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
    /// It came to us.
    pub accepted: bool,
    /// How far it has come.
    pub phase: Phase,
    /// The exchange of SASL that is under way.
    pub(super) proof: Option<Box<Proof>>,
    /// The core knows of it although it is not open yet.
    pub is_known: bool,
    /// What came before it was open, for the core.
    pub early: Vec<u8>,
    /// What is tried while it is dialed.
    pub dialing: Dialing,
    /// What it is owed.
    pub output: Output,
    /// When it has to have come further, `Now::mono_ms`.
    pub due_ms: i64,
    /// The socket may have something to read.
    pub readable: bool,
    /// The other side has ended its half; read until the end shows.
    pub hung_up: bool,
    /// Writing has failed: what is still there is read, then it is gone.
    pub broken: bool,
    /// The kernel took no more; don't try before a writable event.
    pub blocked: bool,
    /// Registered for both directions: the kernel was full. Otherwise whatever comes in would tell as
    /// well that there is room, in a turn of its own.
    pub awaits_writable: bool,
    /// Our half is ended.
    pub shut: bool,
    /// Something was sent since it was told to be drained.
    pub owes_drained: bool,
    /// Stands in the list of connections to be read.
    pub in_ready: bool,
    /// Stands in the list of connections to be flushed.
    pub in_dirty: bool,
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
            proof: None,
            is_known: false,
            early: Vec::new(),
            dialing: Dialing::default(),
            output: Output::default(),
            due_ms,
            readable: false,
            hung_up: false,
            broken: false,
            blocked: false,
            awaits_writable: false,
            shut: false,
            owes_drained: false,
            in_ready: false,
            in_dirty: false,
        }
    }

    /// A connection that came to us and has to say something in time.
    pub fn accepted(socket: TcpStream, from: SocketAddr, port: Port, due_ms: i64) -> Link {
        Link {
            stream: Some(Stream::plain(socket)),
            address: Some(from),
            accepted: true,
            phase: Phase::Open,
            ..Link::dialed(port, due_ms)
        }
    }

    /// Sets the options of a socket that is there. Errors of options are not the connection's.
    pub fn set_options(&mut self, keepalive: bool, timeout_ms: i64) {
        let Some(stream) = &mut self.stream else { return };
        let socket = &*stream.socket();
        let _ = socket.set_nodelay(true);
        if keepalive {
            let _ = setsockopt(socket, sockopt::KeepAlive, &true);
        }
        if self.port == Port::Election {
            // Nothing is said over it while all is well, so that the other side's silent end would
            // show only after many minutes of sending again.
            let _ = setsockopt(socket, sockopt::TcpUserTimeout, &(timeout_ms as u32));
        }
    }

    /// Sends as much as the kernel takes, and has the poll tell of room when it is full. True when
    /// everything is sent.
    ///
    /// # Errors
    /// When the connection is broken.
    pub fn send(&mut self, registry: &Registry, token: Token) -> io::Result<bool> {
        let Some(stream) = &mut self.stream else { return Ok(true) };
        let (socket, sealed) = stream.parts();
        let all = match sealed {
            None => self.output.flush(socket)?,
            Some(sealed) => flush_sealed(&mut self.output, socket, sealed)?,
        };
        if self.awaits_writable == all {
            let both = Interest::READABLE | Interest::WRITABLE;
            registry.reregister(socket, token, if all { Interest::READABLE } else { both })?;
            self.awaits_writable = !all;
        }
        Ok(all)
    }

    /// Bytes that the core has sent and the kernel has not taken.
    pub fn queued_bytes(&self) -> usize {
        self.output.len() + self.proof.as_ref().map_or(0, |proof| proof.held_bytes())
    }

    /// Moves what came early into a buffer; `None` when there is nothing.
    pub fn take_early(&mut self, buffer: &mut [u8]) -> Option<usize> {
        let count = self.early.len().min(buffer.len());
        buffer[..count].copy_from_slice(&self.early[..count]);
        self.early.drain(..count);
        (count > 0).then_some(count)
    }

    /// Why TLS has ended the connection, if it has. With TLS 1.3 the other side may refuse our certificate
    /// after the handshake.
    pub fn tls_fault(&mut self) -> Option<String> {
        let (socket, sealed) = self.stream.as_mut()?.parts();
        let sealed = sealed?;
        // An alert may wait.
        let _ = sealed.flush(socket);
        sealed.shake().err().map(|error| error.to_string())
    }

    /// Ends our half.
    pub fn end(&mut self) {
        if let Some(stream) = &mut self.stream {
            stream.end();
            // The other side may have gone already.
            let _ = stream.socket().shutdown(Shutdown::Write);
        }
    }

    /// Whether it is not there yet: dialed, or at its handshake.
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

/// Plain bytes that leave through TLS.
struct Sealing<'a>(&'a mut TcpStream, &'a mut Sealed);

impl Write for Sealing<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.1.write(self.0, bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.1.flush(self.0)
    }
}

/// Sends what is queued through TLS, and what TLS itself has to send. True when nothing is left.
fn flush_sealed(
    output: &mut Output,
    socket: &mut TcpStream,
    sealed: &mut Sealed,
) -> io::Result<bool> {
    let mut sealing = Sealing(socket, sealed);
    let all = output.flush(&mut sealing)?;
    match sealing.flush() {
        Ok(()) => Ok(all),
        Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(false),
        Err(error) => Err(error),
    }
}
