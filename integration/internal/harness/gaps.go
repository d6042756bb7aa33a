//go:build integration || bench

package harness

import "time"

const SwitchoverGap = 5 * time.Second // planned, with rto: fast

const (
	FailoverGap         = 30 * time.Second // leader lost, with rto: fast
	FailoverGapWithEtcd = 5 * time.Second  // added if the same host was also the etcd leader
)

// Budgets for the write gap when the watch releases the leader key.
const (
	LostFast      = 5 * time.Second // the leader's host is killed, frozen or cut off, with rto: fast
	LostNormEarly = 8 * time.Second // the same with rto: norm
	CrashGap      = 4 * time.Second
	HangGap       = 45 * time.Second // its disk or its postmaster hangs, or its port is blocked
)

// UndisturbedGap is the budget for the write gap when no service that clients use restarts. The gap is half a second on
// an idle machine, and twice that on a busy one. No write may fail in that case.
const UndisturbedGap = time.Second

// Maximum waits for clients of poolers.
const (
	MaxHold = 30 * time.Second // after any failure
	HeldGap = 5 * time.Second  // Patroni alone needs 2 s for a switchover, and all hosts share this machine
)

// Budgets for the write outage: after the loss of the leader, by rto preset (ttl + loop_wait + a share of
// primary_start_timeout, as the role's documentation promises), and for a planned switchover.
const (
	LostNorm       = 41 * time.Second
	LostSafe       = 83 * time.Second
	LostWide       = 150 * time.Second
	SwitchoverNorm = 8 * time.Second
)
