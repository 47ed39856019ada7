//! One connection: the caller's nonblocking socket on one side, the caller's plain bytes on the
//! other.
//!
//! Ciphertext is read into a buffer that all connections of a thread share, decrypted there in
//! place and copied once. A connection keeps only what cannot be used yet: the beginning of a
//! record, plaintext that did not fit the caller's buffer, and ciphertext that the socket did not
//! take.

use std::cell::Cell;
use std::io::{self, ErrorKind, Read, Write};
use std::sync::Arc;
use std::{fmt, mem};

use rustls::pki_types::CertificateDer;
use rustls::{HandshakeKind, ProtocolVersion};

use super::engine::{Engine, Halt, Outgoing, Plain, frame_bytes};
use super::error::Error;
use super::outcome::Outcome;
use super::queue::Queue;
use super::settings::suite_name;
use super::stats::Handshake;
use super::verify::Verifier;
use crate::trust::Role;

/// Alert 70, protocol_version, as a record. rustls answers 40 to a ClientHello of TLS 1.1 and older
/// when it lacks an extension that came with 1.2, and clients would report a failed handshake
/// without a reason.
const PROTOCOL_ALERT: [u8; 7] = [21, 3, 3, 0, 2, 2, 70];

/// Most bytes that the other side may send before the handshake is over.
const HANDSHAKE_BYTES_MAX: usize = 64 << 10;

/// The largest record with its header, by the standard of TLS 1.2, which allows more than 1.3.
const RECORD_BYTES_MAX: usize = (16 << 10) + 2048 + 5;

/// Most bytes that are kept of an incomplete record or message. After the handshake only tickets
/// span records.
const BUFFERED_BYTES_MAX: usize = 128 << 10;

/// Most bytes that one call reads without getting plaintext: TLS's own records, or empty ones.
const NO_DATA_BYTES_MAX: usize = 256 << 10;

/// Plain bytes that one call encrypts: four full records.
const WRITE_BYTES_MAX: usize = 64 << 10;

/// Ciphertext that one call reads from the socket.
const READ_BYTES_MAX: usize = 64 << 10;

/// The size of a shared buffer. It grows for a long message of TLS's own.
const SHARED_BYTES: usize = READ_BYTES_MAX + RECORD_BYTES_MAX;

