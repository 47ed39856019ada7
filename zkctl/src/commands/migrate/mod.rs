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
mod scripts;
mod units;
mod discovered_settings;
mod access_check;
mod behavior_changes;
mod plan;
mod files;
mod fips;
mod installation;
mod args;
mod copy_check;
mod steps;
mod in_place;

use std::path::Path;

use serde_json::{Value, json};
use zk_config::keys::{self, Decides};
use zk_wire::properties::{Document, is_secret};

use crate::base::failure::{Failure, Result, exit};
use crate::base::host::{self, agent};
use crate::base::read_access::Reader;
use crate::session::context::Context;
use access_check::{Admission, Wanted};
use args::{Back, Common, From};
use discovered_settings::Found;
use installation::{Search, Source, Waived};
use newest_data::Program;
use plan::{Destination, Disposition, Plan, Row};

/// The subcommands that migrate a server from ZooKeeper to zk-agent and back.
#[derive(Clone, Debug, clap::Subcommand)]
pub enum MigrateCommand {
    /// Copy ZooKeeper's configuration and data, and start zk-agent in its place
    FromZookeeper(From),
    /// Export the current data in ZooKeeper's format, and start ZooKeeper again
    BackToZookeeper(Back),
    /// Switch one member between ZooKeeper and zk-agent, keeping its zoo.cfg and data directory
    InPlace(in_place::InPlace),
}

/// Inspects the ZooKeeper installation. The `stop` command may identify its systemd unit.
fn find_zookeeper(conf: &Path, stop: Option<&str>) -> Result<Source> {
    let stop = stop.unwrap_or(steps::STOP_APACHE);
    Source::read(&Search { conf, program: Program::Apache, address: None, stop }).map_err(unchanged)
}

fn build_plan(source: &Source, args: &From) -> Result<Plan> {
    let common = &args.ours;
    let destination =
        Destination { data: common.data_dir.clone(), dynamic: source.dynamic_to(&common.to) };
    let waived = Waived { options: args.options_taken, certificates: common.force };
    let mut plan = source.plan(&agent()?, Some(&destination), waived)?;
    if !source.found.runs && !args.options_taken {
        let actual = plan.wanted().settings;
        let reason = "ZooKeeper had it as a Java option, but is now stopped; start ZooKeeper as \
                      before, add the key to zoo.cfg, or add --options-taken";
        let lost =
            steps::former_options(&common.to).into_iter().filter(|key| !actual.contains_key(key));
        plan.rows.extend(lost.map(|key| Row::new(&key, "", Disposition::Unknown, reason)));
    }
    match Reader::find(&common.data_dir, common.start.is_none(), &source.data) {
        Some(reader) => files::check(&mut plan, &source.found, &reader)?,
        None => {
            eprintln!("zkctl: run this command as root to check that zk-agent can read all files")
        }
    }
    Ok(plan)
}

fn print_plan(ctx: &mut Context<'_>, plan: &Plan) -> Result<()> {
    let rows = plan.rows.iter().map(|row| {
        let or_null = |text: &str| if text.is_empty() { Value::Null } else { json!(text) };
        // Hide secrets, because operators share this table when they ask for help.
        let secret = is_secret(&row.key) && !row.value.is_empty();
        let value = if secret { json!("(not shown)") } else { or_null(&row.value) };
        vec![json!(row.key), value, json!(row.disposition.name()), or_null(&row.remark)]
    });
    let rows = rows.collect();
    ctx.printer.rows(&["key", "value", "fate", "remark"], rows)?;
    ctx.printer.flush()
}

/// Requires `--yes` or a confirmation on the terminal.
fn confirm(common: &Common, question: &str) -> Result<()> {
    if common.yes || host::confirmed(question)? {
        return Ok(());
    }
    Err(Failure::new(exit::UNCONFIRMED, "migrate: nothing was changed; add --yes to proceed"))
}

/// Checks that the other members will keep a quorum while this member is down.
fn check_safe_to_stop(ctx: &Context<'_>, address: &str, common: &Common) -> Result<()> {
    if common.force {
        return Ok(());
    }
    let (safe, reason) = crate::commands::safe_to_stop::of_server(ctx, address)?;
    if safe {
        return Ok(());
    }
    let message =
        format!("migrate: it is not safe to stop {address} now: {reason}; wait, or add --force");
    Err(Failure::new(exit::NO, message))
}

fn unchanged(refusal: Failure) -> Failure {
    Failure::new(refusal.exit, format!("migrate: {refusal}; nothing was changed"))
}

