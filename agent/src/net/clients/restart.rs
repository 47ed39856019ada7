//! Removes connections from the client table before a restart, and restores them in the new
//! process.

use std::os::fd::OwnedFd;

use super::ClientTable;
use super::conn::{ClientConnection, OUTPUT_SOFT_BYTES, SocketOwner};
use super::framing::FrameDecoder;

impl ClientTable {
    /// Returns whether any external client is connected without TLS.
    pub fn has_plain_clients(&self) -> bool {
        self.iter().any(|(_, conn)| conn.owner.tls_version().is_none() && !conn.is_internal)
    }

    /// Returns the reason why a connection's socket cannot be handed over to another process, if
    /// any.
    pub fn handover_obstacle(&self, slot: u32) -> Option<&'static str> {
        let conn = self.get(slot)?;
        if conn.owner.tls_version().is_some() {
            // rustls cannot export the state of a connection.
            Some("the connection uses TLS")
        } else if conn.is_internal {
            Some("the connection belongs to the admin port")
        } else if conn.pause.is_closing() {
            Some("the connection is closing")
        } else if conn.owner.is_handed_off() {
            Some("a network thread still owns the connection")
        } else if !conn.framing.is_at_frame() {
            Some("a request is still in progress")
        } else if conn.queue.len() > OUTPUT_SOFT_BYTES {
            Some("the client is not reading its replies")
        } else {
            None
        }
    }

    /// Removes a connection, and returns its socket, unprocessed input and unsent output.
    ///
    /// Check [`ClientTable::handover_obstacle`] first. The table's totals are not updated, so it
    /// must not serve clients afterward.
    pub fn take_for_handover(&mut self, slot: u32) -> Option<(OwnedFd, Vec<u8>, Vec<u8>)> {
        let ClientConnection { owner, input, queue, .. } =
            *self.slots.get_mut(slot as usize)?.take()?;
        let SocketOwner::EventLoop(stream) = owner else { return None };
        Some((stream.into_socket().into(), input, queue.unsent().to_vec()))
    }

    /// Restores the state that a newly admitted connection had in the previous process. `counts`
    /// contains the time at which it was accepted and the number of frames received.
    pub fn restore_connection(
        &mut self,
        slot: u32,
        input: Vec<u8>,
        output: &[u8],
        counts: (i64, u64),
    ) {
        self.input_bytes += input.len();
        let conn = self.get_mut(slot).expect("the connection has just been admitted");
        (conn.accepted_wall_ms, conn.frames_received) = counts;
        conn.framing = FrameDecoder::CONNECTED;
        conn.has_backlog = !input.is_empty();
        conn.input = input;

        self.schedule_read(slot);
        if !output.is_empty() {
            self.send(slot, output);
        }
    }

    /// Marks a connection whose other end is in this process.
    pub fn set_internal(&mut self, slot: u32) {
        if let Some(conn) = self.get_mut(slot) {
            conn.is_internal = true;
        }
    }
}
