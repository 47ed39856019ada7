//! Implements `zkctl ensemble`, which runs a job on all hosts of an ensemble through SSH.
//!
//! The jobs combine the commands that the packages install on each host. A job checks every host
//! before it changes any, and each of its steps can be repeated. Secrets travel only on standard
//! input and output, and the CA's key never leaves this host.

mod args;
mod job;
mod members;
mod checks;
mod session_passwords;
mod saved_context;
mod rolling_change;
mod restart;
mod tls_rounds;
pub mod enable_tls;
mod stores;
mod issued_record;
mod application_record;
mod expiry;
mod certificates;
mod newer_ca;
mod affected_clients;
mod revocation;
mod rotate_ca;
mod zookeeper_host;
mod new_host;
mod credentials;
mod client_settings;
mod server_lists;
mod application;
mod saved_applications;
mod users;
mod secured_setup;
mod create;
mod secure;
mod add_member;
mod remove_member;
mod downgrade;
mod upgrade;
mod restore;
mod status;

pub use args::EnsembleCommand;

use crate::base::failure::Result;
use crate::session::context::CommandContext;
use args::JobArgs;
use job::EnsembleJob;

pub fn run(ctx: &mut CommandContext, command: &EnsembleCommand) -> Result<()> {
    match command {
        EnsembleCommand::Create(args) => run_job(ctx, &args.job, args, create::create),
        EnsembleCommand::Secure(args) => run_job(ctx, &args.job, args, secure::secure),
        EnsembleCommand::Restart(args) => run_job(ctx, &args.job, args, restart::restart),
        EnsembleCommand::Status(args) => status::status(ctx, args),
        EnsembleCommand::Upgrade(args) => run_job(ctx, &args.job, args, upgrade::upgrade),
        EnsembleCommand::Restore(args) => run_job(ctx, &args.job, args, restore::restore),
        EnsembleCommand::RemoveMember(args) => run_job(ctx, &args.job, args, remove_member::remove),
        EnsembleCommand::AddApp(args) => run_job(ctx, &args.job, args, application::add),
        EnsembleCommand::AddUser(args) => run_job(ctx, &args.user.job, args, users::add),
        EnsembleCommand::RemoveUser(args) => run_job(ctx, &args.job, args, users::remove),
        EnsembleCommand::AddMember(args) => run_job(ctx, &args.job, args, add_member::add),
        EnsembleCommand::Renew(args) => run_job(ctx, &args.job, args, certificates::renew),
        EnsembleCommand::Revoke(args) => run_job(ctx, &args.job, args, revocation::revoke),
        EnsembleCommand::RotateCa(args) => run_job(ctx, &args.job, args, rotate_ca::rotate),
    }
}

/// Runs a job, and then warns about the certificates that are due for renewal.
fn run_job<A>(
    ctx: &mut CommandContext,
    options: &JobArgs,
    args: &A,
    work: fn(&mut EnsembleJob<'_>, &A) -> Result<()>,
) -> Result<()> {
    EnsembleJob::run(ctx, options, |job| {
        let result = work(job, args);
        if job.ctx.check_interrupt().is_ok() {
            expiry::warn(&job.reached);
        }
        result
    })
}
