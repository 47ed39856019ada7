//! A line of a full screen. All text reaches the screen through it, without control characters.

use crate::output::printer::printable;
use crate::output::style::{Tone, clipped, width};

/// Pieces of text with their tones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Line(Vec<(Tone, String)>);

impl Line {
    /// A line of one piece.
    pub fn of(tone: Tone, text: &str) -> Line {
        Line::default().and(tone, text)
    }

    /// Appends a piece.
    pub fn and(mut self, tone: Tone, text: &str) -> Line {
        self.0.push((tone, printable(text)));
        self
    }

    /// Appends another line.
    pub fn then(mut self, other: Line) -> Line {
        self.0.extend(other.0);
        self
    }

    /// The columns that the line takes.
    pub fn width(&self) -> usize {
        self.0.iter().map(|(_, text)| width(text)).sum()
    }

    /// The line in at most `columns`.
    pub fn clipped(&self, columns: usize) -> Line {
        let mut spans = Vec::new();
        let mut remaining = columns;
        for (tone, text) in &self.0 {
            let visible = clipped(text, remaining);
            remaining = if visible == *text { remaining.saturating_sub(width(text)) } else { 0 };
            if !visible.is_empty() {
                spans.push((*tone, visible));
            }
        }
        Line(spans)
    }

    /// The line in exactly `columns`.
    pub fn fitted(&self, columns: usize) -> Line {
        let line = self.clipped(columns);
        let padding = " ".repeat(columns.saturating_sub(line.width()));
        line.and(Tone::Plain, &padding)
    }

    /// The text without tones.
    pub fn plain(&self) -> String {
        self.0.iter().map(|(_, text)| text.as_str()).collect()
    }

    /// The text with control sequences for its tones.
    pub fn painted(&self, colors: bool) -> String {
        self.0.iter().map(|(tone, text)| tone.paint(text, colors)).collect()
    }

    /// Keys with their meanings. The last ones are left out if they do not fit into `columns`.
    pub fn of_keys(keys: &[(&str, &str)], columns: usize) -> Line {
        let mut line = Line::default();
        for (key, meaning) in keys {
            if line.width() + width(key) + 1 + width(meaning) > columns {
                break;
            }
            line = line.and(Tone::Head, key).and(Tone::Plain, &format!(" {meaning}  "));
        }
        Line::trimmed(line)
    }

    /// The line without the blanks at the end of its last piece.
    pub fn trimmed(mut self) -> Line {
        if let Some((_, last)) = self.0.last_mut() {
            last.truncate(last.trim_end().len());
        }
        self
    }
}
