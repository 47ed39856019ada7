//! Clients that work without pause, come and go, and clean up. One thread drives them all: each sends
//! a batch, then the answers of all are read.
//!
//! A client's znodes and watches have a bound, and each znode that is created is deleted. After some
//! batches the connection ends in one of three ways: the session is closed, it goes on at a newly
//! drawn server, or it is left alone until it expires.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use zk_wire::Op;
use zk_wire::connect::ConnectResponse;

use super::link::{Link, Trouble};
use super::tree::{HOT, base, data, hot, own};
use crate::record;
use crate::rng::Rng;

/// The mode of a watch that stays, for a znode and all below it.
const PERSISTENT_RECURSIVE: i32 = 1;

/// Clients. With their batches they keep some hundred requests before the server, which is below
/// `globalOutstandingLimit`, and enough to keep it busy.
pub const CLIENTS: usize = 24;

/// Steps of a client in a batch; a step is one request or two.
const BATCH_STEPS: usize = 20;

/// Batches before a connection ends.
const BATCHES_MAX: usize = 60;

/// Znodes of each kind that a client has.
const CLIENT_ZNODES_MAX: usize = 8;

/// What sessions ask for. Those that were left alone are over within the warm-up of a short run.
const TIMEOUT_MS: i32 = 6000;

/// Time between two sessions that are left alone, so that their number does not follow the speed.
const ABANDON_INTERVAL: Duration = Duration::from_millis(200);

/// How long a client waits before it connects again after a failure.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// The state that the load shares with the sampling thread.
#[derive(Debug, Default)]
pub struct Shared {
    /// Ends the clients.
    pub stop: AtomicBool,
    /// Answers so far.
    pub answers: AtomicU64,
    /// Connections that ended unexpectedly.
    pub lost: AtomicU64,
    /// The newest zxid that a client has seen.
    pub zxid: AtomicI64,
    /// An answer that no server may give.
    pub wrong: Mutex<Option<String>>,
}

impl Shared {
    /// Whether the clients are to end.
    pub fn stopped(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }

    /// Counts what happened to a connection, which is over.
    pub fn report(&self, error: Trouble) {
        match error {
            Trouble::Gone => {
                self.lost.fetch_add(1, Ordering::Relaxed);
            }
            Trouble::Wrong(text) => {
                *self.wrong.lock().expect("no client panics with it") = Some(text);
            }
        }
    }
}

/// Runs the clients until `stop` is set. A server that does not answer costs each client its time limit.
pub fn run(shared: &Shared, addresses: &[SocketAddr], znodes: usize, mut rng: Rng) {
    let mut clients: Vec<Client> = (0..CLIENTS).map(Client::new).collect();
    let mut next_abandon = Instant::now();
    while !shared.stopped() {
        for client in &mut clients {
            // Each client may wait for its whole time limit when a server hangs.
            if shared.stopped() {
                return;
            }
            if let Err(error) = client.send(addresses, znodes, &mut rng) {
                client.on_error(shared, error);
            }
        }

        for client in &mut clients {
            if shared.stopped() {
                return;
            }
            if let Err(error) = client.receive(shared) {
                client.on_error(shared, error);
            }
            if client.batches_left == 0 && client.link.is_some() {
                let abandons = Instant::now() > next_abandon;
                if abandons {
                    next_abandon = Instant::now() + ABANDON_INTERVAL;
                }
                if let Err(error) = client.disconnect(abandons, rng.one_in(2)) {
                    client.on_error(shared, error);
                }
            }
        }
    }
}

struct Client {
    parent_path: String,
    link: Option<Link>,
    /// A session that goes on with the next connection.
    saved_session: Option<ConnectResponse>,
    /// Batches until the connection ends.
    batches_left: usize,
    retry_at: Instant,
    created_count: u64,
    znodes: VecDeque<String>,
    ephemerals: VecDeque<String>,
}

impl Client {
    fn new(number: usize) -> Client {
        Client {
            parent_path: own(number),
            link: None,
            saved_session: None,
            batches_left: 0,
            retry_at: Instant::now(),
            created_count: 0,
            znodes: VecDeque::new(),
            ephemerals: VecDeque::new(),
        }
    }

    /// The connection is over, and perhaps the session. Znodes that were asked for may be there or
    /// not; they are deleted in their turn.
    fn on_error(&mut self, shared: &Shared, error: Trouble) {
        shared.report(error);
        self.link = None;
        self.saved_session = None;
        self.batches_left = 0;
        self.ephemerals.clear();
        self.retry_at = Instant::now() + RETRY_DELAY;
    }

