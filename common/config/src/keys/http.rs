//! Declares the settings for the admin port and the Prometheus metrics port.

use super::key::SettingRiskArea::Access;
use super::key::{INTS, LONGS, PORTS, SettingKey, flag, guard, int, switch, text};

#[rustfmt::skip]
pub const ADMIN: &[SettingKey] = &[
    switch("admin.enableServer").derived("true if any other `admin.*` setting is present").help(
        "Enables the [admin port](admin-port.md). ZooKeeper 3.9 enables it by default"),
    text("admin.serverAddress").default("127.0.0.1").always_printed().decides(Access).permissive().help(
        "The address on which the admin port listens. ZooKeeper listens on all addresses by \
         default"),
    int("admin.serverPort", PORTS).default("8080").always_printed().help(
        "The admin port number. If the port is in use, a standalone server exits with code 4. An \
         ensemble member logs the problem and keeps retrying instead"),
    int("admin.idleTimeout", INTS).default("30000").help(
        "How long an admin connection may be idle, in milliseconds. A value of 0 removes the \
         limit"),
    text("admin.commandURL").default("/commands").help(
        "The URL path under which ZooKeeper's admin commands are served"),
    switch("admin.portUnification").always_printed().decides(Access).help(
        "Accepts both HTTP and HTTPS on the admin port. HTTPS uses the `ssl.quorum.*` key store \
         and trust store if they are set. Otherwise, it uses the `ssl.*` stores"),
    guard("admin.forceHttps").always_printed().decides(Access).help(
        "Accepts only HTTPS on the admin port"),
    guard("admin.needClientAuth").always_printed().reloads().decides(Access).help(
        "Requires HTTPS callers to present a certificate, which gives them an `x509` identity"),
    switch("admin.snapshot.enabled").default("true").always_printed().decides(Access).help(
        "Enables the `snapshot` admin command"),
    switch("admin.restore.enabled").default("true").always_printed().decides(Access).help(
        "Enables the `restore` admin command"),
    int("admin.rateLimiterIntervalInMS", LONGS).at_least(0).default("300000").help(
        "The minimum interval between two `restore` commands, in milliseconds. As in ZooKeeper, \
         the minimum interval between `snapshot` commands is this value divided by 1000"),
    text("admin.openRootAcl").default("local").always_printed().decides(Access).extension().permissive().help(
        "Controls who may perform [administrative operations](admin-port.md#access-control) while the \
         ACL of `/` is open to everyone. With `local`, only the superuser and trusted local users \
         may perform them. With `allow`, any caller may perform them, as in ZooKeeper"),
    flag("admin.authRequired").always_printed().decides(Access).extension().help(
        "Requires READ permission on `/` for requests to the admin port. Health probes, the \
         console's static files and console login requests are exempt. This setting gives no \
         protection while the ACL of `/` is open to everyone"),
    text("admin.trustedProxies").always_printed().decides(Access).extension().help(
        "A comma-separated list of proxy addresses or networks whose `X-Forwarded-For` header is \
         trusted"),
    text("admin.trustedUsers").always_printed().decides(Access).extension().permissive().help(
        "A comma-separated list of local user names or UIDs. Like root, these users are [trusted \
         callers](admin-port.md#trusted-callers) when they connect over loopback"),
    text("admin.console.enabled").default("local").always_printed().decides(Access).extension().help(
        "Controls who may use the console and read the data tree over HTTP: trusted callers on \
         this host (`local`), everyone (`true`) or nobody (`false`)"),
    flag("admin.console.writes").always_printed().decides(Access).extension().permissive().help(
        "Allows the console to create, change and delete znodes"),
    switch("IPAuthenticationProvider.usexforwardedfor").decides(Access).help(
        "Uses the last entry of `X-Forwarded-For` as the caller's address on the admin port. This \
         applies only to requests from a proxy in `admin.trustedProxies`"),
    text("agent.adminSocket").derived("`$RUNTIME_DIRECTORY/admin.sock`").extension().help(
        "The path of a Unix socket that serves the admin API to root and to the user that runs \
         the server. An empty value disables the socket"),
];

#[rustfmt::skip]
pub const METRICS: &[SettingKey] = &[
    text("metricsProvider.className").file_only().help(
        "Set this to the class name of ZooKeeper's `PrometheusMetricsProvider` to open a separate \
         metrics port, which serves only `/metrics`"),
    text("metricsProvider.httpHost").default("0.0.0.0").always_printed().decides(Access).file_only().help(
        "The address on which the metrics port listens"),
    int("metricsProvider.httpPort", -1..=65_535).default("7000").file_only().help(
        "The metrics port number. If the port is in use, the server logs the problem and keeps \
         retrying"),
    int("metricsProvider.httpsPort", -1..=65_535).default("-1").decides(Access).file_only().help(
        "Serves metrics over HTTPS on this port, instead of over HTTP on `httpPort`. If \
         `httpsPort` equals `httpPort`, the port accepts both protocols"),
    text("metricsProvider.naming").default("3.9").extension().file_only().help(
        "The ZooKeeper version whose metric names are used: `3.9`, `3.10` or `both`"),
    flag("metricsProvider.jvmNames").extension().file_only().help(
        "Exports some metrics under JVM names as well, for dashboards built for ZooKeeper. The \
         JVM heap metrics then report the server's resident memory and memory limit. The JVM \
         pause metrics report event loop stalls"),
    flag("metricsProvider.ssl.need.client.auth").default("true").reloads().decides(Access)
        .permissive().file_only().help(
        "Requires HTTPS scrapers to present a client certificate"),
    flag("metricsProvider.ssl.want.client.auth").default("true").reloads().decides(Access)
        .permissive().file_only().help(
        "Asks HTTPS scrapers for an optional client certificate when \
         `metricsProvider.ssl.need.client.auth` is `false`"),
];
