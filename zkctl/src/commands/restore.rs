//! The `restore` command, which uploads a backup to a standalone server's admin port.

use std::fs::File;
use std::io::{self, IsTerminal, Read, Seek, Write};
use std::path::{Path, PathBuf};

use serde_json::json;

use super::backup::verifier::BackupVerifier;
use crate::base::failure::{Result, exit, fail, fail_with, misuse};
use crate::base::host::{ask_confirmation, file_failure};
use crate::base::interrupt;
use crate::commands::backup::{admin_clients, summary_fields};
use crate::ensemble::admin::client::AdminClient;
use crate::session::context::CommandContext;

/// Replaces all data on a standalone server with a backup.
#[derive(Clone, Debug, clap::Args)]
pub struct RestoreArgs {
    /// The backup to restore: a file from zkctl backup, a directory from zk-agent backup, a
    /// ZooKeeper snapshot, or - for standard input
    pub file: PathBuf,
    /// Do not ask for confirmation
    #[arg(short = 'y', long)]
    pub yes: bool,
}

/// Opens and verifies a backup, and returns it along with its size.
///
/// The backup is verified locally because even a rejected upload counts toward the server's rate
/// limit.
fn open_checked(path: &Path) -> Result<(Box<dyn Read + Send>, u64)> {
    let file_error = |error: io::Error| file_failure(path, &error);
    let mut verifier = BackupVerifier::new(io::sink());
    let body: Box<dyn Read + Send> = if path == Path::new("-") {
        if io::stdin().is_terminal() {
            return misuse(
                "restore: cannot read from a terminal; redirect a backup to standard input",
            );
        }
        let mut bytes = Vec::new();
        io::stdin().read_to_end(&mut bytes).map_err(file_error)?;
        for chunk in bytes.chunks(1 << 16) {
            verifier.write_all(chunk)?;
        }
        Box::new(io::Cursor::new(bytes))
    } else {
        let is_file = path.metadata().map_err(file_error)?.is_file();
        let mut file = File::open(if is_file { path.to_owned() } else { snapshot_in(path)? })
            .map_err(file_error)?;
        io::copy(&mut file, &mut verifier).and_then(|_| file.rewind()).map_err(file_error)?;
        Box::new(file)
    };

    let Some(fault) = verifier.validation_error() else { return Ok((body, verifier.bytes)) };
    fail(format!("restore: {} {fault}; nothing was changed", path.display()))
}

/// Returns the snapshot in a directory created by `zk-agent backup`. A server's data directory is
/// rejected, because its snapshots do not contain the most recent transactions.
fn snapshot_in(dir: &Path) -> Result<PathBuf> {
    let version_dir = dir.join("version-2");
    let entries = std::fs::read_dir(&version_dir).into_iter().flatten().flatten();
    let names: Vec<String> =
        entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
    let zxids = |prefix| names.iter().filter_map(move |name| name.strip_prefix(prefix));
    match zxids("snapshot.").collect::<Vec<_>>()[..] {
        [zxid] if zxids("log.").all(|log| log == zxid) && !dir.join("zk-agent").exists() => {
            Ok(version_dir.join(format!("snapshot.{zxid}")))
        }
        _ => misuse(format!(
            "restore: {} is neither a file nor a readable zk-TIME-ZXID directory created by \
             zk-agent backup",
            dir.display()
        )),
    }
}

pub fn restore(ctx: &mut CommandContext, args: &RestoreArgs) -> Result<()> {
    let Ok([client]) = <[AdminClient; 1]>::try_from(admin_clients(ctx)?) else {
        return misuse("restore: specify exactly one server with -s or --admin");
    };
    let (file, bytes) = open_checked(&args.file)?;
    let question = format!("Replace all data on {} with {}?", client.address, args.file.display());
    if !args.yes && !ask_confirmation(&question)? {
        let message = "restore: not confirmed; use --yes to replace all data on the server";
        return fail_with(exit::UNCONFIRMED, message);
    }

    let sender = client.clone();
    let response =
        interrupt::run_blocking(move || sender.upload("/commands/restore", file, bytes))??;
    let zxid = response["last_zxid"].as_i64().map(crate::output::printer::hex);
    ctx.printer.record(summary_fields(&client, &args.file, json!(zxid), bytes))
}
