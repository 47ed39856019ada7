//! The `top` command, which periodically shows server load and latency, or a more detailed view.
//!
//! On a terminal, it uses a full-screen display. Otherwise, it prints new rows on each refresh.

pub mod views;

use std::time::{Duration, Instant};

use serde_json::{Value, json};
use zk_wire::status::{ServerMode, ServerStatus};

use crate::base::failure::{Result, exit};
use crate::commands::top::views::View;
use crate::ensemble::admin::Client;
use crate::ensemble::servers::{limit, servers};
use crate::output::printer::{Output, complain, remark};
use crate::output::screen::{Board, Column, Found, Grid, Key, Line, Screen, Size};
use crate::output::style::{Tone, is_screen};
use crate::session::context::Context;
use crate::session::four_letter::{Answer, ask, fields};

/// The column names in plain and JSON output.
const COLUMNS: [&str; 11] = [
    "server",
    "mode",
    "received/s",
    "sent/s",
    "writes/s",
    "outstanding",
    "connections",
    "latency",
    "max",
    "znodes",
    "watches",
];

/// The column headings on a terminal. On a narrow screen, the highest ranks are hidden first.
pub const ON_SCREEN: [Column; 11] = [
    ("server", 0),
    ("role", 0),
    ("recv/s", 2),
    ("sent/s", 9),
    ("writes/s", 3),
    ("queued", 6),
    ("conns", 4),
    ("avg_ms", 3),
    ("max_ms", 7),
    ("znodes", 5),
    ("watches", 8),
];

/// Shows the servers' load and latency until interrupted.
#[derive(Clone, Debug, clap::Args)]
pub struct Top {
    /// Show this view instead of the server load. Views require the admin port
    #[arg(value_enum)]
    pub view: Option<View>,
    /// The maximum number of rows per server in a view
    #[arg(short = 'n', long, default_value_t = 20, value_name = "N", requires = "view")]
    pub limit: usize,
    /// Refresh interval, such as 2 (seconds) or 500ms
    #[arg(
        short = 'i',
        long,
        default_value = "1s",
        value_name = "DURATION",
        value_parser = crate::base::duration::seconds
    )]
    pub interval: f64,
    /// Stop after N refreshes
    #[arg(short = 'c', long, value_name = "N")]
    pub count: Option<u64>,
    /// Show all members of the ensemble
    #[arg(short = 'a', long)]
    pub all: bool,
}

/// A server's statistics at one point in time.
pub struct Sample {
    taken_at: Instant,
    pub status: ServerStatus,
    watches: Option<u64>,
    remark: Option<&'static str>,
    /// The error message, if the server could not be reached.
    connect_error: Option<String>,
}

impl Sample {
    fn take(server: &str, limit: Duration) -> Sample {
        let answer = ask(server, "srvr", limit);
        let mut sample = Sample {
            taken_at: Instant::now(),
            status: ServerStatus::default(),
            watches: None,
            remark: None,
            connect_error: None,
        };
        match answer {
            Answer::Text(text) => sample.status = ServerStatus::parse(&text),
            Answer::Forbidden => sample.remark = Some("srvr is forbidden"),
            Answer::NotServing => sample.remark = Some("does not serve"),
            Answer::Unreached(reason) => {
                sample.remark = Some("not reached");
                sample.connect_error = Some(reason.to_string());
            }
        }

        // Only `mntr` reports the number of watches, and it is often disabled.
        if sample.remark.is_none()
            && let Answer::Text(text) = ask(server, "mntr", limit)
        {
            sample.watches = fields(&text).get("zk_watch_count").and_then(|text| text.parse().ok());
        }
        sample
    }

    fn row(&self, server: &str, previous: Option<&Sample>) -> Vec<Value> {
        let status = &self.status;
        let rate = |counter: fn(&ServerStatus) -> Option<i64>| {
            let previous = previous?;
            let seconds = self.taken_at.duration_since(previous.taken_at).as_secs_f64();
            let count = counter(status)?.checked_sub(counter(&previous.status)?)?;
            // A restart resets the counters, and a new epoch makes the zxid jump.
            if !(0..=0xffff_ffff).contains(&count) || seconds <= 0.0 {
                return None;
            }
            Some((count as f64 / seconds).round() as u64)
        };

        let mode = status.mode.map(ServerMode::name).or(self.remark);
        vec![
            json!(server),
            json!(mode),
            json!(rate(|status| status.packets_received)),
            json!(rate(|status| status.packets_sent)),
            json!(rate(|status| status.zxid.map(|zxid| zxid.0))),
            json!(status.outstanding_requests),
            json!(status.connections),
            json!(status.average_latency_ms()),
            json!(status.latency.as_ref().map(|latency| latency.max_ms as f64)),
            json!(status.znodes),
            json!(self.watches),
        ]
    }
}

