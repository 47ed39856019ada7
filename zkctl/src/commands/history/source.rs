//! Finds the server that a command refers to, and runs `zk-agent history` on its files.

use std::net::{SocketAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use zk_config::client::DEFAULT_PORT;
use zk_config::stored_data::SELECTION_RECORD;
use zkclient::session::hosts::ConnectString;

use super::remote_source;
use crate::base::failure::{CommandFailure, Result, exit, fail, fail_with, misuse};
use crate::base::{host, zoo_cfg};
use crate::commands::demo;
use crate::ensemble::demo_server;
use crate::ensemble::remote::SshArgs;
use crate::session::client_session::{DEFAULT_SERVERS, addresses};
use crate::session::context::{CommandContext, join};
use crate::session::four_letter::connect;

/// The timeout for checking whether anything is listening on the default port.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// The options that select the server whose history is read.
#[derive(Clone, Debug, clap::Args)]
pub struct HistorySource {
    /// The configuration file of the server whose history to read (default: the server in --servers
    /// that runs on this host)
    #[arg(long, visible_alias = "config", value_name = "FILE", requires = "path")]
    pub conf: Option<PathBuf>,
    /// Read the history from this data directory
    #[arg(long, value_name = "DIR", conflicts_with = "conf", requires = "path")]
    pub data_dir: Option<PathBuf>,
    #[command(flatten)]
    pub remote: SshArgs,
    /// Whether `--ssh` is only the context's default, over which a local server takes precedence.
    #[arg(skip)]
    pub is_ssh_from_context: bool,
}

impl HistorySource {
    fn is_explicit(&self) -> bool {
        self.conf.is_some() || self.data_dir.is_some()
    }

    /// Runs `zk-agent history` and returns its standard output and its result. The child process
    /// prints its own progress and error messages.
    pub fn read(
        &self,
        ctx: &CommandContext,
        path: &str,
        options: &[String],
    ) -> Result<(Vec<u8>, Result<()>)> {
        let mut arguments = vec![join("/", &format!("{}{path}", chroot(ctx)))];
        arguments.extend_from_slice(options);
        let has_explicit_ssh = self.remote.ssh.is_some() && !self.is_ssh_from_context;
        let is_remote = has_explicit_ssh || local_addresses(&ctx.target.servers)?.is_empty();
        let output = if is_remote && !self.is_explicit() {
            remote_source::run(ctx, &self.remote, &arguments)?
        } else {
            self.run_locally(ctx, &arguments)?
        };
        ctx.check_interrupt()?;

        let result = match output.status.code().map(|code| code as u8) {
            Some(0) => Ok(()),
            Some(code @ (exit::FAILED | exit::USAGE | exit::NO_NODE | exit::NO_AUTH)) => {
                fail_with(code, "")
            }
            Some(_) => Err(unexpected_output_error()),
            None => fail(format!(
                "zk-agent history: {}; rebuilding a past state can require twice the \
                     server's memory",
                output.status
            )),
        };
        Ok((output.stdout, result))
    }

    fn run_locally(&self, ctx: &CommandContext, arguments: &[String]) -> Result<Output> {
        let mut command = Command::new(host::find_agent()?);
        command.arg("history").args(arguments);
        let conf = if self.is_explicit() {
            self.conf.clone()
        } else {
            match find_config(&ctx.target.servers) {
                Ok(Some(conf)) => Some(conf),
                not_found => {
                    demo_server::config_file(ctx).map_or(not_found, |conf| Ok(Some(conf)))?
                }
            }
        };
        for (option, value) in [("--config", &conf), ("--data-dir", &self.data_dir)] {
            if let Some(value) = value {
                command.arg(option).arg(value);
            }
        }

        let output = command.stdin(Stdio::null()).stderr(Stdio::inherit()).output();
        output.map_err(|error| CommandFailure::failed(format!("zk-agent: {error}")))
    }
}

pub fn unexpected_output_error() -> CommandFailure {
    let message =
        "unexpected output from zk-agent history; install matching versions of zk-agent and zkctl";
    CommandFailure::failed(message)
}

/// Returns the chroot from the connection string, or an empty string if there is none.
pub fn chroot(ctx: &CommandContext) -> String {
    ConnectString::parse(&ctx.target.servers).map(|parsed| parsed.chroot).unwrap_or_default()
}

/// Converts a server-side path to the path that a session with this chroot sees. Returns `None` for
/// a path above the chroot.
pub fn without_chroot<'p>(chroot: &str, path: &'p str) -> Option<&'p str> {
    path.strip_prefix(chroot).map(|rest| if rest.is_empty() { "/" } else { rest })
}

/// Returns the addresses in `servers` that belong to this host.
fn local_addresses(servers: &str) -> Result<Vec<SocketAddr>> {
    let resolved = addresses(servers)?
        .into_iter()
        .flat_map(|address| address.to_socket_addrs().unwrap_or_default());
    let local = resolved.filter(|address| {
        address.ip().is_loopback() || host::is_local_host(&address.ip().to_string())
    });
    Ok(local.collect())
}

