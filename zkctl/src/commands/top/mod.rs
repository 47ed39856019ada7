//! The `top` command, which periodically shows server load and latency, or a more detailed view.
//!
//! On a terminal, it uses a full-screen display. Otherwise, it prints new rows on each refresh.

pub mod views;

use std::time::{Duration, Instant};

use serde_json::{Value, json};
use zk_status::{ServerMode, ServerStatus};

use crate::base::failure::{Result, exit};
use crate::base::host;
use crate::commands::health::checks::targets_secured_member;
use crate::commands::top::views::TopView;
use crate::ensemble::admin::AdminClient;
use crate::ensemble::member_probe::WAITING_FOR_QUORUM;
use crate::ensemble::member_tls::{TlsConnectTarget, with_route};
use crate::ensemble::servers::servers;
use crate::output::printer::{OutputFormat, print_error, print_notice};
use crate::output::screen::{
    ColumnSpec, FullScreen, KeyPress, PollResult, ScreenSize, ServerTable, SortableTable,
    StyledLine,
};
use crate::output::style::{TextStyle, supports_escapes};
use crate::session::context::CommandContext;
use crate::session::four_letter::{Endpoint, FourLetterResponse, ask, fields};
use crate::session::server_condition::{ServerCondition, query_status};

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
pub const SCREEN_COLUMNS: [ColumnSpec; 11] = [
    ("server", 0),
    ("mode", 0),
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
pub struct TopArgs {
    /// Show this view instead of the server load. Views require the admin port
    #[arg(value_enum)]
    pub view: Option<TopView>,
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
pub struct ServerSample {
    taken_at: Instant,
    pub status: ServerStatus,
    watches: Option<u64>,
    remark: Option<&'static str>,
    /// The error message, if the server could not be reached.
    connect_error: Option<String>,
}

impl ServerSample {
    fn take(server: &Endpoint) -> ServerSample {
        let (condition, status) = query_status(server);
        let mut sample = ServerSample {
            taken_at: Instant::now(),
            status,
            watches: None,
            remark: None,
            connect_error: None,
        };
        match condition {
            ServerCondition::Serving(_)
            | ServerCondition::DiskFull(_)
            | ServerCondition::ReadOnly
            | ServerCondition::NoMode
            | ServerCondition::DataProblem(_) => {}
            ServerCondition::Forbidden => sample.remark = Some("srvr is forbidden"),
            ServerCondition::NoQuorum => sample.remark = Some(WAITING_FOR_QUORUM),
            ServerCondition::Unreachable(reason) => {
                sample.remark = Some("not reached");
                sample.connect_error = Some(reason.to_string());
            }
        }

        // Only `mntr` reports the number of watches, and it is often disabled.
        if sample.remark.is_none()
            && let FourLetterResponse::Text(text) = ask(server, "mntr")
        {
            sample.watches = fields(&text).get("zk_watch_count").and_then(|text| text.parse().ok());
        }
        sample
    }

    fn row(&self, server: &str, previous: Option<&ServerSample>) -> Vec<Value> {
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

/// Adds a periodically refreshed row for a server to a table that starts with `top`'s columns.
///
/// `extra_cells` supplies any additional columns. It is called with `None` for the placeholder row
/// that is shown while the server is not responding.
pub fn add_server_row(
    server_table: &mut ServerTable,
    endpoint: Endpoint,
    extra_cells: impl Fn(Option<&ServerSample>) -> Vec<Value> + Send + 'static,
) -> Result<()> {
    let server = endpoint.address.clone();
    let mut placeholder = vec![json!(server), json!("no answer")];
    placeholder.resize(SCREEN_COLUMNS.len(), Value::Null);
    placeholder.extend(extra_cells(None));

    let mut previous = None;
    server_table.add(&server, vec![placeholder], move || {
        let address = &endpoint.address;
        let sample = ServerSample::take(&endpoint);
        let row = [sample.row(address, previous.as_ref()), extra_cells(Some(&sample))].concat();
        let remark =
            sample.connect_error.as_ref().map(|reason| format!("{address}: unreachable: {reason}"));
        previous = Some(sample);
        PollResult { rows: vec![row], is_unreachable: remark.is_some(), remark }
    })
}

pub fn top(ctx: &mut CommandContext, args: &TopArgs) -> Result<()> {
    if let Some(view) = args.view {
        return top_view(ctx, args, view);
    }
    let route =
        if targets_secured_member(ctx) { TlsConnectTarget::to_own_server(ctx) } else { None };
    with_route(ctx, route, |ctx| top_load(ctx, args))
}

fn top_load(ctx: &mut CommandContext, args: &TopArgs) -> Result<()> {
    let servers = servers(ctx, args.all)?;
    // The session was needed only to read the membership.
    if ctx.cwd.is_none() {
        ctx.close()?;
    }

    if is_full_screen(ctx) {
        let mut server_table =
            ServerTable::new(SortableTable::new(&SCREEN_COLUMNS, 0), args.refresh_interval());
        for server in &servers {
            add_server_row(&mut server_table, ctx.target.endpoint(server), |_| Vec::new())?;
        }
        return show(ctx, args, &mut server_table);
    }

    let is_table = ctx.printer.output == OutputFormat::Table;
    let columns = if is_table { SCREEN_COLUMNS.map(|(name, _)| name) } else { COLUMNS };
    let mut previous: Vec<ServerSample> = Vec::new();
    let mut round = 0;
    loop {
        let samples: Vec<ServerSample> =
            ctx.target.endpoints(&servers).iter().map(ServerSample::take).collect();
        if ctx.check_interrupt().is_err() {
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
fn top_view(ctx: &mut CommandContext, args: &TopArgs, view: TopView) -> Result<()> {
    let clients = AdminClient::for_command(ctx, args.all)?;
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
            return show(ctx, args, &mut view_table(view, clients, args)?);
        }
        if results.rows.is_empty()
            && clients.len() == 1
            && output == OutputFormat::Table
            && !all_failed_at_start
        {
            print_notice("a member counts only its own clients; add --all for the whole ensemble");
        }
        let is_last = args.count.is_none_or(|count| round >= count);
        match results.print(ctx, view.columns(output)) {
            printed if is_last || all_failed_at_start => return printed,
            Err(failure) if failure.exit_code == exit::PIPE => return Err(failure),
            // Keep going, because the server may recover before the next refresh.
            Err(failure) => print_error(&failure.message),
            Ok(()) => {}
        }
        if !wait_for_next_round(ctx, args, round) {
            return Ok(());
        }
    }
}

fn view_table(view: TopView, clients: Vec<AdminClient>, args: &TopArgs) -> Result<ServerTable> {
    let (ranks, sorted_by) = view.ranks();
    let limit = args.limit;
    let columns: Vec<ColumnSpec> =
        view.columns(OutputFormat::Table).iter().copied().zip(ranks.iter().copied()).collect();
    let mut server_table =
        ServerTable::new(SortableTable::new(&columns, sorted_by), args.refresh_interval());
    for client in clients {
        server_table.add(&client.address.to_string(), Vec::new(), move || {
            let mut results = view.rows(std::slice::from_ref(&client), OutputFormat::Table, limit);
            let failure = results.failures.pop().map(|failure| failure.message);
            let is_unreachable = failure.is_some();
            PollResult {
                rows: results.rows,
                remark: failure.or(results.remarks.pop()),
                is_unreachable,
            }
        })?;
    }
    Ok(server_table)
}

fn is_full_screen(ctx: &CommandContext) -> bool {
    ctx.printer.output == OutputFormat::Table && supports_escapes(&std::io::stdout())
}

/// Shows the table full screen until the user quits. The final state is then printed, so that it
/// remains visible in the terminal.
fn show(ctx: &mut CommandContext, args: &TopArgs, server_table: &mut ServerTable) -> Result<()> {
    let mut screen = FullScreen::open()?;
    let keys = [&[("q", "quit")], &SortableTable::KEYS[..]].concat();
    let mut is_last = false;
    let (last, columns) = loop {
        is_last |= ctx.check_interrupt().is_err() || is_over(ctx, args, server_table.rounds());
        let size = screen.size();
        let inner = ScreenSize { rows: size.rows.saturating_sub(1), ..size };
        let mut lines = server_table.lines(inner);
        if is_last {
            break (lines, size.columns);
        }

        lines.resize(inner.rows, StyledLine::default());
        let footer = if FullScreen::has_keyboard() {
            StyledLine::key_help(&keys, size.columns)
        } else {
            StyledLine::new(TextStyle::Plain, "Ctrl-C quits")
        };
        lines.push(footer);
        screen.draw(&lines, size)?;
        for key in screen.read_keys()? {
            is_last |= matches!(key, KeyPress::Char('q') | KeyPress::Control('c'));
            server_table.table.on_key(key, inner.rows.saturating_sub(1));
        }
    };

    drop(screen);
    for line in &last {
        ctx.printer.line(line.clipped(columns).plain().trim_end())?;
    }
    Ok(())
}

impl TopArgs {
    fn refresh_interval(&self) -> Duration {
        Duration::from_secs_f64(self.interval.clamp(0.05, 3600.0))
    }
}

fn is_over(ctx: &CommandContext, args: &TopArgs, rounds_done: u64) -> bool {
    args.count.is_some_and(|count| rounds_done >= count.max(1))
        || ctx.time_left().is_some_and(|left| left.is_zero())
}

/// Sleeps until the next refresh. Returns `false` if the command should exit instead.
fn wait_for_next_round(ctx: &CommandContext, args: &TopArgs, rounds_done: u64) -> bool {
    let is_interrupted = || ctx.check_interrupt().is_err();
    !is_over(ctx, args, rounds_done) && !host::wait_for(args.refresh_interval(), is_interrupted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_are_of_the_time_between() {
        let start = Instant::now();
        let sample = |seconds, text| ServerSample {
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
