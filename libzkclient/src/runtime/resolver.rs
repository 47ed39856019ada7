//! Resolves server host names outside the reactor's thread.
//!
//! Names are resolved on short-lived threads, because the system resolver may block for a long
//! time. If a lookup fails, the host keeps its previous addresses, because a DNS outage does not
//! mean that the servers are down.

use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::runtime::sync::{Condvar, Mutex};
use crate::runtime::threads;
use crate::session::hosts::HostPort;

/// The maximum number of names that one lookup resolves at once. The others wait for a free thread.
const THREADS_MAX: usize = 8;

/// How long a lookup waits for all names before it reports partial results. Without this delay,
/// clients would favor the server whose name resolves first.
const PARTIAL_RESULT_DELAY: Duration = Duration::from_millis(500);

const NOT_POISONED: &str = "the lookup lock should not be poisoned";

/// A server from the connection string, with its resolved addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolvedServer {
    /// The host and port as written in the connection string.
    pub host: HostPort,
    /// The result of the last successful lookup, or an empty list if there was none.
    pub addresses: Vec<SocketAddr>,
}

impl ResolvedServer {
    /// Creates an entry that is unresolved, unless the host is a literal IP address.
    pub fn new(host: HostPort) -> ResolvedServer {
        let addresses = host.address().into_iter().collect();
        ResolvedServer { host, addresses }
    }

    /// Resolves the host name. On failure, this logs a warning and keeps the known addresses.
    #[cfg(any(feature = "compat", test))]
    pub(crate) fn look_up(&mut self) -> io::Result<()> {
        self.addresses = system_lookup(&self.host)
            .inspect_err(|error| log::warn!("{}", self.describe_failure(error)))?;
        Ok(())
    }

    fn describe_failure(&self, error: &io::Error) -> String {
        let count = self.addresses.len();
        format!("servers: {} was not found, keeping {count} known addresses: {error}", self.host)
    }
}

/// Resolves a host with the system's resolver, which may block.
pub(crate) fn system_lookup(host: &HostPort) -> io::Result<Vec<SocketAddr>> {
    Ok((host.host.as_str(), host.port).to_socket_addrs()?.collect())
}

/// Returns the addresses of all servers, in list order.
pub fn addresses(servers: &[ResolvedServer]) -> Vec<SocketAddr> {
    servers.iter().flat_map(|server| server.addresses.iter().copied()).collect()
}

/// Returns whether any server is specified by name rather than by IP address.
pub fn has_names(servers: &[ResolvedServer]) -> bool {
    servers.iter().any(|server| server.host.address().is_none())
}

/// The results of a lookup so far.
#[derive(Clone)]
pub(crate) struct LookupProgress {
    /// All servers. A server keeps its previous addresses if its lookup is pending or has failed.
    pub servers: Vec<ResolvedServer>,
    /// A log message for each name that has failed.
    pub warnings: Vec<String>,
    /// The number of names that have neither been resolved nor failed.
    pub unfinished_count: usize,
}

/// The state that the threads of one lookup share.
struct ConcurrentLookup<R> {
    resolve: R,
    /// The names that no thread has started on, each with its index in the server list.
    unclaimed: Mutex<std::vec::IntoIter<(usize, HostPort)>>,
    progress: Mutex<LookupProgress>,
    progressed: Condvar,
}

impl<R: Fn(&HostPort) -> io::Result<Vec<SocketAddr>>> ConcurrentLookup<R> {
    fn resolve_unclaimed(&self) {
        loop {
            let next = self.unclaimed.lock().expect(NOT_POISONED).next();
            let Some((index, host)) = next else { return };
            let result = (self.resolve)(&host);

            let mut progress = self.progress.lock().expect(NOT_POISONED);
            match result {
                Ok(addresses) => progress.servers[index].addresses = addresses,
                Err(error) => {
                    let warning = progress.servers[index].describe_failure(&error);
                    progress.warnings.push(warning);
                }
            }
            progress.unfinished_count -= 1;
            self.progressed.notify_one();
        }
    }

