//! Implements `migrate in-place`, which switches one member between ZooKeeper and zk-agent. The
//! member keeps its ID, ports, `zoo.cfg` and data directory.
//!
//! All checks run before the member is stopped, and a failed check exits with code 2. A later
//! failure exits with code 1.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use zk_config::keys::{self, split_arguments};
use zk_status::ServerMode;
use zk_wire::Zxid;

use super::access_check::{AccessBaseline, RequiredSettings, format_setting};
use super::active_membership;
use super::discovered_settings::{DiscoveredSettings, is_ignored_in_file};
use super::installation::{
    REPLY_TIMEOUT, ServerInstallation, ServingStatus, WaivedChecks, check_config,
};
use super::lost_protections::LostProtections;
use super::newest_data::ServerProgram;
use super::plan::SettingDisposition;
use super::process::agent_options;
use super::rollback_warnings;
use super::service::ServerService;
use super::session_passwords;
use super::steps::{self, print_progress};
use super::switch::{ServerSwitch, SwitchOutcome};
use super::systemd_units::SystemdUnit;
use super::undo::UndoStack;
use crate::base::duration::whole_seconds;
use crate::base::failure::{CommandFailure, Result, fail};
use crate::base::host;
use crate::commands::safe_to_stop;
use crate::ensemble::member_probe::server_id_byte;
use crate::session::client_session::{ClientSession, addresses};
use crate::session::context::CommandContext;
use crate::session::four_letter::Endpoint;

/// The server implementation to switch to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum MigrationDirection {
    ToZkAgent,
    ToApache,
}

/// The arguments of `migrate in-place`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = "\
Run this command on the member's host. Migrate one member at a time, and the leader last.
The exit code is 0 if the member is serving again, 1 if a step failed, and 2 if nothing changed.")]
pub struct InPlaceArgs {
    /// The direction of the migration
    #[arg(value_enum)]
    pub direction: MigrationDirection,
    /// The member's zoo.cfg, which both programs read
    pub config: PathBuf,
    /// The plaintext client addresses of all members, starting with this member
    #[arg(long, value_name = "HOST:PORT,...")]
    pub members: String,
    /// The bash command that stops the running server
    #[arg(long, value_name = "COMMAND", value_parser = NonEmptyStringValueParser::new())]
    pub stop: String,
    /// The bash command that starts the new server in the background
    #[arg(long, value_name = "COMMAND", value_parser = NonEmptyStringValueParser::new())]
    pub start: String,
    /// The zk-agent executable (default: next to zkctl, or in PATH)
    #[arg(long, value_name = "FILE")]
    pub zk_agent: Option<PathBuf>,
    /// Time limit for each step: stopping, starting and catching up
    #[arg(
        long,
        value_name = "DURATION",
        default_value = "120s",
        value_parser = whole_seconds
    )]
    pub wait: u32,
    /// Migrate this member even if it is the leader. Use this after migrating all other members
    #[arg(long)]
    pub leader_last: bool,
    /// Continue even if this member is the leader, some members are not serving, sessions would
    /// expire, or a ZooKeeper version or a certificate is not supported
    #[arg(long)]
    pub force: bool,
    /// Confirm that you have carried over any Java options that are missing from zoo.cfg or that
    /// zkctl cannot read
    #[arg(long)]
    pub options_taken: bool,
    /// Confirm that ZooKeeper runs with -Dzookeeper.extendedTypesEnabled=true, which it needs to
    /// keep TTL znodes
    #[arg(long)]
    pub extended_types: bool,
    /// Accept the loss of the protections that ZooKeeper cannot enforce
    #[arg(long)]
    pub drop_protections: bool,
    /// Run the checks without changing anything
    #[arg(short = 'n', long)]
    pub dry_run: bool,
}

/// The member on this host, before the switch.
struct LocalMember {
    agent: PathBuf,
    target: ServerProgram,
    /// The installation of the program that runs before the switch.
    old: ServerInstallation,
    /// The client addresses of all members, starting with this member.
    addresses: Vec<String>,
}

