//! A client in rustls's buffered API must not notice that the server's stream is handed over.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, Read, Write};
use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::pki_types::PrivateKeyDer;
use rustls::{ClientConfig, ClientConnection, RootCertStore, SupportedCipherSuite};

use super::*;
use crate::tls::{
    CertificateChain, CipherSuites, ClientCertificatePolicy, Error, Outcome, TlsConfig, TlsServer,
    TlsVersions,
};

/// One direction of a connection, which accepts `capacity` more bytes.
struct Pipe {
    bytes: VecDeque<u8>,
    capacity: usize,
}

impl Read for Pipe {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.bytes.is_empty() {
            return Err(ErrorKind::WouldBlock.into());
        }
        self.bytes.read(buffer)
    }
}

impl Write for Pipe {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = bytes.len().min(self.capacity);
        if count == 0 {
            return Err(ErrorKind::WouldBlock.into());
        }
        self.capacity -= count;
        self.bytes.write(&bytes[..count])
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn pipe(bytes: &[u8]) -> Pipe {
    Pipe { bytes: bytes.to_vec().into(), capacity: usize::MAX }
}

/// A server and a client configuration that agree on one cipher suite.
struct Endpoints {
    suite: SupportedCipherSuite,
    settings: TlsConfig,
    server: TlsServer,
    client: Arc<ClientConfig>,
}

/// Returns endpoints for every suite. ring cannot generate RSA keys, and the suites that need them
/// protect their records like those for ECDSA.
fn all_endpoints() -> Vec<Endpoints> {
    let suites = CipherSuites::default().suites.into_iter();
    let usable = suites.filter(|suite| !format!("{suite:?}").contains("_RSA_"));
    let endpoints = Vec::from_iter(usable.map(endpoints));
    assert_eq!(endpoints.len(), 6);
    endpoints
}

fn tls13_endpoints() -> impl Iterator<Item = Endpoints> {
    all_endpoints().into_iter().filter(|endpoints| endpoints.suite.tls13().is_some())
}

#[allow(deprecated, reason = "the server uses the same provider")]
fn endpoints(suite: SupportedCipherSuite) -> Endpoints {
    let generated = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()]).unwrap();
    let certificate = generated.cert.der().clone();
    let settings = TlsConfig {
        chain: vec![certificate.clone()],
        key: Some(PrivateKeyDer::Pkcs8(generated.signing_key.serialize_der().into())),
        client_certificates: ClientCertificatePolicy::None,
        ..TlsConfig::default()
    };

    let mut roots = RootCertStore::empty();
    roots.add(certificate).unwrap();
    let provider =
        CryptoProvider { cipher_suites: vec![suite], ..rustls::crypto::ring::default_provider() };
    let client = ClientConfig::builder_with_provider(Arc::new(provider))
        .with_protocol_versions(&[suite.version()])
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    Endpoints { suite, server: TlsServer::new(&settings).unwrap(), settings, client: client.into() }
}

fn adopt(server: &TlsServer, saved: SavedTlsStream) -> Result<TlsStream, Error> {
    server.adopt(saved, &server.admit(CertificateChain::default())?)
}

struct Connection<'a> {
    endpoints: &'a Endpoints,
    client: ClientConnection,
    server: TlsStream,
    /// What the server has sent and the client has not read.
    down: Pipe,
}

