//! Tracks the contents of a cache, and decides which znodes it reads next.
//!
//! This module sends no requests and calls no listeners. Replies and watch events must be passed in
//! order of arrival, so that the last message about a znode is always the newest. A *load* is a
//! read of the whole subtree, which is needed once on each connection.

use std::collections::{BTreeMap, BTreeSet, HashSet, VecDeque};
use std::sync::Arc;

use zk_wire::{Code, Stat};

use super::waiting::is_request_lost;
use crate::api::calls::Data;
use crate::coordination::lock_queue::sorted_contenders;
use crate::error::{Error, Result};
use crate::runtime::states::{AwaitedState, StateSubscribers, States};

/// The maximum number of reads that one cache has in flight. Further reads wait in its queue.
const READS_IN_FLIGHT_MAX: usize = 2048;

/// A cached copy of a znode.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cached {
    /// The znode's data, or `None` for null data.
    pub data: Option<Arc<[u8]>>,
    /// The znode's stat as of its last data change. The child counts may be out of date.
    pub stat: Stat,
}

/// A change to the contents of a cache.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CacheEvent {
    /// A znode was created, or its data changed.
    Changed(String, Cached),
    /// A znode was deleted.
    Removed(String),
    /// The whole subtree was read, for the first time or after a lost connection.
    Ready,
}

/// Whether the contents of a cache can be relied on.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CacheStatus {
    /// The subtree was read on the current connection, and the cache follows its changes.
    Current,
    /// The client is disconnected, or the subtree is being read. The cache recovers by itself.
    Stale,
    /// The cache cannot be updated, and keeps its last contents.
    ///
    /// This is final if the session has ended. After a failed read, such as `NO_AUTH` for the root,
    /// the cache tries again when the client reconnects or the server reports a change.
    Failed(Error),
}

impl AwaitedState for CacheStatus {
    fn is_interruption(&self) -> bool {
        *self != CacheStatus::Current
    }
}

/// A pending call of one of the two listeners.
pub(super) enum CacheNotification {
    Event(CacheEvent),
    /// A new status, with the message of a failure.
    Status(CacheStatus, Option<String>),
}

/// The reason for a read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ReadPurpose {
    /// A load needs the znode's data.
    LoadData,
    /// A load needs the znode's children.
    LoadChildren,
    /// The server has reported that the znode was created or changed.
    Refresh,
}

/// A read that is queued or in flight.
pub(super) struct CacheRead {
    pub(super) path: String,
    pub(super) purpose: ReadPurpose,
    generation: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum CachePhase {
    /// The watch must be requested on the next connection.
    Unwatched,
    AddingWatch,
    /// The watch is set, and the next connection or watch event starts a load.
    Interrupted,
    Loading,
    Following,
    /// The cache will never be updated again.
    Ended,
}

/// The contents of a cache and the progress of its reads.
pub(super) struct CacheState {
    root: String,
    phase: CachePhase,
    status: CacheStatus,
    /// The operation, the path and the error, while the status is a failure.
    failure_message: Option<String>,
    /// The cached znodes by path, each with the generation in which it was last seen.
    nodes: BTreeMap<String, (Cached, u64)>,
    /// Znodes that exist but may be missing from `nodes`, because their read is pending or denied.
    unread: BTreeSet<String>,
    /// Increases whenever reads are abandoned. Replies from earlier generations are ignored.
    generation: u64,
    queue: VecDeque<CacheRead>,
    /// The paths whose refresh is in `queue` and still needed. One read covers many changes.
    outdated: HashSet<String>,
    /// The number of unanswered reads, including abandoned reads.
    reads_in_flight: usize,
    /// The number of queued or unanswered reads that belong to the current load.
    load_reads: usize,
    notifications: Vec<CacheNotification>,
    pub(super) subscribers: StateSubscribers<CacheStatus>,
}

impl CacheState {
    pub(super) fn new(root: &str) -> CacheState {
        CacheState {
            root: root.to_owned(),
            phase: CachePhase::Unwatched,
            status: CacheStatus::Stale,
            failure_message: None,
            nodes: BTreeMap::new(),
            unread: BTreeSet::new(),
            generation: 0,
            queue: VecDeque::new(),
            outdated: HashSet::new(),
            reads_in_flight: 0,
            load_reads: 0,
            notifications: Vec::new(),
            subscribers: StateSubscribers::new(),
        }
    }

