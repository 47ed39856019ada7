//! A server: its disk, its process, and what may be done to them.

use std::net::{SocketAddr, SocketAddrV4};
use std::path::{Path, PathBuf};
use std::time::Duration;

use zk_agent::disk::EXIT_DISK;

use super::disk::Disk;
use super::net::{self, PORTS};
use super::tool::run;

use crate::manager::Manager;
use crate::process::Process;

const CLIENT_PORT: u16 = 2181;

/// A server of ours in its namespace.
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
    /// Makes its disk and settings below `home`; it doesn't run yet.
    pub fn new(home: &Path, number: usize, count: usize, duration: Duration) -> Node {
        let home = home.join(number.to_string());
        std::fs::create_dir_all(&home).expect("a directory of our own");
        let disk = Disk::new(&home, duration);
        let node = Node { number, manager: Manager::new(&home), home, disk, process: None };
        node.write_id();
        let (data, address) = (node.data_dir(), net::address(number));
        let servers = (1..=count).map(|to| {
            let place = if to == number { address } else { net::address(to) };
            format!("server.{to}={place}:{}:{}\n", PORTS[0], PORTS[1])
        });
        // Snapshots are taken often, and the log below them stays: it is the certificate.
        let text = format!(
            "tickTime=1000\ninitLimit=10\nsyncLimit=4\ndataDir={}\nclientPort={CLIENT_PORT}\n\
             clientPortAddress={address}\nadmin.enableServer=false\n4lw.commands.whitelist=*\n\
             snapCount=5000\nautopurge.snapRetainCount=100000\nenforceQuota=true\n{}",
            data.display(),
            servers.collect::<String>()
        );
        std::fs::write(node.home.join("zoo.cfg"), text).expect("a file of our own");
        node
    }

    fn write_id(&self) {
        std::fs::create_dir_all(self.data_dir()).expect("a directory of our own");
        let id = format!("{}\n", self.number);
        std::fs::write(self.data_dir().join("myid"), id).expect("a file of our own");
        run("sync", &["-f", self.data_dir().to_str().expect("text")]);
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
        if self.process.is_some() {
            return;
        }
        let mut command = self.manager.command("nsenter", self.manager.take());
        command.arg(format!("--net=/run/netns/{}", net::name(self.number)));
        command.arg(binary).arg("--config").arg(self.home.join("zoo.cfg"));
        self.process = Some(Process::spawn(&mut command, &self.home.join("output")));
    }

    /// SIGKILL. What the service manager has kept is lost too.
    pub fn kill(&mut self) {
        self.process = None;
        self.manager.take();
    }

    /// Stops it in order, if it runs, and starts it with the connections that it hands over.
    pub fn restart(&mut self, binary: &Path) {
        if self.runs() {
            self.signal("CONT");
            self.signal("TERM");
            let status = self.process.take().expect("it runs").wait_exit();
            assert!(status.success() || status.code() == Some(EXIT_DISK), "{}", self.output());
            self.start(binary);
        }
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
