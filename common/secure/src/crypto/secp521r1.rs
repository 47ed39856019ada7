//! Adapts the `p521` crate to rustls, for signing handshakes and for key exchange.

use ecdsa::hazmat::sign_prehashed;
use p521::elliptic_curve::point::AffineCoordinates;
use p521::elliptic_curve::rand_core::OsRng;
use p521::elliptic_curve::sec1::ToEncodedPoint;
use p521::{EncodedPoint, NistP521, NonZeroScalar, PublicKey, SecretKey};
use ring::digest::SHA512;
use rustls::crypto::{ActiveKeyExchange, SharedSecret, SupportedKxGroup};
use rustls::pki_types::{SubjectPublicKeyInfoDer, alg_id};
use rustls::sign::{Signer, SigningKey, public_key_to_spki};
use rustls::{Error, NamedGroup, PeerMisbehaved, SignatureAlgorithm, SignatureScheme};

use super::verification::hash_to_field;
use crate::certificate::MalformedField;
use crate::certificate::der::{self, DerReader};

const FIELD: &str = "P-521 key";

/// A private key. It is erased when it is dropped, and `Debug` does not print it.
#[derive(Clone, Debug)]
pub struct P521Key(SecretKey);

impl P521Key {
    /// Parses a PKCS#8 key. Fails if it is malformed or is not a P-521 key.
    pub fn from_pkcs8(pkcs8: &[u8]) -> Result<P521Key, MalformedField> {
        let mut outer = DerReader::new(pkcs8).nested(der::SEQUENCE, FIELD)?;
        outer.integer(FIELD)?;
        if *outer.body(der::SEQUENCE, FIELD)? != *alg_id::ECDSA_P521 {
            return Err(MalformedField { field: FIELD });
        }
        let mut inner = outer.nested(der::OCTET_STRING, FIELD)?.nested(der::SEQUENCE, FIELD)?;
        inner.integer(FIELD)?;
        let secret = SecretKey::from_slice(inner.body(der::OCTET_STRING, FIELD)?);
        secret.map(P521Key).map_err(|_| MalformedField { field: FIELD })
    }
}

impl SigningKey for P521Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        if !offered.contains(&self.scheme()) {
            return None;
        }
        Some(Box::new(self.clone()))
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        Some(public_key_to_spki(&alg_id::ECDSA_P521, public_point(&self.0)))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for P521Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let hash = hash_to_field::<NistP521>(&SHA512, message);
        // The nonce must be uniformly random and never reused, or signatures reveal the key.
        let nonce = NonZeroScalar::random(&mut OsRng);
        let (signature, _) =
            sign_prehashed::<NistP521, _>(&self.0.to_nonzero_scalar(), *nonce, &hash)
                .map_err(|error| Error::General(error.to_string()))?;
        Ok(signature.to_der().as_bytes().to_vec())
    }

    fn scheme(&self) -> SignatureScheme {
        SignatureScheme::ECDSA_NISTP521_SHA512
    }
}

/// Ephemeral Diffie-Hellman key exchange on P-521.
#[derive(Debug)]
pub struct P521Group;

impl SupportedKxGroup for P521Group {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let secret = SecretKey::random(&mut OsRng);
        Ok(Box::new(P521Exchange { public: public_point(&secret), secret }))
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::secp521r1
    }
}

struct P521Exchange {
    secret: SecretKey,
    public: EncodedPoint,
}

impl ActiveKeyExchange for P521Exchange {
    fn complete(self: Box<Self>, peer_key: &[u8]) -> Result<SharedSecret, Error> {
        // Parsing rejects the identity and points that are not on the curve. TLS also forbids
        // compressed points, which are shorter.
        let peer = match PublicKey::from_sec1_bytes(peer_key) {
            Ok(peer) if peer_key.len() == self.public.len() => peer,
            _ => return Err(PeerMisbehaved::InvalidKeyShare.into()),
        };
        let shared = peer.to_projective() * *self.secret.to_nonzero_scalar();
        Ok(SharedSecret::from(&shared.to_affine().x()[..]))
    }

    fn pub_key(&self) -> &[u8] {
        self.public.as_bytes()
    }

    fn group(&self) -> NamedGroup {
        P521Group.name()
    }
}

/// Returns the public key in uncompressed form.
fn public_point(secret: &SecretKey) -> EncodedPoint {
    secret.public_key().to_encoded_point(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_key_shares_are_rejected() {
        let complete = |share: &[u8]| P521Group.start().unwrap().complete(share);
        let valid = public_point(&SecretKey::random(&mut OsRng));
        assert!(complete(valid.as_bytes()).is_ok());
        let mut off_curve = valid.as_bytes().to_vec();
        off_curve[100] ^= 1;
        for share in [&off_curve[..], valid.compress().as_bytes(), &[0], &[]] {
            assert!(complete(share).is_err(), "{share:?}");
        }
    }
}
