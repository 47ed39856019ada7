//! The `demo` commands, which run a local ensemble for experiments.
//!
//! The configuration, data, logs and process IDs are stored in one per-user directory, which the
//! next `demo up` reuses. The servers listen only on loopback and need neither root nor systemd.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};
use zk_config::DEMO_HEADING;
use zk_status::ServerMode;

use crate::base::failure::{CommandFailure, Result, exit, fail, fail_with, misuse, refuse};
use crate::base::host::{
    DetachedProcess, create_dir, file_failure, find_agent, free_ports, read, wait_for, write,
};
use crate::base::quoting::sh_quoted;
use crate::commands::tls;
use crate::ensemble::member_probe::WAITING_FOR_QUORUM;
use crate::output::printer::print_notice;
use crate::session::context::CommandContext;
use crate::session::four_letter::{Endpoint, ask_uninterrupted};
use crate::session::server_condition::classify;

/// How long to wait for a server to shut down cleanly.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(20);

/// How long to wait for a server to respond to `srvr`.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The preferred TLS and admin ports are at these offsets from a server's client port.
const TLS_PORT_OFFSET: u16 = 100;
const ADMIN_PORT_OFFSET: u16 = 10_000;

/// The subdirectory that contains the certificates.
const TLS_DIR: &str = "tls";

/// Manages a demo ensemble on this machine.
#[derive(Clone, Debug, clap::Subcommand)]
pub enum DemoCommand {
    /// Start the demo servers, and wait until they are ready
    Up(DemoUpArgs),
    /// Stop the demo servers
    Down(DemoDownArgs),
    /// Show the state of the demo servers
    Status(DemoDir),
    /// Print the environment variables that point zkctl at the demo; use it as eval "$(zkctl demo
    /// env)"
    Env(DemoDir),
    /// Kill a server to simulate a crash, and wait until the ensemble has a leader; demo up
    /// restarts the server
    Kill(DemoKillArgs),
}

/// The option that selects the demo's directory.
#[derive(Clone, Debug, clap::Args)]
pub struct DemoDir {
    /// The demo's directory (default: zk-agent/demo in $XDG_STATE_HOME or ~/.local/state)
    #[arg(long, value_name = "DIR")]
    pub dir: Option<PathBuf>,
}

/// Starts a demo.
#[derive(Clone, Debug, clap::Args)]
pub struct DemoUpArgs {
    #[command(flatten)]
    pub dir: DemoDir,
    /// The number of servers in a new demo (default: 3)
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=9))]
    pub servers: Option<u16>,
    /// Set up a new demo with TLS, both between the servers and on a second client port
    #[arg(long)]
    pub tls: bool,
    /// The first client port of a new demo. If a port is in use, a free one is chosen instead
    #[arg(long, value_name = "PORT", default_value_t = 2181)]
    pub port: u16,
}

/// Stops a demo.
#[derive(Clone, Debug, clap::Args)]
pub struct DemoDownArgs {
    #[command(flatten)]
    pub dir: DemoDir,
    /// Also remove the data
    #[arg(long)]
    pub purge: bool,
}

/// Kills a demo server.
#[derive(Clone, Debug, clap::Args)]
pub struct DemoKillArgs {
    /// The server to kill: leader, follower or a server ID
    pub server: String,
    #[command(flatten)]
    pub dir: DemoDir,
}

/// The directory and addresses of one demo server.
struct DemoServer {
    id: usize,
    dir: PathBuf,
    address: String,
    /// The address of the TLS client port.
    tls_address: Option<String>,
    /// The URL of the admin port.
    admin: Option<String>,
}

