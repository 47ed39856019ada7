//! Checks what edited, stale and foreign configuration files may do to the membership.
//!
//! Each episode begins with files that match the membership. Its expected outcome therefore follows
//! from the operator's actions alone, and never from the flags that the servers store.

use std::collections::BTreeSet;

use zk_core::leader_command::LeaderCommand;
use zk_core::replica::DataProblem;
use zk_core::{EnsembleMembership, Event};

use super::membership::CHANGE_MS;
use crate::sim::invariants::{InvariantResult, broken};
use crate::sim::{SimWorld, server_line};

/// A server that never runs, so that a list with it as a voter never becomes active.
const ABSENT_SERVER: usize = 8;
/// How long the leader may need to act on a list, including the probe before a removal.
const REACTION_MS: i64 = 1_500;

/// Returns `list` with a server added, or with its role changed.
fn with_server(list: &EnsembleMembership, server: usize, is_observer: bool) -> EnsembleMembership {
    let others = list.servers.keys().filter(|sid| **sid != server as i64 + 1);
    let mut lines =
        Vec::from_iter(others.map(|sid| server_line(*sid as usize - 1, !list.is_voter(*sid))));
    lines.push(server_line(server, is_observer));
    EnsembleMembership::parse(&lines.join("\n")).expect("the server lines are valid")
}

/// Returns `list` with one more observer, which never runs.
pub(super) fn with_new_observer(list: &EnsembleMembership) -> EnsembleMembership {
    let server = (ABSENT_SERVER + 1..).find(|server| !is_listed(list, *server));
    with_server(list, server.expect("a list is finite"), true)
}

/// Returns the file that a member of `active` or a spare server should have.
fn matching_file(active: &EnsembleMembership, server: usize) -> EnsembleMembership {
    with_server(active, server, active.is_observer(server as i64 + 1, None))
}

fn is_listed(list: &EnsembleMembership, server: usize) -> bool {
    list.servers.contains_key(&(server as i64 + 1))
}

fn omits_quorum(list: &EnsembleMembership, active: &EnsembleMembership) -> bool {
    active.is_quorum(&active.voters().filter(|sid| !list.servers.contains_key(sid)).collect())
}

impl SimWorld {
    /// Runs a random episode on a healthy ensemble.
    pub(in crate::sim) fn run_file_episode(&mut self) {
        let active = self.save_lists();
        let anchor = self.draw_voter(&active);
        let list = self.random_membership(anchor);
        match self.rng.below(5) {
            0 | 1 => self.roll_out(&active, &list),
            2 => {
                let reused_hosts = (0..self.servers.len())
                    .filter(|server| *server == anchor || !active.is_voter(*server as i64 + 1));
                let list = reused_hosts.fold(EnsembleMembership::default(), |list, server| {
                    with_server(&list, server, false)
                });
                self.roll_out(&active, &list);
            }
            3 => self.keep_old_files(&active, &list),
            _ => self.delay_report(&active, anchor),
        }
    }

    /// Writes the active membership to all files, and returns it.
    pub(super) fn save_lists(&mut self) -> EnsembleMembership {
        self.operator.must_refuse.clear();
        // An earlier edit may still be on its way to the leader.
        for _ in 0..self.servers.len() + 1 {
            let active = self.await_agreement();
            for server in 0..self.servers.len() {
                self.load_file(server, &matching_file(&active, server), true);
            }
            self.run_for(500);
            if self.await_agreement() == active {
                return active;
            }
        }
        self.fail(broken("i50_reconfigs_stop", "matching files cause reconfigs".to_owned()))
    }

    /// Corrects the files of the servers that refuse clients, as their health checks recommend.
    pub(in crate::sim) fn correct_foreign_files(&mut self) {
        self.operator.must_refuse.clear();
        for server in 0..self.servers.len() {
            if self.reports_foreign_list(server)
                && self.servers[server].paused_until_ms <= self.now_ms
                && let Some(stored) = &self.servers[server].disk.stored.membership
            {
                self.load_file(server, &matching_file(&stored.committed, server), true);
            }
        }
    }

