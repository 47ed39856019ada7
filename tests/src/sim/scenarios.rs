//! Scripted scenarios that each test one rule of the protocol.
//!
//! Each scenario must pass normally, and fail with the planted bug that disables its rule.

use zk_core::bugs::PlantedBug;
use zk_core::{Config, Event, PeerPort};
use zk_wire::request::flags::EPHEMERAL;

use super::disk::CrashKind;
use super::net::SimPacket;
use super::{SimWorld, key_changes, repairs, requests};
use crate::drive::model::TreeChange;
use crate::drive::{DriverEvent, ReplicaDriver, chaos};
use crate::history::RecordedRequest;

/// All scenarios, each with the bug that it must detect and part of the expected failure message.
pub const SCENARIOS: &[(fn(), PlantedBug, &str)] = &[
    (partitioned_minority_stops_answering, PlantedBug::AnswersWithoutLease, "two lock holders"),
    (hold_counts_from_the_last_quorum, PlantedBug::HeldFromLoss, "i38_"),
    (short_partition_only_delays, PlantedBug::AnswersWithoutLease, "answered without a quorum"),
    (late_request_waits_for_a_renewal, PlantedBug::AnswersUnreported, "without a renewal"),
    (deposed_leader_answers_no_sync, PlantedBug::SyncUnconfirmed, "stale sync"),
    (deposed_pair_answers_no_sync, PlantedBug::SyncOfMinority, "stale sync"),
    (deposed_leader_admits_no_client, PlantedBug::DeposedAdmits, "admitted"),
    (deposed_leader_fails_no_create, PlantedBug::CreateFailsUnsynced, "stale NODEEXISTS"),
    (lagging_learner_fails_no_create, PlantedBug::CreateFailsUnsynced, "RealTime"),
    (pending_znode_fails_no_create, PlantedBug::CreateFailsOnPending, "not durable"),
    (delete_stays_behind_a_deferred_create, PlantedBug::CreateOvertaken, "i26_"),
    (key_changes::next_leader_learns_the_key, PlantedBug::KeysNotAdopted, "i59_"),
    (
        key_changes::lagging_follower_calls_no_password_wrong,
        PlantedBug::PasswordJudgedEarly,
        "i59_",
    ),
    (
        key_changes::isolated_leader_issues_no_new_password,
        PlantedBug::KeyIssuedEarly,
        "without a quorum",
    ),
    (key_changes::lost_response_keeps_the_old_password_valid, PlantedBug::MovedAtAnswer, "i59_"),
    (key_changes::second_order_takes_no_password_back, PlantedBug::KeyTakenBack, "previous key"),
    (key_changes::upgraded_session_is_awaited, PlantedBug::UpgradeUnawaited, "i59_"),
    (key_changes::long_local_session_is_awaited, PlantedBug::LearnerHurried, "ended early"),
    (flapping_link_renews_no_session, PlantedBug::HeldRenewed, "i41_"),
    (disk_stall_expires_no_waiting_client, PlantedBug::WaitCounted, "no handshake"),
    (expiring_session_creates_nothing, PlantedBug::Zk1208, "i25_"),
    (reads_pass_a_stalled_disk, PlantedBug::WaitsForOwnDisk, "stale read"),
    (unreachable_winner_is_skipped, PlantedBug::UnreachableWins, "no other leader"),
    (two_unreachable_servers_are_skipped, PlantedBug::UnreachableWins, "no other leader"),
    (newest_server_is_not_skipped, PlantedBug::UnreachableWins, "the cause is not logged"),
    (minority_leader_joins_the_real_one, PlantedBug::MinorityLeaderWaits, "still waiting"),
    (truncation_leaves_no_newer_snapshot, PlantedBug::Zk4837, "i19_"),
    (unwritten_snapshot_gives_no_vote, PlantedBug::Zk3642, "i14_"),
    (released_tree_is_not_saved, PlantedBug::ReleasedTreeSaved, "i54_"),
    (repairs::repair_outlasts_an_old_acknowledgement, PlantedBug::RepairEndsEarly, "wrong vote"),
    (SimWorld::exact_copy_outlasts_its_original, PlantedBug::CopyTrusted, "i45_"),
    (SimWorld::members_restart_beside_an_exact_copy, PlantedBug::CopyTrusted, "i45_"),
    (SimWorld::quorum_outvotes_a_wrong_leader, PlantedBug::LeaderAlwaysRight, "i34_"),
    (SimWorld::outvoted_tree_is_kept, PlantedBug::OutvotedFilesRemoved, "the right tree is gone"),
];

