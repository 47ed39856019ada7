//! One client's socket and what is kept for it: unfinished input and unsent output.
//!
//! An idle connection keeps no buffer. Input is read into a buffer that all connections share; only
//! an incomplete frame is kept here, so memory grows with the bytes received, never with an
//! announced length.

use std::net::SocketAddr;
use std::os::fd::{AsRawFd, RawFd};

use mio::net::TcpStream;

use crate::net::clients::client_port::Framing;
use crate::net::clients::io_thread::SENT_BYTES_MIN;
use crate::net::clients::pause::{PauseReason, PauseReasons};
use crate::net::clients::queue::Queue;
use crate::net::stream::{Readiness, Stream};

/// Bytes queued for a client above which its requests are not read.
pub const OUTPUT_SOFT_BYTES: usize = 1 << 20;
/// Bytes queued for a client, beside its largest reply, above which nothing more is queued: it is
/// closed, its session lives.
pub const OUTPUT_HARD_BYTES: usize = 16 << 20;
/// From this many bytes of an incomplete frame on, input is read directly into its buffer.
pub const READ_DIRECT_BYTES: usize = 16 << 10;

/// The stage of a connection before the core learns of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Entry {
    /// The first byte decides whether the client speaks TLS.
    Undecided,
    /// The TLS handshake waits for the client.
    Shaking,
    /// The socket is ready, and the connection is queued for its next handshake step.
    Queued,
    /// A helper thread computes for the handshake, or looks up the names in the certificate.
    Computing,
    /// The core knows the client.
    Done,
}

/// Who drives a socket. It is registered with that poll for both directions, edge-triggered.
#[derive(Debug)]
pub enum Place {
    Loop(Stream),
    /// A network thread.
    Thread(HandedOff),
}

/// What the loop knows of a socket that a network thread drives.
#[derive(Debug)]
pub struct HandedOff {
    /// Bytes that the thread has read since its last credit.
    pub uncredited: usize,
    /// Bytes that the thread was given and has not reported as sent.
    pub unsent: usize,
    tls: Option<Box<Tls>>,
}

/// What operators see of a handed-off socket's TLS.
#[derive(Debug)]
struct Tls {
    protocol: &'static str,
    certificate: Option<Vec<u8>>,
}

impl HandedOff {
    /// For a stream that is about to be handed off.
    pub fn of(stream: &Stream) -> HandedOff {
        let certificate = stream.certificate().map(<[u8]>::to_vec);
        let tls =
            stream.sealed().map(|tls| Box::new(Tls { protocol: tls.protocol(), certificate }));
        HandedOff { uncredited: 0, unsent: 0, tls }
    }
}

impl Place {
    /// The stream, while the loop drives it: always during a handshake.
    #[inline]
    pub fn stream(&mut self) -> Option<&mut Stream> {
        match self {
            Place::Loop(stream) => Some(stream),
            Place::Thread(_) => None,
        }
    }

    /// Whether a network thread drives the socket.
    pub fn is_handed_off(&self) -> bool {
        matches!(self, Place::Thread(_))
    }

    /// Whether TLS has bytes that the loop must flush.
    #[inline]
    pub fn owes(&self) -> bool {
        matches!(self, Place::Loop(stream) if stream.owes())
    }

    /// The version of TLS; empty during the handshake, and `None` without TLS.
    pub fn tls(&self) -> Option<&'static str> {
        match self {
            Place::Loop(stream) => {
                stream.sealed().map(|tls| if tls.is_open() { tls.protocol() } else { "" })
            }
            Place::Thread(handed_off) => handed_off.tls.as_ref().map(|tls| tls.protocol),
        }
    }

    /// The client's own certificate, if it has presented one.
    pub fn certificate(&self) -> Option<&[u8]> {
        match self {
            Place::Loop(stream) => stream.certificate(),
            Place::Thread(handed_off) => handed_off.tls.as_ref()?.certificate.as_deref(),
        }
    }
}

/// The state that determines how soon a connection's output is flushed.
#[derive(Debug, Default)]
pub struct FlushState {
    /// Whether the client has sent input since the last flush, and so probably expects a reply.
    pub awaits_reply: bool,
    /// Whether the connection is in the low-priority flush queue.
    pub is_deferred: bool,
}

/// The state used to decide whether a client is alive while its pings cannot reach the core.
#[derive(Debug, Default)]
pub struct LivenessState {
    /// Whether the periodic liveness check includes this connection.
    pub is_monitored: bool,
    /// Whether the client has sent data or read some of its output since the last check.
    pub was_active: bool,
}

