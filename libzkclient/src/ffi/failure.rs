//! Stores each thread's most recent error message for `zkc_last_error`.
//!
//! The message is kept in a fixed-size buffer, so nothing needs to be freed when a thread exits.

use std::cell::{Cell, RefCell};
use std::ffi::{CStr, c_char};

use super::codes;
use crate::api::client::Client;
use crate::error::Error;

/// The maximum message size, including the NUL terminator. Longer messages are truncated.
const TEXT_BYTES_MAX: usize = 1024;

thread_local! {
    static MESSAGE: RefCell<[u8; TEXT_BYTES_MAX]> = const { RefCell::new([0; TEXT_BYTES_MAX]) };
    /// The code for which the current call has recorded a message, or 0 if it has recorded none.
    static RECORDED_CODE: Cell<i32> = const { Cell::new(0) };
}

/// Stores `text` as this thread's last error message, and returns `code`.
pub(super) fn record_message(code: i32, text: &str) -> i32 {
    let text = truncate(text, TEXT_BYTES_MAX - 1).as_bytes();
    MESSAGE.with_borrow_mut(|buffer| {
        buffer[..text.len()].copy_from_slice(text);
        buffer[text.len()] = 0;
    });
    RECORDED_CODE.set(code);
    code
}

/// Puts the step that failed before the message that the current call has recorded for `code`.
pub(super) fn record_failed_step(code: i32, step: &str) -> i32 {
    let text = MESSAGE.with_borrow(|buffer| {
        let reason = CStr::from_bytes_until_nul(buffer).expect("the message is terminated");
        format!("{step}: {}", reason.to_string_lossy())
    });
    record_message(code, &text)
}

/// Records an error, and returns its code.
pub(super) fn record_error(error: &Error) -> i32 {
    record_message(error.code().0, &error.to_string())
}

/// Records an error together with the client's diagnosis of its cause, and returns its code.
pub(super) fn record_client_error(client: &Client, error: &Error) -> i32 {
    record_message(error.code().0, &client.explain(error))
}

/// Runs `call`, and makes sure that a failure leaves an error message.
///
/// If the call fails without recording a message, the generic description of its code is recorded,
/// so that `zkc_last_error` never describes an earlier call. Calls can be nested through callbacks.
pub(super) fn with_last_error(call: impl FnOnce() -> i32) -> i32 {
    let outer_code = RECORDED_CODE.replace(0);
    let code = call();
    if code >= 0 {
        RECORDED_CODE.set(outer_code);
    } else if RECORDED_CODE.get() != code {
        record_message(code, &codes::description(code).to_string_lossy());
    }
    code
}

/// Truncates `text` to at most `bytes_max` bytes without splitting a character.
pub(super) fn truncate(text: &str, bytes_max: usize) -> &str {
    &text[..text.floor_char_boundary(bytes_max)]
}

/// Returns a detailed message for the most recent failed call on this thread. For example, it names
/// the invalid option or explains why no server could be reached.
///
/// The string is never NULL, and is empty until a call fails. It is thread-local and stays
/// unchanged until the thread's next failure. In a completion, use `zkc_result_message` instead.
#[unsafe(no_mangle)]
pub extern "C" fn zkc_last_error() -> *const c_char {
    MESSAGE.with(|buffer| buffer.as_ptr().cast_const().cast())
}
