//! Performs the steps of a migration. Each step can be reverted until the new server is serving.

use std::ffi::OsStr;
use std::os::unix::fs::{MetadataExt, PermissionsExt, lchown};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use zk_config::packaged_unit::is_in_config_dir;
use zk_wire::Zxid;
use zk_wire::status::ServerMode;
use zk_wire::tool_output::{VerifyReport, exported_zxid};

use super::access_check::{AccessBaseline, controls_access};
use super::args::{BackToZookeeperArgs, CommonMigrateArgs, FromZookeeperArgs};
use super::copy_check::compare_digests;
use super::directories::AgentDirectories;
use super::discovered_settings::{DiscoveredSettings, key_of_option};
use super::file_access;
use super::installation::{ServerInstallation, ServingStatus};
use super::newest_data::{MigrationDataDirs, ServerProgram};
use super::plan::MigrationPlan;
use super::undo::UndoStack;
use crate::base::durable_file::{create_dirs, sync_directory};
use crate::base::failure::{CommandFailure, Result, exit};
use crate::base::host::{self, file_failure, find_agent, run_checked, wait_for, with_suffix};
use crate::base::service_directories::{self, DROP_IN_DIR, DROP_IN_NAME};
use crate::base::zoo_cfg;
use crate::session::context::CommandContext;
use crate::session::four_letter::connect;

/// How long to wait for the old server to stop, and for the new server to start serving.
const STEP_TIMEOUT: Duration = Duration::from_secs(120);

// The defaults for `--stop` and `--start` also disable or enable the unit at boot. They avoid
// `--now` for ZooKeeper, because it has no effect on Debian's init script.
pub const STOP_ZOOKEEPER: &str = "systemctl stop zookeeper && systemctl disable --quiet zookeeper";
const START_ZOOKEEPER: &str = "systemctl start zookeeper && systemctl enable --quiet zookeeper";
const STOP_AGENT: &str = "systemctl disable --now --quiet zk-agent.service; systemctl stop \
                          zk-agent.socket 2> /dev/null; true";
const START_AGENT: &str = "systemctl enable --now --quiet zk-agent.service";
const RELOAD_UNITS: &str = "systemctl daemon-reload";

/// The maximum number of files on the command line of one `cp`.
const FILES_PER_COPY_MAX: usize = 100;

/// Returns the path of the file that records where ZooKeeper's configuration is, for a rollback.
fn origin_file(to: &Path) -> PathBuf {
    with_suffix(to, ".migrated-from")
}

/// Returns the path of the file that lists the keys that ZooKeeper got from Java options when it
/// was last seen running. The file is kept even if the migration fails.
fn options_file(to: &Path) -> PathBuf {
    with_suffix(to, ".migrated-options")
}

/// Reads the keys that an earlier migration found in ZooKeeper's Java options.
pub fn former_options(to: &Path) -> Vec<String> {
    let text = std::fs::read_to_string(options_file(to)).unwrap_or_default();
    text.lines().map(str::to_owned).collect()
}

/// Returns the path of ZooKeeper's configuration, as recorded by `from-zookeeper`.
pub fn original_config_path(to: &Path) -> Result<PathBuf> {
    let file = origin_file(to);
    if !file.exists() {
        let message =
            format!("migrate: {} does not exist: this server was not migrated", file.display());
        return Err(CommandFailure::new(exit::FAILED, message));
    }
    Ok(PathBuf::from(host::read(&file)?.trim_end()))
}

fn shell(command: &str) -> Result<()> {
    run_checked(Command::new("/bin/sh").args(["-c", command])).map(|_| ())
}

/// Returns the current time as a suffix for files that are moved aside.
pub fn stamp() -> String {
    let time = jiff::Timestamp::now().to_string();
    time.chars().filter(char::is_ascii_digit).take(14).collect()
}

/// Prints a progress message, unless the output format is JSON.
pub fn print_progress(ctx: &CommandContext<'_>, message: &str) {
    if !ctx.printer.is_json() {
        eprintln!("zkctl: {message}");
    }
}

