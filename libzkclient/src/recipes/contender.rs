//! A contender for a lock: an ephemeral sequential znode, which is found again after a lost reply.
//!
//! The name has the form of Curator's locks, `_c_<id>-<label>-<number>`, so that both libraries can
//! share a lock. The id is chosen before the znode is created. If the connection is lost before the
//! reply, the id identifies the znode that may have been created.

use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant};

use zk_wire::Code;

use crate::calls::Mode;
use crate::client::{Client, Watcher};
use crate::error::{Error, Result};

/// How long a recipe waits between two attempts after a lost connection, in ms.
const RETRY_MS: u64 = 50;

/// The deadline of a wait; `None` for no limit.
#[derive(Clone, Copy, Debug)]
pub(super) struct Deadline(Option<Instant>);

impl Deadline {
    pub(super) fn new(wait: Option<Duration>) -> Deadline {
        Deadline(wait.map(|wait| Instant::now() + wait))
    }

    pub(super) fn is_over(self) -> bool {
        self.0.is_some_and(|end| Instant::now() >= end)
    }

    /// Waits for a notification; returns false on timeout.
    pub(super) fn wait(self, events: &Receiver<()>) -> bool {
        match self.0 {
            None => events.recv().is_ok(),
            Some(end) => events.recv_timeout(end.saturating_duration_since(Instant::now())).is_ok(),
        }
    }

    /// Retries a call after each lost connection, until the deadline. `call` must be idempotent.
    pub(super) fn retry<T>(self, mut call: impl FnMut() -> Result<T>) -> Result<T> {
        loop {
            match call() {
                Err(Error::ConnectionLoss { .. }) if !self.is_over() => {
                    std::thread::sleep(Duration::from_millis(RETRY_MS));
                }
                result => return result,
            }
        }
    }
}

/// A watcher that sends a notification for every event, and the receiver for it.
pub(super) fn notifier() -> (Watcher, Receiver<()>) {
    let (send, events): (Sender<()>, _) = channel();
    let watcher = Watcher::new(move |_| {
        // The receiver is gone once the wait is over.
        let _ = send.send(());
    });
    (watcher, events)
}

