//! Queries and changes the ensemble through `/api/ensemble`.
//!
//! The local socket needs neither a certificate nor a login. It is used only if the command targets
//! the local server, so that a command meant for another server never reaches the wrong one.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde_json::Value;
use zk_config::packaged_unit::SERVICE_SOCKET;
use zk_status::{LinkFailure, MemberStatus, ServerMode, Warning};
use zk_wire::ensemble::Ensemble;

use super::address::AdminAddress;
use super::client::AdminClient;
use crate::base::failure::{CommandFailure, Result, exit};
use crate::base::{host, zoo_cfg};
use crate::ensemble::servers::request_timeout;
use crate::output::printer::{print_notice, printable};
use crate::session::client_session::{DEFAULT_SERVERS, addresses};
use crate::session::context::CommandContext;
use crate::session::four_letter::parse_hex;

const PATH: &str = "/api/ensemble";

/// The delay before a change request is retried.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// The time after which the user is told why a change is delayed. A normal election takes less.
const NOTICE_DELAY: Duration = Duration::from_secs(3);

/// What a server derives session passwords from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionPasswords {
    Formula,
    Key,
    /// The sessions are moving to new passwords.
    Changing,
}

/// A server's view of its ensemble.
#[derive(Clone, Debug)]
pub struct EnsembleReport {
    /// The ID of the reporting server.
    pub id: i64,
    pub is_serving: bool,
    pub leader: Option<i64>,
    pub zxid: i64,
    /// The active membership, or `None` on a standalone server.
    pub membership: Option<Ensemble>,
    /// Whether a membership change is in progress.
    pub is_changing: bool,
    /// The servers that the leader considers up to date, or `None` if no leader has reported them.
    pub synced: Option<BTreeSet<i64>>,
    /// The reason why the server's data cannot be trusted, if any.
    pub data_problem: Option<String>,
    /// The voters that the server cannot connect to, with the cause.
    pub unreachable: BTreeMap<i64, LinkFailure>,
    /// The source of session passwords, or `None` if the server's release has only the formula.
    pub passwords: Option<SessionPasswords>,
    /// The server's response to `self`.
    pub own_status: MemberStatus,
}

impl EnsembleReport {
    fn parse(body: &str) -> Option<EnsembleReport> {
        let json: Value = serde_json::from_str(body).ok()?;
        let items = |name: &str| json[name].as_array().into_iter().flatten();
        let lines = items("members").map(|member| &member["line"]).chain(items("groups"));
        let lines: Vec<&str> = lines.filter_map(Value::as_str).collect();
        let membership = if json["standalone"].as_bool()? {
            None
        } else {
            let version = parse_hex(json["version"].as_str()?)?;
            Some(Ensemble { version, ..zoo_cfg::parse_members(&lines.join("\n")).ok()?? })
        };

        let own_status = MemberStatus::parse(json["self"].as_str()?)?;
        Some(EnsembleReport {
            id: json["id"].as_i64()?,
            is_serving: json["serving"].as_bool()?,
            leader: json["leader"].as_i64(),
            zxid: parse_hex(json["zxid"].as_str()?)?,
            membership,
            is_changing: json["changing"] == true,
            synced: json["synced"]
                .as_array()
                .map(|ids| ids.iter().filter_map(Value::as_i64).collect()),
            data_problem: json["trouble"].as_str().map(printable),
            unreachable: own_status.unreachable.clone(),
            passwords: json["passwords"].as_str().map(|name| match name {
                "formula" => SessionPasswords::Formula,
                "key" => SessionPasswords::Key,
                _ => SessionPasswords::Changing,
            }),
            own_status,
        })
    }

    /// Returns the mode that server `id` has when it is serving.
    pub fn mode_of(&self, id: i64) -> ServerMode {
        match &self.membership {
            None => ServerMode::Standalone,
            Some(_) if self.leader == Some(id) => ServerMode::Leader,
            Some(membership)
                if membership.servers.get(&id).is_some_and(|server| server.observer) =>
            {
                ServerMode::Observer
            }
            Some(_) => ServerMode::Follower,
        }
    }
}

