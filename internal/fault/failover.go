package fault

// What the inventory promises does not hold, and no host has reported why.
const (
	WritesImpossible  Code = "writes-impossible"
	ReadsImpossible   Code = "reads-impossible"
	RestoreImpossible Code = "restore-impossible"
)

// Failovers.
const (
	// FailoverImpossible is a cluster that would not survive the loss of its leader, against its inventory's promise.
	FailoverImpossible Code = "failover-impossible"
	// CommitsLost is WAL that a member had and the leader's timeline lacks. It may hold acknowledged commits.
	CommitsLost Code = "commits-lost"
	// WatchDown is a database host on which pgrun-watch.service does not run.
	WatchDown Code = "watch-down"
)
