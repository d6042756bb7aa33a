package pgbouncer_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

func TestStatusOfAPoolerThatAcceptsNobody(t *testing.T) {
	const overloaded = "9999.00 1.00 1.00"
	for name, x := range map[string]struct {
		file, content, want string
		timeouts            int
	}{
		"files to spare":  {"7/limits", "Max open files 4 64 files", "", 0},
		"soft limit":      {"7/limits", "Max open files 2 64 files", "prlimit --pid 7 --nofile=64:` on lb1", 0},
		"hard limit":      {"7/limits", "Max open files 2 2 files", "raise LimitNOFILE", 0},
		"suspended":       {"7/stat", "7 (pgbouncer) T 1", "--signal=CONT pgbouncer", 0},
		"hung":            {"loadavg", "0.10 0.10 0.10", "has not answered a new connection in 8 s", 1},
		"slow under load": {"loadavg", overloaded, "", 2},
		"hung under load": {"loadavg", overloaded, "in 24 s", 3},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, h := inFront(t, password), newMachine("1.24.1-1")
			h.Offer(fake.Package{Name: "postgresql-client-17", Version: "17.6-1"})
			if steps, err := c.Apply(t, "lb1", "pgbouncer", h, false); err != nil {
				t.Fatalf("%v\n%s", err, steps)
			}
			u, _ := h.Unit(t.Context(), "pgbouncer.service")
			u.MainPID = 7
			h.SetUnit(*u)
			for _, file := range []string{"7/fd/0", "7/fd/1", "7/fd/50", x.file} {
				h.Put("/proc/"+file, x.content)
			}
			h.Answer(func(modules.Command) (string, error) {
				if x.timeouts--; x.timeouts < 0 {
					return "", nil
				}
				time.Sleep(9 * time.Second) // outlasts the probe
				return "", context.DeadlineExceeded
			}, "/usr/lib/postgresql/17/bin/psql")
			status := c.Action(t, "lb1", "pgbouncer", "status")
			found := runner.AllFindings(status.Show(t.Context(), c.Observer(t, "lb1", "pgbouncer", h)))
			if len(found) != min(1, len(x.want)) ||
				x.want != "" && (!strings.Contains(found[0].String(), x.want) || found[0].Stops|found[0].Hinders != runner.Writes) {
				t.Errorf("%s: %+v", name, found)
			}
		})
	}
}
