//! The settings: Apache's `zoo.cfg`, checked once, before anything else is touched.
//!
//! May read files and the environment; never writes, never opens a socket. A key either does what
//! it does in Apache's server, or is named in a warning with the reason, or is refused with file,
//! line and remedy.

pub mod properties;
pub mod words;
pub mod digest;
pub mod keys;
pub mod meant;
pub mod hosts;
pub mod given;
pub mod servers;
pub mod files;
pub mod paths;
pub mod credentials;
pub mod own_id;
pub mod ensemble;
pub mod client;
pub mod stores;
pub mod ids;
pub mod secure;
pub mod quorum;
pub mod sasl;
pub mod quorum_sasl;
pub mod admin;
pub mod io_threads;
pub mod load;
pub mod offline;

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;

use zk_core::{Config, EnsembleConfig, LocalSessions};

pub use given::{Refusal, Warning};
pub use io_threads::IoThreads;
pub use load::{Source, load};
pub use quorum::QuorumTls;
pub use quorum_sasl::QuorumSasl;
pub use sasl::SaslSettings;
pub use secure::SecureSettings;
use servers::ServerLine;
use stores::Stores;
pub use words::{Whitelist, Word};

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
    /// The host name of `client_address`, if it does not resolve and the settings are only checked.
    pub client_host: Option<String>,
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
    /// Of the given values, by key. The text of the settings does not show them all.
    pub hashes: std::collections::BTreeMap<String, u64>,
    pub warnings: Vec<Warning>,
}

/// Whether a port uses TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PortKind {
    /// No TLS.
    Plain,
    /// TLS only.
    Secure,
    /// Each client chooses.
    Either,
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
    /// Whether missing directories are created.
    pub create_directories: bool,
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

impl fmt::Display for Settings {
    /// The effective settings, one `key=value` a line, in the syntax of zoo.cfg.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (core, limits, disk) = (&self.core, &self.limits, &self.disk);
        writeln!(f, "dataDir={}", self.data_dir.display())?;
        writeln!(f, "dataLogDir={}", self.log_dir.display())?;
        match &self.client_host {
            Some(host) => writeln!(f, "clientPortAddress={host}")?,
            None => writeln!(f, "clientPortAddress={}", self.client_address.ip())?,
        }
        match self.client_kind {
            PortKind::Secure => writeln!(f, "secureClientPort={}", self.client_address.port())?,
            _ => writeln!(f, "clientPort={}", self.client_address.port())?,
        }
        if let Some(secure) = &self.secure {
            write_secure(f, secure, self.client_kind)?;
        }
        for line in self.sasl.iter().flat_map(|sasl| &sasl.lines) {
            writeln!(f, "{line}")?;
        }
        writeln!(f, "clientPortListenBacklog={}", self.backlog.unwrap_or(-1))?;
        writeln!(f, "tickTime={}", core.tick_ms)?;
        writeln!(f, "minSessionTimeout={}", core.session_timeout_min_ms)?;
        writeln!(f, "maxSessionTimeout={}", core.session_timeout_max_ms)?;
        writeln!(f, "maxClientCnxns={}", limits.connections_per_ip_max)?;
        writeln!(f, "maxCnxns={}", limits.connections_max)?;
        writeln!(f, "globalOutstandingLimit={}", core.outstanding_max)?;
        writeln!(f, "jute.maxbuffer={}", limits.request_bytes_max)?;
        writeln!(f, "nio.sessionlessCnxnTimeout={}", limits.handshake_ms)?;
        writeln!(f, "snapCount={}", core.snapshot_txns)?;
        writeln!(f, "snapSizeLimitInKb={}", core.snapshot_log_bytes >> 10)?;
        writeln!(f, "fsync.warningthresholdms={}", disk.sync_warning_ms)?;
        writeln!(f, "forceSync={}", if disk.sync { "yes" } else { "no" })?;
        match disk.snapshots_kept {
            Some(count) => writeln!(f, "autopurge.snapRetainCount={count}")?,
            None => writeln!(f, "autopurge.purgeInterval=0")?,
        }
        writeln!(f, "skipACL={}", if core.skip_acl { "yes" } else { "no" })?;
        writeln!(f, "enforceQuota={}", core.enforce_quota)?;
        writeln!(f, "audit.enable={}", core.audit)?;
        writeln!(f, "digest.enabled={}", core.digest_enabled)?;
        writeln!(f, "4lw.commands.whitelist={}", self.whitelist)?;
        if let (Some(ensemble), Some(peers)) = (&core.ensemble, &self.peers) {
            writeln!(f, "reconfigEnabled={}", core.reconfig_enabled)?;
            writeln!(f, "agent.repair={}", core.repair)?;
            writeln!(f, "agent.create2InMulti={}", core.create2_in_multi)?;
            writeln!(f, "leaderServes={}", if core.leader_serves { "yes" } else { "no" })?;
            let (local, upgraded) = match core.local_sessions {
                LocalSessions::Off => (false, false),
                LocalSessions::On => (true, false),
                LocalSessions::Upgraded => (true, true),
            };
            writeln!(f, "localSessionsEnabled={local}")?;
            writeln!(f, "localSessionsUpgradingEnabled={upgraded}")?;
            writeln!(f, "readonlymode.enabled={}", core.read_only_after_ms.is_some())?;
            if let (None, Some(sasl)) = (&self.sasl, &peers.sasl) {
                writeln!(f, "{}", sasl.file_line)?;
            }
            write_ensemble(f, ensemble, peers)?;
        }
        if let Some(line) = &self.lone_line {
            writeln!(f, "# this server, which stands alone\n{line}")?;
        }
        write!(f, "{}", self.admin)?;
        writeln!(f, "ioThreads={}", limits.io_threads)?;
        writeln!(f, "agent.treeMemoryPercent={}", self.tree_memory_percent)?;
        writeln!(f, "agent.slowRequestMs={}", core.slow_request_ms.unwrap_or(0))?;
        writeln!(f, "agent.logLevel={}", self.log_level.as_str().to_ascii_lowercase())
    }
}

