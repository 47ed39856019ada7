//! The `find` command, which searches for znodes by name, data, kind or size.

use memchr::memmem::Finder;
use serde_json::json;

use crate::base::failure::{Result, exit};
use crate::output::printer::znode_kind;
use crate::session::context::CommandContext;
use crate::tree::listing::listing_root;
use crate::tree::pipeline::pipelined;
use crate::tree::walk::{SubtreeWalk, UnreadableZnodes, Znode};

/// Finds znodes by name, data, kind or size. Lists all znodes if no condition is given.
#[derive(Clone, Debug, clap::Args)]
pub struct FindArgs {
    /// The root of the subtree
    #[arg(default_value = "")]
    pub path: String,
    /// Match names against this pattern, where * matches any text and ? matches one character
    #[arg(short = 'n', long, value_name = "PATTERN")]
    pub name: Option<String>,
    /// Match znodes whose data contains this text
    #[arg(long, value_name = "TEXT")]
    pub data: Option<String>,
    /// Match znodes of this kind. Container and TTL znodes count as persistent
    #[arg(short = 'k', long, value_name = "KIND", value_parser = ["persistent", "ephemeral"])]
    pub kind: Option<String>,
    /// Match znodes with at least this many bytes of data
    #[arg(long, value_name = "BYTES")]
    pub bytes: Option<i32>,
    /// Match znodes with at least N children
    #[arg(long, value_name = "N")]
    pub children: Option<i32>,
    /// Search at most this many levels
    #[arg(short = 'd', long, value_name = "LEVELS")]
    pub depth: Option<usize>,
}

/// Returns whether `name` matches a pattern that may contain the wildcards `*` and `?`.
pub fn matches_glob(pattern: &str, name: &str) -> bool {
    let pattern: Vec<char> = pattern.chars().collect();
    let name: Vec<char> = name.chars().collect();
    let mut pattern_index = 0;
    let mut name_index = 0;
    // The positions to resume from if the part after the last `*` does not match.
    let mut backtrack: Option<(usize, usize)> = None;
    while name_index < name.len() {
        match pattern.get(pattern_index) {
            Some('*') => {
                backtrack = Some((pattern_index + 1, name_index));
                pattern_index += 1;
            }
            Some(c) if *c == '?' || *c == name[name_index] => {
                pattern_index += 1;
                name_index += 1;
            }
            _ => match backtrack {
                Some((after_star, name_start)) => {
                    backtrack = Some((after_star, name_start + 1));
                    pattern_index = after_star;
                    name_index = name_start + 1;
                }
                None => return false,
            },
        }
    }
    pattern[pattern_index..].iter().all(|c| *c == '*')
}

impl FindArgs {
    fn matches_metadata(&self, znode: &Znode) -> bool {
        let name = zk_wire::path::name(&znode.path);
        self.name.as_ref().is_none_or(|pattern| matches_glob(pattern, name))
            && self.kind.as_ref().is_none_or(|wanted| znode_kind(&znode.stat) == wanted)
            && self.bytes.is_none_or(|minimum| znode.stat.data_length >= minimum)
            && self.children.is_none_or(|minimum| znode.stat.num_children >= minimum)
            && self.data.as_ref().is_none_or(|text| znode.data_bytes() >= text.len())
    }
}

pub fn find(ctx: &mut CommandContext, args: &FindArgs) -> Result<()> {
    let path = listing_root(ctx, &args.path)?;
    let conn = ctx.conn()?;
    let mut denied = UnreadableZnodes::default();
    let znodes = denied.skip_in(SubtreeWalk::new(&conn, &path).down_to(args.depth));
    let candidates = znodes
        .map(|znode| ctx.check_interrupt().and(znode))
        .filter(|znode| znode.as_ref().map_or(true, |znode| args.matches_metadata(znode)));
    let finder = args.data.as_ref().map(Finder::new);
    let started = pipelined(
        candidates,
        |znode| znode.data_bytes(),
        |znode| {
            finder.as_ref().map(|finder| Ok((finder, conn.start_get(&znode.path)?))).transpose()
        },
    );

    let mut paths = Vec::new();
    for started in started {
        let (znode, search) = started?;
        let is_match = match search.map(|(finder, reply)| (finder, reply.wait())) {
            None => true,
            Some((finder, Ok((data, _)))) => finder.find(&data.unwrap_or_default()).is_some(),
            Some((_, Err(failure)))
                if failure.is_no_node() || failure.exit_code == exit::NO_AUTH =>
            {
                false
            }
            Some((_, Err(failure))) => return Err(failure),
        };
        paths.extend(is_match.then(|| json!(znode.path)));
    }
    ctx.printer.list(paths)?;
    denied.check("find")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns() {
        for (pattern, name, expected) in [
            ("*", "", true),
            ("a*c", "abbc", true),
            ("a*c", "abb", false),
            ("?b*", "abc", true),
            ("?", "", false),
            ("*a*b", "xaxaxb", true),
            ("lock-*", "lock-0000000001", true),
        ] {
            assert_eq!(matches_glob(pattern, name), expected, "{pattern} {name}");
        }
    }
}
