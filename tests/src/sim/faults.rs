//! Schedules and injects random faults of the kinds that the plan allows.

use zk_core::{Event, PeerPort, Replica};

use super::SimWorld;
use super::client::ClientPhase;
use super::disk::CrashKind;
use super::net::{SimEndpoint, SimPacket};
use super::plan::{OperatorActivity, SimFault};
use crate::history::RecordedRequest;

/// How long a rolling restart waits for all servers to be serving.
const ROLL_MS: i64 = 2_000;

impl SimWorld {
    /// Schedules the next fault.
    pub(super) fn schedule_next_fault(&mut self) {
        let every_ms = self.plan.fault_every_ms;
        self.next_fault_ms = if every_ms == 0 || self.plan.faults.is_empty() {
            i64::MAX
        } else {
            self.now_ms + 1 + self.rng.below(2 * every_ms) as i64
        };
    }

    /// Chooses which data a crash loses.
    pub(super) fn random_crash_kind(&mut self) -> CrashKind {
        if self.rng.one_in(2) { CrashKind::Process } else { CrashKind::Power }
    }

    /// Crashes a server and schedules its restart within `ms_max`.
    pub(super) fn crash_and_restart(&mut self, server: usize, loss: CrashKind, ms_max: usize) {
        self.crash(server, loss);
        let after_ms = 1 + self.rng.below(ms_max) as i64;
        self.servers[server].restart_at_ms = Some(self.now_ms + after_ms);
    }

    pub(super) fn inject_random_fault(&mut self) {
        let faults = self.plan.faults.clone();
        let fault = *self.rng.pick(&faults);
        // Operator actions advance the clock, and no other fault may become due meanwhile.
        self.next_fault_ms = i64::MAX;
        self.inject(fault);
        self.schedule_next_fault();
    }

    /// Injects a fault of the given kind into a randomly chosen target.
    pub fn inject(&mut self, fault: SimFault) {
        let server = self.rng.below(self.servers.len());
        let up = self.servers[server].replica.is_some();
        match fault {
            SimFault::Crash if up => self.crash_and_restart(server, CrashKind::Process, 4_000),
            SimFault::Power if up => self.crash_and_restart(server, CrashKind::Power, 4_000),
            SimFault::PowerAll => {
                for server in 0..self.servers.len() {
                    self.crash_and_restart(server, CrashKind::Power, 500);
                }
            }
            SimFault::CrashLeader => {
                let Some(leader) = self.newest_leader() else { return };
                let loss = self.random_crash_kind();
                self.crash_and_restart(leader, loss, 4_000);
            }
            SimFault::Restart if up => self.restart_at_random(server),
            SimFault::RestartLeader => {
                self.restart_at_random(self.newest_leader().unwrap_or(server))
            }
            SimFault::CrashMidStep if up => {
                self.servers[server].effects_until_crash = Some(self.rng.below(40));
                // The fault is counted when the crash actually happens.
                return;
            }
            SimFault::Rolling if self.rolling.is_empty() => {
                self.rolling = (0..self.servers.len()).collect();
                self.rolls_at_ms = self.now_ms;
                self.continue_rolling_restart();
            }
            SimFault::IsolateLeader => {
                let Some(leader) = self.newest_leader() else { return };
                let side = (0..self.servers.len()).map(|server| server == leader).collect();
                self.partition_sides(side);
            }
            SimFault::Cut
            | SimFault::CutOneWay
            | SimFault::Isolate
            | SimFault::Halves
            | SimFault::Mend => {
                self.cut_network(fault, server);
            }
            SimFault::Firewall => {
                let port = *self.rng.pick(&[PeerPort::Quorum, PeerPort::Election]);
                self.firewall(server, port);
            }
            SimFault::Reset | SimFault::HalfOpen | SimFault::Flap => {
                self.break_link(fault);
                return;
            }
            SimFault::Pause if up => self.pause_at_random(server),
            SimFault::Hangup => {
                let client = self.rng.below(self.clients.len());
                self.disconnect(client);
            }
            SimFault::Abandon => self.abandon_any(),
            SimFault::SlowDisk => {
                let for_ms = self.rng.below(3_000) as i64;
                self.servers[server].disk_slow_until_ms = self.now_ms + for_ms;
            }
            SimFault::FullDisk if up && self.servers[server].paused_until_ms <= self.now_ms => {
                self.full_disk(server);
            }
            SimFault::ClockJump => self.jump_clock_at_random(server),
            _ => {
                self.inject_conditional_fault(fault, server);
                return;
            }
        }

        self.counts.count(fault.name());
    }

