//! Finds the members, and refuses an ensemble that the job would weaken or cannot manage.

use std::path::Path;

use zk_config::names::{CLIENT_PORT_UNIFICATION, ENFORCE_AUTH, FIPS_MODE, JAAS_FILE, REQUIRE_SASL};
use zk_secure::sasl::jaas::{self, SaslMechanism};

use crate::base::failure::{Result, refuse};
use crate::commands::ensemble::certificates::X509_SUPERUSER;
use crate::commands::ensemble::credentials::ADMINISTRATOR;
use crate::commands::ensemble::job::EnsembleJob;
use crate::commands::ensemble::members::{self, ENVIRONMENT_FILE, ManagedMember};
use crate::commands::ensemble::rolling_change;
use crate::commands::ensemble::secured_setup::{AUTH_SCHEMES, CLIENT_AUTH};
use crate::commands::ensemble::stores::{self, KEY_STORE, TRUST_STORE};
use crate::commands::ensemble::users;
use crate::commands::tls::authority;
use crate::session::secure;

const MANUAL_REMEDY: &str =
    "secure this ensemble host by host, as in docs/reference/manual-security-setup.md";
const SKIP_ACL: &str = "skipACL";
/// The endings of the keys that the checks read, which must therefore be in the configuration file.
const CHECKED_KEYS: [&str; 11] = [
    SKIP_ACL,
    REQUIRE_SASL,
    ENFORCE_AUTH,
    AUTH_SCHEMES.0,
    CLIENT_AUTH,
    CLIENT_PORT_UNIFICATION,
    X509_SUPERUSER,
    JAAS_FILE,
    FIPS_MODE,
    KEY_STORE,
    TRUST_STORE,
];

/// Reaches and checks all members. `dir` is the CA's directory, which may not exist yet.
pub fn reach_checked(job: &mut EnsembleJob<'_>, dir: &Path) -> Result<Vec<ManagedMember>> {
    let members = reach_by_peer_names(job)?;
    for member in &members {
        check_running(member)?;
        check_environment(member)?;
        if let Some(obstacle) = obstacle_in_settings(member) {
            return refuse(format!("{} {obstacle}", member.name()));
        }
        check_stores(member, dir)?;
        if needs_administrator(member) {
            check_administrator(member, dir)?;
        }
    }
    Ok(members)
}

/// Returns whether the job adds the administrator's user. A secured member keeps its users.
pub fn needs_administrator(member: &ManagedMember) -> bool {
    !member.conf.document.is_on(ENFORCE_AUTH)
}

/// Reaches each member by the name that its peers use, which its certificate must contain.
///
/// A member whose own line has the address `0.0.0.0` is first known only by the name in `-s`.
fn reach_by_peer_names(job: &mut EnsembleJob<'_>) -> Result<Vec<ManagedMember>> {
    let members = members::reach_all(job)?;
    let mut listed = Vec::new();
    for member in &members {
        let id = member.listed.id;
        let peers = members.iter().filter(|peer| peer.listed.id != id);
        let entries: Vec<_> =
            peers.filter_map(|peer| peer.configured.iter().find(|entry| entry.id == id)).collect();
        let mut entry = member.listed.clone();
        if !entries.is_empty() && !entries.iter().any(|other| other.is_on(&entry.host)) {
            entry.host.clone_from(&entries[0].host);
        }
        listed.push(entry);
    }
    if listed.iter().zip(&members).all(|(entry, member)| entry.host == member.name()) {
        return Ok(members);
    }
    members::reach(job, listed)
}

fn check_running(member: &ManagedMember) -> Result<()> {
    let name = member.name();
    let state =
        member.remote().run("systemctl is-active --quiet zk-agent || echo inactive", b"")?;
    let problem = if !member.listed.is_serving {
        "is not serving; bring it back, or see zkctl cluster status"
    } else if !state.is_empty() || member.configured.is_empty() {
        "does not run as the packaged zk-agent.service; if it runs ZooKeeper, first migrate it \
         with zkctl migrate from-zookeeper"
    } else {
        return Ok(());
    };
    // The restart that follows an interruption brings the member back.
    if rolling_change::was_interrupted(&member.conf)? {
        Ok(())
    } else {
        refuse(format!("{name} {problem}"))
    }
}

/// Fails if the unit's environment contains a setting that the other checks would not see.
fn check_environment(member: &ManagedMember) -> Result<()> {
    let bytes = member.remote().read_file(ENVIRONMENT_FILE)?;
    let text = String::from_utf8_lossy(&bytes);
    for line in text.lines().filter(|line| !line.trim_start().starts_with(['#', ';'])) {
        if let Some(key) = CHECKED_KEYS.iter().find(|key| line.contains(&format!("{key}="))) {
            return refuse(format!(
                "{} sets {key} in {ENVIRONMENT_FILE}, where this job cannot check it; move that \
                 setting to zoo.cfg",
                member.name()
            ));
        }
    }
    Ok(())
}

