//! With TLS between servers, a certificate must name the host of the server that presents it.
//!
//! The shell has verified the issuer. That alone makes no member, because the same CA may issue
//! certificates to clients. The names are compared as text with the hosts of the server list, in
//! force or proposed; nothing is looked up. An accepted connection must at first name any member,
//! and then the one whose id it claims. For a server that has no line in the list, any member's
//! certificate is accepted.

use std::collections::BTreeMap;

use zk_wire::jute::Reader;

use crate::config::PeerNames;
use crate::effect::Level;
use crate::ids::PeerId;
use crate::members::{Known, Sid, is_named};
use crate::replica::cx::Cx;
use crate::replica::rate_limit::LogRateLimit;
use crate::zab::links;

/// Pause between two log lines about one certificate, in ms: a server connects several times a
/// second.
const LINE_PAUSE_MS: i64 = 60_000;
/// Different lines that are logged within that time.
const LINES_MAX: usize = 64;
/// Names of the certificate, and hosts of the list, in one line.
const NAMES_MAX: usize = 8;
/// Characters of a certificate's text in one line.
const TEXT_CHARS_MAX: usize = 200;

#[derive(Debug)]
struct Certificate {
    subject: String,
    names: Vec<String>,
    /// Bytes that arrived at the election port before the server's id was known.
    head: Vec<u8>,
}

/// The certificates of the connections whose server is not known yet.
#[derive(Debug, Default)]
pub struct Certificates {
    unchecked: BTreeMap<PeerId, Certificate>,
    /// When each fault may be logged again.
    logged: BTreeMap<String, LogRateLimit>,
}

impl Certificates {
    pub fn add(&mut self, cx: &Cx, peer: PeerId, subject: &str, names: &[String]) {
        if cx.config.peer_names != PeerNames::Ignored {
            let (subject, names) = (subject.to_owned(), names.to_vec());
            self.unchecked.insert(peer, Certificate { subject, names, head: Vec::new() });
        }
    }

    pub fn is_unchecked(&self, peer: PeerId) -> bool {
        self.unchecked.contains_key(&peer)
    }

    /// Forgets a connection's certificate, and returns the bytes that [`Self::hold`] has kept.
    pub fn forget(&mut self, peer: PeerId) -> Vec<u8> {
        self.unchecked.remove(&peer).map(|certificate| certificate.head).unwrap_or_default()
    }

    /// Keeps bytes of the election port until their initial message is complete, and then returns
    /// the id that it claims, or `Some(None)` if it is malformed. The claim must be checked before
    /// the message is used, because a server's newer connection replaces its older one.
    pub fn hold(&mut self, peer: PeerId, bytes: &[u8]) -> Option<Option<Sid>> {
        let head = &mut self.unchecked.get_mut(&peer)?.head;
        head.extend_from_slice(bytes);
        let hello = links::hello(&mut Reader::new(head)).transpose()?;
        Some(hello.ok().map(|(sid, _)| sid))
    }

    /// Whether a connection must be closed because its certificate does not name server `sid`;
    /// without `sid`, because it names no member. Logs the reason.
    pub fn rejects(&mut self, cx: &mut Cx, known: &Known, peer: PeerId, sid: Option<Sid>) -> bool {
        let Some(fault) = self.unchecked.get(&peer).and_then(|it| it.fault(sid, known)) else {
            return false;
        };
        let required = cx.config.peer_names == PeerNames::Required;
        self.logged.retain(|_, limit| limit.is_suppressed(cx.now));
        if !self.logged.contains_key(&fault) && self.logged.len() < LINES_MAX {
            let (event, remedy) = match required {
                true => ("peer_refused", "or set ssl.quorum.members=warn"),
                false => ("peer_not_named", "ssl.quorum.members=true would refuse it"),
            };
            let line = format!(
                "ensemble: {event} peer={peer} reason=\"{fault}; stop it if it is no longer a member. \
                 Otherwise issue a certificate with the host of the list, {remedy}\""
            );
            cx.log(Level::Warn, line);
            self.logged.entry(fault).or_default().suppress(cx.now, LINE_PAUSE_MS);
        }
        required
    }
}

impl Certificate {
    /// Why this is not the certificate of server `sid`; without `sid`, of any member.
    fn fault(&self, sid: Option<Sid>, known: &Known) -> Option<String> {
        let own = sid.map(|sid| known.hosts(Some(sid))).filter(|hosts| !hosts.is_empty());
        let is_own = own.is_some();
        let hosts = own.unwrap_or_else(|| known.hosts(None));
        if hosts.iter().any(|host| self.names.iter().any(|name| is_named(host, name))) {
            return None;
        }
        let subject = printable(&self.subject);
        let names = match self.names.is_empty() {
            true => "no host".to_owned(),
            false => list(self.names.iter().map(String::as_str)),
        };
        let hosts = list(hosts.into_iter());
        let wanted = match sid.filter(|_| is_own) {
            Some(sid) => format!("server {sid} is {hosts} in the server list"),
            None => format!("the server list has {hosts}"),
        };
        Some(format!("the certificate of {subject} names {names}, and {wanted}"))
    }
}

/// Escapes a certificate's text for the log: it may hold anything.
fn printable(text: &str) -> String {
    text.chars().take(TEXT_CHARS_MAX).flat_map(char::escape_debug).collect()
}

fn list<'a>(names: impl ExactSizeIterator<Item = &'a str>) -> String {
    let more = if names.len() > NAMES_MAX { " and others" } else { "" };
    let names: Vec<String> = names.take(NAMES_MAX).map(printable).collect();
    names.join(", ") + more
}
