//! A member has no tree while it receives a snapshot, and gets it back if the transfer fails.
//!
//! Method: server 1 has missed too much for a DIFF. Its leader, server 3, never learns that its
//! socket has drained, so the transfer stops after its first part.

use zk_wire::request::encode_create;
use zk_wire::{Acl, Code, Op, Writer, perms};

use super::testbed::TestEnsemble;
use crate::event::Event;
use crate::log_events::{REPAIR_BEGUN, SNAPSHOT_TAKEN};
use crate::members::Sid;
use crate::provenance::RepairPhase;
use crate::replica::ServerRole;
use crate::request::prepare::CONFIG_PATH;
use crate::tree::znode::ROOT;

const RECEIVER: Sid = 1;
const OTHER: Sid = 2;
const LEADER: Sid = 3;

fn root_acl() -> Vec<Acl> {
    vec![Acl::new(perms::READ, "world", "anyone")]
}

/// Returns an ensemble in which server 1 is down. It has `/old`, but lacks `/new0` to `/new7`.
fn one_is_far_behind() -> TestEnsemble {
    let mut bed = TestEnsemble::with(&[RECEIVER, OTHER, LEADER], |config| {
        config.cache_txns_min = 2;
        config.cache_bytes_max = 0;
        config.log_sync_permille = None;
    });
    assert_eq!(bed.leader(), Some(LEADER));
    bed.request(OTHER, Op::SET_ACL, |out| {
        out.put_string("/");
        Acl::encode_list(&root_acl(), out);
        out.put_int(-1);
    });
    bed.create(OTHER, "/old");
    bed.crash(RECEIVER);
    let value = vec![0; 64 << 10];
    for number in 0..8 {
        bed.request(OTHER, Op::CREATE, |out| {
            encode_create(out, &format!("/new{number}"), Some(&value[..]), &Acl::open(), 0, None)
        });
    }
    bed
}

fn begin_transfer(bed: &mut TestEnsemble) {
    bed.stuck.insert(LEADER);
    bed.start(RECEIVER);
    bed.advance_time(500);
    assert!(!bed.replica(RECEIVER).has_tree(), "{}", bed.logs());
}

fn during_transfer() -> TestEnsemble {
    let mut bed = one_is_far_behind();
    begin_transfer(&mut bed);
    bed
}

fn has_logged(bed: &TestEnsemble, text: &str) -> bool {
    bed.nodes[&RECEIVER].lines.iter().any(|line| line.contains(text))
}

fn assert_catches_up(bed: &mut TestEnsemble) {
    bed.release(LEADER);
    bed.advance_time(10_000);
    assert!(bed.has(RECEIVER, "/old") && bed.has(RECEIVER, "/new7"), "{}", bed.logs());
    let xid = bed.create(RECEIVER, "/later");
    assert_eq!(bed.answer(RECEIVER, xid), Some(Code::OK), "{}", bed.logs());
}

#[test]
fn a_member_without_its_tree_still_describes_its_data() {
    let mut bed = during_transfer();
    let last = bed.nodes[&RECEIVER].log.last().unwrap().0;
    assert!(!bed.has(RECEIVER, "/old"));
    let replica = bed.replica(RECEIVER);
    let status = replica.status();
    assert_eq!((status.zxid, status.logged, replica.role()), (last, last, ServerRole::Looking));
    // The modified root counts as a client's znode.
    assert_eq!((status.znodes, replica.client_znodes()), (6, 2));
    let tree = replica.tree();
    assert_eq!(tree.acls.list(tree.node(ROOT).acl).to_vec(), root_acl());
    assert_catches_up(&mut bed);
}

#[test]
fn a_member_without_its_tree_writes_no_snapshot_and_stops_without_a_reload() {
    let mut bed = during_transfer();
    let log = bed.nodes[&RECEIVER].log.clone();
    assert_eq!(bed.replica(RECEIVER).begin_export(&mut Vec::new()), None);
    for event in
        [Event::SnapshotRequested, Event::Stopping, Event::Stopped, Event::SnapshotRequested]
    {
        bed.step(RECEIVER, event);
    }
    bed.advance_time(100);
    assert!(!bed.replica(RECEIVER).has_tree());
    assert!(!has_logged(&bed, SNAPSHOT_TAKEN));
    assert_eq!(bed.nodes[&RECEIVER].log, log);

    bed.crash(RECEIVER);
    bed.start(RECEIVER);
    assert!(bed.has(RECEIVER, "/old"));
    assert_catches_up(&mut bed);
}

