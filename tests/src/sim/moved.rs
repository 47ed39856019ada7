//! A scripted schedule: a client leaves a held connection with a lost write, and goes on elsewhere.

use super::World;
use super::disk::Loss;

impl World {
    /// The held connection's server is cut off until a later epoch. If `is_unlogged`, a leader in between
    /// has taken the client, and has logged no resume.
    ///
    /// # Panics
    /// When an invariant does not hold.
    pub fn client_moves_unseen(is_unlogged: bool) -> World {
        let mut world = World::scripted_with(|plan| {
            (plan.clients, plan.timeout_ms, plan.hold_ms) = (2, 20_000, 6_000);
        });
        let (leader, held) = (world.leader(), world.followers()[0]);
        world.attach(0, held);
        // A hold ends with its last connection.
        world.attach(1, held);
        world.pass(500);
        world.isolate(held);
        world.create(0, "/lost", 0);
        world.pass(20);
        world.reset_learner(held);
        world.abandon(0);
        if is_unlogged {
            world.lead_again(leader, 0);
        }
        world.attach(0, leader);
        world.fill(0, "new", 1);
        world.disconnect(0);
        world.lead_again(leader, 6_000);
        world.mend();
        world.all_serve();
        world.pass(500);
        world
    }

    fn lead_again(&mut self, leader: usize, hold_ms: i64) {
        self.stop(leader, Loss::Process);
        self.servers[leader].config.hold_ms = hold_ms;
        self.restart(leader);
        assert_eq!(self.leader(), leader);
    }
}
