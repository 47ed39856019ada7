//! The settings of a client, and its watchers.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use crate::runtime::security::{Sasl, Tls};
use crate::session::{Config, Identity};
use crate::state::WatchEvent;

/// The settings of a client. Only `servers` is required.
#[derive(Clone, Debug)]
pub struct Settings {
    /// `host[:port][,host[:port]...][/chroot]`.
    pub servers: String,
    /// The session timeout to ask for, in ms, at least 1. The server may grant another.
    pub session_timeout_ms: i32,
    /// How long a call waits for its answer, in ms; 0 for no limit.
    pub call_timeout_ms: u64,
    /// The session to resume; `Identity::new()` for a new one.
    pub identity: Identity,
    /// Whether to accept a read-only server, which has lost its quorum.
    pub read_only: bool,
    /// Whether an expired session is replaced by a new one, with its watches and identities but
    /// without its ephemerals. The watcher gets `Expired` and then `Connected`.
    pub recreate: bool,
    /// Whether the servers are tried in random order.
    pub shuffle: bool,
    /// Most calls that may wait for a reply.
    pub pending_max: usize,
    /// Most bytes of calls that are not sent yet.
    pub queued_bytes_max: usize,
    /// TLS; `None` for connections in plain text.
    pub tls: Option<Tls>,
    /// How the client authenticates by SASL; `None` when it does not.
    pub sasl: Option<Sasl>,
    /// The default watcher: gets the session's states, and the events of watches that have no
    /// watcher of their own.
    pub watcher: Option<Watcher>,
}

impl Default for Settings {
    fn default() -> Settings {
        let config = Config::default();
        Settings {
            servers: "localhost:2181".to_owned(),
            session_timeout_ms: config.timeout_ms,
            call_timeout_ms: 30_000,
            identity: Identity::new(),
            read_only: false,
            recreate: false,
            shuffle: true,
            pending_max: config.pending_max,
            queued_bytes_max: config.queued_bytes_max,
            tls: None,
            sasl: None,
            watcher: None,
        }
    }
}

/// A callback for events. Clones are the same watcher; two made from the same function are not.
///
/// ```
/// # let (_doc, client) = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/doctest.rs"));
/// use zkclient::{EventKind, Mode, Watcher};
///
/// let (send, events) = std::sync::mpsc::channel();
/// client.create("/color", b"red", Mode::Persistent)?;
/// client.get_w("/color", Watcher::new(move |event| drop(send.send(event.clone()))))?;
/// client.write("/color", "blue")?;
/// let event = events.iter().find(|event| event.kind() == EventKind::DataChanged).unwrap();
/// assert_eq!(event.to_string(), "the data of /color changed");
/// # Ok::<(), zkclient::Error>(())
/// ```
#[derive(Clone)]
pub struct Watcher(pub(super) Arc<dyn Fn(&WatchEvent) + Send + Sync>);

impl Watcher {
    /// A watcher that calls `callback`, on the library's callback thread.
    pub fn new(callback: impl Fn(&WatchEvent) + Send + Sync + 'static) -> Watcher {
        Watcher(Arc::new(callback))
    }

    fn address(&self) -> usize {
        Arc::as_ptr(&self.0).cast::<()>() as usize
    }
}

impl PartialEq for Watcher {
    fn eq(&self, other: &Watcher) -> bool {
        self.address() == other.address()
    }
}

impl Eq for Watcher {}

impl Hash for Watcher {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.address().hash(state);
    }
}

impl std::fmt::Debug for Watcher {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Watcher({:#x})", self.address())
    }
}
