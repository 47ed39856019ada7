//! Implements `ssl.clientHostnameVerification`, which requires a client to connect from a host
//! named in its certificate.
//!
//! A matching IP address in the certificate is accepted immediately. Host names are resolved on
//! separate threads, so that a slow name server does not delay other handshakes. Reverse lookups
//! are never used, because the owner of an address controls their result.

use std::net::IpAddr;

use zk_secure::certificate::{self, printable};

use crate::net::clients::conn::ClientConnection;
use crate::settings::hosts;
use crate::worker::{ThreadPool, WakeFn};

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
        HostnameVerifier { is_enabled, workers: ThreadPool::new("client-names", THREADS, wake) }
    }

    /// Starts verifying a client. Returns `true` if it can be admitted immediately, or `false` if
    /// [`HostnameVerifier::next_verdict`] will return the result later.
    ///
    /// # Errors
    /// Returns the reason for refusing the client.
    pub fn check(&mut self, slot: u32, conn: &ClientConnection) -> Result<bool, String> {
        if !self.is_enabled {
            return Ok(true);
        }
        let Some(leaf) = conn.owner.certificate() else { return Ok(true) };
        let info = certificate::read(leaf)
            .map_err(|error| format!("cannot read the client's certificate: {error}"))?;
        let client_ip = conn.peer.ip();
        let generation = conn.generation;
        if info.addresses.iter().any(|address| address.to_canonical() == client_ip) {
            return Ok(true);
        }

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
            Err(error) => Err(format!("cannot start a thread to verify the host name: {error}")),
        }
    }

    pub fn next_verdict(&mut self) -> Option<HostnameVerdict> {
        self.workers.next_result()
    }
}

fn verify_names(info: &certificate::CertificateInfo, client_ip: IpAddr) -> Result<(), String> {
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
