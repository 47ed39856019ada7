//! Finds the server of this host that a command means, and lets `zk-agent history` read its files.

use std::net::ToSocketAddrs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use zk_config::client::DEFAULT_PORT;
use zkclient::session::hosts::ConnectString;

use crate::base::failure::{Failure, Result, exit};
use crate::base::{host, zoo_cfg};
use crate::commands::demo;
use crate::ensemble::demo_server;
use crate::session::conn::{SERVERS, addresses};
use crate::session::context::{Context, join};
use crate::session::four_letter::connect;

/// Time limit for finding out whether something listens on the default port.
const PROBE_LIMIT: Duration = Duration::from_secs(1);

/// Whose files are read.
#[derive(Clone, Debug, clap::Args)]
pub struct Source {
    /// The configuration file of the server whose history to read (default: the server in --servers
    /// that runs on this host)
    #[arg(long, visible_alias = "config", value_name = "FILE", requires = "path")]
    pub conf: Option<PathBuf>,
    /// Read the history from this data directory
    #[arg(long, value_name = "DIR", conflicts_with = "conf", requires = "path")]
    pub data_dir: Option<PathBuf>,
}

impl Source {
    fn is_named(&self) -> bool {
        self.conf.is_some() || self.data_dir.is_some()
    }

    /// Returns what the tool has printed, and its result. It shows progress and errors itself.
    pub fn read(
        &self,
        ctx: &Context<'_>,
        path: &str,
        options: &[String],
    ) -> Result<(Vec<u8>, Result<()>)> {
        let mut command = Command::new(host::agent()?);
        command.arg("history").arg(join("/", &format!("{}{path}", chroot(ctx)))).args(options);
        let conf = if self.is_named() {
            self.conf.clone()
        } else {
            match find(&ctx.target.servers) {
                Ok(Some(conf)) => Some(conf),
                not_found => demo_server::config_file(ctx).map_or(not_found, |it| Ok(Some(it)))?,
            }
        };
        for (option, value) in [("--config", &conf), ("--data-dir", &self.data_dir)] {
            command.args(value.iter().flat_map(|value| [option.as_ref(), value.as_os_str()]));
        }
        let ran = command.stdin(Stdio::null()).stderr(Stdio::inherit()).output();
        let ran = ran.map_err(|error| Failure::new(exit::FAILED, format!("zk-agent: {error}")))?;
        ctx.go_on()?;
        let result = match ran.status.code().map(|code| code as u8) {
            Some(0) => Ok(()),
            Some(code @ (exit::FAILED | exit::USAGE | exit::NO_NODE | exit::NO_AUTH)) => {
                Err(Failure::new(code, ""))
            }
            Some(_) => Err(unknown_output()),
            None => Err(Failure::new(
                exit::FAILED,
                format!(
                    "zk-agent history: {}; a past state can need twice the server's memory",
                    ran.status
                ),
            )),
        };
        Ok((ran.stdout, result))
    }
}

pub fn unknown_output() -> Failure {
    let what = "zk-agent history has an unknown output; install the version of this zkctl";
    Failure::new(exit::FAILED, what)
}

/// The chroot of the servers; empty if there is none.
pub fn chroot(ctx: &Context<'_>) -> String {
    ConnectString::parse(&ctx.target.servers).map(|it| it.chroot).unwrap_or_default()
}

/// A path of the files as a session with this chroot sees it; `None` if it is above that.
pub fn without_chroot<'p>(chroot: &str, path: &'p str) -> Option<&'p str> {
    path.strip_prefix(chroot).map(|rest| if rest.is_empty() { "/" } else { rest })
}

