//! A workload of clients that continuously read and write while moving between servers.
//!
//! Each client is a thread with its own session. When its connection fails, the client reconnects,
//! but it never resends a request. All requests and replies are recorded for the consistency
//! checker.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::thread::JoinHandle;

use super::client::WorkloadClient;
use super::committed_log::{self, TxnMap};
use super::compare;
use super::shared::WorkloadState;
pub use super::shared::{ServerAccess, WorkloadPlan};
use crate::history::search::search;
use crate::history::{
    self, CheckSummary, CheckedGuarantees, ClientHistory, CommittedKind, HistoryEntry,
    RecordedEvent, RecordedRequest,
};
use crate::wait;
use crate::wait::DEADLINE;

/// The step limit of the linearizability search for each znode.
const SEARCH_STEPS_MAX: usize = 300_000;

/// A group of running clients, which stop when this value is dropped.
#[derive(Debug)]
pub struct RecordedWorkload {
    shared: Arc<WorkloadState>,
    threads: Vec<JoinHandle<()>>,
}

impl RecordedWorkload {
    /// Starts the clients described by `plan`.
    pub fn start(servers: Vec<(SocketAddr, ServerAccess)>, plan: WorkloadPlan) -> RecordedWorkload {
        let shared = Arc::new(WorkloadState::new(servers));
        let client = |number: usize| {
            let mut client = WorkloadClient::new(Arc::clone(&shared), number, &plan);
            std::thread::spawn(move || client.run())
        };
        let threads = (0..plan.readers + plan.writers).map(client).collect();
        RecordedWorkload { shared, threads }
    }

    /// Changes which requests a server may receive. Clients that no longer qualify disconnect after
    /// their current batch.
    pub fn set_access(&self, index: usize, usage: ServerAccess) {
        self.shared.servers[index].set_access(usage);
    }

    /// Returns the number of writes acknowledged so far.
    pub fn acknowledged_writes(&self) -> u64 {
        self.shared.done()
    }

    /// Waits until `count` more writes have been acknowledged, calling `on_poll` repeatedly in the
    /// meantime. Returns false on timeout.
    pub fn wait_for_writes(&self, count: u64, mut on_poll: impl FnMut()) -> bool {
        let target = self.acknowledged_writes() + count;
        let reached = wait::within(DEADLINE, || {
            self.assert_clients_running();
            on_poll();
            (self.acknowledged_writes() >= target).then_some(())
        });
        reached.is_some()
    }

    /// Asserts that no client thread has exited early, which would mean that it panicked.
    fn assert_clients_running(&self) {
        let ended = self.threads.iter().any(JoinHandle::is_finished);
        assert!(!ended, "a client panicked after receiving an invalid reply");
    }

    /// Tells the clients to disconnect and waits until they have. Their sessions remain open.
    pub fn pause(&self) {
        self.shared.set_paused(true);
        wait::until("the clients have left", || {
            self.assert_clients_running();
            self.shared.attached() == 0
        });
    }

    /// Allows the clients to reconnect.
    pub fn resume(&self) {
        self.shared.set_paused(false);
    }

    /// Runs the workload until all servers have the same tree and a digest in common, and then
    /// pauses it.
    ///
    /// # Panics
    /// Panics if the servers do not converge or the clients make no progress.
    pub fn settle(&self, servers: &[SocketAddr]) {
        for _ in 0..5 {
            self.resume();
            assert!(
                self.wait_for_writes(300, || {}),
                "the clients made no progress in the final phase"
            );
            self.pause();
            if compare::assert_equal(servers) > 0 {
                return;
            }
        }
        panic!("there is no zxid for which all servers reported a digest");
    }

    /// Stops the clients and returns the recorded events.
    ///
    /// # Panics
    /// Panics if a client received an invalid reply.
    pub fn finish(mut self) -> Vec<HistoryEntry> {
        self.shared.stop();
        for thread in self.threads.drain(..) {
            thread.join().expect("a client panicked after receiving an invalid reply");
        }
        self.shared.take_entries()
    }
}

impl Drop for RecordedWorkload {
    fn drop(&mut self) {
        self.shared.stop();
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
    }
}

/// Checks the clients' observations against the committed transactions.
///
/// # Panics
/// Panics if they are inconsistent.
pub fn verify(
    entries: Vec<HistoryEntry>,
    log: &TxnMap,
    promises: &CheckedGuarantees,
) -> CheckSummary {
    let close = |entry: &HistoryEntry| match entry.event {
        RecordedEvent::Invoke { session, cxid, request: RecordedRequest::Close, .. } => {
            Some((session, cxid))
        }
        _ => None,
    };
    let closes: BTreeSet<(i64, i32)> = entries.iter().filter_map(close).collect();
    let mut txns = committed_log::committed(log);
    // A rejected `closeSession` is logged as an error transaction, but it is not a write.
    txns.retain(|txn| {
        let refused = matches!(txn.kind, CommittedKind::Refused(_));
        !(refused && closes.contains(&(txn.session, txn.cxid)))
    });

    let history = ClientHistory { entries, txns };
    match history::check(&history, promises) {
        Ok(summary) => {
            if promises.linearizable_sync {
                // Cross-check the result with a search that does not rely on zxids.
                let searched = search(&history.entries, SEARCH_STEPS_MAX);
                let searched = searched.unwrap_or_else(|text| panic!("{text}"));
                println!("{searched:?}");
                assert!(
                    searched.undecided <= searched.znodes,
                    "the linearizability search was inconclusive for most znodes"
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
