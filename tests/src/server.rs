//! Runs zk-agent and ZooKeeper servers as child processes.
//!
//! Each server listens on loopback and has its own temporary directory.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};

use crate::ports::free_address;
use crate::process::{self, TestProcess};
use crate::program::{agent_binary, previous_binary};
use crate::scratch::ScratchDir;
use crate::service_manager::{FakeServiceManager, StoredHandover};
use crate::tools::{self, ZooKeeperRelease};
use crate::{four_letter, wait};

/// A zoo.cfg line for tests that must finish their writes before a short timeout expires. On a busy
/// machine, a single sync of the transaction log can take seconds.
pub const NO_SYNC: &str = "forceSync=no";

/// The server implementation to run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerKind {
    /// The current build of zk-agent.
    Ours,
    /// The previous release of zk-agent, as built by `.ci/run build-earlier-servers`.
    Previous,
    Apache(ZooKeeperRelease),
}

impl ServerKind {
    /// Returns the implementation under test, which is zk-agent by default. Set `ZK_TEST_TARGET` to
    /// `apache`, `apache39` or `apache38` to validate the tests themselves against ZooKeeper.
    pub fn from_env() -> ServerKind {
        match std::env::var("ZK_TEST_TARGET").as_deref() {
            Ok("apache") => ServerKind::Apache(ZooKeeperRelease::Current),
            Ok("apache39") => ServerKind::Apache(ZooKeeperRelease::LATEST_39),
            Ok("apache38") => ServerKind::Apache(ZooKeeperRelease::LATEST_38),
            _ => ServerKind::Ours,
        }
    }

    pub fn is_apache(self) -> bool {
        matches!(self, ServerKind::Apache(_))
    }
}

/// The configuration of a test server.
#[derive(Clone, Debug)]
pub struct TestServerOptions {
    pub kind: ServerKind,
    /// Additional zoo.cfg lines. Later lines override earlier ones.
    pub config: Vec<String>,
    /// The relative paths and contents of files to create in the data directory before startup.
    pub files: Vec<(String, Vec<u8>)>,
    /// JVM properties. zk-agent receives them as `-Dname=value` in `JVMFLAGS`.
    pub properties: Vec<(String, String)>,
    /// Additional environment variables.
    pub environment: Vec<(String, String)>,
    /// The JVM heap size in MiB. This applies only to ZooKeeper.
    pub heap_mb: u32,
    /// Whether zk-agent runs under a service manager that preserves connections across restarts.
    pub is_managed: bool,
    /// A command prefix, such as `prlimit`, that executes zk-agent without forking.
    pub wrapper: Vec<String>,
}

impl TestServerOptions {
    /// Returns the default options for `kind`.
    pub fn new(kind: ServerKind) -> TestServerOptions {
        TestServerOptions {
            kind,
            config: Vec::new(),
            files: Vec::new(),
            properties: Vec::new(),
            environment: Vec::new(),
            heap_mb: 768,
            is_managed: false,
            wrapper: Vec::new(),
        }
    }

    /// Makes zk-agent use a zxid for every failed create, so that its zxids match ZooKeeper's.
    pub fn log_failed_creates(mut self) -> TestServerOptions {
        self.environment.push(("ZK_TEST_LOG_FAILED_CREATES".to_owned(), "1".to_owned()));
        self
    }

    /// Runs the server under a fake service manager.
    pub fn managed(self) -> TestServerOptions {
        TestServerOptions { is_managed: true, ..self }
    }

    /// Appends a line to zoo.cfg.
    pub fn line(mut self, line: &str) -> TestServerOptions {
        self.config.push(line.to_owned());
        self
    }

    /// Appends several lines to zoo.cfg.
    pub fn lines(self, lines: &[&str]) -> TestServerOptions {
        lines.iter().copied().fold(self, TestServerOptions::line)
    }

    /// Adds JVM properties.
    pub fn properties(self, properties: &[(&str, &str)]) -> TestServerOptions {
        properties.iter().fold(self, |options, (name, value)| options.property(name, value))
    }

