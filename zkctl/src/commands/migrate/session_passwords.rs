//! Moves the sessions to passwords that ZooKeeper accepts, before a rollback stops zk-agent.

use super::installation::ServerInstallation;
use super::newest_data::ServerProgram;
use super::steps::print_progress;
use crate::base::failure::{Result, exit};
use crate::commands::cluster::{PasswordChoice, change_passwords};
use crate::ensemble::admin::SessionPasswords;
use crate::session::context::CommandContext;

/// Only warns if zk-agent is not serving, because a rollback must remain possible then.
pub fn use_formula(ctx: &CommandContext<'_>, server: &ServerInstallation) -> Result<()> {
    let status = server.srvr(ctx);
    if status.as_ref().is_some_and(|status| status.program != ServerProgram::ZkAgent) {
        return Ok(());
    }
    let settings = server.settings.effective_settings(ServerProgram::ZkAgent);
    let client = server.admin_socket(ctx);

    let is_on = |key: &str| settings.get(key).is_some_and(|value| value == "true");
    let problem = match client.and_then(|client| Some((client.report().ok()??, client))) {
        Some((report, _)) if report.passwords.is_none_or(|it| it == SessionPasswords::Formula) => {
            return Ok(());
        }
        Some((report, _)) if !report.is_serving => "zk-agent has no leader".to_owned(),
        Some((_, client)) => {
            print_progress(ctx, "giving each session a password that ZooKeeper accepts");
            match change_passwords(ctx, &client, PasswordChoice::Formula) {
                Err(failure) if failure.exit_code == exit::TIMEOUT => failure.message,
                result => return result,
            }
        }
        None if !settings
            .keys()
            .any(|key| key.starts_with("server.") || key == "dynamicConfigFile")
            || is_on("sslQuorum")
            || is_on("quorum.auth.serverRequireSasl") =>
        {
            "no server answers on the admin socket (agent.adminSocket)".to_owned()
        }
        None => return Ok(()),
    };
    eprintln!("zkctl: warning: ZooKeeper may refuse the passwords of existing sessions: {problem}");
    Ok(())
}
