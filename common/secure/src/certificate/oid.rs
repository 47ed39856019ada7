//! Object identifiers of key types and curves, DER-encoded without the tag and length.

/// The RSA key type (1.2.840.113549.1.1.1).
pub const RSA: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 1];
/// The type of RSA keys that are restricted to RSASSA-PSS (1.2.840.113549.1.1.10).
pub const RSA_PSS: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 10];
/// The elliptic curve key type (1.2.840.10045.2.1).
pub const EC: &[u8] = &[0x2a, 0x86, 0x48, 0xce, 0x3d, 2, 1];
/// The Ed25519 key type (1.3.101.112).
pub const ED25519: &[u8] = &[0x2b, 0x65, 0x70];
/// The P-256 curve, also known as secp256r1 (1.2.840.10045.3.1.7).
pub const P256: &[u8] = &[0x2a, 0x86, 0x48, 0xce, 0x3d, 3, 1, 7];
/// The P-384 curve, also known as secp384r1 (1.3.132.0.34).
pub const P384: &[u8] = &[0x2b, 0x81, 0x04, 0x00, 0x22];
/// The P-521 curve, also known as secp521r1 (1.3.132.0.35).
pub const P521: &[u8] = &[0x2b, 0x81, 0x04, 0x00, 0x23];
