//! Discovers the configuration, directories and address of a local server, without changing it.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use zk_config::hosts::is_wildcard;
use zk_config::keys::OPTION_VARIABLES;
use zk_config::membership::DynamicFileLookup;
use zk_config::packaged_unit::default_admin_socket;
use zk_status::ServerMode;
use zk_wire::Zxid;
use zk_wire::properties::PropertiesDocument;
use zkclient::Tls;

use super::access_check::{AccessBaseline, AnonymousAccess, RequiredSettings};
use super::discovered_settings::DiscoveredSettings;
use super::file_access;
use super::newest_data::{MigrationDataDirs, ServerProgram};
use super::plan::{
    self, ConfigCheckResult, DestinationPaths, MigrationPlan, PlanRow, SettingDisposition,
};
use super::process::ServerProcess;
use super::request_limit;
use super::start_scripts::StartScripts;
use super::systemd_units::SystemdUnit;
use crate::base::config_warnings;
use crate::base::failure::{CommandFailure, Result, fail, misuse, refuse};
use crate::base::host;
use crate::base::zoo_cfg::{self, DYNAMIC_CONFIG_FILE};
use crate::commands::tls;
use crate::ensemble::admin::AdminClient;
use crate::ensemble::client_addresses::join_host_port;
use crate::ensemble::servers::request_timeout;
use crate::ensemble::tls_stores;
use crate::session::client_session::ConnectOptions;
use crate::session::context::CommandContext;
use crate::session::four_letter::{Endpoint, FourLetterResponse, ask_uninterrupted, connect};
use crate::session::server_condition::{ServerCondition, classify};

/// How long to wait for a server to reply.
pub const REPLY_TIMEOUT: Duration = Duration::from_secs(3);

/// The checks that the operator has chosen to override.
#[derive(Clone, Copy)]
pub struct WaivedChecks {
    /// Whether to allow Java options that cannot be read or converted.
    pub options: bool,
    /// Whether to allow certificates that zk-agent rejects.
    pub certificates: bool,
}

/// A ZooKeeper or zk-agent installation on this host.
pub struct ServerInstallation {
    /// The path of the configuration file.
    pub conf: PathBuf,
    pub settings: DiscoveredSettings,
    pub data_dir: PathBuf,
    pub log_dir: PathBuf,
    pub id: Option<i64>,
    dynamic: Option<PathBuf>,
    pub address: String,
    /// Whether all client ports require TLS. If so, `srvr` is sent with zkctl's TLS options.
    is_tls_only: bool,
    /// The process ID, if the server is running.
    pub pid: Option<u32>,
    /// An explanation and a suggested fix, if the running server's settings cannot be determined.
    pub inspection_error: Option<String>,
}

/// Reads a stopped server's settings, including the options in its systemd unit and start scripts.
fn read_stopped_settings(conf: &Path, file: PropertiesDocument, stop: &str) -> DiscoveredSettings {
    let unit = SystemdUnit::find(conf, stop);
    let scripts = StartScripts::read(host::parent(conf), unit.as_ref(), stop);
    DiscoveredSettings {
        working_dir: unit.and_then(|unit| unit.working_dir()),
        ..DiscoveredSettings::from_scripts(file, scripts)
    }
}

/// Reads the dynamic configuration file and `myid`. Returns the data directory, the path of the
/// dynamic configuration file and the server ID.
fn locate(
    conf: &Path,
    discovered: &mut DiscoveredSettings,
) -> Result<(PathBuf, Option<PathBuf>, Option<i64>)> {
    let Some(data) = discovered.directory("dataDir") else {
        return fail(format!("{} has no dataDir; specify the server's zoo.cfg", conf.display()));
    };
    let dynamic = discovered.file.path(DYNAMIC_CONFIG_FILE).and_then(|path| {
        DynamicFileLookup::Migration
            .find(&discovered.resolve_path(DYNAMIC_CONFIG_FILE, &path), Some(conf))
    });
    discovered.dynamic = dynamic.as_deref().map(zoo_cfg::read).transpose()?;
    let id = zoo_cfg::stored_id(&data);
    Ok((data, dynamic, id))
}

