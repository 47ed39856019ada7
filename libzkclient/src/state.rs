//! The states of a session, and the events for watchers.

/// The state of a session. The numbers are those of Apache's C client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(i32)]
pub enum State {
    /// Opened, and no server was tried yet.
    NotConnected = 999,
    /// Between two attempts to connect.
    Disconnected = 0,
    /// A connection is being made.
    Connecting = 1,
    /// Connected, but the server has not confirmed the session yet.
    Associating = 2,
    /// The session is established.
    Connected = 3,
    /// Connected to a server that has lost its quorum: it answers reads.
    ReadOnly = 5,
    /// The server has ended the session: ephemerals and watches are gone. Final, unless `recreate`
    /// is set.
    Expired = -112,
    /// The server refused an identity. Final.
    AuthFailed = -113,
    /// Closed by its user. Final.
    Closed = -116,
}

impl State {
    /// Whether requests are sent in this state.
    pub fn is_connected(self) -> bool {
        matches!(self, State::Connected | State::ReadOnly)
    }

    /// Whether no other state can follow.
    pub fn is_final(self) -> bool {
        matches!(self, State::Expired | State::AuthFailed | State::Closed)
    }

    /// The name for logs.
    pub fn name(self) -> &'static str {
        match self {
            State::NotConnected => "not connected",
            State::Disconnected => "disconnected",
            State::Connecting => "connecting",
            State::Associating => "associating",
            State::Connected => "connected",
            State::ReadOnly => "connected read-only",
            State::Expired => "expired",
            State::AuthFailed => "auth failed",
            State::Closed => "closed",
        }
    }
}

impl std::fmt::Display for State {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}

/// What happened to a znode that was watched, or to the session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WatchEvent {
    /// A znode has changed.
    Node {
        /// What happened, see `zk_wire::watch::event`.
        kind: i32,
        /// The path, without the chroot.
        path: String,
        /// The zxid of the change; -1 if the server sends none, as for events that were missed
        /// while disconnected.
        zxid: i64,
    },
    /// The session's state has changed. No events arrive while it is disconnected; missed ones
    /// arrive after it reconnects.
    Session(State),
}
