//! Loads and validates the server's settings from a ZooKeeper-compatible `zoo.cfg`. This happens
//! before the server touches any data.
//!
//! This module may read files and environment variables, and may set `$KRB5_CONFIG`. It never
//! writes files or opens sockets.
//!
//! No key is ignored silently. A key that cannot be applied as in ZooKeeper causes either a warning
//! that explains why, or an error with the file, the line and a suggested fix.

pub mod four_letter;
pub mod digest;
pub mod effective;
pub mod credentials;
pub mod ensemble;
pub mod tls_stores;
pub mod certificate_identity;
pub mod client_tls;
pub mod quorum_tls;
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

pub use zk_config::client::PortTlsMode;
pub use zk_config::{
    client, files, hosts, keys, own_id, paths, servers, source, unknown_keys, values,
};
use zk_core::{Config, EnsembleConfig};
use zk_secure::tls::ClientCertificatePolicy;

pub use client_tls::ClientTlsSettings;
use effective::EffectiveSettings;
pub use four_letter::{CommandWhitelist, Word};
pub use io_threads::IoThreadCount;
use keys::ServerComponent;
pub use load::load;
pub use quorum_sasl::QuorumSasl;
pub use quorum_tls::QuorumTls;
pub use sasl::SaslSettings;
use servers::ServerLine;
pub use source::SettingsSource;
pub use values::{SettingError, SettingWarning};

/// The complete settings of a server, with defaults filled in.
#[derive(Clone, Debug)]
pub struct ServerSettings {
    /// The configuration file that the settings were read from, if any.
    pub file: Option<PathBuf>,
    /// Whether the ensemble's servers are listed in `file` and not in a dynamic file.
    pub lists_servers: bool,
    /// The snapshot directory. ZooKeeper's own files are in its `version-2` subdirectory.
    pub data_dir: PathBuf,
    /// The transaction log directory, which defaults to `data_dir`.
    pub log_dir: PathBuf,
    /// The address of the main client port.
    pub client_address: SocketAddr,
    /// Whether the main client port accepts plaintext, TLS or both.
    pub client_kind: PortTlsMode,
    /// The client TLS settings, or `None` if no client port accepts TLS.
    pub secure: Option<ClientTlsSettings>,
    /// The client SASL settings, or `None` if SASL is not configured.
    pub sasl: Option<SaslSettings>,
    /// The `server.N` line of a standalone server, if it has one.
    pub standalone_line: Option<String>,
    /// The length of the accept queue, or `None` to use the default.
    pub backlog: Option<i32>,
    /// The percentage of the memory limit that the tree may use, or 0 for no limit.
    pub tree_memory_percent: u64,
    pub limits: ClientLimits,
    pub disk: DiskSettings,
    pub throttle: ThrottleSettings,
    /// The enabled four-letter words.
    pub whitelist: CommandWhitelist,
    pub log_level: log::LevelFilter,
    pub admin: admin::AdminSettings,
    /// The settings for connections between members, or `None` for a standalone server.
    pub peers: Option<PeerSettings>,
    /// The core's configuration. Its `seed` is not configurable, and is still 0 after loading.
    pub core: Config,
    /// The effective value of each key, for printing and for comparison during reloads.
    pub effective: EffectiveSettings,
    /// The shared Java options that were skipped because they are unusable.
    pub skipped_options: Vec<keys::JavaOption>,
    pub warnings: Vec<SettingWarning>,
}

/// The settings that apply only to ensemble members.
#[derive(Clone, Debug)]
pub struct EnsembleSettings {
    pub core: EnsembleConfig,
    pub peers: PeerSettings,
    /// This server's own `server.N` line.
    pub line: ServerLine,
}

/// The settings for connections between ensemble members.
#[derive(Clone, Debug)]
pub struct PeerSettings {
    /// The addresses of this server's election port.
    pub election: Vec<(String, u16)>,
    /// The addresses of this server's quorum port.
    pub quorum: Vec<(String, u16)>,
    /// Whether to listen on all local addresses instead of only the configured ones.
    pub listen_on_all: bool,
    /// How many times to try binding a port, at one-second intervals. `None` means no limit.
    pub bind_attempts: Option<u32>,
    /// The timeout for connecting to another server. One timeout covers all of its addresses.
    pub connect_timeout_ms: i64,
    pub tcp_keepalive: bool,
    pub tls: Option<QuorumTls>,
    pub sasl: Option<QuorumSasl>,
}

impl PeerSettings {
    /// Returns whether every connection to or from a peer is authenticated.
    pub fn are_authenticated(&self) -> bool {
        let uses_certificates = self.tls.as_ref().is_some_and(|tls| {
            tls.dials
                && tls.accepts == PortTlsMode::Secure
                && tls.stores.clients == ClientCertificatePolicy::Need
        });
        uses_certificates
            || self
                .sasl
                .as_ref()
                .is_some_and(|sasl| sasl.authenticates_outgoing && sasl.requires_incoming)
    }
}

