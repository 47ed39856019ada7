//! The value and origin of each key, and getters that apply its row in the table of keys.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::PathBuf;

use zk_wire::properties::is_secret;
use zk_wire::tool_output::{NO_EFFECT, NO_EFFECT_YET, UNKNOWN_KEY};
use zk_wire::wording::printable;

use crate::keys::{self, Decides, Key, Part, Support, ValueType};
use crate::misspelt;

/// Where a value was given.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// In a file, on this line.
    File(PathBuf, usize),
    /// In a file, without a line: something is missing from it.
    WholeFile(PathBuf),
    /// As `-Dname=value`.
    CommandLine,
    /// In the environment variable of this name.
    Environment(String),
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Origin::File(path, line) => write!(f, "{}:{line}", path.display()),
            Origin::WholeFile(path) => write!(f, "{}", path.display()),
            Origin::CommandLine => f.write_str("command line"),
            Origin::Environment(name) => write!(f, "${name}"),
        }
    }
}

/// Why the settings can't be used: where, which key and value, what is wrong, what to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// Where the value was given.
    pub origin: Origin,
    /// The key and its value as given, `key=value`; only the key when it is missing.
    pub given: String,
    pub reason: String,
    /// Empty if the reason is the message of another component, which gives its own advice.
    pub remedy: String,
    /// The error may go away without a change of the settings, such as a name that does not resolve
    /// yet.
    pub may_pass: bool,
}

impl Refusal {
    /// Returns the key that was refused.
    pub fn key(&self) -> &str {
        self.given.split_once('=').map_or(&self.given, |(key, _)| key)
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut line = format!("{}: {}: {}", self.origin, self.given, self.reason);
        if !self.remedy.is_empty() {
            line = format!("{line}; {}", self.remedy);
        }
        f.write_str(&printable(&line))
    }
}

impl std::error::Error for Refusal {}

/// For whom a refusal holds, from the widest to the narrowest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// On every host.
    Anywhere,
    /// On this host, such as a file that is missing.
    Host,
    /// For this process. The server's unit may have other rights, and credentials.
    Process,
}

/// Something the operator should know, but no reason not to start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    /// Where the value was given.
    pub origin: Origin,
    pub key: String,
    pub text: String,
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&printable(&format!("{}: {}: {}", self.origin, self.key, self.text)))
    }
}

#[derive(Clone, Debug)]
struct ConfiguredValue {
    value: String,
    origin: Origin,
}

/// All values, the last one of each key.
#[derive(Debug, Default)]
pub struct Values {
    /// The main config file.
    file: Option<PathBuf>,
    given: BTreeMap<String, ConfiguredValue>,
    /// Values that a later line with the same key has replaced.
    replaced: Vec<(String, ConfiguredValue)>,
    /// Refusals that need not hold for the server itself.
    deferred: RefCell<Vec<(Refusal, Scope)>>,
    warnings: RefCell<Vec<Warning>>,
    /// Values that follow from more than their own key; `None` where it counts for nothing.
    settled: RefCell<BTreeMap<String, Option<String>>>,
    asked: RefCell<BTreeSet<String>>,
}

impl Values {
    /// An empty set of values; `file` is the main config file.
    pub fn of(file: Option<PathBuf>) -> Values {
        Values { file, ..Values::default() }
    }

    /// Sets a value; the last one wins, and [`Values::check_names`] reports repeated keys.
    pub fn set(&mut self, key: &str, value: &str, origin: Origin) {
        let given = ConfiguredValue { value: value.to_owned(), origin };
        if let Some(previous) = self.given.insert(key.to_owned(), given) {
            self.replaced.push((key.to_owned(), previous));
        }
    }

    /// Sets a value unless there is one.
    pub fn set_default(&mut self, key: &str, value: &str, origin: Origin) {
        let Some(given) = self.given.get(key) else { return self.set(key, value, origin) };
        let decides = keys::find(key).is_some_and(|key| key.decides.is_some());
        if decides && given.origin != origin && given.value != value {
            self.warn(key, "overrides an option -D with another value");
        }
    }

    pub fn has(&self, key: &str) -> bool {
        self.given.contains_key(key)
    }

    /// Where a key was given; the whole file when it wasn't.
    pub fn origin(&self, key: &str) -> Origin {
        match self.given.get(key) {
            Some(given) => given.origin.clone(),
            None => self.file.clone().map_or(Origin::CommandLine, Origin::WholeFile),
        }
    }

