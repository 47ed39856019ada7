//! Translates Bitnami's TLS and SASL variables into settings for client and peer connections.
//!
//! Passwords are never written to the configuration file. Each password either stays in the file
//! that its variable names, or goes into a separate file that only the server's user can read.

use std::fs;
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};

use super::{EnvVarSetting, EnvVariables, path_error, variable_error};
use crate::disk::files::{io_error, write_with_mode};

pub const TLS: &str = "ZOO_TLS_CLIENT_ENABLE";
const TLS_PORT: &str = "ZOO_TLS_PORT_NUMBER";
const TLS_AUTH: &str = "ZOO_TLS_CLIENT_AUTH";
const KEY_STORE: &str = "ZOO_TLS_CLIENT_KEYSTORE_FILE";
const KEY_PASSWORD: &str = "ZOO_TLS_CLIENT_KEYSTORE_PASSWORD";
const TRUST_STORE: &str = "ZOO_TLS_CLIENT_TRUSTSTORE_FILE";
const TRUST_PASSWORD: &str = "ZOO_TLS_CLIENT_TRUSTSTORE_PASSWORD";
pub const PEER_TLS: &str = "ZOO_TLS_QUORUM_ENABLE";
const PEER_AUTH: &str = "ZOO_TLS_QUORUM_CLIENT_AUTH";
/// The variables for the key store and the trust store, each followed by its password variable.
const STORES: [&str; 4] = [KEY_STORE, KEY_PASSWORD, TRUST_STORE, TRUST_PASSWORD];
const PEER_STORES: [&str; 4] = [
    "ZOO_TLS_QUORUM_KEYSTORE_FILE",
    "ZOO_TLS_QUORUM_KEYSTORE_PASSWORD",
    "ZOO_TLS_QUORUM_TRUSTSTORE_FILE",
    "ZOO_TLS_QUORUM_TRUSTSTORE_PASSWORD",
];
pub const SASL: &str = "ZOO_ENABLE_AUTH";
const ANONYMOUS: &str = "ALLOW_ANONYMOUS_LOGIN";
const USERS: &str = "ZOO_SERVER_USERS";
const PASSWORDS: &str = "ZOO_SERVER_PASSWORDS";
pub const QUORUM: &str = "ZOO_ENABLE_QUORUM_AUTH";
const OWN_USER: &str = "ZOO_QUORUM_LEARNER_USER";
const OWN_PASSWORD: &str = "ZOO_QUORUM_LEARNER_PASSWORD";
const QUORUM_USERS: &str = "ZOO_QUORUM_SERVER_USERS";
const QUORUM_PASSWORDS: &str = "ZOO_QUORUM_SERVER_PASSWORDS";

/// Each switch, with the variables that apply only when it is on.
const DEPENDENT_VARIABLES: [(&str, &[&str]); 4] = [
    (TLS, &[TLS_PORT, TLS_AUTH, KEY_STORE, KEY_PASSWORD, TRUST_STORE, TRUST_PASSWORD]),
    (PEER_TLS, &[PEER_AUTH, PEER_STORES[0], PEER_STORES[1], PEER_STORES[2], PEER_STORES[3]]),
    (SASL, &[USERS, PASSWORDS]),
    (QUORUM, &[OWN_USER, OWN_PASSWORD, QUORUM_USERS, QUORUM_PASSWORDS]),
];

/// Each switch, with the keys that enable the same feature. A mounted file must set one of them.
pub const SWITCHED_KEYS: [(&str, &[&str]); 4] = [
    (TLS, &["secureClientPort", "client.portUnification"]),
    (PEER_TLS, &["sslQuorum", "portUnification"]),
    (SASL, &["sasl.users", "java.security.auth.login.config"]),
    (QUORUM, &["quorum.auth.enableSasl"]),
];

/// Variables that are ignored. Store types are detected from the file contents, and the client
/// credentials are only for the image's own client.
const UNUSED: [&str; 6] = [
    "ZOO_TLS_QUORUM_KEYSTORE_TYPE",
    "ZOO_TLS_QUORUM_TRUSTSTORE_TYPE",
    "ZOO_TLS_CLIENT_KEYSTORE_TYPE",
    "ZOO_TLS_CLIENT_TRUSTSTORE_TYPE",
    "ZOO_CLIENT_USER",
    "ZOO_CLIENT_PASSWORD",
];

