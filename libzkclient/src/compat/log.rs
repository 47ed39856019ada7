//! Writes log lines to a callback or a C stream, in the format of ZooKeeper's C client.
//!
//! Applications and tests parse these lines, so the format must not change, although the messages
//! may differ from ZooKeeper's. Znode data and secrets are never logged.

use std::ffi::{CString, c_char, c_int, c_uint};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicPtr, AtomicU32, Ordering};

use super::abi::LogFn;
use super::memory;

/// The log level for errors (`ZOO_LOG_LEVEL_ERROR`).
pub const ERROR: c_int = 1;
/// The log level for warnings (`ZOO_LOG_LEVEL_WARN`).
pub const WARN: c_int = 2;
/// The default log level (`ZOO_LOG_LEVEL_INFO`).
pub const INFO: c_int = 3;
/// The most verbose log level (`ZOO_LOG_LEVEL_DEBUG`).
pub const DEBUG: c_int = 4;

/// The size at which a log message is truncated.
const MESSAGE_BYTES_MAX: usize = 4096;

/// The current log level, which applications read directly through the `LOG_*` macros.
///
/// A copy relocation can move this variable into the application's executable, so it must only be
/// accessed through its symbol.
// SAFETY: no other symbol in the library has this name, and the layout matches C's 4-byte enum.
#[allow(non_upper_case_globals)]
#[unsafe(no_mangle)]
pub static logLevel: AtomicU32 = AtomicU32::new(INFO as u32);

/// Whether this is the multithreaded library, whose log lines include the thread ID.
static THREADED: AtomicBool = AtomicBool::new(true);

static STREAM: AtomicPtr<libc::FILE> = AtomicPtr::new(std::ptr::null_mut());

// SAFETY: libc defines `stderr` with this type in every process.
unsafe extern "C" {
    static mut stderr: *mut libc::FILE;
}

/// Returns whether messages at `level` should be logged.
pub fn enabled(level: c_int) -> bool {
    let limit = logLevel.load(Ordering::Relaxed);
    limit <= DEBUG as u32 && level <= limit as c_int
}

/// Sets the log level, treating any value above [`DEBUG`] as `DEBUG`.
pub fn set_level(level: c_uint) {
    logLevel.store(level.min(DEBUG as u32), Ordering::Relaxed);
}

/// Records whether this is the multithreaded library, whose log lines include the thread ID.
pub fn set_threaded(threaded: bool) {
    THREADED.store(threaded, Ordering::Relaxed);
}

/// Sets the log stream. A null pointer selects stderr.
pub fn set_stream(stream: *mut libc::FILE) {
    STREAM.store(stream, Ordering::Release);
}

/// Returns the log stream, which defaults to stderr.
pub fn stream() -> *mut libc::FILE {
    let stream = STREAM.load(Ordering::Acquire);
    if !stream.is_null() {
        return stream;
    }
    // SAFETY: libc initializes `stderr` before the application starts, and this only copies the
    // pointer.
    unsafe { stderr }
}

/// Writes one of the library's own messages. `function` names the function of ZooKeeper's client
/// that logs the same event.
///
/// The message is written regardless of the log level. Call this only while no lock is held,
/// because a log callback may call back into the library.
pub fn message(callback: Option<LogFn>, level: c_int, line: u32, function: &str, text: &str) {
    write(callback, level, line as c_int, function.as_bytes(), text.as_bytes());
}

/// Writes a line, regardless of the log level.
pub fn write(callback: Option<LogFn>, level: c_int, line: c_int, function: &[u8], text: &[u8]) {
    let text = &text[..text.len().min(MESSAGE_BYTES_MAX)];
    let mut out = Vec::with_capacity(96 + function.len() + text.len());
    write_prefix(&mut out, level, line, function);
    out.extend_from_slice(text);
    out.retain(|byte| *byte != 0);

    let Some(callback) = callback else {
        out.push(b'\n');
        write_stream(out);
        return;
    };
    if let Ok(message) = CString::new(out) {
        callback(message.as_ptr());
    }
}

fn write_stream(line: Vec<u8>) {
    let stream = stream();
    if stream.is_null() {
        return;
    }
    // SAFETY: the application guarantees that the stream is open, and `line` is a valid buffer.
    unsafe { libc::fwrite(line.as_ptr().cast(), 1, line.len(), stream) };
    // SAFETY: the application guarantees that the stream is open.
    unsafe { libc::fflush(stream) };
}

fn write_prefix(out: &mut Vec<u8>, level: c_int, line: c_int, function: &[u8]) {
    use std::io::Write as _;

    let now = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
    let seconds = now.as_secs() as libc::time_t;
    // SAFETY: an all-zero `tm` is valid.
    let mut time: libc::tm = unsafe { std::mem::zeroed() };
    // SAFETY: both arguments point to local variables.
    unsafe { libc::localtime_r(&seconds, &mut time) };

    let name = match level {
        ERROR => "ZOO_ERROR",
        WARN => "ZOO_WARN",
        INFO => "ZOO_INFO",
        DEBUG => "ZOO_DEBUG",
        _ => "ZOO_INVALID",
    };
    let year = time.tm_year + 1900;
    let month = time.tm_mon + 1;
    let ms = now.subsec_millis();
    let pid = std::process::id();

    let _ = write!(
        out,
        "{year:04}-{month:02}-{:02} {:02}:{:02}:{:02},{ms:03}:{pid}",
        time.tm_mday, time.tm_hour, time.tm_min, time.tm_sec
    );
    if THREADED.load(Ordering::Relaxed) {
        // SAFETY: `pthread_self` has no preconditions.
        let thread = unsafe { libc::pthread_self() };
        let _ = write!(out, "(0x{thread:x})");
    }
    let _ = write!(out, ":{name}@");
    out.extend_from_slice(function);
    let _ = write!(out, "@{line}: ");
}

/// Returns the description of the host and user that is logged when a handle is created.
pub fn environment() -> &'static [String] {
    static LINES: OnceLock<Vec<String>> = OnceLock::new();
    LINES.get_or_init(|| {
        const UNKNOWN: &str = "unknown";
        let mut names = uname_fields();
        names.resize(5, UNKNOWN.to_owned());
        let variable = |name| std::env::var(name).unwrap_or_else(|_| UNKNOWN.to_owned());
        let directory = match std::env::current_dir() {
            Ok(path) => path.display().to_string(),
            Err(_) => UNKNOWN.to_owned(),
        };

        [
            format!("zookeeper.version=zookeeper C client 3.10.0 (zk-agent {VERSION})"),
            format!("host.name={}", names[1]),
            format!("os.name={}", names[0]),
            format!("os.arch={}", names[2]),
            format!("os.version={}", names[3]),
            format!("user.name={}", variable("LOGNAME")),
            format!("user.home={}", variable("HOME")),
            format!("user.dir={directory}"),
        ]
        .map(|line| format!("Client environment:{line}"))
        .to_vec()
    })
}

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Returns the OS name, hostname, kernel release and kernel version, or an empty list on failure.
fn uname_fields() -> Vec<String> {
    // SAFETY: an all-zero `utsname` is valid.
    let mut names: libc::utsname = unsafe { std::mem::zeroed() };
    // SAFETY: the argument points to a local variable.
    if unsafe { libc::uname(&mut names) } != 0 {
        return Vec::new();
    }

    let fields = [&names.sysname, &names.nodename, &names.release, &names.version];
    let text = |field: &[c_char]| {
        let text = memory::c_str(field.as_ptr()).unwrap_or(b"");
        String::from_utf8_lossy(text).into_owned()
    };
    fields.iter().map(|field| text(field.as_slice())).collect()
}
