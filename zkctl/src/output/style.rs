//! Text on a terminal: colours, widths in columns, and numbers for people.

use std::io::IsTerminal;

use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

/// The meaning of a piece of text, which decides its colour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tone {
    /// Ordinary text.
    Plain,
    /// A heading, or the name of a field.
    Head,
    /// A healthy state.
    Good,
    /// An error, or an unhealthy state.
    Bad,
    /// Something to notice.
    Notice,
    /// A znode with children.
    Parent,
    /// Of little importance.
    Faint,
    /// The selection on a full screen.
    Selected,
}

impl Tone {
    /// Text in this tone. Without `colours` only bold and reverse remain, which a full screen needs.
    pub fn paint(self, text: &str, colors: bool) -> String {
        let code = match (self, colors) {
            (Tone::Head, _) | (Tone::Bad, false) => "1",
            (Tone::Selected, _) => "7",
            (Tone::Plain, _) | (_, false) => return text.to_owned(),
            (Tone::Good, true) => "32",
            (Tone::Bad, true) => "1;31",
            (Tone::Notice, true) => "33",
            (Tone::Parent, true) => "1;34",
            (Tone::Faint, true) => "2",
        };
        format!("\x1b[{code}m{text}\x1b[0m")
    }

    /// The tone of a table's cell.
    pub fn of_cell(column: &str, text: &str) -> Tone {
        match (column, text) {
            (_, "-") => Tone::Plain,
            ("health", "healthy" | "ok") | ("role", "leader") => Tone::Good,
            ("role", "follower" | "observer" | "standalone") => Tone::Plain,
            ("health" | "role", _) => Tone::Bad,
            ("remark", _) | ("kind", "ephemeral") => Tone::Notice,
            _ => Tone::Plain,
        }
    }
}

/// Whether a stream is a terminal that understands control sequences.
pub fn is_screen(stream: &impl IsTerminal) -> bool {
    stream.is_terminal() && std::env::var_os("TERM").is_none_or(|name| name != "dumb")
}

/// Whether a stream gets colours; see <https://no-color.org>.
pub fn has_colours(stream: &impl IsTerminal) -> bool {
    is_screen(stream) && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
}

/// The columns that a text takes.
pub fn width(text: &str) -> usize {
    text.width()
}

/// The longest start of a text that fits into `columns`.
pub fn start_of(text: &str, columns: usize) -> &str {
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

/// A text in at most `columns`; an ellipsis marks a cut.
pub fn clipped(text: &str, columns: usize) -> String {
    match start_of(text, columns) {
        start if start.len() == text.len() || columns == 0 => start.to_owned(),
        _ => format!("{}…", start_of(text, columns - 1)),
    }
}

/// A text with blanks before or after it, to fill `columns`.
pub fn padded(text: &str, columns: usize, align_right: bool) -> String {
    let padding = " ".repeat(columns.saturating_sub(width(text)));
    if align_right { padding + text } else { text.to_owned() + &padding }
}

/// A number with commas between thousands.
pub fn grouped(number: u64) -> String {
    match number {
        0..1000 => number.to_string(),
        _ => format!("{},{:03}", grouped(number / 1000), number % 1000),
    }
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
        assert_eq!([0, 999, 9000, 1_000_001].map(grouped), ["0", "999", "9,000", "1,000,001"]);
    }
}
