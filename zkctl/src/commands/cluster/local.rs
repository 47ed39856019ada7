//! Inspects the local server's configuration, data and process without changing them.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde_json::Value;
use zk_config::client::ClientEndpoints;
pub use zk_config::hosts::is_wildcard;
use zk_config::servers::ServerList;
use zk_config::stores::{MemberNameCheck, member_name_check};
use zk_config::{ServerConfig, membership, names};
use zk_wire::Zxid;
use zk_wire::ensemble::{Ensemble, HostPort};
use zk_wire::properties::Document;
use zk_wire::status::ServerMode;
use zk_wire::tool_output::error_message;

use super::args::LocalServer;
use crate::base::failure::{Failure, Result, exit};
use crate::base::{host, zoo_cfg};
use crate::ensemble::admin::{Client, Report};
use crate::ensemble::client_addresses::joined;
use crate::ensemble::member_probe::{ServerFault, Status, Survey};
use crate::ensemble::servers::limit;
use crate::ensemble::stores;
use crate::session::context::Context;
use crate::session::four_letter::ask_plain;

/// How long to wait for the server to answer `srvr`.
const REPLY_TIMEOUT: Duration = Duration::from_secs(3);

/// The configuration and identity of the server on this host.
pub struct Local<'a> {
    pub args: &'a LocalServer,
    /// The configuration file in editable form.
    pub settings: Document,
    /// The configuration as the server interprets it.
    pub config: ServerConfig,
    pub endpoints: ClientEndpoints,
    pub data: PathBuf,
    /// The configured membership, or `None` for a standalone server.
    pub list: Option<Ensemble>,
    /// The server ID from `myid`, or else from the only `server.N` line that matches this host.
    pub id: Option<i64>,
    /// A client for the admin socket, if the socket's path is known.
    pub socket: Option<Client>,
}

/// The state of the running server.
pub struct Running {
    pub is_member: bool,
    pub serves: bool,
    /// The reason why the server's data cannot be trusted, if any.
    pub trouble: Option<String>,
}

/// A summary of the contents of a data directory or backup.
#[derive(Clone, Debug, Default)]
pub struct Stored {
    pub zxid: Zxid,
    /// The timestamp of the newest transaction.
    pub time_ms: i64,
    /// The number of znodes that clients created. The server uses the same count to decide whether
    /// it joins as an empty member.
    pub znodes: i64,
    /// The number of znodes that a recovery would keep, which excludes ephemeral znodes.
    pub kept_znodes: i64,
    /// A warning about files that are missing from the backup directory.
    pub warning: Option<String>,
    /// The highest epoch that this host has seen, including in data that was set aside.
    pub epoch: i64,
    /// The last active membership that this host recorded.
    pub members: Option<Ensemble>,
    /// The ensemble ID, which is available once all voters have stored it.
    pub ensemble: Option<String>,
}

impl Stored {
    /// Parses the JSON output of `zk-agent recover`.
    fn of(json: &Value) -> Option<Stored> {
        let members = json["members"].as_str().map(zoo_cfg::parse_members);
        Some(Stored {
            zxid: Zxid::from_hex(json["zxid"].as_str()?)?,
            time_ms: json["time_ms"].as_i64()?,
            znodes: json["found_znodes"].as_i64()?,
            kept_znodes: json["znodes"].as_i64()?,
            warning: json["warning"].as_str().map(str::to_owned),
            epoch: json["epoch"].as_i64()?,
            members: members.transpose().ok()?.flatten(),
            ensemble: json["ensemble"].as_str().map(str::to_owned),
        })
    }
}

/// Returns how long a cluster command waits for a server.
pub fn patience(ctx: &Context<'_>) -> Duration {
    ctx.limit.unwrap_or(Duration::from_secs(60))
}

pub fn is_loopback(host: &str) -> bool {
    host == "localhost" || host.parse().is_ok_and(|ip: std::net::IpAddr| ip.is_loopback())
}

