//! demo: a local ensemble for trying things out.
//!
//! Settings, data, logs and process ids are stored in one directory of the user, and reused by the
//! next `up`. The servers listen on loopback only and need neither root nor systemd.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde_json::json;
use zk_wire::status::{ServerMode, ServerStatus};

use crate::base::failure::{Failure, Result, exit};
use crate::base::host::{Process, agent, folder, free_ports, of_file, read, wait_for, write};
use crate::base::quoting::sh_quoted;
use crate::commands::tls;
use crate::ensemble::demo_server::HEADING;
use crate::output::printer::remark;
use crate::session::context::Context;
use crate::session::four_letter::{Answer, ask_plain};

/// Time limit for a clean shutdown.
const END: Duration = Duration::from_secs(20);

/// Time limit for one answer.
const ANSWER: Duration = Duration::from_secs(2);

/// The ports for TLS and the admin ports lie this far above the client ports, if those are free.
const SECURE_ABOVE: u16 = 100;
const ADMIN_ABOVE: u16 = 10_000;

/// The folder of the certificates.
const TLS: &str = "tls";

/// Starts, stops and shows an ensemble on this machine.
#[derive(Clone, Debug, clap::Subcommand)]
pub enum DemoCommand {
    /// Start the demo servers, and wait until they are ready
    Up(Up),
    /// Stop the demo servers
    Down(Down),
    /// Show the state of the demo servers
    Status(DemoDir),
    /// Print the environment variables that point zkctl at the demo; use it as eval "$(zkctl demo
    /// env)"
    Env(DemoDir),
    /// Kill a server to simulate a crash, and wait until the ensemble has a leader; demo up
    /// restarts the server
    Kill(Kill),
}

/// The directory of a demo.
#[derive(Clone, Debug, clap::Args)]
pub struct DemoDir {
    /// The demo's directory (default: zk-agent/demo in $XDG_STATE_HOME or ~/.local/state)
    #[arg(long, value_name = "DIR")]
    pub dir: Option<PathBuf>,
}

/// Starts a demo.
#[derive(Clone, Debug, clap::Args)]
pub struct Up {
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
pub struct Down {
    #[command(flatten)]
    pub dir: DemoDir,
    /// Also remove the data
    #[arg(long)]
    pub purge: bool,
}

/// Kills a server of a demo.
#[derive(Clone, Debug, clap::Args)]
pub struct Kill {
    /// The server to kill: leader, follower or a server ID
    pub server: String,
    #[command(flatten)]
    pub dir: DemoDir,
}

/// One server of a demo.
struct Node {
    id: usize,
    folder: PathBuf,
    address: String,
    /// The address for TLS.
    secure: Option<String>,
    /// The URL of its admin port.
    admin: Option<String>,
}

impl DemoDir {
    fn folder(&self) -> Result<PathBuf> {
        if let Some(dir) = &self.dir {
            return std::path::absolute(dir).map_err(|error| of_file(dir, &error));
        }
        let variable = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty());
        let state = variable("XDG_STATE_HOME").map(PathBuf::from);
        let state = state.or_else(|| Some(PathBuf::from(variable("HOME")?).join(".local/state")));
        match state {
            Some(state) => Ok(state.join("zk-agent/demo")),
            None => Err(Failure::usage("demo: $HOME is not set; give a directory with --dir")),
        }
    }

    /// The servers that are configured in the directory.
    fn nodes(&self) -> Result<Vec<Node>> {
        let top = self.folder()?;
        let mut nodes = Vec::new();
        for id in 1.. {
            let folder = top.join(id.to_string());
            let config = folder.join("zoo.cfg");
            if !config.is_file() {
                break;
            }
            let text = read(&config)?;
            let own = format!("server.{id}=");
            let client = text.lines().find_map(|line| match line.strip_prefix("clientPort=") {
                Some(port) => Some(format!("127.0.0.1:{port}")),
                None => Some(line.strip_prefix(&own)?.rsplit_once(';')?.1.to_owned()),
            });
            let address = client.ok_or_else(|| {
                let what =
                    format!("{}: no client port; remove {}", config.display(), top.display());
                Failure::new(exit::FAILED, what)
            })?;
            let port = |key| {
                text.lines()
                    .find_map(|line| line.strip_prefix(key))
                    .map(|port| format!("127.0.0.1:{port}"))
            };
            let admin = port("admin.serverPort=").map(|address| format!("http://{address}"));
            nodes.push(Node { id, folder, address, secure: port("secureClientPort="), admin });
        }
        Ok(nodes)
    }
}

