//! Has rustls check certificates by [`Trust`], and the handshake's signature by the certificate's key.
//!
//! The other side gets alert 46 (certificate_unknown) for every refusal, as from Java's servers.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error as Cause, OtherError,
    SignatureScheme,
};

use super::error::{Error, seconds};
use super::settings::{ClientCertificates, Names};
use crate::certificate::{self, Info};
use crate::trust::{Role, Trust, is_signed};

/// Verifies the other side, whether that is a client or a server.
#[derive(Debug)]
pub(super) struct Verifier {
    pub trust: Trust,
    pub algorithms: WebPkiSupportedAlgorithms,
    /// The server sends these subjects, so that a client can choose its certificate.
    pub hints: Vec<DistinguishedName>,
    pub clients: ClientCertificates,
    pub names: Names,
}

type Signature = Result<HandshakeSignatureValid, Cause>;

fn refuse(error: Error) -> Cause {
    CertificateError::Other(OtherError(Arc::new(error))).into()
}

fn key_of(leaf: &CertificateDer<'_>) -> Result<Vec<u8>, Cause> {
    Ok(certificate::read(leaf).map_err(|_| CertificateError::BadEncoding)?.key)
}

impl Verifier {
    /// Checks the chain of a resumed session, for which rustls checks nothing. Each resumption brings a new
    /// ticket, so a session could otherwise outlive its certificates for ever.
    pub fn check_again(&self, chain: &[CertificateDer<'_>], role: Role) -> Result<(), Error> {
        let now_s = seconds(UnixTime::now());
        let has_expired =
            |it: &CertificateDer<'_>| certificate::read(it).is_ok_and(|it| it.not_after < now_s);
        // Signatures take time, and only the date has changed. An expired certificate may be off the path.
        if chain.iter().any(has_expired) {
            self.trust.check(&chain[0], &chain[1..], role, now_s)?;
        }
        Ok(())
    }

    fn check(
        &self,
        leaf: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        role: Role,
        now: UnixTime,
    ) -> Result<Info, Cause> {
        self.trust.check(leaf, others, role, seconds(now)).map_err(|fault| refuse(fault.into()))
    }

    /// rustls's own function takes only certificates of version 3.
    fn tls12(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        by: &DigitallySignedStruct,
    ) -> Signature {
        let found = self.algorithms.mapping.iter().find(|(scheme, _)| *scheme == by.scheme);
        match is_signed(found.map_or(&[], |it| it.1), &key_of(leaf)?, message, by.signature()) {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => Err(CertificateError::BadSignature.into()),
        }
    }

    fn tls13(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        by: &DigitallySignedStruct,
    ) -> Signature {
        verify_tls13_signature_with_raw_key(message, &key_of(leaf)?.into(), by, &self.algorithms)
    }
}

impl ClientCertVerifier for Verifier {
    fn client_auth_mandatory(&self) -> bool {
        self.clients == ClientCertificates::Need
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.hints
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Cause> {
        self.check(leaf, others, Role::Client, now).map(|_| ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        by: &DigitallySignedStruct,
    ) -> Signature {
        self.tls12(message, leaf, by)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        by: &DigitallySignedStruct,
    ) -> Signature {
        self.tls13(message, leaf, by)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Cause> {
        let (mut info, name) = (self.check(leaf, others, Role::Server, now)?, name.to_str());
        if info.dns_names.is_empty() && info.addresses.is_empty() {
            // As for Java's client, the common name counts then.
            let common = certificate::hosts_named(&info);
            info.addresses
                .extend(common.iter().filter_map(|it| it.parse::<std::net::IpAddr>().ok()));
            info.dns_names.extend(common.into_iter().filter(|_| info.addresses.is_empty()));
        }
        if self.names == Names::Checked && !certificate::named(&info, &name) {
            return Err(refuse(Error::of_name(&info, &name)));
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        by: &DigitallySignedStruct,
    ) -> Signature {
        self.tls12(message, leaf, by)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        by: &DigitallySignedStruct,
    ) -> Signature {
        self.tls13(message, leaf, by)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
