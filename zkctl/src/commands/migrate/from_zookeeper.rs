//! Implements `migrate from-zookeeper`, which copies ZooKeeper's configuration and data.

use std::path::Path;

use serde_json::{Value, json};
use zk_wire::properties::is_secret;

use super::access_check::{AccessBaseline, RequiredSettings, controls_access};
use super::args::FromZookeeperArgs;
use super::confirmation::{confirm, confirm_stop, unchanged};
use super::directories::{AgentDirectories, configured_dirs};
use super::discovered_settings::{DiscoveredSettings, key_of_option};
use super::installation::{ServerInstallation, WaivedChecks};
use super::newest_data::ServerProgram;
use super::plan::{DestinationPaths, MigrationPlan, PlanRow, SettingDisposition};
use super::service::ServerService;
use super::steps::{self, print_progress};
use super::switch::ServerSwitch;
use super::undo::UndoStack;
use super::{active_membership, file_access, own_files, records};
use crate::base::failure::{CommandFailure, Result, exit, refuse};
use crate::base::host::{self, find_agent};
use crate::session::context::CommandContext;

pub fn run(ctx: &mut CommandContext, args: &FromZookeeperArgs) -> Result<()> {
    let common = &args.common;
    let to = &common.to;
    let stop = common.stop.as_deref();
    let mut source =
        ServerInstallation::of_zookeeper(&args.conf, stop, records::zookeeper_unit(to))
            .map_err(unchanged)?;
    source.select(ctx);
    source.read_release(ctx);
    let agent = find_agent()?;
    let [data, log] = configured_dirs(common);
    let mut switch = ServerSwitch::new(
        ServerService::zookeeper(stop, source.pid, &source.conf, records::zookeeper_unit(to)),
        ServerService::agent(common.start.as_deref(), None),
        source.data_dirs_with(&agent, [&data, &log]),
        &source,
    );
    switch.is_forced = common.force;
    if switch.is_decided().map_err(unchanged)? {
        return resume(ctx, args, switch);
    }

    let dirs = AgentDirectories::choose(&source, args)?;
    let (plan, baseline) = check_settings(ctx, &source, &dirs, args)?;
    if records::zookeeper_config(to)?.is_some() {
        switch.check_is_behind(ctx).map_err(unchanged)?;
    } else if switch.is_unguarded()? && switch.data_dirs.has_files(ServerProgram::ZkAgent) {
        check_is_unused(&agent, to).map_err(unchanged)?;
    }
    switch.check_units().map_err(unchanged)?;
    if common.dry_run {
        return Ok(());
    }
    let question = format!("stop {} and start zk-agent in its place?", source.address);
    confirm_stop(ctx, &source, common, &question)?;

    host::create_dir(host::parent(to))?;
    dirs.create()?;
    switch.data_dirs = source.data_dirs_with(&agent, [&dirs.data, dirs.log_or_data()]);
    let is_packaged = common.start.is_none();
    let configure = |undo: &mut UndoStack| {
        save_options(&source, &plan, to)?;
        records::save_zookeeper(to, &source.conf, switch.old.unit.as_deref(), undo)?;
        steps::configure_agent(ctx, &source, &plan, &dirs, to, is_packaged, undo)
    };
    let copy = |undo: &mut UndoStack| steps::copy_data(ctx, &source, &plan, &dirs, undo);
    switch.run(ctx, configure, copy, || {
        let required = source.inspection_error.is_none().then(|| plan.required_settings());
        AccessBaseline { required, ..baseline }
    })?;

    steps::back_up(ctx, to, &dirs.data, is_packaged);
    for (_, dir) in dirs.all() {
        print_progress(ctx, &format!("keep {} when you remove ZooKeeper", dir.display()));
    }
    let rollback = format!("zkctl migrate back-to-zookeeper --to {}", to.display());
    print_progress(ctx, &format!("to roll back, run: {rollback}"));
    Ok(())
}

/// Checks that a first migration would not replace the data of a zk-agent that is in use. A server
/// that has only been started once does not count.
fn check_is_unused(program: &Path, config: &Path) -> Result<()> {
    if active_membership::stored_data(program, config).is_ok_and(|data| data.is_unused()) {
        return Ok(());
    }
    refuse(format!(
        "zk-agent already has data of its own on this host; to replace it with ZooKeeper's, stop \
         zk-agent and run zk-agent set-aside --config {}",
        config.display()
    ))
}