/// Renames a path, if it exists, by appending `stamp`.
pub fn move_aside(
    ctx: &CommandContext<'_>,
    path: &Path,
    stamp: &str,
    undo: &mut UndoStack,
) -> Result<()> {
    if !path.exists() {
        return Ok(());
    }
    let to = with_suffix(path, &format!(".{stamp}"));
    std::fs::rename(path, &to).map_err(|error| file_failure(path, &error))?;
    print_progress(ctx, &format!("moved {} to {}", path.display(), to.display()));
    undo.rename(to, path.to_owned());
    Ok(())
}

/// Gives a directory of copied files the same owner as `reference`, and syncs it to disk.
fn hand_over(dir: &Path, reference: &Path) -> Result<()> {
    copy_owner(dir, reference)?;
    sync_directory(dir).map_err(|error| file_failure(dir, &error))
}

/// Recursively changes the owner of `tree` to the owner of `reference`.
fn copy_owner(tree: &Path, reference: &Path) -> Result<()> {
    run_checked(Command::new("chown").args(["-R", "-h", "--reference"]).arg(reference).arg(tree))
        .map(|_| ())
}

pub fn wait_closed(address: &str, limit: Duration) -> Result<()> {
    if wait_for(limit, || connect(address, Duration::from_secs(1)).is_err()) {
        return Ok(());
    }
    Err(CommandFailure::new(exit::TIMEOUT, format!("{address} did not stop")))
}

/// Waits until `target` serves at the address of `source`, and checks its access rules.
pub fn wait_serving(
    ctx: &CommandContext<'_>,
    source: &ServerInstallation,
    target: ServerProgram,
    baseline: &AccessBaseline,
    limit: Duration,
) -> Result<ServingStatus> {
    let address = &source.address;
    let mut status = None;
    wait_for(limit, || {
        status = source.srvr(ctx);
        status.is_some()
    });
    let Some(status) = status else {
        let message = format!("{address} did not start serving within {} s", limit.as_secs());
        return Err(CommandFailure::new(exit::TIMEOUT, message));
    };
    if status.program != target {
        let message = format!(
            "{} is serving at {address}, not {}; check --stop and --start",
            status.program.name(),
            target.name()
        );
        return Err(CommandFailure::new(exit::FAILED, message));
    }
    baseline.check(target)?;
    Ok(status)
}

/// Checks that a standalone server has all the transactions of its predecessor.
///
/// Znode counts cannot be compared, because clients keep writing before and after the switch. An
/// ensemble member needs no check, because it fetches missing transactions from the leader.
fn check_no_data_lost(
    before: Option<&ServingStatus>,
    copied: Option<Zxid>,
    after: &ServingStatus,
) -> Result<()> {
    let served =
        before.filter(|status| status.program != after.program).and_then(|status| status.zxid);
    let Some((old_zxid, new_zxid)) = served.max(copied).zip(after.zxid) else { return Ok(()) };
    if new_zxid >= old_zxid || after.mode != ServerMode::Standalone {
        return Ok(());
    }
    let new = after.program.name();
    let old = after.program.other().name();
    let message = format!(
        "migrate: {old} has the newest data, up to zxid {old_zxid}, but {new} has transactions \
         only up to {new_zxid}; stop {new} now, and check which dataDir it was started with"
    );
    Err(CommandFailure::new(exit::FAILED, message))
}

/// Builds the error for a zk-agent command that did not report a zxid. Without that zxid, lost
/// transactions could go unnoticed.
fn missing_zxid(command: &str) -> CommandFailure {
    let message = format!(
        "zk-agent {command} did not report the newest zxid; install the same version of zk-agent \
         and zkctl"
    );
    CommandFailure::new(exit::FAILED, message)
}

/// Reads zk-agent's configuration file. Later steps report an unreadable file.
pub fn agent_settings(common: &CommonMigrateArgs) -> DiscoveredSettings {
    DiscoveredSettings::from_file(zoo_cfg::read(&common.to).unwrap_or_default())
}

