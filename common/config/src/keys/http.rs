//! Declares the settings for the admin port and the Prometheus metrics port.

use super::key::Decides::Access;
use super::key::{INTS, Key, LONGS, PORTS, flag, guard, int, switch, text};

#[rustfmt::skip]
pub const ADMIN: &[Key] = &[
    switch("admin.enableServer").derived("true if any other `admin.*` setting is present").does(
        "Enables the [admin port](ADMIN.md). ZooKeeper 3.9 enables it by default"),
    text("admin.serverAddress").default("127.0.0.1").usual().decides(Access).permissive().does(
        "The address on which the admin port listens. ZooKeeper listens on all addresses by \
         default"),
    int("admin.serverPort", PORTS).default("8080").usual().does(
        "The admin port number. If the port is in use, a standalone server exits with code 4. An \
         ensemble member logs the problem and keeps retrying instead"),
    int("admin.idleTimeout", INTS).default("30000").does(
        "How long an admin connection may be idle, in milliseconds. A value of 0 removes the \
         limit"),
    text("admin.commandURL").default("/commands").does(
        "The URL path under which ZooKeeper's admin commands are served"),
    switch("admin.portUnification").usual().decides(Access).does(
        "Accepts both HTTP and HTTPS on the admin port. HTTPS uses the `ssl.quorum.*` key store \
         and trust store if they are set. Otherwise, it uses the `ssl.*` stores"),
    guard("admin.forceHttps").usual().decides(Access).does(
        "Accepts only HTTPS on the admin port"),
    guard("admin.needClientAuth").usual().reloads().decides(Access).does(
        "Requires HTTPS callers to present a certificate, which gives them an `x509` identity"),
    switch("admin.snapshot.enabled").default("true").usual().decides(Access).does(
        "Enables the `snapshot` admin command"),
    switch("admin.restore.enabled").default("true").usual().decides(Access).does(
        "Enables the `restore` admin command"),
    int("admin.rateLimiterIntervalInMS", LONGS).at_least(0).default("300000").does(
        "The minimum interval between two `restore` commands, in milliseconds. As in ZooKeeper, \
         the minimum interval between `snapshot` commands is this value divided by 1000"),
    text("admin.openRootAcl").default("local").usual().decides(Access).ours().permissive().does(
        "Controls who may perform [administrative operations](ADMIN.md#access-control) while the \
         ACL of `/` is open to everyone. With `local`, only the superuser and trusted local users \
         may perform them. With `allow`, any caller may perform them, as in ZooKeeper"),
    flag("admin.authRequired").usual().decides(Access).ours().does(
        "Requires READ permission on `/` for requests to the admin port. Health probes, the \
         console's static files and console login requests are exempt. This setting gives no \
         protection while the ACL of `/` is open to everyone"),
    text("admin.trustedProxies").usual().decides(Access).ours().does(
        "A comma-separated list of proxy addresses or networks whose `X-Forwarded-For` header is \
         trusted"),
    text("admin.trustedUsers").usual().decides(Access).ours().permissive().does(
        "A comma-separated list of local user names or UIDs. Like root, these users are [trusted \
         callers](ADMIN.md#trusted-callers) when they connect over loopback"),
    text("admin.console.enabled").default("local").usual().decides(Access).ours().does(
        "Controls who may use the console and read the data tree over HTTP: trusted callers on \
         this host (`local`), everyone (`true`) or nobody (`false`)"),
    flag("admin.console.writes").usual().decides(Access).ours().permissive().does(
        "Allows the console to create, change and delete znodes"),
    switch("IPAuthenticationProvider.usexforwardedfor").decides(Access).does(
        "Uses the last entry of `X-Forwarded-For` as the caller's address on the admin port. This \
         applies only to requests from a proxy in `admin.trustedProxies`"),
    text("agent.adminSocket").derived("`$RUNTIME_DIRECTORY/admin.sock`").ours().does(
        "The path of a Unix socket that serves the admin API to root and to the user that runs \
         the server. An empty value disables the socket"),
];

#[rustfmt::skip]
pub const METRICS: &[Key] = &[
    text("metricsProvider.className").file_only().does(
        "Set this to the class name of ZooKeeper's `PrometheusMetricsProvider` to open a separate \
         metrics port, which serves only `/metrics`"),
    text("metricsProvider.httpHost").default("0.0.0.0").usual().decides(Access).file_only().does(
        "The address on which the metrics port listens"),
    int("metricsProvider.httpPort", -1..=65_535).default("7000").file_only().does(
        "The metrics port number. If the port is in use, the server logs the problem and keeps \
         retrying"),
    int("metricsProvider.httpsPort", -1..=65_535).default("-1").decides(Access).file_only().does(
        "Serves metrics over HTTPS on this port, instead of over HTTP on `httpPort`. If \
         `httpsPort` equals `httpPort`, the port accepts both protocols"),
    text("metricsProvider.naming").default("3.9").ours().file_only().does(
        "The ZooKeeper version whose metric names are used: `3.9`, `3.10` or `both`"),
    flag("metricsProvider.jvmNames").ours().file_only().does(
        "Exports some metrics under JVM names as well, for dashboards built for ZooKeeper. The \
         JVM heap metrics then report the server's resident memory and memory limit. The JVM \
         pause metrics report event loop stalls"),
    flag("metricsProvider.ssl.need.client.auth").default("true").reloads().decides(Access)
        .permissive().file_only().does(
        "Requires HTTPS scrapers to present a client certificate"),
    flag("metricsProvider.ssl.want.client.auth").default("true").reloads().decides(Access)
        .permissive().file_only().does(
        "Asks HTTPS scrapers for an optional client certificate when \
         `metricsProvider.ssl.need.client.auth` is `false`"),
];
