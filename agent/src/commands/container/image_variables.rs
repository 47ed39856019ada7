//! Maps the environment variables of the official, Bitnami and Confluent images to `zoo.cfg` keys.
//!
//! Some keys have dedicated variables. Any key can also follow the prefix `ZOO_CFG_` or
//! `ZOOKEEPER_`, ignoring case and underscores. A variable with one of these prefixes is never
//! ignored without a warning.

use std::path::Path;

use super::conflict_error;
use super::secure::{self, is_on, value};
use super::variables::is_service_link;
use super::{EnvVarSetting, EnvVariables, membership_file, servers};
use crate::settings::keys::{self, SettingRiskArea, key_from_option};
use crate::settings::unknown_keys::is_member_address;

const CONFLUENT_PREFIX: &str = "ZOOKEEPER_";
const BITNAMI_PREFIX: &str = "ZOO_CFG_";
/// This key must not be ignored, because that would discard a reconfigured membership.
const RECONFIG: &str = "reconfigEnabled";
const JAAS_FILE: &str = "java.security.auth.login.config";
/// The variables that contain Java options in Confluent's image.
pub const JAVA_OPTIONS: [&str; 2] = ["KAFKA_OPTS", "EXTRA_ARGS"];

/// The official image's variables for individual keys. They override other images' variables.
const OFFICIAL_KEYS: [(&str, &str); 10] = [
    ("ZOO_TICK_TIME", "tickTime"),
    ("ZOO_INIT_LIMIT", "initLimit"),
    ("ZOO_SYNC_LIMIT", "syncLimit"),
    ("ZOO_MAX_CLIENT_CNXNS", "maxClientCnxns"),
    ("ZOO_STANDALONE_ENABLED", "standaloneEnabled"),
    ("ZOO_AUTOPURGE_SNAPRETAINCOUNT", "autopurge.snapRetainCount"),
    ("ZOO_AUTOPURGE_PURGEINTERVAL", "autopurge.purgeInterval"),
    ("ZOO_ADMINSERVER_ENABLED", "admin.enableServer"),
    ("ZOO_4LW_COMMANDS_WHITELIST", "4lw.commands.whitelist"),
    ("ZOO_PORT", "clientPort"),
];

/// Bitnami's variables for individual keys.
const BITNAMI_KEYS: [(&str, &str); 10] = [
    ("ZOO_PORT_NUMBER", "clientPort"),
    ("ZOO_ADMIN_SERVER_PORT_NUMBER", "admin.serverPort"),
    ("ZOO_PROMETHEUS_METRICS_PORT_NUMBER", "metricsProvider.httpPort"),
    ("ZOO_PEER_TYPE", "peerType"),
    ("ZOO_MAX_CNXNS", "maxCnxns"),
    ("ZOO_MAX_SESSION_TIMEOUT", "maxSessionTimeout"),
    ("ZOO_AUTOPURGE_INTERVAL", "autopurge.purgeInterval"),
    ("ZOO_AUTOPURGE_RETAIN_COUNT", "autopurge.snapRetainCount"),
    ("ZOO_SNAPCOUNT", "snapCount"),
    ("ZOO_LOG_LEVEL", "agent.logLevel"),
];

/// Bitnami's boolean variables, each with its key and the values for `yes` and `no`.
const SWITCHES: [(&str, &str, [&str; 2]); 4] = [
    ("ZOO_ENABLE_ADMIN_SERVER", "admin.enableServer", ["true", "false"]),
    ("ZOO_RECONFIG_ENABLED", "reconfigEnabled", ["true", "false"]),
    ("ZOO_LISTEN_ALLIPS_ENABLED", "quorumListenOnAllIPs", ["true", "false"]),
    (
        "ZOO_ENABLE_PROMETHEUS_METRICS",
        "metricsProvider.className",
        ["PrometheusMetricsProvider", "DefaultMetricsProvider"],
    ),
];

/// The variables that need special handling, each with its Confluent alias.
const ALIASES: [(&str, &str); 4] = [
    ("ZOO_SERVERS", "ZOOKEEPER_SERVERS"),
    ("ZOO_SERVER_ID", "ZOOKEEPER_SERVER_ID"),
    ("ZOO_DATA_DIR", "ZOOKEEPER_DATA_DIR"),
    ("ZOO_DATA_LOG_DIR", "ZOOKEEPER_DATA_LOG_DIR"),
];