    fn report_until_finished(&self, report: impl Fn(LookupProgress)) {
        let first_report = Instant::now() + PARTIAL_RESULT_DELAY;
        let mut progress = self.progress.lock().expect(NOT_POISONED);
        while progress.unfinished_count > 0
            && let Some(remaining) = first_report.checked_duration_since(Instant::now())
        {
            progress = self.progressed.wait_timeout(progress, remaining).expect(NOT_POISONED).0;
        }
        report(progress.clone());
        while progress.unfinished_count > 0 {
            progress = self.progressed.wait(progress).expect(NOT_POISONED);
            report(progress.clone());
        }
    }
}

/// Resolves the host names concurrently, and blocks until all have finished.
///
/// `report` receives the complete result last. If some names are slow, it receives partial results
/// before that.
pub(crate) fn look_up_concurrently(
    servers: Vec<ResolvedServer>,
    resolve: impl Fn(&HostPort) -> io::Result<Vec<SocketAddr>> + Send + Sync + 'static,
    report: impl Fn(LookupProgress),
) {
    let hosts = servers.iter().map(|server| server.host.clone()).enumerate();
    let names: Vec<_> = hosts.filter(|(_, host)| host.address().is_none()).collect();
    // A single server cannot delay any other, so it needs no further thread.
    let thread_count = if servers.len() > 1 { names.len().min(THREADS_MAX) } else { 0 };
    let progress = LookupProgress { servers, warnings: Vec::new(), unfinished_count: names.len() };
    let lookup = Arc::new(ConcurrentLookup {
        resolve,
        unclaimed: Mutex::new(names.into_iter()),
        progress: Mutex::new(progress),
        progressed: Condvar::new(),
    });

    let mut has_threads = false;
    for _ in 0..thread_count {
        let lookup = lookup.clone();
        has_threads |= threads::spawn("zkc-names", move || lookup.resolve_unclaimed()).is_ok();
    }
    if !has_threads {
        lookup.resolve_unclaimed();
    }
    lookup.report_until_finished(report);
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Host names cannot contain spaces, so this name fails without a DNS query.
    const INVALID_NAME: &str = "no such name.";

    fn server(host: &str) -> ResolvedServer {
        ResolvedServer::new(HostPort { host: host.to_owned(), port: 7 })
    }

    #[test]
    fn addresses_need_no_look_up() {
        let literals = [server("127.0.0.1"), server("::1")];
        assert!(!has_names(&literals));
        assert_eq!(
            addresses(&literals),
            ["127.0.0.1:7".parse().unwrap(), "[::1]:7".parse().unwrap()]
        );
        assert!(has_names(&[server("127.0.0.1"), server("localhost")]));
    }

    /// The first name blocks until the address of the second one has been reported.
    #[test]
    fn a_slow_name_does_not_delay_the_others() {
        let address: SocketAddr = "127.0.0.9:7".parse().unwrap();
        let (release, released) = std::sync::mpsc::channel();
        let released = Mutex::new(released);
        let resolve = move |host: &HostPort| {
            if host.host == "fast" {
                return Ok(vec![address]);
            }
            let _ = released.lock().unwrap().recv_timeout(Duration::from_secs(60));
            Err(io::ErrorKind::TimedOut.into())
        };
        let reports = std::cell::RefCell::new(Vec::new());
        look_up_concurrently(vec![server("slow"), server("fast")], resolve, |progress| {
            if addresses(&progress.servers) == [address] {
                reports.borrow_mut().push((progress.unfinished_count, progress.warnings.len()));
                release.send(()).unwrap();
            }
        });
        let mut reports = reports.into_inner();
        reports.dedup();
        assert_eq!(reports, [(1, 0), (0, 1)]);
    }

    #[test]
    fn a_name_that_fails_keeps_its_addresses() {
        let last: SocketAddr = "127.0.0.9:7".parse().unwrap();
        let mut servers = [server(INVALID_NAME), server("localhost")];
        for server in &mut servers {
            server.addresses = vec![last];
        }
        assert!(servers[0].look_up().is_err());
        servers[1].look_up().unwrap();
        assert_eq!(servers[0].addresses, [last]);
        assert!(!servers[1].addresses.is_empty() && !servers[1].addresses.contains(&last));
    }
}
