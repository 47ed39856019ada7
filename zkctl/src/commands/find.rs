//! find: lists the znodes with a name, data, kind or size.

use serde_json::json;

use crate::base::failure::{Result, exit};
use crate::output::printer::kind;
use crate::session::conn::Conn;
use crate::session::context::Context;
use crate::tree::listing::start;
use crate::tree::walk::{self, Visit};

/// Finds znodes by name, data, kind or size; all znodes if no condition is given.
#[derive(Clone, Debug, clap::Args)]
pub struct Find {
    /// The root of the subtree
    #[arg(default_value = "")]
    pub path: String,
    /// Match names against this pattern, where * matches any text and ? matches one character
    #[arg(short = 'n', long, value_name = "PATTERN")]
    pub name: Option<String>,
    /// Match znodes whose data contains this text
    #[arg(long, value_name = "TEXT")]
    pub data: Option<String>,
    /// Match znodes of this kind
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

/// Whether a name fits a pattern of `*` and `?`.
pub fn fits(pattern: &str, name: &str) -> bool {
    let pattern: Vec<char> = pattern.chars().collect();
    let name: Vec<char> = name.chars().collect();
    let (mut p, mut n) = (0, 0);
    // Where to retry when the part after the last star does not match.
    let mut back: Option<(usize, usize)> = None;
    while n < name.len() {
        match pattern.get(p) {
            Some('*') => {
                back = Some((p + 1, n));
                p += 1;
            }
            Some(c) if *c == '?' || *c == name[n] => {
                p += 1;
                n += 1;
            }
            _ => match back {
                Some((after, from)) => {
                    back = Some((after, from + 1));
                    p = after;
                    n = from + 1;
                }
                None => return false,
            },
        }
    }
    pattern[p..].iter().all(|c| *c == '*')
}

impl Find {
    fn takes(&self, conn: &Conn, visit: &Visit) -> Result<bool> {
        let name = zk_wire::path::name(&visit.path);
        let kept = self.name.as_ref().is_none_or(|pattern| fits(pattern, name))
            && self.kind.as_ref().is_none_or(|wanted| kind(&visit.stat) == wanted)
            && self.bytes.is_none_or(|least| visit.stat.data_length >= least)
            && self.children.is_none_or(|least| visit.stat.num_children >= least);
        let (true, Some(text)) = (kept, &self.data) else { return Ok(kept) };
        // Read the data only if all other conditions match.
        let data = match conn.get(&visit.path, false) {
            Ok((data, _)) => data.unwrap_or_default(),
            Err(failure) if failure.is_no_node() || failure.exit == exit::NO_AUTH => {
                return Ok(false);
            }
            Err(failure) => return Err(failure),
        };
        Ok(text.is_empty() || data.windows(text.len()).any(|part| part == text.as_bytes()))
    }
}

pub fn find(ctx: &mut Context<'_>, args: &Find) -> Result<()> {
    let path = start(ctx, &args.path)?;
    let conn = ctx.conn()?;
    let mut found = Vec::new();
    let denied = walk::visit_seen(&conn, &path, args.depth.unwrap_or(usize::MAX), |visit| {
        ctx.go_on()?;
        if args.takes(&conn, visit)? {
            found.push(json!(visit.path));
        }
        Ok(())
    })?;
    ctx.printer.list(found)?;
    denied.check("find")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns() {
        for (pattern, name, is) in [
            ("*", "", true),
            ("a*c", "abbc", true),
            ("a*c", "abb", false),
            ("?b*", "abc", true),
            ("?", "", false),
            ("*a*b", "xaxaxb", true),
            ("lock-*", "lock-0000000001", true),
        ] {
            assert_eq!(fits(pattern, name), is, "{pattern} {name}");
        }
    }
}
