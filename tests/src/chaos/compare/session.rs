//! The calls that the workload makes with every client library, and their implementation for
//! libzkclient.

use std::time::Duration;

use zkclient::recipes::{Held, Holding, Lock};
use zkclient::{ANY_VERSION, Client, Code, Mode, NO_WATCH, Settings};

/// How long one attempt to acquire a lock waits.
pub const LOCK_WAIT: Duration = Duration::from_secs(3);

/// Why a call failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallError {
    BadVersion,
    NoNode,
    NodeExists,
    /// The call may or may not have taken effect.
    Unknown,
}

impl From<zkclient::Error> for CallError {
    fn from(error: zkclient::Error) -> CallError {
        match error.of_server() {
            Some(Code::BAD_VERSION) => CallError::BadVersion,
            Some(Code::NO_NODE) => CallError::NoNode,
            Some(Code::NODE_EXISTS) => CallError::NodeExists,
            _ => CallError::Unknown,
        }
    }
}

/// A client that tries its servers in the given order, replaces an expired session, and never
/// retries a write.
pub trait ClientSession: Send {
    /// Returns the session id, or 0 if the library does not know it at the moment.
    fn id(&mut self) -> Result<i64, CallError>;
    /// Creates a persistent znode with the value 0.
    fn create(&mut self, path: &str) -> Result<(), CallError>;
    fn delete(&mut self, path: &str) -> Result<(), CallError>;
    /// Returns the new version.
    fn set(&mut self, path: &str, value: i64, expected: i32) -> Result<i32, CallError>;
    /// Returns the value and the version.
    fn get(&mut self, path: &str) -> Result<(i64, i32), CallError>;
    fn sync(&mut self) -> Result<(), CallError>;
    /// Tries to acquire a lock with the library's own recipe.
    fn lock(&mut self, path: &str) -> Result<bool, CallError>;
    /// Returns whether a careful application may still rely on the lock. This sends no request.
    fn holds(&mut self) -> bool;
    fn unlock(&mut self) -> Result<(), CallError>;

    /// Returns the session id after a round trip to the leader.
    fn confirmed_id(&mut self) -> Option<i64> {
        self.sync().and_then(|()| self.id()).ok().filter(|id| *id != 0)
    }

    /// Reads after a sync. The call fails if the session changes, because a sync only applies to
    /// the session that sent it.
    fn synced_get(&mut self, path: &str) -> Result<(i64, i32), CallError> {
        let id = self.id()?;
        self.sync()?;
        let result = self.get(path);
        if id != 0 && self.id()? == id { result } else { Err(CallError::Unknown) }
    }
}

/// A session of libzkclient.
pub struct NativeSession {
    held: Option<Held>,
    pub client: Client,
}

impl NativeSession {
    /// Opens a session without waiting for the connection.
    pub fn open(servers: &str, session_timeout_ms: i32) -> NativeSession {
        let settings = Settings {
            session_timeout_ms,
            recreate: true,
            shuffle: false,
            ..Settings::new(servers)
        };
        NativeSession { held: None, client: Client::open(settings).expect("valid settings") }
    }
}

impl ClientSession for NativeSession {
    fn id(&mut self) -> Result<i64, CallError> {
        Ok(self.client.identity().id)
    }

    fn create(&mut self, path: &str) -> Result<(), CallError> {
        self.client.create(path, b"0", Mode::Persistent)?;
        Ok(())
    }

    fn delete(&mut self, path: &str) -> Result<(), CallError> {
        Ok(self.client.delete(path, ANY_VERSION)?)
    }

    fn set(&mut self, path: &str, value: i64, expected: i32) -> Result<i32, CallError> {
        Ok(self.client.set(path, Some(value.to_string().as_bytes()), expected)?.version)
    }

    fn get(&mut self, path: &str) -> Result<(i64, i32), CallError> {
        let (data, stat) = self.client.get(path, NO_WATCH)?;
        let value = String::from_utf8_lossy(&data.unwrap_or_default()).parse();
        Ok((value.expect("the clients write only numbers"), stat.version))
    }

    fn sync(&mut self) -> Result<(), CallError> {
        Ok(self.client.sync("/")?)
    }

    fn lock(&mut self, path: &str) -> Result<bool, CallError> {
        self.held = match Lock::new(&self.client, path).hold(Some(LOCK_WAIT)) {
            Ok(held) => Some(held),
            Err(failure) if failure.timed_out => None,
            Err(failure) => return Err(failure.error.into()),
        };
        Ok(self.held.is_some())
    }

    fn holds(&mut self) -> bool {
        self.held.as_ref().is_some_and(|held| held.holding() == Holding::Held)
    }

    fn unlock(&mut self) -> Result<(), CallError> {
        self.held = None;
        Ok(())
    }
}
