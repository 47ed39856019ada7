//! Decides whether a TLS connection from the previous process would be admitted now.
//!
//! Each distinct chain is verified once. Whatever cannot be verified in time is refused.

use std::collections::{HashMap, HashSet};
use std::net::{IpAddr, SocketAddr};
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
    /// The client whose hold has limited the time for verification.
    limiting_client: Option<SocketAddr>,
    chains: HashMap<CertificateChain, Result<AdmittedClient, String>>,
    hosts: HashMap<(CertificateChain, IpAddr), Result<(), String>>,
}

impl TlsReadmission {
    pub(super) fn new(server: TlsServer, ids: ClientIdSource, checks_hosts: bool) -> Self {
        TlsReadmission {
            server,
            ids,
            lookup_time_left: checks_hosts.then_some(LOOKUPS_TIMEOUT),
            limiting_client: None,
            chains: HashMap::new(),
            hosts: HashMap::new(),
        }
    }

    /// Verifies as many of the certificates as possible before `deadline`, but leaves time for
    /// the later DNS lookups. [`Self::readmit`] refuses all other certificates.
    pub fn verify_chains<'a>(
        &mut self,
        certificates: impl Iterator<Item = &'a ClientCertificate>,
        deadline: Instant,
        limiting_client: Option<SocketAddr>,
    ) {
        self.limiting_client = limiting_client;
        let time = deadline.saturating_duration_since(Instant::now());
        let reserved = self.lookup_time_left.unwrap_or_default().min(time / 3);
        let chains_deadline = deadline - reserved;

        let mut seen = HashSet::new();
        let distinct = Vec::from_iter(certificates.filter(|each| seen.insert(&each.chain)));
        let next_index = AtomicUsize::new(0);
        let verify_some = || {
            let mut verdicts = Vec::new();
            while Instant::now() < chains_deadline
                && let Some(certificate) = distinct.get(next_index.fetch_add(1, Ordering::Relaxed))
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

        if let Some(time_left) = &mut self.lookup_time_left {
            *time_left =
                deadline.saturating_duration_since(Instant::now()).clamp(reserved, *time_left);
        }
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
        self.chains.get(&certificate.chain).cloned().unwrap_or_else(|| Err(self.explain_timeout()))
    }

    fn explain_timeout(&self) -> String {
        let client =
            self.limiting_client.map(|peer| format!(" (the shortest hold was for {peer})"));
        format!(
            "the client's certificate was not verified in time{}; a hold lasts for agent.holdMs or a \
             third of the session timeout, so raise whichever is less",
            client.unwrap_or_default()
        )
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
