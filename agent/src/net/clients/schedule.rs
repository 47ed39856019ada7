//! Decides which client the event loop serves next.
//!
//! A *visit* handles the requests from one read of a connection. Clients whose recent visits were
//! cheap go first. A client whose next request has to wait for the core's write window is paused
//! and joins a second queue, so the rest of its backlog stays in its socket.

use super::ClientTable;
use super::pause::ReadPauseReason;
use super::threads::find_connection;

impl ClientTable {
    pub(super) fn schedule_read(&mut self, slot: u32) {
        let Some(conn) = self.slots.get_mut(slot as usize).and_then(Option::as_mut) else { return };
        if conn.has_work() && conn.io.enter_ready() {
            self.ready.push((slot, conn.generation), conn.expected_cost as usize);
        }
    }

    /// Returns the number of clients waiting to be served. All clients that have hung up count as
    /// one.
    pub fn ready_count(&self) -> usize {
        self.ready.len() + usize::from(!self.hung_up.is_empty())
    }

    /// Takes the next client to serve from the ready queue.
    pub fn pop_ready(&mut self) -> Option<u32> {
        loop {
            let client = self.ready.pop()?;
            if let Some(threads) = &mut self.threads {
                threads.unserved = threads.unserved.saturating_sub(1);
            }
            if let Some(conn) = find_connection(&mut self.slots, client) {
                conn.io.in_ready = false;
                return Some(client.0);
            }
        }
    }

    /// Pauses a client until it gets more output.
    pub fn wait_for_reply(&mut self, slot: u32, now_ms: i64) {
        self.pause_before_request(slot, ReadPauseReason::EarlierReply, now_ms);
    }

    /// Ends the pause of [`ClientTable::wait_for_reply`].
    #[inline]
    pub(super) fn on_output(&mut self, slot: u32) {
        if let Some(conn) = self.get_mut(slot)
            && conn.pause.contains(ReadPauseReason::EarlierReply)
        {
            conn.pause.remove(ReadPauseReason::EarlierReply);
            self.schedule_read(slot);
        }
    }

    /// Pauses a client until [`ClientTable::pop_writer`] returns it. `cost` is the expected cost of
    /// the writes that it has sent.
    pub fn wait_for_window(&mut self, slot: u32, cost: usize, now_ms: i64) {
        let Some(generation) = self.get(slot).map(|conn| conn.generation) else { return };
        self.writers.push((slot, generation), cost);
        self.pause_before_request(slot, ReadPauseReason::WriteWindow, now_ms);
    }

    /// Pauses a client until [`ClientTable::resume_audited_writers`] is called.
    pub fn wait_for_audit_log(&mut self, slot: u32, now_ms: i64) {
        self.begin_audit_wait(slot, now_ms);
        self.pause_before_request(slot, ReadPauseReason::AuditLog, now_ms);
    }

    /// Ends the pauses of [`ClientTable::wait_for_audit_log`].
    pub fn resume_audited_writers(&mut self) {
        for client in self.liveness.monitored() {
            if let Some(conn) = find_connection(&mut self.slots, client) {
                conn.pause.remove(ReadPauseReason::AuditLog);
                self.schedule_read(client.0);
            }
        }
    }

    fn pause_before_request(&mut self, slot: u32, reason: ReadPauseReason, now_ms: i64) {
        let Some(conn) = self.slots.get_mut(slot as usize).and_then(Option::as_mut) else { return };
        conn.pause.insert(reason);
        conn.pause.begin_wait(now_ms);
        // The request has been received, so it must not keep other large requests out.
        self.large_bytes -= std::mem::take(&mut conn.large_bytes) as usize;
        self.monitor_liveness(slot);
    }

    /// Records that the core has paused a client because too many requests are in progress.
    pub fn begin_wait(&mut self, slot: u32, now_ms: i64) {
        if let Some(conn) = self.get_mut(slot) {
            conn.pause.begin_wait(now_ms);
        }
    }

    /// Returns how long a client's next request was paused, if it was.
    #[inline]
    pub fn take_waited_ms(&mut self, slot: u32, now_ms: i64) -> Option<i64> {
        self.get_mut(slot)?.pause.take_waited_ms(now_ms)
    }

    #[inline]
    pub fn has_waiting_writers(&self) -> bool {
        !self.writers.is_empty()
    }

    /// Returns whether a client that is waiting for the write window may continue.
    ///
    /// The window is ignored when memory for input runs low, because clients would otherwise be
    /// disconnected for requests that the server has chosen not to handle.
    pub fn has_due_writer(&self, is_window_full: bool) -> bool {
        self.has_waiting_writers() && (!is_window_full || self.is_input_memory_low())
    }

    /// Resumes the next client that is waiting for the write window, unless it has disconnected.
    /// The caller must serve it immediately.
    pub fn pop_writer(&mut self) -> Option<u32> {
        let client = self.writers.pop()?;
        find_connection(&mut self.slots, client)?.pause.remove(ReadPauseReason::WriteWindow);
        Some(client.0)
    }

    /// Removes the clients that are no longer waiting from the queue for the write window.
    pub(super) fn remove_resumed_writers(&mut self) {
        self.writers.retain(|&client| {
            find_connection(&mut self.slots, client)
                .is_some_and(|conn| conn.pause.contains(ReadPauseReason::WriteWindow))
        });
    }

    pub fn is_input_memory_low(&self) -> bool {
        self.input_bytes > self.input_total_max / 2
    }
}