    /// Connects when that is needed, and sends a batch.
    fn send(
        &mut self,
        addresses: &[SocketAddr],
        znodes: usize,
        rng: &mut Rng,
    ) -> Result<(), Trouble> {
        if self.link.is_none() {
            if Instant::now() < self.retry_at {
                return Ok(());
            }
            let saved_session = self.saved_session.take();
            let mut link = Link::open(*rng.pick(addresses), saved_session.as_ref(), TIMEOUT_MS)?;
            // All that happens below the folder, as long as this connection lasts.
            link.ask(Op::ADD_WATCH, &record::path_int(&self.parent_path, PERSISTENT_RECURSIVE));
            self.link = Some(link);
            self.batches_left = 1 + rng.below(BATCHES_MAX);
        }

        let mut link = self.link.take().expect("it was opened above");
        for _ in 0..BATCH_STEPS {
            self.step(&mut link, znodes, rng);
        }
        link.send();
        self.link = Some(link);
        Ok(())
    }

    /// One request, or two: a client with enough znodes deletes its oldest one.
    fn step(&mut self, link: &mut Link, znodes: usize, rng: &mut Rng) {
        let hot = hot(rng.below(HOT));
        let base = base(rng.below(znodes));
        match rng.below(20) {
            0..=4 => link.ask(Op::SET_DATA, &record::set_data(&base, Some(data(rng)), -1)),
            5..=6 => link.ask(Op::SET_DATA, &record::set_data(&hot, Some(data(rng)), -1)),
            7..=9 => {
                let path = self.next_name('n');
                link.ask(Op::CREATE, &record::create(&path, data(rng), 0));
                self.znodes.push_back(path);
                delete_oldest(link, &mut self.znodes);
            }
            10..=11 => {
                let path = self.next_name('e');
                link.ask(Op::CREATE2, &record::create(&path, data(rng), 1));
                self.ephemerals.push_back(path);
                delete_oldest(link, &mut self.ephemerals);
            }
            12 => {
                let set = |path: &str, rng: &mut Rng| {
                    (Op::SET_DATA, record::set_data(path, Some(data(rng)), -1))
                };
                let check = (Op::CHECK, record::path_int(&base, -1));
                let parts = [check, set(&base, rng), set(&hot, rng)];
                link.ask(Op::MULTI, &record::multi(&parts));
            }
            13..=15 => link.ask(Op::GET_DATA, &record::path_watch(&hot, true)),
            16 => link.ask(Op::GET_CHILDREN2, &record::path_watch(&self.parent_path, true)),
            17 => {
                // A watch on a znode that is created soon.
                let path = format!("{}/n{:010}", self.parent_path, self.created_count + 1);
                link.ask_perhaps(Op::EXISTS, &record::path_watch(&path, true));
            }
            _ => link.ask(Op::GET_DATA, &record::path_watch(&base, false)),
        }
    }

    fn next_name(&mut self, kind: char) -> String {
        self.created_count += 1;
        format!("{}/{kind}{:010}", self.parent_path, self.created_count)
    }

    fn receive(&mut self, shared: &Shared) -> Result<(), Trouble> {
        let Some(link) = &mut self.link else { return Ok(()) };
        let answers = link.answers()?;
        shared.answers.fetch_add(answers, Ordering::Relaxed);
        shared.zxid.fetch_max(link.zxid, Ordering::Relaxed);
        self.batches_left -= 1;
        Ok(())
    }

    /// Ends the connection: leaves the session alone, moves it, or closes it.
    fn disconnect(&mut self, abandons: bool, moves: bool) -> Result<(), Trouble> {
        let mut link = self.link.take().expect("who leaves is there");
        if moves && !abandons {
            self.saved_session = Some(link.session().clone());
            return Ok(());
        }
        self.ephemerals.clear();
        if !abandons {
            link.ask(Op::CLOSE_SESSION, &[]);
            link.send();
            link.answers()?;
        }
        Ok(())
    }
}

/// Deletes the oldest znode when there are enough. After a lost connection it may be missing.
fn delete_oldest(link: &mut Link, own: &mut VecDeque<String>) {
    if own.len() > CLIENT_ZNODES_MAX {
        let path = own.pop_front().expect("there are enough");
        link.ask_perhaps(Op::DELETE, &record::path_int(&path, -1));
    }
}