    /// Gives `list` to the servers that it names. It must become active (invariant 35), unless a
    /// minority would replace voters without a reload (invariant 46).
    pub(super) fn roll_out(&mut self, active: &EnsembleMembership, list: &EnsembleMembership) {
        let edits_dynamic_files = self.plan.reconfigs && self.rng.one_in(3);
        let may_reload = self.rng.one_in(2);
        let mut servers = self.shuffled_servers();
        servers.retain(|server| is_listed(list, *server));
        if self.rng.one_in(3) {
            let competitor = self.draw_voter(active);
            self.load_file(competitor, &with_server(active, ABSENT_SERVER, false), may_reload);
            self.await_agreement();
        }

        let adds_voters = list.voters().any(|sid| !active.is_voter(sid));
        let mut restarted = BTreeSet::new();
        let mut has_voter_reloaded = false;
        for &server in &servers {
            let version = if edits_dynamic_files { active.version } else { 0 };
            let reloads = may_reload && self.rng.one_in(2);
            self.load_file(server, &list.with_version(version), reloads);
            has_voter_reloaded |= reloads && active.is_voter(server as i64 + 1);
            restarted.extend((!reloads).then_some(server));
            let pause_ms = *self.rng.pick(&[0, 20, 300, 1_000]);
            self.run_for(pause_ms);
            if !adds_voters && list.is_voter(server as i64 + 1) {
                self.require(self.i49_other_members_serve(server));
            }
            if !may_reload && self.rng.one_in(4) {
                let victim = self.rng.below(self.servers.len());
                self.crash_and_start(victim);
            }
        }

        if omits_quorum(list, active) && adds_voters && !has_voter_reloaded {
            servers.retain(|server| restarted.contains(server) || !is_listed(active, *server));
            self.check_foreign_servers(active, &servers);
        } else if self.run_until(CHANGE_MS, |world| world.has_active_roles(list)) {
            self.counts.count("edit applied");
        } else {
            let text = format!("the edit never became active: {}", list.text);
            self.fail(broken("i35_a_list_comes_into_force", text));
        }
        self.i50_reconfigs_stop();
    }

    /// Checks that servers with a foreign list neither take over the ensemble nor answer a client,
    /// even after a reconfig, after a crash or without a quorum.
    fn check_foreign_servers(&mut self, active: &EnsembleMembership, servers: &[usize]) {
        self.counts.count("edit of a minority");
        self.expect_voters(active, "i46_a_minority_replaces_no_voter");
        self.operator.must_refuse.extend(servers);
        let server = *self.rng.pick(servers);
        self.send_clients_to(server);
        let has_serving_leader = |world: &SimWorld| {
            world.newest_leader().is_some_and(|leader| !servers.contains(&leader))
        };
        if !self.run_until(CHANGE_MS, has_serving_leader) {
            let text = "the leader refuses clients and stays in office".to_owned();
            self.fail(broken("i48_foreign_lists_refuse_clients", text));
        }

        self.request(&with_new_observer(active));
        self.crash_and_start(server);
        if self.plan.read_only {
            self.isolate(server);
            self.run_for(2_500);
            self.send_clients_to(server);
            self.end_partitions();
        }
        self.expect_voters(active, "i46_a_minority_replaces_no_voter");
        self.send_clients_to(server);
    }

    /// Invariant 47: the files from before a request do not undo it. They are loaded again, and may
    /// also gain an observer if they would remove a voter.
    fn keep_old_files(&mut self, old: &EnsembleMembership, list: &EnsembleMembership) {
        let active = self.request(list);
        let would_remove = active.voters().any(|sid| !old.is_voter(sid));
        let file = if would_remove && self.rng.one_in(2) { &with_new_observer(old) } else { old };
        for server in self.shuffled_servers().into_iter().filter(|server| is_listed(old, *server)) {
            if self.rng.one_in(3) {
                self.crash_and_start(server);
            }
            let reloads = self.rng.one_in(2);
            self.load_file(server, &file.with_version(0), reloads);
            self.run_for(300);
        }
        self.counts.count("old files after a request");
        self.expect_voters(&active, "i47_files_undo_no_request");
        self.i50_reconfigs_stop();
    }

