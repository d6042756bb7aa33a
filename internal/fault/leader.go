package fault

// The leader.
const (
	// **Acknowledged commits may be missing on the leader.** A former leader or a replica had WAL that the current
	// timeline lacks. `status` always shows this fault first, and names the directory on that host where the discarded
	// WAL is kept. Inspect the WAL with `pg_waldump`, and repeat the transactions that you need. Then remove the
	// directory, which ends the fault.
	CommitsLost Code = "commits-lost"

	// `pgrun-watch.service` does not run on a database host. It releases the leader key early when the leader is lost,
	// so without it a failover waits until the key has expired. `site.yml` starts the service.
	WatchDown Code = "watch-down"

	// The members report no leader, or different leaders. A failover may be under way. If the fault lasts, see
	// [No leader](cluster-down.md#no-leader).
	NoLeader Code = "no-leader"

	// There is [no leader](cluster-down.md#no-leader), and a replica has declined the leader lock four times.
	ElectionStuck Code = "election-stuck"

	// There is no leader, and a paused Patroni starts and promotes no server. Resume only when the former leader's
	// host is up, or is lost for good.
	PausedWithoutLeader Code = "paused-without-leader"

	// A server accepts writes while another member is the leader. **Those writes will be discarded**, so
	// [save what you need](cluster-down.md#two-primaries) before the repair. If its Patroni hangs, `site.yml` cannot
	// help, and the printed command kills Patroni.
	SecondPrimary Code = "second-primary"

	// Patroni would not replace a lost leader. Find out who paused it before you resume.
	PatroniPaused Code = "patroni-paused"

	// Somebody has scheduled a switchover or a restart in Patroni.
	MaintenanceScheduled Code = "maintenance-scheduled"
)
