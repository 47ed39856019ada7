//! The `lock` command, which runs a command while holding a distributed lock.

use std::time::Duration;

use serde_json::{Value, json};
use zkclient::recipes;

use crate::base::failure::{Result, refuse};
use crate::commands::sessions;
use crate::output::printer::{OutputFormat, date, hex, print_notice, printable};
use crate::session::client_session::ClientSession;
use crate::session::context::CommandContext;
use crate::tree::locked_command::{
    own_name, recipe_root, run_while_held, wait, with_recipe_session,
};

/// The maximum number of contenders that `--who` shows.
const CONTENDERS_MAX: usize = 1000;
/// The maximum number of bytes of each contender's data that `--who` shows.
const OWNER_BYTES_MAX: usize = 200;

/// Runs a command while holding a lock, and exits with that command's exit code.
#[derive(Clone, Debug, clap::Args)]
pub struct LockArgs {
    /// The lock znode, which is created if it does not exist
    pub path: String,
    /// ACL of the znodes that this command creates, as scheme:id:perms,... (default: open to
    /// everyone). All contenders need the permissions cdr
    #[arg(long, value_name = "ACL", conflicts_with = "who")]
    pub acl: Option<String>,
    /// Fail immediately if another session holds the lock
    #[arg(long)]
    pub try_once: bool,
    /// Print who holds the lock and who is waiting for it. This also works for Curator and kazoo
    /// locks
    #[arg(long, conflicts_with_all = ["command", "try_once"])]
    pub who: bool,
    /// The command to run. ZKCTL_LOCK and ZKCTL_TOKEN are set in its environment
    #[arg(last = true, required_unless_present = "who")]
    pub command: Vec<String>,
}

pub fn lock(ctx: &mut CommandContext, args: &LockArgs) -> Result<()> {
    with_recipe_session(ctx, args.acl.as_deref(), |ctx, conn| lock_in_session(ctx, conn, args))
}

fn lock_in_session(ctx: &mut CommandContext, conn: &ClientSession, args: &LockArgs) -> Result<()> {
    let root = recipe_root(ctx, &args.path)?;
    if args.who {
        return print_contenders(ctx, conn, &root);
    }

    let limit = if args.try_once { Some(Duration::ZERO) } else { ctx.time_left() };
    let recipe = recipes::Lock::new(conn.client(), &root);
    let acquired = wait(ctx, conn, &root, || recipe.hold_as(own_name().as_bytes(), limit))?;
    let path = acquired.path().to_owned();
    run_while_held(ctx, conn, &root, acquired, &args.command, ("ZKCTL_LOCK", path))
}

/// Returns the contenders in queue order, each with a flag that is set if it holds the lock.
///
/// Consecutive readers at the front of the queue share the lock. The supported libraries all mark a
/// reader by putting `read` or `rlock` in its znode's name.
fn lock_queue(names: Vec<String>) -> Vec<(String, bool)> {
    let number = |name: &str| name.get(name.len().checked_sub(10)?..)?.parse::<u64>().ok();
    let mut queue: Vec<_> =
        names.into_iter().filter_map(|name| Some((number(&name)?, name))).collect();
    queue.sort();
    let is_reader =
        |name: &str| ["-read-", "__READ__", "__rlock__"].iter().any(|marker| name.contains(marker));
    let holders = queue.iter().take_while(|(_, name)| is_reader(name)).count().max(1);
    queue.into_iter().enumerate().map(|(position, (_, name))| (name, position < holders)).collect()
}

/// Returns whether kazoo and another library are both using the lock. By default, kazoo ignores the
/// contenders that other libraries create.
fn mixes_kazoo_with_others(queue: &[(String, bool)]) -> bool {
    let is_kazoo = |name: &str| name.contains("__lock__") || name.contains("__rlock__");
    let count = queue.iter().filter(|(name, _)| is_kazoo(name)).count();
    0 < count && count < queue.len()
}

fn print_contenders(ctx: &mut CommandContext, conn: &ClientSession, root: &str) -> Result<()> {
    conn.sync(root)?;
    let queue = match conn.children(root, false) {
        // The server deletes a lock's znode when the lock is no longer in use.
        Err(failure) if failure.is_no_node() => Vec::new(),
        listed => lock_queue(listed?.0),
    };
    if queue.is_empty() {
        return refuse(format!("lock {root}: the lock is not held"));
    }
    if mixes_kazoo_with_others(&queue) {
        print_notice(
            "warning: kazoo shares this lock with another library, so a client shown as waiting \
             may hold it too; kazoo waits for zkctl only with extra_lock_patterns=[\"-lock-\"]",
        );
    }

    let addresses = sessions::addresses_by_session(ctx);
    let is_table = ctx.printer.output == OutputFormat::Table;
    let mut rows = Vec::new();
    for (name, holds) in queue.iter().take(CONTENDERS_MAX) {
        let (data, stat) = match conn.get(&format!("{root}/{name}"), false) {
            Err(failure) if failure.is_no_node() => continue,
            read => read?,
        };
        let session = hex(stat.ephemeral_owner);
        let owner = data.filter(|data| !data.is_empty()).map(|data| {
            json!(printable(&String::from_utf8_lossy(&data[..data.len().min(OWNER_BYTES_MAX)])))
        });
        let address = addresses.get(&session).cloned().unwrap_or(Value::Null);
        let since = if is_table { json!(date(stat.ctime_ms)) } else { json!(stat.ctime_ms) };
        let state = if *holds { "holds" } else { "waits" };
        rows.push(vec![json!(state), json!(session), json!(owner), address, since]);
    }

    if rows.iter().any(|row| row[2].is_null() && row[3].is_null()) {
        print_notice(
            "to find the missing addresses, run this command as root on the other members",
        );
    }
    if queue.len() > CONTENDERS_MAX {
        print_notice(&format!("{} more clients are waiting", queue.len() - CONTENDERS_MAX));
    }
    let since = if is_table { "since" } else { "since_ms" };
    ctx.printer.rows(&["state", "session", "owner", "address", since], rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_holds_or_the_readers_at_the_front() {
        let holds = |names: &str| {
            let queue = lock_queue(names.split(' ').map(str::to_owned).collect());
            queue
                .into_iter()
                .map(|(name, holds)| format!("{}{}", &name[..1], u8::from(holds)))
                .collect::<String>()
        };
        assert_eq!(holds("a-lock-0000000002 b__lock__0000000001 leases"), "b1a0");
        assert_eq!(
            holds("a-read-0000000001 b__READ__0000000002 c__WRIT__0000000003 d__rlock__0000000004"),
            "a1b1c0d0"
        );
    }
}
