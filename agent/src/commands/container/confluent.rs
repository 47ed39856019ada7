//! The variables of Confluent's image, `ZOOKEEPER_*`, as those of the official one.
//!
//! A name is the key of a setting in capitals, with underscores anywhere. Those for TLS and SASL are
//! refused: their files and passwords are found in another way there.

use std::path::Path;

use super::{PLAIN, Variables, refused};
use crate::settings::keys;

const PREFIX: &str = "ZOOKEEPER_";
/// Variables that are no keys.
const RENAMED: [(&str, &str); 4] = [
    ("SERVERS", "ZOO_SERVERS"),
    ("SERVER_ID", "ZOO_SERVER_ID"),
    ("DATA_DIR", "ZOO_DATA_DIR"),
    ("DATA_LOG_DIR", "ZOO_DATA_LOG_DIR"),
];
/// Parts of names that concern protection or members.
const DECISIVE: [&str; 12] = [
    "SSL",
    "TLS",
    "SECURE",
    "AUTH",
    "SASL",
    "KERBEROS",
    "JAAS",
    "SUPER",
    "PASSWORD",
    "GROUPS",
    "WEIGHTS",
    "PEER_TYPE",
];
/// Where that image keeps its snapshots.
pub const DATA_DIR: &str = "/var/lib/zookeeper/data";

/// Returns the variables with those of that image added under our names, and warnings. `their_data`: its
/// directory.
///
/// # Errors
/// For a variable that must not be ignored and is not understood, or that contradicts ours.
pub fn translate(given: &Variables, their_data: &Path) -> Result<(Variables, Vec<String>), String> {
    let (mut all, mut remarks) = (given.clone(), Vec::new());
    for (name, value) in given.iter().map(|(name, value)| (name, value.trim())) {
        let Some(short) = name.strip_prefix(PREFIX) else { continue };
        if value.is_empty() || is_service_link(short, value) {
            continue;
        }
        if DECISIVE.iter().any(|part| short.contains(part)) && !is_off(value) {
            let remedy = "use the variables ZOO_*, or mount a zoo.cfg";
            return Err(refused(name, "", "it decides who gets in, and is not read here", remedy));
        }
        let key = key_of(short);
        let plain = PLAIN.iter().find(|it| Some(it.1) == key).map(|it| it.0);
        match (RENAMED.iter().find(|it| it.0 == short).map(|it| it.1).or(plain), key) {
            (Some(ours), _) => {
                let kept = all.entry(ours.to_owned()).or_insert_with(|| value.to_owned());
                if kept.trim() != value {
                    let reason = format!("${ours} is {kept}");
                    return Err(refused(name, value, &reason, "leave one of them out"));
                }
            }
            (None, Some(key)) => {
                let extra = all.entry("ZOO_CFG_EXTRA".to_owned()).or_default();
                *extra = format!("{key}={} {extra}", value.replace(char::is_whitespace, ""));
            }
            (None, None) => {
                remarks.push(format!("${name} has no effect: there is no such variable"))
            }
        }
    }
    if all != *given {
        check_the_rest(&all, their_data)?;
    }
    Ok((all, remarks))
}

/// What else a user of that image would lose in silence.
fn check_the_rest(all: &Variables, their_data: &Path) -> Result<(), String> {
    let options = all.get("KAFKA_OPTS").map_or(String::new(), |it| it.to_ascii_uppercase());
    if DECISIVE.iter().any(|part| options.contains(part)) {
        let remedy = "write them into ZOO_CFG_EXTRA as key=value, without -D and zookeeper.";
        return Err(refused(
            "KAFKA_OPTS",
            "",
            "its options decide who gets in, and are not read",
            remedy,
        ));
    }
    if !all.contains_key("ZOO_DATA_DIR") && their_data.join("version-2").exists() {
        let reason = format!("not given, and {} holds data", their_data.display());
        let remedy = "name it, and the volume of the log in ZOO_DATA_LOG_DIR";
        return Err(refused("ZOO_DATA_DIR", "", &reason, remedy));
    }
    Ok(())
}

fn is_off(value: &str) -> bool {
    value.eq_ignore_ascii_case("false")
}

/// Kubernetes makes such variables for each Service whose name begins with zookeeper.
fn is_service_link(short: &str, value: &str) -> bool {
    value.starts_with("tcp://") || ["SERVICE_", "_TCP"].iter().any(|part| short.contains(part))
}

fn key_of(short: &str) -> Option<&'static str> {
    let letters = |name: &str| name.replace(['_', '.', '-'], "").to_ascii_uppercase();
    keys::all().map(|key| key.name).find(|name| letters(name) == letters(short))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn translated(given: &str, their_data: &Path) -> Result<(Variables, Vec<String>), String> {
        let pairs = given.split(' ').filter_map(|pair| pair.split_once('='));
        translate(&pairs.map(|(name, value)| (name.into(), value.into())).collect(), their_data)
    }

    #[test]
    fn variables_are_taken_named_or_refused() {
        let folder = tempfile::tempdir().unwrap();
        let given = "ZOOKEEPER_SERVER_ID=2 ZOOKEEPER_SERVERS=a:1:2;b:1:2 ZOOKEEPER_CLIENT_PORT=7 \
            ZOOKEEPER_MAX_SESSION_TIMEOUT=9 ZOO_CFG_EXTRA=a=b ZOOKEEPER_LOG4J_ROOT_LOGLEVEL=WARN \
            ZOOKEEPER_SECURE_PORT=tcp://10.0.0.1:2281 ZOOKEEPER_SERVICE_HOST=10.0.0.1";
        let (all, remarks) = translated(given, folder.path()).unwrap();
        let ours = ["ZOO_SERVER_ID", "ZOO_SERVERS", "ZOO_PORT", "ZOO_CFG_EXTRA"].map(|it| &all[it]);
        assert_eq!(ours, ["2", "a:1:2;b:1:2", "7", "maxSessionTimeout=9 a=b"]);
        assert!(remarks.len() == 1 && remarks[0].contains("LOG4J"), "{remarks:?}");
        std::fs::create_dir(folder.path().join("version-2")).unwrap();
        for (given, named) in [
            ("ZOOKEEPER_SSL_KEYSTORE_PASSWORD=hidden", "$ZOOKEEPER_SSL_KEYSTORE_PASSWORD: "),
            ("ZOOKEEPER_SASL_ENABLED=true", "$ZOOKEEPER_SASL_ENABLED: "),
            ("ZOOKEEPER_GROUPS=1:2", "$ZOOKEEPER_GROUPS: "),
            (
                "ZOOKEEPER_TICK_TIME=1 ZOO_TICK_TIME=2",
                "$ZOOKEEPER_TICK_TIME=1: $ZOO_TICK_TIME is 2",
            ),
            (
                "ZOOKEEPER_TICK_TIME=1 KAFKA_OPTS=-Djava.security.auth.login.config=a",
                "$KAFKA_OPTS: ",
            ),
            ("ZOOKEEPER_TICK_TIME=1", "$ZOO_DATA_DIR: not given"),
        ] {
            let refusal = translated(given, folder.path()).unwrap_err();
            assert!(refusal.starts_with(named), "{refusal}");
        }
        assert!(translated("ZOOKEEPER_SASL_ENABLED=FALSE", folder.path()).is_ok());
    }
}
