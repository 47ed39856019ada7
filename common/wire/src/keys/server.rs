//! The keys for data, clients and the ensemble.

use super::key::Decides::{Access, Data, Members};
use super::key::{INT_MAX, INTS, Key, LONGS, PORTS, decimal, flag, fraction, int, switch, text};

/// Most txns in one epoch: the counter has 32 bits and must not run out.
const EPOCH_TXNS_MAX: i64 = 0xff00_0000;

#[rustfmt::skip]
pub const DATA: &[Key] = &[
    text("dataDir").derived("required in a file").decides(Data).strict().does(
        "where snapshots are"),
    text("dataLogDir").derived("dataDir").decides(Data).strict().does("where the log is"),
    switch("datadir.autocreate").default("true").does("make missing directories; false: exit 3"),
    int("snapCount", INTS).at_least(2).default("100000").usual().does(
        "txns between snapshots, at least 2; a snapshot is taken after 50 to 100 % of it"),
    int("snapSizeLimitInKb", i64::MIN..=i64::MAX >> 10).at_least(0).default("4194304").usual().does(
        "the same by KiB of log; 0 or less for no limit"),
    int("fsync.warningthresholdms", LONGS).at_least(0).default("1000").usual().does(
        "ms of a sync above which it is logged"),
    text("forceSync").default("yes").usual().does(
        "only `no` switches it off; then acknowledged writes can be lost in a power failure"),
    int("autopurge.snapRetainCount", INTS).at_least(3).default("3").usual().does(
        "snapshots that are kept, at least 3"),
    text("autopurge.purgeInterval").derived("on").does(
        "0 or less keeps everything; otherwise old files are deleted after each snapshot, \
         regardless of the interval (Apache's default is 0, which fills disks)"),
    int("agent.historyHours", 0..=87_600).default("24").usual().reloads().ours().does(
        "hours for which the log is kept as [history](HISTORY.md), deleted data included; with 0, \
         only what a recovery needs is kept, and txns do not name their author"),
    int("agent.historyMaxMb", 0..=i32::MAX as i64).default("1024").usual().reloads().ours().does(
        "MiB of log and snapshots that are kept for the history, beyond what a recovery needs"),
    switch("digest.enabled").default("true").usual().does(
        "txns and snapshots carry a digest of the tree"),
    switch("closeSessionTxn.enabled").default("true").does(
        "the txn that closes a session lists its ephemerals"),
    int("agent.ephemeralsPerTxnMax", 0..=i32::MAX as i64).default("10000").ours().does(
        "a session with more ephemerals ends in several txns, so that other clients need not wait; \
         with 0, or while a member is Apache's, it always ends in one"),
    switch("extendedTypesEnabled").derived("false, unless the data has znodes with a TTL").does(
        "clients may create znodes with a TTL; those that exist keep theirs"),
    switch("emulate353TTLNodes").does(
        "znodes with a TTL in the encoding of 3.5.3 keep it, whatever `extendedTypesEnabled` is"),
    int("znode.container.checkIntervalMs", 1..=i64::MAX).default("60000").does(
        "ms between checks for empty containers and old TTL znodes"),
    int("znode.container.maxPerMinute", 1..=INT_MAX).default("10000").does(
        "deletions of them per minute"),
    int("znode.container.maxNeverUsedIntervalMs", 0..=i64::MAX).default("0").does(
        "ms after which a container that never had a child is deleted; 0 for never"),
    switch("enforceQuota").usual().does("hard quotas refuse writes"),
    int("agent.treeMemoryPercent", 0..=100).default("75").usual().reloads().ours().does(
        "the tree's share of the control group's memory limit, less 32 MiB. Writes that grow it \
         further are refused. 0 for no bound"),
];

