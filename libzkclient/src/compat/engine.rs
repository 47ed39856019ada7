//! Sets up a handle to run either on the library's threads or in the application's event loop.

use std::collections::VecDeque;
use std::ffi::c_int;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use super::completion::CallbackJob;
use crate::error::Error;
use crate::runtime::dispatch::CallbackLane;
use crate::runtime::reactor::{Reactor, ReactorHandle};
use crate::runtime::sync::Mutex;
use crate::runtime::worker::WorkerLease;

/// The mechanism that performs a handle's I/O and runs its callbacks.
pub(super) enum IoEngine {
    /// The library's background threads.
    Threads { lane: Arc<CallbackLane>, _lease: WorkerLease },
    /// The application's own event loop.
    ExternalLoop(ExternalLoop),
}

/// The state of a handle that the application's event loop drives.
pub(super) struct ExternalLoop {
    pub reactor: Mutex<Reactor>,
    pub jobs: Mutex<VecDeque<CallbackJob>>,
    /// Whether a callback is currently running, which prevents nested calls from running others.
    pub running: Arc<AtomicBool>,
    /// Whether the latest turn of the reactor queued any callbacks.
    pub has_new_jobs: AtomicBool,
    /// Whether the connection was lost during the latest turn of the reactor.
    pub lost_connection: AtomicBool,
    pub is_closed: AtomicBool,
}

impl IoEngine {
    /// Creates an engine and a handle to its reactor. On failure, returns an `errno` value.
    pub fn new(threaded: bool) -> Result<(IoEngine, Arc<ReactorHandle>), c_int> {
        if threaded {
            let lease = WorkerLease::take().map_err(|error| match error {
                Error::Io { errno, .. } if errno != 0 => errno,
                _ => libc::EAGAIN,
            })?;
            let lane = lease.dispatch.lane();
            let shared = lease.shared.clone();
            return Ok((IoEngine::Threads { lane, _lease: lease }, shared));
        }

        let reactor =
            Reactor::new().map_err(|error| error.raw_os_error().unwrap_or(libc::EMFILE))?;
        let shared = reactor.shared();
        let event_loop = ExternalLoop {
            reactor: Mutex::new(reactor),
            jobs: Mutex::default(),
            running: Arc::default(),
            has_new_jobs: AtomicBool::new(false),
            lost_connection: AtomicBool::new(false),
            is_closed: AtomicBool::new(false),
        };
        Ok((IoEngine::ExternalLoop(event_loop), shared))
    }
}