    /// Adds a JVM property.
    pub fn property(mut self, name: &str, value: &str) -> TestServerOptions {
        self.properties.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Adds a file to the initial contents of the data directory.
    pub fn file(mut self, path: &str, bytes: Vec<u8>) -> TestServerOptions {
        self.files.push((path.to_owned(), bytes));
        self
    }

    /// Initializes the data directory with a copy of another server's data.
    pub fn data_of(mut self, other: &TestServer) -> TestServerOptions {
        let root = other.home().join("data");
        let mut pending_dirs = vec![root.clone()];
        while let Some(dir) = pending_dirs.pop() {
            for entry in std::fs::read_dir(dir).expect("cannot list the directory") {
                let path = entry.expect("cannot read a directory entry").path();
                if path.is_dir() {
                    pending_dirs.push(path);
                    continue;
                }
                let name = path
                    .strip_prefix(&root)
                    .expect("the file should be inside the data directory")
                    .to_string_lossy()
                    .into_owned();
                self.files.push((name, std::fs::read(&path).expect("cannot read the data file")));
            }
        }
        self
    }

    /// Allows SASL passwords. ZooKeeper refuses them in FIPS mode, which is its default.
    pub fn allow_digest_md5(self) -> TestServerOptions {
        if self.kind.is_apache() { self.property("zookeeper.fips-mode", "false") } else { self }
    }

    fn write_config(&self, home: &Path, port: u16) {
        let data = home.join("data");
        std::fs::create_dir_all(&data).expect("cannot create the data directory");
        let mut text = format!(
            "tickTime=2000\ndataDir={}\nclientPort={port}\nclientPortAddress=127.0.0.1\n\
             maxClientCnxns=0\nadmin.enableServer=false\n4lw.commands.whitelist=*\n\
             extendedTypesEnabled=true\n",
            data.display()
        );
        // This variable makes it possible to run any test with I/O threads enabled.
        if let (ServerKind::Ours, Ok(count)) = (self.kind, std::env::var("ZK_TEST_IO_THREADS")) {
            text.push_str(&format!("ioThreads={count}\n"));
        }
        for line in &self.config {
            text.push_str(line);
            text.push('\n');
        }
        std::fs::write(home.join("zoo.cfg"), text).expect("cannot write to the test directory");
    }

    /// Starts the server with the existing zoo.cfg in `home`.
    pub fn run_in(&self, home: &Path) -> TestProcess {
        self.run_under(home, None, StoredHandover::default())
    }

    fn run_under(
        &self,
        home: &Path,
        manager: Option<&FakeServiceManager>,
        stored: StoredHandover,
    ) -> TestProcess {
        let mut command = command(self, &home.join("zoo.cfg"), manager, stored);
        TestProcess::spawn(command.current_dir(home), &home.join("output"))
    }
}

/// A running server, which is killed on drop.
#[derive(Debug)]
pub struct TestServer {
    options: TestServerOptions,
    address: SocketAddr,
    /// This field is declared before `home`, so that the process is killed before its directory is
    /// removed.
    process: TestProcess,
    manager: Option<FakeServiceManager>,
    home: ScratchDir,
}

impl TestServer {
    /// Starts a server and waits until it is serving clients.
    pub fn start(options: TestServerOptions) -> TestServer {
        let mut server = TestServer::spawn(options, free_address());
        assert_eq!(server.wait_started(), Ok(()), "the server did not start");
        server
    }

    /// Starts a server that is expected to fail at startup, and returns its exit status and output.
    pub fn expect_startup_failure(options: TestServerOptions) -> String {
        let mut server = TestServer::spawn(options, free_address());
        let status = server.wait_started().expect_err("the server should not have started");
        format!("{status}\n{}", server.output())
    }

    /// Starts a server on `address` without waiting for it to become ready.
    pub fn spawn(options: TestServerOptions, address: SocketAddr) -> TestServer {
        let home = ScratchDir::new(if options.kind.is_apache() { "apache" } else { "ours" });
        for (path, bytes) in &options.files {
            let path = home.path().join("data").join(path);
            std::fs::create_dir_all(
                path.parent().expect("the file should have a parent directory"),
            )
            .and_then(|()| std::fs::write(&path, bytes))
            .expect("cannot write to the test directory");
        }

        options.write_config(home.path(), address.port());
        let manager = options.is_managed.then(|| FakeServiceManager::new(home.path()));
        let process = options.run_under(home.path(), manager.as_ref(), StoredHandover::default());
        TestServer { process, manager, options, address, home }
    }

    /// Appends a line to zoo.cfg. The line takes effect at the next restart.
    pub fn configure(&mut self, line: &str) {
        self.options.config.push(line.to_owned());
    }

    /// Switches to another server implementation at the next restart.
    pub fn install(&mut self, kind: ServerKind) {
        self.options.kind = kind;
    }

    /// Sets the command prefix, such as `prlimit`, for future restarts.
    pub fn wrap(&mut self, argv: &[&str]) {
        self.options.wrapper = argv.iter().copied().map(str::to_owned).collect();
    }

    /// Kills the server and restarts it with the same directory and port, without waiting for it to
    /// become ready.
    pub fn respawn(&mut self) {
        self.kill();
        self.respawn_with(self.take_handover());
    }

    fn respawn_with(&mut self, stored: StoredHandover) {
        self.options.write_config(self.home(), self.address.port());
        self.process = self.options.run_under(self.home(), self.manager.as_ref(), stored);
    }

    /// Like [`Self::respawn`], but preserves the configuration files instead of regenerating them.
    pub fn respawn_keeping_config(&mut self) {
        self.kill();
        self.process =
            self.options.run_under(self.home(), self.manager.as_ref(), self.take_handover());
    }

