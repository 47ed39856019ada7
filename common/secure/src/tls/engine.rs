//! Decrypts and encrypts records with rustls's unbuffered API, or with our own record layer if the
//! connection was adopted. This module performs no I/O.

use std::sync::Arc;

use rustls::client::{ClientConnectionData, UnbufferedClientConnection};
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::{ServerConnectionData, UnbufferedServerConnection};
use rustls::unbuffered::{
    ConnectionState, EncodeError, EncodeTlsData, EncryptError, UnbufferedConnectionCommon,
    UnbufferedStatus, WriteTraffic,
};
use rustls::{
    ClientConfig, CommonState, Error as RustlsError, HandshakeKind, ProtocolVersion, ServerConfig,
    SupportedCipherSuite,
};

use super::queue::ByteQueue;
use super::record_layer::{RecordContent, RecordLayer, SavedRecordLayer};
use super::traffic_keys::{FirstSecrets, RecordCipher};
use crate::trust::TlsPeerRole;

const NOT_EXPORTABLE: &str = "the TLS keys cannot be exported";

/// A peer's certificates, leaf first. The chain is empty if the peer presented no certificate.
pub type CertificateChain = Arc<[CertificateDer<'static>]>;

/// The cryptographic state of a connection.
pub(super) enum TlsRecordEngine {
    /// A server's connection in rustls. It has its secrets only if it can be saved.
    Server(Box<UnbufferedServerConnection>, Option<Arc<FirstSecrets>>),
    Client(Box<UnbufferedClientConnection>),
    /// A server's connection that another process has saved.
    Adopted(Box<RecordLayer>, CertificateChain),
}

/// The destination for decrypted data. Whatever does not fit in the caller's buffer goes into the
/// connection's queue.
pub(super) struct PlaintextSink<'a> {
    pub buffer: &'a mut [u8],
    pub filled: usize,
    pub overflow: &'a mut ByteQueue,
}

impl PlaintextSink<'_> {
    fn put(&mut self, bytes: &[u8]) {
        let count = bytes.len().min(self.buffer.len() - self.filled);
        self.buffer[self.filled..self.filled + count].copy_from_slice(&bytes[..count]);
        self.filled += count;
        if count < bytes.len() {
            self.overflow.push(&bytes[count..]);
        }
    }

    fn is_full(&self) -> bool {
        !self.overflow.is_empty() || (self.filled > 0 && self.filled == self.buffer.len())
    }
}

/// The reason why the engine stopped processing records.
pub(super) enum TlsEngineStopReason {
    /// All complete records have been processed.
    NeedsInput,
    /// The caller's buffer is full.
    BufferFull,
    /// The peer sent `close_notify`.
    Ended,
    /// The connection failed. The output queue may contain an alert for the peer.
    Failed(RustlsError),
}

