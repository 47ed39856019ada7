//! Prints command results as tables, JSON or plain text.
//!
//! Commands supply fields and rows, and this module does all the formatting. Plain output is meant
//! for scripts, and has tab-separated fields without headings. JSON output is a single value, or
//! one value per line for a stream. On a terminal, control characters in the data are escaped.

use std::io::{IsTerminal, Write};

use serde_json::{Map, Value, json};
use zk_wire::Stat;
pub use zk_wire::wording::{printable, printable_multiline};

use crate::base::failure::{CommandFailure, Result, exit};
use crate::base::interrupt;
use crate::output::style::{TextStyle, has_colors, padded, width};

/// The number of bytes to write to a terminal between checks for an interrupt.
const CHUNK_BYTES: usize = 16 << 10;

/// The widest cell to which a table pads the other cells of its column.
const PADDED_WIDTH_MAX: usize = 100;

/// The output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum OutputFormat {
    /// Human-readable columns with headings.
    Table,
    /// JSON. The watch and export commands print one object per line.
    Json,
    /// Tab-separated fields, one record per line, for scripts.
    Plain,
}

/// A writer that formats command results in the selected output format.
pub struct OutputPrinter {
    pub output: OutputFormat,
    out: Box<dyn Write>,
    is_terminal: bool,
    colors: bool,
}

impl OutputPrinter {
    /// Creates a printer for a destination that is not a terminal.
    pub fn new(output: OutputFormat, out: impl Write + 'static) -> OutputPrinter {
        OutputPrinter { output, out: Box::new(out), is_terminal: false, colors: false }
    }

    /// Creates a printer for a writer that wraps standard output, which may be a terminal.
    pub fn for_stdout(output: OutputFormat, out: impl Write + 'static) -> OutputPrinter {
        let stdout = std::io::stdout();
        let is_terminal = stdout.is_terminal();
        let colors = has_colors(&stdout);
        OutputPrinter { is_terminal, colors, ..OutputPrinter::new(output, out) }
    }

    pub fn is_json(&self) -> bool {
        self.output == OutputFormat::Json
    }

    /// Prints text unchanged, except that control characters are escaped on a terminal.
    pub fn text(&mut self, text: &str) -> Result<()> {
        self.bytes(text.as_bytes())
    }

    /// Prints raw bytes. On a terminal, they are decoded as text and control characters are
    /// escaped.
    pub fn bytes(&mut self, bytes: &[u8]) -> Result<()> {
        if self.is_terminal {
            self.write(printable_multiline(&String::from_utf8_lossy(bytes)).as_bytes())
        } else {
            self.write(bytes)
        }
    }

    pub fn is_terminal(&self) -> bool {
        self.is_terminal
    }

    /// Clears the terminal.
    pub fn clear(&mut self) -> Result<()> {
        self.write(b"\x1b[H\x1b[2J")?;
        self.flush()
    }

    /// Prints text in the given style if the output is a colored table, and unstyled otherwise.
    pub fn styled(&mut self, style: TextStyle, text: &str) -> Result<()> {
        if self.colors && self.output == OutputFormat::Table {
            self.write(style.paint(&printable(text), true).as_bytes())
        } else {
            self.text(text)
        }
    }

    fn write(&mut self, bytes: &[u8]) -> Result<()> {
        if !self.is_terminal || bytes.len() <= CHUNK_BYTES {
            return Ok(self.out.write_all(bytes)?);
        }

        // End each chunk at a line break if possible, so that an interrupt does not leave a color
        // switched on.
        let mut rest = bytes;
        while !rest.is_empty() {
            let chunk = &rest[..rest.len().min(CHUNK_BYTES)];
            let end = chunk
                .iter()
                .rposition(|byte| *byte == b'\n')
                .map_or(chunk.len(), |index| index + 1);
            self.out.write_all(&rest[..end])?;
            self.out.flush()?;
            interrupt::check()?;
            rest = &rest[end..];
        }
        Ok(())
    }

    /// Prints one line and flushes it, for output that is read while the command runs.
    pub fn line(&mut self, line: &str) -> Result<()> {
        self.text(line)?;
        self.text("\n")?;
        self.flush()
    }

    pub fn flush(&mut self) -> Result<()> {
        Ok(self.out.flush()?)
    }

    /// Prints a JSON value on a single line.
    pub fn value(&mut self, value: &Value) -> Result<()> {
        self.line(&value.to_string())
    }

