//! Hands sockets off from the event loop to network threads, and exchanges messages with those
//! threads.
//!
//! A socket can be handed off after its first frame, and then stays with its thread until it is
//! closed. The slot determines the thread, so commands for successive clients in the same slot stay
//! in order.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::thread::JoinHandle;
use std::{fmt, io};

use mio::Registry;

use super::ClientTable;
use crate::net::clients::conn::{
    ClientConnection, HandedOffSocket, OUTPUT_SOFT_BYTES, SocketOwner,
};
use crate::net::clients::io_thread::{
    ClientSlotId, IoThread, IoThreadChannels, IoThreadCommand, IoThreadReport, REPORTS_BYTES_MAX,
    ReturnedSockets, WINDOW_BYTES,
};
use crate::net::clients::mailbox::{MessageBatch, PollWakeup};
use crate::net::clients::pause::ReadPauseReason;
use crate::settings::IoThreadCount;
use crate::worker::WakeFn;

/// With `ioThreads=auto`, sockets are handed off only when at least this many clients are ready. A
/// network thread adds two wakeups to each request, which is worthwhile only under load.
const WAITING_MIN: usize = 8;
/// The maximum time that ticks are delayed after a stall, so that the threads can read their
/// sockets.
const CATCH_UP_MS_MAX: i64 = 250;

/// The event loop's interface to all network threads.
pub struct NetworkThreads {
    threads: Vec<IoThreadHandle>,
    /// Wakes the event loop.
    wakeup: Arc<PollWakeup>,
    /// The registry of the event loop's poll.
    registry: Registry,
    /// A reusable buffer for reports, which is empty between turns.
    reports: MessageBatch<IoThreadReport>,
    is_auto: bool,
    /// Whether to hand off the sockets of the clients served in this turn.
    hands_off: bool,
    /// The number of clients that were ready when reports were last taken and have not been served
    /// yet.
    pub(super) unserved: usize,
    /// The threads' unsent output when it was last measured, plus all output passed to them since.
    unsent_bytes: usize,
    /// The monotonic time at which ticks stop waiting for the threads to catch up.
    catch_up_by_ms: i64,
}

struct IoThreadHandle {
    channels: Arc<IoThreadChannels>,
    /// The commands collected during this turn.
    commands: MessageBatch<IoThreadCommand>,
    is_catching_up: bool,
    handle: Option<JoinHandle<ReturnedSockets>>,
}

impl NetworkThreads {
    /// Returns the number of file descriptors that the configured threads need.
    pub fn descriptors(setting: IoThreadCount) -> u64 {
        if setting.count() > 1 { 2 * setting.count() as u64 + 1 } else { 0 }
    }

    /// Queues a command for the socket in `slot`, and returns the buffer for its payload. `command`
    /// is called with the socket's seat.
    pub(super) fn queue_command(
        &mut self,
        slot: u32,
        command: impl FnOnce(u32) -> IoThreadCommand,
    ) -> &mut Vec<u8> {
        let count = self.threads.len() as u32;
        let commands = &mut self.threads[(slot % count) as usize].commands;
        commands.items.push(command(slot / count));
        &mut commands.bytes
    }

    /// Queues frames for the socket's thread to send.
    #[inline]
    pub(super) fn send(&mut self, slot: u32, handed_off: &mut HandedOffSocket, frames: &[u8]) {
        self.queue_command(slot, |seat| IoThreadCommand::Send(seat, frames.len()))
            .extend_from_slice(frames);
        handed_off.unsent += frames.len();
        self.unsent_bytes += frames.len();
    }

    /// Allows the thread to read more from a client once half of its window has been used. Call
    /// this only when the client has no complete frames left.
    #[inline]
    pub(super) fn credit(&mut self, slot: u32, handed_off: &mut HandedOffSocket) {
        if handed_off.uncredited as usize >= WINDOW_BYTES / 2 {
            let count = std::mem::take(&mut handed_off.uncredited) as usize;
            self.queue_command(slot, |seat| IoThreadCommand::Credit(seat, count));
        }
    }

    /// Moves a socket to its thread if handoffs are enabled for this turn and it has no pending
    /// output.
    #[inline]
    pub(super) fn hand_off(&mut self, slot: u32, conn: &mut ClientConnection) {
        let SocketOwner::EventLoop(stream) = &mut conn.owner else { return };
        let is_quiet = conn.queue.is_empty() && !stream.has_tls_output() && !conn.io.blocked;
        let is_open = conn.framing.has_connected() && !conn.pause.is_closing() && !conn.io.hung_up;
        if !(self.hands_off && is_quiet && is_open)
            || self.registry.deregister(stream.socket()).is_err()
        {
            return;
        }

        let handed_off = SocketOwner::NetworkThread(HandedOffSocket::new(stream));
        if let SocketOwner::EventLoop(stream) = std::mem::replace(&mut conn.owner, handed_off) {
            let client = (slot, conn.generation);
            let readable = conn.io.readable;
            conn.io.readable = false;
            self.queue_command(slot, |seat| IoThreadCommand::Adopt {
                seat,
                client,
                stream,
                readable,
            });
        }
    }