impl DemoDir {
    fn path(&self) -> Result<PathBuf> {
        if let Some(dir) = &self.dir {
            return std::path::absolute(dir).map_err(|error| file_failure(dir, &error));
        }
        let variable = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty());
        let state = variable("XDG_STATE_HOME").map(PathBuf::from);
        let state = state.or_else(|| Some(PathBuf::from(variable("HOME")?).join(".local/state")));
        match state {
            Some(state) => Ok(state.join("zk-agent/demo")),
            None => misuse("demo: $HOME is not set; specify a directory with --dir"),
        }
    }

    /// Returns the servers that are configured in this directory.
    fn servers(&self) -> Result<Vec<DemoServer>> {
        let root = self.path()?;
        let mut servers = Vec::new();
        for id in 1.. {
            let dir = root.join(id.to_string());
            let config = dir.join("zoo.cfg");
            if !config.is_file() {
                break;
            }

            let text = read(&config)?;
            let own_prefix = format!("server.{id}=");
            let client = text.lines().find_map(|line| match line.strip_prefix("clientPort=") {
                Some(port) => Some(format!("127.0.0.1:{port}")),
                None => Some(line.strip_prefix(&own_prefix)?.rsplit_once(';')?.1.to_owned()),
            });
            let Some(address) = client else {
                return fail(format!(
                    "{}: no client port is configured; remove {} to start over",
                    config.display(),
                    root.display()
                ));
            };
            let port = |key| {
                let port = text.lines().find_map(|line| line.strip_prefix(key))?;
                Some(format!("127.0.0.1:{port}"))
            };
            let admin = port("admin.serverPort=").map(|address| format!("http://{address}"));
            let tls_address = port("secureClientPort=");
            servers.push(DemoServer { id, dir, address, tls_address, admin });
        }
        Ok(servers)
    }
}

/// Returns the configuration files of the running servers in the default demo directory.
pub fn running_configs() -> Vec<PathBuf> {
    let servers = DemoDir { dir: None }.servers().unwrap_or_default().into_iter();
    let running = servers.filter(|server| server.process().is_some());
    running.map(|server| server.dir.join("zoo.cfg")).collect()
}

impl DemoServer {
    fn process(&self) -> Option<DetachedProcess> {
        let text = std::fs::read_to_string(self.dir.join("pid")).ok()?;
        DetachedProcess::parse(&text).filter(DetachedProcess::is_running)
    }

    fn mode(&self) -> Option<ServerMode> {
        let endpoint = Endpoint::plain(&self.address, RESPONSE_TIMEOUT);
        let (_, status) = classify(&ask_uninterrupted(&endpoint, "srvr"));
        status.mode
    }

    fn start(&self, agent: &Path) -> Result<()> {
        let mut command = Command::new(agent);
        command.arg("--config").arg(self.dir.join("zoo.cfg")).env_remove("NOTIFY_SOCKET");
        // The server creates its admin socket in this directory. Only this user and root can use
        // it.
        command.env("RUNTIME_DIRECTORY", &self.dir);
        let process = DetachedProcess::start(&mut command, &self.dir.join("log"))?;
        write(&self.dir.join("pid"), &process.pid_file_line())
    }

    /// Returns the last line of the server's log, for use in an error message.
    fn last_log_line(&self) -> String {
        let text = std::fs::read_to_string(self.dir.join("log")).unwrap_or_default();
        text.lines().last().unwrap_or("its log is empty").to_owned()
    }
}

/// Allocates ports for `count` servers and returns the contents of their configuration files.
fn generate_configs(count: usize, port: u16, has_tls: bool, root: &Path) -> Result<Vec<String>> {
    // Port 0 stands for any free port.
    let mut preferred = Vec::new();
    for offset in [0, TLS_PORT_OFFSET, ADMIN_PORT_OFFSET] {
        for index in 0..count as u16 {
            let candidate = port.checked_add(offset + index).unwrap_or(0);
            preferred.push(if port == 0 { 0 } else { candidate });
        }
    }
    let (ports, peer_ports) = free_ports(&preferred, count * 2)?;
    let [clients, secure, admin] = [0, 1, 2].map(|row| &ports[row * count..]);

    let servers: Vec<String> = (0..count)
        .map(|index| {
            let quorum = peer_ports[2 * index];
            let election = peer_ports[2 * index + 1];
            format!(
                "server.{}=127.0.0.1:{quorum}:{election}:participant;127.0.0.1:{}\n",
                index + 1,
                clients[index]
            )
        })
        .collect();
    let members = match count {
        1 => format!("clientPort={}\nclientPortAddress=127.0.0.1\n", clients[0]),
        _ => servers.concat(),
    };

    let configs = (0..count).map(|index| {
        let mut text = format!(
            "{DEMO_HEADING}\ndataDir={}\ntickTime=2000\ninitLimit=10\nsyncLimit=5\n\
             4lw.commands.whitelist=*\nadmin.enableServer=true\nadmin.serverPort={}\n{members}",
            root.join((index + 1).to_string()).join("data").display(),
            admin[index]
        );
        if has_tls {
            text += &format!(
                "secureClientPort={}\nsecureClientPortAddress=127.0.0.1\nsslQuorum={}\n",
                secure[index],
                count > 1
            );
            let families: &[&str] = if count > 1 { &["ssl", "ssl.quorum"] } else { &["ssl"] };
            for family in families {
                for (store, file) in [("keyStore", "localhost"), ("trustStore", "ca")] {
                    let path = root.join(TLS_DIR).join(file);
                    text += &format!("{family}.{store}.location={}.pem\n", path.display());
                }
            }
        }
        text
    });
    Ok(configs.collect())
}

