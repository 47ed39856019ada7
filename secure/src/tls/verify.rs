//! Which certificates are accepted: webpki's rules, and one exception that users of Java need.
//!
//! The exception: `openssl req -x509` makes a certificate that is its own CA, and people use it as
//! a server's or client's certificate and put the very same one into the trust store. webpki
//! refuses a CA's certificate in this place, after it has checked its dates. It is accepted when it
//! is byte for byte in the trust store. Signatures of the handshake are checked as always.
//!
//! The text of each refusal is written here, because the certificate is not available later. The
//! other side gets alert 46 (certificate_unknown) for all of them, as from Java's servers.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error as Cause, OtherError,
    SignatureScheme,
};

use super::error::Error;
use super::settings::Names;

/// Verifies the certificates of clients.
#[derive(Debug)]
pub(super) struct Clients {
    pub rules: Arc<dyn ClientCertVerifier>,
    pub trusted: Vec<CertificateDer<'static>>,
}

/// Verifies the certificates of servers.
#[derive(Debug)]
pub(super) struct Servers {
    pub rules: Arc<WebPkiServerVerifier>,
    pub trusted: Vec<CertificateDer<'static>>,
    pub names: Names,
}

/// Whether the only fault is that a CA's certificate is used, and it is itself trusted.
fn is_trusted_itself(
    fault: &Cause,
    leaf: &CertificateDer<'_>,
    trusted: &[CertificateDer<'static>],
) -> bool {
    // webpki's own type is not reachable through rustls; its text is the name of the fault.
    matches!(fault, Cause::InvalidCertificate(CertificateError::Other(inner))
        if inner.to_string() == "CaUsedAsEndEntity")
        && trusted.iter().any(|certificate| certificate == leaf)
}

fn refuse(fault: &Cause, leaf: &CertificateDer<'_>) -> Cause {
    let error = Error::of_certificate(fault, leaf);
    CertificateError::Other(OtherError(Arc::new(error))).into()
}

impl ClientCertVerifier for Clients {
    fn offer_client_auth(&self) -> bool {
        self.rules.offer_client_auth()
    }

    fn client_auth_mandatory(&self) -> bool {
        self.rules.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.rules.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Cause> {
        match self.rules.verify_client_cert(leaf, chain, now) {
            Err(fault) if is_trusted_itself(&fault, leaf, &self.trusted) => {
                Ok(ClientCertVerified::assertion())
            }
            verdict => verdict.map_err(|fault| refuse(&fault, leaf)),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Cause> {
        self.rules.verify_tls12_signature(message, leaf, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Cause> {
        self.rules.verify_tls13_signature(message, leaf, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.rules.supported_verify_schemes()
    }
}

impl Servers {
    fn verify(
        &self,
        leaf: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        now: UnixTime,
    ) -> Result<(), Cause> {
        use CertificateError::{NotValidForName, NotValidForNameContext};
        let mut verdict = self.rules.verify_server_cert(leaf, chain, name, &[], now).map(drop);
        if let Err(fault) = &verdict
            && is_trusted_itself(fault, leaf, &self.trusted)
        {
            verdict = verify_server_name(&ParsedCertificate::try_from(leaf)?, name);
        }
        match verdict {
            // The name is checked last, so all other checks have passed.
            Err(Cause::InvalidCertificate(NotValidForName | NotValidForNameContext { .. }))
                if self.names == Names::Unchecked =>
            {
                Ok(())
            }
            verdict => verdict,
        }
    }
}

impl ServerCertVerifier for Servers {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Cause> {
        let verdict = self.verify(leaf, chain, name, now);
        verdict.map(|()| ServerCertVerified::assertion()).map_err(|fault| refuse(&fault, leaf))
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Cause> {
        self.rules.verify_tls12_signature(message, leaf, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Cause> {
        self.rules.verify_tls13_signature(message, leaf, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.rules.supported_verify_schemes()
    }
}
