//! Reads the TLS settings for connections between ensemble members.
//!
//! To adopt TLS without downtime, operators enable `portUnification` on all servers and then
//! `sslQuorum`. They disable TLS in the reverse order.

use zk_config::names::QUORUM_MEMBERS;
use zk_config::tls_stores::{MemberNameCheck, TlsDirection, member_name_check};
use zk_config::warning_kind::WarningKind::CertificateRefused;
use zk_core::{PeerNamePolicy, host_matches_name};
use zk_secure::certificate::{CertificateInfo, host_names, printable};
use zk_secure::tls::{ClientCertificatePolicy, TlsClient, TlsServer, TlsStats, trial_between};
use zk_secure::trust::TlsPeerRole;

use crate::settings::tls_stores::{LoadedTlsStores, TlsStoreError, TlsStores, admin_uses_tls};
use crate::settings::values::{SettingError, SettingValues};
use crate::settings::{EnsembleSettings, PortTlsMode, client_tls, ensemble};

/// The prefix of the quorum TLS settings.
pub const FAMILY: &str = "ssl.quorum.";
const SSL_QUORUM: &str = "sslQuorum";
const PORT_UNIFICATION: &str = "portUnification";

/// The TLS settings for connections between members.
#[derive(Clone, Debug)]
pub struct QuorumTls {
    /// Whether outgoing connections use TLS.
    pub dials: bool,
    /// Whether incoming connections must use TLS or may also use plaintext.
    pub accepts: PortTlsMode,
    pub stores: TlsStores,
    /// The TLS endpoints and the result of [`LoadedQuorumStores::first_expiry`]. This is `None` if
    /// a configuration check could not open the stores.
    pub opened: Option<(QuorumTlsEndpoints, Option<(i64, TlsDirection)>)>,
    /// How to treat a server whose certificate does not name its host.
    pub members: PeerNamePolicy,
}

/// The server-side and client-side TLS configurations for connections between members.
#[derive(Clone, Debug)]
pub struct QuorumTlsEndpoints {
    /// The configuration for incoming connections.
    pub server: TlsServer,
    /// The configuration for outgoing connections.
    pub client: TlsClient,
}

/// The contents of the stores for both directions.
#[derive(Debug)]
pub struct LoadedQuorumStores {
    incoming: LoadedTlsStores,
    /// This is `None` if both directions use the same stores.
    separate_outgoing: Option<LoadedTlsStores>,
}

impl LoadedQuorumStores {
    fn outgoing(&self) -> &LoadedTlsStores {
        self.separate_outgoing.as_ref().unwrap_or(&self.incoming)
    }

    /// Returns this server's certificates, each with the direction in which it is presented. A
    /// certificate that serves both directions is returned once.
    fn certificates(&self) -> impl Iterator<Item = (&CertificateInfo, TlsDirection)> {
        let incoming = &self.incoming;
        let outgoing = self
            .separate_outgoing
            .iter()
            .filter(|outgoing| outgoing.tls.chain != incoming.tls.chain);
        let outgoing = outgoing.map(|loaded| (loaded, TlsDirection::Outgoing));
        [(incoming, TlsDirection::Incoming)]
            .into_iter()
            .chain(outgoing)
            .filter_map(|(loaded, direction)| Some((loaded.certificate.as_ref()?, direction)))
    }

    /// Returns the expiry time and the direction of the certificate that expires first.
    pub fn first_expiry(&self) -> Option<(i64, TlsDirection)> {
        let expiries = self.certificates().map(|(own, direction)| (own.not_after, direction));
        expiries.min_by_key(|(expires_s, _)| *expires_s)
    }

    /// Returns the warnings from loading the stores, as pairs of a setting name and a message.
    pub fn into_warnings(self) -> Vec<(String, String)> {
        let mut warnings = self.incoming.warnings;
        for warning in self.separate_outgoing.into_iter().flat_map(|loaded| loaded.warnings) {
            if !warnings.contains(&warning) {
                warnings.push(warning);
            }
        }
        warnings
    }
}