    /// Injects the faults that may have no effect. Each one is counted where it takes effect.
    fn inject_conditional_fault(&mut self, fault: SimFault, server: usize) {
        match fault {
            SimFault::FailedSync if self.servers[server].replica.is_some() => {
                self.servers[server].disk.fail_next(true);
            }
            SimFault::BitFlip => self.flip_bit(),
            SimFault::Wipe => self.wipe(server),
            SimFault::Reconfig => self.change_members(),
            SimFault::WrongCertificate => self.give_wrong_certificate(server),
            SimFault::HungDisk | SimFault::Refusal | SimFault::NoRoom | SimFault::DamagedCut => {
                self.inject_disk_fault(fault, server);
            }
            _ if fault.is_operator_action() => self.operate(fault, server),
            _ => {}
        }
    }

    fn jump_clock_at_random(&mut self, server: usize) {
        let ms = self.rng.below(7_200_000) as i64 - 3_600_000;
        self.jump_clock(server, ms);
        self.note(|| format!("S{} clock jumps by {ms} ms", server + 1));
    }

    /// Makes a client drop its connection without the server noticing. Held clients are preferred.
    pub(super) fn abandon_any(&mut self) {
        let is_held = |client: &usize| {
            self.connection(*client).is_some_and(|(server, _)| !self.serves(server))
        };
        let held: Vec<usize> = (0..self.clients.len()).filter(is_held).collect();
        let any = self.rng.below(self.clients.len());
        let client = if held.is_empty() { any } else { held[any % held.len()] };
        self.abandon(client);
    }

    fn pause_at_random(&mut self, server: usize) {
        let for_ms = self.rng.below(8_000) as i64;
        // Never shorten a running pause: the packets held until its end would be overtaken.
        let until_ms = &mut self.servers[server].paused_until_ms;
        *until_ms = (self.now_ms + for_ms).max(*until_ms);
        self.note(|| format!("S{} pauses for {for_ms} ms", server + 1));
    }

    pub(super) fn newest_leader(&self) -> Option<usize> {
        let leads = |server: &usize| {
            self.servers[*server].replica.as_ref().and_then(Replica::leading_epoch)
        };
        (0..self.servers.len()).filter(|server| leads(server).is_some()).max_by_key(leads)
    }

    /// Partitions the servers into two sides. In half of the cases, the clients are partitioned
    /// too.
    fn partition_sides(&mut self, side: Vec<bool>) {
        let count = side.len();
        for a in 0..count {
            self.net.cut.extend((0..count).filter(|b| side[a] != side[*b]).map(|b| (a, b)));
        }
        if self.rng.one_in(2) {
            for client in 0..self.clients.len() {
                let own = self.rng.one_in(2);
                self.partition_client(client, (0..count).filter(|server| side[*server] != own));
            }
        }
        let cut = self.net.cut.len();
        self.note(|| format!("{cut} link directions are blocked"));
    }

    fn full_disk(&mut self, server: usize) {
        if self.servers[server].disk_full_until_ms > 0 {
            return;
        }
        let for_ms = 1 + self.rng.below(3_000) as i64;
        self.servers[server].disk_full_until_ms = self.now_ms + for_ms;
        self.note(|| format!("S{} disk is full for {for_ms} ms", server + 1));
        self.step(server, Event::DiskSpace { available: false });
    }

    /// Continues a rolling restart once all servers are serving or the wait has timed out.
    pub(super) fn continue_rolling_restart(&mut self) {
        let all_serving = self.servers.iter().all(|server| server.serving);
        if (all_serving || self.now_ms > self.rolls_at_ms + ROLL_MS)
            && let Some(server) = self.rolling.pop_front()
        {
            self.rolls_at_ms = self.now_ms;
            self.crash(server, CrashKind::Process);
            self.servers[server].restart_at_ms = Some(self.now_ms + 50);
        }
    }

    /// Makes a client request a random reconfig. The fault is counted when the reconfig takes
    /// effect.
    fn change_members(&mut self) {
        let eligible = |client: &super::client::SimClient| {
            client.mirror.is_none() && client.phase == ClientPhase::Open && !client.is_closing()
        };
        let eligible: Vec<usize> =
            (0..self.clients.len()).filter(|client| eligible(&self.clients[*client])).collect();
        if !self.plan.reconfigs || eligible.is_empty() {
            return;
        }

        let client = *self.rng.pick(&eligible);
        let mut joining = Vec::new();
        let mut leaving = Vec::new();
        for _ in 0..*self.rng.pick(&[1, 1, 1, 2, 3]) {
            let server = self.rng.below(self.servers.len());
            let voter = self.monitor.newest_members().is_voter(server as i64 + 1);
            match self.rng.below(8) {
                0..=2 => leaving.push((server + 1).to_string()),
                // Voters usually stay voters, or the ensemble would become too small to tolerate
                // faults.
                kind => joining
                    .push(super::server_line(server, if voter { kind == 3 } else { kind < 5 })),
            }
        }

        let joining = joining.join(",");
        let leaving = leaving.join(",");
        self.note(|| format!("client {client} wants joining={joining} leaving={leaving}"));
        self.send_request(client, RecordedRequest::Reconfig(joining, leaving));
    }

