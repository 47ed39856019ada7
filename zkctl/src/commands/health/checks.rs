//! Queries a server's own health checks at `/health/ready` and `/health/live`.
//!
//! This implements `health --admin`, `wait --quorum` and `wait --synced`.

use std::path::Path;

use serde_json::json;

use crate::base::error_messages::is_admin_socket_denied;
use crate::base::failure::{CommandFailure, Result, exit, misuse};
use crate::commands::health::{self, HealthArgs, warnings};
use crate::ensemble::admin::client::{AdminClient, ServerRows};
use crate::ensemble::admin::http::AdminResponse;
use crate::ensemble::admin::report::local_report;
use crate::ensemble::member_tls::{TlsConnectTarget, with_route};
use crate::ensemble::servers::request_timeout;
use crate::output::printer::printable;
use crate::session::client_session::DEFAULT_SERVERS;
use crate::session::context::CommandContext;
use crate::session::four_letter::connect;

/// The readiness endpoint. The `verbose` parameter makes it list every check.
pub const READINESS_PATH: &str = "/health/ready?verbose";
/// The start of a line with a warning that only administrators may see.
pub const PRIVATE_WARNING: &str = "private warning: ";
const LIVENESS_PATH: &str = "/health/live?verbose";
/// The socket on which `zk-agent.service` serves both health endpoints to all local users.
const HEALTH_SOCKET: &str = "/run/zk-agent/health.sock";

/// Returns the name of each check, along with the reason if it failed. Returns `None` if the
/// response is not in zk-agent's format.
pub fn parse(response: &AdminResponse) -> Option<Vec<(&str, Option<&str>)>> {
    let checks = response.body.lines().filter_map(|line| match line.strip_prefix("[+]") {
        Some(rest) => Some((rest.strip_suffix(" ok")?, None)),
        None => {
            let (name, reason) = line.strip_prefix("[-]")?.split_once(" failed")?;
            Some((name, Some(reason.trim_start_matches([':', ' ']))))
        }
    });
    let checks: Vec<_> = checks.collect();
    let status = if checks.iter().any(|(_, reason)| reason.is_some()) { 503 } else { 200 };
    (!checks.is_empty() && response.status == status).then_some(checks)
}

/// Waits until the servers have a quorum and, if `synced` is set, have caught up with the leader.
pub fn wait(ctx: &mut CommandContext, synced: bool) -> Result<()> {
    // After an upgrade, the systemd unit may refer to a socket that the running server does not
    // have.
    ctx.admin.take_if(|path| path == HEALTH_SOCKET && !Path::new(path).exists());
    if ctx.admin.is_some() && !synced {
        return health::wait_until_healthy(ctx, |ctx| {
            Ok(first_unready(&AdminClient::for_command(ctx, false)?))
        });
    }

    let mut pending = crate::ensemble::servers::servers(ctx, false)?;
    // Look for the local admin socket on every attempt, because it may appear during the wait.
    health::wait_until_healthy(ctx, |ctx| {
        let (client, report) = match local_report(ctx) {
            Ok(Some(local)) => local,
            Ok(None) => return Ok(health::first_unhealthy(ctx, &mut pending, synced)),
            Err(failure) if matches!(failure.exit_code, exit::USAGE | exit::NO_AUTH) => {
                return Err(failure);
            }
            Err(failure) => return Ok(Some((ctx.target.servers.clone(), failure.message))),
        };
        let lagging = (client.address.to_string(), "it lags behind the leader".to_owned());
        if let Some(unready) = first_unready(&[client]) {
            return Ok(Some(unready));
        }
        if !synced || report.membership.is_none() {
            return Ok(None);
        }
        Ok(match &report.synced {
            Some(ids) if ids.contains(&report.id) => None,
            None if report.is_serving => health::first_unhealthy(ctx, &mut pending, synced),
            _ => Some(lagging),
        })
    })
}

/// Returns the admin address of the first server that is not ready, along with the reason.
fn first_unready(clients: &[AdminClient]) -> Option<(String, String)> {
    let reason = |client: &AdminClient| match client.probe(READINESS_PATH) {
        Err(failure) => Some(failure.to_string()),
        Ok(response) => match parse(&response) {
            Some(checks) => checks.into_iter().find_map(|(_, reason)| reason.map(printable)),
            None => Some(client.unexpected_response(READINESS_PATH).to_string()),
        },
    };
    clients.iter().find_map(|client| Some((client.address.to_string(), reason(client)?)))
}

/// Returns whether a command without options can only mean this host's server, which accepts only
/// TLS. Another server, such as a demo, may be using the default port.
pub fn targets_secured_member(ctx: &CommandContext) -> bool {
    ctx.target.servers == DEFAULT_SERVERS
        && connect(DEFAULT_SERVERS, request_timeout(ctx)).is_err()
        && AdminClient::only_tls_port(ctx).is_some()
}

