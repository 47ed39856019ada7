//! Defines the client's settings and the [`Watcher`] callback type.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use crate::runtime::security::{Sasl, Tls};
use crate::session::{Identity, SessionConfig};
use crate::state::WatchEvent;

/// The settings of a client. Only `servers` is required.
///
/// Use [`Settings::builder`] to set further options, such as a default ACL.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The connection string, in the form `host[:port][,host[:port]...][/chroot]`.
    pub servers: String,
    /// The requested session timeout in milliseconds, which must be at least 1. The server may
    /// grant a different value.
    pub session_timeout_ms: i32,
    /// How long a call waits for its reply, in milliseconds. Zero means no limit.
    pub call_timeout_ms: u64,
    /// The session to resume, or `Identity::new()` to create a new session.
    pub identity: Identity,
    /// Whether to accept a read-only server, which has lost its quorum.
    pub read_only: bool,
    /// Whether to replace an expired session with a new one.
    ///
    /// The new session keeps the watches and credentials, but not the ephemeral znodes. Watchers
    /// receive `Expired` and then `Connected`.
    pub recreate: bool,
    /// Whether the servers are tried in random order.
    pub shuffle: bool,
    /// The maximum number of calls that can be waiting for a reply.
    ///
    /// The background requests of recipes do not count toward this limit, and neither this limit
    /// nor `queued_bytes_max` rejects them. They include all requests of locks, contenders and
    /// registrations, and the reads of caches.
    pub pending_max: usize,
    /// The maximum total size of unsent requests, in bytes.
    pub queued_bytes_max: usize,
    /// The TLS settings, or `None` for plaintext connections.
    pub tls: Option<Tls>,
    /// The SASL settings, or `None` to connect without SASL.
    pub sasl: Option<Sasl>,
    /// The default watcher. It receives session state changes, and the events of watches that were
    /// set without a specific watcher.
    pub watcher: Option<Watcher>,
}

impl Default for Settings {
    fn default() -> Settings {
        let config = SessionConfig::default();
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

/// A callback that receives watch events.
///
/// Clones of a watcher are equal. Watchers that are created separately are distinct, even if they
/// call the same function.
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
pub struct Watcher(pub(super) Arc<dyn Fn(&WatchEvent) + Send + Sync>, pub(super) WatcherRole);

/// Who owns a watcher, and where it runs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum WatcherRole {
    /// The application owns the watcher, and may remove it by its path.
    Application,
    /// A recipe owns the watcher, which runs as a callback.
    Recipe,
    /// A recipe owns the watcher, which runs on the reactor's thread. It has therefore seen every
    /// earlier event by the time that a blocking call returns.
    Immediate,
}

impl Watcher {
    /// Creates a watcher that runs `callback` on the library's callback thread.
    pub fn new(callback: impl Fn(&WatchEvent) + Send + Sync + 'static) -> Watcher {
        Watcher::with_role(WatcherRole::Application, callback)
    }

    pub(crate) fn with_role(
        role: WatcherRole,
        callback: impl Fn(&WatchEvent) + Send + Sync + 'static,
    ) -> Watcher {
        Watcher(Arc::new(callback), role)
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