thread_local! {
    /// A buffer for ciphertext. While a connection uses it, an empty one replaces it.
    static SHARED: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// The state of the receiving half.
enum ReadState {
    /// More bytes may arrive.
    Open,
    /// The other side has ended its half.
    Ended,
    /// The connection has failed.
    Failed(Error),
}

/// One connection with TLS. It may move between threads.
///
/// Any call that reads may produce records that TLS itself has to send (the handshake, alerts).
/// After each, [`TlsStream::owed`] shows whether [`TlsStream::flush`] has work.
pub struct TlsStream {
    engine: Engine,
    /// `None` on a server that asks for no certificates.
    verifier: Option<Arc<Verifier>>,
    /// Received ciphertext that is not consumed yet.
    received: Queue,
    /// Nothing in `kept` can be used before more comes.
    needs_input: bool,
    plaintext: Queue,
    unsent: Queue,
    /// Bytes that are still to be written of a frame which is too long for one call.
    frame_bytes_left: usize,
    handshake: Handshake,
    read_state: ReadState,
    /// The connection has ended or failed, and no call has reported that yet.
    has_unreported_end: bool,
    is_drained: bool,
    has_closed: bool,
}

impl TlsStream {
    pub(super) fn new(
        engine: Engine,
        verifier: Option<Arc<Verifier>>,
        handshake: Handshake,
    ) -> TlsStream {
        let mut stream = TlsStream {
            engine,
            verifier,
            received: Queue::default(),
            needs_input: true,
            plaintext: Queue::default(),
            unsent: Queue::default(),
            frame_bytes_left: 0,
            handshake,
            read_state: ReadState::Open,
            has_unreported_end: false,
            is_drained: false,
            has_closed: false,
        };
        // A client speaks first.
        stream.process_received(&mut []);
        stream
    }

    /// Reads plain bytes and returns how many; 0 means that the other side has ended the
    /// connection, with or without close_notify. Continues the handshake while it is not over.
    ///
    /// Errors: `WouldBlock` when the socket has nothing more; the socket's own; and `InvalidData`
    /// with an [`Error`] inside when TLS fails, after which an alert may wait for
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
                        "the other side keeps sending records without data in them, or after the \
                         end of the connection; its log may have the reason",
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

    /// Encrypts bytes and hands them to the socket. Returns how many plain bytes were taken, 64 KB
    /// at most. Ciphertext that the socket does not take is kept and goes first next time.
    ///
    /// Errors: `WouldBlock` while earlier ciphertext waits, and before the handshake is over;
    /// `BrokenPipe` after [`TlsStream::end`]; the socket's own.
    pub fn write(&mut self, socket: &mut impl Write, data: &[u8]) -> io::Result<usize> {
        let data = &data[..data.len().min(WRITE_BYTES_MAX)];
        self.send(socket, &Outgoing::Data(data)).map(|()| data.len())
    }

    /// As [`TlsStream::write`], for frames that begin with four bytes of length: each frame ends its
    /// record. `from` continues where the last call stopped, and ends with a frame.
    ///
    /// kazoo and Apache's C client read one frame and then wait for the socket. They would not see a second frame
    /// that their TLS library has decrypted already.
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
        self.send(socket, &Outgoing::Frames(&data[..end])).map(|()| end)
    }

    fn send(&mut self, socket: &mut impl Write, outgoing: &Outgoing<'_>) -> io::Result<()> {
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
        if matches!(outgoing, Outgoing::Data([])) {
            return Ok(());
        }

        let mut shared = borrow_shared(SHARED_BYTES);
        let result = self.seal(outgoing, &mut shared).and_then(|length| {
            if !self.unsent.is_empty() {
                // TLS has produced a record of its own, which must go before the data.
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

    /// Hands kept ciphertext to the socket. `WouldBlock` while some is left.
    pub fn flush(&mut self, socket: &mut impl Write) -> io::Result<()> {
        let written = write_some(socket, self.unsent.rest());
        let written = written.inspect_err(|_| self.handshake.is_cut = true)?;
        self.unsent.advance(written);
        if self.unsent.is_empty() { Ok(()) } else { Err(ErrorKind::WouldBlock.into()) }
    }

    /// Bytes of ciphertext that wait for the socket.
    pub fn owed(&self) -> usize {
        self.unsent.len()
    }

    /// Reads ciphertext of a handshake without any cryptography, for [`TlsStream::shake`]. Returns how
    /// many bytes; 0 means that the other side has ended the connection. `WouldBlock` when there is
    /// nothing, when 64 KB wait already, and after the handshake, when [`TlsStream::read`] takes over.
    pub fn fetch(&mut self, socket: &mut impl Read) -> io::Result<usize> {
        // After the handshake, [`TlsStream::seal`] requires that new records are processed at once.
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

    /// Does the cryptography for what was fetched, without input or output, so that another thread
    /// can do it. True when the handshake is over. TLS's replies wait for [`TlsStream::flush`], also
    /// after an error.
    ///
    /// In TLS 1.3 a client learns only by its first read after the handshake that the server
    /// refuses its certificate.
    pub fn shake(&mut self) -> Result<bool, Error> {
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

    /// Continues the handshake as far as the socket has bytes: [`TlsStream::fetch`], [`TlsStream::shake`]
    /// and [`TlsStream::flush`] in turn, for callers without another thread. True when the handshake
    /// is over, false when the socket has nothing more for now. `UnexpectedEof` when the other side
    /// ends the connection.
    pub fn shake_hands(&mut self, socket: &mut (impl Read + Write)) -> io::Result<bool> {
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
            if let Err(error) = self.shake() {
                // The alert tells the other side why. If it cannot be sent, the error still counts.
                let _ = self.flush(socket);
                return Err(error.into());
            }
        }
    }

    /// Whether the handshake is over, so that data can go both ways.
    pub fn is_open(&self) -> bool {
        !self.engine.state().is_handshaking()
    }

    /// Whether the next read returns without the socket: with plaintext, whole records, or the end.
    /// The socket raises no event for these.
    pub fn has_more(&self) -> bool {
        let has_record = || match self.received.rest() {
            [_, _, _, high, low, body @ ..] => {
                body.len() >= usize::from(u16::from_be_bytes([*high, *low]))
            }
            _ => false,
        };
        !self.plaintext.is_empty() || self.has_unreported_end || (!self.needs_input && has_record())
    }

    /// Whether the last call read the socket and got less than it asked for. The socket is empty
    /// then, except perhaps for the end of stream.
    pub fn is_drained(&self) -> bool {
        self.is_drained
    }

    /// Ends the connection: close_notify waits for [`TlsStream::flush`]. All unread and later input is
    /// discarded, so read first. Does nothing before the handshake is over.
    pub fn end(&mut self) {
        if self.has_closed || !self.is_open() || matches!(self.read_state, ReadState::Failed(_)) {
            return;
        }

        let mut record = Vec::new();
        // This fails if the keys are exhausted, and then close_notify is already queued.
        if let Ok(length) = self.seal(&Outgoing::CloseNotify, &mut record) {
            self.unsent.push(&record[..length]);
        }
        // rustls asserts in debug builds that no alert follows close_notify, and a damaged record
        // would cause one. So it sees no further record.
        self.has_closed = true;
        self.received = Queue::default();
        self.plaintext = Queue::default();
    }

    /// The certificates that the other side presented, its own first. None if there are none.
    pub fn certificates(&self) -> Option<&[CertificateDer<'static>]> {
        self.engine.state().peer_certificates()
    }

    /// The protocol, such as `TLSv1.3`; empty before it is agreed.
    pub fn protocol(&self) -> &'static str {
        match self.engine.state().protocol_version() {
            Some(ProtocolVersion::TLSv1_3) => "TLSv1.3",
            Some(ProtocolVersion::TLSv1_2) => "TLSv1.2",
            _ => "",
        }
    }

    /// The cipher suite by the name that Java and IANA have for it; empty before it is agreed.
    pub fn cipher(&self) -> &'static str {
        self.engine.state().negotiated_cipher_suite().map_or("", |suite| suite_name(suite.suite()))
    }

    /// Whether an earlier session was resumed, which saves most of the cryptography.
    pub fn was_resumed(&self) -> bool {
        self.engine.state().handshake_kind() == Some(HandshakeKind::Resumed)
    }

    /// Counts the handshake with this outcome, unless it is counted already.
    pub fn count_as(&mut self, outcome: Outcome) {
        self.handshake.end(outcome);
    }

    /// Reads records into the shared buffer and processes them. Returns the bytes read and the
    /// plain bytes that `to` received.
    fn read_records(
        &mut self,
        socket: &mut impl Read,
        buffer: &mut [u8],
    ) -> io::Result<(usize, usize)> {
        let buffered = self.received.len();
        // Read no more than fits into `to`, so that nothing is left over, but at least one record.
        let wanted = buffer.len().saturating_sub(buffered).clamp(RECORD_BYTES_MAX, READ_BYTES_MAX);
        let mut shared = borrow_shared(SHARED_BYTES.max(buffered + wanted));
        let result = self.read_some(socket, &mut shared[buffered..buffered + wanted]).map(|read| {
            if self.has_closed {
                return (read, 0);
            }
            shared[..buffered].copy_from_slice(self.received.rest());
            let records = &mut shared[..buffered + read];
            let (consumed, filled) = self.process(records, buffer);
            self.received.replace(&records[consumed..]);
            self.check_bounds();
            (read, filled)
        });
        SHARED.set(shared);
        result
    }

    /// Reads the socket once, and records the end of stream.
    fn read_some(&mut self, socket: &mut impl Read, buffer: &mut [u8]) -> io::Result<usize> {
        let read = loop {
            match socket.read(buffer) {
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                result => break result,
            }
        };
        self.is_drained = !matches!(read, Ok(length) if length == buffer.len());
        let read = read
            .inspect_err(|error| self.handshake.is_cut |= error.kind() != ErrorKind::WouldBlock)?;
        if read == 0 {
            self.handshake.is_cut = true;
            self.read_state = ReadState::Ended;
        }
        if !self.is_open() {
            self.handshake.bytes += read;
        }
        Ok(read)
    }

    /// Processes the kept records in place. Returns the plain bytes that `to` received.
    fn process_received(&mut self, buffer: &mut [u8]) -> usize {
        let mut received = mem::take(&mut self.received);
        let (consumed, filled) = self.process(received.rest_mut(), buffer);
        received.advance(consumed);
        self.received = received;
        self.check_bounds();
        filled
    }

    /// Processes records. Returns how many bytes of them are consumed, and the plain bytes that
    /// `to` received.
    fn process(&mut self, records: &mut [u8], buffer: &mut [u8]) -> (usize, usize) {
        // Record types are 20 to 23. A first byte from 128 is an SSL 2 hello, which is meant as
        // TLS.
        let is_first = self.engine.state().protocol_version().is_none();
        if is_first && matches!(records.first(), Some(0..20 | 24..128)) {
            self.fail(Error::plain_text());
            return (records.len(), 0);
        }

        let was_open = self.is_open();
        let mut plaintext = Plain { to: buffer, filled: 0, rest: &mut self.plaintext };
        let (consumed, halt) = self.engine.run(records, &mut plaintext, &mut self.unsent);
        let filled = plaintext.filled;
        self.handshake.version = self.engine.state().protocol_version();
        self.needs_input = matches!(halt, Halt::Settled);

        match halt {
            Halt::Settled | Halt::Full => {
                let leftover = if self.needs_input { &mut records[consumed..] } else { &mut [] };
                if !was_open && self.is_open() {
                    if self.close_if_expired(leftover) {
                        return (records.len(), 0);
                    }
                    if !self.handshake.is_on_probation {
                        self.handshake.end(Outcome::Ok);
                    }
                }
                (consumed, filled)
            }
            Halt::Ended => {
                self.handshake.is_cut = true;
                self.read_state = ReadState::Ended;
                self.has_unreported_end = true;
                (records.len(), filled)
            }
            Halt::Failed(cause) => {
                if Error::is_old_greeting(&cause) {
                    self.unsent.replace(&PROTOCOL_ALERT);
                }
                self.fail(Error::of(&cause));
                (records.len(), filled)
            }
        }
    }

    /// Ends a resumed connection when a certificate of the other side has expired meanwhile, and
    /// discards its data. `settled` is what the engine left over, if it had settled.
    fn close_if_expired(&mut self, leftover: &mut [u8]) -> bool {
        if !self.was_resumed() {
            return false;
        }
        let Some(verifier) = &self.verifier else { return false };
        let Some(chain) = self.certificates() else { return false };
        let role =
            if matches!(self.engine, Engine::Server(_)) { Role::Client } else { Role::Server };
        let Err(error) = verifier.check_again(chain, role) else { return false };

        let mut record = Vec::new();
        if let Ok(length) =
            self.engine.seal(&Outgoing::CloseNotify, leftover, &mut record, &mut self.unsent)
        {
            self.unsent.push(&record[..length]);
        }
        self.plaintext = Queue::default();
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
            self.fail(Error::new(
                "the other side's handshake is longer than 64 KB; shorten its chain",
            ));
        }
    }

    fn fail(&mut self, error: Error) {
        self.handshake.end(error.outcome);
        self.read_state = ReadState::Failed(error);
        self.has_unreported_end = true;
        self.received = Queue::default();
    }

    fn seal(&mut self, outgoing: &Outgoing<'_>, buffer: &mut Vec<u8>) -> io::Result<usize> {
        // rustls must get the partial message that it left over again, or it panics. Whole records
        // that wait must not be processed now. No partial message precedes them, because they wait
        // only after a record with data.
        let leftover = if self.needs_input { self.received.rest_mut() } else { &mut [] };
        self.engine.seal(outgoing, leftover, buffer, &mut self.unsent).map_err(|cause| {
            let error = Error::of(&cause);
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
            .field("owed", &self.owed())
            .finish_non_exhaustive()
    }
}

/// The thread's buffer, of at least `length` bytes. Return it by setting [`SHARED`].
fn borrow_shared(length: usize) -> Vec<u8> {
    let mut shared = SHARED.take();
    if shared.len() < length {
        shared = vec![0; length];
    }
    shared
}

/// Writes until all bytes are sent or the socket is full. Returns the number written.
fn write_some(socket: &mut impl Write, bytes: &[u8]) -> io::Result<usize> {
    let mut written = 0;
    while written < bytes.len() {
        match socket.write(&bytes[written..]) {
            Ok(0) => return Err(ErrorKind::WriteZero.into()),
            Ok(count) => written += count,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) if error.kind() == ErrorKind::WouldBlock => break,
            Err(error) => return Err(error),
        }
    }
    Ok(written)
}

fn ignore_would_block(error: io::Error) -> io::Result<()> {
    if error.kind() == ErrorKind::WouldBlock { Ok(()) } else { Err(error) }
}
