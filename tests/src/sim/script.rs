//! Building blocks for scripted scenarios, which run without random faults or requests.
//!
//! The script chooses the clients' requests and the faults. All invariants are still checked, and
//! at the end of a script the ensemble must recover.

use zk_core::{PeerPort, Replica};
use zk_wire::request::flags::EPHEMERAL;
use zk_wire::{Op, Zxid};

use super::client::ClientPhase;
use super::disk::{CrashKind, IoFault};
use super::net::SimPacket;
use super::{SimPlan, SimWorld};
use crate::drive::model::TreeChange;
use crate::history::{CheckSummary, RecordedRequest};

/// The timeout for waits in a script, which is longer than any simulated election.
const PATIENCE_MS: i64 = 30_000;

impl SimWorld {
    /// Starts an ensemble with idle clients and waits until it is serving.
    ///
    /// # Panics
    /// Panics if the ensemble does not start serving in time.
    pub fn scripted(voters: usize, observers: usize, clients: usize) -> SimWorld {
        SimWorld::scripted_with(|plan| {
            plan.voters = voters;
            plan.observers = observers;
            plan.clients = clients;
        })
    }

    /// Starts an ensemble like `scripted`, after applying `change` to a plan with three voters.
    ///
    /// # Panics
    /// Panics if the ensemble does not start serving in time.
    pub fn scripted_with(change: impl FnOnce(&mut SimPlan)) -> SimWorld {
        let mut plan = SimPlan::quiet(3, 0);
        change(&mut plan);
        SimWorld::scripted_from(plan, 1)
    }

    pub(super) fn scripted_from(plan: SimPlan, seed: u64) -> SimWorld {
        let mut world = SimWorld::new(plan, seed);
        for client in &mut world.clients {
            client.next_ms = i64::MAX;
        }
        world.await_serving();
        world
    }

    /// Waits until all running servers are serving.
    ///
    /// # Panics
    /// Panics if the wait times out.
    pub fn await_serving(&mut self) {
        let all_serving = |world: &SimWorld| {
            let down = |server: &super::SimServer| server.replica.is_none();
            // A partitioned leader may not have noticed yet that it has been replaced.
            let serves = |server: &super::SimServer| {
                server.serving && server.disk.epochs().current >= world.monitor.newest_epoch()
            };
            world
                .servers
                .iter()
                .all(|server| serves(server) || down(server) && server.restart_at_ms.is_none())
        };
        assert!(
            self.run_until(PATIENCE_MS, all_serving),
            "not all servers are serving: {:?}",
            self.trace.back()
        );
    }

    /// Waits for a leader in the newest epoch and returns its index.
    ///
    /// # Panics
    /// Panics if the wait times out.
    pub fn leader(&mut self) -> usize {
        let find_leader = |world: &SimWorld| {
            let leads = |server: &super::SimServer| {
                server.replica.as_ref().and_then(Replica::leading_epoch)
            };
            let all = world.servers.iter().enumerate();
            let leader = all.filter_map(|(number, server)| Some((leads(server)?, number))).max();
            leader.filter(|(epoch, _)| *epoch == world.monitor.newest_epoch())
        };
        assert!(
            self.run_until(PATIENCE_MS, |world| find_leader(world).is_some()),
            "no leader was elected"
        );
        find_leader(self).expect("the wait above found a leader").1
    }

    /// Sends a reconfig request without waiting for the reply. `joining` contains `server.N` lines,
    /// and `leaving` contains comma-separated server IDs.
    pub fn reconfigure(&mut self, client: usize, joining: &[String], leaving: &str) {
        self.send_request(client, RecordedRequest::Reconfig(joining.join(","), leaving.to_owned()));
    }

    /// Returns the voters of the newest membership that any server has activated.
    pub fn voters(&self) -> Vec<usize> {
        self.monitor.newest_members().voters().map(|sid| sid as usize - 1).collect()
    }

    /// Configures a stopped server with a membership that has the given number of voters.
    pub fn configure_voters(&mut self, server: usize, voters: usize) {
        assert!(self.servers[server].replica.is_none(), "S{} is not down", server + 1);
        let plan = SimPlan { voters, ..self.plan.clone() };
        let ensemble = self.servers[server].config.ensemble.as_mut();
        ensemble.expect("the server is in an ensemble").members = super::members(&plan);
    }

