//! Reads the `quorum.auth.*` settings, which configure SASL authentication between members.
//!
//! To adopt SASL without downtime, operators enable `enableSasl`, `learnerRequireSasl` and
//! `serverRequireSasl` in turn on all servers, and disable them in the reverse order.
//!
//! An unusable JAAS section is an error. Ignoring it would either lock this server out or admit
//! unauthenticated servers.

use std::fmt;
use std::sync::Arc;

use zk_core::EnsembleMembership;
use zk_secure::sasl::digest::DigestUsers;
use zk_secure::sasl::gssapi::{GssapiAcceptor, GssapiInitiator, KerberosLibrary};
use zk_secure::sasl::jaas::{JaasFile, JaasSection, SaslMechanism};

use crate::settings::sasl::{self, BETWEEN_SERVERS as ENABLED, FIPS, JAAS};
use crate::settings::source::SettingsSource;
use crate::settings::values::{SettingError, SettingValues};
use crate::settings::{EnsembleSettings, keys};

const LEARNER_REQUIRES_SASL: &str = "quorum.auth.learnerRequireSasl";
const SERVER_REQUIRES_SASL: &str = "quorum.auth.serverRequireSasl";
const LEARNER: &str = "quorum.auth.learner.saslLoginContext";
const SERVER: &str = "quorum.auth.server.saslLoginContext";
const SERVICE: &str = "quorum.auth.kerberos.servicePrincipal";
/// The placeholder in a service principal that stands for the host being connected to.
const HOST_PLACEHOLDER: &str = "_HOST";
const DIGEST: &str = "org.apache.zookeeper.server.auth.DigestLoginModule required";

/// The SASL settings for connections between members.
#[derive(Clone, Debug)]
pub struct QuorumSasl {
    /// Whether this server authenticates on outgoing connections.
    pub authenticates_outgoing: bool,
    /// Whether other servers must authenticate on incoming connections.
    pub requires_incoming: bool,
    /// The credentials, or `None` if a configuration check could not load them on this host.
    pub logins: Option<QuorumCredentials>,
    /// The active membership at startup, and the proposed membership if there is one.
    pub members: (EnsembleMembership, Option<EnsembleMembership>),
}

/// The credentials for outgoing and incoming connections.
#[derive(Clone, Debug)]
pub struct QuorumCredentials {
    /// The credentials that this server presents to other members.
    pub outgoing: OutgoingCredentials,
    /// The credentials against which other members are verified.
    pub incoming: QuorumSaslVerifier,
}

/// The credentials that this server logs in with. The `Debug` output omits the password.
#[derive(Clone)]
pub enum OutgoingCredentials {
    /// A user name and a password.
    DigestMd5(String, String),
    Gssapi(KerberosCredentials),
}

/// The information needed to obtain Kerberos tickets for other members.
#[derive(Clone)]
pub struct KerberosCredentials {
    library: KerberosLibrary,
    keytab: Option<String>,
    principal: Option<String>,
    service: String,
}

/// The mechanism that verifies the credentials of other members.
#[derive(Clone, Debug)]
pub enum QuorumSaslVerifier {
    /// Verifies passwords against a list of users.
    DigestMd5(Arc<DigestUsers>),
    /// Verifies Kerberos tickets.
    Gssapi(GssapiAcceptor),
}

impl fmt::Debug for OutgoingCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            OutgoingCredentials::DigestMd5(user, _) => write!(f, "DigestMd5({user:?})"),
            OutgoingCredentials::Gssapi(tickets) => write!(f, "Gssapi({:?})", tickets.service),
        }
    }
}

impl KerberosCredentials {
    /// Returns a Kerberos initiator for `host`, which must be spelled as in its `server.N` line.
    pub fn initiator_for(&self, host: &str) -> GssapiInitiator {
        let service = service_on(&self.service, host);
        GssapiInitiator::new(
            self.library,
            &service,
            self.keytab.as_deref(),
            self.principal.as_deref(),
        )
    }
}

impl QuorumCredentials {
    /// Returns whether `other` has the same users and passwords. Keytabs need no comparison,
    /// because they are read again for each connection.
    pub fn has_same_passwords(&self, other: &QuorumCredentials) -> bool {
        let is_same_login = match (&self.outgoing, &other.outgoing) {
            (
                OutgoingCredentials::DigestMd5(user, password),
                OutgoingCredentials::DigestMd5(other_user, other_password),
            ) => user == other_user && password == other_password,
            _ => true,
        };
        let are_same_users = match (&self.incoming, &other.incoming) {
            (QuorumSaslVerifier::DigestMd5(users), QuorumSaslVerifier::DigestMd5(other_users)) => {
                users == other_users
            }
            _ => true,
        };
        is_same_login && are_same_users
    }
}

