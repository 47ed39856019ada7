//! Forwards the library's log messages to a C callback.

use std::ffi::{CString, c_char, c_void};

use super::boundary::{UserData, ffi_guard};
use super::codes::{ZKC_BAD_ARGUMENTS, ZKC_INVALID_STATE, ZKC_OK};
use super::types::zkc_drop_fn;
use crate::runtime::sync::RwLock;

/// Disables logging.
pub const ZKC_LOG_OFF: i32 = 0;
/// The log level for permanent failures.
pub const ZKC_LOG_ERROR: i32 = 1;
/// The log level for failures that the library retries.
pub const ZKC_LOG_WARN: i32 = 2;
/// The log level for events that are of interest to an operator.
pub const ZKC_LOG_INFO: i32 = 3;
/// The log level for debugging details.
pub const ZKC_LOG_DEBUG: i32 = 4;

/// A callback that receives a log message, along with its `ZKC_LOG_*` level and the name of the
/// module that logged it (`part`). Both strings are valid only until the callback returns.
///
/// The callback can run on any thread, and must not call the library. Messages have no trailing
/// newline, and never contain znode data or credentials.
pub type zkc_log_fn = Option<
    unsafe extern "C" fn(
        level: i32,
        part: *const c_char,
        line: *const c_char,
        user_data: *mut c_void,
    ),
>;

struct LogSink {
    callback: unsafe extern "C" fn(i32, *const c_char, *const c_char, *mut c_void),
    data: UserData,
}

struct CallbackLogger {
    sink: RwLock<Option<LogSink>>,
}

static LOGGER: CallbackLogger = CallbackLogger { sink: RwLock::new(None) };

impl log::Log for CallbackLogger {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &log::Record<'_>) {
        let Ok(sink) = self.sink.read() else { return };
        let Some(sink) = &*sink else { return };
        let module = CString::new(record.target()).unwrap_or_default();
        let line = CString::new(record.args().to_string()).unwrap_or_default();
        let level = (record.level() as i32).min(ZKC_LOG_DEBUG);
        // SAFETY: the application provided the callback, and the read lock keeps its user data
        // alive.
        unsafe { (sink.callback)(level, module.as_ptr(), line.as_ptr(), sink.data.get()) };
    }

    fn flush(&self) {}
}

/// Sets the log level and the log callback `told` for all handles in this process. A NULL callback
/// disables logging.
///
/// `drop` frees `user_data` when the callback is replaced, or immediately if this call fails.
/// Returns `ZKC_INVALID_STATE` in a Rust program that has installed its own logger.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zkc_set_log(
    level: i32,
    told: zkc_log_fn,
    user_data: *mut c_void,
    drop: zkc_drop_fn,
) -> i32 {
    ffi_guard(|| {
        let data = UserData::new(user_data, drop);
        let filter = match level {
            ZKC_LOG_OFF => log::LevelFilter::Off,
            ZKC_LOG_ERROR => log::LevelFilter::Error,
            ZKC_LOG_WARN => log::LevelFilter::Warn,
            ZKC_LOG_INFO => log::LevelFilter::Info,
            ZKC_LOG_DEBUG => log::LevelFilter::Debug,
            _ => return ZKC_BAD_ARGUMENTS,
        };

        static IS_INSTALLED: std::sync::OnceLock<bool> = std::sync::OnceLock::new();
        if !IS_INSTALLED.get_or_init(|| log::set_logger(&LOGGER).is_ok()) {
            return ZKC_INVALID_STATE;
        }

        let sink = told.map(|callback| LogSink { callback, data });
        log::set_max_level(if sink.is_some() { filter } else { log::LevelFilter::Off });
        let Ok(mut current) = LOGGER.sink.write() else { return ZKC_INVALID_STATE };
        let previous = std::mem::replace(&mut *current, sink);
        // Release the lock before freeing the old user data, because its drop function may be slow.
        std::mem::drop(current);
        std::mem::drop(previous);
        ZKC_OK
    })
}
