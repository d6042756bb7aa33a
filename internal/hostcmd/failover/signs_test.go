package failover

import (
	"testing"
	"time"
)

func TestJudgeSigns(t *testing.T) {
	now := time.Now()
	ago := func(seconds float64) time.Time { return now.Add(-time.Duration(seconds * float64(time.Second))) }
	limits := Limits{Silence: 2 * time.Second, Crash: time.Second}
	// The session has ended some seconds ago, and Patroni has just reported a state.
	ended := func(seconds float64, state string, isDown bool) signs {
		return signs{
			answered: now, pinged: ago(seconds), refusingSince: ago(seconds), mayCrash: true, isDown: isDown,
			state: state, stateAt: now,
		}
	}
	silent := func(seconds float64) signs {
		return signs{answered: ago(seconds), pinged: ago(seconds), refusingSince: ago(seconds), mayCrash: true}
	}
	planned := ended(60, "restarting", true)
	planned.mayCrash = false
	unnoticed := ended(1.5, "running", true)
	unnoticed.stateAt = ago(3)
	for name, c := range map[string]struct {
		signs  signs
		limits Limits
		want   Reason
	}{
		"healthy":                          {signs{answered: now, pinged: now, mayCrash: true}, limits, ""},
		"busy: it only takes connections":  {signs{answered: ago(1), pinged: ago(60), mayCrash: true}, limits, ""},
		"busy: only Patroni responds":      {ended(15, "running", false), limits, ""},
		"a cut of one second":              {silent(1.5), limits, ""},
		"a lost host":                      {silent(2.1), limits, ReasonSilent},
		"a lost host, with the watch off":  {silent(60), Limits{}, ""},
		"a crash, just now":                {ended(0.5, "crashed", true), limits, ""},
		"a crash":                          {ended(1.5, "crashed", true), limits, ReasonCrashed},
		"a crash after Patroni's report":   {unnoticed, limits, ReasonCrashed},
		"a crash that is left to Patroni":  {ended(60, "starting", true), Limits{Silence: limits.Silence}, ""},
		"a planned restart":                {planned, limits, ""},
		"a port that is rejected, briefly": {ended(15, "running", true), limits, ""},
		"a port that is rejected":          {ended(21, "running", true), limits, ReasonNoLogins},
		"a frozen postmaster, whose backends respond": {
			signs{answered: now, pinged: now, refusingSince: ago(21), state: "running", stateAt: now}, limits, ReasonNoLogins,
		},
	} {
		if got := c.signs.judge(now, c.limits); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
