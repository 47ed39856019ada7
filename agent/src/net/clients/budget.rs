//! Prevents unread replies, including kernel socket buffers, from exceeding the memory limit.
//!
//! Unread replies have a share of the limit, which a large tree reduces. They may exceed it while
//! memory is free. The budget is exhausted only if they do so and the server is near its limit.
//!
//! When the budget is exhausted, the server handles no requests until clients have read some of
//! their replies. If that takes too long, it disconnects the clients with the most unread data.
//! Their sessions survive. A server without a memory limit has no budget and measures nothing.

use std::cmp::Reverse;
use std::os::fd::AsFd;

use nix::sys::socket::{setsockopt, sockopt};
use zk_core::trouble::Trouble;

use super::io_thread::ClientSlotId;
use super::threads::find_connection;
use super::{ClientTable, NetworkThreads};
use crate::sys::heap;
use crate::sys::socket_memory::{self, SOCKET_UNSENT_BYTES_MAX};

/// A socket is measured only if it may hold this many bytes, so small replies need no system call.
const TRACKED_BYTES_MIN: u16 = 16 << 10;
/// The number of newly tracked clients that triggers a measurement. The limit keeps measurements
/// short.
const NEWLY_TRACKED_MAX: usize = 256;
/// The share is divided into this many steps, and a measurement is also due after each step.
const STEPS_PER_SHARE: usize = 16;
/// The time between two measurements while the budget is exhausted.
const CHECK_INTERVAL_MS: i64 = 5;
/// Clients are disconnected after this many checks. Counting checks instead of time avoids
/// blaming clients for a stall of the server.
const CHECKS_MAX: u32 = 50;
/// The lower limit that applies for [`OVERLOAD_MS`] after a disconnection. Without it, a large
/// number of slow readers would delay all other clients for many seconds.
const OVERLOAD_CHECKS_MAX: u32 = 4;
const OVERLOAD_MS: i64 = 1000;
/// With network threads, a reply passes through the loop's queue, a mailbox and the thread's queue.
/// The allocator cannot reuse memory between them, so the share is divided by this number.
const COPIES_WITH_THREADS: usize = 3;

/// The memory limits for client sockets. They include kernel buffers, because cgroup v2 charges
/// those to the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SocketMemoryLimits {
    /// The memory limit of the whole server.
    pub limit_bytes: usize,
    /// The share that the unread replies of all clients may use even if memory is scarce.
    pub unread_bytes: usize,
    /// The receive buffer size for each client, or `None` to let the kernel size it.
    pub receive_buffer_bytes: Option<usize>,
}

impl SocketMemoryLimits {
    /// Takes the tree's memory beyond half of the limit from the share, down to a quarter of it.
    fn beside_tree(self, tree_bytes: usize) -> SocketMemoryLimits {
        let taken_bytes = tree_bytes.saturating_sub(self.limit_bytes / 2);
        let unread_bytes = self.unread_bytes.saturating_sub(taken_bytes).max(self.unread_bytes / 4);
        SocketMemoryLimits { unread_bytes, ..self }
    }

    fn step_bytes(self) -> usize {
        self.unread_bytes / STEPS_PER_SHARE
    }

    /// Returns the total memory usage above which unread replies are limited to their share.
    fn pause_threshold_bytes(self) -> usize {
        self.limit_bytes / 4 * 3
    }

    /// Returns the total memory usage above which waiting for slow readers is too risky.
    fn critical_threshold_bytes(self) -> usize {
        self.limit_bytes / 8 * 7
    }

    /// Returns the total memory usage at which no more slow readers need to be disconnected.
    fn recovery_target_bytes(self) -> usize {
        self.limit_bytes / 8 * 5
    }

    /// Returns whether the share could be exceeded before the next measurement.
    fn is_share_used(self, unread_bytes: usize) -> bool {
        unread_bytes + self.step_bytes() > self.unread_bytes
    }

