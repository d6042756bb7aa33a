package journald

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

func TestCrashLoopEndsAWait(t *testing.T) {
	const life = "listen tcp :9100: address already in use\nexporter.service: Failed with result 'exit-code'.\n"
	for name, c := range map[string]struct {
		state string
		lives int
		ends  bool
	}{
		"failed once, and starts again": {"activating", 1, false},
		"failed twice":                  {"activating", 2, true},
		"given up by systemd":           {"failed", 1, true},
	} {
		t.Run(name, func(t *testing.T) {
			h := fake.New()
			h.SetUnit(modules.Unit{Name: "exporter.service", LoadState: "loaded", ActiveState: c.state})
			h.Say(strings.Repeat(life, c.lives), "journalctl")
			err := modules.Wait(t.Context(), h, modules.Until{
				Name: "it answers", Deadline: 200 * time.Millisecond, Every: time.Millisecond, Failed: CrashLoop("db1", "exporter"),
				Met: func(context.Context, modules.Reader) (string, error) { return "no answer", nil },
			})
			if err == nil {
				t.Fatal("the wait succeeded")
			}
			if strings.Contains(err.Error(), "address already in use") != c.ends {
				t.Errorf("the wait ended with: %v", err)
			}
		})
	}
}
