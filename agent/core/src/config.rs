//! The core's configuration. The shell validates all values before passing them in.

use crate::ids::EnsembleId;
use crate::members::EnsembleMembership;
use crate::provenance::{Provenance, StoredMembership};
use crate::session_key::SessionKeys;

/// A pure function that hashes `user:password` into the base64 part of a `digest` identity. The
/// shell supplies it, so that the core does not depend on a hash library.
pub type PasswordDigest = fn(&[u8]) -> String;

/// The default `jute.maxbuffer` of both ZooKeeper and zk-agent.
pub const ZOOKEEPER_REQUEST_BYTES_MAX: usize = 0xf_ffff;

/// The settings of a replica.
#[derive(Clone, Debug)]
pub struct Config {
    /// The top byte of new session IDs. As in ZooKeeper, a standalone server uses 1.
    pub session_tag: u8,
    /// A random number from which the other bytes of session IDs and new session keys are derived.
    pub startup_secret: u128,
    /// Whether session passwords may be derived from a secret key. A member must have this only if
    /// it authenticates every peer.
    pub may_use_session_key: bool,
    /// Whether any client port asks for certificates. If none does, no password requires one.
    pub requests_certificates: bool,
    /// The stored session keys ([`crate::Effect::SaveSessionKeys`]). They are read only at startup.
    pub session_keys: SessionKeys,
    /// The seed for hash tables and snapshot timing. It does not have to be hidden from operators.
    pub seed: u64,
    /// The length of a tick, which is also the granularity of session expiry.
    pub tick_ms: i32,
    /// The shortest session timeout that a client can negotiate.
    pub session_timeout_min_ms: i32,
    /// The longest session timeout that a client can negotiate. It overrides a larger minimum.
    pub session_timeout_max_ms: i32,
    /// The maximum size of a request body (`jute.maxbuffer`).
    pub request_bytes_max: usize,
    /// The number of pending transactions above which the server stops reading from busy
    /// connections (`globalOutstandingLimit`).
    pub outstanding_max: usize,
    /// The number of pending transactions at which new requests are throttled, or 0 to disable
    /// throttling (`request_throttle_max_requests`).
    pub throttle_requests_max: usize,
    /// How long a throttled request may wait before it is rejected, or 0 for no limit
    /// (`throttled_op_wait_time`).
    pub throttled_op_wait_ms: i64,
    /// Whether to close a connection whose request has waited longer than the session timeout
    /// (`request_stale_latency_check`).
    pub throttle_drops_late: bool,
    /// The password hash function, or `None` if the `digest` scheme is disabled.
    pub password_digest: Option<PasswordDigest>,
    /// The superuser's `digest` identity, in the form `super:<base64>`.
    pub super_digest: Option<String>,
    /// Whether ACLs may use the `x509` scheme.
    pub x509: bool,
    /// Whether `x509` IDs may be arbitrary text, because they come from subject alternative names.
    pub x509_any: bool,
    /// The superuser's certificate identity (`X509AuthenticationProvider.superUser`).
    pub x509_super: Option<String>,
    /// The SASL settings for clients, or `None` if SASL is not configured.
    pub sasl: Option<SaslConfig>,
    /// Whether to skip all permission checks (`skipACL`).
    pub skip_acl: bool,
    /// Whether top-level znodes protect their subtrees (`agent.privateSubtrees`).
    pub private_subtrees: bool,
    /// Whether hard quotas are enforced (`enforceQuota`).
    pub enforce_quota: bool,
    /// Whether `reconfig` is enabled. If so, a standalone server answers it with `UNIMPLEMENTED`.
    pub reconfig_enabled: bool,
    /// Whether a single voter runs standalone (`standaloneEnabled`). If so, a reconfig must leave
    /// at least two voters.
    pub standalone_enabled: bool,
    /// Whether a reconfig may give a server several addresses (`multiAddress.enabled`).
    pub several_addresses: bool,
    /// Whether transactions include the tree digest (`digest.enabled`).
    pub digest_enabled: bool,
    /// Whether transactions record their author for the change history (`agent.historyHours`).
    pub logs_authors: bool,
    /// Whether closeSession transactions list the ephemeral znodes (`closeSessionTxn.enabled`).
    pub close_session_paths: bool,
    /// The maximum number of ephemeral znodes that one transaction deletes when a session ends
    /// (`agent.ephemeralsPerTxnMax`). Must be at least 1.
    pub ephemerals_per_txn_max: usize,
    /// Lists of children or ephemeral znodes that are longer than this are encoded incrementally.
    /// Must be at least 1.
    pub listed_at_once_max: usize,
    /// The maximum number of operations in a multiRead, if any (`multiRead.maxOps`).
    pub multi_read_ops_max: Option<usize>,
    /// The maximum size of a multiRead's results, if any (`multiRead.maxResponseBytes`).
    pub multi_read_bytes_max: Option<usize>,
    /// The names that the `ensemble` scheme accepts, or `None` if that scheme is not configured.
    pub ensemble_names: Option<Vec<String>>,
    /// If not empty, clients must authenticate with one of these schemes (`enforce.auth.schemes`).
    pub enforced_schemes: Vec<String>,
    /// The interval between scans for container and TTL znodes to delete.
    pub container_check_ms: i64,
    /// The maximum number of container and TTL znodes to delete per minute.
    pub container_per_minute_max: u32,
    /// The age at which a container that never had a child is deleted, or 0 to keep it.
    pub container_never_used_ms: i64,
    /// The maximum number of transactions between snapshots (`snapCount`). The actual threshold is
    /// chosen randomly between 50% and 100% of this value.
    pub snapshot_txns: u32,
    /// The maximum log growth between snapshots, or 0 for no limit. The actual threshold is
    /// randomized as for `snapshot_txns`.
    pub snapshot_log_bytes: u64,
    /// The minimum number of recent transactions to cache for learners.
    pub cache_txns_min: usize,
    /// The normal size limit of the transaction cache.
    pub cache_bytes_max: usize,
    /// The size limit that applies even if the cache has only the minimum number of transactions. A
    /// learner that needs evicted transactions receives them from the log on disk.
    pub cache_few_bytes_max: usize,
    /// The cache's size limit while a synchronizing learner needs its contents. They are sent all
    /// at once, so a peer connection must be able to queue this many bytes.
    pub cache_pinned_bytes_max: usize,
    /// The tree weight above which writes that would enlarge the tree are rejected.
    pub tree_bytes_max: u64,
    /// The total size of pending transactions above which the server stops reading from connections
    /// that have outstanding requests.
    pub pending_bytes_max: usize,
    /// The maximum amount of log to send to a learner instead of the whole database, in thousandths
    /// of the database size (`snapshotSizeFactor`). `Some(0)` means no limit, and `None` disables
    /// synchronization from the log.
    pub log_sync_permille: Option<u32>,
    /// The number of transactions after which a leader starts a new epoch.
    pub epoch_txns_max: u32,
    /// Whether a member replaces damaged data with a copy from the leader (`agent.repair`).
    pub repair: bool,
    /// The maximum time to hold clients during an election or restart, or 0 to disable holding
    /// (`agent.holdMs`).
    pub hold_ms: i64,
    /// Whether every ZooKeeper member supports create2 inside a multi (`agent.create2InMulti`).
    pub create2_in_multi: bool,
    /// The largest request that every ZooKeeper member accepts (`agent.zookeeperMaxBuffer`).
    pub zookeeper_request_bytes_max: usize,
    /// Whether clients are offered ClickHouse Keeper's operations (`agent.keeperFeatures`).
    pub keeper_features: bool,
    /// Whether a member confirms each read with a quorum (`agent.linearizableReads`).
    pub linearizable_reads: bool,
    /// Whether every create of an existing znode becomes an error transaction, as in ZooKeeper.
    /// Only tests that compare zxids with ZooKeeper's set this (`ZK_TEST_LOG_FAILED_CREATES`).
    pub logs_failed_creates: bool,
    /// The ensemble settings, or `None` for a standalone server.
    pub ensemble: Option<EnsembleConfig>,
    /// How to treat a peer whose certificate does not match its host (`ssl.quorum.members`).
    pub peer_names: PeerNamePolicy,
    /// Whether new sessions are local (`localSessionsEnabled`, `localSessionsUpgradingEnabled`).
    pub local_sessions: LocalSessionMode,
    /// How long to wait for a leader before entering read-only mode, or `None` if that mode is
    /// disabled (`readonlymode.enabled`).
    pub read_only_after_ms: Option<i64>,
    /// Whether the leader accepts client connections (`leaderServes`).
    pub leader_serves: bool,
    /// Whether the audit log is enabled (`audit.enable`).
    pub audit: bool,
    /// The latency at which a request is reported as slow, or `None` to disable these reports.
    pub slow_request_ms: Option<i64>,
    /// Whether clients may create TTL znodes (`extendedTypesEnabled`). Existing TTL znodes are not
    /// affected. The setting is off by default, because a ZooKeeper server without it deletes them.
    pub ttl_znodes: bool,
    /// Whether to allow TTL znodes anyway if the tree has contained one. This applies when
    /// `extendedTypesEnabled` is unset, because an earlier release did not require it.
    pub ttl_if_present: bool,
    /// Whether to accept ZooKeeper 3.5.3's TTL encoding (`emulate353TTLNodes`).
    pub emulate_353_ttl: bool,
}

