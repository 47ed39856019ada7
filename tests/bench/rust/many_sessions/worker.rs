//! Runs a share of the clients in a worker process, all on one thread.
//!
//! The clients join at startup. The worker then reads the commands `return SERVER`, `check` and
//! `close` from standard input, and exits when that is closed. It prints `begun` when its clients
//! start on a command. When all have finished, it prints `done` followed by the numbers of expired
//! sessions, ephemeral znodes found, and watch events.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::AsRawFd;
use std::sync::mpsc::{self, TryRecvError};
use std::time::{Duration, Instant};

use mio::net::TcpStream;
use mio::{Events, Interest, Poll, Token};
use nix::errno::Errno;
use nix::sys::socket::{self, AddressFamily, SockFlag, SockType, SockaddrIn, sockopt};
use zk_wire::frame::{self, FrameStatus};

use super::client::{SessionLoadClient, SessionTask};

/// The maximum number of concurrent handshakes. More would overflow the servers' listen queues, and
/// the kernel would only retry after a second.
const DIALING_MAX: usize = 1000;
/// How long a client waits before it retries a failed handshake.
const RETRY: Duration = Duration::from_millis(100);
/// The address of client 0.
const FIRST_ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 1, 0, 1);

struct WorkerConnection {
    socket: TcpStream,
    input: Vec<u8>,
    output: Vec<u8>,
}

struct SessionWorker {
    /// The global number of this worker's first client.
    first: usize,
    timeout_ms: i32,
    servers: Vec<SocketAddrV4>,
    poll: Poll,
    clients: Vec<SessionLoadClient>,
    links: Vec<Option<WorkerConnection>>,
    /// The disconnected clients, each with the earliest time at which it may connect.
    waiting: VecDeque<(Instant, usize)>,
    /// The number of connections whose handshake is incomplete.
    dialing: usize,
    /// The number of clients with an unfinished task.
    busy: usize,
    /// The number of pings that have become due since startup.
    pinged: usize,
}

/// Runs clients until standard input is closed. The arguments are the number of the first client,
/// the client count, the session timeout in milliseconds, and the server addresses.
///
/// # Panics
/// Panics if an argument or a command is malformed, or if a socket cannot be created.
pub fn run(arguments: &[String]) {
    zk_agent::sys::limits::raise_open_files();
    let [first, count, timeout_ms] =
        [0, 1, 2].map(|index| arguments[index].parse().expect("the value is a number"));
    let started = Instant::now();
    let (command_sender, commands) = mpsc::channel();
    std::thread::spawn(move || {
        io::stdin().lines().map_while(Result::ok).try_for_each(|line| command_sender.send(line))
    });

    let mut worker = SessionWorker {
        first,
        timeout_ms: timeout_ms as i32,
        servers: arguments[3..]
            .iter()
            .map(|text| text.parse().expect("a server address is valid"))
            .collect(),
        poll: Poll::new().expect("polling is available"),
        clients: (first..first + count).map(SessionLoadClient::new).collect(),
        links: (0..count).map(|_| None).collect(),
        waiting: (0..count).map(|index| (started, index)).collect(),
        dialing: 0,
        busy: count,
        pinged: 0,
    };

    let mut events = Events::with_capacity(1024);
    let mut is_reported = false;
    loop {
        match commands.try_recv() {
            Ok(command) => {
                worker.on_command(&command);
                is_reported = false;
            }
            Err(TryRecvError::Empty) => {}
            Err(TryRecvError::Disconnected) => return,
        }

        worker.dial_due();
        worker.ping_due(started.elapsed());
        if worker.poll.poll(&mut events, Some(Duration::from_millis(10))).is_ok() {
            for event in events.iter() {
                worker.serve(event.token().0);
            }
        }
        if worker.busy == 0 && !is_reported {
            is_reported = true;
            let sum = |count_of: fn(&SessionLoadClient) -> usize| {
                worker.clients.iter().map(count_of).sum::<usize>()
            };
            let expired = sum(|client| client.has_expired.into());
            let ephemerals = sum(|client| client.has_ephemeral.into());
            println!("done {expired} {ephemerals} {}", sum(|client| client.events));
        }
    }
}

impl SessionWorker {
    fn on_command(&mut self, command: &str) {
        let mut killed_address = None;
        let task = match command.split_once(' ').unwrap_or((command, "")) {
            ("return", killed) => {
                killed_address = Some(
                    self.servers
                        .remove(killed.parse().expect("the server index is a number"))
                        .into(),
                );
                SessionTask::Reconnect
            }
            ("check", _) => SessionTask::Check,
            ("close", _) => SessionTask::Close,
            _ => panic!("unknown command {command:?}"),
        };

        for index in 0..self.clients.len() {
            // Only the killed server's clients reconnect, because the other servers hold theirs.
            let server = self.links[index].as_ref().and_then(|link| link.socket.peer_addr().ok());
            if !self.clients[index].has_ended
                && (killed_address.is_none() || killed_address == server)
            {
                self.clients[index].task = Some(task);
                self.busy += 1;
                self.send(index, SessionLoadClient::write_requests);
            }
        }
        println!("begun");
    }

