//! Encrypts and decrypts the records of a connection that another process has handed over.
//!
//! rustls can export a connection but cannot import one, so only adopted connections use this
//! module. It handles application data, `close_notify` and key updates. Anything else is an error,
//! after which the caller must send the alert for it and close the connection.
//!
//! ```text
//! header  = type, version (2 bytes), length of the rest (2 bytes)
//! TLS 1.3 = header, encrypted(content, real type, zero padding), tag         RFC 8446, section 5
//! TLS 1.2 = header, end of the nonce (AES-GCM only), encrypted(content), tag  RFC 5246, 6.2.3.3
//! ```

use ring::aead::{Aad, Nonce};
use rustls::{Error as RustlsError, InvalidMessage, PeerMisbehaved, SupportedCipherSuite};

use super::traffic_keys::{RecordCipher, SavedKeys, TrafficKeys};

const HEADER_BYTES: usize = 5;
const TAG_BYTES: usize = 16;
/// The maximum size of a record's content.
const CONTENT_BYTES_MAX: usize = 16 << 10;
/// The maximum size of a record after its header. Longer ones cannot have a valid content.
const BODY_BYTES_MAX: usize = CONTENT_BYTES_MAX + 256;
/// The maximum number of consecutive records without data. rustls has the same limit.
const RECORDS_WITHOUT_DATA_MAX: u8 = 32;

/// The version in the header of every record, also in TLS 1.3.
const VERSION: [u8; 2] = [3, 3];

const ALERT: u8 = 21;
const HANDSHAKE: u8 = 22;
const APPLICATION_DATA: u8 = 23;

const WARNING: u8 = 1;
const FATAL: u8 = 2;
const CLOSE_NOTIFY: u8 = 0;
const UNEXPECTED_MESSAGE: u8 = 10;
const BAD_RECORD_MAC: u8 = 20;
const RECORD_OVERFLOW: u8 = 22;
/// Java sends this alert before `close_notify`.
const USER_CANCELED: u8 = 90;
const KEY_UPDATE: u8 = 24;

/// The cryptographic state of a connection, in a form that another process can use.
///
/// It cannot be cloned, because two users of the same state would encrypt with the same nonces.
#[derive(Debug, PartialEq, Eq)]
pub struct SavedRecordLayer {
    /// The IANA number of the cipher suite, which also determines the TLS version.
    pub suite: u16,
    pub sending: SavedKeys,
    pub receiving: SavedKeys,
    /// Whether the peer has asked for a key update that has not been sent yet.
    pub owes_key_update: bool,
}

/// The content of a decrypted record.
pub(super) enum RecordContent<'a> {
    /// Application data, which is empty if the record had another purpose.
    Data(&'a [u8]),
    CloseNotify,
}

pub(super) struct RecordLayer {
    cipher: RecordCipher,
    sending: TrafficKeys,
    receiving: TrafficKeys,
    owes_key_update: bool,
    /// The number of records after which the sending key is updated in TLS 1.3, and the connection
    /// fails in TLS 1.2.
    pub records_max: u64,
    records_without_data: u8,
}

impl RecordLayer {
    /// Continues a saved connection. Returns `None` if the keys do not fit the suite.
    pub fn new(suite: SupportedCipherSuite, saved: SavedRecordLayer) -> Option<RecordLayer> {
        let cipher = RecordCipher::of(suite)?;
        Some(RecordLayer {
            cipher,
            sending: TrafficKeys::new(&cipher, saved.sending)?,
            receiving: TrafficKeys::new(&cipher, saved.receiving)?,
            owes_key_update: saved.owes_key_update,
            records_max: cipher.records_max(),
            records_without_data: 0,
        })
    }

    pub fn save(self) -> SavedRecordLayer {
        SavedRecordLayer {
            suite: self.cipher.suite.suite().into(),
            sending: self.sending.save(),
            receiving: self.receiving.save(),
            owes_key_update: self.owes_key_update,
        }
    }

    pub fn suite(&self) -> SupportedCipherSuite {
        self.cipher.suite
    }