    /// Returns whether requests must wait.
    fn is_exhausted(self, usage: MemoryUsage) -> bool {
        self.is_share_used(usage.unread_bytes) && usage.total_bytes > self.pause_threshold_bytes()
    }

    /// Returns whether clients must be disconnected without time to catch up.
    fn is_critical(self, usage: MemoryUsage) -> bool {
        usage.unread_bytes > 2 * self.unread_bytes
            && usage.total_bytes > self.critical_threshold_bytes()
    }

    /// Returns how much to free so that the budget is not exhausted again immediately.
    fn excess_bytes(self, usage: MemoryUsage) -> usize {
        let unread_excess = usage.unread_bytes.saturating_sub(self.unread_bytes / 2);
        unread_excess.min(usage.total_bytes.saturating_sub(self.recovery_target_bytes()))
    }
}

/// The result of a measurement.
#[derive(Clone, Copy, Debug)]
struct MemoryUsage {
    /// The unread replies that count toward the share.
    unread_bytes: usize,
    /// The memory of the process and its sockets. It is 0 unless the share is used up.
    total_bytes: usize,
}

/// The accounting of unread replies under a memory limit.
#[derive(Debug, Default)]
pub(super) struct OutputBudget {
    /// The socket memory limits, or `None` if the server has no memory limit.
    bounds: Option<SocketMemoryLimits>,
    tree_bytes: usize,
    /// Every client whose `unread_estimate_bytes` has reached [`TRACKED_BYTES_MIN`].
    tracked: Vec<ClientReplyBacklog>,
    /// The number of clients that remained tracked after the last measurement.
    still_tracked: usize,
    /// The number of bytes sent to all clients since the last measurement.
    unmeasured_bytes: usize,
    /// The amount of unread replies at the last measurement.
    unread_bytes: usize,
    /// The largest amount of unread replies since the heap was last trimmed.
    peak_unread_bytes: usize,
    is_exhausted: bool,
    /// The number of consecutive checks that have found the budget exhausted.
    failed_checks: u32,
    next_check_ms: i64,
    overloaded_until_ms: i64,
}

/// A client's unread replies at the last measurement.
#[derive(Clone, Copy, Debug)]
struct ClientReplyBacklog {
    id: ClientSlotId,
    /// The output in the server's memory, including the sent part of an unfinished reply.
    queued_bytes: usize,
    kernel_bytes: usize,
}

impl OutputBudget {
    /// Returns the time at which [`ClientTable::check_budget`] is due.
    pub fn deadline_ms(&self) -> Option<i64> {
        self.is_exhausted.then_some(self.next_check_ms)
    }

    /// Returns whether the server has a memory limit.
    pub fn is_limited(&self) -> bool {
        self.bounds.is_some()
    }

    #[inline]
    fn current_bounds(&self) -> Option<SocketMemoryLimits> {
        self.bounds.map(|bounds| bounds.beside_tree(self.tree_bytes))
    }

    /// Trims the heap as a large backlog shrinks. Otherwise, freed replies would count as used.
    fn release_freed_memory(&mut self, unread_bytes: usize, bounds: SocketMemoryLimits) {
        self.peak_unread_bytes = self.peak_unread_bytes.max(unread_bytes);
        let freed_bytes = self.peak_unread_bytes - unread_bytes;
        let freed_bytes_min =
            if self.is_exhausted { bounds.step_bytes() } else { bounds.unread_bytes / 2 };
        if self.peak_unread_bytes > bounds.unread_bytes && freed_bytes >= freed_bytes_min {
            heap::trim();
            self.peak_unread_bytes = unread_bytes;
        }
    }

    /// Limits the kernel buffers of a client's socket. The socket remains usable if that fails.
    pub fn limit_buffers(&self, socket: &impl AsFd) {
        let Some(bounds) = self.bounds else { return };
        let _ = socket_memory::limit_unsent(socket, SOCKET_UNSENT_BYTES_MAX);
        if let Some(bytes) = bounds.receive_buffer_bytes {
            // The kernel doubles the value.
            let _ = setsockopt(socket, sockopt::RcvBuf, &(bytes / 2));
        }
    }
}