impl Connection<'_> {
    /// Completes a handshake and one exchange. After the first time, the session is resumed.
    fn open(endpoints: &Endpoints) -> Connection<'_> {
        let name = "localhost".try_into().unwrap();
        let mut client = ClientConnection::new(endpoints.client.clone(), name).unwrap();
        client.set_buffer_limit(None);
        let server = endpoints.server.open_for_handover();
        let mut connection = Connection { endpoints, client, server, down: pipe(&[]) };
        while connection.client.is_handshaking() || !connection.server.is_open() {
            let flight = connection.client_sends(&[]);
            connection.server_reads(&flight).unwrap();
            connection.client_reads();
        }
        connection.server.count_as(Outcome::Ok);
        connection.exchange(10);
        connection
    }

    fn hand_over(mut self) -> Self {
        self.server = adopt(&self.endpoints.server, self.server.save().unwrap()).unwrap();
        self
    }

    /// Returns the records in which the client sends `data`.
    fn client_sends(&mut self, data: &[u8]) -> Vec<u8> {
        self.client.writer().write_all(data).unwrap();
        let mut records = Vec::new();
        while self.client.wants_write() {
            self.client.write_tls(&mut records).unwrap();
        }
        records
    }

    fn server_reads(&mut self, records: &[u8]) -> io::Result<Vec<u8>> {
        let mut socket = pipe(records);
        let mut data = Vec::new();
        let mut buffer = [0; 1000];
        loop {
            match self.server.read(&mut socket, &mut buffer) {
                Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
                Ok(count) => data.extend(&buffer[..count]),
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(data),
                Err(error) => return Err(error),
            }
        }
    }

    fn server_sends(&mut self, mut data: &[u8]) {
        while !data.is_empty() {
            data = &data[self.server.write(&mut self.down, data).unwrap()..];
        }
    }

    fn client_reads(&mut self) -> Vec<u8> {
        self.down.capacity = usize::MAX;
        self.server.flush(&mut self.down).unwrap();
        let mut data = Vec::new();
        while !self.down.bytes.is_empty() {
            self.client.read_tls(&mut self.down).unwrap();
            self.client.process_new_packets().unwrap();
            // This keeps the data that it has read before it would block.
            let _ = self.client.reader().read_to_end(&mut data);
        }
        data
    }

    /// Sends `length` bytes to the server and back.
    #[track_caller]
    fn exchange(&mut self, length: usize) {
        let data = sample(length);
        let records = self.client_sends(&data);
        assert!(self.server_reads(&records).unwrap() == data, "{:?}", self.endpoints.suite);
        self.server_sends(&data);
        assert!(self.client_reads() == data, "{:?}", self.endpoints.suite);
    }

    fn limit_records(&mut self, records_max: u64) {
        let TlsRecordEngine::Adopted(layer, _) = &mut self.server.engine else { unreachable!() };
        layer.records_max = records_max;
    }
}

/// Returns data that ends with zeros, which must not be mistaken for padding.
fn sample(length: usize) -> Vec<u8> {
    (0..length).rev().map(|index| (index / 3) as u8).collect()
}

fn frame(length: usize) -> Vec<u8> {
    [&(length as u32).to_be_bytes()[..], &sample(length)].concat()
}

/// Splits a stream of records into the length of each.
fn record_lengths(mut records: &[u8]) -> Vec<usize> {
    let mut lengths = Vec::new();
    while let [_, _, _, high, low, ..] = records {
        let length = 5 + usize::from(u16::from_be_bytes([*high, *low]));
        lengths.push(length);
        records = &records[length..];
    }
    lengths
}

#[test]
fn every_suite_has_a_record_cipher() {
    for suite in CipherSuites::default().suites {
        assert!(crate::tls::traffic_keys::RecordCipher::of(suite).is_some(), "{suite:?}");
    }
}

#[test]
fn a_connection_continues_through_repeated_handovers() {
    for endpoints in all_endpoints() {
        let mut connection = Connection::open(&endpoints);
        let negotiated = (connection.server.protocol(), connection.server.cipher());
        for length in [1, 100, 16_383, 16_384, 16_385, 200_000] {
            connection = connection.hand_over();
            connection.exchange(length);
        }
        assert_eq!((connection.server.protocol(), connection.server.cipher()), negotiated);
        assert_eq!(
            (endpoints.server.stats().succeeded(), endpoints.server.stats().failed()),
            (1, 0)
        );

        connection.server.end();
        connection.client_reads();
        assert!(connection.client.process_new_packets().unwrap().peer_has_closed());
    }
}

/// Goal: nothing is lost or repeated, wherever the handover interrupts the input or the output.
/// Method: the server receives the first bytes of three records, reads one byte, and can send only
/// as many bytes itself. It is then handed over twice, out of rustls and out of our record layer.
#[test]
fn a_handover_may_happen_at_every_byte() {
    for endpoints in all_endpoints() {
        for offset in 0.. {
            let mut connection = Connection::open(&endpoints);
            let mut is_complete = false;
            for _ in 0..2 {
                let mut records = connection.client_sends(b"one");
                records.extend(connection.client_sends(b"two"));
                records.extend(connection.client_sends(b"three"));
                is_complete = offset >= records.len();
                let (early, late) = records.split_at(offset.min(records.len()));
                let mut first = [0];
                let count = connection.server.read(&mut pipe(early), &mut first).unwrap_or(0);
                connection.down.capacity = offset;
                let replies = [frame(3), frame(30)].concat();
                let written = connection.server.write_frames(&mut connection.down, &replies);
                assert_eq!(written.unwrap(), replies.len());

                connection = connection.hand_over();
                let rest = connection.server_reads(late).unwrap();
                assert_eq!([&first[..count], &rest].concat(), b"onetwothree", "offset {offset}");
                assert_eq!(connection.client_reads(), replies, "offset {offset}");
            }
            if is_complete {
                break;
            }
        }
    }
}

