//! The `tree` command, which draws the hierarchy of a subtree.

use serde_json::{Map, Value, json};

use crate::base::failure::{Result, exit};
use crate::output::encoding::data_preview;
use crate::output::printer::OutputFormat;
use crate::output::style::TextStyle;
use crate::session::client_session::ClientSession;
use crate::session::context::{CommandContext, child};
use crate::tree::listing::listing_root;
use crate::tree::walk::{self, WalkStep};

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

pub fn tree(ctx: &mut CommandContext<'_>, args: &TreeArgs) -> Result<()> {
    let path = listing_root(ctx, &args.path)?;
    let conn = ctx.conn()?;
    if ctx.printer.is_json() {
        let value = node_json(&conn, &path, args, args.depth.unwrap_or(usize::MAX))?;
        return ctx.printer.value(&value);
    }

    let depth_max = args.depth.unwrap_or(usize::MAX);
    // The number of siblings that remain to be printed at each level.
    let mut remaining: Vec<usize> = Vec::new();
    let mut count = 0u64;
    let denied = walk::visit_all(&conn, &path, depth_max, |step| {
        ctx.check_interrupt()?;
        count += 1;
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
        let WalkStep::Readable(visit) = step else {
            return ctx.printer.text(&format!("{line}{name} (not permitted)\n"));
        };
        let style = if visit.stat.num_children > 0 { TextStyle::Parent } else { TextStyle::Plain };
        ctx.printer.text(&std::mem::take(&mut line))?;
        ctx.printer.styled(style, name)?;
        if args.sizes {
            line.push_str(&format!(" ({} bytes)", visit.stat.data_length));
        }
        if args.data
            && visit.stat.data_length > 0
            && let Ok((Some(data), _)) = conn.get(&visit.path, false)
        {
            line.push_str(&format!(" = {}", data_preview(&data, 60)));
        }
        remaining.push(visit.children.len());
        ctx.printer.text(&line)?;
        ctx.printer.text("\n")
    })?;

    if ctx.printer.output == OutputFormat::Table {
        ctx.printer.text(&format!("{count} znodes\n"))?;
    }
    denied.check("tree")
}

/// Returns a subtree as nested JSON objects. The maximum path length bounds the recursion depth.
fn node_json(conn: &ClientSession, path: &str, args: &TreeArgs, depth: usize) -> Result<Value> {
    let (names, stat) = conn.children(path, false)?;
    let mut object = Map::new();
    object.insert("name".to_owned(), json!(zk_wire::path::name(path)));
    object.insert("path".to_owned(), json!(path));
    object.insert("bytes".to_owned(), json!(stat.data_length));
    if args.data {
        crate::output::encoding::put_data(&mut object, conn.get(path, false)?.0.as_deref());
    }
    if depth > 0 {
        let mut children = Vec::new();
        for name in &names {
            match node_json(conn, &child(path, name), args, depth - 1) {
                Ok(value) => children.push(value),
                Err(failure) if failure.is_no_node() => {}
                Err(failure) if failure.exit_code == exit::NO_AUTH => {
                    children
                        .push(json!({ "name": name, "path": child(path, name), "denied": true }));
                }
                Err(failure) => return Err(failure),
            }
        }
        object.insert("children".to_owned(), Value::Array(children));
    }
    Ok(Value::Object(object))
}
