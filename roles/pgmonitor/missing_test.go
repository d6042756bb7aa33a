package pgmonitor_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/pgmonitor"
	"github.com/pgrun/pgrun/runner/roletest"
)

const (
	poolerExporter = "prometheus-pgbouncer-exporter"
	missing        = `pgrun_exporter_missing{exporter="pgbouncer"} `
)

// Ubuntu has no such package, and that of Debian 12 is another program.
func TestWithoutPgBouncersExporter(t *testing.T) {
	for _, version := range []string{"", "1.7-2"} {
		c, h := monitoredCluster(t, "password: "+password), bareHost()
		h.Offer(fake.Package{Name: poolerExporter, Version: version})
		steps, err := c.Apply(t, "lb1", pgmonitor.Name, h, false)
		if err != nil {
			t.Fatalf("%v\n%s", err, steps)
		}
		if said := strings.Join(steps.Warnings(), "\n"); !strings.Contains(said, "without PgBouncer's metrics") {
			t.Errorf("it warns of %q", said)
		}
		for _, action := range []string{"download", "upgrade"} {
			target, _ := c.Target(t, "lb1", pgmonitor.Name, h, false)
			if err := c.Action(t, "lb1", pgmonitor.Name, action).Do(t.Context(), target); err != nil {
				t.Errorf("%s: %v", action, err)
			}
		}
		if log := h.Log(); strings.Contains(log, poolerExporter+" ") || !strings.Contains(log, missing+"1") {
			t.Errorf("apt offers %q:\n%s", version, log)
		}
		show := c.Action(t, "lb1", pgmonitor.Name, "status").Show
		status, err := show(t.Context(), c.Observer(t, "lb1", pgmonitor.Name, h))
		if err != nil {
			t.Fatal(err)
		}
		if len(roletest.Faults(status)) > 0 {
			t.Errorf("status: %q", roletest.Faults(status))
		}

		h.Offer(fake.Package{Name: poolerExporter, Version: "1:0.10.2-1", Units: []string{poolerExporter}})
		if steps, err = c.Apply(t, "lb1", pgmonitor.Name, h, false); err != nil {
			t.Fatalf("%v\n%s", err, steps)
		}
		if log := h.Log(); !strings.Contains(log, "job start "+poolerExporter) || !strings.Contains(log, missing+"0") {
			t.Errorf("once apt has it:\n%s", log)
		}
	}
}

func TestCheckModeWithoutListsMissesNoExporter(t *testing.T) {
	steps, err := monitoredCluster(t, "password: "+password).Apply(t, "lb1", pgmonitor.Name, fake.New(), true)
	if err != nil {
		t.Fatal(err)
	}
	if said := steps.Warnings(); len(said) > 0 {
		t.Errorf("it warns of %q", said)
	}
}
