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

#[cfg(test)]
mod tests {
    use std::fs::{self, File};
    use std::sync::Arc;
    use std::time::{Duration, Instant, SystemTime};

    use super::*;
    use crate::settings::admission::{user_hash, user_hashes};
    use crate::test_server::{SASL_USERS, TestHost};
    use crate::testing::{TEST_TIMEOUT, logged};

    struct WatchedUsers {
        host: TestHost,
        active: EffectiveSettings,
        sasl: SaslAuthenticator,
        watcher: UsersFileWatcher,
    }

    impl WatchedUsers {
        fn new() -> WatchedUsers {
            let host = TestHost::new();
            let (source, settings) = host.configure(SASL_USERS);
            let wake: WakeFn = Arc::new(|| ());
            let sasl = SaslAuthenticator::new(settings.sasl, &wake);
            let watcher = UsersFileWatcher::new(source, &wake);
            WatchedUsers { host, active: settings.effective, sasl, watcher }
        }

        /// Replaces the users with a file that is old enough to be read.
        fn write(&self, users: &str) {
            let path = self.host.file("users");
            fs::write(&path, users).unwrap();
            let modified = SystemTime::now() - Duration::from_secs(60);
            File::open(path).unwrap().set_modified(modified).unwrap();
        }

        /// Completes any check that is due, and returns whether it has replaced the users.
        fn check(&mut self, now_ms: i64) -> bool {
            let deadline = Instant::now() + TEST_TIMEOUT;
            self.watcher.poll(&mut self.sasl, &self.active, now_ms);
            while self.watcher.worker.pending() > 0 {
                assert!(Instant::now() < deadline, "the checks do not end");
                std::thread::sleep(Duration::from_millis(1));
                self.watcher.poll(&mut self.sasl, &self.active, now_ms);
            }
            std::mem::take(&mut self.sasl.is_replaced)
        }
    }

    #[test]
    fn a_changed_file_is_applied_once_at_the_next_check_unless_it_is_invalid() {
        let mut users = WatchedUsers::new();
        users.write("ann:1");
        assert!(users.check(0));
        assert!(!users.check(CHECK_INTERVAL_MS), "the file has not changed");

        users.write("ann:22");
        assert!(!users.check(2 * CHECK_INTERVAL_MS - 1), "no check is due");
        assert!(users.check(2 * CHECK_INTERVAL_MS));

        users.write("no password");
        assert!(!users.check(3 * CHECK_INTERVAL_MS));
        assert_eq!(user_hashes(users.sasl.settings()), [user_hash("ann", "22")].into());
    }

    #[test]
    fn an_invalid_file_is_reported_once() {
        let users = WatchedUsers::new();
        users.write("no password");
        let file = users.host.file("users");
        let lines = logged(|| {
            let (stamp, _) = read_if_changed(&users.watcher.source, &file, None);
            read_if_changed(&users.watcher.source, &file, stamp);
        });
        assert!(matches!(&lines[..], [line] if line.contains("users_refused")), "{lines:?}");
    }

    #[test]
    fn users_are_not_applied_together_with_sasl_settings_that_need_a_reload() {
        let mut users = WatchedUsers::new();
        users.host.configure(&format!("{SASL_USERS}kerberos.removeRealmFromPrincipal=true"));
        users.write("ann:new");
        let lines = logged(|| assert!(!users.check(0)));
        assert_eq!(lines, ["WARN settings: needs_reload the SASL settings have changed"]);
    }

    #[test]
    fn a_discarded_check_changes_nothing_and_is_repeated() {
        let mut users = WatchedUsers::new();
        users.write("ann:new");
        users.watcher.poll(&mut users.sasl, &users.active, 0);
        users.watcher.discard_pending_check();
        assert!(!users.check(0));
        assert!(users.check(CHECK_INTERVAL_MS));
    }
}
