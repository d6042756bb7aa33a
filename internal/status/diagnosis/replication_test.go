package diagnosis

import (
	"slices"
	"testing"

	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/runner"
)

func reportLag(receiver, sender string) runner.Event {
	return newFault(receiver, "patroni", receiver+" lags", runner.Finding{
		Code: fault.ReplicaLag, Object: receiver, Layer: runner.LayerReplication, Hosts: []string{receiver, sender},
	})
}

func breakStream(receiver, sender string) runner.Event {
	e := reportLag(receiver, sender)
	e.Why, e.Finding.Broken = receiver+" is not streaming", true
	if e.Finding.Code = fault.NotStreaming; sender == "source" {
		e.Finding.Code = fault.StandbyNotStreaming
	}
	return e
}

func TestReplicaHidesNoFaultOfAnotherMember(t *testing.T) {
	for name, c := range map[string]struct {
		events []runner.Event
		causes []string
	}{
		"replicas lag, and the standby leader has lost its source": {
			list(reportLag("db1", "db2"), reportLag("db3", "db2"), breakStream("db2", "source")),
			[]string{"db2 is not streaming"},
		},
		"a replica and its standby leader do not stream": {
			list(breakStream("db1", "db2"), breakStream("db2", "source")),
			[]string{"db1 is not streaming", "db2 is not streaming"},
		},
		"one replica lags, and another does not stream": {
			list(reportLag("db1", "db2"), breakStream("db3", "db2")), []string{"db1 lags", "db3 is not streaming"},
		},
		"a standby leader explains its replicas": {
			list(breakStream("db1", "source"), reportLag("db2", "db1")), []string{"db1 is not streaming"},
		},
		"a missing leader explains every member": {
			list(breakStream("db3", "db2"), newFault("db1", "patroni", "no leader", runner.Finding{
				Code:  fault.ElectionStuck,
				Layer: runner.LayerReplication, Kind: runner.FaultCause, Broken: true, Stops: runner.Writes, Hosts: members,
			})), []string{"no leader"},
		},
		"replicas that fail alike are one fault": {
			list(breakStream("db1", "db2"), breakStream("db3", "db2")), []string{"db1 is not streaming"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			var causes []string
			for _, fault := range Fold(Order(c.events, members), members) {
				causes = append(causes, fault.Cause.Why)
			}
			if !slices.Equal(causes, c.causes) {
				t.Errorf("the causes are %q, want %q", causes, c.causes)
			}
		})
	}
}

func TestLagIsListedUnderItsReplicas(t *testing.T) {
	var events []runner.Event
	for _, reporter := range members {
		for _, e := range list(reportLag("db1", "db2"), reportLag("db3", "db2")) {
			e.Host, e.Why = reporter, e.Why+" by what "+reporter+" has read"
			events = append(events, e)
		}
	}
	faults := Fold(Order(events, members), members)
	if f := faults[0]; len(faults) != 1 || len(f.Effects) > 0 || !slices.Equal(f.Hosts(), []string{"db1", "db3"}) ||
		len(f.ListVariants()) != 1 {
		t.Errorf("under %v:\n%s", f.Hosts(), formatFolded(faults))
	}
}