/// Replaces the `_HOST` placeholder in a service principal with `host` in lowercase.
fn service_on(service: &str, host: &str) -> String {
    match service.split_once('/') {
        Some((name, HOST_PLACEHOLDER)) => format!("{name}/{}", host.to_ascii_lowercase()),
        _ => service.to_owned(),
    }
}

/// Reads the quorum SASL settings, or returns `None` if members do not use SASL.
///
/// # Errors
/// Fails if the values are invalid or contradictory, or if a setting that protects the ensemble
/// cannot be applied.
pub fn read(
    values: &SettingValues,
    source: &SettingsSource,
    ensemble: Option<&EnsembleSettings>,
) -> Result<Option<QuorumSasl>, SettingError> {
    let authenticates_outgoing = values.flag(LEARNER_REQUIRES_SASL);
    let requires_incoming = values.flag(SERVER_REQUIRES_SASL);
    let [learner, server, service] = [LEARNER, SERVER, SERVICE].map(|key| {
        let default = || keys::find(key)?.default_value().map(str::to_owned);
        sasl::text(values, key).or_else(default).unwrap_or_default()
    });
    let Some(ensemble) = ensemble else {
        for key in [ENABLED, LEARNER_REQUIRES_SASL, SERVER_REQUIRES_SASL] {
            if values.flag(key) {
                values.warn_unused(key, "has no effect: this server is standalone");
            }
        }
        return Ok(None);
    };

    for (key, prerequisite) in [
        (LEARNER_REQUIRES_SASL, ENABLED),
        (SERVER_REQUIRES_SASL, ENABLED),
        (SERVER_REQUIRES_SASL, LEARNER_REQUIRES_SASL),
    ] {
        if values.flag(key) && !values.flag(prerequisite) {
            let reason = format!("{prerequisite} is not true");
            let remedy =
                format!("set {prerequisite}=true on all servers before you enable this setting");
            return Err(values.refuse(key, &reason, &remedy));
        }
    }
    if !values.flag(ENABLED) {
        return Ok(None);
    }

    let logins = match sections(values, source, [&learner, &server])? {
        Some([own, others]) => logins(values, &own, &others, &service)?,
        None => None,
    };
    let members = (ensemble.core.members.clone(), ensemble.core.proposed.clone());
    Ok(Some(QuorumSasl { authenticates_outgoing, requires_incoming, logins, members }))
}

/// Returns the learner and server sections of the JAAS file. If the file cannot be read, defers the
/// error and returns `None`.
fn sections(
    values: &SettingValues,
    source: &SettingsSource,
    [learner, server]: [&str; 2],
) -> Result<Option<[JaasSection; 2]>, SettingError> {
    let Some(path) = sasl::jaas_file(values) else {
        let remedy = format!("set {JAAS} to a file with the sections {learner} and {server}");
        return Err(values.refuse(ENABLED, "no JAAS file is configured", &remedy));
    };
    let Some(text) = sasl::read_file(values, JAAS, &path)? else { return Ok(None) };
    let file = sasl::parse(source, &path, &text)?;
    Ok(Some([
        find_section(values, &file, LEARNER, learner)?,
        find_section(values, &file, SERVER, server)?,
    ]))
}

fn find_section(
    values: &SettingValues,
    file: &JaasFile,
    key: &str,
    name: &str,
) -> Result<JaasSection, SettingError> {
    if let Some(section) = file.section(name) {
        return Ok(section.clone());
    }
    let reason = sasl::describe_missing_section(file, name);
    let remedy = format!(
        "add the section for SASL between servers, or select a different section with {key}"
    );
    Err(values.refuse(if values.has(key) { key } else { JAAS }, &reason, &remedy))
}

