//! Applies the steps of a schedule to the hosts of a trial, and acts as their service manager.

use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use zkclient::ReconfigRequest;

use super::programs::{self, TestSubject};
use super::schedule::{EnsembleLayout, FaultSchedule, ScheduleStep};
use super::session::NativeSession;
use crate::chaos::net::PEER_PORTS;
use crate::chaos::node::{CLIENT_PORT, ChaosServer};
use crate::chaos::switch::SwitchedNetwork;
use crate::chaos::tool::{path_arg, run};
use crate::{four_letter, wait};

/// The settings from ZooKeeper's sample configuration. The admin server is disabled because its
/// jars are not installed.
const SETTINGS: &str = "tickTime=2000\ninitLimit=10\nsyncLimit=5\nadmin.enableServer=false\n";
/// How long the ensemble may take to recover by itself. It exceeds `initLimit` plus Java's DNS
/// cache time.
const RECOVERY_MAX: Duration = Duration::from_secs(60);
/// How long a rolling restart waits for one server.
const REJOIN_MAX: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(250);
/// The exit code after which the systemd unit does not restart the server.
const EXIT_CONFIG: i32 = 78;
/// A script that runs a command with the host's own name resolution files, which are in the current
/// directory.
const WITH_OWN_NAMES: &str =
    r#"mount --bind hosts /etc/hosts && mount --bind nsswitch /etc/nsswitch.conf && exec "$@""#;

/// The members, numbered from 1, and a spare host for a clone.
pub struct EnsembleDeployment<'a> {
    schedule: &'a FaultSchedule,
    subject: TestSubject,
    home: PathBuf,
    nodes: Vec<ChaosServer>,
    network: SwitchedNetwork,
    /// The server numbers by rank, as of the last time that the ensemble was healthy.
    ranking: Vec<usize>,
    exits: u64,
    /// The time spent on cutting power. The next wait is that much shorter, so that load does not
    /// prolong the outage.
    power_cut_time: Duration,
}

impl<'a> EnsembleDeployment<'a> {
    /// Creates the hosts below `home`, and starts the ensemble. The servers write their logs to
    /// `logs`.
    pub fn start(
        schedule: &'a FaultSchedule,
        subject: TestSubject,
        home: &Path,
        logs: &Path,
    ) -> Self {
        // Each server has its own mount namespace, so unmounting a disk here must propagate to
        // them.
        run("mount", &["--bind", "--make-shared", path_arg(home), path_arg(home)]);
        let hosts = schedule.servers + 1;
        let mut deployment = EnsembleDeployment {
            schedule,
            subject,
            home: home.to_owned(),
            network: SwitchedNetwork::new(
                hosts,
                (schedule.layout == EnsembleLayout::BehindNat).then_some(1),
            ),
            nodes: (1..=hosts)
                .map(|number| ChaosServer::new(home, number, Duration::ZERO))
                .collect(),
            ranking: Vec::new(),
            exits: 0,
            power_cut_time: Duration::ZERO,
        };

        for number in 1..=hosts {
            let log = logs.join(format!("server-{number}.log"));
            std::os::unix::fs::symlink(log, deployment.file(number, "output"))
                .expect("the log symlink does not exist yet");
            std::fs::write(deployment.file(number, "nsswitch"), "hosts: files\n")
                .expect("the scratch file is writable");
        }
        deployment.publish_names();

        for number in 1..=schedule.servers {
            deployment.generate_file(number);
            if number == schedule.servers && schedule.layout == EnsembleLayout::Reconfigured {
                deployment.add_by_reconfig(number);
            } else {
                deployment.launch(number);
            }
        }
        assert!(deployment.recovers(), "the ensemble did not start");
        deployment
    }

    /// Returns the server numbers in rank order.
    pub fn ranking(&self) -> &[usize] {
        &self.ranking
    }

    /// Returns the client addresses in rank order.
    pub fn addresses(&self) -> Vec<String> {
        self.ranking.iter().map(|number| self.address(*number)).collect()
    }

    /// Returns the client addresses of the members that are currently serving.
    pub fn serving_addresses(&self) -> Vec<String> {
        let serving = self.ranking.iter().filter(|number| self.mode(**number).is_some());
        serving.map(|number| self.address(*number)).collect()
    }

    /// Returns the epoch of the last known leader, if it is serving.
    pub fn epoch(&self) -> Option<u64> {
        let status = four_letter::try_ask(self.nodes[self.ranking[0] - 1].address(), "srvr")?;
        let zxid = four_letter::field(&status, "Zxid")?.strip_prefix("0x")?;
        Some(u64::from_str_radix(zxid, 16).ok()? >> 32)
    }