/// Finds the local configuration file whose client port matches one of `servers`. Returns `None` if
/// the server uses the default port and no configuration file is installed.
fn find_config(servers: &str) -> Result<Option<PathBuf>> {
    let local = local_addresses(servers)?;
    let has_port = |conf: &Path| {
        client_ports(conf).map(|ports| local.iter().any(|address| ports.contains(&address.port())))
    };

    // A running demo owns its loopback ports, even if other configuration files also list them.
    let mut demo = demo::running_configs().into_iter().filter(|conf| has_port(conf) == Ok(true));
    if let Some(conf) = demo.next()
        && local.iter().all(|address| address.ip().is_loopback())
    {
        return Ok(Some(conf));
    }

    let installed = installed_configs();
    let mut matching = Vec::new();
    for conf in &installed {
        match has_port(conf) {
            Ok(true) => matching.push(conf),
            Ok(false) => {}
            Err(failure) if failure.exit_code == exit::NO_AUTH => {
                return fail_with(exit::NO_AUTH, format!("{failure}, with sudo"));
            }
            Err(failure) => return Err(failure),
        }
    }

    // Without `-s`, use this host's server even if it has disabled the default plaintext port.
    if matching.is_empty()
        && servers == DEFAULT_SERVERS
        && let Some(conf) = default_tls_server(&installed)
        && connect(DEFAULT_SERVERS, PROBE_TIMEOUT).is_err()
    {
        return Ok(Some(conf.clone()));
    }

    let reason = match matching[..] {
        [conf] => return Ok(Some(conf.clone())),
        [] if installed.is_empty()
            && local.iter().any(|address| address.port() == DEFAULT_PORT) =>
        {
            return Ok(None);
        }
        [] => format!("no configuration file was found for {servers};"),
        [first, second, ..] => {
            format!("both {} and {} use that port;", first.display(), second.display())
        }
    };
    misuse(format!(
        "the history is read from a server's files, but {reason} specify the configuration file \
         with --conf"
    ))
}

/// Returns the default server's configuration file if that server accepts only TLS. The default
/// server is the one that the package installs, or else the only server on this host.
fn default_tls_server(installed: &[PathBuf]) -> Option<&PathBuf> {
    let conf = match installed {
        [only] => only,
        all => all.iter().find(|conf| *conf == Path::new(zoo_cfg::SERVICE_CONFIG))?,
    };
    let (endpoints, _) = zoo_cfg::own_endpoints(&zoo_cfg::load(conf).ok()?).ok()?;
    endpoints.tls_only().map(|_| conf)
}

/// Returns the configuration files of the packaged service, its instances and the container image.
fn installed_configs() -> Vec<PathBuf> {
    let packaged = Path::new(zoo_cfg::SERVICE_CONFIG);
    let mut configs = Vec::new();
    // If this user cannot access the directory, assume that the file exists.
    if packaged.try_exists().unwrap_or(true) {
        configs.push(packaged.to_owned());
    }
    if let Ok(entries) = std::fs::read_dir(host::parent(packaged)) {
        let paths = entries.flatten().map(|entry| entry.path());
        let others = paths.filter(|path| path != packaged);
        configs.extend(others.filter(|path| path.extension() == packaged.extension()));
    }

    let env_path =
        |name, default: &str| PathBuf::from(std::env::var_os(name).unwrap_or(default.into()));
    let conf_dir = env_path("ZOO_CONF_DIR", "/conf");
    let data_dir = env_path("ZOO_DATA_DIR", "/data");
    let selected_dir = std::env::var_os("ZOOCFGDIR").map_or(conf_dir.clone(), PathBuf::from);
    let selected =
        [data_dir.join(SELECTION_RECORD), selected_dir.join(env_path("ZOOCFG", "zoo.cfg"))];
    let defaults = [conf_dir.join("zoo.cfg"), data_dir.join("conf/zoo.cfg")];
    let used = selected.into_iter().find(|path| was_selected(path));
    configs.extend(used.or_else(|| defaults.into_iter().find(|path| path.exists())));
    configs
}

/// Returns whether a container has accepted `conf` as the file that its variables select.
fn was_selected(conf: &Path) -> bool {
    let Ok(config) = zoo_cfg::load(conf) else { return false };
    matches!(config.data_dir(), Ok(Some(data)) if data.join(SELECTION_RECORD).exists())
}

/// Returns all client ports in a configuration file, including the ports of other members.
fn client_ports(conf: &Path) -> Result<Vec<u16>> {
    let config = zoo_cfg::load(conf)?;
    let lines = zoo_cfg::server_lines(&config)?;
    let mut ports = Vec::new();
    for id in lines.servers.keys().copied().map(Some).chain([None]) {
        // Invalid ports in one instance's file must not hide the other instances.
        let endpoints = config.client_endpoints(&lines, id).unwrap_or_default();
        ports.extend(endpoints.iter().map(|endpoint| endpoint.port));
    }
    Ok(if ports.is_empty() { vec![DEFAULT_PORT] } else { ports })
}
