# Like alerts_test.yml, for outages that last days. The rules are evaluated only once an hour.
rule_files: [alerts.yml]
evaluation_interval: 1h
tests:
  - name: the targets stay, and fail
    interval: 1h
    input_series:
      - {series: 'gregor_build_info{job="shop",instance="a:9464"}', values: 1x2 _x300 1x2}
      - {series: 'up{job="shop",instance="a:9464"}', values: 1x2 0x299 1x2}
      - {series: 'up{job="not gregor",instance="b:9100"}', values: 0x310}
    alert_rule_test:
      - {eval_time: 2h, alertname: GregorClusterDown}
      - eval_time: 5h
        alertname: GregorClusterDown
        exp_alerts: &down
          - exp_labels: {job: shop, severity: critical}
            exp_annotations: {summary: No node answers.}
      - {eval_time: 300h, alertname: GregorClusterDown, exp_alerts: *down}
      - {eval_time: 304h, alertname: GregorClusterDown}
  - name: the targets vanish, as those of deleted pods or of a retired cluster do
    interval: 1h
    input_series:
      - {series: 'gregor_build_info{job="shop",instance="a:9464"}', values: 1x2}
      - {series: 'up{job="shop",instance="a:9464"}', values: 1x2}
    alert_rule_test:
      - {eval_time: 5h, alertname: GregorClusterDown, exp_alerts: *down}
      - {eval_time: 6d, alertname: GregorClusterDown, exp_alerts: *down}
      - {eval_time: 8d, alertname: GregorClusterDown}
