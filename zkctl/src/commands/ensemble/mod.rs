//! Implements `zkctl ensemble`, which runs a job on all hosts of an ensemble through SSH.
//!
//! The jobs combine the commands that the packages install on each host. A job checks every host
//! before it changes any, and each of its steps can be repeated. Secrets travel only on standard
//! input and output, and the CA's key never leaves this host.

mod args;
mod job;
mod members;
mod checks;
mod saved_context;
mod restart;
mod stores;
mod certificates;
mod rotate_ca;
mod new_host;
mod credentials;
mod client_settings;
mod application;
mod users;
mod create;
mod add_member;

pub use args::EnsembleCommand;

use crate::base::failure::Result;
use crate::session::context::CommandContext;
use job::EnsembleJob;

pub fn run(ctx: &mut CommandContext<'_>, command: &EnsembleCommand) -> Result<()> {
    match command {
        EnsembleCommand::Create(args) => {
            EnsembleJob::run(ctx, &args.job, |job| create::create(job, args))
        }
        EnsembleCommand::Restart(args) => {
            EnsembleJob::run(ctx, &args.job, |job| restart::restart(job, args))
        }
        EnsembleCommand::AddApp(args) => {
            EnsembleJob::run(ctx, &args.job, |job| application::add(job, args))
        }
        EnsembleCommand::AddUser(args) => {
            EnsembleJob::run(ctx, &args.user.job, |job| users::add(job, args))
        }
        EnsembleCommand::RemoveUser(args) => {
            EnsembleJob::run(ctx, &args.job, |job| users::remove(job, args))
        }
        EnsembleCommand::AddMember(args) => {
            EnsembleJob::run(ctx, &args.job, |job| add_member::add(job, args))
        }
        EnsembleCommand::Renew(args) => {
            EnsembleJob::run(ctx, &args.job, |job| certificates::renew(job, args))
        }
        EnsembleCommand::Revoke(args) => {
            EnsembleJob::run(ctx, &args.job, |job| certificates::revoke(job, args))
        }
        EnsembleCommand::RotateCa(args) => {
            EnsembleJob::run(ctx, &args.job, |job| rotate_ca::rotate(job, args))
        }
    }
}
