//! The servers of a run: the leader, the ones that should run, and the txns of their logs.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use zk_agent::disk::EXIT_DISK;

use super::net::{self, Net, PORTS};
use super::node::{CLIENT_PORT, Node};
use crate::ensemble::certificate::{Left, Witness};
use crate::{four_letter, wait};

/// The pause between two readings of the logs. It grows with them, so that the servers keep most of the processors.
const SCAN_PAUSE_MIN: Duration = Duration::from_millis(200);
const SCAN_PAUSE_MAX: Duration = Duration::from_secs(1);

/// Servers, the first with number 1.
#[derive(Debug)]
pub struct Cluster {
    /// The network between them.
    pub net: Net,
    nodes: Vec<Node>,
    witness: Witness,
    /// The last txn that was read from the log of each running server.
    last_saved_zxids: Vec<i64>,
    next_scan: Instant,
    binary: PathBuf,
}

impl Cluster {
    /// Makes and starts the servers.
    pub fn start(
        home: &Path,
        count: usize,
        seed: u64,
        binary: PathBuf,
        duration: Duration,
    ) -> Cluster {
        let net = Net::new(count, seed);
        let nodes: Vec<_> = (1..=count).map(|number| Node::new(home, number, duration)).collect();
        for node in &nodes {
            node.configure(&settings(node, count));
        }

        let witness = Witness::default();
        let next_scan = Instant::now();
        let mut cluster =
            Cluster { net, nodes, witness, last_saved_zxids: vec![0; count], next_scan, binary };
        for number in cluster.numbers() {
            cluster.revive(number);
        }
        cluster
    }

    /// How many servers there are.
    pub fn count(&self) -> usize {
        self.nodes.len()
    }

    /// All numbers.
    pub fn numbers(&self) -> std::ops::RangeInclusive<usize> {
        1..=self.nodes.len()
    }

    /// A server.
    pub fn node(&mut self, number: usize) -> &mut Node {
        &mut self.nodes[number - 1]
    }

    /// A server's mode; `None` when it doesn't serve.
    pub fn mode(&self, number: usize) -> Option<String> {
        four_letter::mode(self.nodes[number - 1].address())
    }

    /// The one that leads.
    pub fn leader(&self) -> Option<usize> {
        self.numbers().find(|number| self.mode(*number).as_deref() == Some("leader"))
    }

    /// Saves the txns in the log of a server, which must not be running.
    pub fn keep(&mut self, number: usize) {
        let stored = Left::of(&self.nodes[number - 1].data_dir());
        self.witness.take(&stored);
    }

    fn save_running_log(&mut self, number: usize) {
        let last_saved = &mut self.last_saved_zxids[number - 1];
        if let Some(stored) = Left::of_running(&self.nodes[number - 1].data_dir(), *last_saved) {
            *last_saved = stored.last();
            self.witness.take(&stored);
        }
    }

    /// Saves the txns in the logs of all servers, running or not, unless it did so just now. Call
    /// it continually: a server that receives the database drops its log, and when that happens to
    /// one after the other, no server has the earlier txns.
    pub fn watch(&mut self) {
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

    /// Starts a server again, on what its disk holds.
    pub fn revive(&mut self, number: usize) {
        self.nodes[number - 1].kill();
        self.keep(number);
        let binary = self.binary.clone();
        self.nodes[number - 1].start(&binary);
    }

    /// Restarts a running server as a service manager does. Its log is saved before it stops, because that may
    /// take longer than clients are held.
    pub fn restart(&mut self, number: usize) {
        self.save_running_log(number);
        self.nodes[number - 1].restart(&self.binary);
    }

    /// The sum of the numbers that follow this text in the output of all servers.
    pub fn sum_after(&self, text: &str) -> u64 {
        let output: String = self.nodes.iter().map(Node::output).collect();
        output
            .split(text)
            .skip(1)
            .filter_map(|rest| rest.split(' ').next()?.parse::<u64>().ok())
            .sum()
    }

    /// Every server that should run does, or ended because its disk failed.
    ///
    /// # Panics
    /// When one ended by itself, with its output.
    pub fn assert_alive(&mut self) {
        for (index, node) in self.nodes.iter_mut().enumerate() {
            let ended = node.ended().filter(|status| status.code() != Some(EXIT_DISK));
            if let Some(status) = ended {
                panic!("server {} ended, {status}:\n{}", index + 1, node.output());
            }
        }
    }

    /// Ends all faults of the network, the disks and the processes.
    pub fn heal(&mut self) {
        self.net.heal();
        for number in self.numbers() {
            let node = self.node(number);
            node.disk.empty();
            // One that ended by itself cannot be signalled any more.
            if node.runs() {
                node.signal("CONT");
            } else {
                self.revive(number);
            }
        }
    }

    /// Waits until all servers serve.
    ///
    /// # Panics
    /// When they don't in time, with their output.
    pub fn wait_serving(&mut self) {
        wait::until("all servers serve", || {
            self.assert_alive();
            self.watch();
            let modes: Vec<Option<String>> =
                self.numbers().map(|number| self.mode(number)).collect();
            let leaders = modes.iter().filter(|mode| mode.as_deref() == Some("leader")).count();
            leaders == 1 && modes.iter().all(Option::is_some)
        });
    }

    /// The last lines of all servers.
    pub fn output(&self) -> String {
        let tail = |node: &Node| {
            let text = node.output();
            let lines: Vec<&str> = text.lines().collect();
            lines[lines.len().saturating_sub(60)..].join("\n")
        };
        self.nodes.iter().map(tail).collect::<Vec<_>>().join("\n----\n")
    }

    /// Ends all servers; returns the committed txns.
    ///
    /// # Panics
    /// When the logs contradict each other, or a server logged a mismatch with its leader's tree.
    pub fn finish(mut self) -> crate::ensemble::certificate::Log {
        for node in &mut self.nodes {
            node.kill();
        }
        for node in &self.nodes {
            assert!(!node.output().contains("digest_mismatch"), "{}", node.output());
        }
        let stored: Vec<Left> = self.nodes.iter().map(|node| Left::of(&node.data_dir())).collect();
        std::mem::take(&mut self.witness).finish(&stored)
    }
}

fn settings(node: &Node, count: usize) -> String {
    let servers = (1..=count)
        .map(|to| format!("server.{to}={}:{}:{}\n", net::address(to), PORTS[0], PORTS[1]));
    // Snapshots are taken often, and the log below them stays: it is the certificate.
    format!(
        "tickTime=1000\ninitLimit=10\nsyncLimit=4\nclientPort={CLIENT_PORT}\n\
         clientPortAddress={}\nadmin.enableServer=false\n4lw.commands.whitelist=*\n\
         snapCount=5000\nautopurge.snapRetainCount=100000\nenforceQuota=true\n{}",
        node.address().ip(),
        servers.collect::<String>()
    )
}
