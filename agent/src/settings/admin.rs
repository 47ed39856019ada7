//! Reads the settings for the admin port, the Prometheus metrics port and the Unix socket used by
//! local tools.

use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};

use nix::unistd::User;
use zk_config::names::PRIVATE_SUBTREES;
use zk_config::tls_stores::{SERVER_TRUST_STORE, store};
use zk_config::warning_kind::WarningKind::Unused;
use zk_core::ip;
use zk_secure::tls::{ClientCertificatePolicy, TlsServer};

use crate::settings::source::SettingsSource;
use crate::settings::tls_stores::TlsStores;
use crate::settings::values::{ErrorScope, SettingError, SettingValues};
use crate::settings::{PortTlsMode, client_tls, hosts, keys, quorum_tls};

const INT_MAX: i64 = i32::MAX as i64;
const USER_DATABASE: &str = "/etc/passwd";
/// The prefix of the TLS settings for the metrics port.
pub const METRICS_TLS: &str = "metricsProvider.ssl.";

/// The configuration of an HTTP listener.
#[derive(Clone, Debug)]
pub struct HttpListenerSettings {
    /// The configured host, before name resolution.
    pub host: String,
    pub address: SocketAddr,
    /// Whether the port accepts HTTP, HTTPS or both.
    pub kind: PortTlsMode,
    /// The TLS settings, or `None` if the port accepts only HTTP.
    pub stores: Option<TlsStores>,
    /// The TLS server and its certificate's expiry time. This is `None` for a plaintext port, or if
    /// a configuration check could not open the stores.
    pub opened: Option<(TlsServer, Option<i64>)>,
}

/// The ZooKeeper version whose metric names are exported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetricNaming {
    /// The names used by ZooKeeper 3.9.
    ZooKeeper39,
    /// The names used by ZooKeeper 3.10, in which counters end in `_total`.
    ZooKeeper310,
    Both,
}

/// The callers that may use the console and read the tree over HTTP.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConsoleAccess {
    /// Only callers on the Unix socket have access.
    Off,
    /// Callers on this host have access. This is the default because ZooKeeper's admin port does
    /// not expose znode data, so it may be open to hosts that cannot reach the client port.
    Local,
    /// All callers have access.
    On,
}

/// The settings for all HTTP endpoints.
#[derive(Clone, Debug)]
pub struct AdminSettings {
    /// The admin port, if it is enabled.
    pub port: Option<HttpListenerSettings>,
    /// The port that serves only `/metrics`.
    pub metrics_port: Option<HttpListenerSettings>,
    /// The path of the Unix socket. `None` selects the default, and an empty path disables the
    /// socket.
    pub socket: Option<PathBuf>,
    /// How long a connection may be idle before it is closed.
    pub idle_ms: u64,
    /// The URL path of the ZooKeeper-compatible commands, without a trailing slash.
    pub command_path: String,
    /// Whether the `snapshot` command is enabled.
    pub snapshot: bool,
    /// Whether the `restore` command is enabled.
    pub restore: bool,
    /// The configuration file, if its settings require a restore to keep the root protected.
    pub secured_config: Option<PathBuf>,
    /// The minimum interval between commands. As in ZooKeeper, the unit is milliseconds for
    /// `restore` and microseconds for `snapshot`.
    pub rate_interval: u64,
    /// Whether an open ACL on `/` makes every caller an administrator.
    pub trusts_open_root: bool,
    /// The configured names and the UIDs of the local users who are trusted like root.
    pub trusted_users: Vec<(String, u32)>,
    /// Whether a caller's certificate identifies it only if the client port accepts it too. With
    /// separate trust stores, the admin port's handshake trusts the CAs of servers, not of clients.
    pub asks_client_port: bool,
    /// Whether requests require READ permission on `/`.
    pub needs_read: bool,
    /// The addresses and networks whose `X-Forwarded-For` header is trusted.
    pub proxies: Vec<String>,
    pub console: ConsoleAccess,
    /// Whether the console may change znodes.
    pub console_writes: bool,
    pub naming: MetricNaming,
    /// Whether the memory usage of this process is also exported as JVM heap metrics.
    pub jvm_names: bool,
    /// The configured keys and values, with secrets masked.
    pub masked_settings: Vec<(String, String)>,
}

