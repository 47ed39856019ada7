//! Loads the users of SASL again when their file has changed, as a certificate is.
//!
//! Nothing else of the settings takes effect that way: an edited `zoo.cfg` waits for a reload.

use crate::server::{Parts, Server};
use crate::settings::keys::Part;
use crate::settings::stores::{Stamp, stamp};
use crate::settings::{self, SaslSettings, Settings, Source};
use crate::worker::{Pool, Wake};

/// Time between two checks of the file, in ms.
const LOOK_EVERY_MS: i64 = 5000;

/// The state of the checks, which run on a helper thread.
pub struct UsersWatch {
    source: Source,
    helper: Pool<(Stamp, Option<Box<Settings>>)>,
    /// Of the file as it was last read here.
    stamp: Option<Stamp>,
    due_ms: i64,
}

impl UsersWatch {
    pub fn new(source: Source, wake: &Wake) -> UsersWatch {
        UsersWatch { source, helper: Pool::new("users", 1, wake), stamp: None, due_ms: 0 }
    }
}

impl Server {
    pub(super) fn watch_users(&mut self) {
        let Parts { reloader, sasl, .. } = &mut self.parts;
        let Some(SaslSettings { users_file: Some(file), .. }) = sasl.settings() else {
            return;
        };
        let watch = &mut reloader.users;
        if let Some((stamp, new)) = watch.helper.next_result() {
            watch.stamp = Some(stamp);
            let Some(new) = new else { return };
            if !reloader.in_force.keys.agrees_with(&new.effective, &[Part::Logins, Part::Sasl]) {
                return log::warn!("settings: needs_reload the settings of SASL were edited");
            }
            sasl.replace(new.sasl);
        } else if self.now.mono_ms >= watch.due_ms && watch.helper.pending() == 0 {
            watch.due_ms = self.now.mono_ms + LOOK_EVERY_MS;
            let (source, file, before) = (watch.source.clone(), file.clone(), watch.stamp.clone());
            let look = move || {
                let now = stamp(&file);
                let new = if before.as_ref() == Some(&now) { None } else { read(&source) };
                (now, new)
            };
            if let Err(error) = watch.helper.run(look) {
                log::error!("settings: users_not_looked_at error=\"{error}\"");
            }
        }
    }
}

fn read(source: &Source) -> Option<Box<Settings>> {
    let refused = |why| log::error!("settings: users_refused reason=\"{why}\" (the old ones stay)");
    settings::load(source).map_err(refused).ok().map(Box::new)
}
