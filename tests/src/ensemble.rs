//! An ensemble of server processes on loopback.

pub mod call;
pub mod certificate;
pub mod shared;
mod client;
pub mod compare;
mod falsify;
pub mod load;
mod member;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use zk_wire::{Code, Op};

use certificate::{Left, Witness};
pub use member::Member;

use crate::fixture::Conn;
use crate::history::{Entry, Promises, Summary};
use crate::raw::Reply;
use crate::server::{Kind, Options, Server};
use crate::{four_letter, record, wait};

/// Whether a server has logged that its tree differs from its leader's. Such a line is ignored from
/// Apache's servers while they catch up or read their own files, because their snapshots are fuzzy;
/// and from ours for a database on disk that came from one of those.
fn is_mismatch(line: &str) -> bool {
    let apache = line.contains("Digests are not matching") && line.contains("[CommitProcessor");
    apache || line.contains("ensemble: digest_mismatch")
}

/// Servers of one ensemble, the first with id 1.
#[derive(Debug)]
pub struct Ensemble {
    /// The processes.
    pub servers: Vec<Server>,
    /// Their places in the list of servers.
    pub members: Vec<Member>,
    witness: Witness,
}

impl Ensemble {
    /// Starts one server per role (`participant` or `observer`), with further lines of zoo.cfg.
    pub fn start(kinds: &[(Kind, &'static str)], lines: &[&str]) -> Ensemble {
        Ensemble::start_with(&Member::all(kinds), |_, options| options.lines(lines))
    }

    /// Starts the members, each with the options that `with` adds for its index, and waits for nothing.
    pub fn start_with(
        members: &[Member],
        mut with: impl FnMut(usize, Options) -> Options,
    ) -> Ensemble {
        let spawn = |at: usize| members[at].spawn(members, |options| with(at, options));
        let servers = (0..members.len()).map(spawn).collect();
        Ensemble { servers, members: members.to_vec(), witness: Witness::default() }
    }

    /// What a server has printed since it had printed `from` bytes.
    pub fn printed(&self, at: usize, from: usize) -> String {
        self.servers[at].output().get(from..).unwrap_or_default().to_owned()
    }

    /// Where a server keeps its data.
    pub fn data_dir(&self, at: usize) -> PathBuf {
        self.servers[at].home().join("data")
    }

    /// Restarts a killed server, without waiting. Its log is saved for the final check, because a
    /// received database may replace it.
    pub fn respawn(&mut self, at: usize) {
        self.servers[at].kill();
        self.keep(at);
        self.servers[at].respawn();
    }

    /// Restarts a server as a service manager does: it ends in order, and starts with its settings as they
    /// are on the disk now. Waits for nothing.
    pub fn restart_as_left(&mut self, at: usize) {
        self.servers[at].terminate();
        self.keep(at);
        self.servers[at].respawn_as_left();
    }

    fn keep(&mut self, at: usize) {
        self.witness.take(&Left::of(&self.data_dir(at)));
    }

    /// Records that no later txn of this txn's epoch was committed.
    pub fn set_end(&mut self, zxid: i64) {
        self.witness.set_end(zxid);
    }

    /// Deletes all data of a stopped server except its id.
    pub fn wipe(&mut self, at: usize) {
        assert!(!self.servers[at].runs(), "the disk of a running server is wiped");
        self.keep(at);
        for name in ["zk-agent", "version-2"] {
            let _ = std::fs::remove_dir_all(self.data_dir(at).join(name));
        }
    }

    /// Where the clients of a server connect.
    pub fn address(&self, at: usize) -> SocketAddr {
        self.servers[at].address()
    }

    /// The mode of a server; `None` when it doesn't serve.
    pub fn mode(&self, at: usize) -> Option<String> {
        four_letter::mode(self.address(at))
    }

    /// The epoch of a server that serves. Each election begins a new one.
    pub fn epoch(&self, at: usize) -> i64 {
        let mut conn = Conn::open(self.address(at));
        conn.call(Op::CLOSE_SESSION, &[]).header.zxid.0 >> 32
    }

    /// Creates a znode through whichever of these takes it first; returns how long that took.
    pub fn first_write(&self, through: &[usize], path: &str) -> Duration {
        let begun = Instant::now();
        wait::until("a write", || {
            let tried = through.iter().map(|at| try_create(self.address(*at), path, b""));
            tried.flatten().any(|code| code == Code::OK || code == Code::NODE_EXISTS)
        });
        begun.elapsed()
    }

    /// What all servers have printed.
    pub fn output(&self) -> String {
        self.servers.iter().map(|server| server.output() + "\n").collect()
    }

    /// The one that leads, if there is one.
    pub fn leader(&self) -> Option<usize> {
        (0..self.servers.len()).find(|at| self.mode(*at).as_deref() == Some("leader"))
    }

    /// Waits until this holds.
    #[track_caller]
    pub fn wait_until(&mut self, what: &str, mut done: impl FnMut(&mut Ensemble) -> bool) {
        wait::until(what, || done(self));
    }

    /// No server has printed that its tree is not its leader's.
    ///
    /// # Panics
    /// When one has, with its output.
    pub fn assert_no_mismatch(&self) {
        for server in &self.servers {
            let output = server.output();
            assert!(!output.lines().any(is_mismatch), "two trees are not the same:\n{output}");
        }
    }

    /// Ends all servers and compares what clients saw with the remaining logs.
    ///
    /// # Panics
    /// When the logs contradict each other or the clients, or a server has found that its tree is
    /// not its leader's.
    pub fn verify(mut self, entries: Vec<Entry>, promises: &Promises) -> Summary {
        self.servers.iter_mut().for_each(Server::kill);
        self.assert_no_mismatch();
        let now: Vec<Left> =
            (0..self.servers.len()).map(|at| Left::of(&self.data_dir(at))).collect();
        load::verify(entries, &self.witness.finish(&now), promises)
    }

    /// Waits until `count` servers serve, one of them as leader; returns the leader.
    pub fn wait_serving(&mut self, count: usize) -> usize {
        let mut leader = None;
        let serving = |ensemble: &mut Ensemble| {
            let all = 0..ensemble.servers.len();
            let serving = all.filter(|at| ensemble.mode(*at).is_some()).count();
            leader = if serving >= count { ensemble.leader() } else { None };
            leader.is_some()
        };
        self.wait_until(&format!("serving by {count}"), serving);
        leader.expect("it was waited for")
    }
}

/// Creates a znode over a connection of its own; `None` when the server doesn't serve or goes away.
pub fn try_create(address: SocketAddr, path: &str, data: &[u8]) -> Option<Code> {
    let mut conn = Conn::try_open(address)?;
    conn.send(Op::CREATE, &record::create(path, data, 0));
    let reply: Reply = conn.receive_or_end()?;
    Some(reply.header.code)
}
