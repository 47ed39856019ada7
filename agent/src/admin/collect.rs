//! Collects the current metric values from the event loop, using several short queries.
//!
//! The `metrics` module formats the values.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use zk_core::Replica;
use zk_core::histogram::{Histogram, HistogramSnapshot};
use zk_core::metrics::{SendQueueMetrics, SizeStats, by_namespace};
use zk_core::replica::ServerRole;
use zk_core::tree::quota::QuotaValues;
use zk_wire::Op;
use zk_wire::keeper::{FILTERED_LIST, LIST_WITH_STAT_AND_DATA};

use crate::admin::info::ServerInfo;
use crate::admin::queries::{QueryError, QueryHandle, take_batch};
use crate::admin::view::ServerView;
use crate::admin::{ensemble, format, health};
use crate::metrics::readings::{MetricReadings, MetricValue, MetricsBaseline, mean};
use crate::metrics::table::Metric;
use crate::net::ClientTable;
use crate::sys::limits;

/// The maximum number of quotas that one query copies.
const QUOTAS_PER_BATCH: usize = 32;
/// The number of namespaces that one query copies. Each has two histograms of up to 8 KiB.
const NAMESPACES_PER_BATCH: usize = 8;
const PER_NAMESPACE: [Metric; 2] = [Metric::read_per_namespace, Metric::write_per_namespace];
/// The names of ZooKeeper's request counters, with the operations that each one counts.
const OPS: [(&str, &[Op]); 22] = [
    ("add_watch", &[Op::ADD_WATCH]),
    ("check", &[Op::CHECK]),
    ("check_watches", &[Op::CHECK_WATCHES]),
    ("close_session", &[Op::CLOSE_SESSION]),
    ("create", &[Op::CREATE, Op::CREATE2, Op::CREATE_CONTAINER, Op::CREATE_TTL, Op::RESTORE_ZNODE]),
    ("delete", &[Op::DELETE]),
    ("exists", &[Op::EXISTS]),
    ("get_acl", &[Op::GET_ACL]),
    ("get_all_children_number", &[Op::GET_ALL_CHILDREN_NUMBER]),
    (
        "get_children",
        &[Op::GET_CHILDREN, Op::GET_CHILDREN2, FILTERED_LIST, LIST_WITH_STAT_AND_DATA],
    ),
    ("get_data", &[Op::GET_DATA]),
    ("get_ephemerals", &[Op::GET_EPHEMERALS]),
    ("multi", &[Op::MULTI]),
    ("multi_read", &[Op::MULTI_READ]),
    ("ping", &[Op::PING]),
    ("reconfig", &[Op::RECONFIG]),
    ("remove_watches", &[Op::REMOVE_WATCHES]),
    ("set_acl", &[Op::SET_ACL]),
    ("set_data", &[Op::SET_DATA]),
    ("set_watches", &[Op::SET_WATCHES, Op::SET_WATCHES2]),
    ("sync", &[Op::SYNC]),
    ("who_am_i", &[Op::WHO_AM_I]),
];

type MetricValues = Vec<(Metric, MetricValue)>;

/// Collects all metrics by querying the event loop.
///
/// # Errors
/// Fails if the event loop does not respond.
pub fn all(queries: &QueryHandle) -> Result<MetricReadings, QueryError> {
    let mut metrics = queries.ask(scalar_metrics)?;
    let values = &mut metrics.values;
    values.extend(queries.ask(summaries)?);
    values.extend(queries.ask(write_summaries)?);
    values.extend(PER_NAMESPACE.into_iter().zip(namespaces(queries)?));
    values.extend(quota_gauges(&quotas(queries)?));
    values.extend(int_values([
        (Metric::open_file_descriptor_count, limits::open_files() as i64),
        (Metric::max_file_descriptor_count, limits::open_files_max() as i64),
    ]));
    Ok(metrics)
}

/// Collects all metrics except the file descriptor counts in a single step.
///
/// This is for the four-letter word `mntr`, which the event loop answers itself.
pub fn from_view(view: &mut ServerView<'_>) -> MetricReadings {
    let mut metrics = scalar_metrics(view);
    metrics.values.extend(all_summaries(view));
    metrics.values.extend(quota_gauges(&Vec::from_iter(quotas_after(view, ""))));
    metrics
}

