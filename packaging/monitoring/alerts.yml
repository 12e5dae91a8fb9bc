# Alert rules for Prometheus. They expect one job for each cluster, scraped with the parameter names=cluster.
# See docs/operate/monitoring.md. The annotation "console" links to the page that says why an alert fires, and what
# helps. Replace http with https for a secure cluster.
groups:
  - name: gregor
    rules:
      - alert: GregorNoController
        expr: >-
          sum by (job) (gregor_active_controller) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The cluster has no controller. Start the nodes that are down."
          console: >-
            http://{{ printf "gregor_build_info{job=%q}" $labels.job | query | first | label "instance"
            }}/
      - alert: GregorPartitionOffline
        expr: >-
          max by (job) (gregor_cluster_offline_partitions) > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions have no leader, and can be neither read nor written."
          console: >-
            http://{{ printf "gregor_build_info{job=%q}" $labels.job | query | first | label "instance"
            }}/
      - alert: GregorWritesRefused
        expr: >-
          max by (job) (gregor_cluster_under_min_isr_partitions) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions have too few replicas in sync for writes with acks=all."
          console: >-
            http://{{ printf "gregor_build_info{job=%q}" $labels.job | query | first | label "instance"
            }}/
      - alert: GregorNodeDown
        expr: >-
          count by (job) (gregor_build_info) < max by (job) (gregor_cluster_nodes)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Only {{ $value }} nodes answer."
          console: >-
            http://{{ printf "gregor_build_info{job=%q}" $labels.job | query | first | label "instance"
            }}/nodes
      # This alert keeps itself firing while the job has targets. Without targets, it fires for a week.
      - alert: GregorClusterDown
        expr: >-
          (count by (job) (last_over_time(gregor_build_info[7d]))
          or count by (job) (last_over_time(ALERTS{alertname="GregorClusterDown"}[7d])) and count by (job) (up))
          unless count by (job) (gregor_build_info)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No node answers."
      - alert: GregorUnderReplicated
        expr: >-
          sum by (job) (gregor_under_replicated_partitions) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions have a replica that is out of sync."
          console: >-
            http://{{ printf "gregor_build_info{job=%q}" $labels.job | query | first | label "instance"
            }}/nodes
      - alert: GregorDiskFull
        expr: >-
          predict_linear(gregor_disk_free_bytes[6h], 2 * 86400) < 0
          and gregor_disk_free_bytes / gregor_disk_size_bytes < 0.3
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The disk for {{ $labels.directory }} on {{ $labels.instance }} will be full within two days."
          console: "http://{{ $labels.instance }}/nodes"
      - alert: GregorConsumerBehind
        expr: >-
          max by (job, group) (gregor_consumer_group_lag_seconds) > 300
          and max by (job, group) (deriv(gregor_consumer_group_lag_seconds[10m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.group }} is {{ $value | humanizeDuration }} behind and falling further."
          console: >-
            http://{{ printf "gregor_build_info{job=%q}" $labels.job | query | first | label "instance"
            }}/consumers/{{ $labels.group | urlquery | reReplaceAll "[+]" "%20" }}
      - alert: GregorConnectorFailed
        expr: >-
          sum by (job, connector) (gregor_connector_tasks{state="failed"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.connector }} has a failed task."
          console: >-
            http://{{ printf "gregor_build_info{job=%q}" $labels.job | query | first | label "instance"
            }}/connectors/{{ $labels.connector | urlquery | reReplaceAll "[+]" "%20" }}
      - alert: GregorConnectorCritical
        expr: max by (job, connector) (gregor_connector_critical_tasks) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.connector }} has a stopped table, or loses data. Run gregor connector status."
          console: >-
            http://{{ printf "gregor_build_info{job=%q}" $labels.job | query | first | label "instance"
            }}/connectors/{{ $labels.connector | urlquery | reReplaceAll "[+]" "%20" }}
      - alert: GregorCopyMayBeWrong
        expr: max by (job, connector) (gregor_connector_mismatched_tables) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Tables of {{ $labels.connector }} may differ from their copies. Run gregor connector verify."
          console: >-
            http://{{ printf "gregor_build_info{job=%q}" $labels.job | query | first | label "instance"
            }}/connectors/{{ $labels.connector | urlquery | reReplaceAll "[+]" "%20" }}
      - alert: GregorSlowDisk
        expr: >-
          histogram_quantile(0.99, sum by (job, instance, le) (rate(gregor_flush_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Flushes on {{ $labels.instance }} take {{ $value | humanizeDuration }}. Check its disk."
          console: "http://{{ $labels.instance }}/nodes"
      - alert: GregorDiskHung
        expr: gregor_log_dir_hung > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The disk for {{ $labels.directory }} on {{ $labels.instance }} hangs."
          console: "http://{{ $labels.instance }}/nodes"
      - alert: GregorReplicaFaulty
        expr: sum by (job, instance) (gregor_faulty_replicas) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "Replicas on {{ $labels.instance }} are offline or have lost records."
          console: "http://{{ $labels.instance }}/"
      - alert: GregorCertificateExpires
        expr: >-
          min by (job, instance) (gregor_certificate_expiry_timestamp_seconds) - time() < 7 * 86400
        for: 0m
        labels: {severity: warning}
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires within a week."
          console: "http://{{ $labels.instance }}/nodes"
      - alert: GregorBucketFailing
        expr: >-
          gregor_bucket_failing == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use its bucket."
          console: "http://{{ $labels.instance }}/"
      - alert: GregorUploadBehind
        expr: >-
          gregor_upload_lag_seconds > 600 unless gregor_bucket_failing == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Uploads on {{ $labels.instance }} have been waiting for {{ $value | humanizeDuration }}."
          console: "http://{{ $labels.instance }}/"
      - alert: GregorObjectDamaged
        expr: >-
          gregor_bucket_damaged_objects > 0
        for: 0m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has found missing or damaged objects in the bucket. Consumers stop there."
          console: "http://{{ $labels.instance }}/"
      - alert: GregorBackupBehind
        expr: >-
          max by (job) (gregor_backup_running) == 1
          unless min by (job) (gregor_backup_age_seconds - gregor_backup_interval_seconds) < 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The backup is behind, so recent records cannot be restored."
          console: >-
            http://{{ printf "gregor_build_info{job=%q}" $labels.job | query | first | label "instance"
            }}/
      - alert: GregorErasureStuck
        expr: max by (job) (gregor_erasure_age_seconds) > 600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "An erasure is not done, so a disk or the bucket may still have the key's records."
          console: >-
            http://{{ printf "gregor_build_info{job=%q}" $labels.job | query | first | label "instance"
            }}/
      - alert: GregorLinkSourceUnreachable
        expr: max by (job, link) (gregor_link_failing) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The link {{ $labels.link }} cannot reach its source."
          console: >-
            http://{{ printf "gregor_build_info{job=%q}" $labels.job | query | first | label "instance"
            }}/links/{{ $labels.link }}
      - alert: GregorLinkTopicStopped
        expr: max by (job, link) (gregor_link_topics{state=~"failed|unlinked"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The link {{ $labels.link }} does not copy all its topics."
          console: >-
            http://{{ printf "gregor_build_info{job=%q}" $labels.job | query | first | label "instance"
            }}/links/{{ $labels.link }}
      - alert: GregorLinkAtRisk
        expr: max by (job, link) (gregor_link_topics_at_risk) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The link {{ $labels.link }} may soon miss deletions in a compacted topic."
          console: >-
            http://{{ printf "gregor_build_info{job=%q}" $labels.job | query | first | label "instance"
            }}/links/{{ $labels.link }}
      - alert: GregorLinkSourceWritten
        expr: max by (job, link) (gregor_link_topics_left_behind) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The link {{ $labels.link }} has ended, and the old cluster has writes that were not copied."
          console: >-
            http://{{ printf "gregor_build_info{job=%q}" $labels.job | query | first | label "instance"
            }}/links/{{ $labels.link }}
      - alert: GregorLinkBehind
        expr: >-
          max by (job, link) (min_over_time(gregor_link_lag_offsets[5m]))
          > max by (job, link) (max_over_time(gregor_link_lag_offsets[5m] offset 10m))
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The link {{ $labels.link }} is behind and falling further."
          console: >-
            http://{{ printf "gregor_build_info{job=%q}" $labels.job | query | first | label "instance"
            }}/links/{{ $labels.link }}
      - alert: GregorMovesStalled
        expr: max by (job, reason) (gregor_cluster_stalled_partitions) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Replicas that should leave a node cannot move ({{ $labels.reason }})."
          console: >-
            http://{{ printf "gregor_build_info{job=%q}" $labels.job | query | first | label "instance"
            }}/
      - alert: GregorRackAtRisk
        expr: max by (job, kind) (gregor_problems{kind=~"voters_in_one_rack|replicas_in_one_rack"}) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The loss of one rack would stop clients."
          console: >-
            http://{{ printf "gregor_build_info{job=%q}" $labels.job | query | first | label "instance"
            }}/
