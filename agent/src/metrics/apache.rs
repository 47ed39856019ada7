//! The metrics of Apache's server, as `mntr`, the command `monitor` and its provider for Prometheus show them.
//!
//! A counter or a summary of something that this server does not have, such as a stage of Apache's commit
//! processor, stays at zero: panels keep their place, and no alert fires. A gauge without a value is left out.

use std::collections::BTreeSet;

use zk_core::histogram::Distribution;

use crate::admin::collect::{Metrics, Value};
use crate::admin::format::mean;
use crate::json::Json;
use crate::metrics::exposition::{Exposition, Kind};
use crate::metrics::window::Window;
use crate::settings::admin::Naming;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Type {
    Gauge,
    Counter,
    /// A summary with one quantile.
    Median,
    /// A summary with several.
    Quantiles,
}

/// The metrics of 3.9: their type, whether they have the label `key`, and their names.
#[rustfmt::skip]
const OF_3_9: [(Type, bool, &str); 8] = [
    (Type::Gauge, false, "\
        approximate_data_size auth_failed_count avg_latency connection_drop_probability \
        ephemerals_count global_sessions last_client_response_size last_proposal_size \
        leader_uptime learners local_sessions max_client_response_size max_file_descriptor_count \
        max_latency max_proposal_size min_client_response_size min_latency min_proposal_size \
        non_mtls_local_conn_count non_mtls_remote_conn_count num_alive_connections \
        observer_master_id open_file_descriptor_count outstanding_requests outstanding_tls_handshake \
        packets_received packets_sent pending_syncs quorum_size synced_followers \
        synced_non_voting_followers synced_observers uptime watch_count znode_count"),
    (Type::Gauge, true, "\
        quota_bytes_limit_per_namespace quota_bytes_usage_per_namespace \
        quota_count_limit_per_namespace quota_count_usage_per_namespace"),
    (Type::Counter, false, "\
        add_dead_watcher_stall_time bytes_received_count cnxn_closed_without_zk_server_running \
        commit_count connection_drop_count connection_rejected connection_request_count \
        connection_revalidate_count dead_watchers_cleared dead_watchers_queued diff_count \
        digest_mismatches_count ensemble_auth_fail ensemble_auth_skip ensemble_auth_success \
        insecure_admin_count large_requests_rejected learner_commit_received_count \
        learner_proposal_received_count looking_count outstanding_changes_queued \
        outstanding_changes_removed prep_processor_request_queued proposal_count \
        quit_leading_due_to_disloyal_voter request_commit_queued request_throttle_wait_count \
        requests_not_forwarded_to_commit_processor response_bytes response_packet_cache_hits \
        response_packet_cache_misses response_packet_get_children_cache_hits \
        response_packet_get_children_cache_misses restore_error_count restore_rate_limited_count \
        revalidate_count sessionless_connections_expired \
        skip_learner_request_to_next_processor_count snap_count snapshot_error_count \
        snapshot_rate_limited_count stale_replies stale_requests stale_requests_dropped \
        stale_sessions_expired sync_processor_request_queued throttled_ops \
        tls_handshake_exceeded unrecoverable_error_count unsuccessful_handshake watch_bytes"),
    (Type::Counter, true, "\
        quota_exceeded_error_per_namespace"),
    (Type::Median, false, "\
        commit_commit_proc_req_queued commit_process_time \
        concurrent_request_processing_in_commit_processor connection_token_deficit dbinittime \
        election_time follower_sync_time fsynctime inflight_diff_count inflight_snap_count \
        leader_unavailable_time learner_request_processor_queue_size \
        netty_queued_buffer_capacity node_changed_watch_count node_children_watch_count \
        node_created_watch_count node_deleted_watch_count observer_sync_time \
        pending_session_queue_size prep_process_time prep_processor_queue_size \
        proposal_process_time read_commit_proc_issued read_commit_proc_req_queued \
        reads_after_write_in_session_queue reads_issued_from_session_queue \
        requests_in_session_queue restore_time session_queues_drained snapshottime \
        socket_closing_time startup_snap_load_time startup_txns_load_time startup_txns_loaded \
        sync_process_time sync_processor_batch_size sync_processor_queue_size \
        time_waiting_empty_pool_in_commit_processor_read_ms unavailable_time \
        write_batch_time_in_commit_processor write_commit_proc_issued \
        write_commit_proc_req_queued"),
    (Type::Median, true, "\
        learner_handler_qp_size read_per_namespace write_per_namespace"),
    (Type::Quantiles, false, "\
        close_session_prep_time commit_propagation_latency dead_watchers_cleaner_latency \
        local_write_committed_time_ms om_commit_process_time_ms om_proposal_process_time_ms \
        prep_processor_queue_time_ms propagation_latency proposal_ack_creation_latency \
        proposal_latency quorum_ack_latency read_commitproc_time_ms read_final_proc_time_ms \
        readlatency request_throttle_queue_time_ms server_write_committed_time_ms \
        sync_processor_queue_and_flush_time_ms sync_processor_queue_flush_time_ms \
        sync_processor_queue_time_ms updatelatency write_commitproc_time_ms \
        write_final_proc_time_ms"),
    (Type::Quantiles, true, "\
        ack_latency learner_handler_qp_time_ms"),
];
/// Apache's name for pauses of the JVM. Here it holds the stalls of the process.
const PAUSES: &str = "jvm_pause_time_ms";