/// Collects the counters, gauges and health checks.
fn scalar_metrics(view: &mut ServerView<'_>) -> MetricReadings {
    let mut metrics = gauges_only(view.core, view.clients, view.info, view.now.mono_ms);
    metrics.values.extend(counters(view));
    metrics.values.extend(agent_values(view));
    metrics.checks = health::run_checks(view)
        .into_iter()
        .map(|check| (check.name, check.failure.is_none()))
        .collect();
    let failures = view.peers.iter().flat_map(|peers| peers.reachability.failures(view.core));
    metrics.unreachable = failures.map(|(sid, _)| sid).collect();
    metrics
}

/// Collects only the ZooKeeper-compatible gauges, without running the health checks.
pub fn gauges_only(
    core: &mut Replica,
    clients: &ClientTable,
    info: &ServerInfo,
    now_ms: i64,
) -> MetricReadings {
    MetricReadings {
        values: gauges(core, clients, info, now_ms).into_iter().collect(),
        role: core.role(),
        checks: Vec::new(),
        overview: core.overview(),
        unreachable: Vec::new(),
        logged: core.status().logged,
        now_ms,
        baseline: Arc::clone(&info.baseline),
    }
}

/// Resets the counters and summaries that `mntr` and `monitor` report, for the `srst` command.
///
/// As in ZooKeeper, they keep their values if the Prometheus metrics provider is configured.
pub fn reset(view: &mut ServerView<'_>) {
    view.core.metrics().replies = SizeStats::default();
    if view.info.has_metrics_port {
        return;
    }

    let mut baseline = MetricsBaseline::default();
    for (name, value) in counters(view).into_iter().chain(all_summaries(view)) {
        match value {
            MetricValue::Int(number) => {
                baseline.counts.insert((name, String::new()), number);
            }
            MetricValue::Keyed(counts) => {
                for (key, count) in counts {
                    baseline.counts.insert((name, key), count);
                }
            }
            MetricValue::Summary(distributions, _) => {
                for (key, distribution) in distributions {
                    baseline.distributions.insert((name, key), distribution);
                }
            }
            MetricValue::Decimal(_) => {}
        }
    }
    view.info.baseline = Arc::new(baseline);
}

fn all_summaries(view: &mut ServerView<'_>) -> MetricValues {
    let mut values = summaries(view);
    values.extend(write_summaries(view));
    let namespaces = [&view.meters.traffic.read_bytes, &view.meters.traffic.write_bytes];
    values.extend(PER_NAMESPACE.into_iter().zip(namespaces.map(MetricValue::by_key)));
    values
}

fn int_values(values: impl IntoIterator<Item = (Metric, i64)>) -> MetricValues {
    values.into_iter().map(|(name, number)| (name, MetricValue::Int(number))).collect()
}

fn gauges(
    core: &mut Replica,
    clients: &ClientTable,
    info: &ServerInfo,
    now_ms: i64,
) -> MetricValues {
    let status = core.status();
    let role = core.role();
    let replies = core.metrics().replies;
    let stats = &status.stats;
    let counters = &clients.counters;
    let mut values = int_values([
        (Metric::approximate_data_size, status.content_bytes as i64),
        (Metric::auth_failed_count, stats.auth_failed as i64),
        (Metric::ephemerals_count, status.ephemerals as i64),
        (Metric::global_sessions, status.sessions as i64),
        (Metric::local_sessions, status.local_sessions as i64),
        (Metric::last_client_response_size, replies.last),
        (Metric::max_client_response_size, replies.max),
        (Metric::min_client_response_size, replies.min),
        (Metric::max_latency, stats.max_latency_ms),
        (Metric::min_latency, format::minimum(stats.min_latency_ms, stats.count)),
        (Metric::non_mtls_local_conn_count, counters.plain_local as i64),
        (Metric::non_mtls_remote_conn_count, counters.plain_remote as i64),
        (Metric::num_alive_connections, clients.count() as i64),
        (Metric::outstanding_requests, status.outstanding as i64),
        (Metric::outstanding_tls_handshake, clients.handshakes() as i64),
        (Metric::packets_received, counters.packets_received as i64),
        (Metric::packets_sent, (stats.sent + counters.words_answered) as i64),
        (Metric::uptime, now_ms - info.started_ms),
        (Metric::watch_count, (status.data_watches + status.child_watches) as i64),
        (Metric::znode_count, status.znodes as i64),
    ]);
    let average_ms = mean(stats.total_latency_ms as f64, stats.count);
    values.extend([
        (Metric::avg_latency, MetricValue::Decimal(average_ms)),
        (Metric::connection_drop_probability, MetricValue::Decimal(clients.drop_probability)),
    ]);

    if let Some(info) = &info.ensemble
        && role != ServerRole::ReadOnly
    {
        values.extend(int_values(ensemble::metrics(&role, info, now_ms)));
    }
    if role == ServerRole::Following {
        // A follower never has observers, because they always connect to the leader.
        values.push((Metric::synced_observers, MetricValue::Int(0)));
    }
    if role == ServerRole::Observing {
        let leader = core.overview().and_then(|overview| overview.leader);
        values.push((Metric::observer_master_id, MetricValue::Int(leader.unwrap_or(-1))));
    }
    values
}