#[rustfmt::skip]
pub const CLIENTS: &[Key] = &[
    int("tickTime", 1..=INT_MAX / 20).default("3000").usual().does(
        "the unit of all timeouts, in ms"),
    int("clientPort", PORTS).derived("required in a file; else 2181").decides(Access).does(
        "0 lets the kernel choose, and the chosen port is logged"),
    text("clientPortAddress").derived("all; without a file 127.0.0.1").decides(Access).strict()
        .does("address or name of this machine"),
    int("secureClientPort", PORTS).derived("none").decides(Access).does(
        "a port for clients with TLS ([SECURITY](SECURITY.md#tls))"),
    text("secureClientPortAddress").derived("all").decides(Access).does("its address"),
    int("maxClientCnxns", INTS).at_least(0).derived("60; without a file 0").reloads().does(
        "connections from one address; 0 or less for no limit"),
    int("minSessionTimeout", INTS).derived("2 ticks").does("ms; -1 for the default"),
    int("maxSessionTimeout", INTS).derived("20 ticks").does("ms; -1 for the default"),
    int("clientPortListenBacklog", INTS).default("-1").usual().does(
        "length of the accept queue; 0 or less for 4096 (Java: 50); the kernel cuts it at \
         `net.core.somaxconn`"),
    int("maxCnxns", INTS).at_least(0).default("0").usual().reloads().does(
        "connections; 0 for only the limit of open files minus 64"),
    switch("clientTcpKeepAlive").does("the kernel probes silent connections"),
    text("ioThreads").default("auto").usual().ours().does(
        "threads that read and write the sockets of clients, with their TLS; 1 to 64. With 1 the \
         loop does that itself. `auto` is 1 on up to three processors, else two fewer than the \
         processors and at most 16, and uses the threads only for clients that had to wait for \
         others"),
    text("agent.logLevel").default("info").usual().reloads().ours().does(
        "off, error, warn, info, debug, trace; `RUST_LOG` wins"),
    int("agent.slowRequestMs", 0..=INT_MAX).default("200").usual().ours().does(
        "requests that take this long are kept for `zkctl top slow`, and logged once a second; 0 \
         for none"),
    int("agent.holdMs", 0..=60_000).default("3000").usual().reloads().ours().does(
        "how long clients [stay connected](OPERATING.md#clients-stay-connected) through an election \
         or a restart, and at most a third of their session timeout; 0 closes them at once, as \
         Apache's server does. After a change from 0, clients are held once a new leader is elected"),
    int("jute.maxbuffer", 64..=INT_MAX).default("1048575").usual().does(
        "largest request in bytes; Apache's server reads it from the command line alone \
         (`-Djute.maxbuffer`)"),
    int("nio.sessionlessCnxnTimeout", 1..=INT_MAX).default("10000").usual().does(
        "ms in which a connection must have sent its ConnectRequest"),
];

#[rustfmt::skip]
pub const THROTTLE: &[Key] = &[
    int("globalOutstandingLimit", INTS).at_least(0).default("1000").usual().does(
        "requests in flight above which busy connections are not read"),
    int("largeRequestMaxBytes", LONGS).at_least(0).default("104857600").does(
        "bytes of large requests in flight; a connection that exceeds it is closed"),
    int("largeRequestThreshold", INTS).default("-1").does(
        "bytes above which a request is large; 0 or less for never"),
    int("connection_throttle_tokens", INTS).at_least(0).default("0").does(
        "size of the token bucket in front of handshakes; 0 for none"),
    int("connection_throttle_fill_time", INTS).at_least(1).default("1").does("ms of a fill step"),
    int("connection_throttle_fill_count", INTS).at_least(0).default("1").does(
        "tokens per fill step"),
    int("connection_throttle_freeze_time", -1..=INT_MAX).default("-1").does(
        "ms between updates of the drop probability; -1 for no random drops"),
    fraction("connection_throttle_drop_increase").default("0.02").does(
        "added to it when the bucket is empty"),
    fraction("connection_throttle_drop_decrease").default("0.002").does(
        "subtracted when the bucket is full enough"),
    fraction("connection_throttle_decrease_ratio").default("0").does(
        "share of used tokens that is full enough"),
    switch("connection_throttle_weight_enabled").does(
        "handshakes cost the weights below, and the bucket grows by the global one"),
    int("connection_throttle_global_session_weight", INTS).default("3").does(
        "tokens for a new session"),
    int("connection_throttle_local_session_weight", INTS).default("1").does(
        "tokens for a new session with `localSessionsEnabled`; also the minimum of the other two \
         weights"),
    int("connection_throttle_renew_session_weight", INTS).default("2").does(
        "tokens for a resumed session"),
    int("request_throttle_max_requests", INTS).at_least(0).default("0").does(
        "txns in flight at which all further requests wait in one queue; 0 for off"),
    switch("request_throttle_drop_stale").default("true").does(
        "waiting requests of a closed connection are dropped, even if false"),
    switch("request_stale_latency_check").does(
        "a request that waited for longer than its session's timeout ends its connection"),
    switch("request_stale_connection_check").default("true").does("as request_throttle_drop_stale"),
    int("throttled_op_wait_time", INTS).at_least(0).default("0").does(
        "ms of such a wait after which a request is answered THROTTLEDOP instead; 0 for never"),
];

