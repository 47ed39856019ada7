//! A network thread: it reads and writes the sockets that the loop has handed off to it, with their TLS.
//!
//! It moves bytes and decides nothing; the loop keeps each connection's state and all limits. The
//! two share only a [`Post`]. Orders and reports keep their order, and so do a client's bytes.
//!
//! - It reads at most [`WINDOW_BYTES`] of a client beyond what the loop has credited, and nothing
//!   while [`REPORTS_BYTES_MAX`] wait for the loop. Further bytes stay in the kernel.
//! - It queues all output that it is given; the loop counts that against the client's limits.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use mio::{Events, Interest, Poll, Token, Waker};

use crate::net::clients::mailbox::{Bell, Mail, Mailbox};
use crate::net::clients::queue::{Queue, Sent};
use crate::net::stream::{Readiness, Stream, reset_on_close};
use crate::worker::wake_of;

/// Bytes of a client that are read before the loop has used them.
pub const WINDOW_BYTES: usize = 64 << 10;
/// Output of a client is reported as sent when this many bytes have come together.
pub const SENT_BYTES_MIN: usize = 32 << 10;
/// The size of waiting reports from which no client is read, in bytes.
pub const REPORTS_BYTES_MAX: usize = 1 << 20;
/// Clients that are read before the loop gets their bytes and new orders are taken.
const READS_PER_ROUND_MAX: usize = 128;
const EVENTS_MAX: usize = 1024;
const STACK_BYTES: usize = 512 << 10;
const WAKER: Token = Token(usize::MAX);

/// What the loop wants. A seat is a socket's place in the thread's table. An order for an empty
/// seat has no effect: the thread has reported the end of that socket.
pub enum Order {
    /// Drive this socket. `readable`: TLS or the kernel may hold bytes that no event will announce.
    Adopt { seat: u32, client: ClientId, stream: Stream, readable: bool },
    /// Send this many of the mail's bytes, which are whole frames.
    Send(u32, usize),
    /// The loop has used this many more bytes of the client.
    Credit(u32, usize),
    /// Close the socket when everything is sent, and report that.
    Close(u32),
    /// Make the kernel discard unsent output when the socket is closed.
    ResetOnClose(u32),
    /// Close it now, without a report.
    Drop(u32),
    /// Report when all sockets have been read.
    CatchUp,
    /// The server stops: wake the loop whenever output has left.
    Stopping,
    /// End the thread, which returns its sockets.
    End,
}

/// A connection's slot in the loop's table, and its generation there.
pub type ClientId = (u32, u32);

/// The sockets of a thread that has ended, with their unsent output.
pub type Returned = Vec<(ClientId, Stream, Queue)>;

/// What a thread has done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Report {
    /// This many of the mail's bytes have come from the client.
    Input(ClientId, usize),
    /// The client's stream has ended after the bytes that were reported.
    Ended(ClientId),
    /// The kernel has taken this many more bytes.
    Sent(ClientId, usize),
    /// The socket is closed: as ordered, or because a write has failed.
    Gone(ClientId),
    /// All sockets have been read since [`Order::CatchUp`].
    CaughtUp,
}

/// What the loop and one thread share.
pub struct Post {
    /// From the loop.
    pub commands: Mailbox<Order>,
    /// To the loop.
    pub reports: Mailbox<Report>,
    /// Wakes the thread.
    pub wakeup: Bell,
    /// Bytes of output that the loop has posted and that are neither sent nor discarded.
    pub unsent_bytes: AtomicUsize,
}

struct Socket {
    client: ClientId,
    stream: Stream,
    io: Readiness,
    queue: Queue,
    /// Bytes that may still be read; 0 after the end of the stream.
    credit: usize,
    /// Bytes that were sent and not reported yet.
    sent: usize,
    has_ended: bool,
    closing: bool,
}

/// The state of one thread.
pub struct IoThread {
    channels: Arc<Post>,
    loop_wakeup: Arc<Bell>,
    poll: Poll,
    seats: Vec<Option<Box<Socket>>>,
    /// The seats that have input, each with the connection that had it.
    ready: VecDeque<(u32, ClientId)>,
    reports: Mail<Report>,
    /// Closed after the reports are posted, so that a client which connects again at once usually
    /// finds its place under `maxClientCnxns` free.
    gone: Vec<Stream>,
    buffer: Vec<u8>,
    /// Bytes of output that were sent or discarded in this round.
    released: usize,
    catch_up: Option<CatchUp>,
    is_stopping: bool,
    has_ended: bool,
}

/// The progress of [`Order::CatchUp`].
#[derive(Clone, Copy)]
enum CatchUp {
    /// The poll may have more events.
    Polling,
    /// This many clients at the front of the queue are still to be read.
    Reading(usize),
}

