//! Reads the settings for SASL authentication of clients, and the list of enforced schemes.
//!
//! Users are defined in a JAAS file, as in ZooKeeper, or in the file named by `sasl.users`.
//! Passwords never appear in messages, `Debug` output or printed settings.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use nix::unistd::{User, geteuid};
use zk_config::names;
use zk_core::{Config, SaslConfig};
use zk_secure::sasl::digest::DigestUsers;
use zk_secure::sasl::gssapi::{GssapiAcceptor, KerberosLibrary};
use zk_secure::sasl::jaas::{self, JaasSection, SaslMechanism};
use zk_secure::sasl::principal::{AuthToLocalRules, PrincipalMapper};

use crate::settings::PortTlsMode;
use crate::settings::files::{error_scope, is_transient};
use crate::settings::paths::as_utf8;
use crate::settings::source::SettingsSource;
use crate::settings::values::{ErrorScope, SettingError, SettingOrigin, SettingValues};
use crate::sys::process::set_variable;

/// The key that names the JAAS file.
pub const JAAS: &str = names::JAAS_FILE;
const SECTION: &str = "sasl.serverconfig";
const USERS: &str = names::SASL_USERS;
const SUPER_PASSWORD: &str = "SASLAuthenticationProvider.superPassword";
const SUPER_USER: &str = "superUser";
const ANYONE: &str = "letAnySaslUserDoX";
const ADMITS_FAILED: &str = "allowSaslFailedClients";
const REMOVE_HOST: &str = "kerberos.removeHostFromPrincipal";
const REMOVE_REALM: &str = "kerberos.removeRealmFromPrincipal";
const RULES: &str = "security.auth_to_local";
const KRB5_CONF: &str = names::KRB5_CONF;
const REQUIRED: &str = names::REQUIRE_SASL;
const ENFORCED: &str = names::ENFORCE_AUTH;
const SCHEMES: &str = "enforce.auth.schemes";
/// The key that enables FIPS mode, which forbids DIGEST-MD5.
pub const FIPS: &str = names::FIPS_MODE;

/// The key that enables SASL between members. When it is set, the JAAS file does not need a section
/// for clients.
pub const BETWEEN_SERVERS: &str = "quorum.auth.enableSasl";

/// Keys that have an effect only if clients can authenticate.
const DEPENDENT_KEYS: [&str; 7] =
    [SUPER_PASSWORD, SUPER_USER, ANYONE, ADMITS_FAILED, REMOVE_HOST, REMOVE_REALM, RULES];
const NO_USERS_REMEDY: &str =
    "define users with java.security.auth.login.config=/path or sasl.users=/path";

/// The settings that the shell needs to authenticate clients with SASL. The authorization rules are
/// part of the core's configuration.
#[derive(Clone, Debug)]
pub struct SaslSettings {
    pub verifier: SaslVerifier,
    /// The rules that map user names and Kerberos principals to ACL identities.
    pub naming: PrincipalMapper,
    /// The file named by `sasl.users`.
    pub users_file: Option<PathBuf>,
    /// A hash of the server's principal, keytab and default realm at the time they were loaded.
    pub kerberos_hash: Option<u64>,
}

/// The mechanism that verifies the SASL tokens of clients.
#[derive(Clone, Debug)]
pub enum SaslVerifier {
    /// No users are configured. ACLs may use the `sasl` scheme, but no client can authenticate.
    NoUsers,
    /// The credentials could not be loaded, for example while checking another host's
    /// configuration.
    Unavailable,
    /// Verifies passwords against a list of users.
    DigestMd5(Arc<DigestUsers>),
    /// Verifies Kerberos tickets.
    Gssapi(GssapiAcceptor),
}

