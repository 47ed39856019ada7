//! Builds the response to the four-letter word `self`, which `/api/ensemble` also includes.
//!
//! zkctl uses it to identify and diagnose members, to compare their data when there is no quorum,
//! and to check the settings of a new member. Any client may ask, so it must contain no secrets.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::LazyLock;

use zk_config::names::PRIVATE_SUBTREES;
use zk_core::{Config, LocalSessionMode};
use zk_status::{MemberDiagnostics, MemberStatus, PlaintextPortExposure, Platform};
use zk_wire::ensemble::hosts_checksum;

use crate::admin::ensemble::{catching_up_with, dial_failures};
use crate::admin::view::ServerView;
use crate::admin::{checksums, health};
use crate::metrics::readings;

/// The files that Docker and Podman create in every container.
const CONTAINER_MARKERS: [&str; 2] = ["/.dockerenv", "/run/.containerenv"];

static PLATFORM: LazyLock<Option<Platform>> = LazyLock::new(detect_platform);

/// Describes the server as it is now.
pub fn from_view(view: &ServerView<'_>) -> MemberStatus {
    let ServerView { core, info, .. } = view;
    let plain_port = match info.plain_port() {
        -1 => PlaintextPortExposure::Closed,
        _ if info.address.ip().is_loopback() => PlaintextPortExposure::Loopback,
        _ => PlaintextPortExposure::Open,
    };

    let overview = core.overview();
    let zxid = core.status().logged;
    let (id, epoch) = overview
        .as_ref()
        .map_or((0, zxid.epoch()), |overview| (overview.me, overview.accepted_epoch));
    let last_txn = overview.as_ref().map_or(zxid, |overview| overview.last_txn);
    let servers = overview.iter().flat_map(|overview| &overview.members.servers);
    let hosts = hosts_checksum(servers.map(|(id, member)| (*id, &*member.quorum[0].0)));

    let configured = core.config().ensemble.iter().map(|ensemble| &ensemble.members);
    let memberships = configured.chain(overview.iter().map(|overview| &overview.members));
    let learners =
        overview.iter().flat_map(|overview| &overview.learners).map(|learner| &learner.sid);
    let id_max =
        memberships.flat_map(|members| members.servers.keys()).chain(learners).max().unwrap_or(&0);
    let agreed = overview.as_ref().map(|overview| overview.id).filter(|ensemble| ensemble.agreed);
    let unreachable = view.peers.iter().flat_map(|peers| peers.reachability.failures(core));

    MemberStatus {
        id,
        mode: readings::server_mode(&core.role()),
        zxid,
        epoch,
        znodes: core.client_znodes() as i64,
        id_max: *id_max,
        last_txn,
        hosts: Some(hosts),
        quorum_tls: info.quorum_tls,
        quorum_sasl: info.quorum_sasl,
        plain_port,
        requires_login: !core.config().enforced_schemes.is_empty(),
        checksums: checksums::from_view(view),
        ensemble: agreed.map(|ensemble| format!("{:032x}", ensemble.id)),
        directory: info.directory.map(|directory| directory.public_id()),
        diagnostics: Some(diagnostics(view)),
        unreachable: unreachable.map(|(id, cause)| (id, cause.to_owned())).collect(),
    }
}

fn diagnostics(view: &ServerView<'_>) -> MemberDiagnostics {
    let failed_checks = health::run_checks(view)
        .into_iter()
        .filter_map(|check| Some((check.name.to_owned(), check.failure?)));
    let dial_failures = view
        .peers
        .iter()
        .flat_map(|peers| dial_failures(view.core, peers, view.now.mono_ms))
        .map(|(id, (port, failure))| (id, failure.describe_at(port)));

    MemberDiagnostics {
        enforces_quota: view.core.config().enforce_quota,
        admin_https_port: view.info.admin_https_port,
        warnings: view.warnings(),
        has_private_warnings: !view.private_warnings().is_empty(),
        failed_checks: failed_checks.collect(),
        dial_failures: dial_failures.collect(),
        catching_up_with: catching_up_with(view.core),
        settings: shared_settings(view.core.config()),
        platform: if view.info.is_demo { Some(Platform::Demo) } else { *PLATFORM },
        certificate_refusal: view.info.certificate_refusal.clone(),
        last_backup_s: view.info.last_backup_ms.map(|at_ms| at_ms / 1000),
    }
}

/// Returns the settings with which a request or an election would depend on the member. A
/// standalone server reports only the one that zkctl needs to know before a copy.
fn shared_settings(config: &Config) -> BTreeMap<String, String> {
    let Some(ensemble) = &config.ensemble else {
        return [(PRIVATE_SUBTREES.to_owned(), config.private_subtrees.to_string())].into();
    };
    let has_local_sessions = config.local_sessions != LocalSessionMode::Off;
    let settings: [(&str, &dyn ToString); 13] = [
        ("tickTime", &config.tick_ms),
        ("initLimit", &ensemble.init_ticks),
        ("syncLimit", &ensemble.sync_ticks),
        ("minSessionTimeout", &config.session_timeout_min_ms),
        ("maxSessionTimeout", &config.session_timeout_max_ms),
        ("jute.maxbuffer", &config.request_bytes_max),
        ("enforceQuota", &config.enforce_quota),
        ("reconfigEnabled", &config.reconfig_enabled),
        ("extendedTypesEnabled", &config.ttl_znodes),
        ("localSessionsEnabled", &has_local_sessions),
        ("agent.keeperFeatures", &config.keeper_features),
        ("agent.linearizableReads", &config.linearizable_reads),
        (PRIVATE_SUBTREES, &config.private_subtrees),
    ];
    settings.into_iter().map(|(key, value)| (key.to_owned(), value.to_string())).collect()
}

fn detect_platform() -> Option<Platform> {
    let is_set = |name: &str| std::env::var_os(name).is_some();
    // The container images also set RUNTIME_DIRECTORY, but systemd never gives a service the
    // process ID 1. A container that runs systemd is administered like a host.
    if is_set("KUBERNETES_SERVICE_HOST") {
        Some(Platform::Kubernetes)
    } else if is_set("RUNTIME_DIRECTORY") && std::process::id() != 1 {
        Some(Platform::Systemd)
    } else {
        CONTAINER_MARKERS.iter().any(|file| Path::new(file).exists()).then_some(Platform::Container)
    }
}