impl ClientTable {
    /// Applies a new memory limit. Sockets on network threads keep their buffer sizes.
    pub fn bound_sockets(&mut self, mut bounds: Option<SocketMemoryLimits>) {
        if let Some(bounds) = &mut bounds
            && self.threads.is_some()
        {
            bounds.unread_bytes /= COPIES_WITH_THREADS;
        }
        if self.budget.bounds == bounds {
            return;
        }
        self.budget.bounds = bounds;
        self.budget.is_exhausted = false;
        for stream in self.slots.iter_mut().flatten().filter_map(|conn| conn.owner.stream()) {
            self.budget.limit_buffers(stream.socket());
        }
    }

    /// Records how much memory the tree uses, and therefore cannot be used for replies.
    #[inline]
    pub fn set_tree_bytes(&mut self, bytes: usize) {
        self.budget.tree_bytes = bytes;
    }

    /// Returns whether all requests must wait until clients have read some of their replies.
    #[inline]
    pub fn is_budget_exhausted(&self) -> bool {
        self.budget.is_exhausted
    }

    /// Resumes serving once clients have read enough replies. Disconnects slow readers if the
    /// budget stays exhausted for too long.
    #[inline]
    pub fn check_budget(&mut self, now_ms: i64) {
        let Some(bounds) = self.budget.current_bounds() else { return };
        // Replies beyond the share must make room if the tree grows, even without new output.
        let may_exceed_share =
            self.budget.is_exhausted || bounds.is_share_used(self.budget.unread_bytes);
        if !may_exceed_share || now_ms < self.budget.next_check_ms {
            return;
        }
        let usage = self.measure_usage(bounds);
        if !self.budget.is_exhausted {
            // This state can last, so check less often if there are many sockets to measure.
            let intervals = 1 + self.budget.tracked.len() / NEWLY_TRACKED_MAX;
            self.budget.next_check_ms = now_ms + CHECK_INTERVAL_MS * intervals as i64;
            return;
        }
        self.budget.next_check_ms = now_ms + CHECK_INTERVAL_MS;
        self.budget.failed_checks += 1;
        let is_overloaded = now_ms < self.budget.overloaded_until_ms;
        let checks_max = if is_overloaded { OVERLOAD_CHECKS_MAX } else { CHECKS_MAX };
        if self.budget.failed_checks > checks_max {
            self.budget.overloaded_until_ms = now_ms + OVERLOAD_MS;
            self.disconnect_slow_readers(bounds.excess_bytes(usage));
        }
    }

    /// Accounts for output that was just queued or written. This may disconnect any client.
    #[inline]
    pub(super) fn charge_output(&mut self, slot: u32, bytes: usize) {
        if let Some(bounds) = self.budget.current_bounds() {
            self.track_output(slot, bytes, bounds);
        }
    }

    fn track_output(&mut self, slot: u32, bytes: usize, bounds: SocketMemoryLimits) {
        let Some(conn) = self.get_mut(slot) else { return };
        let previous = conn.unread_estimate_bytes;
        conn.unread_estimate_bytes = previous.saturating_add(bytes.try_into().unwrap_or(u16::MAX));
        if previous < TRACKED_BYTES_MIN && conn.unread_estimate_bytes >= TRACKED_BYTES_MIN {
            let id = (slot, conn.generation);
            self.budget.tracked.push(ClientReplyBacklog { id, queued_bytes: 0, kernel_bytes: 0 });
        }
        self.budget.unmeasured_bytes += bytes;
        let is_due = self.budget.unmeasured_bytes >= bounds.step_bytes()
            || self.budget.tracked.len() >= 2 * self.budget.still_tracked + NEWLY_TRACKED_MAX;
        if is_due {
            if self.threads.is_some() {
                // Hand a burst over in parts, so that it is never in memory three times.
                self.flush_dirty();
            }
            // Watch events and replies to earlier requests arrive even while no request is read.
            let usage = self.measure_usage(bounds);
            if bounds.is_critical(usage) {
                self.disconnect_slow_readers(bounds.excess_bytes(usage));
            }
        }
    }