impl Default for Config {
    fn default() -> Config {
        Config {
            session_tag: 1,
            startup_secret: 0,
            may_use_session_key: false,
            requests_certificates: false,
            session_keys: SessionKeys::default(),
            seed: 0,
            tick_ms: 3000,
            session_timeout_min_ms: 6000,
            session_timeout_max_ms: 60_000,
            request_bytes_max: ZOOKEEPER_REQUEST_BYTES_MAX,
            outstanding_max: 1000,
            throttle_requests_max: 0,
            throttled_op_wait_ms: 0,
            throttle_drops_late: false,
            password_digest: None,
            super_digest: None,
            x509: false,
            x509_any: false,
            x509_super: None,
            sasl: None,
            skip_acl: false,
            private_subtrees: false,
            enforce_quota: false,
            reconfig_enabled: false,
            standalone_enabled: true,
            several_addresses: false,
            digest_enabled: true,
            logs_authors: true,
            close_session_paths: true,
            ephemerals_per_txn_max: 10_000,
            listed_at_once_max: 50_000,
            multi_read_ops_max: None,
            multi_read_bytes_max: None,
            ensemble_names: None,
            enforced_schemes: Vec::new(),
            container_check_ms: 60_000,
            container_per_minute_max: 10_000,
            container_never_used_ms: 0,
            snapshot_txns: 100_000,
            snapshot_log_bytes: 4 << 30,
            epoch_txns_max: 0xff00_0000,
            cache_txns_min: 500,
            cache_bytes_max: 8 << 20,
            cache_few_bytes_max: 64 << 20,
            cache_pinned_bytes_max: 128 << 20,
            tree_bytes_max: u64::MAX,
            pending_bytes_max: usize::MAX,
            log_sync_permille: Some(330),
            repair: true,
            hold_ms: 3000,
            create2_in_multi: false,
            zookeeper_request_bytes_max: ZOOKEEPER_REQUEST_BYTES_MAX,
            keeper_features: false,
            linearizable_reads: false,
            logs_failed_creates: false,
            ensemble: None,
            peer_names: PeerNamePolicy::Required,
            local_sessions: LocalSessionMode::Off,
            read_only_after_ms: None,
            leader_serves: true,
            audit: false,
            slow_request_ms: Some(200),
            ttl_znodes: true,
            ttl_if_present: false,
            emulate_353_ttl: false,
        }
    }
}

