//! Drives rustls: records in, plaintext and records out. No socket, no waiting.

use std::sync::Arc;

use rustls::client::{ClientConnectionData, UnbufferedClientConnection};
use rustls::pki_types::ServerName;
use rustls::server::{ServerConnectionData, UnbufferedServerConnection};
use rustls::unbuffered::{
    ConnectionState, EncodeError, EncodeTlsData, EncryptError, UnbufferedConnectionCommon,
    UnbufferedStatus, WriteTraffic,
};
use rustls::{ClientConfig, CommonState, Error as RustlsError, ServerConfig};

use super::queue::Queue;

/// One rustls connection; server and client have different types.
pub(super) enum Engine {
    Server(Box<UnbufferedServerConnection>),
    Client(Box<UnbufferedClientConnection>),
}

/// Where plaintext goes: into the caller's buffer, and the overflow into the connection's queue.
pub(super) struct Plain<'a> {
    pub to: &'a mut [u8],
    pub filled: usize,
    pub rest: &'a mut Queue,
}

impl Plain<'_> {
    fn put(&mut self, bytes: &[u8]) {
        let count = bytes.len().min(self.to.len() - self.filled);
        self.to[self.filled..self.filled + count].copy_from_slice(&bytes[..count]);
        self.filled += count;
        if count < bytes.len() {
            self.rest.push(&bytes[count..]);
        }
    }

    fn is_full(&self) -> bool {
        !self.rest.is_empty() || (self.filled > 0 && self.filled == self.to.len())
    }
}

/// Why the engine stopped.
pub(super) enum Halt {
    /// It has used all whole records.
    Settled,
    /// The caller's buffer is full.
    Full,
    /// The other side has sent close_notify.
    Ended,
    /// The connection is over. An alert for the other side may be among the records to send.
    Failed(RustlsError),
}

