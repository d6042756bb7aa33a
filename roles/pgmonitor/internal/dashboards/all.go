package dashboards

// All returns the dashboards.
func All() []Dashboard {
	return []Dashboard{overviewDashboard(), clusterDashboard(), serverDashboard(), statementsDashboard(),
		backupsDashboard(), etcdDashboard(), hostsDashboard()}
}

func overviewDashboard() Dashboard {
	return Dashboard{"clusters", "Clusters", []Panel{
		{Title: "Leader", Expression: `max by (cluster, instance) ({__name__=~"patroni_(primary|master)", @}) == 1`,
			Legend: "{{cluster}}: {{instance}}", Table: true, IsNameOnly: true},
		{Title: "Alerts", Expression: `count by (cluster) (ALERTS{alertstate="firing", cluster=~"$cluster"}) or 0 * count by (cluster) (up{cluster=~"$cluster"})`, Legend: "{{cluster}}", Table: true},
		{Title: "Members that serve", Expression: `sum by (cluster) (pg_up{@})`, Legend: "{{cluster}}"},
		{Title: "Transactions per second", Expression: `sum by (cluster) (rate(pg_database_commits{@}[$__rate_interval]))`, Legend: "{{cluster}}"},
		{Title: "Connections", Expression: `sum by (cluster) (pg_connections_count{@})`, Legend: "{{cluster}}"},
		{Title: "Size of the databases", Expression: `max by (cluster) (sum by (cluster, instance) (pg_database_size_bytes{@}))`, Unit: "bytes", Legend: "{{cluster}}"},
	}}
}

func clusterDashboard() Dashboard {
	return Dashboard{"cluster", "One cluster", []Panel{
		{Title: "Who leads", Expression: `max by (instance) ({__name__=~"patroni_(primary|master)", @})`},
		{Title: "Timeline", Expression: `patroni_postgres_timeline{@}`},
		{Title: "Replicas behind the leader", Expression: `max by (member) (pg_replication_lag_bytes{@, state="streaming"})`, Unit: "bytes", Legend: "{{member}}"},
		{Title: "Age of what replicas show", Expression: `pg_recovery_lag_seconds{@}`, Unit: "s"},
		{Title: "WAL kept by slots", Expression: `pg_slot_retained_bytes{@}`, Unit: "bytes", Legend: "{{slot_name}} on {{instance}}"},
		{Title: "WAL written per second", Expression: `rate(pg_wal_position_bytes{@}[$__rate_interval])`, Unit: "Bps"},
		{Title: "Servers that HAProxy sends writes to", Expression: `haproxy_backend_active_servers{@, proxy="writes"}`},
		{Title: "Clients at HAProxy", Expression: `haproxy_frontend_current_sessions{@}`, Legend: "{{proxy}} on {{instance}}"},
		{Title: "Clients at PgBouncer", Expression: `sum by (instance) (pgbouncer_pools_client_active_connections{@})`},
		{Title: "Clients that wait at PgBouncer", Expression: `sum by (instance) (pgbouncer_pools_client_waiting_connections{@})`},
	}}
}

func serverDashboard() Dashboard {
	const (
		hits  = `sum by (instance) (rate(pg_database_blocks_hit{@}[$__rate_interval]))`
		reads = `sum by (instance) (rate(pg_database_blocks_read{@}[$__rate_interval]))`
	)
	return Dashboard{"postgresql", "PostgreSQL", []Panel{
		{Title: "Transactions per second", Expression: `sum by (instance) (rate(pg_database_commits{@}[$__rate_interval]))`},
		{Title: "Rollbacks per second", Expression: `sum by (instance) (rate(pg_database_rollbacks{@}[$__rate_interval]))`},
		{Title: "Connections", Expression: `sum by (instance, state) (pg_connections_count{@})`, Legend: "{{state}} on {{instance}}"},
		{Title: "Connections taken", Expression: `sum by (instance) (pg_connections_count{@}) / max by (instance) (pg_server_max_connections{@})`, Unit: "percentunit"},
		{Title: "Rows written per second", Expression: `sum by (instance) (rate(pg_database_rows_written{@}[$__rate_interval]))`},
		{Title: "Pages found in shared buffers", Expression: hits + " / (" + hits + " + " + reads + ")",
			Unit: "percentunit"},
		{Title: "Oldest transaction", Expression: `pg_transactions_oldest_seconds{@}`, Unit: "s"},
		{Title: "Sessions that wait for a lock", Expression: `sum by (instance) (pg_locks_waiting{@})`},
		{Title: "Checkpoints per hour", Expression: `3600 * (rate(pg_checkpoints_timed{@}[1h]) + rate(pg_checkpoints_requested{@}[1h]))`},
		{Title: "Temporary files per second", Expression: `sum by (instance) (rate(pg_database_temp_bytes{@}[$__rate_interval]))`, Unit: "Bps"},
		{Title: "Transactions since the last freeze", Expression: `max by (datname) (pg_database_xid_age{@})`, Legend: "{{datname}}"},
		{Title: "Size", Expression: `max by (datname) (pg_database_size_bytes{@})`, Unit: "bytes", Legend: "{{datname}}"},
		{Title: "Bloat of tables and indexes (estimate)", Expression: `topk(10, max by (datname, relation) (pgrun_bloat_bytes{@}))`, Unit: "bytes", Legend: "{{relation}} in {{datname}}"},
		{Title: "Deadlocks per hour", Expression: `3600 * sum by (datname) (rate(pg_database_deadlocks{@}[1h]))`, Legend: "{{datname}}"},
		{Title: "Settings that wait for a restart", Expression: `pg_server_settings_pending_restart{@}`},
	}}
}

