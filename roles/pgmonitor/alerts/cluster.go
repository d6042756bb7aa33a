package alerts

import "time"

// leads is 1 for each member that leads. Patroni before version 4 calls it master.
const leads = `max by (cluster, instance) ({__name__=~"patroni_(primary|master)"})`

// ofLeader leaves out the slots that Patroni has on the replicas, for members that may follow them
// later. Nobody reads from those, and they keep WAL while the replica itself is behind.
const ofLeader = ` unless on (cluster, instance) patroni_replica == 1`

// A delayed replica is behind on purpose. It streams again only when it has replayed the WAL that it has, and
// it knows the exporter's role only when the delay is over: Patroni tells whether it runs.
const (
	unlessDelayed     = ` unless on (cluster, member) pgrun_replay_delay_seconds`
	unlessReplaying   = ` unless on (cluster, instance) pg_delay_replaying == 1`
	unlessDelayedRuns = ` unless on (cluster, instance) ` +
		`(patroni_postgres_running == 1 and on (cluster, instance) pgrun_replay_delay_seconds)`
)

func leadership() []Alert {
	return []Alert{
		{
			Name: "NoLeader", Severity: Critical, For: time.Minute,
			Expression: `sum by (cluster) ({__name__=~"patroni_(primary|master|standby_leader)"} or 0 * up{job="patroni"}) < 1`,
			Summary:    "{{ $labels.cluster }} has no leader",
			Meaning:    "No client can write. The failover is overdue, unless patroni.rto is safe (83 s) or wide (150 s).",
			Runbook: "Run `pgrun status`. If etcd has no leader, bring its members back first. If Patroni is paused, run `pgrun resume.yml`. " +
				"If it does not run, `pgrun site.yml` starts it. Otherwise `journalctl -u patroni` on the replicas says why none of them takes over. " +
				"If the former leader's disk is full, make room there. Only if that takes too long, force a failover, which loses the commits that the new leader has not received: " +
				"`patronictl -c /etc/patroni/config.yml failover --candidate MEMBER`, as root on a database host.",
		},
		{
			// A Patroni that hangs gives no metrics, and its server may go on.
			Name: "TwoLeaders", Severity: Critical, For: time.Minute,
			Expression: `count by (cluster) (` + leads + ` == 1 or max by (cluster, instance) (pg_server_in_recovery) == 0) > 1`,
			Summary:    "{{ $labels.cluster }} has {{ $value }} leaders",
			Meaning:    "Two servers take writes, and what clients write to one of them will be lost.",
			Runbook: "`patronictl -c /etc/patroni/config.yml list`, as root on a database host, shows the right leader. " +
				"On the other host, stop Patroni at once (`systemctl stop patroni`), and PostgreSQL if it still runs (`pkill -INT -o -x postgres`). " +
				"Save what was written there: it is deleted when Patroni starts again. If `pgrun status` says that the archive has another server's timeline, do what it says. " +
				"If Patroni is paused, run `pgrun resume.yml`. Then start Patroni on the stopped host (`systemctl start patroni`), and when the list shows that host, run `pgrun reinit.yml -e host=NAME`.",
		},
		{
			Name: "FailsafeMode", Severity: Critical, For: 2 * time.Minute,
			Expression: `max by (cluster) (patroni_failsafe_mode_is_active) > 0`,
			Summary:    "{{ $labels.cluster }} has lost etcd",
			Meaning:    "Without etcd, the leader takes writes only while all members of Patroni answer it. If one is lost, the cluster becomes read-only.",
			Runbook:    "Run `pgrun status`, and bring etcd's members back: `journalctl -u etcd`, then `pgrun site.yml`.",
		},
		{
			Name: "PatroniPaused", Severity: Warning, For: 30 * time.Minute,
			Expression: `max by (cluster) (patroni_is_paused) > 0`,
			Summary:    "Patroni of {{ $labels.cluster }} has been paused for half an hour",
			Meaning:    "Nothing replaces a leader that is lost, and there is no watchdog.",
			Runbook:    "If the work is done for which somebody paused it, run `pgrun resume.yml`.",
		},
		{
			Name: "WatchdogNotArmed", Severity: Warning, For: 5 * time.Minute,
			Expression: `(sum by (cluster, instance) (node_watchdog_info{state="inactive"} unless on (cluster, instance) node_watchdog_info{state="active"})` +
				` * on (cluster, instance) ` + leads + ` unless on (cluster) patroni_is_paused == 1) > 0`,
			Summary: "The leader {{ $labels.instance }} has no watchdog that would stop it",
			Meaning: "If Patroni hangs there, PostgreSQL may go on taking writes while another member leads.",
			Runbook: "Look for `watchdog` in `journalctl -u patroni`. Run `pgrun site.yml`, which lets Patroni use the device.",
			Needs: "This alert needs node_exporter 1.8 or later, which Debian 13 has. On Debian 12, Ubuntu 22.04 and Ubuntu 24.04 it never fires: " +
				"there only `pgrun site.yml` warns of a leader that does not use its watchdog.",
		},
		{
			Name: "RestartPending", Severity: Warning, For: time.Hour,
			Expression: `max by (cluster, instance) (patroni_pending_restart) > 0`,
			Summary:    "PostgreSQL on {{ $labels.instance }} waits for a restart",
			Meaning:    "A setting has changed that counts only after a restart. The next failover would make that restart for you.",
			Runbook:    "Run `pgrun restart.yml` when clients can spare the leader for a few seconds; with --check it shows what it would do.",
		},
	}
}