/// Confluent's semicolon-separated lists, each with the prefix of the keys that it expands to.
const LISTS: [(&str, &str); 2] = [("ZOOKEEPER_GROUPS", "group"), ("ZOOKEEPER_WEIGHTS", "weight")];

/// Variables that are read elsewhere or apply only to a Java server.
const OTHERS: [&str; 5] =
    ["ZOO_MY_ID", "ZOO_CFG_EXTRA", "ZOO_CONF_DIR", "ZOO_LOG_DIR", "ZOO_LOG4J_PROP"];

/// Each key with its default in the official image and in Confluent's image. The images' purge
/// defaults are deliberately omitted in favor of zk-agent's own.
const DEFAULTS: [(&str, &str, &str); 5] = [
    ("tickTime", "2000", "3000"),
    ("initLimit", "5", "10"),
    ("syncLimit", "2", "5"),
    ("maxClientCnxns", "60", "60"),
    ("standaloneEnabled", "true", "true"),
];

/// A word of `ZOO_CFG_EXTRA`, which becomes a line of the generated file.
#[derive(Debug)]
pub struct ExtraEntry {
    pub line: String,
    pub key: String,
    /// The text after the first equals sign, if there is one.
    pub value: Option<String>,
}

impl ExtraEntry {
    fn parse(line: &str) -> ExtraEntry {
        let (key, value) = line.split_once('=').unzip();
        ExtraEntry {
            line: line.to_owned(),
            key: key.unwrap_or(line).to_owned(),
            value: value.map(str::to_owned),
        }
    }
}

/// The settings that the environment variables request.
#[derive(Debug, Default)]
pub struct EnvironmentSettings {
    /// All variables, with the members and the server ID under their `ZOO_` names.
    pub variables: EnvVariables,
    pub settings: Vec<EnvVarSetting>,
    /// The entries of `ZOO_CFG_EXTRA`, which take precedence over `settings`.
    pub extra: Vec<ExtraEntry>,
    /// The Confluent Java options that are ignored because no other Confluent variable is set.
    pub unused: Vec<EnvVarSetting>,
    /// The names and values of the variables that have a known prefix but are not recognized.
    pub unknown: Vec<(String, String)>,
    /// The error for an invalid `ZOO_ENABLE_ADMIN_SERVER`. It is fatal only if the port would open.
    pub admin_switch_error: Option<String>,
    /// Settings that the server has rejected, which are left out.
    rejected: Vec<EnvVarSetting>,
    /// Warnings for the operator.
    pub warnings: Vec<String>,
    /// Whether a Confluent variable is in effect, which selects that image's defaults.
    pub is_confluent: bool,
}

impl EnvironmentSettings {
    /// Parses the variables, except those handled by the `secure` and `directories` modules, and
    /// skips the `rejected` settings.
    ///
    /// # Errors
    /// Fails if an essential variable is invalid or contradicts another variable.
    pub fn from_variables(
        given: &EnvVariables,
        rejected: &[EnvVarSetting],
    ) -> Result<EnvironmentSettings, String> {
        let mut variables = given.clone();
        variables.retain(|name, value| !value.trim().is_empty() && !is_service_link(name, value));
        let extra = variables.get("ZOO_CFG_EXTRA").map_or("", String::as_str);
        let mut requested = EnvironmentSettings {
            extra: extra.split_whitespace().map(ExtraEntry::parse).collect(),
            variables: variables.clone(),
            rejected: rejected.to_vec(),
            ..EnvironmentSettings::default()
        };

        for (name, key) in OFFICIAL_KEYS.into_iter().chain(BITNAMI_KEYS) {
            if let Some(value) = requested.optional_value(name) {
                let value = if name == "ZOO_LOG_LEVEL" { log_level(&value) } else { &value };
                requested.set(key, value, name)?;
            }
        }
        for (name, key, [yes, no]) in SWITCHES {
            match is_on(&variables, name) {
                Ok(_) if value(&variables, name)?.is_none() => {}
                Ok(is_on) => requested.set(key, if is_on { yes } else { no }, name)?,
                Err(refusal) if key == RECONFIG => return Err(refusal),
                Err(refusal) => {
                    requested.warnings.push(format!("ignoring {refusal}"));
                    if key == "admin.enableServer" {
                        requested.admin_switch_error = Some(refusal);
                    }
                }
            }
        }

        requested.take_members()?;
        requested.take_id()?;
        for (official, confluent) in ALIASES {
            if let Ok(Some(theirs)) = value(&requested.variables, confluent) {
                requested.is_confluent |=
                    value(&requested.variables, official)?.is_none_or(|own| own == theirs);
            }
        }
        for (name, value) in
            variables.iter().filter(|(name, _)| has_image_prefix(name) && !is_dedicated(name))
        {
            requested.take_generic(name, value.trim())?;
        }

        // Java uses the last occurrence of an option, so process them in reverse order.
        for (name, options) in
            JAVA_OPTIONS.iter().rev().filter_map(|name| variables.get_key_value(*name))
        {
            if requested.is_confluent {
                requested.take_options(name, options);
            } else {
                let warning = format!("${name} has no effect without ${CONFLUENT_PREFIX}*");
                requested.warnings.push(warning);
                for option in &keys::JavaOptions::of_variable(name, options).properties {
                    requested.unused.push(EnvVarSetting::new(option.key(), &option.value, name));
                }
            }
        }
        Ok(requested)
    }

