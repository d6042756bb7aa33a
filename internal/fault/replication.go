package fault

// Replication.
const (
	// A replica gets no WAL from the leader, and pgrun has found no cause. This is normal just after a failover. If it
	// lasts, read `pgrun logs`.
	NotStreaming Code = "not-streaming"

	// The leader rejects the replica's password, or has no pg_hba rule for it.
	ReplicationRejected Code = "replication-rejected"

	// The replica cannot use the next WAL record. It may have replayed what a former leader wrote
	// [after a failover](backups.md#after-a-failover). If the fault lasts,
	// [reinitialize the replica](hosts.md#reinitialize-a-replica).
	ReplicaDiverged Code = "replica-diverged"

	// No member has the WAL that the replica needs, so the replica must be reinitialized.
	WALRemoved Code = "wal-removed"

	// The replica's data is being copied. [Wait](cluster-down.md#a-member-needs-time).
	ReplicaCopying Code = "replica-copying"

	// The copy has failed, or [waits](hosts.md#where-a-replicas-data-comes-from) for a disk or a repository. Patroni
	// retries by itself. Repair the quoted error.
	ReplicaCopyFailed Code = "replica-copy-failed"

	// A replica streams, but is over 10 MiB behind or on another timeline. Lag is WAL that has not been *replayed*. If
	// the replica's timeline stays behind, reinitialize it.
	ReplicaLag Code = "replica-lag"

	// A replica has at least 32 MiB and 10 s of WAL to replay. `status` takes 3 to 16 s longer to measure the rate.
	ReplicaCatchingUp Code = "replica-catching-up"

	// A replica's lag is growing, and amounts to at least 30 s of the leader's writes. Pause bulk writes, or give the
	// replica a faster host.
	ReplicaFallingBehind Code = "replica-falling-behind"

	// WAL replay is paused, so readers get old data. PostgreSQL also pauses a replica that needs a restart to get the
	// leader's higher limits.
	ReplayPaused Code = "replay-paused"

	// A replica receives WAL but does not replay it, so its readers get old data and its promotion would hang. Replay
	// counts as stalled if it has not advanced:
	//
	// - for 2 s, while the startup process is suspended or has 32 MiB to replay;
	// - for 5 s with less WAL, unless it waits for a query, which `max_standby_streaming_delay` limits.
	//
	// A switchover does not choose a replica whose replay hangs. The balancers send it readers until its lag exceeds
	// `haproxy.max_lag`.
	ReplayStalled Code = "replay-stalled"

	// No replica is synchronous, or none at another site, so a commit would wait or could be lost. After a stalled
	// failover, Patroni 4.0.7 needs [a reload](alerts.md#nosynchronousstandby).
	NoSynchronousReplica Code = "no-synchronous-replica"

	// Too few synchronous replicas stream, or they have not confirmed a commit within 5 s. The printed command turns
	// synchronous replication off until the next `site.yml`. **A failover can then lose commits.**
	CommitsWaiting Code = "commits-waiting"

	// A replica's WAL receiver has been suspended, or has waited for one write, for 5 s.
	WALReceiverStalled Code = "wal-receiver-stalled"

	// A replica's slot is invalidated, and retains no WAL.
	MemberSlotLost Code = "member-slot-lost"

	// A slot of `patroni.slots` has exceeded `max_slot_wal_keep_size`. [Recreate it](slots.md#recreating-a-slot).
	SlotLost Code = "slot-lost"

	// A logical slot may not continue where its client left off, as
	// [after a restore](slots.md#after-a-restore-or-a-rollback) or [some failovers](slots.md#in-a-failover). The
	// client then misses changes without an error.
	SlotGap Code = "slot-gap"

	// The leader has a logical slot that [a failover would lose](slots.md#slots-that-are-not-permanent).
	SlotNotPermanent Code = "slot-not-permanent"

	// A replica that has run for a minute lacks a usable copy of a logical slot. If it were promoted, the slot's
	// client would miss changes. If the copy has only lost its WAL, let the client catch up, and Patroni copies the
	// slot again.
	SlotNotCopied Code = "slot-not-copied"

	// The leader lacks a slot of `patroni.slots`. A prepared transaction can hold up its creation.
	SlotMissing Code = "slot-missing"
)
