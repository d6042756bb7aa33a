package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/runner"
)

var (
	members  = []string{"db1", "db2", "db3"}
	allHosts = []string{"db1", "db2", "db3", "lb1", "backup1"}
)

func newFault(host, role, text string, f runner.Finding) runner.Event {
	return runner.Event{Event: runner.EventStatus, State: runner.Failed, Host: host, Role: role, Why: text, Finding: f}
}

func failLogin(host string) runner.Event {
	return runner.Event{Event: runner.EventHost, Host: host,
		Failure: &runner.Failure{Problem: advice.Problem{What: advice.Say("timeout"),
			Steps: []advice.Text{advice.Say("check")}, IsHint: true}}}
}

// breakLink returns what a host reports about a port, or with 0 about all ports, that does not respond.
func breakLink(from, to string, port int) runner.Event {
	return newFault(from, "etcd", fmt.Sprintf("%s does not respond on %d: start that host", to, port),
		runner.Finding{Layer: runner.LayerNetwork, Kind: runner.FaultNoConnection, Hosts: []string{to},
			Link: runner.Link{To: to, Port: port}, Problem: advice.Problem{What: advice.Say(to + " does not respond")}})
}

// missMember returns what the others report about a member whose services do not respond.
func missMember(name string, reporters ...string) (events []runner.Event) {
	for _, host := range reporters {
		events = append(events,
			newFault(host, "etcd", name+" is not healthy",
				runner.Finding{Code: fault.EtcdUnhealthy, Layer: runner.LayerEtcd, Hosts: members}),
			newFault(host, "patroni", name+" is silent: start it", runner.Finding{Code: fault.PatroniUnreachable, Object: name,
				Layer: runner.LayerReplication, Broken: true, Hosts: []string{name}, Problem: advice.Problem{What: advice.Say(name +
					" is silent")}}))
	}
	return events
}

func loseQuorum(host string, kind runner.FaultKind, silent ...string) runner.Event {
	return newFault(host, "etcd", "no quorum: run recover-quorum.yml", runner.Finding{Layer: runner.LayerEtcd, Kind: kind,
		Broken: true, Certain: kind == runner.FaultCause, Hosts: silent, Code: fault.EtcdNoQuorum,
		Problem: advice.Problem{What: advice.Say("no quorum")}})
}

// report returns a symptom with its suspects.
func report(host, text string, code fault.Code, layer runner.Layer, suspects ...string) runner.Event {
	return newFault(host, "patroni", text, runner.Finding{Code: code, Layer: layer, Hosts: suspects})
}

func asBroken(e runner.Event) runner.Event {
	e.Finding.Broken = true
	return e
}

var (
	noWriter     = asBroken(report("lb1", "no writer", fault.BalancerNoPrimary, runner.LayerClients, allHosts[:4]...))
	noArchive    = asBroken(report("db1", "no archive", fault.ArchivingFailed, runner.LayerArchive, "backup1", "db1"))
	noStream     = asBroken(report("db1", "no stream", fault.NotStreaming, runner.LayerReplication, "db2", "db1"))
	stoppedTimer = report("db2", "timer", fault.BackupTimerStopped, runner.LayerArchive)
	alert        = report("backup1", "alert", fault.AlertFiring, runner.LayerMonitoring)
)

func fillDisk(host string) runner.Event {
	return newFault(host, "preflight", "full "+host,
		runner.Finding{Code: fault.DiskFull, Layer: runner.LayerMachine, Kind: runner.FaultCause, Certain: true})
}

func stopService(host, role string, layer runner.Layer) runner.Event {
	return newFault(host, role, "inactive",
		runner.Finding{Code: fault.ServiceDown, Layer: layer, Kind: runner.FaultDown, Broken: layer != runner.LayerEtcd})
}

func list(events ...runner.Event) []runner.Event { return events }

