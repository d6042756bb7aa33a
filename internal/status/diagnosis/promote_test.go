package diagnosis

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/runner"
)

func TestFailoverIsAdvisedForALeaderThatDoesNotServe(t *testing.T) {
	stop := func(host string, code fault.Code, stops runner.Ability) func(*scene) {
		f := runner.Finding{Code: code, Layer: runner.LayerDatabase, Kind: runner.FaultCause, Stops: stops}.
			Cure(string(code), advice.Say("repair it"))
		return func(s *scene) { s.faults = append(s.faults, newFault(host, rolePatroni, f.String(), f)) }
	}
	hang := stop("db1", fault.PostgresHangs, runner.Writes)
	block := func(s *scene) { s.dropLeader(); s.faults = list(breakLink("lb1", "db1", 8008)) }
	silence := func(s *scene) {
		s.silenceLeader()
		s.dropLeader()
		s.more = list(record.Event("db1", observed.RenewedLock{}))
	}
	for name, c := range map[string]struct {
		changes   []func(*scene)
		isAdvised bool
	}{
		"PostgreSQL hangs":     {[]func(*scene){hang}, true},
		"the disk hangs":       {[]func(*scene){stop("db1", fault.DiskStalled, runner.Writes)}, true},
		"a blocked port":       {[]func(*scene){block}, true},
		"a silent REST API":    {[]func(*scene){silence}, true},
		"a replica hangs":      {[]func(*scene){stop("db3", fault.PostgresHangs, runner.Writes)}, false},
		"the leader is dead":   {[]func(*scene){(*scene).killLeader}, false},
		"no candidate":         {[]func(*scene){hang, (*scene).barReplicas}, false},
		"the candidate hangs":  {[]func(*scene){hang, stop("db2", fault.ReplayStalled, runner.Failover)}, false},
		"Patroni is paused":    {[]func(*scene){hang, withViews(func(v *observed.Cluster) { v.Paused = true })}, false},
		"a replicated setting": {[]func(*scene){stop("db1", fault.ReadOnlyDefault, runner.Writes)}, false},
	} {
		s := newScene()
		for _, change := range c.changes {
			change(s)
		}
		if faults, _ := s.diagnose(); strings.Contains(faults[0].Cause.Why, "failover.yml") != c.isAdvised {
			t.Errorf("%s:\n%s", name, formatFolded(faults))
		}
	}
}