/// The settings of the running servers of the demo in the usual directory.
pub fn running_configs() -> Vec<PathBuf> {
    let nodes = DemoDir { dir: None }.nodes().unwrap_or_default().into_iter();
    nodes.filter(|node| node.process().is_some()).map(|node| node.folder.join("zoo.cfg")).collect()
}

impl Node {
    fn process(&self) -> Option<Process> {
        let text = std::fs::read_to_string(self.folder.join("pid")).ok()?;
        Process::parse(&text).filter(Process::runs)
    }

    fn mode(&self) -> Option<ServerMode> {
        match ask_plain(&self.address, "srvr", ANSWER) {
            Answer::Text(text) => ServerStatus::parse(&text).mode,
            _ => None,
        }
    }

    fn start(&self, agent: &Path) -> Result<()> {
        let mut command = Command::new(agent);
        command.arg("--config").arg(self.folder.join("zoo.cfg")).env_remove("NOTIFY_SOCKET");
        // The server opens its admin socket there, which only this user and root can use.
        command.env("RUNTIME_DIRECTORY", &self.folder);
        let process = Process::start(&mut command, &self.folder.join("log"))?;
        write(&self.folder.join("pid"), &process.line())
    }

    /// The last line of the server's log, for an error.
    fn last_words(&self) -> String {
        let text = std::fs::read_to_string(self.folder.join("log")).unwrap_or_default();
        text.lines().last().unwrap_or("its log is empty").to_owned()
    }
}

/// The settings of `count` servers, each with its own ports.
fn settings(count: usize, port: u16, has_tls: bool, top: &Path) -> Result<Vec<String>> {
    let row = |above: u16| {
        (0..count as u16)
            .map(move |at| port.checked_add(above + at).filter(|_| port > 0).unwrap_or(0))
    };
    let wished: Vec<u16> = [0, SECURE_ABOVE, ADMIN_ABOVE].into_iter().flat_map(row).collect();
    let (ports, others) = free_ports(&wished, count * 2)?;
    let [clients, secure, admin] = [0, 1, 2].map(|row| &ports[row * count..]);
    let servers: Vec<String> = (0..count)
        .map(|at| {
            let (quorum, election) = (others[2 * at], others[2 * at + 1]);
            format!(
                "server.{}=127.0.0.1:{quorum}:{election}:participant;127.0.0.1:{}\n",
                at + 1,
                clients[at]
            )
        })
        .collect();
    let members = match count {
        1 => format!("clientPort={}\nclientPortAddress=127.0.0.1\n", clients[0]),
        _ => servers.concat(),
    };
    let each = (0..count).map(|at| {
        let mut text = format!(
            "{HEADING}\ndataDir={}\ntickTime=2000\ninitLimit=10\nsyncLimit=5\n\
             4lw.commands.whitelist=*\nadmin.enableServer=true\nadmin.serverPort={}\n{members}",
            top.join((at + 1).to_string()).join("data").display(),
            admin[at]
        );
        if has_tls {
            text += &format!(
                "secureClientPort={}\nsecureClientPortAddress=127.0.0.1\nsslQuorum={}\n",
                secure[at],
                count > 1
            );
            for family in ["ssl", "ssl.quorum"].iter().take(count) {
                for (store, file) in [("keyStore", "localhost"), ("trustStore", "ca")] {
                    text += &format!(
                        "{family}.{store}.location={}/{file}.pem\n",
                        top.join(TLS).display()
                    );
                }
            }
        }
        text
    });
    Ok(each.collect())
}

