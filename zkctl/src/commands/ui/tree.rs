//! The page of the tree: the children of one znode, and beside them the selected znode.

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

/// Pause between two refreshes.
const PAUSE: Duration = Duration::from_secs(1);

/// On a narrower screen the selected znode is shown below the list.
const BESIDE_COLUMNS_MIN: usize = 72;

/// Most keys that wait for a listing. Further ones are dropped.
const AHEAD_MAX: usize = 64;

/// The state of the page.
pub struct Tree {
    poller: Poller<Result<Snapshot>>,
    wish: Arc<Mutex<Wish>>,
    /// Why the last refresh failed.
    trouble: Option<String>,
    /// The znode whose children are listed.
    parent: String,
    /// Of `parent`; `None` until it has arrived.
    listing: Option<Arc<Listing>>,
    stats: BTreeMap<String, Stat>,
    /// The indices of the names in `listing` that contain `filter`.
    matching: Vec<usize>,
    filter: String,
    /// True while keys go to the filter.
    pub is_typing: bool,
    /// Row 0 is `parent` itself; row N is `matching[N - 1]`.
    cursor: usize,
    first_row: usize,
    /// The child to select when the listing arrives.
    came_from: Option<String>,
    /// Keys that were pressed before the listing arrived.
    ahead: Vec<Key>,
    detail: Option<Arc<Detail>>,
    /// The lines of `detail`, and the width that they were made for.
    detail_lines: Option<(usize, Vec<Line>)>,
    first_detail_line: usize,
    /// The visible rows of the list and of the selected znode.
    pages: (usize, usize),
}

impl Tree {
    /// Starts at the children of `parent`.
    pub fn open(mut reader: Reader, parent: String) -> Result<Tree> {
        let first = Wish { parent: parent.clone(), visible: Vec::new(), selected: parent.clone() };
        let wish = Arc::new(Mutex::new(first));
        let theirs = Arc::clone(&wish);
        let poller = Poller::start(PAUSE, move || {
            let wish = theirs.lock().expect("nothing panics while it holds the wish").clone();
            let read = reader.read(&wish);
            let has_answered = read.is_ok();
            (read, has_answered)
        })?;
        Ok(Tree {
            poller,
            wish,
            trouble: None,
            parent,
            listing: None,
            stats: BTreeMap::new(),
            matching: Vec::new(),
            filter: String::new(),
            is_typing: false,
            cursor: 0,
            first_row: 0,
            came_from: None,
            ahead: Vec::new(),
            detail: None,
            detail_lines: None,
            first_detail_line: 0,
            pages: (1, 1),
        })
    }

    fn names(&self) -> &[String] {
        self.listing.as_ref().and_then(|listing| listing.names.as_deref().ok()).unwrap_or_default()
    }

