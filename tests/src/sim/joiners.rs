//! Seeded scenarios in which an ensemble grows from three to five servers, and some servers miss
//! the commit of the reconfig.

use super::disk::CrashKind;
use super::{SimPlan, SimWorld, server_line};

/// The servers that join.
const NEW: [usize; 2] = [3, 4];

impl SimWorld {
    /// Crashes the leader and the new members after they commit a write, and wipes one new member's
    /// disk. The servers restart at random times.
    ///
    /// # Panics
    /// Panics if the write is lost or an invariant is violated.
    pub fn joiner_loses_its_disk(seed: u64) -> SimWorld {
        let (mut world, leader) = SimWorld::old_followers_miss_a_commit(seed);
        assert!(world.await_replies(0));
        world.fill(0, "kept", 1);
        for server in [leader, NEW[0], NEW[1]] {
            world.stop(server, CrashKind::Power);
        }
        world.empty_disk(NEW[0], &world.monitor.newest_members().clone());
        world.heal_partitions();
        for (server, ms) in [(NEW[0], 1_000), (NEW[1], 15_000), (leader, 15_000)] {
            world.start_within(server, ms);
        }
        world.run_for(15_000);
        world.await_serving();
        assert!(
            (0..5).all(|server| world.has_znode(server, "/kept0")),
            "seed {seed}: the write is lost"
        );
        world
    }

    /// Sends a write immediately after the reconfig and then crashes the leader. Each new member is
    /// partitioned from the leader at a random time before or after the reconfig commits.
    ///
    /// # Panics
    /// Panics if a served write is lost or an invariant is violated.
    pub fn write_follows_a_reconfig(seed: u64) -> SimWorld {
        let (mut world, leader) = SimWorld::old_followers_miss_a_commit(seed);
        world.create(0, "/kept", 0);
        for server in NEW {
            let ms = world.rng.below(400);
            world.run_for(ms as i64);
            world.block_link(leader, server);
        }
        world.run_for(400);
        let was_served = world.has_znode(leader, "/kept");
        world.stop(leader, CrashKind::Power);
        world.heal_partitions();
        world.start_within(leader, 15_000);
        world.run_for(15_000);
        world.await_serving();
        let is_kept = (0..5).all(|server| world.has_znode(server, "/kept"));
        assert!(is_kept || !was_served, "seed {seed}: the write is lost");
        world
    }

    /// Sets up an ensemble whose old followers will acknowledge a reconfig within 200 ms but will
    /// not receive its commit. Returns the simulation and the leader's index.
    fn old_followers_miss_a_commit(seed: u64) -> (SimWorld, usize) {
        let plan = SimPlan { spares: 2, reconfigs: true, wipes: true, ..SimPlan::quiet(3, 0) };
        let mut world = SimWorld::scripted_from(plan, seed);
        let leader = world.leader();
        let old = world.followers();
        world.attach(0, leader);
        world.run_for(1_500);
        let before = world.logged(leader);
        for server in &old {
            world.stall_disk(*server, 200);
        }
        world.reconfigure(0, &NEW.map(|server| server_line(server, false)), "");
        assert!(
            world.run_until(200, |world| old.iter().all(|server| world.logged(*server) > before))
        );
        for server in &old {
            world.block_link(leader, *server);
        }
        (world, leader)
    }
}
