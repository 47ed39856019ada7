//! Defines the client connection counters that are exported as metrics.

/// Client connection statistics since startup or since the last reset.
#[derive(Clone, Copy, Debug, Default)]
pub struct ConnectionCounters {
    /// Connections refused immediately or during the handshake.
    pub rejected: u64,
    /// Connections closed by the client or by a network failure.
    pub dropped: u64,
    /// Connections closed because the handshake timed out.
    pub handshake_late: u64,
    /// Connections closed for exceeding the limit on large requests or on incomplete input.
    pub large_rejected: u64,
    /// Connections closed because the client did not read its replies.
    pub output_overflows: u64,
    /// Frames and four-letter words received.
    pub packets_received: u64,
    /// Four-letter words answered.
    pub words_answered: u64,
    /// Connections refused because too many TLS handshakes were in progress.
    pub handshakes_exceeded: u64,
    /// Plaintext connections from this host to a port that also accepts TLS.
    pub plain_local: u64,
    /// Plaintext connections from other hosts to a port that also accepts TLS.
    pub plain_remote: u64,
    pub bytes_received: u64,
    /// Bytes written to sockets or queued for writing.
    pub bytes_sent: u64,
}

/// The bytes that one connection has transferred through this process, without TLS overhead.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ByteCounts {
    pub received: u64,
    /// Bytes written to the socket or queued for writing.
    pub sent: u64,
}

impl ByteCounts {
    pub fn total(self) -> u64 {
        self.received + self.sent
    }
}