fn logins(
    values: &SettingValues,
    own: &JaasSection,
    others: &JaasSection,
    service: &str,
) -> Result<Option<QuorumCredentials>, SettingError> {
    let jaas_error = |reason: String, remedy: &str| Err(values.refuse(JAAS, &reason, remedy));
    match (own.mechanism(), others.mechanism()) {
        (Some(SaslMechanism::DigestMd5), Some(SaslMechanism::DigestMd5)) => {}
        (Some(SaslMechanism::Gssapi), Some(SaslMechanism::Gssapi)) => {
            return kerberos(values, own, others, service);
        }
        (Some(_), Some(_)) => {
            let reason =
                format!("the sections {} and {} use different mechanisms", own.name, others.name);
            let remedy = "use DigestLoginModule in both, or Krb5LoginModule in both";
            return jaas_error(reason, remedy);
        }
        (own_mechanism, _) => {
            let section = if own_mechanism.is_none() { own } else { others };
            let reason = format!("the section {} has no supported login module", section.name);
            return jaas_error(reason, "use DigestLoginModule or Krb5LoginModule");
        }
    }

    if values.flag(FIPS) {
        let reason = "servers authenticate with DIGEST-MD5, which FIPS mode forbids";
        let remedy = "use Kerberos (Krb5LoginModule), or remove this setting";
        return Err(values.refuse(FIPS, reason, remedy));
    }
    let (Some(user), Some(password)) = (own.option("username"), own.option("password")) else {
        let reason = format!("the section {} lacks the `username` or `password` option", own.name);
        return jaas_error(reason, &format!("write {DIGEST} username=\"zk\" password=\"...\";"));
    };
    let users = DigestUsers::from_section(others);
    if users.is_empty() {
        let reason =
            format!("the section {} has no users, so no server can authenticate", others.name);
        return jaas_error(reason, &format!("write {DIGEST} user_{user}=\"...\";"));
    }
    let outgoing = OutgoingCredentials::DigestMd5(user.to_owned(), password.to_owned());
    Ok(Some(QuorumCredentials {
        outgoing,
        incoming: QuorumSaslVerifier::DigestMd5(Arc::new(users)),
    }))
}

