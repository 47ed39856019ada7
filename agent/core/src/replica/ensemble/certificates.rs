//! Checks that a peer's TLS certificate names the host of the member that the peer claims to be.
//!
//! The shell has already verified the issuer, but that does not prove membership, because the same
//! CA may issue client certificates. Names are compared as text with the hosts in the active and
//! proposed memberships, without DNS lookups.
//!
//! The certificate of an incoming connection must first match any member, and then the member whose
//! ID the peer sends. A server that is not in the membership may use any member's certificate.

use std::collections::BTreeMap;

use zk_wire::jute::Reader;

use crate::config::PeerNamePolicy;
use crate::effect::LogLevel;
use crate::ids::PeerId;
use crate::members::{KnownMemberships, Sid, host_matches_name};
use crate::replica::context::StepContext;
use crate::replica::rate_limit::LogRateLimit;
use crate::zab::links;

/// The minimum interval between identical warnings. A rejected server reconnects several times per
/// second.
const WARNING_INTERVAL_MS: i64 = 60_000;
/// The maximum number of distinct warnings within that interval. Further warnings are dropped.
const WARNINGS_MAX: usize = 64;
/// The maximum number of certificate names or member hosts that one warning lists.
const NAMES_MAX: usize = 8;
/// The length to which text from a certificate is truncated in warnings.
const TEXT_CHARS_MAX: usize = 200;

#[derive(Debug)]
struct UncheckedCertificate {
    subject: String,
    names: Vec<String>,
    /// The bytes that arrived on the election port before the peer's server ID was known.
    buffered: Vec<u8>,
}

/// The certificates of the connections whose server ID is not known yet.
#[derive(Debug, Default)]
pub struct PeerCertificates {
    unchecked: BTreeMap<PeerId, UncheckedCertificate>,
    /// The rate limit of each recently logged warning.
    logged: BTreeMap<String, LogRateLimit>,
}

impl PeerCertificates {
    pub fn add(&mut self, cx: &StepContext, peer: PeerId, subject: &str, names: &[String]) {
        if cx.config.peer_names != PeerNamePolicy::Ignored {
            let subject = subject.to_owned();
            let names = names.to_vec();
            self.unchecked
                .insert(peer, UncheckedCertificate { subject, names, buffered: Vec::new() });
        }
    }

    pub fn is_unchecked(&self, peer: PeerId) -> bool {
        self.unchecked.contains_key(&peer)
    }

    /// Forgets a connection's certificate, and returns the bytes that were buffered for the
    /// connection.
    pub fn forget(&mut self, peer: PeerId) -> Vec<u8> {
        self.unchecked.remove(&peer).map(|certificate| certificate.buffered).unwrap_or_default()
    }

    /// Buffers bytes from the election port until the initial message is complete. Then returns the
    /// server ID in that message, or `Some(None)` if the message is malformed.
    ///
    /// The ID must be checked before the message is processed, because a server's new connection
    /// replaces its old one.
    pub fn buffer_initial_message(&mut self, peer: PeerId, bytes: &[u8]) -> Option<Option<Sid>> {
        let buffered = &mut self.unchecked.get_mut(&peer)?.buffered;
        buffered.extend_from_slice(bytes);
        let hello = links::decode_initial_message(&mut Reader::new(buffered)).transpose()?;
        Some(hello.ok().map(|(sid, _)| sid))
    }

    /// Returns whether a connection must be closed because its certificate does not match server
    /// `sid`, and logs any mismatch. If `sid` is `None`, the certificate may match any member.
    pub fn rejects(
        &mut self,
        cx: &mut StepContext,
        known: &KnownMemberships,
        peer: PeerId,
        sid: Option<Sid>,
    ) -> bool {
        let Some(mismatch) =
            self.unchecked.get(&peer).and_then(|certificate| certificate.mismatch(sid, known))
        else {
            return false;
        };

        let required = cx.config.peer_names == PeerNamePolicy::Required;
        self.logged.retain(|_, limit| limit.is_suppressed(cx.now));
        if !self.logged.contains_key(&mismatch) && self.logged.len() < WARNINGS_MAX {
            let (event, remedy) = if required {
                ("peer_refused", ", or set ssl.quorum.members=warn")
            } else {
                (
                    "peer_not_named",
                    ", because ssl.quorum.members=true would refuse the current certificate",
                )
            };
            let line = format!(
                "ensemble: {event} peer={peer} reason=\"{mismatch}; stop that server if it is no \
                 longer a member. Otherwise, issue it a certificate for the host in its server \
                 line{remedy}\""
            );
            cx.log(LogLevel::Warn, line);
            self.logged.entry(mismatch).or_default().suppress(cx.now, WARNING_INTERVAL_MS);
        }
        required
    }
}

impl UncheckedCertificate {
    /// Explains why this certificate does not match server `sid` (or any member, if `sid` is
    /// `None`). Returns `None` if it matches.
    fn mismatch(&self, sid: Option<Sid>, known: &KnownMemberships) -> Option<String> {
        let member_hosts = sid.map(|sid| known.hosts(Some(sid))).filter(|hosts| !hosts.is_empty());
        let is_member = member_hosts.is_some();
        let hosts = member_hosts.unwrap_or_else(|| known.hosts(None));
        if hosts.iter().any(|host| self.names.iter().any(|name| host_matches_name(host, name))) {
            return None;
        }

        let subject = escape_for_log(&self.subject);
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
        Some(format!("the certificate of {subject} names {names}, but {expected}"))
    }
}

/// Truncates and escapes untrusted text from a certificate so that it is safe to log. Quotes are
/// escaped too, because the text becomes part of a quoted `reason` field.
fn escape_for_log(text: &str) -> String {
    text.chars().take(TEXT_CHARS_MAX).flat_map(char::escape_debug).collect()
}

fn join_names<'a>(names: impl ExactSizeIterator<Item = &'a str>) -> String {
    let more = if names.len() > NAMES_MAX { " and others" } else { "" };
    let names: Vec<String> = names.take(NAMES_MAX).map(escape_for_log).collect();
    names.join(", ") + more
}