/// Reads the admin and metrics settings.
///
/// # Errors
/// Fails if a value is invalid, or if HTTPS is enabled without the stores that it needs.
pub fn read(
    values: &SettingValues,
    source: &SettingsSource,
) -> Result<AdminSettings, SettingError> {
    let naming = match values.text_or_default("metricsProvider.naming") {
        "3.9" => MetricNaming::ZooKeeper39,
        "3.10" => MetricNaming::ZooKeeper310,
        "both" => MetricNaming::Both,
        _ => return Err(invalid_value(values, "metricsProvider.naming", "3.9, 3.10 or both")),
    };
    let trusts_open_root = match values.text_or_default("admin.openRootAcl") {
        "local" => false,
        "allow" => true,
        _ => return Err(invalid_value(values, "admin.openRootAcl", "`local` or `allow`")),
    };
    let console = match &*values.text_or_default("admin.console.enabled").to_ascii_lowercase() {
        "local" => ConsoleAccess::Local,
        "true" => ConsoleAccess::On,
        "false" => ConsoleAccess::Off,
        _ => {
            return Err(invalid_value(
                values,
                "admin.console.enabled",
                "`true`, `false` or `local`",
            ));
        }
    };

    let port = admin_port(values, source)?;
    let stores = port.as_ref().and_then(|port| port.stores.as_ref());
    let has_separate_trust = |family| store(values, family, SERVER_TRUST_STORE).is_some();
    let asks_client_port = stores.is_some_and(|stores| stores.family == quorum_tls::FAMILY)
        && ["ssl.", quorum_tls::FAMILY].into_iter().any(has_separate_trust);

    let is_secured = values.flag(PRIVATE_SUBTREES);
    Ok(AdminSettings {
        port,
        asks_client_port,
        metrics_port: metrics_port(values)?,
        socket: values.text("agent.adminSocket").map(PathBuf::from),
        idle_ms: match values.int("admin.idleTimeout")? {
            // Jetty, ZooKeeper's HTTP server, treats these values as no timeout.
            ..=0 => INT_MAX as u64,
            ms => ms as u64,
        },
        command_path: command_path(values)?,
        snapshot: values.flag("admin.snapshot.enabled"),
        restore: values.flag("admin.restore.enabled"),
        secured_config: if is_secured { source.file.clone() } else { None },
        rate_interval: values.int("admin.rateLimiterIntervalInMS")? as u64,
        trusts_open_root,
        trusted_users: trusted_users(values, look_up_user),
        needs_read: values.flag("admin.authRequired"),
        proxies: proxies(values)?,
        console,
        console_writes: values.flag("admin.console.writes"),
        naming,
        jvm_names: values.flag("metricsProvider.jvmNames"),
        masked_settings: values.masked(),
    })
}

fn invalid_value(values: &SettingValues, key: &str, expected: &str) -> SettingError {
    values.refuse(key, "invalid value", &format!("use {expected}"))
}

fn command_path(values: &SettingValues) -> Result<String, SettingError> {
    const KEY: &str = "admin.commandURL";
    let path = values.text_or_default(KEY);
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "/-_.~".contains(c);
    if !path.starts_with('/') || !path.chars().all(is_plain) {
        return Err(invalid_value(
            values,
            KEY,
            "a path of letters, digits and /-_.~, such as /commands",
        ));
    }
    Ok(path.trim_end_matches('/').to_owned())
}

/// The reason why a user name has no user ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum UserLookupError {
    UnknownUser,
    /// The lookup may succeed later, for example when a directory service has started.
    Unavailable,
    /// The root directory has no user database, as in a minimal container. Waiting would not help.
    NoDatabase,
}

impl UserLookupError {
    /// Classifies a failed lookup. The error number is not enough, because an unavailable
    /// directory service may report `ENOENT` too.
    fn of_failure(database: &Path) -> UserLookupError {
        if matches!(database.try_exists(), Ok(false)) {
            UserLookupError::NoDatabase
        } else {
            UserLookupError::Unavailable
        }
    }
}

fn look_up_user(name: &str) -> Result<u32, UserLookupError> {
    match User::from_name(name) {
        Ok(Some(user)) => Ok(user.uid.as_raw()),
        Ok(None) => Err(UserLookupError::UnknownUser),
        Err(_) => Err(UserLookupError::of_failure(Path::new(USER_DATABASE))),
    }
}

