//go:build integration || bench

package harness

import "time"

const SwitchoverGap = 5 * time.Second // planned, with rto: fast

const (
	FailoverGap         = 30 * time.Second // leader lost, with rto: fast
	FailoverGapWithEtcd = 5 * time.Second  // more when etcd lost its leader with it
)

// UndisturbedGap is the longest gap where nothing restarts that clients use: half a second on a machine that has time,
// twice that on one that has not. No attempt may fail then.
const UndisturbedGap = time.Second

// How long clients of poolers wait at most.
const (
	MaxHold = 30 * time.Second // whatever dies
	HeldGap = 5 * time.Second  // Patroni itself takes two for a switchover, and all hosts share this machine
)

// How long writes may be out, by preset: a leader lost (ttl + loop_wait + primary_start_timeout's share, as the role's
// documentation promises), and a planned switchover.
const (
	LostNorm       = 41 * time.Second
	LostSafe       = 83 * time.Second
	LostWide       = 150 * time.Second
	SwitchoverNorm = 8 * time.Second
)
