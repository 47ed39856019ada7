# Recording and alert rules for zk-agent. docs/MONITORING.md explains each alert.
#
# The targets of one ensemble are those with the same labels namespace, job and ensemble. Any of the three may be
# absent: a job for each ensemble is enough. Metrics with Apache's names are joined with zk_agent_build_info, so that
# other programs in the same Prometheus raise no alert.
#
# The rules are one group, because the alerts read what is recorded before them.
groups:
  - name: zk-agent
    rules:
      # Every target of an ensemble in which a zk-agent has answered within a day.
      - record: zk_agent:up
        expr: up and on (namespace, job, ensemble) last_over_time(zk_agent_build_info[1d])

      - record: zk_agent:epoch
        expr: max by (namespace, job, ensemble) (zk_agent_epoch > 0)

      # Voters that may still fail. quorum_size is the number of all voters; groups and weights are not considered.
      - record: zk_agent:spare_voters
        expr: |
          min by (namespace, job, ensemble) (synced_followers - floor(quorum_size / 2))
          and on (namespace, job, ensemble) zk_agent_build_info

      - record: zk_agent:requests:rate5m
        expr: sum without (op) (rate(zk_agent_requests_total[5m]))

      - record: zk_agent:log_sync_seconds:p99_5m
        expr: histogram_quantile(0.99, rate(zk_agent_log_sync_seconds_bucket[5m]))

      - record: zk_agent:commit_seconds:p99_5m
        expr: histogram_quantile(0.99, rate(zk_agent_commit_seconds_bucket[5m]))

      # A follower proves that there is a leader, even if Prometheus cannot reach the leader.
      - alert: ZkAgentNoQuorum
        expr: |
          count by (namespace, job, ensemble) (zk_agent:up)
          unless on (namespace, job, ensemble)
          (zk_agent_role{role=~"standalone|leader|follower|observer"} == 1 or leader_uptime)
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has no leader, or no server answers"
          description: Clients cannot write. /health/ready?verbose on a running server names the missing voters.

      - alert: ZkAgentSeveralLeaders
        expr: |
          count by (namespace, job, ensemble) (leader_uptime) > 1
          and on (namespace, job, ensemble) zk_agent_build_info
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has {{ $value }} leaders"
          description: Compare the server lists. If these are separate ensembles, give each its own label ensemble.

      # One or two voters never have a spare one.
      - alert: ZkAgentNoFaultTolerance
        expr: zk_agent:spare_voters < 1 and on (namespace, job, ensemble) quorum_size > 2
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} loses its quorum if one more voter fails"
          description: Restart nothing that runs. Bring back the members that zkctl cluster status shows as missing.

      - alert: ZkAgentServerDown
        expr: zk_agent:up == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer Prometheus"
          description: Run systemctl status zk-agent on its host. If it runs, see /health/ready?verbose.

      - alert: ZkAgentMemberMissing
        expr: max by (namespace, job, ensemble, sid) (zk_agent_member_up) == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Server {{ $labels.sid }} of {{ $labels.job }} does not follow the leader"
          description: Start it. If it runs, its log names the address that it cannot reach, and why.

      - alert: ZkAgentNotReady
        expr: zk_agent_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} runs but is not ready"
          description: /health/ready?verbose names the check that fails, and the reason.

      - alert: ZkAgentMemberLags
        expr: max by (namespace, job, ensemble, sid) (zk_agent_member_lag_seconds) > 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Server {{ $labels.sid }} of {{ $labels.job }} is {{ $value | humanizeDuration }} behind the leader"
          description: Its clients may read old data. Check its disk, its processors and its network to the leader.

      - alert: ZkAgentFrequentElections
        expr: zk_agent:epoch - min_over_time(zk_agent:epoch[15m]) > 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has had {{ $value }} elections in 15 minutes"
          description: Each one pauses the clients. The log of the former leader has the reason.

      - alert: ZkAgentSlowSync
        expr: zk_agent:log_sync_seconds:p99_5m > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} needs {{ $value | humanizeDuration }} to sync its log (p99)"
          description: Find what else uses that disk, or give dataLogDir a disk of its own.

      - alert: ZkAgentSlowCommit
        expr: zk_agent:commit_seconds:p99_5m{stage="total"} > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} needs {{ $value | humanizeDuration }} to commit a write (p99)"
          description: zkctl top slow shows the stage in which writes wait.

      - alert: ZkAgentStalls
        expr: increase(zk_agent_loop_stall_seconds_total[10m]) > 2
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has stood still for {{ $value | humanizeDuration }} in 10 minutes"
          description: Look for a limit on its processor time, for swapping, and for a paused virtual machine.

      - alert: ZkAgentDiskFull
        expr: zk_agent_check_ok{check="disk"} == 0
        labels: {severity: critical}
        annotations:
          summary: "The disk of the log of {{ $labels.instance }} is full"
          description: Free some space, but delete no file of the server by hand. It recovers without a restart.

      - alert: ZkAgentDiskFilling
        expr: |
          zk_agent_disk_free_bytes / zk_agent_disk_size_bytes < 0.1
          or (
            zk_agent_disk_free_bytes / zk_agent_disk_size_bytes < 0.4
            and predict_linear(zk_agent_disk_free_bytes[3h], 6 * 3600) < 0
          )
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.dir }} disk of {{ $labels.instance }} has {{ $value | humanizePercentage }} free"
          description: It is nearly full, or will be full in six hours. Find what grows on it.

      - alert: ZkAgentMemoryNearLimit
        expr: process_resident_memory_bytes / zk_agent_memory_limit_bytes > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its memory limit"
          description: Raise the limit on all members, or store less. zk_agent_memory_bytes shows what grows.

      - alert: ZkAgentFileDescriptors
        expr: |
          open_file_descriptor_count / max_file_descriptor_count > 0.8
          and on (job, instance) zk_agent_build_info
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors"
          description: Find the client that leaks connections in the console, or raise LimitNOFILE.

      - alert: ZkAgentLongList
        expr: increase(zk_agent_long_lists_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a znode whose list of children nears 1 MB"
          description: The line long_list in its log has the path. Delete children before clients fail to list them.

      - alert: ZkAgentSnapshotFailed
        expr: increase(zk_agent_snapshot_failures_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not write a snapshot"
          description: The line snapshot_failed in its log has the reason.

      # A repair at the start may end before the first scrape, so the counter is never seen to rise.
      - alert: ZkAgentRepaired
        expr: zk_agent_repairs_total > 0 unless zk_agent_repairs_total == zk_agent_repairs_total offset 1d
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has replaced damaged data"
          description: Check its disk and memory. Its log names the cause, and the folder with the old files.

      # The names with _total are those of metricsProvider.naming=3.10.
      - alert: ZkAgentDigestMismatch
        expr: |
          (digest_mismatches_count or digest_mismatches_count_total) > 0
          and on (job, instance) zk_agent_build_info
        labels: {severity: critical}
        annotations:
          summary: "The data of {{ $labels.instance }} differs from the leader's"
          description: Copy the data directories of all members before you restart any of them.

      - alert: ZkAgentSessionsExpiring
        expr: |
          sum by (namespace, job, ensemble) (
            (increase(stale_sessions_expired[10m]) or increase(stale_sessions_expired_total[10m]))
            and on (job, instance) zk_agent_build_info
          ) > 10
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | printf \"%.0f\" }} sessions of {{ $labels.job }} have expired in 10 minutes"
          description: Their clients have lost ephemerals and locks. Look for clients that crash or pause.

      - alert: ZkAgentCertificateExpiresSoon
        expr: zk_agent_tls_certificate_expiry_seconds - time() < 21 * 86400
        labels: {severity: warning}
        annotations:
          summary: "A certificate of {{ $labels.instance }} ({{ $labels.use }}, {{ $labels.role }}) has less than 21 days"
          description: Replace the file. The server takes it without a restart.

      # An old authority may stay in the trust store without harm, so it only warns.
      - alert: ZkAgentCertificateExpires
        expr: zk_agent_tls_certificate_expiry_seconds{role!="trust"} - time() < 3 * 86400
        labels: {severity: critical}
        annotations:
          summary: "A certificate of {{ $labels.instance }} ({{ $labels.use }}, {{ $labels.role }}) has less than 3 days"
          description: New connections fail once it has expired. Replace the file now.

      - alert: ZkAgentCertificateRefused
        expr: zk_agent_tls_last_reload_success == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses its new certificate files ({{ $labels.use }})"
          description: The old certificates stay in use until a restart. The log has the reason.
