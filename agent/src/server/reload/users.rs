//! Reloads the SASL users automatically when their file changes.
//!
//! This does not apply any other settings. Changes to `zoo.cfg` still require an explicit reload.

use std::path::Path;

use crate::server::sasl::Sasl;
use crate::settings::effective::Effective;
use crate::settings::keys::Part;
use crate::settings::stores::{Stamp, stamp};
use crate::settings::{self, SaslSettings, Settings, Source};
use crate::worker::{Pool, Wake};

const CHECK_INTERVAL_MS: i64 = 5000;

/// Periodically checks the users file for changes on a worker thread.
pub struct UsersWatch {
    source: Source,
    helper: Pool<(Option<Stamp>, Option<Box<Settings>>)>,
    /// The file's stamp when it was last read. `None` forces the next check to read the file.
    stamp: Option<Stamp>,
    due_ms: i64,
}

impl UsersWatch {
    pub fn new(source: Source, wake: &Wake) -> UsersWatch {
        UsersWatch { source, helper: Pool::new("users", 1, wake), stamp: None, due_ms: 0 }
    }

    pub fn look(&mut self, sasl: &mut Sasl, active: &Effective, now_ms: i64) {
        let Some(SaslSettings { users_file: Some(file), .. }) = sasl.settings() else {
            return;
        };
        if let Some((stamp, new)) = self.helper.next_result() {
            self.stamp = stamp;
            let Some(new) = new else { return };
            if !active.agrees_with(&new.effective, &[Part::Logins, Part::Sasl]) {
                log::warn!("settings: needs_reload the SASL settings have changed");
                return;
            }
            sasl.replace(new.sasl);
        } else if now_ms >= self.due_ms && self.helper.pending() == 0 {
            self.due_ms = now_ms + CHECK_INTERVAL_MS;
            let source = self.source.clone();
            let file = file.clone();
            let previous = self.stamp.clone();
            if let Err(error) = self.helper.run(move || read_if_changed(&source, &file, previous)) {
                log::error!("settings: users_not_looked_at error=\"{error}\"");
            }
        }
    }
}

/// Returns the stamp to compare with at the next check, and the new settings if there are any.
fn read_if_changed(
    source: &Source,
    file: &Path,
    previous: Option<Stamp>,
) -> (Option<Stamp>, Option<Box<Settings>>) {
    let current = Some(stamp(file));
    if current == previous {
        return (current, None);
    }
    match settings::load(source) {
        Ok(settings) => (current, Some(Box::new(settings))),
        Err(refusal) => {
            log::error!(
                "settings: users_refused reason=\"{refusal}\" (keeping the previous users)"
            );
            (if refusal.may_pass { None } else { current }, None)
        }
    }
}