    /// Returns the value that the variables assign to `key`.
    pub fn value_of(&self, key: &str) -> Option<&str> {
        self.settings
            .iter()
            .find(|setting| setting.key == key)
            .map(|setting| setting.value.as_str())
    }

    /// Returns the last value that `ZOO_CFG_EXTRA` assigns to `key`.
    pub fn extra_value(&self, key: &str) -> Option<&str> {
        self.extra
            .iter()
            .rev()
            .filter(|entry| entry.key == key)
            .find_map(|entry| entry.value.as_deref())
    }

    /// Returns the `server.N` lines in `ZOO_CFG_EXTRA`.
    pub fn extra_members(&self) -> Vec<&str> {
        let lines = self.extra.iter().map(|entry| entry.line.as_str());
        lines.filter(|line| line.starts_with("server.")).collect()
    }

    /// Returns whether the variables list at least one server.
    pub fn has_members(&self) -> bool {
        self.variables.contains_key("ZOO_SERVERS") || !self.extra_members().is_empty()
    }

    /// Returns the defaults of the image whose variables are in use.
    pub fn defaults(&self) -> impl Iterator<Item = (&'static str, &'static str)> + use<> {
        let is_confluent = self.is_confluent;
        DEFAULTS.into_iter().map(move |(key, official, confluent)| {
            (key, if is_confluent { confluent } else { official })
        })
    }

    /// Warns that a variable is ignored.
    pub fn warn_ignored(&mut self, variable: &str, reason: &str) {
        self.warnings.push(format!("${variable} has no effect: {reason}"));
    }

    /// Adds a setting from the `secure` module, which takes precedence over the generic variables.
    ///
    /// # Errors
    /// Fails if the overridden variable requests stricter client authentication.
    pub fn override_with(&mut self, setting: &EnvVarSetting) -> Result<(), String> {
        if let Some(index) = self.settings.iter().position(|other| other.key == setting.key) {
            let other = self.settings.remove(index);
            check_client_auth(setting, &other)?;
            if other.value != setting.value {
                let EnvVarSetting { key, variable, .. } = setting;
                self.warnings.push(format!(
                    "${variable} overrides the {key} setting in ${}",
                    other.variable
                ));
            }
        }
        self.settings.push(setting.clone());
        Ok(())
    }

    /// Returns the `key` setting that came from `variable`, if the server can start without it.
    pub fn dispensable(&self, variable: &str, key: &str) -> Option<EnvVarSetting> {
        let is_strict = OFFICIAL_KEYS.iter().any(|(name, _)| *name == variable)
            || secure::handles_variable(variable);
        let setting = self
            .settings
            .iter()
            .find(|setting| setting.key == key && setting.variable == variable)?;
        // Without its JAAS file, the server would run without SASL.
        let is_required = is_strict || key == JAAS_FILE || is_indispensable(key, &setting.value);
        if is_required || self.rejected.contains(setting) {
            return None;
        }
        Some(setting.clone())
    }