fn trusted_users(
    values: &SettingValues,
    look_up: impl Fn(&str) -> Result<u32, UserLookupError>,
) -> Vec<(String, u32)> {
    const KEY: &str = "admin.trustedUsers";
    let mut users = Vec::new();
    for name in values.list(KEY) {
        match name.parse::<u32>().or_else(|_| look_up(&name)) {
            Ok(uid) => users.push((name, uid)),
            // Skipping a name is safe, because the list only grants access.
            Err(UserLookupError::NoDatabase) => {
                let text =
                    format!("{name:?} is ignored because {USER_DATABASE} is missing; use a UID");
                values.warn(KEY, text);
            }
            Err(error) => {
                let remedy = "use a comma-separated list of local user names or UIDs";
                let refusal = values.refuse(KEY, &format!("there is no user {name:?}"), remedy);
                values.defer(
                    ErrorScope::Host,
                    refusal.transient(error == UserLookupError::Unavailable),
                );
            }
        }
    }
    users
}

fn proxies(values: &SettingValues) -> Result<Vec<String>, SettingError> {
    const KEY: &str = "admin.trustedProxies";
    const SWITCH: &str = "IPAuthenticationProvider.usexforwardedfor";
    let list = values.list(KEY);
    if !list.iter().all(|rule| ip::is_valid(rule)) {
        return Err(invalid_value(
            values,
            KEY,
            "a comma-separated list of addresses or networks, such as 10.0.0.0/8",
        ));
    }

    let is_on = values.flag(SWITCH);
    if is_on && list.is_empty() {
        values.warn_unused(
            SWITCH,
            format!("has no effect: any caller can forge X-Forwarded-For; set {KEY}"),
        );
    } else if !is_on {
        values.warn_unused(KEY, format!("has no effect without {SWITCH}=true"));
    }
    Ok(if is_on { list } else { Vec::new() })
}

fn admin_port(
    values: &SettingValues,
    source: &SettingsSource,
) -> Result<Option<HttpListenerSettings>, SettingError> {
    const SWITCH: &str = "admin.enableServer";
    let host = values.text_or_default("admin.serverAddress");
    let port = values.int("admin.serverPort");
    let forces_https = values.flag("admin.forceHttps");
    let is_unified = values.flag("admin.portUnification");
    let kind = if forces_https {
        PortTlsMode::Secure
    } else if is_unified {
        PortTlsMode::Either
    } else {
        PortTlsMode::Plain
    };
    let needs_certificates = values.flag("admin.needClientAuth");
    let is_implied = !values.has(SWITCH) && !values.with_prefix("admin.").is_empty();
    if !values.flag(SWITCH) && !is_implied {
        return Ok(None);
    }

    values.set_effective(SWITCH, true);
    values.set_effective("admin.portUnification", kind == PortTlsMode::Either);
    let port = plain_port(values, "admin.serverAddress", host, port? as u16)?;
    if kind == PortTlsMode::Plain {
        if needs_certificates {
            let text = Unused
                .with("has no effect without admin.forceHttps=true or admin.portUnification=true");
            values.warn("admin.needClientAuth", text);
        }
        return Ok(Some(port));
    }

    // ZooKeeper uses only the `ssl.quorum.*` stores. Falling back to `ssl.*` is an extension.
    let mut stores = TlsStores::read(values, quorum_tls::FAMILY)?.for_admin_port();
    if stores.key.is_none() {
        stores = TlsStores::read(values, "ssl.")?;
        stores.apply_credentials(source.credentials.as_deref());
        stores.assume_credentials(source);
    }
    stores.clients = if needs_certificates {
        ClientCertificatePolicy::Need
    } else {
        ClientCertificatePolicy::None
    };
    with_tls(values, HttpListenerSettings { kind, ..port }, stores).map(Some)
}

