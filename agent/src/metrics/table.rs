//! Declares every metric with its type, labels and help text.
//!
//! Other modules refer to a metric by its [`Metric`] variant, which is spelled exactly like its
//! Prometheus name.

/// The Prometheus type of a metric family.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetricKind {
    /// A value that only increases.
    Counter,
    /// A value that can increase or decrease.
    Gauge,
    /// Quantiles, a count and a sum.
    Summary,
    /// Cumulative buckets, a count and a sum.
    Histogram,
}

/// The type of a metric in ZooKeeper.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ZooKeeperMetricType {
    Gauge,
    Counter,
    /// A counter that was added in ZooKeeper 3.10.
    CounterOf3_10,
    /// A summary whose only quantile is the median.
    Median,
    /// A summary with several quantiles.
    Quantiles,
    /// The summary of JVM pauses, which zk-agent uses to report event loop stalls.
    Pauses,
}

/// The description of a metric, as shown in a scrape and in the manual.
#[derive(Clone, Copy, Debug)]
pub struct MetricFamily {
    pub name: &'static str,
    pub kind: MetricKind,
    pub labels: &'static [&'static str],
    pub help: &'static str,
}

impl ZooKeeperMetricType {
    fn kind(self) -> MetricKind {
        match self {
            ZooKeeperMetricType::Gauge => MetricKind::Gauge,
            ZooKeeperMetricType::Counter | ZooKeeperMetricType::CounterOf3_10 => {
                MetricKind::Counter
            }
            ZooKeeperMetricType::Median
            | ZooKeeperMetricType::Quantiles
            | ZooKeeperMetricType::Pauses => MetricKind::Summary,
        }
    }
}

macro_rules! metrics {
    (
        apache { $($type:ident, $has_key:literal: $($apache:ident)*;)* }
        own { $($own:ident: $kind:ident($($label:ident),*) $help:literal;)* }
    ) => {
        #[allow(non_camel_case_types, reason = "keeps the exported metric names searchable")]
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Metric { $($($apache,)*)* $($own,)* }

        /// The ZooKeeper-compatible metrics, each with its type and whether it has a `key` label.
        pub const ZOOKEEPER_METRICS: &[(Metric, ZooKeeperMetricType, bool)] =
            &[$($((Metric::$apache, ZooKeeperMetricType::$type, $has_key),)*)*];

        /// The metrics specific to zk-agent, and the process metrics.
        pub const NATIVE_METRICS: &[Metric] = &[$(Metric::$own,)*];

        impl Metric {
            /// Returns the metric's description. ZooKeeper's metrics use their name as the help
            /// text.
            pub fn family(self) -> MetricFamily {
                let (name, kind, labels, help): (_, _, &[&str], _) = match self {
                    $($(Metric::$apache => {
                        let labels: &[&str] = if $has_key { &["key"] } else { &[] };
                        (stringify!($apache), ZooKeeperMetricType::$type.kind(), labels, stringify!($apache))
                    })*)*
                    $(Metric::$own => {
                        let labels: &[&str] = &[$(stringify!($label)),*];
                        (stringify!($own), MetricKind::$kind, labels, $help)
                    })*
                };
                MetricFamily { name, kind, labels, help }
            }
        }
    };
}