/// Builds a `zk-agent check-config` command that uses `options` and inherits no others.
pub fn check_config(agent: &Path, file: &Path, options: &[String]) -> Command {
    let mut command = Command::new(agent);
    command.arg("check-config").arg(file);
    for (name, _) in OPTION_VARIABLES.iter() {
        command.env_remove(name);
    }

    // Pass options in the environment, because any user can read a command line. An option that
    // contains whitespace must be an argument, but it came from a command line anyway.
    let (arguments, flags): (Vec<&str>, Vec<&str>) =
        options.iter().map(String::as_str).partition(|option| option.contains(char::is_whitespace));
    command.args(arguments).env("JVMFLAGS", flags.join(" "));
    command
}

/// The fields of `srvr` that a migration uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServingStatus {
    pub mode: ServerMode,
    pub znodes: Option<u64>,
    /// The number of client connections, including the one that has asked.
    pub connections: Option<i64>,
    pub zxid: Option<Zxid>,
    pub program: ServerProgram,
    /// The version number, such as `3.8.0`.
    pub release: String,
}

impl ServingStatus {
    /// Sends `srvr`. Returns `None` if the server is not serving.
    pub fn query(endpoint: &Endpoint) -> Option<ServingStatus> {
        ServingStatus::parse(&ask_uninterrupted(endpoint, "srvr"))
    }

    /// Parses the reply to `srvr`. Returns `None` if the server is not serving.
    fn parse(answer: &FourLetterResponse) -> Option<ServingStatus> {
        let (condition, status) = classify(answer);
        let mode = match condition {
            ServerCondition::Serving(mode) | ServerCondition::DiskFull(mode) => mode,
            ServerCondition::ReadOnly => ServerMode::ReadOnly,
            ServerCondition::DataProblem(_) => status.mode?,
            ServerCondition::NoMode
            | ServerCondition::NoQuorum
            | ServerCondition::Forbidden
            | ServerCondition::Unreachable(_) => return None,
        };
        let version = status.version.as_deref().unwrap_or_default();
        let program =
            if status.is_zk_agent() { ServerProgram::ZkAgent } else { ServerProgram::ZooKeeper };
        let release = version.chars().take_while(|c| c.is_ascii_digit() || *c == '.').collect();
        let (znodes, connections, zxid) = (status.znodes, status.connections, status.zxid);
        Some(ServingStatus { mode, znodes, connections, zxid, program, release })
    }

    fn release_numbers(&self) -> Vec<u32> {
        self.release.split('.').map_while(|part| part.parse().ok()).collect()
    }

    /// Fails if this ZooKeeper version cannot run in an ensemble with zk-agent. A standalone server
    /// always passes, because zk-agent can read the files of any version.
    pub fn check_release(&self, address: &str) -> Result<()> {
        if self.program == ServerProgram::ZkAgent || self.mode == ServerMode::Standalone {
            return Ok(());
        }

        let reason = match self.release_numbers()[..] {
            [3, 9, 3, ..] => "can lose transactions when it catches up (ZOOKEEPER-4925)",
            [3, ..5, ..] | [3, 5, ..5, ..] => "cannot run in an ensemble with zk-agent",
            _ => return Ok(()),
        };
        refuse(format!(
            "{address} runs release {}, which {reason}; upgrade ZooKeeper first, or stop all \
             members and migrate each with --force",
            self.release
        ))
    }
}