fn metrics_port(values: &SettingValues) -> Result<Option<HttpListenerSettings>, SettingError> {
    const CLASS: &str = "metricsProvider.className";
    const PLAIN: &str = "metricsProvider.httpPort";
    const HOST: &str = "metricsProvider.httpHost";
    let host = values.text_or_default(HOST);
    let plain = values.int(PLAIN);
    let secure = values.int("metricsProvider.httpsPort");
    let needs_certificates = values.flag("metricsProvider.ssl.need.client.auth");
    let wants_certificates = values.flag("metricsProvider.ssl.want.client.auth");
    match values.text(CLASS).and_then(|class| class.rsplit('.').next()) {
        Some("PrometheusMetricsProvider") => {}
        None | Some("DefaultMetricsProvider" | "NullMetricsProvider") => return Ok(None),
        Some(_) => {
            values.warn_unused(
                CLASS,
                "has no effect: zk-agent cannot load a Java class; use /metrics on the admin \
                     port instead",
            );
            return Ok(None);
        }
    }

    let plain = plain?;
    let secure = secure?;
    if plain < 0 && secure < 0 {
        return Err(invalid_value(
            values,
            PLAIN,
            "a port number, or set metricsProvider.httpsPort",
        ));
    }
    if values.text(HOST) == Some("") {
        values.warn(HOST, "is empty, so the metrics port listens on all addresses");
    }

    let port = plain_port(values, HOST, host, if secure < 0 { plain } else { secure } as u16)?;
    let is_unified = plain == secure && values.has(PLAIN);
    values.set_effective(CLASS, "PrometheusMetricsProvider");
    if secure < 0 || is_unified {
        values.set_effective(PLAIN, plain);
    } else {
        values.unset_effective(PLAIN);
    }
    if secure < 0 {
        return Ok(Some(port));
    }

    let mut stores = TlsStores::read(values, METRICS_TLS)?;
    stores.clients = if needs_certificates {
        ClientCertificatePolicy::Need
    } else if wants_certificates && stores.trust.is_some() {
        ClientCertificatePolicy::Want
    } else {
        ClientCertificatePolicy::None
    };
    let kind = if is_unified { PortTlsMode::Either } else { PortTlsMode::Secure };
    with_tls(values, HttpListenerSettings { kind, ..port }, stores).map(Some)
}

fn plain_port(
    values: &SettingValues,
    key: &str,
    host: &str,
    port: u16,
) -> Result<HttpListenerSettings, SettingError> {
    // An empty value selects the default, as it does for the client ports.
    let default = keys::find(key).and_then(|row| row.default_value()).unwrap_or_default();
    let host = if host.is_empty() { default } else { host };
    if hosts::invalid_character(host).is_some() {
        return Err(invalid_value(values, key, "a host name or an address, such as 127.0.0.1"));
    }
    let address = hosts::look_up(host, port).first().copied().unwrap_or_else(|| {
        let refusal = values.refuse(key, "no such host", "use an address of this host");
        values.defer(ErrorScope::Host, refusal.transient(true));
        SocketAddr::new(IpAddr::from([127, 0, 0, 1]), port)
    });
    Ok(HttpListenerSettings {
        host: host.to_owned(),
        address,
        kind: PortTlsMode::Plain,
        stores: None,
        opened: None,
    })
}

fn with_tls(
    values: &SettingValues,
    port: HttpListenerSettings,
    stores: TlsStores,
) -> Result<HttpListenerSettings, SettingError> {
    if stores.key.is_none() || stores.lacks_trust_store() {
        let name = if stores.key.is_none() { "keyStore" } else { "trustStore" };
        let key = format!("{}{name}.location", stores.family);
        let reason = format!("not set, but HTTPS on port {} requires it", port.address.port());
        return Err(values.refuse(&key, &reason, "set it to the path of the certificate store"));
    }
    let opened = match client_tls::open(&stores) {
        Ok((server, opened)) => Some((server, opened.certificate.map(|own| own.not_after))),
        // The files may exist only on the target host.
        Err(error) => {
            client_tls::defer(values, error);
            None
        }
    };
    Ok(HttpListenerSettings { stores: Some(stores), opened, ..port })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::values::SettingOrigin;

    fn values_after_failed_lookup(error: UserLookupError) -> SettingValues {
        let mut values = SettingValues::default();
        values.set("admin.trustedUsers", "backup, 4711", SettingOrigin::CommandLine);
        assert_eq!(trusted_users(&values, |_| Err(error)), [("4711".to_owned(), 4711)]);
        values
    }

    #[test]
    fn a_name_is_skipped_with_a_warning_without_a_user_database() {
        let error = UserLookupError::of_failure(Path::new("/no-such-root/etc/passwd"));
        let values = values_after_failed_lookup(error);
        assert!(values.take_deferred().is_empty());
        let warnings = values.take_warnings();
        assert_eq!(warnings.len(), 1);
        assert!(warnings[0].text.contains("\"backup\" is ignored"));
    }

    #[test]
    fn a_failed_lookup_is_retried_but_an_unknown_user_is_not() {
        let existing_file = std::env::current_exe().unwrap();
        let failure = UserLookupError::of_failure(&existing_file);
        for (error, is_transient) in [(failure, true), (UserLookupError::UnknownUser, false)] {
            let deferred = values_after_failed_lookup(error).take_deferred();
            assert_eq!(deferred.len(), 1);
            assert_eq!(deferred[0].0.is_transient, is_transient);
        }
    }
}
