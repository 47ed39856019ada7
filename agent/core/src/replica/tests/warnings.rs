//! The log names the actual cause of a problem, and does not repeat it needlessly.

use zk_wire::Zxid;

use super::testbed::{TestEnsemble, voters};
use crate::ids::EnsembleId;
use crate::log_events::{ELECTED, QUORUM_WAS_EMPTY};
use crate::replica::DataProblem;
use crate::trouble::Trouble;

#[test]
fn a_leader_tells_silent_followers_from_followers_that_have_left() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.delayed.insert(3);
    bed.advance_time(6_000);
    assert_eq!(bed.count_lines(3, "no quorum has answered within syncLimit"), 1, "{}", bed.logs());

    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.crash(1);
    bed.crash(2);
    bed.advance_time(6_000);
    assert_eq!(bed.count_lines(3, "followers have left"), 1, "{}", bed.logs());
}

#[test]
fn empty_disks_cause_a_warning_once_they_form_a_quorum() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.create(3, "/a");
    (1..=3).for_each(|sid| bed.crash(sid));
    bed.start(3);
    for (sid, warnings) in [(1, 0), (2, 1)] {
        bed.add_server(sid, voters(&[1, 2, 3]));
        bed.advance_time(3_000);
        assert!(bed.has(sid, "/a"), "{}", bed.logs());
        assert_eq!(bed.count_lines(3, QUORUM_WAS_EMPTY), warnings, "{}", bed.logs());
        let now = bed.now;
        assert_eq!(bed.replica(3).warnings(now).len(), warnings);
    }
}

/// Goal: votes carry the ensemble ID from the moment it is assigned, so a server with foreign data
/// learns of the problem without joining the leader.
#[test]
fn a_server_with_foreign_data_is_turned_away_in_the_election() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.advance_time(1_000);
    for sid in 1..=3 {
        assert_eq!(bed.count_lines(sid, "ensemble: id="), 1, "{}", bed.logs());
    }

    bed.crash(1);
    let member = bed.nodes.get_mut(&1).unwrap().config.ensemble.as_mut().unwrap();
    member.ensemble_id = EnsembleId { id: 0xdead, agreed: true };
    let elections = bed.count_lines(1, ELECTED);
    bed.start(1);
    bed.advance_time(25_000);
    assert_eq!(bed.count_lines(1, ELECTED), elections, "{}", bed.logs());
    let problem = bed.replica(1).data_problem().map(|(problem, _)| problem);
    assert_eq!(problem, Some(DataProblem::Diverged));
    // The server repeats its vote every 2 s, but is ignored for 10 s after each warning.
    assert_eq!(bed.count_lines(2, "has data from ensemble"), 3, "{}", bed.logs());
}

#[test]
fn a_serving_member_warns_about_a_recovered_server_of_another_ensemble() {
    let id = |origin: u128| EnsembleId { id: origin << 64, agreed: true };
    let mut bed = TestEnsemble::with(&[1, 2, 3], move |config| {
        config.ensemble.as_mut().unwrap().ensemble_id = id(1);
    });
    bed.crash(1);
    bed.nodes.get_mut(&1).unwrap().config.ensemble.as_mut().unwrap().ensemble_id = id(2);
    bed.start(1);
    bed.peers(1).voting.trailer.recovery = Zxid::new(50, 0);
    bed.advance_time(5_000);
    assert!(bed.nodes[&3].serves, "{}", bed.logs());
    assert_eq!(bed.count_lines(3, "recovery_ignored"), 1, "{}", bed.logs());
}

#[test]
fn leaders_that_keep_crashing_are_trouble_but_a_rolling_restart_is_not() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    for expected in [false, false, false, true] {
        let leader = bed.leader().unwrap();
        assert_ne!(leader, 1);
        bed.crash(leader);
        bed.advance_time(2_000);
        bed.start(leader);
        bed.advance_time(2_000);
        let now_ms = bed.now.mono_ms;
        let mut reports = bed.replica(1).recent_trouble().reports(now_ms);
        assert_eq!(reports.any(|report| report.kind == Trouble::LostLeader), expected);
    }
}

#[test]
fn empty_disks_cause_no_warning_if_a_quorum_with_data_has_elected_the_leader() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.create(3, "/a");
    (1..=3).for_each(|sid| bed.crash(sid));
    (1..=3).for_each(|sid| bed.start(sid));
    bed.advance_time(3_000);
    for sid in [1, 2] {
        bed.crash(sid);
        bed.add_server(sid, voters(&[1, 2, 3]));
        bed.advance_time(3_000);
        assert!(bed.has(sid, "/a"), "{}", bed.logs());
    }
    assert_eq!(bed.leader(), Some(3));
    assert_eq!(bed.count_lines(3, QUORUM_WAS_EMPTY), 0, "{}", bed.logs());
}
