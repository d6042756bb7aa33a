package fault

// Sessions.
const (
	// Sessions are queued behind a lock. The fault names the session that holds it, and prints a command that ends
	// that session, provided that it is still in the same transaction. Ask the transaction manager before you roll
	// back a prepared transaction. To prevent queues, give migrations a `lock_timeout`, and use
	// `pg_advisory_xact_lock` behind a pooler.
	//
	// A queue is reported when three sessions have waited 5 s, or one session 30 s. For an advisory lock it takes 10
	// sessions.
	LockQueue Code = "lock-queue"

	// Readers on a replica wait for a lock that a transaction took on the primary, with the thresholds of
	// [lock-queue](#lock-queue). End the transaction there, and **never the replica's startup process**.
	ReplayLockQueue Code = "replay-lock-queue"

	// A login has waited 2 s for a lock on a system catalog, as during `VACUUM FULL`. Never end the holder with `kill
	// -9`.
	CatalogLocked Code = "catalog-locked"

	// Sessions have stalled for 5 s on an LWLock, a buffer pin, another process or an extension, or 20 long statements
	// keep waiting there. For a buffer pin, look for an open cursor.
	SessionsStuck Code = "sessions-stuck"

	// An idle or prepared transaction is six hours old, so tables may bloat. An active transaction, or pg_dump's, is
	// only a note.
	LongTransaction Code = "long-transaction"

	// A role keeps getting an error that the operator must fix. The threshold is 3 in 5 minutes for an exhausted
	// sequence, an I/O error, a data file's mode, a missing replica identity or wraparound. Other errors must occur in
	// 8 different seconds of a minute. The fault quotes the last error, and `-v` shows its statement.
	SessionErrors Code = "session-errors"

	// A role's statements failed 3 times in 5 minutes for lack of memory, disk, files or processes, or in 8 seconds of
	// a minute at a limit such as `temp_file_limit`. If shared memory was deleted, as by logind's `RemoveIPC`, only a
	// restart helps. If the server cannot fork, check `TasksMax` and `LimitNPROC` of patroni.service.
	InsufficientResources Code = "insufficient-resources"

	// WAL replay cancelled a role's queries on a replica in 8 different seconds of a minute. A higher
	// `max_standby_streaming_delay` helps, but lets replicas lag. It also delays a failover: a promotion waits for a
	// query that holds up replay, and with `-1` until that query ends. The alternative is `hot_standby_feedback`.
	RecoveryConflicts Code = "recovery-conflicts"

	// A role's writes on the primary failed 3 times in 5 minutes with "read-only transaction". Usually a client's
	// `SET` has stayed on a pooled connection. Let clients use `BEGIN READ ONLY` instead. PgBouncer 1.26 also keeps a
	// former default for its clients, until `pgrun reconnect.yml -e disconnect=true` disconnects them.
	ReadOnlySessions Code = "read-only-sessions"

	// `default_transaction_read_only` is on for the cluster, a database, its owner, or a role that keeps trying to
	// write. If that is intended, add it to the inventory.
	ReadOnlyDefault Code = "read-only-default"
)