    /// The row of a key that the server reads.
    fn row(&self, key: &str) -> Key {
        let row = keys::find(key).filter(|row| row.support == Support::Honoured);
        self.asked.borrow_mut().insert(key.to_owned());
        row.unwrap_or_else(|| panic!("{key} is read, and is not honoured in the table"))
    }

    /// The value of a key, if it is given. An empty one counts as given.
    pub fn text(&self, key: &str) -> Option<&str> {
        self.row(key);
        self.given(key)
    }

    /// The value of a key that need not be in the table, if it is given.
    pub fn given(&self, key: &str) -> Option<&str> {
        self.given.get(key).map(|given| given.value.as_str())
    }

    /// The value of a key, or else its default, or else an empty text.
    pub fn word(&self, key: &str) -> &str {
        self.text(key).or(self.row(key).default_value()).unwrap_or("")
    }

    /// The whole number given for a key that need not be honoured here.
    pub fn number(&self, key: &str) -> Option<i64> {
        parse_integer(&self.given.get(key)?.value)
    }

    /// All keys with this prefix and their values.
    pub fn with_prefix(&self, prefix: &str) -> Vec<(&str, &str)> {
        let all = self.given.iter().filter(|(key, _)| key.starts_with(prefix));
        all.map(|(key, given)| (key.as_str(), given.value.as_str())).collect()
    }

    /// All known keys in the order of the file, with `***` for secrets. An unknown key may be a misspelt
    /// one with a secret, or a line of a password, and is left out.
    pub fn masked(&self) -> Vec<(String, String)> {
        let mut known: Vec<_> =
            self.given.iter().filter(|(key, _)| keys::find(key).is_some()).collect();
        known.sort_by_key(
            |(_, given)| if let Origin::File(_, line) = given.origin { line } else { usize::MAX },
        );
        let mask = |(key, given): (&String, &ConfiguredValue)| {
            let is_hidden = is_secret(key) || key.to_ascii_lowercase().contains("secret");
            (key.clone(), if is_hidden { "***".to_owned() } else { given.value.clone() })
        };
        known.into_iter().map(mask).collect()
    }

    /// Records the value that a key has in effect, where that is not simply the given one.
    pub fn settle(&self, key: &str, value: impl fmt::Display) {
        self.row(key);
        self.settled.borrow_mut().insert(key.to_owned(), Some(value.to_string()));
    }

    /// Records that a key counts for nothing in these settings.
    pub fn settle_as_unset(&self, key: &str) {
        self.settled.borrow_mut().insert(key.to_owned(), None);
    }

    /// The value that a key has in effect, and whether it is more than the table's default.
    pub fn effective(&self, name: &str, key: &Key) -> (Option<String>, bool) {
        if let Some(settled) = self.settled.borrow().get(name) {
            return (settled.clone(), true);
        }
        let Some(ConfiguredValue { value, .. }) = self.given.get(name) else {
            return (key.default_value().map(str::to_owned), false);
        };
        let value = match (key.value_type, parse_integer(value)) {
            (ValueType::Int { least, floor, .. }, Some(number)) if number >= least => {
                number.max(floor).to_string()
            }
            _ if key.is_boolean() => value.eq_ignore_ascii_case("true").to_string(),
            _ => value.clone(),
        };
        (Some(value), true)
    }

    /// A whole number within its range.
    pub fn int(&self, key: &str) -> Result<i64, Refusal> {
        self.int_or(key, self.default_int(key))
    }

    /// The same, but a number below `least` means the default, as in Apache's server.
    pub fn int_from(&self, key: &str, least: i64) -> Result<i64, Refusal> {
        let number = self.int(key)?;
        if number >= least {
            return Ok(number);
        }
        self.settle(key, self.default_int(key));
        Ok(self.default_int(key))
    }

    /// A whole number within its range, for a key whose default is derived.
    pub fn int_or(&self, key: &str, default: i64) -> Result<i64, Refusal> {
        let ValueType::Int { least, most, floor } = self.row(key).value_type else {
            panic!("{key} is no whole number in the table")
        };
        let Some(text) = self.text(key) else { return Ok(default) };
        let remedy = || match (least, most) {
            (least, i64::MAX) => format!("give {least} or more"),
            (i64::MIN, most) => format!("give {most} or less"),
            (least, most) => format!("give a number from {least} to {most}"),
        };
        match parse_integer(text) {
            Some(number) if (least..=most).contains(&number) => Ok(number.max(floor)),
            Some(_) => Err(self.refuse(key, "out of range", remedy())),
            None => Err(self.refuse(key, "not a whole number", remedy())),
        }
    }