fn counters(view: &mut ServerView<'_>) -> MetricValues {
    let expired = view.core.status().stats.sessions_expired;
    let core_metrics = view.core.metrics();
    let meters = &*view.meters;
    let net = &view.clients.counters;
    let counts = &core_metrics.counts;
    let commits = &meters.commits;

    let unlabeled = [
        (Metric::bytes_received_count, net.bytes_received),
        (Metric::cnxn_closed_without_zk_server_running, counts.connects_unserved),
        (Metric::commit_count, commits.as_leader.committed),
        (Metric::connection_drop_count, net.dropped),
        (Metric::connection_rejected, net.rejected),
        (Metric::connection_request_count, counts.connects),
        (Metric::connection_revalidate_count, counts.resumes),
        (Metric::diff_count, counts.diff_syncs),
        (Metric::digest_mismatches_count, counts.mismatches),
        (Metric::ensemble_auth_fail, counts.ensemble_wrong),
        (Metric::ensemble_auth_success, counts.ensemble_right),
        (Metric::large_requests_rejected, net.large_rejected),
        (Metric::learner_commit_received_count, commits.as_learner.committed),
        (Metric::learner_proposal_received_count, commits.as_learner.logged),
        (Metric::looking_count, meters.phases.elections),
        (Metric::proposal_count, commits.as_leader.logged),
        (Metric::request_throttle_wait_count, counts.throttled),
        (Metric::response_bytes, net.bytes_sent),
        (Metric::revalidate_count, counts.revalidations),
        (Metric::sessionless_connections_expired, net.handshake_late),
        (Metric::snap_count, counts.snapshot_syncs),
        (Metric::stale_requests_dropped, counts.throttled_dropped),
        (Metric::stale_sessions_expired, expired),
        (Metric::sync_processor_request_queued, commits.batch_txns.distribution().sum),
        (Metric::throttled_ops, counts.throttled_refused),
        (Metric::tls_handshake_exceeded, net.handshakes_exceeded),
        (Metric::ttl_node_created_count, counts.ttl_created),
        (Metric::ttl_node_deleted_count, counts.ttl_deleted),
        (Metric::unsuccessful_handshake, view.info.tls_metrics.failed_handshakes()),
        (Metric::watch_bytes, counts.watch_bytes),
    ];
    let mut values = int_values(unlabeled.map(|(name, count)| (name, count as i64)));
    let refusals = MetricValue::keyed(core_metrics.quota_refusals.clone());
    values.push((Metric::quota_exceeded_error_per_namespace, refusals));

    let requests_for =
        |ops: &[Op]| ops.iter().map(|op| meters.traffic.request_count(*op)).sum::<u64>();
    let sessions = ("create_session", counts.connects - counts.resumes - counts.connects_unserved);
    let ops = OPS.iter().map(|(name, ops)| (*name, requests_for(ops))).chain([sessions]);
    values.push((Metric::zk_agent_requests_total, MetricValue::keyed(ops)));
    values
}