/// Loads the Kerberos credentials and tests the keytabs, so that problems are reported before the
/// first connection to another member.
fn kerberos(
    values: &SettingValues,
    own: &JaasSection,
    others: &JaasSection,
    service: &str,
) -> Result<Option<QuorumCredentials>, SettingError> {
    if service.split_once('/').is_none_or(|(name, host)| name.is_empty() || host.is_empty()) {
        let remedy = "write zkquorum/_HOST, where _HOST stands for the server being contacted";
        return Err(values.refuse(
            SERVICE,
            "the principal must have the form service/host",
            remedy,
        ));
    }
    let (keytab, principal) = sasl::keytab_and_principal(values, others, "zkquorum")?;

    let own_keytab = own.keytab();
    let own_principal = own.option("principal");
    let keytabs = [keytab, own_keytab.unwrap_or(keytab)];
    Ok(sasl::with_kerberos(values, &keytabs, |library| {
        let acceptor = GssapiAcceptor::quorum(library, keytab, principal);
        acceptor.check()?;
        if let (Some(keytab), Some(principal)) = (own_keytab, own_principal) {
            GssapiAcceptor::quorum(library, keytab, principal).check()?;
        }
        let outgoing = OutgoingCredentials::Gssapi(KerberosCredentials {
            library,
            keytab: own_keytab.map(str::to_owned),
            principal: own_principal.map(str::to_owned),
            service: service.to_owned(),
        });
        Ok(QuorumCredentials { outgoing, incoming: QuorumSaslVerifier::Gssapi(acceptor) })
    }))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use tempfile::TempDir;

    use super::*;
    use crate::settings::{ServerSettings, load};

    const SWITCHES: [&str; 3] = ["enableSasl", "learnerRequireSasl", "serverRequireSasl"];
    const MODULE: &str = "org.apache.zookeeper.server.auth.DigestLoginModule required";

    /// Loads an ensemble configuration with the `quorum.auth.*` flags in `on` enabled, and with
    /// `jaas` as the contents of the JAAS file.
    fn load_in(
        dir: &TempDir,
        on: &[&str],
        jaas: &str,
        more: &str,
    ) -> Result<ServerSettings, String> {
        let here = dir.path().display();
        fs::write(dir.path().join("myid"), "1").unwrap();
        fs::write(dir.path().join("login.conf"), jaas).unwrap();
        let on: String = on.iter().map(|name| format!("quorum.auth.{name}=true\n")).collect();
        let text = format!(
            "dataDir={here}\nclientPort=9\ninitLimit=1\nsyncLimit=1\nserver.1=a:1:2\n\
             server.2=b:1:2\n{on}{JAAS}={here}/login.conf\n{more}"
        );
        let file = dir.path().join("zoo.cfg");
        fs::write(&file, text).unwrap();
        load(&SettingsSource { file: Some(file), ..SettingsSource::default() })
            .map_err(|refusal| refusal.to_string().replace(&here.to_string(), "HERE"))
    }

    fn jaas(user: &str, password: &str) -> String {
        format!(
            "QuorumServer {{ {MODULE} user_{user}=\"{password}\"; }};\n\
             QuorumLearner {{ {MODULE} username=\"{user}\" password=\"{password}\"; }};\n"
        )
    }

    #[test]
    fn the_switches_are_read_and_no_password_is_shown() {
        let dir = tempfile::tempdir().unwrap();
        let jaas = jaas("zk", "hidden");
        for count in 0..=SWITCHES.len() {
            let settings = load_in(&dir, &SWITCHES[..count], &jaas, "").unwrap();
            let sasl = settings.peers.as_ref().unwrap().sasl.as_ref();
            let is_on = sasl.map(|sasl| (sasl.authenticates_outgoing, sasl.requires_incoming));
            assert_eq!(is_on, (count > 0).then_some((count > 1, count > 2)));
            let shown = format!("{settings}{settings:?}{:?}", settings.warnings);
            assert!(!shown.contains("hidden"), "{shown}");
            assert_eq!(shown.contains("\nquorum.auth.enableSasl=true\n"), count > 0, "{settings}");
            assert!(!shown.contains("no client can authenticate") || count == 0, "{shown}");
        }
        let logins = |jaas: &str| {
            let settings = load_in(&dir, &SWITCHES, jaas, "").unwrap();
            settings.peers.unwrap().sasl.unwrap().logins.unwrap()
        };
        let known = logins(&jaas);
        assert!(known.has_same_passwords(&logins(&jaas)));
        assert!(!known.has_same_passwords(&logins(&self::jaas("zk", "new"))));
        assert!(
            !known.has_same_passwords(&logins(&jaas.replace("user_zk", "user_a=\"b\" user_zk")))
        );
    }

    #[test]
    fn invalid_quorum_sasl_settings_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        let good = jaas("zk", "hidden");
        let kerberos = good.replace("DigestLoginModule", "Krb5LoginModule");
        let mixed = good.replacen("DigestLoginModule", "Krb5LoginModule", 1);
        let keytab = "com.sun.security.auth.module.Krb5LoginModule required keyTab=\"/none\" \
                      principal=\"zkquorum/a@R\"; };";
        let keytab = format!("QuorumServer {{ {keytab} QuorumLearner {{ {keytab}");
        for (on, jaas, more, refusal) in [
            (
                &SWITCHES[1..2],
                &*good,
                "",
                "enableSasl is not true; set quorum.auth.enableSasl=true",
            ),
            (&SWITCHES[2..], &good, "", "quorum.auth.enableSasl is not true"),
            (&[SWITCHES[0], SWITCHES[2]], &good, "", "quorum.auth.learnerRequireSasl is not true"),
            (&SWITCHES, "Server { };", "", "no section QuorumLearner; its sections are: Server"),
            (&SWITCHES, &good, "quorum.auth.server.saslLoginContext=Other", "no section Other"),
            (&SWITCHES, &good, "fips-mode=true", "servers authenticate with DIGEST-MD5, which"),
            (
                &SWITCHES,
                &good.replace("username", "name"),
                "",
                "lacks the `username` or `password`",
            ),
            (&SWITCHES, &good.replace("user_zk", "zk"), "", "QuorumServer has no users"),
            (&SWITCHES, &mixed, "", "QuorumLearner and QuorumServer use different mechanisms"),
            (&SWITCHES, &kerberos, "", "QuorumServer lacks the `keyTab` or `principal`"),
            (&SWITCHES, &keytab, "", "correct `keyTab` and `principal` in the JAAS section"),
            (
                &SWITCHES,
                &kerberos,
                "quorum.auth.kerberos.servicePrincipal=zkquorum",
                "the principal must have the form service/host; write zkquorum/_HOST",
            ),
        ] {
            let refused = load_in(&dir, on, jaas, more).expect_err(refusal);
            assert!(refused.contains(refusal), "{refusal}: {refused}");
            assert!(!refused.contains("hidden"), "{refused}");
        }
        assert_eq!(service_on("zkquorum/_HOST", "Zk1.Example"), "zkquorum/zk1.example");
        assert_eq!(service_on("zkquorum/localhost", "zk1"), "zkquorum/localhost");
    }
}