    /// Prints one value per line, or a JSON array.
    pub fn list(&mut self, values: Vec<Value>) -> Result<()> {
        match self.output {
            OutputFormat::Json => self.value(&Value::Array(values)),
            _ => self.text(&values.iter().map(|value| cell(value) + "\n").collect::<String>()),
        }
    }

    /// Prints a record with one field per line, or as a JSON object.
    pub fn record(&mut self, fields: Map<String, Value>) -> Result<()> {
        match self.output {
            OutputFormat::Json => self.value(&Value::Object(fields))?,
            OutputFormat::Plain => {
                for (name, value) in &fields {
                    self.text(&format!("{name}\t{}\n", cell(value)))?;
                }
            }
            OutputFormat::Table => {
                let name_width = fields.keys().map(|name| width(name)).max().unwrap_or(0);
                for (name, value) in &fields {
                    self.styled(TextStyle::Heading, &padded(name, name_width, false))?;
                    self.text(&format!("  {}\n", cell(value)))?;
                }
            }
        }
        Ok(())
    }

    /// Prints rows like [`Self::rows`], but drops `optional` columns in the given order until the
    /// table fits the terminal.
    pub fn rows_to_fit(
        &mut self,
        columns: &[&str],
        mut rows: Vec<Vec<Value>>,
        optional: &[&str],
    ) -> Result<()> {
        let mut columns = columns.to_vec();
        if self.is_terminal
            && self.output == OutputFormat::Table
            && let Some((terminal_width, _)) = terminal_size::terminal_size_of(std::io::stdout())
        {
            omit_columns(&mut columns, &mut rows, optional, terminal_width.0.into());
        }
        self.rows(&columns, rows)
    }

    /// Prints rows as a table, as tab-separated lines, or as a JSON array of objects.
    pub fn rows(&mut self, columns: &[&str], rows: Vec<Vec<Value>>) -> Result<()> {
        match self.output {
            OutputFormat::Json => self.value(&objects(columns, rows)),
            OutputFormat::Plain => {
                let line = |row: &Vec<Value>| row.iter().map(cell).collect::<Vec<_>>().join("\t");
                self.text(&rows.iter().map(|row| line(row) + "\n").collect::<String>())
            }
            OutputFormat::Table => self.write(format_table(columns, &rows, self.colors).as_bytes()),
        }
    }
}

/// Formats a value for a table cell. Strings are not quoted, and null becomes `-`.
pub fn cell(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::String(text) => text.clone(),
        Value::Array(list) => list.iter().map(cell).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    }
}

/// Converts rows to a JSON array of objects whose keys are the names of the columns.
pub fn objects(columns: &[&str], rows: Vec<Vec<Value>>) -> Value {
    rows.into_iter().map(|row| Value::from_iter(columns.iter().copied().zip(row))).collect()
}

/// Collects named values into a JSON object, in the given order.
pub fn object<'a>(fields: impl IntoIterator<Item = (&'a str, Value)>) -> Map<String, Value> {
    fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

/// A writer that escapes control characters, so that data cannot manipulate the terminal.
pub struct EscapingWriter<W>(pub W);

impl<W: Write> Write for EscapingWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.write_all(printable_multiline(&String::from_utf8_lossy(bytes)).as_bytes())?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        self.0.flush()
    }
}

/// Prints a failure to standard error, unless its message is empty.
pub fn print_failure(failure: &CommandFailure) {
    if failure.message.is_empty() {
        return;
    }
    if failure.exit_code == exit::INTERRUPTED && std::io::stderr().is_terminal() {
        // Start a new line after the `^C` that the terminal echoed. A write error cannot be
        // reported anywhere.
        let _ = writeln!(std::io::stderr());
    }
    print_error(&failure.message);
}

/// A collector of failures, for commands that continue with the remaining znodes after an error.
#[derive(Default)]
pub struct FailureCollector(Option<CommandFailure>);

impl FailureCollector {
    /// Records a failure if the server rejected a request for one znode. Any other failure is
    /// returned, so that it ends the command.
    pub fn record(&mut self, failure: CommandFailure) -> Result<()> {
        let exit_code = self.0.as_ref().map_or(failure.exit_code, |first| first.exit_code);
        if let Some(earlier) = self.0.take() {
            print_failure(&earlier);
        }
        if failure.code.is_none() {
            return Err(failure);
        }
        self.0 = Some(CommandFailure { exit_code, ..failure });
        Ok(())
    }