/// Creates the files for a new demo. If a demo already exists, checks that it matches the options.
fn prepare(args: &DemoUpArgs, root: &Path) -> Result<()> {
    let servers = args.dir.servers()?;
    if let Some(first) = servers.first() {
        let tls = if first.tls_address.is_some() { "with" } else { "without" };
        let mismatch = format!(
            "demo: a demo of {} servers {tls} TLS already exists; remove it with zkctl demo down \
             --purge, or use another --dir",
            servers.len()
        );
        if args.tls && first.tls_address.is_none() {
            return misuse(mismatch);
        }
        if args.servers.is_some_and(|count| usize::from(count) != servers.len()) {
            print_notice(&mismatch);
        }
        return Ok(());
    }

    if args.tls {
        create_dir(root)?;
        tls::for_localhost(&root.join(TLS_DIR))?;
    }
    let configs = generate_configs(args.servers.unwrap_or(3).into(), args.port, args.tls, root)?;
    for (id, text) in (1..).zip(configs) {
        let server_dir = root.join(format!("{id}"));
        create_dir(&server_dir.join("data"))?;
        write(&server_dir.join("data/myid"), &format!("{id}\n"))?;
        write(&server_dir.join("zoo.cfg"), &text)?;
    }
    Ok(())
}

fn up(ctx: &mut CommandContext, args: &DemoUpArgs) -> Result<()> {
    let agent = find_agent()?;
    let root = args.dir.path()?;
    prepare(args, &root)?;
    let servers = args.dir.servers()?;
    for server in servers.iter().filter(|server| server.process().is_none()) {
        server.start(&agent)?;
    }

    let limit = ctx.limit.unwrap_or(Duration::from_secs(60));
    let mut exited = None;
    let is_ready = wait_for(limit, || {
        exited = servers.iter().find(|server| server.process().is_none());
        exited.is_some()
            || ctx.check_interrupt().is_err()
            || servers.iter().all(|server| server.mode().is_some())
    });
    ctx.check_interrupt()?;

    if let Some(server) = exited {
        return fail(format!("demo: server {} has exited: {}", server.id, server.last_log_line()));
    }
    if !is_ready {
        let message = format!(
            "demo: some servers are still not ready after {} s; see zkctl demo status",
            limit.as_secs()
        );
        return fail_with(exit::TIMEOUT, message);
    }

    show(ctx, &servers)?;
    if !ctx.printer.is_json() {
        let dir = if args.dir.dir.is_some() {
            format!(" --dir {}", sh_quoted(&root.to_string_lossy()))
        } else {
            String::new()
        };
        eprintln!("zkctl: to connect to the demo, run: eval \"$(zkctl demo env{dir})\"");
        if let Some(url) = &servers[0].admin {
            eprintln!(
                "zkctl: the console is at {url}/console/ and the metrics are at {url}/metrics"
            );
        }
        eprintln!(
            "zkctl: stop the demo with: zkctl demo down{dir}; data and logs are in {}",
            root.display()
        );
    }
    Ok(())
}

fn no_demo_error() -> CommandFailure {
    CommandFailure::new(exit::CHECK_FAILED, "demo: no demo exists; run zkctl demo up")
}

fn env(ctx: &mut CommandContext, dir: &DemoDir) -> Result<()> {
    let servers = dir.servers()?;
    let tls = dir.path()?.join(TLS_DIR);
    let has_tls = servers.first().ok_or_else(no_demo_error)?.tls_address.is_some();
    let list = |field: fn(&DemoServer) -> Option<&str>| {
        Some(servers.iter().map(field).collect::<Option<Vec<_>>>()?.join(","))
    };
    let file = |name| has_tls.then(|| tls.join(name).display().to_string());
    let variables = [
        ("ZKCTL_SERVERS", list(|server| server.tls_address.as_deref().or(Some(&server.address)))),
        ("ZKCTL_ADMIN", list(|server| server.admin.as_deref())),
        ("ZKCTL_CA", file("ca.pem")),
        ("ZKCTL_CERT", file("client.pem")),
        ("ZKCTL_CONTEXT", None),
    ];

    if ctx.printer.is_json() {
        return ctx.printer.value(&Value::from_iter(variables));
    }
    for (name, value) in variables {
        match value {
            Some(value) => ctx.printer.line(&format!("export {name}={}", sh_quoted(&value)))?,
            None => ctx.printer.line(&format!("unset {name}"))?,
        }
    }
    Ok(())
}

