//! Runs `zk-agent history` on a member's host through SSH, for the packaged service there.

use std::io::Write;
use std::process::{Output, Stdio};

use zk_config::packaged_unit::SERVICE_CONFIG;

use crate::base::failure::{CommandFailure, Result, fail, misuse};
use crate::base::quoting::sh_quoted;
use crate::base::zoo_cfg;
use crate::ensemble::remote::{RemoteHost, SshArgs};
use crate::output::printer::print_notice;
use crate::session::client_session::{DEFAULT_SERVERS, addresses};
use crate::session::context::CommandContext;
use crate::session::four_letter::host;

/// The line that separates a login shell's greeting from the history.
const OUTPUT_MARKER: &str = "zkctl-history-begins";

/// Runs `zk-agent history` with `arguments` on the first server in `-s` whose host can be used.
/// A server that is in sync is preferred, because the others lack the latest changes.
pub fn run(ctx: &CommandContext, ssh: &SshArgs, arguments: &[String]) -> Result<Output> {
    let mut reasons = Vec::new();
    let mut outdated = None;
    for server in addresses(&ctx.target.servers)? {
        match reach(ssh, &server) {
            Ok(remote) if is_in_sync(&remote) => return run_on(&remote, arguments),
            Ok(remote) => outdated = outdated.or(Some(remote)),
            Err(failure) => reasons.push(failure.message),
        }
        ctx.check_interrupt()?;
    }
    if let Some(remote) = outdated {
        print_notice(&format!(
            "warning: {} is not in sync, so it may lack the latest changes",
            remote.name
        ));
        return run_on(&remote, arguments);
    }
    misuse(format!(
        "the history is read from a server's files, but SSH reaches none of them ({}); specify \
         --ssh or --sudo, or run this on a member",
        reasons.join("; ")
    ))
}

/// Returns the host of `server`, after checking that its packaged service is that server.
fn reach(ssh: &SshArgs, server: &str) -> Result<RemoteHost> {
    let remote = ssh.host(host(server))?;
    let script = format!("zk-agent check-config --elsewhere {SERVICE_CONFIG}");
    let endpoints = zoo_cfg::parse_reported(&remote.output(&script)?);
    let has_port = |port: u16| server.ends_with(&format!(":{port}"));
    if !endpoints
        .is_some_and(|(_, endpoints)| endpoints.iter().any(|endpoint| has_port(endpoint.port)))
    {
        return fail(format!("{server}: {SERVICE_CONFIG} on that host has another client port"));
    }
    Ok(remote)
}

fn is_in_sync(remote: &RemoteHost) -> bool {
    remote.execute(&format!("zkctl -s {DEFAULT_SERVERS} --timeout=2 wait --synced")).is_ok()
}

fn run_on(remote: &RemoteHost, arguments: &[String]) -> Result<Output> {
    let failed = |reason: &dyn std::fmt::Display| {
        CommandFailure::failed(format!("{}: {reason}", remote.name))
    };
    // The script is sent on standard input, because a path may contain a backslash.
    let words: Vec<_> = arguments.iter().map(|word| sh_quoted(word)).collect();
    let script = format!(
        "echo {OUTPUT_MARKER}; exec zk-agent history {} --config {SERVICE_CONFIG} < /dev/null\n",
        words.join(" ")
    );
    let mut command = remote.command("sh");
    command.stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = command.spawn().map_err(|error| failed(&error))?;
    // If the shell has exited already, the marker is missing from its output.
    let _ =
        child.stdin.take().expect("stdin was configured as a pipe").write_all(script.as_bytes());
    let mut output = child.wait_with_output().map_err(|error| failed(&error))?;

    let marker = format!("{OUTPUT_MARKER}\n");
    let index = output.stdout.windows(marker.len()).position(|bytes| bytes == marker.as_bytes());
    // An exit code above 128 comes from ssh or from a signal, and the output may be incomplete.
    match (index, output.status.code()) {
        (Some(index), Some(..=128)) => drop(output.stdout.drain(..index + marker.len())),
        _ => return Err(failed(&format!("zk-agent history did not finish ({})", output.status))),
    }
    Ok(output)
}
