//! Builds the server's settings from the configuration file, the command line and the environment.

use std::path::Path;

use zk_config::ServerConfig;
use zk_config::membership::DynamicFileLookup;
use zk_config::names::PRIVATE_SUBTREES;
use zk_config::shared_options::skip_unusable;
use zk_config::warning_kind::WarningKind::{FailsOnHost, NotImplemented, Unused};
use zk_config::warning_kind::WarningText;
use zk_config::zookeeper::enables_purging;
use zk_core::{Config, LocalSessionMode};
use zk_secure::identity::ClientIdSource;
use zk_secure::tls::ClientCertificatePolicy;

use crate::settings::effective::EffectiveSettings;
use crate::settings::ensemble::{check_client_address, ensemble};
use crate::settings::io_threads::IoThreadCount;
use crate::settings::source::SettingsSource;
use crate::settings::values::{ErrorScope, SettingError, SettingOrigin, SettingValues};
use crate::settings::{
    ClientLimits, CommandWhitelist, DiskSettings, EnsembleSettings, PortTlsMode, ServerSettings,
    ThrottleSettings, Word, admin, client, client_tls, credentials, digest, quorum_sasl,
    quorum_tls, sasl,
};

const INT_MAX: i64 = i32::MAX as i64;
/// The minimum time without a leader before the server starts serving read-only clients.
const READ_ONLY_AFTER_MS: i64 = 2000;

/// Loads and validates all settings.
pub fn load(source: &SettingsSource) -> Result<ServerSettings, SettingError> {
    load_with(source, read)
}

/// Like [`load`], but with `bytes` in place of the configuration file's contents.
pub fn load_contents(
    source: &SettingsSource,
    bytes: &[u8],
) -> Result<ServerSettings, SettingError> {
    load_with(source, |reduced| with_checked_names(ServerConfig::parse(reduced, bytes)?))
}

fn load_with(
    source: &SettingsSource,
    read: impl Fn(&SettingsSource) -> Result<ServerConfig, SettingError>,
) -> Result<ServerSettings, SettingError> {
    let (mut settings, skipped) = skip_unusable(source, &|reduced| {
        let mut skipped_options = source.options.properties.clone();
        skipped_options.retain(|option| !reduced.options.properties.contains(option));
        Ok(ServerSettings { skipped_options, ..assemble(&read(reduced)?)? })
    })?;
    settings.warnings.extend(skipped);
    Ok(settings)
}

/// Loads the settings from `bytes` as if they were the contents of `file`.
pub fn load_bytes(file: &Path, bytes: &[u8]) -> Result<ServerSettings, SettingError> {
    let source = SettingsSource { file: Some(file.to_owned()), ..SettingsSource::default() };
    load_contents(&source, bytes)
}

pub(super) fn read(source: &SettingsSource) -> Result<ServerConfig, SettingError> {
    with_checked_names(ServerConfig::read(source)?)
}

fn with_checked_names(config: ServerConfig) -> Result<ServerConfig, SettingError> {
    config.values().check_names()?;
    Ok(config)
}

