//! The loop's side of the network threads: which sockets are handed off, and the mail in both directions.
//!
//! A socket is handed off after its first frame, and stays with its thread until it is closed. The slot
//! chooses the thread, so the orders for an old and a new client of one slot keep their order.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::thread::JoinHandle;
use std::{fmt, io};

use mio::Registry;

use super::Clients;
use crate::net::clients::conn::{Conn, HandedOff, OUTPUT_SOFT_BYTES, Place};
use crate::net::clients::io_thread::{
    ClientId, IoThread, Order, Post, REPORTS_BYTES_MAX, Report, Returned, WINDOW_BYTES,
};
use crate::net::clients::mailbox::{Bell, Mail};
use crate::net::clients::pause::PauseReason;
use crate::settings::IoThreads;
use crate::worker::Wake;

/// With `ioThreads=auto`, sockets are handed off only in turns that have this many clients to serve. A
/// hand-over adds two wake-ups to a request, and pays only where clients wait for each other.
const WAITING_MIN: usize = 8;
/// How long ticks wait after a stall for the threads to read their sockets, in ms.
const CATCH_UP_MS_MAX: i64 = 250;

/// The network threads.
pub struct Threads {
    threads: Vec<Thread>,
    /// Wakes the loop.
    wakeup: Arc<Bell>,
    /// The loop's poll.
    registry: Registry,
    /// Empty between turns; its memory is kept.
    reports: Mail<Report>,
    is_auto: bool,
    /// Whether the sockets of the clients that are served in this turn are handed off.
    hands_off: bool,
    /// Clients that were waiting when reports were last taken, and have not had their turn yet.
    pub(super) unserved: usize,
    /// The threads' output at the last look, and what they were given since, in bytes.
    unsent_bytes: usize,
    /// Until when ticks wait for threads that catch up, `Now::mono_ms`.
    catch_up_by_ms: i64,
}

struct Thread {
    channels: Arc<Post>,
    /// The orders of this turn.
    commands: Mail<Order>,
    is_catching_up: bool,
    handle: Option<JoinHandle<Returned>>,
}

impl Threads {
    /// Descriptors that the threads of this setting need.
    pub fn descriptors(setting: IoThreads) -> u64 {
        if setting.count() > 1 { 2 * setting.count() as u64 + 1 } else { 0 }
    }

    /// Adds an order for the socket of a slot; `order` gets its seat.
    pub(super) fn order(&mut self, slot: u32, command: impl FnOnce(u32) -> Order) -> &mut Vec<u8> {
        let count = self.threads.len() as u32;
        let commands = &mut self.threads[(slot % count) as usize].commands;
        commands.items.push(command(slot / count));
        &mut commands.bytes
    }

    /// Has a thread send frames.
    #[inline]
    pub(super) fn send(&mut self, slot: u32, handed_off: &mut HandedOff, frames: &[u8]) {
        self.order(slot, |seat| Order::Send(seat, frames.len())).extend_from_slice(frames);
        handed_off.unsent += frames.len();
        self.unsent_bytes += frames.len();
    }

    /// Credits the bytes of a client that has no whole frame left, when there are enough of them.
    #[inline]
    pub(super) fn credit(&mut self, slot: u32, handed_off: &mut HandedOff) {
        if handed_off.uncredited >= WINDOW_BYTES / 2 {
            let count = std::mem::take(&mut handed_off.uncredited);
            self.order(slot, |seat| Order::Credit(seat, count));
        }
    }

    /// Moves a socket to its thread, if this turn hands off sockets and nothing waits to be sent.
    #[inline]
    pub(super) fn hand_off(&mut self, slot: u32, conn: &mut Conn) {
        let Place::Loop(stream) = &mut conn.place else { return };
        let is_quiet = conn.queue.is_empty() && !stream.owes() && !conn.io.blocked;
        let is_open = conn.framing.is_greeted() && !conn.pause.is_closing() && !conn.io.hung_up;
        if !(self.hands_off && is_quiet && is_open)
            || self.registry.deregister(stream.socket()).is_err()
        {
            return;
        }

        let handed_off = Place::Thread(HandedOff::of(stream));
        if let Place::Loop(stream) = std::mem::replace(&mut conn.place, handed_off) {
            let client = (slot, conn.generation);
            let readable = conn.io.readable;
            conn.io.readable = false;
            self.order(slot, |seat| Order::Adopt { seat, client, stream, readable });
        }
    }

    /// Posts the orders of this turn.
    pub(super) fn post(&mut self) {
        for Thread { channels, commands, .. } in &mut self.threads {
            if !commands.items.is_empty() {
                channels.unsent_bytes.fetch_add(commands.bytes.len(), SeqCst);
                channels.commands.post(commands);
                channels.wakeup.ring();
            }
        }
    }

    /// The bytes that the threads have yet to send, at most.
    #[inline]
    pub(super) fn unsent_bytes(&self) -> usize {
        self.unsent_bytes
    }

    /// The same, exactly.
    pub(super) fn count_unsent(&self) -> usize {
        let unsent_bytes = |thread: &Thread| {
            thread.channels.unsent_bytes.load(SeqCst) + thread.commands.bytes.len()
        };
        self.threads.iter().map(unsent_bytes).sum()
    }

    /// Prepares the loop's poll. False when the loop must not sleep: it has orders to post, or it
    /// takes reports and some are waiting.
    pub fn may_sleep(&self, takes_reports: bool) -> bool {
        self.wakeup.set_asleep(true);
        let has_work = |Thread { channels, commands, .. }: &Thread| {
            !commands.items.is_empty() || (takes_reports && channels.reports.size() > 0)
        };
        !self.threads.iter().any(has_work)
    }

    /// The loop's poll has returned.
    pub fn on_woken(&self) {
        self.wakeup.set_asleep(false);
    }