    /// Decrypts the first record in place, and returns its length and content. Returns `None` if
    /// the record is incomplete.
    pub fn open<'a>(
        &mut self,
        records: &'a mut [u8],
    ) -> Result<Option<(usize, RecordContent<'a>)>, RustlsError> {
        let Some((header, rest)) = records.split_first_chunk_mut::<HEADER_BYTES>() else {
            return Ok(None);
        };
        let body_bytes = usize::from(u16::from_be_bytes([header[3], header[4]]));
        if body_bytes > BODY_BYTES_MAX {
            return Err(RustlsError::PeerSentOversizedRecord);
        }
        let Some(body) = rest.get_mut(..body_bytes) else { return Ok(None) };

        let (content_type, content) = self.decrypt(*header, body)?;
        let content = match (content_type, content) {
            (APPLICATION_DATA, data) => RecordContent::Data(data),
            (ALERT, [_, CLOSE_NOTIFY]) => RecordContent::CloseNotify,
            (ALERT, [WARNING, USER_CANCELED]) => RecordContent::Data(&[]),
            (ALERT, [_, alert]) => return Err(RustlsError::AlertReceived((*alert).into())),
            (HANDSHAKE, [KEY_UPDATE, 0, 0, 1, is_requested @ (0 | 1)]) => {
                let updated = self.receiving.updated(&self.cipher);
                self.receiving = updated.ok_or(InvalidMessage::InvalidKeyUpdate)?;
                self.owes_key_update |= *is_requested == 1;
                RecordContent::Data(&[])
            }
            _ => return Err(InvalidMessage::InvalidContentType.into()),
        };

        if !matches!(content, RecordContent::Data([])) {
            self.records_without_data = 0;
        } else if self.records_without_data < RECORDS_WITHOUT_DATA_MAX {
            self.records_without_data += 1;
        } else {
            return Err(PeerMisbehaved::TooManyEmptyFragments.into());
        }
        Ok(Some((HEADER_BYTES + body_bytes, content)))
    }

    /// Authenticates and decrypts a record, and returns its real type and its content.
    fn decrypt<'a>(
        &mut self,
        header: [u8; HEADER_BYTES],
        body: &'a mut [u8],
    ) -> Result<(u8, &'a [u8]), RustlsError> {
        let explicit_bytes = self.cipher.explicit_nonce_bytes();
        let plaintext_bytes =
            body.len().checked_sub(explicit_bytes + TAG_BYTES).ok_or(RustlsError::DecryptError)?;
        if plaintext_bytes > CONTENT_BYTES_MAX + usize::from(self.cipher.is_tls13()) {
            return Err(RustlsError::PeerSentOversizedRecord);
        }

        let (sequence, mut nonce) = self.receiving.take_nonce().ok_or(RustlsError::DecryptError)?;
        let (explicit_nonce, sealed) = body.split_at_mut(explicit_bytes);
        let implicit_bytes = nonce.len() - explicit_bytes;
        nonce[implicit_bytes..].copy_from_slice(explicit_nonce);
        let nonce = Nonce::assume_unique_for_key(nonce);

        let mut buffer = [0; 13];
        let aad = self.additional_data(header, sequence, plaintext_bytes, &mut buffer);
        let opened = self.receiving.key.open_in_place(nonce, aad, sealed);
        let plaintext = opened.map_err(|_| RustlsError::DecryptError)?;
        if !self.cipher.is_tls13() {
            return Ok((header[0], plaintext));
        }

        match plaintext.iter().rposition(|byte| *byte != 0) {
            Some(end) if header[0] == APPLICATION_DATA => Ok((plaintext[end], &plaintext[..end])),
            _ => Err(PeerMisbehaved::IllegalTlsInnerPlaintext.into()),
        }
    }

    /// Encrypts `data` into `out` from `position` on, growing `out` if necessary, and returns the
    /// position after the last record.
    ///
    /// A key update is sent only directly before data. kazoo takes a readable socket for a reply,
    /// and sends no pings while it waits for the rest.
    pub fn seal_data(
        &mut self,
        data: &[u8],
        out: &mut Vec<u8>,
        mut position: usize,
    ) -> Result<usize, RustlsError> {
        for content in data.chunks(CONTENT_BYTES_MAX) {
            let is_exhausted = self.sending.sequence() >= self.records_max;
            if is_exhausted || self.owes_key_update {
                let updated =
                    self.sending.updated(&self.cipher).ok_or(RustlsError::EncryptError)?;
                // Many clients update their own key only when they are asked to.
                let message = [KEY_UPDATE, 0, 0, 1, u8::from(is_exhausted)];
                position = self.seal(HANDSHAKE, &message, out, position)?;
                self.sending = updated;
                self.owes_key_update = false;
            }
            position = self.seal(APPLICATION_DATA, content, out, position)?;
        }
        Ok(position)
    }

    /// Encrypts `close_notify` into the start of `out`, and returns its length.
    pub fn seal_close_notify(&mut self, out: &mut Vec<u8>) -> Result<usize, RustlsError> {
        self.seal(ALERT, &[WARNING, CLOSE_NOTIFY], out, 0)
    }

    /// Returns the record with the fatal alert for an error from [`Self::open`] (RFC 8446, section
    /// 6.2). Returns `None` if the error is the peer's own alert, or if no nonce is left.
    pub fn seal_alert(&mut self, cause: &RustlsError) -> Option<Vec<u8>> {
        let alert = match cause {
            RustlsError::AlertReceived(_) => return None,
            RustlsError::DecryptError => BAD_RECORD_MAC,
            RustlsError::PeerSentOversizedRecord => RECORD_OVERFLOW,
            _ => UNEXPECTED_MESSAGE,
        };
        let mut record = Vec::new();
        self.seal(ALERT, &[FATAL, alert], &mut record, 0).ok()?;
        Some(record)
    }

    fn seal(
        &mut self,
        content_type: u8,
        content: &[u8],
        out: &mut Vec<u8>,
        position: usize,
    ) -> Result<usize, RustlsError> {
        let (sequence, nonce) = self.sending.take_nonce().ok_or(RustlsError::EncryptError)?;
        let is_tls13 = self.cipher.is_tls13();
        let explicit_nonce = &nonce[nonce.len() - self.cipher.explicit_nonce_bytes()..];
        let plaintext_bytes = content.len() + usize::from(is_tls13);
        let body_bytes = explicit_nonce.len() + plaintext_bytes + TAG_BYTES;
        let outer_type = if is_tls13 { APPLICATION_DATA } else { content_type };
        let [high, low] = (body_bytes as u16).to_be_bytes();
        let header = [outer_type, VERSION[0], VERSION[1], high, low];

        let end = position + HEADER_BYTES + body_bytes;
        if out.len() < end {
            out.resize(end, 0);
        }
        let (prefix, rest) = out[position..end].split_at_mut(HEADER_BYTES + explicit_nonce.len());
        let (plaintext, tag) = rest.split_at_mut(plaintext_bytes);
        prefix[..HEADER_BYTES].copy_from_slice(&header);
        prefix[HEADER_BYTES..].copy_from_slice(explicit_nonce);
        plaintext[..content.len()].copy_from_slice(content);
        if is_tls13 {
            plaintext[content.len()] = content_type;
        }

        let mut buffer = [0; 13];
        let aad = self.additional_data(header, sequence, plaintext_bytes, &mut buffer);
        let nonce = Nonce::assume_unique_for_key(nonce);
        let sealed = self.sending.key.seal_in_place_separate_tag(nonce, aad, plaintext);
        tag.copy_from_slice(sealed.map_err(|_| RustlsError::EncryptError)?.as_ref());
        Ok(end)
    }

    /// Returns the data that a record's tag authenticates in addition to the plaintext.
    fn additional_data<'a>(
        &self,
        header: [u8; HEADER_BYTES],
        sequence: u64,
        plaintext_bytes: usize,
        buffer: &'a mut [u8; 13],
    ) -> Aad<&'a [u8]> {
        buffer[8..].copy_from_slice(&header);
        if self.cipher.is_tls13() {
            return Aad::from(&buffer[8..]);
        }
        buffer[..8].copy_from_slice(&sequence.to_be_bytes());
        buffer[11..].copy_from_slice(&(plaintext_bytes as u16).to_be_bytes());
        Aad::from(&buffer[..])
    }
}
