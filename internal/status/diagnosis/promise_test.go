package diagnosis

import (
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/runner"
)

// silenceLeader makes db1's REST API fail, while its lock is fresh.
func (s *scene) silenceLeader() {
	s.hideLeader()
	delete(s.views, "db1")
	s.changeViews(func(v *observed.Cluster) { v.IsLockFresh = true })
	f := runner.Finding{Code: fault.ServiceHangs, Layer: runner.LayerDatabase, Kind: runner.FaultDown}.
		Cure("silent", advice.Say("if this lasts, ").RunOn("db1", "sudo systemctl restart patroni"))
	s.faults = list(newFault("db1", rolePatroni, f.String(), f))
}

func (s *scene) dropLeader() { s.balancers["lb1"] = observed.Balancer{Reads: members[1:]} }

func (s *scene) barReplicas() {
	s.changeViews(func(v *observed.Cluster) {
		for i := range v.Members {
			v.Members[i].Barred = "a setting"
		}
	})
}

func withVoters(voters ...observed.Voter) func(*scene) {
	return func(s *scene) { s.more = list(record.Event("db2", observed.Etcd{InQuorum: true, Voters: voters})) }
}

func withViews(change func(*observed.Cluster)) func(*scene) {
	return func(s *scene) { s.changeViews(change) }
}

func TestARenewedLockIsNoFailover(t *testing.T) {
	for _, isDropped := range []bool{true, false} {
		s := newScene()
		s.silenceLeader()
		if s.more = list(record.Event("db1", observed.RenewedLock{})); isDropped {
			s.dropLeader()
		}
		faults, impact := s.diagnose()
		if w := impact.Writes; !strings.Contains(w.Why, "no failover will come") || w.LockSeconds != 0 ||
			(w.State == VerdictNo) != isDropped || strings.Contains(faults[0].Cause.Why, "lasts") == isDropped {
			t.Errorf("dropped %v: %+v\n%s", isDropped, impact, formatFolded(faults))
		}
	}
}

func TestVerdictsFollowTheServices(t *testing.T) {
	vote := func(host string) observed.Voter { return observed.Voter{Host: host, HasStarted: true} }
	for want, change := range map[string]func(*scene){
		"only if it stops renewing its lock": (*scene).silenceLeader,
		"the lock of db1 expires in 12 s": func(s *scene) {
			s.silenceLeader()
			s.changeViews(func(v *observed.Cluster) { v.IsLockFresh = false })
		},
		"db1 is lost, and no replica can take over (a setting)": func(s *scene) { s.killLeader(); s.barReplicas() },
		"lb1 cannot check it, and no failover will come": func(s *scene) {
			s.dropLeader()
			s.faults = list(breakLink("lb1", "db1", 8008))
		},
		"2 of 4 members, and no quorum":          withVoters(vote("db1"), vote("db2"), vote("db3"), observed.Voter{}),
		"1 of 2 members, and no quorum":          withVoters(vote("db1"), vote("db2")),
		"unknown: not all members of etcd":       withVoters(vote("db1"), vote("db2"), vote("db3"), vote("")),
		"yes: to db2, which would then be alone": withViews(func(v *observed.Cluster) { v.Members[2].IsDetached = true }),
		"no: db2 would have no synchronous replica": withViews(func(v *observed.Cluster) {
			v.IsStrict, v.Members[2].NoSync = true, true
		}),
		"through lb1; commits have only one copy": withViews(func(v *observed.Cluster) { v.HasOneCopy = true }),
		"no: commits wait":                        withViews(func(v *observed.Cluster) { v.BlocksCommits = true }),
	} {
		s := newScene()
		change(s)
		i := s.assess()
		got := string(i.Writes.State) + ": " + i.Writes.Why + "\n" + string(i.Failover.State) + ": " + i.Failover.Why
		if !strings.Contains(got, want) {
			t.Errorf("want %q, got\n%s", want, got)
		}
	}
}

