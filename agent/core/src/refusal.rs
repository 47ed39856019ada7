//! The reasons for refusing a client, which the shell uses in log messages and metrics.

/// The reason why the core or the shell refused a client or a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RefusalCause {
    /// A limit on connections, handshakes or new sessions was reached.
    Connections,
    /// The TLS handshake failed, or the client's certificate was rejected.
    Tls,
    /// SASL authentication failed.
    Sasl,
    /// An `addauth` request failed, or the session password was wrong.
    Auth,
    /// The client has not authenticated with any of the required schemes.
    LoginRequired,
    /// A request exceeded `jute.maxbuffer` or the memory available for large requests.
    TooLarge,
    /// The client violated the protocol.
    Malformed,
    /// The handshake timed out, or a request waited too long.
    Late,
    /// The client is not reading its replies.
    Overflow,
    /// The client has seen a newer transaction than this server has.
    Ahead,
    /// This server cannot serve the client at the moment, but another server may be able to.
    Unavailable,
}

impl RefusalCause {
    pub const ALL: [RefusalCause; 11] = [
        RefusalCause::Connections,
        RefusalCause::Tls,
        RefusalCause::Sasl,
        RefusalCause::Auth,
        RefusalCause::LoginRequired,
        RefusalCause::TooLarge,
        RefusalCause::Malformed,
        RefusalCause::Late,
        RefusalCause::Overflow,
        RefusalCause::Ahead,
        RefusalCause::Unavailable,
    ];

    /// Returns the label that is used in log messages and metrics.
    pub fn name(self) -> &'static str {
        match self {
            RefusalCause::Connections => "connections",
            RefusalCause::Tls => "tls",
            RefusalCause::Sasl => "sasl",
            RefusalCause::Auth => "auth",
            RefusalCause::LoginRequired => "login_required",
            RefusalCause::TooLarge => "too_large",
            RefusalCause::Malformed => "malformed",
            RefusalCause::Late => "late",
            RefusalCause::Overflow => "overflow",
            RefusalCause::Ahead => "ahead",
            RefusalCause::Unavailable => "unavailable",
        }
    }
}
