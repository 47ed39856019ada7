//! Removes connections from the client table before a restart, and restores them in the new
//! process.

use std::os::fd::OwnedFd;

use super::Clients;
use super::conn::{Conn, OUTPUT_SOFT_BYTES, Place};
use super::framing::Framing;

impl Clients {
    /// Returns whether any external client is connected without TLS.
    pub fn has_plain_clients(&self) -> bool {
        self.iter().any(|(_, conn)| conn.place.tls().is_none() && !conn.is_internal)
    }

    /// Returns the reason why a connection's socket cannot be handed over to another process, if
    /// any.
    pub fn obstacle(&self, slot: u32) -> Option<&'static str> {
        let conn = self.get(slot)?;
        if conn.place.tls().is_some() {
            // rustls cannot export the state of a connection.
            Some("the connection uses TLS")
        } else if conn.is_internal {
            Some("the connection belongs to the admin port")
        } else if conn.pause.is_closing() {
            Some("the connection is closing")
        } else if conn.place.is_handed_off() {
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
    /// Check [`Clients::handover_obstacle`] first. The table's totals are not updated, so it must
    /// not serve clients afterward.
    pub fn take_out(&mut self, slot: u32) -> Option<(OwnedFd, Vec<u8>, Vec<u8>)> {
        let Conn { place, partial, queue, .. } = *self.slots.get_mut(slot as usize)?.take()?;
        let Place::Loop(stream) = place else { return None };
        Some((stream.into_socket().into(), partial, queue.rest().to_vec()))
    }

    /// Restores the state that a newly admitted connection had in the previous process. `counts`
    /// contains the time at which it was accepted and the number of frames received.
    pub fn continue_at(&mut self, slot: u32, input: Vec<u8>, output: &[u8], counts: (i64, u64)) {
        self.input_bytes += input.len();
        let conn = self.get_mut(slot).expect("the connection has just been admitted");
        (conn.accepted_wall_ms, conn.received) = counts;
        conn.framing = Framing::GREETED;
        conn.backlog = !input.is_empty();
        conn.partial = input;

        self.make_ready(slot);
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
