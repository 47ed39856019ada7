//! Provides convenience methods for common calls, and named constants for their arguments.

use zk_wire::{Code, Stat};

use crate::api::calls::Mode;
use crate::api::client::Client;
use crate::api::multi::Write;
use crate::api::parents::create_path;
use crate::error::{Error, Result};

/// A `version` argument that matches any version of the znode.
pub const ANY_VERSION: i32 = -1;

/// A `watch` argument that reports the next change to
/// [`Settings::watcher`](crate::Settings::watcher).
pub const WATCH: bool = true;

/// A `watch` argument that sets no watch.
pub const NO_WATCH: bool = false;

/// The maximum number of children that `remove_all` deletes in one multi.
const BATCH_MAX: usize = 100;
/// The maximum total length of the paths in one such multi, in bytes.
const BATCH_BYTES_MAX: usize = 64 << 10;
/// How many times `remove_all` empties a znode while other clients keep adding children.
const ROUNDS_MAX: u8 = 10;

/// Converts a `NO_NODE` error into `None`.
pub(crate) fn none_if_missing<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(Error::Server(Code::NO_NODE)) => Ok(None),
        result => result.map(Some),
    }
}

pub(crate) fn sorted(mut names: Vec<String>) -> Vec<String> {
    names.sort_unstable();
    names
}

impl Client {
    /// Returns the data of a znode, treating null data as empty. Use [`Client::get`] to also get
    /// the stat.
    ///
    /// # Errors
    ///
    /// Fails with `NO_NODE` if the znode does not exist. The [common errors](Client#errors) also
    /// apply.
    pub fn read(&self, path: &str) -> Result<Vec<u8>> {
        Ok(self.get(path, NO_WATCH)?.0.unwrap_or_default())
    }

    /// Replaces the data of an existing znode, regardless of its version. Use [`Client::set`] for a
    /// conditional update.
    ///
    /// # Errors
    ///
    /// Fails with `NO_NODE` if the znode does not exist. The [common errors](Client#errors) also
    /// apply.
    pub fn write(&self, path: &str, data: impl AsRef<[u8]>) -> Result<Stat> {
        self.set(path, Some(data.as_ref()), ANY_VERSION)
    }

    /// Deletes a znode, regardless of its version. Use [`Client::delete`] for a conditional delete.
    ///
    /// # Errors
    ///
    /// Fails with `NO_NODE` if the znode does not exist, or `NOT_EMPTY` if it has children. The
    /// [common errors](Client#errors) also apply.
    pub fn remove(&self, path: &str) -> Result<()> {
        self.delete(path, ANY_VERSION)
    }

    /// Returns the stat of a znode, or `None` if it does not exist.
    ///
    /// # Errors
    ///
    /// Fails with one of the [common errors](Client#errors).
    pub fn stat(&self, path: &str) -> Result<Option<Stat>> {
        none_if_missing(self.exists(path, NO_WATCH))
    }

    /// Returns the sorted names of a znode's children.
    ///
    /// # Errors
    ///
    /// Fails with `NO_NODE` if the znode does not exist. The [common errors](Client#errors) also
    /// apply.
    pub fn list(&self, path: &str) -> Result<Vec<String>> {
        self.children(path, NO_WATCH).map(sorted)
    }

    /// Creates a znode and any missing ancestors as empty persistent znodes with the default ACL.
    ///
    /// ```
    /// # let (_doc, client) = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/doctest.rs"));
    /// client.create_all("/app/config/size")?;
    /// client.create_all("/app/config/color")?;
    /// assert_eq!(client.list("/app/config")?, ["color", "size"]);
    /// client.remove("/app/config/size")?;
    /// assert_eq!(client.stat("/app/config/size")?, None);
    /// # Ok::<(), zkclient::Error>(())
    /// ```
    ///
    /// # Errors
    ///
    /// Returns the errors of [`Client::create`], except that an existing znode is not an error.
    pub fn create_all(&self, path: &str) -> Result<()> {
        create_path(self, path, Mode::Persistent, |request| request(self.call_timeout_ms()))
    }

    /// Deletes a znode and all its descendants.
    ///
    /// Missing znodes are ignored, so the call can be retried after a failure. It is not atomic, so
    /// other clients may see a partially deleted subtree.
    ///
    /// ```
    /// # let (_doc, client) = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/doctest.rs"));
    /// client.create_all("/app/config/size")?;
    /// client.remove_all("/app")?;
    /// assert_eq!(client.stat("/app")?, None);
    /// # Ok::<(), zkclient::Error>(())
    /// ```
    ///
    /// # Errors
    ///
    /// Fails with [`Error::BadArgument`] for `/`, or `NOT_EMPTY` if other clients keep creating
    /// children. The [common errors](Client#errors) also apply.
    pub fn remove_all(&self, path: &str) -> Result<()> {
        if path == "/" {
            return Err(Error::argument(
                "path",
                "the root cannot be deleted; delete its children instead",
            ));
        }
        let mut remaining = vec![(path.to_owned(), 0)];
        while let Some((path, rounds)) = remaining.pop() {
            match none_if_missing(self.remove(&path)) {
                Err(Error::Server(Code::NOT_EMPTY)) if rounds < ROUNDS_MAX => {}
                result => {
                    result?;
                    continue;
                }
            }

            let names = none_if_missing(self.children(&path, NO_WATCH))?.unwrap_or_default();
            let children: Vec<String> = names.iter().map(|name| format!("{path}/{name}")).collect();
            remaining.push((path, rounds + 1));

            let longest = children.iter().map(String::len).max().unwrap_or(1) + self.chroot().len();
            for batch in children.chunks((BATCH_BYTES_MAX / longest).clamp(1, BATCH_MAX)) {
                let writes: Vec<_> =
                    batch.iter().map(|child| Write::Delete(child, ANY_VERSION)).collect();
                // Most children are leaves. If the batch fails, delete its children individually.
                if let Err(failure) = self.commit(&writes) {
                    if failure.index.is_none() {
                        return Err(failure.error);
                    }
                    remaining.extend(batch.iter().map(|child| (child.clone(), 0)));
                }
            }
        }
        Ok(())
    }
}
