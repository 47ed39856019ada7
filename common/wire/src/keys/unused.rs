//! The keys of Apache's server that have no effect here, by the reason.

use super::key::Support::{self, Later, NoEffect};
use super::key::{Key, decimal, flag, long, switch, text};

pub const JVM: &str = "a matter of the Java virtual machine";

#[rustfmt::skip]
pub const UNUSED: &[(Support, &[Key])] = &[
    (NoEffect("log segments are allocated ahead, and grow from 1 MiB to 64 MiB with the load"), &[
        long("preAllocSize")]),
    (NoEffect("a log segment ends at 64 MiB at the latest, and is reused afterwards"), &[
        long("txnLogSizeLimitInKb")]),
    (NoEffect("learners catch up from 500 txns and more in memory, from the log, or get the database"),
        &[
        long("commitLogCount"), long("leader.maxConcurrentDiffSyncs")]),
    (NoEffect("the log is synced as soon as the disk is free, without a timer"), &[
        long("flushDelay"), long("maxWriteQueuePollTime"), long("maxBatchSize")]),
    (NoEffect("replies are written from the tree without a cache"), &[
        long("maxResponseCacheSize"), long("maxGetChildrenResponseCacheSize")]),
    (NoEffect("observers always keep a log"), &[
        flag("syncEnabled"), switch("observer.syncEnabled")]),
    (NoEffect("our snapshots always hold their zxid"), &[
        switch("serializeLastProcessedZxid.enabled")]),
    (NoEffect("our snapshots have a format of their own"), &[text("snapshot.compression.method")]),
    (NoEffect("logs without a snapshot are read if they begin at the first txn, else state is lost"),
        &[
        switch("snapshot.trust.empty")]),
    (Later("permissions are checked by the leader"), &[switch("enableEagerACLCheck")]),
    (NoEffect("watches have one compact structure; there is nothing to choose"), &[
        text("watchManagerName"), long("watcherCleanThreadsNum"), long("watcherCleanThreshold"),
        long("watcherCleanIntervalInSeconds"), long("maxInProcessingDeadWatchers"),
        long("bitHashCacheSize")]),
    (NoEffect(JVM), &[
        text("serverCnxnFactory"), text("clientCnxnSocket"), text("audit.impl.class"),
        long("intBufferStartingSizeBytes"), flag("jvm.pause.monitor"),
        long("jvm.pause.sleep.time.ms"), long("jvm.pause.info-threshold.ms"),
        long("jvm.pause.warn-threshold.ms"), switch("jmx.log4j.disable"), text("jmx.log4j.mbean"),
        long("nio.directBufferBytes"), switch("netty.advancedFlowControl.enabled"),
        text("ssl.sslProvider"), text("metricsProvider.*")]),
    (NoEffect("waiting requests continue as soon as the limit allows"), &[
        long("request_throttle_stall_time")]),
    (NoEffect("stopping waits at most 4 s for requests"), &[
        long("request_throttler.shutdownTimeout")]),
    (NoEffect("the hottest paths are always counted; see zkctl top paths"), &[
        switch("pathStats.enabled"), long("pathStats.slotCapacity"), long("pathStats.slotDuration"),
        long("pathStats.maxDepth"), decimal("pathStats.sampleRate"), long("pathStats.initialDelay"),
        long("pathStats.delay"), long("pathStats.topPathMax")]),
    (NoEffect("the server list sets it"), &[long("electionPort")]),
    (NoEffect("a learner gives its leader initLimit ticks"), &[
        long("connectToLearnerMasterLimit")]),
    (NoEffect("a leader waits initLimit ticks"), &[long("leader.maxTimeToWaitForEpoch")]),
    (NoEffect("a silent connection is closed after 10 s"), &[long("quorumCnxnTimeoutMs")]),
    (NoEffect("TCP_NODELAY is always on"), &[switch("leader.nodelay"), switch("follower.nodelay")]),
    (NoEffect("this server uses its own retry intervals"), &[
        long("fastleader.minNotificationInterval"), long("fastleader.maxNotificationInterval"),
        long("observer.reconnectDelayMs"), long("observer.election.DelayMs"),
        long("leaderConnectDelayDuringRetryMs")]),
    (Later("observers connect to the leader"), &[
        long("observerMasterPort"), long("observerMaster.sizeLimit")]),
    (NoEffect("all addresses of a server are always tried at once"), &[
        flag("multiAddress.reachabilityCheckEnabled"),
        long("multiAddress.reachabilityCheckTimeoutMs")]),
    (NoEffect("one thread handles all requests; ioThreads sets the threads for sockets"), &[
        long("quorum.cnxn.threads.size"), switch("learner.asyncSending"),
        switch("learner.closeSocketAsync"), switch("leader.closeSocketAsync"),
        switch("forward_learner_requests_to_commit_processor_disabled"),
        switch("follower.skipLearnerRequestToNextProcessor"), long("nio.numSelectorThreads"),
        long("nio.numWorkerThreads"), long("nio.shutdownTimeout"),
        long("commitProcessor.numWorkerThreads"), long("commitProcessor.maxReadBatchSize"),
        long("commitProcessor.maxCommitBatchSize"), long("commitProcessor.shutdownTimeout")]),
    (NoEffect("the database is sent to one learner at a time"), &[
        long("leader.maxConcurrentSnapSyncs"), long("leader.maxConcurrentSnapshots")]),
    (NoEffect("acknowledgements are always timed"), &[long("leader.ackLoggingFrequency")]),
    (NoEffect("meant for Apache's own tests"), &[
        switch("forceSnapshotSync"), switch("test.allowDiscontinuousProposals"),
        long("testingonly.initialZxid"), long("controllerPort")]),
    (Later("messages between servers are not tracked"), &[
        switch("messageTracker.Enabled"), long("messageTracker.BufferSize")]),
    (NoEffect("a setting of clients"), &[switch("sasl.client"), switch("client.secure")]),
    (NoEffect("host names are used as written in the settings"), &[
        switch("kerberos.canonicalizeHostNames")]),
    (NoEffect("clients bring the tickets, so a server renews none"), &[
        long("kerberos.minReLoginTimeMs"), text("kinit"), long("jaasLoginRenew"),
        text("java.security.krb5.kdc")]),
    (NoEffect("a section with Kerberos is always tried at the start"), &[
        switch("requireKerberosConfig")]),
    (NoEffect("records on disk are bounded by their segment"), &[long("jute.maxbuffer.extrasize")]),
    (NoEffect("revoked certificates are refused only by a file; set ssl.crlFile"), &[
        switch("com.sun.net.ssl.checkRevocation")]),
    (NoEffect("set ssl.enabledProtocols and ssl.ciphersuites instead"), &[
        text("jdk.tls.server.protocols"), text("jdk.tls.server.cipherSuites")]),
    (NoEffect("the admin port speaks HTTP/1.1"), &[long("admin.httpVersion")]),
    (NoEffect("changed files are always reloaded"), &[
        flag("sslQuorumReloadCertFiles"), switch("client.certReload")]),
];
