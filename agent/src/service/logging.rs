//! Writes log messages to stderr as `level module: event key=value`, or directly to the journal if
//! stderr is connected to it.
//!
//! Logging never blocks or fails. If the reader falls behind, audit entries wait in a backlog.
//! Other lines are dropped, and their number is logged once the reader catches up.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::{FileTypeExt, OpenOptionsExt};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use env_logger::Builder;
use log::{Level, LevelFilter, Record};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use zk_status::markers::ERROR_PREFIX;
use zk_wire::wording::without_errno;

use crate::log_events::{LINES_LOST, PANIC, START_FAILED};
use crate::service::audit_backlog::AuditBacklog;
use crate::service::journal::{self, JournalSocket};
use crate::sys::clock;
use crate::sys::date;

/// The maximum line length. It equals `PIPE_BUF`, so a line always fits in a writable pipe.
const LINE_BYTES_MAX: usize = 4096;
/// The maximum total size of the recent lines that are kept in memory.
const RECENT_BYTES_MAX: usize = 128 << 10;
/// How long the exit is delayed if the journal does not read the last entries.
const JOURNAL_FLUSH_TIMEOUT: Duration = Duration::from_secs(3);
/// The log target of audit messages, whose fields are separated by tabs.
pub const AUDIT_TARGET: &str = "audit";

/// Initializes logging. If `RUST_LOG` is set, it permanently overrides `level`.
pub fn start(level: LevelFilter) {
    let mut builder = Builder::new();
    match std::env::var("RUST_LOG") {
        Ok(filters) => builder.parse_filters(&filters),
        // Allow all levels here, so that `set_level` alone controls the filtering.
        Err(_) => builder.filter_level(LevelFilter::Trace),
    };
    builder.format(|_, record| {
        if record.target() == AUDIT_TARGET {
            write_audit_entry(record);
        } else {
            remember(record);
            DESTINATION.write_or_count_lost(record);
        }
        Ok(())
    });
    if builder.try_init().is_ok() {
        set_level(level);
    }
}

static DESTINATION: LazyLock<LogDestination> = LazyLock::new(LogDestination::open);
static AUDIT_BACKLOG: LazyLock<Mutex<AuditBacklog>> = LazyLock::new(Mutex::default);

/// Locks the audit backlog. No holder of the lock waits for the log's reader.
fn audit_backlog() -> MutexGuard<'static, AuditBacklog> {
    AUDIT_BACKLOG.lock().unwrap_or_else(PoisonError::into_inner)
}

fn write_audit_entry(record: &Record<'_>) {
    let entry = DESTINATION.encode(record);
    let mut backlog = audit_backlog();
    let is_written = backlog.is_empty() && DESTINATION.try_write(&entry);
    if !is_written && backlog.push(entry).is_err() {
        LOST.fetch_add(1, Ordering::Relaxed);
    }
}

/// Sets the directory in which audit entries wait if they do not fit in memory.
pub fn set_audit_overflow_directory(directory: PathBuf) {
    audit_backlog().directory = Some(directory);
}

/// Writes up to `count_max` waiting audit entries without blocking, and returns their number.
pub fn write_audit_backlog(count_max: usize) -> usize {
    let mut backlog = audit_backlog();
    for count in 0..count_max {
        match backlog.deliver_one(|entry| DESTINATION.try_write(entry)) {
            Ok(true) => {}
            Ok(false) => return count,
            Err(error) => {
                drop(backlog);
                log::error!("report: audit_backlog_lost reason=\"{error}\"");
                return count;
            }
        }
    }
    count_max
}

/// Returns whether any audit entries are waiting for the log's reader.
pub fn has_audit_backlog() -> bool {
    !audit_backlog().is_empty()
}

/// Returns whether so many audit entries are waiting that new writes have to wait too.
pub fn is_audit_backlog_full() -> bool {
    audit_backlog().is_full()
}

/// Waits briefly until the journal, if it is the destination, has processed the earlier entries.
pub fn flush_journal() {
    if let LogDestination::Journal(journal) = &*DESTINATION {
        journal.flush(JOURNAL_FLUSH_TIMEOUT);
    }
}

/// The most recent lines, oldest first, and their total size.
static RECENT: Mutex<(VecDeque<Vec<u8>>, usize)> = Mutex::new((VecDeque::new(), 0));

