//! Defines [`Call`], which represents an operation as a value, and translates paths for the chroot.

use std::borrow::Cow;

use zk_wire::Op;

use crate::error::Result;
use crate::session::WatchWish;
use crate::session::watches::WatchKind;

/// A function that encodes a request body.
///
/// It receives the output buffer, the path including the chroot, and the chroot itself.
pub trait Encode: FnOnce(&mut Vec<u8>, &str, &str) {}

impl<E: FnOnce(&mut Vec<u8>, &str, &str)> Encode for E {}

/// Decodes the body of a reply. The second argument is the chroot.
pub(crate) type Decode<R> = fn(&[u8], &str) -> Result<R>;

/// An operation with its arguments, ready to be passed to `Client::run` or `Client::start`.
///
/// `R` is the type of the result, and `E` encodes the request body.
pub struct Call<'a, R, E> {
    pub(crate) op: Op,
    pub(crate) path: Option<&'a str>,
    /// Whether the server appends a sequence number to the path.
    pub(crate) sequential: bool,
    /// Whether the path ignores the chroot.
    pub(crate) absolute: bool,
    pub(crate) encode: E,
    pub(crate) decode: Decode<R>,
    pub(crate) watch_kind: Option<WatchWish>,
    /// Whether the request asks for a watch.
    pub(crate) sets_watch: bool,
    /// The kinds of watches that the request removes.
    pub(crate) removed_watches: &'static [WatchKind],
}

impl<'a, R, E: Encode> Call<'a, R, E> {
    /// Builds a call that sets no watch. `path` is relative to the chroot.
    pub(crate) fn new(op: Op, path: Option<&'a str>, encode: E, decode: Decode<R>) -> Self {
        Call {
            op,
            path,
            sequential: false,
            absolute: false,
            encode,
            decode,
            watch_kind: None,
            sets_watch: false,
            removed_watches: &[],
        }
    }
}

/// Converts a client path to a server path by prepending the chroot.
pub fn join<'a>(chroot: &str, path: &'a str) -> Cow<'a, str> {
    match (chroot, path) {
        ("", path) => Cow::Borrowed(path),
        (chroot, "/") => Cow::Owned(chroot.to_owned()),
        (chroot, path) => Cow::Owned(format!("{chroot}{path}")),
    }
}

/// Converts a server path to a client path by removing the chroot.
pub fn strip(chroot: &str, path: String) -> String {
    if chroot.is_empty() {
        return path;
    }
    match path.strip_prefix(chroot) {
        Some("") => "/".to_owned(),
        Some(rest) if rest.starts_with('/') => rest.to_owned(),
        // The path is outside the chroot, for example `/zookeeper/config`.
        _ => path,
    }
}