/// Adds a periodically refreshed row for `server` to a table that starts with `top`'s columns.
///
/// `extra_cells` supplies any additional columns. It is called with `None` for the placeholder row
/// that is shown while the server is not responding.
pub fn follow(
    board: &mut Board,
    server: &str,
    limit: Duration,
    extra_cells: impl Fn(Option<&Sample>) -> Vec<Value> + Send + 'static,
) -> Result<()> {
    let mut placeholder = vec![json!(server), json!("no answer")];
    placeholder.resize(ON_SCREEN.len(), Value::Null);
    placeholder.extend(extra_cells(None));

    let address = server.to_owned();
    let mut previous = None;
    board.add(server, vec![placeholder], move || {
        let sample = Sample::take(&address, limit);
        let row = [sample.row(&address, previous.as_ref()), extra_cells(Some(&sample))].concat();
        let remark =
            sample.connect_error.as_ref().map(|reason| format!("{address}: not reached: {reason}"));
        previous = Some(sample);
        Found { rows: vec![row], is_unreached: remark.is_some(), remark }
    })
}

pub fn top(ctx: &mut Context<'_>, args: &Top) -> Result<()> {
    if let Some(view) = args.view {
        return top_view(ctx, args, view);
    }
    let servers = servers(ctx, args.all)?;
    let limit = limit(ctx);
    // The session was needed only to read the membership.
    if ctx.cwd.is_none() {
        ctx.close()?;
    }

    if is_full_screen(ctx) {
        let mut board = Board::new(Grid::new(&ON_SCREEN, 0), args.refresh_interval());
        for server in &servers {
            follow(&mut board, server, limit, |_| Vec::new())?;
        }
        return show(ctx, args, &mut board);
    }

    let is_table = ctx.printer.output == Output::Table;
    let columns = if is_table { ON_SCREEN.map(|(name, _)| name) } else { COLUMNS };
    let mut previous: Vec<Sample> = Vec::new();
    let mut round = 0;
    loop {
        let samples: Vec<Sample> =
            servers.iter().map(|server| Sample::take(server, limit)).collect();
        if ctx.go_on().is_err() {
            return Ok(());
        }
        let rows = samples
            .iter()
            .enumerate()
            .map(|(index, sample)| sample.row(&servers[index], previous.get(index)));
        ctx.printer.rows(&columns, rows.collect())?;
        ctx.printer.flush()?;
        previous = samples;
        round += 1;
        if !wait_for_next_round(ctx, args, round) {
            return Ok(());
        }
    }
}

/// Shows a view from the admin ports. The server computes the rates, so a single refresh is enough
/// for non-interactive output.
fn top_view(ctx: &mut Context<'_>, args: &Top, view: View) -> Result<()> {
    let clients = Client::each(ctx, args.all)?;
    if ctx.cwd.is_none() {
        ctx.close()?;
    }

    let output = ctx.printer.output;
    let mut round = 0;
    loop {
        let results = view.rows(&clients, output, args.limit);
        let all_failed_at_start = round == 0 && results.failures.len() == clients.len();
        round += 1;
        // With `--count`, print each refresh instead, because the last one determines the exit
        // code.
        if args.count.is_none() && is_full_screen(ctx) && !all_failed_at_start {
            return show(ctx, args, &mut view_board(view, clients, args)?);
        }
        if results.rows.is_empty()
            && clients.len() == 1
            && output == Output::Table
            && !all_failed_at_start
        {
            remark("a member counts only its own clients; run this on each member");
        }
        let is_last = args.count.is_none_or(|count| round >= count);
        match results.print(ctx, view.columns(output)) {
            printed if is_last || all_failed_at_start => return printed,
            Err(failure) if failure.exit == exit::PIPE => return Err(failure),
            // Keep going, because the server may recover before the next refresh.
            Err(failure) => complain(&failure.what),
            Ok(()) => {}
        }
        if !wait_for_next_round(ctx, args, round) {
            return Ok(());
        }
    }
}

