//! Reloads certificates while the server is running, and warns before they expire.
//!
//! A worker thread checks the files every ten seconds. If they are invalid, the error is logged and
//! the current certificates stay in use. After a temporary error, the next check reads the files
//! again. Expiry warnings also cover the certificates of other servers.

use std::collections::BTreeMap;
use std::sync::Arc;

use zk_config::tls_stores::TlsDirection;
use zk_secure::certificate::{self, CertificateInfo, printable};
use zk_secure::tls::{TlsClient, TlsServer, TlsStats};

use crate::settings::admin::HttpListenerSettings;
use crate::settings::quorum_tls::QuorumTlsEndpoints;
use crate::settings::tls_stores::{FileStamp, TlsStoreError, TlsStores, may_be_half_written};
use crate::settings::{ClientTlsSettings, QuorumTls, client_tls, quorum_tls};
use crate::sys::clock;
use crate::worker::{ThreadPool, WakeFn};

/// The interval between checks of the certificate files.
const CHECK_INTERVAL_MS: i64 = 10_000;
const DAY_S: i64 = 86_400;
/// A warning is logged this many days before a certificate expires.
const WARNING_DAYS: [i64; 5] = [1, 3, 7, 14, 30];
/// The maximum number of peer certificates monitored for expiry. Additional ones are ignored.
const PEERS_MAX: usize = 256;

/// The expiry time of a certificate or revocation list, and the last warning logged about it.
#[derive(Debug)]
struct ExpiryWarning {
    at_s: i64,
    /// The smallest of the [`WARNING_DAYS`] logged so far, or -1 once the expiry has been logged.
    warned_days: i64,
}

impl ExpiryWarning {
    fn new(at_s: i64) -> ExpiryWarning {
        ExpiryWarning { at_s, warned_days: i64::MAX }
    }

    /// Returns the expiry date and the number of days left, if another warning is due.
    fn take_due(&mut self) -> Option<(String, i64)> {
        let remaining_days = days_left(self.at_s, now_s());
        let threshold = if remaining_days < 0 {
            -1
        } else {
            WARNING_DAYS.into_iter().find(|days| remaining_days <= *days)?
        };
        if threshold >= self.warned_days {
            return None;
        }
        self.warned_days = threshold;
        Some((certificate::format_date(self.at_s), remaining_days))
    }
}

/// The TLS configuration built from a key store and a trust store.
#[derive(Clone, Debug)]
pub struct LoadedCertificates {
    /// The stores that the certificates were loaded from.
    pub stores: TlsStores,
    /// The TLS configuration for accepted connections.
    pub server: TlsServer,
    /// The TLS configuration for connecting to other servers, or `None` for the client port.
    pub client: Option<TlsClient>,
    /// The expiry time of this server's certificate, as a Unix timestamp. If each direction has its
    /// own certificate, this is the earlier time.
    pub expires_s: Option<i64>,
    /// The direction whose certificate expires at `expires_s`.
    expiring_direction: TlsDirection,
}

/// The error for a replacement certificate that has already expired.
#[derive(Debug, thiserror::Error)]
#[error(
    "{file} was not loaded: it expired on {}; issue a new certificate",
    certificate::format_date(*.expired_s)
)]
pub struct ExpiredCertificate {
    file: String,
    expired_s: i64,
}

/// The result of checking the certificate files for changes.
#[derive(Debug)]
enum CertificateReload {
    Unchanged,
    New(Vec<FileStamp>, Box<LoadedCertificates>),
    Refused(Vec<FileStamp>, TlsStoreError),
}

/// Watches one set of certificate files, and reloads them when they change.
#[derive(Debug)]
pub struct CertificateWatcher {
    in_use: LoadedCertificates,
    /// The stamps from before the files were last read.
    stamps: Vec<FileStamp>,
    worker: ThreadPool<CertificateReload>,
    due_ms: i64,
    own: Option<ExpiryWarning>,
    /// The expiry of the certificate revocation lists.
    revoked: Option<ExpiryWarning>,
    /// The expiry of each peer certificate, keyed by its subject and hosts.
    peers: BTreeMap<String, ExpiryWarning>,
}