    /// The process has stalled: has each thread read its sockets, and report that.
    pub fn catch_up(&mut self, now_ms: i64) {
        self.catch_up_by_ms = now_ms + CATCH_UP_MS_MAX;
        for thread in &mut self.threads {
            thread.is_catching_up = true;
            thread.commands.items.push(Order::CatchUp);
        }
    }

    /// Whether requests that were sent during a stall may still be on their way to the loop.
    pub fn are_catching_up(&self, now_ms: i64) -> bool {
        now_ms < self.catch_up_by_ms && self.threads.iter().any(|thread| thread.is_catching_up)
    }

    /// The server stops, and waits for the threads' output.
    pub fn on_stopping(&mut self) {
        for thread in &mut self.threads {
            thread.commands.items.push(Order::Stopping);
        }
    }

    /// Ends the threads, after they have carried out all earlier orders.
    fn end(&mut self) -> Returned {
        for thread in &mut self.threads {
            thread.commands.items.push(Order::End);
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

impl Drop for Threads {
    fn drop(&mut self) {
        self.end();
    }
}

impl fmt::Debug for Threads {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Threads({})", self.threads.len())
    }
}

impl Clients {
    /// Starts the network threads, if the setting asks for more than one.
    ///
    /// # Errors
    /// When the system refuses a descriptor or a thread.
    pub fn start_threads(&mut self, registry: &Registry, wake: &Wake) -> io::Result<()> {
        let setting = self.limits.io_threads;
        if setting.count() == 1 {
            return Ok(());
        }

        let threads = self.threads.insert(Box::new(Threads {
            threads: Vec::new(),
            wakeup: Arc::new(Bell::new(Arc::clone(wake))),
            registry: registry.try_clone()?,
            reports: Mail::default(),
            is_auto: setting.is_auto(),
            hands_off: false,
            unserved: 0,
            unsent_bytes: 0,
            catch_up_by_ms: i64::MIN,
        }));
        for number in 1..=setting.count() {
            let (channels, handle) =
                IoThread::start(format!("io-{number}"), Arc::clone(&threads.wakeup))?;
            threads.threads.push(Thread {
                channels,
                commands: Mail::default(),
                is_catching_up: false,
                handle: Some(handle),
            });
        }
        log::info!("net: threads count={}", setting.count());
        Ok(())
    }

    /// Ends the threads, and takes back their sockets with all that they have read or not sent.
    pub fn end_threads(&mut self) {
        let Some(threads) = &mut self.threads else { return };
        let sockets = threads.end();
        threads.unserved = 0;
        self.take_reports();

        for (client, stream, mut queue) in sockets {
            let Some(conn) = find(&mut self.slots, client) else { continue };
            self.output_bytes += queue.len();
            queue.push(conn.queue.rest());
            conn.place = Place::Loop(stream);
            conn.queue = queue;
        }
    }

    /// Takes what the threads have read and done, once the clients of their last reports have had
    /// their turn. So input that the loop cannot use yet stays in the kernel.
    pub fn take_reports(&mut self) {
        let Some(threads) = self.threads.as_mut().filter(|threads| threads.unserved == 0) else {
            return;
        };

        let mut reports = std::mem::take(&mut threads.reports);
        let count = threads.threads.len();
        for index in 0..count {
            let Some(threads) = &mut self.threads else { return };
            let thread = &mut threads.threads[index];
            thread.channels.reports.take(&mut reports);
            if reports.size() >= REPORTS_BYTES_MAX {
                thread.channels.wakeup.ring();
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

    /// Handles a report of a thread, and takes its bytes from the front of `bytes`.
    #[inline]
    fn on_report(&mut self, thread: usize, report: Report, bytes: &mut &[u8]) {
        match report {
            Report::Input(client, length) => {
                let input;
                (input, *bytes) = bytes.split_at(length);
                let Some(conn) = find(&mut self.slots, client) else { return };
                let Place::Thread(handed_off) = &mut conn.place else { return };
                handed_off.uncredited += length;
                if conn.partial.capacity() == 0 {
                    conn.partial = self.spares.take();
                }
                conn.partial.extend_from_slice(input);
                conn.backlog = true;
                conn.liveness.was_active = true;
                self.input_bytes += length;
                self.counters.bytes_received += length as u64;
                self.make_ready(client.0);
            }
            Report::Ended(client) => {
                let Some(conn) = find(&mut self.slots, client) else { return };
                conn.io.readable = true;
                conn.io.hung_up = true;
                if conn.io.enter_ready() {
                    self.parting.push_back(client);
                }
            }
            Report::Sent(client, count) => {
                let Some(conn) = find(&mut self.slots, client) else { return };
                let Place::Thread(handed_off) = &mut conn.place else { return };
                handed_off.unsent -= count;
                conn.liveness.was_active |= conn.pause.contains(PauseReason::OutputFull);
                if conn.unsent() < OUTPUT_SOFT_BYTES / 2 {
                    conn.pause.remove(PauseReason::OutputFull);
                    self.make_ready(client.0);
                }
            }
            Report::Gone(client) => {
                let Some(conn) = find(&mut self.slots, client) else { return };
                if !conn.pause.is_closing() {
                    self.counters.dropped += 1;
                }
                self.drop_now(client.0);
            }
            Report::CaughtUp => {
                if let Some(threads) = &mut self.threads {
                    threads.threads[thread].is_catching_up = false;
                }
            }
        }
    }
}

/// A connection, unless it has ended meanwhile.
#[inline]
pub(super) fn find(
    slots: &mut [Option<Box<Conn>>],
    (slot, generation): ClientId,
) -> Option<&mut Conn> {
    slots.get_mut(slot as usize)?.as_deref_mut().filter(|conn| conn.generation == generation)
}