/// Reads zk-agent's data and log directories from its configuration, because they may have moved
/// since the migration.
pub fn configured_dirs(common: &CommonMigrateArgs) -> [PathBuf; 2] {
    let discovered = agent_settings(common);
    let data =
        discovered.directory("dataDir").unwrap_or_else(|| common.data_dir_or_default().to_owned());
    let log = discovered.directory("dataLogDir").unwrap_or_else(|| data.clone());
    [data, log]
}

/// Locates the data directories of both programs.
pub fn locate_data_dirs(
    source: &ServerInstallation,
    common: &CommonMigrateArgs,
) -> Result<MigrationDataDirs> {
    let [data, log] = &configured_dirs(common);
    Ok(MigrationDataDirs::new(&find_agent()?, [data, log], [&source.data_dir, &source.log_dir]))
}

/// Returns whether the process that listens at the address of `source` could be `target`.
pub fn may_run(
    ctx: &CommandContext<'_>,
    source: &ServerInstallation,
    target: ServerProgram,
) -> bool {
    match source.srvr(ctx) {
        Some(status) => status.program == target,
        None => connect(&source.address, Duration::from_secs(1)).is_ok(),
    }
}

/// Data that has been copied or exported, and is ready for the target program.
pub struct PreparedData {
    target: ServerProgram,
    /// The newest zxid in the prepared data.
    zxid: Option<Zxid>,
    undo: UndoStack,
}

impl PreparedData {
    /// Runs the `steps` that stop the old server and prepare its data, and reverts them if they
    /// fail. They return the newest zxid.
    pub fn prepare(
        target: ServerProgram,
        steps: impl FnOnce(&mut UndoStack) -> Result<Option<Zxid>>,
    ) -> Result<PreparedData> {
        let mut undo = UndoStack::default();
        match steps(&mut undo) {
            Ok(zxid) => Ok(PreparedData { target, zxid, undo }),
            Err(failure) => Err(undo.revert_after(failure, target.other())),
        }
    }
}

/// Returns the default commands that start and stop a program.
fn service_commands(program: ServerProgram) -> (&'static str, &'static str) {
    match program {
        ServerProgram::ZkAgent => (START_AGENT, STOP_AGENT),
        ServerProgram::ZooKeeper => (START_ZOOKEEPER, STOP_ZOOKEEPER),
    }
}

/// Stops the old server, which runs `program`, and waits until its port is closed.
fn stop_server(
    program: ServerProgram,
    address: &str,
    common: &CommonMigrateArgs,
    undo: &mut UndoStack,
) -> Result<()> {
    let (start, stop) = service_commands(program);
    if common.stop.is_none() {
        undo.push(move || shell(start));
    }
    shell(common.stop.as_deref().unwrap_or(stop))?;
    undo.stays_stopped = common.stop.is_some();
    wait_closed(address, STEP_TIMEOUT)
}

/// Starts the target program and checks it. After a failure, the migration is reverted only if the
/// target has written nothing and is no longer running.
pub fn start_and_check(
    ctx: &CommandContext<'_>,
    source: &ServerInstallation,
    common: &CommonMigrateArgs,
    PreparedData { target, zxid, undo }: PreparedData,
    baseline: &AccessBaseline,
    before: Option<&ServingStatus>,
) -> Result<()> {
    let (start, stop) = service_commands(target);
    print_progress(ctx, &format!("starting {}", target.name()));
    let started_at = jiff::Timestamp::now();
    let status = shell(common.start.as_deref().unwrap_or(start))
        .and_then(|()| wait_serving(ctx, source, target, baseline, STEP_TIMEOUT));
    let mut failure = match status {
        Ok(after) => {
            let znodes = after.znodes.map(|count| format!(", {count} znodes")).unwrap_or_default();
            print_progress(ctx, &format!("{} is serving ({}{znodes})", source.address, after.mode));
            return check_no_data_lost(before, zxid, &after);
        }
        Err(failure) => failure,
    };
    if target == ServerProgram::ZkAgent
        && common.start.is_none()
        && let Some(error) = last_logged_error(started_at)
    {
        failure.message += &format!("; the server's log ends with: {error}");
    }

    if common.start.is_none()
        && let Err(cleanup_failure) = shell(stop)
    {
        print_progress(ctx, &cleanup_failure.message);
    }
    let data_dirs = locate_data_dirs(source, common)?;
    match data_dirs.warning(target, may_run(ctx, source, target)) {
        Some(warning) => {
            Err(CommandFailure::new(failure.exit_code, format!("migrate: {failure}; {warning}")))
        }
        None => Err(undo.revert_after(failure, target.other())),
    }
}

