//! Validates a client's options and opens its session.

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};

use zk_secure::process::ProcessIdentity;
use zk_wire::Acl;

use super::{Client, ClientKind, ClientShared, Settings};
use crate::error::{Error, Result};
use crate::runtime::clock;
use crate::runtime::dispatch::CallbackLane;
use crate::runtime::handle::Handle;
use crate::runtime::resolver::ResolvedServer;
use crate::runtime::security::ClientSecurity;
use crate::runtime::sync::{Condvar, Mutex};
use crate::runtime::worker::WorkerLease;
use crate::session::SessionConfig;
use crate::session::hosts::{ConnectString, repeated_chroot_warning};
use crate::state::State;

/// Opens a client with options that [`Settings`] does not have.
///
/// ```
/// # let (doc, _) = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/doctest.rs"));
/// # let servers = doc.servers.as_str();
/// use zkclient::{Acl, Settings, perms};
///
/// let creator_only = [Acl::new(perms::ALL, "auth", "")];
/// let client = Settings::new(servers).builder().default_acl(creator_only).connect()?;
/// client.auth("digest", b"ann:secret")?;
/// client.create_all("/app/config")?;
/// assert_eq!(client.get_acl("/app")?.0[0].id.scheme(), "digest");
/// # Ok::<(), zkclient::Error>(())
/// ```
#[derive(Clone, Debug)]
#[must_use]
pub struct ClientBuilder {
    settings: Settings,
    default_acl: Vec<Acl>,
    connect_timeout_ms: u64,
    give_up_after_ms: u64,
}

impl Settings {
    /// Returns a builder that starts from these settings and accepts further options.
    pub fn builder(self) -> ClientBuilder {
        ClientBuilder {
            settings: self,
            default_acl: Acl::open(),
            connect_timeout_ms: 0,
            give_up_after_ms: 0,
        }
    }
}

impl ClientBuilder {
    /// Sets the ACL of every znode that is created without one, including the znodes of recipes.
    ///
    /// The default is the open ACL. `acl` must not be empty. If the server rejects it, as it does
    /// for the `auth` scheme without a login, the create fails with `INVALID_ACL`.
    pub fn default_acl(mut self, acl: impl Into<Vec<Acl>>) -> ClientBuilder {
        self.default_acl = acl.into();
        self
    }

    /// Sets a fixed time limit for one connection attempt, including TLS and SASL.
    ///
    /// The default of zero derives the limit from the session timeout.
    pub fn connect_timeout_ms(mut self, timeout_ms: u64) -> ClientBuilder {
        self.connect_timeout_ms = timeout_ms;
        self
    }

    /// Treats the session as expired after this long without a server, and never resumes it.
    ///
    /// The time must be at least the session timeout. With the default of zero, only a server can
    /// expire the session, so it survives an outage of the whole ensemble.
    ///
    /// With [`Settings::recreate`], the new session can join an ensemble that has lost its data.
    /// One-time watches on znodes that existed then fire, and fencing tokens may go backward.
    pub fn give_up_after_ms(mut self, after_ms: u64) -> ClientBuilder {
        self.give_up_after_ms = after_ms;
        self
    }

    /// Opens a session without waiting for a connection. Calls can be made immediately.
    ///
    /// # Errors
    ///
    /// See [`Client::open`].
    pub fn open(self) -> Result<Client> {
        let lease = WorkerLease::take()?;
        let reactor = lease.shared.clone();
        let lane = lease.dispatch.lane();
        self.open_on_reactor(reactor, Some(lane), Some(lease))
    }

    /// Opens a session and waits up to the call timeout for it to connect.
    ///
    /// # Errors
    ///
    /// See [`Settings::connect`].
    pub fn connect(self) -> Result<Client> {
        let client = self.open()?;
        let connected = client.wait_connected(client.call_timeout_ms());
        connected.map_err(|error| client.with_timeout_reason(error))?;
        Ok(client)
    }