/// The content to encrypt.
pub(super) enum OutgoingData<'a> {
    Data(&'a [u8]),
    /// Complete length-prefixed frames, which must not share a record with each other.
    Frames(&'a [u8]),
    CloseNotify,
}

/// Returns the size of the first frame, including its four-byte length prefix. If the frame is
/// incomplete, returns the length of `bytes`.
pub(super) fn frame_bytes(bytes: &[u8]) -> usize {
    let length = bytes.first_chunk().map_or(0, |length| u32::from_be_bytes(*length));
    (length as usize).saturating_add(4).min(bytes.len())
}

impl TlsRecordEngine {
    pub fn server(config: Arc<ServerConfig>) -> TlsRecordEngine {
        TlsRecordEngine::Server(server_connection(config), None)
    }

    /// Creates a server's engine that supports [`Self::save`].
    pub fn savable_server(config: &ServerConfig) -> TlsRecordEngine {
        let secrets = Arc::new(FirstSecrets::default());
        // rustls drops this copy of the configuration when the handshake ends.
        let mut config = config.clone();
        config.enable_secret_extraction = true;
        config.key_log = secrets.clone();
        TlsRecordEngine::Server(server_connection(Arc::new(config)), Some(secrets))
    }

    pub fn client(
        config: Arc<ClientConfig>,
        server: ServerName<'static>,
    ) -> Result<TlsRecordEngine, RustlsError> {
        Ok(TlsRecordEngine::Client(Box::new(UnbufferedClientConnection::new(config, server)?)))
    }

    /// Returns the state of the connection in rustls, or `None` if it was adopted.
    fn state(&self) -> Option<&CommonState> {
        match self {
            TlsRecordEngine::Server(connection, _) => Some(connection),
            TlsRecordEngine::Client(connection) => Some(connection),
            TlsRecordEngine::Adopted(..) => None,
        }
    }

    pub fn peer_role(&self) -> TlsPeerRole {
        match self {
            TlsRecordEngine::Client(_) => TlsPeerRole::Server,
            _ => TlsPeerRole::Client,
        }
    }

    pub fn is_handshaking(&self) -> bool {
        self.state().is_some_and(CommonState::is_handshaking)
    }

    pub fn was_resumed(&self) -> bool {
        self.state().and_then(CommonState::handshake_kind) == Some(HandshakeKind::Resumed)
    }

    pub fn version(&self) -> Option<ProtocolVersion> {
        match self {
            TlsRecordEngine::Adopted(records, _) => Some(records.suite().version().version),
            _ => self.state()?.protocol_version(),
        }
    }

    pub fn suite(&self) -> Option<SupportedCipherSuite> {
        match self {
            TlsRecordEngine::Adopted(records, _) => Some(records.suite()),
            _ => self.state()?.negotiated_cipher_suite(),
        }
    }

    pub fn peer_certificates(&self) -> Option<&[CertificateDer<'static>]> {
        match self {
            TlsRecordEngine::Adopted(_, chain) => (!chain.is_empty()).then_some(chain),
            _ => self.state()?.peer_certificates(),
        }
    }

    /// Consumes the engine and returns its keys, or the reason why they cannot be exported.
    pub fn save(self) -> Result<SavedRecordLayer, &'static str> {
        match self {
            TlsRecordEngine::Server(connection, Some(secrets)) => export(*connection, &secrets),
            TlsRecordEngine::Adopted(records, _) => Ok(records.save()),
            _ => Err(NOT_EXPORTABLE),
        }
    }

    /// Processes records, decrypting them in place. Returns the number of bytes consumed; the
    /// caller must pass the rest again, followed by new bytes.
    pub fn run(
        &mut self,
        records: &mut [u8],
        plaintext: &mut PlaintextSink<'_>,
        out: &mut ByteQueue,
    ) -> (usize, TlsEngineStopReason) {
        match self {
            TlsRecordEngine::Server(connection, _) => {
                run(&mut ***connection, records, plaintext, out)
            }
            TlsRecordEngine::Client(connection) => run(&mut ***connection, records, plaintext, out),
            TlsRecordEngine::Adopted(layer, _) => run_adopted(layer, records, plaintext, out),
        }
    }

    /// Encrypts into `ciphertext`, growing it if necessary, and returns the number of bytes
    /// written.
    ///
    /// `leftover` is the incomplete input that [`Self::run`] left unconsumed when it last ran out
    /// of records.
    pub fn encrypt(
        &mut self,
        outgoing: &OutgoingData<'_>,
        leftover: &mut [u8],
        ciphertext: &mut Vec<u8>,
        out: &mut ByteQueue,
    ) -> Result<usize, RustlsError> {
        match self {
            TlsRecordEngine::Server(connection, _) => {
                seal(&mut ***connection, outgoing, leftover, ciphertext, out)
            }
            TlsRecordEngine::Client(connection) => {
                seal(&mut ***connection, outgoing, leftover, ciphertext, out)
            }
            TlsRecordEngine::Adopted(layer, _) => seal_adopted(layer, outgoing, ciphertext),
        }
    }
}

fn server_connection(config: Arc<ServerConfig>) -> Box<UnbufferedServerConnection> {
    let connection = UnbufferedServerConnection::new(config);
    // This fails only for an invalid maximum record size, and we never set one.
    Box::new(connection.expect("the server configuration sets no record size limit"))
}

fn export(
    connection: UnbufferedServerConnection,
    secrets: &FirstSecrets,
) -> Result<SavedRecordLayer, &'static str> {
    let cipher = connection.negotiated_cipher_suite().and_then(RecordCipher::of);
    let cipher = cipher.ok_or(NOT_EXPORTABLE)?;
    let (keys, _) = connection.dangerous_into_kernel_connection().map_err(|_| NOT_EXPORTABLE)?;
    let sending = cipher.save_exported(keys.tx, secrets.server.get()).ok_or(NOT_EXPORTABLE)?;
    let receiving = cipher.save_exported(keys.rx, secrets.client.get()).ok_or(NOT_EXPORTABLE)?;
    // When the peer asks for a key update, rustls switches keys at once, but keeps its KeyUpdate
    // message until the next write. The export would drop that message.
    if cipher.is_tls13() && sending.sequence == 0 {
        return Err("a TLS key update is in progress");
    }
    let suite = cipher.suite.suite().into();
    Ok(SavedRecordLayer { suite, sending, receiving, owes_key_update: false })
}

fn run_adopted(
    layer: &mut RecordLayer,
    records: &mut [u8],
    plaintext: &mut PlaintextSink<'_>,
    out: &mut ByteQueue,
) -> (usize, TlsEngineStopReason) {
    let mut consumed = 0;
    while !plaintext.is_full() {
        match layer.open(&mut records[consumed..]) {
            Ok(Some((length, RecordContent::Data(data)))) => {
                plaintext.put(data);
                consumed += length;
            }
            Ok(Some((length, RecordContent::CloseNotify))) => {
                return (consumed + length, TlsEngineStopReason::Ended);
            }
            Ok(None) => return (consumed, TlsEngineStopReason::NeedsInput),
            Err(cause) => {
                if let Some(alert) = layer.seal_alert(&cause) {
                    out.push(&alert);
                }
                return (consumed, TlsEngineStopReason::Failed(cause));
            }
        }
    }
    (consumed, TlsEngineStopReason::BufferFull)
}