impl AdminClient {
    /// Returns a client for the single server that the command targets. This uses `--admin` if it
    /// is set, and otherwise the local socket if it responds.
    pub fn local(ctx: &mut CommandContext) -> Result<Option<AdminClient>> {
        if ctx.admin.is_some() {
            let mut clients = AdminClient::for_command(ctx, false)?;
            return Ok(if clients.len() == 1 { clients.pop() } else { None });
        }
        let named = addresses(&ctx.target.servers)?;
        let [server] = &named[..] else { return Ok(None) };
        Ok(AdminClient::local_at(ctx, server))
    }

    /// Returns a client for the local socket, if `server` is a client address of the local server.
    pub fn local_at(ctx: &CommandContext, server: &str) -> Option<AdminClient> {
        AdminClient::for_local_socket(ctx).filter(|client| client.belongs_to(server))
    }

    /// Returns whether `server` is a client address of the server that owns this local socket.
    pub fn belongs_to(&self, server: &str) -> bool {
        self.settings()
            .is_ok_and(|settings| server == DEFAULT_SERVERS || listens_at(&settings, server))
    }

    /// Returns the local server's TLS port, if the command uses the default plaintext address but
    /// the server accepts only TLS.
    pub fn only_tls_port(ctx: &CommandContext) -> Option<String> {
        if ctx.target.servers != DEFAULT_SERVERS || ctx.target.tls().is_some() {
            return None;
        }
        let (_, endpoints) =
            zoo_cfg::parse_reported(&AdminClient::for_local_socket(ctx)?.settings().ok()?)?;
        Some(endpoints.tls_only()?.port.to_string())
    }

    /// Fetches the server's effective settings, which exclude passwords.
    pub fn settings(&self) -> Result<String> {
        Ok(self.json("GET", "/api/settings")?["settings"].as_str().unwrap_or_default().to_owned())
    }

    /// Returns the path of the server's configuration file, if the server runs on this host and
    /// reports one.
    pub fn local_config_file(&self) -> Option<PathBuf> {
        let AdminAddress::Socket(_) = self.address else { return None };
        Some(self.json("GET", "/api/settings").ok()?["file"].as_str()?.into())
    }

    /// Returns a client for the local admin socket, regardless of `-s`.
    ///
    /// The path comes from `--admin`, the saved context or `ZKCTL_ADMIN`, and defaults to the
    /// service's socket. Returns `None` if the configured address is not a single socket.
    pub fn for_local_socket(ctx: &CommandContext) -> Option<AdminClient> {
        let named = ctx.admin.as_ref().or(ctx.default_admin.as_ref());
        let Some(named) = named.filter(|text| !text.trim().is_empty()) else {
            return Some(AdminClient::for_socket(Path::new(SERVICE_SOCKET), request_timeout(ctx)));
        };
        match &AdminAddress::parse_list(named, false).ok()?[..] {
            [AdminAddress::Socket(path)] => {
                Some(AdminClient::for_socket(path, request_timeout(ctx)))
            }
            _ => None,
        }
    }

    /// Returns whether this client uses the socket of `zk-agent.service`.
    pub fn is_service_socket(&self) -> bool {
        self.address == AdminAddress::Socket(SERVICE_SOCKET.into())
    }

    /// Fetches the server's view of the ensemble. Returns `None` if the server lacks this endpoint.
    pub fn report(&self) -> Result<Option<EnsembleReport>> {
        let response = self.get(PATH)?;
        match response.status {
            200 => EnsembleReport::parse(&response.body)
                .map(Some)
                .ok_or_else(|| self.unexpected_response(PATH)),
            404 => Ok(None),
            _ => Err(self.status_failure(PATH, &response)),
        }
    }

