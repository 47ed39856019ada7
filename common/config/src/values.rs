//! Stores the value and origin of each setting, and validates the values against the settings
//! table.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::PathBuf;

use zk_wire::properties::is_secret;
use zk_wire::wording::printable;

use crate::keys::{self, ServerComponent, SettingKey, SettingRiskArea, SupportLevel, ValueType};
use crate::unknown_keys;
use crate::warning_kind::WarningKind::{NotImplemented, Unused};
use crate::warning_kind::{WarningKind, WarningText};

/// The place where a setting was defined.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SettingOrigin {
    /// A file and a line number.
    File(PathBuf, usize),
    /// A file as a whole, for example when a required setting is missing from it.
    WholeFile(PathBuf),
    /// A `-Dname=value` option.
    CommandLine,
    /// The environment variable with this name.
    Environment(String),
}

impl fmt::Display for SettingOrigin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SettingOrigin::File(path, line) => write!(f, "{}:{line}", path.display()),
            SettingOrigin::WholeFile(path) => write!(f, "{}", path.display()),
            SettingOrigin::CommandLine => f.write_str("command line"),
            SettingOrigin::Environment(name) => write!(f, "${name}"),
        }
    }
}

/// An invalid or missing setting, with an explanation and a suggested fix.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", printable(&self.line()))]
pub struct SettingError {
    pub origin: SettingOrigin,
    /// The setting as `key=value`, or just the key if the setting is missing.
    pub setting: String,
    pub reason: String,
    /// The suggested fix. It is empty if `reason` comes from another component and already includes
    /// advice.
    pub remedy: String,
    /// Whether the error may go away without a configuration change, as when a host name does not
    /// resolve yet.
    pub is_transient: bool,
}

impl SettingOrigin {
    /// Builds the error for a setting from this place. See [`SettingError`] for the fields.
    pub fn refuse(&self, setting: &str, reason: &str, remedy: &str) -> SettingError {
        SettingError {
            origin: self.clone(),
            setting: setting.to_owned(),
            reason: reason.to_owned(),
            remedy: remedy.to_owned(),
            is_transient: false,
        }
    }
}

impl SettingError {
    /// Sets whether a later attempt may succeed without any change to the configuration.
    pub fn transient(self, is_transient: bool) -> SettingError {
        SettingError { is_transient, ..self }
    }

    /// Returns the key that was refused.
    pub fn key(&self) -> &str {
        self.setting.split_once('=').map_or(&self.setting, |(key, _)| key)
    }

    fn line(&self) -> String {
        let separator = if self.remedy.is_empty() { "" } else { "; " };
        format!("{}: {}: {}{separator}{}", self.origin, self.setting, self.reason, self.remedy)
    }
}

/// How widely a configuration error applies. The variants are ordered from widest to narrowest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ErrorScope {
    /// The error would occur on every host.
    Anywhere,
    /// The error may be specific to this host, as with a missing file.
    Host,
    /// The error may be specific to this process, because the server's systemd unit can have
    /// different permissions and credentials.
    Process,
}

/// A problem with a setting that does not prevent the server from starting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SettingWarning {
    pub origin: SettingOrigin,
    pub key: String,
    pub kind: WarningKind,
    pub text: String,
}

impl fmt::Display for SettingWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&printable(&format!("{}: {}: {}", self.origin, self.key, self.text)))
    }
}

#[derive(Clone, Debug)]
struct ConfiguredValue {
    value: String,
    origin: SettingOrigin,
}

/// The configured settings, together with the warnings and errors collected while reading them.
#[derive(Debug, Default)]
pub struct SettingValues {
    /// The main configuration file.
    file: Option<PathBuf>,
    configured: BTreeMap<String, ConfiguredValue>,
    /// Values that a later line with the same key has replaced.
    replaced: Vec<(String, ConfiguredValue)>,
    /// Errors that may not affect the actual server, which can run on another host or as another
    /// user.
    deferred: RefCell<Vec<(SettingError, ErrorScope)>>,
    warnings: RefCell<Vec<SettingWarning>>,
    /// Effective values that were computed rather than read directly. `None` marks a setting that
    /// does not apply.
    effective_values: RefCell<BTreeMap<String, Option<String>>>,
    /// The keys that have been read, which a test compares with the settings table.
    keys_read: RefCell<BTreeSet<String>>,
}

