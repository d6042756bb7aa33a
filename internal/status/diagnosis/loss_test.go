package diagnosis

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/runner"
)

func losePackets(from, to string) runner.Event {
	return newFault(from, "", "17 of 40", runner.Finding{
		Code: fault.PacketLoss, Layer: runner.LayerNetwork, Kind: runner.FaultCause, Hosts: []string{to, from},
		Link: runner.Link{To: to, Port: 5432},
	})
}

func TestPacketLossIsOneFaultWhicheverProbesFail(t *testing.T) {
	const want = "db1 responds only intermittently: There is packet loss between db1 and several other hosts: " +
		"repair its network; look for errors and drops with `ip -s link` on db1; or, to promote a replica in place of db1, " +
		"run `pgrun failover.yml -e from=db1`"
	byChance := append(missMember("db1", "db2"), breakLink("db3", "db1", 0), breakLink("db1", "lb1", 5000),
		loseQuorum("db1", runner.FaultSymptom, "db2", "db3"), missMember("db3", "db1")[1], noWriter, failLogin("db1"))
	for subset := range 1 << len(byChance) {
		s := newScene()
		s.faults = list(losePackets("db2", "db1"), losePackets("lb1", "db1"))
		for i, e := range byChance {
			if subset>>i&1 == 1 {
				s.faults = append(s.faults, e)
			}
		}
		if faults, _ := s.diagnose(); len(faults) != 1 || faults[0].Cause.Why != want {
			t.Fatalf("got\n%s", formatFolded(faults))
		}
	}
}

func TestLossyReplicaBlamesItselfAndHidesNothing(t *testing.T) {
	s := newScene()
	s.faults = list(losePackets("db2", "db1"), losePackets("db2", "db3"), stoppedTimer)
	faults, _ := s.diagnose()
	if len(faults) != 2 || faults[0].Cause.Host != "db2" || strings.Contains(faults[0].Cause.Why, "failover") {
		t.Errorf("got\n%s", formatFolded(faults))
	}
}

func TestMemberThatRespondsIsNotAdvisedToBeRemoved(t *testing.T) {
	s := newScene()
	s.faults = append(missMember("db1", "db2"), failLogin("db1"))
	if faults, _ := s.diagnose(); len(faults) != 1 || strings.Contains(faults[0].Cause.Why, "remove-node") {
		t.Errorf("got\n%s", formatFolded(faults))
	}
}

func TestLossyLeaderThatNobodyHasReadIsNotLost(t *testing.T) {
	s := newScene()
	s.killLeader()
	s.faults = append(s.faults, losePackets("db2", "db1"))
	faults, impact := s.diagnose()
	if impact.Writes.State != VerdictUnknown || !strings.Contains(faults[0].Cause.Why, "failover") {
		t.Errorf("got %+v\n%s", impact.Writes, formatFolded(faults))
	}
}

func TestLossyLeaderServesPartlyWhateverItsLastHealthCheck(t *testing.T) {
	for _, routes := range [][]string{nil, {"db1"}} {
		s := newScene()
		s.faults, s.balancers["lb1"] = list(losePackets("db2", "db1")), observed.Balancer{Writes: routes}
		if writes := s.assess().Writes; writes.State != VerdictPartly {
			t.Errorf("with the routes %v: %+v", routes, writes)
		}
	}
}