fn agent_values(view: &mut ServerView<'_>) -> MetricValues {
    let [znodes, data, index] = view.core.tree().memory_bytes();
    let txn_cache = view.core.txn_cache_bytes();
    let (input, output) = view.clients.buffered_bytes();
    let log_queue = view.disk.queued_bytes();
    let kinds = ["znodes", "data", "index", "history", "input", "output", "log_queue"];
    let memory = kinds.iter().zip([znodes, data, index, txn_cache, input, output, log_queue]);
    let memory = memory.map(|(kind, bytes)| (kind, bytes as u64));

    let info = view.info.ensemble.as_ref();
    let mut values = int_values([
        (Metric::zk_agent_server_id, info.map_or(0, |info| info.my_id)),
        (Metric::zk_agent_epoch, info.map_or(0, |info| info.epoch)),
        (Metric::zk_agent_log_queue_bytes, log_queue as i64),
        (
            Metric::zk_agent_slow_requests_total,
            (view.core.metrics().slow_writes + view.meters.slow.detected) as i64,
        ),
        (Metric::zk_agent_repairs_total, info.map_or(0, |info| info.repairs)),
        (Metric::zk_agent_long_lists_total, view.meters.long_lists.warnings as i64),
        (Metric::zk_agent_snapshot_failures_total, view.meters.snapshots.failures as i64),
    ]);

    let counts = view.core.metrics().counts;
    let held = [("released", counts.held_released), ("closed", counts.held_closed)];
    values.extend([
        (
            Metric::zk_agent_client_refusals_total,
            MetricValue::keyed(view.clients.refusals.counts()),
        ),
        (Metric::zk_agent_held_connections_total, MetricValue::keyed(held)),
        (Metric::zk_agent_memory_bytes, MetricValue::keyed(memory)),
    ]);
    values
}

fn summaries(view: &mut ServerView<'_>) -> MetricValues {
    let core_metrics = view.core.metrics();
    let meters = &*view.meters;
    let phases = &meters.phases;
    let startup = &meters.startup;
    let [created, deleted, changed, children] =
        core_metrics.watchers.each_ref().map(MetricValue::summary);
    let single_sample = |value| MetricValue::unlabeled(HistogramSnapshot::of_one(value));

    vec![
        (Metric::dbinittime, single_sample(startup.took_ms)),
        (Metric::election_time, MetricValue::summary(&phases.election_ms)),
        (Metric::follower_sync_time, MetricValue::summary(&phases.follower_sync_ms)),
        (Metric::fsynctime, MetricValue::summary_from_us(&meters.sync_us)),
        (Metric::jvm_pause_time_ms, MetricValue::summary(&meters.stall_ms)),
        (Metric::leader_unavailable_time, MetricValue::summary(&phases.leader_unavailable_ms)),
        (Metric::node_changed_watch_count, changed),
        (Metric::node_children_watch_count, children),
        (Metric::node_created_watch_count, created),
        (Metric::node_deleted_watch_count, deleted),
        (Metric::observer_sync_time, MetricValue::summary(&phases.observer_sync_ms)),
        (Metric::readlatency, MetricValue::summary_from_us(&meters.read_us)),
        (Metric::snapshottime, MetricValue::summary(&meters.snapshots.took_ms)),
        (Metric::startup_snap_load_time, single_sample(startup.snapshot_ms)),
        (Metric::startup_txns_load_time, single_sample(startup.took_ms - startup.snapshot_ms)),
        (Metric::startup_txns_loaded, single_sample(startup.txns as i64)),
        (Metric::unavailable_time, MetricValue::summary(&phases.unavailable_ms)),
        (Metric::zk_agent_loop_turn_seconds, MetricValue::summary_from_us(&meters.turn_us)),
        (Metric::zk_agent_hold_seconds, MetricValue::summary_from_us(&core_metrics.hold_us)),
        (
            Metric::zk_agent_backpressure_seconds,
            MetricValue::summary_from_us(&meters.backpressure_us),
        ),
        (Metric::zk_agent_admin_loop_seconds, MetricValue::summary_from_us(&meters.admin_us)),
    ]
}

/// Collects the summaries for the write path.
///
/// These are kept apart from the other summaries so that no query copies too many histograms.
fn write_summaries(view: &mut ServerView<'_>) -> MetricValues {
    let core_metrics = view.core.metrics();
    let commits = &view.meters.commits;
    let per_learner = |select: fn(&SendQueueMetrics) -> &Histogram| {
        MetricValue::by_key(core_metrics.queues.iter().map(|(sid, queue)| (sid, select(queue))))
    };
    vec![
        (Metric::ack_latency, MetricValue::by_key(&core_metrics.ack_ms)),
        (Metric::learner_handler_qp_size, per_learner(|queue| &queue.packets)),
        (Metric::learner_handler_qp_time_ms, per_learner(|queue| &queue.wait_ms)),
        (Metric::propagation_latency, MetricValue::summary(&core_metrics.propagation_ms)),
        (Metric::quorum_ack_latency, MetricValue::summary_from_us(&commits.leader_total_us)),
        (Metric::sync_processor_batch_size, MetricValue::summary(&commits.batch_txns)),
        (
            Metric::sync_processor_queue_and_flush_time_ms,
            MetricValue::summary_from_us(&commits.log_us),
        ),
        (Metric::updatelatency, MetricValue::summary(&core_metrics.write_ms)),
        (
            Metric::zk_agent_commit_seconds,
            MetricValue::by_key([("quorum", &commits.quorum_us), ("total", &commits.total_us)]),
        ),
    ]
}

