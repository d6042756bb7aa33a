package member

import (
	"fmt"
	"time"
)

// Timing is how long Patroni waits for what, in seconds.
type Timing struct {
	RTO                                              string // the preset
	TTL, LoopWait, RetryTimeout, PrimaryStartTimeout int
	// Clients are without a leader for so long: at worst when one is lost, and when one hands over.
	failover, switchover int
}

// Presets are chosen so that loop_wait + 2*retry_timeout fits into ttl, and that a
// leader that cannot start is given up about as soon as a lost one.
func Presets() map[string]Timing {
	return map[string]Timing{
		"fast": {"fast", 20, 5, 5, 15, 29, 5},
		"norm": {"norm", 30, 5, 10, 25, 41, 8},
		"safe": {"safe", 60, 10, 20, 45, 83, 12},
		"wide": {"wide", 120, 20, 30, 95, 150, 20},
	}
}

// Loops is how long Patroni waits in n rounds of its loop.
func (t Timing) Loops(n int) time.Duration { return time.Duration(n*t.LoopWait) * time.Second }

// Failover is how long clients may be without a leader, at worst, when one is lost. Times of the
// section's own make it longer or shorter than the preset's.
func (t Timing) Failover() time.Duration {
	preset := Presets()[t.RTO]
	return time.Duration(t.failover+t.TTL-preset.TTL+t.LoopWait-preset.LoopWait) * time.Second
}

// Switchover is what the preset allows for a planned switchover.
func (t Timing) Switchover() time.Duration { return time.Duration(t.switchover) * time.Second }

// MostMargin is how long before the end of ttl the watchdog may restart the host: Patroni
// answers it once in a round of its loop, which takes loop_wait and retry_timeout at most.
func (t Timing) MostMargin() int { return t.TTL - t.LoopWait - t.RetryTimeout }

// Problem returns a key that breaks one of Patroni's rules, and how; "" means
// none.
func (t Timing) Problem() (key, message string) {
	switch {
	case t.TTL < 20:
		return "ttl", fmt.Sprintf("%d s is too short: Patroni takes 20 or more", t.TTL)
	case t.LoopWait < 1:
		return "loop_wait", fmt.Sprintf("%d s is too short: Patroni takes 1 or more", t.LoopWait)
	case t.RetryTimeout < 3:
		return "retry_timeout", fmt.Sprintf("%d s is too short: Patroni takes 3 or more", t.RetryTimeout)
	case t.PrimaryStartTimeout < 0:
		return "primary_start_timeout", "cannot be negative"
	case t.LoopWait+2*t.RetryTimeout > t.TTL:
		return "ttl", fmt.Sprintf("loop_wait + 2 * retry_timeout = %d + 2 * %d = %d s does not fit into ttl = %d s: "+
			"the leader would lose its key while it still tries; raise ttl to %d or lower the others",
			t.LoopWait, t.RetryTimeout, t.LoopWait+2*t.RetryTimeout, t.TTL, t.LoopWait+2*t.RetryTimeout)
	}
	return "", ""
}