impl SettingValues {
    /// Creates an empty set of values for the configuration file `file`.
    pub fn new(file: Option<PathBuf>) -> SettingValues {
        SettingValues { file, ..SettingValues::default() }
    }

    /// Sets a value, replacing any earlier one. [`Self::check_names`] reports duplicate keys.
    pub fn set(&mut self, key: &str, value: &str, origin: SettingOrigin) {
        let given = ConfiguredValue { value: value.to_owned(), origin };
        if let Some(previous) = self.configured.insert(key.to_owned(), given) {
            self.replaced.push((key.to_owned(), previous));
        }
    }

    /// Sets a value unless the key is already set.
    pub fn set_default(&mut self, key: &str, value: &str, origin: SettingOrigin) {
        let Some(given) = self.configured.get(key) else { return self.set(key, value, origin) };
        let decides = keys::find(key).is_some_and(|key| key.decides.is_some());
        if decides && given.origin != origin && given.value != value {
            self.warn(key, "overrides a -D option that has a different value");
        }
    }

    pub fn has(&self, key: &str) -> bool {
        self.configured.contains_key(key)
    }

    /// Returns where `key` was set. A missing key is attributed to the configuration file as a
    /// whole.
    pub fn origin(&self, key: &str) -> SettingOrigin {
        match self.configured.get(key) {
            Some(given) => given.origin.clone(),
            None => self.file.clone().map_or(SettingOrigin::CommandLine, SettingOrigin::WholeFile),
        }
    }

    /// Returns the table entry for `key` and records that the key was read. Panics if the table
    /// does not list the key as supported.
    fn definition(&self, key: &str) -> SettingKey {
        let row = keys::find(key).filter(|row| row.support == SupportLevel::Supported);
        self.keys_read.borrow_mut().insert(key.to_owned());
        row.unwrap_or_else(|| panic!("{key} was read, but the settings table does not support it"))
    }

    /// Returns the configured value of `key`, which may be empty, or `None` if the key is not set.
    pub fn text(&self, key: &str) -> Option<&str> {
        self.definition(key);
        self.configured(key)
    }

    /// Returns the configured value of `key` without requiring the key to be in the table.
    pub fn configured(&self, key: &str) -> Option<&str> {
        self.configured.get(key).map(|given| given.value.as_str())
    }

    /// Returns the value of `key`, falling back to its default and then to the empty string.
    pub fn text_or_default(&self, key: &str) -> &str {
        self.text(key).or(self.definition(key).default_value()).unwrap_or("")
    }

    /// Returns the trimmed entries of a comma-separated list, without the empty ones.
    pub fn list(&self, key: &str) -> Vec<String> {
        let entries = self.text_or_default(key).split(',').map(str::trim);
        entries.filter(|entry| !entry.is_empty()).map(str::to_owned).collect()
    }

    /// Parses the configured value of `key` as an integer, without consulting the table.
    pub fn number(&self, key: &str) -> Option<i64> {
        parse_integer(&self.configured.get(key)?.value)
    }

    /// Returns the keys that start with `prefix`, together with their values.
    pub fn with_prefix(&self, prefix: &str) -> Vec<(&str, &str)> {
        let all = self.configured.iter().filter(|(key, _)| key.starts_with(prefix));
        all.map(|(key, given)| (key.as_str(), given.value.as_str())).collect()
    }

    /// Returns the known settings in file order, with secrets replaced by `***`.
    ///
    /// Unknown keys are omitted, because they could be misspelled secret settings or stray lines of
    /// a password.
    pub fn masked(&self) -> Vec<(String, String)> {
        let mut known: Vec<_> =
            self.configured.iter().filter(|(key, _)| keys::find(key).is_some()).collect();
        known.sort_by_key(|(_, given)| {
            if let SettingOrigin::File(_, line) = given.origin { line } else { usize::MAX }
        });
        let mask = |(key, given): (&String, &ConfiguredValue)| {
            let is_hidden = is_secret(key) || key.to_ascii_lowercase().contains("secret");
            (key.clone(), if is_hidden { "***".to_owned() } else { given.value.clone() })
        };
        known.into_iter().map(mask).collect()
    }

    /// Records the effective value of `key`, for cases where it may differ from the configured
    /// value.
    pub fn set_effective(&self, key: &str, value: impl fmt::Display) {
        self.definition(key);
        self.effective_values.borrow_mut().insert(key.to_owned(), Some(value.to_string()));
    }