/// The name of the password file for each key store or trust store password setting.
const STORE_SECRETS: [(&str, &str); 10] = [
    ("ssl.keyStore.password", "tls-keystore-password"),
    ("ssl.trustStore.password", "tls-truststore-password"),
    ("ssl.client.keyStore.password", "tls-client-keystore-password"),
    ("ssl.server.trustStore.password", "tls-server-truststore-password"),
    ("ssl.quorum.keyStore.password", "quorum-keystore-password"),
    ("ssl.quorum.trustStore.password", "quorum-truststore-password"),
    ("ssl.quorum.client.keyStore.password", "quorum-client-keystore-password"),
    ("ssl.quorum.server.trustStore.password", "quorum-server-truststore-password"),
    ("metricsProvider.ssl.keyStore.password", "metrics-keystore-password"),
    ("metricsProvider.ssl.trustStore.password", "metrics-truststore-password"),
];
const USERS_SECRET: &str = "sasl-users";
const QUORUM_SECRET: &str = "quorum-jaas";

/// The default TLS port in Bitnami's image.
const DEFAULT_TLS_PORT: &str = "3181";

/// Returns whether this module handles the variable `name`, which may be in its `_FILE` form.
pub fn handles_variable(name: &str) -> bool {
    let is_known = |name: &str| {
        UNUSED.contains(&name)
            || DEPENDENT_VARIABLES
                .iter()
                .any(|(switch, names)| *switch == name || names.contains(&name))
    };
    is_known(name) || name.strip_suffix("_FILE").is_some_and(is_known)
}

/// The TLS and SASL settings derived from the variables.
#[derive(Default)]
pub struct SecuritySettings {
    pub settings: Vec<EnvVarSetting>,
    /// Warnings for the operator.
    pub warnings: Vec<String>,
    /// The names and contents of the password files to write.
    secrets: Vec<(&'static str, String)>,
}

/// Reads the TLS and SASL variables. `conf` is the directory of the configuration file.
///
/// # Errors
/// Fails if a variable is missing or inconsistent. The message never contains a password.
pub fn from_variables(variables: &EnvVariables, conf: &Path) -> Result<SecuritySettings, String> {
    let mut secure = SecuritySettings::default();
    for (switch, details) in DEPENDENT_VARIABLES {
        let is_on = is_on(variables, switch)?;
        match switch {
            TLS if is_on => secure.add_tls(variables)?,
            PEER_TLS if is_on => secure.add_peer_tls(variables)?,
            SASL if is_on => secure.add_sasl(variables, conf)?,
            QUORUM if is_on => secure.add_quorum(variables, conf)?,
            _ => {
                let given = details.iter().find(|name| file_or_text(variables, name).is_some());
                let warning =
                    |name| format!("${name} has no effect: ${switch} is not set to `yes`");
                secure.warnings.extend(given.map(warning));
            }
        }
    }
    Ok(secure)
}

/// Returns the variable that makes authentication mandatory, if any, and whether the configuration
/// file may override it.
pub fn requires_login(variables: &EnvVariables) -> Result<Option<(&'static str, bool)>, String> {
    let is_strict = value(variables, ANONYMOUS)?.is_some() && !is_on(variables, ANONYMOUS)?;
    let has_sasl = is_on(variables, SASL)?;
    if is_strict {
        return Ok(Some((ANONYMOUS, false)));
    }
    Ok(has_sasl.then_some((SASL, true)))
}

impl SecuritySettings {
    fn add(&mut self, key: &str, value: &str, variable: &str) {
        self.settings.push(EnvVarSetting::new(key, value, variable));
    }

    fn add_tls(&mut self, variables: &EnvVariables) -> Result<(), String> {
        self.add(
            "secureClientPort",
            value(variables, TLS_PORT)?.as_deref().unwrap_or(DEFAULT_TLS_PORT),
            TLS_PORT,
        );
        self.add_stores(variables, "ssl.", TLS_AUTH, STORES)
    }

    fn add_peer_tls(&mut self, variables: &EnvVariables) -> Result<(), String> {
        self.add("sslQuorum", "true", PEER_TLS);
        self.add_stores(variables, "ssl.quorum.", PEER_AUTH, PEER_STORES)
    }

