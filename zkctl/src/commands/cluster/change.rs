//! Changes the configuration, ID or data of the local server, and then starts it.
//!
//! After the checks, a change stops the server and updates the data, `myid` and the configuration
//! file, in that order. The server therefore never starts with old data and a new membership, and
//! an interrupted command still finds the original configuration when it is run again.

use std::ffi::OsString;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use zk_config::keys::is_membership_key;
use zk_config::names;
use zk_config::warning_kind::WarningKind;
use zk_wire::ensemble::{Ensemble, HostPort, MemberSpec};
use zk_wire::properties::PropertiesDocument;

use super::args::{START_COMMAND, STOP_COMMAND};
use super::local_server::{LocalServerConfig, is_loopback, is_wildcard};
use crate::base::ansible_role;
use crate::base::config_warnings;
use crate::base::failure::{CommandFailure, Result, exit, fail, fail_with, misuse, refuse};
use crate::base::host::{self, file_failure};
use crate::base::zoo_cfg;
use crate::output::printer::print_notice;
use crate::session::context::CommandContext;

pub const RECONFIG_ENABLED: &str = "reconfigEnabled";
/// The comment that marks a TLS port which `cluster reset` has restricted to loopback.
const LOOPBACK_MARKER: &str = "# zkctl cluster reset: until this server is a member again";
pub const LOOPBACK: &str = "127.0.0.1";

/// The action that a change applies to the server's data.
#[derive(PartialEq, Eq)]
pub enum DataDirAction {
    Keep,
    SetAside,
    /// Runs `zk-agent recover` with these options.
    Recover(Vec<OsString>),
}

/// The desired configuration, ID and data of the local server.
pub struct ServerChange {
    pub settings: PropertiesDocument,
    /// The server ID, or `None` for a standalone server.
    pub id: Option<i64>,
    pub data: DataDirAction,
}

/// Asks the operator to confirm by typing the host name, unless `--yes` was given.
pub fn confirm(yes: bool) -> Result<()> {
    let name = host::name();
    if yes
        || host::prompt_line(&format!("To continue, type this host's name ({name}):"))?
            == Some(name)
    {
        return Ok(());
    }
    fail_with(exit::UNCONFIRMED, "nothing was changed; to confirm, add --yes")
}

pub fn run_shell(command: &str) -> Result<()> {
    host::run_checked(Command::new("/bin/sh").args(["-c", command])).map(|_| ())
}

fn without_membership(local: &LocalServerConfig<'_>) -> PropertiesDocument {
    let mut settings = local.settings.clone();
    settings.remove(|key| {
        is_membership_key(key) || [zoo_cfg::DYNAMIC_CONFIG_FILE, "peerType"].contains(&key)
    });
    if settings.value(names::DATA_DIR).is_none() {
        settings.set(names::DATA_DIR, &local.data_dir.to_string_lossy());
    }
    // Preserve a TLS port that was defined only in this server's `server.N` line.
    if let Some(HostPort { host, port }) = &local.endpoints.secure
        && settings.value(names::SECURE_CLIENT_PORT).is_none()
    {
        settings.set(names::SECURE_CLIENT_PORT, &port.to_string());
        settings.set(names::SECURE_CLIENT_PORT_ADDRESS, host);
    }
    settings
}

fn add_membership(settings: &mut PropertiesDocument, membership: &Ensemble) {
    for (key, value) in membership.to_string().lines().filter_map(|line| line.split_once('=')) {
        if is_membership_key(key) {
            settings.set(key, &value.replace(";0.0.0.0:", ";"));
        }
    }
}

/// Returns the local configuration, updated to the active membership.
///
/// A server that has lost its data can learn the membership only from this file. Members that are
/// already in the file, including the local server, keep their configured addresses.
pub fn with_active_membership(
    local: &LocalServerConfig<'_>,
    active: &Ensemble,
) -> PropertiesDocument {
    let mut membership = active.clone();
    let old = local.membership.clone().unwrap_or_default();
    for (id, server) in &mut membership.servers {
        if let Some(known) = old.servers.get(id) {
            *server = MemberSpec { observer: server.observer, ..known.clone() };
        }
    }
    let is_listed = local.id.is_some_and(|id| membership.servers.contains_key(&id));
    // With `reconfigEnabled`, the server updates its configuration files itself.
    if !is_listed || membership.same_members(&old) || local.settings.is_on(RECONFIG_ENABLED) {
        return local.settings.clone();
    }

    let mut settings = without_membership(local);
    if membership.voters().count() == 1 {
        settings.set(names::STANDALONE_ENABLED, "false");
    }
    add_membership(&mut settings, &membership);
    settings
}