fn read() -> RecordedRequest {
    RecordedRequest::Exists("/lock".to_owned(), false)
}

fn unlock() -> RecordedRequest {
    RecordedRequest::Change(TreeChange::Delete("/lock".to_owned(), -1))
}

impl SimWorld {
    /// Silently partitions these servers from all others.
    fn partition(&mut self, side: &[usize]) {
        for other in (0..self.servers.len()).filter(|server| !side.contains(server)) {
            self.net
                .cut
                .extend(side.iter().flat_map(|server| [(*server, other), (other, *server)]));
        }
    }

    /// Makes the followers elect a new leader while the old leader's lease is still valid.
    fn depose_unnoticed(&mut self, leader: usize) {
        self.isolate(leader);
        for (_, other_end) in self.net.links_of(leader, self.servers[leader].boots) {
            self.deliver(other_end, SimPacket::Closed);
        }
        assert!(self.run_until(800, |world| world.newest_leader() != Some(leader)));
        assert!(self.serves(leader));
    }

    fn lock_at(&mut self, server: usize) {
        self.attach(0, server);
        self.acquire_lock(0);
        self.run_for(500);
    }

    /// Returns whether a recent log line contains `text`.
    pub fn has_logged(&self, text: &str) -> bool {
        self.trace.iter().any(|line| line.contains(text))
    }
}

/// A lock holder loses its connection before the majority frees the lock, whether it is connected
/// to the old leader, to a follower or to an observer, and whether or not servers hold clients.
fn partitioned_minority_stops_answering() {
    for (role, hold_ms) in [(0, 3_000), (1, 3_000), (2, 3_000), (0, 0), (1, 0)] {
        let mut world = SimWorld::scripted_with(|plan| {
            plan.voters = 5;
            plan.observers = 1;
            plan.timeout_ms = 2_000;
            plan.hold_ms = hold_ms;
        });
        let followers = world.followers();
        let minority = [world.leader(), followers[0], 5];
        world.lock_at(minority[role]);
        world.partition(&minority);
        while world.connection(0).is_some() {
            assert!(world.has_znode(followers[1], "/lock"), "two lock holders in role {role}");
            world.send(0, read());
            world.run_for(100);
        }
        assert!(world.run_until(10_000, |world| !world.has_znode(followers[1], "/lock")));
        world.conclude();
    }
}

/// A leader without a quorum pings its last follower until `syncLimit`. That time is part of the
/// hold.
fn hold_counts_from_the_last_quorum() {
    let mut world = SimWorld::scripted(5, 0, 1);
    let minority = [world.leader(), world.followers()[0]];
    world.lock_at(minority[1]);
    world.partition(&minority);
    world.run_for(4_000);
    assert!(world.serves(minority[1]));
    assert!(world.run_until(4_000, |world| !world.serves(minority[1])));
    world.run_for(100);
    assert_eq!(world.connection(0), None);
    world.conclude();
}

fn short_partition_only_delays() {
    let mut world = SimWorld::scripted(3, 0, 1);
    let leader = world.leader();
    world.lock_at(leader);
    let connection = world.connection(0);
    for follower in world.followers() {
        world.pause(follower, 3_500);
    }
    world.run_for(2_800);
    world.send(0, read());
    world.run_for(500);
    assert!(world.waits(0), "answered without a quorum");
    assert!(world.await_replies(0));
    assert_eq!(world.connection(0), connection);
    world.conclude();
}

/// A session is close to its expiry when its follower can no longer report to the leader.
fn late_request_waits_for_a_renewal() {
    let mut world = SimWorld::scripted_with(|plan| plan.timeout_ms = 8_000);
    let leader = world.leader();
    let follower = world.followers()[0];
    world.lock_at(follower);
    world.run_for(6_000);
    world.block_link(follower, leader);
    world.send(0, read());
    world.run_for(200);
    assert!(world.waits(0), "answered without a renewal");
    world.conclude();
}

