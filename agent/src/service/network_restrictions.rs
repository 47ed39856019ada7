//! Detects whether the unit's network restrictions, such as `IPAddressDeny=`, have changed.
//!
//! A socket keeps the cgroup and network namespace in which it was created, so a socket that
//! survives a restart also keeps the old restrictions. The sandboxed server cannot query them.
//! Instead, `zk-agent-restrictions@.service` provides a fingerprint, which is empty if there are no
//! restrictions. The server records the fingerprint of its sockets in the runtime directory.

use std::fs;
use std::path::PathBuf;

use super::systemd::runtime_directory;

/// The restrictions under which this process creates its sockets.
#[derive(Debug)]
pub struct NetworkRestrictions {
    fingerprint: String,
    record_path: PathBuf,
}

impl NetworkRestrictions {
    /// Reads the current fingerprint. Returns `None` if the service manager does not provide one.
    pub fn from_environment() -> Option<NetworkRestrictions> {
        Some(NetworkRestrictions {
            fingerprint: std::env::var("UNIT_NETWORK_FINGERPRINT").ok()?,
            record_path: runtime_directory()?.join("network-fingerprint"),
        })
    }

    /// Returns whether the kept sockets were created under other restrictions.
    ///
    /// Older releases leave no record, so their sockets are assumed to be unrestricted.
    pub fn have_changed(&self) -> bool {
        fs::read_to_string(&self.record_path).unwrap_or_default() != self.fingerprint
    }

    /// Records the fingerprint. Call this only after all older sockets have been closed.
    pub fn record(&self) {
        if let Err(error) = fs::write(&self.record_path, &self.fingerprint) {
            log::warn!(
                "sockets: restrictions_not_recorded file={} error=\"{error}\" (the next restart \
                 may disconnect clients)",
                self.record_path.display()
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adding_changing_and_removing_restrictions_are_each_detected_once() {
        let directory = tempfile::tempdir().unwrap();
        let changes = ["", "a", "a", "b", "", ""].map(|fingerprint| {
            let restrictions = NetworkRestrictions {
                fingerprint: fingerprint.to_owned(),
                record_path: directory.path().join("record"),
            };
            let have_changed = restrictions.have_changed();
            restrictions.record();
            have_changed
        });
        assert_eq!(changes, [false, true, false, true, true, false]);
    }
}
