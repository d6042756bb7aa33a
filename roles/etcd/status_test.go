package etcd

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/pgrun/pgrun/internal/base/neterr"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

func TestASlowMemberIsNotAdvisedToDropItsData(t *testing.T) {
	for _, timesOut := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			s, in := threeHealthy("db3"), newInventory("")
			h := asMember(t, s, "")
			h.Handle("POST", "http://10.0.0.3:2379/v3/maintenance/status", func(modules.Request) (*modules.Response, error) {
				if timesOut {
					return nil, &neterr.NoAnswerError{}
				}
				return &modules.Response{Status: 200, Body: []byte("{}")}, nil // without a leader
			})
			found := runner.AllFindings(in.Action(t, "db3", Name, "status").Show(t.Context(), in.Observer(t, "db3", Name, h)))
			isOutside := slices.ContainsFunc(found, func(f runner.Finding) bool { return f.Code == fault.EtcdOutsideQuorum })
			if len(found) == 0 || isOutside == timesOut {
				t.Errorf("timeout %t: %+v", timesOut, found)
			}
		})
	}
}
