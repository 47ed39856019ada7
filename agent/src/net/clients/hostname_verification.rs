//! Implements `ssl.clientHostnameVerification`, which requires a client to connect from a host
//! named in its certificate.
//!
//! A matching IP address in the certificate is accepted immediately. Host names are resolved on
//! separate threads, so that a slow name server does not delay other handshakes. Reverse lookups
//! are never used, because the owner of an address controls their result.

use std::net::IpAddr;
use std::sync::mpsc;
use std::time::Instant;

use zk_secure::certificate::{self, CertificateInfo, printable};

use crate::net::clients::conn::ClientConnection;
use crate::settings::hosts;
use crate::worker::{ThreadPool, WakeFn};

const THREAD_NAME: &str = "client-names";
const THREADS: usize = 4;
/// The maximum number of names resolved for one certificate. Additional names are ignored.
const NAMES_MAX: usize = 8;
/// The maximum number of clients waiting for DNS lookups. Additional clients are refused.
const WAITING_MAX: usize = 1024;

/// The result of verifying one client's host name.
#[derive(Debug)]
pub(super) struct HostnameVerdict {
    pub slot: u32,
    pub generation: u32,
    pub result: Result<(), String>,
}

/// Verifies clients' host names on a thread pool.
#[derive(Debug)]
pub(super) struct HostnameVerifier {
    pub is_enabled: bool,
    workers: ThreadPool<HostnameVerdict>,
}

impl HostnameVerifier {
    pub fn new(is_enabled: bool, wake: &WakeFn) -> HostnameVerifier {
        HostnameVerifier { is_enabled, workers: ThreadPool::new(THREAD_NAME, THREADS, wake) }
    }

    /// Starts verifying a client. Returns `true` if it can be admitted immediately, or `false` if
    /// [`HostnameVerifier::next_verdict`] will return the result later.
    ///
    /// # Errors
    /// Returns the reason for refusing the client.
    pub fn check(&mut self, slot: u32, conn: &mut ClientConnection) -> Result<bool, String> {
        if !self.is_enabled {
            return Ok(true);
        }
        let Some(leaf) = conn.owner.stream().and_then(|stream| stream.certificate()) else {
            return Ok(true);
        };
        let client_ip = conn.peer.ip();
        let generation = conn.generation;
        let Some(info) = needs_lookup(leaf, client_ip)? else { return Ok(true) };

        if self.workers.pending() >= WAITING_MAX {
            return Err(format!(
                "{WAITING_MAX} clients are already waiting for DNS lookups; add IP addresses to \
                 their certificates"
            ));
        }
        let work =
            move || HostnameVerdict { slot, generation, result: verify_names(&info, client_ip) };
        match self.workers.run(work) {
            Ok(()) => Ok(false),
            Err(error) => Err(no_thread(error)),
        }
    }

    pub fn next_verdict(&mut self) -> Option<HostnameVerdict> {
        self.workers.next_result()
    }
}

/// Verifies a client at once, and refuses it if its names are not resolved by the deadline.
pub(super) fn verify_before(
    leaf: &[u8],
    client_ip: IpAddr,
    deadline: Instant,
) -> Result<(), String> {
    let Some(info) = needs_lookup(leaf, client_ip)? else { return Ok(()) };
    let too_slow = "the names in the client's certificate were not resolved in time".to_owned();
    let time_left = deadline.saturating_duration_since(Instant::now());
    if time_left.is_zero() {
        return Err(too_slow);
    }

    let (sender, verdict) = mpsc::channel();
    let thread = std::thread::Builder::new().name(THREAD_NAME.to_owned());
    thread.spawn(move || sender.send(verify_names(&info, client_ip))).map_err(no_thread)?;
    verdict.recv_timeout(time_left).unwrap_or(Err(too_slow))
}

/// Returns the certificate's contents, or `None` if it names the client's address directly.
fn needs_lookup(leaf: &[u8], client_ip: IpAddr) -> Result<Option<CertificateInfo>, String> {
    let info = certificate::read(leaf)
        .map_err(|error| format!("cannot read the client's certificate: {error}"))?;
    let names_address = info.addresses.iter().any(|address| address.to_canonical() == client_ip);
    Ok((!names_address).then_some(info))
}

fn no_thread(error: std::io::Error) -> String {
    format!("cannot start a thread to verify the host name: {error}")
}

fn verify_names(info: &CertificateInfo, client_ip: IpAddr) -> Result<(), String> {
    let names = certificate::host_names(info);
    let usable = names.iter().filter(|name| hosts::invalid_character(name).is_none());
    if usable.take(NAMES_MAX).any(|name| hosts::addresses(name).contains(&client_ip)) {
        return Ok(());
    }
    Err(format!(
        "the certificate of {} names [{}], and none of these names resolves to {client_ip}; issue \
         a certificate for that address, or remove ssl.clientHostnameVerification",
        printable(&info.subject),
        printable(&names.join(", "))
    ))
}