    /// Adds a setting. If an earlier variable has set the key, the earlier value applies.
    fn set(&mut self, key: &str, value: &str, variable: &str) -> Result<(), String> {
        let setting = EnvVarSetting::new(key, value, variable);
        if self.rejected.contains(&setting) {
            return Ok(());
        }
        match self.settings.iter().find(|other| other.key == key) {
            None => self.settings.push(setting),
            Some(other) if other.value == value => {}
            Some(other) => {
                check_client_auth(other, &setting)?;
                let reason = format!("${} sets {key} to a different value", other.variable);
                if is_indispensable(key, value) {
                    return Err(conflict_error(variable, &reason));
                }
                self.warn_ignored(variable, &reason);
                return Ok(());
            }
        }
        self.is_confluent |= variable.starts_with(CONFLUENT_PREFIX)
            && LISTS.iter().all(|(name, _)| *name != variable);
        Ok(())
    }

    /// Returns the value of a variable, and only warns if its `_FILE` form cannot be read.
    fn optional_value(&mut self, name: &str) -> Option<String> {
        value(&self.variables, name).unwrap_or_else(|refusal| {
            self.warnings.push(format!("ignoring {refusal}"));
            self.variables.remove(&format!("{name}_FILE"));
            self.variables.get(name).map(|value| value.trim().to_owned())
        })
    }

    /// Reads the server list. `ZOOKEEPER_SERVERS` is used only if it looks like a membership,
    /// because applications also use it for their connection string.
    fn take_members(&mut self) -> Result<(), String> {
        const ALIAS: &str = "ZOOKEEPER_SERVERS";
        let is_member_list = |text: &str| {
            membership_file::file(text).is_some()
                || servers::lines(text).is_ok()
                || text.split([' ', ',', ';']).any(is_member_address)
        };
        let members = match value(&self.variables, "ZOO_SERVERS")? {
            Some(own) => {
                if self.optional_value(ALIAS).is_some_and(|other| other != own) {
                    self.warn_ignored(ALIAS, "$ZOO_SERVERS takes precedence");
                }
                Some(own)
            }
            None => match value(&self.variables, ALIAS)? {
                Some(other) if !is_member_list(&other) => {
                    self.discard(ALIAS, "the value does not list members as host:2888:3888");
                    self.unknown.push((ALIAS.to_owned(), other));
                    None
                }
                other => other,
            },
        };
        if let Some(list) = members {
            self.variables.insert("ZOO_SERVERS".to_owned(), list);
        }
        Ok(())
    }

    fn take_id(&mut self) -> Result<(), String> {
        const ALIAS: &str = "ZOOKEEPER_SERVER_ID";
        let mut id = value(&self.variables, "ZOO_SERVER_ID")?;
        if let Some(other) = value(&self.variables, ALIAS)? {
            let own = id.as_ref().or(self.variables.get("ZOO_MY_ID"));
            if own.is_some_and(|own| own.trim().parse::<i64>() != other.parse()) {
                self.discard(ALIAS, "$ZOO_MY_ID or $ZOO_SERVER_ID sets a different ID");
            } else {
                id = Some(other);
            }
        }
        if let Some(id) = id {
            self.variables.insert("ZOO_SERVER_ID".to_owned(), id);
        }
        Ok(())
    }

    fn discard(&mut self, variable: &str, reason: &str) {
        self.variables.retain(|name, _| name.strip_suffix("_FILE").unwrap_or(name) != variable);
        self.warn_ignored(variable, reason);
    }

    /// Reads a generic variable, whose key is derived from its name.
    fn take_generic(&mut self, name: &str, value: &str) -> Result<(), String> {
        if let Some((_, key)) = LISTS.iter().find(|(list, _)| *list == name) {
            for (number, entry) in (1..).zip(value.split(';')) {
                self.set(&format!("{key}.{number}"), entry.trim(), name)?;
            }
            return Ok(());
        }

        let rest = name.strip_prefix(CONFLUENT_PREFIX).or(name.strip_prefix(BITNAMI_PREFIX));
        // Generic variables cannot set members or directories, which are needed earlier.
        let is_data = |key: &str| {
            keys::find(key).is_some_and(|key| key.decides == Some(SettingRiskArea::Data))
        };
        let key = rest.and_then(key_of).filter(|key| !key.starts_with("server.") && !is_data(key));
        if let Some(key) = key {
            return self.set(&key, value, name);
        }
        self.warn_ignored(name, "there is no such variable");
        self.unknown.push((name.to_owned(), value.to_owned()));
        Ok(())
    }

