//! The `import` command, which creates znodes from an export.
//!
//! The input is read twice. The first pass only validates it, so that nothing is written if any
//! line is invalid.

use std::fs::File;
use std::io::{BufRead, BufReader, Cursor, Read, Seek, SeekFrom};
use std::os::fd::AsFd;

use zkclient::calls::Mode;

use crate::base::error_messages::is_reserved_path;
use crate::base::failure::{CommandFailure, Result, misuse};
use crate::base::input_lines::{file_name, for_each_line};
use crate::output::printer::print_notice;
use crate::output::progress::start_progress;
use crate::session::context::{CommandContext, join};
use crate::tree::copy::{CopyOptions, print_summary};
use crate::tree::exposure::{COPY_REMEDIES, PlannedZnode, check_planned};
use crate::tree::restricted_parents::RestrictedParents;
use crate::tree::sequence_counters::SequenceCounters;
use crate::tree::subtree::{ZnodeRecord, check_acl, from_json};
use crate::tree::znode::create_parents;

/// The maximum size of piped input, which has to be buffered in memory.
const PIPE_BYTES_MAX: u64 = 4 << 30;

/// Creates znodes from an export.
#[derive(Clone, Debug, clap::Args)]
pub struct ImportArgs {
    /// The export file, or - for standard input
    #[arg(default_value = "-")]
    pub file: String,
    /// Use this path for the root of the imported subtree
    #[arg(long, value_name = "PATH")]
    pub to: Option<String>,
    #[command(flatten)]
    pub how: CopyOptions,
}

/// An input stream that can be rewound for the second pass.
trait SeekableInput: BufRead + Seek {}

impl<T: BufRead + Seek> SeekableInput for T {}

fn open(name: &str) -> std::io::Result<Box<dyn SeekableInput>> {
    let file = match name {
        "-" => File::from(std::io::stdin().as_fd().try_clone_to_owned()?),
        _ => File::open(name)?,
    };
    if file.metadata()?.is_file() {
        return Ok(Box::new(BufReader::new(file)));
    }

    let mut bytes = Vec::new();
    if file.take(PIPE_BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > PIPE_BYTES_MAX {
        return Err(std::io::Error::other(
            "piped input is limited to 4 GiB; import from a file instead",
        ));
    }
    Ok(Box::new(Cursor::new(bytes)))
}

/// Calls `visit` with each znode in the input and its destination path.
fn each_node(
    input: &mut dyn SeekableInput,
    to: Option<&str>,
    mut visit: impl FnMut(String, ZnodeRecord) -> Result<()>,
) -> Result<()> {
    let mut first = None;
    for_each_line(input, |line| {
        let (path, node) = from_json(line)?;
        let root = first.get_or_insert_with(|| path.clone());
        let Some(to) = to else { return visit(path, node) };
        let below = path.strip_prefix(root.trim_end_matches('/'));
        match below.filter(|rest| rest.is_empty() || rest.starts_with('/')) {
            Some(below) => visit(join("/", &format!("{to}{below}")), node),
            None => misuse(format!("{path} is not below {root}; omit --to")),
        }
    })
}

pub fn import(ctx: &mut CommandContext, args: &ImportArgs) -> Result<()> {
    let label = format!("import from {}", file_name(&args.file));
    let read_error = |error: std::io::Error| CommandFailure::failed(format!("{label}: {error}"));
    let to = args.to.as_ref().map(|path| ctx.path(path)).transpose()?;
    let mut input = open(&args.file).map_err(read_error)?;
    let start = input.stream_position().map_err(read_error)?;

    let mut root = None;
    let mut count = 0;
    let mut ephemerals = 0_u64;
    let mut counters = SequenceCounters::default();
    let mut parents = RestrictedParents::default();
    let mut planned = Vec::new();
    let checked = each_node(&mut input, to.as_deref(), |path, node| {
        count += 1;
        if matches!(node.mode, Mode::Ephemeral | Mode::EphemeralSequential) {
            ephemerals += 1;
        }
        if !args.how.no_acl {
            check_acl(&path, &node.acl)?;
            planned.push(PlannedZnode::new(path.clone(), &node, args.how.on_existing()));
            parents.register(&path, node.acl);
        }
        // An older export of `/` may include the source ensemble's internal `/zookeeper` znodes.
        if root.as_deref() != Some("/") || !is_reserved_path(&path) {
            counters.register(&path);
        }
        root.get_or_insert(path);
        ctx.check_interrupt()
    });
    let unwritten = |failure: CommandFailure| {
        failure.with_context(format_args!("{label}: nothing was written"))
    };
    checked.map_err(unwritten)?;
    let Some(root) = root else {
        return misuse(format!(
            "{label}: the input contains no znodes; check that the export has succeeded"
        ));
    };

    let conn = ctx.conn()?;
    parents.check(&conn).map_err(unwritten)?;
    check_planned(&conn, planned, &COPY_REMEDIES).map_err(unwritten)?;

    input.seek(SeekFrom::Start(start)).map_err(read_error)?;
    if !args.how.dry_run {
        create_parents(&conn, &root)?;
    }
    let skips_internal = root == "/" && conn.chroot().is_empty();
    let progress = start_progress(ctx.shows_progress(), "importing", count);
    let mut writer = args.how.writer(&conn, counters);
    let read = each_node(&mut input, to.as_deref(), |path, node| {
        ctx.check_interrupt()?;
        progress.inc(1);
        if skips_internal && is_reserved_path(&path) { Ok(()) } else { writer.put(path, node) }
    });
    let summary = writer.finish(read).map_err(|failure| failure.with_context(&label))?;
    drop(progress);

    if ephemerals > 0 && ctx.cwd.is_none() && !args.how.dry_run {
        print_notice(&format!(
            "{label}: {ephemerals} ephemeral znodes will be deleted when this command exits"
        ));
    }
    print_summary(ctx, summary)
}
