//! An ensemble whose settings are changed server by server while clients write, without a stop and without a
//! lost write. Each server has an address of its own on loopback.

use crate::certificates::{Authority, Wish};
use crate::ensemble::load::{Load, Plan, Use};
use crate::ensemble::{Ensemble, Member};
use crate::history::Promises;
use crate::server::{Kind, Options};

/// Elections that are held until the wanted server leads.
const ELECTIONS_MAX: usize = 5;

/// A learner is touched when the leader pings, every half of a tick; two ticks for a busy machine.
const PROMISES: Promises =
    Promises { linearizable_sync: false, session_order: false, expiry_slack_ms: Some(4_000) };

/// With these settings a member that was away for long still catches up from memory.
pub const LINES: [&str; 4] =
    ["tickTime=1000", "initLimit=20", "syncLimit=8", "commitLogCount=100000"];

/// The servers.
pub struct Rolling {
    /// Their processes.
    pub ensemble: Ensemble,
    kinds: Vec<Kind>,
}

/// The address of a server, as the server list has it.
pub fn host(index: usize) -> String {
    format!("127.0.0.{}", index + 1)
}

/// Gives a server a certificate for its host, and has it know the others by this CA.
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
    /// Starts a server of each kind, with the options that `with` adds for its index.
    pub fn start(kinds: &[Kind], configure: impl Fn(usize, Options) -> Options) -> Rolling {
        let member = |(id, kind): (usize, &Kind)| Member::new(id, *kind).on_own_host();
        let members: Vec<Member> = (1..).zip(kinds).map(member).collect();
        let ensemble = Ensemble::start_with(&members, |index, options| {
            configure(index, options.lines(&LINES))
        });
        Rolling { ensemble, kinds: kinds.to_vec() }
    }

    /// Waits until all serve; returns the leader.
    pub fn wait_serving(&mut self) -> usize {
        self.ensemble.wait_serving(self.kinds.len())
    }

    /// Has clients read and write from now on.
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

    /// Waits until the clients make progress.
    ///
    /// # Panics
    /// When they do not.
    pub fn progress(&self, load: &Load) {
        assert!(load.progresses(50, || {}), "no progress:\n{}", self.ensemble.output());
    }

    /// Restarts each server with further lines of settings, while clients write.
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

    /// Has the last server lead, then one of the others. No client writes meanwhile, so that all are
    /// equal and the highest id wins.
    pub fn change_leaders(&mut self, load: &Load) {
        let last = self.kinds.len() - 1;
        for last_should_lead in [true, false] {
            load.pause();
            // On a busy machine a vote may come late, or a member may lack the last txn.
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

    /// Ends the clients and the servers, and compares what the clients saw with the logs.
    pub fn finish(self, load: Load) {
        let addresses: Vec<_> =
            (0..self.kinds.len()).map(|index| self.ensemble.address(index)).collect();
        load.settle(&addresses);
        let summary = self.ensemble.verify(load.finish(), &PROMISES);
        println!("{summary:?}");
        assert!(summary.txns > 500, "{summary:?}");
    }

    /// Waits until the log of a server has this text.
    ///
    /// # Panics
    /// When it does not come.
    pub fn wait_line(&self, index: usize, text: &str) {
        self.ensemble.servers[index].wait_line(text);
    }
}
