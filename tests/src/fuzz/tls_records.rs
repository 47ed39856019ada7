//! A fuzz target for the record layer of adopted TLS connections.
//!
//! Random bytes would never pass authentication, so the input describes records that a client with
//! the right keys encrypts:
//!
//! ```text
//! input  = suite, size of each read, records
//! record = type, length, content       (the type 255 sends the content without encrypting it)
//! ```

use std::io::ErrorKind;

use ring::{aead, hkdf};
use zk_secure::tls::{SavedKeys, SavedRecordLayer, SavedTlsBuffers, SavedTlsStream, TlsStream};

use super::secure::{ChunkedSocket, ENDPOINTS};

pub(super) const TLS13_AES_256: u16 = 0x1302;
const TLS12_AES_256: u16 = 0xc02c;
const TLS12_CHACHA: u16 = 0xcca9;
const HANDSHAKE: u8 = 22;
const APPLICATION_DATA: u8 = 23;
const UNENCRYPTED: u8 = 255;
/// With more records, the limit on records without data would depend on the handovers.
const RECORDS_MAX: usize = 32;

/// The sending half of a client. It shares no code with the server's record layer.
struct RecordWriter {
    suite: u16,
    secret: Vec<u8>,
    sequence: u64,
}

impl RecordWriter {
    fn expand(&self, label: &str, length: usize) -> Vec<u8> {
        let label = format!("tls13 {label}");
        let info = [&[0, length as u8, label.len() as u8], label.as_bytes(), &[0]];
        // A shorter output of HKDF is a prefix of a longer one with the same info.
        let mut output = [0; 48];
        let key = hkdf::Prk::new_less_safe(hkdf::HKDF_SHA384, &self.secret);
        let material = key.expand(&info, hkdf::HKDF_SHA384).expect("the output is short");
        material.fill(&mut output).expect("the output has the length of the hash");
        output[..length].to_vec()
    }

    fn seal(&mut self, content_type: u8, content: &[u8]) -> Vec<u8> {
        let is_tls13 = self.suite == TLS13_AES_256;
        let key_and_iv = if is_tls13 {
            [self.expand("key", 32), self.expand("iv", 12)].concat()
        } else {
            self.secret.clone()
        };
        let (key, iv) = key_and_iv.split_at(32);
        let counter = [&[0; 4][..], &self.sequence.to_be_bytes()].concat();
        let nonce: [u8; 12] = std::array::from_fn(|index| iv[index] ^ counter[index]);
        let explicit_nonce = if self.suite == TLS12_AES_256 { &nonce[4..] } else { &[] };

        let header = |kind, length: usize| [kind, 3, 3, (length >> 8) as u8, length as u8];
        let mut body = content.to_vec();
        let (header, aad) = if is_tls13 {
            body.extend([content_type, 0, 0]);
            let header = header(APPLICATION_DATA, body.len() + 16);
            (header, header.to_vec())
        } else {
            let aad = [&counter[4..], &header(content_type, body.len())].concat();
            (header(content_type, explicit_nonce.len() + body.len() + 16), aad)
        };
        let algorithm =
            if self.suite == TLS12_CHACHA { &aead::CHACHA20_POLY1305 } else { &aead::AES_256_GCM };
        let key = aead::UnboundKey::new(algorithm, key).expect("the key has 32 bytes");
        aead::LessSafeKey::new(key)
            .seal_in_place_append_tag(
                aead::Nonce::assume_unique_for_key(nonce),
                aead::Aad::from(aad),
                &mut body,
            )
            .expect("the record is short");

        self.sequence += 1;
        if is_tls13 && content_type == HANDSHAKE {
            self.secret = self.expand("traffic upd", 48);
            self.sequence = 0;
        }
        [&header[..], explicit_nonce, &body].concat()
    }
}

