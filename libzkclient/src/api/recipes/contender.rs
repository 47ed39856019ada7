//! Creates, orders and removes the ephemeral sequential znodes that contend for a lock.
//!
//! Names follow Curator's format, `_c_<id>-<label>-<number>`, so that both libraries can share an
//! exclusive lock. The ID is chosen before the znode is created. If the reply is lost, the client
//! uses the ID to find out whether the znode exists.

use zk_wire::Code;

use super::waiting::{RetryDeadline, delete_later, is_request_lost};
use crate::api::calls::{self, Mode};
use crate::api::client::Client;
use crate::error::{Error, Result};

/// Creates `path` as a container if the server supports containers, and creates its ancestors as
/// persistent znodes.
pub(super) fn ensure_container(client: &Client, path: &str) -> Result<()> {
    let deadline = RetryDeadline::default_for_step();
    let create = |path: &str, mode| deadline.retry(|| client.create(path, b"", mode));
    let ends = path.match_indices('/').map(|(index, _)| index).skip(1).chain([path.len()]);
    for end in ends.filter(|end| *end > 1) {
        let prefix = &path[..end];
        let mode = if end == path.len() { Mode::Container } else { Mode::Persistent };
        match create(prefix, mode) {
            Ok(_) | Err(Error::Server(Code::NODE_EXISTS)) => {}
            // Servers older than ZooKeeper 3.5 do not support containers.
            Err(Error::Server(Code::UNIMPLEMENTED)) => match create(prefix, Mode::Persistent) {
                Ok(_) | Err(Error::Server(Code::NODE_EXISTS)) => {}
                Err(error) => return Err(error),
            },
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Returns a random ID that is formatted like a UUID.
pub(super) fn random_id() -> String {
    let high = crate::runtime::clock::seed();
    let low = crate::runtime::clock::seed();
    format!(
        "{:08x}-{:04x}-{:04x}-{:04x}-{:012x}",
        high >> 32,
        (high >> 16) & 0xffff,
        high & 0xffff,
        low >> 48,
        low & 0xffff_ffff_ffff
    )
}

/// The znode of a client that holds a lock or is waiting for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct LockContender {
    pub(super) name: String,
    pub(super) number: i64,
}

impl LockContender {
    fn parse(name: String) -> Option<LockContender> {
        let digits_start = name.len() - name.bytes().rev().take_while(u8::is_ascii_digit).count();
        let number = name[digits_start..].parse().ok()?;
        Some(LockContender { name, number })
    }

    /// Returns whether the name has this label. Curator's read-write locks omit the dash before the
    /// number.
    pub(super) fn has_label(&self, label: &str) -> bool {
        let stem = self.name.trim_end_matches(|c: char| c.is_ascii_digit());
        stem.strip_suffix('-').unwrap_or(stem).ends_with(label)
    }
}

/// Returns the contenders under `dir` in order of arrival, ignoring names without a number.
pub(super) fn list_contenders(client: &Client, dir: &str) -> Result<Vec<LockContender>> {
    let names = client.children(dir, false)?;
    Ok(sorted_contenders(names))
}

pub(super) fn sorted_contenders(names: Vec<String>) -> Vec<LockContender> {
    let mut contenders: Vec<_> = names.into_iter().filter_map(LockContender::parse).collect();
    contenders.sort_by(|a, b| a.number.cmp(&b.number).then_with(|| a.name.cmp(&b.name)));
    contenders
}

/// The contender znode that this client created.
#[derive(Clone, Debug)]
pub(super) struct OwnContender {
    pub(super) path: String,
    pub(super) name: String,
    /// The znode's czxid, which is larger for every later contender of any lock.
    pub(super) token: i64,
    /// The session that owns the znode.
    pub(super) session: i64,
}

impl OwnContender {
    /// Creates a contender znode at the end of the wait queue.
    pub(super) fn create(
        client: &Client,
        dir: &str,
        label: &str,
        data: &[u8],
        deadline: RetryDeadline,
    ) -> Result<OwnContender> {
        let id = random_id();
        let mut maybe_created = false;
        let prefix = format!("{dir}/_c_{id}-{label}-");
        let result = deadline.retry(|| {
            if maybe_created && let Some(node) = OwnContender::find(client, dir, &id)? {
                return Ok(node);
            }
            loop {
                match client.create(&prefix, data, Mode::EphemeralSequential) {
                    Ok((path, stat)) => {
                        return Ok(OwnContender::new(path, stat.czxid, stat.ephemeral_owner));
                    }
                    Err(Error::Server(Code::NO_NODE)) => ensure_container(client, dir)?,
                    Err(error) => {
                        maybe_created |= error.maybe_executed();
                        return Err(error);
                    }
                }
            }
        });

        if result.is_err() && maybe_created {
            delete_by_id_later(client, dir.to_owned(), id);
        }
        result
    }

    fn new(path: String, czxid: i64, session: i64) -> OwnContender {
        let name = zk_wire::path::name(&path).to_owned();
        OwnContender { path, name, token: czxid, session }
    }

    fn find(client: &Client, dir: &str, id: &str) -> Result<Option<OwnContender>> {
        // Sync first, because a lagging server may not have the znode yet.
        match client.sync(dir).and_then(|()| client.children(dir, false)) {
            Ok(names) => {
                for name in names.into_iter().filter(|name| name.contains(id)) {
                    let path = format!("{dir}/{name}");
                    match client.exists(&path, false) {
                        Ok(stat) => {
                            return Ok(Some(OwnContender::new(
                                path,
                                stat.czxid,
                                stat.ephemeral_owner,
                            )));
                        }
                        Err(Error::Server(Code::NO_NODE)) => {}
                        Err(error) => return Err(error),
                    }
                }
                Ok(None)
            }
            Err(Error::Server(Code::NO_NODE)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Deletes the znode if it still exists. After an error, this keeps retrying in the background.
    pub(super) fn delete(&self, client: &Client) -> Result<()> {
        match RetryDeadline::default_for_step().retry(|| client.delete(&self.path, -1)) {
            Ok(()) | Err(Error::Server(Code::NO_NODE)) => Ok(()),
            Err(error) => {
                self.delete_later(client);
                Err(error)
            }
        }
    }

    /// Deletes the znode in the background.
    pub(super) fn delete_later(&self, client: &Client) {
        delete_later(client, vec![self.path.clone()]);
    }
}

/// Deletes the znode with this ID in the background, if it exists.
///
/// A leftover znode would block the lock until the session ends, so the search is retried after a
/// connection loss.
fn delete_by_id_later(client: &Client, dir: String, id: String) {
    let retry_client = client.clone();
    let path = dir.clone();
    // Sync first, because a lagging server may not have the znode yet.
    client.start_background(calls::sync(&path), None, move |synced| {
        if synced.is_err_and(|error| is_request_lost(&error)) {
            delete_by_id_later(&retry_client, dir, id);
            return;
        }

        let client = retry_client.clone();
        let path = dir.clone();
        let call = calls::children(&path, false);
        client.start_background(call, None, move |names| match names {
            Ok(names) => {
                for name in names.iter().filter(|name| name.contains(&id)) {
                    delete_later(&retry_client, vec![format!("{dir}/{name}")]);
                }
            }
            Err(error) if is_request_lost(&error) => delete_by_id_later(&retry_client, dir, id),
            Err(_) => {}
        });
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_ordered_by_its_numbers() {
        let names = ["_c_b-lock-0000000002", "_c_a-lock-0000000010", "x", "_c_c-read-0000000001"];
        let line = sorted_contenders(names.iter().map(|name| name.to_string()).collect());
        let numbers: Vec<i64> = line.iter().map(|contender| contender.number).collect();
        assert_eq!(numbers, [1, 2, 10]);
        assert!(
            line[0].has_label("read") && !line[0].has_label("lock") && line[2].has_label("lock")
        );
        assert_ne!(random_id(), random_id());
        assert_eq!(random_id().len(), 36);
    }

    #[test]
    fn the_writers_of_both_libraries_are_recognized() {
        let is_writer =
            |name: &str| LockContender::parse(name.to_owned()).unwrap().has_label("__WRIT__");
        assert!(is_writer("_c_a-__WRIT__0000000001"));
        assert!(is_writer("_c_a-__WRIT__-0000000002"));
        assert!(!is_writer("_c_a-__READ__0000000003"));
    }
}