/// A metric with its value; zero if it is not measured.
type Metric = (&'static str, Type, Value);

fn all(metrics: &Metrics, with_pauses: bool) -> impl Iterator<Item = Metric> {
    let pauses = with_pauses.then_some((Type::Quantiles, false, PAUSES));
    OF_3_9.into_iter().chain(pauses).flat_map(move |(kind, is_keyed, names)| {
        names.split(' ').filter_map(move |name| {
            let zero = match (kind, is_keyed) {
                (Type::Gauge, _) => None,
                (Type::Counter, false) => Some(Value::Int(0)),
                (_, true) => Some(Value::Keyed(Vec::new())),
                _ => Some(Value::Summary(vec![(String::new(), Distribution::default())], 1.0)),
            };
            Some((name, kind, metrics.values.get(name).cloned().or(zero)?))
        })
    })
}

/// The fields of the command `monitor`.
pub fn monitor(metrics: &Metrics) -> Json {
    let mut fields: Vec<(String, Json)> = Vec::new();
    let keyed = |key: &str, name: &str| {
        if key.is_empty() { name.to_owned() } else { format!("{key}_{name}") }
    };
    for (name, kind, value) in all(metrics, true) {
        match value {
            Value::Int(number) => fields.push((name.to_owned(), number.into())),
            Value::Decimal(number) => fields.push((name.to_owned(), number.into())),
            Value::Keyed(all) => {
                fields.extend(all.iter().map(|(key, n)| (keyed(key, name), (*n).into())))
            }
            Value::Summary(all, units) => {
                for (key, values) in all {
                    let name = keyed(&key, name);
                    let parts = summary_fields(&values, units, kind == Type::Quantiles);
                    fields
                        .extend(parts.into_iter().map(|(part, it)| (format!("{part}_{name}"), it)));
                }
            }
        }
    }
    Json::Object(fields)
}

/// Adds to the answer of `mntr` the fields of `monitor` that it lacks.
pub fn complete_mntr(text: &mut String, metrics: &Metrics) {
    let Json::Object(fields) = monitor(metrics) else { return };
    let known: BTreeSet<&str> =
        text.lines().filter_map(|line| line.strip_prefix("zk_")?.split('\t').next()).collect();
    let mut more = String::new();
    for (name, value) in fields.iter().filter(|(name, _)| !known.contains(name.as_str())) {
        // A namespace may hold a space, at which exporters cut the line.
        more.extend(["zk_", &name.replace(char::is_whitespace, "_"), "\t", &value.compact(), "\n"]);
    }
    text.push_str(&more);
}

fn summary_fields(
    values: &Distribution,
    units: f64,
    has_quantiles: bool,
) -> Vec<(&'static str, Json)> {
    let whole = |value: f64| Json::Int((value / units).round() as i64);
    let mut fields = vec![
        ("avg", mean(values.sum as f64 / units, values.count).into()),
        ("min", whole(values.min as f64)),
        ("max", whole(values.max as f64)),
        ("cnt", values.count.into()),
        ("sum", whole(values.sum as f64)),
    ];
    if has_quantiles {
        let shares = [("p50", 0.5), ("p95", 0.95), ("p99", 0.99), ("p999", 0.999)];
        fields.extend(
            shares.map(|(name, share)| (name, whole(values.quantile(share).unwrap_or(0.0)))),
        );
    }
    fields
}

/// Writes them for Prometheus. Quantiles are those of the `window`.
pub fn write(
    out: &mut Exposition,
    metrics: &Metrics,
    window: &Window,
    naming: Naming,
    with_pauses: bool,
) {
    let shares: &[f64] = match naming {
        Naming::Old => &[0.5, 0.9, 0.99],
        Naming::New => &[0.5, 0.95, 0.99],
        Naming::Both => &[0.5, 0.9, 0.95, 0.99],
    };
    for (name, kind, value) in all(metrics, with_pauses) {
        match kind {
            Type::Gauge => numbers(out.family(name, Kind::Gauge, name), &value),
            Type::Counter if naming == Naming::New => new_counter(out, name, &value),
            Type::Counter => {
                numbers(out.family(name, Kind::Counter, name), &value);
                if naming == Naming::Both {
                    new_counter(out, name, &value);
                }
            }
            Type::Median | Type::Quantiles => {
                out.family(name, Kind::Summary, name);
                summaries(
                    out,
                    name,
                    &value,
                    window,
                    if kind == Type::Median { &[0.5] } else { shares },
                );
            }
        }
    }
    if let (true, Some(Value::Keyed(ops))) = (naming != Naming::Old, metrics.values.get("requests"))
    {
        new_counter(out, "op_count", &Value::Int(ops.iter().map(|(_, count)| count).sum()));
        for (op, count) in ops {
            new_counter(out, &format!("op_count_{op}"), &Value::Int(*count));
        }
        for name in ["ttl_node_created_count", "ttl_node_deleted_count"] {
            new_counter(out, name, &Value::Int(metrics.int(name)));
        }
    }
}

fn new_counter(out: &mut Exposition, name: &str, value: &Value) {
    numbers(out.family(&format!("{name}_total"), Kind::Counter, &format!("{name} counter")), value);
}

fn numbers(out: &mut Exposition, value: &Value) {
    match value {
        Value::Int(number) => _ = out.sample(&[], *number as f64),
        Value::Decimal(number) => _ = out.sample(&[], *number),
        Value::Keyed(all) => {
            all.iter().for_each(|(key, n)| _ = out.sample(&[("key", key)], *n as f64))
        }
        Value::Summary(..) => {}
    }
}

fn summaries(
    out: &mut Exposition,
    name: &'static str,
    value: &Value,
    window: &Window,
    shares: &[f64],
) {
    let Value::Summary(all, units) = value else { return };
    for (key, values) in all {
        let recent = window.recent(name, key, values);
        let quantile = |share: &f64| Some((*share, recent.quantile(*share)? / units));
        let quantiles: Vec<(f64, f64)> = shares.iter().filter_map(quantile).collect();
        let labels = [("key", key.as_str())];
        let labels = if key.is_empty() { &[][..] } else { &labels };
        out.summary(labels, &quantiles, values.count, values.sum as f64 / units);
    }
}
