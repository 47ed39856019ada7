//! Defines the errors that occur when loading or calling the Kerberos library.

use std::ffi::CStr;
use std::fmt;

/// An error from loading or calling the Kerberos library.
#[derive(Debug)]
pub enum GssError {
    /// The dynamic loader could not open the library, for the given reason.
    Load(String),
    MissingSymbol {
        library: &'static CStr,
        symbol: &'static CStr,
    },
    /// A GSSAPI call failed with this message, which is safe to log.
    Status(String),
    UnreadableConfig,
    NullInFileName,
    NullInHostName,
    PrincipalNotUtf8,
    HandshakeNotStarted,
    OutOfSequence,
}

impl fmt::Display for GssError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            GssError::Load(message) | GssError::Status(message) => f.write_str(message),
            GssError::MissingSymbol { library, symbol } => write!(
                f,
                "{} does not export {}",
                library.to_string_lossy(),
                symbol.to_string_lossy()
            ),
            GssError::UnreadableConfig => {
                f.write_str("krb5.conf cannot be read; run kinit to see the reason")
            }
            GssError::NullInFileName => f.write_str("a file name contains a null byte"),
            GssError::NullInHostName => f.write_str("the host name contains a null byte"),
            GssError::PrincipalNotUtf8 => f.write_str("the principal is not UTF-8"),
            GssError::HandshakeNotStarted => f.write_str("the Kerberos handshake has not started"),
            GssError::OutOfSequence => {
                f.write_str("the message was replayed or arrived out of order")
            }
        }
    }
}

impl std::error::Error for GssError {}
