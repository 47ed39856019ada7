//! Manages the servers of a chaos run and collects the transactions from their logs.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use zk_agent::disk::EXIT_DISK;

use super::net::{self, ChaosNetwork, PEER_PORTS};
use super::node::{CLIENT_PORT, ChaosServer};
use crate::ensemble::committed_log::{LogArchive, MemberLog};
use crate::{four_letter, wait};

/// The bounds of the pause between log scans. The pause grows with the duration of a scan, so that
/// the servers get most of the CPU time.
const SCAN_PAUSE_MIN: Duration = Duration::from_millis(200);
const SCAN_PAUSE_MAX: Duration = Duration::from_secs(1);

/// The servers of a chaos run, numbered from 1.
#[derive(Debug)]
pub struct ChaosCluster {
    pub net: ChaosNetwork,
    nodes: Vec<ChaosServer>,
    witness: LogArchive,
    /// The last zxid that was read from the log of each running server.
    last_saved_zxids: Vec<i64>,
    next_scan: Instant,
    binary: PathBuf,
}

impl ChaosCluster {
    /// Creates and starts the servers.
    pub fn start(
        home: &Path,
        count: usize,
        seed: u64,
        binary: PathBuf,
        duration: Duration,
    ) -> ChaosCluster {
        let net = ChaosNetwork::new(count, seed);
        let nodes: Vec<_> =
            (1..=count).map(|number| ChaosServer::new(home, number, duration)).collect();
        for node in &nodes {
            node.configure(&settings(node, count));
        }

        let witness = LogArchive::default();
        let next_scan = Instant::now();
        let mut cluster = ChaosCluster {
            net,
            nodes,
            witness,
            last_saved_zxids: vec![0; count],
            next_scan,
            binary,
        };
        for number in cluster.numbers() {
            cluster.revive(number);
        }
        cluster
    }

    /// Returns the number of servers.
    pub fn count(&self) -> usize {
        self.nodes.len()
    }

    /// Returns the range of valid server numbers.
    pub fn numbers(&self) -> std::ops::RangeInclusive<usize> {
        1..=self.nodes.len()
    }

    pub fn node(&mut self, number: usize) -> &mut ChaosServer {
        &mut self.nodes[number - 1]
    }

    /// Returns a server's mode, or `None` if it is not serving.
    pub fn mode(&self, number: usize) -> Option<String> {
        four_letter::mode(self.nodes[number - 1].address())
    }

    /// Returns the number of the first server that reports itself as leader.
    pub fn leader(&self) -> Option<usize> {
        self.numbers().find(|number| self.mode(*number).as_deref() == Some("leader"))
    }

    /// Saves the transactions in the log of a stopped server for the final check.
    pub fn save_log(&mut self, number: usize) {
        let stored = MemberLog::read(&self.nodes[number - 1].data_dir());
        self.witness.add(&stored);
    }

    fn save_running_log(&mut self, number: usize) {
        let last_saved = &mut self.last_saved_zxids[number - 1];
        if let Some(stored) =
            MemberLog::read_running(&self.nodes[number - 1].data_dir(), *last_saved)
        {
            *last_saved = stored.last_zxid();
            self.witness.add(&stored);
        }
    }

    /// Saves the transactions in the logs of all servers, unless the last scan was too recent.
    ///
    /// Call this regularly. A server discards its log when it receives a snapshot, so once that has
    /// happened to every server, the earlier transactions can no longer be read.
    pub fn save_logs_if_due(&mut self) {
        let started = Instant::now();
        if started < self.next_scan {
            return;
        }
        for number in self.numbers() {
            self.save_running_log(number);
        }
        self.next_scan =
            Instant::now() + (started.elapsed() * 2).clamp(SCAN_PAUSE_MIN, SCAN_PAUSE_MAX);
    }