impl LoadedCertificates {
    /// Loads the certificates from `stores`.
    ///
    /// # Errors
    /// Fails if a file is unreadable or invalid.
    pub fn open(stores: &TlsStores) -> Result<LoadedCertificates, TlsStoreError> {
        let (loaded, warnings) = if stores.connects {
            let (endpoints, opened) = quorum_tls::open(stores)?;
            let expiry = opened.first_expiry();
            (
                LoadedCertificates::connecting(stores.clone(), endpoints, expiry),
                opened.into_warnings(),
            )
        } else {
            let (server, opened) = client_tls::open(stores)?;
            let expires_s = opened.certificate.map(|own| own.not_after);
            (LoadedCertificates::accepting(stores.clone(), server, expires_s), opened.warnings)
        };
        for (_, text) in warnings {
            log::warn!("certificates: {text}");
        }
        Ok(loaded)
    }

    /// Returns the client port's certificates, if they were loaded with the settings.
    pub fn for_clients(secure: &ClientTlsSettings) -> Option<LoadedCertificates> {
        let (server, expires_s) = secure.opened.clone()?;
        Some(LoadedCertificates::accepting(secure.stores.clone(), server, expires_s))
    }

    /// Returns an HTTPS port's certificates, if they were loaded with the settings.
    pub fn for_http(port: &HttpListenerSettings) -> Option<LoadedCertificates> {
        let stores = port.stores.clone()?;
        let (server, expires_s) = port.opened.clone()?;
        Some(LoadedCertificates::accepting(stores, server, expires_s))
    }

    /// Returns the certificates for quorum TLS, if they were loaded with the settings.
    pub fn for_peers(tls: &QuorumTls) -> Option<LoadedCertificates> {
        let (endpoints, expiry) = tls.opened.clone()?;
        Some(LoadedCertificates::connecting(tls.stores.clone(), endpoints, expiry))
    }

    fn accepting(
        stores: TlsStores,
        server: TlsServer,
        expires_s: Option<i64>,
    ) -> LoadedCertificates {
        let expiring_direction = TlsDirection::Incoming;
        LoadedCertificates { stores, server, client: None, expires_s, expiring_direction }
    }

    fn connecting(
        stores: TlsStores,
        endpoints: QuorumTlsEndpoints,
        first_expiry: Option<(i64, TlsDirection)>,
    ) -> LoadedCertificates {
        let (expires_s, direction) = first_expiry.unzip();
        LoadedCertificates {
            stores,
            server: endpoints.server,
            client: Some(endpoints.client),
            expires_s,
            expiring_direction: direction.unwrap_or(TlsDirection::Incoming),
        }
    }

    /// Returns the path of the key store whose certificate expires first.
    fn expiring_file(&self) -> String {
        self.stores.key_store_path(self.expiring_direction)
    }

    /// Records handshakes and expiry times in `stats`.
    fn attach_stats(&mut self, stats: &Arc<TlsStats>) {
        stats.expires_s.set(self.expires_s);
        stats.revoked_until_s.set(self.server.stats().revoked_until_s.get());
        stats.set_authorities_expire_s(self.server.stats().authorities_expire_s());
        stats.set_trust_checksum(self.server.stats().trust_checksum());
        self.server.set_stats(stats);
        if let Some(client) = &mut self.client {
            client.set_stats(stats);
        }
    }
}

/// Returns the number of days until a certificate expires, which is negative after it has expired.
/// Both arguments are Unix timestamps.
pub fn days_left(expires_s: i64, now_s: i64) -> i64 {
    (expires_s - now_s).div_euclid(DAY_S)
}

impl CertificateWatcher {
    /// Starts watching the files of the given certificates. Incoming and outgoing handshakes share
    /// the same statistics.
    pub fn new(mut in_use: LoadedCertificates, wake: &WakeFn) -> CertificateWatcher {
        let stats = Arc::clone(in_use.server.stats());
        in_use.attach_stats(&stats);
        let stamps = in_use.stores.initial_stamps.clone();
        let worker = ThreadPool::new("certificates", 1, wake);
        let mut watcher = CertificateWatcher {
            in_use,
            stamps,
            worker,
            due_ms: 0,
            own: None,
            revoked: None,
            peers: BTreeMap::new(),
        };
        watcher.watch_own();
        watcher
    }

    /// Returns the certificates to use for new connections.
    pub fn in_use(&self) -> &LoadedCertificates {
        &self.in_use
    }

    /// Returns the time of the next file check.
    pub fn deadline_ms(&self) -> i64 {
        self.due_ms
    }