func TestOneCauseIsOneFault(t *testing.T) {
	for name, c := range map[string]struct {
		events  []runner.Event
		queried []string
		causes  []string // how each begins
	}{
		"a dead leader": {
			events: append(missMember("db1", "db2", "db3"), failLogin("db1"), breakLink("db2", "db1", 0),
				breakLink("lb1", "db1", 0), breakLink("db3", "db1", 2379), noWriter, alert),
			causes: []string{"db1 is down: Neither SSH (timeout) nor db2, lb1 can reach it"},
		},
		"a frozen host, which accepts connections": {
			events: append(missMember("db1", "db2"), failLogin("db1"), noWriter),
			causes: []string{"db1 may hang"},
		},
		"a failed login explains nothing": {
			events: list(failLogin("db1"), noWriter, alert), causes: []string{"timeout: check", "no writer"},
		},
		"a dead host does not hide a full disk or a timer": {
			events: append(missMember("db1", "db2"), failLogin("db1"), breakLink("db2", "db1", 0), fillDisk("backup1"),
				stoppedTimer),
			causes: []string{"db1 is down", "full backup1", "timer"},
		},
		"a lost quorum has its own cure": {
			events: list(failLogin("db2"), failLogin("db3"), breakLink("db1", "db2", 0), breakLink("db1", "db3", 0),
				loseQuorum("db1", runner.FaultCause, "db2", "db3"), noWriter),
			causes: []string{"db2 is down", "db3 is down", "no quorum: run recover-quorum.yml"},
		},
		"a host that is cut off": {
			events: slices.Concat(missMember("db1", "db2", "db3"), missMember("db2", "db1"), list(noWriter,
				breakLink("db1", "db2", 2379), breakLink("db1", "db3", 2380), breakLink("db2", "db1", 8008),
				loseQuorum("db1", runner.FaultSymptom, "db2", "db3"), newFault("db1", "pgbackrest", "error", runner.Finding{}))),
			causes: []string{"db1 is cut off from db2, db3: These hosts are up, but cannot connect on ports 2379, 2380, 8008"},
		},
		"a site that is cut off": {
			events: list(breakLink("db2", "db1", 1), breakLink("db3", "db1", 1), breakLink("lb1", "db3", 1),
				breakLink("backup1", "lb1", 1)),
			causes: []string{"db1, lb1 are cut off from backup1, db2, db3"},
		},
		"a dead host beyond the limit": {
			events:  append(missMember("db1", "db2", "db3"), breakLink("db2", "db1", 2379), breakLink("db3", "db1", 8008)),
			queried: []string{"db2", "db3"}, causes: []string{"db1 does not respond on 2379"},
		},
		"a full disk": {
			events: list(fillDisk("db2"), stopService("db2", "patroni", runner.LayerDatabase), noStream),
			causes: []string{"full db2"},
		},
		"two stopped services": {
			events: list(stopService("db2", "etcd", runner.LayerEtcd), stopService("db2", "patroni", runner.LayerDatabase)),
			causes: []string{"inactive", "inactive"},
		},
		"one member of etcd does not stop replication": {
			events: list(stopService("db2", "etcd", runner.LayerEtcd), noStream), causes: []string{"inactive", "no stream"},
		},
		"most members of etcd do": {
			events: list(stopService("db2", "etcd", runner.LayerEtcd), stopService("db3", "etcd", runner.LayerEtcd),
				loseQuorum("db1", runner.FaultSymptom, "db2", "db3"), noStream),
			causes: []string{"inactive"},
		},
		"a member's own report has the cure": {
			events: append(missMember("db3", "db1")[:1],
				newFault("db3", "etcd", "own", runner.Finding{Code: fault.EtcdOutsideQuorum, Layer: runner.LayerEtcd})),
			causes: []string{"own"},
		},
		"two faults of one service": {
			events: list(report("backup1", "timer", fault.BackupTimerStopped, runner.LayerArchive),
				report("backup1", "deleted", fault.BackupMissing, runner.LayerArchive), noArchive),
			causes: []string{"timer", "deleted", "no archive"},
		},
		"a stopped cluster does not hide two primaries": {
			events: list(report("db1", "stopped", fault.ClusterStopped, runner.LayerProcedure), noWriter,
				asBroken(report("db2", "two", fault.TwoPrimaryClusters, runner.LayerProcedure))),
			causes: []string{"stopped", "two"},
		},
		"an exporter stops with its service": {
			events: list(stopService("db2", "pgbouncer", runner.LayerClients), alert,
				stopService("db2", "pgmonitor", runner.LayerMonitoring), stopService("db3", "other", runner.LayerMonitoring)),
			causes: []string{"inactive", "inactive"},
		},
		"a replica does not stop the archive or the balancer": {
			events: list(noStream, noArchive, noWriter), causes: []string{"no stream", "no writer", "no archive"},
		},
	} {
		queried := c.queried
		if queried == nil {
			queried = allHosts
		}
		faults := Fold(Order(c.events, queried), queried)
		if !slices.EqualFunc(faults, c.causes, func(f Fault, begin string) bool {
			return strings.HasPrefix(f.Cause.Why, begin)
		}) {
			t.Errorf("%s: want the causes %q, got\n%s", name, c.causes, formatFolded(faults))
		}
	}
}

func formatFolded(faults []Fault) (text string) {
	for _, e := range Flatten(faults) {
		text += fmt.Sprintf("%s effect=%v %s\n", e.Host, e.Effect, e.Why)
	}
	return text
}

func TestEffectsStayWithoutTheirAdvice(t *testing.T) {
	events := append(missMember("db1", "db2"), breakLink("db1", "db2", 2379), breakLink("db1", "db3", 2379),
		loseQuorum("db1", runner.FaultSymptom, "db2", "db3"))
	text := formatFolded(Fold(Order(events, allHosts), allHosts))
	if strings.Count(text, "effect=true") != len(events) || strings.Contains(text, "recover-quorum") ||
		strings.Contains(text, "start") {
		t.Errorf("got\n%s", text)
	}
}

func TestRemovalIsAdvisedOnlyWhileTheRestWorks(t *testing.T) {
	dead := append(missMember("db1", "db2"), failLogin("db1"), breakLink("db2", "db1", 0))
	for _, c := range []struct {
		more    []runner.Event
		writes  runner.VerdictState
		advised bool
	}{{nil, VerdictYes, true}, {nil, VerdictNo, false}, {list(fillDisk("db2")), VerdictYes, false}} {
		faults := Fold(Order(slices.Concat(dead, c.more), allHosts), allHosts)
		adviseRemoval(faults, runner.Impact{Writes: runner.Verdict{State: c.writes}})
		text := formatFolded(faults)
		if strings.Contains(text, "remove-node.yml -e host=db1") != c.advised {
			t.Errorf("want advice %v, got\n%s", c.advised, text)
		}
	}
}

func TestLostCommitsComeFirstAndStandAlone(t *testing.T) {
	lost := report("db2", "lost", fault.CommitsLost, runner.LayerReplication)
	stopped := report("db2", "stopped", fault.ClusterStopped, runner.LayerProcedure)
	for _, others := range [][]runner.Event{{failLogin("db1")}, {stopped}, {fillDisk("db2"), noStream}, nil} {
		ordered := Order(append(others, lost), allHosts)
		diagnosed, _ := Diagnose(nil, ordered, allHosts)
		for _, faults := range [][]Fault{Fold(ordered, allHosts), diagnosed} {
			if !isLostCommits(faults[0].Cause) || len(faults[0].Effects) > 0 || len(faults) != 1+min(len(others), 1) {
				t.Errorf("got\n%s", formatFolded(faults))
			}
		}
	}
}