    /// Reads `-Dname=value` options. As in ZooKeeper, ordinary settings take precedence over them.
    fn take_options(&mut self, variable: &str, options: &str) {
        for keys::JavaOption { name, value, .. } in
            keys::JavaOptions::of_variable(variable, options).properties.iter().rev()
        {
            let key = key_from_option(name);
            let setting = EnvVarSetting::new(key, value, variable);
            if keys::find(key).is_none() {
                self.warnings
                    .push(format!("${variable}: -D{name} has no effect: there is no such key"));
            } else if self.value_of(key).is_none() && !self.rejected.contains(&setting) {
                self.settings.push(setting);
            }
        }
    }
}

/// Refuses to replace a `clientAuth` setting with a weaker one.
fn check_client_auth(applied: &EnvVarSetting, ignored: &EnvVarSetting) -> Result<(), String> {
    let strictness = |value: &str| {
        ["none", "want", "need"].iter().position(|level| level.eq_ignore_ascii_case(value))
    };
    if applied.key.ends_with(".clientAuth")
        && strictness(&ignored.value) > strictness(&applied.value)
    {
        let reason = format!("${} gives {} a stricter value", ignored.variable, ignored.key);
        return Err(conflict_error(&applied.variable, &reason));
    }
    Ok(())
}

fn is_indispensable(key: &str, value: &str) -> bool {
    key == RECONFIG || keys::is_essential(key, value)
}

/// Translates the level names of Java's logging libraries.
fn log_level(level: &str) -> &str {
    match &*level.to_ascii_uppercase() {
        "FATAL" | "SEVERE" => "error",
        "WARNING" => "warn",
        "ALL" => "trace",
        _ => level,
    }
}

fn has_image_prefix(name: &str) -> bool {
    name.starts_with("ZOO_") || name.starts_with(CONFLUENT_PREFIX)
}

/// Returns whether `name` is a dedicated variable or the `_FILE` form of one.
fn is_dedicated(name: &str) -> bool {
    let plain = name.strip_suffix("_FILE").unwrap_or(name);
    OFFICIAL_KEYS.iter().chain(&BITNAMI_KEYS).any(|(variable, _)| *variable == plain)
        || SWITCHES.iter().any(|(variable, ..)| *variable == plain)
        || ALIASES.iter().any(|(variable, alias)| *variable == plain || *alias == plain)
        || OTHERS.contains(&name)
        || secure::handles_variable(name)
}

/// Normalizes the name of a key or variable for comparison.
pub fn normalize_name(name: &str) -> String {
    name.replace(['_', '.', '-'], "").to_ascii_uppercase()
}

/// Returns the key that corresponds to a variable name without its prefix.
fn key_of(rest: &str) -> Option<String> {
    // Confluent's image misspells OCSP as OCPS.
    let normalized = normalize_name(rest).replace("OCPS", "OCSP");
    let mut exact_keys = keys::all().filter(|key| key.prefix().is_none());
    let exact = exact_keys.find(|key| normalize_name(key.name) == normalized);
    exact.map(|key| key.name.to_owned()).or_else(|| {
        // For example, `AUTH_PROVIDER_SASL` becomes `authProvider.sasl`.
        let (family, last) = rest.rsplit_once('_')?;
        let is_family = |prefix: &&str| normalize_name(prefix) == normalize_name(family);
        let prefix =
            keys::all().filter_map(|key| key.prefix()).find(is_family)?.trim_end_matches('.');
        // Other families need a numeric suffix, so `SERVER_PORT` and `SUPER_USER_NAME` do not
        // match.
        let allows_any_suffix = ["authProvider", "metricsProvider"].contains(&prefix);
        (allows_any_suffix || last.parse::<u32>().is_ok())
            .then(|| format!("{prefix}.{}", last.to_ascii_lowercase()))
    })
}

