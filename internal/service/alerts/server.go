package alerts

import (
	"fmt"
	"time"
)

func serverAlerts() []Alert {
	return []Alert{
		{
			Name: "ConnectionsNearLimit", Severity: Warning, For: 5 * time.Minute,
			Expression: `sum by (cluster, instance) (pg_connections_count) / max by (cluster, instance) (pg_server_max_connections) > 0.85`,
			Summary:    "{{ $value | humanizePercentage }} of the connections to {{ $labels.instance }} are in use",
			Meaning:    "At 100 % clients are refused.",
			Runbook: "See who has them: `SELECT usename, application_name, state, count(*) FROM pg_stat_activity GROUP BY 1, 2, 3 ORDER BY 4 DESC`. " +
				"Let the applications use a pool, or PgBouncer (group poolers), before you raise postgres.parameters.max_connections.",
		},
		{
			Name: "LongTransaction", Severity: Warning, For: 5 * time.Minute,
			Expression: `max by (cluster, instance) (pg_transactions_oldest_seconds) > 21600`,
			Summary:    "A transaction on {{ $labels.instance }} has been open for {{ $value | humanizeDuration }}",
			Meaning:    "Vacuum cannot remove rows deleted since this transaction began, so tables grow.",
			Runbook:    "Find it: `SELECT pid, usename, xact_start, query FROM pg_stat_activity ORDER BY xact_start LIMIT 3`. End it if nobody needs it: `SELECT pg_terminate_backend(PID)`.",
		},
		{
			Name: "TransactionIDsRunOut", Severity: Critical, For: 10 * time.Minute,
			Expression: `max by (cluster, datname) (pg_database_xid_age > pg_database_multixact_age or pg_database_multixact_age) > 1e9`,
			Summary:    "The database {{ $labels.datname }} has used half of its transaction IDs without a vacuum",
			Meaning:    "At 2 billion PostgreSQL stops accepting writes.",
			Runbook: "Look for what holds vacuum back: a transaction that is open for days, a prepared one (`pg_prepared_xacts`), or a slot with an old xmin. End that. " +
				"Then run `VACUUM (FREEZE)` in {{ $labels.datname }}. Nobody can connect to template0: autovacuum does it there.",
		},
		{
			Name: "ChecksumFailures", Severity: Critical, For: 0,
			Expression: `sum by (cluster, instance, datname) (pg_database_checksum_failures) > 0`,
			Summary:    "PostgreSQL on {{ $labels.instance }} has read damaged pages of {{ $labels.datname }}",
			Meaning:    "A disk, its controller or memory corrupts data.",
			Runbook: "If it is a replica, run `pgrun reinit.yml -e host={{ $labels.instance }}` on another disk. If it is " +
				"the leader, run `pgrun switchover.yml` first. " +
				"Keep all backups until you know when the corruption began.",
		},
		{
			Name: "SequenceRunsOut", Severity: Warning, For: 30 * time.Minute,
			Expression: `max by (cluster, datname, relation) (pgrun_sequence_used_ratio) > 0.8`,
			Summary:    "The sequence {{ $labels.relation }} in {{ $labels.datname }} has used {{ $value | humanizePercentage }} of its numbers",
			Meaning:    "When the last number is used, nobody can insert into the table.",
			Runbook: "Change the column to bigint while there is time. This rewrites the table, and nobody can use the " +
				"table until it ends. The sequence of an identity column changes with the column. For any other sequence, also " +
				"run `ALTER SEQUENCE ... AS bigint`. The alert resolves within ten minutes.",
		},
		{
			Name: "ArchiveFailing", Severity: Critical, For: 5 * time.Minute,
			Expression: `max by (cluster, instance) (pg_archiver_failing) > 0`,
			Summary:    "{{ $labels.instance }} cannot archive its WAL",
			Meaning: "WAL is missing in at least one repository. If there is only one, the cluster cannot be restored to " +
				"any moment from now on. The pending WAL fills the disk.",
			Runbook: "`pgrun logs --service pgbackrest` shows the errors of archive_command. " +
				"Make sure that the backup host runs and its disk " +
				"has room. The pending WAL is then archived automatically. " +
				"If too much is pending (pgbackrest.queue_max_mb), it is dropped for that repository: this alert resolves, and " +
				"WALDropped fires.",
		},
		archiveBehindAlert(),
	}
}

