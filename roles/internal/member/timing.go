package member

import (
	"fmt"
	"time"
)

// Timing holds the timeouts of Patroni and of the watch, in seconds.
type Timing struct {
	RTO                                              string // the preset
	TTL, LoopWait, RetryTimeout, PrimaryStartTimeout int
	// Silence is how long the leader's host may be silent before the watch releases its key, if IsEarly is set.
	Silence int
	IsEarly bool
	// AwaitsRestart means that the inventory sets primary_start_timeout, so the watch leaves a crash to Patroni.
	AwaitsRestart bool
	// How long clients may be without a leader: until its key has expired, with an early release, and in a switchover.
	failover, earlyFailover, Switchover int
}

// Presets returns the timing presets for patroni.rto. In each preset, loop_wait + 2*retry_timeout fits into ttl, and a
// leader that cannot start is replaced about as quickly as a lost one.
func Presets() map[string]Timing {
	return map[string]Timing{
		"fast": {"fast", 20, 5, 5, 15, 2, true, false, 35, 10, 5},
		"norm": {"norm", 30, 5, 10, 25, 4, true, false, 41, 15, 8},
		"safe": {"safe", 60, 10, 20, 45, 10, false, false, 83, 30, 12},
		"wide": {"wide", 120, 20, 30, 95, 20, false, false, 150, 50, 20},
	}
}

// Loops returns the duration of n HA loops.
func (t Timing) Loops(n int) time.Duration { return time.Duration(n*t.LoopWait) * time.Second }

// Failover returns the worst-case time that clients are without a leader whose key has to expire. A shorter loop_wait
// does not make it expire sooner.
func (t Timing) Failover() time.Duration {
	preset := Presets()[t.RTO]
	return time.Duration(t.failover+t.TTL-preset.TTL+max(0, t.LoopWait-preset.LoopWait)) * time.Second
}

// PromisedFailover returns the longest outage that a drill accepts after the loss of the leader.
func (t Timing) PromisedFailover() time.Duration {
	if t.IsEarly {
		return time.Duration(t.earlyFailover) * time.Second
	}
	return t.Failover()
}

// MaxMargin returns the maximum watchdog safety margin. Patroni sends one keepalive per HA loop, and a loop takes at
// most loop_wait plus retry_timeout.
func (t Timing) MaxMargin() int { return t.TTL - t.LoopWait - t.RetryTimeout }

// Problem returns the name of a timing option that violates one of Patroni's rules, with a message, or "" if there is
// none.
func (t Timing) Problem() (key, message string) {
	switch {
	case t.TTL < 20:
		return "ttl", fmt.Sprintf("%d s is too short: Patroni requires 20 or more", t.TTL)
	case t.LoopWait < 1:
		return "loop_wait", fmt.Sprintf("%d s is too short: Patroni requires 1 or more", t.LoopWait)
	case t.RetryTimeout < 3:
		return "retry_timeout", fmt.Sprintf("%d s is too short: Patroni requires 3 or more", t.RetryTimeout)
	case t.PrimaryStartTimeout < 0:
		return "primary_start_timeout", "cannot be negative, except for -1, which fails over at once"
	case t.LoopWait+2*t.RetryTimeout > t.TTL:
		return "ttl", fmt.Sprintf("loop_wait + 2 * retry_timeout = %d + 2 * %d = %d s does not fit into ttl = %d s: the "+
			"leader would lose its key while it is still retrying; raise ttl to %d or lower loop_wait or retry_timeout",
			t.LoopWait, t.RetryTimeout, t.LoopWait+2*t.RetryTimeout, t.TTL, t.LoopWait+2*t.RetryTimeout)
	}
	return "", ""
}
