# Alert rules for Prometheus. They assume one cluster, with every broker and controller scraped as the job `kafka`.
# docs/run/monitoring.md says what to do about each.
groups:
  - name: corelog
    rules:
      - alert: NodeDown
        expr: up{job="kafka"} == 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} does not respond to scrapes"}
      - alert: NoActiveController
        expr: sum(kafka_controller_kafkacontroller_activecontrollercount) != 1
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "The cluster has {{ $value }} active controllers"}
      - alert: OfflinePartitions
        expr: kafka_controller_kafkacontroller_offlinepartitionscount > 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $value }} partitions have no leader"}
      - alert: UnderMinIsr
        expr: kafka_server_replicamanager_underminisrpartitioncount > 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $value }} partitions of {{ $labels.instance }} are below min.insync.replicas"}
      - alert: UnderReplicated
        expr: kafka_server_replicamanager_underreplicatedpartitions > 0
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "{{ $value }} partitions of {{ $labels.instance }} are under-replicated"}
      - alert: OfflineLogDirectory
        expr: kafka_log_logmanager_offlinelogdirectorycount > 0
        labels: {severity: critical}
        annotations: {summary: "A log directory of {{ $labels.instance }} is offline"}
      - alert: WritesRejected
        expr: sum by (instance) (rate(corelog_server_bounds_drops_total{what="write"}[5m])) > 0
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} rejects writes for lack of disk space, file descriptors or memory"}
      - alert: LogDirectoryStuck
        expr: corelog_server_watchdog_logdirectorystuck > 0
        labels: {severity: critical}
        annotations: {summary: "A disk of {{ $labels.instance }} does not respond"}
      - alert: ShardStuck
        expr: corelog_server_watchdog_shardstuck > 0
        labels: {severity: critical}
        annotations: {summary: "Shard {{ $labels.shard }} of {{ $labels.instance }} is stuck"}
      - alert: CorruptLog
        expr: corelog_log_log_damagedranges > 0
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} has records that cannot be read"}
      - alert: DiskCorruption
        expr: increase(corelog_log_scrubber_corruptranges_total[15m]) > 0
        labels: {severity: warning}
        annotations: {summary: "Scrubbing has found corrupt batches on a disk of {{ $labels.instance }}"}
      - alert: ScrubFailing
        expr: increase(corelog_log_scrubber_errors_total[15m]) > 0
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} cannot read a segment to scrub it"}
      - alert: HangingTransaction
        expr: kafka_server_replicamanager_partitionswithlatetransactionscount > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $value }} partitions of {{ $labels.instance }} have a transaction that is open for too long"}
      - alert: ShardSaturated
        expr: corelog_shards_core_idle_percent < 0.1
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "Core {{ $labels.core }} of {{ $labels.instance }} is over 90 % busy"}
      # The budget is a p99.9 of corelog.slow.request.ms, so 0.1 % of Produces may be late. 0.005 is five times that.
      # The hour keeps a short spike from firing the alert, and the five minutes end it soon after the cause.
      - alert: LatencyBudgetBurning
        expr: >-
          sum(rate(corelog_late_produces_total[1h])) / sum(rate(corelog_produces_total[1h])) > 0.005
          and sum(rate(corelog_late_produces_total[5m])) / sum(rate(corelog_produces_total[5m])) > 0.005
          and sum(increase(corelog_late_produces_total[1h])) > 10
        labels: {severity: warning}
        annotations: {summary: "{{ $value | humanizePercentage }} of the last hour's Produces were late"}
      - alert: FileDescriptorsLow
        expr: process_open_fds{job="kafka"} / process_max_fds > 0.8
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} uses over 80 % of its file descriptors"}
      - alert: QueueFull
        expr: sum by (instance, what) (rate(corelog_server_bounds_drops_total{reason=~"queue-full|backlog"}[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "A full queue of {{ $labels.instance }} rejects work of the kind {{ $labels.what }}"}
      - alert: BalancerStalled
        expr: corelog_server_balancer_stalled > 0
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "The automatic balancer on {{ $labels.instance }} is stalled"}
      - alert: LoginsFailing
        expr: sum by (instance) (increase(kafka_server_socket_server_metrics_failed_authentication_total[5m])) > 10
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} keeps rejecting SASL logins"}
      - alert: CertificateExpiring
        expr: corelog_network_tls_certificate_expiry_days < 14
        labels: {severity: warning}
        annotations: {summary: "The certificate of listener {{ $labels.listener }} on {{ $labels.instance }} expires within 14 days"}
      - alert: CrlExpiring
        expr: corelog_network_tls_crl_expiry_days < 1
        labels: {severity: warning}
        annotations: {summary: "A CRL of listener {{ $labels.listener }} on {{ $labels.instance }} expires within a day"}
      - alert: RemoteStoreFailing
        expr: sum by (instance) (rate(corelog_remote_store_errors_total[5m])) > 0.1 * sum by (instance) (rate(corelog_remote_store_requests_total[5m]))
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "Over 10 % of the requests of {{ $labels.instance }} to remote storage fail"}
      - alert: RemoteObjectBad
        expr: increase(corelog_remote_store_bad_objects_total[15m]) > 0
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} has found a missing or corrupt object in remote storage"}
