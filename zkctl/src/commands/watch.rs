//! The `watch` command, which streams changes to a subtree, and zkCli.sh's `addWatch` and
//! `removewatches`.

use std::io::IsTerminal;
use std::time::Duration;

use serde_json::{Value, json};
use zk_wire::watch::event;
use zkclient::calls::{AddWatchMode, WatcherType};

use crate::base::failure::{Result, exit, fail, fail_with};
use crate::output::encoding::{data_preview, put_data};
use crate::output::printer::{object, print_notice};
use crate::session::client_session::ClientSession;
use crate::session::context::CommandContext;
use crate::session::event_feed::{EventFeed, ZnodeEvent};

/// The maximum time to wait for an event before checking for an interrupt.
pub const EVENT_WAIT_MAX: Duration = Duration::from_millis(200);

/// Prints one line for each change in a subtree, until interrupted.
#[derive(Clone, Debug, clap::Args)]
pub struct WatchArgs {
    /// The znode, which does not have to exist yet
    pub path: String,
    /// Watch only the znode and its child list, instead of all descendants
    #[arg(short = '1', long)]
    pub one: bool,
    /// Exit after N changes
    #[arg(short = 'c', long, value_name = "N")]
    pub count: Option<u64>,
    /// Show the data of created and changed znodes
    #[arg(short = 'd', long)]
    pub data: bool,
    /// Run a shell command for each change, with ZKCTL_EVENT and ZKCTL_PATH set
    #[arg(long, value_name = "COMMAND")]
    pub exec: Option<String>,
}

/// Sets a persistent watch on a znode; the shell prints its events.
#[derive(Clone, Debug, clap::Args)]
pub struct AddWatchArgs {
    /// The znode
    pub path: String,
    /// The watch mode
    #[arg(short = 'm', long, default_value = "PERSISTENT_RECURSIVE", ignore_case = true,
        value_parser = ["PERSISTENT", "PERSISTENT_RECURSIVE"])]
    pub mode: String,
}

/// Removes this session's watches from a znode.
#[derive(Clone, Debug, clap::Args)]
pub struct RemoveWatchesArgs {
    /// The znode
    pub path: String,
    /// Remove child watches
    #[arg(short = 'c', group = "which")]
    pub children: bool,
    /// Remove data watches
    #[arg(short = 'd', group = "which")]
    pub data: bool,
    /// Remove persistent watches
    #[arg(short = 'p', group = "which")]
    pub persistent: bool,
    /// Remove persistent recursive watches
    #[arg(short = 'r', group = "which")]
    pub recursive: bool,
    /// Remove all watches
    #[arg(short = 'a', group = "which")]
    pub all: bool,
}

/// Returns the name that zkctl prints for an event type.
pub fn kind_name(kind: i32) -> &'static str {
    match kind {
        event::CREATED => "created",
        event::DELETED => "deleted",
        event::DATA_CHANGED => "changed",
        event::CHILDREN_CHANGED => "children",
        _ => "other",
    }
}

/// Formats an event as one line of JSON or tab-separated text.
pub fn event_line(json: bool, event: &ZnodeEvent, data: Option<&[u8]>) -> String {
    let kind = kind_name(event.kind);
    if json {
        let mut object = object([
            ("event", json!(kind)),
            ("path", json!(event.path)),
            ("zxid", json!(event.zxid)),
        ]);
        if data.is_some() {
            put_data(&mut object, data);
        }
        return Value::Object(object).to_string();
    }
    match data {
        Some(data) => format!("{kind}\t{}\t{}", event.path, data_preview(data, 200)),
        None => format!("{kind}\t{}", event.path),
    }
}

pub fn print_event(
    ctx: &mut CommandContext,
    event: &ZnodeEvent,
    data: Option<&[u8]>,
) -> Result<()> {
    let line = event_line(ctx.printer.is_json(), event, data);
    ctx.printer.line(&line)
}

