//! Detects unknown keys that must be rejected rather than ignored, because the operator clearly
//! meant to configure the membership, the data directory or access control.
//!
//! Ordinary typos in known keys are detected by [`keys::nearest`].

use zk_wire::ensemble::{MemberSpec, MembershipRules};

use crate::keys::{self, edit_distance};

/// The words that a membership key can start with.
const MEMBERSHIP_WORDS: [&str; 3] = ["server", "group", "weight"];

const SERVER_LINE_REMEDY: &str =
    "write each server on a line of its own, such as server.1=zk1:2888:3888";

/// The minimum number of digits for a number to be taken for a quorum or election port.
const PORT_DIGITS_MIN: usize = 4;

/// Returns the reason and a suggested fix if an unknown key must be rejected.
pub fn rejection_reason(name: &str, value: &str) -> Option<(String, String)> {
    if let Some(rest) = name.strip_prefix("zookeeper.")
        && keys::find(rest).is_some_and(|key| key.is_strict)
    {
        return Some((
            "has no effect with the `zookeeper.` prefix".to_owned(),
            format!("write {rest}"),
        ));
    }
    if let Some(word) = nearest_membership_word(name) {
        let example = match word {
            "server" => "server.1=zk1:2888:3888",
            "group" => "group.1=1:2:3",
            _ => "weight.1=1",
        };
        return Some((
            format!("no such key, but it looks like a misspelling of {word}.N"),
            format!("write {example}"),
        ));
    }

    // A colon ends a key, so a bare `zk1:2888:3888` parses as a key and a value. The length check
    // rules out values such as the time `12:30`.
    let has_ports = value.split(':').take(2).all(|port| port.len() >= PORT_DIGITS_MIN);
    let line = if has_ports { format!("{name}:{value}") } else { String::new() };
    let lists_servers = value.split([' ', '\t', ',', ';', '"']).any(is_member_address);
    if lists_servers || is_member_address(&line) || name.to_ascii_lowercase().ends_with("servers") {
        let reason = "no such key, but it appears to list ensemble members";
        return Some((reason.to_owned(), SERVER_LINE_REMEDY.to_owned()));
    }
    None
}

/// Returns whether `word` is a member address such as `zk1:2888:3888`, ignoring any `key=` prefix.
pub fn is_member_address(word: &str) -> bool {
    const RULES: MembershipRules =
        MembershipRules { standalone: true, several_addresses: true, secure_clients: true };
    let word = word.split_once('=').map_or(word, |(_, address)| address);
    MemberSpec::parse(word, &RULES).is_ok()
}

/// Returns the intended word for a malformed membership key such as `sever.1`, `Server.1` or
/// `server1`.
fn nearest_membership_word(name: &str) -> Option<&'static str> {
    let letters = name.find(|c: char| !c.is_ascii_alphabetic()).unwrap_or(name.len());
    let (word, rest) = name.split_at(letters);
    let word = word.to_ascii_lowercase();
    let numbered = rest.chars().all(|c| c.is_ascii_digit() || c.is_ascii_punctuation());
    MEMBERSHIP_WORDS.into_iter().find(|known| numbered && edit_distance(&word, known) <= 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mistakes_in_the_list_are_noticed() {
        for (name, value) in [
            ("sever.1", "a:1:2"),
            ("Server.1", "a:1:2"),
            ("server1", "a:1:2"),
            ("servers.1", "a:1:2"),
            ("server", "a"),
            ("wieght.1", "2"),
            ("groups.1", "1:2"),
            ("zookeeper.server.1", "a:1:2"),
            ("zookeeper.dataDir", "/d"),
            ("ZOO_SERVERS", "zk1 zk2 zk3"),
            ("members", "zk1:2888:3888, zk2:2888:3888"),
            ("members", "1=zk1:2888:3888;2181"),
            ("zk1", "2888:3888"),
            ("zk1", "2888:3888:observer;2181"),
        ] {
            assert!(rejection_reason(name, value).is_some(), "{name}={value}");
        }
    }

    #[test]
    fn keys_of_others_are_left_alone() {
        for (name, value) in [
            ("somebody.elses.key", "value"),
            ("zookeeper.snapCount", "5"),
            ("com.example.url", "http://a:80/b"),
            ("serving", "1"),
            ("serverless.mode", "1"),
            ("zk1", "zk2"),
            ("time", "12:30"),
        ] {
            assert_eq!(rejection_reason(name, value), None, "{name}={value}");
        }
    }
}
