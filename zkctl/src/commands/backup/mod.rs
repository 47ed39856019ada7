//! The `backup` command, which downloads a snapshot of all data from a server's admin port.

pub mod verifier;

use std::fs::File;
use std::io::{self, BufWriter, IsTerminal};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::{Map, Value, json};
use zk_config::private_output::close_stdout_to_others;
use zk_status::is_not_serving;

use super::backup::verifier::BackupVerifier;
use crate::base::durable_file::{self, FileAccess, IfExists, PendingFile};
use crate::base::failure::{CommandFailure, Result, exit, fail, misuse};
use crate::base::host::file_failure;
use crate::base::interrupt;
use crate::ensemble::admin::client::AdminClient;
use crate::output::printer::object;
use crate::session::context::CommandContext;

/// How long to wait for a silent server if `--timeout` is not given. The timeout is long because
/// the server writes or loads all of its data before it responds.
const DEFAULT_IDLE_TIMEOUT: Duration = Duration::from_secs(600);

/// Saves all data of a running server or ensemble.
#[derive(Clone, Debug, clap::Args)]
pub struct BackupArgs {
    /// The backup file to create, or - for standard output. The file must not exist yet
    pub file: PathBuf,
}

/// Returns a client for each admin port, with a timeout that suits a backup or a restore.
pub fn admin_clients(ctx: &mut CommandContext) -> Result<Vec<AdminClient>> {
    let limit = ctx.limit.unwrap_or(DEFAULT_IDLE_TIMEOUT);
    let clients = AdminClient::for_command(ctx, false)?;
    Ok(clients.into_iter().map(|client| client.with_limit(limit)).collect())
}

pub fn backup(ctx: &mut CommandContext, args: &BackupArgs) -> Result<()> {
    if args.file == Path::new("-") {
        if io::stdout().is_terminal() {
            return misuse(
                "backup: cannot write to a terminal; redirect standard output to a file or a pipe",
            );
        }
        close_stdout_to_others()?;
        return download_from_any(ctx, args, None).map(drop);
    }
    if args.file.symlink_metadata().is_ok() {
        let message =
            format!("backup: {} already exists; choose another file name", args.file.display());
        return fail(message);
    }

    let saved = download_from_any(ctx, args, Some(&args.file))?;
    ctx.printer.record(saved)
}

/// Downloads a backup to `target`, or to standard output if `target` is `None`. Every member has
/// all of the data, so this uses the first server that is available.
fn download_from_any(
    ctx: &mut CommandContext,
    args: &BackupArgs,
    target: Option<&Path>,
) -> Result<Map<String, Value>> {
    let file_error = |error: io::Error| file_failure(&args.file, &error);
    let mut last_failure =
        CommandFailure::usage("backup: no admin address is known; specify one with --admin");
    for client in admin_clients(ctx)? {
        let pending =
            target.map(|path| PendingFile::create(path, FileAccess::PRIVATE, IfExists::Fail));
        let pending = pending.transpose().map_err(file_error)?;
        let file = match &pending {
            Some(pending) => pending.file().try_clone(),
            None => io::stdout().as_fd().try_clone_to_owned().map(File::from),
        };

        let sender = client.clone();
        let mut file = BackupVerifier::new(BufWriter::new(file.map_err(file_error)?));
        let (zxid, mut saved) = interrupt::run_blocking(move || {
            (sender.download("/commands/snapshot?streaming=true", &mut file), file)
        })?;
        if let Some(error) = saved.error.take() {
            return Err(file_error(error));
        }

        let bytes = saved.bytes;
        last_failure = match (zxid, saved.validation_error()) {
            (Ok(zxid), None) => {
                let file = saved.finish().map_err(file_error)?;
                match pending {
                    Some(pending) => pending.commit().map_err(file_error)?,
                    None => durable_file::sync(file.get_ref()).map_err(file_error)?,
                }
                return Ok(summary_fields(&client, &args.file, json!(zxid), bytes));
            }
            (Ok(_), Some(fault)) => invalid_backup_error(&client, &saved.head, fault),
            // Bytes written to standard output cannot be taken back, so do not try another server.
            (Err(failure), _) if target.is_none() && bytes > 0 => return Err(failure),
            (Err(failure), _) => failure,
        };
        if ![exit::UNREACHABLE, exit::NO_QUORUM].contains(&last_failure.exit_code) {
            break;
        }
    }
    Err(last_failure)
}

/// Returns the error for a successful HTTP response that does not contain a valid backup.
///
/// Like ZooKeeper, a server that has no quorum responds with status 200 and an error message.
fn invalid_backup_error(client: &AdminClient, answer: &[u8], fault: &str) -> CommandFailure {
    let server = &client.address;
    if is_not_serving(&String::from_utf8_lossy(answer)) {
        let message = format!("backup: {server} has no quorum; run `zk-agent backup` on its host");
        return CommandFailure::new(exit::NO_QUORUM, message);
    }
    CommandFailure::failed(format!("backup: the response from {server} {fault}; check --admin"))
}

/// Returns the summary that `backup` and `restore` print.
pub fn summary_fields(
    client: &AdminClient,
    file: &Path,
    zxid: Value,
    bytes: u64,
) -> Map<String, Value> {
    object([
        ("server", json!(client.address.to_string())),
        ("file", json!(file.to_string_lossy())),
        ("zxid", zxid),
        ("bytes", json!(bytes)),
    ])
}
