package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/runner"
)

// scene is what the hosts of a cluster report. In a new one all is healthy, and db1 is the leader.
type scene struct {
	layout    observed.Layout
	views     map[string]observed.Cluster
	etcd      map[string]bool
	balancers map[string]observed.Balancer
	holder    string
	archives  []observed.Archive
	archiver  observed.Archiver
	faults    []runner.Event
	more      []runner.Event // records
	queried   []string
}

var archivedUntil = time.Date(2026, 12, 29, 12, 0, 0, 0, time.UTC)

func newScene() *scene {
	s := &scene{
		layout: observed.Layout{Members: members, Etcd: members, Balancers: []string{"lb1"}, HasBackups: true},
		views:  map[string]observed.Cluster{}, etcd: map[string]bool{}, queried: allHosts,
		balancers: map[string]observed.Balancer{"lb1": {Writes: members[:1], Reads: members[1:]}},
		archives:  []observed.Archive{{Repository: "backup1", Until: archivedUntil, Current: true}},
	}
	for _, host := range members {
		s.etcd[host] = true
		s.views[host] = observed.Cluster{Leader: "db1", ReadsEtcd: true, Synchronous: true, Members: []observed.Member{
			{Name: "db1", Up: true, Primary: true}, {Name: "db2", Up: true, Candidate: true, Synchronous: true},
			{Name: "db3", Up: true, Candidate: true},
		}}
	}
	return s
}

func (s *scene) changeViews(change func(*observed.Cluster)) {
	for host, view := range s.views {
		change(&view)
		s.views[host] = view
	}
}

// hideLeader makes db1 silent for the other members.
func (s *scene) hideLeader() {
	for _, host := range members[1:] {
		view := s.views[host]
		view.Members, view.LockLeft = view.Members[1:], 12*time.Second
		s.views[host] = view
	}
}

func (s *scene) killLeader() {
	s.hideLeader()
	delete(s.views, "db1")
	delete(s.etcd, "db1")
	s.faults = list(failLogin("db1"), breakLink("db2", "db1", 0))
}

func (s *scene) assess() runner.Impact {
	_, impact := s.diagnose()
	return impact
}

func (s *scene) diagnose() ([]Fault, runner.Impact) {
	return Diagnose(s.listRecords(), Order(s.faults, s.queried), s.queried)
}

func (s *scene) listRecords() []runner.Event {
	records := list(record.Event("db1", s.layout), record.Event(s.holder, observed.VirtualIP{Held: s.holder != ""}))
	for host, view := range s.views {
		records = append(records, record.Event(host, view))
	}
	records = append(records, record.Event("db1", s.archiver))
	for host, inQuorum := range s.etcd {
		records = append(records, record.Event(host, observed.Etcd{InQuorum: inQuorum}))
	}
	for host, b := range s.balancers {
		records = append(records, record.Event(host, b))
	}
	for _, a := range s.archives {
		records = append(records, record.Event("backup1", a))
	}
	return append(records, s.more...)
}

func block(host string, f runner.Finding) func(*scene) {
	f.What, f.Harm = advice.Say("the cause"), "blocked"
	return func(s *scene) { s.faults = list(newFault(host, "role", "blocked: advice", f)) }
}