fn from_zookeeper(ctx: &mut Context<'_>, args: &From) -> Result<()> {
    let common = &args.ours;
    let source = find_zookeeper(&args.conf, common.stop.as_deref())?;
    let mut plan = build_plan(&source, args)?;
    let mut admission = source.admission(ctx, &common.to);
    // Skip this check if the plan is already blocked, because unknown Java options would be the
    // real cause of a mismatch.
    if !plan.stops()
        && let Err(reason) = admission.anonymous.check_settings(&plan.wanted().settings)
    {
        plan.rows.push(Row::new("zoo.cfg", "", Disposition::Unsupported, reason));
    }
    print_plan(ctx, &plan)?;
    for remark in source.remarks() {
        eprintln!("zkctl: {remark}");
    }

    let before = source.srvr();
    if !ctx.printer.json() {
        match &before {
            Some(status) => {
                eprintln!("zkctl: {} is currently serving ({})", source.address, status.mode)
            }
            None => eprintln!("zkctl: {} is not currently serving", source.address),
        }
    }

    if plan.stops() {
        let message = "migrate: some settings in the table are unsupported or unreadable; nothing \
                       was changed";
        return Err(Failure::new(exit::NO, message));
    }
    if !common.force
        && let Some(status) = &before
    {
        status.check_release(&source.address).map_err(unchanged)?;
    }
    // Skip this check for the first migration. The package starts zk-agent on installation, so it
    // may have unrelated newer files.
    if steps::origin(&common.to).is_ok() {
        steps::both(&source, common)?
            .check_is_behind(Program::ZkAgent, before.as_ref().map(|status| status.program))
            .map_err(unchanged)?;
    }
    if common.dry_run {
        return Ok(());
    }

    source.may_be_asked(ctx)?;
    confirm(common, &format!("stop {} and start zk-agent in its place?", source.address))?;
    if before.is_some() {
        check_safe_to_stop(ctx, &source.address, common)?;
    }
    let copied = steps::forth(ctx, &source, &plan, args)?;
    admission.wanted = (source.unknown.is_none()).then(|| plan.wanted());
    steps::finish(ctx, &source, common, copied, &admission, before.as_ref())?;
    let destination =
        format!("--to {} --data-dir {}", common.to.display(), common.data_dir.display());
    steps::say(ctx, &format!("to roll back, run: zkctl migrate back-to-zookeeper {destination}"));
    Ok(())
}

/// Returns zk-agent's current settings, which ZooKeeper must match after the rollback.
///
/// The settings may have changed since the migration. A difference is an error unless there is a
/// custom start command, which may add the missing options.
fn required_for_rollback(zookeeper: &Source, common: &Common) -> Result<Option<Wanted>> {
    let search = Search { conf: &common.to, program: Program::ZkAgent, address: None, stop: "" };
    let agent = Source::read(&search).map_err(|failure| {
        unchanged(Failure::new(failure.exit, format!("{failure}, or add --options-taken")))
    })?;
    let settings = agent.found.in_force(Program::ZkAgent);
    // Each program has its own directories, and ZooKeeper's admin port follows different rules.
    let is_program_specific = |key: &&String| {
        key.starts_with("admin.")
            || keys::find(key).is_some_and(|row| row.decides == Some(Decides::Data))
    };
    let wanted =
        Wanted { idle: settings.keys().filter(is_program_specific).cloned().collect(), settings };

    let actual = zookeeper.found.in_force(Program::Apache);
    // A custom start command probably still passes the options that ZooKeeper had before.
    let former =
        if common.start.is_some() { steps::former_options(&common.to) } else { Vec::new() };
    let expected_options: Vec<_> =
        former.into_iter().filter(|key| !actual.contains_key(key)).collect();
    if !expected_options.is_empty() {
        eprintln!(
            "zkctl: --start must set these as Java options again: {}",
            expected_options.join(", ")
        );
    }
    let changed = Wanted {
        idle: wanted.idle.iter().cloned().chain(expected_options).collect(),
        ..wanted.clone()
    };
    if let Some(pairs) = changed.other_admission(Program::Apache, &actual) {
        let message = format!(
            "ZooKeeper would not admit the same clients as zk-agent: its files have {pairs}; \
             correct them, or add --options-taken"
        );
        match common.start {
            None => return Err(unchanged(Failure::new(exit::NO, message))),
            Some(_) => eprintln!("zkctl: unless --start sets these options, {message}"),
        }
    }
    // If zk-agent's process cannot be inspected, ZooKeeper's process cannot be inspected either.
    Ok(agent.unknown.is_none().then_some(wanted))
}

fn warn_about_fips_mode(zookeeper: &Source, common: &Common) {
    // Later steps report an unreadable configuration file.
    let file = std::fs::read(&common.to).ok().and_then(|bytes| Document::parse(&bytes).ok());
    let agent = Found { file: file.unwrap_or_default(), ..Found::default() };
    let start_command = common.start.as_deref().unwrap_or_default();
    if let Some(warning) = fips::warning(&agent, &zookeeper.found, start_command) {
        eprintln!("zkctl: {warning}");
    }
}

fn back_to_zookeeper(ctx: &mut Context<'_>, args: &Back) -> Result<()> {
    let common = &args.ours;
    let conf = steps::origin(&common.to)?;
    let source = find_zookeeper(&conf, None)?;
    let before = source.srvr();
    steps::both(&source, common)?
        .check_is_behind(Program::Apache, before.as_ref().map(|status| status.program))
        .map_err(unchanged)?;
    warn_about_fips_mode(&source, common);
    let wanted = if args.options_taken { None } else { required_for_rollback(&source, common)? };

    let aside = source.data.join("version-2");
    let rows = vec![
        vec![json!("export"), json!(common.data_dir), json!(aside)],
        vec![json!("moved aside"), json!(aside), json!(format!("{}.DATE", aside.display()))],
    ];
    ctx.printer.rows(&["what", "from", "to"], rows)?;
    ctx.printer.flush()?;
    if common.dry_run {
        return Ok(());
    }

    source.may_be_asked(ctx)?;
    confirm(common, &format!("stop zk-agent and start {} again?", conf.display()))?;
    if before.is_some() {
        check_safe_to_stop(ctx, &source.address, common)?;
    }
    let admission = Admission { wanted, ..source.admission(ctx, &conf) };
    let exported = steps::back(ctx, &source, args)?;
    steps::finish(ctx, &source, common, exported, &admission, before.as_ref())
}

pub fn run(ctx: &mut Context<'_>, command: &MigrateCommand) -> Result<()> {
    match command {
        MigrateCommand::FromZookeeper(args) => from_zookeeper(ctx, args),
        MigrateCommand::BackToZookeeper(args) => back_to_zookeeper(ctx, args),
        MigrateCommand::InPlace(args) => in_place::run(ctx, args),
    }
}