/// Reads the quorum TLS settings, or returns `None` if members do not use TLS. `requires_sasl` is
/// true if incoming connections must authenticate with SASL.
///
/// # Errors
/// Fails if a value is invalid, or if a setting that protects the ensemble cannot be applied.
pub fn read(
    values: &SettingValues,
    ensemble: Option<&EnsembleSettings>,
    requires_sasl: bool,
) -> Result<Option<QuorumTls>, SettingError> {
    let dials = values.flag(SSL_QUORUM);
    let is_unified = values.flag(PORT_UNIFICATION);
    let members = members(values)?;
    let warn_if_configured = |reason: &str| {
        if let Some((key, _)) = values.with_prefix(FAMILY).first()
            && !admin_uses_tls(values)
        {
            values.warn_unused(key, format!("has no effect: {reason}"));
        }
    };
    let Some(ensemble) = ensemble else {
        warn_if_configured("this server is standalone");
        return Ok(None);
    };
    if !dials && !is_unified {
        let reason = "servers connect without TLS; set sslQuorum=true, or first set \
                      portUnification=true on all servers to avoid downtime";
        warn_if_configured(reason);
        return Ok(None);
    }

    let stores = TlsStores::read(values, FAMILY)?;
    if !dials && stores.key.is_none() && stores.trust.is_none() {
        let text = "no server can connect with TLS yet; set ssl.quorum.keyStore.location and \
                    ssl.quorum.trustStore.location before you set sslQuorum=true on another member";
        values.warn(PORT_UNIFICATION, text);
        return Ok(None);
    }
    check_stores(values, &stores, members != PeerNamePolicy::Ignored && !requires_sasl)?;

    stores.record_effective(values);
    values.set_effective(QUORUM_MEMBERS, setting_value(members));
    let accepts = if is_unified { PortTlsMode::Either } else { PortTlsMode::Secure };
    let mut tls = QuorumTls { dials, accepts, stores, opened: None, members };
    let (endpoints, opened) = match open(&tls.stores) {
        Ok(opened) => opened,
        // This may be a configuration check for another host, where the files do exist.
        Err(error) => {
            client_tls::defer(values, error);
            return Ok(Some(tls));
        }
    };

    if let Err((role, reason)) = trial_between(&opened.outgoing().tls, &opened.incoming.tls) {
        let direction = match role {
            TlsPeerRole::Client => TlsDirection::Outgoing,
            TlsPeerRole::Server => TlsDirection::Incoming,
        };
        let text = format!("a server with the same trust store refuses this certificate: {reason}");
        values.warn(&tls.stores.key_store_setting(direction), text);
    }
    let requests_certificates = tls.stores.clients != ClientCertificatePolicy::None;
    for (own, direction) in opened.certificates() {
        if direction == TlsDirection::Incoming || requests_certificates {
            let key = tls.stores.key_store_setting(direction);
            check_own_certificate(values, &key, own, members, ensemble);
        }
    }
    tls.opened = Some((endpoints, opened.first_expiry()));
    for (key, text) in opened.into_warnings() {
        values.warn(&key, text);
    }
    Ok(Some(tls))
}

/// Opens the stores for both outgoing and incoming connections.
///
/// # Errors
/// Fails if a store cannot be read, or if its contents are unusable.
pub fn open(stores: &TlsStores) -> Result<(QuorumTlsEndpoints, LoadedQuorumStores), TlsStoreError> {
    let outgoing_error = |refusal| stores.config_error(TlsDirection::Outgoing, &refusal);
    let (server, incoming) = client_tls::open(stores)?;
    let mut opened = LoadedQuorumStores { incoming, separate_outgoing: None };
    if stores.has_separate_stores() {
        let outgoing = stores.open(TlsDirection::Outgoing)?;
        // Only a server endpoint summarizes the CAs in its stores.
        let summary = TlsServer::new(&outgoing.tls).map_err(outgoing_error)?;
        add_authorities(server.stats(), summary.stats());
        opened.separate_outgoing = Some(outgoing);
    }
    let client = TlsClient::new(&opened.outgoing().tls).map_err(outgoing_error)?;
    Ok((QuorumTlsEndpoints { server, client }, opened))
}

