//! Generates continuous load with clients that repeatedly connect, write and clean up.
//!
//! One thread drives all clients. It sends a batch for each of them and then reads all replies.
//!
//! Each client has a bounded number of znodes and watches, and deletes the znodes that it creates.
//! After a random number of batches, it closes its session, moves the session to a random server,
//! or abandons the session to let it expire.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use zk_wire::Op;
use zk_wire::connect::ConnectResponse;

use super::connection::{BatchConnection, BatchError};
use super::tree::{HOT_ZNODES, base_path, client_path, hot_path, random_data};
use crate::record;
use crate::rng::Rng;

/// The addWatch mode for a persistent watch on a znode and all of its descendants.
const PERSISTENT_RECURSIVE: i32 = 1;

/// The number of clients. Together they keep a few hundred requests outstanding, which keeps a
/// server busy but stays below `globalOutstandingLimit`.
pub const CLIENTS: usize = 24;

/// The number of steps in a batch. Each step sends one or two requests.
const BATCH_STEPS: usize = 20;

/// The maximum number of batches per connection.
const BATCHES_MAX: usize = 60;

/// The maximum number of persistent znodes per client, and also of ephemeral znodes.
const CLIENT_ZNODES_MAX: usize = 8;

/// The session timeout. It lets abandoned sessions expire within the warm-up of a short run.
const TIMEOUT_MS: i32 = 6000;

/// The minimum time between abandoning two sessions, which keeps their number independent of the
/// throughput.
const ABANDON_INTERVAL: Duration = Duration::from_millis(200);

/// How long a client waits before it connects again after a failure.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// The state that the load shares with the sampling thread.
#[derive(Debug, Default)]
pub struct SoakLoadState {
    /// Set to stop the clients.
    pub stop: AtomicBool,
    /// The number of replies received so far.
    pub replies: AtomicU64,
    /// The number of connections that ended unexpectedly.
    pub lost_connections: AtomicU64,
    /// The highest zxid that any client has seen.
    pub zxid: AtomicI64,
    /// A description of the latest incorrect reply, if there was one.
    pub incorrect_reply: Mutex<Option<String>>,
}

impl SoakLoadState {
    /// Returns whether the clients have been asked to stop.
    pub fn stopped(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }

    /// Records the error that ended a connection.
    pub fn report(&self, error: BatchError) {
        match error {
            BatchError::Disconnected => {
                self.lost_connections.fetch_add(1, Ordering::Relaxed);
            }
            BatchError::IncorrectReply(text) => {
                *self.incorrect_reply.lock().expect("the mutex is not poisoned") = Some(text);
            }
        }
    }
}