    /// Switches to the certificates that were loaded by a reload of the settings.
    ///
    /// # Errors
    /// Fails if the certificate has changed and the new one has already expired. The current
    /// certificates then stay in use.
    pub fn replace(&mut self, reloaded: LoadedCertificates) -> Result<(), ExpiredCertificate> {
        let stamps = reloaded.stores.initial_stamps.clone();
        self.switch_to(reloaded, stamps)?;
        self.worker.discard_pending();
        // The files may have changed since the reload read them, so check them immediately.
        self.due_ms = 0;
        Ok(())
    }

    fn switch_to(
        &mut self,
        mut in_use: LoadedCertificates,
        stamps: Vec<FileStamp>,
    ) -> Result<(), ExpiredCertificate> {
        let has_changed = in_use.expires_s != self.in_use.expires_s;
        if let Some(at_s) = in_use.expires_s
            && has_changed
            && at_s < now_s()
        {
            let file = in_use.expiring_file();
            let error = ExpiredCertificate { file, expired_s: at_s };
            self.refuse(&error.to_string());
            return Err(error);
        }

        in_use.attach_stats(self.in_use.server.stats());
        in_use.server.stats().count_reload(true);
        if let Some((file, _)) = stamps.iter().find(|stamp| !self.stamps.contains(stamp)) {
            log::info!("certificates: renewed file={}", file.display());
        }
        self.stamps = stamps;
        self.in_use = in_use;
        self.watch_own();
        Ok(())
    }

    fn refuse(&self, reason: &str) {
        self.in_use.server.stats().count_reload(false);
        log::error!(
            "certificates: refused reason=\"{reason}\" (the previous certificates stay in use)"
        );
    }

    fn watch_own(&mut self) {
        self.own = self.in_use.expires_s.map(ExpiryWarning::new);
        self.revoked = self.in_use.server.stats().revoked_until_s.get().map(ExpiryWarning::new);
        self.log_expiry();
    }

    /// Starts monitoring another server's certificate for expiry.
    pub fn watch_peer(&mut self, info: &CertificateInfo) {
        let hosts = certificate::host_names(info);
        let name = printable(&format!("{} for {}", info.subject, hosts.join(", ")));
        self.in_use.server.stats().record_peer(hosts, info.not_after);
        let is_new = match self.peers.get(&name) {
            Some(known) => known.at_s != info.not_after,
            None => self.peers.len() < PEERS_MAX,
        };
        if is_new {
            self.peers.insert(name, ExpiryWarning::new(info.not_after));
            self.log_expiry();
        }
    }

    /// Starts a file check if one is due. Returns the new certificates if a check has loaded any.
    pub fn check_files(&mut self, now_ms: i64) -> Option<&LoadedCertificates> {
        if now_ms >= self.due_ms {
            self.due_ms = now_ms + CHECK_INTERVAL_MS;
            self.log_expiry();
            let stores = self.in_use.stores.clone();
            let previous_stamps = self.stamps.clone();
            if let Err(error) =
                self.worker.run(move || reload_if_changed(&stores, &previous_stamps))
            {
                log::error!("certificates: not_looked_at error=\"{error}\"");
            }
        }

        match self.worker.next_result()? {
            CertificateReload::Unchanged => None,
            CertificateReload::New(stamps, in_use) => {
                let is_replaced = self.switch_to(*in_use, stamps.clone()).is_ok();
                self.stamps = stamps;
                is_replaced.then_some(&self.in_use)
            }
            CertificateReload::Refused(stamps, error) => {
                if !error.is_transient {
                    self.stamps = stamps;
                }
                self.refuse(&error.text);
                None
            }
        }
    }

    /// Logs the certificates that expire soon or have expired.
    fn log_expiry(&mut self) {
        if let Some((day, remaining_days)) = self.own.as_mut().and_then(ExpiryWarning::take_due) {
            let file = self.in_use.expiring_file();
            match remaining_days {
                ..0 => log::error!(
                    "certificates: expired on={day} file={file} (clients and other servers will \
                     reject it)"
                ),
                _ => log::warn!("certificates: expires on={day} days={remaining_days} file={file}"),
            }
        }
        if let Some((day, ..0)) = self.revoked.as_mut().and_then(ExpiryWarning::take_due) {
            let family = self.in_use.stores.family;
            log::warn!(
                "certificates: crl_expired on={day} key={family}crlFile (the expired revocation \
                 list is still in use; get a new one from the CA)"
            );
        }
        for (name, expiry) in &mut self.peers {
            if let Some((day, remaining_days)) = expiry.take_due() {
                log::warn!(
                    "certificates: peer_expires on={day} days={remaining_days} \
                     certificate={name:?} (presented when that server last connected)"
                );
            }
        }
    }
}

