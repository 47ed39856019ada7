//! The most common calls in their plainest form, and names for the flags of the full forms.

use zk_wire::{Code, Stat};

use crate::api::calls::Mode;
use crate::api::client::Client;
use crate::api::multi::{Outcome, Write};
use crate::error::{Error, Result};

/// As a `version` argument: the znode may have any version.
pub const ANY_VERSION: i32 = -1;

/// As a `watch` argument: the next change goes to [`Settings::watcher`](crate::Settings::watcher).
pub const WATCH: bool = true;

/// As a `watch` argument: the call sets no watch.
pub const NO_WATCH: bool = false;

/// Children that one multi deletes, and the bytes of their paths.
const BATCH_MAX: usize = 100;
const BATCH_BYTES_MAX: usize = 64 << 10;
/// How often a znode is emptied while others give it new children.
const ROUNDS_MAX: u8 = 10;

/// Turns the error of a missing znode into `None`.
pub(crate) fn found<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(Error::Server(Code::NO_NODE)) => Ok(None),
        result => result.map(Some),
    }
}

/// Sorts the names of children.
pub(crate) fn sorted(mut names: Vec<String>) -> Vec<String> {
    names.sort_unstable();
    names
}

impl Client {
    /// The data of a znode; null data is empty. [`Client::get`] also returns the stat.
    pub fn read(&self, path: &str) -> Result<Vec<u8>> {
        Ok(self.get(path, NO_WATCH)?.0.unwrap_or_default())
    }

    /// Replaces the data of an existing znode, whatever its version. [`Client::set`] checks it.
    pub fn write(&self, path: &str, data: impl AsRef<[u8]>) -> Result<Stat> {
        self.set(path, Some(data.as_ref()), ANY_VERSION)
    }

    /// Deletes a znode without children, whatever its version. [`Client::delete`] checks it.
    pub fn remove(&self, path: &str) -> Result<()> {
        self.delete(path, ANY_VERSION)
    }

    /// The stat of a znode, or `None` if it does not exist.
    pub fn stat(&self, path: &str) -> Result<Option<Stat>> {
        found(self.exists(path, NO_WATCH))
    }

    /// Names of the children, sorted.
    pub fn list(&self, path: &str) -> Result<Vec<String>> {
        self.children(path, NO_WATCH).map(sorted)
    }

    /// Creates a znode and its ancestors where they are missing: persistent, empty and with the
    /// open ACL.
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
    pub fn create_all(&self, path: &str) -> Result<()> {
        self.full(path, false)?;
        let ends = path.match_indices('/').map(|(index, _)| index).skip(1).chain([path.len()]);
        for prefix in ends.map(|end| &path[..end]) {
            match self.create(prefix, b"", Mode::Persistent) {
                Ok(_) | Err(Error::Server(Code::NODE_EXISTS)) => {}
                // The server checks the parent's ACL before it looks for the znode.
                Err(Error::Server(Code::NO_AUTH)) if self.stat(prefix)?.is_some() => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Deletes a znode and all its descendants. One that is missing is no error, so the call may be
    /// repeated after a failure. It is not atomic: others may see a part of the subtree.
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
    /// [`Error::BadArgument`] for `/`, and `NOT_EMPTY` if others keep creating children.
    pub fn remove_all(&self, path: &str) -> Result<()> {
        if path == "/" {
            return Err(Error::argument("path", "the root cannot be deleted; name its children"));
        }
        let mut remaining = vec![(path.to_owned(), 0)];
        while let Some((path, rounds)) = remaining.pop() {
            match found(self.remove(&path)) {
                Err(Error::Server(Code::NOT_EMPTY)) if rounds < ROUNDS_MAX => {}
                result => {
                    result?;
                    continue;
                }
            }

            let names = found(self.children(&path, NO_WATCH))?.unwrap_or_default();
            let children: Vec<String> = names.iter().map(|name| format!("{path}/{name}")).collect();
            remaining.push((path, rounds + 1));

            let longest = children.iter().map(String::len).max().unwrap_or(1) + self.chroot().len();
            for batch in children.chunks((BATCH_BYTES_MAX / longest).clamp(1, BATCH_MAX)) {
                let writes: Vec<_> =
                    batch.iter().map(|child| Write::Delete(child, ANY_VERSION)).collect();
                // Most children are leaves. If one is not, the multi changes nothing.
                if self.multi(&writes)?.iter().any(|outcome| matches!(outcome, Outcome::Failed(_)))
                {
                    remaining.extend(batch.iter().map(|child| (child.clone(), 0)));
                }
            }
        }
        Ok(())
    }
}
