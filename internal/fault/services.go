package fault

// Services and procedures.
const (
	// The host lacks a service that the inventory gives it.
	NotInstalled Code = "not-installed"

	// A systemd unit is stopped, has failed or is masked. After a drill, the host starts the unit by itself.
	ServiceDown Code = "service-down"

	// Patroni or etcd runs but does not respond; check its disk. Or PgBouncer or HAProxy is suspended, or has not
	// answered a new connection in 8 s (24 s at a load above 2 per processor).
	//
	// **If only the leader's REST API is dead or blocked, the balancers send it no clients, and no failover comes**,
	// because Patroni still renews the leader lock. Restart Patroni, open the port, or run
	// [`failover.yml`](failover.md#fail-over-by-hand).
	ServiceHangs Code = "service-hangs"

	// PgBouncer or HAProxy has no file descriptors left, so new clients wait. At the hard limit, raise the unit's
	// `LimitNOFILE`.
	OpenFileLimit Code = "open-file-limit"

	// A configuration file is gone. A service that still runs will fail at its next start.
	FileMissing Code = "file-missing"

	// A service would not start with its present files, program or unit. **Do not restart the service or its host**
	// before the repair.
	WouldNotStart Code = "would-not-start"

	// A member of etcd has no data. Check that its disk is mounted before you
	// [add it again](hosts.md#recover-an-etcd-member).
	DataMissing Code = "data-missing"

	// `status --drift` found that `site.yml` would change this host. To keep a manual change, put it into the
	// inventory first.
	ConfigurationDrift Code = "configuration-drift"

	// A service has not read a file since it changed, as after an interrupted run.
	ReloadNeeded Code = "reload-needed"

	// Patroni's unit has changed, or a newer Patroni or PostgreSQL is installed than is running.
	RestartNeeded Code = "restart-needed"

	// The members run different versions of PostgreSQL or Patroni. Run `rolling-upgrade.yml` again.
	VersionsDiffer Code = "versions-differ"

	// Hosts have [different versions of pgBackRest](maintenance.md#versions-on-a-new-host), which cannot work
	// together.
	VersionsIncompatible Code = "versions-incompatible"

	// `cluster.postgres_version` is newer than the server, so the status is incomplete. Run the
	// [major upgrade](major-upgrade.md), or set the version back.
	MajorUpgradeNeeded Code = "major-upgrade-needed"

	// A restore, an upgrade or another [procedure](cluster-down.md#an-unfinished-procedure) is running or was
	// interrupted. Other runs are refused.
	ProcedureUnfinished Code = "procedure-unfinished"

	// [`rotate-ca.yml`](certificates.md#replace-the-ca) is running or was interrupted, so hosts still trust the old
	// CA. The cluster works, but `site.yml` does not finish the rotation. Repeat `rotate-ca.yml` when all hosts can be
	// reached.
	RotationUnfinished Code = "ca-rotation-unfinished"

	// `stop.yml` has stopped the cluster, and `start.yml` starts it.
	ClusterStopped Code = "cluster-stopped"

	// A query of `status` has failed, so the later checks of that role did not run. Read the quoted error, and `pgrun
	// logs` for that host.
	CheckFailed Code = "check-failed"

	// pgrun could not read a service's state, for example without sudo. The service may be healthy. Run pgrun as a
	// user who may use sudo. If a key or certificate is missing, `site.yml` writes it.
	StateUnknown Code = "state-unknown"

	// The fault comes from a role of your own that gives it no code.
	Other Code = "other"
)
