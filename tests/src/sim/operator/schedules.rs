//! Scenarios in which stored memberships, configuration files and addresses disagree.
//!
//! Each scenario panics if the rule that it tests is violated. `tests/bugs.rs` also runs each one
//! with that rule disabled.

use zk_core::leader_command::LeaderCommand;
use zk_core::replica::DataProblem;
use zk_core::{EnsembleId, EnsembleMembership};

use super::addresses::with_hosts;
use super::copies::CopyKind;
use super::file_rules::with_new_observer;
use crate::sim::disk::SimDisk;
use crate::sim::invariants::broken;
use crate::sim::{OperatorActivity, SimPlan, SimWorld, server_line};

fn voters(servers: &[usize]) -> EnsembleMembership {
    let lines = Vec::from_iter(servers.iter().map(|server| server_line(*server, false)));
    EnsembleMembership::parse(&lines.join("\n")).expect("the server lines are valid")
}

impl SimWorld {
    /// Creates an ensemble of three voters that have agreed on the ensemble ID.
    fn operated(spares: usize, reconfigs: bool) -> SimWorld {
        let plan = SimPlan {
            spares,
            reconfigs,
            operator_activity: OperatorActivity::Forks,
            wipes: true,
            ..SimPlan::quiet(3, 0)
        };
        let mut world = SimWorld::scripted_from(plan, 1);
        world.attach(0, 0);
        world.run_for(2_000);
        world
    }

    fn order_voters(&mut self, servers: &[usize]) {
        let leader = self.newest_leader().expect("the ensemble serves");
        self.order(
            leader,
            &LeaderCommand::ChangeMembership { text: voters(servers).text, version: -1 },
        );
        self.run_for(3_000);
        assert!(self.has_voters(leader, servers), "the membership change failed");
    }

    fn has_voters(&self, server: usize, servers: &[usize]) -> bool {
        let overview = self.servers[server].replica.as_ref().and_then(|replica| replica.overview());
        overview.is_some_and(|overview| overview.members.same_roles(&voters(servers)))
    }

    fn stays_out(&self, server: usize) -> bool {
        let trouble =
            self.servers[server].replica.as_ref().and_then(|replica| replica.data_problem());
        !self.serves(server) && trouble.is_some_and(|(trouble, _)| trouble == DataProblem::Diverged)
    }

    fn recovered_disk(&self, epoch_leap: i64) -> (SimDisk, EnsembleId) {
        let first = &self.servers[0];
        let epoch = first.disk.epochs().accepted + epoch_leap;
        (first.disk.recovered(&first.config, epoch), EnsembleId { id: u128::MAX, agreed: true })
    }

    /// Runs a copied server while its original is up, then while the original is down, and finally
    /// while the ensemble has no quorum.
    pub fn copy_runs_beside_the_ensemble(original: usize, kind: CopyKind, reconfigs: bool) {
        let mut world = SimWorld::operated(0, reconfigs);
        world.order_voters(&[0, 1, 2]);
        let stopped = [original, (original + 1) % 3];
        world.run_copy(original, kind, 3_000);
        for server in stopped {
            assert!(world.is_healthy((original + 2) % 3), "the copy has stopped the service");
            world.shut_down(server);
            // A leader needs up to `syncLimit` to notice that it has lost its quorum.
            world.run_copy(original, kind, 10_000);
        }
        for server in stopped {
            world.restart(server);
        }
        world.await_serving();
        assert!((0..3).all(|server| world.has_voters(server, &[0, 1, 2])));
    }

    /// Checks that an empty server behind NAT can join a versioned membership, and rejoin after a
    /// restart.
    pub fn member_joins_from_behind_nat() {
        let mut world = SimWorld::operated(0, false);
        world.order_voters(&[0, 1, 2]);
        world.shut_down(0);
        world.empty_disk(0, &voters(&[0, 1, 2]));
        world.operator.names.behind_nat.insert(0);
        world.update_addresses(0);
        for _ in 0..2 {
            world.restart(0);
            assert!(
                world.run_until(10_000, |world| world.serves(0)),
                "it does not join through NAT"
            );
            world.shut_down(0);
        }
    }

