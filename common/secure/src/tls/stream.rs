//! Encrypts and decrypts the traffic of one connection over the caller's nonblocking socket.
//!
//! Ciphertext is read into a thread-local buffer, decrypted in place and then copied once. A
//! connection buffers only data that cannot be delivered yet: an incomplete record, plaintext that
//! did not fit in the caller's buffer, and ciphertext that the socket did not accept.

mod handover;

use std::cell::Cell;
use std::io::{self, ErrorKind, Read, Write};
use std::sync::Arc;
use std::{fmt, mem};

use rustls::ProtocolVersion;
use rustls::pki_types::CertificateDer;

use super::engine::{
    OutgoingData, PlaintextSink, TlsEngineStopReason, TlsRecordEngine, frame_bytes,
};
use super::error::Error;
use super::nonblocking::{ignore_would_block, write_some};
use super::outcome::Outcome;
use super::queue::ByteQueue;
use super::settings::suite_name;
use super::stats::HandshakeTracker;
use super::verify::PeerVerifier;

pub use handover::{SavedTlsBuffers, SavedTlsStream};

/// A record that contains alert 70 (`protocol_version`), for clients that use TLS 1.1 or older.
/// rustls would send alert 40 because their ClientHello lacks a TLS 1.2 extension, and they would
/// report only a generic handshake failure.
const PROTOCOL_ALERT: [u8; 7] = [21, 3, 3, 0, 2, 2, 70];

/// The maximum number of bytes that the peer may send before the handshake completes.
const HANDSHAKE_BYTES_MAX: usize = 64 << 10;

/// The maximum size of a record, including its header. This is the TLS 1.2 limit, which is higher
/// than the limit in TLS 1.3.
const RECORD_BYTES_MAX: usize = (16 << 10) + 2048 + 5;

/// The maximum number of bytes buffered for an incomplete record or message. After the handshake,
/// only session tickets span several records.
const BUFFERED_BYTES_MAX: usize = 128 << 10;

/// The maximum number of bytes in control records or empty records that one call reads before it
/// fails the connection.
const NO_DATA_BYTES_MAX: usize = 256 << 10;

/// The maximum amount of plaintext that one call encrypts, which equals four full records.
const WRITE_BYTES_MAX: usize = 64 << 10;

/// The maximum amount of ciphertext in one socket read.
const READ_BYTES_MAX: usize = 64 << 10;

/// The initial size of the shared buffer. It grows if a long handshake message requires it.
const SHARED_BYTES: usize = READ_BYTES_MAX + RECORD_BYTES_MAX;