    /// Returns the last failure, with the exit code of the first. The earlier failures have already
    /// been printed.
    pub fn finish(self) -> Result<()> {
        self.0.map_or(Ok(()), Err)
    }
}

/// Prints an error message to standard error.
pub fn print_error(text: &str) {
    to_stderr(TextStyle::Bad, text);
}

/// Prints a notice or warning to standard error.
pub fn print_notice(text: &str) {
    to_stderr(TextStyle::Notice, text);
}

fn to_stderr(style: TextStyle, text: &str) {
    let mut stderr = std::io::stderr();
    let name = if has_colors(&stderr) { style.paint("zkctl:", true) } else { "zkctl:".to_owned() };
    // If printing fails, there is nowhere to report that.
    let _ = stderr.write_all(format!("{name} {}\n", printable_multiline(text)).as_bytes());
}

/// Formats an uncolored table with headings. Numeric columns are right-aligned.
pub fn table(columns: &[&str], rows: &[Vec<Value>]) -> String {
    format_table(columns, rows, false)
}

/// Removes `optional` columns until the table fits. The `remark` column is not measured, because it
/// can be arbitrarily long and is allowed to wrap.
fn omit_columns(
    columns: &mut Vec<&str>,
    rows: &mut [Vec<Value>],
    optional: &[&str],
    width_max: usize,
) {
    for name in optional {
        let mut measured_columns = columns.clone();
        let mut measured_rows = rows.to_vec();
        remove_column(&mut measured_columns, &mut measured_rows, "remark");
        if table(&measured_columns, &measured_rows).lines().all(|line| width(line) <= width_max) {
            return;
        }
        remove_column(columns, rows, name);
    }
}

fn remove_column(columns: &mut Vec<&str>, rows: &mut [Vec<Value>], name: &str) {
    if let Some(index) = columns.iter().position(|column| *column == name) {
        columns.remove(index);
        for row in rows {
            row.remove(index);
        }
    }
}

fn format_table(columns: &[&str], rows: &[Vec<Value>], colors: bool) -> String {
    let format_row = |row: &Vec<Value>| row.iter().map(|value| printable(&cell(value))).collect();
    let headings = columns.iter().map(|name| name.to_uppercase()).collect();
    let lines: Vec<Vec<String>> =
        std::iter::once(headings).chain(rows.iter().map(format_row)).collect();

    let widest = |index: usize| {
        let widths = lines.iter().map(|line| width(&line[index]));
        widths.filter(|width| *width <= PADDED_WIDTH_MAX).max().unwrap_or(0)
    };
    let widths: Vec<usize> = (0..columns.len()).map(widest).collect();
    let is_numeric: Vec<bool> = (0..columns.len())
        .map(|index| !rows.is_empty() && rows.iter().all(|row| row[index].is_number()))
        .collect();

    let mut out = String::new();
    for (number, cells) in lines.iter().enumerate() {
        let mut line = String::new();
        for (index, text) in cells.iter().enumerate() {
            let style = if !colors {
                TextStyle::Plain
            } else if number == 0 {
                TextStyle::Heading
            } else {
                TextStyle::for_cell(columns[index], text)
            };
            let padding = " ".repeat(widths[index].saturating_sub(width(text)));
            let text = style.paint(text, true);
            line += &if is_numeric[index] { padding + &text } else { text + &padding };
            line.push_str("  ");
        }
        out.push_str(line.trim_end());
        out.push('\n');
    }
    out
}

/// Returns the fields of a stat as numbers. Times are in milliseconds since the Unix epoch.
pub fn stat_fields(stat: &Stat) -> Map<String, Value> {
    let fields = [
        ("czxid", stat.czxid),
        ("mzxid", stat.mzxid),
        ("pzxid", stat.pzxid),
        ("ctime", stat.ctime_ms),
        ("mtime", stat.mtime_ms),
        ("version", stat.version.into()),
        ("cversion", stat.cversion.into()),
        ("aversion", stat.aversion.into()),
        ("ephemeralOwner", stat.ephemeral_owner),
        ("dataLength", stat.data_length.into()),
        ("numChildren", stat.num_children.into()),
    ];
    object(fields.map(|(name, value)| (name, json!(value))))
}