impl ServerInstallation {
    /// Reads a server's configuration. The Java options come from its process if it is running, and
    /// from its start scripts otherwise.
    ///
    /// `conf` is its `zoo.cfg`, or the directory with that file. `given_address` is a plaintext
    /// client address that overrides the configured one. The `stop` command may name its unit.
    pub fn read(
        conf: &Path,
        program: ServerProgram,
        given_address: Option<&str>,
        stop: &str,
    ) -> Result<ServerInstallation> {
        let conf = &if conf.is_dir() { conf.join("zoo.cfg") } else { conf.into() };
        let file = zoo_cfg::read(conf)?;
        let mut file_only = DiscoveredSettings::from_file(file.clone());
        let (_, _, id) = locate(conf, &mut file_only)?;
        let expected = given_address.map_or_else(|| file_only.address(id).0, str::to_owned);

        let running = ServerProcess::find(conf, &expected);
        let process = running.as_ref().ok().and_then(Option::as_ref);
        let process = process.filter(|process| process.program == program);
        let mut settings = match process {
            Some(process) => {
                DiscoveredSettings::from_process(file, &process.options, &process.working_dir)
            }
            None if program == ServerProgram::ZooKeeper => read_stopped_settings(conf, file, stop),
            None => file_only,
        };

        let (data_dir, dynamic, id) = locate(conf, &mut settings)?;
        let log_dir = settings.directory("dataLogDir").unwrap_or_else(|| data_dir.clone());
        if let Some(dir) =
            [&data_dir, &log_dir].into_iter().find(|dir| dir.is_relative() && !dir.is_dir())
        {
            let key = if *dir == data_dir { "dataDir" } else { "dataLogDir" };
            return refuse(format!(
                "{key} {} is not a directory relative to the current directory; use an absolute \
                 path",
                dir.display()
            ));
        }
        // In Debian's package, `myid` links to a file in `/etc` that initially contains
        // instructions instead of a number.
        if id.is_none() && settings.members().is_some_and(|list| list.servers.len() > 1) {
            let remedy = "write this server's ID (the N in server.N) to the file";
            let file = data_dir.join("myid").display().to_string();
            return refuse(format!("{file}: the file does not contain a number; {remedy}"));
        }

        let (address, is_tls_only) = match given_address {
            Some(address) => (address.to_owned(), false),
            None => settings.address(id),
        };
        let remedy = "or write its Java options into zoo.cfg and add --options-taken";
        let other_conf = process.and_then(|process| process.other_conf(conf));
        let inspection_error = match (&running, other_conf) {
            (Err(failure), _) => {
                Some(format!("cannot read the running server's options: {failure}, {remedy}"))
            }
            (_, Some(other)) => {
                let alternative = if given_address.is_some() {
                    ", or list the member with this myid first"
                } else {
                    ""
                };
                Some(format!(
                    "the server at {address} runs with {}; specify that file{alternative}",
                    other.display()
                ))
            }
            (Ok(None), _) if connect(&address, REPLY_TIMEOUT).is_ok() => Some(format!(
                "the process at {address} was not found; run this command as root on its host or \
                 in its container, {remedy}"
            )),
            _ => None,
        };
        let pid = process.map(|process| process.pid);
        Ok(ServerInstallation {
            conf: conf.clone(),
            settings,
            data_dir,
            log_dir,
            id,
            dynamic,
            address,
            is_tls_only,
            pid,
            inspection_error,
        })
    }

    /// Reads ZooKeeper's installation. Its options are in the unit that `command` names, or else
    /// in `recorded_unit`, or else in `zookeeper.service`.
    pub fn of_zookeeper(
        conf: &Path,
        command: Option<&str>,
        recorded_unit: Option<String>,
    ) -> Result<ServerInstallation> {
        let default = format!("systemctl stop {}", recorded_unit.as_deref().unwrap_or("zookeeper"));
        ServerInstallation::read(conf, ServerProgram::ZooKeeper, None, command.unwrap_or(&default))
    }

    /// Asks a serving ZooKeeper for its version, because some of its defaults depend on it.
    pub fn read_release(&mut self, ctx: &CommandContext) {
        if let Some(status) = self.srvr(ctx)
            && status.program == ServerProgram::ZooKeeper
        {
            self.settings.release = status.release_numbers();
        }
    }

