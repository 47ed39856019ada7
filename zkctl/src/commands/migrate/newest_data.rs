//! Determines whether ZooKeeper or zk-agent has the newest data on this host, without changing it.
//!
//! Comparing zxids is not enough, because both programs may have continued from the same zxid.
//! Instead, a program is ahead if it has logged its own transactions and was the last to write.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::SystemTime;

use zk_config::stored_data::{AGENT_GUARD, ZOOKEEPER_GUARD};

use crate::base::failure::{Result, refuse};

/// A server implementation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerProgram {
    ZkAgent,
    ZooKeeper,
}

impl ServerProgram {
    pub fn name(self) -> &'static str {
        match self {
            ServerProgram::ZkAgent => "zk-agent",
            ServerProgram::ZooKeeper => "ZooKeeper",
        }
    }

    /// Returns the name of the directory that keeps this program from starting.
    pub fn guard_name(self) -> &'static str {
        match self {
            ServerProgram::ZkAgent => AGENT_GUARD,
            ServerProgram::ZooKeeper => ZOOKEEPER_GUARD,
        }
    }

    pub fn other(self) -> ServerProgram {
        if self == Self::ZooKeeper { Self::ZkAgent } else { Self::ZooKeeper }
    }
}

/// The data directories of both ZooKeeper and zk-agent.
pub struct MigrationDataDirs {
    agent: PathBuf,
    /// zk-agent's snapshot and log directories, in that order.
    agent_dirs: [PathBuf; 2],
    zookeeper_dirs: [PathBuf; 2],
}

impl MigrationDataDirs {
    /// Locates the files from each server's `dataDir` and `dataLogDir`. `agent` is the path of the
    /// zk-agent executable.
    pub fn new(agent: &Path, agent_dirs: [&Path; 2], zookeeper_dirs: [&Path; 2]) -> Self {
        MigrationDataDirs {
            agent: agent.to_owned(),
            agent_dirs: agent_dirs.map(|dir| dir.join("zk-agent")),
            zookeeper_dirs: zookeeper_dirs.map(|dir| dir.join("version-2")),
        }
    }

    /// Returns the program's `version-2` or `zk-agent` directories for snapshots and for logs.
    pub fn dirs(&self, program: ServerProgram) -> &[PathBuf; 2] {
        if program == ServerProgram::ZooKeeper { &self.zookeeper_dirs } else { &self.agent_dirs }
    }

    /// Returns the name suffix and modification time of each file whose name starts with `prefix`.
    fn files(
        &self,
        program: ServerProgram,
        prefix: &str,
    ) -> impl Iterator<Item = (String, SystemTime)> {
        let entries = self.dirs(program).iter().flat_map(std::fs::read_dir).flatten().flatten();
        let entries = entries.filter(move |entry| entry.file_name() != program.guard_name());
        entries.filter_map(move |entry| {
            let rest = entry.file_name().to_str()?.strip_prefix(prefix)?.to_owned();
            Some((rest, entry.metadata().ok()?.modified().ok()?))
        })
    }

    /// Returns whether `program` has a log or a snapshot.
    pub fn has_files(&self, program: ServerProgram) -> bool {
        self.files(program, "log").chain(self.files(program, "snapshot")).next().is_some()
    }

    /// Returns whether ZooKeeper's directory is younger than zk-agent's, which shows that a rollback
    /// without guards has replaced it with an export.
    pub fn has_export(&self) -> bool {
        let created = |dir: &Path| dir.metadata().and_then(|metadata| metadata.created()).ok();
        created(&self.zookeeper_dirs[0]) > created(&self.agent_dirs[0])
    }

    /// Returns whether ZooKeeper has logged a transaction after `time`.
    pub fn has_zookeeper_logged_after(&self, time: SystemTime) -> bool {
        self.files(ServerProgram::ZooKeeper, "log").any(|(_, modified)| modified > time)
            // An interrupted rollback can leave a log without its snapshot.
            && self.files(ServerProgram::ZooKeeper, "snapshot").next().is_some()
            && self.has_logged(ServerProgram::ZooKeeper)
    }

    /// Returns whether `program` has logged transactions that the other program's files lack.
    pub fn is_ahead(&self, program: ServerProgram) -> bool {
        let last_modified = |program| {
            let files = self.files(program, "log").chain(self.files(program, "snapshot"));
            files.map(|(_, modified)| modified).max()
        };
        last_modified(program) > last_modified(program.other()) && self.has_logged(program)
    }

    fn has_logged(&self, program: ServerProgram) -> bool {
        if program == ServerProgram::ZooKeeper {
            // An untouched export has a single log file, named with the same zxid as its snapshot.
            let zxids = |prefix| {
                self.files(program, prefix)
                    .filter_map(|(rest, _)| u64::from_str_radix(rest.split('.').next()?, 16).ok())
            };
            return zxids("log.").max() > zxids("snapshot.").min();
        }

        let mut log = Command::new(&self.agent);
        log.arg("log").arg(&self.agent_dirs[1]).stdout(Stdio::piped()).stderr(Stdio::null());
        let Ok(mut child) = log.spawn() else { return true };
        // One byte of output proves that there is a transaction. Closing the pipe stops the
        // command.
        let first = child.stdout.take().map(|mut out| std::io::Read::read(&mut out, &mut [0]));
        child.wait().is_err() || !matches!(first, Some(Ok(0)))
    }

    /// Checks that `target` can take over the other program's data. Fails if `target` is already
    /// serving or has newer files.
    pub fn check_is_behind(
        &self,
        target: ServerProgram,
        serving: Option<ServerProgram>,
    ) -> Result<()> {
        if serving == Some(target) {
            return refuse(format!(
                "{} is already serving on this host; to keep {} from starting, run zkctl \
                     migrate guard",
                target.name(),
                target.other().name()
            ));
        }
        if !self.is_ahead(target) {
            return Ok(());
        }
        refuse(format!(
            "{} already has the newest data; start it without migrating, or move {} away to \
             discard that data",
            target.name(),
            self.dirs(target)[1].display()
        ))
    }

    /// Returns the warning to print after `target` has failed to start properly, or `None` if it is
    /// safe to restart the other program.
    pub fn warning(&self, target: ServerProgram, is_running: bool) -> Option<String> {
        let state = match (self.is_ahead(target), is_running) {
            (true, _) => "has the newest data",
            (false, true) => "is running, and will have the newest data after its first write",
            (false, false) => return None,
        };
        let new = target.name();
        let old = target.other().name();
        Some(format!(
            "{new} {state}, so {old} cannot start on its old files; correct the problem and repeat \
             this command, or switch back with zkctl migrate"
        ))
    }
}
