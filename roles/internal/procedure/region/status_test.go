package region_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/roles/internal/member/standbykit"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

func TestStatusOfALeader(t *testing.T) {
	for name, c := range map[string]struct {
		arrange      func(w *world)
		paris, milan string // a part of its faults; "" is none
	}{
		"healthy": {arrange: func(*world) {}},
		"no link": {func(w *world) { w.isCut = true },
			"paris cannot reach any member of milan", "milan cannot reach any member of paris"},
		"two primaries without a link": {(*world).splitBrain, "or has taken over", "or has taken over"},
		"two primaries": {func(w *world) { w.milan.patchConfig(`{"standby_cluster": null}`) },
			"both paris and milan (db4)", "both milan and paris (db1)"},
		"a lost slot": {arrange: func(w *world) { w.member("db1").slots[0].Lost = true }, paris: "has lost its slot"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				c.arrange(w)
				w.runLoops()
				for host, want := range map[string]string{"db1": c.paris, "db4": c.milan, "db2": ""} {
					target, steps := w.newTarget(host)
					var status runner.Status
					if err := standbykit.Status(t.Context(), target.Observer, w.member(host).nodeStatus(), &status); err != nil {
						t.Fatal(err)
					}
					if got := strings.Join(roletest.Faults(status), "\n"); !strings.Contains(got, want) || want == "" && got != "" {
						t.Errorf("%s has the faults %q, want %q", host, got, want)
					}
					if err := standbykit.WarnOfSilence(t.Context(), target); err != nil {
						t.Fatal(err)
					}
					if (len(steps.Warnings()) > 0) != (w.isCut && host != "db2") {
						t.Errorf("%s warns of %q", host, steps.Warnings())
					}
				}
			})
		})
	}
}

func TestAPrimaryIsReportedAlsoWithoutItsPatroni(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.paris.patchConfig(`{"pgrun": {"region": {"epoch": 5}}}`)
		for _, hasPatroni := range []bool{true, false} {
			for _, m := range w.members {
				m.hasPatroni = hasPatroni
				target, _ := w.newTarget(m.name)
				got := standbykit.ReportSide(t.Context(), target.Observer, false)
				if isPrimary := m.name == "db1"; (got.Primary == m.name) != isPrimary || isPrimary && got.Epoch != 5 {
					t.Errorf("%s (Patroni runs: %t) reports %+v", m.name, hasPatroni, got)
				}
			}
		}
	})
}