pub fn run(ctx: &CommandContext, args: &InPlaceArgs) -> Result<()> {
    let refusal =
        |failure| CommandFailure::usage(format!("migrate: {failure}; nothing was changed"));
    let member = find_member(ctx, args).map_err(refusal)?;
    let switch = plan_switch(args, &member);
    let baseline = if switch.is_decided().map_err(refusal)? {
        None
    } else {
        Some(check(ctx, args, &member, &switch).map_err(refusal)?)
    };
    if args.dry_run {
        print_progress(ctx, "all checks have passed; nothing was changed");
        return Ok(());
    }

    let switched = match baseline {
        None => switch.resume(ctx, || {
            let required = match member.target {
                ServerProgram::ZkAgent => check_for_zk_agent(args, &member.old, &member.agent)?,
                ServerProgram::ZooKeeper => required_of_zookeeper(&member.old),
            };
            Ok(member.old.baseline_of_settings(ctx, &args.config, required))
        }),
        Some(baseline) => {
            if member.target == ServerProgram::ZooKeeper {
                session_passwords::use_formula(ctx, &member.old, args.force)?;
            }
            switch.run(ctx, |_| Ok(()), |undo| transfer(ctx, args, &member, undo), || baseline)
        }
    };
    let caught_up = switched.and_then(|outcome| match outcome {
        SwitchOutcome::Serving => wait_caught_up(ctx, args, &member),
        SwitchOutcome::AwaitsQuorum => Ok(()),
    });
    caught_up.map_err(|failure| CommandFailure::failed(failure.message))?;
    if member.target == ServerProgram::ZkAgent {
        steps::back_up(ctx, &args.config, &member.old.data_dir, false);
    }
    Ok(())
}

fn srvr(address: &str) -> Option<ServingStatus> {
    ServingStatus::query(&Endpoint::plain(address, REPLY_TIMEOUT))
}

fn find_member(ctx: &CommandContext, args: &InPlaceArgs) -> Result<LocalMember> {
    let addresses = addresses(&args.members)?;
    let target = match args.direction {
        MigrationDirection::ToApache => ServerProgram::ZooKeeper,
        MigrationDirection::ToZkAgent => ServerProgram::ZkAgent,
    };
    let conf = &args.config;
    let address = Some(addresses[0].as_str());
    let mut old = ServerInstallation::read(conf, target.other(), address, &args.stop)?;
    let agent = args.zk_agent.clone().map_or_else(host::find_agent, Ok)?;
    // Check now that the executable works, because the export runs only after the server has
    // stopped.
    host::run(Command::new(&agent).arg("--version"))?;
    if !old.data_dir.is_dir() {
        return fail(format!("dataDir {} is not a directory", old.data_dir.display()));
    }
    old.read_release(ctx);
    Ok(LocalMember { agent, target, old, addresses })
}

fn plan_switch<'a>(args: &InPlaceArgs, member: &'a LocalMember) -> ServerSwitch<'a> {
    let LocalMember { agent, target, old, .. } = member;
    let service = |program, command: &str, pid| {
        let service = match program {
            ServerProgram::ZkAgent => ServerService::agent(Some(command), pid),
            ServerProgram::ZooKeeper => {
                ServerService::zookeeper(Some(command), pid, &args.config, None)
            }
        };
        ServerService { shell: "bash", ..service }
    };
    let switch = ServerSwitch::new(
        service(target.other(), &args.stop, old.pid),
        service(*target, &args.start, None),
        old.data_dirs_with(agent, [&old.data_dir, &old.log_dir]),
        old,
    );
    ServerSwitch {
        step_timeout: Duration::from_secs(args.wait.into()),
        is_forced: args.force,
        ..switch
    }
}