    /// Returns how often a member has exited by itself since the last call.
    pub fn take_exits(&mut self) -> u64 {
        std::mem::take(&mut self.exits)
    }

    /// Flushes all disks, as the kernel would have done on hosts that have been running for a
    /// while. ZooKeeper does not sync its first snapshot, and cannot start if a power loss discards
    /// it.
    pub fn sync_disks(&self) {
        for node in &self.nodes {
            node.disk.sync();
        }
    }

    /// Performs one step.
    pub fn apply(&mut self, step: ScheduleStep) {
        use ScheduleStep::*;
        let numbers = self.ranking.clone();
        match step {
            WaitMs(duration_ms) => {
                let spent = std::mem::take(&mut self.power_cut_time);
                self.supervise_until(
                    Duration::from_millis(duration_ms).saturating_sub(spent),
                    |_| false,
                );
            }
            AwaitServing(rank) => {
                self.supervise_until(REJOIN_MAX, |hosts| hosts.mode(numbers[rank]).is_some());
            }
            Block { from, to, port } => self.network.block(numbers[from], numbers[to], port),
            UnblockAll => self.network.unblock(),
            ResetConnections { from, to, enabled } => {
                self.network.set_resetting(numbers[from], numbers[to], enabled)
            }
            Unplug(rank) => self.network.unplug(numbers[rank]),
            PlugIn(rank) => self.network.plug_in(numbers[rank]),
            DiskLatencyMs(rank, latency_ms) => {
                self.node(numbers[rank]).disk.set_latency_ms(latency_ms)
            }
            Signal(rank, name) => self.node(numbers[rank]).signal(name),
            Stop(rank) => self.stop(numbers[rank]),
            Start(rank) => self.launch(numbers[rank]),
            Restart(rank) => {
                self.node(numbers[rank]).terminate();
                self.launch(numbers[rank]);
            }
            CutPower(rank) => {
                let began = Instant::now();
                let node = self.node(numbers[rank]);
                node.kill();
                node.disk.cut_power();
                node.disk.power_on();
                self.network.reset_stack(numbers[rank]);
                self.power_cut_time += began.elapsed();
            }
            RegenerateFile(rank) => self.generate_file(numbers[rank]),
            MoveAddress(rank) => {
                self.network.move_host(numbers[rank]);
                self.publish_names();
            }
            ReplaceDisk(rank) => self.node(numbers[rank]).wipe(),
            StartClone { of, lists_members } => self.start_clone(numbers[of], lists_members),
            StopClone => self.node(self.nodes.len()).kill(),
        }
    }

    /// Waits until one member leads and all others follow as voters, and then updates the ranks.
    pub fn recovers(&mut self) -> bool {
        self.supervise_until(RECOVERY_MAX, |hosts| {
            let Some(ranking) = hosts.healthy_ranking() else { return false };
            hosts.ranking = ranking;
            true
        })
    }

    /// Stops all members and starts them again, which is the first thing that an operator would
    /// try.
    pub fn restart_all(&mut self) {
        for number in 1..=self.schedule.servers {
            self.stop(number);
        }
        for number in 1..=self.schedule.servers {
            self.launch(number);
        }
    }

    fn healthy_ranking(&self) -> Option<Vec<usize>> {
        let mut ranking = Vec::new();
        let mut followers = Vec::new();
        for number in (1..=self.schedule.servers).rev() {
            match self.mode(number)?.as_str() {
                "leader" => ranking.push(number),
                "follower" => followers.push(number),
                _ => return None,
            }
        }

        let [leader] = ranking[..] else { return None };
        ranking.extend(followers);
        let membership = self.connect(leader).client.read("/zookeeper/config").ok()?;
        let voters = String::from_utf8_lossy(&membership).matches(":participant").count();
        (voters == ranking.len()).then_some(ranking)
    }

    /// Restarts the members that exit, until the condition holds. Returns false if the time runs
    /// out first.
    fn supervise_until(
        &mut self,
        limit: Duration,
        mut condition: impl FnMut(&mut Self) -> bool,
    ) -> bool {
        let began = Instant::now();
        while !condition(self) {
            let Some(remaining) = limit.checked_sub(began.elapsed()) else { return false };
            std::thread::sleep(remaining.min(POLL));
            for number in 1..=self.schedule.servers {
                let Some(status) = self.node(number).exit_status() else { continue };
                println!("server {number} exited by itself, {status}");
                self.exits += 1;
                self.node(number).kill();
                if status.code() != Some(EXIT_CONFIG) {
                    self.launch(number);
                }
            }
        }
        true
    }

