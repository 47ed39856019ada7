//! Implements `zkctl migrate`, which replaces ZooKeeper on this host with zk-agent, or reverts
//! that.
//!
//! `from-zookeeper` and `back-to-zookeeper` copy the configuration and data. They change nothing
//! until the operator confirms, move aside any files that they replace, and revert their steps if
//! the new server fails to start. `in-place` keeps `zoo.cfg` and the data directory.
//!
//! Validating the configuration and reading data files are left to zk-agent's subcommands. A
//! migration fails if the new server's access rules differ from those of the old server.

mod newest_data;
mod process;
mod systemd_units;
mod start_scripts;
mod discovered_settings;
mod access_check;
mod behavior_changes;
mod request_limit;
mod plan;
mod file_access;
mod fips;
mod rollback_warnings;
mod installation;
mod args;
mod directories;
mod copy_check;
mod undo;
mod steps;
mod session_passwords;
mod in_place;

use std::path::Path;

use serde_json::{Value, json};
use zk_config::keys::{self, SettingRiskArea};
use zk_config::names::PRIVATE_SUBTREES;
use zk_wire::properties::is_secret;

use crate::base::failure::{CommandFailure, Result, exit};
use crate::base::host::{self, find_agent};
use crate::commands::safe_to_stop::verdict_from_client_ports;
use crate::session::context::CommandContext;
use access_check::{AccessBaseline, RequiredSettings};
use args::{BackToZookeeperArgs, CommonMigrateArgs, FromZookeeperArgs};
use directories::AgentDirectories;
use installation::{ServerInstallation, WaivedChecks};
use newest_data::ServerProgram;
use plan::{DestinationPaths, MigrationPlan, PlanRow, SettingDisposition};
use steps::PreparedData;

/// The subcommands that migrate a server from ZooKeeper to zk-agent and back.
#[derive(Clone, Debug, clap::Subcommand)]
pub enum MigrateCommand {
    /// Copy ZooKeeper's configuration and data, and start zk-agent in its place
    FromZookeeper(FromZookeeperArgs),
    /// Export the current data in ZooKeeper's format, and start ZooKeeper again
    BackToZookeeper(BackToZookeeperArgs),
    /// Switch one member between ZooKeeper and zk-agent, keeping its zoo.cfg and data directory
    InPlace(in_place::InPlaceArgs),
}

/// Inspects the ZooKeeper installation. The `stop` command may identify its systemd unit.
fn find_zookeeper(conf: &Path, stop: Option<&str>) -> Result<ServerInstallation> {
    let stop = stop.unwrap_or(steps::STOP_ZOOKEEPER);
    ServerInstallation::read(conf, ServerProgram::ZooKeeper, None, stop).map_err(unchanged)
}

fn build_plan(
    source: &ServerInstallation,
    dirs: &AgentDirectories,
    args: &FromZookeeperArgs,
) -> Result<MigrationPlan> {
    let common = &args.common;
    let destination = DestinationPaths {
        data: dirs.data.clone(),
        log: dirs.log.clone(),
        dynamic: source.dynamic_file_destination(&common.to),
    };
    let waived = WaivedChecks { options: args.options_taken, certificates: common.force };
    let mut plan = source.plan(&find_agent()?, Some(&destination), waived)?;
    if !source.settings.is_running && !args.options_taken {
        let actual = plan.required_settings().settings;
        let reason = "this key was set by a Java option, which cannot be read while ZooKeeper is \
                      stopped; start ZooKeeper as before, or add the key to zoo.cfg. To skip this \
                      check, add --options-taken";
        let lost =
            steps::former_options(&common.to).into_iter().filter(|key| !actual.contains_key(key));
        plan.rows
            .extend(lost.map(|key| PlanRow::new(&key, "", SettingDisposition::Unknown, reason)));
    }
    dirs.check(source, &mut plan)?;
    match &dirs.server_user {
        Some(server_user) => file_access::check(&mut plan, &source.settings, server_user)?,
        None => {
            eprintln!("zkctl: run this command as root to check that zk-agent can read all files")
        }
    }
    Ok(plan)
}

fn print_plan(ctx: &mut CommandContext<'_>, plan: &MigrationPlan) -> Result<()> {
    let rows = plan.rows.iter().map(|row| {
        let or_null = |text: &str| if text.is_empty() { Value::Null } else { json!(text) };
        // Hide secrets, because operators share this table when they ask for help.
        let secret = is_secret(&row.key) && !row.value.is_empty();
        let value = if secret { json!("(not shown)") } else { or_null(&row.value) };
        vec![json!(row.key), value, json!(row.disposition.name()), or_null(&row.remark)]
    });
    let rows = rows.collect();
    ctx.printer.rows(&["key", "value", "result", "remark"], rows)?;
    ctx.printer.flush()
}

