//! backup and restore: a server's whole state as one file, through its admin port.
//!
//! The file is a snapshot in the format of Apache's server. It gets its name only when it is whole.

use std::fs::{File, OpenOptions};
use std::io::{self, BufWriter, IsTerminal, Read, Seek};
use std::os::fd::AsFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::{Map, Value, json};

use super::checked::Checked;
use super::client::Client;
use crate::context::Context;
use crate::failure::{Failure, Result, exit};
use crate::host::{confirmed, of_file};
use crate::interrupt;

/// How long a server may be silent without `--timeout`: it first writes or loads all its data.
const SILENCE_MAX: Duration = Duration::from_secs(600);

/// Saves all data of a running server or ensemble.
#[derive(Clone, Debug, clap::Args)]
pub struct Backup {
    /// The file to write, which must not exist, or - for standard output
    pub file: PathBuf,
}

/// Replaces all data of a standalone server by a backup.
#[derive(Clone, Debug, clap::Args)]
pub struct Restore {
    /// A file of zkctl backup, a folder of zk-agent backup, a snapshot of Apache's server, or - for standard input
    pub file: PathBuf,
    /// Do not ask for confirmation
    #[arg(short = 'y', long)]
    pub yes: bool,
}

fn clients(ctx: &mut Context<'_>) -> Result<Vec<Client>> {
    let limit = ctx.limit.unwrap_or(SILENCE_MAX);
    Ok(Client::each(ctx, false)?.into_iter().map(|client| client.with_limit(limit)).collect())
}

/// backup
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
    let mut part = args.file.clone().into_os_string();
    part.push(format!(".part-{}", std::process::id()));
    let done = from_any(ctx, args, Some(Path::new(&part)));
    // After a success there is no such file.
    let _ = std::fs::remove_file(part);
    ctx.printer.record(done?)
}

/// Downloads through the file `part`, or to standard output. Every member has all data, so the first
/// one that serves will do.
fn from_any(
    ctx: &mut Context<'_>,
    args: &Backup,
    part: Option<&Path>,
) -> Result<Map<String, Value>> {
    let failed = |error: io::Error| of_file(&args.file, &error);
    let mut last = Failure::usage("backup: no admin port is named; give --admin");
    for client in clients(ctx)? {
        let file = match part {
            Some(part) => {
                OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(part)
            }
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
                if let Some(part) = part {
                    file.get_ref().sync_all().map_err(failed)?;
                    std::fs::rename(part, &args.file).map_err(failed)?;
                }
                return Ok(fields(&client, &args.file, json!(zxid), bytes));
            }
            (Ok(_), Some(fault)) => no_backup(&client, &saved.head, fault),
            // What has gone to standard output cannot be taken back.
            (Err(failure), _) if part.is_none() && bytes > 0 => return Err(failure),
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
    if String::from_utf8_lossy(answer).contains("is not currently serving requests") {
        let what = format!("backup: {server} has no quorum; run `zk-agent backup` on its host");
        return Failure::new(exit::NO_QUORUM, what);
    }
    Failure::new(exit::FAILED, format!("backup: the answer of {server} {fault}; check --admin"))
}

/// Checks a backup, because a server counts a refused one for its rate limit. Returns it with its size.
fn open_checked(path: &Path) -> Result<(Box<dyn Read + Send>, u64)> {
    let failed = |error: io::Error| of_file(path, &error);
    let mut checked = Checked::new(io::sink());
    let body: Box<dyn Read + Send> = if path == Path::new("-") {
        if io::stdin().is_terminal() {
            return Err(Failure::usage("restore: - needs a backup as standard input"));
        }
        let mut bytes = Vec::new();
        io::stdin().read_to_end(&mut bytes).map_err(failed)?;
        bytes.chunks(1 << 16).try_for_each(|piece| io::Write::write_all(&mut checked, piece))?;
        Box::new(io::Cursor::new(bytes))
    } else {
        let is_file = path.metadata().map_err(failed)?.is_file();
        let mut file = File::open(if is_file { path.to_owned() } else { snapshot_in(path)? })
            .map_err(failed)?;
        io::copy(&mut file, &mut checked).and_then(|_| file.rewind()).map_err(failed)?;
        Box::new(file)
    };
    let Some(fault) = checked.fault() else { return Ok((body, checked.bytes)) };
    Err(Failure::new(
        exit::FAILED,
        format!("restore: {} {fault}; nothing was changed", path.display()),
    ))
}

/// The snapshot in a folder of `zk-agent backup`. In a server's directory no snapshot has all data.
fn snapshot_in(dir: &Path) -> Result<PathBuf> {
    let folder = dir.join("version-2");
    let entries = std::fs::read_dir(&folder).into_iter().flatten().flatten();
    let names: Vec<String> =
        entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
    let zxids = |prefix| names.iter().filter_map(move |name| name.strip_prefix(prefix));
    match zxids("snapshot.").collect::<Vec<_>>()[..] {
        [zxid] if zxids("log.").all(|log| log == zxid) && !dir.join("zk-agent").exists() => {
            Ok(folder.join(format!("snapshot.{zxid}")))
        }
        _ => Err(Failure::usage(format!(
            "restore: {} is not a file, nor a readable folder zk-TIME-ZXID of zk-agent backup",
            dir.display()
        ))),
    }
}

/// restore
pub fn restore(ctx: &mut Context<'_>, args: &Restore) -> Result<()> {
    let Ok([client]) = <[Client; 1]>::try_from(clients(ctx)?) else {
        return Err(Failure::usage("restore: name exactly one server, with -s or --admin"));
    };
    let (file, bytes) = open_checked(&args.file)?;
    let question = format!("Replace all data of {} by {}?", client.address, args.file.display());
    if !args.yes && !confirmed(&question)? {
        let what =
            "restore: not confirmed; it replaces all data of the server, and --yes does that";
        return Err(Failure::new(exit::UNCONFIRMED, what));
    }
    let sender = client.clone();
    let answer = interrupt::aside(move || sender.upload("/commands/restore", file, bytes))??;
    let zxid = answer["last_zxid"].as_i64().map(crate::output::hex);
    ctx.printer.record(fields(&client, &args.file, json!(zxid), bytes))
}

fn fields(client: &Client, file: &Path, zxid: Value, bytes: u64) -> Map<String, Value> {
    let fields = [
        ("server", json!(client.address.to_string())),
        ("file", json!(file.to_string_lossy())),
        ("zxid", zxid),
        ("bytes", json!(bytes)),
    ];
    fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}