fn assemble(config: &ServerConfig) -> Result<ServerSettings, SettingError> {
    let source = config.source();
    let values = config.values();
    report_ignored_options(source, values);
    let mut list = config.members(DynamicFileLookup::Server)?;
    let (data_dir, log_dir) = config.directories()?;
    let mut ensemble = ensemble(values, source, &data_dir, &mut list)?;

    let peer_sasl = quorum_sasl::read(values, source, ensemble.as_ref())?;
    let requires_peer_sasl =
        peer_sasl.as_ref().is_some_and(|peer_sasl| peer_sasl.requires_incoming);
    let tls = quorum_tls::read(values, ensemble.as_ref(), requires_peer_sasl)?;
    if let Some(ensemble) = &mut ensemble {
        ensemble.core.is_list_shared = source.is_list_shared;
        ensemble.peers.tls = tls;
        ensemble.peers.sasl = peer_sasl;
    }

    let own_line = ensemble.as_ref().map(|ensemble| &ensemble.line);
    let client = client::ports(values, source, &list, own_line)?;
    if let Some(ensemble) = &ensemble {
        check_client_address(values, ensemble, client.address)?;
    }
    let standalone_line = if ensemble.is_none() { list.servers.values().next() } else { None };
    let secure = if client.secure.is_some() || client.kind != PortTlsMode::Plain {
        Some(client_tls::read(values, client.secure, source)?)
    } else {
        None
    };

    let core = Config {
        // As in ZooKeeper, the `x509` scheme is available only if a client port accepts TLS.
        x509: secure.is_some(),
        x509_any: secure.as_ref().is_some_and(|tls| matches!(tls.ids, ClientIdSource::AltName(_))),
        x509_super: x509_super(values),
        requests_certificates: secure
            .as_ref()
            .is_some_and(|tls| tls.stores.clients != ClientCertificatePolicy::None),
        ..core(values, source, ensemble.as_ref())?
    };
    let (core, sasl) = sasl::read(values, source, core, client.kind)?;

    let settings = ServerSettings {
        file: source.file.clone(),
        lists_servers: ensemble.is_some() && !values.has("dynamicConfigFile"),
        data_dir,
        log_dir,
        client_address: client.address,
        client_kind: client.kind,
        standalone_line: standalone_line.map(|line| line.text.clone()),
        backlog: positive(values, "clientPortListenBacklog")?.map(|length| length as i32),
        tree_memory_percent: values.int("agent.treeMemoryPercent")? as u64,
        limits: client_limits(values, source)?,
        disk: disk(values)?,
        throttle: throttle(values, local_sessions(values, ensemble.as_ref()))?,
        whitelist: whitelist(values),
        log_level: log_level(values)?,
        admin: admin::read(values, source)?,
        core,
        secure,
        sasl,
        peers: ensemble.map(|ensemble| ensemble.peers),
        effective: EffectiveSettings::default(),
        skipped_options: Vec::new(),
        warnings: Vec::new(),
    };

    report_deferred(source, values)?;
    let effective = EffectiveSettings::of(values, settings.components());
    Ok(ServerSettings { effective, warnings: values.take_warnings(), ..settings })
}

/// Warns about each ignored Java option, or defers an error if it may be a protection.
fn report_ignored_options(source: &SettingsSource, values: &SettingValues) {
    for option in &source.options.ignored {
        let origin = SettingOrigin::Environment(option.variable.clone());
        if option.may_drop_protection(|key| values.configured(key)) {
            let refusal = origin.refuse(&option.subject, &option.reason, option.remedy);
            values.defer(ErrorScope::Host, refusal);
        } else {
            let text = Unused.with(format!("has no effect: {}; {}", option.reason, option.remedy));
            values.warn_at(origin, &option.subject, text);
        }
    }
}

/// Returns the first deferred error that is fatal.
///
/// During a configuration check, an error becomes a warning if it is transient or may not affect
/// the actual server.
fn report_deferred(source: &SettingsSource, values: &SettingValues) -> Result<(), SettingError> {
    for (refusal, scope) in values.take_deferred() {
        if source
            .check_scope
            .is_none_or(|checked_scope| scope <= checked_scope && !refusal.is_transient)
        {
            return Err(refusal);
        }
        let SettingError { origin, setting, reason, remedy, .. } = refusal;
        let key = setting.split('=').next().unwrap_or_default();
        values.warn_at(
            origin,
            key,
            FailsOnHost.with(format!("{reason}; on the host itself: {remedy}")),
        );
    }
    Ok(())
}

/// Returns an integer setting for which 0 or less means that it is not set.
fn positive(values: &SettingValues, key: &str) -> Result<Option<i64>, SettingError> {
    Ok(Some(values.int(key)?).filter(|number| *number > 0))
}