    /// Plans zk-agent's configuration, and validates it with `zk-agent check-config`.
    pub fn plan(
        &self,
        agent: &Path,
        destination: Option<&DestinationPaths>,
        waived: WaivedChecks,
    ) -> Result<MigrationPlan> {
        // Keep the directory private, because the trial configuration may contain passwords.
        let private = std::os::unix::fs::PermissionsExt::from_mode(0o700);
        let work_dir =
            tempfile::Builder::new().prefix("zkctl-migrate-").permissions(private).tempdir()?;
        let mut plan = plan::plan(&self.settings, destination, &mut |file| {
            self.check_config(agent, file, work_dir.path())
        })?;
        file_access::check_super_user(&mut plan, &self.settings);
        if let Some(warning) = request_limit::warning(&self.settings, &self.settings) {
            plan.mark(request_limit::CONFIRMED_LIMIT, SettingDisposition::Changed, &warning);
        }

        let (disposition, alternative) = if waived.certificates {
            (SettingDisposition::Changed, "")
        } else {
            (SettingDisposition::Unsupported, ", or add --force")
        };
        for (key, reason) in tls::find_rejected_certificates(&plan.file) {
            plan.mark(&key, disposition, &format!("{reason}{alternative}"));
        }
        for reason in self.settings.scripts.problems.iter().chain(&self.inspection_error) {
            plan.rows.push(PlanRow::new("Java options", "", SettingDisposition::Unknown, reason));
        }
        for row in &mut plan.rows {
            if waived.options && row.disposition == SettingDisposition::Unknown {
                row.disposition = SettingDisposition::Ignored;
                row.remark = format!("skipped because of --options-taken ({})", row.remark);
            }
        }
        Ok(plan)
    }

    /// Runs `check-config` on a file, with a temporary directory for its data and log.
    fn check_config(
        &self,
        agent: &Path,
        file: &PropertiesDocument,
        work_dir: &Path,
    ) -> Result<ConfigCheckResult> {
        let mut file = file.clone();
        let path = work_dir.join("zoo.cfg");
        // Append the overrides, so that the other keys keep their line numbers.
        let mut overrides = PropertiesDocument::default();
        overrides.set("dataDir", &work_dir.display().to_string());
        if file.value("dataLogDir").is_some() {
            overrides.set("dataLogDir", &work_dir.display().to_string());
        }
        if let Some(members) = &self.settings.dynamic {
            let copy = work_dir.join("zoo.cfg.dynamic.0");
            host::write_like(&copy, &members.bytes(), &copy)?;
            overrides.set(DYNAMIC_CONFIG_FILE, &copy.display().to_string());
        }
        file.add_comment("#");
        host::write_like(&path, &[file.bytes(), overrides.bytes()].concat(), &path)?;
        if let Some(id) = self.id {
            host::write(&work_dir.join("myid"), &format!("{id}\n"))?;
        }

        let output = host::run(check_config(agent, &path, &[]).arg("--json"))?;
        if output.code != 0 {
            let (line, message) = config_refusal(&path, &output.stderr);
            return Ok(ConfigCheckResult::Rejected(line, message));
        }
        let mut warnings = config_warnings::parse(&output.stdout).ok_or_else(|| {
            let message = "cannot parse the output of zk-agent check-config; install the same \
                           version of zk-agent and zkctl";
            CommandFailure::failed(message)
        })?;
        warnings.retain(|(key, _)| overrides.value(key).is_none());
        Ok(ConfigCheckResult::Accepted(warnings))
    }

    /// Records the server's current access rules, for comparison with a new server that reads
    /// `conf`.
    pub fn access_baseline(&self, ctx: &CommandContext, conf: &Path) -> AccessBaseline {
        let target = self.connect_options(ctx);
        let anonymous = if self.srvr(ctx).is_some() {
            AnonymousAccess::probe(&target)
        } else {
            AnonymousAccess::default()
        };
        AccessBaseline { target, anonymous, conf: conf.to_owned(), required: None }
    }

