//! Checks a caller's certificate for every request, because the connection can outlive a reload.
//!
//! The admin port and the client port may have different trust stores and revocation lists. A
//! certificate that either has revoked is refused, but expiry ends nothing.

use std::sync::{Arc, Mutex};

use zk_secure::tls::{CertificateChain, TlsServer};
use zk_secure::trust::CertificateWithdrawal;

use super::shared::AdminState;
use crate::admin::queries::{QueryError, lock};
use crate::net::certificates::CertificateWatcher;

/// The certificate that a caller has presented in its handshake.
pub struct CallerCertificate {
    /// The chain, which is never empty.
    pub chain: CertificateChain,
    /// The endpoint that accepted the chain.
    pub admitted_by: TlsServer,
    /// The latest certificates and revocation lists of the caller's port.
    pub port: Arc<Mutex<CertificateWatcher>>,
    /// Whether the caller uses the metrics port, which gives it no rights as a client.
    pub is_for_metrics: bool,
}

/// The reason why a certificate cannot be used for a request.
pub enum CertificateFault {
    /// The connection must be closed.
    Withdrawn(CertificateWithdrawal),
    /// The server is loading or stalled, so the client port's lists are not available.
    Unchecked(QueryError),
}

impl CallerCertificate {
    /// Returns the certificate's `x509` identity, if it has one. `is_known` is whether it had one in
    /// the previous request.
    pub fn identify(
        &self,
        shared: &AdminState,
        is_known: bool,
    ) -> Result<Option<String>, CertificateFault> {
        let own_port = lock(&self.port).in_use().server.clone();
        own_port
            .check_withdrawal(&self.chain, Some(&self.admitted_by))
            .map_err(CertificateFault::Withdrawn)?;

        let client_port = if self.is_for_metrics {
            None
        } else {
            let answer = shared.queries.ask_unpaced(|view| view.clients.tls_server());
            answer.map_err(CertificateFault::Unchecked)?
        };
        let asks_client_port = lock(&shared.clients).asks_client_port;
        let is_client = match client_port {
            None => false,
            Some(tls) => match tls.check_withdrawal(&self.chain, None) {
                Ok(()) => is_known || tls.admit(self.chain.clone()).is_ok(),
                Err(CertificateWithdrawal::Untrusted(_)) => false,
                Err(revoked) => return Err(CertificateFault::Withdrawn(revoked)),
            },
        };
        if asks_client_port && !is_client {
            return Ok(None);
        }
        Ok(lock(&shared.clients).ids.extract_id(&self.chain[0]).ok())
    }
}
