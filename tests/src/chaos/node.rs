//! Controls the process and the disk of one server.

use std::ffi::OsStr;
use std::net::{SocketAddr, SocketAddrV4};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use zk_agent::disk::EXIT_DISK;

use super::disk::LoopDisk;
use super::net;

use crate::process::TestProcess;
use crate::program;
use crate::service_manager::FakeServiceManager;

pub const CLIENT_PORT: u16 = 2181;

/// A server that runs in its own network namespace.
#[derive(Debug)]
pub struct ChaosServer {
    number: usize,
    home: PathBuf,
    /// Declared before `disk`, so that the process is killed before the disk is unmounted.
    process: Option<TestProcess>,
    manager: FakeServiceManager,
    pub disk: LoopDisk,
}

impl ChaosServer {
    /// Creates the server's disk under `home`, without starting the server.
    pub fn new(home: &Path, number: usize, duration: Duration) -> ChaosServer {
        let home = home.join(number.to_string());
        std::fs::create_dir_all(&home).expect("the scratch directory is writable");
        let disk = LoopDisk::new(&home, duration);
        let node = ChaosServer {
            number,
            manager: FakeServiceManager::new(&home),
            home,
            disk,
            process: None,
        };
        node.write_id();
        node
    }

    /// Replaces the configuration file with `settings` and the server's `dataDir`.
    pub fn configure(&self, settings: &str) {
        let text = format!("dataDir={}\n{settings}", self.data_dir().display());
        std::fs::write(self.home.join("zoo.cfg"), text).expect("the scratch file is writable");
    }

    fn write_id(&self) {
        std::fs::create_dir_all(self.data_dir()).expect("the scratch directory is writable");
        let id = format!("{}\n", self.number);
        std::fs::write(self.data_dir().join("myid"), id).expect("the scratch file is writable");
        self.disk.sync();
    }

    pub fn data_dir(&self) -> PathBuf {
        self.disk.place().join("data")
    }

    /// Returns the directory to use if the server has a separate `dataLogDir`.
    pub fn log_dir(&self) -> PathBuf {
        self.disk.place().join("log")
    }

    /// Asserts that none of the stopped server's files is damaged.
    pub fn verify(&self, binary: &Path) {
        let arguments = ["verify", "--strict", "--config"];
        program::run(Command::new(binary).args(arguments).arg(self.home.join("zoo.cfg")));
    }

    /// Returns the address that clients connect to.
    pub fn address(&self) -> SocketAddr {
        SocketAddrV4::new(net::address(self.number), CLIENT_PORT).into()
    }

    /// Returns the server's output across all restarts.
    pub fn output(&self) -> String {
        std::fs::read_to_string(self.home.join("output")).unwrap_or_default()
    }

    /// Starts zk-agent, unless the server is already running.
    pub fn start(&mut self, binary: &Path) {
        self.launch(&[binary.as_os_str(), OsStr::new("--config")]);
    }

    /// Starts an arbitrary server program, unless the server is already running. The path of the
    /// configuration file is appended to the command line.
    pub fn launch(&mut self, command_line: &[impl AsRef<OsStr>]) {
        if self.process.is_some() {
            return;
        }
        let mut command = self.manager.command("nsenter", self.manager.take());
        command.arg(format!("--net=/run/netns/{}", net::namespace_name(self.number)));
        command.args(command_line).arg(self.home.join("zoo.cfg"));
        self.process = Some(TestProcess::spawn(&mut command, &self.home.join("output")));
    }

    /// Kills the server with SIGKILL and drops the connections that the service manager has stored.
    pub fn kill(&mut self) {
        self.process = None;
        self.manager.take();
    }

    /// Gracefully restarts the server if it is running, preserving the connections that it hands
    /// over.
    pub fn restart(&mut self, binary: &Path) {
        if let Some(status) = self.terminate() {
            assert!(status.success() || status.code() == Some(EXIT_DISK), "{}", self.output());
            self.start(binary);
        }
    }

    /// Stops the server with SIGTERM if it is running. The service manager keeps the connections
    /// that the server hands over.
    pub fn terminate(&mut self) -> Option<std::process::ExitStatus> {
        if !self.is_running() {
            return None;
        }
        self.signal("CONT");
        self.signal("TERM");
        Some(self.process.take()?.wait_exit())
    }

    /// Sends a signal, such as `STOP` or `CONT`, if the server has been started.
    pub fn signal(&self, name: &str) {
        if let Some(process) = &self.process {
            process.signal(name);
        }
    }

    /// Returns the exit status if the server has exited by itself.
    pub fn exit_status(&mut self) -> Option<std::process::ExitStatus> {
        self.process.as_mut()?.status()
    }

    pub fn is_running(&mut self) -> bool {
        self.process.is_some() && self.exit_status().is_none()
    }

    /// Replaces the data directory with one that contains only `myid`.
    pub fn wipe(&mut self) {
        assert!(self.process.is_none(), "cannot wipe the disk of a running server");
        let _ = std::fs::remove_dir_all(self.data_dir());
        let _ = std::fs::remove_dir_all(self.log_dir());
        self.write_id();
    }
}