func TestImpact(t *testing.T) {
	for name, c := range map[string]struct {
		change       func(*scene)
		states, text string // writes, reads, failover, restore; a part of their reasons
	}{
		"healthy": {func(*scene) {}, "yes yes yes yes",
			"on db1, through lb1; on db2, db3, through lb1; to db2; up to 2026"},
		"dead leader": {(*scene).killLeader, "no yes no yes", "a failover is under way; the lock of db1 expires in 12 s"},
		"dead leader during a pause": {func(s *scene) {
			s.killLeader()
			s.changeViews(func(v *observed.Cluster) { v.Paused = true })
		}, "no yes no yes", "db1 is lost, and Patroni is paused"},
		"leader that is cut off, with a stale view": {func(s *scene) {
			s.hideLeader()
			view := s.views["db1"]
			view.Members = view.Members[:1]
			s.views["db1"], s.etcd["db1"] = view, false
		}, "no yes no yes", "expires in 12 s"},
		"leader whose REST API the members cannot reach": {(*scene).hideLeader, "yes yes yes yes", "on db1"},
		"failsafe mode": {func(s *scene) {
			s.changeViews(func(v *observed.Cluster) { v.ReadsEtcd, v.Leader = false, "" })
		}, "yes yes no yes", "cannot read etcd"},
		"standby cluster": {func(s *scene) {
			s.changeViews(func(v *observed.Cluster) { v.Members[0].Primary, v.Members[0].StandbyLeader = false, true })
		}, "no yes yes yes", "standby cluster"},
		"only the leader's login fails": {func(s *scene) {
			delete(s.views, "db1")
			s.faults = list(failLogin("db1"))
		}, "yes yes yes yes", "on db1"},
		"no login works": {func(s *scene) {
			s.views, s.balancers, s.archives = nil, nil, nil
			s.faults = list(failLogin("db1"), failLogin("db2"), failLogin("db3"), failLogin("lb1"))
		}, "unknown unknown unknown unknown", "no member has reported"},
		"limited to one member": {func(s *scene) {
			s.balancers, s.archives, s.etcd, s.queried = nil, nil, map[string]bool{"db2": true}, members[1:2]
		}, "unknown unknown unknown unknown", "the balancer lb1 has not reported"},
		"a member of etcd is down": {func(s *scene) { s.etcd["db3"] = false }, "yes yes no yes", "1 of 3 members"},
		"no synchronous replica": {func(s *scene) {
			s.changeViews(func(v *observed.Cluster) { v.Members[1].Synchronous = false })
		}, "yes yes no yes", "no replica can take over"},
		"unreachable candidate": {func(s *scene) {
			s.balancers["lb1"] = observed.Balancer{Writes: members[:1], Reads: members[2:], Unreachable: members[1:2]}
		}, "yes yes no yes", "Patroni may promote db2, to which lb1 cannot send clients"},
		"HAProxy is down": {func(s *scene) { s.balancers = nil }, "no no yes yes", "HAProxy is not serving on lb1"},
		"one of two balancers is down": {func(s *scene) {
			s.layout.Balancers = []string{"backup1", "lb1"}
		}, "yes yes yes yes", "through lb1"},
		"the virtual IP is on the broken balancer": {func(s *scene) {
			s.layout.Balancers, s.layout.HasVirtualIP, s.holder = []string{"backup1", "lb1"}, true, "backup1"
		}, "no no yes yes", "not serving on backup1"},
		"nobody has the virtual IP": {func(s *scene) { s.layout.HasVirtualIP = true }, "no no yes yes", "virtual IP"},
		"a full pool":               {block("lb1", runner.Finding{Hinders: runner.Writes}), "partly yes yes yes", "blocked"},
		"a read-only leader":        {block("db1", runner.Finding{Stops: runner.Writes}), "no yes yes yes", "blocked"},
		"commits wait": {
			block("db1", runner.Finding{Stops: runner.Writes, Hosts: members}), "no yes yes yes", "blocked",
		},
		"a password has expired on the replicas too": {
			block("db1", runner.Finding{Code: fault.PasswordExpired, Hinders: runner.Writes | runner.Reads}),
			"partly partly yes yes", "blocked",
		},
		"no harm is given": {func(s *scene) {
			s.faults = list(newFault("db1", "preflight", "full", runner.Finding{Hinders: runner.Writes}))
		}, "partly yes yes yes", "some clients cannot write on db1;"},
		"a full replica": {
			block("db2", runner.Finding{Stops: runner.Writes | runner.Reads}), "yes yes yes yes", "on db3, through lb1",
		},
		"failing archiver": {block("db1", runner.Finding{Stops: runner.Restore}), "yes yes yes partly", "not archived"},
		"a dead backup host": {func(s *scene) {
			block("db1", runner.Finding{Stops: runner.Restore})(s)
			s.faults = append(s.faults, failLogin("backup1"), breakLink("db1", "backup1", 0))
			s.archives, s.layout.BackupHosts = nil, []string{"backup1"}
		}, "yes yes yes unknown", "the backup host backup1 is down; new WAL is not archived"},
		"a gap": {func(s *scene) {
			s.archives[0].Current, s.archives[0].Why = false, "a gap"
		}, "yes yes yes partly", "up to 2026-12-29 12:00:00Z, from backup1; a gap"},
		"the archiver is behind": {func(s *scene) {
			s.archiver = observed.Archiver{Until: archivedUntil.Add(-time.Hour), Bytes: 3e9, Age: time.Hour}
		}, "yes yes yes yes", "11:00:00Z, from backup1; 3.0 GB of WAL wait to be archived, the oldest for 60 min"},
		"a slow listing": {func(s *scene) {
			s.archives = []observed.Archive{{Why: "there is no backup yet"}, {IsUnknown: true, Why: "too slow"}}
		}, "yes yes yes unknown", "too slow"},
		"a gap in one of two repositories": {func(s *scene) {
			block("backup1", runner.Finding{Stops: runner.Restore})(s)
			s.archives = slices.Insert(s.archives, 0, observed.Archive{Repository: "s3", Until: archivedUntil})
		}, "yes yes yes yes", "from backup1"},
		"stopped": {func(s *scene) {
			block("db1", runner.Finding{Stopped: true})(s)
			s.views, s.archives = nil, nil
		}, "no no no unknown", "stopped"},
	} {
		s := newScene()
		c.change(s)
		i := s.assess()
		states := fmt.Sprintf("%s %s %s %s", i.Writes.State, i.Reads.State, i.Failover.State, i.Restore.State)
		text := strings.Join([]string{i.Writes.Why, i.Reads.Why, i.Failover.Why, i.Restore.Why}, "; ")
		if states != c.states || !strings.Contains(text, c.text) {
			t.Errorf("%s: got %s (%s), want %s (%s)", name, states, text, c.states, c.text)
		}
	}
}

