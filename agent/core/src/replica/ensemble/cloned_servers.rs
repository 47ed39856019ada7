//! Keeps cloned servers out of the ensemble, and stops the members that disaster recovery has
//! replaced.
//!
//! In both cases, a server is trusted only after a [probe](super::probes) has reached it at its
//! stored address.

use std::net::IpAddr;

use zk_wire::Zxid;
use zk_wire::ensemble::is_wildcard;

use super::context::{RoleContext, RoleResult, leave, wrong_address_message};
use super::peers::PeerState;
use super::probes::TAKEOVER_MS;
use crate::bugs::{self, PlantedBug};
use crate::effect::LogLevel;
use crate::ids::PeerPort;
use crate::members::{EnsembleMembership, Sid};
use crate::provenance::ProcessIdentity;
use crate::zab::election::ElectionState;
use crate::zab::notification::{self, NotificationTrailer};

/// The minimum interval between warnings about a server at another member's address.
const ADDRESS_WARNING_PAUSE_MS: i64 = 10_000;

impl RoleContext<'_> {
    pub fn probe(&mut self, sid: Sid) {
        let PeerState { voting, members, .. } = self.peers;
        voting.probe(&mut self.cx, members.known(), sid);
    }

    /// Returns whether a process is known to run at the address of member `sid`. If not, starts a
    /// probe to find out.
    pub fn confirm_address(&mut self, sid: Sid, process: ProcessIdentity) -> bool {
        let is_confirmed = self.peers.voting.probes.confirms(sid, process.id);
        if !is_confirmed {
            self.probe(sid);
        }
        is_confirmed
    }

    /// Returns whether a process that claims a member's ID may be a copy and must be rejected for
    /// now.
    pub fn suspects_copy(&mut self, sid: Sid, process: ProcessIdentity) -> bool {
        process.may_be_copy
            && self.peers.known().has_member(sid)
            && !self.confirm_address(sid, process)
    }

    /// Records that a process uses a member's ID, and returns whether it is a duplicate of that
    /// member.
    pub fn check_for_duplicate(&mut self, sid: Sid, process: ProcessIdentity) -> bool {
        if sid == self.peers.me || !self.peers.known().has_member(sid) {
            return false;
        }
        let now_ms = self.now_ms();
        if self.peers.voting.probes.on_claim(sid, process.id, now_ms) {
            self.probe(sid);
        }

        let probes = &mut self.peers.voting.probes;
        let is_duplicate = probes.is_duplicate(sid, process.id, now_ms);
        if is_duplicate && probes.begin_report(sid, process.id) {
            let line = format!(
                "election: duplicate_ignored server={sid} reason=\"another process has answered at \
                 this member's address, so the duplicate is ignored until that process has been \
                 gone for {} s; stop the duplicate. If the member has moved instead, update its \
                 server line here and reload\"",
                TAKEOVER_MS / 1000
            );
            self.cx.log(LogLevel::Warn, line);
        }
        is_duplicate
    }

    fn predates(&self, recovery: Zxid) -> bool {
        self.peers.provenance.predates_recovery(self.log_end(), recovery)
    }

    /// Returns whether another server of this ensemble has answered at the address of server
    /// `dialed`. Its vote would otherwise be counted twice.
    fn is_misaddressed(&self, dialed: Sid, sender: &NotificationTrailer) -> bool {
        // Releases without a process ID do not send their server ID either.
        sender.process.id != 0
            && sender.sid != dialed
            && !self.peers.id.conflicts_with(sender.ensemble_id)
    }

    /// Returns whether a notification should be processed. Dropping one is safe, because the sender
    /// repeats it.
    pub fn admits_notification(&mut self, from: Sid, payload: &[u8], is_looking: bool) -> bool {
        let trailer = NotificationTrailer::decode(payload).unwrap_or_default();
        let NotificationTrailer { process, recovery, .. } = trailer;
        let reports_recovery = self.predates(recovery);
        if let Some(recovered) = self.peers.provenance.replaced_by() {
            if from == recovered && !reports_recovery {
                self.probe(from);
            }
            return false;
        }
        if reports_recovery {
            self.probe(from);
        } else if self.is_misaddressed(from, &trailer) {
            let PeerState { voting, members, address_warnings, .. } = self.peers;
            if address_warnings.try_acquire(self.cx.now, ADDRESS_WARNING_PAUSE_MS) {
                let line = format!("election: {}", wrong_address_message(from, trailer.sid));
                self.cx.log(LogLevel::Warn, line);
            }
            // The next attempt resolves the name again.
            voting.with_links(&mut self.cx, members.known(), |links, out| links.forget(from, out));
            return false;
        }

        // A serving member still answers a duplicate, so that the leader can tell it what is wrong.
        let is_duplicate = self.check_for_duplicate(from, process);
        if (is_duplicate && (is_looking || !self.clients.are_served()))
            || (reports_recovery && !self.confirm_address(from, process))
            || self.suspects_copy(from, process)
        {
            // This connection has replaced the real member's connection, so close it.
            let PeerState { voting, members, .. } = self.peers;
            voting.with_links(&mut self.cx, members.known(), |links, out| links.forget(from, out));
            return false;
        }

        let voting = &mut self.peers.voting;
        if is_looking
            && voting.probes.is_newcomer(from, process.id, self.cx.now.mono_ms)
            && voting.links.pending_probe(from).is_some()
        {
            // The vote of a duplicate could elect a second leader before the probe is answered.
            voting.deferred.insert(from, payload.to_vec());
            return false;
        }

        if !is_duplicate && self.peers.known().has_member(from) {
            self.peers.voting.probes.on_admitted(from, process.id);
        }
        true
    }

    /// Ends the role when a recovered ensemble appears at a member's address, or disappears again.
    ///
    /// A recovered server without a quorum is ignored, because the operator may still discard that
    /// recovery.
    pub fn check_for_recovery(&mut self) -> RoleResult {
        let before = self.peers.provenance.replaced_by();
        let mut recovered = None;
        for (sid, answer) in self.peers.voting.probes.answers() {
            if !self.predates(answer.trailer.recovery) {
                continue;
            }
            if !self.peers.is_successor(*sid, &answer.payload) {
                if answer.at_ms == self.now_ms() {
                    self.peers.provenance.on_unrelated_recovery(&mut self.cx, *sid);
                }
            } else if answer.state != ElectionState::Looking || before == Some(*sid) {
                recovered.get_or_insert(*sid);
            }
        }
        if recovered == before || bugs::on(PlantedBug::RecoveryIgnored) {
            return Ok(());
        }

        self.peers.provenance.set_replaced_by(&mut self.cx, recovered);
        self.peers.voting.designated = None;
        match recovered {
            Some(_) => leave("the ensemble was recovered without this server"),
            None => leave("the recovery was discarded"),
        }
    }
}

