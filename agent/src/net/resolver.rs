//! Resolves host names on worker threads, because the system resolver can block for many seconds.
//!
//! The threads start with the first lookup, so a server that uses only IP addresses has none.

use std::io;
use std::net::{IpAddr, SocketAddr};

use crate::settings::hosts;
use crate::worker::{ThreadPool, WakeFn};

/// The number of resolver threads. With several threads, a slow lookup does not delay the others.
const THREADS: usize = 3;

/// A host name or IP address, and a port.
pub type LookupTarget = (String, u16);

type LookupResult<K> = (K, Vec<SocketAddr>);

/// An asynchronous name resolver. A key of type `K` identifies each lookup.
#[derive(Debug)]
pub struct NameResolver<K: Send + 'static>(ThreadPool<LookupResult<K>>);

/// Parses the host as an IP address. Returns `None` if it is a host name.
pub fn parse_literal((host, port): &(String, u16)) -> Option<SocketAddr> {
    let ip: IpAddr = host.trim_start_matches('[').trim_end_matches(']').parse().ok()?;
    Some(SocketAddr::new(ip, *port))
}

/// Resolves all names, blocking on the system resolver. The result has no duplicates and follows
/// the order of `names`, with each name's IPv4 addresses first.
pub fn look_up(names: &[(String, u16)]) -> Vec<SocketAddr> {
    let mut addresses: Vec<SocketAddr> = Vec::new();
    for (host, port) in names {
        for address in hosts::look_up(host, *port) {
            if !addresses.contains(&address) {
                addresses.push(address);
            }
        }
    }
    addresses
}

impl<K: Send + 'static> NameResolver<K> {
    /// Creates a resolver that calls `wake` whenever a lookup finishes.
    pub fn new(wake: &WakeFn) -> NameResolver<K> {
        NameResolver(ThreadPool::new("resolver", THREADS, wake))
    }

    /// Starts a lookup.
    ///
    /// # Errors
    /// Fails if a worker thread cannot be started.
    pub fn start_lookup(&mut self, key: K, name: LookupTarget) -> io::Result<()> {
        self.0.run(move || (key, look_up(&[name])))
    }

    /// Takes the next finished lookup. Its address list is empty if the name could not be resolved.
    #[inline]
    pub fn next_result(&mut self) -> Option<LookupResult<K>> {
        self.0.next_result()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::UNKNOWN_HOST;

    #[test]
    fn literals_need_no_resolver() {
        let names = [("127.0.0.1".to_owned(), 1), ("[::1]".to_owned(), 2), ("::1".to_owned(), 3)];
        let text = names.map(|name| parse_literal(&name).unwrap().to_string());
        assert_eq!(text, ["127.0.0.1:1", "[::1]:2", "[::1]:3"]);
        assert!(parse_literal(&("localhost".to_owned(), 1)).is_none());
    }

    #[test]
    fn a_name_that_is_not_there_has_no_address() {
        let names = [(UNKNOWN_HOST.to_owned(), 1), ("127.0.0.1".to_owned(), 2)];
        assert_eq!(look_up(&names[..1]), []);
        assert_eq!(look_up(&names).len(), 1, "the other host should still be resolved");
    }
}
