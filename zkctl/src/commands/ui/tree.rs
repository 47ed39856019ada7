//! The tree page, which lists a znode's children next to the details of the selected znode.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use zk_wire::Stat;

use super::detail;
use super::reader::{Detail, Listing, Reader, Snapshot, Wish};
use crate::base::failure::Result;
use crate::output::screen::{Key, Line, Poller, Size};
use crate::output::style::{Tone, clipped, grouped, padded, width};
use crate::session::context::{child, join};

const REFRESH_INTERVAL: Duration = Duration::from_secs(1);

/// On a screen narrower than this, the detail pane is shown below the child list.
const SIDE_BY_SIDE_COLUMNS_MIN: usize = 72;

/// The maximum number of key presses to queue while a child list loads. Any more are dropped.
const PENDING_KEYS_MAX: usize = 64;

pub struct Tree {
    poller: Poller<Result<Snapshot>>,
    request: Arc<Mutex<Wish>>,
    /// The error message, if the last refresh failed.
    last_error: Option<String>,
    /// The znode whose children are listed.
    parent: String,
    /// The children of `parent`, or `None` while they are loading.
    listing: Option<Arc<Listing>>,
    stats: BTreeMap<String, Stat>,
    /// The indices of the names in `listing` that contain `filter`.
    matching: Vec<usize>,
    filter: String,
    /// Whether the user is currently typing a filter.
    pub is_typing: bool,
    /// The selected row. Row 0 is `parent` itself, and row N is `matching[N - 1]`.
    cursor: usize,
    first_row: usize,
    /// The child to select when the listing arrives.
    came_from: Option<String>,
    /// Keys that were pressed before the listing arrived.
    pending_keys: Vec<Key>,
    detail: Option<Arc<Detail>>,
    /// The pane width and the cached rendering of `detail` at that width.
    detail_lines: Option<(usize, Vec<Line>)>,
    first_detail_line: usize,
    /// The number of visible rows in the child list.
    list_page_rows: usize,
    /// The number of lines by which one key press scrolls the detail pane.
    detail_page_rows: usize,
}

impl Tree {
    /// Opens the page at `parent` and starts refreshing it in the background.
    pub fn open(mut reader: Reader, parent: String) -> Result<Tree> {
        let first = Wish { parent: parent.clone(), visible: Vec::new(), selected: parent.clone() };
        let request = Arc::new(Mutex::new(first));
        let shared_request = Arc::clone(&request);
        let poller = Poller::start(REFRESH_INTERVAL, move || {
            let request = shared_request.lock().expect("the lock is never poisoned").clone();
            let result = reader.read(&request);
            let has_answered = result.is_ok();
            (result, has_answered)
        })?;
        Ok(Tree {
            poller,
            request,
            last_error: None,
            parent,
            listing: None,
            stats: BTreeMap::new(),
            matching: Vec::new(),
            filter: String::new(),
            is_typing: false,
            cursor: 0,
            first_row: 0,
            came_from: None,
            pending_keys: Vec::new(),
            detail: None,
            detail_lines: None,
            first_detail_line: 0,
            list_page_rows: 1,
            detail_page_rows: 1,
        })
    }

    fn names(&self) -> &[String] {
        self.listing.as_ref().and_then(|listing| listing.names.as_deref().ok()).unwrap_or_default()
    }

    /// Returns the name of the child in `row`, or `None` if the row does not show a child.
    fn name(&self, row: usize) -> Option<&String> {
        self.names().get(*self.matching.get(row.checked_sub(1)?)?)
    }

    fn selected(&self) -> String {
        self.name(self.cursor).map_or_else(|| self.parent.clone(), |name| child(&self.parent, name))
    }

    /// Applies the filter, and selects `name` or the next child after it.
    fn select(&mut self, name: Option<&str>) {
        let names = self.names();
        let matching: Vec<usize> =
            (0..names.len()).filter(|index| names[*index].contains(&self.filter)).collect();
        let row = |name| matching.partition_point(|index| names[*index].as_str() < name) + 1;
        self.cursor = name.map_or(0, row).min(matching.len());
        self.matching = matching;
    }

