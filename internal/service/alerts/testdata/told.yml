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

  - name: the replicas stream and none is synchronous, or all are lost, until one is back
    interval: 1m
    input_series:
      - {series: 'pgrun_synchronous_mode{cluster="a", instance="db1"}', values: '1x30'}
      - {series: 'pg_server_in_recovery{cluster="a", instance="db1"}', values: '0x30'}
      - {series: 'pg_replication_lag_bytes{cluster="a", instance="db1", member="db2", state="streaming", sync_state="async"}', values: '0x30'}
      - {series: 'pgrun_synchronous_mode{cluster="b", instance="db1"}', values: '1x30'}
      - {series: 'pg_server_in_recovery{cluster="b", instance="db1"}', values: '0x30'}
      - {series: 'pg_replication_lag_bytes{cluster="b", instance="db1", member="db2", state="streaming", sync_state="quorum"}', values: '_x10 0x20'}
    promql_expr_test:
      - {eval_time: 4m, expr: 'count(ALERTS{alertname="NoSynchronousStandby", alertstate="firing"})'}
      - eval_time: 6m
        expr: count by (alertname, cluster) (ALERTS{alertname="NoSynchronousStandby", alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="NoSynchronousStandby", cluster="a"}', value: 1}
          - {labels: '{alertname="NoSynchronousStandby", cluster="b"}', value: 1}
      - eval_time: 12m
        expr: count by (cluster) (ALERTS{alertname="NoSynchronousStandby"})
        exp_samples: [{labels: '{cluster="a"}', value: 1}]

  - name: no standby is missed where the mode is off, in a pause, without a leader, or for three minutes after a switchover
    interval: 1m
    input_series:
      - {series: 'pgrun_synchronous_mode{cluster="off", instance="db1"}', values: '0x30'}
      - {series: 'pg_server_in_recovery{cluster="off", instance="db1"}', values: '0x30'}
      - {series: 'pgrun_synchronous_mode{cluster="paused", instance="db1"}', values: '1x30'}
      - {series: 'pg_server_in_recovery{cluster="paused", instance="db1"}', values: '0x30'}
      - {series: 'patroni_is_paused{cluster="paused", instance="db1"}', values: '1x30'}
      - {series: 'pgrun_synchronous_mode{cluster="leaderless", instance="db1"}', values: '1x30'}
      - {series: 'pg_server_in_recovery{cluster="leaderless", instance="db1"}', values: '1x30'}
      - {series: 'pgrun_synchronous_mode{cluster="switched", instance="db1"}', values: '1x30'}
      - {series: 'pg_server_in_recovery{cluster="switched", instance="db1"}', values: '0x5 1x25'}
      - {series: 'pg_server_in_recovery{cluster="switched", instance="db2"}', values: '1x5 0x25'}
      - {series: 'pg_replication_lag_bytes{cluster="switched", instance="db1", member="db2", state="streaming", sync_state="sync"}', values: '0x5 stale'}
      - {series: 'pg_replication_lag_bytes{cluster="switched", instance="db2", member="db1", state="streaming", sync_state="sync"}', values: '_x9 0x21'}
    promql_expr_test:
      - {eval_time: 25m, expr: 'count(count_over_time(ALERTS{alertname="NoSynchronousStandby", alertstate="firing"}[25m]))'}

  - name: db3 is delayed and runs out of WAL after 15 minutes, db2 is not delayed
    interval: 1m
    input_series:
      - {series: 'pgrun_replay_delay_seconds{cluster="a", instance="db3", member="db3"}', values: '3600x30'}
      - {series: 'pg_replication_lag_bytes{cluster="a", instance="db1", member="db2", state="streaming"}', values: '1000000000x30'}
      - {series: 'pg_replication_lag_bytes{cluster="a", instance="db1", member="db3", state="streaming"}', values: '1000000000x30'}
      - {series: 'pg_recovery_streaming{cluster="a", instance="db3"}', values: '0x30'}
      - {series: 'pg_delay_replaying{cluster="a", instance="db3"}', values: '1x15 0x15'}
      - {series: 'pg_up{cluster="a", instance="db3"}', values: '0x30'}
      - {series: 'patroni_postgres_running{cluster="a", instance="db3"}', values: '1x15 0x15'}
    promql_expr_test:
      - eval_time: 10m
        expr: count by (alertname, member) (ALERTS{alertname=~"Replica.*|PostgresDown"})
        exp_samples: [{labels: '{alertname="ReplicationLag", member="db2"}', value: 1}]
      - eval_time: 25m
        expr: count by (alertname) (ALERTS{alertname=~"Replica.*|PostgresDown", instance="db3", alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="ReplicaNotStreaming"}', value: 1}
          - {labels: '{alertname="PostgresDown"}', value: 1}

  - name: two standby clusters have no writer; a streams from an idle source, and b has lost its source
    interval: 1m
    input_series:
      - {series: 'patroni_standby_leader{cluster="a", instance="db1"}', values: '1x30'}
      - {series: 'patroni_postgres_streaming{cluster="a", instance="db1"}', values: '1x30'}
      - {series: 'patroni_xlog_replayed_timestamp{cluster="a", instance="db1"}', values: '1x30'}
      - {series: 'haproxy_backend_active_servers{cluster="a", instance="lb1", proxy="writes"}', values: '0x30'}
      - {series: 'patroni_standby_leader{cluster="b", instance="db4"}', values: '1x30'}
      - {series: 'patroni_postgres_streaming{cluster="b", instance="db4"}', values: '0x30'}
      - {series: 'patroni_xlog_replayed_timestamp{cluster="b", instance="db4"}', values: '1x30'}
      - {series: 'pg_recovery_streaming{cluster="b", instance="db4"}', values: '0x30'}
    promql_expr_test:
      - eval_time: 10m
        expr: count by (alertname, cluster) (ALERTS{alertstate="firing", cluster=~"a|b"})
        exp_samples:
          - {labels: '{alertname="StandbyClusterBehind", cluster="b"}', value: 1}