    pub(super) fn status(&self) -> &CacheStatus {
        &self.status
    }

    pub(super) fn failure_message(&self) -> Option<String> {
        self.failure_message.clone()
    }

    pub(super) fn states(&mut self) -> States<CacheStatus> {
        self.subscribers.subscribe(&self.status, None, CacheStatus::clone)
    }

    pub(super) fn has_ended(&self) -> bool {
        self.phase == CachePhase::Ended
    }

    pub(super) fn get(&self, path: &str) -> Option<&Cached> {
        self.nodes.get(path).map(|(cached, _)| cached)
    }

    pub(super) fn paths(&self) -> impl ExactSizeIterator<Item = &String> {
        self.nodes.keys()
    }

    pub(super) fn children(&self, path: &str) -> Vec<String> {
        let prefix = child_path(path, "");
        child_names(&prefix, self.nodes.range(prefix.clone()..).map(|(path, _)| path))
    }

    /// Returns the znode of the first contender below `path`, unless it is uncertain or unread.
    pub(super) fn first_contender(&self, path: &str) -> Option<&Cached> {
        if self.status != CacheStatus::Current {
            return None;
        }
        let prefix = child_path(path, "");
        let mut names = self.children(path);
        names.extend(child_names(&prefix, self.unread.range(prefix.clone()..)));
        self.get(&child_path(path, sorted_contenders(names).first()?))
    }

    /// Returns whether the watch is still needed. If so, the caller must request it.
    pub(super) fn begin_watch(&mut self) -> bool {
        let is_needed = self.phase == CachePhase::Unwatched;
        if is_needed {
            self.phase = CachePhase::AddingWatch;
        }
        is_needed
    }

    /// Starts the first load once the watch is set, so that no change is missed.
    pub(super) fn on_watch_result(&mut self, result: Result<()>) {
        if self.has_ended() {
            return;
        }
        match result {
            Ok(()) => self.start_load(),
            // Such a server also closes the connection, so retrying would disrupt the session.
            Err(error @ Error::Server(Code::UNIMPLEMENTED)) => self.end(error),
            Err(error) => {
                self.phase = CachePhase::Unwatched;
                // If the expiry were final, the cache would already have ended.
                if !is_request_lost(&error) && error != Error::SessionExpired {
                    self.fail(&format!("addWatch {}", self.root), error);
                }
            }
        }
    }

    pub(super) fn on_connected(&mut self) {
        if self.has_ended() {
            return;
        }
        self.interrupt();
        self.set_status(CacheStatus::Stale);
        if self.phase == CachePhase::Interrupted {
            self.start_load();
        }
    }

    pub(super) fn on_disconnected(&mut self) {
        self.interrupt();
        if self.status == CacheStatus::Current {
            self.set_status(CacheStatus::Stale);
        }
    }

    /// Stops all updates permanently.
    pub(super) fn end(&mut self, error: Error) {
        self.interrupt();
        self.phase = CachePhase::Ended;
        self.fail(&format!("watch {}", self.root), error);
    }

    pub(super) fn on_znode_event(&mut self, path: &str, is_deleted: bool) {
        match self.phase {
            CachePhase::Loading | CachePhase::Following if is_deleted => self.remove(path),
            CachePhase::Loading | CachePhase::Following => {
                self.unread.insert(path.to_owned());
                self.enqueue(path.to_owned(), ReadPurpose::Refresh);
            }
            CachePhase::Interrupted => self.start_load(),
            CachePhase::Unwatched | CachePhase::AddingWatch | CachePhase::Ended => {}
        }
    }

