//! Which of the two programs has the newest data on this host. Changes nothing.
//!
//! Zxids cannot tell, because both may have gone on from the same one. So a program is ahead when it
//! has logged txns of its own, and has written its files last.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::SystemTime;

use crate::base::failure::{Failure, Result, exit};

/// One of the two servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Program {
    ZkAgent,
    Apache,
}

impl Program {
    pub fn name(self) -> &'static str {
        match self {
            Program::ZkAgent => "zk-agent",
            Program::Apache => "Apache's server",
        }
    }

    pub fn other(self) -> Program {
        if self == Program::Apache { Program::ZkAgent } else { Program::Apache }
    }
}

/// The files of both programs.
pub struct Both {
    agent: PathBuf,
    /// The folders of snapshots and of the log.
    ours: [PathBuf; 2],
    apaches: [PathBuf; 2],
}

impl Both {
    /// Takes the zk-agent program, and each server's dataDir and dataLogDir.
    pub fn new(agent: &Path, agent_dirs: [&Path; 2], zookeeper_dirs: [&Path; 2]) -> Both {
        Both {
            agent: agent.to_owned(),
            ours: agent_dirs.map(|dir| dir.join("zk-agent")),
            apaches: zookeeper_dirs.map(|dir| dir.join("version-2")),
        }
    }

    fn folders(&self, program: Program) -> &[PathBuf; 2] {
        if program == Program::Apache { &self.apaches } else { &self.ours }
    }

    /// The rest of the name, and the time, of each file with this prefix.
    fn files(&self, program: Program, prefix: &str) -> impl Iterator<Item = (String, SystemTime)> {
        let entries = self.folders(program).iter().flat_map(std::fs::read_dir).flatten().flatten();
        entries.filter_map(move |entry| {
            let rest = entry.file_name().to_str()?.strip_prefix(prefix)?.to_owned();
            Some((rest, entry.metadata().ok()?.modified().ok()?))
        })
    }

    /// Whether the other program's files lack txns that this one has logged.
    pub fn is_ahead(&self, program: Program) -> bool {
        let last_modified = |program| {
            self.files(program, "log")
                .chain(self.files(program, "snapshot"))
                .map(|(_, modified)| modified)
                .max()
        };
        last_modified(program) > last_modified(program.other()) && self.has_logged(program)
    }

    fn has_logged(&self, program: Program) -> bool {
        if program == Program::Apache {
            // An export has one log, with the zxid of its snapshot.
            let zxids = |prefix| {
                self.files(program, prefix)
                    .filter_map(|(rest, _)| u64::from_str_radix(rest.split('.').next()?, 16).ok())
            };
            return zxids("log.").max() > zxids("snapshot.").min();
        }

        let mut log = Command::new(&self.agent);
        log.arg("log").arg(&self.ours[1]).stdout(Stdio::piped()).stderr(Stdio::null());
        let Ok(mut child) = log.spawn() else { return true };
        // The first byte is enough, and the closed pipe ends the tool.
        let first = child.stdout.take().map(|mut out| std::io::Read::read(&mut out, &mut [0]));
        child.wait().is_err() || !matches!(first, Some(Ok(0)))
    }

    /// Refuses to give `target` the other program's files when its own are newer, or while it serves.
    pub fn check_is_behind(&self, target: Program, serving: Option<Program>) -> Result<()> {
        if serving == Some(target) {
            return Err(Failure::new(exit::NO, format!("{} serves here already", target.name())));
        }
        if !self.is_ahead(target) {
            return Ok(());
        }
        let message = format!(
            "{} has the newest data already; start it as it is, or move {} away to give that up",
            target.name(),
            self.folders(target)[1].display()
        );
        Err(Failure::new(exit::NO, message))
    }

    /// What to tell the operator after a failed start of `target`; `None` if the other program may be
    /// started again.
    pub fn warning(&self, target: Program, is_running: bool) -> Option<String> {
        let state = match (self.is_ahead(target), is_running) {
            (true, _) => "has the newest data",
            (false, true) => "runs, and has the newest data from its first write on",
            (false, false) => return None,
        };
        let new = target.name();
        let old = target.other().name();
        Some(format!(
            "{new} {state}: do not start {old} on its old files, migrate back instead, while \
             {new} runs as it should"
        ))
    }
}
