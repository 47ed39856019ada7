//! Renders the detail pane, which shows a znode's stat, ACL and data.

use super::reader::ZnodeDetails;
use crate::output::acl_text;
use crate::output::encoding::hex_dump;
use crate::output::printer::{cell, printable, readable_stat_fields};
use crate::output::screen::StyledLine;
use crate::output::style::{TextStyle, fitting_prefix, format_thousands, padded};

/// The maximum number of data bytes to display.
const DATA_BYTES_MAX: usize = 1 << 20;

/// The width reserved for the labels `stat`, `ACL` and `data`.
const NAME_COLUMNS: usize = 5;

/// The stat fields to display. Each group starts on a new line.
const FIELDS: [&[&str]; 4] = [
    &["kind", "numChildren", "ephemeralOwner"],
    &["ctime", "mtime"],
    &["version", "cversion", "aversion"],
    &["czxid", "mzxid", "pzxid"],
];

/// Renders a znode for a pane that is `columns` wide.
pub fn lines(detail: &ZnodeDetails, columns: usize) -> Vec<StyledLine> {
    let mut lines: Vec<StyledLine> = wrapped(TextStyle::Heading, &detail.path, columns).collect();
    let name = |name: &str| StyledLine::new(TextStyle::Faint, &padded(name, NAME_COLUMNS, false));
    match &detail.stat {
        Ok(stat) => {
            let fields = readable_stat_fields(stat);
            for group in FIELDS {
                let mut line = StyledLine::default();
                for key in group {
                    if *key == "ephemeralOwner" && stat.ephemeral_owner == 0 {
                        continue;
                    }
                    let text = format!(" {}  ", cell(&fields[*key]));
                    let field =
                        StyledLine::new(TextStyle::Faint, key).with_span(TextStyle::Plain, &text);
                    if line.width() > 0 && line.width() + field.width() > columns + 2 {
                        lines.push(std::mem::take(&mut line).trimmed());
                    }
                    line = line.append(field);
                }
                lines.push(line.trimmed());
            }
        }
        Err(error) => lines.push(name("stat").with_span(TextStyle::Bad, &error.to_string())),
    }

    match &detail.acl {
        Ok(list) => {
            let width = columns.saturating_sub(NAME_COLUMNS);
            for (index, acl) in list.iter().enumerate() {
                let parts = wrapped(TextStyle::Plain, &acl_text::entry(acl), width).enumerate();
                let head = |part| name(if index == 0 && part == 0 { "ACL" } else { "" });
                lines.extend(parts.map(|(part, line)| head(part).append(line)));
            }
        }
        Err(error) => lines.push(name("ACL").with_span(TextStyle::Bad, &error.to_string())),
    }

    match &detail.data {
        Ok(None) => lines.push(name("data").with_span(TextStyle::Plain, "null")),
        Ok(Some(data)) => {
            let size = format!("{} bytes", format_thousands(data.len() as u64));
            lines.push(name("data").with_span(TextStyle::Plain, &size));
            let text = format_data(data).replace('\t', "    ");
            lines.extend(text.lines().flat_map(|line| wrapped(TextStyle::Plain, line, columns)));
            if data.len() > DATA_BYTES_MAX {
                let notice = "the rest is not shown; use zkctl get";
                lines.push(StyledLine::new(TextStyle::Notice, notice));
            }
        }
        Err(error) => lines.push(name("data").with_span(TextStyle::Bad, &error.to_string())),
    }
    lines
}

/// Returns text unchanged, and formats binary data as a hex dump.
fn format_data(data: &[u8]) -> String {
    let start = &data[..data.len().min(DATA_BYTES_MAX)];
    match std::str::from_utf8(data) {
        Ok(text) if !text.contains('\0') => String::from_utf8_lossy(start).into_owned(),
        _ => hex_dump(start),
    }
}

/// Wraps `text` to the given width. Always yields at least one line.
fn wrapped(
    style: TextStyle,
    text: &str,
    columns: usize,
) -> impl Iterator<Item = StyledLine> + use<> {
    let text = printable(text);
    let mut next = Some(0);
    std::iter::from_fn(move || {
        let offset = next?;
        // Every character fits in the minimum width, so the iterator always makes progress.
        let part = fitting_prefix(&text[offset..], columns.max(4));
        next = Some(offset + part.len()).filter(|end| *end < text.len());
        Some(StyledLine::new(style, part))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrapping_loses_nothing() {
        let wrap =
            |text| wrapped(TextStyle::Plain, text, 5).map(|line| line.plain()).collect::<Vec<_>>();
        assert_eq!(wrap("ab日本語\x1b"), ["ab日", "本語\\", "u001b"]);
        assert_eq!(wrap(""), [""]);
    }
}