    /// Returns the indexes of the followers in ascending order.
    pub fn followers(&mut self) -> Vec<usize> {
        let leader = self.leader();
        (0..self.plan.voters).filter(|server| *server != leader).collect()
    }

    /// Returns whether a server is serving clients.
    pub fn serves(&self, server: usize) -> bool {
        self.servers[server].serving
    }

    /// Returns whether a server is running or scheduled to start.
    pub fn is_up(&self, server: usize) -> bool {
        let server = &self.servers[server];
        server.replica.is_some() || server.restart_at_ms.is_some()
    }

    /// Returns the newest zxid that is durable on a server.
    pub fn durable(&self, server: usize) -> Zxid {
        self.servers[server].disk.durable_last()
    }

    /// Returns the newest zxid in a server's log, even if it is not durable yet.
    pub fn logged(&self, server: usize) -> Zxid {
        self.servers[server].disk.log().last().map_or(Zxid::ZERO, |logged| logged.zxid)
    }

    /// Crashes a server and leaves it stopped.
    pub fn stop(&mut self, server: usize, loss: CrashKind) {
        self.crash(server, loss);
        self.servers[server].restart_at_ms = None;
    }

    /// Starts a server that is down.
    pub fn restart(&mut self, server: usize) {
        self.servers[server].restart_at_ms = Some(self.now_ms + 1);
        self.run_for(2);
    }

    /// Returns an ensemble and a stopped follower that has missed `txns` transactions, which the
    /// other servers have since purged.
    ///
    /// # Panics
    /// Panics if the ensemble does not start, or if the follower could catch up with a DIFF.
    pub fn with_lagging_follower(txns: usize, loss: CrashKind) -> (SimWorld, usize) {
        let mut world = SimWorld::scripted_with(|plan| plan.snapshot_txns = 4);
        let leader = world.leader();
        let behind = world.followers()[0];
        world.stop(behind, CrashKind::Power);
        world.attach(0, leader);
        world.fill(0, "n", txns);
        world.purge_other_logs(behind, loss);
        (world, behind)
    }

    /// Restarts the other servers and purges their logs, so that any leader has to send a snapshot
    /// to the stopped server `behind`.
    ///
    /// # Panics
    /// Panics if a server has no recent snapshot, so that a DIFF would still be possible.
    pub(super) fn purge_other_logs(&mut self, behind: usize, loss: CrashKind) {
        assert!(self.servers[behind].replica.is_none(), "S{} is not down", behind + 1);
        let lacks = self.durable(behind);
        for server in (0..self.servers.len()).filter(|server| *server != behind) {
            self.stop(server, loss);
            self.servers[server].disk.purge();
            let saved = self.servers[server].disk.snapshot();
            assert!(
                saved > Some(lacks),
                "S{} has no snapshot after {lacks}: {saved:?}",
                server + 1
            );
            self.restart(server);
        }
        self.leader();
    }

    /// Returns the number of snapshots that were sent to a server.
    pub fn databases_sent_to(&self, server: usize) -> usize {
        self.monitor.databases_sent_to(server)
    }

    /// Makes a server crash after `effects` more effects and restart shortly afterward.
    pub fn crash_after_effects(&mut self, server: usize, effects: usize) {
        self.servers[server].effects_until_crash = Some(effects);
    }

    /// Stalls a server's disk for `ms`.
    pub fn stall_disk(&mut self, server: usize, ms: i64) {
        self.servers[server].disk_hangs_until_ms = self.now_ms + ms;
    }

    /// Installs a fault that makes some of a server's disk operations fail.
    pub fn refuse(&mut self, server: usize, refusal: IoFault) {
        self.servers[server].disk.add_io_fault(refusal);
    }

    /// Pauses a server for `ms`.
    pub fn pause(&mut self, server: usize, ms: i64) {
        self.servers[server].paused_until_ms = self.now_ms + ms;
    }

    /// Shifts a server's wall clock by `ms`.
    pub fn jump_clock(&mut self, server: usize, ms: i64) {
        self.servers[server].wall_ms += ms;
    }

    /// Blocks the traffic from `from` to `to`.
    pub fn block_link(&mut self, from: usize, to: usize) {
        self.net.cut.insert((from, to));
    }

    /// Partitions a server from all other servers in both directions.
    pub fn isolate(&mut self, server: usize) {
        for other in (0..self.servers.len()).filter(|other| *other != server) {
            self.net.cut.insert((server, other));
            self.net.cut.insert((other, server));
        }
    }

