//! This host's server as a job finds it: its settings, its data and its process. Changes nothing.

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
use crate::ensemble::servers::limit;
use crate::ensemble::stores;
use crate::ensemble::survey::{ServerFault, Status, Survey};
use crate::session::context::Context;
use crate::session::four_letter::ask_plain;

/// Time limit for one answer.
const REPLY_TIMEOUT: Duration = Duration::from_secs(3);

/// This host's server.
pub struct Local<'a> {
    pub args: &'a LocalServer,
    /// The file, for editing.
    pub settings: Document,
    /// The file as the server interprets it.
    pub config: ServerConfig,
    pub endpoints: ClientEndpoints,
    pub data: PathBuf,
    /// The members in its file; `None` if it is standalone.
    pub list: Option<Ensemble>,
    /// The number in `myid`, or else that of the only line with this host.
    pub id: Option<i64>,
    /// Where its socket is while it runs.
    pub socket: Option<Client>,
}

/// The state of the running server.
pub struct Running {
    pub is_member: bool,
    pub serves: bool,
    /// Why its data cannot be trusted.
    pub trouble: Option<String>,
}

/// What a data directory or a backup holds.
#[derive(Clone, Debug, Default)]
pub struct Stored {
    pub zxid: Zxid,
    /// The time of the newest txn.
    pub time_ms: i64,
    /// Those of clients, counted as the server does to decide whether it joins as an empty one.
    pub znodes: i64,
    /// Those that a recovery keeps: no ephemerals.
    pub kept_znodes: i64,
    /// Which files of a folder that was named as the backup are missing.
    pub warning: Option<String>,
    /// The highest that this host knows, also from data that was set aside.
    pub epoch: i64,
    /// The list that was last in force on this host.
    pub members: Option<Ensemble>,
    /// The id of this host's ensemble, once all voters have it.
    pub ensemble: Option<String>,
}

impl Stored {
    /// From the JSON of `zk-agent recover`.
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

/// How long a job waits for a server.
pub fn patience(ctx: &Context<'_>) -> Duration {
    ctx.limit.unwrap_or(Duration::from_secs(60))
}

pub fn is_loopback(host: &str) -> bool {
    host == "localhost" || host.parse().is_ok_and(|ip: std::net::IpAddr| ip.is_loopback())
}

impl<'a> Local<'a> {
    /// Reads the settings and `myid`; neither has to exist.
    pub fn read(ctx: &Context<'_>, args: &'a LocalServer) -> Result<Local<'a>> {
        let conf = &args.conf;
        let exists = conf.try_exists().map_err(|error| host::of_file(conf, &error))?;
        let settings = if exists { zoo_cfg::read(conf)? } else { Document::default() };
        let config = ServerConfig::of_document(conf, &settings);
        // Settings that were copied from a member name a file of that host.
        let lacks_dynamic_file =
            settings.value(zoo_cfg::DYNAMIC).is_some() && zoo_cfg::dynamic_file(&config).is_none();
        let lines = if lacks_dynamic_file {
            ServerList::default()
        } else {
            zoo_cfg::server_lines(&config)?
        };

        let data = data_dir(&config, args)?;
        // A job can correct a membership that the server refuses.
        let (list, id) = if membership::is_ensemble(config.values(), &lines).unwrap_or(true) {
            (zoo_cfg::completed(lines.clone())?, zoo_cfg::member_id(Some(&data), &lines))
        } else {
            (None, zoo_cfg::my_id(&data))
        };
        let endpoints = config.client_endpoints(&lines, id)?;
        let socket = socket(ctx, &settings, conf);
        Ok(Local { args, settings, config, endpoints, data, list, id, socket })
    }

    /// The port for clients without TLS.
    pub fn plain_port(&self) -> Option<HostPort> {
        self.endpoints.plain.clone()
    }

    /// The port for clients with TLS.
    pub fn secure_port(&self) -> Option<u16> {
        self.endpoints.secure.as_ref().map(|endpoint| endpoint.port)
    }

    /// False if clients must use TLS. No job opens a plain port then.
    pub fn is_plain(&self) -> bool {
        self.endpoints.tls_only().is_none()
    }

    /// Whether members with these settings accept only the hosts of their list.
    pub fn checks_names(&self) -> bool {
        let settings = &self.settings;
        let requires_name =
            member_name_check(self.config.values()) == Ok(MemberNameCheck::Required);
        let principal = settings.value("quorum.auth.kerberos.servicePrincipal").unwrap_or_default();
        (settings.is_on("sslQuorum") && requires_name)
            || (settings.is_on("quorum.auth.enableSasl") && principal.contains("_HOST"))
    }

    /// The way to the other members of a list, which have the ports and the CA of this server.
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
            (Some(port), Some(first)) if ctx.target.servers == crate::session::conn::SERVERS => {
                survey.near(&[joined(&first.addresses[0].host, &port.to_string())])
            }
            _ => survey,
        })
    }

    /// `None` unless the server runs with a socket.
    pub fn report(&self) -> Option<Report> {
        self.socket.as_ref()?.report().ok()?
    }

    /// The list in force as far as this host knows it. That of the file may be older.
    pub fn in_force(&self) -> Option<Ensemble> {
        self.report().and_then(|report| report.list).or_else(|| self.list.clone())
    }

    /// `None` if the server does not answer.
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

    /// Whether it serves in an ensemble.
    pub fn serves_as_member(&self) -> bool {
        self.running().is_some_and(|state| state.is_member && state.serves)
    }

    /// Waits until the server serves; returns false after `limit`. Fails if its data is refused.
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

    /// Like [`Self::wait`], and fails after the command's time limit.
    pub fn must_serve(&self, ctx: &Context<'_>) -> Result<()> {
        if self.wait(patience(ctx))? {
            return Ok(());
        }
        let message = "the server has started but is not serving yet; check its log (journalctl \
                       -u zk-agent), then run the same command again";
        Err(Failure::new(exit::TIMEOUT, message))
    }

    /// Runs a command of `zk-agent` on the server's files, and returns its output.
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

    /// What the server has stored, also while it runs; `options` are those of `zk-agent recover`.
    pub fn stored(&self, options: &[OsString]) -> Result<Stored> {
        let out =
            self.tool("recover", &[options, &["--dry-run".into(), "--json".into()]].concat())?;
        let json = serde_json::from_str(&out).unwrap_or_default();
        let message = "zk-agent recover has an unknown output; install the version of this zkctl";
        Stored::of(&json).ok_or_else(|| Failure::new(exit::FAILED, message))
    }

    /// The server's own data. With `is_given_up`, data that cannot be read counts as none.
    pub fn own_data(&self, will_discard: bool) -> Result<Stored> {
        match self.stored(&[]) {
            Err(_) if will_discard || self.args.dry_run || !self.data.exists() => {
                Ok(Stored::default())
            }
            stored => stored.map_err(|failure| {
                failure.within("this host's data cannot be read; to give it up, add --set-aside")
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
        let message =
            format!("dataDir={} is not in this directory; write its absolute path", data.display());
        return Err(Failure::new(exit::FAILED, message));
    }
    Ok(data)
}

/// The socket that the settings or the command name, or else that of the unit for this file.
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
