//! The state shared by all threads of the admin port.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant, UNIX_EPOCH};

use zk_core::Config;
use zk_core::histogram::Histogram;
use zk_secure::identity::ClientIdSource;
use zk_secure::tls::ClientCertificatePolicy;
use zk_wire::Zxid;

use super::origin::TrustedUsers;
use crate::admin::collect;
use crate::admin::http::HttpResponse;
use crate::admin::queries::{QueryError, QueryHandle, WorkPacer, lock};
use crate::disk::directory::layout::list_snapshots;
use crate::json::Json;
use crate::metrics::readings::{MetricReadings, MetricValue};
use crate::metrics::table::Metric;
use crate::metrics::tls::TlsMetrics;
use crate::metrics::window::QuantileWindow;
use crate::net::log_limit::RepeatedLogLimiter;
use crate::service::memory;
use crate::settings::admin::AdminSettings;
use crate::settings::{PortTlsMode, ServerSettings};

/// The connection limits for the admin port, the metrics port and each Unix socket, in that order.
pub const CONNECTIONS_MAX: [usize; 3] = [64, 16, 8];
/// The number of file descriptors reserved for admin connections and their requests.
pub const DESCRIPTORS_MAX: u64 = 128;
/// The maximum total memory for responses that are being built.
const BUILDING_BYTES_MAX: u64 = 512 << 20;
/// If the server has a memory limit, responses may use at most that limit divided by this number.
const MEMORY_LIMIT_DIVISOR: u64 = 8;

/// The result of a request handler. The error is a response that ends the request early.
pub type HandlerResult<T = HttpResponse> = Result<T, HttpResponse>;

impl From<QueryError> for HttpResponse {
    fn from(error: QueryError) -> HttpResponse {
        HttpResponse::error(503, error)
    }
}

/// A limit that allows an operation at most once per interval.
#[derive(Debug, Default)]
pub struct RateLimit(Option<Instant>);

impl RateLimit {
    /// Records an operation if it is allowed now. Otherwise, returns the time left to wait.
    pub fn try_acquire(&mut self, interval: Duration) -> Result<(), Duration> {
        if let Some(remaining) = self.0.and_then(|last| interval.checked_sub(last.elapsed())) {
            return Err(remaining);
        }
        self.0 = Some(Instant::now());
        Ok(())
    }
}

/// The metrics that the admin port records itself.
#[derive(Debug, Default)]
pub struct AdminCounters {
    /// The number of requests by route and status code.
    pub requests: BTreeMap<(&'static str, u16), u64>,
    /// The ZooKeeper-compatible counters, such as the number of failed snapshots.
    pub events: BTreeMap<Metric, i64>,
    pub restore_ms: Histogram,
}

/// A reserved share of a limited resource, which is released on drop.
pub struct ResourceReservation<'a>(&'a AtomicUsize, usize);

impl<'a> ResourceReservation<'a> {
    /// Adds `amount` to `used`, or returns `None` if the total would exceed `max`.
    ///
    /// Any amount is accepted while `used` is zero, so that an oversized request can still run
    /// alone.
    pub fn try_acquire(
        used: &'a AtomicUsize,
        amount: usize,
        max: usize,
    ) -> Option<ResourceReservation<'a>> {
        let fits =
            |current: usize| (current == 0 || current + amount <= max).then_some(current + amount);
        used.try_update(Relaxed, Relaxed, fits).ok().map(|_| ResourceReservation(used, amount))
    }
}

impl Drop for ResourceReservation<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(self.1, Relaxed);
    }
}

/// The client port's certificate requirements, which also apply to admin callers.
pub struct ClientCertificateRules {
    /// The part of a certificate that is used as the caller's ID.
    pub ids: ClientIdSource,
    /// Whether every client must present a certificate. A reload can change this.
    pub need_certificates: bool,
    /// See [`AdminSettings::asks_client_port`]. A reload can change this.
    pub asks_client_port: bool,
}

impl ClientCertificateRules {
    /// Derives the requirements from the TLS settings and the kind of client port. The kind changes
    /// only on restart.
    pub fn new(settings: &ServerSettings, kind: PortTlsMode) -> ClientCertificateRules {
        let secure = settings.secure.as_ref();
        let is_required =
            secure.is_some_and(|secure| secure.stores.clients == ClientCertificatePolicy::Need);
        ClientCertificateRules {
            ids: secure.map_or(ClientIdSource::Subject, |secure| secure.ids.clone()),
            need_certificates: is_required && kind == PortTlsMode::Secure,
            asks_client_port: settings.admin.asks_client_port,
        }
    }
}