/// Creates a path as a container, if the server has containers, and its ancestors as persistent
/// znodes.
pub(super) fn make_path(client: &Client, path: &str) -> Result<()> {
    let deadline = Deadline::new(Some(Duration::from_secs(30)));
    let make = |path: &str, mode| deadline.retry(|| client.create(path, b"", mode));
    let ends = path.match_indices('/').map(|(at, _)| at).skip(1).chain([path.len()]);
    for end in ends.filter(|end| *end > 1) {
        let part = &path[..end];
        let mode = if end == path.len() { Mode::Container } else { Mode::Persistent };
        match make(part, mode) {
            Ok(_) | Err(Error::Server(Code::NODE_EXISTS)) => {}
            // A server before 3.5.
            Err(Error::Server(Code::UNIMPLEMENTED)) => match make(part, Mode::Persistent) {
                Ok(_) | Err(Error::Server(Code::NODE_EXISTS)) => {}
                Err(error) => return Err(error),
            },
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// A unique name in the form of a UUID.
pub(super) fn id() -> String {
    let (a, b) = (crate::clock::seed(), crate::clock::seed());
    format!(
        "{:08x}-{:04x}-{:04x}-{:04x}-{:012x}",
        a >> 32,
        (a >> 16) & 0xffff,
        a & 0xffff,
        b >> 48,
        b & 0xffff_ffff_ffff
    )
}

/// The znode of any contender in a line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Contender {
    pub(super) name: String,
    pub(super) number: i64,
}

impl Contender {
    fn of(name: String) -> Option<Contender> {
        let digits = name.len() - name.bytes().rev().take_while(u8::is_ascii_digit).count();
        let number = name[digits..].parse().ok()?;
        Some(Contender { name, number })
    }

    pub(super) fn is(&self, label: &str) -> bool {
        let end = self.name.trim_end_matches(|c: char| c.is_ascii_digit());
        end.strip_suffix('-').is_some_and(|end| end.ends_with(label))
    }
}

/// The contenders below a path, in order of arrival. Names without a number are ignored.
pub(super) fn line(client: &Client, dir: &str) -> Result<Vec<Contender>> {
    let names = client.children(dir, false)?;
    Ok(in_order(names))
}

pub(super) fn in_order(names: Vec<String>) -> Vec<Contender> {
    let mut line: Vec<_> = names.into_iter().filter_map(Contender::of).collect();
    line.sort_by(|a, b| a.number.cmp(&b.number).then_with(|| a.name.cmp(&b.name)));
    line
}

/// This client's own znode in a line.
#[derive(Clone, Debug)]
pub(super) struct OwnNode {
    pub(super) path: String,
    pub(super) name: String,
    /// The czxid: larger for every later contender, in this line and any other.
    pub(super) token: i64,
    /// The session that owns the znode.
    pub(super) session: i64,
}

impl OwnNode {
    /// Joins the end of a line.
    pub(super) fn take(
        client: &Client,
        dir: &str,
        label: &str,
        data: &[u8],
        deadline: Deadline,
    ) -> Result<OwnNode> {
        let id = id();
        let mut maybe = false;
        loop {
            if maybe && let Some(node) = OwnNode::find(client, dir, &id)? {
                return Ok(node);
            }
            let asked = format!("{dir}/_c_{id}-{label}-");
            match client.create(&asked, data, Mode::EphemeralSequential) {
                Ok((path, stat)) => return Ok(OwnNode::at(path, stat.czxid, stat.ephemeral_owner)),
                Err(Error::ConnectionLoss { maybe_executed }) if !deadline.is_over() => {
                    maybe |= maybe_executed;
                    std::thread::sleep(Duration::from_millis(RETRY_MS));
                }
                Err(Error::Server(Code::NO_NODE)) => make_path(client, dir)?,
                Err(error) => {
                    // The znode may exist anyway, and must not stay until the session ends.
                    if error.maybe_executed() {
                        OwnNode::forget_later(client, dir, &id);
                    }
                    return Err(error);
                }
            }
        }
    }

    fn at(path: String, czxid: i64, session: i64) -> OwnNode {
        let name = zk_wire::path::name(&path).to_owned();
        OwnNode { path, name, token: czxid, session }
    }

    fn find(client: &Client, dir: &str, id: &str) -> Result<Option<OwnNode>> {
        // A server that lags behind may not show it yet.
        match client.sync(dir).and_then(|()| client.children(dir, false)) {
            Ok(names) => {
                for name in names.into_iter().filter(|name| name.contains(id)) {
                    let path = format!("{dir}/{name}");
                    match client.exists(&path, false) {
                        Ok(stat) => {
                            return Ok(Some(OwnNode::at(path, stat.czxid, stat.ephemeral_owner)));
                        }
                        Err(Error::Server(Code::NO_NODE)) => {}
                        Err(error) => return Err(error),
                    }
                }
                Ok(None)
            }
            Err(Error::ConnectionLoss { .. } | Error::Server(Code::NO_NODE)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn forget_later(client: &Client, dir: &str, id: &str) {
        if let Ok(Some(node)) = OwnNode::find(client, dir, id) {
            node.leave_later(client);
        }
    }

    /// Leaves the line; succeeds if the znode is already gone.
    pub(super) fn leave(&self, client: &Client) -> Result<()> {
        let deadline = Deadline::new(Some(Duration::from_secs(30)));
        match deadline.retry(|| client.delete(&self.path, -1)) {
            Ok(()) | Err(Error::Server(Code::NO_NODE)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Leaves the line without waiting. The request is queued until there is a connection; the end
    /// of the session removes the znode in any case.
    pub(super) fn leave_later(&self, client: &Client) {
        delete_with_retry(client.clone(), self.path.clone());
    }
}

/// Deletes a znode, and retries from the completion after each lost connection.
fn delete_with_retry(client: Client, path: String) {
    let inside = client.clone();
    let retry_path = path.clone();
    let call = crate::calls::delete(&path, -1);
    // This fails only if the session has ended, which removes the znode too.
    let _ = client.start_with(call, None, 0, move |done| {
        if let Err(Error::ConnectionLoss { .. }) = done {
            delete_with_retry(inside, retry_path);
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_ordered_by_its_numbers() {
        let names = ["_c_b-lock-0000000002", "_c_a-lock-0000000010", "x", "_c_c-read-0000000001"];
        let line = in_order(names.iter().map(|name| name.to_string()).collect());
        let numbers: Vec<i64> = line.iter().map(|contender| contender.number).collect();
        assert_eq!(numbers, [1, 2, 10]);
        assert!(line[0].is("read") && !line[0].is("lock") && line[2].is("lock"));
        assert_ne!(id(), id());
        assert_eq!(id().len(), 36);
    }
}