    fn default_int(&self, key: &str) -> i64 {
        let default = self.row(key).default_value().and_then(parse_integer);
        default.unwrap_or_else(|| panic!("{key} has no number for a default"))
    }

    /// A decimal number, or a fraction.
    pub fn decimal(&self, key: &str) -> Result<f64, Refusal> {
        let number = self.word(key).parse().unwrap_or(f64::NAN);
        if self.row(key).value_type == ValueType::Fraction && !(0.0..=1.0).contains(&number) {
            return Err(self.refuse(key, "not a fraction", "give a number from 0 to 1".into()));
        }
        if !number.is_finite() {
            return Err(self.refuse(key, "not a number", "give one such as 0.33".into()));
        }
        Ok(number)
    }

    /// Whether a key is `true`.
    pub fn flag(&self, key: &str) -> bool {
        self.word(key).eq_ignore_ascii_case("true")
    }

    /// A refusal of a key. If the key is missing, the origin is the whole file.
    pub fn refuse(&self, key: &str, reason: &str, remedy: String) -> Refusal {
        let (given, origin) = match self.given.get(key) {
            Some(given) if is_secret(key) => (format!("{key}=..."), given.origin.clone()),
            Some(given) => (format!("{key}={}", given.value), given.origin.clone()),
            None => (key.to_owned(), self.origin(key)),
        };
        Refusal { origin, given, reason: reason.to_owned(), remedy, may_pass: false }
    }

    /// Defers a refusal, so that loading continues: a check may be for another host, and a tool may not
    /// use the setting.
    pub fn defer(&self, scope: Scope, refusal: Refusal) {
        self.deferred.borrow_mut().push((refusal, scope));
    }

    /// Removes and returns the deferred refusals.
    pub fn take_deferred(&self) -> Vec<(Refusal, Scope)> {
        self.deferred.take()
    }

    /// Adds a warning about a key.
    pub fn warn(&self, key: &str, text: impl Into<String>) {
        if let Some(given) = self.given.get(key) {
            self.warn_at(given.origin.clone(), key, text);
        }
    }

    /// Adds a warning about something that may be in another file.
    pub fn warn_at(&self, origin: Origin, key: &str, text: impl Into<String>) {
        let key = key.to_owned();
        self.warnings.borrow_mut().push(Warning { origin, key, text: text.into() });
    }

    /// Removes and returns all warnings.
    pub fn take_warnings(&self) -> Vec<Warning> {
        self.warnings.take()
    }

    /// The keys that have been read.
    pub fn asked(&self) -> BTreeSet<String> {
        self.asked.borrow().clone()
    }

    /// Checks every key: whether it is known, has a value of the right type, and has an effect.
    pub fn check_names(&self) -> Result<(), Refusal> {
        self.check_repeated()?;
        for (name, given) in &self.given {
            match (keys::find(name), in_correct_case(name)) {
                // A metrics provider takes arbitrary keys, so a wrong case is rarely an error.
                (_, Some(intended)) if intended.starts_with("metricsProvider.") => {
                    self.check_ignored(
                        name,
                        &given.value,
                        intended,
                        format!("did you mean {intended}?"),
                    )?;
                }
                (Some(key), _) => self.check_known(name, &given.value, key)?,
                (None, _) => self.check_unknown(name, &given.value)?,
            }
        }
        Ok(())
    }

    /// The last value of a key counts, as in Apache's server. Two different servers with one number
    /// are refused: dropping one would change the ensemble.
    fn check_repeated(&self) -> Result<(), Refusal> {
        for (key, previous) in &self.replaced {
            let current = &self.given[key];
            let location = match (&previous.origin, &current.origin) {
                (Origin::File(a, line), Origin::File(b, _)) if a == b => format!("line {line}"),
                (other, _) => other.to_string(),
            };
            if keys::is_server_list_key(key) && previous.value != current.value {
                let reason = format!("{key} is given twice, on {location} as {}", previous.value);
                let remedy = "give each server, group and weight a number of its own".to_owned();
                return Err(self.refuse(key, &reason, remedy));
            }
            self.warn(key, format!("is given on {location} too; the last one counts"));
        }
        Ok(())
    }

