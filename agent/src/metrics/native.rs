//! Formats the `zk_agent_*` metrics and the process metrics for Prometheus.

use std::path::Path;

use zk_core::histogram::HistogramSnapshot;
use zk_core::replica::{EnsembleOverview, ServerRole};

use super::exposition::{PrometheusWriter, SampleLabels};
use super::readings::{MetricReadings, MetricValue, lag_ms, lag_txns, mode_name};
use super::table::Metric;
use crate::service::memory;
use crate::settings::admin::MetricNaming;
use crate::sys::{clock, file, process};

/// The upper bucket bounds for the latency histograms.
const BUCKET_BOUNDS_US: [u64; 18] = [
    10, 25, 50, 100, 200, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000,
    500_000, 1_000_000, 2_500_000, 10_000_000,
];
const ROLES: [&str; 6] = ["standalone", "leader", "follower", "observer", "looking", "read-only"];

/// Writes the `zk_agent_*` metrics that were collected from the event loop.
pub fn write(out: &mut PrometheusWriter, metrics: &MetricReadings) {
    let version = [("version", env!("CARGO_PKG_VERSION")), ("revision", env!("ZK_AGENT_COMMIT"))];
    out.begin(Metric::zk_agent_build_info).sample(&version, 1.0);
    out.begin(Metric::zk_agent_role);
    for role in ROLES {
        out.sample(&[("role", role)], f64::from(role == mode_name(&metrics.role)));
    }

    let is_ready = metrics.checks.iter().all(|(_, passes)| *passes);
    out.single(Metric::zk_agent_ready, f64::from(is_ready));
    out.begin(Metric::zk_agent_check_ok);
    for (check, passes) in &metrics.checks {
        out.sample(&[("check", check)], f64::from(*passes));
    }

    for metric in [
        Metric::zk_agent_server_id,
        Metric::zk_agent_epoch,
        Metric::zk_agent_log_queue_bytes,
        Metric::zk_agent_slow_requests_total,
        Metric::zk_agent_long_lists_total,
        Metric::zk_agent_repairs_total,
        Metric::zk_agent_snapshot_failures_total,
        Metric::zk_agent_memory_bytes,
        Metric::zk_agent_requests_total,
        Metric::zk_agent_client_refusals_total,
        Metric::zk_agent_held_connections_total,
    ] {
        if let Some(value) = metrics.values.get(&metric) {
            out.begin(metric).numbers(value);
        }
    }

    write_latencies(out, metrics);
    if let (Some(overview), ServerRole::Leading(_)) = (&metrics.overview, metrics.role) {
        write_members(out, overview, metrics);
    }
    if let Some(overview) = &metrics.overview {
        out.begin(Metric::zk_agent_member_reachable);
        for voter in &overview.peer_ports {
            let is_reachable = !metrics.unreachable.contains(&voter.sid);
            out.sample(&[("sid", &voter.sid.to_string())], f64::from(is_reachable));
        }
    }
}

fn distribution(metrics: &MetricReadings, metric: Metric, key: &str) -> HistogramSnapshot {
    if let Some(MetricValue::Summary(series, _)) = metrics.values.get(&metric)
        && let Some((_, values)) = series.iter().find(|(name, _)| name == key)
    {
        return values.clone();
    }
    HistogramSnapshot::default()
}

fn write_latencies(out: &mut PrometheusWriter, metrics: &MetricReadings) {
    let stalls = distribution(metrics, Metric::jvm_pause_time_ms, "");
    out.single(Metric::zk_agent_loop_stalls_total, stalls.count as f64);
    out.single(Metric::zk_agent_loop_stall_seconds_total, stalls.sum as f64 / 1e3);

    let histogram =
        |out: &mut PrometheusWriter, labels: SampleLabels<'_>, source: Metric, key: &str| {
            let times = distribution(metrics, source, key);
            let buckets = BUCKET_BOUNDS_US.map(|us| (us as f64 / 1e6, times.count_through(us)));
            out.histogram(labels, &buckets, times.count, times.sum as f64 / 1e6);
        };
    for (metric, source) in [
        (Metric::zk_agent_loop_turn_seconds, None),
        (Metric::zk_agent_read_seconds, Some(Metric::readlatency)),
        (Metric::zk_agent_log_sync_seconds, Some(Metric::fsynctime)),
        (Metric::zk_agent_admin_loop_seconds, None),
        (Metric::zk_agent_hold_seconds, None),
        (Metric::zk_agent_backpressure_seconds, None),
    ] {
        histogram(out.begin(metric), &[], source.unwrap_or(metric), "");
    }
    out.begin(Metric::zk_agent_commit_seconds);
    histogram(out, &[("stage", "log")], Metric::sync_processor_queue_and_flush_time_ms, "");
    for stage in ["quorum", "total"] {
        histogram(out, &[("stage", stage)], Metric::zk_agent_commit_seconds, stage);
    }
}