    /// Fetches the warnings with paths, logins and addresses, as far as the caller may see them.
    pub fn private_warnings(&self) -> Vec<Warning> {
        let status = self.json("GET", "/api/status").unwrap_or_default();
        if let Some(record) = status["private_record"].as_str() {
            return Warning::parse_all(record);
        }
        // The previous release has only the texts.
        let texts = status["private_warnings"].as_array().into_iter().flatten();
        let texts = texts.filter_map(|text| text.as_str());
        texts.map(|text| Warning { cause: printable(text), ..Warning::default() }).collect()
    }

    /// Applies a new membership, provided that its version matches the active version.
    pub fn set_members(&self, membership: &Ensemble, limit: Duration) -> Result<EnsembleReport> {
        let text = membership.to_string();
        let lines = text.rsplit_once("version=").map_or(&*text, |(lines, _)| lines);
        let path = format!("{PATH}/members?version={:#x}", membership.version);
        self.request_change(&path, lines, limit)
    }

    /// Asks the leader to transfer leadership to server `id`.
    pub fn set_leader(&self, id: i64, limit: Duration) -> Result<EnsembleReport> {
        self.request_change(&format!("{PATH}/leader?id={id}"), "", limit)
    }

    /// Asks for a transition to `formula` or to a `new-key`, and returns once it has begun.
    pub fn set_passwords(&self, choice: &str, limit: Duration) -> Result<EnsembleReport> {
        self.request_change(&format!("{PATH}/passwords?use={choice}"), "", limit)
    }

    /// Sends a change request, and retries while its outcome is unknown, such as during an
    /// election.
    fn request_change(&self, path: &str, body: &str, limit: Duration) -> Result<EnsembleReport> {
        let started = Instant::now();
        let client = self.clone().with_limit(limit);
        let mut has_notified = false;
        loop {
            let response = client.post(path, body.as_bytes(), body.len() as u64)?;
            let failure = self.status_failure(path, &response);
            match response.status {
                200 => {
                    return EnsembleReport::parse(&response.body)
                        .ok_or_else(|| self.unexpected_response(path));
                }
                503 if started.elapsed() < limit => {
                    if started.elapsed() > NOTICE_DELAY && !has_notified {
                        has_notified = true;
                        print_notice(&format!(
                            "retrying for up to {} s: {failure}",
                            limit.as_secs()
                        ));
                    }
                    std::thread::sleep(RETRY_DELAY);
                }
                503 => return Err(CommandFailure { exit_code: exit::TIMEOUT, ..failure }),
                409 => return Err(CommandFailure { exit_code: exit::CHECK_FAILED, ..failure }),
                _ => return Err(failure),
            }
        }
    }
}

/// Fetches the report from the server that [`AdminClient::local`] selects. Returns `None` if the
/// command must use the client port instead.
pub fn local_report(ctx: &mut CommandContext) -> Result<Option<(AdminClient, EnsembleReport)>> {
    let Some(client) = AdminClient::local(ctx)? else { return Ok(None) };
    Ok(client.report()?.map(|report| (client, report)))
}

/// Returns whether the local server listens for clients at `server`, given its effective settings.
fn listens_at(settings: &str, server: &str) -> bool {
    let Some((_, endpoints)) = zoo_cfg::parse_reported(settings) else { return false };
    let resolved = |endpoint: &str| endpoint.to_socket_addrs().into_iter().flatten();
    let is_here = |ip: IpAddr| ip.is_loopback() || host::is_local_host(&ip.to_string());
    resolved(server).any(|requested| {
        endpoints.iter().any(|endpoint| {
            resolved(&endpoint.to_string()).any(|bound| {
                let is_any = bound.ip().is_unspecified() && is_here(requested.ip());
                bound.port() == requested.port() && (is_any || bound.ip() == requested.ip())
            })
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_socket_counts_only_for_the_ports_of_its_server() {
        let settings = "clientPortAddress=127.0.0.2\nclientPort=1\n\
                        secureClientPortAddress=::\nsecureClientPort=2\n";
        assert!(listens_at(settings, "127.0.0.2:1") && listens_at(settings, "127.0.0.1:2"));
        for other in ["127.0.0.3:1", "127.0.0.2:3", "203.0.113.1:2"] {
            assert!(!listens_at(settings, other), "{other}");
        }
    }
}