/// Collects the read sizes and the write sizes of each namespace, in that order.
fn namespaces(queries: &QueryHandle) -> Result<[MetricValue; 2], QueryError> {
    let next_batch = |after: [String; 2], view: &mut ServerView<'_>| {
        let traffic = &view.meters.traffic;
        let reads = namespaces_after(&traffic.read_bytes, &after[0]);
        let writes = namespaces_after(&traffic.write_bytes, &after[1]);
        let batches = [reads, writes];

        let mut next = after;
        for (cursor, batch) in next.iter_mut().zip(&batches) {
            if let Some((name, _)) = batch.last() {
                cursor.clone_from(name);
            }
        }
        let has_more = batches.iter().any(|batch| batch.len() == NAMESPACES_PER_BATCH);
        (batches, has_more.then_some(next))
    };

    let mut reads = Vec::new();
    let mut writes = Vec::new();
    queries.ask_in_batches(Default::default(), next_batch, |[read_batch, write_batch]| {
        reads.extend(read_batch);
        writes.extend(write_batch);
    })?;
    Ok([MetricValue::Summary(reads, 1.0), MetricValue::Summary(writes, 1.0)])
}

fn namespaces_after(
    histograms: &BTreeMap<String, Histogram>,
    after: &str,
) -> Vec<(String, HistogramSnapshot)> {
    histograms
        .range::<str, _>((Bound::Excluded(after), Bound::Unbounded))
        .take(NAMESPACES_PER_BATCH)
        .map(|(name, sizes)| (name.clone(), sizes.distribution()))
        .collect()
}

/// The path, limits and current usage of a subtree that has a quota.
pub type QuotaStatus = (String, QuotaValues, QuotaValues);

/// Returns all quotas, sorted by path.
///
/// # Errors
/// Fails if the event loop does not respond.
pub fn quotas(queries: &QueryHandle) -> Result<Vec<QuotaStatus>, QueryError> {
    let next_batch = |after: String, view: &mut ServerView<'_>| {
        let mut remaining = quotas_after(view, &after);
        let batch = take_batch(remaining.by_ref(), QUOTAS_PER_BATCH, |(path, ..)| path.len());
        let next = remaining.next().and(batch.last()).map(|(path, ..)| path.clone());
        (batch, next)
    };
    let mut quotas = Vec::new();
    queries.ask_in_batches(String::new(), next_batch, |batch| quotas.extend(batch))?;
    Ok(quotas)
}

fn quotas_after(view: &ServerView<'_>, after: &str) -> impl Iterator<Item = QuotaStatus> {
    let remaining = view.core.tree().quotas_after(after);
    remaining.map(|(path, limits, usage)| (path.to_owned(), limits, usage))
}

/// Sums the quota limits and usage per namespace. A hard limit takes precedence over a soft limit.
fn quota_gauges(quotas: &[QuotaStatus]) -> MetricValues {
    let sum = |value: &dyn Fn(&QuotaStatus) -> i64| {
        let mut sums: BTreeMap<String, i64> = BTreeMap::new();
        for quota in quotas.iter().filter(|quota| value(quota) >= 0) {
            if let Some(sum) = by_namespace(&mut sums, &quota.0) {
                *sum = sum.saturating_add(value(quota));
            }
        }
        MetricValue::Keyed(sums.into_iter().collect())
    };

    let limit = |limits: &QuotaValues, hard, soft| {
        limits.get(if limits.get(hard) < 0 { soft } else { hard })
    };
    vec![
        (
            Metric::quota_count_limit_per_namespace,
            sum(&|quota| limit(&quota.1, "countHardLimit", "count")),
        ),
        (
            Metric::quota_bytes_limit_per_namespace,
            sum(&|quota| limit(&quota.1, "byteHardLimit", "bytes")),
        ),
        (Metric::quota_count_usage_per_namespace, sum(&|quota| quota.2.get("count"))),
        (Metric::quota_bytes_usage_per_namespace, sum(&|quota| quota.2.get("bytes"))),
    ]
}