pub struct AdminState {
    pub queries: QueryHandle,
    pub settings: AdminSettings,
    /// The core's configuration, with the `x509` scheme enabled even if no client port uses TLS.
    pub config: Config,
    pub clients: Mutex<ClientCertificateRules>,
    pub trusted_users: TrustedUsers,
    /// The rate limit for warnings about wrong passwords.
    pub failed_logins: Mutex<RepeatedLogLimiter>,
    pub tls_metrics: TlsMetrics,
    pub data_dir: PathBuf,
    pub log_dir: PathBuf,
    /// The pacer for ordinary requests.
    pub pacer: WorkPacer,
    /// A separate pacer for health probes and TLS handshakes, so that other requests cannot delay
    /// them.
    pub probe_pacer: WorkPacer,
    pub counts: Mutex<AdminCounters>,
    /// The memory reserved by responses that are being built.
    pub building_bytes: AtomicUsize,
    pub building_bytes_max: usize,
    /// The total size of the large responses that are being sent.
    pub sending_bytes: AtomicUsize,
    /// The number of history searches in progress.
    pub searches: AtomicUsize,
    /// A lock that allows only one unbounded list to be built at a time.
    pub long_list: Mutex<()>,
    /// The rate limits for `snapshot` and `restore`. The lock is held while either command runs.
    pub backup: Mutex<[RateLimit; 2]>,
    /// The time window for the quantiles reported to Prometheus.
    pub scrape_window: Mutex<QuantileWindow<Metric>>,
    /// The time window for the quantiles shown in the console.
    pub console_window: Mutex<QuantileWindow<&'static str>>,
    /// The cached response to `/api/members`, with the time at which it was built.
    pub members_cache: Mutex<Option<(Instant, Json)>>,
}

impl AdminState {
    pub fn new(
        settings: &ServerSettings,
        tls_metrics: TlsMetrics,
        queries: QueryHandle,
    ) -> AdminState {
        let share = memory::limit().map_or(u64::MAX, |limit| limit.bytes / MEMORY_LIMIT_DIVISOR);
        AdminState {
            queries,
            settings: settings.admin.clone(),
            config: Config { x509: true, ..settings.core.clone() },
            clients: Mutex::new(ClientCertificateRules::new(settings, settings.client_kind)),
            trusted_users: TrustedUsers::new(&settings.admin),
            failed_logins: Mutex::new(RepeatedLogLimiter::for_clients()),
            tls_metrics,
            data_dir: settings.data_dir.clone(),
            log_dir: settings.log_dir.clone(),
            pacer: WorkPacer::default(),
            probe_pacer: WorkPacer::default(),
            counts: Mutex::default(),
            building_bytes: AtomicUsize::new(0),
            building_bytes_max: share.min(BUILDING_BYTES_MAX) as usize,
            sending_bytes: AtomicUsize::new(0),
            searches: AtomicUsize::new(0),
            long_list: Mutex::default(),
            backup: Mutex::default(),
            scrape_window: Mutex::new(QuantileWindow::new(60_000)),
            console_window: Mutex::new(QuantileWindow::new(5_000)),
            members_cache: Mutex::default(),
        }
    }

    /// Increments a ZooKeeper-compatible counter.
    pub fn count(&self, name: Metric) {
        *lock(&self.counts).events.entry(name).or_default() += 1;
    }

    /// Collects the event loop's metrics and adds the admin port's own.
    pub fn metrics(&self) -> Result<MetricReadings, QueryError> {
        let mut metrics = collect::all(&self.queries)?;
        let counts = lock(&self.counts);
        metrics
            .values
            .extend(counts.events.iter().map(|(name, count)| (*name, MetricValue::Int(*count))));
        metrics.values.insert(Metric::restore_time, MetricValue::summary(&counts.restore_ms));
        Ok(metrics)
    }

    /// Returns zk-agent's subdirectories of `dataDir` and `dataLogDir`.
    pub fn storage_dirs(&self) -> Result<(PathBuf, PathBuf), QueryError> {
        self.queries
            .ask(|view| (view.disk.dir().data().to_owned(), view.disk.dir().logs().to_owned()))
    }

    /// Returns the zxid, modification time (in Unix seconds) and size of the newest snapshot on
    /// disk.
    pub fn newest_snapshot(&self) -> Result<Option<(Zxid, i64, u64)>, QueryError> {
        let snapshots = list_snapshots(&self.storage_dirs()?.0).unwrap_or_default();
        Ok(snapshots.into_iter().max().and_then(|(zxid, path)| {
            let metadata = path.metadata().ok()?;
            let modified_s = metadata.modified().ok()?.duration_since(UNIX_EPOCH).ok()?.as_secs();
            Some((zxid, modified_s as i64, metadata.len()))
        }))
    }
}
