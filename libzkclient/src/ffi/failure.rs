//! The text of the last failure of each thread.
//!
//! The text is in a fixed buffer, so that a thread of the caller has nothing to free when it ends.

use std::cell::{Cell, RefCell};
use std::ffi::c_char;

use super::codes;
use crate::api::client::Client;
use crate::error::Error;

/// Bytes of the text with its NUL; a longer text is cut.
const TEXT_BYTES_MAX: usize = 1024;

thread_local! {
    static MESSAGE: RefCell<[u8; TEXT_BYTES_MAX]> = const { RefCell::new([0; TEXT_BYTES_MAX]) };
    /// The code that the running call has recorded a text for; 0 for none.
    static RECORDED_CODE: Cell<i32> = const { Cell::new(0) };
}

/// Records the text of a failure, and returns its code.
pub(super) fn record(code: i32, text: &str) -> i32 {
    let text = cut(text, TEXT_BYTES_MAX - 1).as_bytes();
    MESSAGE.with_borrow_mut(|buffer| {
        buffer[..text.len()].copy_from_slice(text);
        buffer[text.len()] = 0;
    });
    RECORDED_CODE.set(code);
    code
}

/// Records an error, and returns its code.
pub(super) fn fail(error: &Error) -> i32 {
    record(error.code().0, &error.to_string())
}

/// Records an error of a client with its likely cause, and returns its code.
pub(super) fn fail_of(client: &Client, error: &Error) -> i32 {
    record(error.code().0, &client.explain(error))
}

/// Runs a call. If it fails without recording a text, records the text of its code, so that the
/// text of an earlier call never passes for its own. Callbacks may nest calls.
pub(super) fn recorded(call: impl FnOnce() -> i32) -> i32 {
    let outer_code = RECORDED_CODE.replace(0);
    let code = call();
    if code >= 0 {
        RECORDED_CODE.set(outer_code);
    } else if RECORDED_CODE.get() != code {
        record(code, &codes::text(code).to_string_lossy());
    }
    code
}

/// The longest start of a text that has at most `bytes_max` bytes and is valid UTF-8.
pub(super) fn cut(text: &str, bytes_max: usize) -> &str {
    let end = (0..=bytes_max.min(text.len())).rfind(|end| text.is_char_boundary(*end));
    &text[..end.unwrap_or(0)]
}

/// The reason why the last failed call of this thread has failed, with the values involved: which
/// option is wrong, why no server was reached. Never NULL; "" before the first failure. A call that
/// succeeds leaves it alone. The text belongs to the thread, and changes with its next failure. In
/// a completion use `zkc_result_message`.
#[unsafe(no_mangle)]
pub extern "C" fn zkc_last_error() -> *const c_char {
    MESSAGE.with(|buffer| buffer.as_ptr().cast_const().cast())
}
