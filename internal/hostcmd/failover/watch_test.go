package failover

import "testing"

func TestOnlyFreshVotesOfAllVotersAreUnanimous(t *testing.T) {
	vote := func(f *fakeCluster, r report) {
		r.Tenure += f.read().tenure()
		f.put(reportsPrefix+"b", string(marshal(r)))
	}
	silent := report{Reason: ReasonSilent}
	for name, c := range map[string]struct {
		sync string
		// before and after are the reports of b around the last time at which a saw the leader serve.
		before, after report
		want          bool
	}{
		"both vote":                    {sync: twoVoters, after: silent, want: true},
		"/sync has capital letters":    {sync: `{"leader":"l","sync_standby":"A,B"}`, after: silent, want: true},
		"the only voter":               {sync: voterA, want: true},
		"the other does not vote":      {sync: twoVoters},
		"its report is no vote":        {sync: twoVoters, after: report{HasLeft: true}},
		"the leader has served since":  {sync: twoVoters, before: silent},
		"it was about another tenure":  {sync: twoVoters, after: report{Reason: ReasonSilent, Tenure: -1}},
		"a voter's member key is gone": {sync: `{"leader":"l","sync_standby":"a,b,c"}`, after: silent},
	} {
		f := newFakeCluster(t, modeQuorum, c.sync)
		vote(f, c.before)
		w := &watch{member: f.member("a"), servedAt: f.revision}
		if c.after != (report{}) {
			vote(f, c.after)
		}
		if now := f.read(); w.isUnanimous(now, now.TrustedSync()) != c.want {
			t.Errorf("%s: want %t", name, c.want)
		}
	}
}