/// Returns the saved state of a connection with fixed keys.
pub(super) fn saved_stream(suite: u16) -> SavedTlsStream {
    let length = if suite == TLS13_AES_256 { 48 } else { 44 };
    let keys = |byte| SavedKeys { secret: vec![byte; length], sequence: 1 };
    SavedTlsStream {
        records: SavedRecordLayer {
            suite,
            sending: keys(1),
            receiving: keys(2),
            owes_key_update: false,
        },
        buffers: SavedTlsBuffers::default(),
    }
}

pub(super) fn adopt(saved: SavedTlsStream) -> Option<TlsStream> {
    let (server, _) = &*ENDPOINTS;
    let client = server.admit(Default::default()).expect("certificates are optional");
    server.adopt(saved, &client).ok()
}

/// Returns the data that a stream reads, and the reason why it stopped. The stream is handed over
/// after each chunk.
fn read_all(suite: u16, records: &[u8], chunk_size: usize) -> (Vec<u8>, ErrorKind) {
    let mut saved = saved_stream(suite);
    let mut data = Vec::new();
    for bytes in records.chunks(chunk_size) {
        let mut stream = adopt(saved).expect("the keys are valid");
        let mut socket = ChunkedSocket { bytes, chunk_size };
        let mut buffer = [0; 100];
        loop {
            match stream.read(&mut socket, &mut buffer) {
                Ok(0) => return (data, ErrorKind::UnexpectedEof),
                Ok(count) => data.extend(&buffer[..count]),
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) => return (data, error.kind()),
            }
        }
        saved = stream.save().expect("an open stream can be saved");
    }
    (data, ErrorKind::WouldBlock)
}

/// Checks that only application data is delivered, that all of it is if nothing else fails, and
/// that neither the size of the reads nor a handover changes the result.
pub fn tls_records(bytes: &[u8]) {
    let [suite, chunk_size, rest @ ..] = bytes else { return };
    let suite = [TLS13_AES_256, TLS12_AES_256, TLS12_CHACHA][usize::from(suite % 3)];
    let SavedKeys { secret, sequence } = saved_stream(suite).records.receiving;
    let mut writer = RecordWriter { suite, secret, sequence };

    let mut rest = rest;
    let mut records = Vec::new();
    let mut sent = Vec::new();
    let mut is_ordinary = true;
    for _ in 0..RECORDS_MAX {
        let [content_type, length, tail @ ..] = rest else { break };
        let content;
        (content, rest) = tail.split_at(tail.len().min(usize::from(*length)));
        match *content_type {
            // In TLS 1.3, the type 0 would be padding, and the content's end would be the type.
            0 => continue,
            UNENCRYPTED => records.extend(content),
            _ => records.extend(writer.seal(*content_type, content)),
        }
        let is_key_update = suite == TLS13_AES_256 && matches!(content, [24, 0, 0, 1, 0 | 1]);
        match *content_type {
            APPLICATION_DATA => sent.extend(content),
            HANDSHAKE if is_key_update => {}
            _ => is_ordinary = false,
        }
    }

    let (data, end) = read_all(suite, &records, usize::MAX);
    assert!(sent.starts_with(&data), "the server read data that the client did not send");
    assert!(!is_ordinary || (data == sent && end == ErrorKind::WouldBlock), "{end}");
    assert_eq!(read_all(suite, &records, usize::from(*chunk_size) + 16), (data, end));
}

/// Returns data, key updates and alerts for each suite.
pub fn corpus() -> Vec<Vec<u8>> {
    let data = b"\x17\x03one\x17\x00\x17\x04two\x00";
    let key_updates = b"\x16\x05\x18\x00\x00\x01\x01\x17\x01a\x16\x05\x18\x00\x00\x01\x00\x17\x01b";
    let alerts = b"\x15\x02\x01\x5a\x15\x02\x01\x00\x17\x04late";
    let unencrypted = b"\xff\x06\x14\x03\x03\x00\x01\x01";
    let endings: [&[u8]; 4] = [data, key_updates, alerts, unencrypted];
    let inputs = |suite: u8| endings.map(|ending| [&[suite, 0], &data[..], ending].concat());
    (0..3).flat_map(inputs).collect()
}
