package fault

// Any service. The finding's role says which, and Object is its unit or title.
const (
	NotInstalled  Code = "not-installed"
	ServiceDown   Code = "service-down"
	ServiceHangs  Code = "service-hangs"
	OpenFileLimit Code = "open-file-limit"
	FileMissing   Code = "file-missing"
	ReloadNeeded  Code = "reload-needed"
	RestartNeeded Code = "restart-needed"
	CheckFailed   Code = "check-failed"
	StateUnknown  Code = "state-unknown"
)

// Procedures.
const (
	ProcedureUnfinished Code = "procedure-unfinished"
	ClusterStopped      Code = "cluster-stopped"
	ClusterFenced       Code = "cluster-fenced"
	RotationUnfinished  Code = "ca-rotation-unfinished"
)

// Machines.
const (
	DiskFull            Code = "disk-full"
	DiskNearlyFull      Code = "disk-nearly-full"
	DiskReadOnly        Code = "disk-read-only"
	ForeignHost         Code = "foreign-host"
	HostRemoved         Code = "host-removed"
	PortInUse           Code = "port-in-use"
	HelperUnusable      Code = "helper-unusable"
	UnattendedRunFailed Code = "unattended-run-failed"
	CertificateMissing  Code = "certificate-missing"
	CertificateExpiring Code = "certificate-expiring"
	CertificateExpired  Code = "certificate-expired"
)

// etcd.
const (
	EtcdNoQuorum      Code = "etcd-no-quorum"
	EtcdOutsideQuorum Code = "etcd-outside-quorum"
	EtcdUnhealthy     Code = "etcd-unhealthy"
	EtcdUnreachable   Code = "etcd-unreachable"
	EtcdFull          Code = "etcd-full"
	EtcdNearlyFull    Code = "etcd-nearly-full"
	EtcdDataUnusable  Code = "etcd-data-unusable"
	EtcdWrongData     Code = "etcd-wrong-data"
	DataMissing       Code = "data-missing"
)

// A member's Patroni and PostgreSQL. Object is the member if other members report the fault too.
const (
	PatroniUnreachable   Code = "patroni-unreachable"
	PatroniConfigInvalid Code = "patroni-config-invalid"
	MemberDown           Code = "member-down"
	StartFailed          Code = "start-failed"
	StoppedWhilePaused   Code = "stopped-while-paused"
	PostgresHangs        Code = "postgres-hangs"
	MemberRecovering     Code = "member-recovering"
	MemberStopping       Code = "member-stopping"
	MemberDamaged        Code = "member-damaged"
	ForeignData          Code = "foreign-data"
	ClusterDataLost      Code = "cluster-data-lost"
	MajorUpgradeNeeded   Code = "major-upgrade-needed"
	VersionsDiffer       Code = "versions-differ"
	LocaleMissing        Code = "locale-missing"
)

// The leader, and Patroni's cluster.
const (
	NoLeader             Code = "no-leader"
	ElectionStuck        Code = "election-stuck"
	PausedWithoutLeader  Code = "paused-without-leader"
	SecondPrimary        Code = "second-primary"
	PatroniPaused        Code = "patroni-paused"
	MaintenanceScheduled Code = "maintenance-scheduled"
	UnknownMember        Code = "unknown-member"
	MemberSettingDiffers Code = "member-setting-differs"
)

// Replication.
const (
	NotStreaming         Code = "not-streaming"
	ReplicationRejected  Code = "replication-rejected"
	ReplicaDiverged      Code = "replica-diverged"
	WALRemoved           Code = "wal-removed"
	ReplicaCopying       Code = "replica-copying"
	ReplicaCopyFailed    Code = "replica-copy-failed"
	ReplicaLag           Code = "replica-lag"
	ReplicaCatchingUp    Code = "replica-catching-up"
	ReplicaFallingBehind Code = "replica-falling-behind"
	ReplayPaused         Code = "replay-paused"
	ReplayStalled        Code = "replay-stalled"
	NoSynchronousReplica Code = "no-synchronous-replica"
	CommitsWaiting       Code = "commits-waiting"
	MemberSlotLost       Code = "member-slot-lost"
	SlotLost             Code = "slot-lost"
	SlotMissing          Code = "slot-missing"
)

// Standby clusters.
const (
	StandbyNotStreaming Code = "standby-not-streaming"
	StandbyLag          Code = "standby-lag"
	StandbySlotLost     Code = "standby-slot-lost"
	RegionUnreachable   Code = "region-unreachable"
	TwoPrimaryClusters  Code = "two-primary-clusters"
)

// Clients, poolers and balancers.
const (
	ReadOnlyDefault      Code = "read-only-default"
	ConnectionLimit      Code = "connection-limit"
	PoolFull             Code = "pool-full"
	PoolerNoServer       Code = "pooler-no-server"
	PoolerClientLimit    Code = "pooler-client-limit"
	PoolerPaused         Code = "pooler-paused"
	PoolerLookupFailed   Code = "pooler-lookup-failed"
	PoolerUnhealthy      Code = "pooler-unhealthy"
	PoolerProcessMissing Code = "pooler-process-missing"
	BalancerNoPrimary    Code = "balancer-no-primary"
	BalancerClientLimit  Code = "balancer-client-limit"
	BackendDisabled      Code = "backend-disabled"
	BalancerTLSFailed    Code = "balancer-tls-failed"
	EndpointsStale       Code = "endpoints-stale"
	VirtualIPUnhealthy   Code = "virtual-ip-unhealthy"
)

// The archive and the backups.
const (
	ArchivingFailed       Code = "archiving-failed"
	ArchiveCommandChanged Code = "archive-command-changed"
	WALSegmentTruncated   Code = "wal-segment-truncated"
	WALDropped            Code = "wal-dropped"
	ArchiveGap            Code = "archive-gap"
	ArchiveTimelineAhead  Code = "archive-timeline-ahead"
	BackupStopFile        Code = "backup-stop-file"
	RepositoryUnreadable  Code = "repository-unreadable"
	RepositoryEmpty       Code = "repository-empty"
	RepositoryOwner       Code = "repository-owner"
	ForeignRepository     Code = "foreign-repository"
	NoRepository          Code = "no-repository"
	BackupMissing         Code = "backup-missing"
	BackupOverdue         Code = "backup-overdue"
	BackupFailed          Code = "backup-failed"
	BackupDamaged         Code = "backup-damaged"
	BackupTimerStopped    Code = "backup-timer-stopped"
	RestoreTestFailed     Code = "restore-test-failed"
	RestoreTestUnfinished Code = "restore-test-unfinished"
	RestoreLeftover       Code = "restore-leftover"
)

// Monitoring.
const (
	AlertFiring    Code = "alert-firing"
	MetricsMissing Code = "metrics-missing"
)