fn view_board(view: View, clients: Vec<Client>, args: &Top) -> Result<Board> {
    let (ranks, sorted_by) = view.ranks();
    let limit = args.limit;
    let columns: Vec<Column> =
        view.columns(Output::Table).iter().copied().zip(ranks.iter().copied()).collect();
    let mut board = Board::new(Grid::new(&columns, sorted_by), args.refresh_interval());
    for client in clients {
        board.add(&client.address.to_string(), Vec::new(), move || {
            let mut results = view.rows(std::slice::from_ref(&client), Output::Table, limit);
            let failure = results.failures.pop().map(|failure| failure.what);
            let is_unreached = failure.is_some();
            Found { rows: results.rows, remark: failure.or(results.remarks.pop()), is_unreached }
        })?;
    }
    Ok(board)
}

fn is_full_screen(ctx: &Context<'_>) -> bool {
    ctx.printer.output == Output::Table && is_screen(&std::io::stdout())
}

/// Shows the table full screen until the user quits. The final state is then printed, so that it
/// remains visible in the terminal.
fn show(ctx: &mut Context<'_>, args: &Top, board: &mut Board) -> Result<()> {
    let mut screen = Screen::open()?;
    let keys = [&[("q", "quit")], &Grid::KEYS[..]].concat();
    let mut is_last = false;
    let (last, columns) = loop {
        is_last |= ctx.go_on().is_err() || is_over(ctx, args, board.rounds());
        let size = screen.size();
        let inner = Size { rows: size.rows.saturating_sub(1), ..size };
        let mut lines = board.lines(inner);
        if is_last {
            break (lines, size.columns);
        }

        lines.resize(inner.rows, Line::default());
        let footer = if Screen::has_keys() {
            Line::of_keys(&keys, size.columns)
        } else {
            Line::of(Tone::Plain, "Ctrl-C quits")
        };
        lines.push(footer);
        screen.draw(&lines, size)?;
        for key in screen.keys()? {
            is_last |= matches!(key, Key::Char('q') | Key::Control('c'));
            board.grid.on_key(key, inner.rows.saturating_sub(1));
        }
    };

    drop(screen);
    for line in &last {
        ctx.printer.line(line.clipped(columns).plain().trim_end())?;
    }
    Ok(())
}

impl Top {
    fn refresh_interval(&self) -> Duration {
        Duration::from_secs_f64(self.interval.clamp(0.05, 3600.0))
    }
}

fn is_over(ctx: &Context<'_>, args: &Top, rounds_done: u64) -> bool {
    args.count.is_some_and(|count| rounds_done >= count.max(1))
        || ctx.left().is_some_and(|left| left.is_zero())
}

/// Sleeps until the next refresh. Returns `false` if the command should exit instead.
fn wait_for_next_round(ctx: &Context<'_>, args: &Top, rounds_done: u64) -> bool {
    if is_over(ctx, args, rounds_done) {
        return false;
    }
    let interval = args.refresh_interval();
    let next = Instant::now() + interval;
    while Instant::now() < next {
        if ctx.go_on().is_err() {
            return false;
        }
        std::thread::sleep(interval.min(Duration::from_millis(50)));
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_are_of_the_time_between() {
        let start = Instant::now();
        let sample = |seconds, text| Sample {
            taken_at: start + Duration::from_secs(seconds),
            status: ServerStatus::parse(text),
            watches: Some(3),
            remark: None,
            connect_error: None,
        };
        let before = sample(0, "Received: 10\nZxid: 0x5\nMode: leader\n");
        let after = sample(2, "Received: 30\nZxid: 0x9\nMode: leader\n");
        let row = after.row("h:1", Some(&before));
        assert_eq!(row[1..5], [json!("leader"), json!(10), Value::Null, json!(2)]);
        let restarted = sample(4, "Received: 1\nZxid: 0x100000001\nMode: leader\n");
        let row = restarted.row("h:1", Some(&after));
        assert_eq!(row[2], Value::Null, "a restart resets the counter");
    }
}