    /// Delivers the commands collected during this turn.
    pub(super) fn post(&mut self) {
        for IoThreadHandle { channels, commands, .. } in &mut self.threads {
            if !commands.items.is_empty() {
                channels.unsent_bytes.fetch_add(commands.bytes.len(), SeqCst);
                channels.commands.post(commands);
                channels.wakeup.notify();
            }
        }
    }

    /// Returns a cheap upper bound on the threads' unsent output.
    #[inline]
    pub(super) fn unsent_bytes(&self) -> usize {
        self.unsent_bytes
    }

    /// Returns the exact size of the threads' unsent output.
    pub(super) fn count_unsent(&self) -> usize {
        let unsent_bytes = |thread: &IoThreadHandle| {
            thread.channels.unsent_bytes.load(SeqCst) + thread.commands.bytes.len()
        };
        self.threads.iter().map(unsent_bytes).sum()
    }

    /// Returns the size of the posted commands that the threads have not taken yet.
    pub(super) fn mailbox_bytes(&self) -> usize {
        self.threads.iter().map(|thread| thread.channels.commands.size()).sum()
    }

    /// Marks the event loop as asleep, and returns whether its poll may block. It must not block if
    /// there are commands to post, or if `takes_reports` is set and reports are pending.
    pub fn may_sleep(&self, takes_reports: bool) -> bool {
        self.wakeup.set_asleep(true);
        let has_work = |IoThreadHandle { channels, commands, .. }: &IoThreadHandle| {
            !commands.items.is_empty() || (takes_reports && channels.reports.size() > 0)
        };
        !self.threads.iter().any(has_work)
    }

    /// Records that the event loop's poll has returned.
    pub fn on_woken(&self) {
        self.wakeup.set_asleep(false);
    }

    /// Asks each thread to read all of its sockets and report back, after the process has stalled.
    pub fn catch_up(&mut self, now_ms: i64) {
        self.catch_up_by_ms = now_ms + CATCH_UP_MS_MAX;
        for thread in &mut self.threads {
            thread.is_catching_up = true;
            thread.commands.items.push(IoThreadCommand::CatchUp);
        }
    }

    /// Returns whether requests sent during a stall may not have reached the event loop yet.
    pub fn are_catching_up(&self, now_ms: i64) -> bool {
        now_ms < self.catch_up_by_ms && self.threads.iter().any(|thread| thread.is_catching_up)
    }

    /// Tells the threads that the server is shutting down and waiting for their output to be sent.
    pub fn on_stopping(&mut self) {
        for thread in &mut self.threads {
            thread.commands.items.push(IoThreadCommand::Stopping);
        }
    }

    /// Stops the threads after they have executed all earlier commands, and returns their sockets.
    fn stop(&mut self) -> ReturnedSockets {
        for thread in &mut self.threads {
            thread.commands.items.push(IoThreadCommand::Exit);
        }
        self.post();

        let mut sockets = Vec::new();
        for handle in self.threads.iter_mut().filter_map(|thread| thread.handle.take()) {
            match handle.join() {
                Ok(returned) => sockets.extend(returned),
                Err(_) if std::thread::panicking() => {}
                Err(panic) => std::panic::resume_unwind(panic),
            }
        }
        sockets
    }
}

impl Drop for NetworkThreads {
    fn drop(&mut self) {
        self.stop();
    }
}

impl fmt::Debug for NetworkThreads {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "NetworkThreads({})", self.threads.len())
    }
}

impl ClientTable {
    /// Starts the network threads if `ioThreads` is greater than one.
    ///
    /// # Errors
    /// Fails if a file descriptor or a thread cannot be created.
    pub fn start_threads(&mut self, registry: &Registry, wake: &WakeFn) -> io::Result<()> {
        let setting = self.limits.io_threads;
        if setting.count() == 1 {
            return Ok(());
        }

        let threads = self.threads.insert(Box::new(NetworkThreads {
            threads: Vec::new(),
            wakeup: Arc::new(PollWakeup::new(Arc::clone(wake))),
            registry: registry.try_clone()?,
            reports: MessageBatch::default(),
            is_auto: setting.is_auto(),
            hands_off: false,
            unserved: 0,
            unsent_bytes: 0,
            catch_up_by_ms: i64::MIN,
        }));
        for number in 1..=setting.count() {
            let (channels, handle) =
                IoThread::start(format!("io-{number}"), Arc::clone(&threads.wakeup))?;
            threads.threads.push(IoThreadHandle {
                channels,
                commands: MessageBatch::default(),
                is_catching_up: false,
                handle: Some(handle),
            });
        }
        log::info!("net: threads count={}", setting.count());
        Ok(())
    }