/// What is to be encrypted.
pub(super) enum Outgoing<'a> {
    Data(&'a [u8]),
    /// Whole frames, of which no two share a record.
    Frames(&'a [u8]),
    CloseNotify,
}

/// The size of the frame at the front, with the four bytes of its length; all bytes if they hold no whole frame.
pub(super) fn frame_bytes(bytes: &[u8]) -> usize {
    let length = bytes.first_chunk().map_or(0, |length| u32::from_be_bytes(*length));
    (length as usize).saturating_add(4).min(bytes.len())
}

impl Engine {
    pub fn server(config: Arc<ServerConfig>) -> Engine {
        let connection = UnbufferedServerConnection::new(config);
        // rustls refuses a limit on the size of records that is out of range. We set none.
        Engine::Server(Box::new(connection.expect("the settings were checked when they were made")))
    }

    pub fn client(
        config: Arc<ClientConfig>,
        server: ServerName<'static>,
    ) -> Result<Engine, RustlsError> {
        Ok(Engine::Client(Box::new(UnbufferedClientConnection::new(config, server)?)))
    }

    pub fn state(&self) -> &CommonState {
        match self {
            Engine::Server(connection) => connection,
            Engine::Client(connection) => connection,
        }
    }

    /// Processes records, decrypting them in place. Returns the number of bytes consumed; the
    /// caller must pass the rest again, followed by new bytes.
    pub fn run(
        &mut self,
        records: &mut [u8],
        plaintext: &mut Plain<'_>,
        out: &mut Queue,
    ) -> (usize, Halt) {
        match self {
            Engine::Server(connection) => run(&mut ***connection, records, plaintext, out),
            Engine::Client(connection) => run(&mut ***connection, records, plaintext, out),
        }
    }

    /// Encrypts into `to`, which grows if it must, and returns the length. `settled` is what
    /// [`Engine::run`] left over when it had settled.
    pub fn seal(
        &mut self,
        outgoing: &Outgoing<'_>,
        leftover: &mut [u8],
        ciphertext: &mut Vec<u8>,
        out: &mut Queue,
    ) -> Result<usize, RustlsError> {
        match self {
            Engine::Server(connection) => {
                seal(&mut ***connection, outgoing, leftover, ciphertext, out)
            }
            Engine::Client(connection) => {
                seal(&mut ***connection, outgoing, leftover, ciphertext, out)
            }
        }
    }
}

/// The operations of both connection types, for which rustls has no common trait.
trait Connection {
    type Data;
    fn step<'c, 'i>(&'c mut self, records: &'i mut [u8]) -> UnbufferedStatus<'c, 'i, Self::Data>;
    fn has_records(&self) -> bool;
}

impl Connection for UnbufferedConnectionCommon<ServerConnectionData> {
    type Data = ServerConnectionData;

    fn step<'c, 'i>(&'c mut self, records: &'i mut [u8]) -> UnbufferedStatus<'c, 'i, Self::Data> {
        self.process_tls_records(records)
    }

    fn has_records(&self) -> bool {
        self.wants_write()
    }
}

impl Connection for UnbufferedConnectionCommon<ClientConnectionData> {
    type Data = ClientConnectionData;

    fn step<'c, 'i>(&'c mut self, records: &'i mut [u8]) -> UnbufferedStatus<'c, 'i, Self::Data> {
        self.process_tls_records(records)
    }

    fn has_records(&self) -> bool {
        self.wants_write()
    }
}

fn run<C: Connection>(
    connection: &mut C,
    records: &mut [u8],
    plaintext: &mut Plain<'_>,
    out: &mut Queue,
) -> (usize, Halt) {
    let mut consumed = 0;
    loop {
        if plaintext.is_full() {
            return (consumed, Halt::Full);
        }
        let UnbufferedStatus { discard, state, .. } = connection.step(&mut records[consumed..]);
        let mut halt = None;
        match state {
            Ok(ConnectionState::ReadTraffic(mut traffic)) => {
                while let Some(Ok(record)) = traffic.next_record() {
                    plaintext.put(record.payload);
                    consumed += record.discard;
                }
            }
            Ok(ConnectionState::EncodeTlsData(data)) => encode(data, out),
            Ok(ConnectionState::TransmitTlsData(sent)) => sent.done(),
            Ok(ConnectionState::PeerClosed | ConnectionState::Closed) => halt = Some(Halt::Ended),
            // Early data does not occur: the settings allow none.
            Ok(_) => halt = Some(Halt::Settled),
            Err(cause) => halt = Some(Halt::Failed(cause)),
        }
        consumed += discard;
        if let Some(halt) = halt {
            if matches!(halt, Halt::Failed(_)) {
                take_alerts(connection, out);
            }
            return (consumed, halt);
        }
    }
}

/// After an error rustls has an alert ready. The records that caused it must not be passed to it
/// again.
fn take_alerts<C: Connection>(connection: &mut C, out: &mut Queue) {
    while connection.has_records() {
        match connection.step(&mut []).state {
            Ok(ConnectionState::EncodeTlsData(data)) => encode(data, out),
            _ => return,
        }
    }
}

fn encode<Data>(mut data: EncodeTlsData<'_, Data>, out: &mut Queue) {
    // An empty buffer is too small for any record; the answer is the size that it needs.
    let Err(EncodeError::InsufficientSize(size)) = data.encode(&mut []) else { return };
    out.push_with(size.required_size, |buffer| data.encode(buffer).unwrap_or(0));
}

fn seal<C: Connection>(
    connection: &mut C,
    outgoing: &Outgoing<'_>,
    leftover: &mut [u8],
    ciphertext: &mut Vec<u8>,
    out: &mut Queue,
) -> Result<usize, RustlsError> {
    loop {
        match connection.step(leftover).state? {
            ConnectionState::WriteTraffic(mut traffic) => {
                return encrypt(&mut traffic, outgoing, ciphertext).ok_or_else(|| {
                    take_alerts(connection, out);
                    RustlsError::EncryptError
                });
            }
            ConnectionState::EncodeTlsData(data) => encode(data, out),
            ConnectionState::TransmitTlsData(sent) => sent.done(),
            ConnectionState::PeerClosed => {}
            _ => return Err(RustlsError::HandshakeNotComplete),
        }
    }
}

/// Returns the length of the records in `to`; none when the keys are used up.
fn encrypt<Data>(
    traffic: &mut WriteTraffic<'_, Data>,
    outgoing: &Outgoing<'_>,
    ciphertext: &mut Vec<u8>,
) -> Option<usize> {
    let mut rest = match outgoing {
        Outgoing::Data(bytes) | Outgoing::Frames(bytes) => *bytes,
        Outgoing::CloseNotify => &[],
    };
    let mut length = 0;
    loop {
        let count =
            if matches!(outgoing, Outgoing::Frames(_)) { frame_bytes(rest) } else { rest.len() };
        let result = match outgoing {
            Outgoing::CloseNotify => traffic.queue_close_notify(ciphertext),
            _ => traffic.encrypt(&rest[..count], &mut ciphertext[length..]),
        };
        match result {
            Ok(written) if count == rest.len() => return Some(length + written),
            Ok(written) => {
                length += written;
                rest = &rest[count..];
            }
            Err(EncryptError::InsufficientSize(size)) => {
                ciphertext.resize(length + size.required_size, 0)
            }
            Err(EncryptError::EncryptExhausted) => return None,
        }
    }
}
