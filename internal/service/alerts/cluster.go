package alerts

import "time"

// isPrimary is 1 for each member that is a primary. Patroni before version 4 calls it master.
const isPrimary = `max by (cluster, instance) ({__name__=~"patroni_(primary|master)"})`

// ofLeader restricts a slot metric to the leader. Patroni also keeps slots on replicas, for members that may follow
// them later. Those slots have no consumer, and they retain WAL while the replica itself lags.
const ofLeader = ` unless on (cluster, instance) patroni_replica == 1`

// These clauses exempt delayed replicas, which lag on purpose. Such a replica resumes streaming only after replaying
// the WAL that it has. It also gets the exporter's database role only after the delay, so Patroni's metrics are used to
// show whether it runs.
const (
	unlessDelayed     = ` unless on (cluster, member) pgrun_replay_delay_seconds`
	unlessReplaying   = ` unless on (cluster, instance) pg_delay_replaying == 1`
	unlessDelayedRuns = ` unless on (cluster, instance) ` +
		`(patroni_postgres_running == 1 and on (cluster, instance) pgrun_replay_delay_seconds)`
)

func leaderAlerts() []Alert {
	return []Alert{
		{
			Name: "NoLeader", Severity: Critical, For: time.Minute,
			Expression: `sum by (cluster) ({__name__=~"patroni_(primary|master|standby_leader)"} or 0 * up{job="patroni"}) < 1`,
			Summary:    "{{ $labels.cluster }} has no leader",
			Meaning:    "No client can write. The failover is overdue, unless patroni.rto is safe (83 s) or wide (150 s).",
			Runbook: "Run `pgrun status`. If etcd has no leader, bring its members back first. If Patroni is paused, run " +
				"`pgrun resume.yml`. " +
				"If it does not run, `pgrun site.yml` starts it. Otherwise `pgrun logs --service patroni` shows why " +
				"no replica takes over. " +
				"If the former leader's disk is full, make room there. Only if that takes too long, force a failover, which " +
				"loses the commits that the new leader has not received: " +
				"`patronictl -c /etc/patroni/config.yml failover --candidate MEMBER`, as root on a database host.",
		},
		{
			// A hung Patroni exports no metrics, but its PostgreSQL may keep running.
			Name: "TwoLeaders", Severity: Critical, For: time.Minute,
			Expression: `count by (cluster) (` + isPrimary +
				` == 1 or max by (cluster, instance) (pg_server_in_recovery) == 0) > 1`,
			Summary: "{{ $labels.cluster }} has {{ $value }} leaders",
			Meaning: "Two servers accept writes, and what clients write to one of them will be lost.",
			Runbook: "`patronictl -c /etc/patroni/config.yml list`, as root on a database host, shows the right leader. " +
				"On the other host, stop Patroni at once (`systemctl stop patroni`), and PostgreSQL if it still runs (`pkill " +
				"-INT -o -x postgres`). " +
				"Save what was written there: the following steps delete it. If `pgrun status` reports that the " +
				"archive has another server's timeline, follow its advice. " +
				"If Patroni is paused, run `pgrun resume.yml`. Then start Patroni on the stopped host (`systemctl start " +
				"patroni`), and when the list shows that host, run `pgrun reinit.yml -e host=NAME`. " +
				"If the fault `commits-lost` remains, follow its advice.",
		},
		{
			Name: "FailsafeMode", Severity: Critical, For: 2 * time.Minute,
			Expression: `max by (cluster) (patroni_failsafe_mode_is_active) > 0`,
			Summary:    "{{ $labels.cluster }} has lost etcd",
			Meaning: "Without etcd, the leader accepts writes only while all Patroni members respond to it. If one is " +
				"lost, the cluster becomes read-only.",
			Runbook: "Run `pgrun status`, and bring etcd's members back: " +
				"`pgrun logs --service etcd`, then `pgrun site.yml`.",
		},
	}
}

// readinessAlerts returns the alerts for what would spoil the next failover.
func readinessAlerts() []Alert {
	return []Alert{
		{
			Name: "PatroniPaused", Severity: Warning, For: 30 * time.Minute,
			Expression: `max by (cluster) (patroni_is_paused) > 0`,
			Summary:    "Patroni of {{ $labels.cluster }} has been paused for half an hour",
			Meaning:    "There is no automatic failover, and there is no watchdog.",
			Runbook:    "If the maintenance is finished, run `pgrun resume.yml`.",
		},
		{
			Name: "WatchdogNotArmed", Severity: Warning, For: 5 * time.Minute,
			Expression: `(sum by (cluster, instance) (node_watchdog_info{state="inactive"} unless on (cluster, instance) ` +
				`node_watchdog_info{state="active"})` +
				` * on (cluster, instance) ` + isPrimary + ` unless on (cluster) patroni_is_paused == 1) > 0`,
			Summary: "The leader {{ $labels.instance }} has no watchdog that would stop it",
			Meaning: "If Patroni hangs there, PostgreSQL may keep accepting writes while another member is the leader.",
			Runbook: "Look for `watchdog` in `pgrun logs -l {{ $labels.instance }} --service patroni --since 7d`. " +
				"Run `pgrun site.yml`, which lets Patroni use the device.",
			Needs: "This alert needs node_exporter 1.8 or later, which Debian 13 has. On Debian 12, Ubuntu 22.04 and Ubuntu " +
				"24.04 it never fires: " +
				"there only `pgrun site.yml` warns of a leader that does not use its watchdog.",
		},
		{
			Name: "RestartPending", Severity: Warning, For: time.Hour,
			Expression: `max by (cluster, instance) (patroni_pending_restart) > 0`,
			Summary:    "PostgreSQL on {{ $labels.instance }} waits for a restart",
			Meaning:    "A changed setting takes effect only after a restart. The next failover would apply it unplanned.",
			Runbook: "Run `pgrun restart.yml` when clients can do without the leader for a few seconds; with --check it " +
				"shows what it would do.",
		},
	}
}

