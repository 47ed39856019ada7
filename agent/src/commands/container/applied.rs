//! The settings that the server will run with, for comparison with what the variables ask for.

use zk_wire::properties::Document;

use super::Variables;
use crate::settings::keys::{self, Decides, Part, key_in};

/// Keys by which a login is required.
pub const LOGIN_KEYS: [&str; 2] = ["sessionRequireClientSASLAuth", "enforce.auth.enabled"];

/// A configuration file, and the Java options that the server itself reads.
pub struct AppliedSettings {
    file: Document,
    options: Vec<(String, String)>,
}

impl AppliedSettings {
    /// Returns `None` for a file that the server will refuse at startup.
    pub fn of(text: &[u8], variables: &Variables) -> Option<AppliedSettings> {
        let options = keys::options(|name| variables.get(name).cloned().unwrap_or_default());
        Some(AppliedSettings { file: Document::parse(text).ok()?, options })
    }

    pub fn value(&self, key: &str) -> Option<&str> {
        let option = self.options.iter().rfind(|it| key_in(&it.0) == key);
        self.file.value(key).or(option.map(|it| it.1.as_str())).filter(|it| !it.is_empty())
    }

    /// Returns whether any of `keys` has a value other than `false`.
    pub fn enables_any(&self, keys: &[&str]) -> bool {
        keys.iter().any(|key| self.value(key).is_some_and(|it| !it.eq_ignore_ascii_case("false")))
    }

    /// Returns whether `key=value` is a protection that these settings say nothing about.
    pub fn lacks(&self, key: &str, value: &str) -> bool {
        let Some(row) = keys::find(key) else { return false };
        // Clients use the same `ssl.*` options, and they protect nothing on a server without TLS.
        let is_idle =
            row.part == Part::ClientStores && self.value("ssl.keyStore.location").is_none();
        row.decides == Some(Decides::Access)
            && keys::is_essential(key, value)
            && !is_idle
            && self.value(key).is_none()
    }

    pub fn has_members(&self) -> bool {
        self.file.entries().any(|(key, _)| key == "dynamicConfigFile" || key.starts_with("server."))
    }
}