/// Runs the last checks before the old server stops. It requires `--yes` or a confirmation on the
/// terminal, and a quorum without this member if the member is serving.
fn confirm_stop(
    ctx: &CommandContext<'_>,
    source: &ServerInstallation,
    common: &CommonMigrateArgs,
    is_serving: bool,
    question: &str,
) -> Result<()> {
    source.check_tls_options(ctx)?;
    if !common.yes && !host::ask_confirmation(question)? {
        let message = "migrate: nothing was changed; add --yes to proceed";
        return Err(CommandFailure::new(exit::UNCONFIRMED, message));
    }
    if !is_serving || common.force {
        return Ok(());
    }
    let address = &source.address;
    let verdict = verdict_from_client_ports(ctx, None, std::slice::from_ref(address))?;
    if verdict.safe {
        return Ok(());
    }
    let reason = verdict.reason();
    let message =
        format!("migrate: it is not safe to stop {address} now: {reason}; wait, or add --force");
    Err(CommandFailure::new(exit::CHECK_FAILED, message))
}

fn unchanged(refusal: CommandFailure) -> CommandFailure {
    CommandFailure::new(refusal.exit_code, format!("migrate: {refusal}; nothing was changed"))
}

fn from_zookeeper(ctx: &mut CommandContext<'_>, args: &FromZookeeperArgs) -> Result<()> {
    let common = &args.common;
    let mut source = find_zookeeper(&args.conf, common.stop.as_deref())?;
    source.read_release(ctx);
    let dirs = AgentDirectories::choose(&source, args)?;
    let mut plan = build_plan(&source, &dirs, args)?;
    let mut baseline = source.access_baseline(ctx, &common.to);
    // Skip this check if the plan is already blocked, because unknown Java options would be the
    // real cause of a mismatch.
    if !plan.is_blocked()
        && let Err(failure) = baseline.anonymous.check_settings(&plan.required_settings().settings)
    {
        plan.rows.push(PlanRow::new(
            "zoo.cfg",
            "",
            SettingDisposition::Unsupported,
            failure.message,
        ));
    }
    print_plan(ctx, &plan)?;
    for remark in source.remarks() {
        eprintln!("zkctl: {remark}");
    }

    let before = source.srvr(ctx);
    let state = match &before {
        Some(status) => format!("is currently serving ({})", status.mode),
        None => "is not currently serving".to_owned(),
    };
    steps::print_progress(ctx, &format!("{} {state}", source.address));

    if plan.is_blocked() {
        let message = "migrate: some settings in the table are unsupported or unreadable; nothing \
                       was changed";
        return Err(CommandFailure::new(exit::CHECK_FAILED, message));
    }
    if !common.force
        && let Some(status) = &before
    {
        status.check_release(&source.address).map_err(unchanged)?;
    }
    // Skip this check for the first migration. The package starts zk-agent on installation, so it
    // may have unrelated newer files.
    if steps::original_config_path(&common.to).is_ok() {
        steps::locate_data_dirs(&source, common)?
            .check_is_behind(ServerProgram::ZkAgent, before.as_ref().map(|status| status.program))
            .map_err(unchanged)?;
    }
    if common.dry_run {
        return Ok(());
    }

    let question = format!("stop {} and start zk-agent in its place?", source.address);
    confirm_stop(ctx, &source, common, before.is_some(), &question)?;
    let copied = PreparedData::prepare(ServerProgram::ZkAgent, |undo| {
        steps::stop_and_copy(ctx, &source, &plan, &dirs, args, undo)
    })?;
    baseline.required = (source.inspection_error.is_none()).then(|| plan.required_settings());
    steps::start_and_check(ctx, &source, common, copied, &baseline, before.as_ref())?;
    for (_, dir) in dirs.all() {
        let reminder = format!("keep {} when you remove ZooKeeper", dir.display());
        steps::print_progress(ctx, &reminder);
    }
    let destination = format!("--to {} --data-dir {}", common.to.display(), dirs.data.display());
    steps::print_progress(
        ctx,
        &format!("to roll back, run: zkctl migrate back-to-zookeeper {destination}"),
    );
    Ok(())
}

