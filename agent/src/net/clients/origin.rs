//! `ssl.clientHostnameVerification`: whether a client connects from a host that its certificate names.
//!
//! An address in the certificate decides at once. Names are looked up forward, on threads of their own, so that a slow
//! name server delays no other handshake. No name is looked up by address: the owner of the address chooses that answer.

use std::net::IpAddr;

use zk_secure::certificate::{self, printable};

use crate::net::clients::conn::Conn;
use crate::settings::hosts;
use crate::worker::{Pool, Wake};

const THREADS: usize = 4;
/// Names of one certificate that are looked up. Further ones do not count.
const NAMES_MAX: usize = 8;
/// Clients that wait for the name server. Further ones are refused.
const WAITING_MAX: usize = 1024;

/// The result of a look-up for the client of a slot.
#[derive(Debug)]
pub(super) struct Verdict {
    pub slot: u32,
    pub generation: u32,
    pub result: Result<(), String>,
}

/// The check, and its threads.
#[derive(Debug)]
pub(super) struct Origins {
    pub is_enabled: bool,
    helpers: Pool<Verdict>,
}

impl Origins {
    pub fn new(is_enabled: bool, wake: &Wake) -> Origins {
        Origins { is_enabled, helpers: Pool::new("client-names", THREADS, wake) }
    }

    /// True when the client may come in now; false when [`Origins::next_verdict`] will decide.
    ///
    /// # Errors
    /// Why it is refused.
    pub fn check(&mut self, slot: u32, conn: &Conn) -> Result<bool, String> {
        if !self.is_enabled {
            return Ok(true);
        }
        let Some(leaf) = conn.place.certificate() else { return Ok(true) };
        let info = certificate::read(leaf).map_err(|error| format!("its certificate: {error}"))?;
        let client_ip = conn.peer.ip();
        let generation = conn.generation;
        if info.addresses.iter().any(|address| address.to_canonical() == client_ip) {
            return Ok(true);
        }

        if self.helpers.pending() >= WAITING_MAX {
            return Err(format!(
                "{WAITING_MAX} clients wait for the name server; put addresses into their certificates"
            ));
        }
        let work = move || Verdict { slot, generation, result: verify_names(&info, client_ip) };
        match self.helpers.run(work) {
            Ok(()) => Ok(false),
            Err(error) => Err(format!("cannot start a thread to verify the host name: {error}")),
        }
    }

    pub fn next_verdict(&mut self) -> Option<Verdict> {
        self.helpers.next_result()
    }
}

fn verify_names(info: &certificate::Info, client_ip: IpAddr) -> Result<(), String> {
    let names = certificate::hosts_named(info);
    let usable = names.iter().filter(|name| hosts::odd_character(name).is_none());
    if usable.take(NAMES_MAX).any(|name| hosts::addresses(name).contains(&client_ip)) {
        return Ok(());
    }
    Err(format!(
        "the certificate of {} names [{}], and none of these has the address {client_ip}; issue one with that \
         address, or remove ssl.clientHostnameVerification",
        printable(&info.subject),
        printable(&names.join(", "))
    ))
}
