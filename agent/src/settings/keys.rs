//! Every key that Apache ZooKeeper's server reads, and what this server does with it.
//!
//! `docs/SETTINGS.md` lists the same keys; a test compares the two.

/// How a value is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ValueType {
    Text,
    Int,
    Decimal,
    /// `true` or `false` in any case; anything else is refused, as Apache does.
    Flag,
    /// A property: on for `true` in any case and off for anything else, as in Apache's server.
    Switch,
}

/// What this server does with a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Support {
    /// It does what it does in Apache's server.
    Honoured,
    /// It will never have an effect here; a warning gives the reason.
    NoEffect(&'static str),
    /// It has no effect yet; a warning gives the reason.
    Later(&'static str),
}

#[derive(Clone, Copy, Debug)]
pub struct Key {
    /// Its name in the file; the Java property is `zookeeper.` and this name, or just this name.
    pub name: &'static str,
    pub value_type: ValueType,
    pub support: Support,
}

use Support::{Honoured, Later, NoEffect};
use ValueType::{Decimal, Flag, Int, Switch, Text};

const JVM: &str = "a matter of the Java virtual machine";
const THREADS: &str = "one thread handles all requests; ioThreads sets the threads for sockets";
const HISTORY: &str =
    "learners catch up from 500 txns and more in memory, from the log, or get the database";
const OBSERVER_LOG: &str = "observers always keep a log";
const NODELAY: &str = "TCP_NODELAY is always on";
const INTERVALS: &str = "this server uses its own retry intervals";
const OBSERVER_MASTER: &str = "observers connect to the leader";
const ADDRESSES: &str = "all addresses of a server are always tried at once";
const ONE_SNAPSHOT: &str = "the database is sent to one learner at a time";
const TRACKER: &str = "messages between servers are not tracked";
const CERTIFICATES: &str = "changed files are always reloaded";
const HOST_NAMES: &str = "host names are used as written in the settings";
const TICKETS: &str = "clients bring the tickets, so a server renews none";
const KRB5_CONF: &str = "the Kerberos library looks for this file by $KRB5_CONFIG";
const HOT_PATHS: &str = "the hottest paths are always counted; see zkctl top paths";
const GROUP_COMMIT: &str = "the log is synced as soon as the disk is free, without a timer";
const WATCHES: &str = "watches have one compact structure; there is nothing to choose";
const STALLS: &str = "waiting requests continue as soon as the limit allows";
const STALLS_STOPPING: &str = "stopping waits at most 4 s for requests";
const CACHE: &str = "replies are written from the tree without a cache";
const SEGMENTS: &str =
    "log segments are allocated ahead, and grow from 1 MiB to 64 MiB with the load";
const SEGMENTS_END: &str = "a log segment ends at 64 MiB at the latest, and is reused afterwards";
const TEST_ONLY: &str = "meant for Apache's own tests";

const fn key(name: &'static str, value_type: ValueType, support: Support) -> Key {
    Key { name, value_type, support }
}

/// Keys with a fixed name.
pub const KEYS: &[Key] = &[
    key("dataDir", Text, Honoured),
    key("dataLogDir", Text, Honoured),
    key("tickTime", Int, Honoured),
    key("clientPort", Int, Honoured),
    key("clientPortAddress", Text, Honoured),
    key("secureClientPort", Int, Honoured),
    key("secureClientPortAddress", Text, Honoured),
    key("maxClientCnxns", Int, Honoured),
    key("minSessionTimeout", Int, Honoured),
    key("maxSessionTimeout", Int, Honoured),
    key("initLimit", Int, Honoured),
    key("syncLimit", Int, Honoured),
    key("clientPortListenBacklog", Int, Honoured),
    key("maxCnxns", Int, Honoured),
    key("globalOutstandingLimit", Int, Honoured),
    key("preAllocSize", Int, NoEffect(SEGMENTS)),
    key("snapCount", Int, Honoured),
    key("snapSizeLimitInKb", Int, Honoured),
    key("txnLogSizeLimitInKb", Int, NoEffect(SEGMENTS_END)),
    key("commitLogCount", Int, NoEffect(HISTORY)),
    key("snapshotSizeFactor", Decimal, Honoured),
    key("fsync.warningthresholdms", Int, Honoured),
    key("forceSync", Text, Honoured),
    key("flushDelay", Int, NoEffect(GROUP_COMMIT)),
    key("maxWriteQueuePollTime", Int, NoEffect(GROUP_COMMIT)),
    key("maxBatchSize", Int, NoEffect(GROUP_COMMIT)),
    key("maxResponseCacheSize", Int, NoEffect(CACHE)),
    key("maxGetChildrenResponseCacheSize", Int, NoEffect(CACHE)),
    key("autopurge.snapRetainCount", Int, Honoured),
    key("autopurge.purgeInterval", Text, Honoured),
    key("syncEnabled", Flag, NoEffect(OBSERVER_LOG)),
    key("observer.syncEnabled", Switch, NoEffect(OBSERVER_LOG)),
    key("extendedTypesEnabled", Switch, Honoured),
    key("emulate353TTLNodes", Switch, Honoured),
    key("znode.container.checkIntervalMs", Int, Honoured),
    key("znode.container.maxPerMinute", Int, Honoured),
    key("znode.container.maxNeverUsedIntervalMs", Int, Honoured),
    key("digest.enabled", Switch, Honoured),
    key("closeSessionTxn.enabled", Switch, Honoured),
    key(
        "serializeLastProcessedZxid.enabled",
        Switch,
        NoEffect("our snapshots always hold their zxid"),
    ),
    key("snapshot.compression.method", Text, NoEffect("our snapshots have a format of their own")),
    key(
        "snapshot.trust.empty",
        Switch,
        NoEffect(
            "logs without a snapshot are read if they begin at the first txn, else state is lost",
        ),
    ),
    key("datadir.autocreate", Switch, Honoured),
    key("db.autocreate", Switch, Honoured),
    key("enforceQuota", Switch, Honoured),
    key("enableEagerACLCheck", Switch, Later("permissions are checked by the leader")),
    key("watchManagerName", Text, NoEffect(WATCHES)),
    key("watcherCleanThreadsNum", Int, NoEffect(WATCHES)),
    key("watcherCleanThreshold", Int, NoEffect(WATCHES)),
    key("watcherCleanIntervalInSeconds", Int, NoEffect(WATCHES)),
    key("maxInProcessingDeadWatchers", Int, NoEffect(WATCHES)),
    key("bitHashCacheSize", Int, NoEffect(WATCHES)),
    key("serverCnxnFactory", Text, NoEffect(JVM)),
    key("clientCnxnSocket", Text, NoEffect(JVM)),
    key("largeRequestMaxBytes", Int, Honoured),
    key("largeRequestThreshold", Int, Honoured),
    key("connection_throttle_tokens", Int, Honoured),
    key("connection_throttle_fill_time", Int, Honoured),
    key("connection_throttle_fill_count", Int, Honoured),
    key("connection_throttle_freeze_time", Int, Honoured),
    key("connection_throttle_drop_increase", Decimal, Honoured),
    key("connection_throttle_drop_decrease", Decimal, Honoured),
    key("connection_throttle_decrease_ratio", Decimal, Honoured),
    key("connection_throttle_weight_enabled", Switch, Honoured),
    key("connection_throttle_global_session_weight", Int, Honoured),
    key("connection_throttle_local_session_weight", Int, Honoured),
    key("connection_throttle_renew_session_weight", Int, Honoured),
    key("request_throttle_max_requests", Int, Honoured),
    key("request_throttle_stall_time", Int, NoEffect(STALLS)),
    key("request_throttle_drop_stale", Switch, Honoured),
    key("request_stale_latency_check", Switch, Honoured),
    key("request_stale_connection_check", Switch, Honoured),
    key("request_throttler.shutdownTimeout", Int, NoEffect(STALLS_STOPPING)),
    key("throttled_op_wait_time", Int, Honoured),
    key("clientTcpKeepAlive", Switch, Honoured),
    key("audit.enable", Switch, Honoured),
    key("audit.impl.class", Text, NoEffect(JVM)),
    key("4lw.commands.whitelist", Text, Honoured),
    key("pathStats.enabled", Switch, NoEffect(HOT_PATHS)),
    key("pathStats.slotCapacity", Int, NoEffect(HOT_PATHS)),
    key("pathStats.slotDuration", Int, NoEffect(HOT_PATHS)),
    key("pathStats.maxDepth", Int, NoEffect(HOT_PATHS)),
    key("pathStats.sampleRate", Decimal, NoEffect(HOT_PATHS)),
    key("pathStats.initialDelay", Int, NoEffect(HOT_PATHS)),
    key("pathStats.delay", Int, NoEffect(HOT_PATHS)),
    key("pathStats.topPathMax", Int, NoEffect(HOT_PATHS)),
    key("intBufferStartingSizeBytes", Int, NoEffect(JVM)),
    key("jvm.pause.monitor", Flag, NoEffect(JVM)),
    key("jvm.pause.sleep.time.ms", Int, NoEffect(JVM)),
    key("jvm.pause.info-threshold.ms", Int, NoEffect(JVM)),
    key("jvm.pause.warn-threshold.ms", Int, NoEffect(JVM)),
    key("jmx.log4j.disable", Switch, NoEffect(JVM)),
    key("jmx.log4j.mbean", Text, NoEffect(JVM)),
    key("ioThreads", Text, Honoured),
    key("agent.logLevel", Text, Honoured),
    key("agent.slowRequestMs", Int, Honoured),
    key("agent.treeMemoryPercent", Int, Honoured),
    key("agent.adminSocket", Text, Honoured),
    key("agent.epochTxnsMax", Int, Honoured),
    key("agent.repair", Flag, Honoured),
    key("agent.create2InMulti", Flag, Honoured),
    // Ensembles.
    key("dynamicConfigFile", Text, Honoured),
    key("standaloneEnabled", Flag, Honoured),
    key("reconfigEnabled", Flag, Honoured),
    key("peerType", Text, Honoured),
    key("electionAlg", Int, Honoured),
    key("electionPort", Int, NoEffect("the server list sets it")),
    key("leaderServes", Text, Honoured),
    key("connectToLearnerMasterLimit", Int, NoEffect("a learner gives its leader initLimit ticks")),
    key("leader.maxTimeToWaitForEpoch", Int, NoEffect("a leader waits initLimit ticks")),
    key("cnxTimeout", Int, Honoured),
    key("quorumCnxnTimeoutMs", Int, NoEffect("a silent connection is closed after 10 s")),
    key("electionPortBindRetry", Int, Honoured),
    key("tcpKeepAlive", Switch, Honoured),
    key("leader.nodelay", Switch, NoEffect(NODELAY)),
    key("follower.nodelay", Switch, NoEffect(NODELAY)),
    key("fastleader.minNotificationInterval", Int, NoEffect(INTERVALS)),
    key("fastleader.maxNotificationInterval", Int, NoEffect(INTERVALS)),
    key("observer.reconnectDelayMs", Int, NoEffect(INTERVALS)),
    key("observer.election.DelayMs", Int, NoEffect(INTERVALS)),
    key("observerMasterPort", Int, Later(OBSERVER_MASTER)),
    key("observerMaster.sizeLimit", Int, Later(OBSERVER_MASTER)),
    key("quorumListenOnAllIPs", Flag, Honoured),
    key("multiAddress.enabled", Flag, Honoured),
    key("multiAddress.reachabilityCheckEnabled", Flag, NoEffect(ADDRESSES)),
    key("multiAddress.reachabilityCheckTimeoutMs", Int, NoEffect(ADDRESSES)),
    key("localSessionsEnabled", Flag, Honoured),
    key("localSessionsUpgradingEnabled", Flag, Honoured),
    key("oraclePath", Text, Honoured),
    key("quorum.cnxn.threads.size", Int, NoEffect(THREADS)),
    key("leader.maxConcurrentSnapSyncs", Int, NoEffect(ONE_SNAPSHOT)),
    key("leader.maxConcurrentDiffSyncs", Int, NoEffect(HISTORY)),
    key("leader.maxConcurrentSnapshots", Int, NoEffect(ONE_SNAPSHOT)),
    key("leader.ackLoggingFrequency", Int, NoEffect("acknowledgements are always timed")),
    key("leaderConnectDelayDuringRetryMs", Int, NoEffect(INTERVALS)),
    key("learner.asyncSending", Switch, NoEffect(THREADS)),
    key("learner.closeSocketAsync", Switch, NoEffect(THREADS)),
    key("leader.closeSocketAsync", Switch, NoEffect(THREADS)),
    key("forward_learner_requests_to_commit_processor_disabled", Switch, NoEffect(THREADS)),
    key("follower.skipLearnerRequestToNextProcessor", Switch, NoEffect(THREADS)),
    key("forceSnapshotSync", Switch, NoEffect(TEST_ONLY)),
    key("messageTracker.Enabled", Switch, Later(TRACKER)),
    key("messageTracker.BufferSize", Int, Later(TRACKER)),
    key("readonlymode.enabled", Switch, Honoured),
    // Authentication and access control.
    key("DigestAuthenticationProvider.enabled", Switch, Honoured),
    key("DigestAuthenticationProvider.superDigest", Text, Honoured),
    key("DigestAuthenticationProvider.digestAlg", Text, Honoured),
    key("X509AuthenticationProvider.superUser", Text, Honoured),
    key("IPAuthenticationProvider.usexforwardedfor", Switch, Honoured),
    key("SASLAuthenticationProvider.superPassword", Text, Honoured),
    key("superUser", Text, Honoured),
    key("letAnySaslUserDoX", Text, Honoured),
    key("ensembleAuthName", Text, Honoured),
    key("sessionRequireClientSASLAuth", Switch, Honoured),
    key("enforce.auth.enabled", Switch, Honoured),
    key("enforce.auth.schemes", Text, Honoured),
    key("allowSaslFailedClients", Switch, Honoured),
    key("skipACL", Text, Honoured),
    key("sasl.serverconfig", Text, Honoured),
    key("sasl.users", Text, Honoured),
    key("sasl.client", Switch, NoEffect("a setting of clients")),
    key("kerberos.removeHostFromPrincipal", Switch, Honoured),
    key("kerberos.removeRealmFromPrincipal", Switch, Honoured),
    key("kerberos.canonicalizeHostNames", Switch, NoEffect(HOST_NAMES)),
    key("kerberos.minReLoginTimeMs", Int, NoEffect(TICKETS)),
    key("security.auth_to_local", Text, Honoured),
    key(
        "requireKerberosConfig",
        Switch,
        NoEffect("a section with Kerberos is always tried at the start"),
    ),
    key("kinit", Text, NoEffect(TICKETS)),
    key("java.security.auth.login.config", Text, Honoured),
    key("jaasLoginRenew", Int, NoEffect(TICKETS)),
    key("java.security.krb5.conf", Text, NoEffect(KRB5_CONF)),
    key("quorum.auth.enableSasl", Flag, Honoured),
    key("quorum.auth.learnerRequireSasl", Flag, Honoured),
    key("quorum.auth.serverRequireSasl", Flag, Honoured),
    key("quorum.auth.learner.saslLoginContext", Text, Honoured),
    key("quorum.auth.server.saslLoginContext", Text, Honoured),
    key("quorum.auth.kerberos.servicePrincipal", Text, Honoured),
    key("fips-mode", Switch, Honoured),
    // Experimental, for tests, for Java's threads.
    key("jute.maxbuffer", Int, Honoured),
    key("jute.maxbuffer.extrasize", Int, NoEffect("records on disk are bounded by their segment")),
    key("test.allowDiscontinuousProposals", Switch, NoEffect(TEST_ONLY)),
    key("testingonly.initialZxid", Int, NoEffect(TEST_ONLY)),
    key("controllerPort", Int, NoEffect(TEST_ONLY)),
    key("nio.numSelectorThreads", Int, NoEffect(THREADS)),
    key("nio.numWorkerThreads", Int, NoEffect(THREADS)),
    key("nio.directBufferBytes", Int, NoEffect(JVM)),
    key("nio.shutdownTimeout", Int, NoEffect(THREADS)),
    key("nio.sessionlessCnxnTimeout", Int, Honoured),
    key("commitProcessor.numWorkerThreads", Int, NoEffect(THREADS)),
    key("commitProcessor.maxReadBatchSize", Int, NoEffect(THREADS)),
    key("commitProcessor.maxCommitBatchSize", Int, NoEffect(THREADS)),
    key("commitProcessor.shutdownTimeout", Int, NoEffect(THREADS)),
    key("netty.advancedFlowControl.enabled", Switch, NoEffect(JVM)),
    key("netty.server.outstandingHandshake.limit", Int, Honoured),
    key("netty.server.earlyDropSecureConnectionHandshakes", Switch, Honoured),
    // AdminServer.
    key("admin.enableServer", Switch, Honoured),
    key("admin.serverAddress", Text, Honoured),
    key("admin.serverPort", Int, Honoured),
    key("admin.idleTimeout", Int, Honoured),
    key("admin.commandURL", Text, Honoured),
    key("admin.httpVersion", Int, NoEffect("the admin port speaks HTTP/1.1")),
    key("admin.portUnification", Switch, Honoured),
    key("admin.forceHttps", Switch, Honoured),
    key("admin.needClientAuth", Switch, Honoured),
    key("admin.snapshot.enabled", Switch, Honoured),
    key("admin.restore.enabled", Switch, Honoured),
    key("admin.rateLimiterIntervalInMS", Int, Honoured),
    key("admin.openRootAcl", Text, Honoured),
    key("admin.authRequired", Flag, Honoured),
    key("admin.trustedProxies", Text, Honoured),
    key("admin.trustedUsers", Text, Honoured),
    key("admin.console.enabled", Text, Honoured),
    key("admin.console.writes", Flag, Honoured),
    key("metricsProvider.className", Text, Honoured),
    key("metricsProvider.httpHost", Text, Honoured),
    key("metricsProvider.httpPort", Text, Honoured),
    key("metricsProvider.httpsPort", Text, Honoured),
    key("metricsProvider.naming", Text, Honoured),
    key("metricsProvider.jvmNames", Flag, Honoured),
    key("metricsProvider.ssl.need.client.auth", Flag, Honoured),
    key("metricsProvider.ssl.want.client.auth", Flag, Honoured),
    // TLS between client and server and between servers.
    key("sslQuorum", Flag, Honoured),
    key("portUnification", Flag, Honoured),
    key("sslQuorumReloadCertFiles", Flag, NoEffect(CERTIFICATES)),
    key("ssl.quorum.members", Text, Honoured),
    key("client.portUnification", Switch, Honoured),
    key("client.certReload", Switch, NoEffect(CERTIFICATES)),
    key("client.secure", Switch, NoEffect("a setting of clients")),
    key("ssl.authProvider", Text, Honoured),
    key("ssl.x509.clientCertIdType", Text, Honoured),
    key("ssl.x509.clientCertIdSanMatchType", Int, Honoured),
    key("ssl.x509.clientCertIdSanMatchRegex", Text, Honoured),
    key("ssl.x509.clientCertIdSanExtractRegex", Text, Honoured),
    key("ssl.x509.clientCertIdSanExtractMatcherGroupIndex", Int, Honoured),
    key("ssl.sslProvider", Text, NoEffect(JVM)),
];

/// Suffixes below `ssl.` and `ssl.quorum.`.
const TLS_SUFFIXES: &[&str] = &[
    "keyStore.location",
    "keyStore.password",
    "keyStore.passwordPath",
    "keyStore.type",
    "trustStore.location",
    "trustStore.password",
    "trustStore.passwordPath",
    "trustStore.type",
    "protocol",
    "enabledProtocols",
    "ciphersuites",
    "clientAuth",
    "hostnameVerification",
    "clientHostnameVerification",
    "allowReverseDnsLookup",
    "crl",
    "crlFile",
    "ocsp",
    "handshakeDetectionTimeoutMillis",
    "context.supplier.class",
    "tcnative.engine",
];

/// Looks up a key; `None` for a name that Apache doesn't read.
pub fn find(name: &str) -> Option<Key> {
    if let Some(key) = KEYS.iter().find(|key| key.name == name) {
        return Some(*key);
    }
    let text = |name, support| Some(key(name, Text, support));
    let tls = |suffix: &str| TLS_SUFFIXES.contains(&suffix);
    if name.strip_prefix("ssl.quorum.").is_some_and(tls) {
        return text("ssl.quorum.*", Honoured);
    }
    if name.strip_prefix("ssl.").is_some_and(tls) {
        return text("ssl.*", Honoured);
    }
    if name.strip_prefix("metricsProvider.ssl.").is_some_and(tls) {
        return text("metricsProvider.ssl.*", Honoured);
    }
    if name.starts_with("metricsProvider.") {
        return text("metricsProvider.*", NoEffect(JVM));
    }
    if name.starts_with("superUser.") {
        return text("superUser.*", Honoured);
    }
    if name.starts_with("authProvider.") {
        return text("authProvider.*", Honoured);
    }
    if is_server_list_key(name) { text("server.N, group.G, weight.N", Honoured) } else { None }
}

/// Whether a key belongs to the server list: members, groups, weights.
pub fn is_server_list_key(name: &str) -> bool {
    ["server.", "group", "weight"].iter().any(|prefix| name.starts_with(prefix))
}

/// The known key of which the unknown `name` is probably a misspelling.
pub fn nearest(name: &str) -> Option<String> {
    let mut known: Vec<String> = KEYS.iter().map(|key| key.name.to_owned()).collect();
    for suffix in TLS_SUFFIXES {
        known.push(format!("ssl.{suffix}"));
        known.push(format!("ssl.quorum.{suffix}"));
    }
    let wanted = name.to_ascii_lowercase();
    let near = known.into_iter().map(|key| (distance(&wanted, &key.to_ascii_lowercase()), key));
    let (distance, key) = near.min()?;
    // A short name is close to many keys, so at most a quarter of the letters may differ.
    let allowed = (name.chars().count() / 4).min(2);
    (distance <= allowed).then_some(key)
}

/// The edit distance of two words: insertions, deletions, replacements and swaps of neighbours.
pub(crate) fn distance(a: &str, b: &str) -> usize {
    let (a, b): (Vec<char>, Vec<char>) = (a.chars().collect(), b.chars().collect());
    if a.len().abs_diff(b.len()) > 2 {
        return usize::MAX;
    }
    let mut rows = vec![vec![0; b.len() + 1]; a.len() + 1];
    rows[0] = (0..=b.len()).collect();
    for i in 1..=a.len() {
        rows[i][0] = i;
        for j in 1..=b.len() {
            let same = usize::from(a[i - 1] != b[j - 1]);
            let mut best = (rows[i - 1][j] + 1).min(rows[i][j - 1] + 1);
            best = best.min(rows[i - 1][j - 1] + same);
            if i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1] {
                best = best.min(rows[i - 2][j - 2] + 1);
            }
            rows[i][j] = best;
        }
    }
    rows[a.len()][b.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_unique() {
        for (at, key) in KEYS.iter().enumerate() {
            assert!(KEYS[..at].iter().all(|k| k.name != key.name), "{}", key.name);
        }
    }

    #[test]
    fn families_are_known() {
        assert!(matches!(find("metricsProvider.maxQueueSize").unwrap().support, NoEffect(_)));
        for name in ["server.1", "group.1", "authProvider.sasl", "ssl.keyStore.location", "dataDir"]
            .into_iter()
            .chain(["ssl.quorum.clientAuth", "ssl.quorum.members"])
        {
            assert_eq!(find(name).unwrap().support, Honoured, "{name}");
        }
        for name in ["ssl.nope", "datadir", "foo", ""] {
            assert!(find(name).is_none(), "{name}");
        }
    }

    #[test]
    fn typos_are_told_from_strangers() {
        let cases = [
            ("datadir", Some("dataDir")),
            ("tickTme", Some("tickTime")),
            ("clientPrto", Some("clientPort")),
            ("autopurge.snapRetain", None),
            ("ssl.keystore.location", Some("ssl.keyStore.location")),
            ("maxclientcnxn", Some("maxClientCnxns")),
            ("foo", None),
            ("x", None),
            ("com.example.setting", None),
        ];
        for (name, meant) in cases {
            assert_eq!(nearest(name).as_deref(), meant, "{name}");
        }
    }
}
