package failover

import (
	"testing"
	"testing/synctest"
)

func TestInAnEmptiedEtcdOnlyTheNewestOfAllMembersIsPromoted(t *testing.T) {
	for name, c := range map[string]struct {
		positions  map[string]int // of the other members; a is at 100
		isPromoted bool
		wantHolder string
	}{
		"a member is down":  {map[string]int{"b": 90}, false, "a"},
		"a member is ahead": {map[string]int{"b": 90, "l": 110}, false, "l"},
		"none is ahead":     {map[string]int{"b": 90, "l": 100}, true, "a"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeCluster(t, modeQuorum, "")
				f.put(termKey, "")
				f.put(leaderKey, "a")
				f.runReplica("a", 100)
				for other, position := range c.positions {
					f.runReplica(other, position)
				}
				a := f.member("a")
				a.RestAPI.Allowlist = []string{"10.0.0.1/32", "10.0.0.2/32", "10.0.0.3/32"}
				err := a.prove(t.Context())
				if holder := f.read().holder; (err == nil) != c.isPromoted || holder != c.wantHolder {
					t.Errorf("the proof returned %v, and %s holds the key", err, holder)
				}
			})
		})
	}
}
