//! backup: saves a server's whole state as one file, through its admin port.

pub mod checked;

use std::fs::File;
use std::io::{self, BufWriter, IsTerminal};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::{Map, Value, json};
use zk_wire::status::is_not_serving;

use super::backup::checked::Checked;
use crate::base::durable::{self, FileAccess, IfExists, PendingFile};
use crate::base::failure::{Failure, Result, exit};
use crate::base::host::of_file;
use crate::base::interrupt;
use crate::ensemble::admin::client::Client;
use crate::session::context::Context;

/// How long a server may be silent without `--timeout`: it first writes or loads all its data.
const SILENCE_MAX: Duration = Duration::from_secs(600);

/// Saves all data of a running server or ensemble.
#[derive(Clone, Debug, clap::Args)]
pub struct Backup {
    /// The backup file to create, or - for standard output. The file must not exist yet
    pub file: PathBuf,
}

pub fn clients(ctx: &mut Context<'_>) -> Result<Vec<Client>> {
    let limit = ctx.limit.unwrap_or(SILENCE_MAX);
    Ok(Client::each(ctx, false)?.into_iter().map(|client| client.with_limit(limit)).collect())
}

pub fn backup(ctx: &mut Context<'_>, args: &Backup) -> Result<()> {
    if args.file == Path::new("-") {
        if io::stdout().is_terminal() {
            return Err(Failure::usage("backup: - needs a file or a pipe as standard output"));
        }
        return from_any(ctx, args, None).map(drop);
    }
    if args.file.symlink_metadata().is_ok() {
        let what = format!("backup: {} exists already; give another name", args.file.display());
        return Err(Failure::new(exit::FAILED, what));
    }
    let saved = from_any(ctx, args, Some(&args.file))?;
    ctx.printer.record(saved)
}

/// Downloads to the file `target`, or to standard output. Every member has all data, so the first
/// one that serves will do.
fn from_any(
    ctx: &mut Context<'_>,
    args: &Backup,
    target: Option<&Path>,
) -> Result<Map<String, Value>> {
    let failed = |error: io::Error| of_file(&args.file, &error);
    let mut last = Failure::usage("backup: no admin port is named; give --admin");
    for client in clients(ctx)? {
        let pending =
            target.map(|path| PendingFile::create(path, FileAccess::PRIVATE, IfExists::Fail));
        let pending = pending.transpose().map_err(failed)?;
        let file = match &pending {
            Some(pending) => pending.file().try_clone(),
            None => io::stdout().as_fd().try_clone_to_owned().map(File::from),
        };
        let (sender, mut file) =
            (client.clone(), Checked::new(BufWriter::new(file.map_err(failed)?)));
        let (zxid, mut saved) = interrupt::aside(move || {
            (sender.download("/commands/snapshot?streaming=true", &mut file), file)
        })?;
        saved.error.take().map_or(Ok(()), |error| Err(failed(error)))?;
        let bytes = saved.bytes;
        last = match (zxid, saved.fault()) {
            (Ok(zxid), None) => {
                let file = saved.finish().map_err(failed)?;
                match pending {
                    Some(pending) => pending.commit().map_err(failed)?,
                    None => durable::sync(file.get_ref()).map_err(failed)?,
                }
                return Ok(fields(&client, &args.file, json!(zxid), bytes));
            }
            (Ok(_), Some(fault)) => no_backup(&client, &saved.head, fault),
            // What has gone to standard output cannot be taken back.
            (Err(failure), _) if target.is_none() && bytes > 0 => return Err(failure),
            (Err(failure), _) => failure,
        };
        if ![exit::NOT_REACHED, exit::NO_QUORUM].contains(&last.exit) {
            break;
        }
    }
    Err(last)
}

/// A server without a quorum answers with status 200 and an error, as Apache's does.
fn no_backup(client: &Client, answer: &[u8], fault: &str) -> Failure {
    let server = &client.address;
    if is_not_serving(&String::from_utf8_lossy(answer)) {
        let what = format!("backup: {server} has no quorum; run `zk-agent backup` on its host");
        return Failure::new(exit::NO_QUORUM, what);
    }
    Failure::new(exit::FAILED, format!("backup: the answer of {server} {fault}; check --admin"))
}

pub fn fields(client: &Client, file: &Path, zxid: Value, bytes: u64) -> Map<String, Value> {
    let fields = [
        ("server", json!(client.address.to_string())),
        ("file", json!(file.to_string_lossy())),
        ("zxid", zxid),
        ("bytes", json!(bytes)),
    ];
    fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}