    fn go_to(&mut self, parent: String, came_from: Option<String>) {
        self.parent = parent;
        self.came_from = came_from;
        self.listing = None;
        self.filter.clear();
        self.pending_keys.clear();
        self.select(None);
    }

    pub fn on_key(&mut self, key: Key) {
        let old = self.name(self.cursor).cloned();
        match key {
            Key::Char(c) if self.is_typing => {
                self.filter.push(c);
                self.select(Some(""));
            }
            Key::Backspace if self.is_typing => {
                self.filter.pop();
                self.select(Some(""));
            }
            Key::Enter if self.is_typing => self.is_typing = false,
            Key::Escape => {
                self.is_typing = false;
                self.filter.clear();
                self.select(old.as_deref());
            }
            Key::Char('/') => self.is_typing = true,
            Key::Right | Key::Enter | Key::Char('l') if old.is_some() => {
                self.is_typing = false;
                self.go_to(self.selected(), None);
            }
            Key::Left | Key::Backspace | Key::Char('h') if self.parent != "/" => {
                self.is_typing = false;
                let name = zk_wire::path::name(&self.parent).to_owned();
                self.go_to(join(&self.parent, ".."), Some(name));
            }
            key if self.listing.is_none() => {
                if self.pending_keys.len() < PENDING_KEYS_MAX {
                    self.pending_keys.push(key);
                }
            }
            Key::Char(' ') => self.first_detail_line += self.detail_page_rows,
            Key::Char('b') => {
                self.first_detail_line =
                    self.first_detail_line.saturating_sub(self.detail_page_rows);
            }
            key => {
                self.cursor = key.moved(self.cursor, self.matching.len() + 1, self.list_page_rows);
            }
        }
    }

    fn on_snapshot(&mut self, snapshot: Snapshot) {
        let Snapshot { listing, stats, detail } = snapshot;
        let is_known = self.listing.as_ref().is_some_and(|old| Arc::ptr_eq(old, &listing));
        if listing.parent == self.parent && !is_known {
            let name = self.came_from.take().or_else(|| self.name(self.cursor).cloned());
            let is_first = self.listing.replace(listing).is_none();
            if is_first && !self.filter.is_empty() {
                // The empty name sorts first, so this selects the first match.
                self.select(Some(""));
            } else {
                self.select(name.as_deref());
            }
            for key in std::mem::take(&mut self.pending_keys) {
                self.on_key(key);
            }
        }

        self.stats = stats;
        if !self.detail.as_ref().is_some_and(|old| Arc::ptr_eq(old, &detail)) {
            if self.detail.as_ref().is_none_or(|old| old.path != detail.path) {
                self.first_detail_line = 0;
            }
            self.detail = Some(detail);
            self.detail_lines = None;
        }
    }

    /// Renders the page from the latest results, and requests any data that is still missing.
    pub fn lines(&mut self, size: Size) -> Vec<Line> {
        match self.poller.take_result() {
            Some(Ok(snapshot)) => {
                self.on_snapshot(snapshot);
                self.last_error = None;
            }
            Some(Err(failure)) => self.last_error = Some(failure.what),
            None => {}
        }

        let mut lines = vec![self.heading()];
        if let Some(seconds) = self.poller.silent_s() {
            let message = format!("the server has not answered for {seconds} s");
            lines.push(Line::of(Tone::Bad, &message));
        }
        if let Some(error) = &self.last_error {
            lines.push(Line::of(Tone::Bad, error));
        }

        let rows = size.rows.saturating_sub(lines.len());
        if size.columns >= SIDE_BY_SIDE_COLUMNS_MIN {
            let columns = (size.columns * 2 / 5).min(60);
            let list = self.list(Size { columns, rows });
            let detail = self.detail(Size { columns: size.columns - columns - 3, rows });
            let both = list.into_iter().zip(detail);
            lines.extend(both.map(|(left, right)| left.and(Tone::Faint, " │ ").then(right)));
        } else {
            let above = rows.div_ceil(3);
            lines.extend(self.list(Size { rows: above, ..size }));
            lines.push(Line::of(Tone::Faint, &"─".repeat(size.columns)));
            lines.extend(self.detail(Size { rows: rows.saturating_sub(above + 1), ..size }));
        }
        self.update_request();
        lines
    }

