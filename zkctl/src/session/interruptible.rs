//! The library's client, with blocking calls that an interrupt ends.
//!
//! The methods have the names and arguments of the client's own; all others are reached through
//! `Deref`. An interrupted call returns `Error::Cancelled`, and the session continues.

use std::sync::mpsc::channel;

use zk_wire::request::ReconfigRequest;
use zk_wire::{Acl, Stat};
use zkclient::call::{Call, Encode};
use zkclient::calls::{self, AddWatchMode, Data, Mode, WatcherType};
use zkclient::multi::{self, Outcome, Write};
use zkclient::{Client, Error, Result, Watcher};

use crate::base::interrupt;

/// A client whose calls end at an interrupt.
pub struct Interruptible(pub Client);

impl std::ops::Deref for Interruptible {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.0
    }
}

impl Interruptible {
    /// Without a `watcher`, a call that sets a watch uses the session's default one.
    fn call<R: Send + 'static>(
        &self,
        call: Call<'_, R, impl Encode>,
        watcher: Option<Watcher>,
    ) -> Result<R> {
        if !interrupt::is_armed() {
            return match watcher {
                None => self.0.run(call),
                watcher => self.0.run_watching(call, watcher),
            };
        }
        interrupt::check().map_err(|_| Error::Cancelled { maybe_executed: false })?;
        let (done, result) = channel();
        // The receiver is gone after an interrupt.
        let then = move |answer| drop(done.send(answer));
        let ticket = match watcher {
            None => self.0.start(call, then)?,
            watcher => self.0.start_with(call, watcher, self.0.call_timeout_ms(), then)?,
        };
        match interrupt::receive(&result) {
            Ok(answer) => answer.unwrap_or(Err(Error::Closing)),
            Err(_) => {
                // A request that was not sent yet is now never sent. The completion follows at once.
                self.0.cancel(ticket)?;
                result.recv().unwrap_or(Err(Error::Closing))
            }
        }
    }

    /// A call that changes nothing, so that it does not matter whether it was executed.
    fn read<R: Send + 'static>(
        &self,
        call: Call<'_, R, impl Encode>,
        watcher: Option<Watcher>,
    ) -> Result<R> {
        self.call(call, watcher).map_err(|error| match error {
            Error::Cancelled { .. } => Error::Cancelled { maybe_executed: false },
            error => error,
        })
    }

    /// For calls that the library offers only as blocking ones.
    fn aside(&self, call: impl FnOnce(Client) -> Result<()> + Send + 'static) -> Result<()> {
        let client = self.0.clone();
        interrupt::aside(|| call(client)).unwrap_or(Err(Error::Cancelled { maybe_executed: true }))
    }

    pub fn create_with(
        &self,
        path: &str,
        data: Option<&[u8]>,
        acl: &[Acl],
        mode: Mode,
    ) -> Result<(String, Stat)> {
        self.call(calls::create(path, data, acl, mode), None)
    }

    pub fn delete(&self, path: &str, version: i32) -> Result<()> {
        self.call(calls::delete(path, version), None)
    }

    pub fn set(&self, path: &str, data: Option<&[u8]>, version: i32) -> Result<Stat> {
        self.call(calls::set(path, data, version), None)
    }

    pub fn set_acl(&self, path: &str, acl: &[Acl], version: i32) -> Result<Stat> {
        self.call(calls::set_acl(path, acl, version), None)
    }

    pub fn multi(&self, writes: &[Write<'_>]) -> Result<Vec<Outcome>> {
        multi::check_writes(&self.0, writes)?;
        self.call(multi::multi(writes), None)
    }

    pub fn reconfig(&self, request: &ReconfigRequest<'_>) -> Result<Data> {
        self.call(calls::reconfig(request), None)
    }

    pub fn exists(&self, path: &str, watch: bool) -> Result<Stat> {
        self.read(calls::exists(path, watch), None)
    }

    pub fn exists_w(&self, path: &str, watcher: Watcher) -> Result<Stat> {
        self.read(calls::exists(path, true), Some(watcher))
    }

    pub fn get(&self, path: &str, watch: bool) -> Result<Data> {
        self.read(calls::get(path, watch), None)
    }

    pub fn get_w(&self, path: &str, watcher: Watcher) -> Result<Data> {
        self.read(calls::get(path, true), Some(watcher))
    }

    pub fn get_acl(&self, path: &str) -> Result<(Vec<Acl>, Stat)> {
        self.read(calls::get_acl(path), None)
    }

    pub fn children2(&self, path: &str, watch: bool) -> Result<(Vec<String>, Stat)> {
        self.read(calls::children2(path, watch), None)
    }

    pub fn children_w(&self, path: &str, watcher: Watcher) -> Result<Vec<String>> {
        self.read(calls::children(path, true), Some(watcher))
    }

    pub fn sync(&self, path: &str) -> Result<()> {
        self.read(calls::sync(path), None)
    }

    pub fn ephemerals(&self, prefix: &str) -> Result<Vec<String>> {
        self.read(calls::ephemerals(prefix), None)
    }

    pub fn all_children_number(&self, path: &str) -> Result<i32> {
        self.read(calls::all_children_number(path), None)
    }

    pub fn who_am_i(&self) -> Result<Vec<(String, String)>> {
        self.read(calls::who_am_i(), None)
    }

    pub fn add_watch(&self, path: &str, mode: AddWatchMode) -> Result<()> {
        self.read(calls::add_watch(path, mode), None)
    }

    pub fn watch(&self, path: &str, mode: AddWatchMode, watcher: Watcher) -> Result<()> {
        self.read(calls::add_watch(path, mode), Some(watcher))
    }

    pub fn unwatch(&self, path: &str, mode: AddWatchMode, watcher: &Watcher) -> Result<()> {
        let (path, watcher) = (path.to_owned(), watcher.clone());
        self.aside(move |client| client.unwatch(&path, mode, &watcher))
    }

    pub fn remove_watches(&self, path: &str, kind: WatcherType) -> Result<()> {
        let path = path.to_owned();
        self.aside(move |client| client.remove_watches(&path, kind))
    }

    pub fn auth(&self, scheme: &str, credential: &[u8]) -> Result<()> {
        let (scheme, credential) = (scheme.to_owned(), credential.to_owned());
        self.aside(move |client| client.auth(&scheme, &credential))
    }
}
