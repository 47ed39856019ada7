//! Defines an entry of the settings table, and the builder functions used to declare one.

use std::ops::RangeInclusive;

pub const INT_MAX: i64 = i32::MAX as i64;
/// The range for settings whose sign ZooKeeper does not check. Depending on the setting, a value of
/// 0 or less disables the feature or selects the minimum.
pub const INTS: RangeInclusive<i64> = i64::MIN..=INT_MAX;
pub const LONGS: RangeInclusive<i64> = i64::MIN..=i64::MAX;
pub const PORTS: RangeInclusive<i64> = 0..=65_535;

/// The syntax of a setting's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ValueType {
    Text,
    /// Text that is never printed.
    Secret,
    /// An integer in the range `min..=max`. Values below `floor` are raised to `floor`.
    Int {
        min: i64,
        max: i64,
        floor: i64,
    },
    Decimal,
    /// A decimal number from 0 to 1.
    Fraction,
    /// A case-insensitive `true` or `false`. As in ZooKeeper, any other value is rejected.
    Flag,
    /// A boolean Java property. As in ZooKeeper, every value other than a case-insensitive `true`
    /// means false.
    Switch,
    /// A boolean that restricts access. A mistyped value is rejected, because treating it as false
    /// would admit unauthorized clients.
    Guard,
}

/// The default value of a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Preset {
    None,
    /// A fixed value, written as it would appear in the configuration file.
    Value(&'static str),
    /// A value that depends on other settings or on the environment. The text describes it for the
    /// manual.
    Derived(&'static str),
}

/// The extent to which zk-agent supports a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Support {
    /// The setting is applied, with the same meaning as in ZooKeeper if it exists there.
    Honoured,
    /// The setting does not apply to zk-agent. The text explains why, and appears in a warning.
    NoEffect(&'static str),
    /// The feature is not implemented. The text appears in a warning.
    Later(&'static str),
}

/// The critical aspect of the server that a setting controls, and that ignoring it would put at
/// risk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decides {
    /// Authentication and access control.
    Access,
    /// The membership of the ensemble.
    Members,
    /// The location of the data.
    Data,
}

/// The component that a setting belongs to. Components can only be enabled at startup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// The base server, which is always enabled.
    Server,
    Ensemble,
    /// A client port that accepts TLS.
    ClientTls,
    PeerTls,
    /// The `ssl.*` key store and trust store, which the admin port may also use.
    ClientStores,
    /// The `ssl.quorum.*` key store and trust store, which the admin port may also use.
    PeerStores,
    /// The JAAS and Kerberos configuration, which client and quorum authentication share.
    Logins,
    /// SASL authentication of clients.
    Sasl,
    PeerSasl,
    Admin,
    /// The Prometheus metrics port.
    Metrics,
    MetricsStores,
}

/// The places from which ZooKeeper reads a setting. zk-agent accepts every setting both in the
/// configuration file and as a Java option.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ZooKeeperSource {
    /// The setting is read from `zoo.cfg`, or from a Java option with the prefix `zookeeper.`.
    FileOrOption,
    FileOnly,
    /// The setting is read only from a Java option, without the `zookeeper.` prefix.
    OptionOnly,
}

/// The definition of one setting.
#[derive(Clone, Copy, Debug)]
pub struct Key {
    /// The name used in the configuration file. The Java property has the same name, usually with
    /// the prefix `zookeeper.`. A trailing `*` matches any suffix.
    pub name: &'static str,
    pub value_type: ValueType,
    pub preset: Preset,
    pub support: Support,
    pub part: Part,
    /// Whether a reload applies the setting, provided that its component was enabled at startup.
    pub reloads: bool,
    pub decides: Option<Decides>,
    /// Marks an access control key that is safe to ignore. Such a key either grants access, has the
    /// strictest value as its default, or supplies credentials that another key has to require.
    pub is_permissive: bool,
    pub zookeeper_source: ZooKeeperSource,
    /// Whether open plaintext connections depend on the setting. If so, a restart preserves the
    /// connections only if the value is unchanged.
    pub binds_connections: bool,
    /// Whether it is an error to write the setting in a file with the prefix `zookeeper.`, where it
    /// would have no effect.
    pub is_strict: bool,
    /// Whether `check-config` prints the setting even if it is not configured, provided that its
    /// component is enabled.
    pub is_usual: bool,
    /// Whether the setting exists only in zk-agent.
    pub is_ours: bool,
    /// The description shown in the manual.
    pub about: &'static str,
}