/// Describes a setting that the secured setup would loosen, replace or be undermined by.
fn obstacle_in_settings(member: &ManagedMember) -> Option<String> {
    let settings = &member.conf.document;
    let has_other = |key, expected: &str| {
        settings.value(key).is_some_and(|value| !value.eq_ignore_ascii_case(expected))
    };
    if settings.value(SKIP_ACL) == Some("yes") {
        let remedy = "first run zkctl ensemble restart --unset skipACL";
        return Some(format!("has skipACL=yes, so no ACL would protect anything; {remedy}"));
    }
    let has_default_client_auth =
        member.endpoints.secure.is_some() && settings.value(CLIENT_AUTH).is_none();
    let obstacle = if settings.is_on(REQUIRE_SASL) {
        format!("requires a SASL login ({REQUIRE_SASL}), and this job would not keep that")
    } else if settings.is_on(ENFORCE_AUTH) && has_other(AUTH_SCHEMES.0, AUTH_SCHEMES.1) {
        format!("requires its own kind of login ({}), which this job would replace", AUTH_SCHEMES.0)
    } else if has_default_client_auth || has_other(CLIENT_AUTH, "want") {
        let value = settings.value(CLIENT_AUTH).unwrap_or("need");
        format!(
            "uses {CLIENT_AUTH}={value}, but the secured setup needs want, so that a client can also log in with a password"
        )
    } else if settings.is_on(CLIENT_PORT_UNIFICATION) {
        format!("has {CLIENT_PORT_UNIFICATION}, whose TLS clients this job would lock out")
    } else if has_other(X509_SUPERUSER, &format!("CN={ADMINISTRATOR}")) {
        format!("has its own {X509_SUPERUSER}, which this job would replace")
    } else {
        return None;
    };
    Some(format!("{obstacle}; {MANUAL_REMEDY}"))
}

/// Fails if a member has a key store or trust store that is not from the CA in `dir`.
fn check_stores(member: &ManagedMember, dir: &Path) -> Result<()> {
    let own = authority::read(&dir.join("ca.pem")).ok();
    for path in [KEY_STORE, TRUST_STORE].iter().flat_map(|end| stores::paths(&member.conf, end)) {
        let certificates = stores::read_certificates(member.remote(), &path)?;
        let is_own = own.as_ref().is_some_and(|ca| {
            certificates.iter().any(|certificate| certificate.issuer_der == ca.subject_der)
        });
        if !is_own {
            return refuse(format!(
                "{} uses {path}, which is not from the CA in {}; select its CA with --dir, or \
                 {MANUAL_REMEDY}",
                member.name(),
                dir.display()
            ));
        }
    }
    Ok(())
}

/// Fails if the administrator cannot be added, or would get someone else's password or rights.
fn check_administrator(member: &ManagedMember, dir: &Path) -> Result<()> {
    let name = member.name();
    let jaas_key = format!("user_{ADMINISTRATOR}");
    let jaas = member.conf.read_named_file(JAAS_FILE)?;
    if has_kerberos_clients(member, &jaas) || member.conf.document.is_on(FIPS_MODE) {
        return refuse(format!(
            "{name} uses Kerberos or {FIPS_MODE}, so it cannot have this job's administrator, who \
             logs in with a password; {MANUAL_REMEDY}"
        ));
    }
    if jaas.split(|c: char| c.is_whitespace() || c == '=').any(|word| word == jaas_key) {
        return refuse(format!(
            "the JAAS file of {name} has a user named {ADMINISTRATOR}, who would become this \
             job's administrator; rename that user, or {MANUAL_REMEDY}"
        ));
    }
    let Some(password) = users::passwords(member)?.remove(ADMINISTRATOR) else { return Ok(()) };
    let file = dir.join(format!("{ADMINISTRATOR}.pw"));
    if file.exists() && secure::password(Some(&file))? == password {
        return Ok(());
    }
    refuse(format!(
        "{name} already has a user named {ADMINISTRATOR}; to make that user this job's \
         administrator, write its password to {}",
        file.display()
    ))
}

/// Returns whether the JAAS section for the clients' logins uses Kerberos.
fn has_kerberos_clients(member: &ManagedMember, jaas_text: &str) -> bool {
    let name = member.conf.document.value("sasl.serverconfig").unwrap_or("Server");
    // The properties' values do not affect the mechanism, and the server has accepted the file.
    jaas::parse(jaas_text, &|_| Some("unknown".to_owned())).is_ok_and(|file| {
        let section = file.sections.iter().find(|section| section.name == name);
        section.is_some_and(|section| section.mechanism() == Some(SaslMechanism::Gssapi))
    })
}