    pub(super) fn on_data(&mut self, read: CacheRead, result: Result<Data>) {
        let Some((data, stat)) = self.accept_reply(&read, result) else { return };
        // The watch reports any child that is created after this reply.
        if read.purpose == ReadPurpose::LoadData && stat.num_children != 0 {
            self.enqueue(read.path.clone(), ReadPurpose::LoadChildren);
        }
        self.put(read.path, Cached { data: data.map(Arc::from), stat });
    }

    pub(super) fn on_children(&mut self, read: CacheRead, result: Result<Vec<String>>) {
        for name in self.accept_reply(&read, result).unwrap_or_default() {
            self.enqueue(child_path(&read.path, &name), ReadPurpose::LoadData);
        }
    }

    /// Returns the reads to send now. Each must be passed to `on_data` or `on_children` later.
    pub(super) fn take_reads(&mut self) -> Vec<CacheRead> {
        let mut reads = Vec::new();
        while self.reads_in_flight < READS_IN_FLIGHT_MAX
            && let Some(read) = self.queue.pop_front()
        {
            if read.purpose != ReadPurpose::Refresh || self.outdated.remove(&read.path) {
                self.reads_in_flight += 1;
                reads.push(read);
            }
        }
        reads
    }

    /// Returns the next notifications. Deliver them, and call this again until there are none.
    ///
    /// A load ends here, so the cache becomes current only after the listener has seen its changes.
    pub(super) fn take_notifications(&mut self) -> Vec<CacheNotification> {
        let is_loaded = self.phase == CachePhase::Loading && self.load_reads == 0;
        if is_loaded && self.notifications.is_empty() {
            self.remove_unseen();
            if self.notifications.is_empty() {
                self.phase = CachePhase::Following;
                self.queue.shrink_to_fit();
                self.set_status(CacheStatus::Current);
                self.notifications.push(CacheNotification::Event(CacheEvent::Ready));
            }
        }
        std::mem::take(&mut self.notifications)
    }

    fn start_load(&mut self) {
        self.phase = CachePhase::Loading;
        self.unread.clear();
        self.enqueue(self.root.clone(), ReadPurpose::LoadData);
    }

    /// Abandons all reads.
    fn interrupt(&mut self) {
        if matches!(self.phase, CachePhase::Loading | CachePhase::Following) {
            self.phase = CachePhase::Interrupted;
            self.generation += 1;
            self.queue.clear();
            self.outdated.clear();
            self.load_reads = 0;
        }
    }

    fn enqueue(&mut self, path: String, purpose: ReadPurpose) {
        if purpose != ReadPurpose::Refresh {
            self.load_reads += 1;
        } else if !self.outdated.insert(path.clone()) {
            return;
        }
        self.queue.push_back(CacheRead { path, purpose, generation: self.generation });
    }

    /// Counts a reply and handles its error. Returns the reply's value if it is still needed.
    fn accept_reply<T>(&mut self, read: &CacheRead, result: Result<T>) -> Option<T> {
        self.reads_in_flight -= 1;
        if read.generation != self.generation {
            return None;
        }
        if read.purpose != ReadPurpose::Refresh {
            self.load_reads -= 1;
        }
        match result {
            Ok(value) => return Some(value),
            Err(Error::Server(Code::NO_NODE)) => self.remove(&read.path),
            Err(Error::Server(Code::NO_AUTH)) if read.path != self.root => {
                self.unread.insert(read.path.clone());
            }
            Err(Error::Server(Code::THROTTLED_OP)) => self.enqueue(read.path.clone(), read.purpose),
            Err(error) if is_request_lost(&error) => self.on_disconnected(),
            Err(error) => {
                self.interrupt();
                let is_listing = read.purpose == ReadPurpose::LoadChildren;
                let operation = if is_listing { "getChildren" } else { "getData" };
                self.fail(&format!("{operation} {}", read.path), error);
            }
        }
        None
    }

