//! TLS server and client endpoints. Each is built once from the settings and then creates streams.

use std::collections::BTreeSet;
use std::sync::Arc;

use rustls::client::Resumption;
use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::{self, Ticketer, kx_group};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::NoServerSessionStorage;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, Error as RustlsError, ServerConfig, SupportedProtocolVersion};
use sha2::{Digest, Sha256};

use crate::certificate;
use crate::crypto::{P521Group, signature_algorithms, signing_key};
use crate::trust::{CertificateWithdrawal, RevocationList, TlsPeerRole, TrustStore};

use super::engine::{CertificateChain, TlsRecordEngine};
use super::error::{Error, quoted, seconds};
use super::record_layer::RecordLayer;
use super::settings::{ClientCertificatePolicy, HostnameVerification, TlsConfig};
use super::stats::{HandshakeTracker, TlsStats};
use super::stream::{SavedTlsStream, TlsStream};
use super::verify::PeerVerifier;

/// The capacity of a client's session resumption cache.
const SESSIONS_MAX: usize = 64;
/// The maximum total size of the trusted subject names that a server sends to clients. If they are
/// larger, none are sent, because Java rejects handshake messages over 32 KiB.
const HINT_BYTES_MAX: usize = 30_000;

/// An error caused by unusable TLS settings or an invalid server name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TlsConfigError {
    /// A server has no certificate or no private key.
    #[error("the server has no certificate with a private key; configure a key store")]
    NoCertificate,
    /// Peer certificates must be verified, but no certificate is trusted.
    #[error("no trusted certificates are available to verify the peer; configure a trust store")]
    NothingTrusted,
    /// Our own certificate, or its key, cannot be used.
    #[error("the certificate of {subject} cannot be used: {cause}")]
    Certificate { subject: String, cause: String },
    /// A certificate in the trust store cannot be parsed.
    #[error(
        "the trusted certificate of {subject} cannot be read ({cause}); remove it or export it \
         again"
    )]
    Trusted { subject: String, cause: String },
    /// A revocation list is malformed or unsupported.
    #[error("the certificate revocation list cannot be read ({cause}); get it from the CA again")]
    Revoked { cause: String },
    /// TLS 1.2 is enabled, but none of its configured cipher suites is supported.
    #[error(
        "no supported cipher suite is configured for TLSv1.2; add a suite such as \
         TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384, or enable only TLSv1.3"
    )]
    NoCiphers,
    /// The server name is neither a valid host name nor an IP address.
    #[error("{0:?} is neither a host name nor an address; correct it")]
    Name(String),
    /// The system's random number generator failed, or rustls rejected the settings.
    #[error("cannot set up TLS: {0}")]
    Other(String),
}

/// A TLS server endpoint. Clones are cheap and share all state.
///
/// Each endpoint has its own session ticket keys. After a reload, clients therefore cannot resume
/// sessions that only the old certificate or trust store allowed.
#[derive(Clone, Debug)]
pub struct TlsServer {
    config: Arc<ServerConfig>,
    versions: Vec<&'static SupportedProtocolVersion>,
    verifier: Option<Arc<PeerVerifier>>,
    stats: Arc<TlsStats>,
}

/// A client's certificate chain that [`TlsServer::admit`] has accepted.
#[derive(Clone, Debug)]
pub struct AdmittedClient(CertificateChain);

impl TlsServer {
    /// Validates the settings and builds a server endpoint from them.
    pub fn new(settings: &TlsConfig) -> Result<TlsServer, TlsConfigError> {
        let key = match &settings.key {
            Some(key) if !settings.chain.is_empty() => key,
            _ => return Err(TlsConfigError::NoCertificate),
        };

        let provider = provider(settings, false);
        let versions = versions(settings)?;
        let builder = ServerConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&versions)
            .map_err(setup_failure)?;
        let verifier = if settings.client_certificates == ClientCertificatePolicy::None {
            None
        } else {
            Some(verifier(settings, &provider)?)
        };
        let builder = match verifier.clone() {
            None => builder.with_no_client_auth(),
            Some(verifier) => builder.with_client_cert_verifier(verifier),
        };

        let mut config = builder.with_cert_resolver(certified_key(&settings.chain, key)?);
        config.ticketer = Ticketer::new().map_err(setup_failure)?;
        config.session_storage = Arc::new(NoServerSessionStorage {});
        // Clients need only one ticket, and each extra one costs an encryption and 1 KB of traffic.
        config.send_tls13_tickets = 1;

