# Unit tests of packaging/monitoring/rules.yml, for `promtool test rules`.
#
# Each case compares all alerts that fire, so an alert that fires wrongly fails it too. Job a has the fault. Job b is
# a healthy ensemble or just below the threshold, and job other is another program with the same metric names.
rule_files: [../../../packaging/monitoring/rules.yml]
evaluation_interval: 1m
tests:
  - name: a member dies and returns
    interval: 1m
    input_series:
      - {series: 'up{job="a", instance="a1"}', values: 1x30}
      - {series: 'up{job="a", instance="a2"}', values: 1 0x9 1x19}
      - {series: 'up{job="other", instance="o1"}', values: 0x30}
      - {series: 'zk_agent_build_info{job="a", instance="a1"}', values: 1x30}
      - {series: 'zk_agent_role{job="a", instance="a1", role="leader"}', values: 1x30}
      - {series: 'zk_agent_member_up{job="a", instance="a1", sid="2", voter="true"}', values: 1 0x9 1x19}
      - {series: 'quorum_size{job="a", instance="a1"}', values: 3x30}
      - {series: 'synced_followers{job="a", instance="a1"}', values: 2 1x9 2x19}
      - {series: 'zk_agent_build_info{job="b", instance="b1"}', values: 1x30}
      - {series: 'quorum_size{job="b", instance="b1"}', values: 5x30}
      - {series: 'synced_followers{job="b", instance="b1"}', values: 3x30}
      - {series: 'quorum_size{job="other", instance="o1"}', values: 3x30}
      - {series: 'synced_followers{job="other", instance="o1"}', values: 1x30}
    promql_expr_test:
      - expr: &firing 'count without (alertstate) (ALERTS{alertstate="firing"})'
        eval_time: 1m
        exp_samples: []
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="ZkAgentServerDown", severity="warning", job="a", instance="a2"}', value: 1}
          - {labels: '{alertname="ZkAgentMemberMissing", severity="warning", job="a", sid="2"}', value: 1}
      - expr: *firing
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="ZkAgentServerDown", severity="warning", job="a", instance="a2"}', value: 1}
          - {labels: '{alertname="ZkAgentMemberMissing", severity="warning", job="a", sid="2"}', value: 1}
          - {labels: '{alertname="ZkAgentNoFaultTolerance", severity="critical", job="a"}', value: 1}
      - expr: *firing
        eval_time: 12m
        exp_samples: []

  - name: a serving voter cannot be reached, unlike one that is missing or that only a partitioned server misses
    interval: 1m
    input_series:
      - {series: 'zk_agent_ready{job="a", instance="a1"}', values: 1x30}
      - {series: 'zk_agent_member_reachable{job="a", instance="a1", sid="2"}', values: 0x30}
      - {series: 'zk_agent_member_reachable{job="a", instance="a1", sid="3"}', values: 0x30}
      - {series: 'zk_agent_member_up{job="a", instance="a1", sid="2", voter="true"}', values: 1x30}
      - {series: 'zk_agent_member_up{job="a", instance="a1", sid="3", voter="true"}', values: 0x30}
      - {series: 'zk_agent_ready{job="b", instance="b1"}', values: 0x30}
      - {series: 'zk_agent_member_reachable{job="b", instance="b1", sid="2"}', values: 0x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="ZkAgentMemberUnreachable", severity="warning", job="a", sid="2"}', value: 1}
          - {labels: '{alertname="ZkAgentMemberMissing", severity="warning", job="a", sid="3"}', value: 1}
          - {labels: '{alertname="ZkAgentNotReady", severity="warning", job="b", instance="b1"}', value: 1}

  - name: four voters without one have no spare voter, and one voter never has
    interval: 1m
    input_series:
      - {series: 'zk_agent_build_info{job="a", instance="a1"}', values: 1x30}
      - {series: 'quorum_size{job="a", instance="a1"}', values: 4x30}
      - {series: 'synced_followers{job="a", instance="a1"}', values: 2x30}
      - {series: 'zk_agent_build_info{job="b", instance="b1"}', values: 1x30}
      - {series: 'quorum_size{job="b", instance="b1"}', values: 1x30}
      - {series: 'synced_followers{job="b", instance="b1"}', values: 0x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="ZkAgentNoFaultTolerance", severity="critical", job="a"}', value: 1}

  - name: one of two ensembles in a job has no quorum
    interval: 1m
    input_series:
      - {series: 'up{job="a", instance="a1", ensemble="x"}', values: 1x30}
      - {series: 'zk_agent_build_info{job="a", instance="a1", ensemble="x"}', values: 1x30}
      - {series: 'zk_agent_role{job="a", instance="a1", ensemble="x", role="looking"}', values: 1x30}
      - {series: 'zk_agent_role{job="a", instance="a1", ensemble="x", role="follower"}', values: 0x30}
      - {series: 'zk_agent_ready{job="a", instance="a1", ensemble="x"}', values: 0x30}
      - {series: 'up{job="a", instance="a2", ensemble="y"}', values: 1x30}
      - {series: 'zk_agent_build_info{job="a", instance="a2", ensemble="y"}', values: 1x30}
      - {series: 'zk_agent_role{job="a", instance="a2", ensemble="y", role="follower"}', values: 1x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="ZkAgentNoQuorum", severity="critical", job="a", ensemble="x"}', value: 1}
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="ZkAgentNoQuorum", severity="critical", job="a", ensemble="x"}', value: 1}
          - {labels: '{alertname="ZkAgentNotReady", severity="warning", job="a", ensemble="x", instance="a1"}', value: 1}

  - name: a standalone server stays down
    interval: 1m
    input_series:
      - {series: 'up{job="a", instance="a1"}', values: 1 1 0x120}
      - {series: 'zk_agent_build_info{job="a", instance="a1"}', values: 1 1 stale}
      - {series: 'zk_agent_role{job="a", instance="a1", role="standalone"}', values: 1 1 stale}
    promql_expr_test:
      - expr: *firing
        eval_time: 1m
        exp_samples: []
      - expr: *firing
        eval_time: 2h
        exp_samples:
          - {labels: '{alertname="ZkAgentNoQuorum", severity="critical", job="a"}', value: 1}
          - {labels: '{alertname="ZkAgentServerDown", severity="warning", job="a", instance="a1"}', value: 1}

  - name: two leaders in one ensemble, and one in each of two namespaces
    interval: 1m
    input_series:
      - {series: 'zk_agent_build_info{job="a", instance="a1"}', values: 1x30}
      - {series: 'leader_uptime{job="a", instance="a1"}', values: 1x30}
      - {series: 'leader_uptime{job="a", instance="a2"}', values: 1x30}
      - {series: 'zk_agent_build_info{job="b", instance="b1", namespace="x"}', values: 1x30}
      - {series: 'leader_uptime{job="b", instance="b1", namespace="x"}', values: 1x30}
      - {series: 'leader_uptime{job="b", instance="b2", namespace="y"}', values: 1x30}
      - {series: 'leader_uptime{job="other", instance="o1"}', values: 1x30}
      - {series: 'leader_uptime{job="other", instance="o2"}', values: 1x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="ZkAgentSeveralLeaders", severity="critical", job="a"}', value: 1}

  - name: a member lags while the leader changes
    interval: 1m
    input_series:
      - {series: 'zk_agent_member_lag_seconds{job="a", instance="a1", sid="3"}', values: 9 9 stale}
      - {series: 'zk_agent_member_lag_seconds{job="a", instance="a2", sid="3"}', values: _ _ 9x9}
      - {series: 'zk_agent_member_lag_seconds{job="b", instance="b1", sid="3"}', values: 0.9x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="ZkAgentMemberLags", severity="warning", job="a", sid="3"}', value: 1}

  - name: elections, but not those of a rolling restart
    interval: 1m
    input_series:
      - {series: 'zk_agent_epoch{job="a", instance="a1"}', values: 1 2 3 4 5x30}
      - {series: 'zk_agent_epoch{job="b", instance="b1"}', values: 7 0 8 9 10x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="ZkAgentFrequentElections", severity="warning", job="a"}', value: 1}
      - expr: *firing
        eval_time: 20m
        exp_samples: []

  - name: slow syncs and commits
    interval: 1m
    input_series:
      - {series: 'zk_agent_log_sync_seconds_bucket{job="a", instance="a1", le="0.05"}', values: 0+90x30}
      - {series: 'zk_agent_log_sync_seconds_bucket{job="a", instance="a1", le="1"}', values: 0+100x30}
      - {series: 'zk_agent_log_sync_seconds_bucket{job="a", instance="a1", le="+Inf"}', values: 0+100x30}
      - {series: 'zk_agent_log_sync_seconds_bucket{job="b", instance="b1", le="0.05"}', values: 0+100x30}
      - {series: 'zk_agent_log_sync_seconds_bucket{job="b", instance="b1", le="1"}', values: 0+100x30}
      - {series: 'zk_agent_log_sync_seconds_bucket{job="b", instance="b1", le="+Inf"}', values: 0+100x30}
      - {series: 'zk_agent_commit_seconds_bucket{job="a", instance="a1", stage="total", le="0.05"}', values: 0+90x30}
      - {series: 'zk_agent_commit_seconds_bucket{job="a", instance="a1", stage="total", le="1"}', values: 0+100x30}
      - {series: 'zk_agent_commit_seconds_bucket{job="a", instance="a1", stage="total", le="+Inf"}', values: 0+100x30}
      - {series: 'zk_agent_commit_seconds_bucket{job="a", instance="a1", stage="log", le="0.05"}', values: 0+90x30}
      - {series: 'zk_agent_commit_seconds_bucket{job="a", instance="a1", stage="log", le="1"}', values: 0+100x30}
      - {series: 'zk_agent_commit_seconds_bucket{job="a", instance="a1", stage="log", le="+Inf"}', values: 0+100x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 9m
        exp_samples: []
      - expr: *firing
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="ZkAgentSlowSync", severity="warning", job="a", instance="a1"}', value: 1}
          - {labels: '{alertname="ZkAgentSlowCommit", severity="warning", job="a", instance="a1", stage="total"}', value: 1}

  - name: stalls
    interval: 1m
    input_series:
      - {series: 'zk_agent_loop_stall_seconds_total{job="a", instance="a1"}', values: 0 0 5x30}
      - {series: 'zk_agent_loop_stall_seconds_total{job="b", instance="b1"}', values: 0 0 1x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="ZkAgentStalls", severity="warning", job="a", instance="a1"}', value: 1}
      - expr: *firing
        eval_time: 15m
        exp_samples: []

  - name: one disk is full, and one fills
    interval: 1m
    input_series:
      - {series: 'zk_agent_disk_free_bytes{job="a", instance="a1", dir="log"}', values: 0x30}
      - {series: 'zk_agent_disk_size_bytes{job="a", instance="a1", dir="log"}', values: 1000x30}
      - {series: 'zk_agent_disk_free_bytes{job="a", instance="a1", dir="data"}', values: 390-2x30}
      - {series: 'zk_agent_disk_size_bytes{job="a", instance="a1", dir="data"}', values: 1000x30}
      - {series: 'zk_agent_disk_free_bytes{job="b", instance="b1", dir="log"}', values: 200x30}
      - {series: 'zk_agent_disk_size_bytes{job="b", instance="b1", dir="log"}', values: 1000x30}
      - {series: 'zk_agent_disk_free_bytes{job="b", instance="b1", dir="data"}', values: 900-5x30}
      - {series: 'zk_agent_disk_size_bytes{job="b", instance="b1", dir="data"}', values: 1000x30}
      - {series: 'zk_agent_check_ok{job="a", instance="a1", check="disk"}', values: 0x30}
      - {series: 'zk_agent_check_ok{job="b", instance="b1", check="running"}', values: 0x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="ZkAgentDiskFull", severity="critical", job="a", instance="a1", check="disk"}', value: 1}
          - {labels: '{alertname="ZkAgentDiskFilling", severity="warning", job="a", instance="a1", dir="log"}', value: 1}
          - {labels: '{alertname="ZkAgentDiskFilling", severity="warning", job="a", instance="a1", dir="data"}', value: 1}

  - name: memory and file descriptors
    interval: 1m
    input_series:
      - {series: 'zk_agent_build_info{job="a", instance="a1"}', values: 1x30}
      - {series: 'zk_agent_build_info{job="b", instance="b1"}', values: 1x30}
      - {series: 'process_resident_memory_bytes{job="a", instance="a1"}', values: 95x30}
      - {series: 'zk_agent_memory_limit_bytes{job="a", instance="a1"}', values: 100x30}
      - {series: 'open_file_descriptor_count{job="a", instance="a1"}', values: 85x30}
      - {series: 'max_file_descriptor_count{job="a", instance="a1"}', values: 100x30}
      - {series: 'process_resident_memory_bytes{job="b", instance="b1"}', values: 85x30}
      - {series: 'zk_agent_memory_limit_bytes{job="b", instance="b1"}', values: 100x30}
      - {series: 'open_file_descriptor_count{job="b", instance="b1"}', values: 75x30}
      - {series: 'max_file_descriptor_count{job="b", instance="b1"}', values: 100x30}
      - {series: 'open_file_descriptor_count{job="other", instance="o1"}', values: 99x30}
      - {series: 'max_file_descriptor_count{job="other", instance="o1"}', values: 100x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="ZkAgentMemoryNearLimit", severity="warning", job="a", instance="a1"}', value: 1}
          - {labels: '{alertname="ZkAgentFileDescriptors", severity="warning", job="a", instance="a1"}', value: 1}

  - name: a list of children grows long
    interval: 1m
    input_series:
      - {series: 'zk_agent_long_lists_total{job="a", instance="a1"}', values: 0 0 1x90}
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="ZkAgentLongList", severity="warning", job="a", instance="a1"}', value: 1}
      - expr: *firing
        eval_time: 70m
        exp_samples: []

  - name: a snapshot fails
    interval: 1m
    input_series:
      - {series: 'zk_agent_snapshot_failures_total{job="a", instance="a1"}', values: 0 0 1x90}
      - {series: 'zk_agent_snapshot_failures_total{job="b", instance="b1"}', values: 0x90}
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="ZkAgentSnapshotFailed", severity="warning", job="a", instance="a1"}', value: 1}
      - expr: *firing
        eval_time: 70m
        exp_samples: []

  - name: digests and sessions, under the names of 3.9, of 3.10 and of both
    interval: 1m
    input_series:
      - {series: 'zk_agent_build_info{job="a", instance="a1"}', values: 1x30}
      - {series: 'zk_agent_build_info{job="a", instance="a2"}', values: 1x30}
      - {series: 'zk_agent_build_info{job="b", instance="b1"}', values: 1x30}
      - {series: 'zk_agent_repairs_total{job="a", instance="a1"}', values: 1x30}
      - {series: 'zk_agent_repairs_total{job="a", instance="a2"}', values: 0x30}
      - {series: 'digest_mismatches_count{job="a", instance="a1"}', values: 0 1x30}
      - {series: 'digest_mismatches_count_total{job="a", instance="a1"}', values: 0 1x30}
      - {series: 'digest_mismatches_count_total{job="a", instance="a2"}', values: 0 1x30}
      - {series: 'digest_mismatches_count{job="b", instance="b1"}', values: 0x30}
      - {series: 'digest_mismatches_count{job="other", instance="o1"}', values: 1x30}
      - {series: 'stale_sessions_expired{job="a", instance="a1"}', values: 0x9 7x20}
      - {series: 'stale_sessions_expired_total{job="a", instance="a2"}', values: 0x9 7x20}
      - {series: 'stale_sessions_expired{job="b", instance="b1"}', values: 0x9 7x20}
      - {series: 'stale_sessions_expired_total{job="b", instance="b1"}', values: 0x9 7x20}
      - {series: 'stale_sessions_expired{job="other", instance="o1"}', values: 0+50x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="ZkAgentDigestMismatch", severity="critical", job="a", instance="a1"}', value: 1}
          - {labels: '{alertname="ZkAgentDigestMismatch", severity="critical", job="a", instance="a2"}', value: 1}
          - {labels: '{alertname="ZkAgentRepaired", severity="warning", job="a", instance="a1"}', value: 1}
          - {labels: '{alertname="ZkAgentSessionsExpiring", severity="warning", job="a"}', value: 1}

  - name: certificates with 20, 2, 1 and 22 days left, and refused files
    interval: 1m
    input_series:
      - {series: 'zk_agent_tls_certificate_expiry_seconds{job="a", instance="a1", use="client", role="leaf"}', values: 1728000x30}
      - {series: 'zk_agent_tls_certificate_expiry_seconds{job="a", instance="a1", use="quorum", role="issuer"}', values: 172800x30}
      - {series: 'zk_agent_tls_certificate_expiry_seconds{job="a", instance="a1", use="quorum", role="trust"}', values: 86400x30}
      - {series: 'zk_agent_tls_certificate_expiry_seconds{job="b", instance="b1", use="client", role="leaf"}', values: 1900800x30}
      - {series: 'zk_agent_tls_last_reload_success{job="a", instance="a1", use="client"}', values: 0x30}
      - {series: 'zk_agent_tls_last_reload_success{job="b", instance="b1", use="client"}', values: 1 0 0 1x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="ZkAgentCertificateExpiresSoon", severity="warning", job="a", instance="a1", use="client", role="leaf"}', value: 1}
          - {labels: '{alertname="ZkAgentCertificateExpiresSoon", severity="warning", job="a", instance="a1", use="quorum", role="issuer"}', value: 1}
          - {labels: '{alertname="ZkAgentCertificateExpiresSoon", severity="warning", job="a", instance="a1", use="quorum", role="trust"}', value: 1}
          - {labels: '{alertname="ZkAgentCertificateExpires", severity="critical", job="a", instance="a1", use="quorum", role="issuer"}', value: 1}
          - {labels: '{alertname="ZkAgentCertificateRefused", severity="warning", job="a", instance="a1", use="client"}', value: 1}

  - name: a certificate with three uses fires each alert once, and does not hide another that expires earlier
    interval: 1m
    input_series:
      - {series: 'zk_agent_tls_certificate_expiry_seconds{job="a", instance="a1", use="client", role="leaf"}', values: 172800x30}
      - {series: 'zk_agent_tls_certificate_expiry_seconds{job="a", instance="a1", use="quorum", role="leaf"}', values: 172800x30}
      - {series: 'zk_agent_tls_certificate_expiry_seconds{job="a", instance="a1", use="admin", role="leaf"}', values: 172800x30}
      - {series: 'zk_agent_tls_certificate_expiry_seconds{job="a", instance="a2", use="client", role="leaf"}', values: 1728000x30}
      - {series: 'zk_agent_tls_certificate_expiry_seconds{job="a", instance="a2", use="admin", role="leaf"}', values: 172800x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 1m
        exp_samples:
          - {labels: '{alertname="ZkAgentCertificateExpiresSoon", severity="warning", job="a", instance="a1", use="client", role="leaf"}', value: 1}
          - {labels: '{alertname="ZkAgentCertificateExpires", severity="critical", job="a", instance="a1", use="client", role="leaf"}', value: 1}
          - {labels: '{alertname="ZkAgentCertificateExpiresSoon", severity="warning", job="a", instance="a2", use="client", role="leaf"}', value: 1}
          - {labels: '{alertname="ZkAgentCertificateExpiresSoon", severity="warning", job="a", instance="a2", use="admin", role="leaf"}', value: 1}
          - {labels: '{alertname="ZkAgentCertificateExpires", severity="critical", job="a", instance="a2", use="admin", role="leaf"}', value: 1}

  - name: a client's expiring certificate fires one alert, even if the client moves, and none for the servers
    interval: 1m
    input_series:
      - {series: 'zk_agent_tls_client_certificate_expiry_seconds{job="a", instance="a1"}', values: 86400x2 stale}
      - {series: 'zk_agent_tls_client_certificates_expiring{job="a", instance="a1"}', values: 1x2 stale}
      - {series: 'zk_agent_tls_client_certificate_expiry_seconds{job="a", instance="a2"}', values: _x3 86400x30}
      - {series: 'zk_agent_tls_client_certificates_expiring{job="a", instance="a2"}', values: _x3 1x30}
      - {series: 'zk_agent_tls_client_certificate_expiry_seconds{job="b", instance="b1"}', values: 1728000x30}
      - {series: 'zk_agent_tls_client_certificates_expiring{job="b", instance="b1"}', values: 0x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="ZkAgentClientCertificateExpires", severity="warning", job="a"}', value: 1}

  - name: backups that stopped with their host, moved to another member, never ran, or ended with the ensemble
    interval: 1h
    input_series:
      - {series: 'zk_agent_last_backup_timestamp_seconds{job="a", instance="a1"}', values: -172500}
      - {series: 'zk_agent_build_info{job="a", instance="a2"}', values: 1x2}
      - {series: 'zk_agent_last_backup_timestamp_seconds{job="b", instance="b1"}', values: -172500}
      - {series: 'zk_agent_last_backup_timestamp_seconds{job="b", instance="b2"}', values: 0x2}
      - {series: 'zk_agent_build_info{job="b", instance="b2"}', values: 1x2}
      - {series: 'zk_agent_build_info{job="c", instance="c1"}', values: 1x2}
      - {series: 'zk_agent_last_backup_timestamp_seconds{job="d", instance="d1"}', values: -172500}
    promql_expr_test:
      - expr: *firing
        eval_time: 0m
        exp_samples: []
      - expr: *firing
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="ZkAgentBackupOld", severity="warning", job="a"}', value: 1}

  - name: an upload that fails on one member while another has a recent backup, and then succeeds
    interval: 1h
    input_series:
      - {series: 'zk_agent_backup_upload_failed{job="a", instance="a1"}', values: 1 0}
      - {series: 'zk_agent_backup_upload_failed{job="a", instance="a2"}', values: 0 0}
      - {series: 'zk_agent_last_backup_timestamp_seconds{job="a", instance="a2"}', values: 0 0}
    promql_expr_test:
      - expr: *firing
        eval_time: 0m
        exp_samples:
          - {labels: '{alertname="ZkAgentBackupOld", severity="warning", job="a"}', value: 1}
      - expr: *firing
        eval_time: 1h
        exp_samples: []