impl ServerChange {
    /// Plans to run the server with the given membership and ID, keeping its unrelated settings.
    pub fn member(
        local: &LocalServerConfig<'_>,
        membership: &Ensemble,
        id: i64,
        data: DataDirAction,
    ) -> ServerChange {
        let mut settings = without_membership(local);
        settings.remove(|key| [names::CLIENT_PORT, names::CLIENT_PORT_ADDRESS].contains(&key));
        // Beside a TLS port, only its address may keep clients without a certificate off a member.
        let mut membership = membership.clone();
        if let Some(HostPort { host, .. }) = local.plain_port()
            && is_loopback(&host)
            && local.secure_port().is_some()
            && (local.membership.is_some() || ansible_role::manages(&local.settings))
            && let Some(listed) = membership.servers.get(&id).and_then(|own| own.client.clone())
            && is_wildcard(&listed.host)
        {
            settings.set(names::CLIENT_PORT_ADDRESS, &host);
            // With `reconfigEnabled`, the server would move its port to the listed address.
            if settings.is_on(RECONFIG_ENABLED) {
                settings.set(names::CLIENT_PORT, &listed.port.to_string());
                for server in membership.servers.values_mut() {
                    server.client = None;
                }
            }
        }
        if settings.has_comment(LOOPBACK_MARKER)
            && settings.value(names::SECURE_CLIENT_PORT_ADDRESS) == Some(LOOPBACK)
        {
            settings.remove_comment(LOOPBACK_MARKER);
            settings.remove(|key| key == names::SECURE_CLIENT_PORT_ADDRESS);
        }
        for (key, value) in [("tickTime", "2000"), ("initLimit", "10"), ("syncLimit", "5")] {
            if settings.value(key).is_none() {
                settings.set(key, value);
            }
        }
        add_membership(&mut settings, &membership);
        ServerChange { settings, id: Some(id), data }
    }

    /// Plans to run the server standalone. A former member keeps its client port, which is bound to
    /// `host` if one is given.
    pub fn standalone(
        local: &LocalServerConfig<'_>,
        host: Option<&str>,
        data: DataDirAction,
    ) -> Self {
        let mut settings = without_membership(local);
        settings.remove(|key| [RECONFIG_ENABLED, names::STANDALONE_ENABLED].contains(&key));
        let has_port = local.membership.is_none() && settings.value(names::CLIENT_PORT).is_some();
        if !has_port && local.allows_plaintext() {
            let default_endpoint = HostPort { host: LOOPBACK.to_owned(), port: 2181 };
            let endpoint = local.plain_port().unwrap_or(default_endpoint);
            let host = if is_loopback(&endpoint.host) { None } else { host };
            settings.set(names::CLIENT_PORT, &endpoint.port.to_string());
            settings.set(names::CLIENT_PORT_ADDRESS, host.unwrap_or(&endpoint.host));
        }

        let is_open = local.secure_port().is_some()
            && local.settings.value(names::SECURE_CLIENT_PORT_ADDRESS).is_none();
        if let Some(host) = host
            && local.membership.is_some()
            && is_open
        {
            settings.add_comment(LOOPBACK_MARKER);
            settings.set(names::SECURE_CLIENT_PORT_ADDRESS, host);
        }
        ServerChange { settings, id: None, data }
    }

    /// Checks that the change can be completed and will last, without modifying the server.
    pub fn check(&self, local: &LocalServerConfig<'_>) -> Result<()> {
        // After a recovery, the members must be able to rejoin, even if their lines are reworded.
        let members = |settings: &PropertiesDocument| {
            let servers =
                zoo_cfg::static_members(settings).ok().flatten().unwrap_or_default().servers;
            let peers =
                servers.into_iter().map(|(id, server)| (id, server.addresses, server.observer));
            (Vec::from_iter(peers), settings.is_on(RECONFIG_ENABLED))
        };
        if members(&self.settings) != members(&local.settings) {
            ansible_role::check_membership_change("this host", &local.settings)?;
        }
        self.check_repair(local)
    }

