//! `migrate in-place`: refusals and failed steps.
//!
//! Goal: a refusal has exit code 2 and stops nothing; a failed step has exit code 1 and is named.
//! Method: a zoo.cfg without a server, and a stop command that leaves a file. The migration of a
//! live ensemble is `tests/clients/migration.sh`.

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use zk_tests::ports::free_address;
use zk_tests::program::agent_binary;
use zk_tests::scratch::ScratchDir;

use super::{Ran, binary, finish};

struct Member {
    scratch: ScratchDir,
    address: String,
}

impl Member {
    fn new(name: &str) -> Member {
        let member = Member { scratch: ScratchDir::new(name), address: free_address().to_string() };
        fs::create_dir_all(member.file("data/zk-agent")).unwrap();
        member.configure("");
        member
    }

    fn file(&self, name: &str) -> PathBuf {
        self.scratch.path().join(name)
    }

    fn configure(&self, more: &str) {
        let data = self.file("data");
        let port = self.address.rsplit(':').next().unwrap();
        let text = format!("dataDir={}\nclientPort={port}\n{more}", data.display());
        fs::write(self.file("zoo.cfg"), text).unwrap();
    }

    /// Runs the command with working options, except for those in `changed`.
    fn migrate(&self, direction: &str, changed: &[&str]) -> Ran {
        let agent = agent_binary().display().to_string();
        let defaults = [
            ("--stop", "touch stopped"),
            ("--start", "true"),
            ("--members", &self.address),
            ("--zk-agent", &agent),
        ];
        let mut command = Command::new(binary());
        command.args(["migrate", "in-place", direction, "zoo.cfg"]).args(changed);
        for (name, value) in defaults {
            if !changed.iter().any(|option| option.starts_with(name)) {
                command.args([name, value]);
            }
        }
        command.current_dir(self.scratch.path());
        finish(command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap())
    }

    fn is_refused(&self, direction: &str, options: &[&str], reason: &str) {
        let ran = self.migrate(direction, options);
        assert!(ran.exit == 2 && ran.error.contains(reason), "{reason}: {ran:?}");
        assert!(!self.file("stopped").exists(), "{reason}: the stop command was run");
        assert!(self.file("data/zk-agent").exists(), "{reason}: the data was moved");
    }
}

#[test]
fn a_refusal_changes_nothing() {
    let member = Member::new("in-place-refused");
    let force = "--force";
    member.is_refused("sideways", &[force], "to-zk-agent");
    member.is_refused("to-apache", &[force, "--zk-agent=./no-agent"], "no-agent");
    member.is_refused("to-apache", &[], "is not serving");
    member.configure("agent.privateSubtrees=true\n");
    member.is_refused("to-apache", &[force, "--timeout=1"], "has no agent.privateSubtrees");
    member.configure("dataDir=none\n");
    member.is_refused("to-apache", &[force], "dataDir none");
    member.configure("tickTime=2s\n");
    fs::write(member.file("java.env"), "\nJVMFLAGS=-Dzookeeper.skipACL=yes\n").unwrap();
    member.is_refused("to-zk-agent", &[force], "java.env:2: -Dzookeeper.skipACL");
    member.is_refused("to-zk-agent", &[force, "--options-taken"], "tickTime=2s");
    fs::remove_file(member.file("zoo.cfg")).unwrap();
    member.is_refused("to-apache", &[force], "zoo.cfg");
}

#[test]
fn a_failed_step_is_named_in_the_last_line() {
    let member = Member::new("in-place-failed");
    for (direction, option, step) in [
        ("to-zk-agent", "--stop=exit 2", "the stop command failed"),
        ("to-zk-agent", "--start=exit 2", "the start command failed"),
        ("to-zk-agent", "--wait=0", "did not start serving within 0 s"),
        (
            "to-apache",
            "--zk-agent=false",
            "zk-agent has the newest data; all changes were reverted",
        ),
    ] {
        let ran = member.migrate(direction, &["--force", option]);
        let last = ran.error.lines().last().unwrap_or_default();
        assert!(ran.exit == 1 && last.contains(step), "{step}: {ran:?}");
    }
    for dir in ["data/zk-agent", "data/version-2"] {
        assert_eq!(fs::read_dir(member.file(dir)).unwrap().count(), 0, "{dir} keeps its guard");
    }
}

#[test]
fn the_first_member_of_a_stopped_ensemble_need_not_catch_up() {
    let member = Member::new("in-place-stopped");
    let line = |id| format!("server.{id}={}:{}\n", free_address(), free_address().port());
    let lines = String::from_iter((1..=3).map(line));
    member.configure(&format!(
        "clientPortAddress=127.0.0.1\nadmin.enableServer=false\ninitLimit=10\nsyncLimit=5\n{lines}"
    ));
    fs::write(member.file("data/myid"), "1\n").unwrap();
    // The server stops when the scratch directory is removed.
    let start = format!(
        "--start=touch log; ({} --config zoo.cfg & pid=$!; while [ -e log ]; do sleep 0.1; done; \
         kill $pid) >> log 2>&1 & until {} -s {} srvr 2>&1 | grep -q 'no quorum'; do sleep 0.1; done",
        agent_binary().display(),
        binary().display(),
        member.address
    );
    let ran = member.migrate("to-zk-agent", &["--force", "--wait=3", &start]);
    assert!(ran.exit == 0 && ran.error.contains("has no quorum"), "{ran:?}");
}
