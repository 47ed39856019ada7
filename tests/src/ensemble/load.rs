//! Clients that read and write without pause, move between servers, and record all their requests
//! and replies.
//!
//! Each is a thread with its own session. After a connection fails, the client continues on another
//! server; nothing is ever sent twice. The module `history` checks the records.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::thread::JoinHandle;

use super::certificate::{self, Log};
use super::client::Client;
use super::compare;
use super::shared::Shared;
pub use super::shared::{Plan, Use};
use crate::history::search::search;
use crate::history::{self, Entry, Event, History, Kind, Promises, Request, Summary};
use crate::wait;
use crate::wait::DEADLINE;

/// Steps of the search for an order, for each znode.
const SEARCH_STEPS_MAX: usize = 300_000;

/// Running clients; they end when this is dropped.
#[derive(Debug)]
pub struct Load {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

impl Load {
    /// Starts clients.
    pub fn start(servers: Vec<(SocketAddr, Use)>, plan: Plan) -> Load {
        let shared = Arc::new(Shared::new(servers));
        let client = |number: usize| {
            let mut client = Client::new(Arc::clone(&shared), number, &plan);
            std::thread::spawn(move || client.run())
        };
        let threads = (0..plan.readers + plan.writers).map(client).collect();
        Load { shared, threads }
    }

    /// Sets how a server may be used from now on; clients that may not stay leave soon.
    pub fn set_use(&self, index: usize, usage: Use) {
        self.shared.places[index].set_use(usage);
    }

    /// Writes that were acknowledged so far.
    pub fn done(&self) -> u64 {
        self.shared.done()
    }

    /// Waits until `count` more writes were acknowledged, and calls `meanwhile` again and again;
    /// false when that takes too long.
    pub fn progresses(&self, count: u64, mut on_poll: impl FnMut()) -> bool {
        let target = self.done() + count;
        let reached = wait::within(DEADLINE, || {
            self.assert_clients_running();
            on_poll();
            (self.done() >= target).then_some(())
        });
        reached.is_some()
    }

    /// A client ends before its time only by a panic.
    fn assert_clients_running(&self) {
        let ended = self.threads.iter().any(JoinHandle::is_finished);
        assert!(!ended, "a client was told what no server may say");
    }

    /// Sends the clients away and waits until no connection is left; sessions stay.
    pub fn pause(&self) {
        self.shared.set_paused(true);
        wait::until("the clients have left", || {
            self.assert_clients_running();
            self.shared.attached() == 0
        });
    }

    /// Lets them come again.
    pub fn resume(&self) {
        self.shared.set_paused(false);
    }

    /// Lets the clients work until all servers have the same tree and digests, then disconnects them.
    ///
    /// # Panics
    /// When they don't, or nothing goes on.
    pub fn settle(&self, servers: &[SocketAddr]) {
        for _ in 0..5 {
            self.resume();
            assert!(self.progresses(300, || {}), "no progress at the end");
            self.pause();
            if compare::assert_equal(servers) > 0 {
                return;
            }
        }
        panic!("no zxid at which all servers told their digest");
    }

    /// Ends the clients; returns their records.
    ///
    /// # Panics
    /// When one of them received a reply that no server may send.
    pub fn finish(mut self) -> Vec<Entry> {
        self.shared.stop();
        for thread in self.threads.drain(..) {
            thread.join().expect("a client was told what no server may say");
        }
        self.shared.take_entries()
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.shared.stop();
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
    }
}

/// Compares what clients saw with the committed txns.
///
/// # Panics
/// When they contradict each other.
pub fn verify(entries: Vec<Entry>, log: &Log, promises: &Promises) -> Summary {
    let close = |entry: &Entry| match entry.event {
        Event::Invoke { session, cxid, request: Request::Close, .. } => Some((session, cxid)),
        _ => None,
    };
    let closes: BTreeSet<(i64, i32)> = entries.iter().filter_map(close).collect();
    let mut txns = certificate::committed(log);
    // A refused closing is a txn of its own, and no write.
    txns.retain(|txn| {
        let refused = matches!(txn.kind, Kind::Refused(_));
        !(refused && closes.contains(&(txn.session, txn.cxid)))
    });

    let history = History { entries, txns };
    match history::check(&history, promises) {
        Ok(summary) => {
            if promises.linearizable_sync {
                // A second opinion, which trusts no zxid.
                let searched = search(&history.entries, SEARCH_STEPS_MAX);
                let searched = searched.unwrap_or_else(|text| panic!("{text}"));
                println!("{searched:?}");
                assert!(
                    searched.undecided <= searched.znodes,
                    "the search gave up on most znodes, so that nothing is known of them"
                );
            }
            summary
        }
        Err(anomalies) => {
            let lines: Vec<String> = anomalies.iter().map(ToString::to_string).collect();
            panic!("{} anomalies:\n{}", lines.len(), lines.join("\n"));
        }
    }
}