/// Returns the fields of a stat in human-readable form, with IDs in hex and times as dates.
pub fn readable_stat_fields(stat: &Stat) -> Map<String, Value> {
    let mut fields = stat_fields(stat);
    for (name, value) in [
        ("czxid", stat.czxid),
        ("mzxid", stat.mzxid),
        ("pzxid", stat.pzxid),
        ("ephemeralOwner", stat.ephemeral_owner),
    ] {
        fields[name] = json!(hex(value));
    }
    fields["ctime"] = json!(date(stat.ctime_ms));
    fields["mtime"] = json!(date(stat.mtime_ms));
    let kind = if stat.ephemeral_owner == 0 { "persistent, container or TTL" } else { "ephemeral" };
    fields.insert("kind".to_owned(), json!(kind));
    fields
}

/// Formats a zxid or session ID in hex.
pub fn hex(number: i64) -> String {
    format!("{number:#x}")
}

/// Formats a Unix timestamp in milliseconds as a local date and time.
pub fn date(ms: i64) -> String {
    date_as(ms, "%Y-%m-%d %H:%M:%S")
}

/// Formats a Unix timestamp in milliseconds as local time, using a `strftime` format. An
/// out-of-range timestamp is formatted as a number.
pub fn date_as(ms: i64, format: &str) -> String {
    match jiff::Timestamp::from_millisecond(ms) {
        Ok(time) => {
            let local = jiff::ZonedDateTime::new(time, jiff::tz::TimeZone::system());
            local.strftime(format).to_string()
        }
        Err(_) => ms.to_string(),
    }
}

/// Returns `persistent` or `ephemeral`. Container and TTL znodes are reported as persistent,
/// because their stat has no owner.
pub fn znode_kind(stat: &Stat) -> &'static str {
    if stat.ephemeral_owner == 0 { "persistent" } else { "ephemeral" }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_optional_columns_are_omitted_and_only_as_needed() {
        for (width_max, expected) in [(16, "id sent queued"), (15, "id sent"), (1, "id")] {
            let mut columns = vec!["id", "sent", "queued"];
            let mut rows = [vec![json!(1), json!(2), json!(3)]];
            omit_columns(&mut columns, &mut rows, &["queued", "sent"], width_max);
            assert_eq!(columns.join(" "), expected);
            assert_eq!(rows[0].len(), columns.len());
        }
    }

    fn printed(output: OutputFormat, print: impl FnOnce(&mut OutputPrinter)) -> String {
        let (reader, writer) = std::io::pipe().unwrap();
        print(&mut OutputPrinter::new(output, writer));
        std::io::read_to_string(reader).unwrap()
    }

    #[test]
    fn rows_look_as_asked() {
        let rows = || vec![vec![json!("a"), json!(7)], vec![json!("long"), json!(123)]];
        let show =
            |output| printed(output, |printer| printer.rows(&["name", "n"], rows()).unwrap());
        assert_eq!(show(OutputFormat::Plain), "a\t7\nlong\t123\n");
        assert_eq!(
            show(OutputFormat::Json),
            "[{\"name\":\"a\",\"n\":7},{\"name\":\"long\",\"n\":123}]\n"
        );
        assert_eq!(show(OutputFormat::Table), "NAME    N\na       7\nlong  123\n");
    }

    #[test]
    fn a_very_long_cell_does_not_widen_its_column() {
        let long = "x".repeat(PADDED_WIDTH_MAX + 1);
        let rows = [vec![json!(long), json!(1)], vec![json!("a"), json!(2)]];
        assert_eq!(table(&["name", "n"], &rows), format!("NAME  N\n{long}  1\na     2\n"));
    }

    #[test]
    fn tables_align_wide_characters() {
        let rows = [vec![json!("日本語"), json!(1)], vec![json!("a"), json!(2)]];
        assert_eq!(table(&["name", "n"], &rows), "NAME    N\n日本語  1\na       2\n");
    }

    #[test]
    fn only_tabs_and_line_ends_reach_a_terminal() {
        assert_eq!(
            printable_multiline("a\tb\r\nc\rd\x1b[2J\u{9b}\n"),
            "a\tb\nc\\u000dd\\u001b[2J\\u009b\n"
        );
    }

    #[test]
    fn records_look_as_asked() {
        let fields = || -> Map<String, Value> {
            [("a".to_owned(), json!("x y")), ("bcd".to_owned(), Value::Null)].into_iter().collect()
        };
        let show = |output| printed(output, |printer| printer.record(fields()).unwrap());
        assert_eq!(show(OutputFormat::Plain), "a\tx y\nbcd\t-\n");
        assert_eq!(show(OutputFormat::Json), "{\"a\":\"x y\",\"bcd\":null}\n");
        assert_eq!(show(OutputFormat::Table), "a    x y\nbcd  -\n");
    }
}
