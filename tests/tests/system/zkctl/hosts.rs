//! Hosts for the tests of `cluster`: each has a loopback address, a directory, and a server with
//! the package's settings. Two lines of `sh` stand in for systemd.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use zk_tests::ports::free_ports;
use zk_tests::program::agent_binary;
use zk_tests::scratch::ScratchDir;
use zk_tests::wait;

use super::{Ran, binary, finish, isolate};

/// A zombie has closed its files.
const STOP: &str = "[ ! -e pid ] || { p=$(cat pid); rm pid; kill $p; \
                    while [ -e /proc/$p/fd/1 ]; do sleep 0.02; done; }";
/// Returns when the server has loaded its data. It ends by itself if the test is killed.
const START: &str = "timeout 600 \"$AGENT\" --config zoo.cfg >> log 2>&1 & echo $! > pid; \
                     until zkctl --admin ./admin.sock members > /dev/null 2>&1; do \
                     [ -e /proc/$!/cwd ] || exit 1; sleep 0.02; done";

/// The hosts 1 to `count`.
pub struct Hosts {
    scratch: ScratchDir,
    count: u8,
    /// The first of three ports that all hosts use.
    port: u16,
}

impl Hosts {
    /// Hosts without settings.
    pub fn new(count: u8) -> Hosts {
        let hosts = Hosts { scratch: ScratchDir::new("jobs"), count, port: free_ports(3).start };
        (1..=count).for_each(|n| std::fs::create_dir(hosts.folder(n)).expect("a folder"));
        hosts
    }

    /// Hosts whose servers run standalone, as after the installation.
    pub fn installed(count: u8) -> Hosts {
        let hosts = Hosts::new(count);
        hosts.install("clientPort=PORT\nclientPortAddress=HOST");
        hosts
    }

    /// Starts each server with these lines, in which `HOST` and `PORT` are its own.
    pub fn install(&self, lines: &str) {
        for n in 1..=self.count {
            let lines = lines.replace("HOST", &format!("127.0.0.{n}"));
            let lines = lines.replace("PORT", &self.port.to_string());
            let text = format!("dataDir={}\n{lines}\n", self.folder(n).join("data").display());
            std::fs::write(self.folder(n).join("zoo.cfg"), text).expect("a file");
            self.start(n);
        }
    }

    pub fn folder(&self, n: u8) -> PathBuf {
        self.scratch.path().join(n.to_string())
    }

    /// The text of a host's file.
    pub fn read(&self, n: u8, name: &str) -> String {
        std::fs::read_to_string(self.folder(n).join(name)).expect("the file is there")
    }

    /// Runs a line of `sh` on a host. `@N` is the address of host N, `$PORT` the client port, and
    /// `$PORTS` the options that give a member these ports.
    pub fn sh(&self, n: u8, line: &str) -> Ran {
        let mut command = Command::new("sh");
        let folder = self.folder(n);
        let port = self.port;
        let ports = format!("--listen host --client-port {port} --ports {}:{}", port + 1, port + 2);
        let programs = binary().parent().expect("a folder").display().to_string();
        isolate(&mut command).args(["-c", &line.replace('@', "127.0.0.")]).current_dir(&folder);
        command.env("PATH", format!("{programs}:{}", std::env::var("PATH").expect("a PATH")));
        command.env("AGENT", agent_binary()).env("PORT", port.to_string()).env("PORTS", ports);
        command.env("RUNTIME_DIRECTORY", ".").env("ZKCTL_ADMIN", "./admin.sock");
        command.env("ZKCTL_SERVERS", format!("127.0.0.{n}:{port}"));
        command.env("STOP", STOP).env("START", format!("{STOP}; {START}")).env_remove("RUST_LOG");
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        finish(command.spawn().expect("it runs"))
    }

    /// The output of a line that ends with this code: standard output, then standard error.
    #[track_caller]
    pub fn ends(&self, n: u8, line: &str, exit: i32) -> String {
        let ran = self.sh(n, line);
        assert_eq!(ran.exit, exit, "host {n}: {line}: {ran:?}");
        ran.out + &ran.error
    }

    /// The same for `zkctl cluster`, with a job that changes the host's server. A job that fails
    /// must leave settings and process as they were.
    #[track_caller]
    pub fn job(&self, n: u8, job: &str, exit: i32) -> String {
        let state = || self.sh(n, "cat zoo.cfg pid data/myid").out;
        let before = state();
        let ports = if job.starts_with("reset") { "" } else { "$PORTS" };
        let local = r#"--conf zoo.cfg --start "$START" --stop "$STOP""#;
        let said = self.ends(n, &format!("zkctl cluster {job} {ports} {local}"), exit);
        assert!(exit == 0 || state() == before, "{job} has changed host {n}: {said}");
        said
    }

    /// Repeats a line until it ends with this code.
    #[track_caller]
    pub fn until(&self, n: u8, line: &str, exit: i32) {
        wait::until(&format!("host {n}: {line}"), || self.sh(n, line).exit == exit);
    }

    pub fn start(&self, n: u8) {
        self.ends(n, r#"eval "$START""#, 0);
    }

    pub fn stop(&self, n: u8) {
        self.sh(n, STOP);
    }

    /// Makes an ensemble of the first three.
    pub fn init(&self) {
        (1..=3).for_each(|n| drop(self.job(n, &format!("init @1 @2 @3 --id {n}"), 0)));
        self.until(1, "zkctl cluster status", 0);
    }

    /// The znodes below the root once the host has caught up, with spaces between them.
    #[track_caller]
    pub fn znodes(&self, n: u8) -> String {
        let line = "zkctl --timeout 60 wait --synced && zkctl sync / && zkctl ls /";
        let said = self.ends(n, line, 0);
        said.lines().filter(|name| *name != "zookeeper").collect::<Vec<_>>().join(" ")
    }

    /// Waits until a host has these voters, and no other member.
    #[track_caller]
    pub fn has_voters(&self, n: u8, ids: &[u8]) {
        let wanted: String = ids.iter().map(|id| format!("{id}\tparticipant\n")).collect();
        wait::until(&wanted, || self.sh(n, "zkctl members | cut -f 1,2").out == wanted);
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        (1..=self.count).for_each(|n| self.stop(n));
    }
}