    fn check_known(&self, name: &str, value: &str, key: Key) -> Result<(), Refusal> {
        let is_true = value.eq_ignore_ascii_case("true");
        let is_false = value.eq_ignore_ascii_case("false");
        match key.value_type {
            // An unused provider of metrics may have any text for its ports.
            ValueType::Int { .. }
                if parse_integer(value).is_none() && key.part != Part::Metrics =>
            {
                return Err(self.refuse(name, "not a whole number", "give digits only".into()));
            }
            ValueType::Decimal | ValueType::Fraction if value.parse::<f64>().is_err() => {
                return Err(self.refuse(name, "not a number", "give one such as 0.33".into()));
            }
            ValueType::Flag if !is_true && !is_false => {
                let remedy = "give true or false".into();
                return Err(self.refuse(name, "neither true nor false", remedy));
            }
            ValueType::Guard if !is_true && !is_false && !value.is_empty() => {
                let remedy = "give true or false, and a comment a line of its own".into();
                return Err(self.refuse(name, "neither true nor false", remedy));
            }
            ValueType::Switch | ValueType::Guard if !is_true && !is_false => {
                self.warn(name, "is off: only the value true turns it on");
            }
            _ => {}
        }

        let off = key.is_boolean() && !is_true;
        match key.support {
            Support::Later(reason) if !off => self.warn(name, format!("{NO_EFFECT_YET}: {reason}")),
            Support::NoEffect(reason) if !off => self.warn(name, format!("{NO_EFFECT}: {reason}")),
            _ => {}
        }
        Ok(())
    }

    /// Reports a line that fails to set the key `meant`. It is an error only if the server would
    /// otherwise run without a member or a protection.
    fn check_ignored(
        &self,
        name: &str,
        value: &str,
        intended: &str,
        remedy: String,
    ) -> Result<(), Refusal> {
        let reason = format!("{NO_EFFECT} by this name");
        // No server has applied such a line, so no data is stored in the directory that it names.
        let is_directory =
            keys::find(intended).is_some_and(|key| key.decides == Some(Decides::Data));
        let is_already_set = self
            .given
            .get(intended)
            .is_some_and(|given| given.value == value || !keys::is_server_list_key(intended));
        let is_feature_off = keys::tunes_disabled_feature(intended, |key| self.given(key));
        if keys::is_essential(intended, value)
            && !is_feature_off
            && !is_directory
            && !is_already_set
        {
            return Err(self.refuse(name, &reason, remedy));
        }
        self.warn(name, format!("{reason}; {remedy}"));
        Ok(())
    }

    fn check_unknown(&self, name: &str, value: &str) -> Result<(), Refusal> {
        if let Some(intended) = without_stray_prefix(name) {
            let remedy = format!("begin the line with {intended}, without -D or a byte order mark");
            return self.check_ignored(name, value, intended, remedy);
        }
        if let Some((reason, remedy)) = misspelt::decisive(name, value) {
            return Err(self.refuse(name, &reason, remedy));
        }
        if let Some(rest) = name.strip_prefix("zookeeper.")
            && keys::find(rest).is_some()
        {
            self.warn(name, format!("{NO_EFFECT}; in a file write {rest}"));
            return Ok(());
        }
        if let Some(intended) = keys::nearest(name) {
            let remedy = format!("did you mean {intended}?");
            return Err(self.refuse(name, "no such key", remedy));
        }

        let text = match (name, self.origin(name)) {
            ("requireClientAuthScheme", _) => {
                format!(
                    "{NO_EFFECT}: {UNKNOWN_KEY}, also to Apache's server; sessionRequireClientSASLAuth=true \
                 requires a login"
                )
            }
            (_, Origin::CommandLine) => {
                format!("{NO_EFFECT}, unless a JAAS file names it: {UNKNOWN_KEY}")
            }
            _ => format!("{NO_EFFECT}: {UNKNOWN_KEY}"),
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
    let bare = bare.strip_prefix("-D").map_or(bare, keys::key_in);
    (bare != name && keys::find(bare).is_some()).then_some(bare)
}

fn in_correct_case(name: &str) -> Option<&'static str> {
    keys::all().map(|key| key.name).find(|key| *key != name && key.eq_ignore_ascii_case(name))
}

/// Reads decimal digits, or hexadecimal ones after `0x` or `#` as in Java's properties.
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
        let mut values = Values::default();
        let key = "DigestAuthenticationProvider.superDigest";
        values.set(key, "super:abc", Origin::CommandLine);
        let refusal = values.refuse(key, "bad", "fix it".into());
        assert!(!refusal.to_string().contains("abc"));
    }
}