/// Returns the last error that the packaged service has logged since a given time.
fn last_logged_error(since: jiff::Timestamp) -> Option<String> {
    let since = format!("--since=@{}", since.as_second());
    let args = ["_SYSTEMD_UNIT=zk-agent.service", &since, "-q", "-p3", "-n1", "-ocat"];
    let output = host::run(Command::new("journalctl").args(args)).ok()?;
    Some(output.stdout.trim().to_owned()).filter(|line| !line.is_empty())
}

/// Stops the old server, and copies its data and settings. Returns the newest zxid of the copy.
pub fn stop_and_copy(
    ctx: &CommandContext<'_>,
    source: &ServerInstallation,
    plan: &MigrationPlan,
    dirs: &AgentDirectories,
    FromZookeeperArgs { common, conf, .. }: &FromZookeeperArgs,
    undo: &mut UndoStack,
) -> Result<Option<Zxid>> {
    let stamp = stamp();
    let to = &common.to;
    if let Some(dir) = to.parent() {
        host::create_dir(dir)?;
    }
    if source.settings.is_running {
        let keys = source.settings.properties.iter().filter_map(|(name, _)| key_of_option(name));
        let keys = keys.filter(|key| {
            controls_access(key) && !plan.required_settings().ignored_keys.contains(*key)
        });
        host::write(&options_file(to), &keys.map(|key| format!("{key}\n")).collect::<String>())?;
    }

    dirs.create()?;
    if common.start.is_none() {
        write_drop_in(ctx, &dirs.outside_sandbox(), &stamp, undo)?;
        // The package may have started an empty zk-agent on the same port.
        shell(STOP_AGENT)?;
    }
    print_progress(ctx, &format!("stopping {}", source.address));
    stop_server(ServerProgram::ZooKeeper, &source.address, common, undo)?;

    for (_, dir) in dirs.all() {
        for name in ["version-2", "zk-agent", "myid"] {
            move_aside(ctx, &dir.join(name), &stamp, undo)?;
        }
        // A failed start may create this directory, which must make way for the earlier one.
        let created = dir.join("zk-agent");
        let aside = with_suffix(&created, &format!(".{stamp}.failed"));
        undo.push(move || {
            if created.exists() {
                std::fs::rename(&created, &aside)
                    .map_err(|error| file_failure(&created, &error))?;
            }
            Ok(())
        });
    }
    let copied = copy_data(ctx, source, plan, dirs, undo)?;

    move_aside(ctx, to, &stamp, undo)?;
    if let (Some(path), Some(members)) =
        (source.dynamic_file_destination(to), &source.settings.dynamic)
    {
        host::write_like(&path, &members.bytes(), &path)?;
    }
    file_access::write_settings(to, &plan.file, dirs.server_user.as_ref())?;
    let conf = std::path::absolute(conf).map_err(|error| file_failure(conf, &error))?;
    host::write(&origin_file(to), &format!("{}\n", conf.display()))?;
    // With `reconfigEnabled`, the server rewrites its configuration files. A directory other than
    // the package's may be shared with other programs.
    if plan.file.is_on("reconfigEnabled")
        && is_in_config_dir(to)
        && let Some(server_user) = &dirs.server_user
    {
        let files = [Some(to.clone()), source.dynamic_file_destination(to)];
        for path in files.into_iter().flatten().chain([host::parent(to).to_owned()]) {
            let previous = path.metadata().ok().map(|metadata| metadata.uid());
            let set_owner =
                move |uid| lchown(&path, uid, None).map_err(|error| file_failure(&path, &error));
            set_owner(Some(server_user.user.uid.as_raw()))?;
            undo.push(move || set_owner(previous));
        }
    }
    Ok(copied)
}

