package fault

// Members.
const (
	// A member's REST API does not respond to the other members.
	PatroniUnreachable Code = "patroni-unreachable"

	// Patroni's configuration is not valid YAML.
	PatroniConfigInvalid Code = "patroni-config-invalid"

	// A member's PostgreSQL accepts no connections, or etcd does not list the member. If pgrun finds no cause, it
	// reports what `site.yml` would change.
	MemberDown Code = "member-down"

	// PostgreSQL or Patroni keeps failing to start, or PostgreSQL has lost access to its data. Repair the file or the
	// error that the fault names, and run `site.yml`.
	StartFailed Code = "start-failed"

	// A replica is stopped, and a paused Patroni does not start it.
	StoppedWhilePaused Code = "stopped-while-paused"

	// The postmaster is suspended, or has not answered for 20 s. Restarting the leader may cause a failover. Unless
	// [the watch](failover.md#the-watch) replaces such a leader, [`failover.yml`](failover.md#fail-over-by-hand) does.
	PostgresHangs Code = "postgres-hangs"

	// PostgreSQL crashed 3 times in 10 minutes. Signal 9 is usually the OOM killer. For another signal, look for a
	// failing disk, or an update of PostgreSQL or an extension. The fault becomes a note after five times the mean
	// interval between the crashes, and a minute at least.
	RepeatedCrashes Code = "repeated-crashes"

	// The member is in crash recovery or `pg_rewind`. [Wait](cluster-down.md#a-member-needs-time), and do not restart
	// it.
	MemberRecovering Code = "member-recovering"

	// The server is shutting down. Wait: if you kill it, it will need a crash recovery.
	MemberStopping Code = "member-stopping"

	// The member's files are missing, corrupt or of another history. **Keep the data unless another member is the
	// leader.**
	MemberDamaged Code = "member-damaged"

	// The member's data belongs to another cluster.
	ForeignData Code = "foreign-data"

	// etcd knows the cluster, but no member has its data. Look for an unmounted disk before you restore.
	ClusterDataLost Code = "cluster-data-lost"

	// Patroni has a member that the inventory lacks. Every run is refused, because that member could become the
	// leader, and no balancer would send clients to it. If no host can have the member's name, the printed command has
	// a digest in its place.
	UnknownMember Code = "unknown-member"

	// The cluster would not survive the loss of its leader, and no other fault explains why. Usually a tag or setting
	// of Patroni was changed by hand. If that setting is `etcd3.use_proxies`, restart Patroni after `site.yml`.
	FailoverImpossible Code = "failover-impossible"

	// A member's tag or replay delay differs from the inventory. Before you delay the leader, switch over.
	MemberSettingDiffers Code = "member-setting-differs"

	// The server lacks a locale that a database uses. If the fault outlasts `site.yml`, run `pgrun restart.yml -e
	// force=true`.
	LocaleMissing Code = "locale-missing"
)