    /// Takes the connections and state that the stopped server stored with its service manager.
    pub fn take_handover(&self) -> StoredHandover {
        self.manager.as_ref().map(FakeServiceManager::take).unwrap_or_default()
    }

    /// Like [`Self::restart`], but has the service manager pass `stored` to the new process.
    pub fn restart_with(&mut self, stored: StoredHandover) {
        self.kill();
        self.respawn_with(stored);
        assert_eq!(self.wait_started(), Ok(()), "the server did not restart");
    }

    /// Returns whether the process is still running.
    pub fn is_running(&mut self) -> bool {
        self.process.status().is_none()
    }

    /// Kills the server, restarts it with the same directory and port, and waits until it is ready.
    pub fn restart(&mut self) {
        self.kill();
        self.restart_with(self.take_handover());
    }

    /// Returns the client address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the directory that contains zoo.cfg, the data directory and the server's output.
    pub fn home(&self) -> &Path {
        self.home.path()
    }

    pub fn pid(&self) -> u32 {
        self.process.pid()
    }

    pub fn kind(&self) -> ServerKind {
        self.options.kind
    }

    /// Returns everything that the server has printed so far.
    pub fn output(&self) -> String {
        self.process.output()
    }

    /// Waits for an output line that contains `text`, and returns the first such line.
    #[track_caller]
    pub fn wait_line(&self, text: &str) -> String {
        self.process.wait_line(text)
    }

    /// Kills the server with SIGKILL.
    pub fn kill(&mut self) {
        self.process.kill();
    }

    /// Sends a signal, such as `STOP`, `CONT` or `TERM`, to the server.
    pub fn signal(&self, name: &str) {
        self.process.signal(name);
    }

    /// Sends SIGTERM and waits for the server to exit.
    pub fn terminate(&mut self) -> ExitStatus {
        self.signal("TERM");
        self.process.wait_exit()
    }

    /// Waits until the server is serving clients. If it exits first, the error is its exit status.
    fn wait_started(&mut self) -> Result<(), ExitStatus> {
        wait::value("the server starts", || match self.process.status() {
            Some(status) => Some(Err(status)),
            None => four_letter::mode(self.address).map(|_| Ok(())),
        })
    }
}

/// Builds the command that runs a server with the configuration file `config`.
fn command(
    options: &TestServerOptions,
    config: &Path,
    manager: Option<&FakeServiceManager>,
    stored: StoredHandover,
) -> Command {
    let mut command = match options.kind {
        ServerKind::Ours | ServerKind::Previous => {
            let mut argv = Vec::from_iter(options.wrapper.iter().map(PathBuf::from));
            argv.push(match options.kind {
                ServerKind::Previous => previous_binary(),
                _ => agent_binary(),
            });
            let mut command = match manager {
                Some(manager) => manager.command(&argv[0], stored),
                None => process::command(&argv[0]),
            };
            command.args(&argv[1..]).arg("--config").arg(config);
            let flags: Vec<String> = options
                .properties
                .iter()
                .map(|(name, value)| format!("-D{name}={value}"))
                .collect();
            command.env("JVMFLAGS", flags.join(" "));
            command
        }
        ServerKind::Apache(release) => {
            let class_path = tools::class_path(release);
            let mut command = process::command(tools::tool("java"));
            command.arg(format!("-Xmx{}m", options.heap_mb));
            command.args(["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]);
            command.args(tools::class_archive(release));
            command.arg(format!("-Dlog4j2.configurationFile={}", write_log4j_config(config)));
            command.arg("-Dzookeeper.admin.enableServer=false");
            // Without this property, ZooKeeper 3.4 requires Log4j 1.
            command.arg("-Dzookeeper.jmx.log4j.disable=true");
            command
                .args(options.properties.iter().map(|(name, value)| format!("-D{name}={value}")));
            command.arg("-cp").arg(class_path);
            command.arg("org.apache.zookeeper.server.quorum.QuorumPeerMain").arg(config);
            command
        }
    };
    command.env_remove("ZK_TEST_TARGET").envs(options.environment.iter().cloned());
    command
}

/// Writes a Log4j configuration that makes ZooKeeper log at the INFO level, and returns its path.
fn write_log4j_config(config: &Path) -> String {
    const TEXT: &str = r#"<Configuration status="WARN"><Appenders><Console name="C">
<PatternLayout pattern="%d{ISO8601} %-5p [%t:%C{1}@%L] - %m%n"/></Console></Appenders>
<Loggers><Root level="INFO"><AppenderRef ref="C"/></Root></Loggers></Configuration>
"#;
    let path = config.with_file_name("log4j2.xml");
    std::fs::write(&path, TEXT).expect("cannot write to the test directory");
    path.display().to_string()
}
