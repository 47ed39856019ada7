//! Reads and encodes the `session-keys` file, which uses the same checksummed text format as
//! `identity`. Only the server's user may read it, and no message may quote it.
//!
//! ```text
//! zk-agent session-keys
//! format=1
//! epoch=5
//! counter=2
//! current=KEY
//! previous=KEY              only during a transition
//! formula_until_ms=0
//! key_due=1                 only while a new key waits for the end of a transition
//!
//! KEY = 32 hex digits, which are all 0 for ZooKeeper's formula
//! ```

use std::path::Path;

use zk_core::session_key::{KeyVersion, SessionKey, SessionKeys};

use super::identity::MetadataFields;
use super::provenance::{self, EncodedFile};
use crate::disk::error::{DiskError, Result};

/// The name of the file that stores the keys for session passwords.
pub const SESSION_KEYS: &str = "session-keys";

/// Reads the keys in `dir`. Without an intact file, a member gets them from the other members, and
/// a standalone server creates a new key.
///
/// # Errors
/// Fails if the file exists but cannot be read.
pub fn load(dir: &Path) -> Result<SessionKeys> {
    match provenance::read(dir, SESSION_KEYS, decode) {
        Err(DiskError::InvalidMetadata { path, .. }) => {
            log::warn!(
                "disk: ignored file={} reason=\"it is damaged, so sessions may expire\"",
                path.display()
            );
            Ok(SessionKeys::default())
        }
        other => other.map(Option::unwrap_or_default),
    }
}

pub fn encode(keys: &SessionKeys) -> EncodedFile {
    let hex = |key: SessionKey| format!("{:032x}", key.0);
    let fields = [
        ("epoch", Some(keys.version.epoch.to_string())),
        ("counter", Some(keys.version.counter.to_string())),
        ("current", Some(hex(keys.current))),
        ("previous", keys.previous.map(hex)),
        ("formula_until_ms", Some(keys.formula_until_ms.to_string())),
        ("key_due", keys.is_key_due.then(|| "1".to_owned())),
    ];
    provenance::encode(SESSION_KEYS, &fields)
}

fn decode(fields: &MetadataFields<'_>) -> Result<SessionKeys> {
    let key = |name| {
        let number = fields.get(name).and_then(|text| u128::from_str_radix(text, 16).ok());
        number.map(SessionKey).ok_or_else(|| fields.damaged("a key is not valid"))
    };
    Ok(SessionKeys {
        version: KeyVersion {
            epoch: fields.number("epoch", 10)?,
            counter: fields.number("counter", 10)?,
        },
        current: key("current")?,
        previous: fields.get("previous").map(|_| key("previous")).transpose()?,
        formula_until_ms: fields.number("formula_until_ms", 10)?,
        is_key_due: fields.get("key_due").is_some(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_loaded_unless_a_bit_has_flipped() {
        let keys = SessionKeys {
            version: KeyVersion { epoch: 5, counter: 2 },
            current: SessionKey(u128::MAX - 1),
            previous: Some(SessionKey::FORMULA),
            formula_until_ms: 1_700_000_000_000,
            is_key_due: true,
        };
        let dir = tempfile::tempdir().unwrap();
        let (name, mut bytes) = encode(&keys);
        std::fs::write(dir.path().join(name), &bytes).unwrap();
        assert_eq!(load(dir.path()).unwrap(), keys);

        bytes[70] ^= 1;
        std::fs::write(dir.path().join(name), &bytes).unwrap();
        assert_eq!(load(dir.path()).unwrap(), SessionKeys::default());
    }
}