/// Runs all checks, and returns the access rules that the new server must have.
fn check(
    ctx: &CommandContext,
    args: &InPlaceArgs,
    member: &LocalMember,
    switch: &ServerSwitch<'_>,
) -> Result<AccessBaseline> {
    let LocalMember { agent, old, addresses, .. } = member;
    let target = member.target;
    let conf = &args.config;
    switch.check_is_behind(ctx)?;
    switch.check_units()?;
    let required = match target {
        ServerProgram::ZkAgent => check_for_zk_agent(args, old, agent)?,
        ServerProgram::ZooKeeper => check_for_zookeeper(ctx, args, switch, agent)?,
    };
    let mut baseline = old.access_baseline(ctx, conf);
    if let Err(failure) = baseline.anonymous.check_settings(&required.settings) {
        // If the old server's options are unknown, `--start` may supply the missing settings.
        let start_may_supply =
            old.inspection_error.is_some() && !start_options(&args.start)?.is_empty();
        if !start_may_supply {
            return Err(failure);
        }
    }
    let is_known =
        old.settings.is_running || target == ServerProgram::ZkAgent && !args.options_taken;
    baseline.required = (is_known && old.inspection_error.is_none()).then_some(required);

    if !args.force {
        let statuses: Vec<_> = addresses.iter().map(|address| srvr(address)).collect();
        let modes: Vec<_> = statuses.iter().map(|status| Some(status.as_ref()?.mode)).collect();
        check_ensemble(addresses, &modes, args.leader_last)?;
        let members: Vec<_> = addresses.iter().zip(statuses.into_iter().flatten()).collect();
        if target == ServerProgram::ZkAgent {
            for (address, status) in &members {
                status.check_release(address)?;
            }
        }
        let voters = old.settings.members().map_or(0, |list| list.voters().count());
        check_ids(ctx, &members, voters, old.id)?;
    }
    Ok(baseline)
}

/// Checks that zk-agent will start with the same effective settings as ZooKeeper, including the
/// settings that came from Java options.
fn check_for_zk_agent(
    args: &InPlaceArgs,
    old: &ServerInstallation,
    agent: &Path,
) -> Result<RequiredSettings> {
    let waived = WaivedChecks { options: args.options_taken, certificates: args.force };
    let plan = old.plan(agent, None, waived)?;
    let config = args.config.display();
    let mut causes = Vec::new();
    for row in &plan.rows {
        match row.disposition {
            SettingDisposition::Changed => eprintln!("zkctl: {}: {}", row.key, row.remark),
            _ if row.blocks_migration() => causes.push(format!("{}: {}", row.key, row.remark)),
            _ => {}
        }
    }

    let required = plan.required_settings();
    let options = start_options(&args.start)?;
    let file = old.settings.file.clone();
    let actual = DiscoveredSettings::from_process(file, &options, &std::env::current_dir()?);
    let actual = actual.effective_settings(ServerProgram::ZkAgent);
    let mut keys = required.differences(ServerProgram::ZkAgent, &actual);
    // `--options-taken` cannot waive an access setting that was read from the running server.
    keys.retain(|(_, affects_access)| {
        !args.options_taken || *affects_access && old.settings.is_running
    });
    for (key, _) in keys {
        let option =
            plan.rows.iter().find(|row| row.key.starts_with("-D") && row.key.ends_with(&key));
        let name = option.map_or(&key, |row| &row.key);
        let source = old.settings.scripts.variables.location_of(name);
        let location = source.map(|source| format!("{source}: ")).unwrap_or_default();
        let remedy = match required.settings.get(&key) {
            None => "remove this setting from zk-agent's options".to_owned(),
            value => format!("write {} into {config}", format_setting(&key, value)),
        };
        causes.push(format!(
            "{location}{name}: zk-agent would run with {}; {remedy}",
            format_setting(&key, actual.get(&key))
        ));
    }
    if !causes.is_empty() {
        return fail(causes.join("; "));
    }

    // Show the output of `check-config`, which warns about keys that will have no effect.
    let mut command = check_config(agent, &args.config, &options);
    let status = command.stdout(std::io::stderr()).status()?;
    if !status.success() {
        return fail(format!("zk-agent check-config {config} failed ({status})"));
    }
    Ok(required)
}

