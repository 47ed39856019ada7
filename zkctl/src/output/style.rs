//! Terminal text utilities for colors, display widths and number formatting.

use std::io::IsTerminal;

use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

/// The role of a piece of text, which determines its color.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TextStyle {
    /// Ordinary text.
    Plain,
    /// A heading, or the name of a field.
    Heading,
    /// A healthy state.
    Good,
    /// An error, or an unhealthy state.
    Bad,
    /// A warning, or a value that deserves attention.
    Notice,
    /// A znode with children.
    Parent,
    /// Secondary information.
    Faint,
    /// The selected item in a full-screen view.
    Selected,
}

impl TextStyle {
    /// Wraps `text` in the escape sequences for this style. If `colors` is false, only bold and
    /// reverse video are used, because full-screen views depend on them.
    pub fn paint(self, text: &str, colors: bool) -> String {
        let code = match (self, colors) {
            (TextStyle::Heading, _) | (TextStyle::Bad, false) => "1",
            (TextStyle::Selected, _) => "7",
            (TextStyle::Plain, _) | (_, false) => return text.to_owned(),
            (TextStyle::Good, true) => "32",
            (TextStyle::Bad, true) => "1;31",
            (TextStyle::Notice, true) => "33",
            (TextStyle::Parent, true) => "1;34",
            (TextStyle::Faint, true) => "2",
        };
        format!("\x1b[{code}m{text}\x1b[0m")
    }

    /// Chooses the style of a table cell from its column and value.
    pub fn for_cell(column: &str, text: &str) -> TextStyle {
        match (column, text) {
            (_, "-") => TextStyle::Plain,
            ("health", "healthy" | "ok") | ("mode", "leader") => TextStyle::Good,
            ("mode", "follower" | "observer" | "standalone") => TextStyle::Plain,
            ("health" | "mode", _) => TextStyle::Bad,
            ("remark", _) | ("kind", "ephemeral") => TextStyle::Notice,
            _ => TextStyle::Plain,
        }
    }
}

/// Returns whether a stream is a terminal that supports escape sequences.
pub fn supports_escapes(stream: &impl IsTerminal) -> bool {
    stream.is_terminal() && std::env::var_os("TERM").is_none_or(|name| name != "dumb")
}

/// Returns whether to use colors on a stream, honoring the `NO_COLOR` environment variable.
pub fn has_colors(stream: &impl IsTerminal) -> bool {
    supports_escapes(stream) && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
}

/// Returns the display width of `text` in terminal columns.
pub fn width(text: &str) -> usize {
    text.width()
}

/// Returns the longest prefix of `text` that fits in `columns`.
pub fn fitting_prefix(text: &str, columns: usize) -> &str {
    let mut used = 0;
    for (offset, c) in text.char_indices() {
        // The variation selector turns the narrow symbol before it into a wide emoji.
        used += if c == '\u{fe0f}' { 1 } else { c.width().unwrap_or(0) };
        if used > columns {
            return &text[..offset];
        }
    }
    text
}

/// Truncates `text` to fit in `columns`, marking any truncation with an ellipsis.
pub fn clipped(text: &str, columns: usize) -> String {
    match fitting_prefix(text, columns) {
        start if start.len() == text.len() || columns == 0 => start.to_owned(),
        _ => format!("{}…", fitting_prefix(text, columns - 1)),
    }
}

/// Pads `text` with spaces to a width of `columns`.
pub fn padded(text: &str, columns: usize, align_right: bool) -> String {
    let padding = " ".repeat(columns.saturating_sub(width(text)));
    if align_right { padding + text } else { text.to_owned() + &padding }
}

/// Formats a number with commas as thousands separators.
pub fn format_thousands(number: u64) -> String {
    indicatif::HumanCount(number).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wide_characters_take_two_columns() {
        assert_eq!(padded("日本語", 8, false), "日本語  ");
        assert_eq!(padded("e\u{301}", 2, true), " e\u{301}");
        assert_eq!((clipped("日本語", 6), clipped("日本語", 4)), ("日本語".into(), "日…".into()));
        assert_eq!((clipped("abc", 1), clipped("abc", 0)), ("…".into(), String::new()));
    }

    #[test]
    fn thousands_are_separated() {
        assert_eq!(
            [0, 999, 9000, 1_000_001].map(format_thousands),
            ["0", "999", "9,000", "1,000,001"]
        );
    }
}