impl<'a> Local<'a> {
    /// Reads the configuration file and `myid`. Either file may be missing.
    pub fn read(ctx: &Context<'_>, args: &'a LocalServer) -> Result<Local<'a>> {
        let conf = &args.conf;
        let exists = conf.try_exists().map_err(|error| host::of_file(conf, &error))?;
        let settings = if exists { zoo_cfg::read(conf)? } else { Document::default() };
        let config = ServerConfig::of_document(conf, &settings);
        // A configuration copied from another member may refer to a dynamic configuration file that
        // exists only on that host.
        let lacks_dynamic_file =
            settings.value(zoo_cfg::DYNAMIC).is_some() && zoo_cfg::dynamic_file(&config).is_none();
        let lines = if lacks_dynamic_file {
            ServerList::default()
        } else {
            zoo_cfg::server_lines(&config)?
        };

        let data = data_dir(&config, args)?;
        // Tolerate a membership that the server would reject, because the command may fix it.
        let (list, id) = if membership::is_ensemble(config.values(), &lines).unwrap_or(true) {
            (zoo_cfg::completed(lines.clone())?, zoo_cfg::member_id(Some(&data), &lines))
        } else {
            (None, zoo_cfg::my_id(&data))
        };
        let endpoints = config.client_endpoints(&lines, id)?;
        let socket = socket(ctx, &settings, conf);
        Ok(Local { args, settings, config, endpoints, data, list, id, socket })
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
    pub fn is_plain(&self) -> bool {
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

    /// Prepares to query the members of `list`, assuming that they use the same client ports and CA
    /// as this server.
    pub fn survey(&self, ctx: &Context<'_>, list: &Ensemble) -> Result<Survey> {
        let mut survey = Survey::new(ctx)?;
        let mut port = self.plain_port().map(|endpoint| endpoint.port);
        if !self.is_plain() || ctx.target.tls.is_some() {
            port = self.secure_port().or(port);
            if ctx.target.tls.is_none()
                && let Some(tls) = stores::client_tls(&self.config)?
            {
                survey = survey.with_tls(tls)?;
            }
        }
        Ok(match (port, list.servers.values().next()) {
            (Some(port), Some(first))
                if ctx.target.servers == crate::session::client_session::SERVERS =>
            {
                survey.near(&[joined(&first.addresses[0].host, &port.to_string())])
            }
            _ => survey,
        })
    }

    /// Fetches the server's status from its admin socket. Returns `None` if that fails.
    pub fn report(&self) -> Option<Report> {
        self.socket.as_ref()?.report().ok()?
    }

    /// Returns the active membership that the server reports, falling back to the possibly outdated
    /// membership in the configuration file.
    pub fn in_force(&self) -> Option<Ensemble> {
        self.report().and_then(|report| report.list).or_else(|| self.list.clone())
    }

    /// Returns the server's current state, or `None` if it does not answer.
    pub fn running(&self) -> Option<Running> {
        if let Some(Report { list, serves, trouble, .. }) = self.report() {
            return Some(Running { is_member: list.is_some(), serves, trouble });
        }

        let HostPort { host, port } = self.plain_port()?;
        let host = if is_wildcard(&host) { "localhost" } else { &host };
        match Status::of(&ask_plain(&joined(host, &port.to_string()), "srvr", REPLY_TIMEOUT)) {
            Status::Serves { mode, .. } => {
                let is_member = mode != ServerMode::Standalone;
                Some(Running { is_member, serves: true, trouble: None })
            }
            Status::Not(ServerFault::Unhealthy(trouble)) => {
                Some(Running { is_member: true, serves: false, trouble: Some(trouble) })
            }
            Status::Not(_) => Some(Running { is_member: true, serves: false, trouble: None }),
            Status::Silent(_) => None,
        }
    }

    pub fn serves_as_member(&self) -> bool {
        self.running().is_some_and(|state| state.is_member && state.serves)
    }

    /// Waits until the server is serving, and returns `false` if `limit` passes first. Fails if the
    /// server reports a problem with its data.
    pub fn wait(&self, limit: Duration) -> Result<bool> {
        let mut last = None;
        let has_settled = host::wait_for(limit, || {
            last = self.running().filter(|state| state.is_member == self.list.is_some());
            last.as_ref().is_some_and(|state| state.serves || state.trouble.is_some())
        });
        match last.and_then(|state| state.trouble) {
            Some(trouble) => {
                Err(Failure::new(exit::NO, format!("the server is unhealthy: {trouble}")))
            }
            None => Ok(has_settled),
        }
    }

    /// Waits until the server is serving, and fails if the command's timeout passes first.
    pub fn must_serve(&self, ctx: &Context<'_>) -> Result<()> {
        if self.wait(patience(ctx))? {
            return Ok(());
        }
        let message = "the server has started but is not serving yet; check its log (journalctl \
                       -u zk-agent), then run the same command again";
        Err(Failure::new(exit::TIMEOUT, message))
    }

    /// Runs a `zk-agent` subcommand on the server's files, and returns its standard output.
    pub fn tool(&self, name: &str, options: &[OsString]) -> Result<String> {
        let mut command = Command::new(host::agent()?);
        command.arg(name).args(options);
        if self.args.conf.exists() {
            command.arg("--config").arg(&self.args.conf);
        }
        if self.settings.value(names::DATA_DIR).is_none() {
            command.arg(format!("-DdataDir={}", self.data.display()));
        }

        let output = host::run(&mut command)?;
        let reason = error_message(&output.error);
        match output.code {
            0 => Ok(output.out),
            code => {
                Err(Failure::new(exit::FAILED, format!("{reason} (zk-agent: exit code {code})")))
            }
        }
    }

    /// Summarizes the stored data with a dry run of `zk-agent recover`, passing it `options`. This
    /// also works while the server is running.
    pub fn stored(&self, options: &[OsString]) -> Result<Stored> {
        let out =
            self.tool("recover", &[options, &["--dry-run".into(), "--json".into()]].concat())?;
        let json = serde_json::from_str(&out).unwrap_or_default();
        let message = "cannot parse the output of zk-agent recover; install the same version of \
                       zk-agent and zkctl";
        Stored::of(&json).ok_or_else(|| Failure::new(exit::FAILED, message))
    }

    /// Summarizes the server's own data. Unreadable data is treated as empty if `will_discard` is
    /// set.
    pub fn own_data(&self, will_discard: bool) -> Result<Stored> {
        match self.stored(&[]) {
            Err(_) if will_discard || self.args.dry_run || !self.data.exists() => {
                Ok(Stored::default())
            }
            stored => stored.map_err(|failure| {
                failure.within("this host's data cannot be read; to discard it, add --set-aside")
            }),
        }
    }
}

fn data_dir(config: &ServerConfig, args: &LocalServer) -> Result<PathBuf> {
    let Some(data) = config.data_dir()? else {
        return std::path::absolute(&args.data_dir)
            .map_err(|error| host::of_file(&args.data_dir, &error));
    };
    if data.is_relative() && !data.is_dir() {
        let message = format!(
            "dataDir={} was not found in the current directory; use an absolute path",
            data.display()
        );
        return Err(Failure::new(exit::FAILED, message));
    }
    Ok(data)
}

/// Locates the admin socket from the configuration or the command line, falling back to the socket
/// of the systemd unit that uses `conf`.
fn socket(ctx: &Context<'_>, settings: &Document, conf: &Path) -> Option<Client> {
    let packaged = Path::new(zoo_cfg::PACKAGED);
    let path = match settings.path("agent.adminSocket") {
        Some(path) => PathBuf::from(path),
        None if conf == packaged || ctx.admin.is_some() || ctx.usual_admin.is_some() => {
            return Client::of_host(ctx);
        }
        None if conf.parent() == packaged.parent() => {
            Path::new("/run/zk-agent").join(conf.file_stem()?).join("admin.sock")
        }
        None => return None,
    };
    Some(Client::of_socket(&path, limit(ctx)))
}
