//! A server serves and counts as up to date only while its disk keeps storing transactions.

use super::testbed::{TestEnsemble, line};
use crate::event::Event;
use crate::leader_command::LeaderCommand;
use crate::log_events::SNAPSHOT_TAKEN;
use crate::members::{EnsembleMembership, Sid};

const LEADER: Sid = 3;

/// Returns three servers whose `syncLimit` is longer than any stall in these tests.
fn three_servers() -> TestEnsemble {
    let mut bed = TestEnsemble::with(&[1, 2, 3], |config| {
        config.ensemble.as_mut().unwrap().sync_ticks = 10;
    });
    assert_eq!(bed.leader(), Some(LEADER));
    bed.create(2, "/opens-the-session");
    bed
}

fn up_to_date(bed: &mut TestEnsemble, number: i64) -> Vec<Sid> {
    bed.step(LEADER, Event::LeaderCommand { number, order: &LeaderCommand::Status });
    bed.replica(LEADER).command_result(number).cloned().unwrap().unwrap()
}

#[test]
fn a_server_that_stores_no_proposals_is_not_up_to_date() {
    for (stalled, others) in [(1, [2, LEADER]), (LEADER, [1, 2])] {
        let mut bed = three_servers();
        bed.advance_time(3_000);
        bed.slow.insert(stalled);
        bed.create(2, "/a");
        bed.advance_time(1_500);
        assert_eq!(up_to_date(&mut bed, 1), [1, 2, 3], "idle time is not part of a stall");
        bed.advance_time(1_000);
        assert_eq!(up_to_date(&mut bed, 2), others);
        bed.resume_disk(stalled);
        bed.advance_time(300);
        assert_eq!(up_to_date(&mut bed, 3), [1, 2, 3]);
    }
}

#[test]
fn a_server_that_works_through_a_backlog_stays_up_to_date() {
    for slow in [1, LEADER] {
        let mut bed = three_servers();
        bed.slow.insert(slow);
        let mut backlog = Vec::new();
        for number in 1..=6 {
            bed.create(2, &format!("/a{number}"));
            backlog.push((number, bed.replica(slow).pipeline.logged()));
        }
        for (number, zxid) in backlog {
            bed.advance_time(1_000);
            assert_eq!(up_to_date(&mut bed, number), [1, 2, 3]);
            bed.step(slow, Event::Durable { zxid });
        }
    }
}

#[test]
fn an_observer_stops_serving_only_if_its_data_stays_stale() {
    let lines = [1, 2, 3].map(|sid| line(sid, "participant")).join("\n");
    let members = EnsembleMembership::parse(&format!("{lines}\n{}", line(4, "observer"))).unwrap();
    let mut bed = TestEnsemble::with(&[1, 2, 3, 4], move |config| {
        config.ensemble.as_mut().unwrap().members = members.clone();
    });
    bed.slow.insert(4);
    bed.create(2, "/applied-ahead");
    bed.advance_time(8_000);
    assert!(bed.nodes[&4].serves && bed.has(4, "/applied-ahead"));

    bed.create(2, "/waits");
    bed.advance_time(2_500);
    assert!(bed.nodes[&4].serves && !bed.has(4, "/waits"));
    bed.advance_time(1_000);
    assert!(!bed.nodes[&4].serves, "{}", bed.logs());

    bed.resume_disk(4);
    bed.advance_time(1_000);
    assert!(bed.nodes[&4].serves && bed.has(4, "/waits"), "{}", bed.logs());
}

fn takes_snapshot(bed: &mut TestEnsemble, sid: Sid) -> bool {
    let logged_before = bed.nodes[&sid].lines.len();
    bed.step(sid, Event::SnapshotRequested);
    bed.nodes[&sid].lines[logged_before..].iter().any(|line| line.starts_with(SNAPSHOT_TAKEN))
}

/// Goal: a member that has left because its log is full takes the snapshot that frees the log.
#[test]
fn a_member_whose_log_is_full_takes_a_snapshot_after_it_has_left() {
    let mut bed = three_servers();
    bed.slow.insert(1);
    bed.step(1, Event::DiskSpace { available: false });
    bed.create(2, "/waits");
    bed.step(1, Event::LogStuck);
    assert!(bed.nodes[&1].serves, "a tree that is not ahead of the disk is kept");

    bed.crash(LEADER);
    bed.advance_time(5_000);
    assert!(!bed.nodes[&1].serves);
    bed.step(1, Event::LogStuck);
    assert!(!bed.logs().contains("reloading"), "a snapshot may still free the log");
    assert!(takes_snapshot(&mut bed, 1), "{}", bed.logs());

    bed.step(1, Event::LogStuck);
    assert!(bed.logs().contains("reloading"), "one snapshot has not been enough");
}

/// Goal: a tree that is ahead of a full log is reloaded rather than saved, and nothing is lost.
#[test]
fn a_tree_that_is_ahead_of_a_stuck_log_is_reloaded() {
    for stuck in [1, LEADER] {
        let mut bed = three_servers();
        bed.slow.insert(stuck);
        bed.create(2, "/applied-ahead");
        bed.step(stuck, Event::LogStuck);
        assert!(bed.nodes[&stuck].serves, "a log that has space again is only slow");

        bed.step(stuck, Event::DiskSpace { available: false });
        bed.step(stuck, Event::LogStuck);
        bed.advance_time(2_000);
        assert!(bed.has(stuck, "/applied-ahead") && !takes_snapshot(&mut bed, stuck));

        bed.step(stuck, Event::LogStuck);
        bed.advance_time(2_000);
        assert!(!bed.has(stuck, "/applied-ahead"), "{}", bed.logs());
        assert!(takes_snapshot(&mut bed, stuck), "{}", bed.logs());

        bed.step(stuck, Event::DiskSpace { available: true });
        bed.resume_disk(stuck);
        bed.advance_time(2_000);
        assert!(bed.nodes[&stuck].serves && bed.has(stuck, "/applied-ahead"), "{}", bed.logs());
    }
}
