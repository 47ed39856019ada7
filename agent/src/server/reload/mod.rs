//! Reloads the settings after SIGHUP.
//!
//! A worker thread reads the settings, because the file system or DNS may be slow. The event loop
//! then applies them.

mod users;

use std::io;

use crate::log_events::{NEEDS_RESTART, RELOAD_REFUSED, SETTINGS_RELOADED};
use crate::server::sasl::SaslAuthenticator;
use crate::service::logging;
use crate::service::reload_result::{self, ReloadOutcome};
use crate::service::systemd::SystemdNotifier;
use crate::settings::admission::AdmissionFingerprint;
use crate::settings::effective::{EffectiveSettings, SettingChange};
use crate::settings::keys::ServerComponent;
use crate::settings::{self, ServerSettings, SettingError, SettingsSource};
use crate::worker::{ThreadPool, WakeFn};
use users::UsersFileWatcher;

/// The new settings, or the reason why they were rejected.
type SettingsLoadResult = Result<Box<ServerSettings>, SettingError>;

/// The keys that a reconfig removes from the configuration file. The last two are removed only if
/// this server's membership entry includes a client address.
const MEMBERSHIP_KEYS: [&str; 3] = ["peerType", "clientPort", "clientPortAddress"];

/// Reads new settings in the background and tracks how they differ from the active ones.
pub struct SettingsReloader {
    source: SettingsSource,
    /// The text that [`SettingsReloader::settings`] returns.
    current: String,
    active: ActiveSettings,
    admission: AdmissionFingerprint,
    pool: ThreadPool<SettingsLoadResult>,
    /// Whether another reload was requested while one was running.
    is_reload_queued: bool,
    count: u64,
    users: UsersFileWatcher,
}

impl SettingsReloader {
    /// Creates the reloader for a server that started with `settings`, read from `source`.
    pub fn new(
        source: SettingsSource,
        settings: &ServerSettings,
        wake: &WakeFn,
    ) -> SettingsReloader {
        let source = settings.source_for_reloads(source);
        SettingsReloader {
            users: UsersFileWatcher::new(source.clone(), wake),
            source,
            current: settings.to_string(),
            active: ActiveSettings::of(settings),
            admission: AdmissionFingerprint::of(settings),
            pool: ThreadPool::new("reload", 1, wake),
            is_reload_queued: false,
            count: 0,
        }
    }

    /// Returns the settings in use in `zoo.cfg` syntax. Comments at the end list the reloaded
    /// changes that need a restart.
    pub fn settings(&self) -> &str {
        &self.current
    }

    /// Returns the fingerprint of the settings under which the current connections were admitted.
    pub(super) fn admission(&self) -> &AdmissionFingerprint {
        &self.admission
    }

    /// Starts reading the settings, or schedules another reload if one is already running.
    ///
    /// # Errors
    /// Fails if the worker thread cannot be started.
    pub(super) fn begin(&mut self, systemd: &SystemdNotifier) -> io::Result<()> {
        self.is_reload_queued = self.pool.pending() > 0;
        if self.is_reload_queued {
            return Ok(());
        }
        systemd.reloading();
        let source = self.source.clone();
        let read = move || settings::load(&source).map(Box::new);
        self.pool.run(read)
    }

    /// Returns the result of a finished reload, and applies any changed users to `sasl`. Call this
    /// once per turn.
    #[inline]
    pub(super) fn next(
        &mut self,
        sasl: &mut SaslAuthenticator,
        now_ms: i64,
    ) -> Option<SettingsLoadResult> {
        // A reload also reads the users file, and an older read must never replace a newer one.
        if self.pool.pending() > 0 {
            self.users.discard_pending_check();
        } else {
            self.users.poll(sasl, &self.active.keys, now_ms);
        }
        self.pool.next_result()
    }

    /// Records `new` as the active settings, and returns a description of each change.
    pub(super) fn adopt(&mut self, new: &ServerSettings) -> Vec<String> {
        let changes = self.active.reload(new);
        self.current = self.active.describe(&changes);
        let changes = changes.into_iter().map(log_change).collect();
        self.admission.on_reloaded(&AdmissionFingerprint::of(new));
        logging::set_level(new.log_level);
        changes
    }

    /// Reports the outcome of a reload. If another reload was requested in the meantime, returns
    /// true instead, so that only the last outcome is reported.
    pub(super) fn finish(
        &mut self,
        outcome: &ReloadOutcome,
        systemd: &mut SystemdNotifier,
        now_ms: i64,
    ) -> bool {
        if let Err(error) = outcome {
            log::error!("{RELOAD_REFUSED} reason=\"{error}\"");
        }
        if self.is_reload_queued {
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
fn log_change(SettingChange { text, is_applied }: SettingChange) -> String {
    if is_applied {
        log::info!("{SETTINGS_RELOADED} {text}");
        return text;
    }
    log::warn!("{NEEDS_RESTART} {text}");
    format!("{text} (needs a restart)")
}

/// The settings of the running server.
struct ActiveSettings {
    keys: EffectiveSettings,
    /// The most recently read membership entries, except for changes that need a restart.
    members: Vec<String>,
}

impl ActiveSettings {
    fn of(settings: &ServerSettings) -> ActiveSettings {
        ActiveSettings { keys: settings.effective.clone(), members: settings.membership_lines() }
    }

    /// Returns the differences from `new`, and adopts the values that do not require a restart.
    fn reload(&mut self, new: &ServerSettings) -> Vec<SettingChange> {
        let stays_member = self.keys.has(ServerComponent::Ensemble) && new.peers.is_some();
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
        if self.keys.has(ServerComponent::Sasl) != new.sasl.is_some() {
            let text = if new.sasl.is_some() { "SASL" } else { "no SASL" }.to_owned();
            changes.push(SettingChange { text, is_applied: false });
        }

        if is_dynamic {
            self.members = new.membership_lines();
        } else {
            changes.extend(self.reload_members(new, stays_member));
        }
        changes
    }

    /// Returns the changed membership entries, and adopts each one that needs no restart.
    fn reload_members(&mut self, new: &ServerSettings, stays_member: bool) -> Vec<SettingChange> {
        let own_prefix =
            new.core.ensemble.as_ref().map(|ensemble| format!("server.{}=", ensemble.me));
        let is_own = |line: &str| own_prefix.as_ref().is_some_and(|own| line.starts_with(own));
        let own_line = self.members.iter().find(|line| stays_member && is_own(line));

        let lines = new.membership_lines();
        let changed = lines.iter().filter(|line| !self.members.contains(line));
        let changes = changed
            .map(|line| SettingChange {
                text: line.clone(),
                is_applied: own_line.is_some() && !is_own(line),
            })
            .collect();
        if let Some(own_line) = own_line {
            // A role can change at run time, but this server's addresses cannot.
            let addresses = |line: &str| line.replace(":participant", "").replace(":observer", "");
            let has_moved = |line: &str| is_own(line) && addresses(line) != addresses(own_line);
            let in_use = |line: String| if has_moved(&line) { own_line.clone() } else { line };
            self.members = lines.into_iter().map(in_use).collect();
        }
        changes
    }

    /// Formats these settings like [`ServerSettings`], with a comment for each pending change.
    fn describe(&self, changes: &[SettingChange]) -> String {
        let pending = changes.iter().filter(|change| !change.is_applied);
        let comments = pending.map(|change| format!("# needs a restart: {}", change.text));
        let lines = self.members.iter().cloned().chain(comments);
        lines.fold(self.keys.to_string(), |text, line| text + &line + "\n")
    }
}

#[cfg(test)]
mod tests;
