//! The `edit` command, which opens a znode's data in the user's editor.
//!
//! The data is written back only if the znode has not changed in the meantime. If it cannot be
//! written, the edited file is kept in a directory that only the user can access.

use std::fs::Permissions;
use std::io::IsTerminal;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;
use zk_wire::Stat;

use crate::base::durable_file::{FileAccess, IfExists, write_file};
use crate::base::failure::{CommandFailure, Result, exit, fail, misuse};
use crate::base::host::file_failure;
use crate::base::interrupt;
use crate::output::printer::print_notice;
use crate::session::context::CommandContext;
use crate::tree::znode::print_stat;

/// The maximum number of characters of the znode's name to use in the file name.
const NAME_CHARS_MAX: usize = 60;

/// Edits the data of a znode.
#[derive(Clone, Debug, clap::Args)]
pub struct EditArgs {
    /// The znode
    pub path: String,
}

/// Creates the file that the editor opens, in a private directory that is removed on drop.
fn create_draft(znode: &str, data: &[u8]) -> Result<(TempDir, PathBuf)> {
    let private = Permissions::from_mode(0o700);
    let dir = tempfile::Builder::new().prefix("zkctl-edit-").permissions(private).tempdir();
    let dir = dir.map_err(|error| file_failure(&std::env::temp_dir(), &error))?;
    // Keep the end of a long name, because editors detect the file type from the extension.
    let name = zk_wire::path::name(znode).chars().rev().take(NAME_CHARS_MAX);
    let sanitize = |c: char| if c.is_ascii_alphanumeric() || "-.".contains(c) { c } else { '_' };
    let name: String = name.map(sanitize).collect::<String>().chars().rev().collect();
    let file = dir.path().join(format!("znode-{name}"));
    write_file(&file, data, FileAccess::PRIVATE, IfExists::Fail)
        .map_err(|error| file_failure(&file, &error))?;
    Ok((dir, file))
}

pub fn edit(ctx: &mut CommandContext, args: &EditArgs) -> Result<()> {
    let path = ctx.path(&args.path)?;
    let editor = editor()?;
    let (data, stat) = ctx.conn()?.get(&path, false)?;
    let data = data.unwrap_or_default();
    if data.contains(&0) || std::str::from_utf8(&data).is_err() {
        return fail(format!("edit {path}: the data is not text; use get --as raw and set --file"));
    }

    let (mut draft_dir, draft) = create_draft(&path, &data)?;
    let editor_result = run_editor(&editor, &draft);
    // Ignore any Ctrl-C that was pressed while the editor was running.
    interrupt::clear();

    let edited = std::fs::read(&draft).map_err(|error| {
        draft_dir.disable_cleanup(true);
        file_failure(&draft, &error)
    })?;
    let edited = without_added_newline(&data, &edited);
    if edited == data {
        editor_result?;
        print_notice(&format!("edit {path}: no change"));
        return Ok(());
    }

    let stat =
        editor_result.and_then(|()| write_back(ctx, &path, edited, &stat)).map_err(|failure| {
            draft_dir.disable_cleanup(true);
            let message = format!("{failure}; your edit is kept in {}", draft.display());
            CommandFailure { message, ..failure }
        })?;
    if ctx.printer.is_json() { print_stat(ctx, &stat) } else { Ok(()) }
}

/// Returns the shell command that starts the user's editor. It may include arguments.
fn editor() -> Result<String> {
    let from_env = |name: &&str| std::env::var(name).ok().filter(|value| !value.trim().is_empty());
    match ["VISUAL", "EDITOR"].iter().find_map(from_env) {
        Some(editor) => Ok(editor),
        None if std::io::stdin().is_terminal() => Ok("vi".to_owned()),
        None => misuse("edit: the default editor, vi, needs a terminal; set VISUAL or EDITOR"),
    }
}

fn run_editor(editor: &str, file: &Path) -> Result<()> {
    // The trap prevents the shell from exiting on a Ctrl-C that the editor handles.
    let script = format!("trap : INT; {editor} \"$1\"");
    let reason = match Command::new("/bin/sh").args(["-c", &script, "sh"]).arg(file).status() {
        Ok(status) if status.success() => return Ok(()),
        Ok(status) if status.code() == Some(127) => {
            "was not found; set VISUAL or EDITOR".to_owned()
        }
        Ok(status) => format!("failed ({status}), so nothing was written"),
        Err(error) => format!("did not start: {error}"),
    };
    fail(format!("edit: the editor {editor:?} {reason}"))
}

/// Removes the trailing newline that most editors add, unless the original data also had one.
fn without_added_newline<'a>(data: &[u8], edited: &'a [u8]) -> &'a [u8] {
    match edited.strip_suffix(b"\n") {
        Some(trimmed) if !data.ends_with(b"\n") => trimmed,
        _ => edited,
    }
}

fn write_back(ctx: &mut CommandContext, path: &str, data: &[u8], original: &Stat) -> Result<Stat> {
    let conflict = || {
        let message =
            format!("edit {path}: the znode was changed by another client, so nothing was written");
        CommandFailure::new(exit::VERSION, message)
    };
    let conn = ctx.conn()?;
    // A znode that was deleted and created again may have the same version.
    if conn.stat(path)?.czxid != original.czxid {
        return Err(conflict());
    }
    let written = conn.set(path, Some(data), original.version);
    written.map_err(|failure| if failure.exit_code == exit::VERSION { conflict() } else { failure })
}
