//! The kinds of behavior that a simulated client can have.

/// The workload of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientWorkload {
    /// Sends all kinds of requests.
    All,
    /// Sends only reads and syncs. With no write to time out, the client can stay connected to a
    /// leader that has lost its quorum.
    Reads,
    /// Mirrors the tree using a persistent watch.
    Mirrors,
    /// Only creates znodes named after call numbers, and accepts a server whose state was rolled
    /// back.
    Appends,
}

/// The reconnection behavior of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReconnectStyle {
    /// Reconnects rarely and keeps incrementing its xids.
    Rare,
    /// Reconnects often and restarts its xids on each connection.
    ResetsXids,
    /// Reconnects often and sends requests without waiting for the handshake response.
    Eager,
}
