//! Names and creates the znodes that exist throughout a run.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use zk_wire::Op;

use super::connection::{BatchConnection, BatchError};
use crate::record;
use crate::rng::Rng;

/// The number of znodes that all clients frequently write and watch.
pub const HOT_ZNODES: usize = 200;

/// The znode on which latencies are measured.
pub const PROBE: &str = "/soak/probe";

/// The number of children per parent znode.
const CHILDREN: usize = 1000;

/// The maximum number of requests to send before reading their replies.
const BATCH: usize = 500;

/// The limit on a znode's data size in bytes. All writes use the same size distribution, so the
/// total size stays stable.
const DATA_MAX: usize = 200;

/// The time limit for creating the znodes.
const LIMIT: Duration = Duration::from_secs(300);

/// The amount of log data to write before the run. Log segments start small and double up to 64
/// MiB, which takes 127 MiB in total. A short run would otherwise mistake this for a leak.
const LOG_BYTES: usize = 160 << 20;

/// The data size of the writes that only serve to fill the log.
const LARGE_BYTES: usize = 16 << 10;

/// Returns znode data of a random size.
pub fn random_data(rng: &mut Rng) -> &'static [u8] {
    &[7; DATA_MAX][..rng.below(DATA_MAX)]
}

/// Returns the path of one of the znodes that make up the bulk of the tree.
pub fn base_path(index: usize) -> String {
    format!("/soak/base/{:04}/{:03}", index / CHILDREN, index % CHILDREN)
}

/// Returns the path of one of the few znodes that all clients write and watch.
pub fn hot_path(index: usize) -> String {
    format!("/soak/hot/{index:03}")
}

/// Returns the path under which a client creates and deletes its own znodes.
pub fn client_path(client: usize) -> String {
    format!("/soak/own/{client:03}")
}

/// Creates the initial tree and fills the log to its steady-state size.
///
/// # Errors
/// Fails if the server returns an error, disconnects or is too slow.
pub fn fill(
    address: SocketAddr,
    znodes: usize,
    clients: usize,
    rng: &mut Rng,
) -> Result<(), String> {
    let mut filler = TreeFiller::new(address)?;
    for path in ["/soak", "/soak/base", "/soak/hot", "/soak/own", PROBE] {
        filler.ask(Op::CREATE, &record::create(path, b"", 0))?;
    }
    for index in 0..HOT_ZNODES {
        filler.ask(Op::CREATE, &record::create(&hot_path(index), random_data(rng), 0))?;
    }
    for client in 0..clients {
        filler.ask(Op::CREATE, &record::create(&client_path(client), b"", 0))?;
    }
    for index in 0..znodes {
        let path = base_path(index);
        if index % CHILDREN == 0 {
            let (parent, _) = path.rsplit_once('/').expect("a path has a parent");
            filler.ask(Op::CREATE, &record::create(parent, b"", 0))?;
        }
        filler.ask(Op::CREATE, &record::create(&path, random_data(rng), 0))?;
    }

    let large = vec![7; LARGE_BYTES];
    for _ in 0..LOG_BYTES / LARGE_BYTES {
        filler.ask(Op::SET_DATA, &record::set_data(PROBE, Some(&large), -1))?;
    }
    filler.ask(Op::SET_DATA, &record::set_data(PROBE, Some(b""), -1))?;
    filler.ask(Op::CLOSE_SESSION, &[])?;
    filler.flush()
}

/// A client that writes as fast as possible and prints its progress.
struct TreeFiller {
    link: BatchConnection,
    started: Instant,
    printed: Instant,
    waiting: usize,
    bytes: usize,
    done: u64,
}

impl TreeFiller {
    fn new(address: SocketAddr) -> Result<TreeFiller, String> {
        let link = BatchConnection::open(address, None, 30_000).map_err(describe_error)?;
        let now = Instant::now();
        Ok(TreeFiller { link, started: now, printed: now, waiting: 0, bytes: 0, done: 0 })
    }

    fn ask(&mut self, op: Op, record: &[u8]) -> Result<(), String> {
        self.link.enqueue(op, record);
        self.waiting += 1;
        self.bytes += record.len();
        // Keep batches small, because no replies are read while a batch is being sent.
        if self.waiting < BATCH && self.bytes < BATCH * DATA_MAX { Ok(()) } else { self.flush() }
    }

    fn flush(&mut self) -> Result<(), String> {
        self.link.send();
        self.done += self.link.await_replies().map_err(describe_error)?;
        self.waiting = 0;
        self.bytes = 0;

        if self.printed.elapsed() >= Duration::from_secs(1) {
            self.printed = Instant::now();
            println!("soak: {:4.0} s, {} writes", self.started.elapsed().as_secs_f64(), self.done);
        }
        if self.started.elapsed() >= LIMIT {
            return Err(format!("setup timed out after {LIMIT:?} and {} writes", self.done));
        }
        Ok(())
    }
}

fn describe_error(error: BatchError) -> String {
    match error {
        BatchError::Disconnected => "the connection was lost while creating the znodes".to_owned(),
        BatchError::IncorrectReply(text) => text,
    }
}