fn client_limits(
    values: &SettingValues,
    source: &SettingsSource,
) -> Result<ClientLimits, SettingError> {
    // ZooKeeper has no per-address limit when it is started without a configuration file.
    let per_ip = values.int_or("maxClientCnxns", if source.file.is_some() { 60 } else { 0 })?;
    values.set_effective("maxClientCnxns", per_ip);
    let threshold = positive(values, "largeRequestThreshold")?;
    Ok(ClientLimits {
        connections_per_ip_max: per_ip as u32,
        connections_max: values.int("maxCnxns")? as u32,
        handshake_ms: values.int("nio.sessionlessCnxnTimeout")?,
        request_bytes_max: request_bytes_max(values)?,
        large_request_bytes: threshold.map(|bytes| bytes as usize),
        large_requests_bytes_max: values.int("largeRequestMaxBytes")? as usize,
        tcp_keepalive: values.flag("clientTcpKeepAlive"),
        io_threads: IoThreadCount::read(values)?,
    })
}

/// Returns the request size limit, which is always large enough for a `ConnectRequest`.
///
/// Operators often use `Integer.MAX_VALUE` to mean unlimited, so the value is capped to leave space
/// for a header.
fn request_bytes_max(values: &SettingValues) -> Result<usize, SettingError> {
    let bytes = values.int("jute.maxbuffer")?;
    Ok(bytes.min(INT_MAX - 1024) as usize)
}

fn disk(values: &SettingValues) -> Result<DiskSettings, SettingError> {
    let kept = values.int("autopurge.snapRetainCount")?;
    if values.number("autopurge.snapRetainCount").is_some_and(|given| given < kept) {
        values.warn("autopurge.snapRetainCount", "is raised to 3, the minimum");
    }
    let purge = is_purge_enabled(values)?;
    let sync = values.text("forceSync") != Some("no");
    if !sync {
        values.warn("forceSync", "acknowledged writes can be lost in a power failure");
    }
    Ok(DiskSettings {
        sync,
        sync_warning_ms: values.int("fsync.warningthresholdms")?,
        snapshot_retention: purge.then_some(kept as u32),
        has_retain_count: values.has("autopurge.snapRetainCount"),
        has_snap_count: values.has("snapCount"),
        history: super::HistoryLimits {
            age_ms: values.int("agent.historyHours")? * 3_600_000,
            bytes_max: (values.int("agent.historyMaxMb")? as u64) << 20,
        },
        create_directories: values.flag("datadir.autocreate"),
    })
}

/// Returns whether old snapshots and logs are purged, which is the case unless the interval is 0 or
/// less.
///
/// ZooKeeper keeps all files by default, which eventually fills the disk. The length of the
/// interval is ignored, because purging runs after each snapshot.
fn is_purge_enabled(values: &SettingValues) -> Result<bool, SettingError> {
    const KEY: &str = "autopurge.purgeInterval";
    let Some(text) = values.text(KEY) else { return Ok(true) };
    match enables_purging(text) {
        Some(false) => {
            values.set_effective(KEY, 0);
            Ok(false)
        }
        Some(true) => Ok(true),
        None => Err(values.refuse(
            KEY,
            "not a duration",
            "use a number of hours, or a value such as 30m, 12h or 1d",
        )),
    }
}

fn throttle(
    values: &SettingValues,
    locals: LocalSessionMode,
) -> Result<ThrottleSettings, SettingError> {
    let key = |name: &str| format!("connection_throttle_{name}");
    let weight = |name: &str| values.int_from(&key(name), 1);
    let local = weight("local_session_weight")?;
    let global = weight("global_session_weight")?.max(local);
    let renew = weight("renew_session_weight")?.max(local);
    let is_weighted = values.flag(&key("weight_enabled"));
    let factor = if is_weighted { global } else { 1 };
    Ok(ThrottleSettings {
        tokens: values.int(&key("tokens"))? * factor,
        fill_ms: values.int(&key("fill_time"))?,
        fill_count: values.int(&key("fill_count"))? * factor,
        freeze_ms: values.int(&key("freeze_time"))?,
        drop_increase: values.decimal(&key("drop_increase"))?,
        drop_decrease: values.decimal(&key("drop_decrease"))?,
        decrease_ratio: values.decimal(&key("decrease_ratio"))?,
        new_weight: match (is_weighted, locals) {
            (false, _) => 1,
            (true, LocalSessionMode::Off) => global,
            (true, _) => local,
        },
        renew_weight: if is_weighted { renew } else { 1 },
    })
}

