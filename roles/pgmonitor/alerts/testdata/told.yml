# Alerts that depend on what pgrun tells in files of metrics. promtool runs this on the monitor host.
rule_files: [/etc/prometheus/pgrun/alerts.yml]
evaluation_interval: 15s
tests:
  - name: lb1 has no package for PgBouncer's exporter and loses its own, lb2 has got one that does not answer
    interval: 1m
    input_series:
      - {series: 'up{cluster="a", instance="lb1", job="pgbouncer"}', values: '0x30'}
      - {series: 'up{cluster="a", instance="lb1", job="node"}', values: '1x10 0x20'}
      - {series: 'pgrun_exporter_missing{cluster="a", instance="lb1", job="node", exporter="pgbouncer"}', values: '1x10 stale'}
      - {series: 'up{cluster="a", instance="lb2", job="pgbouncer"}', values: '0x30'}
      - {series: 'pgrun_exporter_missing{cluster="a", instance="lb2", job="node", exporter="pgbouncer"}', values: '1x10 0x20'}
    promql_expr_test:
      - {eval_time: 9m, expr: 'count(ALERTS{alertname="NoMetrics"})'}
      - eval_time: 25m
        expr: count by (instance, job) (ALERTS{alertname="NoMetrics", alertstate="firing"})
        exp_samples:
          - {labels: '{instance="lb1", job="node"}', value: 1}
          - {labels: '{instance="lb2", job="pgbouncer"}', value: 1}
