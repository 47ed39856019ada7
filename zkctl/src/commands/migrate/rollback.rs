//! Implements `migrate back-to-zookeeper`, which gives ZooKeeper today's data and configuration.

use std::path::PathBuf;

use serde_json::json;
use zk_status::ServerMode;
use zk_wire::ensemble::Ensemble;

use super::access_check::{AccessBaseline, controls_access};
use super::args::BackToZookeeperArgs;
use super::confirmation::{confirm, confirm_stop, unchanged};
use super::installation::{ServerInstallation, ServingStatus};
use super::lost_protections::LostProtections;
use super::newest_data::ServerProgram;
use super::service::ServerService;
use super::steps::{self, print_progress};
use super::switch::ServerSwitch;
use super::undo::UndoStack;
use super::zookeeper_config::ZooKeeperConfig;
use super::{active_membership, records, request_limit, rollback_warnings, session_passwords};
use crate::base::failure::{CommandFailure, Result, exit, refuse};
use crate::base::host::{self, find_agent};
use crate::session::context::CommandContext;

pub fn run(ctx: &mut CommandContext, args: &BackToZookeeperArgs) -> Result<()> {
    let common = &args.common;
    let (mut agent, zookeeper) = find_servers(args).map_err(unchanged)?;
    agent.select(ctx);
    let program = find_agent()?;
    let recorded = records::zookeeper_unit(&common.to);
    let mut switch = ServerSwitch::new(
        ServerService::agent(common.stop.as_deref(), agent.pid),
        ServerService::zookeeper(common.start.as_deref(), zookeeper.pid, &zookeeper.conf, recorded),
        zookeeper.data_dirs_with(&program, [&agent.data_dir, &agent.log_dir]),
        &agent,
    );
    switch.is_forced = common.force;
    if switch.is_decided().map_err(unchanged)? {
        print_progress(ctx, "ZooKeeper has the newest data, so nothing needs to be exported");
        if common.dry_run {
            return Ok(());
        }
        confirm(common, "start ZooKeeper?")?;
        switch.resume(ctx, || {
            let config = ZooKeeperConfig::plan(&agent, &zookeeper, None)?;
            Ok(agent.baseline_of_settings(ctx, &zookeeper.conf, config.required))
        })?;
        return Ok(());
    }

    switch.check_is_behind(ctx).and_then(|()| switch.check_units()).map_err(unchanged)?;
    let membership = active_membership::find(ctx, &agent, &program).map_err(unchanged)?;
    if let Some(membership) = &membership
        && !common.force
        && !switch.is_interrupted()
    {
        check_is_current(ctx, &agent, membership)?;
    }
    if !common.force {
        session_passwords::check_is_changeable(ctx, &agent).map_err(unchanged)?;
    }
    let config =
        ZooKeeperConfig::plan(&agent, &zookeeper, membership.as_ref()).map_err(unchanged)?;
    let mut lost = LostProtections::find(ctx, &agent);
    lost.add_local(&switch, &agent.settings, &config.settings());
    print_plan(ctx, args, &agent, &zookeeper, &config)?;
    lost.print();
    // A start command may not use the unit.
    let uses_unit = common.start.as_ref().is_none_or(|start| start.contains("systemctl"));
    let unit = switch.new.unit.as_deref();
    if unit.is_none() || !uses_unit {
        check_options(args, &zookeeper, &config).map_err(unchanged)?;
    }
    if common.dry_run {
        return Ok(());
    }

    if let Err(refusal) = lost.check_is_empty()
        && !args.drop_protections
        && (common.yes || !host::ask_confirmation("give up these protections?")?)
    {
        return Err(unchanged(refusal));
    }
    let question = format!("stop zk-agent and start ZooKeeper with {}?", zookeeper.conf.display());
    confirm_stop(ctx, &agent, common, &question)?;
    // If zk-agent's process cannot be inspected, ZooKeeper's process cannot be inspected either.
    let required = agent.inspection_error.is_none().then(|| config.required.clone());
    let baseline = AccessBaseline { required, ..agent.access_baseline(ctx, &zookeeper.conf) };
    session_passwords::use_formula(ctx, &agent, common.force)?;

    let configure = |undo: &mut UndoStack| {
        records::save_zookeeper(&common.to, &zookeeper.conf, unit, undo)?;
        config.write(unit, undo)
    };
    let keeps_ttls =
        config.required.settings.get("extendedTypesEnabled").is_some_and(|it| it == "true");
    let export = steps::export_command(&program, &common.to, args.extended_types || keeps_ttls);
    let install = |undo: &mut UndoStack| {
        steps::install_export(ctx, export, &zookeeper.data_dir, &zookeeper.log_dir, undo)
    };
    switch.run(ctx, configure, install, || baseline)?;
    Ok(())
}