metrics! {
    apache {
        Gauge, false:
            approximate_data_size auth_failed_count avg_latency connection_drop_probability
            ephemerals_count global_sessions last_client_response_size last_proposal_size
            leader_uptime learners local_sessions max_client_response_size max_file_descriptor_count
            max_latency max_proposal_size min_client_response_size min_latency min_proposal_size
            non_mtls_local_conn_count non_mtls_remote_conn_count num_alive_connections
            observer_master_id open_file_descriptor_count outstanding_requests
            outstanding_tls_handshake packets_received packets_sent pending_syncs quorum_size
            synced_followers synced_non_voting_followers synced_observers uptime watch_count
            znode_count;
        Gauge, true:
            quota_bytes_limit_per_namespace quota_bytes_usage_per_namespace
            quota_count_limit_per_namespace quota_count_usage_per_namespace;
        Counter, false:
            add_dead_watcher_stall_time bytes_received_count cnxn_closed_without_zk_server_running
            commit_count connection_drop_count connection_rejected connection_request_count
            connection_revalidate_count dead_watchers_cleared dead_watchers_queued diff_count
            digest_mismatches_count ensemble_auth_fail ensemble_auth_skip ensemble_auth_success
            insecure_admin_count large_requests_rejected learner_commit_received_count
            learner_proposal_received_count looking_count outstanding_changes_queued
            outstanding_changes_removed prep_processor_request_queued proposal_count
            quit_leading_due_to_disloyal_voter request_commit_queued request_throttle_wait_count
            requests_not_forwarded_to_commit_processor response_bytes response_packet_cache_hits
            response_packet_cache_misses response_packet_get_children_cache_hits
            response_packet_get_children_cache_misses restore_error_count restore_rate_limited_count
            revalidate_count sessionless_connections_expired
            skip_learner_request_to_next_processor_count snap_count snapshot_error_count
            snapshot_rate_limited_count stale_replies stale_requests stale_requests_dropped
            stale_sessions_expired sync_processor_request_queued throttled_ops
            tls_handshake_exceeded unrecoverable_error_count unsuccessful_handshake watch_bytes;
        Counter, true:
            quota_exceeded_error_per_namespace;
        Median, false:
            commit_commit_proc_req_queued commit_process_time
            concurrent_request_processing_in_commit_processor connection_token_deficit dbinittime
            election_time follower_sync_time fsynctime inflight_diff_count inflight_snap_count
            leader_unavailable_time learner_request_processor_queue_size
            netty_queued_buffer_capacity node_changed_watch_count node_children_watch_count
            node_created_watch_count node_deleted_watch_count observer_sync_time
            pending_session_queue_size prep_process_time prep_processor_queue_size
            proposal_process_time read_commit_proc_issued read_commit_proc_req_queued
            reads_after_write_in_session_queue reads_issued_from_session_queue
            requests_in_session_queue restore_time session_queues_drained snapshottime
            socket_closing_time startup_snap_load_time startup_txns_load_time startup_txns_loaded
            sync_process_time sync_processor_batch_size sync_processor_queue_size
            time_waiting_empty_pool_in_commit_processor_read_ms unavailable_time
            write_batch_time_in_commit_processor write_commit_proc_issued
            write_commit_proc_req_queued;
        Median, true:
            learner_handler_qp_size read_per_namespace write_per_namespace;
        Quantiles, false:
            close_session_prep_time commit_propagation_latency dead_watchers_cleaner_latency
            local_write_committed_time_ms om_commit_process_time_ms om_proposal_process_time_ms
            prep_processor_queue_time_ms propagation_latency proposal_ack_creation_latency
            proposal_latency quorum_ack_latency read_commitproc_time_ms read_final_proc_time_ms
            readlatency request_throttle_queue_time_ms server_write_committed_time_ms
            sync_processor_queue_and_flush_time_ms sync_processor_queue_flush_time_ms
            sync_processor_queue_time_ms updatelatency write_commitproc_time_ms
            write_final_proc_time_ms;
        Quantiles, true:
            ack_latency learner_handler_qp_time_ms;
        Pauses, false:
            jvm_pause_time_ms;
        CounterOf3_10, false:
            ttl_node_created_count ttl_node_deleted_count;
    }
    own {
        zk_agent_build_info: Gauge(version, revision)
            "The server's version and source revision, as labels.";
        zk_agent_role: Gauge(role)
            "The server's current role. The series for that role has the value 1.";
        zk_agent_ready: Gauge() "1 if clients can read and write through this server.";
        zk_agent_check_ok: Gauge(check) "1 for each readiness check (/health/ready) that passes.";
        zk_agent_server_id: Gauge() "The server ID, or 0 for a standalone server.";
        zk_agent_epoch: Gauge()
            "The current epoch, a number that increases with each new leader.";
        zk_agent_member_up: Gauge(sid, voter)
            "1 for each member that has caught up with the leader. Reported by the leader.";
        zk_agent_member_reachable: Gauge(sid)
            "0 for each voter whose quorum or election port this server cannot connect to, and \
             otherwise 1. Reported by each voter.";
        zk_agent_member_lag_transactions: Gauge(sid)
            "The number of transactions that a follower has not yet acknowledged. Reported by the \
             leader.";
        zk_agent_member_lag_seconds: Gauge(sid)
            "How long the leader has been waiting for a follower's acknowledgment. Reported by \
             the leader.";
        zk_agent_commit_seconds: Histogram(stage)
            "Commit latency by stage. The log stage is the time to write a transaction to this \
             server's disk. The quorum stage is any further wait until the transaction is \
             applied. The total stage is the sum of the two.";
        zk_agent_log_sync_seconds: Histogram()
            "The time taken to write and sync the transaction log.";
        zk_agent_read_seconds: Histogram()
            "Read latency, measured from the moment the server notices a request until the end of \
             the event loop iteration that handles it.";
        zk_agent_backpressure_seconds: Histogram()
            "How long the server paused a client for the sake of others, because of a bulk write, \
             a large read or too many unanswered requests. A pause is counted in full if any \
             request was waiting at its end.";
        zk_agent_requests_total: Counter(op) "Client requests to this server, by operation.";
        zk_agent_slow_requests_total: Counter()
            "Requests that took agent.slowRequestMs or longer.";
        zk_agent_long_lists_total: Counter()
            "Warnings logged because a child list is approaching the jute.maxbuffer size limit.";
        zk_agent_client_refusals_total: Counter(cause)
            "Rejected connections and oversized requests, by cause.";
        zk_agent_hold_seconds: Histogram()
            "How long clients were kept connected and waiting during an election or a restart.";
        zk_agent_held_connections_total: Counter(result)
            "Connections kept open during an election or a restart. The result label shows \
             whether a connection resumed normal service (released) or was closed.";
        zk_agent_loop_turn_seconds: Histogram() "The processing time of one event loop iteration.";
        zk_agent_loop_stalls_total: Counter()
            "Event loop iterations that started at least 500 ms late.";
        zk_agent_loop_stall_seconds_total: Counter() "The total delay caused by event loop stalls.";
        zk_agent_admin_loop_seconds: Histogram()
            "The time that the event loop spends on each step of an admin request.";
        zk_agent_admin_requests_total: Counter(command, code)
            "HTTP requests, by command and status code.";
        zk_agent_memory_bytes: Gauge(kind) "Memory usage by category.";
        zk_agent_memory_limit_bytes: Gauge() "The cgroup memory limit.";
        zk_agent_log_queue_bytes: Gauge()
            "The size of the transactions that are waiting to be written to disk.";
        zk_agent_disk_free_bytes: Gauge(dir)
            "Free space on the file systems that contain dataDir and dataLogDir.";
        zk_agent_disk_size_bytes: Gauge(dir)
            "The total size of the file systems that contain dataDir and dataLogDir.";
        zk_agent_last_snapshot_timestamp_seconds: Gauge()
            "The Unix time at which the latest snapshot was written.";
        zk_agent_last_backup_timestamp_seconds: Gauge()
            "The Unix time of the latest successful backup.";
        zk_agent_backup_upload_failed: Gauge()
            "1 if the latest backup since startup could not be uploaded.";
        zk_agent_history_seconds: Gauge() "How far back this server's change history goes.";
        zk_agent_snapshot_failures_total: Counter() "Snapshots that could not be written.";
        zk_agent_repairs_total: Counter()
            "How many times this server has repaired damaged files or inconsistent data.";
        zk_agent_tls_certificate_expiry_seconds: Gauge(use, role)
            "The Unix time at which the next certificate expires. Reported separately for the \
             server's own certificate (leaf), its issuers (issuer) and the trust store (trust).";
        zk_agent_tls_peer_certificate_expiry_seconds: Gauge(sid)
            "The Unix time at which another member's certificate expires, based on the last \
             certificate that the member presented.";
        zk_agent_tls_client_certificate_expiry_seconds: Gauge()
            "The Unix time at which the next certificate of a connected client expires. \
             Certificates that last 8 days or less are not included.";
        zk_agent_tls_client_certificates_expiring: Gauge()
            "The certificates of connected clients that expire soon or have expired.";
        zk_agent_tls_reloads_total: Counter(use, result) "Reloads of the certificate files.";
        zk_agent_tls_last_reload_success: Gauge(use)
            "0 if the last certificate reload failed and the previous certificates are still in \
             use, otherwise 1.";
        zk_agent_tls_handshakes_total: Counter(port, version, result)
            "Successful and failed TLS handshakes.";
        zk_agent_tls_handshake_seconds: Histogram(port)
            "The duration of successful TLS handshakes, including time spent waiting for the \
             peer.";
        zk_agent_sasl_total: Counter(mechanism, result)
            "Successful and failed SASL authentication attempts by clients.";
        process_cpu_seconds_total: Counter() "The CPU time used by the process.";
        process_max_fds: Gauge() "The maximum number of open file descriptors.";
        process_open_fds: Gauge() "The number of open file descriptors.";
        process_resident_memory_bytes: Gauge() "Resident memory.";
        process_virtual_memory_bytes: Gauge() "Virtual memory.";
        process_start_time_seconds: Gauge() "The Unix time at which the process started.";
        jvm_memory_bytes_used: Gauge(area) "Resident memory.";
        jvm_memory_bytes_max: Gauge(area) "The cgroup memory limit, or -1 if there is none.";
        jvm_memory_used_bytes: Gauge(area) "Resident memory.";
        jvm_memory_max_bytes: Gauge(area) "The cgroup memory limit, or -1 if there is none.";
    }
}