// synchronous is about what the leader's PostgreSQL says, which decides whether a commit waits. Without
// a leader there is no value. A pause is planned work, in which Patroni chooses no standby.
func synchronous() []Alert {
	const (
		standbys = `count by (cluster) (pg_replication_lag_bytes{state="streaming", sync_state=~"sync|quorum"})`
		none     = `max by (cluster) (pg_server_in_recovery == 0)`
		wanted   = ` and on (cluster) pgrun_synchronous_mode == 1 unless on (cluster) patroni_is_paused == 1`
	)
	return []Alert{{
		Name: "NoSynchronousStandby", Severity: Critical, For: 5 * time.Minute,
		Expression: `((` + standbys + ` or ` + none + `)` + wanted + `) < 1`,
		Summary:    "{{ $labels.cluster }} has no synchronous standby",
		Meaning: "Commits are on the leader alone, and no replica takes over by itself if it is lost. " +
			"With patroni.synchronous_mode_strict, commits wait instead.",
		Runbook: "Run `pgrun status`. If the replicas are down, `pgrun site.yml` starts them; " +
			"it also turns synchronous_mode on again. If they are behind, wait until one has caught up. " +
			"If one streams without lag and has no tag nosync, run `systemctl reload patroni` on the leader.",
	}}
}

func replication() []Alert {
	return []Alert{
		{
			Name: "PostgresDown", Severity: Critical, For: 2 * time.Minute,
			Expression: `max by (cluster, instance) (pg_up` + unlessDelayedRuns + `) < 1`,
			Summary:    "PostgreSQL on {{ $labels.instance }} does not answer",
			Meaning:    "The cluster has one member fewer. Losing another may stop writes or lose commits.",
			Runbook: "Run `pgrun status`, and read `journalctl -u patroni` and /var/log/postgresql on {{ $labels.instance }}. `pgrun site.yml` starts what is stopped; " +
				"`pgrun reinit.yml -e host={{ $labels.instance }}` rebuilds a replica whose data is damaged.",
		},
		{
			Name: "ReplicaNotStreaming", Severity: Warning, For: 2 * time.Minute,
			Expression: `min by (cluster, instance) (pg_recovery_streaming` + unlessReplaying + `) < 1`,
			Summary:    "The replica {{ $labels.instance }} does not follow the leader",
			Meaning:    "The replica falls behind, and cannot take over.",
			Runbook: "Read the end of PostgreSQL's log on {{ $labels.instance }}. If the WAL that it needs is gone (\"requested WAL segment has already been removed\"), " +
				"run `pgrun reinit.yml -e host={{ $labels.instance }}`.",
		},
		{
			Name: "ReplicationLag", Severity: Warning, For: 5 * time.Minute,
			Expression: `max by (cluster, member) (pg_replication_lag_bytes{state="streaming"}` + unlessDelayed + `) > 1e8`,
			Summary:    "{{ $labels.member }} is {{ $value | humanize1024 }}B behind",
			Meaning:    "Balancers send the replica no readers, and it cannot take over (patroni.maximum_lag_on_failover).",
			Runbook:    "Look for a long query on the replica, for a slow disk or network, and for a job that writes much. The lag ends by itself when that does.",
		},
		{
			Name: "SlotRetainsWAL", Severity: Warning, For: 10 * time.Minute,
			Expression: `max by (cluster, instance, slot_name) (pg_slot_retained_bytes / pg_slot_limit_bytes` + ofLeader + `) > 0.5`,
			Summary:    "The slot {{ $labels.slot_name }} on {{ $labels.instance }} keeps {{ $value | humanizePercentage }} of the WAL that it may",
			Meaning:    "The slot's consumer is disconnected or far behind. At the limit (max_slot_wal_keep_size) the slot is lost, and a replica must be copied anew.",
			Runbook: "Bring the replica back. If nobody reads from the slot any more, drop it: `SELECT pg_drop_replication_slot('{{ $labels.slot_name }}')`. " +
				"For a replica that is gone for good, run `pgrun remove-node.yml -e host=NAME`.",
		},
		{
			Name: "SlotLost", Severity: Warning, For: 5 * time.Minute,
			Expression: `max by (cluster, instance, slot_name) (pg_slot_lost` + ofLeader + `) > 0`,
			Summary:    "The slot {{ $labels.slot_name }} on {{ $labels.instance }} has lost WAL that it should keep",
			Meaning:    "The slot's consumer cannot go on.",
			Runbook: "If a replica used the slot, Patroni makes a new one. If the replica still does not follow the leader, run `pgrun reinit.yml -e host=NAME`. Logical subscribers must begin anew. " +
				"If nobody reads from the slot any more, drop it: `SELECT pg_drop_replication_slot('{{ $labels.slot_name }}')`.",
		},
	}
}