fn whitelist(values: &SettingValues) -> CommandWhitelist {
    const KEY: &str = "4lw.commands.whitelist";
    let (mut whitelist, unknown) = CommandWhitelist::parse(values.text_or_default(KEY));
    if !unknown.is_empty() {
        values.warn(KEY, format!("unknown four-letter words: {}", unknown.join(", ")));
    }
    if values.flag("readonlymode.enabled") {
        whitelist.enable(Word::Isro);
    }
    values.set_effective(KEY, whitelist);
    whitelist
}

fn log_level(values: &SettingValues) -> Result<log::LevelFilter, SettingError> {
    const KEY: &str = "agent.logLevel";
    let remedy = "use off, error, warn, info, debug or trace";
    values.text_or_default(KEY).parse().map_err(|_| values.refuse(KEY, "unknown log level", remedy))
}

/// Returns whether requests are dropped after waiting too long in the throttle queue. Requests from
/// closed connections are dropped regardless.
fn drops_stale_requests(values: &SettingValues) -> bool {
    const DROP: &str = "request_throttle_drop_stale";
    for key in [DROP, "request_stale_connection_check"] {
        if !values.flag(key) {
            values.warn(
                key,
                "queued requests from a closed connection are dropped regardless of this setting",
            );
        }
    }
    values.flag(DROP) && values.flag("request_stale_latency_check")
}

/// Returns the local session mode. Local sessions are available only in an ensemble.
fn local_sessions(values: &SettingValues, ensemble: Option<&EnsembleSettings>) -> LocalSessionMode {
    let is_enabled = values.flag("localSessionsEnabled") && ensemble.is_some();
    let allows_upgrade = values.flag("localSessionsUpgradingEnabled");
    if !is_enabled {
        LocalSessionMode::Off
    } else if allows_upgrade {
        LocalSessionMode::Upgraded
    } else {
        LocalSessionMode::On
    }
}

/// Returns whether reads are confirmed by a quorum, which only an ensemble has.
fn linearizable_reads(values: &SettingValues, ensemble: Option<&EnsembleSettings>) -> bool {
    const KEY: &str = "agent.linearizableReads";
    let is_enabled = values.flag(KEY) && ensemble.is_some();
    if is_enabled && values.flag("readonlymode.enabled") {
        values.warn(
            KEY,
            "clients that allow read-only sessions can still read stale data while this server has \
             no quorum; unset readonlymode.enabled to prevent that",
        );
    }
    is_enabled
}