    fn launch(&mut self, number: usize) {
        let preload = format!("LD_PRELOAD={}", programs::compiled().join("slow_disk.so").display());
        let latency =
            format!("DISK_LATENCY_FILE={}", self.node(number).disk.latency_file().display());
        let wrapper = [
            "unshare",
            "--mount",
            "--propagation=slave",
            "sh",
            "-c",
            WITH_OWN_NAMES,
            "sh",
            "env",
            &preload,
            &latency,
        ];
        let mut command_line = Vec::from(wrapper.map(str::to_owned));
        command_line.extend(self.subject.command_line());
        self.node(number).launch(&command_line);
    }

    fn stop(&mut self, number: usize) {
        self.node(number).terminate();
        self.node(number).kill();
        self.node(number).disk.sync();
    }

    fn add_by_reconfig(&mut self, number: usize) {
        let serve = |hosts: &mut Self| (1..number).all(|member| hosts.mode(member).is_some());
        assert!(self.supervise_until(RECOVERY_MAX, serve), "the first members did not start");
        self.launch(number);
        self.supervise_until(REJOIN_MAX, |hosts| hosts.mode(number).is_some());
        let joining = Some(self.server_line(1, number, number).into());
        let request = ReconfigRequest { joining, leaving: None, members: None, config_id: -1 };
        let session = self.connect(1);
        wait::until("the reconfig succeeds", || session.client.reconfig(&request).is_ok());
    }

    fn start_clone(&mut self, original: usize, lists_members: bool) {
        let spare = self.nodes.len();
        let destination = self.node(spare).data_dir();
        // Pausing the server makes the copy atomic, like a snapshot of its volume.
        let node = self.node(original);
        node.signal("STOP");
        run("cp", &["-aT", path_arg(&node.data_dir()), path_arg(&destination)]);
        node.signal("CONT");

        let mut lines =
            vec!["standaloneEnabled=false".to_owned(), self.server_line(spare, original, spare)];
        if lists_members {
            let others = (1..spare).filter(|id| *id != original);
            lines.extend(others.map(|id| self.server_line(spare, id, id)));
        }
        self.configure(spare, lines);
        self.launch(spare);
    }

    fn generate_file(&mut self, number: usize) {
        let listed = match self.schedule.layout {
            EnsembleLayout::Reconfigured => number.max(self.schedule.servers - 1),
            _ => self.schedule.servers,
        };
        self.configure(number, (1..=listed).map(|id| self.server_line(number, id, id)).collect());
    }

    fn configure(&mut self, number: usize, mut lines: Vec<String>) {
        if self.schedule.layout == EnsembleLayout::Reconfigured {
            lines.extend(["reconfigEnabled=true", "skipACL=yes"].map(str::to_owned));
        }
        self.node(number).configure(&format!("{SETTINGS}{}\n", lines.join("\n")));
    }

    /// Returns the line that describes server `id`, which runs on `host`, in the configuration file
    /// of `observer`.
    fn server_line(&self, observer: usize, id: usize, host: usize) -> String {
        let address = if self.schedule.uses_names {
            host_name(host)
        } else {
            self.network.peer_address(observer, host).to_string()
        };
        format!("server.{id}={address}:{}:{};{CLIENT_PORT}", PEER_PORTS[0], PEER_PORTS[1])
    }

    fn publish_names(&self) {
        let machine = run("uname", &["-n"]);
        for observer in 1..=self.nodes.len() {
            let mut names = format!("127.0.0.1 localhost {machine}");
            for host in 1..=self.nodes.len() {
                names +=
                    &format!("{} {}\n", self.network.peer_address(observer, host), host_name(host));
            }
            // The length never changes, so overwriting in place keeps the file valid for running
            // servers.
            let file = std::fs::File::options()
                .create(true)
                .write(true)
                .truncate(false)
                .open(self.file(observer, "hosts"));
            file.and_then(|file| file.write_all_at(names.as_bytes(), 0))
                .expect("the scratch file is writable");
        }
    }

    fn connect(&self, number: usize) -> NativeSession {
        NativeSession::open(&self.address(number), 10_000)
    }

    fn mode(&self, number: usize) -> Option<String> {
        four_letter::mode(self.nodes[number - 1].address())
    }

    fn address(&self, number: usize) -> String {
        self.nodes[number - 1].address().to_string()
    }

    fn file(&self, number: usize, name: &str) -> PathBuf {
        self.home.join(number.to_string()).join(name)
    }

    fn node(&mut self, number: usize) -> &mut ChaosServer {
        &mut self.nodes[number - 1]
    }
}

impl Drop for EnsembleDeployment<'_> {
    fn drop(&mut self) {
        self.nodes.clear();
        let _ = std::process::Command::new("umount").arg("--lazy").arg(&self.home).status();
    }
}

fn host_name(host: usize) -> String {
    format!("zk{host}.test")
}
