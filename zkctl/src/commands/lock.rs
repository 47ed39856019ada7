//! lock: runs a command while this session holds a lock.

use std::time::Duration;

use zkclient::recipes;

use crate::base::failure::Result;
use crate::session::context::Context;
use crate::tree::holding::{Acquired, hold, place, wait};

/// Runs a command while holding a lock; ends with its exit code.
#[derive(Clone, Debug, clap::Args)]
pub struct Lock {
    /// The znode of the lock; it is created when it is missing
    pub path: String,
    /// Fail at once if another session holds the lock
    #[arg(long)]
    pub try_once: bool,
    /// The command, run with ZKCTL_LOCK and ZKCTL_TOKEN set
    #[arg(last = true, required = true)]
    pub command: Vec<String>,
}

/// lock
pub fn lock(ctx: &mut Context<'_>, args: &Lock) -> Result<()> {
    let conn = ctx.conn()?;
    let root = place(ctx, &args.path)?;
    let limit = if args.try_once { Some(Duration::ZERO) } else { ctx.left() };
    let recipe = recipes::Lock::new(conn.client(), &root);
    let won = wait(ctx, &conn, &root, || Ok(recipe.acquire(limit)?.map(Acquired::Lock)))?;
    let path = match &won {
        Acquired::Lock(held) => held.path().to_owned(),
        Acquired::Lead(_) => unreachable!("a lock was asked for"),
    };
    hold(ctx, &conn, &root, won, &args.command, ("ZKCTL_LOCK", path))
}
