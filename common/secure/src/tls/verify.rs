//! Connects rustls to our own chain validation, and verifies handshake signatures.
//!
//! Like Java, we send alert 46 (`certificate_unknown`) for every rejected certificate.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error as RustlsError, OtherError,
    SignatureScheme,
};

use super::error::{Error, seconds};
use super::settings::{ClientCertificatePolicy, HostnameVerification};
use crate::certificate::{self, CertificateInfo};
use crate::trust::{CertificateWithdrawal, TlsPeerRole, TrustStore, is_valid_signature};

/// A verifier for both client and server certificates.
#[derive(Debug)]
pub(super) struct PeerVerifier {
    pub trust: TrustStore,
    pub algorithms: WebPkiSupportedAlgorithms,
    /// The server sends these subjects, so that a client can choose its certificate.
    pub hints: Vec<DistinguishedName>,
    pub clients: ClientCertificatePolicy,
    pub names: HostnameVerification,
}

type SignatureResult = Result<HandshakeSignatureValid, RustlsError>;

fn refuse(error: Error) -> RustlsError {
    CertificateError::Other(OtherError(Arc::new(error))).into()
}

fn public_key(leaf: &CertificateDer<'_>) -> Result<Vec<u8>, RustlsError> {
    Ok(certificate::read(leaf).map_err(|_| CertificateError::BadEncoding)?.key)
}

impl PeerVerifier {
    /// Revalidates the chain of a resumed session, which rustls does not do. Each resumption issues
    /// a new ticket, so a session could otherwise outlive its certificates indefinitely.
    pub fn check_resumed(
        &self,
        chain: &[CertificateDer<'_>],
        role: TlsPeerRole,
    ) -> Result<(), Error> {
        let now_s = seconds(UnixTime::now());
        #[cfg(test)]
        let now_s = now_s + RESUMPTION_CLOCK_OFFSET_S.get();
        let has_expired = |der: &CertificateDer<'_>| {
            certificate::read(der).is_ok_and(|info| info.not_after < now_s)
        };
        // Full validation is expensive, so run it only if a certificate has expired. It can still
        // succeed if that certificate is not part of the path.
        if chain.iter().any(has_expired) {
            self.trust.check(&chain[0], &chain[1..], role, now_s)?;
        }
        Ok(())
    }

    /// Applies [`TrustStore::check_withdrawal`] at the current time.
    pub fn check_withdrawal(
        &self,
        chain: &[CertificateDer<'_>],
        role: TlsPeerRole,
        admitted_by: Option<&PeerVerifier>,
    ) -> Result<(), CertificateWithdrawal> {
        let admitted_by = admitted_by.map(|verifier| &verifier.trust);
        self.trust.check_withdrawal(chain, role, seconds(UnixTime::now()), admitted_by)
    }

    fn check(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        role: TlsPeerRole,
        now: UnixTime,
    ) -> Result<CertificateInfo, RustlsError> {
        self.trust
            .check(leaf, intermediates, role, seconds(now))
            .map_err(|fault| refuse(fault.into()))
    }
}

impl ClientCertVerifier for PeerVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.clients == ClientCertificatePolicy::Need
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.hints
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, RustlsError> {
        self.check(leaf, intermediates, TlsPeerRole::Client, now)
            .map(|_| ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> SignatureResult {
        // The equivalent function in rustls supports only version 3 certificates.
        let key = public_key(leaf)?;
        let entry = self.algorithms.mapping.iter().find(|(scheme, _)| *scheme == signed.scheme);
        match entry {
            Some((_, algorithms))
                if is_valid_signature(algorithms, &key, message, signed.signature()) =>
            {
                Ok(HandshakeSignatureValid::assertion())
            }
            _ => Err(CertificateError::BadSignature.into()),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> SignatureResult {
        let key = public_key(leaf)?.into();
        verify_tls13_signature_with_raw_key(message, &key, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

impl ServerCertVerifier for PeerVerifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, RustlsError> {
        let mut info = self.check(leaf, intermediates, TlsPeerRole::Server, now)?;
        let name = name.to_str();
        if info.dns_names.is_empty() && info.addresses.is_empty() {
            // Fall back to the common name, as the Java client does.
            for common_name in certificate::host_names(&info) {
                match common_name.parse::<std::net::IpAddr>() {
                    Ok(address) => info.addresses.push(address),
                    Err(_) => info.dns_names.push(common_name),
                }
            }
        }
        if self.names == HostnameVerification::Checked && !certificate::matches_host(&info, &name) {
            return Err(refuse(Error::name_mismatch(&info, &name)));
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> SignatureResult {
        ClientCertVerifier::verify_tls12_signature(self, message, leaf, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> SignatureResult {
        ClientCertVerifier::verify_tls13_signature(self, message, leaf, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

#[cfg(test)]
thread_local! {
    /// Lets a test resume a session at a later time without waiting.
    pub(super) static RESUMPTION_CLOCK_OFFSET_S: std::cell::Cell<i64> =
        const { std::cell::Cell::new(0) };
}