fn reload_if_changed(stores: &TlsStores, previous_stamps: &[FileStamp]) -> CertificateReload {
    let stamps = stores.stamps();
    if stamps == previous_stamps {
        return CertificateReload::Unchanged;
    }
    let loaded = LoadedCertificates::open(stores);
    if stamps.iter().any(|(path, _)| may_be_half_written(path)) {
        return CertificateReload::Unchanged;
    }
    match loaded {
        Ok(in_use) => CertificateReload::New(stamps, Box::new(in_use)),
        Err(error) => CertificateReload::Refused(stamps, error),
    }
}

fn now_s() -> i64 {
    clock::now().wall_ms / 1000
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;
    use std::sync::mpsc::{self, Receiver};

    use super::*;
    use crate::settings::values::{SettingOrigin, SettingValues};
    use crate::testing::TEST_TIMEOUT;

    const KEY_STORE: &str = include_str!("../../../tests/fuzz/corpus/key_store/openssl.pem");

    /// Writes a key store and loads it.
    fn load(path: &Path) -> LoadedCertificates {
        write_settled(path, KEY_STORE);
        let mut values = SettingValues::default();
        values.set("ssl.keyStore.location", path.to_str().unwrap(), SettingOrigin::CommandLine);
        values.set("ssl.clientAuth", "none", SettingOrigin::CommandLine);
        LoadedCertificates::open(&TlsStores::read(&values, "ssl.").unwrap()).unwrap()
    }

    /// Changes the size of a key store, so that its stamp differs even within one clock tick.
    fn renew(path: &Path) {
        write_settled(path, &format!("{KEY_STORE}\n"));
    }

    fn write_settled(path: &Path, text: &str) {
        fs::write(path, text).unwrap();
        fs::File::open(path).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
    }

    /// Returns a watcher, and a channel that receives a message for each finished check.
    fn watch(certificates: LoadedCertificates) -> (CertificateWatcher, Receiver<()>) {
        let (sender, finished) = mpsc::channel();
        let wake: WakeFn = Arc::new(move || sender.send(()).unwrap_or_default());
        (CertificateWatcher::new(certificates, &wake), finished)
    }

    /// Runs the check that is due, and returns whether the certificates were replaced.
    fn run_check(watcher: &mut CertificateWatcher, finished: &Receiver<()>) -> bool {
        assert_eq!(watcher.deadline_ms(), 0, "no check is due");
        // The check may finish before the call that starts it returns.
        let is_replaced = watcher.check_files(0).is_some();
        finished.recv_timeout(TEST_TIMEOUT).unwrap();
        is_replaced || watcher.check_files(0).is_some()
    }

    #[test]
    fn a_check_from_before_a_reload_does_not_restore_the_old_key_store() {
        let dir = tempfile::tempdir().unwrap();
        let (mut watcher, finished) = watch(load(&dir.path().join("old.pem")));
        let old_stores = watcher.in_use().stores.clone();
        watcher.worker.run(move || reload_if_changed(&old_stores, &[])).unwrap();
        finished.recv_timeout(TEST_TIMEOUT).unwrap();

        let new_path = dir.path().join("new.pem");
        watcher.replace(load(&new_path)).unwrap();
        assert!(!run_check(&mut watcher, &finished));
        assert_eq!(watcher.in_use().expiring_file(), new_path.to_str().unwrap());
    }

    #[test]
    fn a_file_that_is_still_being_written_is_left_for_the_next_check() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("server.pem");
        let stores = load(&path).stores;
        let written = std::time::SystemTime::now();
        fs::write(&path, KEY_STORE).unwrap();
        let result = reload_if_changed(&stores, &[]);
        let was_delayed = written.elapsed().unwrap().as_millis() > 900;
        assert!(was_delayed || matches!(result, CertificateReload::Unchanged));
        renew(&path);
        assert!(matches!(reload_if_changed(&stores, &[]), CertificateReload::New(..)));
    }

    #[test]
    fn a_change_between_loading_and_using_a_key_store_is_detected() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("server.pem");
        let initial = load(&path);
        renew(&path);
        let (mut watcher, finished) = watch(initial);
        assert!(run_check(&mut watcher, &finished), "the change during startup was missed");

        let reloaded = load(&path);
        renew(&path);
        watcher.replace(reloaded).unwrap();
        assert!(run_check(&mut watcher, &finished), "the change during the reload was missed");
    }
}