/// Saves a line for the admin port. Audit entries must not be saved, because they contain client
/// data. To avoid blocking, a line is skipped if another thread has locked the buffer.
fn remember(record: &Record<'_>) {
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
    if matches!(*DESTINATION, LogDestination::Journal(_)) {
        // Logging is not initialized yet if the settings were invalid.
        start(LevelFilter::Info);
        log::error!("{START_FAILED} exit_code={exit_code} reason=\"{reason}\"");
        flush_journal();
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
        let text = panic.payload_as_str().unwrap_or_default();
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

enum LogDestination {
    Journal(JournalSocket),
    Stderr {
        /// The non-blocking descriptor, if stderr is a pipe.
        pipe: Option<File>,
        /// Whether stderr is the journal although its socket is unreachable, as in a chroot.
        with_priority: bool,
    },
}

impl LogDestination {
    fn open() -> LogDestination {
        match JournalSocket::from_stderr() {
            Some(journal) => LogDestination::Journal(journal),
            None => LogDestination::Stderr {
                pipe: reopen_stderr_pipe(),
                with_priority: std::env::var_os("JOURNAL_STREAM").is_some(),
            },
        }
    }

    fn encode(&self, record: &Record<'_>) -> Vec<u8> {
        match self {
            LogDestination::Journal(_) => {
                journal::encode_entry(record, &text(record), priority(record.level()))
            }
            LogDestination::Stderr { with_priority, .. } => line(record, *with_priority),
        }
    }

    /// Writes an encoded record, or returns false if that would block.
    fn try_write(&self, bytes: &[u8]) -> bool {
        match self {
            LogDestination::Journal(journal) => journal.try_send(bytes),
            LogDestination::Stderr { pipe: Some(pipe), .. } => {
                let sent = (&mut &*pipe).write(bytes);
                !sent.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
            }
            LogDestination::Stderr { pipe: None, .. } => {
                // The lock keeps other threads from using up the space that the poll has found.
                let mut stderr = io::stderr().lock();
                let writable = is_writable(&stderr);
                if writable {
                    let _ = stderr.write_all(bytes);
                }
                writable
            }
        }
    }

    /// Writes a record, or counts it as lost if that fails. Any earlier losses are reported first.
    fn write_or_count_lost(&self, record: &Record<'_>) {
        let lost = LOST.swap(0, Ordering::Relaxed);
        let is_reported = lost == 0 || self.try_write(&self.encode_loss(lost));
        if !is_reported {
            LOST.fetch_add(lost, Ordering::Relaxed);
        }
        if !is_reported || !self.try_write(&self.encode(record)) {
            LOST.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn encode_loss(&self, count: u64) -> Vec<u8> {
        let text = format!("{LINES_LOST} count={count}");
        match self {
            LogDestination::Journal(_) => {
                let mut builder = Record::builder();
                let record = builder.level(Level::Warn).target(module_path!()).build();
                journal::encode_entry(&record, &text, priority(Level::Warn))
            }
            LogDestination::Stderr { .. } => (text + "\n").into_bytes(),
        }
    }
}

fn is_writable(fd: &impl AsFd) -> bool {
    let mut fds = [PollFd::new(fd.as_fd(), PollFlags::POLLOUT)];
    let count = poll(&mut fds, PollTimeout::ZERO).unwrap_or(0);
    count > 0 && fds[0].revents().is_some_and(|events| events.contains(PollFlags::POLLOUT))
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::os::fd::OwnedFd;
    use std::os::unix::net::UnixStream;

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

    #[test]
    fn only_audit_entries_keep_their_tabs_and_text_that_looks_like_an_error_number() {
        let of = |target| {
            text(
                &Record::builder().target(target).args(format_args!("a\tb\n (os error 2)")).build(),
            )
        };
        assert_eq!(of(AUDIT_TARGET), "a\tb  (os error 2)");
        assert_eq!(of("net"), "a b ");
    }

    /// Method: the destination is a non-blocking socket, which fills up like a pipe.
    #[test]
    fn lines_that_a_slow_reader_has_missed_are_counted_before_the_next_line() {
        let (mut reader, writer) = UnixStream::pair().unwrap();
        for end in [&reader, &writer] {
            end.set_nonblocking(true).unwrap();
        }
        let pipe = Some(File::from(OwnedFd::from(writer)));
        let destination = LogDestination::Stderr { pipe, with_priority: true };
        let log = || {
            let mut builder = Record::builder();
            destination
                .write_or_count_lost(&builder.level(Level::Warn).args(format_args!("x")).build());
        };
        let mut read = || {
            let mut bytes = Vec::new();
            reader.read_to_end(&mut bytes).unwrap_err();
            String::from_utf8(bytes).unwrap()
        };

        assert!((0..100_000).any(|_| !destination.try_write(&[b'-'; 100])), "it never fills up");
        for _ in 0..3 {
            log();
        }
        assert!(!read().contains('x'));
        log();
        log();
        assert_eq!(read(), format!("{LINES_LOST} count=3\n<4>x\n<4>x\n"));
    }

    #[test]
    fn the_recent_lines_are_the_newest_that_fit() {
        for number in 0..100 {
            remember(&Record::builder().args(format_args!("{number:2000}")).build());
        }
        let lines = recent();
        assert_eq!(lines.len(), RECENT_BYTES_MAX / (lines[0].len() + 1));
        assert!(lines.last().unwrap().ends_with(" 99"));
    }
}
