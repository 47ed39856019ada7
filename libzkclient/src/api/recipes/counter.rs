//! A counter that many clients share.

use zk_wire::Code;

use super::waiting::{RetryDeadline, create_parent};
use crate::api::calls::Mode;
use crate::api::client::Client;
use crate::error::{Error, Result};

/// A counter stored in a znode as decimal text, compatible with the counters of other clients.
///
/// Each update is a compare-and-set on the znode's version, so concurrent updates are never lost.
/// If the connection is lost before the reply, `add` fails with an error that reports whether the
/// update may have been applied. It cannot retry, because it cannot distinguish its own update from
/// another client's.
///
/// ```
/// # let (_doc, client) = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/doctest.rs"));
/// let orders = zkclient::recipes::Counter::new(&client, "/orders");
/// assert_eq!(orders.add(5)?, 5);
/// assert_eq!(orders.add(-2)?, 3);
/// # Ok::<(), zkclient::Error>(())
/// ```
#[derive(Clone, Debug)]
pub struct Counter {
    client: Client,
    path: String,
}

impl Counter {
    /// Returns a handle for the counter at `path`. A new counter starts at 0.
    pub fn new(client: &Client, path: &str) -> Counter {
        Counter { client: client.clone(), path: path.to_owned() }
    }

    /// Returns the value and the znode's version, which is -1 if the znode does not exist.
    fn read(&self) -> Result<(i64, i32)> {
        let (data, stat) = match self.client.get(&self.path, false) {
            Err(Error::Server(Code::NO_NODE)) => return Ok((0, -1)),
            result => result?,
        };
        let data = data.unwrap_or_default();
        let text = String::from_utf8_lossy(&data);
        if text.trim().is_empty() {
            return Ok((0, stat.version));
        }
        let value = text.trim().parse().map_err(|_| {
            Error::argument("path", format!("{:?} does not contain a number", self.path))
        })?;
        Ok((value, stat.version))
    }

    /// Returns the current value.
    ///
    /// # Errors
    ///
    /// Fails with [`Error::BadArgument`] if the znode does not contain a number. The
    /// [common errors](Client#errors) also apply.
    pub fn get(&self) -> Result<i64> {
        Ok(self.read()?.0)
    }

    /// Adds `difference` and returns the new value.
    ///
    /// # Errors
    ///
    /// Fails with [`Error::BadArgument`] on overflow. The errors of [`Counter::get`] also apply.
    pub fn add(&self, difference: i64) -> Result<i64> {
        loop {
            let (value, version) = self.read()?;
            let sum = value.checked_add(difference).ok_or_else(|| {
                Error::argument("difference", format!("{value} + {difference} overflows"))
            })?;
            if self.replace(sum, version)? {
                return Ok(sum);
            }
        }
    }

    /// Sets the value to `new` if it equals `old`. Returns whether the value was set.
    ///
    /// # Errors
    ///
    /// See [`Counter::get`].
    pub fn compare_and_set(&self, old: i64, new: i64) -> Result<bool> {
        loop {
            let (value, version) = self.read()?;
            if value != old {
                return Ok(false);
            }
            if self.replace(new, version)? {
                return Ok(true);
            }
        }
    }

    /// Returns false if another client changed the value first.
    fn replace(&self, value: i64, version: i32) -> Result<bool> {
        let text = value.to_string();
        if version >= 0 {
            return match self.client.set(&self.path, Some(text.as_bytes()), version) {
                Ok(_) => Ok(true),
                Err(Error::Server(Code::BAD_VERSION | Code::NO_NODE)) => Ok(false),
                Err(error) => Err(error),
            };
        }
        match self.client.create(&self.path, text.as_bytes(), Mode::Persistent) {
            Ok(_) => Ok(true),
            Err(Error::Server(Code::NODE_EXISTS)) => Ok(false),
            Err(Error::Server(Code::NO_NODE)) => {
                create_parent(&self.client, &self.path, RetryDeadline::default_for_step())?;
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }
}
