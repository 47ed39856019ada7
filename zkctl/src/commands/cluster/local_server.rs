//! Inspects the local server's configuration, data and process without changing them.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde_json::Value;
use zk_config::client::ClientEndpoints;
pub use zk_config::hosts::is_wildcard;
use zk_config::packaged_unit::default_admin_socket;
use zk_config::servers::ConfiguredMembership;
use zk_config::tls_stores::{MemberNameCheck, member_name_check};
use zk_config::{ServerConfig, membership, names};
use zk_status::ServerMode;
use zk_status::markers::ERROR_PREFIX;
use zk_wire::Zxid;
use zk_wire::ensemble::{Ensemble, HostPort};
use zk_wire::properties::PropertiesDocument;

use super::args::LocalServerArgs;
use crate::base::failure::{CommandFailure, Result, exit, fail, fail_with, refuse};
use crate::base::{host, zoo_cfg};
use crate::ensemble::admin::{AdminClient, EnsembleReport};
use crate::ensemble::client_addresses::join_host_port;
use crate::ensemble::member_probe::{MemberProber, ServerFault, ServingState};
use crate::ensemble::servers::request_timeout;
use crate::ensemble::tls_stores;
use crate::session::client_session::DEFAULT_SERVERS;
use crate::session::context::CommandContext;
use crate::session::four_letter::{Endpoint, ask_uninterrupted};

/// How long to wait for the server to answer `srvr`.
const REPLY_TIMEOUT: Duration = Duration::from_secs(3);

/// The configuration and identity of the server on this host.
pub struct LocalServerConfig<'a> {
    pub args: &'a LocalServerArgs,
    /// The configuration file in editable form.
    pub settings: PropertiesDocument,
    /// The configuration as the server interprets it.
    pub config: ServerConfig,
    pub endpoints: ClientEndpoints,
    pub data_dir: PathBuf,
    /// The configured membership, or `None` for a standalone server.
    pub membership: Option<Ensemble>,
    /// The server ID from `myid`, or else from the only `server.N` line that matches this host.
    pub id: Option<i64>,
    /// A client for the admin socket, if the socket's path is known.
    pub socket: Option<AdminClient>,
}

/// The state of the running server.
pub struct LiveServerState {
    pub is_member: bool,
    pub is_serving: bool,
    /// The reason why the server's data cannot be trusted, if any.
    pub data_problem: Option<String>,
}

/// A summary of the contents of a data directory or backup.
#[derive(Clone, Debug, Default)]
pub struct StoredDataSummary {
    pub zxid: Zxid,
    /// The timestamp of the newest transaction.
    pub time_ms: i64,
    /// The number of znodes that clients created. The server uses the same count to decide whether
    /// it joins as an empty member.
    pub znodes: i64,
    /// The number of znodes that a recovery would keep, which excludes ephemeral znodes.
    pub recoverable_znodes: i64,
    /// A warning about files that are missing from the backup directory.
    pub warning: Option<String>,
    /// The highest epoch that this host has seen, including in data that was set aside.
    pub epoch: i64,
    /// The last active membership that this host recorded.
    pub members: Option<Ensemble>,
    /// The ensemble ID, which is available once all voters have stored it.
    pub ensemble: Option<String>,
}

impl StoredDataSummary {
    /// Returns whether the data has no client znodes and has never been part of an ensemble.
    pub fn is_unused(&self) -> bool {
        self.znodes == 0 && self.zxid.epoch() == 0
    }

    /// Parses the JSON output of `zk-agent recover`.
    pub fn from_json(json: &Value) -> Option<StoredDataSummary> {
        let members = json["members"].as_str().map(zoo_cfg::parse_members);
        Some(StoredDataSummary {
            zxid: Zxid::from_hex(json["zxid"].as_str()?)?,
            time_ms: json["time_ms"].as_i64()?,
            znodes: json["found_znodes"].as_i64()?,
            recoverable_znodes: json["znodes"].as_i64()?,
            warning: json["warning"].as_str().map(str::to_owned),
            epoch: json["epoch"].as_i64()?,
            members: members.transpose().ok()?.flatten(),
            ensemble: json["ensemble"].as_str().map(str::to_owned),
        })
    }
}