/// Goal: the remaining two servers elect a leader, which needs the receiver's vote.
#[test]
fn a_member_reloads_and_votes_if_the_leader_dies_during_the_transfer() {
    let mut bed = during_transfer();
    bed.crash(LEADER);
    bed.deliver();
    assert!(has_logged(&bed, "ensemble: reloading") && bed.has(RECEIVER, "/old"), "{}", bed.logs());
    assert_catches_up(&mut bed);
    assert_eq!(bed.leader(), Some(OTHER));
    assert!(!has_logged(&bed, REPAIR_BEGUN));
}

#[test]
fn a_repair_continues_after_an_interrupted_transfer() {
    let mut bed = one_is_far_behind();
    let node = bed.nodes.get_mut(&RECEIVER).unwrap();
    node.log.clear();
    node.config.ensemble.as_mut().unwrap().provenance.repair = Some(RepairPhase::Waiting);
    begin_transfer(&mut bed);
    bed.crash(LEADER);
    bed.advance_time(3_000);
    assert_eq!(bed.leader(), None, "{}", bed.logs());

    bed.start(LEADER);
    assert_catches_up(&mut bed);
    assert_eq!(bed.peers(RECEIVER).provenance.repair(), None);
}

#[test]
fn a_member_whose_log_has_shrunk_during_the_transfer_does_not_vote() {
    let mut bed = during_transfer();
    bed.nodes.get_mut(&RECEIVER).unwrap().log.pop();
    bed.crash(LEADER);
    bed.advance_time(3_000);
    assert!(has_logged(&bed, REPAIR_BEGUN), "{}", bed.logs());
    assert_eq!(bed.leader(), None, "{}", bed.logs());

    bed.start(LEADER);
    assert_catches_up(&mut bed);
}

#[test]
fn a_member_whose_files_fail_to_reload_repairs_itself_without_voting() {
    let mut bed = during_transfer();
    let node = bed.nodes.get_mut(&RECEIVER).unwrap();
    node.log.clear();
    node.fails_next_reload = true;
    bed.crash(LEADER);
    bed.advance_time(3_000);
    assert_eq!(bed.peers(RECEIVER).provenance.repair(), Some(RepairPhase::Waiting));
    assert_eq!(bed.leader(), None, "{}", bed.logs());

    bed.start(LEADER);
    assert_catches_up(&mut bed);
    assert_eq!(bed.peers(RECEIVER).provenance.repair(), None);
}

#[test]
fn the_receiver_frees_its_cache_and_the_leader_pins_its_own_until_the_transfer_ends() {
    let mut bed = during_transfer();
    assert_eq!(bed.replica(RECEIVER).txn_cache_bytes(), 0);
    assert!(bed.replica(LEADER).is_txn_cache_pinned());
    bed.crash(RECEIVER);
    bed.deliver();
    assert!(!bed.replica(LEADER).is_txn_cache_pinned());
}

#[test]
fn a_slow_reload_is_requested_once_and_restores_the_config_znode() {
    let mut bed = during_transfer();
    bed.slow_files.insert(RECEIVER);
    bed.crash(OTHER);
    bed.crash(LEADER);
    bed.advance_time(2_000);
    assert_eq!(bed.count_lines(RECEIVER, "ensemble: reloading"), 1, "{}", bed.logs());

    let recovered = &mut Some(Box::new(bed.nodes[&RECEIVER].recover()));
    bed.step(RECEIVER, Event::StateReloaded { recovered });
    let replica = bed.replica(RECEIVER);
    let config = replica.tree().data(replica.tree().find(CONFIG_PATH).unwrap());
    assert_eq!(config, Some(replica.overview().unwrap().members.text.as_bytes()));
}

#[test]
fn a_snapshot_keeps_the_replaced_files_only_during_a_repair() {
    for repairs in [false, true] {
        let mut bed = one_is_far_behind();
        if repairs {
            bed.restart_for_repair(RECEIVER);
        } else {
            bed.start(RECEIVER);
        }
        assert_catches_up(&mut bed);
        assert_eq!(bed.nodes[&RECEIVER].times_set_aside, usize::from(repairs));
    }
}