/// Returns the zk-agent settings that ZooKeeper must match. They can be compared only after
/// ZooKeeper has started, because its Java options are unknown until then.
fn check_for_zookeeper(
    ctx: &CommandContext,
    args: &InPlaceArgs,
    switch: &ServerSwitch<'_>,
    agent: &Path,
) -> Result<RequiredSettings> {
    let old = switch.server;
    if !args.options_taken
        && let Some(reason) = &old.inspection_error
    {
        return fail(reason.clone());
    }
    let settings = old.settings.effective_settings(ServerProgram::ZkAgent);
    if settings.contains_key("sasl.users") && !args.options_taken {
        let remedy = "add the users to ZooKeeper's JAAS file, then add --options-taken";
        return fail(format!("sasl.users: ZooKeeper does not read this file; {remedy}"));
    }
    active_membership::check_is_in_file(ctx, old, agent)?;
    if !args.force {
        session_passwords::check_is_changeable(ctx, old)?;
    }
    // ZooKeeper will read the same file, but will not inherit the options of zk-agent.
    let zookeeper = DiscoveredSettings::from_file(old.settings.file.clone());
    let mut lost = LostProtections::find(ctx, old);
    lost.add_local(switch, &old.settings, &zookeeper);
    lost.print();
    if !args.drop_protections {
        lost.check_is_empty()?;
    }
    let required = required_of_zookeeper(old);
    for (key, value) in required.settings.iter().filter(|(key, _)| is_ignored_in_file(key)) {
        eprintln!(
            "zkctl: ZooKeeper needs the option -D{key}={value}, because it does not read this key \
             from zoo.cfg"
        );
    }

    rollback_warnings::print(&old.settings, &zookeeper, &args.start);
    Ok(required)
}

/// Returns the settings of `agent` that ZooKeeper has too.
fn required_of_zookeeper(agent: &ServerInstallation) -> RequiredSettings {
    let mut settings = agent.settings.effective_settings(ServerProgram::ZkAgent);
    settings.retain(|key, _| !keys::find(key).is_some_and(|row| row.is_extension));
    RequiredSettings { settings, ..RequiredSettings::default() }
}

/// Returns the options that a start command passes to zk-agent, as far as they can be determined
/// without running it.
fn start_options(start: &str) -> Result<Vec<String>> {
    let inherited = match SystemdUnit::named(start, &["start", "restart", "enable"]) {
        Some(unit) => unit.agent_options().map_err(|problem| {
            CommandFailure::failed(format!(
                "{problem}, so zk-agent's options are unknown; move them to zoo.cfg"
            ))
        })?,
        None if start.contains("systemctl") => Vec::new(),
        None => agent_options(|name| std::env::var(name).unwrap_or_default(), Path::to_path_buf),
    };
    let given = split_arguments(start, false).into_iter().flat_map(|word| {
        match word.split_once("JVMFLAGS=") {
            None if word.starts_with("-D") => vec![word],
            flags => split_arguments(flags.map_or(&word, |(_, value)| value), false),
        }
    });
    let given = given.map(|word| word.trim_end_matches(';').to_owned());
    Ok(inherited.into_iter().chain(given.filter(|word| word.starts_with("-D"))).collect())
}

/// Checks that all members are serving, that there is exactly one leader, and that the first member
/// is not the leader unless `leader_last` is set.
fn check_ensemble(
    addresses: &[String],
    modes: &[Option<ServerMode>],
    leader_last: bool,
) -> Result<()> {
    if let Some(index) = modes.iter().position(Option::is_none) {
        let address = &addresses[index];
        return fail(format!("{address} is not serving; all members must be up"));
    }
    let is_leader = |mode: &Option<ServerMode>| *mode == Some(ServerMode::Leader);
    let leaders = modes.iter().filter(|mode| is_leader(mode)).count();
    if leaders != 1 {
        return fail(format!("the members report {leaders} leaders; there must be exactly one"));
    }
    if is_leader(&modes[0]) && !leader_last {
        return fail("this member is the leader; migrate it last, with --leader-last");
    }
    Ok(())
}

/// Checks that the addresses reach every voter exactly once, and that the first address belongs to
/// this member.
///
/// Servers are identified by opening a session, because the highest byte of a session ID is the
/// lowest byte of the server ID.
fn check_ids(
    ctx: &CommandContext,
    members: &[(&String, ServingStatus)],
    voters: usize,
    myid: Option<i64>,
) -> Result<()> {
    let mut seen = std::collections::BTreeMap::new();
    for (index, (address, status)) in members.iter().enumerate() {
        let target = ctx.target.for_plain_port(address);
        let conn = match ClientSession::open(&target) {
            // A leader with `leaderServes=no` accepts no sessions. It cannot be a duplicate,
            // because only one address reported that it is the leader.
            Err(_) if status.mode == ServerMode::Leader => continue,
            other => other?,
        };
        let id = server_id_byte(conn.id());
        // If closing fails, the session expires on its own.
        let _ = conn.close();
        if let Some(other) = seen.insert(id, address) {
            return fail(format!("{other} and {address} are the same server (ID {id})"));
        }
        if let Some(myid) = myid.filter(|myid| index == 0 && myid & 0xff != id) {
            return fail(format!(
                "{address} is server {id}, but myid is {myid}; list this member first"
            ));
        }
    }

    let named = members.iter().filter(|(_, status)| status.mode != ServerMode::Observer).count();
    if named < voters {
        return fail(format!(
            "--members includes only {named} of {voters} voters; list all members"
        ));
    }
    Ok(())
}

