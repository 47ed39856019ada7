//! Finds the voters that a member could not connect to after a restart.
//!
//! Open links outlive an expired certificate or a closed port, so a serving member may be unable to
//! rejoin. To rejoin, it must hear from a quorum of the other voters on their election ports.
//!
//! Only a refused certificate or a failure that the member itself has seen counts as an obstacle.
//! The member's files decide, because they may already contain the fix.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::{Shutdown, TcpStream};
use std::path::Path;
use std::time::{Duration, SystemTime};

use zk_config::packaged_unit::CREDENTIALS_ROOT;
use zk_config::tls_stores::TlsDirection;
use zk_config::{ServerConfig, paths};
use zk_secure::tls::{HostnameVerification, TlsClient, TlsConfig};
use zk_secure::{certificate, store};
use zk_wire::ensemble::{Ensemble, MemberSpec};

use crate::base::failure::{CommandFailure, Result};
use crate::base::parallel::in_parallel;
use crate::base::{host, zoo_cfg};
use crate::ensemble::client_addresses::join_host_port;
use crate::ensemble::tls_stores;
use crate::session::four_letter::connect;

const FAMILY: &str = "ssl.quorum.";
/// The timeout for connecting to an election port, and for each of its replies.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The parts of a member's files that determine whether it can connect to the other members.
pub struct NextStart {
    members: Ensemble,
    /// This is `None` if the member connects without TLS, or if its stores cannot be read.
    client: Option<TlsClient>,
    /// Whether every incoming connection would be offered an expired certificate.
    offers_expired_certificate: bool,
    /// The reason why the certificates could not be checked, if any.
    pub warning: Option<String>,
}

impl NextStart {
    /// Reads the configuration file and the stores that it names.
    pub fn read(file: &Path) -> Result<NextStart> {
        let document = zoo_cfg::read(file)?;
        let config = ServerConfig::of_document(file, &document);
        let mut next = NextStart {
            members: zoo_cfg::members(file)?.unwrap_or_default(),
            client: None,
            offers_expired_certificate: false,
            warning: None,
        };
        if !document.is_on("sslQuorum") {
            return Ok(next);
        }
        let open_client = || {
            let outgoing = open_stores(&config, TlsDirection::Outgoing)?;
            let client = TlsClient::new(&outgoing)
                .map_err(|refusal| CommandFailure::failed(refusal.to_string()))?;
            Ok::<_, CommandFailure>((client, open_stores(&config, TlsDirection::Incoming)?))
        };
        match open_client() {
            Ok((client, incoming)) => {
                next.client = Some(client);
                next.offers_expired_certificate =
                    has_expired(&incoming) && !document.is_on("portUnification");
            }
            Err(failure) => {
                next.warning = Some(format!(
                    "cannot check the certificates that the server needs to rejoin: {failure}"
                ));
            }
        }
        Ok(next)
    }

    /// Returns the `voters` that member `id` could not connect to, with the causes. `unreachable`
    /// lists the election ports that the running member cannot reach.
    pub fn obstacles(
        &self,
        id: i64,
        voters: &[(i64, &MemberSpec)],
        unreachable: &BTreeMap<i64, String>,
    ) -> BTreeMap<i64, String> {
        let obstacles = in_parallel(voters, |(voter, active)| {
            let spec = self.members.servers.get(voter).unwrap_or(active);
            let cause = self.obstacle(spec, unreachable.get(voter)).or_else(|| {
                // The member with the higher ID opens the link that the election uses.
                (self.offers_expired_certificate && *voter > id)
                    .then(|| "the local certificate has expired; renew it".to_owned())
            });
            Some((*voter, cause?))
        });
        obstacles.into_iter().flatten().collect()
    }

    fn obstacle(&self, voter: &MemberSpec, reported: Option<&String>) -> Option<String> {
        if reported.is_none() && self.client.is_none() {
            return None;
        }
        let socket = voter.addresses.iter().find_map(|address| {
            connect(&join_host_port(&address.host, address.election_port), TIMEOUT).ok()
        });
        let Some(socket) = socket else { return reported.cloned() };
        let error = handshake(self.client.as_ref()?, socket).err()?;
        (error.kind() == ErrorKind::InvalidData).then(|| error.to_string())
    }
}

/// Fails with [`ErrorKind::InvalidData`] if either side refuses the other's certificate.
fn handshake(client: &TlsClient, mut socket: TcpStream) -> io::Result<()> {
    socket.set_read_timeout(Some(TIMEOUT))?;
    let mut session = client.open("").map_err(io::Error::other)?;
    if session.drive_handshake(&mut socket)? {
        // With TLS 1.3, a refusal arrives after the handshake. It can still be read if the shutdown
        // fails. A peer that has no objection responds to the shutdown by closing the connection.
        let _ = socket.shutdown(Shutdown::Write);
        session.read(&mut socket, &mut [0])?;
    }
    Ok(())
}

fn open_stores(config: &ServerConfig, direction: TlsDirection) -> Result<TlsConfig> {
    let configured = |name: &str| {
        let missing = || CommandFailure::failed(format!("{FAMILY}{name}.location is not set"));
        tls_stores::configured(config, FAMILY, name)?.ok_or_else(missing)
    };
    let [key_store, trust_store] = tls_stores::names(config, FAMILY, direction);
    let (path, password) = configured(key_store)?;
    let identity = load(&path, |bytes| store::load_identity(bytes, &password))?.value;
    let (path, password) = configured(trust_store)?;
    let trusted = load(&path, |bytes| store::load_trusted(bytes, &password))?.value;
    let crl_file = paths::file(config.values(), &format!("{FAMILY}crlFile"));
    let revoked = crl_file.map(|path| load(&path, store::load_crls)).transpose()?;
    Ok(TlsConfig {
        chain: identity.chain,
        key: Some(identity.key),
        trusted,
        revoked: revoked.unwrap_or_default(),
        hostname_verification: HostnameVerification::Unchecked,
        ..TlsConfig::default()
    })
}

fn load<T, E: std::fmt::Display>(
    path: &Path,
    parse: impl FnOnce(&[u8]) -> std::result::Result<T, E>,
) -> Result<T> {
    let failure = |reason: String| host::invalid_file(path, reason);
    if path.starts_with(CREDENTIALS_ROOT) {
        return Err(failure("systemd replaces this credential at the next start".to_owned()));
    }
    let bytes = std::fs::read(path).map_err(|error| host::file_failure(path, &error))?;
    parse(&bytes).map_err(|error| failure(error.to_string()))
}

fn has_expired(stores: &TlsConfig) -> bool {
    let now_s = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs() as i64;
    let leaf = stores.chain.first().and_then(|leaf| certificate::read(leaf).ok());
    leaf.is_some_and(|leaf| leaf.not_after < now_s)
}