    /// The child in a row; `None` for the row of the parent.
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
            (0..names.len()).filter(|at| names[*at].contains(&self.filter)).collect();
        let row = |name| matching.partition_point(|at| names[*at].as_str() < name) + 1;
        self.cursor = name.map_or(0, row).min(matching.len());
        self.matching = matching;
    }

    fn go_to(&mut self, parent: String, came_from: Option<String>) {
        (self.parent, self.came_from, self.listing) = (parent, came_from, None);
        self.filter.clear();
        self.ahead.clear();
        self.select(None);
    }

    /// Handles a key.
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
                (self.is_typing, self.filter) = (false, String::new());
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
                self.ahead.extend((self.ahead.len() < AHEAD_MAX).then_some(key));
            }
            Key::Char(' ') => self.first_detail_line += self.pages.1,
            Key::Char('b') => {
                self.first_detail_line = self.first_detail_line.saturating_sub(self.pages.1);
            }
            key => self.cursor = key.moved(self.cursor, self.matching.len() + 1, self.pages.0),
        }
    }

    fn on_snapshot(&mut self, snapshot: Snapshot) {
        let Snapshot { listing, stats, detail } = snapshot;
        let is_known = self.listing.as_ref().is_some_and(|old| Arc::ptr_eq(old, &listing));
        if listing.parent == self.parent && !is_known {
            let name = self.came_from.take().or_else(|| self.name(self.cursor).cloned());
            let is_first = self.listing.replace(listing).is_none();
            let first_match = (is_first && !self.filter.is_empty()).then(String::new);
            self.select(first_match.or(name).as_deref());
            std::mem::take(&mut self.ahead).into_iter().for_each(|key| self.on_key(key));
        }
        self.stats = stats;
        if !self.detail.as_ref().is_some_and(|old| Arc::ptr_eq(old, &detail)) {
            if self.detail.as_ref().is_none_or(|old| old.path != detail.path) {
                self.first_detail_line = 0;
            }
            (self.detail, self.detail_lines) = (Some(detail), None);
        }
    }

    /// The page with the newest answers. Also asks for what it lacks.
    pub fn lines(&mut self, size: Size) -> Vec<Line> {
        if let Some(read) = self.poller.take_result() {
            self.trouble = read.map(|snapshot| self.on_snapshot(snapshot)).err().map(|f| f.what);
        }
        let mut lines = vec![self.heading()];
        let silence =
            self.poller.silent_s().map(|s| format!("the server has not answered for {s} s"));
        let troubles = silence.into_iter().chain(self.trouble.clone());
        lines.extend(troubles.map(|text| Line::of(Tone::Bad, &text)));
        let rows = size.rows.saturating_sub(lines.len());
        if size.columns >= BESIDE_COLUMNS_MIN {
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
        self.ask();
        lines
    }

    fn ask(&self) {
        let rows = self.first_row..self.first_row + self.pages.0;
        let visible = rows.filter_map(|row| self.name(row).cloned()).collect();
        let fresh = Wish { parent: self.parent.clone(), visible, selected: self.selected() };
        let mut wish = self.wish.lock().expect("nothing panics while it holds the wish");
        if *wish != fresh {
            *wish = fresh;
            self.poller.hurry();
        }
    }

    fn heading(&self) -> Line {
        let line = Line::of(Tone::Parent, &self.parent).and(Tone::Plain, "  ");
        let count = match self.listing.as_ref().map(|listing| &listing.names) {
            None => return line.and(Tone::Faint, "reading…"),
            Some(Err(why)) => return line.and(Tone::Bad, why),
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

    /// Exactly `size`.
    fn list(&mut self, size: Size) -> Vec<Line> {
        self.pages.0 = size.rows.max(1);
        let last_first = (self.matching.len() + 1).saturating_sub(self.pages.0).min(self.cursor);
        self.first_row =
            self.first_row.min(last_first).max((self.cursor + 1).saturating_sub(self.pages.0));
        let line = |row: usize| {
            let Some(name) = self.name(row).map(String::as_str).or((row == 0).then_some("."))
            else {
                return Line::default().fitted(size.columns);
            };
            let (tone, note) = match self.stats.get(&child(&self.parent, name)) {
                Some(stat) if stat.num_children > 0 => {
                    (Tone::Parent, format!(" {} ▸", grouped(stat.num_children as u64)))
                }
                Some(stat) if stat.ephemeral_owner != 0 => (Tone::Notice, " ephemeral".to_owned()),
                _ => (Tone::Plain, String::new()),
            };
            let room = size.columns.saturating_sub(width(&note));
            let name =
                padded(&clipped(&crate::output::printer::printable(name), room), room, false);
            let tone = if row == self.cursor { Tone::Selected } else { tone };
            Line::of(tone, &(name + &note)).fitted(size.columns)
        };
        (self.first_row..self.first_row + size.rows).map(line).collect()
    }

    /// Exactly `size.rows` lines. Until the selected znode has arrived, they show the previous one,
    /// which begins with its own path.
    fn detail(&mut self, size: Size) -> Vec<Line> {
        self.pages.1 = size.rows.saturating_sub(1).max(1);
        self.detail_lines.take_if(|(columns, _)| *columns != size.columns);
        let (_, all) = self.detail_lines.get_or_insert_with(|| {
            let lines = self.detail.as_ref().map(|detail| detail::lines(detail, size.columns));
            (size.columns, lines.unwrap_or_default())
        });
        self.first_detail_line = self.first_detail_line.min(all.len().saturating_sub(size.rows));
        let rest = &all[self.first_detail_line..];
        let mut lines: Vec<Line> = rest.iter().take(size.rows).cloned().collect();
        if let Some(last) = lines.last_mut().filter(|_| rest.len() > size.rows) {
            let more = grouped((rest.len() - size.rows + 1) as u64);
            *last = Line::of(Tone::Notice, &format!("{more} more lines: Space"));
        }
        lines.resize(size.rows, Line::default());
        lines
    }
}
