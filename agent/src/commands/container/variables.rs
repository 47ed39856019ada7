//! Variables of other images, and misspelt ones, that must not be ignored: they name this server,
//! the other members, the data directory, or the server's protection.

use crate::settings::keys::distance;

/// A name that is nearly one of these is taken for a typo.
const DECISIVE: [&str; 6] = [
    "ZOO_ENABLE_AUTH",
    "ZOO_MY_ID",
    "ZOO_SERVERS",
    "ZOO_DATA_DIR",
    "ZOO_DATA_LOG_DIR",
    "ZOO_CONF_DIR",
];

/// Words in a name that concern protection, members or the data.
const DECISIVE_WORDS: &str = "SSL TLS SECURE AUTH SASL KERBEROS KRB5 JAAS SUPER SUPERUSER PASSWORD \
    PASSWORDS ACL KEYSTORE TRUSTSTORE QUORUM PEER PEERS SERVERS MEMBERS ENSEMBLE OBSERVER RECONFIG \
    DATADIR DATALOGDIR AUTHENTICATION AUTHORIZATION SECURITY CERT CERTIFICATE ENCRYPTION";

/// Kubernetes makes such variables for each Service, also for one named zoo or zookeeper.
pub fn is_service_link(name: &str, value: &str) -> bool {
    let words: Vec<&str> = name.split('_').collect();
    let is_port = |words: &[&str]| {
        words[0] == "PORT" && words[1].parse::<u16>().is_ok() && ["TCP", "UDP"].contains(&words[2])
    };
    value.starts_with("tcp://")
        || name.ends_with("_SERVICE_HOST")
        || words.windows(2).any(|words| words == ["SERVICE", "PORT"])
        || words.windows(3).any(is_port)
}

/// Why an unknown variable stops the start, if it does: the reason and the remedy.
pub fn must_refuse(name: &str, value: &str) -> Option<(String, &'static str)> {
    let is_off = ["no", "false", "0", "off"].iter().any(|off| value.eq_ignore_ascii_case(off));
    let capitals = name.to_ascii_uppercase();
    let is_decisive = capitals.starts_with("ZOO_CFG_SERVER_")
        || capitals.split('_').any(|word| DECISIVE_WORDS.split(' ').any(|it| it == word));
    let letters = |name: &str| name.replace('_', "");
    // One slip, or other underscores. A Kubernetes service link has whole words more.
    let meant = DECISIVE.iter().find(|known| distance(&letters(name), &letters(known)) <= 1);
    let reason = match meant {
        Some(meant) => format!("did you mean ${meant}?"),
        None if is_decisive && !is_off => "it seems to concern members or protection".to_owned(),
        None => return None,
    };
    Some((format!("there is no such variable; {reason}"), "correct the name, or leave it out"))
}

/// This server's number, by the official image's variable or that of others.
///
/// # Errors
/// When it is no number, or both are given and differ.
pub fn id(official: Option<&str>, other: Option<&str>) -> Result<Option<i64>, String> {
    const REMEDY: &str = "give the N of this server's server.N";
    let read = |name: &str, text: Option<&str>| match text {
        None => Ok(None),
        Some(text) => {
            let id = text.parse::<i64>().map(Some);
            id.map_err(|_| super::refused(name, text, "no whole number", REMEDY))
        }
    };
    let (official, other) = (read("ZOO_MY_ID", official)?, read("ZOO_SERVER_ID", other)?);
    match (official, other) {
        (Some(a), Some(b)) if a != b => {
            let reason = format!("$ZOO_MY_ID is {a}");
            Err(super::refused("ZOO_SERVER_ID", &b.to_string(), &reason, "leave one of them out"))
        }
        _ => Ok(official.or(other)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mistakes_that_decide_are_noticed() {
        for (name, value) in [
            ("ZOO_SERVER", "zk1"),
            ("ZOO_MYID", "1"),
            ("ZOO_ENABLE_AUHT", "yes"),
            ("ZOO_DATADIR", "/d"),
            ("ZOO_TLS_QUORUM_ENABLED", "TRUE"),
        ] {
            assert!(must_refuse(name, value).is_some(), "{name}");
        }
        for (name, value) in [("ZOO_TLS_QUORUM_ENABLED", "no"), ("ZOO_TICKTIME", "1")] {
            assert_eq!(must_refuse(name, value), None, "{name}");
        }
    }

    #[test]
    fn a_number_may_have_two_names() {
        assert_eq!(id(None, None), Ok(None));
        assert_eq!(id(None, Some("2")), Ok(Some(2)));
        assert_eq!(id(Some("2"), Some("2")), Ok(Some(2)));
        assert!(id(Some("1"), Some("2")).unwrap_err().starts_with("$ZOO_SERVER_ID=2: "));
        assert!(
            id(Some("one"), None).unwrap_err().starts_with("$ZOO_MY_ID=one: no whole number; ")
        );
    }
}
