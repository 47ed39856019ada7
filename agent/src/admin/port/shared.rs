//! What the threads of the admin port share.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant, UNIX_EPOCH};

use zk_core::Config;
use zk_core::histogram::Histogram;
use zk_secure::identity::ClientId;
use zk_secure::tls::ClientCertificates;
use zk_wire::Zxid;

use super::origin::TrustedUsers;
use crate::admin::collect;
use crate::admin::http::Response;
use crate::admin::queries::{Pace, QueryHandle, Unanswered, lock};
use crate::disk::directory::layout::list_snapshots;
use crate::json::Json;
use crate::metrics::readings::{Metrics, Value};
use crate::metrics::table::Metric;
use crate::metrics::tls::Secured;
use crate::metrics::window::Window;
use crate::net::log_limit::LogLimit;
use crate::service::memory;
use crate::settings::admin::AdminSettings;
use crate::settings::{PortKind, SecureSettings, Settings};

/// Connections of the admin port, of the port for Prometheus, and of each unix socket.
pub const CONNECTIONS_MAX: [usize; 3] = [64, 16, 8];
/// Descriptors that those connections and their work need.
pub const DESCRIPTORS_MAX: u64 = 128;
/// Memory for all answers that are being built: at most these bytes, and this part of a memory limit.
const BUILDING_BYTES_MAX: u64 = 512 << 20;
const MEMORY_LIMIT_DIVISOR: u64 = 8;

/// A response, or one that ends the request early.
pub type Outcome<T = Response> = Result<T, Response>;

impl From<Unanswered> for Response {
    fn from(error: Unanswered) -> Response {
        Response::error(503, error)
    }
}

/// Allows something once in an interval.
#[derive(Debug, Default)]
pub struct RateLimit(Option<Instant>);

impl RateLimit {
    /// Takes the next turn, or returns the time until it is due.
    pub fn take(&mut self, interval: Duration) -> Result<(), Duration> {
        if let Some(remaining) = self.0.and_then(|last| interval.checked_sub(last.elapsed())) {
            return Err(remaining);
        }
        self.0 = Some(Instant::now());
        Ok(())
    }
}

/// What the admin port counts itself.
#[derive(Debug, Default)]
pub struct Counts {
    /// By route and status.
    pub requests: BTreeMap<(&'static str, u16), u64>,
    /// By Apache's name of the counter.
    pub events: BTreeMap<Metric, i64>,
    pub restore_ms: Histogram,
}

/// An amount that is given back when it is dropped.
pub struct Taken<'a>(&'a AtomicUsize, usize);

impl<'a> Taken<'a> {
    /// Adds `amount` to `used`, unless that would pass `max`. If nothing is used, any amount fits.
    pub fn of(used: &'a AtomicUsize, amount: usize, max: usize) -> Option<Taken<'a>> {
        let fits =
            |current: usize| (current == 0 || current + amount <= max).then_some(current + amount);
        used.fetch_update(Relaxed, Relaxed, fits).ok().map(|_| Taken(used, amount))
    }
}

impl Drop for Taken<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(self.1, Relaxed);
    }
}

/// What the client port asks of certificates. A reload changes it.
pub struct ClientRules {
    /// Which part of a certificate is a caller's id.
    pub ids: ClientId,
    /// Whether every client must show one.
    pub need_certificates: bool,
}

impl ClientRules {
    /// `kind`: that of the client port, which only a restart changes.
    pub fn of(secure: Option<&SecureSettings>, kind: PortKind) -> ClientRules {
        let is_required =
            secure.is_some_and(|secure| secure.stores.clients == ClientCertificates::Need);
        ClientRules {
            ids: secure.map_or(ClientId::Subject, |secure| secure.ids.clone()),
            need_certificates: is_required && kind == PortKind::Secure,
        }
    }
}