/// A client's connection.
#[derive(Debug)]
pub struct Conn {
    /// Who drives its socket.
    pub place: Place,
    /// Its stage.
    pub entry: Entry,
    /// Where it comes from; IPv4-mapped addresses are IPv4 here.
    pub peer: SocketAddr,
    /// Distinguishes this connection from an earlier one in the same slot.
    pub generation: u32,
    /// The state of its framing.
    pub framing: Framing,
    /// An incomplete frame, or frames that must wait.
    pub partial: Vec<u8>,
    /// Output that the kernel didn't take yet.
    pub queue: Queue,
    /// Frames received.
    pub received: u64,
    /// When it was accepted, wall clock in ms.
    pub accepted_wall_ms: i64,
    /// Bytes of a large request that are counted against the limit of all.
    pub large_bytes: usize,
    /// What the poll has reported. A handed-off socket is readable only when its stream has ended.
    pub io: Readiness,
    pub pause: PauseReasons,
    pub flush: FlushState,
    pub liveness: LivenessState,
    /// Until then a closing connection may send what it has left, `Now::mono_ms`.
    pub flush_until_ms: i64,
    /// `partial` may hold whole frames.
    pub backlog: bool,
    /// Its other end is a thread of the admin port.
    pub is_internal: bool,
    /// The largest piece of its output since that was last short.
    pub largest_bytes: u32,
    /// Its socket, only for measuring memory. A network thread may have closed it already.
    pub raw_socket: RawFd,
    /// Under a memory limit, how much output it may have left unread. The value saturates.
    pub unread_estimate_bytes: u16,
}

impl Conn {
    /// Takes over a socket that was just accepted.
    pub fn new(
        socket: TcpStream,
        peer: SocketAddr,
        generation: u32,
        wall_ms: i64,
        keepalive: bool,
    ) -> Conn {
        Conn {
            raw_socket: socket.as_raw_fd(),
            place: Place::Loop(Stream::new(socket, keepalive)),
            entry: Entry::Done,
            peer,
            generation,
            framing: Framing::default(),
            partial: Vec::new(),
            queue: Queue::default(),
            received: 0,
            accepted_wall_ms: wall_ms,
            large_bytes: 0,
            io: Readiness::default(),
            pause: PauseReasons::default(),
            flush: FlushState::default(),
            liveness: LivenessState::default(),
            flush_until_ms: i64::MIN,
            backlog: false,
            is_internal: false,
            largest_bytes: 0,
            unread_estimate_bytes: 0,
        }
    }

    /// Whether its requests may be handled now.
    #[inline]
    pub fn is_served(&self) -> bool {
        self.pause.is_empty()
    }

    /// Whether a request of its session has begun to arrive.
    #[inline]
    pub fn is_within_frame(&self) -> bool {
        self.framing.is_greeted() && !(self.partial.is_empty() && self.framing.is_at_frame())
    }

    /// Its output has grown by `bytes`, to `unsent`. Returns whether it is too long to read on.
    #[inline]
    pub fn note_output(&mut self, bytes: usize, unsent: usize) -> bool {
        let was_full = self.pause.contains(PauseReason::OutputFull);
        let previous = if was_full { self.largest_bytes } else { 0 };
        self.largest_bytes = previous.max(u32::try_from(bytes).unwrap_or(u32::MAX));

        let is_full = unsent > OUTPUT_SOFT_BYTES;
        if is_full {
            self.pause.insert(PauseReason::OutputFull);
        } else if was_full {
            self.pause.remove(PauseReason::OutputFull);
        }
        is_full
    }

    /// Whether there may be requests to handle.
    #[inline]
    pub fn has_work(&self) -> bool {
        self.is_served() && self.entry == Entry::Done && (self.io.readable || self.backlog)
    }

    /// Bytes that the kernel has not taken yet. For a handed-off socket it is up to
    /// [`SENT_BYTES_MIN`] too high.
    #[inline]
    pub fn unsent(&self) -> usize {
        match &self.place {
            Place::Loop(_) => self.queue.len(),
            Place::Thread(handed_off) => self.queue.len() + handed_off.unsent,
        }
    }

    /// Whether output waits for the client; a thread reports that only of larger amounts.
    pub fn has_unsent(&self) -> bool {
        !self.queue.is_empty() || self.unsent() >= SENT_BYTES_MIN
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_idle_connection_is_small() {
        assert!(size_of::<Conn>() <= 200, "{}", size_of::<Conn>());
    }
}
