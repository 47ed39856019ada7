//! Servers as processes: ours and Apache's, on loopback, with a directory of their own.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};

use crate::manager::{Kept, Manager};
use crate::ports::free_address;
use crate::process::{self, Process};
use crate::program::{earlier_binary, our_binary};
use crate::scratch::Scratch;
use crate::tools::{self, Release};
use crate::{four_letter, wait};

/// Which program serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Our binary.
    Ours,
    /// The one of an earlier commit, which `.ci/run build-earlier-servers` has built.
    Earlier(&'static str),
    Apache(Release),
}

impl Kind {
    /// What the tests run against: ours, or with `ZK_TEST_TARGET=apache` (or `apache38`) an Apache
    /// server, to test the tests.
    pub fn from_env() -> Kind {
        match std::env::var("ZK_TEST_TARGET").as_deref() {
            Ok("apache") => Kind::Apache(Release::Apache39),
            Ok("apache38") => Kind::Apache(Release::LATEST_38),
            _ => Kind::Ours,
        }
    }

    /// True for an Apache server.
    pub fn is_apache(self) -> bool {
        matches!(self, Kind::Apache(_))
    }
}

/// What a test wants of a server.
#[derive(Clone, Debug)]
pub struct Options {
    /// Which program.
    pub kind: Kind,
    /// Lines of zoo.cfg beyond the usual ones; later lines win.
    pub config: Vec<String>,
    /// Files to put into the data directory before the first start, by relative path.
    pub files: Vec<(String, Vec<u8>)>,
    /// JVM properties, which our binary gets as `-Dname=value` in JVMFLAGS.
    pub properties: Vec<(String, String)>,
    /// Variables of the environment.
    pub environment: Vec<(String, String)>,
    /// The JVM's heap in MiB; nothing to ours.
    pub heap_mb: u32,
    /// Whether ours has a service manager that keeps its connections over a restart.
    pub is_managed: bool,
    /// A command that executes ours in its own process, such as `prlimit`.
    pub wrapper: Vec<String>,
}