const fn key(name: &'static str, value_type: ValueType, preset: Preset) -> Key {
    Key {
        name,
        value_type,
        preset,
        support: Support::Honoured,
        part: Part::Server,
        reloads: false,
        decides: None,
        is_permissive: false,
        zookeeper_source: ZooKeeperSource::FileOrOption,
        binds_connections: false,
        is_strict: false,
        is_usual: false,
        is_ours: false,
        about: "",
    }
}

pub const fn text(name: &'static str) -> Key {
    key(name, ValueType::Text, Preset::None)
}

pub const fn secret(name: &'static str) -> Key {
    key(name, ValueType::Secret, Preset::None)
}

pub const fn int(name: &'static str, range: RangeInclusive<i64>) -> Key {
    let min = *range.start();
    let max = *range.end();
    key(name, ValueType::Int { min, max, floor: min }, Preset::None)
}

pub const fn long(name: &'static str) -> Key {
    int(name, LONGS)
}

pub const fn decimal(name: &'static str) -> Key {
    key(name, ValueType::Decimal, Preset::None)
}

pub const fn fraction(name: &'static str) -> Key {
    key(name, ValueType::Fraction, Preset::None)
}

pub const fn flag(name: &'static str) -> Key {
    key(name, ValueType::Flag, Preset::Value("false"))
}

pub const fn switch(name: &'static str) -> Key {
    key(name, ValueType::Switch, Preset::Value("false"))
}

pub const fn guard(name: &'static str) -> Key {
    key(name, ValueType::Guard, Preset::Value("false"))
}

impl Key {
    pub(super) const fn at_least(self, floor: i64) -> Key {
        let ValueType::Int { min, max, .. } = self.value_type else { panic!("not a number") };
        Key { value_type: ValueType::Int { min, max, floor }, ..self }
    }

    pub(super) const fn default(self, value: &'static str) -> Key {
        Key { preset: Preset::Value(value), ..self }
    }

    pub(super) const fn derived(self, description: &'static str) -> Key {
        Key { preset: Preset::Derived(description), ..self }
    }

    pub(super) const fn no_effect(self, reason: &'static str) -> Key {
        Key { support: Support::NoEffect(reason), ..self }
    }

    pub(super) const fn reloads(self) -> Key {
        Key { reloads: true, ..self }
    }

    pub(super) const fn decides(self, concern: Decides) -> Key {
        Key {
            decides: Some(concern),
            binds_connections: matches!(concern, Decides::Access),
            ..self
        }
    }

    /// Overrides the value implied by [`Self::decides`], so it must be called after that method.
    pub(super) const fn binds_connections(self, binds_connections: bool) -> Key {
        Key { binds_connections, ..self }
    }

    pub(super) const fn permissive(self) -> Key {
        Key { is_permissive: true, ..self }
    }

    pub(super) const fn file_only(self) -> Key {
        Key { zookeeper_source: ZooKeeperSource::FileOnly, ..self }
    }

    pub(super) const fn option_only(self) -> Key {
        Key { zookeeper_source: ZooKeeperSource::OptionOnly, ..self }
    }

    pub(super) const fn strict(self) -> Key {
        Key { is_strict: true, ..self }
    }

    pub(super) const fn usual(self) -> Key {
        Key { is_usual: true, ..self }
    }

    pub(super) const fn ours(self) -> Key {
        Key { is_ours: true, ..self }
    }

    pub(super) const fn does(self, about: &'static str) -> Key {
        Key { about, ..self }
    }

    pub fn is_boolean(&self) -> bool {
        matches!(self.value_type, ValueType::Flag | ValueType::Switch | ValueType::Guard)
    }

    /// Returns the part of the name before the trailing `*`, if this is a wildcard key.
    pub fn prefix(&self) -> Option<&'static str> {
        self.name.strip_suffix('*')
    }

    /// Returns whether `name` starts with this key's name up to and including its last dot.
    pub fn family_contains(&self, name: &str) -> bool {
        self.name.rfind('.').is_some_and(|dot| name.starts_with(&self.name[..=dot]))
    }

    /// Returns whether `value` is the default, ignoring case.
    pub fn defaults_to(&self, value: &str) -> bool {
        self.default_value().is_some_and(|default| default.eq_ignore_ascii_case(value))
    }

    /// Returns the default value, unless there is none or it is derived.
    pub fn default_value(&self) -> Option<&'static str> {
        if let Preset::Value(value) = self.preset { Some(value) } else { None }
    }
}
