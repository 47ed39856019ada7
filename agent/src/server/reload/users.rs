//! Reloads the SASL users automatically when their file changes.
//!
//! This does not apply any other settings. Changes to `zoo.cfg` still require an explicit reload.

use std::path::Path;

use crate::server::sasl::SaslAuthenticator;
use crate::settings::effective::EffectiveSettings;
use crate::settings::keys::ServerComponent;
use crate::settings::tls_stores::{FileStamp, may_be_half_written, stamp};
use crate::settings::{self, SaslSettings, ServerSettings, SettingsSource};
use crate::worker::{ThreadPool, WakeFn};

const CHECK_INTERVAL_MS: i64 = 4000;

/// Periodically checks the users file for changes on a worker thread.
pub struct UsersFileWatcher {
    source: SettingsSource,
    worker: ThreadPool<(Option<FileStamp>, Option<Box<ServerSettings>>)>,
    /// The file's stamp when it was last read. `None` forces the next check to read the file.
    stamp: Option<FileStamp>,
    due_ms: i64,
}

impl UsersFileWatcher {
    pub fn new(source: SettingsSource, wake: &WakeFn) -> UsersFileWatcher {
        UsersFileWatcher {
            source,
            worker: ThreadPool::new("users", 1, wake),
            stamp: None,
            due_ms: 0,
        }
    }

    /// Ignores the result of the pending check, if there is one. The next check repeats its work.
    pub fn discard_pending_check(&mut self) {
        self.worker.discard_pending();
    }

    pub fn poll(&mut self, sasl: &mut SaslAuthenticator, active: &EffectiveSettings, now_ms: i64) {
        let Some(SaslSettings { users_file: Some(file), .. }) = sasl.settings() else {
            return;
        };
        if let Some((stamp, new)) = self.worker.next_result() {
            self.stamp = stamp;
            let Some(new) = new else { return };
            if !active
                .agrees_with(&new.effective, &[ServerComponent::Logins, ServerComponent::Sasl])
            {
                log::warn!("settings: needs_reload the SASL settings have changed");
                return;
            }
            sasl.replace(new.sasl);
        } else if now_ms >= self.due_ms && self.worker.pending() == 0 {
            self.due_ms = now_ms + CHECK_INTERVAL_MS;
            let source = self.source.clone();
            let file = file.clone();
            let previous = self.stamp.clone();
            if let Err(error) = self.worker.run(move || read_if_changed(&source, &file, previous)) {
                log::error!("settings: users_not_looked_at error=\"{error}\"");
            }
        }
    }
}

/// Returns the stamp to compare with at the next check, and the new settings if there are any.
fn read_if_changed(
    source: &SettingsSource,
    file: &Path,
    previous: Option<FileStamp>,
) -> (Option<FileStamp>, Option<Box<ServerSettings>>) {
    let current = Some(stamp(file));
    if current == previous {
        return (current, None);
    }
    let loaded = settings::load(source);
    if may_be_half_written(file) {
        return (previous, None);
    }
    match loaded {
        Ok(settings) => (current, Some(Box::new(settings))),
        Err(refusal) => {
            log::error!(
                "settings: users_refused reason=\"{refusal}\" (keeping the previous users)"
            );
            (if refusal.is_transient { None } else { current }, None)
        }
    }
}