fn core(
    values: &SettingValues,
    source: &SettingsSource,
    ensemble: Option<&EnsembleSettings>,
) -> Result<Config, SettingError> {
    let tick = values.int("tickTime")?;
    let (min_ms, max_ms) = session_timeouts(values, tick)?;
    let audit = values.flag("audit.enable");
    if audit && log_level(values)? < log::LevelFilter::Info {
        values.warn(
            "audit.enable",
            "successful operations are not logged, because agent.logLevel is below info",
        );
    }
    let ttl_znodes = values.flag("extendedTypesEnabled");
    let snap_kib = values.int("snapSizeLimitInKb")?;

    Ok(Config {
        tick_ms: tick as i32,
        session_timeout_min_ms: min_ms as i32,
        session_timeout_max_ms: max_ms as i32,
        request_bytes_max: request_bytes_max(values)?,
        outstanding_max: values.int("globalOutstandingLimit")? as usize,
        audit,
        slow_request_ms: positive(values, "agent.slowRequestMs")?,
        throttle_requests_max: values.int("request_throttle_max_requests")? as usize,
        throttled_op_wait_ms: values.int("throttled_op_wait_time")?,
        throttle_drops_late: drops_stale_requests(values),
        enforce_quota: values.flag("enforceQuota"),
        // As in ZooKeeper, only the exact value `no` turns this off.
        leader_serves: values.text("leaderServes") != Some("no"),
        repair: values.flag("agent.repair"),
        logs_authors: values.int("agent.historyHours")? > 0,
        hold_ms: values.int("agent.holdMs")?,
        create2_in_multi: values.flag("agent.create2InMulti"),
        zookeeper_request_bytes_max: values.int("agent.zookeeperMaxBuffer")? as usize,
        keeper_features: values.flag("agent.keeperFeatures"),
        linearizable_reads: linearizable_reads(values, ensemble),
        logs_failed_creates: std::env::var_os("ZK_TEST_LOG_FAILED_CREATES").is_some(),
        reconfig_enabled: values.flag("reconfigEnabled"),
        standalone_enabled: values.flag("standaloneEnabled"),
        several_addresses: values.flag("multiAddress.enabled"),
        digest_enabled: values.flag("digest.enabled"),
        close_session_paths: values.flag("closeSessionTxn.enabled"),
        ephemerals_per_txn_max: match values.int("agent.ephemeralsPerTxnMax")? {
            0 => usize::MAX,
            count => count as usize,
        },
        multi_read_ops_max: multi_read_limit(values, "multiRead.maxOps"),
        multi_read_bytes_max: multi_read_limit(values, "multiRead.maxResponseBytes"),
        container_check_ms: values.int("znode.container.checkIntervalMs")?,
        container_per_minute_max: values.int("znode.container.maxPerMinute")? as u32,
        container_never_used_ms: values.int("znode.container.maxNeverUsedIntervalMs")?,
        snapshot_txns: values.int("snapCount")? as u32,
        snapshot_log_bytes: (snap_kib as u64) << 10,
        log_sync_permille: log_sync_permille(values)?,
        epoch_txns_max: values.int("agent.epochTxnsMax")? as u32,
        ttl_znodes,
        ttl_if_present: !values.has("extendedTypesEnabled"),
        // This applies even without `extendedTypesEnabled`, whereas ZooKeeper would then delete
        // such TTL znodes at startup.
        emulate_353_ttl: values.flag("emulate353TTLNodes"),
        session_tag: ensemble.map_or(1, |ensemble| ensemble.core.me as u8),
        ensemble: ensemble.map(|ensemble| ensemble.core.clone()),
        may_use_session_key: ensemble.is_none_or(|ensemble| ensemble.peers.are_authenticated()),
        peer_names: ensemble
            .and_then(|ensemble| ensemble.peers.tls.as_ref())
            .map_or_else(Default::default, |tls| tls.members),
        local_sessions: local_sessions(values, ensemble),
        read_only_after_ms: {
            let on = values.flag("readonlymode.enabled") && ensemble.is_some();
            on.then_some(READ_ONLY_AFTER_MS.max(tick))
        },
        ..access(values, source.credentials.as_deref())?
    })
}

/// Returns the limit that the `multiRead` setting `key` puts on a read-only `multi`.
///
/// Returns `None` if the setting is absent or is not a positive whole number.
fn multi_read_limit(values: &SettingValues, key: &str) -> Option<usize> {
    values.text(key)?;
    let Some(limit) = values.number(key) else {
        values.warn_unused(key, "has no effect: not a whole number; use digits only");
        return None;
    };
    usize::try_from(limit).ok().filter(|limit| *limit > 0)
}

/// Returns the minimum and maximum session timeouts, in milliseconds.
fn session_timeouts(values: &SettingValues, tick: i64) -> Result<(i64, i64), SettingError> {
    let timeout = |key: &str, ticks: i64| -> Result<i64, SettingError> {
        let given = values.int_or(key, -1)?;
        let ms = if given == -1 { tick * ticks } else { given.max(0) };
        values.set_effective(key, ms);
        Ok(ms)
    };
    let min_ms = timeout("minSessionTimeout", 2)?;
    let max_ms = timeout("maxSessionTimeout", 20)?;
    if min_ms > max_ms {
        let key = if values.has("minSessionTimeout") { "min" } else { "max" };
        let reason = format!("the minimum timeout {min_ms} is above the maximum {max_ms}");
        let remedy = "make sure that minSessionTimeout <= maxSessionTimeout";
        return Err(values.refuse(&format!("{key}SessionTimeout"), &reason, remedy));
    }
    Ok((min_ms, max_ms))
}