/// Runs the clients until `stop` is set.
pub fn run(shared: &SoakLoadState, addresses: &[SocketAddr], znodes: usize, mut rng: Rng) {
    let mut clients: Vec<SoakClient> = (0..CLIENTS).map(SoakClient::new).collect();
    let mut next_abandon = Instant::now();
    while !shared.stopped() {
        for client in &mut clients {
            // Check for each client, because each may wait for its full timeout if a server hangs.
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

struct SoakClient {
    parent_path: String,
    link: Option<BatchConnection>,
    /// The session to resume on the next connection.
    saved_session: Option<ConnectResponse>,
    /// The number of batches left to send on this connection.
    batches_left: usize,
    retry_at: Instant,
    created_count: u64,
    znodes: VecDeque<String>,
    ephemerals: VecDeque<String>,
}

impl SoakClient {
    fn new(number: usize) -> SoakClient {
        SoakClient {
            parent_path: client_path(number),
            link: None,
            saved_session: None,
            batches_left: 0,
            retry_at: Instant::now(),
            created_count: 0,
            znodes: VecDeque::new(),
            ephemerals: VecDeque::new(),
        }
    }

    /// Discards the connection and its session after an error. Unanswered creates may or may not
    /// have succeeded, so their znodes remain queued for deletion.
    fn on_error(&mut self, shared: &SoakLoadState, error: BatchError) {
        shared.report(error);
        self.link = None;
        self.saved_session = None;
        self.batches_left = 0;
        self.ephemerals.clear();
        self.retry_at = Instant::now() + RETRY_DELAY;
    }

    /// Connects if necessary and sends a batch.
    fn send(
        &mut self,
        addresses: &[SocketAddr],
        znodes: usize,
        rng: &mut Rng,
    ) -> Result<(), BatchError> {
        if self.link.is_none() {
            if Instant::now() < self.retry_at {
                return Ok(());
            }
            let saved_session = self.saved_session.take();
            let mut link =
                BatchConnection::open(*rng.pick(addresses), saved_session.as_ref(), TIMEOUT_MS)?;
            // Watch the client's entire subtree for the lifetime of this connection.
            link.enqueue(Op::ADD_WATCH, &record::path_int(&self.parent_path, PERSISTENT_RECURSIVE));
            self.link = Some(link);
            self.batches_left = 1 + rng.below(BATCHES_MAX);
        }

        let mut link = self.link.take().expect("the connection was opened above");
        for _ in 0..BATCH_STEPS {
            self.step(&mut link, znodes, rng);
        }
        link.send();
        self.link = Some(link);
        Ok(())
    }

    /// Queues a random request. A create is followed by a delete if the client has too many znodes.
    fn step(&mut self, link: &mut BatchConnection, znodes: usize, rng: &mut Rng) {
        let hot = hot_path(rng.below(HOT_ZNODES));
        let base = base_path(rng.below(znodes));
        match rng.below(20) {
            0..=4 => {
                link.enqueue(Op::SET_DATA, &record::set_data(&base, Some(random_data(rng)), -1))
            }
            5..=6 => {
                link.enqueue(Op::SET_DATA, &record::set_data(&hot, Some(random_data(rng)), -1))
            }
            7..=9 => {
                let path = self.next_name('n');
                link.enqueue(Op::CREATE, &record::create(&path, random_data(rng), 0));
                self.znodes.push_back(path);
                delete_oldest(link, &mut self.znodes);
            }
            10..=11 => {
                let path = self.next_name('e');
                link.enqueue(Op::CREATE2, &record::create(&path, random_data(rng), 1));
                self.ephemerals.push_back(path);
                delete_oldest(link, &mut self.ephemerals);
            }
            12 => {
                let set = |path: &str, rng: &mut Rng| {
                    (Op::SET_DATA, record::set_data(path, Some(random_data(rng)), -1))
                };
                let check = (Op::CHECK, record::path_int(&base, -1));
                let parts = [check, set(&base, rng), set(&hot, rng)];
                link.enqueue(Op::MULTI, &record::multi(&parts));
            }
            13..=15 => link.enqueue(Op::GET_DATA, &record::path_watch(&hot, true)),
            16 => link.enqueue(Op::GET_CHILDREN2, &record::path_watch(&self.parent_path, true)),
            17 => {
                // Watch a znode that may be created soon.
                let path = format!("{}/n{:010}", self.parent_path, self.created_count + 1);
                link.enqueue_allowing_missing(Op::EXISTS, &record::path_watch(&path, true));
            }
            _ => link.enqueue(Op::GET_DATA, &record::path_watch(&base, false)),
        }
    }

    fn next_name(&mut self, kind: char) -> String {
        self.created_count += 1;
        format!("{}/{kind}{:010}", self.parent_path, self.created_count)
    }

    fn receive(&mut self, shared: &SoakLoadState) -> Result<(), BatchError> {
        let Some(link) = &mut self.link else { return Ok(()) };
        let answers = link.await_replies()?;
        shared.replies.fetch_add(answers, Ordering::Relaxed);
        shared.zxid.fetch_max(link.zxid, Ordering::Relaxed);
        self.batches_left -= 1;
        Ok(())
    }

    /// Disconnects, and either abandons the session, saves it for the next connection, or closes
    /// it.
    fn disconnect(&mut self, abandons: bool, moves: bool) -> Result<(), BatchError> {
        let mut link = self.link.take().expect("the client is connected");
        if moves && !abandons {
            self.saved_session = Some(link.session().clone());
            return Ok(());
        }
        self.ephemerals.clear();
        if !abandons {
            link.enqueue(Op::CLOSE_SESSION, &[]);
            link.send();
            link.await_replies()?;
        }
        Ok(())
    }
}

/// Deletes the oldest znode if there are too many. It may be missing after a lost connection.
fn delete_oldest(link: &mut BatchConnection, own: &mut VecDeque<String>) {
    if own.len() > CLIENT_ZNODES_MAX {
        let path = own.pop_front().expect("the queue is not empty");
        link.enqueue_allowing_missing(Op::DELETE, &record::path_int(&path, -1));
    }
}