#[test]
fn each_frame_ends_its_record_even_if_the_handover_interrupts_it() {
    for endpoints in all_endpoints() {
        let mut connection = Connection::open(&endpoints);
        let frames = [frame(65_536), frame(10), frame(20)].concat();
        let mut sent = connection.server.write_frames(&mut connection.down, &frames).unwrap();
        assert_eq!(connection.client_reads(), frames[..65_536]);

        connection = connection.hand_over();
        let start = sent;
        while sent < frames.len() {
            sent += connection.server.write_frames(&mut connection.down, &frames[sent..]).unwrap();
        }
        let lengths = record_lengths(connection.down.bytes.make_contiguous());
        assert_eq!(Vec::from_iter(lengths.iter().map(|length| length - lengths[0])), [0, 10, 20]);
        assert_eq!(connection.client_reads(), frames[start..]);
    }
}

#[test]
fn the_client_may_update_keys_before_and_after_a_handover() {
    for endpoints in tls13_endpoints() {
        let mut connection = Connection::open(&endpoints);
        for _ in 0..3 {
            for _ in 0..40 {
                connection.client.refresh_traffic_keys().unwrap();
                connection.exchange(10);
            }
            connection = connection.hand_over();
            connection.exchange(10);
        }
    }
}

#[test]
fn a_requested_key_update_waits_for_data_and_survives_a_handover() {
    for endpoints in tls13_endpoints() {
        let mut connection = Connection::open(&endpoints).hand_over();
        connection.client.refresh_traffic_keys().unwrap();
        let request = connection.client_sends(&[]);
        assert_eq!(connection.server_reads(&request).unwrap(), []);
        assert_eq!(connection.server.unsent_bytes(), 0);

        connection = connection.hand_over();
        connection.server_sends(b"reply");
        assert_eq!(record_lengths(connection.down.bytes.make_contiguous()).len(), 2);
        assert_eq!(connection.client_reads(), b"reply");
        assert_eq!(connection.server.save().unwrap().records.sending.sequence, 1);
    }
}

#[test]
fn a_key_update_that_rustls_has_not_sent_prevents_the_handover() {
    for endpoints in tls13_endpoints() {
        let mut connection = Connection::open(&endpoints);
        connection.client.refresh_traffic_keys().unwrap();
        let request = connection.client_sends(&[]);
        connection.server_reads(&request).unwrap();
        assert_eq!(connection.server.save().unwrap_err(), "a TLS key update is in progress");
    }
}

#[test]
fn exhausted_keys_are_updated_in_tls13_and_end_the_connection_in_tls12() {
    for endpoints in all_endpoints() {
        let mut connection = Connection::open(&endpoints).hand_over();
        connection.limit_records(3);
        if endpoints.suite.tls13().is_some() {
            for _ in 0..5 {
                connection.exchange(100_000);
            }
            let saved = connection.server.save().unwrap().records;
            assert!(saved.sending.sequence <= 3, "{saved:?}");
            assert!(saved.receiving.sequence < 10, "the client was not asked to update: {saved:?}");
        } else {
            // The Finished message and the first exchange have used two records.
            connection.exchange(10);
            let error = connection.server.write(&mut connection.down, b"more").unwrap_err();
            assert!(error.get_ref().unwrap().downcast_ref::<Error>().unwrap().has_used_up_keys());
            assert!(connection.down.bytes.is_empty() && connection.server.save().is_err());
        }
    }
}

#[test]
fn the_sequence_number_never_wraps_around() {
    for endpoints in all_endpoints() {
        let mut saved = Connection::open(&endpoints).server.save().unwrap();
        saved.records.sending.sequence = u64::MAX;
        let mut stream = adopt(&endpoints.server, saved).unwrap();
        let mut socket = pipe(&[]);
        assert!(stream.write(&mut socket, b"data").is_err());
        stream.end();
        assert!(socket.bytes.is_empty() && stream.unsent_bytes() == 0);
    }
}

