//! Client handles: numbers cast to pointers, which are looked up and never dereferenced.

use std::ffi::c_void;
use std::sync::Arc;
use std::sync::atomic::{AtomicPtr, Ordering};

use crate::api::client::Client;
use crate::api::driver::Driver;
use crate::error::{Error, Result};
use crate::runtime::sync::{Mutex, RwLock};

/// A client, created by `zkc_open` or `zkc_connect` and freed by `zkc_close`. Every function
/// refuses a closed handle. Any thread may use any handle at any time.
pub struct zkc_client_t(());

/// Bits of a handle that hold the slot number; the rest is the slot's generation.
const SLOT_BITS: u32 = 20;

/// The client that a handle refers to.
pub(super) struct Entry {
    pub(super) client: Client,
    /// Only with `ZKC_OPEN_LOOP`.
    pub(super) driver: Option<Mutex<Driver>>,
}

#[derive(Default)]
struct Slot {
    generation: usize,
    entry: Option<Arc<Entry>>,
}

struct Registry {
    process: u32,
    slots: RwLock<Vec<Slot>>,
}

static REGISTRY: AtomicPtr<Registry> = AtomicPtr::new(std::ptr::null_mut());

/// The registry of this process, when it has one.
fn current() -> Option<&'static Registry> {
    let now = REGISTRY.load(Ordering::Acquire);
    // SAFETY: a registry that was stored there is never freed.
    unsafe { now.as_ref() }
}

/// The registry of this process, created on first use. After a fork the parent's is abandoned: its
/// locks may be held by threads that do not exist in the child.
fn own() -> &'static Registry {
    let process = std::process::id();
    loop {
        let now = REGISTRY.load(Ordering::Acquire);
        // SAFETY: a registry that was stored there is never freed.
        if let Some(registry) = unsafe { now.as_ref() }
            && registry.process == process
        {
            return registry;
        }
        let new = Box::into_raw(Box::new(Registry { process, slots: RwLock::default() }));
        match REGISTRY.compare_exchange(now, new, Ordering::AcqRel, Ordering::Acquire) {
            // SAFETY: it was made just now and is never freed from here on.
            Ok(_) => return unsafe { &*new },
            // SAFETY: it was made just now, and no other thread has seen it.
            Err(_) => drop(unsafe { Box::from_raw(new) }),
        }
    }
}

const SOUND: &str = "nothing panics while it holds the registry";

/// Gives an entry a handle.
pub(super) fn add(entry: Entry) -> Result<*mut zkc_client_t> {
    let mut slots = own().slots.write().expect(SOUND);
    let at = match slots.iter().position(|slot| slot.entry.is_none()) {
        Some(at) => at,
        None if slots.len() + 1 < 1 << SLOT_BITS => {
            slots.push(Slot::default());
            slots.len() - 1
        }
        None => {
            let why = "a million handles are open".to_owned();
            return Err(Error::Io { doing: "opening a handle", why, errno: 0 });
        }
    };
    let slot = &mut slots[at];
    slot.generation = (slot.generation + 1) & (usize::MAX >> SLOT_BITS);
    slot.entry = Some(Arc::new(entry));
    let number = slot.generation << SLOT_BITS | (at + 1);
    Ok(std::ptr::without_provenance_mut::<c_void>(number).cast())
}

fn locate(handle: *const zkc_client_t) -> Result<(&'static Registry, usize, usize)> {
    let number = handle.addr();
    if number == 0 {
        return Err(Error::argument("client", "NULL"));
    }
    let registry = current().ok_or(Error::Closing)?;
    if registry.process != std::process::id() {
        return Err(Error::Forked);
    }
    let at = (number & ((1 << SLOT_BITS) - 1)).wrapping_sub(1);
    Ok((registry, at, number >> SLOT_BITS))
}

/// Looks up a handle. NULL, a handle that is closed and one of another process are errors.
pub(super) fn get(handle: *const zkc_client_t) -> Result<Arc<Entry>> {
    let (registry, at, generation) = locate(handle)?;
    let slots = registry.slots.read().expect(SOUND);
    let slot = slots.get(at).filter(|slot| slot.generation == generation);
    slot.and_then(|slot| slot.entry.clone()).ok_or(Error::Closing)
}

/// Removes a handle and returns its entry.
pub(super) fn remove(handle: *const zkc_client_t) -> Result<Arc<Entry>> {
    let (registry, at, generation) = locate(handle)?;
    let mut slots = registry.slots.write().expect(SOUND);
    let slot = slots.get_mut(at).filter(|slot| slot.generation == generation);
    slot.and_then(|slot| slot.entry.take()).ok_or(Error::Closing)
}