func archiveBehindAlert() Alert {
	return Alert{
		Name: "ArchiveBehind", Severity: Warning, For: 5 * time.Minute,
		Expression: `max by (cluster, instance) (pg_archiver_waiting_seconds unless pg_archiver_failing > 0) > 300`,
		Summary:    "WAL on {{ $labels.instance }} has waited {{ $value | humanizeDuration }} for the archiver",
		Meaning: "The archiver is slower than the writes, or hangs. A restore would lack the commits since then, " +
			"backups and switchovers wait, and the pending WAL fills the disk.",
		Runbook: "`pgrun status` shows the backlog. Pause bulk writes, and look for a slow network or a slow disk of " +
			"the repository. If the leader has idle CPUs, raise pgbackrest.processes and run `pgrun site.yml`. " +
			"The alert resolves once the archiver has caught up.",
	}
}

// NearlyFull is the fraction of a disk in use at which someone must act at once.
const NearlyFull = 0.92

func storageAlerts() []Alert {
	// As in df, reserved blocks count neither as used nor as available.
	const used = `max by (cluster, instance, mountpoint) (1 - node_filesystem_avail_bytes{fstype!~"tmpfs|ramfs"}` +
		` / (node_filesystem_size_bytes - node_filesystem_free_bytes + node_filesystem_avail_bytes))`
	const runbook = "Find what grows: `du -xah {{ $labels.mountpoint }} | sort -h | tail -n 20`. If it is pg_wal, look for the alerts ArchiveFailing and SlotRetainsWAL. " +
		"Never delete files of pg_wal by hand. Make the disk larger, or remove old logs and packages. " +
		"If it is a backup repository, `pgrun backup-expire.yml --check -e keep_full=1` shows what deleting backups frees."
	return []Alert{
		{
			Name: "DiskFilling", Severity: Warning, For: 10 * time.Minute,
			Expression: used + ` > 0.8`,
			Summary:    "{{ $labels.mountpoint }} on {{ $labels.instance }} is {{ $value | humanizePercentage }} full",
			Meaning:    "When the disk is full, PostgreSQL stops, and a failover does not help if the replicas' disks are as full.",
			Runbook:    runbook,
		},
		{
			Name: "DiskNearlyFull", Severity: Critical, For: 2 * time.Minute,
			Expression: fmt.Sprintf("%s > %g", used, NearlyFull),
			Summary:    "{{ $labels.mountpoint }} on {{ $labels.instance }} is {{ $value | humanizePercentage }} full",
			Meaning:    "PostgreSQL, etcd or both will stop soon.",
			Runbook:    runbook,
		},
		{
			// The exporter is not root and cannot enter the data directory, in which a WAL disk may be mounted.
			Name: "DiskNotSeen", Severity: Warning, For: 10 * time.Minute,
			Expression: `max by (cluster, instance, mountpoint) (node_filesystem_device_error{fstype=~"ext[234]|xfs|btrfs|zfs"}` +
				` unless on (cluster, instance, device) node_filesystem_size_bytes) > 0`,
			Summary: "There are no disk usage metrics for {{ $labels.mountpoint }} on {{ $labels.instance }}",
			Meaning: "No alert will fire before it is full.",
			Runbook: "If `df {{ $labels.mountpoint }}` fails as root, the disk is damaged. Otherwise the exporter has no " +
				"access to the parent directory. Mount the disk in a second place: " +
				"`mkdir /srv/wal && mount --bind {{ $labels.mountpoint }} /srv/wal`, and the same in /etc/fstab.",
		},
	}
}

func etcdAlerts() []Alert {
	return []Alert{
		{
			Name: "EtcdNoLeader", Severity: Critical, For: time.Minute,
			Expression: `min by (cluster, instance) (etcd_server_has_leader) < 1`,
			Summary:    "The etcd member {{ $labels.instance }} sees no leader",
			Meaning:    "Without a majority of etcd's members Patroni cannot replace a leader that is lost.",
			Runbook:    "Run `pgrun status`. Bring back the members that do not run (`pgrun site.yml`), and look at the network between them.",
		},
		{
			Name: "EtcdNearQuota", Severity: Warning, For: 5 * time.Minute,
			Expression: `max by (cluster, instance) (etcd_mvcc_db_total_size_in_bytes / etcd_server_quota_backend_bytes) > 0.8`,
			Summary:    "etcd on {{ $labels.instance }} uses {{ $value | humanizePercentage }} of its quota",
			Meaning:    "At the limit (etcd.quota_mb) etcd stops accepting writes, and the cluster loses its leader.",
			Runbook: "Patroni needs only a few MiB. `pgrun status` shows the command that lists all keys. Find out what else writes to etcd, and delete its keys. " +
				"Keep those below /service/ (Patroni's, see patroni.namespace) and /pgrun/. Then free the space with the same connection options: " +
				"`etcdctl compact REVISION` (`etcdctl endpoint status -w json` shows the revision), and `etcdctl defrag --command-timeout=1m`. " +
				"Defragment one member at a time, while all of them run: a member does not respond during that time.",
		},
	}
}
