//! Decides whether a chain of certificates is trusted, for every port and every client.
//!
//! The rules are those of Apache's server on Java 17; the crate's README lists where they are stricter.
//! webpki has other rules, so only signatures are left to it. A chain is input: its length and the
//! signatures that are checked for it are bounded.

mod fault;
mod signature;
mod names;
mod parsed;
mod revoked;
mod path;

use std::collections::HashMap;

use rustls::pki_types::CertificateDer;

use crate::certificate::{Info, Malformed};
pub use fault::{Fault, Kind};
use parsed::Parsed;
use path::Search;
pub use revoked::List;
pub use signature::{Algorithms, is_signed};

/// Certificates of a chain at most, as in Java.
const CHAIN_MAX: usize = 10;

/// What the other side's certificate is used for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It has connected.
    Client,
    /// It has accepted.
    Server,
}

/// A trust store with its lists of revoked certificates.
#[derive(Debug, Default)]
pub struct Trust {
    by_subject: HashMap<names::Name, Vec<Parsed>>,
    lists: Vec<List>,
    clients_are_hosts: bool,
}

impl Trust {
    /// Trusts a certificate itself, and as an issuer if it is a CA's. Returns its content.
    ///
    /// # Errors
    /// When it cannot be read.
    pub fn add(&mut self, certificate: &[u8]) -> Result<&Info, Malformed> {
        let parsed = Parsed::read(certificate)?;
        let same_subject = self.by_subject.entry(parsed.subject.clone()).or_default();
        same_subject.push(parsed);
        Ok(&same_subject[same_subject.len() - 1].info)
    }

    /// Refuses the certificates of a list from now on.
    pub fn revoke(&mut self, list: List) {
        self.lists.push(list);
    }

    /// Applies name constraints to a client's common name as they apply to a server's.
    pub fn treat_clients_as_hosts(&mut self) {
        self.clients_are_hosts = true;
    }

    /// Checks the other side's certificate and those that it has sent with it, at a time in seconds since
    /// 1970. Returns the content of the first.
    ///
    /// # Errors
    /// With the reason and the remedy.
    pub fn check(
        &self,
        leaf: &[u8],
        intermediates: &[CertificateDer<'_>],
        role: Role,
        now_s: i64,
    ) -> Result<Info, Fault> {
        let leaf = Parsed::read(leaf)?;
        if intermediates.len() >= CHAIN_MAX {
            let text = "comes with more than 9 others; send only those of its issuers";
            return Err(Fault::of(&leaf.info, Kind::Untrusted, text));
        }
        let intermediates: Result<Vec<Parsed>, _> =
            intermediates.iter().map(|der| Parsed::read(der)).collect();
        Search::new(self, &intermediates?, role, now_s).run(&leaf)?;
        Ok(leaf.info)
    }

    fn named(&self, subject: &names::Name) -> &[Parsed] {
        self.by_subject.get(subject).map_or(&[], Vec::as_slice)
    }
}

#[cfg(test)]
mod tests;