/// Writes the files of a new demo, or compares the options with the existing one.
fn prepare(args: &Up, top: &Path) -> Result<()> {
    let nodes = args.dir.nodes()?;
    if let Some(first) = nodes.first() {
        let tls = if first.secure.is_some() { "with" } else { "without" };
        let mismatch = format!(
            "demo: there is one already, of {} servers {tls} TLS; remove it with zkctl demo down --purge, or give another --dir",
            nodes.len()
        );
        if args.tls && first.secure.is_none() {
            return Err(Failure::usage(mismatch));
        }
        if args.servers.is_some_and(|count| usize::from(count) != nodes.len()) {
            remark(&mismatch);
        }
        return Ok(());
    }
    if args.tls {
        folder(top)?;
        tls::for_localhost(&top.join(TLS))?;
    }
    for (id, text) in
        (1..).zip(settings(args.servers.unwrap_or(3).into(), args.port, args.tls, top)?)
    {
        let here = top.join(format!("{id}"));
        folder(&here.join("data"))?;
        write(&here.join("data/myid"), &format!("{id}\n"))?;
        write(&here.join("zoo.cfg"), &text)?;
    }
    Ok(())
}

fn up(ctx: &mut Context<'_>, args: &Up) -> Result<()> {
    let (agent, top) = (agent()?, args.dir.folder()?);
    prepare(args, &top)?;
    let nodes = args.dir.nodes()?;
    for node in nodes.iter().filter(|node| node.process().is_none()) {
        node.start(&agent)?;
    }
    let limit = ctx.limit.unwrap_or(Duration::from_secs(60));
    let mut fallen = None;
    let all = wait_for(limit, || {
        fallen = nodes.iter().find(|node| node.process().is_none());
        fallen.is_some() || ctx.go_on().is_err() || nodes.iter().all(|node| node.mode().is_some())
    });
    ctx.go_on()?;
    if let Some(node) = fallen {
        let what = format!("demo: server {} has exited: {}", node.id, node.last_words());
        return Err(Failure::new(exit::FAILED, what));
    }
    if !all {
        let what = format!(
            "demo: not all servers serve after {} s; see zkctl demo status",
            limit.as_secs()
        );
        return Err(Failure::new(exit::TIMEOUT, what));
    }
    show(ctx, &nodes)?;
    if !ctx.printer.json() {
        let dir = args
            .dir
            .dir
            .as_ref()
            .map(|_| format!(" --dir {}", sh_quoted(&top.to_string_lossy())))
            .unwrap_or_default();
        eprintln!("zkctl: point zkctl at it with: eval \"$(zkctl demo env{dir})\"");
        if let Some(url) = &nodes[0].admin {
            eprintln!("zkctl: the console is at {url}/console/, the metrics at {url}/metrics");
        }
        eprintln!(
            "zkctl: stop it with: zkctl demo down{dir}; data and logs are in {}",
            top.display()
        );
    }
    Ok(())
}

fn none_yet() -> Failure {
    Failure::new(exit::NO, "demo: there is none; run zkctl demo up")
}

fn env(ctx: &mut Context<'_>, dir: &DemoDir) -> Result<()> {
    let (nodes, tls) = (dir.nodes()?, dir.folder()?.join(TLS));
    let has_tls = nodes.first().ok_or_else(none_yet)?.secure.is_some();
    let list = |of: fn(&Node) -> Option<&str>| {
        Some(nodes.iter().map(of).collect::<Option<Vec<_>>>()?.join(","))
    };
    let file = |name| has_tls.then(|| tls.join(name).display().to_string());
    let variables = [
        ("ZKCTL_SERVERS", list(|node| node.secure.as_deref().or(Some(&node.address)))),
        ("ZKCTL_ADMIN", list(|node| node.admin.as_deref())),
        ("ZKCTL_CA", file("ca.pem")),
        ("ZKCTL_CERT", file("client.pem")),
        ("ZKCTL_CONTEXT", None),
    ];
    if ctx.printer.json() {
        return ctx
            .printer
            .value(&variables.into_iter().map(|(name, value)| (name, json!(value))).collect());
    }
    variables.into_iter().try_for_each(|(name, value)| match value {
        Some(value) => ctx.printer.line(&format!("export {name}={}", sh_quoted(&value))),
        None => ctx.printer.line(&format!("unset {name}")),
    })
}

