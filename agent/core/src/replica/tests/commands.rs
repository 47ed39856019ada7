//! The leader carries out an operator's command, or explains why it refuses.

use zk_wire::request::ReconfigRequest;
use zk_wire::{Code, Op};

use super::testbed::{TestEnsemble, line, voters};
use crate::audit::AuditEntry;
use crate::event::Event;
use crate::leader_command::LeaderCommand;
use crate::members::Sid;

fn change_voters(sids: &[Sid], version: i64) -> LeaderCommand {
    LeaderCommand::ChangeMembership { text: voters(sids).text, version }
}

#[test]
fn an_unsafe_command_is_refused_through_every_server() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.crash(2);
    bed.advance_time(100);
    for (order, reason) in [
        (change_voters(&[2, 3], -1), "not a quorum of the new membership"),
        (change_voters(&[1, 3], 7), "read it again"),
        (LeaderCommand::TransferLeadership(2), "is not up to date"),
        (LeaderCommand::TransferLeadership(4), "has no vote"),
    ] {
        for sid in [1, 3] {
            let refusal = bed.command(sid, &order).unwrap_err();
            assert!(refusal.contains(reason), "{refusal}");
        }
    }
    bed.step(3, Event::DiskSpace { available: false });
    let refusal = bed.command(1, &change_voters(&[1, 3], -1)).unwrap_err();
    assert!(refusal.contains("disk is full"), "{refusal}");
    assert_eq!((bed.leader(), bed.members(3)), (Some(3), vec![1, 2, 3]));
}

#[test]
fn a_membership_change_blocks_other_commands_and_is_audited() {
    let mut bed = TestEnsemble::with(&[1, 2, 3], |config| config.audit = true);
    bed.slow.extend([1, 2]);
    assert_eq!(bed.command(1, &change_voters(&[1, 3], -1)), Ok(vec![1, 2, 3]));
    for order in [change_voters(&[2, 3], -1), LeaderCommand::TransferLeadership(1)] {
        let refusal = bed.command(1, &order).unwrap_err();
        assert!(refusal.contains("busy with another change"), "{refusal}");
    }

    bed.resume_disk(1);
    assert_eq!(bed.members(3), [1, 3]);
    assert_eq!(bed.nodes[&3].audit_log, [AuditEntry::reconfig()]);
    assert_eq!(bed.nodes[&1].audit_log, [], "only the leader audits its command");
}

#[test]
fn the_leader_does_not_audit_a_clients_reconfig_or_its_own_empty_transaction_as_a_command() {
    let mut bed = TestEnsemble::with(&[1, 2, 3], |config| config.audit = true);
    bed.create(2, "/opens-the-session");
    bed.slow.extend([1, 2, 3]);
    bed.reconfigure(2, &[], "1");
    // A write during the reconfig makes the leader add the empty transaction.
    bed.create(2, "/a");
    (1..=3).for_each(|sid| bed.resume_disk(sid));
    assert!(bed.has(3, "/a"));
    assert!(!bed.nodes[&3].audit_log.contains(&AuditEntry::reconfig()));
}

#[test]
fn only_the_latest_answers_are_kept() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    for _ in 0..200 {
        assert_eq!(bed.command(1, &LeaderCommand::Status), Ok(vec![1, 2, 3]));
    }
    let kept = (0..200).filter(|number| bed.replica(1).command_result(*number).is_some());
    assert_eq!(Vec::from_iter(kept), Vec::from_iter(72..200));
}

#[test]
fn a_reconfig_of_another_version_is_refused() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    let request =
        ReconfigRequest { joining: None, leaving: Some("2".into()), members: None, config_id: 7 };
    let xid = bed.request(1, Op::RECONFIG, |out| request.encode(out));
    assert_eq!(bed.answer(1, xid), Some(Code::BAD_VERSION));
}

#[test]
fn a_leader_answers_the_reconfig_that_removes_it_before_it_disconnects_its_clients() {
    let mut bed = TestEnsemble::with(&[1, 2, 3], |config| config.hold_ms = 0);
    let xid = bed.reconfigure(3, &[], "3");
    assert_eq!(bed.answer(3, xid), Some(Code::OK), "{}", bed.logs());
}

