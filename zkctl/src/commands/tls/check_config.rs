//! Checks the key stores and trust stores in a `zoo.cfg`, and the TLS connections to other members.

use std::path::{Path, PathBuf};

use zk_config::names::DATA_DIR;
use zk_config::packaged_unit::CONFIG_DIR;
use zk_config::tls_stores::{
    CLIENT_KEY_STORE, KEY_STORE, MemberNameCheck, TRUST_STORE, TlsDirection, member_name_check,
};
use zk_config::zookeeper::names_a_file;
use zk_config::{ServerConfig, keys, paths};
use zk_secure::certificate::{self, CertificateInfo, printable};
use zk_secure::store;
use zk_secure::tls::{
    ClientCertificatePolicy, HostnameVerification, TlsConfig, TlsServer, trial, trial_between,
};
use zk_secure::trust::TlsPeerRole;
use zk_wire::properties::PropertiesDocument;

use super::config_state::{CLIENT_PORT_KEY_STORE, QUORUM_KEY_STORE, QuorumTlsStep, has_client_tls};
use super::probe::{self, CertificateCheck, with_expiry_check};
use super::rejections;
use crate::base::failure::{Result, refuse};
use crate::base::read_access::ServerUser;
use crate::base::zoo_cfg;
use crate::ensemble::tls_stores;
use crate::output::printer::print_notice;

const CLIENT_PREFIX: &str = "ssl.";
const QUORUM_PREFIX: &str = "ssl.quorum.";

/// A `zoo.cfg` as the server interprets it.
struct CheckedConfig(ServerConfig);

/// Checks every store and peer in a configuration file. Each result is labeled with its key.
pub fn check(path: &Path) -> Result<Vec<(String, CertificateCheck)>> {
    let document = zoo_cfg::read(path)?;
    let file = CheckedConfig(ServerConfig::of_document(path, &document));
    let step = QuorumTlsStep::of(&document);
    file.warn_of_unreadable(path, &document);

    let mut results = Vec::new();
    if has_client_tls(&document) || document.path(CLIENT_PORT_KEY_STORE).is_some() {
        results.push((format!("{CLIENT_PREFIX}keyStore"), file.check_for_clients()));
        if file.has_client_key_store(CLIENT_PREFIX) {
            results.push((format!("{CLIENT_PREFIX}{CLIENT_KEY_STORE}"), file.check_for_tools()));
        }
    }
    if step != QuorumTlsStep::Plain || document.path(QUORUM_KEY_STORE).is_some() {
        results.extend(file.check_members(path, step)?);
    }

    for (key, reason) in find_rejected_certificates(&document) {
        let store = key.replace(".location", "");
        match results.iter_mut().find(|(label, _)| *label == store) {
            Some((_, Ok((_, fault)))) => *fault = Some(reason),
            Some(_) => {}
            None => results.push((store, refuse(reason))),
        }
    }

    if results.is_empty() {
        return refuse("it has no settings for TLS; see zkctl tls init");
    }
    Ok(results)
}

/// Finds active stores with certificates that Java accepts but zk-agent rejects, and returns the
/// key and an explanation for each. Unreadable stores are left to the server's startup checks.
pub fn find_rejected_certificates(settings: &PropertiesDocument) -> Vec<(String, String)> {
    let file = CheckedConfig(ServerConfig::of_document(Path::new("zoo.cfg"), settings));
    let has_quorum_tls = QuorumTlsStep::of(settings) != QuorumTlsStep::Plain;
    let families = [(CLIENT_PREFIX, has_client_tls(settings)), (QUORUM_PREFIX, has_quorum_tls)];
    let mut problems = Vec::new();
    for (family, _) in families.into_iter().filter(|(_, is_used)| *is_used) {
        // Each certificate is verified with the trust store of the opposite direction.
        let [server_key, server_trust] = file.names(family, TlsDirection::Incoming);
        let [client_key, client_trust] = file.names(family, TlsDirection::Outgoing);
        let mut pairs = vec![[server_key, client_trust]];
        let mut trust_stores = Vec::new();
        if family == QUORUM_PREFIX || client_key != server_key {
            pairs.push([client_key, server_trust]);
        }
        if family == QUORUM_PREFIX {
            trust_stores.extend([client_trust, server_trust]);
        } else if !file.has_value(family, "clientAuth", "none") {
            trust_stores.push(server_trust);
        }
        pairs.dedup();
        trust_stores.dedup();

        for pair @ [key_store, _] in pairs {
            if let Ok(settings) = file.open_stores(family, pair)
                && let Some(reason) = rejections::chain_problem(&settings, true)
            {
                problems.push((format!("{family}{key_store}.location"), reason));
            }
        }
        for trust_store in trust_stores {
            if let Ok(Some((path, password))) = file.store(family, trust_store)
                && let Ok(store) = probe::read(&path, |bytes| store::load_trusted(bytes, &password))
                && let faults = rejections::trust_store_problems(&store)
                && !faults.is_empty()
            {
                problems.push((format!("{family}{trust_store}.location"), faults.join("; ")));
            }
        }
    }
    problems
}

