package pggauge

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/modules"
)

func TestActivityGoesOnOnlyWhileItsProcessesWork(t *testing.T) {
	const session, still = "postgres: orders: postgres app [local] ", "the work made no progress for 10m0s"
	for _, x := range []struct {
		name, title, state   string
		parent, ticks, pages int // the last two in each minute
		want                 string
	}{
		{"pg_restore", "pg_restore", "R", 20, 1, 0, "<nil>"},
		{"sync", "sync", "D", 20, 0, 1000, "<nil>"},
		{"postgres", session + "ANALYZE", "R", 10, 1, 0, "<nil>"},
		{"postgres", "postgres: checkpointer", "R", 30, 1, 0, "<nil>"},
		{"postgres", "postgres: checkpointer", "R", 10, 1, 0, still},
		{"postgres", session + "idle", "S", 10, 1, 0, still},
		{"postgres", "postgres: orders: app postgres [local] SELECT", "R", 10, 1, 0, still},
		{"pg_ctl", "pg_ctl", "S", 20, 1, 0, still},
		{"sync", "sync", "D", 20, 0, 0, still + ": process 40 (sync) waits for its disk"},
		{"pg_restore", "pg_restore", "T", 20, 0, 1000, still + ": a signal has stopped process 40"},
		{"postgres", session + "ANALYZE waiting", "S", 10, 1, 0, still + ": process 40 waits for a lock"},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := newHost(t)
			a := Activity{What: "the work", Argv: []string{"pg_upgrade"}, Roles: []string{"postgres"}, Port: "50432"}
			h.putPostmaster("ready")
			h.putProcess(20, 1, "pg_upgrade", "S", a.Argv...)
			h.putProcess(30, 1, "postgres", "S", "postgres", "-p", a.Port)
			h.Put("/proc/40/cmdline", x.title)
			err := a.Watch(t.Context(), h, func(ctx context.Context) error {
				for minute := range 15 {
					h.Put("/proc/40/stat", fmt.Sprintf("40 (%s) %s %d %s%d %[4]s", x.name, x.state, x.parent,
						strings.Repeat("0 ", 9), minute*x.ticks))
					h.Put("/proc/vmstat", fmt.Sprintln("\nnr_written", minute*x.pages))
					if err := modules.Pause(ctx, time.Minute); err != nil {
						return err
					}
				}
				return nil
			})
			if !strings.HasPrefix(fmt.Sprint(err), x.want) {
				t.Errorf("%+v: %v", x, err)
			}
		})
	}
}