    /// Opens a session on a given reactor.
    pub(crate) fn open_on_reactor(
        self,
        reactor: Arc<crate::runtime::reactor::ReactorHandle>,
        lane: Option<Arc<CallbackLane>>,
        lease: Option<WorkerLease>,
    ) -> Result<Client> {
        let ClientBuilder { settings, default_acl, connect_timeout_ms, give_up_after_ms } = self;
        let ConnectString { hosts, chroot } = ConnectString::parse(&settings.servers)?;
        if let Some(warning) = repeated_chroot_warning(&chroot) {
            log::warn!("servers: {warning}");
        }
        if settings.session_timeout_ms < 1 {
            let reason = format!("must be at least 1, not {}", settings.session_timeout_ms);
            return Err(Error::argument("session_timeout_ms", reason));
        }
        if settings.identity.password.len() != zk_wire::connect::PASSWORD_BYTES {
            let reason = format!(
                "the password has {} bytes, but must have 16",
                settings.identity.password.len()
            );
            return Err(Error::argument("identity", reason));
        }
        if (1..settings.session_timeout_ms as u64).contains(&give_up_after_ms) {
            let reason = format!(
                "must be 0 or at least the session timeout of {} ms, not {give_up_after_ms}",
                settings.session_timeout_ms
            );
            return Err(Error::argument("give_up_after_ms", reason));
        }
        if default_acl.is_empty() {
            return Err(Error::argument("default_acl", "must not be empty"));
        }

        let config = SessionConfig {
            timeout_ms: settings.session_timeout_ms,
            identity: settings.identity,
            read_only: settings.read_only,
            recreate: settings.recreate,
            shuffle: settings.shuffle,
            seed: clock::seed(),
            pending_max: settings.pending_max,
            queued_bytes_max: settings.queued_bytes_max,
            connect_timeout_ms,
            ..SessionConfig::default()
        };
        let security = ClientSecurity::open(settings.tls.as_ref(), settings.sasl.as_ref())?;
        let kind = ClientKind {
            chroot,
            watcher: settings.watcher,
            observers: Mutex::default(),
            move_observers: Mutex::default(),
            coordinator: OnceLock::new(),
            recreates: settings.recreate,
            lane,
            lease: Mutex::new(lease),
            state: Mutex::new(State::NotConnected),
            state_changed: Condvar::new(),
            handle: OnceLock::new(),
        };

        let servers = hosts.into_iter().map(ResolvedServer::new).collect();
        let handle = Handle::prepare(reactor, config, servers, false, security, kind);
        // This cannot fail, because the cell was just created.
        let _ = handle.kind.handle.set(Arc::downgrade(&handle));
        handle.change(|now_ms, session| {
            session.set_give_up_after_ms(now_ms, give_up_after_ms);
            session.enable_log();
        });
        handle.begin();

        let shared = ClientShared {
            handle,
            call_timeout_ms: AtomicU64::new(settings.call_timeout_ms),
            default_acl,
            process: ProcessIdentity::current(),
            queue_indexes: OnceLock::new(),
        };
        Ok(Client { shared: Arc::new(shared) })
    }
}

impl Client {
    /// Opens a session without waiting for a connection. Calls can be made immediately.
    ///
    /// # Errors
    ///
    /// Fails with [`Error::BadArgument`] if a setting is invalid, or [`Error::Io`] if the library's
    /// threads cannot be started.
    pub fn open(settings: Settings) -> Result<Client> {
        settings.builder().open()
    }

    /// Opens a session and waits up to the call timeout for it to connect.
    ///
    /// # Errors
    ///
    /// Returns the errors of [`Client::open`] and [`Client::wait_connected`]. Use
    /// [`Settings::connect`] to also get the reason for a timeout.
    pub fn connect(settings: Settings) -> Result<Client> {
        let client = Client::open(settings)?;
        client.wait_connected(client.call_timeout_ms())?;
        Ok(client)
    }
}
