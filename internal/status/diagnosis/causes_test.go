package diagnosis

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/runner"
)

// standalone are the codes that no rule of the table has, on purpose.
var standalone = codes(fault.Other, fault.FailoverImpossible, fault.UnattendedRunFailed, fault.CertificateExpiring,
	fault.VersionsDiffer, fault.LocaleMissing, fault.MaintenanceScheduled, fault.UnknownMember, fault.SlotGap,
	fault.MemoryReduced, fault.CommitsLost, fault.NoRepository, fault.MembersWithoutTLS,
	fault.SlotNotPermanent, fault.RotationUnfinished,
	fault.PoolerProcessMissing, fault.ImportSlotNearLimit,
	fault.RestoreTestUnfinished, fault.RestoreLeftover, fault.PasswordExpiring,
	fault.ConfigurationDrift, fault.RecoveryConflicts, fault.ImportRollbackFailing, fault.ImportCopyDiffers,
	fault.ImportCopyStalled, fault.ImportSourceWritten, fault.InstanceStopped)

func TestEveryCodeHasItsPlace(t *testing.T) {
	var placed group
	for _, r := range newTable() {
		placed = join(placed, r.causes, r.effects)
	}
	files, _ := filepath.Glob("../../../internal/fault/*.go")
	var count int
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range regexp.MustCompile(`\bCode = "(.*)"`).FindAllSubmatch(source, -1) {
			isCode := func(e entry) bool { return e.code == fault.Code(match[1]) }
			if count++; slices.ContainsFunc(placed, isCode) == slices.ContainsFunc(standalone, isCode) {
				t.Errorf("%s must be either in a rule of causes.go, or standalone", match[1])
			}
		}
	}
	if count <= len(standalone) {
		t.Errorf("found only %d codes", count)
	}
}

func TestSessionsFoldInAnyOrder(t *testing.T) {
	on := func(host string, code fault.Code, suspects ...string) runner.Event {
		return report(host, string(code), code, runner.LayerClients, suspects...)
	}
	pool, lock := on("lb1", fault.PoolFull, "lb1", "db1"), on("db1", fault.LockQueue)
	noFork, noServer := on("db1", fault.InsufficientResources), on("lb1", fault.PoolerNoServer, "lb1", "db1")
	noFork.Finding.Object = "new connections"
	for name, c := range map[string]struct{ causes, effects []runner.Event }{
		"no new sessions": {list(noFork), list(noServer, on("db1", fault.CheckFailed))},
		"a large query":   {causes: list(on("db1", fault.InsufficientResources), noServer)},
		"a full balancer": {list(on("lb1", fault.BalancerClientLimit)), list(noServer)},
		"a lock queue":    {list(lock), list(pool, on("db1", fault.ConnectionLimit), on("lb1", fault.PoolerClientLimit))},
		"commits wait": {
			list(on("db1", fault.CommitsWaiting, members...)), list(lock, pool, reportLag("db2", "db1")),
		},
		"a stalled receiver": {
			list(on("db2", fault.WALReceiverStalled)), list(on("db1", fault.CommitsWaiting, "db1", "db2"), pool),
		},
		"logged errors": {
			list(on("db1", fault.PasswordExpired), on("db1", fault.ReadOnlySessions)),
			list(on("lb1", fault.LoginsRefused), on("lb1", fault.PoolerErrors)),
		},
		"an alert": {list(on("db1", fault.XIDWraparound), alert), list(newFault("db3", "", "", runner.Finding{
			Code: fault.AlertFiring, Object: "TransactionIDsRunOut{host=db1}", Layer: runner.LayerMonitoring,
		}))},
		"the source of an import": {
			list(on("db1", fault.ImportSourceUnreachable)),
			list(on("db1", fault.ImportSubscriptionFailing), on("db1", fault.BackgroundErrors)),
		},
		"a lock on a replica": {list(on("db2", fault.LockQueue), pool), list(reportLag("db2", "db1"))},
		"a lock hides no lag": {causes: list(lock, reportLag("db2", "db1"), noWriter, noArchive)},
		"a disk hides no lock, password or stop file": {
			causes: list(fillDisk("db1"), lock, on("db1", fault.PasswordExpired), on("db1", fault.BackupStopFile)),
		},
	} {
		events := slices.Concat(c.causes, c.effects)
		for range 2 {
			slices.Reverse(events)
			faults := Fold(Order(events, allHosts), allHosts)
			if len(faults) != len(c.causes) || slices.ContainsFunc(faults, func(f Fault) bool {
				return !slices.ContainsFunc(c.causes, func(e runner.Event) bool { return e.Why == f.Cause.Why })
			}) {
				t.Errorf("%s: got\n%s", name, formatFolded(faults))
			}
		}
	}
}

// The cure of a lost slot reinitializes the standby cluster, which may be the one that has taken over.
func TestTwoPrimaryClustersHideTheLostSlot(t *testing.T) {
	two := asBroken(report("db2", "two", fault.TwoPrimaryClusters, runner.LayerProcedure))
	slot := report("db2", "slot", fault.StandbySlotLost, runner.LayerReplication)
	for _, events := range [][]runner.Event{list(two, slot), list(slot, two)} {
		if faults := Fold(Order(events, allHosts), allHosts); len(faults) != 1 || faults[0].Cause.Why != two.Why {
			t.Errorf("got\n%s", formatFolded(faults))
		}
	}
}

func TestIdentityIsCodeAndObject(t *testing.T) {
	expire := func(host, object string, cure advice.Text) runner.Event {
		return NewEvent(host, runner.Finding{Code: fault.CertificateExpiring, Object: object}.Cure("on "+host, cure))
	}
	site := advice.Run("site.yml")
	for name, c := range map[string]struct {
		other  runner.Event
		faults int
	}{
		"another text":   {expire("db2", "etcd", site), 1},
		"another object": {expire("db1", "patroni", site), 2},
		"another cure":   {expire("db2", "etcd", advice.RunOn("db2", "renew")), 2},
	} {
		if faults := Fold(list(expire("db1", "etcd", site), c.other), members); len(faults) != c.faults {
			t.Errorf("%s: got\n%s", name, formatFolded(faults))
		}
	}
}

func TestLibraryFindingsFoldByLayers(t *testing.T) {
	events := list(fillDisk("db1"),
		newFault("db1", "cache", "down", runner.Finding{Layer: runner.LayerClients, Kind: runner.FaultDown}),
		newFault("db2", "cache", "no peer", runner.Finding{Layer: runner.LayerClients, Hosts: members[:1]}),
		newFault("db2", "cache", "old", runner.Finding{}), newFault("db3", "cache", "old", runner.Finding{}),
		newFault("db3", "cache", "small", runner.Finding{}))
	faults := Fold(Order(events, members), members)
	if len(faults) != 3 || len(faults[0].Effects) != 2 || len(faults[1].Repeats) != 1 ||
		faults[2].Cause.Finding.Code != fault.Other {
		t.Errorf("got\n%s", formatFolded(faults))
	}
}
