//! Lists the latest changes to a znode or subtree, without loading the tree.
//!
//! Segments are read from newest to oldest until the list is full. A list never splits or skips a
//! transaction, so the next page can continue exactly where this one stopped.

use std::collections::VecDeque;
use std::ops::Range;

use zk_core::txn::{Txn, TxnBody, TxnHeader};
use zk_wire::Zxid;
use zk_wire::path::is_inside;

use super::changes::{self, RecordedChange};
use super::error::{HistoryError, Result};
use super::moment::HistoryMoment;
use super::reader::{HistoryReader, HistorySearch};
use crate::json::{Json, object};

/// The size limit for the paths and author names in a list. The transaction that exceeds the limit
/// is the last one added.
const TEXT_BYTES_MAX: usize = 16 << 20;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HistoryQuery {
    pub path: String,
    /// Whether to include the descendants of `path`.
    pub is_recursive: bool,
    pub since: Option<HistoryMoment>,
    pub before: Option<HistoryMoment>,
    pub session: Option<i64>,
    /// The number of changes to list, at least 1. The list can be longer, because transactions are
    /// never split.
    pub limit: usize,
}

/// A transaction and its changes that match the query.
#[derive(Debug)]
pub struct HistoryEntry {
    pub header: TxnHeader,
    pub author: String,
    pub changes: Vec<(String, RecordedChange)>,
}

#[derive(Debug, Default)]
pub struct ChangeList {
    /// The matching transactions, oldest first.
    pub entries: VecDeque<HistoryEntry>,
    /// The zxid at which the search stopped, if there may be older changes.
    pub more_before: Option<Zxid>,
    /// The Unix time at which the history begins.
    pub begins_ms: i64,
    /// The number of closeSession transactions that do not record the deleted ephemeral znodes.
    /// Those deletions are missing from the list.
    pub unlisted_sessions: u64,
    /// Warnings about gaps in the listed range and about ambiguous times.
    pub warnings: Vec<String>,
    /// The reason why the list is incomplete, if it is.
    pub error: Option<HistoryError>,
    /// The number of changes in `entries`, and the total size of their text in bytes.
    pub size: (usize, usize),
}

impl HistoryQuery {
    fn range(&self, history: &HistoryReader<'_>) -> Result<Range<Zxid>> {
        let start = match self.since.map(|since| history.find(since)) {
            None => Zxid::ZERO,
            Some(Err(HistoryError::TooEarly { .. })) if history.is_from_first_txn() => Zxid(1),
            Some(result) => result?,
        };
        let end = match self.before {
            Some(before) => history.find(before)?,
            None => history.txns.end,
        };
        Ok(start..end)
    }

    fn entry(&self, txn: &Txn<'_>) -> Option<HistoryEntry> {
        let mut changes = Vec::new();
        changes::for_each_change(txn, |path, change| {
            if path == self.path || self.is_recursive && is_inside(&self.path, path) {
                changes.push((path.to_owned(), change));
            }
        });
        if changes.is_empty() {
            return None;
        }
        Some(HistoryEntry { header: txn.header, author: changes::author(txn), changes })
    }
}

impl HistoryEntry {
    fn text_bytes(&self) -> usize {
        self.changes.iter().map(|(path, _)| path.len() + self.author.len()).sum()
    }
}

impl ChangeList {
    /// Lists the changes that match `query`. If an error occurs after the query's range has been
    /// resolved, returns a partial list that includes the error.
    pub fn search(search: HistorySearch<'_>, query: &HistoryQuery) -> Result<ChangeList> {
        let mut list = ChangeList::default();
        let mut unread: Option<Range<Zxid>> = None;
        let mut gap = None;
        let searched = search.run(|history| {
            list.begins_ms = history.begins_ms;
            let range = match unread.take() {
                Some(range) => range,
                None => query.range(history)?,
            };
            let extended = list.extend(history, query, unread.insert(range.clone()));
            let listed = list.more_before.unwrap_or(range.start)..range.end;
            for warning in history.warnings(&listed) {
                if !list.warnings.contains(&warning) {
                    list.warnings.push(warning);
                }
            }
            gap = history.check_no_gap(&listed).err();
            extended
        });
        list.error = gap;

        match (searched, unread) {
            (Ok(()), _) => {}
            (Err(error), None) => return Err(error),
            (Err(HistoryError::Stopped), Some(unread)) => list.more_before = Some(unread.end),
            (Err(error), Some(_)) => list.error = Some(error),
        }
        Ok(list)
    }