// synchronousAlerts returns the alert for a missing synchronous replica.
func synchronousAlerts() []Alert {
	// Use the metrics of the leader's PostgreSQL, which decides whether a commit waits. Without a leader, the expression
	// has no value. A paused Patroni picks no synchronous replica, so a pause suppresses the alert.
	const (
		standbys = `count by (cluster) (pg_replication_lag_bytes{state="streaming", sync_state=~"sync|quorum", ` +
			`member!="pg_basebackup"})`
		none   = `max by (cluster) (pg_server_in_recovery == 0)`
		wanted = ` and on (cluster) pgrun_synchronous_mode == 1 unless on (cluster) patroni_is_paused == 1`
	)
	return []Alert{{
		Name: "NoSynchronousStandby", Severity: Critical, For: 5 * time.Minute,
		Expression: `((` + standbys + ` or ` + none + `)` + wanted + `) < 1`,
		Summary:    "{{ $labels.cluster }} has no synchronous replica",
		Meaning: "Commits exist only on the leader, and no replica takes over automatically if it is lost. " +
			"With patroni.synchronous_mode_strict, commits wait instead.",
		Runbook: "Run `pgrun status`. If the replicas are down, `pgrun site.yml` starts them; " +
			"it also turns synchronous_mode on again. If they are behind, wait until one has caught up. " +
			"If one streams without lag and has no tag nosync, run `systemctl reload patroni` on the leader.",
	}}
}

func replicationAlerts() []Alert {
	return []Alert{
		{
			Name: "PostgresDown", Severity: Critical, For: 2 * time.Minute,
			Expression: `max by (cluster, instance) (pg_up` + unlessDelayedRuns + `) < 1`,
			Summary:    "PostgreSQL on {{ $labels.instance }} does not respond",
			Meaning:    "The cluster has one member fewer. Losing another may stop writes or lose commits.",
			Runbook: "Run `pgrun status`, and read `pgrun logs -l {{ $labels.instance }}`. " +
				"`pgrun site.yml` starts what is stopped; " +
				"`pgrun reinit.yml -e host={{ $labels.instance }}` rebuilds a replica whose data is damaged.",
		},
		{
			Name: "ReplicaNotStreaming", Severity: Warning, For: 2 * time.Minute,
			Expression: `min by (cluster, instance) (pg_recovery_streaming` + unlessReplaying + `) < 1`,
			Summary:    "The replica {{ $labels.instance }} does not follow the leader",
			Meaning:    "The replica falls behind, and cannot take over.",
			Runbook: "If `pgrun status` shows that it is catching up, wait. " +
				"Read `pgrun logs -l {{ $labels.instance }} --service postgres`. " +
				"If the WAL that it needs is gone (\"requested WAL segment has already been removed\"), " +
				"run `pgrun reinit.yml -e host={{ $labels.instance }}`.",
		},
		{
			Name: "ReplicationLag", Severity: Warning, For: 5 * time.Minute,
			Expression: `max by (cluster, member) (pg_replication_lag_bytes{state=~"streaming|catchup"}` +
				unlessDelayed + `) > 1e8`,
			Summary: "{{ $labels.member }} is {{ $value | humanize1024 }}B behind",
			Meaning: "The replica has not replayed that much. Balancers send it no readers. It cannot take over without that " +
				"WAL (patroni.maximum_lag_on_failover), and accepts no writes until it has replayed it.",
			Runbook: "Look for a long query on the replica, for a slow disk or network, and for a write-heavy job. The " +
				"replica catches up once the cause is gone.",
		},
		{
			Name: "SlotRetainsWAL", Severity: Warning, For: 10 * time.Minute,
			Expression: `max by (cluster, instance, slot_name) (pg_slot_retained_bytes / pg_slot_limit_bytes` + ofLeader +
				`) > 0.5`,
			Summary: "The slot {{ $labels.slot_name }} on {{ $labels.instance }} retains {{ $value | humanizePercentage " +
				"}} of its WAL limit",
			Meaning: "The slot's consumer is disconnected or far behind. At the limit (max_slot_wal_keep_size) the slot " +
				"is lost, and a replica must be reinitialized.",
			Runbook: "Bring the replica back. If nobody reads from the slot any more, drop it: `SELECT " +
				"pg_drop_replication_slot('{{ $labels.slot_name }}')`. " +
				"For a replica that is permanently gone, run `pgrun remove-node.yml -e host=NAME`. " +
				"Keep a slot that begins with `pgrun_import`: the status of the importing cluster has the cause.",
		},
		{
			Name: "SlotLost", Severity: Warning, For: 5 * time.Minute,
			Expression: `max by (cluster, instance, slot_name) (pg_slot_lost` + ofLeader + `) > 0`,
			Summary:    "The slot {{ $labels.slot_name }} on {{ $labels.instance }} has lost WAL that it should keep",
			Meaning:    "The slot's consumer cannot continue.",
			Runbook: "`pgrun site.yml` creates a replica's slot again. If the replica still does not follow the " +
				"leader, run `pgrun reinit.yml -e host=NAME`. For a permanent slot, follow `pgrun status`. " +
				"If nobody reads from the slot any more, drop it: `SELECT pg_drop_replication_slot('{{ $labels.slot_name }}')`.",
		},
	}
}