        let stats = TlsStats::default();
        let dates = settings
            .revoked
            .iter()
            .filter_map(|list| certificate::CrlFields::read(list).ok()?.next_update_s);
        stats.revoked_until_s.set(dates.min());
        stats.set_trust_checksum(checksum(&settings.trusted));
        stats.set_authorities_expire_s([
            earliest_expiry_s(&settings.chain[1..]),
            earliest_expiry_s(&settings.trusted),
        ]);
        Ok(TlsServer { config: Arc::new(config), versions, verifier, stats: Arc::new(stats) })
    }

    /// Creates the stream for an accepted connection.
    pub fn open(&self) -> TlsStream {
        TlsStream::new(
            TlsRecordEngine::server(self.config.clone()),
            self.verifier.clone(),
            HandshakeTracker::new(&self.stats, false),
        )
    }

    /// Creates a stream like [`Self::open`] that can be saved for another process.
    ///
    /// The caller may run further checks on the client, so a completed handshake is not counted
    /// until it calls [`TlsStream::count_as`].
    pub fn open_for_handover(&self) -> TlsStream {
        let engine = TlsRecordEngine::savable_server(&self.config);
        let mut handshake = HandshakeTracker::new(&self.stats, false);
        handshake.is_outcome_deferred = true;
        TlsStream::new(engine, self.verifier.clone(), handshake)
    }

    /// Checks that a handshake with this chain would succeed now, and would identify the client by
    /// that chain.
    pub fn admit(&self, chain: CertificateChain) -> Result<AdmittedClient, Error> {
        match (&self.verifier, chain.split_first()) {
            (Some(verifier), Some((leaf, issuers))) => {
                let now_s = seconds(UnixTime::now());
                verifier.trust.check(leaf, issuers, TlsPeerRole::Client, now_s)?;
            }
            (Some(verifier), None) if verifier.clients == ClientCertificatePolicy::Need => {
                return Err(Error::new("the server now requires a client certificate"));
            }
            (None, Some(_)) => {
                return Err(Error::new("the server no longer asks for client certificates"));
            }
            (_, None) => {}
        }
        Ok(AdmittedClient(chain))
    }

    /// Continues a connection that another process has saved.
    ///
    /// # Errors
    ///
    /// Fails if the connection's TLS version or cipher suite is no longer enabled, or if the saved
    /// keys are malformed.
    pub fn adopt(
        &self,
        saved: SavedTlsStream,
        client: &AdmittedClient,
    ) -> Result<TlsStream, Error> {
        let suites = self.config.crypto_provider().cipher_suites.iter();
        let suite = suites
            .filter(|suite| self.versions.contains(&suite.version()))
            .find(|suite| u16::from(suite.suite()) == saved.records.suite)
            .ok_or_else(|| Error::new("the TLS version or cipher suite is no longer enabled"))?;
        let records = RecordLayer::new(*suite, saved.records)
            .ok_or_else(|| Error::new("the saved TLS keys are malformed"))?;
        let engine = TlsRecordEngine::Adopted(Box::new(records), client.0.clone());
        Ok(TlsStream::adopted(engine, &saved.buffers))
    }

    /// Checks that a connected client's chain is neither revoked nor distrusted, whether or not it
    /// has expired. The check is faster if it knows an endpoint that has accepted the chain.
    pub fn check_withdrawal(
        &self,
        chain: &[CertificateDer<'_>],
        admitted_by: Option<&TlsServer>,
    ) -> Result<(), CertificateWithdrawal> {
        let Some(verifier) = &self.verifier else { return Ok(()) };
        let admitted_by = admitted_by.and_then(|server| server.verifier.as_deref());
        verifier.check_withdrawal(chain, TlsPeerRole::Client, admitted_by)
    }

    /// Like [`Self::check_withdrawal`], for a stream that has completed its handshake with this
    /// endpoint or an earlier one.
    pub fn check_stream(&self, stream: &TlsStream) -> Result<(), CertificateWithdrawal> {
        let Some(verifier) = &self.verifier else { return Ok(()) };
        let chain = stream.certificates().unwrap_or_default();
        verifier.check_withdrawal(chain, TlsPeerRole::Client, stream.verifier.as_deref())
    }

    /// Returns the statistics in which this endpoint counts its handshakes.
    pub fn stats(&self) -> &Arc<TlsStats> {
        &self.stats
    }

    /// Counts handshakes in `stats` from now on.
    pub fn set_stats(&mut self, stats: &Arc<TlsStats>) {
        self.stats = Arc::clone(stats);
    }
}

/// A TLS client endpoint. Clones are cheap and share all state, including the session cache.
#[derive(Clone, Debug)]
pub struct TlsClient {
    config: Arc<ClientConfig>,
    verifier: Arc<PeerVerifier>,
    stats: Arc<TlsStats>,
}

