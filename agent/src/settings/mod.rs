//! The settings: Apache's `zoo.cfg`, checked once, before anything else is touched.
//!
//! May read files and the environment, and set `$KRB5_CONFIG`; never writes a file, never opens a
//! socket. A key either does what it does in Apache's server, or is named in a warning with the
//! reason, or is refused with file, line and remedy.

pub mod properties;
pub mod four_letter;
pub mod digest;
pub mod effective;
pub mod credentials;
pub mod ensemble;
pub mod stores;
pub mod ids;
pub mod secure;
pub mod quorum;
pub mod sasl;
pub mod admission;
pub mod quorum_sasl;
pub mod admin;
pub mod io_threads;
pub mod load;
pub mod offline;

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;

pub use zk_config::client::PortKind;
pub use zk_config::{client, files, hosts, keys, misspelt, own_id, paths, servers, source, values};
use zk_core::{Config, EnsembleConfig};

use effective::Effective;
pub use four_letter::{Whitelist, Word};
pub use io_threads::IoThreads;
use keys::Part;
pub use load::load;
pub use quorum::QuorumTls;
pub use quorum_sasl::QuorumSasl;
pub use sasl::SaslSettings;
pub use secure::SecureSettings;
use servers::ServerLine;
pub use source::Source;
pub use values::{Refusal, Warning};

/// Everything that can be set, with Apache's defaults filled in.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The file they came from, if any.
    pub file: Option<PathBuf>,
    /// Whether the ensemble's servers are listed in `file` and not in a dynamic file.
    pub lists_servers: bool,
    /// Where snapshots are (`version-2` below it holds Apache's).
    pub data_dir: PathBuf,
    /// Where the log is; the same as `data_dir` unless set.
    pub log_dir: PathBuf,
    /// Where clients connect.
    pub client_address: SocketAddr,
    /// Whether that port uses TLS.
    pub client_kind: PortKind,
    /// TLS for clients; `None` if no port accepts it.
    pub secure: Option<SecureSettings>,
    /// SASL for clients; `None` if it is not configured.
    pub sasl: Option<SaslSettings>,
    /// The server line of a standalone server, if it has one.
    pub lone_line: Option<String>,
    /// Length of the accept queue; `None` for the largest that the kernel has.
    pub backlog: Option<i32>,
    /// The tree's share of the memory limit; 0 for no bound.
    pub tree_memory_percent: u64,
    /// Resource limits for clients.
    pub limits: ClientLimits,
    /// Syncing, purging and creating of directories.
    pub disk: DiskSettings,
    /// Connection throttle; off when its bucket has no tokens.
    pub throttle: ThrottleSettings,
    /// Which four-letter words are answered.
    pub whitelist: Whitelist,
    pub log_level: log::LevelFilter,
    /// The admin port and metrics.
    pub admin: admin::AdminSettings,
    /// How to reach and be reached by the other servers; `None` for a standalone server.
    pub peers: Option<PeerSettings>,
    /// The core's configuration. `seed` is still 0: it does not come from a file.
    pub core: Config,
    /// The value of each key.
    pub effective: Effective,
    /// The shared Java options that were skipped because they are unusable.
    pub skipped_options: Vec<(String, String)>,
    pub warnings: Vec<Warning>,
}

/// The settings of a member of an ensemble.
#[derive(Clone, Debug)]
pub struct EnsembleSettings {
    /// For the core.
    pub core: EnsembleConfig,
    /// For the connections to other servers.
    pub peers: PeerSettings,
    pub line: ServerLine,
}

/// How to reach and be reached by the other servers.
#[derive(Clone, Debug)]
pub struct PeerSettings {
    /// Hosts and ports of this server for votes.
    pub election: Vec<(String, u16)>,
    /// Hosts and ports of this server for proposals.
    pub quorum: Vec<(String, u16)>,
    /// Listen on all addresses of this machine, not only on the listed ones.
    pub listen_on_all: bool,
    /// Attempts to bind a port, a second apart; `None` for unlimited.
    pub bind_attempts: Option<u32>,
    /// Time to connect, all addresses of a server together, in ms.
    pub connect_timeout_ms: i64,
    /// Whether the kernel probes silent connections.
    pub tcp_keepalive: bool,
    /// TLS between servers; `None` for none.
    pub tls: Option<QuorumTls>,
    /// SASL between servers; `None` for none.
    pub sasl: Option<QuorumSasl>,
}

/// Resource limits for clients.
#[derive(Clone, Debug)]
pub struct ClientLimits {
    /// Connections from one address at most; 0 for no limit.
    pub connections_per_ip_max: u32,
    /// Connections at most; 0 for no limit.
    pub connections_max: u32,
    /// Time to send a whole ConnectRequest, in ms.
    pub handshake_ms: i64,
    /// Largest request body in bytes.
    pub request_bytes_max: usize,
    /// Size in bytes above which a request counts as large; `None` for never.
    pub large_request_bytes: Option<usize>,
    /// Bytes of large requests that may be in flight at the same time.
    pub large_requests_bytes_max: usize,
    /// Whether the kernel probes silent connections.
    pub tcp_keepalive: bool,
    /// The threads that drive their sockets.
    pub io_threads: IoThreads,
}