/// Returns how much of the log the leader may send instead of a snapshot, in thousandths of the
/// database size. Returns `None` if catching up from the log is disabled.
fn log_sync_permille(values: &SettingValues) -> Result<Option<u32>, SettingError> {
    const KEY: &str = "snapshotSizeFactor";
    const DEFAULT: f64 = 0.33;
    let given = values.decimal(KEY)?;
    if given > 1.0 {
        values.warn(KEY, format!("is above 1, so {DEFAULT} is used instead"));
    }
    let share = if given > 1.0 { DEFAULT } else { given };
    if share < 0.0 {
        return Ok(None);
    }
    // A tiny factor must not round down to 0, which means no limit.
    let permille = (share * 1000.0) as u32;
    Ok(Some(if share > 0.0 { permille.max(1) } else { 0 }))
}

/// Returns a core configuration in which only the access control settings are filled in.
fn access(values: &SettingValues, credentials: Option<&Path>) -> Result<Config, SettingError> {
    const DIGEST: &str = "DigestAuthenticationProvider";
    let skip_acl = values.text("skipACL") == Some("yes");
    if skip_acl {
        values.warn("skipACL", "ACLs are not checked, so every client has full access");
    }

    let algorithm = format!("{DIGEST}.digestAlg");
    let digest = digest::by_name(values.text_or_default(&algorithm));
    let digest = digest.ok_or_else(|| {
        let remedy = "use SHA1, MD5, SHA-256, SHA-384, SHA-512 or SHA3-256";
        values.refuse(&algorithm, "no such algorithm", remedy)
    })?;
    let enabled = values.flag(&format!("{DIGEST}.enabled"));

    let key = format!("{DIGEST}.superDigest");
    let super_digest = values.text(&key).filter(|id| !id.is_empty()).map(str::to_owned);
    let hash_bytes =
        super_digest.as_ref().map(|id| id.split_once(':').map_or(0, |(_, hash)| hash.len()));
    if hash_bytes.is_some_and(|bytes| bytes != digest(b"").len()) {
        values.warn(
            &key,
            "is not a valid digest, so no login can match it; use the form name:HASH, as printed \
             by zkctl digest",
        );
    }

    let credential = credentials::read(credentials, "superdigest")?;
    if let Some(path) = credentials::file(credentials, "superdigest")
        && credential.as_ref().is_some_and(|id| id.contains(['\n', '\r']))
    {
        values.warn_at(
            SettingOrigin::WholeFile(path),
            &key,
            "matches no login because the file has more than one line; remove the extra line",
        );
    }
    if credential.is_some() && super_digest.is_some() {
        values.warn_unused(&key, "has no effect: the superdigest credential takes precedence");
    }

    Ok(Config {
        skip_acl,
        private_subtrees: values.flag(PRIVATE_SUBTREES),
        password_digest: enabled.then_some(digest),
        super_digest: credential.or(super_digest),
        ensemble_names: ensemble_names(values),
        ..Config::default()
    })
}

fn x509_super(values: &SettingValues) -> Option<String> {
    const KEY: &str = "X509AuthenticationProvider.superUser";
    let subject = values.text(KEY).filter(|subject| !subject.is_empty())?;
    if subject.replace("\\,", "").contains(", ") {
        values.warn(KEY, "matches no certificate subject; remove the space after each comma");
    }
    Some(subject.to_owned())
}

