//! The `export` command, which writes a subtree in JSON Lines format.

use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::os::fd::AsFd;
use std::path::Path;

use zk_config::private_output::close_stdout_to_others;
use zk_wire::Acl;

use crate::base::durable_file::{self, FileAccess, IfExists, PendingFile};
use crate::base::error_messages::RESERVED_ROOT;
use crate::base::failure::{CommandFailure, Result};
use crate::base::interrupt;
use crate::output::acl_text;
use crate::output::printer::{OutputPrinter, print_notice};
use crate::output::progress::start_progress;
use crate::session::client_session::ClientSession;
use crate::session::context::CommandContext;
use crate::tree::exposure::SubtreeAccess;
use crate::tree::keeper_source::KeeperSourceArgs;
use crate::tree::subtree::{INCOMPLETE_LINE, absolute_path, check_acl, read, to_json};

/// The number of bytes to buffer before writing to standard output.
const CHUNK_BYTES: usize = 32 << 10;
/// The permissions of an export, which may contain secrets. The umask applies as well.
const FILE_MODE: u32 = 0o660;

/// Writes a subtree as one JSON line per znode, with parents before their children.
#[derive(Clone, Debug, clap::Args)]
pub struct ExportArgs {
    /// The root of the subtree
    pub path: String,
    /// The file to create, or - for standard output (the default). The file must not exist yet
    #[arg(short = 'f', long, value_name = "FILE")]
    pub file: Option<String>,
    /// Omit ACLs
    #[arg(long)]
    pub no_acl: bool,
    /// Include ephemeral znodes
    #[arg(long)]
    pub ephemerals: bool,
    #[command(flatten)]
    pub keeper: KeeperSourceArgs,
}

impl ExportArgs {
    /// Returns the name of the output file, or `None` for standard output.
    pub fn file_name(&self) -> Option<&str> {
        self.file.as_deref().filter(|name| *name != "-")
    }
}

/// Appends a marker to a failed export on standard output, so that `import` will reject it.
pub fn mark_incomplete(printer: &mut OutputPrinter) {
    if !printer.is_terminal() {
        // Ignore a write error here, so that it does not hide the original error.
        let _ = printer.bytes(format!("{INCOMPLETE_LINE}\n").as_bytes());
    }
}

pub fn export(ctx: &mut CommandContext, args: &ExportArgs) -> Result<()> {
    if ctx.cwd.is_none() {
        interrupt::catch_termination_signals()?;
    }
    let root = ctx.path(&args.path)?;
    let conn = ctx.conn()?;
    args.keeper.check(&conn)?;
    let Some(name) = args.file_name() else { return export_to_stdout(ctx, &conn, &root, args) };

    let failed = |error: std::io::Error| {
        CommandFailure::failed(format!("export to {name}: {error}; choose another file"))
    };
    let pending = PendingFile::create(Path::new(name), FileAccess::Mode(FILE_MODE), IfExists::Fail)
        .map_err(failed)?;
    let mut file = BufWriter::new(pending.file());
    let progress = start_progress(ctx.shows_progress(), "exporting", 0);
    export_lines(&conn, &root, args, |line| {
        ctx.check_interrupt()?;
        progress.inc(1);
        file.write_all(line.as_bytes()).map_err(failed)
    })?;
    drop(progress);

    file.into_inner().map_err(|error| failed(error.into_error()))?;
    pending.commit().map_err(failed)
}

fn export_to_stdout(
    ctx: &mut CommandContext,
    conn: &ClientSession,
    root: &str,
    args: &ExportArgs,
) -> Result<()> {
    close_stdout_to_others()?;
    let mut chunk = Vec::new();
    let exported = export_lines(conn, root, args, |line| {
        ctx.check_interrupt()?;
        chunk.extend_from_slice(line.as_bytes());
        if chunk.len() >= CHUNK_BYTES {
            // Withhold the closing brace. If the process is killed, the output then ends with an
            // invalid line and cannot be mistaken for a complete export.
            ctx.printer.bytes(chunk.drain(..chunk.len() - "}\n".len()).as_slice())?;
            ctx.printer.flush()?;
        }
        Ok(())
    });
    exported.and(ctx.printer.bytes(&chunk))?;
    finish_stdout(&mut ctx.printer)
}

/// Flushes standard output, and syncs it to disk if it is redirected to a file.
pub fn finish_stdout(printer: &mut OutputPrinter) -> Result<()> {
    printer.flush()?;
    let file = File::from(std::io::stdout().as_fd().try_clone_to_owned()?);
    Ok(durable_file::sync(&file)?)
}

/// Passes each line of the export to `write`, and warns about anything that could not be exported.
fn export_lines(
    conn: &ClientSession,
    root: &str,
    args: &ExportArgs,
    mut write: impl FnMut(&str) -> Result<()>,
) -> Result<()> {
    let mut hidden = None;
    let mut access = (!args.no_acl).then(|| SubtreeAccess::of_source(conn, root)).transpose()?;
    read(conn, root, !args.no_acl, args.ephemerals).try_for_each(|node| {
        let mut node = node?;
        let path = absolute_path(root, &node.relative);
        let granted = Acl::granted_to_anyone(&node.acl);
        node.anyone = access.as_mut().and_then(|access| access.visit_restricted(&path, granted));
        if hidden.is_none() && acl_text::has_masked_digest(&node.acl) {
            hidden = check_acl(&path, &node.acl).err();
        }
        write(&format!("{}\n", to_json(root, &node, !args.no_acl)))
    })?;

    if let Some(hidden) = hidden {
        print_notice(&format!("export: this export cannot be imported: {hidden}"));
    }
    let quotas = format!("{RESERVED_ROOT}/quota");
    let has_quotas = || conn.stat(&quotas).is_ok_and(|stat| stat.num_children > 0);
    if root == "/" && conn.chroot().is_empty() && has_quotas() {
        print_notice("export: quotas are not exported; to see them, run zkctl quota list");
    }
    Ok(())
}
