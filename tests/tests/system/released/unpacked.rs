//! A temporary copy of a release's files, and today's programs on it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::ops::Range;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;

use nix::fcntl::Flock;
use zk_tests::ports::{free_address, lock_block_of};
use zk_tests::process::TestProcess;
use zk_tests::program::{agent_binary, root, zkctl_binary};
use zk_tests::scratch::ScratchDir;
use zk_tests::server::{ServerKind, TestServerOptions};
use zk_tests::{four_letter, wait};

/// The ports that the stored files name.
const STORED_PORTS: Range<u16> = 29_010..29_144;

pub struct Unpacked {
    dir: ScratchDir,
    /// The address that replaces each stored port.
    addresses: RefCell<BTreeMap<u16, SocketAddr>>,
}

impl Unpacked {
    /// Copies the files of a release, and unpacks each of these archives into a directory with its
    /// name.
    pub fn new(release: &str, archives: &[&str]) -> Unpacked {
        let files = Unpacked { dir: ScratchDir::new("released"), addresses: RefCell::default() };
        let stored = root().join("tests/fixtures/released").join(release);
        stdout(files.command("cp", "-r").arg(stored.join(".")).arg("."));
        for name in archives {
            fs::create_dir(files.path(name)).unwrap();
            files.run("tar", &format!("xzf {name}.tar.gz --no-same-owner -C {name}"));
        }
        files
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// The text of a file, which may be compressed.
    pub fn read(&self, name: &str) -> String {
        if name.ends_with(".gz") {
            return self.run("gzip", &format!("-dc {name}"));
        }
        fs::read_to_string(self.path(name)).expect(name)
    }

    /// Writes a file that only its owner may read.
    pub fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).expect(name);
        fs::set_permissions(self.path(name), fs::Permissions::from_mode(0o600)).expect(name);
    }

    /// The address that replaces a stored port.
    pub fn address(&self, stored: u16) -> SocketAddr {
        *self.addresses.borrow_mut().entry(stored).or_insert_with(free_address)
    }

    /// Leaves `port` and the others of its block unchanged. They are reserved while the lock is held.
    pub fn keep_ports_near(&self, port: u16) -> Flock<fs::File> {
        let (lock, ports) = lock_block_of(port);
        self.addresses.borrow_mut().extend(ports.map(|port| (port, ([127, 0, 0, 1], port).into())));
        lock
    }

    /// Replaces the stored ports in a text.
    pub fn with_ports(&self, text: &str) -> String {
        let is_separator = |c: char| !c.is_ascii_digit();
        let replace = |piece: &str| {
            let digits = piece.trim_end_matches(is_separator);
            match digits.parse().ok().filter(|port| STORED_PORTS.contains(port)) {
                Some(port) => piece.replace(digits, &self.address(port).port().to_string()),
                None => piece.to_owned(),
            }
        };
        text.split_inclusive(is_separator).map(replace).collect()
    }

    /// Replaces the stored ports in a file, and `@DIR@` by a directory. Returns the new text.
    pub fn relocate(&self, name: &str, folder: &str) -> String {
        let folder = self.path(folder).display().to_string();
        let text = self.with_ports(&self.read(name)).replace("@DIR@", &folder);
        self.write(name, &text);
        text
    }

    /// Starts a server on the zoo.cfg of a directory, which has this client port. Does not wait.
    pub fn spawn(&self, folder: &str, stored_port: u16) -> Running {
        let archive = folder.split('/').next().unwrap();
        self.relocate(&format!("{folder}/zoo.cfg"), archive);
        let home = self.path(folder);
        let process = TestServerOptions::new(ServerKind::Ours).run_in(&home);
        Running { address: self.address(stored_port), home, process }
    }

    /// Starts such a server and waits until it serves.
    pub fn start(&self, folder: &str, stored_port: u16) -> Running {
        let mut server = self.spawn(folder, stored_port);
        server.wait_serving();
        server
    }

    /// Starts a server with its own command, and waits until it serves. [`Running::restart`] does
    /// not repeat that command.
    pub fn start_with(&self, command: &mut Command, folder: &str, stored_port: u16) -> Running {
        let home = self.path(folder);
        let process = TestProcess::spawn(command, &home.join("output"));
        let mut server = Running { address: self.address(stored_port), home, process };
        server.wait_serving();
        server
    }

    /// Returns the output of a command whose server must refuse to start.
    pub fn refusal(&self, command: &mut Command) -> String {
        let mut server = TestProcess::spawn(command, &self.path("refusal"));
        assert_eq!(server.wait_exit().code(), Some(78), "{}", server.output());
        server.output()
    }

    /// A command that runs in the copy, without the user's settings.
    pub fn command(&self, program: &str, words: &str) -> Command {
        let mut command = match program {
            "zk-agent" => Command::new(agent_binary()),
            "zkctl" => Command::new(zkctl_binary()),
            _ => Command::new(program),
        };
        // zkctl runs zk-agent to read the history.
        let path = std::env::var("PATH").unwrap_or_default();
        command
            .env_clear()
            .env("PATH", format!("{}:{path}", agent_binary().parent().unwrap().display()));
        command.env("HOME", self.dir.path()).current_dir(self.dir.path());
        if program == "zkctl" {
            command.args(["--timeout", "60"]);
        }
        command.args(words.split(' '));
        command
    }

    /// Runs such a command, which must succeed.
    pub fn run(&self, program: &str, words: &str) -> String {
        stdout(&mut self.command(program, words))
    }
}

/// A server on stored files.
pub struct Running {
    pub address: SocketAddr,
    home: PathBuf,
    process: TestProcess,
}

impl Running {
    /// Returns the server's mode.
    pub fn wait_serving(&mut self) -> String {
        wait::value("the server serves", || {
            assert_eq!(self.process.status(), None, "{}", self.process.output());
            four_letter::mode(self.address)
        })
    }

    /// Stops the server, which must exit with 0.
    pub fn stop(&mut self) {
        self.process.signal("TERM");
        assert!(self.process.wait_exit().success(), "{}", self.process.output());
    }

    pub fn restart(&mut self) {
        self.stop();
        self.process = TestServerOptions::new(ServerKind::Ours).run_in(&self.home);
        self.wait_serving();
    }
}

/// The standard output of a command that must succeed.
pub fn stdout(command: &mut Command) -> String {
    let output = command.output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).expect("text")
}