    /// Stops the threads and takes back their sockets, including any buffered input and output.
    pub fn stop_threads(&mut self) {
        let Some(threads) = &mut self.threads else { return };
        let sockets = threads.stop();
        threads.unserved = 0;
        self.take_reports();

        for (client, stream, mut queue) in sockets {
            let Some(conn) = find_connection(&mut self.slots, client) else { continue };
            self.output_bytes += queue.len();
            queue.push(conn.queue.unsent());
            conn.owner = SocketOwner::EventLoop(stream);
            conn.queue = queue;
        }
    }

    /// Processes the threads' reports.
    ///
    /// If a lot of input is buffered already, the clients from the previous reports are served
    /// first. This leaves input in the kernel until the event loop can handle it.
    pub fn take_reports(&mut self) {
        let Some(threads) = &mut self.threads else { return };
        if threads.unserved > 0 && self.input_bytes > self.input_total_max / 8 {
            return;
        }

        let mut reports = std::mem::take(&mut threads.reports);
        let count = threads.threads.len();
        for index in 0..count {
            let Some(threads) = &mut self.threads else { return };
            let thread = &mut threads.threads[index];
            thread.channels.reports.take(&mut reports);
            if reports.size() >= REPORTS_BYTES_MAX {
                thread.channels.wakeup.notify();
            }
            let mut bytes = &reports.bytes[..];
            for report in &reports.items {
                self.on_report(index, *report, &mut bytes);
            }
            reports.clear();
        }

        if let Some(threads) = &mut self.threads {
            threads.reports = reports;
            threads.unsent_bytes = threads.count_unsent();
            threads.unserved = self.ready.len();
            threads.hands_off = !threads.is_auto || self.ready.len() >= WAITING_MIN;
        }
    }

    /// Handles one report, and consumes its payload from the start of `bytes`.
    #[inline]
    fn on_report(&mut self, thread: usize, report: IoThreadReport, bytes: &mut &[u8]) {
        match report {
            IoThreadReport::Input(client, length) => {
                let input;
                (input, *bytes) = bytes.split_at(length);
                let Some(conn) = find_connection(&mut self.slots, client) else { return };
                let SocketOwner::NetworkThread(handed_off) = &mut conn.owner else { return };
                handed_off.uncredited += length as u32;
                if conn.input.capacity() == 0 {
                    conn.input = self.buffer_pool.take();
                }
                conn.input.extend_from_slice(input);
                conn.bytes.received += length as u64;
                conn.has_backlog = true;
                conn.liveness.was_active = true;
                self.input_bytes += length;
                self.counters.bytes_received += length as u64;
                self.schedule_read(client.0);
            }
            IoThreadReport::Ended(client) => {
                let Some(conn) = find_connection(&mut self.slots, client) else { return };
                conn.io.readable = true;
                conn.io.hung_up = true;
                if conn.io.enter_ready() {
                    self.hung_up.push_back(client);
                }
            }
            IoThreadReport::Sent(client, count) => {
                let Some(conn) = find_connection(&mut self.slots, client) else { return };
                let SocketOwner::NetworkThread(handed_off) = &mut conn.owner else { return };
                handed_off.unsent -= count;
                conn.record_progress();
                if conn.unsent() < OUTPUT_SOFT_BYTES / 2 {
                    conn.pause.remove(ReadPauseReason::OutputFull);
                    self.schedule_read(client.0);
                }
            }
            IoThreadReport::Closed(client) => {
                let Some(conn) = find_connection(&mut self.slots, client) else { return };
                if !conn.pause.is_closing() {
                    self.counters.dropped += 1;
                }
                self.drop_now(client.0);
            }
            IoThreadReport::CaughtUp => {
                if let Some(threads) = &mut self.threads {
                    threads.threads[thread].is_catching_up = false;
                }
            }
        }
    }
}

/// Returns the connection with the given slot and generation, or `None` if it has been closed.
#[inline]
pub(super) fn find_connection(
    slots: &mut [Option<Box<ClientConnection>>],
    (slot, generation): ClientSlotId,
) -> Option<&mut ClientConnection> {
    slots.get_mut(slot as usize)?.as_deref_mut().filter(|conn| conn.generation == generation)
}
