package worker

import (
	"testing"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/packages/bundle"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

func TestNoRoleRunsOnAForeignHost(t *testing.T) {
	h := fake.New()
	h.Put("/var/lib/etcd/member/snap/db", "")
	s := newSession(Worker{
		Registry: runner.Registry{{Name: "scripted", New: func() runner.Role { return &scripted{} }}},
		Host:     h, Facts: func() runner.Facts { return runner.Facts{} },
	}, &outbox{progress: &progress{}})
	s.peers = []runner.Peer{{Name: "db1", Claims: []runner.Claims{{Role: "etcd", Folders: []string{"/var/lib/etcd/a"}}}}}
	ready := s.answerSetup(t.Context(),
		&wire.Setup{Host: "db1", Unlocked: true, Sections: map[string]string{"scripted": ""}})
	if ready.Downtime == nil || ready.Downtime.Kind != advice.KindRefused {
		t.Errorf("the controller gets %+v", ready)
	}
	for action, isRefused := range map[string]bool{"": true, "destroy-check": true, bundle.DownloadAction: false} {
		if _, _, err := s.prepareTarget("scripted", action); runner.IsRefused(err) != isRefused {
			t.Errorf("%q: %v", action, err)
		}
	}
	var events []runner.Event
	s.engine.Send = func(e runner.Event) { events = append(events, e) }
	s.reportStatuses(t.Context(), wire.Request{Show: []wire.Action{{Role: "scripted", Name: runner.ActionStatus}}})
	if len(events) != 1 || events[0].Finding.Code != fault.ForeignHost {
		t.Errorf("the status is %+v", events)
	}
}
