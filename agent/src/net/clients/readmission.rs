//! Decides whether a TLS connection from the previous process would be admitted now.
//!
//! Each distinct chain is verified once. A chain that cannot be verified within its own client's
//! hold is refused, and the holds of other clients play no part in that.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use zk_secure::identity::ClientIdSource;
use zk_secure::tls::{AdmittedClient, CertificateChain, SavedTlsStream, TlsServer, TlsStream};

use super::client_certificates::ClientCertificate;
use super::hostname_verification::verify_before;

/// The total time for which startup waits for DNS lookups of the names in clients' certificates.
const LOOKUPS_TIMEOUT: Duration = Duration::from_millis(250);
/// The maximum number of threads that verify chains, including the calling thread.
const THREADS_MAX: usize = 8;
/// The number of chains for which an additional thread is worthwhile.
const CHAINS_PER_THREAD: usize = 64;
const NOT_VERIFIED: &str = "the client's certificate was not verified in time; its hold lasts for \
                            agent.holdMs or a third of its session timeout, so raise whichever is \
                            less";

/// The TLS state of a connection while it is handed over.
#[derive(Debug, PartialEq, Eq)]
pub struct SavedClientTls {
    pub stream: SavedTlsStream,
    pub certificate: Option<Arc<ClientCertificate>>,
}

/// The TLS state of a connection that has passed all checks.
#[derive(Debug)]
pub struct ReadmittedTls {
    pub(super) stream: TlsStream,
    pub(super) certificate: Option<Arc<ClientCertificate>>,
}

/// Applies the checks of a handshake to saved connections.
pub struct TlsReadmission {
    server: TlsServer,
    ids: ClientIdSource,
    /// The time left for DNS lookups, or `None` if host names are not verified.
    lookup_time_left: Option<Duration>,
    chains: HashMap<CertificateChain, Result<AdmittedClient, String>>,
    hosts: HashMap<(CertificateChain, IpAddr), Result<(), String>>,
}

impl TlsReadmission {
    pub(super) fn new(server: TlsServer, ids: ClientIdSource, checks_hosts: bool) -> Self {
        TlsReadmission {
            server,
            ids,
            lookup_time_left: checks_hosts.then_some(LOOKUPS_TIMEOUT),
            chains: HashMap::new(),
            hosts: HashMap::new(),
        }
    }

    /// Verifies the certificates, each of which comes with the milliseconds left of its client's
    /// hold. [`Self::readmit`] refuses the certificates for which the time has run out.
    pub fn verify_chains<'a>(&mut self, holds: impl Iterator<Item = (&'a ClientCertificate, i64)>) {
        let started = Instant::now();
        let mut distinct = schedule(holds, self.lookup_time_left.unwrap_or_default());
        let mut seen = HashSet::new();
        distinct.retain(|(certificate, _)| seen.insert(&certificate.chain));

        let next_index = AtomicUsize::new(0);
        let take_next = || distinct.get(next_index.fetch_add(1, Ordering::Relaxed));
        let verify_some = || {
            let mut verdicts = Vec::new();
            while let Some((certificate, time_limit)) = take_next()
                && started.elapsed() < *time_limit
            {
                verdicts.push((certificate.chain.clone(), self.verify_chain(certificate)));
            }
            verdicts
        };

        let cpus = thread::available_parallelism().map_or(1, usize::from);
        let threads = distinct.len().div_ceil(CHAINS_PER_THREAD).min(cpus).min(THREADS_MAX);
        let verdicts = thread::scope(|scope| {
            // If a thread cannot be started, the others do its share.
            let spawn = |_| {
                let builder = thread::Builder::new().name("tls-readmit".to_owned());
                builder.spawn_scoped(scope, verify_some).ok()
            };
            let others = Vec::from_iter((1..threads).filter_map(spawn));
            let mut verdicts = verify_some();
            for other in others {
                verdicts.extend(other.join().expect("a panic aborts the process"));
            }
            verdicts
        });
        self.chains.extend(verdicts);
    }

    /// Continues the TLS connection of the client at `peer`.
    ///
    /// # Errors
    /// Returns the reason why a new connection with the same properties would be refused, or would
    /// get another identity.
    pub fn readmit(
        &mut self,
        saved: SavedClientTls,
        peer: IpAddr,
    ) -> Result<ReadmittedTls, String> {
        let SavedClientTls { stream, certificate } = saved;
        let client = self.check_chain(certificate.as_deref())?;
        if let Some(certificate) = &certificate {
            self.check_host(&certificate.chain, peer)?;
        }
        let stream = self.server.adopt(stream, &client).map_err(|error| error.to_string())?;
        Ok(ReadmittedTls { stream, certificate })
    }

    fn check_chain(
        &self,
        certificate: Option<&ClientCertificate>,
    ) -> Result<AdmittedClient, String> {
        let Some(certificate) = certificate else {
            return self.admit(CertificateChain::default());
        };
        self.chains.get(&certificate.chain).cloned().unwrap_or_else(|| Err(NOT_VERIFIED.to_owned()))
    }

    fn verify_chain(&self, certificate: &ClientCertificate) -> Result<AdmittedClient, String> {
        let client = self.admit(certificate.chain.clone())?;
        if self.ids.extract_id(&certificate.chain[0]).ok() != certificate.id {
            return Err("the client's certificate now gives it another identity".to_owned());
        }
        Ok(client)
    }

    fn admit(&self, chain: CertificateChain) -> Result<AdmittedClient, String> {
        self.server.admit(chain).map_err(|error| error.to_string())
    }

    fn check_host(&mut self, chain: &CertificateChain, peer: IpAddr) -> Result<(), String> {
        let Some(time_left) = &mut self.lookup_time_left else { return Ok(()) };
        let verdict = self.hosts.entry((chain.clone(), peer)).or_insert_with(|| {
            let deadline = Instant::now() + *time_left;
            let verdict = verify_before(&chain[0], peer, deadline);
            *time_left = deadline.saturating_duration_since(Instant::now());
            verdict
        });
        verdict.clone()
    }
}

/// Returns the order in which to verify certificates, and the time after which each is skipped.
///
/// A third of a hold remains for adopting the connection and finding the leader, and some more for
/// `lookups`. The longest holds come first, so later work never outlasts a verified client's hold.
fn schedule<C>(holds: impl Iterator<Item = (C, i64)>, lookups: Duration) -> Vec<(C, Duration)> {
    let mut limits = Vec::from_iter(holds.map(|(certificate, hold_ms)| {
        let time = Duration::from_millis(hold_ms.max(0) as u64) * 2 / 3;
        (certificate, time - lookups.min(time / 3))
    }));
    limits.sort_by_key(|(_, time)| Reverse(*time));
    limits
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_hold_limits_only_its_own_certificate() {
        let limits_ms = |lookups| {
            let holds = [("short", 900), ("long", 3000), ("expired", -5)];
            let limits = schedule(holds.into_iter(), lookups);
            Vec::from_iter(limits.into_iter().map(|(name, time)| (name, time.as_millis())))
        };
        assert_eq!(limits_ms(Duration::ZERO), [("long", 2000), ("short", 600), ("expired", 0)]);
        assert_eq!(limits_ms(LOOKUPS_TIMEOUT), [("long", 1750), ("short", 400), ("expired", 0)]);
    }
}
