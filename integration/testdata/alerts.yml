# What each alert needs to fire, and that it does not before. promtool runs this on the monitor host.
rule_files: [/etc/prometheus/pgrun/alerts.yml]
evaluation_interval: 15s
tests:
  - name: a switchover, in which both members say for a moment that they lead, and the old leader is away for a minute
    interval: 15s
    input_series:
      - {series: 'up{cluster="orders", job="patroni", instance="db1"}', values: '1x40'}
      - {series: 'up{cluster="orders", job="patroni", instance="db2"}', values: '1x40'}
      - {series: 'patroni_primary{cluster="orders", job="patroni", instance="db1"}', values: '1x10 0x30'}
      - {series: 'patroni_primary{cluster="orders", job="patroni", instance="db2"}', values: '0x8 1x32'}
      - {series: 'pg_up{cluster="orders", instance="db1"}', values: '1x10 0x4 1x26'}
      - {series: 'haproxy_backend_active_servers{cluster="orders", instance="lb1", proxy="writes"}', values: '1x10 0 0 1x28'}
      - {series: 'pg_recovery_streaming{cluster="orders", instance="db1"}', values: '_x14 0x4 1x22'}
    promql_expr_test:
      - {eval_time: 3m, expr: 'count(ALERTS{alertname!="AddressLost", alertstate="firing"})'}
      - {eval_time: 4m, expr: 'count(ALERTS{alertname!="AddressLost", alertstate="firing"})'}
      - {eval_time: 10m, expr: 'count(ALERTS{alertname!="AddressLost"})'}

  - name: no leader, then two
    interval: 15s
    input_series:
      - {series: 'up{cluster="orders", job="patroni", instance="db1"}', values: '1x80'}
      - {series: 'up{cluster="orders", job="patroni", instance="db2"}', values: '1x80'}
      - {series: 'patroni_primary{cluster="orders", job="patroni", instance="db1"}', values: '0x40 1x40'}
      - {series: 'patroni_primary{cluster="orders", job="patroni", instance="db2"}', values: '0x40 1x40'}
    promql_expr_test:
      - {eval_time: 45s, expr: 'count(ALERTS{alertname!="AddressLost", alertstate="firing"})'}
      - {eval_time: 2m, expr: 'count by (alertname) (ALERTS{alertname!="AddressLost", alertstate="firing"})', exp_samples: [{labels: '{alertname="NoLeader"}', value: 1}]}
      - {eval_time: 15m, expr: 'count by (alertname) (ALERTS{alertname!="AddressLost", alertstate="firing"})', exp_samples: [{labels: '{alertname="TwoLeaders"}', value: 1}]}

  - name: Patroni hangs on the leader, another takes over, and the old server goes on
    interval: 15s
    input_series:
      - {series: 'up{cluster="orders", job="patroni", instance="db1"}', values: '0x20'}
      - {series: 'up{cluster="orders", job="postgres", instance="db1"}', values: '1x20'}
      - {series: 'up{cluster="orders", job="patroni", instance="db2"}', values: '1x20'}
      - {series: 'patroni_primary{cluster="orders", job="patroni", instance="db2"}', values: '1x20'}
      - {series: 'pg_server_in_recovery{cluster="orders", instance="db1"}', values: '0x20'}
      - {series: 'pg_server_in_recovery{cluster="orders", instance="db2"}', values: '0x20'}
      - {series: 'pg_server_in_recovery{cluster="orders", instance="db3"}', values: '1x20'}
    promql_expr_test:
      - {eval_time: 90s, expr: 'count by (alertname) (ALERTS{alertname!="AddressLost", alertstate="firing"})', exp_samples: [{labels: '{alertname="TwoLeaders"}', value: 1}]}

  - name: a replica that replays nothing keeps WAL in the slots that Patroni has there for the other members
    interval: 1m
    input_series:
      - {series: 'patroni_replica{cluster="orders", instance="db1"}', values: '1x30'}
      - {series: 'patroni_replica{cluster="orders", instance="db2"}', values: '0x30'}
      - {series: 'pg_slot_retained_bytes{cluster="orders", instance="db1", slot_name="db2"}', values: '6x30'}
      - {series: 'pg_slot_limit_bytes{cluster="orders", instance="db1", slot_name="db2"}', values: '10x30'}
      - {series: 'pg_slot_lost{cluster="orders", instance="db1", slot_name="db3"}', values: '1x30'}
      - {series: 'pg_slot_retained_bytes{cluster="orders", instance="db2", slot_name="db3"}', values: '6x30'}
      - {series: 'pg_slot_limit_bytes{cluster="orders", instance="db2", slot_name="db3"}', values: '10x30'}
    promql_expr_test:
      - {eval_time: 20m, expr: 'count by (alertname, instance) (ALERTS{alertname!="AddressLost"})', exp_samples: [{labels: '{alertname="SlotRetainsWAL", instance="db2"}', value: 1}]}

  - name: Patroni is paused, a restart waits, etcd is lost, and the watchdog sleeps
    interval: 1m
    input_series:
      - {series: 'patroni_is_paused{cluster="a", instance="db1"}', values: '1x100'}
      - {series: 'patroni_pending_restart{cluster="a", instance="db1"}', values: '1x100'}
      - {series: 'patroni_failsafe_mode_is_active{cluster="a", instance="db1"}', values: '1x100'}
      - {series: 'patroni_master{cluster="b", instance="db4"}', values: '1x100'}
      - {series: 'node_watchdog_info{cluster="b", instance="db4", state="inactive"}', values: '1x100'}
    promql_expr_test:
      - {eval_time: 1m, expr: 'count(ALERTS{alertname!="AddressLost", alertstate="firing"})'}
      - {eval_time: 4m, expr: 'count by (alertname) (ALERTS{alertname!="AddressLost", alertstate="firing"})', exp_samples: [{labels: '{alertname="FailsafeMode"}', value: 1}]}
      - eval_time: 90m
        expr: count by (alertname, cluster) (ALERTS{alertname!="AddressLost", alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="PatroniPaused", cluster="a"}', value: 1}
          - {labels: '{alertname="RestartPending", cluster="a"}', value: 1}
          - {labels: '{alertname="FailsafeMode", cluster="a"}', value: 1}
          - {labels: '{alertname="WatchdogNotArmed", cluster="b"}', value: 1}

  - name: a server and its replicas
    interval: 1m
    input_series:
      - {series: 'pg_up{instance="db1"}', values: '0x60'}
      - {series: 'pg_recovery_streaming{instance="db2"}', values: '0x60'}
      - {series: 'pg_replication_lag_bytes{instance="db3", member="db2", state="streaming"}', values: '2e8x60'}
      - {series: 'pg_replication_lag_bytes{instance="db3", member="copy", state="backup"}', values: '2e11x60'}
      - {series: 'pg_slot_retained_bytes{instance="db3", slot_name="db2"}', values: '6x60'}
      - {series: 'pg_slot_limit_bytes{instance="db3", slot_name="db2"}', values: '10x60'}
      - {series: 'pg_slot_lost{instance="db3", slot_name="other"}', values: '1x60'}
      - {series: 'pg_connections_count{instance="db3", state="idle"}', values: '60x60'}
      - {series: 'pg_connections_count{instance="db3", state="active"}', values: '30x60'}
      - {series: 'pg_server_max_connections{instance="db3"}', values: '100x60'}
      - {series: 'pg_transactions_oldest_seconds{instance="db3"}', values: '30000x60'}
      - {series: 'pg_database_xid_age{instance="db3", datname="app"}', values: '1x60'}
      - {series: 'pg_database_multixact_age{instance="db3", datname="app"}', values: '1.2e9x60'}
      - {series: 'pg_database_checksum_failures{instance="db3", datname="app"}', values: '1x60'}
      - {series: 'pgrun_sequence_used_ratio{instance="db3", datname="app", relation="public.s"}', values: '0.9x60'}
      - {series: 'pg_archiver_failing{instance="db3"}', values: '1x60'}
      - {series: 'pg_archiver_waiting_seconds{instance="db3"}', values: '0+60x60'}
      - {series: 'pg_archiver_waiting_seconds{instance="db4"}', values: '0+60x60'}
    promql_expr_test:
      - {eval_time: 1m, expr: 'count by (alertname) (ALERTS{alertname!="AddressLost", alertstate="firing"})', exp_samples: [{labels: '{alertname="ChecksumFailures"}', value: 1}]}
      - eval_time: 50m
        expr: count by (alertname) (ALERTS{alertname!="AddressLost", alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="PostgresDown"}', value: 1}
          - {labels: '{alertname="ReplicaNotStreaming"}', value: 1}
          - {labels: '{alertname="ReplicationLag"}', value: 1}
          - {labels: '{alertname="SlotRetainsWAL"}', value: 1}
          - {labels: '{alertname="SlotLost"}', value: 1}
          - {labels: '{alertname="ConnectionsNearLimit"}', value: 1}
          - {labels: '{alertname="LongTransaction"}', value: 1}
          - {labels: '{alertname="TransactionIDsRunOut"}', value: 1}
          - {labels: '{alertname="ChecksumFailures"}', value: 1}
          - {labels: '{alertname="SequenceRunsOut"}', value: 1}
          - {labels: '{alertname="ArchiveFailing"}', value: 1}
          - {labels: '{alertname="ArchiveBehind"}', value: 1}

  - name: a run fails, and somebody runs it again after three hours
    interval: 1m
    input_series:
      - {series: 'pgrun_run_end_timestamp_seconds{instance="db1", user="ann@laptop", playbook="site.yml"}', values: '0x180 10800x60'}
      - {series: 'pgrun_run_failed{instance="db1", user="ann@laptop", playbook="site.yml"}', values: '1x180 0x60'}
    promql_expr_test:
      - {eval_time: 2h, expr: 'count(ALERTS{alertname!="AddressLost"})'}
      - {eval_time: 3h, expr: 'count by (alertname, user) (ALERTS{alertname!="AddressLost", alertstate="firing"})', exp_samples: [{labels: '{alertname="RunFailed", user="ann@laptop"}', value: 1}]}
      - {eval_time: 3h5m, expr: 'count(ALERTS{alertname!="AddressLost"})'}

  - name: a service is stopped, another is upgraded for four minutes, and Debian's postgresql never runs
    interval: 1m
    input_series:
      - {series: 'node_systemd_unit_state{instance="lb1", name="keepalived.service", state="active"}', values: '1x10 0x20'}
      - {series: 'node_systemd_unit_state{instance="lb1", name="keepalived.service", state="failed"}', values: '0x31'}
      - {series: 'node_systemd_unit_state{instance="lb1", name="pgbouncer.service", state="active"}', values: '1x5 0x3 1x21'}
      - {series: 'node_systemd_unit_state{instance="db1", name="postgresql.service", state="active"}', values: '0x31'}
      - {series: 'node_systemd_unit_state{instance="db1", name="postgresql.service", state="inactive"}', values: '1x31'}
    promql_expr_test:
      - {eval_time: 15m, expr: 'count(ALERTS{alertname!="AddressLost", alertstate="firing"})'}
      - {eval_time: 20m, expr: 'count by (alertname, name) (ALERTS{alertname!="AddressLost"})', exp_samples: [{labels: '{alertname="ServiceFailed", name="keepalived.service"}', value: 1}]}

  - name: a host is too busy to answer once in a while, and no time server sets its clock
    interval: 15s
    input_series:
      - {series: 'node_timex_maxerror_seconds{instance="lb2"}', values: '16x30 stale _x3 16x40'}
    promql_expr_test:
      - {eval_time: 14m, expr: 'count(ALERTS{alertname!="AddressLost", alertstate="firing"})'}
      - {eval_time: 16m, expr: 'count by (alertname) (ALERTS{alertname!="AddressLost", alertstate="firing"})', exp_samples: [{labels: '{alertname="ClockNotSynchronized"}', value: 1}]}

  - name: etcd, balancers and hosts
    interval: 1m
    input_series:
      - {series: 'etcd_server_has_leader{instance="db1"}', values: '0x90'}
      - {series: 'etcd_mvcc_db_total_size_in_bytes{instance="db1"}', values: '9x90'}
      - {series: 'etcd_server_quota_backend_bytes{instance="db1"}', values: '10x90'}
      - {series: 'haproxy_backend_active_servers{instance="lb1", proxy="writes"}', values: '0x90'}
      - {series: 'pgbouncer_pools_client_waiting_connections{instance="lb1", database="app", user="app"}', values: '3x90'}
      - {series: 'up{instance="db1", job="node"}', values: '0x90'}
      - {series: 'up{instance="lb1", job="node"}', values: '0x90'}
      - {series: 'up{instance="lb1", job="haproxy"}', values: '1x90'}
      - {series: 'node_systemd_unit_state{instance="lb2", name="keepalived.service", state="failed"}', values: '1x90'}
      - {series: 'node_systemd_unit_state{instance="guest1", name="pgbackrest-stock.service", state="active"}', values: '0x90'}
      - {series: 'node_textfile_scrape_error{instance="lb2"}', values: '1x90'}
      - {series: 'node_time_seconds{instance="lb2"}', values: '100+60x90'}
      - {series: 'scrape_duration_seconds{instance="lb2"}', values: '0.1x90'}
      - {series: 'node_time_seconds{instance="lb3"}', values: '4+60x90'} # it is slow
      - {series: 'scrape_duration_seconds{instance="lb3"}', values: '5x90'}
      - {series: 'node_timex_maxerror_seconds{instance="lb2"}', values: '16x90'}
      - {series: 'node_filesystem_avail_bytes{instance="lb2", mountpoint="/", fstype="ext4"}', values: '15x90'}
      - {series: 'node_filesystem_size_bytes{instance="lb2", mountpoint="/", fstype="ext4"}', values: '100x90'}
      - {series: 'node_filesystem_free_bytes{instance="lb2", mountpoint="/", fstype="ext4"}', values: '15x90'}
      - {series: 'node_filesystem_avail_bytes{instance="lb3", mountpoint="/", fstype="ext4"}', values: '5x90'}
      - {series: 'node_filesystem_size_bytes{instance="lb3", mountpoint="/", fstype="ext4"}', values: '100x90'}
      - {series: 'node_filesystem_free_bytes{instance="lb3", mountpoint="/", fstype="ext4"}', values: '5x90'}
      # Half full, with many reserved blocks: no alert.
      - {series: 'node_filesystem_size_bytes{instance="lb1", mountpoint="/", fstype="ext4"}', values: '100x90'}
      - {series: 'node_filesystem_free_bytes{instance="lb1", mountpoint="/", fstype="ext4"}', values: '90x90'}
      - {series: 'node_filesystem_avail_bytes{instance="lb1", mountpoint="/", fstype="ext4"}', values: '10x90'}
      - {series: 'node_filesystem_device_error{instance="lb2", device="/dev/vdb", mountpoint="/data/pg_wal", fstype="xfs"}', values: '1x90'}
      - {series: 'node_filesystem_device_error{instance="lb3", device="/dev/vdb", mountpoint="/data/pg_wal", fstype="xfs"}', values: '1x90'}
      - {series: 'node_filesystem_size_bytes{instance="lb3", device="/dev/vdb", mountpoint="/srv/wal", fstype="xfs"}', values: '100x90'}
      - {series: 'pgrun_kernel_older{instance="lb2", running="1", newest="2"}', values: '1x90'}
      - {series: 'pgrun_certificate_end_timestamp_seconds{instance="lb2", purpose="etcd"}', values: '1000000x90'}
      - {series: 'alertmanager_notifications_failed_total{instance="mon1", integration="email"}', values: '0+1x90'}
    promql_expr_test:
      - eval_time: 80m
        expr: count by (alertname, instance) (ALERTS{alertname!="AddressLost", alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="EtcdNoLeader", instance="db1"}', value: 1}
          - {labels: '{alertname="EtcdNearQuota", instance="db1"}', value: 1}
          - {labels: '{alertname="NoWriterBehindBalancer", instance="lb1"}', value: 1}
          - {labels: '{alertname="ClientsWaitForPooler", instance="lb1"}', value: 1}
          - {labels: '{alertname="HostDown", instance="db1"}', value: 1}
          - {labels: '{alertname="NoMetrics", instance="db1"}', value: 1}
          - {labels: '{alertname="NoMetrics", instance="lb1"}', value: 1}
          - {labels: '{alertname="ServiceFailed", instance="lb2"}', value: 1}
          - {labels: '{alertname="ServiceFailed", instance="guest1"}', value: 1}
          - {labels: '{alertname="MetricsFileUnreadable", instance="lb2"}', value: 1}
          - {labels: '{alertname="ClockOff", instance="lb2"}', value: 1}
          - {labels: '{alertname="ClockNotSynchronized", instance="lb2"}', value: 1}
          - {labels: '{alertname="DiskFilling", instance="lb2"}', value: 1}
          - {labels: '{alertname="DiskFilling", instance="lb3"}', value: 1}
          - {labels: '{alertname="DiskNearlyFull", instance="lb3"}', value: 1}
          - {labels: '{alertname="DiskNotSeen", instance="lb2"}', value: 1}
          - {labels: '{alertname="OlderKernel", instance="lb2"}', value: 1}
          - {labels: '{alertname="CertificateEnds", instance="lb2"}', value: 1}
          - {labels: '{alertname="AlertsNotSent", instance="mon1"}', value: 1}