/// Returns zk-agent's current settings, which ZooKeeper must match after the rollback.
///
/// The settings may have changed since the migration. A difference is an error unless there is a
/// custom start command, which may add the missing options.
fn required_for_rollback(
    zookeeper: &ServerInstallation,
    common: &CommonMigrateArgs,
) -> Result<Option<RequiredSettings>> {
    let agent = ServerInstallation::read(&common.to, ServerProgram::ZkAgent, None, "");
    let agent = agent.map_err(|mut failure| {
        failure.message += ", or add --options-taken";
        unchanged(failure)
    })?;
    let settings = agent.settings.effective_settings(ServerProgram::ZkAgent);
    // Each program has its own directories, and ZooKeeper's admin port follows different rules. The
    // operator confirms the loss of private subtrees, which no setting of ZooKeeper can replace.
    let is_program_specific = |key: &&String| {
        key.starts_with("admin.")
            || *key == PRIVATE_SUBTREES
            || keys::find(key).is_some_and(|row| row.decides == Some(SettingRiskArea::Data))
    };
    let required = RequiredSettings {
        ignored_keys: settings.keys().filter(is_program_specific).cloned().collect(),
        settings,
    };

    let actual = zookeeper.settings.effective_settings(ServerProgram::ZooKeeper);
    // A custom start command or an unreadable script probably still passes the options that
    // ZooKeeper had before.
    let is_opaque = common.start.is_some() || !zookeeper.settings.scripts.problems.is_empty();
    let former = if is_opaque { steps::former_options(&common.to) } else { Vec::new() };
    let expected_options: Vec<_> =
        former.into_iter().filter(|key| !actual.contains_key(key)).collect();
    if !expected_options.is_empty() {
        eprintln!(
            "zkctl: {} must set these as Java options again: {}",
            if common.start.is_some() { "--start" } else { "ZooKeeper's unit or start scripts" },
            expected_options.join(", ")
        );
    }
    let changed = RequiredSettings {
        ignored_keys: required.ignored_keys.iter().cloned().chain(expected_options).collect(),
        ..required.clone()
    };
    if let Some(pairs) = changed.describe_access_differences(ServerProgram::ZooKeeper, &actual) {
        let message = format!(
            "ZooKeeper would not admit the same clients as zk-agent: ZooKeeper's files have \
             {pairs}, as far as zkctl can read them; correct these settings in zoo.cfg, or add \
             --options-taken"
        );
        match common.start {
            None => return Err(unchanged(CommandFailure::new(exit::CHECK_FAILED, message))),
            Some(_) => eprintln!("zkctl: unless --start sets these options, {message}"),
        }
    }
    // If zk-agent's process cannot be inspected, ZooKeeper's process cannot be inspected either.
    Ok(agent.inspection_error.is_none().then_some(required))
}

fn back_to_zookeeper(ctx: &mut CommandContext<'_>, args: &BackToZookeeperArgs) -> Result<()> {
    let common = &args.common;
    let conf = steps::original_config_path(&common.to)?;
    let source = find_zookeeper(&conf, None)?;
    let before = source.srvr(ctx);
    steps::locate_data_dirs(&source, common)?
        .check_is_behind(ServerProgram::ZooKeeper, before.as_ref().map(|status| status.program))
        .map_err(unchanged)?;
    let agent = steps::agent_settings(common);
    rollback_warnings::print(&agent, &source.settings, common.start.as_deref().unwrap_or(""));
    if let Some(warning) = request_limit::warning(&agent, &source.settings) {
        eprintln!("zkctl: {warning}");
    }
    let lost_privacy = source.lost_privacy(ctx, &agent);
    if let Some(loss) = &lost_privacy {
        eprintln!("zkctl: warning: {loss}");
    }
    let required = if args.options_taken { None } else { required_for_rollback(&source, common)? };

    let [data, _] = steps::configured_dirs(common);
    let aside = source.data_dir.join("version-2");
    let rows = vec![
        vec![json!("export"), json!(data), json!(aside)],
        vec![json!("moved aside"), json!(aside), json!(format!("{}.DATE", aside.display()))],
    ];
    ctx.printer.rows(&["what", "from", "to"], rows)?;
    ctx.printer.flush()?;
    if common.dry_run {
        return Ok(());
    }

    let consequence = if lost_privacy.is_some() { ", which opens those znodes" } else { "" };
    let question = format!("stop zk-agent and start {} again{consequence}?", conf.display());
    confirm_stop(ctx, &source, common, before.is_some(), &question)?;
    let baseline = AccessBaseline { required, ..source.access_baseline(ctx, &conf) };
    session_passwords::use_formula(ctx, &source)?;
    let exported = PreparedData::prepare(ServerProgram::ZooKeeper, |undo| {
        steps::stop_and_export(ctx, &source, args, undo)
    })?;
    steps::start_and_check(ctx, &source, common, exported, &baseline, before.as_ref())
}

pub fn run(ctx: &mut CommandContext<'_>, command: &MigrateCommand) -> Result<()> {
    match command {
        MigrateCommand::FromZookeeper(args) => from_zookeeper(ctx, args),
        MigrateCommand::BackToZookeeper(args) => back_to_zookeeper(ctx, args),
        MigrateCommand::InPlace(args) => in_place::run(ctx, args),
    }
}
