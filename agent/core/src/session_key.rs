//! The keys from which session passwords are derived. See `docs/sessions.md` for the design.
//!
//! A key must never appear in a log message, a backup or a reply. It is stored in its own file, and
//! is sent only between members that have authenticated each other.

use std::fmt;
use std::hash::Hasher;

use zk_wire::connect::{PASSWORD_BYTES, session_password};

/// Returns SipHash-2-4 of `words`. Without `key`, its results cannot be predicted from each other.
pub fn keyed_hash(key: u128, words: &[i64]) -> u64 {
    #[expect(deprecated, reason = "its successor does not accept a key")]
    let mut hasher = std::hash::SipHasher::new_with_keys((key >> 64) as u64, key as u64);
    for word in words {
        hasher.write(&word.to_le_bytes());
    }
    hasher.finish()
}

fn wide_keyed_hash(key: u128, first: i64, second: i64) -> u128 {
    let half = |number| u128::from(keyed_hash(key, &[first, second, number]));
    half(0) << 64 | half(1)
}

/// A secret key, or [`SessionKey::FORMULA`]. The `Debug` output omits the secret.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct SessionKey(pub u128);

impl SessionKey {
    /// Stands for ZooKeeper's formula, with which anybody can compute a password from a session ID.
    pub const FORMULA: SessionKey = SessionKey(0);

    pub fn is_secret(self) -> bool {
        self != SessionKey::FORMULA
    }

    /// Returns a session's password for a client with or without a certificate.
    pub fn password(self, session: i64, has_certificate: bool) -> [u8; PASSWORD_BYTES] {
        if self.is_secret() {
            wide_keyed_hash(self.0, session, has_certificate.into()).to_be_bytes()
        } else {
            session_password(session)
        }
    }

    /// Returns a number that identifies the key without revealing it. It is 0 for the formula.
    pub fn id(self) -> u64 {
        if self.is_secret() { keyed_hash(self.0, &[]) } else { 0 }
    }
}

impl fmt::Debug for SessionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SessionKey(id {:#x})", self.id())
    }
}

/// Orders the changes to an ensemble's keys, as a zxid orders its transactions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeyVersion {
    /// The epoch in which the change was made.
    pub epoch: i64,
    pub counter: i64,
}

/// The keys whose passwords a server accepts. The default is the formula alone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SessionKeys {
    pub version: KeyVersion,
    pub current: SessionKey,
    /// The key from which the sessions are moving, during a transition.
    pub previous: Option<SessionKey>,
    /// The wall-clock time until which an operator has asked to keep the formula, or 0.
    pub formula_until_ms: i64,
    /// Whether an operator has asked for a new key, which has to wait for the end of a transition.
    pub is_key_due: bool,
}

/// What an operator wants session passwords to be derived from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyChoice {
    /// ZooKeeper's formula, which a rollback needs.
    Formula,
    NewKey,
}

impl SessionKeys {
    /// How long the formula stays after an operator has chosen it, if no rollback follows.
    pub const FORMULA_KEPT_MS: i64 = 3_600_000;

    /// Returns the same keys with a newer version.
    #[must_use]
    pub fn renewed(self, epoch: i64) -> SessionKeys {
        SessionKeys {
            version: KeyVersion { epoch, counter: self.version.counter.wrapping_add(1) },
            ..self
        }
    }

    /// Returns whether [`Self::changed`] would keep every accepted key.
    pub fn allows(&self, choice: KeyChoice) -> bool {
        choice == KeyChoice::NewKey || self.accepted().filter(|key| key.is_secret()).count() < 2
    }

    /// Begins a transition. A new key is derived from `secret`, which must be random. If another
    /// transition is in progress, the new key only becomes due.
    #[must_use]
    pub fn changed(self, choice: KeyChoice, epoch: i64, secret: u128, wall_ms: i64) -> SessionKeys {
        let next = self.renewed(epoch);
        match choice {
            KeyChoice::Formula => SessionKeys {
                formula_until_ms: wall_ms + SessionKeys::FORMULA_KEPT_MS,
                ..next.with_current(SessionKey::FORMULA)
            },
            KeyChoice::NewKey if self.previous.is_some() => {
                SessionKeys { formula_until_ms: 0, is_key_due: true, ..next }
            }
            KeyChoice::NewKey => {
                let key = wide_keyed_hash(secret, wall_ms, next.version.counter);
                next.with_current(SessionKey(key))
            }
        }
    }

