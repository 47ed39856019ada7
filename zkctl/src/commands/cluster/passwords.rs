//! Implements `cluster passwords`, which moves all sessions to new passwords.

use std::time::{Duration, Instant};

use serde_json::Map;

use super::args::{PasswordChoice, PasswordsArgs};
use super::leader_requests::local_admin;
use super::local_server::wait_timeout;
use crate::base::failure::{CommandFailure, Result, exit, fail_with};
use crate::ensemble::admin::{AdminClient, SessionPasswords};
use crate::output::printer::print_notice;
use crate::session::context::CommandContext;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The time after which the user is told what the command is waiting for.
const NOTICE_DELAY: Duration = Duration::from_secs(3);

pub fn passwords(ctx: &mut CommandContext, args: &PasswordsArgs) -> Result<()> {
    let (client, report) = local_admin(ctx)?;
    let Some(choice) = args.choice else {
        let state = match report.passwords {
            None | Some(SessionPasswords::Formula) => "formula",
            Some(SessionPasswords::Key) => "key",
            Some(SessionPasswords::Changing) => "changing",
        };
        return ctx.printer.record(Map::from_iter([("passwords".to_owned(), state.into())]));
    };
    change_passwords(ctx, &client, choice)?;
    let source = match choice {
        PasswordChoice::Formula => "ZooKeeper's formula",
        PasswordChoice::NewKey => "a new key",
    };
    ctx.print_progress(&format!("session passwords are now derived from {source}"));
    Ok(())
}

/// Changes the passwords through a server's local socket, and waits until the old ones are refused.
pub fn change_passwords(
    ctx: &CommandContext,
    client: &AdminClient,
    choice: PasswordChoice,
) -> Result<()> {
    let name = match choice {
        PasswordChoice::Formula => "formula",
        PasswordChoice::NewKey => "new-key",
    };
    // Callers take a timeout to mean that the change has begun.
    client.set_passwords(name, wait_timeout(ctx)).map_err(|failure| match failure.exit_code {
        exit::TIMEOUT => CommandFailure { exit_code: exit::CHECK_FAILED, ..failure },
        _ => failure,
    })?;
    wait_for_transition(ctx, client)
}

fn wait_for_transition(ctx: &CommandContext, client: &AdminClient) -> Result<()> {
    let started = Instant::now();
    let mut has_notified = false;
    while client.report()?.and_then(|report| report.passwords) == Some(SessionPasswords::Changing) {
        if started.elapsed() > wait_timeout(ctx) {
            let message = "some sessions still have their old passwords; the servers complete the \
                change once those sessions have reconnected or expired";
            return fail_with(exit::TIMEOUT, message);
        }
        if started.elapsed() > NOTICE_DELAY && !std::mem::replace(&mut has_notified, true) {
            print_notice("waiting until each client has reconnected once");
        }
        ctx.check_interrupt()?;
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}
