//! A server: its disk, its process, and what may be done to them.

use std::ffi::OsStr;
use std::net::{SocketAddr, SocketAddrV4};
use std::path::{Path, PathBuf};
use std::time::Duration;

use zk_agent::disk::EXIT_DISK;

use super::disk::Disk;
use super::net;

use crate::manager::Manager;
use crate::process::Process;

/// The port for clients.
pub const CLIENT_PORT: u16 = 2181;

/// A server in its namespace.
#[derive(Debug)]
pub struct Node {
    number: usize,
    home: PathBuf,
    /// Declared before `disk`, so that it ends before that is unmounted.
    process: Option<Process>,
    manager: Manager,
    pub disk: Disk,
}

impl Node {
    /// Makes its disk below `home`; it doesn't run yet.
    pub fn new(home: &Path, number: usize, duration: Duration) -> Node {
        let home = home.join(number.to_string());
        std::fs::create_dir_all(&home).expect("a directory of our own");
        let disk = Disk::new(&home, duration);
        let node = Node { number, manager: Manager::new(&home), home, disk, process: None };
        node.write_id();
        node
    }

    /// Replaces its configuration file with these settings and its `dataDir`.
    pub fn configure(&self, settings: &str) {
        let text = format!("dataDir={}\n{settings}", self.data_dir().display());
        std::fs::write(self.home.join("zoo.cfg"), text).expect("a file of our own");
    }

    fn write_id(&self) {
        std::fs::create_dir_all(self.data_dir()).expect("a directory of our own");
        let id = format!("{}\n", self.number);
        std::fs::write(self.data_dir().join("myid"), id).expect("a file of our own");
        self.disk.sync();
    }

    /// Where its data is.
    pub fn data_dir(&self) -> PathBuf {
        self.disk.place().join("data")
    }

    /// Where its clients connect.
    pub fn address(&self) -> SocketAddr {
        SocketAddrV4::new(net::address(self.number), CLIENT_PORT).into()
    }

    /// Its output, across all restarts.
    pub fn output(&self) -> String {
        std::fs::read_to_string(self.home.join("output")).unwrap_or_default()
    }

    /// Starts it, unless it runs.
    pub fn start(&mut self, binary: &Path) {
        self.launch(&[binary.as_os_str(), OsStr::new("--config")]);
    }

    /// Starts any server, unless one runs. The configuration file is appended to the command line.
    pub fn launch(&mut self, command_line: &[impl AsRef<OsStr>]) {
        if self.process.is_some() {
            return;
        }
        let mut command = self.manager.command("nsenter", self.manager.take());
        command.arg(format!("--net=/run/netns/{}", net::name(self.number)));
        command.args(command_line).arg(self.home.join("zoo.cfg"));
        self.process = Some(Process::spawn(&mut command, &self.home.join("output")));
    }

    /// SIGKILL. What the service manager has kept is lost too.
    pub fn kill(&mut self) {
        self.process = None;
        self.manager.take();
    }

    /// Stops it in order, if it runs, and starts it with the connections that it hands over.
    pub fn restart(&mut self, binary: &Path) {
        if let Some(status) = self.terminate() {
            assert!(status.success() || status.code() == Some(EXIT_DISK), "{}", self.output());
            self.start(binary);
        }
    }

    /// Stops it with SIGTERM, if it runs. The service manager keeps the connections that it hands over.
    pub fn terminate(&mut self) -> Option<std::process::ExitStatus> {
        if !self.runs() {
            return None;
        }
        self.signal("CONT");
        self.signal("TERM");
        Some(self.process.take()?.wait_exit())
    }

    /// SIGSTOP or SIGCONT.
    pub fn signal(&self, name: &str) {
        if let Some(process) = &self.process {
            process.signal(name);
        }
    }

    /// How it ended, when it should run and doesn't.
    pub fn ended(&mut self) -> Option<std::process::ExitStatus> {
        self.process.as_mut()?.status()
    }

    /// Whether its process is there.
    pub fn runs(&mut self) -> bool {
        self.process.is_some() && self.ended().is_none()
    }

    /// Nothing is left on its disk but its id.
    pub fn wipe(&mut self) {
        assert!(self.process.is_none(), "the disk of a running server is wiped");
        let _ = std::fs::remove_dir_all(self.data_dir());
        self.write_id();
    }
}
