//! Runs a simulation: first a fault phase, and then a phase in which the ensemble must recover.

use zk_core::session::table::ENDING_TIMEOUT_MS;
use zk_wire::Zxid;

use super::disk_faults::HANG_MS_MAX;
use super::invariants::{InvariantResult, broken};
use super::net::{SimEndpoint, SimPacket};
use super::{OperatorActivity, SimWorld};
use crate::history::CheckSummary;

/// How long the ensemble may take to recover. This includes up to a minute of backoff by a learner
/// that had no disk space for a snapshot.
const RECOVERY_MS: i64 = 90_000;
/// How long a request may wait for its reply in a healthy ensemble.
const ANSWER_MS: i64 = 5_000;
/// Each client must receive more than this number of replies during recovery.
const ANSWERS: u64 = 5;

impl SimWorld {
    /// Runs the fault phase and the recovery phase.
    ///
    /// # Panics
    /// Panics if an invariant is violated. The message starts with the invariant's name.
    pub fn run(&mut self) -> CheckSummary {
        if self.plan.operator_activity == OperatorActivity::Forks && self.rng.one_in(3) {
            self.begin_standalone();
        }

        let end_ms = self.now_ms + self.plan.faults_ms;
        self.faults_end_ms = end_ms;
        self.schedule_next_fault();
        while self.now_ms < end_ms {
            self.advance(end_ms);
            if self.now_ms >= self.next_fault_ms {
                self.inject_random_fault();
            }
            self.continue_edits();
            self.disturb_passwords();
            if !self.rolling.is_empty() {
                self.continue_rolling_restart();
            }
        }
        // Let disk hangs and graceful restarts run to completion.
        let hangs = |server: &super::SimServer| server.disk_hangs_until_ms > 0;
        self.run_until(HANG_MS_MAX, |world| !world.servers.iter().any(hangs));
        self.run_until(HANG_MS_MAX, |world| {
            world.servers.iter().all(|server| server.restart.is_none())
        });
        let summary = self.finish();

        // An operator's files and restores may leave differences between the members on purpose.
        if self.plan.operator_activity == OperatorActivity::None {
            let result = self.i57_the_ensemble_comes_to_rest();
            self.require(result);
        }
        summary
    }

    /// Ends all faults, waits for the ensemble to recover and runs the final checks.
    ///
    /// # Panics
    /// Panics if an invariant is violated.
    pub fn finish(&mut self) -> CheckSummary {
        self.heal();
        self.settle_forks();
        if self.plan.operator_activity == OperatorActivity::FalseTree && !self.await_repair() {
            return CheckSummary::default();
        }

        let result = self.i27_everything_comes_together();
        self.require(result);
        if self.plan.operator_activity != OperatorActivity::None {
            self.i35_a_list_comes_into_force();
        }
        if self.plan.file_episodes > 0 {
            self.disturb(|world| {
                for _ in 0..world.plan.file_episodes {
                    world.run_file_episode();
                }
            });
        }

        let result = self.i60_transitions_end();
        self.require(result);
        self.quiesce();
        self.end_guesses();
        let result = self.i24_nothing_waits();
        self.require(result);
        let result = self.compare();
        self.require(result);
        if self.plan.is_witnessed() {
            return CheckSummary::default();
        }

        self.require(self.i39_answered_sessions_live());
        let result = self.check_reaped_znodes();
        self.require(result);
        let result = self.i26_client_promises();
        self.require(result)
    }

    /// Injects further faults into a healed ensemble, which must then recover again.
    pub(super) fn disturb(&mut self, faults: impl FnOnce(&mut SimWorld)) {
        self.healed = false;
        faults(self);
        self.heal();
        let result = self.i27_everything_comes_together();
        self.require(result);
    }

    /// Invariant 24: no connected learner is still waiting for its leader to answer a request.
    fn i24_nothing_waits(&self) -> InvariantResult {
        self.monitor.i24_nothing_waits(|end| {
            let up = |end: &SimEndpoint| {
                let server = &self.servers[end.server];
                server.replica.is_some() && server.boots == end.boot
            };
            let other = self.net.links.get(end);
            up(end) && other.is_some_and(|other| up(other) && self.net.links.contains_key(other))
        })
    }

    /// Ends every fault.
    pub fn heal(&mut self) {
        self.note(|| "healed".to_owned());
        self.healed = true;
        self.next_fault_ms = i64::MAX;
        self.rolling.clear();
        self.heal_network();
        for server in &mut self.servers {
            server.effects_until_crash = None;
            server.wrong_certificate = None;
            server.disk_slow_until_ms = 0;
            server.disk.clear_io_faults();
            server.disk.damage_next_cut(false);
            server.disk.fail_next(false);
            if server.replica.is_none() {
                server.restart_at_ms = Some(self.now_ms);
            }
        }
    }

    pub(super) fn heal_network(&mut self) {
        // Partitioned connections have lost data and are unusable.
        let cut = std::mem::take(&mut self.net.cut);
        let broken = self.net.links.iter().filter(|(end, other)| {
            let a = end.server;
            let b = other.server;
            let deaf = self.net.deaf.contains(end) || self.net.deaf.contains(other);
            deaf || cut.contains(&(a, b)) || cut.contains(&(b, a))
        });
        let broken: Vec<_> = broken.map(|(end, _)| *end).collect();
        for end in broken {
            self.net.deaf.insert(end);
            self.net.send(&mut self.rng, self.now_ms, false, end, SimPacket::Closed);
        }
        self.end_partitions();
    }

