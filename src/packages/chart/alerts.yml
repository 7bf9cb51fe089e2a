# Alerting rules for Prometheus. Each looks at the series of one node, so one file serves any number of clusters.
groups:
  - name: ottla
    rules:
      - alert: OttlaPartitionsUnavailable
        expr: >-
          kafka_controller_kafkacontroller_offlinepartitionscount > 0
          or kafka_server_replicamanager_underminisrpartitioncount > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions have no leader, or too few replicas in sync for acks=all"
          description: Start the brokers that are down. kafka-topics --describe --under-min-isr-partitions lists the partitions.

      - alert: OttlaLogDirectoryOffline
        expr: kafka_log_logmanager_offlinelogdirectorycount > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} log directories of {{ $labels.instance }} are offline"
          description: >-
            Their replicas are offline too, and partitions without another in-sync replica are unavailable. ottla doctor names the
            directories, and the node's log has the cause. Repair or mount the disk, or fix its permissions, and restart the node.

      # The replicas of an offline log directory are covered by the alert above.
      - alert: OttlaReplicasOffline
        expr: kafka_server_replicamanager_offlinereplicacount > 0 unless kafka_log_logmanager_offlinelogdirectorycount > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} replicas on {{ $labels.instance }} are offline"
          description: >-
            Partitions without another in-sync replica are unavailable. ottla doctor names the partitions, and the node's log has the
            cause. Fix it, and restart the node. A log that could not be opened for lack of disk space, memory or file descriptors
            needs no restart.

      - alert: OttlaNoActiveController
        expr: kafka_server_raft_metrics_current_leader < 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows no active controller"
          description: No leader can be elected and no topic created. A majority of the controllers must run and reach each other.

      - alert: OttlaNodeMakesNoProgress
        expr: ottla_disk_hung > 0 or ottla_sends_clients_on > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has a disk that hangs, or cannot hear who leads"
          description: Other replicas lead where there are any. /ready on that node says why. It returns by itself when the cause is gone.

      - alert: OttlaLeaderUnreachable
        expr: increase(ottla_leader_handovers_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has handed partitions over, because their followers did not reach it"
          description: Check the way from the other brokers to its inter-broker listener. Then run kafka-leader-election --election-type preferred.

      - alert: OttlaUnderReplicatedPartitions
        expr: kafka_server_replicamanager_underreplicatedpartitions > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions that {{ $labels.instance }} leads have a replica out of sync"
          description: A broker is down or behind. kafka-topics --describe --under-replicated-partitions shows which.

      - alert: OttlaReplicaDamaged
        expr: ottla_damaged_replicas > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} replicas on {{ $labels.instance }} have lost offsets, and are not repaired"
          description: Start the brokers that are down, for one may have the records. The node's log names the partitions and offsets.

      # A node meets both right after its start, before Prometheus has seen the counters at 0.
      - alert: OttlaCommittedRecordsAtRisk
        expr: >-
          increase(ottla_truncations_refused_total[1h]) + increase(ottla_truncations_set_aside_total[1h]) > 0
          or (ottla_truncations_refused_total + ottla_truncations_set_aside_total > 0 and time() - process_start_time_seconds < 3600)
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has committed records that the leader lacks"
          description: It has refused to delete them, or has set them aside after an unclean election. Its log names the partitions and files.

      - alert: OttlaDiskSpaceLow
        expr: ottla_log_dir_usable_bytes / ottla_log_dir_total_bytes < 0.15
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Less than 15 % of {{ $labels.path }} on {{ $labels.instance }} is free"
          description: A full disk refuses writes. Enlarge it, lower retention.ms or retention.bytes, or move partitions.

      # The three alerts below need the series of topics and groups.
      - alert: OttlaMetricsHidden
        expr: ottla_metrics_hidden_series > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} hides {{ $value }} series of topics and groups from Prometheus"
          description: >-
            Alerts about stuck groups, hanging transactions and lagging uploads cannot fire for them. Give Prometheus the token of
            OTTLA_METRICS_TOKEN_FILE (metrics.secretName in the Helm chart), or a user with DESCRIBE on all topics and groups.

      # With remote.copy.lag.ms or remote.copy.lag.bytes some lag is normal, so it has to grow, or uploads have to fail.
      - alert: OttlaRemoteCopyLagging
        expr: >-
          min_over_time(kafka_server_brokertopicmetrics_remotecopylagbytes{topic!=""}[30m]) > 0
          and (
            kafka_server_brokertopicmetrics_remotecopylagbytes > kafka_server_brokertopicmetrics_remotecopylagbytes offset 30m
            or increase(kafka_server_brokertopicmetrics_remotecopyerrors_total[10m]) > 0
          )
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} falls behind with uploading {{ $labels.topic }} to the remote storage"
          description: Segments stay on its disks until they are copied. Its log says why uploads fail; otherwise the link or a rate limit is too slow.

      # A consumer that has read all records keeps a lag where transaction markers or aborted records end the partition.
      - alert: OttlaConsumerGroupStuck
        expr: >-
          count without (partition) (
            kafka_consumergroup_lag > 1
            and kafka_consumergroup_lag offset 10m > 1
            and kafka_consumergroup_current_offset == kafka_consumergroup_current_offset offset 10m
            unless ottla_consumergroup_lag_seconds == 0
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.consumergroup }} has lag and makes no progress in {{ $value }} partitions of {{ $labels.topic }}"
          description: Its consumers are down, or fail on a record. If nobody needs the group any more, delete it.

      # The lag rises between commits, so this compares its lowest values. It must grow in offsets too, because the age
      # also rises while a group works off a burst. The sums leave out the node, because a coordinator can move.
      - alert: OttlaConsumerGroupFallingBehind
        expr: >-
          min_over_time((max without (partition, instance, pod) (ottla_consumergroup_lag_seconds))[5m:1m]) > 300
          and min_over_time((max without (partition, instance, pod) (ottla_consumergroup_lag_seconds))[5m:1m])
            > min_over_time((max without (partition, instance, pod) (ottla_consumergroup_lag_seconds))[5m:1m] offset 10m) + 30
          and min_over_time((sum without (partition, instance, pod) (kafka_consumergroup_lag))[5m:1m])
            > min_over_time((sum without (partition, instance, pod) (kafka_consumergroup_lag))[5m:1m] offset 10m)
          and sum without (partition, instance, pod) (changes(kafka_consumergroup_current_offset[10m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.consumergroup }} is {{ $value | humanizeDuration }} behind in {{ $labels.topic }}, and falls further behind"
          description: Its consumers are slower than the producers. Speed them up, or add consumers and partitions.

      # The coordinator aborts a transaction after transaction.max.timeout.ms at the latest, by default 15 minutes.
      - alert: OttlaHangingTransaction
        expr: ottla_partition_open_transaction_offset == ottla_partition_open_transaction_offset offset 20m
        labels: {severity: warning}
        annotations:
          summary: "A transaction has been open in {{ $labels.topic }}-{{ $labels.partition }} for 20 minutes"
          description: Consumers with read_committed wait there. kafka-transactions find-hanging lists it, and abort ends it.