    /// Measures the memory in use, and records whether the budget is exhausted.
    fn measure_usage(&mut self, bounds: SocketMemoryLimits) -> MemoryUsage {
        let (_, queued_bytes) = self.buffered_bytes();
        let budget = &mut self.budget;
        let mut longest_queue = 0;
        let mut retained_bytes = 0;
        budget.tracked.retain_mut(|client| {
            let Some(conn) = find_connection(&mut self.slots, client.id) else { return false };
            retained_bytes += conn.retained_bytes();
            client.queued_bytes = conn.unsent() + conn.retained_bytes();
            longest_queue =
                longest_queue.max(client.queued_bytes.min(conn.output_allowance_bytes()));
            client.kernel_bytes = socket_memory::send_queue_bytes(conn.raw_socket).unwrap_or(0);
            if !conn.has_unsent() {
                conn.unread_estimate_bytes = client.kernel_bytes.try_into().unwrap_or(u16::MAX);
            }
            conn.unread_estimate_bytes >= TRACKED_BYTES_MIN
        });
        let kernel_bytes: usize = budget.tracked.iter().map(|client| client.kernel_bytes).sum();
        // A single reply, such as a huge child list, must be deliverable whatever its size.
        let exempt_bytes = longest_queue.saturating_sub(bounds.unread_bytes / 2);
        let unread_bytes =
            (queued_bytes + retained_bytes).saturating_sub(exempt_bytes) + kernel_bytes;

        budget.still_tracked = budget.tracked.len();
        budget.unmeasured_bytes = 0;
        budget.unread_bytes = unread_bytes;
        budget.release_freed_memory(unread_bytes, bounds);

        let mut usage = MemoryUsage { unread_bytes, total_bytes: 0 };
        if bounds.is_share_used(unread_bytes) {
            // If the usage is unknown, assume that memory is scarce.
            let resident_bytes = heap::resident_bytes().map_or(usize::MAX, |bytes| bytes as usize);
            // The network threads are about to copy what is in their mailboxes.
            let copied_bytes = self.threads.as_deref().map_or(0, NetworkThreads::mailbox_bytes);
            usage.total_bytes = resident_bytes.saturating_add(kernel_bytes + copied_bytes);
        }
        budget.is_exhausted = bounds.is_exhausted(usage);
        if !budget.is_exhausted {
            budget.failed_checks = 0;
        }
        usage
    }

