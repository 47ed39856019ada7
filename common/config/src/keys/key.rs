//! What the table declares about one key, and the functions that write a row.

use std::ops::RangeInclusive;

pub const INT_MAX: i64 = i32::MAX as i64;
/// For keys whose sign Apache's server does not check: 0 or less means off, or the minimum.
pub const INTS: RangeInclusive<i64> = i64::MIN..=INT_MAX;
pub const LONGS: RangeInclusive<i64> = i64::MIN..=i64::MAX;
pub const PORTS: RangeInclusive<i64> = 0..=65_535;

/// How a value is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ValueType {
    Text,
    /// Text that is never printed.
    Secret,
    /// A whole number from `least` to `most`. One below `floor` means `floor`.
    Int {
        least: i64,
        most: i64,
        floor: i64,
    },
    Decimal,
    /// A decimal number from 0 to 1.
    Fraction,
    /// `true` or `false` in any case; anything else is refused, as Apache does.
    Flag,
    /// A property: on for `true` in any case and off for anything else, as in Apache's server.
    Switch,
    /// A switch that keeps clients out. A typo is refused, because off would let them in.
    Guard,
}

/// The value of a key that is not given.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Preset {
    None,
    /// As it would be written in the file.
    Value(&'static str),
    /// It depends on something else, and is described for the manual.
    Derived(&'static str),
}

/// What this server does with a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Support {
    /// It does what it does in Apache's server.
    Honoured,
    /// It will never have an effect here; a warning gives the reason.
    NoEffect(&'static str),
    /// It has no effect yet; a warning gives the reason.
    Later(&'static str),
}

/// What is at stake if a key is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decides {
    /// Who gets in, and what they may do.
    Access,
    /// Which servers form the ensemble.
    Members,
    /// Where the data is.
    Data,
}

/// A part of the server that is set up at the start, or not at all.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// Every server has it.
    Server,
    Ensemble,
    /// A port for clients with TLS.
    ClientTls,
    PeerTls,
    /// The stores `ssl.*`, which the admin port may use too.
    ClientStores,
    /// The stores `ssl.quorum.*`, likewise.
    PeerStores,
    /// SASL for clients or between servers.
    Logins,
    /// SASL for clients.
    Sasl,
    PeerSasl,
    Admin,
    /// The port for Prometheus.
    Metrics,
    MetricsStores,
}

/// Where ZooKeeper looks for a key. zk-agent accepts every key in both places.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ZooKeeperSource {
    /// In zoo.cfg, or in a Java option with the prefix `zookeeper.`.
    FileOrOption,
    FileOnly,
    /// Only in a Java option, which has no prefix.
    OptionOnly,
}

#[derive(Clone, Copy, Debug)]
pub struct Key {
    /// Its name in the file; the Java property is `zookeeper.` and this name, or just this name. A
    /// star at the end stands for any rest.
    pub name: &'static str,
    pub value_type: ValueType,
    pub preset: Preset,
    pub support: Support,
    pub part: Part,
    /// A reload applies it, if the server was started with its part.
    pub reloads: bool,
    pub decides: Option<Decides>,
    /// Marks an access control key that is safe to ignore. Such a key either grants access, has the
    /// strictest value as its default, or supplies credentials that another key has to require.
    pub is_permissive: bool,
    pub zookeeper_source: ZooKeeperSource,
    /// Open plaintext connections depend on it, so a restart keeps them only if it is unchanged.
    pub binds_connections: bool,
    /// With the prefix `zookeeper.`, which has no effect in a file, it is refused.
    pub is_strict: bool,
    /// `check-config` prints it also when it is not given, if the server has its part.
    pub is_usual: bool,
    /// Apache's server does not have it.
    pub is_ours: bool,
    /// For the manual.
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
    let least = *range.start();
    let most = *range.end();
    key(name, ValueType::Int { least, most, floor: least }, Preset::None)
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
        let ValueType::Int { least, most, .. } = self.value_type else { panic!("not a number") };
        Key { value_type: ValueType::Int { least, most, floor }, ..self }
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

    /// Overrides what [`Key::decides`] implies, and must come after it.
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

    /// Whether its value is true or false.
    pub fn is_boolean(&self) -> bool {
        matches!(self.value_type, ValueType::Flag | ValueType::Switch | ValueType::Guard)
    }

    /// The beginning of its names, if it stands for several.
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

    /// Its default, if that is a plain value.
    pub fn default_value(&self) -> Option<&'static str> {
        if let Preset::Value(value) = self.preset { Some(value) } else { None }
    }
}