thread_local! {
    /// The ciphertext buffer that all connections on this thread share. The cell is empty while a
    /// connection is using the buffer.
    static SHARED: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// The state of the receiving half.
enum ReadState {
    /// More bytes may arrive.
    Open,
    /// The peer has closed its sending half.
    Ended,
    /// The connection has failed.
    Failed(Error),
}

/// The TLS state of one connection. It can be moved between threads.
///
/// Any call that reads may generate handshake messages or alerts for the peer. After such a call,
/// check [`TlsStream::unsent_bytes`] to see whether you need to call [`TlsStream::flush`].
pub struct TlsStream {
    engine: TlsRecordEngine,
    /// The peer verifier, or `None` on a server that does not request client certificates.
    pub(super) verifier: Option<Arc<PeerVerifier>>,
    /// Ciphertext that has been received but not yet consumed.
    received: ByteQueue,
    /// Whether more data must arrive before anything in `received` can be processed.
    needs_input: bool,
    /// Decrypted data that the caller has not read yet.
    plaintext: ByteQueue,
    /// Ciphertext that the socket has not accepted yet.
    unsent: ByteQueue,
    /// The number of unwritten bytes in a frame that was too long for a single call.
    frame_bytes_left: usize,
    handshake: HandshakeTracker,
    read_state: ReadState,
    /// Whether the connection has ended or failed without the caller having been told yet.
    has_unreported_end: bool,
    is_drained: bool,
    has_closed: bool,
}

impl TlsStream {
    pub(super) fn new(
        engine: TlsRecordEngine,
        verifier: Option<Arc<PeerVerifier>>,
        handshake: HandshakeTracker,
    ) -> TlsStream {
        let mut stream = TlsStream {
            engine,
            verifier,
            received: ByteQueue::default(),
            needs_input: true,
            plaintext: ByteQueue::default(),
            unsent: ByteQueue::default(),
            frame_bytes_left: 0,
            handshake,
            read_state: ReadState::Open,
            has_unreported_end: false,
            is_drained: false,
            has_closed: false,
        };
        // On a client, this queues the ClientHello.
        stream.process_received(&mut []);
        stream
    }

    /// Reads plaintext into `buffer`, first continuing the handshake if it is incomplete.
    ///
    /// Returns the number of bytes read, or 0 if the peer has closed the connection, with or
    /// without `close_notify`.
    ///
    /// # Errors
    ///
    /// Returns `WouldBlock` if no data is available, and passes on any socket error. If TLS fails,
    /// returns `InvalidData` wrapping an [`Error`], and an alert may be queued for
    /// [`TlsStream::flush`].
    pub fn read(&mut self, socket: &mut impl Read, buffer: &mut [u8]) -> io::Result<usize> {
        // Bytes may have arrived since the last call, and this one may return without reading them.
        self.is_drained = false;
        let mut without_data = 0;
        loop {
            if !self.plaintext.is_empty() || buffer.is_empty() {
                return Ok(self.plaintext.take(buffer));
            }
            match &self.read_state {
                ReadState::Open => {}
                ReadState::Ended => {
                    self.has_unreported_end = false;
                    return Ok(0);
                }
                ReadState::Failed(error) => {
                    self.has_unreported_end = false;
                    return Err(error.clone().into());
                }
            }

            let filled = if self.needs_input || self.has_closed {
                if without_data > NO_DATA_BYTES_MAX {
                    self.fail(Error::new(
                        "the peer keeps sending records without data, or keeps sending after \
                         the connection was closed; its log may have the reason",
                    ));
                    continue;
                }
                let (read, filled) = self.read_records(socket, buffer)?;
                without_data += read;
                filled
            } else {
                self.process_received(buffer)
            };
            if filled > 0 {
                return Ok(filled);
            }
        }
    }

    /// Encrypts up to 64 KB of `data`, writes it to the socket, and returns the number of plaintext
    /// bytes consumed. Ciphertext that the socket does not accept is buffered and sent first next
    /// time.
    ///
    /// # Errors
    ///
    /// Returns `WouldBlock` during the handshake or while earlier ciphertext is still buffered, and
    /// `BrokenPipe` after [`TlsStream::end`]. Socket errors are passed on.
    pub fn write(&mut self, socket: &mut impl Write, data: &[u8]) -> io::Result<usize> {
        let data = &data[..data.len().min(WRITE_BYTES_MAX)];
        self.send(socket, &OutgoingData::Data(data)).map(|()| data.len())
    }

    /// Writes like [`TlsStream::write`], but ends a TLS record after each frame.
    ///
    /// Each frame starts with a four-byte length. `data` must continue where the previous call
    /// stopped, and must end at a frame boundary.
    ///
    /// kazoo and ZooKeeper's C client read one frame and then poll the socket, so they would miss a
    /// second frame that their TLS library has already decrypted.
    pub fn write_frames(&mut self, socket: &mut impl Write, data: &[u8]) -> io::Result<usize> {
        let first =
            if self.frame_bytes_left > 0 { self.frame_bytes_left } else { frame_bytes(data) };
        if self.frame_bytes_left > 0 || first > WRITE_BYTES_MAX || first == data.len() {
            let taken = self.write(socket, &data[..first.min(data.len())])?;
            self.frame_bytes_left = first - taken;
            return Ok(taken);
        }

        let mut end = first;
        while end < data.len() && end + frame_bytes(&data[end..]) <= WRITE_BYTES_MAX {
            end += frame_bytes(&data[end..]);
        }
        self.send(socket, &OutgoingData::Frames(&data[..end])).map(|()| end)
    }

    fn send(&mut self, socket: &mut impl Write, outgoing: &OutgoingData<'_>) -> io::Result<()> {
        if self.has_closed {
            return Err(ErrorKind::BrokenPipe.into());
        }
        self.flush(socket)?;
        if let ReadState::Failed(error) = &self.read_state {
            return Err(error.clone().into());
        }
        if !self.is_open() {
            return Err(ErrorKind::WouldBlock.into());
        }
        if matches!(outgoing, OutgoingData::Data([])) {
            return Ok(());
        }

        let mut shared = borrow_shared(SHARED_BYTES);
        let result = self.seal(outgoing, &mut shared).and_then(|length| {
            if !self.unsent.is_empty() {
                // rustls has queued a control record, which must be sent before the data.
                self.unsent.push(&shared[..length]);
                return self.flush(socket).or_else(ignore_would_block);
            }
            let written = write_some(socket, &shared[..length])?;
            self.unsent.push(&shared[written..length]);
            Ok(())
        });
        SHARED.set(shared);
        result
    }

    /// Writes buffered ciphertext to the socket. Returns `WouldBlock` if some of it remains.
    pub fn flush(&mut self, socket: &mut impl Write) -> io::Result<()> {
        let written = write_some(socket, self.unsent.as_slice());
        let written = written.inspect_err(|_| self.handshake.peer_closed = true)?;
        self.unsent.advance(written);
        if self.unsent.is_empty() { Ok(()) } else { Err(ErrorKind::WouldBlock.into()) }
    }

    /// Returns the number of ciphertext bytes that are waiting to be written to the socket.
    pub fn unsent_bytes(&self) -> usize {
        self.unsent.len()
    }

    /// Reads handshake data from the socket and buffers it for [`TlsStream::process_handshake`],
    /// without doing any cryptography. Returns the number of bytes read, or 0 if the peer has
    /// closed the connection.
    ///
    /// # Errors
    ///
    /// Returns `WouldBlock` if no data is available, if 64 KB are already buffered, or if the
    /// handshake is complete. In the last case, use [`TlsStream::read`] instead.
    pub fn fetch(&mut self, socket: &mut impl Read) -> io::Result<usize> {
        // After the handshake, encryption relies on new records being processed immediately.
        if self.is_open() || self.received.len() >= HANDSHAKE_BYTES_MAX {
            self.is_drained = false;
            return Err(ErrorKind::WouldBlock.into());
        }

        let mut shared = borrow_shared(SHARED_BYTES);
        let result = self.read_some(socket, &mut shared[..RECORD_BYTES_MAX]);
        if let Ok(length) = result {
            self.received.push(&shared[..length]);
            self.needs_input &= length == 0;
        }
        SHARED.set(shared);
        result
    }

    /// Processes the data from [`TlsStream::fetch`], and returns whether the handshake is complete.
    ///
    /// This performs no I/O, so the cryptography can run on another thread. Replies are queued for
    /// [`TlsStream::flush`], even after an error.
    ///
    /// In TLS 1.3, a client does not learn that its certificate was rejected until its first read
    /// after the handshake.
    pub fn process_handshake(&mut self) -> Result<bool, Error> {
        if !self.is_open() && !self.needs_input && !matches!(self.read_state, ReadState::Failed(_))
        {
            self.process_received(&mut []);
        }
        if let ReadState::Failed(error) = &self.read_state {
            self.has_unreported_end = false;
            return Err(error.clone());
        }
        Ok(self.is_open())
    }

    /// Advances the handshake on the current thread by calling [`TlsStream::fetch`],
    /// [`TlsStream::process_handshake`] and [`TlsStream::flush`] in a loop.
    ///
    /// Returns `true` once the handshake is complete, or `false` if more data is needed. Fails with
    /// `UnexpectedEof` if the peer closes the connection.
    pub fn drive_handshake(&mut self, socket: &mut (impl Read + Write)) -> io::Result<bool> {
        loop {
            self.flush(socket).or_else(ignore_would_block)?;
            if self.is_open() {
                return Ok(true);
            }
            match self.fetch(socket) {
                Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(false),
                Err(error) => return Err(error),
            }
            if let Err(error) = self.process_handshake() {
                // Try to send the alert to the peer, but report the TLS error even if that fails.
                let _ = self.flush(socket);
                return Err(error.into());
            }
        }
    }

    /// Returns whether the handshake is complete, so that data can be sent and received.
    pub fn is_open(&self) -> bool {
        !self.engine.is_handshaking()
    }

    /// Returns whether plaintext, a complete record or the end of the stream is waiting to be read.
    /// The socket produces no readiness event for these.
    pub fn has_more(&self) -> bool {
        let has_record = || match self.received.as_slice() {
            [_, _, _, high, low, body @ ..] => {
                body.len() >= usize::from(u16::from_be_bytes([*high, *low]))
            }
            _ => false,
        };
        !self.plaintext.is_empty() || self.has_unreported_end || (!self.needs_input && has_record())
    }

    /// Returns whether the last call ended with a short read from the socket. If so, the socket has
    /// no more data, although the end of the stream may still be pending.
    pub fn is_drained(&self) -> bool {
        self.is_drained
    }

    /// Closes the connection by queuing `close_notify` for [`TlsStream::flush`].
    ///
    /// All unread and future input is discarded, so read it first. Has no effect during the
    /// handshake.
    pub fn end(&mut self) {
        if self.has_closed || !self.is_open() || matches!(self.read_state, ReadState::Failed(_)) {
            return;
        }

        let mut record = Vec::new();
        // This fails if the keys are exhausted, and then close_notify is already queued.
        if let Ok(length) = self.seal(&OutgoingData::CloseNotify, &mut record) {
            self.unsent.push(&record[..length]);
        }
        // Stop passing records to rustls. A corrupt record would trigger an alert, and rustls
        // asserts in debug builds that no alert follows close_notify.
        self.has_closed = true;
        self.received = ByteQueue::default();
        self.plaintext = ByteQueue::default();
    }

    /// Returns the peer's certificate chain, leaf first, or `None` if it presented no certificate.
    pub fn certificates(&self) -> Option<&[CertificateDer<'static>]> {
        self.engine.peer_certificates()
    }

    /// Returns the protocol version, such as `TLSv1.3`, or an empty string before it is negotiated.
    pub fn protocol(&self) -> &'static str {
        match self.engine.version() {
            Some(ProtocolVersion::TLSv1_3) => "TLSv1.3",
            Some(ProtocolVersion::TLSv1_2) => "TLSv1.2",
            _ => "",
        }
    }

    /// Returns the IANA name of the cipher suite, or an empty string before it is negotiated.
    pub fn cipher(&self) -> &'static str {
        self.engine.suite().map_or("", |suite| suite_name(suite.suite()))
    }

    /// Returns whether the handshake resumed an earlier session, which avoids most of the
    /// cryptography.
    pub fn was_resumed(&self) -> bool {
        self.engine.was_resumed()
    }

    /// Records the handshake's outcome in the statistics, unless one has already been recorded.
    pub fn count_as(&mut self, outcome: Outcome) {
        self.handshake.end(outcome);
    }

    /// Reads records into the shared buffer and processes them. Returns the number of bytes read
    /// from the socket and the number of plaintext bytes written to `buffer`.
    fn read_records(
        &mut self,
        socket: &mut impl Read,
        buffer: &mut [u8],
    ) -> io::Result<(usize, usize)> {
        let buffered = self.received.len();
        // Limit the read to the size of `buffer` to avoid leftovers, but allow at least one record.
        let wanted = buffer.len().saturating_sub(buffered).clamp(RECORD_BYTES_MAX, READ_BYTES_MAX);
        let mut shared = borrow_shared(SHARED_BYTES.max(buffered + wanted));
        let result = self.read_some(socket, &mut shared[buffered..buffered + wanted]).map(|read| {
            if self.has_closed {
                return (read, 0);
            }
            shared[..buffered].copy_from_slice(self.received.as_slice());
            let records = &mut shared[..buffered + read];
            let (consumed, filled) = self.process(records, buffer);
            self.received.replace(&records[consumed..]);
            self.check_bounds();
            (read, filled)
        });
        SHARED.set(shared);
        result
    }

    /// Reads from the socket once, and records whether the stream has ended.
    fn read_some(&mut self, socket: &mut impl Read, buffer: &mut [u8]) -> io::Result<usize> {
        let read = loop {
            match socket.read(buffer) {
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                result => break result,
            }
        };
        self.is_drained = !matches!(read, Ok(length) if length == buffer.len());
        let read = read.inspect_err(|error| {
            self.handshake.peer_closed |= error.kind() != ErrorKind::WouldBlock
        })?;
        if read == 0 {
            self.handshake.peer_closed = true;
            self.read_state = ReadState::Ended;
        }
        if !self.is_open() {
            self.handshake.bytes += read;
        }
        Ok(read)
    }

    /// Processes the buffered records in place. Returns the number of bytes written to `buffer`.
    fn process_received(&mut self, buffer: &mut [u8]) -> usize {
        let mut received = mem::take(&mut self.received);
        let (consumed, filled) = self.process(received.as_mut_slice(), buffer);
        received.advance(consumed);
        self.received = received;
        self.check_bounds();
        filled
    }

    /// Processes records. Returns the number of ciphertext bytes consumed and the number of
    /// plaintext bytes written to `buffer`.
    fn process(&mut self, records: &mut [u8], buffer: &mut [u8]) -> (usize, usize) {
        // TLS records start with a type from 20 to 23. A first byte of 128 or more indicates an SSL
        // 2 hello, which is not plaintext either.
        let is_first = self.engine.version().is_none();
        if is_first && matches!(records.first(), Some(0..20 | 24..128)) {
            self.fail(Error::plain_text());
            return (records.len(), 0);
        }

        let was_open = self.is_open();
        let mut plaintext = PlaintextSink { buffer, filled: 0, overflow: &mut self.plaintext };
        let (consumed, halt) = self.engine.run(records, &mut plaintext, &mut self.unsent);
        let filled = plaintext.filled;
        self.handshake.version = self.engine.version();
        self.needs_input = matches!(halt, TlsEngineStopReason::NeedsInput);

        match halt {
            TlsEngineStopReason::NeedsInput | TlsEngineStopReason::BufferFull => {
                let leftover = if self.needs_input { &mut records[consumed..] } else { &mut [] };
                if !was_open && self.is_open() {
                    if self.close_if_expired(leftover) {
                        return (records.len(), 0);
                    }
                    if !self.handshake.is_outcome_deferred {
                        self.handshake.end(Outcome::Ok);
                    }
                }
                (consumed, filled)
            }
            TlsEngineStopReason::Ended => {
                self.handshake.peer_closed = true;
                self.read_state = ReadState::Ended;
                self.has_unreported_end = true;
                (records.len(), filled)
            }
            TlsEngineStopReason::Failed(cause) => {
                if Error::is_legacy_client_hello(&cause) {
                    self.unsent.replace(&PROTOCOL_ALERT);
                }
                self.fail(Error::from_rustls(&cause));
                (records.len(), filled)
            }
        }
    }

    /// Closes a resumed connection and discards its data if the peer's chain has expired since the
    /// original handshake. Returns whether it did so.
    ///
    /// `leftover` is any incomplete input that the engine has not consumed.
    fn close_if_expired(&mut self, leftover: &mut [u8]) -> bool {
        if !self.was_resumed() {
            return false;
        }
        let Some(verifier) = &self.verifier else { return false };
        let Some(chain) = self.certificates() else { return false };
        let Err(error) = verifier.check_resumed(chain, self.engine.peer_role()) else {
            return false;
        };

        let mut record = Vec::new();
        if let Ok(length) =
            self.engine.encrypt(&OutgoingData::CloseNotify, leftover, &mut record, &mut self.unsent)
        {
            self.unsent.push(&record[..length]);
        }
        self.plaintext = ByteQueue::default();
        self.fail(error);
        true
    }

    fn check_bounds(&mut self) {
        let is_too_long = if self.is_open() {
            self.needs_input && self.received.len() > BUFFERED_BYTES_MAX
        } else {
            self.handshake.bytes > HANDSHAKE_BYTES_MAX
        };
        if is_too_long && matches!(self.read_state, ReadState::Open) {
            let message = if self.is_open() {
                "the peer sent a TLS message longer than 128 KB after the handshake"
            } else {
                "the peer's handshake is longer than 64 KB; shorten its certificate chain"
            };
            self.fail(Error::new(message));
        }
    }

    fn fail(&mut self, error: Error) {
        self.handshake.end(error.outcome);
        self.read_state = ReadState::Failed(error);
        self.has_unreported_end = true;
        self.received = ByteQueue::default();
    }

    fn seal(&mut self, outgoing: &OutgoingData<'_>, buffer: &mut Vec<u8>) -> io::Result<usize> {
        // rustls panics unless it is given its unconsumed partial message again. Complete records
        // that are still buffered must not be processed here. They are only left behind after a
        // data record, so no partial message can precede them.
        let leftover = if self.needs_input { self.received.as_mut_slice() } else { &mut [] };
        self.engine.encrypt(outgoing, leftover, buffer, &mut self.unsent).map_err(|cause| {
            let error = Error::from_rustls(&cause);
            self.fail(error.clone());
            error.into()
        })
    }
}

impl fmt::Debug for TlsStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TlsStream")
            .field("protocol", &self.protocol())
            .field("cipher", &self.cipher())
            .field("is_open", &self.is_open())
            .field("unsent_bytes", &self.unsent_bytes())
            .finish_non_exhaustive()
    }
}

/// Takes this thread's buffer, with at least `length` bytes. The caller must put it back in
/// [`SHARED`].
fn borrow_shared(length: usize) -> Vec<u8> {
    let mut shared = SHARED.take();
    if shared.len() < length {
        shared = vec![0; length];
    }
    shared
}