fn kill(ctx: &mut CommandContext, args: &DemoKillArgs) -> Result<()> {
    let servers = args.dir.servers()?;
    if servers.is_empty() {
        return Err(no_demo_error());
    }

    let is_target = |server: &&DemoServer| {
        server.id.to_string() == args.server
            || server.mode().is_some_and(|mode| mode.name() == args.server)
    };
    let Some(process) = servers.iter().find(is_target).and_then(DemoServer::process) else {
        return refuse(format!(
            "demo kill {}: no such server is running; specify leader, follower or an ID from \
             zkctl demo status",
            args.server
        ));
    };
    process.kill();

    let running: Vec<&DemoServer> =
        servers.iter().filter(|server| server.process().is_some()).collect();
    let has_quorum = 2 * running.len() > servers.len();
    wait_for(ctx.limit.unwrap_or(SHUTDOWN_TIMEOUT), || {
        let modes: Vec<ServerMode> = running.iter().filter_map(|server| server.mode()).collect();
        let has_leader = modes.len() == running.len() && modes.contains(&ServerMode::Leader);
        let has_settled = if has_quorum { has_leader } else { modes.is_empty() };
        ctx.check_interrupt().is_err() || has_settled
    });
    ctx.check_interrupt()?;
    show(ctx, &servers)
}

fn show(ctx: &mut CommandContext, servers: &[DemoServer]) -> Result<()> {
    let rows = servers.iter().map(|server| {
        let state = match (server.process().is_some(), server.mode()) {
            (_, Some(mode)) => mode.to_string(),
            (true, None) => WAITING_FOR_QUORUM.to_owned(),
            (false, None) => "down".to_owned(),
        };
        vec![json!(server.id), json!(server.address), json!(state), json!(server.dir)]
    });
    ctx.printer.rows(&["id", "client", "mode", "directory"], rows.collect())
}

fn down(args: &DemoDownArgs) -> Result<()> {
    let servers = args.dir.servers()?;
    // Stop the servers in parallel. Otherwise, each one would wait in order to preserve the quorum.
    std::thread::scope(|scope| {
        for process in servers.iter().filter_map(DemoServer::process) {
            scope.spawn(move || process.terminate(SHUTDOWN_TIMEOUT));
        }
    });
    if let Some(server) = servers.iter().find(|server| server.process().is_some()) {
        let message =
            format!("demo: server {} did not stop; see {}", server.id, server.dir.display());
        return fail(message);
    }

    if args.purge {
        // Remove only the servers' directories, because their parent may contain the user's files.
        for server in &servers {
            std::fs::remove_dir_all(&server.dir)
                .map_err(|error| file_failure(&server.dir, &error))?;
        }
        if servers.first().is_some_and(|server| server.tls_address.is_some()) {
            let tls = args.dir.path()?.join(TLS_DIR);
            std::fs::remove_dir_all(&tls).map_err(|error| file_failure(&tls, &error))?;
        }
    }
    Ok(())
}

pub fn run(ctx: &mut CommandContext, command: &DemoCommand) -> Result<()> {
    match command {
        DemoCommand::Up(args) => up(ctx, args),
        DemoCommand::Down(args) => down(args),
        DemoCommand::Env(dir) => env(ctx, dir),
        DemoCommand::Kill(args) => kill(ctx, args),
        DemoCommand::Status(dir) => {
            let servers = dir.servers()?;
            show(ctx, &servers)?;
            if servers.is_empty() || servers.iter().any(|server| server.mode().is_none()) {
                return refuse("demo: not all servers are ready; run zkctl demo up");
            }
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_name_all_servers_at_different_ports() {
        let all = generate_configs(3, 0, false, Path::new("/d")).unwrap();
        assert_eq!(all.len(), 3);
        assert!(all[2].contains("dataDir=/d/3/data\n"), "{}", all[2]);
        assert_eq!(all[0].matches(":participant;127.0.0.1:").count(), 3, "{}", all[0]);
        let alone = generate_configs(1, 0, false, Path::new("/d")).unwrap();
        assert!(alone[0].contains("clientPort=") && !alone[0].contains("server."));
    }
}