pub fn watch(ctx: &mut CommandContext, args: &WatchArgs) -> Result<()> {
    let path = ctx.path(&args.path)?;
    let conn = ctx.conn()?;
    let mode = if args.one { AddWatchMode::Persistent } else { AddWatchMode::PersistentRecursive };
    let feed = conn.subscribe(&path, mode)?;
    if std::io::stderr().is_terminal() {
        print_notice(&format!("watching {path}; press Ctrl-C to stop"));
    }
    let result = follow(ctx, &conn, &feed, args);
    // Remove the watch, because the shell's session outlives this command. This fails on servers
    // older than 3.9, but the events are discarded anyway.
    if ctx.cwd.is_some() {
        let _ = conn.unsubscribe(&path, mode, &feed);
    }
    result
}

/// A monitor that reports disconnects and reconnects on standard error.
struct ConnectionMonitor {
    connects: u64,
    is_disconnected: bool,
}

impl ConnectionMonitor {
    fn report(&mut self, conn: &ClientSession) {
        // The counter reveals a reconnect even if it happened entirely between two calls.
        let connects = conn.client().counters().connects;
        let has_reconnected = connects != self.connects;
        let is_connected = conn.client().state().is_connected();
        if !self.is_disconnected && (has_reconnected || !is_connected) {
            self.is_disconnected = true;
            let servers = conn.servers();
            print_notice(&format!("watch: the connection to {servers} is lost; reconnecting"));
        }
        if has_reconnected && is_connected {
            *self = ConnectionMonitor { connects, is_disconnected: false };
            print_notice("watch: connected again; changes in the meantime may be missing");
        }
    }
}

fn follow(
    ctx: &mut CommandContext,
    conn: &ClientSession,
    feed: &EventFeed,
    args: &WatchArgs,
) -> Result<()> {
    let mut seen = 0;
    let mut monitor =
        ConnectionMonitor { connects: conn.client().counters().connects, is_disconnected: false };
    while args.count.is_none_or(|count| seen < count) {
        ctx.check_interrupt()?;
        let wait = ctx.time_left().map_or(EVENT_WAIT_MAX, |left| left.min(EVENT_WAIT_MAX));
        if wait.is_zero() {
            let Some(count) = args.count else { return Ok(()) };
            let message = format!("watch {}: timed out after {seen} of {count} changes", args.path);
            return fail_with(exit::TIMEOUT, message);
        }

        let event = conn.next_event_on(feed, wait)?;
        monitor.report(conn);
        let Some(event) = event else { continue };
        seen += 1;
        let has_data = matches!(event.kind, event::CREATED | event::DATA_CHANGED);
        let data = if args.data && has_data {
            // The znode may have been deleted since the event.
            conn.get(&event.path, false).ok().map(|(data, _)| data.unwrap_or_default())
        } else {
            None
        };
        print_event(ctx, &event, data.as_deref())?;

        if let Some(command) = &args.exec {
            let status = std::process::Command::new("/bin/sh")
                .args(["-c", command])
                .env("ZKCTL_EVENT", kind_name(event.kind))
                .env("ZKCTL_PATH", &event.path)
                .status();
            if let Err(error) = status {
                return fail(format!("watch --exec {command:?}: {error}"));
            }
        }
    }
    Ok(())
}

pub fn add_watch(ctx: &mut CommandContext, args: &AddWatchArgs) -> Result<()> {
    let path = ctx.path(&args.path)?;
    let mode = if args.mode.eq_ignore_ascii_case("PERSISTENT") {
        AddWatchMode::Persistent
    } else {
        AddWatchMode::PersistentRecursive
    };
    ctx.conn()?.add_watch(&path, mode)
}

pub fn remove_watches(ctx: &mut CommandContext, args: &RemoveWatchesArgs) -> Result<()> {
    let path = ctx.path(&args.path)?;
    let kind = match (args.children, args.data, args.persistent, args.recursive) {
        (true, ..) => WatcherType::Children,
        (_, true, ..) => WatcherType::Data,
        (_, _, true, _) => WatcherType::Persistent,
        (_, _, _, true) => WatcherType::PersistentRecursive,
        _ => WatcherType::Any,
    };
    ctx.conn()?.remove_watches(&path, kind)
}
