package fault

// etcd.
const (
	// At least half of etcd's members are down, so writes may have stopped. If their hosts are lost for good,
	// [recover the quorum](lost-quorum.md). If etcd's data is damaged or missing, and no quorum is left to copy it
	// from, [rebuild etcd](lost-quorum.md#rebuild-etcd).
	EtcdNoQuorum Code = "etcd-no-quorum"

	// The other members have a quorum without this member. Its data may be an old copy, as from a disk image: then
	// stop etcd, move the data away, and run `site.yml`.
	EtcdOutsideQuorum Code = "etcd-outside-quorum"

	// A member does not respond, lags, is still a learner or is not in the inventory. Restarts are refused meanwhile.
	// Repair the member that the fault names.
	EtcdUnhealthy Code = "etcd-unhealthy"

	// Patroni cannot read etcd. Check etcd's members, the network and the certificates.
	EtcdUnreachable Code = "etcd-unreachable"

	// etcd has reached `etcd.quota_mb` and rejects writes, so no replica could take over.
	EtcdFull Code = "etcd-full"

	// etcd has used more than 80 % of `etcd.quota_mb`.
	EtcdNearlyFull Code = "etcd-nearly-full"

	// A member's data is damaged, or belongs to another user. **Keep the data unless the other members have a
	// quorum.**
	EtcdDataUnusable Code = "etcd-data-unusable"

	// The data belongs to a member that was removed by hand, to another address or to another cluster.
	EtcdWrongData Code = "etcd-wrong-data"
)