/// Reads the settings, and adds the SASL rules and the enforced schemes to the core's
/// configuration.
///
/// # Errors
/// Fails if a value is invalid, or would admit clients that the operator intends to reject.
pub fn read(
    values: &SettingValues,
    source: &SettingsSource,
    core: Config,
    clients: PortTlsMode,
) -> Result<(Config, Option<SaslSettings>), SettingError> {
    let rules = rules(values);
    let fips_mode = values.flag(FIPS);
    let verifier = verifier(values, source)?;
    if let SaslVerifier::DigestMd5(_) = verifier {
        check_digest(values, clients, fips_mode)?;
    }
    let naming = naming(values, &verifier)?;
    let authenticates = !matches!(verifier, SaslVerifier::NoUsers);
    let enforced_schemes = enforced_schemes(values, &core, authenticates)?;

    let providers = values.with_prefix("authProvider.");
    let provider =
        providers.into_iter().find(|(_, class)| class.ends_with("SASLAuthenticationProvider"));
    if !authenticates {
        for key in DEPENDENT_KEYS {
            if values.text(key).is_some_and(|text| !text.eq_ignore_ascii_case("false")) {
                values.warn_unused(
                    key,
                    format!(
                        "has no effect: no client can authenticate with SASL; {NO_USERS_REMEDY}"
                    ),
                );
            }
        }
        let Some((key, _)) = provider else {
            return Ok((Config { enforced_schemes, ..core }, None));
        };
        let text = "ACLs may use the sasl scheme, but no client can authenticate with it";
        values.warn(key, format!("{text}; {NO_USERS_REMEDY}"));
    }

    // Without users, the server behaves as if SASL were disabled. A client that sends a token stays
    // connected but gains no identity.
    let sasl = SaslConfig { admits_failed: rules.admits_failed || !authenticates, ..rules };
    let core = Config { sasl: Some(sasl), enforced_schemes, ..core };
    let users_file = text(values, USERS).map(PathBuf::from);
    let kerberos_hash = kerberos_hash(&verifier, &naming);
    Ok((core, Some(SaslSettings { verifier, naming, users_file, kerberos_hash })))
}

fn kerberos_hash(verifier: &SaslVerifier, naming: &PrincipalMapper) -> Option<u64> {
    let SaslVerifier::Gssapi(acceptor) = verifier else { return None };
    let (keytab, principal) = acceptor.keytab_and_principal();
    let keys = std::fs::read(keytab).unwrap_or_default();
    let parts = [principal.as_bytes(), naming.rules.default_realm().as_bytes(), &keys];
    Some(parts.into_iter().fold(0, zk_core::hash::hash))
}

/// Returns the value of `key`, or `None` if it is missing or empty. The file is read as ISO-8859-1,
/// so the value is reinterpreted as UTF-8 where possible.
pub fn text(values: &SettingValues, key: &str) -> Option<String> {
    let text = values.text(key).filter(|text| !text.is_empty())?;
    Some(as_utf8(text).unwrap_or_else(|| text.to_owned()))
}

/// Reads the SASL authorization rules that the core enforces.
fn rules(values: &SettingValues) -> SaslConfig {
    let mut superusers = Vec::from_iter(text(values, SUPER_USER));
    for (key, _) in values.with_prefix("superUser.") {
        superusers.extend(text(values, key));
    }
    SaslConfig {
        admits_failed: values.flag(ADMITS_FAILED),
        superusers,
        anyone: text(values, ANYONE),
    }
}

