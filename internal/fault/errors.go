package fault

// The faults that the logs of the servers and the poolers show.
const (
	BackgroundErrors      Code = "background-errors"
	DataCorrupted         Code = "data-corrupted"
	InsufficientResources Code = "insufficient-resources"
	LoginsRefused         Code = "logins-refused"
	PoolSessionState      Code = "pool-session-state"
	PoolerErrors          Code = "pooler-errors"
	ReadOnlySessions      Code = "read-only-sessions"
	RecoveryConflicts     Code = "recovery-conflicts"
	RepeatedCrashes       Code = "repeated-crashes"
	SessionErrors         Code = "session-errors"
)