/// Extends the CA expiry times and the trust checksum in `stats` to cover the outgoing stores.
fn add_authorities(stats: &TlsStats, outgoing: &TlsStats) {
    let expiries = [stats, outgoing].map(TlsStats::authorities_expire_s);
    stats.set_authorities_expire_s(std::array::from_fn(|store| {
        expiries.iter().filter_map(|expiry| expiry[store]).min()
    }));
    // Members that trust the same CAs must have the same checksum, however many files they use.
    let [incoming, outgoing] = [stats, outgoing].map(TlsStats::trust_checksum);
    if incoming != outgoing {
        stats.set_trust_checksum(incoming ^ outgoing.rotate_left(1));
    }
}

/// Returns the value of `ssl.quorum.members` that selects the given policy.
fn setting_value(members: PeerNamePolicy) -> &'static str {
    match members {
        PeerNamePolicy::Required => "true",
        PeerNamePolicy::Warned => "warn",
        PeerNamePolicy::Ignored => "false",
    }
}

fn members(values: &SettingValues) -> Result<PeerNamePolicy, SettingError> {
    Ok(match member_name_check(values)? {
        MemberNameCheck::Required => PeerNamePolicy::Required,
        MemberNameCheck::Warned => PeerNamePolicy::Warned,
        MemberNameCheck::Ignored => PeerNamePolicy::Ignored,
    })
}

/// Checks that both stores are configured. If `relies_on_certificates` is true, certificates are
/// the only proof of membership, so client authentication must also be required.
fn check_stores(
    values: &SettingValues,
    stores: &TlsStores,
    relies_on_certificates: bool,
) -> Result<(), SettingError> {
    for (name, file, contents) in [
        ("keyStore", &stores.key, "this server's certificate and key"),
        ("trustStore", &stores.trust, "the CA certificates"),
    ] {
        if file.is_none() {
            let key = format!("{FAMILY}{name}.location");
            let remedy = format!("set it to the file that contains {contents}");
            return Err(values.refuse(
                &key,
                "not set, but TLS between servers requires it",
                &remedy,
            ));
        }
    }
    if relies_on_certificates && stores.clients != ClientCertificatePolicy::Need {
        let reason = "client certificates must be required, because members are identified by \
                      their certificates";
        let remedy = "remove this setting, or require SASL with \
                      quorum.auth.serverRequireSasl=true. To admit any host that can reach the \
                      port, set ssl.quorum.members=false";
        return Err(values.refuse("ssl.quorum.clientAuth", reason, remedy));
    }
    Ok(())
}

/// Warns if this server's certificate does not name the host that the other members expect.
fn check_own_certificate(
    values: &SettingValues,
    key: &str,
    own: &CertificateInfo,
    members: PeerNamePolicy,
    ensemble: &EnsembleSettings,
) {
    if members == PeerNamePolicy::Ignored {
        return;
    }

    let names = host_names(own);
    let is_me = |sid: &i64| ensemble.core.me == ensemble::UNKNOWN_ID || ensemble.core.me == *sid;
    let servers = ensemble.core.members.servers.iter().filter(|(sid, _)| is_me(sid));
    // If its own line uses the wildcard address, a server cannot tell which host name the other
    // members use for it.
    if servers.clone().any(|(_, member)| member.has_wildcard()) {
        return;
    }

    let endpoints = servers.flat_map(|(_, member)| member.quorum.iter().chain(&member.election));
    let mut hosts: Vec<&str> = endpoints.map(|(host, _)| host.as_str()).collect();
    hosts.dedup();
    let listed = printable(&names.join(", "));
    if !hosts.iter().any(|host| names.iter().any(|name| host_matches_name(host, name))) {
        let names = if names.is_empty() { "no host" } else { &listed };
        let text = format!(
            "other servers refuse this certificate: it names {names}, but the membership lists \
             {}; issue a certificate with that name, or set ssl.quorum.members=warn on all servers",
            hosts.join(", ")
        );
        values.warn(key, CertificateRefused.with(text));
    } else if own.dns_names.is_empty() && own.addresses.is_empty() {
        let text = format!(
            "the certificate has no alternative names, so its common name {listed} is used; issue \
             a certificate with subject alternative names, which ZooKeeper may require"
        );
        values.warn(key, text);
    }
}
