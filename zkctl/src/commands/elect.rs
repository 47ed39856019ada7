//! The `elect` command, which joins an election and runs a command while it is the leader.

use serde_json::json;
use zkclient::recipes;

use crate::base::failure::{CommandFailure, Result, refuse};
use crate::session::client_session::ClientSession;
use crate::session::context::CommandContext;
use crate::tree::locked_command::{
    own_name, recipe_root, run_while_held, wait, with_recipe_session,
};

/// The maximum number of candidates that `elect --who` counts.
const CANDIDATES_MAX: usize = 1000;

/// Runs a command as the elected leader, and exits with that command's exit code.
#[derive(Clone, Debug, clap::Args)]
pub struct ElectArgs {
    /// The election znode, which is created if it does not exist
    pub path: String,
    /// ACL of the znodes that this command creates, as scheme:id:perms,... (default: open to
    /// everyone). All contenders need the permissions cdr
    #[arg(long, value_name = "ACL", conflicts_with = "who")]
    pub acl: Option<String>,
    /// The value that identifies this leader (default: HOST:PID)
    #[arg(long, value_name = "TEXT")]
    pub value: Option<String>,
    /// Print the current leader without joining the election
    #[arg(long, conflicts_with = "command")]
    pub who: bool,
    /// The command to run. ZKCTL_ELECTION and ZKCTL_TOKEN are set in its environment
    #[arg(last = true, required_unless_present = "who")]
    pub command: Vec<String>,
}

pub fn elect(ctx: &mut CommandContext, args: &ElectArgs) -> Result<()> {
    with_recipe_session(ctx, args.acl.as_deref(), |ctx, conn| elect_in_session(ctx, conn, args))
}

fn elect_in_session(
    ctx: &mut CommandContext,
    conn: &ClientSession,
    args: &ElectArgs,
) -> Result<()> {
    if args.who {
        return print_leader(ctx, conn, &args.path);
    }
    let root = recipe_root(ctx, &args.path)?;
    let value = args.value.clone().unwrap_or_else(own_name);
    let limit = ctx.time_left();
    let recipe = recipes::Election::new(conn.client(), &root);
    let campaign = || recipe.lead(value.as_bytes(), limit).map(recipes::Held::from);
    let leadership = wait(ctx, conn, &root, campaign)?;
    run_while_held(ctx, conn, &root, leadership, &args.command, ("ZKCTL_ELECTION", root.clone()))
}

fn print_leader(ctx: &mut CommandContext, conn: &ClientSession, path: &str) -> Result<()> {
    let root = ctx.path(path)?;
    let recipe = recipes::Election::new(conn.client(), &root);
    let candidates = recipe.candidates(CANDIDATES_MAX);
    let candidates = candidates
        .map_err(|error| CommandFailure::from_client_error("elect --who", &root, &error))?;
    let Some((value, term)) = candidates.first() else {
        return refuse(format!("elect {root}: there is no leader"));
    };
    let value = String::from_utf8_lossy(value).into_owned();
    if ctx.printer.is_json() {
        let leader = json!({ "leader": value, "token": term, "candidates": candidates.len() });
        ctx.printer.value(&leader)
    } else {
        ctx.printer.line(&value)
    }
}
