//! Applies configuration changes to an ensemble with rolling restarts while clients are writing.
//!
//! The ensemble must remain available and must not lose a write. Each server has its own loopback
//! address.

use crate::certificates::{CertificateSpec, TestAuthority};
use crate::ensemble::load::{RecordedWorkload, ServerAccess, WorkloadPlan};
use crate::ensemble::{TestEnsemble, TestMember};
use crate::history::CheckedGuarantees;
use crate::server::{ServerKind, TestServerOptions};

/// The maximum number of elections to trigger while trying to get a particular leader.
const ELECTIONS_MAX: usize = 5;

/// The guarantees to check. Learners report session activity only when the leader pings them, every
/// half tick, so the expiry check needs some slack, especially on a busy machine.
const PROMISES: CheckedGuarantees = CheckedGuarantees {
    linearizable_sync: false,
    linearizable_reads: false,
    session_order: false,
    expiry_slack_ms: Some(4_000),
};

/// Settings that let a member catch up from the leader's memory even after a long absence.
pub const CONFIG_LINES: [&str; 4] =
    ["tickTime=1000", "initLimit=20", "syncLimit=8", "commitLogCount=100000"];

/// An ensemble that is reconfigured by restarting one server at a time.
pub struct RollingEnsemble {
    pub ensemble: TestEnsemble,
    kinds: Vec<ServerKind>,
}

/// Returns the IP address that the server at `index` has in the membership.
pub fn host(index: usize) -> String {
    format!("127.0.0.{}", index + 1)
}

/// Issues a quorum certificate for the server at `index`, and configures the server to trust `ca`.
pub fn with_quorum_certificate(
    ca: &TestAuthority,
    index: usize,
    mut options: TestServerOptions,
) -> TestServerOptions {
    if options.kind.is_apache() {
        // ZooKeeper would look for the source address, 127.0.0.1, in every member's certificate.
        options = options.property("zookeeper.ssl.quorum.clientHostnameVerification", "false");
    }
    let key_store = ca.issue(CertificateSpec {
        name: format!("zk{}", index + 1),
        hosts: vec![host(index)],
        ..CertificateSpec::default()
    });
    options
        .line(&format!("ssl.quorum.keyStore.location={}", key_store.display()))
        .line(&format!("ssl.quorum.trustStore.location={}", ca.path().display()))
}

impl RollingEnsemble {
    /// Starts one server for each entry of `kinds`. `configure` adjusts the options of the server
    /// at each index.
    pub fn start(
        kinds: &[ServerKind],
        configure: impl Fn(usize, TestServerOptions) -> TestServerOptions,
    ) -> RollingEnsemble {
        let member = |(id, kind): (usize, &ServerKind)| TestMember::new(id, *kind).on_own_host();
        let members: Vec<TestMember> = (1..).zip(kinds).map(member).collect();
        let ensemble = TestEnsemble::start_with(&members, |index, options| {
            configure(index, options.lines(&CONFIG_LINES))
        });
        RollingEnsemble { ensemble, kinds: kinds.to_vec() }
    }

    /// Waits until all servers are serving clients, and returns the index of the leader.
    pub fn wait_serving(&mut self) -> usize {
        self.ensemble.wait_serving(self.kinds.len())
    }

    /// Starts a workload of reads and writes, and waits until it makes progress.
    pub fn start_workload(&self) -> RecordedWorkload {
        let addresses = self.kinds.iter().enumerate().map(|(index, kind)| {
            let usage = if kind.is_apache() { ServerAccess::Writes } else { ServerAccess::All };
            (self.ensemble.address(index), usage)
        });
        let plan = WorkloadPlan {
            readers: 2,
            writers: 2,
            timeout_ms: 20_000,
            seed: 7,
            create2_in_multi: true,
        };
        let load = RecordedWorkload::start(addresses.collect(), plan);
        self.wait_for_progress(&load);
        load
    }

    /// Waits until the clients make progress, and panics on timeout.
    pub fn wait_for_progress(&self, load: &RecordedWorkload) {
        assert!(load.wait_for_writes(50, || {}), "no progress:\n{}", self.ensemble.output());
    }

    /// Adds `lines` to the configuration of each server and restarts the servers one at a time.
    pub fn roll(&mut self, lines: &[String], load: &RecordedWorkload) {
        for index in 0..self.kinds.len() {
            for line in lines {
                self.ensemble.servers[index].configure(line);
            }
            self.ensemble.respawn(index);
            self.wait_serving();
            self.wait_for_progress(load);
        }
    }

    /// Makes the last server the leader, and then one of the other servers.
    ///
    /// The workload is paused during the elections, so all logs are equal and the highest ID wins.
    pub fn change_leaders(&mut self, load: &RecordedWorkload) {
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
            self.wait_for_progress(load);
        }
    }

    /// Stops the clients and servers, and checks the clients' observations against the logs.
    pub fn finish(self, load: RecordedWorkload) {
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