#[test]
fn a_server_counts_as_healthy_until_it_has_been_silent_or_stalled_for_too_long() {
    for (slow, healthy) in [(1, [2, 3]), (3, [1, 2])] {
        let mut bed = TestEnsemble::of(&[1, 2, 3]);
        bed.create(2, "/opens-the-session");
        bed.slow.insert(slow);
        bed.create(2, "/a");
        bed.advance_time(1_900);
        assert_eq!(bed.command(3, &LeaderCommand::Status), Ok(vec![1, 2, 3]));
        bed.advance_time(800);
        assert_eq!(bed.command(3, &LeaderCommand::Status), Ok(healthy.to_vec()));
    }

    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.create(1, "/a");
    bed.delayed.insert(1);
    bed.advance_time(995);
    assert_eq!(bed.command(3, &LeaderCommand::Status), Ok(vec![1, 2, 3]));
    bed.advance_time(5);
    assert_eq!(bed.command(3, &LeaderCommand::Status), Ok(vec![2, 3]));
}

#[test]
fn an_observer_neither_succeeds_the_leader_nor_counts_toward_a_new_quorum() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.reconfigure(3, &[line(1, "observer")], "");
    bed.advance_time(1_000);
    let refusal = bed.command(3, &LeaderCommand::TransferLeadership(1)).unwrap_err();
    assert!(refusal.contains("has no vote"), "{refusal}");
    let refusal = bed.command(3, &change_voters(&[1, 3], -1)).unwrap_err();
    assert!(refusal.contains("only servers [2, 3]"), "{refusal}");
}

#[test]
fn a_transfer_to_the_leader_itself_changes_nothing_and_a_stopping_leader_refuses_changes() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    let epoch = bed.replica(3).leading_epoch();
    assert!(bed.command(1, &LeaderCommand::TransferLeadership(3)).is_ok());
    assert_eq!(bed.replica(3).leading_epoch(), epoch);

    let version = bed.replica(3).overview().unwrap().members.version;
    assert!(bed.command(1, &change_voters(&[2, 3], version)).is_ok());
    assert_eq!(bed.members(3), [2, 3]);

    bed.step(3, Event::Stopping);
    let refusal = bed.command(3, &change_voters(&[3], -1)).unwrap_err();
    assert!(refusal.contains("busy"), "{refusal}");
}

#[test]
fn a_removed_leader_is_succeeded_by_the_lowest_voter_that_has_stored_the_reconfig() {
    for (slow, leaving, successor) in [(None, "5", 1), (Some(1), "5", 2), (None, "1,5", 2)] {
        let mut bed = TestEnsemble::of(&[1, 2, 3, 4, 5]);
        bed.create(5, "/opens-the-session");
        bed.slow.extend(slow);
        bed.reconfigure(5, &[], leaving);
        bed.advance_time(100);
        assert_eq!(bed.leader(), Some(successor), "{}", bed.logs());
    }
}

#[test]
fn a_client_cannot_request_a_membership_that_zookeeper_would_refuse() {
    for (standalone_enabled, joining, leaving, code) in [
        (true, "", "1,2", Code::BAD_ARGUMENTS),
        (false, "", "1,2", Code::OK),
        (true, "server.-1=h9:1:2:observer;3", "", Code::BAD_ARGUMENTS),
        (true, "server.8=LOCALHOST:1:2:observer;3,server.9=LOCALHOST:1:2:observer;3", "", Code::OK),
        (true, "server.8=h9:1:2:observer;3,server.9=h9:1:2:observer;3", "", Code::BAD_ARGUMENTS),
    ] {
        let mut bed = TestEnsemble::with(&[1, 2, 3], move |config| {
            config.standalone_enabled = standalone_enabled;
        });
        let joining = Vec::from_iter((!joining.is_empty()).then(|| joining.to_owned()));
        let xid = bed.reconfigure(3, &joining, leaving);
        assert_eq!(bed.answer(3, xid), Some(code), "+{joining:?} -{leaving}");
    }
}
