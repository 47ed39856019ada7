//! The `tree` command, which draws the hierarchy of a subtree.

use serde_json::{Value, json};

use crate::base::failure::{Result, exit};
use crate::output::encoding::{data_preview, put_data};
use crate::output::printer::{OutputFormat, object};
use crate::output::style::TextStyle;
use crate::session::context::CommandContext;
use crate::tree::listing::listing_root;
use crate::tree::pipeline::pipelined;
use crate::tree::walk::{SubtreeWalk, UnreadableZnodes, WalkStep};

/// Shows a subtree.
#[derive(Clone, Debug, clap::Args)]
pub struct TreeArgs {
    /// The root of the subtree
    #[arg(default_value = "")]
    pub path: String,
    /// Show at most this many levels
    #[arg(short = 'd', long, value_name = "LEVELS")]
    pub depth: Option<usize>,
    /// Show the size of each znode's data
    #[arg(long)]
    pub sizes: bool,
    /// Show the start of each znode's data
    #[arg(long)]
    pub data: bool,
}

pub fn tree(ctx: &mut CommandContext, args: &TreeArgs) -> Result<()> {
    let path = listing_root(ctx, &args.path)?;
    let conn = ctx.conn()?;
    let reply_bytes = |step: &WalkStep| match step {
        WalkStep::Readable(znode) if args.data => znode.data_bytes(),
        _ => 0,
    };
    let start = |step: &WalkStep| match step {
        WalkStep::Readable(znode) if args.data => conn.start_get(&znode.path).map(Some),
        _ => Ok(None),
    };
    let walk = SubtreeWalk::new(&conn, &path).down_to(args.depth);
    let steps = pipelined(walk, reply_bytes, start).map(|started| {
        let (step, reply) = started?;
        match reply.map(|reply| reply.wait()).transpose() {
            Ok(contents) => Ok((step, contents.and_then(|(data, _)| data))),
            Err(failure) if failure.is_no_node() || failure.exit_code == exit::NO_AUTH => {
                Ok((step, None))
            }
            Err(failure) => Err(failure),
        }
    });
    if ctx.printer.is_json() { print_json(ctx, args, steps) } else { draw(ctx, args, steps) }
}

/// A znode with its data, if that was requested and is not null.
type TreeEntry = Result<(WalkStep, Option<Vec<u8>>)>;

fn draw(
    ctx: &mut CommandContext,
    args: &TreeArgs,
    entries: impl Iterator<Item = TreeEntry>,
) -> Result<()> {
    // The number of siblings that remain to be printed at each level.
    let mut remaining: Vec<usize> = Vec::new();
    let mut count = 0u64;
    let mut denied = UnreadableZnodes::default();
    for entry in entries {
        ctx.check_interrupt()?;
        count += 1;
        let (step, data) = entry?;
        let (path, depth) = step.path_and_depth();
        remaining.truncate(depth);
        let mut line = String::new();
        if let Some(siblings) = remaining.last_mut() {
            *siblings -= 1;
        }
        for (level, siblings) in remaining.iter().enumerate() {
            line.push_str(match (level + 1 == remaining.len(), *siblings > 0) {
                (true, true) => "├── ",
                (true, false) => "└── ",
                (false, true) => "│   ",
                (false, false) => "    ",
            });
        }

        let name = if depth == 0 { path } else { zk_wire::path::name(path) };
        let znode = match &step {
            WalkStep::Readable(znode) => znode,
            WalkStep::Denied { failure, .. } => {
                denied.add(failure);
                ctx.printer.text(&format!("{line}{name} (not permitted)\n"))?;
                continue;
            }
        };
        let style = if znode.stat.num_children > 0 { TextStyle::Parent } else { TextStyle::Plain };
        ctx.printer.text(&std::mem::take(&mut line))?;
        ctx.printer.styled(style, name)?;
        if args.sizes {
            line.push_str(&format!(" ({} bytes)", znode.stat.data_length));
        }
        if let Some(data) = data.filter(|data| !data.is_empty()) {
            line.push_str(&format!(" = {}", data_preview(&data, 60)));
        }
        remaining.push(znode.children.len());
        ctx.printer.text(&line)?;
        ctx.printer.text("\n")?;
    }

    if ctx.printer.output == OutputFormat::Table {
        ctx.printer.text(&format!("{count} znodes\n"))?;
    }
    denied.check("tree")
}

/// Prints the subtree as nested objects, without keeping its data in memory.
fn print_json(
    ctx: &mut CommandContext,
    args: &TreeArgs,
    entries: impl Iterator<Item = TreeEntry>,
) -> Result<()> {
    let mut open_lists = 0;
    let mut is_first_in_list = true;
    for entry in entries {
        ctx.check_interrupt()?;
        let (step, data) = entry?;
        let (path, depth) = step.path_and_depth();
        ctx.printer.text(&"]}".repeat(open_lists - depth))?;
        if open_lists > depth || !is_first_in_list {
            ctx.printer.text(",")?;
        }

        let mut object =
            object([("name", json!(zk_wire::path::name(path))), ("path", json!(path))]);
        let mut has_list = false;
        if let WalkStep::Readable(znode) = &step {
            object.insert("bytes".to_owned(), json!(znode.stat.data_length));
            if args.data {
                put_data(&mut object, data.as_deref());
            }
            has_list = args.depth.is_none_or(|depth_max| depth < depth_max);
        } else {
            object.insert("denied".to_owned(), json!(true));
        }
        let mut text = Value::Object(object).to_string();
        if has_list {
            text.pop();
            text.push_str(r#","children":["#);
        }
        ctx.printer.text(&text)?;
        open_lists = depth + usize::from(has_list);
        is_first_in_list = has_list;
    }
    ctx.printer.line(&"]}".repeat(open_lists))
}