fn verifier(values: &SettingValues, source: &SettingsSource) -> Result<SaslVerifier, SettingError> {
    let jaas = jaas_file(values);
    let users_file = text(values, USERS).map(PathBuf::from);
    let section_name = text(values, SECTION);
    let super_password = text(values, SUPER_PASSWORD);
    let section = match &jaas {
        None if section_name.is_some() => {
            let remedy = format!("set {JAAS}=/path");
            return Err(values.refuse(SECTION, "no JAAS file is configured", &remedy));
        }
        None => None,
        Some(path) => match read_file(values, JAAS, path)? {
            Some(text) => find_section(values, source, path, &text, section_name.as_deref())?,
            None => return Ok(SaslVerifier::Unavailable),
        },
    };

    if let Some(section) = &section {
        match section.mechanism() {
            Some(SaslMechanism::Gssapi) if users_file.is_none() => {
                return kerberos(values, section);
            }
            Some(SaslMechanism::Gssapi) => {
                let reason = "the JAAS file already configures Kerberos for clients";
                let remedy = "remove either this setting or the Kerberos section";
                return Err(values.refuse(USERS, reason, remedy));
            }
            Some(SaslMechanism::DigestMd5) => {}
            None => {
                let reason = format!("the section {} has no supported login module", section.name);
                let remedy = "use DigestLoginModule or Krb5LoginModule";
                return Err(values.refuse(JAAS, &reason, remedy));
            }
        }
    } else if users_file.is_none() {
        return Ok(SaslVerifier::NoUsers);
    }

    let mut users = section.as_ref().map(DigestUsers::from_section).unwrap_or_default();
    if let Some(path) = &users_file {
        let Some(text) = read_file(values, USERS, path)? else {
            return Ok(SaslVerifier::Unavailable);
        };
        users.add_lines(&text).map_err(|reason| content_error(path, None, USERS, &reason))?;
    }
    if let Some(password) = super_password {
        users.set_super_password(&password);
    }
    if users.is_empty() {
        let remedy = "add user_NAME=\"password\" to the module";
        values.warn(JAAS, format!("has no users, so every login fails; {remedy}"));
        values.warn(
            USERS,
            "has no users, so every login fails; add a name:password line for each user",
        );
    }
    Ok(SaslVerifier::DigestMd5(Arc::new(users)))
}

/// Returns the path of the JAAS file, if one is configured.
pub fn jaas_file(values: &SettingValues) -> Option<PathBuf> {
    text(values, JAAS).map(|text| jaas::config_path(&text).into())
}

/// Reads a JAAS file or a users file. Their parsers reject invalid bytes outside comments.
///
/// If the file cannot be read, defers the error and returns `None`, because the configuration may
/// be meant for another host.
pub fn read_file(
    values: &SettingValues,
    key: &str,
    path: &Path,
) -> Result<Option<String>, SettingError> {
    match zk_config::text::read_lossy(path) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == ErrorKind::InvalidData => {
            Err(values.refuse(key, &error.to_string(), ""))
        }
        Err(error) => {
            values.defer(error_scope(path, &error), unreadable(values, key, &error));
            Ok(None)
        }
    }
}

fn unreadable(values: &SettingValues, key: &str, error: &io::Error) -> SettingError {
    let remedy = "make sure that the file exists and is readable";
    values.refuse(key, &error.to_string(), remedy).transient(is_transient(error))
}

/// Builds an error about the contents of a file. `reason` should include any suggested fix.
fn content_error(path: &Path, line: Option<usize>, given: &str, reason: &str) -> SettingError {
    let path = path.to_owned();
    let origin = match line {
        Some(line) => SettingOrigin::File(path, line),
        None => SettingOrigin::WholeFile(path),
    };
    origin.refuse(given, reason, "")
}

/// Parses a JAAS file, expanding references to Java properties.
///
/// # Errors
/// Fails on a syntax error, and reports its line and column.
pub fn parse(
    source: &SettingsSource,
    path: &Path,
    text: &str,
) -> Result<jaas::JaasFile, SettingError> {
    let property = |name: &str| {
        let given = source.options.properties.iter().rfind(|option| option.name == name);
        match given {
            None if name == "user.home" => std::env::var("HOME").ok(),
            None if name == "user.name" => Some(User::from_uid(geteuid()).ok()??.name),
            given => given.map(|option| option.value.clone()),
        }
    };
    jaas::parse(text, &property).map_err(|error| {
        let column = format!("column {}", error.column);
        content_error(path, Some(error.line), &column, &error.message)
    })
}

