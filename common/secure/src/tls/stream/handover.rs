//! Saves a server's stream for another process, and continues a saved stream.
//!
//! Saving consumes the stream and adopting consumes the saved state, so the keys always have one
//! user. Ciphertext that was waiting for the socket is kept as it is, and never encrypted again.

use super::{ReadState, TlsStream};
use crate::tls::engine::TlsRecordEngine;
use crate::tls::record_layer::SavedRecordLayer;
use crate::tls::stats::HandshakeTracker;

/// The state of an open connection, which [`TlsServer::adopt`] continues.
///
/// It contains the session keys. Never write it to a file, and never adopt it twice.
///
/// [`TlsServer::adopt`]: crate::tls::TlsServer::adopt
#[derive(PartialEq, Eq)]
pub struct SavedTlsStream {
    pub records: SavedRecordLayer,
    pub buffers: SavedTlsBuffers,
}

/// The data that a saved connection had not delivered yet.
#[derive(Default, PartialEq, Eq)]
pub struct SavedTlsBuffers {
    /// Ciphertext that has been received but not decrypted.
    pub received: Vec<u8>,
    /// Decrypted data that has not been read.
    pub plaintext: Vec<u8>,
    /// Ciphertext that the socket has not accepted.
    pub unsent: Vec<u8>,
    /// The number of unwritten bytes in the current frame.
    pub frame_bytes_left: usize,
}

impl std::fmt::Debug for SavedTlsStream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SavedTlsStream").field("records", &self.records).finish_non_exhaustive()
    }
}

impl TlsStream {
    /// Ends the use of this stream, and returns the state with which another process can continue
    /// it. The stream must come from [`TlsServer::open_for_handover`] or [`TlsServer::adopt`].
    ///
    /// # Errors
    ///
    /// Returns the reason if the connection must be closed instead.
    ///
    /// [`TlsServer::open_for_handover`]: crate::tls::TlsServer::open_for_handover
    /// [`TlsServer::adopt`]: crate::tls::TlsServer::adopt
    #[doc(hidden)]
    pub fn save(self) -> Result<SavedTlsStream, &'static str> {
        if !self.is_open() || self.has_closed || !matches!(self.read_state, ReadState::Open) {
            return Err("the TLS connection is not open");
        }
        let buffers = SavedTlsBuffers {
            received: self.received.as_slice().to_vec(),
            plaintext: self.plaintext.as_slice().to_vec(),
            unsent: self.unsent.as_slice().to_vec(),
            frame_bytes_left: self.frame_bytes_left,
        };
        Ok(SavedTlsStream { records: self.engine.save()?, buffers })
    }

    pub(in crate::tls) fn adopted(engine: TlsRecordEngine, buffers: &SavedTlsBuffers) -> TlsStream {
        let mut stream = TlsStream::new(engine, None, HandshakeTracker::finished());
        stream.received.push(&buffers.received);
        stream.plaintext.push(&buffers.plaintext);
        stream.unsent.push(&buffers.unsent);
        stream.frame_bytes_left = buffers.frame_bytes_left;
        stream.needs_input = buffers.received.is_empty();
        stream
    }
}

#[cfg(test)]
mod tests;
