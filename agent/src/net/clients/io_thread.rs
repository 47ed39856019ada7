//! Implements a network thread, which performs I/O and TLS for sockets that the event loop has
//! handed off.
//!
//! The thread only transfers bytes. The event loop keeps the connection state and enforces all
//! limits. They communicate through [`IoThreadChannels`], which preserves the order of commands,
//! reports and each client's data.
//!
//! - The thread reads at most [`WINDOW_BYTES`] ahead of the event loop for each client. It stops
//!   reading entirely while [`REPORTS_BYTES_MAX`] of reports are pending. Any further input stays
//!   in the kernel.
//! - The thread queues all output that it receives. The event loop counts this output toward the
//!   client's limits.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use mio::{Events, Interest, Poll, Token, Waker};

use crate::net::clients::mailbox::{BatchMailbox, MessageBatch, PollWakeup};
use crate::net::clients::queue::{OutputQueue, SendOutcome};
use crate::net::stream::{SocketReadiness, SocketStream, reset_on_close};
use crate::worker::wake_fn;

/// The maximum amount of a client's input that is read ahead of the event loop.
pub const WINDOW_BYTES: usize = 64 << 10;
/// The thread reports a client's sent output only after this many bytes have accumulated.
pub const SENT_BYTES_MIN: usize = 32 << 10;
/// The thread stops reading from clients while its pending reports are at least this large.
pub const REPORTS_BYTES_MAX: usize = 1 << 20;
/// The maximum number of reads before the thread posts its reports and checks for new commands.
const READS_PER_ROUND_MAX: usize = 128;
/// Once a round has sent this much, further large outputs wait for a later round.
const SENT_PER_ROUND_BYTES_MAX: usize = 1 << 20;
/// A smaller output is always sent immediately.
const LARGE_OUTPUT_BYTES_MIN: usize = 32 << 10;
const EVENTS_MAX: usize = 1024;
const STACK_BYTES: usize = 512 << 10;
const WAKER: Token = Token(usize::MAX);

/// A command from the event loop to a network thread.
///
/// A *seat* is a socket's index in the thread's table. A command for an empty seat is ignored,
/// because the thread has already reported that the socket is closed.
pub enum IoThreadCommand {
    /// Take over a socket. `readable` means that the TLS layer or the kernel may have buffered
    /// input that will not trigger an event.
    Adopt { seat: u32, client: ClientSlotId, stream: SocketStream, readable: bool },
    /// Send this many bytes from the batch's payload. They consist of complete frames.
    Send(u32, usize),
    /// Allow this many more bytes to be read, because the event loop has consumed earlier input.
    Credit(u32, usize),
    /// Close the socket after all output has been sent, and then report it as closed.
    Close(u32),
    /// Make the kernel discard unsent output when the socket is closed.
    ResetOnClose(u32),
    /// Close the socket immediately, without reporting it.
    Drop(u32),
    /// Report when all sockets have been read.
    CatchUp,
    /// Wake the event loop whenever output has been sent, because the server is shutting down.
    Stopping,
    /// Exit the thread and return its sockets.
    Exit,
}

/// A connection's slot in the client table, and its generation.
pub type ClientSlotId = (u32, u32);

/// The sockets that a thread returns when it exits, with their unsent output.
pub type ReturnedSockets = Vec<(ClientSlotId, SocketStream, OutputQueue)>;

/// A report from a network thread to the event loop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IoThreadReport {
    /// The client has sent this many bytes, which are in the batch's payload.
    Input(ClientSlotId, usize),
    /// The client's stream has ended, and all of its input has been reported.
    Ended(ClientSlotId),
    /// This many more bytes have been written to the socket.
    Sent(ClientSlotId, usize),
    /// The socket was closed, either on request or because a write failed.
    Closed(ClientSlotId),
    /// All sockets have been read since [`IoThreadCommand::CatchUp`].
    CaughtUp,
}

