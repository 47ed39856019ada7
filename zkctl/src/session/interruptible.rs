//! Runs client library calls so that an interrupt can cancel them.
//!
//! An interrupted call returns `Error::Cancelled`, and the session remains usable.

use std::sync::mpsc::channel;

use zkclient::{Call, Encode};
use zkclient::{Client, Error, Result, Watcher};

use crate::base::interrupt;

/// Runs a call that changes data. After an interrupt, the server may still execute it.
pub fn write<R: Send + 'static>(client: &Client, call: Call<'_, R, impl Encode>) -> Result<R> {
    run(client, call, None)
}

/// Runs a call until it completes or is interrupted. If the call sets a watch and `watcher` is
/// `None`, the session's default watcher is used.
fn run<R: Send + 'static>(
    client: &Client,
    call: Call<'_, R, impl Encode>,
    watcher: Option<Watcher>,
) -> Result<R> {
    if !interrupt::is_armed() {
        return match watcher {
            None => client.run(call),
            watcher => client.run_watching(call, watcher),
        };
    }

    interrupt::check().map_err(|_| Error::Cancelled { maybe_executed: false })?;
    let (sender, receiver) = channel();
    let on_reply = move |reply| {
        // Sending fails if the caller was interrupted and has dropped the receiver.
        let _ = sender.send(reply);
    };
    let ticket = match watcher {
        None => client.start(call, on_reply)?,
        watcher => client.start_with(call, watcher, client.call_timeout_ms(), on_reply)?,
    };

    match interrupt::receive(&receiver) {
        Ok(reply) => reply.unwrap_or(Err(Error::Closing)),
        Err(_) => {
            // Canceling keeps a queued request from being sent, and completes the call immediately.
            client.cancel(ticket)?;
            receiver.recv().unwrap_or(Err(Error::Closing))
        }
    }
}

/// Runs a read-only call. An interrupted read has no effect, so it is reported as not executed.
pub fn read<R: Send + 'static>(
    client: &Client,
    call: Call<'_, R, impl Encode>,
    watcher: Option<Watcher>,
) -> Result<R> {
    run(client, call, watcher).map_err(|error| match error {
        Error::Cancelled { .. } => Error::Cancelled { maybe_executed: false },
        error => error,
    })
}

/// Runs a call that the library offers only in blocking form, using another thread if necessary.
pub fn run_blocking(
    client: &Client,
    call: impl FnOnce(Client) -> Result<()> + Send + 'static,
) -> Result<()> {
    let client = client.clone();
    interrupt::run_blocking(|| call(client))
        .unwrap_or(Err(Error::Cancelled { maybe_executed: true }))
}
