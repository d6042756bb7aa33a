package diagnosis

import (
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/runner"
)

// pickFaults returns the faults with these names, in the order of the diagnosis.
func pickFaults(names string) []runner.Event {
	db2 := []string{"db2"}
	known := map[string]runner.Finding{
		"restore": {Layer: runner.LayerProcedure, Kind: runner.FaultCause},
		"disk":    {Layer: runner.LayerMachine, Kind: runner.FaultCause, Certain: true},
		"port":    {Layer: runner.LayerNetwork, Kind: runner.FaultNoConnection, Hosts: db2},
		"etcd":    {Layer: runner.LayerEtcd, Kind: runner.FaultDown},
		"bare":    {Layer: runner.LayerDatabase, Kind: runner.FaultNotInstalled, Broken: true},
		"stream":  {Layer: runner.LayerReplication, Broken: true, Settles: time.Minute, Hosts: db2},
		"lag":     {Layer: runner.LayerReplication, Settles: time.Minute, Hosts: db2},
		"timer":   {},
		"crashes": {Code: fault.RepeatedCrashes, Layer: runner.LayerDatabase, Kind: runner.FaultCause},
		"errors":  {Code: fault.SessionErrors, Layer: runner.LayerClients},
		"lock":    {Code: fault.LockQueue, Layer: runner.LayerClients, Kind: runner.FaultCause},
		"limit":   {Code: fault.ConnectionLimit, Layer: runner.LayerClients, Broken: true},
		"queue":   {Code: fault.PoolerNoServer, Layer: runner.LayerClients, Settles: time.Minute},
		"route":   {Code: fault.BalancerNoPrimary, Layer: runner.LayerClients, Broken: true, Settles: time.Minute},
	}
	var events []runner.Event
	for name := range strings.FieldsSeq(names) {
		e := runner.Event{Event: runner.EventStatus, State: runner.Failed, Host: "db2", Why: name, Finding: known[name]}
		if name == "lost" {
			e = runner.Event{Event: runner.EventHost, Host: "db2",
				Failure: &runner.Failure{Problem: advice.Problem{What: advice.Say(name)}}}
		}
		events = append(events, e)
	}
	return Order(events, db2)
}

func joinTexts(faults []runner.Event) string {
	var texts []string
	for _, e := range faults {
		texts = append(texts, e.Why)
	}
	return strings.Join(texts, " ")
}

func TestCausesComeBeforeEffects(t *testing.T) {
	for faults, want := range map[string]string{
		"timer stream port disk restore": "restore disk port stream timer",
		"stream port etcd":               "etcd stream",
		"stream port lost":               "lost stream",
	} {
		if got := joinTexts(pickFaults(faults)); got != want {
			t.Errorf("%s: got %q, want %q", faults, got, want)
		}
	}
}

func TestWhatFaultsMeanForARun(t *testing.T) {
	all := []string{"db1", "db2"}
	changed := Run{Hosts: all, Changed: true}
	for _, c := range []struct {
		run                        Run
		faults, reported, breaches string
		waits                      time.Duration
	}{
		{changed, "stream timer", "stream timer", "stream", time.Minute},
		{changed, "lag", "lag", "", time.Minute},
		{changed, "disk stream", "disk stream", "stream", 0},
		{changed, "etcd lag", "etcd lag", "", 0},
		{changed, "etcd stream", "etcd stream", "stream", graceTime},
		{changed, "restore stream", "restore stream", "", 0},
		{changed, "lock queue limit", "lock queue limit", "", 0},
		{changed, "lock route", "lock route", "route", time.Minute},
		{changed, "crashes errors", "crashes errors", "", 0},
		{changed, "crashes stream", "crashes stream", "stream", time.Minute},
		{changed, "bare", "bare", "bare", 0},
		{Run{Hosts: all}, "lag", "lag", "", 0},
		{Run{Hosts: all}, "stream", "stream", "stream", graceTime},
		{Run{Hosts: all}, "etcd stream", "etcd stream", "stream", recheckTime},
		{Run{Hosts: all[:1], Changed: true}, "stream", "stream", "", 0},
		{Run{Hosts: all[:1], Removed: all[1:]}, "stream", "", "", 0},
		{Run{Hosts: all, Partial: true}, "disk bare stream", "disk", "", 0},
	} {
		faults := c.run.Relevant(pickFaults(c.faults))
		reported, breaches, waits := joinTexts(faults), joinTexts(c.run.Breaches(faults)), c.run.SettleTime(faults)
		if reported != c.reported || breaches != c.breaches || waits != c.waits {
			t.Errorf("%+v: reported %q, failed for %q, waited %s", c, reported, breaches, waits)
		}
	}
}