#[rustfmt::skip]
pub const ENSEMBLE: &[Key] = &[
    int("initLimit", INTS).at_least(0).derived("required in an ensemble").does(
        "ticks that connecting to the leader and catching up may take"),
    int("syncLimit", INTS).at_least(0).derived("required in an ensemble").does(
        "ticks after which a silent server counts as gone"),
    text("dynamicConfigFile").decides(Members).strict().does(
        "the server list in a file of its own; the end of its name is its version, in \
         hexadecimal digits"),
    flag("standaloneEnabled").default("true").usual().decides(Members).does(
        "false: one server line makes an ensemble, too"),
    flag("reconfigEnabled").usual().decides(Members).does(
        "true: the ensemble can be changed while it runs, and this file is rewritten for it \
         ([OPERATING](OPERATING.md#add-members)); a standalone server answers reconfig with UNIMPLEMENTED"),
    text("peerType").default("participant").decides(Members).does(
        "the server list sets the role; a warning if they differ"),
    int("electionAlg", LONGS).default("3").does("anything else is refused"),
    text("leaderServes").default("yes").usual().does(
        "no: a leader accepts no clients and only serves the other servers"),
    int("cnxTimeout", 0..=INT_MAX).default("5000").usual().does(
        "ms to connect to another server, all its addresses together"),
    int("electionPortBindRetry", INTS).default("3").usual().does(
        "attempts to bind a port for servers, a second apart, then exit 14; 0 for unlimited"),
    switch("tcpKeepAlive").does("the kernel probes silent connections between servers"),
    flag("quorumListenOnAllIPs").usual().does(
        "listen on all addresses for servers, not only on the one in the list"),
    flag("multiAddress.enabled").does(
        "a reconfig may name several addresses of a server; in a file they are always accepted"),
    flag("localSessionsEnabled").usual().does(
        "new sessions are known only to their server and end with it"),
    flag("localSessionsUpgradingEnabled").usual().does(
        "such a session becomes global with its first ephemeral; else that is refused"),
    text("oraclePath").decides(Members).does("refused in an ensemble: it gives up the quorum"),
    switch("readonlymode.enabled").usual().does(
        "a server without a leader serves read-only clients; the word isro is answered"),
    switch("db.autocreate").default("true").does(
        "when a member with an empty directory votes. true: once it has heard from every other \
         voter (Apache's votes at once); false: only after it has followed a leader. A file \
         `initialize` in `dataLogDir` marks a new ensemble: the member votes at once and removes \
         the file"),
    decimal("snapshotSizeFactor").default("0.33").does(
        "a learner catches up from the log if that is at most this share of the database's size, \
         or below 40 MiB; 0 for any size, below 0 for never, above 1 means 0.33"),
    flag("agent.repair").default("true").usual().ours().does(
        "a member with damaged files or a wrong tree keeps its files and fetches the data from \
         the leader, once in 24 hours"),
    flag("agent.create2InMulti").usual().ours().does(
        "the leader proposes a create2 in a multi as such, so clients of Apache's members get \
         its stat too. Members up to 3.7.1 and 3.8.1 would drop the whole multi"),
    int("agent.epochTxnsMax", 1..=EPOCH_TXNS_MAX).default("4278190080").ours().does(
        "txns of an epoch above which a leader whose learners are all ours begins the next one, \
         without an election; smaller for tests"),
    text("server.*").decides(Members).strict().does("a member: `server.N=host:2888:3888;2181`"),
    text("group*").decides(Members).strict().does("`group.G=1:2:3` puts members into a group"),
    text("weight*").decides(Members).strict().does("`weight.N=1` is the weight of a member's vote"),
];
