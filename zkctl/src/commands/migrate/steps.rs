//! Copies or exports the data of a stopped server, in steps that can be reverted.

use std::ffi::OsStr;
use std::os::unix::fs::{MetadataExt, PermissionsExt, lchown};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;
use zk_config::packaged_unit::is_in_config_dir;
use zk_config::stored_data::ZOOKEEPER_GUARD;
use zk_wire::Zxid;

use super::copy_check::compare_digests;
use super::directories::AgentDirectories;
use super::file_access;
use super::installation::ServerInstallation;
use super::newest_data::ServerProgram;
use super::plan::MigrationPlan;
use super::running_units::{drop_in_path, is_enabled, replace_drop_in, systemctl};
use super::service::{AGENT_UNIT, BACKUP_TIMER};
use super::undo::UndoStack;
use crate::base::durable_file::{create_dirs, sync_directory};
use crate::base::failure::{CommandFailure, Result, fail};
use crate::base::host::{self, file_failure, find_agent, run_checked, with_suffix};
use crate::base::service_directories::{self, DROP_IN_NAME};
use crate::session::context::CommandContext;

/// The maximum number of files on the command line of one `cp` or `mv`.
const FILES_PER_COPY_MAX: usize = 100;
/// The directory to which `zk-agent-backup.service` writes.
const PACKAGED_BACKUP_DIR: &str = "/var/lib/zk-agent-backup";

/// Returns an unused name for `path` that ends with the current time.
pub fn dated_name(path: &Path) -> PathBuf {
    let mut time = jiff::Timestamp::now();
    loop {
        let name = with_suffix(path, &time.strftime(".%Y%m%d%H%M%S").to_string());
        if name.symlink_metadata().is_err() {
            return name;
        }
        time += jiff::SignedDuration::from_secs(1);
    }
}

/// Prints a progress message, unless the output format is JSON.
pub fn print_progress(ctx: &CommandContext, message: &str) {
    if !ctx.printer.is_json() {
        eprintln!("zkctl: {message}");
    }
}

/// Renames a path, if it exists, by appending the current time.
fn move_aside(ctx: &CommandContext, path: &Path, undo: &mut UndoStack) -> Result<()> {
    if !path.exists() {
        return Ok(());
    }
    let to = dated_name(path);
    std::fs::rename(path, &to).map_err(|error| file_failure(path, &error))?;
    print_progress(ctx, &format!("moved {} to {}", path.display(), to.display()));
    undo.rename(to, path.to_owned());
    Ok(())
}

/// Moves the files of `program` from `dir` to a directory beside it. The guard stays, so that the
/// server cannot start empty meanwhile.
pub fn move_data_aside(
    ctx: &CommandContext,
    dir: &Path,
    program: ServerProgram,
    undo: &mut UndoStack,
) -> Result<()> {
    let aside = dated_name(dir);
    let failed = with_suffix(&aside, ".failed");
    let has_moved = move_contents(dir, &aside, program)?;
    if has_moved {
        let from = dir.display();
        let to = aside.display();
        print_progress(ctx, &format!("moved the files in {from} to {to}"));
    }
    let dir = dir.to_owned();
    undo.push(move || {
        move_contents(&dir, &failed, program)?;
        if has_moved {
            move_contents(&aside, &dir, program)?;
            std::fs::remove_dir(&aside).map_err(|error| file_failure(&aside, &error))?;
        }
        Ok(())
    });
    Ok(())
}

/// Moves everything but the guard of `program`, and returns whether there was anything. A new
/// destination gets the owner and permissions of `from`.
fn move_contents(from: &Path, to: &Path, program: ServerProgram) -> Result<bool> {
    let files = list_files(from, |name| name != program.guard_name())?;
    if files.is_empty() {
        return Ok(false);
    }
    if !to.exists() {
        let mode = from.metadata().map_err(|error| file_failure(from, &error))?.mode();
        create_dirs(to, mode & 0o777).map_err(|error| file_failure(to, &error))?;
        copy_owner(to, from)?;
    }
    move_files(&files, to)?;
    sync_directory(from).map_err(|error| file_failure(from, &error))?;
    Ok(true)
}