/// The settings on this host that have the port of one of these servers; `None` for a server without any.
fn find(servers: &str) -> Result<Option<PathBuf>> {
    let places =
        addresses(servers)?.into_iter().flat_map(|it| it.to_socket_addrs().unwrap_or_default());
    let here = places.filter(|it| it.ip().is_loopback() || host::is_here(&it.ip().to_string()));
    let here: Vec<_> = here.collect();
    let has_port =
        |conf: &Path| ports(conf).map(|ports| here.iter().any(|it| ports.contains(&it.port())));
    // A running demo holds its ports on loopback, whatever other settings name them.
    let mut demo = demo::running_configs().into_iter().filter(|conf| has_port(conf) == Ok(true));
    if let Some(conf) = demo.next().filter(|_| here.iter().all(|it| it.ip().is_loopback())) {
        return Ok(Some(conf));
    }
    let (installed, mut found) = (installed(), Vec::new());
    for conf in installed.iter().filter(|_| !here.is_empty()) {
        match has_port(conf) {
            Err(failure) if failure.exit == exit::NO_AUTH => {
                return Err(Failure::new(exit::NO_AUTH, format!("{failure}, with sudo")));
            }
            fits => found.extend(fits?.then_some(conf)),
        }
    }
    // Without `-s`, the command means this host's server even if that has closed the default port.
    if found.is_empty()
        && servers == SERVERS
        && let Some(conf) = default_tls_server(&installed)
        && connect(SERVERS, PROBE_LIMIT).is_err()
    {
        return Ok(Some(conf.clone()));
    }
    let why = match found[..] {
        [conf] => return Ok(Some(conf.clone())),
        [] if installed.is_empty() && here.iter().any(|it| it.port() == DEFAULT_PORT) => {
            return Ok(None);
        }
        [] if here.is_empty() => format!("{servers} is not this host; run this on a member, or"),
        [] => format!("no settings for {servers} were found;"),
        [one, other, ..] => {
            format!("both {} and {} have that port;", one.display(), other.display())
        }
    };
    Err(Failure::usage(format!(
        "the history is in a server's files, and {why} name the server's settings with --conf"
    )))
}

/// Returns the package's server, or else the only installed one, if it accepts only TLS.
fn default_tls_server(installed: &[PathBuf]) -> Option<&PathBuf> {
    let conf = match installed {
        [only] => only,
        all => all.iter().find(|conf| *conf == Path::new(zoo_cfg::PACKAGED))?,
    };
    let (endpoints, _) = zoo_cfg::own_endpoints(&zoo_cfg::load(conf).ok()?).ok()?;
    endpoints.tls_only().map(|_| conf)
}

/// The settings of the packages and their instances, and of a container.
fn installed() -> Vec<PathBuf> {
    let packaged = Path::new(zoo_cfg::PACKAGED);
    let beside = std::fs::read_dir(host::parent(packaged)).into_iter().flatten().flatten();
    let instances = beside
        .map(|it| it.path())
        .filter(|it| it != packaged && it.extension() == packaged.extension());
    let folder = |name, usual: &str| PathBuf::from(std::env::var_os(name).unwrap_or(usual.into()));
    let contained = [folder("ZOO_CONF_DIR", "/conf"), folder("ZOO_DATA_DIR", "/data").join("conf")];
    let contained = contained.into_iter().map(|it| it.join("zoo.cfg")).find(|it| it.exists());
    // In a folder that this user may not enter, it counts as present.
    let packaged = packaged.try_exists().unwrap_or(true).then(|| packaged.to_owned());
    packaged.into_iter().chain(instances).chain(contained).collect()
}

/// The ports for clients in these settings, those of the other members included.
fn ports(conf: &Path) -> Result<Vec<u16>> {
    let config = zoo_cfg::load(conf)?;
    let lines = zoo_cfg::server_lines(&config)?;
    let mut ports = Vec::new();
    for id in lines.servers.keys().copied().map(Some).chain([None]) {
        // Invalid ports in one instance's file must not hide the other instances.
        let endpoints = config.client_endpoints(&lines, id).unwrap_or_default();
        ports.extend(endpoints.iter().map(|place| place.port));
    }
    Ok(if ports.is_empty() { vec![DEFAULT_PORT] } else { ports })
}