func TestASilentBalancerAtItsLimitServesSomeClients(t *testing.T) {
	s := newScene()
	s.balancers = nil
	s.faults = list(newFault("lb1", roleHAProxy, "full", runner.Finding{
		Code: fault.BalancerClientLimit, Hinders: runner.Writes | runner.Reads,
	}))
	got := s.assess()
	if got.Writes.State != VerdictPartly || got.Reads.Why != "some clients cannot connect on lb1" {
		t.Errorf("%+v", got)
	}
}

func TestADamagedMemberIsNotOfferedForAFailover(t *testing.T) {
	for _, code := range []fault.Code{fault.DataCorrupted, fault.ChecksumFailures} {
		for host, want := range map[string]runner.Verdict{
			"db1": yes("to db2"), "db2": no("db2 would take over with damaged data"),
		} {
			s := newScene()
			block(host, runner.Finding{Code: code})(s)
			if got := s.assess().Failover; got != want {
				t.Errorf("%s on %s: %+v", code, host, got)
			}
		}
	}
}

func TestImpactOfAClosedCluster(t *testing.T) {
	for isPartial, want := range map[bool]runner.VerdictState{false: VerdictNo, true: VerdictPartly} {
		got := Assess(list(record.Event("db1", observed.Layout{Members: members}),
			record.Event("db1", newScene().views["db1"]),
			record.Event("db1", observed.Closed{Why: "an import", IsPartial: isPartial})), nil, members)
		if got.Writes.State != want || got.Reads.State != want || got.Failover.State != VerdictYes {
			t.Errorf("want %s, got %+v", want, got)
		}
	}
}

func TestImpactDoesNotRepeatCause(t *testing.T) {
	s := newScene()
	s.faults = list(newFault("db2", rolePatroni, "db2 is catching up (299 MB behind)",
		runner.Finding{Code: fault.ReplicaCatchingUp, Stops: runner.Failover}))
	if got := s.assess().Failover; got != no("db2 is too far behind to take over") {
		t.Error(got)
	}
}
