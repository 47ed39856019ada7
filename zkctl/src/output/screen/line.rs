//! Styled lines for full-screen views. All text passes through this module, which escapes control
//! characters.

use crate::output::printer::printable;
use crate::output::style::{Tone, clipped, width};

/// A line made up of spans of styled text.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Line(Vec<(Tone, String)>);

impl Line {
    /// Creates a line with a single span.
    pub fn of(tone: Tone, text: &str) -> Line {
        Line::default().and(tone, text)
    }

    /// Appends a span of styled text.
    pub fn and(mut self, tone: Tone, text: &str) -> Line {
        self.0.push((tone, printable(text)));
        self
    }

    /// Appends another line.
    pub fn then(mut self, other: Line) -> Line {
        self.0.extend(other.0);
        self
    }

    /// Returns the display width in terminal columns.
    pub fn width(&self) -> usize {
        self.0.iter().map(|(_, text)| width(text)).sum()
    }

    /// Truncates the line to a width of at most `columns`.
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

    /// Truncates or pads the line to a width of exactly `columns`.
    pub fn fitted(&self, columns: usize) -> Line {
        let line = self.clipped(columns);
        let padding = " ".repeat(columns.saturating_sub(line.width()));
        line.and(Tone::Plain, &padding)
    }

    /// Returns the text without styling.
    pub fn plain(&self) -> String {
        self.0.iter().map(|(_, text)| text.as_str()).collect()
    }

    /// Returns the text with the escape sequences for its styles.
    pub fn painted(&self, colors: bool) -> String {
        self.0.iter().map(|(tone, text)| tone.paint(text, colors)).collect()
    }

    /// Builds a help line from keys and their descriptions, stopping at the first that does not
    /// fit.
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

    /// Removes trailing whitespace from the last span.
    pub fn trimmed(mut self) -> Line {
        if let Some((_, last)) = self.0.last_mut() {
            last.truncate(last.trim_end().len());
        }
        self
    }
}