    /// Disconnects the clients with the most unread data until `excess_bytes` are freed.
    #[cold]
    fn disconnect_slow_readers(&mut self, mut excess_bytes: usize) {
        let mut candidates = self.budget.tracked.clone();
        // A client with an empty socket has read everything that it could, so it comes last.
        candidates.sort_by_key(|client| {
            (client.kernel_bytes == 0, Reverse(client.queued_bytes + client.kernel_bytes))
        });
        for ClientReplyBacklog { id: (slot, _), queued_bytes, kernel_bytes } in candidates {
            if excess_bytes == 0 {
                break;
            }
            let bytes = queued_bytes + kernel_bytes;
            excess_bytes = excess_bytes.saturating_sub(bytes);
            self.counters.output_overflows += 1;
            let reason = format_args!(
                "the replies that the client has not read use {bytes} bytes, and the server is near \
                 its memory limit"
            );
            self.note_refusal(slot, Trouble::Overflow, reason);
            self.discard_output_on_close(slot);
            self.drop_now(slot);
        }
        self.budget.failed_checks = 0;
        if let Some(threads) = &mut self.threads {
            threads.post();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::net::{TcpListener, TcpStream};

    use super::*;
    use crate::settings::{PortTlsMode, SettingsSource, load};
    use crate::testing::lock_compaction;

    /// With these bounds, memory is always scarce.
    const BOUNDS: SocketMemoryLimits =
        SocketMemoryLimits { limit_bytes: 0, unread_bytes: 1 << 20, receive_buffer_bytes: None };
    const PLENTIFUL: SocketMemoryLimits = SocketMemoryLimits { limit_bytes: usize::MAX, ..BOUNDS };
    const REPLY_BYTES: usize = 64 << 10;

    /// Returns a table of 24 clients, and their ends of the connections.
    fn connect(bounds: Option<SocketMemoryLimits>) -> (ClientTable, Vec<TcpStream>) {
        let overrides = vec![("dataDir".to_owned(), "/none".to_owned())];
        let limits = load(&SettingsSource::default().with_command_line(overrides)).unwrap().limits;
        let mut clients = ClientTable::new(limits, 100);
        clients.bound_sockets(bounds);
        let poll = mio::Poll::new().unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        // With a small window, almost all of a reply stays in the sender's socket.
        setsockopt(&listener, sockopt::RcvBuf, &4096).unwrap();
        let address = listener.local_addr().unwrap();
        let mut readers = Vec::new();
        for _ in 0..24 {
            let socket = mio::net::TcpStream::connect(address).unwrap();
            setsockopt(&socket, sockopt::SndBuf, &(2 * REPLY_BYTES)).unwrap();
            readers.push(listener.accept().unwrap().0);
            let arrival = (socket, address, PortTlsMode::Plain);
            clients.admit(arrival, poll.registry(), Default::default(), 0).unwrap();
        }
        (clients, readers)
    }

    /// Sends replies that fit into the sockets, so that only kernel memory exceeds the budget.
    fn fill_sockets(clients: &mut ClientTable) {
        for slot in 0..20 {
            clients.send_now(slot, &vec![0; REPLY_BYTES]);
        }
        assert!(!clients.has_output());
    }

    fn run_checks(clients: &mut ClientTable) {
        for check in 0..2 * i64::from(CHECKS_MAX) {
            clients.check_budget(check * CHECK_INTERVAL_MS);
        }
    }

    #[test]
    fn replies_may_exceed_their_share_while_memory_is_plentiful() {
        let (mut clients, _readers) = connect(Some(PLENTIFUL));
        for slot in 0..20 {
            clients.send(slot, &vec![0; 8 * REPLY_BYTES]);
            assert!(clients.is_served(23));
        }
        run_checks(&mut clients);
        assert_eq!(clients.count(), 24);
        assert_eq!(clients.budget.deadline_ms(), None);
    }

    #[test]
    fn scarce_memory_is_noticed_without_new_output() {
        let (mut clients, _readers) = connect(Some(PLENTIFUL));
        fill_sockets(&mut clients);
        clients.bound_sockets(Some(BOUNDS));
        run_checks(&mut clients);
        assert!(clients.count() < 24);
        assert!(clients.is_served(23));
    }

    #[test]
    fn the_response_depends_on_both_the_share_and_the_total() {
        let bounds = SocketMemoryLimits { limit_bytes: 800, unread_bytes: 200, ..BOUNDS };
        let usage = |unread_bytes, total_bytes| MemoryUsage { unread_bytes, total_bytes };
        assert!(!bounds.is_exhausted(usage(500, 600)));
        assert!(!bounds.is_exhausted(usage(100, 790)));
        assert!(bounds.is_exhausted(usage(500, 601)));
        assert!(!bounds.is_critical(usage(500, 700)));
        assert!(bounds.is_critical(usage(500, 701)));
        assert_eq!(bounds.excess_bytes(usage(500, 650)), 150);
        assert_eq!(bounds.excess_bytes(usage(210, 790)), 110);
    }

    #[test]
    fn only_as_many_slow_readers_as_necessary_are_disconnected() {
        let (mut clients, _readers) = connect(Some(BOUNDS));
        fill_sockets(&mut clients);
        assert!(!clients.is_served(23));
        assert_eq!(clients.count(), 24, "readers get time to catch up");
        run_checks(&mut clients);
        assert!((20..24).all(|slot| clients.is_served(slot)));
        assert!((5..20).contains(&clients.count()), "{}", clients.count());
    }

    #[test]
    fn readers_that_catch_up_stay_connected() {
        let (mut clients, mut readers) = connect(Some(BOUNDS));
        fill_sockets(&mut clients);
        assert!(clients.is_budget_exhausted());
        for reader in &mut readers[..20] {
            reader.read_exact(&mut vec![0; REPLY_BYTES]).unwrap();
        }
        run_checks(&mut clients);
        assert!((0..24).all(|slot| clients.is_served(slot)));
    }

    #[test]
    fn a_single_reply_may_exceed_the_budget() {
        let (mut clients, _readers) = connect(Some(BOUNDS));
        clients.send_now(0, &vec![0; 4 * BOUNDS.unread_bytes]);
        run_checks(&mut clients);
        assert_eq!(clients.count(), 24);
    }

    #[test]
    fn nothing_is_tracked_without_a_memory_limit() {
        let (mut clients, _readers) = connect(None);
        fill_sockets(&mut clients);
        assert!(clients.budget.tracked.is_empty());
    }

    #[test]
    fn a_growing_tree_reduces_the_share() {
        let (mut clients, _readers) =
            connect(Some(SocketMemoryLimits { unread_bytes: 2 << 20, ..BOUNDS }));
        fill_sockets(&mut clients);
        run_checks(&mut clients);
        assert_eq!(clients.count(), 24);
        clients.set_tree_bytes(1 << 20);
        clients.budget.next_check_ms = 0;
        run_checks(&mut clients);
        assert!(clients.count() < 24);
    }

    #[test]
    fn a_check_within_the_share_does_not_delay_the_next_one() {
        let (mut clients, _readers) =
            connect(Some(SocketMemoryLimits { unread_bytes: 4 << 20, ..BOUNDS }));
        fill_sockets(&mut clients);
        clients.check_budget(0);
        assert!(!clients.is_budget_exhausted());
        clients.set_tree_bytes(4 << 20);
        clients.check_budget(1);
        assert!(clients.is_budget_exhausted());
    }

    #[test]
    fn the_sent_part_of_an_unfinished_reply_counts() {
        let _compaction = lock_compaction();
        let (mut clients, mut readers) = connect(Some(PLENTIFUL));
        clients.send(0, &vec![0; 16 * REPLY_BYTES]);
        while clients.buffered_bytes().1 > 8 * REPLY_BYTES {
            clients.flush(0);
            readers[0].read_exact(&mut [0; 4096]).unwrap();
        }
        let bounds = SocketMemoryLimits { unread_bytes: 64 * REPLY_BYTES, ..PLENTIFUL };
        assert!(clients.measure_usage(bounds).unread_bytes >= 16 * REPLY_BYTES);
    }

    #[test]
    fn a_tree_beyond_half_of_the_limit_takes_up_to_three_quarters_of_the_share() {
        let bounds = SocketMemoryLimits { limit_bytes: 800, unread_bytes: 200, ..BOUNDS };
        let shares = [0, 400, 401, 550, 800].map(|bytes| bounds.beside_tree(bytes).unread_bytes);
        assert_eq!(shares, [200, 200, 199, 50, 50]);
    }

    #[test]
    fn a_client_that_is_disconnected_for_its_unread_replies_counts_as_refused() {
        let (mut clients, _readers) = connect(Some(PLENTIFUL));
        fill_sockets(&mut clients);
        clients.bound_sockets(Some(BOUNDS));
        run_checks(&mut clients);
        let refused: u64 = clients.refusals.counts().map(|(_, count)| count).sum();
        assert!(refused > 0);
        assert_eq!(refused as usize, 24 - clients.count());
    }
}