    fn put(&mut self, path: String, cached: Cached) {
        self.unread.remove(&path);
        // A rebuilt ensemble can repeat zxids, so the data is compared as well.
        let is_unchanged = self.get(&path).is_some_and(|previous| {
            previous.stat.czxid == cached.stat.czxid
                && previous.stat.mzxid == cached.stat.mzxid
                && previous.data == cached.data
        });
        if !is_unchanged {
            let event = CacheEvent::Changed(path.clone(), cached.clone());
            self.notifications.push(CacheNotification::Event(event));
        }
        self.nodes.insert(path, (cached, self.generation));
    }

    fn remove(&mut self, path: &str) {
        self.unread.remove(path);
        self.outdated.remove(path);
        if let Some((path, _)) = self.nodes.remove_entry(path) {
            self.notifications.push(CacheNotification::Event(CacheEvent::Removed(path)));
        }
    }

    /// Removes the znodes that the load did not find, children before their parents.
    fn remove_unseen(&mut self) {
        let unseen = self.nodes.iter().filter(|(_, (_, last_seen))| *last_seen != self.generation);
        let paths: Vec<String> = unseen.rev().map(|(path, _)| path.clone()).collect();
        for path in paths {
            self.nodes.remove(&path);
            self.notifications.push(CacheNotification::Event(CacheEvent::Removed(path)));
        }
    }

    fn fail(&mut self, step: &str, error: Error) {
        self.failure_message = Some(format!("{step}: {error}"));
        self.set_status(CacheStatus::Failed(error));
    }

    fn set_status(&mut self, status: CacheStatus) {
        if !matches!(status, CacheStatus::Failed(_)) {
            self.failure_message = None;
        }
        if self.status != status {
            self.status = status.clone();
            self.subscribers.publish(&status);
            self.notifications.push(CacheNotification::Status(status, self.failure_message()));
        }
    }
}

fn child_path(parent: &str, name: &str) -> String {
    if parent == "/" { format!("/{name}") } else { format!("{parent}/{name}") }
}

/// Returns the names directly below `prefix`, given the sorted paths from `prefix` onward.
fn child_names<'a>(prefix: &str, paths: impl Iterator<Item = &'a String>) -> Vec<String> {
    paths
        .map_while(|path| path.strip_prefix(prefix))
        .filter(|name| !name.is_empty() && !name.contains('/'))
        .map(str::to_owned)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Answers all reads with `data` and the same zxids. Returns the number of reported changes.
    fn answer_reads(state: &mut CacheState, data: &[u8]) -> usize {
        for read in state.take_reads() {
            state.on_data(read, Ok((Some(data.to_vec()), Stat::default())));
        }
        let mut notifications = state.take_notifications();
        notifications.extend(state.take_notifications());
        notifications.retain(|notification| {
            matches!(notification, CacheNotification::Event(CacheEvent::Changed(..)))
        });
        notifications.len()
    }

    fn loaded_cache() -> CacheState {
        let mut state = CacheState::new("/a");
        state.on_watch_result(Ok(()));
        assert_eq!(answer_reads(&mut state, b"old"), 1);
        assert_eq!(state.status, CacheStatus::Current);
        state
    }

    #[test]
    fn new_data_with_repeated_zxids_is_a_change() {
        let mut state = loaded_cache();
        state.on_connected();
        assert_eq!(answer_reads(&mut state, b"old"), 0);
        state.on_connected();
        assert_eq!(answer_reads(&mut state, b"new"), 1);
        assert_eq!(state.get("/a").unwrap().data.as_deref(), Some(&b"new"[..]));
    }

    #[test]
    fn a_burst_of_events_is_merged_and_read_in_portions() {
        let mut state = loaded_cache();
        for number in (0..=READS_IN_FLIGHT_MAX).cycle().take(3 * READS_IN_FLIGHT_MAX) {
            state.on_znode_event(&format!("/a/{number}"), false);
        }
        assert_eq!(answer_reads(&mut state, b""), READS_IN_FLIGHT_MAX);
        assert_eq!(state.take_reads().len(), 1);
    }
}
