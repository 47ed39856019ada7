//! A server acts at once on an edit of its configuration file, or on a change of its role.

use super::testbed::{NEW_SESSION, TestEnsemble, line, voters};
use crate::event::Event;
use crate::ids::ConnId;
use crate::log_events::FOLLOWING;
use crate::members::{EnsembleMembership, Sid};
use crate::replica::{DataProblem, ServerRole};

fn without_reconfig() -> TestEnsemble {
    TestEnsemble::with(&[1, 2, 3], |config| config.reconfig_enabled = false)
}

/// Returns a membership of the servers 1 to `last`, of which the first three are voters.
fn three_voters_among(last: Sid) -> EnsembleMembership {
    let lines = (1..=last).map(|sid| line(sid, if sid > 3 { "observer" } else { "participant" }));
    EnsembleMembership::parse(&Vec::from_iter(lines).join("\n")).unwrap()
}

fn with_one_observer() -> TestEnsemble {
    TestEnsemble::with(&[1, 2, 3, 4], |config| {
        config.ensemble.as_mut().unwrap().members = three_voters_among(4);
        config.reconfig_enabled = false;
    })
}

fn write_file(bed: &mut TestEnsemble, sid: Sid, members: EnsembleMembership) {
    bed.nodes.get_mut(&sid).unwrap().config.ensemble.as_mut().unwrap().members = members;
}

fn reload_file(bed: &mut TestEnsemble, sid: Sid, members: &EnsembleMembership) {
    write_file(bed, sid, members.clone());
    bed.step(sid, Event::MembershipReloaded { members });
    bed.advance_time(1_000);
}

#[test]
fn a_reload_restarts_the_election_of_a_new_ensemble() {
    let mut bed = TestEnsemble::of(&[1]);
    bed.add_server(5, voters(&[5, 6, 7]));
    bed.advance_time(1_000);
    assert!(!bed.nodes[&5].serves);
    reload_file(&mut bed, 5, &voters(&[5]));
    assert!(bed.nodes[&5].serves, "{}", bed.logs());
}

#[test]
fn an_edit_is_stored_at_startup() {
    let mut bed = without_reconfig();
    bed.crash(1);
    write_file(&mut bed, 1, voters(&[1, 2, 3, 4]));
    bed.start(1);
    let member = bed.nodes[&1].config.ensemble.as_ref().unwrap();
    let stored = member.stored_membership.as_ref().unwrap();
    assert_eq!((&stored.file, stored.edited), (&voters(&[1, 2, 3, 4]), true));
}

#[test]
fn reverting_an_edit_removes_its_warnings() {
    let mut bed = without_reconfig();
    for (sids, has_warnings) in [(&[1, 2, 3, 4][..], true), (&[1, 2, 3], false)] {
        reload_file(&mut bed, 1, &voters(sids));
        let now = bed.now;
        for sid in [1, 3] {
            let warnings = bed.replica(sid).warnings(now);
            assert_eq!(!warnings.is_empty(), has_warnings, "server {sid}: {warnings:?}");
        }
    }
}

#[test]
fn the_file_of_another_ensemble_disconnects_clients_only_after_a_restart() {
    let mut bed = without_reconfig();
    reload_file(&mut bed, 1, &voters(&[1, 5, 6]));
    assert_eq!(bed.replica(1).role(), ServerRole::Following, "{}", bed.logs());

    bed.crash(1);
    bed.start(1);
    bed.advance_time(1_000);
    let problem = bed.replica(1).data_problem().map(|(problem, _)| problem);
    assert_eq!(problem, Some(DataProblem::ForeignList), "{}", bed.logs());
    bed.connect_client(1, ConnId(1), &NEW_SESSION);
    assert!(bed.client(1, ConnId(1)).closed);
}

/// Goal: the new membership can count on the observer's acknowledgments when it is proposed.
#[test]
fn an_observer_reconnects_as_a_follower_when_its_file_promotes_it() {
    let mut bed = with_one_observer();
    assert_eq!(bed.replica(4).role(), ServerRole::Observing);
    reload_file(&mut bed, 4, &voters(&[1, 2, 3, 4]));
    assert_eq!(bed.replica(4).role(), ServerRole::Following, "{}", bed.logs());
}

#[test]
fn only_the_file_of_a_voter_can_change_the_membership() {
    for (editor, expected) in [(1, &[1, 2, 3, 4, 5][..]), (4, &[1, 2, 3, 4])] {
        let mut bed = with_one_observer();
        reload_file(&mut bed, editor, &three_voters_among(5));
        bed.advance_time(2_000);
        assert_eq!(bed.members(3), expected, "{}", bed.logs());
    }
}

/// Goal: a server never serves in a role that the new leader's membership has taken from it.
/// Method: all servers restart with an uncommitted reconfig that makes server 1 an observer.
#[test]
fn a_follower_that_an_inherited_reconfig_demotes_first_serves_as_an_observer() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.create(3, "/opens-the-session");
    bed.slow.extend([1, 2, 3]);
    bed.reconfigure(3, &[line(1, "observer")], "");
    (1..=3).for_each(|sid| bed.crash(sid));
    bed.slow.clear();
    let joins = bed.count_lines(1, FOLLOWING);
    (1..=3).for_each(|sid| bed.start(sid));
    bed.advance_time(3_000);
    assert_eq!(bed.replica(1).role(), ServerRole::Observing, "{}", bed.logs());
    assert_eq!(bed.count_lines(1, FOLLOWING), joins + 1, "{}", bed.logs());
}
