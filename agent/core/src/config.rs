//! The core's limits and switches. The shell's `settings` has checked them.

use crate::ids::Cluster;
use crate::members::Members;
use crate::provenance::{Provenance, StoredList};

/// Turns `user:password` into the base64 text after `user:` in a digest id. It must be pure. It is
/// a function so that the core needs no hash library.
pub type PasswordDigest = fn(&[u8]) -> String;

/// Apache's default `jute.maxbuffer`, and ours.
pub const APACHE_REQUEST_BYTES_MAX: usize = 0xf_ffff;

/// Immutable settings of a replica.
#[derive(Clone, Debug)]
pub struct Config {
    /// Bits 63..56 of the ids of new sessions. 1 for a standalone server, as Apache has it.
    pub session_tag: u8,
    /// The seed of hash tables and of the snapshot trigger. It need not be secret from the
    /// operator.
    pub seed: u64,
    /// Milliseconds of a tick: sessions expire in buckets of this width.
    pub tick_ms: i32,
    /// Smallest session timeout that is granted, in ms.
    pub session_timeout_min_ms: i32,
    /// Largest session timeout that is granted, in ms. Wins over the smallest.
    pub session_timeout_max_ms: i32,
    /// Largest request body in bytes (`jute.maxbuffer`).
    pub request_bytes_max: usize,
    /// Above this many pending txns, busy connections are not read (`globalOutstandingLimit`).
    pub outstanding_max: usize,
    /// Pending txns at which further requests wait (`request_throttle_max_requests`); 0: off.
    pub throttle_requests_max: usize,
    /// Ms of such a wait above which a request is refused (`throttled_op_wait_time`); 0 for never.
    pub throttled_op_wait_ms: i64,
    /// Whether a request that waited longer than its session's timeout ends its connection
    /// (`request_stale_latency_check`).
    pub throttle_drops_late: bool,
    /// `None` when the digest provider is switched off.
    pub password_digest: Option<PasswordDigest>,
    /// `super:<base64>`: the identity that becomes super user.
    pub super_digest: Option<String>,
    /// Whether ACLs may use the scheme `x509`.
    pub x509: bool,
    /// Whether its ids may be any text, because they are alternative names and not subjects.
    pub x509_any: bool,
    /// The certificate that makes a super user (`X509AuthenticationProvider.superUser`).
    pub x509_super: Option<String>,
    /// How clients authenticate by SASL; `None` when there is no section for it.
    pub sasl: Option<SaslConfig>,
    /// `skipACL=yes`: no permission checks at all.
    pub skip_acl: bool,
    /// Whether hard quotas are enforced (`enforceQuota`).
    pub enforce_quota: bool,
    /// Whether `reconfig` is allowed; a standalone server then answers UNIMPLEMENTED.
    pub reconfig_enabled: bool,
    /// Whether a single voter is standalone (`standaloneEnabled`); then a reconfig must leave two.
    pub standalone_enabled: bool,
    /// Whether a reconfig may name several addresses of a server (`multiAddress.enabled`).
    pub several_addresses: bool,
    /// Whether txns carry a digest of the tree (`digest.enabled`).
    pub digest_enabled: bool,
    /// Whether txns name their author: a history is kept (`agent.historyHours`).
    pub logs_authors: bool,
    /// Whether closeSession txns list the ephemerals (`closeSessionTxn.enabled`).
    pub close_session_paths: bool,
    /// A session with more ephemerals ends in several txns (`agent.ephemeralsPerTxnMax`); 1 at least.
    pub ephemerals_per_txn_max: usize,
    /// A list with more children or ephemerals is encoded in slices; 1 at least.
    pub listed_at_once_max: usize,
    /// Names accepted by the `ensemble` scheme; `None` when the provider is not configured.
    pub ensemble_names: Option<Vec<String>>,
    /// Schemes of which a connection must hold one identity (`enforce.auth.schemes`); empty: off.
    pub enforced_schemes: Vec<String>,
    /// Time between two scans for containers and TTL znodes to delete, in ms.
    pub container_check_ms: i64,
    /// Deletions of containers and TTL znodes per minute at most.
    pub container_per_minute_max: u32,
    /// Age in ms at which a container that never had a child is deleted; 0 for never.
    pub container_never_used_ms: i64,
    /// Txns after which a snapshot is due, between half of this and all of it (`snapCount`).
    pub snapshot_txns: u32,
    /// Bytes of log after which a snapshot is due, between half and all of it; 0 for no limit.
    pub snapshot_log_bytes: u64,
    /// The least number of recent txns that is kept in memory for learners.
    pub history_txns_min: usize,
    /// Above this many bytes, older ones are dropped.
    pub history_bytes_max: usize,
    /// The limit also for a few large txns. A learner that lacks them is sent the log on disk.
    pub history_few_bytes_max: usize,
    /// The limit while a learner that is being brought up needs them. They are sent at once, so a
    /// connection must be able to queue as much.
    pub history_pinned_bytes_max: usize,
    /// The tree's weight above which writes that grow it are refused.
    pub tree_bytes_max: u64,
    /// Bytes of pending txns above which connections with something outstanding are not read.
    pub pending_bytes_max: usize,
    /// Bytes of log, in thousandths of the database, up to which a learner is brought up from the
    /// log on disk (`snapshotSizeFactor`); 0 for any number, `None` for never.
    pub log_sync_permille: Option<u32>,
    /// Txns of an epoch above which a leader begins the next one.
    pub epoch_txns_max: u32,
    /// Whether a member with damaged files or a wrong tree fetches the data again (`agent.repair`).
    pub repair: bool,
    /// The longest time for which clients are held through an election or a restart, in ms; 0 for never
    /// (`agent.holdMs`).
    pub hold_ms: i64,
    /// Whether all of Apache's members apply a create2 in a multi (`agent.create2InMulti`).
    pub create2_in_multi: bool,
    /// The ensemble; `None` for a standalone server.
    pub ensemble: Option<EnsembleConfig>,
    /// How servers are treated whose certificates do not name their hosts (`ssl.quorum.members`).
    pub peer_names: PeerNames,
    /// The kind of new sessions (`localSessionsEnabled`, `localSessionsUpgradingEnabled`).
    pub local_sessions: LocalSessions,
    /// Ms without a leader until read-only mode begins (`readonlymode.enabled`); `None` for never.
    pub read_only_after_ms: Option<i64>,
    /// Whether a leader of an ensemble takes clients (`leaderServes`).
    pub leader_serves: bool,
    /// Whether the audit log is on (`audit.enable`).
    pub audit: bool,
    /// A request that takes this many ms or more counts as slow; with `None` no request does.
    pub slow_request_ms: Option<i64>,
    /// Whether clients may create znodes with a TTL (`extendedTypesEnabled`); existing ones keep
    /// theirs. The settings default to off, because Apache's servers without the switch delete such
    /// znodes.
    pub ttl_znodes: bool,
    /// They also may if the tree has held such a znode: the key is not set, and an earlier release needed none.
    pub ttl_if_present: bool,
    /// Emulate the TTL encoding of 3.5.3 (`emulate353TTLNodes`).
    pub emulate_353_ttl: bool,
}

