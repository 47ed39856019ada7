//! A follower reports every kind of transaction that does not fit its tree, and the servers whose
//! tree differs from a quorum's repair themselves.

use zk_wire::request::flags;
use zk_wire::{Op, Writer};

use super::inspection::encode_txn;
use super::testbed::TestEnsemble;
use crate::ids::ConnId;
use crate::leader_command::LeaderCommand;
use crate::log_events::{DIGEST_MISMATCH, REPAIR_BEGUN};
use crate::members::Sid;
use crate::provenance::Lineage;
use crate::replica::DataProblem;
use crate::txn::encode_digest;
use crate::zab::packet::kind;

fn encode(write: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut bytes = Vec::new();
    write(&mut bytes);
    bytes
}

/// Goal: the follower skips what it cannot apply, counts the mismatch and logs it.
/// Method: only one of the injected transactions has a digest, as if `digest.enabled` were off on
/// the leader for the others.
#[test]
fn a_transaction_that_does_not_fit_the_tree_is_reported() {
    let delete_missing = encode(|out| out.put_string("/missing"));
    let multi = encode(|out| {
        out.put_int(1);
        out.put_int(Op::DELETE.0);
        out.put_buffer(Some(&delete_missing));
    });
    let wrong_digest = encode(|out| {
        out.put_string("/ephemeral");
        encode_digest(out, 1);
    });
    for (op, body) in [
        (Op::DELETE, delete_missing),
        (Op::DELETE, wrong_digest),
        (Op::MULTI, multi),
        (Op::CLOSE_SESSION, encode(|out| out.put_strings(&["/ephemeral", "/missing"]))),
        (Op::CLOSE_SESSION, encode(|out| out.put_strings::<&str>(&[]))),
    ] {
        let mut bed = TestEnsemble::of(&[1, 2, 3]);
        let session = bed.open_session(2, ConnId(1), 20_000);
        bed.send_create(2, ConnId(1), "/ephemeral", flags::EPHEMERAL);
        let zxid = bed.replica(1).status().logged.next().unwrap();
        bed.inject_packet(1, kind::PROPOSAL, zxid, Some(&encode_txn(session, zxid, op, &body)));
        bed.inject_packet(1, kind::COMMIT, zxid, None);

        assert_eq!(bed.replica(1).status().zxid, zxid, "{op:?} {body:?}");
        assert_eq!(bed.replica(1).metrics().counts.mismatches, 1, "{op:?} {body:?}");
        assert_eq!(bed.count_lines(1, DIGEST_MISMATCH), 1, "{}", bed.logs());
    }
}

/// Stops all servers, and changes the data of a znode in the logs of the `damaged` ones.
fn stopped_with_damage(sids: &[Sid], damaged: &[Sid]) -> TestEnsemble {
    let mut bed = TestEnsemble::of(sids);
    bed.create(1, "/a");
    sids.iter().for_each(|sid| bed.crash(*sid));
    for sid in damaged {
        let (_, txn) = bed.nodes.get_mut(sid).unwrap().log.last_mut().unwrap();
        let path_and_data = b"/a\0\0\0\x01x";
        let start = txn.windows(7).position(|window| window == path_and_data).unwrap();
        txn[start + 6] = b'y';
    }
    bed
}

/// Starts all servers, and commits a write so that they compare their digests.
fn start_and_write(bed: &mut TestEnsemble) {
    Vec::from_iter(bed.nodes.keys().copied()).into_iter().for_each(|sid| bed.start(sid));
    bed.advance_time(500);
    bed.create(bed.leader().unwrap(), "/b");
}

fn repairing_servers(bed: &TestEnsemble) -> Vec<Sid> {
    bed.nodes.keys().copied().filter(|sid| bed.count_lines(*sid, REPAIR_BEGUN) > 0).collect()
}

fn assert_all_correct(bed: &mut TestEnsemble) {
    let sids = Vec::from_iter(bed.nodes.keys().copied());
    for sid in &sids {
        let replica = bed.replica(*sid);
        let data = replica.tree().find("/a").and_then(|znode| replica.tree().data(znode));
        assert_eq!((data, replica.data_problem()), (Some(&b"x"[..]), None), "server {sid}");
    }
    assert_eq!(bed.command(1, &LeaderCommand::Status), Ok(sids), "{}", bed.logs());
}

#[test]
fn the_server_that_a_quorum_outvotes_repairs_itself_even_if_it_leads() {
    for damaged in [1, 3] {
        let mut bed = stopped_with_damage(&[1, 2, 3], &[damaged]);
        start_and_write(&mut bed);
        bed.advance_time(2_000);
        assert_eq!(repairing_servers(&bed), [damaged], "{}", bed.logs());
        assert_all_correct(&mut bed);
    }
}

#[test]
fn two_outvoted_followers_are_repaired_one_after_the_other() {
    let mut bed = stopped_with_damage(&[1, 2, 3, 4, 5], &[1, 2]);
    start_and_write(&mut bed);
    bed.advance_time(1_500);
    assert_eq!(repairing_servers(&bed).len(), 1, "{}", bed.logs());
    bed.advance_time(2_500);
    assert_eq!(repairing_servers(&bed), [1, 2], "{}", bed.logs());
    assert_all_correct(&mut bed);
}

#[test]
fn a_new_leader_doubts_its_tree_until_a_quorum_has_matched_a_digest_of_its_epoch() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.create(1, "/a");
    bed.crash(3);
    bed.replica(2).pipeline.set_digest_difference(1);
    bed.advance_time(1_000);
    let problem = bed.replica(2).data_problem().map(|(problem, _)| problem);
    assert_eq!((bed.leader(), problem), (Some(2), Some(DataProblem::WrongTree)));
    bed.create(2, "/b");
    bed.advance_time(1_000);
    assert_eq!(bed.replica(2).data_problem(), None, "{}", bed.logs());
}

#[test]
fn a_learner_without_a_lineage_sets_a_different_tree_aside_and_warns() {
    let mut bed = stopped_with_damage(&[1, 2, 3], &[1]);
    bed.nodes.get_mut(&1).unwrap().stored().provenance.lineage = Lineage::default();
    (1..=3).for_each(|sid| bed.start(sid));
    bed.advance_time(1_000);
    assert_all_correct(&mut bed);
    let now = bed.now;
    let warnings = bed.replica(1).warnings(now);
    assert!(warnings.iter().any(|text| text.contains("may have diverged")), "{}", bed.logs());
}