impl CheckedConfig {
    fn has_value(&self, family: &str, key: &str, wanted: &str) -> bool {
        self.0.values().text_or_default(&format!("{family}{key}")).eq_ignore_ascii_case(wanted)
    }

    fn store(&self, family: &str, name: &str) -> Result<Option<(PathBuf, String)>> {
        tls_stores::configured(&self.0, family, name)
    }

    fn names(&self, family: &str, direction: TlsDirection) -> [&'static str; 2] {
        tls_stores::names(&self.0, family, direction)
    }

    fn has_client_key_store(&self, family: &str) -> bool {
        self.names(family, TlsDirection::Outgoing).contains(&CLIENT_KEY_STORE)
    }

    fn open(&self, family: &str, direction: TlsDirection) -> Result<TlsConfig> {
        self.open_stores(family, self.names(family, direction))
    }

    fn open_stores(&self, family: &str, [key_store, trust_store]: [&str; 2]) -> Result<TlsConfig> {
        let Some((key_path, key_password)) = self.store(family, key_store)? else {
            return refuse(format!(
                "{family}keyStore.location is not in this file; add it, or check the store by its \
                 path"
            ));
        };
        let (trust_path, trust_password) = self.store(family, trust_store)?.unzip();
        let trust = trust_path.as_deref().zip(trust_password);
        let mut settings = probe::open(trust, Some((&key_path, key_password)))?;
        if let Some(path) = paths::file(self.0.values(), &format!("{family}crlFile")) {
            settings.revoked = probe::read(&path, store::load_crls)?;
        }
        if self.has_value(family, "clientAuth", "none") {
            settings.client_certificates = ClientCertificatePolicy::None;
        }
        Ok(TlsConfig { hostname_verification: HostnameVerification::Unchecked, ..settings })
    }

    /// Warns about files that root can read but the packaged server cannot.
    ///
    /// The check is advisory, because a systemd drop-in may add the server to other groups. It is
    /// skipped if it cannot run.
    fn warn_of_unreadable(&self, conf: &Path, settings: &PropertiesDocument) {
        if !conf.canonicalize().is_ok_and(|conf| conf.starts_with(CONFIG_DIR)) {
            return;
        }
        let data_dir = settings.path(DATA_DIR).unwrap_or_default();
        let data = Path::new(&data_dir);
        let Some(server_user) = ServerUser::find(data, true, data) else { return };

        let files = keys::all()
            .map(|key| key.name)
            .filter(|key| key.contains(CLIENT_PREFIX) && names_a_file(key));
        for key in files {
            if let Some(path) = paths::file(self.0.values(), key)
                && path.exists()
                && let Ok(Some(reason)) = server_user.access_problem(&path)
            {
                print_notice(&format!("{key}: the server cannot use this file: {reason}"));
            }
        }
    }

    /// Checks the certificate that the server presents to clients.
    ///
    /// Clients have their own trust stores, so the server does not have to trust this certificate.
    /// If it does, a trial handshake also checks the certificate's usage and revocation status.
    fn check_for_clients(&self) -> CertificateCheck {
        let incoming = self.open(CLIENT_PREFIX, TlsDirection::Incoming)?;
        let fault = TlsServer::new(&incoming).err().map(|refusal| refusal.to_string());
        let settings = self.open_stores(CLIENT_PREFIX, [KEY_STORE, TRUST_STORE])?;
        let settings = TlsConfig { client_certificates: ClientCertificatePolicy::None, ..settings };
        let (info, fault) = with_expiry_check(probe::leaf(&settings.chain)?, fault)?;
        let is_trusted =
            !settings.trusted.is_empty() && rejections::chain_problem(&settings, false).is_none();
        if fault.is_none() && is_trusted {
            return Ok((info, trial(&settings).err()));
        }
        Ok((info, fault))
    }

