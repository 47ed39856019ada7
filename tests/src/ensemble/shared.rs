//! The configuration and state that all clients of a workload share.

use std::net::SocketAddr;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::time::SystemTime;

use crate::history::{HistoryEntry, RecordedEvent, RecordedReply};

/// The requests that clients may send to a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerAccess {
    /// Clients must not connect to the server.
    Denied = 0,
    /// Clients may only write. ZooKeeper serves reads concurrently with the next write, so the zxid
    /// in a read reply does not identify the exact state that was read.
    Writes = 1,
    /// Clients may read, write and set watches.
    All = 2,
}

/// The number and behavior of a workload's clients.
#[derive(Clone, Copy, Debug)]
pub struct WorkloadPlan {
    /// The number of clients that both read and write. They only use servers that allow reads.
    pub readers: usize,
    /// The number of clients that only write.
    pub writers: usize,
    /// The requested session timeout.
    pub timeout_ms: i32,
    pub seed: u64,
    /// Whether readers may use `create2` in a multi. They expect a stat in the result, which is
    /// missing if a ZooKeeper server follows a zk-agent leader or if the leader runs ZooKeeper
    /// 3.8.0.
    pub create2_in_multi: bool,
}

/// A server that the workload can connect to.
#[derive(Debug)]
pub struct WorkloadServer {
    address: SocketAddr,
    usage: AtomicU8,
}

impl WorkloadServer {
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Changes which requests the server may receive.
    pub fn set_access(&self, usage: ServerAccess) {
        self.usage.store(usage as u8, Ordering::Relaxed);
    }

    /// Returns whether a client of the given type may use this server.
    pub fn serves(&self, is_reader: bool) -> bool {
        let required = if is_reader { ServerAccess::All } else { ServerAccess::Writes };
        self.usage.load(Ordering::Relaxed) >= required as u8
    }
}

/// The server list, recorded events and control flags of a workload.
#[derive(Debug)]
pub struct WorkloadState {
    pub servers: Vec<WorkloadServer>,
    entries: Mutex<Vec<HistoryEntry>>,
    calls: AtomicU64,
    done: AtomicU64,
    paused: AtomicBool,
    stopped: AtomicBool,
    attached: AtomicU64,
}

impl WorkloadState {
    pub fn new(places: Vec<(SocketAddr, ServerAccess)>) -> WorkloadState {
        let place = |(address, usage): (SocketAddr, ServerAccess)| WorkloadServer {
            address,
            usage: AtomicU8::new(usage as u8),
        };
        WorkloadState {
            servers: places.into_iter().map(place).collect(),
            entries: Mutex::default(),
            calls: AtomicU64::new(0),
            done: AtomicU64::new(0),
            paused: AtomicBool::new(false),
            stopped: AtomicBool::new(false),
            attached: AtomicU64::new(0),
        }
    }

    /// Returns the entries recorded since the last call.
    pub fn take_entries(&self) -> Vec<HistoryEntry> {
        std::mem::take(&mut *self.entries.lock().expect("mutex poisoned"))
    }

    /// Returns the number of acknowledged writes.
    pub fn done(&self) -> u64 {
        self.done.load(Ordering::Relaxed)
    }

    /// Returns the number of clients that are currently connected with a session.
    pub fn attached(&self) -> u64 {
        self.attached.load(Ordering::Relaxed)
    }

    /// Tells the clients to disconnect, or allows them to reconnect.
    pub fn set_paused(&self, paused: bool) {
        self.paused.store(paused, Ordering::Relaxed);
    }

    /// Tells the client threads to exit.
    pub fn stop(&self) {
        self.stopped.store(true, Ordering::Relaxed);
    }

    /// Records an event. Timestamps never decrease, even if the wall clock does.
    pub fn record(&self, event: RecordedEvent) {
        match &event {
            RecordedEvent::Attached { .. } => {
                self.attached.fetch_add(1, Ordering::Relaxed);
            }
            RecordedEvent::Detached { .. } => {
                self.attached.fetch_sub(1, Ordering::Relaxed);
            }
            RecordedEvent::Return {
                reply: RecordedReply::Changed(_) | RecordedReply::Multi(_),
                ..
            } => {
                self.done.fetch_add(1, Ordering::Relaxed);
            }
            _ => {}
        }

        let mut entries = self.entries.lock().expect("mutex poisoned");
        let wall = SystemTime::now()
            .duration_since(SystemTime::UNIX_EPOCH)
            .expect("the clock should be later than 1970");
        let newest_ms = entries.last().map_or(0, |entry| entry.at_ms);
        let at_ms = newest_ms.max(wall.as_millis() as i64);
        entries.push(HistoryEntry { at_ms, event });
    }

    /// Allocates a unique call ID.
    pub fn next_call_id(&self) -> u64 {
        self.calls.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Returns whether the clients must stay disconnected.
    pub fn paused(&self) -> bool {
        self.paused.load(Ordering::Relaxed) || self.stopped()
    }

    /// Returns whether the client threads must exit.
    pub fn stopped(&self) -> bool {
        self.stopped.load(Ordering::Relaxed)
    }
}
