//! Simulates an operator who edits the configured membership or requests membership and leader
//! changes.

use zk_core::leader_command::LeaderCommand;
use zk_core::{EnsembleMembership, Event};

use crate::sim::invariants::broken;
use crate::sim::{SimWorld, server_line};

/// How long a healthy ensemble may take to change its membership.
pub(super) const CHANGE_MS: i64 = 60_000;

impl SimWorld {
    /// Returns a random membership in which `anchor` is a voter.
    pub(super) fn random_membership(&mut self, anchor: usize) -> EnsembleMembership {
        let count = *self.rng.pick(&[0, 1, 2, 2, 2, 3, 4, 4]);
        let others =
            self.shuffled_servers().into_iter().filter(|server| *server != anchor).take(count);
        let mut lines =
            Vec::from_iter(others.map(|server| server_line(server, self.rng.one_in(10))));
        lines.push(server_line(anchor, false));
        EnsembleMembership::parse(&lines.join("\n")).expect("the server lines are valid")
    }

    pub(super) fn draw_voter(&mut self, list: &EnsembleMembership) -> usize {
        *self.rng.pick(&Vec::from_iter(list.voters())) as usize - 1
    }

    /// Starts to roll out a new membership to the configuration files in random order. Any earlier
    /// rollout is left unfinished.
    pub(super) fn edit_list(&mut self) -> bool {
        let Some(before) = self.agreed_membership() else { return false };
        let anchor = self.draw_voter(&before);
        let list = self.random_membership(anchor);
        self.note(|| format!("rolling out the membership {}", list.text.replace('\n', " ")));

        self.operator.edits.clear();
        for server in self.shuffled_servers() {
            let is_in =
                |members: &EnsembleMembership| members.servers.contains_key(&(server as i64 + 1));
            if is_in(&list) && !is_in(&before) && self.rng.one_in(2) && self.take_out_spare(server)
            {
                self.empty_disk(server, &list);
                self.counts.count("empty member added");
            } else if is_in(&list) {
                self.operator.edits.push_back((server, list.clone()));
            } else if self.rng.one_in(3) {
                // The removed server is shut down too early and later returns with its old disk.
                self.shut_down(server);
                self.start_within(server, 15_000);
            }
        }
        true
    }

    /// Stops a spare server. Returns false if it may have become a voter in the meantime.
    fn take_out_spare(&mut self, server: usize) -> bool {
        self.shut_down(server);
        self.run_for(1_100);
        self.start_within(server, 500);
        self.agreed_membership().is_some_and(|list| !list.is_voter(server as i64 + 1))
    }

    /// Applies the next pending file edit when it is due, and restarts or reloads that server.
    pub(in crate::sim) fn continue_edits(&mut self) {
        if self.now_ms >= self.operator.edits_at_ms
            && let Some((server, list)) = self.operator.edits.pop_front()
        {
            self.operator.edits_at_ms = self.now_ms + *self.rng.pick(&[0, 100, 500, 2_000]);
            self.edit_file(server, &list);
        }
    }

    fn edit_file(&mut self, server: usize, list: &EnsembleMembership) {
        let state = &mut self.servers[server];
        let Some(stored) = &state.disk.stored.membership else {
            // An empty server whose file lists no member with data would begin a new ensemble.
            return;
        };
        // With reconfigEnabled the operator edits the dynamic file, or by mistake writes server
        // lines.
        let is_versioned = self.plan.reconfigs && (self.healed || self.now_ms % 3 != 0);
        let list = &list.with_version(if is_versioned { stored.committed.version } else { 0 });
        state.member().members = list.clone();
        state.member().proposed = None;
        self.note(|| format!("S{} has the edited file", server + 1));
        if self.rng.one_in(2) {
            self.step(server, Event::MembershipReloaded { members: list });
            return;
        }
        self.shut_down(server);
        self.start_within(server, 300);
    }

    /// Asks a server for a random membership change or leader change.
    pub(super) fn give_order(&mut self, server: usize) -> bool {
        let other = self.rng.below(self.servers.len());
        let order = if self.rng.one_in(2) {
            LeaderCommand::TransferLeadership(other as i64 + 1)
        } else {
            LeaderCommand::ChangeMembership {
                text: self.random_membership(other).text,
                version: -1,
            }
        };
        self.order(server, &order);
        self.servers[server].serving
    }