impl IoThread {
    /// Starts a thread, which rings `loop_bell` after it has posted reports.
    ///
    /// # Errors
    /// When the system refuses a descriptor or the thread.
    pub fn start(
        name: String,
        loop_wakeup: Arc<Bell>,
    ) -> io::Result<(Arc<Post>, JoinHandle<Returned>)> {
        let poll = Poll::new()?;
        let channels = Arc::new(Post {
            commands: Mailbox::default(),
            reports: Mailbox::default(),
            wakeup: Bell::new(wake_of(Waker::new(poll.registry(), WAKER)?)),
            unsent_bytes: AtomicUsize::new(0),
        });
        let state = IoThread {
            channels: Arc::clone(&channels),
            loop_wakeup,
            poll,
            seats: Vec::new(),
            ready: VecDeque::new(),
            reports: Mail::default(),
            gone: Vec::new(),
            buffer: Vec::new(),
            released: 0,
            catch_up: None,
            is_stopping: false,
            has_ended: false,
        };
        let builder = thread::Builder::new().name(name).stack_size(STACK_BYTES);
        Ok((channels, builder.spawn(move || state.run())?))
    }

    fn run(mut self) -> Returned {
        let mut events = Events::with_capacity(EVENTS_MAX);
        let mut commands = Mail::default();
        while !self.has_ended {
            self.wait(&mut events);
            self.channels.commands.take(&mut commands);
            self.carry_out(&mut commands);
            self.read_clients();
            self.report();
        }
        self.seats
            .into_iter()
            .flatten()
            .map(|socket| (socket.client, socket.stream, socket.queue))
            .collect()
    }

    fn may_read(&self) -> bool {
        self.channels.reports.size() + self.reports.size() < REPORTS_BYTES_MAX
    }

    /// Polls, and sleeps there if there is nothing to do.
    fn wait(&mut self, events: &mut Events) {
        self.channels.wakeup.set_asleep(true);
        let wants_to_read = !self.ready.is_empty() || self.catch_up.is_some();
        let has_work = self.channels.commands.size() > 0 || (wants_to_read && self.may_read());
        if has_work {
            self.channels.wakeup.set_asleep(false);
        }

        let polled = self.poll.poll(events, has_work.then_some(Duration::ZERO));
        self.channels.wakeup.set_asleep(false);
        if let Err(error) = polled {
            assert_eq!(error.kind(), ErrorKind::Interrupted, "a network thread's poll: {error}");
            return;
        }

        for event in events.iter().filter(|event| event.token() != WAKER) {
            let seat = event.token().0 as u32;
            let Some(socket) = self.socket(seat) else { continue };
            socket.io.on_event(event);
            if event.is_writable() && std::mem::take(&mut socket.io.blocked) {
                self.send(seat, &[]);
            }
            self.make_ready(seat);
        }
        if matches!(self.catch_up, Some(CatchUp::Polling)) && events.iter().count() < EVENTS_MAX {
            self.catch_up = Some(CatchUp::Reading(self.ready.len()));
        }
    }

    fn socket(&mut self, seat: u32) -> Option<&mut Socket> {
        self.seats.get_mut(seat as usize)?.as_deref_mut()
    }

    fn make_ready(&mut self, seat: u32) {
        let Some(socket) = self.socket(seat) else { return };
        if socket.io.readable && socket.credit > 0 && !socket.closing && socket.io.enter_ready() {
            let client = socket.client;
            self.ready.push_back((seat, client));
        }
    }

    fn carry_out(&mut self, commands: &mut Mail<Order>) {
        let mut bytes = &commands.bytes[..];
        for command in commands.items.drain(..) {
            match command {
                Order::Adopt { seat, client, stream, readable } => {
                    self.adopt(seat, client, stream, readable);
                }
                Order::Send(seat, length) => {
                    let (frames, rest) = bytes.split_at(length);
                    bytes = rest;
                    self.send(seat, frames);
                }
                Order::Credit(seat, count) => {
                    if let Some(socket) = self.socket(seat).filter(|socket| !socket.has_ended) {
                        socket.credit += count;
                        self.make_ready(seat);
                    }
                }
                Order::Close(seat) => {
                    if let Some(socket) = self.socket(seat) {
                        socket.closing = true;
                        self.send(seat, &[]);
                    }
                }
                Order::ResetOnClose(seat) => {
                    if let Some(socket) = self.socket(seat) {
                        reset_on_close(socket.stream.socket());
                    }
                }
                Order::Drop(seat) => {
                    self.remove(seat);
                }
                Order::CatchUp => self.catch_up = Some(CatchUp::Polling),
                Order::Stopping => {
                    // The last output may have left just before this order.
                    self.is_stopping = true;
                    self.loop_wakeup.ring();
                }
                Order::End => self.has_ended = true,
            }
        }
        commands.clear();
    }

