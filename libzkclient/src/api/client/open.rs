//! Validates a client's options and opens its session.

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};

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

impl Client {
    /// Opens a session without waiting for a connection. Calls can be made immediately.
    ///
    /// # Errors
    ///
    /// Fails with [`Error::BadArgument`] if a setting is invalid, or [`Error::Io`] if the library's
    /// threads cannot be started.
    pub fn open(settings: Settings) -> Result<Client> {
        let lease = WorkerLease::take()?;
        let reactor = lease.shared.clone();
        let lane = lease.dispatch.lane();
        Client::open_on_reactor(settings, reactor, Some(lane), Some(lease))
    }

    /// Opens a session on a given reactor.
    pub(crate) fn open_on_reactor(
        settings: Settings,
        reactor: Arc<crate::runtime::reactor::ReactorHandle>,
        lane: Option<Arc<CallbackLane>>,
        lease: Option<WorkerLease>,
    ) -> Result<Client> {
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

        let config = SessionConfig {
            timeout_ms: settings.session_timeout_ms,
            identity: settings.identity,
            read_only: settings.read_only,
            recreate: settings.recreate,
            shuffle: settings.shuffle,
            seed: clock::seed(),
            pending_max: settings.pending_max,
            queued_bytes_max: settings.queued_bytes_max,
            ..SessionConfig::default()
        };
        let security = ClientSecurity::open(settings.tls.as_ref(), settings.sasl.as_ref())?;
        let kind = ClientKind {
            chroot,
            watcher: settings.watcher,
            observers: Mutex::default(),
            move_observers: Mutex::default(),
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
        handle.begin();

        let shared = ClientShared {
            handle,
            call_timeout_ms: AtomicU64::new(settings.call_timeout_ms),
            pid: std::process::id(),
        };
        Ok(Client { shared: Arc::new(shared) })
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
