//! Tests ensembles whose data was restored, recovered or changed by a standalone server.

use zk_wire::{Code, Writer};

use super::standalone::StandaloneDriver;
use super::testbed::{TestEnsemble, TestServer, line, voters};
use crate::Replica;
use crate::config::{Config, EmptyDiskPolicy};
use crate::event::Event;
use crate::ids::{EnsembleId, PeerId, PeerPort, StoredEpochs};
use crate::members::{EnsembleMembership, Sid};
use crate::replica::DataProblem;
use crate::start::{StartupDecision, StoredMetadata};
use crate::zab::epoch::first_zxid;
use crate::zab::packet::{self, PROTOCOL, kind};

const RECOVERY_EPOCH: i64 = 1_000;
/// The server that keeps its data from before a recovery.
const OLD: Sid = 3;

fn serve(bed: &TestEnsemble, sids: &[Sid]) -> bool {
    sids.iter().all(|sid| bed.nodes[sid].serves)
}

fn membership(voters: &[Sid], observer: Sid) -> EnsembleMembership {
    let mut lines = Vec::from_iter(voters.iter().map(|sid| line(*sid, "participant")));
    lines.push(line(observer, "observer"));
    EnsembleMembership::parse(&lines.join("\n")).unwrap()
}

/// Replaces a server with a stopped one that has an empty disk and the given configuration file.
fn wipe(bed: &mut TestEnsemble, sid: Sid, file: EnsembleMembership) -> &mut TestServer {
    if bed.nodes.contains_key(&sid) {
        bed.crash(sid);
    }
    bed.add_server(sid, file);
    bed.crash(sid);
    let node = bed.nodes.get_mut(&sid).unwrap();
    node.stored().empty_disk = EmptyDiskPolicy::WaitsForAllVotes;
    node
}

/// Replaces a stopped server's log with a snapshot of its znodes at the first zxid of `epoch`.
fn replace_log_with_snapshot(node: &mut TestServer, epoch: i64) {
    let zxid = first_zxid(epoch);
    let mut tree = node.recover().tree;
    tree.mark_applied(zxid);
    let mut pieces = Vec::new();
    tree.snapshot_begin(std::iter::empty(), |piece| pieces.push(piece.to_vec()));
    let mut znodes = Vec::new();
    assert!(tree.snapshot_slice(1 << 20, &mut znodes));
    let mut end = Vec::new();
    tree.snapshot_end(&mut end);
    pieces.extend([znodes, end]);

    node.base = Some((zxid, pieces));
    node.log.clear();
}

/// Gives a stopped server the files that `zk-agent recover` writes for an empty tree.
fn recover(bed: &mut TestEnsemble, sid: Sid, file: EnsembleMembership) {
    let node = wipe(bed, sid, file);
    replace_log_with_snapshot(node, RECOVERY_EPOCH);
    node.epochs = StoredEpochs { accepted: RECOVERY_EPOCH, current: RECOVERY_EPOCH };
    node.stored().ensemble_id = EnsembleId::default().after_recovery(7);
    let mut metadata = StoredMetadata::default();
    metadata.on_recovered(RECOVERY_EPOCH, 7);
    metadata.configure(&mut node.config);
}

/// Runs a stopped member as a standalone server that creates one znode, and prepares its restart as
/// a member.
fn write_standalone(bed: &mut TestEnsemble, sid: Sid, path: &str) {
    let node = bed.nodes.get_mut(&sid).unwrap();
    let mut metadata = StoredMetadata {
        provenance: Some(node.stored().provenance.clone()),
        membership: node.stored().stored_membership.clone(),
    };
    let config = Config { ensemble: None, ..node.config.clone() };
    assert_eq!(metadata.on_loaded(&config, sid, &node.recover()), StartupDecision::Loaded);

    let mut driver = StandaloneDriver::new(config.clone());
    driver.replica = Replica::new(config, node.recover(), driver.now);
    driver.connect(0);
    driver.create(0, 1, path, 0);
    node.log.extend(driver.log);

    assert_eq!(metadata.on_loaded(&node.config, sid, &node.recover()), StartupDecision::Loaded);
    metadata.configure(&mut node.config);
}

/// Returns a stopped ensemble of server 2 and server [`OLD`].
fn lost_ensemble(has_transactions: bool) -> TestEnsemble {
    let mut bed = TestEnsemble::of(&[2, OLD]);
    if has_transactions {
        bed.create(OLD, "/old");
    }
    bed.advance_time(1_000);
    bed.crash(2);
    bed.crash(OLD);
    bed
}