/// Returns the JAAS section used to authenticate clients, or `None` if the file does not have one.
fn find_section(
    values: &SettingValues,
    source: &SettingsSource,
    path: &Path,
    text: &str,
    section_name: Option<&str>,
) -> Result<Option<JaasSection>, SettingError> {
    let mut file = parse(source, path, text)?;
    for warning in &file.warnings {
        values.warn_at(SettingOrigin::WholeFile(path.to_owned()), JAAS, warning);
    }

    let name = section_name.unwrap_or("Server");
    if let Some(index) = file.sections.iter().position(|section| section.name == name) {
        return Ok(Some(file.sections.swap_remove(index)));
    }

    let reason = describe_missing_section(&file, name);
    let has_wrong_case =
        file.sections.iter().any(|section| section.name.eq_ignore_ascii_case(name));
    if section_name.is_some() || has_wrong_case {
        let key = if section_name.is_some() { SECTION } else { JAAS };
        let remedy = "set sasl.serverconfig to the exact name of the section";
        return Err(values.refuse(key, &reason, remedy));
    }
    if !values.flag(BETWEEN_SERVERS) {
        values.warn(JAAS, format!("{reason}; no client can authenticate with this file"));
    }
    Ok(None)
}

pub fn describe_missing_section(file: &jaas::JaasFile, name: &str) -> String {
    let names: Vec<&str> = file.sections.iter().map(|section| section.name.as_str()).collect();
    let names = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
    format!("the JAAS file has no section {name}; its sections are: {names}")
}

/// Returns the keytab and the principal of a section. The error suggests a principal for `service`.
pub fn keytab_and_principal<'a>(
    values: &SettingValues,
    section: &'a JaasSection,
    service: &str,
) -> Result<(&'a str, &'a str), SettingError> {
    section.keytab().zip(section.option("principal")).ok_or_else(|| {
        let reason =
            format!("the section {} lacks the `keyTab` or `principal` option", section.name);
        let remedy = format!("add keyTab=\"/path\" and principal=\"{service}/host@REALM\"");
        values.refuse(JAAS, &reason, &remedy)
    })
}

/// Builds a Kerberos verifier and tests its keytab, so that problems are reported before the first
/// client connects.
fn kerberos(values: &SettingValues, section: &JaasSection) -> Result<SaslVerifier, SettingError> {
    let (keytab, principal) = keytab_and_principal(values, section, "zookeeper")?;
    let acceptor = with_kerberos(values, &[keytab], |library| {
        let acceptor = GssapiAcceptor::new(library, keytab, principal);
        acceptor.check().map(|()| acceptor)
    });
    Ok(acceptor.map_or(SaslVerifier::Unavailable, SaslVerifier::Gssapi))
}

/// Loads the GSSAPI library and passes it to `attempt`.
///
/// On failure, defers the error and returns `None`. The error's scope depends on whether `keytabs`
/// are readable.
pub fn with_kerberos<T>(
    values: &SettingValues,
    keytabs: &[&str],
    attempt: impl FnOnce(KerberosLibrary) -> Result<T, String>,
) -> Option<T> {
    let result = use_krb5_conf(values).and_then(|()| {
        KerberosLibrary::load().and_then(attempt).map_err(|reason| {
            let scope_if_unreadable =
                |path: &&str| Some(error_scope(Path::new(path), &File::open(path).err()?));
            let remedy =
                "correct `keyTab` and `principal` in the JAAS section, or fix the keytab file";
            let scope = keytabs.iter().find_map(scope_if_unreadable).unwrap_or(ErrorScope::Host);
            (scope, values.refuse(JAAS, &reason, remedy))
        })
    });
    result.map_err(|(scope, refusal)| values.defer(scope, refusal)).ok()
}

/// Points the Kerberos library at the configured `krb5.conf`.
///
/// The library accepts the path only through an environment variable. It silently skips a missing
/// file, so the file is checked first.
fn use_krb5_conf(values: &SettingValues) -> Result<(), (ErrorScope, SettingError)> {
    const VARIABLE: &str = "KRB5_CONFIG";
    let Some(path) = text(values, KRB5_CONF) else { return Ok(()) };
    if let Err(error) = File::open(&path) {
        if is_transient(&error) {
            return Err((ErrorScope::Host, unreadable(values, KRB5_CONF, &error)));
        }
        values.warn(KRB5_CONF, format!("{error}; ${VARIABLE} or /etc/krb5.conf is used instead"));
        return Ok(());
    }
    if std::env::var_os(VARIABLE).is_some_and(|value| value == *path)
        || set_variable(VARIABLE, &path)
    {
        return Ok(());
    }
    let remedy = format!("restart the server; if it does not start, set ${VARIABLE} to this path");
    Err((
        ErrorScope::Host,
        values.refuse(KRB5_CONF, "changing this setting requires a restart", &remedy),
    ))
}