impl Default for Config {
    fn default() -> Config {
        Config {
            session_tag: 1,
            seed: 0,
            tick_ms: 3000,
            session_timeout_min_ms: 6000,
            session_timeout_max_ms: 60_000,
            request_bytes_max: APACHE_REQUEST_BYTES_MAX,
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
            enforce_quota: false,
            reconfig_enabled: false,
            standalone_enabled: true,
            several_addresses: false,
            digest_enabled: true,
            logs_authors: true,
            close_session_paths: true,
            ephemerals_per_txn_max: 10_000,
            listed_at_once_max: 50_000,
            ensemble_names: None,
            enforced_schemes: Vec::new(),
            container_check_ms: 60_000,
            container_per_minute_max: 10_000,
            container_never_used_ms: 0,
            snapshot_txns: 100_000,
            snapshot_log_bytes: 4 << 30,
            epoch_txns_max: 0xff00_0000,
            history_txns_min: 500,
            history_bytes_max: 8 << 20,
            history_few_bytes_max: 64 << 20,
            history_pinned_bytes_max: 128 << 20,
            tree_bytes_max: u64::MAX,
            pending_bytes_max: usize::MAX,
            log_sync_permille: Some(330),
            repair: true,
            hold_ms: 3000,
            create2_in_multi: false,
            ensemble: None,
            peer_names: PeerNames::Required,
            local_sessions: LocalSessions::Off,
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

/// The rules for clients that authenticate by SASL.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SaslConfig {
    /// Whether a client that has failed stays connected, without an id (`allowSaslFailedClients`).
    pub admits_failed: bool,
    /// The users that are super users, too (`superUser`, `superUser.N`).
    pub supers: Vec<String>,
    /// An id that every SASL user matches in an ACL (`letAnySaslUserDoX`).
    pub anyone: Option<String>,
}

/// How a peer is treated whose certificate does not name its host in the server list.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PeerNames {
    /// Its connection is closed.
    #[default]
    Required,
    /// It is accepted, with a warning.
    Warned,
    /// It is accepted: any certificate of a trusted issuer makes a member.
    Ignored,
}

/// The kind of new sessions in an ensemble. A standalone server has no local sessions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LocalSessions {
    /// They are global.
    #[default]
    Off,
    /// They are local, and cannot have ephemerals.
    On,
    /// They are local until they create an ephemeral.
    Upgraded,
}

/// The settings of a member.
#[derive(Clone, Debug)]
pub struct EnsembleConfig {
    /// This server's id.
    pub me: i64,
    /// All servers, this one included: the list of the settings.
    pub members: Members,
    /// A newer one that was proposed before this start ([`crate::Effect::MembersProposed`]).
    pub proposed: Option<Members>,
    /// The list that is stored with the data ([`crate::Effect::SaveList`]).
    pub list: Option<StoredList>,
    /// Where the data comes from ([`crate::Effect::SaveProvenance`]).
    pub provenance: Provenance,
    /// Ticks that discovery and synchronisation may take (`initLimit`).
    pub init_ticks: u32,
    /// Ticks after which a silent server counts as gone (`syncLimit`).
    pub sync_ticks: u32,
    /// How long a better vote is waited for once a quorum agrees, in ms. Apache's servers wait 200.
    pub settle_ms: i64,
    /// The id of the ensemble whose data this server has.
    pub cluster: Cluster,
    /// A new random number for each start, for the ids of the ensemble and of epochs; not 0.
    pub fresh_cluster: u128,
    /// What this server does while its disk is empty.
    pub empty_disk: EmptyDisk,
}

/// What a server does whose disk has no epoch. It cannot know whether it is new, or whether it has
/// lost a disk with promises on it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum EmptyDisk {
    /// It votes like any other: the operator has declared the ensemble new (the file `initialize`).
    Votes,
    /// It waits for every other voter's vote, and then votes for no lesser history than the best.
    #[default]
    Asks,
    /// It does not vote before it has followed a leader (`db.autocreate=false`).
    Abstains,
}