fn deposed_leader_answers_no_sync() {
    let mut world = SimWorld::scripted(3, 0, 1);
    let leader = world.leader();
    world.lock_at(leader);
    world.depose_unnoticed(leader);
    world.send(0, RecordedRequest::Sync);
    world.run_for(200);
    assert!(world.waits(0), "stale sync");
    world.conclude();
}

/// Among five voters, a leader and one follower are not enough to confirm a sync.
fn deposed_pair_answers_no_sync() {
    let mut world = SimWorld::scripted(5, 0, 1);
    let minority = [world.leader(), world.followers()[0]];
    world.lock_at(minority[1]);
    world.partition(&minority);
    world.send(0, RecordedRequest::Sync);
    world.run_for(200);
    assert!(world.waits(0), "stale sync");
    world.conclude();
}

/// Without holds, a resume needs no transaction, so only the leader's own check stops it.
fn deposed_leader_admits_no_client() {
    let mut world = SimWorld::scripted_with(|plan| plan.hold_ms = 0);
    let leader = world.leader();
    world.lock_at(leader);
    world.depose_unnoticed(leader);
    world.disconnect(0);
    world.connect_client(0, leader);
    world.run_for(200);
    assert!(world.waits(0), "admitted by a deposed leader");
    world.conclude();
}

/// The new leader has deleted a lock that is still in the old leader's tree.
fn deposed_leader_fails_no_create() {
    let mut world = SimWorld::scripted(3, 0, 2);
    let leader = world.leader();
    let follower = world.followers()[0];
    world.lock_at(leader);
    world.depose_unnoticed(leader);
    world.attach(1, follower);
    world.send(1, unlock());
    assert!(world.await_replies(1));
    world.create(0, "/lock", EPHEMERAL);
    world.run_for(200);
    assert!(world.waits(0), "stale NODEEXISTS");
    world.conclude();
}

/// A follower or an observer fails a create without a transaction. It then misses the deletion of
/// the znode, so the same create must succeed.
fn lagging_learner_fails_no_create() {
    for is_observer in [false, true] {
        let mut world = SimWorld::scripted(3, 1, 2);
        let leader = world.leader();
        let learner = if is_observer { 3 } else { world.followers()[0] };
        world.attach(1, learner);
        world.lock_at(leader);
        let logged = world.logged(leader);
        world.create(1, "/lock", EPHEMERAL);
        assert!(world.await_replies(1));
        assert_eq!(world.logged(leader), logged);

        world.block_link(leader, learner);
        world.send(0, unlock());
        assert!(world.await_replies(0));
        world.create(1, "/lock", EPHEMERAL);
        world.run_for(100);
        world.heal_partitions();
        assert!(world.await_replies(1));
        world.conclude();
    }
}

/// Two clients create the same znode, which a power loss could still undo. The server is
/// standalone, because in an ensemble the sync also waits for the first create.
fn pending_znode_fails_no_create() {
    let mut driver = ReplicaDriver::new(Config::default(), chaos::start_time());
    driver.connect(0, 0);
    driver.connect(1, 0);
    driver.settle();
    driver.sent.clear();
    for conn in 0..2 {
        let mut frame = Vec::new();
        requests::encode(1, &requests::numbered_create(1), &mut frame);
        driver.step(&DriverEvent::Frame(conn, frame));
    }
    assert!(driver.sent.is_empty(), "a reply reveals a znode that is not durable");
    driver.settle();
    assert_eq!(driver.sent.len(), 2);
}

/// A delete is pipelined behind a create and commits, but the follower loses its leader before the
/// sync is answered. The create must not be executed after the hold.
fn delete_stays_behind_a_deferred_create() {
    let mut world = SimWorld::scripted(3, 0, 1);
    let leader = world.leader();
    let follower = world.followers()[0];
    world.lock_at(follower);
    world.block_link(leader, follower);
    world.create(0, "/lock", EPHEMERAL);
    world.send(0, unlock());
    assert!(world.run_until(500, |world| !world.has_znode(leader, "/lock")));
    world.heal_partitions();
    assert!(world.await_replies(0));
    assert!(!world.has_znode(leader, "/lock"));
    world.conclude();
}