pub struct Shared {
    pub queries: QueryHandle,
    pub settings: AdminSettings,
    /// The core's settings. The scheme x509 exists here also if no client port has TLS.
    pub config: Config,
    pub clients: Mutex<ClientRules>,
    pub trusted_users: TrustedUsers,
    /// Limits the warnings about wrong passwords.
    pub failed_logins: Mutex<LogLimit>,
    pub secured: Secured,
    pub data_dir: PathBuf,
    pub log_dir: PathBuf,
    /// Spreads connections and requests over time; probes have their own.
    pub pace: Pace,
    pub probe_pace: Pace,
    pub counts: Mutex<Counts>,
    /// Bytes that the answers under construction have booked, and their limit.
    pub building_bytes: AtomicUsize,
    pub building_bytes_max: usize,
    /// Bytes of large responses that are being sent.
    pub sending_bytes: AtomicUsize,
    /// Running searches of the history.
    pub searches: AtomicUsize,
    /// Held while a list of unbounded length is built.
    pub long_list: Mutex<()>,
    /// Held during a snapshot or a restore; has the rate limits of both.
    pub backup: Mutex<[RateLimit; 2]>,
    /// For the quantiles of Prometheus, and for those of the console.
    pub scrapes: Mutex<Window<Metric>>,
    pub glances: Mutex<Window<&'static str>>,
    /// The last answer about the members, and its time.
    pub members: Mutex<Option<(Instant, Json)>>,
}

impl Shared {
    pub fn new(settings: &Settings, secured: Secured, queries: QueryHandle) -> Shared {
        let share = memory::limit().map_or(u64::MAX, |limit| limit.bytes / MEMORY_LIMIT_DIVISOR);
        Shared {
            queries,
            settings: settings.admin.clone(),
            config: Config { x509: true, ..settings.core.clone() },
            clients: Mutex::new(ClientRules::of(settings.secure.as_ref(), settings.client_kind)),
            trusted_users: TrustedUsers::new(&settings.admin),
            failed_logins: Mutex::new(LogLimit::for_clients()),
            secured,
            data_dir: settings.data_dir.clone(),
            log_dir: settings.log_dir.clone(),
            pace: Pace::default(),
            probe_pace: Pace::default(),
            counts: Mutex::default(),
            building_bytes: AtomicUsize::new(0),
            building_bytes_max: share.min(BUILDING_BYTES_MAX) as usize,
            sending_bytes: AtomicUsize::new(0),
            searches: AtomicUsize::new(0),
            long_list: Mutex::default(),
            backup: Mutex::default(),
            scrapes: Mutex::new(Window::new(60_000)),
            glances: Mutex::new(Window::new(5_000)),
            members: Mutex::default(),
        }
    }

    /// Adds one to a counter of Apache's.
    pub fn count(&self, name: Metric) {
        *lock(&self.counts).events.entry(name).or_default() += 1;
    }

    /// The loop's metrics with those of the admin port.
    pub fn metrics(&self) -> Result<Metrics, Unanswered> {
        let mut metrics = collect::all(&self.queries)?;
        let counts = lock(&self.counts);
        metrics
            .values
            .extend(counts.events.iter().map(|(name, count)| (*name, Value::Int(*count))));
        metrics.values.insert(Metric::restore_time, Value::of(&counts.restore_ms));
        Ok(metrics)
    }

    /// The folders of our own files below `dataDir` and `dataLogDir`.
    pub fn own_dirs(&self) -> Result<(PathBuf, PathBuf), Unanswered> {
        self.queries
            .ask(|view| (view.disk.dir().data().to_owned(), view.disk.dir().logs().to_owned()))
    }

    /// The newest snapshot on disk: its zxid, its time in seconds since 1970, and its bytes.
    pub fn newest_snapshot(&self) -> Result<Option<(Zxid, i64, u64)>, Unanswered> {
        let snapshots = list_snapshots(&self.own_dirs()?.0).unwrap_or_default();
        Ok(snapshots.into_iter().max().and_then(|(zxid, path)| {
            let metadata = path.metadata().ok()?;
            let modified_s = metadata.modified().ok()?.duration_since(UNIX_EPOCH).ok()?.as_secs();
            Some((zxid, modified_s as i64, metadata.len()))
        }))
    }
}