    /// Restores the only voter to a state from before the other members were removed. It must
    /// refuse to lead when it learns of that reconfig from them.
    pub fn only_voter_lacks_the_reconfig(reconfigs: bool) {
        let mut world = SimWorld::operated(0, reconfigs);
        let image = (world.servers[0].disk.image(), world.servers[0].member().ensemble_id);
        world.order_voters(&[0]);
        world.shut_down(0);
        world.put_image(0, &voters(&[0, 1, 2]), image);
        for _ in 0..2 {
            world.restart(0);
            world.run_for(10_000);
            assert!(world.stays_out(0), "it leads without the reconfig");
            world.shut_down(0);
        }
    }

    /// Grows the ensemble to five voters and then restores the original configuration files of the
    /// first three, which may have listed all five in between. Returns whether this removed the
    /// other two voters.
    pub fn first_files_return(reconfigs: bool, have_matched: bool) -> bool {
        let mut world = SimWorld::operated(2, reconfigs);
        let five = [0, 1, 2, 3, 4];
        world.order_voters(&five);
        let interim = if have_matched { &five[..] } else { &five[..4] };
        for file in [interim, &five[..3]] {
            for server in 0..3 {
                world.shut_down(server);
                world.servers[server].member().members = voters(file);
                world.restart(server);
                world.await_serving();
            }
        }
        world.run_for(5_000);
        !world.has_voters(0, &five)
    }

    /// Grows the ensemble while one voter is down, and then rolls the files back. The stale list of
    /// that voter must not block the rollback, nor may those of the removed servers keep them from
    /// returning.
    pub fn voter_misses_a_resize(reconfigs: bool) {
        let mut world = SimWorld::operated(2, reconfigs);
        let five = [0, 1, 2, 3, 4];
        world.shut_down(2);
        for (edited, list) in
            [(&[3, 4, 0, 1][..], &five[..]), (&[2, 0, 1], &five[..3]), (&[0, 1, 2], &five)]
        {
            for &server in edited {
                world.load_file(server, &voters(list), false);
                world.await_serving();
            }
            assert!(world.run_until(10_000, |world| world.has_voters(0, list)), "{list:?} waits");
            world.run_for(1_000);
        }
    }

    /// Adds an observer to one file and then another, and finally shrinks the ensemble through a
    /// file that has missed both observers.
    pub fn files_miss_only_observers() {
        let mut world = SimWorld::operated(0, false);
        let first = with_new_observer(&voters(&[0, 1, 2]));
        for (server, list) in [(0, &first), (0, &with_new_observer(&first)), (1, &voters(&[1]))] {
            world.load_file(server, list, true);
            assert!(world.run_until(10_000, |world| world.has_active_roles(list)), "{}", list.text);
        }
    }

    /// Resizes an ensemble with `reconfigEnabled` through its templates, and then replaces a host.
    pub fn templates_replace_a_host_after_a_resize() {
        let mut world = SimWorld::operated(1, true);
        let four = voters(&[0, 1, 2, 3]);
        let active = world.save_lists();
        world.roll_out(&active, &four);
        world.save_lists();
        world.shut_down(0);
        world.empty_disk(0, &four);
        world.operator.names.moves.insert(0, 1);
        for server in 0..4 {
            let file = world.update_addresses(server);
            world.load_file(server, &file, false);
            world.await_serving();
        }
        assert!(world.await_agreement().text.contains("host1-1"));
    }

    /// Checks that a new voter in a mixed ensemble prefers its configuration file to an outdated
    /// stored membership.
    pub fn new_voter_restarts_in_a_mixed_ensemble() {
        let mut world = SimWorld::operated(1, false);
        world.order_voters(&[0, 1, 2]);
        for server in [2, 3] {
            world.shut_down(server);
        }
        let stored = world.servers[3]
            .disk
            .stored
            .membership
            .as_mut()
            .expect("the server has followed a leader");
        stored.legacy_voters.insert(3);
        world.start(3);
        assert!(world.has_voters(3, &[0, 1, 2, 3]), "the new voter ignored its configuration file");
    }

