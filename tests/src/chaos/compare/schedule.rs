//! Turns a seed into faults and operator actions.
//!
//! Steps identify servers by rank, so that a fault hits the same role in every ensemble. No
//! schedule destroys the data of more than one server or freezes a client, so a lost write or a
//! second lock holder is never excused.

use std::fmt;

use crate::chaos::net::PEER_PORTS;
use crate::rng::Rng;
use ScheduleStep::*;

/// A server's role when the episode begins. The leader has rank 0, and the followers are ranked by
/// descending ID.
pub type ServerRank = usize;

const LEADER: ServerRank = 0;
/// The follower that wins the next election if all followers are equally current.
pub const SUCCESSOR: ServerRank = 1;
/// A disk latency that outlasts every episode.
const STALLED_MS: u64 = 600_000;

/// One fault, repair or operator action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScheduleStep {
    WaitMs(u64),
    /// Waits for a limited time until the server is serving, as a rolling restart does.
    AwaitServing(ServerRank),
    Block {
        from: ServerRank,
        to: ServerRank,
        port: Option<u16>,
    },
    UnblockAll,
    ResetConnections {
        from: ServerRank,
        to: ServerRank,
        enabled: bool,
    },
    Unplug(ServerRank),
    PlugIn(ServerRank),
    DiskLatencyMs(ServerRank, u64),
    Signal(ServerRank, &'static str),
    Stop(ServerRank),
    Start(ServerRank),
    /// Restarts the service, whose manager keeps the connections that the server hands over.
    Restart(ServerRank),
    /// Discards the process, the connections and the unsynced data of an unplugged host.
    CutPower(ServerRank),
    /// Writes the configuration file from its original template, with the current addresses.
    RegenerateFile(ServerRank),
    /// Changes the host's peer address. Its host name resolves to the new address immediately.
    MoveAddress(ServerRank),
    ReplaceDisk(ServerRank),
    /// Starts a server on a spare host with a copy of this server's data. The clone's configuration
    /// lists the clone, and optionally the other members.
    StartClone {
        of: ServerRank,
        lists_members: bool,
    },
    StopClone,
}

/// How the ensemble is installed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EnsembleLayout {
    /// All configuration files list the same servers.
    Static,
    /// Server 1 reaches the others through NAT.
    BehindNat,
    /// `reconfigEnabled` is set, and a reconfig has added the last server.
    Reconfigured,
}

/// A group of faults and their repair, with its own clients and measurements.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultEpisode {
    pub name: String,
    pub client_seed: u64,
    pub steps: Vec<ScheduleStep>,
}

/// The ensemble layout and the episodes that a seed determines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultSchedule {
    pub seed: u64,
    pub servers: usize,
    pub layout: EnsembleLayout,
    /// Whether the configuration files contain host names instead of addresses.
    pub uses_names: bool,
    pub episodes: Vec<FaultEpisode>,
}

impl FaultSchedule {
    /// Creates three episodes: a network fault, a host fault and an operator action. Consecutive
    /// seeds cycle through all kinds.
    pub fn new(seed: u64, servers: usize) -> FaultSchedule {
        use EnsembleLayout::*;
        let mut rng = Rng::new(seed);
        let layout = *rng.pick(&[Static, Static, BehindNat, Reconfigured]);
        let schedule = FaultSchedule {
            seed,
            servers,
            layout,
            uses_names: rng.one_in(2),
            episodes: Vec::new(),
        };
        let mut builder = ScheduleBuilder { schedule, rng, steps: Vec::new() };
        builder.add_episode(ScheduleBuilder::network_fault);
        builder.add_episode(ScheduleBuilder::host_fault);
        builder.add_episode(ScheduleBuilder::operator_action);
        builder.schedule
    }
}

impl fmt::Display for FaultSchedule {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            out,
            "seed {}, {} servers, {:?}, host names: {}",
            self.seed, self.servers, self.layout, self.uses_names
        )?;
        for episode in &self.episodes {
            writeln!(out, "{}: {:?}", episode.name, episode.steps)?;
        }
        Ok(())
    }
}

struct ScheduleBuilder {
    schedule: FaultSchedule,
    rng: Rng,
    /// The steps of the episode that is being built.
    steps: Vec<ScheduleStep>,
}