/// Gives the packaged service access to `directories`, replacing the drop-in of an earlier run.
fn write_drop_in(
    ctx: &CommandContext<'_>,
    directories: &[String],
    stamp: &str,
    undo: &mut UndoStack,
) -> Result<()> {
    let path = Path::new(DROP_IN_DIR).join(DROP_IN_NAME);
    if directories.is_empty() && !path.exists() {
        return Ok(());
    }
    undo.push(|| shell(RELOAD_UNITS));
    move_aside(ctx, &path, stamp, undo)?;
    if !directories.is_empty() {
        print_progress(ctx, &format!("writing {}", path.display()));
        host::create_dir(Path::new(DROP_IN_DIR))?;
        host::write(&path, &service_directories::drop_in(directories))?;
        undo.push(move || host::remove(&path));
    }
    shell(RELOAD_UNITS)
}

/// Copies snapshots and logs, and runs `zk-agent verify` on the copy. Returns its newest zxid.
fn copy_data(
    ctx: &CommandContext<'_>,
    source: &ServerInstallation,
    plan: &MigrationPlan,
    dirs: &AgentDirectories,
    undo: &mut UndoStack,
) -> Result<Option<Zxid>> {
    let data = &dirs.data;
    let log = dirs.log_or_data();
    if let Some(id) = source.id {
        host::write(&data.join("myid"), &format!("{id}\n"))?;
        copy_owner(&data.join("myid"), data)?;
    }
    let mut originals = vec![source.data_dir.join("version-2"), source.log_dir.join("version-2")];
    originals.dedup();
    originals.retain(|dir| dir.is_dir());
    let Some(model) = originals.first() else { return Ok(None) };
    let mode = model.metadata().map_err(|error| file_failure(model, &error))?.mode();

    for (_, dir) in dirs.all() {
        let copy = dir.join("version-2");
        create_dirs(&copy, mode & 0o777).map_err(|error| file_failure(&copy, &error))?;
        // The copy must not take the disk space that ZooKeeper needs in order to run again.
        undo.push(move || {
            std::fs::remove_dir_all(&copy).map_err(|error| file_failure(&copy, &error))
        });
    }
    let copied_logs = log.join("version-2");
    for from in &originals {
        print_progress(ctx, &format!("copying {}", from.display()));
        copy_files(from, &data.join("version-2"), |name| !is_log(name))?;
        copy_files(from, &copied_logs, is_log)?;
    }
    for (_, dir) in dirs.all() {
        hand_over(&dir.join("version-2"), dir)?;
    }

    let output =
        run_checked(Command::new(find_agent()?).args(["verify", "--log-dir"]).args([log, data]))?;
    let VerifyReport { history_end, mut problems } = parse_verify_output(&output, &copied_logs)?;
    // Files that the server would skip at startup are reported, but do not stop the migration.
    problems.extend(compare_digests(data, log, &plan.file)?);
    let digest_setting = plan.file.value("digest.enabled");
    if !problems.is_empty() {
        print_progress(ctx, "the copy contains all transactions, but these files have problems:");
        for problem in &problems {
            print_progress(ctx, problem);
        }
    } else if digest_setting.is_none_or(|value| value.trim().eq_ignore_ascii_case("true")) {
        print_progress(ctx, "verified all copied files: checksums, transactions and digests");
    } else {
        print_progress(ctx, "verified all copied files: checksums and transactions");
    }
    Ok(history_end)
}

