//! Observes and changes the session passwords of real servers.

use std::net::SocketAddr;
use std::process::Command;

use zk_wire::connect::{ConnectResponse, session_password};

use crate::certificates::TestAuthority;
use crate::fixture::RawSession;
use crate::program::zkctl_binary;
use crate::rolling::{RollingEnsemble, with_quorum_certificate};
use crate::server::{ServerKind, TestServer};

/// The setting that [`change`] needs.
pub const ADMIN_SOCKET: &str = "agent.adminSocket=admin.sock";

/// Starts members that authenticate each other with certificates, and waits until they serve.
pub fn ensemble(ca: &TestAuthority, kinds: &[ServerKind]) -> RollingEnsemble {
    let mut servers = RollingEnsemble::start(kinds, |at, options| {
        let options = options.managed().lines(&["sslQuorum=true", ADMIN_SOCKET]);
        with_quorum_certificate(ca, at, options)
    });
    servers.wait_serving();
    servers
}

/// Runs `zkctl cluster passwords CHOICE` on a server.
///
/// # Errors
/// Returns the command's error output if it fails.
pub fn change(server: &TestServer, choice: &str) -> Result<(), String> {
    let mut zkctl = Command::new(zkctl_binary());
    zkctl.arg("--admin").arg(server.home().join("admin.sock"));
    let output = zkctl.args(["cluster", "passwords", choice]).output().expect("cannot run zkctl");
    if output.status.success() {
        Ok(())
    } else {
        Err(String::from_utf8_lossy(&output.stderr).into())
    }
}

/// Returns a session's credentials as anybody can compute them from its ID.
pub fn computed(session: &ConnectResponse) -> ConnectResponse {
    ConnectResponse { password: session_password(session.session_id).to_vec(), ..session.clone() }
}

/// Returns whether a server reports a session as expired to a client with these credentials.
pub fn is_refused(address: SocketAddr, credentials: &ConnectResponse) -> bool {
    let answered = RawSession::reattach(address, credentials, 30_000).expect("a response");
    answered.session.session_id == 0
}
