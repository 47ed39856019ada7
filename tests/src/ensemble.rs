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
    let from_zookeeper =
        line.contains("Digests are not matching") && line.contains("[CommitProcessor");
    from_zookeeper || line.contains("ensemble: digest_mismatch")
}

/// Servers of one ensemble, the first with id 1.
#[derive(Debug)]
pub struct Ensemble {
    /// The processes.
    pub servers: Vec<Server>,
    /// Their places in the list of servers.
    pub members: Vec<Member>,
    log_archive: Witness,
}

impl Ensemble {
    /// Starts one server per role (`participant` or `observer`), with further lines of zoo.cfg.
    pub fn start(kinds: &[(Kind, &'static str)], lines: &[&str]) -> Ensemble {
        Ensemble::start_with(&Member::all(kinds), |_, options| options.lines(lines))
    }

    /// Starts the members, each with the options that `with` adds for its index, and waits for nothing.
    pub fn start_with(
        members: &[Member],
        mut configure: impl FnMut(usize, Options) -> Options,
    ) -> Ensemble {
        let spawn =
            |index: usize| members[index].spawn(members, |options| configure(index, options));
        let servers = (0..members.len()).map(spawn).collect();
        Ensemble { servers, members: members.to_vec(), log_archive: Witness::default() }
    }

    /// What a server has printed since it had printed `from` bytes.
    pub fn printed(&self, index: usize, offset: usize) -> String {
        self.servers[index].output().get(offset..).unwrap_or_default().to_owned()
    }

    /// Where a server keeps its data.
    pub fn data_dir(&self, index: usize) -> PathBuf {
        self.servers[index].home().join("data")
    }

    /// Restarts a killed server, without waiting. Its log is saved for the final check, because a
    /// received database may replace it.
    pub fn respawn(&mut self, index: usize) {
        self.servers[index].kill();
        self.save_log(index);
        self.servers[index].respawn();
    }

    /// Restarts a server as a service manager does: it ends in order, and starts with its settings as they
    /// are on the disk now. Waits for nothing.
    pub fn restart_as_left(&mut self, index: usize) {
        self.servers[index].terminate();
        self.save_log(index);
        self.servers[index].respawn_as_left();
    }

    fn save_log(&mut self, index: usize) {
        self.log_archive.take(&Left::of(&self.data_dir(index)));
    }

    /// Records that no later txn of this txn's epoch was committed.
    pub fn set_end(&mut self, zxid: i64) {
        self.log_archive.set_end(zxid);
    }

    /// Deletes all data of a stopped server except its id.
    pub fn wipe(&mut self, index: usize) {
        assert!(!self.servers[index].runs(), "the disk of a running server is wiped");
        self.save_log(index);
        for name in ["zk-agent", "version-2"] {
            let _ = std::fs::remove_dir_all(self.data_dir(index).join(name));
        }
    }

    /// Where the clients of a server connect.
    pub fn address(&self, index: usize) -> SocketAddr {
        self.servers[index].address()
    }

    /// The mode of a server; `None` when it doesn't serve.
    pub fn mode(&self, index: usize) -> Option<String> {
        four_letter::mode(self.address(index))
    }

    /// The epoch of a server that serves. Each election begins a new one.
    pub fn epoch(&self, index: usize) -> i64 {
        let mut conn = Conn::open(self.address(index));
        conn.call(Op::CLOSE_SESSION, &[]).header.zxid.0 >> 32
    }

    /// Creates a znode through whichever of these takes it first; returns how long that took.
    pub fn first_write(&self, indexes: &[usize], path: &str) -> Duration {
        let started = Instant::now();
        wait::until("a write", || {
            let codes = indexes.iter().map(|index| try_create(self.address(*index), path, b""));
            codes.flatten().any(|code| code == Code::OK || code == Code::NODE_EXISTS)
        });
        started.elapsed()
    }

    /// What all servers have printed.
    pub fn output(&self) -> String {
        self.servers.iter().map(|server| server.output() + "\n").collect()
    }

    /// The one that leads, if there is one.
    pub fn leader(&self) -> Option<usize> {
        (0..self.servers.len()).find(|index| self.mode(*index).as_deref() == Some("leader"))
    }

    /// Waits until this holds.
    #[track_caller]
    pub fn wait_until(
        &mut self,
        description: &str,
        mut condition: impl FnMut(&mut Ensemble) -> bool,
    ) {
        wait::until(description, || condition(self));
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
        for server in &mut self.servers {
            server.kill();
        }
        self.assert_no_mismatch();
        let final_logs: Vec<Left> =
            (0..self.servers.len()).map(|index| Left::of(&self.data_dir(index))).collect();
        load::verify(entries, &self.log_archive.finish(&final_logs), promises)
    }

    /// Waits until `count` servers serve, one of them as leader; returns the leader.
    pub fn wait_serving(&mut self, count: usize) -> usize {
        let mut leader = None;
        let serving = |ensemble: &mut Ensemble| {
            let all = 0..ensemble.servers.len();
            let serving = all.filter(|index| ensemble.mode(*index).is_some()).count();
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
