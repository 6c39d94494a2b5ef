# Alerts for Prometheus. Each cluster is one job whose name begins with "onebox", with its gateway
# nodes and its second site. `remedy` is a page of onebox's manual.
groups:
  - name: onebox-availability
    rules:
      - alert: OneboxClusterDown
        expr: max by (job) (up{job=~"onebox.*"}) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "No node of {{ $labels.job }} responds to Prometheus."
          remedy: docs/operate/monitoring.md#log-messages
      - alert: OneboxNoLeader
        # Only replicas report onebox_leader, but each data node reports onebox_healthy for all
        # partitions. The last lines cover a cluster of which only processes without data respond.
        expr: |
          max by (job, partition) (onebox_leader or 0 * onebox_healthy) == 0
            or (label_replace(
                max by (job) (up{job=~"onebox.*"}) == 1, "partition", "0", "job", ".*")
              unless on (job) onebox_leader)
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Partition {{ $labels.partition }} of {{ $labels.job }} has no leader, and accepts no writes."
          remedy: docs/operate/cluster.md#replace-a-node
      - alert: OneboxRequestsFail
        expr: |
          sum by (job) (rate(onebox_request_duration_seconds_count{code=~"UNAVAILABLE|DEADLINE_EXCEEDED|UNKNOWN|INTERNAL|DATA_LOSS"}[5m]))
            / sum by (job) (rate(onebox_request_duration_seconds_count[5m])) > 0.01
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to {{ $labels.job }} fail."
          remedy: docs/operate/console.md#problems
      - alert: OneboxCodeOutdated
        expr: max by (job, instance) (onebox_pushed_code_outdated) == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot run the pushed code, and refuses all methods."
          remedy: docs/reference/old-data.md#code-of-an-older-release
      - alert: OneboxWritesRefused
        expr: max by (job, instance) (onebox_writes_refused) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses writes, because its disk is nearly full."
          remedy: docs/operate/growth.md#free-disk-space
      - alert: OneboxNodeDown
        expr: up{job=~"onebox.*"} == 0 and on (job) max by (job) (up) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} does not respond to Prometheus."
          remedy: docs/operate/cluster.md#replace-a-node
      - alert: OneboxElections
        # The leader also changes when a node stops or receives its share of the leaders.
        expr: max by (job, partition) (increase(onebox_leader_changes_total[15m])) > 10
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Partition {{ $labels.partition }} of {{ $labels.job }} changes its leader again and again."
          remedy: docs/operate/cluster.md#settings-that-matter
      - alert: OneboxRequestsShed
        # The window is shorter than `for`, so that a single burst does not fire the alert.
        expr: rate(onebox_requests_shed_total[2m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is overloaded, and refuses {{ $value | humanize }} requests per second."
          remedy: docs/operate/overload.md
      - alert: OneboxRequestsWait
        expr: |
          sum by (job, instance) (rate(onebox_admission_wait_seconds_sum[2m]))
            / sum by (job, instance) (rate(onebox_admission_wait_seconds_count[2m])) > 0.25
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Queued requests wait {{ $value | humanizeDuration }} for their admission on {{ $labels.instance }}."
          remedy: docs/operate/overload.md
      - alert: OneboxNodeBehind
        # A node that is cut off knows of no lag. It has not reached the commit of five minutes ago.
        expr: |
          onebox_log_applied_entry < on (job, partition) group_left
            max by (job, partition) (onebox_log_committed_entry offset 5m)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is more than five minutes behind in partition {{ $labels.partition }}."
          remedy: docs/operate/monitoring.md#log-messages
      - alert: OneboxConnectionsRefused
        expr: rate(onebox_connections_refused_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has reached gateway.connections_max."
          remedy: docs/operate/gateways.md

  - name: onebox-data
    rules:
      - alert: OneboxNotHealthy
        # The last lines find a node without the setting archive, which only a comparison shows.
        expr: |
          min by (job) (onebox_healthy) == 0 or max by (job) (onebox_site_damaged) == 1
            or (group by (job) (onebox_leader unless onebox_archive_failures)
              and on (job) onebox_archive_failures)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} lacks a copy or a current archive; see `cluster status`."
          remedy: docs/operate/monitoring.md#health
      - alert: OneboxPlacementBlocked
        expr: max by (job) (onebox_placement_obstacles) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Replicas of {{ $labels.job }} cannot move; `cluster plan` has the reason."
          remedy: docs/operate/placement.md#read-the-plan
      - alert: OneboxDiskFills
        expr: predict_linear(onebox_disk_free_bytes[6h], 86400) < 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full within a day."
          remedy: docs/operate/growth.md#free-disk-space
      - alert: OneboxDiskSlow
        expr: |
          sum by (job, instance) (rate(onebox_log_sync_duration_seconds_sum[5m]))
            / sum by (job, instance) (rate(onebox_log_sync_duration_seconds_count[5m])) > 0.025
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A sync of the log takes {{ $value | humanizeDuration }} on {{ $labels.instance }}."
          remedy: docs/operate/console.md#actions
      - alert: OneboxArchiveFails
        expr: max by (job, partition) (onebox_archive_failures) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Partition {{ $labels.partition }} of {{ $labels.job }} cannot use its archive."
          remedy: docs/operate/recovery.md#when-the-store-fails
      - alert: OneboxArchiveBehind
        # The lag exceeds all entries of the last 15 minutes.
        expr: |
          max by (job, partition) (onebox_archive_lag_entries)
            > max by (job, partition) (delta(onebox_log_committed_entry[15m]))
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The archive of partition {{ $labels.partition }} of {{ $labels.job }} is more than 15 minutes behind."
          remedy: docs/operate/recovery.md#when-the-store-fails
      - alert: OneboxSecondSiteBehind
        expr: onebox_site_lag_seconds > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A promotion of {{ $labels.instance }} could lose the writes of {{ $value | humanizeDuration }}."
          remedy: docs/reference/second-site.md#watch-the-lag
      - alert: OneboxFormatNotActive
        expr: max by (job) (onebox_format_active) < min by (job) (onebox_format_max)
        for: 7d
        labels: {severity: info}
        annotations:
          summary: "All nodes of {{ $labels.job }} have supported a newer format for a week."
          remedy: docs/operate/releases.md#upgrade-a-cluster

  # All nodes count the same rows.
  - name: onebox-deliveries
    rules:
      - alert: OneboxPaused
        expr: max by (job) (onebox_paused) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The outgoing work of {{ $labels.job }} waits for `resume`."
          remedy: docs/operate/cluster.md#pause-outgoing-work
      - alert: OneboxWebhooksStuck
        expr: max by (job, partition) (onebox_webhooks_stuck) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Webhooks of {{ $labels.job }} fail or have parked events."
          remedy: docs/build/subscriptions.md#when-the-receiver-fails
      - alert: OneboxOutboxesStuck
        expr: max by (job, partition) (onebox_outboxes_stuck) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Outboxes of {{ $labels.job }} cannot deliver their messages."
          remedy: docs/build/messages.md#when-a-delivery-fails
      - alert: OneboxFollowersStuck
        expr: max by (job, partition) (onebox_followers_stuck) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Tenants of {{ $labels.job }} cannot follow another service."
          remedy: docs/build/messages.md#when-a-delivery-fails
      - alert: OneboxOutsideCallsStuck
        expr: max by (job, partition) (onebox_outside_calls_stuck) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Outside calls of {{ $labels.job }} fail again and again."
          remedy: docs/build/outside-calls.md#run
      - alert: OneboxKafkaConsumersStuck
        expr: max by (job, partition) (onebox_kafka_consumers_stuck) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Kafka consumers of {{ $labels.job }} fail or have parked records."
          remedy: docs/build/kafka.md#when-a-record-fails
      - alert: OneboxTimersStuck
        expr: max by (job, partition) (onebox_timers_stuck) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Timers of {{ $labels.job }} fail or wait for an operator."
          remedy: docs/build/timers.md#when-the-request-fails
      - alert: OneboxWorkflowsStuck
        expr: max by (job, partition) (onebox_workflows_stuck) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Runs of workflows of {{ $labels.job }} are parked."
          remedy: docs/operate/workflows.md#repair-a-run
  - name: onebox-secrets
    rules:
      - alert: OneboxCertificateExpires
        expr: onebox_certificate_renewal_time_seconds < time()
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.setting }} of {{ $labels.instance }} expires soon."
          remedy: docs/operate/cluster.md#secure-the-cluster
      - alert: OneboxSpareKeyringOutdated
        expr: max by (job) (onebox_keyring_spare_outdated) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The keyring of {{ $labels.job }} has no current spare copy."
          remedy: docs/operate/encryption.md#keep-a-spare-keyring
