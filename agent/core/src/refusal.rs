//! Why a client is refused. The core and the shell both name a cause; the shell logs and counts it.

/// A kind of refusal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    /// A limit on connections, handshakes or new sessions.
    Connections,
    /// Its TLS handshake or its certificate.
    Tls,
    /// Its login by SASL.
    Sasl,
    /// Its `addauth`, or the password of its session.
    Auth,
    /// It has no identity of a scheme that is enforced.
    LoginRequired,
    /// A request above `jute.maxbuffer`, or beyond the memory for large ones.
    TooLarge,
    /// It does not follow the protocol.
    Malformed,
    /// It is too late with its handshake, or its request has waited too long.
    Late,
    /// It does not read its replies.
    Overflow,
    /// It has seen a newer txn than this server has.
    Ahead,
    /// This server cannot serve it now; another one may.
    Unavailable,
}

impl Cause {
    /// All of them.
    pub const ALL: [Cause; 11] = [
        Cause::Connections,
        Cause::Tls,
        Cause::Sasl,
        Cause::Auth,
        Cause::LoginRequired,
        Cause::TooLarge,
        Cause::Malformed,
        Cause::Late,
        Cause::Overflow,
        Cause::Ahead,
        Cause::Unavailable,
    ];

    /// Its name in the log and in metrics.
    pub fn name(self) -> &'static str {
        match self {
            Cause::Connections => "connections",
            Cause::Tls => "tls",
            Cause::Sasl => "sasl",
            Cause::Auth => "auth",
            Cause::LoginRequired => "login_required",
            Cause::TooLarge => "too_large",
            Cause::Malformed => "malformed",
            Cause::Late => "late",
            Cause::Overflow => "overflow",
            Cause::Ahead => "ahead",
            Cause::Unavailable => "unavailable",
        }
    }
}
