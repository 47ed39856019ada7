//! Keeps a forked child distinct from its parent, in its identity and in its random numbers.
//!
//! Forks are counted with `pthread_atfork`, so checking the identity needs no system call. A child
//! that was created with `_Fork` or a raw `clone` is not detected.

use std::sync::Once;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

use ring::rand::{SecureRandom, SystemRandom};

/// The current identity. It has the fork count in its upper half and the process ID in its lower.
static IDENTITY: AtomicU64 = AtomicU64::new(0);

/// The number of `fork` calls in progress. The application's own fork handlers may run in the child
/// before `IDENTITY` is updated, so it must be verified while this is not zero.
static FORKS_IN_PROGRESS: AtomicU32 = AtomicU32::new(0);

/// A value that distinguishes a process from all the processes that it was forked from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProcessIdentity(u64);

impl ProcessIdentity {
    /// Returns the identity of the calling process.
    pub fn current() -> ProcessIdentity {
        static REGISTRATION: Once = Once::new();
        REGISTRATION.call_once(register_fork_handlers);

        let is_forking = FORKS_IN_PROGRESS.load(Ordering::SeqCst) > 0;
        let identity = IDENTITY.load(Ordering::SeqCst);
        if is_forking && identity as u32 != std::process::id() {
            return ProcessIdentity(child_identity(identity));
        }
        ProcessIdentity(identity)
    }
}

/// Returns random bytes from the kernel. It uses no state that a child could inherit.
pub fn random_bytes<const COUNT: usize>() -> [u8; COUNT] {
    let mut bytes = [0; COUNT];
    SystemRandom::new().fill(&mut bytes).expect("Linux provides random numbers");
    bytes
}

/// Returns a number made of [`random_bytes`].
pub fn random_u64() -> u64 {
    u64::from_ne_bytes(random_bytes())
}

fn child_identity(parent: u64) -> u64 {
    let fork_count = (parent >> 32) + 1;
    fork_count << 32 | u64::from(std::process::id())
}

fn register_fork_handlers() {
    IDENTITY.store(u64::from(std::process::id()), Ordering::SeqCst);
    // SAFETY: the handlers use only atomics and `getpid`, which are safe in a forked child. The C
    // library removes them if this code is unloaded.
    let code = unsafe { libc::pthread_atfork(Some(on_fork), Some(on_parent), Some(on_child)) };
    if code != 0 {
        // Without the handlers, every call has to verify the process ID.
        FORKS_IN_PROGRESS.store(1, Ordering::SeqCst);
    }
}

extern "C" fn on_fork() {
    FORKS_IN_PROGRESS.fetch_add(1, Ordering::SeqCst);
}

extern "C" fn on_parent() {
    FORKS_IN_PROGRESS.fetch_sub(1, Ordering::SeqCst);
}

extern "C" fn on_child() {
    IDENTITY.store(child_identity(IDENTITY.load(Ordering::SeqCst)), Ordering::SeqCst);
    FORKS_IN_PROGRESS.store(0, Ordering::SeqCst);
}
