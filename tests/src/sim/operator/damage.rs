//! Simulates damaged and missing data files.

use crate::sim::SimWorld;
use crate::sim::invariants::broken;

impl SimWorld {
    /// Damages the files of one server, which must then repair itself, or occasionally of a
    /// majority.
    pub(super) fn damage_files(&mut self, server: usize) -> bool {
        if self.rng.one_in(4) {
            return self.damage_most();
        }
        let is_redundant = self.take_out(server);
        self.servers[server].disk.is_damaged |= is_redundant;
        is_redundant
    }

    /// Invariant 34: while the intact voters do not form a quorum, no server serves clients or
    /// changes a damaged file. The ensemble resumes once the files are readable again, such as
    /// after rolling back a faulty release.
    fn damage_most(&mut self) -> bool {
        let all = self.shuffled_servers();
        let Some(list) = self.agreed_membership() else { return false };
        if !all.iter().all(|server| self.is_healthy(*server)) {
            return false;
        }

        let is_quorum = |from: usize| {
            list.is_quorum(&all[from..].iter().map(|server| *server as i64 + 1).collect())
        };
        let count = (1 + self.rng.below(all.len())..).find(|count| !is_quorum(*count));
        let damaged = &all[..count.expect("the empty set is never a quorum")];
        for server in &all {
            self.shut_down(*server);
        }
        let files = |world: &SimWorld| {
            let disks = damaged.iter().map(|server| &world.servers[*server].disk);
            Vec::from_iter(disks.map(|disk| (disk.log().len(), disk.snapshot())))
        };
        let before = files(self);

        for server in &all {
            self.servers[*server].disk.is_damaged = damaged.contains(server);
            self.start(*server);
            self.servers[*server].restart_at_ms = None;
        }
        let is_violated = |world: &SimWorld| {
            world.servers.iter().any(|server| server.serving) || files(world) != before
        };
        if self.run_until(3_000, is_violated) {
            self.fail(broken(
                "i34_repairs_need_a_quorum",
                format!("servers {damaged:?} are damaged"),
            ));
        }

        for server in damaged {
            self.shut_down(*server);
            self.undo_change(*server);
        }
        self.counts.count("damaged majority");
        true
    }

    /// Restarts a server without its log, as if `dataLogDir` had been changed.
    pub(super) fn lose_log(&mut self, server: usize) -> bool {
        let is_redundant = self.take_out(server);
        let disk = &mut self.servers[server].disk;
        // A second repair would be refused.
        let is_lost = is_redundant
            && disk
                .stored
                .provenance
                .as_ref()
                .is_some_and(|provenance| provenance.repaired_ms.is_none());
        if is_lost {
            disk.lose_log();
            self.note(|| format!("S{} has lost its log", server + 1));
        }
        is_lost
    }
}
