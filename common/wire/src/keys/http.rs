//! The keys for the admin port and the port for Prometheus.

use super::key::Decides::Access;
use super::key::{INTS, Key, LONGS, PORTS, flag, guard, int, switch, text};

#[rustfmt::skip]
pub const ADMIN: &[Key] = &[
    switch("admin.enableServer").derived("true if another `admin.` key is set").does(
        "the admin port: [ADMIN](ADMIN.md). Apache's 3.9 has it on by default"),
    text("admin.serverAddress").default("127.0.0.1").usual().decides(Access).does(
        "where it listens. Apache's default is all addresses"),
    int("admin.serverPort", PORTS).default("8080").usual().does(
        "if it is in use, a standalone server exits with 4; a member logs that and keeps trying"),
    int("admin.idleTimeout", INTS).default("30000").does(
        "ms for which a connection may be silent; 0 for no limit"),
    text("admin.commandURL").default("/commands").does("the path of Apache's commands"),
    switch("admin.portUnification").usual().decides(Access).does(
        "HTTP and HTTPS on that port, with the stores of `ssl.quorum.*`, or else of `ssl.*`"),
    guard("admin.forceHttps").usual().decides(Access).does("only HTTPS"),
    guard("admin.needClientAuth").usual().reloads().decides(Access).does(
        "callers by HTTPS must show a certificate, which gives them an x509 id"),
    switch("admin.snapshot.enabled").default("true").usual().decides(Access).does(
        "the command `snapshot`"),
    switch("admin.restore.enabled").default("true").usual().decides(Access).does(
        "the command `restore`"),
    int("admin.rateLimiterIntervalInMS", LONGS).at_least(0).default("300000").does(
        "the least time between two restores; between two snapshots a thousandth of it, as in \
         Apache's server"),
    text("admin.openRootAcl").default("local").usual().decides(Access).ours().does(
        "`allow` makes every caller an administrator while the ACL of `/` is open, as in \
         Apache's server"),
    flag("admin.authRequired").usual().decides(Access).ours().does(
        "every request needs READ on `/`, but for the probes and the console's files and login; \
         while `/` is open to all, that is no protection"),
    text("admin.trustedProxies").usual().decides(Access).ours().does(
        "addresses or networks, with commas between, whose `X-Forwarded-For` is believed"),
    text("admin.trustedUsers").usual().decides(Access).ours().does(
        "names or numbers of users, with commas between, who are [trusted on \
         loopback](ADMIN.md#who-may-do-what) as root is"),
    text("admin.console.enabled").default("local").usual().decides(Access).ours().does(
        "who may use the console and read the tree: `local` for trusted callers on this host, \
         `true` for all, `false` for none"),
    flag("admin.console.writes").usual().decides(Access).ours().does(
        "the console may create, change and delete znodes"),
    switch("IPAuthenticationProvider.usexforwardedfor").decides(Access).does(
        "on the admin port, a caller's address is the last element of `X-Forwarded-For`, if a \
         proxy of `admin.trustedProxies` sent it"),
    text("agent.adminSocket").derived("`$RUNTIME_DIRECTORY/admin.sock`").ours().does(
        "the admin port as a unix socket, for the server's user and root; empty for none"),
];

#[rustfmt::skip]
pub const METRICS: &[Key] = &[
    text("metricsProvider.className").does(
        "Apache's `PrometheusMetricsProvider` opens a port that serves only `/metrics`"),
    text("metricsProvider.httpHost").default("0.0.0.0").usual().does("where that port listens"),
    int("metricsProvider.httpPort", -1..=65_535).default("7000").does(
        "its number; if it is in use, the server logs that and keeps trying"),
    int("metricsProvider.httpsPort", -1..=65_535).default("-1").decides(Access).does(
        "its number with TLS, instead of `httpPort`; both protocols if the two are equal"),
    text("metricsProvider.naming").default("3.9").ours().does(
        "the names of metrics: `3.9`, `3.10` or `both`"),
    flag("metricsProvider.jvmNames").ours().does(
        "also report resident memory and its limit as a JVM's heap, and stalls as its pauses"),
    flag("metricsProvider.ssl.need.client.auth").default("true").reloads().decides(Access).does(
        "a scraper by HTTPS must show a certificate"),
    flag("metricsProvider.ssl.want.client.auth").default("true").reloads().decides(Access).does(
        "otherwise it may show one"),
];