impl PeerState {
    /// Returns whether the recovery in a notification from the address of member `sid` has replaced
    /// this ensemble. The address may instead have been reused by an unrelated server.
    pub fn is_successor(&self, sid: Sid, payload: &[u8]) -> bool {
        let trailer = NotificationTrailer::decode(payload).unwrap_or_default();
        let shares_origin = trailer.ensemble_id.shares_origin(self.id);
        let is_successor = shares_origin.unwrap_or_else(|| {
            // Releases without a process ID do not send their server ID either.
            let sender = (trailer.process.id != 0).then_some(trailer.sid);
            let addresses = self.known().addresses(sid, PeerPort::Election);
            notification::config(payload)
                .and_then(|text| EnsembleMembership::parse(text).ok())
                .is_some_and(|theirs| claims_identity(&theirs, sender, sid, &addresses))
        });
        is_successor || bugs::on(PlantedBug::AnyRecoveryStops)
    }
}

/// Returns whether the line of `sender` in its membership `theirs` describes member `sid`, which
/// has the given election addresses. If the sender is unknown, any line may do so.
///
/// A host name is enough, because a recovery may renumber the hosts. An IP address can pass to an
/// unrelated host and a wildcard fits every host, so both also need the same server ID.
fn claims_identity(
    theirs: &EnsembleMembership,
    sender: Option<Sid>,
    sid: Sid,
    addresses: &[(String, u16)],
) -> bool {
    // A server that follows without being a member has no line, so only its ID can be compared.
    if sender == Some(sid) && !theirs.servers.contains_key(&sid) {
        return true;
    }
    let is_claim = |line_sid: Sid, (host, port): &(String, u16)| {
        let is_known = addresses.iter().any(|(known_host, known_port)| {
            port == known_port && (host.eq_ignore_ascii_case(known_host) || is_wildcard(host))
        });
        is_known && (line_sid == sid || host.parse::<IpAddr>().is_err())
    };
    theirs.servers.iter().any(|(line_sid, line)| {
        sender.is_none_or(|sender| sender == *line_sid)
            && line.election.iter().any(|address| is_claim(*line_sid, address))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_identifies_a_member_but_an_ip_address_also_needs_its_id() {
        let parse = |text: String| EnsembleMembership::parse(&text).unwrap();
        for (stored_host, sender, address, expected) in [
            ("zk3", 7, "ZK3:1:2", true),
            ("zk3", 3, "other:1:2", false),
            ("zk3", 3, "zk3:1:9", false),
            ("zk3", 3, "0.0.0.0:1:2", true),
            ("zk3", 7, "0.0.0.0:1:2", false),
            ("10.0.0.3", 3, "10.0.0.3:1:2", true),
            ("10.0.0.3", 7, "10.0.0.3:1:2", false),
            ("[fd00::3]", 3, "[fd00::3]:1:2", true),
            ("[fd00::3]", 7, "[fd00::3]:1:2", false),
        ] {
            let stored = parse(format!("server.3={stored_host}:1:2"));
            let theirs = parse(format!("server.{sender}={address}"));
            let claims = |sender| claims_identity(&theirs, sender, 3, &stored.servers[&3].election);
            let actual = [Some(sender), None, Some(9)].map(claims);
            assert_eq!(actual, [expected, expected, false], "server.{sender}={address}");
        }
    }
}
