//! Decides whether a TLS connection from the previous process would be admitted now.
//!
//! Each distinct chain is verified once. Whatever cannot be verified in time is refused.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use zk_secure::identity::ClientIdSource;
use zk_secure::tls::{AdmittedClient, CertificateChain, SavedTlsStream, TlsServer, TlsStream};

use super::client_certificates::ClientCertificate;
use super::hostname_verification::verify_before;

/// The total time for which startup waits for DNS lookups of the names in clients' certificates.
const LOOKUPS_TIMEOUT: Duration = Duration::from_millis(250);

/// The TLS state of a connection while it is handed over.
#[derive(Debug, PartialEq, Eq)]
pub struct SavedClientTls {
    pub stream: SavedTlsStream,
    pub certificate: Option<Arc<ClientCertificate>>,
}

/// The TLS state of a connection that has passed all checks.
#[derive(Debug)]
pub struct ReadmittedTls {
    pub(super) stream: TlsStream,
    pub(super) certificate: Option<Arc<ClientCertificate>>,
}

/// Applies the checks of a handshake to saved connections.
pub struct TlsReadmission {
    server: TlsServer,
    ids: ClientIdSource,
    /// The time left for DNS lookups, or `None` if host names are not verified.
    lookup_time_left: Option<Duration>,
    chains: HashMap<CertificateChain, Result<AdmittedClient, String>>,
    hosts: HashMap<(CertificateChain, IpAddr), Result<(), String>>,
}

impl TlsReadmission {
    pub(super) fn new(server: TlsServer, ids: ClientIdSource, checks_hosts: bool) -> Self {
        TlsReadmission {
            server,
            ids,
            lookup_time_left: checks_hosts.then_some(LOOKUPS_TIMEOUT),
            chains: HashMap::new(),
            hosts: HashMap::new(),
        }
    }

    /// Continues the TLS connection of the client at `peer`.
    ///
    /// # Errors
    /// Returns the reason why a new connection with the same properties would be refused, or would
    /// get another identity.
    pub fn readmit(
        &mut self,
        saved: SavedClientTls,
        peer: IpAddr,
    ) -> Result<ReadmittedTls, String> {
        let SavedClientTls { stream, certificate } = saved;
        let client = self.check_chain(certificate.as_deref())?;
        if let Some(certificate) = &certificate {
            self.check_host(&certificate.chain, peer)?;
        }
        let stream = self.server.adopt(stream, &client).map_err(|error| error.to_string())?;
        Ok(ReadmittedTls { stream, certificate })
    }

    fn check_chain(
        &mut self,
        certificate: Option<&ClientCertificate>,
    ) -> Result<AdmittedClient, String> {
        let chain = certificate.map(|certificate| certificate.chain.clone()).unwrap_or_default();
        let verdict = self.chains.entry(chain).or_insert_with_key(|chain| {
            let client = self.server.admit(chain.clone()).map_err(|error| error.to_string())?;
            if let Some(certificate) = certificate
                && self.ids.extract_id(&chain[0]).ok() != certificate.id
            {
                return Err("the client's certificate now gives it another identity".to_owned());
            }
            Ok(client)
        });
        verdict.clone()
    }

    fn check_host(&mut self, chain: &CertificateChain, peer: IpAddr) -> Result<(), String> {
        let Some(time_left) = &mut self.lookup_time_left else { return Ok(()) };
        let verdict = self.hosts.entry((chain.clone(), peer)).or_insert_with(|| {
            let deadline = Instant::now() + *time_left;
            let verdict = verify_before(&chain[0], peer, deadline);
            *time_left = deadline.saturating_duration_since(Instant::now());
            verdict
        });
        verdict.clone()
    }
}
