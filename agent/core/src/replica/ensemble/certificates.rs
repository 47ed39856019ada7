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
const WARNING_INTERVAL_MS: i64 = 60_000;
/// Different lines that are logged within that time.
const WARNINGS_MAX: usize = 64;
/// Names of the certificate, and hosts of the list, in one line.
const NAMES_MAX: usize = 8;
/// Characters of a certificate's text in one line.
const TEXT_CHARS_MAX: usize = 200;

#[derive(Debug)]
struct UncheckedCertificate {
    subject: String,
    names: Vec<String>,
    /// Bytes that arrived at the election port before the server's id was known.
    buffered: Vec<u8>,
}

/// The certificates of the connections whose server is not known yet.
#[derive(Debug, Default)]
pub struct Certificates {
    unchecked: BTreeMap<PeerId, UncheckedCertificate>,
    /// When each fault may be logged again.
    logged: BTreeMap<String, LogRateLimit>,
}

impl Certificates {
    pub fn add(&mut self, cx: &Cx, peer: PeerId, subject: &str, names: &[String]) {
        if cx.config.peer_names != PeerNames::Ignored {
            let subject = subject.to_owned();
            let names = names.to_vec();
            self.unchecked
                .insert(peer, UncheckedCertificate { subject, names, buffered: Vec::new() });
        }
    }

    pub fn is_unchecked(&self, peer: PeerId) -> bool {
        self.unchecked.contains_key(&peer)
    }

    /// Forgets a connection's certificate, and returns the bytes that [`Self::hold`] has kept.
    pub fn forget(&mut self, peer: PeerId) -> Vec<u8> {
        self.unchecked.remove(&peer).map(|certificate| certificate.buffered).unwrap_or_default()
    }

    /// Keeps bytes of the election port until their initial message is complete, and then returns
    /// the id that it claims, or `Some(None)` if it is malformed. The claim must be checked before
    /// the message is used, because a server's newer connection replaces its older one.
    pub fn hold(&mut self, peer: PeerId, bytes: &[u8]) -> Option<Option<Sid>> {
        let buffered = &mut self.unchecked.get_mut(&peer)?.buffered;
        buffered.extend_from_slice(bytes);
        let hello = links::hello(&mut Reader::new(buffered)).transpose()?;
        Some(hello.ok().map(|(sid, _)| sid))
    }

    /// Whether a connection must be closed because its certificate does not name server `sid`;
    /// without `sid`, because it names no member. Logs the reason.
    pub fn rejects(&mut self, cx: &mut Cx, known: &Known, peer: PeerId, sid: Option<Sid>) -> bool {
        let Some(mismatch) =
            self.unchecked.get(&peer).and_then(|certificate| certificate.mismatch(sid, known))
        else {
            return false;
        };

        let required = cx.config.peer_names == PeerNames::Required;
        self.logged.retain(|_, limit| limit.is_suppressed(cx.now));
        if !self.logged.contains_key(&mismatch) && self.logged.len() < WARNINGS_MAX {
            let (event, remedy) = if required {
                ("peer_refused", ", or set ssl.quorum.members=warn")
            } else {
                ("peer_not_named", ", because ssl.quorum.members=true would refuse it")
            };
            let line = format!(
                "ensemble: {event} peer={peer} reason=\"{mismatch}; stop that server if it is no \
                 longer a member; otherwise, issue it a certificate for the host in its server \
                 line{remedy}\""
            );
            cx.log(Level::Warn, line);
            self.logged.entry(mismatch).or_default().suppress(cx.now, WARNING_INTERVAL_MS);
        }
        required
    }
}

impl UncheckedCertificate {
    /// Why this is not the certificate of server `sid`; without `sid`, of any member.
    fn mismatch(&self, sid: Option<Sid>, known: &Known) -> Option<String> {
        let member_hosts = sid.map(|sid| known.hosts(Some(sid))).filter(|hosts| !hosts.is_empty());
        let is_member = member_hosts.is_some();
        let hosts = member_hosts.unwrap_or_else(|| known.hosts(None));
        if hosts.iter().any(|host| self.names.iter().any(|name| is_named(host, name))) {
            return None;
        }

        let subject = printable(&self.subject);
        let names = if self.names.is_empty() {
            "no host".to_owned()
        } else {
            join_names(self.names.iter().map(String::as_str))
        };
        let hosts = join_names(hosts.into_iter());
        let expected = match sid {
            Some(sid) if is_member => format!("server {sid} is {hosts} in the server list"),
            _ => format!("the server list has {hosts}"),
        };
        Some(format!("the certificate of {subject} names {names}, and {expected}"))
    }
}

/// Escapes a certificate's text for the log: it may hold anything.
fn printable(text: &str) -> String {
    text.chars().take(TEXT_CHARS_MAX).flat_map(char::escape_debug).collect()
}

fn join_names<'a>(names: impl ExactSizeIterator<Item = &'a str>) -> String {
    let more = if names.len() > NAMES_MAX { " and others" } else { "" };
    let names: Vec<String> = names.take(NAMES_MAX).map(printable).collect();
    names.join(", ") + more
}
