//! Implements the lifetime rule for the listeners of locks, registrations and caches.
//!
//! A listener that was replaced or removed is never called again. Outside a callback, replacing or
//! removing it also waits for a running call to return, so the caller can free what it uses.

use std::sync::Arc;

use crate::runtime::dispatch;
use crate::runtime::sync::{Mutex, MutexGuard};

/// A function of the application that receives events of type `E`.
pub(crate) type ListenerFn<E> = Arc<dyn Fn(&E) + Send + Sync>;

/// The place where an object keeps its listener.
///
/// Do not use it after a fork, because its mutexes may belong to a thread that no longer exists.
pub(crate) struct ListenerSlot<E> {
    /// This mutex is never locked while a listener runs or is dropped.
    listener: Mutex<Option<ListenerFn<E>>>,
    /// Locked while the listener runs, so that other threads can wait for it to return. It guards
    /// no data, so poisoning by a listener that panics is harmless.
    running: Mutex<()>,
}

impl<E> ListenerSlot<E> {
    pub(crate) fn new(listener: Option<ListenerFn<E>>) -> ListenerSlot<E> {
        ListenerSlot { listener: Mutex::new(listener), running: Mutex::new(()) }
    }

    /// Replaces or removes the listener. A listener may call this for its own slot.
    pub(crate) fn replace(&self, listener: Option<ListenerFn<E>>) {
        let previous = std::mem::replace(&mut *self.listener(), listener);
        if !dispatch::in_callback() {
            drop(self.running.lock());
        }
        drop(previous);
    }

    pub(crate) fn is_set(&self) -> bool {
        self.listener().is_some()
    }

    /// Calls the listener, if there is one. This must run as a callback of the client, and never
    /// inside the listener itself.
    pub(crate) fn notify(&self, event: &E) {
        let _running = self.running.lock();
        let listener = self.listener().clone();
        if let Some(listener) = listener {
            listener(event);
        }
    }

    fn listener(&self) -> MutexGuard<'_, Option<ListenerFn<E>>> {
        self.listener.lock().expect("no listener runs while its slot is locked")
    }
}