    /// Sends requests if the client has completed its handshake.
    fn send(&mut self, index: usize, write: impl FnOnce(&SessionLoadClient, &mut Vec<u8>)) {
        if self.clients[index].is_attached
            && let Some(link) = &mut self.links[index]
        {
            write(&self.clients[index], &mut link.output);
            // A failure also triggers a poll event, and is handled there.
            let _ = link.flush();
        }
    }

    /// Sends the pings that are due. The clients take turns, and each pings three times per
    /// timeout.
    fn ping_due(&mut self, since_start: Duration) {
        let count = self.clients.len();
        let due = since_start.as_millis() as usize * 3 * count / self.timeout_ms as usize;
        for turn in std::mem::replace(&mut self.pinged, due)..due {
            self.send(turn % count, |_, out| SessionLoadClient::ping(out));
        }
    }

    fn dial_due(&mut self) {
        let now = Instant::now();
        while self.dialing < DIALING_MAX
            && let Some(&(from, index)) = self.waiting.front()
            && from <= now
        {
            self.waiting.pop_front();
            let number = self.first + index;
            let source = Ipv4Addr::from_bits(FIRST_ADDRESS.to_bits() + number as u32);
            let Some(mut socket) = connect(source, self.servers[number % self.servers.len()])
            else {
                self.waiting.push_back((now + RETRY, index));
                continue;
            };
            let interest = Interest::READABLE | Interest::WRITABLE;
            self.poll
                .registry()
                .register(&mut socket, Token(index), interest)
                .expect("a new socket can be registered");
            let output = self.clients[index].handshake(self.timeout_ms);
            self.links[index] = Some(WorkerConnection { socket, input: Vec::new(), output });
            self.dialing += 1;
        }
    }

    fn serve(&mut self, index: usize) {
        let Some(link) = &mut self.links[index] else { return };
        let client = &mut self.clients[index];
        let was_attached = client.is_attached;
        let was_busy = client.task.is_some();
        let is_open = link.exchange(client).is_ok() && !client.has_ended;
        if was_busy && client.task.is_none() {
            self.busy -= 1;
        }
        if !was_attached && (client.is_attached || !is_open) {
            self.dialing -= 1;
        }
        if is_open {
            return;
        }

        self.links[index] = None;
        client.is_attached = false;
        match (client.has_ended, was_attached) {
            (true, _) => {}
            (false, true) => self.waiting.push_front((Instant::now(), index)),
            (false, false) => self.waiting.push_back((Instant::now() + RETRY, index)),
        }
    }
}

impl WorkerConnection {
    /// Passes received frames to the client and sends its requests. An error ends the connection.
    fn exchange(&mut self, client: &mut SessionLoadClient) -> io::Result<()> {
        let mut chunk = [0; 1024];
        loop {
            match self.socket.read(&mut chunk) {
                Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
                Ok(length) => self.input.extend_from_slice(&chunk[..length]),
                Err(error) if error.kind() == ErrorKind::WouldBlock => return self.flush(),
                Err(error) => return Err(error),
            }
            while let FrameStatus::Frame { length } = frame::peek(&self.input, 1 << 20) {
                client.on_frame(&self.input[4..4 + length], &mut self.output);
                self.input.drain(..4 + length);
            }
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        while !self.output.is_empty() {
            match self.socket.write(&self.output) {
                Ok(length) => {
                    self.output.drain(..length);
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

/// Starts connecting from the `source` address. Returns `None` if that fails immediately.
fn connect(source: Ipv4Addr, server: SocketAddrV4) -> Option<TcpStream> {
    assert!(server.ip().is_loopback(), "the server must be on loopback: {server}");
    let flags = SockFlag::SOCK_NONBLOCK | SockFlag::SOCK_CLOEXEC;
    let fd = socket::socket(AddressFamily::Inet, SockType::Stream, flags, None);
    let fd = fd.expect("each client needs a file descriptor; check ulimit -Hn");
    // Let `connect` choose the port. A port that `bind` chooses is unavailable to every other
    // `connect` on the host, so this many clients would exhaust the ephemeral ports.
    socket::setsockopt(&fd, sockopt::IpBindAddressNoPort, &true)
        .expect("the socket option is supported");
    socket::setsockopt(&fd, sockopt::TcpNoDelay, &true).expect("the socket option is supported");
    let source = SockaddrIn::from(SocketAddrV4::new(source, 0));
    socket::bind(fd.as_raw_fd(), &source).expect("all of 127.0.0.0/8 is local");
    let result = socket::connect(fd.as_raw_fd(), &SockaddrIn::from(server));
    matches!(result, Ok(()) | Err(Errno::EINPROGRESS)).then(|| TcpStream::from_std(fd.into()))
}
