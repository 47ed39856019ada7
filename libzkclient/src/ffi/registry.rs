//! Maps C client handles to open clients.
//!
//! A handle is an integer cast to a pointer, and is never dereferenced.

use std::ffi::c_void;
use std::sync::Arc;
use std::sync::atomic::{AtomicPtr, AtomicUsize, Ordering};

use zk_secure::process::ProcessIdentity;

use crate::api::client::Client;
use crate::api::driver::Driver;
use crate::error::{Error, Result};
use crate::runtime::sync::{Mutex, RwLock};

/// A client handle, created by `zkc_open` or `zkc_connect` and freed by `zkc_close`. Handles are
/// thread-safe, and every function rejects a handle that has been closed.
pub struct zkc_client_t(());

/// The number of low bits in a handle that identify its slot. The remaining bits hold the slot's
/// generation.
const SLOT_BITS: u32 = 20;

/// The client that a handle refers to.
pub(super) struct ClientEntry {
    pub(super) client: Client,
    /// The I/O driver, if the handle was opened with `ZKC_OPEN_LOOP`.
    pub(super) driver: Option<Mutex<Driver>>,
}

#[derive(Default)]
struct HandleSlot {
    generation: usize,
    entry: Option<Arc<ClientEntry>>,
}

struct HandleRegistry {
    process: ProcessIdentity,
    /// The generation of the first handle of this process. Earlier handles are inherited.
    first_generation: usize,
    slots: RwLock<Vec<HandleSlot>>,
}

/// The generation of the next handle. A forked child continues its parent's count, so it never
/// reuses the number of an inherited handle.
static NEXT_GENERATION: AtomicUsize = AtomicUsize::new(1);

static REGISTRY: AtomicPtr<HandleRegistry> = AtomicPtr::new(std::ptr::null_mut());

/// Returns the registry if one has been created. After a fork, it may belong to the parent process.
fn current() -> Option<&'static HandleRegistry> {
    let existing = REGISTRY.load(Ordering::Acquire);
    // SAFETY: `REGISTRY` is either null or points to a registry that is never freed.
    unsafe { existing.as_ref() }
}

/// Returns this process's registry, creating it on first use.
///
/// A forked child abandons its parent's registry, because the locks may be held by threads that do
/// not exist in the child.
fn current_or_create() -> &'static HandleRegistry {
    let process = ProcessIdentity::current();
    loop {
        let existing = REGISTRY.load(Ordering::Acquire);
        // SAFETY: `REGISTRY` is either null or points to a registry that is never freed.
        if let Some(registry) = unsafe { existing.as_ref() }
            && registry.process == process
        {
            return registry;
        }

        let new = Box::into_raw(Box::new(HandleRegistry {
            process,
            first_generation: NEXT_GENERATION.load(Ordering::Relaxed),
            slots: RwLock::default(),
        }));
        match REGISTRY.compare_exchange(existing, new, Ordering::AcqRel, Ordering::Acquire) {
            // SAFETY: `new` was just allocated, and is never freed once it has been published.
            Ok(_) => return unsafe { &*new },
            // SAFETY: `new` came from `Box::into_raw` above, and no other thread has seen it.
            Err(_) => drop(unsafe { Box::from_raw(new) }),
        }
    }
}

const NOT_POISONED: &str = "no code panics while holding the registry lock";

/// Registers a client and returns its new handle.
pub(super) fn add(entry: ClientEntry) -> Result<*mut zkc_client_t> {
    let mut slots = current_or_create().slots.write().expect(NOT_POISONED);
    let index = match slots.iter().position(|slot| slot.entry.is_none()) {
        Some(index) => index,
        None if slots.len() + 1 < 1 << SLOT_BITS => {
            slots.push(HandleSlot::default());
            slots.len() - 1
        }
        None => {
            let why = "too many open handles; the limit is about one million".to_owned();
            return Err(Error::Io { doing: "opening a handle", why, errno: 0 });
        }
    };

    let slot = &mut slots[index];
    slot.generation = NEXT_GENERATION.fetch_add(1, Ordering::Relaxed) & (usize::MAX >> SLOT_BITS);
    slot.entry = Some(Arc::new(entry));
    let number = slot.generation << SLOT_BITS | (index + 1);
    Ok(std::ptr::without_provenance_mut::<c_void>(number).cast())
}

/// Returns the registry, slot index and generation that a handle refers to.
fn locate(handle: *const zkc_client_t) -> Result<(&'static HandleRegistry, usize, usize)> {
    let number = handle.addr();
    if number == 0 {
        return Err(Error::argument("client", "NULL is not allowed"));
    }
    let registry = current().ok_or(Error::Closing)?;
    let generation = number >> SLOT_BITS;
    let is_inherited = (1..registry.first_generation).contains(&generation);
    if is_inherited || registry.process != ProcessIdentity::current() {
        return Err(Error::Forked);
    }

    let index = (number & ((1 << SLOT_BITS) - 1)).wrapping_sub(1);
    Ok((registry, index, generation))
}

/// Looks up a handle. Fails if it is NULL, is closed, or belongs to another process.
pub(super) fn get(handle: *const zkc_client_t) -> Result<Arc<ClientEntry>> {
    let (registry, index, generation) = locate(handle)?;
    let slots = registry.slots.read().expect(NOT_POISONED);
    let slot = slots.get(index).filter(|slot| slot.generation == generation);
    slot.and_then(|slot| slot.entry.clone()).ok_or(Error::Closing)
}

/// Removes a handle and returns its entry.
pub(super) fn remove(handle: *const zkc_client_t) -> Result<Arc<ClientEntry>> {
    let (registry, index, generation) = locate(handle)?;
    let mut slots = registry.slots.write().expect(NOT_POISONED);
    let slot = slots.get_mut(index).filter(|slot| slot.generation == generation);
    slot.and_then(|slot| slot.entry.take()).ok_or(Error::Closing)
}
