//! The `wait` command, which blocks until a znode meets a condition.

use crate::base::failure::{Result, exit, fail_with};
use crate::commands::watch::EVENT_WAIT_MAX;
use crate::session::client_session::ClientSession;
use crate::session::context::CommandContext;
use crate::session::event_feed::EventFeed;

/// Waits for a znode to meet a condition, or for servers to become ready.
#[derive(Clone, Debug, clap::Args)]
pub struct WaitArgs {
    /// The znode
    #[arg(required_unless_present_any = ["quorum", "synced"])]
    pub path: Option<String>,
    /// Wait until the servers given by -s are serving as part of a quorum
    #[arg(long, conflicts_with_all = ["path", "gone", "data", "children"])]
    pub quorum: bool,
    /// Wait until the servers given by -s have caught up with the leader
    #[arg(long, conflicts_with_all = ["path", "gone", "data", "children"])]
    pub synced: bool,
    /// Wait until the znode no longer exists
    #[arg(long, conflicts_with_all = ["data", "children"])]
    pub gone: bool,
    /// Wait until the znode has this data
    #[arg(long, value_name = "TEXT")]
    pub data: Option<String>,
    /// Wait until the znode has at least N children
    #[arg(long, value_name = "N", conflicts_with = "data")]
    pub children: Option<usize>,
}

impl WaitArgs {
    /// Returns whether the condition is met, and sets a watch that notifies `feed` of the next
    /// change.
    fn is_satisfied(&self, conn: &ClientSession, path: &str, feed: &EventFeed) -> Result<bool> {
        let result = match (&self.data, self.children) {
            (Some(text), _) => conn.get_watched(path, feed).map(|data| data == text.as_bytes()),
            (None, Some(minimum)) => {
                conn.children_watched(path, feed).map(|count| count >= minimum)
            }
            (None, None) => return Ok(conn.exists_watched(path, feed)? != self.gone),
        };
        match result {
            Err(failure) if failure.is_no_node() => {
                // Watch for the znode's creation, which may have happened since the read.
                if conn.exists_watched(path, feed)? {
                    self.is_satisfied(conn, path, feed)
                } else {
                    Ok(false)
                }
            }
            result => result,
        }
    }

    fn unmet_condition(&self) -> String {
        match (&self.data, self.children) {
            (Some(text), _) => format!("the znode's data is not {text:?}"),
            (None, Some(minimum)) => format!("the znode has fewer than {minimum} children"),
            (None, None) if self.gone => "the znode still exists".to_owned(),
            (None, None) => "the znode does not exist".to_owned(),
        }
    }
}

pub fn wait(ctx: &mut CommandContext, args: &WaitArgs) -> Result<()> {
    let path = ctx.path(args.path.as_deref().unwrap_or_default())?;
    let conn = ctx.conn()?;
    let feed = EventFeed::default();
    while !args.is_satisfied(&conn, &path, &feed)? {
        // Wait for an event, then check again.
        loop {
            ctx.check_interrupt()?;
            let wait = ctx.time_left().map_or(EVENT_WAIT_MAX, |left| left.min(EVENT_WAIT_MAX));
            if wait.is_zero() {
                let ms = ctx.limit.unwrap_or_default().as_millis();
                let message = format!("wait {path}: {} after {ms} ms", args.unmet_condition());
                return fail_with(exit::TIMEOUT, message);
            }
            if conn.next_event_on(&feed, wait)?.is_some() {
                break;
            }
        }
    }
    Ok(())
}