impl Options {
    /// The usual server of that kind.
    pub fn new(kind: Kind) -> Options {
        Options {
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

    /// With a service manager.
    pub fn managed(self) -> Options {
        Options { is_managed: true, ..self }
    }

    /// Adds a line of zoo.cfg.
    pub fn line(mut self, line: &str) -> Options {
        self.config.push(line.to_owned());
        self
    }

    /// Adds lines of zoo.cfg.
    pub fn lines(self, lines: &[&str]) -> Options {
        lines.iter().copied().fold(self, Options::line)
    }

    /// Adds JVM properties.
    pub fn properties(self, properties: &[(&str, &str)]) -> Options {
        properties.iter().fold(self, |options, (name, value)| options.property(name, value))
    }

    /// Adds a JVM property.
    pub fn property(mut self, name: &str, value: &str) -> Options {
        self.properties.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Puts a file into the data directory before the first start.
    pub fn file(mut self, path: &str, bytes: Vec<u8>) -> Options {
        self.files.push((path.to_owned(), bytes));
        self
    }

    /// Starts on a copy of the data directory of another server.
    pub fn data_of(mut self, other: &Server) -> Options {
        let root = other.home().join("data");
        let mut pending_dirs = vec![root.clone()];
        while let Some(dir) = pending_dirs.pop() {
            for entry in std::fs::read_dir(dir).expect("a folder") {
                let path = entry.expect("an entry").path();
                if path.is_dir() {
                    pending_dirs.push(path);
                    continue;
                }
                let name = path.strip_prefix(&root).expect("below").to_string_lossy().into_owned();
                self.files.push((name, std::fs::read(&path).expect("a file")));
            }
        }
        self
    }

    /// Allows SASL passwords. ZooKeeper refuses them in FIPS mode, which is its default.
    pub fn allow_digest_md5(self) -> Options {
        if self.kind.is_apache() { self.property("zookeeper.fips-mode", "false") } else { self }
    }

    fn write_config(&self, home: &Path, port: u16) {
        let data = home.join("data");
        std::fs::create_dir_all(&data).expect("a test can make a directory");
        let mut text = format!(
            "tickTime=2000\ndataDir={}\nclientPort={port}\nclientPortAddress=127.0.0.1\n\
             maxClientCnxns=0\nadmin.enableServer=false\n4lw.commands.whitelist=*\n\
             extendedTypesEnabled=true\n",
            data.display()
        );
        // Runs any test with network threads.
        if let (Kind::Ours, Ok(count)) = (self.kind, std::env::var("ZK_TEST_IO_THREADS")) {
            text.push_str(&format!("ioThreads={count}\n"));
        }
        for line in &self.config {
            text.push_str(line);
            text.push('\n');
        }
        std::fs::write(home.join("zoo.cfg"), text).expect("a test can write its files");
    }

    /// Starts the program on the zoo.cfg in `home`, whatever that holds.
    pub fn run_in(&self, home: &Path) -> Process {
        self.run_under(home, None, Kept::default())
    }

    fn run_under(&self, home: &Path, manager: Option<&Manager>, stored: Kept) -> Process {
        let mut command = command(self, &home.join("zoo.cfg"), manager, stored);
        Process::spawn(command.current_dir(home), &home.join("output"))
    }
}

/// A running server; stopped on drop.
#[derive(Debug)]
pub struct Server {
    options: Options,
    address: SocketAddr,
    /// Declared before `home`, so that it ends before its directory is removed.
    process: Process,
    manager: Option<Manager>,
    home: Scratch,
}

impl Server {
    /// Starts one and waits until it serves.
    pub fn start(options: Options) -> Server {
        let mut server = Server::spawn(options, free_address());
        assert_eq!(server.wait_started(), Ok(()), "the server did not start");
        server
    }

    /// The exit status and the output of a server that must refuse to start.
    pub fn refusal(options: Options) -> String {
        let mut server = Server::spawn(options, free_address());
        let status = server.wait_started().expect_err("the server should not have started");
        format!("{status}\n{}", server.output())
    }

    /// Starts one that is to listen at an address, and does not wait until it serves.
    pub fn spawn(options: Options, address: SocketAddr) -> Server {
        let home = Scratch::new(if options.kind.is_apache() { "apache" } else { "ours" });
        for (path, bytes) in &options.files {
            let path = home.path().join("data").join(path);
            std::fs::create_dir_all(path.parent().expect("a file stands in a folder"))
                .and_then(|()| std::fs::write(&path, bytes))
                .expect("a test can write its files");
        }

        options.write_config(home.path(), address.port());
        let manager = options.is_managed.then(|| Manager::new(home.path()));
        let process = options.run_under(home.path(), manager.as_ref(), Kept::default());
        Server { process, manager, options, address, home }
    }

    /// Adds a line of zoo.cfg, which counts from the next start on.
    pub fn configure(&mut self, line: &str) {
        self.options.config.push(line.to_owned());
    }

    /// Replaces its program from the next start on.
    pub fn install(&mut self, kind: Kind) {
        self.options.kind = kind;
    }

    /// Replaces [`Options::wrapper`] from the next start on.
    pub fn wrap(&mut self, argv: &[&str]) {
        self.options.wrapper = argv.iter().copied().map(str::to_owned).collect();
    }

    /// Starts it again on the same directory and port, and does not wait until it serves.
    pub fn respawn(&mut self) {
        self.kill();
        self.respawn_with(self.take_kept());
    }

    fn respawn_with(&mut self, stored: Kept) {
        self.options.write_config(self.home(), self.address.port());
        self.process = self.options.run_under(self.home(), self.manager.as_ref(), stored);
    }

    /// As [`Server::respawn`], with the files of settings as the server left them.
    pub fn respawn_as_left(&mut self) {
        self.kill();
        self.process = self.options.run_under(self.home(), self.manager.as_ref(), self.take_kept());
    }

    /// Takes what a stopped server has left with its service manager.
    pub fn take_kept(&self) -> Kept {
        self.manager.as_ref().map(Manager::take).unwrap_or_default()
    }

    /// As [`Server::restart`], with what a service manager passes.
    pub fn restart_with(&mut self, stored: Kept) {
        self.kill();
        self.respawn_with(stored);
        assert_eq!(self.wait_started(), Ok(()), "the server did not start again");
    }

    /// Whether the process is there.
    pub fn runs(&mut self) -> bool {
        self.process.status().is_none()
    }

    /// Starts it again on the same directory and port.
    pub fn restart(&mut self) {
        self.kill();
        self.restart_with(self.take_kept());
    }

    /// Where clients connect.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// The directory that holds zoo.cfg, the data and the output.
    pub fn home(&self) -> &Path {
        self.home.path()
    }

    /// Its process.
    pub fn pid(&self) -> u32 {
        self.process.pid()
    }

    /// Which program it is.
    pub fn kind(&self) -> Kind {
        self.options.kind
    }

    /// What it has printed so far.
    pub fn output(&self) -> String {
        self.process.output()
    }

    /// Waits for the first line of its output that contains this text.
    #[track_caller]
    pub fn wait_line(&self, text: &str) -> String {
        self.process.wait_line(text)
    }

    /// Ends it at once, by SIGKILL.
    pub fn kill(&mut self) {
        self.process.kill();
    }

    /// Sends its process a signal: `STOP`, `CONT`, `TERM`.
    pub fn signal(&self, name: &str) {
        self.process.signal(name);
    }

    /// Asks it to end by SIGTERM, and waits until it has.
    pub fn terminate(&mut self) -> ExitStatus {
        self.signal("TERM");
        self.process.wait_exit()
    }

    /// Waits until it serves; an error if it ends instead.
    fn wait_started(&mut self) -> Result<(), ExitStatus> {
        wait::value("the start of a server", || match self.process.status() {
            Some(status) => Some(Err(status)),
            None => four_letter::mode(self.address).map(|_| Ok(())),
        })
    }
}

/// The command that runs a server on a configuration file.
fn command(options: &Options, config: &Path, manager: Option<&Manager>, stored: Kept) -> Command {
    let mut command = match options.kind {
        Kind::Ours | Kind::Earlier(_) => {
            let mut argv = Vec::from_iter(options.wrapper.iter().map(PathBuf::from));
            argv.push(match options.kind {
                Kind::Earlier(commit) => earlier_binary(commit),
                _ => our_binary(),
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
        Kind::Apache(release) => {
            let class_path = tools::class_path(release);
            let mut command = process::command(tools::tool("java"));
            command.arg(format!("-Xmx{}m", options.heap_mb));
            command.args(["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]);
            command.args(tools::class_archive(release));
            command.arg(format!("-Dlog4j2.configurationFile={}", write_log4j_config(config)));
            command.arg("-Dzookeeper.admin.enableServer=false");
            // Without this, 3.4 needs log4j 1.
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

/// Writes settings that make an Apache server log from INFO up; returns their path.
fn write_log4j_config(config: &Path) -> String {
    const TEXT: &str = r#"<Configuration status="WARN"><Appenders><Console name="C">
<PatternLayout pattern="%d{ISO8601} %-5p [%t:%C{1}@%L] - %m%n"/></Console></Appenders>
<Loggers><Root level="INFO"><AppenderRef ref="C"/></Root></Loggers></Configuration>
"#;
    let path = config.with_file_name("log4j2.xml");
    std::fs::write(&path, TEXT).expect("a test can write its files");
    path.display().to_string()
}