    /// Requests a membership in which `server` votes. Before the change commits, edits that
    /// server's configuration file to make it an observer.
    pub(super) fn edit_in_order(&mut self, server: usize) -> bool {
        let (Some(before), Some(leader)) = (self.agreed_membership(), self.newest_leader()) else {
            return false;
        };
        let others = before.voters().map(|sid| sid as usize - 1).filter(|other| *other != server);
        let mut lines = Vec::from_iter(others.map(|other| server_line(other, false)));
        if lines.is_empty() {
            return false;
        }

        lines.push(server_line(server, true));
        let file =
            EnsembleMembership::parse(&lines.join("\n")).expect("the server lines are valid");
        let text = self.random_membership(server).text;
        self.order(leader, &LeaderCommand::ChangeMembership { text, version: -1 });
        let after_ms = *self.rng.pick(&[0, 0, 2, 10]);
        self.run_for(after_ms);
        self.edit_file(server, &file);
        true
    }

    pub(in crate::sim) fn order(&mut self, server: usize, order: &LeaderCommand) {
        self.note(|| format!("S{} gets {order:?}", server + 1));
        self.operator.orders += 1;
        self.step(server, Event::LeaderCommand { number: self.operator.orders, order });
    }

    fn is_ensemble_healthy(&self) -> bool {
        // A leader that the others have replaced looks healthy during its pause, and briefly after
        // it.
        let runs = |server: usize| self.servers[server].paused_until_ms <= self.now_ms;
        let leaders =
            self.servers.iter().filter_map(|server| server.replica.as_ref()?.leading_epoch());
        leaders.count() == 1
            && (0..self.servers.len()).all(|server| self.is_healthy(server) && runs(server))
    }

    /// Waits until all servers are healthy and agree on the membership, and returns it.
    pub(super) fn await_agreement(&mut self) -> EnsembleMembership {
        let has_agreed = self.run_until(CHANGE_MS, |world| {
            world.is_ensemble_healthy() && world.agreed_membership().is_some()
        });
        self.agreed_membership().filter(|_| has_agreed).unwrap_or_else(|| {
            let text = "the servers are unhealthy or disagree on the membership".to_owned();
            self.fail(broken("i35_a_list_comes_into_force", text))
        })
    }

    /// Invariant 35: a healthy ensemble adopts any requested membership, and any edit that the
    /// rules for configuration files allow.
    pub(in crate::sim) fn i35_a_list_comes_into_force(&mut self) {
        // Let earlier edits take effect first.
        self.run_for(1_000);
        let before = self.await_agreement();
        let anchor = self.draw_voter(&before);
        let list = self.random_membership(anchor);
        let has_no_edit = |server: &crate::sim::SimServer| {
            let stored = server.disk.stored.membership.as_ref();
            stored.is_some_and(|stored| !stored.edited && !stored.file.same_roles(&list))
        };
        if self.servers.iter().all(has_no_edit) && self.rng.one_in(2) {
            self.disturb(|world| {
                let active = world.save_lists();
                if list.voters().any(|sid| active.is_voter(sid)) {
                    world.roll_out(&active, &list);
                }
            });
            return;
        }

        let leader = self
            .newest_leader()
            .and_then(|leader| self.servers[leader].replica.as_ref()?.overview());
        let learners = leader.expect("the ensemble is healthy").learners;
        let observes = |sid| learners.iter().any(|learner| learner.sid == sid && learner.observer);
        if !list.is_quorum(&list.voters().filter(|sid| !observes(*sid)).collect()) {
            // The request would be rejected, because observers cannot acknowledge the reconfig.
            return;
        }

        let is_done = |world: &SimWorld| {
            world.is_ensemble_healthy()
                && world.agreed_membership().is_some_and(|active| active.same_roles(&list))
        };
        for _ in 0..CHANGE_MS / 2_000 {
            self.order(
                anchor,
                &LeaderCommand::ChangeMembership { text: list.text.clone(), version: -1 },
            );
            if self.run_until(2_000, is_done) {
                return;
            }
            // A healthy ensemble must carry out an accepted request without a retry.
            let answer = self.servers[anchor]
                .replica
                .as_ref()
                .and_then(|replica| replica.command_result(self.operator.orders));
            if answer.is_some_and(Result::is_ok)
                && self.agreed_membership().as_ref() == Some(&before)
            {
                break;
            }
        }
        self.fail(broken(
            "i35_a_list_comes_into_force",
            format!("the membership never became active: {}", list.text),
        ));
    }
}