#[test]
fn a_changed_or_replayed_record_delivers_nothing() {
    for endpoints in all_endpoints() {
        let length = Connection::open(&endpoints).client_sends(b"data").len();
        for position in 0..length {
            let mut connection = Connection::open(&endpoints).hand_over();
            let mut records = connection.client_sends(b"data");
            records[position] ^= 1;
            // This completes the record if its length has grown.
            records.extend([0; 300]);
            let error = connection.server.read(&mut pipe(&records), &mut [0; 10]).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::InvalidData, "byte {position}");
            assert!(connection.server.save().is_err());
        }

        let mut connection = Connection::open(&endpoints).hand_over();
        let record = connection.client_sends(b"data");
        connection.server_reads(&record).unwrap();
        connection = connection.hand_over();
        assert_eq!(connection.server_reads(&record).unwrap_err().kind(), ErrorKind::InvalidData);
    }
}

#[test]
fn oversized_records_and_floods_of_key_updates_are_refused() {
    for endpoints in tls13_endpoints() {
        let mut connection = Connection::open(&endpoints).hand_over();
        assert!(connection.server_reads(&[23, 3, 3, 0x41, 1]).is_err());

        let mut connection = Connection::open(&endpoints).hand_over();
        let accepted = (0..100).take_while(|_| {
            connection.client.refresh_traffic_keys().unwrap();
            let request = connection.client_sends(&[]);
            connection.server_reads(&request).is_ok()
        });
        assert_eq!(accepted.count(), 32);
    }
}

#[test]
fn an_invalid_record_is_answered_with_a_fatal_alert() {
    use rustls::AlertDescription::{BadRecordMac, RecordOverflow, UnexpectedMessage};

    for endpoints in all_endpoints() {
        for alert in [BadRecordMac, RecordOverflow, UnexpectedMessage] {
            let mut connection = Connection::open(&endpoints).hand_over();
            let records = match alert {
                BadRecordMac => [&[23, 3, 3, 0, 40][..], &[0; 40]].concat(),
                RecordOverflow => vec![23, 3, 3, 0x41, 1],
                _ if endpoints.suite.tls13().is_none() => continue,
                _ => (0..40)
                    .flat_map(|_| {
                        connection.client.refresh_traffic_keys().unwrap();
                        connection.client_sends(&[])
                    })
                    .collect(),
            };
            connection.server_reads(&records).unwrap_err();
            connection.server.flush(&mut connection.down).unwrap();
            connection.client.read_tls(&mut connection.down).unwrap();
            let error = connection.client.process_new_packets().unwrap_err();
            assert_eq!(error, rustls::Error::AlertReceived(alert), "{:?}", endpoints.suite);
        }
    }
}

#[test]
fn the_clients_close_notify_ends_the_stream() {
    for endpoints in all_endpoints() {
        let mut connection = Connection::open(&endpoints).hand_over();
        connection.client.send_close_notify();
        let alert = connection.client_sends(&[]);
        assert_eq!(connection.server_reads(&alert).unwrap_err().kind(), ErrorKind::UnexpectedEof);
        assert!(connection.server.save().is_err());
    }
}

#[test]
fn a_disabled_version_or_suite_is_not_adopted() {
    for mut endpoints in all_endpoints() {
        let [first, second] = [(); 2].map(|()| Connection::open(&endpoints).server.save().unwrap());
        let other = if endpoints.suite.tls13().is_some() { "TLSv1.2" } else { "TLSv1.3" };
        endpoints.settings.protocols = TlsVersions::parse(other).unwrap().0;
        assert!(adopt(&TlsServer::new(&endpoints.settings).unwrap(), first).is_err());

        endpoints.settings.protocols = TlsVersions::default();
        endpoints.settings.ciphers.suites.retain(|suite| *suite != endpoints.suite);
        assert!(adopt(&TlsServer::new(&endpoints.settings).unwrap(), second).is_err());
    }
}

#[test]
fn debug_output_contains_no_secrets_or_data() {
    for endpoints in all_endpoints() {
        let mut saved = Connection::open(&endpoints).server.save().unwrap();
        saved.buffers.plaintext = b"password".to_vec();
        let text = format!("{saved:?}");
        assert!(text.contains("sequence") && !text.contains('['), "{text}");
    }
}
