//! The state of one client connection, including its unprocessed input and unsent output.
//!
//! An idle connection owns no buffers. Input is read into buffers that all connections share, and
//! only the unprocessed bytes are stored here. Memory use therefore depends on the bytes received,
//! never on the length that a frame claims to have.

use std::net::SocketAddr;
use std::num::NonZeroU16;
use std::os::fd::{AsRawFd, RawFd};
use std::sync::Arc;

use mio::net::TcpStream;

use crate::net::clients::batch::VISIT_COST;
use crate::net::clients::client_certificates::ClientCertificate;
use crate::net::clients::counters::ByteCounts;
use crate::net::clients::framing::FrameDecoder;
use crate::net::clients::io_thread::SENT_BYTES_MIN;
use crate::net::clients::pause::{ReadPauseReason, ReadPauseReasons};
use crate::net::clients::queue::{DISCARD_STEP_BYTES, OutputQueue};
use crate::net::stream::{SocketReadiness, SocketStream};

/// The server stops reading a client's requests when its queued output exceeds this size.
pub const OUTPUT_SOFT_BYTES: usize = 1 << 20;
/// The server disconnects a client that has stopped reading if its queued output exceeds this size,
/// not counting the largest reply. The client's session survives.
pub const OUTPUT_HARD_BYTES: usize = 16 << 20;
/// Once an incomplete frame reaches this size, further input is read directly into its buffer.
pub const READ_DIRECT_BYTES: usize = 16 << 10;

const TLS_VERSIONS: [&str; 2] = ["TLSv1.2", "TLSv1.3"];

/// The progress of a connection's TLS handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HandshakeStage {
    /// Waiting for the first byte, which shows whether the client uses TLS.
    Detecting,
    /// Waiting for the client to continue the handshake.
    Handshaking,
    /// The socket is ready, and the connection is queued for its next handshake step.
    Queued,
    /// A worker thread is running a handshake step or resolving the names in the certificate.
    Computing,
    /// The handshake is complete, or the client does not use TLS.
    Done,
}

/// The thread that performs a socket's I/O. The socket is registered with that thread's poll for
/// edge-triggered read and write events.
#[derive(Debug)]
pub enum SocketOwner {
    EventLoop(SocketStream),
    NetworkThread(HandedOffSocket),
}

/// The event loop's record of a socket that it has handed off to a network thread.
#[derive(Debug)]
pub struct HandedOffSocket {
    /// The number of bytes that the thread has read since it last received credit.
    pub uncredited: u32,
    /// The number of bytes passed to the thread that it has not yet reported as sent.
    pub unsent: usize,
    /// The position of the TLS version in [`TLS_VERSIONS`], for status reports. A reference would
    /// make every connection's record larger.
    tls_version: Option<u8>,
}

impl HandedOffSocket {
    /// Creates the record for a stream that is about to be handed off.
    pub fn new(stream: &SocketStream) -> HandedOffSocket {
        let tls_version = stream.tls().map(|tls| {
            let position = TLS_VERSIONS.iter().position(|version| *version == tls.protocol());
            position.expect("a socket is handed off after its handshake") as u8
        });
        HandedOffSocket { uncredited: 0, unsent: 0, tls_version }
    }
}

impl SocketOwner {
    /// Returns the stream if the event loop owns it, which is always the case during a handshake.
    #[inline]
    pub fn stream(&mut self) -> Option<&mut SocketStream> {
        match self {
            SocketOwner::EventLoop(stream) => Some(stream),
            SocketOwner::NetworkThread(_) => None,
        }
    }

    /// Returns whether a network thread owns the socket.
    pub fn is_handed_off(&self) -> bool {
        matches!(self, SocketOwner::NetworkThread(_))
    }

    /// Returns whether the TLS layer has buffered output that the event loop must flush.
    #[inline]
    pub fn has_tls_output(&self) -> bool {
        matches!(self, SocketOwner::EventLoop(stream) if stream.has_tls_output())
    }