fn flapping_link_renews_no_session() {
    let mut world = SimWorld::scripted(3, 0, 1);
    let leader = world.leader();
    let follower = world.followers()[0];
    world.lock_at(follower);
    for _ in 0..10 {
        world.reset_learner(follower);
        world.run_for(1_000);
    }
    assert!(!world.has_znode(leader, "/lock"));
    world.conclude();
}

/// All disks stall for twice the session timeout. The client connects again and waits for a read,
/// which must still see the write of its earlier connection.
fn disk_stall_expires_no_waiting_client() {
    for server in 0..4 {
        let mut world = SimWorld::scripted_with(|plan| {
            plan.observers = 1;
            plan.timeout_ms = 2_000;
            plan.patient = true;
        });
        world.lock_at(server);
        for disk in 0..4 {
            world.stall_disk(disk, 4_500);
        }
        world.create(0, "/a", 0);
        world.run_for(100);
        world.disconnect(0);
        world.connect_client(0, server);
        assert!(world.run_until(700, |world| !world.waits(0)), "no handshake at {server}");
        world.send(0, RecordedRequest::Exists("/a".to_owned(), false));
        world.run_for(3_000);
        assert!(world.waits(0));
        assert!(world.await_replies(0));
        world.run_for(500);
        assert!(world.has_znode(server, "/lock"));
        world.conclude();
    }
}

/// A client creates an ephemeral znode while the transaction that expires its session waits for the
/// disks.
fn expiring_session_creates_nothing() {
    let mut world = SimWorld::scripted_with(|plan| {
        plan.timeout_ms = 2_000;
        plan.patient = true;
    });
    let leader = world.leader();
    let follower = world.followers()[0];
    world.lock_at(follower);
    for disk in 0..3 {
        world.stall_disk(disk, 4_000);
    }
    assert!(world.run_until(3_500, |world| world.has_logged("session: expired")));
    world.create(0, "/late", EPHEMERAL);
    world.run_for(5_000);
    assert!(!world.has_znode(leader, "/late"), "an ephemeral znode outlives its session");
    world.conclude();
}

/// In every role, a server runs ahead of its disk by at most `syncLimit`, and survives a power loss
/// in that state.
fn reads_pass_a_stalled_disk() {
    for slow in 0..4 {
        let mut world = SimWorld::scripted(3, 1, 1);
        let writer = world.followers().into_iter().find(|server| *server != slow);
        world.attach(0, writer.expect("there are two followers"));
        world.run_for(500);
        world.stall_disk(slow, 9_000);
        world.fill(0, "early", 1);
        assert!(
            world.run_until(100, |world| world.has_znode(slow, "/early0")),
            "stale read at {slow}"
        );
        world.run_for(3_000);
        world.fill(0, "middle", 1);
        assert!(
            world.run_until(100, |world| world.has_znode(slow, "/middle0")),
            "stale read at {slow}"
        );
        world.run_for(2_000);
        world.fill(0, "late", 1);
        world.run_for(100);
        assert!(!world.has_znode(slow, "/late0"));
        world.stop(slow, CrashKind::Power);
        world.conclude();
    }
}

fn unreachable_winner_is_skipped() {
    for voters in [3, 5] {
        for ports in [&[PeerPort::Quorum][..], &[PeerPort::Quorum, PeerPort::Election]] {
            let mut world = SimWorld::scripted(voters, 0, 1);
            let leader = world.leader();
            let winner = *world.followers().last().expect("there are followers");
            world.lock_at(leader);
            for port in ports {
                world.firewall(winner, *port);
            }
            world.stop(leader, CrashKind::Process);
            world.run_for(100);
            assert!(world.run_until(8_000, |world| world.serves(winner)), "no other leader");
            assert_ne!(world.leader(), winner);
            world.conclude();
        }
    }
}

fn two_unreachable_servers_are_skipped() {
    let mut world = SimWorld::scripted(5, 0, 1);
    for server in 0..5 {
        world.stop(server, CrashKind::Process);
    }
    for server in 3..5 {
        world.firewall(server, PeerPort::Quorum);
    }
    for server in (0..5).rev() {
        world.restart(server);
    }
    assert!(world.run_until(20_000, |world| world.serves(4)), "no other leader");
    world.conclude();
}