fn assert_old_member_stays_out(bed: &mut TestEnsemble) {
    let problem = bed.replica(OLD).data_problem();
    let is_reported = problem.as_ref().is_some_and(|(problem, reason)| {
        *problem == DataProblem::Diverged && reason.contains("recovered without this server")
    });
    assert!(is_reported, "{problem:?}: {}", bed.logs());
    assert!(!bed.nodes[&OLD].serves, "{}", bed.logs());
    assert_eq!(bed.members(OLD), [2, OLD]);
}

/// Goal: an empty server gives no quorum to a member from before a recovery, whether its own
/// configuration file lists it as a voter or as an observer.
///
/// Method: both servers start before the recovered server, which the old membership does not list.
#[test]
fn an_empty_server_gives_an_old_member_no_quorum() {
    for file in [voters(&[1, 2]), membership(&[1], 2)] {
        let mut bed = lost_ensemble(true);
        recover(&mut bed, 1, file.clone());
        wipe(&mut bed, 2, file);
        bed.start(2);
        bed.start(OLD);
        bed.advance_time(5_000);
        assert!(!bed.nodes[&2].serves && !bed.nodes[&OLD].serves, "{}", bed.logs());

        bed.start(1);
        bed.advance_time(10_000);
        assert!(serve(&bed, &[1, 2]), "{}", bed.logs());
        assert_old_member_stays_out(&mut bed);
    }
}

/// Goal: an old member does not adopt the membership of a recovered ensemble through an empty
/// server. This also applies to a member that has entered an epoch but has no transactions.
///
/// Method: server 4 never starts, so the empty server has only the recovered server's membership,
/// and neither its data nor its ensemble ID.
#[test]
fn an_old_member_learns_of_a_recovery_from_an_empty_server() {
    for has_transactions in [true, false] {
        let mut bed = lost_ensemble(has_transactions);
        recover(&mut bed, 1, voters(&[1, 2, 4]));
        wipe(&mut bed, 2, voters(&[1, 2, 4]));
        bed.start(1);
        bed.start(2);
        bed.advance_time(2_000);
        assert!(!bed.nodes[&2].serves, "{}", bed.logs());

        bed.start(OLD);
        bed.advance_time(5_000);
        assert_old_member_stays_out(&mut bed);
    }
}

/// Goal: an old member reports a recovery even if the only server that it knows follows the
/// recovered ensemble without being a member, and so has no `server.N` line to compare.
#[test]
fn an_old_member_learns_of_a_recovery_from_a_server_that_is_not_a_member() {
    let mut bed = lost_ensemble(true);
    recover(&mut bed, 1, voters(&[1]));
    wipe(&mut bed, 2, voters(&[1, 2]));
    bed.start(1);
    bed.start(2);
    bed.advance_time(2_000);
    assert!(serve(&bed, &[1, 2]), "{}", bed.logs());
    assert_eq!(bed.members(2), [1]);

    bed.start(OLD);
    bed.advance_time(5_000);
    assert_old_member_stays_out(&mut bed);
}

/// Method: the old member has no ensemble ID, so its first probe already confirms the recovered
/// process, and only the reported recovery causes further probes.
#[test]
fn an_old_member_is_replaced_only_once_the_recovered_ensemble_has_a_quorum() {
    const REPLACED: &str = "now runs at the address of server 2";
    let mut bed = lost_ensemble(true);
    bed.nodes.get_mut(&OLD).unwrap().stored().ensemble_id = EnsembleId::default();
    recover(&mut bed, 2, voters(&[1, 2]));
    wipe(&mut bed, 1, voters(&[1, 2]));
    bed.start(2);
    bed.start(OLD);
    bed.advance_time(3_000);
    assert_eq!(bed.count_lines(OLD, REPLACED), 0, "{}", bed.logs());

    bed.start(1);
    bed.advance_time(5_000);
    assert_eq!(bed.count_lines(OLD, REPLACED), 1, "{}", bed.logs());
    assert_old_member_stays_out(&mut bed);
}

/// Goal: the votes of an old member do not make a recovered server ignore its replacement, which
/// has the same server ID.
#[test]
fn the_replacement_of_an_old_member_joins_without_delay() {
    let mut bed = lost_ensemble(true);
    recover(&mut bed, 2, voters(&[2, OLD]));
    bed.start(2);
    bed.start(OLD);
    bed.advance_time(1_000);
    assert_old_member_stays_out(&mut bed);

    wipe(&mut bed, OLD, voters(&[2, OLD]));
    bed.start(OLD);
    bed.advance_time(2_000);
    assert!(serve(&bed, &[2, OLD]), "{}", bed.logs());
}

