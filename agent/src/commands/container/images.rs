//! The variables that are keys of zoo.cfg, in the official image, Bitnami's and Confluent's.
//!
//! Some have names of their own. After `ZOO_CFG_` or `ZOOKEEPER_` any key of the table may follow, in any
//! case and with underscores anywhere. No variable with one of the prefixes is passed over in silence.

use std::path::Path;

use super::secure::{self, is_on, value};
use super::variables::{is_service_link, must_refuse};
use super::{Setting, Variables, refused};
use crate::settings::keys::{self, Decides};

const CONFLUENT: &str = "ZOOKEEPER_";
const BITNAMI: &str = "ZOO_CFG_";
/// Java's options in Confluent's image.
const OPTIONS: [&str; 2] = ["KAFKA_OPTS", "EXTRA_ARGS"];

/// Variables with the value of a key: the official image's, then Bitnami's.
const NAMED: [(&str, &str); 20] = [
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

/// Bitnami's switches: the key, and its values for yes and for no.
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

/// Variables that are no keys, each with another name that it may have.
const RENAMED: [(&str, &str); 4] = [
    ("ZOO_SERVERS", "ZOOKEEPER_SERVERS"),
    ("ZOO_SERVER_ID", "ZOOKEEPER_SERVER_ID"),
    ("ZOO_DATA_DIR", "ZOOKEEPER_DATA_DIR"),
    ("ZOO_DATA_LOG_DIR", "ZOOKEEPER_DATA_LOG_DIR"),
];

/// Confluent's lists, with semicolons between their entries, and the keys that they become.
const LISTS: [(&str, &str); 2] = [("ZOOKEEPER_GROUPS", "group"), ("ZOOKEEPER_WEIGHTS", "weight")];

/// Variables that are read elsewhere, or that only a Java server has a use for.
const OTHERS: [&str; 5] =
    ["ZOO_MY_ID", "ZOO_CFG_EXTRA", "ZOO_CONF_DIR", "ZOO_LOG_DIR", "ZOO_LOG4J_PROP"];

/// The images' defaults where they are not the server's: key, official image, Confluent's. Ours for
/// purging is better than theirs.
const DEFAULTS: [(&str, &str, &str); 5] = [
    ("tickTime", "2000", "3000"),
    ("initLimit", "5", "10"),
    ("syncLimit", "2", "5"),
    ("maxClientCnxns", "60", "60"),
    ("standaloneEnabled", "true", "true"),
];

/// Where other images keep their data.
pub const DATA_DIRS: [&str; 2] = ["/var/lib/zookeeper/data", "/bitnami/zookeeper/data"];

/// What the variables ask for.
#[derive(Debug, Default)]
pub struct Asked {
    /// All variables, those of [`RENAMED`] under their first names.
    pub variables: Variables,
    pub settings: Vec<Setting>,
    /// The options in Confluent's variables, where no other variable of that image is given.
    pub unused: Vec<Setting>,
    /// Warnings for the operator.
    pub remarks: Vec<String>,
    /// A variable of Confluent's image counts.
    pub is_confluent: bool,
}

impl Asked {
    /// Reads all but the variables of `secure`.
    ///
    /// # Errors
    /// For a variable that must not be ignored and is not understood, or that contradicts another.
    pub fn by(given: &Variables) -> Result<Asked, String> {
        let mut variables = given.clone();
        variables.retain(|name, value| !value.trim().is_empty() && !is_service_link(name, value));
        let mut asked = Asked { variables: variables.clone(), ..Asked::default() };
        for (name, key) in NAMED {
            value(&variables, name)?.map_or(Ok(()), |value| asked.set(key, &value, name))?;
        }
        for (name, key, [yes, no]) in SWITCHES {
            if value(&variables, name)?.is_some() {
                asked.set(key, if is_on(&variables, name)? { yes } else { no }, name)?;
            }
        }
        for (name, other) in RENAMED {
            asked.rename(name, other)?;
        }
        for (name, value) in variables.iter().filter(|(name, _)| is_ours(name) && !is_named(name)) {
            asked.take(name, value.trim())?;
        }
        // Of two options with one name, Java takes the last.
        for (name, options) in
            OPTIONS.iter().rev().filter_map(|name| variables.get_key_value(*name))
        {
            match asked.is_confluent {
                true => asked.take_options(name, options),
                false => {
                    asked.remarks.push(format!("${name} has no effect without ${CONFLUENT}*"));
                    asked.unused.extend(
                        keys::defined(options).map(|it| Setting::new(key_in(it.0), it.1, name)),
                    );
                }
            }
        }
        Ok(asked)
    }

    /// The value that a variable gives to a key.
    pub fn value_of(&self, key: &str) -> Option<&str> {
        self.settings.iter().find(|it| it.key == key).map(|it| it.value.as_str())
    }

    /// The defaults of the image whose variables these are.
    pub fn defaults(&self) -> impl Iterator<Item = (&'static str, &'static str)> + use<> {
        let is_confluent = self.is_confluent;
        DEFAULTS.into_iter().map(move |it| (it.0, if is_confluent { it.2 } else { it.1 }))
    }

    /// Adds a setting.
    ///
    /// # Errors
    /// If another variable gives the key another value.
    pub fn set(&mut self, key: &str, value: &str, variable: &str) -> Result<(), String> {
        match self.settings.iter().find(|it| it.key == key) {
            None => self.settings.push(Setting::new(key, value, variable)),
            Some(other) if other.value == value => {}
            Some(other) => {
                let reason = format!("${} gives {key} another value", other.variable);
                return Err(refused(variable, "", &reason, "leave one of them out"));
            }
        }
        Ok(())
    }

    fn rename(&mut self, name: &str, other: &str) -> Result<(), String> {
        let (own, theirs) = (value(&self.variables, name)?, value(&self.variables, other)?);
        self.is_confluent |= theirs.is_some();
        if let Some((own, theirs)) = own.as_ref().zip(theirs.as_ref()).filter(|(a, b)| a != b) {
            return Err(refused(
                other,
                theirs,
                &format!("${name} is {own}"),
                "leave one of them out",
            ));
        }
        self.variables.extend(own.or(theirs).map(|value| (name.to_owned(), value)));
        Ok(())
    }

    /// Takes a variable that has no name of its own.
    fn take(&mut self, name: &str, value: &str) -> Result<(), String> {
        if let Some((_, key)) = LISTS.iter().find(|(list, _)| *list == name) {
            let mut entries = (1..).zip(value.split(';'));
            return entries
                .try_for_each(|(at, it)| self.set(&format!("{key}.{at}"), it.trim(), name));
        }
        let rest = name.strip_prefix(CONFLUENT).or(name.strip_prefix(BITNAMI));
        // The list and the directories are needed before the settings are written.
        let is_data =
            |key: &str| keys::find(key).is_some_and(|it| it.decides == Some(Decides::Data));
        let key = rest.and_then(key_of).filter(|key| !key.starts_with("server.") && !is_data(key));
        if let Some(key) = key {
            self.is_confluent |= name.starts_with(CONFLUENT);
            return self.set(&key, value, name);
        }
        self.remarks.push(format!("${name} has no effect: there is no such variable"));
        must_refuse(name, value)
            .map_or(Ok(()), |(why, remedy)| Err(refused(name, "", &why, remedy)))
    }

    /// Takes `-Dname=value`. As in Apache's server, the file wins.
    fn take_options(&mut self, variable: &str, options: &str) {
        for (name, value) in keys::defined(options).rev() {
            let key = key_in(name);
            if keys::find(key).is_none() {
                self.remarks
                    .push(format!("${variable}: -D{name} has no effect: there is no such key"));
            } else if self.value_of(key).is_none() {
                self.settings.push(Setting::new(key, value, variable));
            }
        }
    }
}

/// The key that a Java option sets.
pub fn key_in(option: &str) -> &str {
    option.strip_prefix("zookeeper.").unwrap_or(option)
}

fn is_ours(name: &str) -> bool {
    name.starts_with("ZOO_") || name.starts_with(CONFLUENT)
}

/// Whether a variable has a name of its own, or names a file with the value of such a one.
fn is_named(name: &str) -> bool {
    let plain = name.strip_suffix("_FILE").unwrap_or(name);
    NAMED.iter().any(|it| it.0 == plain)
        || SWITCHES.iter().any(|it| it.0 == plain)
        || RENAMED.iter().any(|it| it.0 == plain || it.1 == plain)
        || OTHERS.contains(&name)
        || secure::knows(name)
}

/// The key that a variable names after its prefix.
fn key_of(rest: &str) -> Option<String> {
    let letters = |name: &str| name.replace(['_', '.', '-'], "").to_ascii_uppercase();
    // Confluent's image has the letters in this order.
    let wanted = letters(rest).replace("OCPS", "OCSP");
    let (of_one, of_several): (Vec<_>, Vec<_>) = keys::all().partition(|it| it.prefix().is_none());
    let exact =
        of_one.iter().find(|key| letters(key.name) == wanted).map(|key| key.name.to_owned());
    exact.or_else(|| {
        // `AUTH_PROVIDER_SASL` is `authProvider.sasl`.
        let (family, last) = rest.rsplit_once('_')?;
        let is_family = |key: &&keys::Key| letters(key.prefix().unwrap_or("")) == letters(family);
        let prefix = of_several.iter().find(is_family)?.prefix()?.trim_end_matches('.');
        // In `SERVER_PORT` or `SUPER_USER_NAME` the last word is no number of a member or a user.
        let is_free = ["authProvider", "metricsProvider"].contains(&prefix);
        (is_free || last.parse::<u32>().is_ok())
            .then(|| format!("{prefix}.{}", last.to_ascii_lowercase()))
    })
}

/// A warning for each variable that a mounted file overrides.
pub fn beside_a_file(given: &Variables, file: &Path) -> Vec<String> {
    const COUNT: [&str; 4] = ["ZOO_SERVER_ID", "ZOOKEEPER_SERVER_ID", "ZOO_MY_ID", "ZOO_CONF_DIR"];
    let is_lost = |(name, value): &(&String, &String)| {
        let is_given = !value.trim().is_empty() && !is_service_link(name, value);
        is_given
            && (is_ours(name) || OPTIONS.contains(&name.as_str()))
            && !COUNT.contains(&name.as_str())
    };
    let remark = |(name, _)| format!("${name} has no effect: {} is used instead", file.display());
    given.iter().filter(is_lost).map(remark).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::keys::Support;

    fn asked(given: &str) -> Result<Asked, String> {
        let pairs = given.split('|').filter_map(|pair| pair.trim().split_once('='));
        Asked::by(&pairs.map(|(name, value)| (name.into(), value.into())).collect())
    }

    fn lines(given: &str) -> Vec<String> {
        let settings = asked(given).unwrap().settings.into_iter();
        settings.map(|it| format!("{}={}", it.key, it.value)).collect()
    }

    /// Goal: each key of the table can be set by both prefixes, and no two share a name.
    #[test]
    fn every_key_has_a_variable() {
        let is_plain =
            |key: &keys::Key| key.prefix().is_none() && key.decides != Some(Decides::Data);
        for key in keys::all().filter(is_plain) {
            let [theirs, capitals] = [key.name.to_owned(), key.name.to_ascii_uppercase()]
                .map(|name| name.replace(['.', '-'], "_"));
            for name in [format!("{BITNAMI}{theirs}"), format!("{CONFLUENT}{capitals}")] {
                assert_eq!(lines(&format!("{name}=7")), [format!("{}=7", key.name)]);
            }
        }
        for key in NAMED.map(|it| it.1).into_iter().chain(SWITCHES.map(|it| it.1)) {
            assert_eq!(keys::find(key).map(|it| it.support), Some(Support::Honoured), "{key}");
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
        let wanted = "clientPort=7 reconfigEnabled=true authProvider.sasl=a.B \
            clientTcpKeepAlive=true group.1=1:2 group.2=3 ssl.ocsp=false skipACL=yes";
        assert_eq!(lines(given).join(" "), wanted);
        let asked = asked(given).unwrap();
        assert_eq!(asked.variables["ZOO_SERVER_ID"], "2");
        let named: Vec<_> = asked.remarks.iter().flat_map(|it| it.split(" has").next()).collect();
        let wanted =
            ["$ZOOKEEPER_LOG4J_ROOT_LOGLEVEL", "$ZOOKEEPER_SASL_ENABLED", "$KAFKA_OPTS: -Da"];
        assert_eq!(named, wanted);
    }

    #[test]
    fn what_concerns_members_or_protection_stops_the_start() {
        for (given, named) in [
            ("ZOOKEEPER_SSL_KEYSTORE_PASWORD=hidden", "$ZOOKEEPER_SSL_KEYSTORE_PASWORD: "),
            ("ZOOKEEPER_KERBEROS_SERVICE_PRINCIPAL=a", "$ZOOKEEPER_KERBEROS_SERVICE_PRINCIPAL: "),
            ("ZOOKEEPER_SASL_ENABLED=true", "$ZOOKEEPER_SASL_ENABLED: "),
            ("ZOO_TLS_ENABLE=yes", "$ZOO_TLS_ENABLE: "),
            ("ZOO_CFG_server_2=a:1:2", "$ZOO_CFG_server_2: "),
            ("ZOO_CFG_dataDir=/a", "$ZOO_CFG_dataDir: "),
            ("ZOO_RECONFIG_ENABLED=ture", "$ZOO_RECONFIG_ENABLED=ture: "),
            ("ZOOKEEPER_TICK_TIME=1|ZOO_TICK_TIME=2", "$ZOOKEEPER_TICK_TIME: $ZOO_TICK_TIME gives"),
            (
                "ZOOKEEPER_SERVER_ID=1|ZOO_SERVER_ID=2",
                "$ZOOKEEPER_SERVER_ID=1: $ZOO_SERVER_ID is 2",
            ),
        ] {
            let refusal = asked(given).unwrap_err();
            assert!(refusal.starts_with(named) && !refusal.contains("hidden"), "{refusal}");
        }
    }
}