    fn cut_network(&mut self, fault: SimFault, server: usize) {
        let count = self.servers.len();
        let other = self.rng.below(count);
        let both = self.rng.one_in(2);
        let side: Vec<bool> = (0..count).map(|_| self.rng.one_in(2)).collect();
        let cut = &mut self.net.cut;
        match fault {
            SimFault::Mend => {
                self.end_partitions();
            }
            SimFault::Halves => {
                self.partition_sides(side);
                return;
            }
            SimFault::Isolate => {
                let inward = side[server];
                for other in (0..count).filter(|other| *other != server) {
                    if both || inward {
                        cut.insert((other, server));
                    }
                    if both || !inward {
                        cut.insert((server, other));
                    }
                }
            }
            _ if other == server => {}
            _ => {
                cut.insert((server, other));
                if fault == SimFault::Cut {
                    cut.insert((other, server));
                }
            }
        }
        let cut = self.net.cut.len();
        self.note(|| format!("{}: {cut} link directions are blocked", fault.name()));
    }

    /// Makes a server's port silently drop new connections until the network heals.
    pub fn firewall(&mut self, server: usize, port: PeerPort) {
        self.net.firewalled.push((server, port));
        self.note(|| format!("S{} is unreachable on its {port:?} port", server + 1));
    }

    /// Heals the network. Connections survive, and their blocked packets arrive.
    pub fn end_partitions(&mut self) {
        self.net.cut.clear();
        self.net.firewalled.clear();
        self.client_partitions.clear();
        self.retransmit();
    }

    fn break_link(&mut self, fault: SimFault) {
        let is_wanted =
            |end: &SimEndpoint| fault != SimFault::Flap || self.net.ports[end] == PeerPort::Quorum;
        let links = self.net.links.iter().filter(|(end, _)| is_wanted(end));
        let all: Vec<_> = links.map(|(end, other)| (*end, *other)).collect();
        let Some((end, other)) = all.get(self.rng.below(all.len().max(1))).copied() else { return };

        self.counts.count(fault.name());
        let rng = &mut self.rng;
        let now_ms = self.now_ms;
        if fault == SimFault::HalfOpen {
            self.net.deaf.extend([end, other]);
            self.net.send(rng, now_ms, false, end, SimPacket::Closed);
            return;
        }
        self.net.send(rng, now_ms, false, end, SimPacket::Closed);
        self.net.send(rng, now_ms, false, other, SimPacket::Closed);
    }

    /// Flips a bit in the durable data of a stopped server. Recovery must either fail or find every
    /// transaction.
    fn flip_bit(&mut self) {
        let down = |server: &usize| self.servers[*server].replica.is_none();
        let down: Vec<usize> = (0..self.servers.len()).filter(down).collect();
        if down.is_empty() {
            return;
        }
        let server = *self.rng.pick(&down);
        let result = self.servers[server].disk.check_bit_flip(&mut self.rng);
        match result {
            None => {}
            Some(Ok(())) => self.counts.count("bit flip"),
            Some(Err(text)) => self.fail(super::invariants::broken("bit_flips_are_seen", text)),
        }
    }

    fn wipe(&mut self, server: usize) {
        // Wipe a disk only while all other servers are healthy, because data lost on a majority
        // cannot be recovered.
        let others_healthy =
            (0..self.servers.len()).all(|other| other == server || self.is_healthy(other));
        let voters = self.monitor.newest_members().voters().count();
        if !self.plan.wipes || !others_healthy || voters < 3 || self.monitor.may_vote_alone(server)
        {
            return;
        }

        self.counts.count(SimFault::Wipe.name());
        self.crash(server, CrashKind::Power);
        self.monitor.on_wipe(server, &self.servers[server].disk);
        self.servers[server].disk.wipe();
        if self.plan.operator_activity != OperatorActivity::None {
            self.empty_disk(server, &self.monitor.newest_members().clone());
        }
        self.servers[server].restart_at_ms = Some(self.now_ms + 100);
        self.note(|| format!("S{} lost its disk", server + 1));
    }
}
