//! Manages the I/O thread and the callback threads that all handles share.
//!
//! The threads start when a process opens its first handle, and stop after the last handle is
//! closed. A forked process does not inherit them, so it starts its own.

use std::cell::Cell;
use std::sync::Arc;
use std::thread::JoinHandle;

use zk_secure::process::ProcessIdentity;

use crate::error::{Error, Result};
use crate::runtime::dispatch::{CallbackDispatcher, in_callback};
use crate::runtime::reactor::{Reactor, ReactorHandle};
use crate::runtime::sync::Mutex;
use crate::runtime::threads;

/// How often the reactor checks for blocked callbacks while any is running, in ms.
const STALL_CHECK_MS: u64 = 2;

thread_local! {
    static IS_REACTOR: Cell<bool> = const { Cell::new(false) };
}

struct WorkerThreads {
    process: ProcessIdentity,
    shared: Arc<ReactorHandle>,
    dispatch: Arc<CallbackDispatcher>,
    thread: JoinHandle<()>,
    users: usize,
}

static RUNNING: Mutex<Option<WorkerThreads>> = Mutex::new(None);

/// A reference that keeps the library's threads running. They stop when the last lease is dropped.
pub struct WorkerLease {
    /// The interface to the reactor on the I/O thread.
    pub shared: Arc<ReactorHandle>,
    /// The dispatcher that runs callbacks.
    pub dispatch: Arc<CallbackDispatcher>,
    process: ProcessIdentity,
}

impl WorkerLease {
    /// Acquires a lease, starting the threads if they are not already running.
    ///
    /// # Errors
    ///
    /// Fails with [`Error::Io`] if the reactor or its thread cannot be created.
    pub fn take() -> Result<WorkerLease> {
        let process = ProcessIdentity::current();
        let mut running = RUNNING.lock().expect("the worker lock should not be poisoned");
        // After a fork the parent's threads do not exist here and cannot be joined.
        if running.as_ref().is_some_and(|running| running.process != process) {
            std::mem::forget(running.take());
        }

        let running = match &mut *running {
            Some(running) => running,
            none => none.insert(start(process)?),
        };
        running.users += 1;
        Ok(WorkerLease {
            shared: running.shared.clone(),
            dispatch: running.dispatch.clone(),
            process,
        })
    }
}

fn start(process: ProcessIdentity) -> Result<WorkerThreads> {
    let mut reactor = Reactor::new().map_err(|error| Error::io("creating the reactor", &error))?;
    let shared = reactor.shared();
    let dispatch = CallbackDispatcher::new();
    let callbacks = dispatch.clone();
    let spawned = threads::spawn("zkc-io", move || {
        IS_REACTOR.set(true);
        loop {
            let wait_ms = if callbacks.is_busy() { STALL_CHECK_MS } else { u64::MAX };
            match reactor.turn(wait_ms) {
                Ok(true) => {}
                Ok(false) => break,
                // Polling fails only because of a library bug or a closed descriptor.
                Err(error) => {
                    log::error!("reactor: polling failed, so all handles are stopping: {error}");
                    break;
                }
            }
            if callbacks.is_busy() {
                callbacks.relieve();
            }
        }
    });
    let thread = spawned.map_err(|error| Error::io("starting the thread zkc-io", &error))?;
    Ok(WorkerThreads { process, shared, dispatch, thread, users: 0 })
}

impl Drop for WorkerLease {
    fn drop(&mut self) {
        if self.process != ProcessIdentity::current() {
            return;
        }
        let last = {
            let mut running = RUNNING.lock().expect("the worker lock should not be poisoned");
            match &mut *running {
                Some(current) if Arc::ptr_eq(&current.shared, &self.shared) => {
                    current.users -= 1;
                    if current.users == 0 { running.take() } else { None }
                }
                _ => None,
            }
        };

        let Some(last) = last else { return };
        last.shared.stop();
        if !IS_REACTOR.get() && !in_callback() {
            // If the thread panicked, the panic has already been printed.
            let _ = last.thread.join();
        }
        last.dispatch.stop();
    }
}
