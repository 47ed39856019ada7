//! Simulates standalone operation, restores from disk images and backups, and disaster recovery.

use zk_core::replica::DataProblem;
use zk_core::{EnsembleId, EnsembleMembership};

use crate::sim::disk::SimDisk;
use crate::sim::{SimWorld, joiner_membership};

/// How long the operator waits for members to serve or to report trouble, in ms.
const PATIENCE_MS: i64 = 90_000;

/// A point-in-time copy of all servers' disks.
pub(super) struct EnsembleImage {
    disks: Vec<(SimDisk, EnsembleId)>,
    list: EnsembleMembership,
}

impl SimWorld {
    /// Runs some servers standalone, and then turns all servers into members in random order.
    pub(in crate::sim) fn begin_standalone(&mut self) {
        for server in 0..self.servers.len() {
            let state = &mut self.servers[server];
            state.is_standalone = self.rng.one_in(2);
            state.restart_at_ms = state.is_standalone.then_some(1);
        }

        let mut with_data = Vec::new();
        for server in self.shuffled_servers() {
            let ms = self.rng.below(4 * self.plan.think_ms);
            self.run_for(ms as i64);
            self.shut_down(server);
            if self.has_writes(server) {
                with_data.push(server);
            }
            self.servers[server].is_standalone = false;
            self.start_within(server, 100);
        }

        self.operator.has_forked =
            with_data.len() > 1 || with_data.iter().any(|server| *server >= self.plan.voters);
        self.counts.count("standalone servers join");
    }

    /// Runs a member as a standalone server for a while.
    pub(super) fn run_standalone(&mut self, server: usize) -> bool {
        if self.agreed_membership().is_none() {
            return false;
        }
        for is_standalone in [true, false] {
            self.shut_down(server);
            self.servers[server].is_standalone = is_standalone;
            self.start(server);
            if self.servers[server].is_standalone {
                // Let clients that other servers are holding move to the standalone server.
                for _ in 0..self.clients.len() {
                    self.abandon_any();
                }
            }
            self.run_for(if is_standalone { 1_000 } else { 0 });
        }
        true
    }

    /// Gives a stopped server an empty disk, and configures it with the given membership plus
    /// itself.
    pub(in crate::sim) fn empty_disk(&mut self, server: usize, list: &EnsembleMembership) {
        self.monitor.on_wipe(server, &self.servers[server].disk);
        self.put_disk(
            server,
            (SimDisk::new(self.seed ^ self.now_ms as u64), EnsembleId::default()),
        );
        let member = self.servers[server].member();
        let is_listed = list.servers.contains_key(&member.me);
        member.members =
            if is_listed { list.with_version(0) } else { joiner_membership(list, server) };
    }

    fn put_disk(&mut self, server: usize, (disk, cluster): (SimDisk, EnsembleId)) {
        self.note(|| format!("S{} gets a disk that ends at {}", server + 1, disk.durable_last()));
        let state = &mut self.servers[server];
        state.member().ensemble_id = cluster;
        state.member().proposed = None;
        state.disk = disk;
        self.release_promise(server);
    }

    /// Takes an image of all disks, or restores the previous image on one server, a quorum or all
    /// servers.
    pub(super) fn restore(&mut self, server: usize) -> bool {
        if !(0..self.servers.len()).all(|member| self.is_healthy(member)) {
            return false;
        }
        let Some(list) = self.agreed_membership() else { return false };
        let Some(EnsembleImage { mut disks, list: old }) = self.operator.image.take() else {
            let disks = self
                .servers
                .iter_mut()
                .map(|state| (state.disk.image(), state.member().ensemble_id))
                .collect();
            self.operator.image = Some(EnsembleImage { disks, list });
            self.run_for(500);
            return self.rng.one_in(2) && self.restore(server);
        };

        if self.rng.one_in(3) {
            for (disk, cluster) in &mut disks {
                *disk = disk.backup();
                *cluster = EnsembleId::default();
            }
        }
        // Servers cannot detect that a quorum of an older membership was restored, so restore all
        // of them if the membership has changed.
        if old != list || self.rng.one_in(4) {
            let starts_over = self.rng.one_in(3);
            self.restore_all(
                &list,
                if starts_over { SimDisk::new(self.seed) } else { disks[server].0.backup() },
            );
        } else if self.rng.one_in(3) {
            if !self.take_out(server) || self.agreed_membership() != Some(old) {
                return false;
            }
            self.put_image(server, &list, disks.swap_remove(server));
        } else {
            self.discard_history();
            let mut sids = std::collections::BTreeSet::new();
            for server in self.shuffled_servers() {
                if !list.is_quorum(&sids) || self.rng.one_in(4) {
                    self.put_image(server, &list, (disks[server].0.image(), disks[server].1));
                    sids.insert(server as i64 + 1);
                }
            }
        }
        true
    }