/// Parses the output of `zk-agent verify`, which must report a zxid if `directory` has log files.
fn parse_verify_output(output: &str, directory: &Path) -> Result<VerifyReport> {
    let report = VerifyReport::parse(output);
    let logs = log_files(directory).map_err(|error| file_failure(directory, &error))?;
    if report.history_end.is_none() && !logs.is_empty() {
        return Err(missing_zxid("verify"));
    }
    Ok(report)
}

/// Copies the selected files in `from` that `to` does not have yet, using reflinks if possible.
fn copy_files(from: &Path, to: &Path, is_selected: fn(&OsStr) -> bool) -> Result<()> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(from).map_err(|error| file_failure(from, &error))? {
        let name = entry.map_err(|error| file_failure(from, &error))?.file_name();
        if is_selected(&name) && !to.join(&name).exists() {
            files.push(from.join(name));
        }
    }
    for batch in files.chunks(FILES_PER_COPY_MAX) {
        run_checked(Command::new("cp").args(["-a", "--reflink=auto", "--"]).args(batch).arg(to))?;
    }
    Ok(())
}

fn is_log(file_name: &OsStr) -> bool {
    file_name.to_string_lossy().starts_with("log.")
}

/// Stops zk-agent, and exports its data for ZooKeeper. Returns the newest exported zxid.
pub fn stop_and_export(
    ctx: &CommandContext<'_>,
    source: &ServerInstallation,
    args: &BackToZookeeperArgs,
    undo: &mut UndoStack,
) -> Result<Option<Zxid>> {
    let common = &args.common;
    print_progress(ctx, &format!("stopping zk-agent at {}", source.address));
    stop_server(ServerProgram::ZkAgent, &source.address, common, undo)?;
    let export = export_command(&find_agent()?, &common.to, args.extended_types);
    let zxid = install_export(ctx, export, &source.data_dir, &source.log_dir, undo)?;
    zxid.map(Some).ok_or_else(|| missing_zxid("export"))
}

/// Builds a `zk-agent export` command. The caller appends the target directory.
pub fn export_command(agent: &Path, config: &Path, extended_types: bool) -> Command {
    let mut export = Command::new(agent);
    export.arg("export").arg("--config").arg(config);
    if extended_types {
        export.arg("--extended-types");
    }
    export
}

/// Runs the export, and installs the result as `version-2` in ZooKeeper's data and log directories.
/// Returns the newest exported zxid.
pub fn install_export(
    ctx: &CommandContext<'_>,
    mut export: Command,
    data: &Path,
    log: &Path,
    undo: &mut UndoStack,
) -> Result<Option<Zxid>> {
    let stamp = stamp();
    // The exported `myid` is deleted along with this directory, because ZooKeeper has its own.
    let work = tempfile::Builder::new()
        .prefix("zk-agent-export.")
        .permissions(PermissionsExt::from_mode(0o700))
        .tempdir_in(data)
        .map_err(|error| file_failure(data, &error))?;
    let exported = host::run(export.arg(work.path()))?;
    if exported.code != 0 {
        return Err(CommandFailure::new(exit::FAILED, format!("export: {}", exported.stderr)));
    }
    // Warnings about uncommitted transactions and TTLs are printed in every output format.
    if !exported.stderr.is_empty() {
        eprintln!("{}", exported.stderr);
    }
    print_progress(ctx, exported.stdout.trim_end());

    for dir in [data, log] {
        move_aside(ctx, &dir.join("version-2"), &stamp, undo)?;
    }
    let installed_dir = data.join("version-2");
    let exported_dir = work.path().join("version-2");
    std::fs::rename(&exported_dir, &installed_dir)
        .map_err(|error| file_failure(&exported_dir, &error))?;
    undo.rename(installed_dir.clone(), with_suffix(&installed_dir, &format!(".{stamp}.failed")));
    if log != data {
        let logs = log.join("version-2");
        host::create_dir(&logs)?;
        undo.rename(logs.clone(), with_suffix(&logs, &format!(".{stamp}.failed")));
        for file in
            log_files(&installed_dir).map_err(|error| file_failure(&installed_dir, &error))?
        {
            run_checked(Command::new("mv").arg("--").arg(file).arg(&logs))?;
        }
        hand_over(&logs, log)?;
    }

    let owner = std::fs::metadata(data).map_err(|error| file_failure(data, &error))?;
    print_progress(ctx, &format!("changing the owner of the data to user {}", owner.uid()));
    hand_over(&installed_dir, data)?;
    Ok(exported_zxid(&exported.stdout))
}