    /// Returns the access rules for a new server that reads `conf`, after the old one has stopped.
    pub fn baseline_of_settings(
        &self,
        ctx: &CommandContext,
        conf: &Path,
        required: RequiredSettings,
    ) -> AccessBaseline {
        AccessBaseline {
            target: self.connect_options(ctx),
            anonymous: AnonymousAccess::default(),
            conf: conf.to_owned(),
            required: self.inspection_error.is_none().then_some(required),
        }
    }

    /// Sends `srvr` to whichever program is listening on the server's address.
    pub fn srvr(&self, ctx: &CommandContext) -> Option<ServingStatus> {
        ServingStatus::parse(&self.ask_srvr(ctx))
    }

    /// Returns whether the server is a running member of an ensemble that has no quorum.
    pub fn awaits_quorum(&self, ctx: &CommandContext) -> bool {
        self.id.is_some() && self.ask_srvr(ctx) == FourLetterResponse::NotServing
    }

    fn ask_srvr(&self, ctx: &CommandContext) -> FourLetterResponse {
        let endpoint = self.connect_options(ctx).endpoint(&self.address);
        ask_uninterrupted(&Endpoint { timeout: REPLY_TIMEOUT, ..endpoint }, "srvr")
    }

    /// Returns the directories of both programs, if this is ZooKeeper's installation.
    pub fn data_dirs_with(&self, agent: &Path, [data, log]: [&Path; 2]) -> MigrationDataDirs {
        MigrationDataDirs::new(agent, [data, log], [&self.data_dir, &self.log_dir])
    }

    /// Makes the command address this server. If it accepts only TLS, and the operator has given no
    /// certificate, the command uses the server's own.
    pub fn select(&mut self, ctx: &mut CommandContext) {
        if self.is_tls_only {
            let membership = self.settings.members().unwrap_or_default();
            let own_line = self.id.and_then(|id| membership.servers.get(&id));
            let name = own_line.map(|line| &line.addresses[0].host).filter(|it| !is_wildcard(it));
            // The certificate names the host as the other members know it.
            if let (Some(name), Some(port)) = (name, self.address.strip_prefix("127.0.0.1:"))
                && self.settings.endpoints(self.id).iter().all(|port| is_wildcard(&port.host))
            {
                self.address = join_host_port(name, port);
            }
            let with_own_certificate = || {
                let tls = tls_stores::client_tls(&zoo_cfg::load(&self.conf).ok()?).ok()??;
                ctx.target.clone().with_tls(Tls { checks_names: name.is_some(), ..tls }).ok()
            };
            // Without either, `check_tls_options` asks for a certificate.
            if ctx.target.tls().is_none()
                && let Some(target) = with_own_certificate()
            {
                ctx.target = target;
            }
        }
        ctx.target = self.connect_options(ctx);
    }

    /// Returns a client for the admin socket, if this is zk-agent's installation and has one.
    pub fn admin_socket(&self, ctx: &CommandContext) -> Option<AdminClient> {
        let settings = self.settings.effective_settings(ServerProgram::ZkAgent);
        let configured = settings.get("agent.adminSocket").filter(|path| path.starts_with('/'));
        match configured.map(PathBuf::from).or_else(|| default_admin_socket(&self.conf)) {
            Some(path) => Some(AdminClient::for_socket(&path, request_timeout(ctx))),
            None => AdminClient::local_at(ctx, &self.address),
        }
    }

    pub fn connect_options(&self, ctx: &CommandContext) -> ConnectOptions {
        if self.is_tls_only {
            ConnectOptions { servers: self.address.clone(), ..ctx.target.clone() }
        } else {
            ctx.target.for_plain_port(&self.address)
        }
    }

