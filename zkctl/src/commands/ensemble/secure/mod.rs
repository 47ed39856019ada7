//! Implements `ensemble secure`, which gives a running ensemble the setup of `ensemble create`.
//!
//! `start` only adds access, and `finish` takes it away from anonymous clients. Neither phase
//! loosens a protection, or changes an ACL below an application's top-level znodes. The members'
//! files hold all progress, so a repeated phase restarts only the members that still need it.

mod preconditions;
mod advertised;
mod start;
mod lockouts;
mod subtrees;
mod finish;

use super::args::{SecureEnsembleArgs, SecuringPhase};
use super::job::EnsembleJob;
use crate::base::failure::Result;

/// Runs one phase of the job.
pub fn secure(job: &mut EnsembleJob<'_>, args: &SecureEnsembleArgs) -> Result<()> {
    // Each phase chooses its own credentials, which must not affect later commands in the shell.
    let previous = job.ctx.target.clone();
    let result = match args.phase {
        SecuringPhase::Start => start::start(job, args),
        SecuringPhase::Finish => finish::finish(job, args),
    };
    job.ctx.target = previous;
    result
}
