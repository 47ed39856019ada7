//! The `ui` command, a read-only, full-screen browser for the tree, the sessions and the ensemble.

mod reader;
mod detail;
mod tree;
mod servers;

use crate::base::failure::{Result, exit, misuse};
use crate::ensemble::admin::AdminClient;
use crate::ensemble::member_probe::MemberProber;
use crate::output::screen::{
    FullScreen, KeyPress, ScreenSize, ServerTable, SortableTable, StyledLine,
};
use crate::output::style::{TextStyle, format_thousands, padded, supports_escapes};
use crate::session::client_session::{ConnectOptions, addresses};
use crate::session::context::CommandContext;
use reader::TreeReader;
use servers::MonitoredMember;
use tree::TreePage;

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
pub struct UiArgs {
    /// The znode to start at (default: the root, or the shell's working znode)
    pub path: Option<String>,
}

struct UiState {
    members: Vec<MonitoredMember>,
    target: ConnectOptions,
    local_socket: Option<AdminClient>,
    /// The index of the current page in [`PAGES`].
    page: usize,
    tree: TreePage,
    /// The current page's table, or `None` on the tree page. A table polls the servers only while
    /// its page is shown.
    server_table: Option<ServerTable>,
    shows_help: bool,
}

pub fn ui(ctx: &mut CommandContext, args: &UiArgs) -> Result<()> {
    if !supports_escapes(&std::io::stdout()) || !FullScreen::has_keyboard() {
        return misuse("ui needs a terminal; in scripts use tree, sessions or health");
    }
    let start = ctx.path(args.path.as_deref().or(ctx.cwd.as_deref()).unwrap_or("/"))?;
    let conn = match ctx.conn() {
        Ok(conn) => Some(conn),
        // The ensemble page is still useful if the servers are running but cannot open a session.
        Err(failure) if matches!(failure.exit_code, exit::TIMEOUT | exit::NO_QUORUM) => None,
        Err(failure) => return Err(failure),
    };

    let reader =
        TreeReader::new(ctx.target.clone(), conn.as_ref().map(|conn| conn.client().clone()));
    let prober = MemberProber::new(ctx)?;
    let mut state = UiState {
        members: servers::members(conn.as_deref(), &prober, &addresses(&ctx.target.servers)?),
        target: ctx.target.clone(),
        local_socket: AdminClient::for_local_socket(ctx),
        page: 0,
        tree: TreePage::open(reader, start)?,
        server_table: None,
        shows_help: false,
    };
    if conn.is_none() {
        state.switch_to(ENSEMBLE)?;
    }

    let mut screen = FullScreen::open()?;
    loop {
        ctx.check_interrupt()?;
        let size = screen.size();
        screen.draw(&state.lines(size), size)?;
        for key in screen.read_keys()? {
            if !state.on_key(key, size)? {
                return Ok(());
            }
        }
    }
}

impl UiState {
    fn switch_to(&mut self, page: usize) -> Result<()> {
        if page != self.page {
            let socket = self.local_socket.as_ref();
            self.server_table = match page {
                SESSIONS => Some(servers::sessions(&self.members, &self.target, socket)?),
                ENSEMBLE => Some(servers::ensemble(&self.members, &self.target)?),
                _ => None,
            };
            self.page = page;
        }
        Ok(())
    }

    /// Handles a key press. Returns `false` if the user wants to quit.
    fn on_key(&mut self, key: KeyPress, size: ScreenSize) -> Result<bool> {
        match key {
            KeyPress::Control('c') => return Ok(false),
            _ if self.shows_help => self.shows_help = false,
            key if self.tree.is_typing => self.tree.on_key(key),
            KeyPress::Char('q') => return Ok(false),
            KeyPress::Char('?') => self.shows_help = true,
            KeyPress::Char(digit @ '1'..='3') => self.switch_to(digit as usize - '1' as usize)?,
            KeyPress::Tab => self.switch_to((self.page + 1) % PAGES.len())?,
            KeyPress::BackTab => self.switch_to((self.page + PAGES.len() - 1) % PAGES.len())?,
            key => match &mut self.server_table {
                Some(server_table) => server_table.table.on_key(key, size.rows.saturating_sub(3)),
                None => self.tree.on_key(key),
            },
        }
        Ok(true)
    }

    fn lines(&mut self, size: ScreenSize) -> Vec<StyledLine> {
        let inner = ScreenSize { rows: size.rows.saturating_sub(2), ..size };
        let mut lines = match &mut self.server_table {
            _ if self.shows_help => {
                let line = |(keys, meaning): (&str, &str)| {
                    StyledLine::new(TextStyle::Heading, &padded(keys, 18, false))
                        .with_span(TextStyle::Plain, meaning)
                };
                HELP.map(line).to_vec()
            }
            Some(server_table) => server_table.lines(inner),
            None => self.tree.lines(inner),
        };
        lines.resize(inner.rows, StyledLine::default());
        lines.insert(0, self.heading());
        lines.push(StyledLine::key_help(&self.keys(), size.columns));
        lines
    }

    fn heading(&self) -> StyledLine {
        let mut line = StyledLine::default();
        for (index, name) in PAGES.iter().enumerate() {
            let is_current = index == self.page;
            let count = match &self.server_table {
                Some(server_table) if is_current => {
                    format!("({}) ", format_thousands(server_table.table.row_count() as u64))
                }
                _ => String::new(),
            };
            let style = if is_current { TextStyle::Selected } else { TextStyle::Plain };
            line = line.with_span(style, &format!(" {} {name} {count}", index + 1));
        }
        line.with_span(TextStyle::Faint, &format!("  {}  read-only", self.target.servers))
    }

    fn keys(&self) -> Vec<(&'static str, &'static str)> {
        let common_keys = [("q", "quit"), ("?", "help"), ("Tab", "page")];
        let tree_keys = [("↑↓", "select"), ("→", "open"), ("←", "back"), ("/", "filter")];
        match &self.server_table {
            _ if self.shows_help => vec![("Any key", "closes the help")],
            Some(_) => [common_keys, SortableTable::KEYS].concat(),
            None if self.tree.is_typing => vec![("Enter", "keep the filter"), ("Esc", "clear it")],
            None => [&common_keys[..], &tree_keys, &[("Space b", "scroll")]].concat(),
        }
    }
}
