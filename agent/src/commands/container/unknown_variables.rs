//! Decides whether an unknown variable should prevent the container from starting.
//!
//! Servers often share their environment with applications, so a suggestive name is not enough. The
//! variable must request members, a directory or a security feature that the server would otherwise
//! lack.

use std::path::Path;

use zk_config::names;
use zk_config::stored_data::DirectoryRole;

use super::applied_settings::ConfigWithJavaOptions;
use super::image_variables::{EnvironmentSettings, normalize_name};
use super::{secure, variable_error};
use crate::settings::keys::{self, edit_distance};
use crate::settings::unknown_keys::is_member_address;

const PREFIXES: [&str; 3] = ["ZOO_CFG_", "ZOO_", "ZOOKEEPER_"];

// Words that reveal the purpose of a variable when they appear in its name.
const MEMBER_WORDS: &str = "QUORUM PEER PEERS SERVERS MEMBERS ENSEMBLE OBSERVER";
const TLS_WORDS: &str = "SSL TLS SECURE ENCRYPTION";
const LOGIN_WORDS: &str = "AUTH SASL KERBEROS KRB5 JAAS AUTHENTICATION AUTHORIZATION SECURITY";
const REQUIRING_WORDS: &str = "REQUIRE REQUIRED ENFORCE";
const RELAXING_WORDS: &str = "SKIP ALLOW DISABLE DISABLED INSECURE NO DEBUG";

/// Checks the unknown variables. `is_mounted` means that the settings come from a mounted file.
///
/// # Errors
/// Fails if a variable cannot safely be ignored. The message never includes its value.
pub fn check(
    requested: &EnvironmentSettings,
    applied: &ConfigWithJavaOptions,
    is_mounted: bool,
) -> Result<(), String> {
    let data_dir = Path::new(applied.value("dataDir").unwrap_or_default());
    let is_new = !DirectoryRole::Data.is_stored_in(data_dir);
    let has_members = if is_mounted { applied.has_members() } else { requested.has_members() };

    for (name, value) in &requested.unknown {
        // An environment file passes quotes on as part of the value.
        let variable = UnknownVariable { name, value: value.trim_matches(['"', '\'']) };
        let (reason, remedy) = if !is_mounted && let Some(meant) = variable.misspells(requested) {
            (format!("there is no such variable; did you mean ${meant}?"), "correct the name")
        } else if !has_members && variable.names_an_ensemble(is_new) {
            (
                "the value lists an ensemble, but this server would run standalone".to_owned(),
                "list the members in $ZOO_SERVERS or in the mounted zoo.cfg",
            )
        } else if is_new && !is_mounted && variable.names_another_directory(applied) {
            (
                "there is no such variable, so the data would be stored elsewhere".to_owned(),
                "use $ZOO_DATA_DIR or $ZOO_DATA_LOG_DIR",
            )
        } else if let Some(key) = variable.missing_protection(applied) {
            (
                format!("there is no such variable, and the server would run without {key}"),
                "correct the name",
            )
        } else {
            continue;
        };
        return Err(variable_error(name, &reason, &format!("{remedy}, or unset the variable")));
    }
    Ok(())
}

/// Returns the name of an unknown variable that seems to list the hosts of an ensemble.
pub fn ensemble_variable(requested: &EnvironmentSettings) -> Option<&String> {
    let lists_hosts =
        |(name, value): &&(String, String)| UnknownVariable { name, value }.names_an_ensemble(true);
    requested.unknown.iter().find(lists_hosts).map(|(name, _)| name)
}

struct UnknownVariable<'a> {
    name: &'a str,
    value: &'a str,
}

