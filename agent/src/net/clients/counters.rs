//! Counters about clients, for operators.

/// Counters about clients since the start, or since they were reset.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counters {
    /// Connections refused at accept or at the handshake.
    pub rejected: u64,
    /// Connections that the client or the network ended.
    pub dropped: u64,
    /// Connections closed because no handshake came in time.
    pub handshake_late: u64,
    /// Connections closed because of the limits of large requests or of unfinished input.
    pub large_rejected: u64,
    /// Connections closed because they didn't read their output.
    pub output_overflows: u64,
    /// Frames and four-letter words received.
    pub packets_received: u64,
    /// Answers to four-letter words.
    pub words_answered: u64,
    /// Connections refused because too many TLS handshakes were under way.
    pub handshakes_exceeded: u64,
    /// Clients on this host that chose plain text on a port that also takes TLS.
    pub plain_local: u64,
    /// Those on other hosts.
    pub plain_remote: u64,
    pub bytes_received: u64,
    /// Bytes handed to the kernel or queued for it.
    pub bytes_sent: u64,
}