/// Returns how long a cluster command waits for a server.
pub fn wait_timeout(ctx: &CommandContext) -> Duration {
    ctx.limit.unwrap_or(Duration::from_secs(60))
}

pub fn is_loopback(host: &str) -> bool {
    host == "localhost" || host.parse().is_ok_and(|ip: std::net::IpAddr| ip.is_loopback())
}

impl<'a> LocalServerConfig<'a> {
    /// Reads the configuration file and `myid`. Either file may be missing.
    pub fn read(ctx: &CommandContext, args: &'a LocalServerArgs) -> Result<Self> {
        let conf = &args.conf;
        let exists = conf.try_exists().map_err(|error| host::file_failure(conf, &error))?;
        let settings = if exists { zoo_cfg::read(conf)? } else { PropertiesDocument::default() };
        let config = ServerConfig::of_document(conf, &settings);
        // A configuration copied from another member may refer to a dynamic configuration file that
        // exists only on that host.
        let lacks_dynamic_file = settings.value(zoo_cfg::DYNAMIC_CONFIG_FILE).is_some()
            && zoo_cfg::dynamic_file(&config).is_none();
        let lines = if lacks_dynamic_file {
            ConfiguredMembership::default()
        } else {
            zoo_cfg::server_lines(&config)?
        };

        let data_dir = resolve_data_dir(&config, args)?;
        // Tolerate a membership that the server would reject, because the command may fix it.
        let (membership, id) = if membership::is_ensemble(config.values(), &lines).unwrap_or(true) {
            (zoo_cfg::validate_members(lines.clone())?, zoo_cfg::member_id(Some(&data_dir), &lines))
        } else {
            (None, zoo_cfg::stored_id(&data_dir))
        };
        let endpoints = config.client_endpoints(&lines, id)?;
        let socket = socket(ctx, &settings, conf);
        Ok(Self { args, settings, config, endpoints, data_dir, membership, id, socket })
    }

    /// Returns the address of the plaintext client port.
    pub fn plain_port(&self) -> Option<HostPort> {
        self.endpoints.plain.clone()
    }

    /// Returns the TLS client port.
    pub fn secure_port(&self) -> Option<u16> {
        self.endpoints.secure.as_ref().map(|endpoint| endpoint.port)
    }

    /// Returns `false` if clients must use TLS, in which case no command opens a plaintext port.
    pub fn allows_plaintext(&self) -> bool {
        self.endpoints.tls_only().is_none()
    }

    /// Returns whether members with this configuration accept only peers in their membership.
    pub fn checks_names(&self) -> bool {
        let settings = &self.settings;
        let requires_name =
            member_name_check(self.config.values()) == Ok(MemberNameCheck::Required);
        let principal = settings.value("quorum.auth.kerberos.servicePrincipal").unwrap_or_default();
        (settings.is_on("sslQuorum") && requires_name)
            || (settings.is_on("quorum.auth.enableSasl") && principal.contains("_HOST"))
    }

    /// Creates a prober for the servers in `membership`, assuming that they use the same client
    /// ports and CA as this server.
    pub fn prober(&self, ctx: &CommandContext, membership: &Ensemble) -> Result<MemberProber> {
        let mut prober = MemberProber::new(ctx)?;
        let mut port = self.plain_port().map(|endpoint| endpoint.port);
        if !self.allows_plaintext() || ctx.target.tls().is_some() {
            port = self.secure_port().or(port);
            if ctx.target.tls().is_none()
                && let Some(tls) = tls_stores::client_tls(&self.config)?
            {
                prober = prober.with_tls(tls)?;
            }
        }
        Ok(match (port, membership.servers.values().next()) {
            (Some(port), Some(first)) if ctx.target.servers == DEFAULT_SERVERS => {
                prober.with_candidates(&[join_host_port(&first.addresses[0].host, port)])
            }
            _ => prober,
        })
    }