/// The settings for SASL authentication of clients.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SaslConfig {
    /// Whether a client stays connected after failing to authenticate (`allowSaslFailedClients`).
    pub admits_failed: bool,
    /// The users that have superuser access (`superUser`, `superUser.N`).
    pub superusers: Vec<String>,
    /// An ACL identity that matches every SASL user (`letAnySaslUserDoX`).
    pub anyone: Option<String>,
}

/// The policy for a peer whose certificate does not match its host in the membership.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PeerNamePolicy {
    /// Close the connection.
    #[default]
    Required,
    /// Accept the peer and log a warning.
    Warned,
    /// Accept any peer that has a certificate from a trusted issuer.
    Ignored,
}

/// Controls whether new sessions are local. A standalone server never has local sessions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LocalSessionMode {
    /// All sessions are global.
    #[default]
    Off,
    /// New sessions are local and cannot create ephemeral znodes.
    On,
    /// New sessions are local, and become global when they create an ephemeral znode.
    Upgraded,
}

/// The settings and stored state that an ensemble member starts with.
#[derive(Clone, Debug)]
pub struct EnsembleConfig {
    /// This server's ID.
    pub me: i64,
    /// The configured membership, including this server.
    pub members: EnsembleMembership,
    /// Whether `members` comes from a file that all members read, such as a mounted ConfigMap.
    pub is_list_shared: bool,
    /// A newer membership that was proposed before startup ([`crate::Effect::MembershipProposed`]).
    pub proposed: Option<EnsembleMembership>,
    /// The membership that is stored with the data ([`crate::Effect::SaveMembership`]).
    pub stored_membership: Option<StoredMembership>,
    /// The stored provenance of the data ([`crate::Effect::SaveProvenance`]).
    pub provenance: Provenance,
    /// The time limit for discovery and synchronization, in ticks (`initLimit`).
    pub init_ticks: u32,
    /// The number of ticks after which a silent peer is considered down (`syncLimit`).
    pub sync_ticks: u32,
    /// How long to wait for a better vote once a quorum agrees. ZooKeeper waits 200 ms.
    pub settle_ms: i64,
    /// The ID of the ensemble that this server's data belongs to.
    pub ensemble_id: EnsembleId,
    /// A nonzero random number chosen at startup, from which ensemble and branch IDs are derived.
    pub startup_nonce: u128,
    /// How this server votes while it has no data.
    pub empty_disk: EmptyDiskPolicy,
}

/// The voting policy for a server that has no stored epoch. Such a server cannot tell whether it is
/// new or has lost data that it had acknowledged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum EmptyDiskPolicy {
    /// Vote normally. The operator has declared the ensemble new by creating the `initialize` file.
    Votes,
    /// Wait to hear from every other voter, then vote only for a candidate that is at least as up
    /// to date as the best of those votes.
    #[default]
    WaitsForAllVotes,
    /// Do not vote until this server has followed a leader (`db.autocreate=false`).
    Abstains,
}