impl TlsClient {
    /// Validates the settings and builds a client endpoint from them.
    pub fn new(settings: &TlsConfig) -> Result<TlsClient, TlsConfigError> {
        let provider = provider(settings, true);
        let verifier = verifier(settings, &provider)?;
        let builder = ClientConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&versions(settings)?)
            .map_err(setup_failure)?
            .dangerous()
            .with_custom_certificate_verifier(verifier.clone());
        let mut config = match &settings.key {
            Some(key) if !settings.chain.is_empty() => {
                builder.with_client_cert_resolver(certified_key(&settings.chain, key)?)
            }
            _ => builder.with_no_client_auth(),
        };
        config.resumption = Resumption::in_memory_sessions(SESSIONS_MAX);
        Ok(TlsClient { config: Arc::new(config), verifier, stats: Arc::default() })
    }

    /// Creates a stream to the server with the given host name or IP address. The ClientHello is
    /// queued until [`TlsStream::flush`] is called.
    pub fn open(&self, name: &str) -> Result<TlsStream, TlsConfigError> {
        let server = match ServerName::try_from(name) {
            Ok(server) => server.to_owned(),
            // Use a placeholder address. It is never verified, and addresses are not sent in SNI.
            Err(_) if self.verifier.names == HostnameVerification::Unchecked => {
                ServerName::from(std::net::IpAddr::from([0, 0, 0, 0]))
            }
            Err(_) => return Err(TlsConfigError::Name(name.to_owned())),
        };
        let engine = TlsRecordEngine::client(self.config.clone(), server).map_err(setup_failure)?;
        Ok(TlsStream::new(
            engine,
            Some(self.verifier.clone()),
            HandshakeTracker::new(&self.stats, true),
        ))
    }

    /// Checks that the server's chain on an established stream is neither revoked nor distrusted,
    /// whether or not it has expired.
    pub fn check_stream(&self, stream: &TlsStream) -> Result<(), CertificateWithdrawal> {
        let chain = stream.certificates().unwrap_or_default();
        self.verifier.check_withdrawal(chain, TlsPeerRole::Server, stream.verifier.as_deref())
    }

    /// Counts handshakes in `stats` from now on.
    pub fn set_stats(&mut self, stats: &Arc<TlsStats>) {
        self.stats = Arc::clone(stats);
    }
}

/// Returns a ring-based provider with the configured cipher suites. It is passed explicitly to
/// every builder, because another crate may have changed the process-wide default.
#[allow(deprecated, reason = "post-quantum key exchange would need another library")]
fn provider(settings: &TlsConfig, is_client: bool) -> Arc<CryptoProvider> {
    let mut provider = ring::default_provider();
    provider.signature_verification_algorithms = signature_algorithms();
    provider.cipher_suites = settings.ciphers.suites.clone();
    // Servers omit secp384r1. If it were enabled, they would ask clients to retry with it, adding a
    // round trip and a millisecond to each handshake.
    provider.kx_groups = vec![kx_group::X25519, kx_group::SECP256R1];
    if is_client {
        // In TLS 1.2, Java and OpenSSL use a certificate only if the client lists its curve here.
        provider.kx_groups.extend([kx_group::SECP384R1, &P521Group]);
    }
    Arc::new(provider)
}

fn versions(
    settings: &TlsConfig,
) -> Result<Vec<&'static SupportedProtocolVersion>, TlsConfigError> {
    let protocols = settings.protocols;
    let ciphers = &settings.ciphers;
    let mut versions = Vec::new();
    if protocols.tls13 {
        versions.push(&TLS13);
    }
    if protocols.tls12 && ciphers.has_tls12() {
        versions.push(&TLS12);
    } else if protocols.tls12 && (ciphers.lost_tls12 || !protocols.tls13) {
        return Err(TlsConfigError::NoCiphers);
    }
    Ok(versions)
}

