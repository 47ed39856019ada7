//! Object identifiers, as the bodies of their elements.

/// RSA keys: 1.2.840.113549.1.1.1.
pub const RSA: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 1];
/// RSA keys for RSASSA-PSS only: 1.2.840.113549.1.1.10.
pub const RSA_PSS: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 10];
/// Keys on elliptic curves: 1.2.840.10045.2.1.
pub const EC: &[u8] = &[0x2a, 0x86, 0x48, 0xce, 0x3d, 2, 1];
/// Ed25519: 1.3.101.112.
pub const ED25519: &[u8] = &[0x2b, 0x65, 0x70];
/// The curve P-256, or secp256r1: 1.2.840.10045.3.1.7.
pub const P256: &[u8] = &[0x2a, 0x86, 0x48, 0xce, 0x3d, 3, 1, 7];
/// The curve P-384, or secp384r1: 1.3.132.0.34.
pub const P384: &[u8] = &[0x2b, 0x81, 0x04, 0x00, 0x22];
/// The curve P-521, or secp521r1: 1.3.132.0.35.
pub const P521: &[u8] = &[0x2b, 0x81, 0x04, 0x00, 0x23];
