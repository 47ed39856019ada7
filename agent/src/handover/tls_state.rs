//! Encodes and decodes the part of the handover state that describes TLS connections.
//!
//! ```text
//! part        = certificates, and a TLS state for each connection
//! certificate = chain, identity
//! TLS state   = false (without TLS), or
//!               true, index of the certificate or -1, suite, sending keys, receiving keys,
//!               owes a key update, received, plaintext, unsent, frame bytes left
//! keys        = secret, sequence number                                              all as jute
//! ```

use std::collections::HashMap;
use std::sync::Arc;

use zk_secure::tls::{
    CertificateDer, SavedKeys, SavedRecordLayer, SavedTlsBuffers, SavedTlsStream,
};
use zk_wire::Writer;
use zk_wire::jute::{DecodeError, Reader};

use crate::net::clients::client_certificates::ClientCertificate;
use crate::net::clients::readmission::SavedClientTls;

const NO_CERTIFICATE: i32 = -1;

/// Appends the TLS states of all connections. Each distinct certificate is written once.
pub(super) fn encode(conns: &[Option<&SavedClientTls>], out: &mut Vec<u8>) {
    let mut certificates = Vec::new();
    let mut indexes = HashMap::new();
    for certificate in conns.iter().flatten().filter_map(|tls| tls.certificate.as_ref()) {
        indexes.entry(Arc::as_ptr(certificate)).or_insert_with(|| {
            certificates.push(certificate);
            certificates.len() as i32 - 1
        });
    }

    out.put_int(certificates.len() as i32);
    for certificate in certificates {
        out.put_int(certificate.chain.len() as i32);
        for der in certificate.chain.iter() {
            out.put_buffer(Some(der));
        }
        out.put_buffer(certificate.id.as_deref().map(str::as_bytes));
    }
    for tls in conns {
        out.put_boolean(tls.is_some());
        if let Some(SavedClientTls { stream, certificate }) = tls {
            let index = certificate.as_ref().map(|certificate| indexes[&Arc::as_ptr(certificate)]);
            out.put_int(index.unwrap_or(NO_CERTIFICATE));
            encode_stream(stream, out);
        }
    }
}

fn encode_stream(SavedTlsStream { records, buffers }: &SavedTlsStream, out: &mut Vec<u8>) {
    out.put_int(records.suite.into());
    for keys in [&records.sending, &records.receiving] {
        out.put_buffer(Some(&keys.secret));
        out.put_long(keys.sequence as i64);
    }
    out.put_boolean(records.owes_key_update);
    for bytes in [&buffers.received, &buffers.plaintext, &buffers.unsent] {
        out.put_buffer(Some(bytes));
    }
    out.put_long(buffers.frame_bytes_left as i64);
}

/// Reads the TLS states of `count` connections.
pub(super) fn decode(
    reader: &mut Reader<'_>,
    count: usize,
) -> Result<Vec<Option<SavedClientTls>>, DecodeError> {
    let certificates = (0..reader.count("Tls.certificates")?.unwrap_or(0))
        .map(|_| decode_certificate(reader))
        .collect::<Result<Vec<_>, _>>()?;

    let mut decode_connection = |_| {
        if !reader.boolean("Tls.isUsed")? {
            return Ok(None);
        }
        let certificate = match reader.int("Tls.certificate")? {
            NO_CERTIFICATE => None,
            index => {
                let found = certificates.get(index as usize).ok_or(invalid("Tls.certificate"))?;
                Some(Arc::clone(found))
            }
        };
        Ok(Some(SavedClientTls { stream: decode_stream(reader)?, certificate }))
    };
    (0..count).map(&mut decode_connection).collect()
}

fn decode_certificate(reader: &mut Reader<'_>) -> Result<Arc<ClientCertificate>, DecodeError> {
    let chain = (0..reader.count("Tls.chain")?.unwrap_or(0))
        .map(|_| read_bytes(reader, "Tls.chain").map(CertificateDer::from))
        .collect::<Result<_, _>>()?;
    let id = reader.buffer("Tls.id")?.map(|bytes| String::from_utf8(bytes.to_vec()));
    let id = id.transpose().map_err(|_| invalid("Tls.id"))?;
    ClientCertificate::read(chain, id).map(Arc::new).map_err(|_| invalid("Tls.chain"))
}

fn decode_stream(reader: &mut Reader<'_>) -> Result<SavedTlsStream, DecodeError> {
    let records = SavedRecordLayer {
        suite: reader.int("Tls.suite")?.try_into().map_err(|_| invalid("Tls.suite"))?,
        sending: decode_keys(reader)?,
        receiving: decode_keys(reader)?,
        owes_key_update: reader.boolean("Tls.owesKeyUpdate")?,
    };
    let buffers = SavedTlsBuffers {
        received: read_bytes(reader, "Tls.received")?,
        plaintext: read_bytes(reader, "Tls.plaintext")?,
        unsent: read_bytes(reader, "Tls.unsent")?,
        frame_bytes_left: reader.long("Tls.frame")?.try_into().map_err(|_| invalid("Tls.frame"))?,
    };
    Ok(SavedTlsStream { records, buffers })
}

fn decode_keys(reader: &mut Reader<'_>) -> Result<SavedKeys, DecodeError> {
    let secret = read_bytes(reader, "Tls.secret")?;
    Ok(SavedKeys { secret, sequence: reader.long("Tls.sequence")? as u64 })
}

pub(super) fn read_bytes(
    reader: &mut Reader<'_>,
    field: &'static str,
) -> Result<Vec<u8>, DecodeError> {
    Ok(reader.buffer(field)?.unwrap_or_default().to_vec())
}

/// Returns an error that does not contain the field's value.
pub(super) fn invalid(field: &'static str) -> DecodeError {
    DecodeError::Value { field, value: 0 }
}