    /// Records that `key` does not apply in this configuration.
    pub fn unset_effective(&self, key: &str) {
        self.effective_values.borrow_mut().insert(key.to_owned(), None);
    }

    /// Returns the effective value of a setting, and a flag that is false if the value is simply
    /// the default from the table.
    pub fn effective(&self, name: &str, key: &SettingKey) -> (Option<String>, bool) {
        if let Some(settled) = self.effective_values.borrow().get(name) {
            return (settled.clone(), true);
        }
        let Some(ConfiguredValue { value, .. }) = self.configured.get(name) else {
            return (key.default_value().map(str::to_owned), false);
        };
        let value = match (key.value_type, parse_integer(value)) {
            (ValueType::Int { min, floor, .. }, Some(number)) if number >= min => {
                number.max(floor).to_string()
            }
            _ if key.is_boolean() => value.eq_ignore_ascii_case("true").to_string(),
            _ => value.clone(),
        };
        (Some(value), true)
    }

    /// Returns an integer setting or its default, after checking the range declared in the table.
    pub fn int(&self, key: &str) -> Result<i64, SettingError> {
        self.int_or(key, self.default_int(key))
    }

    /// Returns an integer setting. As in ZooKeeper, a value below `min` selects the default.
    pub fn int_from(&self, key: &str, min: i64) -> Result<i64, SettingError> {
        let number = self.int(key)?;
        if number >= min {
            return Ok(number);
        }
        self.set_effective(key, self.default_int(key));
        Ok(self.default_int(key))
    }

    /// Returns a range-checked integer setting, or `default` if the key is not set.
    pub fn int_or(&self, key: &str, default: i64) -> Result<i64, SettingError> {
        let ValueType::Int { min, max, floor } = self.definition(key).value_type else {
            panic!("{key} is not declared as an integer")
        };
        let Some(text) = self.text(key) else { return Ok(default) };
        let remedy = || match (min, max) {
            (min, i64::MAX) => format!("use {min} or more"),
            (i64::MIN, max) => format!("use {max} or less"),
            (min, max) => format!("use a number from {min} to {max}"),
        };
        match parse_integer(text) {
            Some(number) if (min..=max).contains(&number) => Ok(number.max(floor)),
            Some(_) => Err(self.refuse(key, "out of range", &remedy())),
            None => Err(self.refuse(key, "not a whole number", &remedy())),
        }
    }

    fn default_int(&self, key: &str) -> i64 {
        let default = self.definition(key).default_value().and_then(parse_integer);
        default.unwrap_or_else(|| panic!("{key} has no integer default"))
    }

    /// Returns a floating-point setting. A fraction must be between 0 and 1.
    pub fn decimal(&self, key: &str) -> Result<f64, SettingError> {
        let number = self.text_or_default(key).parse().unwrap_or(f64::NAN);
        if self.definition(key).value_type == ValueType::Fraction && !(0.0..=1.0).contains(&number)
        {
            return Err(self.refuse(key, "not a fraction", "use a number from 0 to 1"));
        }
        if !number.is_finite() {
            return Err(self.refuse(key, "not a number", "use a decimal such as 0.33"));
        }
        Ok(number)
    }

    /// Returns whether the value of `key`, or its default, is `true`.
    pub fn flag(&self, key: &str) -> bool {
        self.text_or_default(key).eq_ignore_ascii_case("true")
    }

    /// Builds an error for `key`. The error includes the configured value unless it is a secret.
    pub fn refuse(&self, key: &str, reason: &str, remedy: &str) -> SettingError {
        let setting = match self.configured(key) {
            Some(_) if is_secret(key) => format!("{key}=..."),
            Some(value) => format!("{key}={value}"),
            None => key.to_owned(),
        };
        self.origin(key).refuse(&setting, reason, remedy)
    }

    /// Records an error and lets loading continue. The error may turn out not to matter, if the
    /// configuration is meant for another host or the caller does not use the setting.
    pub fn defer(&self, scope: ErrorScope, refusal: SettingError) {
        self.deferred.borrow_mut().push((refusal, scope));
    }

    /// Removes and returns the deferred errors.
    pub fn take_deferred(&self) -> Vec<(SettingError, ErrorScope)> {
        self.deferred.take()
    }

    /// Adds a warning about `key`. Does nothing if the key is not set.
    pub fn warn(&self, key: &str, text: impl Into<WarningText>) {
        if let Some(given) = self.configured.get(key) {
            self.warn_at(given.origin.clone(), key, text);
        }
    }