    /// Returns the keys to use beside a server that knows only the formula.
    #[must_use]
    pub fn fallen_back(self, epoch: i64) -> SessionKeys {
        let next = self.with_current(SessionKey::FORMULA);
        if next == self { self } else { next.renewed(epoch) }
    }

    fn with_current(self, current: SessionKey) -> SessionKeys {
        let previous = if current == self.current { self.previous } else { Some(self.current) };
        SessionKeys { current, previous, formula_until_ms: 0, is_key_due: false, ..self }
    }

    /// Ends the transition.
    #[must_use]
    pub fn finished(self, epoch: i64) -> SessionKeys {
        SessionKeys { previous: None, ..self.renewed(epoch) }
    }

    /// Returns whether the current key should be replaced as soon as all servers can use a key.
    pub fn wants_key(&self, wall_ms: i64) -> bool {
        self.previous.is_none()
            && (self.is_key_due || !self.current.is_secret() && wall_ms >= self.formula_until_ms)
    }

    pub fn accepted(&self) -> impl Iterator<Item = SessionKey> {
        std::iter::once(self.current).chain(self.previous)
    }
}

/// A learner's report on the keys that it has stored, and on the sessions that have moved to them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyProgress {
    pub version: KeyVersion,
    /// The sessions that have moved since the previous report.
    pub moved: Vec<i64>,
    /// Whether all of the learner's local sessions have moved or ended.
    pub is_done: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Goal: servers of different releases derive the same password from the same key.
    /// Method: the first value is the empty message's test vector from the SipHash paper. The
    /// others were computed with an independent implementation.
    #[test]
    fn the_derivation_is_fixed() {
        assert_eq!(keyed_hash(0x0706050403020100_0f0e0d0c0b0a0908, &[]), 0x726f_db47_dd0e_0e31);
        let password = |has_certificate| {
            u128::from_be_bytes(SessionKey(1 << 64 | 2).password(7, has_certificate))
        };
        assert_eq!(
            [password(false), password(true)],
            [0x50c20b5c8c6e4925_75272ec086b7caa4, 0xcc231a46bbfb4d16_5aeb5c4a86afae72]
        );
    }

    #[test]
    fn debug_output_has_no_key() {
        let key = SessionKey(0x1234_5678_9abc_def0);
        let text = format!("{:?}", SessionKeys { current: key, ..SessionKeys::default() });
        assert!(!text.contains(&key.0.to_string()) && !text.contains("12345678"), "{text}");
    }

    #[test]
    fn a_new_key_waits_for_the_transition_but_the_formula_can_reverse_it() {
        let moving = SessionKeys::default().changed(KeyChoice::NewKey, 1, 5, 0);
        let due = moving.changed(KeyChoice::NewKey, 1, 5, 0);
        assert!(due.accepted().eq(moving.accepted()) && !due.wants_key(0));
        assert!(due.finished(1).wants_key(0));

        let reversed = due.changed(KeyChoice::Formula, 1, 5, 0);
        assert_eq!(Vec::from_iter(reversed.accepted()), [SessionKey::FORMULA, moving.current]);
        let rotating = due.finished(1).changed(KeyChoice::NewKey, 1, 5, 0);
        assert!(!rotating.is_key_due && !rotating.allows(KeyChoice::Formula));
    }

    #[test]
    fn a_fallback_keeps_the_secret_key_and_ends_the_operators_choice() {
        let keyed = SessionKeys::default().changed(KeyChoice::NewKey, 1, 5, 0);
        let fallen_back = keyed.fallen_back(2);
        assert_eq!(Vec::from_iter(fallen_back.accepted()), [SessionKey::FORMULA, keyed.current]);
        assert_eq!(fallen_back.fallen_back(3), fallen_back);

        let chosen = keyed.finished(1).changed(KeyChoice::Formula, 1, 5, 100).finished(1);
        let is_wanted = [100, 100 + SessionKeys::FORMULA_KEPT_MS].map(|ms| chosen.wants_key(ms));
        assert_eq!(is_wanted, [false, true]);
        assert!(chosen.fallen_back(1).wants_key(100));
    }
}