fn verifier(
    settings: &TlsConfig,
    provider: &CryptoProvider,
) -> Result<Arc<PeerVerifier>, TlsConfigError> {
    if settings.trusted.is_empty() {
        return Err(TlsConfigError::NothingTrusted);
    }

    let mut trust = TrustStore::default();
    let mut hints = Vec::new();
    for trusted in &settings.trusted {
        let info = trust.add(trusted).map_err(|error| TlsConfigError::Trusted {
            subject: subject(trusted),
            cause: format!("the {} is damaged", error.field),
        })?;
        hints.push(info.subject_der.clone());
    }
    if settings.clients_are_hosts {
        trust.treat_clients_as_hosts();
    }
    for list in &settings.revoked {
        trust.add_crl(
            RevocationList::read(list).map_err(|cause| TlsConfigError::Revoked { cause })?,
        );
    }

    if hints.iter().map(|subject| subject.len() + 2).sum::<usize>() > HINT_BYTES_MAX {
        hints.clear();
    }
    Ok(Arc::new(PeerVerifier {
        trust,
        algorithms: provider.signature_verification_algorithms,
        hints: hints.into_iter().map(Into::into).collect(),
        clients: settings.client_certificates,
        names: settings.hostname_verification,
    }))
}

/// Pairs our certificate chain with its private key, after checking that they match. The equivalent
/// check in rustls supports only version 3 certificates.
fn certified_key(
    chain: &[CertificateDer<'static>],
    key: &PrivateKeyDer<'static>,
) -> Result<Arc<SingleCertAndKey>, TlsConfigError> {
    let refuse = |cause: String| TlsConfigError::Certificate { subject: subject(&chain[0]), cause };
    let info = certificate::read(&chain[0]).map_err(|error| refuse(error.to_string()))?;
    if let Some(problem) = info.problem {
        return Err(refuse(problem.to_string()));
    }

    let key = signing_key(key).map_err(|cause| {
        refuse(format!("the private key is not accepted ({cause}); create a new P-256 key"))
    })?;
    if key.public_key().is_some_and(|public| *public != *info.key) {
        let cause = "the private key belongs to another certificate; put a matching key and \
             certificate in the key store";
        return Err(refuse(cause.to_owned()));
    }
    Ok(Arc::new(CertifiedKey::new(chain.to_vec(), key).into()))
}

fn earliest_expiry_s(certificates: &[CertificateDer<'_>]) -> Option<i64> {
    let readable = certificates.iter().filter_map(|der| certificate::read(der).ok());
    readable.map(|info| info.not_after).min()
}

/// Returns a checksum that ignores the order of the certificates and any duplicates.
fn checksum(certificates: &[CertificateDer<'_>]) -> u64 {
    let sorted: BTreeSet<&[u8]> = certificates.iter().map(|der| &der[..]).collect();
    let hash = Sha256::digest(Vec::from_iter(sorted).concat());
    u64::from_be_bytes(std::array::from_fn(|index| hash[index]))
}

/// Returns the quoted subject for an error message. It is empty if the certificate is malformed.
fn subject(certificate: &CertificateDer<'_>) -> String {
    quoted(&certificate::subject(certificate).unwrap_or_default())
}

fn setup_failure(cause: RustlsError) -> TlsConfigError {
    TlsConfigError::Other(cause.to_string())
}

#[cfg(test)]
mod tests {
    use rustls::pki_types::CertificateRevocationListDer;

    use super::super::settings::CipherSuites;
    use super::*;

    fn good() -> TlsConfig {
        let generated = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()]).unwrap();
        let certificate = generated.cert.der().clone();
        TlsConfig {
            chain: vec![certificate.clone()],
            key: Some(PrivateKeyDer::Pkcs8(generated.signing_key.serialize_der().into())),
            trusted: vec![certificate],
            ..TlsConfig::default()
        }
    }

    /// Goal: unusable settings are rejected when the endpoint is built, and the error suggests a
    /// fix.
    #[test]
    fn settings_that_cannot_work_are_refused() {
        assert!(TlsServer::new(&good()).is_ok() && TlsClient::new(&good()).is_ok());
        let noise = CertificateDer::from(vec![1, 2, 3]);
        let list = CertificateRevocationListDer::from(vec![1, 2, 3]);
        let suites = "TLS_AES_128_GCM_SHA256,TLS_RSA_WITH_AES_128_CBC_SHA";
        let ciphers = CipherSuites::parse(suites).unwrap().0;
        for (settings, remedy) in [
            (TlsConfig { key: None, ..good() }, "configure a key store"),
            (TlsConfig { trusted: Vec::new(), ..good() }, "configure a trust store"),
            (TlsConfig { key: good().key, ..good() }, "belongs to another certificate"),
            (TlsConfig { revoked: vec![list], ..good() }, "get it from the CA again"),
            (TlsConfig { trusted: vec![noise], ..good() }, "remove it or export it again"),
            (
                TlsConfig { ciphers, ..good() },
                "no supported cipher suite is configured for TLSv1.2",
            ),
        ] {
            let refusal = TlsServer::new(&settings).unwrap_err().to_string();
            assert!(refusal.contains(remedy), "{refusal}");
        }
    }
}
