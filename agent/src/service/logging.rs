//! Writes log messages to stderr as `level module: event key=value`, or directly to the journal if
//! stderr is connected to it.
//!
//! Logging never blocks or fails. If the reader falls behind, lines are dropped, and their number
//! is logged once the reader catches up.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::{FileTypeExt, OpenOptionsExt};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use env_logger::{Builder, Target};
use log::{Level, LevelFilter, Record};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use zk_wire::tool_output::ERROR_PREFIX;
use zk_wire::wording::without_errno;

use crate::log_events::{LINES_LOST, PANIC, START_FAILED};
use crate::service::journal::{self, JournalSocket};
use crate::sys::clock;
use crate::sys::date;

/// The maximum line length. It equals `PIPE_BUF`, so a line always fits in a writable pipe.
const LINE_BYTES_MAX: usize = 4096;
/// The maximum total size of the recent lines that are kept in memory.
const RECENT_BYTES_MAX: usize = 128 << 10;
/// How long a fatal error delays the exit if the journal does not read it.
const JOURNAL_FLUSH_TIMEOUT: Duration = Duration::from_secs(3);
/// The log target of audit messages, whose fields are separated by tabs.
pub const AUDIT_TARGET: &str = "audit";

/// Initializes logging. If `RUST_LOG` is set, it permanently overrides `level`.
pub fn start(level: LevelFilter) {
    let journal = JournalSocket::from_stderr();
    // When stderr is the journal but its socket is unreachable, as in a chroot, lines get a
    // priority prefix.
    let with_priority = journal.is_none() && std::env::var_os("JOURNAL_STREAM").is_some();

    let mut builder = Builder::new();
    match std::env::var("RUST_LOG") {
        Ok(filters) => builder.parse_filters(&filters),
        // Allow all levels here, so that `set_level` alone controls the filtering.
        Err(_) => builder.filter_level(LevelFilter::Trace),
    };
    builder.target(Target::Pipe(Box::new(NonblockingStderr { pipe: reopen_stderr_pipe() })));
    builder.format(move |out, record| {
        remember(record);
        let Some(journal) = &journal else { return out.write_all(&line(record, with_priority)) };
        write_or_count_lost(&|entry| journal.try_send(entry), &entry(record), &|lost| {
            let text = format!("{LINES_LOST} count={lost}");
            let mut builder = Record::builder();
            let record = builder.level(Level::Warn).target(module_path!()).build();
            journal::encode_entry(&record, &text, priority(Level::Warn))
        });
        Ok(())
    });
    if builder.try_init().is_ok() {
        set_level(level);
    }
}

/// The most recent lines, oldest first, and their total size.
static RECENT: Mutex<(VecDeque<Vec<u8>>, usize)> = Mutex::new((VecDeque::new(), 0));

/// Saves a line for the admin port. Audit lines are skipped because they contain client data. To
/// avoid blocking, a line is also skipped if another thread has locked the buffer.
fn remember(record: &Record<'_>) {
    if record.target() == AUDIT_TARGET {
        return;
    }
    let Ok(mut recent) = RECENT.try_lock() else { return };

    let (lines, bytes) = &mut *recent;
    let line = line(record, false);
    *bytes += line.len();
    lines.push_back(line);
    while *bytes > RECENT_BYTES_MAX {
        *bytes -= lines.pop_front().map_or(0, |line| line.len());
    }
}

/// Returns the most recent log lines, oldest first.
pub fn recent() -> Vec<String> {
    let lines = RECENT.lock().map(|recent| recent.0.clone()).unwrap_or_default();
    lines.iter().map(|line| String::from_utf8_lossy(line).trim_end().to_owned()).collect()
}

/// Changes the log level, unless `RUST_LOG` is set.
pub fn set_level(level: LevelFilter) {
    if std::env::var_os("RUST_LOG").is_none() {
        log::set_max_level(level);
    }
}

/// Reports a fatal error as a journal event, or as plain text if stderr is not the journal.
pub fn log_failure(reason: &str, exit_code: i32) {
    if let Some(journal) = JournalSocket::from_stderr() {
        // Logging is not initialized yet if the settings were invalid.
        start(LevelFilter::Info);
        log::error!("{START_FAILED} exit_code={exit_code} reason=\"{reason}\"");
        journal.flush(JOURNAL_FLUSH_TIMEOUT);
    } else {
        print_message(reason);
    }
}

/// Prints a message to stderr. This is for subcommands and for errors before logging starts.
pub fn print_message(line: &str) {
    let _ = writeln!(io::stderr(), "{ERROR_PREFIX}{}", without_errno(line));
}

/// Makes a panic log its location, call `before`, and abort the process.
pub fn abort_on_panic(before: fn()) {
    std::panic::set_hook(Box::new(move |panic| {
        let payload = panic.payload();
        let text = payload.downcast_ref::<&str>().map(|text| (*text).to_owned());
        let text = text.or_else(|| payload.downcast_ref::<String>().cloned()).unwrap_or_default();
        let location = panic.location().map(ToString::to_string).unwrap_or_default();
        log::error!("{PANIC}={location} reason={text:?}");
        before();
        std::process::abort();
    }));
}