    fn update_request(&self) {
        let rows = self.first_row..self.first_row + self.list_page_rows;
        let visible = rows.filter_map(|row| self.name(row).cloned()).collect();
        let fresh = Wish { parent: self.parent.clone(), visible, selected: self.selected() };
        let mut request = self.request.lock().expect("the lock is never poisoned");
        if *request != fresh {
            *request = fresh;
            self.poller.hurry();
        }
    }

    fn heading(&self) -> Line {
        let line = Line::of(Tone::Parent, &self.parent).and(Tone::Plain, "  ");
        let count = match self.listing.as_ref().map(|listing| &listing.names) {
            None => return line.and(Tone::Faint, "reading…"),
            Some(Err(reason)) => return line.and(Tone::Bad, reason),
            Some(Ok(names)) if names.len() == 1 => "1 child".to_owned(),
            Some(Ok(names)) => format!("{} children", grouped(names.len() as u64)),
        };
        if self.filter.is_empty() && !self.is_typing {
            return line.and(Tone::Plain, &count);
        }
        line.and(Tone::Plain, &format!("{} of {count} with ", grouped(self.matching.len() as u64)))
            .and(Tone::Notice, &self.filter)
            .and(Tone::Selected, if self.is_typing { " " } else { "" })
    }

    /// Renders the child list, padded to exactly `size`.
    fn list(&mut self, size: Size) -> Vec<Line> {
        self.list_page_rows = size.rows.max(1);
        // Scroll just far enough to keep the cursor visible.
        let row_count = self.matching.len() + 1;
        let first_row_max = row_count.saturating_sub(self.list_page_rows).min(self.cursor);
        let first_row_min = (self.cursor + 1).saturating_sub(self.list_page_rows);
        self.first_row = self.first_row.min(first_row_max).max(first_row_min);

        let line = |row: usize| {
            let name = match self.name(row) {
                Some(name) => name.as_str(),
                None if row == 0 => ".",
                None => return Line::default().fitted(size.columns),
            };
            let (tone, note) = match self.stats.get(&child(&self.parent, name)) {
                Some(stat) if stat.num_children > 0 => {
                    (Tone::Parent, format!(" {} ▸", grouped(stat.num_children as u64)))
                }
                Some(stat) if stat.ephemeral_owner != 0 => (Tone::Notice, " ephemeral".to_owned()),
                _ => (Tone::Plain, String::new()),
            };
            let name_width = size.columns.saturating_sub(width(&note));
            let name = padded(
                &clipped(&crate::output::printer::printable(name), name_width),
                name_width,
                false,
            );
            let tone = if row == self.cursor { Tone::Selected } else { tone };
            Line::of(tone, &(name + &note)).fitted(size.columns)
        };
        (self.first_row..self.first_row + size.rows).map(line).collect()
    }

    /// Renders the detail pane as exactly `size.rows` lines. While the selected znode is loading,
    /// the pane keeps showing the previous znode under that znode's path.
    fn detail(&mut self, size: Size) -> Vec<Line> {
        self.detail_page_rows = size.rows.saturating_sub(1).max(1);
        self.detail_lines.take_if(|(columns, _)| *columns != size.columns);
        let (_, all) = self.detail_lines.get_or_insert_with(|| {
            let lines = self.detail.as_ref().map(|detail| detail::lines(detail, size.columns));
            (size.columns, lines.unwrap_or_default())
        });

        self.first_detail_line = self.first_detail_line.min(all.len().saturating_sub(size.rows));
        let rest = &all[self.first_detail_line..];
        let mut lines: Vec<Line> = rest.iter().take(size.rows).cloned().collect();
        if rest.len() > size.rows
            && let Some(last) = lines.last_mut()
        {
            let more = grouped((rest.len() - size.rows + 1) as u64);
            *last = Line::of(Tone::Notice, &format!("{more} more lines: Space"));
        }
        lines.resize(size.rows, Line::default());
        lines
    }
}
