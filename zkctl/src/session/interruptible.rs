//! Runs blocking calls of the client library so that an interrupt ends them.
//!
//! An interrupted call returns `Error::Cancelled`, and the session continues.

use std::sync::mpsc::channel;

use zkclient::call::{Call, Encode};
use zkclient::{Client, Error, Result, Watcher};

use crate::base::interrupt;

/// Runs a call that changes data. After an interrupt, the server may still execute it.
pub fn write<R: Send + 'static>(client: &Client, call: Call<'_, R, impl Encode>) -> Result<R> {
    run(client, call, None)
}

/// Without a `watcher`, a call that sets a watch uses the session's default one.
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
            // A request that was not sent yet is now never sent. The completion follows at once.
            client.cancel(ticket)?;
            receiver.recv().unwrap_or(Err(Error::Closing))
        }
    }
}

/// Runs a call that changes no data, so it does not matter whether it was executed.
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

/// Runs a call on another thread, because the library offers it only in a blocking form.
pub fn aside(
    client: &Client,
    call: impl FnOnce(Client) -> Result<()> + Send + 'static,
) -> Result<()> {
    let client = client.clone();
    interrupt::aside(|| call(client)).unwrap_or(Err(Error::Cancelled { maybe_executed: true }))
}