/// Lists the transaction logs in a `version-2` directory.
pub fn log_files(dir: &Path) -> std::io::Result<Vec<PathBuf>> {
    let entries = std::fs::read_dir(dir)?.flatten();
    let logs = entries.filter(|entry| is_log(&entry.file_name()));
    Ok(logs.map(|entry| entry.path()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_export_is_undone_also_in_a_separate_log_directory() {
        let top = tempfile::tempdir().unwrap();
        let [data, log] = ["data", "log"].map(|name| top.path().join(name));
        for dir in [&data, &log] {
            host::create_dir(&dir.join("version-2")).unwrap();
            host::write(&dir.join("version-2/old"), "").unwrap();
        }
        let mut export = Command::new("sh");
        export.args(["-c", "mkdir -p $0/version-2 && cd $0/version-2 && touch snapshot.1 log.1"]);
        let target = crate::session::client_session::ConnectOptions {
            servers: String::new(),
            session_timeout_ms: 1,
            call_timeout_ms: 1,
            auth: Vec::new(),
            security: Default::default(),
            sasl: None,
            default_acl: zk_wire::Acl::open(),
        };
        let mut out = Vec::new();
        let mut undo = UndoStack::default();
        let printer = crate::output::printer::OutputPrinter::new(
            crate::output::printer::OutputFormat::Json,
            &mut out,
        );
        let ctx = CommandContext::new(target, None, printer, Default::default());
        install_export(&ctx, export, &data, &log, &mut undo).unwrap();
        assert!(log.join("version-2/log.1").exists());
        let failure = undo
            .revert_after(CommandFailure::new(exit::FAILED, "no start"), ServerProgram::ZkAgent);
        assert!(failure.message.ends_with("all changes were reverted"), "{failure}");
        assert!([data, log].iter().all(|dir| dir.join("version-2/old").exists()));
    }

    #[test]
    fn a_copy_with_logs_is_refused_if_verify_reports_no_zxid() {
        let copy = tempfile::tempdir().unwrap();
        let without_zxid = "good snapshot.5: good, 4 znodes\n";
        assert_eq!(parse_verify_output(without_zxid, copy.path()).unwrap().history_end, None);

        std::fs::write(copy.path().join("log.6"), "").unwrap();
        let failure = parse_verify_output(without_zxid, copy.path()).unwrap_err();
        assert_eq!(failure, missing_zxid("verify"));

        let with_zxid = "good version-2 makes one history up to 0x7\n";
        assert_eq!(parse_verify_output(with_zxid, copy.path()).unwrap().history_end, Some(Zxid(7)));
    }

    #[test]
    fn only_missing_txns_fail_a_migration() {
        let after = ServingStatus {
            mode: ServerMode::Standalone,
            znodes: None,
            zxid: Some(Zxid(7)),
            program: ServerProgram::ZkAgent,
            release: String::new(),
        };
        for old_zxid in [None, Some(Zxid(6)), Some(Zxid(7))] {
            assert!(check_no_data_lost(None, old_zxid, &after).is_ok(), "{old_zxid:?}");
        }
        let failure = check_no_data_lost(None, Some(Zxid(8)), &after).unwrap_err();
        let expected = "ZooKeeper has the newest data, up to zxid 0x8";
        assert!(failure.message.contains(expected), "{failure}");
    }
}