    /// Invariant 47: an edit that reaches the leader after a request does not undo the request.
    fn delay_report(&mut self, active: &EnsembleMembership, server: usize) {
        let leader = self.newest_leader().expect("the ensemble is healthy");
        if server == leader || active.voters().count() < 3 {
            return;
        }
        self.block_link(server, leader);
        self.load_file(server, &with_server(&EnsembleMembership::default(), server, false), true);
        let requested = with_new_observer(active);
        let text = requested.text.clone();
        self.order(leader, &LeaderCommand::ChangeMembership { text, version: -1 });
        let is_committed = self.run_until(700, |world| world.has_active_roles(&requested));
        self.end_partitions();
        if is_committed {
            self.counts.count("delayed report");
            self.expect_voters(&requested, "i47_files_undo_no_request");
            self.i50_reconfigs_stop();
        }
    }

    /// Requests a membership, which the leader may reject, and returns the active membership.
    fn request(&mut self, list: &EnsembleMembership) -> EnsembleMembership {
        self.await_agreement();
        let leader = self.newest_leader().expect("the ensemble is healthy");
        self.order(
            leader,
            &LeaderCommand::ChangeMembership { text: list.text.clone(), version: -1 },
        );
        self.await_agreement()
    }

    pub(super) fn load_file(&mut self, server: usize, file: &EnsembleMembership, reloads: bool) {
        self.note(|| format!("S{} loads {:?}, reloads={reloads}", server + 1, file.text));
        if !reloads {
            self.shut_down(server);
        }
        self.servers[server].member().members = file.clone();
        if reloads {
            self.step(server, Event::MembershipReloaded { members: file });
        } else {
            self.start(server);
        }
    }

    fn crash_and_start(&mut self, server: usize) {
        let loss = self.random_crash_kind();
        self.stop(server, loss);
        self.start(server);
    }

    fn send_clients_to(&mut self, server: usize) {
        for client in 0..self.clients.len() {
            self.disconnect(client);
            self.connect_client(client, server);
        }
        self.run_for(200);
    }

    pub(super) fn has_active_roles(&self, list: &EnsembleMembership) -> bool {
        self.agreed_membership().is_some_and(|active| active.same_roles(list))
    }

    fn expect_voters(&mut self, expected: &EnsembleMembership, invariant: &'static str) {
        self.await_agreement();
        self.run_for(REACTION_MS);
        let active = self.await_agreement();
        if !active.same_quorums(expected) {
            self.fail(broken(invariant, format!("{:?} became {:?}", expected.text, active.text)));
        }
    }

    fn reports_foreign_list(&self, server: usize) -> bool {
        let problem =
            self.servers[server].replica.as_ref().and_then(|replica| replica.data_problem());
        matches!(problem, Some((DataProblem::ForeignList, _)))
    }

    /// Invariant 48: a server whose list describes another ensemble sends nothing to a client.
    pub(in crate::sim) fn i48_foreign_lists_refuse_clients(
        &self,
        server: usize,
    ) -> InvariantResult {
        if self.operator.must_refuse.contains(&server) {
            let text = format!("S{} answers a client", server + 1);
            return Err(broken("i48_foreign_lists_refuse_clients", text));
        }
        Ok(())
    }

    /// Invariant 50: the membership stays the same once the operator has stopped, and each member
    /// whose file differs from it shows a warning.
    fn i50_reconfigs_stop(&mut self) {
        let active = self.await_agreement();
        self.run_for(REACTION_MS);
        if self.await_agreement() != active {
            self.fail(broken("i50_reconfigs_stop", format!("{:?} was replaced", active.text)));
        }
        for server in (0..self.servers.len()).filter(|server| is_listed(&active, *server)) {
            self.require(self.i49_other_members_serve(server));
            let differs = !self.servers[server].member().members.same_roles(&active);
            let replica = self.servers[server].replica.as_ref().expect("all servers are running");
            let warnings = replica.warnings(self.now_of(server));
            if differs != warnings.iter().any(|text| text.starts_with("the configuration file")) {
                let text = format!("S{}: differs={differs}, but {warnings:?}", server + 1);
                self.fail(broken("i50_reconfigs_stop", text));
            }
        }
    }

    /// Invariant 49: a member refuses clients only if the operator has restarted it with a foreign
    /// list.
    fn i49_other_members_serve(&self, server: usize) -> InvariantResult {
        if self.reports_foreign_list(server) && !self.operator.must_refuse.contains(&server) {
            return Err(broken("i49_other_members_serve", format!("S{} refuses", server + 1)));
        }
        Ok(())
    }
}
