//! A seeded schedule: new members commit a write while old ones do not know yet that the list has changed.

use super::disk::Loss;
use super::{Plan, World, line};

impl World {
    /// Three servers become five, and the two old followers miss the commit of that. The leader and the new
    /// members commit a write and crash; one of the new ones loses its disk. They return at random times.
    ///
    /// # Panics
    /// When the write is lost, or an invariant does not hold.
    pub fn joiner_loses_its_disk(seed: u64) -> World {
        let plan = Plan { spares: 2, reconfigs: true, wipes: true, ..Plan::quiet(3, 0) };
        let mut world = World::scripted_from(plan, seed);
        let (leader, old, new) = (world.leader(), world.followers(), [3, 4]);
        world.attach(0, leader);
        world.pass(1_500);
        let before = world.logged(leader);
        new.into_iter().for_each(|server| world.stall_disk(server, 400));
        world.reconfigure(0, &new.map(|server| line(server, false)), "");
        assert!(world.pass_until(400, |world| old.iter().all(|it| world.logged(*it) > before)));
        old.iter().for_each(|server| world.deafen(leader, *server));
        assert!(world.answered(0));
        world.fill(0, "kept", 1);
        [leader, new[0], new[1]].into_iter().for_each(|server| world.stop(server, Loss::Power));
        world.empty_disk(new[0], &world.monitor.newest_members().clone());
        world.mend();
        for (server, ms) in [(new[0], 1_000), (new[1], 15_000), (leader, 15_000)] {
            world.start_within(server, ms);
        }
        world.pass(15_000);
        world.all_serve();
        assert!((0..5).all(|server| world.has(server, "/kept0")), "seed {seed}: the write is lost");
        world
    }
}