fn kill(ctx: &mut Context<'_>, args: &Kill) -> Result<()> {
    let nodes = args.dir.nodes()?;
    nodes.first().ok_or_else(none_yet)?;
    let is_meant = |node: &&Node| {
        node.id.to_string() == args.server || node.mode().is_some_and(|it| it.name() == args.server)
    };
    let process = nodes.iter().find(is_meant).and_then(Node::process).ok_or_else(|| {
        let what = format!("demo kill {}: no such server runs; give leader, follower or an id of zkctl demo status", args.server);
        Failure::new(exit::NO, what)
    })?;
    process.kill();
    let left: Vec<&Node> = nodes.iter().filter(|node| node.process().is_some()).collect();
    let has_quorum = 2 * left.len() > nodes.len();
    wait_for(ctx.limit.unwrap_or(END), || {
        let modes: Vec<ServerMode> = left.iter().filter_map(|node| node.mode()).collect();
        let is_led = modes.len() == left.len() && modes.contains(&ServerMode::Leader);
        ctx.go_on().is_err() || if has_quorum { is_led } else { modes.is_empty() }
    });
    ctx.go_on()?;
    show(ctx, &nodes)
}

fn show(ctx: &mut Context<'_>, nodes: &[Node]) -> Result<()> {
    let rows = nodes.iter().map(|node| {
        let state = match (node.process().is_some(), node.mode()) {
            (_, Some(mode)) => mode.to_string(),
            (true, None) => "does not serve".to_owned(),
            (false, None) => "down".to_owned(),
        };
        vec![json!(node.id), json!(node.address), json!(state), json!(node.folder)]
    });
    let rows = rows.collect();
    ctx.printer.rows(&["id", "client", "mode", "folder"], rows)
}

fn down(args: &Down) -> Result<()> {
    let nodes = args.dir.nodes()?;
    // Stop all at once: one by one, each would wait for the others to keep a quorum.
    std::thread::scope(|scope| {
        for process in nodes.iter().filter_map(Node::process) {
            scope.spawn(move || process.end(END));
        }
    });
    if let Some(node) = nodes.iter().find(|node| node.process().is_some()) {
        let what = format!("demo: server {} does not stop; see {}", node.id, node.folder.display());
        return Err(Failure::new(exit::FAILED, what));
    }
    if args.purge {
        // Remove only the servers' directories: the parent may contain the user's files.
        for node in &nodes {
            std::fs::remove_dir_all(&node.folder).map_err(|e| of_file(&node.folder, &e))?;
        }
        if nodes.first().is_some_and(|node| node.secure.is_some()) {
            let tls = args.dir.folder()?.join(TLS);
            std::fs::remove_dir_all(&tls).map_err(|error| of_file(&tls, &error))?;
        }
    }
    Ok(())
}

pub fn run(ctx: &mut Context<'_>, command: &DemoCommand) -> Result<()> {
    match command {
        DemoCommand::Up(args) => up(ctx, args),
        DemoCommand::Down(args) => down(args),
        DemoCommand::Env(dir) => env(ctx, dir),
        DemoCommand::Kill(args) => kill(ctx, args),
        DemoCommand::Status(dir) => {
            let nodes = dir.nodes()?;
            show(ctx, &nodes)?;
            match nodes.iter().all(|node| node.mode().is_some()) && !nodes.is_empty() {
                true => Ok(()),
                false => {
                    Err(Failure::new(exit::NO, "demo: not all servers serve; run zkctl demo up"))
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_name_all_servers_at_different_ports() {
        let all = settings(3, 0, false, Path::new("/d")).unwrap();
        assert_eq!(all.len(), 3);
        assert!(all[2].contains("dataDir=/d/3/data\n"), "{}", all[2]);
        assert_eq!(all[0].matches(":participant;127.0.0.1:").count(), 3, "{}", all[0]);
        let alone = settings(1, 0, false, Path::new("/d")).unwrap();
        assert!(alone[0].contains("clientPort=") && !alone[0].contains("server."));
    }
}