/// The state shared between the event loop and one network thread.
pub struct IoThreadChannels {
    pub commands: BatchMailbox<IoThreadCommand>,
    pub reports: BatchMailbox<IoThreadReport>,
    /// Wakes the network thread.
    pub wakeup: PollWakeup,
    /// The amount of output posted by the event loop that has not been sent or discarded yet.
    pub unsent_bytes: AtomicUsize,
}

struct IoThreadSocket {
    client: ClientSlotId,
    stream: SocketStream,
    io: SocketReadiness,
    queue: OutputQueue,
    /// The number of bytes that may still be read, or 0 after the end of the stream.
    credit: usize,
    /// The number of bytes sent since the last report.
    sent: usize,
    has_ended: bool,
    closing: bool,
}

/// The private state of one network thread.
pub struct IoThread {
    channels: Arc<IoThreadChannels>,
    loop_wakeup: Arc<PollWakeup>,
    poll: Poll,
    seats: Vec<Option<Box<IoThreadSocket>>>,
    /// The seats with pending input. Each entry includes the client, because seats are reused.
    ready: VecDeque<(u32, ClientSlotId)>,
    /// The seats whose large output is waiting for a later round.
    unflushed: VecDeque<u32>,
    reports: MessageBatch<IoThreadReport>,
    /// Sockets to close after the reports have been posted. This order means that a client which
    /// reconnects immediately is usually not counted twice toward `maxClientCnxns`.
    pending_close: Vec<SocketStream>,
    buffer: Vec<u8>,
    /// The amount of output sent or discarded in this round.
    released: usize,
    catch_up: Option<ThreadCatchUpStage>,
    is_stopping: bool,
    has_ended: bool,
}

/// The progress of [`IoThreadCommand::CatchUp`].
#[derive(Clone, Copy)]
enum ThreadCatchUpStage {
    /// The poll may have more events.
    Polling,
    /// This many clients at the front of the queue are still to be read.
    Reading(usize),
}

impl IoThread {
    /// Starts a network thread, which wakes the event loop whenever it posts reports.
    ///
    /// # Errors
    /// Fails if a file descriptor or the thread cannot be created.
    pub fn start(
        name: String,
        loop_wakeup: Arc<PollWakeup>,
    ) -> io::Result<(Arc<IoThreadChannels>, JoinHandle<ReturnedSockets>)> {
        let poll = Poll::new()?;
        let channels = Arc::new(IoThreadChannels {
            commands: BatchMailbox::default(),
            reports: BatchMailbox::default(),
            wakeup: PollWakeup::new(wake_fn(Waker::new(poll.registry(), WAKER)?)),
            unsent_bytes: AtomicUsize::new(0),
        });
        let state = IoThread {
            channels: Arc::clone(&channels),
            loop_wakeup,
            poll,
            seats: Vec::new(),
            ready: VecDeque::new(),
            unflushed: VecDeque::new(),
            reports: MessageBatch::default(),
            pending_close: Vec::new(),
            buffer: Vec::new(),
            released: 0,
            catch_up: None,
            is_stopping: false,
            has_ended: false,
        };
        let builder = thread::Builder::new().name(name).stack_size(STACK_BYTES);
        Ok((channels, builder.spawn(move || state.run())?))
    }

