//! Defines the three servers under comparison, and locates the programs that `compare.sh` prepares.

use std::path::PathBuf;

use crate::chaos::tool::path_arg;
use crate::{program, tools};

/// The server software of an ensemble.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TestSubject {
    ZooKeeper,
    Previous,
    Build,
}

impl TestSubject {
    /// All subjects, in the order of the table's columns.
    pub const ALL: [TestSubject; 3] = [Self::ZooKeeper, Self::Previous, Self::Build];

    /// Parses a [`TestSubject::name`].
    pub fn named(name: &str) -> Option<TestSubject> {
        Self::ALL.into_iter().find(|subject| subject.name() == name)
    }

    /// Returns the name that is used in command-line options and directory names.
    pub fn name(self) -> &'static str {
        match self {
            Self::ZooKeeper => "zookeeper",
            Self::Previous => "previous",
            Self::Build => "build",
        }
    }

    /// Returns the command line that starts the server. The caller appends the configuration file.
    pub(super) fn command_line(self) -> Vec<String> {
        let binary = match self {
            Self::ZooKeeper => return java("org.apache.zookeeper.server.quorum.QuorumPeerMain"),
            Self::Previous => compiled().join("previous"),
            Self::Build => program::agent_binary(),
        };
        vec![path_arg(&binary).to_owned(), "--config".to_owned()]
    }
}

/// Returns the command line that runs a Java class, tuned for fast startup and low CPU usage.
pub(super) fn java(class: &str) -> Vec<String> {
    let jars = tools::current_jars();
    let words = [
        "java",
        "-Xmx256m",
        "-XX:+UseSerialGC",
        "-XX:TieredStopAtLevel=1",
        "-XX:-UsePerfData",
        &format!("-XX:SharedArchiveFile={}.jsa", jars.display()),
        "-Dlog4j.provider=org.apache.logging.log4j.simple.internal.SimpleProvider",
        "-Dlog4j2.simplelogLevel=INFO",
        "-Dlog4j2.simplelogShowdatetime=true",
        "-cp",
        &format!("{}/*:{}", jars.display(), compiled().display()),
        class,
    ];
    words.map(str::to_owned).into()
}

/// Returns the directory that contains `compare.sh`.
pub(super) fn scripts() -> PathBuf {
    path_from("CHAOS_SCRIPTS")
}

/// Returns the directory into which `compare.sh` compiles and copies programs.
pub(super) fn compiled() -> PathBuf {
    path_from("CHAOS_PROGRAMS")
}

/// Returns the path of a Python interpreter that has kazoo installed.
pub(super) fn python() -> PathBuf {
    path_from("KAZOO_VENV").join("bin/python")
}

fn path_from(variable: &str) -> PathBuf {
    std::env::var_os(variable).expect("run this test through tests/faults/chaos/compare.sh").into()
}
