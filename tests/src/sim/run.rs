//! Runs a simulation: first a fault phase, and then a phase in which the ensemble must recover.

use zk_core::session::table::ENDING_TIMEOUT_MS;
use zk_wire::Zxid;

use super::disk_faults::HANG_MS_MAX;
use super::invariants::{Held, broken};
use super::net::{End, Packet};
use super::{Story, World};
use crate::history::Summary;

/// How long the ensemble may take to recover. This includes up to a minute of backoff by a learner
/// that had no disk space for a snapshot.
const RECOVERY_MS: i64 = 90_000;
/// How long a request may wait for its reply in a healthy ensemble.
const ANSWER_MS: i64 = 5_000;
/// Each client must receive more than this number of replies during recovery.
const ANSWERS: u64 = 5;

impl World {
    /// Runs the fault phase and the recovery phase.
    ///
    /// # Panics
    /// Panics if an invariant is violated. The message starts with the invariant's name.
    pub fn run(&mut self) -> Summary {
        if self.plan.story == Story::Forks && self.rng.one_in(3) {
            self.begin_standalone();
        }

        let end_ms = self.now_ms + self.plan.faults_ms;
        self.faults_end_ms = end_ms;
        self.draw_fault();
        while self.now_ms < end_ms {
            self.advance(end_ms);
            if self.now_ms >= self.next_fault_ms {
                self.fault();
            }
            self.continue_edits();
            if !self.rolling.is_empty() {
                self.roll();
            }
        }
        // Let disk hangs and graceful restarts run to completion.
        let hangs = |server: &super::Server| server.disk_hangs_until_ms > 0;
        self.pass_until(HANG_MS_MAX, |world| !world.servers.iter().any(hangs));
        self.pass_until(HANG_MS_MAX, |world| {
            world.servers.iter().all(|server| server.restart.is_none())
        });
        self.finish()
    }

    /// Ends all faults, waits for the ensemble to recover and runs the final checks.
    ///
    /// # Panics
    /// Panics if an invariant is violated.
    pub fn finish(&mut self) -> Summary {
        self.heal();
        self.settle_forks();
        if self.plan.story == Story::FalseTree && !self.await_repair() {
            return Summary::default();
        }

        let result = self.i27_everything_comes_together();
        self.hold(result);
        if self.plan.story != Story::None {
            self.i35_a_list_comes_into_force();
        }

        self.quiesce();
        let result = self.i24_nothing_waits();
        self.hold(result);
        let result = self.compare();
        self.hold(result);
        if self.plan.is_witnessed() {
            return Summary::default();
        }

        self.hold(self.i39_answered_sessions_live());
        let result = self.what_goes_by_itself();
        self.hold(result);
        let result = self.i26_client_promises();
        self.hold(result)
    }

    /// Invariant 24: no connected learner is still waiting for its leader to answer a request.
    fn i24_nothing_waits(&self) -> Held {
        self.monitor.i24_nothing_waits(|end| {
            let up = |end: &End| {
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
            server.dies_behind = None;
            server.wrong_certificate = None;
            server.disk_slow_until_ms = 0;
            server.disk.obey();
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
            self.net.send(&mut self.rng, self.now_ms, false, end, Packet::Closed);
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
    fn i27_everything_comes_together(&mut self) -> Held {
        let before: Vec<u64> = self.clients.iter().map(|client| client.answered).collect();
        for client in &mut self.clients {
            client.next_ms = client.next_ms.min(self.now_ms + 2_000);
        }
        let has_recovered = self.pass_until(RECOVERY_MS, |world| {
            let served = world.all_serve_one_epoch();
            let mut clients = world.clients.iter().zip(&before);
            // A client that only watches sends no requests.
            served
                && clients.all(|(client, before)| {
                    client.mirror.is_some() || client.answered > before + ANSWERS
                })
        });
        if has_recovered {
            return Ok(());
        }

        let serving: Vec<bool> = self.servers.iter().map(|server| server.serving).collect();
        let answered: Vec<u64> = self.clients.iter().map(|client| client.answered).collect();
        let text = format!("serving: {serving:?}, replies: {answered:?}, previously {before:?}");
        Err(broken("i27_everything_comes_together", text))
    }

    /// Invariant 29: a healthy ensemble answers every request in time or closes its connection.
    /// This matters for the clients that never time out.
    pub(super) fn i29_every_request_ends(&mut self) -> Held {
        let is_paused = |server: &super::Server| server.paused_until_ms > self.now_ms;
        if !self.healed || !self.all_serve_one_epoch() || self.servers.iter().any(is_paused) {
            self.whole_since_ms = None;
            return Ok(());
        }

        let whole_ms = *self.whole_since_ms.get_or_insert(self.now_ms);
        for client in &self.clients {
            let Some(since_ms) = client.waits_since_ms() else { continue };
            let ms = self.now_ms - since_ms.max(whole_ms);
            if ms > ANSWER_MS {
                let text =
                    format!("client {} at {:?} has waited for {ms} ms", client.number, client.at);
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
        let is_idle = |world: &World| {
            let waits = world.clients.iter().any(|client| client.waits() > 0);
            !waits
                && !world.has_ending_session()
                && world.ends_are_equal()
                && world.i24_nothing_waits().is_ok()
        };
        self.pass_until(10_000, is_idle);
        // Let packets in flight arrive, and let any session that expires meanwhile close on all
        // servers.
        self.pass(200);
        self.pass_until(10_000, is_idle);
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
    fn compare(&self) -> Held {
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