impl ScheduleBuilder {
    fn add_episode(&mut self, add_steps: fn(&mut Self) -> &'static str) {
        let mut name = add_steps(self).to_owned();
        if self.rng.one_in(3) {
            let rank = self.any_rank();
            self.steps.insert(0, DiskLatencyMs(rank, *self.rng.pick(&[10, 30, 100])));
            self.steps.push(DiskLatencyMs(rank, 0));
            name += ", with a slow disk";
        }

        let episode = FaultEpisode {
            name,
            client_seed: self.rng.next_u64(),
            steps: std::mem::take(&mut self.steps),
        };
        let position = self.rng.below(self.schedule.episodes.len() + 1);
        self.schedule.episodes.insert(position, episode);
    }

    fn network_fault(&mut self) -> &'static str {
        let target = *self.rng.pick(&[LEADER, SUCCESSOR]);
        let minority = self.schedule.servers / 2;
        match self.schedule.seed % 9 {
            0 => {
                self.partition(|from, to| from == LEADER || to == LEADER);
                "partitioned leader"
            }
            1 => {
                self.partition(|from, to| (from < minority) != (to < minority));
                "leader in the largest minority"
            }
            2 => {
                self.partition(|from, to| from == SUCCESSOR || to == SUCCESSOR);
                "partitioned follower"
            }
            3 => {
                let is_outbound = self.rng.one_in(2);
                self.partition(|from, to| target == if is_outbound { from } else { to });
                "one-way partition"
            }
            4 => {
                self.partition(|from, to| from.min(to) == LEADER && from.max(to) <= minority);
                "partial partition"
            }
            5 => {
                let port = *self.rng.pick(&PEER_PORTS);
                self.fail_over_with_blocked_ports(&[port]);
                "failover with one blocked port"
            }
            6 => {
                self.fail_over_with_blocked_ports(&PEER_PORTS);
                "failover with an unreachable successor"
            }
            7 => {
                let reset = |enabled| ResetConnections { from: SUCCESSOR, to: LEADER, enabled };
                self.steps.extend([reset(true), WaitMs(500), reset(false), WaitMs(3000)].repeat(5));
                "flapping link"
            }
            _ => {
                let outage = self.outage();
                self.steps.extend([Unplug(target), outage, PlugIn(target)]);
                "unplugged host"
            }
        }
    }

    fn host_fault(&mut self) -> &'static str {
        let outage = self.outage();
        let all = Vec::from_iter(0..self.schedule.servers);
        let minority = all.len() / 2;
        // The second term varies the pairing with the seven operator actions. Its period is odd, so
        // that odd and even seeds, which use different ensemble sizes, get each kind equally often.
        match (self.schedule.seed % 7 + self.schedule.seed / 7 % 3) % 7 {
            0 => {
                self.lose_power(&all[..minority], outage);
                "power loss of a minority with the leader"
            }
            1 => {
                self.lose_power(&all, WaitMs(5000));
                "power loss of all hosts"
            }
            2 => {
                self.stall_disks(&[LEADER], outage);
                "disk stall on the leader"
            }
            3 => {
                self.stall_disks(&[SUCCESSOR], outage);
                "disk stall on a follower"
            }
            4 => {
                self.stall_disks(&all, outage);
                "disk stall on all hosts"
            }
            5 => {
                self.steps.extend([Signal(LEADER, "STOP"), outage, Signal(LEADER, "CONT")]);
                "frozen leader"
            }
            _ => {
                self.steps.extend([DiskLatencyMs(SUCCESSOR, STALLED_MS), WaitMs(3000)]);
                self.lose_power(&[LEADER, SUCCESSOR], WaitMs(3000));
                self.steps.push(DiskLatencyMs(SUCCESSOR, 0));
                "power loss of two hosts during a disk stall"
            }
        }
    }

    fn operator_action(&mut self) -> &'static str {
        let target = self.any_rank();
        match self.schedule.seed % 7 {
            0 => {
                for rank in (0..self.schedule.servers).rev() {
                    self.steps.push(Stop(rank));
                    self.lose_power(&[rank], WaitMs(2000));
                    self.steps.push(AwaitServing(rank));
                }
                "rolling reboot"
            }
            1 => {
                if !self.rng.one_in(4) {
                    self.schedule.layout = EnsembleLayout::Reconfigured;
                }
                self.steps.extend([Restart(target), AwaitServing(target), WaitMs(1000)]);
                self.roll_out_files(target);
                "regenerated configuration files"
            }
            2 => {
                self.schedule.uses_names = true;
                self.steps.extend([
                    MoveAddress(SUCCESSOR),
                    WaitMs(13_000),
                    Stop(LEADER),
                    WaitMs(8000),
                    Start(LEADER),
                ]);
                "failover after a host name has moved"
            }
            3 => {
                // With `reconfigEnabled`, editing the files is not a supported way to change an
                // address.
                if self.schedule.layout == EnsembleLayout::Reconfigured {
                    self.schedule.layout = EnsembleLayout::Static;
                }
                self.schedule.uses_names = false;
                self.steps.extend([Stop(target), MoveAddress(target)]);
                self.roll_out_files(target);
                "new address in the configuration files"
            }
            4 => {
                self.steps.extend([
                    Stop(target),
                    ReplaceDisk(target),
                    WaitMs(2000),
                    Start(target),
                    AwaitServing(target),
                ]);
                self.lose_power(&[LEADER], WaitMs(4000));
                "replaced disk, then a power loss"
            }
            5 => {
                self.steps.extend([StartClone { of: target, lists_members: false }, WaitMs(3000)]);
                self.steps.extend([
                    Stop(target),
                    WaitMs(8000),
                    Start(target),
                    WaitMs(3000),
                    StopClone,
                ]);
                "staging clone while its original restarts"
            }
            _ => {
                self.steps.extend([StartClone { of: target, lists_members: true }, WaitMs(6000)]);
                self.steps.extend([Restart(LEADER), WaitMs(6000), StopClone]);
                "clone that lists the members"
            }
        }
    }

    fn partition(&mut self, is_blocked: impl Fn(ServerRank, ServerRank) -> bool) {
        self.block(None, is_blocked);
        let outage = self.outage();
        self.steps.extend([outage, UnblockAll]);
    }

    fn fail_over_with_blocked_ports(&mut self, ports: &[u16]) {
        for port in ports {
            self.block(Some(*port), |_, to| to == SUCCESSOR);
        }
        let outage = self.outage();
        self.steps.extend([WaitMs(2000), Stop(LEADER), outage, UnblockAll, Start(LEADER)]);
    }

    fn block(&mut self, port: Option<u16>, is_blocked: impl Fn(ServerRank, ServerRank) -> bool) {
        for from in 0..self.schedule.servers {
            let targets =
                (0..self.schedule.servers).filter(|to| *to != from && is_blocked(from, *to));
            self.steps.extend(targets.map(|to| Block { from, to, port }));
        }
    }

    fn lose_power(&mut self, ranks: &[ServerRank], outage: ScheduleStep) {
        self.steps.extend(ranks.iter().copied().map(Unplug));
        self.steps.extend(ranks.iter().copied().map(CutPower));
        self.steps.push(outage);
        self.steps.extend(ranks.iter().flat_map(|rank| [PlugIn(*rank), Start(*rank)]));
    }

    fn stall_disks(&mut self, ranks: &[ServerRank], outage: ScheduleStep) {
        self.steps.extend(ranks.iter().map(|rank| DiskLatencyMs(*rank, STALLED_MS)));
        self.steps.push(outage);
        self.steps.extend(ranks.iter().map(|rank| DiskLatencyMs(*rank, 0)));
    }

    fn roll_out_files(&mut self, first: ServerRank) {
        for rank in (first..self.schedule.servers).chain(0..first) {
            self.steps.extend([
                RegenerateFile(rank),
                Restart(rank),
                AwaitServing(rank),
                WaitMs(2000),
            ]);
        }
    }

    fn any_rank(&mut self) -> ServerRank {
        self.rng.below(self.schedule.servers)
    }

    /// Returns a random wait that may be shorter or longer than `syncLimit`, which is 10 s.
    fn outage(&mut self) -> ScheduleStep {
        WaitMs(*self.rng.pick(&[3000, 8000, 12_000, 14_000, 18_000]))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn forty_seeds_cover_every_kind_of_episode_at_both_sizes() {
        for (first, servers) in [(1, 3), (2, 5)] {
            let episodes =
                (first..=40).step_by(2).flat_map(|seed| FaultSchedule::new(seed, servers).episodes);
            let kinds: BTreeSet<_> =
                episodes.map(|episode| episode.name.replace(", with a slow disk", "")).collect();
            assert_eq!(kinds.len(), 9 + 7 + 7, "{kinds:?}");
        }
    }
}