    /// Checks that zkctl has the TLS options needed to query both servers. Without them, the quorum
    /// could not be checked, and a successful migration would be reverted.
    pub fn check_tls_options(&self, ctx: &CommandContext) -> Result<()> {
        if !self.is_tls_only {
            return Ok(());
        }
        let cause = if ctx.target.tls().is_none() {
            String::new()
        } else {
            match self.ask_srvr(ctx) {
                FourLetterResponse::Unreachable(cause)
                    if connect(&self.address, REPLY_TIMEOUT).is_ok() =>
                {
                    format!(" ({cause})")
                }
                _ => return Ok(()),
            }
        };
        misuse(format!(
            "migrate: {} accepts only TLS{cause}; specify --ca and --cert, and add --any-name if \
             the server's certificate does not contain this address",
            self.address
        ))
    }

    /// Returns notes and warnings for the operator.
    pub fn remarks(&self) -> Vec<String> {
        let mut remarks = Vec::new();
        let is_temporary =
            |path: &&PathBuf| path.starts_with("/tmp") || path.starts_with("/var/tmp");
        if let Some(path) = [&self.data_dir, &self.log_dir].into_iter().find(is_temporary) {
            let message = "a reboot or a cleanup job may empty this directory; the data will be \
                           copied to a safe place";
            remarks.push(format!("{}: {message}", path.display()));
        }
        remarks.push(match self.pid {
            Some(pid) => format!("the Java options are taken from the running process {pid}"),
            None if self.settings.scripts.options().is_empty() => {
                "the server is stopped, and no Java options were found in a systemd unit or in its \
                 start scripts. If the server gets options from another source, for \
                 example to require a login, start the server before you migrate"
                    .to_owned()
            }
            None => {
                "the Java options are taken from the systemd unit and the start scripts".to_owned()
            }
        });
        if let Some(path) = &self.dynamic {
            remarks.push(format!("the membership is read from {}", path.display()));
        }
        if !self.data_dir.join("version-2").is_dir() {
            let dir = self.data_dir.display();
            remarks.push(format!("{dir} has no version-2 directory, so there is no data yet"));
        }
        remarks
    }

    /// Returns the path for zk-agent's dynamic configuration file, which ends with the membership
    /// version.
    pub fn dynamic_file_destination(&self, to: &Path) -> Option<PathBuf> {
        let name = self.dynamic.as_ref()?.file_name()?.to_string_lossy().into_owned();
        let version = name.rsplit_once('.').map_or("", |(_, version)| version);
        let version = if u64::from_str_radix(version, 16).is_ok() { version } else { "0" };
        Some(PathBuf::from(format!("{}.dynamic.{version}", to.display())))
    }
}

/// Splits an error of the form `FILE:LINE: message`. For the whole file, the line number is 0.
fn config_refusal(file: &Path, error: &str) -> (usize, String) {
    let place = format!("{}:", file.display());
    let last_line = error.lines().last().unwrap_or_default();
    let located = last_line.split_once(&place).and_then(|(_, rest)| {
        let (number, message) = rest.split_once(": ")?;
        Some((number.trim().parse().ok()?, message.to_owned()))
    });
    located.unwrap_or_else(|| (0, last_line.replace(&place, "zoo.cfg:")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::session::server_condition::sample_responses;

    #[test]
    fn a_refusal_of_check_config_is_traced_to_its_line() {
        let error = "zk-agent: /t/zoo.cfg:3: tickTime=x: not a number; give ms";
        let expected = (3, "tickTime=x: not a number; give ms".to_owned());
        assert_eq!(config_refusal(Path::new("/t/zoo.cfg"), error), expected);
    }

    #[test]
    fn any_server_that_reports_a_role_counts_as_serving() {
        let is_serving = |response| ServingStatus::parse(&response).is_some();
        assert_eq!(sample_responses().map(is_serving), [true, true, true, true, false]);
    }
}
