package diagnosis

import (
	"fmt"
	"testing"

	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/runner"
)

func failRead(host, role string) runner.Event {
	return newFault(host, role, role+" was not read", runner.Finding{Kind: runner.FaultUnknown})
}

// askOnly leaves the reports of one member, in a cluster without balancers.
func (s *scene) askOnly(host string) {
	s.views, s.etcd = map[string]observed.Cluster{host: s.views[host]}, map[string]bool{host: true}
	s.layout.Balancers, s.balancers, s.queried = nil, nil, []string{host}
}

func TestUnknownIsNotDown(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*scene)
		states string // writes, reads, failover
	}{
		"no Patroni was read": {func(s *scene) {
			s.views, s.layout.Balancers, s.balancers = nil, nil, nil
			s.faults = list(failRead("db1", "patroni"), failRead("db2", "patroni"), failRead("db3", "patroni"))
		}, "unknown unknown unknown"},
		"Patroni is down, and another role was not read": {func(s *scene) {
			s.views, s.faults = nil, list(failRead("db1", "pki"))
		}, "no no no"},
		"HAProxy was not read": {func(s *scene) {
			s.balancers, s.faults = nil, list(failRead("lb1", "haproxy"))
		}, "unknown unknown yes"},
		"keepalived was not read": {func(s *scene) {
			s.layout.HasVirtualIP, s.faults = true, list(failRead("lb1", "keepalived"))
		}, "unknown unknown yes"},
		"etcd was not read": {func(s *scene) {
			delete(s.etcd, "db3")
			s.faults = list(failRead("db3", "etcd"))
		}, "yes yes unknown"},
		"one replica was asked": {func(s *scene) { s.askOnly("db2") }, "yes yes unknown"},
		"it misses the leader": {func(s *scene) {
			s.hideLeader()
			s.askOnly("db2")
		}, "unknown yes unknown"},
		"it is cut off, with a stale view": {func(s *scene) {
			s.views["db2"] = observed.Cluster{ReadsEtcd: true, Members: []observed.Member{{Name: "db2", Up: true}}}
			s.askOnly("db2")
			s.etcd["db2"] = false
		}, "unknown yes unknown"},
		"it is cut off": {func(s *scene) {
			s.views["db2"] = observed.Cluster{Members: []observed.Member{{Name: "db2"}}}
			s.askOnly("db2")
		}, "unknown unknown unknown"},
	} {
		s := newScene()
		c.change(s)
		i := s.assess()
		if got := fmt.Sprint(i.Writes.State, " ", i.Reads.State, " ", i.Failover.State); got != c.states {
			t.Errorf("%s: %s, want %s: %+v", name, got, c.states, i)
		}
	}
}

func TestUnknownStatesOfAHostAreOneFault(t *testing.T) {
	down := newFault("db2", "patroni", "inactive", runner.Finding{Layer: runner.LayerDatabase, Kind: runner.FaultDown})
	faults := Fold(Order(list(failRead("db1", "etcd"), failRead("db1", "patroni"), down), members), members)
	if len(faults) != 2 || faults[0].Cause.Why != "inactive" || len(faults[1].Effects) != 1 {
		t.Errorf("faults: %+v", faults)
	}
}

func TestDescribeUnasked(t *testing.T) {
	s := newScene()
	records := list(record.Event("db3", s.layout), record.Event("db3", s.views["db3"]))
	const want = "Not all hosts were asked: Patroni reports that db1 is the leader, db2 is a synchronous replica; " +
		"the state of lb1 is unknown."
	if got := DescribeUnasked(records, []string{"db3"}); got != want {
		t.Error(got)
	}
	if got := DescribeUnasked(records, allHosts); got != "" {
		t.Error(got)
	}
}
