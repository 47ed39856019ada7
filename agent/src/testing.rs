//! Helpers that the unit tests of several modules share.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::os::fd::{AsRawFd, OwnedFd};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use log::{Level, LevelFilter, Log, Metadata, Record};
use nix::sys::socket::{self, AddressFamily, SockFlag, SockType, SockaddrIn, sockopt};
use zk_core::tree::DataTree;
use zk_core::{Config, LoadedState, StateLoader};
use zk_wire::{Acl, StatPersisted, Zxid};

/// The timeout for every wait in a test.
pub const TEST_TIMEOUT: Duration = Duration::from_secs(60);

/// A host name with an empty label, which fails to resolve without sending a DNS query.
pub const UNKNOWN_HOST: &str = "unknown..invalid";

/// Reserves a loopback port until the returned socket is dropped. The kernel does not assign the
/// port to another socket, and refuses connections until the test binds a listener to it.
pub fn reserve_port() -> (OwnedFd, SocketAddr) {
    let flags = SockFlag::SOCK_CLOEXEC;
    let fd = socket::socket(AddressFamily::Inet, SockType::Stream, flags, None).unwrap();
    socket::setsockopt(&fd, sockopt::ReuseAddr, &true).unwrap();
    socket::bind(fd.as_raw_fd(), &SockaddrIn::new(127, 0, 0, 1, 0)).unwrap();
    let address: SockaddrIn = socket::getsockname(fd.as_raw_fd()).unwrap();
    (fd, SocketAddr::V4(address.into()))
}

/// Keeps other tests from compacting a tree until the guard is dropped. Compaction briefly makes
/// the whole process treat memory as scarce, which changes when output queues free their memory.
pub fn lock_compaction() -> MutexGuard<'static, ()> {
    static COMPACTION: Mutex<()> = Mutex::new(());
    COMPACTION.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns a state with an open, empty znode at each path. Parents must precede their children.
pub fn state_with(config: &Config, paths: &[&str]) -> LoadedState {
    let mut loader = StateLoader::new(config);
    if !paths.is_empty() {
        for path in [""].iter().chain(paths) {
            loader.load_znode(path, None, -1, &StatPersisted::default()).unwrap();
        }
        loader.snapshot_end(Zxid(1)).unwrap();
    }
    loader.finish()
}

pub fn set_acl(tree: &mut DataTree, path: &str, acl: &[Acl]) {
    let mut bytes = Vec::new();
    Acl::encode_list(acl, &mut bytes);
    tree.set_acl(path, &bytes, 1).unwrap();
}

thread_local! {
    /// The lines that this thread has logged, while [`logged`] runs.
    static LINES: RefCell<Option<Vec<String>>> = const { RefCell::new(None) };
}

struct ThreadLog;

impl Log for ThreadLog {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.level() <= Level::Info
    }

    fn log(&self, record: &Record<'_>) {
        LINES.with_borrow_mut(|lines| {
            if let Some(lines) = lines {
                lines.push(format!("{} {}", record.level(), record.args()));
            }
        });
    }

    fn flush(&self) {}
}

/// Returns the lines that this thread logs during `action`, each prefixed with its level. Debug
/// messages are left out.
pub fn logged(action: impl FnOnce()) -> Vec<String> {
    // This fails if another test has already installed the same logger.
    let _ = log::set_logger(&ThreadLog);
    log::set_max_level(LevelFilter::Info);
    LINES.set(Some(Vec::new()));
    action();
    LINES.take().unwrap()
}
