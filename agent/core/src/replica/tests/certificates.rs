//! Tests which member certificates are accepted, and what the servers log about them.

use zk_wire::{Code, Writer};

use super::testbed::{TestEnsemble, line, voters};
use crate::config::PeerNamePolicy;
use crate::event::Event;
use crate::ids::{PeerId, PeerPort};
use crate::members::Sid;

impl TestEnsemble {
    /// Shows a server the certificate of the other side, when that has one.
    pub(super) fn show_certificate(&mut self, sid: Sid, peer: PeerId) {
        let other = self.links.get(&(sid, peer)).map(|(other, _)| *other);
        let Some(names) = other.and_then(|other| self.certificates.get(&other).cloned()) else {
            return;
        };
        self.step(sid, Event::PeerCertified { peer, subject: "CN=test", names: &names });
    }

    fn certify(&mut self, sid: Sid, name: &str) {
        self.certificates.insert(sid, vec!["other".to_owned(), name.to_owned()]);
    }

    fn restart(&mut self, sid: Sid) {
        self.crash(sid);
        self.start(sid);
        self.advance_time(3_000);
    }

    fn lines_with(&self, sid: Sid, text: &str) -> usize {
        self.nodes[&sid].lines.iter().filter(|line| line.contains(text)).count()
    }

    fn is_linked(&self, sid: Sid, peer: PeerId) -> bool {
        let replica = self.nodes[&sid].replica.as_ref().unwrap();
        let us = replica.ensemble.as_ref().unwrap().peers();
        us.voting.links.contains(peer) || us.inbox.contains_key(&peer)
    }

    /// A host that is no member connects with a certificate for this name.
    fn knock(&mut self, sid: Sid, number: u64, port: PeerPort, name: &str) -> PeerId {
        let peer = PeerId(PeerId::ACCEPTED + 1_000_000 + number);
        let names = [name.to_owned()];
        self.step(sid, Event::PeerCertified { peer, subject: "CN=alice\n", names: &names });
        self.step(sid, Event::PeerAccepted { peer, port });
        peer
    }
}

/// Three servers, each with a certificate for its own host, connected anew.
fn certified(names: PeerNamePolicy) -> TestEnsemble {
    let mut bed = TestEnsemble::with(&[1, 2, 3], move |config| config.peer_names = names);
    for sid in 1..=3 {
        bed.certify(sid, &format!("H{sid}"));
    }
    (1..=3).for_each(|sid| bed.restart(sid));
    assert!((1..=3).all(|sid| bed.nodes[&sid].serves), "{}", bed.logs());
    assert_eq!((1..=3).map(|sid| bed.lines_with(sid, "CN=test")).sum::<usize>(), 0);
    bed
}

/// Goal: a server with another member's certificate is refused, whichever side dials, and is
/// accepted with its own. The others keep working, and log the refusal a few times.
#[test]
fn the_certificate_of_another_member_is_refused() {
    for sid in [1, 3] {
        let mut bed = certified(PeerNamePolicy::Required);
        bed.certify(sid, "h2");
        bed.restart(sid);
        bed.advance_time(20_000);
        assert!(!bed.nodes[&sid].serves && bed.nodes[&2].serves, "{}", bed.logs());
        let text = format!("names other, h2, but server {sid} is h{sid} in the server list; stop");
        let lines = bed.lines_with(2, &text);
        assert!((1..=2).contains(&lines), "{lines} lines: {}", bed.logs());
        bed.certify(sid, &format!("h{sid}"));
        bed.restart(sid);
        assert!(bed.nodes[&sid].serves, "{}", bed.logs());
    }
}

/// Goal: with a warning only, or without the rule, the same server is accepted.
#[test]
fn the_rule_can_be_a_warning_or_off() {
    for (names, warns) in [(PeerNamePolicy::Warned, true), (PeerNamePolicy::Ignored, false)] {
        let mut bed = certified(names);
        bed.certify(1, "h2");
        bed.restart(1);
        assert!(bed.nodes[&1].serves, "{}", bed.logs());
        let lines = (2..=3).map(|sid| bed.lines_with(sid, "peer_not_named")).sum::<usize>();
        assert_eq!(lines > 0, warns, "{}", bed.logs());
    }
}

/// Goal: the certificate of a client opens neither port.
#[test]
fn the_certificate_of_a_client_is_refused_at_once() {
    let mut bed = certified(PeerNamePolicy::Required);
    for (number, port) in [(1, PeerPort::Election), (2, PeerPort::Quorum)] {
        let peer = bed.knock(3, number, port, "alice");
        assert!(!bed.is_linked(3, peer), "{}", bed.logs());
    }
    let text =
        r"the certificate of CN=alice\n names alice, but the server list has h1, h2, h3; stop";
    assert_eq!(bed.lines_with(3, text), 1, "{}", bed.logs());
}

#[test]
fn the_warning_about_a_certificate_is_repeated_once_a_minute() {
    let mut bed = certified(PeerNamePolicy::Required);
    for (number, pause_ms, warnings) in [(1, 0, 1), (2, 59_999, 1), (3, 1, 2)] {
        bed.now.mono_ms += pause_ms;
        bed.knock(3, number, PeerPort::Election, "alice");
        assert_eq!(bed.lines_with(3, "peer_refused"), warnings, "{}", bed.logs());
    }
}

/// Goal: a peer that claims another member's id at the election port does not replace that member's
/// connection, however its message is split.
#[test]
fn a_claimed_id_has_to_fit_the_certificate() {
    let mut bed = certified(PeerNamePolicy::Required);
    let mut hello = Vec::new();
    hello.put_long(-65536);
    hello.put_long(3);
    hello.put_string("h3:2");
    for cut in [0, 1, 8, 17, hello.len()] {
        let peer = bed.knock(2, cut as u64, PeerPort::Election, "h1");
        assert!(bed.is_linked(2, peer));
        for bytes in [&hello[..cut], &hello[cut..]] {
            bed.step(2, Event::PeerBytes { peer, bytes });
        }
        assert!(!bed.is_linked(2, peer), "{}", bed.logs());
        let us = bed.nodes[&2].replica.as_ref().unwrap().ensemble.as_ref().unwrap().peers();
        assert!(us.voting.links.is_up(3) && !us.certificates.is_unchecked(peer));
    }
    bed.advance_time(1_000);
    assert!((1..=3).all(|sid| bed.nodes[&sid].serves), "{}", bed.logs());
}

/// Goal: a server joins when a reconfig has named it, and not before.
#[test]
fn a_joiner_is_taken_once_it_is_in_a_list() {
    let mut bed = certified(PeerNamePolicy::Required);
    bed.certify(4, "h4");
    bed.add_server(4, voters(&[1, 2, 3, 4]));
    bed.advance_time(3_000);
    assert!(!bed.nodes[&4].serves, "{}", bed.logs());
    let xid = bed.reconfigure(1, &[line(4, "participant")], "");
    bed.advance_time(20_000);
    assert_eq!(bed.answer(1, xid), Some(Code::OK), "{}", bed.logs());
    assert!(bed.nodes[&4].serves, "{}", bed.logs());
}
