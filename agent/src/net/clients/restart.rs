//! Removes connections from the client table before a restart, and restores them in the new
//! process.

use std::os::fd::OwnedFd;

use super::ClientTable;
use super::conn::{ClientConnection, OUTPUT_SOFT_BYTES, SocketOwner};
use super::framing::{FrameDecoder, XidWidth};
use super::readmission::{ReadmittedTls, SavedClientTls};

/// A connection that has been removed from the table.
pub struct DetachedClient {
    pub socket: OwnedFd,
    /// Input that has been read but not handled.
    pub input: Vec<u8>,
    /// Output that has been neither written nor encrypted.
    pub output: Vec<u8>,
    pub tls: Option<SavedClientTls>,
}

impl ClientTable {
    /// Returns whether any external client is connected.
    pub fn has_external_clients(&self) -> bool {
        self.iter().any(|(_, conn)| !conn.is_internal)
    }

    /// Returns the reason why a connection's socket cannot be handed over to another process, if
    /// any.
    pub fn handover_obstacle(&self, slot: u32) -> Option<&'static str> {
        let conn = self.get(slot)?;
        if conn.is_internal {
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

    /// Removes a connection, so that this process can no longer use its socket or its keys.
    ///
    /// Check [`ClientTable::handover_obstacle`] first. The table's totals are not updated, so it
    /// must not serve clients afterward.
    ///
    /// # Errors
    /// Closes the connection and returns the reason if its TLS state cannot be saved.
    pub fn take_for_handover(&mut self, slot: u32) -> Result<DetachedClient, &'static str> {
        let conn = self.slots[slot as usize].take().expect("the caller passes an occupied slot");
        let ClientConnection { owner, input, queue, certificate, .. } = *conn;
        let SocketOwner::EventLoop(stream) = owner else {
            unreachable!("slot {slot} is handed off, which is an obstacle")
        };
        let (socket, tls) = stream.into_parts();
        let tls = match tls {
            Some(tls) => Some(SavedClientTls { stream: tls.save()?, certificate }),
            None => None,
        };
        Ok(DetachedClient { socket: socket.into(), input, output: queue.unsent().to_vec(), tls })
    }

    /// Restores the state that a newly admitted connection had in the previous process. `counts`
    /// contains the time at which it was accepted and the number of frames received.
    pub fn restore_connection(
        &mut self,
        slot: u32,
        input: Vec<u8>,
        output: &[u8],
        tls: Option<ReadmittedTls>,
        counts: (i64, u64),
        width: XidWidth,
    ) {
        self.input_bytes += input.len();
        let conn = self.slots[slot as usize].as_mut().expect("the connection was just admitted");
        (conn.accepted_wall_ms, conn.frames_received) = counts;
        conn.framing = FrameDecoder::connected(width);
        conn.has_backlog = !input.is_empty();
        conn.input = input;

        if let Some(ReadmittedTls { stream, certificate }) = tls {
            // Data that the TLS layer has buffered will not trigger an event.
            conn.io.readable = true;
            conn.certificate = certificate.map(|certificate| self.certificates.add(certificate));
            conn.owner.stream().expect("a new socket has no thread").set_tls(Box::new(stream));
            self.schedule_flush(slot);
        }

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