    /// Kills a server if it is running, and starts it with the data on its disk.
    pub fn revive(&mut self, number: usize) {
        self.nodes[number - 1].kill();
        self.save_log(number);
        let binary = self.binary.clone();
        self.nodes[number - 1].start(&binary);
    }

    /// Restarts a running server as a service manager does. The log is saved before the server
    /// stops, because saving it may take longer than clients can be held.
    pub fn restart(&mut self, number: usize) {
        self.save_running_log(number);
        self.nodes[number - 1].restart(&self.binary);
    }

    /// Returns the sum of the numbers that follow `text` in the output of all servers.
    pub fn sum_after(&self, text: &str) -> u64 {
        let output: String = self.nodes.iter().map(ChaosServer::output).collect();
        output
            .split(text)
            .skip(1)
            .filter_map(|rest| rest.split(' ').next()?.parse::<u64>().ok())
            .sum()
    }

    /// Asserts that no server has exited by itself, except because of a disk failure.
    ///
    /// # Panics
    /// Panics with the output of the server that exited.
    pub fn assert_alive(&mut self) {
        for (index, node) in self.nodes.iter_mut().enumerate() {
            let ended = node.exit_status().filter(|status| status.code() != Some(EXIT_DISK));
            if let Some(status) = ended {
                panic!("server {} exited unexpectedly, {status}:\n{}", index + 1, node.output());
            }
        }
    }

    /// Repairs all network, disk and process faults.
    pub fn heal(&mut self) {
        self.net.heal();
        for number in self.numbers() {
            let node = self.node(number);
            node.disk.free_space();
            // A server that has exited can no longer be signaled.
            if node.is_running() {
                node.signal("CONT");
            } else {
                self.revive(number);
            }
        }
    }

    /// Waits until all servers are serving and exactly one of them leads.
    ///
    /// # Panics
    /// Panics if a server exits unexpectedly or the wait times out.
    pub fn wait_serving(&mut self) {
        wait::until("all servers serve", || {
            self.assert_alive();
            self.save_logs_if_due();
            let modes: Vec<Option<String>> =
                self.numbers().map(|number| self.mode(number)).collect();
            let leaders = modes.iter().filter(|mode| mode.as_deref() == Some("leader")).count();
            leaders == 1 && modes.iter().all(Option::is_some)
        });
    }

    /// Returns the last lines of each server's output.
    pub fn output(&self) -> String {
        let tail = |node: &ChaosServer| {
            let text = node.output();
            let lines: Vec<&str> = text.lines().collect();
            lines[lines.len().saturating_sub(60)..].join("\n")
        };
        self.nodes.iter().map(tail).collect::<Vec<_>>().join("\n----\n")
    }

    /// Kills all servers and returns the committed transactions.
    ///
    /// # Panics
    /// Panics if the logs contradict each other, or if a server logged a digest mismatch.
    pub fn finish(mut self) -> crate::ensemble::committed_log::TxnMap {
        for node in &mut self.nodes {
            node.kill();
        }
        for node in &self.nodes {
            assert!(!node.output().contains("digest_mismatch"), "{}", node.output());
        }
        let stored: Vec<MemberLog> =
            self.nodes.iter().map(|node| MemberLog::read(&node.data_dir())).collect();
        std::mem::take(&mut self.witness).finish(&stored)
    }
}

fn settings(node: &ChaosServer, count: usize) -> String {
    let servers = (1..=count).map(|to| {
        format!("server.{to}={}:{}:{}\n", net::address(to), PEER_PORTS[0], PEER_PORTS[1])
    });
    // Take snapshots often, but keep the older log segments, which the final check needs.
    format!(
        "tickTime=1000\ninitLimit=10\nsyncLimit=4\nclientPort={CLIENT_PORT}\n\
         clientPortAddress={}\nadmin.enableServer=false\n4lw.commands.whitelist=*\n\
         snapCount=5000\nautopurge.snapRetainCount=100000\nenforceQuota=true\n{}",
        node.address().ip(),
        servers.collect::<String>()
    )
}