    /// Like [`Self::check`], for a repair that the Ansible role cannot make. If the role would
    /// overwrite the change, this only prints a warning.
    pub fn check_repair(&self, local: &LocalServerConfig<'_>) -> Result<()> {
        if let Some(undo) = ansible_role::describe_undo(&local.settings, &self.settings) {
            print_notice(&format!("warning: {undo}"));
        }
        // With a mistyped `--conf`, the default data directory may belong to a running server.
        if self.data != DataDirAction::Keep
            && !local.args.conf.exists()
            && local.data_dir.read_dir().is_ok_and(|mut entries| entries.next().is_some())
        {
            return fail(format!(
                "{} does not exist, but {} holds a server's data; specify that server's \
                 configuration file with --conf, or recreate the file if it is lost",
                local.args.conf.display(),
                local.data_dir.display()
            ));
        }
        if let (DataDirAction::Keep, Some(id), Some(other)) =
            (&self.data, self.id, zoo_cfg::stored_id(&local.data_dir))
            && id != other
        {
            return fail(format!(
                "{}: the data belongs to another member (server {other}, not {id}); specify --id \
                 {other} or --set-aside",
                local.data_dir.join("myid").display()
            ));
        }
        if local.args.dry_run {
            return Ok(());
        }
        if self.data != DataDirAction::Keep
            && stop_command(local).is_none()
            && local.running().is_some()
        {
            return misuse("the server is running; stop it, or specify both --stop and --start");
        }

        // Put the trial configuration next to the real file so that relative paths resolve, and
        // give it a temporary data directory with its own `myid`.
        let conf_dir = host::parent(&local.args.conf);
        host::create_dir(conf_dir)?;
        let trial = tempfile::NamedTempFile::new_in(conf_dir)
            .map_err(|error| file_failure(conf_dir, &error))?;
        let data =
            tempfile::tempdir_in(conf_dir).map_err(|error| file_failure(conf_dir, &error))?;
        let mut settings = self.settings.clone();
        settings.set(names::DATA_DIR, &data.path().to_string_lossy());
        host::write(&data.path().join("myid"), &self.id.unwrap_or(1).to_string())?;
        std::fs::write(&trial, settings.bytes()).map_err(|error| file_failure(conf_dir, &error))?;

        let output = host::check_config(trial.path(), &local.args.conf, &["--json"])?;
        let reason = output.stderr.replace(&*trial.path().to_string_lossy(), "the new zoo.cfg");
        match output.code {
            0 => self.check_certificate(&output.stdout),
            _ => fail(format!("the server rejects the new configuration: {reason}")),
        }
    }

    /// Fails if `check-config` warns that the members would refuse this server's certificate.
    fn check_certificate(&self, report: &str) -> Result<()> {
        let is_warn_only = |value: &str| value.eq_ignore_ascii_case("warn");
        let is_checked = self.settings.is_on("sslQuorum")
            && !self.settings.value(names::QUORUM_MEMBERS).is_some_and(is_warn_only);
        let warnings = config_warnings::parse(report).unwrap_or_default();
        match warnings.into_iter().find(|(_, own)| own.kind == WarningKind::CertificateRefused) {
            Some((_, warning)) if is_checked => refuse(warning.text),
            _ => Ok(()),
        }
    }