/// Rejects DIGEST-MD5 in FIPS mode, and warns if clients can use it without TLS.
fn check_digest(
    values: &SettingValues,
    clients: PortTlsMode,
    fips_mode: bool,
) -> Result<(), SettingError> {
    if fips_mode {
        let reason = "clients authenticate with DIGEST-MD5, which FIPS mode forbids";
        let remedy = "use Kerberos (Krb5LoginModule), or remove this setting";
        return Err(values.refuse(FIPS, reason, remedy));
    }
    if clients != PortTlsMode::Secure {
        let key = if values.has(USERS) { USERS } else { JAAS };
        let text =
            "without TLS, an eavesdropper can use a captured login to guess the password offline";
        let remedy = if values.has("secureClientPort") {
            "close clientPort once all clients use TLS"
        } else {
            "enable TLS for clients with secureClientPort=2281"
        };
        values.warn(key, format!("{text}; {remedy}"));
    }
    Ok(())
}

fn naming(
    values: &SettingValues,
    verifier: &SaslVerifier,
) -> Result<PrincipalMapper, SettingError> {
    let realm = text(values, "java.security.krb5.realm").or_else(|| match verifier {
        SaslVerifier::Gssapi(_) => {
            KerberosLibrary::load().and_then(KerberosLibrary::default_realm).ok()
        }
        _ => None,
    });
    let rules = text(values, RULES);
    let rules = AuthToLocalRules::parse(rules.as_deref().unwrap_or("DEFAULT"), realm.as_deref());
    Ok(PrincipalMapper {
        rules: rules.map_err(|reason| values.refuse(RULES, &reason, "correct the rule"))?,
        remove_host: values.flag(REMOVE_HOST),
        remove_realm: values.flag(REMOVE_REALM),
    })
}

