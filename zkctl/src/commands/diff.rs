//! The `diff` command, which compares two subtrees.

use serde_json::{Value, json};

use crate::base::failure::{Result, refuse};
use crate::output::acl_text;
use crate::output::encoding::{data_preview, put_data_as};
use crate::output::printer::object;
use crate::session::context::CommandContext;
use crate::tree::compare::{ZnodePair, pairs};
use crate::tree::copy::{close_destination, open_destination};
use crate::tree::subtree::read;

/// The number of characters of a value that a table shows.
const EXCERPT_CHARS: usize = 80;
/// The number of equal bytes that a table shows before the first difference, if it omits any.
const CONTEXT_BYTES: usize = 20;
/// The number of bytes of binary data that a table shows.
const EXCERPT_BYTES: usize = 16;

/// Compares two subtrees.
#[derive(Clone, Debug, clap::Args)]
pub struct DiffArgs {
    /// The first subtree
    pub left: String,
    /// The second subtree
    pub right: String,
    /// Read the second subtree from these servers
    #[arg(long, value_name = "SERVERS")]
    pub to_servers: Option<String>,
    /// Compare ACLs too
    #[arg(long)]
    pub acl: bool,
    /// Include ephemeral znodes
    #[arg(long)]
    pub ephemerals: bool,
}

/// What differs at one path, with the left and the right value.
enum Difference<'a> {
    Data(&'static str, [Option<&'a [u8]>; 2]),
    Other(&'static str, [Value; 2]),
}

impl Difference<'_> {
    fn find(pair: &ZnodePair) -> Vec<Difference<'_>> {
        match pair {
            ZnodePair::Left(node) => {
                vec![Difference::Data("removed", [node.data.as_deref(), None])]
            }
            ZnodePair::Right(node) => vec![Difference::Data("added", [None, node.data.as_deref()])],
            ZnodePair::Both(left, right) => {
                let both = [left, right];
                let data = || Difference::Data("data", both.map(|node| node.data.as_deref()));
                let mode = || both.map(|node| json!(format!("{:?}", node.mode)));
                let acl = || both.map(|node| acl_text::to_json(&node.acl));
                let differences = [
                    (left.data != right.data).then(data),
                    (left.mode != right.mode).then(|| Difference::Other("mode", mode())),
                    (left.acl != right.acl).then(|| Difference::Other("acl", acl())),
                ];
                differences.into_iter().flatten().collect()
            }
        }
    }

    fn into_row(self, path: &str) -> Vec<Value> {
        let (what, [left, right]) = match self {
            Difference::Data(what, values) => (what, excerpts(values)),
            Difference::Other(what, values) => (what, values),
        };
        vec![json!(what), json!(path), left, right]
    }

    fn into_json(self, path: &str) -> Value {
        let (Difference::Data(what, _) | Difference::Other(what, _)) = self;
        let fields = [("what", Some(what)), ("path", Some(path)), ("left", None), ("right", None)];
        let mut object = object(fields.map(|(name, text)| (name, json!(text))));
        match self {
            Difference::Data(_, [left, right]) => {
                put_data_as(&mut object, "left", left);
                put_data_as(&mut object, "right", right);
            }
            Difference::Other(_, [left, right]) => {
                object.extend([("left".to_owned(), left), ("right".to_owned(), right)]);
            }
        }
        Value::Object(object)
    }
}

/// Returns the parts of two values around their first difference.
fn excerpts(values: [Option<&[u8]>; 2]) -> [Value; 2] {
    let [Some(left), Some(right)] = values else {
        return values.map(|data| json!(data.map(|data| data_preview(data, EXCERPT_CHARS))));
    };
    let equal_bytes = left.iter().zip(right).take_while(|(left, right)| left == right).count();
    let excerpt = |data: &[u8]| match str::from_utf8(data) {
        Ok(_) if equal_bytes < EXCERPT_CHARS - CONTEXT_BYTES => data_preview(data, EXCERPT_CHARS),
        Ok(text) => {
            let start = text.floor_char_boundary(equal_bytes - CONTEXT_BYTES);
            format!("...{}", data_preview(&data[start..], EXCERPT_CHARS))
        }
        Err(_) => {
            let shown = &data[equal_bytes..data.len().min(equal_bytes + EXCERPT_BYTES)];
            let hex = String::from_iter(shown.iter().map(|byte| format!(" {byte:02x}")));
            format!("({} bytes; at {equal_bytes}:{hex})", data.len())
        }
    };
    values.map(|data| json!(data.map(excerpt)))
}

pub fn diff(ctx: &mut CommandContext, args: &DiffArgs) -> Result<()> {
    let left = ctx.path(&args.left)?;
    let right = ctx.path(&args.right)?;
    let left_conn = ctx.conn()?;
    let right_conn = open_destination(ctx, args.to_servers.as_ref())?;
    let left_nodes = read(&left_conn, &left, args.acl, args.ephemerals);
    let right_nodes = read(&right_conn, &right, args.acl, args.ephemerals);

    let mut rows = Vec::new();
    let mut count = 0;
    for pair in pairs(left_nodes, right_nodes) {
        ctx.check_interrupt()?;
        let pair = pair?;
        let path = if pair.relative().is_empty() { "." } else { pair.relative() };
        for difference in Difference::find(&pair) {
            if ctx.printer.is_json() {
                // The exact values are printed at once, because they may not fit in memory.
                let separator = if count == 0 { '[' } else { ',' };
                ctx.printer.text(&format!("{separator}{}", difference.into_json(path)))?;
            } else {
                rows.push(difference.into_row(path));
            }
            count += 1;
        }
    }
    close_destination(args.to_servers.as_ref(), right_conn)?;

    if count == 0 {
        return ctx.printer.list(Vec::new());
    } else if ctx.printer.is_json() {
        ctx.printer.line("]")?;
    } else {
        ctx.printer.rows(&["what", "path", "left", "right"], rows)?;
    }
    refuse(format!("diff {left} {right}: {count} differences"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn excerpts_show_the_first_difference() {
        let shown = |left: &[u8], right: &[u8]| excerpts([Some(left), Some(right)]);
        assert_eq!(shown(b"a=1", b"a=2"), ["a=1", "a=2"]);
        let long = |end: &str| format!("{}{end}", "日".repeat(100));
        let short = |end: &str| format!("...{}{end}", "日".repeat(7));
        assert_eq!(shown(long("1").as_bytes(), long("").as_bytes()), [short("1"), short("")]);
        assert_eq!(shown(&[255, 1], &[255, 2]), ["(2 bytes; at 1: 01)", "(2 bytes; at 1: 02)"]);
        assert_eq!(excerpts([None, Some(b"x")]), [Value::Null, json!("x")]);
    }
}
