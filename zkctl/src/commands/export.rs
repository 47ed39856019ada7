//! export: writes a subtree as JSON lines.

use std::fs::File;
use std::io::{BufWriter, Write as _};

use crate::base::failure::{Failure, Result, exit};
use crate::base::reasons::SERVERS_OWN;
use crate::output::acl_text;
use crate::output::printer::remark;
use crate::output::progress::Progress;
use crate::session::conn::Conn;
use crate::session::context::Context;
use crate::tree::subtree::{at, check_acl, read, to_json};

/// Writes a subtree as JSON lines, one a znode, parents first.
#[derive(Clone, Debug, clap::Args)]
pub struct Export {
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
}

pub fn export(ctx: &mut Context<'_>, args: &Export) -> Result<()> {
    let root = ctx.path(&args.path)?;
    let conn = ctx.conn()?;
    let Some(name) = args.file.as_deref().filter(|name| *name != "-") else {
        return export_lines(&conn, &root, args, |line| {
            ctx.go_on()?;
            ctx.printer.bytes(line.as_bytes())
        });
    };
    let failed = |error: std::io::Error| {
        Failure::new(exit::FAILED, format!("export to {name}: {error}; give another file"))
    };
    let mut file = BufWriter::new(File::create_new(name).map_err(failed)?);
    let progress = Progress::start(ctx.shows_progress(), "exporting", 0);
    let done = export_lines(&conn, &root, args, |line| {
        ctx.go_on()?;
        progress.add(1);
        file.write_all(line.as_bytes()).map_err(failed)
    });
    let done =
        done.and_then(|()| file.flush().and_then(|()| file.get_ref().sync_all()).map_err(failed));
    if done.is_err() {
        // A part of a tree must not be taken for a backup. The first error is the one to report.
        let _ = std::fs::remove_file(name);
    }
    done
}

/// Passes each line of an export to `write`, and prints what the export lacks.
fn export_lines(
    conn: &Conn,
    root: &str,
    args: &Export,
    mut write: impl FnMut(&str) -> Result<()>,
) -> Result<()> {
    let mut hidden = None;
    read(conn, root, !args.no_acl, args.ephemerals, |node| {
        if hidden.is_none() && acl_text::has_hidden(&node.acl) {
            hidden = check_acl(&at(root, &node.relative), &node.acl).err();
        }
        write(&format!("{}\n", to_json(root, &node, !args.no_acl)))
    })?;
    if let Some(hidden) = hidden {
        remark(&format!("export: import will refuse this: {hidden}"));
    }
    let quotas = format!("{SERVERS_OWN}/quota");
    let has_quotas = || conn.stat(&quotas).is_ok_and(|stat| stat.num_children > 0);
    if root == "/" && conn.chroot().is_empty() && has_quotas() {
        remark("export: quotas are left out; zkctl quota list shows them");
    }
    Ok(())
}
