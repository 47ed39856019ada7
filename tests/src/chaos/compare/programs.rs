//! The three compared servers, and the location of the programs that `compare.sh` prepares.

use std::path::PathBuf;

use crate::chaos::tool::text;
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

    /// The name in options and directories.
    pub fn name(self) -> &'static str {
        match self {
            Self::ZooKeeper => "zookeeper",
            Self::Previous => "previous",
            Self::Build => "build",
        }
    }

    /// The command line that starts the server, without the configuration file at its end.
    pub(super) fn command_line(self) -> Vec<String> {
        let binary = match self {
            Self::ZooKeeper => return java("org.apache.zookeeper.server.quorum.QuorumPeerMain"),
            Self::Previous => compiled().join("previous"),
            Self::Build => program::our_binary(),
        };
        vec![text(&binary).to_owned(), "--config".to_owned()]
    }
}

/// The command line that runs a Java class, with options for a fast startup and little CPU use.
pub(super) fn java(class: &str) -> Vec<String> {
    let jars = tools::installed(tools::peer_root().join("zk39"));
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

/// The directory of `compare.sh`.
pub(super) fn scripts() -> PathBuf {
    path_from("CHAOS_SCRIPTS")
}

/// The directory into which `compare.sh` compiles and copies programs.
pub(super) fn compiled() -> PathBuf {
    path_from("CHAOS_PROGRAMS")
}

/// A Python interpreter that has kazoo.
pub(super) fn python() -> PathBuf {
    path_from("KAZOO_VENV").join("bin/python")
}

fn path_from(variable: &str) -> PathBuf {
    std::env::var_os(variable).expect("start it by tests/faults/chaos/compare.sh").into()
}