    fn add_stores(
        &mut self,
        variables: &EnvVariables,
        family: &str,
        auth: &str,
        [key, key_password, trust, trust_password]: [&str; 4],
    ) -> Result<(), String> {
        let client_auth = value(variables, auth)?.unwrap_or_else(|| "need".to_owned());
        self.add(&format!("{family}clientAuth"), &client_auth, auth);

        let mut store = |name: &str, store, password| {
            let Some(path) = value(variables, store)? else { return Ok(false) };
            self.add(&format!("{family}{name}.location"), &path, store);
            let key = format!("{family}{name}.password");
            match file_or_text(variables, password) {
                Some(ValueSource::File(path)) => {
                    self.add(&format!("{key}Path"), &path.to_string_lossy(), password);
                }
                Some(ValueSource::Text(text)) => self.add(&key, text, password),
                None => {}
            }
            Ok::<bool, String>(true)
        };

        if !store("keyStore", key, key_password)? {
            let remedy = "set it to the file that contains the server's certificate and key";
            return Err(variable_error(key, "not set, but TLS requires it", remedy));
        }
        let needs_trust = auth == PEER_AUTH || !client_auth.eq_ignore_ascii_case("none");
        if !store("trustStore", trust, trust_password)? && needs_trust {
            let reason = "not set, but it is required to verify certificates";
            let alternative =
                if auth == TLS_AUTH { ", or set $ZOO_TLS_CLIENT_AUTH=none" } else { "" };
            let remedy =
                format!("set it to the file that contains the CA certificates{alternative}");
            return Err(variable_error(trust, reason, &remedy));
        }
        Ok(())
    }

    /// Replaces the key store and trust store passwords in `settings` with paths to password files.
    pub fn hide_passwords(&mut self, settings: &mut [EnvVarSetting], conf: &Path) {
        for setting in settings {
            if let Some((_, name)) = STORE_SECRETS.iter().find(|(key, _)| *key == setting.key) {
                let path = conf.join(name).display().to_string();
                self.secrets.push((name, std::mem::replace(&mut setting.value, path)));
                setting.key.push_str("Path");
            }
        }
    }

    fn add_sasl(&mut self, variables: &EnvVariables, conf: &Path) -> Result<(), String> {
        let users = users(variables, [USERS, PASSWORDS], "client")?;
        let lines = users.iter().map(|(name, password)| format!("{name}:{password}\n"));
        self.secrets.push((USERS_SECRET, lines.collect()));
        let provider = "org.apache.zookeeper.server.auth.SASLAuthenticationProvider";
        self.add("authProvider.1", provider, SASL);
        self.add("sasl.users", &conf.join(USERS_SECRET).to_string_lossy(), USERS);
        // Bitnami's image protects the root znode with ACLs after its first startup. Without those
        // ACLs, any client could change anything, so require all clients to authenticate instead.
        self.add("sessionRequireClientSASLAuth", "true", SASL);
        Ok(())
    }

    /// Configures SASL between servers, and makes it mandatory in both directions.
    fn add_quorum(&mut self, variables: &EnvVariables, conf: &Path) -> Result<(), String> {
        let required = |name, description: &str| {
            let remedy =
                format!("set it to {description} that this server uses to log in to its peers");
            value(variables, name)?.ok_or_else(|| variable_error(name, "not set", &remedy))
        };
        let user = required(OWN_USER, "the user")?;
        let password = required(OWN_PASSWORD, "the password")?;
        let others = users(variables, [QUORUM_USERS, QUORUM_PASSWORDS], "server")?;
        let mut passwords = vec![(OWN_PASSWORD, &password)];
        passwords.extend(others.iter().map(|(_, password)| (QUORUM_PASSWORDS, password)));
        for (name, password) in passwords {
            if password.contains("${") {
                let remedy = "choose a password without those characters";
                return Err(variable_error(name, "JAAS treats ${ as a property reference", remedy));
            }
        }

        let module = "org.apache.zookeeper.server.auth.DigestLoginModule required";
        let users = others.iter().map(|(name, password)| {
            format!("\n  {}={}", quoted(&format!("user_{name}")), quoted(password))
        });
        let user = quoted(&user);
        let password = quoted(&password);
        let jaas = format!(
            "QuorumServer {{\n  {module}{};\n}};\nQuorumLearner {{\n  {module}\n  \
             username={user}\n  password={password};\n}};\n",
            users.collect::<String>()
        );
        self.secrets.push((QUORUM_SECRET, jaas));

        let path = conf.join(QUORUM_SECRET).display().to_string();
        self.add("java.security.auth.login.config", &path, QUORUM);
        for key in [
            "quorum.auth.enableSasl",
            "quorum.auth.learnerRequireSasl",
            "quorum.auth.serverRequireSasl",
        ] {
            self.add(key, "true", QUORUM);
        }
        Ok(())
    }