    /// Warns that a configured key is not used.
    pub fn warn_unused(&self, key: &str, text: impl Into<String>) {
        self.warn(key, Unused.with(text));
    }

    /// Adds a warning with an explicit origin, which may be in another file.
    pub fn warn_at(&self, origin: SettingOrigin, key: &str, text: impl Into<WarningText>) {
        let key = key.to_owned();
        let WarningText { kind, text } = text.into();
        self.warnings.borrow_mut().push(SettingWarning { origin, key, kind, text });
    }

    /// Removes and returns all warnings.
    pub fn take_warnings(&self) -> Vec<SettingWarning> {
        self.warnings.take()
    }

    /// Returns the keys that have been read so far.
    pub fn keys_read(&self) -> BTreeSet<String> {
        self.keys_read.borrow().clone()
    }

    /// Checks that every key is known, has a value of the right type and has an effect.
    pub fn check_names(&self) -> Result<(), SettingError> {
        self.check_repeated()?;
        for (name, given) in &self.configured {
            match (keys::find(name), in_correct_case(name)) {
                // A metrics provider takes arbitrary keys, so a wrong case is rarely an error.
                (_, Some(intended)) if intended.starts_with("metricsProvider.") => {
                    self.check_ignored(name, intended, &format!("did you mean {intended}?"))?;
                }
                (Some(key), _) => self.check_known(name, &given.value, key)?,
                (None, _) => self.check_unknown(name, &given.value)?,
            }
        }
        Ok(())
    }

    /// Warns about duplicate keys. As in ZooKeeper, the last value wins.
    ///
    /// Conflicting membership lines are an error, because dropping one would change the ensemble.
    fn check_repeated(&self) -> Result<(), SettingError> {
        for (key, previous) in &self.replaced {
            let current = &self.configured[key];
            let location = match (&previous.origin, &current.origin) {
                (SettingOrigin::File(a, line), SettingOrigin::File(b, _)) if a == b => {
                    format!("line {line}")
                }
                (other, _) => other.to_string(),
            };
            if keys::is_membership_key(key) && previous.value != current.value {
                let reason = format!("{key} is already set to {} on {location}", previous.value);
                let remedy = "give each server, group and weight its own number";
                return Err(self.refuse(key, &reason, remedy));
            }
            self.warn(key, format!("is also set on {location}; the last value applies"));
        }
        Ok(())
    }

    fn check_known(&self, name: &str, value: &str, key: SettingKey) -> Result<(), SettingError> {
        let is_true = value.eq_ignore_ascii_case("true");
        let is_false = value.eq_ignore_ascii_case("false");
        match key.value_type {
            // The metrics ports are validated later, and only if the metrics provider is enabled.
            ValueType::Int { .. }
                if parse_integer(value).is_none() && key.component != ServerComponent::Metrics =>
            {
                return Err(self.refuse(name, "not a whole number", "use digits only"));
            }
            ValueType::Decimal | ValueType::Fraction if value.parse::<f64>().is_err() => {
                return Err(self.refuse(name, "not a number", "use a decimal such as 0.33"));
            }
            ValueType::Flag if !is_true && !is_false => {
                let remedy = "use true or false";
                return Err(self.refuse(name, "neither true nor false", remedy));
            }
            ValueType::Guard if !is_true && !is_false && !value.is_empty() => {
                let remedy = "use true or false, and put any comment on a separate line";
                return Err(self.refuse(name, "neither true nor false", remedy));
            }
            ValueType::Switch | ValueType::Guard if !is_true && !is_false => {
                self.warn(name, "is off: only the value `true` turns it on");
            }
            _ => {}
        }

        let off = key.is_boolean() && !is_true;
        match key.support {
            SupportLevel::NotImplemented(reason) if !off => {
                self.warn(name, NotImplemented.with(format!("has no effect yet: {reason}")))
            }
            SupportLevel::NoEffect(reason) if !off => {
                self.warn_unused(name, format!("has no effect: {reason}"))
            }
            _ => {}
        }
        Ok(())
    }