/// Formats a record's text as a single line, replacing control characters with spaces.
fn text(record: &Record<'_>) -> String {
    let is_audit = record.target() == AUDIT_TARGET;
    let is_allowed = |c: char| !c.is_ascii_control() || (is_audit && c == '\t');
    let text = record.args().to_string();
    // The audit log must reproduce client paths exactly.
    let text = if is_audit { text.as_str().into() } else { without_errno(&text) };
    text.chars().map(|c| if is_allowed(c) { c } else { ' ' }).collect()
}

fn entry(record: &Record<'_>) -> Vec<u8> {
    journal::encode_entry(record, &text(record), priority(record.level()))
}

fn line(record: &Record<'_>, with_priority: bool) -> Vec<u8> {
    let level = record.level();
    let prefix = if with_priority {
        format!("<{}>", priority(level))
    } else {
        let name = level.as_str().to_ascii_lowercase();
        format!("{} {name} ", date::format(clock::now().wall_ms, date::RFC_3339))
    };
    let mut line = prefix.into_bytes();
    line.extend_from_slice(text(record).as_bytes());
    line.truncate(LINE_BYTES_MAX - 1);
    line.push(b'\n');
    line
}

/// Converts a log level to a syslog(3) priority.
fn priority(level: Level) -> u8 {
    match level {
        Level::Error => 3,
        Level::Warn => 4,
        Level::Info => 6,
        Level::Debug | Level::Trace => 7,
    }
}

/// The number of dropped lines.
static LOST: AtomicU64 = AtomicU64::new(0);

/// Reopens stderr as non-blocking if it is a pipe. Other processes may fill it between a poll and a
/// write, and the shared descriptor must stay blocking.
fn reopen_stderr_pipe() -> Option<File> {
    const STDERR: &str = "/proc/self/fd/2";
    let is_pipe = fs::metadata(STDERR).is_ok_and(|metadata| metadata.file_type().is_fifo());
    if !is_pipe {
        return None;
    }
    File::options().write(true).custom_flags(libc::O_NONBLOCK).open(STDERR).ok()
}

struct NonblockingStderr {
    pipe: Option<File>,
}

impl NonblockingStderr {
    /// Writes a line, or returns false if that would block.
    fn try_write(&self, line: &[u8]) -> bool {
        match &self.pipe {
            Some(pipe) => {
                let sent = (&mut &*pipe).write(line);
                !sent.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
            }
            None => {
                let stderr = io::stderr();
                let writable = is_writable(&stderr);
                if writable {
                    let _ = (&stderr).write(line);
                }
                writable
            }
        }
    }
}

/// Writes a line, or counts it as lost if that fails. Any earlier losses are reported first.
fn write_or_count_lost(
    put: &dyn Fn(&[u8]) -> bool,
    line: &[u8],
    loss_message: &dyn Fn(u64) -> Vec<u8>,
) {
    let lost = LOST.swap(0, Ordering::Relaxed);
    let is_reported = lost == 0 || put(&loss_message(lost));
    if !is_reported {
        LOST.fetch_add(lost, Ordering::Relaxed);
    }
    if !is_reported || !put(line) {
        LOST.fetch_add(1, Ordering::Relaxed);
    }
}

impl Write for NonblockingStderr {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let loss_message = |lost| format!("{LINES_LOST} count={lost}\n").into_bytes();
        write_or_count_lost(&|line| self.try_write(line), line, &loss_message);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn is_writable(fd: &impl AsFd) -> bool {
    let mut fds = [PollFd::new(fd.as_fd(), PollFlags::POLLOUT)];
    let count = poll(&mut fds, PollTimeout::ZERO).unwrap_or(0);
    count > 0 && fds[0].revents().is_some_and(|events| events.contains(PollFlags::POLLOUT))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(text: &str, with_priority: bool) -> String {
        let mut builder = Record::builder();
        let bytes =
            line(&builder.args(format_args!("{text}")).level(Level::Warn).build(), with_priority);
        String::from_utf8(bytes).unwrap()
    }

    #[test]
    fn lines_are_lines() {
        assert_eq!(lines("net: x a=1", true), "<4>net: x a=1\n");
        assert!(lines("net: x", false).ends_with("Z warn net: x\n"));
        assert_eq!(lines("net: a\nb\x1b[1m", true), "<4>net: a b [1m\n");
        assert_eq!(lines(&"x".repeat(9000), true).len(), LINE_BYTES_MAX);
    }

    #[test]
    fn a_full_pipe_is_not_writable() {
        let (reader, mut writer) = io::pipe().unwrap();
        assert!(is_writable(&writer));
        while is_writable(&writer) {
            writer.write_all(&[0; LINE_BYTES_MAX]).unwrap();
        }
        drop(reader);
    }
}