    fn extend(
        &mut self,
        history: &HistoryReader<'_>,
        query: &HistoryQuery,
        unread: &mut Range<Zxid>,
    ) -> Result<()> {
        for start in
            history.segment_ranges().into_iter().rev().map(|part| part.start.max(unread.start))
        {
            if start < unread.end && self.more_before.is_none() {
                self.prepend(history, query, start..unread.end)?;
                unread.end = start;
            }
        }

        if self.more_before.is_some() || unread.is_empty() {
            return Ok(());
        }
        match query.since {
            // The start of the range was purged during the search.
            Some(since) => Err(history.too_early(since)),
            None => history.check_beginning(),
        }
    }

    /// Prepends as many of the newest transactions in `range` as fit. On error, the list is
    /// unchanged.
    fn prepend(
        &mut self,
        history: &HistoryReader<'_>,
        query: &HistoryQuery,
        range: Range<Zxid>,
    ) -> Result<()> {
        let mut matching = VecDeque::new();
        let (mut count, mut bytes) = self.size;
        let mut is_full = false;
        let mut unlisted = 0;
        history.for_each_txn(range, |txn| {
            if query.session.is_some_and(|session| session != txn.header.session) {
                return;
            }
            unlisted += u64::from(matches!(txn.body, TxnBody::CloseSession(None)));
            let Some(entry) = query.entry(txn) else { return };
            count += entry.changes.len();
            bytes += entry.text_bytes();
            matching.push_back((entry.text_bytes(), entry));
            while let Some((text_bytes, oldest)) = matching.front()
                && (count - oldest.changes.len() >= query.limit
                    || bytes - text_bytes > TEXT_BYTES_MAX)
            {
                count -= oldest.changes.len();
                bytes -= *text_bytes;
                is_full = true;
                matching.pop_front();
            }
        })?;

        for (_, entry) in matching.into_iter().rev() {
            self.entries.push_front(entry);
        }
        self.more_before = match self.entries.front() {
            Some(oldest) if is_full => Some(oldest.header.zxid),
            _ => None,
        };
        self.unlisted_sessions += unlisted;
        self.size = (count, bytes);
        Ok(())
    }

    /// Iterates over the changes, oldest first, each with its transaction and path.
    pub fn changes(&self) -> impl Iterator<Item = (&HistoryEntry, &str, RecordedChange)> {
        let entries = self.entries.iter();
        entries.flat_map(|entry| {
            entry.changes.iter().map(move |(path, change)| (entry, &**path, *change))
        })
    }

    pub fn to_json(&self) -> Json {
        let changes = self.changes().map(|(HistoryEntry { header, author, .. }, path, change)| {
            object! {
                "time": HistoryMoment::Time(header.time_ms).to_string(),
                "time_ms": header.time_ms,
                "zxid": Json::hex(header.zxid.0),
                "change": change.kind.name(),
                "path": path,
                "version": change.data.map(|(version, _)| version),
                "bytes": change.data.map(|(_, bytes)| bytes),
                "session": Json::hex(header.session),
                "by": author.as_str(),
            }
        });
        object! {
            "changes": Json::list(changes),
            "more_before": self.more_before.map(|zxid| Json::hex(zxid.0)),
            "begins": HistoryMoment::Time(self.begins_ms).to_string(),
            "begins_ms": self.begins_ms,
            "unlisted_sessions": self.unlisted_sessions,
            "warnings": Json::list(self.warnings.iter().cloned()),
            "error": self.error.as_ref().map(ToString::to_string),
        }
    }
}