    /// Reports a line that was meant to set the key `intended` but does not. This is an error only
    /// if the server would otherwise run without a member or a security setting.
    fn check_ignored(&self, name: &str, intended: &str, remedy: &str) -> Result<(), SettingError> {
        let reason = "has no effect as written";
        let value = &self.configured[name].value;
        // No release has ever applied such a line, so the directory that it names holds no data.
        let is_directory =
            keys::find(intended).is_some_and(|key| key.decides == Some(SettingRiskArea::Data));
        let is_already_set = self
            .configured
            .get(intended)
            .is_some_and(|given| given.value == *value || !keys::is_membership_key(intended));
        let is_feature_off = keys::tunes_disabled_feature(intended, |key| self.configured(key));
        if keys::is_essential(intended, value)
            && !is_feature_off
            && !is_directory
            && !is_already_set
        {
            return Err(self.refuse(name, reason, remedy));
        }
        self.warn_unused(name, format!("{reason}; {remedy}"));
        Ok(())
    }

    fn check_unknown(&self, name: &str, value: &str) -> Result<(), SettingError> {
        if let Some(intended) = without_stray_prefix(name) {
            let remedy = format!("begin the line with {intended}, without -D or a byte order mark");
            return self.check_ignored(name, intended, &remedy);
        }
        if let Some((reason, remedy)) = unknown_keys::rejection_reason(name, value) {
            return Err(self.refuse(name, &reason, &remedy));
        }
        if let Some(rest) = name.strip_prefix("zookeeper.")
            && keys::find(rest).is_some()
        {
            self.warn_unused(name, format!("has no effect; in a configuration file, write {rest}"));
            return Ok(());
        }
        if let Some(intended) = keys::nearest(name) {
            let remedy = format!("did you mean {intended}?");
            if keys::find(&intended).is_some_and(|key| key.tolerates_typos) {
                self.warn(
                    name,
                    NotImplemented.with(format!("has no effect: unknown key; {remedy}")),
                );
                return Ok(());
            }
            return Err(self.refuse(name, "no such key", &remedy));
        }

        let text = match (name, self.origin(name)) {
            ("requireClientAuthScheme", _) => NotImplemented.with(
                "has no effect: unknown key, which ZooKeeper also ignores; set \
                     sessionRequireClientSASLAuth=true to require authentication",
            ),
            (_, SettingOrigin::CommandLine) => {
                NotImplemented.with("has no effect, unless a JAAS file refers to it: unknown key")
            }
            _ => NotImplemented.with("has no effect: unknown key"),
        };
        self.warn(name, text);
        Ok(())
    }
}

/// Returns the known key that follows `-D` or a byte order mark in `name`.
///
/// Such lines appear when Java options are pasted into a file, or when files are concatenated.
fn without_stray_prefix(name: &str) -> Option<&str> {
    let bare = name.trim_start_matches(|c: char| !c.is_ascii());
    let bare = bare.strip_prefix("-D").map_or(bare, keys::key_from_option);
    (bare != name && keys::find(bare).is_some()).then_some(bare)
}

fn in_correct_case(name: &str) -> Option<&'static str> {
    keys::all().map(|key| key.name).find(|key| *key != name && key.eq_ignore_ascii_case(name))
}

/// Parses a decimal integer or, as Java does, a hexadecimal one with the prefix `0x` or `#`.
fn parse_integer(text: &str) -> Option<i64> {
    let (negative, digits) = match text.strip_prefix('-') {
        Some(digits) => (true, digits),
        None => (false, text.strip_prefix('+').unwrap_or(text)),
    };
    let hex = ["0x", "0X", "#"].iter().find_map(|prefix| digits.strip_prefix(prefix));
    let (digits, radix) = match hex {
        Some(hex) => (hex, 16),
        None => (digits, 10),
    };
    if digits.starts_with(['-', '+']) {
        return None;
    }
    let number = i64::from_str_radix(digits, radix).ok()?;
    Some(if negative { -number } else { number })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_javas() {
        for (text, number) in [
            ("12", Some(12)),
            ("-1", Some(-1)),
            ("+7", Some(7)),
            ("0x10", Some(16)),
            ("-0X10", Some(-16)),
            ("#ff", Some(255)),
            ("", None),
            ("1k", None),
            ("--1", None),
            ("0x-1", None),
            ("1.0", None),
            ("99999999999999999999", None),
        ] {
            assert_eq!(parse_integer(text), number, "{text:?}");
        }
    }

    #[test]
    fn secrets_are_not_shown() {
        let mut values = SettingValues::default();
        let key = "DigestAuthenticationProvider.superDigest";
        values.set(key, "super:abc", SettingOrigin::CommandLine);
        let refusal = values.refuse(key, "bad", "fix it");
        assert!(!refusal.to_string().contains("abc"));
    }
}
