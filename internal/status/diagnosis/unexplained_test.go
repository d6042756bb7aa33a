package diagnosis

import (
	"testing"

	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/record"
)

func TestAPromisedNoIsAFault(t *testing.T) {
	route := func(b observed.Balancer) func(*scene) { return func(s *scene) { s.balancers["lb1"] = b } }
	shareIP := func(isHeld bool) func(*scene) {
		return func(s *scene) {
			s.layout.HasVirtualIP, s.more = true, list(record.Event("lb1", observed.VirtualIP{Held: isHeld}))
		}
	}
	for name, c := range map[string]struct {
		change func(*scene)
		want   fault.Code
	}{
		"healthy":              {shareIP(true), ""},
		"no holder":            {shareIP(false), fault.WritesImpossible},
		"no route":             {(*scene).dropLeader, fault.WritesImpossible},
		"a known cause":        {func(s *scene) { s.dropLeader(); s.faults = list(noWriter) }, ""},
		"no readers":           {route(observed.Balancer{Writes: members[:1]}), fault.ReadsImpossible},
		"no fallback":          {route(observed.Balancer{Writes: members[:1], MayRejectReads: true}), ""},
		"no backup":            {func(s *scene) { s.archives = []observed.Archive{{}} }, fault.RestoreImpossible},
		"no backup is wanted":  {func(s *scene) { s.archives, s.layout.HasBackups = nil, false }, ""},
		"no balancer is asked": {func(s *scene) { s.queried, s.balancers = members, nil }, ""},
		"a standby cluster": {func(s *scene) {
			s.dropLeader()
			s.changeViews(func(v *observed.Cluster) { v.Members[0].Primary, v.Members[0].StandbyLeader = false, true })
		}, ""},
	} {
		s := newScene()
		c.change(s)
		events, _ := partition(append(s.listRecords(), s.faults...), IsCompared)
		found := FindBrokenPromises(s.layout, events, s.queried)
		if len(found) != min(len(c.want), 1) || len(found) > 0 && found[0].Finding.Code != c.want {
			t.Errorf("%s: %+v", name, found)
		}
		if breaches := (Run{Hosts: allHosts}).Breaches(found); len(breaches) > 0 {
			t.Errorf("%s fails a run", name)
		}
	}
}