/// Resource limits for clients.
#[derive(Clone, Debug)]
pub struct ClientLimits {
    /// The maximum number of connections from one IP address, or 0 for no limit.
    pub connections_per_ip_max: u32,
    /// The maximum total number of connections, or 0 if no limit is configured.
    pub connections_max: u32,
    /// How long a new connection may take to send a complete `ConnectRequest`.
    pub handshake_ms: i64,
    /// The maximum size of a request body.
    pub request_bytes_max: usize,
    /// The size above which a request is considered large, or `None` if there is no threshold.
    pub large_request_bytes: Option<usize>,
    /// The maximum total size of the large requests in flight.
    pub large_requests_bytes_max: usize,
    pub tcp_keepalive: bool,
    pub io_threads: IoThreadCount,
}

/// The settings for disk syncs, file retention and directory creation.
#[derive(Clone, Debug)]
pub struct DiskSettings {
    /// Whether transactions are synced to disk before they are acknowledged.
    pub sync: bool,
    /// The duration above which a disk sync causes a warning.
    pub sync_warning_ms: i64,
    /// The number of snapshots to keep, or `None` to keep all of them.
    pub snapshot_retention: Option<u32>,
    /// Whether `autopurge.snapRetainCount` is set explicitly. If so, it applies even when disk
    /// space is low.
    pub has_retain_count: bool,
    /// Whether `snapCount` is set explicitly. If so, snapshots are not postponed while the log is
    /// small.
    pub has_snap_count: bool,
    pub history: HistoryLimits,
    /// Whether missing directories are created.
    pub create_directories: bool,
}

/// Limits on the history that is kept in addition to the files needed for recovery. If either limit
/// is 0, no history is kept.
#[derive(Clone, Copy, Debug, Default)]
pub struct HistoryLimits {
    /// How far back the history should reach.
    pub age_ms: i64,
    /// The maximum disk space that the history files may use.
    pub bytes_max: u64,
}

/// The settings of the token bucket that limits the rate of new connections. It corresponds to
/// ZooKeeper's `BlueThrottle`.
#[derive(Clone, Debug)]
pub struct ThrottleSettings {
    /// The capacity of the bucket. A value of 0 disables throttling.
    pub tokens: i64,
    /// The interval between refills.
    pub fill_ms: i64,
    /// The number of tokens that each refill adds.
    pub fill_count: i64,
    /// The interval between updates of the drop probability. A value of -1 disables random drops.
    pub freeze_ms: i64,
    /// The amount added to the drop probability when the bucket is empty.
    pub drop_increase: f64,
    /// The amount subtracted from the drop probability when the bucket has refilled.
    pub drop_decrease: f64,
    /// The fraction of tokens that may be missing from a bucket that is considered refilled.
    pub decrease_ratio: f64,
    /// The number of tokens charged for a new session.
    pub new_weight: i64,
    /// The number of tokens charged for reconnecting to an existing session.
    pub renew_weight: i64,
}

impl ServerSettings {
    /// Returns the source for reloads, which may skip only the options that startup skipped.
    pub fn source_for_reloads(&self, mut source: SettingsSource) -> SettingsSource {
        // Essential options stay marked as shared. They are never skipped anyway, and a shared
        // `dataDir` must still be ignored if the data is elsewhere.
        for option in &mut source.options.properties {
            if !self.skipped_options.contains(option)
                && !keys::is_essential(option.key(), &option.value)
            {
                option.origin = keys::OptionOrigin::CommandLine;
            }
        }
        source
    }

    /// Returns the components that these settings enable.
    fn components(&self) -> Vec<ServerComponent> {
        let has_stores = |port: &Option<admin::HttpListenerSettings>, family| {
            port.iter().flat_map(|port| &port.stores).any(|stores| stores.family == family)
        };
        let peer_tls = self.peers.as_ref().is_some_and(|peers| peers.tls.is_some());
        let peer_sasl = self.peers.as_ref().is_some_and(|peers| peers.sasl.is_some());
        let components = [
            (ServerComponent::Server, true),
            (ServerComponent::Ensemble, self.peers.is_some()),
            (ServerComponent::ClientTls, self.secure.is_some()),
            (ServerComponent::PeerTls, peer_tls),
            (
                ServerComponent::ClientStores,
                self.secure.is_some() || has_stores(&self.admin.port, "ssl."),
            ),
            (
                ServerComponent::PeerStores,
                peer_tls || has_stores(&self.admin.port, quorum_tls::FAMILY),
            ),
            (ServerComponent::Logins, self.sasl.is_some() || peer_sasl),
            (ServerComponent::Sasl, self.sasl.is_some()),
            (ServerComponent::PeerSasl, peer_sasl),
            (ServerComponent::Admin, self.admin.port.is_some()),
            (ServerComponent::Metrics, self.admin.metrics_port.is_some()),
            (
                ServerComponent::MetricsStores,
                has_stores(&self.admin.metrics_port, admin::METRICS_TLS),
            ),
        ];
        components
            .into_iter()
            .filter(|(_, is_enabled)| *is_enabled)
            .map(|(component, _)| component)
            .collect()
    }

    /// Returns the membership as `zoo.cfg` lines, preceded by a comment with this server's ID and
    /// role.
    pub fn membership_lines(&self) -> Vec<String> {
        let Some(EnsembleConfig { members, me, .. }) = &self.core.ensemble else {
            return match &self.standalone_line {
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

impl fmt::Display for ServerSettings {
    /// Writes the effective settings and the membership in `zoo.cfg` syntax.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.effective.fmt(f)?;
        for line in self.membership_lines() {
            writeln!(f, "{line}")?;
        }
        Ok(())
    }
}
