//! Many clients in one thread, which count what they notice of elections and restarts.
//!
//! Each has a znode. In each period it reads that with a watch, and writes it with the version that it
//! expects. So a write that is lost or repeated, a reply out of order and a missing event are all errors.
//! A client whose connection ends resumes its session at the same address.

use std::collections::VecDeque;
use std::io::{ErrorKind, Read, Write};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use mio::net::TcpStream;
use mio::{Events, Interest, Poll, Token};
use zk_wire::connect::{ConnectRequest, ConnectResponse};
use zk_wire::frame::{self, Cut};
use zk_wire::{Code, Op, Reader};

use crate::fixture::stat_of;
use crate::raw::{Reply, framed, new_session, request};
use crate::{record, wait};

const TIMEOUT_MS: i32 = 30_000;

/// What the clients of one address have noticed.
#[derive(Clone, Debug, Default)]
pub struct Noticed {
    /// Connections that have ended after their handshake.
    pub closed: usize,
    pub errors: Vec<String>,
    /// Periods whose requests were all answered.
    pub periods: usize,
    /// The longest time that one of them took.
    pub longest: Duration,
    /// Clients that have a connection now.
    open: usize,
}

/// The next frame that a client must get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Due {
    Session,
    Created,
    Data,
    Event,
    Written,
}

#[derive(Default)]
struct Client {
    stream: Option<TcpStream>,
    session: Option<ConnectResponse>,
    input: Vec<u8>,
    due: VecDeque<Due>,
    /// Unknown after a connection has ended.
    version: Option<i32>,
    asked: Option<Instant>,
}

impl Client {
    fn send(&mut self, frames: &[Vec<u8>], due: &[Due]) {
        let bytes: Vec<u8> = frames.iter().flat_map(|body| framed(body)).collect();
        // The end of a connection is noticed by reading.
        let _ = self.stream.as_mut().map(|stream| stream.write_all(&bytes));
        self.due.extend(due);
    }

    fn connect(&mut self, number: usize, address: SocketAddr, poll: &Poll) {
        let Ok(stream) = std::net::TcpStream::connect(address) else { return };
        stream.set_nonblocking(true).and_then(|()| stream.set_nodelay(true)).expect("options");
        let stream = self.stream.insert(TcpStream::from_std(stream));
        poll.registry().register(stream, Token(number), Interest::READABLE).expect("a poll");
        let (session_id, password) =
            self.session.as_ref().map_or((0, &[0; 16][..]), |it| (it.session_id, &it.password));
        let mut hello = Vec::new();
        ConnectRequest { session_id, password: Some(password), ..new_session(TIMEOUT_MS) }
            .encode(&mut hello);
        let create = request(1, Op::CREATE, &record::create(&path(number), b"", 0));
        self.send(&[hello, create], &[Due::Session, Due::Created]);
    }

    fn ask(&mut self, number: usize) {
        let (path, version) = (path(number), self.version.unwrap_or(-1));
        let read = request(2, Op::GET_DATA, &record::path_watch(&path, true));
        let write = request(3, Op::SET_DATA, &record::set_data(&path, Some(&[7; 100]), version));
        self.asked = Some(Instant::now());
        self.send(&[read, write], &[Due::Data, Due::Event, Due::Written]);
    }

    fn read(&mut self, buffer: &mut [u8], noticed: &mut Noticed) {
        while let Some(stream) = &mut self.stream {
            match stream.read(buffer) {
                Ok(count @ 1..) => self.input.extend_from_slice(&buffer[..count]),
                Err(error) if error.kind() == ErrorKind::WouldBlock => return,
                _ => return self.close(noticed),
            }
            while let Cut::Frame { length } = frame::cut(&self.input, 1 << 20) {
                let frame: Vec<u8> = self.input.drain(..4 + length).skip(4).collect();
                if let Err(error) = self.take(&frame, noticed) {
                    noticed.errors.push(error);
                    self.close(noticed);
                }
            }
        }
    }

    fn close(&mut self, noticed: &mut Noticed) {
        if self.due.front() != Some(&Due::Session) {
            (noticed.closed, noticed.open) = (noticed.closed + 1, noticed.open - 1);
        }
        *self = Client { session: self.session.take(), ..Client::default() };
    }