    /// Checks the certificate that tools on this host present to the client port.
    fn check_for_tools(&self) -> CertificateCheck {
        let mut outgoing = self.open(CLIENT_PREFIX, TlsDirection::Outgoing)?;
        // The server's certificate has a result of its own, which also reports unreadable stores.
        let fault = self.open(CLIENT_PREFIX, TlsDirection::Incoming).ok().and_then(|incoming| {
            outgoing.trusted.clone_from(&incoming.chain);
            trial_between(&outgoing, &incoming).err()
        });
        let fault = fault.filter(|(role, _)| *role == TlsPeerRole::Client);
        with_expiry_check(probe::leaf(&outgoing.chain)?, fault.map(|(_, reason)| reason))
    }

    /// Checks this server's quorum certificates. If the server accepts quorum TLS, this also checks
    /// the certificates on the other members' election ports.
    fn check_members(
        &self,
        path: &Path,
        step: QuorumTlsStep,
    ) -> Result<Vec<(String, CertificateCheck)>> {
        let label =
            |direction| format!("{QUORUM_PREFIX}{}", self.names(QUORUM_PREFIX, direction)[0]);
        let open = |direction| {
            self.open(QUORUM_PREFIX, direction).map_err(|failure| (label(direction), failure))
        };
        let (incoming, outgoing) =
            match (open(TlsDirection::Incoming), open(TlsDirection::Outgoing)) {
                (Ok(incoming), Ok(outgoing)) => (incoming, outgoing),
                (Err((label, failure)), _) | (_, Err((label, failure))) => {
                    return Ok(vec![(label, Err(failure))]);
                }
            };

        let servers = zoo_cfg::members(path)?.unwrap_or_default().servers;
        // Without `myid`, for example on a host that is not a member, accept any member's
        // certificate.
        let local_id = self.0.data_dir().ok().flatten().and_then(|data| zoo_cfg::stored_id(&data));
        let own = servers.iter().filter(|(id, _)| local_id.is_none_or(|local_id| local_id == **id));
        let addresses = own.flat_map(|(_, server)| &server.addresses);
        let hosts: Vec<&str> = addresses.map(|address| address.host.as_str()).collect();
        let mut certificates = vec![(TlsDirection::Incoming, TlsPeerRole::Server, &incoming)];
        let has_two = self.has_client_key_store(QUORUM_PREFIX);
        if has_two {
            certificates.push((TlsDirection::Outgoing, TlsPeerRole::Client, &outgoing));
        }
        let rejection = trial_between(&outgoing, &incoming).err();
        let mut results = Vec::new();
        for (direction, role, settings) in certificates {
            let info = probe::leaf(&settings.chain)?;
            let rejection = rejection.clone().filter(|(rejected, _)| !has_two || *rejected == role);
            // A standalone server uses its certificate only for the admin port.
            let is_presented = !servers.is_empty()
                && (role == TlsPeerRole::Server
                    || !self.has_value(QUORUM_PREFIX, "clientAuth", "none"));
            let mismatch = if is_presented { self.name_mismatch(&info, &hosts) } else { None };
            let fault = rejection.map(|(_, reason)| reason).or(mismatch);
            results.push((label(direction), with_expiry_check(info, fault)));
        }
        if step == QuorumTlsStep::Plain {
            return Ok(results);
        }

        for (id, server) in servers.iter().filter(|(id, _)| local_id != Some(**id)) {
            let hosts: Vec<&str> =
                server.addresses.iter().map(|address| address.host.as_str()).collect();
            for address in &server.addresses {
                let host = &address.host;
                let port = address.election_port;
                let result =
                    probe::fetch_certificate(&outgoing, host, port, b"").and_then(|info| {
                        let fault = self.name_mismatch(&info, &hosts);
                        with_expiry_check(info, fault)
                    });
                results.push((format!("server.{id}={host}:{port}"), result));
            }
        }
        Ok(results)
    }

    /// Returns an error message if the certificate matches none of `hosts` and name checks are
    /// enabled.
    fn name_mismatch(&self, info: &CertificateInfo, hosts: &[&str]) -> Option<String> {
        let is_checked = member_name_check(self.0.values()) != Ok(MemberNameCheck::Ignored);
        // Servers use the common name of a certificate that has no alternative names.
        let names = certificate::host_names(info);
        let info = CertificateInfo { dns_names: names.clone(), ..info.clone() };
        let is_covered = |host: &&str| {
            certificate::matches_host(&info, host) || names.iter().any(|name| name == host)
        };
        if !is_checked || hosts.iter().any(is_covered) {
            return None;
        }

        let names = printable(&names.join(", "));
        let hosts = hosts.join(", ");
        Some(format!(
            "it names {names}, and the server list has {hosts}; issue one with that name, unless \
             this host has yet to join"
        ))
    }
}
