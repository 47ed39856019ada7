//! Reloads the settings after SIGHUP.
//!
//! A worker thread reads the settings, because the file system or DNS may be slow. The event loop
//! then applies them.

mod users;

use crate::log_events::{NEEDS_RESTART, RELOAD_REFUSED, SETTINGS_RELOADED};
use crate::server::sasl::Sasl;
use crate::service::logging;
use crate::service::reload_result::{self, Outcome};
use crate::service::systemd::Systemd;
use crate::settings::admission::Admission;
use crate::settings::effective::{Change, Effective};
use crate::settings::keys::Part;
use crate::settings::{self, Settings, Source};
use crate::worker::{Pool, Wake};
use users::UsersWatch;

/// The new settings, or the reason why they were rejected.
type Reloaded = Result<Box<Settings>, String>;

/// The keys that a reconfig removes from the configuration file. The last two are removed only if
/// this server's membership entry includes a client address.
const MEMBERSHIP_KEYS: [&str; 3] = ["peerType", "clientPort", "clientPortAddress"];

/// Reads new settings in the background and tracks how they differ from the active ones.
pub struct Reloader {
    source: Source,
    /// The most recently read settings, formatted as text.
    current: String,
    in_force: InForce,
    admission: Admission,
    pool: Pool<Reloaded>,
    /// Whether another reload was requested while one was running.
    again: bool,
    count: u64,
    users: UsersWatch,
}

impl Reloader {
    /// Creates the reloader for a server that started with `settings`, read from `source`.
    pub fn new(source: Source, settings: &Settings, wake: &Wake) -> Reloader {
        let source = settings.source_for_reloads(source);
        let pool = Pool::new("reload", 1, wake);
        let users = UsersWatch::new(source.clone(), wake);
        let current = settings.to_string();
        let in_force = InForce::of(settings);
        let admission = Admission::of(settings);
        Reloader { users, source, current, in_force, admission, pool, again: false, count: 0 }
    }

    /// Returns the most recently read settings, formatted as text.
    pub fn settings(&self) -> &str {
        &self.current
    }

    /// Returns the fingerprint of the settings under which the current connections were admitted.
    pub(super) fn admission(&self) -> &Admission {
        &self.admission
    }

    /// Starts reading the settings, or schedules another reload if one is already running.
    ///
    /// # Errors
    /// Fails if the worker thread cannot be started.
    pub(super) fn begin(&mut self, systemd: &Systemd) -> Result<(), String> {
        self.again = self.pool.pending() > 0;
        if self.again {
            return Ok(());
        }
        systemd.reloading();
        let source = self.source.clone();
        let read = move || settings::load(&source).map(Box::new).map_err(|error| error.to_string());
        self.pool.run(read).map_err(|error| error.to_string())
    }

    /// Returns the result of a finished reload, and applies any changed users to `sasl`. Call this
    /// once per turn.
    #[inline]
    pub(super) fn next(&mut self, sasl: &mut Sasl, now_ms: i64) -> Option<Reloaded> {
        self.users.look(sasl, &self.in_force.keys, now_ms);
        self.pool.next_result()
    }

    /// Records `new` as the active settings, and returns a description of each change.
    pub(super) fn adopt(&mut self, new: &Settings) -> Vec<String> {
        let changes = self.in_force.reload(new).into_iter().map(logged).collect();
        self.admission.on_reloaded(&Admission::of(new));
        logging::set_level(new.log_level);
        self.current = new.to_string();
        changes
    }

    /// Reports the outcome of a reload. If another reload was requested in the meantime, returns
    /// true instead, so that only the last outcome is reported.
    pub(super) fn finish(&mut self, outcome: &Outcome, systemd: &mut Systemd, now_ms: i64) -> bool {
        if let Err(error) = outcome {
            log::error!("{RELOAD_REFUSED} reason=\"{error}\"");
        }
        if self.again {
            systemd.ready();
            return true;
        }
        self.count += 1;
        reload_result::store(self.count, outcome);
        systemd.reloaded(&reload_result::status_line(outcome), now_ms);
        false
    }
}

/// Logs a change and returns its description for the operator.
fn logged(Change { text, is_applied }: Change) -> String {
    if is_applied {
        log::info!("{SETTINGS_RELOADED} {text}");
        return text;
    }
    log::warn!("{NEEDS_RESTART} {text}");
    format!("{text} (needs a restart)")
}

/// The settings of the running server.
struct InForce {
    keys: Effective,
    /// The most recently read membership entries.
    list: Vec<String>,
}

impl InForce {
    fn of(settings: &Settings) -> InForce {
        InForce { keys: settings.effective.clone(), list: settings.list() }
    }

    /// Returns the differences from `new`, and adopts the values that do not require a restart.
    fn reload(&mut self, new: &Settings) -> Vec<Change> {
        let stays_member = self.keys.has(Part::Ensemble) && new.peers.is_some();
        let is_dynamic = stays_member && new.core.reconfig_enabled;
        let lists_client = new
            .core
            .ensemble
            .as_ref()
            .is_some_and(|ensemble| ensemble.members.clients.contains_key(&ensemble.me));
        let ignored_keys: &[&str] = if is_dynamic && !new.lists_servers {
            &MEMBERSHIP_KEYS[..if lists_client { 3 } else { 1 }]
        } else if stays_member && !is_dynamic {
            // This key has no effect on a member without reconfig. The container entry point
            // changes it when the membership grows.
            &["standaloneEnabled"]
        } else {
            &[]
        };
        let mut changes = self.keys.reload(&new.effective, ignored_keys);

        // A section in the JAAS file can enable or disable SASL even if no key has changed.
        if self.keys.has(Part::Sasl) != new.sasl.is_some() {
            let text = if new.sasl.is_some() { "SASL" } else { "no SASL" }.to_owned();
            changes.push(Change { text, is_applied: false });
        }

        let previous = std::mem::replace(&mut self.list, new.list());
        let own_prefix =
            new.core.ensemble.as_ref().map(|ensemble| format!("server.{}=", ensemble.me));
        let own_prefix = own_prefix.filter(|own_prefix| {
            stays_member && previous.iter().any(|line| line.starts_with(own_prefix))
        });
        for line in self.list.iter().filter(|line| !is_dynamic && !previous.contains(line)) {
            let is_applied =
                own_prefix.as_ref().is_some_and(|own_prefix| !line.starts_with(own_prefix));
            changes.push(Change { text: line.clone(), is_applied });
        }
        changes
    }
}

#[cfg(test)]
mod tests;