func TestABrokenPromiseIsAFault(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*scene)
		want   int
	}{
		"no other fault":          {func(*scene) {}, 1},
		"an unrelated fault":      {func(s *scene) { s.faults = list(stoppedTimer) }, 1},
		"a known cause":           {func(s *scene) { s.faults = list(noStream) }, 0},
		"a member was not asked":  {func(s *scene) { delete(s.views, "db3") }, 0},
		"the inventory's tags":    {withViews(func(v *observed.Cluster) { v.PromisesFailover = false }), 0},
		"etcd only on the leader": {func(s *scene) { s.layout.Etcd = members[:1] }, 0},
		"a candidate":             {withViews(func(v *observed.Cluster) { v.Members[1].Barred = "" }), 0},
	} {
		s := newScene()
		s.barReplicas()
		s.changeViews(func(v *observed.Cluster) { v.PromisesFailover = true })
		c.change(s)
		events, _ := partition(append(s.listRecords(), s.faults...), IsCompared)
		if got := FindBrokenFailover(s.layout, events, allHosts); len(got) != c.want {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestPastEventsHideNothingNewer(t *testing.T) {
	for ago, want := range map[time.Duration]int{5 * time.Second: 1, 4 * time.Minute: 3} {
		crashes := report("db1", "crashes", fault.RepeatedCrashes, runner.LayerDatabase)
		then := report("db1", "old errors", fault.SessionErrors, runner.LayerClients)
		now := report("db1", "new errors", fault.InsufficientResources, runner.LayerClients)
		crashes.Finding.Ago, then.Finding.Ago, now.Finding.Ago = ago, ago, time.Second
		events := list(crashes, then, now, report("db1", "down", fault.MemberDown, runner.LayerReplication))
		if faults := Fold(Order(events, allHosts), allHosts); len(faults) != want {
			t.Errorf("%s ago:\n%s", ago, formatFolded(faults))
		}
	}
}

func TestAStoppedReplicaHidesNoOutage(t *testing.T) {
	waiting := report("db1", "commits wait", fault.CommitsWaiting, runner.LayerReplication, members...)
	waiting.Finding.Stops = runner.Writes
	for _, c := range []struct {
		cause, blocker runner.Event
		isShown        bool
	}{
		{stopService("db3", rolePatroni, runner.LayerDatabase), noWriter, true},
		{stopService("db3", rolePatroni, runner.LayerDatabase), waiting, true},
		{stopService("db2", rolePatroni, runner.LayerDatabase), waiting, false}, // the synchronous replica
		{fillDisk("db1"), noWriter, false},
	} {
		s := newScene()
		s.dropLeader()
		s.faults = list(c.cause, c.blocker)
		if faults, _ := s.diagnose(); strings.HasPrefix(faults[0].Cause.Why, c.blocker.Why) != c.isShown {
			t.Errorf("got\n%s", formatFolded(faults))
		}
	}
}

func TestEveryFaultHasACommand(t *testing.T) {
	cured := func(cure advice.Text) []runner.Event {
		return list(NewEvent("db1", runner.Finding{Code: fault.SlotLost}.Cure("lost", cure)))
	}
	for want, events := range map[string][]runner.Event{
		"no stream: read the logs with `pgrun logs -l db1,db2 --service postgres,patroni`": list(noStream),

		"network; see what has happened with `pgrun history`": list(failLogin("db1"), breakLink("db2", "db1", 0)),
		"check; try again with `pgrun status -l db1`":         list(failLogin("db1")),
		"lost: run `pgrun site.yml`":                          cured(advice.Run("site.yml")),
		"`pgrun logs -l db1`":                                 cured(advice.Run("status")),
	} {
		faults := AddNextCommands(Fold(Order(events, allHosts), allHosts), allHosts)
		if !strings.HasSuffix(faults[0].Cause.Why, want) {
			t.Errorf("want %q, got\n%s", want, formatFolded(faults))
		}
	}
}
