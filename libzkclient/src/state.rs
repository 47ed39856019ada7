//! Defines the session states and the events that watchers receive.

use zk_wire::watch::event;

/// The state of a session. The numeric values match ZooKeeper's C client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(i32)]
pub enum State {
    /// The client has been opened, but has not tried to connect yet.
    NotConnected = 999,
    /// The client is waiting between two connection attempts.
    Disconnected = 0,
    /// The client is connecting to a server.
    Connecting = 1,
    /// The connection is open, but the server has not confirmed the session yet.
    Associating = 2,
    /// The session is established.
    Connected = 3,
    /// The client is connected to a server that has lost its quorum and only serves reads.
    ReadOnly = 5,
    /// The session has expired, and its ephemeral znodes and watches have been removed. This state
    /// is final unless `recreate` is set.
    Expired = -112,
    /// Authentication failed. This state is final.
    AuthFailed = -113,
    /// The application closed the session. This state is final.
    Closed = -116,
}

impl State {
    /// Returns whether requests can be sent in this state.
    pub fn is_connected(self) -> bool {
        matches!(self, State::Connected | State::ReadOnly)
    }

    /// Returns whether the session has ended.
    pub fn is_final(self) -> bool {
        matches!(self, State::Expired | State::AuthFailed | State::Closed)
    }

    /// Returns the name of the state as it appears in log messages.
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

/// A notification about a watched znode or about the session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WatchEvent {
    /// A znode has changed.
    Node {
        /// The protocol's event type code. Use [`WatchEvent::kind`] to get it as an enum.
        kind: i32,
        /// The path, without the chroot.
        path: String,
        /// The zxid of the change, or -1 if the server did not send one. For example, events that
        /// were missed while disconnected have no zxid.
        zxid: i64,
    },
    /// The session state has changed. No znode events arrive while the client is disconnected.
    /// One-time watches report missed changes after it reconnects.
    Session(State),
}

/// The kind of a [`WatchEvent`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum EventKind {
    /// The znode was created.
    Created,
    /// The znode was deleted.
    Deleted,
    /// The znode's data was set.
    DataChanged,
    /// A child of the znode was created or deleted. A recursive watch receives an event for the
    /// child instead.
    ChildrenChanged,
    /// The session has entered this state.
    Session(State),
    /// An event type that the protocol does not define. The library never delivers such an event.
    Unknown(i32),
}

impl WatchEvent {
    /// Returns the kind of this event.
    pub fn kind(&self) -> EventKind {
        match self {
            WatchEvent::Node { kind: event::CREATED, .. } => EventKind::Created,
            WatchEvent::Node { kind: event::DELETED, .. } => EventKind::Deleted,
            WatchEvent::Node { kind: event::DATA_CHANGED, .. } => EventKind::DataChanged,
            WatchEvent::Node { kind: event::CHILDREN_CHANGED, .. } => EventKind::ChildrenChanged,
            WatchEvent::Node { kind, .. } => EventKind::Unknown(*kind),
            WatchEvent::Session(state) => EventKind::Session(*state),
        }
    }

    /// Returns the znode's path without the chroot, or `None` for a session event.
    pub fn path(&self) -> Option<&str> {
        match self {
            WatchEvent::Node { path, .. } => Some(path),
            WatchEvent::Session(_) => None,
        }
    }
}

impl std::fmt::Display for WatchEvent {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let path = self.path().unwrap_or_default();
        match self.kind() {
            EventKind::Created => write!(f, "{path} was created"),
            EventKind::Deleted => write!(f, "{path} was deleted"),
            EventKind::DataChanged => write!(f, "the data of {path} changed"),
            EventKind::ChildrenChanged => write!(f, "the children of {path} changed"),
            EventKind::Session(state) => write!(f, "session: {state}"),
            EventKind::Unknown(kind) => write!(f, "event {kind} of {path}"),
        }
    }
}