func statementsDashboard() Dashboard {
	const legend = "{{queryid}} of {{rolname}} in {{datname}}"
	return Dashboard{"statements", "Statements", []Panel{
		{Title: "Time spent per second", Expression: `topk(10, sum by (datname, rolname, queryid) (rate(pg_statements_seconds{@}[$__rate_interval])))`, Unit: "s", Legend: legend},
		{Title: "Calls per second", Expression: `topk(10, sum by (datname, rolname, queryid) (rate(pg_statements_calls{@}[$__rate_interval])))`, Legend: legend},
		{Title: "Mean time of a call", Expression: dividePerCall("pg_statements_seconds"), Unit: "s", Legend: legend},
		{Title: "Rows per call", Expression: dividePerCall("pg_statements_rows"), Legend: legend},
	}}
}

// dividePerCall divides rates, since the quotient of two counters is the mean since the server started.
func dividePerCall(counter string) string {
	const sum = "sum by (datname, rolname, queryid) "
	return "topk(10, " + sum + "(rate(" + counter + "{@}[$__rate_interval])) / " +
		sum + "(rate(pg_statements_calls{@}[$__rate_interval])))"
}

func backupsDashboard() Dashboard {
	return Dashboard{"backups", "Backups", []Panel{
		{Title: "Age of the last backup", Expression: `time() - pgrun_backup_last_success_timestamp_seconds{cluster=~"$cluster"}`, Unit: "s", Legend: "{{type}} of {{cluster}}"},
		{Title: "Size of the last backup", Expression: `pgrun_backup_size_bytes{cluster=~"$cluster"}`, Unit: "bytes", Legend: "{{cluster}}"},
		{Title: "How far back a restore can go", Expression: `time() - pgrun_backup_oldest_timestamp_seconds{cluster=~"$cluster"}`, Unit: "s", Legend: "{{cluster}}"},
		{Title: "Since a backup was restored", Expression: `time() - pgrun_backup_verified_timestamp_seconds{cluster=~"$cluster"}`, Unit: "s", Legend: "{{cluster}}"},
		{Title: "Age of the newest data that it had", Expression: `pgrun_backup_verified_age_seconds{cluster=~"$cluster"}`, Unit: "s", Legend: "{{cluster}}"},
		{Title: "WAL files that the repositories lack", Expression: `pgrun_backup_wal_missing_segments{cluster=~"$cluster"}`, Legend: "{{repository}} of {{cluster}}"},
		{Title: "WAL files that wait for the archive", Expression: `pg_archiver_waiting_files{@}`},
		{Title: "WAL files archived per minute", Expression: `60 * rate(pg_archiver_archived_count{@}[$__rate_interval])`},
	}}
}

func etcdDashboard() Dashboard {
	return Dashboard{"etcd", "etcd", []Panel{
		{Title: "Who leads", Expression: `etcd_server_is_leader{@}`},
		{Title: "Elections seen", Expression: `etcd_server_leader_changes_seen_total{@}`},
		{Title: "Size of the data", Expression: `etcd_mvcc_db_total_size_in_bytes{@}`, Unit: "bytes"},
		{Title: "Time until the disk has a write (99 %)", Expression: `histogram_quantile(0.99, sum by (instance, le) (rate(etcd_disk_wal_fsync_duration_seconds_bucket{@}[5m])))`, Unit: "s"},
		{Title: "Round trip between members (99 %)", Expression: `histogram_quantile(0.99, sum by (instance, le) (rate(etcd_network_peer_round_trip_time_seconds_bucket{@}[5m])))`, Unit: "s"},
		{Title: "Proposals that failed", Expression: `rate(etcd_server_proposals_failed_total{@}[$__rate_interval])`},
	}}
}

func hostsDashboard() Dashboard {
	return Dashboard{"hosts", "Hosts", []Panel{
		{Title: "Processors busy", Expression: `1 - avg by (instance) (rate(node_cpu_seconds_total{@, mode="idle"}[$__rate_interval]))`, Unit: "percentunit"},
		{Title: "Since the last run of pgrun", Expression: `time() - pgrun_run_end_timestamp_seconds{@}`, Unit: "s", Legend: "{{instance}}: {{playbook}} by {{user}}", Table: true},
		{Title: "Steps that it changed", Expression: `pgrun_run_changed_steps{@}`, Table: true},
		{Title: "Load", Expression: `node_load1{@}`},
		{Title: "Memory in use", Expression: `1 - node_memory_MemAvailable_bytes{@} / node_memory_MemTotal_bytes{@}`, Unit: "percentunit"},
		{
			Title: "Disks in use", Unit: "percentunit", Legend: "{{mountpoint}} on {{instance}}",
			Expression: `1 - node_filesystem_avail_bytes{@, fstype!~"tmpfs|ramfs"} / (node_filesystem_size_bytes{@}` +
				` - node_filesystem_free_bytes{@} + node_filesystem_avail_bytes{@})`,
		},
		{Title: "Disks busy", Expression: `rate(node_disk_io_time_seconds_total{@}[$__rate_interval])`, Unit: "percentunit", Legend: "{{device}} on {{instance}}"},
		{Title: "Written to disks per second", Expression: `rate(node_disk_written_bytes_total{@}[$__rate_interval])`, Unit: "Bps", Legend: "{{device}} on {{instance}}"},
		{Title: "Received per second", Expression: `sum by (instance) (rate(node_network_receive_bytes_total{@, device!="lo"}[$__rate_interval]))`, Unit: "Bps"},
		{Title: "Sent per second", Expression: `sum by (instance) (rate(node_network_transmit_bytes_total{@, device!="lo"}[$__rate_interval]))`, Unit: "Bps"},
	}}
}