impl UnknownVariable<'_> {
    /// Returns the essential variable that this one is probably a misspelling of. That variable
    /// must be unset, have almost the same name, and accept this value.
    fn misspells(&self, requested: &EnvironmentSettings) -> Option<&'static str> {
        let candidates = [
            ("ZOO_ENABLE_AUTH", self.is_on()),
            ("ZOO_MY_ID", self.value.parse::<i64>().is_ok()),
            (
                "ZOO_SERVERS",
                super::servers::lines(self.value).is_ok() || self.entries().any(is_member_address),
            ),
            ("ZOO_DATA_DIR", true),
            ("ZOO_DATA_LOG_DIR", true),
            ("ZOO_CONF_DIR", true),
        ];
        candidates.into_iter().find_map(|(known, fits)| {
            (self.resembles(known) && fits && !requested.variables.contains_key(known))
                .then_some(known)
        })
    }

    /// Returns whether the variable seems to list ensemble members. A connection string qualifies
    /// only if this server is new, because it may be one of the listed hosts.
    fn names_an_ensemble(&self, is_new: bool) -> bool {
        let is_server_line = self.name.to_ascii_uppercase().starts_with("ZOO_CFG_SERVER_");
        (is_server_line || self.has_word(MEMBER_WORDS))
            && (self.entries().any(is_member_address) || is_new && self.entries().count() > 1)
    }

    fn names_another_directory(&self, applied: &ConfigWithJavaOptions) -> bool {
        let is_lost = |key| {
            self.key_letters() == normalize_name(key) && applied.value(key) != Some(self.value)
        };
        (is_lost("dataDir") || is_lost("dataLogDir")) && self.has_word("DATADIR DATALOGDIR")
    }

    /// Returns the key of a security feature that this variable requests but the server lacks.
    fn missing_protection(&self, applied: &ConfigWithJavaOptions) -> Option<&'static str> {
        if self.as_switch() == Some(false) {
            return None;
        }
        let switch = match (self.has_word(TLS_WORDS), self.has_word("QUORUM PEER")) {
            (true, true) => secure::PEER_TLS,
            (true, false) => secure::TLS,
            _ if !self.has_word(LOGIN_WORDS) && !self.resembles(secure::SASL) => return None,
            (false, true) => secure::QUORUM,
            (false, false) => secure::SASL,
        };

        let wanted = self.key_letters();
        if let Some(key) =
            keys::all().find(|key| edit_distance(&wanted, &normalize_name(key.name)) <= 1)
        {
            return applied.lacks(key.name, self.value).then_some(key.name);
        }
        if self.has_word("CRL CRLFILE") && !self.has_word(RELAXING_WORDS) {
            let key = if switch == secure::PEER_TLS { "ssl.quorum.crlFile" } else { "ssl.crlFile" };
            return applied.lacks(key, self.value).then_some(key);
        }
        // A variable that requires authentication may be set to a scheme name instead of `yes`.
        let is_required = self.has_word(REQUIRING_WORDS) || self.resembles(secure::SASL);
        if !(self.is_on() || is_required) || self.has_word(RELAXING_WORDS) {
            return None;
        }
        let (_, enabling_keys) = secure::SWITCHED_KEYS.iter().find(|(name, _)| *name == switch)?;
        match switch {
            secure::SASL if applied.requires_login() => None,
            secure::SASL if is_required => Some(names::REQUIRE_SASL),
            _ => (!applied.enables_any(enabling_keys)).then_some(enabling_keys[0]),
        }
    }

    fn resembles(&self, known: &str) -> bool {
        edit_distance(&normalize_name(self.name), &normalize_name(known)) <= 1
    }

    fn entries(&self) -> impl Iterator<Item = &str> {
        self.value.split([' ', ',', ';', '"', '\'']).filter(|entry| !entry.is_empty())
    }

    fn is_on(&self) -> bool {
        self.as_switch() == Some(true)
    }

    /// Parses the value as a boolean, also accepting the words that other programs use.
    fn as_switch(&self) -> Option<bool> {
        match self.value.to_ascii_lowercase().as_str() {
            "enable" | "enabled" | "required" => Some(true),
            "none" | "disabled" => Some(false),
            "" => None,
            other => secure::parse_switch(other),
        }
    }

    fn has_word(&self, words: &str) -> bool {
        self.name
            .split('_')
            .any(|word| words.split(' ').any(|known| known.eq_ignore_ascii_case(word)))
    }

    fn key_letters(&self) -> String {
        normalize_name(
            PREFIXES.iter().find_map(|prefix| self.name.strip_prefix(prefix)).unwrap_or(self.name),
        )
    }
}
