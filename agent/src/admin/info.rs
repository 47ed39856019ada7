//! Information for operators that the core does not know.

use std::net::SocketAddr;
use std::sync::Arc;

use zk_core::Now;

use crate::admin::directory_id::DirectoryId;
use crate::admin::ensemble::EnsembleInfo;
use crate::disk::directory::folders::Folders;
use crate::metrics::readings::Baseline;
use crate::metrics::tls::Secured;
use crate::settings::Settings;

/// Information from the settings, and the trace mask, which has no effect here.
#[derive(Clone, Debug)]
pub struct Info {
    /// Where clients connect.
    pub address: SocketAddr,
    /// The port that accepts only TLS.
    pub secure_address: Option<SocketAddr>,
    /// Absolute directory of the snapshots, as Apache names it.
    pub data_dir: String,
    /// Absolute directory of the log.
    pub log_dir: String,
    /// `tickTime` in ms.
    pub tick_ms: i32,
    /// Least and largest session timeout in ms.
    pub timeouts_ms: (i32, i32),
    /// As configured; -1 when not.
    pub backlog: i32,
    /// When the server was started, `Now::mono_ms`.
    pub started_ms: i64,
    /// Set by `stmk`, returned by `gtmk`.
    pub trace_mask: i64,
    /// `None` for a standalone server.
    pub ensemble: Option<EnsembleInfo>,
    /// TLS.
    pub secured: Secured,
    /// Whether Apache's provider for Prometheus is configured.
    pub has_metrics_port: bool,
    /// The metrics at the last reset.
    pub baseline: Arc<Baseline>,
    /// `sslQuorum`.
    pub quorum_tls: bool,
    /// `quorum.auth.serverRequireSasl`.
    pub quorum_sasl: bool,
    /// Identifies the data directory to the commands that read it.
    pub directory: Option<DirectoryId>,
    /// When the latest backup since startup was completed, in ms since 1970.
    pub last_backup_ms: Option<i64>,
}

impl Info {
    /// Apache's mask at the start.
    pub const TRACE_MASK: i64 = 306;

    /// From the settings, and the address that was bound.
    pub fn new(settings: &Settings, address: SocketAddr, epoch: i64, now: Now) -> Info {
        let reported_path = |dir: &std::path::Path| {
            let dir = std::path::absolute(dir).unwrap_or_else(|_| dir.to_owned());
            dir.join("version-2").display().to_string()
        };
        let peers = settings.peers.as_ref();
        Info {
            address,
            secure_address: None,
            data_dir: reported_path(&settings.data_dir),
            log_dir: reported_path(&settings.log_dir),
            tick_ms: settings.core.tick_ms,
            timeouts_ms: (
                settings.core.session_timeout_min_ms,
                settings.core.session_timeout_max_ms,
            ),
            backlog: settings.backlog.unwrap_or(-1),
            started_ms: now.mono_ms,
            trace_mask: Info::TRACE_MASK,
            ensemble: EnsembleInfo::new(&settings.core, peers, epoch, now.mono_ms),
            secured: Secured::new(settings),
            has_metrics_port: settings.admin.metrics_port.is_some(),
            baseline: Arc::default(),
            quorum_tls: peers.and_then(|peers| peers.tls.as_ref()).is_some_and(|tls| tls.dials),
            quorum_sasl: peers
                .and_then(|peers| peers.sasl.as_ref())
                .is_some_and(|sasl| sasl.insists),
            directory: DirectoryId::read(&Folders::new(&settings.data_dir, None)),
            last_backup_ms: None,
        }
    }

    /// The port that takes clients without TLS; -1 if there is none.
    pub fn plain_port(&self) -> i32 {
        if self.secure_address == Some(self.address) { -1 } else { self.address.port().into() }
    }
}
