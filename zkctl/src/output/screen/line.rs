//! Styled lines for full-screen views. All text passes through this module, which escapes control
//! characters.

use crate::output::printer::printable;
use crate::output::style::{TextStyle, clipped, width};

/// A line made up of spans of styled text.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StyledLine(Vec<(TextStyle, String)>);

impl StyledLine {
    /// Creates a line with a single span.
    pub fn new(style: TextStyle, text: &str) -> StyledLine {
        StyledLine::default().with_span(style, text)
    }

    /// Appends a span of styled text.
    pub fn with_span(mut self, style: TextStyle, text: &str) -> StyledLine {
        self.0.push((style, printable(text)));
        self
    }

    /// Appends another line.
    pub fn append(mut self, other: StyledLine) -> StyledLine {
        self.0.extend(other.0);
        self
    }

    /// Returns the display width in terminal columns.
    pub fn width(&self) -> usize {
        self.0.iter().map(|(_, text)| width(text)).sum()
    }

    /// Truncates the line to a width of at most `columns`.
    pub fn clipped(&self, columns: usize) -> StyledLine {
        let mut spans = Vec::new();
        let mut remaining = columns;
        for (style, text) in &self.0 {
            let visible = clipped(text, remaining);
            remaining = if visible == *text { remaining.saturating_sub(width(text)) } else { 0 };
            if !visible.is_empty() {
                spans.push((*style, visible));
            }
        }
        StyledLine(spans)
    }

    /// Truncates or pads the line to a width of exactly `columns`.
    pub fn fitted(&self, columns: usize) -> StyledLine {
        let line = self.clipped(columns);
        let padding = " ".repeat(columns.saturating_sub(line.width()));
        line.with_span(TextStyle::Plain, &padding)
    }

    /// Returns the text without styling.
    pub fn plain(&self) -> String {
        self.0.iter().map(|(_, text)| text.as_str()).collect()
    }

    /// Returns the text with the escape sequences for its styles.
    pub fn painted(&self, colors: bool) -> String {
        self.0.iter().map(|(style, text)| style.paint(text, colors)).collect()
    }

    /// Builds a help line from keys and their descriptions, stopping at the first that does not
    /// fit.
    pub fn key_help(keys: &[(&str, &str)], columns: usize) -> StyledLine {
        let mut line = StyledLine::default();
        for (key, meaning) in keys {
            if line.width() + width(key) + 1 + width(meaning) > columns {
                break;
            }
            line = line
                .with_span(TextStyle::Heading, key)
                .with_span(TextStyle::Plain, &format!(" {meaning}  "));
        }
        StyledLine::trimmed(line)
    }

    /// Removes trailing whitespace from the last span.
    pub fn trimmed(mut self) -> StyledLine {
        if let Some((_, last)) = self.0.last_mut() {
            last.truncate(last.trim_end().len());
        }
        self
    }
}
