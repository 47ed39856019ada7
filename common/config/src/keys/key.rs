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
pub enum DefaultValue {
    None,
    /// A fixed value, written as it would appear in the configuration file.
    Value(&'static str),
    /// A value that depends on other settings or on the environment. The text describes it for the
    /// manual.
    Derived(&'static str),
}

/// The extent to which zk-agent supports a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SupportLevel {
    /// The setting is applied, with the same meaning as in ZooKeeper if it exists there.
    Supported,
    /// The setting does not apply to zk-agent. The text explains why, and appears in a warning.
    NoEffect(&'static str),
    /// The feature is not implemented. The text appears in a warning.
    NotImplemented(&'static str),
}

/// The critical aspect of the server that a setting controls, and that ignoring it would put at
/// risk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SettingRiskArea {
    /// Authentication and access control.
    Access,
    /// The membership of the ensemble.
    Members,
    /// The location of the data.
    Data,
}

/// The component that a setting belongs to. Components can only be enabled at startup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerComponent {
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
pub enum ZooKeeperSettingSource {
    /// The setting is read from `zoo.cfg`, or from a Java option with the prefix `zookeeper.`.
    FileOrOption,
    FileOnly,
    /// The setting is read only from a Java option, without the `zookeeper.` prefix.
    OptionOnly,
}

/// The definition of one setting.
#[derive(Clone, Copy, Debug)]
pub struct SettingKey {
    /// The name used in the configuration file. The Java property has the same name, usually with
    /// the prefix `zookeeper.`. A trailing `*` matches any suffix.
    pub name: &'static str,
    pub value_type: ValueType,
    pub preset: DefaultValue,
    pub support: SupportLevel,
    pub component: ServerComponent,
    /// Whether a reload applies the setting, provided that its component was enabled at startup.
    pub reloads: bool,
    pub decides: Option<SettingRiskArea>,
    /// Marks an access control key that is safe to ignore. Such a key either grants access, has the
    /// strictest value as its default, or supplies credentials that another key has to require.
    pub is_permissive: bool,
    pub zookeeper_source: ZooKeeperSettingSource,
    /// Whether open client connections depend on the setting. If so, a restart preserves the
    /// connections only if the value is unchanged.
    pub binds_connections: bool,
    /// Whether it is an error to write the setting in a file with the prefix `zookeeper.`, where it
    /// would have no effect.
    pub is_strict: bool,
    /// Whether a misspelling is a warning instead of an error, because earlier releases did not
    /// know the key and started with such a file.
    pub tolerates_typos: bool,
    /// Whether `check-config` prints the setting even if it is not configured, provided that its
    /// component is enabled.
    pub is_always_printed: bool,
    /// Whether the setting exists only in zk-agent.
    pub is_extension: bool,
    /// The description shown in the manual.
    pub description: &'static str,
}

const fn key(name: &'static str, value_type: ValueType, preset: DefaultValue) -> SettingKey {
    SettingKey {
        name,
        value_type,
        preset,
        support: SupportLevel::Supported,
        component: ServerComponent::Server,
        reloads: false,
        decides: None,
        is_permissive: false,
        zookeeper_source: ZooKeeperSettingSource::FileOrOption,
        binds_connections: false,
        is_strict: false,
        tolerates_typos: false,
        is_always_printed: false,
        is_extension: false,
        description: "",
    }
}

pub const fn text(name: &'static str) -> SettingKey {
    key(name, ValueType::Text, DefaultValue::None)
}

pub const fn secret(name: &'static str) -> SettingKey {
    key(name, ValueType::Secret, DefaultValue::None)
}

pub const fn int(name: &'static str, range: RangeInclusive<i64>) -> SettingKey {
    let min = *range.start();
    let max = *range.end();
    key(name, ValueType::Int { min, max, floor: min }, DefaultValue::None)
}

pub const fn long(name: &'static str) -> SettingKey {
    int(name, LONGS)
}

pub const fn decimal(name: &'static str) -> SettingKey {
    key(name, ValueType::Decimal, DefaultValue::None)
}

pub const fn fraction(name: &'static str) -> SettingKey {
    key(name, ValueType::Fraction, DefaultValue::None)
}

pub const fn flag(name: &'static str) -> SettingKey {
    key(name, ValueType::Flag, DefaultValue::Value("false"))
}

pub const fn switch(name: &'static str) -> SettingKey {
    key(name, ValueType::Switch, DefaultValue::Value("false"))
}

pub const fn guard(name: &'static str) -> SettingKey {
    key(name, ValueType::Guard, DefaultValue::Value("false"))
}

impl SettingKey {
    pub(super) const fn at_least(self, floor: i64) -> SettingKey {
        let ValueType::Int { min, max, .. } = self.value_type else { panic!("not a number") };
        SettingKey { value_type: ValueType::Int { min, max, floor }, ..self }
    }

    pub(super) const fn default(self, value: &'static str) -> SettingKey {
        SettingKey { preset: DefaultValue::Value(value), ..self }
    }

    pub(super) const fn derived(self, description: &'static str) -> SettingKey {
        SettingKey { preset: DefaultValue::Derived(description), ..self }
    }

    pub(super) const fn no_effect(self, reason: &'static str) -> SettingKey {
        SettingKey { support: SupportLevel::NoEffect(reason), ..self }
    }

    pub(super) const fn reloads(self) -> SettingKey {
        SettingKey { reloads: true, ..self }
    }

    pub(super) const fn decides(self, concern: SettingRiskArea) -> SettingKey {
        SettingKey {
            decides: Some(concern),
            binds_connections: matches!(concern, SettingRiskArea::Access),
            ..self
        }
    }

    /// Overrides the value implied by [`Self::decides`], so it must be called after that method.
    pub(super) const fn binds_connections(self, binds_connections: bool) -> SettingKey {
        SettingKey { binds_connections, ..self }
    }

    pub(super) const fn permissive(self) -> SettingKey {
        SettingKey { is_permissive: true, ..self }
    }

    pub(super) const fn file_only(self) -> SettingKey {
        SettingKey { zookeeper_source: ZooKeeperSettingSource::FileOnly, ..self }
    }

    pub(super) const fn option_only(self) -> SettingKey {
        SettingKey { zookeeper_source: ZooKeeperSettingSource::OptionOnly, ..self }
    }

    pub(super) const fn strict(self) -> SettingKey {
        SettingKey { is_strict: true, ..self }
    }

    pub(super) const fn tolerates_typos(self) -> SettingKey {
        SettingKey { tolerates_typos: true, ..self }
    }

    pub(super) const fn always_printed(self) -> SettingKey {
        SettingKey { is_always_printed: true, ..self }
    }

    pub(super) const fn extension(self) -> SettingKey {
        SettingKey { is_extension: true, ..self }
    }

    pub(super) const fn help(self, description: &'static str) -> SettingKey {
        SettingKey { description, ..self }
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
        if let DefaultValue::Value(value) = self.preset { Some(value) } else { None }
    }
}
