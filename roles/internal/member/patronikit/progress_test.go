package patronikit_test

import (
	"context"
	"fmt"
	"path"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/postgres"
)

// shutdownTime is longer than any timeout.
const shutdownTime = time.Hour

// slowShutdown is a host whose server needs shutdownTime for its shutdown checkpoint, and writes for some of that time.
type slowShutdown struct {
	*fake.Host
	began time.Time
	moves time.Duration
}

func newSlowShutdown(h *fake.Host, moves time.Duration) slowShutdown {
	data := path.Dir(pidFile)
	h.AddUser("postgres", 100, "/var/lib/postgresql", "/bin/sh")
	h.SetUnit(modules.Unit{Name: "patroni.service", ActiveState: "active"})
	h.Put("/proc/uptime", "110.00 1.00\n")
	h.Put(data+"/pg_wal/archive_status/000000010000000000000001.done", "")
	h.Put(pidFile, "10\n"+data+"\n0\n5432\n/run\n*\n1 1\nstopping\n")
	h.Put("/proc/10/stat", "10 (postgres) S 1 "+strings.Repeat("0 ", 19))
	h.Put("/proc/10/cmdline", "/bin/postgres\x00-D\x00"+data+"\x00")
	h.Put("/proc/11/stat", "11 (postgres) D 10 "+strings.Repeat("0 ", 19))
	h.Put("/proc/11/cmdline", "postgres: orders: checkpointer performing shutdown checkpoint\x00")
	h.Put("/proc/11/task/11/io", "")
	return slowShutdown{h, time.Now(), moves}
}

func (h slowShutdown) ReadFile(ctx context.Context, name string, limit int64) ([]byte, error) {
	if name == "/proc/11/task/11/io" {
		return fmt.Appendf(nil, "rchar: 0\nwchar: %d\n", min(time.Since(h.began), h.moves).Microseconds()), nil
	}
	return h.Host.ReadFile(ctx, name, limit)
}

func (h slowShutdown) Job(ctx context.Context, unit, verb string) error {
	if err := modules.Pause(ctx, shutdownTime-time.Since(h.began)); err != nil {
		return err
	}
	return h.Host.Job(ctx, unit, verb)
}

func TestAWaitForTheOwnServerLastsWhileItWorks(t *testing.T) {
	const stalls = 20 * time.Minute
	for name, newStep := range map[string]func(patronikit.Kit) modules.Module{
		"job of systemd": func(patronikit.Kit) modules.Module {
			return patronikit.StopPatroni(postgres.Installation{Paths: postgres.Paths{Data: path.Dir(pidFile)}})
		},
		"condition": func(kit patronikit.Kit) modules.Module { return kit.UntilMember("it is up", kit.WhyNotUp) },
	} {
		for moves, c := range map[time.Duration]struct {
			ends time.Duration
			want string
		}{
			shutdownTime: {shutdownTime, "<nil>"},
			stalls:       {stalls + patronikit.Timeout, "made no progress for 5m0s"},
		} {
			t.Run(fmt.Sprint(name, " that moves for ", moves), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					kit, _, machine := newKit(t, stayIn("stopping").leadAfter(shutdownTime), stayIn("running"))
					h := newSlowShutdown(machine, moves)
					change, err := newStep(kit).Check(t.Context(), h)
					if err != nil {
						t.Fatal(err)
					}
					err = change.Apply(t.Context(), h)
					took := time.Since(h.began)
					if !strings.Contains(fmt.Sprint(err), c.want) || (took-c.ends).Abs() > time.Minute {
						t.Errorf("got %v after %s, want %q after %s", err, took, c.want, c.ends)
					}
				})
			})
		}
	}
}
