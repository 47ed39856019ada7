//! The `ui` command, a read-only, full-screen browser for the tree, the sessions and the ensemble.

mod reader;
mod detail;
mod tree;
mod servers;

use std::time::Duration;

use crate::base::failure::{Failure, Result, exit};
use crate::ensemble::servers::limit;
use crate::output::screen::{Board, Grid, Key, Line, Screen, Size};
use crate::output::style::{Tone, grouped, is_screen, padded};
use crate::session::client_session::addresses;
use crate::session::context::Context;
use reader::Reader;
use servers::Member;
use tree::Tree;

/// The titles of the pages that the keys 1, 2 and 3 select.
const PAGES: [&str; 3] = ["Tree", "Sessions", "Ensemble"];
const SESSIONS: usize = 1;
const ENSEMBLE: usize = 2;

/// The key bindings shown on the help page.
const HELP: [(&str, &str); 17] = [
    ("1 2 3, Tab", "switch between the tree, sessions and ensemble"),
    ("↑ ↓, k j", "select the previous or next row"),
    ("PgUp PgDn", "move up or down by one page"),
    ("Home End, g G", "select the first or last row"),
    ("q, Ctrl-C", "quit"),
    ("Ctrl-L, Ctrl-Z", "redraw; suspend"),
    ("", ""),
    ("In the tree", ""),
    ("→, Enter, l", "list the children of the selected znode"),
    ("←, Backspace, h", "go up to the parent"),
    ("/", "filter the children by name"),
    ("Esc", "show all names again"),
    ("Space, b", "scroll the selected znode down or up"),
    ("", ""),
    ("In tables", ""),
    ("← →, < >", "sort by another column, even a hidden one"),
    ("r", "reverse the order"),
];

/// Browses the tree, the sessions and the ensemble.
#[derive(Clone, Debug, clap::Args)]
pub struct Ui {
    /// The znode to start at (default: the root, or the shell's working znode)
    pub path: Option<String>,
}

struct Pages {
    servers: String,
    members: Vec<Member>,
    limit: Duration,
    /// The index of the current page in [`PAGES`].
    page: usize,
    tree: Tree,
    /// The current page's table, or `None` on the tree page. A table polls the servers only while
    /// its page is shown.
    board: Option<Board>,
    shows_help: bool,
}

pub fn ui(ctx: &mut Context<'_>, args: &Ui) -> Result<()> {
    if !is_screen(&std::io::stdout()) || !Screen::has_keys() {
        return Err(Failure::usage("ui needs a terminal; in scripts use tree, sessions or health"));
    }
    let start = ctx.path(args.path.as_deref().or(ctx.cwd.as_deref()).unwrap_or("/"))?;
    let conn = match ctx.conn() {
        Ok(conn) => Some(conn),
        // The ensemble page is still useful if the servers are running but cannot open a session.
        Err(failure) if matches!(failure.exit, exit::TIMEOUT | exit::NO_QUORUM) => None,
        Err(failure) => return Err(failure),
    };

    let reader = Reader::new(ctx.target.clone(), conn.as_ref().map(|conn| conn.client().clone()));
    let mut pages = Pages {
        servers: ctx.target.servers.clone(),
        members: servers::members(
            conn.as_deref(),
            &crate::ensemble::member_probe::Survey::new(ctx)?,
            &addresses(&ctx.target.servers)?,
        ),
        limit: limit(ctx),
        page: 0,
        tree: Tree::open(reader, start)?,
        board: None,
        shows_help: false,
    };
    if conn.is_none() {
        pages.switch_to(ENSEMBLE)?;
    }

    let mut screen = Screen::open()?;
    loop {
        ctx.go_on()?;
        let size = screen.size();
        screen.draw(&pages.lines(size), size)?;
        for key in screen.keys()? {
            if !pages.on_key(key, size)? {
                return Ok(());
            }
        }
    }
}

impl Pages {
    fn switch_to(&mut self, page: usize) -> Result<()> {
        if page != self.page {
            self.board = match page {
                SESSIONS => Some(servers::sessions(&self.members, self.limit)?),
                ENSEMBLE => Some(servers::ensemble(&self.members, self.limit)?),
                _ => None,
            };
            self.page = page;
        }
        Ok(())
    }

    /// Handles a key press. Returns `false` if the user wants to quit.
    fn on_key(&mut self, key: Key, size: Size) -> Result<bool> {
        match key {
            Key::Control('c') => return Ok(false),
            _ if self.shows_help => self.shows_help = false,
            key if self.tree.is_typing => self.tree.on_key(key),
            Key::Char('q') => return Ok(false),
            Key::Char('?') => self.shows_help = true,
            Key::Char(digit @ '1'..='3') => self.switch_to(digit as usize - '1' as usize)?,
            Key::Tab => self.switch_to((self.page + 1) % PAGES.len())?,
            Key::BackTab => self.switch_to((self.page + PAGES.len() - 1) % PAGES.len())?,
            key => match &mut self.board {
                Some(board) => board.grid.on_key(key, size.rows.saturating_sub(3)),
                None => self.tree.on_key(key),
            },
        }
        Ok(true)
    }

    fn lines(&mut self, size: Size) -> Vec<Line> {
        let inner = Size { rows: size.rows.saturating_sub(2), ..size };
        let mut lines = match &mut self.board {
            _ if self.shows_help => {
                let line = |(keys, meaning): (&str, &str)| {
                    Line::of(Tone::Head, &padded(keys, 18, false)).and(Tone::Plain, meaning)
                };
                HELP.map(line).to_vec()
            }
            Some(board) => board.lines(inner),
            None => self.tree.lines(inner),
        };
        lines.resize(inner.rows, Line::default());
        lines.insert(0, self.heading());
        lines.push(Line::of_keys(&self.keys(), size.columns));
        lines
    }

    fn heading(&self) -> Line {
        let mut line = Line::default();
        for (index, name) in PAGES.iter().enumerate() {
            let is_current = index == self.page;
            let count = match &self.board {
                Some(board) if is_current => format!("({}) ", grouped(board.grid.count() as u64)),
                _ => String::new(),
            };
            let tone = if is_current { Tone::Selected } else { Tone::Plain };
            line = line.and(tone, &format!(" {} {name} {count}", index + 1));
        }
        line.and(Tone::Faint, &format!("  {}  read-only", self.servers))
    }

    fn keys(&self) -> Vec<(&'static str, &'static str)> {
        let common_keys = [("q", "quit"), ("?", "help"), ("Tab", "page")];
        let tree_keys = [("↑↓", "select"), ("→", "open"), ("←", "back"), ("/", "filter")];
        match &self.board {
            _ if self.shows_help => vec![("Any key", "closes the help")],
            Some(_) => [common_keys, Grid::KEYS].concat(),
            None if self.tree.is_typing => vec![("Enter", "keep the filter"), ("Esc", "clear it")],
            None => [&common_keys[..], &tree_keys, &[("Space b", "scroll")]].concat(),
        }
    }
}