    /// Returns the TLS version, or `None` without TLS. The version is empty during the handshake.
    pub fn tls_version(&self) -> Option<&'static str> {
        match self {
            SocketOwner::EventLoop(stream) => {
                stream.tls().map(|tls| if tls.is_open() { tls.protocol() } else { "" })
            }
            SocketOwner::NetworkThread(handed_off) => {
                handed_off.tls_version.map(|position| TLS_VERSIONS[usize::from(position)])
            }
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
    /// The number of checks that have found too much output since the client last read any.
    pub stalled_checks: u8,
}

/// A client connection and its buffers.
#[derive(Debug)]
pub struct ClientConnection {
    pub owner: SocketOwner,
    pub stage: HandshakeStage,
    /// The certificate with which the client was admitted, if it presented one.
    pub certificate: Option<Arc<ClientCertificate>>,
    /// The client's address. An IPv4-mapped IPv6 address is stored as IPv4.
    pub peer: SocketAddr,
    /// The port that the client has connected to.
    pub server_port: Option<NonZeroU16>,
    /// Distinguishes this connection from an earlier one in the same slot.
    pub generation: u32,
    pub framing: FrameDecoder,
    /// Unprocessed input, which is an incomplete frame or a backlog of complete frames.
    pub input: Vec<u8>,
    /// Output that has not been written to the socket yet.
    pub queue: OutputQueue,
    /// The number of frames received.
    pub frames_received: u64,
    pub bytes: ByteCounts,
    /// The wall-clock time at which the connection was accepted.
    pub accepted_wall_ms: i64,
    /// The bytes that this client's incomplete request has reserved under `largeRequestMaxBytes`.
    pub large_bytes: u32,
    /// The socket's readiness. A handed-off socket is marked readable only after end of stream.
    pub io: SocketReadiness,
    pub pause: ReadPauseReasons,
    /// The cost of the client's recent batches, which determines its place in the ready queue.
    pub expected_cost: u32,
    pub flush: FlushState,
    pub liveness: LivenessState,
    /// The monotonic time by which a closing connection must have sent its remaining output.
    pub flush_until_ms: i64,
    /// Whether `input` may contain complete frames.
    pub has_backlog: bool,
    /// Whether the client is one of the admin port's threads.
    pub is_internal: bool,
    /// The size of the largest reply queued since the output was last within the soft limit.
    pub largest_bytes: u32,
    /// The socket's descriptor, used only to measure memory. A network thread may already have
    /// closed it.
    pub raw_socket: RawFd,
    /// A saturating estimate of the output that the client has not read. It is updated only under a
    /// memory limit.
    pub unread_estimate_bytes: u16,
}

impl ClientConnection {
    /// Creates the state for a newly accepted socket.
    pub fn new(
        socket: TcpStream,
        peer: SocketAddr,
        generation: u32,
        wall_ms: i64,
        keepalive: bool,
    ) -> ClientConnection {
        ClientConnection {
            raw_socket: socket.as_raw_fd(),
            server_port: socket.local_addr().ok().and_then(|own| NonZeroU16::new(own.port())),
            owner: SocketOwner::EventLoop(SocketStream::new(socket, keepalive)),
            stage: HandshakeStage::Done,
            certificate: None,
            peer,
            generation,
            framing: FrameDecoder::default(),
            input: Vec::new(),
            queue: OutputQueue::default(),
            frames_received: 0,
            bytes: ByteCounts::default(),
            accepted_wall_ms: wall_ms,
            large_bytes: 0,
            io: SocketReadiness::default(),
            pause: ReadPauseReasons::default(),
            expected_cost: VISIT_COST as u32,
            flush: FlushState::default(),
            liveness: LivenessState::default(),
            flush_until_ms: i64::MIN,
            has_backlog: false,
            is_internal: false,
            largest_bytes: 0,
            unread_estimate_bytes: 0,
        }
    }

    /// Returns whether the client's requests may be handled now.
    #[inline]
    pub fn is_served(&self) -> bool {
        self.pause.is_empty()
    }

    /// Returns whether a request after the connect request has been partially received.
    #[inline]
    pub fn has_partial_request(&self) -> bool {
        self.framing.has_connected() && !(self.input.is_empty() && self.framing.is_at_frame())
    }

    /// Records that the output has grown by `bytes` to a total of `unsent`. Returns whether the
    /// client is now paused because it has too much output.
    #[inline]
    pub fn record_output(&mut self, bytes: usize, unsent: usize) -> bool {
        let was_full = self.pause.contains(ReadPauseReason::OutputFull);
        let previous = if was_full { self.largest_bytes } else { 0 };
        self.largest_bytes = previous.max(u32::try_from(bytes).unwrap_or(u32::MAX));

        let is_full = unsent > OUTPUT_SOFT_BYTES;
        if is_full {
            self.pause.insert(ReadPauseReason::OutputFull);
        } else if was_full {
            self.pause.remove(ReadPauseReason::OutputFull);
        }
        is_full
    }

    /// Records that the socket has accepted some queued output.
    #[inline]
    pub fn record_progress(&mut self) {
        self.liveness.was_active |= self.pause.contains(ReadPauseReason::OutputFull);
        self.liveness.stalled_checks = 0;
    }

    /// Returns how much output may stay queued even if the client does not read.
    pub fn output_allowance_bytes(&self) -> usize {
        OUTPUT_HARD_BYTES + self.largest_bytes as usize
    }

    /// Returns whether the client may have requests that can be handled now.
    #[inline]
    pub fn has_work(&self) -> bool {
        self.is_served() && self.stage == HandshakeStage::Done && self.has_input()
    }

    /// Returns whether the client may have sent requests that have not been handled.
    #[inline]
    pub fn has_input(&self) -> bool {
        self.io.readable || self.has_backlog
    }

    /// Returns the number of bytes not yet written to the socket. For a handed-off socket, the
    /// result may be too high by up to [`SENT_BYTES_MIN`].
    #[inline]
    pub fn unsent(&self) -> usize {
        match &self.owner {
            SocketOwner::EventLoop(_) => self.queue.len(),
            SocketOwner::NetworkThread(handed_off) => self.queue.len() + handed_off.unsent,
        }
    }

    /// Returns the size of the sent output that stays in memory until the rest has been sent. For a
    /// handed-off socket, this is an estimate.
    pub fn retained_bytes(&self) -> usize {
        match &self.owner {
            SocketOwner::NetworkThread(_) if self.has_unsent() => {
                (self.largest_bytes as usize).saturating_sub(self.unsent()).min(DISCARD_STEP_BYTES)
            }
            _ => self.queue.retained_bytes(),
        }
    }

    /// Returns whether output is waiting to be sent. Small amounts on a network thread are ignored,
    /// because they may already have been sent.
    pub fn has_unsent(&self) -> bool {
        !self.queue.is_empty() || self.unsent() >= SENT_BYTES_MIN
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_idle_connection_is_small() {
        assert!(size_of::<ClientConnection>() <= 224, "{}", size_of::<ClientConnection>());
    }
}