    /// Fetches the server's status from its admin socket. Returns `None` if that fails.
    pub fn report(&self) -> Option<EnsembleReport> {
        self.socket.as_ref()?.report().ok()?
    }

    /// Returns the active membership that the server reports, falling back to the possibly outdated
    /// membership in the configuration file.
    pub fn active_membership(&self) -> Option<Ensemble> {
        self.report().and_then(|report| report.membership).or_else(|| self.membership.clone())
    }

    /// Returns the server's current state, or `None` if it does not answer.
    pub fn running(&self) -> Option<LiveServerState> {
        if let Some(EnsembleReport { membership, is_serving, data_problem, .. }) = self.report() {
            let is_member = membership.is_some();
            return Some(LiveServerState { is_member, is_serving, data_problem });
        }

        let HostPort { host, port } = self.plain_port()?;
        let host = if is_wildcard(&host) { "localhost" } else { &host };
        let endpoint = Endpoint::plain(&join_host_port(host, port), REPLY_TIMEOUT);
        let state = ServingState::from_response(&ask_uninterrupted(&endpoint, "srvr"));
        let (is_member, is_serving, data_problem) = match state {
            ServingState::Serving { mode, .. } => (mode != ServerMode::Standalone, true, None),
            ServingState::Faulty(ServerFault::Unhealthy(problem)) => (true, false, Some(problem)),
            ServingState::Faulty(_) => (true, false, None),
            ServingState::Unreachable(_) => return None,
        };
        Some(LiveServerState { is_member, is_serving, data_problem })
    }

    pub fn serves_as_member(&self) -> bool {
        self.running().is_some_and(|state| state.is_member && state.is_serving)
    }

    /// Waits until the server is serving, and returns `false` if `limit` passes first. Fails if the
    /// server reports a problem with its data.
    pub fn wait(&self, limit: Duration) -> Result<bool> {
        let mut last = None;
        let has_settled = host::wait_for(limit, || {
            last = self.running().filter(|state| state.is_member == self.membership.is_some());
            last.as_ref().is_some_and(|state| state.is_serving || state.data_problem.is_some())
        });
        match last.and_then(|state| state.data_problem) {
            Some(data_problem) => refuse(format!("the server is unhealthy: {data_problem}")),
            None => Ok(has_settled),
        }
    }

    /// Waits until the server is serving, and fails if the command's timeout passes first.
    pub fn wait_until_serving(&self, ctx: &CommandContext) -> Result<()> {
        if self.wait(wait_timeout(ctx))? {
            return Ok(());
        }
        let message = "the server has started but is not serving yet; check its log (journalctl \
                       -u zk-agent), then run the same command again";
        fail_with(exit::TIMEOUT, message)
    }

    /// Runs a `zk-agent` subcommand on the server's files, and returns its standard output.
    pub fn run_agent_command(&self, name: &str, options: &[OsString]) -> Result<String> {
        let mut command = Command::new(host::find_agent()?);
        let conf = if self.args.conf.exists() { &self.args.conf } else { Path::new("/dev/null") };
        command.arg(name).args(options).arg("--config").arg(conf);
        if self.settings.value(names::DATA_DIR).is_none() {
            command.arg(format!("-DdataDir={}", self.data_dir.display()));
        }

        let output = host::run(&mut command)?;
        let reason = output.stderr.trim_start_matches(ERROR_PREFIX);
        match output.code {
            0 => Ok(output.stdout),
            code => fail(format!("{reason} (zk-agent: exit code {code})")),
        }
    }