/// Fails unless the member is serving. Otherwise it may have missed a change of the membership,
/// which ZooKeeper would never learn.
fn check_is_current(
    ctx: &CommandContext,
    agent: &ServerInstallation,
    membership: &Ensemble,
) -> Result<()> {
    agent.check_tls_options(ctx)?;
    let is_in_quorum = |status: ServingStatus| status.mode != ServerMode::ReadOnly;
    if membership.servers.len() == 1 || agent.srvr(ctx).is_some_and(is_in_quorum) {
        return Ok(());
    }
    let message = format!(
        "this member is not serving, so it may have missed a change of the membership; start it \
         and wait until it has caught up, or add --force if these are the current members: {}",
        active_membership::lines(membership).join(" ")
    );
    Err(unchanged(CommandFailure::new(exit::CHECK_FAILED, message)))
}

/// Reads the installations of zk-agent and of ZooKeeper.
fn find_servers(args: &BackToZookeeperArgs) -> Result<(ServerInstallation, ServerInstallation)> {
    let to = &args.common.to;
    let conf: Option<PathBuf> = args.conf.clone().or(records::zookeeper_config(to)?);
    let Some(conf) = conf else {
        return refuse(
            "this server was not migrated from ZooKeeper; install ZooKeeper on this host, and \
             specify its configuration with --conf",
        );
    };
    let zookeeper = ServerInstallation::of_zookeeper(&conf, None, records::zookeeper_unit(to))?;
    // The owner of these directories shows which user must own the export.
    if let Some(dir) = [&zookeeper.data_dir, &zookeeper.log_dir].into_iter().find(|it| !it.is_dir())
    {
        return refuse(format!(
            "{} does not exist; mount it, or create it for ZooKeeper's user",
            dir.display()
        ));
    }
    Ok((ServerInstallation::read(to, ServerProgram::ZkAgent, None, "")?, zookeeper))
}

fn print_plan(
    ctx: &mut CommandContext,
    args: &BackToZookeeperArgs,
    agent: &ServerInstallation,
    zookeeper: &ServerInstallation,
    config: &ZooKeeperConfig<'_>,
) -> Result<()> {
    let files = zookeeper.data_dir.join("version-2");
    let mut rows = vec![
        vec![json!("export"), json!(agent.data_dir), json!(files)],
        vec![json!("moved aside"), json!(files), json!(format!("{}.DATE", files.display()))],
    ];
    let changes = config.changes().into_iter();
    rows.extend(changes.map(|(action, object)| vec![json!(action), json!(null), json!(object)]));
    ctx.printer.rows(&["what", "from", "to"], rows)?;
    ctx.printer.flush()?;

    let planned = config.settings();
    rollback_warnings::print(&agent.settings, &planned, args.common.start.as_deref().unwrap_or(""));
    if let Some(warning) = request_limit::warning(&agent.settings, &planned) {
        eprintln!("zkctl: {warning}");
    }
    Ok(())
}

/// Fails if ZooKeeper needs Java options that zkctl cannot set, and that it probably lacks.
fn check_options(
    args: &BackToZookeeperArgs,
    zookeeper: &ServerInstallation,
    config: &ZooKeeperConfig<'_>,
) -> Result<()> {
    let start = args.common.start.as_deref().unwrap_or_default();
    let mut missing = config.option_words();
    missing.retain(|option| !start.contains(option));
    if missing.is_empty() {
        return Ok(());
    }
    let message = format!("ZooKeeper needs the Java options {}", missing.join(" "));
    // A start command probably still passes the options that ZooKeeper had before. They are
    // compared once it runs.
    let former = records::former_options(&args.common.to);
    let is_former = |key: &String| {
        (former.contains(key) || !controls_access(key))
            && zookeeper.settings.property(key).is_none()
    };
    if args.options_taken || config.options.keys().all(is_former) {
        eprintln!("zkctl: {message}");
        return Ok(());
    }
    let remedy = "add them to its java.env or to --start, or confirm them with --options-taken";
    refuse(format!("{message}; {remedy}"))
}
