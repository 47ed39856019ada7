//! Defines the errors that occur when loading or calling the Kerberos library.

use std::ffi::CStr;

/// An error from loading or calling the Kerberos library.
#[derive(Debug, thiserror::Error)]
pub enum GssError {
    /// The dynamic loader could not open the library, for the given reason.
    #[error("{0}")]
    Load(String),
    #[error("{} does not export {}", .library.to_string_lossy(), .symbol.to_string_lossy())]
    MissingSymbol { library: &'static CStr, symbol: &'static CStr },
    /// A GSSAPI call failed with this message, which is safe to log.
    #[error("{0}")]
    Status(String),
    #[error("krb5.conf cannot be read; run kinit to see the reason")]
    UnreadableConfig,
    #[error("a file name contains a null byte")]
    NullInFileName,
    #[error("the host name contains a null byte")]
    NullInHostName,
    #[error("the principal is not UTF-8")]
    PrincipalNotUtf8,
    #[error("the Kerberos handshake has not started")]
    HandshakeNotStarted,
    #[error("the message was replayed or arrived out of order")]
    OutOfSequence,
}
