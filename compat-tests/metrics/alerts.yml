# For `promtool test rules`: the alerts that need time or a full disk, each with series that must not set it off.
# The other alerts are seen on a running cluster (metrics.toml).
rule_files: [../../src/packages/chart/alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'ottla_log_dir_total_bytes{path="/full"}', values: 100x30}
      - {series: 'ottla_log_dir_usable_bytes{path="/full"}', values: 14x30}
      - {series: 'ottla_log_dir_total_bytes{path="/roomy"}', values: 100x30}
      - {series: 'ottla_log_dir_usable_bytes{path="/roomy"}', values: 16x30}
      - {series: 'kafka_consumergroup_lag{consumergroup="stuck", partition="0"}', values: 1+1x30}
      - {series: 'kafka_consumergroup_current_offset{consumergroup="stuck", partition="0"}', values: 5x30}
      - {series: 'kafka_consumergroup_lag{consumergroup="busy", partition="0"}', values: 900x30}
      - {series: 'kafka_consumergroup_current_offset{consumergroup="busy", partition="0"}', values: 0+50x30}
      - {series: 'kafka_consumergroup_lag{consumergroup="idle-until-now", partition="0"}', values: 0x22 9x8}
      - {series: 'kafka_consumergroup_current_offset{consumergroup="idle-until-now", partition="0"}', values: 5x30}
      - {series: 'kafka_consumergroup_lag{consumergroup="before-a-marker", partition="0"}', values: 1x30}
      - {series: 'kafka_consumergroup_current_offset{consumergroup="before-a-marker", partition="0"}', values: 5x30}
      - {series: 'ottla_partition_open_transaction_offset{topic="hangs"}', values: 7x30}
      - {series: 'ottla_partition_open_transaction_offset{topic="always-in-use"}', values: 0+9x30}
      - {series: 'ottla_disk_hung{path="/hangs"}', values: 0x9 1x20}
      - {series: 'ottla_disk_hung{path="/was-busy"}', values: 0x29 1}
      - {series: 'ottla_leader_handovers_total{instance="unreached"}', values: 0x9 3x20}
      - {series: 'ottla_leader_handovers_total{instance="long-ago"}', values: 3x30}
      - {series: 'ottla_damaged_replicas{instance="stays-damaged"}', values: 1x30}
      - {series: 'ottla_damaged_replicas{instance="repaired"}', values: 0x20 1x4 0x5}
      - {series: 'ottla_metrics_hidden_series{instance="without-login"}', values: 40x30}
      - {series: 'ottla_metrics_hidden_series{instance="login-added"}', values: 40x20 0x9}
      - {series: 'ottla_metrics_hidden_series{instance="starting"}', values: 0x28 40x1}
    promql_expr_test:
      - expr: count(ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples: []
      - expr: count by (alertname, path, consumergroup, topic, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="OttlaNodeMakesNoProgress", path="/hangs"}', value: 1}
          - {labels: '{alertname="OttlaLeaderUnreachable", instance="unreached"}', value: 1}
          - {labels: '{alertname="OttlaDiskSpaceLow", path="/full"}', value: 1}
          - {labels: '{alertname="OttlaConsumerGroupStuck", consumergroup="stuck"}', value: 1}
          - {labels: '{alertname="OttlaHangingTransaction", topic="hangs"}', value: 1}
          - {labels: '{alertname="OttlaReplicaDamaged", instance="stays-damaged"}', value: 1}
          - {labels: '{alertname="OttlaMetricsHidden", instance="without-login"}', value: 1}
  - interval: 1m
    input_series:
      - {series: 'ottla_consumergroup_lag_seconds{consumergroup="slow", partition="0"}', values: 0+24x60}
      - {series: 'kafka_consumergroup_lag{consumergroup="slow", partition="0"}', values: 0+2400x60}
      - {series: 'kafka_consumergroup_current_offset{consumergroup="slow", partition="0"}', values: 0+3600x60}
      - {series: 'ottla_consumergroup_lag_seconds{consumergroup="moved", partition="0", instance="a"}', values: 0+24x49 stale}
      - {series: 'kafka_consumergroup_lag{consumergroup="moved", partition="0", instance="a"}', values: 0+2400x49 stale}
      - {series: 'kafka_consumergroup_current_offset{consumergroup="moved", partition="0", instance="a"}', values: 0+3600x49 stale}
      - {series: 'ottla_consumergroup_lag_seconds{consumergroup="moved", partition="0", instance="b"}', values: _x50 1200+24x10}
      - {series: 'kafka_consumergroup_lag{consumergroup="moved", partition="0", instance="b"}', values: _x50 120000+2400x10}
      - {series: 'kafka_consumergroup_current_offset{consumergroup="moved", partition="0", instance="b"}', values: _x50 180000+3600x10}
      - {series: 'ottla_consumergroup_lag_seconds{consumergroup="steadily-behind", partition="0"}', values: 900x60}
      - {series: 'kafka_consumergroup_lag{consumergroup="steadily-behind", partition="0"}', values: 90000x60}
      - {series: 'kafka_consumergroup_current_offset{consumergroup="steadily-behind", partition="0"}', values: 0+6000x60}
      - {series: 'ottla_consumergroup_lag_seconds{consumergroup="catches-up", partition="0"}', values: 4000-30x60}
      - {series: 'kafka_consumergroup_lag{consumergroup="catches-up", partition="0"}', values: 400000-3000x60}
      - {series: 'kafka_consumergroup_current_offset{consumergroup="catches-up", partition="0"}', values: 0+9000x60}
      - {series: 'ottla_consumergroup_lag_seconds{consumergroup="works-off-a-burst", partition="0"}', values: 0+60x60}
      - {series: 'kafka_consumergroup_lag{consumergroup="works-off-a-burst", partition="0"}', values: 900000-6000x60}
      - {series: 'kafka_consumergroup_current_offset{consumergroup="works-off-a-burst", partition="0"}', values: 0+6000x60}
      - {series: 'ottla_consumergroup_lag_seconds{consumergroup="more-traffic", partition="0"}', values: 900x60}
      - {series: 'kafka_consumergroup_lag{consumergroup="more-traffic", partition="0"}', values: 90000+900x60}
      - {series: 'kafka_consumergroup_current_offset{consumergroup="more-traffic", partition="0"}', values: 0+6000x60}
      - {series: 'ottla_consumergroup_lag_seconds{consumergroup="slightly-behind", partition="0"}', values: 0+4x60}
      - {series: 'kafka_consumergroup_lag{consumergroup="slightly-behind", partition="0"}', values: 0+400x60}
      - {series: 'kafka_consumergroup_current_offset{consumergroup="slightly-behind", partition="0"}', values: 0+5600x60}
      - {series: 'ottla_consumergroup_lag_seconds{consumergroup="stopped", partition="0"}', values: 0+60x60}
      - {series: 'kafka_consumergroup_lag{consumergroup="stopped", partition="0"}', values: 0+6000x60}
      - {series: 'kafka_consumergroup_current_offset{consumergroup="stopped", partition="0"}', values: 5x60}
      - {series: 'ottla_consumergroup_lag_seconds{consumergroup="before-aborted-records", partition="0"}', values: 0x60}
      - {series: 'kafka_consumergroup_lag{consumergroup="before-aborted-records", partition="0"}', values: 40x60}
      - {series: 'kafka_consumergroup_current_offset{consumergroup="before-aborted-records", partition="0"}', values: 5x60}
    promql_expr_test:
      - expr: count by (alertname, consumergroup) (ALERTS{alertstate="firing"})
        eval_time: 60m
        exp_samples:
          - {labels: '{alertname="OttlaConsumerGroupFallingBehind", consumergroup="slow"}', value: 1}
          - {labels: '{alertname="OttlaConsumerGroupFallingBehind", consumergroup="moved"}', value: 1}
          - {labels: '{alertname="OttlaConsumerGroupStuck", consumergroup="stopped"}', value: 1}
  - interval: 1m
    input_series:
      - {series: 'ottla_truncations_refused_total{instance="refuses"}', values: 0x100 1x20}
      - {series: 'ottla_truncations_set_aside_total{instance="refuses"}', values: 0x120}
      - {series: 'ottla_truncations_refused_total{instance="just-started"}', values: _x100 0x20}
      - {series: 'ottla_truncations_set_aside_total{instance="just-started"}', values: _x100 1x20}
      - {series: 'process_start_time_seconds{instance="just-started"}', values: _x100 6000x20}
      - {series: 'ottla_truncations_refused_total{instance="long-ago"}', values: 1x120}
      - {series: 'ottla_truncations_set_aside_total{instance="long-ago"}', values: 1x120}
      - {series: 'process_start_time_seconds{instance="long-ago"}', values: 0x120}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 110m
        exp_samples:
          - {labels: '{alertname="OttlaCommittedRecordsAtRisk", instance="refuses"}', value: 1}
          - {labels: '{alertname="OttlaCommittedRecordsAtRisk", instance="just-started"}', value: 1}
  - interval: 1m
    input_series:
      - {series: 'kafka_server_brokertopicmetrics_remotecopylagbytes{topic="grows"}', values: 1+1x60}
      - {series: 'kafka_server_brokertopicmetrics_remotecopylagbytes{topic="fails"}', values: 5x60}
      - {series: 'kafka_server_brokertopicmetrics_remotecopyerrors_total{topic="fails"}', values: 0+2x60}
      - {series: 'kafka_server_brokertopicmetrics_remotecopylagbytes{topic="waits-on-purpose"}', values: 5x60}
      - {series: 'kafka_server_brokertopicmetrics_remotecopyerrors_total{topic="waits-on-purpose"}', values: 3x60}
      - {series: 'kafka_server_brokertopicmetrics_remotecopylagbytes{topic="catches-up"}', values: 1+1x39 0 50+1x19}
    promql_expr_test:
      - expr: count by (alertname, topic) (ALERTS{alertstate="firing"})
        eval_time: 60m
        exp_samples:
          - {labels: '{alertname="OttlaRemoteCopyLagging", topic="grows"}', value: 1}
          - {labels: '{alertname="OttlaRemoteCopyLagging", topic="fails"}', value: 1}
  - interval: 1m
    input_series:
      - {series: 'kafka_log_logmanager_offlinelogdirectorycount{instance="failed-disk"}', values: 0x4 1x5}
      - {series: 'kafka_server_replicamanager_offlinereplicacount{instance="failed-disk"}', values: 0x4 40x5}
      - {series: 'kafka_log_logmanager_offlinelogdirectorycount{instance="failed-empty-disk"}', values: 1x10}
      - {series: 'kafka_server_replicamanager_offlinereplicacount{instance="failed-empty-disk"}', values: 0x10}
      - {series: 'kafka_log_logmanager_offlinelogdirectorycount{instance="failed-replica"}', values: 0x10}
      - {series: 'kafka_server_replicamanager_offlinereplicacount{instance="failed-replica"}', values: 0x4 1x5}
      - {series: 'kafka_log_logmanager_offlinelogdirectorycount{instance="just-failed"}', values: 0x10}
      - {series: 'kafka_server_replicamanager_offlinereplicacount{instance="just-failed"}', values: 0x9 1}
      - {series: 'kafka_log_logmanager_offlinelogdirectorycount{instance="repaired"}', values: 1x4 0x5}
      - {series: 'kafka_server_replicamanager_offlinereplicacount{instance="repaired"}', values: 3x4 0x5}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="OttlaLogDirectoryOffline", instance="failed-disk"}', value: 1}
          - {labels: '{alertname="OttlaLogDirectoryOffline", instance="failed-empty-disk"}', value: 1}
          - {labels: '{alertname="OttlaReplicasOffline", instance="failed-replica"}', value: 1}