/// Starts zk-agent on the data that it already has.
fn resume(
    ctx: &mut CommandContext,
    args: &FromZookeeperArgs,
    switch: ServerSwitch<'_>,
) -> Result<()> {
    let common = &args.common;
    print_progress(ctx, "zk-agent has the newest data, so nothing needs to be copied");
    if common.dry_run {
        return Ok(());
    }
    confirm(common, "start zk-agent?")?;
    // The ports may have changed since the migration.
    let mut agent = ServerInstallation::read(&common.to, ServerProgram::ZkAgent, None, "")?;
    agent.select(ctx);
    // The options of a server that is already running are what the check must not trust.
    let file_only = DiscoveredSettings::from_file(agent.settings.file.clone());
    let settings = DiscoveredSettings { dynamic: agent.settings.dynamic.clone(), ..file_only }
        .effective_settings(ServerProgram::ZkAgent);
    let required = RequiredSettings { settings, ..RequiredSettings::default() };
    let baseline = || Ok(agent.baseline_of_settings(ctx, &common.to, required));
    ServerSwitch { server: &agent, ..switch }.resume(ctx, baseline)?;
    steps::back_up(ctx, &common.to, &agent.data_dir, common.start.is_none());
    Ok(())
}

/// Plans zk-agent's configuration, prints the plan, and fails if it cannot be carried out.
fn check_settings(
    ctx: &mut CommandContext,
    source: &ServerInstallation,
    dirs: &AgentDirectories,
    args: &FromZookeeperArgs,
) -> Result<(MigrationPlan, AccessBaseline)> {
    let mut plan = build_plan(source, dirs, args)?;
    let baseline = source.access_baseline(ctx, &args.common.to);
    // Skip this check if the plan is already blocked, because unknown Java options would be the
    // real cause of a mismatch.
    if !plan.is_blocked()
        && let Err(failure) = baseline.anonymous.check_settings(&plan.required_settings().settings)
    {
        let row = PlanRow::new("zoo.cfg", "", SettingDisposition::Unsupported, failure.message);
        plan.rows.push(row);
    }
    print_plan(ctx, &plan)?;
    for remark in source.remarks() {
        eprintln!("zkctl: {remark}");
    }

    let status = source.srvr(ctx);
    let state = match &status {
        Some(status) => format!("is currently serving ({})", status.mode),
        None => "is not currently serving".to_owned(),
    };
    print_progress(ctx, &format!("{} {state}", source.address));

    if plan.is_blocked() {
        let message = "some settings in the table are unsupported or unreadable";
        return Err(unchanged(CommandFailure::new(exit::CHECK_FAILED, message)));
    }
    if !args.common.force
        && let Some(status) = &status
    {
        status.check_release(&source.address).map_err(unchanged)?;
    }
    Ok((plan, baseline))
}

/// Records the keys that only the running ZooKeeper shows. They are kept if the migration fails.
fn save_options(source: &ServerInstallation, plan: &MigrationPlan, to: &Path) -> Result<()> {
    if !source.settings.is_running {
        return Ok(());
    }
    let keys = source.settings.properties.iter().filter_map(|(name, _)| key_of_option(name));
    let is_needed = |key: &&str| controls_access(key) && !plan.ignored_keys.contains(*key);
    records::save_options(to, keys.filter(is_needed))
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
                      stopped; start ZooKeeper as before, which zkctl migrate back-to-zookeeper does \
                      after an interruption, or add the key to zoo.cfg. To skip this check, add \
                      --options-taken";
        let lost =
            records::former_options(&common.to).into_iter().filter(|key| !actual.contains_key(key));
        plan.rows
            .extend(lost.map(|key| PlanRow::new(&key, "", SettingDisposition::Unknown, reason)));
    }
    own_files::reuse(&mut plan, &source.settings, &common.to);
    dirs.check(source, &mut plan)?;
    match &dirs.server_user {
        Some(server_user) => file_access::check(&mut plan, &source.settings, server_user)?,
        None => {
            eprintln!("zkctl: run this command as root to check that zk-agent can read all files")
        }
    }
    Ok(plan)
}

fn print_plan(ctx: &mut CommandContext, plan: &MigrationPlan) -> Result<()> {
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
