package fault

// Standby clusters.
const (
	// The standby cluster gets no WAL. If its source is lost, [fail over](regions.md#failover). If the source no
	// longer has the WAL, run `region-rejoin.yml`.
	StandbyNotStreaming Code = "standby-not-streaming"

	// The standby cluster is over 64 MiB behind. Look for a slow link, bulk writes, or a long query on the standby
	// leader.
	StandbyLag Code = "standby-lag"

	// The standby cluster fell behind by more than `max_slot_wal_keep_size`, and may have to be reinitialized. Run
	// [`region-rejoin.yml`](regions.md#the-former-source-rejoins).
	StandbySlotLost Code = "standby-slot-lost"

	// The leader reaches no member of the other cluster at `patroni.rest_port`.
	RegionUnreachable Code = "region-unreachable"

	// [Both clusters accept writes](regions.md#two-primaries). **The repair discards the latest writes of one of
	// them.**
	TwoPrimaryClusters Code = "two-primary-clusters"

	// The other region has taken over. This cluster can [rejoin as its standby](regions.md#the-former-source-rejoins).
	ClusterFenced Code = "cluster-fenced"
)