/// Syncing, purging and creating of directories.
#[derive(Clone, Debug)]
pub struct DiskSettings {
    /// Whether txns are synced before they are acknowledged.
    pub sync: bool,
    /// Duration of a sync in ms above which it is logged.
    pub sync_warning_ms: i64,
    /// Snapshots to keep; `None` for all.
    pub snapshots_kept: Option<u32>,
    /// `autopurge.snapRetainCount` is configured, so it holds even when space is short.
    pub has_retain_count: bool,
    /// `snapCount` is configured, so a snapshot does not wait for more log.
    pub has_snap_count: bool,
    pub history: HistoryLimits,
    /// Whether missing directories are created.
    pub create_directories: bool,
}

/// What is kept beyond the needs of a recovery. With 0 in either field, nothing is.
#[derive(Clone, Copy, Debug, Default)]
pub struct HistoryLimits {
    /// How far back the history is to reach.
    pub age_ms: i64,
    /// The size of its files.
    pub bytes_max: u64,
}

/// The token bucket in front of handshakes (Apache's "BlueThrottle").
#[derive(Clone, Debug)]
pub struct ThrottleSettings {
    /// Size of the bucket; 0 for no throttle.
    pub tokens: i64,
    /// Length of a fill step in ms.
    pub fill_ms: i64,
    /// Tokens per fill step.
    pub fill_count: i64,
    /// Time between updates of the drop probability in ms; -1 for no random drops.
    pub freeze_ms: i64,
    /// Added to the drop probability when the bucket is empty.
    pub drop_increase: f64,
    /// Subtracted from it when the bucket is full enough.
    pub drop_decrease: f64,
    /// Share of used tokens that still counts as full enough.
    pub decrease_ratio: f64,
    /// Cost of a new session in tokens.
    pub new_weight: i64,
    /// Cost of renewing a session in tokens.
    pub renew_weight: i64,
}

impl Settings {
    /// Returns the source for reloads, which may skip only the options that startup skipped.
    pub fn source_for_reloads(&self, mut source: Source) -> Source {
        // Essential options are never skipped, and a shared `dataDir` must still yield to existing data.
        source.shared_options.retain(|option| {
            self.skipped_options.contains(option)
                || keys::is_essential(keys::key_in(&option.0), &option.1)
        });
        source
    }

    /// The parts that the server has.
    fn parts(&self) -> Vec<Part> {
        let has_stores = |port: &Option<admin::HttpPort>, family| {
            port.iter().flat_map(|port| &port.stores).any(|stores| stores.family == family)
        };
        let peer_tls = self.peers.as_ref().is_some_and(|peers| peers.tls.is_some());
        let peer_sasl = self.peers.as_ref().is_some_and(|peers| peers.sasl.is_some());
        let parts = [
            (Part::Server, true),
            (Part::Ensemble, self.peers.is_some()),
            (Part::ClientTls, self.secure.is_some()),
            (Part::PeerTls, peer_tls),
            (Part::ClientStores, self.secure.is_some() || has_stores(&self.admin.port, "ssl.")),
            (Part::PeerStores, peer_tls || has_stores(&self.admin.port, quorum::FAMILY)),
            (Part::Logins, self.sasl.is_some() || peer_sasl),
            (Part::Sasl, self.sasl.is_some()),
            (Part::PeerSasl, peer_sasl),
            (Part::Admin, self.admin.port.is_some()),
            (Part::Metrics, self.admin.metrics_port.is_some()),
            (Part::MetricsStores, has_stores(&self.admin.metrics_port, admin::METRICS_TLS)),
        ];
        parts.into_iter().filter(|(_, has)| *has).map(|(part, _)| part).collect()
    }

    /// The server list, after a comment with this server's place in it.
    pub fn list(&self) -> Vec<String> {
        let Some(EnsembleConfig { members, me, .. }) = &self.core.ensemble else {
            return match &self.lone_line {
                Some(line) => vec!["# this server, which stands alone".to_owned(), line.clone()],
                None => Vec::new(),
            };
        };
        let voters = members.voters().count();
        let observers = members.servers.len() - voters;
        let role = if members.is_voter(*me) { "a voter" } else { "an observer" };
        let me = match *me {
            ensemble::UNKNOWN_ID => "not known here which server".to_owned(),
            me => format!("server {me}, {role}"),
        };
        let comment = format!("# {me}, of {voters} voters and {observers} observers");
        let lines = members.text.lines().filter(|line| !line.starts_with("version="));
        let mut output = vec![comment];
        output.extend(lines.map(str::to_owned));
        output
    }
}

impl fmt::Display for Settings {
    /// The effective settings, one `key=value` a line, in the syntax of zoo.cfg.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.effective.fmt(f)?;
        for line in self.list() {
            writeln!(f, "{line}")?;
        }
        Ok(())
    }
}