    fn run(mut self) -> ReturnedSockets {
        let mut events = Events::with_capacity(EVENTS_MAX);
        let mut commands = MessageBatch::default();
        while !self.has_ended {
            self.wait(&mut events);
            self.channels.commands.take(&mut commands);
            self.execute(&mut commands);
            self.flush_large_outputs();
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

    /// Polls the sockets, and blocks if there is no other work.
    fn wait(&mut self, events: &mut Events) {
        self.channels.wakeup.set_asleep(true);
        let wants_to_read = !self.ready.is_empty() || self.catch_up.is_some();
        let has_work = self.channels.commands.size() > 0
            || !self.unflushed.is_empty()
            || (wants_to_read && self.may_read());
        if has_work {
            self.channels.wakeup.set_asleep(false);
        }

        let polled = self.poll.poll(events, has_work.then_some(Duration::ZERO));
        self.channels.wakeup.set_asleep(false);
        if let Err(error) = polled {
            assert_eq!(
                error.kind(),
                ErrorKind::Interrupted,
                "a network thread failed to poll: {error}"
            );
            return;
        }

        for event in events.iter().filter(|event| event.token() != WAKER) {
            let seat = event.token().0 as u32;
            let Some(socket) = self.socket(seat) else { continue };
            socket.io.on_event(event);
            if event.is_writable() && std::mem::take(&mut socket.io.blocked) {
                self.send(seat, &[]);
            }
            self.schedule_read(seat);
        }
        if matches!(self.catch_up, Some(ThreadCatchUpStage::Polling))
            && events.iter().count() < EVENTS_MAX
        {
            self.catch_up = Some(ThreadCatchUpStage::Reading(self.ready.len()));
        }
    }

    fn socket(&mut self, seat: u32) -> Option<&mut IoThreadSocket> {
        self.seats.get_mut(seat as usize)?.as_deref_mut()
    }

    fn schedule_read(&mut self, seat: u32) {
        let Some(socket) = self.socket(seat) else { return };
        if socket.io.readable && socket.credit > 0 && !socket.closing && socket.io.enter_ready() {
            let client = socket.client;
            self.ready.push_back((seat, client));
        }
    }

    fn execute(&mut self, commands: &mut MessageBatch<IoThreadCommand>) {
        let mut bytes = &commands.bytes[..];
        for command in commands.items.drain(..) {
            match command {
                IoThreadCommand::Adopt { seat, client, stream, readable } => {
                    self.adopt(seat, client, stream, readable);
                }
                IoThreadCommand::Send(seat, length) => {
                    let (frames, rest) = bytes.split_at(length);
                    bytes = rest;
                    self.send_or_postpone(seat, frames);
                }
                IoThreadCommand::Credit(seat, count) => {
                    if let Some(socket) = self.socket(seat).filter(|socket| !socket.has_ended) {
                        socket.credit += count;
                        self.schedule_read(seat);
                    }
                }
                IoThreadCommand::Close(seat) => {
                    if let Some(socket) = self.socket(seat) {
                        socket.closing = true;
                        self.send(seat, &[]);
                    }
                }
                IoThreadCommand::ResetOnClose(seat) => {
                    if let Some(socket) = self.socket(seat) {
                        reset_on_close(socket.stream.socket());
                    }
                }
                IoThreadCommand::Drop(seat) => {
                    // A client that has only closed its own side can still read a postponed reply.
                    self.send(seat, &[]);
                    self.remove(seat);
                }
                IoThreadCommand::CatchUp => self.catch_up = Some(ThreadCatchUpStage::Polling),
                IoThreadCommand::Stopping => {
                    // The last output may have been sent just before this command arrived.
                    self.is_stopping = true;
                    self.loop_wakeup.notify();
                }
                IoThreadCommand::Exit => self.has_ended = true,
            }
        }
        commands.clear();
    }

    fn adopt(&mut self, seat: u32, client: ClientSlotId, mut stream: SocketStream, readable: bool) {
        let token = Token(seat as usize);
        let interests = Interest::READABLE | Interest::WRITABLE;
        if self.poll.registry().register(stream.socket(), token, interests).is_err() {
            self.reports.items.push(IoThreadReport::Closed(client));
            return;
        }

        if self.seats.len() <= seat as usize {
            self.seats.resize_with(seat as usize + 1, || None);
        }
        // Allocate the buffer here, so that a thread without clients does not need one.
        self.buffer.resize(WINDOW_BYTES, 0);
        let before = self.seats[seat as usize].replace(Box::new(IoThreadSocket {
            client,
            stream,
            io: SocketReadiness { readable, ..SocketReadiness::default() },
            queue: OutputQueue::default(),
            credit: WINDOW_BYTES,
            sent: 0,
            has_ended: false,
            closing: false,
        }));
        assert!(before.is_none(), "seat {seat} of a network thread is already in use");
        self.schedule_read(seat);
    }

    fn send_or_postpone(&mut self, seat: u32, frames: &[u8]) {
        let is_busy = self.released >= SENT_PER_ROUND_BYTES_MAX || !self.unflushed.is_empty();
        if is_busy
            && frames.len() >= LARGE_OUTPUT_BYTES_MIN
            && let Some(socket) = self.socket(seat)
        {
            socket.queue.push(frames);
            self.unflushed.push_back(seat);
        } else {
            self.send(seat, frames);
        }
    }

    /// Sends postponed outputs. They have their own limit, so other outputs cannot starve them.
    fn flush_large_outputs(&mut self) {
        let released_max = self.released + SENT_PER_ROUND_BYTES_MAX;
        while let Some(seat) = self.unflushed.pop_front() {
            self.send(seat, &[]);
            if self.released >= released_max && !self.has_ended {
                break;
            }
        }
    }

    /// Writes the queued output followed by `frames`, and queues whatever the socket cannot accept.
    fn send(&mut self, seat: u32, frames: &[u8]) {
        let Some(socket) = self.seats.get_mut(seat as usize).and_then(Option::as_mut) else {
            self.released += frames.len();
            return;
        };

        let IoThreadSocket { stream, io, queue, .. } = &mut **socket;
        let before = queue.len() + frames.len();
        let sent = if queue.is_empty() && !io.blocked {
            queue.send_now(frames, stream, io)
        } else {
            queue.push(frames);
            if io.blocked { SendOutcome::Blocked } else { queue.flush(stream, io) }
        };

        let released = before - queue.len();
        if queue.is_empty() {
            queue.clear();
        }
        self.released += released;
        socket.sent += released;

        if sent == SendOutcome::Broken || (sent == SendOutcome::All && socket.closing) {
            if let Some(client) = self.remove(seat) {
                self.reports.items.push(IoThreadReport::Closed(client));
            }
        } else if socket.sent >= SENT_BYTES_MIN {
            self.reports
                .items
                .push(IoThreadReport::Sent(socket.client, std::mem::take(&mut socket.sent)));
        }
    }

    fn remove(&mut self, seat: u32) -> Option<ClientSlotId> {
        let mut socket = self.seats.get_mut(seat as usize)?.take()?;
        socket.stream.prepare_close(socket.closing, &mut self.buffer, &mut socket.io);
        self.released += socket.queue.len();
        self.pending_close.push(socket.stream);
        Some(socket.client)
    }

    fn read_clients(&mut self) {
        for _ in 0..self.ready.len().min(READS_PER_ROUND_MAX) {
            if !self.may_read() {
                break;
            }
            let Some((seat, client)) = self.ready.pop_front() else { break };
            self.read(seat, client);
            if let Some(ThreadCatchUpStage::Reading(count)) = &mut self.catch_up {
                *count = count.saturating_sub(1);
            }
        }
        if self.catch_up.take_if(|state| matches!(state, ThreadCatchUpStage::Reading(0))).is_some()
        {
            self.reports.items.push(IoThreadReport::CaughtUp);
        }
    }

    /// Performs one read from a client.
    fn read(&mut self, seat: u32, client: ClientSlotId) {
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
                self.reports.items.push(IoThreadReport::Ended(socket.client));
            }
            Ok(Some(count)) => {
                socket.credit -= count;
                self.reports.items.push(IoThreadReport::Input(socket.client, count));
                self.reports.bytes.extend_from_slice(&self.buffer[..count]);
            }
        }

        if socket.stream.has_tls_output() {
            self.send(seat, &[]);
        }
        self.schedule_read(seat);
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
            self.loop_wakeup.notify();
        }
        self.pending_close.clear();
    }
}
