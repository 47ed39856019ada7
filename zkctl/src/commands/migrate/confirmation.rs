//! Runs the last checks before a migration or a rollback changes anything.

use super::args::CommonMigrateArgs;
use super::installation::ServerInstallation;
use crate::base::failure::{CommandFailure, Result, exit, fail_with, refuse};
use crate::base::host;
use crate::commands::safe_to_stop::verdict_from_client_ports;
use crate::session::context::CommandContext;

/// Adds to a refusal that the host is as it was.
pub fn unchanged(refusal: CommandFailure) -> CommandFailure {
    CommandFailure::new(refusal.exit_code, format!("migrate: {refusal}; nothing was changed"))
}

/// Requires `--yes`, or a confirmation on the terminal.
pub fn confirm(common: &CommonMigrateArgs, question: &str) -> Result<()> {
    if common.yes || host::ask_confirmation(question)? {
        return Ok(());
    }
    let message = "migrate: nothing was changed; add --yes to proceed";
    fail_with(exit::UNCONFIRMED, message)
}

/// Requires a confirmation, and a quorum without this member if the member is serving.
pub fn confirm_stop(
    ctx: &CommandContext,
    server: &ServerInstallation,
    common: &CommonMigrateArgs,
    question: &str,
) -> Result<()> {
    server.check_tls_options(ctx)?;
    confirm(common, question)?;
    if common.force || server.srvr(ctx).is_none() {
        return Ok(());
    }
    let address = &server.address;
    let verdict = verdict_from_client_ports(ctx, None, std::slice::from_ref(address))?;
    if verdict.safe {
        return Ok(());
    }
    let reason = verdict.reason();
    refuse(format!("migrate: it is not safe to stop {address} now: {reason}; wait, or add --force"))
}