    /// Summarizes the stored data with a dry run of `zk-agent recover`, passing it `options`. This
    /// also works while the server is running.
    pub fn summarize_data(&self, options: &[OsString]) -> Result<StoredDataSummary> {
        let options = [options, &["--dry-run".into(), "--json".into()]].concat();
        let out = self.run_agent_command("recover", &options)?;
        let json = serde_json::from_str(&out).unwrap_or_default();
        let message = "cannot parse the output of zk-agent recover; install the same version of \
                       zk-agent and zkctl";
        StoredDataSummary::from_json(&json).ok_or_else(|| CommandFailure::failed(message))
    }

    /// Returns whether `dataLogDir` was set after the first start of a server that has no znodes.
    /// Such a server cannot start until its files are set aside.
    ///
    /// An empty log directory proves nothing, because its disk may be unmounted. The complete log
    /// must be readable in `dataDir`.
    pub fn is_unused_with_new_log_dir(&self) -> Result<bool> {
        let log_dir = self.settings.path(names::DATA_LOG_DIR);
        if self.membership.is_some()
            || !log_dir.is_some_and(|dir| holds_no_data(Path::new(&dir)))
            || self.summarize_data(&[]).is_ok()
        {
            return Ok(false);
        }
        let mut settings = self.settings.clone();
        settings.remove(|key| key == names::DATA_LOG_DIR);
        let trial = tempfile::NamedTempFile::new()?;
        std::fs::write(&trial, settings.bytes())?;
        let mut command = Command::new(host::find_agent()?);
        command.args(["recover", "--dry-run", "--json", "--config"]).arg(trial.path());
        let json = serde_json::from_str(&host::run(&mut command)?.stdout).unwrap_or_default();
        Ok(StoredDataSummary::from_json(&json).is_some_and(|stored| stored.is_unused()))
    }

    /// Summarizes the server's own data. Unreadable data is treated as empty if `will_discard` is
    /// set.
    pub fn own_data(&self, will_discard: bool) -> Result<StoredDataSummary> {
        match self.summarize_data(&[]) {
            Err(_) if will_discard || self.args.dry_run || !self.data_dir.exists() => {
                Ok(StoredDataSummary::default())
            }
            stored => stored.map_err(|failure| {
                failure
                    .with_context("this host's data cannot be read; to discard it, add --set-aside")
            }),
        }
    }
}

/// Returns whether a directory tree is readable and contains only empty files, such as locks.
fn holds_no_data(dir: &Path) -> bool {
    let is_empty = |entry: std::fs::DirEntry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => holds_no_data(&entry.path()),
        Ok(metadata) => metadata.len() == 0,
        Err(_) => false,
    };
    dir.read_dir().is_ok_and(|mut entries| entries.all(|entry| entry.is_ok_and(is_empty)))
}

fn resolve_data_dir(config: &ServerConfig, args: &LocalServerArgs) -> Result<PathBuf> {
    let Some(data_dir) = config.data_dir()? else {
        return std::path::absolute(&args.data_dir)
            .map_err(|error| host::file_failure(&args.data_dir, &error));
    };
    if data_dir.is_relative() && !data_dir.is_dir() {
        return fail(format!(
            "dataDir={} was not found in the current directory; use an absolute path",
            data_dir.display()
        ));
    }
    Ok(data_dir)
}

/// Locates the admin socket from the configuration or the command line, falling back to the socket
/// of the systemd unit that uses `conf`.
fn socket(ctx: &CommandContext, settings: &PropertiesDocument, conf: &Path) -> Option<AdminClient> {
    let packaged = Path::new(zoo_cfg::SERVICE_CONFIG);
    let path = match settings.path("agent.adminSocket") {
        Some(path) => PathBuf::from(path),
        None if conf == packaged || ctx.admin.is_some() || ctx.default_admin.is_some() => {
            return AdminClient::for_local_socket(ctx);
        }
        None => default_admin_socket(conf)?,
    };
    Some(AdminClient::for_socket(&path, request_timeout(ctx)))
}
