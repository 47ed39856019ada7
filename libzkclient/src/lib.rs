//! A blocking and `async` client for ZooKeeper and compatible servers.
//!
//! ```
//! # let (doc, _) = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/doctest.rs"));
//! # let servers = doc.servers.as_str();
//! use zkclient::recipes::{FOREVER, Lock};
//! use zkclient::{Client, Mode};
//!
//! // `servers` is a list such as "zk1:2181,zk2:2181,zk3:2181".
//! let client = Client::connect_to(servers)?;
//! client.create("/greeting", b"hello", Mode::Persistent)?;
//! assert_eq!(client.read("/greeting")?, b"hello");
//!
//! // One process at a time gets past this line, until it drops `held` or dies.
//! let held = Lock::new(&client, "/locks/greeting").hold(FOREVER)?;
//! client.write("/greeting", "hello again")?;
//! drop(held);
//! client.close()?;
//! # Ok::<(), zkclient::Error>(())
//! ```
//!
//! | To | See |
//! |---|---|
//! | read and write znodes | [`Client`] |
//! | do the same in `async` code, with any runtime | [`AsyncClient`] |
//! | set timeouts, TLS and SASL | [`Settings`], [`ClientBuilder`] |
//! | watch for changes | [`Watcher`], [`EventKind`], [`Events`] |
//! | use locks, elections, queues, barriers, counters and caches | [`recipes`] |
//! | change several znodes at once | [`Client::commit`] |
//! | restrict access | [`ClientBuilder::default_acl`], [`Client::create_with`], [`Acl`] |
//! | handle failures | [`Error`], [`Code`] |
//! | use callbacks, or an event loop without threads | [`Client::start`], [`calls`], [`Driver`] |
//!
//! A client reconnects automatically and keeps its session and watches. It is thread-safe, and
//! clones share the session. The library logs through the `log` crate.
#![deny(missing_docs)]
#![deny(unsafe_code)]

// `Client` is the Rust API, and the C API (`ffi`) is built on it. The drop-in replacement for
// ZooKeeper's C client (`compat`) uses `handle` directly. A call from C takes this path to the
// socket and back:
//
// caller -> ffi -----------> calls, client -> handle -> session -----> transport -> socket
//           checks, copies,  encoding,        lock      xid, frame     written by the caller if
//           catches panics   chroot                                    idle, else by the reactor
//
// callback <- dispatch <- client <- session <----------- handle <- reactor <- socket
//             one lane    decodes   matches replies      reads     polls
//             per handle            first in, first out
//
// Blocking calls bypass `dispatch`, because the reactor thread wakes the caller directly. `session`
// implements the protocol without sockets or clocks. One `reactor` serves many handles, either on a
// library thread (`worker`) or in the caller's own event loop (`driver`).
//
// A module may use only the modules that are declared above it.

mod error;
mod state;
#[doc(hidden)]
pub mod session;
#[doc(hidden)]
pub mod coordination;
mod runtime;
mod api;
#[cfg(feature = "capi")]
#[allow(non_camel_case_types)]
#[allow(missing_docs, reason = "the C headers document this API")]
pub mod ffi;
#[cfg(feature = "compat")]
#[allow(missing_docs, reason = "this implements ZooKeeper's C API")]
pub mod compat;

#[doc(inline)]
pub use api::{calls, multi, recipes};

// These modules are public only for tools and tests. Applications should use the re-exports below.
#[doc(hidden)]
pub use runtime::{security, transport};
#[doc(hidden)]
pub use session::hosts;

#[doc(inline)]
pub use api::call::{Call, Encode};
#[doc(inline)]
pub use api::calls::{AddWatchMode, Data, Mode, WatcherType};
#[doc(inline)]
pub use api::client::{Client, ClientBuilder, Settings, Watcher, WeakClient};
#[doc(inline)]
pub use api::convenience::{ANY_VERSION, NO_WATCH, WATCH};
#[doc(inline)]
pub use api::driver::Driver;
#[doc(inline)]
pub use api::future::{AsyncClient, Events, Reply, UNREAD_EVENTS_MAX};
#[doc(inline)]
pub use error::{Error, Result};
#[doc(inline)]
pub use runtime::security::{Sasl, Source, Tls};
#[doc(inline)]
pub use session::{Counters, Identity, Stats, Ticket};
#[doc(inline)]
pub use state::{EventKind, State, WatchEvent};
#[doc(inline)]
pub use zk_wire::header::ReplyHeader;
#[doc(inline)]
pub use zk_wire::request::ReconfigRequest;
#[doc(inline)]
pub use zk_wire::{Acl, Code, DecodeError, Id, Op, Stat, Zxid, perms};

/// Compiles the programs in the README and in the manual. The manual's page is included through a
/// symbolic link, so that `cargo package` copies it into the crate.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
#[doc = include_str!("../doctest-manual.txt")]
struct Manual;
