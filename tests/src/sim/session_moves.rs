//! Scenarios in which a client abandons a connection with a write in flight and resumes its session
//! on another server.

use super::disk::CrashKind;
use super::{OperatorActivity, SimWorld};
use crate::history::RecordedRequest;

impl SimWorld {
    /// Moves a client while the server that holds its connection is partitioned until a later
    /// epoch. If `is_unlogged` is set, an intermediate leader accepts the client without logging
    /// the resume.
    ///
    /// # Panics
    /// Panics if an invariant is violated.
    pub fn client_moves_unseen(is_unlogged: bool) -> SimWorld {
        let mut world = SimWorld::scripted_with(|plan| {
            plan.clients = 2;
            plan.timeout_ms = 20_000;
            plan.hold_ms = 6_000;
        });
        let leader = world.leader();
        let held = world.followers()[0];
        world.attach(0, held);
        // A second client keeps the hold going, since a hold ends when its last connection closes.
        world.attach(1, held);
        world.run_for(500);
        world.isolate(held);
        world.create(0, "/lost", 0);
        world.run_for(20);
        world.reset_learner(held);
        world.abandon(0);
        if is_unlogged {
            world.lead_again(leader, 0);
        }
        world.attach(0, leader);
        world.fill(0, "new", 1);
        world.disconnect(0);
        world.lead_again(leader, 6_000);
        world.heal_partitions();
        world.await_serving();
        world.run_for(500);
        world
    }

    /// Runs the only voter standalone while its observer holds a connection. The client resumes on
    /// the voter and sends `writes` writes. The voter then restarts as a member, crashes after
    /// `effects` effects, and restarts again.
    ///
    /// # Panics
    /// Panics if an invariant is violated.
    pub fn client_moves_to_standalone(writes: usize, effects: usize) -> SimWorld {
        let mut world = SimWorld::scripted_with(|plan| {
            plan.voters = 1;
            plan.observers = 1;
            plan.clients = 1;
            plan.operator_activity = OperatorActivity::Forks;
        });
        world.attach(0, 1);
        world.run_for(500);
        world.stop(0, CrashKind::Process);
        world.create(0, "/lost", 0);
        world.run_for(20);
        world.abandon(0);
        world.servers[0].is_standalone = true;
        world.restart(0);
        world.attach(0, 0);
        world.fill(0, "new", writes);
        world.disconnect(0);
        world.stop(0, CrashKind::Process);
        world.servers[0].is_standalone = false;
        world.restart(0);
        world.crash_after_effects(0, effects);
        world.run_until(300, |world| !world.is_up(0));
        world.stop(0, CrashKind::Process);
        world.restart(0);
        world.await_serving();
        world.run_for(500);
        world
    }

    /// Delays the request `late` until its client has resumed on a server whose disk then stalls.
    /// The client syncs, reads another client's newer write, and sends `next` with the same xid as
    /// `late`. If `in_slices` is set, closing the session takes several transactions.
    ///
    /// # Panics
    /// Panics if an invariant is violated.
    pub fn late_write_meets_a_sync(
        late: &RecordedRequest,
        next: &RecordedRequest,
        in_slices: bool,
    ) -> SimWorld {
        let mut world = SimWorld::scripted_with(|plan| {
            plan.clients = 2;
            plan.reconnects_often = true;
            plan.in_slices = in_slices;
            plan.waits_for_disk = true;
        });
        let leader = world.leader();
        let followers = world.followers();
        let read = RecordedRequest::GetData("/new0".to_owned(), false);
        world.attach(0, followers[0]);
        world.attach(1, leader);
        for path in ["/own0", "/own1"] {
            world.create(0, path, 1);
        }
        assert!(world.await_replies(0));
        world.pause(followers[0], 300);
        world.send(0, late.clone());
        world.attach(0, followers[1]);
        world.stall_disk(followers[1], 1_000);
        world.run_for(400);
        world.fill(1, "new", 1);
        world.run_for(1);
        for request in [RecordedRequest::Sync, read, next.clone()] {
            world.send(0, request);
        }
        world.run_for(1_000);
        world
    }

    fn lead_again(&mut self, leader: usize, hold_ms: i64) {
        self.stop(leader, CrashKind::Process);
        self.servers[leader].config.hold_ms = hold_ms;
        self.restart(leader);
        assert_eq!(self.leader(), leader);
    }
}