/// Only the unreachable server has the last write, so the ensemble waits until the network heals.
fn newest_server_is_not_skipped() {
    let mut world = SimWorld::scripted(3, 0, 1);
    let leader = world.leader();
    let [behind, newest] = world.followers()[..] else { panic!("there are two followers") };
    world.stop(behind, CrashKind::Process);
    world.attach(0, leader);
    world.fill(0, "kept", 1);
    world.firewall(newest, PeerPort::Quorum);
    world.stop(leader, CrashKind::Process);
    world.restart(behind);
    assert!(!world.run_until(60_000, |world| world.serves(behind)));
    assert!(world.has_logged("did not connect to its quorum port"), "the cause is not logged");
    world.end_partitions();
    assert!(world.run_until(8_000, |world| world.serves(behind)));
    assert!(world.has_znode(behind, "/kept0"));
    world.conclude();
}

/// An election winner keeps one follower, while the other three servers elect a different leader.
fn minority_leader_joins_the_real_one() {
    let mut world = SimWorld::scripted(5, 0, 1);
    for server in 0..5 {
        world.stop(server, CrashKind::Process);
    }
    world.firewall(4, PeerPort::Quorum);
    for server in 2..5 {
        world.restart(server);
    }
    world.run_for(500);
    world.stop(2, CrashKind::Process);
    world.end_partitions();
    world.partition(&[3, 4]);
    for server in 0..3 {
        world.restart(server);
    }
    world.run_for(1_000);
    assert!(world.serves(0) && !world.serves(4));
    world.end_partitions();
    let have_joined = world.run_until(4_000, |world| world.serves(3) && world.serves(4));
    assert!(have_joined, "still waiting");
    world.conclude();
}

/// A server wins an election with an uncommitted write in its tree, but crashes before any follower
/// reaches it. The next leader makes it truncate that write.
fn truncation_leaves_no_newer_snapshot() {
    let mut world = SimWorld::scripted(3, 0, 1);
    let leader = world.leader();
    let followers = world.followers();
    world.attach(0, leader);
    world.fill(0, "kept", 1);
    world.isolate(leader);
    world.create(0, "/lost", 0);
    world.run_for(200);
    for server in 0..3 {
        world.stop(server, CrashKind::Power);
    }

    world.end_partitions();
    world.firewall(leader, PeerPort::Quorum);
    for server in 0..3 {
        world.restart(server);
    }
    world.run_for(1_500);
    world.stop(leader, CrashKind::Power);
    world.end_partitions();
    assert!(world.run_until(20_000, |world| followers.iter().all(|server| world.serves(*server))));
    world.restart(leader);
    world.await_serving();
    assert!(!world.has_znode(leader, "/lost"));
    world.conclude();
}

/// The leader crashes while a follower is still writing the snapshot that it has received.
fn unwritten_snapshot_gives_no_vote() {
    let (mut world, behind) = SimWorld::with_lagging_follower(30, CrashKind::Power);
    let leader = world.leader();
    world.restart(behind);
    assert!(world.run_until(5_000, |world| world.databases_sent_to(behind) > 0));
    world.stall_disk(behind, 3_000);
    world.run_for(500);
    world.stop(leader, CrashKind::Process);
    world.run_for(5_000);
    world.restart(leader);
    world.await_serving();
    world.conclude();
}

/// A backup asks for a snapshot while a former leader has released its tree to truncate its log.
fn released_tree_is_not_saved() {
    let mut world = SimWorld::scripted(3, 0, 1);
    let deposed = world.leader();
    world.attach(0, deposed);
    world.fill(0, "kept", 1);
    world.isolate(deposed);
    world.create(0, "/lost", 0);
    world.run_for(200);
    world.stop(deposed, CrashKind::Power);
    world.run_for(10_000);
    world.end_partitions();
    world.restart(deposed);
    assert!(world.run_until(5_000, |world| {
        world.servers[deposed].replica.as_ref().is_some_and(|replica| !replica.has_tree())
    }));
    world.step(deposed, Event::SnapshotRequested);
    world.await_serving();
    world.conclude();
}