    /// Returns whether all servers are serving in the same epoch. The epoch matters because a
    /// deposed leader keeps serving until its followers time out.
    fn all_serve_one_epoch(&self) -> bool {
        let epoch = self.servers[0].disk.epochs().current;
        self.servers.iter().all(|server| server.serving && server.disk.epochs().current == epoch)
    }

    /// Invariant 27: after the faults end, all servers resume serving and every client receives
    /// replies.
    fn i27_everything_comes_together(&mut self) -> InvariantResult {
        let before: Vec<u64> = self.clients.iter().map(|client| client.answered).collect();
        for client in &mut self.clients {
            client.next_ms = client.next_ms.min(self.now_ms + 2_000);
        }
        let has_recovered = |world: &SimWorld| {
            let served = world.all_serve_one_epoch();
            let mut clients = world.clients.iter().zip(&before);
            // A client that only watches sends no requests.
            served
                && clients.all(|(client, before)| {
                    client.mirror.is_some() || client.answered > before + ANSWERS
                })
        };
        let until_ms = self.now_ms + RECOVERY_MS;
        while !has_recovered(self) && self.now_ms < until_ms {
            self.correct_foreign_files();
            self.advance(until_ms);
        }
        if has_recovered(self) {
            return Ok(());
        }

        let serving: Vec<bool> = self.servers.iter().map(|server| server.serving).collect();
        let answered: Vec<u64> = self.clients.iter().map(|client| client.answered).collect();
        let text = format!("serving: {serving:?}, replies: {answered:?}, previously {before:?}");
        Err(broken("i27_everything_comes_together", text))
    }

    /// Invariant 29: a healthy ensemble answers every request in time or closes its connection.
    /// This matters for the clients that never time out.
    pub(super) fn i29_every_request_ends(&mut self) -> InvariantResult {
        let is_paused = |server: &super::SimServer| server.paused_until_ms > self.now_ms;
        if !self.healed || !self.all_serve_one_epoch() || self.servers.iter().any(is_paused) {
            self.healthy_since_ms = None;
            return Ok(());
        }

        let whole_ms = *self.healthy_since_ms.get_or_insert(self.now_ms);
        for client in &self.clients {
            let Some(since_ms) = client.waits_since_ms() else { continue };
            let ms = self.now_ms - since_ms.max(whole_ms);
            if ms > ANSWER_MS {
                let text = format!(
                    "client {} at {:?} has waited for {ms} ms",
                    client.number, client.connection
                );
                return Err(broken("i29_every_request_ends", text));
            }
        }
        Ok(())
    }

    /// Stops the clients' workloads and waits for outstanding requests to complete.
    fn quiesce(&mut self) {
        for client in &mut self.clients {
            client.next_ms = i64::MAX;
        }
        let is_idle = |world: &SimWorld| {
            let waits = world.clients.iter().any(|client| client.pending_count() > 0);
            !waits
                && !world.has_ending_session()
                && world.ends_are_equal()
                && world.i24_nothing_waits().is_ok()
        };
        self.run_until(10_000, is_idle);
        // Let packets in flight arrive, and let any session that expires meanwhile close on all
        // servers.
        self.run_for(200);
        self.run_until(10_000, is_idle);
    }

    fn has_ending_session(&self) -> bool {
        let replicas = self.servers.iter().filter_map(|server| server.replica.as_ref());
        replicas
            .flat_map(|replica| replica.sessions())
            .any(|(_, timeout_ms)| timeout_ms == ENDING_TIMEOUT_MS)
    }

    fn last_zxids(&self) -> Vec<Zxid> {
        let replicas = self.servers.iter().filter_map(|server| server.replica.as_ref());
        // An idle leader's zxid is the beginning of its epoch; no transaction has that zxid.
        replicas.map(|replica| replica.applied_txn()).collect()
    }

    /// Returns whether all servers have applied the same last transaction. A server that received a
    /// snapshot in an epoch without transactions reports the start of that epoch, which is accepted
    /// because the trees are compared separately.
    fn ends_are_equal(&self) -> bool {
        let zxids = self.last_zxids();
        let last = zxids.iter().copied().filter(|zxid| zxid.counter() > 0).max();
        let last = last.unwrap_or(Zxid::ZERO);
        zxids.iter().all(|zxid| *zxid == last || (zxid.counter() == 0 && *zxid > last))
    }

    /// Invariant 7: at the end of a run, all servers have the same tree and sessions.
    fn compare(&self) -> InvariantResult {
        let zxids = self.last_zxids();
        if !self.ends_are_equal() {
            return Err(broken(
                "i07_equal_trees",
                format!("the servers ended at different zxids: {zxids:?}"),
            ));
        }
        if self.has_ending_session() {
            return Err(broken(
                "i25_sessions_own_ephemerals",
                "a session never finished closing".into(),
            ));
        }

        let mut states = self.servers.iter().map(|server| {
            let replica = server.replica.as_ref().expect("all servers are running");
            (replica.tree().digest(), replica.sessions().collect::<Vec<_>>())
        });
        let first = states.next().expect("there is a server");
        for (number, state) in states.enumerate() {
            if state != first {
                let text = format!("S{}: {:x?}, S1: {:x?}", number + 2, state, first);
                return Err(broken("i07_equal_trees", text));
            }
        }
        Ok(())
    }
}