/// Goal: a recovered server keeps its membership against an old member's, even if it has run
/// standalone since the recovery.
///
/// Method: the old member has no ensemble ID, so only the membership versions decide.
#[test]
fn a_recovered_membership_stays_the_newest_after_a_standalone_period() {
    let mut bed = lost_ensemble(true);
    bed.nodes.get_mut(&OLD).unwrap().stored().ensemble_id = EnsembleId::default();
    recover(&mut bed, 2, voters(&[1, 2, 4]));
    write_standalone(&mut bed, 2, "/standalone");
    bed.start(2);
    bed.start(OLD);
    bed.advance_time(5_000);
    assert_eq!(bed.members(2), [1, 2, 4], "{}", bed.logs());
    assert_old_member_stays_out(&mut bed);
}

/// Goal: a restored server can join although it has adopted a membership from before the restore,
/// which has a higher version than the leader's.
///
/// Method: four of five servers are restored from a backup that predates a reconfig. Server 4 hears
/// from the fifth server, and is then down while the other three elect a leader.
#[test]
fn a_membership_from_before_a_restore_keeps_no_member_out() {
    let all = [1, 2, 3, 4, 5];
    let mut bed = TestEnsemble::of(&all);
    bed.create(5, "/kept");
    let backup = bed.nodes[&5].log.clone();
    let file = bed.peers(5).known().committed.clone();
    let xid = bed.reconfigure(5, &[line(6, "observer")], "");
    assert_eq!(bed.answer(5, xid), Some(Code::OK), "{}", bed.logs());
    bed.crash(5);
    for sid in 1..=4 {
        let node = wipe(&mut bed, sid, file.clone());
        node.log.clone_from(&backup);
        node.epochs = StoredEpochs { accepted: 1, current: 1 };
    }

    bed.start(4);
    bed.start(5);
    bed.advance_time(1_000);
    assert_eq!(bed.members(4), [1, 2, 3, 4, 5, 6], "{}", bed.logs());
    bed.crash(4);
    bed.crash(5);
    for sid in 1..=3 {
        bed.start(sid);
    }
    bed.advance_time(1_000);
    let xid = bed.create(3, "/after-the-restore");
    assert_eq!(bed.answer(3, xid), Some(Code::OK), "{}", bed.logs());

    bed.start(4);
    bed.advance_time(10_000);
    assert!(bed.logs().contains("server 4 has a newer membership"), "{}", bed.logs());
    assert!(serve(&bed, &[1, 2, 3, 4]), "{}", bed.logs());
    assert_eq!(bed.members(4), all);
}

/// Returns an ensemble whose only voter has led epoch 2 without a transaction, and has then created
/// `/standalone` as a standalone server. That transaction has a zxid of epoch 1. Server 2 has
/// followed in epoch 2 and is stopped.
fn standalone_after_an_empty_epoch() -> TestEnsemble {
    let mut bed = TestEnsemble::of(&[1]);
    bed.add_server(2, voters(&[1, 2]));
    bed.create(1, "/first");
    bed.advance_time(1_000);
    bed.crash(1);
    bed.start(1);
    bed.advance_time(3_000);
    assert_eq!(bed.nodes[&2].epochs.current, 2, "{}", bed.logs());

    bed.crash(2);
    bed.crash(1);
    write_standalone(&mut bed, 1, "/standalone");
    assert_eq!(bed.nodes[&1].log.last().unwrap().0.epoch(), 1);
    bed.start(1);
    bed.advance_time(1_000);
    bed
}

/// Goal: a learner at the first zxid of an epoch gets the transactions with lower zxids that its
/// leader has since written as a standalone server.
#[test]
fn a_learner_gets_the_transactions_of_a_standalone_period() {
    let mut bed = standalone_after_an_empty_epoch();
    replace_log_with_snapshot(bed.nodes.get_mut(&2).unwrap(), 2);
    bed.start(2);
    bed.advance_time(3_000);
    assert!(bed.nodes[&2].serves && bed.has(2, "/standalone"), "{}", bed.logs());
}

/// Goal: a ZooKeeper learner, which reports only its last zxid, also gets these transactions.
#[test]
fn a_zookeeper_learner_gets_a_snapshot_after_a_standalone_period() {
    let mut bed = standalone_after_an_empty_epoch();
    let mut learner_info = Vec::new();
    learner_info.put_long(9);
    learner_info.put_int(PROTOCOL);
    learner_info.put_long(0);
    let zxid = first_zxid(2);
    let mut bytes = Vec::new();
    packet::put(kind::OBSERVERINFO, zxid, Some(&learner_info), &mut bytes);
    packet::put(kind::ACKEPOCH, zxid, Some(&2_i32.to_be_bytes()), &mut bytes);

    let peer = PeerId(PeerId::ACCEPTED + 1_000);
    bed.step(1, Event::PeerAccepted { peer, port: PeerPort::Quorum });
    bed.step(1, Event::PeerBytes { peer, bytes: &bytes });
    bed.advance_time(100);
    assert!(bed.logs().contains("syncing server=9 by=SNAP"), "{}", bed.logs());
}