/// Returns a warning for each variable that a mounted file overrides.
pub fn overridden_variable_warnings(given: &EnvVariables, file: &Path) -> Vec<String> {
    const STILL_APPLIED: [&str; 4] =
        ["ZOO_SERVER_ID", "ZOOKEEPER_SERVER_ID", "ZOO_MY_ID", "ZOO_CONF_DIR"];
    let is_overridden = |(name, value): &(&String, &String)| {
        let is_given = !value.trim().is_empty() && !is_service_link(name, value);
        is_given
            && (has_image_prefix(name) || JAVA_OPTIONS.contains(&name.as_str()))
            && !STILL_APPLIED.contains(&name.as_str())
    };
    let warning = |(name, _)| format!("${name} has no effect: {} is used instead", file.display());
    given.iter().filter(is_overridden).map(warning).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::keys::SupportLevel;

    fn requested(given: &str) -> Result<EnvironmentSettings, String> {
        let pairs = given.split('|').filter_map(|pair| pair.trim().split_once('='));
        EnvironmentSettings::from_variables(
            &pairs.map(|(name, value)| (name.into(), value.into())).collect(),
            &[],
        )
    }

    fn lines(given: &str) -> Vec<String> {
        let settings = requested(given).unwrap().settings.into_iter();
        settings.map(|setting| format!("{}={}", setting.key, setting.value)).collect()
    }

    /// Goal: every key can be set with either prefix, and no two keys share a variable name.
    #[test]
    fn every_key_has_a_variable() {
        let is_plain = |key: &keys::SettingKey| {
            key.prefix().is_none() && key.decides != Some(SettingRiskArea::Data)
        };
        for key in keys::all().filter(is_plain) {
            let [theirs, capitals] = [key.name.to_owned(), key.name.to_ascii_uppercase()]
                .map(|name| name.replace(['.', '-'], "_"));
            for name in
                [format!("{BITNAMI_PREFIX}{theirs}"), format!("{CONFLUENT_PREFIX}{capitals}")]
            {
                assert_eq!(lines(&format!("{name}=7")), [format!("{}=7", key.name)]);
            }
        }
        for key in OFFICIAL_KEYS
            .iter()
            .chain(&BITNAMI_KEYS)
            .map(|(_, key)| *key)
            .chain(SWITCHES.map(|(_, key, _)| key))
        {
            assert_eq!(
                keys::find(key).map(|key| key.support),
                Some(SupportLevel::Supported),
                "{key}"
            );
        }
    }

    #[test]
    fn variables_are_taken_or_named() {
        let given = "ZOOKEEPER_SERVER_ID=2 | ZOOKEEPER_GROUPS=1:2;3 | ZOOKEEPER_SSL_OCPS=false | \
            ZOOKEEPER_AUTH_PROVIDER_SASL=a.B | ZOO_RECONFIG_ENABLED=yes | ZOO_PORT_NUMBER=7 | \
            ZOOKEEPER_CLIENT_TCP_KEEP_ALIVE=true | ZOOKEEPER_LOG4J_ROOT_LOGLEVEL=WARN | \
            ZOOKEEPER_SECURE_PORT=tcp://10.0.0.1:2281 | ZOOKEEPER_TLS_SERVICE_HOST=10.0.0.1 | \
            ZOOKEEPER_TLS_PORT_2281_TCP_PROTO=tcp | ZOOKEEPER_SASL_ENABLED=FALSE | \
            KAFKA_OPTS=-Xmx1g -Dzookeeper.skipACL=no -Dzookeeper.skipACL=yes -DclientPort=8 -Da=b";
        let expected = "clientPort=7 reconfigEnabled=true authProvider.sasl=a.B \
            clientTcpKeepAlive=true group.1=1:2 group.2=3 ssl.ocsp=false skipACL=yes";
        assert_eq!(lines(given).join(" "), expected);
        let requested = requested(given).unwrap();
        assert_eq!(requested.variables["ZOO_SERVER_ID"], "2");
        let named: Vec<_> =
            requested.warnings.iter().flat_map(|warning| warning.split(" has").next()).collect();
        let expected =
            ["$ZOOKEEPER_LOG4J_ROOT_LOGLEVEL", "$ZOOKEEPER_SASL_ENABLED", "$KAFKA_OPTS: -Da"];
        assert_eq!(named, expected);
    }
}
