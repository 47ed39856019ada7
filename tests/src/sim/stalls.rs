//! Seeded scenarios in which a leader has to wait for a slow or silent follower.

use zk_core::Event;
use zk_wire::Op;

use super::disk::CrashKind;
use super::{SimPlan, SimWorld};
use crate::drive::model::TreeChange;
use crate::history::RecordedRequest;

/// The size of each znode that makes a transfer take several slices.
const LARGE_ZNODE_BYTES: usize = 60_000;

impl SimWorld {
    /// Lets writes outpace a slow transfer, and then tells the leader that its log is waiting for a
    /// snapshot. In two thirds of the seeds, a random server crashes shortly afterward.
    ///
    /// # Panics
    /// Panics if the transfer continues, a write is lost or an invariant is violated.
    pub fn snapshot_interrupts_a_transfer(seed: u64) -> SimWorld {
        let plan = SimPlan { snapshot_txns: 4, ..SimPlan::quiet(3, 0) };
        let (mut world, leader) = SimWorld::with_slow_transfer(plan, seed);
        world.create_large_znodes("during", 6);
        world.step(leader, Event::SnapshotRequested);
        world.step(leader, Event::SnapshotOverdue);
        assert!(world.has_logged("the log has filled the disk"), "seed {seed}: no interruption");

        world.net.drain_delay_ms = 1;
        let delay_ms = world.rng.below(20) as i64;
        world.run_for(delay_ms);
        if !world.rng.one_in(3) {
            let victim = world.rng.below(3);
            world.stop(victim, CrashKind::Power);
            world.restart(victim);
        }
        let is_complete =
            |world: &SimWorld| (0..3).all(|server| world.has_znode(server, "/during5"));
        assert!(world.run_until(30_000, is_complete), "seed {seed}: a write is lost");
        world
    }

    /// Makes the leader's log wait for a scheduled snapshot that a slow transfer has postponed.
    ///
    /// # Panics
    /// Panics if the snapshot never becomes overdue, or if writes do not resume afterward.
    pub fn log_waits_during_a_transfer(seed: u64) -> SimWorld {
        let plan = SimPlan { snapshot_txns: 4, schedules_snapshots: true, ..SimPlan::quiet(3, 0) };
        let (mut world, leader) = SimWorld::with_slow_transfer(plan, seed);
        let snapshots = world.servers[leader].snapshots.as_mut();
        snapshots.expect("the plan has a schedule").is_volume_tight = true;
        for number in 0..10 {
            world.create(0, &format!("/during{number}"), 0);
            world.run_for(20);
        }
        let is_overdue =
            |world: &SimWorld| world.counts.0.contains_key("turn with an overdue snapshot");
        assert!(world.run_until(3_000, is_overdue), "seed {seed}: the snapshot is not overdue");

        world.net.drain_delay_ms = 1;
        let is_complete =
            |world: &SimWorld| (0..3).all(|server| world.has_znode(server, "/during9"));
        assert!(world.run_until(30_000, is_complete), "seed {seed}: writes do not resume");
        world
    }

    /// Returns an ensemble and its leader, which has just begun a slow transfer to a follower.
    fn with_slow_transfer(plan: SimPlan, seed: u64) -> (SimWorld, usize) {
        let mut world = SimWorld::scripted_from(plan, seed);
        let leader = world.leader();
        let behind = world.followers()[0];
        world.stop(behind, CrashKind::Power);
        world.attach(0, leader);
        world.create_large_znodes("before", 10);
        world.purge_other_logs(behind, CrashKind::Process);

        let leader = world.leader();
        world.attach(0, leader);
        world.net.drain_delay_ms = 2_000;
        world.restart(behind);
        assert!(world.run_until(5_000, |world| world.databases_sent_to(behind) == 1));
        (world, leader)
    }

    /// Pauses the only running follower for longer than a session's timeout, but for less than
    /// `syncLimit`. The leader cannot answer the session's client in that time.
    ///
    /// # Panics
    /// Panics if the session expires or an invariant is violated.
    pub fn quorum_waits_for_a_silent_follower(seed: u64) -> SimWorld {
        let plan = SimPlan { timeout_ms: 3_000, ..SimPlan::quiet(3, 0) };
        let mut world = SimWorld::scripted_from(plan, seed);
        let leader = world.leader();
        let followers = world.followers();
        world.stop(followers[0], CrashKind::Process);
        world.attach(0, leader);
        let delay_ms = world.rng.below(1_000) as i64;
        world.run_for(delay_ms);
        world.acquire_lock(0);

        world.disconnect(0);
        world.pause(followers[1], 4_400);
        world.run_for(4_600);
        assert_eq!(world.leader(), leader, "seed {seed}");
        world.attach(0, leader);
        world.fill(0, "after", 1);
        assert!(world.has_znode(leader, "/lock"), "seed {seed}: the session has expired");
        world
    }

    fn create_large_znodes(&mut self, name: &str, count: usize) {
        for number in 0..count {
            let data = Some(vec![b'x'; LARGE_ZNODE_BYTES]);
            let change = TreeChange::Create(Op::CREATE, format!("/{name}{number}"), data, 0, -1);
            self.send(0, RecordedRequest::Change(change));
            assert!(self.await_replies(0), "no reply to the creation of /{name}{number}");
        }
    }
}