    /// Resets a learner's connection to its leader and notifies both sides.
    pub fn reset_learner(&mut self, server: usize) {
        for (end, other) in self.net.links_of(server, self.servers[server].boots) {
            if self.net.ports[&end] == PeerPort::Quorum {
                self.net.deaf.extend([end, other]);
                self.net.schedule(self.now_ms, end, SimPacket::Closed);
                self.net.schedule(self.now_ms, other, SimPacket::Closed);
            }
        }
    }

    /// Makes a client abandon its connection without the server noticing.
    pub fn abandon(&mut self, client: usize) {
        self.clients[client].disconnected(&mut self.record);
    }

    /// Returns the server index and connection ID of a connected client.
    pub fn connection(&self, client: usize) -> Option<(usize, u32)> {
        self.clients[client].connection
    }

    /// Heals all partitions. The affected connections are closed, and their blocked packets are
    /// lost.
    pub fn heal_partitions(&mut self) {
        self.heal_network();
    }

    /// Connects a client to a server and waits until its session is established.
    ///
    /// # Panics
    /// Panics if the wait times out.
    pub fn attach(&mut self, client: usize, server: usize) {
        self.disconnect(client);
        let open = |world: &SimWorld| world.clients[client].phase == ClientPhase::Open;
        for _ in 0..100 {
            if self.clients[client].connection.is_none() {
                self.connect_client(client, server);
            }
            if self.run_until(200, open) {
                return;
            }
        }
        panic!("client {client} could not establish a session on S{}", server + 1);
    }

    /// Sends a request without waiting for the reply.
    pub fn send(&mut self, client: usize, request: RecordedRequest) {
        self.send_request(client, request);
    }

    /// Creates the ephemeral znode `/lock` and waits for the reply.
    pub(super) fn acquire_lock(&mut self, client: usize) {
        self.create(client, "/lock", EPHEMERAL);
        assert!(self.await_replies(client), "no reply to the creation of /lock");
    }

    /// Creates a znode without waiting for the reply.
    pub fn create(&mut self, client: usize, path: &str, flags: i32) {
        let data = Some(path.as_bytes().to_vec());
        let op = Op::CREATE;
        self.send_request(
            client,
            RecordedRequest::Change(TreeChange::Create(op, path.to_owned(), data, flags, -1)),
        );
    }

    /// Creates a TTL znode without waiting for the reply.
    pub fn create_ttl(&mut self, client: usize, path: &str, ttl_ms: i64) {
        let change = TreeChange::Create(Op::CREATE_TTL, path.to_owned(), None, 5, ttl_ms);
        self.send_request(client, RecordedRequest::Change(change));
    }

    /// Waits for all of a client's replies. Returns false on a timeout or a disconnect.
    pub fn await_replies(&mut self, client: usize) -> bool {
        let session = self.clients[client].session;
        let done = |world: &SimWorld| {
            let client = &world.clients[client];
            client.pending_count() == 0 || client.session != session || client.connection.is_none()
        };
        self.run_until(PATIENCE_MS, done) && self.clients[client].connection.is_some()
    }

    /// Returns the number of replies that a client has received.
    pub fn answers(&self, client: usize) -> u64 {
        self.clients[client].answered
    }

    /// Returns whether a client is waiting for a reply.
    pub fn waits(&self, client: usize) -> bool {
        self.clients[client].pending_count() > 0
    }

    /// Creates `count` znodes, one after the other.
    ///
    /// # Panics
    /// Panics if a request is not answered.
    pub fn fill(&mut self, client: usize, name: &str, count: usize) {
        for number in 0..count {
            self.create(client, &format!("/{name}{number}"), 0);
            assert!(self.await_replies(client), "no reply to the creation of /{name}{number}");
        }
    }

    /// Returns whether a znode exists in a server's tree.
    pub fn has_znode(&self, server: usize, path: &str) -> bool {
        let replica = self.servers[server].replica.as_ref();
        replica.is_some_and(|replica| replica.tree().find(path).is_some())
    }

    /// Finishes a script by starting all servers, enabling random client requests and running the
    /// final checks.
    ///
    /// # Panics
    /// Panics if an invariant is violated.
    pub fn conclude(&mut self) -> CheckSummary {
        for client in &mut self.clients {
            client.next_ms = self.now_ms;
        }
        self.finish()
    }
}
