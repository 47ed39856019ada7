//! Reads a certificate from a store or from a port, for `tls check`.

use std::fmt::Display;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::time::Duration;

use zk_secure::certificate::{self, CertificateInfo};
use zk_secure::store;
use zk_secure::tls::{TlsClient, TlsConfig};

use super::authority::now_s;
use crate::base::failure::{CommandFailure, Result, exit};
use crate::base::host::invalid_file;
use crate::ensemble::client_addresses::join_host_port;
use crate::session::four_letter::connect;

/// How long to wait for a server to accept a connection or reply.
const REPLY_TIMEOUT: Duration = Duration::from_secs(5);
/// How long to wait for the server to reject the client certificate when no request is sent.
const ALERT_TIMEOUT: Duration = Duration::from_secs(1);
/// A certificate that expires within this many days is reported.
const EXPIRY_WARNING_DAYS: i64 = 14;
const DAY_S: i64 = 86_400;

/// The result of checking a certificate, which contains its details and any problem found.
pub type CertificateCheck = Result<(CertificateInfo, Option<String>)>;

/// The path and password of a key store or trust store.
pub type StoreWithPassword<'a> = (&'a Path, String);

/// Reads a file and parses it.
pub fn read<T, E: Display>(
    path: &Path,
    parse: impl FnOnce(&[u8]) -> std::result::Result<T, E>,
) -> Result<T> {
    let bytes = std::fs::read(path).map_err(|error| invalid_file(path, error))?;
    parse(&bytes).map_err(|error| invalid_file(path, error))
}

/// Opens a trust store and a key store in any supported format.
pub fn open(
    trust: Option<StoreWithPassword<'_>>,
    key: Option<StoreWithPassword<'_>>,
) -> Result<TlsConfig> {
    let mut settings = TlsConfig::default();
    if let Some((path, password)) = trust {
        settings.trusted = read(path, |bytes| store::load_trusted(bytes, &password))?.value;
    }
    if let Some((path, password)) = key {
        let identity = read(path, |bytes| store::load_identity(bytes, &password))?.value;
        settings.chain = identity.chain;
        settings.key = Some(identity.key);
    }
    Ok(settings)
}

/// Parses the first certificate in a chain.
pub fn leaf(chain: &[impl AsRef<[u8]>]) -> Result<CertificateInfo> {
    let first = chain.first().ok_or_else(|| CommandFailure::failed("there is no certificate"))?;
    certificate::read(first.as_ref()).map_err(|error| CommandFailure::failed(error.to_string()))
}

/// Pairs a certificate with `fault`, or else with a warning about its expiry.
pub fn with_expiry_check(info: CertificateInfo, fault: Option<String>) -> CertificateCheck {
    let expiry_warning = match (info.not_after - now_s()).div_euclid(DAY_S) {
        ..0 => Some("it has expired".to_owned()),
        days_left @ 0..=EXPIRY_WARNING_DAYS => Some(format!("it ends in {days_left} days")),
        _ => None,
    };
    let remedy = "; run zkctl ensemble renew, or install a new one from zkctl tls renew";
    Ok((info, fault.or(expiry_warning.map(|text| text + remedy))))
}

/// Connects with TLS, sends `word`, and returns the server's certificate.
pub fn fetch_certificate(
    settings: &TlsConfig,
    host: &str,
    port: u16,
    word: &[u8],
) -> Result<CertificateInfo> {
    let handshake = || {
        let session = TlsClient::new(settings).and_then(|client| client.open(host));
        let mut session = session.map_err(io::Error::other)?;
        let mut stream = connect(&join_host_port(host, port), REPLY_TIMEOUT)?;
        stream.set_read_timeout(Some(REPLY_TIMEOUT))?;
        if !session.drive_handshake(&mut stream)? {
            return Err(ErrorKind::TimedOut.into());
        }
        // With TLS 1.3, the server rejects a client certificate only after the handshake. Its alert
        // can still be read if this write fails.
        let _ = session.write(&mut stream, word);
        let read_timeout = if word.is_empty() { ALERT_TIMEOUT } else { REPLY_TIMEOUT };
        stream.set_read_timeout(Some(read_timeout))?;
        match session.read(&mut stream, &mut [0; 16]) {
            Err(error) if error.kind() == ErrorKind::InvalidData => Err(error),
            _ => Ok(session),
        }
    };

    let session = handshake().map_err(|error| {
        let was_closed =
            [ErrorKind::UnexpectedEof, ErrorKind::ConnectionReset].contains(&error.kind());
        let hint = if was_closed { "; this port may take no TLS yet" } else { "" };
        CommandFailure::new(exit::UNREACHABLE, format!("{error}{hint}"))
    })?;
    leaf(session.certificates().unwrap_or_default())
}