    /// Invariant 51: a recovered server at a voter's address stops the other members exactly if it
    /// serves, and has their origin or else an unknown origin and that voter's host name.
    pub fn i51_only_a_successor_stops_members() {
        for (origin, host, listed, must_stop) in [
            (1, "other", &[0][..], true),
            (1, "other", &[0, 7], false),
            (2, "host", &[0], false),
            (0, "host", &[0], true),
            (0, "other", &[0], false),
        ] {
            let mut world = SimWorld::operated(0, false);
            for server in 0..3 {
                world.shut_down(server);
                world.servers[server].member().ensemble_id =
                    EnsembleId { id: 1 << 64, agreed: true };
            }
            let (disk, _) = world.recovered_disk(1_000);
            let file = with_hosts(&voters(listed), |server| format!("{host}{}", server + 1));
            world.put_image(0, &file, (disk, EnsembleId { id: origin << 64 | 7, agreed: true }));
            for server in 0..3 {
                world.restart(server);
            }
            world.run_for(20_000);

            let case = format!("origin {origin} with {:?}", file.text);
            let is_correct =
                |server| if must_stop { world.stays_out(server) } else { world.is_healthy(server) };
            if !(1..3).all(is_correct) {
                world.fail(broken("i51_only_a_successor_stops_members", case));
            }
            if listed.len() == 1 {
                assert!(world.serves(0), "{case}: the recovered server has stopped");
                let has_warned = world.trace.iter().any(|line| line.contains("recovery_ignored"));
                assert_eq!(has_warned, !must_stop, "{case}");
            }
        }
    }

    /// Restarts two old members after a disaster recovery, optionally partitioned from the
    /// recovered server at first. They must not serve until the operator discards the recovery.
    pub fn old_members_return(is_partitioned: bool) {
        let mut world = SimWorld::operated(2, false);
        let new = voters(&[0, 3, 4]);
        for server in 0..5 {
            world.shut_down(server);
        }
        world.put_image(0, &new, world.recovered_disk(1_000));
        for server in [3, 4] {
            world.empty_disk(server, &new);
        }
        for server in [0, 3, 4] {
            world.restart(server);
        }
        world.await_serving();
        if is_partitioned {
            world.net.cut.extend([(0, 1), (1, 0), (0, 2), (2, 0)]);
        }
        for server in [1, 2] {
            world.restart(server);
        }
        world.run_for(20_000);
        world.heal_partitions();
        world.run_for(10_000);
        assert!(world.stays_out(1) && world.stays_out(2), "the old members serve");
        assert!(world.is_healthy(0));
        for server in [0, 3, 4] {
            world.shut_down(server);
        }
        world.run_for(10_000);
        assert!(world.stays_out(1), "an outage of the new ensemble revives the old one");
        world.empty_disk(0, &voters(&[0, 1, 2]));
        world.restart(0);
        world.await_serving();
    }

    /// Restarts an old member after a disaster recovery, with a membership that the recovered
    /// server never saw. Either that membership is newer than the recovery's epoch, or the old
    /// ensemble had no ID.
    pub fn old_member_has_a_newer_membership(has_id: bool) {
        let mut world = SimWorld::operated(0, false);
        let recovered = world.recovered_disk(if has_id { 1 } else { 1_000 });
        for _ in 0..2 {
            for server in 0..3 {
                world.shut_down(server);
            }
            for server in 0..3 {
                world.restart(server);
            }
            world.run_for(5_000);
        }
        world.order_voters(&[0, 2]);
        for server in 0..3 {
            world.shut_down(server);
        }
        if !has_id {
            world.servers[2].member().ensemble_id = EnsembleId::default();
        }
        world.put_image(0, &voters(&[0, 1, 2]), recovered);
        for server in [0, 2] {
            world.restart(server);
        }
        world.run_for(20_000);
        assert!(world.has_voters(0, &[0, 1, 2]), "the old membership was adopted");
        assert!(!world.serves(2));
    }
}
