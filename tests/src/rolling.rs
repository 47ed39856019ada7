//! Applies configuration changes to an ensemble with rolling restarts while clients are writing.
//!
//! The ensemble must remain available and must not lose a write. Each server has its own loopback
//! address.

use crate::certificates::{Authority, Wish};
use crate::ensemble::load::{Load, Plan, Use};
use crate::ensemble::{Ensemble, Member};
use crate::history::Promises;
use crate::server::{Kind, Options};

/// The maximum number of elections to trigger while trying to get a particular leader.
const ELECTIONS_MAX: usize = 5;

/// The guarantees to check. Learners report session activity only when the leader pings them, every
/// half tick, so the expiry check needs some slack, especially on a busy machine.
const PROMISES: Promises =
    Promises { linearizable_sync: false, session_order: false, expiry_slack_ms: Some(4_000) };

/// Settings that let a member catch up from the leader's memory even after a long absence.
pub const LINES: [&str; 4] =
    ["tickTime=1000", "initLimit=20", "syncLimit=8", "commitLogCount=100000"];

/// An ensemble that is reconfigured by restarting one server at a time.
pub struct Rolling {
    pub ensemble: Ensemble,
    kinds: Vec<Kind>,
}

/// Returns the IP address that the server at `index` has in the membership.
pub fn host(index: usize) -> String {
    format!("127.0.0.{}", index + 1)
}

/// Issues a quorum certificate for the server at `index`, and configures the server to trust `ca`.
pub fn certified(ca: &Authority, index: usize, mut options: Options) -> Options {
    if options.kind.is_apache() {
        // ZooKeeper would look for the source address, 127.0.0.1, in every member's certificate.
        options = options.property("zookeeper.ssl.quorum.clientHostnameVerification", "false");
    }
    let key_store = ca.issue(Wish {
        name: format!("zk{}", index + 1),
        hosts: vec![host(index)],
        ..Wish::default()
    });
    options
        .line(&format!("ssl.quorum.keyStore.location={}", key_store.display()))
        .line(&format!("ssl.quorum.trustStore.location={}", ca.path().display()))
}

impl Rolling {
    /// Starts one server for each entry of `kinds`. `configure` adjusts the options of the server
    /// at each index.
    pub fn start(kinds: &[Kind], configure: impl Fn(usize, Options) -> Options) -> Rolling {
        let member = |(id, kind): (usize, &Kind)| Member::new(id, *kind).on_own_host();
        let members: Vec<Member> = (1..).zip(kinds).map(member).collect();
        let ensemble = Ensemble::start_with(&members, |index, options| {
            configure(index, options.lines(&LINES))
        });
        Rolling { ensemble, kinds: kinds.to_vec() }
    }

    /// Waits until all servers are serving clients, and returns the index of the leader.
    pub fn wait_serving(&mut self) -> usize {
        self.ensemble.wait_serving(self.kinds.len())
    }

    /// Starts a workload of reads and writes, and waits until it makes progress.
    pub fn load(&self) -> Load {
        let addresses = self.kinds.iter().enumerate().map(|(index, kind)| {
            let usage = if kind.is_apache() { Use::Writes } else { Use::All };
            (self.ensemble.address(index), usage)
        });
        let plan =
            Plan { readers: 2, writers: 2, timeout_ms: 20_000, seed: 7, create2_in_multi: true };
        let load = Load::start(addresses.collect(), plan);
        self.progress(&load);
        load
    }

    /// Waits until the clients make progress, and panics on timeout.
    pub fn progress(&self, load: &Load) {
        assert!(load.progresses(50, || {}), "no progress:\n{}", self.ensemble.output());
    }

    /// Adds `lines` to the configuration of each server and restarts the servers one at a time.
    pub fn roll(&mut self, lines: &[String], load: &Load) {
        for index in 0..self.kinds.len() {
            for line in lines {
                self.ensemble.servers[index].configure(line);
            }
            self.ensemble.respawn(index);
            self.wait_serving();
            self.progress(load);
        }
    }

    /// Makes the last server the leader, and then one of the other servers.
    ///
    /// The workload is paused during the elections, so all logs are equal and the highest ID wins.
    pub fn change_leaders(&mut self, load: &Load) {
        let last = self.kinds.len() - 1;
        for last_should_lead in [true, false] {
            load.pause();
            // Retry, because on a busy machine a vote may be late or a member may lack the last
            // transaction.
            for _ in 0..ELECTIONS_MAX {
                let leader = self.wait_serving();
                if (leader == last) == last_should_lead {
                    break;
                }
                self.ensemble.servers[leader].kill();
                self.ensemble.wait_serving(self.kinds.len() - 1);
                self.ensemble.respawn(leader);
            }
            let leader = self.wait_serving();
            assert_eq!(leader == last, last_should_lead, "{}", self.ensemble.output());
            load.resume();
            self.progress(load);
        }
    }

    /// Stops the clients and servers, and checks the clients' observations against the logs.
    pub fn finish(self, load: Load) {
        let addresses: Vec<_> =
            (0..self.kinds.len()).map(|index| self.ensemble.address(index)).collect();
        load.settle(&addresses);
        let summary = self.ensemble.verify(load.finish(), &PROMISES);
        println!("{summary:?}");
        assert!(summary.txns > 500, "{summary:?}");
    }

    /// Waits until a server logs a line that contains `text`, and panics on timeout.
    pub fn wait_line(&self, index: usize, text: &str) {
        self.ensemble.servers[index].wait_line(text);
    }
}