    fn take(&mut self, frame: &[u8], noticed: &mut Noticed) -> Result<(), String> {
        let due = self.due.pop_front();
        if due == Some(Due::Session) {
            let session = ConnectResponse::decode(&mut Reader::new(frame)).expect("a response");
            noticed.open += 1;
            self.session = Some(session).filter(|it| it.session_id != 0);
            return self.session.as_ref().map(drop).ok_or_else(|| "a session has expired".into());
        }
        let Reply { header, record } = Reply::parse(frame);
        match (due, header.xid, header.code) {
            (Some(Due::Created), 1, Code::OK | Code::NODE_EXISTS)
            | (Some(Due::Data), 2, Code::OK)
            | (Some(Due::Event), -1, Code::OK) => {}
            (Some(Due::Written), 3, Code::OK) => {
                self.version = Some(stat_of(&record).version);
                let took = self.asked.take().expect("it has asked").elapsed();
                (noticed.periods, noticed.longest) =
                    (noticed.periods + 1, noticed.longest.max(took));
            }
            _ => return Err(format!("{header:?} where {due:?} is due")),
        }
        Ok(())
    }
}

fn path(number: usize) -> String {
    format!("/crowd-{number}")
}

/// The running clients. They end when it is dropped.
pub struct Crowd {
    count: usize,
    noticed: Arc<Mutex<Vec<Noticed>>>,
    ends: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Crowd {
    /// Spreads the clients over the addresses, and their requests over the period.
    pub fn start(addresses: &[SocketAddr], count: usize, period: Duration) -> Crowd {
        zk_agent::sys::limits::raise_open_files();
        let noticed = Arc::new(Mutex::new(vec![Noticed::default(); addresses.len()]));
        let ends = Arc::new(AtomicBool::new(false));
        let (addresses, shared, is_over) = (addresses.to_vec(), noticed.clone(), ends.clone());
        let thread = std::thread::spawn(move || {
            let mut clients = Vec::from_iter((0..count).map(|_| Client::default()));
            let (mut poll, mut events) =
                (Poll::new().expect("a poll"), Events::with_capacity(1024));
            let (began, mut turns, mut buffer) = (Instant::now(), 0, [0; 4096]);
            while !is_over.load(Ordering::Relaxed) {
                let due = (began.elapsed().div_duration_f64(period) * count as f64) as usize;
                for number in (std::mem::replace(&mut turns, due)..due).map(|turn| turn % count) {
                    match &mut clients[number] {
                        client if client.stream.is_none() => {
                            client.connect(number, addresses[number % addresses.len()], &poll);
                        }
                        client if client.due.is_empty() => client.ask(number),
                        _ => {}
                    }
                }
                // An interrupted poll has no events.
                let _ = poll.poll(&mut events, Some(Duration::from_millis(1)));
                let mut noticed = shared.lock().expect("no panic");
                for Token(number) in events.iter().map(|event| event.token()) {
                    clients[number].read(&mut buffer, &mut noticed[number % addresses.len()]);
                }
            }
        });
        Crowd { count, noticed, ends, thread: Some(thread) }
    }

    /// Waits until all are connected, and those of each address have finished half a period's requests.
    /// Returns what they have noticed since the last call.
    pub fn take(&self) -> Vec<Noticed> {
        let look = || self.noticed.lock().expect("no panic");
        let is_whole = |all: &[Noticed]| all.iter().map(|it| it.open).sum::<usize>() == self.count;
        wait::until("all clients", || is_whole(&look()));
        let before: Vec<usize> = look().iter().map(|it| it.periods + it.open / 2).collect();
        wait::until("replies", || {
            let all = look();
            is_whole(&all) && all.iter().zip(&before).all(|(it, wanted)| it.periods > *wanted)
        });
        let fresh = |it: &mut Noticed| Noticed { open: it.open, ..Noticed::default() };
        look()
            .iter_mut()
            .map(|it| (fresh(it), it))
            .map(|(new, it)| std::mem::replace(it, new))
            .collect()
    }
}

impl Drop for Crowd {
    fn drop(&mut self) {
        self.ends.store(true, Ordering::Relaxed);
        // Its panic was printed, and has made `take` fail.
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

impl Noticed {
    /// Of several addresses, or several times, together.
    pub fn sum<'a>(all: impl IntoIterator<Item = &'a Noticed>) -> Noticed {
        all.into_iter().fold(Noticed::default(), |mut sum, it| {
            (sum.closed, sum.periods) = (sum.closed + it.closed, sum.periods + it.periods);
            sum.longest = sum.longest.max(it.longest);
            sum.errors.extend(it.errors.iter().cloned());
            sum
        })
    }
}

impl std::fmt::Display for Noticed {
    fn fmt(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (closed, errors, ms) = (self.closed, self.errors.len(), self.longest.as_millis());
        write!(to, "closed={closed} errors={errors} longest_ms={ms} writes={}", self.periods)?;
        self.errors.first().map_or(Ok(()), |first| write!(to, " first_error={first:?}"))
    }
}