    /// Applies a change that has passed its checks, and returns the server's new state. A dry run
    /// only prints the configuration and returns `None`.
    pub fn apply<'a>(
        &self,
        ctx: &mut CommandContext,
        local: &LocalServerConfig<'a>,
    ) -> Result<Option<LocalServerConfig<'a>>> {
        if local.args.dry_run {
            if self.data != DataDirAction::Keep {
                let dir = local.data_dir.display();
                ctx.print_progress(&format!("the data in {dir} would be set aside"));
            }
            ctx.printer.text(&String::from_utf8_lossy(&self.settings.bytes()))?;
            return Ok(None);
        }

        let conf = &local.args.conf;
        let is_packaged = zk_config::packaged_unit::is_in_config_dir(conf);
        if !local.data_dir.exists() {
            host::create_dir(&local.data_dir)?;
            if is_packaged {
                host::chown_to_service_user(&[&local.data_dir])?;
            }
        }

        self.change_data(ctx, local)?;
        self.write_id(&local.data_dir.join("myid"))?;
        if self.settings != local.settings {
            if let Ok(before) = std::fs::read(conf) {
                host::write_like(&host::with_suffix(conf, ".before-cluster"), &before, conf)?;
            }
            host::write_like(conf, &self.settings.bytes(), conf)?;
        }
        if is_packaged && self.settings.is_on(RECONFIG_ENABLED) {
            host::chown_to_service_user(&[host::parent(conf), conf])?;
        }

        start(&local.args.start)?;
        let is_reset = self.id.is_none() && self.data == DataDirAction::SetAside;
        if !is_reset {
            enable_service(local)?;
        }
        let next = LocalServerConfig::read(ctx, local.args)?;
        if next.membership.is_some()
            && let Some(endpoint) = next.plain_port()
            && local.plain_port().as_ref() != Some(&endpoint)
        {
            warn_about_open_port(ctx, &endpoint);
        }
        if let (Some(HostPort { port, .. }), None) = (local.plain_port(), next.plain_port()) {
            ctx.print_progress(&format!(
                "port {port} is now closed because the members have no plaintext port"
            ));
        }
        Ok(Some(next))
    }

    fn change_data(&self, ctx: &CommandContext, local: &LocalServerConfig<'_>) -> Result<()> {
        let (tool, options, summary) = match &self.data {
            DataDirAction::Keep => return Ok(()),
            DataDirAction::SetAside => ("set-aside", &[][..], "the old data was set aside"),
            DataDirAction::Recover(options) => {
                ("recover", &options[..], "the data was recovered; the previous files are kept")
            }
        };
        if let Some(command) = stop_command(local) {
            run_shell(command)?;
        }
        let out = local
            .run_agent_command(tool, &[options, &["--json".into()]].concat())
            .map_err(|failure| failure.with_context("after stopping the server"))?;
        let report: serde_json::Value = serde_json::from_str(&out).unwrap_or_default();
        if let Some(directory) = report["aside"].as_str() {
            ctx.print_progress(&format!("{summary} in {directory}"));
        }
        Ok(())
    }

    fn write_id(&self, file: &Path) -> Result<()> {
        let Some(id) = self.id else { return host::remove(file) };
        let is_new = !file.exists();
        host::write(file, &format!("{id}\n"))?;
        if is_new {
            // The server must be able to read the file, regardless of root's umask.
            let readable = std::fs::Permissions::from_mode(0o644);
            std::fs::set_permissions(file, readable).map_err(|error| file_failure(file, &error))?;
        }
        Ok(())
    }
}

/// Starts the server. For the packaged service, this also looks up the cause of a failure in the
/// journal.
fn start(command: &str) -> Result<()> {
    if command != START_COMMAND {
        return run_shell(command);
    }
    let since =
        format!("--since=@{}", std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs());
    run_shell(command).map_err(|failure| {
        let args = ["_SYSTEMD_UNIT=zk-agent.service", &since, "-q", "-p3", "-n1", "-ocat"];
        let journal = host::run(Command::new("journalctl").args(args));
        match journal.map(|output| output.stdout).unwrap_or_default().trim() {
            "" => failure,
            reason => CommandFailure::failed(format!(
                "the server failed to start: {reason}. Fix this, then run the same command again"
            )),
        }
    })
}

/// Makes the packaged service start at boot, unless another command starts this server.
pub fn enable_service(local: &LocalServerConfig<'_>) -> Result<()> {
    if local.args.start != START_COMMAND || local.args.dry_run {
        return Ok(());
    }
    run_shell(
        "[ \"$(systemctl is-enabled zk-agent)\" != disabled ] || systemctl enable --quiet zk-agent",
    )
}

/// Returns the command that stops the server. There is no default with a custom `--start`, because
/// the packaged service could then be an unrelated server.
fn stop_command<'a>(local: &LocalServerConfig<'a>) -> Option<&'a str> {
    local.args.stop.as_deref().or((local.args.start == START_COMMAND).then_some(STOP_COMMAND))
}

fn warn_about_open_port(ctx: &CommandContext, HostPort { host, port }: &HostPort) {
    let (networks, listen_hint) = if is_wildcard(host) {
        ("all of this host's networks", "--listen host, ")
    } else {
        ("the members' network", "")
    };
    let text = format!(
        "port {port} is open to {networks}, and any client that connects can change znodes that \
         have the default ACL; restrict access with {listen_hint}a firewall or authentication"
    );
    ctx.print_progress(&text);
}