/// Returns the authentication schemes that are enforced for clients. An unavailable scheme is an
/// error, because no client could authenticate with it.
fn enforced_schemes(
    values: &SettingValues,
    core: &Config,
    sasl: bool,
) -> Result<Vec<String>, SettingError> {
    let required = values.flag(REQUIRED);
    let enforced = values.flag(ENFORCED);
    let schemes = values.list(SCHEMES);
    if required {
        if !sasl {
            let reason = "no client can authenticate with SASL";
            return Err(values.refuse(REQUIRED, reason, NO_USERS_REMEDY));
        }
        values.warn_unused(
            SCHEMES,
            format!("has no effect: {REQUIRED}=true enforces only the sasl scheme"),
        );
        return Ok(vec!["sasl".to_owned()]);
    }
    if !enforced {
        if !schemes.is_empty() && !values.has(ENFORCED) {
            values.warn_unused(SCHEMES, format!("has no effect without {ENFORCED}=true"));
        }
        return Ok(Vec::new());
    }

    if schemes.is_empty() {
        let remedy = "list the schemes, as in enforce.auth.schemes=digest";
        return Err(values.refuse(ENFORCED, "no schemes are configured", remedy));
    }
    for scheme in &schemes {
        let (is_available, remedy) = match scheme.as_str() {
            "world" | "ip" => (true, ""),
            "x509" => (core.x509, "enable TLS for clients with secureClientPort=2281"),
            "sasl" => (sasl, NO_USERS_REMEDY),
            "digest" => {
                (core.password_digest.is_some(), "set DigestAuthenticationProvider.enabled=true")
            }
            _ => (false, "use digest, sasl, x509, ip or world"),
        };
        if !is_available {
            let reason = format!("the scheme {scheme} is not available");
            return Err(values.refuse(SCHEMES, &reason, remedy));
        }
    }
    Ok(schemes)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use tempfile::TempDir;

    use super::*;
    use crate::settings::{ServerSettings, load};

    const MODULE: &str = "org.apache.zookeeper.server.auth.DigestLoginModule required";

    /// Writes `text` to a JAAS file and loads the configuration in `lines`. The word `jaas` in
    /// `lines` expands to the setting that names the file.
    fn load_in(
        dir: &TempDir,
        text: impl AsRef<[u8]>,
        lines: &str,
    ) -> Result<ServerSettings, String> {
        fs::write(dir.path().join("login.conf"), text).unwrap();
        let jaas = format!("{JAAS}={}/login.conf", dir.path().display());
        let lines = lines.replace("HERE", &dir.path().to_string_lossy()).replace("jaas", &jaas);
        let file = dir.path().join("zoo.cfg");
        fs::write(&file, format!("dataDir=/d\nclientPort=1\n{lines}\n")).unwrap();
        load(&SettingsSource { file: Some(file), ..SettingsSource::default() })
            .map_err(|refusal| refusal.to_string().replace(&*dir.path().to_string_lossy(), "HERE"))
    }

    fn users(settings: &ServerSettings) -> String {
        match settings.sasl.as_ref().map(|sasl| &sasl.verifier) {
            Some(SaslVerifier::DigestMd5(users)) => format!("{users:?}"),
            other => panic!("{other:?}"),
        }
    }

    /// Goal: files with a byte order mark and CRLF line endings are accepted, and passwords never
    /// appear in the output.
    #[test]
    fn users_are_read_and_passwords_are_not_shown() {
        let dir = tempfile::tempdir().unwrap();
        let jaas = format!("\u{feff}Server {{\r\n {MODULE}\r\n user_bob=\"hidden1\";\r\n}};\r\n");
        fs::write(dir.path().join("users"), "\u{feff}# all\r\nann:hidden2\r\n").unwrap();
        let lines = "jaas\nsasl.users=HERE/users\nsuperUser=ann\nsuperUser.7=bob\n\
                     SASLAuthenticationProvider.superPassword=hidden3\nletAnySaslUserDoX=all\n\
                     security.auth_to_local=RULE:[1:$1](a\\\\.b) DEFAULT\n\
                     allowSaslFailedClients=true";
        let settings = load_in(&dir, &jaas, lines).unwrap();
        assert_eq!(users(&settings), r#"{"ann", "bob", "super"}"#);
        let sasl = SaslConfig {
            admits_failed: true,
            superusers: vec!["ann".to_owned(), "bob".to_owned()],
            anyone: Some("all".to_owned()),
        };
        assert_eq!(settings.core.sasl, Some(sasl));
        let shown = format!("{settings}{settings:?}{:?}", settings.warnings);
        assert!(shown.contains("security.auth_to_local=RULE:[1:$1](a\\\\.b) DEFAULT"), "{shown}");
        assert!(!shown.contains("hidden"), "{shown}");
        let again = load_in(&dir, &jaas, &settings.to_string()).unwrap();
        assert_eq!(users(&again), r#"{"ann", "bob"}"#, "what is shown can be read");
        let utf16: Vec<u8> = jaas.encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(users(&load_in(&dir, &utf16, "jaas").unwrap()), r#"{"bob"}"#);
        let refusal = load_in(&dir, &utf16[2..], "jaas").unwrap_err();
        assert!(refusal.ends_with("UTF-16 without a BOM; save it as UTF-8"), "{refusal}");
    }

    #[test]
    fn only_comments_may_be_in_another_encoding() {
        let dir = tempfile::tempdir().unwrap();
        let latin_1 = |text: &str| text.chars().map(|c| c as u8).collect::<Vec<u8>>();
        let load = |jaas_options: &str, users_file: &str| {
            fs::write(dir.path().join("users"), latin_1(users_file)).unwrap();
            let jaas = format!("// größe\nServer {{ {MODULE} /* é */ {jaas_options}; }};");
            load_in(&dir, latin_1(&jaas), "jaas\nsasl.users=HERE/users")
        };
        assert_eq!(users(&load("user_a=\"b\"", "# é\nc:d").unwrap()), r#"{"a", "c"}"#);
        for (jaas_options, users_file) in [
            ("user_a=\"hiddén\"", ""),
            ("user_é=\"hidden\"", ""),
            ("", "c:hiddén"),
            ("", "é:hidden"),
        ] {
            let refusal = load(jaas_options, users_file).unwrap_err();
            assert!(refusal.contains("not valid UTF-8") && !refusal.contains("hidd"), "{refusal}");
        }
    }

    #[test]
    fn invalid_client_sasl_settings_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        let server = format!("Server {{ {MODULE} user_a=\"hidden\"; }};");
        let kerberos = "Server { com.sun.security.auth.module.Krb5LoginModule required";
        for (text, lines, refusal) in [
            (
                &*server,
                "jaas\nfips-mode=true",
                "zoo.cfg:4: fips-mode=true: clients authenticate with",
            ),
            (
                &server,
                "jaas\nsasl.serverconfig=Other",
                "no section Other; its sections are: Server",
            ),
            (&server, "sasl.serverconfig=Server", "no JAAS file is configured; set java"),
            ("server { };", "jaas", "has no section Server; its sections are: server"),
            ("Server { x.LdapLoginModule required; };", "jaas", "Server has no supported login"),
            (
                "Server {",
                "jaas",
                "HERE/login.conf:1: column 9: found the end of the file instead of",
            ),
            ("Server { a.DigestLoginModule required user_a=hidden b; };", "jaas", "double quotes"),
            (
                "Client { };",
                "jaas\nsessionRequireClientSASLAuth=true",
                "no client can authenticate",
            ),
            (&server, "jaas\nsecurity.auth_to_local=RULE", "rule RULE: write DEFAULT or RULE:"),
            (&server, "jaas\nsasl.users=HERE/none", "none: No such file"),
            (
                &server,
                "jaas\nsasl.users=HERE/login.conf",
                "HERE/login.conf: sasl.users: line 1: no",
            ),
            (
                &format!("{kerberos}; }};"),
                "jaas",
                "lacks the `keyTab` or `principal` option; add keyTab=",
            ),
            (
                &format!("{kerberos} keyTab=\"/none\" principal=\"zookeeper/h@R\"; }};"),
                "jaas",
                "correct `keyTab` and `principal`",
            ),
            (
                &server,
                "jaas\nenforce.auth.enabled=true\nenforce.auth.schemes=sasl,x509",
                "the scheme x509 is not available; enable TLS for clients",
            ),
        ] {
            let refused = load_in(&dir, text, lines).expect_err(lines);
            assert!(refused.contains(refusal), "{lines}: {refused}");
            assert!(!refused.contains("hidden"), "{refused}");
        }
        let settings = load_in(&dir, &server, "jaas\nsessionRequireClientSASLAuth=true").unwrap();
        assert_eq!(settings.core.enforced_schemes, ["sasl"]);
    }

    #[test]
    fn sasl_settings_have_no_effect_without_users() {
        let dir = tempfile::tempdir().unwrap();
        let settings = load_in(&dir, "Client { };", "jaas\nsuperUser=bob").unwrap();
        assert!(settings.sasl.is_none() && settings.core.sasl.is_none());
        let warned: Vec<String> = settings.warnings.iter().map(ToString::to_string).collect();
        let warned = warned.join("\n");
        assert!(warned.contains("its sections are: Client"), "{warned}");
        assert!(warned.contains("superUser: has no effect"), "{warned}");
    }

    #[test]
    fn a_missing_krb5_conf_is_skipped_with_a_warning() {
        let dir = tempfile::tempdir().unwrap();
        let missing = dir.path().join("krb5.conf");
        let mut values = SettingValues::default();
        values.set(KRB5_CONF, missing.to_str().unwrap(), SettingOrigin::CommandLine);

        assert!(use_krb5_conf(&values).is_ok());
        assert_ne!(std::env::var_os("KRB5_CONFIG"), Some(missing.into_os_string()));
        let warnings = values.take_warnings();
        assert_eq!(warnings.len(), 1, "{warnings:?}");
        assert_eq!(warnings[0].key, KRB5_CONF);
        assert!(warnings[0].text.contains("$KRB5_CONFIG or /etc/krb5.conf"), "{warnings:?}");
    }
}
