//! An ensemble of server processes on loopback.

pub mod call;
pub mod committed_log;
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

use committed_log::{LogArchive, MemberLog};
pub use member::TestMember;

use crate::fixture::RawSession;
use crate::history::{CheckSummary, CheckedGuarantees, HistoryEntry};
use crate::raw::RawReply;
use crate::server::{ServerKind, TestServer, TestServerOptions};
use crate::{four_letter, record, wait};

/// Returns whether a log line reports that the server's tree differs from the leader's.
///
/// ZooKeeper's snapshots are fuzzy, so its mismatch reports during catch-up and recovery do not
/// count. The same applies when zk-agent loads a database that came from ZooKeeper.
fn is_mismatch(line: &str) -> bool {
    let from_zookeeper =
        line.contains("Digests are not matching") && line.contains("[CommitProcessor");
    from_zookeeper || line.contains("ensemble: digest_mismatch")
}

/// The servers of one ensemble. The server at index 0 has ID 1.
#[derive(Debug)]
pub struct TestEnsemble {
    pub servers: Vec<TestServer>,
    /// The ID, role and addresses of each server.
    pub members: Vec<TestMember>,
    log_archive: LogArchive,
}

impl TestEnsemble {
    /// Starts one server for each pair of kind and role, adding `lines` to its zoo.cfg.
    pub fn start(kinds: &[(ServerKind, &'static str)], lines: &[&str]) -> TestEnsemble {
        TestEnsemble::start_with(&TestMember::all(kinds), |_, options| options.lines(lines))
    }

    /// Starts `members` without waiting for them. `configure` adjusts the options of the member at
    /// each index.
    pub fn start_with(
        members: &[TestMember],
        mut configure: impl FnMut(usize, TestServerOptions) -> TestServerOptions,
    ) -> TestEnsemble {
        let spawn =
            |index: usize| members[index].spawn(members, |options| configure(index, options));
        let servers = (0..members.len()).map(spawn).collect();
        TestEnsemble { servers, members: members.to_vec(), log_archive: LogArchive::default() }
    }

    /// Returns a server's output, starting at the byte `offset`.
    pub fn output_since(&self, index: usize, offset: usize) -> String {
        self.servers[index].output().get(offset..).unwrap_or_default().to_owned()
    }

    /// Returns the data directory of a server.
    pub fn data_dir(&self, index: usize) -> PathBuf {
        self.servers[index].home().join("data")
    }

    /// Kills and restarts a server without waiting for it. Its log is first saved for the final
    /// check, because a snapshot from the leader may replace it.
    pub fn respawn(&mut self, index: usize) {
        self.servers[index].kill();
        self.save_log(index);
        self.servers[index].respawn();
    }

    /// Stops a server gracefully and restarts it with the configuration files that are on disk, as
    /// a service manager would. Does not wait for the server to become ready.
    pub fn restart_keeping_config(&mut self, index: usize) {
        self.servers[index].terminate();
        self.save_log(index);
        self.servers[index].respawn_keeping_config();
    }

    fn save_log(&mut self, index: usize) {
        self.log_archive.add(&MemberLog::read(&self.data_dir(index)));
    }

    /// Records that `zxid` is the last committed transaction of its epoch.
    pub fn set_epoch_end(&mut self, zxid: i64) {
        self.log_archive.set_epoch_end(zxid);
    }

    /// Deletes all data of a stopped server except its `myid` file.
    pub fn wipe(&mut self, index: usize) {
        assert!(!self.servers[index].is_running(), "cannot wipe the disk of a running server");
        self.save_log(index);
        for name in ["zk-agent", "version-2"] {
            let _ = std::fs::remove_dir_all(self.data_dir(index).join(name));
        }
    }

    /// Returns the client address of a server.
    pub fn address(&self, index: usize) -> SocketAddr {
        self.servers[index].address()
    }

    /// Returns the mode of a server, or `None` if it is not serving clients.
    pub fn mode(&self, index: usize) -> Option<String> {
        four_letter::mode(self.address(index))
    }

    /// Returns the current epoch of a server, which must be serving clients.
    pub fn epoch(&self, index: usize) -> i64 {
        let mut conn = RawSession::open(self.address(index));
        conn.call(Op::CLOSE_SESSION, &[]).header.zxid.0 >> 32
    }

    /// Tries to create a znode on each of the given servers until one succeeds, and returns the
    /// elapsed time.
    pub fn first_write(&self, indexes: &[usize], path: &str) -> Duration {
        let started = Instant::now();
        wait::until("a write succeeds", || {
            let codes = indexes.iter().map(|index| try_create(self.address(*index), path, b""));
            codes.flatten().any(|code| code == Code::OK || code == Code::NODE_EXISTS)
        });
        started.elapsed()
    }

    /// Returns the combined output of all servers.
    pub fn output(&self) -> String {
        self.servers.iter().map(|server| server.output() + "\n").collect()
    }

    /// Returns the index of the leader, if there is one.
    pub fn leader(&self) -> Option<usize> {
        (0..self.servers.len()).find(|index| self.mode(*index).as_deref() == Some("leader"))
    }

    /// Waits until `condition` returns true.
    #[track_caller]
    pub fn wait_until(
        &mut self,
        description: &str,
        mut condition: impl FnMut(&mut TestEnsemble) -> bool,
    ) {
        wait::until(description, || condition(self));
    }

    /// Asserts that no server has logged a digest mismatch.
    pub fn assert_no_mismatch(&self) {
        for server in &self.servers {
            let output = server.output();
            assert!(
                !output.lines().any(is_mismatch),
                "a server logged a digest mismatch:\n{output}"
            );
        }
    }

    /// Kills all servers and checks the clients' observations against the transaction logs.
    ///
    /// # Panics
    /// Panics if the logs contradict each other or the clients, or if a server has logged a digest
    /// mismatch.
    pub fn verify(
        mut self,
        entries: Vec<HistoryEntry>,
        promises: &CheckedGuarantees,
    ) -> CheckSummary {
        for server in &mut self.servers {
            server.kill();
        }
        self.assert_no_mismatch();
        let final_logs: Vec<MemberLog> =
            (0..self.servers.len()).map(|index| MemberLog::read(&self.data_dir(index))).collect();
        load::verify(entries, &self.log_archive.finish(&final_logs), promises)
    }

    /// Waits until at least `count` servers, including a leader, are serving clients. Returns the
    /// index of the leader.
    pub fn wait_serving(&mut self, count: usize) -> usize {
        let mut leader = None;
        let serving = |ensemble: &mut TestEnsemble| {
            let all = 0..ensemble.servers.len();
            let serving = all.filter(|index| ensemble.mode(*index).is_some()).count();
            leader = if serving >= count { ensemble.leader() } else { None };
            leader.is_some()
        };
        self.wait_until(&format!("{count} servers are serving clients"), serving);
        leader.expect("the wait only ends once there is a leader")
    }
}

/// Creates a znode using a new session. Returns `None` if the server is not serving clients or
/// closes the connection.
pub fn try_create(address: SocketAddr, path: &str, data: &[u8]) -> Option<Code> {
    let mut conn = RawSession::try_open(address)?;
    conn.send(Op::CREATE, &record::create(path, data, 0));
    let reply: RawReply = conn.receive_or_end()?;
    Some(reply.header.code)
}
