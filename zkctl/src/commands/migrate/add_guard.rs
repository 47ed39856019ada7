//! Implements `migrate guard`, for a host on which one server has replaced the other without a
//! guard. That is the case after a switch by hand, or by release 0.4.0.

use super::args::GuardArgs;
use super::confirmation::unchanged;
use super::guard::{self, DataGuard};
use super::installation::ServerInstallation;
use super::newest_data::{MigrationDataDirs, ServerProgram};
use super::records;
use super::running_units::LoadedUnit;
use super::service::{AGENT_UNIT, ServerService};
use super::steps::print_progress;
use super::switch::ServerSwitch;
use super::systemd_units::SystemdUnit;
use super::undo::UndoStack;
use crate::base::failure::{Result, refuse};
use crate::base::host::find_agent;
use crate::base::zoo_cfg::SERVICE_CONFIG;
use crate::session::context::CommandContext;

pub fn run(ctx: &mut CommandContext, GuardArgs { to, conf, force }: &GuardArgs) -> Result<()> {
    let mut agent = ServerInstallation::read(to, ServerProgram::ZkAgent, None, "")?;
    agent.select(ctx);
    // After a migration in place, both servers use the same file.
    let migrated_from = records::zookeeper_config(to)?;
    let origin = conf.clone().or(migrated_from.clone());
    let recorded = records::zookeeper_unit(to);
    let zookeeper =
        ServerInstallation::of_zookeeper(origin.as_ref().unwrap_or(to), None, recorded.clone())?;
    let data_dirs = zookeeper.data_dirs_with(&find_agent()?, [&agent.data_dir, &agent.log_dir]);
    if origin.is_none() && !data_dirs.has_files(ServerProgram::ZooKeeper) {
        return refuse(format!(
            "migrate: the server with {} has not replaced a ZooKeeper; specify another file with \
             --to",
            to.display()
        ));
    }
    // A ZooKeeper that was installed later may be serving, but only from an empty directory.
    let is_later = conf.is_some() && migrated_from.is_none();
    let rival = if is_later { &agent } else { &zookeeper };
    let current = find_current(ctx, [&agent, rival], &data_dirs).map_err(unchanged)?;
    if current == ServerProgram::ZooKeeper
        && !force
        && guard::current_program(&data_dirs)?.is_none()
        && (is_later || !data_dirs.has_export())
    {
        return refuse(
            "migrate: ZooKeeper seems to have started on outdated or empty files, so it \
             may lack writes that zk-agent has acknowledged; to keep zk-agent's data, stop \
             ZooKeeper, start zk-agent and repeat this command. To keep ZooKeeper's data, add --force",
        );
    }

    if !zookeeper.data_dir.is_dir() && conf.is_some() {
        let dir = zookeeper.data_dir.display();
        return refuse(format!("migrate: {dir} does not exist; create it for ZooKeeper's user"));
    }

    let packaged = if to == SERVICE_CONFIG { LoadedUnit::query(AGENT_UNIT) } else { None };
    let agent_unit = agent.pid.and_then(LoadedUnit::of_process).or(packaged);
    let mut agent_service = ServerService::agent(None, None);
    agent_service.unit = agent_unit.map(|unit| unit.name);
    let mut zookeeper_service =
        ServerService::zookeeper(None, zookeeper.pid, &zookeeper.conf, recorded);
    // ZooKeeper's usual unit cannot be the one that used the packaged service's file.
    if origin.is_none() && to == SERVICE_CONFIG && SystemdUnit::find(to, "").is_none() {
        zookeeper_service.unit = None;
    }
    let unit = zookeeper_service.unit.clone();
    let (old, new) = match current {
        ServerProgram::ZkAgent => (zookeeper_service, agent_service),
        ServerProgram::ZooKeeper => (agent_service, zookeeper_service),
    };
    let guard = DataGuard::of(&data_dirs, old.program).path();
    let switch = ServerSwitch::new(old, new, data_dirs, &agent);
    // The guard is added even if a unit needs a change, because the data comes first.
    match switch.old.check_no_conflict(&switch.new).and_then(|()| switch.old.check_dependents()) {
        Ok(remarks) => {
            for remark in remarks {
                print_progress(ctx, &remark);
            }
        }
        Err(problem) => eprintln!("zkctl: warning: {problem}"),
    }
    switch.add_guard()?;
    if origin.is_some() {
        records::save_zookeeper(to, &zookeeper.conf, unit.as_deref(), &mut UndoStack::default())?;
    }
    let replaced = current.other().name();
    print_progress(ctx, &format!("{} keeps {replaced} from starting", guard.display()));
    Ok(())
}

/// Returns the program that has the newest data.
fn find_current(
    ctx: &CommandContext,
    servers: [&ServerInstallation; 2],
    data_dirs: &MigrationDataDirs,
) -> Result<ServerProgram> {
    if let Some(program) = guard::current_program(data_dirs)? {
        return Ok(program);
    }
    let programs = [ServerProgram::ZkAgent, ServerProgram::ZooKeeper];
    let serving = servers.map(|server| Some(server.srvr(ctx)?.program));
    let mut candidates = programs.to_vec();
    candidates.retain(|program| serving.contains(&Some(*program)));
    if candidates.is_empty() {
        candidates.extend(programs.into_iter().filter(|program| data_dirs.is_ahead(*program)));
    }
    match candidates[..] {
        [program] => Ok(program),
        _ => refuse(
            "it is unknown which server has the newest data; make sure that only that server is \
             serving, and try again",
        ),
    }
}
