//! Implements `zkctl cluster`, which sets up, changes and recovers an ensemble.
//!
//! These commands modify only the local server's files. They run their checks before making any
//! change, and set data aside instead of deleting it. They keep no state of their own, so an
//! interrupted command can simply be run again.

mod args;
mod status;
mod local_server;
mod change;
mod peers;
mod security_check;
mod secured_root;
mod init;
mod save_membership;
mod leader_requests;
mod passwords;
mod join;
mod recover;
mod clear_data;

pub use args::{ClusterCommand, DEFAULT_DATA_DIR, PasswordChoice};
pub use local_server::{StoredDataSummary, is_loopback};
pub use passwords::change_passwords;
pub use peers::RECOVERY_EPOCH_INCREASE;

use crate::base::failure::{Result, exit};
use crate::ensemble::member_tls::{TlsConnectTarget, with_route};
use crate::session::context::CommandContext;

const TLS_HINT: &str =
    "; if the members accept only TLS, first give this host their TLS settings and a certificate";

pub fn run(ctx: &mut CommandContext, command: &ClusterCommand) -> Result<()> {
    let joining = match command {
        ClusterCommand::Join(args) => Some(&args.local),
        ClusterCommand::Replace(args) => Some(&args.join.local),
        _ => None,
    };
    let route = joining.and_then(|local| TlsConnectTarget::to_members(ctx, &local.conf));
    let may_need_tls = joining.is_some() && route.is_none() && ctx.target.tls().is_none();
    with_route(ctx, route, |ctx| dispatch(ctx, command)).map_err(|mut failure| {
        if may_need_tls && failure.exit_code == exit::UNREACHABLE {
            failure.message.push_str(TLS_HINT);
        }
        failure
    })
}

fn dispatch(ctx: &mut CommandContext, command: &ClusterCommand) -> Result<()> {
    let (name, result) = match command {
        ClusterCommand::Init(args) => ("init", init::init(ctx, args)),
        ClusterCommand::Join(args) => ("join", join::join(ctx, args, None)),
        ClusterCommand::Admit(args) => ("admit", leader_requests::admit(ctx, args)),
        ClusterCommand::Remove(args) => ("remove", leader_requests::remove(ctx, args)),
        ClusterCommand::SaveList(args) => {
            ("save-list", save_membership::save_membership(ctx, args))
        }
        ClusterCommand::Replace(args) => match args.dead {
            Some(id) => ("replace", join::join(ctx, &args.join, Some(id))),
            None => ("replace", clear_data::replace(ctx, &args.join)),
        },
        ClusterCommand::Recover(args) => ("recover", recover::recover(ctx, args)),
        ClusterCommand::MoveLeader(args) => {
            ("move-leader", leader_requests::move_leader(ctx, args.id))
        }
        ClusterCommand::Passwords(args) => ("passwords", passwords::passwords(ctx, args)),
        ClusterCommand::Reset(args) => ("reset", clear_data::reset(ctx, args)),
        ClusterCommand::Status => return status::status(ctx),
    };
    result.map_err(|failure| {
        if failure.message.is_empty() {
            failure
        } else {
            failure.with_context(format_args!("cluster {name}"))
        }
    })
}
