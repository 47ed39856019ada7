//! A sortable, scrollable table that hides columns to fit the screen.

use std::cmp::Ordering;

use serde_json::Value;

use super::keys::KeyPress;
use super::line::StyledLine;
use super::terminal::ScreenSize;
use crate::output::printer::{cell, printable};
use crate::output::style::{TextStyle, clipped, format_thousands, padded, width};

/// The number of spaces between columns.
const GAP: usize = 2;

/// The width to which long text is truncated before any column is hidden.
const TEXT_COLUMNS_MIN: usize = 22;

/// A column's name and rank. On a narrow screen, the columns with the highest rank are hidden
/// first.
pub type ColumnSpec = (&'static str, u8);

/// A table with a sort order and a scroll position.
pub struct SortableTable {
    columns: Vec<ColumnSpec>,
    /// The rows, which are always kept sorted.
    rows: Vec<Vec<Value>>,
    /// The column widths. They never shrink, so that the layout stays stable between refreshes.
    widths: Vec<usize>,
    /// The index of the sort column. It is never hidden, so the user can reveal any column by
    /// sorting on it.
    sorted_by: usize,
    is_reversed: bool,
    first_row: usize,
}

fn format_cell(value: &Value) -> String {
    match (value.as_u64(), value.as_f64()) {
        (Some(number), _) => format_thousands(number),
        (None, Some(number)) if value.is_f64() => format!("{number:.1}"),
        _ => printable(&cell(value)),
    }
}

/// Orders numbers descending and text ascending, or the reverse. Null values always come last.
fn compare_cells(left: &Value, right: &Value, is_reversed: bool) -> Ordering {
    let ordering = match (left, right) {
        (Value::Null, _) | (_, Value::Null) => return left.is_null().cmp(&right.is_null()),
        (Value::String(left), Value::String(right)) => left.cmp(right),
        _ => match (left.as_f64(), right.as_f64()) {
            (Some(left), Some(right)) => right.total_cmp(&left),
            (None, None) => cell(left).cmp(&cell(right)),
            (left, right) => left.is_none().cmp(&right.is_none()),
        },
    };
    if is_reversed { ordering.reverse() } else { ordering }
}

impl SortableTable {
    /// The key bindings to show at the bottom of the screen.
    pub const KEYS: [(&str, &str); 3] = [("←→", "sort"), ("r", "reverse"), ("↑↓", "scroll")];

    /// Creates an empty table that is sorted by the column at index `sorted_by`.
    pub fn new(columns: &[ColumnSpec], sorted_by: usize) -> SortableTable {
        // Reserve one character for the sort indicator.
        let widths = columns.iter().map(|(name, _)| width(name) + 1).collect();
        let columns = columns.to_vec();
        SortableTable {
            columns,
            rows: Vec::new(),
            widths,
            sorted_by,
            is_reversed: false,
            first_row: 0,
        }
    }

    /// Replaces the rows, padding short rows with null values.
    pub fn set_rows(&mut self, rows: Vec<Vec<Value>>) {
        self.rows = rows;
        for row in &mut self.rows {
            row.resize(self.columns.len(), Value::Null);
        }
        self.sort();
    }

    fn sort(&mut self) {
        let column = self.sorted_by;
        let is_reversed = self.is_reversed;
        self.rows.sort_by(|left, right| compare_cells(&left[column], &right[column], is_reversed));
    }

    pub fn row_count(&self) -> usize {
        self.rows.len()
    }

    /// Handles a key that sorts or scrolls the table. `page` is the number of visible rows.
    pub fn on_key(&mut self, key: KeyPress, page: usize) {
        let count = self.columns.len();
        match key {
            KeyPress::Left | KeyPress::Char('<' | 'h') => {
                self.sorted_by = (self.sorted_by + count - 1) % count;
                self.is_reversed = false;
            }
            KeyPress::Right | KeyPress::Char('>' | 'l') => {
                self.sorted_by = (self.sorted_by + 1) % count;
                self.is_reversed = false;
            }
            KeyPress::Char('r') => self.is_reversed = !self.is_reversed,
            key => {
                self.first_row = key.navigate(self.first_row, self.rows.len(), page);
                return;
            }
        }
        self.first_row = 0;
        self.sort();
    }

    /// Returns the index and width of each column that fits on the screen.
    fn layout(&self, screen_width: usize) -> Vec<(usize, usize)> {
        let min_width = |index: usize| self.widths[index].min(TEXT_COLUMNS_MIN);
        let mut by_rank: Vec<usize> = (0..self.columns.len()).collect();
        by_rank.sort_by_key(|index| (*index != self.sorted_by, self.columns[*index].1));

        let mut visible = Vec::new();
        let mut remaining = screen_width + GAP;
        for index in by_rank {
            if min_width(index) + GAP > remaining && !visible.is_empty() {
                break;
            }
            remaining = remaining.saturating_sub(min_width(index) + GAP);
            visible.push((index, min_width(index)));
        }

        // Give the remaining space to columns that were truncated.
        for (index, column_width) in &mut visible {
            let extra = (self.widths[*index] - *column_width).min(remaining);
            *column_width += extra;
            remaining -= extra;
        }
        visible.sort_unstable();
        visible
    }

    /// Renders the heading and the visible rows.
    pub fn lines(&mut self, size: ScreenSize) -> Vec<StyledLine> {
        let page = size.rows.saturating_sub(1);
        self.first_row = self.first_row.min(self.rows.len().saturating_sub(page));
        let rows = &self.rows[self.first_row..self.rows.len().min(self.first_row + page)];
        let cells: Vec<Vec<String>> =
            rows.iter().map(|row| row.iter().map(format_cell).collect()).collect();
        for (index, text) in cells.iter().flat_map(|row| row.iter().enumerate()) {
            self.widths[index] = self.widths[index].max(width(text));
        }

        let mut lines = vec![StyledLine::default(); cells.len() + 1];
        for (position, (index, column_width)) in self.layout(size.columns).into_iter().enumerate() {
            let name = self.columns[index].0;
            let is_text = rows.iter().any(|row| !row[index].is_number() && !row[index].is_null());
            let heading = match (index == self.sorted_by, is_text != self.is_reversed) {
                (false, _) => (TextStyle::Heading, name.to_uppercase()),
                (true, true) => (TextStyle::Selected, name.to_uppercase() + "▲"),
                (true, false) => (TextStyle::Selected, name.to_uppercase() + "▼"),
            };
            let body = cells
                .iter()
                .map(|row| (TextStyle::for_cell(name, &row[index]), row[index].clone()));
            let gap = " ".repeat(if position == 0 { 0 } else { GAP });
            for (line, (style, text)) in lines.iter_mut().zip(std::iter::once(heading).chain(body))
            {
                let text = padded(&clipped(&text, column_width), column_width, !is_text);
                *line =
                    std::mem::take(line).with_span(TextStyle::Plain, &gap).with_span(style, &text);
            }
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn table() -> SortableTable {
        let mut table = SortableTable::new(&[("name", 0), ("rare", 2), ("n", 1)], 0);
        let row = |name: &str, n: Value| vec![json!(name), json!("x"), n];
        table.set_rows(vec![row("b", json!(9)), row("日本", json!(10_000)), row("a", Value::Null)]);
        table
    }

    fn text(table: &mut SortableTable, columns: usize, rows: usize) -> Vec<String> {
        let lines = table.lines(ScreenSize { columns, rows });
        lines.iter().map(|line| line.plain().trim_end().to_owned()).collect()
    }

    #[test]
    fn columns_are_left_out_by_rank() {
        assert_eq!(text(&mut table(), 20, 9)[0], "NAME▲  RARE        N");
        let narrow = ["NAME▲       N", "a           -", "b           9", "日本   10,000"];
        assert_eq!(text(&mut table(), 19, 9), narrow);
        assert_eq!(text(&mut table(), 0, 0).len(), 1);
    }

    #[test]
    fn keys_sort_and_scroll() {
        let mut table = table();
        let mut after = |key| {
            table.on_key(key, 2);
            let lines = text(&mut table, 80, 3);
            lines[1..].iter().filter_map(|line| line.chars().next()).collect::<String>()
        };
        assert_eq!(
            [KeyPress::Left, KeyPress::Char('r'), KeyPress::End].map(&mut after),
            ["日b", "b日", "日a"]
        );
    }
}