    pub(super) fn put_image(
        &mut self,
        server: usize,
        list: &EnsembleMembership,
        image: (SimDisk, EnsembleId),
    ) {
        self.empty_disk(server, list);
        self.put_disk(server, image);
    }

    /// Restores a backup on one voter and wipes all other disks. Dynamic configuration files are
    /// kept.
    fn restore_all(&mut self, list: &EnsembleMembership, backup: SimDisk) {
        self.discard_history();
        for server in 0..self.servers.len() {
            self.empty_disk(server, list);
            if self.plan.reconfigs && list.is_voter(server as i64 + 1) {
                self.servers[server].member().members = list.clone();
            }
        }
        let first = list.voters().next().expect("every membership has a voter");
        self.put_disk(first as usize - 1, (backup, EnsembleId::default()));
        self.operator.has_forked = false;
    }

    /// Stops all servers for an operation that may lose writes. They restart in random order.
    fn discard_history(&mut self) {
        for server in 0..self.servers.len() {
            self.shut_down(server);
            let ms = *self.rng.pick(&[100, 100, 6_000]);
            self.start_within(server, ms);
        }
        self.operator.edits.clear();
        self.operator.image = None;
        self.operator.has_forked = true;
        self.forget_history();
    }

    /// Simulates `cluster recover` on one server and `cluster init` on the others. One member may
    /// return with its old data.
    pub(super) fn recover(&mut self, server: usize) -> bool {
        let list = crate::sim::members(&self.plan);
        if !list.is_voter(server as i64 + 1) || self.servers[server].disk.is_damaged {
            return false;
        }

        let returning = self.rng.below(2 * self.servers.len());
        let is_harmless =
            self.agreed_membership().is_some_and(|old| old.voters().count() > 1) && !self.healed;
        self.discard_history();
        let epoch = 1_000
            + self.servers.iter().map(|state| state.disk.epochs().accepted).max().unwrap_or(0);
        let disk = self.servers[server].disk.recovered(&self.servers[server].config, epoch);
        for other in (0..self.servers.len()).filter(|other| *other != returning || !is_harmless) {
            self.empty_disk(other, &list);
        }
        // An ensemble has no ID during its first second, or while any voter runs ZooKeeper.
        if self.now_ms % 3 == 0
            && let Some(old) = self.servers.get_mut(returning)
        {
            old.member().ensemble_id = EnsembleId::default();
        }

        self.put_image(
            server,
            &list,
            (disk, EnsembleId::default().after_recovery(u64::MAX - self.now_ms as u64)),
        );
        true
    }

    /// Resolves diverged histories in the way that the servers' error messages recommend.
    pub(in crate::sim) fn settle_forks(&mut self) {
        let has_diverged = |world: &SimWorld, server: usize| {
            let trouble =
                world.servers[server].replica.as_ref().and_then(|replica| replica.data_problem());
            trouble.is_some_and(|(trouble, _)| trouble == DataProblem::Diverged)
        };
        let all = 0..self.servers.len();
        let is_decided = |world: &SimWorld| {
            all.clone().all(|server| world.is_healthy(server) || has_diverged(world, server))
        };
        if !self.operator.has_forked {
            return;
        }

        self.run_for(2_000);
        self.run_until(PATIENCE_MS, is_decided);
        let diverged = Vec::from_iter(all.clone().filter(|server| has_diverged(self, *server)));
        let leader = self
            .newest_leader()
            .and_then(|leader| self.servers[leader].disk.stored.membership.clone());
        match leader {
            _ if diverged.is_empty() => {}
            Some(list) => {
                for server in diverged {
                    self.counts.count("diverged member replaced");
                    self.shut_down(server);
                    self.empty_disk(server, &list.committed);
                    self.start_within(server, 100);
                }
            }
            None => {
                self.counts.count("no history has a quorum");
                for server in all.clone() {
                    if self.recover(server) {
                        break;
                    }
                }
            }
        }
    }
}