fn wait(
    args: &InPlaceArgs,
    local_address: &str,
    failure: &str,
    condition: impl FnMut() -> bool,
) -> Result<()> {
    if host::wait_for(Duration::from_secs(args.wait.into()), condition) {
        return Ok(());
    }
    fail(format!("{local_address} {failure} within {} s", args.wait))
}

/// Prepares the stopped server's data for the new one.
fn transfer(
    ctx: &CommandContext,
    args: &InPlaceArgs,
    member: &LocalMember,
    undo: &mut UndoStack,
) -> Result<Option<Zxid>> {
    wait(args, &member.addresses[0], "did not close its files", || !has_open_files(&member.old))?;
    let ServerInstallation { data_dir, log_dir, .. } = &member.old;
    if member.target == ServerProgram::ZooKeeper {
        let export = steps::export_command(&member.agent, &args.config, args.extended_types);
        return steps::install_export(ctx, export, data_dir, log_dir, undo);
    }
    // zk-agent reads ZooKeeper's files in place, and its own files from an earlier migration are
    // outdated.
    for dir in BTreeSet::from([data_dir, log_dir]) {
        steps::move_data_aside(ctx, &dir.join("zk-agent"), ServerProgram::ZkAgent, undo)?;
    }
    Ok(None)
}

fn wait_caught_up(ctx: &CommandContext, args: &InPlaceArgs, member: &LocalMember) -> Result<()> {
    let local_address = &member.addresses[0];
    // The member has caught up once it reaches the highest zxid that any member had when it started
    // serving.
    let zxids = member.addresses.iter().filter_map(|address| srvr(address)?.zxid);
    let newest = zxids.max().unwrap_or_default();
    wait(args, local_address, "did not catch up", || {
        srvr(local_address)
            .is_some_and(|state| safe_to_stop::has_reached(state.zxid.unwrap_or_default(), newest))
    })?;
    print_progress(ctx, &format!("{local_address} has caught up"));
    Ok(())
}

/// Returns whether any process has a transaction log or zk-agent's lock file open. This is needed
/// because ZooKeeper closes its port before it finishes writing. Always returns `false` if `fuser`
/// is not installed.
fn has_open_files(old: &ServerInstallation) -> bool {
    let logs = [&old.data_dir, &old.log_dir].map(|dir| steps::log_files(&dir.join("version-2")));
    let mut files: Vec<PathBuf> = logs.into_iter().flatten().flatten().collect();
    files.push(old.data_dir.join("zk-agent/lock"));
    files.retain(|file| file.exists());
    let mut fuser = Command::new("fuser");
    fuser.arg("-s").args(&files).stderr(Stdio::null());
    !files.is_empty() && fuser.status().is_ok_and(|status| status.success())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_complete_ensemble_with_one_leader_passes() {
        let refusal = |modes: [&str; 3], leader_last: bool| {
            let modes = modes.map(ServerMode::from_name);
            let addresses = ["a:1", "b:1", "c:1"].map(str::to_owned);
            check_ensemble(&addresses, &modes, leader_last).err().map(|failure| failure.message)
        };
        assert_eq!(refusal(["follower", "leader", "observer"], false), None);
        assert_eq!(refusal(["leader", "follower", "follower"], true), None);
        for (modes, leader_last, expected) in [
            (["follower", "leader", ""], true, "c:1 is not serving"),
            (["follower", "follower", "follower"], true, "0 leaders"),
            (["follower", "leader", "leader"], true, "2 leaders"),
            (["leader", "follower", "follower"], false, "--leader-last"),
        ] {
            let refusal = refusal(modes, leader_last).unwrap();
            assert!(refusal.contains(expected), "{modes:?}: {refusal}");
        }
    }
}
