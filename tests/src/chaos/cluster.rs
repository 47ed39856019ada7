//! Manages the servers of a chaos run and collects the transactions from their logs.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use zk_agent::disk::EXIT_DISK;

use super::net::{self, ChaosNetwork, PEER_PORTS};
use super::node::{CLIENT_PORT, ChaosServer};
use super::settings::DrawnSettings;
use crate::ensemble::committed_log::{LogArchive, MemberLog, TxnMap};
use crate::{four_letter, wait};

/// The bounds of the pause between log scans. The pause grows with the duration of a scan, so that
/// the servers get most of the CPU time.
const SCAN_PAUSE_MIN: Duration = Duration::from_millis(200);
const SCAN_PAUSE_MAX: Duration = Duration::from_secs(1);

/// The servers of a chaos run, numbered from 1.
#[derive(Debug)]
pub struct ChaosCluster {
    pub net: ChaosNetwork,
    pub settings: DrawnSettings,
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
        voters: usize,
        settings: DrawnSettings,
        seed: u64,
        binary: PathBuf,
        duration: Duration,
    ) -> ChaosCluster {
        println!("chaos: {settings:?}");
        let count = voters + settings.observers;
        let net = ChaosNetwork::new(count, seed);
        let nodes: Vec<_> =
            (1..=count).map(|number| ChaosServer::new(home, number, duration)).collect();
        for node in &nodes {
            node.configure(&config_text(node, voters, &settings));
        }

        let witness = LogArchive::default();
        let next_scan = Instant::now();
        let mut cluster = ChaosCluster {
            net,
            settings,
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
        let stored = self.read_log(number);
        self.witness.add(&stored);
    }

    fn read_log(&self, number: usize) -> MemberLog {
        MemberLog::read_separate(&self.nodes[number - 1].data_dir(), &self.log_dir(number))
    }

    fn log_dir(&self, number: usize) -> PathBuf {
        let node = &self.nodes[number - 1];
        if self.settings.has_log_dir { node.log_dir() } else { node.data_dir() }
    }

    fn save_running_log(&mut self, number: usize) {
        let log_dir = self.log_dir(number);
        let last_saved = &mut self.last_saved_zxids[number - 1];
        if let Some(stored) =
            MemberLog::read_running(&self.nodes[number - 1].data_dir(), &log_dir, *last_saved)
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
            let count = |name| modes.iter().filter(|mode| mode.as_deref() == Some(name)).count();
            count("leader") == 1
                && count("observer") == self.settings.observers
                && modes.iter().all(Option::is_some)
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

    /// Stops all servers, verifies their files and returns the committed transactions.
    ///
    /// # Panics
    /// Panics if a file is damaged, if the logs contradict each other, or if a server logged a
    /// digest mismatch.
    pub fn stop(&mut self) -> TxnMap {
        for node in &mut self.nodes {
            let status = node.terminate();
            assert!(status.is_some_and(|status| status.success()), "{}", node.output());
            assert!(!node.output().contains("digest_mismatch"), "{}", node.output());
        }
        for node in &self.nodes {
            node.verify(&self.binary);
        }
        let stored: Vec<MemberLog> = self.numbers().map(|number| self.read_log(number)).collect();
        std::mem::take(&mut self.witness).finish(&stored)
    }
}

/// Returns a server's entry in the membership.
pub fn server_line(number: usize, role: &str) -> String {
    let [quorum_port, election_port] = PEER_PORTS;
    format!("server.{number}={}:{quorum_port}:{election_port}:{role}", net::address(number))
}

fn config_text(node: &ChaosServer, voters: usize, settings: &DrawnSettings) -> String {
    let mut text = format!(
        "clientPort={CLIENT_PORT}\nclientPortAddress={}\nadmin.enableServer=false\n\
         4lw.commands.whitelist=*\nenforceQuota=true\n{}",
        node.address().ip(),
        settings.lines()
    );
    if settings.has_log_dir {
        text += &format!("dataLogDir={}\n", node.log_dir().display());
    }
    for number in 1..=voters + settings.observers {
        let role = if number <= voters { "participant" } else { "observer" };
        text += &format!("{}\n", server_line(number, role));
    }
    text
}
