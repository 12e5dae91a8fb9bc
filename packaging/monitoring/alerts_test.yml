# Tests for "promtool test rules". TestPrometheus in internal/app/metrics runs them.
rule_files: [alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'gregor_build_info{job="shop",instance="a:9464"}', values: 1x30}
      - {series: 'gregor_cluster_nodes{job="shop",instance="a:9464"}', values: 1x10 2x20}
      - {series: 'gregor_consumer_group_lag_seconds{job="shop",group="falls behind",topic="t"}', values: 0+60x30}
      - {series: 'gregor_consumer_group_lag_seconds{job="shop",group="catches up",topic="t"}', values: 9000-60x30}
    alert_rule_test:
      - {eval_time: 10m, alertname: GregorConsumerBehind}
      - eval_time: 20m
        alertname: GregorConsumerBehind
        exp_alerts:
          - exp_labels: {job: shop, group: falls behind, severity: warning}
            exp_annotations:
              summary: falls behind is 20m 0s behind and falling further.
              console: http://a:9464/consumers/falls%20behind
      - {eval_time: 10m, alertname: GregorNodeDown}
      - eval_time: 20m
        alertname: GregorNodeDown
        exp_alerts:
          - exp_labels: {job: shop, severity: warning}
            exp_annotations: {summary: Only 1 nodes answer., console: "http://a:9464/nodes"}
  - interval: 1m
    input_series:
      - {series: 'gregor_build_info{job="shop",instance="a:9464"}', values: 1x30}
      - {series: 'gregor_backup_running{job="shop",instance="a:9464"}', values: 1x30}
      - {series: 'gregor_backup_interval_seconds{job="shop",instance="a:9464"}', values: 600x30}
      - {series: 'gregor_backup_age_seconds{job="shop",instance="a:9464"}', values: 0+60x30}
    alert_rule_test:
      - {eval_time: 10m, alertname: GregorBackupBehind}
      - eval_time: 20m
        alertname: GregorBackupBehind
        exp_alerts:
          - exp_labels: {job: shop, severity: warning}
            exp_annotations:
              summary: The backup is behind, so recent records cannot be restored.
              console: http://a:9464/
  - interval: 1m
    input_series:
      - {series: 'gregor_build_info{job="shop",instance="a:9464"}', values: 1x30}
      - {series: 'gregor_link_lag_offsets{job="shop",link="slow"}', values: 0+100x30}
      - {series: 'gregor_link_lag_offsets{job="shop",link="new"}', values: 9000-100x30}
    alert_rule_test:
      - eval_time: 30m
        alertname: GregorLinkBehind
        exp_alerts:
          - exp_labels: {job: shop, link: slow, severity: warning}
            exp_annotations:
              summary: The link slow is behind and falling further.
              console: http://a:9464/links/slow
  - interval: 1m
    input_series:
      - {series: 'gregor_build_info{job="shop",instance="a:9464"}', values: 1x70}
      - {series: 'gregor_cluster_stalled_partitions{job="shop",reason="repair"}', values: 3x70}
      - {series: 'gregor_cluster_stalled_partitions{job="shop",reason="drain"}', values: 0x70}
      - {series: 'gregor_problems{job="shop",kind="voters_in_one_rack"}', values: 1x70}
      - {series: 'gregor_problems{job="shop",kind="one_replica"}', values: 1x70}
    alert_rule_test:
      - eval_time: 20m
        alertname: GregorMovesStalled
        exp_alerts:
          - exp_labels: {job: shop, reason: repair, severity: warning}
            exp_annotations:
              summary: Replicas that should leave a node cannot move (repair).
              console: http://a:9464/
      - eval_time: 65m
        alertname: GregorRackAtRisk
        exp_alerts:
          - exp_labels: {job: shop, kind: voters_in_one_rack, severity: warning}
            exp_annotations:
              summary: The loss of one rack would stop clients.
              console: http://a:9464/
  - interval: 1m
    input_series:
      - {series: 'gregor_faulty_replicas{job="shop",instance="damaged:9464",kind="flawed"}', values: 1x20}
      - {series: 'gregor_faulty_replicas{job="shop",instance="repaired:9464",kind="flawed"}', values: 1x5 0x15}
    alert_rule_test:
      - eval_time: 15m
        alertname: GregorReplicaFaulty
        exp_alerts:
          - exp_labels: {severity: critical, job: shop, instance: "damaged:9464"}
            exp_annotations:
              summary: "Replicas on damaged:9464 are offline or have lost records."
              console: "http://damaged:9464/"
