package failover

import "time"

// hangTime is how long a leader whose host responds may fail to serve. A busy leader is slow too, so this is long.
const hangTime = 20 * time.Second

// Limits are the times after which the watch votes against a leader.
type Limits struct {
	// Silence is for a host that does not respond at all. With 0 the watch never votes.
	Silence time.Duration
	// Crash is for a PostgreSQL that has crashed. With 0, Patroni's primary_start_timeout decides.
	Crash time.Duration
}

// signs is what a replica has seen of the leader.
type signs struct {
	answered time.Time // the last response of any program on its host
	pinged   time.Time // the last response in the session
	accepted time.Time // the last connection that the postmaster took
	// refusingSince is the start of the first connection after that which it did not take.
	refusingSince time.Time
	// mayCrash means that the server has served, and that no planned stop was seen since.
	mayCrash bool
	// isDown means that the last login found no server, or one in crash recovery.
	isDown bool
	// state is PostgreSQL's, as its Patroni reported it at stateAt.
	state   string
	stateAt time.Time
}

func (s signs) isSuspect(now time.Time) bool { return now.Sub(s.pinged) > suspicionTime }

// probePause returns the time between two attempts of the further probes.
func (s signs) probePause(now time.Time) time.Duration {
	switch {
	case now.Sub(s.answered) > hangTime:
		return time.Second
	case s.isSuspect(now):
		return min(suspicionTime, max(0, suspicionTime-now.Sub(s.answered)/2))
	case !s.refusingSince.IsZero():
		return time.Second
	}
	return acceptInterval
}

// judge returns why the leader does not serve, or "".
func (s signs) judge(now time.Time, limits Limits) Reason {
	// A firewall that rejects the port looks like a crash, except that Patroni still reaches the server.
	isRunning := s.state == "running" && now.Sub(s.stateAt) < 2*requestTimeout
	switch {
	case limits.Silence == 0:
	case limits.Crash > 0 && s.mayCrash && s.isDown && now.Sub(s.pinged) > limits.Crash &&
		(!isRunning || s.stateAt.Before(s.pinged)):
		return ReasonCrashed
	case now.Sub(s.answered) > limits.Silence:
		return ReasonSilent
	case isRunning && !s.refusingSince.IsZero() && now.Sub(s.refusingSince) > hangTime:
		return ReasonNoLogins
	}
	return ""
}