    /// Writes the password files, after removing any from a previous startup.
    ///
    /// # Errors
    /// Fails if the directory is not writable.
    pub fn write(&self, conf: &Path) -> Result<(), String> {
        remove_password_files(conf)?;
        for (name, text) in &self.secrets {
            let path = conf.join(name);
            let written = write_with_mode(&path, 0o600, |file| file.write_all(text.as_bytes()));
            written.map_err(|error| path_error(&path, "ZOO_DATA_DIR", &io_error(error)))?;
        }
        Ok(())
    }
}

/// Removes the password files.
///
/// # Errors
/// Fails if an existing file cannot be removed.
pub fn remove_password_files(conf: &Path) -> Result<(), String> {
    let names = STORE_SECRETS.iter().map(|(_, name)| *name).chain([USERS_SECRET, QUORUM_SECRET]);
    for path in names.map(|name| conf.join(name)) {
        if let Err(error) = fs::remove_file(&path)
            && error.kind() != ErrorKind::NotFound
        {
            return Err(path_error(&path, "ZOO_DATA_DIR", &error));
        }
    }
    Ok(())
}

/// The source of a variable's value.
enum ValueSource<'a> {
    /// The file named by the variable's `_FILE` form, which takes precedence as in Bitnami's image.
    File(PathBuf),
    Text(&'a str),
}

fn file_or_text<'a>(variables: &'a EnvVariables, name: &str) -> Option<ValueSource<'a>> {
    let get = |name: &str| variables.get(name).map(String::as_str).filter(|text| !text.is_empty());
    let file =
        get(&format!("{name}_FILE")).map(|path| ValueSource::File(PathBuf::from(path.trim())));
    file.or_else(|| get(name).map(ValueSource::Text))
}

/// Pairs the users and passwords from two variables, whose entries are separated by commas,
/// semicolons or whitespace. `role` is "client" or "server", and appears in error messages.
fn users(
    variables: &EnvVariables,
    [users_variable, passwords_variable]: [&str; 2],
    role: &str,
) -> Result<Vec<(String, String)>, String> {
    let list = |name| -> Result<Vec<String>, String> {
        let text = value(variables, name)?.unwrap_or_default();
        let words = text.split(|c: char| c.is_whitespace() || [',', ';'].contains(&c));
        Ok(words.filter(|word| !word.is_empty()).map(str::to_owned).collect())
    };
    let users = list(users_variable)?;
    let passwords = list(passwords_variable)?;

    if users.is_empty() {
        let remedy =
            format!("set it to a comma-separated user list, and set ${passwords_variable}");
        let reason = format!("not set, so no {role} could authenticate");
        return Err(variable_error(users_variable, &reason, &remedy));
    }
    if users.len() != passwords.len() {
        let reason = format!("{} passwords for {} users", passwords.len(), users.len());
        let remedy = "provide one password per user, separated by commas, semicolons or spaces";
        return Err(variable_error(passwords_variable, &reason, remedy));
    }
    if let Some(invalid) = users.iter().find(|name| name.contains(':') || name.starts_with('#')) {
        let remedy = "remove any colon or leading #";
        return Err(variable_error(
            users_variable,
            &format!("{invalid} cannot be a user name"),
            remedy,
        ));
    }
    Ok(users.into_iter().zip(passwords).collect())
}

/// Quotes a word for a JAAS file.
fn quoted(word: &str) -> String {
    format!("\"{}\"", word.replace('\\', "\\\\").replace('"', "\\\""))
}

/// Returns the trimmed value of a variable or its `_FILE` form, or `None` if it is unset or empty.
pub fn value(variables: &EnvVariables, name: &str) -> Result<Option<String>, String> {
    let text = match file_or_text(variables, name) {
        None => return Ok(None),
        Some(ValueSource::Text(text)) => text.to_owned(),
        Some(ValueSource::File(path)) => zk_config::text::read(&path).map_err(|error| {
            let variable = format!("{name}_FILE={}", path.display());
            variable_error(&variable, &error.to_string(), "check the file and its permissions")
        })?,
    };
    Ok(Some(text.trim().to_owned()).filter(|text| !text.is_empty()))
}