    fn adopt(&mut self, seat: u32, client: ClientId, mut stream: Stream, readable: bool) {
        let token = Token(seat as usize);
        let interests = Interest::READABLE | Interest::WRITABLE;
        if self.poll.registry().register(stream.socket(), token, interests).is_err() {
            self.reports.items.push(Report::Gone(client));
            return;
        }

        if self.seats.len() <= seat as usize {
            self.seats.resize_with(seat as usize + 1, || None);
        }
        // A thread that never gets a client needs no buffer.
        self.buffer.resize(WINDOW_BYTES, 0);
        let before = self.seats[seat as usize].replace(Box::new(Socket {
            client,
            stream,
            io: Readiness { readable, ..Readiness::default() },
            queue: Queue::default(),
            credit: WINDOW_BYTES,
            sent: 0,
            has_ended: false,
            closing: false,
        }));
        assert!(before.is_none(), "seat {seat} of a network thread is taken");
        self.make_ready(seat);
    }

    /// Sends what is queued and then `frames`, as far as the kernel takes them.
    fn send(&mut self, seat: u32, frames: &[u8]) {
        let Some(socket) = self.seats.get_mut(seat as usize).and_then(Option::as_mut) else {
            self.released += frames.len();
            return;
        };

        let Socket { stream, io, queue, .. } = &mut **socket;
        let before = queue.len() + frames.len();
        let sent = if queue.is_empty() && !io.blocked {
            queue.send_now(frames, stream, io)
        } else {
            queue.push(frames);
            if io.blocked { Sent::Blocked } else { queue.flush(stream, io) }
        };

        let released = before - queue.len();
        if queue.is_empty() {
            queue.clear();
        }
        self.released += released;
        socket.sent += released;

        if sent == Sent::Broken || (sent == Sent::All && socket.closing) {
            if let Some(client) = self.remove(seat) {
                self.reports.items.push(Report::Gone(client));
            }
        } else if socket.sent >= SENT_BYTES_MIN {
            self.reports.items.push(Report::Sent(socket.client, std::mem::take(&mut socket.sent)));
        }
    }

    fn remove(&mut self, seat: u32) -> Option<ClientId> {
        let mut socket = self.seats.get_mut(seat as usize)?.take()?;
        socket.stream.leave(socket.closing, &mut self.buffer, &mut socket.io);
        self.released += socket.queue.len();
        self.gone.push(socket.stream);
        Some(socket.client)
    }

    fn read_clients(&mut self) {
        for _ in 0..self.ready.len().min(READS_PER_ROUND_MAX) {
            if !self.may_read() {
                break;
            }
            let Some((seat, client)) = self.ready.pop_front() else { break };
            self.read(seat, client);
            if let Some(CatchUp::Reading(count)) = &mut self.catch_up {
                *count = count.saturating_sub(1);
            }
        }
        if self.catch_up.take_if(|state| matches!(state, CatchUp::Reading(0))).is_some() {
            self.reports.items.push(Report::CaughtUp);
        }
    }

    /// Reads once from a client.
    fn read(&mut self, seat: u32, client: ClientId) {
        let socket = self.seats.get_mut(seat as usize).and_then(Option::as_mut);
        let Some(socket) = socket.filter(|socket| socket.client == client && !socket.closing)
        else {
            return;
        };
        socket.io.in_ready = false;
        match socket.stream.read(&mut self.buffer[..socket.credit], &mut socket.io) {
            Ok(None) => {}
            Ok(Some(0)) | Err(_) => {
                socket.has_ended = true;
                socket.credit = 0;
                self.reports.items.push(Report::Ended(socket.client));
            }
            Ok(Some(count)) => {
                socket.credit -= count;
                self.reports.items.push(Report::Input(socket.client, count));
                self.reports.bytes.extend_from_slice(&self.buffer[..count]);
            }
        }

        if socket.stream.owes() {
            self.send(seat, &[]);
        }
        self.make_ready(seat);
    }

    fn report(&mut self) {
        let released = std::mem::take(&mut self.released);
        let has_reports = self.reports.size() > 0;
        if released > 0 {
            self.channels.unsent_bytes.fetch_sub(released, SeqCst);
        }
        if has_reports {
            self.channels.reports.post(&mut self.reports);
        }
        if has_reports || (self.is_stopping && released > 0) {
            self.loop_wakeup.ring();
        }
        self.gone.clear();
    }
}