fn seal_adopted(
    layer: &mut RecordLayer,
    outgoing: &OutgoingData<'_>,
    ciphertext: &mut Vec<u8>,
) -> Result<usize, RustlsError> {
    match *outgoing {
        OutgoingData::Data(data) => layer.seal_data(data, ciphertext, 0),
        OutgoingData::Frames(mut frames) => {
            let mut length = 0;
            while !frames.is_empty() {
                let (frame, rest) = frames.split_at(frame_bytes(frames));
                length = layer.seal_data(frame, ciphertext, length)?;
                frames = rest;
            }
            Ok(length)
        }
        OutgoingData::CloseNotify => layer.seal_close_notify(ciphertext),
    }
}

/// The operations of both connection types, for which rustls has no common trait.
trait UnbufferedConnection {
    type Data;
    fn step<'c, 'i>(&'c mut self, records: &'i mut [u8]) -> UnbufferedStatus<'c, 'i, Self::Data>;
    fn has_records(&self) -> bool;
}

impl UnbufferedConnection for UnbufferedConnectionCommon<ServerConnectionData> {
    type Data = ServerConnectionData;

    fn step<'c, 'i>(&'c mut self, records: &'i mut [u8]) -> UnbufferedStatus<'c, 'i, Self::Data> {
        self.process_tls_records(records)
    }

    fn has_records(&self) -> bool {
        self.wants_write()
    }
}

impl UnbufferedConnection for UnbufferedConnectionCommon<ClientConnectionData> {
    type Data = ClientConnectionData;

    fn step<'c, 'i>(&'c mut self, records: &'i mut [u8]) -> UnbufferedStatus<'c, 'i, Self::Data> {
        self.process_tls_records(records)
    }

    fn has_records(&self) -> bool {
        self.wants_write()
    }
}

fn run<C: UnbufferedConnection>(
    connection: &mut C,
    records: &mut [u8],
    plaintext: &mut PlaintextSink<'_>,
    out: &mut ByteQueue,
) -> (usize, TlsEngineStopReason) {
    let mut consumed = 0;
    loop {
        if plaintext.is_full() {
            return (consumed, TlsEngineStopReason::BufferFull);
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
            Ok(ConnectionState::PeerClosed | ConnectionState::Closed) => {
                halt = Some(TlsEngineStopReason::Ended)
            }
            // Early data cannot occur, because it is disabled.
            Ok(_) => halt = Some(TlsEngineStopReason::NeedsInput),
            Err(cause) => halt = Some(TlsEngineStopReason::Failed(cause)),
        }
        consumed += discard;
        if let Some(halt) = halt {
            if matches!(halt, TlsEngineStopReason::Failed(_)) {
                take_alerts(connection, out);
            }
            return (consumed, halt);
        }
    }
}

/// Queues the alerts that rustls generated for an error. The records that caused the error must not
/// be passed to rustls again.
fn take_alerts<C: UnbufferedConnection>(connection: &mut C, out: &mut ByteQueue) {
    while connection.has_records() {
        match connection.step(&mut []).state {
            Ok(ConnectionState::EncodeTlsData(data)) => encode(data, out),
            _ => return,
        }
    }
}

fn encode<Data>(mut data: EncodeTlsData<'_, Data>, out: &mut ByteQueue) {
    // Encoding into an empty buffer always fails, and the error reports the required size.
    let Err(EncodeError::InsufficientSize(size)) = data.encode(&mut []) else { return };
    out.push_with(size.required_size, |buffer| data.encode(buffer).unwrap_or(0));
}

fn seal<C: UnbufferedConnection>(
    connection: &mut C,
    outgoing: &OutgoingData<'_>,
    leftover: &mut [u8],
    ciphertext: &mut Vec<u8>,
    out: &mut ByteQueue,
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

/// Encrypts into `ciphertext` and returns the number of bytes written, or `None` if the keys have
/// reached their usage limit.
fn encrypt<Data>(
    traffic: &mut WriteTraffic<'_, Data>,
    outgoing: &OutgoingData<'_>,
    ciphertext: &mut Vec<u8>,
) -> Option<usize> {
    let mut rest = match outgoing {
        OutgoingData::Data(bytes) | OutgoingData::Frames(bytes) => *bytes,
        OutgoingData::CloseNotify => &[],
    };
    let mut length = 0;
    loop {
        let count = if matches!(outgoing, OutgoingData::Frames(_)) {
            frame_bytes(rest)
        } else {
            rest.len()
        };
        let result = match outgoing {
            OutgoingData::CloseNotify => traffic.queue_close_notify(ciphertext),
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