/// Returns whether a switch is on. An unrecognized value is an error, so that a typo cannot disable
/// a security feature.
pub fn is_on(variables: &EnvVariables, name: &str) -> Result<bool, String> {
    let text = value(variables, name)?.unwrap_or_default();
    parse_switch(&text).ok_or_else(|| {
        variable_error(&format!("{name}={text}"), "not a boolean", "set it to yes or no")
    })
}

/// Parses the value of a switch. An empty value means off.
pub fn parse_switch(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "yes" | "true" | "1" | "on" => Some(true),
        "no" | "false" | "0" | "off" | "" => Some(false),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn variables(given: &[(&str, &str)]) -> EnvVariables {
        given.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    fn generated_lines(given: &[(&str, &str)]) -> Result<Vec<String>, String> {
        let mut secure = from_variables(&variables(given), Path::new("/d/conf"))?;
        let mut settings = std::mem::take(&mut secure.settings);
        secure.hide_passwords(&mut settings, Path::new("/d/conf"));
        Ok(settings.iter().map(|setting| format!("{}={}", setting.key, setting.value)).collect())
    }

    #[test]
    fn tls_variables_become_tls_settings() {
        let stores = [(TLS, "true"), (KEY_STORE, "/k.jks"), (TRUST_STORE, "/t.jks")];
        let text = ["secureClientPort=3181", "ssl.clientAuth=need"];
        let paths = ["ssl.keyStore.location=/k.jks", "ssl.trustStore.location=/t.jks"];
        assert_eq!(generated_lines(&stores).unwrap(), [text, paths].concat());
        let more = [
            (TLS_PORT, "2281"),
            (TLS_AUTH, "none"),
            (KEY_PASSWORD, "hidden"),
            ("ZOO_TLS_CLIENT_TRUSTSTORE_PASSWORD_FILE", "/run/secrets/t"),
        ];
        let lines = generated_lines(&[&stores[..], &more].concat()).unwrap();
        assert_eq!(lines[..2], ["secureClientPort=2281", "ssl.clientAuth=none"]);
        assert_eq!(lines[3], "ssl.keyStore.passwordPath=/d/conf/tls-keystore-password");
        assert_eq!(lines[5], "ssl.trustStore.passwordPath=/run/secrets/t");
        assert!(
            generated_lines(&[stores[0], stores[1], more[1]]).is_ok(),
            "no client shows a certificate"
        );
        let [key, password, trust, _] = PEER_STORES;
        let between = [(PEER_TLS, "yes"), (key, "/k"), (password, "hidden"), (trust, "/t")];
        let expected = "sslQuorum=true ssl.quorum.clientAuth=need ssl.quorum.keyStore.location=/k \
            ssl.quorum.keyStore.passwordPath=/d/conf/quorum-keystore-password \
            ssl.quorum.trustStore.location=/t";
        assert_eq!(generated_lines(&between).unwrap().join(" "), expected);
    }

    #[test]
    fn incomplete_or_invalid_security_variables_are_refused() {
        let on = (SASL, "yes");
        let users = (USERS, "ann,bob");
        for (given, prefix) in [
            (vec![(TLS, "yes")], "$ZOO_TLS_CLIENT_KEYSTORE_FILE: not set, but TLS requires it; "),
            (vec![(TLS, "yes"), (KEY_STORE, "/k")], "$ZOO_TLS_CLIENT_TRUSTSTORE_FILE: not set"),
            (vec![(TLS, "ture")], "$ZOO_TLS_CLIENT_ENABLE=ture: not a boolean; "),
            (vec![on], "$ZOO_SERVER_USERS: not set, "),
            (vec![on, users, (PASSWORDS, "hidden")], "$ZOO_SERVER_PASSWORDS: 1 passwords for 2 "),
            (vec![on, (USERS, "a:b"), (PASSWORDS, "hidden")], "$ZOO_SERVER_USERS: a:b cannot be"),
            (
                vec![on, users, ("ZOO_SERVER_PASSWORDS_FILE", "/none")],
                "$ZOO_SERVER_PASSWORDS_FILE=/none: No such file or directory",
            ),
        ] {
            let error = generated_lines(&given).unwrap_err();
            assert!(error.starts_with(prefix) && !error.contains("hidden"), "{given:?}: {error}");
        }
        let off = from_variables(&variables(&[users, (SASL, "no")]), Path::new("/d")).unwrap();
        assert!(off.settings.is_empty());
        assert_eq!(
            off.warnings,
            ["$ZOO_SERVER_USERS has no effect: $ZOO_ENABLE_AUTH is not set to `yes`"]
        );
    }

    #[test]
    fn only_the_servers_user_can_read_the_password_file() {
        let temp = tempfile::tempdir().unwrap();
        let conf = temp.path();
        let file = conf.join("given").display().to_string();
        fs::write(&file, "one;two\n").unwrap();
        let given = [(SASL, "yes"), (USERS, "ann, bob"), ("ZOO_SERVER_PASSWORDS_FILE", &file)];
        let secure = from_variables(&variables(&given), conf).unwrap();
        let kept = conf.join(USERS_SECRET);
        // A file left by an earlier startup may be readable by other users.
        fs::write(&kept, "old").unwrap();
        secure.write(conf).unwrap();
        assert_eq!(fs::read_to_string(&kept).unwrap(), "ann:one\nbob:two\n");
        assert_eq!(fs::metadata(&kept).unwrap().permissions().mode() & 0o777, 0o600);
        SecuritySettings::default().write(conf).unwrap();
        assert!(!kept.exists());
    }

    #[test]
    fn quorum_sasl_variables_produce_a_jaas_file() {
        let given = [
            (QUORUM, "yes"),
            (OWN_USER, "zk"),
            (OWN_PASSWORD, "hid\"den"),
            (QUORUM_USERS, "zk,old"),
            (QUORUM_PASSWORDS, "hid\"den other"),
        ];
        let secure = from_variables(&variables(&given), Path::new("/d/conf")).unwrap();
        let [(QUORUM_SECRET, jaas)] = &secure.secrets[..] else { panic!("one file") };
        let file = zk_secure::sasl::jaas::parse(jaas, &|_| None).unwrap();
        assert_eq!(file.warnings, [""; 0]);
        let option = |section, key| file.section(section).unwrap().option(key).map(str::to_owned);
        assert_eq!(option("QuorumServer", "user_zk").as_deref(), Some("hid\"den"));
        assert_eq!(option("QuorumServer", "user_old").as_deref(), Some("other"));
        assert_eq!(option("QuorumLearner", "username").as_deref(), Some("zk"));
        assert_eq!(option("QuorumLearner", "password").as_deref(), Some("hid\"den"));
        let lines = generated_lines(&given).unwrap();
        assert_eq!(lines[0], "java.security.auth.login.config=/d/conf/quorum-jaas");
        assert_eq!(lines[3], "quorum.auth.serverRequireSasl=true");
        for (without, prefix) in [
            (1, "$ZOO_QUORUM_LEARNER_USER: not set; "),
            (2, "$ZOO_QUORUM_LEARNER_PASSWORD: not set; "),
            (3, "$ZOO_QUORUM_SERVER_USERS: not set, so no server could authenticate; "),
            (4, "$ZOO_QUORUM_SERVER_PASSWORDS: 0 passwords for 2 users; "),
        ] {
            let mut given = given.to_vec();
            given.remove(without);
            let error = generated_lines(&given).unwrap_err();
            assert!(error.starts_with(prefix) && !error.contains("hid"), "{error}");
        }
    }

    #[test]
    fn security_variables_are_recognized_by_name() {
        for name in [TLS, KEY_STORE, "ZOO_TLS_CLIENT_KEYSTORE_FILE_FILE", "ZOO_ENABLE_AUTH_FILE"] {
            assert!(handles_variable(name), "{name}");
        }
        for name in ["ZOO_TLS_CLIENT_KEYSTORE", "ZOO_FILE"] {
            assert!(!handles_variable(name), "{name}");
        }
    }

    #[test]
    fn every_store_password_has_a_file() {
        let names = zk_config::keys::all().map(|key| key.name);
        let passwords: Vec<_> = names.filter(|name| name.ends_with("Store.password")).collect();
        assert_eq!(passwords, STORE_SECRETS.map(|(key, _)| key));
    }
}
