//! Scenarios in which the leader's tree is corrupted.

use crate::sim::disk::CrashKind;
use crate::sim::{OperatorActivity, SimWorld};

const WRONG: usize = 2;

impl SimWorld {
    /// Checks that the leader steps down and repairs itself when both followers report the same
    /// mismatch.
    pub(in crate::sim) fn quorum_outvotes_a_wrong_leader() {
        let mut world = SimWorld::with_wrong_leader();
        world.clients[0].next_ms = world.now_ms;
        assert!(world.await_repair());
        assert_ne!(world.newest_leader(), Some(WRONG));
        world.conclude();
    }

    /// Lets a corrupted leader send its snapshot to a follower, so that the two outvote the only
    /// correct tree. This requires a transaction whose digest all three have compared. The outvoted
    /// server must keep its old files.
    pub(in crate::sim) fn outvoted_tree_is_kept() {
        let mut world = SimWorld::with_wrong_leader();
        world.stop(1, CrashKind::Process);
        world.servers[1].disk.is_damaged = true;
        world.attach(0, WRONG);
        world.restart(1);
        world.run_for(4_000);
        assert!(world.has_corrupted_tree(1) && !world.has_corrupted_tree(0));
        world.counts.0.clear();
        world.clients[0].next_ms = world.now_ms;
        assert!(world.run_until(10_000, |world| world.has_corrupted_tree(0)));
        assert_eq!(world.counts.0.get("files set aside"), Some(&1), "the right tree is gone");
    }

    fn with_wrong_leader() -> SimWorld {
        let mut world =
            SimWorld::scripted_with(|plan| plan.operator_activity = OperatorActivity::FalseTree);
        world.run_for(2_000);
        assert!(world.corrupt_tree(WRONG));
        for follower in [0, 1] {
            world.stop(follower, CrashKind::Process);
            world.start(follower);
        }
        world.await_serving();
        assert_eq!(world.newest_leader(), Some(WRONG));
        world
    }
}
