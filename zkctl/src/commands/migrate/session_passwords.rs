//! Moves the sessions to passwords that ZooKeeper accepts, before a rollback stops zk-agent.

use std::time::Duration;

use zk_status::ServerMode;
use zk_wire::connect::session_password;

use super::installation::{ServerInstallation, ServingStatus};
use super::newest_data::ServerProgram;
use super::steps::print_progress;
use crate::base::failure::{CommandFailure, Result, exit};
use crate::base::host;
use crate::commands::cluster::{PasswordChoice, change_passwords};
use crate::ensemble::admin::SessionPasswords;
use crate::session::client_session::ClientSession;
use crate::session::context::CommandContext;

/// How long a busy server may still count a connection that has just been closed.
const CLOSING_WAIT: Duration = Duration::from_secs(2);
const FORCE_HINT: &str = "or add --force to let those sessions expire";

/// Fails if clients may have secret passwords, and the server has no admin socket on which to change that.
pub fn check_is_changeable(ctx: &CommandContext, server: &ServerInstallation) -> Result<()> {
    if server.admin_socket(ctx).is_some_and(|client| client.report().is_ok())
        || !may_have_secret_passwords(ctx, server)
    {
        return Ok(());
    }
    let message = format!(
        "ZooKeeper would refuse the passwords of the existing sessions, and zkctl can replace them \
         only through the admin socket; set agent.adminSocket=PATH in {} and restart zk-agent, \
         {FORCE_HINT}",
        server.conf.display()
    );
    Err(CommandFailure::new(exit::UNCONFIRMED, message))
}

fn may_have_secret_passwords(ctx: &CommandContext, server: &ServerInstallation) -> bool {
    if !may_have_clients(|| server.srvr(ctx)) {
        return false;
    }
    ClientSession::open(&server.connect_options(ctx)).is_ok_and(|session| {
        let identity = session.client().identity();
        // If closing fails, the session expires on its own.
        let _ = session.close();
        identity.password != session_password(identity.id)
    })
}

/// Returns whether zk-agent is serving, and is not known to have no client other than `srvr`.
fn may_have_clients(mut srvr: impl FnMut() -> Option<ServingStatus>) -> bool {
    let Some(status) = srvr() else { return false };
    let is_idle = || srvr().is_some_and(|status| status.connections <= Some(1));
    status.program == ServerProgram::ZkAgent
        && (status.mode != ServerMode::Standalone || !host::wait_for(CLOSING_WAIT, is_idle))
}

/// Only warns if zk-agent is not serving, because a rollback must remain possible then.
pub fn use_formula(
    ctx: &CommandContext,
    server: &ServerInstallation,
    is_forced: bool,
) -> Result<()> {
    if server.srvr(ctx).is_some_and(|status| status.program != ServerProgram::ZkAgent) {
        return Ok(());
    }
    let client = server.admin_socket(ctx);
    let problem = match client.and_then(|client| Some((client.report().ok()??, client))) {
        Some((report, _)) if report.passwords.is_none_or(|it| it == SessionPasswords::Formula) => {
            return Ok(());
        }
        Some((report, _)) if !report.is_serving => "zk-agent has no leader".to_owned(),
        Some((_, client)) => {
            print_progress(ctx, "giving each session a password that ZooKeeper accepts");
            match change_passwords(ctx, &client, PasswordChoice::Formula) {
                Err(failure) if failure.exit_code == exit::TIMEOUT && is_forced => failure.message,
                Err(failure) if failure.exit_code == exit::TIMEOUT => {
                    let message = format!("{}; repeat the command, {FORCE_HINT}", failure.message);
                    return Err(CommandFailure { message, ..failure });
                }
                result => return result,
            }
        }
        None => return Ok(()),
    };
    eprintln!("zkctl: warning: ZooKeeper may refuse the passwords of existing sessions: {problem}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_answer_shows_that_the_clients_have_left() {
        let with_connections = |count| ServingStatus {
            connections: Some(count),
            mode: ServerMode::Standalone,
            znodes: None,
            zxid: None,
            program: ServerProgram::ZkAgent,
            release: String::new(),
        };
        for (later_count, expected) in [(None, true), (Some(1), false)] {
            let mut counts = [Some(2), None, later_count].into_iter();
            assert_eq!(may_have_clients(|| counts.next()?.map(with_connections)), expected);
        }
    }
}
