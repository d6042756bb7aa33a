package wire

import "time"

// TimerRule says what a pushed run does if an instance's own timer holds the host's lock.
type TimerRule string

// The rules. A host that is no instance has none.
const (
	AwaitTimer     TimerRule = "await"
	InterruptTimer TimerRule = "interrupt"
)

// TimerTimeout is how long a pushed run waits for the timer's.
const TimerTimeout = time.Minute
