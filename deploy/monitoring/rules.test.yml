# `promtool test rules rules.test.yml`. Each test lists all alerts that fire at its end.
rule_files: [rules.yml]
evaluation_interval: 1m
tests:
  - name: A healthy cluster with a failover, a restart, a burst and refusals has no alert.
    interval: 1m
    input_series:
      - {series: 'up{job="onebox",instance="a"}', values: 1x120}
      - {series: 'up{job="onebox",instance="b"}', values: 1x115 0 0 0 0 1}
      - {series: 'onebox_leader{job="onebox",instance="a",partition="0"}', values: 0x115 1x5}
      - {series: 'onebox_leader{job="onebox",instance="b",partition="0"}', values: 1x115 stale _ _ _ 0}
      - {series: 'onebox_leader_changes_total{job="onebox",instance="a",partition="0"}', values: 1x115 2x5}
      - {series: 'onebox_request_duration_seconds_count{job="onebox",instance="a",code="OK"}', values: 0+1000x120}
      - {series: 'onebox_request_duration_seconds_count{job="onebox",instance="a",code="FAILED_PRECONDITION"}', values: 0+500x120}
      - {series: 'onebox_request_duration_seconds_count{job="onebox",instance="a",code="UNAVAILABLE"}', values: 0+1x120}
      - {series: 'onebox_log_committed_entry{job="onebox",instance="a",partition="0"}', values: 0+9000x120}
      - {series: 'onebox_log_applied_entry{job="onebox",instance="a",partition="0"}', values: 0+8990x120}
      - {series: 'onebox_archive_lag_entries{job="onebox",instance="a",partition="0"}', values: 150x120}
      - {series: 'onebox_disk_free_bytes{job="onebox",instance="a"}', values: 1000000-10x120}
      - {series: 'onebox_log_sync_duration_seconds_sum{job="onebox",instance="a",partition="0"}', values: 0+1x120}
      - {series: 'onebox_log_sync_duration_seconds_count{job="onebox",instance="a",partition="0"}', values: 0+1000x120}
      - {series: 'onebox_connections_refused_total{job="onebox",instance="a"}', values: 7x120}
      - {series: 'onebox_requests_shed_total{job="onebox",instance="a"}', values: 0x115 900x4}
      - {series: 'onebox_admission_wait_seconds_sum{job="onebox",instance="a"}', values: 0+1x120}
      - {series: 'onebox_admission_wait_seconds_count{job="onebox",instance="a"}', values: 0+100x120}
      - {series: 'onebox_site_lag_seconds{job="onebox",instance="c",partition="0"}', values: 2x120}
      - {series: 'onebox_paused{job="onebox",instance="a",partition="0"}', values: 0x100 1x20}
      - {series: 'onebox_webhooks_stuck{job="onebox",instance="a",partition="0"}', values: 0x110 1x10}
      - {series: 'up{job="database",instance="d"}', values: 0x120}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples: []
  - name: No node responds.
    interval: 1m
    input_series:
      - {series: 'up{job="onebox",instance="a"}', values: 0x10}
      - {series: 'up{job="onebox",instance="b"}', values: 0x10}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="OneboxClusterDown"}', value: 1}
  - name: One node is down, and the other cannot lead.
    interval: 1m
    input_series:
      - {series: 'up{job="onebox",instance="a"}', values: 1x10}
      - {series: 'up{job="onebox",instance="b"}', values: 0x10}
      - {series: 'onebox_leader{job="onebox",instance="a",partition="0"}', values: 0x10}
      - {series: 'onebox_leader{job="onebox",instance="a",partition="1"}', values: 1x10}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="OneboxNoLeader"}', value: 1}
          - {labels: '{alertname="OneboxNodeDown"}', value: 1}
  - name: All replicas of one partition are down.
    interval: 1m
    input_series:
      - {series: 'onebox_leader{job="onebox",instance="a",partition="0"}', values: 1x16}
      - {series: 'onebox_healthy{job="onebox",instance="a",partition="0"}', values: 1x16}
      - {series: 'onebox_healthy{job="onebox",instance="a",partition="1"}', values: 0x16}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 16m
        exp_samples:
          - {labels: '{alertname="OneboxNoLeader"}', value: 1}
          - {labels: '{alertname="OneboxNotHealthy"}', value: 1}
  - name: Only a gateway node responds.
    interval: 1m
    input_series:
      - {series: 'up{job="onebox",instance="g"}', values: 1x16}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 16m
        exp_samples:
          - {labels: '{alertname="OneboxNoLeader"}', value: 1}
  - name: One node lacks the setting archive.
    interval: 1m
    input_series:
      - {series: 'onebox_leader{job="onebox",instance="a",partition="0"}', values: 1x16}
      - {series: 'onebox_leader{job="onebox",instance="b",partition="0"}', values: 0x16}
      - {series: 'onebox_archive_failures{job="onebox",instance="b",partition="0"}', values: 0x16}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 16m
        exp_samples:
          - {labels: '{alertname="OneboxNotHealthy"}', value: 1}
  - name: Two of a hundred requests fail, and connections are refused.
    interval: 1m
    input_series:
      - {series: 'onebox_request_duration_seconds_count{job="onebox",instance="a",code="OK"}', values: 0+98x15}
      - {series: 'onebox_request_duration_seconds_count{job="onebox",instance="b",code="UNKNOWN"}', values: 0+2x15}
      - {series: 'onebox_connections_refused_total{job="onebox",instance="a"}', values: 0+1x15}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="OneboxRequestsFail"}', value: 1}
          - {labels: '{alertname="OneboxConnectionsRefused"}', value: 1}
  - name: An overload lasts.
    interval: 1m
    input_series:
      - {series: 'onebox_requests_shed_total{job="onebox",instance="a"}', values: 0+600x20}
      - {series: 'onebox_admission_wait_seconds_sum{job="onebox",instance="a"}', values: 0+40x20}
      - {series: 'onebox_admission_wait_seconds_count{job="onebox",instance="a"}', values: 0+100x20}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="OneboxRequestsShed"}', value: 1}
          - {labels: '{alertname="OneboxRequestsWait"}', value: 1}
  - name: A node is upgraded before its code.
    interval: 1m
    input_series:
      - {series: 'onebox_pushed_code_outdated{job="onebox",instance="a"}', values: 0 1}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples:
          - {labels: '{alertname="OneboxCodeOutdated"}', value: 1}
  - name: A slow disk fills.
    interval: 1m
    input_series:
      - {series: 'onebox_writes_refused{job="onebox",instance="a",partition="0"}', values: 0x100 1x20}
      - {series: 'onebox_disk_free_bytes{job="onebox",instance="a"}', values: 1000000-1000x120}
      - {series: 'onebox_log_sync_duration_seconds_sum{job="onebox",instance="a",partition="0"}', values: 0+3x120}
      - {series: 'onebox_log_sync_duration_seconds_count{job="onebox",instance="a",partition="0"}', values: 0+100x120}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - {labels: '{alertname="OneboxWritesRefused"}', value: 1}
          - {labels: '{alertname="OneboxDiskFills"}', value: 1}
          - {labels: '{alertname="OneboxDiskSlow"}', value: 1}
  - name: Each minute has an election, and one node is cut off.
    interval: 1m
    input_series:
      - {series: 'onebox_leader_changes_total{job="onebox",instance="a",partition="0"}', values: 1+1x20}
      - {series: 'onebox_log_committed_entry{job="onebox",instance="a",partition="0"}', values: 10+5x20}
      - {series: 'onebox_log_committed_entry{job="onebox",instance="b",partition="0"}', values: 10x20}
      - {series: 'onebox_log_applied_entry{job="onebox",instance="b",partition="0"}', values: 10x20}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="OneboxElections"}', value: 1}
          - {labels: '{alertname="OneboxNodeBehind"}', value: 1}
  - name: The store of the archive is down.
    interval: 1m
    input_series:
      - {series: 'onebox_archive_failures{job="onebox",instance="a",partition="0"}', values: 0+1x40}
      - {series: 'onebox_archive_lag_entries{job="onebox",instance="a",partition="0"}', values: 0+50x40}
      - {series: 'onebox_log_committed_entry{job="onebox",instance="a",partition="0"}', values: 0+50x40}
      - {series: 'onebox_site_lag_seconds{job="onebox",instance="c",partition="0"}', values: 0+60x40}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="OneboxArchiveFails"}', value: 1}
          - {labels: '{alertname="OneboxArchiveBehind"}', value: 1}
          - {labels: '{alertname="OneboxSecondSiteBehind"}', value: 1}
  - name: Too few hosts remain for the replicas.
    interval: 1m
    input_series:
      - {series: 'onebox_placement_obstacles{job="onebox",instance="a"}', values: 1x16}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 16m
        exp_samples:
          - {labels: '{alertname="OneboxPlacementBlocked"}', value: 1}
  - name: All outgoing work is stuck.
    interval: 1m
    input_series:
      - {series: 'onebox_paused{job="onebox",instance="a",partition="0"}', values: 1x61}
      - {series: 'onebox_webhooks_stuck{job="onebox",instance="a",partition="0"}', values: 1x61}
      - {series: 'onebox_outboxes_stuck{job="onebox",instance="a",partition="0"}', values: 1x61}
      - {series: 'onebox_followers_stuck{job="onebox",instance="a",partition="0"}', values: 1x61}
      - {series: 'onebox_outside_calls_stuck{job="onebox",instance="a",partition="0"}', values: 1x61}
      - {series: 'onebox_kafka_consumers_stuck{job="onebox",instance="a",partition="0"}', values: 1x61}
      - {series: 'onebox_timers_stuck{job="onebox",instance="a",partition="0"}', values: 1x61}
      - {series: 'onebox_workflows_stuck{job="onebox",instance="a",partition="0"}', values: 1x61}
    promql_expr_test:
      - expr: group by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 61m
        exp_samples:
          - {labels: '{alertname="OneboxPaused"}', value: 1}
          - {labels: '{alertname="OneboxWebhooksStuck"}', value: 1}
          - {labels: '{alertname="OneboxOutboxesStuck"}', value: 1}
          - {labels: '{alertname="OneboxFollowersStuck"}', value: 1}
          - {labels: '{alertname="OneboxOutsideCallsStuck"}', value: 1}
          - {labels: '{alertname="OneboxKafkaConsumersStuck"}', value: 1}
          - {labels: '{alertname="OneboxTimersStuck"}', value: 1}
          - {labels: '{alertname="OneboxWorkflowsStuck"}', value: 1}
  - name: A certificate needs a renewal, and the spare keyring is outdated.
    interval: 1m
    input_series:
      - {series: 'onebox_certificate_renewal_time_seconds{job="onebox",instance="a",setting="peer_tls.certificate"}', values: 600x61}
      - {series: 'onebox_certificate_renewal_time_seconds{job="onebox",instance="a",setting="peer_tls.authority"}', values: 9000000x61}
      - {series: 'onebox_keyring_spare_outdated{job="onebox",instance="a"}', values: 1x61}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 61m
        exp_samples:
          - {labels: '{alertname="OneboxCertificateExpires"}', value: 1}
          - {labels: '{alertname="OneboxSpareKeyringOutdated"}', value: 1}
