//! Records the effective value of each setting, for `check-config` to print and for reloads to
//! compare.
//!
//! This module is driven by the settings table and has no special cases for individual settings.
//! Secrets are stored only as hashes.

use std::fmt;

use zk_wire::properties::is_secret;

use crate::settings::keys::{self, ServerComponent, SettingKey, SupportLevel};
use crate::settings::paths::as_utf8;
use crate::settings::values::SettingValues;

/// The values that the server actually uses, after defaults and limits have been applied.
#[derive(Clone, Debug, Default)]
pub struct EffectiveSettings {
    /// The settings, in the same order as in the settings table.
    entries: Vec<EffectiveSettingEntry>,
    components: Vec<ServerComponent>,
}

#[derive(Clone, Debug)]
struct EffectiveSettingEntry {
    name: String,
    key: SettingKey,
    value: EffectiveValue,
    is_set: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum EffectiveValue {
    Unset,
    Text(String),
    Secret(u64),
}

/// A setting that differs between the running server and its configuration file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SettingChange {
    /// The new setting as `key=value`, or just the key if it was removed or is a secret.
    pub text: String,
    /// Whether the reload applies the change. If not, the change requires a restart.
    pub is_applied: bool,
}

impl EffectiveSettings {
    /// Captures the effective values once all settings have been read. `components` lists the
    /// enabled components.
    pub fn of(values: &SettingValues, components: Vec<ServerComponent>) -> EffectiveSettings {
        let mut entries = Vec::new();
        for key in keys::all().filter(|key| key.support == SupportLevel::Supported) {
            let names = match key.prefix() {
                // The membership is printed separately, in its parsed form.
                Some(prefix) if keys::is_membership_key(prefix) => Vec::new(),
                Some(prefix) => values.with_prefix(prefix).iter().map(|(name, _)| *name).collect(),
                None => vec![key.name],
            };
            for name in names {
                let (value, is_set) = values.effective(name, &key);
                let value = match value {
                    None => EffectiveValue::Unset,
                    Some(text) if is_secret(name) => {
                        EffectiveValue::Secret(zk_core::hash::hash(0, text.as_bytes()))
                    }
                    Some(text) => EffectiveValue::Text(escaped(&text)),
                };
                entries.push(EffectiveSettingEntry { name: escaped(name), key, value, is_set });
            }
        }
        EffectiveSettings { entries, components }
    }

    pub fn has(&self, component: ServerComponent) -> bool {
        self.components.contains(&component)
    }

    /// Returns the name and value hash of each configured setting that `include` selects.
    pub fn hashes(&self, include: fn(&SettingKey) -> bool) -> impl Iterator<Item = (String, u64)> {
        let entries = self.entries.iter().filter(move |entry| entry.is_set && include(&entry.key));
        entries.filter_map(|EffectiveSettingEntry { name, value, .. }| match value {
            EffectiveValue::Unset => None,
            EffectiveValue::Text(text) => {
                Some((name.clone(), zk_core::hash::hash(0, text.as_bytes())))
            }
            EffectiveValue::Secret(hash) => Some((name.clone(), *hash)),
        })
    }

    /// Returns whether the reloadable settings of the given components are the same in `other`.
    pub fn agrees_with(&self, other: &EffectiveSettings, components: &[ServerComponent]) -> bool {
        let reloadable_values = |settings: &EffectiveSettings| -> Vec<(String, EffectiveValue)> {
            let entries = settings
                .entries
                .iter()
                .filter(|entry| entry.key.reloads && components.contains(&entry.key.component));
            entries.map(|entry| (entry.name.clone(), entry.value.clone())).collect()
        };
        reloadable_values(self) == reloadable_values(other)
    }

    /// Adopts the reloadable values and the `ignored_keys` from `new`, and returns all differences
    /// outside `ignored_keys`.
    ///
    /// A setting that requires a restart keeps its old value, so every later reload reports it
    /// again.
    pub fn reload(&mut self, new: &EffectiveSettings, ignored_keys: &[&str]) -> Vec<SettingChange> {
        for entry in &new.entries {
            if self.entry(&entry.name).is_none() {
                let value = EffectiveValue::Unset;
                self.entries.push(EffectiveSettingEntry { value, is_set: false, ..entry.clone() });
            }
        }

        let mut changes = Vec::new();
        for entry in &mut self.entries {
            let (value, is_set) = new
                .entry(&entry.name)
                .map_or((&EffectiveValue::Unset, false), |entry| (&entry.value, entry.is_set));
            let is_reported = *value != entry.value && !ignored_keys.contains(&&*entry.name);
            let component = entry.key.component;
            let is_applied =
                entry.key.reloads && self.components.contains(&component) && new.has(component);
            if is_applied || !is_reported {
                entry.value = value.clone();
                entry.is_set = is_set;
            }
            if is_reported {
                let text = match value {
                    EffectiveValue::Text(text) => format!("{}={text}", entry.name),
                    _ => entry.name.clone(),
                };
                changes.push(SettingChange { text, is_applied });
            }
        }
        changes
    }

    fn entry(&self, name: &str) -> Option<&EffectiveSettingEntry> {
        self.entries.iter().find(|entry| entry.name == name)
    }
}

/// Escapes backslashes and control characters so that `text` fits on one line of `zoo.cfg`.
fn escaped(text: &str) -> String {
    let escape = |c: char| match c {
        '\\' => "\\\\".to_owned(),
        _ if c.is_control() => format!("\\u{:04x}", u32::from(c)),
        _ => c.to_string(),
    };
    as_utf8(text).as_deref().unwrap_or(text).chars().map(escape).collect()
}

impl fmt::Display for EffectiveSettings {
    /// Writes the settings in `zoo.cfg` syntax.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_printed = |entry: &&EffectiveSettingEntry| {
            entry.is_set || (entry.key.is_always_printed && self.has(entry.key.component))
        };
        for EffectiveSettingEntry { name, key, value, .. } in self.entries.iter().filter(is_printed)
        {
            match value {
                EffectiveValue::Secret(_) => writeln!(f, "# {name} is set")?,
                EffectiveValue::Text(text) => writeln!(f, "{name}={text}")?,
                EffectiveValue::Unset if key.is_always_printed => writeln!(f, "{name}=")?,
                EffectiveValue::Unset => {}
            }
        }
        Ok(())
    }
}