fn write_members(
    out: &mut PrometheusWriter,
    overview: &EnsembleOverview,
    metrics: &MetricReadings,
) {
    out.begin(Metric::zk_agent_member_up);
    for sid in overview.members.servers.keys().filter(|sid| **sid != overview.me) {
        let is_up = overview.learners.iter().any(|learner| learner.sid == *sid && learner.serves);
        let voter = overview.members.is_voter(*sid).to_string();
        out.sample(&[("sid", &sid.to_string()), ("voter", &voter)], f64::from(is_up));
    }

    let followers =
        || overview.learners.iter().filter(|learner| learner.serves && !learner.observer);
    out.begin(Metric::zk_agent_member_lag_transactions);
    for follower in followers() {
        out.sample(
            &[("sid", &follower.sid.to_string())],
            lag_txns(metrics.logged, follower.last_zxid) as f64,
        );
    }
    out.begin(Metric::zk_agent_member_lag_seconds);
    for follower in followers() {
        out.sample(
            &[("sid", &follower.sid.to_string())],
            lag_ms(follower, metrics.now_ms) as f64 / 1e3,
        );
    }
}

/// Writes the disk space of the data and log directories, and the time of the newest snapshot.
pub fn write_disk(
    out: &mut PrometheusWriter,
    data_dir: &Path,
    log_dir: &Path,
    snapshot_s: Option<i64>,
) {
    let spaces = [("data", file::space(data_dir).ok()), ("log", file::space(log_dir).ok())];
    let spaces = || spaces.iter().filter_map(|(dir, space)| Some((*dir, (*space)?)));
    out.begin(Metric::zk_agent_disk_free_bytes);
    for (dir, (free, _)) in spaces() {
        out.sample(&[("dir", dir)], free as f64);
    }
    out.begin(Metric::zk_agent_disk_size_bytes);
    for (dir, (_, size)) in spaces() {
        out.sample(&[("dir", dir)], size as f64);
    }
    if let Some(modified_s) = snapshot_s {
        out.single(Metric::zk_agent_last_snapshot_timestamp_seconds, modified_s as f64);
    }
}

/// Writes the standard Prometheus process metrics.
///
/// If `jvm` is set, memory use is also reported under the names of the JVM heap metrics.
pub fn write_process(
    out: &mut PrometheusWriter,
    metrics: &MetricReadings,
    jvm: Option<MetricNaming>,
) {
    let usage = process::usage();
    let limit = memory::limit().map(|limit| limit.bytes as f64);
    if let Some(bytes) = limit {
        out.single(Metric::zk_agent_memory_limit_bytes, bytes);
    }
    out.single(Metric::process_cpu_seconds_total, usage.cpu_s);
    let started_s = (clock::now().wall_ms - metrics.int(Metric::uptime)) / 1000;
    for (metric, value) in [
        (Metric::process_max_fds, metrics.int(Metric::max_file_descriptor_count)),
        (Metric::process_open_fds, metrics.int(Metric::open_file_descriptor_count)),
        (Metric::process_resident_memory_bytes, usage.resident_bytes as i64),
        (Metric::process_virtual_memory_bytes, usage.virtual_bytes as i64),
        (Metric::process_start_time_seconds, usage.started_s.unwrap_or(started_s)),
    ] {
        out.single(metric, value as f64);
    }

    for (used, max, excluded) in [
        (Metric::jvm_memory_bytes_used, Metric::jvm_memory_bytes_max, MetricNaming::ZooKeeper310),
        (Metric::jvm_memory_used_bytes, Metric::jvm_memory_max_bytes, MetricNaming::ZooKeeper39),
    ] {
        if jvm.is_some_and(|naming| naming != excluded) {
            out.begin(used).sample(&[("area", "heap")], usage.resident_bytes as f64);
            out.begin(max).sample(&[("area", "heap")], limit.unwrap_or(-1.0));
        }
    }
}