/// Returns a warning if an `authProvider` class is not supported. The caller handles the ensemble
/// provider.
fn provider_warning(class: &str) -> Option<WarningText> {
    match class.rsplit('.').next().unwrap_or(class) {
        // These providers are built in, as they are in ZooKeeper.
        "DigestAuthenticationProvider"
        | "IPAuthenticationProvider"
        | "SASLAuthenticationProvider"
        | "X509AuthenticationProvider" => None,
        _ => Some(NotImplemented.with("has no effect: this class is not known here; no client can authenticate with its scheme, and ACLs \
             that use that scheme match no client")),
    }
}

fn ensemble_names(values: &SettingValues) -> Option<Vec<String>> {
    let mut configured = false;
    for (key, class) in values.with_prefix("authProvider.") {
        if class.ends_with("EnsembleAuthenticationProvider") {
            configured = true;
        } else if let Some(warning) = provider_warning(class) {
            values.warn(key, warning);
        }
    }
    configured.then_some(values.list("ensembleAuthName"))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::settings::keys::{self, SupportLevel};
    use crate::settings::tls_stores::TlsStores;
    use crate::settings::{PeerSettings, PortTlsMode, QuorumSasl, QuorumTls};

    /// Goal: loading a configuration file never panics, whatever it contains.
    ///
    /// Method: combine known keys with random, often invalid values.
    #[test]
    fn no_file_panics() {
        let mut state = 3u64;
        let mut random = move |below: usize| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (state >> 33) as usize % below
        };
        let values = ["", "0", "-1", "true", "yes", "9999999999", "0x", "a,b", "*", "\\u00e9"];
        let names: Vec<_> = keys::all().map(|key| key.name).collect();
        let mut read = 0;
        let rounds = crate::search_size::search_size(300, 3000);
        for _ in 0..rounds {
            let mut text = String::from("dataDir=/d\nclientPort=1\n");
            for _ in 0..random(4) {
                let key = names[random(names.len())];
                // Skip the keys whose values would cause a DNS or file lookup.
                if key != "clientPortAddress" && key != "dynamicConfigFile" {
                    text.push_str(&format!("{key}={}\n", values[random(values.len())]));
                }
            }
            text.push_str(["", "server.1=x", "\\", "=", "group.1=1"][random(5)]);
            read += usize::from(load_bytes(Path::new("zoo.cfg"), text.as_bytes()).is_ok());
        }
        assert!(read > rounds / 10, "only {read} files were read");
    }

    #[test]
    fn a_share_of_the_log_is_read_as_zookeeper_servers_do() {
        let share = |value: &str| {
            let text = format!("dataDir=/d\nclientPort=1\nsnapshotSizeFactor={value}\n");
            load_bytes(Path::new("zoo.cfg"), text.as_bytes()).unwrap().core.log_sync_permille
        };
        for (value, permille) in
            [("0.5", Some(500)), ("0", Some(0)), ("-1", None), ("7", Some(330)), ("1e-9", Some(1))]
        {
            assert_eq!(share(value), permille, "{value}");
        }
        assert_eq!(Config::default().log_sync_permille, share("0.33"));
    }

    /// Goal: the table marks a key as supported if and only if the code reads it.
    #[test]
    fn every_honoured_key_is_read() {
        let mut text = "enforce.auth.enabled=true enforce.auth.schemes=ip secureClientPort=2281 \
            ssl.x509.clientCertIdType=SAN ssl.x509.clientCertIdSanMatchType=6 \
            admin.forceHttps=true \
            metricsProvider.className=PrometheusMetricsProvider metricsProvider.httpsPort=1"
            .to_owned();
        for family in ["ssl.", "ssl.quorum.", "metricsProvider.ssl."] {
            text += &format!(" {family}keyStore.location=/k {family}trustStore.location=/t");
        }
        for family in ["ssl.", "ssl.quorum."] {
            text += &format!(" {family}client.keyStore.location=/k");
            text += &format!(" {family}server.trustStore.location=/t");
        }
        let pairs = text.split_whitespace().filter_map(|pair| pair.split_once('='));
        let overrides = pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        let state_dir = Some("/x".into());
        let check_scope = Some(ErrorScope::Anywhere);
        let source = SettingsSource { state_dir, check_scope, ..SettingsSource::default() }
            .with_command_line(overrides);
        let config = read(&source).unwrap();
        assemble(&config).unwrap();
        // The store type settings are never read, because the format is detected from the file.
        let is_read = |key: &keys::SettingKey| {
            let needs_kerberos = key.name == "java.security.krb5.conf";
            key.prefix().is_none() && !key.name.ends_with("Store.type") && !needs_kerberos
        };
        let honoured =
            keys::all().filter(|key| key.support == SupportLevel::Supported && is_read(key));
        let honoured: BTreeSet<String> = honoured.map(|key| key.name.to_owned()).collect();
        let asked = config.values().keys_read();
        assert_eq!(asked.symmetric_difference(&honoured).collect::<Vec<_>>(), [""; 0]);
    }

    /// Goal: members share the key for session passwords only if no stranger can pose as one.
    #[test]
    fn peers_count_as_authenticated_only_if_both_directions_are() {
        use ClientCertificatePolicy::{Need, Want};
        use PortTlsMode::{Either, Secure};
        let stores = TlsStores::read(&SettingValues::default(), "ssl.quorum.").unwrap();
        let tls = |dials, accepts, clients| {
            let mut stores = stores.clone();
            stores.clients = clients;
            Some(QuorumTls { dials, accepts, stores, opened: None, members: Default::default() })
        };
        let sasl = |authenticates_outgoing, requires_incoming| {
            let members = Default::default();
            Some(QuorumSasl { authenticates_outgoing, requires_incoming, logins: None, members })
        };
        for (row, (tls, sasl, expected)) in [
            (None, None, false),
            (tls(true, Secure, Need), None, true),
            (tls(false, Secure, Need), None, false),
            (tls(true, Either, Need), None, false),
            (tls(true, Secure, Want), None, false),
            (None, sasl(true, true), true),
            (None, sasl(true, false), false),
            (None, sasl(false, true), false),
            (tls(true, Either, Want), sasl(true, true), true),
        ]
        .into_iter()
        .enumerate()
        {
            let peers = PeerSettings {
                election: Vec::new(),
                quorum: Vec::new(),
                listen_on_all: false,
                bind_attempts: None,
                connect_timeout_ms: 1,
                tcp_keepalive: false,
                tls,
                sasl,
            };
            assert_eq!(peers.are_authenticated(), expected, "row {row}");
        }
    }

    fn load_lines(lines: &str) -> ServerSettings {
        let text = format!("dataDir=/d\nclientPort=1\n{lines}\n");
        load_bytes(Path::new("zoo.cfg"), text.as_bytes()).unwrap()
    }

    #[test]
    fn a_threshold_of_zero_is_not_set() {
        for (number, expected) in [(0, None), (1, Some(1))] {
            let settings = load_lines(&format!("agent.slowRequestMs={number}"));
            assert_eq!(settings.core.slow_request_ms, expected);
        }
    }

    #[test]
    fn late_requests_are_dropped_only_if_both_switches_are_on() {
        for (drops, checks_latency) in [(true, true), (true, false), (false, true)] {
            let settings = load_lines(&format!(
                "request_throttle_drop_stale={drops}\nrequest_stale_latency_check={checks_latency}"
            ));
            assert_eq!(settings.core.throttle_drops_late, drops && checks_latency);
            let is_warned =
                settings.warnings.iter().any(|it| it.text.contains("dropped regardless"));
            assert_eq!(is_warned, !drops);
        }
    }

    #[test]
    fn a_standalone_server_warns_of_each_switch_for_sasl_between_servers() {
        for name in ["enableSasl", "learnerRequireSasl", "serverRequireSasl"] {
            for is_on in [true, false] {
                let warnings = load_lines(&format!("quorum.auth.{name}={is_on}")).warnings;
                let count = warnings.iter().filter(|it| it.text.contains("is standalone")).count();
                assert_eq!(count, usize::from(is_on), "{name}: {warnings:?}");
            }
        }
    }
}