/// Returns whether a command without options can only mean this host's server, whose admin socket
/// is closed to the user.
pub fn needs_sudo(ctx: &CommandContext) -> bool {
    ctx.has_default_servers
        && ctx.target.servers == DEFAULT_SERVERS
        && is_admin_socket_denied()
        && connect(DEFAULT_SERVERS, request_timeout(ctx)).is_err()
}

/// Runs `health` for a user who can reach the local server only through its health socket.
pub fn health_without_sudo(ctx: &mut CommandContext, args: &HealthArgs) -> Result<()> {
    let socket = Path::new(HEALTH_SOCKET);
    if args.all || args.synced || !socket.exists() {
        return health::health(ctx, args).map_err(|mut failure| {
            failure.message += "; use sudo to check this host's server through its admin socket";
            failure
        });
    }
    let client = AdminClient::for_socket(socket, request_timeout(ctx));
    print_checks(ctx, args, &[client])
}

/// Runs `health` without options on the host of a server that accepts only TLS.
///
/// The admin socket needs no certificate, but knows only the local server. The checks that use the
/// client ports present the server's own certificate instead.
pub fn health_of_secured_member(ctx: &mut CommandContext, args: &HealthArgs) -> Result<()> {
    match AdminClient::for_local_socket(ctx) {
        Some(client) if !args.all && !args.synced => print_checks(ctx, args, &[client]),
        _ => {
            let route = TlsConnectTarget::to_own_server(ctx);
            with_route(ctx, route, |ctx| health::health(ctx, args))
        }
    }
}

/// Runs `health --admin`, which prints the result of each check on each server.
pub fn health(ctx: &mut CommandContext, args: &HealthArgs) -> Result<()> {
    if args.all || args.synced {
        return misuse("health: --all and --synced use the client port; omit --admin");
    }
    let clients = AdminClient::for_command(ctx, false)?;
    print_checks(ctx, args, &clients)
}

fn print_checks(
    ctx: &mut CommandContext,
    args: &HealthArgs,
    clients: &[AdminClient],
) -> Result<()> {
    let path = if args.alive { LIVENESS_PATH } else { READINESS_PATH };
    let mut results = ServerRows::collect(clients, |client| {
        let response = client.probe(path)?;
        // A server that is still loading its data is alive, but has no checks to list yet.
        let is_bare = args.alive && response.status == 200 && response.body == "ok\n";
        let checks = if is_bare { Some(vec![("live", None)]) } else { parse(&response) };
        let checks = checks.ok_or_else(|| match response.status {
            200 => client.unexpected_response(path),
            _ => client.status_failure(path, &response),
        })?;
        for line in response.body.lines() {
            if let Some(warning) =
                line.strip_prefix("warning: ").or(line.strip_prefix(PRIVATE_WARNING))
            {
                warnings::print(&client.address.to_string(), warning);
            }
        }
        let row = |(name, reason): (&str, Option<&str>)| {
            vec![json!(name), json!(if reason.is_none() { "ok" } else { "failed" }), json!(reason)]
        };
        Ok(checks.into_iter().map(row).collect())
    });

    // Report a timeout as an unreachable server, just as `health` does without `--admin`.
    for failure in &mut results.failures {
        if failure.exit_code == exit::TIMEOUT {
            failure.exit_code = exit::UNREACHABLE;
        }
    }
    for row in results.rows.iter().filter(|row| !row[3].is_null()) {
        let [server, check, reason] =
            [0, 1, 3].map(|column| row[column].as_str().unwrap_or_default());
        let code = if check == "quorum" { exit::NO_QUORUM } else { exit::CHECK_FAILED };
        let message = format!("health {server}: {check}: {reason}");
        results.failures.push(CommandFailure::new(code, message));
    }
    if results.failures.windows(2).any(|pair| pair[0].exit_code != pair[1].exit_code) {
        for failure in &mut results.failures {
            failure.exit_code = exit::CHECK_FAILED;
        }
    }

    // List failed checks first, because Kubernetes shows only the first line of a failed probe.
    results.rows.sort_by_key(|row| row[3].is_null());
    results.print(ctx, &["server", "check", "health", "remark"])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checks_and_status_must_agree() {
        let response = |status, body: &str| AdminResponse { status, body: body.to_owned() };
        let failing = "[+]loop ok\n[-]quorum failed: 1 of 3 failed: x\nfailing\n";
        let expected = vec![("loop", None), ("quorum", Some("1 of 3 failed: x"))];
        assert_eq!(parse(&response(503, failing)), Some(expected));
        assert_eq!(parse(&response(200, failing)), None);
        assert_eq!(parse(&response(503, "[+]loop ok\nfailing\n")), None);
        assert_eq!(parse(&response(200, "<html>")), None);
    }
}
