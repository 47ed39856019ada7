//! A table that fits a screen: columns are left out, and keys sort and scroll the rows.

use std::cmp::Ordering;

use serde_json::Value;

use super::keys::Key;
use super::line::Line;
use super::terminal::Size;
use crate::output::printer::{cell, printable};
use crate::output::style::{Tone, clipped, grouped, padded, width};

/// Blanks between two columns.
const GAP: usize = 2;

/// Long texts are cut to this width before a column is left out.
const TEXT_COLUMNS_MIN: usize = 22;

/// A column's name, and its rank: if the screen is too narrow, the highest ranks are left out.
pub type Column = (&'static str, u8);

/// Rows, with their order and the part that is visible.
pub struct Grid {
    columns: Vec<Column>,
    /// Always sorted.
    rows: Vec<Vec<Value>>,
    /// Widths only grow, so that columns do not jump with each refresh.
    widths: Vec<usize>,
    /// The column that sorts. It is never left out, so that every column can be seen.
    sorted_by: usize,
    is_reversed: bool,
    first_row: usize,
}

fn shown(value: &Value) -> String {
    match (value.as_u64(), value.as_f64()) {
        (Some(number), _) => grouped(number),
        (None, Some(number)) if value.is_f64() => format!("{number:.1}"),
        _ => printable(&cell(value)),
    }
}

/// Large numbers and early letters come first, absent values last.
fn order(one: &Value, other: &Value, is_reversed: bool) -> Ordering {
    let usual = match (one, other) {
        (Value::Null, _) | (_, Value::Null) => return one.is_null().cmp(&other.is_null()),
        (Value::String(one), Value::String(other)) => one.cmp(other),
        _ => match (one.as_f64(), other.as_f64()) {
            (Some(one), Some(other)) => other.total_cmp(&one),
            (None, None) => cell(one).cmp(&cell(other)),
            (one, other) => one.is_none().cmp(&other.is_none()),
        },
    };
    if is_reversed { usual.reverse() } else { usual }
}

impl Grid {
    /// The keys, for the last line of a screen.
    pub const KEYS: [(&str, &str); 3] = [("←→", "sort"), ("r", "reverse"), ("↑↓", "scroll")];

    /// A table without rows, sorted by the column `sorted_by`.
    pub fn new(columns: &[Column], sorted_by: usize) -> Grid {
        // One more for the mark of the column that sorts.
        let widths = columns.iter().map(|(name, _)| width(name) + 1).collect();
        let columns = columns.to_vec();
        Grid { columns, rows: Vec::new(), widths, sorted_by, is_reversed: false, first_row: 0 }
    }

    /// Replaces the rows. Short ones are filled with absent values.
    pub fn fill(&mut self, rows: Vec<Vec<Value>>) {
        self.rows = rows;
        self.rows.iter_mut().for_each(|row| row.resize(self.columns.len(), Value::Null));
        self.sort();
    }

    fn sort(&mut self) {
        let (by, is_reversed) = (self.sorted_by, self.is_reversed);
        self.rows.sort_by(|one, other| order(&one[by], &other[by], is_reversed));
    }

    /// The number of rows.
    pub fn count(&self) -> usize {
        self.rows.len()
    }

    /// Sorts or scrolls; `page` rows are visible.
    pub fn on_key(&mut self, key: Key, page: usize) {
        let count = self.columns.len();
        (self.sorted_by, self.is_reversed) = match key {
            Key::Left | Key::Char('<' | 'h') => ((self.sorted_by + count - 1) % count, false),
            Key::Right | Key::Char('>' | 'l') => ((self.sorted_by + 1) % count, false),
            Key::Char('r') => (self.sorted_by, !self.is_reversed),
            key => return self.first_row = key.moved(self.first_row, self.rows.len(), page),
        };
        self.first_row = 0;
        self.sort();
    }

    /// The columns that fit, each with its width.
    fn layout(&self, columns: usize) -> Vec<(usize, usize)> {
        let least = |at: usize| self.widths[at].min(TEXT_COLUMNS_MIN);
        let mut by_rank: Vec<usize> = (0..self.columns.len()).collect();
        by_rank.sort_by_key(|at| (*at != self.sorted_by, self.columns[*at].1));
        let (mut kept, mut left) = (Vec::new(), columns + GAP);
        for at in by_rank {
            if least(at) + GAP > left && !kept.is_empty() {
                break;
            }
            left = left.saturating_sub(least(at) + GAP);
            kept.push((at, least(at)));
        }
        for (at, columns) in &mut kept {
            let more = (self.widths[*at] - *columns).min(left);
            (*columns, left) = (*columns + more, left - more);
        }
        kept.sort_unstable();
        kept
    }

    /// The heading and the visible rows.
    pub fn lines(&mut self, size: Size) -> Vec<Line> {
        let page = size.rows.saturating_sub(1);
        self.first_row = self.first_row.min(self.rows.len().saturating_sub(page));
        let rows = &self.rows[self.first_row..self.rows.len().min(self.first_row + page)];
        let cells: Vec<Vec<String>> =
            rows.iter().map(|row| row.iter().map(shown).collect()).collect();
        for (at, text) in cells.iter().flat_map(|row| row.iter().enumerate()) {
            self.widths[at] = self.widths[at].max(width(text));
        }
        let mut lines = vec![Line::default(); cells.len() + 1];
        for (number, (at, columns)) in self.layout(size.columns).into_iter().enumerate() {
            let name = self.columns[at].0;
            let is_text = rows.iter().any(|row| !row[at].is_number() && !row[at].is_null());
            let head = match (at == self.sorted_by, is_text != self.is_reversed) {
                (false, _) => (Tone::Head, name.to_uppercase()),
                (true, true) => (Tone::Selected, name.to_uppercase() + "▲"),
                (true, false) => (Tone::Selected, name.to_uppercase() + "▼"),
            };
            let below = cells.iter().map(|row| (Tone::of_cell(name, &row[at]), row[at].clone()));
            let gap = " ".repeat(if number == 0 { 0 } else { GAP });
            for (line, (tone, text)) in lines.iter_mut().zip(std::iter::once(head).chain(below)) {
                let text = padded(&clipped(&text, columns), columns, !is_text);
                *line = std::mem::take(line).and(Tone::Plain, &gap).and(tone, &text);
            }
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn grid() -> Grid {
        let mut grid = Grid::new(&[("name", 0), ("rare", 2), ("n", 1)], 0);
        let row = |name: &str, n: Value| vec![json!(name), json!("x"), n];
        grid.fill(vec![row("b", json!(9)), row("日本", json!(10_000)), row("a", Value::Null)]);
        grid
    }

    fn text(grid: &mut Grid, columns: usize, rows: usize) -> Vec<String> {
        let lines = grid.lines(Size { columns, rows });
        lines.iter().map(|line| line.plain().trim_end().to_owned()).collect()
    }

    #[test]
    fn columns_are_left_out_by_rank() {
        assert_eq!(text(&mut grid(), 20, 9)[0], "NAME▲  RARE        N");
        let narrow = ["NAME▲       N", "a           -", "b           9", "日本   10,000"];
        assert_eq!(text(&mut grid(), 19, 9), narrow);
        assert_eq!(text(&mut grid(), 0, 0).len(), 1);
    }

    #[test]
    fn keys_sort_and_scroll() {
        let mut grid = grid();
        let mut after = |key| {
            grid.on_key(key, 2);
            let lines = text(&mut grid, 80, 3);
            lines[1..].iter().filter_map(|line| line.chars().next()).collect::<String>()
        };
        assert_eq!([Key::Left, Key::Char('r'), Key::End].map(&mut after), ["日b", "b日", "日a"]);
    }
}