fn write_secure(
    f: &mut fmt::Formatter<'_>,
    secure: &SecureSettings,
    kind: PortKind,
) -> fmt::Result {
    if let Some(address) = secure.address {
        writeln!(f, "secureClientPortAddress={}", address.ip())?;
        writeln!(f, "secureClientPort={}", address.port())?;
    }
    writeln!(f, "client.portUnification={}", kind == PortKind::Either)?;
    write_stores(f, &secure.stores)
}

fn write_stores(f: &mut fmt::Formatter<'_>, stores: &Stores) -> fmt::Result {
    let family = stores.family;
    for (name, file) in [("keyStore", &stores.key), ("trustStore", &stores.trust)] {
        if let Some(file) = file {
            writeln!(f, "{family}{name}.location={}", file.path.display())?;
        }
    }
    let asked = format!("{:?}", stores.clients).to_ascii_lowercase();
    writeln!(f, "{family}clientAuth={asked}")
}

fn write_ensemble(
    f: &mut fmt::Formatter<'_>,
    ensemble: &EnsembleConfig,
    peers: &PeerSettings,
) -> fmt::Result {
    let members = &ensemble.members;
    let voters = members.voters().count();
    let observers = members.servers.len() - voters;
    let role = if members.is_voter(ensemble.me) { "a voter" } else { "an observer" };
    let me = match ensemble.me {
        ensemble::UNKNOWN_ID => "not known here which server".to_owned(),
        me => format!("server {me}, {role}"),
    };
    writeln!(f, "# {me}, of {voters} voters and {observers} observers")?;
    writeln!(f, "initLimit={}", ensemble.init_ticks)?;
    writeln!(f, "syncLimit={}", ensemble.sync_ticks)?;
    writeln!(f, "cnxTimeout={}", peers.connect_timeout_ms)?;
    writeln!(f, "electionPortBindRetry={}", peers.bind_attempts.unwrap_or(0))?;
    writeln!(f, "quorumListenOnAllIPs={}", peers.listen_on_all)?;
    if let Some(tls) = &peers.tls {
        writeln!(f, "sslQuorum={}", tls.dials)?;
        writeln!(f, "portUnification={}", tls.accepts == PortKind::Either)?;
        write_stores(f, &tls.stores)?;
        writeln!(f, "ssl.quorum.members={}", quorum::word(tls.members))?;
    }
    for line in peers.sasl.iter().flat_map(|sasl| &sasl.lines) {
        writeln!(f, "{line}")?;
    }
    // A single voter is an ensemble only if this is false.
    writeln!(f, "standaloneEnabled={}", voters > 1)?;
    let lines = members.text.lines().filter(|line| !line.starts_with("version="));
    lines.into_iter().try_for_each(|line| writeln!(f, "{line}"))
}