/// Durably moves files into a directory, which may be on another file system.
fn move_files(files: &[PathBuf], to: &Path) -> Result<()> {
    for batch in files.chunks(FILES_PER_COPY_MAX) {
        run_checked(Command::new("mv").arg("--").args(batch).arg(to))?;
    }
    sync_directory(to).map_err(|error| file_failure(to, &error))
}

fn list_files(dir: &Path, is_selected: impl Fn(&OsStr) -> bool) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(dir).map_err(|error| file_failure(dir, &error))? {
        let entry = entry.map_err(|error| file_failure(dir, &error))?;
        if is_selected(&entry.file_name()) {
            files.push(entry.path());
        }
    }
    Ok(files)
}

/// Replaces a file, and keeps its previous contents under a dated name. `write` writes the file.
pub fn replace_file(
    path: &Path,
    undo: &mut UndoStack,
    write: impl FnOnce(&Path) -> Result<()>,
) -> Result<()> {
    // The file itself stays in place, so that an interruption never leaves a server without it.
    let path = path.canonicalize().unwrap_or_else(|_| path.to_owned());
    if path.exists() {
        let previous = dated_name(&path);
        let bytes = std::fs::read(&path).map_err(|error| file_failure(&path, &error))?;
        host::write_like(&previous, &bytes, &path)?;
        undo.rename(previous, path.clone());
    } else {
        let path = path.clone();
        undo.push(move || host::remove(&path));
    }
    write(&path)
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

/// Builds the error for a zk-agent command that did not report a zxid. Without that zxid, lost
/// transactions could go unnoticed.
fn missing_zxid(command: &str) -> CommandFailure {
    CommandFailure::failed(format!(
        "zk-agent {command} did not report the newest zxid; install the same version of zk-agent \
         and zkctl"
    ))
}

/// Writes zk-agent's configuration, and gives the packaged service access to its directories.
pub fn configure_agent(
    ctx: &CommandContext,
    source: &ServerInstallation,
    plan: &MigrationPlan,
    dirs: &AgentDirectories,
    to: &Path,
    is_packaged: bool,
    undo: &mut UndoStack,
) -> Result<()> {
    if is_packaged {
        write_drop_in(ctx, &dirs.outside_sandbox(), undo)?;
    }
    // The ID comes first, because a member's settings cannot be read without it.
    let myid = dirs.data.join("myid");
    move_aside(ctx, &myid, undo)?;
    if let Some(id) = source.id {
        host::write(&myid, &format!("{id}\n"))?;
        copy_owner(&myid, &dirs.data)?;
    }
    if let (Some(path), Some(members)) =
        (source.dynamic_file_destination(to), &source.settings.dynamic)
    {
        replace_file(&path, undo, |path| host::write_like(path, &members.bytes(), path))?;
    }
    print_progress(ctx, &format!("writing {}", to.display()));
    replace_file(to, undo, |to| {
        file_access::write_settings(to, &plan.file, dirs.server_user.as_ref())
    })?;
    // With `reconfigEnabled`, the server rewrites its configuration files. A directory other than
    // the package's may be shared with other programs.
    if plan.file.is_on("reconfigEnabled")
        && is_in_config_dir(to)
        && let Some(server_user) = &dirs.server_user
    {
        let files = [Some(to.to_owned()), source.dynamic_file_destination(to)];
        for path in files.into_iter().flatten().chain([host::parent(to).to_owned()]) {
            let previous = path.metadata().ok().map(|metadata| metadata.uid());
            let set_owner =
                move |uid| lchown(&path, uid, None).map_err(|error| file_failure(&path, &error));
            set_owner(Some(server_user.user.uid.as_raw()))?;
            undo.push(move || set_owner(previous));
        }
    }
    Ok(())
}

/// Gives the packaged service access to `directories`, replacing the drop-in of an earlier run.
fn write_drop_in(ctx: &CommandContext, directories: &[String], undo: &mut UndoStack) -> Result<()> {
    let path = drop_in_path(AGENT_UNIT, DROP_IN_NAME);
    let text = (!directories.is_empty()).then(|| service_directories::drop_in(directories));
    if text.is_some() {
        print_progress(ctx, &format!("writing {}", path.display()));
    }
    replace_drop_in(path, text.as_deref(), undo)
}

/// Copies snapshots and logs, and runs `zk-agent verify` on the copy. Returns its newest zxid.
pub fn copy_data(
    ctx: &CommandContext,
    source: &ServerInstallation,
    plan: &MigrationPlan,
    dirs: &AgentDirectories,
    undo: &mut UndoStack,
) -> Result<Option<Zxid>> {
    for (_, dir) in dirs.all() {
        move_data_aside(ctx, &dir.join("zk-agent"), ServerProgram::ZkAgent, undo)?;
        move_aside(ctx, &dir.join("version-2"), undo)?;
    }
    let data = &dirs.data;
    let log = dirs.log_or_data();
    let mut originals = vec![source.data_dir.join("version-2"), source.log_dir.join("version-2")];
    originals.dedup();
    let model = &originals[0];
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

    let output = run_checked(
        Command::new(find_agent()?).args(["verify", "--json", "--log-dir"]).args([log, data]),
    )?;
    let (history_end, mut problems) = parse_verify_output(&output, &copied_logs)?;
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

/// Returns the newest zxid and the problems that `zk-agent verify` has reported. There must be a
/// zxid if `directory` has log files.
fn parse_verify_output(output: &str, directory: &Path) -> Result<(Option<Zxid>, Vec<String>)> {
    let report: Value = serde_json::from_str(output).unwrap_or_default();
    let findings = report["findings"].as_array().ok_or_else(|| missing_zxid("verify"))?;
    let history_end = report["zookeeper_zxid"].as_str().and_then(Zxid::from_hex);
    if history_end.is_none() && !log_files(directory)?.is_empty() {
        return Err(missing_zxid("verify"));
    }
    let problems = findings.iter().filter(|finding| finding["verdict"] != "good");
    let problems = problems.filter_map(|finding| finding["text"].as_str().map(str::to_owned));
    Ok((history_end, problems.collect()))
}

/// Copies the selected files in `from` that `to` does not have yet, using reflinks if possible.
fn copy_files(from: &Path, to: &Path, is_selected: fn(&OsStr) -> bool) -> Result<()> {
    let is_new = |name: &OsStr| name != ZOOKEEPER_GUARD && !to.join(name).exists();
    let files = list_files(from, |name| is_selected(name) && is_new(name))?;
    for batch in files.chunks(FILES_PER_COPY_MAX) {
        run_checked(Command::new("cp").args(["-a", "--reflink=auto", "--"]).args(batch).arg(to))?;
    }
    Ok(())
}

fn is_log(file_name: &OsStr) -> bool {
    file_name.to_string_lossy().starts_with("log.") && file_name != ZOOKEEPER_GUARD
}

/// Builds a `zk-agent export` command. The caller appends the target directory.
pub fn export_command(agent: &Path, config: &Path, extended_types: bool) -> Command {
    let mut export = Command::new(agent);
    export.args(["export", "--json", "--config"]).arg(config);
    if extended_types {
        export.arg("--extended-types");
    }
    export
}

/// Runs the export, and installs the result in the `version-2` of ZooKeeper's data and log directories.
/// Returns the newest exported zxid.
pub fn install_export(
    ctx: &CommandContext,
    mut export: Command,
    data: &Path,
    log: &Path,
    undo: &mut UndoStack,
) -> Result<Option<Zxid>> {
    // The exported `myid` is deleted along with this directory, because ZooKeeper has its own.
    let work = tempfile::Builder::new()
        .prefix("zk-agent-export.")
        .permissions(PermissionsExt::from_mode(0o700))
        .tempdir_in(data)
        .map_err(|error| file_failure(data, &error))?;
    let exported = host::run(export.arg(work.path()))?;
    if exported.code != 0 {
        return fail(format!("export: {}", exported.stderr));
    }
    // Warnings about uncommitted transactions and TTLs are printed in every output format.
    if !exported.stderr.is_empty() {
        eprintln!("{}", exported.stderr);
    }
    let report: Value = serde_json::from_str(&exported.stdout).unwrap_or_default();
    let zxid = report["zxid"].as_str().and_then(Zxid::from_hex);
    let zxid = zxid.ok_or_else(|| missing_zxid("export"))?;
    let znodes = &report["znodes"];
    let sessions = &report["sessions"];
    print_progress(ctx, &format!("exported zxid={zxid} znodes={znodes} sessions={sessions}"));

    let [snapshots, logs] = [data, log].map(|dir| dir.join("version-2"));
    let exported_dir = work.path().join("version-2");
    copy_owner(&exported_dir, &snapshots)?;
    move_data_aside(ctx, &snapshots, ServerProgram::ZooKeeper, undo)?;
    if logs != snapshots {
        move_data_aside(ctx, &logs, ServerProgram::ZooKeeper, undo)?;
    }
    move_files(&log_files(&exported_dir)?, &logs)?;
    move_contents(&exported_dir, &snapshots, ServerProgram::ZooKeeper)?;
    Ok(Some(zxid))
}

/// Lists the transaction logs in a `version-2` directory.
pub fn log_files(dir: &Path) -> Result<Vec<PathBuf>> {
    list_files(dir, is_log)
}

/// Backs up the data of the server that uses `config` and `data_dir`. The switch has succeeded by
/// now, so a failure is only reported.
pub fn back_up(ctx: &CommandContext, config: &Path, data_dir: &Path, is_packaged: bool) {
    let to =
        if is_packaged { PACKAGED_BACKUP_DIR.into() } else { with_suffix(data_dir, "-backup") };
    print_progress(ctx, &format!("backing up to {}", to.display()));
    let result = if is_packaged {
        systemctl(&["start", "zk-agent-backup.service"])
    } else {
        find_agent().and_then(|agent| {
            let mut backup = Command::new(agent);
            run_checked(backup.args(["backup", "--config"]).arg(config).arg("--to").arg(&to))?;
            copy_owner(&to, &data_dir.join("zk-agent"))
        })
    };
    if is_packaged && !is_enabled(BACKUP_TIMER) {
        let command = format!("systemctl enable --now {BACKUP_TIMER}");
        print_progress(ctx, &format!("for a daily backup, run: {command}"));
    }
    if let Err(failure) = result {
        eprintln!(
            "zkctl: warning: the backup has failed, so take one with zk-agent backup: {failure}"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::failure::exit;

    #[test]
    fn an_export_is_undone_also_in_a_separate_log_directory() {
        let top = tempfile::tempdir().unwrap();
        let [data, log] = ["data", "log"].map(|name| top.path().join(name));
        for dir in [&data, &log] {
            host::create_dir(&dir.join("version-2")).unwrap();
            host::write(&dir.join("version-2/old"), "").unwrap();
        }
        let mut export = Command::new("sh");
        let files = "mkdir -p $0/version-2 && cd $0/version-2 && touch snapshot.1 log.1";
        export.args(["-c", &format!(r#"{files} && echo '{{"zxid":"0x1"}}'"#)]);
        let target = crate::session::client_session::ConnectOptions {
            servers: String::new(),
            session_timeout_ms: 1,
            call_timeout_ms: 1,
            auth: Vec::new(),
            security: Default::default(),
            sasl: None,
            default_acl: zk_wire::Acl::open(),
        };
        let mut undo = UndoStack::default();
        let printer = crate::output::printer::OutputPrinter::new(
            crate::output::printer::OutputFormat::Json,
            std::io::sink(),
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
        let without_zxid = r#"{"findings":[{"verdict":"skipped","text":"a"}]}"#;
        assert_eq!(
            parse_verify_output(without_zxid, copy.path()).unwrap(),
            (None, vec!["a".to_owned()])
        );

        std::fs::write(copy.path().join("log.6"), "").unwrap();
        let failure = parse_verify_output(without_zxid, copy.path()).unwrap_err();
        assert_eq!(failure, missing_zxid("verify"));

        let with_zxid = r#"{"findings":[],"zookeeper_zxid":"0x7"}"#;
        assert_eq!(parse_verify_output(with_zxid, copy.path()).unwrap().0, Some(Zxid(7)));
    }
}
